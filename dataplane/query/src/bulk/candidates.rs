//! The names that a bulk update has selected and not yet processed, in name order. Long lists go to a temporary file.

use crate::limits::BULK_NAMES_PAGE_BYTES;
use crate::results::spill_space::{SpillFile, SpillSpace};
use phoenixmldb_protocol::error::CoordinatorError;
use phoenixmldb_runtime::blocking::run_blocking;
use phoenixmldb_store::KvError;
use phoenixmldb_store::codec::{Reader, Writer};
use phoenixmldb_types::{DocumentName, ShardId};
use std::collections::VecDeque;
use std::sync::Arc;

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) struct Candidate {
    pub(super) name: DocumentName,
    /// Where the document was when it was selected.
    pub(super) shard: ShardId,
}

enum Page {
    InMemory(Vec<u8>),
    Spilled { offset: u64, bytes: usize },
}

/// A queue: `front`, then `pages`, then `back`.
pub(super) struct Candidates {
    front: VecDeque<Candidate>,
    pages: VecDeque<Page>,
    back: Writer,
    count: u64,
    space: Option<Arc<SpillSpace>>,
    file: Option<SpillFile>,
}

fn unreadable(error: KvError) -> CoordinatorError {
    CoordinatorError::Internal { what: "reading the names that a bulk update has selected", reason: error.to_string() }
}

impl Candidates {
    pub(super) fn new(space: Option<Arc<SpillSpace>>) -> Self {
        let back = Writer::new();
        Self { front: VecDeque::new(), pages: VecDeque::new(), back, count: 0, space, file: None }
    }

    pub(super) const fn count(&self) -> u64 {
        self.count
    }

    pub(super) fn push(&mut self, candidate: &Candidate) -> Result<(), CoordinatorError> {
        let back = std::mem::replace(&mut self.back, Writer::new());
        self.back = back.u32(candidate.shard.0).bytes(candidate.name.as_str().as_bytes());
        self.count += 1;
        if self.back.len() < BULK_NAMES_PAGE_BYTES {
            return Ok(());
        }
        let page = self.back.split_off(0);
        // A nearly full disk is a common reason for a bulk deletion, so it must not prevent one.
        if let Some(offset) = run_blocking(page.len(), || self.spill(&page)) {
            self.pages.push_back(Page::Spilled { offset, bytes: page.len() });
        } else {
            phoenixmldb_memory::check()?;
            self.pages.push_back(Page::InMemory(page));
        }
        Ok(())
    }

    fn spill(&mut self, page: &[u8]) -> Option<u64> {
        if self.file.is_none() {
            self.file = self.space.as_ref()?.create_file().ok();
        }
        self.file.as_mut()?.append(page).ok()
    }

    /// Decodes the next page into `front`. Returns false at the end.
    fn load_page(&mut self) -> Result<bool, CoordinatorError> {
        let page = match self.pages.pop_front() {
            None => self.back.split_off(0),
            Some(Page::InMemory(page)) => page,
            Some(Page::Spilled { offset, bytes }) => {
                let file = self.file.as_ref().expect("a page was spilled to it");
                let mut page = vec![0; bytes];
                run_blocking(bytes, || file.read(offset, &mut page))?;
                page
            }
        };
        let mut reader = Reader::new("page of names", &page);
        while !reader.is_empty() {
            let shard = ShardId(reader.u32().map_err(unreadable)?);
            let name = DocumentName::parse(reader.text().map_err(unreadable)?)?;
            self.front.push_back(Candidate { name, shard });
        }
        Ok(!page.is_empty())
    }

    /// Removes the candidates up to the name `done`, and returns the first `count` of the others without removing them.
    pub(super) fn after(&mut self, done: &str, count: usize) -> Result<Vec<Candidate>, CoordinatorError> {
        loop {
            let processed = self.front.partition_point(|candidate| candidate.name.as_str() <= done);
            self.front.drain(..processed);
            self.count -= processed as u64;
            if self.front.len() >= count || !self.load_page()? {
                return Ok(self.front.iter().take(count).cloned().collect());
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_come_back_in_order_from_a_file_or_from_memory() {
        let directory = tempfile::tempdir().unwrap();
        let candidate = |number: u32| Candidate {
            name: DocumentName::parse(&format!("{number:0200}")).unwrap(),
            shard: ShardId(number % 16),
        };
        // The last space is full after one page.
        for disk_bytes in [None, Some(u64::MAX), Some(BULK_NAMES_PAGE_BYTES as u64 * 3 / 2)] {
            let space = disk_bytes.map(|bytes| Arc::new(SpillSpace::new(directory.path().to_owned(), bytes)));
            let mut candidates = Candidates::new(space);
            (0..5_000).for_each(|number| candidates.push(&candidate(number)).unwrap());
            assert_eq!(candidates.after("", 2).unwrap(), [0, 1].map(candidate));
            assert_eq!(candidates.after("", 1).unwrap(), [candidate(0)], "a batch can be repeated");
            let middle = candidates.after(candidate(1_999).name.as_str(), 2_000).unwrap();
            assert!(middle.into_iter().eq((2_000..4_000).map(candidate)));
            assert_eq!(candidates.after(candidate(4_998).name.as_str(), 10).unwrap(), [candidate(4_999)]);
            assert_eq!(candidates.count(), 1);
        }
    }
}
