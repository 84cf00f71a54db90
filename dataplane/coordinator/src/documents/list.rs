//! Lists documents: pages in name order over all shards, all pages of a list at one timestamp.
//!
//! ```text
//!  first page: a timestamp ─► a share of each shard ─► merged as far as all of them reach ─► page token
//!  next page:  the timestamp of the token, from the name in the token on
//! ```
//!
//! Versions are kept for a limited time. A list that takes longer ends with [`CoordinatorError::TooOld`], never with a
//! gap.

use crate::coordinator::Coordinator;
use crate::documents::read_point::ReadPoint;
use crate::documents::request::DocumentInfo;
use crate::documents::shard_pages::{self, merge_pages};
use crate::limits::{PAGE_ENTRIES_DEFAULT, PAGE_ENTRIES_MAX};
use crate::shards::splits::follow_splits;
use phoenixmldb_protocol::error::CoordinatorError;
use phoenixmldb_protocol::transport::{PageRequest, ReadConsistency, Served, ShardPage, Stored};
use phoenixmldb_types::folders::Folders;
use phoenixmldb_types::{ContainerId, ContainerName, HashRange, MapContainer, ShardId, Timestamp, boxed};
use std::time::Duration;
use tokio::time::Instant;

#[derive(Clone, Copy, Debug, Default)]
pub struct ListRequest<'a> {
    /// Name of the container.
    pub container: &'a str,
    /// What the names of the documents begin with.
    pub prefix: &'a str,
    /// Groups the names that contain it after the prefix into folders; empty for none.
    pub delimiter: &'a str,
    /// Longest page, in documents and folders; 0 for [`PAGE_ENTRIES_DEFAULT`].
    pub count: u32,
    /// The token of the page before; empty for the first page.
    pub token: &'a str,
    pub consistency: ReadConsistency,
    /// List the documents that are visible at this timestamp, instead of the newest.
    pub at: Option<u64>,
    /// List only the documents whose hashes are in this range, which can leave a page empty. Not for use with a delimiter.
    pub range: Option<HashRange>,
}

/// A page of documents.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Listed {
    pub documents: Vec<DocumentInfo>,
    pub folders: Vec<String>,
    /// The token of the next page; empty on the last page.
    pub next: String,
    pub served: Served,
}

impl Listed {
    /// Adds up to `count` entries for documents in name order, and returns how many documents they cover. Several shards
    /// report the same folder. `previous` is the folder with which the preceding page ended.
    fn fill(&mut self, merged: &[DocumentInfo], folders: Folders<'_>, previous: Option<&str>, count: usize) -> usize {
        for (taken, document) in merged.iter().enumerate() {
            let folder = folders.of(document.stored.name.as_str());
            if folder.is_some() && folder == self.folders.last().map(String::as_str).or(previous) {
                continue;
            }
            if self.documents.len() + self.folders.len() == count {
                return taken;
            }
            match folder {
                Some(folder) => self.folders.push(folder.to_owned()),
                None => self.documents.push(document.clone()),
            }
        }
        merged.len()
    }
}

/// Where a page ended, as `timestamp.container/name`.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
struct Token<'a> {
    at: Timestamp,
    container: ContainerId,
    after: &'a str,
}

impl<'a> Token<'a> {
    fn parse(text: &'a str) -> Result<Self, CoordinatorError> {
        let parts = text.split_once('/').and_then(|(place, after)| Some((place.split_once('.')?, after)));
        let token = parts.and_then(|((at, container), after)| {
            let (at, container) = (Timestamp(at.parse().ok()?), ContainerId(container.parse().ok()?));
            Some(Self { at, container, after })
        });
        token.ok_or_else(|| CoordinatorError::Field {
            field: "page_token",
            rule: format!("{text:?} is not a valid page token; omit it to start from the first page"),
        })
    }

    fn text(self) -> String {
        format!("{}.{}/{}", self.at.0, self.container.0, self.after)
    }
}

/// The token of a page that begins after a name.
pub(crate) fn token_after(at: Timestamp, container: ContainerId, after: &str) -> String {
    Token { at, container, after }.text()
}

/// The number of entries that a request asks for in this field.
pub(crate) fn page_size(field: &'static str, count: u32) -> Result<u32, CoordinatorError> {
    match count {
        0 => Ok(PAGE_ENTRIES_DEFAULT),
        1..=PAGE_ENTRIES_MAX => Ok(count),
        _ => Err(CoordinatorError::Field { field, rule: format!("{count} exceeds the limit of {PAGE_ENTRIES_MAX}") }),
    }
}

impl Coordinator {
    /// Lists one page of documents in name order over all shards. The token keeps the timestamp of the first page, so
    /// all pages show one snapshot. A stale read can continue a strong listing on a minority of the replicas, if they have
    /// resolved that timestamp.
    ///
    /// Errors: [`CoordinatorError::Field`] for a timestamp in the future and for a malformed token;
    /// [`CoordinatorError::ContainerDropped`] if the container was deleted since the page before.
    #[boxed]
    pub async fn list_documents<'a>(
        &'a self,
        request: ListRequest<'a>,
        limit: Duration,
    ) -> Result<Listed, CoordinatorError> {
        let (deadline, consistency) = (Instant::now() + limit, request.consistency);
        let container = &ContainerName::parse(request.container)?;
        let count = page_size("page_size", request.count)?;
        let token = (!request.token.is_empty()).then(|| Token::parse(request.token)).transpose()?;
        let at = match (request.at, token.map(|token| token.at.0)) {
            (Some(asked), Some(before)) if asked != before => {
                let rule = format!("{asked} differs from {before}, the timestamp of the previous page; omit it");
                return Err(CoordinatorError::Field { field: "at_timestamp", rule });
            }
            (asked, before) => before.or(asked),
        };
        let this = &self.clone().with_given_timestamp(at);
        if let Some(at) = at {
            this.check_given_timestamp(at, consistency, limit).await?;
        }
        let ListRequest { prefix, delimiter, .. } = request;
        let folders = Folders { prefix, delimiter };
        let resumed = token.map(|token| folders.resume_after(token.after));
        let after = resumed.as_deref();
        let range = request.range.unwrap_or(HashRange::ALL);
        let list = |container: MapContainer| async move {
            let point = this.container_point(container.id, consistency, at, deadline).await?;
            this.check_snapshot(&container, point.read, None)?;
            // Only the task of a backup asks for a range.
            if request.range.is_some() {
                this.check_all_labels(&container)?;
            }
            let read = point.read;
            let visible = &this.visibility_within(&container, (prefix, after), read, deadline).await?;
            let page = PageRequest {
                container: container.id,
                visible,
                prefix,
                delimiter,
                after,
                count,
                read,
                schema_revision: None,
            };
            let pages = this.pages_within(page, range, deadline).await?;
            Ok::<_, CoordinatorError>((container, point, pages))
        };
        let (found, point, pages): (MapContainer, ReadPoint, _) = match at {
            // A deleted container took its old versions with it, so another container of the same name is no
            // substitute.
            Some(_) => list(self.find_same_container(container, token.map(|token| token.container)).await?).await?,
            None => self.with_container(container, list).await?,
        };
        let id = found.id;
        let (merged, has_more) = merge_pages(container, id, pages, usize::MAX);
        let mut listed =
            Listed { documents: Vec::new(), folders: Vec::new(), next: String::new(), served: point.served };
        let previous = token.and_then(|token| folders.of(token.after));
        let taken = listed.fill(&merged, folders, previous, count as usize);
        if let Some(last) = merged[..taken].last().filter(|_| has_more || taken < merged.len()) {
            listed.next = Token { at: listed.served.read_ts, container: id, after: last.stored.name.as_str() }.text();
        }
        if let Some(range) = request.range {
            // A shard reaches beyond the range while this node has not learned of its split.
            let hash =
                |stored: &Stored| stored.placed_by.unwrap_or_else(|| found.partitioner().hash(stored.name.as_str()));
            listed.documents.retain(|document| range.contains(hash(&document.stored)));
        }
        Ok(listed)
    }

    /// The container with this name, which has to be the `expected` one. If it is not, the map of this node may be old,
    /// so a new map is fetched first.
    async fn find_same_container(
        &self,
        name: &ContainerName,
        expected: Option<ContainerId>,
    ) -> Result<MapContainer, CoordinatorError> {
        let found = self.find_container(name).await?;
        let Some(container) = expected.filter(|expected| *expected != found.id) else { return Ok(found) };
        self.confirm_map(name).await?;
        let found = self.find_container(name).await?;
        if found.id == container { Ok(found) } else { Err(CoordinatorError::ContainerDropped { container }) }
    }

    /// Reads each shard as far as the requested page needs it.
    pub(crate) async fn pages(
        &self,
        request: PageRequest<'_>,
        deadline: Instant,
    ) -> Result<Vec<(ShardId, ShardPage)>, CoordinatorError> {
        self.pages_within(request, HashRange::ALL, deadline).await
    }

    /// As [`Self::pages`], for the shards that overlap a range.
    pub(crate) async fn pages_within(
        &self,
        request: PageRequest<'_>,
        range: HashRange,
        deadline: Instant,
    ) -> Result<Vec<(ShardId, ShardPage)>, CoordinatorError> {
        let transport = self.transport();
        let folders = Folders { prefix: request.prefix, delimiter: request.delimiter };
        let read = |shard, count| {
            self.ask_reader(shard, deadline, request.read, move |node, left| async move {
                transport.list(&node, shard, PageRequest { count, ..request }, left).await
            })
        };
        follow_splits(|| async {
            shard_pages::gather(self.router().shards_within(request.container, range)?, folders, request.count, read)
                .await
        })
        .await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_token_survives_any_document_name() {
        let token = Token { at: Timestamp(17), container: ContainerId(3), after: "2026/a.b/c.xml" };
        assert_eq!(Token::parse(&token.text()).unwrap(), token);
        for none in ["o1.xml", "2026/o1.xml", "17/o1.xml", "17.x/o1.xml", "/"] {
            let refused = Token::parse(none).unwrap_err();
            assert!(matches!(refused, CoordinatorError::Field { field: "page_token", .. }), "{none}: {refused}");
        }
    }
}
