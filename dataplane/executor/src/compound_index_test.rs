//! A compound index changes no result and no error, and reads only the documents of a group.

use crate::fixture_test::{Replica, first, request, without_indexes};
use crate::index_order_test::document;
use phoenixmldb_protocol::transport::Output;
use proptest::prelude::*;

fn page(items: u32, filter: &str, key: &str, modifiers: &str) -> String {
    first(items, &format!("for $o in $D//o[{filter}]"), &[(key, modifiers)], "$o/v, string($o/@k)")
}

#[test]
fn a_compound_index_reads_only_the_documents_of_the_result() {
    let indexes = ["page: (@k, o/v as number)", "three: (@n as number, @paid as boolean, @d as date)", "@id"];
    // Ten keys with 100 documents each. The last digit of a value is its key.
    let mut replica = Replica::with_indexes(&indexes, false).with_documents(1_000, |number| {
        let (key, paid, month) = (number % 10, number % 20 < 10, 1 + number / 250);
        format!("<o id='{number}' k='k{key}' n='{key}' paid='{paid}' d='2026-0{month}-15'><v>{number}</v></o>")
    });
    replica.write(1_000, Some("<o k='rare'><v>1</v></o>"));
    replica.write(1_001, Some("<o k='rare'/>"));
    // Its entries still claim the largest value of k3.
    replica.write(993, Some("<o k='k4'><v>0</v></o>"));
    let newest = |filter| page(10, filter, "xs:decimal($o/v)", "descending");
    for (fragment, found_by, documents_max) in [
        (newest("@k = 'k3'"), "the index page", 7),
        (newest("@k = 'k3' and v < 500"), "the index page", 6),
        (newest("@k = 'rare'"), "the index page", 2),
        (newest("@k = 'none'"), "the index page", 0),
        (newest("@k = 'k3' and @id = '13'"), "the index @id", 1),
        (page(4, "@k = 'k3'", "xs:decimal($o/v)", ""), "the index page", 3),
        ("max($D/o[@k = 'k5']/xs:decimal(v))".to_owned(), "the index page", 2),
        ("count($D/o[@k = 'rare'])".to_owned(), "the index page", 2),
        ("count($D/o[@k = ('k1', 'k2') and v >= 100 and v < 150])".to_owned(), "the index page", 10),
        ("count($D/o[@n = 7 and @paid = true() and @d >= xs:date('2026-04-01')])".to_owned(), "the index three", 12),
    ] {
        let found = replica.ask(&fragment);
        let expected = replica.answer(&without_indexes(&request(&fragment, Output::Items)), replica.now);
        assert_eq!(found.result, expected.result, "{fragment}");
        assert_eq!(found.summary.found_by, found_by, "{fragment}");
        assert!(found.summary.documents <= documents_max, "{fragment} has read {}", found.summary.documents);
    }
    for condition in ["v = 5", "@k > 'k8'", "@k != 'k1' and v = 5", "@n = 7", "@n > 7 and @paid = true()"] {
        let found = replica.ask(&format!("count($D/o[{condition}])"));
        assert!(!found.summary.found_by.contains("index"), "{condition}: {}", found.summary.found_by);
    }
}

#[test]
fn a_compound_index_finds_irregular_documents() {
    let many = |name: &str, count: u32| String::from_iter((0..count).map(|value| format!("<{name}>{value}</{name}>")));
    let irregular = [
        "<c>1</c><c>2</c><v>7</v>".to_owned(),
        "<c>many</c><v>7</v>".to_owned(),
        "<c> 2.0 </c><v>7</v>".to_owned(),
        "<c>2</c><v>many</v>".to_owned(),
        "<c>2<!---->3</c><v>7</v>".to_owned(),
        "<c xmlns='other'>2</c><v>7</v>".to_owned(),
        format!("{}{}", many("c", 50), many("v", 50)),
        format!("{}<v>7</v>", many("c", 2_000)),
        format!("<c>2</c>{}", many("v", 2_000)),
    ];
    for (definition, values) in [("(c, v)", ["'2'", "('2', 'many')"]), ("(c as number, v as number)", ["2", "(0, 2)"])]
    {
        for content in &irregular {
            let mut replica = Replica::with_indexes(&[definition], false)
                .with_documents(20, |number| format!("<o><c>{}</c><v>{number}</v></o>", number % 4));
            replica.write(20, Some(&format!("<o>{content}</o>")));
            for (path, value) in ["c", "*:c", "c/text()"].iter().flat_map(|path| values.map(|value| (path, value))) {
                for further in ["", "[v > 6]", "[v > 6 and v < 8]"] {
                    let fragment = format!("count($D/o[{path} = {value}]{further})");
                    let found = replica.ask(&fragment);
                    let expected = replica.answer(&without_indexes(&request(&fragment, Output::Items)), replica.now);
                    assert_eq!(found.result, expected.result, "{definition}: {content:.40}: {fragment}");
                }
            }
        }
    }
}

fn fragments() -> Vec<String> {
    let long = format!("@k = '{}z'", "y".repeat(63));
    let mut fragments = Vec::new();
    for filter in ["@k = 'a'", "@k = ''", "@k = ('a', 'b')", &long] {
        for further in ["", "[v < 50]", "[w >= 20 and w < 70]", "[@d < xs:date('2026-01-03')]", "[v]"] {
            fragments.push(format!("count($D//o[{filter}]{further})"));
        }
        fragments.extend(["min", "max"].map(|aggregate| format!("{aggregate}($D//o[{filter}]/v)")));
        fragments.push(format!("(# distinct #) {{ distinct-values($D//o[{filter}]/v) ! [., ()] }}"));
        for key in ["$o/v", "number($o/w[1])", "xs:decimal($o/v)", "xs:date($o/@d)"] {
            for modifiers in ["", "descending", "empty greatest", "descending empty greatest"] {
                fragments.push(page(3, filter, key, modifiers));
            }
            fragments.push(page(1, &format!("{filter}][v < 50"), key, "descending"));
        }
    }
    fragments
}

proptest! {
    // Each case asks hundreds of queries.
    #![proptest_config(ProptestConfig::with_cases(phoenixmldb_scale::cases(6, 64)))]

    #[test]
    fn a_compound_index_changes_no_result_and_no_error(
        writes in prop::collection::vec((0usize..24, prop::option::weighted(0.9, document())), 10..60),
        back in 0u64..4,
    ) {
        for indexes in [["(@k, v)", "(@k, w as number)", "@d as date"], ["(o/@k, o/v)", "(@k, o/@d as date)", "o/w"]] {
            let mut replica = Replica::with_indexes(&indexes, false);
            writes.iter().for_each(|(number, text)| replica.write(*number, text.as_deref()));
            for fragment in fragments() {
                let request = request(&fragment, Output::Items);
                let expected = replica.answer(&without_indexes(&request), replica.now - back).result;
                prop_assert_eq!(replica.answer(&request, replica.now - back).result, expected, "{}", fragment);
            }
        }
    }
}
