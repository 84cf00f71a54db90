//! Derives the changes of value directories from the writes of a commit.
//!
//! The values that a write replaces are those of the document at the start timestamp. The commit fails if the document has changed
//! since, so they are still its values then.

use super::budget::EntryBudget;
use super::entry::{EntryChange, Wanted, directory_prefix, hash_of, holder_of};
use crate::change::{DocumentKey, Write};
use crate::coordinator::Coordinator;
use crate::documents::request::DocumentRef;
use crate::limits::FAN_OUT_MAX;
use futures::{StreamExt, TryStreamExt};
use phoenixmldb_access::{Permission, Permissions};
use phoenixmldb_protocol::error::{CoordinatorError, Duplicate};
use phoenixmldb_protocol::indexing::values::ValueCollector;
use phoenixmldb_protocol::limits::INDEXED_VALUES_MAX;
use phoenixmldb_protocol::transport::{ContentWanted, Read, ReadRequest, Stored};
use phoenixmldb_shard::Change;
use phoenixmldb_store::EncodedDocument;
use phoenixmldb_store::posting::{Claim, ClaimedValue};
use phoenixmldb_types::Visibility;
use phoenixmldb_types::planted::{self, Bug};
use phoenixmldb_types::{ContainerId, DirectoryState, DocumentName, MapContainer, Timestamp, boxed};
use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use tokio::time::Instant;

type Result<T> = std::result::Result<T, CoordinatorError>;

/// What one version of a document has in the directories.
#[derive(Default)]
pub(super) struct Claimed<'a> {
    /// By the name of the entry.
    pub(super) values: BTreeMap<DocumentName, Wanted<'a>>,
    /// For each directory that rejects the version, its number and the reason.
    pub(super) faults: Vec<(u64, String)>,
}

impl<'a> Claimed<'a> {
    pub(super) fn new(
        container: &'a MapContainer,
        document: &DocumentName,
        placed_by: Option<u64>,
        claims: &BTreeSet<Claim>,
    ) -> Self {
        let document_hash = placed_by.unwrap_or_else(|| container.partitioner().hash(document.as_str()));
        let mut claimed = Self::default();
        for claim in claims {
            let Some(directory) = container.maintained_directories().find(|known| known.number == claim.directory)
            else {
                continue;
            };
            let index = directory.definition.name();
            let fault = match claim.value {
                ClaimedValue::Known(value) => {
                    let (source, document) = (claim.source.clone(), document.clone());
                    let wanted = Wanted { container, directory, value, source, document, document_hash };
                    claimed.values.insert(wanted.name(), wanted);
                    continue;
                }
                ClaimedValue::Unfit => {
                    format!("has a value that is not of the type of the index '{}'", directory.definition)
                }
                ClaimedValue::TooMany => format!("has more than {INDEXED_VALUES_MAX} values for the index {index}"),
            };
            claimed.faults.extend(directory.is_listed().then_some((directory.number, fault)));
        }
        claimed
    }
}

/// What a directory says about a value of a document.
pub(super) enum Found {
    /// The entry is correct.
    Entered,
    /// There is none, or it has an earlier hash of the document.
    Missing,
    /// The entry of a unique index names another document.
    Held(DocumentName),
}

impl Found {
    pub(super) fn of(wanted: &Wanted<'_>, stored: &Stored, entry: &EncodedDocument) -> Self {
        match holder_of(&wanted.value, entry) {
            Some(holder) if holder != wanted.document => Self::Held(holder),
            Some(_) | None if stored.content_hash == wanted.document_hash => Self::Entered,
            Some(_) | None => Self::Missing,
        }
    }
}

/// What a commit means for the value directories.
#[derive(Default)]
pub(crate) struct ValueChanges {
    /// The changes of the writes that are not rejected.
    pub(crate) entries: Vec<EntryChange>,
    /// The writes that an index rejects, also because another rejected write does not release a value.
    pub(crate) violations: BTreeMap<DocumentKey, CoordinatorError>,
    /// The first of those that would be rejected even if all others were stored.
    cause: Option<DocumentKey>,
}

impl ValueChanges {
    /// Error: the first violation.
    pub(crate) fn unless_violated(mut self) -> Result<Vec<EntryChange>> {
        self.cause.and_then(|key| self.violations.remove(&key)).map_or(Ok(self.entries), Err)
    }
}

/// One write, with the values before and after it.
struct Transition<'a> {
    key: DocumentKey,
    container: &'a MapContainer,
    old: Claimed<'a>,
    new: Claimed<'a>,
}

impl<'a> Transition<'a> {
    /// The values whose entries it puts: those that the document gains, and all of them if its shard key changes.
    fn written_values(&self) -> impl Iterator<Item = (&DocumentName, &Wanted<'a>)> {
        self.new.values.iter().filter(|(name, wanted)| {
            self.old.values.get(*name).is_none_or(|had| had.document_hash != wanted.document_hash)
        })
    }

    fn lost_values(&self) -> impl Iterator<Item = (&DocumentName, &Wanted<'a>)> {
        self.old.values.iter().filter(|(name, _)| !self.new.values.contains_key(*name))
    }

    fn entry_key(&self, name: &DocumentName) -> DocumentKey {
        DocumentKey { container: self.container.id.value_directories(), name: name.clone() }
    }

    fn unfit(&self) -> Option<CoordinatorError> {
        self.new.faults.first().map(|(_, fault)| CoordinatorError::UnfitForIndex {
            container: self.container.name.to_string(),
            document: self.key.name.to_string(),
            fault: fault.clone(),
        })
    }
}

impl Coordinator {
    /// The claims of a stored document, which has none if it does not exist.
    #[boxed]
    pub(super) async fn stored_claims<'a>(
        &'a self,
        container: &'a MapContainer,
        name: DocumentName,
        at: Timestamp,
        deadline: Instant,
    ) -> Result<Claimed<'a>> {
        let document = DocumentRef { container, name: &name };
        // The shard refuses a change of a hidden document, but it must not be planned as a new one.
        let unmasked = self.seeing(Visibility::ALL);
        let found = unmasked.read_document(document, Read::At(at), ContentWanted::Beginning, deadline).await?.document;
        let Some((info, Some(content))) = found else { return Ok(Claimed::default()) };
        let mut values = ValueCollector::of_indexes(Vec::new(), 0);
        values.add_directories(container);
        let claims = self.fetched_postings(values, &info, &content, deadline).await?.claims;
        Ok(Claimed::new(container, &name, info.stored.placed_by, &claims))
    }

    #[boxed]
    pub(super) async fn find_entry<'a>(
        &'a self,
        wanted: &'a Wanted<'a>,
        at: Timestamp,
        deadline: Instant,
    ) -> Result<Found> {
        let name = &wanted.name();
        let container = wanted.container.id.value_directories();
        let request = ReadRequest {
            container,
            visible: &Visibility::ALL,
            name,
            read: Read::At(at),
            content: ContentWanted::Whole,
        };
        let (found, ..) = self.read_stored(hash_of(wanted.container, name.as_str()), request, deadline).await?;
        let Some((stored, Some(entry))) = found else { return Ok(Found::Missing) };
        Ok(Found::of(wanted, &stored, &entry))
    }

    fn unique_violation(&self, wanted: &Wanted<'_>, other: &DocumentName) -> CoordinatorError {
        if !wanted.directory.is_listed() {
            // The index has been dropped, and the next map no longer enforces it.
            return CoordinatorError::SchemaChanged;
        }
        let index = wanted.directory.definition.name();
        let may_read = self.may_see_names(wanted.container);
        CoordinatorError::UniqueViolation(Box::new(Duplicate {
            container: wanted.container.name.to_string(),
            document: wanted.document.to_string(),
            index: index.to_owned(),
            path: wanted.source.as_ref().map_or(index, |source| &source.path).to_owned(),
            value: wanted.source.as_ref().filter(|_| may_read).map(|source| source.value.clone()),
            other: may_read.then(|| other.to_string()),
        }))
    }

    /// Takes the place of a document's name in a conflict, because the name of an entry means nothing to a user.
    pub(crate) fn describe_entry(&self, id: ContainerId, entry: &DocumentName) -> String {
        let map = self.router().map().ok();
        let containers = map.iter().flat_map(|map| &map.containers).filter(|known| known.id == id.base());
        let mut directories = containers.flat_map(|container| &container.index_changes.directories);
        let directory = directories.find(|directory| entry.as_str().starts_with(&directory_prefix(directory)));
        format!("(a value of the index {})", directory.map_or("?", |directory| directory.definition.name()))
    }

    /// Whether the caller may learn which documents a container has.
    #[must_use]
    pub fn may_see_names(&self, container: &MapContainer) -> bool {
        let may = |needed| self.caller().check_all_labels(container, Permissions::of(&[needed])).is_ok();
        [Permission::Get, Permission::Query].into_iter().any(may)
    }

    /// Of two writes that claim the same value, the later one in `writes` is the violation.
    ///
    /// Error: [`CoordinatorError::SchemaChanged`] if a document was encoded for other directories; the writes exceed the
    /// [`EntryBudget`].
    pub(crate) async fn value_changes(
        &self,
        writes: Vec<(&DocumentKey, &Write)>,
        start_ts: Timestamp,
        deadline: Instant,
    ) -> Result<ValueChanges> {
        let map = self.router().map()?;
        let containers = map.containers.iter().filter(|known| known.maintained_directories().next().is_some());
        let containers = BTreeMap::from_iter(containers.map(|container| (container.id, container)));
        let mut budget = EntryBudget::new();
        let mut reads = Vec::new();
        for (key, write) in writes {
            let Some(&container) = containers.get(&key.container) else { continue };
            let new = match &write.change {
                Change::Put(put) if put.schema_revision < container.rules.schema_revision => {
                    return Err(CoordinatorError::SchemaChanged);
                }
                Change::Put(put) => {
                    Claimed::new(container, &key.name, put.placement.map(|to| to.hash), &put.postings.claims)
                }
                Change::Delete | Change::Expire => Claimed::default(),
            };
            budget.spend(new.values.len(), 0)?;
            let key = key.clone();
            reads.push(async move {
                let old = self.stored_claims(container, key.name.clone(), start_ts, deadline).await?;
                Ok::<_, CoordinatorError>(Transition { key, container, old, new })
            });
        }
        if reads.is_empty() {
            return Ok(ValueChanges::default());
        }
        let mut reads = futures::stream::iter(reads).buffered(FAN_OUT_MAX);
        let mut transitions = Vec::new();
        while let Some(write) = reads.try_next().await? {
            budget.spend(write.old.values.len(), write.written_values().count() + write.lost_values().count())?;
            transitions.push(write);
        }
        budget.announce()?;
        let released = self.released_entries(&transitions, start_ts, deadline).await?;
        let holders = self.holders(&transitions, start_ts, deadline).await?;
        Ok(self.resolve_claims(&transitions, released, &holders))
    }

    /// Decides which writes are rejected, and what the others change. `holders` is the result of [`Self::holders`].
    fn resolve_claims(
        &self,
        transitions: &[Transition<'_>],
        released: Vec<(usize, EntryChange)>,
        holders: &BTreeMap<DocumentKey, DocumentName>,
    ) -> ValueChanges {
        let written = BTreeMap::from_iter(transitions.iter().map(|one| (&one.key, one)));
        let keeps = |entry: &DocumentKey, holder: &DocumentName| {
            let key = DocumentKey { container: entry.container.base(), name: holder.clone() };
            written.get(&key).is_none_or(|write| write.new.values.contains_key(&entry.name))
        };
        // The exclusive entries that writes take, each with the position of the write.
        let mut taken: BTreeMap<DocumentKey, usize> = BTreeMap::new();
        let mut puts: Vec<(usize, EntryChange)> = Vec::new();
        let mut violations = BTreeMap::new();
        let mut rejected = Vec::new();
        for (position, write) in transitions.iter().enumerate() {
            let mut violation = write.unfit();
            let mut added = Vec::new();
            for (name, wanted) in write.written_values() {
                let entry = write.entry_key(name);
                let kept = holders.get(&entry).filter(|holder| keeps(&entry, holder));
                let holder = kept.or_else(|| taken.get(&entry).map(|other| &transitions[*other].key.name));
                match holder.filter(|holder| **holder != write.key.name) {
                    None => added.push((name, wanted)),
                    // Also if the document had the value before: it may be moving to a shard that a build has already read.
                    // A retiring directory must not hide a violation in another, such as its successor.
                    Some(other) if matches!(violation, None | Some(CoordinatorError::SchemaChanged)) => {
                        violation = Some(self.unique_violation(wanted, other));
                    }
                    Some(_) => {}
                }
            }
            if let Some(violation) = violation {
                violations.insert(write.key.clone(), violation);
                rejected.push(position);
                continue;
            }
            for (name, wanted) in added {
                let entry = wanted.put_as(name.clone());
                if wanted.value.is_exclusive && !planted::on(Bug::UniqueIgnoresOwnCommit) {
                    taken.insert(entry.key.clone(), position);
                }
                puts.push((position, entry));
            }
        }
        let cause = violations.keys().next().cloned();
        // A rejected write keeps the old values of its document, which rejects the writes that have taken them.
        while let Some(position) = rejected.pop() {
            let keeper = &transitions[position];
            for name in keeper.old.values.keys() {
                let entry = keeper.entry_key(name);
                let is_holder = holders.get(&entry) == Some(&keeper.key.name);
                let Some(&taker) = taken.get(&entry).filter(|_| is_holder) else { continue };
                let write = &transitions[taker];
                if let Entry::Vacant(unjudged) = violations.entry(write.key.clone()) {
                    unjudged.insert(self.unique_violation(&write.new.values[name], &keeper.key.name));
                    rejected.push(taker);
                }
            }
        }
        let accepted = |(position, _): &(usize, EntryChange)| !violations.contains_key(&transitions[*position].key);
        let mut entries = BTreeMap::new();
        // A put replaces the deletion of the same entry.
        for (_, entry) in released.into_iter().chain(puts).filter(accepted) {
            entries.insert(entry.key.clone(), entry);
        }
        ValueChanges { entries: entries.into_values().collect(), violations, cause }
    }

    /// Deletes the entries of the values that documents lose. Each deletion has the position of its write.
    async fn released_entries(
        &self,
        transitions: &[Transition<'_>],
        at: Timestamp,
        deadline: Instant,
    ) -> Result<Vec<(usize, EntryChange)>> {
        let lost = || {
            transitions
                .iter()
                .enumerate()
                .flat_map(|(position, write)| write.lost_values().map(move |lost| (position, lost)))
        };
        let shared = Vec::from_iter(lost().map(|(_, lost)| lost).filter(|(_, had)| may_be_shared(had)));
        let mut found = self.find_entries(&shared, at, deadline).await?.into_iter();
        let mut released = Vec::new();
        for (position, (name, had)) in lost() {
            let is_foreign = may_be_shared(had) && matches!(found.next(), Some(Found::Held(_)));
            released.extend((!is_foreign).then(|| (position, EntryChange::deletion(had.container, name.clone()))));
        }
        Ok(released)
    }

    /// For the exclusive entries that the writes would put: the other documents that have them at the timestamp.
    async fn holders(
        &self,
        transitions: &[Transition<'_>],
        at: Timestamp,
        deadline: Instant,
    ) -> Result<BTreeMap<DocumentKey, DocumentName>> {
        let mut claimed = Vec::new();
        for write in transitions {
            for (name, wanted) in write.written_values().filter(|(_, wanted)| wanted.value.is_exclusive) {
                let is_own = !may_be_shared(wanted) || planted::on(Bug::UniqueMoveTakesEntry);
                if !(is_own && write.old.values.contains_key(name)) {
                    claimed.push((name, wanted));
                }
            }
        }
        let found = self.verified_entries(&claimed, at, deadline).await?;
        let mut holders = BTreeMap::new();
        for ((name, wanted), found) in claimed.into_iter().zip(found) {
            if let Found::Held(holder) = found {
                holders.insert(
                    DocumentKey { container: wanted.container.id.value_directories(), name: name.clone() },
                    holder,
                );
            }
        }
        Ok(holders)
    }
}

/// Until a build in the current format has succeeded, documents can share an exclusive value, and its entry may be that of another.
fn may_be_shared(wanted: &Wanted<'_>) -> bool {
    let is_checked = wanted.directory.is_current() && matches!(wanted.directory.state, DirectoryState::Complete(_));
    wanted.value.is_exclusive && !is_checked
}
