//! `DocumentService`, through this node's coordinator.

use super::context::{for_caller, note_document};
use super::document_batches::batch_response;
use super::document_streams::{binary_pieces_of, next_piece, pieces_of, text_of};
use super::page_token;
use super::wire::{
    consistency_from_wire, document_to_wire, format_from_wire, invalid, label_from_wire, media_type_from_wire,
    metadata_from_wire, metadata_to_wire, read_info, session_stamp, text_as, text_format,
};
use crate::error::{public_error, status};
use crate::limits::{INLINE_DOCUMENT_BYTES_MAX, UPLOAD_MEMORY_BYTES, UPLOADS_MAX, WHOLE_PUTS_MIN};
use crate::memory::write_bytes_max;
use crate::metrics::counters::{Method, NodeCounters, increment};
use futures::StreamExt;
use futures::stream::BoxStream;
use phoenixmldb_access::Caller;
use phoenixmldb_coordinator::documents::{DocumentInfo, GetManyRequest, Original};
use phoenixmldb_coordinator::{
    Coordinator, CoordinatorError, GetRequest, ListRequest, NewDocument, PutRequest, PutResult,
};
use phoenixmldb_proto::PublicError;
use phoenixmldb_proto::deadline::limit;
use phoenixmldb_proto::local::{Answer, Documents, Messages};
use phoenixmldb_proto::v1::document_service_server::DocumentService;
use phoenixmldb_proto::v1::{
    self, DeleteDocumentRequest, DeleteDocumentResponse, DocumentExistsRequest, DocumentExistsResponse,
    GetDocumentPiece, GetDocumentRequest, GetDocumentResponse, GetDocumentsRequest, GetDocumentsResponse,
    ListDocumentsRequest, ListDocumentsResponse, PutDocumentPiece, PutDocumentRequest, PutDocumentResponse,
    PutDocumentsRequest, PutDocumentsResponse,
};
use phoenixmldb_protocol::transport::Served;
use phoenixmldb_shard::Dates;
use phoenixmldb_store::EncodedDocument;
use phoenixmldb_types::clock::Clock;
use phoenixmldb_types::limits::{DOCUMENT_BYTES_MAX, PIECE_BYTES};
use phoenixmldb_types::{Author, Timestamp};
use std::sync::Arc;
use tokio::sync::Semaphore;
use tokio::time::Instant;
use tonic::{Request, Response, Status, Streaming};

pub struct DocumentRpc {
    coordinator: Coordinator,
    clock: Arc<dyn Clock>,
    counters: Arc<NodeCounters>,
    uploads: Arc<Semaphore>,
}

type GetPieces = BoxStream<'static, Result<GetDocumentPiece, Status>>;

fn put_from_wire(request: &PutDocumentRequest) -> Result<PutRequest<'_>, Status> {
    Ok(PutRequest {
        container: &request.container,
        name: &request.name,
        content: &request.content,
        media_type: media_type_from_wire(&request.media_type)?,
        content_type: super::wire::content_type_from_wire(&request.content_type, &request.media_type)?,
        overwrite: request.overwrite.unwrap_or(true),
        if_version: request.if_version,
        stamp: session_stamp(request.write_id.clone())?,
        metadata: request.metadata.clone().map(metadata_from_wire).transpose()?,
        label: label_from_wire(request.label.as_deref())?,
    })
}

/// A backup has the creation only in milliseconds. Within that of the version, the version is the first one.
pub(super) fn original_from_wire(original: &v1::OriginalVersion) -> Original {
    let version = Timestamp(original.version);
    let is_first = original.created_ms == 0 || original.created_ms >= version.ms();
    let dates = Dates { version, created: if is_first { version } else { Timestamp::from_ms(original.created_ms) } };
    Original { dates, author: original.author.as_ref().and_then(|author| Author::new(&author.id, &author.name)) }
}

fn for_put(coordinator: &Coordinator, request: &PutDocumentRequest) -> Coordinator {
    coordinator.verbatim_if(request.verbatim).with_original(request.original.as_ref().map(original_from_wire))
}

pub(super) fn new_document_from_wire(document: &v1::NewDocument) -> Result<NewDocument<'_>, Status> {
    let v1::NewDocument { name, content, metadata, media_type, label } = document;
    let metadata = metadata.clone().map(metadata_from_wire).transpose()?;
    Ok(NewDocument {
        name,
        content,
        media_type: media_type_from_wire(media_type)?,
        metadata,
        label: label_from_wire(label.as_deref())?,
    })
}

pub(super) fn results_to_wire(results: Vec<PutResult>, caller: &Caller) -> Response<PutDocumentsResponse> {
    let result = |result: PutResult| match result {
        Ok(info) => v1::PutResult { document: Some(document_to_wire(info, caller)), ..v1::PutResult::default() },
        Err(error) => {
            let public = public_error(&error);
            let violations = public.violations();
            let PublicError { code, message, help, .. } = public;
            v1::PutResult { document: None, code: code.name().to_owned(), message, help, violations }
        }
    };
    Response::new(PutDocumentsResponse { results: results.into_iter().map(result).collect() })
}

/// The calls that store a batch.
#[derive(Clone, Copy, PartialEq, Eq)]
enum BatchKind {
    Put,
    Create,
    Restore,
}

fn put_response(info: DocumentInfo, caller: &Caller) -> Response<PutDocumentResponse> {
    let created = info.stored.created == info.stored.version;
    Response::new(PutDocumentResponse { document: Some(document_to_wire(info, caller)), created })
}

impl DocumentRpc {
    /// `clock` tells how old a stale answer is.
    #[must_use]
    pub fn new(coordinator: Coordinator, clock: Arc<dyn Clock>, counters: Arc<NodeCounters>) -> Self {
        Self { coordinator, clock, counters, uploads: Arc::new(Semaphore::new(UPLOADS_MAX)) }
    }

    /// Counts stale reads, and tells the client how its read was served.
    fn read_info(&self, served: &Served) -> Option<v1::ReadInfo> {
        if served.stale {
            increment(&self.counters.stale_reads);
        }
        Some(read_info(served, self.clock.wall_ms()))
    }
}

/// The calls. The methods of the trait below count them.
impl DocumentRpc {
    async fn put(&self, request: Request<PutDocumentRequest>) -> Result<Response<PutDocumentResponse>, Status> {
        note_document(&request, |asked| (&asked.container, &asked.name));
        let (limit, coordinator) = (limit(&request), for_caller(&self.coordinator, &request)?);
        let request = request.into_inner();
        let bytes = request.content.len();
        if bytes as u64 > write_bytes_max() / WHOLE_PUTS_MIN && bytes <= DOCUMENT_BYTES_MAX {
            // Stored in pieces, the document is in memory once instead of many times.
            let _reservation = self.counters.reserve_put_memory(bytes as u64 + UPLOAD_MEMORY_BYTES)?;
            let text = request.content.clone();
            let piece = move |from: usize| Ok(text[from..bytes.min(from + PIECE_BYTES)].to_vec());
            let pieces = futures::stream::iter((0..bytes).step_by(PIECE_BYTES).map(piece)).boxed();
            let uploader = for_put(&coordinator, &request);
            let info = uploader.put_document_stream(put_from_wire(&request)?, pieces, limit).await.map_err(status)?;
            return Ok(put_response(info, coordinator.caller()));
        }
        let _reservation = self.counters.reserve_put(bytes)?;
        let info =
            for_put(&coordinator, &request).put_document(put_from_wire(&request)?, limit).await.map_err(status)?;
        Ok(put_response(info, coordinator.caller()))
    }

    async fn put_stream(
        &self,
        request: Request<Messages<PutDocumentPiece>>,
    ) -> Result<Response<PutDocumentResponse>, Status> {
        let (limit, coordinator) = (limit(&request), for_caller(&self.coordinator, &request)?);
        let mut messages = request.into_inner();
        let mut first = next_piece(&mut messages).await.map_err(status)?;
        let put = first.put.take().filter(|put| put.content.is_empty());
        let put = put.ok_or_else(|| {
            invalid("put", "the first message must set put, and content must be sent outside that field")
        })?;
        coordinator.call().note_document(&put.container, &put.name);
        let busy = |_| {
            status(CoordinatorError::Overloaded {
                what: format!("{UPLOADS_MAX} streaming uploads are already in progress on this node"),
            })
        };
        let _reservation = self.counters.reserve_put_memory(UPLOAD_MEMORY_BYTES)?;
        let pieces = text_of(first, messages, self.uploads.clone().try_acquire_owned().map_err(busy)?);
        let info = Box::pin(for_put(&coordinator, &put).put_document_stream(put_from_wire(&put)?, pieces, limit))
            .await
            .map_err(status)?;
        Ok(put_response(info, coordinator.caller()))
    }

    async fn put_all(
        &self,
        request: Request<PutDocumentsRequest>,
        kind: BatchKind,
    ) -> Result<Response<PutDocumentsResponse>, Status> {
        for at in 0..request.get_ref().documents.len() {
            note_document(&request, |asked| (&asked.container, &asked.documents[at].name));
        }
        let (limit, coordinator) = (limit(&request), for_caller(&self.coordinator, &request)?);
        let request = request.into_inner();
        let _reservation =
            self.counters.reserve_put(request.documents.iter().map(|document| document.content.len()).sum())?;
        let documents = request.documents.iter().map(new_document_from_wire).collect::<Result<Vec<_>, _>>()?;
        let stamp = session_stamp(request.write_id.clone())?;
        let coordinator = coordinator.verbatim_if(kind == BatchKind::Restore);
        let results = match kind {
            BatchKind::Put => coordinator.put_documents(&request.container, &documents, stamp, limit).await,
            BatchKind::Create | BatchKind::Restore => {
                coordinator.create_documents(&request.container, &documents, stamp, limit).await
            }
        };
        results.map(|results| results_to_wire(results, coordinator.caller())).map_err(status)
    }

    async fn get(&self, request: Request<GetDocumentRequest>) -> Result<Response<GetDocumentResponse>, Status> {
        if request.get_ref().range.is_some() {
            return Err(invalid("range", "is not supported by GetDocument; use GetDocumentStream"));
        }
        let (head, (info, content)) = self.find(request).await?;
        let text = text_as(&content, &format!("{}/{}", info.container, info.stored.name), head.format())?;
        Ok(Response::new(GetDocumentResponse { content: text.into(), ..head }))
    }

    async fn get_all(&self, request: Request<GetDocumentsRequest>) -> Result<Response<GetDocumentsResponse>, Status> {
        for at in 0..request.get_ref().names.len() {
            note_document(&request, |asked| (&asked.container, &asked.names[at]));
        }
        let limit = limit(&request);
        let coordinator = for_caller(&self.coordinator, &request)?;
        let GetDocumentsRequest { container, names, consistency, at_timestamp } = request.into_inner();
        let consistency = consistency_from_wire(consistency, &coordinator)?;
        let asked = GetManyRequest { container: &container, names: &names, consistency, at: at_timestamp };
        let (entries, served) = coordinator.get_documents(asked, limit).await.map_err(status)?;
        Ok(Response::new(GetDocumentsResponse {
            read: self.read_info(&served),
            ..batch_response(names, entries, coordinator.caller())
        }))
    }

    async fn get_stream(
        &self,
        request: Request<GetDocumentRequest>,
        may_inline: bool,
    ) -> Result<Response<GetPieces>, Status> {
        let (deadline, coordinator) = (Instant::now() + limit(&request), for_caller(&self.coordinator, &request)?);
        let range = request.get_ref().range.unwrap_or_default();
        let (head, document) = self.find(request).await?;
        let (info, content) = &document;
        if may_inline && content.is_whole() && content.encoded_bytes() <= INLINE_DOCUMENT_BYTES_MAX {
            let content = text_as(content, info.stored.name.as_str(), head.format())?.into();
            let head = Some(GetDocumentResponse { content, ..head });
            let only = GetDocumentPiece { head, is_last: true, ..GetDocumentPiece::default() };
            return Ok(Response::new(futures::stream::iter([Ok(only)]).boxed()));
        }
        if head.format() == v1::DocumentFormat::Binary {
            return Ok(Response::new(binary_pieces_of(coordinator, head, document, range, deadline)));
        }
        pieces_of(coordinator, head, document, deadline).map(Response::new)
    }

    /// The answer to a get without its text, and the document.
    async fn find(
        &self,
        request: Request<GetDocumentRequest>,
    ) -> Result<(GetDocumentResponse, (DocumentInfo, EncodedDocument)), Status> {
        note_document(&request, |asked| (&asked.container, &asked.name));
        let (limit, coordinator) = (limit(&request), for_caller(&self.coordinator, &request)?);
        let request = request.into_inner();
        let how = consistency_from_wire(request.consistency, &coordinator)?;
        let asked = GetRequest {
            container: &request.container,
            name: &request.name,
            shard_key: request.shard_key.as_deref(),
            consistency: how,
            at: request.at_timestamp,
            with_content: true,
        };
        let answer = match request.range {
            Some(_) => coordinator.get_document_beginning(asked, limit).await,
            None => coordinator.get_document_with(asked, limit).await,
        };
        let answer = answer.map_err(status)?;
        let Some((info, Some(content))) = answer.document else {
            let (container, document) = (request.container, request.name);
            let mut refusal = public_error(&CoordinatorError::DocumentNotFound { container, document });
            if request.at_timestamp.is_some() {
                refusal.message.push_str(" at the requested time");
                refusal.help = "list its versions: phoenixmldb-cluster history CONTAINER NAME".to_owned();
            }
            let Some(read) = self.read_info(&answer.served).filter(|_| answer.served.stale) else {
                return Err(refusal.into());
            };
            // The document may exist on replicas that this node cannot reach.
            let message = format!("{}, as of {} ms ago (stale read)", refusal.message, read.age_ms);
            let refusal = PublicError { message, ..refusal };
            return Err(refusal.with("consistency", "stale").with("age_ms", read.age_ms).into());
        };
        let wanted = format_from_wire(request.format)?;
        let name = format!("{}/{}", request.container, request.name);
        let (format, metadata) = (text_format(&content, &name, wanted)?.into(), Some(metadata_to_wire(&content)));
        let (document, read) =
            (Some(document_to_wire(info.clone(), coordinator.caller())), self.read_info(&answer.served));
        Ok((
            GetDocumentResponse { document, read, format, metadata, ..GetDocumentResponse::default() },
            (info, content),
        ))
    }

    async fn exists(
        &self,
        request: Request<DocumentExistsRequest>,
    ) -> Result<Response<DocumentExistsResponse>, Status> {
        note_document(&request, |asked| (&asked.container, &asked.name));
        let (limit, coordinator) = (limit(&request), for_caller(&self.coordinator, &request)?);
        let request = request.into_inner();
        let how = consistency_from_wire(request.consistency, &coordinator)?;
        let asked = GetRequest {
            container: &request.container,
            name: &request.name,
            shard_key: request.shard_key.as_deref(),
            consistency: how,
            at: None,
            with_content: false,
        };
        let answer = coordinator.get_document_with(asked, limit).await.map_err(status)?;
        let read = self.read_info(&answer.served);
        let document = answer.document.map(|(info, _)| document_to_wire(info, coordinator.caller()));
        Ok(Response::new(DocumentExistsResponse { exists: document.is_some(), read, document }))
    }

    async fn delete(
        &self,
        request: Request<DeleteDocumentRequest>,
    ) -> Result<Response<DeleteDocumentResponse>, Status> {
        note_document(&request, |asked| (&asked.container, &asked.name));
        let (limit, coordinator) = (limit(&request), for_caller(&self.coordinator, &request)?);
        let request = request.into_inner();
        let stamp = session_stamp(request.write_id)?;
        let (container, name) = (&request.container, &request.name);
        let answer =
            coordinator.delete_document(container, name, request.if_version, request.if_exists, stamp, limit).await;
        let (deleted, version) = answer.map_err(status)?;
        Ok(Response::new(DeleteDocumentResponse { deleted, version: version.0 }))
    }

    async fn list(&self, request: Request<ListDocumentsRequest>) -> Result<Response<ListDocumentsResponse>, Status> {
        let (limit, coordinator) = (limit(&request), for_caller(&self.coordinator, &request)?);
        // Set only by the task that writes a volume of a backup.
        let range = request.extensions().get::<phoenixmldb_types::HashRange>().copied();
        let request = request.into_inner();
        let map = coordinator.router().map().map_err(status)?;
        let asked = ListRequest {
            range,
            container: &request.container,
            prefix: &request.prefix,
            delimiter: &request.delimiter,
            count: request.page_size,
            token: page_token::unbind(&request.page_token, map.lineage())?,
            consistency: consistency_from_wire(request.consistency, &coordinator)?,
            at: request.at_timestamp,
        };
        let listed = coordinator.list_documents(asked, limit).await;
        let listed = listed.map_err(status)?;
        Ok(Response::new(ListDocumentsResponse {
            documents: listed.documents.into_iter().map(|info| document_to_wire(info, coordinator.caller())).collect(),
            folders: listed.folders,
            next_page_token: page_token::bind(listed.next, map.lineage()),
            read: self.read_info(&listed.served),
        }))
    }
}

impl Documents for DocumentRpc {
    fn put_pieces(&self, request: Request<Messages<PutDocumentPiece>>) -> Answer<'_, PutDocumentResponse> {
        Box::pin(self.counters.observe(Method::Put, self.put_stream(request)))
    }

    fn get_pieces(&self, request: Request<GetDocumentRequest>) -> Answer<'_, GetPieces> {
        let may_inline = request.get_ref().range.is_none();
        Box::pin(self.counters.observe(Method::Get, self.get_stream(request, may_inline)))
    }
}

#[phoenixmldb_types::boxed]
impl DocumentService for DocumentRpc {
    type GetDocumentStreamStream = GetPieces;

    async fn put_document(
        &self,
        request: Request<PutDocumentRequest>,
    ) -> Result<Response<PutDocumentResponse>, Status> {
        self.counters.observe(Method::Put, self.put(request)).await
    }

    async fn put_documents(
        &self,
        request: Request<PutDocumentsRequest>,
    ) -> Result<Response<PutDocumentsResponse>, Status> {
        self.counters.observe(Method::Put, self.put_all(request, BatchKind::Put)).await
    }

    async fn create_documents(
        &self,
        request: Request<PutDocumentsRequest>,
    ) -> Result<Response<PutDocumentsResponse>, Status> {
        self.counters.observe(Method::Put, self.put_all(request, BatchKind::Create)).await
    }

    async fn restore_documents(
        &self,
        request: Request<PutDocumentsRequest>,
    ) -> Result<Response<PutDocumentsResponse>, Status> {
        self.counters.observe(Method::Put, self.put_all(request, BatchKind::Restore)).await
    }

    async fn get_document(
        &self,
        request: Request<GetDocumentRequest>,
    ) -> Result<Response<GetDocumentResponse>, Status> {
        self.counters.observe(Method::Get, self.get(request)).await
    }

    async fn get_documents(
        &self,
        request: Request<GetDocumentsRequest>,
    ) -> Result<Response<GetDocumentsResponse>, Status> {
        self.counters.observe(Method::Get, self.get_all(request)).await
    }

    async fn put_document_stream(
        &self,
        request: Request<Streaming<PutDocumentPiece>>,
    ) -> Result<Response<PutDocumentResponse>, Status> {
        self.put_pieces(request.map(StreamExt::boxed)).await
    }

    async fn get_document_stream(&self, request: Request<GetDocumentRequest>) -> Result<Response<GetPieces>, Status> {
        self.counters.observe(Method::Get, self.get_stream(request, false)).await
    }

    async fn document_exists(
        &self,
        request: Request<DocumentExistsRequest>,
    ) -> Result<Response<DocumentExistsResponse>, Status> {
        self.counters.observe(Method::Exists, self.exists(request)).await
    }

    async fn delete_document(
        &self,
        request: Request<DeleteDocumentRequest>,
    ) -> Result<Response<DeleteDocumentResponse>, Status> {
        self.counters.observe(Method::Delete, self.delete(request)).await
    }

    async fn list_documents(
        &self,
        request: Request<ListDocumentsRequest>,
    ) -> Result<Response<ListDocumentsResponse>, Status> {
        self.counters.observe(Method::List, self.list(request)).await
    }
}
