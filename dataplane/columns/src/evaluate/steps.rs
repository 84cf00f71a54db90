//! Resolves the steps of a plan against the paths of a segment.

use super::cells::{Address, Cell};
use crate::parents::Route;
use crate::paths::ROOT;
use crate::segment::{NamedRows, Segment};
use phoenixmldb_xdm::types::NameTest;
use phoenixmldb_xquery::distribute::columnar::{Direction, Move, NodeTest};

/// A path that a step reaches from another one.
pub(super) struct Target<'s> {
    path: u32,
    is_above: bool,
    route: Route<'s>,
    rows: NamedRows<'s>,
}

impl Target<'_> {
    /// Appends the nodes that a row leads to, and returns how many it has looked at.
    #[inline]
    pub(super) fn follow(&self, row: u32, nodes: &mut Vec<Cell>) -> usize {
        let reached = if self.is_above {
            let above = self.route.up(row);
            above..above + 1
        } else {
            self.route.down(row)
        };
        for row in reached.clone() {
            if self.rows.contains(row) {
                nodes.push(Cell::Node(Address::new(self.path, row)));
            }
        }
        reached.len()
    }
}

/// The rows of a path that pass a test. `None` if their names cannot be read.
fn passing<'s>(segment: &'s Segment<'s>, number: u32, test: &NodeTest) -> Option<NamedRows<'s>> {
    let path = segment.path(number);
    let name = match test {
        NodeTest::Any => return Some(NamedRows::All),
        NodeTest::Element(name) if number != ROOT && !path.is_attribute => name,
        NodeTest::Attribute(name) if path.is_attribute => name,
        NodeTest::Element(_) | NodeTest::Attribute(_) => return Some(NamedRows::None),
    };
    match name {
        NameTest::Name(name) if path.may_be_named(name) => segment.rows_named(number, &name.local),
        NameTest::Local(local) => segment.rows_named(number, local),
        NameTest::Name(_) | NameTest::Any | NameTest::Namespace(_) => {
            Some(if name.accepts(&path.name) { NamedRows::All } else { NamedRows::None })
        }
    }
}

pub(super) struct Steps<'s> {
    segment: &'s Segment<'s>,
    moves: &'s [Move],
    /// By move, and then by the path at which it starts.
    targets: Vec<Vec<Option<Box<[Target<'s>]>>>>,
}

impl<'s> Steps<'s> {
    pub(super) fn new(segment: &'s Segment<'s>, moves: &'s [Move]) -> Self {
        Self { segment, moves, targets: moves.iter().map(|_| Vec::new()).collect() }
    }

    #[inline]
    pub(super) fn targets(&mut self, step: usize, from: u32) -> Option<&[Target<'s>]> {
        if !matches!(self.targets[step].get(from as usize), Some(Some(_))) {
            self.resolve(step, from)?;
        }
        self.targets[step][from as usize].as_deref()
    }

    /// The only path that a step reaches, if its rows are those of the path at which it starts.
    pub(super) fn one_to_one(&mut self, step: usize, from: u32) -> Option<u32> {
        let [target] = self.targets(step, from)? else { return None };
        (target.route.0.is_empty() && matches!(target.rows, NamedRows::All)).then_some(target.path)
    }

    /// Whether an item passes the test of a move that stays where it is.
    pub(super) fn accepts(&mut self, step: usize, item: Cell) -> bool {
        match item {
            Cell::Node(node) => self
                .targets(step, node.path())
                .is_some_and(|targets| targets.iter().any(|target| target.rows.contains(node.index()))),
            item => matches!((item, &self.moves[step].test), (Cell::Text(_), NodeTest::Any)),
        }
    }

    #[cold]
    fn resolve(&mut self, step: usize, from: u32) -> Option<()> {
        let segment = self.segment;
        let Move { direction, test } = &self.moves[step];
        let upwards = segment.paths.upwards(from);
        let mut paths: Vec<u32> = match direction {
            Direction::Here | Direction::DescendantOrSelf => vec![from],
            Direction::Child | Direction::Descendant => segment.path(from).children.clone(),
            Direction::Parent => upwards.skip(1).take(1).collect(),
            Direction::Ancestor => upwards.skip(1).collect(),
            Direction::AncestorOrSelf => upwards.collect(),
        };
        let mut expanded = 0;
        while matches!(direction, Direction::Descendant | Direction::DescendantOrSelf) && expanded < paths.len() {
            paths.extend(&segment.path(paths[expanded]).children);
            expanded += 1;
        }
        let mut targets = Vec::new();
        for path in paths {
            let rows = passing(segment, path, test)?;
            if !matches!(rows, NamedRows::None) {
                let route = segment.route(path.min(from), path.max(from))?;
                targets.push(Target { path, is_above: path < from, route, rows });
            }
        }
        let known = &mut self.targets[step];
        known.resize_with(known.len().max(from as usize + 1), || None);
        known[from as usize] = Some(targets.into());
        Some(())
    }
}

/// Sorts the nodes from `start` on and removes duplicates. Values stay as they are. `None` if there are both.
pub(super) fn put_in_order(segment: &Segment<'_>, cells: &mut Vec<Cell>, start: usize) -> Option<()> {
    let items = &cells[start..];
    let ascends =
        |one: &Cell, other: &Cell| matches!((one, other), (Cell::Node(one), Cell::Node(other)) if one.precedes(*other));
    if items.is_sorted_by(ascends) || !items.iter().any(|item| matches!(item, Cell::Node(_) | Cell::Text(_))) {
        return Some(());
    }
    // A text node has the position of its element, and so cannot be ordered among that element's attributes.
    let are_texts = matches!(items[0], Cell::Text(_));
    let position = |item: &Cell| match (*item, are_texts) {
        (Cell::Node(node), false) if node.path() == ROOT => Some(0),
        (Cell::Node(node), false) | (Cell::Text(node), true) => {
            segment.positions(node.path())?[node.index() as usize].checked_add(1)
        }
        _ => None,
    };
    cells[start..].sort_unstable_by_key(position);
    // Items without a position have come first.
    position(&cells[start])?;
    let mut end = start + 1;
    for at in start + 1..cells.len() {
        if cells[at] != cells[end - 1] {
            cells[end] = cells[at];
            end += 1;
        }
    }
    cells.truncate(end);
    Some(())
}
