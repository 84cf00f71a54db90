//! Queries over columns give what the engine gives over the documents, and read only the documents of their results.

use crate::fixture_test::{PLACE, Replica, first, request, rows, without_indexes};
use crate::limits::{MERGED_SEGMENTS_MIN, SEGMENT_DOCUMENTS_MAX, STALE_DOCUMENTS_MAX};
use crate::{check_columns, index_order_test, projection_test};
use phoenixmldb_columns::limits::{PATH_DEPTH_MAX, PATHS_MAX, SHREDDED_BYTES_MAX, VALUE_BYTES_MAX};
use phoenixmldb_protocol::transport::{FragmentRequest, Output, Read};
use phoenixmldb_shard::ShardCommand;
use phoenixmldb_shard::columns::ColumnCommand;
use phoenixmldb_store::segments::IndexKeys;
use phoenixmldb_store::segments::manifest::Manifest;
use phoenixmldb_store::segments::reader::SegmentReader;
use phoenixmldb_store::{Batch, Cf, Kv, keyspace};
use phoenixmldb_types::migrations::ColumnFormat;
use phoenixmldb_types::{ContainerId, Timestamp};
use phoenixmldb_xdm::atomic::Moment;
use phoenixmldb_xdm::{Array, Function, Item, QName, Sequence};
use phoenixmldb_xquery::distribute::{FragmentPlan, Reduction};
use phoenixmldb_xquery::{DynamicContext, NoResolver, Options, Query};
use proptest::prelude::*;
use proptest::sample::select;
use std::sync::Arc;

const ORDERS: usize = 1_000;

fn order(number: usize) -> String {
    let (status, total, day) = (number % 5, number * 7_919 % ORDERS, 10 + number % 19);
    let note = "pen ".repeat(40);
    format!(
        "<o id='k{number}' tags='a t{number}'><s>S{status}</s><v>{total}</v><d>2024-01-{day}</d><l q='1'/><l q='2'/><n>{note}</n></o>"
    )
}

/// A container that is too large for the caches.
fn orders(indexes: &[&str]) -> Replica {
    Replica::with_indexes(indexes, true).with_cache_bytes(100_000).with_documents(ORDERS, order).with_columns()
}

pub(crate) fn asking(fragment: &str) -> FragmentRequest {
    request(fragment, if fragment.ends_with("(1)] }") { Output::Keys } else { Output::Items })
}

pub(crate) fn groups(input: &str, key: &str, sum: &str) -> String {
    format!("(# merge #) {{ for $o in {input} group by $k := {key} return [$k, {sum}, head($o)] }}")
}

pub(crate) fn distinct(values: &str) -> String {
    format!("(# distinct #) {{ distinct-values({values}) ! [., ()] }}")
}

/// The result of a fragment, with partial groups and distinct values combined as the coordinator does.
pub(crate) fn outcome(replica: &Replica, request: &FragmentRequest, at: u64) -> Result<String, String> {
    let combination = match FragmentPlan::analyze(&request.query).unwrap().reduction {
        Reduction::Merge => "for $row in $rows group by $key := $row?1 return [$key, sum($row?2)]",
        Reduction::Distinct => "distinct-values($rows?1)",
        _ => return replica.answer(request, at).result,
    };
    let mut rows = rows(&replica.parts(request, at).map_err(|error| error.to_string())?);
    rows.sort_by(|one, other| one.0.cmp(&other.0));
    let member = |values: Vec<_>| values.into_iter().map(Item::Atomic).collect::<Sequence>();
    let arrays = rows
        .into_iter()
        .map(|(_, keys, _)| Item::Function(Function::Array(Array::new(keys.into_iter().map(member).collect()).into())));
    let mut context = DynamicContext::new(Moment::DEFAULT, Arc::new(NoResolver));
    context.variables.insert(QName::local("rows"), arrays.collect());
    let text = format!("declare variable $rows external; serialize(({combination}), map {{ 'method': 'adaptive' }})");
    let combined = Query::compile(&text, &Options::default(), &NoResolver).unwrap().run(&context);
    combined.map(|text| format!("{text:?}")).map_err(|error| error.message)
}

/// How a fragment finds its documents, and how many it reads. Checks the result.
fn cost(replica: &Replica, request: &FragmentRequest) -> (String, u64) {
    let summary = replica.answer(request, replica.now).summary;
    let expected = outcome(replica, &without_indexes(request), replica.now).unwrap();
    assert_eq!(outcome(replica, request, replica.now), Ok(expected), "{}", request.query);
    (summary.found_by, summary.documents)
}

fn by_columns(documents: u64) -> (String, u64) {
    ("columns".to_owned(), documents)
}

fn check(replica: &Replica) -> bool {
    check_columns(&*replica.kv.snapshot(), PLACE.0, PLACE.1, 0).is_ok()
}

/// The keys in the index family whose values contain a text.
fn keys_with(replica: &Replica, text: &str) -> Vec<Vec<u8>> {
    let view = replica.kv.snapshot();
    let pairs = view.scan(Cf::Index, keyspace::shard_range(PLACE.0)).map(Result::unwrap);
    pairs.filter(|(_, value)| String::from_utf8_lossy(value).contains(text)).map(|(key, _)| key.to_vec()).collect()
}

#[test]
fn only_the_documents_of_the_result_are_read() {
    let replica = orders(&[]);
    for (fragment, documents) in [
        ("$D/o[@id = 'k7']/s".to_owned(), 1),
        ("$D/o[contains-token(@tags, 't7')]".to_owned(), 1),
        ("$D/o[upper-case(@id) = 'K7' or v * 2 = 4]/<a>{n}</a>".to_owned(), 2),
        ("$D//none".to_owned(), 0),
        ("(# first 3 #) { $D/o[s != 'S1'] }".to_owned(), 3),
        ("count($D/o[@tags contains text 'T7' or d contains text '11'])".to_owned(), 0),
        (groups("$D//*", "name($o)", "count($o)"), 0),
        ("count($D//*)".to_owned(), 0),
        ("count($D/o[v >= 100 and v < 300][d > xs:date('2024-01-20')][n])".to_owned(), 0),
        ("count($D//l[last()][../s/text() = 'S1']/root())".to_owned(), 0),
        ("sum(for $d in $D return $d/*:o/*:v, ())".to_owned(), 0),
        ("max($D/o[every $l in l satisfies $l/@q < v]/xs:date(d))".to_owned(), 0),
        ("sum($D/o ! (switch (s) case 'S1' return v default return 1), ())".to_owned(), 0),
        (distinct("$D//s/lower-case(.)"), 0),
        (groups("$D/o", "substring($o/d, 1, 9)", "sum($o/v/xs:decimal(.), ())"), 0),
        (groups("$D//l", "1", "count($o/parent::o)"), 0),
        (first(300, "for $o in $D/o[s = 'S1']", &[("$o/d", "descending"), ("number($o/v)", "")], "1"), 0),
        (first(4, "for $o in $D/o", &[("xs:decimal($o/v)", "")], "$o/@id/string()"), 4),
    ] {
        assert_eq!(cost(&replica, &asking(&fragment)), by_columns(documents), "{fragment}");
    }
    let in_folder = FragmentRequest { folder: "03".to_owned(), ..asking("count($D/o[s = 'S1'])") };
    assert_eq!(replica.answer(&in_folder, replica.now).result.unwrap(), "20");
    assert_eq!(cost(&replica, &in_folder), by_columns(0));
}

#[test]
fn equivalent_spellings_read_no_documents() {
    let replica = orders(&[]);
    let prolog = "declare variable $m := map { 'S1': true() }; declare variable $a := [true(), false()]; \
                  declare function local:odd($n as xs:integer) { $n = 1 or $n > 1 and local:odd($n - 2) };";
    for items in [
        "$D/o[$m(s)]",
        "$D/o[$a(xs:integer(l[1]/@q))][s = 'S1']",
        "$D/o[switch (s) case 'S1' case @none return v case 'S2' return () default return false()]",
        "$D/o[try { xs:integer(s) = 1 or v = 1 } catch * { true() }][s = 'S1']",
        "$D/o[try { s[. = 'S1'] } catch * { $err:code }]",
        "for $o as element(o) in $D/o where $o/s = 'S1' return $o",
        "$D/o[s = 'S1']/l[position() le 1]",
        "$D/o[s = 'S1']//l[last() - 1]",
        "for $o in $D/o, $l at $n in $o/l where $n = 2 and $o/s = 'S1' return $l",
        "for $r in $D/o ! map { 's': string(s), 'l': [count(l)] } where $r?s = 'S1' return $r?l(1)",
        "$D/o[s = 'S1'][local:odd(l[1]/@q)]",
        "$D/o[s = 'S1'][n != ''][n > 'ink'][not(n = 'pen')]",
    ] {
        let count = asking(&format!("{prolog} count({items})"));
        assert_eq!(cost(&replica, &count), by_columns(0), "{items}");
        assert_eq!(replica.answer(&count, replica.now).result.unwrap(), "200", "{items}");
    }
}

#[test]
fn values_from_segments_and_documents_arrive_in_name_order() {
    let mut replica = orders(&[]);
    for round in 0..3 {
        (round..ORDERS).step_by(7).take(100).for_each(|number| replica.write(number, Some(&order(number + 1))));
        replica.update_columns();
    }
    replica.write(500, Some(&format!("<o id='{}'><l q='9'/></o>", "x".repeat(VALUE_BYTES_MAX + 1))));
    replica.update_columns();
    replica.write(999, Some(&order(5)));
    replica.write(0, None);
    for (fragment, sort_keys) in [
        ("$D/o/(@id, l/@q)/string()", 0),
        ("$D/o ! (data(@id), 1 to 30)", 0),
        ("$D/o/string(@id) ! [., ()]", 1),
        ("for $o in $D/o order by $o/s return [$o/s, (string($o/@id), count($o/l))]", 1),
    ] {
        assert_eq!(cost(&replica, &FragmentRequest { sort_keys, ..asking(fragment) }), by_columns(2), "{fragment}");
    }
}

#[test]
fn names_that_are_data_cost_no_other_path_its_column() {
    let cart = |n: usize| {
        let items = Vec::from_iter((0..6).map(|item| format!(r#""k{}": {{"q": {item}}}"#, n * 5 + item)));
        format!(r#"{{"items": {{{}}}, "status": {}}}"#, items.join(", "), n % 5)
    };
    let replica = Replica::new().with_documents(ORDERS, cart).with_columns();
    for (fragment, documents) in [
        ("sum($D/map/status, ())".to_owned(), 0),
        ("sum($D//q, ())".to_owned(), 0),
        ("sum($D/map/items/k4500/q, ())".to_owned(), 0),
        ("count($D//q[parent::k4500][. = 5])".to_owned(), 0),
        ("count($D/map/items[k4500/q = 5])".to_owned(), 0),
        ("count($D/map/items/*[last()][self::k4500 or self::k5])".to_owned(), 0),
        (groups("$D/map/items/*", "substring(name($o), 1, 3)", "count($o)"), 0),
        ("$D/map[items/k4500]".to_owned(), 2),
    ] {
        assert_eq!(cost(&replica, &asking(&fragment)), by_columns(documents), "{fragment}");
    }
    assert!(check(&replica));
}

fn with_long_values(n: usize) -> String {
    let url = format!("u{n}{}", "x".repeat(if n.is_multiple_of(3) { VALUE_BYTES_MAX } else { 0 }));
    format!("<o xml:id='k{n}'><url>{url}</url><from> <c>C{}</c></from></o>", n % 100)
}

#[test]
fn long_values_are_read_only_where_they_may_match() {
    let mut replica = Replica::new().with_documents(ORDERS, with_long_values).with_columns();
    for (items, documents) in [
        ("$D/o[url = 'u7']".to_owned(), 0),
        (format!("$D/o[url eq 'u9{}']", "x".repeat(VALUE_BYTES_MAX)), 1),
        ("$D/o[starts-with(url, 'u99')]".to_owned(), 5),
        ("$D/o[url != 'u7' and url < 'u5']".to_owned(), 0),
        ("$D/o[from = ' C7']".to_owned(), 0),
        ("$D/id('k7 k8 9')".to_owned(), 0),
    ] {
        assert_eq!(cost(&replica, &asking(&format!("count({items})"))), by_columns(documents), "{items}");
    }
    replica.write(1, Some("<!DOCTYPE o [<!ATTLIST o key ID #IMPLIED>]><o key='k7'/>"));
    replica.update_columns();
    assert_eq!(cost(&replica, &asking("count($D/id('k7'))")), by_columns(1));
}

#[test]
fn outdated_columns_are_unused_until_their_segments_are_rewritten() {
    let mut replica = orders(&[]);
    let count = asking("count($D/o[s = 'S1'])");
    for number in 0..=MERGED_SEGMENTS_MIN {
        replica.write(number, Some(&order(ORDERS + 770 + number)));
        let updates = std::iter::from_fn(|| replica.column_update_as(ColumnFormat::default()));
        updates.for_each(|update| replica.apply(&[update]));
    }
    let id = format!("k{}", ORDERS + 770);
    assert!(keys_with(&replica, &id).is_empty(), "the previous release could misread the values");
    assert!(check(&replica));
    assert!(replica.answer(&count, replica.now).summary.read_reason.starts_with("the columns are outdated"));
    assert!(!cost(&replica, &count).0.contains("columns"));
    replica.update_columns();
    assert!(check(&replica) && !keys_with(&replica, &id).is_empty());
    assert_eq!(cost(&replica, &count), by_columns(0));
}

#[test]
fn an_index_or_a_scan_is_chosen_where_it_is_faster() {
    let replica = orders(&["o/v as number", "s as string"]);
    let top = |filter: &str| first(3, &format!("for $o in $D/o{filter}"), &[("number($o/v[1])", "descending")], "1");
    for (fragment, found_by) in [
        ("count($D/o[v = 7])".to_owned(), "the index o/v"),
        ("count($D/o[s = 'S1'])".to_owned(), "columns"),
        (top(""), "the index o/v"),
        (top("[s = 'S1']"), "the index o/v"),
        (top("[contains(@id, '77')][s = 'S1']"), "columns"),
        ("$D/o[contains(n, 'ink')]".to_owned(), "full scan"),
        ("$D/o/s".to_owned(), "full scan"),
    ] {
        assert_eq!(cost(&replica, &asking(&fragment)).0, found_by, "{fragment}");
    }
}

#[test]
fn the_hits_of_a_text_index_are_filtered_and_grouped_unread() {
    let text =
        |n: usize| format!("<o s='{}'><p k='a'>w{} <b>x</b></p><p k='b'>w{} <b>x</b></p></o>", n % 5, n % 2, n % 3);
    let replica = Replica::with_indexes(&["p as text"], true).with_documents(ORDERS, text).with_columns();
    for (fragment, documents) in [
        (groups("$D/o[p contains text 'w1 x']", "$o/@s", "count($o)"), 0),
        ("count($D/o[p[@k = 'b'][. contains text 'w0']][@s = '1'])".to_owned(), 0),
        ("count($D/o[p[1] contains text 'w1' or not(p contains text 'w2')])".to_owned(), 0),
        (first(5, "for $o in $D/o[ft:contains(p, 'w2')]", &[("$o/@s", "descending")], "1"), 0),
        ("$D/o[p contains text 'w2'][@s = '1']".to_owned(), 66),
    ] {
        assert_eq!(cost(&replica, &asking(&fragment)), ("columns and the index p".to_owned(), documents), "{fragment}");
    }
}

#[test]
fn fragments_search_a_segment_of_a_text_index_once() {
    let text = |n: usize| format!("<o s='{}'><p>needle{} <b>x</b></p></o>", n % 5, n % 2);
    let replica = Replica::with_indexes(&["p as text"], true).with_documents(ORDERS, text).with_columns();
    // The choice of an access path cannot use the index for this, so only the search itself reads it.
    let hits = "$D/o[p[1] contains text 'needle0' or not(p contains text 'needle1')]";
    let by_index = ("columns and the index p".to_owned(), 0);
    assert_eq!(cost(&replica, &asking(&format!("count({hits})"))), by_index);
    let mut damage = Batch::default();
    keys_with(&replica, "\x07needle0").into_iter().for_each(|key| damage.put(Cf::Index, key, vec![1; 20]));
    replica.kv.write(damage).unwrap();
    let facet = asking(&groups(hits, "$o/@s", "count($o)"));
    assert_eq!(cost(&replica, &facet), by_index);
    assert_eq!(replica.answer(&facet, replica.now + 1).summary.found_by, by_index.0);
    let other = "count($D/o[p[1] contains text 'needle0 x' or not(p contains text 'needle0 y')])";
    assert_ne!(replica.ask(other).summary.found_by, by_index.0, "the index is unreadable");
}

#[test]
fn a_text_index_does_not_confuse_nodes_with_different_prefixes() {
    let text = |_| "<o xmlns:a='u' xmlns:b='u'><a:p n='1'>x</a:p><b:p n='2'>y</b:p><a:p n='4'>x</a:p></o>".to_owned();
    let replica = Replica::with_indexes(&["Q{u}p as text"], true).with_documents(1, text).with_columns();
    assert_eq!(replica.ask("sum($D/o/*[not(. contains text 'x')]/@n)").result.unwrap(), "2");
}

#[test]
fn a_lookup_does_not_open_a_dictionary_that_lacks_its_value() {
    let replica = orders(&[]);
    let mut damage = Batch::default();
    for text in ["k777k778", "777778779"] {
        damage.put(Cf::Index, keys_with(&replica, text).remove(0), vec![1; 20]);
    }
    replica.kv.write(damage).unwrap();
    for (condition, documents) in [("@id = ('x', 'y')", 0), ("v = 7000", 0), ("@id = 'k7'", ORDERS as u64)] {
        assert_eq!(cost(&replica, &asking(&format!("count($D/o[{condition}])"))).1, documents, "{condition}");
    }
}

#[test]
fn former_versions_without_a_key_do_not_disable_an_ordered_index() {
    let mut replica =
        Replica::with_indexes(&["o/v as number"], true).with_documents(ORDERS, |_| "<o/>".to_owned()).with_columns();
    (0..ORDERS).for_each(|number| replica.write(number, Some(&order(number))));
    let top = asking(&first(3, "for $o in $D/o", &[("number($o/v)", "")], "1"));
    assert_eq!(cost(&replica, &top), ("the index o/v".to_owned(), 3));
}

#[test]
fn a_shard_skips_the_keys_that_those_of_another_displace() {
    let replica = orders(&["o/v as number"]);
    let top = asking(&first(8, "for $o in $D/o", &[("number($o/v)", "descending")], "1"));
    let tuples = |limit_spans_shards| {
        let request = FragmentRequest { limit_spans_shards, read: Read::At(Timestamp(replica.now)), ..top.clone() };
        replica.parts_in_turn(&request, 2).iter().map(|part| part.tuples.len()).sum::<usize>()
    };
    // Both shards have the same keys, so the first four of the second are needed.
    assert_eq!([false, true].map(tuples), [16, 12]);
}

#[test]
fn an_estimate_counts_matches_without_reading_them() {
    let replica = orders(&[]);
    let summary = replica.answer(&request("$D/o[lower-case(s) = 's1']", Output::Estimate), replica.now).summary;
    assert_eq!((summary.items, summary.expected_documents, summary.documents), (200, Some(200), 0));
}

#[test]
fn irregular_and_changed_documents_are_read_one_by_one() {
    let mut replica = orders(&[]);
    replica
        .write(1, Some(&format!("<o><v>1</v>{}{}</o>", "<k>".repeat(PATH_DEPTH_MAX), "</k>".repeat(PATH_DEPTH_MAX))));
    replica.write(2, Some(&format!("<o><v>2</v><n>{}</n></o>", "x".repeat(SHREDDED_BYTES_MAX as usize))));
    replica.write(3, Some(&format!("<o><v>{}3</v></o>", "0".repeat(VALUE_BYTES_MAX))));
    replica.write(4, Some("<o><v>4<b>4</b></v></o>"));
    replica.write(5, None);
    let sum = asking("sum($D/o/v, ())");
    assert_eq!(cost(&replica, &sum), by_columns(4));
    replica.update_columns();
    assert_eq!(cost(&replica, &sum), by_columns(3));
    assert_eq!(
        replica.answer(&sum, replica.now).summary.read_reason,
        "documents exceed the limits of columns; columns lack long or structured values of /o/v"
    );
    assert!(check(&replica));
}

#[test]
fn queries_share_the_trees_of_documents_that_are_not_in_a_segment_yet() {
    let mut replica = orders(&[]);
    replica.write(7, Some(&order(8)));
    for fragment in ["count($D/o[s = 'S1'])", &distinct("$D/o/s")] {
        assert_eq!(replica.answer(&asking(fragment), replica.now).summary.documents, 1);
    }
    let counters = &replica.executor.caches().counters;
    assert_eq!(
        [&counters.decoded_misses, &counters.decoded_hits]
            .map(|count| count.load(std::sync::atomic::Ordering::Relaxed)),
        [1, 1]
    );
}

#[test]
fn what_columns_lack_is_left_to_an_index_or_to_the_caches() {
    let text = |number: usize| {
        format!(
            "<o u='{}'/>",
            match number % 10 {
                0 => "a".to_owned(),
                1 => "b".repeat(VALUE_BYTES_MAX + 1),
                _ => "c".to_owned(),
            }
        )
    };
    let replica = Replica::with_indexes(&["@u"], true).with_documents(ORDERS, text).with_columns();
    assert_eq!(cost(&replica, &asking("$D/o[@u = 'a']")), by_columns(100));
    let replica = Replica::new()
        .with_documents(3, |_| format!("<o k='a'>{}</o>", "x".repeat(SHREDDED_BYTES_MAX as usize)))
        .with_columns();
    assert_eq!([(); 2].map(|()| cost(&replica, &asking("$D/o[@k = 'b']")).1), [3, 0]);
}

#[test]
fn a_document_that_takes_too_much_work_is_left_to_the_engine() {
    let replica = Replica::new().with_documents(1, |_| format!("<o>{}</o>", "<e/>".repeat(40))).with_columns();
    let count = |literals| {
        asking(&format!("count(for $d in $D, $a in $d//e, $b in $d//e return ($a{}))", ", 1".repeat(literals)))
    };
    assert_eq!([10, 1_000].map(|literals| cost(&replica, &count(literals)).1), [0, 1]);
}

#[test]
fn a_value_raises_its_error_only_while_it_is_visible() {
    let mut replica = Replica::new()
        .with_documents(9, |number| format!("<v>{}</v>", if number == 4 { "x" } else { "1" }))
        .with_columns();
    replica.write(4, None);
    replica.update_columns();
    let sum = asking("sum($D/v, ())");
    assert_eq!(cost(&replica, &sum), by_columns(0));
    assert_eq!(replica.answer(&sum, 9).result, Err("FORG0001".to_owned()));
}

#[test]
fn a_damaged_column_is_bypassed_found_and_rebuilt() {
    let replica = orders(&[]);
    let mut damage = Batch::default();
    damage.put(Cf::Index, keys_with(&replica, "S0S1S2").remove(0), vec![1; 20]);
    replica.kv.write(damage).unwrap();
    let count = asking("count($D/o[s = 'S1'])");
    assert_eq!(cost(&replica, &count).1, ORDERS as u64);
    assert!(!check(&replica));
    let replica = replica.with_columns();
    assert_eq!(cost(&replica, &count), by_columns(0));
    assert!(check(&replica));
}

#[test]
fn the_check_finds_intact_columns_of_other_documents() {
    let built = |count, text: &str| {
        let replica = Replica::new().with_documents(count, |_| text.to_owned());
        replica.apply(&[ShardCommand::Columns(ColumnCommand::Build(PLACE.1))]);
        replica
    };
    for (count, text, is_right) in
        [(3, "<v>1</v>", true), (3, "<v>2</v>", false), (2, "<v>1</v>", false), (4, "<v>1</v>", false)]
    {
        let replica = built(3, "<v>1</v>");
        replica.apply(built(count, text).column_update().as_slice());
        assert_eq!(check(&replica), is_right, "{count} of {text}");
    }
}

#[test]
fn compacted_segments_and_dropped_containers_keep_no_old_values() {
    let mut replica = orders(&[]);
    replica.write(777, None);
    replica.update_columns();
    assert_eq!(keys_with(&replica, "k777").len(), 1);
    replica.apply(&[ShardCommand::Columns(ColumnCommand::Compact(PLACE.1))]);
    replica.update_columns();
    assert_eq!((keys_with(&replica, "k777").len(), keys_with(&replica, "k778").len()), (0, 1));
    replica.apply(&[ShardCommand::RetainContainers { below: ContainerId(9), live: [].into() }]);
    assert!(keys_with(&replica.with_columns(), "").is_empty());
}

/// Has written one order into each of so many segments that the next update merges them.
fn before_a_merge() -> Replica {
    let mut replica = Replica::new().with_columns();
    for number in 0..MERGED_SEGMENTS_MIN {
        replica.write(number, Some(&order(770 + number)));
        replica.apply(replica.column_update().as_slice());
    }
    replica
}

#[test]
fn a_merge_reads_only_the_documents_of_a_damaged_segment() {
    for family in [Cf::Block, Cf::Index] {
        let replica = before_a_merge();
        let mut damage = Batch::default();
        for (key, value) in replica.kv.snapshot().scan(family, keyspace::shard_range(PLACE.0)).map(Result::unwrap) {
            if String::from_utf8_lossy(&value).contains("k771") {
                damage.put(family, key.to_vec(), vec![1; 20]);
            }
        }
        replica.kv.write(damage).unwrap();
        replica.update_columns();
        assert_eq!(keys_with(&replica, "k770k771k772k773").len(), 1, "{family:?}");
    }
}

#[test]
fn a_merge_does_not_carry_a_purged_value_past_a_compaction() {
    let mut replica = before_a_merge();
    replica.write(1, None);
    replica.apply(&[ShardCommand::Columns(ColumnCommand::Compact(PLACE.1))]);
    replica.apply(replica.column_update().as_slice());
    assert_eq!(keys_with(&replica, "k770k772k773").len(), 1);
}

#[test]
fn a_small_segment_with_many_paths_takes_few_keys() {
    let fields = String::from_iter((0..300).map(|key| format!("<k{key}>{key}</k{key}>")));
    let replica = Replica::new().with_documents(3, |_| format!("<o>{fields}</o>")).with_columns();
    assert!(keys_with(&replica, "").len() < 20);
    assert!(check(&replica));
}

#[test]
fn an_overlong_journal_becomes_segments_in_name_order() {
    let mut replica = Replica::new().with_columns();
    let count = STALE_DOCUMENTS_MAX + 1;
    (0..count).for_each(|number| replica.write(number * 7_919 % count, Some("<o/>")));
    let mut journal_starts = Vec::new();
    while let Some(command) = replica.column_update() {
        let ShardCommand::Columns(ColumnCommand::Update(update)) = &command else { unreachable!() };
        journal_starts.push(update.journal_start);
        replica.apply(&[command]);
    }
    assert_eq!(journal_starts, [0, SEGMENT_DOCUMENTS_MAX, count as u64]);
    let view = replica.kv.snapshot();
    let keys = IndexKeys::of_columns(PLACE.0, PLACE.1);
    let segments = Manifest::get(&*view, &keys).unwrap().segments;
    let mut reader = SegmentReader::new(&*view, &keys);
    assert!(
        segments.iter().flat_map(|segment| reader.names(segment, &[0, segment.documents - 1]).unwrap()).is_sorted()
    );
    assert!(check(&replica));
}

/// All of these have exactly one node of each path.
fn regular_document() -> impl Strategy<Value = String> {
    (0..4, 0..3).prop_map(|(v, w)| format!("<o k='{w}'><w>{w}</w><o><v>{w}</v></o><v>{v}</v></o>"))
}

fn document() -> impl Strategy<Value = String> {
    let long = format!("\"{}1\"", "0".repeat(VALUE_BYTES_MAX));
    let value = || prop_oneof![9 => select(&["1", "1.0", "2", "2e0", "-3", "\"1\"", "\"2\"", "null", "null", "\"a\\u0007\"", "true", "{}", "[1]"][..]).prop_map(str::to_owned), 1 => Just(long.clone())];
    prop_oneof![
        projection_test::document(),
        index_order_test::document(),
        (value(), value()).prop_map(|(v, w)| format!(r#"{{"o": {{"v": {v}, "w": {w}}}}}"#)),
        regular_document(),
        Just("<o xml:id='a'><w xml:id='b'><v>1</v></w></o>".to_owned()),
    ]
}

/// Fills each `X` of a template with one operand, and each `Y` with another.
fn filled(
    templates: &'static [&'static str],
    x: BoxedStrategy<String>,
    y: BoxedStrategy<String>,
) -> BoxedStrategy<String> {
    (select(templates), x, y).prop_map(|(template, x, y)| template.replace('X', &x).replace('Y', &y)).boxed()
}

/// Some nodes around `$o`.
fn nodes() -> BoxedStrategy<String> {
    const PATHS: &[&str] = &[
        "v",
        "v",
        "w",
        "@k",
        "*",
        "@*",
        "*:v",
        "/v",
        "/v[1]",
        "/@k",
        "v[last()]",
        "*[2]",
        "v/text()",
        "/v/text()",
        "(w | v)",
        "/(w | o/v[1] | @k)",
        "../v",
        "ancestor::*[1]/@k",
        "ancestor-or-self::o[last()]/v",
        "descendant-or-self::o/w",
        "root()//w",
        "v/following-sibling::*",
        "*[. = '1']",
        "*[string()]",
        "*[count(*) + 1]",
        "*[position() > 1]",
        "/*/parent::o/@k",
        "self::o/w",
        "*[last() - 1]",
        "/*[position() = last()]",
        "ancestor-or-self::*[position() le 2]/@k",
        "*[1.0]",
        "id('a b')/v",
    ];
    select(PATHS).prop_map(|path| format!("$o/{path}")).boxed()
}

/// Mostly a single value.
fn value() -> BoxedStrategy<String> {
    const VALUES: &[&str] = &[
        "(X)[1]",
        "(X)[last()]",
        "string(head(X))",
        "number((X)[1])",
        "count(X)",
        "string-join(X, '-')",
        "upper-case((X)[1]) || count(Y)",
        "(X)[. castable as xs:decimal][1]/xs:decimal(.)",
        "(X, Y, 'none')[1]",
        "(X)[1]/normalize-space()",
        "exists(X)",
        "zero-or-one(X)",
        "(if (X) then count(Y) else 0.5)",
        "(let $e as element()* := X return count($e))",
        "map { '1': 'one' }?((X)[1])",
        "count(distinct-values(X))",
        "(X)[1]/name()",
        "local-name((X)[last()])",
        "data((X)[1]) instance of xs:untypedAtomic",
        "map { '1': 'one' }((X)[1])",
        "map { 'a': data(X), 'b': [count(Y)] }?a[1]",
        "(switch ((X)[1]) case '1' case (Y)[1] return 'a' default return (Y)[last()])",
        "(try { xs:integer(X) } catch * { -1 })",
        "sum(for $n at $p in X return $p * string-length($n))",
        "count(for $n as element() in X return $n)",
    ];
    filled(VALUES, nodes(), nodes())
}

fn condition() -> BoxedStrategy<String> {
    const TESTS: &[&str] = &[
        "X",
        "X = '1'",
        "X != '2'",
        "'1' < X",
        "X = ('2', 'a')",
        "X[. castable as xs:double] >= 2",
        "X = 1",
        "X/number() < 1.5",
        "string(Y) = X",
        "(Y)",
        "starts-with(string(Y), '1')",
        "(some $n in X satisfies $n eq '2')",
        "(every $n in X satisfies $n = '1')",
        "true()",
        "X contains text '1'",
        "X > '00'",
        "starts-with((X)[1], '00')",
        "(try { X = 1 and Y } catch * { true() })",
    ];
    let test = || filled(TESTS, nodes(), value());
    filled(&["X", "X", "not(X)", "X and Y", "X or Y"], test(), test())
}

fn fragment() -> impl Strategy<Value = String> {
    let modifiers = select(
        &["", "descending", "empty greatest", "descending collation 'http://www.w3.org/2013/collation/UCA'"][..],
    );
    (0..10, condition(), nodes(), value(), value(), modifiers).prop_map(
        |(form, condition, nodes, value, other, modifiers)| {
            let input = format!("$D//o where {condition}");
            match form {
                0 => format!("for $o in {input} return {nodes}/string()"),
                9 => format!("for $o in {input} return {value}"),
                1 => format!("count(for $o in {input} return {nodes})"),
                2 => format!("max(for $o in {input} return string({value}))"),
                3 => distinct(&format!("for $o in {input} return {nodes}")),
                4 => distinct(&format!("for $o in {input} return {value}")),
                5 => groups(&input, &value, &format!("count({nodes})")),
                6 => groups(&input, &value, &format!("sum({nodes}/string-length(), ())")),
                7 => first(3, &format!("for $o in {input}"), &[(&value, modifiers)], &format!("{nodes} ! 1")),
                _ => first(2, &format!("for $o in {input}"), &[(&value, modifiers), (&other, "")], "1"),
            }
        },
    )
}

proptest! {
    // Each case compares 180 results.
    #![proptest_config(ProptestConfig::with_cases(phoenixmldb_scale::cases(6, 200)))]

    #[test]
    fn columns_change_no_result_at_any_timestamp(
        documents in prop_oneof![2 => prop::collection::vec(document(), 1..12), 1 => prop::collection::vec(regular_document(), 1..12)],
        is_wide in prop::bool::weighted(0.3),
        writes in prop::collection::vec((0usize..14, prop::option::weighted(0.8, document()), any::<bool>()), 0..10),
        fragments in prop::collection::vec(fragment(), 50).no_shrink(),
        listed in prop::sample::subsequence([projection_test::fragments(), index_order_test::fragments()].concat(), 10).no_shrink(),
    ) {
        // Behind a wide document, the usual names go to wildcards.
        let wide = String::from_iter((0..PATHS_MAX / 3).map(|key| format!("<k{key}/>")));
        let text = |number: usize| if is_wide && number == 0 { format!("<o>{wide}</o>") } else { documents[number].clone() };
        let mut replica = Replica::new().with_documents(documents.len(), text).with_columns();
        let before = replica.now;
        for (number, text, is_flushed) in &writes {
            // The write overtakes the update in the log.
            let update = replica.column_update().filter(|_| *is_flushed);
            replica.write(*number, text.as_deref());
            replica.apply(update.as_slice());
        }
        prop_assert!(check(&replica));
        for fragment in fragments.iter().chain(&listed) {
// Which of several equal dates is the extreme one is implementation-dependent.
let request = asking(&fragment.replace("/xs:date(@d))", "/adjust-dateTime-to-timezone(xs:dateTime(xs:date(@d))))"));
            let may_skip_errors = !FragmentPlan::analyze(&request.query).unwrap().conditions(&[], Moment::DEFAULT).is_empty();
            for at in [before, before.midpoint(replica.now), replica.now] {
                let expected = outcome(&replica, &without_indexes(&request), at).ok();
                let found = outcome(&replica, &request, at).ok();
                prop_assert!(found == expected || expected.is_none() && may_skip_errors, "{} at {}: {:?}, not {:?}", fragment, at, found, expected);
            }
        }
    }
}
