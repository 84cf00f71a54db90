//! `POST /v1/containers/{container}/documents`: loads NDJSON lines in groups, in memory that does not grow with the body.

use crate::binary::checked_media_type;
use crate::body::{RequestBody, decode_text};
use crate::context::Context;
use crate::document_text::content_of_members;
use crate::json::{self, without_nulls};
use crate::limits::{BULK_ERRORS_MAX, BULK_LINE_BYTES_MAX};
use crate::media::{ContentType, NDJSON};
use crate::views::non_empty;
use crate::write_id;
use axum::body::Body;
use axum::response::Response;
use phoenixmldb_proto::PublicError;
use phoenixmldb_proto::problem::{DETAIL_BYTES_MAX, Problem};
use phoenixmldb_proto::v1::{
    Metadata, NewDocument, PutDocumentRequest, PutDocumentsRequest, PutResult, SchemaViolation, WriteId,
};
use phoenixmldb_proto::violations::with_list;
use phoenixmldb_types::Code;
use phoenixmldb_types::limits::{BATCH_BYTES_MAX, BATCH_DOCUMENTS_MAX, DOCUMENT_NAME_BYTES_MAX, WARNINGS_MAX};
use serde::Deserialize;
use serde_json::value::RawValue;
use serde_json::{Value, json};
use std::borrow::Cow;
use std::collections::HashSet;

#[derive(Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct Line<'a> {
    name: String,
    content: Option<String>,
    content_base64: Option<String>,
    media_type: Option<String>,
    label: Option<String>,
    #[serde(borrow)]
    metadata: Option<&'a RawValue>,
}

/// Returns `None` for a blank line.
fn parse_line(bytes: &[u8], kind: &ContentType, number: u64) -> Result<Option<NewDocument>, Problem> {
    if bytes.trim_ascii().is_empty() {
        return Ok(None);
    }
    let what = format!("line {number}");
    let text: Cow<'_, str> = match kind.charset {
        Some(_) if !bytes.is_ascii() => decode_text(bytes, kind)?.into(),
        _ => std::str::from_utf8(bytes).map_err(|_| Problem::invalid(format!("{what} is not valid UTF-8")))?.into(),
    };
    let text = text.trim_start_matches('\u{FEFF}');
    if text.trim().is_empty() {
        return Ok(None);
    }
    let line: Line<'_> = json::parse(text, &what)?;
    let content = content_of_members(line.content, line.content_base64, line.media_type.is_some(), &what)?;
    let metadata = json::parse_member(line.metadata, &format!("the metadata of {what}"))?;
    let media_type = checked_media_type(line.media_type, &what)?;
    Ok(Some(NewDocument {
        media_type,
        label: line.label,
        name: line.name,
        content: content.into(),
        metadata: metadata.map(|values| Metadata { values }),
    }))
}

fn rejection(error: PublicError) -> PutResult {
    let violations = error.violations();
    PutResult {
        document: None,
        code: error.code.name().to_owned(),
        message: error.message,
        help: error.help,
        violations,
    }
}

/// The documents of one call. The groups depend only on the body, so a repeated request makes the same calls.
#[derive(Default)]
struct Group {
    documents: Vec<NewDocument>,
    lines: Vec<u64>,
    names: HashSet<String>,
    bytes: usize,
}

struct Loader<'a> {
    context: &'a Context,
    kind: ContentType,
    write_id: Option<WriteId>,
    group: Group,
    groups_sent: u64,
    line: u64,
    stored: u64,
    failed: u64,
    errors: Vec<Value>,
    warnings: Vec<SchemaViolation>,
}

impl Loader<'_> {
    fn record(&mut self, line: u64, name: &str, result: &PutResult) {
        if let Some(stored) = &result.document {
            self.warnings.extend(stored.warnings.iter().take(WARNINGS_MAX - self.warnings.len()).cloned());
            self.stored += 1;
            return;
        }
        self.failed += 1;
        if self.errors.len() < BULK_ERRORS_MAX {
            // No valid name is this long.
            let name = &name[..name.floor_char_boundary(2 * DOCUMENT_NAME_BYTES_MAX)];
            let detail = &result.message[..result.message.floor_char_boundary(DETAIL_BYTES_MAX)];
            let help = non_empty(&result.help);
            let error = json!({ "line": line, "name": name, "code": result.code, "detail": detail, "help": help });
            self.errors.push(with_list(without_nulls(error), "violations", &result.violations));
        }
    }

    async fn send(&self, documents: Vec<NewDocument>, write_id: Option<WriteId>) -> Result<Vec<PutResult>, Problem> {
        let container = self.context.container();
        let client = self.context.services.for_bulk_load();
        if let [NewDocument { name, content, metadata, media_type, label }] = &documents[..]
            && content.len() > BATCH_BYTES_MAX
        {
            let request =
                PutDocumentRequest { container, write_id, name: name.clone(), ..PutDocumentRequest::default() };
            let request = PutDocumentRequest {
                content: content.clone(),
                metadata: metadata.clone(),
                media_type: media_type.clone(),
                label: label.clone(),
                ..request
            };
            return match client.put_document(request).await.map_err(Problem::from) {
                Ok(put) => Ok(vec![PutResult { document: put.into_inner().document, ..PutResult::default() }]),
                Err(problem) if problem.error.code.concerns_one_document() => Ok(vec![rejection(problem.error)]),
                Err(problem) => Err(problem),
            };
        }
        Ok(client.put_documents(PutDocumentsRequest { container, documents, write_id }).await?.into_inner().results)
    }

    async fn flush(&mut self) -> Result<(), Problem> {
        let Group { documents, lines, .. } = std::mem::take(&mut self.group);
        let write_id = self.write_id.as_ref().map(|id| match self.groups_sent {
            0 => id.clone(),
            later => write_id::derived(id, &later.to_be_bytes()),
        });
        self.groups_sent += 1;
        let names: Vec<String> = documents.iter().map(|document| document.name.clone()).collect();
        let results = self.send(documents, write_id).await?;
        let mut failure = None;
        for ((line, name), result) in lines.into_iter().zip(&names).zip(results) {
            // A failure of a shard says nothing about the document, and the client should repeat the request.
            match Code::from_name(&result.code).filter(|code| !code.concerns_one_document()) {
                Some(code) => failure = failure.or_else(|| Some(Problem::new(code, result.message).help(result.help))),
                None => self.record(line, name, &result),
            }
        }
        failure.map_or(Ok(()), Err)
    }

    async fn add_line(&mut self, bytes: &[u8]) -> Result<(), Problem> {
        self.line += 1;
        let document = parse_line(bytes, &self.kind, self.line).map_err(|problem| problem.with("line", self.line))?;
        let Some(document) = document else { return Ok(()) };
        // Invalid metadata would fail the whole call.
        if let Some(Err(error)) = document.metadata.clone().map(|it| phoenixmldb_types::Metadata::new(it.values)) {
            self.record(
                self.line,
                &document.name,
                &rejection(PublicError::new(Code::InvalidArgument, error.to_string())),
            );
            return Ok(());
        }
        let size = prost::Message::encoded_len(&document);
        let group = &self.group;
        let is_full = group.documents.len() == BATCH_DOCUMENTS_MAX || group.bytes + size > BATCH_BYTES_MAX;
        if !group.documents.is_empty() && (is_full || group.names.contains(&document.name)) {
            self.flush().await?;
        }
        self.group.bytes += size;
        self.group.lines.push(self.line);
        self.group.names.insert(document.name.clone());
        self.group.documents.push(document);
        Ok(())
    }

    async fn load(&mut self, body: &mut RequestBody) -> Result<(), Problem> {
        if !body.is_small() {
            // Checks the container and the permission before the client uploads anything.
            self.send(Vec::new(), None).await?;
        }
        let mut line = Vec::new();
        while let Some(chunk) = body.next().await? {
            for part in chunk.split_inclusive(|byte| *byte == b'\n') {
                let number = self.line + 1;
                body.check_buffered_size(
                    &format!("line {number}"),
                    (line.len() + part.len()) as u64,
                    BULK_LINE_BYTES_MAX,
                )
                .map_err(|problem| problem.help("send a larger document with PUT").with("line", number))?;
                body.reserve(self.group.bytes + line.len() + part.len())?;
                let is_last = part.ends_with(b"\n");
                if is_last && line.is_empty() {
                    self.add_line(part).await?;
                    continue;
                }
                line.extend_from_slice(part);
                if is_last {
                    self.add_line(&std::mem::take(&mut line)).await?;
                }
            }
        }
        self.add_line(&line).await?;
        self.flush().await
    }

    /// Fails if any document was rejected.
    fn verdict(&self) -> Result<(), Problem> {
        let Some(first) = self.errors.first() else { return Ok(()) };
        let (failed, all) = (self.failed, self.failed + self.stored);
        let cause = first["detail"].as_str().unwrap_or_default();
        let message = format!("rejected {failed} of {all} documents, the first in line {}: {cause}", first["line"]);
        Err(Problem::new(Code::DocumentsRejected, message)
            .help("correct the documents that errors lists, and send them again; the others are stored"))
    }
}

/// The media types that make a POST a bulk load.
pub(super) const MEDIA_TYPES: [&str; 2] = [NDJSON, "application/jsonl"];

pub(super) async fn load(context: Context, mut body: RequestBody) -> Result<Response, Problem> {
    let kind = ContentType::of(&context.headers);
    let parameter = ["binary", "transaction"].into_iter().find(|name| context.parameters.text(name).is_some());
    let header = ["Phoenixml-Label", "Phoenixml-Metadata"].into_iter().find(|name| context.headers.contains_key(*name));
    if let Some(name) = parameter.or(header) {
        let problem = Problem::invalid(format!("a bulk load does not support {name}"));
        return Err(
            problem.help("give each line its own label, metadata and mediaType; for a transaction, use /v1/batch")
        );
    }
    if body.has_digest() {
        let problem = Problem::invalid("a bulk load stores documents before its end, so it cannot verify a digest");
        return Err(problem.help("remove the digest header, or use /v1/batch"));
    }
    let mut loader = Loader {
        kind,
        write_id: write_id::of(&context).await?,
        context: &context,
        group: Group::default(),
        groups_sent: 0,
        line: 0,
        stored: 0,
        failed: 0,
        errors: Vec::new(),
        warnings: Vec::new(),
    };
    let loaded = loader.load(&mut body).await;
    loader.errors.sort_by_key(|error| error["line"].as_u64());
    let problem = loaded.and_then(|()| loader.verdict()).err().map(|problem| problem.with("stored", loader.stored));
    // A load that ends early has outcomes too.
    let mut outcome = problem.as_ref().map_or_else(|| json!({}), Problem::to_json);
    outcome["stored"] = loader.stored.into();
    outcome["failed"] = loader.failed.into();
    outcome["errors"] = loader.errors.into();
    let outcome = with_list(outcome, "warnings", &loader.warnings);
    Ok(match problem {
        None => json::ok(&outcome),
        Some(problem) => problem.into_response().map(|_| Body::from(format!("{outcome}\n"))),
    })
}
