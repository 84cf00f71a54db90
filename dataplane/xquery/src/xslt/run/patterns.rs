//! Matches items against patterns, from the last step towards the root.

use super::state::Selected;
use super::{Transformer, alone};
use crate::compile::plan::{Plan, Predicate};
use crate::eval::{Env, step_accepts};
use crate::xslt::plan::{Matcher, Pattern, PatternStep, RelativePath};
use phoenixmldb_xdm::axes::Axis;
use phoenixmldb_xdm::error::Result;
use phoenixmldb_xdm::{Item, Node, NodeKind, Sequence, Tree};
use std::sync::Arc;

#[inline]
fn is_on_axis(step: &PatternStep, tree: &Arc<Tree>, pre: u32) -> bool {
    let is_reachable = match tree.kind(pre) {
        NodeKind::Attribute => step.axis == Axis::Attribute && (pre > 0 || !Node::root_of(tree).is_namespace()),
        NodeKind::Document => step.axis == Axis::SelfNode,
        NodeKind::Element | NodeKind::Text | NodeKind::Comment | NodeKind::ProcessingInstruction => {
            step.axis == Axis::Child
        }
    };
    is_reachable && step_accepts(&step.test, step.axis, tree, pre)
}

/// A quick test that rules out most rows of a scan.
#[inline]
fn may_match(pattern: &Pattern, tree: &Arc<Tree>, pre: u32) -> bool {
    pattern
        .alternatives
        .iter()
        .any(|matcher| if let Matcher::Step(step) = matcher { is_on_axis(step, tree, pre) } else { true })
}

impl Transformer<'_> {
    pub(super) fn matches(&mut self, pattern: &Pattern, item: &Item, env: &mut Env) -> Result<bool> {
        for alternative in 0..pattern.alternatives.len() {
            if self.matches_alternative(pattern, alternative, item, env)? {
                return Ok(true);
            }
        }
        Ok(false)
    }

    pub(super) fn matches_row(&mut self, pattern: &Pattern, tree: &Arc<Tree>, pre: u32, env: &mut Env) -> Result<bool> {
        self.evaluator.charge(1)?;
        Ok(may_match(pattern, tree, pre)
            && self.matches(pattern, &Item::Node(Node { tree: tree.clone(), pre }), env)?)
    }

    /// A dynamic error in a pattern only means that the item does not match (XSLT 3.0 §5.5.4).
    pub(super) fn matches_alternative(
        &mut self,
        pattern: &Pattern,
        alternative: usize,
        item: &Item,
        env: &mut Env,
    ) -> Result<bool> {
        if let Some(slot) = pattern.current {
            env.slots[slot] = item.clone().into();
        }
        let result = match (&pattern.alternatives[alternative], item) {
            (Matcher::Item(predicates), _) => self.satisfies(item.clone(), predicates, env),
            (matcher, Item::Node(node)) => self.matches_node(matcher, &node.tree, node.pre, env),
            (_, Item::Atomic(_) | Item::Function(_)) => Ok(false),
        };
        result.or_else(|error| if self.is_recoverable(&error) { Ok(false) } else { Err(error) })
    }

    fn satisfies(&mut self, item: Item, predicates: &[Predicate], env: &mut Env) -> Result<bool> {
        self.isolated(|this| Ok(!this.evaluator.filter(item.into(), predicates, env)?.is_empty()))
    }

    fn matches_node(&mut self, matcher: &Matcher, tree: &Arc<Tree>, pre: u32, env: &mut Env) -> Result<bool> {
        self.evaluator.charge(1)?;
        let node = || Node { tree: tree.clone(), pre };
        match matcher {
            Matcher::Step(step) => Ok(is_on_axis(step, tree, pre)
                && self.matches_ancestors(step, tree, pre, env)?
                && (step.predicates.is_empty() || self.matches_predicates(step, node(), env)?)),
            Matcher::Item(predicates) => self.satisfies(node().into(), predicates, env),
            Matcher::Document => Ok(tree.kind(pre) == NodeKind::Document),
            Matcher::Namespace(test) => Ok(super::operations::is_namespace_for(test, &node())),
            Matcher::Rooted(plan) => {
                self.is_selected(&node(), &node(), None, |this, origin| this.select(plan, origin, env))
            }
            Matcher::Relative(path) => self.matches_relative(path, &node(), env),
            Matcher::Intersect(both) => {
                Ok(self.matches_node(&both[0], tree, pre, env)? && self.matches_node(&both[1], tree, pre, env)?)
            }
            Matcher::Except(both) => {
                Ok(self.matches_node(&both[0], tree, pre, env)? && !self.matches_node(&both[1], tree, pre, env)?)
            }
        }
    }

    fn matches_ancestors(&mut self, step: &PatternStep, tree: &Arc<Tree>, pre: u32, env: &mut Env) -> Result<bool> {
        let Some(matcher) = &step.parent else { return Ok(true) };
        let ancestors = std::iter::successors(tree.parent(pre), |row| tree.parent(*row).filter(|_| step.skips_levels));
        for ancestor in ancestors {
            if self.on_stack(|this| this.matches_node(matcher, tree, ancestor, env))? {
                return Ok(true);
            }
        }
        Ok(false)
    }

    fn matches_predicates(&mut self, step: &PatternStep, node: Node, env: &mut Env) -> Result<bool> {
        let is_positional = !step.predicates.iter().all(|predicate| matches!(predicate, Predicate::Condition(_)));
        if !is_positional {
            return self.isolated(|this| this.evaluator.all_hold(node.into(), &step.predicates, env));
        }
        if !step.reads_position
            && let Some(holds) = self.isolated(|this| this.holds_alone(&step.predicates, &node, env))?
        {
            return Ok(holds);
        }
        let Some(parent) = node.tree.parent(node.pre) else {
            return self.satisfies(node.into(), &step.predicates, env);
        };
        self.is_selected(&node, &node.at(parent), step.cache_id, |this, parent| {
            this.evaluator.axis_step(&parent.into(), step.axis, &step.test, &step.predicates, "XPTY0020", env)
        })
    }

    /// Tests a node without its siblings. `None` if a predicate turns out to be a position.
    fn holds_alone(&mut self, predicates: &[Predicate], node: &Node, env: &mut Env) -> Result<Option<bool>> {
        for predicate in predicates {
            let (Predicate::Condition(plan) | Predicate::General(plan)) = predicate else { return Ok(None) };
            match self.select(plan, node.clone(), env)? {
                Sequence::One(Item::Atomic(value)) if value.type_of().is_numeric() => return Ok(None),
                value if !value.effective_boolean_value()? => return Ok(Some(false)),
                _ => {}
            }
        }
        Ok(Some(true))
    }

    fn matches_relative(&mut self, path: &RelativePath, node: &Node, env: &mut Env) -> Result<bool> {
        for origin in std::iter::successors(Some(node.clone()), Node::parent) {
            if let Some(matcher) = &path.origin
                && !self.on_stack(|this| this.matches_node(matcher, &origin.tree, origin.pre, env))?
            {
                continue;
            }
            if self.is_selected(node, &origin, path.cache_id, |this, origin| this.select(&path.plan, origin, env))? {
                return Ok(true);
            }
        }
        Ok(false)
    }

    fn select(&mut self, plan: &Plan, origin: Node, env: &mut Env) -> Result<Sequence> {
        self.refocused(env, |this, env| {
            env.focus = alone(origin.into());
            this.eval(plan, env)
        })
    }

    /// Nodes are usually matched in document order, so the last selection of each level is cached.
    fn is_selected(
        &mut self,
        node: &Node,
        origin: &Node,
        cache_id: Option<usize>,
        select: impl FnOnce(&mut Self, Node) -> Result<Sequence>,
    ) -> Result<bool> {
        let key = cache_id.filter(|_| !node.is_namespace()).map(|id| (id, origin.tree.level(origin.pre)));
        if let Some(key) = key
            && let Some(Selected { origin: known, rows }) = self.state().of_tree(&node.tree).selections.get(&key)
            && *known == origin.pre
        {
            return Ok(rows.binary_search(&node.pre).is_ok());
        }
        let held = self.budget().held_bytes();
        let selected = self.isolated(|this| select(this, origin.clone()))?;
        self.budget().shrink_to(held);
        let rows: Arc<[u32]> = match selected {
            Sequence::Nodes(tree, rows) if Arc::ptr_eq(&tree, &node.tree) => rows,
            Sequence::Nodes(..) | Sequence::Range(..) | Sequence::Empty | Sequence::Null => Arc::default(),
            other @ (Sequence::One(_) | Sequence::Many(_)) => {
                self.evaluator.charge(other.len())?;
                let row = |item: Item| {
                    item.as_node().filter(|other| Arc::ptr_eq(&other.tree, &node.tree)).map(|other| other.pre)
                };
                let mut rows: Vec<u32> = other.iter().filter_map(row).collect();
                rows.sort_unstable();
                rows.into()
            }
        };
        let is_selected = rows.binary_search(&node.pre).is_ok();
        if let Some(key) = key {
            self.state().of_tree(&node.tree).selections.insert(key, Selected { origin: origin.pre, rows });
        }
        Ok(is_selected)
    }
}
