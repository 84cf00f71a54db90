//! The primary's side of a pull, on the leader of a shard.

use crate::error::failed;
use crate::limits::{EXPORT_LOCK_POLL_MS, EXPORT_LOCK_WAIT_MS_MAX};
use crate::replicas::{Leading, Replicas};
use phoenixmldb_protocol::transport::TransportError;
use phoenixmldb_raft::blocking;
use phoenixmldb_shard::erasure::Erasure;
use phoenixmldb_shard::split::ExportError;
use phoenixmldb_shard::standby::{self, Export, ExportRequest, Page, Pass, PassKind, Role};
use phoenixmldb_shard::{meta, safe_point};
use phoenixmldb_store::keyspace::{self, MetaTag};
use phoenixmldb_store::{Snapshot, content};
use phoenixmldb_types::planted::{self, Bug};
use phoenixmldb_types::{HashRange, ShardId, Timestamp};
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// An error that the standby reports as it is, and after which it asks again.
pub(super) fn not_yet(why: impl Into<String>) -> TransportError {
    TransportError::Overloaded(why.into())
}

impl Replicas {
    pub(super) async fn export(
        &self,
        leading: Leading<'_>,
        request: &ExportRequest,
    ) -> Result<Vec<u8>, TransportError> {
        let shard = leading.shard;
        let until = if let ExportRequest::Page(_, pass) = request { pass.until } else { Timestamp::ZERO };
        let give_up = Instant::now() + Duration::from_millis(EXPORT_LOCK_WAIT_MS_MAX);
        while self.settled_below(shard, leading.group, until).await?.value < until.0
            && !planted::on(Bug::ExportPastLocks)
        {
            if Instant::now() >= give_up {
                return Err(not_yet(format!("shard {shard} of the primary waits for a transaction to commit")));
            }
            sleep(Duration::from_millis(EXPORT_LOCK_POLL_MS)).await;
        }
        let range = request.range();
        let own = meta::configuration(&*self.kv().latest(), shard).map_err(|error| failed(&error))?.map(|it| it.1);
        if own.and_then(|own| own.intersection(range)) != Some(range) {
            return Err(not_yet("the standby has to repeat a split of the primary; see: phoenixmldb-cluster ops ls"));
        }
        match request {
            ExportRequest::Page(_, pass) => {
                Ok(self.export_page(shard, (own != Some(range)).then_some(range), pass).await?.to_bytes())
            }
            ExportRequest::Purged(_, tombstones) => {
                let guard = self.state_changes(shard).guard();
                let view = self.kv().snapshot();
                check_primary(&*view, shard)?;
                let purged = blocking(|| standby::purged(&*view, shard, tombstones)).map_err(|error| failed(&error))?;
                guard.check().map(|()| purged.to_bytes())
            }
        }
    }

    async fn export_page(&self, shard: ShardId, part: Option<HashRange>, pass: &Pass) -> Result<Page, TransportError> {
        let map = self.map().ok_or(TransportError::NoReplica)?;
        let changes = self.state_changes(shard);
        let guard = changes.guard();
        let page = {
            let view = self.kv().snapshot();
            check_exportable(&*view, shard, pass)?;
            let last_commit = meta::timestamp(&*view, shard, MetaTag::LastCommit).map_err(|error| failed(&error))?;
            // After the view, so that the list knows of every purge that the view shows.
            let recent = match pass.kind {
                PassKind::Changes if last_commit <= pass.after => Some(Vec::new()),
                PassKind::Changes => changes.keys_between(pass.after, pass.until),
                PassKind::Whole | PassKind::Sessions => None,
            };
            blocking(|| Export { view: &*view, map: &map, shard, part, pass }.page(recent))
        };
        guard.check()?;
        Err(match page {
            Ok(page) => return Ok(page),
            Err(ExportError::Storage(error)) => failed(&error),
            Err(ExportError::UnknownContainer(_)) => {
                not_yet("a node of the primary has not learned of a container yet")
            }
            Err(ExportError::Damaged { container, name, info, block }) => {
                let (document, place) = (keyspace::document(shard, container, &name), block.place);
                let read = |view: &dyn Snapshot| content::block(view, &document, &info, place);
                let version = self.stored_version(&guard, (shard, container, &name), &info);
                Box::pin(version.repair_for_job(block, read)).await?;
                not_yet("a damaged document of the primary has been repaired")
            }
        })
    }
}

fn check_primary(view: &dyn Snapshot, shard: ShardId) -> Result<(), TransportError> {
    match Role::load(view, shard).map_err(|error| failed(&error))?.is_copy() {
        true => Err(not_yet("the other cluster is not a primary yet")),
        false => Ok(()),
    }
}

fn check_exportable(view: &dyn Snapshot, shard: ShardId, pass: &Pass) -> Result<(), TransportError> {
    check_primary(view, shard)?;
    let safe_point = safe_point::get(view, shard).map_err(|error| failed(&error))?;
    match pass.kind {
        PassKind::Changes if pass.after < safe_point => Err(TransportError::TooOld { safe_point }),
        PassKind::Whole if pass.until < safe_point => Err(TransportError::TooOld { safe_point }),
        // Stored results can quote purged documents until then.
        PassKind::Sessions if Erasure::load(view, shard).is_ok_and(|it| it.settled < it.requested) => {
            Err(not_yet("the primary is still erasing purged data"))
        }
        PassKind::Changes | PassKind::Whole | PassKind::Sessions => Ok(()),
    }
}
