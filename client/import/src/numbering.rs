//! Keeps imports from standard input apart. Their documents are named by position (`1.json`, `2.json`), so a second
//! import would collide with the first. If the prefix already has such names, the import moves to a unique prefix below it.
//!
//! A listing finds the documents of earlier imports. Imports that start at the same time all see none, so each also
//! stores its first document with the precondition that it does not exist, and all but one of them move.

use crate::source::Source;
use futures::future::try_join_all;
use phoenixmldb_backup::job::{JobError, Observer};
use phoenixmldb_client::documents::ListOptions;
use phoenixmldb_client::v1::Consistency;
use phoenixmldb_client::{Client, ClientError, Code};
use phoenixmldb_types::shell;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};

pub(crate) struct Numbering<'a> {
    observer: &'a dyn Observer,
    /// What precedes the numbers unless the import moves.
    prefix: String,
    moved_to: OnceLock<String>,
    is_claimed: AtomicBool,
}

/// Whether a name consists of the prefix, a position, and the extension of its format.
fn is_numbered(name: &str, prefix: &str) -> bool {
    let parts = name.strip_prefix(prefix).and_then(|rest| rest.split_once('.'));
    matches!(parts, Some((number, "json" | "xml")) if number.parse::<u64>().is_ok())
}

/// Whether numbered documents may exist under the prefix. Reads one page for each leading digit, so that the cost does
/// not depend on the size of the container.
async fn may_be_taken(client: &Client, container: &str, prefix: &str) -> Result<bool, ClientError> {
    let pages = (1..=9).map(|digit| {
        let prefix = format!("{prefix}{digit}");
        client.list_documents_with(
            container,
            ListOptions { prefix, consistency: Consistency::Strong, ..ListOptions::default() },
        )
    });
    match try_join_all(pages).await {
        Ok(pages) => Ok(pages.iter().any(|page| {
            !page.next_page_token.is_empty()
                || page.documents.iter().any(|document| is_numbered(&document.name, prefix))
        })),
        // Listing needs the get permission, which importing does not.
        Err(error) if error.code() == Some(Code::PermissionDenied) => {
            Ok(client.get_container(container).await?.documents > 0)
        }
        Err(error) => Err(error),
    }
}

impl<'a> Numbering<'a> {
    pub(crate) async fn begin(
        observer: &'a dyn Observer,
        client: &Client,
        container: &str,
        prefix: &str,
    ) -> Result<Self, JobError> {
        let numbering =
            Self { observer, prefix: prefix.to_owned(), moved_to: OnceLock::new(), is_claimed: AtomicBool::new(false) };
        if may_be_taken(client, container, prefix).await? {
            numbering.move_to_unique_prefix();
        }
        Ok(numbering)
    }

    /// Whether the next document has to be stored on its own, and only if it does not exist.
    pub(crate) fn needs_claim(&self) -> bool {
        !self.is_claimed.load(Ordering::Relaxed) && self.moved_to.get().is_none()
    }

    pub(crate) fn mark_claimed(&self) {
        self.is_claimed.store(true, Ordering::Relaxed);
    }

    pub(crate) fn move_to_unique_prefix(&self) {
        // Version 7 identifiers sort by time, so listings show imports in order.
        let unique = self.moved_to.get_or_init(|| format!("{}import-{}/", self.prefix, uuid::Uuid::now_v7().simple()));
        self.observer.note(&format!(
            "prefix: standard input is stored under {} so that it replaces no numbered documents",
            shell::word(unique)
        ));
    }

    /// The unique prefix, if the import has moved to one.
    pub(crate) fn moved_to(&self) -> Option<&str> {
        self.moved_to.get().map(String::as_str)
    }

    /// Gives a numbered document the name under which it is stored.
    pub(crate) fn renamed(&self, source: Source) -> Source {
        let (Some(unique), Some(number)) = (self.moved_to(), source.name.strip_prefix(&self.prefix)) else {
            return source;
        };
        let name = format!("{unique}{number}");
        let what = format!("{}{name}", source.what.strip_suffix(&source.name).unwrap_or_default());
        Source { what, name, ..source }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_names_made_from_a_position_count_as_numbered() {
        assert!(is_numbered("12.json", "") && is_numbered("2026/1.xml", "2026/"));
        for name in ["2026/1.xml", "1a.json", "1.json.gz", "1"] {
            assert!(!is_numbered(name, ""), "{name}");
        }
    }
}
