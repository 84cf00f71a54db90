//! The change feed: a stale read of the versions after a cursor. It stores nothing, and holds nothing between two pages.

mod content;
mod cursor;
mod gather;

use crate::coordinator::Coordinator;
use crate::documents::list::page_size;
use crate::limits::{FEED_POLL_MS, FEED_WAIT_MS_MAX};
use content::Selection;
use cursor::{Cursor, FeedId};
use phoenixmldb_access::{Permission, Permissions};
use phoenixmldb_protocol::error::{CoordinatorError, utc_text};
use phoenixmldb_protocol::transport::{Position, ShardChangesRequest, Version};
use phoenixmldb_store::EncodedDocument;
use phoenixmldb_types::limits::DOCUMENT_NAME_BYTES_MAX;
use phoenixmldb_types::{Code, ContainerName, MapContainer, ShardId, Timestamp, boxed};
use std::time::Duration;
use tokio::time::{Instant, sleep_until};

type Result<T> = std::result::Result<T, CoordinatorError>;

#[derive(Clone, Copy, Debug, Default)]
pub enum FeedStart<'a> {
    #[default]
    Now,
    /// With the first commit above this timestamp.
    Since(Timestamp),
    /// With the first event that follows the cursor of an event or a page.
    After(&'a str),
}

#[derive(Clone, Copy, Debug, Default)]
pub struct FeedRequest<'a> {
    pub container: &'a str,
    pub start: FeedStart<'a>,
    pub prefix: &'a str,
    /// A condition on the documents of puts; empty for none.
    pub filter: &'a str,
    pub with_content: bool,
    /// Most events; 0 for the default.
    pub count: u32,
    /// How long to wait for the first event.
    pub wait: Duration,
}

#[derive(Debug)]
pub struct FeedEvent {
    pub version: Version,
    pub cursor: String,
    /// No further event has this timestamp.
    pub ends_commit: bool,
    pub content: Option<Box<EncodedDocument>>,
    pub filter_error: Option<String>,
}

#[derive(Debug)]
pub struct FeedPage {
    pub events: Vec<FeedEvent>,
    pub cursor: String,
    /// All commits up to this timestamp precede the cursor.
    pub complete: Timestamp,
    /// The page ends before the resolved timestamp.
    pub more: bool,
    /// The part of the request's duration in which there was nothing to deliver.
    pub waited: Duration,
}

fn invalid_cursor(reason: &str) -> CoordinatorError {
    CoordinatorError::Cursor { code: Code::InvalidArgument, reason: reason.to_owned() }
}

fn lost_commits(at_ms: u64) -> CoordinatorError {
    let reason =
        format!("a loss of data was accepted at {}, and has changed documents without events", utc_text(at_ms));
    CoordinatorError::Cursor { code: Code::TimestampTooOld, reason }
}

/// Completes the events of a page that ends at `end`.
fn add_cursors(events: &mut [FeedEvent], end: &Cursor) {
    let mut complete_ts = end.position.complete_ts();
    for event in events.iter_mut().rev() {
        let at = event.version.at();
        event.ends_commit = at <= complete_ts;
        event.cursor = Cursor { feed: end.feed, position: event.version.position() }.text();
        complete_ts = at.prev();
    }
}

impl Coordinator {
    /// Returns the next page of a container's changes.
    #[boxed]
    pub async fn list_changes<'a>(&'a self, request: FeedRequest<'a>, limit: Duration) -> Result<FeedPage> {
        if request.wait > Duration::from_millis(FEED_WAIT_MS_MAX) {
            let rule = format!("{} ms exceeds the limit of {FEED_WAIT_MS_MAX} ms", request.wait.as_millis());
            return Err(CoordinatorError::Field { field: "wait_ms", rule });
        }
        if request.prefix.len() > DOCUMENT_NAME_BYTES_MAX {
            let rule = format!("is longer than the {DOCUMENT_NAME_BYTES_MAX} bytes of the longest name");
            return Err(CoordinatorError::Field { field: "prefix", rule });
        }
        let this = match request.filter {
            "" => self.clone(),
            _ => self.needing(Permissions::of(&[Permission::Get, Permission::Query])),
        };
        match this.next_page(request, limit).await {
            Err(CoordinatorError::TooOld { safe_point }) => {
                let oldest = utc_text(Timestamp(safe_point).ms());
                let reason = format!("the feed's position is too old: changes before {oldest} are no longer retained");
                Err(CoordinatorError::Cursor { code: Code::TimestampTooOld, reason })
            }
            Err(CoordinatorError::Field { field: "at_timestamp", rule }) => {
                Err(CoordinatorError::Field { field: "since_timestamp", rule })
            }
            Err(CoordinatorError::ContainerDropped { .. }) => Err(CoordinatorError::Control {
                code: Code::ContainerNotFound,
                message: "the container of this feed was deleted, or is no longer visible to you".to_owned(),
                help: "a new container of the same name has a new feed: export or list it, and watch it with --since"
                    .to_owned(),
            }),
            page => page,
        }
    }

    async fn next_page(&self, request: FeedRequest<'_>, limit: Duration) -> Result<FeedPage> {
        let begun = Instant::now();
        let deadline = begun + limit;
        let wait_until = begun + request.wait.min(limit / 2);
        let count = page_size("limit", request.count)?;
        let name = ContainerName::parse(request.container)?;
        let Cursor { feed, position: after } = self.first_cursor(&name, request.start, limit).await?;
        let start = after.at;
        let (container, _) = self.followed_container(feed, start, &name).await?;
        let selection = Selection::new(request.filter, &container.rules.namespaces, request.with_content).await?;
        let prefix = request.prefix.to_owned();
        let mut wanted = ShardChangesRequest {
            container: container.id,
            visible: self.visibility_of_past(&container),
            prefix,
            after,
            until: Timestamp::MAX,
            count,
        };
        loop {
            if self.transactions().is_closed() {
                let message = "this node is shutting down".to_owned();
                let help = "continue from the same cursor on another node, or after the restart".to_owned();
                return Err(CoordinatorError::Control { code: Code::ShuttingDown, message, help });
            }
            let waited = begun.elapsed();
            // A cursor of a standby's timeline must stay valid when it is promoted.
            wanted.until = self.safe_time()?.unwrap_or(Timestamp::MAX);
            let mut page = self.gather_changes(&wanted, deadline).await?;
            let mut events = self.select_events(&container, &mut page, &selection, deadline).await?;
            let complete = page.end.complete_ts();
            let more = complete < page.resolved;
            wanted.after = page.end;
            if !events.is_empty() || Instant::now() >= wait_until {
                // A rename or a loss of data may have happened during the wait.
                let (_, timeline) = self.followed_container(feed, start, &name).await?;
                let feed = FeedId { timeline, ..FeedId::new(&*self.router().map()?, container.id, &name) };
                let end = Cursor { feed, position: wanted.after };
                add_cursors(&mut events, &end);
                return Ok(FeedPage { events, cursor: end.text(), complete, more, waited });
            }
            if !more {
                self.wait_for_progress(page.slowest, &wanted, wait_until).await;
            }
        }
    }

    /// Polls only the shard that holds the feed back. The next round reports any error.
    async fn wait_for_progress(&self, slowest: ShardId, request: &ShardChangesRequest, until: Instant) {
        loop {
            sleep_until(until.min(Instant::now() + Duration::from_millis(FEED_POLL_MS))).await;
            let probed = self.probe_changes(slowest, request, until).await;
            if self.transactions().is_closed()
                || !probed.is_ok_and(|source| source.changes.resolved <= request.after.complete_ts())
            {
                return;
            }
        }
    }

    async fn first_cursor(&self, name: &ContainerName, start: FeedStart<'_>, limit: Duration) -> Result<Cursor> {
        let since = match start {
            FeedStart::After(text) => {
                return Cursor::parse(text).ok_or_else(|| invalid_cursor("the cursor is malformed"));
            }
            FeedStart::Since(since) => Some(since),
            FeedStart::Now => None,
        };
        let container = self.find_container(name).await?;
        let map = self.router().map()?;
        let feed = FeedId::new(&map, container.id, name);
        let at = match since {
            None => match self.safe_time()? {
                Some(safe_time) => safe_time,
                None => self.now(limit).await?,
            },
            Some(since) if !map.shards.is_continuous_since(since) => return Err(lost_commits(feed.timeline)),
            Some(Timestamp::ZERO) => Timestamp::ZERO,
            // Read as a timestamp, a Unix time is decades before any container.
            Some(since) if since.ms() < container.created_ms / 2 => {
                let rule = format!("{} is not a database timestamp; pass a version or a date and time", since.0);
                return Err(CoordinatorError::Field { field: "since_timestamp", rule });
            }
            Some(since) => {
                // A feed follows the container that has the name now. An earlier position can only be another's.
                if since.ms() < container.created_ms {
                    self.check_name_at(&container, since)?;
                }
                crate::restores::check_feed(&container, since)?;
                self.check_given_timestamp(since.0, self.default_consistency(), limit).await.map(|_| since)?
            }
        };
        Ok(Cursor { feed, position: Position::end_of(at) })
    }

    /// The container of a feed, under whatever name it has now. `name` is the one in the request. Also returns the timeline on
    /// which the feed continues from `position`.
    async fn followed_container(
        &self,
        feed: FeedId,
        position: Timestamp,
        name: &ContainerName,
    ) -> Result<(MapContainer, u64)> {
        let mut map = self.router().map()?;
        let known = FeedId::new(&map, feed.container, name);
        if known.cluster != feed.cluster {
            return Err(invalid_cursor("the cursor is from another cluster, or predates a restore"));
        }
        let is_named = map.container(name).is_some_and(|named| named.id == feed.container);
        if feed.container.0 >= map.next_container
            || feed.timeline > known.timeline
            || !is_named && known.name != feed.name
        {
            // The cursor may come from a node with a newer map.
            self.confirm_map(name).await?;
            map = self.router().map()?;
        }
        let container = map.containers.iter().find(|container| container.id == feed.container);
        if known.name != feed.name && container.is_none_or(|container| container.name != *name) {
            return Err(invalid_cursor("the cursor belongs to another container"));
        }
        // A container that is hidden from the caller must look like a deleted one.
        let is_visible = container.map_or(Ok(false), |container| self.call().sees(container.name.as_str()))?;
        let container =
            container.filter(|_| is_visible).ok_or(CoordinatorError::ContainerDropped { container: feed.container })?;
        match FeedId::new(&map, feed.container, name).timeline {
            at_ms if at_ms != feed.timeline && !map.shards.continues(feed.timeline, position) => {
                Err(lost_commits(at_ms))
            }
            timeline => Ok((container.clone(), timeline)),
        }
    }
}
