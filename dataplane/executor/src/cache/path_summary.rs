//! Which paths the documents of a container have in one shard, and what is on them.
//!
//! ```text
//!                     nodes   in documents   values
//!  /order             3,750          3,750
//!  /order/@id         3,750          3,750   no numbers
//!  /order/total       3,750          3,750   numbers from 4.2 to 5,917.3
//! ```
//!
//! Numbers of nodes and documents are exact: a changed document is taken out, and added again. The smallest and the largest value
//! only ever move apart.

use super::container::HeapSize;
use crate::limits::{SUMMARY_NUMBER_BYTES_MAX, SUMMARY_PATHS_MAX};
use phoenixmldb_xdm::atomic::parse_double;
use phoenixmldb_xdm::json_escapes::Unescaper;
use phoenixmldb_xdm::{EventSink, QName, SinkError, ValueRange};
use phoenixmldb_xquery::distribute::index_predicates::Condition;
use phoenixmldb_xquery::distribute::leading_path::LeadingPath;
use std::collections::HashMap;

/// The last step of a path, and the place of the path before it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct Step {
    parent: usize,
    name: QName,
    is_attribute: bool,
}

#[derive(Clone, Debug)]
struct Path {
    step: Step,
    nodes: u64,
    documents: u64,
    /// Nodes whose value may be no number. Comparing it with one is an error, which a query has to raise.
    not_numbers: u64,
    smallest: f64,
    largest: f64,
    /// Number of the last document with this path.
    seen_in: u64,
    /// The path of the node that came next the last time. Documents are alike, so that it mostly saves a look-up.
    followed_by: usize,
}

impl Path {
    fn new(step: Step) -> Self {
        let (smallest, largest) = (f64::INFINITY, f64::NEG_INFINITY);
        Self { step, nodes: 0, documents: 0, not_numbers: 0, smallest, largest, seen_in: 0, followed_by: 0 }
    }
}

#[derive(Clone, Debug)]
pub(crate) struct PathSummary {
    /// Each behind its parent. The first one is that of the document node.
    paths: Vec<Path>,
    places: HashMap<Step, usize>,
    /// How many documents were added or taken out.
    changes: u64,
    /// There were too many paths. Such a summary says nothing.
    pub(crate) is_full: bool,
}

impl Default for PathSummary {
    fn default() -> Self {
        Self { paths: vec![Path::new(Step::default())], places: HashMap::new(), changes: 0, is_full: false }
    }
}

impl HeapSize for PathSummary {
    fn heap_bytes(&self) -> usize {
        let of_path = |path: &Path| size_of::<(Path, Step, usize)>() + path.step.name.local.len();
        self.paths.iter().map(of_path).sum()
    }
}

impl PathSummary {
    pub(crate) fn documents(&self) -> u64 {
        self.paths[0].documents
    }

    /// Takes the events of one more document.
    pub(crate) fn adding(&mut self) -> Counter<'_> {
        self.counter(1)
    }

    /// Takes the events of a document that is in the summary, and no longer in the container.
    pub(crate) fn removing(&mut self) -> Counter<'_> {
        self.counter(-1)
    }

    fn counter(&mut self, by: i64) -> Counter<'_> {
        self.changes += 1;
        self.paths[0].documents = self.paths[0].documents.saturating_add_signed(by);
        Counter {
            summary: self,
            by,
            open: vec![0],
            last: 0,
            value: String::new(),
            is_short_leaf: false,
            unescaper: Unescaper::default(),
        }
    }

    /// The paths that some nodes have, and that the steps lead to.
    fn reached_by<'a>(&'a self, wanted: &'a LeadingPath) -> impl Iterator<Item = &'a Path> {
        // For each path, bit n: its nodes can be where the first n steps lead, or on the way of the next one.
        let mut reached = vec![1u64];
        self.paths.iter().skip(1).filter(move |Path { step, nodes, .. }| {
            let mut bits = 0;
            for (made, next) in
                wanted.steps.iter().enumerate().filter(|(made, _)| reached[step.parent] >> made & 1 == 1)
            {
                let arrives =
                    next.is_attribute == step.is_attribute && next.name.as_ref().is_none_or(|name| *name == step.name);
                bits |= u64::from(arrives) << (made + 1) | u64::from(next.descends) << made;
            }
            reached.push(bits);
            *nodes > 0 && bits >> wanted.steps.len() == 1
        })
    }

    pub(crate) fn nodes_of(&self, wanted: &LeadingPath) -> u64 {
        self.reached_by(wanted).map(|path| path.nodes).sum()
    }

    /// How many documents may have the path and fulfil the conditions. Never fewer than do.
    pub(crate) fn documents_with(&self, wanted: Option<&LeadingPath>, conditions: &[Condition]) -> u64 {
        let fulfilling = |condition: &Condition| {
            let may_fulfil = |path: &&Path| {
                let may_have = |range: &ValueRange| match *range {
                    ValueRange::Numbers(from, to) => {
                        path.not_numbers > 0 || from <= path.largest && path.smallest <= to
                    }
                    ValueRange::Texts(..) => true,
                };
                let is_named = path.step.is_attribute == condition.is_attribute && path.step.name == condition.name;
                is_named && condition.values.iter().any(may_have)
            };
            self.paths.iter().skip(1).filter(may_fulfil).map(|path| path.documents).sum()
        };
        let on_path = wanted.map(|wanted| self.reached_by(wanted).map(|path| path.documents).sum());
        let is_plain =
            |condition: &&Condition| condition.is_untyped_node() && !condition.is_text_node && !condition.any_namespace;
        let bounds = conditions.iter().filter(is_plain).map(fulfilling);
        bounds.chain(on_path).fold(self.documents(), u64::min)
    }
}

/// Counts the nodes of one document, up or down.
pub(crate) struct Counter<'a> {
    summary: &'a mut PathSummary,
    by: i64,
    /// Paths of the document node and of the open elements.
    open: Vec<usize>,
    /// The path of the last node.
    last: usize,
    /// The text of the innermost element, as long as that has no element in it and may be a number.
    value: String,
    is_short_leaf: bool,
    /// Recognizes the attribute that queries do not see. A text with escapes is no number in either form.
    unescaper: Unescaper,
}

impl Counter<'_> {
    /// Counts a node in the innermost element, and returns its path.
    fn count(&mut self, name: &QName, is_attribute: bool) -> usize {
        let PathSummary { paths, places, changes, is_full } = &mut *self.summary;
        let (parent, mut place) = (self.open.last().copied().unwrap_or(0), paths[self.last].followed_by);
        let guess = &paths[place].step;
        if place == 0 || (guess.parent, guess.is_attribute) != (parent, is_attribute) || guess.name != *name {
            let step = Step { parent, name: name.clone(), is_attribute };
            place = places.get(&step).copied().unwrap_or(paths.len());
            *is_full |= place == SUMMARY_PATHS_MAX;
            if *is_full {
                return 0;
            }
            if place == paths.len() {
                places.insert(step.clone(), place);
                paths.push(Path::new(step));
            }
            paths[self.last].followed_by = place;
        }
        let path = &mut paths[place];
        path.nodes = path.nodes.saturating_add_signed(self.by);
        if std::mem::replace(&mut path.seen_in, *changes) != *changes {
            path.documents = path.documents.saturating_add_signed(self.by);
        }
        self.last = place;
        place
    }

    fn note(&mut self, place: usize, number: Option<f64>) {
        let path = &mut self.summary.paths[place];
        match number {
            // `min` and `max` pass over NaN, which equals nothing.
            Some(number) => (path.smallest, path.largest) = (path.smallest.min(number), path.largest.max(number)),
            None => path.not_numbers = path.not_numbers.saturating_add_signed(self.by),
        }
    }
}

impl EventSink for Counter<'_> {
    fn start_json(&mut self) -> Result<(), SinkError> {
        self.unescaper = Unescaper::for_json();
        Ok(())
    }

    fn start_element(&mut self, name: &QName) -> Result<(), SinkError> {
        let place = self.count(name, false);
        self.open.push(place);
        self.value.clear();
        self.is_short_leaf = true;
        Ok(())
    }

    fn attribute(&mut self, name: &QName, value: &str, _: bool) -> Result<(), SinkError> {
        if self.unescaper.takes(name, value) {
            return Ok(());
        }
        let place = self.count(name, true);
        self.note(place, Some(value).filter(|value| value.len() <= SUMMARY_NUMBER_BYTES_MAX).and_then(parse_double));
        Ok(())
    }

    fn end_element(&mut self) -> Result<(), SinkError> {
        let place = self.open.pop().unwrap_or(0);
        let number = if std::mem::take(&mut self.is_short_leaf) { parse_double(&self.value) } else { None };
        self.note(place, number);
        Ok(())
    }

    fn text(&mut self, text: &str) -> Result<(), SinkError> {
        self.is_short_leaf &= self.value.len() + text.len() <= SUMMARY_NUMBER_BYTES_MAX;
        if self.is_short_leaf {
            self.value.push_str(text);
        }
        Ok(())
    }
}
