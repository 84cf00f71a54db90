//! A request that has been short runs on the calling thread. Time stands still here, so only other limits interrupt it.

use crate::fixture_test::{Replica, first, request};
use crate::limits::FRAGMENT_BYTES_BUFFERED;
use crate::tuples::RUNS;
use futures::TryStreamExt;
use phoenixmldb_protocol::transport::{FragmentPart, FragmentRequest, Output};
use phoenixmldb_runtime::threads::inline::History;

/// The parts of shards that read at these timestamps, and the documents that this thread has evaluated for them.
async fn run(replica: &Replica, request: &FragmentRequest, timestamps: &[u64]) -> (Vec<Vec<FragmentPart>>, u64) {
    let before = RUNS.get();
    let mut parts = Vec::new();
    for stream in replica.start(request, timestamps.iter().map(|at| replica.ready(*at)).collect()) {
        parts.push(stream.try_collect().await.unwrap());
    }
    (parts, RUNS.get() - before)
}

#[tokio::test(start_paused = true)]
async fn a_page_along_an_index_evaluates_each_candidate_once() {
    let replica = Replica::with_indexes(&["o/v as number"], false)
        .with_documents(200, |number| format!("<o k='{}'><v>{number}</v></o>", number % 3));
    let page = request(&first(10, "for $o in $D/o[@k = '0']", &[("number($o/v)", "descending")], "1"), Output::Keys);
    let before = RUNS.get();
    let mut streams = History::default().attempt(|| replica.start(&page, vec![replica.ready(replica.now)])).unwrap();
    let parts: Vec<FragmentPart> = streams.remove(0).try_collect().await.unwrap();
    let summary = parts.last().unwrap().summary.as_ref().unwrap();
    // The values 199 down to 171.
    assert_eq!((summary.items, summary.documents, RUNS.get() - before), (10, 29, 29));
}

#[tokio::test(start_paused = true)]
async fn the_pool_repeats_only_the_interrupted_shard_and_sends_nothing_twice() {
    let mut replica = Replica::with_indexes(&[], false).with_documents(2, |_| "<o n='1'/>".to_owned());
    let early = replica.now;
    replica.write(2, Some(&format!("<o n='{}'/>", FRAGMENT_BYTES_BUFFERED / 512)));
    let items =
        request("$D/o ! (1 to @n) ! string-join((1 to 10) ! string-join((1 to 10) ! '0123456789'))", Output::Items);
    // The pool notes the duration when its thread has ended.
    while run(&replica, &items, &[early]).await.1 == 0 {}
    let (parts, runs) = run(&replica, &items, &[early, replica.now, early]).await;
    let counts = parts.iter().map(|parts| parts.iter().map(|part| part.items.len()).sum::<usize>());
    assert_eq!((Vec::from_iter(counts), runs), (vec![2, 2 + FRAGMENT_BYTES_BUFFERED / 512, 2], 2 + 3));
}
