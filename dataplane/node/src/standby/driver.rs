//! Brings the shards into the role that the cluster map gives them, and takes the next step of that role.
//!
//! Like all work that spans the shards, this falls to the leader of the timestamp oracle. Its successor can repeat every step.

use super::round::Rounds;
use super::step::{Result, Step};
use crate::limits::{DEPOSE_INTERVAL_MS, STANDBY_ROUND_MS};
use crate::replicas::Replicas;
use phoenixmldb_runtime::jobs::{Failure, Job, Next};
use phoenixmldb_shard::standby::StandbyCommand;
use phoenixmldb_types::site::{Fence, Hold, Phase, Takeover};
use phoenixmldb_types::site_calls::{PeerCall, SiteChange};
use phoenixmldb_types::{ClusterMap, Timestamp};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

pub(crate) struct Driver {
    replicas: Arc<Replicas>,
    /// The era whose role all shards have, and their newest timestamp.
    settled: Option<(u64, Timestamp)>,
    rounds: Rounds,
    deposed_at: Option<Instant>,
}

impl Driver {
    pub(crate) fn new(replicas: Arc<Replicas>) -> Self {
        Self { replicas, settled: None, rounds: Rounds::default(), deposed_at: None }
    }

    /// Returns whether the next step can follow at once.
    async fn advance(&mut self, step: Step<'_>) -> Result<bool> {
        let site = &step.map.site;
        if site
            .standby
            .as_ref()
            .is_some_and(|it| it.phase == Phase::Following && it.timeline != step.map.shards.timeline())
        {
            return step
                .change(SiteChange::Stop("the standby has accepted a loss of data".to_owned()))
                .await
                .map(|()| false);
        }
        let Some((_, newest)) = self.settled.filter(|(era, _)| *era == site.era) else {
            let command = match (&site.standby, &site.fence) {
                (Some(standby), _) => StandbyCommand::Follow(standby.origin.clone()),
                (None, Some(_)) => StandbyCommand::Fence,
                (None, None) => StandbyCommand::Open,
            };
            let reports = step.tell_shards(command).await?;
            let newest = reports.iter().map(|(_, report)| report.newest).max().unwrap_or_default();
            self.settled = reports.iter().all(|(_, report)| report.is_done).then_some((site.era, newest));
            self.rounds = Rounds::default();
            return Ok(self.settled.is_some());
        };
        match (&site.standby, &site.fence, &site.hold) {
            (Some(standby), ..) if standby.phase == Phase::Following => {
                return self.rounds.advance(step, standby).await;
            }
            (Some(standby), ..) if standby.phase == Phase::Promoting => step.take_over(newest).await?,
            (None, Some(Fence { drained_at: None, .. }), _) => {
                step.change(SiteChange::Drained(step.timestamp().await?)).await?
            }
            (None, None, Some(Hold { standby, takeover: Some(Takeover { at, is_known: false, .. }), .. }))
                if self.deposed_at.is_none_or(|last| last.elapsed() >= Duration::from_millis(DEPOSE_INTERVAL_MS)) =>
            {
                let depose = PeerCall::Depose { takeovers: site.takeovers, common: *at, key: standby.key.clone() };
                let answer = self.replicas.call_site(step.map, standby, &[], depose).await;
                self.deposed_at = Some(Instant::now());
                if answer.is_ok() {
                    step.change(SiteChange::Deposed).await?;
                }
            }
            _ => {}
        }
        Ok(false)
    }
}

#[phoenixmldb_types::boxed]
impl Job for Driver {
    async fn step(&mut self) -> std::result::Result<Next, Failure> {
        let replicas = self.replicas.clone();
        let Some(map) = replicas.map().filter(|map| !map.site.is_unset() && replicas.leads_oracle()) else {
            *self = Self::new(replicas);
            return Ok(Next::Later);
        };
        let until = Instant::now() + Duration::from_millis(STANDBY_ROUND_MS);
        let step = Step { replicas: &replicas, coordinator: replicas.coordinator()?, map: &map };
        let advanced = Box::pin(self.advance(step)).await;
        if let Err(error) = &advanced {
            Box::pin(self.rounds.report(step, error)).await;
        }
        if !matches!(advanced, Ok(true)) {
            // A new safe time changes the map too, and must not cut the pause short.
            let is_news = |newer: &ClusterMap| newer.site.era != map.site.era || newer.site.fence != map.site.fence;
            replicas.map_where(is_news, until).await;
        }
        Ok(advanced.map_or_else(|error| Next::NowDespite(error.for_log().into()), |_| Next::Now))
    }
}
