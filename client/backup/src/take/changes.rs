//! Learns from the change feed what an incremental backup has to contain, so that it transfers only the changes
//! and needs nothing of its base but the totals.
//!
//! A feed cannot report commits that have vanished, for example with a disk that was rolled back. So the digest of the base,
//! updated by the changes, has to equal that of the cluster.

use crate::job::containers::{chosen, confirmed};
use crate::job::{Activity, Cause, JobError};
use crate::repository::{Record, Totals};
use phoenixmldb_client::documents::ListOptions;
use phoenixmldb_client::v1::{ChangeKind, Consistency, DocumentInfo, DocumentVersion, ListChangesRequest};
use phoenixmldb_client::{Client, ClientError, Code, RetryPolicy};
use phoenixmldb_types::limits::BATCH_DOCUMENTS_MAX;
use phoenixmldb_types::{ContainerName, Digest};
use std::collections::BTreeMap;
use tokio::time::Instant;

/// Events in one page: the most that a node returns.
const PAGE_EVENTS: u32 = 10_000;

/// Longest wait for a page, in milliseconds. A feed is about a second behind, and does not end a wait without events.
const WAIT_MS: u32 = 100;

/// Attempts at a page that is rejected with `OVERLOADED`, in attempts. A stalled consumer can hold the memory of feeds for longer
/// than the backup may wait, and comparing listings needs none of it.
const OVERLOADED_ATTEMPTS: u32 = 3;

/// Most changed documents, in documents: their names take up to a few hundred megabytes.
const CHANGES_MAX: usize = 500_000;

/// Most new content, in bytes. It is read at one timestamp, so it has to take much less than the retention of versions.
const CONTENT_BYTES_MAX: u64 = 4 << 30;

/// By the number of each container that the base has too.
pub(super) type Changes = BTreeMap<u64, ContainerChanges>;

pub(super) struct ContainerChanges {
    /// The last change of each document, by name.
    pub(super) last: BTreeMap<String, DocumentVersion>,
    /// The size of the container once the changes are applied.
    pub(super) totals: Totals,
}

/// Why the changes have to be found in another way.
pub(super) enum Untold {
    /// The feed cannot tell them, for this reason.
    Unknown(String),
    /// The base has versions of this container that the cluster has lost or purged.
    Diverged(String),
}

enum Stop {
    Unknown(String),
    Diverged,
    Failed(JobError),
}

impl From<ClientError> for Stop {
    fn from(error: ClientError) -> Self {
        match error.code() {
            Some(
                Code::TimestampTooOld
                | Code::Refused
                | Code::PermissionDenied
                | Code::InvalidArgument
                | Code::ContainerNotFound
                | Code::Overloaded
                | Code::Internal,
            ) => Self::Unknown(error.to_string()),
            _ => Self::Failed(error.into()),
        }
    }
}

struct Collector {
    /// Bound to the container that is being read.
    client: Client,
    activity: Activity,
    since: u64,
    until: u64,
    documents: usize,
    content_bytes: u64,
}

/// The changes from `base` to the timestamp `until`.
pub(super) async fn collect(
    client: &Client,
    base: &Record,
    wanted: &[ContainerName],
    until: u64,
    activity: &Activity,
) -> Result<Result<Changes, Untold>, JobError> {
    let cluster = confirmed(client).await?;
    let mut collector = Collector {
        client: client.clone(),
        activity: activity.clone(),
        since: base.timestamp,
        until,
        documents: 0,
        content_bytes: 0,
    };
    let known: BTreeMap<u64, Totals> = base.containers.iter().map(|totals| (totals.id, *totals)).collect();
    let mut changes = Changes::new();
    for container in chosen(client, &cluster, wanted, until).await?.containers {
        collector.client = client.for_container_id(container.id);
        let collected = match known.get(&container.id) {
            Some(before) => collector.changes(&container.name, *before).await.map(Some),
            None => collector.count_new(&container.name).await.map(|()| None),
        };
        activity.advance();
        match collected {
            Ok(found) => changes.extend(found.map(|found| (container.id, found))),
            Err(Stop::Unknown(why)) => return Ok(Err(Untold::Unknown(why))),
            Err(Stop::Diverged) => return Ok(Err(Untold::Diverged(container.name))),
            Err(Stop::Failed(error)) => return Err(error),
        }
    }
    // Feeds are opened by name, so a container that was renamed meanwhile may have been mistaken for another.
    let now = confirmed(client).await?;
    let names: BTreeMap<u64, &str> = now.containers.iter().map(|it| (it.id, it.name.as_str())).collect();
    if cluster.containers.iter().any(|it| changes.contains_key(&it.id) && names.get(&it.id) != Some(&it.name.as_str()))
    {
        return Ok(Err(Untold::Unknown("a container was renamed or deleted meanwhile".to_owned())));
    }
    Ok(Ok(changes))
}

/// Makes single attempts with `once` while the node is overloaded, and leaves any other failure to the retries of `patiently`.
async fn unless_overloaded<T, F, G>(once: impl Fn() -> F, patiently: impl FnOnce() -> G) -> Result<T, Stop>
where
    F: Future<Output = Result<T, ClientError>>,
    G: Future<Output = Result<T, ClientError>>,
{
    let mut attempts = 0;
    loop {
        attempts += 1;
        match once().await {
            Ok(answer) => return Ok(answer),
            Err(error) if error.code() != Some(Code::Overloaded) => return Ok(patiently().await?),
            Err(error) if attempts == OVERLOADED_ATTEMPTS => return Err(error.into()),
            Err(error) => tokio::time::sleep(error.overload_delay()).await,
        }
    }
}

impl Collector {
    fn add_content(&mut self, bytes: u64) -> Result<(), Stop> {
        self.content_bytes = self.content_bytes.saturating_add(bytes);
        if self.content_bytes > CONTENT_BYTES_MAX {
            return Err(Stop::Unknown(format!("more than {} have changed", bytesize::ByteSize(CONTENT_BYTES_MAX))));
        }
        Ok(())
    }

    async fn count_new(&mut self, container: &str) -> Result<(), Stop> {
        self.add_content(self.client.get_container(container).await?.bytes)
    }

    async fn changes(&mut self, container: &str, before: Totals) -> Result<ContainerChanges, Stop> {
        let Some(digest) = before.digest else {
            return Err(Stop::Unknown("the last backup was taken by an earlier release".to_owned()));
        };
        let last = self.last_changes(container).await?;
        let puts = last.values().filter(|change| change.kind() == ChangeKind::Put);
        let added_bytes = puts.clone().map(|put| put.bytes).sum();
        self.add_content(added_bytes)?;
        let mut digest = puts
            .clone()
            .fold(Digest(digest), |all, put| all.with(Digest::of(&put.name, put.version, put.content_hash)));
        let mut totals =
            Totals { documents: before.documents + puts.count() as u64, bytes: before.bytes + added_bytes, ..before };
        let names: Vec<&String> = last.keys().collect();
        for batch in names.chunks(BATCH_DOCUMENTS_MAX) {
            self.activity.advance();
            for replaced in self.versions_in_base(container, batch.iter().copied().cloned().collect()).await? {
                totals.documents = totals.documents.saturating_sub(1);
                totals.bytes = totals.bytes.saturating_sub(replaced.bytes);
                digest = digest.without(Digest::of(&replaced.name, replaced.version, replaced.content_hash));
            }
        }
        match self.digest(container).await {
            Ok(actual) if actual == digest.0 => {
                Ok(ContainerChanges { last, totals: Totals { digest: Some(actual), ..totals } })
            }
            Ok(_) => Err(Stop::Diverged),
            Err(error) => {
                Err(Stop::Unknown(format!("the cluster cannot confirm the last backup of {container}: {error}")))
            }
        }
    }

    async fn digest(&self, container: &str) -> Result<u64, ClientError> {
        if let Ok(digest) = self.client.digest_container(container, self.until).await {
            return Ok(digest);
        }
        // The container may be too large for one call.
        let mut digest = Digest::default();
        let mut token = Some(String::new());
        while let Some(page_token) = token {
            let options = ListOptions {
                page_token,
                consistency: Consistency::Strong,
                at_timestamp: Some(self.until),
                ..ListOptions::default()
            };
            let page = self.client.list_documents_with(container, options).await?;
            self.activity.advance();
            digest = page
                .documents
                .iter()
                .map(|it| Digest::of(&it.name, it.version, it.content_hash))
                .fold(digest, Digest::with);
            token = Some(page.next_page_token).filter(|next| !next.is_empty());
        }
        Ok(digest.0)
    }

    async fn last_changes(&mut self, container: &str) -> Result<BTreeMap<String, DocumentVersion>, Stop> {
        let mut request = ListChangesRequest {
            container: container.to_owned(),
            since_timestamp: Some(self.since),
            limit: PAGE_EVENTS,
            ..ListChangesRequest::default()
        };
        let mut last = BTreeMap::new();
        let patience = self.client.options().request_timeout;
        let mut deadline = Instant::now() + patience;
        let impatient = self.client.with_retry_policy(RetryPolicy { max_retries: 0, ..RetryPolicy::default() });
        loop {
            let page = unless_overloaded(
                || impatient.list_changes(request.clone()),
                || self.client.list_changes(request.clone()),
            );
            let page = Box::pin(page).await?;
            if page.cursor != request.after {
                self.activity.advance();
                deadline = Instant::now() + patience;
            }
            let changes = page.events.into_iter().filter_map(|event| event.change);
            for change in changes.filter(|change| change.version <= self.until) {
                self.documents += usize::from(last.insert(change.name.clone(), change).is_none());
            }
            if self.documents > CHANGES_MAX {
                return Err(Stop::Unknown(format!("more than {CHANGES_MAX} documents have changed")));
            }
            if page.complete_timestamp >= self.until {
                return Ok(last);
            }
            if Instant::now() >= deadline {
                let why = format!("the change feed of {container} has not advanced for {} s", patience.as_secs());
                return Err(Stop::Failed(JobError::new(Cause::Timeout, why)));
            }
            request = ListChangesRequest { after: page.cursor, since_timestamp: None, wait_ms: WAIT_MS, ..request };
        }
    }

    /// Those of these documents that existed at the time of the base.
    async fn versions_in_base(&self, container: &str, mut names: Vec<String>) -> Result<Vec<DocumentInfo>, Stop> {
        let at_timestamp = Some(self.since);
        let mut versions = Vec::new();
        while !names.is_empty() {
            let asked = names.len();
            let read = self.client.get_documents(container, names, Consistency::Strong, at_timestamp).await?;
            versions.extend(read.documents.into_iter().filter_map(|got| got.document));
            names = read.omitted;
            if names.len() == asked {
                break;
            }
        }
        // These are too large for a batch. A name is the first of all that begin with it.
        for name in names {
            let consistency = Consistency::Strong;
            let options =
                ListOptions { prefix: name.clone(), page_size: 1, consistency, at_timestamp, ..ListOptions::default() };
            let listed = self.client.list_documents_with(container, options).await?.documents;
            versions.extend(listed.into_iter().filter(|info| info.name == name));
        }
        Ok(versions)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use phoenixmldb_client::PublicError;
    use std::cell::RefCell;
    use std::future::ready;

    /// Which call has answered, or why the feed is not used, after single attempts that end with these codes.
    async fn outcome(codes: &[Code]) -> Result<&'static str, String> {
        let left = RefCell::new(codes.iter());
        let refused = |code: &Code| {
            let error = Box::new(PublicError::new(*code, "no memory for feeds").with("retry_after_ms", 1_000));
            Err(ClientError::Refused { error, node: String::new(), attempts: 1 })
        };
        let once = || ready(left.borrow_mut().next().map_or(Ok("once"), refused));
        unless_overloaded(once, || ready(Ok("patiently"))).await.map_err(|stop| match stop {
            Stop::Unknown(why) => why,
            Stop::Diverged => unreachable!(),
            Stop::Failed(error) => panic!("the backup has failed: {}", error.why),
        })
    }

    #[tokio::test(start_paused = true)]
    async fn a_feed_that_stays_overloaded_is_given_up_for_listings() {
        let begun = Instant::now();
        assert_eq!(outcome(&[Code::Overloaded; 3]).await, Err("no memory for feeds".to_owned()));
        assert!((2_000..=3_002).contains(&begun.elapsed().as_millis()), "{:?}", begun.elapsed());
        assert_eq!(outcome(&[Code::Overloaded; 2]).await, Ok("once"));
        assert_eq!(outcome(&[Code::ShardUnavailable]).await, Ok("patiently"));
    }
}
