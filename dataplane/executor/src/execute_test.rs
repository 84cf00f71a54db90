//! What a shard sends for each kind of fragment and output, and how its work ends.

use crate::fixture_test::{PLACE, RUNTIME, Replica, request, rows};
use crate::limits::{AGGREGATED_BYTES_MAX, AGGREGATED_DOCUMENTS_MAX, FIRST_BYTES_KEPT_MAX, FIRST_TUPLES_KEPT_MIN};
use crate::{ReadyReplica, RunningInstall};
use futures::executor::block_on_stream;
use phoenixmldb_protocol::transport::{DocumentContent, FragmentRequest, Output, TransportError};
use phoenixmldb_store::{Batch, Kv, KvError, Snapshot};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

const DOCUMENTS: Output = Output::Documents { for_update: false };

/// A replica that caches only decoded documents, so that fragments run over those.
fn plain(count: usize, text: impl Fn(usize) -> String) -> Replica {
    Replica::with_indexes(&[], false).with_documents(count, text)
}

fn numbers(count: usize) -> Replica {
    plain(count, |number| format!("<a>{number}</a>"))
}

fn decoded(replica: &Replica) -> u64 {
    replica.executor.caches().counters.decoded_misses.load(Ordering::Relaxed)
}

#[test]
fn an_aggregate_holds_a_few_documents_at_a_time() {
    let count = 2 * AGGREGATED_DOCUMENTS_MAX + 10;
    let many = numbers(count);
    let value = |fragment| many.ask(fragment).result.unwrap();
    assert_eq!(value("max(count($D/*))"), AGGREGATED_DOCUMENTS_MAX.to_string(), "the most documents at a time");
    assert_eq!(value("count($D//a)"), count.to_string());
    assert_eq!(value("sum($D//a/xs:integer(.), ())"), (count * (count - 1) / 2).to_string());
    assert_eq!(value("min($D//a)") + &value("max($D//a)"), format!("0{}", count - 1));
    assert_eq!(value("exists($D//a[. = 300])") + &value("empty($D//a[. = 300])"), "truefalse");
    let mixed = many.ask("max($D//a/(if (. = 400) then string(.) else number(.)))");
    assert_eq!(mixed.result, Err("FORG0006".to_owned()));
    let large = plain(5, |_| format!("<a>{}</a>", "x".repeat(AGGREGATED_BYTES_MAX as usize * 2 / 3)));
    assert_eq!(large.ask("max(count($D/*))").result.unwrap(), "2");
}

#[test]
fn cached_trees_take_their_place_without_being_decoded_again() {
    let mut replica = numbers(5);
    let in_order = "max(string-join($D/a/self::a))";
    assert_eq!(replica.ask(in_order).result.unwrap(), "01234");
    replica.write(1, Some("<a>x</a>"));
    assert_eq!(replica.ask(in_order).result.unwrap(), "0x234");
    assert_eq!(replica.ask(in_order).result.unwrap(), "0x234");
    assert_eq!(decoded(&replica), 6);
    assert_eq!(replica.answer(&request(in_order, Output::Items), 5).result.unwrap(), "01234");
    let before = decoded(&replica);
    drop(RunningInstall::begin(&replica.changes));
    replica.ask(in_order);
    assert_eq!(decoded(&replica), before + 5, "a snapshot may have replaced them");
}

#[test]
fn no_document_is_evaluated_after_the_deadline() {
    let mut replica = numbers(1);
    replica.limit = Duration::ZERO;
    for fragment in ["count($D)", "$D/a"] {
        let parts = replica.parts(&request(fragment, Output::Items), 1);
        assert!(matches!(parts, Err(TransportError::Unreachable(_))), "{parts:?}");
    }
    assert_eq!(decoded(&replica), 0);
}

/// Enough documents that tuples are dropped more than once, with keys in no order.
fn many() -> Replica {
    let count = 3 * FIRST_TUPLES_KEPT_MIN + 10;
    plain(count, |number| format!("<a><k>{}</k><g>{}</g></a>", number * 7_919 % count, number % 3))
}

#[test]
fn only_the_results_that_the_coordinator_needs_leave_the_shard() {
    let many = many();
    let sent = |fragment| rows(&many.parts(&request(fragment, Output::Items), many.now).unwrap());
    let first = "(# first 5 #) { for $a in $D/a order by xs:integer($a/k) return [(xs:integer($a/k)), ($a/k, $a/g)] }";
    let mut found: Vec<String> = sent(first).into_iter().map(|(_, _, items)| items[0].clone()).collect();
    found.sort();
    assert_eq!(found, ["<k>0</k>", "<k>1</k>", "<k>2</k>"], "two items each");
    // Empty keys come first, and the coordinator has to see the other kind of key too.
    assert_eq!(
        sent("(# first 2 #) { for $a in $D/a order by $a/k[. = '7'] return [($a/k[. = '7']), ($a/g)] }").len(),
        3
    );
    let distinct = many.ask("(# distinct #) { distinct-values($D//g) ! [., ()] }");
    assert_eq!(distinct.result.unwrap(), "0 of 0000;1 of 0001;2 of 0002;");
    let groups = sent("(# merge #) { for $a in $D/a group by $g := $a/g return [$g, count($a), head($a)] }");
    let number = |text: &str| text.parse::<usize>().unwrap();
    assert!(
        groups.len() < 100 && groups.iter().all(|(name, keys, _)| number(name) % 3 == number(&keys[0][0].to_str()))
    );
    assert_eq!(groups.iter().map(|(_, keys, _)| number(&keys[1][0].to_str()) as u64).sum::<u64>(), many.now);
    let page = many.answer(&request("(# first 3 #) { $D/a[g = 1]/* ! 1 }", Output::Keys), many.now);
    assert_eq!((page.result.unwrap().as_str(), page.summary.documents), ("#0#1 of 0001;#0#1 of 0004;", 5));
}

#[test]
fn tuples_that_are_too_large_to_hold_are_all_sent() {
    const { assert!(20 * (2 << 20) > FIRST_BYTES_KEPT_MAX) };
    let long = "fold-left(1 to 21, string($a/@none) || 'x', function($text, $_) { $text || $text })";
    let fragment = format!("(# first 900 #) {{ for $a in $D/a order by $a return [($a), ({long})] }}");
    assert_eq!(rows(&numbers(20).parts(&request(&fragment, Output::Keys), 20).unwrap()).len(), 20);
}

#[test]
fn documents_are_selected_by_a_match_or_an_error() {
    let mut replica = numbers(5);
    replica.write(1, Some("<a>no number</a>"));
    replica.write(4, Some(&format!("<a>4{}</a>", "<b c='some text'/>".repeat(20_000))));
    assert_eq!(replica.answer(&request("$D/a[. > 2] ! 1", DOCUMENTS), 7).result.unwrap(), "0001;0003;0004;");
    let trees = |replica: &Replica, output| {
        let documents = replica.parts(&request("$D", output), 7).unwrap().into_iter().flat_map(|part| part.documents);
        documents.filter(|document| matches!(document.content, DocumentContent::Tree(_))).count()
    };
    assert_eq!((trees(&replica, DOCUMENTS), trees(&replica, Output::Documents { for_update: true })), (5, 4));
    replica.is_local = false;
    assert_eq!(trees(&replica, DOCUMENTS), 0);
}

#[test]
fn an_estimate_names_the_access_path_and_reads_no_document() {
    let replica =
        Replica::with_indexes(&["@k"], true).with_documents(100, |number| format!("<a k='{}'/>", number % 10));
    for (fragment, found_by, expected) in [
        ("$D/a[@k = '3']", "the index @k", 10),
        ("$D/a[@j = '3']", "full scan", 100),
        ("sum($D/a/@k, ())", "cached projection", 100),
        ("count($D)", "document names only", 100),
    ] {
        let summary = replica.answer(&request(fragment, Output::Estimate), 100).summary;
        assert_eq!((summary.found_by.as_str(), summary.expected_documents), (found_by, Some(expected)), "{fragment}");
    }
    assert_eq!(replica.executor.caches().counters.fragment_documents.load(Ordering::Relaxed), 0);
}

#[test]
fn shards_can_be_read_in_any_order_and_unread_ones_do_not_run_far() {
    let replica = numbers(1_000);
    let shards = (0..8).map(|_| replica.ready(1_000)).collect();
    let mut streams = replica.start(&request("$D", DOCUMENTS), shards);
    let last = block_on_stream(streams.pop().unwrap());
    assert_eq!(last.map(|part| part.unwrap().documents.len()).sum::<usize>(), 1_000);
    assert!(replica.executor.caches().counters.fragment_documents.load(Ordering::Relaxed) < 2_000);
}

#[test]
fn both_sides_of_a_join_within_the_shard_are_the_same_nodes() {
    let joined = phoenixmldb_xquery::distribute::joined_variable(0);
    let fragment = format!("for $a in $D/a return count(${joined}/a[. << $a or . is $a])");
    let mut replica = numbers(3);
    let request = FragmentRequest { joined: vec!["c".to_owned()], ..request(&fragment, Output::Items) };
    assert_eq!(replica.answer(&request, 3).result.unwrap(), "1;2;3;");
    replica.write(0, Some("<a/>"));
    assert_eq!(replica.answer(&request, 4).result.unwrap(), "1;2;3;");
}

#[test]
fn a_shard_with_a_key_like_1_point_0_declines_a_self_join() {
    let joined = phoenixmldb_xquery::distribute::joined_variable(0);
    let mut replica = Replica::with_indexes(&["k"], false).with_documents(50, |number| format!(r#"{{"k": {number}}}"#));
    let join = |key: &str| {
        let fragment = format!("for $a in $D/map[k = '{key}'] return count(${joined}/map[k = $a/k])");
        FragmentRequest { joined: vec!["c".to_owned()], ..request(&fragment, Output::Items) }
    };
    assert_eq!(replica.answer(&join("1"), 50).result.unwrap(), "1;");
    replica.write(0, Some(r#"{"k": 99.0}"#));
    for key in ["1", "99"] {
        assert_eq!(replica.answer(&join(key), 51).result.unwrap_err(), "FODC0002", "{key}");
    }
}

struct PanickingKv;

impl Kv for PanickingKv {
    fn snapshot(&self) -> Box<dyn Snapshot + '_> {
        panic!("nobody has foreseen this")
    }

    fn write(&self, _: Batch) -> Result<(), KvError> {
        Ok(())
    }

    fn flush(&self) -> Result<(), KvError> {
        Ok(())
    }
}

#[test]
fn a_panic_fails_only_its_shard_and_frees_its_slot() {
    let replica = numbers(1);
    let broken = || ReadyReplica { kv: Arc::new(PanickingKv), ..replica.ready(1) };
    let streams = replica.start(&request("count($D)", Output::Items), vec![broken(), replica.ready(1)]);
    let parts: Vec<_> = streams.into_iter().flat_map(block_on_stream).collect();
    let [Err(TransportError::Failed(reason)), Ok(_)] = &parts[..] else { panic!("{parts:?}") };
    assert!(reason.contains("nobody has foreseen this"), "{reason}");
    let _runtime = RUNTIME.enter();
    let scan =
        replica.executor.scan(replica.executor.reader(broken(), PLACE.1, &phoenixmldb_types::Visibility::ALL), None);
    assert!(matches!(block_on_stream(scan).collect::<Vec<_>>()[..], [Err(TransportError::Failed(_))]));
    let page = phoenixmldb_types::exposition::text(&replica.executor.metrics());
    assert!(page.contains("\nphoenixmldb_fragments_running 0\n"), "{page}");
}
