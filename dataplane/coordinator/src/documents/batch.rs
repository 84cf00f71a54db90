//! Puts many documents in one call. Each shard gets all of its documents in one log entry. In a container with a shard
//! key or a global index, the batch is one transaction, which also changes the directories.

use crate::coordinator::Coordinator;
use crate::documents::encode::{encode_binary, encode_document_with, needs_dtd};
use crate::documents::keyed::Violations;
use crate::documents::request::{DocumentInfo, DocumentRef};
use crate::documents::validation::Admitted;
use crate::documents::write::SingleWrite;
use crate::fingerprint::Fingerprint;
use crate::fingerprint::stamped;
use crate::limits::{BACKGROUND_BATCH_BYTES_MIN, BATCH_COPIES_MAX, BATCH_ENCODED_BYTES_MAX, BATCH_VIOLATIONS_MAX};
use crate::shards::splits::Doubt;
use crate::value_directories::budget::EntryBudget;
use futures::future::try_join_all;
use phoenixmldb_access::Permission;
use phoenixmldb_protocol::error::CoordinatorError;
use phoenixmldb_protocol::transport::Stored;
use phoenixmldb_protocol::transport::{ContentWanted, Read, ReadRequest};
use phoenixmldb_runtime::threads::{checkpoint, run_in_background};
use phoenixmldb_shard::Written;
use phoenixmldb_shard::{Change, Outcome, Precondition, Refusal, SessionStamp, ShardCommand, WriteOp};
use phoenixmldb_store::EncodedDocument;
use phoenixmldb_types::limits::{BATCH_BYTES_MAX, BATCH_DOCUMENTS_MAX, TRANSACTION_BYTES_MAX};
use phoenixmldb_types::{
    ContainerName, DocumentName, Label, MapContainer, MediaType, Metadata, ShardId, Timestamp, Violation, boxed,
};
use phoenixmldb_xdm::ParseOptions;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tokio::time::Instant;

/// A document of a batch.
#[derive(Clone, Debug)]
pub struct NewDocument<'a> {
    pub name: &'a str,
    /// The document's text, XML or JSON, or the bytes of a binary document.
    pub content: &'a [u8],
    /// Makes it a binary document.
    pub media_type: Option<MediaType>,
    /// `None` keeps the document's metadata.
    pub metadata: Option<Metadata>,
    /// `None` keeps its label, unless the metadata has one.
    pub label: Option<Label>,
}

/// What has become of a document of a batch.
pub type PutResult = Result<DocumentInfo, CoordinatorError>;

/// A document that can be stored, and its place in the batch.
struct Prepared {
    place: usize,
    name: DocumentName,
    encoded: EncodedDocument,
    warnings: Vec<Violation>,
}

/// What holds for every write of a batch.
#[derive(Clone, Copy)]
struct Terms {
    precondition: Precondition,
    stamp: Option<SessionStamp>,
}

fn fingerprint(kind: &'static str, container: &str, documents: &[NewDocument<'_>]) -> u64 {
    let mut fingerprint = Fingerprint::of(kind);
    fingerprint.field(container);
    for document in documents {
        fingerprint
            .field(document.name)
            .metadata(document.metadata.as_ref())
            .field(document.content)
            .label(document.label.as_ref());
        if let Some(media_type) = &document.media_type {
            fingerprint.flag(true).field(media_type.as_str());
        }
    }
    fingerprint.finish()
}

pub(super) fn check_batch_size(count: usize, bytes: usize) -> Result<(), CoordinatorError> {
    if count > BATCH_DOCUMENTS_MAX {
        return Err(CoordinatorError::TooManyDocuments { count, max: BATCH_DOCUMENTS_MAX });
    }
    if bytes > BATCH_BYTES_MAX {
        return Err(CoordinatorError::TooLarge { what: "the text of all documents", bytes, max: BATCH_BYTES_MAX });
    }
    Ok(())
}

/// Encodes each document, or says why not. Error: together they are too large, or the node lacks memory.
pub(super) fn encode_batch<'a>(
    container: &MapContainer,
    documents: impl Iterator<Item = (&'a DocumentName, &'a NewDocument<'a>)>,
    options: &ParseOptions,
) -> Result<Vec<Result<EncodedDocument, CoordinatorError>>, CoordinatorError> {
    let max = if container.has_directories() { TRANSACTION_BYTES_MAX as usize } else { BATCH_ENCODED_BYTES_MAX };
    let max = (phoenixmldb_memory::request_bytes_max() / BATCH_COPIES_MAX).min(max as u64) as usize;
    let mut all = Vec::new();
    let mut bytes = 0;
    let mut budget = EntryBudget::new();
    for (name, document) in documents {
        checkpoint();
        phoenixmldb_memory::check()?;
        let placed = DocumentRef { container, name };
        let encoded = match &document.media_type {
            Some(media_type) => encode_binary(placed, document.content, media_type, document.metadata.as_ref()),
            None => encode_document_with(placed, document.content, document.metadata.as_ref(), options),
        };
        bytes += encoded.as_ref().map_or(0, EncodedDocument::encoded_bytes);
        if bytes > max {
            return Err(CoordinatorError::TooLarge { what: "the encoded batch", bytes, max });
        }
        budget.spend(encoded.as_ref().map_or(0, |encoded| encoded.postings.claims.len()), 0)?;
        all.push(encoded);
    }
    // Nothing can stop a write once it has been proposed.
    phoenixmldb_memory::expect(bytes as u64 * (BATCH_COPIES_MAX - 2))?;
    Ok(all)
}

impl Coordinator {
    /// Puts documents, and returns what has become of each, in their order. A repetition with the same stamp changes nothing on the
    /// shards that have carried it out.
    ///
    /// Errors: the batch is too large, or a shard cannot be reached; then others may have been put.
    #[boxed]
    pub async fn put_documents(
        &self,
        container: &str,
        documents: &[NewDocument<'_>],
        stamp: Option<SessionStamp>,
        limit: Duration,
    ) -> Result<Vec<PutResult>, CoordinatorError> {
        let stamp = stamped(stamp, || fingerprint("batch", container, documents));
        self.write_documents(container, documents, Terms { precondition: Precondition::Any, stamp }, limit).await
    }

    /// Like [`Self::put_documents`], but replaces no document. If one exists, all that would commit with it fail with
    /// [`CoordinatorError::DocumentExists`], which names that one.
    #[boxed]
    pub async fn create_documents(
        &self,
        container: &str,
        documents: &[NewDocument<'_>],
        stamp: Option<SessionStamp>,
        limit: Duration,
    ) -> Result<Vec<PutResult>, CoordinatorError> {
        // The retry of a restore may reach a node of another release, which must compute the same fingerprint.
        let kind = if self.is_verbatim() { "batch" } else { "create" };
        let stamp = stamped(stamp, || fingerprint(kind, container, documents));
        self.write_documents(container, documents, Terms { precondition: Precondition::Absent, stamp }, limit).await
    }

    async fn write_documents(
        &self,
        container: &str,
        documents: &[NewDocument<'_>],
        terms: Terms,
        limit: Duration,
    ) -> Result<Vec<PutResult>, CoordinatorError> {
        let deadline = Instant::now() + limit;
        check_batch_size(documents.len(), documents.iter().map(|document| document.content.len()).sum())?;
        let name = &ContainerName::parse(container)?;
        let mut results = self.put_by_name(name, documents, terms, deadline).await?;
        // Only the documents that shards have turned away are validated again: the others are stored.
        let is_outdated = |result: &PutResult| matches!(result, Err(CoordinatorError::SchemaChanged));
        let outdated = documents.iter().zip(&results).filter(|(_, result)| is_outdated(result));
        let outdated: Vec<_> = outdated.map(|(document, _)| document.clone()).collect();
        if !outdated.is_empty() && self.confirm_map(name).await.is_ok() {
            let again = self.put_by_name(name, &outdated, terms, deadline).await?;
            results.iter_mut().filter(|result| is_outdated(result)).zip(again).for_each(|(old, new)| *old = new);
        }
        Ok(results)
    }

    async fn put_by_name(
        &self,
        container: &ContainerName,
        documents: &[NewDocument<'_>],
        terms: Terms,
        deadline: Instant,
    ) -> Result<Vec<PutResult>, CoordinatorError> {
        let put = |container: MapContainer| async move { self.put_batch(&container, documents, terms, deadline).await };
        self.with_container(container, put).await
    }

    async fn put_batch(
        &self,
        container: &MapContainer,
        documents: &[NewDocument<'_>],
        terms: Terms,
        deadline: Instant,
    ) -> Result<Vec<PutResult>, CoordinatorError> {
        let options = self.parse_options(container);
        let mut results: Vec<Option<PutResult>> = vec![None; documents.len()];
        let mut seen = BTreeSet::new();
        let mut prepared = Vec::with_capacity(documents.len());
        let mut named = Vec::new();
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
            named.push((place, name));
        }
        let encode = || encode_batch(container, named.iter().map(|(place, name)| (name, &documents[*place])), &options);
        let is_large =
            documents.iter().map(|document| document.content.len()).sum::<usize>() >= BACKGROUND_BATCH_BYTES_MIN;
        let encoded = if is_large { run_in_background(encode) } else { encode() }?;
        let (mut names, mut contents) = (Vec::new(), Vec::new());
        let validation = self.validation(container, deadline).await?;
        for ((place, name), mut encoded) in named.into_iter().zip(encoded) {
            let NewDocument { content, metadata, label, .. } = &documents[place];
            let is_incomplete = needs_dtd(&encoded);
            if is_incomplete && let Some(text) = validation.with_dtd_applied(content) {
                encoded =
                    encode_document_with(DocumentRef { container, name: &name }, &text, metadata.as_ref(), &options);
            }
            match encoded.and_then(|encoded| self.labeled(container, encoded, label.as_ref())) {
                Ok(encoded) => {
                    names.push((place, name));
                    contents.push((encoded, (!is_incomplete).then_some(*content)));
                }
                Err(error) => results[place] = Some(Err(error)),
            }
        }
        let mut rejected: Option<Fingerprint> = None;
        let mut room = BATCH_VIOLATIONS_MAX;
        let mut shorten = |violations: &mut Vec<Violation>| {
            let is_longer = violations.len() > room.max(1);
            violations.truncate(room.max(1));
            room = room.saturating_sub(violations.len());
            is_longer
        };
        for ((place, name), (encoded, report)) in names.into_iter().zip(validation.of_documents(contents).await?) {
            match validation.admit(DocumentRef { container, name: &name }, encoded, report) {
                Ok(Admitted { encoded, mut warnings }) => {
                    shorten(&mut warnings);
                    prepared.push(Prepared { place, name, encoded, warnings });
                }
                Err(mut error) => {
                    if let CoordinatorError::SchemaViolation { violations, is_truncated } = &mut error {
                        *is_truncated |= shorten(violations);
                    }
                    rejected.get_or_insert_with(|| Fingerprint::of("rejected")).field(name.as_str());
                    results[place] = Some(Err(error));
                }
            }
        }
        if let Some(first) = prepared.first() {
            self.claim_key(DocumentRef { container, name: &first.name }, terms.stamp, deadline).await?;
        }
        // Under other schemas a retry has other documents, which the stored answer must not acknowledge.
        let rejected = rejected.map_or(0, |names| names.finish());
        let stamp =
            terms.stamp.map(|stamp| SessionStamp { fingerprint: stamp.fingerprint.map(|all| all ^ rejected), ..stamp });
        for (place, result) in self.put_groups(container, prepared, Terms { stamp, ..terms }, deadline).await? {
            results[place] = Some(result);
        }
        let missing = || CoordinatorError::Internal {
            what: "writing",
            reason: "no result was returned for a document".to_owned(),
        };
        Ok(results.into_iter().map(|result| result.unwrap_or_else(|| Err(missing()))).collect())
    }

    /// Groups the documents that commit together: those of one shard, or all of them if the container has directories.
    #[boxed]
    async fn put_groups(
        &self,
        container: &MapContainer,
        all: Vec<Prepared>,
        terms: Terms,
        deadline: Instant,
    ) -> Result<Vec<(usize, PutResult)>, CoordinatorError> {
        // One map for all, because a shard would take a second group with the same stamp for a retry of the first.
        let map = self.router().map()?;
        let mut groups = BTreeMap::<Option<ShardId>, Vec<Prepared>>::new();
        for one in all {
            let shard = map.shards.locate(DocumentRef { container, name: &one.name }.name_hash());
            groups.entry(shard.filter(|_| !container.has_directories()).map(|shard| shard.id)).or_default().push(one);
        }
        let put = groups.into_values().map(|all| self.put_group(container, all, terms, deadline));
        Ok(try_join_all(put).await?.into_iter().flatten().collect())
    }

    /// What a write did to these documents. For a group whose stored answer is that of a larger one, from before a split.
    async fn written_at(
        &self,
        infos: &[(usize, DocumentInfo)],
        container: &MapContainer,
        commit_ts: Timestamp,
        deadline: Instant,
    ) -> Result<Vec<Written>, CoordinatorError> {
        let mut changes = Vec::with_capacity(infos.len());
        let visible = &self.visibility(container);
        for (_, DocumentInfo { stored: Stored { name, .. }, .. }) in infos {
            let hash = DocumentRef { container, name }.name_hash();
            let read_as = |read| {
                let request =
                    ReadRequest { container: container.id, visible, name, read, content: ContentWanted::Nothing };
                self.read_stored(hash, request, deadline)
            };
            // A write can be retried for longer than its versions are kept.
            let (found, ..) = match read_as(Read::At(commit_ts)).await {
                Err(CoordinatorError::TooOld { .. }) => read_as(Read::Newest).await?,
                answer => answer?,
            };
            let created_ts = found.map_or(commit_ts, |(stored, _)| stored.created.min(commit_ts));
            changes.push(Written { existed: created_ts < commit_ts, created_ts });
        }
        Ok(changes)
    }

    /// Puts documents that commit together, all or none.
    async fn put_group(
        &self,
        container: &MapContainer,
        all: Vec<Prepared>,
        terms: Terms,
        deadline: Instant,
    ) -> Result<Vec<(usize, PutResult)>, CoordinatorError> {
        let first_placement = all.first().and_then(|first| first.encoded.placement);
        let mut documents = Vec::with_capacity(all.len());
        let mut infos = Vec::with_capacity(all.len());
        for Prepared { place, name, encoded, warnings } in all {
            let shard = self.router().locate_document(container, &name, &encoded)?.id;
            let stored = Stored::uncommitted(name.clone(), &encoded);
            infos.push((
                place,
                DocumentInfo { container: container.name.clone(), container_id: container.id, stored, shard, warnings },
            ));
            documents.push((name, encoded));
        }
        let Terms { precondition, stamp } = terms;
        let Some((_, first)) = infos.first() else { return Ok(Vec::new()) };
        let name_hash = DocumentRef { container, name: &first.stored.name }.name_hash();
        let stamp = self.current_stamp(stamp, first_placement.map_or(name_hash, |to| to.hash), deadline).await?;
        let write = |name| SingleWrite {
            document: DocumentRef { container, name },
            precondition,
            stamp,
            coordinator: self,
            needed: Permission::Put,
        };
        let first = write(&first.stored.name);
        let mut results = Vec::with_capacity(infos.len());
        let mut violations = Violations::new();
        let outcome = match container.has_directories() {
            true => {
                let hash = first_placement.map_or(name_hash, |to| to.hash);
                let (outcome, found) =
                    Box::pin(self.put_batch_with_directories(first, hash, documents, deadline)).await?;
                violations = found;
                outcome
            }
            false => {
                let actor = first.actor();
                let put = |(name, encoded)| WriteOp {
                    name,
                    precondition,
                    change: Change::Put(encoded),
                    actor: actor.clone(),
                };
                let mut command = ShardCommand::Write {
                    epoch: Default::default(),
                    container: container.id,
                    commit_ts: Timestamp::ZERO,
                    session: stamp,
                    ops: documents.into_iter().map(put).collect(),
                };
                match (self.carry_out(first, &mut command, deadline).await, command) {
                    (Err(CoordinatorError::ShardSplit { shard, is_in_doubt }), ShardCommand::Write { ops, .. }) => {
                        let again = |((place, info), op): (&(usize, DocumentInfo), WriteOp)| match op.change {
                            Change::Put(encoded) => Some(Prepared {
                                place: *place,
                                name: op.name,
                                encoded,
                                warnings: info.warnings.clone(),
                            }),
                            Change::Delete | Change::Expire => None,
                        };
                        let all = infos.iter().zip(ops).filter_map(again).collect();
                        let mut doubt = Doubt::default();
                        doubt.record(shard, is_in_doubt);
                        let put = self.put_groups(container, all, terms, deadline).await;
                        return put.map_err(|error| doubt.qualify(error));
                    }
                    (outcome, _) => outcome?,
                }
            }
        };
        let key = |info: &DocumentInfo| DocumentRef { container, name: &info.stored.name }.key();
        results
            .extend(infos.iter().filter_map(|(place, info)| Some((*place, Err(violations.get(&key(info))?.clone())))));
        let Outcome::Written { commit_ts, mut changes } = outcome else {
            // The reason holds for all of them. Each says it of itself, unless another document is the one that exists.
            let existing = if let Outcome::Refused(Refusal::Exists(name)) = &outcome { Some(name) } else { None };
            return infos
                .iter()
                .map(|(place, info)| match write(existing.unwrap_or(&info.stored.name)).answer(outcome.clone()) {
                    Err(error @ CoordinatorError::ContainerDropped { .. }) => Err(error),
                    Err(error) => Ok((*place, Err(error))),
                    Ok(_) => Err(CoordinatorError::OutcomeForgotten),
                })
                .collect();
        };
        infos.retain(|(_, info)| !violations.contains_key(&key(info)));
        if changes.len() > infos.len() {
            changes = Box::pin(self.written_at(&infos, container, commit_ts, deadline)).await?;
        }
        for ((place, mut info), written) in infos.into_iter().zip(changes) {
            info.stored.version = commit_ts;
            info.stored.created = written.created_ts;
            results.push((place, Ok(info)));
        }
        Ok(results)
    }
}
