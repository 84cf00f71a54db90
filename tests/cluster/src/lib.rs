//! Helpers for the tests with real processes.
//!
//! | file | what |
//! |---|---|
//! | this one | clusters and databases in a temporary folder, commands, waiting |
//! | [`answers`] | results of queries, for comparisons |
//! | [`drills`] | ends the servers that recovery drills have started |
//! | [`hosts`] | several hosts on one machine, and faults of their networks and disks |
//! | `slow_link` | a network link that delays packets |
//! | [`load`] | a light load that checks its own writes |
//! | [`http`] | pages over HTTP |
//! | [`metrics`] | pages of metrics, checked against the rules of their format |
//! | [`recorder`] | keeps what passes on the way to a port |
//! | [`random`] | documents of every shape, from a seed |
//! | [`rounds`] | documents that are replaced round by round |
//! | [`secrets`] | passwords, and clients that sign in |
//! | `wall_clock` | a time of day that a test can set for the processes it starts |
//!
//! The programs are those beside the test's own program. `./check` builds them first.

#![allow(clippy::unwrap_used)] // a step that fails is a failed test
#![allow(missing_docs)] // only our own tests import this crate

pub mod answers;
pub mod drills;
pub mod hosts;
pub mod http;
pub mod load;
pub mod metrics;
pub mod random;
pub mod recorder;
pub mod rounds;
pub mod secrets;
mod slow_link;
pub mod wall_clock;

pub use phoenixmldb_scale::{drill_size, is_ci_run, is_long_run, left_to_ci, left_to_long, skipped};

use phoenixmldb_client::admin_v1::ClusterSnapshot;
use phoenixmldb_client::v1::Consistency;
use phoenixmldb_client::{Client, ClusterClientOptions, Code, RetryPolicy};
use phoenixmldb_local::{LocalCluster, LocalNode, free_ports};
use std::path::Path;
use std::process::{Command, Output};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tokio::sync::{Semaphore, SemaphorePermit};

/// Longer timeouts, for machines that run many tests at once. The long drills use the default ones.
pub const LONG_TIMEOUTS: &[&str] = &["--election-timeout", "400-800ms", "--heartbeat-interval", "100ms"];

/// Election timeouts that a busy machine does not reach, so that only the faults of a test cause elections.
pub const PATIENT_TIMEOUTS: &[&str] = &["--election-timeout", "1000-1500ms", "--heartbeat-interval", "100ms"];

/// The shards of a [`SMALL_CLUSTER`]: one for each of three nodes to lead.
pub const SHARDS: usize = 3;

/// The flags of a cluster with [`PATIENT_TIMEOUTS`] and only [`SHARDS`] shards.
pub const SMALL_CLUSTER: &[&str] =
    &["--election-timeout", "1000-1500ms", "--heartbeat-interval", "100ms", "--shards", "3"];

/// Under `cargo test`, one permit for each cluster test that may run concurrently. More would starve elections of CPU
/// time on a small machine. nextest runs each test in its own process, and `.config/nextest.toml` does the same there.
const CONCURRENT_TESTS: u32 = 3;
static TURNS: Semaphore = Semaphore::const_new(CONCURRENT_TESTS as usize);

/// The pauses between two checks of a condition grow, because a check often starts a process, and competes with what it waits for.
const POLL_PAUSE_MIN: Duration = Duration::from_millis(20);
const POLL_PAUSE_MAX: Duration = Duration::from_millis(250);

/// Waits until the test may start its processes, next to those of other tests.
pub async fn turn() -> SemaphorePermit<'static> {
    TURNS.acquire().await.unwrap()
}

/// Waits until no other cluster test runs. Only for long runs, which may assert on latency, rates or elections.
pub async fn alone() -> SemaphorePermit<'static> {
    TURNS.acquire_many(CONCURRENT_TESTS).await.unwrap()
}

/// [`alone`] in a long run, and otherwise [`turn`].
pub async fn turn_or_alone_if_long() -> SemaphorePermit<'static> {
    if is_long_run() { alone().await } else { turn().await }
}

/// A client with the default retry policy.
#[must_use]
pub fn client(nodes: Vec<String>) -> Client {
    Client::new(ClusterClientOptions { nodes, ..ClusterClientOptions::default() }).unwrap()
}

/// Options for one attempt per call. Discovery is off, because that attempt could go to a node that the test has stopped.
#[must_use]
pub fn without_retries(nodes: Vec<String>) -> ClusterClientOptions {
    let retry_policy = RetryPolicy { max_retries: 0, ..RetryPolicy::default() };
    ClusterClientOptions { nodes, retry_policy, no_discovery: true, ..ClusterClientOptions::default() }
}

/// A client that makes one attempt per call, on one of these nodes.
#[must_use]
pub fn client_without_retries(nodes: Vec<String>) -> Client {
    Client::new(without_retries(nodes)).unwrap()
}

/// The newest text of a document. `None`: there is no such document.
pub async fn stored(client: &Client, container: &str, name: &str) -> Option<String> {
    match client.get_document(container, name, Consistency::Strong).await {
        Ok(found) => Some(String::from_utf8(found.content.to_vec()).unwrap()),
        Err(error) if error.code() == Some(Code::DocumentNotFound) => None,
        Err(error) => panic!("{error}"),
    }
}

/// The status that the documentation shows, with this cluster id and with the control leader that `status` names.
/// Normally the first node leads a new cluster, but a slow machine can delay it for longer than an election timeout.
#[must_use]
pub fn documented_status(cluster: &str, status: &str) -> String {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../golden/status.txt");
    let golden = std::fs::read_to_string(path).unwrap().replace("my-cluster", cluster);
    let leader = status.lines().find_map(|line| line.strip_prefix("Leader: ")).unwrap_or("node1");
    let led_by = golden.replace("Leader: node1", &format!("Leader: {leader}")).replace("(leader)", "(follower)");
    led_by.replace(&format!("{leader}: healthy (follower)"), &format!("{leader}: healthy (leader)"))
}

/// Starts a single database in `folder`. Returns it with a client.
pub async fn single(folder: &Path) -> (LocalNode, Client) {
    single_with(folder, &[]).await
}

/// As [`single`], with only two shards.
pub async fn small_single(folder: &Path) -> (LocalNode, Client) {
    single_with(folder, &["--shards", "2"]).await
}

/// As [`single`], with more flags.
pub async fn single_with(folder: &Path, flags: &[&str]) -> (LocalNode, Client) {
    let port = free_ports(1).unwrap()[0];
    let mut node = LocalNode::single(folder, port).unwrap();
    node.add_args(flags);
    node.start().unwrap();
    let client = client(vec![node.client.clone()]);
    phoenixmldb_local::wait_for(&client, "health", is_settled).await.unwrap();
    (node, client)
}

/// Runs `phoenixmldb-cluster` against these nodes.
#[must_use]
pub fn cli(endpoints: &[String], args: &[&str]) -> Output {
    cli_command(endpoints, args).output().unwrap()
}

/// The command that [`cli`] runs.
#[must_use]
pub fn cli_command(endpoints: &[String], args: &[&str]) -> Command {
    let program = phoenixmldb_local::sibling("phoenixmldb-cluster").unwrap();
    let mut command = Command::new(program);
    // Keeps the contexts of the person who runs the tests out of them.
    let contexts = std::env::temp_dir().join(format!("phoenixmldb-tests-{}.toml", std::process::id()));
    command.args(args).env("PHOENIXMLDB_ENDPOINTS", endpoints.join(",")).env("PHOENIXMLDB_CONTEXTS", contexts);
    command
}

/// Returns the standard output of a command that has to succeed.
#[must_use]
pub fn ok(output: &Output) -> String {
    let (out, err) = (String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
    assert!(output.status.success(), "exit {:?}\n{out}\n{err}", output.status.code());
    out.into_owned()
}

/// Returns the exit code and the standard error of a command that has to fail.
#[must_use]
pub fn refused(output: &Output) -> (i32, String) {
    assert!(!output.status.success(), "it should have failed: {}", String::from_utf8_lossy(&output.stdout));
    (output.status.code().unwrap_or(-1), String::from_utf8_lossy(&output.stderr).into_owned())
}

/// Starts all nodes and waits until the cluster is healthy and balanced.
pub async fn formed(cluster: &mut LocalCluster) -> Client {
    cluster.start().unwrap();
    let formed = phoenixmldb_local::wait_for(&client(cluster.endpoints()), "health", is_settled).await;
    formed.map_err(|error| cluster.explain(error)).unwrap();
    // The client that waited may still avoid nodes that were not up yet, so the test gets a new one.
    client(cluster.endpoints())
}

/// The names of two documents that belong to different shards.
pub async fn on_two_shards(client: &Client, container: &str) -> [String; 2] {
    let shard = async |name: &str| client.locate(container, name).await.unwrap().shard;
    let (first, mut second) = ("one.xml".to_owned(), "two.xml".to_owned());
    let taken = shard(&first).await;
    while shard(&second).await == taken {
        second.insert(0, 't');
    }
    [first, second]
}

/// Waits until the cluster is healthy and balanced according to heartbeats that arrived after this call. An earlier one
/// may be from a process that has been killed since.
pub async fn healthy(client: &Client) {
    let begun = tokio::time::Instant::now();
    // The time of the previous response, which precedes the request for the current one.
    let asked_after_ms = AtomicU64::new(0);
    let is_good = |cluster: &ClusterSnapshot| {
        let waited_ms = asked_after_ms.swap(u64::try_from(begun.elapsed().as_millis()).unwrap(), Ordering::Relaxed);
        let mut running = cluster.nodes.iter().filter(|node| node.state == "healthy");
        is_settled(cluster) && running.all(|node| node.last_seen_ms + cluster.view_age_ms < waited_ms)
    };
    phoenixmldb_local::wait_for(client, "health", is_good).await.unwrap();
}

fn is_settled(cluster: &ClusterSnapshot) -> bool {
    phoenixmldb_status::healthy(cluster) && phoenixmldb_status::balanced(cluster)
}

/// Waits until `condition` holds. Polls, because the state of other processes raises no event.
pub async fn until<F: Future<Output = bool>>(what: &str, condition: impl FnMut() -> F) {
    within(Duration::from_secs(60), what, condition).await;
}

/// Whether the output of `check --shards` shows three equal replicas of every shard.
///
/// # Panics
///
/// If it shows replicas that differ.
#[must_use]
pub fn shows_equal_replicas(checked: &str) -> bool {
    assert!(!checked.contains("DIFFERENT"), "{checked}");
    let shards = Vec::from_iter(checked.lines().filter(|line| line.starts_with(|c: char| c.is_ascii_digit())));
    !shards.is_empty() && shards.iter().all(|shard| shard.contains("3 equal"))
}

/// Waits until all shards have three equal replicas. The check fails while a replica is being created or is starting.
pub async fn until_replicas_are_equal(at: &[String]) {
    until("every shard has three equal copies", || async {
        let output = cli(at, &["check", "--shards"]);
        shows_equal_replicas(&String::from_utf8_lossy(&output.stdout)) && output.status.success()
    })
    .await;
}

/// Like [`until`], with another time limit.
pub async fn within<F: Future<Output = bool>>(limit: Duration, what: &str, mut condition: impl FnMut() -> F) {
    let deadline = tokio::time::Instant::now() + limit;
    let mut pause = POLL_PAUSE_MIN;
    while !condition().await {
        assert!(tokio::time::Instant::now() < deadline, "{what} did not happen within {limit:?}");
        tokio::time::sleep(pause).await;
        pause = POLL_PAUSE_MAX.min(2 * pause);
    }
}

/// Sends a signal to processes. `STOP` and `CONT` simulate a machine that hangs; `STOP` returns once no thread runs.
pub fn signal(name: &str, pids: &[u32]) {
    for pid in pids {
        let sent = Command::new("kill").args([format!("-{name}"), pid.to_string()]).status().unwrap();
        assert!(sent.success(), "SIG{name} to {pid}");
        while name == "STOP" && has_running_thread(*pid) {
            std::thread::yield_now();
        }
    }
}

fn has_running_thread(pid: u32) -> bool {
    std::fs::read_dir(format!("/proc/{pid}/task")).into_iter().flatten().flatten().any(|task| {
        let status = std::fs::read_to_string(task.path().join("status")).unwrap_or_default();
        // A thread that waits for the disk (D) stops as soon as the disk answers.
        ["State:\tR", "State:\tS"].iter().any(|state| status.contains(state))
    })
}

/// Runs a server that has to end by itself. Returns its exit code and its standard error.
#[must_use]
pub fn run_server(program: &str, args: &[&str]) -> (i32, String) {
    let program = phoenixmldb_local::sibling(program).unwrap();
    let output = Command::new(program).args(args).output().unwrap();
    (output.status.code().unwrap_or(-1), String::from_utf8_lossy(&output.stderr).into_owned())
}
