//! Indexes and cached values spare documents, and change no result.

use crate::fixture_test::{Replica, request, without_indexes};
use crate::limits::{CACHED_VALUES_PER_DOCUMENT_MAX, RECENT_VALUES_DOCUMENTS_MAX};
use phoenixmldb_protocol::transport::{FragmentRequest, Output};
use phoenixmldb_xdm::{Atomic, QName};
use proptest::prelude::*;
use std::sync::atomic::Ordering;

/// The number of matching orders, and of the documents that were read. The step to the parent rules out a projection.
fn count(replica: &Replica, condition: &str, at: u64) -> (u64, u64) {
    let answer = replica.answer(&request(&format!("count($D//o[{condition}]/..)"), Output::Items), at);
    (answer.result.unwrap().parse().unwrap(), answer.summary.documents)
}

#[test]
fn the_second_query_reads_matching_and_changed_documents() {
    let mut replica = Replica::new().with_documents(500, |number| format!("<o><v>C{}</v></o>", number % 100));
    assert_eq!(count(&replica, "v = 'C7'", 500), (5, 500));
    assert_eq!(
        replica.executor.caches().counters.decoded_misses.load(Ordering::Relaxed),
        5,
        "only matches are decoded"
    );
    assert_eq!(count(&replica, "v = 'C7'", 500), (5, 5));
    replica.write(7, Some("<o><v>other</v></o>"));
    replica.write(8, Some("<o><v>C7</v></o>"));
    replica.write(107, None);
    assert_eq!(count(&replica, "v = 'C7'", 503), (4, 2 + 4));
    assert_eq!(count(&replica, "v = 'C7'", 500), (5, 500), "an earlier reader sees what was there");
    assert_eq!(count(&replica, "v = 'C7'", 503), (4, 4));
    assert_eq!(count(&replica, "v = 'nobody'", 503), (0, 0));
    for number in 0..RECENT_VALUES_DOCUMENTS_MAX + 10 {
        replica.write(number, Some("<o><v>other</v></o>"));
        if number % 50 == 49 {
            count(&replica, "v = 'C7'", replica.now);
        }
    }
    assert_eq!(count(&replica, "v = 'C7'", replica.now).0, 2);
    assert_eq!(count(&replica, "v = 'C7'", replica.now), (2, 2), "the changes have been merged");
}

fn order(number: usize) -> String {
    let references: String = (0..300).map(|reference| format!("<r>{}</r>", number * 1_000 + reference)).collect();
    format!(
        "<o id='{number}' a='a{}' b='b{}' d='2026-01-{:02}' t='2026-01-01T00:00:00Z'><l id='7'/><n>N{number:03}</n>\
         <p:q xmlns:p='u{}'>{number}</p:q><u>{}{number}</u><w>Ship part{number} today</w>{references}</o>",
        number % 10,
        number / 10,
        number % 25 + 1,
        number % 2,
        "x".repeat(100),
    )
}

#[test]
fn cached_values_answer_every_kind_of_condition() {
    let replica = Replica::new().with_documents(100, order);
    for (condition, matches, documents_max) in [
        ("n >= 'N097'", 3, 3),
        ("starts-with(n, 'N01')", 10, 11),
        ("n/text() = 'N005'", 1, 1),
        ("*:q = 42", 1, 1),
        ("@id = '7'", 1, 1),
        ("r = 42299", 1, 1),
        ("@a = 'a3' and @b = 'b4'", 1, 1),
        // A date without a time zone may be on a neighboring day.
        ("@d = xs:date('2026-01-05')", 4, 12),
        ("@t > xs:dateTime('2026-02-01T00:00:00Z')", 0, 0),
        (&format!("u = '{}42'", "x".repeat(100)), 1, 1),
        ("w contains text 'Part42'", 1, 1),
    ] {
        assert_eq!(count(&replica, condition, 100).0, matches, "{condition}");
        let (found, documents) = count(&replica, condition, 100);
        assert!(found == matches && documents <= documents_max, "{condition}: {found} in {documents}");
    }
}

#[test]
fn a_document_with_too_many_values_is_always_a_candidate() {
    let many: String = (0..CACHED_VALUES_PER_DOCUMENT_MAX).map(|number| format!("<v>{number}</v>")).collect();
    let mut replica = Replica::new().with_documents(3, |_| "<o><v>x</v></o>".to_owned());
    replica.write(3, Some(&format!("<o>{many}</o>")));
    assert_eq!([count(&replica, "v = '49999'", 4), count(&replica, "v = 'y'", 4)], [(1, 4), (0, 1)]);
}

#[test]
fn thousands_of_values_and_several_conditions_are_looked_up() {
    let text = |number: usize| format!("<o id='k{number}' a='a{}' b='b{}'/>", number % 10, number % 11);
    let keys = (0..10_000).rev().map(|number| Atomic::Untyped(format!("k{}", number * 37).into())).collect();
    let batch = FragmentRequest {
        variables: vec![(QName::local("keys"), keys)],
        ..request("declare variable $keys external; $D/o[@id = $keys] ! 1", Output::Documents { for_update: false })
    };
    let cached = Replica::new().with_documents(1_000, text);
    cached.answer(&batch, 1_000);
    cached.ask("$D/o[@a = '' and @b = '']");
    let indexed = Replica::with_indexes(&["@id", "@a", "@b"], false).with_documents(1_000, text);
    for (replica, source) in [(cached, "cached values of"), (indexed, "the index")] {
        let summary = replica.answer(&batch, 1_000).summary;
        assert_eq!((summary.found_by, summary.documents, summary.items), (format!("{source} @id"), 28, 28));
        let summary = replica.ask("$D/o[@a = 'a1' and @b = 'b1']").summary;
        assert!(summary.found_by.contains(&format!(" and {source} @")), "{}", summary.found_by);
        assert_eq!((summary.documents, summary.items), (10, 10));
    }
}

fn document() -> impl Strategy<Value = String> {
    let value = prop_oneof![
        8 => "[0-4x]{0,2}",
        1 => "y{46,49}[0-2é]{0,2}",
        1 => "3<!--c-->3?",
        1 => "<v>3</v>[0-3]?",
        1 => "2026-01-0[1-3]",
    ];
    let element = (prop::sample::select(vec!["v", "v", "v xmlns='u'", "w"]), value)
        .prop_map(|(tag, value)| format!("<{tag}>{value}</{}>", &tag[..1]));
    ("[ooop]", prop::collection::vec(element, 0..3))
        .prop_map(|(root, values)| format!("<{root}>{}</{root}>", values.concat()))
}

proptest! {
    // Each case runs hundreds of fragments.
    #![proptest_config(ProptestConfig::with_cases(phoenixmldb_scale::cases(4, 64)))]

    #[test]
    fn indexes_and_cached_values_change_no_result_and_no_error(
        steps in prop::collection::vec((0usize..20, prop::option::weighted(0.8, document()), 0u64..4), 1..20),
        long in "y{46,49}[0-2é]{0,2}",
    ) {
        let conditions = [
            "v = '3'", "v = 3", "v > 7", "v = ('3', 'x') or v = '40'", "v", "v < '2'", "v/text() = '3'", "*:v = '3'",
            ".//v = '3'", "v = ''", "v = '1' and w = '2'", "v = xs:date('2026-01-02')",
            "v >= 2 and v < 4", "v > '1' and v <= '3'", "v = '3' and v = 3", "v = 1 and v = 3",
            &format!("v = '{long}'"), &format!("v >= '{long}'"), &format!("v <= '{long}' and v > 'y'"),
        ];
        let requests = conditions.map(|condition| request(&format!("count($D//o[{condition}]/..)"), Output::Items));
        let indexed = || Replica::with_indexes(&["v", "w"], false);
        // The last one has room for the values of only a few documents.
        for replica in [Replica::new(), indexed(), Replica::new().with_cache_bytes(10_000)] {
            let mut replica = replica.with_documents(12, |number| format!("<o><v>{}</v></o>", number % 9));
            for (number, text, back) in &steps {
                replica.write(*number, text.as_deref());
                for request in &requests {
                    let expected = replica.answer(&without_indexes(request), replica.now - back).result;
                    let found = replica.answer(request, replica.now - back).result;
                    prop_assert_eq!(found, expected, "{}", request.query);
                }
            }
        }
    }
}
