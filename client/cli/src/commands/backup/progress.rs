//! Says now and then how far a long command is.

use crate::output::Out;
use std::time::Duration;
use tokio::time::Instant;

/// Time between two notes: a command that ends before says nothing.
const EVERY: Duration = Duration::from_secs(10);

/// Counts documents and their bytes.
pub(crate) struct Progress<'a> {
    out: &'a Out,
    /// What is done to the documents: `read`, `restored`.
    done: &'static str,
    of: u64,
    documents: u64,
    bytes: u64,
    next: Instant,
}

impl<'a> Progress<'a> {
    /// `of` is the number of all documents; 0 if it is not known.
    pub(crate) fn new(out: &'a Out, done: &'static str, of: u64) -> Self {
        Self { out, done, of, documents: 0, bytes: 0, next: Instant::now() + EVERY }
    }

    pub(crate) fn add(&mut self, bytes: u64) {
        (self.documents, self.bytes) = (self.documents + 1, self.bytes + bytes);
        if Instant::now() < self.next {
            return;
        }
        self.next += EVERY;
        let of = if self.of > 0 { format!(" of {}", self.of) } else { String::new() };
        let (documents, size, done) = (self.documents, bytesize::ByteSize(self.bytes), self.done);
        let noun = if documents.max(self.of) == 1 { "document" } else { "documents" };
        self.out.note(&format!("{documents}{of} {noun} {done}, {size}"));
    }
}
