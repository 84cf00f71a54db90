//! Hands the tasks to the data nodes. A task whose node fails goes to another one, and the node gets tasks again when it is back.

use super::assignments::Assignments;
use super::outcome::{Failure, Kind};
use super::tallies::Tallies;
use super::task::{Attempt, Context, VolumeTask};
use crate::job::{Cause, JobError, Observer, POLL, Tally};
use crate::limits::BUCKET_STALL_MS;
use crate::storage::locations::address;
use futures::stream::{self, BoxStream, SelectAll};
use futures::{StreamExt, TryStreamExt};
use phoenixmldb_client::admin_v1::Topology;
use phoenixmldb_client::v1::{RunVolumeTaskRequest, RunVolumeTaskResponse};
use phoenixmldb_client::{Client, ClientError, Code};
use serde::de::DeserializeOwned;
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::{Instant, MissedTickBehavior};

struct Node {
    name: String,
    address: String,
}

/// What is heard of an attempt.
enum Event {
    /// The task has not begun.
    TurnedAway(ClientError),
    Accepted {
        tasks_max: u32,
    },
    Advanced {
        documents: u64,
        bytes: u64,
    },
    /// The node is connected, and does not report its progress promptly.
    Alive,
    /// The outcome in JSON, unless the stream has broken off.
    Ended(Option<String>),
}

fn data_nodes(context: Context<'_>, topology: &Topology) -> Vec<Node> {
    let node = |name: &String, address: &String| Node { name: name.clone(), address: address.clone() };
    let options = context.client.options();
    let advertised = topology.nodes.iter().filter(|known| known.data && !options.no_discovery);
    // Behind a port mapping, only the given addresses work. One that leads to a busy node is merely turned away.
    let is_advertised = |address: &&String| topology.nodes.iter().any(|known| known.client_address == **address);
    let given = options.nodes.iter().filter(|address| options.no_discovery || !is_advertised(address));
    let advertised = advertised.map(|known| node(&known.name, &known.client_address));
    advertised.chain(given.map(|address| node(address, address))).collect()
}

/// The place of the node that leads the documents of a task.
fn leader_of(task: &impl VolumeTask, topology: &Topology, nodes: &[Node]) -> Option<usize> {
    let hash = task.range()?.first;
    let shard = topology.shards.iter().find(|shard| (shard.hash_first..=shard.hash_last).contains(&hash))?;
    nodes.iter().position(|node| node.name == shard.leader)
}

fn request<T: VolumeTask>(context: Context<'_>, task: &T) -> Result<RunVolumeTaskRequest, JobError> {
    let unencodable = |error| JobError::invalid(format!("the nodes cannot be told the location: {error}"));
    Ok(RunVolumeTaskRequest {
        task: serde_json::to_string(&BTreeMap::from([(T::KIND, task)])).map_err(unencodable)?,
        identities: if task.needs_secret_keys() { context.storage.identities.lines() } else { "" }.to_owned(),
        patience_ms: u64::try_from(context.client.options().request_timeout.as_millis()).unwrap_or(u64::MAX),
    })
}

/// Sends a task. Dropping the stream cancels it.
fn call<'a>(client: &'a Client, address: &'a str, request: RunVolumeTaskRequest) -> BoxStream<'a, Event> {
    let begin = async move {
        let mut responses = client.run_volume_task(address, request).await?;
        Ok::<_, ClientError>((responses.try_next().await?.unwrap_or_default(), responses))
    };
    let event = |response: Result<RunVolumeTaskResponse, ClientError>| match response {
        Ok(RunVolumeTaskResponse { documents, bytes, outcome, .. }) if outcome.is_empty() => {
            Event::Advanced { documents, bytes }
        }
        response => Event::Ended(response.ok().map(|last| last.outcome)),
    };
    let follow = move |begun: Result<(RunVolumeTaskResponse, BoxStream<'static, _>), ClientError>| match begun {
        Ok((RunVolumeTaskResponse { tasks_max, reports_progress, .. }, responses)) => {
            let events = responses.map(event).chain(stream::iter([Event::Ended(None)]));
            let signs = stream::repeat(()).take(if reports_progress { 0 } else { usize::MAX });
            let signs = signs.then(|()| tokio::time::sleep(POLL)).map(|()| Event::Alive);
            stream::iter([Event::Accepted { tasks_max }]).chain(stream::select(events, signs)).boxed()
        }
        Err(error) => stream::iter([Event::TurnedAway(error)]).boxed(),
    };
    stream::once(begin).flat_map(follow).boxed()
}

fn parse<O: DeserializeOwned>(outcome: Option<String>) -> Result<O, Failure> {
    let outcome = outcome.ok_or_else(|| Failure {
        kind: Kind::Unavailable,
        why: "the node has stopped, or its connection was lost".to_owned(),
        next: "see the log of the node".to_owned(),
    })?;
    let unreadable = |error| JobError::new(Cause::Failed, format!("its result is unreadable: {error}"));
    serde_json::from_str::<Result<O, Failure>>(&outcome).map_err(unreadable)?
}

pub(super) async fn run<T: VolumeTask>(
    context: Context<'_>,
    tallies: &Tallies<'_>,
    volumes: Vec<usize>,
    task: &(impl Fn(Attempt) -> T + Sync),
) -> Result<Vec<T::Output>, JobError> {
    let Context { client, storage, observer } = context;
    let topology = client.get_topology().await?;
    let nodes = data_nodes(context, &topology);
    let names = nodes.iter().map(|node| node.name.clone()).collect();
    let with_leader = |volume| (volume, leader_of(&task(Attempt { volume, number: 1 }), &topology, &nodes));
    let is_in_bucket = |volume: &usize| {
        task(Attempt { volume: *volume, number: 1 }).paths().iter().any(|path| matches!(address(path), Ok(Some(_))))
    };
    let bucket_grace_ms = if volumes.first().is_some_and(is_in_bucket) { BUCKET_STALL_MS } else { 0 };
    let volumes = volumes.into_iter().map(with_leader).collect();
    let mut job = Assignments::new(names, volumes, client.options().request_timeout, T::MAY_OVERLAP, Instant::now());
    job.extend_grace(Duration::from_millis(bucket_grace_ms));
    let mut events = SelectAll::new();
    let mut calls = BTreeMap::<Attempt, stream::AbortHandle>::new();
    let mut ticks = tokio::time::interval(POLL);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut outputs = Vec::new();
    let mut has_waited = false;
    while !job.is_finished() {
        let heard = tokio::select! {
            // Silence counts only when nothing is left to read.
            biased;
            Some(heard) = events.next() => Some(heard),
            _ = ticks.tick() => None,
        };
        let now = Instant::now();
        if let Some((attempt, event)) = heard {
            let Some(node) = job.node_of(attempt).map(str::to_owned) else { continue };
            let named = |failure: Failure| Failure { why: format!("{node}: {}", failure.why), ..failure };
            match event {
                Event::Accepted { tasks_max } => job.accepted(attempt, tasks_max as usize, now),
                Event::Advanced { .. } | Event::Alive => {
                    if let Event::Advanced { documents, bytes } = event {
                        tallies.of(attempt.volume).progress(Tally { documents, bytes, ..tallies.zero });
                    }
                    job.advanced(attempt, now);
                    storage.activity().advance();
                    continue;
                }
                Event::Ended(outcome) => match parse(outcome).map_err(named) {
                    Ok(output) if T::ends_job(&output) => return Ok(vec![output]),
                    Ok(output) => {
                        outputs.push(output);
                        job.finished(attempt, now);
                        storage.activity().advance();
                    }
                    Err(failure) => {
                        let note = format!("repeating volume {}: {}", attempt.volume + 1, failure.why);
                        job.failed(attempt, failure, now)?;
                        if !job.is_hopeless(now) {
                            observer.note(&note);
                        }
                    }
                },
                Event::TurnedAway(error) if error.code() == Some(Code::Overloaded) => {
                    job.turned_away(attempt, None, now);
                    // The wait ends, because a node whose other tasks hang refuses instead.
                    storage.activity().advance();
                    if job.is_idle() && !std::mem::replace(&mut has_waited, true) {
                        observer.note(&format!("waiting for {node}: {error}"));
                    }
                }
                Event::TurnedAway(error) => match named(JobError::from(error).into()) {
                    failure if failure.is_transient() => job.turned_away(attempt, Some(failure), now),
                    failure => {
                        // A file that this process cannot see either is not the fault of the node.
                        task(attempt).paths().first().map(|path| storage.check_volume(path)).transpose()?;
                        job.refused(attempt, failure, now);
                    }
                },
            }
        } else {
            for Failure { why, next, .. } in job.check_stalls(now) {
                observer.warn(&format!("warning: {why}; {next}"));
            }
        }
        calls.extract_if(.., |attempt, _| job.node_of(*attempt).is_none()).for_each(|(_, call)| call.abort());
        for (node, attempt) in job.assign(now) {
            let (call, handle) =
                stream::abortable(call(client, &nodes[node].address, request(context, &task(attempt))?));
            events.push(call.map(move |event| (attempt, event)).boxed());
            calls.insert(attempt, handle);
        }
        storage.activity().set_volumes(job.progress());
        if !job.is_finished() && job.is_hopeless(now) {
            return Err(give_up(observer, job));
        }
    }
    warn_of(observer, job.exclusions);
    Ok(outputs)
}

/// The error of a job that no node can finish. Other causes than its own become warnings.
fn give_up(observer: &dyn Observer, job: Assignments) -> JobError {
    let Assignments { mut exclusions, last_failure, .. } = job;
    let Some(last) = exclusions.pop().or(last_failure) else {
        return JobError::new(Cause::Timeout, "no data node has accepted a task").next("phoenixmldb-cluster status");
    };
    exclusions.retain(|other| other.next != last.next);
    warn_of(observer, exclusions);
    last.into()
}

fn warn_of(observer: &dyn Observer, refusals: Vec<Failure>) {
    for Failure { why, next, .. } in refusals {
        observer.warn(&format!("warning: a node took no further part: {why}; {next}"));
    }
}
