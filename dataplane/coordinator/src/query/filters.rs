//! Asks the shards for names of documents: those that the filters of a query find something in, or all.

use crate::coordinator::Coordinator;
use crate::error::CoordinatorError;
use crate::limits::{FAN_OUT_MAX, FETCHED_BYTES_MAX, SCANNED_NAMES_BYTES_MAX};
use crate::memory_pool::MemoryReservation;
use crate::query::results::cut_off;
use crate::shards::items::Style;
use crate::shards::transport::{FragmentRequest, FragmentSummary, Read};
use futures::StreamExt;
use phoenixmldb_types::{DocumentName, MapContainer, ShardId};
use phoenixmldb_xdm::atomic::Moment;
use phoenixmldb_xdm::{Atomic, QName};
use phoenixmldb_xquery::distribute::document_filters::DocumentFilter;
use phoenixmldb_xquery::distribute::{Kinds, documents_variable};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use tokio::time::Instant;

type Result<T> = std::result::Result<T, CoordinatorError>;

/// The filters of a query, and what they see of its request.
#[derive(Clone)]
pub(crate) struct Filters {
    pub(crate) all: Arc<[DocumentFilter]>,
    pub(crate) variables: Vec<(QName, Vec<Atomic>)>,
    pub(crate) current: Moment,
}

impl Default for Filters {
    fn default() -> Self {
        Self { all: Arc::default(), variables: Vec::new(), current: Moment::DEFAULT }
    }
}

/// Documents of one container, by their shards.
pub(crate) struct Named {
    pub(crate) names: BTreeMap<ShardId, BTreeSet<DocumentName>>,
    /// What the shards have done to find them.
    pub(crate) summaries: Vec<(ShardId, FragmentSummary)>,
    memory: MemoryReservation,
}

impl Named {
    /// What to ask a shard for: its own names, and `others` that it may have. `None`: all documents.
    pub(crate) fn of(&self, shard: ShardId, others: &BTreeSet<DocumentName>) -> Option<Vec<DocumentName>> {
        let none = BTreeSet::new();
        let names = self.names.get(&shard).unwrap_or(&none).union(others);
        let bytes: usize = names.clone().map(|name| name.as_str().len()).sum();
        (bytes <= SCANNED_NAMES_BYTES_MAX).then(|| names.cloned().collect())
    }

    fn add(&mut self, shard: ShardId, name: &str) -> Result<()> {
        if name.is_empty() || !self.names.entry(shard).or_default().insert(DocumentName::parse(name)?) {
            return Ok(());
        }
        let bytes = self.memory.bytes() + (size_of::<DocumentName>() + name.len()) as u64;
        if bytes > FETCHED_BYTES_MAX {
            let what = format!("the names of the matching documents exceed {FETCHED_BYTES_MAX} bytes");
            return Err(CoordinatorError::QueryLimit { what });
        }
        self.memory.resize(bytes)
    }
}

/// Some shards of a container, as a query reads them.
pub(crate) struct Asking<'a> {
    pub(crate) coordinator: &'a Coordinator,
    pub(crate) container: &'a MapContainer,
    pub(crate) shards: &'a [ShardId],
    pub(crate) read: Read,
    pub(crate) deadline: Instant,
}

impl Asking<'_> {
    /// The documents that a query needs. `None`: all. `is_written` says that its transaction has changed the container.
    pub(crate) async fn needed(&self, filters: &Filters, is_written: bool) -> Result<Option<Named>> {
        let own = filters.all.iter().filter(|filter| filter.fragment.container == self.container.name.as_str());
        let own: Vec<&DocumentFilter> = own.collect();
        if own.is_empty() || is_written && own.iter().any(|filter| filter.takes_first) {
            return Ok(None);
        }
        let mut named = self.nothing();
        for filter in own {
            match self.run(&filter.fragment.text, filter.sort_keys, filters, &mut named).await {
                Ok(kinds) if kinds.are_uniform() => {}
                // The query itself may catch the error of a filter, or never come to it.
                Ok(_) | Err(CoordinatorError::Query { .. }) => return Ok(None),
                Err(error) => return Err(error),
            }
        }
        Ok(Some(named))
    }

    /// All documents. The shards read none of them for this.
    pub(crate) async fn all(&self) -> Result<Named> {
        let mut named = self.nothing();
        self.run(&format!("${} ! 1", documents_variable()), 0, &Filters::default(), &mut named).await?;
        Ok(named)
    }

    fn nothing(&self) -> Named {
        Named { names: BTreeMap::new(), summaries: Vec::new(), memory: self.coordinator.queries().reservation() }
    }

    /// Adds the documents in which a fragment finds something. Returns the kinds of its sort keys.
    async fn run(&self, fragment: &str, sort_keys: usize, filters: &Filters, named: &mut Named) -> Result<Kinds> {
        let Self { coordinator, container, shards, read, deadline } = *self;
        let request = &Arc::new(FragmentRequest {
            container: container.id,
            container_name: container.name.to_string(),
            read,
            query: fragment.to_owned(),
            aggregate: false,
            sort_keys,
            names_in_tuples: false,
            joined: Vec::new(),
            variables: filters.variables.clone(),
            // Nobody reads the items, and this method can write all.
            style: Style { method: "adaptive".to_owned(), indent: false },
            current: filters.current,
        });
        let transport = coordinator.transport();
        let started = futures::stream::iter(shards.to_vec()).map(|shard| async move {
            let start = |node, left| async move { transport.fragment(&node, shard, request.clone(), left).await };
            (shard, coordinator.ask_reader(shard, deadline, read, start).await)
        });
        let started: Vec<_> = started.buffer_unordered(FAN_OUT_MAX).collect().await;
        let mut kinds = Kinds::default();
        for (shard, stream) in started {
            let (mut stream, mut summary) = (stream?, None);
            while let Some(part) = stream.next().await {
                let part = part.map_err(|error| error.for_query(shard, fragment, None))?;
                named.add(shard, &part.document)?;
                for tuple in &part.tuples {
                    kinds.add(&tuple.keys);
                }
                summary = summary.or(part.summary);
            }
            named.summaries.push((shard, summary.ok_or_else(|| cut_off(shard))?));
        }
        Ok(kinds)
    }
}
