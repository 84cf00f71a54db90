//! Says now and then how far a long command is.

use std::time::Duration;
use tokio::time::Instant;

/// Time between two notes: a command that ends before says nothing.
pub(crate) const EVERY: Duration = Duration::from_secs(10);

/// Receives what a running job has to tell its user. Each text is one complete line.
pub trait Observer: Sync {
    /// Receives information that may be suppressed.
    fn note(&self, text: &str);

    /// Receives something that the user must see, although the job continues.
    fn warn(&self, text: &str);

    /// Called every ten seconds during a long stage of a backup or restore.
    fn progress(&self, tally: Tally);
}

/// What has been done to the documents of a [`Tally`].
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Stage {
    /// Read from the cluster into a backup.
    Read,
    /// Verified before a restore writes anything.
    Checked,
    /// Stored in the cluster by a restore.
    Restored,
    /// Offered to shards that have lost data.
    Processed,
    /// Staged on a node that is being restored.
    Sent,
}

/// How far a stage has come.
#[derive(Clone, Copy, Debug)]
pub struct Tally {
    /// Each stage counts from zero.
    pub stage: Stage,
    /// The documents handled so far.
    pub documents: u64,
    /// The number of all documents; 0 if it is unknown.
    pub total: u64,
    /// The size of the documents handled so far.
    pub bytes: u64,
}

/// Counts documents and their bytes.
pub(crate) struct Progress<'a> {
    observer: &'a dyn Observer,
    tally: Tally,
    next: Instant,
}

impl<'a> Progress<'a> {
    pub(crate) fn new(observer: &'a dyn Observer, stage: Stage, total: u64) -> Self {
        Self { observer, tally: Tally { stage, documents: 0, total, bytes: 0 }, next: Instant::now() + EVERY }
    }

    /// Reports the count whether or not that is due.
    pub(crate) fn report(&self) {
        self.observer.progress(self.tally);
    }

    pub(crate) fn add(&mut self, bytes: u64) {
        self.tally.documents += 1;
        self.tally.bytes += bytes;
        self.report_if_due();
    }

    /// Also for work that is not counted, so that it does not look like a stall.
    pub(crate) fn report_if_due(&mut self) {
        if Instant::now() >= self.next {
            self.next += EVERY;
            self.observer.progress(self.tally);
        }
    }
}
