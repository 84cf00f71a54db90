//! The tree of paths. Siblings with too many names become one wildcard, and a tree with too many paths loses its deepest ones.
//!
//! The serde layout of these types, and of their fields, is what shards send. A change needs a new `Feature`.

use crate::frequent::Frequent;
use crate::limits::{DEPTH_MAX, NAME_BYTES_MAX, NAMES_MAX, NAMES_MIN, PATHS_MAX, VALUE_BYTES_MAX};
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
    fn merge(&mut self, other: Self) {
        if other.parents > 0 {
            self.least = if self.parents == 0 { other.least } else { self.least.min(other.least) };
        }
        self.most = self.most.max(other.most);
        self.parents += other.parents;
        self.documents += other.documents;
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
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct Bounds {
    pub(crate) names: usize,
    pub(crate) depth: usize,
}

impl Bounds {
    /// Calls `restrict`, which returns the number of paths, with ever tighter bounds until these are few enough.
    pub(crate) fn tighten(&mut self, mut restrict: impl FnMut(Self) -> usize) {
        while restrict(*self) > PATHS_MAX && self.depth > 1 {
            if self.names > NAMES_MIN { self.names /= 2 } else { self.depth -= 1 }
        }
    }
}

impl Family {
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
        }
        match self.paths.iter_mut().find(|known| known.local == path.local && known.uri == path.uri) {
            Some(known) => known.merge(*path, names_max),
            None => self.paths.push(path),
        }
        if self.paths.len() > names_max {
            self.collapse(names_max);
        }
    }

    fn collapse(&mut self, names_max: usize) {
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

impl Path {
    #[must_use]
    pub fn new(name: &QName) -> Self {
        Self { local: name.local.to_string(), uri: name.uri.to_string(), ..Self::default() }
    }

    pub fn offer_prefix(&mut self, prefix: &str) {
        let is_usable = !prefix.is_empty() && prefix.len() <= VALUE_BYTES_MAX && !self.local.is_empty();
        if is_usable && (self.prefix.is_empty() || prefix < self.prefix.as_str()) {
            prefix.clone_into(&mut self.prefix);
        }
    }

    /// Counts nodes that are alike. `text` is `None` if it is too long to be known.
    pub fn add_nodes(&mut self, content: Content, text: Option<&str>, count: u64) {
        self.values.add(content, text, count);
    }

    /// Sets the paths of the attributes or child elements. `any` is their repetition when their names are ignored.
    pub fn set_children(&mut self, are_attributes: bool, children: Vec<Self>, any: Repetition) {
        let family = if are_attributes { &mut self.attributes } else { &mut self.elements };
        family.any = any;
        children.into_iter().for_each(|child| family.adopt(Box::new(child), NAMES_MAX));
    }

    fn has_long_name(&self) -> bool {
        self.local.len() + self.uri.len() > NAME_BYTES_MAX
    }

    fn merge(&mut self, other: Self, names_max: usize) {
        self.offer_prefix(&other.prefix);
        self.repetition.merge(other.repetition);
        self.values.merge(other.values);
        self.attributes.merge(other.attributes, names_max);
        self.elements.merge(other.elements, names_max);
    }

    /// Applies bounds to the paths below this one, and returns how many remain.
    pub(crate) fn restrict(&mut self, depth: usize, bounds: Bounds) -> usize {
        let mut paths = 0;
        for family in [&mut self.attributes, &mut self.elements] {
            if depth >= bounds.depth {
                *family = Family { any: family.any, ..Family::default() };
            } else if family.paths.len() > bounds.names {
                family.collapse(bounds.names);
            }
            paths += family.paths.iter_mut().map(|path| 1 + path.restrict(depth + 1, bounds)).sum::<usize>();
        }
        paths
    }
}

/// The summary of some documents.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Structure {
    /// The path of the document nodes.
    pub(crate) root: Path,
    pub(crate) bounds: Bounds,
}

impl Default for Structure {
    fn default() -> Self {
        Self::new(Path::default())
    }
}

impl Structure {
    /// `root` is the path of the document nodes.
    #[must_use]
    pub fn new(root: Path) -> Self {
        let mut structure = Self { root, bounds: Bounds { names: NAMES_MAX, depth: DEPTH_MAX } };
        structure.settle();
        structure
    }

    pub(crate) fn settle(&mut self) {
        self.bounds.tighten(|bounds| self.root.restrict(0, bounds));
    }

    /// Adds the summary of other documents.
    pub fn merge(&mut self, other: Self) {
        self.bounds.names = self.bounds.names.min(other.bounds.names);
        self.bounds.depth = self.bounds.depth.min(other.bounds.depth);
        self.root.merge(other.root, self.bounds.names);
        self.settle();
    }

    #[must_use]
    pub fn to_bytes(&self) -> Vec<u8> {
        postcard::to_vec(self).expect("every collection of a summary has a length")
    }

    /// `None` if the bytes are not those of a summary.
    #[must_use]
    pub fn from_bytes(bytes: &[u8]) -> Option<Self> {
        postcard::from_bytes(bytes).ok()
    }
}
