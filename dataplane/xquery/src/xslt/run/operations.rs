//! Evaluates the [`Operation`]s by which expressions reach into the stylesheet and the context of XSLT.

use super::compatibility;
use super::templates::endless_recursion;
use super::{Transformer, checked};
use crate::compile::plan::{Plan, StepTest};
use crate::eval::{Env, Evaluator};
use crate::limits::TAIL_CALLS_MAX;
use crate::xslt::functions::text;
use crate::xslt::lexical::recoded;
use crate::xslt::plan::Operation;
use phoenixmldb_xdm::atomic::Identity;
use phoenixmldb_xdm::builder::namespace_node;
use phoenixmldb_xdm::error::{Result, fail};
use phoenixmldb_xdm::names::XML_NAMESPACE;
use phoenixmldb_xdm::{Atomic, Item, Node, NodeKind, QName, Sequence, size};

/// A part of the key under which the result of a call is remembered.
#[derive(PartialEq, Eq, Hash)]
pub(super) enum ArgumentKey {
    Atomic(Identity),
    Node { tree: u64, pre: u32 },
    Range(i64, i64),
    End,
}

/// `None` if an argument is a function item, which has no identity.
fn argument_keys(arguments: &[Sequence]) -> Option<Vec<ArgumentKey>> {
    let mut keys = Vec::new();
    for argument in arguments {
        if let Sequence::Range(first, last) = argument {
            keys.push(ArgumentKey::Range(*first, *last));
            continue;
        }
        for item in argument {
            keys.push(match item {
                Item::Atomic(value) => ArgumentKey::Atomic(value.identity()),
                Item::Node(node) => ArgumentKey::Node { tree: node.tree.serial(), pre: node.pre },
                Item::Function(_) => return None,
            });
        }
        keys.push(ArgumentKey::End);
    }
    Some(keys)
}

pub(super) fn is_namespace_for(test: &StepTest, node: &Node) -> bool {
    node.is_namespace()
        && match test {
            StepTest::Name(test) => node.name().is_some_and(|name| test.accepts(&QName::local(name.local.clone()))),
            StepTest::Kind(test) => test.accepts(node),
        }
}

impl Evaluator {
    #[inline(never)]
    pub(crate) fn xslt_operation(
        &mut self,
        operation: &Operation,
        operands: &[Plan],
        env: &mut Env,
    ) -> Result<Sequence> {
        let absent = |code, instruction| fail(code, format!("the function is available only within {instruction}"));
        match operation {
            Operation::Compare(op, collation) => {
                self.compare_loosely(*op, operands, collation, env).map(Sequence::from)
            }
            Operation::First => Ok(compatibility::first(self.eval(&operands[0], env)?).into()),
            Operation::String => compatibility::string(self.eval(&operands[0], env)?),
            Operation::Number => compatibility::number(self.eval(&operands[0], env)?),
            Operation::ArithmeticOperand => compatibility::arithmetic_operand(self.eval(&operands[0], env)?),
            Operation::Apply(function) => function(self.eval(&operands[0], env)?),
            Operation::Function(index) => Transformer::with(self, |transformer| transformer.function(*index, env)),
            Operation::Global(index) => Transformer::with(self, |transformer| transformer.global(*index, env)),
            Operation::Evaluate(scope) => {
                Transformer::with(self, |transformer| transformer.evaluate_in_scope(scope, operands, env))
            }
            Operation::Current => self.eval(&operands[0], env).map_err(|error| recoded(error, "XTDE1360")),
            Operation::Namespaces(test) => match self.eval(&operands[0], env)?.first() {
                Some(Item::Node(node)) if node.kind() == NodeKind::Element => self.namespace_nodes(&node, test),
                _ => Ok(Sequence::Empty),
            },
            Operation::CurrentGroup => self
                .xslt_state()
                .context
                .group
                .as_ref()
                .map(|group| group.items.clone())
                .ok_or_else(|| absent("XTDE1061", "xsl:for-each-group")),
            Operation::CurrentGroupingKey => {
                let key = self.xslt_state().context.group.as_ref().and_then(|group| group.key.clone());
                key.ok_or_else(|| absent("XTDE1071", "xsl:for-each-group with group-by or group-adjacent"))
            }
            Operation::CurrentMergeGroup => {
                let source = operands.first().map(|name| text(&self.eval(name, env)?)).transpose()?;
                self.xslt_state()
                    .context
                    .merge_group
                    .as_ref()
                    .ok_or_else(|| absent("XTDE3480", "xsl:merge-action"))?
                    .items(source)
            }
            Operation::CurrentMergeKey => self
                .xslt_state()
                .context
                .merge_group
                .as_ref()
                .map(|group| group.key.clone())
                .ok_or_else(|| absent("XTDE3510", "xsl:merge-action")),
            Operation::CurrentOutputUri => {
                let state = self.xslt_state();
                Ok(state
                    .results
                    .current_uri
                    .clone()
                    .filter(|_| state.context.is_final_output)
                    .map(Atomic::AnyUri)
                    .into())
            }
            Operation::RegexGroup => {
                let group = text(&self.eval(&operands[0], env)?)?.parse::<usize>().ok();
                Ok(Sequence::string(
                    group.and_then(|group| self.xslt_state().context.captures.get(group).cloned()).unwrap_or_default(),
                ))
            }
        }
    }

    /// Trees store declarations instead of namespace nodes, so these are created on demand and kept for their identity.
    fn namespace_nodes(&mut self, element: &Node, test: &StepTest) -> Result<Sequence> {
        let state = self.xslt.get_or_insert_default().of_tree(&element.tree);
        if !state.namespaces.contains_key(&element.pre) {
            let bindings = std::iter::once(("xml".into(), XML_NAMESPACE.into()))
                .chain(element.tree.namespaces_in_scope(element.pre));
            let nodes: Vec<Node> = bindings.map(|(prefix, uri)| namespace_node(element, &prefix, &uri)).collect();
            state.retained.grow(&self.dynamic.budget, nodes.len() as u64 * crate::limits::NAMESPACE_NODE_BYTES)?;
            state.namespaces.insert(element.pre, nodes);
        }
        Ok(state.namespaces[&element.pre]
            .iter()
            .filter(|node| is_namespace_for(test, node))
            .cloned()
            .map(Item::Node)
            .collect())
    }
}

impl Transformer<'_> {
    fn function(&mut self, index: usize, env: &mut Env) -> Result<Sequence> {
        let function = &self.declared.functions[index];
        let key = function
            .is_memoized
            .then(|| argument_keys(&env.slots[..function.arity]))
            .flatten()
            .map(|keys| (index, keys));
        if let Some(known) = key.as_ref().and_then(|key| self.state().function_results.get(key)) {
            return Ok(known.clone());
        }
        let held = self.budget().held_bytes();
        self.budget().hold(size::places(env.slots.len()))?;
        let value = self.isolated(|this| this.function_body(index, env))?;
        let value = checked(value, function.body.check.as_ref(), self.budget())?;
        if let Some(key) = key {
            self.retain(
                None,
                size::places(key.1.len() + 2)
                    + size::of_sequence(&value).min(self.budget().held_bytes().saturating_sub(held)),
            )?;
            self.state().function_results.insert(key, value.clone());
        }
        Ok(value)
    }

    fn function_body(&mut self, index: usize, env: &mut Env) -> Result<Sequence> {
        let held = self.budget().held_bytes();
        for _ in 0..TAIL_CALLS_MAX {
            let value = self.items(&self.declared.functions[index].body.content, env)?;
            let Some(arguments) = self.evaluator.tail.take() else { return Ok(value) };
            self.keep_arguments(held..u64::MAX, &arguments)?;
            let types = &self.evaluator.program.functions[index].params;
            for ((slot, value), wanted) in env.slots.iter_mut().zip(arguments).zip(types) {
                *slot = match wanted {
                    Some(wanted) => self.evaluator.converted(value, wanted)?,
                    None => value,
                };
            }
        }
        Err(endless_recursion())
    }

    fn global(&mut self, index: usize, env: &mut Env) -> Result<Sequence> {
        let global = &self.declared.globals[index];
        let held = self.budget().held_bytes();
        let value = match self.evaluator.dynamic.variables.get(&global.name).filter(|_| global.is_param) {
            Some(given) => checked(given.clone(), global.value.check.as_ref(), self.budget())
                .map_err(|error| recoded(error, "XTTE0590")),
            None => {
                let shared = self.state().shared.clone();
                let mut compute = || self.isolated(|this| this.value(&global.value, env));
                match shared.as_ref().and_then(|shared| shared.global(index)) {
                    Some(slot) => slot.get_or_compute(compute),
                    None => compute(),
                }
            }
        };
        let value = value.inspect_err(|_| self.state().has_failed = !self.declared.defers_errors)?;
        let bytes = self.budget().held_bytes().saturating_sub(held);
        self.budget().shrink_to(held);
        self.retain(None, bytes)?;
        Ok(value)
    }
}
