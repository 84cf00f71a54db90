//! Commands about the indexes of a container: what is in them, and whether all shards have completed them.
//!
//! Every change gives the container a new index version. Shards learn of it from the cluster map, and build what they lack. An
//! index is used once [`complete`] has heard that every shard has it.

use crate::automatic_indexes;
use crate::cluster::ClusterState;
use crate::command::CompleteIndexes;
use crate::index_list::{add, remove};
use crate::migrations::{Rules, release_replaced};
use crate::node_state::Level;
use crate::outcome::Outcome;
use crate::refusal::Refusal;
use crate::value_directories;
use phoenixmldb_types::limits::INDEXES_MAX;
use phoenixmldb_types::{ContainerName, DirectoryState, IndexChange, MapContainer, ValueDirectory};

/// Changes the indexes of a container. The outcome says whether anything was left to change.
pub(crate) fn change(
    state: &mut ClusterState,
    name: &ContainerName,
    change: &IndexChange,
    rules: Rules,
    now_ms: u64,
) -> Result<Outcome, Refusal> {
    let Some(container) = state.containers.get_mut(name) else {
        return Err(Refusal::ContainerNotFound(name.to_string()));
    };
    let before = container.index_changes.clone();
    let complete = container.complete_indexes();
    let listed = container.all_indexes();
    let text = change_container(container, change, rules, now_ms)?;
    if matches!(change, IndexChange::Rebuild { .. }) {
        if rules.keeps_order() {
            // Listings and exports show the order, so a rebuild must not change it.
            let added = &mut container.index_changes.added;
            added.sort_by_key(|index| listed.iter().position(|old| old.definition == index.definition));
        }
        rules.for_change(change).keep_replaced(container, complete);
    }
    release_replaced(container);
    let changed = container.clone();
    if text.is_some() || changed.index_changes != before {
        state.version += 1;
    }
    if let Some(text) = &text {
        let is_automatic = matches!(
            change,
            IndexChange::Observe { .. }
                | IndexChange::Age
                | IndexChange::Advance(_)
                | IndexChange::Rebuild { converts: Some(_), .. }
        );
        let has_failed = changed.index_changes.directories.iter().any(|known| {
            let is_reported = matches!(change, IndexChange::Advance(step) if step.number == known.number);
            is_reported && matches!(known.state, DirectoryState::Failed(_))
        });
        let level = if has_failed { Level::Warn } else { Level::Info };
        state.record(now_ms, level, "control", text, if is_automatic { "control" } else { "operator" });
    }
    Ok(Outcome::Container(changed, text.is_some()))
}

/// Carries out a change on the container alone. Returns the event that tells of it; `None`: no index was affected.
pub fn change_container(
    container: &mut MapContainer,
    change: &IndexChange,
    rules: impl Into<Rules>,
    now_ms: u64,
) -> Result<Option<String>, Refusal> {
    let rules = rules.into().for_change(change);
    let (all, name) = (container.all_indexes(), container.name.to_string());
    let named = |wanted: &str| all.iter().find(|index| index.definition.name() == wanted).cloned();
    let missing = |wanted: &str| Refusal::IndexNotFound {
        container: name.clone(),
        name: wanted.to_owned(),
        known: all.iter().map(|index| index.definition.name().to_owned()).collect(),
    };
    let was_building = container.index_changes.is_building_declared();
    let text = match change {
        IndexChange::Create { definition, if_not_exists, .. } => {
            match named(definition.name()).filter(|known| !known.is_automatic()) {
                Some(known) if *if_not_exists && known.definition == *definition => return Ok(None),
                Some(known) => {
                    return Err(Refusal::IndexExists {
                        container: name.clone(),
                        definition: known.definition.to_string(),
                    });
                }
                None if container.declared_indexes().len() >= INDEXES_MAX => {
                    return Err(Refusal::TooMany { what: "indexes".to_owned(), max: INDEXES_MAX });
                }
                None => {}
            }
            value_directories::create(container, definition, rules, now_ms);
            if automatic_indexes::hand_over(container, definition, rules) {
                format!("index {} of {name} replaces an automatic index", definition.name())
            } else {
                add(container, definition.clone(), rules);
                format!("index {} of {name} is to be built", definition.name())
            }
        }
        IndexChange::Drop { name: wanted, if_exists } => {
            match named(wanted) {
                None if *if_exists => return Ok(None),
                None => return Err(missing(wanted)),
                Some(index) => {
                    remove(container, &index);
                    automatic_indexes::decline(container, &index, now_ms);
                    value_directories::retire(container, wanted, now_ms);
                }
            }
            container.index_changes.version += 1;
            format!("index {wanted} of {name} dropped")
        }
        IndexChange::Rebuild { converts: Some(key), .. }
            if container.index_changes.is_cancelled
                || all.iter().all(|index| index.key != *key || container.is_build_canceled(index)) =>
        {
            return Ok(None);
        }
        IndexChange::Rebuild { name: wanted, converts, .. } => {
            let chosen = match wanted {
                Some(wanted) => vec![named(wanted).ok_or_else(|| missing(wanted))?],
                None => container.declared_indexes(),
            };
            if chosen.is_empty() {
                return Ok(None);
            }
            let built = container.index_changes.built;
            let goes_on = container.index_changes.is_cancelled && chosen.iter().any(|index| index.since > built);
            let is_chosen = |known: &ValueDirectory| wanted.as_ref().is_none_or(|name| name == known.definition.name());
            let is_resumed = |known: &ValueDirectory| is_chosen(known) && value_directories::is_canceled(known);
            if goes_on || container.index_changes.directories.iter().any(is_resumed) {
                // Writes have not maintained a canceled directory, so its build begins again.
                let has_failed = |known: &ValueDirectory| {
                    rules.cancels_directories() && is_chosen(known) && matches!(known.state, DirectoryState::Failed(_))
                };
                value_directories::rebuild(container, |known| is_resumed(known) || has_failed(known), rules, now_ms);
                container.index_changes.is_cancelled = false;
            } else {
                value_directories::rebuild(container, is_chosen, rules, now_ms);
                for index in &chosen {
                    remove(container, index);
                    add(container, index.definition.clone(), rules).idle_hours = index.idle_hours;
                }
                if converts.is_some() && rules.tracks_rebuilds() {
                    container.index_changes.converted = container.index_changes.version;
                }
            }
            match wanted {
                Some(wanted) => format!("index {wanted} of {name} is to be built again"),
                None => format!("the indexes of {name} are to be built again"),
            }
        }
        IndexChange::Cancel => {
            let stops_directories = rules.cancels_directories() && value_directories::cancel(container, now_ms);
            if !stops_directories && (!was_building || container.index_changes.is_cancelled) {
                return Ok(None);
            }
            container.index_changes.is_cancelled |= was_building;
            return Ok(Some(format!("the building of indexes of {name} is cancelled")));
        }
        IndexChange::Observe { wanted, used, .. } => {
            automatic_indexes::mark_used(container, used);
            let names = automatic_indexes::create(container, wanted, rules, now_ms);
            if names.is_empty() {
                return Ok(None);
            }
            format!("building automatic indexes of {name}: {}", names.join(", "))
        }
        IndexChange::Advance(step) => return Ok(value_directories::advance(container, step, now_ms)),
        IndexChange::Age => {
            let names = automatic_indexes::age(container, now_ms);
            if names.is_empty() {
                return Ok(None);
            }
            format!("dropped automatic indexes of {name} that are no longer needed: {}", names.join(", "))
        }
    };
    let built = container.index_changes.built;
    let is_complete = container.all_indexes().iter().all(|index| index.since <= built);
    let changes = &mut container.index_changes;
    if is_complete {
        (changes.built, changes.is_cancelled) = (changes.version, false);
    } else if !matches!(change, IndexChange::Drop { .. }) {
        changes.is_cancelled = false;
        if !was_building {
            changes.since_ms = now_ms;
        }
    } else if !changes.is_building_declared() {
        // Nobody would resume the build of the automatic indexes that are left.
        changes.is_cancelled = false;
    }
    Ok(Some(text))
}

/// Notes that all shards have completed indexes. A container that has changed since, or is gone, is left out.
pub(crate) fn complete(state: &mut ClusterState, all: &[CompleteIndexes], now_ms: u64) -> Outcome {
    for CompleteIndexes { container: id, version } in all {
        let is_wanted = |container: &&mut MapContainer| {
            container.id == *id && container.index_changes.version == *version && container.index_changes.is_building()
        };
        let Some(container) = state.containers.values_mut().find(is_wanted) else { continue };
        let built = container.index_changes.built;
        let new = container.all_indexes().into_iter().filter(|index| index.since > built);
        // A value directory reports its own outcome.
        let part = |name: &str| {
            if container.directory_of(name).is_some() { format!("the local part of {name}") } else { name.to_owned() }
        };
        let names: Vec<String> = new.map(|index| part(index.definition.name())).collect();
        (container.index_changes.built, container.index_changes.is_cancelled) = (*version, false);
        release_replaced(container);
        let text = format!("indexes of {} complete: {}", container.name, names.join(", "));
        state.version += 1;
        state.record(now_ms, Level::Info, "control", &text, "control");
    }
    Outcome::Done
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;
    use phoenixmldb_types::limits::{AUTOMATIC_INDEX_IDLE_HOURS_MAX, AUTOMATIC_INDEXES_MAX};
    use phoenixmldb_types::{ContainerId, GENERATION, Index, IndexDefinition};

    pub(crate) fn orders() -> MapContainer {
        MapContainer {
            name: ContainerName::parse("orders").unwrap(),
            id: ContainerId(1),
            created_ms: 0,
            strip_whitespace: false,
            shard_key_path: None,
            indexes: [Index::parse("total").unwrap()].into(),
            index_changes: Default::default(),
            placement: Default::default(),
            original_name: None,
            restored_at: None,
            name_vacated_at: None,
            name_held_during: None,
            has_scalar_keys: false,
            labels: Default::default(),
            retention: Default::default(),
            rules: Default::default(),
        }
    }

    fn definition(text: &str) -> IndexDefinition {
        IndexDefinition::parse(text).unwrap()
    }

    pub(crate) fn create(text: &str) -> IndexChange {
        IndexChange::Create { definition: definition(text), if_not_exists: true, words_version: 1 }
    }

    pub(crate) fn done(container: &mut MapContainer, change: &IndexChange) -> bool {
        change_container(container, change, GENERATION, 7).unwrap().is_some()
    }

    /// The names of indexes that queries use.
    fn used(container: &MapContainer) -> Vec<String> {
        container.complete_indexes().iter().map(|index| index.definition.name().to_owned()).collect()
    }

    #[test]
    fn a_new_index_is_used_once_it_is_complete() {
        let mut container = orders();
        assert!(done(&mut container, &create("prices: price, @price")));
        assert!(!done(&mut container, &create("prices: price, @price")), "it exists");
        assert_eq!((used(&container), container.index_changes.is_building()), (vec!["total".to_owned()], true));
        container.index_changes.built = container.index_changes.version;
        assert_eq!(used(&container), ["total", "prices"]);
        let other = change_container(&mut container, &create("prices: price"), GENERATION, 7).unwrap_err();
        assert!(matches!(other, Refusal::IndexExists { .. }), "{other}");
    }

    #[test]
    fn a_dropped_index_leaves_nothing_to_build() {
        let mut container = orders();
        let drop = |name: &str, if_exists| IndexChange::Drop { name: name.to_owned(), if_exists };
        assert!(done(&mut container, &create("a")) && done(&mut container, &drop("a", false)));
        assert!(done(&mut container, &drop("total", false)));
        assert!(!container.index_changes.is_building() && container.all_indexes().is_empty());
        assert_eq!(container.index_changes.dropped, [Index::parse("total").unwrap().first_key()]);
        assert!(!done(&mut container, &drop("total", true)));
        let missing = change_container(&mut container, &drop("total", false), GENERATION, 7).unwrap_err();
        assert!(matches!(missing, Refusal::IndexNotFound { .. }), "{missing}");
    }

    #[test]
    fn a_rebuilt_index_has_another_key_and_a_cancelled_one_goes_on() {
        let mut container = orders();
        let rebuild = |name: Option<&str>| IndexChange::Rebuild {
            name: name.map(str::to_owned),
            words_version: 1,
            converts: None,
        };
        assert!(done(&mut container, &rebuild(Some("total"))));
        let first = container.all_indexes()[0].clone();
        assert!(first.since == 1 && first.key != Index::parse("total").unwrap().first_key());
        assert_eq!(used(&container), [""; 0]);
        assert!(done(&mut container, &IndexChange::Cancel) && !done(&mut container, &IndexChange::Cancel));
        assert!(done(&mut container, &rebuild(None)));
        assert_eq!((&container.all_indexes()[0], container.index_changes.is_cancelled), (&first, false), "it goes on");
        assert!(done(&mut container, &rebuild(None)));
        assert_ne!(container.all_indexes()[0].key, first.key);
    }

    #[test]
    fn a_late_request_for_a_conversion_changes_nothing() {
        let mut container = orders();
        let converts = Some(container.all_indexes()[0].key);
        let conversion = IndexChange::Rebuild { name: Some("total".to_owned()), words_version: 0, converts };
        let mut canceled = container.clone();
        assert!(done(&mut canceled, &create("a")) && done(&mut canceled, &IndexChange::Cancel));
        assert!(!done(&mut canceled, &conversion) && canceled.index_changes.is_cancelled);

        assert!(done(&mut container, &conversion) && !done(&mut container, &conversion));
        container.index_changes.built = container.index_changes.version;
        assert!(!done(&mut container, &conversion));
        assert_eq!(used(&container), ["total"]);
    }

    const HOUR_MS: u64 = 3_600_000;

    /// Reports wanted indexes, and completes their build.
    fn observe(container: &mut MapContainer, wanted: &[&str]) -> bool {
        let wanted = wanted.iter().map(|text| definition(text)).collect();
        let is_changed = done(container, &IndexChange::Observe { wanted, used: Vec::new(), words_version: 1 });
        container.index_changes.built = container.index_changes.version;
        is_changed
    }

    fn pass_hours(container: &mut MapContainer, hours: u32) {
        for _ in 0..hours {
            change_container(container, &IndexChange::Age, GENERATION, container.index_changes.aged_ms + HOUR_MS)
                .unwrap();
        }
    }

    #[test]
    fn automatic_indexes_get_unique_names_and_are_created_once() {
        let mut container = orders();
        let wanted = ["a/@id as string", "b/@id as string", "a/@id as string", "größe as number", "metadata(a:b)"];
        assert!(observe(&mut container, &wanted) && !observe(&mut container, &wanted));
        assert_eq!(used(&container), ["total", "auto-id", "auto-id-2", "auto-gr__e", "auto-a_b"]);
        assert_eq!((container.declared_indexes().len(), container.options().indexes.len()), (1, 1));
    }

    #[test]
    fn automatic_and_declared_indexes_have_separate_limits() {
        let mut container = orders();
        for number in 0..=AUTOMATIC_INDEXES_MAX {
            observe(&mut container, &[&format!("a{number}")]);
        }
        (1..INDEXES_MAX).for_each(|number| assert!(done(&mut container, &create(&format!("b{number}")))));
        assert_eq!(container.all_indexes().len(), AUTOMATIC_INDEXES_MAX + INDEXES_MAX);
    }

    #[test]
    fn a_declared_index_takes_over_or_displaces_an_automatic_one() {
        for (declared, names, is_built) in [
            ("o/@id as string", &["total", "o/@id"][..], false),
            ("auto-id: o/@id as string", &["total", "auto-id"], false),
            ("auto-id: other", &["total"], true),
            ("other", &["total", "auto-id"], true),
        ] {
            let mut container = orders();
            observe(&mut container, &["o/@id as string"]);
            let change =
                IndexChange::Create { definition: definition(declared), if_not_exists: false, words_version: 1 };
            assert!(done(&mut container, &change));
            assert_eq!(used(&container), names, "{declared}");
            assert_eq!((container.index_changes.is_building(), container.declared_indexes().len()), (is_built, 2));
        }
    }

    #[test]
    fn an_automatic_index_goes_once_a_declared_one_does_its_work() {
        let mut container = orders();
        observe(&mut container, &["o/@id as string"]);
        done(&mut container, &create("@id"));
        assert!(!done(&mut container, &IndexChange::Age), "the declared index is incomplete");
        container.index_changes.built = container.index_changes.version;
        assert!(done(&mut container, &IndexChange::Age));
        assert_eq!(used(&container), ["total", "@id"]);
    }

    #[test]
    fn automatic_indexes_and_the_builds_of_users_leave_each_other_alone() {
        let mut container = orders();
        let wanted = IndexChange::Observe { wanted: vec![definition("a")], used: Vec::new(), words_version: 1 };
        done(&mut container, &create("b"));
        assert!(!done(&mut container, &wanted), "it would restart the user's build");
        container.index_changes.built = container.index_changes.version;
        assert!(done(&mut container, &wanted) && !container.index_changes.is_building_declared());
        assert!(!done(&mut container, &IndexChange::Cancel));
    }

    #[test]
    fn a_dropped_automatic_index_stays_away_for_the_idle_period() {
        let mut container = orders();
        observe(&mut container, &["o/@id as string"]);
        done(&mut container, &IndexChange::Drop { name: "auto-id".to_owned(), if_exists: false });
        pass_hours(&mut container, AUTOMATIC_INDEX_IDLE_HOURS_MAX - 1);
        assert!(!observe(&mut container, &["o/@id as string", "@id as string"]));
        pass_hours(&mut container, 1);
        assert!(observe(&mut container, &["o/@id as string"]));
    }

    #[test]
    fn only_hours_of_operation_without_use_expire_an_index() {
        let mut container = orders();
        observe(&mut container, &["a", "b"]);
        for now_ms in [HOUR_MS / 2, 10_000 * HOUR_MS, 10_000 * HOUR_MS + 1] {
            change_container(&mut container, &IndexChange::Age, GENERATION, now_ms).unwrap();
        }
        assert_eq!(container.index_changes.added[0].idle_hours, Some(1), "a long shutdown counts as one hour");
        pass_hours(&mut container, AUTOMATIC_INDEX_IDLE_HOURS_MAX - 2);
        let keys = vec![container.index_changes.added[0].key];
        done(&mut container, &IndexChange::Observe { wanted: Vec::new(), used: keys, words_version: 1 });
        pass_hours(&mut container, 1);
        assert_eq!(used(&container), ["total", "auto-a"]);
        assert!(!container.index_changes.is_building());
    }
}
