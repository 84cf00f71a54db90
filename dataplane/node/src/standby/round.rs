//! The rounds of a standby. Each takes all shards to one checkpoint of the primary, which then becomes the safe time.

use super::step::{Result, Step};
use crate::limits::{SWITCHOVER_POLL_MS, SWITCHOVER_ROUND_MS_MAX, TROUBLE_INTERVAL_MS};
use phoenixmldb_coordinator::CoordinatorError;
use phoenixmldb_shard::standby::{Pull, Report, StandbyCommand};
use phoenixmldb_types::planted::{self, Bug};
use phoenixmldb_types::site::{Phase, Standby};
use phoenixmldb_types::site_calls::{Checkpoint, Definitions, PeerCall, SiteChange, Stage};
use phoenixmldb_types::{Code, ControlRequest, ShardId, Timestamp};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep};

struct Round {
    checkpoint: Checkpoint,
    definitions: Arc<Definitions>,
    begun: Instant,
}

#[derive(Default)]
pub(super) struct Rounds {
    /// The newest definitions of the primary, with their version. The cluster map expects them.
    known: Option<(u64, Arc<Definitions>)>,
    /// The version of the definitions that the map has adopted.
    adopted: Option<u64>,
    /// It takes several steps if the shards have much to copy.
    current: Option<Round>,
    /// What the files of the standby are free of, as the primary is told.
    erased: Option<Vec<(u64, Timestamp)>>,
    /// Since when rounds have been failing, or when that was last recorded.
    failing_since: Option<Instant>,
}

fn stop(reason: &str) -> CoordinatorError {
    CoordinatorError::Control { code: Code::Refused, message: reason.to_owned(), help: String::new() }
}

fn wait(reason: &str) -> CoordinatorError {
    CoordinatorError::Overloaded { what: reason.to_owned() }
}

async fn call(step: Step<'_>, standby: &Standby, call: PeerCall) -> Result<Checkpoint> {
    let answer = step.replicas.call_site(step.map, &standby.primary, &standby.own_addresses, call).await;
    answer.map_err(|error| if error.code == Code::Refused { stop(&error.message) } else { wait(&error.message) })
}

impl Rounds {
    /// Returns whether the next step can follow at once.
    pub(super) async fn advance(&mut self, step: Step<'_>, standby: &Standby) -> Result<bool> {
        let Some(latest) = self.poll(step, standby).await? else { return Ok(false) };
        // The drain ends at a timestamp that may be older than this checkpoint's, and the safe time has to stop exactly there.
        if self.current.is_none() && latest.checkpoint.stage == Stage::Draining {
            sleep(Duration::from_millis(SWITCHOVER_POLL_MS)).await;
            return Ok(true);
        }
        if self.current.is_none() && Some(latest.checkpoint.at) < standby.safe_time {
            return Err(wait("the timestamps of the primary are behind the safe time"));
        }
        let Round { checkpoint, definitions, .. } = self.current.get_or_insert(latest);
        let pull = Pull {
            until: checkpoint.at,
            containers: definitions.copied().map(|container| container.id).collect(),
            with_sessions: checkpoint.stage != Stage::Serving,
            map_version: step.coordinator.router().map()?.version,
        };
        let reports = step.tell_shards(StandbyCommand::Pull(pull)).await?;
        self.failing_since = None;
        if !reports.iter().all(|(_, report)| report.is_done) {
            return Ok(true);
        }
        // The primary may have dropped something, or lost data, while the shards were pulling.
        let Some((later, round)) = self.poll(step, standby).await?.zip(self.current.take()) else { return Ok(false) };
        let Round { checkpoint, definitions, begun } = round;
        let is_exact = reports.iter().all(|(_, report)| report.exact_from <= checkpoint.at);
        if !is_exact || !definitions.are_stored_in(&later.definitions) {
            return Ok(true);
        }
        let at = if planted::on(Bug::SafeTimeAheadOfShard) { later.checkpoint.at } else { checkpoint.at };
        let definitions = (self.adopted != Some(checkpoint.version)).then_some(definitions);
        step.change(SiteChange::Adopt(Checkpoint { at, definitions, ..checkpoint.clone() })).await?;
        self.adopted = Some(checkpoint.version);
        self.confirm_erasure(step, &reports).await;

        let is_ready =
            reports.iter().all(|(_, report)| report.purges.1 >= report.purges.0) && step.map.shards.splits.is_empty();
        let is_prompt = begun.elapsed() <= Duration::from_millis(SWITCHOVER_ROUND_MS_MAX);
        match checkpoint.stage {
            Stage::Requested if is_ready && is_prompt => {
                drop(call(step, standby, PeerCall::Fence(checkpoint.era)).await?)
            }
            Stage::Drained if is_ready => {
                call(step, standby, PeerCall::Yield(checkpoint.era, standby.primary.key.clone())).await?;
            }
            Stage::Serving => return Ok(later.checkpoint.stage != Stage::Serving),
            _ => sleep(Duration::from_millis(SWITCHOVER_POLL_MS)).await,
        }
        Ok(true)
    }

    /// Takes a checkpoint, and has the cluster expect its definitions. `None`: this cluster has taken over.
    async fn poll(&mut self, step: Step<'_>, standby: &Standby) -> Result<Option<Round>> {
        let begun = Instant::now();
        let known_version = self.known.as_ref().map_or(0, |(version, _)| *version);
        let poll = PeerCall::Poll { known_version, safe_time: standby.safe_time, erased: self.erased.clone() };
        let mut checkpoint = call(step, standby, poll).await?;
        if checkpoint.stage == Stage::Yielded {
            if checkpoint.takeovers <= step.map.site.takeovers || standby.safe_time != Some(checkpoint.at) {
                return Err(wait("the other cluster is not a primary yet"));
            }
            return step.take_over(checkpoint.at).await.map(|()| None);
        }
        if let Some(definitions) = checkpoint.definitions.take() {
            if definitions.data_lost_ms.unwrap_or(0) != standby.timeline {
                return Err(stop("the primary has accepted a loss of data, or was promoted"));
            }
            if definitions.generation > step.map.generation {
                return Err(wait("the primary runs a newer release; upgrade the standby, and finalize the upgrade"));
            }
            step.change(SiteChange::Expect(definitions.clone())).await?;
            self.known = Some((checkpoint.version, definitions));
        }
        let (_, definitions) = self.known.clone().ok_or_else(|| wait("the primary has sent no definitions"))?;
        Ok(Some(Round { checkpoint, definitions, begun }))
    }

    async fn confirm_erasure(&mut self, step: Step<'_>, reports: &[(ShardId, Report)]) {
        let Ok(map) = step.coordinator.router().map() else { return };
        let piece = |(shard, report): &(ShardId, Report)| Some((map.shards.range_of(*shard)?.first, report.purges.1));
        let Some(mut mirrored) = reports.iter().map(piece).collect::<Option<Vec<_>>>() else { return };
        mirrored.sort_unstable();
        mirrored.dedup_by_key(|(_, at)| *at);
        if self.erased.as_ref() != Some(&mirrored) {
            let requested = reports.iter().map(|(shard, report)| (*shard, report.erasure)).collect();
            if step.coordinator.control().call(ControlRequest::ConfirmErasure(requested)).await.is_ok() {
                self.erased = Some(mirrored);
            }
        }
    }

    /// Tells operators why the standby does not advance: at once if that is final, and otherwise once it lasts.
    pub(super) async fn report(&mut self, step: Step<'_>, error: &CoordinatorError) {
        let Some(standby) = step.map.site.standby.as_ref().filter(|it| it.phase == Phase::Following) else { return };
        let is_lasting =
            self.failing_since.get_or_insert_with(Instant::now).elapsed() >= Duration::from_millis(TROUBLE_INTERVAL_MS);
        let change = match error {
            CoordinatorError::TooOld { .. } => {
                SiteChange::Stop("the primary no longer has the changes that the standby lacks".to_owned())
            }
            CoordinatorError::Control { code: Code::Refused, message, .. } => SiteChange::Stop(message.clone()),
            _ if !is_lasting => return,
            CoordinatorError::Overloaded { what } => {
                SiteChange::Trouble(what.trim_start_matches("overloaded: ").to_owned())
            }
            CoordinatorError::Control { message, .. } => SiteChange::Trouble(message.clone()),
            error => SiteChange::Trouble(error.for_log()),
        };
        self.failing_since = Some(Instant::now());
        if change != SiteChange::Trouble(standby.trouble.clone()) {
            // The next failure repeats it.
            drop(step.change(change).await);
        }
    }
}
