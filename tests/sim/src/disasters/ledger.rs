//! Clients that write through a disaster, and the check that every write which is gone lies in a reported loss.

use crate::api::{self, Api, CALL_LIMIT, put_request};
use crate::invariants::Broken;
use crate::world::KEYED_CONTAINER;
use crate::world::{CONTAINER, World};
use parking_lot::Mutex;
use phoenixmldb_proto::PublicError;
use phoenixmldb_raft::testing::Dice;
use phoenixmldb_types::shard_map::document_hash;
use phoenixmldb_types::{Code, ContainerName, DocumentName, Timestamp};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep};

/// Documents in each container: enough for every shard to hold some.
const DOCUMENTS: u64 = 24;

/// Longest time until a healthy cluster serves a request.
const PATIENCE: Duration = Duration::from_secs(40);

#[derive(Clone, Default, Debug)]
struct Entry {
    /// The last acknowledged put.
    content: String,
    version: Timestamp,
    /// `None` with a shard key, where the write spans shards.
    hash: Option<u64>,
    /// Puts without a definite answer, which may have taken effect at any later time.
    doubtful: Vec<String>,
}

#[derive(Clone)]
pub(super) struct Ledger {
    world: Arc<World>,
    entries: Arc<Mutex<BTreeMap<(&'static str, String), Entry>>>,
    writes: Arc<AtomicU64>,
    is_stopped: Arc<AtomicBool>,
}

fn name(number: u64) -> String {
    format!("{number:02}.xml")
}

impl Ledger {
    pub(super) fn new(world: Arc<World>) -> Self {
        Self { world, entries: Arc::default(), writes: Arc::default(), is_stopped: Arc::default() }
    }

    /// The data nodes take turns.
    fn place(&self) -> api::Result<usize> {
        let world = &self.world;
        let serves = |at: &usize| world.config.has_data(world.nodes[*at].id) && world.is_member(&world.nodes[*at]);
        let running: Vec<_> = world.places().into_iter().filter(serves).filter(|at| world.is_up(*at)).collect();
        let turn = self.writes.load(Ordering::Relaxed) as usize % running.len().max(1);
        running.get(turn).copied().ok_or_else(|| PublicError::new(Code::ShuttingDown, "every data node is down"))
    }

    fn api(&self) -> api::Result<Api> {
        Ok(Api::new(&self.world, self.place()?))
    }

    /// Every put changes the shard key.
    async fn write(&self, container: &'static str, name: &str) -> api::Result<()> {
        let number = self.writes.fetch_add(1, Ordering::Relaxed);
        let content = format!("<d key=\"{number}\"><v>{number}</v></d>");
        let stored = self.api()?.put(put_request(container, name, &content)).await;
        self.world.history.note(&format!(
            "put {container}/{name} {number}: {:?}",
            stored.as_ref().map(|info| info.version).map_err(|error| error.code)
        ));
        let mut entries = self.entries.lock();
        let entry = entries.entry((container, name.to_owned())).or_default();
        let info = stored.inspect_err(|_| entry.doubtful.push(content.clone()))?;
        entry.content = content;
        entry.version = Timestamp(info.version);
        let container = ContainerName::parse(container).expect("a checked name");
        let name = DocumentName::parse(name).expect("a checked name");
        entry.hash = info.placed_by.is_none().then(|| document_hash(&container, &name));
        Ok(())
    }

    /// Error: the cluster is not writable.
    pub(super) async fn rewrite_all(&self) -> Result<(), String> {
        for container in [CONTAINER, KEYED_CONTAINER] {
            for name in (0..DOCUMENTS).map(name) {
                patiently(async || self.write(container, &name).await).await?;
            }
        }
        Ok(())
    }

    pub(super) fn start_writers(&self) -> Vec<JoinHandle<()>> {
        self.is_stopped.store(false, Ordering::Relaxed);
        let writer = |container: &'static str| {
            let this = self.clone();
            let mut dice = Dice::new(self.world.seed() ^ self.writes.fetch_add(1, Ordering::Relaxed) << 20);
            tokio::spawn(async move {
                let begun = Instant::now();
                while !this.is_stopped.load(Ordering::Relaxed) {
                    drop(this.write(container, &name(dice.between(0, DOCUMENTS - 1))).await);
                    // Ever more slowly, so that later writes do not cover up the lost ones.
                    sleep(Duration::from_millis(if begun.elapsed() < Duration::from_secs(3) { 60 } else { 1_500 }))
                        .await;
                }
            })
        };
        vec![writer(CONTAINER), writer(KEYED_CONTAINER)]
    }

    pub(super) async fn stop_writers(&self, writers: Vec<JoinHandle<()>>) {
        self.is_stopped.store(true, Ordering::Relaxed);
        futures::future::join_all(writers).await;
    }

    /// Returns the number of documents that have lost their last write.
    pub(super) async fn check(&self) -> Result<usize, Broken> {
        let map = self.world.map();
        let mut lost = 0;
        for container in [CONTAINER, KEYED_CONTAINER] {
            let mut readable = Vec::new();
            for name in (0..DOCUMENTS).map(name) {
                let found =
                    patiently(async || Ok(self.api()?.get(container, &name, None).await?.map(|found| found.text)))
                        .await
                        .map_err(|how| ("recovery", how))?;
                let entry = self.entries.lock()[&(container, name.clone())].clone();
                if !found.as_ref().is_some_and(|found| *found == entry.content || entry.doubtful.contains(found)) {
                    // Half of a later move may have survived.
                    let is_torn = entry.hash.is_none()
                        && !entry.doubtful.is_empty()
                        && !map.shards.is_continuous_since(entry.version);
                    if map.shards.loss_at(entry.version, entry.hash).is_none() && !is_torn {
                        return Err((
                            "loss",
                            format!(
                                "{container}/{name} is {found:?}, not {entry:?}; reported: {:?}",
                                map.shards.losses
                            ),
                        ));
                    }
                    lost += 1;
                }
                readable.extend(found.map(|_| name));
            }
            self.check_names(container, &readable).await.map_err(|how| ("names", how))?;
        }
        Ok(lost)
    }

    async fn check_names(&self, container: &str, readable: &[String]) -> Result<(), String> {
        let listed = patiently(async || self.api()?.list(container, None).await).await?.documents;
        let listed: Vec<&str> = listed.iter().map(|info| info.name.as_str()).collect();
        let check_directory = async || {
            let running = self.world.running(self.place()?).expect("the node is up");
            let checked = running.coordinator.check_directory(container, "", CALL_LIMIT).await;
            checked.map_err(|error| PublicError::new(error.code(), error.to_string()))
        };
        let faulty = patiently(check_directory).await?.names;
        if listed == readable && faulty.is_empty() {
            return Ok(());
        }
        Err(format!("{container} lists {listed:?}, has {readable:?} by name, and wrong entries for {faulty:?}"))
    }
}

async fn patiently<T>(attempt: impl AsyncFn() -> api::Result<T>) -> Result<T, String> {
    let deadline = Instant::now() + PATIENCE;
    loop {
        match attempt().await {
            Err(_) if Instant::now() < deadline => sleep(Duration::from_millis(200)).await,
            answer => return answer.map_err(|error| error.to_string()),
        }
    }
}
