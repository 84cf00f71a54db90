//! Reads the versions of a container in commit order.
//!
//! A consumer that keeps up is served from the list of recent commits. One that is further behind needs a scan of the
//! container's keys, whose result, a *window*, serves many pages.

use super::reader::stored;
use super::state::{InstallGuard, check_view};
use crate::error::{Result, failed};
use crate::limits::{FEED_SCANS_MAX, FEED_WINDOW_IDLE_MS, FEED_WINDOWS_MAX};
use parking_lot::Mutex;
use phoenixmldb_protocol::transport::{ShardChanges, ShardChangesRequest, Version};
use phoenixmldb_runtime::blocking::run_blocking;
use phoenixmldb_store::commit_order::{Position, Window};
use phoenixmldb_store::mask::Mask;
use phoenixmldb_store::mvcc::{self, Record};
use phoenixmldb_store::{Cf, Kv, KvError, Snapshot, keyspace};
use phoenixmldb_types::planted::{self, Bug};
use phoenixmldb_types::{DocumentName, Labels, ShardId, Timestamp};
use std::ops::Range;
use std::time::Duration;
use tokio::sync::Semaphore;
use tokio::time::Instant;

/// Looking up a record costs about as much as decoding this many bytes.
const LOOKUP_COST_BYTES: usize = 256;

#[must_use]
pub fn version_of(name: DocumentName, record: &Record) -> Version {
    match record {
        Record::Put(info) => Version::Put(stored(name, info)),
        Record::Delete { commit_ts, is_expiry, label, author, .. } => Version::Delete {
            name,
            at: *commit_ts,
            is_expiry: *is_expiry,
            label: label.clone(),
            author: author.clone(),
        },
    }
}

/// What a record is to a consumer. A document that becomes hidden is deleted, so that the consumer removes its copy.
fn event(
    view: &dyn Snapshot,
    mask: &Mask,
    document: &[u8],
    name: DocumentName,
    record: &Record,
) -> std::result::Result<Option<Version>, KvError> {
    let is_covered = mask.labels().covers(record.label());
    let Record::Put(info) = record else { return Ok(is_covered.then(|| version_of(name, record))) };
    if is_covered {
        return Ok(mask.admits(view, document, info)?.then(|| version_of(name, record)));
    }
    let before = mvcc::record_at(view, document, info.commit_ts.prev())?.and_then(Record::into_put);
    Ok(before.filter(|before| mask.labels().covers(&before.label)).map(|_| Version::deletion(name, info.commit_ts)))
}

/// The keys that a window was scanned from.
#[derive(PartialEq)]
struct Source {
    keys: Range<Vec<u8>>,
    /// Changes when a snapshot replaces the state of the replica.
    state: u64,
}

struct KeptWindow {
    source: Source,
    window: Window,
    bytes: usize,
    /// Where the last page began.
    read_from: Position,
    used_at: Instant,
}

/// The first `count` of some versions, which are all those after `after` and up to `end`.
fn page(versions: &[Position], after: &Position, end: &Position, count: usize) -> Window {
    let taken = &versions[..count.min(versions.len())];
    let end =
        versions.get(count).map_or_else(|| end.clone(), |next| taken.last().unwrap_or(after).extended_to(next.at));
    Window { after: after.clone(), end, versions: taken.to_vec() }
}

impl KeptWindow {
    fn page(&self, count: usize) -> Window {
        page(self.window.following(&self.read_from), &self.read_from, &self.window.end, count)
    }
}

/// The windows of all replicas of a node.
pub struct FeedWindows {
    kept: Mutex<Vec<KeptWindow>>,
    bytes_max: usize,
    scans: Semaphore,
}

impl FeedWindows {
    #[must_use]
    pub fn new(bytes_max: usize) -> Self {
        Self { kept: Mutex::default(), bytes_max, scans: Semaphore::new(FEED_SCANS_MAX) }
    }

    pub fn evict_idle(&self) {
        self.kept.lock().retain(|one| one.used_at.elapsed() < Duration::from_millis(FEED_WINDOW_IDLE_MS));
    }

    fn page(&self, source: &Source, after: &Position, count: usize) -> Option<Window> {
        let mut kept = self.kept.lock();
        let one = kept
            .iter_mut()
            .find(|one| one.source == *source && (&one.window.after..&one.window.end).contains(&after))?;
        one.read_from = after.clone();
        one.used_at = Instant::now();
        Some(one.page(count))
    }

    /// Makes room by shortening windows. Evicting them would cost every consumer a scan for each page once there are
    /// too many.
    fn keep(&self, source: Source, window: Window) {
        let mut kept = self.kept.lock();
        kept.retain(|one| one.source != source || one.window.end != window.after);
        let read_from = window.after.clone();
        kept.push(KeptWindow { source, bytes: window.memory_bytes(), window, read_from, used_at: Instant::now() });
        if kept.len() > FEED_WINDOWS_MAX {
            kept.remove(0);
        }
        while kept.iter().map(|one| one.bytes).sum::<usize>() > self.bytes_max {
            let largest = kept.iter_mut().max_by_key(|one| one.bytes);
            let Some(largest) = largest.filter(|one| one.window.versions.len() > 1) else { break };
            largest.window = largest.page(largest.window.versions.len() / 2);
            largest.bytes = largest.window.memory_bytes();
        }
    }
}

/// A replica as change feeds read it.
pub struct FeedReader<'a> {
    pub kv: &'a dyn Kv,
    pub shard: ShardId,
    /// Must be taken before `resolved` is read, so that both belong to one state.
    pub guard: InstallGuard,
    pub resolved: Timestamp,
    pub windows: &'a FeedWindows,
    /// The replicas of the node, which share the memory for windows.
    pub replicas: usize,
}

impl FeedReader<'_> {
    /// Error: the tombstones after the position may have been collected.
    fn view(&self, request: &ShardChangesRequest) -> Result<Box<dyn Snapshot + '_>> {
        let view = self.kv.snapshot();
        let oldest = if planted::on(Bug::FeedAtSafePoint) { request.after.at } else { request.after.complete_ts() };
        self.guard.check_no_purge(request.container)?;
        check_view(&*view, &self.guard, (self.shard, request.container), oldest)?;
        Ok(view)
    }

    pub async fn read(&self, request: &ShardChangesRequest) -> Result<ShardChanges> {
        let mut changes = self.read_page(request).await?;
        // A position within a commit has the name of a document, which reaches the caller in its cursor.
        while request.visible.labels != Labels::All
            && changes.complete.name.is_some()
            && changes.complete != request.after
        {
            match changes.versions.last() {
                Some(last) => return Ok(ShardChanges { complete: last.position(), ..changes }),
                None if request.count == 0 => changes.complete = request.after.clone(),
                None => {
                    let after = changes.complete;
                    changes = self.read_page(&ShardChangesRequest { after: after.clone(), ..request.clone() }).await?;
                    if changes.complete == after {
                        changes.complete = request.after.clone();
                    }
                }
            }
        }
        Ok(changes)
    }

    async fn read_page(&self, request: &ShardChangesRequest) -> Result<ShardChanges> {
        let until = request.until.min(self.resolved);
        let Window { end, versions: positions, .. } = self.find(request, until).await?;
        let view = self.view(request)?;
        let mask = Mask::new(&*view, (self.shard, request.container), &request.visible).map_err(failed)?;
        let load = |Position { at, name }| {
            let name: DocumentName = name.ok_or_else(|| failed("a version has no name"))?;
            let document = keyspace::document(self.shard, request.container, &name);
            let record = view.get(Cf::Write, &keyspace::version(&document, at)).map_err(failed)?;
            let record = record.ok_or_else(|| failed(format!("the version {at} of {name} is missing")))?;
            event(&*view, &mask, &document, name, &Record::decode(&record, at).map_err(failed)?).map_err(failed)
        };
        let mut versions: Vec<Version> = run_blocking(positions.len() * LOOKUP_COST_BYTES, || {
            let loaded = positions.into_iter().take_while(|position| position.at <= until).map(load);
            loaded.filter_map(Result::transpose).collect::<Result<_>>()
        })?;
        if planted::on(Bug::FeedHidesBinary) {
            versions.retain(|version| version.as_put().is_none_or(|stored| stored.media_type.is_none()));
        }
        let complete = end.min(Position::end_of(until)).max(request.after.clone());
        Ok(ShardChanges { versions, complete, resolved: self.resolved })
    }

    /// The positions of the next page. It may extend beyond `until`.
    async fn find(&self, request: &ShardChangesRequest, until: Timestamp) -> Result<Window> {
        let after = &request.after;
        let count = request.count as usize;
        let keys = keyspace::name_range(self.shard, request.container, &request.prefix, None);
        if let Some(recent) = self.guard.commits().in_order(&keys, after, until, count + 1).map_err(failed)? {
            return Ok(page(&recent, after, &Position::end_of(until), count));
        }
        let source = Source { keys, state: self.guard.state(request.container) };
        if let Some(page) = self.windows.page(&source, after, count) {
            return Ok(page);
        }
        if count == 0 || until <= after.complete_ts() {
            return Ok(page(&[], after, after, 0));
        }
        let _permit = self.windows.scans.acquire().await;
        // Another consumer may have scanned meanwhile.
        if let Some(page) = self.windows.page(&source, after, count) {
            return Ok(page);
        }
        let view = self.view(request)?;
        let bytes_max = self.windows.bytes_max / self.replicas.max(FEED_SCANS_MAX);
        run_blocking(usize::MAX, || {
            let window = Window::scan(&*view, source.keys.clone(), after, self.resolved, bytes_max).map_err(failed)?;
            let first = page(&window.versions, after, &window.end, count);
            self.windows.keep(source, window);
            Ok(first)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn more_consumers_than_fit_each_keep_a_shorter_window() {
        let version = |at| Position { at: Timestamp(at), name: Some(DocumentName::parse("a").unwrap()) };
        let start = Position::end_of(Timestamp::ZERO);
        let window = || Window {
            after: start.clone(),
            end: Position::end_of(Timestamp(2_000)),
            versions: (1..=1_000).map(version).collect(),
        };
        let source = |state| Source { keys: vec![0]..vec![1], state };
        let windows = FeedWindows::new(window().memory_bytes());
        (0..10).for_each(|consumer| windows.keep(source(consumer), window()));
        for consumer in 0..10 {
            let page = windows.page(&source(consumer), &start, 1_000).unwrap();
            assert!((50..200).contains(&page.versions.len()));
            assert_eq!(page.end, Position::end_of(Timestamp(page.versions.len() as u64)));
        }
    }
}
