//! Works through the documents or the entries of a value directory, one page and one transaction at a time.
//!
//! A page reads a snapshot, and adds the entries that are missing in it. A concurrent write that adds or removes one of those values
//! changes the same entry, so one of the two is repeated. Every page can be repeated, and so can a whole job.

use super::claims::Found;
use super::entry::{EntryChange, directory_prefix};
use crate::coordinator::Coordinator;
use crate::documents::shard_pages::merge_pages;
use crate::limits::{
    BUILD_FAILURE_EXAMPLES_MAX, BUILD_REPORT_MS, FAILURE_SEARCH_SHARE, FAN_OUT_MAX, VALUE_DIRECTORY_PAGE_DOCUMENTS,
};
use futures::{StreamExt, TryStreamExt};
use phoenixmldb_protocol::error::CoordinatorError;
use phoenixmldb_protocol::transport::{PageRequest, Read};
use phoenixmldb_types::planted::{self, Bug};
use phoenixmldb_types::value_directory::{BuildFailure, DirectoryStep};
use phoenixmldb_types::{
    ContainerChange, ContainerId, DirectoryState, DocumentName, IndexChange, MapContainer, Timestamp, ValueDirectory,
    boxed,
};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tokio::time::Instant;

type Result<T> = std::result::Result<T, CoordinatorError>;

/// How far a node has got with the current step of one directory.
#[derive(Default)]
pub struct DirectoryJob {
    is_fenced: bool,
    after: Option<DocumentName>,
    documents_rejected: u64,
    documents_done: u64,
    reported_at: Option<Instant>,
}

/// How the directories differ from one page of documents.
#[derive(Default)]
pub(crate) struct PageSurvey {
    pub(crate) missing: Vec<EntryChange>,
    /// The documents that lack an entry.
    pub(crate) unentered: BTreeSet<DocumentName>,
    /// The documents that an index rejects, each with the reason.
    pub(crate) rejected: BTreeMap<DocumentName, String>,
    pub(crate) documents: usize,
    /// The last name, if more follow.
    pub(crate) end: Option<DocumentName>,
}

impl Coordinator {
    /// Does one page of the work for a pending directory, and tells the control plane after the last.
    #[boxed]
    pub async fn advance_directory<'a>(
        &'a self,
        container: &'a MapContainer,
        directory: &'a ValueDirectory,
        job: &'a mut DirectoryJob,
        limit: Duration,
    ) -> Result<()> {
        let deadline = Instant::now() + limit;
        if !job.is_fenced && !planted::on(Bug::DirectoryWithoutFence) {
            self.fence_shards(container, limit).await?;
            job.is_fenced = true;
        }
        let at = self.now(limit).await?;
        let next = match directory.state {
            DirectoryState::Building => {
                let is_built = |other: &ValueDirectory| other.number == directory.number;
                let rebuilt = with_built_formats(container);
                let survey = self.survey_values(&rebuilt, &is_built, job.after.as_ref(), at, deadline).await?;
                self.commit_entries(at, survey.missing, deadline).await?;
                let rejected = job.documents_rejected + survey.rejected.len() as u64;
                if survey.end.is_some() {
                    job.after = survey.end;
                    job.documents_rejected = rejected;
                    job.documents_done += survey.documents as u64;
                    if job.reported_at.is_some_and(|at| at.elapsed() < Duration::from_millis(BUILD_REPORT_MS)) {
                        return Ok(());
                    }
                    job.reported_at = Some(Instant::now());
                    Some(DirectoryState::Building)
                } else if rejected == 0 {
                    Some(DirectoryState::Complete(self.now(limit).await?))
                } else {
                    Some(DirectoryState::Failed(BuildFailure::new(rejected)))
                }
            }
            DirectoryState::Retiring => Some(DirectoryState::Sweeping),
            DirectoryState::Sweeping => {
                let (id, prefix) = (container.id.value_directories(), directory_prefix(directory));
                let (names, end) = self.page_of_names(container, id, &prefix, job.after.as_ref(), at, deadline).await?;
                let deletions = names.into_iter().map(|name| EntryChange::deletion(container, name));
                self.commit_entries(at, deletions.collect(), deadline).await?;
                if end.is_some() {
                    job.after = end;
                    return Ok(());
                }
                None
            }
            DirectoryState::Complete(_) | DirectoryState::Failed(_) => return Ok(()),
        };
        let step = DirectoryStep {
            number: directory.number,
            revision: directory.revision,
            documents_done: job.documents_done,
            next,
        };
        let change = ContainerChange::Indexes(IndexChange::Advance(step));
        self.control().change_container(&container.name, change, None).await.map(drop)
    }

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
        let mut examples = Vec::new();
        let search = async {
            let mut after = None;
            loop {
                let at = self.now(deadline.saturating_duration_since(Instant::now())).await?;
                let survey = self.survey_values(&surveyed, &|_| true, after.as_ref(), at, deadline).await?;
                let found = survey.rejected.into_iter().map(|(name, fault)| format!("{name} {fault}"));
                examples.extend(found.take(wanted - examples.len()));
                after = survey.end;
                if after.is_none() || examples.len() == wanted {
                    return Ok::<_, CoordinatorError>(());
                }
            }
        };
        if !matches!(tokio::time::timeout_at(deadline, search).await, Ok(Ok(()))) {
            let list = format!("phoenixmldb-cluster index ls {} --timeout 10m", container.name);
            examples.push(format!("the search for them did not finish; to search longer: {list}"));
        } else if examples.is_empty() {
            examples.push("none was found again, so a rebuild may succeed".to_owned());
        } else if failure.documents > examples.len() as u64 {
            examples.push("…".to_owned());
        }
        Some(examples.join("; "))
    }

    /// The names of one page, and the last of them if more follow.
    async fn page_of_names(
        &self,
        container: &MapContainer,
        id: ContainerId,
        prefix: &str,
        after: Option<&DocumentName>,
        at: Timestamp,
        deadline: Instant,
    ) -> Result<(Vec<DocumentName>, Option<DocumentName>)> {
        let count = VALUE_DIRECTORY_PAGE_DOCUMENTS;
        let request = PageRequest {
            container: id,
            prefix,
            delimiter: "",
            after: after.map(DocumentName::as_str),
            count,
            read: Read::At(at),
            schema_revision: None,
        };
        let pages = self.pages(request, deadline).await?;
        let (listed, has_more) = merge_pages(&container.name, id, pages, count as usize);
        let names = Vec::from_iter(listed.into_iter().map(|info| info.stored.name));
        let end = names.last().filter(|_| has_more).cloned();
        Ok((names, end))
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
        let (names, end) = self.page_of_names(container, container.id, "", after, at, deadline).await?;
        let reads = Vec::from_iter(names.iter().map(|name| self.stored_claims(container, name.clone(), at, deadline)));
        let all: Vec<_> = futures::stream::iter(reads).buffered(FAN_OUT_MAX).try_collect().await?;
        let chosen =
            BTreeSet::from_iter(container.maintained_directories().filter(|one| is_chosen(one)).map(|one| one.number));
        let mut survey = PageSurvey { documents: names.len(), end, ..PageSurvey::default() };
        let mut reads = Vec::new();
        for (name, claimed) in names.iter().zip(&all) {
            let faults = claimed.faults.iter().filter(|(directory, _)| chosen.contains(directory));
            survey.rejected.extend(faults.map(|(_, fault)| (name.clone(), fault.clone())));
            for wanted in claimed.values.values().filter(|wanted| chosen.contains(&wanted.directory.number)) {
                reads.push(async move {
                    let found = match self.find_entry(wanted, at, deadline).await? {
                        Found::Held(holder) => self
                            .verified_holder(wanted, holder, at, deadline)
                            .await?
                            .map_or(Found::Missing, Found::Held),
                        found => found,
                    };
                    Ok::<_, CoordinatorError>((wanted, found))
                });
            }
        }
        let found: Vec<_> = futures::stream::iter(reads).buffered(FAN_OUT_MAX).try_collect().await?;
        let mut entered = BTreeMap::new();
        for (wanted, found) in found {
            let holder = match found {
                Found::Entered => continue,
                Found::Held(holder) => holder,
                Found::Missing => entered.entry(wanted.name()).or_insert_with(|| wanted.document.clone()).clone(),
            };
            if holder == wanted.document {
                survey.missing.push(wanted.put());
                survey.unentered.insert(holder);
            } else {
                survey.rejected.insert(wanted.document.clone(), format!("has the same value as {holder}"));
            }
        }
        Ok(survey)
    }
}

/// A build checks the documents by the format that it produces, while writes still keep to the earlier one.
fn with_built_formats(container: &MapContainer) -> MapContainer {
    let mut rebuilt = container.clone();
    for directory in &mut rebuilt.index_changes.directories {
        directory.format = container.format_after_build(directory);
    }
    rebuilt
}
