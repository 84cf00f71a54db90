//! Stores the values of the tuples that `order by` and `group by` collect, without holding all their documents.
//!
//! A stored node becomes the number of its document and its row. When the tuples are passed on, their documents are read
//! again, a batch at a time. A query cannot tell: a document that any value still refers to keeps its tree, and otherwise
//! there is no node to compare the new ones with.

use super::Evaluator;
use super::access::batch_bytes_max;
use super::document_table::DocumentTable;
use crate::context::Resolver;
use crate::limits::{BATCH_DOCUMENTS_MAX, RELOADED_DOCUMENTS_MIN};
use crate::shards::DocumentAddress;
use hashbrown::{HashMap, HashSet};
use phoenixmldb_xdm::error::Result;
use phoenixmldb_xdm::{Item, Node, Sequence, Tree};
use std::sync::Arc;

#[derive(Clone, Copy)]
pub(super) struct NodeAddress {
    document: usize,
    pre: u32,
}

#[derive(Clone)]
pub(super) enum StoredItem {
    Item(Item),
    Node(NodeAddress),
}

#[derive(Clone)]
pub(super) enum StoredValue {
    Value(Sequence),
    Node(NodeAddress),
    Items(Box<[StoredItem]>),
}

impl Default for StoredValue {
    fn default() -> Self {
        Self::Value(Sequence::Empty)
    }
}

impl StoredValue {
    fn each_document(&self, visit: &mut dyn FnMut(usize)) {
        match self {
            Self::Value(_) => {}
            Self::Node(node) => visit(node.document),
            Self::Items(items) => {
                for item in items {
                    if let StoredItem::Node(node) = item {
                        visit(node.document);
                    }
                }
            }
        }
    }
}

pub(super) struct TupleStore {
    resolver: Arc<dyn Resolver>,
    /// `None` without shards.
    table: Option<DocumentTable>,
    numbers: HashMap<DocumentAddress, usize>,
    /// The latest tree, and its number if it has been released. Holding it spares a single large document the reload.
    latest: Option<(Arc<Tree>, Option<usize>)>,
    /// The latest sequence of several items in each column.
    sequences: HashMap<usize, Sequence>,
    /// The number of tuples that can be restored before documents have to be loaded again.
    loaded_tuples: usize,
    /// Batches double in size, because a page needs only the first tuples.
    batch_documents: usize,
}

impl Evaluator {
    pub(super) fn tuple_store(&self) -> TupleStore {
        let resolver = self.dynamic.resolver.clone();
        TupleStore {
            table: resolver.shards().map(|shards| DocumentTable::new(shards.held_bytes_max(), u64::MAX)),
            resolver,
            numbers: HashMap::new(),
            latest: None,
            sequences: HashMap::new(),
            loaded_tuples: 0,
            batch_documents: RELOADED_DOCUMENTS_MIN,
        }
    }
}

impl TupleStore {
    /// `None` if the node has to stay as it is.
    fn address_of(&mut self, node: &Node) -> Option<NodeAddress> {
        if !self.latest.as_ref().is_some_and(|(tree, _)| Arc::ptr_eq(tree, &node.tree)) {
            let table = self.table.as_mut()?;
            let number = self.resolver.shards()?.address_of(&node.tree).map(|address| {
                *self.numbers.entry(address.clone()).or_insert_with(|| table.add(&node.tree, Some(address)))
            });
            self.latest = Some((node.tree.clone(), number.filter(|number| table.released_bytes(*number).is_some())));
        }
        Some(NodeAddress { document: self.latest.as_ref()?.1?, pre: node.pre })
    }

    /// `column` identifies the variable that has the value.
    pub(super) fn store(&mut self, column: usize, value: &Sequence) -> StoredValue {
        let stored = match value {
            _ if self.table.is_none() => None,
            Sequence::One(Item::Node(node)) => self.address_of(node).map(StoredValue::Node),
            Sequence::Nodes(tree, _) if self.address_of(&Node::root_of(tree)).is_none() => None,
            Sequence::Many(_) | Sequence::Nodes(..) => self.store_items(column, value),
            Sequence::Empty | Sequence::Null | Sequence::One(_) | Sequence::Range(..) => None,
        };
        stored.unwrap_or_else(|| StoredValue::Value(value.clone()))
    }

    fn store_items(&mut self, column: usize, value: &Sequence) -> Option<StoredValue> {
        value.first()?.as_node()?;
        // A sequence that many tuples share would be copied for each of them.
        if self.sequences.insert(column, value.clone()).is_some_and(|previous| previous.is_same(value)) {
            return None;
        }
        let stored = |item: Item| {
            let address = item.as_node().and_then(|node| self.address_of(node));
            address.map_or(StoredItem::Item(item), StoredItem::Node)
        };
        let items: Box<[StoredItem]> = value.iter().map(stored).collect();
        items.iter().any(|item| matches!(item, StoredItem::Node(_))).then_some(StoredValue::Items(items))
    }

    pub(super) fn has_released(&self) -> bool {
        self.table.as_ref().is_some_and(DocumentTable::has_released)
    }

    /// Prepares the first of the remaining tuples for [`Self::restore`]. To be called once for each tuple.
    pub(super) fn advance<'v, T>(&mut self, remaining: impl Iterator<Item = T>) -> Result<()>
    where
        T: IntoIterator<Item = &'v StoredValue>,
    {
        let Some(table) = self.table.as_mut().filter(|table| table.has_released()) else { return Ok(()) };
        if self.loaded_tuples == 0 {
            let shards = self.resolver.shards().expect("only shards release documents");
            let bytes_max = batch_bytes_max(shards);
            let mut batch = HashSet::new();
            let mut bytes = 0;
            for tuple in remaining {
                for value in tuple {
                    value.each_document(&mut |number| {
                        bytes += table.released_bytes(number).filter(|_| batch.insert(number)).unwrap_or(0);
                    });
                }
                self.loaded_tuples += 1;
                if batch.len() >= self.batch_documents || bytes >= bytes_max {
                    break;
                }
            }
            self.batch_documents = BATCH_DOCUMENTS_MAX.min(2 * self.batch_documents);
            let mut batch = Vec::from_iter(batch);
            batch.sort_unstable();
            table.load(&batch, shards)?;
        }
        self.loaded_tuples -= 1;
        Ok(())
    }

    pub(super) fn restore(&self, value: StoredValue) -> Sequence {
        let node = |NodeAddress { document, pre }| {
            let tree = self.table.as_ref().and_then(|table| table.tree(document));
            Item::Node(Node { tree: tree.expect("the documents of the tuple have been loaded").clone(), pre })
        };
        let item = |stored| match stored {
            StoredItem::Item(item) => item,
            StoredItem::Node(address) => node(address),
        };
        match value {
            StoredValue::Value(value) => value,
            StoredValue::Node(address) => Sequence::One(node(address)),
            StoredValue::Items(items) => items.into_vec().into_iter().map(item).collect(),
        }
    }
}
