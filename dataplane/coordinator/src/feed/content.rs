//! Reads the documents of a page of changes, and evaluates the consumer's filter on them.

use super::FeedEvent;
use super::gather::Gathered;
use crate::coordinator::Coordinator;
use crate::documents::request::DocumentRef;
use crate::engine::run_engine;
use crate::limits::{
    FAN_OUT_MAX, FEED_CONTENT_BYTES_MAX, FEED_FILTER_ERROR_BYTES_MAX, FEED_PAGE_BYTES, FEED_POLL_MS,
    FEED_SHORTENED_PAGE_BYTES, QUERY_BYTES_MAX,
};
use futures::StreamExt;
use phoenixmldb_memory::ledger;
use phoenixmldb_protocol::error::{CoordinatorError, engine_error};
use phoenixmldb_protocol::time::utc;
use phoenixmldb_protocol::transport::{ContentWanted, Read, Stored, Version};
use phoenixmldb_protocol::trees::{tree, unreadable};
use phoenixmldb_runtime::threads::yielding_budget;
use phoenixmldb_store::EncodedDocument;
use phoenixmldb_types::limits::DOCUMENT_BYTES_MAX;
use phoenixmldb_types::{Code, MapContainer, Namespaces};
use phoenixmldb_xdm::{Item, Node, QueryBudget};
use phoenixmldb_xquery::{DynamicContext, NoResolver, Options, Query};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep};

type Result<T> = std::result::Result<T, CoordinatorError>;

/// What a consumer wants of the documents.
pub(super) struct Selection {
    filter: Option<Query>,
    with_content: bool,
}

impl Selection {
    /// An empty `filter` selects everything.
    pub(super) async fn new(filter: &str, namespaces: &Namespaces, with_content: bool) -> Result<Self> {
        if filter.is_empty() {
            return Ok(Self { filter: None, with_content });
        }
        if filter.len() > QUERY_BYTES_MAX {
            return Err(CoordinatorError::TooLarge { what: "the filter", bytes: filter.len(), max: QUERY_BYTES_MAX });
        }
        let text = filter.to_owned();
        let bindings = namespaces.iter().map(|(prefix, uri)| (prefix.as_str().into(), uri.as_str().into()));
        let options = Options { main_namespaces: bindings.collect(), ..Options::default() };
        let compile = move || Query::compile(&text, &options, &NoResolver).map_err(|error| engine_error(&error, &text));
        let query = run_engine(compile).await??;
        if query.is_updating() {
            let rule = "must not update documents; use a condition such as /order/total > 100".to_owned();
            return Err(CoordinatorError::Field { field: "filter", rule });
        }
        Ok(Self { filter: Some(query), with_content })
    }

    fn returns(&self, stored: &Stored) -> bool {
        self.with_content && stored.bytes <= FEED_CONTENT_BYTES_MAX
    }

    /// The document that has to be read for a version.
    fn needs<'a>(&self, version: &'a Version) -> Option<&'a Stored> {
        version.as_put().filter(|stored| match self.filter {
            Some(_) => stored.media_type.is_none() && stored.bytes <= DOCUMENT_BYTES_MAX as u64,
            None => self.returns(stored),
        })
    }
}

/// Whether an event is delivered. An error of the filter becomes part of the event, because failing would stop the feed
/// at this document for good.
fn is_delivered(filter: &Query, container: &str, event: &mut FeedEvent, budget: Arc<QueryBudget>) -> Result<bool> {
    let Some(stored) = event.version.as_put() else { return Ok(true) };
    let Some(content) = &event.content else {
        event.filter_error = Some(format!("the document exceeds the limit of {DOCUMENT_BYTES_MAX} bytes for filters"));
        return Ok(stored.media_type.is_none());
    };
    // The time of the commit makes the result the same whenever the page is read.
    let mut context = DynamicContext::new(utc(stored.version.ms()), Arc::new(NoResolver));
    context.context_item = Some(Item::Node(Node::root_of(&tree(container, stored, content).map_err(unreadable)?)));
    context.budget = budget;
    let matches = filter.run(&context).and_then(|result| result.effective_boolean_value());
    event.filter_error = matches.as_ref().err().map(|error| {
        // The engine would say that the other document does not exist.
        let reason =
            if error.code.local == "FODC0002" { "a filter cannot read other documents" } else { &error.message };
        let text = format!("{}: {reason}", error.code.local);
        text[..text.floor_char_boundary(FEED_FILTER_ERROR_BYTES_MAX)].to_owned()
    });
    Ok(matches.unwrap_or(true))
}

/// Waits until the node can read a large document again. Error: that takes more than half of the request's time.
async fn wait_for_memory(deadline: Instant) -> Result<()> {
    let until = deadline - deadline.saturating_duration_since(Instant::now()) / 2;
    while ledger::is_short() {
        if Instant::now() >= until {
            let what = "this node is short of memory, and the next event has a large document".to_owned();
            return Err(CoordinatorError::Overloaded { what });
        }
        sleep(Duration::from_millis(FEED_POLL_MS)).await;
    }
    Ok(())
}

impl Coordinator {
    /// Turns the versions of a page into events without cursors. Shortens the page if its documents are too large.
    pub(super) async fn select_events(
        &self,
        container: &MapContainer,
        page: &mut Gathered,
        selection: &Selection,
        deadline: Instant,
    ) -> Result<Vec<FeedEvent>> {
        let page_bytes = if ledger::is_short() { FEED_SHORTENED_PAGE_BYTES } else { FEED_PAGE_BYTES };
        let mut bytes = 0;
        let fitting = page.versions.iter().take_while(|version| {
            let has_room = bytes < page_bytes;
            bytes += selection.needs(version).filter(|_| has_room).map_or(0, |stored| stored.bytes);
            has_room
        });
        page.truncate(fitting.count());
        if bytes > 2 * FEED_SHORTENED_PAGE_BYTES {
            wait_for_memory(deadline).await?;
        }
        let contents = if selection.with_content || selection.filter.is_some() {
            self.read_contents(container, &page.versions, selection, deadline).await?
        } else {
            page.versions.iter().map(|_| None).collect()
        };
        page.truncate(contents.len());
        let event = |(version, content)| FeedEvent {
            version,
            content,
            cursor: String::new(),
            ends_commit: false,
            filter_error: None,
        };
        let Some(filter) = selection.filter.clone().filter(|_| !page.versions.is_empty()) else {
            return Ok(page.versions.drain(..).zip(contents).map(event).collect());
        };
        let events = page.versions.iter().cloned().zip(contents).map(event).collect();
        let verdicts = self.filter_events(filter, container.name.to_string(), events, deadline).await?;
        page.truncate(verdicts.len());
        let mut events: Vec<_> = verdicts.into_iter().take(page.versions.len()).flatten().collect();
        for event in &mut events {
            event.content.take_if(|_| !event.version.as_put().is_some_and(|stored| selection.returns(stored)));
        }
        Ok(events)
    }

    /// Stops early if the documents take much more memory than their text, as with large metadata.
    async fn read_contents(
        &self,
        container: &MapContainer,
        versions: &[Version],
        selection: &Selection,
        deadline: Instant,
    ) -> Result<Vec<Option<Box<EncodedDocument>>>> {
        let read = |at: usize| self.read_content(container, selection.needs(&versions[at]), deadline);
        let mut reads = futures::stream::iter(0..versions.len()).map(read).buffered(FAN_OUT_MAX);
        let mut contents = Vec::new();
        let mut bytes = 0;
        while bytes < 2 * FEED_PAGE_BYTES
            && let Some(content) = reads.next().await.transpose()?
        {
            bytes += content.as_ref().map_or(0, |content| content.encoded_bytes() as u64);
            contents.push(content);
        }
        Ok(contents)
    }

    async fn read_content(
        &self,
        container: &MapContainer,
        stored: Option<&Stored>,
        deadline: Instant,
    ) -> Result<Option<Box<EncodedDocument>>> {
        let Some(stored) = stored else { return Ok(None) };
        // Local reads never wait, and a page has thousands.
        tokio::task::coop::consume_budget().await;
        let document = DocumentRef { container, name: &stored.name };
        let hash = stored.placed_by.unwrap_or_else(|| document.name_hash());
        let found =
            self.read_at_hash(hash, document, Read::StaleAt(stored.version), ContentWanted::Whole, deadline).await?;
        let Some((info, Some(content))) = found.document else {
            return Err(unreadable(format!("the version {} of {} is missing", stored.version.0, stored.name)));
        };
        Ok(Some(Box::new(self.whole(&info, content, deadline).await?)))
    }

    /// Judges as many events as the time allows, at least one. `None` stands for an event that does not match.
    async fn filter_events(
        &self,
        filter: Query,
        container: String,
        events: Vec<FeedEvent>,
        deadline: Instant,
    ) -> Result<Vec<Option<FeedEvent>>> {
        let slot = self.admit("watch --filter", deadline.saturating_duration_since(Instant::now())).await?;
        // Clients retry after an exceeded deadline, so the error has to reach them before it.
        let until = deadline - deadline.saturating_duration_since(Instant::now()) / 4;
        let (_waiting, abandoned) = tokio::sync::watch::channel(());
        let is_over = move || Instant::now() >= until || abandoned.has_changed().is_err();
        run_engine(move || {
            let _slot = slot;
            let mut verdicts = Vec::new();
            for mut event in events {
                let is_wanted =
                    is_delivered(&filter, &container, &mut event, yielding_budget(u64::MAX, is_over.clone()))?;
                if is_over() {
                    if !verdicts.is_empty() {
                        break;
                    }
                    return Err(CoordinatorError::Control {
                        code: Code::QueryLimit,
                        message: format!("the filter ran out of time at {}", event.version.name()),
                        help: "simplify the filter or raise the timeout, and resume from the last cursor".to_owned(),
                    });
                }
                verdicts.push(is_wanted.then_some(event));
                phoenixmldb_memory::check()?;
            }
            Ok(verdicts)
        })
        .await?
    }
}
