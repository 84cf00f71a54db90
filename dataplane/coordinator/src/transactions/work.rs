//! The calls of an open transaction. It sees its own writes first, and everything else as of its start timestamp.

use crate::change::permission_for;
use crate::change::{DocumentKey, Home, Write};
use crate::coordinator::Coordinator;
use crate::documents::blocks::may_refer_to_blocks;
use crate::documents::encode::{bounded_metadata, check_removed_keys, encode_binary, encode_document};
use crate::documents::prefetch::ReadOptions;
use crate::documents::request::{DeleteRequest, DocumentInfo, DocumentRef, PutRequest, ReadAnswer};
use crate::documents::validation::Admitted;
use crate::fingerprint::{Fingerprint, stamped};
use crate::limits::{FIRM_ATTEMPTS_MIN, RETRY_DOCUMENTS_MAX, TRANSACTION_TIMEOUT_MS_MAX, TRANSACTION_TIMEOUT_MS_MIN};
use crate::transactions::active::{ActiveTransaction, BeginRequest, Statements, TransactionGuard, TransactionState};
use crate::transactions::attempt::{Attempt, Mode, PlacedDocument, Priority, Retry};
use crate::transactions::containers::Containers;
use futures::FutureExt;
use phoenixmldb_access::{Permission, Permissions};
use phoenixmldb_protocol::error::CoordinatorError;
use phoenixmldb_protocol::transport::{ContentWanted, OpenTransaction, Read, Stored};
use phoenixmldb_shard::{Change, SessionStamp};
use phoenixmldb_store::EncodedDocument;
use phoenixmldb_types::DocumentName;
use phoenixmldb_types::limits::DOCUMENT_BYTES_MAX;
use phoenixmldb_types::{ContainerName, Feature, MapContainer, Metadata, ShardId, Timestamp, TxnHandle, boxed};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// A change of a document's metadata: first keys are removed, then values are set.
#[derive(Clone, Debug)]
pub struct MetadataRequest<'a> {
    /// Name of the container.
    pub container: &'a str,
    /// Name of the document.
    pub name: &'a str,
    /// Remove all present metadata.
    pub replace: bool,
    pub remove: Vec<&'a str>,
    pub set: Metadata,
    /// Makes the call idempotent.
    pub stamp: Option<SessionStamp>,
}

impl MetadataRequest<'_> {
    fn fingerprint(&self) -> u64 {
        let mut fingerprint = Fingerprint::of("metadata");
        fingerprint.field(self.container).field(self.name).flag(self.replace).metadata(Some(&self.set));
        for key in &self.remove {
            fingerprint.field(key);
        }
        fingerprint.finish()
    }
}

/// Checks a version precondition. `actual` is the version that the transaction sees; `None` if it sees no document.
pub fn check_version(document: DocumentRef<'_>, expected: u64, actual: Option<u64>) -> Result<(), CoordinatorError> {
    // Version 0 asks for no document. A document that the transaction has written itself exists, and has version 0.
    if actual == Some(expected).filter(|version| *version != 0) {
        return Ok(());
    }
    let (container, document) = document.names();
    Err(CoordinatorError::VersionConflict { container, document, actual: actual.unwrap_or(0), expected })
}

impl Coordinator {
    /// Opens a transaction on this node.
    #[boxed]
    pub async fn begin(&self, request: BeginRequest, limit: Duration) -> Result<OpenTransaction, CoordinatorError> {
        self.begin_attempt(request, Retry::Unannounced, limit).await
    }

    /// As [`Coordinator::begin`]. A retry first waits for its contended documents, for at most half of `limit`.
    #[boxed]
    pub async fn begin_attempt(
        &self,
        request: BeginRequest,
        retry: Retry,
        limit: Duration,
    ) -> Result<OpenTransaction, CoordinatorError> {
        let deadline = Instant::now() + limit;
        let ms = u64::try_from(request.timeout.as_millis()).unwrap_or(u64::MAX);
        if !(TRANSACTION_TIMEOUT_MS_MIN..=TRANSACTION_TIMEOUT_MS_MAX).contains(&ms) {
            let rule = format!("{ms} ms is not between 1 ms and {} minutes", TRANSACTION_TIMEOUT_MS_MAX / 60_000);
            return Err(CoordinatorError::Field { field: "timeout", rule });
        }
        let may_queue = retry != Retry::Unannounced && !request.read_only;
        let next = match retry {
            Retry::Of(failed) if may_queue => self.next_attempt(failed).inspect(|_| self.forget_retry(failed)),
            Retry::Of(_) | Retry::Announced | Retry::Unannounced => None,
        };
        // The map is taken before the timestamp. So a container that is replaced between the two is refused, and not
        // confused with its successor.
        let map = self.router().map()?;
        let containers = Containers::new(map.clone());
        let mut attempt = None;
        let mut expected = Vec::new();
        if let Some(next) = next {
            attempt = Some(Box::pin(self.queue(next.priority, deadline - limit / 2)).await);
            expected = next.expected;
        }
        let start_ts = self.now(deadline.saturating_duration_since(Instant::now())).await?;
        let owner = self.call().caller.user.clone();
        let transaction = self.transactions().insert(TxnHandle(start_ts), request, owner, containers)?;
        // A late attempt relies on its reservations alone.
        let is_late =
            attempt.as_ref().is_some_and(|attempt| attempt.priority.reservation.claim.attempt >= FIRM_ATTEMPTS_MIN);
        // A chain would take a hidden document for one that has just been created.
        let may_chain =
            || map.supports(Feature::ChainedCommits) && !map.containers.iter().any(|it| self.lacks_labels(it));
        if may_queue && !is_late && transaction.validates_reads() && may_chain() {
            self.transactions().allow_chain(&transaction);
        }
        self.prefetch_expected(&transaction, expected);
        *transaction.attempt.lock() =
            attempt.or_else(|| may_queue.then(|| Attempt::new(Priority::of_first(transaction.handle))));
        Ok(transaction.describe(self.router().own()))
    }

    /// Reads the documents of a failed attempt all at once, because others wait while its retry reads them.
    fn prefetch_expected(&self, transaction: &ActiveTransaction, mut expected: Vec<PlacedDocument>) {
        expected.retain(|placed| !self.router().leads(placed.shard));
        let Some(map) = self.router().map().ok().filter(|_| expected.len() > 1) else { return };
        let deadline = transaction.begun + transaction.request.timeout;
        let options =
            ReadOptions { read: Read::Snapshot(transaction.read_ts()), content: ContentWanted::Beginning, deadline };
        for PlacedDocument { key, .. } in expected {
            if let Some(container) = map.containers.iter().find(|known| known.id == key.container) {
                transaction.prefetcher.request(self, container.clone(), key.name, options).now_or_never();
            }
        }
    }

    /// Looks up, in the background, whether documents exist that the next calls of a transaction will ask about. Each is given by
    /// its container and name. Invalid names are left to those calls.
    pub fn look_ahead(&self, handle: TxnHandle, documents: Vec<(String, String)>) {
        let Ok(transaction) = self.active_transaction(handle) else { return };
        // Nearby followers serve them as fast.
        let has_all =
            || self.router().shards().is_ok_and(|shards| shards.into_iter().all(|shard| self.router().hosts(shard)));
        if documents.len() < 2 || has_all() {
            return;
        }
        let this = self.clone();
        let deadline = transaction.begun + transaction.request.timeout;
        let options = ReadOptions { read: Read::At(transaction.read_ts()), content: ContentWanted::Nothing, deadline };
        tokio::spawn(tokio::time::timeout_at(deadline, async move {
            for (container, name) in documents {
                let container = this.router().container(&ContainerName::parse(&container).ok()?).ok()?;
                transaction.prefetcher.request(&this, container, DocumentName::parse(&name).ok()?, options).await?;
            }
            Some(())
        }));
    }

    /// Makes [`Coordinator::begin`] fail from now on, so that clients use other nodes. Returns whether this node has
    /// unfinished transactions.
    #[must_use]
    pub fn refuse_new_transactions(&self) -> bool {
        self.transactions().close()
    }

    /// Waits until this node has no open transaction and no commit in progress.
    #[boxed]
    pub async fn transactions_finished(&self) {
        self.transactions().finished().await;
    }

    /// The container with this name, for a request that may be part of a transaction. Error:
    /// [`CoordinatorError::ContainerDropped`] if the name stood for another container earlier in the transaction.
    pub async fn find_container_in(
        &self,
        transaction: Option<&ActiveTransaction>,
        name: &ContainerName,
    ) -> Result<MapContainer, CoordinatorError> {
        let container = self.find_container(name).await?;
        if let Some(transaction) = transaction {
            transaction.containers.check(&container)?;
            self.check_snapshot(&container, Read::At(transaction.handle.0), None)?;
        }
        Ok(container)
    }

    /// A transaction of this node that is open, or has ended lately. To others than the caller who has begun it, it does
    /// not exist.
    pub fn active_transaction(&self, handle: TxnHandle) -> Result<Arc<ActiveTransaction>, CoordinatorError> {
        self.transaction_or(handle, None)
    }

    /// As [`Coordinator::active_transaction`]. Callers with the permission `or` get those of others, too.
    fn transaction_or(
        &self,
        handle: TxnHandle,
        or: Option<Permission>,
    ) -> Result<Arc<ActiveTransaction>, CoordinatorError> {
        let caller = &self.call().caller;
        let may_see = |transaction: &Arc<ActiveTransaction>| {
            caller.owns(transaction.owner.as_deref()) || or.is_some_and(|or| caller.rights.has(Permissions::of(&[or])))
        };
        let replay = self.replay().map(|replay| replay.0.clone()).filter(|replay| replay.handle == handle);
        let transaction = replay.or_else(|| self.transactions().get(handle)).filter(may_see);
        let node = || self.router().own().to_string();
        transaction.ok_or_else(|| CoordinatorError::TransactionNotOpen { txn: handle, node: node() })
    }

    /// Reads a document as the transaction sees it. A serializable transaction remembers the read, even if the call is
    /// refused afterwards, because the client may rely on the refusal.
    async fn read_in(
        &self,
        guard: &mut TransactionGuard,
        document: DocumentRef<'_>,
        with_content: bool,
        deadline: Instant,
    ) -> Result<ReadAnswer, CoordinatorError> {
        let read_ts = guard.transaction.read_ts();
        let transaction = guard.transaction.clone();
        let this = self.reading_for(Some(&transaction));
        let (key, buffer) = (document.key(), guard.buffer());
        let Some(own) = buffer.writes.get(&key) else {
            let options =
                ReadOptions { read: Read::Snapshot(read_ts), content: ContentWanted::whole_if(with_content), deadline };
            let answer = transaction.prefetcher.read(&this, document, options).await?;
            if transaction.validates_reads() {
                buffer.reads.documents.insert(key, document.container.name.clone());
            }
            return Ok(answer);
        };
        let served = self.served_here(Read::Snapshot(read_ts));
        let Change::Put(written) = &own.change else { return Ok(ReadAnswer { document: None, served }) };
        let mut info = self.uncommitted_info(document, written)?;
        let mut content = with_content.then(|| written.clone());
        if let Some(content) = &mut content {
            this.add_kept(document, content, Read::Snapshot(read_ts), deadline).await?;
            info.stored.label = content.label_after(None);
        }
        Ok(ReadAnswer { document: Some((info, content)), served })
    }

    /// The metadata of a document that the transaction is about to replace. The read is not remembered, because the check
    /// for write conflicts covers it.
    async fn replaced_metadata(
        &self,
        guard: &mut TransactionGuard,
        document: DocumentRef<'_>,
        deadline: Instant,
    ) -> Result<Option<Metadata>, CoordinatorError> {
        let read = Read::Snapshot(guard.transaction.read_ts());
        match guard.buffer().writes.get(&document.key()).map(|write| &write.change) {
            Some(Change::Delete | Change::Expire) => return Ok(None),
            Some(Change::Put(own)) if own.metadata.is_some() => return Ok(own.metadata.clone()),
            Some(Change::Put(_)) | None => {}
        }
        let reader = self.reading_for(Some(&guard.transaction));
        let stored = reader.read_document(document, read, ContentWanted::Beginning, deadline).await?;
        Ok(stored.document.and_then(|(_, content)| content?.metadata))
    }

    /// Adds the metadata and the label that a document keeps when a transaction has put it without them.
    pub async fn add_kept(
        &self,
        document: DocumentRef<'_>,
        written: &mut EncodedDocument,
        read: Read,
        deadline: Instant,
    ) -> Result<(), CoordinatorError> {
        if (written.metadata.is_none() || written.label.is_none() && !document.container.labels.is_empty())
            && let Some((_, Some(stored))) =
                self.read_document(document, read, ContentWanted::Beginning, deadline).await?.document
        {
            written.metadata = written.metadata.take().or(stored.metadata);
            written.label = written.label.take().or(stored.label);
        }
        Ok(())
    }

    /// The facts about a document that the transaction has written. Its version is 0, because it has none before the
    /// commit.
    pub fn uncommitted_info(
        &self,
        document: DocumentRef<'_>,
        written: &EncodedDocument,
    ) -> Result<DocumentInfo, CoordinatorError> {
        let (container, name) = (&document.container.name, document.name);
        let shard = self.router().locate_document(document.container, name, written)?.id;
        let stored = Stored::uncommitted(name.clone(), written);
        Ok(DocumentInfo {
            container: container.clone(),
            container_id: document.container.id,
            stored,
            shard,
            warnings: Vec::new(),
        })
    }

    /// Reserves a document, which need not exist, and has the commit check that it is unchanged.
    ///
    /// Error: [`CoordinatorError::TransactionConflict`] if it is taken or has changed, which ends the transaction.
    #[boxed]
    pub async fn lock_in(
        &self,
        handle: TxnHandle,
        container: &str,
        name: &str,
        limit: Duration,
    ) -> Result<(), CoordinatorError> {
        let deadline = Instant::now() + limit;
        let transaction = self.active_transaction(handle)?;
        let container = self.find_container_in(Some(&transaction), &ContainerName::parse(container)?).await?;
        // It delays writers, so it takes the permission of one.
        self.needing(Permissions::of(&[Permission::Put])).check_container(&container.name)?;
        let name = self.meant_name(&container, name, deadline).await?;
        let document = DocumentRef { container: &container, name: &name };
        let mut guard = lock_for_write(&transaction).await?;
        // Its reservation already keeps it from losing.
        *transaction.statements.lock() = Statements::Unknown;
        let mut placed = PlacedDocument { shard: self.router().locate(&container, &name)?.id, key: document.key() };
        if container.is_keyed() {
            match self.directory_entry(document, Read::At(transaction.read_ts()), deadline).await?.0 {
                Some(entry) => placed.shard = self.router().locate_hash(entry.hash)?.id,
                None => placed.key.container = container.id.directory(),
            }
        }
        let buffer = guard.buffer();
        if buffer.locked.documents.len() >= RETRY_DOCUMENTS_MAX {
            let rule = format!(
                "a transaction can read at most {RETRY_DOCUMENTS_MAX} documents for update; read the others normally, under serializable isolation"
            );
            return Err(CoordinatorError::Field { field: "for_update", rule });
        }
        for reads in [&mut buffer.reads, &mut buffer.locked] {
            reads.documents.insert(document.key(), container.name.clone());
        }
        let mut attempt = transaction.attempt.lock().take().unwrap_or_else(|| Attempt::new(Priority::of_first(handle)));
        attempt.priority.reservation.is_firm = true;
        let attempt = self.reserve_at_once(&mut guard, attempt, &[(placed, Mode::Exclusive)], &[], deadline).await?;
        *transaction.attempt.lock() = Some(attempt);
        Ok(())
    }

    /// Reads a document in a transaction.
    #[boxed]
    pub async fn get_in(
        &self,
        handle: TxnHandle,
        container: &str,
        name: &str,
        limit: Duration,
    ) -> Result<ReadAnswer, CoordinatorError> {
        let deadline = Instant::now() + limit;
        let transaction = self.active_transaction(handle)?;
        let container = ContainerName::parse(container)?;
        let container = self.find_container_in(Some(&transaction), &container).await?;
        let name = self.meant_name(&container, name, deadline).await?;
        let mut guard = transaction.lock_open().await?;
        let mut answer =
            self.read_in(&mut guard, DocumentRef { container: &container, name: &name }, true, deadline).await?;
        // After an update the transaction has only the blocks that have changed.
        if let Some((info, content)) = &mut answer.document
            && let Some(partial) = content.take_if(|content| content.text_bytes <= DOCUMENT_BYTES_MAX as u64)
        {
            *content = Some(self.whole(info, partial, deadline).await?);
        }
        Ok(answer)
    }

    /// Puts a document when the transaction commits. The conditions of the put are checked against what the transaction
    /// sees now. With a stamp the call works once, even if a copy of it arrives after later calls.
    #[boxed]
    pub async fn put_in<'a>(
        &'a self,
        handle: TxnHandle,
        request: PutRequest<'a>,
        limit: Duration,
    ) -> Result<DocumentInfo, CoordinatorError> {
        let deadline = Instant::now() + limit;
        let transaction = self.active_transaction(handle)?;
        let container = ContainerName::parse(request.container)?;
        let container = self.find_container_in(Some(&transaction), &container).await?;
        let name = self.meant_name(&container, request.name, deadline).await?;
        let document = DocumentRef { container: &container, name: &name };
        let mut stored = None;
        // Other calls may run while the text is parsed, unless they could change the metadata that this one copies.
        let mut held = None;
        if request.needs_stored_metadata() {
            let guard = held.insert(lock_for_write(&transaction).await?);
            stored = self.replaced_metadata(guard, document, deadline).await?;
        }
        let metadata = request.metadata_to_write(stored.as_ref());
        let encoded = match &request.media_type {
            Some(media_type) => encode_binary(document, request.content, media_type, metadata.as_ref())?,
            None => encode_document(document, request.content, metadata.as_ref())?,
        };
        let encoded = self.labeled(&container, encoded, request.label.as_ref())?;
        let validation = self.validation(&container, deadline).await?;
        let Admitted { encoded, warnings } = validation.check(document, encoded, Some(request.content)).await?;
        let info = DocumentInfo { warnings, ..self.uncommitted_info(document, &encoded)? };
        let stamp = stamped(request.stamp, || request.fingerprint().content(request.content).finish());
        let mut guard = match held {
            Some(guard) => guard,
            None => lock_for_write(&transaction).await?,
        };
        if guard.buffer().calls.is_done(stamp)? {
            return Ok(info);
        }
        if request.if_version.is_some() || !request.overwrite {
            let found = self.read_in(&mut guard, document, false, deadline).await?.document;
            let actual = found.map(|(info, _)| info.stored.version.0);
            if let Some(expected) = request.if_version {
                check_version(document, expected, actual)?;
            } else if actual.is_some() {
                let (container, document) = document.names();
                return Err(CoordinatorError::DocumentExists { container, document });
            }
        }
        self.buffer_write(&mut guard, document, Change::Put(encoded))?;
        guard.buffer().calls.mark_done(stamp);
        Ok(info)
    }

    /// Changes the metadata of a document when the transaction commits. With a stamp the call works once, as
    /// [`Coordinator::put_in`]. Returns the new metadata.
    #[boxed]
    pub async fn set_metadata_in<'a>(
        &'a self,
        handle: TxnHandle,
        request: MetadataRequest<'a>,
        limit: Duration,
    ) -> Result<Metadata, CoordinatorError> {
        let deadline = Instant::now() + limit;
        let transaction = self.active_transaction(handle)?;
        let container = ContainerName::parse(request.container)?;
        let container = self.find_container_in(Some(&transaction), &container).await?;
        let name = self.meant_name(&container, request.name, deadline).await?;
        let document = DocumentRef { container: &container, name: &name };
        let mut guard = lock_for_write(&transaction).await?;
        let found = self.read_in(&mut guard, document, true, deadline).await?.document;
        let Some((info, Some(content))) = found else {
            let (container, document) = document.names();
            return Err(CoordinatorError::DocumentNotFound { container, document });
        };
        let before = content.metadata.clone().unwrap_or_default();
        let stamp = stamped(request.stamp, || request.fingerprint());
        if guard.buffer().calls.is_done(stamp)? {
            return Ok(content.labeled_metadata());
        }
        check_removed_keys(request.remove.iter().copied())?;
        let before = if request.replace { Metadata::default() } else { before };
        let metadata = bounded_metadata(before.changed(request.remove, request.set))?;
        let content = EncodedDocument { metadata: Some(metadata), ..content };
        let mut content = self.with_fetched_postings(&container, &info, content, deadline).await?;
        if info.stored.version != Timestamp::ZERO && content.is_whole() && may_refer_to_blocks(&content) {
            content = content.referring_to(info.stored.version).without_referred_blocks();
        }
        let metadata = content.labeled_metadata();
        self.buffer_write(&mut guard, document, Change::Put(content))?;
        guard.buffer().calls.mark_done(stamp);
        Ok(metadata)
    }

    /// Deletes a document when the transaction commits. Returns whether the document exists. With a stamp the call
    /// works once, as [`Coordinator::put_in`].
    #[boxed]
    pub async fn delete_in<'a>(
        &'a self,
        handle: TxnHandle,
        request: DeleteRequest<'a>,
        limit: Duration,
    ) -> Result<bool, CoordinatorError> {
        let DeleteRequest { container, name, if_version, if_exists, .. } = request;
        let stamp = stamped(request.stamp, || request.fingerprint());
        let deadline = Instant::now() + limit;
        let transaction = self.active_transaction(handle)?;
        let container = ContainerName::parse(container)?;
        let container = self.find_container_in(Some(&transaction), &container).await?;
        let name = self.meant_name(&container, name, deadline).await?;
        let document = DocumentRef { container: &container, name: &name };
        let mut guard = lock_for_write(&transaction).await?;
        if guard.buffer().calls.is_done(stamp)? {
            return Ok(true);
        }
        let found = self.read_in(&mut guard, document, false, deadline).await?.document;
        let actual = found.map(|(info, _)| info.stored.version.0);
        if let Some(expected) = if_version {
            check_version(document, expected, actual)?;
        }
        if actual.is_none() {
            let (container, document) = document.names();
            let missing = CoordinatorError::DocumentNotFound { container, document };
            return if if_exists || if_version.is_some() { Ok(false) } else { Err(missing) };
        }
        self.buffer_write(&mut guard, document, Change::Delete)?;
        guard.buffer().calls.mark_done(stamp);
        Ok(true)
    }

    fn buffer_write(
        &self,
        guard: &mut TransactionGuard,
        document: DocumentRef<'_>,
        change: Change,
    ) -> Result<(), CoordinatorError> {
        let write = Write::new(document.container.name.clone(), change);
        self.buffer_writes(guard, vec![(document.key(), write)])
    }

    /// Adds changes to the buffer of a transaction, all or none. Error: the buffer would be too large.
    pub fn buffer_writes(
        &self,
        guard: &mut TransactionGuard,
        mut changes: Vec<(DocumentKey, Write)>,
    ) -> Result<(), CoordinatorError> {
        let mut shards = Vec::with_capacity(changes.len());
        for (key, write) in &changes {
            let shard = match &write.change {
                Change::Put(EncodedDocument { placement: Some(to), .. }) => self.router().locate_hash(to.hash)?,
                // The shard of the name. If a shard key places the document, the commit looks its shard up there.
                Change::Put(_) | Change::Delete | Change::Expire => {
                    self.router().locate_by_id(key.container, &key.name, &write.container)?
                }
            };
            shards.push(shard.id);
        }
        let map = self.router().map()?;
        for (key, write) in &mut changes {
            let container = map.containers.iter().find(|known| known.id == key.container);
            let indexes = container.into_iter().flat_map(|known| &known.index_changes.added);
            let automatic: Vec<_> = indexes.filter(|index| index.is_automatic()).map(|index| index.key).collect();
            if let (Some(container), Change::Put(content)) = (container, &write.change) {
                self.check_label(container, content)?;
            }
            write.actor = self.actor(&write.container, permission_for(&write.change));
            guard.buffer().keep_metadata(key, &mut write.change, container);
            guard.buffer().allow_for_automatic(&mut write.change, &automatic);
        }
        guard.buffer().add(changes, self.transaction_bytes_max())?;
        let documents = guard.buffer().writes.len();
        guard.transaction.publish_writes(documents, shards);
        Ok(())
    }

    /// Whether the caller has begun this transaction, on this node and not long ago.
    #[must_use]
    pub fn has_begun(&self, handle: TxnHandle) -> bool {
        self.active_transaction(handle).is_ok()
    }

    /// Whether the caller has begun this transaction.
    #[must_use]
    pub fn owns(&self, open: &OpenTransaction) -> bool {
        self.call().caller.owns(open.owner.as_deref())
    }

    /// The home of what a transaction of this node has committed.
    #[must_use]
    pub fn home_of_commit(&self, handle: TxnHandle) -> Option<Home> {
        self.transactions().get(handle)?.home.get().copied()
    }

    /// Shards of the documents that a transaction has written so far; none if another node coordinates the transaction.
    #[must_use]
    pub fn written_shards(&self, handle: TxnHandle) -> Vec<ShardId> {
        self.transactions().get(handle).map(|transaction| transaction.written_shards()).unwrap_or_default()
    }

    /// Rolls a transaction back; false if it had already ended without a commit.
    ///
    /// Errors: the transaction was committed, or its outcome is not known.
    #[boxed]
    pub async fn rollback(&self, handle: TxnHandle) -> Result<bool, CoordinatorError> {
        let mut guard = self.transaction_or(handle, Some(Permission::Operate))?.lock().await;
        match guard.state() {
            TransactionState::Open(_) => {
                let reason = "its client asked for that".to_owned();
                guard.end_and_release(Err(CoordinatorError::TransactionAborted { txn: handle, reason })).await;
                Ok(true)
            }
            TransactionState::Ended(Err(CoordinatorError::TransactionUnknown { txn, reason })) => {
                Err(CoordinatorError::TransactionUnknown { txn: *txn, reason: reason.clone() })
            }
            TransactionState::Ended(Ok(committed)) => {
                let reason = format!("it was committed at {}", committed.commit_ts.0);
                Err(CoordinatorError::TransactionOver { txn: handle, reason })
            }
            TransactionState::Ended(Err(_)) => Ok(false),
        }
    }
}

/// Waits for the lock on an open transaction. Error: the transaction has ended, or is read-only.
async fn lock_for_write(transaction: &Arc<ActiveTransaction>) -> Result<TransactionGuard, CoordinatorError> {
    let guard = transaction.lock_open().await?;
    if transaction.request.read_only {
        return Err(CoordinatorError::TransactionReadOnly { txn: transaction.handle });
    }
    Ok(guard)
}
