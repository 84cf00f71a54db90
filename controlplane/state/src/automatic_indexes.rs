//! The life cycle of automatic indexes: created when a node asks, taken over or dropped by users, expired when unused.
//!
//! Idle time is a replicated count of hours, which grows by one whenever an hour or more has passed since the last
//! step. Restarts and failovers therefore do not reset it, and a shutdown of any length counts as one hour.

use crate::index_list::{add, remove};
use crate::migrations::Rules;
use phoenixmldb_types::limits::{AUTOMATIC_INDEX_IDLE_HOURS_MAX, DECLINED_INDEXES_MAX};
use phoenixmldb_types::{DeclaredIndex, DeclinedIndex, IndexDefinition, IndexKey, IndexPath, MapContainer};

const HOUR_MS: u64 = 3_600_000;

/// A name such as `auto-total` that no index of the container has.
fn free_name(container: &MapContainer, definition: &IndexDefinition) -> String {
    let subject = match &definition.paths()[0] {
        IndexPath::Nodes { node, .. } => &node.name.local,
        IndexPath::Metadata(key) => key,
    };
    let plain = |c: char| if c.is_ascii_alphanumeric() || matches!(c, '-' | '.') { c } else { '_' };
    let stem = format!("auto-{}", subject.chars().map(plain).collect::<String>());
    let all = container.all_indexes();
    let mut name = stem.clone();
    let mut number = 1;
    while all.iter().any(|index| index.definition.name() == name) {
        number += 1;
        name = format!("{stem}-{number}");
    }
    name
}

/// Starts counting hours, unless something is being counted already.
fn start_ageing(container: &mut MapContainer, now_ms: u64) {
    if !has_ages(container) {
        container.index_changes.aged_ms = now_ms;
    }
}

fn has_ages(container: &MapContainer) -> bool {
    let changes = &container.index_changes;
    !changes.declined.is_empty() || changes.added.iter().any(DeclaredIndex::is_automatic)
}

/// Adds the indexes that the container admits, and returns their names. Adds none during a build, which would restart.
pub(crate) fn create(
    container: &mut MapContainer,
    wanted: &[IndexDefinition],
    rules: Rules,
    now_ms: u64,
) -> Vec<String> {
    let mut names = Vec::new();
    if container.index_changes.is_building() {
        return names;
    }
    for definition in wanted {
        if container.admits_automatic_index(definition)
            && let Ok(definition) = definition.renamed(&free_name(container, definition))
        {
            start_ageing(container, now_ms);
            names.push(definition.name().to_owned());
            add(container, definition, rules).idle_hours = Some(0);
        }
    }
    names
}

pub(crate) fn mark_used(container: &mut MapContainer, used: &[IndexKey]) {
    for index in container.index_changes.added.iter_mut().filter(|index| used.contains(&index.key)) {
        index.idle_hours = index.idle_hours.map(|_| 0);
    }
}

/// Makes way for an index that a user declares. Returns true if an automatic index has become that index.
pub(crate) fn hand_over(container: &mut MapContainer, declared: &IndexDefinition, rules: Rules) -> bool {
    let is_same = |index: &&mut DeclaredIndex| {
        index.is_automatic() && index.definition.has_same_entries(declared) && rules.may_take_over(index)
    };
    let changes = &mut container.index_changes;
    let same = changes.added.iter_mut().find(is_same);
    let is_taken_over = same.is_some();
    if let Some(index) = same {
        index.definition = declared.clone();
        index.idle_hours = None;
    }
    let count = changes.added.len();
    changes.added.retain(|index| !index.is_automatic() || index.definition.name() != declared.name());
    changes.version += u64::from(changes.added.len() < count);
    is_taken_over
}

/// Remembers an automatic index that a user has dropped.
pub(crate) fn decline(container: &mut MapContainer, index: &DeclaredIndex, now_ms: u64) {
    if !index.is_automatic() {
        return;
    }
    start_ageing(container, now_ms);
    let declined = &mut container.index_changes.declined;
    declined.push(DeclinedIndex { definition: index.definition.clone(), hours: 0 });
    if declined.len() > DECLINED_INDEXES_MAX {
        declined.remove(0);
    }
}

/// A clock that was set back counts too, so that one wrong reading cannot stop the ageing for years.
fn has_hour_passed(container: &MapContainer, now_ms: u64) -> bool {
    has_ages(container) && now_ms.abs_diff(container.index_changes.aged_ms) >= HOUR_MS
}

/// Automatic indexes that have expired, or whose work a declared index does. Dropping one would restart a user's build.
fn unneeded(container: &MapContainer) -> Vec<DeclaredIndex> {
    let changes = &container.index_changes;
    if changes.is_building_declared() {
        return Vec::new();
    }
    let is_unneeded = |index: &&DeclaredIndex| {
        let replaces = |other: &DeclaredIndex| {
            !other.is_automatic() && other.format.displaces_automatic() && other.definition.covers(&index.definition)
        };
        let is_over = |hours: u32| hours >= AUTOMATIC_INDEX_IDLE_HOURS_MAX || changes.added.iter().any(replaces);
        index.idle_hours.is_some_and(is_over)
    };
    changes.added.iter().filter(is_unneeded).cloned().collect()
}

/// Whether [`IndexChange::Age`](phoenixmldb_types::IndexChange::Age) would change the container.
#[must_use]
pub fn is_ageing_due(container: &MapContainer, now_ms: u64) -> bool {
    has_hour_passed(container, now_ms) || !unneeded(container).is_empty()
}

/// Counts an hour if one has passed, and drops the indexes that are no longer needed. Returns their names.
pub(crate) fn age(container: &mut MapContainer, now_ms: u64) -> Vec<String> {
    if has_hour_passed(container, now_ms) {
        let changes = &mut container.index_changes;
        changes.aged_ms = now_ms;
        let idle = changes.added.iter_mut().filter_map(|index| index.idle_hours.as_mut());
        for hours in idle.chain(changes.declined.iter_mut().map(|declined| &mut declined.hours)) {
            *hours = hours.saturating_add(1);
        }
        changes.declined.retain(|declined| declined.hours < AUTOMATIC_INDEX_IDLE_HOURS_MAX);
    }
    let mut names = Vec::new();
    for index in unneeded(container) {
        remove(container, &index);
        container.index_changes.version += 1;
        names.push(index.definition.name().to_owned());
    }
    names
}
