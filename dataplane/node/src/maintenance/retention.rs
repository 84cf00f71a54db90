//! Forgets finished transactions, unused sessions and uploads once nobody can ask for them any more. The log carries each
//! removal, so that all replicas forget the same.

use super::progress::Cursor;
use crate::error::failed;
use crate::limits::{FORGET_INTERVAL_MS, FORGET_STEPS_MAX, SESSION_PAGES_MAX};
use crate::replicas::Replicas;
use crate::timestamps::Timestamps;
use bytes::Bytes;
use phoenixmldb_protocol::transport::TransportError;
use phoenixmldb_raft::{LeaderToken, RaftGroup, blocking};
use phoenixmldb_shard::limits::{OUTCOME_KEPT_MS, SESSIONS_FORGOTTEN_MAX, UPLOAD_LIFETIME_MS};
use phoenixmldb_shard::txn::{TxnCommand, record, unfinished};
use phoenixmldb_shard::uploads::UploadCommand;
use phoenixmldb_shard::{ShardCommand, session};
use phoenixmldb_store::upload;
use phoenixmldb_types::planted::{self, Bug};
use phoenixmldb_types::{ShardId, Timestamp};
use std::time::Duration;
use tokio::time::Instant;

impl Replicas {
    /// Forgets what is old enough, once per [`FORGET_INTERVAL_MS`].
    pub(super) async fn forget(
        &self,
        cursor: &Cursor<'_>,
        group: &RaftGroup,
        token: LeaderToken,
        timestamps: &Timestamps,
    ) {
        let shard = cursor.shard;
        let (every_ms, kept_ms) =
            if planted::on(Bug::ForgetAtOnce) { (0, 0) } else { (FORGET_INTERVAL_MS, OUTCOME_KEPT_MS) };
        if cursor.is_time_to_forget(Duration::from_millis(every_ms))
            && let Ok(now) = timestamps.next().await
        {
            let below = Timestamp::from_ms(now.ms().saturating_sub(kept_ms));
            if let Err(error) = self.forget_transactions(shard, group, token, below).await {
                tracing::debug!(%shard, %error, "cleanup of finished transactions failed; will retry");
            }
            if let Err(error) = self.forget_sessions(cursor, group, token, now).await {
                tracing::debug!(%shard, %error, "cleanup of idle sessions failed; will retry");
            }
            if let Err(error) = self.forget_uploads(shard, group, token, now).await {
                tracing::debug!(%shard, %error, "cleanup of uploads failed; will retry");
            }
        }
    }

    /// Removes the blocks of uploads whose coordinators have gone.
    async fn forget_uploads(
        &self,
        shard: ShardId,
        group: &RaftGroup,
        token: LeaderToken,
        now: Timestamp,
    ) -> Result<(), TransportError> {
        let below = Timestamp::from_ms(now.ms().saturating_sub(UPLOAD_LIFETIME_MS));
        let old = upload::below(&*self.kv().snapshot(), shard, below, 1).map_err(|error| failed(&error))?;
        if !old.is_empty() {
            self.propose(group, token, &ShardCommand::Upload(UploadCommand::Forget { below })).await?;
        }
        Ok(())
    }

    /// Forgets finished transactions that began before `below`. Stops at the first transaction that is not finished.
    async fn forget_transactions(
        &self,
        shard: ShardId,
        group: &RaftGroup,
        token: LeaderToken,
        below: Timestamp,
    ) -> Result<(), TransportError> {
        if !unfinished::has_older(&*self.kv().snapshot(), shard, below).map_err(|error| failed(&error))? {
            return Ok(());
        }
        let watermark = || record::watermark(&*self.kv().snapshot(), shard).map_err(|error| failed(&error));
        let mut reached = watermark()?;
        for _ in 0..FORGET_STEPS_MAX {
            let step = ShardCommand::Transaction(TxnCommand::Forget { below });
            let proposed = group.propose_as(token, Bytes::from(step.to_bytes())).await;
            proposed.map_err(|error| self.group_error(group, &error))?;
            let before = std::mem::replace(&mut reached, watermark()?);
            if reached == before || reached >= below {
                break;
            }
        }
        Ok(())
    }

    /// Forgets sessions that nobody has used for [`phoenixmldb_shard::limits::SESSION_LIFETIME_MS`], a few pages in
    /// each round.
    async fn forget_sessions(
        &self,
        cursor: &Cursor<'_>,
        group: &RaftGroup,
        token: LeaderToken,
        now: Timestamp,
    ) -> Result<(), TransportError> {
        let mut expiry = cursor.session_expiry();
        for _ in 0..SESSION_PAGES_MAX {
            let Some((since, from)) = expiry.due(Instant::now(), now) else { break };
            let found =
                blocking(|| session::unused(&*self.kv().snapshot(), cursor.shard, since, from, SESSIONS_FORGOTTEN_MAX));
            let (sessions, next) = found.map_err(|error| failed(&error))?;
            if !sessions.is_empty() {
                let command = ShardCommand::ForgetSessions { unused_since: since, sessions };
                let proposed = group.propose_as(token, Bytes::from(command.to_bytes())).await;
                proposed.map_err(|error| self.group_error(group, &error))?;
            }
            expiry.advance(since, next);
            cursor.save_session_expiry(expiry);
        }
        cursor.save_session_expiry(expiry);
        Ok(())
    }
}
