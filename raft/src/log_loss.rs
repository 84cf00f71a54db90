//! Recovers a replica whose log engine has lost writes, because a write-ahead log was deleted or cut short.
//!
//! ```text
//!  replica   repairs its log ─► rejects votes and entries ──────────────────► catches up to that entry ─► votes again
//!  leader                        └─► confirms its leadership without it ─► readmits it: "my log ends here"
//! ```
//!
//! The replica may have forgotten entries, so it could help to elect a leader that lacks them. It may have forgotten
//! votes, so it could give a deposed leader a majority. It cannot tell how much is missing, but a leader that a majority
//! of *other* voters confirms is the current one, and its log contains whatever the replica has helped to commit. From
//! there on, the rule for a log that was once longer applies: see `log_store.rs`.
//!
//! In a group of two, no majority exists without the replica. None exists without the other voter either, so that one
//! has every committed entry, and readmits the replica without leading.

use crate::error::StateFault;
use crate::format::Format;
use crate::group::RaftGroup;
use crate::groups::Groups;
use crate::limits::EMPTY_APPEND_MS_MAX;
use crate::log_engine::LogLoss;
use crate::log_store::LogStore;
use crate::quorum::is_majority;
use crate::transport::{Kind, Lane};
use crate::type_config::LogId;
use bytes::Bytes;
use openraft::async_runtime::WatchReceiver;
use phoenixmldb_types::planted::{self, Bug};
use phoenixmldb_types::{GroupId, boxed};
use std::io;
use std::sync::Arc;
use std::time::Duration;

/// Why a node does not open the only replica of a group.
const ONLY_REPLICA: &str = "acknowledged writes are missing from the write-ahead log (raftdb/*.log in the data directory), \
    and there is no other replica";

/// What becomes of a replica that has lost writes.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Recovery {
    FromOthers,
    /// The replica is the only one, so it must not be opened.
    Impossible,
    /// An operator has declared the other replicas lost.
    Forced,
}

impl Groups {
    /// Declares that no group from `first` on has ever been opened on this disk. Such a group has lost nothing, and must
    /// not abstain: if most replicas of a new group did, it would never have a leader to readmit them.
    #[boxed]
    pub async fn declare_unused_from(&self, first: GroupId) -> Result<(), StateFault> {
        let fault = |error| StateFault::new("recording which groups a lost log did not contain", error);
        let log = LogStore::open(self.shared_engine(), first, Arc::default()).map_err(fault)?;
        if log.is_lost() { log.exempt_from_loss().await.map_err(fault) } else { Ok(()) }
    }

    /// Whether the group will continue without writes that its log has lost, as soon as it is opened.
    #[must_use]
    pub fn has_accepted_loss(&self, id: GroupId) -> bool {
        self.engine().head(id).is_ok_and(|head| head.loss == Some(LogLoss::Accepted))
    }

    /// Prepares the log of a group for opening, if the engine has lost writes. `applied` is where the state ends.
    pub(crate) async fn repair_lost_log(
        &self,
        id: GroupId,
        applied: Option<LogId>,
        recovery: Recovery,
    ) -> io::Result<()> {
        let Some(loss) = self.engine().head(id)?.loss else { return Ok(()) };
        let is_accepted = loss == LogLoss::Accepted || recovery == Recovery::Forced;
        if recovery == Recovery::Impossible && !is_accepted {
            return Err(io::Error::other(ONLY_REPLICA));
        }
        let log = LogStore::open(self.shared_engine(), id, Arc::default())?;
        // `lost_entries.rs` discards a log that begins after the state.
        if log.first_after_gap(applied).is_none() {
            log.repair(applied).await?;
        }
        if is_accepted { log.recover(None).await } else { Ok(()) }
    }

    pub(crate) async fn receive_readmission(&self, id: GroupId, body: &[u8]) -> Result<Bytes, String> {
        let upto = Option::<LogId>::decode("readmission", body).map_err(|error| error.to_string())?;
        let group = self.open_group(id)?;
        // A second readmission would erase a newer commit index.
        let _exclusive = group.readmission().lock().await;
        if group.has_lost_log() {
            if let Err(error) = group.log().recover(upto).await {
                // openraft writes nothing until the replica is readmitted, so it would not notice the failed disk.
                (self.config().on_fatal)(id, crate::Fatal::new(&error));
                return Err(error.to_string());
            }
            let index = upto.map_or(0, |upto| upto.index);
            tracing::info!(group = %id, "the replica will vote once it has caught up to entry {index}");
        }
        Ok(Bytes::new())
    }
}

impl RaftGroup {
    /// Whether this replica has lost part of its write-ahead log, and no other replica has told it how much yet.
    #[must_use]
    pub fn has_lost_log(&self) -> bool {
        self.log().is_lost()
    }

    /// Whether this replica takes no part in elections, because it may lack entries that it has acknowledged.
    #[must_use]
    pub fn is_abstaining(&self) -> bool {
        !self.log().may_campaign()
    }

    /// Whether every majority includes this replica. That is unknown during a change of voters, whose second half the
    /// others may have committed alone.
    fn is_in_every_majority(&self) -> bool {
        let metrics = self.server_metrics().borrow_watched();
        let sets = metrics.membership_config.get_joint_config();
        let own = self.own().raft_id;
        matches!(&sets[..], [voters] if voters.contains(&own)) && !is_majority(sets, |id| *id != own)
    }

    /// Tells a member that has lost its log how far it has to catch up, if this replica can vouch for that. Otherwise the
    /// member's next rejection causes another attempt.
    pub(crate) async fn readmit(self, member: u64) {
        let is_current = self.is_in_every_majority()
            || planted::on(Bug::ReadmitWithoutBarrier)
            || self.quorum_barrier().await.is_ok();
        let Some(peer) = self.member(member).filter(|_| is_current && !self.is_abstaining()) else { return };
        let call = self.transport().call(&peer, Lane::Urgent, self.id(), Kind::Readmit, self.log().last().encode());
        drop(tokio::time::timeout(Duration::from_millis(EMPTY_APPEND_MS_MAX), call).await);
    }
}
