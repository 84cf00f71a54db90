//! The work of a fragment or scan on one shard, as the scheduler sees it.
//!
//! A task that waits for its reader gives up its processor and its turn. Otherwise one slow reader would hold up all
//! other queries, and a merge that needs the next shard first would wait forever.

use super::byte_channel::Sender;
use super::workers::Turn;
use crate::error::{Result, canceled};
use crate::limits::{RECRUIT_INTERVAL_MS, STREAMING_TURN_MS};
use phoenixmldb_runtime::threads::{self, inline};
use std::cell::Cell;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// Tells whether the deadline has passed at this time, or the reader is gone.
pub(crate) type IsCanceled = Arc<dyn Fn(Instant) -> bool + Send + Sync>;

pub(crate) struct Task<'a> {
    turn: &'a Turn,
    pub(crate) is_canceled: IsCanceled,
    recruit_at: Cell<Instant>,
    /// When a streaming task stops holding up the other shards, whose first results the reader needs as well.
    hand_over_at: Option<Instant>,
    /// Until then, the reader waits for this shard anyway, and another thread would only take memory.
    has_sent: Cell<bool>,
}

impl<'a> Task<'a> {
    pub(crate) fn new(turn: &'a Turn, is_canceled: IsCanceled, is_streaming: bool) -> Self {
        let recruit_at = Cell::new(turn.started + Duration::from_millis(RECRUIT_INTERVAL_MS));
        let hand_over_at = is_streaming.then(|| Instant::now() + Duration::from_millis(STREAMING_TURN_MS));
        Self { turn, is_canceled, recruit_at, hand_over_at, has_sent: Cell::new(false) }
    }

    /// Asks for another thread for the remaining shards, because this one has much work.
    pub(crate) fn recruit(&self) {
        self.turn.recruit();
    }

    /// Lets other work proceed; call it before each document. Error: the task has been canceled, or lacks memory.
    pub(crate) fn checkpoint(&self) -> Result<()> {
        inline::checkpoint();
        let now = Instant::now();
        if self.has_sent.get() && self.hand_over_at.is_some_and(|at| now >= at) {
            self.turn.hand_over();
        }
        if now >= self.recruit_at.get() {
            self.recruit_at.set(now + Duration::from_millis(RECRUIT_INTERVAL_MS));
            self.turn.flush();
            self.turn.recruit();
            threads::checkpoint();
        }
        phoenixmldb_memory::check()?;
        if (self.is_canceled)(now) { Err(canceled()) } else { Ok(()) }
    }

    /// Sends a message, and waits while the channel is full. Error: the reader is gone.
    pub(crate) fn send<T: 'static>(&self, sender: &Sender<T>, message: T, bytes: usize) -> Result<()> {
        self.has_sent.set(true);
        if let Some(room) = sender.try_reserve(bytes) {
            let sender = sender.clone();
            self.turn.send_soon(move || sender.send_now(message, Some(room)));
            return Ok(());
        }
        self.turn.flush();
        self.turn.hand_over();
        if threads::waiting(|| sender.send(message, bytes)) { Ok(()) } else { Err(canceled()) }
    }

    /// Sends one of the last messages, and never waits.
    pub(crate) fn send_last<T: 'static>(&self, sender: &Sender<T>, message: T) {
        let sender = sender.clone();
        self.turn.send_soon(move || sender.send_now(message, None));
    }
}
