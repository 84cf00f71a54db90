//! What the operators of a planned query ask of a database.
//!
//! Only [`Shards::select`] is required. A host may decline any other request, and the operator then computes the same
//! result from selected documents.

use crate::fragment::{Fragment, KeyPath};
use crate::fulltext::box_options::BoxOptions;
use phoenixmldb_xdm::axes::{Axis, walk};
use phoenixmldb_xdm::error::Result;
use phoenixmldb_xdm::{Atomic, Node, NodeKind, QName, Str, Tree};
use std::sync::Arc;

/// A fragment to run over a collection.
#[derive(Clone, Debug)]
pub struct ShardRequest {
    /// Identifies the operator within its query.
    pub operator: usize,
    /// The argument of [`crate::Resolver::collection`].
    pub collection: Option<String>,
    /// `None` selects all documents.
    pub fragment: Option<Arc<Fragment>>,
    /// Values of the fragment's external variables.
    pub variables: Vec<(QName, Vec<Atomic>)>,
    /// The equalities by which the fragment joins its only other collection. If one compares shard keys, a shard needs only some of
    /// that collection's documents.
    pub key_joins: Vec<KeyJoin>,
}

impl ShardRequest {
    /// Whether it has a search with the option `any-word`.
    #[must_use]
    pub fn matches_any_word(&self) -> bool {
        let values = self.variables.iter().flat_map(|(_, values)| values).filter_map(Atomic::as_text).map(Str::as_str);
        let mut texts = self.fragment.iter().map(|fragment| fragment.text.as_str());
        values.chain(texts.clone()).any(BoxOptions::has_any_word)
            || texts.any(|text| text.contains("\"any-word\" : true()"))
    }
}

/// An equality between the documents of a fragment and those of a collection.
#[derive(Clone, PartialEq, Debug)]
pub struct KeyJoin {
    /// The path in the fragment's documents; `None` if it is a more complex expression.
    pub own: Option<KeyPath>,
    /// The argument of `fn:collection`.
    pub collection: String,
    /// The path in the documents of that collection.
    pub other: KeyPath,
}

/// How the partial results in a column can be reduced to fewer.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Column {
    /// A grouping key that is compared by codepoints.
    Key,
    /// A grouping key with a collation.
    CollatedKey,
    /// Counts or sums.
    Sum,
    /// Minimums by codepoints.
    Min,
    /// Maximums by codepoints.
    Max,
    /// Values that can only be concatenated.
    Listed,
}

/// The form of the partial results of a fragment.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Shape {
    /// Atomic values of `count`, `sum`, `min` or `max`.
    Aggregate,
    /// Truth values, of which any true one decides.
    Exists,
    /// Atomic values in document order, of which duplicates may be left out.
    Distinct,
    /// Arrays of atomic values, in document order.
    Columns(Vec<Column>),
    /// Atomic values in document order.
    Values,
    /// Arrays with so many members, in document order. Each belongs to one document, and none may be combined with another.
    Rows(usize),
}

/// A partial result. All shapes but [`Shape::Columns`] and [`Shape::Rows`] have one column.
pub type Row = Vec<Vec<Atomic>>;

/// The numbers of some partitions of partial groups, for [`Shards::partition`]. No group spans two partitions.
pub type Partitions = std::ops::Range<usize>;

/// What the shards have computed for an operator.
#[derive(Clone, Debug)]
pub enum PartialResults {
    /// All results, in memory.
    Rows(Vec<Row>),
    /// Too many groups for memory. Only for a shape with a [`Column::Key`].
    Partitioned(Partitions),
}

/// A tuple that may belong to a page.
#[derive(Clone, Debug)]
pub struct RankedTuple {
    /// Its sort keys.
    pub keys: Row,
    /// The number of items that it yields.
    pub items: u64,
    /// The name of its document.
    pub document: String,
    /// The shard of that document.
    pub shard: u32,
}

/// A node of which each stored document has exactly one.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum TopNode {
    /// The document node.
    Document,
    /// Its element.
    Element,
}

impl TopNode {
    /// That node below a root. `None`: the tree is no whole document.
    #[must_use]
    pub fn of(self, root: &Node) -> Option<Node> {
        if self == Self::Document {
            return Some(root.clone());
        }
        let mut children = walk(&root.tree, root.pre, Axis::Child);
        children.find(|row| root.tree.kind(*row) == NodeKind::Element).map(|row| root.at(row))
    }
}

/// Identifies a document that the query has read, so that it can be read again.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct DocumentAddress {
    /// The host's number for its container.
    pub container: u64,
    /// Its name in that container.
    pub name: Str,
}

/// Documents in the order of their collection. Dropping the stream stops the work on the shards.
pub trait DocumentStream {
    /// The next document, or `None` after the last one.
    fn next(&mut self) -> Result<Option<Node>>;

    /// After the last document: how many the shards have read to find them.
    fn examined(&self) -> u64;
}

/// The shards of a database. A document has to be the same node in every answer, for as long as the query holds it.
pub trait Shards {
    /// At least the documents in which the fragment finds something or raises an error.
    fn select(&self, request: &ShardRequest) -> Result<Box<dyn DocumentStream + '_>>;

    /// The partial results of all shards. `steps` is the work that the evaluation has done so far.
    fn partial_results(&self, request: &ShardRequest, shape: &Shape, steps: u64) -> Result<Option<PartialResults>>;

    /// The partial groups in one of the partitions that [`Self::partial_results`] has named.
    fn partition(&self, partition: usize) -> Result<Vec<Row>>;

    /// At least the tuples with the first `limit` items of each shard, in document order.
    fn first_tuples(&self, request: &ShardRequest, sort_keys: usize, limit: u64) -> Result<Option<Vec<RankedTuple>>>;

    /// The documents of these tuples, in document order and without duplicates.
    fn documents_of(&self, request: &ShardRequest, tuples: &[&RankedTuple]) -> Result<Vec<Node>>;

    /// Whether the host takes the fragment's results as those of the query. The evaluation then ends without items.
    fn deliver(&self, request: &ShardRequest, sort_keys: usize) -> Result<bool>;

    /// Whether the host takes one node of each tuple's document, in the order of the tuples, as the result of the query. The evaluation
    /// then ends without items.
    fn deliver_page(&self, _request: &ShardRequest, _tuples: &[&RankedTuple], _node: TopNode) -> Result<bool> {
        Ok(false)
    }

    /// A low estimate of the number of documents that [`Self::select`] would give, for which none is read.
    fn expected_matches(&self, _request: &ShardRequest) -> u64 {
        0
    }

    /// Whether the fragment has a search that a text index answers without the documents.
    fn searches_index(&self, _request: &ShardRequest) -> bool {
        false
    }

    /// The size of a collection in bytes, if it is known.
    fn size_bytes(&self, collection: &str) -> Option<u64>;

    /// The documents that one operator should hold, in bytes of their text.
    fn held_bytes_max(&self) -> u64;

    /// `None` unless [`Self::reload`] gives a tree with the same rows, and the query cannot tell it from this one.
    fn address_of(&self, tree: &Tree) -> Option<DocumentAddress>;

    /// The roots of these documents, in the same order.
    fn reload(&self, addresses: &[&DocumentAddress]) -> Result<Vec<Node>>;
}
