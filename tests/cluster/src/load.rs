//! Writes and reads that go on while a test changes its cluster. They are paced, so that they leave the cores to the servers.

use crate::{stored, until};
use phoenixmldb_client::Client;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;
use tokio::task::JoinSet;

/// While one writer waits for a shard without a leader, the others go on.
const WRITERS: usize = 3;

/// Pause of a writer between two documents: short against a restart or an election.
const PAUSE: Duration = Duration::from_millis(250);

/// Documents that count as progress: two for each writer.
const PROGRESS: u64 = 6;

#[derive(Default)]
struct State {
    written: AtomicU64,
    is_stopped: AtomicBool,
}

/// Writes new documents, and reads each back strongly. No call may fail.
pub struct PacedLoad {
    client: Client,
    container: String,
    state: Arc<State>,
    /// Each returns the names of its documents.
    writers: JoinSet<Vec<String>>,
}

fn content(name: &str) -> String {
    format!("<load>{name}</load>")
}

async fn write(client: Client, container: String, state: Arc<State>) -> Vec<String> {
    let mut names = Vec::new();
    while !state.is_stopped.load(Ordering::Relaxed) {
        let name = format!("{:016x}.xml", rand::random::<u64>());
        client.put_document(&container, &name, content(&name)).await.unwrap();
        assert_eq!(stored(&client, &container, &name).await, Some(content(&name)), "a stale read");
        names.push(name);
        state.written.fetch_add(1, Ordering::Relaxed);
        tokio::time::sleep(PAUSE).await;
    }
    names
}

impl PacedLoad {
    /// Returns once the load is under way.
    pub async fn start(client: &Client, container: &str) -> Self {
        let state = Arc::new(State::default());
        let writers = (0..WRITERS).map(|_| write(client.clone(), container.to_owned(), state.clone())).collect();
        let mut load = Self { client: client.clone(), container: container.to_owned(), state, writers };
        load.until_progress().await;
        load
    }

    /// Waits until some more documents have been written.
    pub async fn until_progress(&mut self) {
        let wanted = self.state.written.load(Ordering::Relaxed) + PROGRESS;
        until("the load makes progress", || {
            if let Some(ended) = self.writers.try_join_next() {
                panic!("a call of the load has failed: {ended:?}");
            }
            std::future::ready(self.state.written.load(Ordering::Relaxed) >= wanted)
        })
        .await;
    }

    /// Stops after some more progress, and checks that no acknowledged write is lost. Returns the number of writes.
    pub async fn finish(mut self) -> usize {
        self.until_progress().await;
        self.state.is_stopped.store(true, Ordering::Relaxed);
        let names = self.writers.join_all().await.concat();
        for name in &names {
            assert_eq!(stored(&self.client, &self.container, name).await, Some(content(name)), "a lost write");
        }
        names.len()
    }
}
