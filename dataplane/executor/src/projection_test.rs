//! Queries over a projection give what they give over the documents themselves.

use crate::fixture_test::{Replica, first, request, without_indexes};
use crate::limits::OPTIONAL_BUILD_MS_MIN;
use phoenixmldb_protocol::transport::Output;
use phoenixmldb_xquery::distribute::FragmentPlan;
use proptest::prelude::*;
use std::sync::atomic::Ordering;
use std::time::Duration;

/// Aggregates, different values, groups and first results, over names that some documents have and others lack.
pub(crate) fn fragments() -> Vec<String> {
    let aggregates = [
        "count($D//o)",
        "count($D/r/o)",
        "count($D//o//v)",
        "count($D//@k)",
        "count($D/*/*)",
        "count($D//*:v)",
        "exists($D/r/o/n/v)",
        "empty($D//o/@j)",
        "count($D//none[. = 1])",
        "sum($D/o/n/v, ())",
        "count($D//o[w > 2])",
        "count($D//o[v > 11])",
        "count($D//o[v < 0])",
        "count($D//o[@j = 3])",
        "count($D//o[v > 1])",
        "count($D//o[v = 'x'])",
        "count($D//o[v = '1' and @k][v[1] = '1'])",
        "count($D//o[v[last()] = '2' or not(@k)]/v[1])",
        "exists($D//o[w])",
        "empty($D/o/v/text())",
        "sum($D//o/v, ())",
        "sum($D//v[. castable as xs:double]/xs:double(.), ())",
        "max($D//v/string(.))",
        "min($D//v/text())",
        "declare namespace p = 'u'; count($D//p:o/p:v)",
        "(# merge #) { for $o in $D//o group by $k := string($o/@k) return [$k, count($o/v), head($o)] }",
        "(# merge #) { for $o in $D//o[v] group by $k := $o/v[1] return [$k, count($o), head($o)] }",
        "(# merge #) { for $v in $D//v group by $n := string-length($v) return [$n, count($v), head($v)] }",
        "declare default element namespace 'u'; (# distinct #) { distinct-values($D//o/v) ! [., ()] }",
    ];
    let distinct =
        ["//v", "//o/@k", "//v/text()"].map(|path| format!("(# distinct #) {{ distinct-values($D{path}) ! [., ()] }}"));
    let pages = [
        first(3, "for $o in $D//o", &[("$o/v[1]", "descending")], "string($o/@k)"),
        first(3, "for $o in $D//o", &[("number($o/v[1])", ""), ("$o/@k", "")], "$o"),
        first(1, "for $o in $D//o", &[("xs:double($o/v)", "")], "$o/v"),
        first(4, "for $o in $D//o where $o/v = '1'", &[("$o/@k", "empty greatest")], "$o/v, $o/@k/string()"),
        first(1, "for $o in $D/r/o", &[("count($o//v)", "descending")], "<n>{$o/v}</n>"),
        first(2, "for $v in $D//v", &[("$v", "")], "1"),
        first(1, "for $n in $D//o ! (v, 'none')[1]", &[("string($n)", "descending")], "string($n)"),
        first(1, "for $n in $D//o ! (v, <v>z</v>)[1]", &[("string($n)", "descending")], "string($n)"),
    ];
    aggregates.map(str::to_owned).into_iter().chain(distinct).chain(pages).collect()
}

pub(crate) fn document() -> impl Strategy<Value = String> {
    let value = prop_oneof![
        "[0-3]".prop_map(|text| format!("<v>{text}</v>")),
        prop::sample::select(vec![
            "<v/>",
            "<v>x</v>",
            "<v> 2 </v>",
            "<v>1<!-- c -->2</v>",
            "<v><w>3</w></v>",
            "<v>NaN</v>",
            "<v>-0</v>",
            "<w>1</w>",
            "<p:v xmlns:p='u'>1</p:v>",
            "<o k='a'><v>1</v></o>",
            "<n><v>2</v></n>",
            "text",
        ])
        .prop_map(str::to_owned),
    ];
    let order = ("", " k='[ab]'", " k=''", " xmlns='u'", " k='1' j='2'");
    let order = prop_oneof![order.0, order.1, order.2, order.3, order.4];
    let orders = prop::collection::vec((order, prop::collection::vec(value, 0..3)), 0..3);
    (prop::bool::ANY, orders).prop_map(|(is_wrapped, orders)| {
        let written = |(attributes, values): &(String, Vec<String>)| format!("<o{attributes}>{}</o>", values.concat());
        match orders.first() {
            Some(first) if !is_wrapped => written(first),
            _ => format!("<r>{}</r>", orders.iter().map(written).collect::<String>()),
        }
    })
}

#[test]
fn a_later_query_reads_only_the_blocks_with_its_parts() {
    let (mut replica, others) = (Replica::new(), "<a k='1'><b>some text</b></a>".repeat(20_000));
    replica.write(0, Some(&format!("<r>{others}<o><v>1</v></o>{others}<w><v>2</v>{others}</w></r>")));
    let ask = |fragment| {
        let expected = replica.answer(&without_indexes(&request(fragment, Output::Items)), 1).result;
        assert_eq!(replica.ask(fragment).result, expected, "{fragment}");
        replica.executor.caches().counters.skipped_blocks.swap(0, Ordering::Relaxed)
    };
    assert_eq!(ask("sum($D//v, ())"), 0, "it learns the outlines");
    let without_content = ask("sum($D/r/w/v, ())");
    let with_content = ask("max($D//w/string-length())");
    assert!(with_content > 40 && without_content > with_content + 20, "{without_content} and {with_content} blocks");
}

fn order(number: usize) -> String {
    format!("<o><v>{}</v></o>", number % 100)
}

#[test]
fn a_query_over_a_projection_reads_only_what_has_changed() {
    let mut replica = Replica::new().with_documents(500, order);
    let ask = |replica: &Replica, fragment, at| {
        let answer = replica.answer(&request(fragment, Output::Items), at);
        format!("{} from {}", answer.result.unwrap(), answer.summary.documents)
    };
    assert_eq!(ask(&replica, "count($D//o[v > 89])", 500), "50 from 500");
    assert_eq!(ask(&replica, "max($D//o/v)", 500), "99 from 0", "the same parts serve another query");
    replica.write(7, Some("<o><v>1000</v></o>"));
    replica.write(107, None);
    assert_eq!(ask(&replica, "max($D//o/v)", 502), "1000 from 1");
    assert_eq!(ask(&replica, "max($D//o/v)", 500), "99 from 500", "an earlier reader sees what was there");
    assert_eq!(ask(&replica, "max($D//o/v)", 502), "1000 from 0");
    assert_eq!(ask(&replica, "count($D//o[v = 1000])", 502), "1 from 2", "a selective condition is looked up");
}

#[test]
fn an_entry_that_is_newer_than_the_view_of_a_reader_is_not_used() {
    let mut replica = Replica::new().with_documents(500, order);
    let asked = request("max($D//o/v)", Output::Items);
    let reader = replica.executor.reader(replica.ready(500), asked.container, &asked.visible);
    let view = reader.view().unwrap();
    replica.write(7, Some("<o><v>1000</v></o>"));
    assert_eq!(replica.answer(&asked, 501).result.unwrap(), "1000");
    let parts = FragmentPlan::analyze(&asked.query).unwrap().projected.unwrap().parts;
    let entry = reader.cached(&reader.caches.projections, &parts).unwrap();
    assert_eq!(view.changes_since(&reader.caches.projections, &parts, &entry).unwrap(), None);
}

#[test]
fn the_keys_of_a_page_come_from_the_projection_alone() {
    let replica = Replica::new().with_documents(500, order);
    let page = request(&first(3, "for $o in $D/o", &[("number($o/v)", "descending")], "1"), Output::Keys);
    replica.answer(&page, 500);
    let answer = replica.answer(&page, 500);
    assert_eq!(answer.result.unwrap(), "#0 of 0099;#0 of 0199;#0 of 0299;");
    assert_eq!((answer.summary.found_by.as_str(), answer.summary.documents), ("cached projection", 0));
}

#[test]
fn a_repeated_query_stops_reading_the_many_documents_of_an_index() {
    let replica = Replica::with_indexes(&["v"], true).with_documents(1_000, order);
    let read = |condition| replica.ask(&format!("count($D//o[{condition}])")).summary.documents;
    assert_eq!(["v = 7"; 40].map(read), [10; 40], "few documents stay with the index");
    assert_eq!(["v >= 90"; 6].map(read), [100, 100, 100, 1_000, 0, 0]);
}

#[test]
fn a_short_deadline_neither_builds_a_projection_nor_keeps_others_from_it() {
    let mut replica = Replica::with_indexes(&["v"], true).with_documents(1_000, order);
    let read = |replica: &Replica| replica.ask("count($D//o[v >= 90])").summary.documents;
    let patient = std::mem::replace(&mut replica.limit, Duration::from_millis(OPTIONAL_BUILD_MS_MIN - 1));
    assert_eq!([(); 5].map(|()| read(&replica)), [100; 5]);
    replica.limit = patient;
    assert_eq!([(); 2].map(|()| read(&replica)), [1_000, 0]);
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(phoenixmldb_scale::cases(4, 64)))]

    /// The first run builds the projection, later ones correct it by what has changed, and old timestamps see what was there.
    #[test]
    fn a_projection_changes_no_result(
        initial in prop::collection::vec(document(), 0..12),
        steps in prop::collection::vec((0usize..14, prop::option::weighted(0.8, document()), 0u64..3), 1..6),
    ) {
        let mut replica = Replica::new();
        initial.iter().enumerate().for_each(|(number, text)| replica.write(number, Some(text)));
        let outputs = |fragment: &String| if fragment.contains("first") { vec![Output::Items, Output::Keys] } else { vec![Output::Items] };
        let requests: Vec<_> = fragments().iter().flat_map(|text| outputs(text).into_iter().map(|output| request(text, output))).collect();
        for (number, text, back) in steps {
            for at in [replica.now, replica.now.saturating_sub(back)] {
                for request in &requests {
                    let expected = replica.answer(&without_indexes(request), at).result;
                    prop_assert_eq!(replica.answer(request, at).result, expected, "{} at {}", request.query, at);
                }
            }
            replica.write(number, text.as_deref());
        }
    }
}
