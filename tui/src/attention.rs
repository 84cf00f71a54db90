//! The findings about a cluster as lines of the dashboard, each with a command that shows more. Pure.
//!
//! A test of the command line checks that it accepts all of these commands.

use crate::format::span;
use phoenixmldb_client::admin_v1::ClusterSnapshot;
use phoenixmldb_status::attention::{self, Attention, Severity};
use phoenixmldb_status::overload;

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Item {
    pub severity: Severity,
    pub text: String,
    /// The command to type, without the name of the program.
    pub command: &'static str,
}

impl Item {
    #[must_use]
    pub fn mark(&self) -> &'static str {
        match self.severity {
            Severity::Warning => "~",
            Severity::Critical => "!",
        }
    }
}

/// The command for each kind of finding. All others have `status`.
pub const COMMANDS: [(&str, &str); 10] = [
    (attention::FORMING, "status --wait healthy"),
    (attention::CONTROL, "members"),
    (attention::NODES, "members"),
    (attention::SHARDS, "shards"),
    (attention::COPIES, "shards"),
    (attention::CONTENT, "check --shards"),
    (attention::SETTINGS, "config show"),
    (attention::VOTES, "join --help"),
    (overload::MEMORY, "queries --top --sort memory"),
    (overload::QUEUE, "queries --top"),
];

/// The findings, worst first. `lost`: for how many milliseconds no snapshot has come, and why.
#[must_use]
pub fn of(cluster: &ClusterSnapshot, lost: Option<(u64, &str)>) -> Vec<Item> {
    let lost = lost.map(|(ms, why)| Item {
        severity: Severity::Critical,
        text: format!("no update for {}: {why}", span(ms)),
        command: "status",
    });
    let item = |Attention { kind, severity, what, next, .. }| Item {
        severity,
        text: format!("{what}; {next}"),
        command: COMMANDS.iter().find(|(of, _)| *of == kind).map_or("status", |(_, command)| command),
    };
    lost.into_iter().chain(attention::attention(cluster).into_iter().map(item)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use phoenixmldb_status::fixture;

    #[test]
    fn a_lost_connection_comes_before_the_findings() {
        let items = of(&fixture::degraded(), Some((12_000, "connection refused")));
        let shown: Vec<_> = items.iter().map(|item| (item.mark(), item.text.as_str(), item.command)).collect();
        assert_eq!(shown[0], ("!", "no update for 12s: connection refused", "status"));
        assert_eq!(shown[1], ("!", "node3 down; restart the node; it catches up automatically", "members"));
    }
}
