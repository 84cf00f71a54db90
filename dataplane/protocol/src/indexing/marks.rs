//! Finds the [`Mark`]s of a document in an index. With them, a query knows which documents the order of the
//! values says nothing about, and can skip all others.

use crate::limits::DECIMAL_TEXT_BYTES_MAX;
use phoenixmldb_store::posting::Mark;
use phoenixmldb_types::{DeclaredIndex, IndexPath, IndexType, KeyName};
use phoenixmldb_xdm::QName;
use phoenixmldb_xdm::atomic::parse_double;

/// Whether an index marks the documents that the order of its values says nothing about.
#[must_use]
pub fn has_marks(index: &DeclaredIndex) -> bool {
    !matches!(index.definition.value_type(), IndexType::Text { .. })
}

/// The last two steps of an index's only path.
pub struct OwnedNode<'a> {
    pub owner: &'a KeyName,
    node: &'a KeyName,
    is_attribute: bool,
}

impl<'a> OwnedNode<'a> {
    /// `None` if the index does not use [`Mark::Missing`].
    pub fn of(index: &'a DeclaredIndex) -> Option<Self> {
        let [IndexPath::Nodes { parents, node, .. }] = index.definition.paths() else { return None };
        let owner = parents.last().filter(|owner| has_marks(index) && !owner.is_any_root())?;
        let is_usual = node.name.uri.is_empty() || !node.is_attribute && node.name.uri == owner.uri;
        is_usual.then_some(Self { owner, node: &node.name, is_attribute: node.is_attribute })
    }

    /// Whether a node spares its parent the mark. A path matches any namespace and a query names one, so only the usual
    /// one counts: that of the parent for an element, and none for an attribute.
    pub fn is_child(&self, parent: &QName, name: &QName, is_attribute: bool) -> bool {
        *parent.local == *self.owner.local
            && *name.local == *self.node.local
            && is_attribute == self.is_attribute
            && if is_attribute { name.uri.is_empty() } else { name.uri == parent.uri }
    }
}

/// The marks of one document in one index, as its events pass by.
#[derive(Default)]
pub struct Marks {
    values: usize,
    is_not_decimal: bool,
    is_missing: bool,
    has_array: bool,
    /// For each open element with the owner's name: whether it has had its child.
    owners: Vec<bool>,
}

impl Marks {
    pub fn add_value(&mut self, value_type: IndexType, value: &str) {
        self.values += 1;
        self.is_not_decimal |= matches!(value_type, IndexType::Any | IndexType::Number)
            && (value.len() > DECIMAL_TEXT_BYTES_MAX || value.contains(['e', 'E', 'N']))
            && parse_double(value).is_some();
    }

    pub const fn add_array(&mut self) {
        self.has_array = true;
    }

    pub fn start_owner(&mut self) {
        self.owners.push(false);
    }

    pub fn add_child(&mut self) {
        if let Some(has_child) = self.owners.last_mut() {
            *has_child = true;
        }
    }

    pub fn end_owner(&mut self) {
        self.is_missing |= self.owners.pop() == Some(false);
    }

    pub fn all(&self) -> impl Iterator<Item = Mark> + use<> {
        let marks = [
            (Mark::Several, self.values > 1),
            (Mark::NotDecimal, self.is_not_decimal),
            (Mark::Missing, self.is_missing),
            (Mark::Array, self.has_array),
        ];
        marks.into_iter().filter_map(|(mark, applies)| applies.then_some(mark))
    }
}
