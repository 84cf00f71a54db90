//! Checks and restores the invariant of a name directory (see `keyed`) after shards have lost commits.
//!
//! A document and its directory entry are usually on different shards, so either may have outlived the other.
//!
//! | found | repair |
//! |---|---|
//! | an entry without a document | the entry is removed |
//! | a document without a correct entry | the document is written again, which enters it |
//! | documents of one name on several shards | the newest is written again, and the others are removed |
//!
//! A last pass does the same for the complete [value directories](crate::value_directories).

use crate::change::{Write, Writes};
use crate::coordinator::Coordinator;
use crate::documents::request::{DocumentInfo, DocumentRef};
use crate::documents::shard_pages::merge_pages;
use crate::limits::{DIRECTORY_REPAIR_PAGE_ENTRIES, FAN_OUT_MAX, NAME_REPAIRS_MAX};
use futures::{StreamExt, TryStreamExt};
use phoenixmldb_protocol::error::CoordinatorError;
use phoenixmldb_protocol::transport::{ContentWanted, PageRequest, Read};
use phoenixmldb_shard::Change;
use phoenixmldb_store::EncodedDocument;
use phoenixmldb_types::{
    ContainerId, ContainerName, DirectoryState, DocumentName, MapContainer, ShardId, Timestamp, ValueDirectory, boxed,
};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// A page token is one of these passes, a slash, and the last name that the pass has seen.
const DOCUMENTS: &str = "documents";
const ENTRIES: &str = "entries";
const VALUES: &str = "values";

fn is_complete(directory: &ValueDirectory) -> bool {
    matches!(directory.state, DirectoryState::Complete(_))
}

/// The token after a page of the name directory.
fn or_values(container: &MapContainer, next: String) -> String {
    let has_values = container.maintained_directories().any(is_complete);
    if next.is_empty() && has_values { format!("{VALUES}/") } else { next }
}

#[derive(Debug, Default)]
pub struct DirectoryPage {
    pub names: Vec<DocumentName>,
    /// The token of the next page; empty after the last.
    pub next: String,
}

/// The placement hashes that a name has in the directory and in its documents.
#[derive(Default)]
struct Hashes {
    entry: Option<u64>,
    documents: Vec<u64>,
}

/// The names of one page whose entry and documents disagree.
struct Faults {
    names: BTreeMap<DocumentName, Hashes>,
    next: String,
}

fn parse_token(token: &str) -> Result<(&str, &str), CoordinatorError> {
    match token.split_once('/') {
        Some((pass @ (DOCUMENTS | ENTRIES | VALUES), after)) => Ok((pass, after)),
        None if token.is_empty() => Ok((DOCUMENTS, "")),
        Some(_) | None => {
            let rule = format!("{token:?} is not a valid page token; omit it to start from the first page");
            Err(CoordinatorError::Field { field: "page_token", rule })
        }
    }
}

impl Coordinator {
    /// Returns the inconsistent names of one page.
    #[boxed]
    pub async fn check_directory<'a>(
        &'a self,
        container: &'a str,
        token: &'a str,
        limit: Duration,
    ) -> Result<DirectoryPage, CoordinatorError> {
        let container = &self.seeing_restores().find_container(&ContainerName::parse(container)?).await?;
        self.check_all_labels(container)?;
        let deadline = Instant::now() + limit;
        let (pass, after) = parse_token(token)?;
        if pass == VALUES {
            return self.check_values(container, after, false, deadline).await;
        }
        let Faults { names, next } = self.faults(container, after, deadline).await?;
        Ok(DirectoryPage { names: names.into_keys().collect(), next: or_values(container, next) })
    }

    /// Returns the documents of one page that lack an entry in a value directory or violate its index, or else adds the entries.
    async fn check_values(
        &self,
        container: &MapContainer,
        after: &str,
        repairs: bool,
        deadline: Instant,
    ) -> Result<DirectoryPage, CoordinatorError> {
        let after = (!after.is_empty()).then(|| DocumentName::parse(after)).transpose()?;
        let now = self.now(deadline.saturating_duration_since(Instant::now())).await?;
        // An outdated directory is expected to lack entries, but has to enforce its constraint after a loss of data.
        let is_chosen = |directory: &ValueDirectory| is_complete(directory) && (repairs || directory.is_current());
        let survey = self.survey_values(container, &is_chosen, after.as_ref(), now, deadline).await?;
        let next = survey.end.map(|end| format!("{VALUES}/{end}")).unwrap_or_default();
        if repairs {
            self.commit_entries(now, survey.missing, deadline).await?;
            return Ok(DirectoryPage { names: Vec::new(), next });
        }
        let names = BTreeSet::from_iter(survey.unentered.into_iter().chain(survey.rejected.into_keys()));
        Ok(DirectoryPage { names: names.into_iter().collect(), next })
    }

    /// Repairs one page, and changes nothing where the directory is intact. If shards have restarted empty, the pages also
    /// return the names that were on them.
    #[boxed]
    pub async fn repair_directory<'a>(
        &'a self,
        container: &'a str,
        emptied: &'a BTreeSet<ShardId>,
        token: &'a str,
        limit: Duration,
    ) -> Result<DirectoryPage, CoordinatorError> {
        let deadline = Instant::now() + limit;
        let container = &self.seeing_restores().find_container(&ContainerName::parse(container)?).await?;
        self.check_all_labels(container)?;
        let (pass, after) = parse_token(token)?;
        if pass == VALUES {
            return self.check_values(container, after, true, deadline).await;
        }
        if container.is_keyed() && (pass == ENTRIES || token.is_empty() && !emptied.is_empty()) {
            return self.lost_names(container, emptied, after, deadline).await;
        }
        let Faults { names, next } = self.faults(container, after, deadline).await?;
        let repair = |(name, hashes): (DocumentName, Hashes)| async move {
            self.repair_name(DocumentRef { container, name: &name }, &hashes.documents, deadline).await
        };
        futures::stream::iter(names).map(repair).buffered(FAN_OUT_MAX).try_collect::<()>().await?;
        Ok(DirectoryPage { names: Vec::new(), next: or_values(container, next) })
    }

    /// One page of all shards, and its last name if more follow. Documents of one name are never divided.
    async fn listed(
        &self,
        container: &MapContainer,
        id: ContainerId,
        after: &str,
        at: Timestamp,
        deadline: Instant,
    ) -> Result<(Vec<DocumentInfo>, Option<DocumentName>), CoordinatorError> {
        let after = Some(after).filter(|after| !after.is_empty());
        let request = PageRequest {
            container: id,
            visible: &phoenixmldb_types::Visibility::ALL,
            prefix: "",
            delimiter: "",
            after,
            count: DIRECTORY_REPAIR_PAGE_ENTRIES,
            read: Read::At(at),
            schema_revision: None,
        };
        let (listed, more) =
            merge_pages(&container.name, container.id, self.pages(request, deadline).await?, usize::MAX);
        let end = listed.last().filter(|_| more).map(|last| last.stored.name.clone());
        Ok((listed, end))
    }

    async fn faults(
        &self,
        container: &MapContainer,
        after: &str,
        deadline: Instant,
    ) -> Result<Faults, CoordinatorError> {
        let mut names: BTreeMap<DocumentName, Hashes> = BTreeMap::new();
        if !container.is_keyed() {
            return Ok(Faults { names, next: String::new() });
        }
        let now = self.now(deadline.saturating_duration_since(Instant::now())).await?;
        let (documents, documents_end) = self.listed(container, container.id, after, now, deadline).await?;
        let (entries, entries_end) = self.listed(container, container.id.directory(), after, now, deadline).await?;
        for DocumentInfo { stored, .. } in documents {
            names.entry(stored.name).or_default().documents.extend(stored.placed_by);
        }
        for DocumentInfo { stored, .. } in entries {
            // The content hash of an entry is the placement hash of its document.
            names.entry(stored.name).or_default().entry = Some(stored.content_hash);
        }
        let end = documents_end.into_iter().chain(entries_end).min();
        names.retain(|name, hashes| {
            end.as_ref().is_none_or(|end| name <= end) && hashes.documents != hashes.entry.as_slice()
        });
        Ok(Faults { names, next: end.map(|end| format!("{DOCUMENTS}/{end}")).unwrap_or_default() })
    }

    /// Reads the directory as it was right after the loss if possible, because the cluster removes such entries by itself.
    async fn lost_names(
        &self,
        container: &MapContainer,
        emptied: &BTreeSet<ShardId>,
        after: &str,
        deadline: Instant,
    ) -> Result<DirectoryPage, CoordinatorError> {
        let map = self.router().map()?;
        let now = self.now(deadline.saturating_duration_since(Instant::now())).await?;
        let loss = map.shards.losses.iter().rfind(|loss| loss.shards.iter().any(|shard| emptied.contains(shard)));
        let at = loss.map_or(now, |loss| loss.resumed_at.min(now));
        let directory = container.id.directory();
        let (mut entries, end) = match self.listed(container, directory, after, at, deadline).await {
            Err(CoordinatorError::TooOld { .. }) => self.listed(container, directory, after, now, deadline).await?,
            listed => listed?,
        };
        entries.retain(|entry| {
            map.shards.locate(entry.stored.content_hash).is_some_and(|shard| emptied.contains(&shard.id))
        });
        let next = end.map_or_else(|| format!("{DOCUMENTS}/"), |end| format!("{ENTRIES}/{end}"));
        Ok(DirectoryPage { names: entries.into_iter().map(|entry| entry.stored.name).collect(), next })
    }

    async fn repair_name(
        &self,
        document: DocumentRef<'_>,
        hashes: &[u64],
        deadline: Instant,
    ) -> Result<(), CoordinatorError> {
        for _ in 0..NAME_REPAIRS_MAX {
            match Box::pin(self.repair_step(document, hashes, deadline)).await {
                Ok(true) => return Ok(()),
                Ok(false)
                | Err(CoordinatorError::TransactionConflict { .. } | CoordinatorError::TransactionAborted { .. }) => {}
                Err(error) => return Err(error),
            }
        }
        Err(CoordinatorError::Overloaded {
            what: "a document keeps changing while its directory entry is repaired".to_owned(),
        })
    }

    /// Returns whether the name is consistent. Otherwise commits one transaction, which writes the entry, and so conflicts with
    /// every client that creates, moves or deletes the document.
    async fn repair_step(
        &self,
        document: DocumentRef<'_>,
        hashes: &[u64],
        deadline: Instant,
    ) -> Result<bool, CoordinatorError> {
        let start_ts = self.now(deadline.saturating_duration_since(Instant::now())).await?;
        let read = Read::At(start_ts);
        let entry = self.directory_entry(document, read, deadline).await?.0.map(|entry| entry.hash);
        let mut found: Vec<(DocumentInfo, EncodedDocument)> = Vec::new();
        for hash in hashes.iter().copied().chain(entry).collect::<BTreeSet<u64>>() {
            if let Some((info, Some(content))) =
                self.read_at_hash(hash, document, read, ContentWanted::Whole, deadline).await?.document
            {
                found.push((info, content));
            }
        }
        found.sort_by_key(|(info, _)| info.stored.version);
        found.dedup_by_key(|(info, _)| info.stored.version);
        if found.iter().filter_map(|(info, _)| info.stored.placed_by).eq(entry) {
            return Ok(true);
        }
        let change = match found.pop() {
            Some((info, content)) => {
                Change::Put(self.with_fetched_postings(document.container, &info, content, deadline).await?)
            }
            None => Change::Delete,
        };
        // The newest document is written as if it moved here from where an older one is.
        let former = [(document.key(), found.pop().and_then(|(_, older)| older.placement))];
        let writes = Arc::new(Writes::from([(document.key(), Write::new(document.container.name.clone(), change))]));
        self.commit_with_directories(start_ts, &writes, &former, Vec::new(), None, deadline).await.map(|_| false)
    }
}
