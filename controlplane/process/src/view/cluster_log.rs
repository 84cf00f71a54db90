//! What the log of a node says about the rest of the cluster: nodes that go down and come back, and problems. The log
//! of any node then explains an outage. Pure.

use phoenixmldb_controller::limits::LEADER_SEARCH_MS;
use phoenixmldb_proto::admin::ClusterSnapshot;
use phoenixmldb_proto::states::NodeStatus;
use std::collections::BTreeSet;

#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum Line {
    Warning(String),
    Info(String),
}

/// Remembers what was logged, so that each change is logged once.
#[derive(Default)]
pub(crate) struct ClusterLog {
    down: BTreeSet<String>,
    /// The kind and the subject of each problem.
    problems: BTreeSet<(String, String)>,
    is_leaderless: bool,
}

impl ClusterLog {
    /// The lines for a new view from the control leader.
    pub(crate) fn update(&mut self, cluster: &ClusterSnapshot) -> Vec<Line> {
        let mut lines = Vec::new();
        if std::mem::take(&mut self.is_leaderless) {
            lines.push(Line::Info(format!("{} leads the control group", cluster.leader)));
        }
        for node in &cluster.nodes {
            if node.state() == NodeStatus::Down && self.down.insert(node.name.clone()) {
                let cause = if node.cause.is_empty() { String::new() } else { format!("; {}", node.cause) };
                lines.push(Line::Warning(format!("{} is down: {}{cause}", node.name, node.reason)));
            } else if node.state() != NodeStatus::Down && self.down.remove(&node.name) {
                lines.push(Line::Info(format!("{} is back", node.name)));
            }
        }
        self.down.retain(|name| cluster.nodes.iter().any(|node| node.name == *name));
        let found = cluster.problems.iter().map(|problem| ((problem.kind.clone(), problem.subject.clone()), problem));
        for (_, problem) in found.clone().filter(|(key, _)| !self.problems.contains(key)) {
            let text = format!("{}: {}; {}", problem.subject, problem.text, problem.next);
            // Every restore is reported from its start, when nothing has gone wrong.
            lines.push(if problem.kind == "restore" { Line::Info(text) } else { Line::Warning(text) });
        }
        self.problems = found.map(|(key, _)| key).collect();
        lines
    }

    /// The line for a failed attempt to reach the control leader, which last answered `silent_ms` ago.
    pub(crate) fn without_leader(&mut self, silent_ms: u64, why: &str) -> Option<Line> {
        let is_news =
            silent_ms >= LEADER_SEARCH_MS && !std::mem::replace(&mut self.is_leaderless, silent_ms >= LEADER_SEARCH_MS);
        is_news.then(|| Line::Warning(format!("no control leader for {} s: {why}", silent_ms / 1_000)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use phoenixmldb_proto::admin::{NodeView, Problem};

    fn cluster(state: &str, problems: Vec<Problem>) -> ClusterSnapshot {
        let (name, reason) = ("node3".to_owned(), "no heartbeat for 4 s".to_owned());
        let node = NodeView { name, state: state.to_owned(), reason, ..NodeView::default() };
        ClusterSnapshot { leader: "node1".to_owned(), nodes: vec![node], problems, ..ClusterSnapshot::default() }
    }

    #[test]
    fn each_change_is_logged_once() {
        let (mut log, bad, good) =
            (ClusterLog::default(), |text: &str| Line::Warning(text.into()), |text: &str| Line::Info(text.into()));
        assert_eq!(log.update(&cluster("healthy", Vec::new())), []);
        assert_eq!(log.update(&cluster("suspect", Vec::new())), [], "a short silence is no news");
        assert_eq!(log.update(&cluster("down", Vec::new())), [bad("node3 is down: no heartbeat for 4 s")]);
        assert_eq!(log.update(&cluster("down", Vec::new())), []);
        assert_eq!(log.update(&cluster("healthy", Vec::new())), [good("node3 is back")]);
        let full = |percent: u32| Problem {
            kind: "disk".into(),
            subject: "node3".into(),
            text: format!("disk {percent}% full"),
            next: "free space".into(),
            ..Problem::default()
        };
        assert_eq!(log.update(&cluster("healthy", vec![full(91)])), [bad("node3: disk 91% full; free space")]);
        assert_eq!(log.update(&cluster("healthy", vec![full(92)])), []);
    }

    #[test]
    fn the_start_of_a_restore_is_not_a_warning() {
        let restore = Problem { kind: "restore".into(), ..Problem::default() };
        let lines = ClusterLog::default().update(&cluster("healthy", vec![restore]));
        assert!(matches!(lines[..], [Line::Info(_)]), "{lines:?}");
    }

    #[test]
    fn only_a_lasting_loss_of_the_leader_is_logged() {
        let mut log = ClusterLog::default();
        assert_eq!(log.without_leader(900, "nobody answers"), None);
        let lost = Line::Warning("no control leader for 4 s: nobody answers".into());
        assert_eq!(log.without_leader(4_000, "nobody answers"), Some(lost));
        assert_eq!(log.without_leader(6_000, "nobody answers"), None);
        assert_eq!(log.update(&cluster("healthy", Vec::new())), [Line::Info("node1 leads the control group".into())]);
    }
}
