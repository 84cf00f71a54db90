//! The change feed of a container: every put and delete, in commit order and without gaps or duplicates.
//!
//! See `docs/develop/changes.md` for the guarantees, and `docs/develop/rust-client.md` for an example.

use crate::limits::{
    FEED_PAGE_ENTRIES_DEFAULT, FEED_RETRY_MS_MAX, FEED_RETRY_MS_MIN, FEED_WAIT_MS_DEFAULT, FEED_WAIT_MS_MAX,
    FEED_WAIT_MS_MIN, MESSAGE_BYTES_MAX,
};
use crate::retry::with_jitter;
use crate::sign_in::Channel;
use crate::{Client, ClientError};
use phoenixmldb_proto::PublicError;
use phoenixmldb_proto::v1::change_service_client::ChangeServiceClient;
use phoenixmldb_proto::v1::{ChangeEvent, ListChangesRequest, ListChangesResponse};
use phoenixmldb_types::Code;
use std::collections::VecDeque;
use std::time::Duration;

/// Where a feed begins.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum WatchStart {
    /// At the time of the call to [`Client::watch`].
    #[default]
    Now,
    /// With the first commit after this timestamp, such as that of a listing, export or backup.
    Since(u64),
    /// After the event or page that had this cursor.
    After(String),
}

/// Options for [`Client::watch`]. The default delivers every change from now on, without content.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct WatchOptions {
    /// Where the feed begins.
    pub start: WatchStart,
    /// Deliver only changes to documents whose names start with this prefix.
    pub prefix: String,
    /// An XPath expression that the new version of a put must match. Every delete is delivered.
    pub filter: String,
    /// Include the content and metadata of each put, unless the document exceeds 16 MiB.
    pub with_content: bool,
    /// Maximum number of events per page, from 1 to 10,000. 0 means 5,000.
    pub page_size: u32,
    /// How long [`ChangeFeed::next_page`] waits before it returns an empty page. It is kept between 100 ms and 60 s;
    /// `None` means 10 s.
    pub wait: Option<Duration>,
}

type RetryObserver = Box<dyn Fn(&ClientError) + Send + Sync>;

/// An open change feed. It buffers at most one page, and holds nothing on the server between requests.
///
/// It retries an outage for as long as that lasts. Its methods are cancel safe, so a timeout around them loses no event.
pub struct ChangeFeed {
    client: Client,
    /// The request for the page that follows `page`.
    request: ListChangesRequest,
    /// The page that the caller has not consumed yet. Its remaining events are in `events`.
    page: Option<ListChangesResponse>,
    events: VecDeque<ChangeEvent>,
    cursor: Option<String>,
    preferred_node: Option<String>,
    on_retry: Option<RetryObserver>,
}

impl ChangeFeed {
    /// Calls `observer` with each error that the feed is about to retry, so that an outage can be logged.
    #[must_use]
    pub fn on_retry(self, observer: impl Fn(&ClientError) + Send + Sync + 'static) -> Self {
        Self { on_retry: Some(Box::new(observer)), ..self }
    }

    /// Returns the cursor that resumes after everything returned so far. It is `None` only until the first event or page
    /// has been returned.
    #[must_use]
    pub fn cursor(&self) -> Option<&str> {
        self.cursor.as_deref()
    }

    /// Waits for the next event.
    ///
    /// Errors: as for [`Self::next_page`].
    pub async fn next(&mut self) -> Result<ChangeEvent, ClientError> {
        loop {
            if let Some(event) = self.events.pop_front() {
                let finished = self.page.take_if(|_| self.events.is_empty());
                self.cursor = Some(finished.map_or_else(|| event.cursor.clone(), |page| page.cursor));
                return Ok(event);
            }
            self.fetch().await?;
        }
    }

    /// Returns the next events, or an empty page after at most [`WatchOptions::wait`]. Save the cursor of an empty page
    /// too, so that the saved one does not become too old.
    ///
    /// Errors are permanent: `TIMESTAMP_TOO_OLD` if the next changes are no longer retained; `CONTAINER_NOT_FOUND` once
    /// the container is deleted; `UNAUTHENTICATED` or `PERMISSION_DENIED` once access is revoked.
    pub async fn next_page(&mut self) -> Result<ListChangesResponse, ClientError> {
        loop {
            if let Some(page) = self.page.take() {
                self.cursor = Some(page.cursor.clone());
                return Ok(ListChangesResponse { events: std::mem::take(&mut self.events).into(), ..page });
            }
            self.fetch().await?;
        }
    }

    async fn fetch(&mut self) -> Result<(), ClientError> {
        let mut pause_ms = FEED_RETRY_MS_MIN;
        let mut failures = 0;
        loop {
            let answer = self.client.changes_from(self.preferred_node.as_deref(), &self.request).await;
            let error = match answer {
                Ok((page, node)) => {
                    self.accept(page, node);
                    return Ok(());
                }
                Err(error) if is_transient(&error) => error,
                Err(error) => return Err(error),
            };
            if let Some(observer) = &self.on_retry {
                observer(&error);
            }
            // Some load balancing strategies would return to a node that is reachable but cannot serve the feed.
            failures += 1;
            let nodes = self.client.nodes();
            self.preferred_node = nodes.get(failures % nodes.len().max(1)).cloned();
            tokio::time::sleep(with_jitter(Duration::from_millis(pause_ms)).max(error.overload_delay())).await;
            pause_ms = (2 * pause_ms).min(FEED_RETRY_MS_MAX);
        }
    }

    fn accept(&mut self, mut page: ListChangesResponse, node: String) {
        self.request.after.clone_from(&page.cursor);
        self.request.since_timestamp = None;
        // Replicas cache the scan for an old cursor, so a backlog is read through one node.
        self.preferred_node = page.more.then_some(node);
        self.events = std::mem::take(&mut page.events).into();
        if self.events.is_empty() {
            self.cursor = Some(page.cursor.clone());
        }
        self.page = Some(page);
    }
}

/// A missed deadline ends an ordinary request, but a feed has no deadline of its own.
fn is_transient(error: &ClientError) -> bool {
    error.is_retryable() || matches!(error.code(), Some(Code::DeadlineExceeded | Code::Cancelled))
}

pub(crate) fn changes_client(channel: Channel) -> ChangeServiceClient<Channel> {
    ChangeServiceClient::new(channel).max_decoding_message_size(MESSAGE_BYTES_MAX)
}

impl Client {
    /// Opens the change feed of a container. This requests the first page without waiting for events, which fixes the
    /// start, so that later retries leave no gap. That request follows the client's retry policy.
    ///
    /// Errors: as for [`Client::list_changes`].
    pub async fn watch(&self, container: &str, options: WatchOptions) -> Result<ChangeFeed, ClientError> {
        let mut request = ListChangesRequest {
            container: container.to_owned(),
            prefix: options.prefix,
            filter: options.filter,
            with_content: options.with_content,
            limit: if options.page_size == 0 { FEED_PAGE_ENTRIES_DEFAULT } else { options.page_size },
            ..ListChangesRequest::default()
        };
        match options.start {
            WatchStart::Now => {}
            WatchStart::Since(timestamp) => request.since_timestamp = Some(timestamp),
            // A node would start now, and so skip the changes that the caller wants to resume with.
            WatchStart::After(cursor) if cursor.is_empty() => {
                let error = PublicError::new(Code::InvalidArgument, "the cursor is empty")
                    .help("pass the cursor of an event, or start without a cursor");
                return Err(ClientError::Refused { error: Box::new(error), node: String::new(), attempts: 0 });
            }
            WatchStart::After(cursor) => request.after = cursor,
        }
        let (page, node) = self.changes_from(None, &request).await?;
        let wait_ms = options.wait.map_or(FEED_WAIT_MS_DEFAULT, |wait| wait.as_millis().try_into().unwrap_or(u32::MAX));
        request.wait_ms = wait_ms.clamp(FEED_WAIT_MS_MIN, FEED_WAIT_MS_MAX);
        let mut feed = ChangeFeed {
            client: self.clone(),
            cursor: Some(request.after.clone()).filter(|cursor| !cursor.is_empty()),
            request,
            page: None,
            events: VecDeque::new(),
            preferred_node: None,
            on_retry: None,
        };
        feed.accept(page, node);
        Ok(feed)
    }

    /// Returns one page of changes; [`Client::watch`] does so in a loop. The time in `wait_ms` does not count against
    /// the request timeout. A request without a cursor or timestamp should not wait, because each retry starts again.
    ///
    /// Errors: `CONTAINER_NOT_FOUND`; `INVALID_ARGUMENT` for an invalid cursor; `TIMESTAMP_TOO_OLD`; `QUERY_STATIC` for an
    /// invalid filter.
    pub async fn list_changes(&self, request: ListChangesRequest) -> Result<ListChangesResponse, ClientError> {
        Ok(self.changes_from(None, &request).await?.0)
    }

    /// Returns a page, and the address of the node that has served it.
    async fn changes_from(
        &self,
        preferred: Option<&str>,
        message: &ListChangesRequest,
    ) -> Result<(ListChangesResponse, String), ClientError> {
        // A node waits for at most half of the deadline.
        let wait = Duration::from_millis(u64::from(message.wait_ms.min(FEED_WAIT_MS_MAX)));
        let client = self.with_extra_time(2 * wait);
        let answer = client.run_preferring(preferred, |channel| {
            let request = client.request(message.clone());
            async move { Ok(changes_client(channel).list_changes(request).await?.into_inner()) }
        });
        answer.await
    }
}
