//! Generated queries give the same result with and without the planner.

use phoenixmldb_differential::{Generator, Model, Tally};
use phoenixmldb_scale::drill_size;

pub(crate) fn setting(name: &str, default: u64) -> u64 {
    std::env::var(name).map_or(default, |value| value.parse().unwrap())
}

#[test]
fn planned_queries_give_the_same_result_as_plain_evaluation() {
    compare(setting("PHOENIXMLDB_QUERIES", drill_size(700, 20_000) as u64), u64::MAX);
}

#[test]
fn results_do_not_depend_on_how_many_documents_fit_into_memory() {
    // About ten documents.
    compare(setting("PHOENIXMLDB_QUERIES", drill_size(300, 10_000) as u64), 8_000);
}

fn compare(queries: u64, held_bytes_max: u64) {
    let mut generator = Generator::new(setting("PHOENIXMLDB_SEED", 1));
    let queries = queries.try_into().unwrap();
    let mut model = Model::default();
    let mut tally = Tally::default();
    generator.documents().iter().for_each(|write| model.apply(write));
    while tally.wants_more(queries) {
        for _ in 0..20 {
            let case = generator.query();
            tally.compare(&case, &model.answer(&case), &model.planned_answer_within(&case, held_bytes_max).0);
        }
        model.apply(&generator.write());
    }
    tally.assert_agreement();
}
