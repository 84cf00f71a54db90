//! Updating expressions (XQuery Update Facility 3.0 §5): checks targets and copies content, which gives pending
//! updates.
//!
//! The pending updates go to [`Evaluator::pending`], beside the value of the expression. Only `copy … modify` and
//! `transform with` apply them, to copies.

use super::Evaluator;
use super::builder::sink;
use super::construct::Insertion;
use super::context::CallContext;
use super::context::{Env, Focus};
use crate::compile::plan::{Naming, Plan, Slot, Update as UpdatePlan};
use crate::context::StaticContext;
use crate::functions::json_updates::{self, check_conflicts};
use crate::syntax::ast::InsertPosition;
use crate::web::{is_own_response, marked};
use phoenixmldb_xdm::copy::copy_node;
use phoenixmldb_xdm::error::{Result, fail};
use phoenixmldb_xdm::json_keys::{with_keys_of_copy, with_keys_of_source};
use phoenixmldb_xdm::json_values::JsonValue;
use phoenixmldb_xdm::update::{Update, check_attribute_names, check_element_name};
use phoenixmldb_xdm::{Item, Node, NodeKind, QName, Sequence, Tree};
use std::sync::Arc;

/// The target node of an updating expression. Errors: XUDY0027 for an empty sequence, `code` for anything that
/// `accepts` refuses.
fn single(value: &Sequence, code: &'static str, wanted: &str, accepts: fn(NodeKind) -> bool) -> Result<Node> {
    if value.is_empty() {
        return Err(fail("XUDY0027", format!("the target is an empty sequence; expected {wanted}")));
    }
    match value.single() {
        Some(Item::Node(node)) if accepts(node.kind()) => Ok(node),
        None => {
            let count = value.len();
            Err(fail(
                code,
                format!("the target must be {wanted}, but has {count} items; update each in a for expression"),
            ))
        }
        Some(_) => Err(fail(code, format!("the target must be {wanted}"))),
    }
}

fn is_leaf_or_element(kind: NodeKind) -> bool {
    matches!(kind, NodeKind::Element | NodeKind::Text | NodeKind::Comment | NodeKind::ProcessingInstruction)
}

impl Evaluator {
    pub(super) fn update(
        &mut self,
        update: &UpdatePlan,
        context: &Arc<StaticContext>,
        env: &mut Env,
    ) -> Result<Sequence> {
        self.charge(1)?;
        match update {
            UpdatePlan::Insert(source, position, target) => {
                let insertion = self.insertion(source, context, env)?;
                let target = self.eval(target, env)?;
                self.insert(insertion, *position, &target)?;
            }
            UpdatePlan::Delete(target) => {
                let targets = self.eval(target, env)?;
                for item in &targets {
                    let Item::Node(node) = item else {
                        return Err(fail("XUTY0007", "only nodes can be deleted"));
                    };
                    if node.parent().is_some() || node.kind() == NodeKind::Document {
                        self.pending.push(node, Update::Delete);
                    }
                }
                self.charge(targets.len())?;
            }
            UpdatePlan::ReplaceNode(target, source) => {
                let insertion = self.insertion(source, context, env)?;
                let target = self.eval(target, env)?;
                self.replace_node(insertion, &target)?;
            }
            UpdatePlan::ReplaceValue(target, source) => self.replace_value(target, source, context, env)?,
            UpdatePlan::Rename(target, name) => self.rename(target, name, context, env)?,
            UpdatePlan::CopyModify(copies, modify, result) => {
                return self.copy_modify(copies, modify, result, context, env);
            }
            UpdatePlan::Transform(input, modify) => return self.transform(input, modify, context, env),
            UpdatePlan::Invoke(function, args) => {
                let Some(Item::Function(function)) = self.eval(function, env)?.single() else {
                    return Err(fail(
                        "XPTY0004",
                        "the target of a dynamic function call must be a single function item",
                    ));
                };
                let args = args.iter().map(|arg| self.eval(arg, env)).collect::<Result<Vec<_>>>()?;
                return self.call(&function, args);
            }
        }
        Ok(Sequence::Empty)
    }

    fn insert(&mut self, insertion: Insertion, position: InsertPosition, target: &Sequence) -> Result<()> {
        let Insertion { attributes, content, late } = insertion;
        if let Some(name) = late {
            return Err(fail("XUTY0004", format!("attribute {name} must precede all other inserted nodes")));
        }
        let beside = matches!(position, InsertPosition::Before | InsertPosition::After);
        let (target, owner) = if beside {
            let wanted = "a single element, text, comment or processing instruction node";
            let target = single(target, "XUTY0006", wanted, is_leaf_or_element)?;
            let parent = target.parent().ok_or_else(|| fail("XUDY0029", "the target has no parent"))?;
            (target, parent)
        } else {
            let holds = |kind| matches!(kind, NodeKind::Element | NodeKind::Document);
            let target = single(target, "XUTY0005", "a single element or document node", holds)?;
            (target.clone(), target)
        };
        if !attributes.is_empty() {
            if owner.kind() != NodeKind::Element {
                let code = if beside { "XUDY0030" } else { "XUTY0022" };
                return Err(fail(code, "attributes cannot be inserted into a document node"));
            }
            check_attribute_names(&owner, attributes.iter().map(|attribute| &attribute.name))?;
            self.pending.push(owner, Update::InsertAttributes(attributes));
        }
        if !content.is_empty() {
            let update = match position {
                InsertPosition::Into => Update::InsertInto(content),
                InsertPosition::AsFirstInto => Update::InsertIntoAsFirst(content),
                InsertPosition::AsLastInto => Update::InsertIntoAsLast(content),
                InsertPosition::Before => Update::InsertBefore(content),
                InsertPosition::After => Update::InsertAfter(content),
            };
            self.pending.push(target, update);
        }
        Ok(())
    }

    fn replace_node(&mut self, insertion: Insertion, target: &Sequence) -> Result<()> {
        let Insertion { attributes, content, .. } = insertion;
        let not_document = |kind| kind != NodeKind::Document;
        let target = single(target, "XUTY0008", "a single node other than a document node", not_document)?;
        let parent = target.parent().ok_or_else(|| fail("XUDY0009", "a node without a parent cannot be replaced"))?;
        let update = if target.kind() == NodeKind::Attribute {
            if !content.is_empty() {
                return Err(fail("XUTY0011", "an attribute can be replaced only by attributes"));
            }
            check_attribute_names(&parent, attributes.iter().map(|attribute| &attribute.name))?;
            Update::ReplaceAttribute(attributes)
        } else {
            if let Some(attribute) = attributes.first() {
                let message = format!("attribute {} cannot replace a child node", attribute.name);
                return Err(fail("XUTY0010", message));
            }
            Update::ReplaceNode(content)
        };
        self.pending.push(target, update);
        Ok(())
    }

    fn replace_value(
        &mut self,
        target: &Plan,
        source: &Plan,
        context: &Arc<StaticContext>,
        env: &mut Env,
    ) -> Result<()> {
        let value = self.eval(source, env)?;
        let not_document = |kind| kind != NodeKind::Document;
        let target = self.eval(target, env)?;
        let target = single(&target, "XUTY0008", "a single node other than a document node", not_document)?;
        let mut call = CallContext { static_context: context, focus: None, evaluator: self };
        if json_updates::replace_value(&mut call, &target, &value)? {
            return Ok(());
        }
        let is_number = match &value {
            Sequence::One(Item::Atomic(only)) => only.type_of().is_numeric() || only.as_json_number().is_some(),
            Sequence::One(Item::Node(only)) => only.tree.json_value(only.pre) == Some(JsonValue::Number),
            _ => false,
        };
        let value = self.joined(&value)?;
        let update = match target.kind() {
            NodeKind::Element => Update::ReplaceElementContent { text: value, is_number },
            NodeKind::Comment if value.contains("--") || value.ends_with('-') => {
                return Err(fail("XQDY0072", "a comment must not contain \"--\" or end with \"-\""));
            }
            NodeKind::ProcessingInstruction if value.contains("?>") => {
                return Err(fail("XQDY0026", "a processing instruction must not contain \"?>\""));
            }
            _ => Update::ReplaceValue(value),
        };
        self.pending.push(target, update);
        Ok(())
    }

    fn rename(&mut self, target: &Plan, name: &Plan, context: &Arc<StaticContext>, env: &mut Env) -> Result<()> {
        let named = |kind| matches!(kind, NodeKind::Element | NodeKind::Attribute | NodeKind::ProcessingInstruction);
        let target = self.eval(target, env)?;
        let target = single(&target, "XUTY0012", "a single element, attribute or processing instruction node", named)?;
        let name = Naming::Computed(Box::new(name.clone()));
        let name = match target.kind() {
            NodeKind::Element => {
                let name = self.element_name(&name, context, env)?;
                check_element_name(&target, &name)?;
                name
            }
            NodeKind::Attribute => {
                let name = self.attribute_name(&name, context, env)?;
                if let Some(parent) = target.parent() {
                    check_attribute_names(&parent, [&name])?;
                }
                name
            }
            _ => {
                let name = self.ncname(&name, env, "XQDY0041", "the target of a processing instruction")?;
                if name.eq_ignore_ascii_case("xml") {
                    return Err(fail("XQDY0064", "the target of a processing instruction must not be \"xml\""));
                }
                QName::local(name)
            }
        };
        self.pending.push(target, Update::Rename(name));
        Ok(())
    }

    /// Copies a single node. Error: XUTY0013.
    fn copy(&mut self, source: &Sequence, context: &StaticContext) -> Result<Arc<Tree>> {
        let Some(Item::Node(node)) = source.single() else {
            return Err(fail("XUTY0013", "the source of a copy clause must be a single node"));
        };
        self.charge(node.tree.size(node.pre) as usize)?;
        let mut tree = None;
        let base = crate::functions::nodes::base_of(&node, context.base_uri.as_ref());
        sink(copy_node(&node, context.copy_namespaces.0, base).map(|copy| tree = Some(copy)))?;
        let tree = with_keys_of_source(tree.expect("set unless there was an error"), &node.tree);
        Ok(marked(tree, is_own_response(&node)))
    }

    /// Evaluates `modify` and applies its updates to the copies. Errors: XUDY0014, XUDY0037, and the errors of applying
    /// updates.
    fn modify(
        &mut self,
        copies: &[Arc<Tree>],
        modify: &Plan,
        context: &StaticContext,
        env: &mut Env,
    ) -> Result<Vec<Sequence>> {
        let outer = std::mem::take(&mut self.pending);
        let evaluated = self.eval(modify, env);
        let pending = std::mem::replace(&mut self.pending, outer);
        evaluated?;
        if pending.documents().next().is_some() {
            return Err(fail("XUDY0037", "stored documents cannot be changed in a modify clause"));
        }
        for primitive in pending.primitives() {
            if matches!(primitive.update, Update::Put(_)) {
                return Err(fail("XUDY0037", "fn:put is not allowed in a modify clause"));
            }
            if !copies.iter().any(|copy| Arc::ptr_eq(copy, &primitive.target.tree)) {
                return Err(fail(
                    "XUDY0014",
                    "the modify clause targets a node that was not created by the copy clause",
                ));
            }
        }
        check_conflicts(pending.primitives())?;
        let touched =
            copies.iter().filter(|copy| pending.primitives().iter().any(|p| Arc::ptr_eq(copy, &p.target.tree)));
        self.charge(touched.map(|copy| copy.len() as usize).sum())?;
        let applied = pending.apply(context.copy_namespaces.1)?;
        let modified = copies
            .iter()
            .map(|copy| marked(with_keys_of_copy(applied.tree(copy), copy), is_own_response(&Node::root_of(copy))));
        Ok(modified.map(|tree| Sequence::from(Node::root_of(&tree))).collect())
    }

    fn copy_modify(
        &mut self,
        copies: &[(Slot, Plan)],
        modify: &Plan,
        result: &Plan,
        context: &Arc<StaticContext>,
        env: &mut Env,
    ) -> Result<Sequence> {
        let mut trees = Vec::with_capacity(copies.len());
        for (slot, source) in copies {
            let source = self.eval(source, env)?;
            let tree = self.copy(&source, context)?;
            env.slots[*slot] = Sequence::from(Node::root_of(&tree));
            trees.push(tree);
        }
        let modified = self.modify(&trees, modify, context, env)?;
        for ((slot, _), value) in copies.iter().zip(modified) {
            env.slots[*slot] = value;
        }
        self.eval(result, env)
    }

    fn transform(
        &mut self,
        input: &Plan,
        modify: &Plan,
        context: &Arc<StaticContext>,
        env: &mut Env,
    ) -> Result<Sequence> {
        let source = self.eval(input, env)?;
        let tree = self.copy(&source, context)?;
        let focus = Focus { item: Item::Node(Node::root_of(&tree)), position: 1, size: 1 };
        let outer = env.focus.replace(focus);
        let modified = self.modify(&[tree], modify, context, env);
        env.focus = outer;
        Ok(Sequence::concat(modified?))
    }
}
