//! What a document must contain to contribute to the result of a fragment. The values are not known yet:
//! `index_predicates.rs` computes them for each request.
//!
//! Soundness: a document that fails a requirement, none of whose waivers applies, adds no item to the result. It may
//! raise an error, which then goes unreported (XQuery 3.1 §2.3.4).

use super::combine::Combine;
use super::document_query::Compiled;
use super::independent::{Independent, ValueId};
use super::nodes::{Conversion, Items, Kind, Place, Scope, compares_codepoints, constant, standard_call};
use crate::compile::builtins;
use crate::compile::plan::{Clause, Op, Plan, Predicate, SetOp, Slot, Step, mirrored};
use crate::context::{FN_NAMESPACE, FULL_TEXT_NAMESPACE, MAP_NAMESPACE};
use crate::limits::{CONDITION_TESTS_MAX, CONDITIONS_MAX};
use crate::syntax::SELECT;
use phoenixmldb_xdm::QName;
use phoenixmldb_xdm::atomic::compare;
use phoenixmldb_xdm::names::XML_NAMESPACE;
use std::collections::HashMap;

/// How a test relates a node to its value.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Relation {
    /// `node = value` and the like.
    General(compare::Op),
    /// `node eq value` and the like.
    Value(compare::Op),
    /// The node is a key of a map, and the value has all its keys.
    Key,
    StartsWith,
    /// `fn:id`. The node is any ID attribute, and the value has lists of IDs.
    Id,
    /// `ft:contains`. The value is an array with the search.
    Search,
    /// `contains text`. The value is an array with the selection and its words.
    Selection,
}

/// A test of one node against an independent value.
#[derive(Debug)]
pub(super) struct Test {
    pub(super) relation: Relation,
    pub(super) value: ValueId,
    pub(super) conversion: Conversion,
    pub(super) has_default: bool,
    pub(super) is_string_value: bool,
    pub(super) may_be_json: bool,
    /// Whether strings are compared by codepoints.
    pub(super) by_codepoints: bool,
}

/// An independent condition that lifts a requirement, as in `$status = '' or @status = $status`.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Waiver {
    pub(super) condition: ValueId,
    /// The effective boolean value with which it does.
    pub(super) when: bool,
}

/// Some node at a place must pass all tests of one alternative.
#[derive(Clone, PartialEq, Debug)]
pub(super) struct Requirement {
    pub(super) place: Place,
    /// Indexes of tests. An alternative without tests asks only for a node.
    pub(super) alternatives: Vec<Vec<usize>>,
    pub(super) waivers: Vec<Waiver>,
    /// Set if it concerns a single node. Requirements with the same identity concern the same node.
    identity: Option<usize>,
}

impl Test {
    /// Whether it compares the only value of a node. Each item of a JSON array may pass another test.
    pub(super) const fn takes_one_value(&self) -> bool {
        !self.may_be_json || matches!(self.relation, Relation::Value(_)) && !self.is_string_value
    }
}

/// What follows from an outcome of an expression.
#[derive(Clone)]
enum Required {
    /// No document has this outcome.
    Impossible,
    All(Vec<Requirement>),
}

impl Default for Required {
    fn default() -> Self {
        Self::All(Vec::new())
    }
}

fn add_missing<T: PartialEq + Clone>(all: &mut Vec<T>, more: &[T]) {
    for item in more {
        if !all.contains(item) {
            all.push(item.clone());
        }
    }
}

impl Required {
    fn node(items: &Items, tests: Vec<usize>) -> Self {
        let identity = items.is_single.then_some(items.identity);
        let one = Requirement { place: items.place.clone(), alternatives: vec![tests], waivers: Vec::new(), identity };
        Self::All(items.place.name.is_some().then_some(one).into_iter().collect())
    }

    fn and(self, other: Self) -> Self {
        let (Self::All(mut all), Self::All(more)) = (self, other) else { return Self::Impossible };
        for new in more {
            let is_same_node = |known: &Requirement| {
                new.identity.is_some()
                    && (known.identity, &known.place, &known.waivers) == (new.identity, &new.place, &new.waivers)
                    && (known.alternatives.len(), new.alternatives.len()) == (1, 1)
            };
            match all.iter().position(is_same_node) {
                Some(at) => add_missing(&mut all[at].alternatives[0], &new.alternatives[0]),
                None if all.len() < CONDITIONS_MAX && !all.contains(&new) => all.push(new),
                None => {}
            }
        }
        Self::All(all)
    }

    /// Keeps what both require of nodes at the same place.
    fn or(self, other: Self) -> Self {
        let (mut all, others) = match (self, other) {
            (Self::Impossible, only) | (only, Self::Impossible) => return only,
            (Self::All(all), Self::All(others)) => (all, others),
        };
        all.retain_mut(|known| {
            let alike = others.iter().filter(|other| other.place == known.place);
            let Some(other) = alike.min_by_key(|other| other.alternatives.iter().any(Vec::is_empty)) else {
                return false;
            };
            known.place = std::mem::take(&mut known.place).union(&other.place);
            add_missing(&mut known.alternatives, &other.alternatives);
            add_missing(&mut known.waivers, &other.waivers);
            known.identity = known.identity.filter(|_| known.identity == other.identity);
            known.alternatives.len().max(known.waivers.len()) <= CONDITION_TESTS_MAX
        });
        Self::All(all)
    }

    fn unless(self, condition: ValueId, when: bool) -> Self {
        let Self::All(mut all) = self else { return Self::default() };
        all.iter_mut().for_each(|requirement| requirement.waivers.push(Waiver { condition, when }));
        all.retain(|requirement| requirement.waivers.len() <= CONDITION_TESTS_MAX);
        Self::All(all)
    }
}

/// What follows from each outcome of an expression.
#[derive(Clone, Default)]
struct Facts {
    /// It has an item.
    if_any: Required,
    /// Its effective boolean value is true.
    if_true: Required,
    if_false: Required,
}

impl Facts {
    fn of_items(if_any: Required) -> Self {
        Self { if_true: if_any.clone(), if_any, if_false: Required::default() }
    }

    fn of_test(if_true: Required) -> Self {
        Self { if_true, ..Self::default() }
    }

    /// The facts of a loop with this body, which is evaluated only if `required` holds.
    fn within(self, required: Required) -> Self {
        let if_any = required.clone().and(self.if_any);
        Self { if_any, if_true: required.and(self.if_true), if_false: Required::default() }
    }
}

/// The requirements of a fragment.
#[derive(Debug)]
pub(super) struct Requirements {
    pub(super) all: Vec<Requirement>,
    pub(super) tests: Vec<Test>,
    pub(super) values: Independent,
}

impl Requirements {
    /// With `is_partial` the body gives partial aggregates, to which a document without items contributes nothing.
    pub(super) fn of(compiled: &Compiled, is_partial: bool) -> Self {
        let mut search = Search {
            scope: Scope::new(compiled.documents),
            variables: HashMap::new(),
            tests: Vec::new(),
            values: Independent::new(&compiled.program),
        };
        let body = &compiled.program.body;
        let all = match if is_partial { search.contribution(body) } else { search.facts(body).if_any } {
            Required::All(all) => all,
            Required::Impossible => Vec::new(),
        };
        Self { all, tests: search.tests, values: search.values }
    }
}

struct Search {
    scope: Scope,
    variables: HashMap<Slot, Facts>,
    tests: Vec<Test>,
    values: Independent,
}

/// Functions whose result is empty if their first argument is.
const EMPTY_PRESERVING: [&str; 12] = [
    "avg",
    "data",
    "distinct-values",
    "head",
    "max",
    "min",
    "reverse",
    "subsequence",
    "tail",
    "tokenize",
    "unordered",
    "zero-or-one",
];

impl Search {
    /// What a document needs to change partial aggregates.
    fn contribution(&mut self, plan: &Plan) -> Required {
        match &plan.op {
            Op::SquareArray(columns) | Op::Sequence(columns) => {
                columns.iter().fold(Required::Impossible, |any, column| any.or(self.contribution(column)))
            }
            Op::Let(slot, _, value, body) => {
                self.bind(*slot, value);
                self.contribution(body)
            }
            _ => self.facts(Combine::of(plan).map_or(plan, |(_, operand)| operand)).if_any,
        }
    }

    fn bind(&mut self, slot: Slot, value: &Plan) {
        if !self.values.bind(slot, value, false) {
            let facts = self.facts(value);
            self.variables.insert(slot, facts);
            self.scope.bind(slot, value);
        }
    }

    fn facts(&mut self, plan: &Plan) -> Facts {
        match &plan.op {
            Op::Const(value) if value.is_empty() => Facts::of_items(Required::Impossible),
            Op::Const(value) if matches!(value.effective_boolean_value(), Ok(false)) => {
                Facts::of_test(Required::Impossible)
            }
            Op::Local(slot) => self.variables.get(slot).cloned().unwrap_or_default(),
            Op::Path(base, steps) => self.path(base.as_deref(), steps),
            Op::Filter(base, predicates) => {
                let if_any = self.facts(base).if_any;
                let items = self.scope.items(base);
                Facts::of_items(if_any.and(self.predicates(items.as_ref(), predicates)))
            }
            Op::SimpleMap(input, each) => {
                let if_any = self.facts(input).if_any;
                let items = self.scope.items(input);
                self.with_focus(items.as_ref(), |this| this.facts(each)).within(if_any)
            }
            Op::Let(slot, _, value, body) => {
                self.bind(*slot, value);
                self.facts(body)
            }
            Op::Flwor(clauses, result) => match self.tuples(clauses) {
                Ok(required) => self.facts(result).within(required),
                Err(required) => Facts::of_items(required),
            },
            Op::Quantified(false, clauses, condition) => {
                Facts::of_test(self.tuples(clauses).map(|all| all.and(self.truth(condition))).unwrap_or_default())
            }
            Op::If(condition, then, otherwise) => self.branches(condition, then, otherwise),
            Op::Sequence(parts) | Op::Set(SetOp::Union, parts) => {
                Facts::of_items(parts.iter().fold(Required::Impossible, |any, part| any.or(self.facts(part).if_any)))
            }
            Op::Set(_, parts) => Facts::of_items(self.facts(&parts[0]).if_any),
            Op::TreatAs(operand, wanted) if wanted.occurrence.accepts_none() => self.facts(operand),
            Op::Cast(operand, _, true, _) => Facts::of_items(self.facts(operand).if_any),
            Op::And(parts) => {
                Facts::of_test(parts.iter().fold(Required::default(), |all, part| all.and(self.truth(part))))
            }
            Op::Or(parts) => Facts::of_test(self.alternatives(parts)),
            Op::Boolean(operand) => Facts::of_test(self.truth(operand)),
            Op::Not(operand) => {
                let (if_false, if_true) = self.outcomes(operand);
                Facts { if_true, if_false, ..Facts::default() }
            }
            Op::Exists(operand, true) => Facts::of_test(self.presence(operand)),
            Op::Exists(operand, false) => Facts { if_false: self.presence(operand), ..Facts::default() },
            Op::GeneralCompare(op, left, right, collation) => {
                Facts::of_test(self.comparison(Relation::General, *op, [left, right], collation.is_none()))
            }
            Op::ValueCompare(op, left, right, collation) => {
                Facts::of_test(self.comparison(Relation::Value, *op, [left, right], collation.is_none()))
            }
            Op::CallBuiltin(..) => match standard_call(plan) {
                Some((name, [first, ..])) if EMPTY_PRESERVING.contains(&name) => {
                    Facts::of_items(self.facts(first).if_any)
                }
                Some(("id" | "element-with-id", [ids, node @ ..])) => {
                    Facts::of_items(self.identified(ids, node.first()).unwrap_or_default())
                }
                _ => Facts::of_test(self.call(plan).unwrap_or_default()),
            },
            _ => Facts::default(),
        }
    }

    /// What follows if a condition is true, and what follows if it is false.
    fn outcomes(&mut self, condition: &Plan) -> (Required, Required) {
        let facts = self.facts(condition);
        // The empty string and NaN are false, so a true value has a node behind it.
        let node = self.scope.items(condition).map(existence).unwrap_or_default();
        (facts.if_true.and(node), facts.if_false)
    }

    fn truth(&mut self, condition: &Plan) -> Required {
        self.outcomes(condition).0
    }

    /// What follows if an expression has an item, including that there is such a node.
    fn presence(&mut self, plan: &Plan) -> Required {
        let if_any = self.facts(plan).if_any;
        if_any.and(self.scope.items(plan).filter(|items| !items.has_default).map(existence).unwrap_or_default())
    }

    fn with_focus<T>(&mut self, items: Option<&Items>, inside: impl FnOnce(&mut Self) -> T) -> T {
        let one = items.map(|items| self.scope.one_of(items));
        let outer = std::mem::replace(&mut self.scope.focus, one);
        let found = inside(self);
        self.scope.focus = outer;
        found
    }

    fn predicates(&mut self, items: Option<&Items>, predicates: &[Predicate]) -> Required {
        self.with_focus(items, |this| {
            predicates.iter().fold(Required::default(), |all, predicate| match predicate {
                // A number that equals a position is not zero, so it is true as well.
                Predicate::Condition(condition) | Predicate::General(condition) => all.and(this.truth(condition)),
                _ => all,
            })
        })
    }

    fn path(&mut self, base: Option<&Plan>, steps: &[Step]) -> Facts {
        let mut facts = base.map(|base| self.facts(base)).unwrap_or_default();
        let mut items = self.scope.operand(base);
        for step in steps {
            let next = items.as_ref().and_then(|from| self.scope.step(from, step));
            let of_step = match step {
                Step::Axis { predicates, .. } => Facts::of_items(self.predicates(next.as_ref(), predicates)),
                Step::Each(each) => self.with_focus(items.as_ref(), |this| this.facts(each)),
                Step::Route(..) => Facts::default(),
            };
            facts = of_step.within(facts.if_any);
            items = next;
        }
        facts
    }

    /// What follows if a tuple passes all clauses. The error has what follows from the clauses before one that
    /// reorganizes the tuples.
    fn tuples(&mut self, clauses: &[Clause]) -> Result<Required, Required> {
        let mut all = Required::default();
        for clause in clauses {
            match clause {
                Clause::For { slot, allowing_empty: false, input, .. } if self.values.bind(*slot, input, true) => {}
                Clause::For { allowing_empty, input, .. } => {
                    if !allowing_empty {
                        all = all.and(self.facts(input).if_any);
                    }
                    self.scope.bind_clause(clause);
                }
                Clause::Let { slot, value, .. } => self.bind(*slot, value),
                Clause::Where(condition) => all = all.and(self.truth(condition)),
                Clause::OrderBy { .. } => {}
                _ => return Err(all),
            }
        }
        Ok(all)
    }

    fn branches(&mut self, condition: &Plan, then: &Plan, otherwise: &Plan) -> Facts {
        let known = self.values.add(condition);
        let (if_true, if_false) = if known.is_some() { Default::default() } else { self.outcomes(condition) };
        let then = self.facts(then).within(if_true);
        let otherwise = self.facts(otherwise).within(if_false);
        let either = |then: Required, otherwise: Required| match (known, &then, &otherwise) {
            (Some(known), Required::All(_), Required::All(_)) => {
                then.unless(known, false).and(otherwise.unless(known, true))
            }
            _ => then.or(otherwise),
        };
        let if_any = either(then.if_any, otherwise.if_any);
        Facts { if_any, if_true: either(then.if_true, otherwise.if_true), if_false: Required::default() }
    }

    fn alternatives(&mut self, parts: &[Plan]) -> Required {
        let mut any = Required::Impossible;
        let mut known = Vec::new();
        for part in parts {
            match self.values.add(part) {
                Some(value) => known.push(value),
                None => any = any.or(self.truth(part)),
            }
        }
        known.into_iter().fold(any, |any, value| any.unless(value, true))
    }

    fn comparison(
        &mut self,
        relation: fn(compare::Op) -> Relation,
        op: compare::Op,
        [left, right]: [&Plan; 2],
        by_codepoints: bool,
    ) -> Required {
        let mut all = Required::default();
        for (op, node, value) in [(op, left, right), (mirrored(op), right, left)] {
            let excludes_zero = |count: f64| !op.holds(0.0_f64.partial_cmp(&count));
            all = all.and(match &node.op {
                Op::Count(counted)
                    if constant(value).and_then(|value| value.to_double()).is_some_and(excludes_zero) =>
                {
                    self.presence(counted)
                }
                _ => self.facts(node).if_any,
            });
            if op != compare::Op::Ne {
                all = all.and(self.test(node, relation(op), value, by_codepoints).unwrap_or_default());
            }
        }
        all
    }

    fn test(&mut self, node: &Plan, relation: Relation, value: &Plan, by_codepoints: bool) -> Option<Required> {
        let items = self.scope.items(node)?;
        self.test_of(items, relation, value, by_codepoints)
    }

    fn test_of(&mut self, mut items: Items, relation: Relation, value: &Plan, by_codepoints: bool) -> Option<Required> {
        let is_search = matches!(relation, Relation::Search | Relation::Selection);
        if items.place.name.is_none() || items.place.kind == Kind::DescendantText && !is_search {
            return None;
        }
        let value = self.values.add(value).filter(|_| self.tests.len() < CONDITION_TESTS_MAX)?;
        items.is_single |= matches!(relation, Relation::Value(_) | Relation::Key | Relation::StartsWith);
        let Items { conversion, has_default, is_string_value, .. } = items;
        let may_be_json = items.place.may_be_json();
        self.tests.push(Test { relation, value, conversion, has_default, is_string_value, may_be_json, by_codepoints });
        Some(Required::node(&items, vec![self.tests.len() - 1]))
    }

    /// What follows if the document of a node, or else of the context item, has an element with one of these IDs.
    fn identified(&mut self, ids: &Plan, node: Option<&Plan>) -> Option<Required> {
        let mut attributes = self.scope.node(node)?;
        let name = Some(QName::new("", XML_NAMESPACE, "id"));
        attributes.place = Place { kind: Kind::Attribute, name, ..Place::default() };
        attributes.is_single = false;
        self.test_of(attributes, Relation::Id, ids, true)
    }

    /// What follows if a call of a built-in function is true.
    fn call(&mut self, plan: &Plan) -> Option<Required> {
        let Op::CallBuiltin(builtin, args, context) = &plan.op else { return None };
        match (builtin.entry.namespace, builtin.entry.local, args.as_slice()) {
            (FN_NAMESPACE, "starts-with", [node, prefix]) => {
                self.test(node, Relation::StartsWith, prefix, compares_codepoints(context))
            }
            (FN_NAMESPACE, "contains-token", [lists, token]) => {
                let tokens = self.scope.items(lists).and_then(Items::into_tokens);
                let equal = Relation::General(compare::Op::Eq);
                let test = tokens.and_then(|tokens| self.test_of(tokens, equal, token, compares_codepoints(context)));
                Some(self.facts(lists).if_any.and(test.unwrap_or_default()))
            }
            (MAP_NAMESPACE, "contains", [map, node]) => {
                let keys = builtins::find(&QName::new("", MAP_NAMESPACE, "keys"), 1)?;
                let keys = Plan::from(Op::CallBuiltin(keys, vec![map.clone()], context.clone()));
                self.test(node, Relation::Key, &keys, true)
            }
            (FULL_TEXT_NAMESPACE, name @ ("contains" | SELECT), [node, search @ ..]) => {
                let relation = if name == SELECT { Relation::Selection } else { Relation::Search };
                // Indexes have the words of nodes. Their string values may have others, since markup ends words.
                let has_indexed_words = self.scope.items(node).is_some_and(|items| {
                    items.conversion == Conversion::Node || matches!(items.place.kind, Kind::Attribute | Kind::Metadata)
                });
                let search = Plan::from(Op::SquareArray(search.to_vec()));
                let words = if has_indexed_words { self.test(node, relation, &search, true) } else { None };
                Some(self.facts(node).if_any.and(words.unwrap_or_default()))
            }
            _ => None,
        }
    }
}

/// The requirement that there is such a node.
fn existence(mut items: Items) -> Required {
    if items.place.kind == Kind::DescendantText {
        return Required::default();
    }
    if items.place.kind == Kind::Text {
        items.place.kind = Kind::Element;
        items.is_single = false;
    }
    Required::node(&items, Vec::new())
}
