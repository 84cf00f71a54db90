//! Erases the history of deleted documents on a shard that is led here, in log entries of bounded size.

use super::{Leading, Replicas};
use crate::error::failed;
use phoenixmldb_protocol::transport::TransportError;
use phoenixmldb_raft::blocking;
use phoenixmldb_shard::columns::ColumnCommand;
use phoenixmldb_shard::purge::Purge;
use phoenixmldb_shard::split::SplitState;
use phoenixmldb_shard::{Outcome, ShardCommand};
use phoenixmldb_store::columns;

impl Replicas {
    /// Proposes a purge of named documents until nothing is left of them. `wrap` gives the command its form in the log.
    pub(crate) async fn purge_page(
        &self,
        leading: Leading<'_>,
        page: &Purge,
        wrap: impl Fn(ShardCommand) -> ShardCommand,
    ) -> Result<(), TransportError> {
        let Leading { shard, group, token, .. } = leading;
        while blocking(|| page.is_pending(&*self.kv.snapshot(), shard)).map_err(|error| failed(&error))? {
            // The children may already have the versions, so the parent ignores the command.
            if SplitState::load(&*self.kv.snapshot(), shard).map_err(|error| failed(&error))?.is_some() {
                return Err(TransportError::Overloaded(format!(
                    "shard {shard} cannot be purged until its split has ended"
                )));
            }
            self.propose(group, token, &wrap(ShardCommand::Purge(page.clone()))).await?;
        }
        Ok(())
    }

    pub(super) async fn purge(&self, leading: Leading<'_>, request: Purge) -> Result<Outcome, TransportError> {
        let Leading { shard, group, token, .. } = leading;
        group.read_barrier().await.map_err(|error| self.group_error(group, &error))?;
        let guard = self.state_changes(shard).guard();
        let mut page = Purge { prefix: None, ..request.clone() };
        let mut after = None;
        loop {
            self.check_serving(shard)?;
            self.purge_page(leading, &page, |command| command).await?;
            page.names = blocking(|| request.page(&*self.kv.snapshot(), shard, after.as_ref()))
                .map_err(|error| failed(&error))?;
            after = page.names.last().cloned();
            if after.is_none() {
                guard.check()?;
                // Columns keep values after garbage collection has removed their versions.
                if columns::get(&*self.kv.snapshot(), shard, request.container)
                    .map_err(|error| failed(&error))?
                    .is_some()
                {
                    self.propose(group, token, &ShardCommand::Columns(ColumnCommand::Compact(request.container)))
                        .await?;
                }
                return Ok(Outcome::Done);
            }
            tokio::task::yield_now().await;
        }
    }
}
