//! Compares documents with value directories, one page at a time. A page ends when its documents have used up a budget of entries.

use super::budget::EntryBudget;
use super::claims::{Claimed, Found};
use super::entry::{EntryChange, Wanted, hash_of};
use super::rejection::{Rejection, describe};
use crate::coordinator::Coordinator;
use crate::documents::read_batch::Located;
use crate::documents::request::DocumentInfo;
use crate::documents::shard_pages::merge_pages;
use crate::limits::{
    BATCHED_ENTRY_READS_MIN, BUILD_FAILURE_EXAMPLES_MAX, FAILURE_SEARCH_SHARE, FAN_OUT_MAX, VALUE_DIRECTORY_PAGE_BYTES,
    VALUE_DIRECTORY_PAGE_ENTRIES, VALUE_DIRECTORY_READ_BYTES,
};
use crate::shards::splits::follow_splits;
use futures::{StreamExt, TryStreamExt};
use phoenixmldb_protocol::error::CoordinatorError;
use phoenixmldb_protocol::indexing::values::{ValueCollector, unreadable};
use phoenixmldb_protocol::transport::{PageRequest, Read, Stored};
use phoenixmldb_runtime::blocking::run_blocking;
use phoenixmldb_store::encode::decode_block;
use phoenixmldb_types::Visibility;
use phoenixmldb_types::limits::BATCH_BYTES_MAX;
use phoenixmldb_types::{DirectoryState, DocumentName, HashRange, MapContainer, Timestamp, ValueDirectory, boxed};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tokio::time::Instant;

type Result<T> = std::result::Result<T, CoordinatorError>;

/// How the directories differ from one page of documents.
#[derive(Default)]
pub(crate) struct PageSurvey {
    pub(crate) missing: Vec<EntryChange>,
    /// The documents that lack an entry.
    pub(crate) unentered: BTreeSet<DocumentName>,
    /// The documents that an index rejects, each with the reason.
    pub(crate) rejected: BTreeMap<DocumentName, Rejection>,
    /// The last name, if more follow.
    pub(crate) end: Option<DocumentName>,
}

/// The next documents with hashes in a range.
#[derive(Clone, Copy)]
pub(super) struct Listing<'a> {
    pub(super) range: HashRange,
    pub(super) after: Option<&'a DocumentName>,
    pub(super) count: usize,
}

/// The container without the directories that are not chosen, so that no work is done for them.
pub(super) fn with_directories(container: &MapContainer, is_chosen: impl Fn(&ValueDirectory) -> bool) -> MapContainer {
    let mut narrowed = container.clone();
    narrowed.index_changes.directories.retain(is_chosen);
    narrowed
}

/// The first documents whose texts fit into `bytes_max`, and at least one.
fn within_bytes(documents: &[Stored], bytes_max: u64) -> &[Stored] {
    let mut bytes = 0;
    let fits = |stored: &&Stored| {
        bytes += stored.bytes;
        bytes <= bytes_max
    };
    &documents[..documents.iter().take_while(fits).count().max(1).min(documents.len())]
}

impl Coordinator {
    /// Searches for some of the documents that a failed index rejects, and describes them. Their names are stored nowhere
    /// else, so that a purge removes them. `None`: the index has not failed, or the caller may not see names.
    #[boxed]
    pub async fn rejected_examples<'a>(
        &'a self,
        container: &'a MapContainer,
        index: &'a str,
        limit: Duration,
    ) -> Option<String> {
        let failed = container.directory_of(index).filter(|_| self.may_see_names(container))?;
        let DirectoryState::Failed(failure) = &failed.state else { return None };
        let wanted = usize::try_from(failure.documents).unwrap_or(usize::MAX).min(BUILD_FAILURE_EXAMPLES_MAX);
        let deadline = Instant::now() + limit / FAILURE_SEARCH_SHARE;
        // A failed directory keeps its entries, but only a maintained one is surveyed.
        let mut surveyed = container.clone();
        surveyed.index_changes.directories = vec![ValueDirectory { state: DirectoryState::Building, ..failed.clone() }];
        let mut rejected = Vec::new();
        let search = async {
            let mut after = None;
            loop {
                let at = self.now(deadline.saturating_duration_since(Instant::now())).await?;
                let survey = self.survey_values(&surveyed, &|_| true, after.as_ref(), at, deadline).await?;
                rejected.extend(survey.rejected.into_iter().take(wanted - rejected.len()));
                after = survey.end;
                if after.is_none() || rejected.len() == wanted {
                    return Ok::<_, CoordinatorError>(());
                }
            }
        };
        let is_finished = matches!(tokio::time::timeout_at(deadline, search).await, Ok(Ok(())));
        let mut examples = describe(rejected);
        if !is_finished {
            let list = format!("phoenixmldb-cluster index ls {} --timeout 10m", container.name);
            examples.push(format!("the search for them did not finish; to search longer: {list}"));
        } else if examples.is_empty() {
            examples.push("none was found again, so a rebuild may succeed".to_owned());
        } else if failure.documents > examples.len() as u64 {
            examples.push("…".to_owned());
        }
        Some(examples.join("; "))
    }

    /// Returns the documents, and whether more follow.
    #[boxed]
    pub(super) async fn listed_within<'a>(
        &'a self,
        container: &'a MapContainer,
        listing: Listing<'a>,
        at: Timestamp,
        deadline: Instant,
    ) -> Result<(Vec<Stored>, bool)> {
        let request = PageRequest {
            container: container.id,
            visible: &Visibility::ALL,
            prefix: "",
            delimiter: "",
            after: listing.after.map(DocumentName::as_str),
            count: u32::try_from(listing.count).unwrap_or(u32::MAX),
            read: Read::At(at),
            schema_revision: None,
        };
        let pages = self.pages_within(request, listing.range, deadline).await?;
        let (listed, has_more) = merge_pages(&container.name, container.id, pages, listing.count);
        Ok((listed.into_iter().map(|DocumentInfo { stored, .. }| stored).collect(), has_more))
    }

    /// The claims of the first documents, until they have `entries_max` values. A document that has been deleted or has moved to
    /// another shard since it was listed has none: that write has changed its entries.
    #[boxed]
    pub(super) async fn page_claims<'a>(
        &'a self,
        container: &'a MapContainer,
        documents: &'a [Stored],
        entries_max: usize,
        at: Timestamp,
        deadline: Instant,
    ) -> Result<Vec<Claimed<'a>>> {
        let documents = within_bytes(documents, VALUE_DIRECTORY_PAGE_BYTES);
        let mut values = ValueCollector::of_indexes(Vec::new(), 0);
        values.add_directories(container);
        let (mut all, mut entries) = (Vec::new(), 0);
        while all.len() < documents.len() && entries < entries_max {
            phoenixmldb_memory::check()?;
            let next = within_bytes(&documents[all.len()..], VALUE_DIRECTORY_READ_BYTES);
            let hash = |stored: &Stored| {
                stored.placed_by.unwrap_or_else(|| container.partitioner().hash(stored.name.as_str()))
            };
            let placed = || next.iter().map(|stored| (stored.name.clone(), hash(stored))).collect();
            // A large document is read block by block below.
            let bytes_max = if next[0].bytes > VALUE_DIRECTORY_READ_BYTES { 0 } else { BATCH_BYTES_MAX };
            let read =
                || self.read_by_hash((container.id, &Visibility::ALL), placed(), bytes_max, Read::At(at), deadline);
            let found = follow_splits(read).await?;
            let text_bytes = next.iter().map(|stored| stored.bytes).sum::<u64>().min(VALUE_DIRECTORY_READ_BYTES);
            let mut omitted = None;
            run_blocking(text_bytes as usize, || {
                for Stored { name, .. } in next {
                    let claimed = match found.get(name) {
                        Some(Located { stored, .. }) if stored.media_type.is_some() => Claimed::default(),
                        Some(Located { stored, content: Some(content), .. }) => {
                            content
                                .blocks
                                .iter()
                                .try_for_each(|block| decode_block(block, &mut values))
                                .map_err(unreadable)?;
                            Claimed::new(container, name, stored.placed_by, &values.take().claims)
                        }
                        Some(_) => {
                            omitted = Some(name);
                            break;
                        }
                        None => Claimed::default(),
                    };
                    entries += claimed.values.len();
                    all.push(claimed);
                    if entries >= entries_max {
                        break;
                    }
                }
                Ok::<_, CoordinatorError>(())
            })?;
            if let Some(name) = omitted {
                let claimed = self.stored_claims(container, name.clone(), at, deadline).await?;
                entries += claimed.values.len();
                all.push(claimed);
            }
        }
        Ok(all)
    }

    /// [`Self::find_entry`] for each value, with few requests to each shard.
    #[boxed]
    pub(super) async fn find_entries<'a>(
        &'a self,
        all: &'a [(&'a DocumentName, &'a Wanted<'a>)],
        at: Timestamp,
        deadline: Instant,
    ) -> Result<Vec<Found>> {
        if all.len() < BATCHED_ENTRY_READS_MIN {
            let reads = Vec::from_iter(all.iter().map(|(_, wanted)| self.find_entry(wanted, at, deadline)));
            return futures::future::try_join_all(reads).await;
        }
        let mut found = Vec::with_capacity(all.len());
        let runs = all.chunk_by(|(_, one), (_, other)| one.container.id == other.container.id);
        for batch in Vec::from_iter(runs.flat_map(|run| run.chunks(VALUE_DIRECTORY_PAGE_ENTRIES))) {
            phoenixmldb_memory::check()?;
            let container = batch[0].1.container;
            let names = BTreeSet::from_iter(batch.iter().map(|(name, _)| *name));
            let placed = || names.iter().map(|name| ((*name).clone(), hash_of(container, name.as_str()))).collect();
            let id = container.id.value_directories();
            let entries = follow_splits(|| {
                self.read_by_hash((id, &Visibility::ALL), placed(), BATCH_BYTES_MAX, Read::At(at), deadline)
            })
            .await?;
            for (name, wanted) in batch {
                found.push(match entries.get(*name) {
                    None => Found::Missing,
                    Some(Located { stored, content: Some(entry), .. }) => Found::of(wanted, stored, entry),
                    Some(_) => self.find_entry(wanted, at, deadline).await?,
                });
            }
        }
        Ok(found)
    }

    /// As [`Self::find_entries`], but an entry counts as missing if the document that it names no longer has the value. Each such
    /// document is read once.
    #[boxed]
    pub(super) async fn verified_entries<'a>(
        &'a self,
        all: &'a [(&'a DocumentName, &'a Wanted<'a>)],
        at: Timestamp,
        deadline: Instant,
    ) -> Result<Vec<Found>> {
        let mut found = self.find_entries(all, at, deadline).await?;
        let mut held: BTreeMap<_, Vec<usize>> = BTreeMap::new();
        for (place, one) in found.iter().enumerate() {
            if let Found::Held(holder) = one {
                held.entry((all[place].1.container.id, holder.clone())).or_default().push(place);
            }
        }
        let mut reads = futures::stream::iter(held)
            .map(|((_, holder), mut places)| async move {
                let claimed = self.stored_claims(all[places[0]].1.container, holder, at, deadline).await?;
                places.retain(|place| !claimed.values.contains_key(all[*place].0));
                Ok::<_, CoordinatorError>(places)
            })
            .buffer_unordered(FAN_OUT_MAX);
        while let Some(stale) = reads.try_next().await? {
            for place in stale {
                found[place] = Found::Missing;
            }
        }
        Ok(found)
    }

    /// Compares the claims of the first of `documents` with their entries.
    #[boxed]
    pub(super) async fn compare_claims<'a>(
        &'a self,
        documents: &'a [Stored],
        claims: &'a [Claimed<'a>],
        at: Timestamp,
        deadline: Instant,
    ) -> Result<PageSurvey> {
        let mut survey = PageSurvey::default();
        for (stored, claimed) in documents.iter().zip(claims) {
            let faults = claimed.faults.iter().map(|(_, fault)| Rejection::Fault(fault.clone()));
            survey.rejected.extend(faults.map(|fault| (stored.name.clone(), fault)));
        }
        let all = Vec::from_iter(claims.iter().flat_map(|claimed| &claimed.values));
        let found = self.verified_entries(&all, at, deadline).await?;
        let mut entered = BTreeMap::new();
        for ((name, wanted), found) in all.into_iter().zip(found) {
            let holder = match found {
                Found::Entered => continue,
                Found::Held(holder) => holder,
                Found::Missing => entered.entry(name).or_insert_with(|| wanted.document.clone()).clone(),
            };
            if holder == wanted.document {
                survey.missing.push(wanted.put_as(name.clone()));
                survey.unentered.insert(holder);
            } else {
                survey.rejected.insert(wanted.document.clone(), Rejection::Duplicate { entry: name.clone(), holder });
            }
        }
        Ok(survey)
    }

    /// Compares one page of documents with the chosen directories.
    #[boxed]
    pub(crate) async fn survey_values<'a>(
        &'a self,
        container: &'a MapContainer,
        is_chosen: &'a (dyn Fn(&ValueDirectory) -> bool + Sync),
        after: Option<&'a DocumentName>,
        at: Timestamp,
        deadline: Instant,
    ) -> Result<PageSurvey> {
        let container = &with_directories(container, is_chosen);
        let count = EntryBudget::new().page_entries();
        let listing = Listing { range: HashRange::ALL, after, count };
        let (documents, has_more) = self.listed_within(container, listing, at, deadline).await?;
        let claims = self.page_claims(container, &documents, count, at, deadline).await?;
        let last = documents[..claims.len()].last().filter(|_| has_more || claims.len() < documents.len());
        let survey = self.compare_claims(&documents, &claims, at, deadline).await?;
        Ok(PageSurvey { end: last.map(|stored| stored.name.clone()), ..survey })
    }
}
