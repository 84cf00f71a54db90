//! Checks the conditions of a fragment on the events of each document, before any tree is built. While all documents are
//! being read anyway, it also builds cached values.

use super::parts::PartsReader;
use crate::cache::container::{Allowance, HeapSize};
use crate::cache::value_keys::KeyCollector;
use crate::cache::values::{CachedValues, SortedRun};
use crate::error::Result;
use crate::fragment::ValueCondition;
use crate::limits::LEARNED_CONDITIONS_MAX;
use crate::replica::reader::Document;
use crate::shard_run::ShardRun;
use phoenixmldb_types::DocumentName;
use phoenixmldb_xdm::{EventSink, QName, SinkError};

/// The default checks and learns nothing.
#[derive(Default)]
pub(crate) struct Learner<'a> {
    values: Vec<LearnedValues<'a>>,
    /// Reads the nodes of all conditions.
    reader: Option<PartsReader<'a>>,
    /// `None` once the values have filled their share of the cache. The conditions still filter documents.
    allowance: Option<Allowance<'a>>,
    /// The number of documents whose values were kept, and the last of them if there was no room for more.
    documents: usize,
    last: Option<DocumentName>,
}

struct LearnedValues<'a> {
    condition: &'a ValueCondition,
    collector: KeyCollector<'a>,
    run: SortedRun,
}

impl<'a> Learner<'a> {
    /// Checks these conditions, and caches nothing.
    pub(crate) fn filter(conditions: &[&'a ValueCondition]) -> Self {
        let mut values: Vec<LearnedValues<'a>> = Vec::new();
        for &condition in conditions {
            let is_new = values.iter().all(|known| known.condition.source != condition.source);
            if is_new && values.len() < LEARNED_CONDITIONS_MAX {
                let collector = KeyCollector::new(&condition.source);
                values.push(LearnedValues { condition, collector, run: SortedRun::default() });
            }
        }
        let names: Option<_> = values.iter().map(|values| values.condition.nodes.clone()).collect();
        let reader = (!values.is_empty()).then(|| names.map_or_else(PartsReader::of_all, PartsReader::of_names));
        Self { values, reader, ..Self::default() }
    }

    /// Also learns the values of the conditions.
    pub(crate) fn new(run: &ShardRun<'a>, conditions: &[&'a ValueCondition]) -> Self {
        let learner = Self::filter(conditions);
        let learns = run.may_cache() && learner.is_active();
        Self { allowance: learns.then(|| run.reader.caches.values.allowance(run.shards)), ..learner }
    }

    /// Whether it has a use for the next document even if nobody asks for its verdict.
    pub(crate) fn is_learning(&self) -> bool {
        self.allowance.is_some()
    }

    /// Whether it has a use for the next document.
    pub(crate) fn is_active(&self) -> bool {
        self.reader.is_some()
    }

    /// Reads a document. Returns false if it cannot satisfy the conditions.
    pub(crate) fn observe(&mut self, run: &ShardRun<'_>, document: &Document<'_>) -> Result<bool> {
        let Some(reader) = &mut self.reader else { return Ok(true) };
        reader.send(run, document, &mut Collectors(&mut self.values))?;
        let mut may_match = true;
        for LearnedValues { condition, collector, run } in &mut self.values {
            let keys = collector.take();
            may_match &= keys.iter().any(|key| condition.accepted.contains(key));
            if self.allowance.is_some() {
                run.add(document.name, &keys);
            }
        }
        if let Some(allowance) = &mut self.allowance {
            self.documents += 1;
            if !allowance.covers(self.values.iter().map(|values| values.run.heap_bytes()).sum()) {
                self.allowance = None;
                self.last = Some(document.name.clone());
            }
        }
        Ok(may_match)
    }

    /// Caches what was learned. Call it only after all documents have been observed.
    pub(crate) fn finish(self, run: &ShardRun<'_>) {
        let caches = &run.reader.caches;
        if self.allowance.is_some() || self.last.is_some() {
            for LearnedValues { condition, run: sorted, .. } in self.values {
                let values = CachedValues::new(sorted, self.documents, self.last.clone());
                run.reader.store(&caches.values, &condition.source, values);
            }
        }
    }
}

/// Passes on events to the collectors of all conditions, so that a document is decoded once.
struct Collectors<'a, 'c>(&'a mut [LearnedValues<'c>]);

type Sent = std::result::Result<(), SinkError>;

impl<'c> Collectors<'_, 'c> {
    fn each(&mut self, send: impl Fn(&mut KeyCollector<'c>) -> Sent) -> Sent {
        self.0.iter_mut().try_for_each(|values| send(&mut values.collector))
    }
}

impl EventSink for Collectors<'_, '_> {
    fn start_json(&mut self) -> Sent {
        self.each(KeyCollector::start_json)
    }

    fn start_element(&mut self, name: &QName) -> Sent {
        self.each(|sink| sink.start_element(name))
    }

    fn attribute(&mut self, name: &QName, value: &str, is_id: bool) -> Sent {
        self.each(|sink| sink.attribute(name, value, is_id))
    }

    fn end_element(&mut self) -> Sent {
        self.each(KeyCollector::end_element)
    }

    fn text(&mut self, text: &str) -> Sent {
        self.each(|sink| sink.text(text))
    }

    fn comment(&mut self, text: &str) -> Sent {
        self.each(|sink| sink.comment(text))
    }

    fn processing_instruction(&mut self, target: &str, data: &str) -> Sent {
        self.each(|sink| sink.processing_instruction(target, data))
    }
}
