//! The work of a fragment or scan on one shard, as the scheduler sees it.
//!
//! A task that waits for its reader gives up its processor and its turn. Otherwise one slow reader would hold up all
//! other queries, and a merge that needs the next shard first would wait forever.

use super::byte_channel::Sender;
use super::slots::Slots;
use super::workers::Turn;
use crate::error::{Result, canceled};
use crate::limits::{RECRUIT_INTERVAL_MS, STREAMING_TURN_MS};
use std::cell::Cell;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::OwnedSemaphorePermit;
use tokio::time::Instant;

/// Tells whether the deadline has passed at this time, or the reader is gone.
pub(crate) type IsCanceled = Arc<dyn Fn(Instant) -> bool + Send + Sync>;

pub(crate) struct Task<'a> {
    slots: &'a Slots,
    pub(crate) turn: &'a Turn,
    pub(crate) is_canceled: IsCanceled,
    processor: Cell<Option<OwnedSemaphorePermit>>,
    recruit_at: Cell<Instant>,
    /// When a streaming task stops holding up the other shards, whose first results the reader needs as well.
    hand_over_at: Option<Instant>,
}

impl<'a> Task<'a> {
    /// Blocks until a processor is free.
    pub(crate) fn new(slots: &'a Slots, turn: &'a Turn, is_canceled: IsCanceled, is_streaming: bool) -> Self {
        let processor = Cell::new(slots.processor());
        let recruit_at = Cell::new(turn.started + Duration::from_millis(RECRUIT_INTERVAL_MS));
        let hand_over_at = is_streaming.then(|| Instant::now() + Duration::from_millis(STREAMING_TURN_MS));
        Self { slots, turn, is_canceled, processor, recruit_at, hand_over_at }
    }

    /// Lets other work proceed; call it before each document. Error: the task has been canceled.
    pub(crate) fn checkpoint(&self) -> Result<()> {
        let now = Instant::now();
        if self.hand_over_at.is_some_and(|at| now >= at) {
            self.turn.hand_over();
        }
        if now >= self.recruit_at.get() {
            self.recruit_at.set(now + Duration::from_millis(RECRUIT_INTERVAL_MS));
            self.turn.recruit();
            if self.slots.is_saturated() {
                self.without_processor(|| ());
            }
        }
        if (self.is_canceled)(now) { Err(canceled()) } else { Ok(()) }
    }

    pub(crate) fn without_processor<T>(&self, wait: impl FnOnce() -> T) -> T {
        drop(self.processor.take());
        let result = wait();
        self.processor.set(self.slots.processor());
        result
    }

    /// Sends a message, and waits while the channel is full. Error: the reader is gone.
    pub(crate) fn send<T>(&self, sender: &Sender<T>, message: T, bytes: usize) -> Result<()> {
        let is_sent = if sender.has_room(bytes) {
            sender.send(message, bytes)
        } else {
            self.turn.hand_over();
            self.without_processor(|| sender.send(message, bytes))
        };
        if is_sent { Ok(()) } else { Err(canceled()) }
    }
}
