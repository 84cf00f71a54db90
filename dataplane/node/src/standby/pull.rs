//! What the leader of a shard does for the driver: it takes a role, or pulls from the primary.

use super::export::not_yet;
use super::in_era;
use crate::error::failed;
use crate::limits::{PULL_SLICE_MS, ROLE_WAIT_MS_MAX, SPLIT_DRAIN_POLL_MS};
use crate::replicas::{Leading, Replicas, index_builds};
use phoenixmldb_proto::PublicError;
use phoenixmldb_protocol::transport::TransportError;
use phoenixmldb_shard::standby::{
    Duty, ExportRequest, Page, Pass, PassKind, Progress, Pull, Report, Role, StandbyCommand,
};
use phoenixmldb_shard::{Outcome, ShardCommand};
use phoenixmldb_store::{KvError, Snapshot};
use phoenixmldb_types::{ClusterMap, Code, HashRange, ShardId, Timestamp};
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// An error of the primary, in the form in which it reaches the driver.
pub(super) fn from_primary(error: PublicError) -> TransportError {
    match error.code {
        Code::TimestampTooOld => TransportError::TooOld { safe_point: Timestamp::ZERO },
        _ => not_yet(error.message.trim_start_matches("overloaded: ")),
    }
}

impl Replicas {
    pub(crate) async fn standby_step(
        &self,
        leading: Leading<'_>,
        era: u64,
        step: StandbyCommand,
    ) -> Result<Outcome, TransportError> {
        let report = match &step {
            StandbyCommand::Export(request) => return self.export(leading, request).await.map(Outcome::Reply),
            StandbyCommand::Open => self.take_role(leading, Role { era, duty: Duty::Open }, step).await?,
            StandbyCommand::Fence => self.take_role(leading, Role { era, duty: Duty::Fenced }, step).await?,
            StandbyCommand::Follow(_) => self.take_role(leading, Role { era, duty: Duty::Following }, step).await?,
            StandbyCommand::Pull(pull) => self.pull(leading, era, pull).await?,
            _ => return Err(failed(&"only the leader of a shard proposes this step")),
        };
        Ok(Outcome::Reply(report.to_bytes()))
    }

    /// Reads a state that is neither half installed nor that of a sealed parent.
    pub(super) fn read_state<T>(
        &self,
        shard: ShardId,
        read: impl FnOnce(&dyn Snapshot, ShardId) -> Result<T, KvError>,
    ) -> Result<T, TransportError> {
        let guard = self.state_changes(shard).guard();
        let view = self.kv().snapshot();
        crate::replicas::serving::check(&*view, shard)?;
        let found = read(&*view, shard);
        guard.check()?;
        found.map_err(|error| failed(&error))
    }

    async fn take_role(
        &self,
        leading: Leading<'_>,
        wanted: Role,
        step: StandbyCommand,
    ) -> Result<Report, TransportError> {
        let Leading { shard, group, token, .. } = leading;
        group.read_barrier().await.map_err(|error| self.group_error(group, &error))?;
        if self.read_state(shard, Role::load)?.era < wanted.era {
            self.propose(group, token, &ShardCommand::Standby(wanted.era, step)).await?;
        }
        let until = Instant::now() + Duration::from_millis(ROLE_WAIT_MS_MAX);
        loop {
            let (role, report) =
                self.read_state(shard, |view, _| Ok((Role::load(view, shard)?, Report::load(view, shard, wanted)?)))?;
            if report.is_done || role.era != wanted.era || Instant::now() >= until {
                return Ok(report);
            }
            if role.duty == Duty::Reverting {
                self.propose(group, token, &ShardCommand::Standby(role.era, StandbyCommand::Revert)).await?;
            } else {
                self.finish_noted(shard, group, token).await?;
                sleep(Duration::from_millis(SPLIT_DRAIN_POLL_MS)).await;
            }
        }
    }

    async fn pull(&self, leading: Leading<'_>, era: u64, pull: &Pull) -> Result<Report, TransportError> {
        let Leading { shard, group, token, .. } = leading;
        let until = Instant::now() + Duration::from_millis(PULL_SLICE_MS);
        let _claim = self.jobs.claim("standby pull", shard.0).ok_or_else(|| not_yet("a shard is still pulling"))?;
        let map = self.map_where(|map| map.version >= pull.map_version, until).await.filter(|map| map.site.era == era);
        let map = map.ok_or_else(|| not_yet(format!("the leader of shard {shard} has another cluster map")))?;
        let range = map.shards.range_of(shard).ok_or(TransportError::NoReplica)?;
        let following = Role { era, duty: Duty::Following };
        if self.read_state(shard, Role::load)? != following {
            return Err(not_yet(format!("shard {shard} does not follow yet")));
        }
        // The versions of a new container bring their index entries, which count only if the shard knows the indexes.
        let expected = map.site.standby.iter().flat_map(|standby| &standby.expected);
        for command in self.read_state(shard, |view, _| index_builds::news(view, shard, expected))? {
            self.propose(group, token, &in_era(&map, command)).await?;
        }
        let mut fetched = None;
        loop {
            let (next, report) = self.read_state(shard, |view, _| {
                Ok((Progress::load(view, shard)?.next_pass(view, shard, pull)?, Report::load(view, shard, following)?))
            })?;
            let Some(pass) = next else { return Ok(report) };
            let page = match fetched.take() {
                Some((ahead, page)) if ahead == pass => page,
                _ if Instant::now() >= until => return Ok(Report { is_done: false, ..report }),
                _ => self.fetch_page(&map, shard, range, &pass).await?,
            };
            if group.is_disk_full() && page.items() > 0 {
                return Err(not_yet(format!("the disk of {} of the standby is full", self.own_name())));
            }
            // The next page travels while this one is written.
            let ahead =
                page.next.clone().filter(|_| Instant::now() < until).map(|cursor| Pass { cursor, ..pass.clone() });
            let fetch = async {
                let ahead = ahead?;
                self.fetch_page(&map, shard, range, &ahead).await.ok().map(|page| (ahead, page))
            };
            let import = ShardCommand::Standby(era, StandbyCommand::Import(Box::new((pass, page))));
            let imported;
            (imported, fetched) = futures::join!(self.propose(group, token, &import), fetch);
            imported?;
        }
    }

    async fn fetch_page(
        &self,
        map: &ClusterMap,
        shard: ShardId,
        range: HashRange,
        pass: &Pass,
    ) -> Result<Page, TransportError> {
        // A shard without containers only moves its position.
        if pass.kind == PassKind::Changes && pass.containers.is_empty() && pass.after == Timestamp::ZERO {
            return Ok(Page::default());
        }
        let request = ExportRequest::Page(range, pass.clone());
        let body = self.ask_for_export(map, shard.0, &request).await.map_err(from_primary)?;
        Page::from_bytes(&body).map_err(|error| not_yet(format!("a page of the primary cannot be read: {error}")))
    }
}
