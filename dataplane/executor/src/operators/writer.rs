//! Collects results into the parts of a response, and sends each part when it is full.

use crate::error::{Result, query_error};
use crate::limits::{FRAGMENT_PART_BYTES, FRAGMENT_PART_ITEMS};
use crate::shard_run::ShardRun;
use crate::tuples::{document_name, tuple};
use phoenixmldb_protocol::item_size;
use phoenixmldb_protocol::items::serialize;
use phoenixmldb_protocol::transport::{FragmentPart, Output, SelectedDocument, TransportError, Tuple};
use phoenixmldb_xdm::serialize::Parameters;
use phoenixmldb_xdm::{Item, Sequence, Tree, size};
use phoenixmldb_xquery::NoResolver;
use phoenixmldb_xquery::distribute::SortKeys;

pub(super) struct Writer<'a> {
    run: &'a ShardRun<'a>,
    /// Computed for the first item that is serialized.
    parameters: Option<Parameters>,
    part: FragmentPart,
    bytes: usize,
}

impl<'a> Writer<'a> {
    pub(super) fn new(run: &'a ShardRun<'a>) -> Self {
        Self { run, parameters: None, part: FragmentPart::default(), bytes: 0 }
    }

    /// Adds results of one document: items or, with sort keys, arrays of the keys and the items.
    pub(super) fn add_results(&mut self, tree: &Tree, results: &Sequence) -> Result<()> {
        self.add_named_results(document_name(tree), results)
    }

    pub(super) fn add_named_results(&mut self, document: &str, results: &Sequence) -> Result<()> {
        let request = self.run.request();
        if request.output == Output::Keys {
            if request.sort_keys == 0 {
                return self.add_keys(document, SortKeys::new(), results.len() as u64);
            }
            return results.iter().try_for_each(|result| {
                let (keys, items) = tuple(&result, request.sort_keys)?;
                self.add_keys(document, truncated(keys), items.len() as u64)
            });
        }
        for result in results.iter() {
            if request.sort_keys == 0 {
                self.add_item(document, &result)?;
                continue;
            }
            let (keys, items) = tuple(&result, request.sort_keys)?;
            document.clone_into(&mut self.part.document);
            let keys = truncated(keys);
            self.bytes += bytes_of(&keys);
            self.part.tuples.push(Tuple { first: self.part.items.len(), keys, ..Tuple::default() });
            items.iter().try_for_each(|item| self.add_item(document, &item))?;
            self.flush_if_full()?;
        }
        self.flush()
    }

    /// Adds the documents of the tuples that follow.
    pub(super) fn attach(&mut self, documents: Vec<SelectedDocument>) {
        self.part.documents = documents;
    }

    /// Adds a tuple that has no serialized items, and stands for `items` items of the result.
    pub(super) fn add_keys(&mut self, document: &str, keys: SortKeys, items: u64) -> Result<()> {
        let request = self.run.request();
        let is_keys = request.output == Output::Keys;
        if self.part.document != document && !is_keys && !request.names_in_tuples {
            self.flush()?;
        }
        if self.part.tuples.is_empty() {
            document.clone_into(&mut self.part.document);
        }
        self.run.count_items(items);
        self.bytes += bytes_of(&keys);
        let document = if is_keys || self.part.document != document { document.to_owned() } else { String::new() };
        self.part.tuples.push(Tuple { first: 0, keys, document, items: if is_keys { items } else { 0 } });
        self.flush_if_full()
    }

    fn add_item(&mut self, document: &str, item: &Item) -> Result<()> {
        let parameters = match &mut self.parameters {
            Some(parameters) => parameters,
            none => {
                let parameters = self.run.request().style.parameters(self.run.fragment.plan.query.query(), &NoResolver);
                none.insert(parameters.map_err(query_error)?)
            }
        };
        let mut written = serialize(item, parameters).map_err(query_error)?;
        if let Some(facts) = item.as_node().and_then(|node| node.tree.facts()) {
            written.document = format!("{}/{}", facts.container, facts.name);
        }
        if let Some(message) = item_size::refusal(written.text.len()) {
            return Err(TransportError::Query {
                code: item_size::ERROR_CODE.to_owned(),
                message,
                offset: None,
                cause: None,
            });
        }
        if self.part.items.is_empty() {
            document.clone_into(&mut self.part.document);
        }
        self.run.count_items(1);
        self.bytes += written.text.len();
        self.part.items.push(written);
        self.flush_if_full()
    }

    fn flush_if_full(&mut self) -> Result<()> {
        let entries = self.part.items.len().max(self.part.tuples.len());
        if entries >= FRAGMENT_PART_ITEMS || self.bytes >= FRAGMENT_PART_BYTES { self.flush() } else { Ok(()) }
    }

    /// Sends the part unless it is empty.
    pub(super) fn flush(&mut self) -> Result<()> {
        if self.part.items.is_empty() && self.part.tuples.is_empty() {
            return Ok(());
        }
        self.run.send(std::mem::take(&mut self.part), std::mem::take(&mut self.bytes))
    }
}

fn bytes_of(keys: &SortKeys) -> usize {
    keys.iter().flatten().map(|value| size::of_atomic(value) as usize).sum()
}

/// A sort key with two values is already an error, which the coordinator raises.
pub(super) fn truncated(mut keys: SortKeys) -> SortKeys {
    keys.iter_mut().for_each(|key| key.truncate(2));
    keys
}
