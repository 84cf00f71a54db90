//! Full-text searches give the same results from the positions of words as from the documents.

use crate::fixture_test::{Replica, first, request, without_indexes};
use phoenixmldb_coordinator::transport::Output;
use proptest::prelude::*;

const POSITIONS: &str = "cached word positions";

const STATISTICS: &str = "ft:statistics($D/a/b, '{0}', 'red')";

fn ranked(items: u32, search: &str, keys: &[(&str, &str)], result: &str) -> String {
    let clauses = format!(
        "for $a in $D/a[ft:contains(b, '{search}')] let $s := ft:relevance($a/b, '40 200 9 4', (), '{search}')"
    );
    first(items, &clauses, keys, result)
}

/// Every tenth article is red, and later ones are longer.
fn articles() -> Replica {
    Replica::with_indexes(&["b as text"], true).with_documents(300, |number| {
        let colour = if number.is_multiple_of(10) { "red" } else { "blue" };
        format!("<a><t>{number}</t><b>{colour} {}</b></a>", "pen ".repeat(1 + number / 10))
    })
}

#[test]
fn a_repeated_search_reads_only_the_documents_of_its_result() {
    let replica = articles();
    let count = "count($D/a[b contains text 'red pen'])";
    let indexed = replica.ask(count);
    assert_eq!(indexed.result.as_deref(), Ok("30"));
    assert_ne!(indexed.summary.found_by, POSITIONS);
    assert_eq!(replica.ask(count).summary.documents, 300, "the second search builds the positions");
    for (fragment, expected, documents) in [
        (count.to_owned(), "30", 0),
        (STATISTICS.to_owned(), "300 4950 30", 0),
        ("sum($D/a[b contains text 'red']/t, ())".to_owned(), "4350", 30),
        (ranked(2, "red", &[("$s", "descending")], "xs:integer($a/t)"), "0 of 0000;10 of 0010;", 2),
    ] {
        let answer = replica.ask(&fragment);
        assert_eq!(answer.result.as_deref(), Ok(expected), "{fragment}");
        assert_eq!((answer.summary.found_by.as_str(), answer.summary.documents), (POSITIONS, documents), "{fragment}");
    }
}

#[test]
fn a_write_costs_the_next_search_one_document() {
    let mut replica = articles();
    replica.ask(STATISTICS);
    replica.write(1, Some("<a><b>red</b></a>"));
    replica.write(0, None);
    let answer = replica.ask(STATISTICS);
    assert_eq!((answer.result.as_deref(), answer.summary.documents), (Ok("299 4947 30"), 1));
}

fn article() -> impl Strategy<Value = String> {
    let body = "<b>((red|Red|pen|ink|<i>red</i>) ){0,4}</b>";
    proptest::string::string_regex(&format!("<a k='[12]'>(<t>[xyz]</t>){{0,2}}({body}){{0,2}}</a>")).unwrap()
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(24))]

    #[test]
    fn positions_change_no_result_at_any_timestamp(
        rounds in prop::collection::vec(prop::collection::vec((0usize..16, prop::option::weighted(0.85, article())), 1..10), 1..5),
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
        let mut replica = Replica::with_indexes(&["b as text"], true);
        for writes in rounds {
            let before = replica.now.max(1);
            writes.iter().for_each(|(number, text)| replica.write(*number, text.as_deref()));
            for at in [replica.now, before] {
                for fragment in &fragments {
                    let request = request(fragment, Output::Items);
                    let found = replica.answer(&request, at);
                    prop_assert_eq!(&found.result, &replica.answer(&without_indexes(&request), at).result, "{}", fragment);
                    prop_assert!(at != replica.now || found.summary.found_by == POSITIONS, "{}", fragment);
                }
            }
        }
    }
}
