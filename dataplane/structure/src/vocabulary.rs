//! The figures of elements by their name. Recursive vocabularies have unlimited paths but few names, so the paths that are cut
//! from the tree are folded into this form instead of being lost.

use crate::limits::{COUNTED_NAMES_MAX, OMITTED_ENTRIES_MAX};
use crate::paths::{Annex, Family, Path, Repetition, offer_prefix};
use crate::values::Values;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The local name and the namespace. Both are empty for a wildcard.
pub(crate) type Name = (String, String);

/// Nodes of one name, from any number of paths.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Nodes {
    pub(crate) prefix: String,
    pub(crate) count: u64,
    /// It counts a document once for each path.
    pub(crate) repetition: Repetition,
    pub(crate) values: Values,
    pub(crate) annex: Annex,
}

impl Nodes {
    /// A member of a family, without its values.
    fn counted(path: &Path, family: &Family) -> Self {
        Self {
            prefix: path.prefix.clone(),
            count: path.values.count(),
            repetition: family.repetition_of(path),
            values: Values::default(),
            annex: path.annex.clone(),
        }
    }

    fn merge(&mut self, other: Self) {
        offer_prefix(&mut self.prefix, &other.prefix);
        self.count += other.count;
        self.repetition.merge(other.repetition);
        self.values.merge(other.values);
        self.annex.merge(&other.annex);
    }
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Element {
    pub(crate) nodes: Nodes,
    pub(crate) attributes: BTreeMap<Name, Nodes>,
    /// Their values are with the elements of their names.
    pub(crate) children: BTreeMap<Name, Nodes>,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Vocabulary {
    pub(crate) elements: BTreeMap<Name, Element>,
    /// Of all maps together.
    entries: usize,
    /// Some omitted paths are not in it.
    pub(crate) is_partial: bool,
}

fn entry<'m, T: Default>(map: &'m mut BTreeMap<Name, T>, name: Name, entries: &mut usize) -> &'m mut T {
    map.entry(name).or_insert_with(|| {
        *entries += 1;
        T::default()
    })
}

impl Vocabulary {
    /// Adds elements and everything below them. Returns them as their parent counts them.
    pub(crate) fn add_elements(&mut self, mut family: Family) -> Vec<(Name, Nodes)> {
        let paths = std::mem::take(&mut family.paths);
        let add = |path: Box<Path>| {
            let counted = Nodes::counted(&path, &family);
            let Path { local, uri, values, attributes, elements, .. } = *path;
            let name = (local, uri);
            self.add_below(name.clone(), attributes, elements).merge(Nodes { values, ..counted.clone() });
            (name, counted)
        };
        paths.into_iter().map(add).collect()
    }

    /// Adds what is below elements of one name, and returns the figures of these elements themselves.
    fn add_below(&mut self, name: Name, mut attributes: Family, elements: Family) -> &mut Nodes {
        let children = self.add_elements(elements);
        let element = entry(&mut self.elements, name, &mut self.entries);
        for (name, nodes) in children {
            entry(&mut element.children, name, &mut self.entries).merge(nodes);
        }
        for path in std::mem::take(&mut attributes.paths) {
            let counted = Nodes::counted(&path, &attributes);
            let Path { local, uri, values, .. } = *path;
            entry(&mut element.attributes, (local, uri), &mut self.entries).merge(Nodes { values, ..counted });
        }
        &mut element.nodes
    }

    /// Takes the families that have been cut from a path.
    pub(crate) fn add_omitted(&mut self, parent: &Path, attributes: Family, elements: Family) {
        if !self.is_partial {
            self.add_below((parent.local.clone(), parent.uri.clone()), attributes, elements);
            self.apply_limit();
        }
    }

    pub(crate) fn merge(&mut self, other: Self) {
        self.is_partial |= other.is_partial;
        for (name, Element { nodes, attributes, children }) in other.elements {
            let element = entry(&mut self.elements, name, &mut self.entries);
            element.nodes.merge(nodes);
            for (own, theirs) in [(&mut element.attributes, attributes), (&mut element.children, children)] {
                theirs.into_iter().for_each(|(name, nodes)| entry(own, name, &mut self.entries).merge(nodes));
            }
        }
        self.apply_limit();
    }

    pub(crate) fn partial() -> Self {
        Self { is_partial: true, ..Self::default() }
    }

    fn apply_limit(&mut self) {
        if self.is_partial || self.entries > OMITTED_ENTRIES_MAX {
            *self = Self::partial();
        }
    }
}

/// How many documents have an element of each name, which does not follow from the figures of its paths. `None` if there are too
/// many names, or a shard has not counted them.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct DocumentCounts(pub(crate) Option<BTreeMap<Name, u64>>);

impl Default for DocumentCounts {
    fn default() -> Self {
        Self(Some(BTreeMap::new()))
    }
}

impl DocumentCounts {
    pub(crate) fn merge(&mut self, other: Self) {
        let sum = self.0.take().zip(other.0).map(|(mut own, theirs)| {
            theirs.into_iter().for_each(|(name, count)| *own.entry(name).or_default() += count);
            own
        });
        self.0 = sum.filter(|counts| counts.len() <= COUNTED_NAMES_MAX);
    }
}
