//! Clients of a container with a shard key. They move documents between keys and delete them, and check that each name
//! is exactly one document at every timestamp.
//!
//! | client | does | checked by |
//! |---|---|---|
//! | mover | counts its own documents up, each time under another key | [`crate::invariants::register`] |
//! | rival | puts and deletes shared documents under random keys | the watcher |
//! | watcher | lists all names at a timestamp, then reads each name at the same timestamp | every name occurs once, with the listed version |
//!
//! In the end, the directories of all shards list exactly the documents of all shards, each with its own shard.

use super::{Clients, check_metadata, is_forgotten, metadata_for};
use crate::api::{put_request, write_id};
use crate::invariants::register::Registers;
use crate::world::{KEYED_CONTAINER, World};
use phoenixmldb_proto::PublicError;
use phoenixmldb_proto::v1::PutDocumentRequest;
use phoenixmldb_raft::testing::Dice;
use phoenixmldb_store::mvcc;
use phoenixmldb_types::{Code, ContainerId, ShardId, Timestamp};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::Ordering;

/// The number of the container, by its place in the first cluster map.
const ID: ContainerId = ContainerId(2);

/// Documents of each mover.
const OWN: u64 = 2;

/// Documents that all rivals share.
const SHARED: u64 = 3;

/// Different keys. Each shard has several.
const KEYS: u64 = 9;

/// The values of the movers' documents.
#[derive(Default)]
pub struct Keyed(Registers);

fn own_name(mover: u64, number: u64) -> String {
    format!("own/{mover}-{number}.xml")
}

fn shared_name(number: u64) -> String {
    format!("shared/{number}.xml")
}

/// The outcome of a write.
enum WriteOutcome {
    Done(u64),
    Refused(PublicError),
    /// The run ended first.
    Unknown,
}

impl Clients {
    /// Puts a number under a key, or deletes the document. Repeats the write until its outcome is known. After a write
    /// conflict the write will never happen, so it gets a new number in its session.
    async fn write_keyed(
        &self,
        dice: &mut Dice,
        name: &str,
        content: Option<(u64, u64)>,
        session: u128,
        sequence: &mut u64,
    ) -> WriteOutcome {
        *sequence += 1;
        let xml = content.map(|(key, value)| format!("<d key='k{key}'>{value}</d>"));
        for attempt in 1.. {
            if self.stopped() {
                return WriteOutcome::Unknown;
            }
            let Some(api) = self.random_node(dice) else {
                self.pause(dice).await;
                continue;
            };
            let write_id = Some(write_id(session, *sequence));
            let written = match &xml {
                Some(xml) => {
                    let metadata = content.and_then(|(_, value)| metadata_for(value));
                    let put = PutDocumentRequest { metadata, write_id, ..put_request(KEYED_CONTAINER, name, xml) };
                    api.put(put).await.map(|info| info.version)
                }
                None => api.delete(KEYED_CONTAINER, name, write_id).await,
            };
            let what = xml.as_deref().unwrap_or("nothing");
            match written {
                Ok(version) => {
                    self.answered.fetch_add(1, Ordering::Relaxed);
                    self.history.note(&format!("{name} is {what} since {version}, attempt {attempt}"));
                    return WriteOutcome::Done(version);
                }
                Err(error) if is_forgotten(&error) || error.code == Code::VersionConflict => {
                    return WriteOutcome::Refused(error);
                }
                Err(error) if error.code == Code::TxnConflict => {
                    self.history.note(&format!("{name} = {what} is given up: {error}"));
                    *sequence += 1;
                }
                Err(error) => self.history.note(&format!("{name} = {what} unknown: {error}")),
            }
            self.pause(dice).await;
        }
        WriteOutcome::Unknown
    }

    /// Counts its documents up, each time under another key, until the run ends.
    pub async fn mover(self: Arc<Self>, mover: u64) {
        let mut dice = Dice::new(self.world.seed() ^ (mover << 44));
        let session = u128::from(self.world.seed()) << 64 | u128::from(mover) << 16;
        let mut sequence = 0;
        for value in 1.. {
            for number in 0..OWN {
                let name = own_name(mover, number);
                self.keyed.0.begun(&name, value);
                // Sometimes the key stays the same, and the document does not move.
                let key = if dice.chance(300) { 0 } else { dice.between(0, KEYS - 1) };
                match self.write_keyed(&mut dice, &name, Some((key, value)), session, &mut sequence).await {
                    WriteOutcome::Done(version) => {
                        if let Err(rule) = self.keyed.0.acknowledged(&name, value, version) {
                            self.history.violation("keyed", rule);
                        }
                    }
                    WriteOutcome::Refused(error) => {
                        self.history.violation("keyed", format!("{name}: a blind put was refused: {error}"))
                    }
                    WriteOutcome::Unknown => return,
                }
                if let Err(rule) = self.read_own(&mut dice, &name).await {
                    self.history.violation("keyed", rule);
                }
            }
            self.pause(&mut dice).await;
        }
    }

    /// A strong read by name returns the last acknowledged value or a later one.
    async fn read_own(&self, dice: &mut Dice, name: &str) -> Result<(), String> {
        let before = self.keyed.0.acknowledged_value(name);
        match self.get_keyed(dice, name, None).await {
            Some(found) => self.keyed.0.check_read(name, before, found.map_or(0, |(value, _)| value)),
            None => Ok(()),
        }
    }

    /// The number and version of a document. `None`: the read failed.
    async fn get_keyed(&self, dice: &mut Dice, name: &str, at: Option<u64>) -> Option<Option<(u64, u64)>> {
        let api = self.random_node(dice)?;
        match api.get(KEYED_CONTAINER, name, at).await {
            Ok(found) => {
                self.answered.fetch_add(1, Ordering::Relaxed);
                let Some(found) = found else { return Some(None) };
                let value = found.text.split_once('>')?.1.strip_suffix("</d>")?.parse().ok()?;
                if name.starts_with("own/")
                    && let Err(rule) = check_metadata(name, value, &found)
                {
                    self.history.violation("metadata", rule);
                }
                Some(Some((value, found.version)))
            }
            Err(error) if error.code == Code::Internal => {
                self.history.violation("keyed", format!("{name}: {error}"));
                None
            }
            Err(error) => {
                self.history.note(&format!("{name} is not read: {error}"));
                None
            }
        }
    }

    /// Puts and deletes shared documents until the run ends.
    pub async fn rival(self: Arc<Self>, rival: u64) {
        let mut dice = Dice::new(self.world.seed() ^ (rival << 48));
        let session = u128::from(self.world.seed()) << 64 | u128::from(rival) << 24;
        let mut sequence = 0;
        for value in 1.. {
            if self.stopped() {
                return;
            }
            let name = shared_name(dice.between(0, SHARED - 1));
            let content = if dice.chance(250) { None } else { Some((dice.between(0, KEYS - 1), value)) };
            if let WriteOutcome::Refused(error) =
                self.write_keyed(&mut dice, &name, content, session, &mut sequence).await
            {
                self.history.violation("keyed", format!("{name}: a blind write was refused: {error}"));
            }
            self.pause(&mut dice).await;
        }
    }

    /// Lists all names at one timestamp and reads each of them at that timestamp, until the run ends.
    pub async fn watcher(self: Arc<Self>, watcher: u64) {
        let mut dice = Dice::new(self.world.seed() ^ (watcher << 52));
        while !self.stopped() {
            self.pause(&mut dice).await;
            let Some(api) = self.random_node(&mut dice) else { continue };
            let Ok(listed) = api.list(KEYED_CONTAINER, None).await else { continue };
            let at = listed.read.unwrap_or_default().read_timestamp;
            let mut versions: BTreeMap<String, u64> = BTreeMap::new();
            for info in &listed.documents {
                let (name, version) = (&info.name, info.version);
                if let Some(other) = versions.insert(name.clone(), version) {
                    self.history
                        .violation("keyed", format!("at {at} {name} is two documents, of {other} and {version}"));
                }
            }
            let mut names: BTreeSet<String> = versions.keys().cloned().collect();
            names.extend((0..SHARED).map(shared_name));
            for name in names {
                let Some(found) = self.get_keyed(&mut dice, &name, Some(at)).await else { continue };
                let (found, listed) = (found.map(|(_, version)| version), versions.get(&name).copied());
                if found != listed {
                    self.history
                        .violation("keyed", format!("at {at} {name} is listed as {listed:?} and read as {found:?}"));
                }
            }
        }
    }

    /// In a cluster without faults: every document has its value, and directories and documents match.
    pub async fn check_keyed(&self) -> Result<(), String> {
        let mut dice = Dice::new(self.world.seed());
        for (name, acknowledged) in self.keyed.0.all() {
            let found = self.get_keyed(&mut dice, &name, None).await.ok_or_else(|| format!("{name} is not served"))?;
            let value = found.map_or(0, |(value, _)| value);
            self.history.note(&format!("in the end {name} = {value}"));
            self.keyed.0.check_read(&name, acknowledged, value)?;
        }
        compare_directories(&self.world)
    }
}

/// Compares the directories of all shards with the documents of all shards, on one replica of each shard.
fn compare_directories(world: &World) -> Result<(), String> {
    let map = world.map();
    assert!(
        map.containers.iter().any(|known| known.id == ID && known.name.as_str() == KEYED_CONTAINER),
        "it has its number"
    );
    let (mut entries, mut documents) = (BTreeMap::new(), BTreeMap::new());
    for shard in &map.shards.shards {
        let replica = shard.replicas.first().ok_or("a shard has no copy")?;
        let running = world.running_named(&replica.node).ok_or("a node is down")?;
        let view = running.replicas.kv().snapshot();
        for (container, found) in [(ID.directory(), &mut entries), (ID, &mut documents)] {
            let (page, _) = mvcc::list(&*view, shard.id, container, "", None, usize::MAX, Timestamp::MAX)
                .map_err(|error| error.to_string())?;
            for (name, info) in page {
                let hash = info.placed_by.ok_or_else(|| format!("{name} of {container} has no placement"))?;
                let lies: Option<ShardId> = map.shards.locate(hash).map(|lies| lies.id);
                if !container.is_directory() && lies != Some(shard.id) {
                    return Err(format!("{name} lies in shard {}, and its key in {lies:?}", shard.id));
                }
                if let Some(other) = found.insert(name.clone(), hash) {
                    return Err(format!("{name} of {container} is there twice, by {other:x} and {hash:x}"));
                }
            }
        }
    }
    if entries == documents { Ok(()) } else { Err(format!("entries are {entries:x?}, documents {documents:x?}")) }
}
