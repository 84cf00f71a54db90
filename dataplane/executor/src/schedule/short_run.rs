//! What the shards of a short request share while one thread takes them in turn, as an [`inline`] attempt.
//!
//! Nobody reads their results meanwhile, so these need no channel.

use crate::error::Result;
use crate::limits::FRAGMENT_BYTES_BUFFERED;
use futures::StreamExt;
use phoenixmldb_protocol::transport::{FragmentPart, FragmentStream};
use phoenixmldb_runtime::threads::inline;
use phoenixmldb_xquery::distribute::Runner;
use std::cell::{Cell, RefCell};

#[derive(Default)]
pub(crate) struct ShortRun {
    /// The results of the current shard.
    parts: RefCell<Vec<Result<FragmentPart>>>,
    bytes: Cell<usize>,
    /// That of the fragment, between two shards.
    pub(crate) runner: Cell<Option<Runner>>,
}

impl ShortRun {
    /// Ends the attempt if the shard would have to wait for its reader.
    pub(crate) fn hold(&self, part: FragmentPart, bytes: usize) {
        self.bytes.update(|held| held + bytes);
        if self.bytes.get() > FRAGMENT_BYTES_BUFFERED {
            inline::interrupt();
        }
        self.parts.borrow_mut().push(Ok(part));
    }

    /// The whole result of the current shard.
    pub(crate) fn end_shard(&self, last: Result<FragmentPart>) -> FragmentStream {
        self.bytes.set(0);
        futures::stream::iter(self.parts.take().into_iter().chain([last])).boxed()
    }
}
