//! Answers questions about the result of an expression without making the result: whether it is empty, its length, how
//! it compares, its text.
//!
//! That works for routes, whose rows are looked at in place, and for some other expressions. Everything else is
//! evaluated.

use super::Evaluator;
use super::context::Env;
use super::convert::convert;
use super::path_summary::{Single, View};
use crate::compile::plan::{Calling, Clause, Op, Plan, Route, SharedCollation, Step, TextTest, mirrored};
use crate::context::FN_NAMESPACE;
use crate::limits::HASHED_ITEMS_MIN;
use crate::stack::deeper;
use phoenixmldb_xdm::atomic::compare::{self, Comparison};
use phoenixmldb_xdm::atomic::parse_double;
use phoenixmldb_xdm::error::Result;

use phoenixmldb_xdm::json_values::JsonValue;
use phoenixmldb_xdm::types::{ItemType, Occurrence, SequenceType};
use phoenixmldb_xdm::{Atomic, AtomicType, Item, Node, NodeKind, Sequence, Str, Tree};
use std::ops::Range;
use std::sync::Arc;

impl Evaluator {
    /// Whether an expression gives any item.
    pub(super) fn exists(&mut self, plan: &Plan, env: &mut Env) -> Result<bool> {
        if let Some(view) = self.view(plan, env) {
            self.charge(1)?;
            return Ok(!view.range.is_empty());
        }
        match &plan.op {
            Op::Flwor(clauses, result) => {
                let mut found = false;
                self.tuples(clauses, env, &mut |this, env| {
                    found = this.exists(result, env)?;
                    Ok(!found)
                })?;
                Ok(found)
            }
            Op::Sequence(parts) => {
                for part in parts {
                    if self.on_stack(|this| this.exists(part, env))? {
                        return Ok(true);
                    }
                }
                Ok(false)
            }
            _ => Ok(!self.eval(plan, env)?.is_empty()),
        }
    }

    /// The number of items that an expression gives.
    pub(super) fn count(&mut self, plan: &Plan, env: &mut Env) -> Result<usize> {
        if let Some(view) = self.view(plan, env) {
            self.charge(1)?;
            return Ok(view.range.len());
        }
        let Op::Flwor(clauses, result) = &plan.op else { return Ok(self.eval(plan, env)?.len()) };
        if let ([Clause::Join(join)], Op::Local(slot)) = (&clauses[..], &result.op)
            && *slot == join.slot
        {
            let (_, matches) = self.join_matches(join, env)?;
            if let Some(matches) = matches {
                return Ok(matches.count());
            }
        }
        let mut count = 0;
        self.tuples(clauses, env, &mut |this, env| {
            count += this.count(result, env)?;
            Ok(true)
        })?;
        Ok(count)
    }

    /// Evaluates a general comparison if one side is a route; `None` otherwise.
    pub(super) fn compare_view(
        &mut self,
        op: compare::Op,
        left: &Plan,
        right: &Plan,
        collation: &SharedCollation,
        env: &mut Env,
    ) -> Result<Option<bool>> {
        if let Some(view) = self.compared_view(op, left, env) {
            if view.range.is_empty() {
                return Ok(Some(false));
            }
            let how = self.comparison(collation);
            if let Op::Const(Sequence::One(Item::Atomic(value))) = &right.op {
                self.charge(view.range.len())?;
                return self.any_row(op, view.id, view.tree, view.range, value, &how).map(Some);
            }
            let (tree, rows, range) = (view.tree.clone(), self.routes[view.id].rows.clone(), view.range);
            let values = self.eval(right, env)?;
            if !tree.has_structured(&rows[range.clone()])
                && let Some(texts) = self.text_sets.of(op, &values, collation)
            {
                self.charge(range.len())?;
                return Ok(Some(rows[range].iter().any(|pre| texts.has_node(&tree, *pre))));
            }
            if values.len() >= HASHED_ITEMS_MIN
                && let Some(holds) =
                    self.compare_by_index(op, &Sequence::nodes(&tree, &rows[range.clone()]), &values, collation)
            {
                self.charge(range.len())?;
                return Ok(Some(holds));
            }
            let values = values.atomize()?;
            self.charge(range.len().saturating_mul(values.len()))?;
            return any(op, &tree, &rows[range], &values, &how).map(Some);
        }
        // Evaluating a constant cannot fail, so the order of the sides does not matter.
        let Op::Const(Sequence::One(Item::Atomic(value))) = &left.op else { return Ok(None) };
        self.compare_value(op, value, right, collation, env)
    }

    /// The view of an operand, unless it is a long remembered sequence, in which equal values are found by an index.
    fn compared_view<'e>(&mut self, op: compare::Op, plan: &Plan, env: &'e Env) -> Option<View<'e>> {
        let is_indexed = op == compare::Op::Eq && matches!(plan.op, Op::Memo(..));
        self.view(plan, env).filter(|view| !is_indexed || view.range.len() < HASHED_ITEMS_MIN)
    }

    /// Evaluates a general comparison of one value with a route; `None` if the right side is no route.
    pub(super) fn compare_with_view(
        &mut self,
        op: compare::Op,
        left: &Sequence,
        right: &Plan,
        collation: &SharedCollation,
        env: &Env,
    ) -> Result<Option<bool>> {
        let Sequence::One(Item::Atomic(value)) = left else { return Ok(None) };
        self.compare_value(op, value, right, collation, env)
    }

    fn compare_value(
        &mut self,
        op: compare::Op,
        value: &Atomic,
        right: &Plan,
        collation: &SharedCollation,
        env: &Env,
    ) -> Result<Option<bool>> {
        let Some(view) = self.compared_view(op, right, env) else { return Ok(None) };
        self.charge(view.range.len())?;
        let how = self.comparison(collation);
        self.any_row(mirrored(op), view.id, view.tree, view.range, value, &how).map(Some)
    }

    /// The number in an operand that is a single untyped node, as a double. Makes no text. `None` for other operands.
    pub(super) fn number(&mut self, plan: &Plan, env: &Env) -> Option<Atomic> {
        let node = self.only_node(plan, env).filter(|node| node.tree.json_value(node.pre).is_none())?;
        if let Some((id, place)) = node.place
            && self.has_numbers(id, node.tree)
        {
            return self.number_at(id, place).map(Atomic::Double);
        }
        let is_untyped = !matches!(node.tree.kind(node.pre), NodeKind::Comment | NodeKind::ProcessingInstruction);
        if is_untyped { parse_double(node.tree.string_value(node.pre)).map(Atomic::Double) } else { None }
    }

    /// Whether any row of a route passes a comparison with a value.
    fn any_row(
        &mut self,
        op: compare::Op,
        id: usize,
        tree: &Arc<Tree>,
        range: Range<usize>,
        value: &Atomic,
        how: &Comparison,
    ) -> Result<bool> {
        let rows = &self.routes[id].rows[range.clone()];
        if tree.has_structured(rows) {
            return any(op, tree, rows, std::slice::from_ref(value), how);
        }
        let is_number =
            matches!(value, Atomic::Integer(..) | Atomic::Decimal(_) | Atomic::Double(_) | Atomic::Float(_));
        let other = if is_number { value.to_double() } else { None };
        let other = other.filter(|_| self.has_numbers(id, tree));
        for place in range {
            let number = other.and_then(|other| Some((self.number_at(id, place)?, other)));
            // JSON numbers that round to the same double may still differ.
            let number = number.filter(|(number, other)| number != other || !tree.has_json());
            let holds = number.map(|(number, other)| op.holds(number.partial_cmp(&other)));
            let holds = match holds {
                Some(holds) => holds,
                // If the text is not a number, this raises the error.
                None => compares(op, tree, self.routes[id].rows[place], value, how)?,
            };
            if holds {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// The only node that an expression gives, if that can be found without evaluating the expression.
    pub(super) fn only_node<'e>(&mut self, plan: &Plan, env: &'e Env) -> Option<Single<'e>> {
        let at_hand = |node: &'e Node| Single { tree: &node.tree, pre: node.pre, place: None };
        match &plan.op {
            Op::CallBuiltin(builtin, args, _) => {
                let [arg] = &args[..] else { return None };
                if builtin.calling == Calling::PassesOn { deeper(|| self.only_node(arg, env)) } else { None }
            }
            Op::Local(slot) => match &env.slots[*slot] {
                Sequence::One(Item::Node(node)) => Some(at_hand(node)),
                _ => None,
            },
            Op::ContextItem => env.focus.as_ref()?.item.as_node().map(at_hand),
            _ => {
                let view = self.view(plan, env)?;
                let place = view.range.start;
                let pre = if view.range.len() == 1 { self.routes[view.id].rows[place] } else { return None };
                Some(Single { tree: view.tree, pre, place: Some((view.id, place)) })
            }
        }
    }

    /// As [`Self::only_node`] for an argument of type `xs:string?`, whose value is then the text of the node.
    fn only_text_node<'e>(&mut self, plan: &Plan, env: &'e Env) -> Option<Single<'e>> {
        self.only_node(text_argument(plan), env).filter(|node| !node.tree.has_structured(&[node.pre]))
    }

    /// Evaluates an argument of type `xs:string?`. The empty sequence gives an empty text. Errors: those of the
    /// function conversion rules.
    fn text(&mut self, plan: &Plan, env: &mut Env) -> Result<Str> {
        if let Some(node) = self.only_text_node(plan, env) {
            return Ok(Str::from(node.tree.string_value(node.pre)));
        }
        let wanted = SequenceType::new(ItemType::Atomic(AtomicType::String), Occurrence::Optional);
        let value = convert(self.eval(plan, env)?, &wanted)?;
        Ok(match value.first() {
            Some(Item::Atomic(value)) => value.to_str(),
            _ => Str::default(),
        })
    }

    /// Calls `f` with the typed values of an expression as text, joined by spaces.
    pub(super) fn with_joined_text<T>(
        &mut self,
        plan: &Plan,
        env: &mut Env,
        f: impl FnOnce(&str) -> Result<T>,
    ) -> Result<T> {
        let plan = match &plan.op {
            Op::Join(parts) if parts.len() == 1 => &parts[0],
            _ => plan,
        };
        if let Some(view) = self.view(plan, env)
            && view.range.len() <= 1
            && !view.tree.has_structured(&self.routes[view.id].rows[view.range.clone()])
        {
            if view.range.is_empty() {
                return f("");
            }
            self.will_read(view.id, view.tree);
            return f(self.text_at(view.id, view.tree, view.range.start));
        }
        f(&self.joined_text(plan, env)?)
    }

    /// Whether a condition on a row only follows routes from the row, so that the row need not become the context item.
    pub(super) fn is_row_condition(plan: &Plan) -> bool {
        match &plan.op {
            Op::And(parts) | Op::Or(parts) => deeper(|| parts.iter().all(Self::is_row_condition)),
            Op::Not(operand) | Op::Boolean(operand) => deeper(|| Self::is_row_condition(operand)),

            Op::Exists(operand, _) => own_route(operand).is_some(),
            Op::GeneralCompare(_, left, right, None) => {
                own_route(left).is_some() && matches!(right.op, Op::Const(Sequence::One(Item::Atomic(_))))
            }
            _ => own_route(plan).is_some(),
        }
    }

    /// Evaluates a condition that [`Self::is_row_condition`] accepts, for a row of a tree with a summary.
    pub(super) fn row_holds(&mut self, plan: &Plan, tree: &Arc<Tree>, row: u32, how: &Comparison) -> Result<bool> {
        match &plan.op {
            Op::And(parts) => {
                for part in parts {
                    if !deeper(|| self.row_holds(part, tree, row, how))? {
                        return Ok(false);
                    }
                }
                Ok(true)
            }
            Op::Or(parts) => {
                for part in parts {
                    if deeper(|| self.row_holds(part, tree, row, how))? {
                        return Ok(true);
                    }
                }
                Ok(false)
            }
            Op::Not(operand) => Ok(!deeper(|| self.row_holds(operand, tree, row, how))?),
            Op::Boolean(operand) => deeper(|| self.row_holds(operand, tree, row, how)),
            Op::Exists(operand, exists) => {
                let range = own_route(operand).and_then(|route| self.along(route, tree, row));
                Ok(range.is_some_and(|range| !range.is_empty()) == *exists)
            }
            Op::GeneralCompare(op, left, right, _) => {
                let (Some(route), Op::Const(Sequence::One(Item::Atomic(value)))) = (own_route(left), &right.op) else {
                    return Ok(false);
                };
                let Some(range) = self.along(route, tree, row) else { return Ok(false) };
                self.any_row(*op, route.id, tree, range, value, how)
            }
            _ => {
                let Some(route) = own_route(plan) else { return Ok(false) };
                let range = self.along(route, tree, row);
                Ok(range.is_some_and(|range| tree.has_true(&self.routes[route.id].rows[range])))
            }
        }
    }

    /// `fn:contains`, `fn:starts-with` and `fn:ends-with` by codepoints.
    pub(super) fn text_test(&mut self, test: TextTest, text: &Plan, part: &Plan, env: &mut Env) -> Result<bool> {
        // Evaluating a constant cannot fail, so the text can be compared in place.
        if let Op::Const(Sequence::One(Item::Atomic(Atomic::String(part, _)))) = &part.op
            && let Some(node) = self.only_text_node(text, env)
        {
            if let Some((id, _)) = node.place {
                self.will_read(id, node.tree);
            }
            let text = self.text_of(&node);
            self.charge(text.len() / 256 + 1)?;
            return Ok(holds(test, text, part));
        }
        let text = self.text(text, env)?;
        let part = self.text(part, env)?;
        self.charge(text.len() / 256 + 1)?;
        Ok(holds(test, &text, &part))
    }
}

fn holds(test: TextTest, text: &str, part: &str) -> bool {
    match test {
        TextTest::Contains => memchr::memmem::find(text.as_bytes(), part.as_bytes()).is_some(),
        TextTest::StartsWith => text.starts_with(part),
        TextTest::EndsWith => text.ends_with(part),
    }
}

/// Removes an explicit `string()`, which the operation does anyway.
fn text_argument(plan: &Plan) -> &Plan {
    match &plan.op {
        Op::CallBuiltin(builtin, args, _)
            if builtin.entry.local == "string" && builtin.entry.namespace == FN_NAMESPACE && args.len() == 1 =>
        {
            &args[0]
        }
        _ => plan,
    }
}

/// The route of a path that begins at the context item and has no predicates.
fn own_route(plan: &Plan) -> Option<&Route> {
    match &plan.op {
        Op::Path(None, steps) => match &steps[..] {
            [Step::Route(route, predicates)] if predicates.is_empty() => Some(route),
            _ => None,
        },
        _ => None,
    }
}

/// Whether any pair of a row and a value passes a general comparison.
fn any(op: compare::Op, tree: &Arc<Tree>, rows: &[u32], values: &[Atomic], how: &Comparison) -> Result<bool> {
    if tree.has_structured(rows) {
        return any_pair(op, &Sequence::nodes(tree, rows).atomize()?, values, how);
    }
    for pre in rows {
        for value in values {
            if compares(op, tree, *pre, value, how)? {
                return Ok(true);
            }
        }
    }
    Ok(false)
}

fn any_pair(op: compare::Op, left: &[Atomic], right: &[Atomic], how: &Comparison) -> Result<bool> {
    for (one, other) in left.iter().flat_map(|one| right.iter().map(move |other| (one, other))) {
        if compare::general_compare(op, one, other, how)? {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Compares the typed value of a node with a value, as general comparisons do.
fn compares(op: compare::Op, tree: &Arc<Tree>, pre: u32, value: &Atomic, how: &Comparison) -> Result<bool> {
    let is_untyped = !matches!(tree.kind(pre), NodeKind::Comment | NodeKind::ProcessingInstruction);
    let json_value = tree.json_value(pre);
    if is_untyped && matches!(json_value, None | Some(JsonValue::Number)) {
        let text = tree.string_value(pre);
        match value {
            Atomic::Untyped(_) if json_value.is_some() => {}
            Atomic::Untyped(other) | Atomic::String(other, _) | Atomic::AnyUri(other) if how.collation.is_none() => {
                return Ok(op.holds(Some(text.cmp(other))));
            }
            Atomic::Integer(..) | Atomic::Decimal(_) | Atomic::Double(_) | Atomic::Float(_) => {
                // If the text is not a number, the comparison below raises the error.
                if let (Some(number), Some(other)) = (parse_double(text), value.to_double())
                    && (number != other || json_value.is_none())
                {
                    return Ok(op.holds(number.partial_cmp(&other)));
                }
            }
            _ => {}
        }
    }
    any_pair(op, &Sequence::nodes(tree, &[pre]).atomize()?, std::slice::from_ref(value), how)
}
