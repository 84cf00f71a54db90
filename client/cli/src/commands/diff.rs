//! `diff`: compares two versions of a document.

use crate::applications::DIFF_TIMEOUT;
use crate::command::Command;
use crate::error::CliError;
use crate::exit::Exit;
use crate::global::Global;
use crate::values::moment;
use phoenixmldb_backup::job::check_clocks;
use phoenixmldb_client::Code;
use phoenixmldb_client::v1::{Consistency, DocumentFormat, GetDocumentResponse};
use serde_json::json;
use similar::{ChangeTag, TextDiff};
use std::fmt::Write;

/// Longest line that is compared as a whole, in bytes: a change in a longer one is hard to find.
const WHOLE_LINE_BYTES_MAX: usize = 120;

/// Compare two versions of a document
///
/// Long lines are divided between tags, JSON values and sentences, so a document on one line shows only what has changed. The
/// output is therefore not a patch.
#[derive(clap::Parser)]
#[command(after_help = "\
Examples:
  phoenixmldb-cluster diff orders o1.xml
  phoenixmldb-cluster diff orders o1.xml --from 2026-01-31T12:00:00Z")]
pub(crate) struct Diff {
    /// Container name
    container: String,
    /// Document name
    name: String,
    /// A version, or a time such as 2026-01-31T12:00:00Z [default: the last put before the current state]
    #[arg(long, value_name = "TIME", value_parser = moment)]
    from: Option<u64>,
    /// Another version or time [default: the current state]
    #[arg(long, value_name = "TIME", value_parser = moment, requires = "from")]
    to: Option<u64>,
}

/// Divides a text into the units of the comparison. They keep their line ends, so that no difference is lost.
fn pieces(text: &str, is_json: bool) -> Vec<&str> {
    let ends_piece = |pair: &[u8]| match pair {
        [b'>' | b' ' | b'\t', b'<'] | [b'.', b' '] => true,
        [b',' | b'{' | b'[', _] | [_, b'}' | b']'] => is_json && pair[1] != b'\n',
        _ => false,
    };
    let mut pieces = Vec::new();
    for line in text.split_inclusive('\n') {
        let pairs = line.as_bytes().windows(2).zip(1..).filter(|_| line.len() > WHOLE_LINE_BYTES_MAX);
        let mut start = 0;
        for end in pairs.filter(|(pair, _)| ends_piece(pair)).map(|(_, end)| end).chain([line.len()]) {
            pieces.push(&line[start..end]);
            start = end;
        }
    }
    pieces
}

/// The hunks of a unified diff.
fn hunks(before: &[&str], after: &[&str]) -> String {
    let diff = TextDiff::configure().timeout(DIFF_TIMEOUT).diff_slices(before, after);
    let mut text = String::new();
    for hunk in diff.unified_diff().iter_hunks() {
        // Writing to a string cannot fail.
        let _ = writeln!(text, "{}", hunk.header());
        for change in hunk.iter_changes() {
            let mark = match change.tag() {
                ChangeTag::Equal => ' ',
                ChangeTag::Delete => '-',
                ChangeTag::Insert => '+',
            };
            let _ = writeln!(text, "{mark}{}", change.value().trim_end_matches(['\r', '\n']));
        }
    }
    text
}

/// What is compared of a version: its metadata, and its content unless that is binary.
fn comparable(version: &GetDocumentResponse) -> String {
    let metadata = version.metadata.iter().flat_map(|metadata| &metadata.values);
    let mut text = String::from_iter(metadata.map(|(key, value)| format!("metadata {key}: {value:?}\n")));
    match &version.document {
        Some(info) if version.format() == DocumentFormat::Binary => {
            let _ = write!(text, "binary {}, {} bytes, hash {:016x}", info.media_type, info.bytes, info.content_hash);
        }
        Some(_) | None => text.push_str(&String::from_utf8_lossy(&version.content)),
    }
    text
}

impl Command for Diff {
    fn aim(&self) -> String {
        format!("compare versions of {}/{}", self.container, self.name)
    }

    async fn run(self, global: Global) -> Result<Exit, CliError> {
        let (out, client) = (global.out()?, global.client()?);
        let Self { container, name, from, to } = self;
        check_clocks(&client, from.or(to)).await?;
        let before = Box::pin(client.get_version(&container, &name, from)).await?;
        let after = match to {
            Some(_) => Box::pin(client.get_version(&container, &name, to)).await,
            None => Box::pin(client.get_document(&container, &name, Consistency::Strong)).await,
        };
        let after = match after {
            Err(error) if error.code() == Some(Code::DocumentNotFound) => GetDocumentResponse::default(),
            after => after?,
        };
        let [old, new] = [&before, &after].map(|it| (comparable(it), it.format() == DocumentFormat::Json));
        let hunks = hunks(&pieces(&old.0, old.1), &pieces(&new.0, new.1));
        let [from, to] = [before, after].map(|it| it.document.map(|info| info.version.to_string()));
        if out.json() {
            out.value(
                "DocumentDiff",
                &json!({ "container": container, "name": name, "from": from, "to": to, "diff": hunks }),
            )?;
        } else if !hunks.is_empty() {
            let [from, to] = [from, to].map(|it| it.map_or_else(|| "absent".to_owned(), |it| format!("version {it}")));
            out.text(&format!("--- {container}/{name} ({from})\n+++ {container}/{name} ({to})\n{hunks}"))?;
        }
        Ok(Exit::Ok)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn changed(before: &str, after: &str, is_json: bool) -> Vec<String> {
        assert_eq!(pieces(before, is_json).concat(), before);
        let text = hunks(&pieces(before, is_json), &pieces(after, is_json));
        text.lines().filter(|line| line.starts_with(['-', '+'])).map(str::to_owned).collect()
    }

    #[test]
    fn a_document_on_one_line_shows_only_the_changed_part() {
        let xml = format!("<a>{}<p>Ünë. Old text. End</p></a>", "<b>1</b>".repeat(30));
        assert_eq!(changed(&xml, &xml.replace("Old", "New"), false), ["- Old text.", "+ New text."]);
        let json = format!(r#"{{"a":[{}1],"total":5}}"#, "1,".repeat(80));
        assert_eq!(changed(&json, &json.replace(":5", ":6"), true), [r#"-"total":5"#, r#"+"total":6"#]);
        assert_eq!(changed(&xml, &xml, false), [""; 0]);
        assert_eq!(changed(&xml, &xml.replace("</p>", "</p>\n"), false).len(), 2, "a new line end is a change");
    }
}
