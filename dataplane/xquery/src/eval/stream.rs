//! Serializes results while they are evaluated: without a sequence of results, and without trees for constructors that
//! are only written.
//!
//! Done for the parameters that programs usually ask for: the xml method without indentation and the like. Otherwise
//! the query is evaluated first.

use super::Evaluator;
use super::builder::Builder;
use super::context::Env;
use crate::compile::plan::{Op, Plan, Program};
use crate::context::DynamicContext;
use crate::query::{Produced, Receiver};
use phoenixmldb_xdm::error::Result;
use phoenixmldb_xdm::json_markup::with_escapes;
use phoenixmldb_xdm::serialize::xml::XmlWriter;
use phoenixmldb_xdm::serialize::{self, Parameters};
use phoenixmldb_xdm::{EventSink, Flattened, Function, Item, Node, NodeKind, QueryBudget, Sequence};
use std::sync::Arc;

/// The text that a result is written to.
#[derive(Default)]
pub(super) struct Output<'a> {
    writer: XmlWriter,
    after_atomic: bool,
    /// Set if the reader wants each item by itself. Then the writer has one item at most.
    receiver: Option<Receiver<'a>>,
    /// The receiver writes atomic values and text nodes itself, because it does not want them escaped.
    is_auto: bool,
    /// The receiver writes the nodes of JSON documents itself, as JSON.
    json_nodes: bool,
}

/// Runs a program and serializes its result.
pub(crate) fn serialize(program: &Arc<Program>, dynamic: &DynamicContext, parameters: &Parameters) -> Result<String> {
    if !parameters.is_plain() {
        return serialize::sequence_within(&super::run(program, dynamic)?.0, parameters, &dynamic.budget);
    }
    parameters.check()?;
    let text = write(program, dynamic, Output::default())?.writer.into_text();
    // As in `serialize::sequence`, strings by themselves are not markup.
    if text.contains('<') {
        serialize::check_characters(&text)?;
    }
    Ok(text)
}

/// Runs a program, and hands its items on one by one.
pub(crate) fn produce(
    program: &Arc<Program>,
    dynamic: &DynamicContext,
    parameters: &Parameters,
    receiver: Receiver<'_>,
) -> Result<()> {
    if parameters.is_plain() && parameters.check().is_ok() {
        let Parameters { is_auto, json_nodes, .. } = *parameters;
        let output = Output { receiver: Some(receiver), is_auto, json_nodes, ..Output::default() };
        return write(program, dynamic, output).map(drop);
    }
    for item in &super::run(program, dynamic)?.0 {
        dynamic.budget.charge(1)?;
        dynamic.budget.hold(receiver(Produced::Item(&item))?)?;
    }
    Ok(())
}

fn write<'a>(program: &Arc<Program>, dynamic: &DynamicContext, mut out: Output<'a>) -> Result<Output<'a>> {
    let mut evaluator = Evaluator::new(Arc::new(dynamic.clone()), program.clone());
    let result = evaluator.set_context_item(program).and_then(|()| {
        let mut env = Env::new(program.slots, evaluator.initial.clone());
        evaluator.push(&program.body, &mut env, &mut out)?;
        evaluator.flush()
    });
    result.map_err(|error| super::errors::with_document_in_message(evaluator.placed(error, 0)))?;
    Ok(out)
}

impl Evaluator {
    /// Evaluates an expression and writes its result.
    fn push(&mut self, plan: &Plan, env: &mut Env, out: &mut Output<'_>) -> Result<()> {
        let result = self.on_stack(|this| this.push_op(plan, env, out));
        result.map_err(|error| super::at_plan(error, plan))
    }

    fn push_op(&mut self, plan: &Plan, env: &mut Env, out: &mut Output<'_>) -> Result<()> {
        match &plan.op {
            Op::Sequence(parts) => parts.iter().try_for_each(|part| self.push(part, env, out)),
            Op::Let(slot, declared, value, body) => {
                let value = self.eval(value, env)?;
                env.slots[*slot] = self.bound(value, declared.as_ref())?;
                self.push(body, env, out)
            }
            Op::If(condition, then, otherwise) => {
                let branch = if self.truth(condition, env)? { then } else { otherwise };
                self.push(branch, env, out)
            }
            Op::Flwor(clauses, result) => {
                let outer = std::mem::take(&mut self.kept_bytes);
                let done = self.tuples(clauses, env, &mut |this, env| {
                    let held = this.dynamic.budget.held_bytes();
                    this.push(result, env, out)?;
                    let kept = this.dynamic.budget.held_bytes().saturating_sub(held);
                    this.kept_bytes = this.kept_bytes.saturating_add(kept);
                    Ok(true)
                });
                self.kept_bytes = outer;
                done.map(|_| ())
            }
            Op::Scan(scan) if scan.mode.yields_items() => self
                .each_batch(scan, usize::MAX, env, &mut |this, env| this.push(&scan.body, env, out).map(|()| true))
                .map(drop),
            Op::Deliver(delivery) if self.deliver(delivery, env)? => Ok(()),
            Op::Deliver(delivery) => self.push(&delivery.otherwise, env, out),
            Op::Choose(choice) => {
                let chosen = self.choose(choice, env)?;
                self.push(chosen, env, out)
            }
            Op::Construct(construct, context) if Builder::<XmlWriter>::can_stream(construct) => {
                out.after_atomic = false;
                let mut builder = Builder::over(std::mem::take(&mut out.writer), context);
                let result = self.emit(construct, context, &mut builder, env);
                out.writer = builder.finish();
                result?;
                // The builder has charged for the text itself.
                let text_bytes = out.writer.held_bytes() as u64;
                self.hold_written(out.hand_on(None)?.saturating_sub(text_bytes))
            }
            _ if out.receiver.is_some() => {
                let held = self.dynamic.budget.held_bytes();
                let value = self.eval(plan, env)?;
                let kept = out.items(&value, &self.dynamic.budget)?;
                self.dynamic.budget.shrink_to(held);
                self.hold_written(kept)
            }
            _ => {
                let held = self.dynamic.budget.held_bytes();
                let before = out.writer.held_bytes();
                let value = self.eval(plan, env)?;
                out.sequence(&value, &self.dynamic.budget)?;
                // The value is dropped after it has been written.
                self.dynamic.budget.shrink_to(held);
                self.hold_written((out.writer.held_bytes() - before) as u64)
            }
        }
    }
}

impl Output<'_> {
    /// Hands what was written to the receiver, if there is one, as the text of `item`. Returns the bytes that the receiver keeps.
    fn hand_on(&mut self, item: Option<&Item>) -> Result<u64> {
        let Some(receiver) = &mut self.receiver else { return Ok(0) };
        // A string by itself is not markup.
        let is_markup = item.is_none_or(|item| item.as_node().is_some_and(|node| node.kind() != NodeKind::Text));
        self.writer.lend_text(|text| {
            if is_markup {
                serialize::check_characters(text)?;
            }
            receiver(Produced::Written(text, item))
        })
    }

    /// Hands the items of a value to the receiver. Returns the bytes that it keeps. Errors: its own, those of the budget.
    fn items(&mut self, value: &Sequence, budget: &QueryBudget) -> Result<u64> {
        let mut all = 0;
        for item in value {
            budget.charge(1)?;
            let is_simple = match &item {
                Item::Atomic(_) => !self.is_auto,
                Item::Node(node) if self.json_nodes && node.tree.is_json_row(node.pre) => false,
                Item::Node(node) if node.kind() == NodeKind::Text => !self.is_auto,
                Item::Node(node) => !matches!(node.kind(), NodeKind::Document | NodeKind::Attribute),
                Item::Function(_) => false,
            };
            let kept = match &mut self.receiver {
                Some(receiver) if !is_simple => receiver(Produced::Item(&item))?,
                Some(_) | None => {
                    self.after_atomic = false;
                    self.item(&item, budget)?;
                    self.hand_on(Some(&item))?
                }
            };
            budget.hold(kept)?;
            all += kept;
        }
        Ok(all)
    }

    /// Writes a value. Errors: SENR0001, those of the budget.
    fn sequence(&mut self, value: &Sequence, budget: &QueryBudget) -> Result<()> {
        if let Sequence::Range(_, last) = value {
            // Most integers of a range have as many digits as the last one. A text that would be too long is not begun.
            let held = budget.held_bytes();
            budget.hold((value.len() as u64).saturating_mul(last.to_string().len() as u64))?;
            budget.shrink_to(held);
        }
        for item in value {
            budget.charge(1)?;
            let before = self.writer.held_bytes();
            self.item(&item, budget)?;
            budget.hold((self.writer.held_bytes() - before) as u64)?;
        }
        Ok(())
    }

    fn item(&mut self, item: &Item, budget: &QueryBudget) -> Result<()> {
        match item {
            Item::Atomic(atomic) => {
                if std::mem::replace(&mut self.after_atomic, true) {
                    self.text(" ");
                }
                self.text(&budget.text_of(atomic)?);
            }
            Item::Node(node) => {
                self.after_atomic = false;
                self.node(node, budget)?;
            }
            Item::Function(Function::Array(_)) => {
                let items = Flattened::new(Sequence::One(item.clone()));
                for item in items {
                    self.item(&item, budget)?;
                }
            }
            Item::Function(function) => return Err(serialize::no_text(function)),
        }
        Ok(())
    }

    fn text(&mut self, text: &str) {
        self.writer.text(text).expect("writing to memory does not fail");
    }

    fn node(&mut self, node: &Node, budget: &QueryBudget) -> Result<()> {
        match node.kind() {
            NodeKind::Text => self.text(node.string_value()),
            NodeKind::Element | NodeKind::Comment | NodeKind::ProcessingInstruction if node.tree.declares_nothing() => {
                let node = with_escapes(node);
                self.writer.subtree(&node.tree, node.pre).expect("writing to memory does not fail");
            }
            // Everything else: documents, elements that need declarations of their ancestors, and items that cannot be
            // written.
            _ => {
                let text = serialize::sequence_within(&Sequence::from(node.clone()), &Parameters::default(), budget)?;
                self.writer.markup(&text);
            }
        }
        Ok(())
    }
}
