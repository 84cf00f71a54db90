//! Reads one document: by its name, by its shard key, or through the directory of its container.
//!
//! ```text
//!  names place documents       the shard of (container, name) has the document
//!  shard keys place documents  the shard of (container, name) has the directory entry with the key's hash
//!                              the shard of (container, key) has the document; asked at once if the client knows the key
//! ```

use crate::change::DocumentKey;
use crate::coordinator::Coordinator;
use crate::documents::request::{DocumentInfo, DocumentRef, GetRequest, ReadAnswer};
use crate::documents::stale_attempts::StaleAttempts;
use crate::shards::splits::follow_splits;
use crate::transactions::attempt::PlacedDocument;
use crate::transactions::read_log::Reach;
use phoenixmldb_protocol::error::CoordinatorError;
use phoenixmldb_protocol::transport::{ContentWanted, Read, ReadConsistency, ReadRequest, Served, Stored};
use phoenixmldb_shard::txn::Seen;
use phoenixmldb_store::{EncodedDocument, Placement};
use phoenixmldb_types::{ContainerName, DocumentName, MapContainer, ShardId, Timestamp, Visibility, boxed};
use std::time::Duration;
use tokio::time::Instant;

impl Coordinator {
    /// Reads a document without knowing its shard key, as [`Coordinator::get_document_with`].
    #[boxed]
    pub async fn get_document(
        &self,
        container: &str,
        name: &str,
        consistency: ReadConsistency,
        at: Option<u64>,
        with_content: bool,
        limit: Duration,
    ) -> Result<ReadAnswer, CoordinatorError> {
        let request = GetRequest { container, name, shard_key: None, consistency, at, with_content };
        self.get_document_with(request, limit).await
    }

    /// Reads a document. With a shard key only the shard of that key is asked, and a document with another key is not
    /// found. Error: [`CoordinatorError::Field`] for a shard key in a container without a shard key path.
    #[boxed]
    pub async fn get_document_with<'a>(
        &'a self,
        request: GetRequest<'a>,
        limit: Duration,
    ) -> Result<ReadAnswer, CoordinatorError> {
        self.get_content(request, ContentWanted::whole_if(request.with_content), limit).await
    }

    /// As [`Coordinator::get_document_with`], for a caller that needs only some blocks, and fetches them with
    /// [`Coordinator::blocks_from`].
    #[boxed]
    pub async fn get_document_beginning<'a>(
        &'a self,
        request: GetRequest<'a>,
        limit: Duration,
    ) -> Result<ReadAnswer, CoordinatorError> {
        self.get_content(request, ContentWanted::Beginning, limit).await
    }

    async fn get_content(
        &self,
        request: GetRequest<'_>,
        content: ContentWanted,
        limit: Duration,
    ) -> Result<ReadAnswer, CoordinatorError> {
        let deadline = Instant::now() + limit;
        let GetRequest { consistency, at, .. } = request;
        let this = &self.clone().with_given_timestamp(at);
        let (container, name) = (&ContainerName::parse(request.container)?, &DocumentName::parse(request.name)?);
        // A document may be stored under the name as it was typed; see `migrations.rs`.
        let composed = &name.in_normal_form();
        if let Some(at) = at {
            this.check_given_timestamp(at, consistency, limit).await?;
        }
        let read_as = |this: &Self, container: &MapContainer, read| {
            let this = this.clone();
            let container = container.clone();
            async move {
                let (this, container) = (&this, &container);
                this.check_snapshot(container, read, composed.is_none().then_some(name))?;
                let read_named = |name| async move {
                    let document = DocumentRef { container, name };
                    match request.shard_key {
                        Some(key) => this.read_by_key(document, key, read, content, deadline).await,
                        None => this.read_document(document, read, content, deadline).await,
                    }
                };
                let answer = read_named(name).await?;
                match composed {
                    Some(composed) if answer.document.is_none() => read_named(composed).await,
                    Some(_) | None => Ok(answer),
                }
            }
        };
        let read_as = &read_as;
        let read = |this: Self, container: MapContainer, at: Option<Timestamp>| async move {
            let read = match consistency {
                ReadConsistency::Strong => at.map_or(Read::Newest, Read::At),
                ReadConsistency::Stale => at.map_or(Read::Stale, Read::StaleAt),
            };
            read_as(&this, &container, read).await
        };
        match at {
            // A deleted container took its old versions with it, so another container of the same name is no
            // substitute.
            Some(at) => {
                let container = &self.find_container(container).await?;
                let read_at = |this, at| read(this, container.clone(), Some(at));
                Box::pin(this.read_own_version(container, Timestamp(at), read_at)).await
            }
            None => self.with_container(container, |container| read(this.clone(), container, None)).await,
        }
    }

    /// Reads a document whose shard key the caller has given.
    pub async fn read_by_key(
        &self,
        document: DocumentRef<'_>,
        shard_key: &str,
        read: Read,
        content: ContentWanted,
        deadline: Instant,
    ) -> Result<ReadAnswer, CoordinatorError> {
        let container = &document.container.name;
        if !document.container.is_keyed() {
            let rule = format!(
                "container {container} has no shard key path and is sharded by document name; omit the shard key"
            );
            return Err(CoordinatorError::Field { field: "shard_key", rule });
        }
        let hash = document.container.partitioner().hash(shard_key);
        let mut answer = self.read_at_hash(hash, document, read, content, deadline).await?;
        // The shard may hold a document of this name with another key.
        answer.document = answer.document.filter(|(info, _)| info.stored.placed_by == Some(hash));
        Ok(answer)
    }

    /// Reads a document by its name.
    pub async fn read_document(
        &self,
        document: DocumentRef<'_>,
        read: Read,
        content: ContentWanted,
        deadline: Instant,
    ) -> Result<ReadAnswer, CoordinatorError> {
        if document.container.is_keyed() {
            return self.read_through_directory(document, read, content, deadline).await;
        }
        self.read_at_hash(document.name_hash(), document, read, content, deadline).await
    }

    /// Reads the directory entry of a document, then the document, both at one timestamp.
    async fn read_through_directory(
        &self,
        document: DocumentRef<'_>,
        read: Read,
        content: ContentWanted,
        deadline: Instant,
    ) -> Result<ReadAnswer, CoordinatorError> {
        let left = deadline.saturating_duration_since(Instant::now());
        let read = match read {
            Read::Newest => self.strong_point(None, left).await?.read,
            Read::Stale => {
                let mut attempts = StaleAttempts::new(self, None, deadline);
                loop {
                    let (this, point) = Box::pin(attempts.next()).await?;
                    let answer = Box::pin(this.read_at_entry(document, point.read, content, deadline)).await;
                    if answer.is_ok() || !this.lacks_coverage() {
                        return answer;
                    }
                }
            }
            Read::At(_) | Read::Snapshot(_) | Read::StaleAt(_) => read,
        };
        self.read_at_entry(document, read, content, deadline).await
    }

    async fn read_at_entry(
        &self,
        document: DocumentRef<'_>,
        read: Read,
        content: ContentWanted,
        deadline: Instant,
    ) -> Result<ReadAnswer, CoordinatorError> {
        // A name is on one shard at a time, and a look at a shard that is led here costs far less than a call to the directory.
        if let Some(hash) = self.read_log(read).and_then(|log| log.likely_hash())
            && self.router().locate_hash(hash).is_ok_and(|shard| self.router().leads(shard.id))
            && let answer @ ReadAnswer { document: Some(_), .. } =
                self.read_at_hash(hash, document, read, content, deadline).await?
        {
            return Ok(answer);
        }
        let (entry, served) = self.directory_entry(document, read, deadline).await?;
        let Some(entry) = entry else { return Ok(ReadAnswer { document: None, served }) };
        let answer = self.read_at_hash(entry.hash, document, read, content, deadline).await?;
        // A transaction that reads ahead may see the entry at its snapshot, and the document after it has been deleted.
        if answer.document.is_none() && self.read_log(read).is_some_and(|log| log.ahead_of().is_some()) {
            let (container, document) = (document.container.name.to_string(), document.name.to_string());
            return Err(CoordinatorError::TransactionConflict { container, document, winner: None, version: 0 });
        }
        // After a loss of data, entries outlive their documents until the directory is repaired.
        if answer.document.is_none() && self.router().map()?.shards.timeline() == 0 {
            let unmasked = self.seeing(Visibility::ALL);
            let stored = Box::pin(unmasked.read_at_hash(entry.hash, document, read, ContentWanted::Nothing, deadline));
            if stored.await?.document.is_none() {
                return Err(self.error_of_dangling_entry(document).await);
            }
            // The node that has answered would tell that the name has an entry.
            return Ok(ReadAnswer { document: None, served });
        }
        Ok(answer)
    }

    /// What the directory of the container says about a document; `None`: there is no such document.
    pub(crate) async fn directory_entry(
        &self,
        document: DocumentRef<'_>,
        read: Read,
        deadline: Instant,
    ) -> Result<(Option<Placement>, Served), CoordinatorError> {
        if let Some(entry) = self.read_log(read).and_then(|log| log.known_entry(&document.key())) {
            return Ok((entry, self.served_here(read)));
        }
        let container = document.container.id.directory();
        let request = ReadRequest {
            container,
            visible: &Visibility::ALL,
            name: document.name,
            read,
            content: ContentWanted::Whole,
        };
        let (found, served, _) = self.read_stored(document.name_hash(), request, deadline).await?;
        Ok((found.and_then(|(_, content)| content?.placement), served))
    }

    /// Why a directory entry has no document: the container is being dropped, or an invariant is broken.
    async fn error_of_dangling_entry(&self, document: DocumentRef<'_>) -> CoordinatorError {
        let (container, name) = (document.container, document.name);
        if let Err(error) = self.confirm_map(&container.name).await {
            return error;
        }
        match self.router().container(&container.name) {
            Ok(present) if present.id == container.id => CoordinatorError::Internal {
                what: "reading a document",
                reason: format!(
                    "the name directory of {} has an entry for {name}, but the document is missing",
                    container.name
                ),
            },
            Ok(_) => CoordinatorError::ContainerDropped { container: container.id },
            Err(error) => error,
        }
    }

    /// Reads a document on the shard of `hash`.
    pub(crate) async fn read_at_hash(
        &self,
        hash: u64,
        document: DocumentRef<'_>,
        read: Read,
        content: ContentWanted,
        deadline: Instant,
    ) -> Result<ReadAnswer, CoordinatorError> {
        let DocumentRef { container, name } = document;
        let mut visible = self.visibility(container);
        if super::departures::needs_clearing(container, &visible) {
            visible = self.clearing(container, &visible, vec![name.clone()], deadline).await?;
        }
        let request = ReadRequest { container: container.id, visible: &visible, name, read, content };
        let (found, served, shard) = self.read_stored(hash, request, deadline).await?;
        let info = |stored| DocumentInfo {
            container: container.name.clone(),
            container_id: container.id,
            stored,
            shard,
            warnings: Vec::new(),
        };
        Ok(ReadAnswer { document: found.map(|(stored, content)| (info(stored), content)), served })
    }

    /// Reads what the shard of `hash` stores under a name.
    pub(crate) async fn read_stored(
        &self,
        hash: u64,
        request: ReadRequest<'_>,
        deadline: Instant,
    ) -> Result<(Option<(Stored, Option<EncodedDocument>)>, Served, ShardId), CoordinatorError> {
        follow_splits(|| async {
            let shard = self.router().locate_hash(hash)?.id;
            let (found, served) = self.read_on(shard, request, deadline).await?;
            Ok((found, served, shard))
        })
        .await
    }

    /// Reads what a shard stores under a name, or what the read log of the transaction allows instead.
    pub(crate) async fn read_on(
        &self,
        shard: ShardId,
        request: ReadRequest<'_>,
        deadline: Instant,
    ) -> Result<(Option<(Stored, Option<EncodedDocument>)>, Served), CoordinatorError> {
        let ReadRequest { container, name, mut read, content, .. } = request;
        let transport = self.transport();
        let logged = self.read_log(read).map(|log| {
            let placed = PlacedDocument { shard, key: DocumentKey { container, name: name.clone() } };
            (log, log.reach_on(shard), placed)
        });
        if let Some((log, Reach::Proposals | Reach::Newest, placed)) = &logged
            && let Some(proposed) = transport.proposed(shard, container, name)
            && log.go_ahead(placed)
        {
            let stored = proposed.content.as_ref().map(|content| Stored::uncommitted(name.clone(), content));
            log.record(placed.clone(), Seen::Proposal(proposed.start_ts), stored.as_ref(), true);
            let content = proposed.content.filter(|_| content != ContentWanted::Nothing);
            return Ok((stored.map(|stored| (stored, content)), self.served_here(read)));
        }
        if matches!(logged, Some((_, Reach::Newest, _))) {
            read = Read::Newest;
        }
        if let Some(at) = self.snapshot_of(read)
            && self.follows(shard)
            && !transport.may_read_locally(shard, at)
        {
            self.record_remote_read(at);
        }
        let get =
            |node, read, left| async move { transport.get(&node, shard, ReadRequest { read, ..request }, left).await };
        let (found, served) = self.ask_nearest(shard, deadline, read, get).await?;
        if let Some((log, reach, placed)) = logged {
            let stored = found.as_ref().map(|(stored, _)| stored);
            log.record(
                placed,
                stored.map_or(Seen::Absent, |it| Seen::Version(it.version)),
                stored,
                reach == Reach::Newest,
            );
        }
        Ok((found, Served { stale: read.is_stale(), ..served }))
    }

    /// For an answer that no replica has given.
    pub(crate) fn served_here(&self, read: Read) -> Served {
        let read_ts = read.timestamp().unwrap_or_default();
        Served { read_ts, node: self.router().own().to_string(), ..Served::default() }
    }
}
