//! Pages that are sorted by similarity are the same with a vector index as without, and read few documents.

use crate::fixture_test::{Replica, first, request, without_indexes};
use phoenixmldb_protocol::transport::Output;
use proptest::prelude::*;

const INDEX: &str = "the index v";

/// The `items` passages that pass a filter and are nearest to a vector.
fn nearest(items: u32, filter: &str, arguments: &str, result: &str) -> String {
    let key = format!("dbxml:similarity($p/v, {arguments})");
    first(items, &format!("for $p in $D/p{filter}"), &[(&key, "descending")], result)
}

/// The vector of passage n has an angle of n / 100, so later ones are farther from (1, 0).
fn passages() -> Replica {
    Replica::with_indexes(&["v as vector(2)"], true).with_documents(300, |number| {
        let (sine, cosine) = (number as f64 / 100.0).sin_cos();
        format!("<p n='{number}' k='{}'><v>{cosine} {sine}</v></p>", number % 50)
    })
}

/// The numbers of the passages, and how many documents were read.
fn found(replica: &Replica, items: u32, filter: &str, arguments: &str) -> (Vec<u32>, u64) {
    let answer = replica.ask(&nearest(items, filter, arguments, "string($p/@n)"));
    assert_eq!(answer.summary.found_by, INDEX, "{filter} {arguments}");
    let number = |row: &str| row.split(' ').next().unwrap().parse().unwrap();
    (answer.result.unwrap().split_terminator(';').map(number).collect(), answer.summary.documents)
}

#[test]
fn a_search_reads_only_the_documents_that_the_bounds_leave() {
    let (numbers, documents) = found(&passages(), 3, "", "(0, -1)");
    assert_eq!(numbers, [0, 1, 2]);
    assert!(documents <= 4, "{documents}");
}

#[test]
fn columns_apply_a_filter_before_any_document_is_read() {
    let replica = passages().with_columns();
    assert_eq!(found(&replica, 2, "[@k = 7]", "(1, 0)"), (vec![7, 57], 2));
    let (numbers, documents) = found(&replica, 2, "[@n mod 100 = 99]", "(1, 0)");
    assert_eq!(numbers, [99, 199]);
    assert!(documents <= 21, "{documents}");
}

#[test]
fn a_minimum_ends_a_search_that_finds_too_little() {
    let (numbers, documents) = found(&passages(), 50, "[dbxml:similarity(v, (0, -1)) > -0.025]", "(0, -1)");
    assert_eq!(numbers, [0, 1, 2]);
    assert!(documents <= 4, "{documents}");
}

#[test]
fn a_write_is_found_before_the_index_has_it() {
    let mut replica = passages();
    replica.write(0, None);
    replica.write(200, Some("<p n='200'><v>0 -3</v></p>"));
    assert_eq!(found(&replica, 2, "", "(0, -1)").0, [200, 1]);
    replica.update_segments();
    assert_eq!(found(&replica, 2, "", "(0, -1)").0, [200, 1]);
}

#[test]
fn an_unfit_vector_fails_only_the_searches_that_compare_it() {
    for vector in ["1 2 3", "NaN 1", "0 0", "red"] {
        let mut replica = passages();
        replica.write(299, Some(&format!("<p k='bad'><v>{vector}</v></p>")));
        replica.update_segments();
        assert_eq!(replica.ask(&nearest(1, "", "(1, 0)", "1")).result, Err("FORG0001".to_owned()), "{vector}");
        assert_eq!(found(&replica, 1, "[@k != 'bad']", "(0, -1)").0, [0], "{vector}");
    }
}

#[test]
fn an_approximate_search_fills_its_page() {
    let (numbers, _) = found(&passages(), 3, "[@k = '7']", "(1, 0.1), map { 'candidates': 1 }");
    assert_eq!(numbers, [7, 57, 107]);
}

fn passage() -> impl Strategy<Value = String> {
    let vector = "<v>(-?[1-3] -?[0-2]){0,1}</v>";
    proptest::string::string_regex(&format!("<p k='[12]'>({vector})?(<s>{vector}</s>){{0,2}}</p>")).unwrap()
}

fn writes() -> impl Strategy<Value = Vec<(usize, Option<String>)>> {
    prop::collection::vec((0usize..24, prop::option::weighted(0.85, passage())), 1..10)
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(phoenixmldb_scale::cases(6, 96)))]

    #[test]
    fn the_index_changes_no_result_at_any_timestamp(
        rounds in prop::collection::vec((writes(), prop::bool::weighted(0.7)), 1..9),
        has_columns: bool,
    ) {
        let of = |clauses: &str, key: &str| first(3, clauses, &[(key, "descending"), ("$p/@k/string()", "")], "1");
        let fragments = [
            nearest(3, "", "(1, 1)", "string($p/@k)"),
            nearest(2, "[@k = 1]", "(-1, 2)", "1"),
            nearest(2, "[s]", "(1, 0)", "$p/s ! 1"),
            nearest(9, "[dbxml:similarity(v, (1, 0)) >= 0.5]", "(1, 0)", "1"),
            of("for $p in $D/p for $s in $p/s", "dbxml:similarity($s/v, (2, -1))"),
            of("for $p in $D/p", "dbxml:similarity($p//v, (2, -1))"),
        ];
        let mut replica = Replica::with_indexes(&["v as vector(2)"], true);
        if has_columns {
            replica = replica.with_columns();
        }
        for (writes, is_indexed) in &rounds {
            let before = replica.now.max(1);
            writes.iter().for_each(|(number, text)| replica.write(*number, text.as_deref()));
            if *is_indexed {
                replica.update_segments();
            } else if has_columns {
                replica.update_columns();
            }
            for at in [replica.now, before] {
                for fragment in &fragments {
                    let request = request(fragment, Output::Items);
                    let expected = replica.answer(&without_indexes(&request), at).result;
                    prop_assert_eq!(replica.answer(&request, at).result, expected, "{}", fragment);
                }
            }
        }
    }
}
