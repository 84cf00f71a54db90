//! Puts many documents in one call. Each shard gets all of its documents in one log entry.

use crate::coordinator::Coordinator;
use crate::documents::encode::encode_document;
use crate::documents::request::{DocumentInfo, DocumentRef};
use crate::documents::write::SingleWrite;
use crate::error::CoordinatorError;
use crate::limits::BATCH_ENCODED_BYTES_MAX;
use crate::shards::transport::Stored;
use futures::future::try_join_all;
use phoenixmldb_shard::{Change, Outcome, Precondition, SessionStamp, ShardCommand, WriteOp};
use phoenixmldb_store::EncodedDocument;
use phoenixmldb_types::limits::{BATCH_BYTES_MAX, BATCH_DOCUMENTS_MAX};
use phoenixmldb_types::{ContainerName, DocumentName, MapContainer, Metadata, ShardId, Timestamp, boxed};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tokio::time::Instant;

/// A document of a batch. It replaces the one that exists.
#[derive(Clone, Debug)]
pub struct NewDocument<'a> {
    pub name: &'a str,
    /// The document's text, XML or JSON.
    pub content: &'a [u8],
    /// `None` keeps the document's metadata.
    pub metadata: Option<Metadata>,
}

/// What has become of a document of a batch.
pub type PutResult = Result<DocumentInfo, CoordinatorError>;

/// A document that can be stored, and its place in the batch.
struct Prepared {
    place: usize,
    name: DocumentName,
    encoded: EncodedDocument,
}

impl Coordinator {
    /// Puts documents, and returns what has become of each, in their order. A repetition with the same stamp changes nothing on the
    /// shards that have carried it out.
    ///
    /// Errors: the batch is too large, the container has a shard key, or a shard cannot be reached; then others may have been put.
    #[boxed]
    pub async fn put_documents(
        &self,
        container: &str,
        documents: &[NewDocument<'_>],
        stamp: Option<SessionStamp>,
        limit: Duration,
    ) -> Result<Vec<PutResult>, CoordinatorError> {
        let deadline = Instant::now() + limit;
        if documents.len() > BATCH_DOCUMENTS_MAX {
            return Err(CoordinatorError::TooManyDocuments { count: documents.len(), max: BATCH_DOCUMENTS_MAX });
        }
        let bytes = documents.iter().map(|document| document.content.len()).sum();
        if bytes > BATCH_BYTES_MAX {
            return Err(CoordinatorError::TooLarge { what: "the text of all documents", bytes, max: BATCH_BYTES_MAX });
        }
        let put = |container: MapContainer| async move {
            if container.is_keyed() {
                let rule = "the container has a shard key, so its documents must be written individually".to_owned();
                return Err(CoordinatorError::Field { field: "container", rule });
            }
            self.put_batch(&container, documents, stamp, deadline).await
        };
        self.with_container(&ContainerName::parse(container)?, put).await
    }

    async fn put_batch(
        &self,
        container: &MapContainer,
        documents: &[NewDocument<'_>],
        stamp: Option<SessionStamp>,
        deadline: Instant,
    ) -> Result<Vec<PutResult>, CoordinatorError> {
        let mut results: Vec<Option<PutResult>> = vec![None; documents.len()];
        let (mut seen, mut shards) = (BTreeSet::new(), BTreeMap::<ShardId, Vec<Prepared>>::new());
        let mut encoded_bytes = 0;
        for (place, (document, result)) in documents.iter().zip(&mut results).enumerate() {
            let name = match self.meant_name(container, document.name, deadline).await {
                Ok(name) if seen.insert(name.clone()) => name,
                Ok(name) => {
                    let rule = format!("{:?} appears more than once in the batch", name.as_str());
                    *result = Some(Err(CoordinatorError::Field { field: "name", rule }));
                    continue;
                }
                Err(error) => {
                    *result = Some(Err(error));
                    continue;
                }
            };
            let placed = DocumentRef { container, name: &name };
            match encode_document(placed, document.content, document.metadata.as_ref()) {
                Ok(encoded) => {
                    encoded_bytes += encoded.encoded_bytes();
                    if encoded_bytes > BATCH_ENCODED_BYTES_MAX {
                        let what = "the encoded batch";
                        return Err(CoordinatorError::TooLarge {
                            what,
                            bytes: encoded_bytes,
                            max: BATCH_ENCODED_BYTES_MAX,
                        });
                    }
                    let shard = self.router().locate_hash(placed.name_hash())?.id;
                    shards.entry(shard).or_default().push(Prepared { place, name, encoded });
                }
                Err(error) => *result = Some(Err(error)),
            }
        }
        self.check_names(&seen, deadline).await?;
        let put = shards.into_iter().map(|(shard, all)| self.put_on_shard(container, shard, all, stamp, deadline));
        for (place, result) in try_join_all(put).await?.into_iter().flatten() {
            results[place] = Some(result);
        }
        let missing = || CoordinatorError::Internal {
            what: "writing",
            reason: "no result was returned for a document".to_owned(),
        };
        Ok(results.into_iter().map(|result| result.unwrap_or_else(|| Err(missing()))).collect())
    }

    /// Puts the documents of one shard, all or none.
    async fn put_on_shard(
        &self,
        container: &MapContainer,
        shard: ShardId,
        all: Vec<Prepared>,
        stamp: Option<SessionStamp>,
        deadline: Instant,
    ) -> Result<Vec<(usize, PutResult)>, CoordinatorError> {
        let (mut ops, mut facts) = (Vec::with_capacity(all.len()), Vec::with_capacity(all.len()));
        for Prepared { place, name, encoded } in all {
            facts.push((place, name.clone(), (encoded.text_bytes, encoded.nodes, encoded.content_hash)));
            ops.push(WriteOp { name, precondition: Precondition::Any, change: Change::Put(encoded) });
        }
        let write =
            |name| SingleWrite { document: DocumentRef { container, name }, precondition: Precondition::Any, stamp };
        let Some((_, first, _)) = facts.first() else { return Ok(Vec::new()) };
        let command = ShardCommand::Write {
            epoch: Default::default(),
            container: container.id,
            commit_ts: Timestamp::ZERO,
            session: stamp,
            ops,
        };
        let outcome = self.carry_out(write(first), command, deadline).await?;
        let Outcome::Written { commit_ts: version, changes } = outcome else {
            // The reason holds for all of them, and each says it of itself.
            return facts
                .iter()
                .map(|(place, name, _)| match write(name).answer(outcome.clone()) {
                    Err(error @ CoordinatorError::ContainerDropped { .. }) => Err(error),
                    Err(error) => Ok((*place, Err(error))),
                    Ok(_) => Err(CoordinatorError::OutcomeForgotten),
                })
                .collect();
        };
        let info = |((place, name, (bytes, nodes, content_hash)), written): ((usize, DocumentName, _), _)| {
            let phoenixmldb_shard::Written { created_ts: created, .. } = written;
            let stored = Stored { name, version, created, bytes, nodes, content_hash, placed_by: None };
            (place, Ok(DocumentInfo { container: container.name.clone(), stored, shard }))
        };
        Ok(facts.into_iter().zip(changes).map(info).collect())
    }
}
