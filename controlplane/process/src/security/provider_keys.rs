//! Keeps the keys of identity providers current. Any node fetches them and proposes what has changed. A failed fetch keeps the old
//! keys, so tokens are still verified while a provider is down.

use crate::limits::{KEYS_FETCH_INTERVAL_MS, KEYS_FETCH_PAUSE_MS, KEYS_RETRY_INTERVAL_MS, MAP_WAIT_MS_MAX};
use parking_lot::Mutex;
use phoenixmldb_access::Caller;
use phoenixmldb_controller::link::{ControlClient, Link};
use phoenixmldb_oidc::discovery::discover;
use phoenixmldb_oidc::rejection::Rejection;
use phoenixmldb_oidc::verify::verify;
use phoenixmldb_raft::Ticker;
use phoenixmldb_state::{AccessChange, ProviderChange};
use phoenixmldb_types::clock::Clock;
use phoenixmldb_types::exposition::Family;
use phoenixmldb_types::{Access, ClusterMap};
use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::sync::watch;

#[derive(Default)]
struct Fetches {
    /// When the last fetch of each kind has ended: for an unknown key, and by the clock. Locked during a fetch, so that the calls
    /// that wait for it share its result.
    ended: tokio::sync::Mutex<[Option<Duration>; 2]>,
    is_failing: AtomicBool,
}

pub(crate) struct ProviderKeys {
    client: Arc<ControlClient>,
    map: watch::Receiver<Option<Arc<ClusterMap>>>,
    clock: Arc<dyn Clock>,
    fetches: Mutex<HashMap<String, Arc<Fetches>>>,
}

impl ProviderKeys {
    pub(crate) fn new(link: &Link, clock: Arc<dyn Clock>) -> Self {
        Self { client: link.client().clone(), map: link.map(), clock, fetches: Mutex::default() }
    }

    fn access(&self) -> Arc<Access> {
        self.map.borrow().as_ref().map(|map| map.access.clone()).unwrap_or_default()
    }

    /// Verifies a token. If that fails for lack of a key, fetches the provider's keys and tries again.
    pub(crate) async fn verify(self: &Arc<Self>, token: &str, access: &Access) -> Result<Caller, Rejection> {
        let outcome = verify(token, access, self.clock.wall_ms());
        let Some(name) = outcome.as_ref().err().and_then(Rejection::outdated_provider) else { return outcome };
        // In a task of its own, so that a caller who hangs up cannot skip the pause.
        drop(tokio::spawn(self.clone().fetch_if_due(name.to_owned(), false)).await);
        verify(token, &self.access(), self.clock.wall_ms())
    }

    async fn fetch_if_due(self: Arc<Self>, name: String, is_periodic: bool) {
        let fetches = self.fetches.lock().entry(name.clone()).or_default().clone();
        let mut ended = fetches.ended.lock().await;
        let pause_ms = match (is_periodic, fetches.is_failing.load(Ordering::Relaxed)) {
            (false, _) => KEYS_FETCH_PAUSE_MS,
            (true, true) => KEYS_RETRY_INTERVAL_MS,
            (true, false) => KEYS_FETCH_INTERVAL_MS,
        };
        let ended = &mut ended[usize::from(is_periodic)];
        if ended.is_some_and(|at| self.clock.monotonic() < at + Duration::from_millis(pause_ms)) {
            return;
        }
        let outcome = self.fetch(&name).await;
        *ended = Some(self.clock.monotonic());
        let was_failing = fetches.is_failing.swap(outcome.is_err(), Ordering::Relaxed);
        match outcome {
            Err(why) if !was_failing => {
                tracing::warn!("cannot update the keys of identity provider {name}; the known keys stay valid: {why}")
            }
            Ok(()) if was_failing => tracing::info!("the keys of identity provider {name} are up to date again"),
            _ => {}
        }
    }

    async fn fetch(&self, name: &str) -> Result<(), String> {
        let access = self.access();
        let Some(provider) = access.providers.get(name) else { return Ok(()) };
        let discovery = discover(&provider.settings).await.map_err(|error| error.0)?;
        if discovery == provider.discovery {
            return Ok(());
        }
        let change = AccessChange::Provider { name: name.to_owned(), change: ProviderChange::Discover(discovery) };
        let done = self.client.change_access(&change, "control").await.map_err(|error| error.message)?;
        let mut map = self.map.clone();
        let is_known = map.wait_for(|map| map.as_ref().is_some_and(|map| map.version >= done.map_version));
        drop(tokio::time::timeout(Duration::from_millis(MAP_WAIT_MS_MAX), is_known).await);
        Ok(())
    }

    /// Runs for as long as the process.
    pub(crate) async fn follow(self: Arc<Self>, ticker: Ticker) {
        loop {
            ticker.tick(KEYS_RETRY_INTERVAL_MS).await;
            for name in self.access().providers.keys() {
                self.clone().fetch_if_due(name.clone(), true).await;
            }
        }
    }

    pub(crate) fn family(&self) -> Family {
        let mut family = Family::gauge(
            "phoenixmldb_provider_keys_failing",
            "1 if this node's last attempt to update the keys of an identity provider has failed.",
        );
        let fetches = self.fetches.lock();
        for name in self.access().providers.keys() {
            let is_failing = fetches.get(name).is_some_and(|it| it.is_failing.load(Ordering::Relaxed));
            family.add(&[("provider", name)], u64::from(is_failing));
        }
        family
    }
}
