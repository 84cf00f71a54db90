//! A channel from a thread to a stream, bounded by bytes: it holds many small messages or one large message.
//!
//! A bound on the number of messages would not protect the memory: sixteen shards with a few documents of 60 MB each
//! would fill it.

use futures::Stream;
use phoenixmldb_runtime::threads;
use std::sync::Arc;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};
use tokio_stream::StreamExt;
use tokio_stream::wrappers::UnboundedReceiverStream;

/// Bytes that one permit stands for. A smaller message takes one permit as well.
const UNIT_BYTES: usize = 1 << 10;

pub(crate) type Room = OwnedSemaphorePermit;

pub(crate) struct Sender<T> {
    /// Boxed, because the channel allocates room for 32 messages at once, and most carry one or two.
    messages: mpsc::UnboundedSender<(Box<T>, Option<Room>)>,
    free_units: Arc<Semaphore>,
    units_max: usize,
}

impl<T> Clone for Sender<T> {
    fn clone(&self) -> Self {
        Self { messages: self.messages.clone(), free_units: self.free_units.clone(), units_max: self.units_max }
    }
}

/// A channel in which messages of `bytes_max` bytes can wait, or one larger message.
pub(crate) fn channel<T>(bytes_max: usize) -> (Sender<T>, impl Stream<Item = T>) {
    let (messages, received) = mpsc::unbounded_channel();
    let units_max = bytes_max.div_ceil(UNIT_BYTES);
    let free_units = Arc::new(Semaphore::new(units_max));
    let reader = Reader { free_units: free_units.clone() };
    // Drops the permits: a message that the reader has taken no longer counts.
    let received = UnboundedReceiverStream::new(received).map(move |(message, _): (Box<T>, _)| {
        let _kept_as_long_as_the_stream = &reader;
        *message
    });
    (Sender { messages, free_units, units_max }, received)
}

/// Wakes the senders when the stream is dropped. Dropping the waiting messages is not enough: one that is sent at the
/// same moment stays queued, and keeps its permits.
struct Reader {
    free_units: Arc<Semaphore>,
}

impl Drop for Reader {
    fn drop(&mut self) {
        self.free_units.close();
    }
}

impl<T> Sender<T> {
    fn units(&self, bytes: usize) -> u32 {
        u32::try_from((bytes / UNIT_BYTES).clamp(1, self.units_max)).unwrap_or(u32::MAX)
    }

    /// Takes the room for a message if there is any.
    pub(crate) fn try_reserve(&self, bytes: usize) -> Option<Room> {
        self.free_units.clone().try_acquire_many_owned(self.units(bytes)).ok()
    }

    /// Blocks this thread until there is room for the message. Returns false if the reader is gone.
    pub(crate) fn send(&self, message: T, bytes: usize) -> bool {
        let permits = self.free_units.clone().acquire_many_owned(self.units(bytes));
        threads::block_on(permits).is_ok_and(|permits| self.messages.send((Box::new(message), Some(permits))).is_ok())
    }

    /// Sends without waiting. The last messages need no room, so that the thread can go on to other work.
    pub(crate) fn send_now(&self, message: T, room: Option<Room>) {
        drop(self.messages.send((Box::new(message), room)));
    }

    /// Whether the reader is gone.
    pub(crate) fn is_closed(&self) -> bool {
        self.messages.is_closed()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::atomic::{AtomicUsize, Ordering};

    /// Sends messages of `bytes` bytes to a reader that takes three and goes away. Returns how many messages were
    /// waiting each time.
    fn sent_ahead(bytes: usize) -> Vec<usize> {
        let (sender, received) = channel(8 * UNIT_BYTES);
        let sent = Arc::new(AtomicUsize::new(0));
        let count = sent.clone();
        #[allow(clippy::disallowed_methods, reason = "a test")]
        let thread = std::thread::spawn(move || {
            while sender.send((), bytes) {
                count.fetch_add(1, Ordering::SeqCst);
            }
            sender.is_closed()
        });
        let mut received = futures::executor::block_on_stream(Box::pin(received));
        let mut ahead = Vec::new();
        for taken in 0..3 {
            // The thread fills the channel and then waits.
            let room = (8 * UNIT_BYTES / bytes).max(1);
            while sent.load(Ordering::SeqCst) < taken + room {
                std::thread::yield_now();
            }
            ahead.push(sent.load(Ordering::SeqCst) - taken);
            received.next().unwrap();
        }
        drop(received);
        assert!(thread.join().unwrap());
        ahead
    }

    #[test]
    fn the_bound_counts_bytes_and_a_lost_reader_frees_the_sender() {
        assert_eq!(sent_ahead(2 * UNIT_BYTES), [4, 4, 4]);
        assert_eq!(sent_ahead(100 * UNIT_BYTES), [1, 1, 1]);
    }

    #[test]
    fn a_lost_reader_frees_the_sender_although_permits_are_held() {
        let (sender, received) = channel::<()>(UNIT_BYTES);
        let _held = sender.free_units.try_acquire().unwrap();
        drop(received);
        assert!(!sender.send((), UNIT_BYTES));
    }
}
