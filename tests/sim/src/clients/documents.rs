//! Clients that write and read single documents.
//!
//! | client | does | checked by |
//! |---|---|---|
//! | writer | counts its own documents up, in order and in a session | [`crate::invariants::register`], [`phoenixmldb_checker::register`] |
//! | counter | increments shared documents, one by compare-and-set or some in a transaction | [`crate::invariants::counter`], [`phoenixmldb_checker::register`] |
//! | reader | reads one document, or several documents at one timestamp | [`crate::invariants::register`], [`crate::invariants::snapshot`] |

use super::{COUNTERS, Clients, check_metadata, counter_name, is_forgotten, metadata_for, register_name, value_of};
use crate::api::{put_request, write_id};
use crate::invariants::snapshot;
use crate::world::CONTAINER;
use phoenixmldb_checker::register::Op;
use phoenixmldb_proto::PublicError;
use phoenixmldb_proto::v1::{PutDocumentRequest, WriteId};
use phoenixmldb_raft::testing::Dice;
use phoenixmldb_types::Code;
use std::sync::Arc;
use std::sync::atomic::Ordering;

/// Documents of each writer. They lie on several shards, and the writer writes them in turn.
const KEYS_PER_WRITER: u64 = 4;

/// Whether the error proves that the write has not happened and never will.
fn is_refused(error: &PublicError) -> bool {
    matches!(error.code, Code::VersionConflict | Code::DocumentExists | Code::DocumentNotFound | Code::TxnConflict)
}

impl Clients {
    /// Puts a number. Repeats the write with the same id until its outcome is known. `None`: the outcome stays
    /// unknown, because the run ended or the session was forgotten.
    async fn put(
        &self,
        dice: &mut Dice,
        name: &str,
        value: u64,
        if_version: Option<u64>,
        write_id: WriteId,
    ) -> Option<Result<u64, PublicError>> {
        let request = PutDocumentRequest {
            if_version,
            metadata: metadata_for(value),
            write_id: Some(write_id),
            ..put_request(CONTAINER, name, &format!("<v>{value}</v>"))
        };
        for attempt in 1.. {
            if self.stopped() {
                return None;
            }
            let Some(api) = self.random_node(dice) else {
                self.pause(dice).await;
                continue;
            };
            match api.put(request.clone()).await {
                Ok(info) => {
                    self.answered.fetch_add(1, Ordering::Relaxed);
                    self.history.note(&format!("put {name} = {value} at {}, attempt {attempt}", info.version));
                    return Some(Ok(info.version));
                }
                Err(error) if is_refused(&error) => {
                    self.answered.fetch_add(1, Ordering::Relaxed);
                    self.history.note(&format!("put {name} = {value} refused: {error}"));
                    return Some(Err(error));
                }
                Err(error) if is_forgotten(&error) => {
                    self.history
                        .violation("session", format!("{name}: the outcome of a write in flight was forgotten"));
                    return None;
                }
                Err(error) => self.history.note(&format!("put {name} = {value} unknown: {error}")),
            }
            self.pause(dice).await;
        }
        None
    }

    /// Reads a number, strongly or at a timestamp. Also returns its version.
    async fn get(&self, dice: &mut Dice, name: &str, at: Option<u64>) -> Result<(Option<u64>, u64), String> {
        let api = self.random_node(dice).ok_or("the node is down")?;
        let found = api.get(CONTAINER, name, at).await.map_err(|error| error.message)?;
        self.answered.fetch_add(1, Ordering::Relaxed);
        let Some(found) = found else { return Ok((None, 0)) };
        let value = value_of(&found.text);
        if let Some(value) = value
            && name.starts_with("register/")
            && let Err(rule) = check_metadata(name, value, &found)
        {
            self.history.violation("metadata", rule);
        }
        Ok((value, found.version))
    }

    /// Counts its documents up, one after the other, until the run ends.
    pub async fn writer(self: Arc<Self>, writer: u64) {
        let mut dice = Dice::new(self.world.seed() ^ (writer << 20));
        let session = u128::from(self.world.seed()) << 64 | u128::from(writer);
        let mut sequence = 0;
        for value in 1.. {
            for key in 0..KEYS_PER_WRITER {
                sequence += 1;
                let name = register_name(writer, key);
                let id = write_id(session, sequence);
                self.registers.begun(&name, value);
                let invoked = self.calls.begin();
                match self.put(&mut dice, &name, value, None, id).await {
                    Some(Ok(version)) => {
                        self.calls.answered(&name, invoked, Op::Write(value));
                        if let Err(rule) = self.registers.acknowledged(&name, value, version) {
                            self.history.violation("register", rule);
                        }
                    }
                    Some(Err(error)) => {
                        self.history.violation("register", format!("{name}: a blind put was refused: {error}"));
                    }
                    None => return self.calls.lost(&name, invoked, Op::Write(value)),
                }
            }
            self.pause(&mut dice).await;
        }
    }

    /// Increments shared documents until the run ends, half of the time in a transaction.
    pub async fn counter(self: Arc<Self>, client: u64) {
        let mut dice = Dice::new(self.world.seed() ^ (client << 24));
        let session = u128::from(self.world.seed()) << 64 | u128::from(client) << 8;
        for sequence in 1.. {
            if self.stopped() {
                return;
            }
            let number = dice.between(0, COUNTERS - 1);
            if dice.chance(500) {
                // Two counters usually lie on two shards, so that the commit leaves locks which other writes meet.
                let numbers = if dice.chance(500) { vec![number] } else { vec![number, (number + 1) % COUNTERS] };
                self.add_in_transaction(&mut dice, &numbers).await;
                self.pause(&mut dice).await;
                continue;
            }
            let name = counter_name(number);
            let invoked = self.calls.begin();
            let Ok((value, version)) = self.get(&mut dice, &name, None).await else {
                self.pause(&mut dice).await;
                continue;
            };
            let value = value.unwrap_or(0);
            self.calls.answered(&name, invoked, Op::Read(value));
            let id = write_id(session, sequence);
            self.counters.begun(number);
            let (invoked, added) = (self.calls.begin(), Op::Cas(value, value + 1, true));
            match self.put(&mut dice, &name, value + 1, Some(version), id).await {
                Some(Ok(_)) => {
                    self.counters.added(number);
                    self.calls.answered(&name, invoked, added);
                }
                Some(Err(_)) => self.counters.refused(number),
                None => self.calls.lost(&name, invoked, added),
            }
            self.pause(&mut dice).await;
        }
    }

    /// Reads documents until the run ends.
    pub async fn reader(self: Arc<Self>, reader: u64, writers: u64) {
        let mut dice = Dice::new(self.world.seed() ^ (reader << 28));
        while !self.stopped() {
            self.pause(&mut dice).await;
            let writer = dice.between(0, writers - 1);
            if dice.chance(500) {
                let name = register_name(writer, dice.between(0, KEYS_PER_WRITER - 1));
                let (before, invoked) = (self.registers.acknowledged_value(&name), self.calls.begin());
                if let Ok((value, _)) = self.get(&mut dice, &name, None).await {
                    self.calls.answered(&name, invoked, Op::Read(value.unwrap_or(0)));
                    self.history.note(&format!("get {name}: {value:?}"));
                    if let Err(rule) = self.registers.check_read(&name, before, value.unwrap_or(0)) {
                        self.history.violation("register", rule);
                    }
                }
            } else {
                self.read_at_one_timestamp(&mut dice, writer).await;
            }
        }
    }

    /// Reads all documents of a writer at one timestamp. If a write is visible, all earlier writes of that writer have
    /// to be too.
    async fn read_at_one_timestamp(&self, dice: &mut Dice, writer: u64) {
        let Some(api) = self.random_node(dice) else { return };
        let acknowledged: Vec<u64> =
            (0..KEYS_PER_WRITER).map(|key| self.registers.acknowledged_value(&register_name(writer, key))).collect();
        let Some(txn) = self.begin(dice, &api, true).await else { return };
        let read_ts = txn.start_timestamp;
        txn.give_up().await;
        let mut values = Vec::new();
        // The order of the reads and the pauses between them must not matter.
        let backwards = dice.chance(500);
        for step in 0..KEYS_PER_WRITER {
            let key = if backwards { KEYS_PER_WRITER - 1 - step } else { step };
            match self.get(dice, &register_name(writer, key), Some(read_ts)).await {
                Ok((value, _)) => values.push(value.unwrap_or(0)),
                Err(_) => return,
            }
            if dice.chance(300) {
                self.pause(dice).await;
            }
        }
        if backwards {
            values.reverse();
        }
        // Writes that were in flight during the first reads are decided by now. They may not appear below the
        // timestamp.
        self.pause(dice).await;
        let mut again = Vec::new();
        for key in 0..KEYS_PER_WRITER {
            match self.get(dice, &register_name(writer, key), Some(read_ts)).await {
                Ok((value, _)) => again.push(value.unwrap_or(0)),
                Err(_) => return,
            }
        }
        self.history.note(&format!("writer {writer} at {read_ts}: {values:?}"));
        for rule in [snapshot::check(&acknowledged, &values), snapshot::check_repeated(&values, &again)] {
            if let Err(rule) = rule {
                self.history.violation("snapshot", format!("writer {writer} at {read_ts}: {rule}"));
            }
        }
    }
}
