//! Hands the tasks to the data nodes. A task whose node fails goes to another one, and the node gets tasks again when it is back.

use super::outcome::{Failure, Kind};
use super::tallies::Tallies;
use super::task::{Attempt, Context, VolumeTask};
use crate::job::{Cause, JobError, Observer, POLL, Tally};
use crate::limits::{NODE_REST_MS, VOLUME_ATTEMPTS_MAX};
use futures::stream::{BoxStream, FuturesUnordered};
use futures::{StreamExt, TryStreamExt};
use phoenixmldb_client::admin_v1::Topology;
use phoenixmldb_client::v1::{RunVolumeTaskRequest, RunVolumeTaskResponse};
use phoenixmldb_client::{ClientError, Code};
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;
use tokio::time::{Instant, timeout};

struct Node {
    name: String,
    address: String,
    /// One, until the node has told.
    tasks_max: AtomicU32,
    /// Tasks that it has confirmed, and not finished.
    working: AtomicU32,
}

/// What the scheduler knows of a node.
#[derive(Clone, Copy)]
struct Load {
    assigned: u32,
    /// `None`: it cannot take part in this job.
    rests_until: Option<Instant>,
}

struct Waiting {
    attempt: Attempt,
    /// The name of the node that leads its documents.
    leader: Option<String>,
}

enum End<O> {
    Finished(O),
    /// The task has not begun.
    TurnedAway(ClientError),
    Failed(Failure),
}

fn data_nodes(context: Context<'_>, topology: &Topology) -> Vec<Node> {
    let node = |name: &String, address: &String| Node {
        name: name.clone(),
        address: address.clone(),
        tasks_max: AtomicU32::new(1),
        working: AtomicU32::new(0),
    };
    let options = context.client.options();
    let advertised = topology.nodes.iter().filter(|known| known.data && !options.no_discovery);
    // Behind a port mapping, only the given addresses work. One that leads to a busy node is merely turned away.
    let is_advertised = |address: &&String| topology.nodes.iter().any(|known| known.client_address == **address);
    let given = options.nodes.iter().filter(|address| options.no_discovery || !is_advertised(address));
    let advertised = advertised.map(|known| node(&known.name, &known.client_address));
    advertised.chain(given.map(|address| node(address, address))).collect()
}

fn leader_of(task: &impl VolumeTask, topology: &Topology) -> Option<String> {
    let hash = task.range()?.first;
    let shard = topology.shards.iter().find(|shard| (shard.hash_first..=shard.hash_last).contains(&hash))?;
    Some(shard.leader.clone())
}

fn request<T: VolumeTask>(context: Context<'_>, task: &T) -> Result<RunVolumeTaskRequest, JobError> {
    let unencodable = |error| JobError::invalid(format!("the nodes cannot be told the location: {error}"));
    Ok(RunVolumeTaskRequest {
        task: serde_json::to_string(&BTreeMap::from([(T::KIND, task)])).map_err(unencodable)?,
        identities: if task.needs_secret_keys() { context.storage.identities.lines() } else { "" }.to_owned(),
        patience_ms: u64::try_from(context.client.options().request_timeout.as_millis()).unwrap_or(u64::MAX),
    })
}

type Responses = BoxStream<'static, Result<RunVolumeTaskResponse, ClientError>>;

/// Returns the outcome in JSON, unless the stream breaks off.
async fn follow(mut responses: Responses, observer: impl Observer, zero: Tally) -> Option<String> {
    while let Some(Ok(RunVolumeTaskResponse { documents, bytes, outcome, .. })) = responses.next().await {
        if !outcome.is_empty() {
            return Some(outcome);
        }
        observer.progress(Tally { documents, bytes, ..zero });
    }
    None
}

impl Node {
    async fn call<T: VolumeTask>(
        &self,
        context: Context<'_>,
        request: RunVolumeTaskRequest,
        observer: impl Observer + Send,
        zero: Tally,
    ) -> End<T::Output> {
        let begin = async {
            let mut responses = context.client.run_volume_task(&self.address, request).await?;
            Ok((responses.try_next().await?.map_or(1, |first| first.tasks_max), responses))
        };
        let after = context.client.options().request_timeout;
        let responses = match timeout(after, begin).await {
            Ok(Ok((tasks_max, responses))) => {
                self.tasks_max.store(tasks_max.max(1), Ordering::Relaxed);
                responses
            }
            Ok(Err(error)) => return End::TurnedAway(error),
            Err(_) => return End::TurnedAway(ClientError::Timeout { after, tried: Vec::new() }),
        };
        self.working.fetch_add(1, Ordering::Relaxed);
        let outcome = follow(responses, observer, zero).await;
        self.working.fetch_sub(1, Ordering::Relaxed);
        let parse = |outcome: String| {
            let unreadable = |error| JobError::new(Cause::Failed, format!("its result is unreadable: {error}"));
            serde_json::from_str::<Result<T::Output, Failure>>(&outcome).map_err(unreadable)
        };
        let outcome = outcome.ok_or_else(|| Failure {
            kind: Kind::Unavailable,
            why: "the node has stopped, or its connection was lost".to_owned(),
            next: "see the log of the node".to_owned(),
        });
        match outcome.and_then(|outcome| parse(outcome)?) {
            Ok(output) => End::Finished(output),
            Err(failure) => End::Failed(failure),
        }
    }

    fn named(&self, failure: Failure) -> Failure {
        Failure { why: format!("{}: {}", self.name, failure.why), ..failure }
    }
}

/// A node of an earlier release demands `admin` for a call that it does not know.
fn explained(error: ClientError) -> Failure {
    let is_unknown_call = matches!(&error, ClientError::Refused { error, .. }
        if error.code == Code::Unsupported || error.get("needs") == Some("admin"));
    if is_unknown_call {
        let why = "it runs a release that cannot write or read backups".to_owned();
        return Failure { kind: Kind::Failed, why, next: "upgrade it, or omit --via-nodes".to_owned() };
    }
    JobError::from(error).into()
}

pub(super) async fn run<T: VolumeTask>(
    context: Context<'_>,
    tallies: &Tallies<'_>,
    volumes: Vec<usize>,
    task: &(impl Fn(Attempt) -> T + Sync),
) -> Result<Vec<T::Output>, JobError> {
    let topology = context.client.get_topology().await?;
    let nodes = data_nodes(context, &topology);
    let mut loads = vec![Load { assigned: 0, rests_until: Some(Instant::now()) }; nodes.len()];
    let waiting = |attempt| Waiting { attempt, leader: leader_of(&task(attempt), &topology) };
    let mut queue = Vec::from_iter(volumes.into_iter().map(|volume| waiting(Attempt { volume, number: 1 })));
    let mut running = FuturesUnordered::new();
    let mut outputs = Vec::new();
    let mut refusals: Vec<Failure> = Vec::new();
    let mut last_failure: Option<Failure> = None;
    let mut active_at = Instant::now();
    let mut has_waited = false;
    while !queue.is_empty() || !running.is_empty() {
        // First each node takes what it leads, so that no other node takes that away from it.
        for takes_any in [false, true] {
            for (place, (node, load)) in nodes.iter().zip(&mut loads).enumerate() {
                let is_suitable = |next: &Waiting| takes_any || next.leader.as_ref() == Some(&node.name);
                while load.assigned < node.tasks_max.load(Ordering::Relaxed)
                    && load.rests_until.is_some_and(|until| until <= Instant::now())
                    && let Some(position) = queue.iter().position(is_suitable)
                {
                    let Waiting { attempt, .. } = queue.remove(position);
                    let request = request(context, &task(attempt))?;
                    let call = node.call::<T>(context, request, tallies.of(attempt.volume), tallies.zero);
                    running.push(async move { (place, attempt, call.await) });
                    load.assigned += 1;
                }
            }
        }
        if nodes.iter().any(|node| node.working.load(Ordering::Relaxed) > 0) {
            active_at = Instant::now();
        }
        if refusals.len() == nodes.len() || active_at.elapsed() > context.client.options().request_timeout {
            let silence =
                || JobError::new(Cause::Timeout, "no data node has accepted a task").next("phoenixmldb-cluster status");
            let last = refusals.pop().or(last_failure);
            refusals.retain(|other| last.as_ref().is_none_or(|last| last.next != other.next));
            warn_of(context.observer, refusals);
            return Err(last.map_or_else(silence, JobError::from));
        }
        let (place, attempt, end) = tokio::select! {
            Some(ended) = running.next() => ended,
            () = tokio::time::sleep(POLL) => continue,
        };
        let node = &nodes[place];
        let load = &mut loads[place];
        load.assigned -= 1;
        let mut repeated = attempt;
        match end {
            End::Finished(output) if T::ends_job(&output) => return Ok(vec![output]),
            End::Finished(output) => {
                outputs.push(output);
                active_at = Instant::now();
                continue;
            }
            End::Failed(failure) if !failure.is_transient() || attempt.number == VOLUME_ATTEMPTS_MAX => {
                return Err(node.named(failure).into());
            }
            End::Failed(failure) => {
                let failure = node.named(failure);
                context.observer.note(&format!("repeating volume {}: {}", attempt.volume + 1, failure.why));
                last_failure = Some(failure);
                active_at = Instant::now();
                repeated.number += 1;
            }
            End::TurnedAway(error) if error.code() == Some(Code::Overloaded) => {
                active_at = Instant::now();
                if running.is_empty() && !std::mem::replace(&mut has_waited, true) {
                    context.observer.note(&format!("waiting for {}: {error}", node.name));
                }
            }
            End::TurnedAway(error) => match node.named(explained(error)) {
                failure if failure.is_transient() => last_failure = Some(failure),
                failure => {
                    // A file that this process cannot see either is not the fault of the node.
                    task(attempt).paths().first().map(|path| context.storage.check_volume(path)).transpose()?;
                    refusals.extend(load.rests_until.take().map(|_| failure));
                }
            },
        }
        load.rests_until = load.rests_until.map(|_| Instant::now() + Duration::from_millis(NODE_REST_MS));
        // At the front, so that a lasting fault ends the job before every other volume has met it too.
        queue.insert(0, waiting(repeated));
    }
    warn_of(context.observer, refusals);
    Ok(outputs)
}

fn warn_of(observer: &dyn Observer, refusals: Vec<Failure>) {
    for Failure { why, next, .. } in refusals {
        observer.warn(&format!("warning: a node took no part: {why}; {next}"));
    }
}
