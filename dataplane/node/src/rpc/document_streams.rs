//! Turns the messages of a stream into the text of a document, and a document into messages.

use super::wire::unwritable;
use crate::error::status;
use crate::limits::UPLOAD_SILENCE_MS_MAX;
use bytes::Bytes;
use futures::stream::BoxStream;
use futures::{StreamExt, TryStreamExt};
use phoenixmldb_coordinator::documents::{DocumentInfo, Pieces};
use phoenixmldb_coordinator::{Coordinator, CoordinatorError};
use phoenixmldb_proto::local::Messages;
use phoenixmldb_proto::v1::{ByteRange, DocumentFormat, GetDocumentPiece, GetDocumentResponse, PutDocumentPiece};
use phoenixmldb_runtime::blocking::run_blocking;
use phoenixmldb_store::text::TextWriter;
use phoenixmldb_store::{EncodedDocument, binary};
use phoenixmldb_types::limits::PIECE_BYTES;
use std::time::Duration;
use tokio::sync::OwnedSemaphorePermit;
use tokio::time::Instant;
use tonic::Status;

/// The next message of a put. Error: the client stands still, or has gone before its last piece.
pub(super) async fn next_piece(
    messages: &mut Messages<PutDocumentPiece>,
) -> Result<PutDocumentPiece, CoordinatorError> {
    let limit = Duration::from_millis(UPLOAD_SILENCE_MS_MAX);
    let cut_off =
        |why: String| CoordinatorError::Field { field: "content", rule: format!("{why}; nothing was stored") };
    match tokio::time::timeout(limit, messages.try_next()).await {
        Ok(Ok(Some(piece))) => Ok(piece),
        Ok(Ok(None)) => Err(cut_off("the stream ended before a message with is_last".to_owned())),
        Ok(Err(status)) => Err(cut_off(format!("the stream was interrupted: {}", status.message()))),
        Err(_) => Err(cut_off(format!("no message was received for {} s", limit.as_secs()))),
    }
}

/// The text of a put, of which the first message has been read. The stream keeps its place among those of the node until it is dropped.
pub(super) fn text_of(
    first: PutDocumentPiece,
    rest: Messages<PutDocumentPiece>,
    place: OwnedSemaphorePermit,
) -> Pieces {
    let rest = futures::stream::try_unfold((rest, first.is_last, place), |(mut rest, has_ended, place)| async move {
        if has_ended {
            return Ok(None);
        }
        let piece = next_piece(&mut rest).await?;
        Ok(Some((Vec::from(piece.content), (rest, piece.is_last, place))))
    });
    futures::stream::iter([Ok(Vec::from(first.content))]).chain(rest).boxed()
}

/// A document whose blocks are fetched and written as its reader asks for more.
struct Download {
    coordinator: Coordinator,
    info: DocumentInfo,
    content: EncodedDocument,
    writer: TextWriter,
    next_block: usize,
    deadline: Instant,
}

/// The messages of a get. `head` says in which format.
pub(super) fn pieces_of(
    coordinator: Coordinator,
    head: GetDocumentResponse,
    (info, content): (DocumentInfo, EncodedDocument),
    deadline: Instant,
) -> Result<BoxStream<'static, Result<GetDocumentPiece, Status>>, Status> {
    let writer = TextWriter::new(&content, head.format() == DocumentFormat::Json).map_err(unwritable)?;
    let download = Download { coordinator, info, content, writer, next_block: 0, deadline };
    let texts = futures::stream::try_unfold(download, |mut download| async move {
        let Download { coordinator, info, content, writer, next_block, deadline } = &mut download;
        if *next_block == content.blocks.len() {
            return Ok::<_, Status>(None);
        }
        let blocks = coordinator.blocks_from(info, content, *next_block, *deadline).await.map_err(status)?;
        *next_block += blocks.len();
        let text = run_blocking(blocks.iter().map(Vec::len).sum(), || writer.write(&blocks)).map_err(unwritable)?;
        Ok(Some((futures::stream::iter(cut(text).into_iter().map(Ok::<_, Status>)), download)))
    });
    Ok(framed(head, texts.try_flatten().boxed()))
}

/// The messages of a get of a binary document. Only the blocks within the range are fetched.
pub(super) fn binary_pieces_of(
    coordinator: Coordinator,
    head: GetDocumentResponse,
    (info, mut content): (DocumentInfo, EncodedDocument),
    range: ByteRange,
    deadline: Instant,
) -> BoxStream<'static, Result<GetDocumentPiece, Status>> {
    let range = range.within(content.text_bytes);
    let first = binary::place_of(range.start);
    content.blocks.truncate(if range.is_empty() { 0 } else { binary::place_of(range.end - 1) + 1 });
    let state = (coordinator, info, content, range, first);
    let pieces = futures::stream::try_unfold(state, move |(coordinator, info, content, range, place)| async move {
        if place >= content.blocks.len() {
            return Ok::<_, Status>(None);
        }
        let blocks = coordinator.blocks_from(&info, &content, place, deadline).await.map_err(status)?;
        let bytes = run_blocking(blocks.iter().map(Vec::len).sum(), || binary::read(&blocks, place, &range));
        let bytes = Bytes::from(bytes.map_err(|error| unwritable(error.into()))?);
        let piece = |chunk: &[u8]| GetDocumentPiece { content: bytes.slice_ref(chunk), ..GetDocumentPiece::default() };
        let pieces: Vec<Result<GetDocumentPiece, Status>> = bytes.chunks(PIECE_BYTES).map(piece).map(Ok).collect();
        Ok(Some((futures::stream::iter(pieces), (coordinator, info, content, range, place + blocks.len()))))
    });
    framed(head, pieces.try_flatten().boxed())
}

fn framed(
    head: GetDocumentResponse,
    content: BoxStream<'static, Result<GetDocumentPiece, Status>>,
) -> BoxStream<'static, Result<GetDocumentPiece, Status>> {
    let first = GetDocumentPiece { head: Some(head), ..GetDocumentPiece::default() };
    let last = GetDocumentPiece { is_last: true, ..GetDocumentPiece::default() };
    // An error ends the call, so that the last piece is not sent after one.
    futures::stream::iter([Ok(first)]).chain(content).chain(futures::stream::iter([Ok(last)])).boxed()
}

fn cut(text: String) -> Vec<GetDocumentPiece> {
    let (mut ends, mut end) = (Vec::new(), 0);
    while end < text.len() {
        end = text.floor_char_boundary(end + PIECE_BYTES);
        ends.push(end);
    }
    let (text, mut from) = (Bytes::from(text), 0);
    let piece =
        |end| GetDocumentPiece { content: text.slice(std::mem::replace(&mut from, end)..end), ..Default::default() };
    ends.into_iter().map(piece).collect()
}
