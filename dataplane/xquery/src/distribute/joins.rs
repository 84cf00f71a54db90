//! Joins on the shards: a query with more than one call of `collection`.
//!
//! ```text
//!  for $o in collection('orders')//order, $c in collection('customers')//customer where …
//!  for $o in $documents//order,           $c in $joined1//customer                where …
//! ```
//!
//! The first collection stays where it is, and every shard gets all documents of the others in variables. With those in place the
//! query is split like any other. Two documents of one container with equal shard keys are on one shard, so a join on the key needs no
//! documents of other shards.

use super::aggregates::{Aggregate, mentions};
use super::fragment::{Fragment, Splice};
use super::locality::inner;
use super::prolog::Prolog;
use super::shard_pruning::KeyPath;
use super::{FRAGMENT_NAMESPACE, Plan, Source, documents, split_rewritten};
use crate::limits::JOINED_CONTAINERS_MAX;
use crate::syntax::ast::{Axis, BinaryOp, Clause, Expr, ExprKind, ForBinding, NameTest, NodeTest, Span};
use crate::syntax::parse_module;
use crate::{NoResolver, Options, Query};
use phoenixmldb_xdm::QName;
use phoenixmldb_xdm::types::SequenceType;

/// What the local names of [`joined_variable`] begin with.
const JOINED: &str = "joined";

/// Name of the variable with the documents of a joined container; `place` counts from 0.
#[must_use]
pub fn joined_variable(place: usize) -> QName {
    QName::new("", FRAGMENT_NAMESPACE, format!("{JOINED}{}", place + 1))
}

/// All variables that a fragment may read.
#[must_use]
pub fn fragment_variables() -> Vec<QName> {
    [super::documents_variable()].into_iter().chain((0..JOINED_CONTAINERS_MAX).map(joined_variable)).collect()
}

/// Compiles the text of a fragment, which may read the [`fragment_variables`].
pub fn compile_fragment(text: &str) -> phoenixmldb_xdm::error::Result<Query> {
    let variables = fragment_variables().into_iter().map(|name| (name, SequenceType::ANY)).collect();
    Query::compile(text, &Options { variables, ..Options::default() }, &NoResolver)
}

/// How often a text has a variable with joined documents.
fn mentions_of_joined(text: &str) -> usize {
    text.matches(&format!("$Q{{{FRAGMENT_NAMESPACE}}}{JOINED}")).count()
}

/// The ways to run a query with several collections on the shards. The caller takes one in which the joined containers are the
/// smaller ones. `path_of` gives the path to the shard key of a container.
#[must_use]
pub fn join_plans<'p>(source: &Source<'_>, path_of: &dyn Fn(&str) -> Option<&'p KeyPath>) -> Vec<Plan> {
    // Most queries end here.
    if source.text.matches("collection").count() < 2 || source.text.contains(FRAGMENT_NAMESPACE) {
        return Vec::new();
    }
    crate::stack::for_tree(|| {
        let exchanged = source.with_sides_exchanged().and_then(|text| {
            let module = parse_module(&text, None).ok()?;
            Source { text: &text, module: &module, default_container: source.default_container }.join(&|_| None)
        });
        source.join(path_of).into_iter().chain(exchanged).collect()
    })
}

/// A query that runs a fragment for each of many documents, and gives an array for each: the document, and what was found there. So
/// the engine builds its table of the joined documents once for all of them. `None`: the fragment joins nothing.
#[must_use]
pub fn for_each_document(fragment: &str) -> Option<String> {
    if mentions_of_joined(fragment) == 0 {
        return None;
    }
    let (Span { start, end }, all) = (parse_module(fragment, None).ok()?.body()?.span, documents());
    let around = [
        (Span::new(start, start), format!(" (for {all} in {all} return [{all}, (")),
        (Span::new(end, end), ")])".to_owned()),
    ];
    Fragment::new("", fragment, &around).map(|wrapped| wrapped.text)
}

/// Lines for `explain` that say what the variables of a join hold.
pub(super) fn describe(fragment: &Fragment) -> String {
    let line = |(place, container): (usize, &String)| match *container == fragment.container {
        true => {
            format!(
                "\n{JOINED}{}: co-located documents of the same shard, because the join is on the shard key",
                place + 1
            )
        }
        false => {
            format!("\n{JOINED}{}: all documents of container {container}, broadcast once to each node", place + 1)
        }
    };
    fragment.joined.iter().enumerate().map(line).collect()
}

impl Source<'_> {
    /// The plan in which the first collection of the text stays on the shards.
    fn join<'p>(&self, path_of: &dyn Fn(&str) -> Option<&'p KeyPath>) -> Option<Plan> {
        let mut calls = Vec::new();
        self.collections(self.module.body()?, &mut calls);
        calls.sort_by_key(|(_, span)| span.start);
        let ((staying, _), others) = calls.split_first()?;
        let is_in_place = || others.len() == 1 && path_of(staying).is_some_and(|path| self.joins_on_key(path));
        if others.is_empty() || others.iter().any(|(container, _)| container == staying) && !is_in_place() {
            return None;
        }
        let (mut joined, mut splices): (Vec<String>, Vec<Splice>) = Default::default();
        for (container, span) in others {
            if !joined.contains(container) {
                joined.push(container.clone());
            }
            let place = joined.iter().position(|known| known == container)?;
            splices.push((*span, format!("${} ", joined_variable(place))));
        }
        let text = Fragment::new(staying, self.text, &splices).filter(|_| joined.len() <= JOINED_CONTAINERS_MAX)?.text;
        let module = parse_module(&text, None).ok()?;
        let mut plan =
            split_rewritten(&Source { text: &text, module: &module, default_container: self.default_container });
        let fragment = match &mut plan {
            // Only the shards have the joined documents.
            Plan::Partial(_, finish) if mentions_of_joined(&finish.text) > 0 || !finish.further.is_empty() => {
                return None;
            }
            Plan::Here(_) => return None,
            Plan::PerDocument(fragment)
            | Plan::Part(fragment, _)
            | Plan::Sorted(fragment, _)
            | Plan::Aggregate { fragment, .. }
            | Plan::Partial(fragment, _) => fragment,
        };
        fragment.joined = joined;
        (mentions_of_joined(&fragment.text) >= others.len()).then_some(plan)
    }

    /// Finds calls of `collection`. One that is not found stays in the text, and then the query is not split.
    fn collections(&self, expr: &Expr, found: &mut Vec<(String, Span)>) {
        match self.collection(expr) {
            Some(call) => found.push(call),
            // The query may catch the error of a container that cannot be read.
            None if matches!(expr.kind, ExprKind::TryCatch { .. }) => {}
            None => expr.operands().into_iter().for_each(|operand| self.collections(operand, found)),
        }
    }

    /// The FLWOR expression that the query consists of, perhaps inside a function, and its first two clauses, if they are `for`
    /// clauses that only go through their items.
    fn two_loops(&self) -> Option<(&ForBinding, &ForBinding, &[Clause])> {
        let body = inner(self.module.body()?);
        let over = self.aggregate_call(body).map_or(body, |(_, over)| inner(over));
        let ExprKind::Flwor { clauses, .. } = &over.kind else { return None };
        let [Clause::For(first), Clause::For(second), rest @ ..] = clauses.as_slice() else { return None };
        let is_plain =
            |bound: &ForBinding| bound.position.is_none() && !bound.allowing_empty && bound.declared_type.is_none();
        (is_plain(first) && is_plain(second) && first.variable.local != second.variable.local)
            .then_some((first, second, rest))
    }

    /// The query with its first two loops exchanged, if that changes only the order of what an aggregate goes through.
    fn with_sides_exchanged(&self) -> Option<String> {
        let (aggregate, _) = self.aggregate_call(inner(self.module.body()?))?;
        let (first, second, rest) = self.two_loops()?;
        let uses = |one: &ForBinding, other: &ForBinding| {
            mentions(self.text_of(one.input.span), std::slice::from_ref(&other.variable.local))
        };
        let ignores_order =
            rest.iter().all(|clause| matches!(clause, Clause::For(_) | Clause::Let(_) | Clause::Where(_)));
        if aggregate == Aggregate::Distinct || !ignores_order || uses(first, second) || uses(second, first) {
            return None;
        }
        let by = |place: &ForBinding, other: &ForBinding| {
            let (variable, input) = (self.text_of(other.variable.span), self.text_of(other.input.span));
            [(place.variable.span, variable.to_owned()), (place.input.span, format!("({input})"))]
        };
        Fragment::new("", self.text, &[by(first, second), by(second, first)].concat()).map(|exchanged| exchanged.text)
    }

    /// Whether the first two loops go through the collection, and the next clause wants equal shard keys of both.
    fn joins_on_key(&self, path: &KeyPath) -> bool {
        let is_joined = || {
            let ((first, second, rest), prolog) = (self.two_loops()?, Prolog::of(self)?);
            let Clause::Where(condition) = rest.first()? else { return None };
            let reaches_key = |side: &Expr, bound: &ForBinding| {
                let (collection, to_item) = steps(&bound.input);
                let (variable, to_key) = steps(side);
                self.collection(collection).is_some()
                    && matches!(&variable.kind, ExprKind::Variable(name) if is_same(name, &bound.variable))
                    && to_item
                        .zip(to_key)
                        .is_some_and(|(one, other)| is_key_path(&prolog, path, &[one, other].concat()))
            };
            let conditions = match &condition.kind {
                ExprKind::And(parts) => parts.as_slice(),
                _ => std::slice::from_ref(condition),
            };
            Some(conditions.iter().any(|condition| match &condition.kind {
                ExprKind::Binary(BinaryOp::GeneralEq | BinaryOp::ValueEq, left, right) => {
                    reaches_key(left, first) && reaches_key(right, second)
                        || reaches_key(left, second) && reaches_key(right, first)
                }
                _ => false,
            }))
        };
        is_joined().unwrap_or(false)
    }
}

fn is_same(one: &crate::syntax::ast::Name, other: &crate::syntax::ast::Name) -> bool {
    one.local == other.local && one.qualifier == other.qualifier
}

/// What a path begins with, and its other steps; `None` for those if one of them is `//`.
fn steps(expr: &Expr) -> (&Expr, Option<Vec<&Expr>>) {
    match &expr.kind {
        ExprKind::Path(path) if !path.absolute && !path.steps.is_empty() => {
            let rest = path.steps[1..].iter().map(|step| (!step.descend).then_some(&step.expr));
            (&path.steps[0].expr, rest.collect())
        }
        _ => (expr, Some(Vec::new())),
    }
}

/// Whether these steps lead from a document to its shard key.
fn is_key_path(prolog: &Prolog<'_>, path: &KeyPath, steps: &[&Expr]) -> bool {
    let elements = path.elements.iter().map(|name| (Axis::Child, name, prolog.default_element()));
    let wanted: Vec<_> = elements.chain(path.attribute.iter().map(|name| (Axis::Attribute, name, ""))).collect();
    let is_step = |(step, (axis, wanted, default)): (&&Expr, &(Axis, &QName, &str))| {
        let ExprKind::Step(step) = &step.kind else { return false };
        let NodeTest::Name(NameTest::Name(name)) = &step.test else { return false };
        step.axis == *axis && *name.local == *wanted.local && prolog.uri(name, default) == Some(&*wanted.uri)
    };
    steps.len() == wanted.len() && steps.iter().zip(&wanted).all(is_step)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Of each plan: the container that stays, and the joined ones. Container `k` has the shard key `/o/@key`.
    fn sides(query: &str) -> Vec<String> {
        let path = KeyPath { elements: vec![QName::local("o")], attribute: Some(QName::local("key")) };
        let module = parse_module(query, None).unwrap();
        let source = Source { text: query, module: &module, default_container: "" };
        let plans = join_plans(&source, &|container| (container == "k").then_some(&path));
        let sides = |fragment: &Fragment| {
            assert!(parse_module(&for_each_document(&fragment.text).unwrap(), None).is_ok(), "{}", fragment.text);
            format!("{} with {}", fragment.container, fragment.joined.join(" "))
        };
        plans.iter().filter_map(Plan::fragment).map(sides).collect()
    }

    #[test]
    fn the_first_collection_stays_on_the_shards() {
        for (query, expected) in [
            ("for $o in collection('o')/o, $c in collection('c')/c where $o/@c = $c/@id return $c", "o with c"),
            ("collection('o')/o[@c = collection('c')/c[@vip]/@id]", "o with c"),
            (
                "for $o in collection('o')/o return <o>{collection('c')/c[@id = $o/@c], collection('p'), collection('c')}</o>",
                "o with c p",
            ),
            ("for $o in collection('o')/o, $c in collection('c')return $c", "o with c"),
            ("for $o in collection('o')/o, $c in collection('c')/c order by $c/@n return $o", "o with c"),
            ("for $o in collection('o')/o, $c in collection('c')/c group by $n := $c/@n return count($o)", "o with c"),
            (
                "count(for $c in collection('c')/c, $o in collection('o')/o where $o/@c = $c/@id return 1)",
                "c with o, o with c",
            ),
            ("distinct-values(for $c in collection('c')/c, $o in collection('o')/o return $o/@n)", "c with o"),
            ("count(for $c in collection('c')/c, $o in collection('o')/o[@c = $c/@id] return 1)", "c with o"),
        ] {
            assert_eq!(sides(query).join(", "), expected, "{query}");
        }
    }

    #[test]
    fn a_container_is_joined_with_itself_only_on_its_shard_key() {
        let query = |container: &str, condition: &str| {
            sides(&format!(
                "for $a in collection('{container}')/o, $b in collection('{container}')/o where {condition} return $b"
            ))
        };
        for condition in ["$a/@key = $b/@key", "$a << $b and $b/@key eq $a/@key"] {
            assert_eq!(query("k", condition), ["k with k"], "{condition}");
            assert_eq!(query("other", condition), [""; 0], "{condition}");
        }
        for condition in [
            "$a/@key = $a/@key",
            "$a/@key = $b/@id",
            "$a/@key != $b/@key",
            "$a/@key = $b/@key or $a/x",
            "$a//@key = $b/@key",
        ] {
            assert_eq!(query("k", condition), [""; 0], "{condition}");
        }
    }

    #[test]
    fn what_the_coordinator_would_need_too_is_no_join_on_shards() {
        for query in [
            "count(collection('o')/o) + count(collection('c')/c)",
            "sum(collection('o')/o/@n, count(collection('c')))",
            "(collection('o')/o, collection('c')/c)",
            "for $o in collection('o')/o group by $k := $o/@c return collection('c')/c[@id = $k]",
            "for $o in collection('o')/o, $c in collection('c')/c return doc('x')",
            "for $o in collection('o')/o return try { collection('c') } catch * { 1 }",
            "for $o at $p in collection('o')/o, $c in collection('c')/c return $p",
            "collection('o')/o/collection('c')",
        ] {
            assert_eq!(sides(query), [""; 0], "{query}");
        }
    }
}
