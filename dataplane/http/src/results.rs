//! Writes the result of a query as JSON, NDJSON, XML, text or CSV.
//!
//! The beginning is held back, so that most failures get a proper status. After that, the structured formats end with
//! the error, and text is aborted before its last chunk, which clients report as an incomplete response. HTTP/1.0 has no
//! chunks; see [`crate::spool`].

use crate::item_joiner::{ItemJoiner, Joined};
use crate::limits::HELD_BACK_BYTES;
use crate::media::{self, CSV, CSV_LINES, JSON, NDJSON, TEXT, XML};
use crate::spool::SelfDelimiting;
use crate::views;
use axum::body::Body;
use axum::http::{HeaderMap, HeaderValue, header};
use axum::response::Response;
use futures::StreamExt;
use futures::stream::BoxStream;
use phoenixmldb_proto::local::AdmittedMessages;
use phoenixmldb_proto::problem::Problem;
use phoenixmldb_proto::v1::{
    ExecuteResponse, OutputForm, PackedItems, QuerySummary, ReadInfo, TransactionExecuteResponse,
};
use phoenixmldb_types::Code;
use phoenixmldb_xdm::serialize::Parameters;
use serde::Serialize;
use serde_json::Value;
use tonic::Status;

pub(crate) type Messages = BoxStream<'static, Result<ExecuteResponse, Status>>;

pub(crate) fn of_transaction(messages: AdmittedMessages<TransactionExecuteResponse>) -> Messages {
    let convert = |message: TransactionExecuteResponse| ExecuteResponse {
        items: message.items,
        summary: message.summary,
        read: message.read,
        ..ExecuteResponse::default()
    };
    messages.map(move |message| message.map(convert)).boxed()
}

/// Replaces advice that names the flags of the command line.
pub(crate) fn with_http_advice(problem: Problem) -> Problem {
    if problem.error.code == Code::TooManyResults { problem.help("raise maxResults, or set limit") } else { problem }
}

pub(crate) fn query_problem(status: Status) -> Problem {
    with_http_advice(status.into())
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Format {
    Json,
    Ndjson,
    Xml,
    Text,
    Csv,
    /// Fragments of CSV in NDJSON, which has a place for a late error.
    CsvLines,
}

impl Format {
    pub(crate) fn negotiate(headers: &HeaderMap, is_json_request: bool) -> Result<Self, Problem> {
        let [first, second] = if is_json_request { [JSON, TEXT] } else { [TEXT, JSON] };
        Ok(match media::negotiate(headers, &[first, second, NDJSON, XML, CSV, CSV_LINES])? {
            JSON => Self::Json,
            NDJSON => Self::Ndjson,
            XML => Self::Xml,
            CSV => Self::Csv,
            CSV_LINES => Self::CsvLines,
            _ => Self::Text,
        })
    }

    /// The format for the method `csv`, which is CSV whatever else the request accepts.
    pub(crate) fn of_csv(headers: &HeaderMap) -> Self {
        let is_named = media::preferences(headers, header::ACCEPT).iter().any(|(range, _)| range == CSV_LINES);
        match media::negotiate(headers, &[CSV, CSV_LINES]) {
            Ok(CSV_LINES) if is_named => Self::CsvLines,
            _ => Self::Csv,
        }
    }

    pub(crate) fn is_csv(self) -> bool {
        matches!(self, Self::Csv | Self::CsvLines)
    }

    /// Whether the format has only the items, and no place for a summary or an error.
    fn is_plain(self) -> bool {
        matches!(self, Self::Text | Self::Csv)
    }
}

#[derive(Serialize)]
struct Item<'a> {
    kind: &'a str,
    text: &'a str,
    #[serde(skip_serializing_if = "str::is_empty")]
    types: &'a str,
    #[serde(skip_serializing_if = "str::is_empty")]
    document: &'a str,
}

impl<'a> Item<'a> {
    /// The kind of a map or array may be followed by the types of its values.
    fn new(kind: &'a str, text: &'a str, document: &'a str) -> Self {
        let (kind, types) = kind.split_once(' ').unwrap_or((kind, ""));
        Self { kind, text, types, document }
    }
}

fn escape_xml(text: &str, is_attribute: bool) -> String {
    let mut escaped = String::with_capacity(text.len());
    for character in text.chars() {
        match character {
            '<' => escaped.push_str("&lt;"),
            '>' => escaped.push_str("&gt;"),
            '&' => escaped.push_str("&amp;"),
            '"' if is_attribute => escaped.push_str("&quot;"),
            '\r' => escaped.push_str("&#13;"),
            '\t' | '\n' => escaped.push(character),
            '\0'..='\u{1F}' | '\u{FFFE}' | '\u{FFFF}' => escaped.push('\u{FFFD}'),
            _ => escaped.push(character),
        }
    }
    escaped
}

/// An object as an element: scalars become attributes, and objects become children.
fn xml_element(name: &str, object: &Value) -> String {
    let mut attributes = String::new();
    let mut children = String::new();
    for (member, value) in object.as_object().into_iter().flatten() {
        let text = match value {
            Value::Object(_) => {
                children += &xml_element(member, value);
                continue;
            }
            Value::Array(entries) if member == "shards" => {
                children.extend(entries.iter().map(|entry| xml_element("shard", entry)));
                continue;
            }
            Value::Array(entries) => entries.iter().map(Value::to_string).collect::<Vec<_>>().join(" "),
            Value::String(text) => text.clone(),
            scalar => scalar.to_string(),
        };
        attributes += &format!(" {member}=\"{}\"", escape_xml(&text, true));
    }
    if children.is_empty() {
        format!("<{name}{attributes}/>")
    } else {
        format!("<{name}{attributes}>{children}</{name}>")
    }
}

pub(crate) struct ResultWriter {
    format: Format,
    /// The media type of the text format.
    pub(crate) text_media_type: String,
    /// In the text format, line ends only separate the items.
    pub(crate) omits_last_line_end: bool,
    /// By default, it leaves the items of the text format as they are.
    pub(crate) joiner: ItemJoiner,
    /// Items that are still to be skipped.
    pub(crate) offset: u64,
    /// The items are serialized by the method `auto`, so nodes are well-formed XML.
    pub(crate) embeds_nodes: bool,
    /// The summary has no entry for each shard. Together they are longer than the result of a lookup.
    pub(crate) omits_shards: bool,
    pub(crate) commit_timestamp: Option<u64>,
    /// The separator and the encoding that the query declares for the text format.
    form: Option<Box<Parameters>>,
    read: Option<ReadInfo>,
    written: u64,
    /// An item or a CSV header has been written in the declared form.
    has_text: bool,
    buffer: Vec<u8>,
}

impl ResultWriter {
    pub(crate) fn new(format: Format) -> Self {
        let opening = match format {
            Format::Json => "{\"items\":[",
            Format::Xml => "<results>\n",
            Format::Ndjson | Format::Text | Format::Csv | Format::CsvLines => "",
        };
        Self {
            format,
            text_media_type: if format == Format::Csv { CSV } else { TEXT }.to_owned(),
            omits_last_line_end: false,
            joiner: ItemJoiner::default(),
            offset: 0,
            embeds_nodes: false,
            omits_shards: false,
            commit_timestamp: None,
            form: None,
            read: None,
            written: 0,
            has_text: false,
            buffer: opening.into(),
        }
    }

    fn push(&mut self, text: &str) {
        self.buffer.extend_from_slice(text.as_bytes());
    }

    fn follow(&mut self, form: Option<OutputForm>) {
        if let Some(OutputForm { item_separator, encoding, byte_order_mark, header }) = form {
            let item_separator = item_separator.as_deref().map(Into::into);
            self.form =
                Some(Box::new(Parameters { item_separator, encoding, byte_order_mark, ..Parameters::default() }));
            if let Some(header) = header.filter(|_| self.format.is_plain() || self.format.is_csv()) {
                self.write_text(&header, false);
            }
        }
    }

    fn write_fragment(&mut self, text: String, is_first: bool) {
        match &self.form {
            form if self.format == Format::CsvLines => {
                let has_mark = is_first && form.as_ref().is_some_and(|form| form.byte_order_mark);
                let text = if has_mark { format!("\u{FEFF}{text}") } else { text };
                self.push(&format!("{{\"text\":{}}}\n", Value::String(text)));
            }
            Some(form) => self.buffer.extend(form.encode(text, is_first)),
            None => self.push(&text),
        }
    }

    fn write_text(&mut self, text: &str, is_adjacent: bool) {
        if self.form.is_none() && self.format.is_plain() && !self.omits_last_line_end {
            self.push(text);
            return self.push("\n");
        }
        let is_first = !std::mem::replace(&mut self.has_text, true);
        let declared = self.form.as_ref().and_then(|form| form.item_separator.as_deref());
        let text = match declared.or(self.omits_last_line_end.then_some(if is_adjacent { "" } else { "\n" })) {
            None => format!("{text}\n"),
            Some(_) if is_first => text.to_owned(),
            Some(separator) => format!("{separator}{text}"),
        };
        self.write_fragment(text, is_first);
    }

    fn write_xml(&mut self, Item { kind, text, document, .. }: &Item<'_>) {
        self.push(&format!("<item kind=\"{}\"", escape_xml(kind, true)));
        if !document.is_empty() {
            self.push(&format!(" document=\"{}\"", escape_xml(document, true)));
        }
        let is_node = matches!(*kind, "element" | "document-node" | "comment" | "processing-instruction");
        // A declaration cannot appear inside an element.
        if is_node && self.embeds_nodes && !text.starts_with("<?xml ") && !text.contains("<!DOCTYPE") {
            self.push(">");
            self.push(text);
        } else {
            // A string from JSON may have characters that XML forbids.
            let with_escapes = phoenixmldb_xdm::json_escapes::escaped(text);
            if with_escapes.is_some() {
                self.push(" json-escapes=\"true\"");
            }
            self.push(if is_node { " escaped=\"true\">" } else { ">" });
            self.push(&escape_xml(with_escapes.as_deref().unwrap_or(text), false));
        }
        self.push("</item>\n");
    }

    fn write_item(&mut self, item: &Item<'_>) {
        if self.offset > 0 {
            self.offset -= 1;
            return;
        }
        match self.format {
            Format::Json | Format::Ndjson => {
                self.push(if self.format == Format::Json && self.written > 0 { "," } else { "" });
                serde_json::to_writer(&mut self.buffer, item).expect("writing to memory cannot fail");
                self.push(if self.format == Format::Ndjson { "\n" } else { "" });
            }
            Format::Xml => self.write_xml(item),
            Format::Text | Format::Csv | Format::CsvLines => {
                let Joined { text, is_adjacent } = self.joiner.join(item.kind, item.text);
                self.write_text(&text, is_adjacent);
            }
        }
        self.written += 1;
    }

    fn write_packed(&mut self, packed: PackedItems) -> Option<()> {
        self.follow(packed.form);
        let mut rest = std::str::from_utf8(&packed.text).ok()?;
        let mut lengths = packed.lengths.into_iter();
        for run in &packed.runs {
            for _ in 0..run.items {
                let (text, after) = rest.split_at_checked(usize::try_from(lengths.next()?).ok()?)?;
                self.write_item(&Item::new(&run.kind, text, &run.document));
                rest = after;
            }
        }
        Some(())
    }

    /// Ends a structured format with `summary` or `error`.
    fn close(&mut self, name: &str, value: &impl serde::Serialize) {
        let json = || serde_json::to_string(value).unwrap_or_default();
        let ending = match self.format {
            Format::Json => format!("],\"{name}\":{}}}\n", json()),
            Format::Ndjson | Format::CsvLines => format!("{{\"{name}\":{}}}\n", json()),
            Format::Xml => {
                format!("{}\n</results>\n", xml_element(name, &serde_json::to_value(value).unwrap_or_default()))
            }
            Format::Text | Format::Csv => return,
        };
        self.push(&ending);
    }

    /// Writes the next message. Returns the summary if that was the last one.
    async fn advance(&mut self, messages: &mut Messages) -> Result<Option<QuerySummary>, Problem> {
        let broken = || Problem::new(Code::Internal, "the result of the query is incomplete");
        let message = messages.next().await.ok_or_else(broken)?.map_err(query_problem)?;
        self.read = message.read.or(self.read.take());
        for item in message.items {
            self.follow(item.form);
            self.write_item(&Item::new(&item.kind, &item.text, &item.document));
        }
        if let Some(packed) = message.packed {
            self.write_packed(packed).ok_or_else(broken)?;
        }
        let Some(summary) = message.summary else { return Ok(None) };
        // The audit log records a query as cancelled unless its stream is read to the end.
        messages.next().await.transpose()?;
        let shards = if self.omits_shards { Vec::new() } else { summary.shards };
        let summary = QuerySummary { items: self.written, shards, ..summary };
        if self.has_text
            && !self.omits_last_line_end
            && self.form.as_ref().is_some_and(|form| form.item_separator.is_some())
        {
            self.write_fragment("\n".to_owned(), false);
        }
        if !self.format.is_plain() {
            self.close("summary", &views::summary(&summary, self.commit_timestamp));
        }
        Ok(Some(summary))
    }

    fn content_type(&self) -> HeaderValue {
        match self.format {
            Format::Json => HeaderValue::from_static(JSON),
            Format::Ndjson => HeaderValue::from_static(NDJSON),
            Format::CsvLines => HeaderValue::from_static(CSV_LINES),
            Format::Xml => HeaderValue::from_static(XML),
            Format::Text | Format::Csv => {
                let charset = self.form.as_ref().map_or("utf-8", |form| &form.encoding).to_ascii_lowercase();
                let value = HeaderValue::try_from(format!("{}; charset={charset}", self.text_media_type));
                value.unwrap_or(HeaderValue::from_static(TEXT))
            }
        }
    }

    fn stream_rest(mut self, messages: Messages) -> Body {
        let held_back = std::mem::take(&mut self.buffer);
        let rest = futures::stream::try_unfold(Some((self, messages)), |state| async move {
            let Some((mut writer, mut messages)) = state else { return Ok(None) };
            let has_ended = match writer.advance(&mut messages).await {
                Ok(summary) => summary.is_some(),
                Err(problem) if writer.format.is_plain() => return Err(problem.error),
                Err(problem) => {
                    writer.close("error", &problem.to_json());
                    true
                }
            };
            Ok(Some((std::mem::take(&mut writer.buffer), (!has_ended).then_some((writer, messages)))))
        });
        Body::from_stream(futures::stream::iter([Ok(held_back)]).chain(rest))
    }

    pub(crate) async fn respond(self, messages: Messages) -> Result<Response, Problem> {
        self.respond_after(HELD_BACK_BYTES, messages).await
    }

    /// Responds with a result that is in memory already.
    pub(crate) async fn respond_whole(self, messages: Vec<ExecuteResponse>) -> Result<Response, Problem> {
        self.respond_after(usize::MAX, futures::stream::iter(messages).map(Ok).boxed()).await
    }

    pub(crate) async fn respond_after(
        mut self,
        held_back_bytes: usize,
        mut messages: Messages,
    ) -> Result<Response, Problem> {
        let mut summary = None;
        while summary.is_none() && self.buffer.len() < held_back_bytes {
            summary = self.advance(&mut messages).await?;
        }
        let mut response = Response::default();
        response.headers_mut().insert(header::CONTENT_TYPE, self.content_type());
        response.headers_mut().insert(header::VARY, HeaderValue::from_static("Accept"));
        let read = summary.as_ref().and_then(|summary| summary.read.as_ref());
        views::set_read_headers(&mut response, read.or(self.read.as_ref()));
        if summary.is_some() {
            *response.body_mut() = self.buffer.into();
            return Ok(response);
        }
        if !self.format.is_plain() {
            response.extensions_mut().insert(SelfDelimiting);
        }
        *response.body_mut() = self.stream_rest(messages);
        Ok(response)
    }
}
