//! Transactions while nodes are killed: no money is lost or made, and every commit has a known outcome.

#![allow(clippy::unwrap_used, clippy::print_stdout)] // a step that fails is a failed test; the tests print figures

use phoenixmldb_client::v1::{Consistency, ContainerOptions, QueryOptions};
use phoenixmldb_client::{Client, ClientError, ClusterClientOptions, Code, Transaction, TransactionOptions};
use phoenixmldb_cluster_tests::{
    LONG_TIMEOUTS, cli, client_without_retries, formed, healthy, is_long_run, ok, stored, turn, until,
};
use phoenixmldb_local::LocalCluster;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;
use tokio::task::JoinHandle;
use tokio::time::Instant;

/// Accounts, and the money that each has at first.
const ACCOUNTS: u64 = 16;
const OPENING_BALANCE: u64 = 100;

fn account(number: u64) -> String {
    format!("{number:02}.xml")
}

/// The sums that were read.
#[derive(Default)]
struct Sums {
    /// The number of right sums, by the way in which they were read.
    right: [AtomicU64; 4],
    wrong: std::sync::Mutex<Vec<String>>,
}

impl Sums {
    fn count(&self) -> u64 {
        let right: u64 = self.right.iter().map(|count| count.load(Ordering::Relaxed)).sum();
        right + self.wrong.lock().unwrap().len() as u64
    }
}

/// The transfers of one worker, by their outcome.
#[derive(Default)]
struct Transfers {
    acknowledged: BTreeSet<String>,
    refused: BTreeSet<String>,
    unknown: BTreeSet<String>,
}

/// Moves money between random accounts until told to stop. Every transfer also writes its own document.
fn move_money(client: Client, worker: usize, stop: Arc<AtomicBool>) -> JoinHandle<Transfers> {
    tokio::spawn(async move {
        let mut done = Transfers::default();
        for number in 0.. {
            if stop.load(Ordering::Relaxed) {
                break;
            }
            let name = format!("{worker}-{}-{number}", rand::random::<u32>());
            let (from, to) = (rand::random_range(0..ACCOUNTS), rand::random_range(0..ACCOUNTS));
            let amount = rand::random_range(1..20);
            if from == to {
                continue;
            }
            let moved = transfer(&client, &name, from, to, amount).await;
            match moved {
                Ok(true) => drop(done.acknowledged.insert(name)),
                Ok(false) => drop(done.refused.insert(name)),
                Err(error) => match error.code() {
                    Some(Code::OutcomeUnknown) | None => drop(done.unknown.insert(name)),
                    Some(_) => drop(done.refused.insert(name)),
                },
            }
        }
        done
    })
}

async fn balance(txn: &Transaction, number: u64) -> Result<u64, ClientError> {
    let found = txn.get("bank", &account(number)).await.map_err(nothing_happened)?;
    let text = String::from_utf8(found.content.to_vec()).unwrap();
    Ok(text["<account><balance>".len()..].split('<').next().unwrap().parse().unwrap())
}

/// Returns false if the account has too little money. After any error but an unknown outcome, nothing has happened.
async fn transfer(client: &Client, name: &str, from: u64, to: u64, amount: u64) -> Result<bool, ClientError> {
    let txn = client.begin(TransactionOptions::default()).await.map_err(nothing_happened)?;
    let (has, gets) = (balance(&txn, from).await?, balance(&txn, to).await?);
    if has < amount {
        return Ok(false);
    }
    let text = |balance: u64| format!("<account><balance>{balance}</balance></account>");
    txn.put("bank", &account(from), text(has - amount)).await.map_err(nothing_happened)?;
    txn.put("bank", &account(to), text(gets + amount)).await.map_err(nothing_happened)?;
    let note = format!("<transfer from='{from}' to='{to}' amount='{amount}'/>");
    txn.put("transfers", name, note).await.map_err(nothing_happened)?;
    txn.commit().await?;
    Ok(true)
}

/// An answer that is lost before the commit cannot leave the outcome open.
fn nothing_happened(error: ClientError) -> ClientError {
    match error {
        error @ ClientError::Refused { .. } => error,
        error => {
            let error = phoenixmldb_client::PublicError::new(Code::TxnAborted, error.to_string());
            ClientError::Refused { error: Box::new(error), node: String::new(), attempts: 1 }
        }
    }
}

/// Adds up all accounts again and again until told to stop.
fn add_accounts_up(client: Client, way: usize, sums: Arc<Sums>, stop: Arc<AtomicBool>) -> JoinHandle<()> {
    tokio::spawn(async move {
        let strong = || QueryOptions { consistency: Consistency::Strong.into(), ..QueryOptions::default() };
        while !stop.load(Ordering::Relaxed) {
            let sum = match way {
                // Strong on the shards, strong over fetched documents, with the default consistency, and in a
                // transaction.
                0 => sum_of(client.query_with("sum(collection('bank')/account/balance)", Vec::new(), strong()).await),
                1 => {
                    let query = "let $c := collection('bank') return sum(for $a in $c order by document-uri($a) return $a//balance)";
                    sum_of(client.query_with(query, Vec::new(), strong()).await)
                }
                2 => sum_of(client.query("sum(collection('bank')/account/balance)").await),
                _ => sum_in_transaction(&client).await,
            };
            match sum {
                // No answer, because a shard has no leader at the moment.
                None => {}
                Some(sum) if sum == ACCOUNTS * OPENING_BALANCE => drop(sums.right[way].fetch_add(1, Ordering::Relaxed)),
                Some(sum) => sums.wrong.lock().unwrap().push(format!("way {way} found {sum}")),
            }
        }
    })
}

/// The sum, or `None` if the query failed. The test checks at the end that there were enough sums.
fn sum_of(result: Result<phoenixmldb_client::query::QueryResult, ClientError>) -> Option<u64> {
    Some(result.ok()?.items[0].text.parse().unwrap())
}

/// Reads the accounts one by one in a transaction.
async fn sum_in_transaction(client: &Client) -> Option<u64> {
    let options = TransactionOptions { read_only: true, ..TransactionOptions::default() };
    let txn = client.begin(options).await.ok()?;
    let mut sum = 0;
    for number in 0..ACCOUNTS {
        let found = txn.get("bank", &account(number)).await;
        if let Err(error) = &found {
            assert_ne!(error.code(), Some(Code::DocumentNotFound), "an account is always there");
        }
        let text = String::from_utf8(found.ok()?.content.to_vec()).unwrap();
        sum += text["<account><balance>".len()..].split('<').next().unwrap().parse::<u64>().unwrap();
    }
    Some(sum)
}

/// Kills: three by default, twenty with `PHOENIXMLDB_LONG=1`.
fn rounds() -> usize {
    if is_long_run() { 20 } else { 3 }
}

/// Fewest sums to read in each round.
fn sums_per_round() -> u64 {
    if is_long_run() { 500 } else { 100 }
}

async fn open_accounts(cluster: &mut LocalCluster) -> Client {
    let client = formed(cluster).await;
    for container in ["bank", "transfers"] {
        client.create_container(container, ContainerOptions::default(), false).await.unwrap();
    }
    for number in 0..ACCOUNTS {
        let text = format!("<account><balance>{OPENING_BALANCE}</balance></account>");
        client.put_document("bank", &account(number), text).await.unwrap();
    }
    // Before every account is resolved everywhere, a stale read may miss some.
    let stale = QueryOptions { consistency: Consistency::Stale.into(), ..QueryOptions::default() };
    for node in &cluster.nodes {
        let only = client_without_retries(vec![node.client.clone()]);
        until("all accounts are resolved", || async {
            let counted = only.query_with("count(collection('bank')/account)", Vec::new(), stale.clone()).await;
            counted.is_ok_and(|found| found.items[0].text == ACCOUNTS.to_string())
        })
        .await;
    }
    client
}

/// Checks that the stored transfers match the answers that clients got, and that the balances match the transfers.
async fn check_books(client: &Client, told: &[Transfers]) {
    let found = client.query_with(
        "for $t in collection('transfers') return concat(document-uri($t), ' ', $t/transfer/@from, ' ', $t/transfer/@to, ' ', $t/transfer/@amount)",
        Vec::new(),
        QueryOptions { max_results: 1_000_000, consistency: Consistency::Strong.into(), ..QueryOptions::default() },
    );
    let mut applied: BTreeMap<String, (u64, u64, u64)> = BTreeMap::new();
    for item in found.await.unwrap().items {
        let parts: Vec<&str> = item.text.split(' ').collect();
        let number = |index: usize| parts[index].parse::<u64>().unwrap();
        let name = parts[0].rsplit('/').next().unwrap().to_owned();
        applied.insert(name, (number(1), number(2), number(3)));
    }
    let (mut acknowledged, mut unknown) = (0, 0);
    for worker in told {
        for name in &worker.acknowledged {
            assert!(applied.contains_key(name), "transfer {name} was acknowledged and is not there");
        }
        for name in &worker.refused {
            assert!(!applied.contains_key(name), "transfer {name} was refused and has happened");
        }
        acknowledged += worker.acknowledged.len();
        unknown += worker.unknown.len();
    }
    println!("{acknowledged} transfers acknowledged, {unknown} unknown, {} applied", applied.len());
    assert!(applied.len() <= acknowledged + unknown);
    let mut balances = vec![OPENING_BALANCE as i64; ACCOUNTS as usize];
    for (from, to, amount) in applied.values() {
        balances[*from as usize] -= *amount as i64;
        balances[*to as usize] += *amount as i64;
    }
    for (number, balance) in (0..).zip(&balances) {
        let text = stored(client, "bank", &account(number)).await.unwrap();
        assert_eq!(text, format!("<account><balance>{balance}</balance></account>"), "account {number}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn transfers_conserve_money_while_nodes_are_killed() {
    let _turn = turn().await;
    let folder = tempfile::tempdir().unwrap();
    let mut cluster = LocalCluster::combined(folder.path(), 3, LONG_TIMEOUTS).unwrap();
    let client = open_accounts(&mut cluster).await;
    let sums = Arc::new(Sums::default());
    let mut told = Vec::new();
    for round in 0..rounds() {
        let stop = Arc::new(AtomicBool::new(false));
        let movers: Vec<_> = (0..4).map(|worker| move_money(client.clone(), worker, stop.clone())).collect();
        let adders: Vec<_> =
            (0..4).map(|way| add_accounts_up(client.clone(), way, sums.clone(), stop.clone())).collect();
        tokio::time::sleep(Duration::from_millis(1_000)).await;
        let victim = rand::random_range(0..3);
        cluster.nodes[victim].kill().unwrap();
        // Enough for elections, and for some work on the nodes that are left.
        tokio::time::sleep(Duration::from_millis(3_000)).await;
        cluster.nodes[victim].start().unwrap();
        tokio::time::sleep(Duration::from_millis(1_000)).await;
        let enough = (round as u64 + 1) * sums_per_round();
        until("enough sums are read", || async { sums.count() >= enough }).await;
        stop.store(true, Ordering::Relaxed);
        for mover in movers {
            told.push(mover.await.unwrap());
        }
        for adder in adders {
            adder.await.unwrap();
        }
        assert_eq!(*sums.wrong.lock().unwrap(), Vec::<String>::new(), "round {round}");
        healthy(&client).await;
    }
    let right: Vec<u64> = sums.right.iter().map(|count| count.load(Ordering::Relaxed)).collect();
    println!("{} rounds, sums by way {right:?}, all of them right", rounds());
    assert!(right.iter().all(|count| *count > 0), "sums are read in every way: {right:?}");
    until("no lock is left", || async {
        client.list_transactions(false).await.is_ok_and(|left| left.transactions.iter().all(|info| info.locks == 0))
    })
    .await;
    check_books(&client, &told).await;
    let checked = ok(&cli(&cluster.endpoints(), &["check", "--shards"]));
    assert_eq!(checked.matches("3 equal").count(), 16, "{checked}");
}

/// The final state of a transaction. Asks until it is known.
async fn outcome(client: &Client, id: &str) -> String {
    let known = std::sync::Mutex::new(String::new());
    until("the outcome is known", || async {
        let state = client.get_transaction(id, true).await.map(|info| info.state).unwrap_or_default();
        let is_final = ["committed", "aborted"].contains(&state.as_str());
        *known.lock().unwrap() = state;
        is_final
    })
    .await;
    known.into_inner().unwrap()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn commits_of_a_killed_coordinator_have_a_known_outcome() {
    let _turn = turn().await;
    let folder = tempfile::tempdir().unwrap();
    let mut cluster = LocalCluster::combined(folder.path(), 3, LONG_TIMEOUTS).unwrap();
    let client = open_accounts(&mut cluster).await;
    for round in 0..3usize {
        let victim = round % 3;
        let others: Vec<String> = cluster.nodes.iter().map(|node| node.client.clone()).collect();
        let others: Vec<String> = (0..3).filter(|index| *index != victim).map(|index| others[index].clone()).collect();
        let through = Client::new(ClusterClientOptions {
            nodes: vec![cluster.nodes[victim].client.clone()],
            no_discovery: true,
            ..ClusterClientOptions::default()
        })
        .unwrap();
        let mut commits = Vec::new();
        for number in 0..24 {
            let txn = through.begin(TransactionOptions::default()).await.unwrap();
            for side in ["a", "b", "c"] {
                txn.put("transfers", &format!("k{round}-{number}{side}"), format!("<k>{number}</k>")).await.unwrap();
            }
            commits.push((number, txn.id().to_owned(), txn));
        }
        let mut running = Vec::new();
        for (number, id, txn) in commits {
            running.push(tokio::spawn(async move { (number, id, txn.commit().await) }));
        }
        // Kills the node early, in the middle and late during the commits.
        tokio::time::sleep(Duration::from_millis(20 << (2 * round))).await;
        cluster.nodes[victim].kill().unwrap();
        let killed = Instant::now();
        let left = phoenixmldb_cluster_tests::client(others);
        let watcher = tokio::spawn({
            let left = left.clone();
            async move {
                until("no lock is left", || async {
                    let listed = left.list_transactions(false).await;
                    listed.is_ok_and(|listed| listed.transactions.iter().all(|info| info.locks == 0))
                })
                .await;
                killed.elapsed()
            }
        });
        let (mut committed, mut aborted) = (0, 0);
        for commit in running {
            let (number, id, answer) = commit.await.unwrap();
            // A client that lost its answer can ask any other node, and that answer is final.
            let known = outcome(&left, &id).await;
            if answer.is_ok() {
                assert_eq!(known, "committed", "{id} was acknowledged");
            }
            let mut there = 0;
            for side in ["a", "b", "c"] {
                there += usize::from(stored(&left, "transfers", &format!("k{round}-{number}{side}")).await.is_some());
            }
            assert_eq!(there, if known == "committed" { 3 } else { 0 }, "{id} is {known}");
            if known == "committed" { committed += 1 } else { aborted += 1 }
        }
        let gone = watcher.await.unwrap();
        println!(
            "round {round}: {committed} committed, {aborted} aborted, no lock {} ms after the kill",
            gone.as_millis()
        );
        cluster.nodes[victim].start().unwrap();
        healthy(&client).await;
    }
}
