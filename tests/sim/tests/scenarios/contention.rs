//! Writers that want the same documents take turns, and a snapshot's round trips do not grow with its reads.

use super::{LIMIT, begin_replacing, coordinator, eventually, leader, propose, put, shard_of, text, with_cluster};
use futures::future::join_all;
use phoenixmldb_coordinator::{BeginRequest, CoordinatorError, Isolation, Retry};
use phoenixmldb_query::QueryCoordinator;
use phoenixmldb_raft::testing::Weather;
use phoenixmldb_shard::limits::COMMIT_PHASE_MS;
use phoenixmldb_shard::txn::{TxnCommand, TxnStatus};
use phoenixmldb_shard::{Outcome, meta};
use phoenixmldb_sim::world::{CONTAINER, World};
use phoenixmldb_types::{Code, GroupId, TxnHandle};
use std::time::Duration;
use tokio::time::{Instant, sleep};

const REQUEST: BeginRequest =
    BeginRequest { isolation: Isolation::Snapshot, timeout: Duration::from_secs(60), read_only: false };

async fn store(here: &QueryCoordinator, name: &str) {
    eventually(|| async { here.put_document(put(CONTAINER, name, "<n>0</n>", true), LIMIT).await.ok() }).await;
}

async fn begin(here: &QueryCoordinator, retry: Retry) -> TxnHandle {
    here.begin_attempt(REQUEST, retry, REQUEST.timeout).await.unwrap().handle
}

async fn add_one(here: &QueryCoordinator, txn: TxnHandle, name: &str) -> Result<(), CoordinatorError> {
    let xml = here.get_in(txn, CONTAINER, name, LIMIT).await?.document.unwrap().1.unwrap().to_xml().unwrap();
    let value: u64 = xml.trim_matches(|c: char| !c.is_ascii_digit()).parse().unwrap();
    here.put_in(txn, put(CONTAINER, name, &format!("<n>{}</n>", value + 1), true), LIMIT).await.map(drop)
}

#[derive(Clone, Copy)]
struct Increment {
    think_ms: u64,
    for_update: bool,
}

impl Increment {
    /// Retries without a pause, and returns the number of attempts.
    async fn run(self, here: &QueryCoordinator, names: &[&str]) -> usize {
        let mut retry = Retry::Announced;
        for attempt in 1..20 {
            let txn = begin(here, retry).await;
            let work = async {
                for name in names {
                    if self.for_update {
                        here.lock_in(txn, CONTAINER, name, LIMIT).await?;
                    }
                    add_one(here, txn, name).await?;
                }
                sleep(Duration::from_millis(self.think_ms)).await;
                here.commit(txn, LIMIT).await
            };
            match work.await {
                Ok(_) => return attempt,
                Err(error) => assert_eq!(error.code(), Code::TxnConflict, "{error}"),
            }
            retry = Retry::Of(txn);
        }
        panic!("the transaction starves");
    }
}

fn entries(world: &World, name: &str) -> u64 {
    world.leader_of(GroupId::shard(shard_of(&coordinator(world, 1), name))).unwrap().applied()
}

#[test]
fn writers_in_any_order_commit_within_a_few_attempts() {
    for for_update in [false, true] {
        with_cluster(|world| async move {
            let here = coordinator(&world, 1);
            join_all(["a", "b", "c"].map(|name| store(&here, name))).await;
            let client = |number: usize| {
                let here = coordinator(&world, 1 + number % 4);
                let names = [["a", "b"], ["b", "c"], ["c", "a"]][number % 3];
                async move {
                    for _ in 0..5 {
                        let attempts = Increment { think_ms: 5, for_update }.run(&here, &names).await;
                        assert!(attempts <= 3, "{attempts} attempts");
                    }
                }
            };
            join_all((0..12).map(client)).await;
            for name in ["a", "b", "c"] {
                assert_eq!(text(&here, CONTAINER, name).await.unwrap().as_deref(), Some("<n>40</n>"));
            }
        });
    }
}

#[test]
fn a_long_transaction_commits_beside_puts_and_short_transactions() {
    with_cluster(|world| async move {
        let here = coordinator(&world, 1);
        let other = coordinator(&world, 2);
        store(&here, "a").await;
        let puts = async {
            loop {
                other.put_document(put(CONTAINER, "a", "<n>0</n>", true), REQUEST.timeout).await.unwrap();
                sleep(Duration::from_millis(100)).await;
            }
        };
        let unannounced = async {
            loop {
                let txn = begin(&other, Retry::Unannounced).await;
                add_one(&other, txn, "a").await.unwrap();
                drop(other.commit(txn, LIMIT).await);
                sleep(Duration::from_millis(100)).await;
            }
        };
        let long = Increment { think_ms: 3_000, for_update: false };
        tokio::select! {
            attempts = long.run(&here, &["a"]) => assert_eq!(attempts, 3),
            () = puts => {}
            () = unannounced => {}
        }
    });
}

#[test]
fn a_commit_that_has_lost_writes_no_log_entry() {
    with_cluster(|world| async move {
        let here = coordinator(&world, 1);
        store(&here, "a").await;
        let losers = join_all((0..20).map(|_| begin(&here, Retry::Unannounced))).await;
        store(&here, "a").await;
        let before = entries(&world, "a");
        for txn in losers {
            add_one(&here, txn, "a").await.unwrap();
            assert_eq!(here.commit(txn, LIMIT).await.unwrap_err().code(), Code::TxnConflict);
        }
        assert!(entries(&world, "a") - before <= 4, "only maintenance writes entries");
    });
}

#[test]
fn an_abandoned_reservation_expires_and_its_read_is_validated() {
    with_cluster(|world| async move {
        let here = coordinator(&world, 1);
        store(&here, "a").await;
        store(&here, "b").await;
        let idle = begin(&here, Retry::Unannounced).await;
        here.lock_in(idle, CONTAINER, "a", LIMIT).await.unwrap();
        let begun = Instant::now();
        store(&here, "a").await;
        assert!((1_900..2_200).contains(&begun.elapsed().as_millis()), "{:?}", begun.elapsed());
        add_one(&here, idle, "b").await.unwrap();
        assert_eq!(here.commit(idle, LIMIT).await.unwrap_err().code(), Code::TxnConflict);
    });
}

#[test]
fn a_missing_document_is_reserved_until_its_transaction_ends() {
    with_cluster(|world| async move {
        let here = coordinator(&world, 1);
        store(&here, "a").await;
        let lock = async |txn| here.lock_in(txn, CONTAINER, "new", LIMIT).await.map_err(|error| error.code());
        for commits in [false, true, false] {
            let holder = begin(&here, Retry::Unannounced).await;
            assert_eq!(lock(holder).await, Ok(()));
            assert_eq!(lock(begin(&here, Retry::Unannounced).await).await, Err(Code::TxnConflict));
            assert!(if commits {
                here.commit(holder, LIMIT).await.is_ok()
            } else {
                here.rollback(holder).await.unwrap()
            });
        }
        let reader = here.begin(BeginRequest { read_only: true, ..REQUEST }, LIMIT).await.unwrap().handle;
        assert!(matches!(
            here.lock_in(reader, CONTAINER, "a", LIMIT).await,
            Err(CoordinatorError::TransactionReadOnly { .. })
        ));
    });
}

#[test]
fn a_snapshot_waits_for_a_young_commit_instead_of_pushing_it() {
    with_cluster(|world| async move {
        let here = coordinator(&world, 1);
        store(&here, "a").await;
        let shard = shard_of(&here, "a");
        let (_, TxnCommand::CommitOnePhase { txn, epoch, intents, .. }) = begin_replacing(&here, "a").await else {
            panic!("a commit")
        };
        let deadline = txn.start_ts.plus_ms(COMMIT_PHASE_MS);
        propose(
            &world,
            shard,
            TxnCommand::Prepare { txn, epoch, deadline, participants: vec![shard], intents, stamp: None },
        )
        .await;
        let commit_ts = here.now(LIMIT).await.unwrap();
        let reader = begin(&here, Retry::Unannounced).await;
        let decision = async {
            sleep(Duration::from_millis(300)).await;
            propose(&world, shard, TxnCommand::Decide { txn, commit_ts }).await
        };
        let (found, decided) = tokio::join!(here.get_in(reader, CONTAINER, "a", LIMIT), decision);
        assert_eq!(decided, Outcome::Transaction(TxnStatus::Committed { commit_ts }));
        assert_eq!(found.unwrap().document.unwrap().0.stored.version, commit_ts);
    });
}

#[test]
fn fifty_reads_of_a_followed_shard_take_a_few_round_trips() {
    with_cluster(|world| async move {
        let here = coordinator(&world, 2);
        let names: Vec<String> =
            (0..).map(|n| format!("{n}")).filter(|name| shard_of(&here, name).0 == 0).take(50).collect();
        store(&here, &names[0]).await;
        // A new shard has no read index until its leader has configured it.
        let shard = shard_of(&here, &names[0]);
        eventually(|| async {
            meta::configuration(&*leader(&world, shard).await.replicas.kv().snapshot(), shard).unwrap()
        })
        .await;
        world.network.set_weather(Weather { delay_ms: (10, 10), loss_per_mille: 0, twice_per_mille: 0 });
        let txn = begin(&here, Retry::Unannounced).await;
        let mut remote = 0;
        for name in &names {
            remote += usize::from(
                here.get_in(txn, CONTAINER, name, LIMIT).await.unwrap().served.node != here.router().own().as_str(),
            );
        }
        assert!((2..=6).contains(&remote), "{remote} reads went to the leader");
    });
}

#[test]
fn readers_share_the_entry_that_resolves_a_lock() {
    with_cluster(|world| async move {
        let here = coordinator(&world, 1);
        store(&here, "a").await;
        let txn = super::prepare(&world, "a", &[shard_of(&here, "a")]).await;
        super::decide(&world, txn).await;
        let before = entries(&world, "a");
        assert!(join_all((0..20).map(|_| text(&here, CONTAINER, "a"))).await.iter().all(Result::is_ok));
        let written = entries(&world, "a") - before;
        assert!(written <= 2, "{written} entries");
    });
}

#[test]
fn one_of_two_simultaneous_commits_with_write_skew_succeeds() {
    with_cluster(|world| async move {
        let here = coordinator(&world, 1);
        for round in 0..10 {
            let mut handles = Vec::new();
            for name in ["a", "b"] {
                let txn = here
                    .begin(BeginRequest { isolation: Isolation::Serializable, ..REQUEST }, LIMIT)
                    .await
                    .unwrap()
                    .handle;
                super::ask(&here, txn, "count(collection('sim'))").await.unwrap();
                here.put_in(txn, put(CONTAINER, &format!("{name}{round}"), "<n/>", true), LIMIT).await.unwrap();
                handles.push(txn);
            }
            let results = join_all(handles.into_iter().map(|txn| here.commit(txn, LIMIT))).await;
            assert_eq!(results.iter().flatten().count(), 1, "{results:?}");
        }
    });
}
