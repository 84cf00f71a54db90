//! Finds the values of a compound unique index that belong together.
//!
//! ```text
//!  index (shop, size, color)    {"shop": 1, "stock": [{"size": "S", "color": "red"}, {"size": "M", "color": "blue"}]}
//!  ─► combinations              (1, S, red) and (1, M, blue), but not (1, S, blue)
//! ```
//!
//! Values are combined in the nearest element that has them below children with different names. Children with the same name are
//! the items of a list, which are never combined with each other.

use crate::limits::{PAIRED_NODES_MAX, SHOWN_PATH_BYTES_MAX};
use phoenixmldb_types::limits::COMPOUND_PATHS_MAX;
use phoenixmldb_xdm::QName;
use std::collections::{BTreeMap, BTreeSet};

/// The position of a node in [`Places`].
pub(super) type Place = usize;

struct Node {
    parent: Option<Place>,
    name: QName,
    is_attribute: bool,
}

/// The nodes of a document that have claimed values, and their ancestors. A parent comes before its children.
#[derive(Default)]
pub(super) struct Places {
    nodes: Vec<Node>,
    /// The outermost open elements, as far as they have a place.
    open: Vec<Place>,
}

impl Places {
    /// The place of the last of the open elements, or of one of its attributes.
    pub(super) fn locate(&mut self, elements: &[QName], attribute: Option<&QName>) -> Place {
        for name in elements.iter().skip(self.open.len()) {
            self.nodes.push(Node { parent: self.open.last().copied(), name: name.clone(), is_attribute: false });
            self.open.push(self.nodes.len() - 1);
        }
        let element = self.open.last().copied();
        let Some(name) = attribute else { return element.unwrap_or_default() };
        self.nodes.push(Node { parent: element, name: name.clone(), is_attribute: true });
        self.nodes.len() - 1
    }

    /// Notes that only this many elements are still open.
    pub(super) fn close_to(&mut self, depth: usize) {
        self.open.truncate(depth);
    }

    /// The names from the root to a node, as the document spells them.
    pub(super) fn path(&self, place: Place) -> String {
        let mut path = String::new();
        for node in std::iter::successors(self.nodes.get(place), |node| self.nodes.get(node.parent?)) {
            let QName { prefix, local, .. } = &node.name;
            if path.len() + prefix.len() + local.len() > SHOWN_PATH_BYTES_MAX {
                return format!("…{path}");
            }
            let (axis, colon) = (if node.is_attribute { "/@" } else { "/" }, if prefix.is_empty() { "" } else { ":" });
            path = [axis, prefix, colon, local, &path].concat();
        }
        path
    }
}

/// For each path of the index, the number of one of its values.
pub(super) type Combination = [Option<u16>; COMPOUND_PATHS_MAX];

/// What an element gets combinations from.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Origin<'a> {
    /// Its own value, at this path of the index.
    Own(usize),
    /// The attribute or the child elements with this namespace and local name.
    Children(bool, &'a str, &'a str),
}

/// The combinations that have a value for each of `paths`. `nodes` has the path, the number and the place of each value. `None`:
/// there are more than [`PAIRED_NODES_MAX`] to examine.
pub(super) fn pair(
    places: &Places,
    paths: usize,
    nodes: impl Iterator<Item = (usize, usize, Place)>,
) -> Option<BTreeSet<Combination>> {
    let mut nodes = Vec::from_iter(nodes);
    nodes.sort_unstable_by_key(|(_, _, place)| *place);
    // Places are visited from the last to the first, so this has only the ancestors of the current one.
    let mut pending: BTreeMap<Place, BTreeMap<Origin<'_>, BTreeSet<Combination>>> = BTreeMap::new();
    let mut room = PAIRED_NODES_MAX;
    while let Some(place) = nodes.last().map(|(_, _, place)| *place).max(pending.keys().next_back().copied()) {
        let mut origins = pending.remove(&place).unwrap_or_default();
        while let Some((path, value, _)) = nodes.pop_if(|(_, _, other)| *other == place) {
            let single = std::array::from_fn(|position| u16::try_from(value).ok().filter(|_| position == path));
            origins.entry(Origin::Own(path)).or_default().insert(single);
        }
        let mut found = join(origins.into_values().collect(), &mut room)?;
        let node = places.nodes.get(place)?;
        let Some(parent) = node.parent else {
            found.retain(|combination| combination.iter().flatten().count() == paths);
            return Some(found);
        };
        let origin = Origin::Children(node.is_attribute, &node.name.uri, &node.name.local);
        let siblings = pending.entry(parent).or_default().entry(origin).or_default();
        if siblings.len() < found.len() {
            std::mem::swap(siblings, &mut found);
        }
        siblings.extend(found);
    }
    Some(BTreeSet::new())
}

/// Joins the combinations of different origins that have no path in common, and keeps those that no join has extended.
fn join(mut origins: Vec<BTreeSet<Combination>>, room: &mut usize) -> Option<BTreeSet<Combination>> {
    if origins.len() == 1 {
        return origins.pop();
    }
    let paths_of = |combination: &Combination| combination.map(|value| value.is_some());
    let mut by_paths: BTreeMap<[bool; COMPOUND_PATHS_MAX], BTreeSet<Combination>> = BTreeMap::new();
    let mut extended = BTreeSet::new();
    for origin in origins {
        let mut joined: Vec<Combination> = Vec::new();
        for new in &origin {
            let is_disjoint = |paths: &[bool]| paths.iter().zip(new).all(|(has, value)| !has || value.is_none());
            for known in by_paths.iter().filter(|(paths, _)| is_disjoint(&paths[..])).flat_map(|(_, known)| known) {
                *room = room.checked_sub(1)?;
                joined.push(std::array::from_fn(|path| known[path].or(new[path])));
                extended.extend([*known, *new]);
            }
        }
        for combination in origin.into_iter().chain(joined) {
            by_paths.entry(paths_of(&combination)).or_default().insert(combination);
        }
    }
    Some(by_paths.into_values().flatten().filter(|combination| !extended.contains(combination)).collect())
}
