//! Derives the changes of value directories from the writes of a commit.
//!
//! The values that a write replaces are those of the document at the start timestamp. The commit fails if the document has changed
//! since, so they are still its values then.

use super::entry::{EntryChange, Wanted, directory_prefix, hash_of, holder_of};
use crate::change::{DocumentKey, Write};
use crate::coordinator::Coordinator;
use crate::documents::request::DocumentRef;
use crate::limits::FAN_OUT_MAX;
use futures::{StreamExt, TryStreamExt};
use phoenixmldb_access::{Permission, Permissions};
use phoenixmldb_protocol::error::CoordinatorError;
use phoenixmldb_protocol::indexing::values::ValueCollector;
use phoenixmldb_protocol::limits::INDEXED_VALUES_MAX;
use phoenixmldb_protocol::transport::{ContentWanted, Read, ReadRequest};
use phoenixmldb_shard::Change;
use phoenixmldb_store::posting::{Claim, ClaimedValue};
use phoenixmldb_types::planted::{self, Bug};
use phoenixmldb_types::{ContainerId, DirectoryState, DocumentName, MapContainer, Timestamp, boxed};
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
    fn new(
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
                    let wanted = Wanted { container, directory, value, document: document.clone(), document_hash };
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

/// What a commit means for the value directories.
#[derive(Default)]
pub(crate) struct ValueChanges {
    pub(crate) entries: Vec<EntryChange>,
    /// The writes that an index rejects. `entries` is incomplete unless there are none.
    pub(crate) violations: BTreeMap<DocumentKey, CoordinatorError>,
}

impl ValueChanges {
    /// Error: the first violation.
    pub(crate) fn unless_violated(mut self) -> Result<Vec<EntryChange>> {
        self.violations.pop_first().map_or(Ok(self.entries), |(_, violation)| Err(violation))
    }
}

/// One write, with the values before and after it.
struct Transition<'a> {
    key: DocumentKey,
    container: &'a MapContainer,
    old: Claimed<'a>,
    new: Claimed<'a>,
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
        let found = self.read_document(document, Read::At(at), ContentWanted::Beginning, deadline).await?.document;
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
        let request = ReadRequest { container, name, read: Read::At(at), content: ContentWanted::Whole };
        let (found, ..) = self.read_stored(hash_of(wanted.container, name.as_str()), request, deadline).await?;
        let Some((stored, Some(entry))) = found else { return Ok(Found::Missing) };
        Ok(match holder_of(&wanted.value, &entry) {
            Some(holder) if holder != wanted.document => Found::Held(holder),
            Some(_) | None if stored.content_hash == wanted.document_hash => Found::Entered,
            Some(_) | None => Found::Missing,
        })
    }

    /// The other document that has a value of a unique index at a timestamp.
    pub(super) async fn verified_holder(
        &self,
        wanted: &Wanted<'_>,
        holder: DocumentName,
        at: Timestamp,
        deadline: Instant,
    ) -> Result<Option<DocumentName>> {
        let claimed = self.stored_claims(wanted.container, holder.clone(), at, deadline).await?;
        Ok(claimed.values.contains_key(&wanted.name()).then_some(holder))
    }

    fn unique_violation(&self, wanted: &Wanted<'_>, other: &DocumentName) -> CoordinatorError {
        if !wanted.directory.is_listed() {
            // The index has been dropped, and the next map no longer enforces it.
            return CoordinatorError::SchemaChanged;
        }
        CoordinatorError::UniqueViolation {
            container: wanted.container.name.to_string(),
            document: wanted.document.to_string(),
            index: wanted.directory.definition.name().to_owned(),
            other: self.may_see_names(wanted.container).then(|| other.to_string()),
        }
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
        let may = |needed| self.call().caller.check_container(container.name.as_str(), Permissions::of(&[needed]));
        [Permission::Get, Permission::Query].into_iter().any(|needed| matches!(may(needed), Ok(true)))
    }

    /// Of two writes that claim the same value, the later one in `writes` is the violation.
    ///
    /// Error: [`CoordinatorError::SchemaChanged`] if a document was encoded for other directories.
    pub(crate) async fn value_changes(
        &self,
        writes: Vec<(&DocumentKey, &Write)>,
        start_ts: Timestamp,
        deadline: Instant,
    ) -> Result<ValueChanges> {
        let map = self.router().map()?;
        let containers = map.containers.iter().filter(|known| known.maintained_directories().next().is_some());
        let containers = BTreeMap::from_iter(containers.map(|container| (container.id, container)));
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
            let key = key.clone();
            reads.push(async move {
                let old = self.stored_claims(container, key.name.clone(), start_ts, deadline).await?;
                Ok::<_, CoordinatorError>(Transition { key, container, old, new })
            });
        }
        if reads.is_empty() {
            return Ok(ValueChanges::default());
        }
        let transitions: Vec<_> = futures::stream::iter(reads).buffered(FAN_OUT_MAX).try_collect().await?;
        let mut entries = BTreeMap::new();
        let mut violations = BTreeMap::new();
        for released in self.released_entries(&transitions, start_ts, deadline).await? {
            entries.insert(released.key.clone(), released);
        }
        let mut holders = self.holders(&transitions, start_ts, deadline).await?;
        for Transition { key, container, old, new } in &transitions {
            let is_new = |wanted: &&Wanted<'_>| {
                old.values.get(&wanted.name()).is_none_or(|had| had.document_hash != wanted.document_hash)
            };
            let added = Vec::from_iter(new.values.values().filter(is_new).map(|wanted| (wanted, wanted.put())));
            let unfit = new.faults.first().map(|(_, fault)| CoordinatorError::UnfitForIndex {
                container: container.name.to_string(),
                document: key.name.to_string(),
                fault: fault.clone(),
            });
            let duplicate = added.iter().find_map(|(wanted, entry)| {
                let other = holders.get(&entry.key).filter(|holder| **holder != key.name)?;
                Some(self.unique_violation(wanted, other))
            });
            if let Some(violation) = unfit.or(duplicate) {
                violations.insert(key.clone(), violation);
                continue;
            }
            for (wanted, entry) in added {
                if wanted.directory.is_unique() && !planted::on(Bug::UniqueIgnoresOwnCommit) {
                    holders.insert(entry.key.clone(), key.name.clone());
                }
                entries.insert(entry.key.clone(), entry);
            }
        }
        Ok(ValueChanges { entries: entries.into_values().collect(), violations })
    }

    /// Deletes the entries of the values that documents lose.
    async fn released_entries(
        &self,
        transitions: &[Transition<'_>],
        at: Timestamp,
        deadline: Instant,
    ) -> Result<Vec<EntryChange>> {
        let mut releases = Vec::new();
        for Transition { container, old, new, .. } in transitions {
            for (name, had) in old.values.iter().filter(|(name, _)| !new.values.contains_key(*name)) {
                releases.push(async move {
                    // Until a build in the current format has succeeded, documents can share a value, and its entry may be that
                    // of another.
                    let is_checked =
                        had.directory.is_current() && matches!(had.directory.state, DirectoryState::Complete(_));
                    let may_be_shared = had.directory.is_unique() && !is_checked;
                    let is_foreign =
                        may_be_shared && matches!(self.find_entry(had, at, deadline).await?, Found::Held(_));
                    Ok::<_, CoordinatorError>((!is_foreign).then(|| EntryChange::deletion(container, name.clone())))
                });
            }
        }
        let released: Vec<_> = futures::stream::iter(releases).buffer_unordered(FAN_OUT_MAX).try_collect().await?;
        Ok(released.into_iter().flatten().collect())
    }

    /// For the unique values that documents gain: the documents that have them already, and keep them in this commit.
    async fn holders(
        &self,
        transitions: &[Transition<'_>],
        at: Timestamp,
        deadline: Instant,
    ) -> Result<BTreeMap<DocumentKey, DocumentName>> {
        let written = &BTreeMap::from_iter(transitions.iter().map(|one| (one.key.clone(), one)));
        let mut reads = Vec::new();
        for Transition { container, old, new, .. } in transitions {
            for (name, wanted) in &new.values {
                if !wanted.directory.is_unique() || old.values.contains_key(name) {
                    continue;
                }
                reads.push(async move {
                    let Found::Held(holder) = self.find_entry(wanted, at, deadline).await? else { return Ok(None) };
                    let holder = match written.get(&DocumentKey { container: container.id, name: holder.clone() }) {
                        Some(other) => other.new.values.contains_key(name).then_some(holder),
                        None => self.verified_holder(wanted, holder, at, deadline).await?,
                    };
                    let entry = DocumentKey { container: container.id.value_directories(), name: name.clone() };
                    Ok::<_, CoordinatorError>(holder.map(|holder| (entry, holder)))
                });
            }
        }
        let found: Vec<_> = futures::stream::iter(reads).buffer_unordered(FAN_OUT_MAX).try_collect().await?;
        Ok(found.into_iter().flatten().collect())
    }
}
