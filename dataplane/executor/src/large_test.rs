//! A container that does not fit into the caches gives the same results, and no run reads more than the first.

use crate::fixture_test::{Replica, first, request, without_indexes};
use crate::limits::PROJECTED_ROWS_HELD_MAX;
use crate::{index_order_test, projection_test};
use phoenixmldb_protocol::transport::{FragmentRequest, Output};
use proptest::prelude::*;
use std::collections::BTreeMap;

/// With this document cache, a container of more than 25 KB is large, and the parts of a few hundred documents fit.
const CACHE_BYTES: u64 = 100_000;

const ORDERS: usize = 2_000;

fn order(number: usize) -> String {
    let colour = if number.is_multiple_of(20) { "red" } else { "blue" };
    let total = number * 7_919 % ORDERS;
    format!("<o id='k{number}'><s>s{}</s><v>{total}</v><n>{colour} {}</n></o>", number % 5, "pen ".repeat(100))
}

fn orders(indexes: &[&str]) -> Replica {
    Replica::with_indexes(indexes, true).with_cache_bytes(CACHE_BYTES).with_documents(ORDERS, order)
}

/// How a fragment finds its documents, and how many it reads. Checks the result.
fn cost(replica: &Replica, request: &FragmentRequest) -> (String, u64) {
    let answer = replica.answer(request, replica.now);
    assert_eq!(answer.result, replica.answer(&without_indexes(request), replica.now).result, "{}", request.query);
    assert!(answer.result.is_ok(), "{}", request.query);
    (answer.summary.found_by, answer.summary.documents)
}

fn items(fragment: &str) -> FragmentRequest {
    request(fragment, Output::Items)
}

#[test]
fn later_runs_read_only_the_documents_that_did_not_fit() {
    for (fragment, partly) in
        [("sum($D/o/v, ())", "partly cached projection"), ("$D/o[@id = 'k1999']/s", "partly cached values")]
    {
        let mut replica = orders(&[]);
        assert_eq!(cost(&replica, &items(fragment)).1, ORDERS as u64, "{fragment}");
        let (found_by, documents) = cost(&replica, &items(fragment));
        assert!(found_by == partly && (1_000..1_950).contains(&documents), "{fragment}: {found_by}, {documents}");
        assert_eq!(cost(&replica, &items(fragment)).1, documents, "{fragment}");
        replica.write(0, Some("<o id='k1999'><s>new</s><v>0.5</v></o>"));
        replica.write(ORDERS - 2, None);
        assert!(cost(&replica, &items(fragment)).1 <= documents + 1, "{fragment}");
    }
}

#[test]
fn a_scan_filters_by_ids_and_text_nodes_of_any_name() {
    let declared = "<!DOCTYPE o [<!ATTLIST n key ID #IMPLIED>]><o><n key='declared'>green</n></o>";
    for fragment in ["$D/id('declared')/string()", "$D//*[text() contains text 'green']/string()"] {
        let mut replica = orders(&[]);
        replica.write(ORDERS, Some(declared));
        for _ in 0..2 {
            let result = replica.answer(&items(fragment), replica.now).result;
            assert!(result.as_ref().is_ok_and(|found| found.contains("green")), "{fragment}: {result:?}");
        }
    }
}

#[test]
fn a_range_reads_its_hits_and_the_documents_with_several_values() {
    let mut replica = orders(&["v as number"]);
    let range = items("$D/o[v >= 1000 and v < 1010]/@id/string()");
    assert_eq!(cost(&replica, &range), ("the index v".to_owned(), 11), "bounds are inclusive");
    replica.write(ORDERS, Some("<o id='both'><v>0</v><v>5000</v></o>"));
    replica.write(ORDERS + 1, Some("<o id='low'><v>0</v><v>1</v></o>"));
    assert!(replica.answer(&range, replica.now).result.unwrap().contains("both"));
    assert!(cost(&replica, &range).1 <= 13);
}

#[test]
fn an_error_behind_groups_that_were_sent_is_still_reported() {
    let count = 2 * PROJECTED_ROWS_HELD_MAX;
    let values = |from: usize| (from..from + count / 8).map(|key| format!("<v k='{key}'>1</v>")).collect::<String>();
    let mut replica = Replica::new().with_cache_bytes(CACHE_BYTES);
    (0..8).for_each(|number| replica.write(number, Some(&format!("<r>{}</r>", values(number * count / 8)))));
    let groups = items("(# merge #) { for $v in $D//v group by $k := $v/@k return [$k, sum($v), head($v)] }");
    assert_eq!(replica.answer(&groups, 8).summary.items, count as u64);
    replica.write(8, Some("<r><v>no number</v></r>"));
    assert_eq!(replica.answer(&groups, 9).result, Err("FORG0001".to_owned()));
}

/// The result of a fragment, with the partial groups of each key added up as the coordinator does.
fn outcome(replica: &Replica, request: &FragmentRequest, at: u64) -> Result<String, String> {
    let result = replica.answer(request, at).result?;
    if !request.query.contains("}merge") {
        return Ok(result);
    }
    let mut groups: BTreeMap<&str, (u64, &str)> = BTreeMap::new();
    for (group, document) in result.split_terminator(';').filter_map(|row| row.rsplit_once(" of ")) {
        let (key, count) = group.rsplit_once(',').unwrap_or(("", group));
        groups.entry(key).or_insert((0, document)).0 += count.parse::<u64>().unwrap();
    }
    Ok(format!("{groups:?}"))
}

/// Long enough to make the container large.
fn padded(document: &str) -> String {
    format!("{document}<!--{}-->", " ".repeat(800))
}

fn searches() -> Vec<String> {
    let deep = |key, modifiers| first(80, "for $o in $D//o", &[(key, modifiers)], "1");
    vec![
        "count($D//o[v >= 1 and v < 50])".to_owned(),
        "$D//o[v = '3']/@k/string()".to_owned(),
        "ft:statistics($D//o/v, '{0}', '1')".to_owned(),
        "ft:statistics($D//o/v, (), '2 OR 3 -x')".to_owned(),
        deep("number($o/v[1])", "descending"),
        deep("string($o/@k)", ""),
    ]
}

proptest! {
    // Each case runs hundreds of fragments over more documents than are looked up one by one.
    #![proptest_config(ProptestConfig::with_cases(phoenixmldb_scale::cases(1, 12)))]

    #[test]
    fn no_access_path_of_a_large_container_changes_a_result_at_any_timestamp(
        shapes in prop::collection::vec(prop_oneof![projection_test::document(), index_order_test::document()], 1..6),
        steps in prop::collection::vec((0usize..110, prop::option::weighted(0.8, index_order_test::document())), 4),
    ) {
        let ordered = index_order_test::fragments().into_iter().step_by(5);
        let fragments: Vec<String> = projection_test::fragments().into_iter().chain(ordered).chain(searches()).collect();
        let text = |number: usize| match shapes.get(number % 40) {
            Some(shape) => padded(shape),
            None => padded(&format!("<o k='k{}'><v>{}</v><w>{number}</w></o>", number % 7, number * 37 % 100)),
        };
        for indexes in [&[][..], &["o/v", "o/@k", "w as number", "words: v as text"]] {
            let mut replica = Replica::with_indexes(indexes, true).with_cache_bytes(20_000).with_documents(100, text);
            for writes in steps.chunks(2) {
                let before = replica.now;
                writes.iter().for_each(|(number, text)| replica.write(*number, text.as_deref().map(padded).as_deref()));
                if before > 100 {
                    replica.update_segments();
                }
                for fragment in &fragments {
                    let output = if fragment.contains("first 80") { Output::Keys } else { Output::Items };
                    let request = request(fragment, output);
                    for at in [before, replica.now] {
                        let expected = outcome(&replica, &without_indexes(&request), at);
                        prop_assert_eq!(outcome(&replica, &request, at), expected, "{} at {}", fragment, at);
                    }
                }
            }
        }
    }
}
