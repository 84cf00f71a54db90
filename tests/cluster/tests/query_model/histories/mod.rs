//! Whatever has happened to a container, and whichever access path serves a query, the answer is that of a plain model.
//!
//! | to add | edit |
//! |---|---|
//! | a shape of document, index or query | `grammar.txt` |
//! | a kind of write | `container.rs` |
//! | an operation on history or on a whole container | `lifecycle.rs` |
//! | a way to hide documents | `labels.rs` |
//! | a kind of container or step | this file |
//! | an access path | `access_paths.rs`, and pass its thresholds through the executor's `scaled` |
//!
//! `PHOENIXMLDB_MODEL_RULE=retrieval` takes all queries from that rule of the grammar.

mod access_paths;
mod checks;
mod container;
mod grammar;
mod labels;
mod lifecycle;
mod model;
mod partners;
mod scaled;
mod uniqueness;

use checks::Checks;
use container::{Container, Definition};
use lifecycle::Lifecycle;
use model::Format;
use phoenixmldb_client::{Client, Code, Transaction, TransactionOptions};
use phoenixmldb_cluster_tests::{drill_size, is_long_run, random, turn};
use rand::rngs::SmallRng;
use rand::seq::SliceRandom;
use rand::{RngExt, SeedableRng};
use scaled::ScaledServers;

const XML: Format = Format::Xml { namespace: "" };
const NAMESPACED: Format = Format::Xml { namespace: "urn:d" };

const CONTAINERS: &[Definition] = &[
    Definition { name: "plain", format: XML, shard_key_path: "", starts_indexed: false, is_compact: false },
    Definition { name: "keyed", format: XML, shard_key_path: "/o/@g", starts_indexed: true, is_compact: false },
    Definition { name: "namespaced", format: NAMESPACED, shard_key_path: "", starts_indexed: true, is_compact: true },
    Definition { name: "json", format: Format::Json, shard_key_path: "", starts_indexed: true, is_compact: false },
];

/// Sizes of the document cache, in bytes. With the first, the containers are large and only partly cached. With the
/// second, they are still large, but their values fit. With the third, they are small.
const CACHE_BYTES: [u64; 3] = [48 << 10, 256 << 10, 8 << 20];

/// Each round has one of them. Work never runs on the thread of its connection, always does, or starts over at some point.
const INLINE_BUDGETS: [&str; 4] = ["zero", "random", "unlimited", "random"];

/// Names repeat, so these leave about 110 documents in a container.
const INITIAL_PUTS: usize = 200;

/// Which paths a seed takes depends on the progress of index builds. While one is missing, further seeds run, up to this
/// many comparisons.
const COVERAGE_COMPARISONS_MAX: usize = 12_000;

#[derive(Clone, Copy, Debug)]
enum Step {
    Batch,
    Writes,
    Update,
    BulkUpdate,
    Commit,
    Rollback,
    IndexChange,
    Uniqueness,
    Lifecycle(Lifecycle),
}

/// What each container goes through, in random order: in every round of a long run, and otherwise in every two rounds.
const STEPS: [Step; 9] = {
    use Step::{Batch, BulkUpdate, Commit, IndexChange, Rollback, Uniqueness, Update, Writes};
    [Batch, Writes, Update, BulkUpdate, Commit, Commit, Rollback, IndexChange, Uniqueness]
};

/// False if it has lost to the build of a global index, which is the only other writer.
async fn commit(transaction: Transaction) -> bool {
    let Err(error) = transaction.commit().await else { return true };
    assert!(error.code() == Some(Code::TxnConflict) && error.to_string().contains("a value of the index"), "{error}");
    false
}

async fn take(step: Step, client: &Client, container: &mut Container, checks: &mut Checks) {
    println!("{}: {step:?}", container.definition.name);
    let is_restricted = checks.restricted.is_some();
    if is_restricted {
        container.write_hidden(8).await;
    }
    match step {
        // A hidden document takes its unique values, as documented.
        Step::Uniqueness if is_restricted => {
            let withdrawn = container.withdraw().await;
            checks.of_committed(client, container).await;
            container.publish(withdrawn).await;
        }
        Step::Batch => container.put_batch(30).await,
        Step::Writes => container.write_some(None).await,
        Step::Update => container.update(None).await,
        Step::BulkUpdate => container.bulk_update().await,
        Step::IndexChange => container.change_index().await,
        Step::Uniqueness => container.write_under_unique_index().await,
        Step::Lifecycle(step) => container.undergo(step).await,
        Step::Commit | Step::Rollback => {
            let before = container.documents.clone();
            let transaction =
                checks.restricted.as_ref().unwrap_or(client).begin(TransactionOptions::default()).await.unwrap();
            container.write_some(Some(&transaction)).await;
            container.update(Some(&transaction)).await;
            checks.of_uncommitted(&transaction, container).await;
            let is_committed = match step {
                Step::Commit => commit(transaction).await,
                _ => {
                    transaction.rollback().await.unwrap();
                    false
                }
            };
            if !is_committed {
                container.documents = before;
            }
        }
    }
    checks.of_committed(client, container).await;
    if matches!(step, Step::Uniqueness) && !is_restricted {
        container.drop_unique_index().await;
    }
}

/// Takes a new cluster through one round for each cache size, and one with columns. Each round begins with a restart, and
/// includes a split.
async fn run(seed: u64, has_labels: bool, checks: &mut Checks) {
    let nodes = if seed.is_multiple_of(4) { 3 } else { 1 };
    println!("seed {seed}, nodes: {nodes}");
    let mut random = SmallRng::seed_from_u64(seed);
    let mut servers = ScaledServers::new(nodes);
    let mut containers = Vec::new();
    let mut cache_sizes = CACHE_BYTES;
    cache_sizes.shuffle(&mut random);
    let first_budget = random.random_range(0..INLINE_BUDGETS.len());
    let first_with_columns = if is_long_run() && seed.is_multiple_of(2) { 0 } else { cache_sizes.len() };
    for (round, cache_bytes) in cache_sizes.into_iter().chain([cache_sizes[0]]).enumerate() {
        if round == first_with_columns {
            servers.enable_columns();
        }

        let inline_budget = INLINE_BUDGETS[(round + first_budget) % INLINE_BUDGETS.len()];
        println!("restart with a cache of {cache_bytes} bytes, and the inline budget {inline_budget}");
        servers.restart(cache_bytes, inline_budget).await;
        if containers.is_empty() {
            for definition in CONTAINERS {
                let mut container = Container::create(servers.client(), definition, random.random()).await;
                container.put_batch(INITIAL_PUTS).await;
                containers.push(container);
            }
            partners::create(servers.client(), "keyed").await;
            if has_labels {
                let names = Vec::from_iter(CONTAINERS.iter().map(|it| it.name).chain([partners::CONTAINER]));
                checks.restricted = Some(labels::restrict(servers.client(), &names).await);
                for container in &mut containers {
                    container.write_hidden(INITIAL_PUTS / 4).await;
                }
            }
        }
        let mut steps = Vec::new();
        for target in 0..containers.len() {
            let is_due = |position: &usize| is_long_run() || (round + target + position).is_multiple_of(2);
            steps.extend((0..STEPS.len()).filter(is_due).map(|position| (target, STEPS[position])));
        }
        // Each takes place twice in a short run, and in every round of a long one.
        for (position, step) in Lifecycle::ALL.into_iter().enumerate() {
            if is_long_run() || (round + position).is_multiple_of(2) {
                steps.push((random.random_range(0..containers.len()), Step::Lifecycle(step)));
            }
        }
        steps.shuffle(&mut random);
        let split_position = random.random_range(0..steps.len());
        for (position, (target, step)) in steps.into_iter().enumerate() {
            if position == split_position {
                println!("split");
                servers.split().await;
            }
            if matches!(step, Step::Lifecycle(Lifecycle::Purge)) {
                servers.finish_split().await;
            }
            take(step, servers.client(), &mut containers[target], checks).await;
        }
    }
    servers.finish_split().await;
    for container in &mut containers {
        checks.of_committed(servers.client(), container).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_access_path_gives_the_answers_of_a_plain_model() {
    Box::pin(compare(false, drill_size(1, 12_000))).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_access_path_hides_what_a_restricted_caller_may_not_see() {
    Box::pin(compare(true, drill_size(1, 20_000))).await;
}

/// Runs histories until they have made this many comparisons.
async fn compare(has_labels: bool, wanted: usize) {
    let _turn = turn().await;
    let mut seed = random::seed();
    let mut checks = Checks::default();
    while checks.comparisons.total < wanted
        || (checks.comparisons.total < COVERAGE_COMPARISONS_MAX && !checks.missed_paths().is_empty())
    {
        Box::pin(run(seed, has_labels, &mut checks)).await;
        println!("to repeat this history: PHOENIXMLDB_SEED={seed}\n{checks:?}");
        checks.comparisons.assert_agreement();
        seed = seed.wrapping_add(1);
    }
    let missed = checks.missed_paths();
    assert!(missed.is_empty(), "no query took these access paths: {missed:?}");
    let comparisons = checks.comparisons;
    assert!(comparisons.errors + comparisons.empty < comparisons.total / 3, "too many queries fail or return nothing");
}
