//! One attempt at a batch of a bulk update: a transaction that evaluates the query over the current versions of some
//! documents, and commits their changes together with the new position.

use crate::bulk::candidates::Candidate;
use crate::bulk::job::Job;
use crate::bulk::position::Position;
use crate::bulk::token::Token;
use crate::coordinator::QueryCoordinator;
use crate::resolver::reader::{ClusterReader, Fetched, ReadScope};
use crate::resolver::uris::ClusterResolver;
use crate::updates::batch_scope::BatchScope;
use phoenixmldb_coordinator::transactions::active::{ActiveTransaction, BeginRequest, TransactionState};
use phoenixmldb_protocol::error::CoordinatorError;
use phoenixmldb_protocol::transport::{Isolation, SelectedDocument};
use phoenixmldb_types::{MapContainer, ShardId, Violation};
use phoenixmldb_xdm::{Item, Node, Sequence};
use phoenixmldb_xquery::shards::RankedTuple;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

pub(super) struct Batch<'a> {
    pub(super) coordinator: &'a QueryCoordinator,
    pub(super) job: &'a Job,
    pub(super) token: Token,
    pub(super) before: &'a Position,
    pub(super) candidates: &'a [Candidate],
    pub(super) is_last: bool,
}

pub(super) struct CommittedBatch {
    pub(super) position: Position,
    /// The size of its documents or of its changes, whichever is larger.
    pub(super) bytes: u64,
    pub(super) warnings: Vec<Violation>,
}

/// Rolls back a transaction whose commit has not begun, so that it does not delay a shutdown until it times out.
struct RollbackOnDrop(Arc<ActiveTransaction>);

impl Drop for RollbackOnDrop {
    fn drop(&mut self) {
        if let Some(mut guard) = self.0.try_lock()
            && matches!(guard.state(), TransactionState::Open(_))
        {
            let reason = "its batch of a bulk update has failed or was stopped".to_owned();
            guard.end(Err(CoordinatorError::TransactionAborted { txn: self.0.handle, reason }));
        }
    }
}

/// The documents of a batch that still exist.
struct BatchDocuments {
    in_place: Vec<(ShardId, SelectedDocument)>,
    /// Those that a new shard key has taken to another shard since they were selected.
    moved: Vec<Node>,
}

impl BatchDocuments {
    async fn fetch(reader: &ClusterReader, container: &MapContainer, candidates: &[Candidate]) -> Fetched<Self> {
        let tuple = |candidate: &Candidate| RankedTuple {
            keys: Vec::new(),
            items: 1,
            document: candidate.name.to_string(),
            shard: candidate.shard.0,
        };
        let tuples: Vec<RankedTuple> = candidates.iter().map(tuple).collect();
        let mut in_place = reader.named_documents(None, container, &Vec::from_iter(&tuples)).await?;
        in_place.retain(|(_, document)| document.stored.media_type.is_none());
        let mut moved = Vec::new();
        for Candidate { name, .. } in if container.is_keyed() { candidates } else { &[] } {
            if in_place.binary_search_by(|(_, document)| document.stored.name.cmp(name)).is_err() {
                match Box::pin(reader.fetch_document(container.name.as_str(), name.as_str())).await {
                    Err(CoordinatorError::BinaryDocument { .. }) => {}
                    found => moved.extend(found?),
                }
            }
        }
        Ok(Self { in_place, moved })
    }

    /// Blocks the thread while it reads and decodes the documents.
    fn into_roots(self, reader: &ClusterReader, container: &MapContainer) -> Fetched<Sequence> {
        let mut roots = self.moved;
        for (shard, document) in self.in_place {
            roots.extend(reader.root_of_selected(container, shard, document)?);
        }
        roots.sort_by(Node::document_order);
        Ok(roots.into_iter().map(Item::Node).collect())
    }
}

impl Batch<'_> {
    /// The evaluation and the commit may each take `limit`.
    pub(super) async fn commit(&self, limit: Duration) -> Result<CommittedBatch, CoordinatorError> {
        let coordinator = self.coordinator;
        let deadline = Instant::now() + limit;
        let timeout = limit.max(Duration::from_millis(1));
        let isolation = if self.job.has_snapshot_isolation { Isolation::Snapshot } else { Isolation::Serializable };
        let begin = BeginRequest { isolation, timeout, read_only: false };
        let transaction = coordinator.active_transaction(coordinator.begin(begin, limit).await?.handle)?;
        let _rollback = RollbackOnDrop(transaction.clone());
        transaction.is_exempt.store(true, std::sync::atomic::Ordering::Relaxed);
        self.token.check_age(transaction.read_ts())?;
        self.token.check_timeline(&self.coordinator.router().map()?.shards)?;
        let batch = match tokio::time::timeout_at(deadline, Box::pin(self.evaluate(&transaction, deadline))).await {
            Ok(Ok(batch)) => batch,
            Ok(Err(error)) if Instant::now() < deadline => return Err(error),
            Ok(Err(_)) | Err(_) => return Err(CoordinatorError::Deadline { limit }),
        };
        transaction.stamp.get_or_init(|| self.token.stamp(batch.position.batches));
        *transaction.result.lock() = batch.position.to_bytes();
        coordinator.commit(transaction.handle, limit).await?;
        Ok(batch)
    }

    /// Adds the changes of the batch to its transaction.
    async fn evaluate(&self, transaction: &Arc<ActiveTransaction>, deadline: Instant) -> Fetched<CommittedBatch> {
        let update = &self.job.update;
        let scope = ReadScope {
            transaction: Some(transaction.clone()),
            is_updating: true,
            ..update.scope(transaction.read_ts(), deadline)
        };
        let resolver = Arc::new(ClusterResolver::new(self.coordinator.clone(), scope));
        let reader = resolver.reader();
        let container = reader.find_container(&self.job.container.name).await?;
        if container.id != self.job.container.id {
            return Err(CoordinatorError::ContainerDropped { container: self.job.container.id });
        }
        reader.record_container(&container, false);
        let documents = BatchDocuments::fetch(reader, &container, self.candidates).await?;
        let text_bytes: u64 = documents.in_place.iter().map(|(_, document)| document.stored.bytes).sum();
        let names = self.candidates.iter().map(|candidate| candidate.name.clone()).collect();
        let batch_scope = reader.batch_scope.get_or_init(|| BatchScope { container: container.id, names });
        let evaluation = update.evaluate(&resolver, move |query, context, reader| {
            let roots = documents.into_roots(reader, &container).map_err(|error| reader.query_error(error))?;
            // An empty selection is recorded as a batch too, and has nothing to evaluate.
            if roots.is_empty() {
                return Ok(Vec::new());
            }
            reader.changes(&query.update(context, roots)?, query.inherits_namespaces())
        });
        let changes = evaluation.await?;
        changes.iter().try_for_each(|(key, write)| batch_scope.check_change(&write.container, key))?;
        let last = self.candidates.last().map(|candidate| candidate.name.to_string());
        let position = Position {
            batches: self.before.batches + 1,
            documents_processed: self.before.documents_processed + self.candidates.len() as u64,
            documents_changed: self.before.documents_changed + changes.len() as u64,
            last_document: last.unwrap_or_else(|| self.before.last_document.clone()),
            is_complete: self.is_last,
        };
        let mut guard = transaction.lock_open().await?;
        reader.report_reads(&mut guard.buffer().reads);
        self.coordinator.buffer_writes(&mut guard, changes)?;
        let warnings = std::mem::take(&mut *reader.warnings.lock());
        Ok(CommittedBatch { position, bytes: text_bytes.max(guard.buffer().bytes()), warnings })
    }
}
