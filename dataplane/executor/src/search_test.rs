//! Full-text searches give the same results from the positions of words as from the documents.

use crate::fixture_test::{Replica, first, request, without_indexes};
use crate::limits::SEGMENT_DOCUMENTS_MAX;
use phoenixmldb_protocol::limits::{INDEXED_WORDS_MAX, POSITIONED_TEXT_BYTES_MAX};
use phoenixmldb_protocol::transport::Output;
use proptest::prelude::*;

const POSITIONS: &str = "cached word positions";

const INDEX: &str = "the index b";

const STATISTICS: &str = "ft:statistics($D/a/b, '{0}', 'red')";

fn ranked(items: u32, search: &str, keys: &[(&str, &str)], result: &str) -> String {
    let clauses = format!(
        "for $a in $D/a[ft:contains(b, '{search}')] let $s := ft:relevance($a/b, '40 200 9 4', (), '{search}')"
    );
    first(items, &clauses, keys, result)
}

/// Every tenth article is red, and later ones are longer.
fn articles(indexes: &[&str]) -> Replica {
    Replica::with_indexes(indexes, true).with_documents(300, |number| {
        let colour = if number.is_multiple_of(10) { "red" } else { "blue" };
        format!("<a><t>{number}</t><b>{colour} {}</b></a>", "pen ".repeat(1 + number / 10))
    })
}

/// The result of a fragment, how it finds its documents, and how many it reads.
fn cost(replica: &Replica, fragment: &str) -> (String, String, u64) {
    let answer = replica.ask(fragment);
    (answer.result.unwrap(), answer.summary.found_by, answer.summary.documents)
}

#[test]
fn a_search_reads_only_the_documents_of_its_result() {
    let cached = articles(&[]);
    assert_eq!(cached.ask(STATISTICS).summary.documents, 300, "without an index, a ranking builds the positions");
    for (replica, found_by) in [(cached, POSITIONS), (articles(&["b as text"]), INDEX)] {
        for (fragment, expected, documents) in [
            ("count($D/a[b contains text 'red pen'])".to_owned(), "30", 0),
            (STATISTICS.to_owned(), "300 4950 30", 0),
            ("exists($D/a[b contains text 'red']/t)".to_owned(), "true", 1),
            ("empty($D/a[b contains text 'red']/t)".to_owned(), "false", 1),
            ("sum($D/a[b contains text 'red']/t, ())".to_owned(), "4350", 30),
            (ranked(2, "red", &[("$s", "descending")], "xs:integer($a/t)"), "0 of 0000;10 of 0010;", 2),
        ] {
            assert_eq!(cost(&replica, &fragment), (expected.to_owned(), found_by.to_owned(), documents), "{fragment}");
        }
    }
}

/// The first hits by the scores of two fields and a value.
fn weighted(items: u32, search: &str, value: &str, result: &str) -> String {
    let score = |field: &str| format!("ft:relevance($a/{field}, '40 200 9 4', (), '{search}')");
    let key = format!("3 * {} + {} + {value}", score("t"), score("b"));
    first(items, &format!("for $a in $D/a[ft:contains(b, '{search}')]"), &[(&key, "descending")], result)
}

#[test]
fn a_ranking_by_an_expression_reads_only_its_winners() {
    let replica = articles(&["b as text", "t as text"]).with_columns();
    let expected =
        |found: &str, documents| (found.to_owned(), "columns and the index b and the index t".to_owned(), documents);
    assert_eq!(
        cost(&replica, &weighted(2, "red OR 20", "0", "$a/t/xs:integer(.)")),
        expected("20 of 0020;0 of 0000;", 2)
    );
    let recent = weighted(2, "red", "$a/t div 10", "$a/t");
    assert_eq!(cost(&replica, &recent), expected("<t>290</t> of 0290;<t>280</t> of 0280;", 2));
}

const SUGGESTIONS: &str = "ft:word-counts($D/a/b, 'R')";

#[test]
fn suggestions_come_from_the_terms_and_forget_deleted_documents() {
    let mut replica = articles(&["b as text"]);
    assert_eq!(cost(&replica, SUGGESTIONS), ("red\t30\n".to_owned(), INDEX.to_owned(), 0));
    let long = "r".repeat(100);
    replica.write(1, Some(&format!("<a><b>Rose rose {long}</b><x><b>rust</b></x></a>")));
    replica.write(0, None);
    for _ in 0..2 {
        assert_eq!(cost(&replica, SUGGESTIONS), (format!("red\t29\nrose\t1\n{long}\t1\n"), INDEX.to_owned(), 1));
        replica.update_segments();
    }
    replica.write(1, None);
    replica.update_segments();
    assert_eq!(cost(&replica, SUGGESTIONS), ("red\t29\n".to_owned(), INDEX.to_owned(), 0));
}

#[test]
fn a_write_costs_the_next_search_one_document() {
    for indexes in [&[][..], &["b as text"]] {
        let mut replica = articles(indexes);
        replica.ask(STATISTICS);
        replica.write(1, Some("<a><b>red</b></a>"));
        replica.write(0, None);
        let answer = replica.ask(STATISTICS);
        assert_eq!((answer.result.as_deref(), answer.summary.documents), (Ok("299 4947 30"), 1));
        replica.update_segments();
        let answer = replica.ask(STATISTICS);
        assert_eq!((answer.result.as_deref(), answer.summary.documents), (Ok("299 4947 30"), 0));
    }
}

#[test]
fn a_ranking_looks_further_when_its_best_hits_are_rejected() {
    let result = "$a/t[. > 275]/xs:integer(.)";
    let (found, found_by, _) = cost(&articles(&["b as text"]), &ranked(2, "red", &[("$s", "descending")], result));
    assert_eq!((found.as_str(), found_by.as_str()), ("280 of 0280;290 of 0290;", INDEX));
}

#[test]
fn more_writes_than_fit_into_a_segment_take_several() {
    let mut replica = Replica::with_indexes(&["b as text"], true);
    let unique = |number: usize| (0..40).map(|word| format!("w{number}x{word} ")).collect::<String>();
    let documents = SEGMENT_DOCUMENTS_MAX as usize / 8;
    (0..documents)
        .rev()
        .for_each(|number| replica.write(number, Some(&format!("<a><b>red {}</b></a>", unique(number)))));
    replica.apply(&replica.segment_updates());
    assert_eq!(replica.ask("count($D/a[b contains text 'red'])").result, Ok(documents.to_string()), "in between");
    assert!(replica.update_segments() > 0);
    assert_eq!(cost(&replica, "count($D/a[b contains text 'red'])"), (documents.to_string(), INDEX.to_owned(), 0));
}

#[test]
fn a_text_too_long_for_positions_is_found_and_scored() {
    let mut replica = articles(&["b as text"]);
    let padding = " ".repeat(POSITIONED_TEXT_BYTES_MAX);
    let many: String = (0..=INDEXED_WORDS_MAX).map(|word| format!("w{word} ")).collect();
    replica.write(1, Some(&format!("<a><b>green{padding}</b></a>")));
    replica.write(2, Some(&format!("<a><b>{many}{padding}</b></a>")));
    replica.update_segments();
    let count = |word: &str| cost(&replica, &format!("count($D/a[b contains text '{word}'])"));
    assert_eq!([count("green"), count("w7")], [2, 1].map(|read| ("1".to_owned(), INDEX.to_owned(), read)));
    let expected = replica.answer(&without_indexes(&request(STATISTICS, Output::Items)), replica.now).result.unwrap();
    assert_eq!(cost(&replica, STATISTICS), (expected, INDEX.to_owned(), 2));
}

fn article() -> impl Strategy<Value = String> {
    let body = "<b>((red|Red|pen|ink|<i>red</i>) ){0,4}</b>";
    proptest::string::string_regex(&format!("<a k='[12]'>(<t>[xyz]</t>){{0,2}}({body}){{0,2}}</a>")).unwrap()
}

fn writes() -> impl Strategy<Value = Vec<(usize, Option<String>)>> {
    prop::collection::vec((0usize..24, prop::option::weighted(0.85, article())), 1..10)
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(phoenixmldb_scale::cases(6, 96)))]

    #[test]
    fn positions_change_no_result_at_any_timestamp(
        rounds in prop::collection::vec((writes(), prop::bool::weighted(0.7)), 1..9),
    ) {
        let fragments = [
            STATISTICS.to_owned(),
            "ft:statistics($D/a/b, (), 'pen OR ink')".to_owned(),
            "count($D/a[b contains text 'red pen'])".to_owned(),
            "count($D/a/b[. contains text 'red' ftand ftnot 'ink'])".to_owned(),
            "$D/a[@k = 1 and b contains text 'red']/t".to_owned(),
            "for $a in $D/a where ft:contains($a/b, 'pen OR ink') return string($a/@k)".to_owned(),
            ranked(3, "red", &[("$s", "descending")], "$s"),
            ranked(3, "red OR pen", &[("$s", "descending")], "$a/t"),
            ranked(2, "red", &[("$s", "descending"), ("string($a/@k)", "descending")], "1"),
        ];
        for (indexes, found_by) in [(&[][..], POSITIONS), (&["b as text"], INDEX)] {
            let mut replica = Replica::with_indexes(indexes, true);
            for (writes, is_indexed) in &rounds {
                let before = replica.now.max(1);
                // The leader has read the documents before these writes, and its update is applied after them, twice.
                let late = replica.segment_updates();
                writes.iter().for_each(|(number, text)| replica.write(*number, text.as_deref()));
                replica.apply(&late);
                if *is_indexed {
                    replica.update_segments();
                }
                replica.apply(&late);
                for at in [replica.now, before] {
                    for fragment in &fragments {
                        let request = request(fragment, Output::Items);
                        let found = replica.answer(&request, at);
                        prop_assert_eq!(&found.result, &replica.answer(&without_indexes(&request), at).result, "{}", fragment);
                        prop_assert!(at != replica.now || found.summary.found_by == found_by, "{}", fragment);
                    }
                }
            }
        }
    }
}
