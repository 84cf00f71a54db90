//! Chooses the documents that a fragment has to look at, by the conditions in it.
//!
//! ```text
//!  the first query with [customerId = …]   notes the values of customerId in all documents, and decodes those that match
//!  the next ones                           look at the documents with the value, and at those that changed since
//! ```
//!
//! An index that the container was created with helps the first query, too.

use super::documents::Documents;
use super::kept::{Bytes, Known, OfContainer};
use super::named_values::{NamedNodes, NamedValues};
use super::path_summary::PathSummary;
use super::value_index::{ValueIndex, may_match};
use crate::error::failed;
use crate::limits::{NOTED_CONDITIONS_MAX, POSTINGS_READ_MAX, SELECTED_DOCUMENTS_MIN, SELECTED_PART_MAX};
use crate::maintenance::version_gc::check_view;
use phoenixmldb_coordinator::indexed_conditions;
use phoenixmldb_coordinator::transport::TransportError;
use phoenixmldb_shard::meta;
use phoenixmldb_store::keyspace::{self, MetaTag};
use phoenixmldb_store::{Cf, KvError, Snapshot, index_state, posting};
use phoenixmldb_types::DocumentName;
use phoenixmldb_xdm::{EventSink, ValueRange};
use phoenixmldb_xquery::distribute::index_predicates::Condition;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::Ordering;

/// What a summary says of a fragment that has run over a projection.
pub(super) const KEPT_PARTS: &str = "cached projection";

/// The documents that a fragment looks at, and what it notes there for later queries.
#[derive(Default)]
pub(super) struct Selection {
    /// In the order of their names. `None`: all of the container.
    pub(super) names: Option<Vec<DocumentName>>,
    /// What has chosen these names, in words.
    pub(super) found_by: String,
    noted: Vec<Noted>,
    /// Conditions on values that are not known yet. Each document is checked when the fragment comes to it.
    unknown: Vec<(NamedNodes, Vec<ValueRange>)>,
    /// Those of the present document.
    values: Box<NamedValues>,
    /// The summary of the documents so far, if the fragment looks at all, and the container has none.
    pub(super) paths: Option<PathSummary>,
}

/// Documents that may match, and what has named them, in words.
type Candidates = (BTreeSet<DocumentName>, String);

/// The nodes of a name in one container of a shard.
type NodesOfContainer = OfContainer<NamedNodes>;

/// The values that queries have compared.
#[derive(Debug, Default)]
pub(super) struct NotedValues {
    /// Number of documents in the container, those without such a node included.
    documents: usize,
    index: ValueIndex,
}

impl Bytes for NotedValues {
    fn bytes(&self) -> usize {
        self.index.bytes()
    }
}

impl Bytes for NamedNodes {
    fn bytes(&self) -> usize {
        self.name.local.len()
    }
}

/// Values that a fragment notes while it looks at documents.
struct Noted {
    nodes: NodesOfContainer,
    /// What is known already, and the documents that have changed since. `None`: all documents are new.
    known: Option<(Arc<NotedValues>, BTreeSet<DocumentName>)>,
    values: ValueIndex,
    /// How many documents the fragment has looked at.
    documents: usize,
}

impl Selection {
    pub(super) fn of(names: Vec<DocumentName>, found_by: &str) -> Self {
        Self { names: Some(names), found_by: found_by.to_owned(), ..Self::default() }
    }

    fn notes(&self, nodes: &NodesOfContainer) -> bool {
        self.noted.iter().any(|noted| noted.nodes == *nodes)
    }

    fn note_later(&mut self, nodes: NodesOfContainer, known: Option<(Arc<NotedValues>, BTreeSet<DocumentName>)>) {
        if !self.notes(&nodes) && self.noted.len() < NOTED_CONDITIONS_MAX {
            self.values.want(&nodes.2);
            self.noted.push(Noted { nodes, known, values: ValueIndex::default(), documents: 0 });
        }
    }

    /// Notes the values and paths of a document that the fragment comes to. `send` sends its events, if they are needed. False: the
    /// fragment finds nothing in it.
    pub(super) fn note(
        &mut self,
        document: &DocumentName,
        bytes_max: usize,
        send: impl FnOnce(&mut dyn EventSink) -> Result<(), TransportError>,
    ) -> Result<bool, TransportError> {
        let is_new = |noted: &Noted| noted.known.as_ref().is_none_or(|(_, changed)| changed.contains(document));
        self.values.clear();
        match self.paths.as_mut().filter(|paths| !paths.is_full) {
            Some(paths) => send(&mut paths.adding().beside(&mut *self.values))?,
            None if !self.unknown.is_empty() || self.noted.iter().any(is_new) => send(&mut *self.values)?,
            None => {}
        }
        for noted in &mut self.noted {
            noted.documents += 1;
            if is_new(noted) {
                noted.values.add(document, &self.values.of(&noted.nodes.2));
            }
        }
        self.noted.retain(|noted| noted.values.bytes() <= bytes_max);
        Ok(self.unknown.iter().all(|(nodes, wanted)| {
            let values = self.values.of(nodes);
            wanted.iter().any(|range| may_match(&values, range))
        }))
    }
}

impl Documents {
    /// Chooses the documents that may fulfil all conditions.
    pub(super) fn select(&self, conditions: &[Condition]) -> Result<Selection, TransportError> {
        let has_no_paths = self.may_learn() && self.known_paths().is_none();
        let mut selection = Selection { paths: has_no_paths.then(PathSummary::default), ..Selection::default() };
        if conditions.is_empty() {
            return Ok(selection);
        }
        let _permit = self.host.slots.cpu_permit();
        let view = self.kv.snapshot();
        check_view(&*view, &self.guard, (self.shard, self.container), self.read_ts)?;
        let mut best = self.by_declared_indexes(&*view, conditions).map_err(|error| failed(&error))?;
        if self.may_learn() {
            let found = self.by_known_values(&*view, conditions, &mut selection).map_err(|error| failed(&error))?;
            best = best.into_iter().chain(found).min_by_key(|(names, _)| names.len());
        }
        if let Some((names, found_by)) = best {
            (selection.found_by, selection.paths) = (found_by, None);
            let is_seen = |noted: &Noted| noted.known.as_ref().is_some_and(|(_, changed)| changed.is_subset(&names));
            selection.noted.retain(is_seen);
            selection.unknown.clear();
            selection.names = Some(names.into_iter().collect());
        }
        Ok(selection)
    }

    /// The documents that the most selective index of the container names. `None`: none helps.
    fn by_declared_indexes(
        &self,
        view: &dyn Snapshot,
        conditions: &[Condition],
    ) -> Result<Option<Candidates>, KvError> {
        let container = keyspace::container(self.shard, self.container);
        let mut best: Option<Candidates> = None;
        let state = index_state::get(view, self.shard, self.container)?;
        for (index, values) in indexed_conditions(&self.indexes, conditions) {
            if !index_state::is_usable(state.as_ref(), index.key, index.since, self.read_ts) {
                continue;
            }
            let ranges = values.iter().flat_map(|range| posting::ranges(range, &container, index.key));
            let mut postings = ranges.flat_map(|range| view.scan(Cf::Index, range));
            let most = best.as_ref().map_or(POSTINGS_READ_MAX, |(names, _)| names.len());
            let read = postings.by_ref().take(most);
            let names = read.map(|pair| posting::document_of(&pair?.0)).collect::<Result<BTreeSet<_>, _>>()?;
            if postings.next().is_none() {
                best = Some((names, format!("index {}", index.definition.name())));
            }
        }
        Ok(best)
    }

    /// The documents that the values known from earlier queries name. `None`: they do not help. What is not known yet is
    /// noted.
    fn by_known_values(
        &self,
        view: &dyn Snapshot,
        conditions: &[Condition],
        selection: &mut Selection,
    ) -> Result<Option<Candidates>, KvError> {
        let last_commit = meta::timestamp(view, self.shard, MetaTag::LastCommit)?;
        let mut best: Option<Candidates> = None;
        let untyped = conditions.iter().filter(|condition| condition.is_untyped_node());
        for Condition { name, is_attribute, values, .. } in untyped {
            let nodes = NamedNodes { name: name.clone(), is_attribute: *is_attribute };
            let nodes = (self.shard, self.container, nodes);
            let known = self.host.values.get(&nodes, self.guard.state());
            let known = known.filter(|known| known.helps(self.read_ts, last_commit));
            let place = (self.shard, self.container);
            let changed = match &known {
                Some(known) => self.guard.commits().between(view, last_commit, place, (known.at, self.read_ts))?,
                None => None,
            };
            let Some((known, changed)) = known.zip(changed) else {
                selection.note_later(nodes.clone(), None);
                if selection.notes(&nodes) {
                    selection.unknown.push((nodes.2, values.clone()));
                }
                continue;
            };
            // Looking for a document costs more than reading the next one.
            let most = SELECTED_DOCUMENTS_MIN.max(known.what.documents / SELECTED_PART_MAX);
            let add = |mut found: BTreeSet<DocumentName>, range| {
                found.extend(known.what.index.find(range, most)?);
                Some(found).filter(|found| found.len() <= most)
            };
            if let Some(found) = values.iter().try_fold(changed.clone(), add)
                && best.as_ref().is_none_or(|(best, _)| found.len() < best.len())
            {
                best = Some((found, format!("cached values of {}{name}", if *is_attribute { "@" } else { "" })));
            }
            if !changed.is_empty() {
                selection.note_later(nodes, Some((known.what, changed)));
            }
        }
        Ok(best)
    }

    pub(super) fn known_paths(&self) -> Option<Known<PathSummary>> {
        self.host.paths.get(&(self.shard, self.container, ()), self.guard.state())
    }

    /// Keeps the summary of all documents that the reader sees.
    pub(super) fn keep_paths(&self, paths: Option<impl Into<Arc<PathSummary>>>) {
        if let Some(paths) = paths.filter(|_| self.guard.is_intact()) {
            let known = Known { state: self.guard.state(), at: self.read_ts, what: paths.into() };
            self.host.paths.put((self.shard, self.container, ()), known);
        }
    }

    /// Keeps what a fragment has noted that looked at all documents of its selection.
    pub(super) fn keep(&self, selection: Selection) {
        self.keep_paths(selection.paths);
        if !self.guard.is_intact() {
            return;
        }
        for Noted { nodes, known, values, documents } in selection.noted {
            let (index, documents) = match known {
                None => (values.finish(), documents),
                Some((known, changed)) => (known.index.updated(&changed, values), known.documents.max(documents)),
            };
            let what = Arc::new(NotedValues { documents, index });
            self.host.values.put(nodes, Known { state: self.guard.state(), at: self.read_ts, what });
        }
        self.host.counters.known_values_bytes.store(self.host.values.bytes() as u64, Ordering::Relaxed);
    }
}

#[cfg(test)]
pub(super) mod tests {
    use super::super::FragmentHost;
    use super::super::byte_channel;
    use super::super::evaluate::evaluate;
    use super::super::evaluate::tests::request;
    use super::super::kept_counts::tests::{PLACE, write};
    use super::*;
    use crate::limits::FRAGMENT_BYTES_BUFFERED;
    use crate::snapshot::StateChanges;
    use phoenixmldb_coordinator::ValueCollector;
    use phoenixmldb_shard::Change;
    use phoenixmldb_store::{EncodedDocument, MemoryKv};
    use phoenixmldb_types::{
        ContainerName, DeclaredIndex, IndexChanges, IndexDefinition, IndexKey, MapContainer, Timestamp,
    };
    use phoenixmldb_xdm::ParseOptions;
    use proptest::prelude::*;
    use std::time::Duration;
    use tokio::time::Instant;

    /// A replica, and what its queries have learned.
    pub(in crate::fragment) struct Replica {
        kv: Arc<MemoryKv>,
        changes: Arc<StateChanges>,
        pub(in crate::fragment) host: Arc<FragmentHost>,
        container: MapContainer,
        pub(in crate::fragment) now: u64,
    }

    impl Replica {
        pub(in crate::fragment) fn new() -> Self {
            Self::with_indexes(&[], true)
        }

        pub(in crate::fragment) fn with_indexes(definitions: &[&str], auto_index: bool) -> Self {
            let declared = |(key, text): (u32, &&str)| DeclaredIndex {
                definition: IndexDefinition::parse(text).unwrap(),
                key: IndexKey(key),
                since: 0,
                words_version: 0,
            };
            let container = MapContainer {
                name: ContainerName::parse("c").unwrap(),
                id: PLACE.1,
                created_ms: 0,
                strip_whitespace: false,
                shard_key_path: None,
                indexes: BTreeSet::new(),
                index_changes: IndexChanges {
                    added: (1..).zip(definitions).map(declared).collect(),
                    ..IndexChanges::default()
                },
            };
            let host = Arc::new(FragmentHost::new(Arc::default(), auto_index));
            Self { kv: Arc::default(), changes: Arc::default(), host, container, now: 0 }
        }

        fn put(&mut self, number: usize, value: Option<&str>) {
            self.write(number, value.map(|value| format!("<o><v>{value}</v></o>")).as_deref());
        }

        /// `None` deletes the document.
        pub(in crate::fragment) fn write(&mut self, number: usize, text: Option<&str>) {
            self.now += 1;
            let encode = |text: &str| {
                let document = EncodedDocument::from_xml(text.as_bytes(), &ParseOptions::default()).unwrap();
                let mut values = ValueCollector::new(&self.container, None);
                document.replay(&mut values).unwrap();
                Change::Put(EncodedDocument { postings: values.finish(), ..document })
            };
            let change = text.map_or(Change::Delete, encode);
            write(&self.kv, &self.changes.commits, &format!("{number:03}.xml"), change, self.now);
        }

        /// What a reader at a timestamp sees.
        pub(in crate::fragment) fn documents(&self, at: u64) -> Documents {
            self.documents_for(&self.host, at)
        }

        fn documents_for(&self, host: &Arc<FragmentHost>, at: u64) -> Documents {
            let place = (PLACE.0, PLACE.1, Timestamp(at));
            let mut documents = Documents::new(self.kv.clone(), host.clone(), self.changes.guard(), place);
            documents.indexes = self.container.complete_indexes();
            documents
        }

        /// The result of an aggregate, and how many documents it has looked at.
        fn ask(&self, host: &Arc<FragmentHost>, query: &str, at: u64) -> (Result<String, String>, u64) {
            let documents = self.documents_for(host, at);
            let (sender, _received) = byte_channel::channel(FRAGMENT_BYTES_BUFFERED);
            let deadline = Instant::now() + Duration::from_secs(60);
            match evaluate(&documents, "node1".to_owned(), &request(query, true), deadline, &sender) {
                Ok(part) => {
                    let values = part.values.iter().map(|value| value.to_str().to_string()).collect();
                    (Ok(values), part.summary.map_or(0, |summary| summary.documents))
                }
                Err(TransportError::Query { code, .. }) => (Err(code), 0),
                Err(error) => panic!("{error}"),
            }
        }
    }

    #[test]
    fn the_second_query_looks_at_matching_and_changed_documents() {
        let mut replica = Replica::new();
        for number in 0..500 {
            replica.put(number, Some(&format!("C{}", number % 100)));
        }
        let ask = |replica: &Replica, at| {
            // The step to the parent needs whole documents.
            let (found, documents) = replica.ask(&replica.host, "count($D//o[v = 'C7']/..)", at);
            (found.unwrap(), documents)
        };
        assert_eq!(ask(&replica, 500), ("5".to_owned(), 500));
        assert_eq!(ask(&replica, 500), ("5".to_owned(), 5));
        replica.put(7, Some("other"));
        replica.put(8, Some("C7"));
        replica.put(107, None);
        assert_eq!(ask(&replica, 503), ("4".to_owned(), 5), "one is gone");
        assert_eq!(ask(&replica, 503), ("4".to_owned(), 4));
        assert_eq!(ask(&replica, 500), ("5".to_owned(), 500), "a reader of before sees what was there");
        assert_eq!(ask(&replica, 503), ("4".to_owned(), 4));
        // Another value of the same element.
        assert_eq!(replica.ask(&replica.host, "count($D//o[v = 'C9']/..)", 503), (Ok("5".to_owned()), 5));
        assert_eq!(replica.ask(&replica.host, "count($D//o[v = 'nobody']/..)", 503), (Ok(String::new()), 0));
    }

    #[test]
    fn the_first_query_decodes_only_the_documents_that_may_match() {
        let mut replica = Replica::new();
        (0..500).for_each(|number| replica.put(number, Some(&format!("C{}", number % 100))));
        assert_eq!(replica.ask(&replica.host, "count($D//o[v = 'C7']/..)", 500), (Ok("5".to_owned()), 500));
        assert_eq!(replica.host.counters.decoded_misses.load(Ordering::Relaxed), 5);
    }

    #[test]
    fn a_query_for_values_reads_what_has_changed() {
        let mut replica = Replica::new();
        for number in 0..500 {
            replica.put(number, Some(&format!("{}", number % 100)));
        }
        let ask = |replica: &Replica, query, at| {
            let (found, documents) = replica.ask(&replica.host, query, at);
            (found.unwrap(), documents)
        };
        assert_eq!(ask(&replica, "count($D//o[v = 7])", 500), ("5".to_owned(), 500));
        assert_eq!(ask(&replica, "max($D//o/v)", 500), ("99".to_owned(), 0), "the same parts serve another query");
        replica.put(7, Some("1000"));
        replica.put(107, None);
        assert_eq!(ask(&replica, "max($D//o/v)", 502), ("1000".to_owned(), 1), "one has changed, one is gone");
        assert_eq!(ask(&replica, "count($D//o[v = 7])", 502), ("3".to_owned(), 0));
        assert_eq!(ask(&replica, "max($D//o/v)", 500).0, "99", "a reader of before sees what was there");
        assert_eq!(ask(&replica, "max($D//o/v)", 502), ("1000".to_owned(), 0));
    }

    proptest! {
        // Each case asks hundreds of queries.
        #![proptest_config(ProptestConfig::with_cases(24))]

        /// What queries have learned changes no result and no error, whatever was written in between.
        #[test]
        fn known_values_change_no_result(
            steps in prop::collection::vec((0usize..80, prop::option::weighted(0.8, "[0-4x]{1,2}"), 0u64..4), 1..60),
        ) {
            let mut replica = Replica::new();
            (0..80).for_each(|number| replica.put(number, Some(&(number % 9).to_string())));
            for (number, value, back) in steps {
                replica.put(number, value.as_deref());
                let at = replica.now - back;
                for query in [
                    "count($D//o[v = '3']/..)",
                    "count($D//o[v = 3]/..)",
                    "count($D//o[v > 7]/..)",
                    "count($D//o[v = ('3', 'x') or v = '40']/..)",
                    "count($D//o[v]/..)",
                    "sum($D//o[v > 7]/v, ())",
                ] {
                    let [plain, fresh] = [false, true].map(|learns| Arc::new(FragmentHost::new(Arc::default(), learns)));
                    let [expected, first, found] = [&plain, &fresh, &replica.host].map(|host| replica.ask(host, query, at).0);
                    // Documents that add nothing leave out a zero.
                    let of = |found: Result<String, String>| found.map(|found| if found.is_empty() { "0".into() } else { found });
                    let expected = of(expected);
                    prop_assert_eq!([&of(first), &of(found)], [&expected; 2], "{} at {}", query, at);
                }
            }
        }
    }
}
