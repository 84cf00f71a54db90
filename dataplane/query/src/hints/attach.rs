//! Adds hints to the summary of a query that has ended, or advice to its error. Whatever fails here only costs the hints.

use crate::coordinator::QueryCoordinator;
use crate::hints::absent::nearest;
use crate::hints::finding::{Finding, Hint, Kind, explanation};
use crate::hints::outline::{Outline, Source};
use crate::hints::outline_cache::Key;
use crate::hints::state::{Outlines, Report, Subject};
use crate::hints::walk::examine;
use crate::limits::{HINT_WAIT_MS, HINTED_QUERY_BYTES_MAX, HINTS_MAX, OUTLINE_MS_MAX};
use crate::query_run::QueryRun;
use crate::request::{QueryRequest, ResultPart, Summary};
use phoenixmldb_access::{Permission, Permissions};
use phoenixmldb_coordinator::engine::run_engine;
use phoenixmldb_memory::Account;
use phoenixmldb_protocol::error::{CoordinatorError, byte_offset, line_and_column};
use phoenixmldb_protocol::transport::ReadConsistency;
use phoenixmldb_protocol::uris::without_scheme;
use phoenixmldb_types::limits::DOCUMENT_NAME_BYTES_MAX;
use phoenixmldb_types::{ContainerName, MapContainer, SubtreePath};
use phoenixmldb_xdm::Atomic;
use phoenixmldb_xdm::error::Cause;
use phoenixmldb_xquery::syntax::ast::Span;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, timeout_at};

/// The errors that a finding can explain.
const EXPLAINED_CODES: [&str; 5] = ["FODC0002", "FORG0001", "SENR0001", "SERE0023", "XUDY0027"];

/// What the analysis of one query works with.
struct Analysis {
    /// It sees only the containers that the caller may query.
    coordinator: QueryCoordinator,
    subject: Arc<Subject>,
    until: Instant,
    /// A little earlier, so that what has arrived by then can still be used.
    reads_until: Instant,
}

struct Findings {
    all: Vec<Finding>,
    /// No outline was older than the query.
    are_current: bool,
}

impl QueryRun<'_> {
    /// `is_zero`: the result is the number 0, as from counting what a wrong path selects.
    pub(crate) async fn with_hints(
        &self,
        last: Result<ResultPart, CoordinatorError>,
        is_zero: bool,
    ) -> Result<ResultPart, CoordinatorError> {
        // An outline is that of the present documents, and needs a quorum.
        let is_present =
            self.coordinator.given_timestamp().is_none() && self.request.consistency != ReadConsistency::Stale;
        if !is_present || self.compiled.text.len() > HINTED_QUERY_BYTES_MAX {
            return last;
        }
        match last {
            Ok(ResultPart::Summary(summary)) if !summary.served.stale && summary.missing.is_empty() => {
                let is_empty = summary.items == 0 || is_zero;
                let analysis = self.analysis(if is_empty { OUTLINE_MS_MAX } else { HINT_WAIT_MS });
                let has_found_nothing = is_empty && summary.documents_changed == 0;
                let hints = timeout_at(analysis.until, analysis.hints(has_found_nothing)).await;
                let hints = hints.ok().flatten().unwrap_or_default();
                Ok(ResultPart::Summary(Summary { hints, ..summary }))
            }
            Err(error) => {
                let analysis = self.analysis(OUTLINE_MS_MAX);
                let advised = timeout_at(analysis.until, analysis.advised(&error)).await;
                Err(advised.ok().flatten().unwrap_or(error))
            }
            last => last,
        }
    }

    fn analysis(&self, wait_ms: u64) -> Analysis {
        let request = self.request;
        let strings = request.variables.iter().filter_map(|(name, values)| match &values[..] {
            [Atomic::String(text, _) | Atomic::Untyped(text)] if text.len() <= DOCUMENT_NAME_BYTES_MAX => {
                Some((name.local.clone(), text.clone()))
            }
            _ => None,
        });
        let subject = Subject {
            text: self.compiled.text.clone(),
            default_container: request.default_container.clone(),
            namespaces: self.compiled.namespaces.bindings.clone(),
            strings: strings.collect(),
            has_collation: request.collation.is_some(),
        };
        // The answer still has to reach the client before its deadline.
        let spare = self.deadline.saturating_duration_since(Instant::now()) / 2;
        let wait = spare.min(Duration::from_millis(wait_ms));
        Analysis {
            coordinator: self.coordinator.needing(Permissions::of(&[Permission::Query])),
            subject: Arc::new(subject),
            until: Instant::now() + wait,
            reads_until: Instant::now() + wait * 9 / 10,
        }
    }
}

impl Analysis {
    async fn hints(&self, has_found_nothing: bool) -> Option<Vec<Hint>> {
        let Findings { all, are_current } = self.findings(self.examine(Outlines::new()).await?).await?;
        let is_credible = |finding: &Finding| {
            let is_routine = finding.kind == Kind::NoMatch { is_routine: true };
            has_found_nothing || !is_routine && (are_current || !finding.claims_absence())
        };
        let mut messages = BTreeSet::new();
        let hints = all.into_iter().filter(is_credible).filter_map(|finding| finding.into_hint(&self.subject.text));
        Some(hints.filter(|hint| messages.insert(hint.message.clone())).take(HINTS_MAX).collect())
    }

    /// The error with advice, and at the place that the advice is about.
    async fn advised(&self, error: &CoordinatorError) -> Option<CoordinatorError> {
        let CoordinatorError::Query { code, message, place, module: None, cause } = error else { return None };
        if !EXPLAINED_CODES.contains(&code.as_str()) {
            return None;
        }
        let text = &self.subject.text;
        let report = self.examine(Outlines::new()).await?;
        // Inside the quotes, so that clients underline the name.
        let name_start = |span: &Span| {
            span.start + u32::from(text.get(span.start as usize..).is_some_and(|rest| rest.starts_with(['"', '\''])))
        };
        let lacks_document = |source: &Source| *cause == Some(Cause::MissingDocument(source.to_string().into()));
        let (offset, help) = if let Some((source, span)) = report.sources.iter().find(|(it, _)| lacks_document(it)) {
            let container = &source.container;
            (
                name_start(span),
                format!("uri-collection(\"{container}\") lists the names, and doc-available() tests for one"),
            )
        } else if code == "FODC0002" {
            let Some(Cause::MissingContainer(missing)) = cause else { return None };
            let (source, span) = report.sources.iter().find(|(it, _)| it.container == missing.as_str())?;
            let map = self.coordinator.visible_map().ok()?;
            let near = nearest(&source.container, map.containers.iter(), |known| known.name.as_str());
            (name_start(span), near.map(|near| format!("did you mean {}?", near.name)).unwrap_or_default())
        } else {
            let offset = place.map(|place| byte_offset(text, place));
            let finding = explanation(self.findings(report).await?.all, code, cause.as_ref(), offset)?;
            let example = match &finding.kind {
                Kind::NotNumeric(query) if !message.contains(" (in ") => self.first_item(query).await,
                _ => None,
            };
            let example = example.map(|uri| format!(", such as in {}", without_scheme(&uri))).unwrap_or_default();
            let method = if code == "SENR0001" { ", and use the json output method" } else { "" };
            (finding.span.start, format!("{}{example}; {}{method}", finding.message, finding.help))
        };
        let place = Some(line_and_column(text, offset));
        let error = CoordinatorError::Query {
            code: code.clone(),
            message: message.clone(),
            place,
            module: None,
            cause: cause.clone(),
        };
        Some(CoordinatorError::Advised { error: Box::new(error), help })
    }

    async fn first_item(&self, query: &str) -> Option<String> {
        let now_ms = self.coordinator.wall_ms();
        let request = QueryRequest { text: query.to_owned(), now_ms, ..QueryRequest::default() };
        let limit = self.reads_until.checked_duration_since(Instant::now())?;
        let mut parts = self.coordinator.query(request, limit).await.ok()?;
        let ResultPart::Items(batch) = parts.recv().await?.ok()? else { return None };
        batch.items().next().map(|(text, _)| text.to_owned())
    }

    async fn examine(&self, outlines: Outlines) -> Option<Report> {
        let subject = self.subject.clone();
        run_engine(move || examine(&subject, &outlines)).await.ok()
    }

    /// `unaided` is what the text alone shows.
    async fn findings(&self, unaided: Report) -> Option<Findings> {
        if !unaided.has_steps || unaided.sources.is_empty() {
            return Some(Findings { all: unaided.findings, are_current: true });
        }
        let mut outlines = Outlines::new();
        let mut cached = Vec::new();
        for (source, _) in unaided.sources {
            let Some(container) = self.container(&source).await else { continue };
            let key = Key {
                container: container.id,
                visible: self.coordinator.visibility(&container),
                prefix: source.prefix.clone(),
            };
            let outline = match self.coordinator.outline_cache().get(&key) {
                Some(entry) => {
                    cached.extend(entry.outline.is_some().then(|| (source.clone(), container, entry.cost)));
                    entry.outline
                }
                None => self.fetch(container, key.prefix).await,
            };
            outlines.extend(outline.map(|outline| (source, outline)));
        }
        let all = self.examine(outlines.clone()).await?.findings;
        if cached.is_empty() || !all.iter().any(Finding::claims_absence) {
            return Some(Findings { all, are_current: true });
        }
        // The path may have been added since.
        for (source, container, cost) in cached {
            let is_affordable = Instant::now() + cost < self.reads_until;
            let fresh = if is_affordable { self.fetch(container, source.prefix.clone()).await } else { None };
            let Some(fresh) = fresh else { return Some(Findings { all, are_current: false }) };
            outlines.insert(source, fresh);
        }
        Some(Findings { all: self.examine(outlines).await?.findings, are_current: true })
    }

    async fn container(&self, source: &Source) -> Option<MapContainer> {
        let name = ContainerName::parse(&source.container).ok()?;
        // Looking up a container that is missing would ask the control plane.
        self.coordinator.visible_map().ok()?.container(&name)?;
        self.coordinator.find_container(&name).await.ok()
    }

    /// The work goes on after the wait has ended, so that later queries find the outline in the cache.
    async fn fetch(&self, container: MapContainer, prefix: String) -> Option<Arc<Outline>> {
        let coordinator = self.coordinator.clone();
        let permits = coordinator.outline_cache().permits.clone();
        let permit = timeout_at(self.reads_until, permits.acquire_owned()).await.ok()?.ok()?;
        let work = async move {
            let limit = Duration::from_millis(OUTLINE_MS_MAX);
            let _slot = coordinator.admit("hints", limit).await.ok()?;
            let started = Instant::now();
            let key = Key { container: container.id, visible: coordinator.visibility(&container), prefix };
            let outlined = async {
                let all = SubtreePath::default();
                let (structure, _) =
                    coordinator.summarize(&container, &key.prefix, &all, started + limit).await.ok()?;
                run_engine(move || Arc::new(Outline::new(structure))).await.ok()
            };
            let outline = timeout_at(started + limit, Box::pin(outlined)).await.ok().flatten();
            coordinator.outline_cache().put(key, outline.clone(), started.elapsed());
            drop(permit);
            outline
        };
        // An account of its own, because the query must not be canceled for this memory.
        timeout_at(self.reads_until, tokio::spawn(Account::default().scope(work))).await.ok()?.ok()?
    }
}
