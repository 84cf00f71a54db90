//! Collects what the shards compute for an operator: partial results, ranked tuples, or the names of documents.

use crate::explain::statistics::Work;
use crate::fragments::deep_pages::{is_complete, share_of};
use crate::fragments::requests::Target;
use crate::request::Summary;
use crate::resolver::reader::{ClusterReader, Fetched};
use crate::results::merge::{Grouping, Merge, PartialColumn, Partials, cut_off};
use futures::{StreamExt, TryStreamExt};
use phoenixmldb_coordinator::change::DocumentKey;
use phoenixmldb_coordinator::limits::FAN_OUT_MAX;
use phoenixmldb_coordinator::shards::splits::ask_successors;
use phoenixmldb_protocol::transport::{DocumentContent, FragmentPart, FragmentRequest, Output, SelectedDocument};
use phoenixmldb_types::{DocumentName, MapContainer, ShardId};
use phoenixmldb_xquery::distribute::Combine;
use phoenixmldb_xquery::distribute::Reduction;
use phoenixmldb_xquery::shards::{Column, RankedTuple, Shape};
use std::collections::{BTreeMap, BTreeSet};
use tokio::time::Instant;

const fn partial_column(column: Column) -> PartialColumn {
    match column {
        Column::Key => PartialColumn::Key,
        Column::CollatedKey => PartialColumn::CollatedKey,
        Column::Sum => PartialColumn::Combined(Combine::Sum),
        Column::Min => PartialColumn::Combined(Combine::Min),
        Column::Max => PartialColumn::Combined(Combine::Max),
        Column::Listed => PartialColumn::Listed,
    }
}

impl ClusterReader {
    /// Records a finished request.
    pub(crate) fn record(&self, target: &Target, work: Work, summary: Summary, begun: Instant) {
        let mut statistics = self.statistics.lock();
        statistics.work = statistics.work.max(Some(work));
        let operator = statistics.operator(target.request.operator);
        operator.rows += summary.items;
        operator.waited += begun.elapsed();
        summary.shards.into_iter().for_each(|(shard, summary)| operator.add(shard, summary));
    }

    /// Runs a fragment, and passes on its parts shard by shard. Returns the summaries of the shards.
    pub(crate) async fn each_part(
        &self,
        target: &Target,
        request: FragmentRequest,
        mut visit: impl FnMut(ShardId, FragmentPart) -> Fetched<()> + Send,
    ) -> Fetched<Summary> {
        let errors = self.error_mapper(&target.request);
        let mut summary = Summary::default();
        for (shard, mut stream) in self.start(target, request).await? {
            loop {
                let mut part =
                    stream.next().await.ok_or_else(|| cut_off(shard))?.map_err(|error| errors(shard, error))?;
                let last = part.summary.take();
                visit(shard, part)?;
                phoenixmldb_memory::check()?;
                if let Some(last) = last {
                    summary.shards.push((shard, last));
                    break;
                }
            }
        }
        Ok(summary)
    }

    pub(crate) async fn partial_results(&self, target: &Target, shape: &Shape) -> Fetched<Partials> {
        let begun = Instant::now();
        let request = self.fragment_request(target, Output::Items, None);
        let mut summary = Summary::default();
        let partials = if let Shape::Aggregate | Shape::Exists = shape {
            let mut rows = Vec::new();
            let add = |_, part: FragmentPart| {
                rows.extend((!part.values.is_empty()).then(|| vec![part.values]));
                Ok(())
            };
            summary = self.each_part(target, FragmentRequest { aggregate: true, ..request }, add).await?;
            Partials::InMemory(rows)
        } else {
            let columns = if let Shape::Columns(columns) = shape { &columns[..] } else { &[Column::Listed] };
            let sort_keys = if let Shape::Rows(members) = shape { *members } else { columns.len() };
            let request = FragmentRequest { sort_keys, names_in_tuples: true, ..request };
            let merge = Merge::new(self.start(target, request).await?, self.error_mapper(&target.request));
            let columns: Vec<PartialColumn> = columns.iter().copied().map(partial_column).collect();
            let grouping =
                Grouping { columns: &columns, current: self.scope.current, space: self.coordinator.spill_space() };
            match shape {
                Shape::Distinct => Partials::InMemory(merge.distinct_values(&mut summary).await?),
                Shape::Values => Partials::InMemory(vec![vec![merge.values(&mut summary).await?]]),
                Shape::Rows(_) => Partials::InMemory(merge.rows(&mut summary).await?),
                _ => merge.partial_groups(grouping, &mut summary).await?,
            }
        };
        let items = match &partials {
            Partials::InMemory(rows) if *shape == Shape::Values => {
                rows.iter().flatten().map(Vec::len).sum::<usize>() as u64
            }
            Partials::InMemory(rows) => rows.len() as u64,
            Partials::Spilled(_) => summary.shards.iter().map(|(_, shard)| shard.items).sum(),
        };
        self.record(target, Work::Aggregate, Summary { items, ..summary }, begun);
        Ok(partials)
    }

    /// The tuples of a fragment in document order, with their keys and the number of their items.
    pub(crate) async fn ranked_tuples(&self, target: &Target, request: FragmentRequest) -> Fetched<Vec<RankedTuple>> {
        let begun = Instant::now();
        let mut tuples = Vec::new();
        self.attached.lock().clear();
        let add = |shard: ShardId, part: FragmentPart| {
            for document in part.documents {
                let key = DocumentKey { container: target.container.id, name: document.stored.name.clone() };
                self.attached.lock().insert(key, (shard, document));
            }
            let ranked = part.tuples.into_iter().map(|tuple| RankedTuple {
                keys: tuple.keys,
                items: tuple.items,
                document: tuple.document,
                shard: shard.0,
            });
            tuples.extend(ranked);
            Ok(())
        };
        let summary = self.each_part(target, request, add).await?;
        // Stable, and the tuples of one document come from one shard in their order.
        tuples.sort_by(|one: &RankedTuple, other| one.document.cmp(&other.document));
        self.record(target, Work::PerDocument, Summary { items: tuples.len() as u64, ..summary }, begun);
        Ok(tuples)
    }

    /// Tuples that include those of the first `limit` items, in the order of their documents.
    pub(crate) async fn page_tuples(&self, target: &Target, sort_keys: usize, limit: u64) -> Fetched<Vec<RankedTuple>> {
        let request = |limit: u64| {
            // Neighbouring pages then share a compiled fragment.
            let granularity = (limit.checked_next_power_of_two().unwrap_or(u64::MAX) / 16).max(1);
            let limit = limit.checked_next_multiple_of(granularity).unwrap_or(limit);
            FragmentRequest { sort_keys, ..self.fragment_request(target, Output::Keys, Some(limit)) }
        };
        // A shard key often correlates with the sort key.
        if let Some(share) = share_of(limit, target.shards.len()).filter(|_| !target.container.is_keyed()) {
            let shared = request(share);
            let plan = self.coordinator.fragment_plan(&shared.query);
            let tuples = self.ranked_tuples(target, shared).await?;
            let order = match plan.as_ref().map(|plan| &plan.reduction) {
                Ok(Reduction::First(_, sorting)) => {
                    sorting.order(tuples.iter().map(|tuple| tuple.keys.clone()).collect(), self.scope.current).ok()
                }
                Ok(Reduction::Stop(_)) if sort_keys == 0 => Some((0..tuples.len()).collect()),
                Ok(_) | Err(_) => None,
            };
            if order.is_some_and(|order| is_complete(order.into_iter().map(|at| &tuples[at]), limit, share)) {
                return Ok(tuples);
            }
        }
        // A partial result may lack the very shard whose tuples have displaced others.
        let limit_spans_shards = !self.scope.allow_partial;
        self.ranked_tuples(target, FragmentRequest { limit_spans_shards, ..request(limit) }).await
    }

    /// Whether the last tuples have come with at least so many documents, all of them as trees.
    pub(crate) fn has_only_trees(&self, documents: usize) -> bool {
        let attached = self.attached.lock();
        attached.len() >= documents
            && attached.values().all(|(_, document)| matches!(document.content, DocumentContent::Tree(_)))
    }

    /// The stored documents of some tuples in name order, each with its shard.
    pub(crate) async fn named_documents(
        &self,
        operator: Option<usize>,
        container: &MapContainer,
        tuples: &[&RankedTuple],
    ) -> Fetched<Vec<(ShardId, SelectedDocument)>> {
        let mut attached = std::mem::take(&mut *self.attached.lock());
        let mut found = Vec::new();
        let mut missing: BTreeMap<ShardId, BTreeSet<DocumentName>> = BTreeMap::new();
        let shards = BTreeMap::from_iter(tuples.iter().map(|tuple| (&tuple.document, ShardId(tuple.shard))));
        for (name, shard) in shards {
            let key = DocumentKey { container: container.id, name: DocumentName::parse(name)? };
            if self.scope.writes.contains_key(&key) {
                continue;
            }
            match attached.remove(&key) {
                Some(document) => found.push(document),
                None => drop(missing.entry(shard).or_default().insert(key.name)),
            }
        }
        if let Some(operator) = operator {
            self.statistics.lock().operator(operator).fetched +=
                missing.values().map(BTreeSet::len).sum::<usize>() as u64;
        }
        found.extend(self.documents_by_shard(container, missing).await?);
        found.sort_by(|(_, one), (_, other)| one.stored.name.cmp(&other.stored.name));
        Ok(found)
    }

    /// Those of the named documents that their shards have, in name order.
    pub(crate) async fn documents_by_shard(
        &self,
        container: &MapContainer,
        names: BTreeMap<ShardId, BTreeSet<DocumentName>>,
    ) -> Fetched<Vec<(ShardId, SelectedDocument)>> {
        let (read, transport) = (self.scope.read, self.coordinator.transport());
        let visible = &self.coordinator.visibility(container);
        let by_shard = futures::stream::iter(names).map(|(shard, names)| async move {
            let names = &names;
            let listed = &Vec::from_iter(names.iter().cloned());
            // After a split every child is asked for all names, and returns those that it has.
            let fetch = |shard| async move {
                let scan = |node, read, left| async move {
                    transport.scan(&node, shard, (container.id, visible), Some(listed), read, left).await
                };
                let mut stream = self.coordinator.ask_nearest(shard, self.scope.deadline, read, scan).await?;
                let mut found = Vec::new();
                while let Some((stored, content)) =
                    stream.next().await.ok_or_else(|| cut_off(shard))?.map_err(|error| error.for_query(shard))?
                {
                    phoenixmldb_memory::check()?;
                    found.push((shard, SelectedDocument { stored, content: DocumentContent::Encoded(content) }));
                }
                Fetched::Ok(found)
            };
            let mut found = Vec::new();
            for (_, fetched) in ask_successors(self.coordinator.router(), shard, fetch).await {
                found.extend(fetched?);
            }
            Fetched::Ok(found)
        });
        let mut found: Vec<_> = by_shard.buffer_unordered(FAN_OUT_MAX).try_concat().await?;
        found.sort_by(|(_, one), (_, other)| one.stored.name.cmp(&other.stored.name));
        Ok(found)
    }
}
