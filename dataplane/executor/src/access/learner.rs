//! Builds the path summary and cached values from the events of all documents, while a fragment reads them anyway.

use crate::cache::container::HeapSize;
use crate::cache::path_summary::PathSummary;
use crate::cache::value_keys::KeyCollector;
use crate::cache::values::{CachedValues, SortedRun};
use crate::error::Result;
use crate::fragment::ValueCondition;
use crate::limits::LEARNED_CONDITIONS_MAX;
use crate::shard_run::ShardRun;
use phoenixmldb_types::DocumentName;
use phoenixmldb_xdm::{EventSink, QName, SinkError};

/// The default learns nothing.
#[derive(Default)]
pub(crate) struct Learner<'a> {
    summary: Option<PathSummary>,
    values: Vec<LearnedValues<'a>>,
    documents: usize,
    bytes_max: usize,
}

struct LearnedValues<'a> {
    condition: &'a ValueCondition,
    collector: KeyCollector<'a>,
    /// `None` once it has outgrown its share of the cache. The condition still filters documents.
    run: Option<SortedRun>,
}

impl<'a> Learner<'a> {
    /// Learns the values of these conditions, and the path summary unless it is cached.
    pub(crate) fn new(run: &ShardRun<'_>, conditions: &[&'a ValueCondition]) -> Self {
        let caches = &run.reader.caches;
        let lacks_summary = run.may_cache() && run.reader.cached(&caches.summaries, &()).is_none();
        let mut values: Vec<LearnedValues<'a>> = Vec::new();
        for &condition in conditions {
            let is_new = values.iter().all(|known| known.condition.source != condition.source);
            if is_new && values.len() < LEARNED_CONDITIONS_MAX {
                let collector = KeyCollector::new(&condition.source);
                values.push(LearnedValues { condition, collector, run: Some(SortedRun::default()) });
            }
        }
        let summary = lacks_summary.then(PathSummary::default);
        Self { summary, values, documents: 0, bytes_max: caches.values.build_bytes_max() }
    }

    /// Whether it needs the events of the next document.
    pub(crate) fn is_active(&self) -> bool {
        !self.values.is_empty() || self.summary.as_ref().is_some_and(|summary| !summary.is_full)
    }

    /// Learns from the events that `send` produces, and passes them on to `also`. Returns false if the document cannot
    /// satisfy the conditions.
    pub(crate) fn observe(
        &mut self,
        name: &DocumentName,
        also: Option<&mut dyn EventSink>,
        send: impl FnOnce(&mut dyn EventSink) -> Result<()>,
    ) -> Result<bool> {
        let mut counter = self.summary.as_mut().filter(|summary| !summary.is_full).map(PathSummary::adding);
        let mut sinks = Broadcast(Vec::new());
        sinks.0.extend(also.map(|sink| sink as &mut dyn EventSink));
        sinks.0.extend(counter.as_mut().map(|counter| counter as &mut dyn EventSink));
        sinks.0.extend(self.values.iter_mut().map(|values| &mut values.collector as &mut dyn EventSink));
        send(&mut sinks)?;
        self.documents += 1;
        let mut may_match = true;
        for LearnedValues { condition, collector, run } in &mut self.values {
            let keys = collector.take();
            may_match &= keys.iter().any(|key| condition.accepted.contains(key));
            run.iter_mut().for_each(|run| run.add(name, &keys));
            run.take_if(|run| run.heap_bytes() > self.bytes_max);
        }
        Ok(may_match)
    }

    /// Caches what was learned. Call it only after all documents have been observed.
    pub(crate) fn finish(self, run: &ShardRun<'_>) {
        let caches = &run.reader.caches;
        if let Some(summary) = self.summary {
            run.reader.store(&caches.summaries, &(), summary);
        }
        for LearnedValues { condition, run: sorted, .. } in self.values {
            if let Some(sorted) = sorted {
                run.reader.store(&caches.values, &condition.source, CachedValues::new(sorted, self.documents));
            }
        }
    }
}

/// Passes on the events that have values or structure, so that a document is decoded once for several sinks.
struct Broadcast<'a>(Vec<&'a mut dyn EventSink>);

type Sent = std::result::Result<(), SinkError>;

impl EventSink for Broadcast<'_> {
    fn start_json(&mut self) -> Sent {
        self.0.iter_mut().try_for_each(|sink| sink.start_json())
    }

    fn start_element(&mut self, name: &QName) -> Sent {
        self.0.iter_mut().try_for_each(|sink| sink.start_element(name))
    }

    fn attribute(&mut self, name: &QName, value: &str, is_id: bool) -> Sent {
        self.0.iter_mut().try_for_each(|sink| sink.attribute(name, value, is_id))
    }

    fn end_element(&mut self) -> Sent {
        self.0.iter_mut().try_for_each(|sink| sink.end_element())
    }

    fn text(&mut self, text: &str) -> Sent {
        self.0.iter_mut().try_for_each(|sink| sink.text(text))
    }

    fn comment(&mut self, text: &str) -> Sent {
        self.0.iter_mut().try_for_each(|sink| sink.comment(text))
    }

    fn processing_instruction(&mut self, target: &str, data: &str) -> Sent {
        self.0.iter_mut().try_for_each(|sink| sink.processing_instruction(target, data))
    }
}
