//! Writers and readers that run while something is broken. One writer for each shard, so that its longest pause shows
//! for how long the shard took no writes.
//!
//! The `demo`, the drills of operators, and the tests with real processes all use this load.

use crate::ledger::{Ledger, Seen};
use crate::limits::{READ_PAUSE_MS, READERS_MAX, SHARDS_MAX, WRITE_PAUSE_MS};
use parking_lot::Mutex;
use phoenixmldb_client::v1::Consistency;
use phoenixmldb_client::{Client, Code};
use phoenixmldb_types::ContainerName;
use phoenixmldb_types::shard_map::{HashRange, key_hash};
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::task::JoinHandle;
use tokio::time::Instant;

/// Documents in each shard.
const DOCUMENTS_PER_SHARD: usize = 4;

/// How the load begins, and how much there is of it.
#[derive(Clone, Copy, Debug)]
pub struct Shape {
    /// Shards of the cluster. At most [`SHARDS_MAX`] of them get a writer.
    pub shards: u32,
    /// Documents of an earlier load have numbers up to this one.
    pub from: u64,
    readers: usize,
    write_pause: Duration,
    read_pause: Duration,
}

impl Shape {
    /// As much as one client for each shard can do, for tests.
    #[must_use]
    pub fn full(shards: u32, from: u64) -> Self {
        Self { shards, from, readers: 1, write_pause: Duration::ZERO, read_pause: Duration::ZERO }
    }

    /// Little enough for a cluster that serves others.
    #[must_use]
    pub fn gentle(shards: u32) -> Self {
        let [write_pause, read_pause] = [WRITE_PAUSE_MS, READ_PAUSE_MS].map(Duration::from_millis);
        Self { readers: READERS_MAX, write_pause, read_pause, ..Self::full(shards, 0) }
    }
}

/// Numbers of documents, in groups that belong to one shard each.
fn documents_by_shard(container: &str, shards: u32) -> Vec<VecDeque<u64>> {
    let Ok(container) = ContainerName::parse(container) else { return Vec::new() };
    let ranges = HashRange::even(shards.max(1));
    let ranges: Vec<HashRange> = ranges.iter().copied().step_by(ranges.len().div_ceil(SHARDS_MAX)).collect();
    let (mut documents, mut left) = (vec![VecDeque::new(); ranges.len()], ranges.len() * DOCUMENTS_PER_SHARD);
    for number in 0u64.. {
        if left == 0 {
            break;
        }
        let hash = key_hash(&container, &name(number));
        let Some(at) = ranges.iter().position(|range| range.contains(hash)) else { continue };
        if documents[at].len() < DOCUMENTS_PER_SHARD {
            documents[at].push_back(number);
            left -= 1;
        }
    }
    documents
}

fn name(document: u64) -> String {
    format!("drill/{document:04}.xml")
}

/// What all tasks share.
struct Shared {
    client: Client,
    container: String,
    ledger: Mutex<Ledger>,
    begun: Instant,
    stop: AtomicBool,
}

impl Shared {
    fn is_stopped(&self) -> bool {
        self.stop.load(Ordering::Relaxed)
    }
}

/// A load that runs until it is stopped or dropped.
pub struct Load {
    shared: Arc<Shared>,
    tasks: Vec<JoinHandle<()>>,
}

impl Load {
    /// Begins to write growing numbers into documents of this container, and to read them. Nobody else may write them.
    #[must_use]
    pub fn start(client: &Client, container: &str, shape: Shape) -> Self {
        let documents = documents_by_shard(container, shape.shards);
        let all: Vec<u64> = documents.iter().flatten().copied().collect();
        let shared = Arc::new(Shared {
            client: client.clone(),
            container: container.to_owned(),
            ledger: Mutex::new(Ledger::new(all.iter().copied(), shape.from)),
            begun: Instant::now(),
            stop: AtomicBool::new(false),
        });
        let mut tasks: Vec<JoinHandle<()>> = Vec::new();
        for reader in 0..shape.readers {
            // Each begins at another place.
            let mut own = all.clone();
            own.rotate_left(all.len() * reader / shape.readers);
            tasks.push(tokio::spawn(read_all(shared.clone(), own, shape.read_pause)));
        }
        let writers = documents.into_iter().map(|own| tokio::spawn(write_all(shared.clone(), own, shape)));
        tasks.extend(writers);
        Self { shared, tasks }
    }

    /// Counts pauses from now on.
    pub fn mark(&self) {
        self.shared.ledger.lock().mark(self.shared.begun.elapsed());
    }

    /// How many calls have failed so far.
    #[must_use]
    pub fn errors(&self) -> u64 {
        self.shared.ledger.lock().errors()
    }

    #[must_use]
    pub fn seen(&self) -> Seen {
        self.shared.ledger.lock().seen(self.shared.begun.elapsed())
    }

    /// Stops after the calls under way, and returns what was seen.
    pub async fn stop(mut self) -> Seen {
        let stopped = self.shared.begun.elapsed();
        self.shared.stop.store(true, Ordering::Relaxed);
        for task in std::mem::take(&mut self.tasks) {
            // A task that has panicked has said so.
            drop(task.await);
        }
        self.shared.ledger.lock().seen(stopped)
    }
}

impl Drop for Load {
    fn drop(&mut self) {
        self.shared.stop.store(true, Ordering::Relaxed);
    }
}

async fn rest(pause: Duration) {
    if !pause.is_zero() {
        tokio::time::sleep(pause).await;
    }
}

async fn write_all(shared: Arc<Shared>, mut documents: VecDeque<u64>, shape: Shape) {
    let mut number = shape.from;
    while let Some(document) = documents.pop_front().filter(|_| !shared.is_stopped()) {
        number += 1;
        shared.ledger.lock().send(document, number);
        let content = format!("<drill><value>{number}</value></drill>");
        match shared.client.put_document(&shared.container, &name(document), content).await {
            Ok(answer) => {
                let shard = answer.document.map_or(0, |document| document.shard);
                shared.ledger.lock().acknowledge(document, number, shard, shared.begun.elapsed());
                documents.push_back(document);
            }
            Err(error) => {
                // A write that may still be carried out could come after the next one. So there is no next one.
                if !error.leaves_open() {
                    documents.push_back(document);
                }
                shared.ledger.lock().fail(format!("writing {}: {error}", name(document)));
            }
        }
        rest(shape.write_pause).await;
    }
}

async fn read_all(shared: Arc<Shared>, documents: Vec<u64>, pause: Duration) {
    for document in documents.into_iter().cycle() {
        if shared.is_stopped() {
            break;
        }
        let least = shared.ledger.lock().begin_read(document);
        match read(&shared.client, &shared.container, document).await {
            Ok(number) => {
                shared.ledger.lock().end_read(document, least, number);
            }
            Err(error) => shared.ledger.lock().fail(format!("reading {}: {error}", name(document))),
        }
        rest(pause).await;
    }
}

/// The number in a document, read strongly; 0 if there is no document.
async fn read(client: &Client, container: &str, document: u64) -> Result<u64, String> {
    match client.get_document(container, &name(document), Consistency::Strong).await {
        Ok(answer) => {
            let content = String::from_utf8_lossy(&answer.content).into_owned();
            let number = content.split("<value>").nth(1).and_then(|rest| rest.split('<').next());
            number.and_then(|number| number.parse().ok()).ok_or_else(|| format!("not a drill document: {content}"))
        }
        Err(error) if error.code() == Some(Code::DocumentNotFound) => Ok(0),
        Err(error) => Err(error.to_string()),
    }
}

/// Counts the acknowledged writes that a strong read does not find. A newer number is no loss: the last write to a
/// document may have happened although its answer was lost.
pub async fn lost(client: &Client, container: &str, acknowledged: &BTreeMap<u64, u64>) -> Result<u64, String> {
    let mut lost = 0;
    for (document, number) in acknowledged {
        lost += u64::from(read(client, container, *document).await? < *number);
    }
    Ok(lost)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_shard_has_documents_up_to_a_bound() {
        for (shards, expected) in [(1, 1), (16, 16), (64, 64), (100, 50), (4_096, 64)] {
            let documents = documents_by_shard("orders", shards);
            assert_eq!(documents.len(), expected, "{shards}");
            assert!(documents.iter().all(|own| own.len() == DOCUMENTS_PER_SHARD), "{shards}");
        }
        assert!(documents_by_shard("", 16).is_empty(), "it is no name");
    }
}
