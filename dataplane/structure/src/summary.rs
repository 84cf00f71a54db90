//! A whole summary: its tree, which loses its deepest paths when there are too many, and its encoding.
//!
//! The serde layout of these types, and of their fields, is what shards send. A change needs a new `Feature`. Release 0.6.0 ignores
//! the bytes that follow a summary, so the fields that it lacks are skipped there and appended.

use crate::limits::{DEPTH_MAX, NAMES_MAX, NAMES_MIN, PATHS_MAX};
use crate::paths::{Annex, Family, Path};
use crate::vocabulary::{DocumentCounts, Vocabulary};
use phoenixmldb_xdm::QName;
use serde::{Deserialize, Serialize};

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct Bounds {
    pub(crate) names: usize,
    pub(crate) depth: usize,
}

impl Bounds {
    /// Calls `restrict`, which returns the number of paths, with ever tighter bounds until these are few enough. In XML,
    /// an element of prose can have a hundred different children, and a wildcard would lose their names. No path is deeper than `height`.
    pub(crate) fn tighten(&mut self, has_json: bool, height: usize, mut restrict: impl FnMut(Self) -> usize) {
        while restrict(*self) > PATHS_MAX && self.depth > 1 {
            if has_json && self.names > NAMES_MIN {
                self.names /= 2
            } else {
                self.depth = self.depth.min(height).max(2) - 1
            }
        }
    }
}

impl Path {
    /// Applies bounds to the paths below this one, and returns how many remain.
    pub(crate) fn restrict(&mut self, depth: usize, bounds: Bounds, omitted: &mut Vocabulary) -> usize {
        if depth >= bounds.depth {
            self.cut(omitted);
        }
        self.restrict_children(depth, bounds, omitted)
    }

    /// The same, but it keeps its own children at any depth.
    pub(crate) fn restrict_children(&mut self, depth: usize, bounds: Bounds, omitted: &mut Vocabulary) -> usize {
        let mut paths = 0;
        for family in [&mut self.attributes, &mut self.elements] {
            if family.paths.len() > bounds.names {
                family.collapse(bounds.names);
            }
            paths += family.paths.iter_mut().map(|path| 1 + path.restrict(depth + 1, bounds, omitted)).sum::<usize>();
        }
        paths
    }

    /// Moves everything below this path out of the tree.
    pub(crate) fn cut(&mut self, omitted: &mut Vocabulary) {
        if !(self.attributes.paths.is_empty() && self.elements.paths.is_empty()) {
            let take = |family: &mut Family| std::mem::replace(family, Family { any: family.any, ..Family::default() });
            let (attributes, elements) = (take(&mut self.attributes), take(&mut self.elements));
            omitted.add_omitted(self, attributes, elements);
        }
    }

    /// Visits this path and those below it, in the order of their encoding.
    fn visit(&mut self, visit: &mut impl FnMut(&mut Self)) {
        visit(self);
        self.attributes.paths.iter_mut().chain(&mut self.elements.paths).for_each(|path| path.visit(visit));
    }

    fn height(&self) -> usize {
        self.attributes.paths.iter().chain(&self.elements.paths).map(|path| path.height() + 1).max().unwrap_or(0)
    }

    fn is_cut(&self) -> bool {
        [&self.attributes, &self.elements].iter().any(|family| family.paths.is_empty() && family.any.parents > 0)
    }
}

/// The summary of some documents.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Structure {
    /// The path of the document nodes.
    pub(crate) root: Path,
    pub(crate) bounds: Bounds,
    /// What has been cut from the tree.
    #[serde(skip)]
    pub(crate) omitted: Vocabulary,
    #[serde(skip)]
    pub(crate) documents: DocumentCounts,
}

/// What follows the encoded tree: the annex of each path, and the skipped fields of the summary.
type Appendix = (Vec<Annex>, Vocabulary, DocumentCounts);

impl Default for Structure {
    fn default() -> Self {
        Self::new(Path::default(), [])
    }
}

impl Structure {
    /// `root` is the path of the document nodes. `documents` has the number of documents for each element name.
    #[must_use]
    pub fn new<'a>(root: Path, documents: impl IntoIterator<Item = (&'a QName, u64)>) -> Self {
        let bounds = Bounds { names: NAMES_MAX, depth: DEPTH_MAX };
        let mut structure = Self { root, bounds, omitted: Vocabulary::default(), documents: DocumentCounts::default() };
        let counts = documents.into_iter().map(|(name, count)| ((name.local.to_string(), name.uri.to_string()), count));
        structure.documents.merge(DocumentCounts(Some(counts.collect())));
        structure.settle();
        structure
    }

    pub(crate) fn settle(&mut self) {
        let has_json = self.root.elements.paths.iter().any(|root| root.values.has_json_containers());
        self.bounds.tighten(has_json, self.root.height(), |bounds| self.root.restrict(0, bounds, &mut self.omitted));
    }

    /// Adds the summary of other documents.
    pub fn merge(&mut self, other: Self) {
        self.bounds.names = self.bounds.names.min(other.bounds.names);
        self.bounds.depth = self.bounds.depth.min(other.bounds.depth);
        self.root.merge(other.root, self.bounds.names);
        self.omitted.merge(other.omitted);
        self.documents.merge(other.documents);
        self.settle();
    }

    #[must_use]
    pub fn into_bytes(mut self) -> Vec<u8> {
        let mut annexes = Vec::new();
        self.root.visit(&mut |path| annexes.push(std::mem::take(&mut path.annex)));
        let appendix = (annexes, &self.omitted, &self.documents);
        postcard::to_vec(&(&self, appendix)).expect("every collection of a summary has a length")
    }

    /// `None` if the bytes are not those of a summary.
    #[must_use]
    pub fn from_bytes(bytes: &[u8]) -> Option<Self> {
        let (mut structure, rest) = postcard::take_from_bytes::<Self>(bytes).ok()?;
        // Release 0.6.0 appends nothing, and drops what it cuts.
        if rest.is_empty() {
            structure.documents = DocumentCounts(None);
            structure.root.visit(&mut |path| structure.omitted.is_partial |= path.is_cut());
            return Some(structure);
        }
        let (annexes, omitted, documents): Appendix = postcard::from_bytes(rest).ok()?;
        let mut annexes = annexes.into_iter();
        structure.root.visit(&mut |path| path.annex = annexes.next().unwrap_or_default());
        Some(Self { omitted, documents, ..structure })
    }
}
