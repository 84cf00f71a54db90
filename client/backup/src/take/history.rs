//! Adds the history of a container to a backup: the versions that have been replaced or deleted, and the deletions.
//!
//! All versions are listed every time, because only that shows a purge. An incremental backup reads those that its base lacks.

use super::pass::{Pass, Unread, fetch, line, parse, unread};
use crate::job::calls::READS_MAX;
use crate::job::{JobError, RESPONSE_BYTES_MAX, lacks_whole_backups};
use crate::manifest::History;
use crate::{Container, Document};
use futures::future::try_join_all;
use phoenixmldb_client::documents::ReadOptions;
use phoenixmldb_client::v1::{ChangeKind, Consistency, DocumentInfo, DocumentVersion, ListHistoryRequest};
use phoenixmldb_types::label::LABEL_KEY;
use std::io::Write;

/// A line that the history needs.
#[derive(PartialEq, Debug)]
struct Needed {
    version: DocumentVersion,
    /// 0 for a deletion.
    replaced_by: u64,
}

/// Decides of each listed version whether it is needed, which depends on the one after it.
struct Selector {
    /// The base has everything that ended up to this timestamp.
    since: u64,
    previous: Option<DocumentVersion>,
    /// No put of its document precedes `previous`.
    is_first: bool,
}

impl Selector {
    /// Takes the next version, or `None` at the end. Returns the previous one if it is needed.
    fn advance(&mut self, next: Option<DocumentVersion>) -> Option<Needed> {
        let previous = std::mem::replace(&mut self.previous, next);
        let successor = self.previous.as_ref().filter(|next| previous.as_ref().is_some_and(|it| it.name == next.name));
        let is_deletion = |version: &DocumentVersion| version.kind() == ChangeKind::Delete;
        let is_purge = self.is_first && previous.as_ref().is_some_and(is_deletion);
        self.is_first = successor.is_none() || is_purge;
        let version = previous?;
        let (is_needed, replaced_by) = match successor {
            // A purge leaves a deletion on each shard that had the document. The last one stands for all.
            _ if is_purge => (!successor.is_some_and(is_deletion), 0),
            _ if is_deletion(&version) => (version.version > self.since, 0),
            Some(successor) => (successor.version > self.since, successor.version),
            // The current version is among the documents.
            None => (false, 0),
        };
        is_needed.then_some(Needed { version, replaced_by })
    }
}

impl<W: Write> Pass<'_, '_, W> {
    /// `base` is the timestamp of a backup whose history this one continues. The inner error says why the history is missing.
    pub(super) async fn add_history(
        &mut self,
        container: &Container,
        base: Option<u64>,
    ) -> Result<Result<History, String>, JobError> {
        self.client = self.client.for_container_id(container.id);
        let left_out = |why: &str| Ok(Err(format!("the history of {} is left out: {why}", container.name)));
        let mut request = ListHistoryRequest {
            container: container.name.to_string(),
            at_timestamp: self.at,
            after: None,
            consistency: if self.is_stale { Consistency::Stale } else { Consistency::Strong }.into(),
        };
        let mut selector = Selector { since: base.unwrap_or(0), previous: None, is_first: true };
        let mut history = History { oldest: 0, extends_base: base.is_some(), layers: Vec::new() };
        self.writer.begin_history(container)?;
        loop {
            let added = match self.client.list_history(request.clone()).await {
                Ok(page) => {
                    self.activity.advance();
                    history.oldest = history.oldest.max(page.oldest_timestamp.min(self.at));
                    request.after = page.next;
                    let versions = page.versions.into_iter().map(Some).chain(request.after.is_none().then_some(None));
                    let needed = Vec::from_iter(versions.filter_map(|version| selector.advance(version)));
                    self.add_versions(container, needed, &mut history).await
                }
                Err(error) if lacks_whole_backups(&self.client, &error).await => {
                    return left_out("the upgrade of the cluster is not finalized");
                }
                Err(error) => Err(unread(error, container.name.as_str())),
            };
            match added {
                Ok(()) if request.after.is_none() => return Ok(Ok(history)),
                Ok(()) => {}
                Err(Unread::Deleted) => return left_out("the container was deleted or renamed meanwhile"),
                Err(Unread::Late(error) | Unread::Missing(error) | Unread::Failed(error)) => return Err(error),
            }
        }
    }

    async fn add_versions(
        &mut self,
        container: &Container,
        all: Vec<Needed>,
        history: &mut History,
    ) -> Result<(), Unread> {
        let mut all = all.into_iter().peekable();
        while let Some(first) = all.next() {
            let mut bytes = first.version.bytes;
            let mut group = vec![first];
            while let Some(next) = all.next_if(|next| {
                group.len() < READS_MAX && bytes.saturating_add(next.version.bytes) <= RESPONSE_BYTES_MAX
            }) {
                bytes += next.version.bytes;
                group.push(next);
            }
            let reads = Vec::from_iter(group.iter().map(|Needed { version, .. }| {
                let info = DocumentInfo {
                    container: container.name.to_string(),
                    name: version.name.clone(),
                    version: version.version,
                    modified_ms: version.modified_ms,
                    bytes: version.bytes,
                    ..DocumentInfo::default()
                };
                (info, ReadOptions { at_timestamp: Some(version.version), ..self.read_options() })
            }));
            let client = &self.client;
            let fetches = Vec::from_iter(group.iter().zip(&reads).map(|(needed, (info, options))| {
                let is_put = needed.replaced_by > 0;
                async move { if is_put { fetch(client, info, options).await } else { Ok(None) } }
            }));
            let fetched = try_join_all(fetches).await?;
            for ((Needed { version, replaced_by }, (info, options)), got) in group.into_iter().zip(reads).zip(fetched) {
                match got {
                    Some(got) => self.add(&Document { replaced_by, ..line(&info, got)? })?,
                    None if replaced_by == 0 => {
                        let (modified_ms, expired) = (version.modified_ms, version.expired());
                        let deletion = Document::deletion(parse(&version.name)?);
                        let label = version.label.filter(|label| !label.is_empty());
                        let metadata = label.map(|label| (LABEL_KEY.to_owned(), label)).into_iter().collect();
                        let author = version.author.map(Into::into);
                        self.add(&Document {
                            version: version.version,
                            modified_ms,
                            expired,
                            author,
                            metadata,
                            ..deletion
                        })?;
                    }
                    None => match Box::pin(self.add_streamed(&info, options, replaced_by)).await {
                        // It has aged out of the history, or has been purged, since it was listed.
                        Err(Unread::Late(_)) => history.oldest = history.oldest.max(replaced_by),
                        Err(Unread::Missing(_)) => {}
                        added => added?,
                    },
                }
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A version is its name, its timestamp, and whether it is a put. The result has the timestamps of the needed ones.
    fn needed(since: u64, versions: &[(&str, u64, bool)]) -> Vec<(u64, u64)> {
        let version = |&(name, version, is_put): &(&str, u64, bool)| {
            let kind = if is_put { ChangeKind::Put } else { ChangeKind::Delete }.into();
            Some(DocumentVersion { name: name.to_owned(), version, kind, ..DocumentVersion::default() })
        };
        let mut selector = Selector { since, previous: None, is_first: true };
        let all = versions.iter().map(version).chain([None]).filter_map(|version| selector.advance(version));
        all.map(|needed| (needed.version.version, needed.replaced_by)).collect()
    }

    #[test]
    fn a_backup_needs_what_has_ended_since_its_base_and_every_purge() {
        let changed = [("a", 1, true), ("a", 3, true), ("a", 5, false), ("a", 7, true), ("b", 2, true)];
        assert_eq!(needed(0, &changed), [(1, 3), (3, 5), (5, 0)]);
        assert_eq!(needed(4, &changed), [(3, 5), (5, 0)]);
        assert_eq!(needed(5, &changed), []);
        let purged = [("a", 2, false), ("a", 4, false), ("a", 6, true), ("a", 8, false), ("b", 1, false)];
        assert_eq!(needed(9, &purged), [(4, 0), (1, 0)]);
    }
}
