//! Finds the conditions of a fragment that an index can check, so that documents without a matching value are skipped.
//!
//! ```text
//!  $documents//order[total > 1000]                                    total: numbers from 1000 on
//!  for $o in $documents//order where $o/@status = 'new' return $o     @status: the text "new"
//!  $documents//order[id = ('a', 'b') or id = 'c']                     id: one of three texts
//!  $documents/order[date >= xs:date('2026-01-01')]                    /order/date: dates from this one on
//!  $documents/order[dbxml:metadata('status') = 'paid']                metadata status: the text "paid"
//! ```
//!
//! Sound rather than complete: a condition is only reported if a document without a matching node adds nothing to the
//! result. Ranges of numbers are a little wider than the query says, so that rounding in the index does no harm.

use super::compared_values::Value;
use super::locality::inner;
use super::pragmas::is_without_indexes;
use super::prolog::Prolog;
use super::typed_values::ComparedAs;
use super::{Source, is_documents};
use crate::context::{DATABASE_NAMESPACE, FN_NAMESPACE, FULL_TEXT_NAMESPACE, SLEEPYCAT_NAMESPACE};
use crate::fulltext::{NeededWord, Search as TextSearch, needed_words, plain};
use crate::limits::{
    CONDITION_COPIES_BYTES_MAX, CONDITION_PARENTS_MAX, CONDITION_SEARCH_BYTES_MAX, CONDITION_VALUES_MAX,
};
use crate::syntax::ast::{
    Argument, Axis, AxisStep, BinaryOp, Clause, DeclarationKind, Expr, ExprKind, Name, NameTest, NodeTest, PathExpr,
    Qualifier, Sign,
};
use crate::syntax::parse_module;
use crate::syntax::{SELECT, parse_selection};
use phoenixmldb_xdm::atomic::Atomic;
use phoenixmldb_xdm::{QName, Str, ValueRange};
use std::cell::Cell;
use std::rc::Rc;

/// A document has to contain a node with this name and one of these values.
#[derive(Clone, PartialEq, Debug)]
pub struct Condition {
    /// Expanded name of the node.
    pub name: QName,
    /// Whether the node is an attribute; otherwise it is an element.
    pub is_attribute: bool,
    /// The elements around it, the nearest first, as far as the query names them one by one.
    pub parents: Vec<QName>,
    /// Whether these are all, up to the root of the document.
    pub is_rooted: bool,
    /// It is no node: the value is in the document's metadata, and the local name is its key.
    pub is_metadata: bool,
    /// What the value is compared as. Dates, times and booleans are numbers, see [`super::typed_values`].
    pub compared_as: ComparedAs,
    /// The node's value has to be in one of these ranges. There is at least one.
    pub values: Vec<ValueRange>,
}

impl Condition {
    /// Whether it compares a node with a number or a text, or asks only whether the node exists.
    #[must_use]
    pub fn is_untyped_node(&self) -> bool {
        !self.is_metadata && self.compared_as == ComparedAs::Untyped
    }

    /// Whether both compare the same nodes in the same way.
    fn is_like(&self, other: &Self) -> bool {
        let about = |of: &Self| (of.is_attribute, of.is_rooted, of.is_metadata, of.compared_as);
        self.name == other.name && self.parents == other.parents && about(self) == about(other)
    }
}

/// The conditions that all have to hold for a document, or the fragment finds nothing in it. `bound` has the values of
/// the fragment's external variables.
#[must_use]
pub fn conditions(fragment: &str, bound: &[(QName, Vec<Atomic>)]) -> Vec<Condition> {
    crate::stack::for_tree(|| find_conditions(fragment, bound))
}

fn find_conditions(fragment: &str, bound: &[(QName, Vec<Atomic>)]) -> Vec<Condition> {
    if is_without_indexes(fragment) {
        return Vec::new();
    }
    let Ok(module) = parse_module(fragment, None) else { return Vec::new() };
    let source = Source { text: fragment, module: &module, default_container: "" };
    let (Some(prolog), Some(body)) = (Prolog::of(&source), module.body()) else { return Vec::new() };
    let mut body = inner(body);
    // Partial results for the coordinator. Without a matching document they add nothing to its result.
    if let ExprKind::SquareArray(columns) = &body.kind
        && let [only, _] = columns.as_slice()
    {
        body = only;
    }
    let mut search = Search { source: &source, prolog, bound, found: Vec::new(), copied_bytes: Cell::new(0) };
    let mut scope = Scope::default();
    for declared in &module.prolog {
        if let DeclarationKind::Variable(variable) = &declared.kind
            && !variable.external
        {
            let value = variable.value.as_ref().filter(|_| variable.declared_type.is_none());
            let values = value.and_then(|value| search.values(value, &scope));
            scope.variables.push((&variable.name, values.map_or(Bound::Other, |values| Bound::Values(values.into()))));
        }
    }
    search.results(source.aggregate(body).map_or(body, |(_, over, _)| over), &scope);
    search.found
}

/// Nodes of the document, or a value of its metadata.
#[derive(Clone, Default)]
struct DocumentNodes {
    /// Their name, if it is known, and whether they are attributes.
    name: Option<(QName, bool)>,
    /// As in [`Condition`].
    parents: Vec<QName>,
    is_rooted: bool,
    is_metadata: bool,
    /// Whether there is never more than one of them at a time.
    is_one: bool,
}

impl DocumentNodes {
    /// The document node itself.
    fn documents() -> Self {
        Self { is_rooted: true, ..Self::default() }
    }

    /// The elements around the children of these nodes, and whether they are all.
    fn around_children(&self) -> (Vec<QName>, bool) {
        match &self.name {
            // Leaving out the outermost ancestors only weakens a condition.
            Some((name, _)) if self.parents.len() >= CONDITION_PARENTS_MAX => {
                ([std::slice::from_ref(name), &self.parents[..CONDITION_PARENTS_MAX - 1]].concat(), false)
            }
            Some((name, _)) => ([std::slice::from_ref(name), &self.parents].concat(), self.is_rooted),
            // The document node has no name, and is the only one without any that is rooted.
            None => (Vec::new(), self.is_rooted),
        }
    }
}

/// What a variable stands for.
#[derive(Clone)]
enum Bound {
    Nodes(DocumentNodes),
    /// Some of these values.
    Values(Rc<[Value]>),
    Other,
}

/// What variables and the context item stand for at a place in the fragment. The context is `None` when it may be anything but nodes
/// of the document.
#[derive(Clone, Default)]
struct Scope<'a> {
    variables: Vec<(&'a Name, Bound)>,
    context: Option<DocumentNodes>,
}

impl Scope<'_> {
    /// `None`: the query does not bind the variable itself.
    fn find(&self, name: &Name) -> Option<&Bound> {
        let (innermost, bound) = self.variables.iter().rev().find(|(known, _)| known.local == name.local)?;
        Some(if *innermost == name { bound } else { &Bound::Other })
    }
}

struct Search<'a> {
    source: &'a Source<'a>,
    prolog: Prolog<'a>,
    bound: &'a [(QName, Vec<Atomic>)],
    found: Vec<Condition>,
    /// The size of the values that were copied from variables so far.
    copied_bytes: Cell<usize>,
}

impl Search<'_> {
    /// Collects what has to be in a document for an expression to give any result.
    fn results(&mut self, expr: &Expr, scope: &Scope<'_>) {
        match &inner(expr).kind {
            ExprKind::SimpleMap(parts) => parts.iter().take(1).for_each(|first| self.results(first, scope)),
            ExprKind::Call { name, args } if name.qualifier == Qualifier::None && name.local == "distinct-values" => {
                if let [Argument::Expr(over)] = args.as_slice() {
                    self.results(over, scope);
                }
            }
            ExprKind::Flwor { clauses, .. } => self.tuples(clauses, scope.clone()),
            _ => drop(self.nodes(expr, scope, true)),
        }
    }

    /// Collects what has to be in a document for any tuple to pass through all clauses.
    fn tuples<'e>(&mut self, clauses: &'e [Clause], mut scope: Scope<'e>) {
        for clause in clauses {
            match clause {
                Clause::For(binding) => {
                    let mut bound = self.bound_to(&binding.input, &scope, !binding.allowing_empty);
                    if let Bound::Nodes(nodes) = &mut bound {
                        nodes.is_one = true;
                    }
                    scope.variables.push((&binding.variable, bound));
                    scope.variables.extend(binding.position.iter().map(|position| (position, Bound::Other)));
                }
                Clause::Let(binding) => {
                    let bound = self.bound_to(&binding.value, &scope, false);
                    scope.variables.push((&binding.variable, bound));
                }
                Clause::Where(condition) => self.require(condition, &scope),
                Clause::OrderBy { .. } => {}
                Clause::GroupBy(_) | Clause::Count(_) | Clause::Window(_) => return,
            }
        }
    }

    /// The nodes of the document that an expression gives; `None` when it may give anything else. With `some`, the
    /// fragment finds nothing unless there is such a node, so that conditions in its predicates are collected.
    fn nodes(&mut self, expr: &Expr, scope: &Scope<'_>, some: bool) -> Option<DocumentNodes> {
        match &expr.kind {
            ExprKind::ContextItem => scope.context.clone(),
            ExprKind::Variable(name) if is_documents(name) => Some(DocumentNodes::documents()),
            ExprKind::Call { name, args } => self.metadata(name, args, scope),
            ExprKind::Variable(name) => match scope.find(name)? {
                Bound::Nodes(nodes) => Some(nodes.clone()),
                Bound::Values(_) | Bound::Other => None,
            },
            ExprKind::Step(step) => {
                let from = scope.context.clone()?;
                self.step(step, (&from, false), scope, some)
            }
            ExprKind::Filter { base, predicates } => {
                let at = self.nodes(base, scope, some)?;
                self.predicates(predicates, &at, scope, some);
                Some(at)
            }
            ExprKind::Path(PathExpr { absolute, steps }) => {
                let (mut at, rest) = match steps.split_first() {
                    Some((first, rest)) if !absolute => (self.nodes(&first.expr, scope, some)?, rest),
                    _ => (scope.context.as_ref().map(|_| DocumentNodes::documents())?, steps.as_slice()),
                };
                for step in rest {
                    let descends = step.descend;
                    let ExprKind::Step(step) = &step.expr.kind else { return None };
                    at = self.step(step, (&at, descends), scope, some)?;
                }
                Some(at)
            }
            _ => None,
        }
    }

    /// The nodes that a step gives, from other nodes or, if it `descends`, from all inside them. `None`: metadata has none.
    fn step(
        &mut self,
        step: &AxisStep,
        (from, descends): (&DocumentNodes, bool),
        scope: &Scope<'_>,
        some: bool,
    ) -> Option<DocumentNodes> {
        if from.is_metadata {
            return None;
        }
        let is_attribute = step.axis == Axis::Attribute;
        let default = if is_attribute { "" } else { self.prolog.default_element() };
        let name = match &step.test {
            NodeTest::Name(NameTest::Name(name)) => self.prolog.uri(name, default).map(|uri| (uri, name.local.clone())),
            _ => None,
        };
        let name = name.map(|(uri, local)| (QName::new("", Str::from(uri), local), is_attribute));
        // Of a node without a known name, nothing is known about where it is.
        let is_child = matches!(step.axis, Axis::Child | Axis::Attribute) && !descends && name.is_some();
        let (parents, is_rooted) = if is_child { from.around_children() } else { (Vec::new(), false) };
        let is_one = from.is_one && is_child && is_attribute;
        let at = DocumentNodes { name, parents, is_rooted, is_metadata: false, is_one };
        self.predicates(&step.predicates, &at, scope, some);
        Some(at)
    }

    /// The value of a call of `dbxml:metadata` with a fixed key, for the document that is looked at.
    fn metadata(&mut self, name: &Name, args: &[Argument], scope: &Scope<'_>) -> Option<DocumentNodes> {
        let function = self.source.function(name)?;
        let is_ours = match &*function.local {
            "metadata" => [DATABASE_NAMESPACE, SLEEPYCAT_NAMESPACE].contains(&&*function.uri),
            "doc-metadata" => *function.uri == *FN_NAMESPACE,
            _ => false,
        };
        let key = match args {
            [Argument::Expr(key)] if is_ours && scope.context.is_some() => key,
            [Argument::Expr(node), Argument::Expr(key)] if is_ours && scope.context.is_some() => {
                // Another expression may give several nodes, which is an error that the query has to raise.
                matches!(node.kind, ExprKind::ContextItem).then_some(key)?
            }
            _ => return None,
        };
        let ExprKind::String(key) = &key.kind else { return None };
        // The database's own facts are no metadata that users keep.
        let name = (!key.starts_with("dbxml:")).then(|| (QName::local(key.clone()), false))?;
        Some(DocumentNodes { name: Some(name), is_metadata: true, ..DocumentNodes::default() })
    }

    fn predicates(&mut self, predicates: &[Expr], at: &DocumentNodes, scope: &Scope<'_>, some: bool) {
        let one = DocumentNodes { is_one: true, ..at.clone() };
        let scope = Scope { context: Some(one), ..scope.clone() };
        predicates.iter().filter(|_| some).for_each(|predicate| self.require(predicate, &scope));
    }

    /// Collects what has to be in a document for a condition to hold.
    fn require(&mut self, condition: &Expr, scope: &Scope<'_>) {
        use BinaryOp::{GeneralEq, GeneralGe, GeneralGt, GeneralLe, GeneralLt};
        use BinaryOp::{ValueEq, ValueGe, ValueGt, ValueLe, ValueLt};
        match &condition.kind {
            ExprKind::And(parts) => parts.iter().for_each(|part| self.require(part, scope)),
            ExprKind::Or(parts) => self.require_one(parts, scope),
            ExprKind::Binary(op, left, right) => {
                // Each operator, and what it is with its sides exchanged. Whether a bound belongs to the range makes no difference here.
                let (op, exchanged, is_general) = match op {
                    GeneralEq => (GeneralEq, GeneralEq, true),
                    GeneralLt | GeneralLe => (GeneralLt, GeneralGt, true),
                    GeneralGt | GeneralGe => (GeneralGt, GeneralLt, true),
                    ValueEq => (GeneralEq, GeneralEq, false),
                    ValueLt | ValueLe => (GeneralLt, GeneralGt, false),
                    ValueGt | ValueGe => (GeneralGt, GeneralLt, false),
                    _ => return,
                };
                for (nodes, op, value) in [(left, op, right), (right, exchanged, left)] {
                    let Some(nodes) = self.nodes(nodes, scope, true) else { continue };
                    let Some(values) = self.values(value, scope) else { continue };
                    // `eq` and the like raise an error for several nodes, and for a number beside a node.
                    if is_general || nodes.is_one && matches!(values[..], [Value::Text(_)]) {
                        let (types, ranges): (Vec<_>, _) = values.into_iter().map(|value| value.range(op)).unzip();
                        if let [compared_as, others @ ..] = types.as_slice()
                            && others.iter().all(|other| other == compared_as)
                        {
                            self.add(nodes, *compared_as, ranges);
                        }
                    }
                }
            }
            ExprKind::Call { name, args } if self.is_search(name) => {
                self.search(name, args, scope);
            }
            // Nodes as a condition: at least one has to exist.
            _ => {
                if let Some(nodes) = self.nodes(condition, scope, true) {
                    self.add(nodes, ComparedAs::Untyped, vec![ValueRange::Texts(None, None)]);
                }
            }
        }
    }

    /// Collects what has to be in a document for one of these conditions to hold: what all of them ask of the same nodes.
    fn require_one(&mut self, alternatives: &[Expr], scope: &Scope<'_>) {
        let before = self.found.len();
        let mut each = alternatives.iter().map(|alternative| {
            self.require(alternative, scope);
            self.found.split_off(before)
        });
        let mut common = each.next().unwrap_or_default();
        for others in each {
            common.retain_mut(|condition| {
                let Some(other) = others.iter().find(|other| other.is_like(condition)) else { return false };
                condition.values.extend(other.values.iter().cloned());
                condition.values.len() <= CONDITION_VALUES_MAX
            });
        }
        self.found.extend(common);
    }

    fn is_search(&self, name: &Name) -> bool {
        let is_ours = |name: QName| *name.uri == *FULL_TEXT_NAMESPACE && [SELECT, "contains"].contains(&&*name.local);
        self.source.function(name).is_some_and(is_ours)
    }

    /// Collects the words that a document has to have for a full-text search to find something. `None`: they are not known, or the
    /// search is an error that the query has to raise.
    fn search(&mut self, name: &Name, args: &[Argument], scope: &Scope<'_>) -> Option<()> {
        let [Argument::Expr(searched), Argument::Expr(search), texts @ ..] = args else { return None };
        let nodes = self.nodes(searched, scope, true)?;
        let ExprKind::String(search) = &search.kind else { return None };
        if search.len() > CONDITION_SEARCH_BYTES_MAX {
            return None;
        }
        let (selection, values): (_, Vec<Vec<String>>) = match &*name.local {
            SELECT => {
                let text = |text: &Argument| match text {
                    // Of several texts, a variable may stand for only some.
                    Argument::Expr(text) => match self.values(text, scope)?.as_slice() {
                        [Value::Text(text)] => Some(vec![text.clone()]),
                        _ => None,
                    },
                    Argument::Placeholder(_) => None,
                };
                (parse_selection(search).ok()?, texts.iter().map(text).collect::<Option<_>>()?)
            }
            _ => plain::parse(search).ok()?,
        };
        if values.iter().flatten().map(String::len).sum::<usize>() > CONDITION_SEARCH_BYTES_MAX {
            return None;
        }
        TextSearch::new(&selection, &values).ok()?;
        let room = CONDITION_VALUES_MAX.saturating_sub(self.found.len());
        for word in needed_words(&selection, &values).into_iter().take(room) {
            let only = |word: String| ValueRange::Texts(Some(word.clone()), Some(word));
            let (compared_as, values) = match word {
                NeededWord::Word(word) => (ComparedAs::Word, only(word)),
                NeededWord::Stem(language, stem) => (ComparedAs::Stem(language), only(stem)),
                NeededWord::Prefix(prefix) => {
                    let last = format!("{prefix}{}", char::MAX);
                    (ComparedAs::Word, ValueRange::Texts(Some(prefix), Some(last)))
                }
            };
            self.add(nodes.clone(), compared_as, vec![values]);
        }
        Some(())
    }

    fn add(&mut self, nodes: DocumentNodes, compared_as: ComparedAs, values: Vec<ValueRange>) {
        let DocumentNodes { name, parents, is_rooted, is_metadata, .. } = nodes;
        if let Some((name, is_attribute)) = name {
            self.found.push(Condition { name, is_attribute, parents, is_rooted, is_metadata, compared_as, values });
        }
    }

    /// The values that an expression may stand for: literals, and variables that are bound to such.
    fn values(&self, expr: &Expr, scope: &Scope<'_>) -> Option<Vec<Value>> {
        let all = match &expr.kind {
            ExprKind::Sequence(parts) => {
                parts.iter().map(|part| self.values(part, scope)).collect::<Option<Vec<_>>>()?.concat()
            }
            ExprKind::Unary(sign, inside) => match (self.values(inside, scope)?.as_slice(), sign) {
                ([Value::Number(number)], Sign::Minus) => vec![Value::Number(-number)],
                ([Value::Number(number)], Sign::Plus) => vec![Value::Number(*number)],
                _ => return None,
            },
            ExprKind::Variable(_) if self.copied_bytes.get() > CONDITION_COPIES_BYTES_MAX => return None,
            ExprKind::Variable(name) => match scope.find(name) {
                Some(Bound::Values(values)) => self.counted(values.to_vec()),
                Some(Bound::Nodes(_) | Bound::Other) => return None,
                None => {
                    let (values, is_typed) = self.prolog.external_values(name, self.bound)?;
                    self.counted(values.iter().map(|value| Value::of_atomic(value, is_typed)).collect::<Option<_>>()?)
                }
            },
            _ => vec![Value::of_literal(self.source, expr)?],
        };
        Some(all).filter(|all| (1..=CONDITION_VALUES_MAX).contains(&all.len()))
    }

    fn counted(&self, copy: Vec<Value>) -> Vec<Value> {
        let text_bytes: usize =
            copy.iter().map(|value| if let Value::Text(text) = value { text.len() } else { 0 }).sum();
        self.copied_bytes.set(self.copied_bytes.get() + size_of_val(copy.as_slice()) + text_bytes);
        copy
    }

    /// What a variable stands for that is bound to an expression, or to each of its items. `some` is as for [`Self::nodes`].
    fn bound_to(&mut self, expr: &Expr, scope: &Scope<'_>, some: bool) -> Bound {
        match self.nodes(expr, scope, some) {
            Some(nodes) => Bound::Nodes(nodes),
            None => self.values(expr, scope).map_or(Bound::Other, |values| Bound::Values(values.into())),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Conditions as `name from..to`.
    fn found(query: &str) -> Vec<String> {
        let fragment = query.replace("$D", "$Q{urn:phoenixmldb:fragment}documents");
        let bound = [("n", Atomic::integer(5)), ("s", Atomic::string("x"))];
        let bound = bound.map(|(name, value)| (QName::local(Str::from(name)), vec![value]));
        let list = (QName::local("list"), vec![Atomic::integer(1), Atomic::integer(2)]);
        let bound = [&bound[..], &[list]].concat();
        let shown = |condition: Condition| {
            let range = |range: ValueRange| match range {
                ValueRange::Numbers(from, to) => format!("{}..{}", from as f32, to as f32),
                ValueRange::Texts(from, to) => format!("{:?}..{:?}", from.unwrap_or_default(), to.unwrap_or_default()),
            };
            let values = condition.values.into_iter().map(range).collect::<Vec<_>>().join("|");
            let at = if condition.is_attribute { "@" } else { "" };
            let uri = if condition.name.uri.is_empty() { String::new() } else { format!("{}:", condition.name.uri) };
            let compared = match condition.compared_as {
                ComparedAs::Untyped => String::new(),
                typed => format!(" as {typed:?}"),
            };
            let at = if condition.is_metadata { "metadata " } else { at };
            format!("{at}{uri}{} {values}{compared}", condition.name.local)
        };
        conditions(&fragment, &bound).into_iter().map(shown).collect()
    }

    #[test]
    fn comparisons_become_index_conditions() {
        for (query, expected) in [
            ("$D//order[total > 1000]", "total 1000..inf"),
            ("$D/order[1000 >= total]/id", "total -inf..1000"),
            ("for $o in $D//order where $o/total = -2.5 return $o", "total -2.5..-2.5"),
            ("count($D//order[@status = 'new'])", "@status \"new\"..\"new\""),
            ("sum($D//order[.//price < 1e3]/total, ())", "price -inf..1000"),
            ("for $o in $D//order let $t := $o/total where $t > 5 order by $t return [($t), ($o)]", "total 5..inf"),
            ("for $o in $D//order, $i in $o/item[@n = 'a'] return $i", "@n \"a\"..\"a\""),
            ("$D//v[. >= '']", "v \"\"..\"\""),
            ("$D//v[. ge 'a' and @n eq 'x']", "v \"a\"..\"\", @n \"x\"..\"x\""),
            ("for $o in $D//order where 'x' eq $o/@n return $o", "@n \"x\"..\"x\""),
            ("$D//order[discount]", "discount \"\"..\"\""),
            ("$D//a[b > 1 and c = 'x'] ! string(.)", "b 1..inf, c \"x\"..\"x\""),
            ("declare variable $n external; $D//a[b = $n]", "b 5..5"),
            ("declare variable $s external; $D//a[b = $s]", "b \"x\"..\"x\""),
            ("declare default element namespace 'u'; $D//a[b = 1 and @c = 1]", "u:b 1..1, @c 1..1"),
            ("declare namespace p = 'u'; $D//a[p:b/@p:c = 1]", "@u:c 1..1"),
            ("$D//a[b = (1, 3)]", "b 1..1|3..3"),
            ("declare variable $list external; $D//a[b = $list]", "b 1..1|2..2"),
            ("$D//a[b = 1 and c = 2 or b > 5 or b = (2, 'x')]", "b 1..1|5..inf|2..2|\"x\"..\"x\""),
            ("declare variable $least := 7; $D//a[b >= $least]", "b 7..inf"),
            ("let $x := 2 for $a in $D//a where $a/b = -$x return $a", "b -2..-2"),
            ("for $x in (1, 2), $a in $D//a[b = $x] return $a", "b 1..1|2..2"),
            ("$D//a[b = true()]", "b 1..1 as Boolean"),
            ("$D//a[b >= xs:date('1970-01-02Z')]", "b 35999..inf as Date"),
            ("$D//a[xs:dateTime('1970-01-01T00:00:00Z') > b]", "b -inf..50401 as DateTime"),
            (
                "$D//a[note contains text 'Big Red' ftand ftnot 'blue']",
                "note \"big\"..\"big\" as Word, note \"red\"..\"red\" as Word",
            ),
            (
                "declare variable $s external; $D//note[. contains text {$s} using stemming]",
                "note \"x\"..\"x\" as Stem(Language(\"en\"))",
            ),
            ("$D//a[ft:contains(note, 'wire* OR x')]", ""),
            ("$D//a[ft:contains(note, 'red')]", "note \"red\"..\"red\" as Word"),
            ("$D/a[dbxml:metadata('s') = 'x']", "metadata s \"x\"..\"x\""),
            ("$D/a[dbxml:metadata(., 's') = 5]", "metadata s 5..5"),
        ] {
            assert_eq!(found(query).join(", "), expected, "{query}");
        }
    }

    /// The elements around the node of the first condition, the outermost first.
    #[test]
    fn a_condition_knows_where_its_node_is() {
        for (query, expected) in [
            ("$D/order/line[price > 1]", "/order/line/price"),
            ("$D//line[price > 1]", "line/price"),
            ("$D/order[.//line/price > 1]", "line/price"),
            ("$D/order[line//price > 1]", "price"),
            ("$D/order/*[price > 1]", "price"),
            ("for $o in $D/order, $l in $o/line where $l/@no = 1 return $l", "/order/line/no"),
            ("$D//order[/order/id = 1]", "/order/id"),
            ("$D//b[../c = 1]", "c"),
        ] {
            let fragment = query.replace("$D", "$Q{urn:phoenixmldb:fragment}documents");
            let first = conditions(&fragment, &[]).into_iter().next().unwrap();
            let names = first.parents.iter().rev().chain([&first.name]).map(|name| name.local.to_string());
            let path = names.collect::<Vec<_>>().join("/");
            assert_eq!(if first.is_rooted { format!("/{path}") } else { path }, expected, "{query}");
        }
    }

    #[test]
    fn a_comment_turns_indexes_off() {
        for comment in ["(: pragma no-index :)", "(:pragma\n no-index:)"] {
            assert_eq!(found(&format!("{comment} $D//a[b = 1]")), Vec::<String>::new());
        }
        assert_eq!(found("(: no pragma no-index :) $D//a[b = 1]"), ["b 1..1"]);
        let query = "(: pragma no-index :) let $n := count(collection('c')//a[b = 1]) return $n * 2";
        let module = parse_module(query, None).unwrap();
        let plan = crate::distribute::split(&Source { text: query, module: &module, default_container: "" });
        assert!(is_without_indexes(&plan.fragment().unwrap().text), "{plan:?}");
    }

    #[test]
    fn optional_nodes_are_no_index_condition() {
        for query in [
            "$D//a[not(b = 1)]",
            "$D//a[b = 1 or c]",
            "$D//a[b = 1 or c/b = 1]",
            "$D//a[b = (1, c)]",
            "$D//a[b = (1, true())]",
            "$D//a[@b eq ('x', 'y')]",
            "let $x := 1 for $a in $D//a let $x := $a/c return $a[b = $x]",
            "declare variable $x := 1; for $a in $D//a, $x in $a/@* where $a/b = $x return $a",
            "$D//a[b != 1]",
            "$D//a[b eq 'x']",
            "$D//a[@b eq 1]",
            "for $a in $D//a let $b := $a/b where $b/@c eq 'x' return $a",
            "$D//a/(if (b = 1) then 1 else 2)",
            "for $a in $D//a return $a/b = 1",
            "for $a in $D//a, $b allowing empty in $a/b[c = 1] return $a",
            "for $a in $D//a let $x := <b>1</b> where $x = 1 return $a",
            "for $a in $D//a let $a := <a><b>1</b></a> where $a/b = 1 return $a",
            "declare variable $x := <a><b>1</b></a>; $D//a[$x/b = 1]",
            "declare default collation 'http://www.w3.org/2005/xpath-functions/collation/html-ascii-case-insensitive'; $D//a[b = 'x']",
            "for $a in $D//a return <c xmlns='u'>{ $a[b = 1] }</c>",
            "count($D)",
            "$D//a[b/text() = 1]",
            "$D//a[2]",
            "$D//a[dbxml:metadata('dbxml:size') > 5]",
            "$D//a[dbxml:metadata('s')/b = 5]",
            "$D//a[b = xs:date(c)]",
        ] {
            assert_eq!(found(query), Vec::<String>::new(), "{query}");
        }
    }

    #[test]
    fn a_variable_is_not_copied_without_limit() {
        let query = |references: usize| {
            let all = vec!["$v"; references].join(", ");
            format!("declare variable $v := '{}'; $D/a[b = ({all})]", "x".repeat(100_000))
        };
        let has_value = |references: usize| found(&query(references)).iter().any(|condition| condition.contains("xxx"));
        assert!(has_value(2) && !has_value(900));
    }
}
