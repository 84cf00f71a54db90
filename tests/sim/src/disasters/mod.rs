//! Destroys any set of disks that leaves one controller, and then does what the health assessment advises.
//!
//! ```text
//!  clients write ─► a split, a removal or a lagging node ─► disks are destroyed ─► advice, until healthy ─► checks ─► once more
//! ```

mod advice;
mod ledger;

use crate::history::History;
use crate::invariants::{Broken, replicas};
use crate::panics;
use crate::run::in_simulated_time;
use crate::world::{ClusterConfig, World};
use ledger::Ledger;
use phoenixmldb_proto::admin::SplitShardRequest;
use phoenixmldb_raft::testing::{Dice, voter_sets};
use phoenixmldb_types::{GENERATION, GroupId, HashRange};
use serde::Serialize;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{sleep, timeout};

/// Disasters in one seed: the second meets what the first has left behind.
const ROUNDS: usize = 2;

/// Longest disaster with its recovery, in simulated time.
const ROUND_LIMIT: Duration = Duration::from_secs(240);

#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize)]
pub struct DisasterReport {
    pub seed: u64,
    pub lost_disks: usize,
    /// The disasters that struck during a split or a move.
    pub during_operations: usize,
    pub control_recoveries: usize,
    pub oracle_restarts: usize,
    pub accepted_losses: usize,
    /// Documents whose last acknowledged write is gone. A reported loss covers each.
    pub lost_writes: usize,
    pub violations: Vec<String>,
    /// Digest of the history.
    pub digest: String,
}

/// The same seed always gives the same report.
#[must_use]
pub fn run(seed: u64, verbose: bool) -> DisasterReport {
    in_simulated_time(seed, async {
        let mut dice = Dice::new(seed ^ 0xd1_5a57);
        let dedicated = dice.chance(400);
        let nodes = dice.between(3, 5) + if dedicated { 3 } else { 0 };
        let copies = dice.between(1, 4).min(3) as usize;
        let config = ClusterConfig {
            nodes,
            copies,
            dedicated,
            controllers: true,
            spare_nodes: ROUNDS as u64,
            ..ClusterConfig::default()
        };
        let history = Arc::new(History::new(verbose));
        history.note(&format!("{nodes} nodes, {copies} replicas, dedicated controllers: {dedicated}"));
        let world = World::start(seed, config, history.clone()).await;
        let mut disasters = Disasters::new(world.clone(), dice).await;
        for _ in 0..ROUNDS {
            let late = |_| Err(("recovery", format!("the disaster did not end within {ROUND_LIMIT:?}")));
            if let Err((rule, how)) = timeout(ROUND_LIMIT, disasters.round(None)).await.unwrap_or_else(late) {
                history.violation(rule, how);
                break;
            }
        }
        world.faults.lock().iter().for_each(|fault| history.violation("fault", fault));
        for at in 0..world.nodes.len() {
            world.crash(at).await;
        }
        panics::take().into_iter().for_each(|panic| history.violation("panic", panic));
        let (_, digest, violations) = history.summary();
        DisasterReport { seed, violations, digest: format!("{digest:016x}"), ..disasters.report }
    })
}

/// One disaster that destroys the disks of these nodes.
pub(crate) async fn destroy(world: Arc<World>, names: &[&str]) -> Result<DisasterReport, Broken> {
    let victims = names.iter().filter_map(|name| world.place_of(name)).collect();
    let mut disasters = Disasters::new(world, Dice::new(1)).await;
    disasters.round(Some(victims)).await.map(|()| disasters.report)
}

struct Disasters {
    world: Arc<World>,
    dice: Dice,
    ledger: Ledger,
    report: DisasterReport,
}

impl Disasters {
    async fn new(world: Arc<World>, dice: Dice) -> Self {
        world.finish_upgrade();
        while world.map().generation < GENERATION {
            sleep(Duration::from_millis(100)).await;
        }
        Self { ledger: Ledger::new(world.clone()), world, dice, report: DisasterReport::default() }
    }

    async fn round(&mut self, victims: Option<Vec<usize>>) -> Result<(), Broken> {
        let world = self.world.clone();
        self.ledger.rewrite_all().await.map_err(|how| ("recovery", how))?;
        let writers = self.ledger.start_writers();
        let before = world.map().shards.clone();
        let victims = match victims {
            Some(victims) => victims,
            None => self.disturb().await,
        };
        let safe = self.safe_ranges(&victims);
        let is_busy =
            world.control_state().is_some_and(|state| !state.shards.splits.is_empty() || !state.moves.is_empty());
        self.report.during_operations += usize::from(is_busy);
        self.report.lost_disks += victims.len();
        for at in &victims {
            world.history.note(&format!("the disk of {} is destroyed", world.nodes[*at].name));
        }
        futures::future::join_all(victims.iter().map(|at| world.empty_disk(*at))).await;
        for at in world.places() {
            world.boot(at).await;
        }
        let recovered = advice::follow(&world).await;
        self.ledger.stop_writers(writers).await;
        recovered.map_err(|how| ("advice", how))?;

        let after = world.map().shards.clone();
        self.report.control_recoveries += usize::from(after.recovered_from != before.recovered_from);
        self.report.oracle_restarts += usize::from(after.clock_restart != before.clock_restart);
        for loss in after.losses.iter().filter(|loss| loss.accepted_ms > before.timeline()) {
            self.report.accepted_losses += 1;
            if loss.ranges.iter().any(|lost| safe.iter().any(|safe| safe.overlaps(*lost))) {
                return Err(("loss", format!("a shard that kept its majority was given up: {loss:?}")));
            }
        }
        self.report.lost_writes += self.ledger.check().await?;
        self.ledger.rewrite_all().await.map_err(|how| ("recovery", how))?;

        self.check_replicas().await?;
        crate::monitor::check_postings(&world).map_err(|how| ("postings", how))
    }

    /// The balancer may begin to move replicas at any time.
    async fn check_replicas(&self) -> Result<(), Broken> {
        let world = &self.world;
        loop {
            let placed = world.map().shards.clone();
            let is_moving = || world.map().shards != placed || !world.is_settled();
            let moved = async {
                while !is_moving() {
                    sleep(Duration::from_millis(100)).await;
                }
            };
            tokio::select! {
            biased;
            () = moved => {}
            checked = replicas::check(world) => if !is_moving() { return checked.map_err(|how| ("copies", how)); }
            }
            advice::follow(world).await.map_err(|how| ("advice", how))?;
        }
    }

    /// Starts work for the disaster to interrupt, and chooses its victims.
    async fn disturb(&mut self) -> Vec<usize> {
        let Self { world, dice, .. } = self;
        sleep(Duration::from_millis(dice.between(200, 1_500))).await;
        let any = world.any_place(dice);
        let map = world.map();
        match dice.between(0, 5) {
            0 | 1 => {
                let shard = map.shards.shards[dice.between(0, map.shards.shards.len() as u64 - 1) as usize].id;
                drop(
                    world
                        .operator
                        .split_shard(&SplitShardRequest { shard: Some(shard.0), ..SplitShardRequest::default() })
                        .await,
                );
            }
            2 | 3 if world.has_spare_disk(any) => {
                drop(world.operator.remove(world.nodes[any].name.as_str(), false).await)
            }
            // Its replicas are outdated if they survive.
            _ => world.crash(any).await,
        }
        sleep(Duration::from_millis(dice.between(0, 1_500))).await;
        let map = world.map();
        let state = world.control_state();
        let is_lasting_voter = |at: &usize| {
            let node = &world.nodes[*at];
            let is_leaving =
                state.as_ref().and_then(|state| state.nodes.get(&node.name)).is_some_and(|record| record.draining);
            let has_vote = world.has_vote(GroupId::CONTROL, node.id).unwrap_or(true);
            map.node(&node.name).is_some_and(|known| known.controller) && has_vote && !is_leaving
        };
        let voters: Vec<usize> = world.places().into_iter().filter(is_lasting_voter).collect();
        let spared = voters[dice.between(0, voters.len() as u64 - 1) as usize];
        let per_mille = dice.between(300, 900);
        world
            .places()
            .into_iter()
            .filter(|at| *at != spared && world.has_spare_disk(*at) && dice.chance(per_mille))
            .collect()
    }

    /// The shards whose voters are settled, and keep their majority without the victims.
    fn safe_ranges(&self, victims: &[usize]) -> Vec<HashRange> {
        let lost: BTreeSet<u64> = victims.iter().map(|at| self.world.nodes[*at].id).collect();
        let map = self.world.map();
        let safe = map.shards.shards.iter().filter(|shard| {
            let placed: BTreeSet<u64> = shard.replicas.iter().map(|replica| replica.raft_id.0).collect();
            let leader = self.world.leader_of(GroupId::shard(shard.id));
            placed.intersection(&lost).count() * 2 < placed.len()
                && leader.is_some_and(|leader| voter_sets(&leader) == [placed])
        });
        safe.map(|shard| shard.range).collect()
    }
}
