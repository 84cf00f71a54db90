//! Turns the matches of a text index into a bitmap over the rows of a path.

use super::cells::Address;
use crate::paths::ROOT;
use crate::segment::Segment;
use fixedbitset::FixedBitSet;
use hashbrown::HashMap;
use phoenixmldb_xdm::QName;

/// A path by its expanded names.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct SearchedPath {
    /// From the node up to the root element.
    pub names: Vec<QName>,
    pub is_attribute: bool,
}

/// A node that matches a search.
#[derive(Clone)]
pub struct TextMatch {
    pub document: u32,
    /// How many nodes of the same path precede it in its document.
    pub ordinal: u32,
}

/// What a text index says about one path of a segment.
#[derive(Clone)]
pub struct TextMatches {
    pub found: Vec<TextMatch>,
    /// The documents about which it says nothing.
    pub unknown: Vec<u32>,
}

/// The text indexes of a container, under the document numbers of one segment.
pub trait TextSource {
    /// `search` numbers the searches of the plan. `None`: no index answers it for this path.
    fn matches(&self, search: usize, path: &SearchedPath) -> Option<TextMatches>;
}

struct MatchingRows {
    found: FixedBitSet,
    unknown: FixedBitSet,
}

pub(super) struct Searches<'s> {
    segment: &'s Segment<'s>,
    source: &'s dyn TextSource,
    known: HashMap<(usize, u32), Option<MatchingRows>>,
}

impl<'s> Searches<'s> {
    pub(super) fn new(segment: &'s Segment<'s>, source: &'s dyn TextSource) -> Self {
        Self { segment, source, known: HashMap::new() }
    }

    /// Whether a node matches, if an index knows.
    pub(super) fn matches(&mut self, search: usize, node: Address) -> Option<bool> {
        let find = || matching_rows(self.segment, self.source, search, node.path());
        let rows = self.known.entry((search, node.path())).or_insert_with(find).as_ref()?;
        (!rows.unknown.contains(node.index() as usize)).then(|| rows.found.contains(node.index() as usize))
    }
}

fn matching_rows(segment: &Segment<'_>, source: &dyn TextSource, search: usize, path: u32) -> Option<MatchingRows> {
    let names =
        |path: u32| segment.paths.upwards(path).filter(|path| *path != ROOT).map(|path| &segment.path(path).name);
    if segment.paths.upwards(path).any(|path| segment.path(path).is_wildcard()) {
        return None;
    }
    let searched =
        SearchedPath { names: names(path).cloned().collect(), is_attribute: segment.path(path).is_attribute };
    let TextMatches { found, mut unknown } = source.matches(search, &searched)?;
    // An index counts the nodes of paths that differ only in their prefixes together, and those of a wildcard with them.
    let is_twin = |twin: &u32| {
        let mut levels = segment.paths.upwards(*twin).zip(segment.paths.upwards(path));
        *twin != path
            && levels.all(|(one, other)| {
                (one == ROOT) == (other == ROOT) && segment.path(one).may_be_named(&segment.path(other).name)
            })
    };
    for twin in (1..segment.paths.all.len() as u32).filter(is_twin) {
        let route = segment.route(ROOT, twin)?;
        unknown.extend((0..segment.path(twin).rows).map(|row| route.up(row)));
    }
    let route = segment.route(ROOT, path)?;
    let found = found.iter().filter_map(|found| route.down(found.document).nth(found.ordinal as usize));
    Some(MatchingRows {
        found: found.map(|row| row as usize).collect(),
        unknown: unknown.into_iter().flat_map(|document| route.down(document)).map(|row| row as usize).collect(),
    })
}
