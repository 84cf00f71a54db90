//! Turns the result of an endpoint into its response: the head that it sets, and a body of text or bytes.

use super::definition::{Serialization, essence};
use crate::conditions::{check_read_by_own_tag, check_read_by_tag};
use crate::context::Context;
use crate::gzip::OwnTag;
use crate::item_joiner::ItemJoiner;
use crate::media::JSON;
use crate::results::{Format, Messages, ResultWriter, query_problem};
use crate::{binary, write_id};
use axum::http::{HeaderName, HeaderValue, StatusCode, header};
use axum::response::{IntoResponse, Response};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use futures::StreamExt;
use phoenixmldb_proto::problem::Problem;
use phoenixmldb_proto::v1::{DocumentInfo, ExecuteResponse, ResultItem};
use phoenixmldb_types::{Code, MediaType};
use phoenixmldb_xdm::{Atomic, AtomicType};
use phoenixmldb_xquery::web_response::{RESPONSE_KIND, ResponseHead, is_json_document};

/// They describe the connection or the bytes as they are sent, which only the server knows.
const RESERVED_HEADERS: [&str; 8] =
    ["connection", "content-length", "keep-alive", "proxy-connection", "te", "trailer", "transfer-encoding", "upgrade"];

pub(crate) struct Output {
    pub(crate) serialization: Serialization,
    /// The caller has asked for CSV instead.
    pub(crate) is_csv: bool,
    pub(crate) is_function: bool,
    pub(crate) is_basex: bool,
    /// The result is that of a committed update, and is in memory.
    pub(crate) is_committed: bool,
    /// The status unless the result sets one.
    pub(crate) status: Option<StatusCode>,
}

fn first_kind(message: &ExecuteResponse) -> Option<&str> {
    let packed = || Some(message.packed.as_ref()?.runs.first()?.kind.as_str());
    message.items.first().map(|item| item.kind.as_str()).or_else(packed)
}

fn items_of(message: &mut ExecuteResponse) -> Vec<ResultItem> {
    let Some(packed) = message.packed.take() else { return std::mem::take(&mut message.items) };
    let mut rest = &packed.text[..];
    let runs = packed.runs.iter().flat_map(|run| std::iter::repeat_n(run, run.items as usize));
    let items = runs.zip(&packed.lengths).map(|(run, length)| {
        let text = rest.split_off(..*length as usize).unwrap_or_default();
        let text = String::from_utf8_lossy(text).into_owned();
        ResultItem { text, kind: run.kind.clone(), document: run.document.clone(), form: None }
    });
    items.collect()
}

async fn next(messages: &mut Messages) -> Result<ExecuteResponse, Problem> {
    let message = messages.next().await;
    message.ok_or_else(|| Problem::new(Code::Internal, "the result of the query is incomplete"))?.map_err(query_problem)
}

fn is_binary(kind: &str) -> bool {
    matches!(kind, "xs:base64Binary" | "xs:hexBinary")
}

fn bytes_of(item: ResultItem) -> Vec<u8> {
    let base64 = match item.kind.as_str() {
        "xs:base64Binary" => Some(item.text.as_str().into()),
        "xs:hexBinary" => {
            let cast = |value: Atomic, target| value.cast_as(target, &|_| None).ok();
            let hex = cast(Atomic::string(item.text.as_str()), AtomicType::HexBinary);
            hex.and_then(|hex| cast(hex, AtomicType::Base64Binary)).map(|base64| base64.to_str())
        }
        _ => None,
    };
    base64.and_then(|text| STANDARD.decode(text.as_str()).ok()).unwrap_or_else(|| item.text.into_bytes())
}

/// Whether a browser shows content of this type without running anything in it.
fn is_inert(media_type: &str) -> bool {
    let essence = essence(media_type).to_ascii_lowercase();
    let is_media = ["image/", "audio/", "video/"].iter().any(|kind| essence.starts_with(kind));
    essence == "application/pdf" || is_media && !essence.ends_with("xml")
}

/// Lets the API compress a whole text, which it does not do for responses that offer ranges.
pub(crate) fn allow_compression(response: &mut Response, media_type: &str) {
    let is_text = media_type.starts_with("text/") || ["xml", "json"].iter().any(|it| essence(media_type).ends_with(it));
    if is_text && response.status() == StatusCode::OK {
        response.headers_mut().remove(header::ACCEPT_RANGES);
        response.headers_mut().remove(header::CONTENT_LENGTH);
    }
}

impl Output {
    /// The bytes of all items, with an entity tag and ranges if they are the current state of a resource.
    async fn bytes(
        &self,
        context: &Context,
        head: &ResponseHead,
        mut message: ExecuteResponse,
        mut messages: Messages,
    ) -> Result<Response, Problem> {
        let mut items = items_of(&mut message);
        while message.summary.is_none() {
            message = next(&mut messages).await?;
            items.extend(items_of(&mut message));
        }
        // The audit log records a query as cancelled unless its stream is read to the end.
        messages.next().await.transpose()?;
        let of_header = head.header("content-type").map(str::to_owned);
        let of_document = items.first().map(|item| item.document.clone()).filter(|it| MediaType::parse(it).is_ok());
        let media_type = of_header.or(self.serialization.media_type.clone()).or(of_document);
        let media_type = media_type.unwrap_or_else(|| MediaType::UNKNOWN.to_owned());
        let bytes = Bytes::from(items.into_iter().map(bytes_of).collect::<Vec<_>>().concat());
        let mut response = Response::default();
        let mut range = None;
        if context.method.is_safe() && self.status.is_none() && head.status.is_none_or(|status| status == 200) {
            let range_applies = if let Some(tag) = head.header("etag") {
                check_read_by_own_tag(context, &mut response, tag)?;
                context.headers.get(header::IF_RANGE).is_none_or(|wanted| wanted == tag && !tag.starts_with("W/"))
            } else {
                let tag = write_id::digest([&bytes])[..8].iter().fold(0, |tag, byte| tag << 8 | u64::from(*byte));
                check_read_by_tag(context, &mut response, tag)?;
                binary::range_applies(&context.headers, tag)
            };
            range = binary::requested_range(context).filter(|_| range_applies);
        }
        let info = DocumentInfo { bytes: bytes.len() as u64, media_type, ..DocumentInfo::default() };
        let part = binary::describe(&mut response, &info, range);
        // The bytes may be a visitor's upload, so they stay in their sandbox. A browser shows no PDF in one.
        if is_inert(&info.media_type) {
            response.headers_mut().remove(header::CONTENT_SECURITY_POLICY);
        }
        // With one tag for both forms, a client could resume a compressed download with a range of the plain bytes.
        if head.header("etag").is_none() {
            allow_compression(&mut response, &info.media_type);
        }
        *response.body_mut() = bytes.slice(part.start as usize..part.end as usize).into();
        Ok(response)
    }

    async fn text(
        &self,
        head: Option<&ResponseHead>,
        mut first: ExecuteResponse,
        rest: Messages,
    ) -> Result<Response, Problem> {
        let mut writer = ResultWriter::new(if self.is_csv { Format::Csv } else { Format::Text });
        writer.omits_last_line_end =
            self.is_function && !self.is_csv && self.serialization.method.as_deref() != Some("csv");
        let Serialization { method, media_type, .. } = &self.serialization;
        if !self.is_csv {
            self.serialization.content_type().clone_into(&mut writer.text_media_type);
            let sent_type = head.and_then(|head| head.header("content-type")).unwrap_or(&writer.text_media_type);
            writer.joiner = ItemJoiner::new(method.as_deref(), sent_type, self.is_function);
            if self.is_basex && method.is_none() {
                writer.joiner = std::mem::take(&mut writer.joiner).without_escapes();
            }
            let is_json = is_json_document(method.as_deref().unwrap_or_default(), media_type.as_deref());
            if is_json && head.is_none() && first_kind(&first).is_none() {
                first.items.push(ResultItem { text: "null".to_owned(), kind: JSON.to_owned(), ..Default::default() });
            }
        }
        let messages = futures::stream::iter([Ok(first)]).chain(rest).boxed();
        if self.is_committed {
            writer.respond_after(usize::MAX, messages).await
        } else {
            writer.respond(messages).await
        }
    }

    pub(crate) async fn respond(mut self, context: &Context, mut messages: Messages) -> Result<Response, Problem> {
        let mut first = next(&mut messages).await?;
        let mut head = None;
        if first_kind(&first) == Some(RESPONSE_KIND) {
            first.items = items_of(&mut first);
            head = Some(ResponseHead::from_text(&first.items.remove(0).text));
            if first.items.is_empty() && first.summary.is_none() {
                first = next(&mut messages).await?;
            }
        }
        let has_head = head.is_some();
        let head = head.unwrap_or_default();
        self.serialization.method = head.method.clone().or(self.serialization.method);
        self.serialization.media_type = head.media_type.as_deref().map(essence).or(self.serialization.media_type);
        let writes_text = self.is_csv || self.serialization.method.as_ref().is_some_and(|method| method != "xml");
        // Main modules have always written binary values, such as hashes, as text. They must show that they mean bytes.
        let is_of_document = first
            .items
            .first()
            .map(|item| &item.document)
            .or(first.packed.as_ref().and_then(|packed| Some(&packed.runs.first()?.document)))
            .is_some_and(|source| !source.is_empty());
        let declares_bytes = self.serialization.media_type.as_ref().is_some_and(|it| !it.starts_with("text/"));
        let writes_text = writes_text || !(self.is_function || has_head || is_of_document || declares_bytes);
        let mut response = match first_kind(&first) {
            None if self.is_committed && !has_head && !self.is_basex => StatusCode::NO_CONTENT.into_response(),
            Some(kind) if is_binary(kind) && !writes_text => self.bytes(context, &head, first, messages).await?,
            _ => self.text(has_head.then_some(&head), first, messages).await?,
        };
        let chosen = head.status.and_then(|status| StatusCode::from_u16(status).ok());
        // A range has its own status, which a head with 200 does not mean to replace.
        if let Some(status) = chosen.or(self.status).filter(|status| *status != StatusCode::OK) {
            *response.status_mut() = status;
        }
        set_headers(&mut response, &head);
        if head.header("etag").is_some() {
            response.extensions_mut().insert(OwnTag);
        }
        Ok(response)
    }
}

/// The headers of the head replace the defaults of the same names.
fn set_headers(response: &mut Response, head: &ResponseHead) {
    let allowed = head
        .headers
        .iter()
        .filter(|(name, _)| !RESERVED_HEADERS.contains(&name.as_str()) && !name.starts_with("phoenixml-"));
    let parsed = allowed.filter_map(|(name, value)| {
        let charset = response.headers().get(header::CONTENT_TYPE).and_then(|it| it.to_str().ok()?.split_once(';'));
        // Without its encoding, a browser would guess.
        let value = match charset.filter(|_| name == "content-type" && !value.contains(';')) {
            Some((_, charset)) => format!("{value};{charset}"),
            None => value.clone(),
        };
        Some((HeaderName::try_from(name).ok()?, HeaderValue::from_bytes(value.as_bytes()).ok()?))
    });
    let mut headers = axum::http::HeaderMap::new();
    for (name, value) in parsed.collect::<Vec<_>>() {
        // The limit on the size of a head keeps it below the capacity of the map.
        drop(headers.try_append(name, value));
    }
    response.headers_mut().extend(headers);
}
