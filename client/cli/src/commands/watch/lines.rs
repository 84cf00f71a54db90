//! The events of a feed as lines of text or JSON.

use crate::commands::history::{kind_name, time, version_json};
use crate::error::CliError;
use crate::output::{Out, shown_result};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use phoenixmldb_client::v1::{ChangeEvent, ChangeKind, DocumentFormat, DocumentVersion};
use serde_json::{Value, json};

/// Prints the events of a page in one write, and flushes them.
pub(super) fn print(out: &Out, events: &[ChangeEvent], with_content: bool) -> Result<(), CliError> {
    let mut text = String::new();
    for event in events {
        let Some(change) = &event.change else { continue };
        let is_omitted = with_content && change.kind() == ChangeKind::Put && event.content.is_none();
        if out.json() {
            // A page is not one JSON value, so escaping it as a whole for a terminal would make its lines invalid.
            text.push_str(&shown_result(&event_json(event, change, is_omitted).to_string()));
        } else {
            if !event.filter_error.is_empty() {
                out.note(&format!("warning: --where failed on {}: {}", change.name, event.filter_error));
            }
            text.push_str(&event_text(event, change, is_omitted));
        }
        text.push('\n');
    }
    out.text(&text)
}

fn event_text(event: &ChangeEvent, change: &DocumentVersion, is_omitted: bool) -> String {
    let line = format!("{}  {}  {:<6}  {}", time(change), change.version, kind_name(change), change.name);
    match &event.content {
        Some(content) if content.format() == DocumentFormat::Binary => {
            format!("{line}\n({} bytes of {})", change.bytes, change.media_type)
        }
        Some(content) => format!("{line}\n{}", String::from_utf8_lossy(&content.content)),
        None if is_omitted => format!("{line}\n({} bytes omitted; use get --at {})", change.bytes, change.version),
        None => line,
    }
}

fn event_json(event: &ChangeEvent, change: &DocumentVersion, is_omitted: bool) -> Value {
    let mut value = version_json(change);
    value["endsCommit"] = json!(event.ends_commit);
    value["cursor"] = json!(event.cursor);
    if let Some(content) = &event.content {
        value["format"] = Value::from(match content.format() {
            DocumentFormat::Json => "json",
            DocumentFormat::Binary => "binary",
            DocumentFormat::Xml | DocumentFormat::Unspecified => "xml",
        });
        if content.format() == DocumentFormat::Binary {
            value["contentBase64"] = STANDARD.encode(&content.content).into();
        } else {
            value["content"] = String::from_utf8_lossy(&content.content).into();
        }
        value["metadata"] = content.metadata.as_ref().map_or_else(|| json!({}), |metadata| json!(metadata.values));
    }
    if is_omitted {
        value["contentOmitted"] = json!(true);
    }
    if !event.filter_error.is_empty() {
        value["filterError"] = json!(event.filter_error);
    }
    value
}
