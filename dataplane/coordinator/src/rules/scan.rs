//! Validates stored documents, one page per call.
//!
//! Each page reads a new snapshot, so a scan can take any time and continue on any node. It misses nothing: whatever is
//! written behind its position is validated as a write.

use crate::coordinator::Coordinator;
use crate::documents::list::{ListRequest, token_after};
use crate::documents::request::{DocumentInfo, DocumentRef};
use crate::documents::validation::{Validation, located};
use crate::documents::{BatchEntry, GetManyRequest};
use crate::engine::run_engine;
use crate::limits::{BATCH_VIOLATIONS_MAX, VALIDATION_PAGE_DOCUMENTS, VALIDATION_PAGE_MS};
use phoenixmldb_protocol::error::CoordinatorError;
use phoenixmldb_protocol::transport::{ContentWanted, Read, ReadConsistency};
use phoenixmldb_protocol::trees::unreadable;
use phoenixmldb_runtime::threads::Runtime;
use phoenixmldb_schema::Report;
use phoenixmldb_store::EncodedDocument;
use phoenixmldb_types::{Code, ContainerName, DocumentName, MapContainer, Timestamp, Violation, boxed};
use std::time::Duration;
use tokio::time::Instant;

#[derive(Debug)]
pub struct DocumentReport {
    pub name: DocumentName,
    pub violations: Vec<Violation>,
    pub is_truncated: bool,
    pub warnings: Vec<Violation>,
}

#[derive(Debug, Default)]
pub struct ValidationPage {
    pub checked: u64,
    pub reports: Vec<DocumentReport>,
    /// The name after which the scan continues; `None` at the end.
    pub next_after: Option<DocumentName>,
}

/// Its methods block the thread.
struct Scan {
    coordinator: Coordinator,
    runtime: Runtime,
    container: MapContainer,
    at: Timestamp,
    deadline: Instant,
}

impl Scan {
    fn page(
        &self,
        entries: impl Iterator<Item = (DocumentInfo, BatchEntry)>,
        next_after: Option<DocumentName>,
    ) -> Result<ValidationPage, CoordinatorError> {
        let Self { coordinator, runtime, container, .. } = self;
        let validation = runtime.block_on(coordinator.validation(container, self.deadline))?;
        let begun = Instant::now();
        let time = Duration::from_millis(VALIDATION_PAGE_MS).min(self.deadline.saturating_duration_since(begun) / 2);
        let mut page = ValidationPage { next_after, ..ValidationPage::default() };
        let mut findings = 0;
        for (listed, entry) in entries {
            let document = DocumentRef { container, name: &listed.stored.name };
            let found = match entry {
                BatchEntry::Found(info, content) => Some((info, Some(content))),
                BatchEntry::Missing => None,
                BatchEntry::Omitted => {
                    let read =
                        coordinator.read_document(document, Read::At(self.at), ContentWanted::Beginning, self.deadline);
                    runtime.block_on(read)?.document
                }
            };
            let Some((info, Some(content))) = found else { continue };
            let Report { violations, is_truncated, warnings } = self.validate(&validation, &info, content)?;
            page.checked += 1;
            findings += violations.len() + warnings.len();
            if !(violations.is_empty() && warnings.is_empty()) {
                let (violations, warnings) = (located(document, violations), located(document, warnings));
                page.reports.push(DocumentReport { name: info.stored.name, violations, is_truncated, warnings });
            }
            if findings >= BATCH_VIOLATIONS_MAX || begun.elapsed() >= time {
                page.next_after = Some(listed.stored.name);
                break;
            }
        }
        Ok(page)
    }

    /// Holds only some blocks of a large document at a time.
    fn validate(
        &self,
        validation: &Validation<'_>,
        info: &DocumentInfo,
        content: EncodedDocument,
    ) -> Result<Report, CoordinatorError> {
        if content.is_whole() {
            return self.runtime.block_on(validation.of_document(content, None)).map(|(_, report)| report);
        }
        let validated = validation.of_blocks(content.is_json().map_err(unreadable)?, |validate| {
            let mut from = 0;
            while from < content.blocks.len() {
                for block in self.runtime.block_on(self.coordinator.blocks_from(info, &content, from, self.deadline))? {
                    validate(&block)?;
                    from += 1;
                }
            }
            Ok(())
        });
        validated.map(|((), report)| report)
    }
}

impl Coordinator {
    /// Validates the next documents whose names begin with `prefix` and follow `after`.
    #[boxed]
    pub async fn validate_documents(
        &self,
        name: &str,
        prefix: &str,
        after: &str,
        limit: Duration,
    ) -> Result<ValidationPage, CoordinatorError> {
        let deadline = Instant::now() + limit;
        let container = self.find_container(&ContainerName::parse(name)?).await?;
        if container.rules.schemas.is_none() {
            return Err(CoordinatorError::Control {
                code: Code::Refused,
                message: format!("container {name} has no schema"),
                help: format!("set one first: phoenixmldb-cluster container set {name} --schema DOCUMENT --warn"),
            });
        }
        let slot = self.admit("container validate", limit).await?;
        let now = self.now(limit).await?;
        let token = &if after.is_empty() { String::new() } else { token_after(now, container.id, after) };
        let (consistency, at, count) = (ReadConsistency::Strong, Some(now.0), VALIDATION_PAGE_DOCUMENTS);
        let request =
            ListRequest { container: name, prefix, delimiter: "", count, token, consistency, at, range: None };
        let mut listed = self.list_documents(request, limit).await?;
        let next_after = listed.documents.last().filter(|_| !listed.next.is_empty()).map(|it| it.stored.name.clone());
        listed.documents.retain(|info| info.stored.media_type.is_none());
        let names: &Vec<String> = &listed.documents.iter().map(|info| info.stored.name.to_string()).collect();
        let (entries, _) =
            self.get_documents(GetManyRequest { container: name, names, consistency, at }, limit).await?;
        let scan = Scan { coordinator: self.clone(), runtime: Runtime::current(), container, at: now, deadline };
        run_engine(move || {
            let _slot = slot;
            scan.page(listed.documents.into_iter().zip(entries), next_after)
        })
        .await?
    }
}
