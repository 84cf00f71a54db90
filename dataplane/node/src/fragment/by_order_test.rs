//! Going through values in order changes no result and no error, and spares most documents.

use super::evaluate::Evaluation;
use super::evaluate::tests::request;
use super::projection::Building;
use super::projection_test::{Over, answer, answer_with_summary};
use super::selection::tests::Replica;
use phoenixmldb_coordinator::transport::FragmentSummary;
use proptest::prelude::*;

const INDEXES: [&str; 4] = ["v", "@k", "@d as date", "w as number"];

fn first(items: u32, order: &str) -> String {
    format!("subsequence(for $o in collection('c')//o {order} return ($o/v, string($o/@k)), 1, {items})")
}

/// Orders with the values 0 to 999 in no order, on ten days, with three keys.
fn orders(replica: &mut Replica) {
    for number in 0..1_000 {
        let (value, day, key) = (number * 7_919 % 1_000, number % 10 + 10, number % 3);
        replica.write(number, Some(&format!("<o k='k{key}' d='2026-01-{day}'><v>{value}</v><w>{value}</w></o>")));
    }
}

#[test]
fn an_index_names_the_few_documents_with_the_first_values() {
    let mut replica = Replica::with_indexes(&INDEXES, false);
    orders(&mut replica);
    // The index still has its old value, which was the largest.
    replica.write(321, Some("<o><v>5</v></o>"));
    for (query, found_by, documents) in [
        ("max(collection('c')//v)".to_owned(), "index v", 2),
        ("1 + min(collection('c')/o/v)".to_owned(), "index v", 1),
        ("max(collection('c')//@k/string())".to_owned(), "index @k", 1),
        ("max(collection('c')//@d/xs:date(.))".to_owned(), "index @d", 100),
        ("string-join(distinct-values(collection('c')//@k))".to_owned(), "index @k", 3),
        (first(10, "order by number($o/w[1]) descending"), "index w", 6),
        (first(2, "where $o/@k != 'k0' order by xs:double($o/v[1]) empty greatest"), "index v", 2),
        // NaN is the result, and an index of numbers does not have it.
        ("max(collection('c')//w)".to_owned(), "full scan", 1_000),
        (first(2, "order by number($o/v) descending"), "full scan", 1_000),
        (first(2, "order by $o/@k descending"), "full scan", 1_000),
    ] {
        let (reader, mut summary) = (replica.documents(replica.now), FragmentSummary::default());
        let found = answer_with_summary(&reader, &query, Over::Projection, &mut summary);
        assert_eq!(found, answer(&reader, &query, Over::Documents), "{query}");
        assert_eq!((summary.found_by.as_str(), summary.documents), (found_by, documents), "{query}");
    }
}

#[test]
fn a_missing_key_is_as_good_as_an_empty_string() {
    for mut replica in [Replica::with_indexes(&INDEXES, false), Replica::new()] {
        replica.write(0, Some("<o><v>1</v></o>"));
        replica.write(1, Some("<o k=''><v>2</v></o>"));
        let found = answer(&replica.documents(2), &first(1, "order by string($o/@k) descending"), Over::Projection);
        assert_eq!(found.unwrap(), "<v>1</v> of c/000.xml;");
    }
}

#[test]
fn kept_parts_in_order_leave_a_few_documents() {
    let mut replica = Replica::new();
    orders(&mut replica);
    let (documents, request) = (replica.documents(replica.now), request("max($D//o/xs:decimal(v))", true));
    let mut evaluation = Evaluation::new(&documents, &request, || false).unwrap();
    let compiled = evaluation.compiled.clone();
    let parts = &compiled.over_projection.as_ref().unwrap().parts;
    let mut building = Building::new(parts);
    documents.for_each(None, |found, _| building.add(&found.name, |sink| found.send(sink)).map(|()| true)).unwrap();
    let narrowed = evaluation.by_kept_order(&building.finish(), parts, &compiled.query).unwrap().unwrap();
    assert_eq!(narrowed.segments.iter().map(|segment| segment.tree.string_value(0)).collect::<String>(), "999");
}

fn queries() -> Vec<String> {
    let mut queries = Vec::new();
    for path in ["//v", "/o/v", "//o/w", "//o[@k = 'a']/v", "//@k"] {
        for converted in ["", "/string()", "/number()", "/xs:decimal(.)"] {
            queries.extend(["min", "max"].map(|aggregate| format!("{aggregate}(collection('c'){path}{converted})")));
        }
        queries.push(format!("string-join(distinct-values(collection('c'){path}), '|')"));
        queries.push(format!("head(for $v in collection('c'){path} order by $v return string($v))"));
    }
    for key in ["number(v)", "string(v)", "xs:integer(v)", "xs:date(@d)"] {
        queries.extend(["min", "max"].map(|aggregate| format!("string({aggregate}(collection('c')//o/{key}))")));
    }
    let keys =
        ["$o/v", "$o/@k", "string($o/@k)", "number($o/v[1])", "number($o/w[1])", "xs:decimal($o/v)", "xs:date($o/@d)"];
    for key in keys {
        for how in ["", "descending", "empty greatest", "descending empty greatest", "descending, $o/@k"] {
            queries.push(first(3, &format!("order by {key} {how}")));
        }
        queries.push(first(1, &format!("where $o/@k = 'a' order by {key} descending")));
    }
    queries
}

/// Mostly values that fit, so that many queries have a result and not an error.
fn document() -> impl Strategy<Value = String> {
    let odd = prop::sample::select(vec!["NaN", " NaN ", "x", "", "-0", "1e1", "INF", "2.50", " 7 "]);
    let value = prop_oneof![30 => "[0-9]{1,2}", 1 => odd.prop_map(str::to_owned)];
    let values = prop_oneof![30 => Just(1), 1 => Just(0), 1 => Just(2)]
        .prop_flat_map(move |count| prop::collection::vec(value.clone(), count));
    let key = prop_oneof![8 => " k='[ab1-3]'", 2 => " k='y{63}[zé]a?'", 1 => " k=''", 1 => ""];
    let day = prop_oneof![30 => " d='2026-01-0[1-4](Z|-12:00|\\+12:00|)'", 1 => " d='soon'", 2 => ""];
    let order = (key, day, values).prop_map(|(key, day, values)| {
        let values: String = values.iter().map(|value| format!("<v>{value}</v><w>{value}</w>")).collect();
        format!("<o{key}{day}>{values}</o>")
    });
    prop::collection::vec(order, 1..3).prop_map(|orders| match orders.as_slice() {
        [only] => only.clone(),
        _ => format!("<r>{}</r>", orders.concat()),
    })
}

proptest! {
    // Each case asks hundreds of queries.
    #![proptest_config(ProptestConfig::with_cases(16))]

    /// Documents are replaced and deleted, so that indexes have values which the reader does not see.
    #[test]
    fn values_in_order_change_no_result_and_no_error(
        writes in prop::collection::vec((0usize..14, prop::option::weighted(0.9, document())), 4..24),
        back in 0u64..4,
    ) {
        for mut replica in [Replica::with_indexes(&INDEXES, false), Replica::new()] {
            writes.iter().for_each(|(number, text)| replica.write(*number, text.as_deref()));
            let documents = replica.documents(replica.now - back);
            for query in queries() {
                let expected = answer(&documents, &query, Over::Documents);
                prop_assert_eq!(answer(&documents, &query, Over::Projection), expected, "{}", query);
            }
        }
    }
}
