//! Decides which node works on which volume. Pure.
//!
//! A volume that fails or stalls goes to a node that has not tried it. A stalled attempt keeps running for a while, because its
//! storage may only be slow, and the first attempt that finishes counts.

use super::outcome::{Failure, Kind};
use super::task::Attempt;
use crate::job::NO_SPACE;
use crate::job::activity::VolumeProgress;
use crate::limits::{NODE_FAILURES_MIN, NODE_REST_MS, STALL_TIMEOUTS_MAX, VOLUME_ATTEMPTS_MAX};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tokio::time::Instant;

struct Node {
    name: String,
    /// One, until the node has told.
    tasks_max: usize,
    rests_until: Instant,
    /// Storage failures and stalls since its last finished task.
    failures: u32,
    first_failed_at: Instant,
    is_excluded: bool,
}

struct Volume {
    number: usize,
    /// The node that leads its documents.
    leader: Option<usize>,
    /// The number of the last attempt that may have begun.
    attempts: u32,
    /// Failures that are not those of a node's storage.
    failures: u32,
    tried_by: BTreeSet<usize>,
}

struct Running {
    node: usize,
    is_accepted: bool,
    advanced_at: Instant,
    /// When the stall was noticed. Counting from here keeps a pause of this process from ending all attempts.
    stalled_at: Option<Instant>,
}

pub(super) struct Assignments {
    timeout: Duration,
    /// For how long a stalled attempt keeps running.
    grace: Duration,
    may_overlap: bool,
    nodes: Vec<Node>,
    /// The unfinished volumes, in the order in which they are handed out.
    volumes: Vec<Volume>,
    volume_count: usize,
    running: BTreeMap<Attempt, Running>,
    /// When a node was last known to work, or to be worth waiting for.
    active_at: Instant,
    /// Why nodes were excluded.
    pub(super) exclusions: Vec<Failure>,
    pub(super) last_failure: Option<Failure>,
}

impl Assignments {
    /// Each volume comes with the place of its leader in `names`.
    pub(super) fn new(
        names: Vec<String>,
        volumes: Vec<(usize, Option<usize>)>,
        timeout: Duration,
        may_overlap: bool,
        now: Instant,
    ) -> Self {
        let node =
            |name| Node { name, tasks_max: 1, rests_until: now, failures: 0, first_failed_at: now, is_excluded: false };
        let volume = |(number, leader)| Volume { number, leader, attempts: 0, failures: 0, tried_by: BTreeSet::new() };
        Self {
            timeout,
            grace: timeout.saturating_mul(STALL_TIMEOUTS_MAX - 1),
            may_overlap,
            nodes: names.into_iter().map(node).collect(),
            volume_count: volumes.len(),
            volumes: volumes.into_iter().map(volume).collect(),
            running: BTreeMap::new(),
            active_at: now,
            exclusions: Vec::new(),
            last_failure: None,
        }
    }

    pub(super) const fn extend_grace(&mut self, by: Duration) {
        self.grace = self.grace.saturating_add(by);
    }

    pub(super) const fn is_finished(&self) -> bool {
        self.volumes.is_empty()
    }

    pub(super) fn is_idle(&self) -> bool {
        self.running.is_empty()
    }

    /// Whether no node is left that could finish the job.
    pub(super) fn is_hopeless(&self, now: Instant) -> bool {
        self.is_idle() && (self.has_waited_enough(now) || self.nodes.iter().all(|node| node.is_excluded))
    }

    fn has_waited_enough(&self, now: Instant) -> bool {
        now - self.active_at > self.timeout && !self.running.values().any(|running| running.is_accepted)
    }

    /// The name of the node, unless the attempt has ended or is no longer needed.
    pub(super) fn node_of(&self, attempt: Attempt) -> Option<&str> {
        self.running.get(&attempt).map(|running| self.nodes[running.node].name.as_str())
    }

    pub(super) fn progress(&self) -> VolumeProgress {
        let stalled = self.running.values().find(|running| running.stalled_at.is_some());
        VolumeProgress {
            finished: self.volume_count - self.volumes.len(),
            all: self.volume_count,
            stalled_node: stalled.map(|running| self.nodes[running.node].name.clone()),
        }
    }

    /// Begins the attempts for which nodes have room, and returns each with the place of its node.
    pub(super) fn assign(&mut self, now: Instant) -> Vec<(usize, Attempt)> {
        let mut assigned = Vec::new();
        if self.has_waited_enough(now) {
            return assigned;
        }
        let mut usable: BTreeSet<usize> = (0..self.nodes.len()).filter(|node| !self.nodes[*node].is_excluded).collect();
        let mut loads = vec![0; self.nodes.len()];
        let mut taken = BTreeSet::new();
        for (attempt, running) in &self.running {
            loads[running.node] += 1;
            if running.stalled_at.is_some() {
                usable.remove(&running.node);
            }
            if running.stalled_at.is_none() || !self.may_overlap {
                taken.insert(attempt.volume);
            }
        }
        // First each node takes what it leads, so that no other node takes that away from it.
        for takes_any in [false, true] {
            for &node in usable.iter().filter(|node| self.nodes[**node].rests_until <= now) {
                while loads[node] < self.nodes[node].tasks_max
                    && let Some(volume) = self.volumes.iter_mut().find(|volume| {
                        (takes_any || volume.leader == Some(node))
                            && !taken.contains(&volume.number)
                            && (!volume.tried_by.contains(&node) || usable.is_subset(&volume.tried_by))
                    })
                {
                    volume.attempts += 1;
                    let attempt = Attempt { volume: volume.number, number: volume.attempts };
                    self.running
                        .insert(attempt, Running { node, is_accepted: false, advanced_at: now, stalled_at: None });
                    taken.insert(attempt.volume);
                    loads[node] += 1;
                    assigned.push((node, attempt));
                }
            }
        }
        assigned
    }

    pub(super) fn accepted(&mut self, attempt: Attempt, tasks_max: usize, now: Instant) {
        if let Some(running) = self.running.get_mut(&attempt) {
            running.is_accepted = true;
            self.nodes[running.node].tasks_max = tasks_max.max(1);
        }
        self.advanced(attempt, now);
    }

    pub(super) fn advanced(&mut self, attempt: Attempt, now: Instant) {
        if let Some(running) = self.running.get_mut(&attempt) {
            (running.advanced_at, running.stalled_at, self.active_at) = (now, None, now);
        }
    }

    /// Gives up the attempts that have stalled for too long. Returns what is wrong with those that have just stalled.
    pub(super) fn check_stalls(&mut self, now: Instant) -> Vec<Failure> {
        let (mut stalled, mut given_up) = (Vec::new(), Vec::new());
        for (attempt, running) in &mut self.running {
            match running.stalled_at {
                None if now - running.advanced_at >= self.timeout => {
                    (running.stalled_at, self.active_at) = (Some(now), now);
                    stalled.push(stall(&self.nodes[running.node], *attempt, now - running.advanced_at));
                }
                Some(at) if now - at >= self.grace => {
                    given_up.push((*attempt, stall(&self.nodes[running.node], *attempt, now - running.advanced_at)));
                }
                Some(_) | None => {}
            }
        }
        for (attempt, failure) in given_up {
            self.refused(attempt, failure, now);
        }
        stalled
    }

    /// Also ends the other attempts at the volume.
    pub(super) fn finished(&mut self, attempt: Attempt, now: Instant) {
        self.active_at = now;
        self.volumes.retain(|volume| volume.number != attempt.volume);
        for (other, running) in Vec::from_iter(self.running.extract_if(.., |other, _| other.volume == attempt.volume)) {
            if other == attempt {
                self.nodes[running.node].failures = 0;
            } else if running.stalled_at.is_some() {
                self.blame(running.node, stall(&self.nodes[running.node], other, now - running.advanced_at), now);
            }
        }
    }

    /// An attempt that had begun has failed. Error: so has the job.
    pub(super) fn failed(&mut self, attempt: Attempt, failure: Failure, now: Instant) -> Result<(), Failure> {
        self.active_at = now;
        let Some((node, volume)) = self.end(attempt, now) else { return Ok(()) };
        volume.tried_by.insert(node);
        if failure.kind == Kind::Storage {
            self.blame(node, failure, now);
            return Ok(());
        }
        volume.failures += 1;
        if !failure.is_transient() || volume.failures == VOLUME_ATTEMPTS_MAX {
            return Err(failure);
        }
        self.last_failure = Some(failure);
        Ok(())
    }

    /// The node has not begun the task: it cannot be reached, or without a failure, it is busy.
    pub(super) fn turned_away(&mut self, attempt: Attempt, failure: Option<Failure>, now: Instant) {
        // A stall renews the wait for the other nodes, so it must not be repeated without end.
        if let Some(running) = self.running.get(&attempt).filter(|running| running.stalled_at.is_some()) {
            self.blame(running.node, stall(&self.nodes[running.node], attempt, now - running.advanced_at), now);
        }
        let Some((node, volume)) = self.end(attempt, now) else { return };
        volume.attempts -= u32::from(volume.attempts == attempt.number);
        match failure {
            Some(failure) => {
                volume.tried_by.insert(node);
                self.last_failure = Some(failure);
            }
            None => self.active_at = now,
        }
    }

    /// The node cannot take part in this job.
    pub(super) fn refused(&mut self, attempt: Attempt, failure: Failure, now: Instant) {
        self.active_at = now;
        if let Some((node, _)) = self.end(attempt, now) {
            self.exclude(node, failure);
        }
    }

    /// Moves the volume to the front, so that a lasting fault ends the job before every other volume has met it too.
    fn end(&mut self, attempt: Attempt, now: Instant) -> Option<(usize, &mut Volume)> {
        let Running { node, .. } = self.running.remove(&attempt)?;
        self.nodes[node].rests_until = now + Duration::from_millis(NODE_REST_MS);
        let position = self.volumes.iter().position(|volume| volume.number == attempt.volume)?;
        self.volumes[..=position].rotate_right(1);
        Some((node, &mut self.volumes[0]))
    }

    /// The node rests twice as long after each failure in a row.
    fn blame(&mut self, node: usize, failure: Failure, now: Instant) {
        let Node { failures, first_failed_at, rests_until, .. } = &mut self.nodes[node];
        if *failures == 0 {
            *first_failed_at = now;
        }
        let rest = Duration::from_millis(NODE_REST_MS).saturating_mul(2u32.saturating_pow(*failures));
        *rests_until = (*rests_until).max(now + rest.min(self.timeout / 2));
        *failures += 1;
        if *failures >= NODE_FAILURES_MIN && (failure.next == NO_SPACE || now - *first_failed_at >= self.timeout) {
            self.exclude(node, failure);
        } else {
            self.last_failure = Some(failure);
        }
    }

    fn exclude(&mut self, node: usize, failure: Failure) {
        if !std::mem::replace(&mut self.nodes[node].is_excluded, true) {
            self.exclusions.push(failure);
        }
    }
}

fn stall(node: &Node, attempt: Attempt, idle: Duration) -> Failure {
    Failure {
        kind: Kind::Unavailable,
        why: format!("{}: no progress with volume {} for {} s", node.name, attempt.volume + 1, idle.as_secs()),
        next: "check its access to the location; if that is only slow, raise --timeout".to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TIMEOUT_S: u64 = 10;

    /// What a node does with every task.
    #[derive(Clone, Copy)]
    enum Behavior {
        /// Reports progress, and finishes after so many seconds.
        Works(u64),
        /// Finishes after so many seconds, without any progress before.
        Silent(u64),
        Fails(Kind),
        /// Its storage fails until this second.
        Recovers(u64),
        Down,
    }
    use Behavior::{Down, Fails, Recovers, Silent, Works};

    const HANGS: Behavior = Silent(u64::MAX);

    /// Returns the outcome, the seconds that the job took, and the number of tasks that each node got.
    fn run(nodes: &[Behavior], volumes: usize, may_overlap: bool) -> (Result<(), String>, u64, Vec<u32>) {
        let start = Instant::now();
        let names = (0..nodes.len()).map(|node| format!("node{node}")).collect();
        let volumes = (0..volumes).map(|volume| (volume, Some(volume % nodes.len()))).collect();
        let mut job = Assignments::new(names, volumes, Duration::from_secs(TIMEOUT_S), may_overlap, start);
        let (mut tasks, mut begun) = (vec![0; nodes.len()], BTreeMap::new());
        for second in 0..10_000 {
            let now = start + Duration::from_secs(second);
            job.check_stalls(now);
            for (node, attempt) in job.assign(now) {
                tasks[node] += 1;
                begun.insert(attempt, (node, second));
            }
            if job.is_hopeless(now) {
                return (Err(job.exclusions.pop().or(job.last_failure).unwrap().why), second, tasks);
            }
            for (&attempt, &(node, since)) in &begun {
                let failure = |kind| Failure { kind, why: format!("node{node} failed"), next: String::new() };
                match nodes[node] {
                    _ if job.node_of(attempt).is_none() => {}
                    Down => job.turned_away(attempt, Some(failure(Kind::Unavailable)), now),
                    _ if second == since => job.accepted(attempt, 1, now),
                    Works(takes) | Silent(takes) if second - since >= takes => job.finished(attempt, now),
                    Works(_) => job.advanced(attempt, now),
                    Silent(_) => {}
                    Recovers(at) if second < at => job.failed(attempt, failure(Kind::Storage), now).unwrap(),
                    Recovers(_) => job.finished(attempt, now),
                    Fails(kind) => {
                        if let Err(failure) = job.failed(attempt, failure(kind), now) {
                            return (Err(failure.why), second, tasks);
                        }
                    }
                }
            }
            if job.is_finished() {
                return (Ok(()), second, tasks);
            }
        }
        panic!("the job does not end");
    }

    #[test]
    fn a_volume_is_not_repeated_on_a_node_that_has_failed_it() {
        for kind in [Kind::Storage, Kind::Unavailable] {
            assert_eq!(run(&[Works(100), Fails(kind), Works(100)], 3, true), (Ok(()), 201, vec![2, 1, 1]));
        }
    }

    #[test]
    fn any_number_of_nodes_that_cannot_write_are_excluded() {
        let mut nodes = vec![Fails(Kind::Storage); 8];
        nodes.extend([Down, Works(100)]);
        let (outcome, _, tasks) = run(&nodes, 20, true);
        assert_eq!((outcome, &tasks[..8], tasks[9]), (Ok(()), &[4; 8][..], 20));
    }

    #[test]
    fn an_outage_of_all_storage_is_survived_within_the_timeout() {
        assert_eq!(run(&[Recovers(TIMEOUT_S); 3], 6, true).0, Ok(()));
    }

    #[test]
    fn another_node_takes_over_from_one_that_hangs() {
        assert_eq!(run(&[Works(2), HANGS], 2, true), (Ok(()), TIMEOUT_S + 2, vec![2, 1]));
        assert_eq!(run(&[Works(2), HANGS], 2, false), (Ok(()), 3 * TIMEOUT_S + 2, vec![2, 1]));
    }

    #[test]
    fn slow_nodes_finish_their_volumes() {
        assert_eq!(run(&[Works(500)], 2, true), (Ok(()), 1_001, vec![2]));
        assert_eq!(run(&[Silent(25), Silent(25)], 4, true), (Ok(()), 51, vec![2, 2]));
    }

    #[test]
    fn a_job_without_a_sound_node_ends_and_names_one() {
        assert_eq!(
            run(&[HANGS; 2], 9, true),
            (Err("node1: no progress with volume 2 for 30 s".into()), 30, vec![1, 1])
        );
        for (behavior, tasks) in
            [(Fails(Kind::Storage), 4), (Fails(Kind::Unavailable), 5), (Fails(Kind::Auth), 1), (Down, 11)]
        {
            let (outcome, _, counts) = run(&[behavior], 9, true);
            assert_eq!((outcome, counts), (Err("node0 failed".into()), vec![tasks]));
        }
    }
}
