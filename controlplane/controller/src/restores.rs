//! Reports restores that are running or were interrupted.

use phoenixmldb_proto::admin::Problem;
use phoenixmldb_state::ClusterState;
use std::collections::BTreeMap;

/// Most containers that one problem names, in containers: a restore may have thousands.
const CONTAINERS_NAMED_MAX: usize = 8;

/// One problem for each backup that has not been restored completely.
pub(crate) fn unfinished(state: &ClusterState) -> Vec<Problem> {
    let mut by_backup: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for (name, restore) in state.restores.iter().filter(|(name, _)| state.containers.contains_key(*name)) {
        by_backup.entry(&restore.backup_time).or_default().push(name.as_str());
    }
    let report = |(time, names): (&str, Vec<&str>)| {
        let (named, others) = names.split_at(names.len().min(CONTAINERS_NAMED_MAX));
        let more = if others.is_empty() { String::new() } else { format!(" and {} more", others.len()) };
        let text = format!(
            "the restore of the backup of {time} is unfinished, so documents may be missing until it completes"
        );
        let next = "if the restore is not running, repeat its command to finish it, or delete the containers";
        let subject = named.join(", ") + &more;
        Problem { kind: "restore".to_owned(), level: "notice".to_owned(), subject, text, next: next.to_owned() }
    };
    by_backup.into_iter().map(report).collect()
}
