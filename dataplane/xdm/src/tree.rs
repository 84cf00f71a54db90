//! A document as columns: node `pre` is row `pre`, in document order.
//!
//! ```text
//!  pre  kind       level  size  name   value
//!   0   document     0      4    -      -            size: rows below, attributes included
//!   1   element      1      3   order   -
//!   2   attribute    2      0   id      other[0..2]   attributes follow their owner
//!   3   element      2      1   total   -
//!   4   text         3      0    -      text[0..5]
//! ```
//!
//! Text content has a heap of its own, in document order, so that an element's string value is one slice; values of
//! attributes, comments and processing instructions lie in another. At most 2^32 - 1 nodes and 4 GiB per heap.

use crate::budget::QueryBudget;
use crate::facts::Facts;
use crate::limits;
use crate::names::{NameId, NameTable};
use crate::path_summary::Summary;
use crate::{Doctype, QName, Str};
use std::any::Any;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, LazyLock, OnceLock};

/// The kind of a node. Namespace nodes are kept as attributes; see [`Node::is_namespace`](crate::Node::is_namespace).
#[allow(missing_docs, reason = "each is named like the kind of the data model")]
#[derive(Clone, Copy, PartialEq, Eq, Debug, Hash, PartialOrd, Ord)]
#[repr(u8)]
pub enum NodeKind {
    Document,
    Element,
    Attribute,
    Text,
    Comment,
    ProcessingInstruction,
}

/// The columns. Each has one entry per node; the two columns of offsets have one more for the end of their heap.
#[derive(Clone, Debug, Default)]
pub(crate) struct Columns {
    pub(crate) kind: Vec<NodeKind>,
    pub(crate) level: Vec<u16>,
    pub(crate) size: Vec<u32>,
    pub(crate) parent: Vec<u32>,
    pub(crate) name: Vec<NameId>,
    /// Offset in the text heap: of a text node's own value, or of the first text below an element or document.
    pub(crate) text_at: Vec<u32>,
    /// Offset of the node's own value in the other heap, which attributes, comments and processing instructions use.
    pub(crate) other_at: Vec<u32>,
    pub(crate) text: String,
    pub(crate) other: String,
    /// Namespace declarations with the row of their element, in order of rows.
    pub(crate) namespaces: Vec<(u32, Vec<(Str, Str)>)>,
    /// Rows of attributes that a document type declares to be IDs, ascending.
    pub(crate) ids: Vec<u32>,
    /// Rows of attributes that a document type declares to hold IDs of elements, ascending.
    pub(crate) idrefs: Vec<u32>,
    pub(crate) doctype: Option<Doctype>,
    /// In a tree with parts of several documents: the rows that come from JSON, ascending.
    pub(crate) json_rows: Vec<std::ops::Range<u32>>,
}

/// Bytes of one row of the columns.
pub const ROW_BYTES: usize = size_of::<NodeKind>() + size_of::<u16>() + 5 * size_of::<u32>();

impl Columns {
    pub(crate) fn bytes(&self) -> usize {
        let doctype = self.doctype.as_ref().map_or(0, |doctype| doctype.text.len());
        self.kind.len() * ROW_BYTES + self.text.len() + self.other.len() + doctype
    }

    /// The name of the first element, which is the root element of a document.
    pub(crate) fn root_element<'n>(&self, names: &'n NameTable) -> Option<&'n QName> {
        let row = self.kind.iter().position(|kind| *kind == NodeKind::Element)?;
        names.get(self.name[row])
    }
}

/// The columns with their path summary, which all [handles](Tree::handle) of a tree share.
#[derive(Debug)]
pub(crate) struct SharedColumns {
    columns: Columns,
    summary: OnceLock<Option<Box<Summary>>>,
    /// The rows of all ID attributes, ordered by value and then by row.
    sorted_ids: OnceLock<Box<[u32]>>,
}

impl std::ops::Deref for SharedColumns {
    type Target = Columns;

    #[inline]
    fn deref(&self) -> &Columns {
        &self.columns
    }
}

/// An immutable tree. It is shared by reference: a [`Node`](crate::Node) is a tree and a row.
#[derive(Debug)]
pub struct Tree {
    pub(crate) columns: Arc<SharedColumns>,
    pub(crate) names: Arc<NameTable>,
    serial: u64,
    /// The tree's place in document order. Documents of one collection share a rank.
    rank: u64,
    owner: Option<Arc<dyn Any + Send + Sync>>,
    document_uri: Option<Str>,
    base_uri: Option<Str>,
    facts: Option<Arc<Facts>>,
    is_json: bool,
}

static SERIAL: AtomicU64 = AtomicU64::new(0);

impl Tree {
    pub(crate) fn new(
        columns: Columns,
        names: NameTable,
        (document_uri, base_uri): (Option<Str>, Option<Str>),
        facts: Option<Arc<Facts>>,
        is_json: bool,
    ) -> Arc<Self> {
        // The number only gives the trees of this process an order among each other.
        let serial = SERIAL.fetch_add(1, Ordering::Relaxed);
        static NO_NAMES: LazyLock<Arc<NameTable>> = LazyLock::new(Arc::default);
        let names = if names.all().is_empty() { NO_NAMES.clone() } else { Arc::new(names) };
        let columns = Arc::new(SharedColumns { columns, summary: OnceLock::new(), sorted_ids: OnceLock::new() });
        Arc::new(Self { columns, names, serial, rank: serial, owner: None, document_uri, base_uri, facts, is_json })
    }

    /// A tree with the same content but its own identity, without copying the content. It follows all existing trees in
    /// document order, unless it is given a `rank`. `owner` is dropped with the handle.
    #[must_use]
    pub fn handle(self: &Arc<Self>, rank: Option<u64>, owner: Option<Arc<dyn Any + Send + Sync>>) -> Arc<Self> {
        let serial = SERIAL.fetch_add(1, Ordering::Relaxed);
        Arc::new(Self {
            columns: self.columns.clone(),
            names: self.names.clone(),
            serial,
            rank: rank.unwrap_or(serial),
            owner,
            document_uri: self.document_uri.clone(),
            base_uri: self.base_uri.clone(),
            facts: self.facts.clone(),
            is_json: self.is_json,
        })
    }

    /// Reserves a place in document order for the documents of a collection, which can then be loaded in any order.
    #[must_use]
    pub fn new_rank() -> u64 {
        SERIAL.fetch_add(1, Ordering::Relaxed)
    }

    /// The place in document order, for a [handle](Self::handle) that substitutes for this tree.
    #[must_use]
    pub const fn rank(&self) -> u64 {
        self.rank
    }

    /// What was attached to this [handle](Self::handle).
    #[must_use]
    pub fn owner(&self) -> Option<&(dyn Any + Send + Sync)> {
        self.owner.as_deref()
    }

    /// The element to which this tree belongs, if it is a node of the namespace axis.
    #[must_use]
    pub fn namespace_parent(&self) -> Option<&crate::Node> {
        self.owner()?.downcast_ref()
    }

    /// Document order among trees: by rank, and documents of the same rank by name.
    #[must_use]
    pub fn document_order(&self, other: &Self) -> std::cmp::Ordering {
        if self.rank != other.rank || self.serial == other.serial {
            return self.rank.cmp(&other.rank);
        }
        let by_name = self.facts().map(|facts| &facts.name).cmp(&other.facts().map(|facts| &facts.name));
        by_name.then(self.serial.cmp(&other.serial))
    }

    /// Number of nodes, attributes included.
    #[must_use]
    #[inline]
    pub fn len(&self) -> u32 {
        u32::try_from(self.columns.kind.len()).expect("the builder bounds the number of nodes")
    }

    /// Always false: every tree has a root.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.columns.kind.is_empty()
    }

    /// The table that the [`NameId`]s of this tree refer to.
    #[must_use]
    #[inline]
    pub fn names(&self) -> &NameTable {
        &self.names
    }

    /// As [`Self::names`], to be shared with other trees.
    #[must_use]
    pub fn name_table(&self) -> &Arc<NameTable> {
        &self.names
    }

    /// Takes a table of other trees instead of its own, if both have the same names in the same order.
    pub fn share_names(&mut self, table: &Arc<NameTable>) {
        if table.has_same_names(&self.names) {
            self.names = table.clone();
        }
    }

    /// The path summary, built when first asked for. `None` for trees too small to be worth one, or with too many
    /// paths.
    #[must_use]
    pub fn summary(&self) -> Option<&Summary> {
        if self.len() < limits::SUMMARY_ROWS_MIN {
            return None;
        }
        self.columns.summary.get_or_init(|| Summary::build(self).map(Box::new)).as_deref()
    }

    /// The same as [`Self::summary`] for a tree that a query made: the query's budget retains the memory of the summary
    /// until the tree is dropped. `None` also while the budget has no room for it.
    #[must_use]
    pub fn summary_within(&self, budget: &Arc<QueryBudget>) -> Option<&Summary> {
        if self.len() < limits::SUMMARY_ROWS_MIN {
            return None;
        }
        if let Some(built) = self.columns.summary.get() {
            return built.as_deref();
        }
        let built = Summary::build_within(self, budget)?;
        self.columns.summary.get_or_init(|| built.map(Box::new)).as_deref()
    }

    /// The serial number of the next tree that this process makes.
    #[must_use]
    pub fn next_serial() -> u64 {
        SERIAL.load(Ordering::Relaxed)
    }

    /// Whether no element declares a namespace. Subtrees can then be copied without looking at declarations.
    #[must_use]
    #[inline]
    pub fn declares_nothing(&self) -> bool {
        self.columns.namespaces.is_empty()
    }

    /// The serial number, which identifies the tree within this process.
    #[must_use]
    #[inline]
    pub fn serial(&self) -> u64 {
        self.serial
    }

    /// The URI that the document was read from; `None` for trees that a query made.
    #[must_use]
    pub fn document_uri(&self) -> Option<&Str> {
        self.document_uri.as_ref()
    }

    /// The URI that relative URIs in the tree are resolved against, unless an `xml:base` says otherwise.
    #[must_use]
    pub fn base_uri(&self) -> Option<&Str> {
        self.base_uri.as_ref().or(self.document_uri.as_ref())
    }

    /// What messages call the document: `container/name` of a document in a database, otherwise its URI. `None` for
    /// trees that a query made.
    #[must_use]
    pub fn document_name(&self) -> Option<Str> {
        match self.facts() {
            Some(facts) => Some(Str::from(format!("{}/{}", facts.container, facts.name))),
            None => self.document_uri.clone(),
        }
    }

    /// Metadata of the document in its database; `None` for trees that are in no database.
    #[must_use]
    pub fn facts(&self) -> Option<&Facts> {
        self.facts.as_deref()
    }

    /// The document type declaration that the document was read with. Queries do not see it.
    #[must_use]
    pub fn doctype(&self) -> Option<&Doctype> {
        self.columns.doctype.as_ref()
    }

    /// Whether the elements of the tree stand for JSON, as [`json`](crate::json) describes. Updates then keep lists and
    /// objects what they are.
    #[must_use]
    pub fn is_json(&self) -> bool {
        self.is_json
    }

    /// Whether a row stands for JSON. Unlike [`Self::is_json`], this also covers trees with parts of several documents.
    #[inline]
    #[must_use]
    pub fn is_json_row(&self, pre: u32) -> bool {
        let ranges = &self.columns.json_rows;
        self.is_json || ranges.get(ranges.partition_point(|rows| rows.end <= pre)).is_some_and(|rows| rows.start <= pre)
    }

    /// Whether any row stands for JSON.
    #[must_use]
    pub fn has_json(&self) -> bool {
        self.is_json || !self.columns.json_rows.is_empty()
    }

    /// The kind of the node in row `pre`.
    #[must_use]
    #[inline]
    pub fn kind(&self, pre: u32) -> NodeKind {
        self.columns.kind[pre as usize]
    }

    /// Number of rows below `pre`, attributes included.
    #[must_use]
    #[inline]
    pub fn size(&self, pre: u32) -> u32 {
        self.columns.size[pre as usize]
    }

    /// Number of steps from the root to `pre`.
    #[must_use]
    #[inline]
    pub fn level(&self, pre: u32) -> u16 {
        self.columns.level[pre as usize]
    }

    /// The row of the parent; `None` for the root.
    #[must_use]
    #[inline]
    pub fn parent(&self, pre: u32) -> Option<u32> {
        if pre == 0 { None } else { Some(self.columns.parent[pre as usize]) }
    }

    /// The name of an element, attribute or processing instruction; [`NameId::NONE`] for other nodes.
    #[must_use]
    #[inline]
    pub fn name_id(&self, pre: u32) -> NameId {
        self.columns.name[pre as usize]
    }

    /// The string value: of elements and documents all text below them, of other nodes their own value.
    #[must_use]
    #[inline]
    pub fn string_value(&self, pre: u32) -> &str {
        let (heap, from, to) = self.span(pre);
        &heap[from as usize..to as usize]
    }

    /// The heap that holds the string value of a row, with the offsets of its beginning and end.
    #[inline]
    pub(crate) fn span(&self, pre: u32) -> (&str, u32, u32) {
        let columns = &self.columns;
        let (heap, offsets, end) = match self.kind(pre) {
            NodeKind::Text => (&columns.text, &columns.text_at, pre + 1),
            NodeKind::Document | NodeKind::Element => (&columns.text, &columns.text_at, pre + self.size(pre) + 1),
            NodeKind::Attribute | NodeKind::Comment | NodeKind::ProcessingInstruction => {
                (&columns.other, &columns.other_at, pre + 1)
            }
        };
        let all = || u32::try_from(heap.len()).expect("the builder bounds the heaps");
        (heap, offsets[pre as usize], offsets.get(end as usize).copied().unwrap_or_else(all))
    }

    /// The namespace declarations that are written on element `pre`.
    #[must_use]
    pub fn declarations(&self, pre: u32) -> &[(Str, Str)] {
        match self.columns.namespaces.binary_search_by_key(&pre, |(at, _)| *at) {
            Ok(found) => &self.columns.namespaces[found].1,
            Err(_) => &[],
        }
    }

    /// The namespace that `prefix` is bound to at element `pre`; `None` when it is not bound.
    #[must_use]
    pub fn namespace_of(&self, pre: u32, prefix: &str) -> Option<Str> {
        if prefix == "xml" {
            return Some(Str::from(crate::names::XML_NAMESPACE));
        }
        let mut at = Some(pre);
        while let Some(element) = at {
            if let Some((_, uri)) = self.declarations(element).iter().find(|(declared, _)| declared == prefix) {
                return if uri.is_empty() { None } else { Some(uri.clone()) };
            }
            at = self.parent(element);
        }
        None
    }

    /// The namespaces in scope at element `pre`, the innermost first, without `xml` and without prefixes that are
    /// undeclared.
    #[must_use]
    pub fn namespaces_in_scope(&self, pre: u32) -> Vec<(Str, Str)> {
        let mut found: Vec<(Str, Str)> = Vec::new();
        let mut at = Some(pre);
        while let Some(row) = at {
            for (prefix, uri) in self.declarations(row) {
                if !found.iter().any(|(known, _)| known == prefix) {
                    found.push((prefix.clone(), uri.clone()));
                }
            }
            at = self.parent(row);
        }
        found.retain(|(_, uri)| !uri.is_empty());
        found
    }

    /// Whether the attribute `pre` is an ID: because a document type declares it, or because its name is `xml:id`.
    #[must_use]
    pub fn is_id(&self, pre: u32) -> bool {
        self.columns.ids.binary_search(&pre).is_ok()
    }

    /// The first element that has an ID attribute with this value. The first call indexes the tree.
    #[must_use]
    pub fn element_with_id(&self, id: &str) -> Option<u32> {
        let value = |pre: &u32| self.string_value(*pre).trim_ascii();
        let rows = self.columns.sorted_ids.get_or_init(|| {
            let is_id = |pre: &u32| {
                self.kind(*pre) == NodeKind::Attribute
                    && (self.is_id(*pre) || self.names.get(self.name_id(*pre)).is_some_and(crate::names::is_xml_id))
            };
            let mut rows: Box<[u32]> = (0..self.len()).filter(is_id).collect();
            rows.sort_by_key(value);
            rows
        });
        self.parent(*rows.get(rows.partition_point(|pre| value(pre) < id)).filter(|pre| value(pre) == id)?)
    }

    /// Attributes that a document type declares to hold IDs of elements, in document order.
    #[must_use]
    pub fn idrefs(&self) -> &[u32] {
        &self.columns.idrefs
    }

    /// Bytes of memory that the tree takes.
    #[must_use]
    pub fn bytes(&self) -> usize {
        size_of::<Self>() + self.columns.bytes()
    }
}
