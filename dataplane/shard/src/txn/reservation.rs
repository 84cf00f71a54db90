//! Reservations: the order in which contending writers get a document.
//!
//! They exist only in the memory of a shard's leader, and commits are validated regardless of them. Losing one to a failover or
//! to its expiry therefore costs a retry, and never correctness.
//!
//! A transaction waits only before it takes its snapshot, and then in the order of shards and names, so none can deadlock.

use crate::encoding::{read_document, read_list, read_txn, write_documents, write_txn};
use crate::limits::{RESERVATION_MS_MAX, RESERVED_DOCUMENTS_MAX};
use crate::txn::command::TxnCommand;
use phoenixmldb_store::KvError;
use phoenixmldb_store::codec::{Reader, Writer};
use phoenixmldb_types::{ContainerId, DocumentName, Timestamp, TxnId};
use std::collections::BTreeMap;

pub type DocumentId = (ContainerId, DocumentName);

/// The key that reserves all documents of a container on a shard, including those that do not exist yet. Other writers wait
/// briefly for it instead of failing. No document has this key, because the entries of value directories are named by hashes.
#[must_use]
pub fn whole_container(container: ContainerId) -> DocumentId {
    (container.value_directories(), DocumentName::parse("all").expect("the name is valid"))
}

/// One attempt at a transaction. The smallest claim is served first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Claim {
    /// The start of the first attempt.
    pub age: Timestamp,
    /// How many attempts have failed before.
    pub attempt: u64,
}

impl Claim {
    /// That of a commit which neither waits nor yields. It is for writes that the server retries with other documents each time, or
    /// without a transaction: bulk updates, and changes of a name directory.
    pub const EXEMPT: Self = Self { age: Timestamp::ZERO, attempt: 0 };
}

/// What a transaction asks for on each of its documents.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Reservation {
    pub claim: Claim,
    pub hold_ms: u64,
    /// It also excludes commits without a claim. Their clients cannot join the queue, so a queue of such reservations starves them.
    pub is_firm: bool,
}

/// How a document is reserved.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Mode {
    /// Together with others that only read it.
    Shared,
    Exclusive,
}

/// Requests that concern the memory of a leader. None of them becomes a log entry, although the steps in them do.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum ReservationCommand {
    /// Without a `snapshot`, waits for the documents. With one, is refused if a document is taken or has changed since.
    Reserve {
        reservation: Reservation,
        documents: Vec<DocumentId>,
        /// Further documents, which are only read.
        shared: Vec<DocumentId>,
        snapshot: Option<Timestamp>,
    },
    /// Waits for the reservations of a replay, which need not wait for earlier writes.
    Turn {
        reservation: Reservation,
        documents: Vec<DocumentId>,
    },
    Release(Claim),
    /// A step that passes the reservations of this claim, and yields to all others.
    Step(Claim, TxnCommand),
    /// Gives a step that commits in one entry its timestamp, and keeps it back while the coordinator validates reads at that
    /// timestamp. The answer is a pending status with the timestamp as its minimum.
    Hold(Option<Claim>, TxnCommand),
    /// Proposes a held step. The answer is an absent status if the step is no longer held, and has not committed.
    Confirm {
        txn: TxnId,
        commit_ts: Timestamp,
    },
    /// Discards the step that is held with this timestamp.
    Cancel(Timestamp),
}

impl Claim {
    fn write(self, writer: Writer) -> Writer {
        writer.u64(self.age.0).varint(self.attempt)
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self, KvError> {
        Ok(Self { age: Timestamp(reader.u64()?), attempt: reader.varint()? })
    }
}

impl Reservation {
    fn write(self, writer: Writer) -> Writer {
        self.claim.write(writer).varint(self.hold_ms).u8(u8::from(self.is_firm))
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self, KvError> {
        Ok(Self { claim: Claim::read(reader)?, hold_ms: reader.varint()?, is_firm: reader.u8()? != 0 })
    }
}

impl ReservationCommand {
    pub(crate) fn write(&self, writer: Writer) -> Writer {
        match self {
            Self::Reserve { reservation, documents, shared, snapshot } => {
                let writer = reservation.write(writer.u8(if shared.is_empty() { 1 } else { 9 }));
                let writer = write_documents(writer, documents).u64(snapshot.unwrap_or_default().0);
                if shared.is_empty() { writer } else { write_documents(writer, shared) }
            }
            Self::Turn { reservation, documents } => write_documents(reservation.write(writer.u8(8)), documents),
            Self::Release(claim) => claim.write(writer.u8(2)),
            Self::Step(claim, step) => step.write(claim.write(writer.u8(3))),
            Self::Hold(Some(claim), step) => step.write(claim.write(writer.u8(4))),
            Self::Hold(None, step) => step.write(writer.u8(5)),
            Self::Confirm { txn, commit_ts } => write_txn(writer.u8(6), *txn).u64(commit_ts.0),
            Self::Cancel(commit_ts) => writer.u8(7).u64(commit_ts.0),
        }
    }

    pub(crate) fn read(reader: &mut Reader<'_>) -> Result<Self, KvError> {
        match reader.u8()? {
            kind @ (1 | 9) => Ok(Self::Reserve {
                reservation: Reservation::read(reader)?,
                documents: read_list(reader, read_document)?,
                snapshot: Some(Timestamp(reader.u64()?)).filter(|at| *at != Timestamp::ZERO),
                shared: if kind == 9 { read_list(reader, read_document)? } else { Vec::new() },
            }),
            2 => Ok(Self::Release(Claim::read(reader)?)),
            3 => Ok(Self::Step(Claim::read(reader)?, TxnCommand::read(reader)?)),
            4 => Ok(Self::Hold(Some(Claim::read(reader)?), TxnCommand::read(reader)?)),
            5 => Ok(Self::Hold(None, TxnCommand::read(reader)?)),
            6 => Ok(Self::Confirm { txn: read_txn(reader)?, commit_ts: Timestamp(reader.u64()?) }),
            7 => Ok(Self::Cancel(Timestamp(reader.u64()?))),
            8 => {
                Ok(Self::Turn { reservation: Reservation::read(reader)?, documents: read_list(reader, read_document)? })
            }
            kind => Err(KvError::damaged("command", format!("unknown reservation request {kind}"))),
        }
    }
}

#[derive(Clone, Copy)]
struct Holder {
    claim: Claim,
    expires_ms: u64,
    is_firm: bool,
    mode: Mode,
}

impl Holder {
    fn new(Reservation { claim, hold_ms, is_firm }: Reservation, mode: Mode, now_ms: u64) -> Self {
        Self { claim, expires_ms: now_ms + hold_ms.min(RESERVATION_MS_MAX), is_firm, mode }
    }
}

#[derive(Default)]
struct Queue {
    holders: Vec<Holder>,
    /// With the reservation of each claim that is ready to share the document.
    waiting: BTreeMap<Claim, Option<Reservation>>,
}

impl Queue {
    fn holders(&self, now_ms: u64) -> impl Iterator<Item = Holder> {
        self.holders.iter().copied().filter(move |holder| now_ms < holder.expires_ms)
    }

    fn first_waiting(&self) -> Option<Claim> {
        self.waiting.keys().next().copied()
    }
}

/// The reason why a claim has to wait for a document.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Taken {
    pub by: Claim,
    /// `None` if that claim is about to get the document.
    pub expires_ms: Option<u64>,
}

/// The reservations of one shard. Time is in milliseconds of any monotonic clock.
#[derive(Default)]
pub struct ReservationTable {
    queues: BTreeMap<DocumentId, Queue>,
    queued_writes: u64,
}

impl ReservationTable {
    /// Reserves a document, or renews its reservation. When the turn of a waiting reader comes, all waiting readers get the document.
    pub fn acquire(
        &mut self,
        document: &DocumentId,
        wanted: Reservation,
        mode: Mode,
        now_ms: u64,
    ) -> Result<(), Taken> {
        if self.queues.len() >= RESERVED_DOCUMENTS_MAX && !self.queues.contains_key(document) {
            return Ok(());
        }
        let claim = wanted.claim;
        let queue = self.queues.entry(document.clone()).or_default();
        queue.holders.retain(|holder| now_ms < holder.expires_ms);
        let excludes = |holder: &&Holder| holder.claim != claim && holder.mode.max(mode) == Mode::Exclusive;
        if let Some(holder) = queue.holders.iter().find(excludes) {
            return Err(Taken { by: holder.claim, expires_ms: Some(holder.expires_ms) });
        }
        if let Some(own) = queue.holders.iter_mut().find(|holder| holder.claim == claim) {
            *own = Holder::new(wanted, mode.max(own.mode), now_ms);
        } else if let Some(first) = queue.first_waiting().filter(|first| *first < claim) {
            return Err(Taken { by: first, expires_ms: None });
        } else if mode == Mode::Shared && queue.holders.is_empty() && queue.waiting.contains_key(&claim) {
            queue.holders.extend(queue.waiting.values().flatten().map(|reader| Holder::new(*reader, mode, now_ms)));
        } else {
            queue.holders.push(Holder::new(wanted, mode, now_ms));
        }
        Ok(())
    }

    /// Keeps younger claims from getting a document, until [`Self::leave`].
    pub fn enqueue(&mut self, document: &DocumentId, claim: Claim) {
        self.queues.entry(document.clone()).or_default().waiting.insert(claim, None);
    }

    /// As [`Self::enqueue`], for a claim that only reads the document.
    pub fn enqueue_reader(&mut self, document: &DocumentId, wanted: Reservation) {
        self.queues.entry(document.clone()).or_default().waiting.insert(wanted.claim, Some(wanted));
    }

    pub fn leave(&mut self, document: &DocumentId, claim: Claim) {
        if let Some(queue) = self.queues.get_mut(document) {
            queue.waiting.remove(&claim);
        }
    }

    /// Also forgets the reservations that have expired. Returns whether the claim had any.
    pub fn release(&mut self, claim: Claim, now_ms: u64) -> bool {
        let mut had_any = false;
        self.queues.retain(|_, queue| {
            had_any |= queue.holders.extract_if(.., |holder| holder.claim == claim).count() > 0;
            queue.holders(now_ms).next().is_some() || !queue.waiting.is_empty()
        });
        had_any
    }

    #[must_use]
    pub fn is_wanted(&self, document: &DocumentId) -> bool {
        self.queues.contains_key(document)
    }

    /// The claim to which a commit of this document has to yield.
    #[must_use]
    pub fn rival(&self, document: &DocumentId, own: Option<Claim>, now_ms: u64) -> Option<Claim> {
        let queue = self.queues.get(document).filter(|_| own != Some(Claim::EXEMPT))?;
        if queue.holders(now_ms).next().is_none() {
            return queue.first_waiting().filter(|first| Some(*first) < own);
        }
        let mut holders = queue.holders(now_ms);
        holders.find(|holder| own.map_or(holder.is_firm, |own| own != holder.claim)).map(|holder| holder.claim)
    }

    /// The key and the holder of the first reservation of a whole container for which a write of these documents has to wait.
    #[must_use]
    pub fn container_holder(
        &self,
        documents: &[DocumentId],
        own: Option<Claim>,
        now_ms: u64,
    ) -> Option<(DocumentId, Taken)> {
        if self.queues.is_empty() {
            return None;
        }
        let containers = documents.chunk_by(|one, other| one.0 == other.0).map(|same| same[0].0);
        containers.filter(|container| !container.is_directory()).find_map(|container| {
            let key = whole_container(container);
            let holder = self.queues.get(&key)?.holders(now_ms).find(|holder| Some(holder.claim) != own)?;
            Some((key, Taken { by: holder.claim, expires_ms: Some(holder.expires_ms) }))
        })
    }

    /// A claim that precedes those of all transactions.
    pub const fn first_claim(&mut self) -> Claim {
        self.queued_writes += 1;
        Claim { age: Timestamp::ZERO, attempt: self.queued_writes }
    }

    /// A claim for a write outside of transactions, behind all present ones. `None` if nobody wants its documents.
    pub fn claim_for_write(&mut self, documents: &[DocumentId], now_ms: u64) -> Option<Claim> {
        let queues = documents.iter().filter_map(|document| self.queues.get(document));
        let last = queues
            .flat_map(|queue| {
                queue.holders(now_ms).map(|holder| holder.claim).chain(queue.waiting.keys().next_back().copied())
            })
            .max()?;
        self.queued_writes += 1;
        // No transaction has so many attempts.
        Some(Claim { age: last.age, attempt: u64::from(u32::MAX) + self.queued_writes })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ShardCommand;

    fn document() -> DocumentId {
        (ContainerId(1), DocumentName::parse("a").unwrap())
    }

    fn of_age(age: u64) -> Reservation {
        Reservation { claim: Claim { age: Timestamp(age), attempt: 1 }, hold_ms: 100, is_firm: false }
    }

    #[test]
    fn the_oldest_waiter_follows_a_release_or_an_expiry() {
        let mut table = ReservationTable::default();
        table.acquire(&document(), of_age(5), Mode::Exclusive, 0).unwrap();
        for age in [7, 3] {
            table.enqueue(&document(), of_age(age).claim);
        }
        assert_eq!(
            table.acquire(&document(), of_age(3), Mode::Exclusive, 1),
            Err(Taken { by: of_age(5).claim, expires_ms: Some(100) })
        );
        assert!(table.release(of_age(5).claim, 2));
        assert_eq!(
            [7, 3].map(|age| table.acquire(&document(), of_age(age), Mode::Exclusive, 2).is_ok()),
            [false, true]
        );
        table.leave(&document(), of_age(3).claim);
        assert!(table.claim_for_write(&[document()], 3) > Some(of_age(7).claim));
        assert_eq!(
            [101, 102].map(|now_ms| table.acquire(&document(), of_age(7), Mode::Exclusive, now_ms).is_ok()),
            [false, true]
        );
        table.leave(&document(), of_age(7).claim);
        table.release(of_age(7).claim, 103);
        assert!(table.queues.is_empty());
    }

    #[test]
    fn waiting_readers_take_one_turn_together_and_later_ones_pass_no_writer() {
        let mut table = ReservationTable::default();
        table.acquire(&document(), of_age(1), Mode::Exclusive, 0).unwrap();
        table.enqueue_reader(&document(), of_age(2));
        table.enqueue(&document(), of_age(3).claim);
        table.enqueue_reader(&document(), of_age(4));
        table.release(of_age(1).claim, 1);
        for age in [2, 4] {
            table.acquire(&document(), of_age(age), Mode::Shared, 1).unwrap();
            table.leave(&document(), of_age(age).claim);
        }
        assert!(table.acquire(&document(), of_age(5), Mode::Shared, 1).is_err());
        assert_eq!(table.rival(&document(), Some(of_age(2).claim), 1), Some(of_age(4).claim));
        let writer_gets_it = [2, 4].map(|age| {
            table.release(of_age(age).claim, 2);
            table.acquire(&document(), of_age(3), Mode::Exclusive, 2).is_ok()
        });
        assert_eq!(writer_gets_it, [false, true]);
    }

    #[test]
    fn a_commit_without_a_claim_yields_only_to_a_firm_reservation() {
        for is_firm in [false, true] {
            let mut table = ReservationTable::default();
            table.acquire(&document(), Reservation { is_firm, ..of_age(5) }, Mode::Exclusive, 0).unwrap();
            let yields = |age: Option<u64>| table.rival(&document(), age.map(|age| of_age(age).claim), 1).is_some();
            assert_eq!([None, Some(4), Some(5)].map(yields), [is_firm, true, false]);
            assert_eq!(table.rival(&document(), Some(Claim::EXEMPT), 1), None);
        }
    }

    #[test]
    fn requests_survive_their_encoding() {
        let reserve = |snapshot| ReservationCommand::Reserve {
            reservation: of_age(1),
            documents: vec![document()],
            shared: vec![],
            snapshot,
        };
        let step = || TxnCommand::Forget { below: Timestamp(9) };
        let txn = TxnId { anchor: phoenixmldb_types::ShardId(1), start_ts: Timestamp(5) };
        for request in [
            reserve(None),
            ReservationCommand::Reserve {
                reservation: of_age(1),
                documents: vec![],
                shared: vec![document()],
                snapshot: None,
            },
            ReservationCommand::Turn { reservation: of_age(1), documents: vec![document()] },
            reserve(Some(Timestamp(4))),
            ReservationCommand::Release(of_age(3).claim),
            ReservationCommand::Step(of_age(2).claim, step()),
            ReservationCommand::Hold(Some(of_age(2).claim), step()),
            ReservationCommand::Hold(None, step()),
            ReservationCommand::Confirm { txn, commit_ts: Timestamp(6) },
            ReservationCommand::Cancel(Timestamp(6)),
        ] {
            let command = ShardCommand::Reservation(request);
            assert_eq!(ShardCommand::from_bytes(&command.to_bytes()), Ok(command));
        }
    }
}
