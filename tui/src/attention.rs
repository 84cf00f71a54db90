//! The problems of a cluster, worst first, each with the command to type. Pure.
//!
//! A test of the command line checks that it accepts all of these commands.

use crate::format::{plural, span};
use phoenixmldb_client::admin_v1::ClusterSnapshot;
use phoenixmldb_status::advice::{Advice, even_control_group, out_of_service};
use phoenixmldb_status::facts::{
    alive, can_rebalance, copies_wanted, disk, nodes_in_service, urgency, wants_nodes, warnings,
};

/// Used part of a disk that is reported.
const DISK_WARN: f64 = 0.80;
/// Used part of a disk at which the operator has to act, because compaction needs room.
const DISK_BAD: f64 = 0.92;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Severity {
    /// The operator should look at it.
    Warn,
    /// The operator has to act.
    Bad,
}

impl Severity {
    #[must_use]
    pub fn mark(self) -> &'static str {
        match self {
            Self::Warn => "~",
            Self::Bad => "!",
        }
    }
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Item {
    pub severity: Severity,
    pub text: String,
    /// The command to type, without the name of the program. `None`: the remedy is not a command of this program.
    pub command: Option<&'static str>,
}

const NO_COMMAND: &str = "";
const STATUS: &str = "status";
const WAIT: &str = "status --wait healthy";
const MEMBERS: &str = "members";
const SHARDS: &str = "shards";
const EVENTS: &str = "events";
const JOIN: &str = "join --help";
const CHECK: &str = "check --shards";
const OPERATIONS: &str = "ops ls";

/// All commands that the dashboard names, without the name of the program.
pub const COMMANDS: [&str; 8] = [STATUS, WAIT, MEMBERS, SHARDS, EVENTS, JOIN, CHECK, OPERATIONS];

/// The numbers of shards; of many only the first.
fn named(ids: &[u32]) -> String {
    let shown: Vec<String> = ids.iter().take(6).map(|id| format!("{id:02}")).collect();
    if ids.len() > 6 { format!("{} …", shown.join(" ")) } else { shown.join(" ") }
}

/// The problems of a cluster, worst first. `lost`: for how many milliseconds no snapshot has come, and why.
#[must_use]
pub fn of(cluster: &ClusterSnapshot, lost: Option<(u64, &str)>) -> Vec<Item> {
    let mut items = Vec::new();
    let mut add = |severity, text, command: &'static str| {
        items.push(Item { severity, text, command: (command != NO_COMMAND).then_some(command) });
    };
    if let Some((ms, why)) = lost {
        add(Severity::Bad, format!("no update for {}: {why}", span(ms)), STATUS);
    }
    if !cluster.formed {
        let formation = if cluster.formation.is_empty() { "forming" } else { &cluster.formation };
        add(Severity::Warn, formation.to_owned(), WAIT);
        return items;
    }
    if !cluster.quorum {
        let is_served = cluster.shards.iter().all(|shard| shard.state != "unavailable");
        let served = if is_served { "documents are still served, " } else { "" };
        let since = span(cluster.leaderless_ms);
        let text = format!("no control leader for {since}; {served}nodes and containers cannot change");
        add(Severity::Bad, text, MEMBERS);
    }
    let ids = |state: &str| -> Vec<u32> {
        cluster.shards.iter().filter(|shard| shard.state == state).map(|shard| shard.id).collect()
    };
    let lost_shards = ids("unavailable");
    if !lost_shards.is_empty() {
        let text = format!("{} without a quorum: {}", plural(lost_shards.len(), "shard"), named(&lost_shards));
        add(Severity::Bad, text, SHARDS);
    }
    let differ: Vec<u32> =
        cluster.shards.iter().filter(|shard| !shard.inconsistency.is_empty()).map(|shard| shard.id).collect();
    if !differ.is_empty() {
        let text = format!("replicas of {} differ: {}", plural(differ.len(), "shard"), named(&differ));
        add(Severity::Bad, text, CHECK);
    }
    for node in &cluster.nodes {
        let held = cluster.shards.iter().filter(|shard| shard.replicas.iter().any(|copy| copy.node == node.name));
        match (urgency(node), out_of_service(cluster, node)) {
            (0, _) => {}
            (4, Some(Advice { what, next })) => add(Severity::Warn, format!("{what}; {next}"), OPERATIONS),
            (4, None) => {
                let since = span(cluster.taken_ms.saturating_sub(node.since_ms));
                let short = plural(held.count(), "shard");
                let lacks = if node.data { format!(": {short} under-replicated") } else { String::new() };
                let next = if node.cause.is_empty() {
                    "restart its server".to_owned()
                } else if let Some(next) = phoenixmldb_status::advice::after_identity_loss(node) {
                    format!("identity lost: {next}")
                } else if phoenixmldb_status::advice::is_corrupt(cluster, node) {
                    node.cause.clone()
                } else {
                    format!("{}: fix the cause, then restart its server", node.cause)
                };
                add(Severity::Bad, format!("{} down for {since}{lacks}; {next}", node.name), NO_COMMAND);
            }
            _ => {
                let why = if node.reason.is_empty() { String::new() } else { format!(": {}", node.reason) };
                add(Severity::Warn, format!("{} {}{why}", node.name, node.state), MEMBERS);
            }
        }
        if let Some(used) = disk(node).filter(|used| *used >= DISK_WARN) {
            let severity = if used >= DISK_BAD { Severity::Bad } else { Severity::Warn };
            add(severity, format!("{} disk {:.0}% full", node.name, used * 100.0), MEMBERS);
        }
    }
    // The lines above have named full disks and copies that are behind.
    for problem in cluster.problems.iter().filter(|problem| !matches!(problem.kind.as_str(), "disk" | "copies")) {
        let severity = if problem.level == "notice" { Severity::Warn } else { Severity::Bad };
        add(severity, format!("{}: {}; {}", problem.subject, problem.text, problem.next), STATUS);
    }
    // Shards that lack copies although none of their nodes is down.
    let down = |name: &str| cluster.nodes.iter().any(|node| node.name == name && node.state == "down");
    let short: Vec<u32> = cluster
        .shards
        .iter()
        .filter(|shard| shard.state == "under-replicated" && !shard.replicas.iter().any(|copy| down(&copy.node)))
        .map(|shard| shard.id)
        .collect();
    if !short.is_empty() {
        let least = cluster.shards.iter().map(alive).min().unwrap_or(0);
        let text = format!(
            "{} with {least} of {} replicas: {}",
            plural(short.len(), "shard"),
            copies_wanted(cluster),
            named(&short)
        );
        add(Severity::Warn, text, SHARDS);
    }
    for warning in warnings(cluster).filter(|_| cluster.quorum) {
        let command = if wants_nodes(warning) { JOIN } else { STATUS };
        add(Severity::Warn, warning.clone(), command);
    }
    if let Some(Advice { what, .. }) = even_control_group(cluster) {
        add(Severity::Warn, what, JOIN);
    }
    let leaders = || nodes_in_service(cluster).map(|node| node.shard_leaders);
    if let (Some(most), Some(least)) = (leaders().max(), leaders().min())
        && can_rebalance(cluster)
        && most - least > 1
    {
        add(Severity::Warn, format!("leaders are unbalanced: {least} to {most} per node"), SHARDS);
    }
    items.sort_by_key(|item| std::cmp::Reverse(item.severity));
    items
}

#[cfg(test)]
mod tests {
    use super::*;
    use phoenixmldb_client::admin_v1::Problem;
    use phoenixmldb_status::{Health, fixture, health};

    fn texts(cluster: &ClusterSnapshot) -> Vec<String> {
        of(cluster, None).into_iter().map(|item| format!("{} {}", item.severity.mark(), item.text)).collect()
    }

    #[test]
    fn a_healthy_cluster_has_no_problems() {
        assert_eq!(texts(&fixture::healthy()), Vec::<String>::new());
    }

    #[test]
    fn a_node_that_is_down_is_told_with_its_consequence() {
        assert_eq!(
            texts(&fixture::degraded()),
            ["! node3 down for 1m42s: 16 shards under-replicated; restart its server", "~ node2 disk 83% full"]
        );
        assert_eq!(of(&fixture::degraded(), None)[0].command, None, "no command starts a server");
    }

    #[test]
    fn copies_that_differ_name_the_command_check() {
        let mut cluster = fixture::healthy();
        (cluster.shards[3].state, cluster.shards[3].inconsistency) = ("inconsistent".into(), "b on node3".into());
        let items = of(&cluster, None);
        assert_eq!((items[0].text.as_str(), items[0].command), ("replicas of 1 shard differ: 03", Some(CHECK)));
    }

    #[test]
    fn problems_of_the_cluster_say_what_to_do() {
        let mut cluster = fixture::healthy();
        let problem = |kind: &str, level: &str, text: &str| Problem {
            kind: kind.into(),
            subject: "node3".into(),
            text: text.into(),
            next: "set it".into(),
            level: level.into(),
        };
        cluster.problems =
            vec![problem("clock", "notice", "clock 8h ahead"), problem("disk", "notice", "disk 93% full")];
        assert_eq!(texts(&cluster), ["~ node3: clock 8h ahead; set it"]);
        assert_eq!(health(&cluster), Health::Healthy);
        cluster.problems = vec![problem("timestamps", "error", "timestamps missing")];
        assert_eq!(texts(&cluster), ["! node3: timestamps missing; set it"]);
        assert_eq!(health(&cluster), Health::Unavailable);
    }

    #[test]
    fn a_forming_cluster_names_the_missing_nodes() {
        assert_eq!(texts(&fixture::forming()), ["~ forming, 1/3, waiting for node2, node3"]);
    }

    #[test]
    fn too_few_nodes_name_the_command_join() {
        let items = of(&fixture::single(), None);
        assert_eq!(items[0].text, "16 shards have 1 of 3 copies: add 2 more data nodes");
        assert_eq!(items[0].command, Some(JOIN));
    }

    #[test]
    fn a_database_on_one_machine_needs_no_more_nodes() {
        let mut alone = fixture::alone();
        assert_eq!((texts(&alone), health(&alone)), (Vec::new(), Health::Healthy));
        alone.warnings.push("local: a flag is ignored".into());
        assert_eq!((texts(&alone), health(&alone)), (vec!["~ local: a flag is ignored".into()], Health::Healthy));
    }

    #[test]
    fn a_lost_cluster_comes_first() {
        let items = of(&fixture::degraded(), Some((12_000, "connection refused")));
        assert_eq!(items[0].text, "no update for 12s: connection refused");
    }

    #[test]
    fn every_command_is_listed() {
        for cluster in fixture::all() {
            for command in of(&cluster, Some((1, ""))).iter().filter_map(|item| item.command) {
                assert!(COMMANDS.contains(&command), "{command}");
            }
        }
    }
}
