//! `history`: lists the retained versions of a document.

use crate::command::Command;
use crate::commands::whoami::user_text;
use crate::error::CliError;
use crate::exit::Exit;
use crate::global::Global;
use crate::output::Stdout;
use phoenixmldb_client::v1::{ChangeKind, DocumentVersion};
use phoenixmldb_types::shell;
use serde_json::{Value, json};

/// Versions in one page: few enough that the first lines of a long history appear at once.
const PAGE_ENTRIES: u32 = 1_000;

/// List the versions of a document, newest first
///
/// Replaced and deleted versions are retained for 20 minutes, or for the period of `container set --history`. Read one with
/// `get --at VERSION`.
#[derive(clap::Parser)]
#[command(after_help = "\
Examples:
  phoenixmldb-cluster history orders o1.xml
  phoenixmldb-cluster history orders o1.xml --limit 10 --json")]
pub(crate) struct History {
    /// Container name
    container: String,
    /// Document name
    name: String,
    /// List at most this many versions [default: all]
    #[arg(long, value_name = "NUMBER", value_parser = clap::value_parser!(u32).range(1..))]
    limit: Option<u32>,
}

impl Command for History {
    fn aim(&self) -> String {
        format!("list the versions of {}/{}", self.container, self.name)
    }

    async fn run(self, global: Global) -> Result<Exit, CliError> {
        let out = global.out()?;
        let client = global.client()?;
        let mut remaining = self.limit.unwrap_or(u32::MAX);
        let (mut before, mut is_wide) = (None, false);
        loop {
            let page = client.list_versions(&self.container, &self.name, before, remaining.min(PAGE_ENTRIES)).await?;
            if before.is_none() && page.versions.is_empty() {
                let why = "the document never existed, or was deleted before the retained history";
                let next = format!("phoenixmldb-cluster ls {}", shell::operands([&self.container]));
                return Err(CliError::new(Exit::Failed, why).next(next));
            }
            if before.is_none() && !out.json() {
                is_wide = page.versions.iter().any(|it| it.author.is_some() || !it.label().is_empty());
                out.line(&columns("VERSION", "TIME", "CHANGE", ["BYTES", "LABEL", "AUTHOR"], is_wide))?;
            }
            for change in &page.versions {
                if out.json() {
                    out.value("DocumentVersion", &version_json(change))?;
                } else {
                    let bytes =
                        if change.kind() == ChangeKind::Put { change.bytes.to_string() } else { "-".to_owned() };
                    let label = Some(change.label()).filter(|label| !label.is_empty()).unwrap_or("-");
                    let author =
                        change.author.as_ref().map_or_else(|| "-".to_owned(), |it| user_text(&it.id, &it.name));
                    let rest = [bytes.as_str(), label, &author];
                    out.line(&columns(&change.version.to_string(), &time(change), kind_name(change), rest, is_wide))?;
                }
                remaining = remaining.saturating_sub(1);
            }
            before = page.versions.last().map(|oldest| oldest.version);
            if !page.more || before.is_none() || remaining == 0 || !Stdout::has_reader() {
                return Ok(Exit::Ok);
            }
        }
    }
}

/// The widths are fixed, so that each page can be printed as it arrives.
fn columns(version: &str, time: &str, kind: &str, [bytes, label, author]: [&str; 3], is_wide: bool) -> String {
    let rest = if is_wide { format!("{bytes:<10}  {label:<12}  {author}") } else { bytes.to_owned() };
    format!("{version:<18}  {time:<24}  {kind:<6}  {rest}")
}

pub(crate) fn kind_name(change: &DocumentVersion) -> &'static str {
    match change.kind() {
        ChangeKind::Put => "put",
        ChangeKind::Delete => "delete",
        ChangeKind::Unspecified => "unknown",
    }
}

/// The time of the commit in UTC. It has milliseconds, so that `--at` with this time includes the commit.
pub(crate) fn time(change: &DocumentVersion) -> String {
    let time = i64::try_from(change.modified_ms).ok().and_then(|ms| jiff::Timestamp::from_millisecond(ms).ok());
    time.map_or_else(|| "unknown".to_owned(), |time| format!("{time:.3}"))
}

/// The fields that a version has in common with an event of `watch`.
pub(crate) fn version_json(change: &DocumentVersion) -> Value {
    let mut value = json!({
        "type": kind_name(change),
        "name": change.name,
        "version": change.version.to_string(),
        "modifiedMs": change.modified_ms,
        "bytes": change.bytes,
        "contentHash": format!("{:016x}", change.content_hash),
    });
    if change.expired() {
        value["expired"] = json!(true);
    }
    if !change.label().is_empty() {
        value["label"] = json!(change.label());
    }
    if let Some(author) = &change.author {
        value["author"] = json!({ "id": author.id });
        if !author.name.is_empty() {
            value["author"]["name"] = json!(author.name);
        }
    }
    if !change.media_type.is_empty() {
        value["mediaType"] = json!(change.media_type);
    }
    value
}
