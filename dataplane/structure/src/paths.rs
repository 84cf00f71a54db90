//! The tree of paths. Siblings with too many names become one wildcard.
//!
//! The serde layout of these types is part of what shards send; see `summary.rs`.

use crate::frequent::Frequent;
use crate::limits::{NAME_BYTES_MAX, NAMES_MAX, VALUE_BYTES_MAX};
use crate::order::{NameHash, Predecessors};
use crate::values::{Content, Values};
use phoenixmldb_xdm::QName;
use serde::{Deserialize, Serialize};

/// How nodes are spread over their parents and documents.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub struct Repetition {
    pub documents: u64,
    /// Those that have at least one of the nodes. `least` is about these only.
    pub(crate) parents: u64,
    pub(crate) least: u64,
    pub(crate) most: u64,
    /// The number of the last document that a collector has counted.
    #[serde(skip)]
    last_document: u64,
}

impl Repetition {
    /// Counts a parent that has so many of the nodes, and at least one.
    #[inline]
    pub fn add_parent(&mut self, nodes: u64) {
        self.merge(Self { parents: 1, least: nodes, most: nodes, ..Self::default() });
    }

    pub(crate) fn add_parent_in(&mut self, document: u64, nodes: u64) {
        self.documents += u64::from(std::mem::replace(&mut self.last_document, document) != document);
        self.add_parent(nodes);
    }

    #[inline]
    pub(crate) fn merge(&mut self, other: Self) {
        if other.parents > 0 {
            self.least = if self.parents == 0 { other.least } else { self.least.min(other.least) };
        }
        self.most = self.most.max(other.most);
        self.parents += other.parents;
        self.documents += other.documents;
    }
}

/// The figures of a path that are appended to the encoded tree.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Annex {
    pub(crate) predecessors: Predecessors,
    /// The least and the greatest offset from UTC of its times, in minutes.
    pub(crate) offsets: Option<(i16, i16)>,
}

impl Annex {
    fn add_offset(&mut self, offset: i16) {
        self.offsets =
            Some(self.offsets.map_or((offset, offset), |(least, most)| (least.min(offset), most.max(offset))));
    }

    pub(crate) fn merge(&mut self, other: &Self) {
        self.predecessors.merge(&other.predecessors);
        other.offsets.into_iter().flat_map(<[i16; 2]>::from).for_each(|offset| self.add_offset(offset));
    }
}

/// The child elements, or the attributes, of a path.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[allow(clippy::vec_box, reason = "a collector moves a path out and back for every element")]
pub(crate) struct Family {
    pub(crate) paths: Vec<Box<Path>>,
    /// Present once the paths have become one wildcard.
    pub(crate) names: Option<Frequent>,
    /// Of all members together. A wildcard needs it, because it does not follow from those of the single names.
    pub(crate) any: Repetition,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Path {
    /// Empty for a wildcard, and for the document nodes.
    pub(crate) local: String,
    pub(crate) uri: String,
    /// The least that documents use for this path, if any.
    pub(crate) prefix: String,
    pub repetition: Repetition,
    pub(crate) values: Values,
    pub(crate) attributes: Family,
    pub(crate) elements: Family,
    /// How many nodes a collector has found in the open parent.
    #[serde(skip)]
    pub(crate) pending: u64,
    /// The position of the first of these nodes among their siblings.
    #[serde(skip)]
    pub(crate) first: u64,
    /// Where a collector counts the documents of its name.
    #[serde(skip)]
    pub(crate) counter: Option<usize>,
    /// Only in a path that [`Self::new`] has made.
    #[serde(skip)]
    pub(crate) hash: NameHash,
    #[serde(skip)]
    pub(crate) annex: Annex,
}

impl Family {
    pub(crate) const fn repetition_of(&self, member: &Path) -> Repetition {
        if self.names.is_some() { self.any } else { member.repetition }
    }

    /// Removes the path of a node, or makes a new one. Call [`Self::put_back`] after counting the node.
    pub(crate) fn take(&mut self, name: &QName, created: &mut usize) -> Box<Path> {
        let place = if let Some(names) = &mut self.names {
            names.add(abridged(&name.local), 1);
            self.paths.len().checked_sub(1)
        } else {
            // The least recently used path is first, and documents are alike: the next name is mostly the last or the first.
            let has_name = |path: &Path| path.local == *name.local && path.uri == *name.uri;
            match self.paths.last() {
                Some(last) if has_name(last) => Some(self.paths.len() - 1),
                Some(_) | None => self.paths.iter().position(|path| has_name(path)),
            }
        };
        let mut path = place.map(|place| self.paths.remove(place)).unwrap_or_else(|| {
            *created += 1;
            Box::new(if self.names.is_some() { Path::default() } else { Path::new(name) })
        });
        path.offer_prefix(&name.prefix);
        path
    }

    pub(crate) fn put_back(&mut self, path: Box<Path>, names_max: usize) {
        if self.names.is_none() && self.paths.len() < names_max && !path.has_long_name() {
            self.paths.push(path);
        } else {
            self.adopt(path, names_max);
        }
    }

    fn adopt(&mut self, mut path: Box<Path>, names_max: usize) {
        if path.has_long_name() {
            self.collapse(names_max);
        }
        if let Some(names) = self.names.as_mut().filter(|_| !path.local.is_empty()) {
            names.add(abridged(&path.local), path.values.count());
            for part in [&mut path.local, &mut path.uri, &mut path.prefix] {
                *part = String::new();
            }
            path.counter = None;
        }
        match self.paths.iter_mut().find(|known| known.local == path.local && known.uri == path.uri) {
            Some(known) => known.merge(*path, names_max),
            None => self.paths.push(path),
        }
        if self.paths.len() > names_max {
            self.collapse(names_max);
        }
    }

    pub(crate) fn collapse(&mut self, names_max: usize) {
        if self.names.is_none() {
            self.names = Some(Frequent::default());
            std::mem::take(&mut self.paths).into_iter().for_each(|path| self.adopt(path, names_max));
        }
    }

    fn merge(&mut self, other: Self, names_max: usize) {
        self.any.merge(other.any);
        if let Some(names) = other.names {
            self.collapse(names_max);
            self.names.get_or_insert_default().merge(names);
        }
        other.paths.into_iter().for_each(|path| self.adopt(path, names_max));
    }
}

fn abridged(name: &str) -> &str {
    &name[..name.floor_char_boundary(VALUE_BYTES_MAX)]
}

pub(crate) fn offer_prefix(least: &mut String, prefix: &str) {
    if !prefix.is_empty() && prefix.len() <= VALUE_BYTES_MAX && (least.is_empty() || prefix < least.as_str()) {
        prefix.clone_into(least);
    }
}

impl Path {
    #[must_use]
    pub fn new(name: &QName) -> Self {
        Self {
            local: name.local.to_string(),
            uri: name.uri.to_string(),
            hash: NameHash::of(&name.local, &name.uri),
            ..Self::default()
        }
    }

    #[must_use]
    pub const fn name_hash(&self) -> NameHash {
        self.hash
    }

    /// Counts a parent in which this name first occurs after that of a sibling, with no other new name in between.
    pub fn add_predecessor(&mut self, sibling: NameHash) {
        self.annex.predecessors.add(sibling, 1);
    }

    pub fn offer_prefix(&mut self, prefix: &str) {
        if !self.local.is_empty() {
            offer_prefix(&mut self.prefix, prefix);
        }
    }

    /// Counts nodes that are alike. `text` is `None` if it is too long to be known.
    pub fn add_nodes(&mut self, content: Content, text: Option<&str>, count: u64) {
        if let Some(offset) = self.values.add(content, text, count) {
            self.annex.add_offset(offset);
        }
    }

    /// Sets the paths of the attributes or child elements. `any` is their repetition when their names are ignored.
    pub fn set_children(&mut self, are_attributes: bool, children: Vec<Self>, any: Repetition) {
        let family = if are_attributes { &mut self.attributes } else { &mut self.elements };
        family.any = any;
        children.into_iter().for_each(|child| family.adopt(Box::new(child), NAMES_MAX));
    }

    pub(crate) fn has_long_name(&self) -> bool {
        self.local.len() + self.uri.len() > NAME_BYTES_MAX
    }

    pub(crate) fn merge(&mut self, other: Self, names_max: usize) {
        self.offer_prefix(&other.prefix);
        self.repetition.merge(other.repetition);
        self.values.merge(other.values);
        self.annex.merge(&other.annex);
        self.attributes.merge(other.attributes, names_max);
        self.elements.merge(other.elements, names_max);
    }
}
