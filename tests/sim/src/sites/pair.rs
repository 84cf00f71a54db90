//! The two clusters, and what an operator does with them.

use crate::api::{Api, put_request};
use crate::history::History;
use crate::world::{CONTAINER, ClusterConfig, KEYED_CONTAINER, LISTS_CONTAINER, World};
use parking_lot::Mutex;
use phoenixmldb_proto::v1::{Consistency, FollowPrimaryRequest, FollowPrimaryResponse};
use phoenixmldb_raft::testing::Dice;
use std::collections::BTreeMap;
use std::fmt::Debug;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// Longest time for a step, although faults go on.
const STEP_LIMIT: Duration = Duration::from_secs(180);

/// Repeats an attempt until it succeeds.
pub(super) async fn until<T, E: Debug, Fut: Future<Output = Result<T, E>>>(what: &str, attempt: impl Fn() -> Fut) -> T {
    let deadline = Instant::now() + STEP_LIMIT;
    loop {
        match attempt().await {
            Ok(done) => return done,
            Err(error) => assert!(Instant::now() < deadline, "{what} has not succeeded: {error:?}"),
        }
        sleep(Duration::from_millis(100)).await;
    }
}

/// The version and the content hash of each document.
pub(super) type Contents = BTreeMap<(&'static str, String), (u64, u64)>;

pub(super) struct Pair {
    pub(super) sites: [Arc<World>; 2],
    pub(super) history: Arc<History>,
    /// How many faults cut the link between the sites at present.
    pub(super) cuts: Arc<AtomicU64>,
    pub(super) transfers: AtomicU64,
    pub(super) standby_reads: AtomicU64,
    pub(super) faults: AtomicU64,
    dice: Mutex<Dice>,
}

impl Pair {
    pub(super) async fn start(seed: u64, history: Arc<History>) -> Arc<Self> {
        let first = ClusterConfig { controllers: true, shards: 2, ..ClusterConfig::default() };
        let second = ClusterConfig { site: "other", nodes: 3 + seed / 2 % 2, shards: 1 + (seed % 3) as u32, ..first };
        let started =
            tokio::join!(World::start(seed, first, history.clone()), World::start(seed + 1, second, history.clone()));
        let (sites, cuts) = (<[_; 2]>::from(started), Arc::<AtomicU64>::default());
        for (site, world) in sites.iter().enumerate() {
            world.finish_upgrade();
            world.link_to(&sites[1 - site], cuts.clone());
        }
        let [transfers, standby_reads, faults] = Default::default();
        Arc::new(Self {
            sites,
            history,
            cuts,
            transfers,
            standby_reads,
            faults,
            dice: Mutex::new(Dice::new(seed ^ 0x9a_17)),
        })
    }

    /// The site to which a client that lists both would turn.
    pub(super) fn primary(&self) -> usize {
        let rank = |site: &usize| {
            let map = self.sites[*site].map();
            (map.site.standby.is_none(), map.site.takeovers, *site == 0)
        };
        (0..2).max_by_key(rank).unwrap_or(0)
    }

    /// Any node of a site.
    pub(super) fn api(&self, site: usize) -> Api {
        Api::new(&self.sites[site], self.sites[site].any_place(&mut self.dice.lock()))
    }

    pub(super) async fn put(&self, container: &str, name: &str, content: &str) -> u64 {
        // Without a write id, an attempt that has timed out could replace a later version.
        let write_id = Some(crate::api::write_id(u128::from(self.dice.lock().roll()) << 8, 1));
        let request = phoenixmldb_proto::v1::PutDocumentRequest { write_id, ..put_request(container, name, content) };
        until("a put", || async { self.api(self.primary()).put(request.clone()).await }).await.version
    }

    pub(super) async fn follow(&self, site: usize, saved: bool) -> FollowPrimaryResponse {
        let request = FollowPrimaryRequest { addresses: vec!["node1:5432".to_owned()], saved, ..Default::default() };
        until("follow", || async { self.api(site).within(Duration::from_secs(10)).follow(request.clone()).await }).await
    }

    /// Waits until every node of the standby has all that the primary has committed so far.
    pub(super) async fn catch_up(&self) {
        let (version, standby) = (self.put(CONTAINER, "mark", "<e/>").await, &self.sites[1 - self.primary()]);
        let is_there = |at: usize| {
            let map = standby.nodes[at].map.borrow();
            map.as_ref().and_then(|map| map.site.standby.as_ref()?.safe_time).is_some_and(|safe| safe.0 >= version)
        };
        let state = || format!("{:?}\n{:?}", standby.map().site, self.sites[self.primary()].map().site);
        let check = || std::future::ready(standby.places().into_iter().all(is_there).then_some(()).ok_or_else(state));
        until("catching up", check).await;
    }

    pub(super) async fn contents(&self, site: usize, consistency: Consistency, at: Option<u64>) -> Contents {
        let mut contents = Contents::new();
        for container in [CONTAINER, KEYED_CONTAINER, LISTS_CONTAINER] {
            let listed =
                until("a listing", || async { self.api(site).list_as(container, consistency, at).await }).await;
            contents
                .extend(listed.documents.into_iter().map(|it| ((container, it.name), (it.version, it.content_hash))));
        }
        contents
    }
}
