//! Assigns the matches of a text index to the rows of a path.

use super::cells::{Address, Cell};
use crate::paths::ROOT;
use crate::segment::Segment;
use fixedbitset::FixedBitSet;
use phoenixmldb_xdm::{Atomic, QName};
use phoenixmldb_xquery::fulltext::ranking::Statistics;
use std::ops::Range;

/// A path by its expanded names.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct SearchedPath {
    /// From the node up to the root element.
    pub names: Vec<QName>,
    pub is_attribute: bool,
}

/// A node that matches a search. For `ft:bm25` it may also just have one of the phrases, and for statistics it is any node.
pub struct TextMatch {
    pub document: u32,
    /// How many nodes of the same path precede it in its document.
    pub ordinal: u32,
    /// Zero unless the search is for a score.
    pub score: f64,
    /// The number of its words.
    pub length: u32,
    /// For statistics: where [`TextMatches::phrases`] has those that it contains.
    pub phrases: Range<u32>,
}

/// What a text index says about one path of a segment.
#[derive(Default)]
pub struct TextMatches {
    pub found: Vec<TextMatch>,
    pub phrases: Vec<u32>,
    /// The documents about which it says nothing.
    pub unknown: Vec<u32>,
}

/// What a shard knows about the documents of one segment besides their columns.
pub trait DocumentSource {
    /// `search` numbers the searches of the plan. `None`: no index answers it for this path.
    fn matches(&self, search: usize, path: &SearchedPath) -> Option<TextMatches>;

    fn name(&self, document: u32) -> Option<&str>;
}

struct MatchingRows {
    matches: TextMatches,
    /// For each row, at least up to the last match, one more than its place among the matches, or zero.
    places: Vec<u32>,
    unknown: FixedBitSet,
}

pub(super) struct Searches<'s> {
    segment: &'s Segment<'s>,
    pub(super) source: &'s dyn DocumentSource,
    /// By search, and then by path.
    known: Vec<Vec<Option<Box<Option<MatchingRows>>>>>,
}

impl<'s> Searches<'s> {
    pub(super) fn new(segment: &'s Segment<'s>, source: &'s dyn DocumentSource) -> Self {
        Self { segment, source, known: Vec::new() }
    }

    #[cold]
    fn learn(&mut self, search: usize, path: u32) {
        self.known.resize_with(self.known.len().max(search + 1), Vec::new);
        let paths = &mut self.known[search];
        paths.resize_with(paths.len().max(path as usize + 1), || None);
        paths[path as usize] = Some(Box::new(matching_rows(self.segment, self.source, search, path)));
    }

    /// The match of a node with its phrases, or none. `None`: no index knows.
    #[inline]
    pub(super) fn find(&mut self, search: usize, node: Address) -> Option<Option<(&TextMatch, &[u32])>> {
        let path = node.path() as usize;
        if !matches!(self.known.get(search).and_then(|paths| paths.get(path)), Some(Some(_))) {
            self.learn(search, node.path());
        }
        let MatchingRows { matches, places, unknown } = self.known[search][path].as_deref()?.as_ref()?;
        let found =
            places.get(node.index() as usize).and_then(|place| matches.found.get(place.checked_sub(1)? as usize));
        let found =
            found.map(|found| (found, &matches.phrases[found.phrases.start as usize..found.phrases.end as usize]));
        (!unknown.contains(node.index() as usize)).then_some(found)
    }
}

/// Appends what [`statistics_of`] needs to know about one text.
pub(super) fn push_text(cells: &mut Vec<Cell>, length: u64, phrases: impl Iterator<Item = usize>) {
    cells.extend(phrases.map(|phrase| Cell::Integer(phrase as i64)));
    cells.push(Cell::Double((length as f64).to_bits()));
}

/// The result of `ft:statistics` for the texts that have been pushed.
pub(super) fn statistics_of(cells: &[Cell]) -> Atomic {
    let mut statistics = Statistics::default();
    for cell in cells {
        match cell {
            Cell::Integer(phrase) => statistics.add_phrases(std::iter::once(*phrase as usize)),
            Cell::Double(length) => statistics.add_text(&[], f64::from_bits(*length) as usize),
            _ => {}
        }
    }
    Atomic::string(statistics.to_string())
}

fn matching_rows(segment: &Segment<'_>, source: &dyn DocumentSource, search: usize, path: u32) -> Option<MatchingRows> {
    let names =
        |path: u32| segment.paths.upwards(path).filter(|path| *path != ROOT).map(|path| &segment.path(path).name);
    if segment.paths.upwards(path).any(|path| segment.path(path).is_wildcard()) {
        return None;
    }
    let searched =
        SearchedPath { names: names(path).cloned().collect(), is_attribute: segment.path(path).is_attribute };
    let mut matches = source.matches(search, &searched)?;
    let mut unknown = std::mem::take(&mut matches.unknown);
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
    let mut places = vec![0; if matches.found.is_empty() { 0 } else { segment.documents() }];
    for (place, found) in (1..).zip(&matches.found) {
        let Some(row) = route.down(found.document).nth(found.ordinal as usize) else { continue };
        if row as usize >= places.len() {
            places.resize(row as usize + 1, 0);
        }
        places[row as usize] = place;
    }
    Some(MatchingRows {
        matches,
        places,
        unknown: unknown.into_iter().flat_map(|document| route.down(document)).map(|row| row as usize).collect(),
    })
}
