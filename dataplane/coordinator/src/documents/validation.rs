//! The step that every new document content passes: validation against the schemas of its container.
//!
//! [`Validation::admit`] gives a put its schema revision. A write path that skipped it would send revision 0, which the
//! shards of a container with schemas reject; see [`phoenixmldb_shard::schema_fence`].

use crate::coordinator::Coordinator;
use crate::documents::bounded_validator::{BlockSink, BoundedValidator};
use crate::documents::request::DocumentRef;
use crate::limits::LARGE_VALIDATION_BYTES_MIN;
use crate::validator_threads;
use phoenixmldb_protocol::error::CoordinatorError;
use phoenixmldb_runtime::blocking::{catch_panic, run_blocking};
use phoenixmldb_schema::{Report, SchemaError, Validator};
use phoenixmldb_store::EncodedDocument;
use phoenixmldb_types::limits::WARNINGS_MAX;
use phoenixmldb_types::{MapContainer, Schemas, ValidationMode, Violation, boxed};
use std::sync::Arc;
use tokio::time::Instant;

/// A document that may be stored.
pub struct Admitted {
    pub encoded: EncodedDocument,
    pub warnings: Vec<Violation>,
}

/// The schemas of one container, compiled, for one request.
pub struct Validation<'a> {
    container: &'a MapContainer,
    /// `None` without schemas, and for a restore.
    validator: Option<Arc<BoundedValidator>>,
}

pub(crate) fn invalid_schema(SchemaError { module, line, code, message }: SchemaError) -> CoordinatorError {
    CoordinatorError::InvalidSchema { module, line, code, message }
}

/// Adds the name of the document to what the validator has found.
pub(crate) fn located(document: DocumentRef<'_>, found: Vec<phoenixmldb_schema::Violation>) -> Vec<Violation> {
    let locate = |phoenixmldb_schema::Violation { path, line, code, reason }| Violation {
        document: format!("{}/{}", document.container.name, document.name),
        path,
        line,
        code,
        reason,
    };
    found.into_iter().map(locate).collect()
}

/// Collects the first warnings of a request that writes many documents.
pub fn add_warnings(all: &mut Vec<Violation>, more: Vec<Violation>) {
    all.extend(more);
    all.truncate(WARNINGS_MAX);
}

impl Coordinator {
    pub async fn validation<'a>(
        &'a self,
        container: &'a MapContainer,
        deadline: Instant,
    ) -> Result<Validation<'a>, CoordinatorError> {
        let validator = match container.rules.schemas.as_ref().filter(|_| !self.is_verbatim()) {
            Some(schemas) => Some(Arc::new(BoundedValidator {
                limit: deadline.saturating_duration_since(Instant::now()),
                validator: self.validator(container, schemas, deadline).await?,
                parse_options: self.parse_options(container),
                now_ms: self.wall_ms(),
                deadline,
            })),
            None => None,
        };
        Ok(Validation { container, validator })
    }

    #[boxed]
    async fn validator(
        &self,
        container: &MapContainer,
        schemas: &Schemas,
        deadline: Instant,
    ) -> Result<Arc<Validator>, CoordinatorError> {
        if let Some(cached) = self.validators().get(&schemas.digest) {
            return Ok(cached);
        }
        // After a restart, every concurrent write would otherwise fetch megabytes of its own.
        let limit = deadline.saturating_duration_since(Instant::now());
        let turn = tokio::time::timeout(limit, self.bundle_loads().lock()).await;
        let _turn = turn.map_err(|_| CoordinatorError::Deadline { limit })?;
        if let Some(cached) = self.validators().get(&schemas.digest) {
            return Ok(cached);
        }
        let bundle = self.load_bundle(container, schemas, deadline).await?;
        let compile = || catch_panic("compiling a schema", || self.validators().compile(&bundle));
        run_blocking(usize::MAX, compile)?.map_err(invalid_schema)
    }
}

impl Validation<'_> {
    /// Validates a large document, whose blocks `send` passes on one by one. It blocks the thread.
    pub(crate) fn of_blocks<T>(
        &self,
        is_json: bool,
        send: impl FnOnce(BlockSink<'_>) -> Result<T, CoordinatorError>,
    ) -> Result<(T, Report), CoordinatorError> {
        match &self.validator {
            Some(validator) => validator.blocks(is_json, send),
            None => Ok((send(&mut |_| Ok(()))?, Report::default())),
        }
    }

    /// Validates documents that have all their blocks. Each comes with the text that its writer sent, if there is one.
    pub(crate) async fn of_documents(
        &self,
        all: Vec<(EncodedDocument, Option<&[u8]>)>,
    ) -> Result<Vec<(EncodedDocument, Report)>, CoordinatorError> {
        let Some(validator) = self.validator.clone() else {
            return Ok(all.into_iter().map(|(encoded, _)| (encoded, Report::default())).collect());
        };
        let (deadline, limit) = (validator.deadline, validator.limit);
        let validate =
            move |encoded, text: Option<&[u8]>| validator.document(&encoded, text).map(|report| (encoded, report));
        if all.iter().any(|(encoded, _)| encoded.encoded_bytes() >= LARGE_VALIDATION_BYTES_MIN) {
            return run_blocking(usize::MAX, || {
                all.into_iter().map(|(encoded, text)| validate(encoded, text)).collect()
            });
        }
        let owned: Vec<_> = all.into_iter().map(|(encoded, text)| (encoded, text.map(<[u8]>::to_vec))).collect();
        let job = move || owned.into_iter().map(|(encoded, text)| validate(encoded, text.as_deref())).collect();
        let done = tokio::time::timeout_at(deadline, validator_threads::run(job)).await;
        done.map_err(|_| CoordinatorError::Deadline { limit })??
    }

    pub(crate) async fn of_document(
        &self,
        encoded: EncodedDocument,
        text: Option<&[u8]>,
    ) -> Result<(EncodedDocument, Report), CoordinatorError> {
        if self.validator.is_none() {
            return Ok((encoded, Report::default()));
        }
        Ok(Box::pin(self.of_documents(vec![(encoded, text)])).await?.pop().expect("one result for each document"))
    }

    /// The text of a document with the container's DTD applied. `None` if there is no DTD, or if it does not make the document
    /// well-formed.
    pub(crate) fn with_dtd_applied(&self, text: &[u8]) -> Option<Vec<u8>> {
        let validator = &self.validator.as_ref()?.validator;
        run_blocking(text.len(), || validator.with_dtd_applied(text))?.ok()
    }

    /// Whether a document with this report must not be stored.
    pub(crate) fn rejects(&self, report: &Report) -> bool {
        let mode = self.container.rules.schemas.as_ref().map(|schemas| schemas.mode);
        !report.is_valid() && mode == Some(ValidationMode::Strict)
    }

    /// Rejects a document, or gives it the revision of the schemas and turns its findings into warnings.
    pub(crate) fn admit(
        &self,
        document: DocumentRef<'_>,
        encoded: EncodedDocument,
        mut report: Report,
    ) -> Result<Admitted, CoordinatorError> {
        if self.rejects(&report) {
            let violations = located(document, report.violations);
            return Err(CoordinatorError::SchemaViolation { violations, is_truncated: report.is_truncated });
        }
        report.violations.append(&mut report.warnings);
        report.violations.truncate(WARNINGS_MAX);
        let encoded = EncodedDocument { schema_revision: self.container.rules.schema_revision, ..encoded };
        Ok(Admitted { encoded, warnings: located(document, report.violations) })
    }

    /// Validates a single document and admits it in one step.
    pub async fn check(
        &self,
        document: DocumentRef<'_>,
        encoded: EncodedDocument,
        text: Option<&[u8]>,
    ) -> Result<Admitted, CoordinatorError> {
        let (encoded, report) = self.of_document(encoded, text).await?;
        self.admit(document, encoded, report)
    }
}
