//! Follows routes through the path summary of a tree, and looks up values for predicates.
//!
//! A route is a series of downward steps; `compile/rewrite/path_summary.rs` finds them. The rows that it reaches from a
//! context node are a slice of the rows on its paths. Each route remembers the paths it last led to, and the end of the
//! last slice: context nodes mostly come in document order, so the next slice begins there. For a route that is
//! followed often, the links between its paths and the texts or numbers on them are read. The document keeps those for
//! later queries.

use super::Evaluator;
use super::context::Env;
use super::path::{Run, bind, context_runs, in_document_order, is_condition, passes, place_of, runs};
use crate::compile::plan::{Op, Plan, Predicate, Route, Step, StepTest};

use phoenixmldb_xdm::axes::Axis;
use phoenixmldb_xdm::error::{Error, Result};
use phoenixmldb_xdm::path_summary::{PathId, Summary};
use phoenixmldb_xdm::path_values::{Links, Numbers, Texts};
use phoenixmldb_xdm::{Atomic, Item, Node, NodeKind, Sequence, Tree};
use std::ops::Range;
use std::sync::Arc;

/// Number of candidates from which on an index of their values is used instead of comparing each.
const MAPPED_FROM: usize = 64;

/// Number of further paths for which a route keeps its state: about as many as an element has kinds of parents.
const PATHS_KEPT_MAX: usize = 16;

/// Bytes of one value in an index: its place, a control byte with room to spare, and the chain.
pub(super) const MAPPED_VALUE_BYTES: u64 = 16;

/// Whether a table of texts can find the keys of a lookup.
#[derive(Clone, Copy)]
struct Keys {
    has_structured: bool,
    are_identified_by_text: bool,
}

/// The state of one route: where it last led to.
#[derive(Clone, Default)]
pub(crate) struct RouteState {
    /// Serial number of the tree and path of the context node that the rest of the state belongs to.
    key: Option<(u64, PathId)>,
    /// The paths that the route leads to, ascending.
    pub(super) paths: Vec<PathId>,
    /// The rows on these paths.
    pub(super) rows: Arc<[u32]>,
    /// The kind of all these rows; `None` when they are of several kinds.
    kind: Option<NodeKind>,
    /// The end of the last slice.
    at: usize,
    /// The rows on the path of the context node, and the place of the last context node among them.
    from: Arc<[u32]>,
    from_at: usize,
    /// Links from `from` to `rows`.
    links: Option<Arc<Links>>,
    /// The values of `rows` as texts and as numbers, if the route leads to a single path.
    texts: Option<Arc<Texts>>,
    numbers: Option<Arc<Numbers>>,
    /// How often links, texts and numbers would have been useful. They are built after enough uses.
    followed: usize,
    read: usize,
    asked: usize,
    /// How often rows with one constant value were looked up, and all such rows once that has happened often.
    looked_up: usize,
    sought: Option<Arc<[u32]>>,
    /// Bytes taken from the budget for what was built.
    built_bytes: u64,
    /// Serial number of the tree whose values were last indexed for a lookup, and the bytes taken for the index.
    mapped: Option<(u64, u64)>,
    /// The tree and paths that were last examined for a lookup.
    examined: Option<(u64, Vec<PathId>, Keys)>,
    /// The states for other paths of the tree that the route was followed from.
    others: Vec<RouteState>,
}

impl RouteState {
    pub(super) fn retained_bytes(&self) -> u64 {
        self.built_bytes
            + self.mapped.map_or(0, |(_, bytes)| bytes)
            + self.others.iter().map(Self::retained_bytes).sum::<u64>()
    }

    /// The state for a path of a tree. Uses values and links that the tree has already.
    fn new(route: &Route, tree: &Arc<Tree>, summary: &Summary, key: (u64, PathId)) -> Self {
        let paths = targets(summary, tree, &[key.1], &route.steps);
        let rows = summary.merged(&paths);
        let mut kinds = paths.iter().map(|path| tree.kind(summary.rows(*path)[0]));
        let kind = kinds.next().filter(|first| kinds.all(|kind| kind == *first));
        let links = summary.known_links(key.1, &paths);
        let (texts, numbers) = match &paths[..] {
            [path] => (summary.known_texts(*path), summary.known_numbers(*path)),
            _ => (None, None),
        };
        let from = summary.rows(key.1).clone();
        Self { key: Some(key), paths, rows, kind, from, links, texts, numbers, ..Self::default() }
    }

    /// The place of a context node among the rows on its path.
    fn place_of(&mut self, pre: u32) -> Option<usize> {
        // Mostly it is the next row.
        let next = self.from_at + 1;
        self.from_at = if self.from.get(next) == Some(&pre) { next } else { lower(&self.from, self.from_at, pre) };
        (self.from.get(self.from_at) == Some(&pre)).then_some(self.from_at)
    }

    /// Whether all values that the route leads to are untyped.
    fn is_untyped(&self) -> bool {
        !matches!(self.kind, None | Some(NodeKind::Comment | NodeKind::ProcessingInstruction))
    }
}

/// The context node that any route was last followed from. The next route is mostly followed from the same node.
#[derive(Clone, Copy)]
pub(crate) struct LastPlace {
    /// Serial number of the tree, and path.
    key: (u64, PathId),
    pre: u32,
    /// Place of the node among the rows on the path.
    place: usize,
}

/// The rows that a route reaches from one node.
pub(super) struct View<'e> {
    pub(super) tree: &'e Arc<Tree>,
    /// Index of the route.
    pub(super) id: usize,
    /// The places of the reached rows.
    pub(super) range: Range<usize>,
}

/// A single node. `place` says where its value may have been read already: index of a route, and place among its rows.
pub(super) struct Single<'e> {
    pub(super) tree: &'e Arc<Tree>,
    pub(super) pre: u32,
    pub(super) place: Option<(usize, usize)>,
}

/// Number of uses after which it is worth building something for this many rows.
pub(super) fn worth_building(rows: usize) -> usize {
    rows / 8
}

/// The first place whose row is at least `bound`. Searches from `hint` on in growing steps.
fn lower(rows: &[u32], hint: usize, bound: u32) -> usize {
    let mut step = 1;
    let hint = hint.min(rows.len());
    if hint > 0 && rows[hint - 1] >= bound {
        let mut high = hint;
        loop {
            let low = high.saturating_sub(step);
            if low == 0 || rows[low - 1] < bound {
                return low + rows[low..high].partition_point(|row| *row < bound);
            }
            high = low;
            step *= 2;
        }
    }
    let mut low = hint;
    while low + step <= rows.len() && rows[low + step - 1] < bound {
        low += step;
        step *= 2;
    }
    low + rows[low..(low + step).min(rows.len())].partition_point(|row| *row < bound)
}

pub(super) fn targets(summary: &Summary, tree: &Arc<Tree>, from: &[PathId], steps: &[(Axis, StepTest)]) -> Vec<PathId> {
    let mut paths = from.to_vec();
    for (axis, test) in steps {
        let (bound, rest) = bind(tree, *axis, test);
        paths = summary.step(&paths, *axis, bound, &|row| rest.is_none_or(|test| passes(test, tree, row)));
    }
    paths
}

impl Evaluator {
    /// The path summary of a tree. If the query made the tree, its budget pays for the summary.
    pub(super) fn summary<'t>(&self, tree: &'t Tree) -> Option<&'t Summary> {
        let is_made_here = tree.serial() >= self.first_serial && tree.document_uri().is_none();
        if is_made_here { tree.summary_within(&self.dynamic.budget) } else { tree.summary() }
    }

    /// The slice of the route's rows that is below a node; `None` when the tree has no summary.
    pub(super) fn along(&mut self, route: &Route, tree: &Arc<Tree>, pre: u32) -> Option<Range<usize>> {
        // As long as the route was followed from one path only, the rows of that path show whether the node is on it.
        if self.routes[route.id].others.is_empty()
            && let Some(range) = self.follow(route.id, tree, pre)
        {
            return Some(range);
        }
        let summary = self.summary(tree)?;
        let key = (tree.serial(), summary.path_of(pre));
        if self.routes[route.id].key != Some(key) {
            self.turn(route, tree, summary, key);
        }
        self.follow(route.id, tree, pre)
    }

    /// Does the same as [`Self::along`] if the node is on the path that the route was last followed from.
    fn follow(&mut self, id: usize, tree: &Arc<Tree>, pre: u32) -> Option<Range<usize>> {
        let state = &mut self.routes[id];
        let key = state.key.filter(|(serial, _)| *serial == tree.serial())?;
        let known = self.last_place.filter(|last| last.key == key && last.pre == pre).map(|last| last.place);
        let place = known.or_else(|| state.place_of(pre))?;
        self.last_place = Some(LastPlace { key, pre, place });
        if let Some(links) = &state.links {
            return Some(links.below(place));
        }
        if state.from.len() == 1 {
            return Some(0..state.rows.len());
        }
        // Nodes on one path do not nest, so everything below this node comes before the next one. The tree need not be
        // asked.
        let end = state.from.get(place + 1).copied().unwrap_or_else(|| tree.len());
        let first = lower(&state.rows, state.at, pre);
        let last = lower(&state.rows, first, end);
        state.at = last;
        state.followed += 1;
        if state.followed == worth_building(state.from.len()) {
            self.link(id, tree);
        }
        Some(first..last)
    }

    /// Prepares a route for nodes on another path. The states for the last few paths are kept, because nodes that are
    /// not in document order come from those paths in turn.
    fn turn(&mut self, route: &Route, tree: &Arc<Tree>, summary: &Summary, key: (u64, PathId)) {
        let state = &mut self.routes[route.id];
        let mut others = std::mem::take(&mut state.others);
        let mapped = state.mapped.take();
        if let Some(at) = others.iter().position(|other| other.key == Some(key)) {
            std::mem::swap(state, &mut others[at]);
        } else {
            let left = std::mem::replace(state, RouteState::new(route, tree, summary, key));
            others.push(left);
            let is_other_tree = |other: &RouteState| other.key.is_none_or(|(serial, _)| serial != key.0);
            let too_many = others.len().saturating_sub(PATHS_KEPT_MAX);
            let mut place = 0;
            others.retain(|other| {
                place += 1;
                let is_kept = place > too_many && !is_other_tree(other);
                if !is_kept {
                    self.dynamic.budget.release(other.built_bytes);
                }
                is_kept
            });
        }
        let state = &mut self.routes[route.id];
        (state.others, state.mapped) = (others, mapped);
    }

    /// Takes bytes for something that is built for a route; `None` when there is no memory for it.
    fn retain_for(&mut self, id: usize, bytes: usize) -> Option<()> {
        self.dynamic.budget.retain(bytes as u64).ok()?;
        self.routes[id].built_bytes += bytes as u64;
        Some(())
    }

    /// Builds the links from the path that a route was followed from to the paths it leads to.
    fn link(&mut self, id: usize, tree: &Tree) -> Option<()> {
        let (_, from) = self.routes[id].key?;
        self.retain_for(id, size_of_val(&*self.routes[id].from))?;
        let links = self.summary(tree)?.links(from, &self.routes[id].paths);
        self.routes[id].links = Some(links);
        Some(())
    }

    /// Announces that a value of the route will be read as text. After enough announcements all texts are read.
    pub(super) fn will_read(&mut self, id: usize, tree: &Tree) {
        let state = &mut self.routes[id];
        if state.texts.is_none() {
            state.read += 1;
            if state.read == worth_building(state.rows.len()) {
                self.collect_texts(id, tree);
            }
        }
    }

    fn collect_texts(&mut self, id: usize, tree: &Tree) -> Option<()> {
        let [path] = self.routes[id].paths[..] else { return None };
        let (mut bytes, budget) = (0, self.dynamic.budget.clone());
        let texts = self.summary(tree)?.texts(tree, path, &mut |more| {
            let fits = budget.retain(more).is_ok();
            bytes += if fits { more } else { 0 };
            fits
        });
        let state = &mut self.routes[id];
        state.built_bytes += bytes;
        state.texts = texts;
        Some(())
    }

    /// The text at a place of a route.
    pub(super) fn text_at<'t>(&'t self, id: usize, tree: &'t Tree, place: usize) -> &'t str {
        let state = &self.routes[id];
        match &state.texts {
            Some(texts) => texts.get(tree, &state.rows, place),
            None => tree.string_value(state.rows[place]),
        }
    }

    /// The text of a single node.
    pub(super) fn text_of<'t>(&'t self, node: &Single<'t>) -> &'t str {
        match node.place {
            Some((id, place)) => self.text_at(id, node.tree, place),
            None => node.tree.string_value(node.pre),
        }
    }

    /// Whether the values that a route leads to are available as numbers. They are read after enough calls, if there is
    /// memory.
    pub(super) fn has_numbers(&mut self, id: usize, tree: &Tree) -> bool {
        let state = &mut self.routes[id];
        if state.numbers.is_none() {
            state.asked += 1;
            if state.asked == worth_building(state.rows.len()) && state.is_untyped() {
                self.collect_numbers(id, tree);
            }
        }
        self.routes[id].numbers.is_some()
    }

    fn collect_numbers(&mut self, id: usize, tree: &Tree) -> Option<()> {
        let [path] = self.routes[id].paths[..] else { return None };
        self.retain_for(id, size_of::<f64>() * self.routes[id].rows.len())?;
        let numbers = self.summary(tree)?.numbers(tree, path);
        self.routes[id].numbers = Some(numbers);
        Some(())
    }

    /// The number at a place of a route, if [`Self::has_numbers`]; `None` when the text is not a number.
    pub(super) fn number_at(&self, id: usize, place: usize) -> Option<f64> {
        self.routes[id].numbers.as_ref()?.get(place)
    }

    /// Whether a route leads to text nodes only.
    pub(super) fn leads_to_texts(&self, id: usize) -> bool {
        self.routes[id].kind == Some(NodeKind::Text)
    }

    /// The rows that a path of routes reaches. Only if it begins at a single node of a tree with a summary, and every
    /// step but the last leads to a single node by its position.
    pub(super) fn view<'e>(&mut self, plan: &Plan, env: &'e Env) -> Option<View<'e>> {
        // Looking at the rows in place is no slower than checking a remembered value.
        let plan = if let Op::Memo(.., path) = &plan.op { &**path } else { plan };
        let Op::Path(base, steps) = &plan.op else { return None };
        let focus = || env.focus.as_ref().and_then(|focus| focus.item.as_node());
        let (tree, mut pre) = match base.as_ref().map(|base| &base.op) {
            None | Some(Op::ContextItem) => focus().map(|node| (&node.tree, node.pre))?,
            Some(Op::Local(slot)) => match &env.slots[*slot] {
                Sequence::One(Item::Node(node)) => (&node.tree, node.pre),
                _ => return None,
            },
            Some(Op::Root) => {
                let node = focus()?;
                if node.tree.kind(0) != NodeKind::Document {
                    return None;
                }
                (&node.tree, 0)
            }
            _ => return None,
        };
        let (last, before) = steps.split_last()?;
        for step in before {
            let Step::Route(route, predicates) = step else { return None };
            if predicates.is_empty() {
                return None;
            }
            let range = self.ranked(route, predicates, tree, pre)?;
            if range.is_empty() {
                return Some(View { tree, id: route.id, range: 0..0 });
            }
            pre = self.routes[route.id].rows[range.start];
        }
        let Step::Route(route, predicates) = last else { return None };
        let range = self.ranked(route, predicates, tree, pre)?;
        Some(View { tree, id: route.id, range })
    }

    /// The slice of a route's rows below a node, reduced to one row by at most one positional predicate. `None` for
    /// other predicates.
    fn ranked(&mut self, route: &Route, predicates: &[Predicate], tree: &Arc<Tree>, pre: u32) -> Option<Range<usize>> {
        let rank = |range: Range<usize>| match predicates {
            [Predicate::Position(n)] => {
                let place = place_of(*n).filter(|index| *index < range.len());
                place.map_or(0..0, |index| range.start + index..range.start + index + 1)
            }
            [Predicate::Last] if !range.is_empty() => range.end - 1..range.end,
            _ => range,
        };
        match predicates {
            [] | [Predicate::Position(_) | Predicate::Last] => self.along(route, tree, pre).map(rank),
            _ => None,
        }
    }

    /// Evaluates a step of a path that is a route.
    pub(super) fn route_step(
        &mut self,
        input: &Sequence,
        route: &Route,
        predicates: &[Predicate],
        code: &'static str,
        env: &mut Env,
    ) -> Result<Sequence> {
        self.charge(1)?;
        match input {
            Sequence::One(Item::Node(node)) => {
                if let Some(range) = self.along(route, &node.tree, node.pre) {
                    let rows = self.routes[route.id].rows.clone();
                    if predicates.is_empty() {
                        return Ok(slice(&node.tree, rows, range));
                    }
                    if let [Predicate::Lookup { route: key, value, condition }] = predicates
                        && let Op::Const(_) = value.op
                        && self.seeks(route.id, &node.tree, (key, value, condition), env)
                    {
                        return Ok(self.sought(route.id, &node.tree, range));
                    }
                    let paths = self.routes[route.id].paths.clone();
                    let rows = self.select(&node.tree, &paths, &rows[range], predicates, env)?;
                    return Ok(Sequence::nodes(&node.tree, &rows));
                }
            }
            Sequence::Nodes(tree, rows) => {
                if let Some(summary) = self.summary(tree) {
                    let path = summary.path_of(rows[0]);
                    let whole = Arc::ptr_eq(summary.rows(path), rows);
                    if whole && predicates.iter().all(is_condition) {
                        // Every node on the path is a context node, so every row on the target paths is reached.
                        let paths = targets(summary, tree, &[path], &route.steps);
                        let rows = summary.merged(&paths);
                        if predicates.is_empty() {
                            let range = 0..rows.len();
                            return Ok(slice(tree, rows, range));
                        }
                        let rows = self.select(tree, &paths, &rows, predicates, env)?;
                        return Ok(Sequence::nodes(tree, &rows));
                    }
                }
            }
            _ => {}
        }
        let mut found: Vec<Run> = Vec::new();
        for (tree, rows) in context_runs(input, code)? {
            if self.summary(&tree).is_none() {
                let input = Sequence::nodes(&tree, &rows);
                found.extend(runs(&self.steps_one_by_one(&input, route, predicates, code, env)?, code)?);
                continue;
            }
            self.charge(rows.len())?;
            let mut result = Vec::new();
            for pre in rows {
                let Some(range) = self.along(route, &tree, pre) else { continue };
                let reached = self.routes[route.id].rows.clone();
                let before = result.len();
                if predicates.is_empty() {
                    self.hold(4 * range.len() as u64)?;
                    result.extend_from_slice(&reached[range]);
                } else {
                    let paths = self.routes[route.id].paths.clone();
                    result.extend(self.select(&tree, &paths, &reached[range], predicates, env)?);
                    self.hold(4 * (result.len() - before) as u64)?;
                }
            }
            found.push((tree, result));
        }
        Ok(in_document_order(found))
    }

    /// Whether all rows with a constant value are known. They are looked up together after enough single lookups.
    fn seeks(&mut self, id: usize, tree: &Arc<Tree>, lookup: (&Route, &Plan, &Plan), env: &mut Env) -> bool {
        let state = &mut self.routes[id];
        if state.sought.is_some() {
            return true;
        }
        state.looked_up += 1;
        if state.looked_up == worth_building(state.from.len()) && state.rows.len() >= MAPPED_FROM {
            let (paths, rows, (key, value, condition)) = (state.paths.clone(), state.rows.clone(), lookup);
            let found = self.by_value(tree, &paths, &rows, key, value, condition, env);
            if let Some(found) = found.filter(|found| self.retain_for(id, size_of_val(&found[..])).is_some()) {
                self.routes[id].sought = Some(found.into());
            }
        }
        self.routes[id].sought.is_some()
    }

    /// The rows with the constant value in a slice of the route's rows.
    fn sought(&self, id: usize, tree: &Arc<Tree>, range: Range<usize>) -> Sequence {
        let state = &self.routes[id];
        let (Some(all), [first, .., last] | [first @ last]) = (&state.sought, &state.rows[range]) else {
            return Sequence::Empty;
        };
        let from = all.partition_point(|row| row < first);
        let count = all[from..].partition_point(|row| row <= last);
        Sequence::nodes(tree, &all[from..from + count])
    }

    /// Does the same as [`Self::route_step`] for a tree without a summary.
    fn steps_one_by_one(
        &mut self,
        input: &Sequence,
        route: &Route,
        predicates: &[Predicate],
        code: &'static str,
        env: &mut Env,
    ) -> Result<Sequence> {
        let mut current = input.clone();
        let last = route.steps.len() - 1;
        for (index, (axis, test)) in route.steps.iter().enumerate() {
            let predicates = if index == last { predicates } else { &[] };
            current = self.axis_step(&current, *axis, test, predicates, code, env)?;
            if current.is_empty() {
                break;
            }
        }
        Ok(current)
    }

    /// The rows that pass all predicates. `paths` are the paths that the rows are on.
    fn select(
        &mut self,
        tree: &Arc<Tree>,
        paths: &[PathId],
        rows: &[u32],
        predicates: &[Predicate],
        env: &mut Env,
    ) -> Result<Vec<u32>> {
        let mut rest = predicates;
        let held = self.dynamic.budget.held_bytes();
        let candidates = matches!(predicates, [Predicate::Condition(_) | Predicate::General(_), ..]);
        self.hold(if candidates { 4 * rows.len() as u64 } else { 0 })?;
        let mut kept: Vec<u32> = match predicates {
            [Predicate::Position(n), behind @ ..] => {
                rest = behind;
                place_of(*n).and_then(|index| rows.get(index)).copied().into_iter().collect()
            }
            [Predicate::Last, behind @ ..] => {
                rest = behind;
                rows.last().copied().into_iter().collect()
            }
            [Predicate::Lookup { route, value, condition }, behind @ ..] if !rows.is_empty() => {
                match self.by_value(tree, paths, rows, route, value, condition, env) {
                    Some(found) => {
                        rest = behind;
                        found
                    }
                    None => self.candidate_rows(tree, rows, predicates, env)?,
                }
            }
            _ => self.candidate_rows(tree, rows, predicates, env)?,
        };
        for predicate in rest {
            kept = match predicate {
                Predicate::Condition(plan) if Self::is_row_condition(plan) => {
                    self.charge(kept.len())?;
                    let how = self.comparison(&None);
                    let mut passed = Vec::new();
                    for row in kept {
                        let holds = self.row_holds(plan, tree, row, &how);
                        let place = |error: Box<Error>| error.at(plan.span.start, plan.span.end);
                        let placed = |error| if plan.span.end == 0 { error } else { place(error) };
                        let node = || Item::Node(Node { tree: tree.clone(), pre: row });
                        if holds.map_err(|error| placed(error).about(&node()))? {
                            passed.push(row);
                        }
                    }
                    passed
                }
                predicate => self.select_rows(tree, kept, predicate, env)?,
            };
        }
        self.dynamic.budget.shrink_to(held);
        Ok(kept)
    }

    /// The rows whose key has the value; `None` when the condition has to be evaluated for each row.
    #[allow(clippy::too_many_arguments, reason = "the parts of one predicate")]
    fn by_value(
        &mut self,
        tree: &Arc<Tree>,
        paths: &[PathId],
        rows: &[u32],
        route: &Route,
        value: &Plan,
        condition: &Plan,
        env: &mut Env,
    ) -> Option<Vec<u32>> {
        let summary = self.summary(tree)?;
        let values = self.eval(value, env).ok()?.atomize().ok()?;
        let is_text = |value: &Atomic| {
            matches!(value, Atomic::Untyped(_) | Atomic::JsonNumber(_) | Atomic::String(..) | Atomic::AnyUri(_))
        };
        if !values.iter().all(is_text) || matches!(condition.op, Op::ValueCompare(..)) && values.len() > 1 {
            return None;
        }
        self.charge(1).ok()?;
        // A JSON number equals other spellings of itself, and `null` does not equal the empty string.
        let has_json_number = values.iter().any(|value| value.as_json_number().is_some());
        if has_json_number || tree.has_json() {
            let keys = self.keys_at(route.id, tree, summary, targets(summary, tree, paths, &route.steps));
            let is_found = |value: &Atomic| match value.canonical_number() {
                Some(number) => keys.are_identified_by_text && value.as_text() == Some(&number),
                None => keys.are_identified_by_text || value.as_text().is_some_and(|text| !text.is_empty()),
            };
            if keys.has_structured || !values.iter().all(is_found) {
                return None;
            }
        }
        let mut found = Vec::new();
        if rows.len() < MAPPED_FROM {
            for &row in rows {
                let range = self.along(route, tree, row)?;
                let is_wanted = |key: &u32| {
                    let text = tree.string_value(*key);
                    values.iter().filter_map(Atomic::as_text).any(|value| value == text)
                };
                if self.routes[route.id].rows[range].iter().any(is_wanted) {
                    found.push(row);
                }
            }
            return Some(found);
        }
        let keys = targets(summary, tree, paths, &route.steps);
        self.retain_maps(route.id, tree, keys.iter().map(|path| summary.rows(*path).len()).sum())?;
        for path in keys {
            let map = summary.map(tree, path);
            for value in values.iter().filter_map(Atomic::as_text) {
                let owners = map.find(tree, value).filter_map(|key| tree.parent(key));
                found.extend(owners.filter(|owner| rows.binary_search(owner).is_ok()));
            }
        }
        found.sort_unstable();
        found.dedup();
        Some(found)
    }

    /// Examines the rows on these paths, unless that has just been done.
    fn keys_at(&mut self, id: usize, tree: &Tree, summary: &Summary, paths: Vec<PathId>) -> Keys {
        if let Some((serial, known, keys)) = &self.routes[id].examined
            && *serial == tree.serial()
            && *known == paths
        {
            return *keys;
        }
        let mut rows = paths.iter().map(|path| summary.rows(*path));
        let keys = Keys {
            has_structured: rows.clone().any(|rows| tree.has_structured(rows)),
            are_identified_by_text: rows.all(|rows| rows.iter().all(|row| tree.is_identified_by_text(*row))),
        };
        self.routes[id].examined = Some((tree.serial(), paths, keys));
        keys
    }

    /// Takes bytes for indexes of so many values, once for each tree; `None` when there is no memory for them.
    fn retain_maps(&mut self, id: usize, tree: &Arc<Tree>, values: usize) -> Option<()> {
        let state = &mut self.routes[id];
        if state.mapped.is_some_and(|(serial, _)| serial == tree.serial()) {
            return Some(());
        }
        let budget = &self.dynamic.budget;
        budget.release(state.mapped.take().map_or(0, |(_, bytes)| bytes));
        let bytes = MAPPED_VALUE_BYTES * values as u64;
        budget.retain(bytes).ok()?;
        state.mapped = Some((tree.serial(), bytes));
        Some(())
    }
}

fn slice(tree: &Arc<Tree>, rows: Arc<[u32]>, range: Range<usize>) -> Sequence {
    if range.len() > 1 && range.len() == rows.len() {
        return Sequence::Nodes(tree.clone(), rows);
    }
    Sequence::nodes(tree, &rows[range])
}

#[cfg(test)]
mod tests {
    use super::lower;

    #[test]
    fn places_are_found_from_any_hint() {
        let rows = [2, 4, 4, 9, 30, 31, 32, 100];
        for hint in 0..=rows.len() {
            for bound in 0..105 {
                assert_eq!(lower(&rows, hint, bound), rows.partition_point(|row| *row < bound), "{hint} {bound}");
            }
        }
    }
}
