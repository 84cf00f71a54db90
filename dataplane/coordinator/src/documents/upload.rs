//! Puts a document that comes as a stream, in memory that does not grow with the document.
//!
//! ```text
//!  pieces of text ─► parser ─► blocks ─┬─► values for indexes, shard key, validator
//!                                      └─► the shard's log, some megabytes at a time ─► at the end: one write that refers to them
//! ```
//!
//! Only that last write is seen, so the document appears as a whole or not at all. A short stream ends before any block is sent, and
//! is an ordinary put.

use crate::coordinator::Coordinator;
use crate::documents::encode::bounded_metadata;
use crate::documents::put::PutMetadata;
use crate::documents::request::{DocumentInfo, DocumentRef, PutRequest};
use crate::documents::shard_key::{KeyFinder, placement_by_name};
use crate::fingerprint::stamped;
use crate::limits::{UPLOAD_CANCEL_MS_MAX, UPLOAD_ENTRY_BYTES};
use futures::stream::BoxStream;
use futures::{StreamExt, TryStreamExt};
use parking_lot::Mutex;
use phoenixmldb_protocol::error::CoordinatorError;
use phoenixmldb_protocol::indexing::values::{ValueCollector, unreadable};
use phoenixmldb_runtime::blocking::catch_panic;
use phoenixmldb_runtime::threads::{self, Runtime};
use phoenixmldb_schema::Report;
use phoenixmldb_shard::uploads::UploadCommand;
use phoenixmldb_shard::{Outcome, Refusal, ShardCommand};
use phoenixmldb_store::EncodedDocument;
use phoenixmldb_store::encode::decode_block;
use phoenixmldb_store::references::{BlockReferences, BlockSource};
use phoenixmldb_types::limits::{DOCUMENT_BYTES_MAX, STREAMED_DOCUMENT_BYTES_MAX};
use phoenixmldb_types::{ContainerName, MediaType, Metadata, ShardId, Timestamp, boxed};
use phoenixmldb_xdm::pieces::PieceParser;
use std::cell::OnceCell;
use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;
use tokio::task::JoinHandle;
use tokio::time::Instant;

/// The text of a document. An error says why it is incomplete.
pub type Pieces = BoxStream<'static, Result<Vec<u8>, CoordinatorError>>;

const UPLOADING: &str = "storing a stream";

/// The shard that has blocks of an upload, and the timestamp that names it.
type Begun = (ShardId, Timestamp);

impl Coordinator {
    /// As [`Coordinator::put_document`], with the text from `pieces` instead of the request.
    #[boxed]
    pub async fn put_document_stream<'a>(
        &'a self,
        request: PutRequest<'a>,
        pieces: Pieces,
        limit: Duration,
    ) -> Result<DocumentInfo, CoordinatorError> {
        let deadline = Instant::now() + limit;
        let container = self.find_container(&ContainerName::parse(request.container)?).await?;
        let name = self.meant_name(&container, request.name, deadline).await?;
        let document = DocumentRef { container: &container, name: &name };
        let PutMetadata { metadata, based_on } = self.metadata_of_put(document, &request, deadline).await?;
        let mut metadata = metadata.map(bounded_metadata).transpose()?;
        let label = metadata.as_mut().and_then(Metadata::take_label);
        let media_type = request.media_type.clone();
        let fingerprint = Arc::new(Mutex::new(request.fingerprint()));
        let pieces = pieces.inspect_ok({
            let fingerprint = fingerprint.clone();
            move |piece| {
                fingerprint.lock().content(piece);
            }
        });
        let pieces = pieces.boxed();
        let (this, runtime, owned) = (self.clone(), Runtime::current(), (container.clone(), name.clone()));
        // The parser asks for the next piece when it needs one, so it has a thread of its own. That thread also cleans up, because
        // the caller may be gone by then.
        let encoded = threads::run(move || {
            let document = DocumentRef { container: &owned.0, name: &owned.1 };
            let mut upload = Upload::new(&this, &runtime, document, metadata.as_ref(), deadline);
            let encoded = catch_panic(UPLOADING, || upload.encode(pieces, media_type, metadata)).flatten();
            if let (Err(_), Some(begun)) = (&encoded, upload.begun) {
                runtime.block_on(this.cancel_upload(begun));
            }
            encoded.map(|encoded| (encoded, upload.begun))
        });
        let ((encoded, report), begun) = encoded.await.map_err(internal)??;
        let stamp = stamped(request.stamp, || fingerprint.lock().finish());
        let request = PutRequest { stamp, label: request.label.or(label), ..request };
        let this = self.with_upload_shard(begun.map(|(shard, _)| shard));
        let put = async {
            let validation = self.validation(&container, deadline).await?;
            let admitted = self.admit_put(&validation, document, encoded, report, stamp, deadline).await?;
            let info = this.put_encoded(document, admitted.encoded, based_on, &request, deadline).await?;
            Ok(DocumentInfo { warnings: admitted.warnings, ..info })
        };
        let put = put.await.map_err(|error| match error {
            CoordinatorError::ShardSplit { shard, is_in_doubt: true } => {
                CoordinatorError::WriteInDoubt { shard, tried: "it was split".to_owned() }
            }
            error => error,
        });
        // Also after a success, which may be that of an earlier attempt with blocks of its own. Not while the write may still happen.
        let is_open = matches!(
            put,
            Err(CoordinatorError::ShardUnavailable { .. }
                | CoordinatorError::WriteInDoubt { .. }
                | CoordinatorError::Deadline { .. })
        );
        if let Some(begun) = begun.filter(|_| !is_open) {
            self.cancel_upload(begun).await;
        }
        put
    }

    async fn cancel_upload(&self, (shard, begun): Begun) {
        let (command, limit) =
            (ShardCommand::Upload(UploadCommand::Cancel { begun }), Duration::from_millis(UPLOAD_CANCEL_MS_MAX));
        if let Err(error) = self.send_idempotent(shard, &command, Instant::now() + limit).await {
            tracing::debug!(%shard, %error, "failed to remove the blocks of an upload; they will be removed later");
        }
    }
}

fn internal(reason: impl std::fmt::Display) -> CoordinatorError {
    CoordinatorError::Internal { what: UPLOADING, reason: reason.to_string() }
}

/// The blocks of one document on their way. Its methods block the thread.
struct Upload<'a> {
    coordinator: &'a Coordinator,
    runtime: &'a Runtime,
    document: DocumentRef<'a>,
    deadline: Instant,
    /// `None` once the document is complete.
    values: Option<ValueCollector>,
    key: Option<KeyFinder<'a>>,
    /// It stays here for the last write.
    first: Option<Vec<u8>>,
    waiting: VecDeque<Vec<u8>>,
    waiting_bytes: usize,
    encoded_bytes: usize,
    begun: Option<Begun>,
    sent: u32,
    /// One entry is replicated while the next one is parsed.
    in_flight: Option<JoinHandle<Result<Outcome, CoordinatorError>>>,
}

impl<'a> Upload<'a> {
    fn new(
        coordinator: &'a Coordinator,
        runtime: &'a Runtime,
        document: DocumentRef<'a>,
        metadata: Option<&Metadata>,
        deadline: Instant,
    ) -> Self {
        let values = Some(ValueCollector::new(document.container, metadata));
        let key =
            document.container.shard_key_path.as_ref().map(|path| KeyFinder::new(path, coordinator.is_verbatim()));
        let (first, waiting, waiting_bytes, encoded_bytes, begun, sent, in_flight) = Default::default();
        Self {
            coordinator,
            runtime,
            document,
            deadline,
            values,
            key,
            first,
            waiting,
            waiting_bytes,
            encoded_bytes,
            begun,
            sent,
            in_flight,
        }
    }

    /// Parses the text, and sends most of its blocks. Returns what the last write has to carry, and what the
    /// schemas have found.
    fn encode(
        &mut self,
        mut pieces: Pieces,
        media_type: Option<MediaType>,
        metadata: Option<Metadata>,
    ) -> Result<(EncodedDocument, Report), CoordinatorError> {
        let validation = self.runtime.block_on(self.coordinator.validation(self.document.container, self.deadline))?;
        if media_type.is_some() {
            self.key = None;
        }
        // After a failure the text ends, and so does the parser. Its own error is only a consequence then.
        let (failure, runtime, mut text_bytes) = (OnceCell::new(), self.runtime, 0);
        let fail = |error| drop(failure.set(error));
        let options = self.coordinator.stream_options(self.document.container);
        let mut next = || {
            let piece = if failure.get().is_some() { None } else { runtime.block_on(pieces.next()) };
            let piece = piece?.map_err(fail).ok()?;
            text_bytes += piece.len();
            bounded("the content received so far", text_bytes, options.bytes_max).map_err(fail).ok()?;
            Some(piece)
        };
        let (container, document) = self.document.names();
        let malformed = |json, error| CoordinatorError::Malformed { container, document, json, error };
        let mut take = |block: Vec<u8>| {
            if failure.get().is_none() {
                self.take(block).unwrap_or_else(fail);
            }
        };
        let parsed = match media_type {
            Some(media_type) => {
                let encoded = EncodedDocument::from_binary_pieces(std::iter::from_fn(next), media_type, &mut take);
                Ok((encoded, Report::default()))
            }
            None => match PieceParser::open(&mut next, &options) {
                Ok(parser) => {
                    let json = parser.is_json();
                    validation.of_blocks(json, |validate| {
                        let mut validate_and_take = |block: Vec<u8>| {
                            validate(&block).unwrap_or_else(fail);
                            take(block);
                        };
                        EncodedDocument::from_pieces(parser, &mut validate_and_take)
                            .map_err(|error| malformed(json, error))
                    })
                }
                Err(error) => Err(malformed(false, error)),
            },
        };
        let sent = self.wait_for_shard();
        failure.into_inner().map_or(sent, Err)?;
        let (parsed, report) = parsed?;
        let placement = self.key.as_ref().map(|key| key.placement(self.document)).transpose()?;
        let placement = placement.or_else(|| placement_by_name(self.document));
        let postings = self.values.take().map(ValueCollector::finish).unwrap_or_default();
        let referred = std::iter::repeat_n(Vec::new(), self.sent as usize);
        let blocks: Vec<Vec<u8>> =
            self.first.take().into_iter().chain(referred).chain(self.waiting.drain(..)).collect();
        let references = self.begun.map(|(_, begun)| {
            let places = [None].into_iter().chain((0..self.sent).map(Some)).chain(std::iter::repeat(None));
            BlockReferences { source: BlockSource::Upload(begun), places: places.take(blocks.len()).collect() }
        });
        Ok((EncodedDocument { blocks, references, placement, metadata, postings, ..parsed }, report))
    }

    fn take(&mut self, block: Vec<u8>) -> Result<(), CoordinatorError> {
        threads::checkpoint();
        // Its own limit is left to the validator, for which a document that is too large is a finding.
        phoenixmldb_memory::cancellation().map_or(Ok(()), Err)?;
        self.encoded_bytes += block.len();
        bounded("the encoded document", self.encoded_bytes, STREAMED_DOCUMENT_BYTES_MAX)?;
        bounded("a single value in the document", block.len(), DOCUMENT_BYTES_MAX)?;
        if let Some(values) = self.values.as_mut().filter(|values| values.has_indexes()) {
            decode_block(&block, values).map_err(unreadable)?;
        }
        if let Some(key) = &mut self.key {
            decode_block(&block, key).map_err(unreadable)?;
        }
        if self.first.is_none() {
            self.first = Some(block);
            return Ok(());
        }
        self.waiting_bytes += block.len();
        self.waiting.push_back(block);
        while self.waiting_bytes >= UPLOAD_ENTRY_BYTES {
            // Nobody knows the shard before the key has come.
            if self.key.as_ref().is_some_and(|key| !key.has_key()) {
                return bounded(
                    "the part of the document before its shard key",
                    self.waiting_bytes,
                    self.coordinator.bytes_before_key_max(),
                );
            }
            self.send()?;
        }
        Ok(())
    }

    /// Sends one entry with waiting blocks.
    fn send(&mut self) -> Result<(), CoordinatorError> {
        let (shard, begun) = match self.begun {
            Some(begun) => begun,
            None => self.runtime.block_on(self.begin())?,
        };
        self.begun = Some((shard, begun));
        let (mut blocks, mut bytes) = (Vec::new(), 0);
        while bytes < UPLOAD_ENTRY_BYTES
            && let Some(block) = self.waiting.pop_front()
        {
            bytes += block.len();
            blocks.push(block);
        }
        self.waiting_bytes -= bytes;
        self.wait_for_shard()?;
        let (container, name, first) = (self.document.container.id, self.document.name.clone(), self.sent);
        self.sent += u32::try_from(blocks.len()).map_err(internal)?;
        let command = ShardCommand::Upload(UploadCommand::Add { begun, container, name, first, blocks });
        let (coordinator, deadline) = (self.coordinator.clone(), self.deadline);
        self.in_flight = Some(
            self.runtime.handle().spawn(async move { coordinator.send_idempotent(shard, &command, deadline).await }),
        );
        Ok(())
    }

    async fn begin(&self) -> Result<Begun, CoordinatorError> {
        let hash = match &self.key {
            Some(key) => key.placement(self.document)?.hash,
            None => self.document.name_hash(),
        };
        let shard = self.coordinator.router().locate_hash(hash)?.id;
        Ok((shard, self.coordinator.now(self.deadline.saturating_duration_since(Instant::now())).await?))
    }

    fn wait_for_shard(&mut self) -> Result<(), CoordinatorError> {
        let Some(in_flight) = self.in_flight.take() else { return Ok(()) };
        match self.runtime.block_on(in_flight).map_err(internal)?? {
            Outcome::Done => Ok(()),
            Outcome::Refused(Refusal::ContainerDropped(container)) => {
                Err(CoordinatorError::ContainerDropped { container })
            }
            other => Err(internal(format!("unexpected response from the shard to uploaded blocks: {other:?}"))),
        }
    }
}

fn bounded(what: &'static str, bytes: usize, max: usize) -> Result<(), CoordinatorError> {
    if bytes <= max { Ok(()) } else { Err(CoordinatorError::TooLarge { what, bytes, max }) }
}
