//! Readers jump over deleted documents and retired postings, and miss nothing that lives among them.

use crate::cache::dead_ranges::KeySpace;
use crate::fixture_test::{PLACE, Replica, first, request};
use phoenixmldb_protocol::transport::Output;
use phoenixmldb_shard::ShardCommand;
use phoenixmldb_shard::retention::ContainerRetention;
use phoenixmldb_store::keyspace;
use phoenixmldb_store::posting::Posting;
use phoenixmldb_types::{DocumentName, IndexKey, Timestamp};
use proptest::prelude::*;
use std::collections::BTreeSet;

fn job(number: usize) -> String {
    format!("<j at='{number}'/>")
}

/// Of 200 jobs, only the one in the middle is left.
fn drained_queue() -> Replica {
    let mut replica = Replica::with_indexes(&["j/@at"], false).with_documents(200, job);
    replica.apply(&[ShardCommand::SetRetention(ContainerRetention {
        container: PLACE.1,
        settings: Default::default(),
        floor: Timestamp::ZERO,
    })]);
    (0..200).filter(|number| *number != 100).for_each(|number| replica.write(number, None));
    replica
}

fn assert_sees(replica: &Replica, at: u64, jobs: &BTreeSet<usize>) {
    let ask = |fragment: &str| replica.answer(&request(fragment, Output::Items), at).result.unwrap();
    let all: String = jobs.iter().map(|number| format!("{number};")).collect();
    assert_eq!(ask("$D/j/@at/string()"), all);
    assert_eq!(ask("$D/j[@at >= 0]/@at/string()"), all);
    for (order, number) in [("ascending", jobs.first()), ("descending", jobs.last())] {
        let expected = number.map(|number| format!("1 of {number:04};")).unwrap_or_default();
        assert_eq!(ask(&first(1, "for $j in $D/j", &[("number($j/@at)", order)], "1")), expected);
    }
}

#[test]
fn a_later_reader_knows_the_finished_jobs_as_one_range() {
    let mut replica = drained_queue();
    assert_sees(&replica, replica.now, &[100].into());
    replica.write(300, Some(&job(300)));
    let reader = replica.executor.reader(replica.ready(replica.now), PLACE.1, &phoenixmldb_types::Visibility::ALL);
    let document = |name| keyspace::document(PLACE.0, PLACE.1, &DocumentName::parse(name).unwrap());
    let posting = |name, at| Posting::number(IndexKey(1), at).key(&document(name));
    for (space, first, last) in [
        (KeySpace::Versions, document("0000"), document("0099")),
        (KeySpace::Postings { index: IndexKey(1), since: 0 }, posting("0000", 0.0), posting("0099", 99.0)),
    ] {
        let mut dead = reader.dead_keys(&reader.view().unwrap(), space);
        assert!(dead.ranges.get_mut().pass(&first).unwrap().contains(&last));
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(phoenixmldb_scale::cases(6, 64)))]
    #[test]
    fn readers_at_any_timestamp_see_the_jobs_that_return(steps in prop::collection::vec((0..20_usize, 0..4_usize), 40)) {
        let mut replica = drained_queue();
        let mut jobs = BTreeSet::from([100]);
        let mut history = vec![(replica.now, jobs.clone()); 4];
        for (number, age) in steps.into_iter().map(|(tenth, age)| (tenth * 10, age)) {
            let is_new = !jobs.remove(&number) && jobs.insert(number);
            replica.write(number, is_new.then(|| job(number)).as_deref());
            history.push((replica.now, jobs.clone()));
            let (at, seen) = &history[history.len() - 1 - age];
            assert_sees(&replica, *at, seen);
        }
    }
}
