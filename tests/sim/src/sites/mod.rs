//! Two clusters, of which one is the standby of the other: the first copy, a switchover, a promotion and a failback, each during
//! crashes, partitions and splits.

#![allow(clippy::unwrap_used)] // a step that fails is a failed run

mod faults;
mod pair;
mod workload;

use crate::api::{put_request, write_id};
use crate::history::History;
use crate::invariants::replicas;
use crate::monitor::check_postings;
use crate::panics;
use crate::run::in_simulated_time;
use crate::scenarios::steps;
use crate::world::{CONTAINER, LISTS_CONTAINER};
use pair::{Pair, until};
use phoenixmldb_proto::v1::{self, Consistency};
use phoenixmldb_raft::testing::Dice;
use phoenixmldb_types::ShardId;
use phoenixmldb_types::site::Phase;
use serde::Serialize;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::time::sleep;

/// How long the clients work between two steps, in milliseconds.
const STAY_MS: (u64, u64) = (500, 2_000);

/// Longer than the locks of a dead coordinator stay, during several rounds of the standby.
const ABANDONED_LOCK_LIFE: Duration = Duration::from_secs(4);

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Trouble {
    /// Nothing fails, but the calls between the nodes of the first site are slow.
    SlowShards,
    Faults,
}

#[derive(Default, Debug, Serialize)]
pub struct Report {
    pub seed: u64,
    pub transfers: u64,
    pub standby_reads: u64,
    pub faults: u64,
    pub splits: u64,
    pub kept_containers: u32,
    pub violations: Vec<String>,
}

#[must_use]
pub fn run(seed: u64, trouble: Trouble, verbose: bool) -> Report {
    play(seed, verbose, |pair| story(pair, seed, trouble))
}

/// The standby must wait for a transaction that has committed, and whose locks are still there.
#[must_use]
pub fn abandoned_commit() -> Report {
    play(1, false, |pair| async move {
        let (primary, shards) = (&pair.sites[0], [ShardId(0), ShardId(1)]);
        pair.follow(1, false).await;
        let name = steps::store_on(primary, shards[1]).await;
        pair.catch_up().await;
        steps::decide(primary, steps::prepare(primary, &name, &shards).await).await;
        sleep(ABANDONED_LOCK_LIFE).await;
        pair.catch_up().await;
        let expected = pair.contents(0, Consistency::Strong, None).await;
        assert!(!expected.contains_key(&(CONTAINER, name)), "the deletion has not committed");
        assert_eq!(pair.contents(1, Consistency::Stale, None).await, expected);
        Report::default()
    })
}

fn play<Fut: Future<Output = Report>>(seed: u64, verbose: bool, script: impl FnOnce(Arc<Pair>) -> Fut) -> Report {
    let history = || Arc::new(History::new(verbose));
    let failures = || panics::take().into_iter().map(|panic| format!("sites: {panic}"));
    let work = || in_simulated_time(seed, async { script(Pair::start(seed, history()).await).await });
    let mut report = catch_unwind(AssertUnwindSafe(work)).unwrap_or_else(|_| Report { seed, ..Report::default() });
    report.violations.extend(failures());
    report
}

async fn story(pair: Arc<Pair>, seed: u64, trouble: Trouble) -> Report {
    let mut dice = Dice::new(seed ^ 0x51_7e);
    let switches_first = dice.chance(500);
    let mut stay = || sleep(Duration::from_millis(dice.between(STAY_MS.0, STAY_MS.1)));
    workload::open_accounts(&pair).await;
    pair.put(LISTS_CONTAINER, "kept", "<d><v>common</v></d>").await;
    let calm = Arc::new(AtomicBool::new(false));
    let disturbers = faults::start(&pair, seed, trouble, &calm);
    let reader = tokio::spawn(workload::read_standby(pair.clone(), seed));

    let mut clients = workload::start(&pair, seed, 0).await;
    pair.follow(1, false).await;
    pair.catch_up().await;
    stay().await;
    if switches_first {
        switch_over(&pair, 1).await;
        stay().await;
        clients.finish().await;
        clients = workload::start(&pair, seed, 1).await;
        stay().await;
    }
    promote(&pair, clients).await;

    let clients = workload::start(&pair, seed, 2).await;
    stay().await;
    let kept_containers = fail_back(&pair).await;
    stay().await;
    if !switches_first {
        switch_over(&pair, 2).await;
        stay().await;
    }
    clients.finish().await;
    calm.store(true, Ordering::Relaxed);
    futures::future::join_all(disturbers).await;
    check_end(&pair).await;
    reader.abort();

    let splits = pair.sites[pair.primary()].map().shards.shards.len() as u64 - u64::from(pair.sites[0].config.shards);
    let mut violations = pair.history.summary().2;
    violations.extend(pair.sites.iter().flat_map(|site| site.faults.lock().clone()));
    let [transfers, standby_reads, faults] =
        [&pair.transfers, &pair.standby_reads, &pair.faults].map(|count| count.load(Ordering::Relaxed));
    Report { seed, transfers, standby_reads, faults, splits, kept_containers, violations }
}

/// A write that is repeated on the other site must not be applied again.
async fn switch_over(pair: &Pair, session: u128) {
    let request = v1::PutDocumentRequest {
        write_id: Some(write_id(session, 1)),
        ..put_request(LISTS_CONTAINER, &format!("once{session}"), "<d><v>once</v></d>")
    };
    let put = || until("a put", || async { pair.api(pair.primary()).put(request.clone()).await });
    let (before, former) = (put().await.version, pair.primary());
    pair.history.note("operator: switchover");
    let takeovers = pair.sites[former].map().site.takeovers;
    until("the switchover", || async {
        if pair.sites[former].map().site.takeovers > takeovers && pair.primary() != former {
            return Ok(());
        }
        // A request that is sent after the roles have moved would move them back.
        let site = pair.sites[former].map().site.clone();
        let safe_time = pair.sites[1 - former].map().site.standby.as_ref().and_then(|standby| standby.safe_time);
        if let Some(drained_at) = site.fence.as_ref().and_then(|fence| fence.drained_at) {
            assert!(safe_time <= Some(drained_at), "the standby has passed the end of the drain, and cannot take over");
        }
        let is_idle = site.fence.is_none() && site.hold.as_ref().is_some_and(|hold| hold.switchover_ms.is_none());
        let answer = if is_idle { Some(pair.api(former).switch_over().await) } else { None };
        Err(format!("{answer:?}"))
    })
    .await;
    assert_eq!(put().await.version, before, "a write was applied again after the switchover");
}

/// Loses the site of the primary while clients write there.
async fn promote(pair: &Pair, clients: workload::Clients) {
    pair.catch_up().await;
    let (former, standby) = (pair.primary(), 1 - pair.primary());
    pair.history.note("the sites are cut off from each other");
    pair.cuts.fetch_add(1, Ordering::Relaxed);
    clients.finish().await;
    pair.put(LISTS_CONTAINER, "kept", "<d><v>divergent</v></d>").await;
    pair.put(LISTS_CONTAINER, "lost", "<d><v>divergent</v></d>").await;

    pair.history.note("operator: promote");
    until("the promotion", || async {
        if pair.sites[standby].map().site.standby.is_none() {
            return Ok(());
        }
        Err(format!("{:?}", pair.api(standby).promote().await))
    })
    .await;
    let at = pair.sites[standby].map().shards.losses.last().unwrap().intact_until;
    let expected = pair.contents(former, Consistency::Strong, Some(at.0)).await;
    let mut found = pair.contents(standby, Consistency::Strong, None).await;
    // A later purge has removed its document from the past of the former primary too.
    found.retain(|key, _| expected.contains_key(key) || !key.1.starts_with(workload::PURGED));
    assert_eq!(found, expected, "after the promotion at {at:?}");
    pair.cuts.fetch_sub(1, Ordering::Relaxed);
}

/// Returns how many containers were not copied again.
async fn fail_back(pair: &Pair) -> u32 {
    let former = 1 - pair.primary();
    pair.history.note("operator: follow the promoted cluster");
    assert!(pair.follow(former, false).await.must_save);
    let has_diverged = || {
        let standby = pair.sites[former].map().site.standby.clone();
        std::future::ready(standby.filter(|it| matches!(it.phase, Phase::Diverged(_))).ok_or("it is still a primary"))
    };
    until("the stop of the former primary", has_diverged).await;
    let unsaved = pair.contents(former, Consistency::Stale, None).await;
    assert!(unsaved.contains_key(&(LISTS_CONTAINER, "lost".to_owned())), "the divergent writes cannot be saved");
    let kept = pair.follow(former, true).await.kept_containers;
    pair.catch_up().await;
    kept
}

async fn check_end(pair: &Pair) {
    let (primary, standby) = (pair.primary(), 1 - pair.primary());
    until("the splits", || async {
        pair.catch_up().await;
        let [ours, theirs] = [primary, standby].map(|site| pair.sites[site].map().shards.clone());
        let is_mirrored =
            ours.shards.iter().all(|one| theirs.shards.iter().any(|it| it.range.first == one.range.first));
        (is_mirrored && ours.splits.is_empty() && theirs.splits.is_empty()).then_some(()).ok_or((ours, theirs))
    })
    .await;
    let expected = pair.contents(primary, Consistency::Strong, None).await;
    assert_eq!(pair.contents(standby, Consistency::Stale, None).await, expected, "the standby differs at the end");
    for (site, world) in pair.sites.iter().enumerate() {
        let query =
            "count(collection('lists')/d[v = 'common']) || ' ' || count(collection('lists')/d[v = 'divergent'])";
        let found =
            until("an index query", || async { pair.api(site).query_as(query, Consistency::Stale).await }).await;
        assert_eq!(found[0].text, "1 0", "the index of site {site}");
        check_postings(world).unwrap();
        let mut placed = world.map().shards.shards.clone();
        while let Err(how) = replicas::check(world).await {
            // After a split, a site with a spare node moves replicas, and the one that was asked may have left.
            let before = std::mem::replace(&mut placed, world.map().shards.shards.clone());
            assert_ne!(placed, before, "{how}");
        }
    }
}
