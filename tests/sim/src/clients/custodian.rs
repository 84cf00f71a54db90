//! A client that purges, swaps, reverts and undeletes, while its own transactions are open.
//!
//! | after | this has to hold |
//! |---|---|
//! | a purge of a document that a transaction has counted | it counts the same again or fails, and if serializable, cannot commit |
//! | a swap | each container serves its own versions, and never one that was meant for the other |
//! | an undelete | the documents and their history are back |
//! | the last purge | every shard has settled it |

use super::transactions::ClientTransaction;
use super::{Clients, value_of};
use crate::api::{self, Api, put_request, write_id};
use phoenixmldb_checker::history::Outcome;
use phoenixmldb_proto::v1::{ContainerSettings, Isolation, PutDocumentRequest, WriteId};
use phoenixmldb_raft::testing::Dice;
use phoenixmldb_shard::erasure::Erasure;
use phoenixmldb_types::{Code, GroupId, ShardId};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep};

pub(crate) const PURGED: &str = "purged";
const SWAPPED: [&str; 2] = ["front", "back"];
const SPARE: &str = "spare";
const DOCUMENT: &str = "d.xml";

/// Longer than any run.
const HISTORY_MS: u64 = 3_600_000;

/// Longest time until a repaired cluster has settled all purges.
const PATIENCE: Duration = Duration::from_secs(60);

/// A version, and the number that it holds.
#[derive(Clone, Copy, Debug)]
struct Written {
    version: u64,
    value: u64,
}

struct Custodian {
    clients: Arc<Clients>,
    dice: Dice,
    session: u128,
    /// Counts the writes and calls, and is the value of the next put.
    sequence: u64,
    /// The last round goes on after the run has ended, so that no container stays deleted.
    stopped_at: Option<Instant>,
}

impl Custodian {
    fn violation(&self, what: String) {
        self.clients.history.violation("custody", what);
    }

    fn next_write(&mut self) -> WriteId {
        self.sequence += 1;
        write_id(self.session, self.sequence)
    }

    fn next_call(&mut self) -> u128 {
        self.sequence += 1;
        self.session | u128::from(self.sequence)
    }

    /// Repeats a step on random nodes until it succeeds. `None`: it still fails long after the run has ended.
    async fn until_done<T, Fut>(&mut self, what: &str, step: impl Fn(Api) -> Fut) -> Option<T>
    where
        Fut: Future<Output = api::Result<T>>,
    {
        while !self.clients.stopped() || self.stopped_at.get_or_insert_with(Instant::now).elapsed() < PATIENCE {
            if let Some(api) = self.clients.random_node(&mut self.dice) {
                match step(api).await {
                    Ok(answer) => return Some(answer),
                    Err(error) => self.clients.history.note(&format!("custodian: {what}: {error}")),
                }
            }
            sleep(Duration::from_millis(self.dice.between(50, 300))).await;
        }
        None
    }

    async fn create(&mut self, container: &'static str) -> Option<()> {
        let call = self.next_call();
        self.until_done("create", |api| async move { api.create_container(container, Some(call)).await }).await
    }

    async fn put(&mut self, container: &str, value: u64) -> Option<Written> {
        let request = put_request(container, DOCUMENT, &format!("<v>{value}</v>"));
        let request = &PutDocumentRequest { write_id: Some(self.next_write()), ..request };
        let info = self.until_done("put", |api| async move { api.put(request.clone()).await }).await?;
        Some(Written { version: info.version, value })
    }

    async fn delete_container(&mut self, container: &'static str) -> Option<()> {
        let call = self.next_call();
        self.until_done("delete", |api| async move { api.delete_container(container, call).await }).await
    }

    /// The number that a document held at a timestamp, or `None` if the read is refused or finds nothing.
    async fn read_at(&mut self, container: &'static str, at: u64) -> Option<Option<u64>> {
        let read = |api: Api| async move {
            match api.get(container, DOCUMENT, Some(at)).await {
                Err(error) if matches!(error.code, Code::ContainerNotFound | Code::Refused) => Ok(None),
                found => found.map(|found| value_of(&found?.text)),
            }
        };
        self.until_done("read", read).await
    }

    async fn expect_version(&mut self, container: &'static str, written: Written) -> Option<()> {
        let found = self.read_at(container, written.version).await?;
        if found != Some(written.value) {
            self.violation(format!("{container} has {found:?} instead of {written:?}"));
        }
        Some(())
    }

    async fn count(txn: &ClientTransaction) -> Option<String> {
        Some(txn.query(&format!("count(collection('{PURGED}')/v[. > 0])")).await?.first()?.text.clone())
    }

    async fn purge_under_a_transaction(&mut self) -> Option<()> {
        self.put(PURGED, self.sequence).await?;
        let clients = self.clients.clone();
        let Some(api) = clients.random_node(&mut self.dice) else { return Some(()) };
        let Some(txn) = clients.begin(&mut self.dice, &api, false).await else { return Some(()) };
        let before = Self::count(&txn).await;
        let write = &self.next_write();
        self.until_done("delete", |api| async move { api.delete(PURGED, DOCUMENT, Some(write.clone())).await }).await?;
        self.until_done("purge", |api| async move { api.purge_history(PURGED, DOCUMENT).await }).await?;
        let is_serializable = clients.transactions.isolation == Isolation::Serializable;
        if before.is_some() && is_serializable && self.dice.chance(500) {
            let has_written = txn.put(PURGED, "other.xml", &[0]).await.is_some();
            if has_written && clients.commit(&mut self.dice, &txn).await == Outcome::Committed {
                self.violation(format!("{} has committed, although what it counted was purged", txn.id));
            }
        } else if let Some(after) = Self::count(&txn).await.filter(|after| after != "1") {
            self.violation(format!("{} counts {after} after a purge, and {before:?} before", txn.id));
        }
        txn.give_up().await;
        Some(())
    }

    async fn swap_and_revert(&mut self) -> Option<()> {
        let [front, back] = SWAPPED;
        let of_front = self.put(front, self.sequence).await?;
        let of_back = self.put(back, self.sequence).await?;
        for (name, new_name) in [(front, SPARE), (back, front), (SPARE, back)] {
            let call = self.next_call();
            self.until_done("rename", |api| async move { api.rename_container(name, new_name, call).await }).await?;
        }
        if let Some(found) = self.read_at(back, of_back.version).await? {
            self.violation(format!("{back} answers with {found} for {of_back:?}, which was in the other container"));
        }
        self.put(back, self.sequence).await?;
        self.expect_version(back, of_front).await?;
        let reverted = self.put(back, of_front.value).await?;
        self.expect_version(back, reverted).await?;
        self.expect_version(front, of_back).await
    }

    async fn delete_and_undelete(&mut self) -> Option<()> {
        let container = SWAPPED[0];
        let written = self.put(container, self.sequence).await?;
        self.delete_container(container).await?;
        // The read makes sure that a node with an old list of deleted containers has not skipped the undelete.
        let undelete = |api: Api| async move {
            api.undelete_container(container).await?;
            api.get(container, DOCUMENT, None).await
        };
        let found = self.until_done("undelete", undelete).await?.map(|found| found.version);
        if found != Some(written.version) {
            self.violation(format!("{container} is back with version {found:?} instead of {written:?}"));
        }
        self.expect_version(container, written).await
    }

    async fn purge_container(&mut self) -> Option<()> {
        const SCRAP: &str = "scrap";
        self.create(SCRAP).await?;
        self.put(SCRAP, self.sequence).await?;
        self.delete_container(SCRAP).await?;
        self.until_done("purge", |api| async move { api.purge_container(SCRAP).await }).await
    }

    async fn work(&mut self) -> Option<()> {
        for container in [PURGED, SWAPPED[0], SWAPPED[1]] {
            self.create(container).await?;
        }
        self.keep_history(HISTORY_MS).await?;
        while !self.clients.stopped() {
            match self.dice.between(0, 6) {
                0 | 1 => self.swap_and_revert().await?,
                2 => self.delete_and_undelete().await?,
                3 => self.purge_container().await?,
                _ => self.purge_under_a_transaction().await?,
            }
            sleep(Duration::from_millis(self.dice.between(200, 2_000))).await;
        }
        // The final checks expect old versions to be collected.
        self.keep_history(0).await
    }

    async fn keep_history(&mut self, history_ms: u64) -> Option<()> {
        let history = ContainerSettings { history_ms: Some(history_ms), expire_after_ms: None };
        for container in SWAPPED {
            let call = self.clients.next_settings_call();
            let update = |api: Api| async move { api.update_container(container, history, call).await };
            self.until_done("history", update).await?;
        }
        Some(())
    }
}

impl Clients {
    pub(crate) async fn custodian(self: Arc<Self>) {
        let dice = Dice::new(self.world.seed() ^ (11 << 57));
        let session = u128::from(self.world.seed()) << 64 | 0xC057 << 40;
        Custodian { clients: self, dice, session, sequence: 0, stopped_at: None }.work().await;
    }

    /// Waits until the leaders of all shards have settled their purges. Error: the shards that have not.
    pub(crate) async fn check_erasures(&self) -> Result<(), String> {
        let deadline = Instant::now() + PATIENCE;
        loop {
            let shards = self.world.control_state().map_or(0, |state| state.shards.numbers_used());
            let is_unsettled = |shard: &ShardId| {
                let leader = self.world.leading(GroupId::shard(*shard));
                let erasure = leader.and_then(|node| Erasure::load(&*node.replicas.kv().snapshot(), *shard).ok());
                erasure.is_some_and(|erasure| erasure.settled < erasure.requested)
            };
            let unsettled = Vec::from_iter((0..shards).map(ShardId).filter(is_unsettled));
            if unsettled.is_empty() {
                return Ok(());
            }
            if Instant::now() > deadline {
                return Err(format!("the shards {unsettled:?} have not settled a purge after {PATIENCE:?}"));
            }
            sleep(Duration::from_millis(200)).await;
        }
    }
}
