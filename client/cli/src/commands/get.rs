//! `get`: prints a document.

use crate::command::Command;
use crate::consistency::{Reads, tell_age};
use crate::error::CliError;
use crate::exit::Exit;
use crate::global::Global;
use crate::output::Stdout;
use crate::values::moment;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use phoenixmldb_backup::job::check_clocks;
use phoenixmldb_client::documents::ReadOptions;
use phoenixmldb_client::v1::{Consistency, DocumentFormat, DocumentInfo};
use serde_json::{Value, json};

/// Print a document
#[derive(clap::Parser)]
#[command(after_help = "\
Examples:
  phoenixmldb-cluster get orders o1.xml
  phoenixmldb-cluster get site logo.png > logo.png
  phoenixmldb-cluster get orders o1.xml --json | jq -r .version
  phoenixmldb-cluster get orders o1.xml --consistency stale")]
pub(crate) struct Get {
    /// Container name
    container: String,
    /// Document name
    name: String,
    /// Read consistency
    #[arg(long, value_enum, default_value = "auto")]
    consistency: Reads,
    /// Read as of a version, or a time such as 2026-01-31T12:00:00Z, within 20 minutes or the retained history
    #[arg(long, value_name = "TIME", value_parser = moment)]
    at: Option<u64>,
    /// The document's shard key, if the container has a shard key path; avoids a lookup by name
    #[arg(long)]
    shard_key: Option<String>,
    /// Output format [default: the format in which the document was stored]
    #[arg(long, value_enum)]
    format: Option<Format>,
}

#[derive(Clone, Copy, clap::ValueEnum)]
enum Format {
    /// XML; for a JSON document, the elements that queries see
    Xml,
    /// JSON; only for documents stored as JSON
    Json,
}

/// Adds the media type of a binary document to its JSON form.
pub(crate) fn with_media_type(mut value: Value, info: &DocumentInfo) -> Value {
    if !info.media_type.is_empty() {
        value["mediaType"] = json!(info.media_type);
    }
    value
}

/// Completes the JSON form of a document. A binary document has `contentBase64` in place of `content`.
pub(crate) fn with_binary_content(mut value: Value, info: &DocumentInfo, content: &[u8]) -> Value {
    if let Some(members) = value.as_object_mut().filter(|_| !info.media_type.is_empty()) {
        members.remove("content");
        members.insert("contentBase64".to_owned(), json!(STANDARD.encode(content)));
    }
    with_media_type(value, info)
}

impl Command for Get {
    fn aim(&self) -> String {
        format!("read {}/{}", self.container, self.name)
    }

    async fn run(self, global: Global) -> Result<Exit, CliError> {
        let (out, client) = (global.out()?, global.client()?);
        let format = match self.format {
            None => DocumentFormat::Unspecified,
            Some(Format::Xml) => DocumentFormat::Xml,
            Some(Format::Json) => DocumentFormat::Json,
        };
        check_clocks(&client, self.at).await?;
        let consistency = self.consistency.into();
        let options = ReadOptions { consistency, at_timestamp: self.at, shard_key: self.shard_key, format };
        let mut document = client.read_document(&self.container, &self.name, options).await?;
        tell_age(&document.head().read.unwrap_or_default());
        if !out.json() {
            while Stdout::has_reader()
                && let Some(piece) = document.next().await?
            {
                out.bytes(&piece)?;
            }
            if document.head().format() != DocumentFormat::Binary {
                out.line("")?;
            }
            return Ok(Exit::Ok);
        }
        let answer = document.whole().await?;
        let format = match answer.format() {
            DocumentFormat::Json => "json",
            DocumentFormat::Binary => "binary",
            DocumentFormat::Xml | DocumentFormat::Unspecified => "xml",
        };
        let text = String::from_utf8_lossy(&answer.content).into_owned();
        let (info, read) = (answer.document.unwrap_or_default(), answer.read.unwrap_or_default());
        let metadata = answer.metadata.unwrap_or_default().values;
        let stale = read.consistency() == Consistency::Stale;
        out.value(
            "Document",
            &with_binary_content(json!({ "container": info.container, "name": info.name, "version": info.version.to_string(), "shard": info.shard, "format": format, "content": text, "metadata": metadata, "stale": stale, "ageMs": read.age_ms, "node": read.node }), &info, &answer.content),
        )?;
        Ok(Exit::Ok)
    }
}
