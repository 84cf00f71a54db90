//! Nodes become even, and stay so.

use super::*;
use crate::fixture::{WALL_MS, current_heartbeat, join, name};
use crate::heartbeats::Heartbeat;
use phoenixmldb_proto::admin::NodeLoad;
use phoenixmldb_proto::internal::GroupReport;
use phoenixmldb_state::{Outcome, apply};
use phoenixmldb_types::{ClusterId, Epoch, Settings, ShardId};

/// A cluster whose nodes do at once what the control leader asks for.
struct Cluster {
    state: ClusterState,
    heartbeats: Heartbeats,
    failed: FailedMoves,
    now: Duration,
    /// Nodes on which no replica ever gets a vote.
    broken: Vec<u64>,
    /// Nodes that send no heartbeats.
    silent: Vec<u64>,
    /// Bytes of each shard.
    bytes: u64,
    /// Free disk space of the fourth node without replicas, in bytes. Other nodes do not report theirs.
    fourth_free_bytes: Option<u64>,
    /// Groups that get a thousand requests a second. The others get none.
    busy: Vec<GroupId>,
    /// The most replicas that moved at a time, and the fewest votes that a shard had.
    most_moving: usize,
    fewest_votes: usize,
}

fn number(replica: &Replica) -> u64 {
    replica.raft_id.0
}

impl Cluster {
    /// Sixteen shards on three nodes.
    fn new(threshold: f64) -> Self {
        let mut state = ClusterState::default();
        let settings = Settings { rebalance_threshold: threshold, ..Settings::default() };
        let cluster_id = ClusterId::parse("c").unwrap();
        apply(&mut state, &Command::Form { cluster_id, incarnation: "life".into(), settings, now_ms: WALL_MS });
        let mut cluster = Self {
            state,
            heartbeats: Heartbeats::since(Duration::ZERO),
            failed: FailedMoves::default(),
            now: Duration::from_secs(1),
            broken: Vec::new(),
            silent: Vec::new(),
            bytes: 0,
            fourth_free_bytes: None,
            busy: Vec::new(),
            most_moving: 0,
            fewest_votes: usize::MAX,
        };
        (1..=3).for_each(|n| cluster.join(n));
        let nodes: Vec<PlacementNode> = cluster.state.data_nodes().map(PlacementNode::from).collect();
        let shards = phoenixmldb_placement::place(16, 3, &nodes).unwrap();
        let clock = phoenixmldb_placement::oracle_voters(3, &nodes, &shards);
        cluster.apply(&Command::Place { shards, clock, now_ms: WALL_MS });
        cluster.beat();
        cluster
    }

    fn join(&mut self, n: u64) {
        join(&mut self.state, n, n <= 3);
    }

    fn now_ms(&self) -> u64 {
        WALL_MS + self.now.as_millis() as u64
    }

    fn apply(&mut self, command: &Command) {
        let outcome = apply(&mut self.state, command);
        assert!(!matches!(outcome, Outcome::Refused(_)), "{command:?}: {outcome:?}");
    }

    /// Every node sends a heartbeat. The preferred replica leads each group, and all its replicas vote that can.
    fn beat(&mut self) {
        self.now += Duration::from_millis(500);
        let (mut groups, state): (BTreeMap<NodeName, BTreeMap<u32, GroupReport>>, _) = (BTreeMap::new(), &self.state);
        for (group, _) in state.shards.groups() {
            let is_broken = |replica: &&Replica| self.broken.contains(&number(replica));
            let old = state.moves.get(&group).map(|known| &known.from);
            let cannot = state.voters(group).any(|replica| is_broken(&replica));
            let voters: Vec<u64> = state.voters(group).filter(|replica| !is_broken(replica)).map(number).collect();
            // The old replica votes until the new one does.
            let voters = voters.into_iter().chain(old.filter(|_| cannot).map(number)).collect::<Vec<_>>();
            if group.as_shard().is_some() {
                self.fewest_votes = self.fewest_votes.min(voters.len());
            }
            let leader = state.voters(group).find(|replica| voters.contains(&number(replica))).unwrap();
            let (role, retained_bytes) = ("leader".to_owned(), self.bytes);
            let requests_per_s = if self.busy.contains(&group) { 1_000.0 } else { 0.0 };
            let report = GroupReport {
                group: group.0,
                term: 1,
                role,
                voters,
                retained_bytes,
                requests_per_s,
                ..GroupReport::default()
            };
            groups.entry(leader.node.clone()).or_default().insert(group.0, report);
        }
        self.most_moving = self.most_moving.max(state.moves.len());
        for (name, record) in &state.nodes {
            if !self.silent.contains(&record.node.raft_id.0) {
                let groups = groups.remove(name).unwrap_or_default();
                let mut load = NodeLoad::default();
                if let Some(free_bytes) = self.fourth_free_bytes.filter(|_| record.node.raft_id.0 == 4) {
                    load.disk_total_bytes = 1 << 30;
                    load.disk_used_bytes = (1 << 30) - free_bytes + self.bytes * state.replicas_on(name) as u64;
                    load.disk_free_bytes = load.disk_total_bytes.saturating_sub(load.disk_used_bytes);
                    load.read_only = crate::disk_space::is_disk_full(&load, false);
                }
                let epoch = Epoch(u64::MAX);
                let heartbeat = Heartbeat { at: self.now, groups, epoch, load, ..current_heartbeat() };
                self.heartbeats.record(name.clone(), heartbeat);
            }
        }
    }

    /// What the control leader does twice a second. Returns whether it did anything.
    fn step(&mut self) -> bool {
        self.beat();
        let steps = crate::replicas::steps(&self.state, &self.heartbeats, &self.failed, self.now, self.now_ms());
        for change in &steps.changes {
            if let Some(from) = change.old_replica.clone() {
                self.apply(&Command::EndMove { group: change.group, from, now_ms: self.now_ms() });
            }
        }
        steps.command.iter().for_each(|command| self.apply(command));
        for (group, to, reason) in &steps.failed {
            self.failed.record(*group, to, *reason, self.now);
        }
        steps.command.is_some() || !steps.changes.is_empty()
    }

    /// Goes on until the control leader has done nothing for a while.
    fn settle(&mut self) {
        let mut idle = 0;
        for _ in 0..3_000 {
            idle = if self.step() { 0 } else { idle + 1 };
            if idle > 400 {
                return;
            }
        }
        panic!("it does not end: {:?}", self.events());
    }

    fn balance(&self) -> Balance {
        let (state, heartbeats, failed) = (&self.state, &self.heartbeats, &self.failed);
        Balancer { state, heartbeats, failed, now: self.now, now_ms: self.now_ms() }.assess(100)
    }

    fn view(&self) -> BalanceView {
        self.balance().view
    }

    /// Replicas and preferred leaders of each node.
    fn load(&self) -> Vec<(usize, usize)> {
        let shards = &self.state.shards.shards;
        let replicas = |name: &NodeName| {
            shards.iter().filter(|shard| shard.replicas.iter().any(|replica| replica.node == *name)).count()
        };
        let leads = |name: &NodeName| shards.iter().filter(|shard| shard.replicas[0].node == *name).count();
        self.state.nodes.keys().map(|name| (replicas(name), leads(name))).collect()
    }

    fn events(&self) -> Vec<&str> {
        self.state.events.iter().map(|event| event.text.as_str()).collect()
    }
}

#[test]
fn a_node_that_joins_gets_its_share_by_itself() {
    let mut cluster = Cluster::new(0.1);
    cluster.settle();
    assert_eq!((cluster.state.next_event, cluster.view().balanced), (6, true), "{:?}", cluster.events());
    cluster.join(4);
    cluster.beat();
    let view = cluster.view();
    assert_eq!((view.balanced, view.waits_for.as_str(), view.copies_percent), (false, "", 33.3));
    let kinds = |kind: &str| view.steps.iter().filter(|step| step.kind == kind && step.to == "node4").count();
    assert_eq!((kinds("copy"), kinds("leader"), view.steps.len()), (12, 4, 16));
    cluster.settle();
    assert_eq!(cluster.load(), [(12, 4); 4]);
    assert_eq!((cluster.most_moving, cluster.fewest_votes), (4, 3));
    assert!(cluster.view().balanced && cluster.view().steps.is_empty());
    let events = cluster.events();
    assert!(events.contains(&"rebalancing begins: one node has 16 replicas, another 0"), "{events:?}");
    assert_eq!(events.last(), Some(&"rebalancing ends"));
}

#[test]
fn nothing_moves_below_the_threshold_unless_an_operator_wants_it() {
    let mut cluster = Cluster::new(0.5);
    cluster.join(4);
    cluster.settle();
    assert_eq!(cluster.load()[3], (0, 0));
    assert_eq!(cluster.view().waits_for, "the imbalance of 33.3% does not exceed the threshold of 50%");
    let (balancing, text, by) = (Balancing::Running { moves_max: 1 }, String::new(), String::new());
    cluster.apply(&Command::SetBalancing { balancing, text, by, now_ms: 0 });
    cluster.settle();
    assert_eq!((cluster.load(), cluster.most_moving), (vec![(12, 4); 4], 1));
}

#[test]
fn a_pause_lasts_until_somebody_ends_it() {
    let mut cluster = Cluster::new(0.1);
    let mut set = |balancing: Balancing| {
        let (text, by) = (String::new(), String::new());
        cluster.apply(&Command::SetBalancing { balancing, text, by, now_ms: 0 });
        if cluster.state.nodes.len() == 3 {
            cluster.join(4);
        }
        cluster.settle();
        (cluster.load()[3].0, cluster.view().waits_for)
    };
    assert_eq!(set(Balancing::Paused), (0, "rebalancing was paused by an operator".to_owned()));
    assert_eq!(set(Balancing::Automatic), (12, String::new()));
}

#[test]
fn nothing_begins_while_a_replica_is_missing() {
    let mut cluster = Cluster::new(0.1);
    cluster.join(4);
    cluster.silent = vec![2];
    cluster.now += Duration::from_secs(5);
    cluster.beat();
    for _ in 0..20 {
        assert!(!cluster.step(), "{:?}", cluster.events());
    }
    assert_eq!(cluster.view().waits_for, "node2 is not responding");
    cluster.silent.clear();
    cluster.settle();
    assert_eq!(cluster.load(), [(12, 4); 4]);
}

#[test]
fn a_move_that_fails_three_times_is_stuck_and_others_go_on() {
    let mut cluster = Cluster::new(0.1);
    (4..=5).for_each(|n| cluster.join(n));
    cluster.broken = vec![4];
    cluster.settle();
    assert_eq!(cluster.load()[3], (0, 0));
    assert!(cluster.load().iter().all(|(replicas, _)| *replicas <= 12), "{:?}", cluster.load());
    assert_eq!(cluster.fewest_votes, 3);
    let view = cluster.view();
    assert!(
        !view.balanced && view.waits_for.ends_with("cannot move to node4: the new replica is not catching up"),
        "{view:?}"
    );
    let problems = cluster.failed.problems();
    assert_eq!((problems.len(), problems[0].subject.as_str()), (1, "node4"));
    assert!(problems[0].text.starts_with("copies stuck moving to this node after 3 attempts: shard "), "{problems:?}");
    // Its disk is mended, and an operator lets everything be tried again.
    cluster.broken.clear();
    cluster.failed.forget();
    cluster.settle();
    assert!(cluster.load().iter().all(|(replicas, _)| (9..=10).contains(replicas)), "{:?}", cluster.load());
}

#[test]
fn leaders_that_an_operator_has_chosen_stay_for_a_while() {
    let mut cluster = Cluster::new(0.1);
    let shards: Vec<ShardId> = cluster.state.shards.shards.iter().map(|shard| shard.id).collect();
    let (until_ms, now_ms) = (cluster.now_ms() + 600_000, cluster.now_ms());
    let pin = Command::PinLeaders { shards: shards.clone(), until_ms, text: String::new(), now_ms };
    cluster.apply(&pin);
    let first = |shard: &ShardId| {
        let mut replicas = cluster.state.shards.replicas_of(GroupId::shard(*shard)).to_vec();
        replicas.sort_by_key(|replica| replica.node != name(2));
        Arrangement { shard: *shard, replicas }
    };
    let arranged = shards.iter().map(first).collect();
    cluster.apply(&Command::Arrange { shards: arranged, clock: Vec::new(), now_ms });
    cluster.settle();
    assert_eq!(cluster.load()[1], (16, 16));
    assert!(cluster.view().waits_for.starts_with("an operator has pinned leaders for another "));
    cluster.now += Duration::from_secs(600);
    cluster.settle();
    let mut leads: Vec<usize> = cluster.load().iter().map(|(_, leads)| *leads).collect();
    leads.sort_unstable();
    assert_eq!(leads, [5, 5, 6]);
}

#[test]
fn leaderships_leave_a_node_that_stays_busier_than_the_others() {
    let mut cluster = Cluster::new(0.1);
    let of_node1 = cluster.state.shards.shards.iter().filter(|shard| number(&shard.replicas[0]) == 1);
    cluster.busy = of_node1.take(3).map(|shard| GroupId::shard(shard.id)).collect();
    let leaders = |cluster: &Cluster| -> BTreeSet<u64> {
        cluster.busy.iter().map(|group| number(&cluster.state.shards.replicas_of(*group)[0])).collect()
    };
    assert!(!(0..6).any(|_| cluster.step()), "three seconds are a burst");
    (0..1_200).for_each(|_| cluster.beat());
    let view = cluster.view();
    assert_eq!((view.balanced, view.requests_percent), (false, 200.0));
    assert!(view.steps[0].reason.ends_with("requests per second, another 0"), "{view:?}");
    cluster.settle();
    assert_eq!((leaders(&cluster).len(), cluster.most_moving), (3, 0));
    let mut counts: Vec<usize> = cluster.load().into_iter().map(|(_, led)| led).collect();
    counts.sort_unstable();
    assert_eq!((counts, cluster.view().balanced), (vec![5, 5, 6], true));
    assert_eq!(cluster.events().last(), Some(&"rebalancing ends"));
}

#[test]
fn a_node_gets_only_the_replicas_that_fit_on_its_disk() {
    let mut cluster = Cluster::new(0.1);
    cluster.bytes = 50 << 20;
    cluster.fourth_free_bytes = Some(400 << 20);
    cluster.join(4);
    cluster.settle();
    assert!((4..=5).contains(&cluster.load()[3].0), "{:?}", cluster.load());
    let view = cluster.view();
    assert!(view.waits_for.starts_with("node4 does not have enough free disk space"), "{view:?}");
}

#[test]
fn moves_to_a_node_whose_disk_fills_up_are_cancelled() {
    let mut cluster = Cluster::new(0.1);
    cluster.broken = vec![4];
    cluster.join(4);
    (0..3).for_each(|_| assert!(cluster.step()));
    assert!(!cluster.state.moves.is_empty());
    cluster.fourth_free_bytes = Some(10 << 20);
    cluster.settle();
    assert_eq!(cluster.load()[3], (0, 0));
    let events = cluster.events();
    assert!(events.iter().any(|text| text.contains("node4 does not have enough free disk space")), "{events:?}");
}

#[test]
fn moves_that_a_full_disk_has_stopped_count_as_a_lack_of_space() {
    for (reason, expected) in
        [(MoveFailure::TargetFull, Standstill::LacksSpace), (MoveFailure::TargetDown, Standstill::FailedMove)]
    {
        let mut cluster = Cluster::new(0.1);
        cluster.join(4);
        for shard in &cluster.state.shards.shards {
            let at = cluster.now + Duration::from_millis(u64::from(shard.id.0));
            cluster.failed.record(GroupId::shard(shard.id), &name(4), reason, at);
        }
        cluster.settle();
        assert_eq!(cluster.balance().standstill, Some(expected), "{:?}", cluster.view());
    }
}
