//! Whether a replica has applied its log, and not only received it.
//!
//! A leader serves nothing until it has applied every committed entry, which takes minutes on a replica that has just
//! received a long log. So a member gets a vote or the leadership only after it has confirmed that it is current. The test
//! is a time, because entries differ in cost by orders of magnitude: a member is current if it reaches the leader's
//! commit index within [`APPLY_WAIT_MS_MAX`].

use crate::encoding::{decode, encode};
use crate::group::RaftGroup;
use crate::limits::{APPLY_WAIT_MS_MAX, TRANSFER_ASK_MS};
use crate::transport::{Kind, Lane};
use bytes::Bytes;
use openraft::async_runtime::WatchReceiver;
use std::io;
use std::time::Duration;

impl RaftGroup {
    /// Asks a member whether it has applied the log up to `index`. A member that does not answer has not.
    pub(crate) async fn has_member_applied(&self, member: u64, index: u64) -> bool {
        let Some(peer) = self.member(member) else { return false };
        let call = self.transport().call(&peer, Lane::Urgent, self.id(), Kind::HasApplied, encode(&index));
        match tokio::time::timeout(Duration::from_millis(TRANSFER_ASK_MS + APPLY_WAIT_MS_MAX), call).await {
            Ok(Ok(body)) => decode("apply progress", &body).unwrap_or(false),
            Ok(Err(_)) | Err(_) => false,
        }
    }

    pub(crate) async fn answer_has_applied(&self, body: &[u8]) -> io::Result<Bytes> {
        let index: u64 = decode("index to apply", body)?;
        let has_applied = self.wait_applied(index, Duration::from_millis(APPLY_WAIT_MS_MAX)).await.is_ok();
        if self.has_ended() {
            return Err(io::Error::other("the replica has stopped"));
        }
        Ok(encode(&has_applied))
    }

    /// Whether entries that are known to be committed are waiting to be applied.
    pub(crate) fn has_apply_backlog(&self) -> bool {
        let metrics = self.raft_metrics().borrow_watched();
        metrics.last_applied < metrics.local_committed
    }
}
