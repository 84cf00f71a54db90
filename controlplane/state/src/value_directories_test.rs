//! The steps of value directories: builds in parts, cancellation, and conversion to the current format.

use crate::indexes::change_container;
use crate::indexes::tests::{create, done, orders};
use phoenixmldb_types::DirectoryState::{Building, Canceled, Complete, Failed, Replaced, Retiring, Sweeping};
use phoenixmldb_types::value_directory::{BuildFailure, BuildPart, DirectoryStep};
use phoenixmldb_types::{DirectoryState, GENERATION, HashRange, IndexChange, MapContainer, Timestamp};

fn report(container: &mut MapContainer, next: DirectoryState, parts: &[BuildPart]) {
    let step = DirectoryStep::new(container.directory_of("mail").unwrap(), Some(next));
    done(container, &IndexChange::Advance(DirectoryStep { parts: parts.to_vec(), ..step }));
}

/// The state of each directory, whether it has the current format, and whether writes maintain it.
fn seen(container: &MapContainer) -> Vec<(DirectoryState, bool, bool)> {
    let all = container.index_changes.directories.iter();
    all.map(|one| (one.state.clone(), one.is_current(), one.is_maintained())).collect()
}

#[test]
fn a_build_keeps_the_progress_of_its_parts_and_ends_with_the_last() {
    for (rejected, end) in [(0, Complete(Timestamp(9))), (2, Failed(BuildFailure::new(2)))] {
        let mut container = orders();
        done(&mut container, &create("mail unique"));
        let parts = Vec::from_iter(HashRange::even(2).into_iter().map(BuildPart::new));
        let after = |part: usize, documents, finished_at| BuildPart { documents, finished_at, ..parts[part].clone() };
        report(&mut container, Building, &parts);
        report(&mut container, Building, &[after(0, 70, None)]);
        report(&mut container, Building, &[BuildPart { rejected, ..after(1, 5, Some(Timestamp(9))) }]);
        report(&mut container, Building, &parts);
        let directory = container.directory_of("mail").unwrap();
        assert_eq!((&directory.state, directory.documents_done), (&Building, 75), "a late report undoes nothing");
        report(&mut container, Building, &[after(0, 80, Some(Timestamp(8)))]);
        let directory = container.directory_of("mail").unwrap();
        assert_eq!((&directory.state, directory.parts.len()), (&end, 0));
    }
}

#[test]
fn a_canceled_directory_does_nothing_until_it_is_rebuilt() {
    for has_local_part in [false, true] {
        let mut container = orders();
        done(&mut container, &create("mail unique"));
        if has_local_part {
            container.index_changes.built = container.index_changes.version;
        }
        assert!(done(&mut container, &IndexChange::Cancel) && !done(&mut container, &IndexChange::Cancel));
        done(&mut container, &create("other"));
        assert_eq!(seen(&container), [(Canceled, true, false)]);
        let indexes = container.all_indexes();
        assert_eq!(Vec::from_iter(indexes.iter().map(|one| container.is_build_canceled(one))), [false, true, false]);
        assert!(done(&mut container, &IndexChange::rebuild(None)));
        assert_eq!((seen(&container), container.all_indexes()), (vec![(Building, true, true)], indexes));
    }
}

fn converting(before: DirectoryState) -> MapContainer {
    let mut container = orders();
    change_container(&mut container, &create("mail unique"), GENERATION - 1, 7).unwrap();
    report(&mut container, before, &[]);
    let conversion = IndexChange::conversion(&container.index_changes.added[0]);
    assert!(done(&mut container, &conversion));
    container
}

#[test]
fn an_outdated_directory_is_enforced_until_its_successor_is_built() {
    for end in [Complete(Timestamp(2)), Failed(BuildFailure::new(1))] {
        let mut container = converting(Complete(Timestamp(1)));
        let both = [(Replaced, false, true), (Building, true, true)];
        assert_eq!(seen(&container), both);
        done(&mut container, &IndexChange::Cancel);
        assert_eq!(seen(&container), [(Replaced, false, true), (Canceled, true, true)]);
        done(&mut container, &IndexChange::rebuild(None));
        assert_eq!(seen(&container), both);
        report(&mut container, end.clone(), &[]);
        assert_eq!(seen(&container), [(Retiring, false, true), (end, true, true)]);
    }
}

#[test]
fn an_outdated_directory_that_enforces_nothing_is_removed_at_once() {
    let mut container = converting(Failed(BuildFailure::new(1)));
    assert_eq!(seen(&container), [(Sweeping, false, false), (Building, true, true)]);
    report(&mut container, Failed(BuildFailure::new(1)), &[]);
    assert!(container.maintained_directories().next().is_none());
}
