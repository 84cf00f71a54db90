//! Runs a validator within limits on steps, time and memory. Everything here blocks its thread.

use crate::validator_threads::VALIDATING;
use phoenixmldb_protocol::error::CoordinatorError;
use phoenixmldb_protocol::time::utc;
use phoenixmldb_protocol::trees::unreadable;
use phoenixmldb_runtime::blocking::catch_panic;
use phoenixmldb_runtime::threads;
use phoenixmldb_schema::limits::{NODE_STEPS_MAX, STEPS_MAX};
use phoenixmldb_schema::{Context, Report, Validator};
use phoenixmldb_store::EncodedDocument;
use phoenixmldb_store::encode::decode_block;
use phoenixmldb_xdm::{EventSink, ParseOptions};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

pub(crate) type BlockSink<'a> = &'a mut dyn FnMut(&[u8]) -> Result<(), CoordinatorError>;

pub(super) struct BoundedValidator {
    pub(super) validator: Arc<Validator>,
    pub(super) parse_options: ParseOptions,
    pub(super) now_ms: u64,
    pub(super) deadline: Instant,
    pub(super) limit: Duration,
}

impl BoundedValidator {
    fn run<T>(&self, nodes: u64, work: impl FnOnce(&Context) -> T) -> Result<T, CoordinatorError> {
        let Self { deadline, limit, .. } = *self;
        let is_late = move || Instant::now() >= deadline;
        threads::checkpoint();
        if is_late() {
            return Err(CoordinatorError::Deadline { limit });
        }
        let steps_max = nodes.saturating_mul(NODE_STEPS_MAX).saturating_add(STEPS_MAX);
        let budget = threads::yielding_budget(steps_max, is_late);
        let done = catch_panic(VALIDATING, || work(&Context { now: utc(self.now_ms), budget: Some(budget) }));
        // The validator reports a lack of time or memory as a violation. That stands only for a document that can never fit, so
        // that warning mode stores it and a scan continues after it.
        match phoenixmldb_memory::cancellation() {
            Some(shortage) => Err(shortage.into()),
            None if is_late() => Err(CoordinatorError::Deadline { limit }),
            None => done,
        }
    }

    /// The number of nodes is not known in advance, so the steps have no limit.
    pub(super) fn blocks<T>(
        &self,
        is_json: bool,
        send: impl FnOnce(BlockSink<'_>) -> Result<T, CoordinatorError>,
    ) -> Result<(T, Report), CoordinatorError> {
        let decode = |sink: &mut dyn EventSink| send(&mut |block| decode_block(block, sink).map_err(unreadable));
        self.run(u64::MAX, |context| self.validator.validate_events(is_json, context, decode))?
    }

    pub(super) fn document(&self, encoded: &EncodedDocument, text: Option<&[u8]>) -> Result<Report, CoordinatorError> {
        if encoded.media_type.is_some() {
            return Ok(Report::default());
        }
        let is_json = encoded.is_json().map_err(unreadable)?;
        let replay = |context: &Context| self.validator.validate_events(is_json, context, |sink| encoded.replay(sink));
        let ((), report) = self.run(encoded.nodes, replay)?.map_err(unreadable)?;
        // Blocks are cheaper to read than text, but have no lines. So only a document with findings is parsed again.
        let Some(text) = text.filter(|_| report != Report::default()) else { return Ok(report) };
        let parse = |context: &Context| self.validator.validate_text(text, &self.parse_options, context);
        let with_lines = self.run(encoded.nodes, parse)?;
        Ok(with_lines.ok().filter(|again| again.is_valid() == report.is_valid()).unwrap_or(report))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use phoenixmldb_schema::{Bundle, Language, Roots, Violation};

    #[test]
    fn a_document_that_exceeds_the_memory_of_the_node_is_a_finding() {
        let roots = Roots::default().with(Language::JsonSchema, "phoenixmldb:///s/s.json");
        let bundle = Bundle::gather(roots, &mut |_| Ok(b"{}".to_vec())).unwrap();
        let limit = Duration::from_secs(3_600);
        let validator = BoundedValidator {
            validator: Arc::new(Validator::compile(&bundle).unwrap()),
            parse_options: ParseOptions::default(),
            now_ms: 0,
            deadline: Instant::now() + limit,
            limit,
        };
        let text = format!("{:?}", (0..400_000).collect::<Vec<_>>());
        let encoded = EncodedDocument::from_text(text.as_bytes(), &ParseOptions::default()).unwrap();
        let account = phoenixmldb_memory::Account::with_limit(1 << 20);
        let send = |send: BlockSink<'_>| encoded.blocks.iter().try_for_each(|block| send(block));
        let ((), streamed) = account.enter(|| validator.blocks(true, send)).unwrap();
        assert_eq!(streamed.violations[0].code, Violation::LIMIT);
        assert_eq!(account.enter(|| validator.document(&encoded, None)).unwrap().violations[0].code, Violation::LIMIT);
        assert!(validator.document(&encoded, None).unwrap().is_valid());
        account.cancel();
        assert!(matches!(
            account.enter(|| validator.document(&encoded, None)),
            Err(CoordinatorError::Overloaded { .. })
        ));
    }

    #[global_allocator]
    static ALLOCATOR: phoenixmldb_allocator::TrackingAllocator = phoenixmldb_allocator::TrackingAllocator;
}
