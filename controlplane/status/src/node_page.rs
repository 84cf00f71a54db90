//! What the metrics of a node say that the snapshot of the cluster does not.

use std::collections::BTreeMap;

/// Syncs below this number say nothing about a disk.
const SYNCS_MIN: f64 = 20.0;

/// The parts of `/metrics` that `doctor` looks at.
#[derive(Clone, PartialEq, Debug, Default)]
pub struct NodePage {
    /// For each Raft group that the node leads, how long ago the request was sent that a majority answered last, in
    /// milliseconds. That is the time of a round trip, and up to the time between two heartbeats more.
    pub answered_ms: BTreeMap<String, f64>,
    /// Mean time of a synced write since the process started, in milliseconds.
    pub sync_ms: Option<f64>,
    /// How many files and connections the process may open.
    pub descriptors: Option<f64>,
}

fn label<'a>(labels: &'a str, name: &str) -> Option<&'a str> {
    labels.split(',').find_map(|label| label.strip_prefix(name)?.strip_prefix("=\"")?.strip_suffix('"'))
}

impl NodePage {
    /// Reads Prometheus' text format. Lines that it does not know are left out.
    #[must_use]
    pub fn read(text: &str) -> Self {
        let (mut page, mut leads, mut syncs) = (Self::default(), BTreeMap::new(), (0.0, 0.0));
        for line in text.lines().filter(|line| !line.starts_with('#')) {
            let Some((series, value)) = line.rsplit_once(' ') else { continue };
            let Ok(value) = value.parse::<f64>() else { continue };
            let (name, labels) = series.strip_suffix('}').and_then(|all| all.split_once('{')).unwrap_or((series, ""));
            let group = || label(labels, "group").unwrap_or_default().to_owned();
            match name {
                "phoenixmldb_raft_leader" => drop(leads.insert(group(), value > 0.0)),
                "phoenixmldb_raft_contact_age_seconds" => drop(page.answered_ms.insert(group(), value * 1e3)),
                "phoenixmldb_wal_fsync_seconds_sum" => syncs.0 = value * 1e3,
                "phoenixmldb_wal_fsync_seconds_count" => syncs.1 = value,
                "phoenixmldb_file_descriptors_max" => page.descriptors = Some(value),
                _ => {}
            }
        }
        page.answered_ms.retain(|group, _| leads.get(group) == Some(&true));
        page.sync_ms = (syncs.1 >= SYNCS_MIN).then(|| syncs.0 / syncs.1);
        page
    }

    /// Adds what the same node says a little later. Of the times since an answer the shortest ones are left, which come
    /// close to a round trip.
    #[must_use]
    pub fn and_later(mut self, later: &Self) -> Self {
        self.answered_ms.retain(|group, ms| match later.answered_ms.get(group) {
            Some(later) => {
                *ms = ms.min(*later);
                true
            }
            None => false,
        });
        Self { answered_ms: self.answered_ms, ..later.clone() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_shortest_time_since_an_answer_counts_for_groups_that_are_led() {
        let text = "# HELP x y\n\
                    phoenixmldb_raft_leader{group=\"clock\"} 1\n\
                    phoenixmldb_raft_leader{group=\"shard-1\"} 0\n\
                    phoenixmldb_raft_contact_age_seconds{group=\"clock\"} 0.07\n\
                    phoenixmldb_raft_contact_age_seconds{group=\"shard-1\"} 0.01\n\
                    phoenixmldb_wal_fsync_seconds_bucket{le=\"+Inf\"} 40\n\
                    phoenixmldb_wal_fsync_seconds_sum 2\n\
                    phoenixmldb_wal_fsync_seconds_count 40\n\
                    phoenixmldb_file_descriptors_max 1024\n\
                    nonsense\n";
        let page = NodePage::read(text);
        assert_eq!(page.answered_ms, BTreeMap::from([("clock".to_owned(), 70.0)]));
        assert_eq!((page.sync_ms, page.descriptors), (Some(50.0), Some(1024.0)));
        let later = NodePage::read(&text.replace("0.07", "0.03"));
        assert_eq!(page.clone().and_later(&later).answered_ms["clock"], 30.0);
        assert_eq!(later.and_later(&page).answered_ms["clock"], 30.0);
        assert_eq!(page.and_later(&NodePage::default()).answered_ms, BTreeMap::new());
    }
}
