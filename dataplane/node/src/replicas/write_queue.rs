//! Proposes the writes of all shards led here in rounds.
//!
//! ```text
//!  writes that arrive during a round ─► registered as in flight ─► one range of timestamps ─► proposed back to back
//! ```
//!
//! The entries of a round share one grant, one append per shard, and the messages and syncs of all shards. Without load, a
//! write that finds no round under way starts one at once, and a round that takes long does not hold up the next one.
//! Under load, both wait longer: `round_pace.rs`.

use super::in_flight::{InFlight, Latch, Ticket};
use super::proposals::Link;
use super::round_pace::{Linger, RoundPace};
use crate::limits::ROUND_WRITES_MAX;
use crate::timestamps::Timestamps;
use bytes::Bytes;
use futures::stream::FuturesUnordered;
use futures::{FutureExt, StreamExt};
use parking_lot::Mutex;
use phoenixmldb_raft::{GroupError, LeaderToken, RaftGroup};
use phoenixmldb_shard::Outcome;
use phoenixmldb_shard::entry::Entry;
use phoenixmldb_shard::txn::TxnStatus;
use phoenixmldb_shard::txn::reservation::Claim;
use phoenixmldb_types::Timestamp;
use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use tokio::sync::{Notify, oneshot};
use tokio::time::Instant;

/// What has to be held until a write is decided, even if its caller goes away.
#[derive(Default)]
pub(crate) struct Guards {
    /// It is dropped before the ticket, so that whoever has waited for the write no longer finds its proposals.
    pub(crate) link: Option<Link>,
    pub(crate) latches: Vec<Latch>,
    pub(crate) ticket: Option<Ticket>,
    /// Its reservations end as soon as the write has its timestamp. The next writer then takes its snapshot while this entry is
    /// replicated, and waits for it like any reader.
    pub(crate) claim: Option<Claim>,
}

pub(crate) struct QueuedWrite {
    pub(crate) group: RaftGroup,
    pub(crate) token: LeaderToken,
    pub(crate) in_flight: Arc<InFlight>,
    pub(crate) entry: Entry,
    /// The start of the transaction that the entry commits. Its timestamp has to be larger.
    pub(crate) start_ts: Option<Timestamp>,
    pub(crate) guards: Guards,
}

pub(crate) enum WriteFailure {
    /// The timestamp oracle gave no timestamp, for this reason.
    Clock(String),
    /// The transaction claims to have begun after this timestamp.
    BeginsAfter(Timestamp),
    Group(GroupError),
}

/// The reply of the shard, and the latches for another attempt.
type Answer = Result<(Bytes, Vec<Latch>), WriteFailure>;

type Waiting = (QueuedWrite, oneshot::Sender<Answer>);

pub(crate) struct WriteQueue {
    /// `None` while no task runs rounds. Its length is bounded by the memory that callers reserve.
    waiting: Mutex<Option<VecDeque<Waiting>>>,
    pace: Mutex<RoundPace>,
    /// The number of waiting writes at which `filled` is notified.
    awaited: AtomicUsize,
    filled: Notify,
    runtime: tokio::runtime::Handle,
}

impl WriteQueue {
    /// Rounds run on `runtime`, which should be that of Raft.
    pub(crate) fn new(runtime: tokio::runtime::Handle) -> Arc<Self> {
        Arc::new(Self {
            waiting: Mutex::default(),
            pace: Mutex::default(),
            awaited: AtomicUsize::new(0),
            filled: Notify::new(),
            runtime,
        })
    }

    /// Proposes a write in the next round. Dropping the future does not take it back.
    pub(crate) fn submit(
        self: &Arc<Self>,
        write: QueuedWrite,
        timestamps: &Timestamps,
    ) -> impl Future<Output = Answer> + use<> {
        let (reply, answer) = oneshot::channel();
        let is_idle = {
            let mut waiting = self.waiting.lock();
            let is_idle = waiting.is_none();
            let writes = waiting.get_or_insert_default();
            writes.push_back((write, reply));
            if writes.len() == self.awaited.load(Ordering::Relaxed) {
                self.filled.notify_waiters();
            }
            is_idle
        };
        if is_idle {
            self.runtime.spawn(self.clone().run_rounds(timestamps.clone()));
        }
        let stopped = || WriteFailure::Group(GroupError::Stopped { reason: "the process is stopping".to_owned() });
        answer.map(move |answer| answer.unwrap_or_else(|_| Err(stopped())))
    }

    async fn run_rounds(self: Arc<Self>, timestamps: Timestamps) {
        loop {
            self.linger().await;
            let Some(writes) = self.next_round() else { return };
            let count = writes.len();
            let wait_max = self.pace.lock().wait_max();
            let round = tokio::spawn(run_round(self.clone(), writes, timestamps.clone()));
            drop(tokio::time::timeout(wait_max, round).await);
            let arrived = self.len();
            self.pace.lock().record_writers(count + arrived);
        }
    }

    /// Waits for the writers that have just been answered to come back.
    async fn linger(&self) {
        let Some(Linger { writes, limit }) = self.pace.lock().linger() else { return };
        let expected = writes.min(ROUND_WRITES_MAX);
        let filled = self.filled.notified();
        self.awaited.store(expected, Ordering::Relaxed);
        let before = self.len();
        if before < expected && tokio::time::timeout(limit, filled).await.is_err() && self.len() == before {
            self.pace.lock().forget_writers();
        }
    }

    fn len(&self) -> usize {
        self.waiting.lock().as_ref().map_or(0, VecDeque::len)
    }

    fn next_round(&self) -> Option<Vec<Waiting>> {
        let mut waiting = self.waiting.lock();
        waiting.take_if(|writes| writes.is_empty());
        let writes = waiting.as_mut()?;
        Some(writes.drain(..writes.len().min(ROUND_WRITES_MAX)).collect())
    }
}

async fn run_round(queue: Arc<WriteQueue>, mut writes: Vec<Waiting>, timestamps: Timestamps) {
    let begun = Instant::now();
    let mut count = 0;
    for (write, _) in writes.iter_mut().filter(|(write, _)| write.entry.needs_timestamp()) {
        let ticket = write.guards.ticket.get_or_insert_with(|| write.in_flight.register(&write.guards.latches));
        write.start_ts.inspect(|start_ts| ticket.set_transaction(*start_ts));
        count += 1;
    }
    let mut next = if count == 0 { Ok(Timestamp::ZERO) } else { timestamps.next_range(count).await };
    let mut proposals = FuturesUnordered::new();
    for (write, reply) in writes {
        let commit_ts = match &mut next {
            _ if !write.entry.needs_timestamp() => Ok(Timestamp::ZERO),
            Ok(next) => Ok(std::mem::replace(next, next.next())),
            Err(reason) => Err(WriteFailure::Clock(reason.clone())),
        };
        proposals.push(async move {
            let answer = async { propose(write, commit_ts?).await }.await;
            let is_committed = answer.is_ok();
            // Fails if the caller has gone.
            drop(reply.send(answer));
            is_committed
        });
    }
    // Unconstrained, or the runtime would interrupt a large round, and its entries would miss their append.
    tokio::task::coop::unconstrained(async {
        let mut is_recorded = false;
        while let Some(is_committed) = proposals.next().await {
            if is_committed && !std::mem::replace(&mut is_recorded, true) {
                queue.pace.lock().record_duration(begun.elapsed());
            }
        }
    })
    .await;
}

async fn propose(write: QueuedWrite, commit_ts: Timestamp) -> Answer {
    let QueuedWrite { group, token, entry, start_ts, mut guards, in_flight } = write;
    if let Some(ticket) = guards.ticket.as_ref().filter(|_| entry.needs_timestamp()) {
        if start_ts.is_some_and(|start_ts| commit_ts <= start_ts) {
            return Err(WriteFailure::BeginsAfter(commit_ts));
        }
        ticket.set_timestamp(commit_ts);
    }
    if let Some(claim) = guards.claim {
        in_flight.reservations.release(claim);
    }
    match group.propose_as(token, entry.into_bytes(commit_ts).into()).await {
        Ok(reply) => {
            if let Some(mut link) = guards.link.take() {
                link.is_committed =
                    matches!(Outcome::from_bytes(&reply), Ok(Outcome::Transaction(TxnStatus::Committed { .. })));
            }
            Ok((reply, guards.latches))
        }
        Err(GroupError::Ambiguous) => {
            // The write may still commit. Readers and the next writers wait until it has, or no longer can.
            tokio::spawn(async move {
                group.settled(token).await;
                drop(guards);
            });
            Err(WriteFailure::Group(GroupError::Ambiguous))
        }
        Err(error) => Err(WriteFailure::Group(error)),
    }
}
