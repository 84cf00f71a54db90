//! `dbxml:doc-at`: earlier versions of documents in queries.

use crate::resolver::reader::{ClusterReader, Fetched, refuse_binary};
use phoenixmldb_coordinator::Coordinator;
use phoenixmldb_coordinator::documents::request::DocumentRef;
use phoenixmldb_protocol::error::CoordinatorError;
use phoenixmldb_protocol::transport::{ContentWanted, Read, ReadConsistency};
use phoenixmldb_protocol::trees::{tree, unreadable};
use phoenixmldb_types::{ContainerName, Timestamp};
use phoenixmldb_xdm::atomic::AtomicType;
use phoenixmldb_xdm::error::{Result, fail, quoted};
use phoenixmldb_xdm::{Atomic, Node};
use std::sync::atomic::Ordering;
use std::time::Duration;

const NANOS_PER_MS: i128 = 1_000_000;

/// The timestamp that a version or an `xs:dateTime` stands for.
pub(crate) fn timestamp_of(at: &Atomic) -> Result<Timestamp> {
    if let Atomic::DateTime(moment, AtomicType::DateTime | AtomicType::DateTimeStamp) = at {
        return Ok(Timestamp::end_of_ms(u64::try_from(moment.instant(0).max(0) / NANOS_PER_MS).unwrap_or(u64::MAX)));
    }
    let text = at.to_str();
    let version = text.trim().parse().ok().filter(|version| *version > 0).map(Timestamp);
    version.ok_or_else(|| {
        fail("FORG0001", format!("{} is not a version; pass a version or an xs:dateTime", quoted(&text)))
    })
}

impl ClusterReader {
    /// Blocks the thread. The tree has no origin, so updates to it are not stored.
    pub(crate) fn document_at(&self, uri: &str, at: Timestamp) -> Result<Node> {
        self.has_fetched.store(true, Ordering::Relaxed);
        self.coordinator.keep_snapshot();
        match self.runtime.block_on(Box::pin(self.fetch_at(uri, at))) {
            Ok(found) => found.ok_or_else(|| fail("FODC0002", format!("document {uri} did not exist at {}", at.0))),
            Err(error @ (CoordinatorError::TooOld { .. } | CoordinatorError::DistortedTime { .. })) => {
                Err(fail("FODC0002", format!("cannot read {uri}: {error}; {}", error.help())))
            }
            Err(error) => Err(self.query_error(error)),
        }
    }

    async fn fetch_at(&self, uri: &str, at: Timestamp) -> Fetched<Option<Node>> {
        let deadline = self.scope.deadline;
        let Some((container, name)) = self.place(uri).await? else { return Ok(None) };
        let container = &self.find_container(&ContainerName::parse(&container)?).await?;
        let name = &self.coordinator.meant_name(container, &name, deadline).await?;
        let document = DocumentRef { container, name };
        if let Some(known) = self.held.version(document.key(), at) {
            return Ok(Some(known));
        }
        self.coordinator.check_given_timestamp(at.0, ReadConsistency::Stale, Duration::ZERO).await?;
        let coordinator = self.coordinator.clone().with_given_timestamp(Some(at.0));
        // A query sees nothing beyond its own snapshot.
        let read = |at: Timestamp| match self.scope.read {
            Read::Snapshot(snapshot) if at >= snapshot => Read::Snapshot(snapshot),
            Read::At(snapshot) | Read::Snapshot(snapshot) => Read::At(at.min(snapshot)),
            Read::StaleAt(snapshot) => Read::StaleAt(at.min(snapshot)),
            Read::Newest | Read::Stale => Read::StaleAt(at),
        };
        if read(at) == self.scope.read {
            self.reads.lock().documents.insert(document.key(), container.name.clone());
        }
        let read_at = |coordinator: Coordinator, at| {
            let read = read(at);
            async move {
                coordinator.check_snapshot(container, Read::Newest, Some(name))?;
                coordinator.read_document(document, read, ContentWanted::Whole, deadline).await
            }
        };
        let found = coordinator.read_own_version(container, at, read_at).await?.document;
        let Some((info, Some(content))) = found else { return Ok(None) };
        if !self.may_see(container, &info.stored) {
            return Ok(None);
        }
        refuse_binary(&info)?;
        let content = self.coordinator.whole(&info, content, deadline).await?;
        phoenixmldb_memory::expect(info.stored.bytes)?;
        let tree = tree(container.name.as_str(), &info.stored, &content).map_err(unreadable)?;
        Ok(self.sees(container, &tree).then(|| self.held.add_version(document.key(), at, &tree)))
    }
}
