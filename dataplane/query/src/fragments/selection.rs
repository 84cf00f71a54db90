//! Streams the documents that a filter selects, in name order, with the writes of the query's transaction in their place.

use crate::fragments::requests::Target;
use crate::resolver::reader::{ClusterReader, Fetched};
use crate::results::merge::cut_off;
use futures::{StreamExt, TryStreamExt};
use phoenixmldb_coordinator::change::DocumentKey;
use phoenixmldb_coordinator::documents::request::{DocumentInfo, DocumentRef};
use phoenixmldb_coordinator::limits::FAN_OUT_MAX;
use phoenixmldb_coordinator::transactions::write_index::written_names;
use phoenixmldb_protocol::error::CoordinatorError;
use phoenixmldb_protocol::transport::{DocumentContent, FragmentStream, Output, SelectedDocument};
use phoenixmldb_protocol::trees;
use phoenixmldb_runtime::threads;
use phoenixmldb_shard::Change;
use phoenixmldb_types::{DocumentName, MapContainer, ShardId};
use phoenixmldb_xdm::Node;
use phoenixmldb_xquery::shards::DocumentStream;
use std::cmp::Reverse;
use std::collections::{BinaryHeap, VecDeque};
use tokio::time::Instant;

struct ShardCursor {
    shard: ShardId,
    /// `None` after the last part.
    stream: Option<FragmentStream>,
    arrived: VecDeque<SelectedDocument>,
}

pub(crate) struct Selection {
    operator: usize,
    container: MapContainer,
    cursors: Vec<ShardCursor>,
    /// The first document of each cursor that has one.
    next: BinaryHeap<Reverse<(DocumentName, usize)>>,
    written: Vec<(DocumentName, Node)>,
    written_sent: usize,
    rows: u64,
    /// The documents that the shards which have finished have read.
    examined: u64,
}

/// A selection as the engine reads it.
pub(crate) struct SelectedDocuments<'r> {
    pub(crate) reader: &'r ClusterReader,
    pub(crate) selection: Selection,
}

impl DocumentStream for SelectedDocuments<'_> {
    fn next(&mut self) -> phoenixmldb_xdm::error::Result<Option<Node>> {
        self.selection.next_document(self.reader).map_err(|error| self.reader.query_error(error))
    }

    fn examined(&self) -> u64 {
        self.selection.examined
    }
}

impl Drop for SelectedDocuments<'_> {
    fn drop(&mut self) {
        self.reader.statistics.lock().operator(self.selection.operator).rows += self.selection.rows;
    }
}

impl Selection {
    /// Waits for the first answer of every shard.
    pub(crate) async fn start(reader: &ClusterReader, mut target: Target) -> Fetched<Self> {
        let written = reader.written_documents(&target).await?;
        loop {
            let output = Output::Documents { for_update: reader.scope.is_updating };
            let begun = Instant::now();
            let streams = reader.start(&target, reader.fragment_request(&target, output, None)).await?;
            reader.statistics.lock().operator(target.request.operator).waited += begun.elapsed();
            let cursor = |(shard, stream)| ShardCursor { shard, stream: Some(stream), arrived: VecDeque::new() };
            let mut selection = Self {
                operator: target.request.operator,
                container: target.container.clone(),
                cursors: streams.into_iter().map(cursor).collect(),
                next: BinaryHeap::new(),
                written: written.clone(),
                written_sent: 0,
                rows: 0,
                examined: 0,
            };
            match selection.receive_all(reader).await {
                // More documents never change a result, so a filter that a shard cannot run is left out.
                Err(CoordinatorError::Query { .. }) if target.request.fragment.take().is_some() => {
                    target.request.variables.clear()
                }
                received => return received.map(|()| selection),
            }
        }
    }

    async fn receive_all(&mut self, reader: &ClusterReader) -> Fetched<()> {
        for index in 0..self.cursors.len() {
            self.receive(reader, index).await?;
        }
        Ok(())
    }

    /// Waits until a cursor has a document or has ended.
    async fn receive(&mut self, reader: &ClusterReader, index: usize) -> Fetched<()> {
        let begun = Instant::now();
        let cursor = &mut self.cursors[index];
        while let (true, Some(stream)) = (cursor.arrived.is_empty(), &mut cursor.stream) {
            let part = stream
                .next()
                .await
                .ok_or_else(|| cut_off(cursor.shard))?
                .map_err(|error| error.for_query(cursor.shard))?;
            cursor.arrived = part.documents.into();
            if let Some(mut summary) = part.summary {
                cursor.stream = None;
                self.examined += summary.documents;
                summary.found_by += "; matches sent to the coordinator";
                reader.statistics.lock().operator(self.operator).add(cursor.shard, summary);
            }
        }
        self.next.extend(cursor.arrived.front().map(|first| Reverse((first.stored.name.clone(), index))));
        reader.statistics.lock().operator(self.operator).waited += begun.elapsed();
        Ok(())
    }

    /// The root of the next document. Blocks the thread.
    fn next_document(&mut self, reader: &ClusterReader) -> Fetched<Option<Node>> {
        loop {
            if let Some((name, root)) = self.written.get(self.written_sent)
                && self.next.peek().is_none_or(|Reverse((stored, _))| name < stored)
            {
                self.written_sent += 1;
                return Ok(Some(root.clone()));
            }
            let Some(Reverse((name, index))) = self.next.pop() else { return Ok(None) };
            let cursor = &mut self.cursors[index];
            let (shard, document) =
                (cursor.shard, cursor.arrived.pop_front().expect("the heap names arrived documents"));
            match cursor.arrived.front() {
                Some(next) => self.next.push(Reverse((next.stored.name.clone(), index))),
                None => reader.runtime.block_on(self.receive(reader, index))?,
            }
            self.rows += 1;
            // A write hides the stored document, even if it has moved it to a shard that the query does not read.
            let key = DocumentKey { container: self.container.id, name };
            if !reader.scope.writes.contains_key(&key)
                && let Some(root) = reader.root_of_selected(&self.container, shard, document)?
            {
                return Ok(Some(root));
            }
        }
    }
}

impl ClusterReader {
    /// `None`: the document has another key than the query. Blocks the thread if blocks of the document have to be fetched.
    pub(crate) fn root_of_selected(
        &self,
        container: &MapContainer,
        shard: ShardId,
        document: SelectedDocument,
    ) -> Fetched<Option<Node>> {
        let SelectedDocument { stored, content } = document;
        if !self.may_see(container, &stored) {
            return Ok(None);
        }
        let key = DocumentKey { container: container.id, name: stored.name.clone() };
        if let Some(known) = self.held.get(&key) {
            return Ok(Some(known));
        }
        threads::checkpoint();
        threads::inline::expect_bytes(stored.bytes);
        phoenixmldb_memory::check()?;
        let projector = self.projector_for(&stored);
        let mut tree = match content {
            DocumentContent::Tree(tree) => tree,
            DocumentContent::Encoded(content) => {
                let info = DocumentInfo {
                    container: container.name.clone(),
                    container_id: container.id,
                    stored,
                    shard,
                    warnings: Vec::new(),
                };
                let content = self.runtime.block_on(self.coordinator.whole(&info, content, self.scope.deadline))?;
                if projector.is_none() {
                    return self.decoded(container, &info.stored, content);
                }
                trees::tree(container.name.as_str(), &info.stored, &content).map_err(trees::unreadable)?
            }
        };
        if !self.sees(container, &tree) {
            return Ok(None);
        }
        if let Some(projector) = projector {
            tree = projector.lock().project(&tree);
        }
        Ok(Some(self.register(container, key, &tree)))
    }

    /// The documents that the transaction has put and that may contribute to the result of a target, in name order.
    pub(crate) async fn written_documents(&self, target: &Target) -> Fetched<Vec<(DocumentName, Node)>> {
        let Target { container, folder, request, keys, .. } = target;
        let conditions = || {
            let plan = request.fragment.as_ref().and_then(|it| self.coordinator.fragment_plan(&it.text(Some(1))).ok());
            plan.map(|plan| plan.conditions(&request.variables, self.scope.current)).unwrap_or_default()
        };
        let hashes = keys.as_ref().map(|keys| keys.iter().map(|key| container.partitioner().hash(key)).collect());
        let index = self.scope.write_index.as_ref();
        let names: Vec<DocumentName> =
            match index.and_then(|index| index.candidates(container, folder, conditions, hashes)) {
                Some(candidates) => candidates.into_iter().cloned().collect(),
                None => written_names(&self.scope.writes, container.id, folder).cloned().collect(),
            };
        self.written_among(container, names).await
    }

    /// Those of the named documents that the transaction has put, in the same order. Binary documents are left out.
    pub(crate) async fn written_among(
        &self,
        container: &MapContainer,
        names: Vec<DocumentName>,
    ) -> Fetched<Vec<(DocumentName, Node)>> {
        let roots = futures::stream::iter(names).map(|name| async move {
            let key = DocumentKey { container: container.id, name };
            let change = self.scope.writes.get(&key).map(|write| &write.change);
            if !matches!(change, Some(Change::Put(put)) if put.media_type.is_none()) {
                return Ok(None);
            }
            let known = self.written.lock().get(&key).cloned();
            let root = match known {
                Some(root) => Some(root),
                None => self.written_document(DocumentRef { container, name: &key.name }).await?,
            };
            self.written.lock().extend(root.clone().map(|root| (key.clone(), root)));
            Fetched::Ok(root.map(|root| (key.name, root)))
        });
        let roots: Vec<_> = roots.buffered(FAN_OUT_MAX).try_collect().await?;
        Ok(roots.into_iter().flatten().collect())
    }
}
