//! Updating functions that set, append, remove and merge JSON values.
//!
//! ```text
//!  value ─► JSON text ─► elements of the XML view (content.rs) ─► replace, insert and delete primitives
//! ```
//!
//! Each primitive concerns one member or item, so changes to different parts of a document combine, and the rest of the
//! document is never converted.

mod conflicts;
mod content;
mod targets;
mod values;

pub(crate) use conflicts::check_conflicts;
pub(super) use values::document_text;

use super::args::Args;
use super::signature::{Depends, FunctionEntry, function};
use crate::context::DATABASE_NAMESPACE;
use crate::eval::{CallContext, RowsByText};
use crate::merge_patch::{Change, Changes, ObjectPatch, PatchError};
use content::{Place, content};
use phoenixmldb_xdm::error::{Error, Result, fail};
use phoenixmldb_xdm::json::ITEM;
use phoenixmldb_xdm::json::key_of;
use phoenixmldb_xdm::json_values::JsonValue;
use phoenixmldb_xdm::update::Update;
use phoenixmldb_xdm::{Item, Node, NodeKind, Sequence, Str};
use targets::{Kind, element_of, kind_of, name_of, require, single, wrong_target};
use values::json_text;

// Targets are declared as `item()*`, so that a wrong one gets advice instead of a type error.
pub(super) const TABLE: &[FunctionEntry] = &[
    updating("json-set", &["item()*", "item()*"], set_value),
    updating("json-set", &["item()*", "xs:anyAtomicType", "item()*"], set_member),
    updating("json-append", &["item()*", "item()*"], append),
    updating("json-remove", &["item()*"], remove_values),
    updating("json-remove", &["item()*", "xs:anyAtomicType*"], remove_members),
    updating("json-merge", &["item()*", "item()*"], merge),
];

const fn updating(
    local: &'static str,
    params: &'static [&'static str],
    run: fn(&mut CallContext<'_>, Vec<Sequence>) -> Result<Sequence>,
) -> FunctionEntry {
    function(DATABASE_NAMESPACE, local, params, "empty-sequence()", run).depends(Depends::Outside).updating()
}

fn set_value(ctx: &mut CallContext<'_>, args: Vec<Sequence>) -> Result<Sequence> {
    let args = Args::new(args);
    let target = single(args.get(0), "to set a member that may be missing, use dbxml:json-set($object, $key, $value)")?;
    let text = json_text(ctx, args.get(1))?;
    replace(ctx, target, &text).map(|()| Sequence::Empty)
}

/// Carries out `replace value of node` on a JSON value, unless the new value is a single string or number. Those replace only
/// the text, as in XML, so that the target keeps its type. Returns whether it has.
pub(crate) fn replace_value(ctx: &mut CallContext<'_>, target: &Node, value: &Sequence) -> Result<bool> {
    let is_text = match value {
        Sequence::Null => true,
        Sequence::One(Item::Atomic(value)) => value.as_boolean().is_none(),
        Sequence::One(Item::Node(node)) => matches!(node.tree.json_value(node.pre), None | Some(JsonValue::Number)),
        Sequence::One(Item::Function(_))
        | Sequence::Empty
        | Sequence::Many(_)
        | Sequence::Range(..)
        | Sequence::Nodes(..) => false,
    };
    let element = match target.kind() {
        NodeKind::Element => Some(target.clone()),
        NodeKind::Text => target.parent(),
        NodeKind::Document | NodeKind::Attribute | NodeKind::Comment | NodeKind::ProcessingInstruction => None,
    };
    let Some(element) = element.filter(|element| element.tree.is_json() && !is_text) else { return Ok(false) };
    let text = json_text(ctx, value).map_err(|error| error.about(&Item::Node(element.clone())))?;
    let parent = element.parent().unwrap_or_else(|| element.clone());
    // The name of the root depends on its value.
    if parent.kind() == NodeKind::Document {
        return replace(ctx, element, &text).map(|()| true);
    }
    let place = Place { parent: &parent, key: None, replaces_children: false };
    let value = content(ctx, &place, &text)?;
    ctx.evaluator.pending.push(element, Update::ReplaceJsonValue(value));
    Ok(true)
}

fn set_member(ctx: &mut CallContext<'_>, args: Vec<Sequence>) -> Result<Sequence> {
    let args = Args::new(args);
    let object = single(args.get(0), "to create missing objects, call dbxml:json-merge on an enclosing object")?;
    require(&object, Kind::Object, "to replace a value or an array item, use dbxml:json-set($node, $value)")?;
    let text = json_text(ctx, args.get(2))?;
    let mut changes = Changes::default();
    changes.add(args.text_or_empty(1)?.to_string(), Change::Set(&text));
    change_members(ctx, &object, changes).map(|()| Sequence::Empty)
}

fn append(ctx: &mut CallContext<'_>, args: Vec<Sequence>) -> Result<Sequence> {
    const ADVICE: &str = "to create an array, use dbxml:json-set($object, $key, [$value])";
    let args = Args::new(args);
    // A path to the items, as a comparison needs it.
    let is_item =
        |item: &Item| element_of(item).is_ok_and(|it| name_of(&it.tree, it.pre) == ITEM && kind_of(&it) != Kind::Array);
    if let Some(Item::Node(item)) = args.get(0).first().filter(is_item) {
        return Err(wrong_target(&item, "is an item of an array", "to append to that array, remove the step /_"));
    }
    let array = single(args.get(0), ADVICE)?;
    require(&array, Kind::Array, ADVICE)?;
    let text = json_text(ctx, args.get(1))?;
    insert(ctx, &array, None, &text).map(|()| Sequence::Empty)
}

fn remove_values(ctx: &mut CallContext<'_>, args: Vec<Sequence>) -> Result<Sequence> {
    let args = Args::new(args);
    for item in args.get(0) {
        let target = element_of(&item)?;
        if target.parent().is_none_or(|parent| parent.kind() == NodeKind::Document) {
            let advice = "pass the keys to remove as a second argument, or delete the document with dbxml:delete";
            return Err(wrong_target(&target, "is the outermost value, which cannot be removed", advice));
        }
        ctx.evaluator.pending.push(target, Update::Delete);
    }
    Ok(Sequence::Empty)
}

fn remove_members(ctx: &mut CallContext<'_>, args: Vec<Sequence>) -> Result<Sequence> {
    let args = Args::new(args);
    let keys = args.get(1).atomize()?;
    for item in args.get(0) {
        let object = element_of(&item)?;
        require(&object, Kind::Object, "to remove array items, select them, as in dbxml:json-remove($array/_[1])")?;
        ctx.charge(keys.len())?;
        let mut changes = Changes::default();
        for key in &keys {
            changes.add(key.to_str().to_string(), Change::Remove);
        }
        change_members(ctx, &object, changes)?;
    }
    Ok(Sequence::Empty)
}

fn merge(ctx: &mut CallContext<'_>, args: Vec<Sequence>) -> Result<Sequence> {
    const ADVICE: &str = "merge into an enclosing object, with a nested map as the patch";
    let args = Args::new(args);
    let object = single(args.get(0), ADVICE)?;
    require(&object, Kind::Object, ADVICE)?;
    let text = json_text(ctx, args.get(1))?;
    let Some(patch) = ObjectPatch::new(&text) else {
        let message = "the patch must be a map or a JSON object; convert JSON text with parse-json(), or replace the \
                       whole value with dbxml:json-set";
        return Err(fail("XPTY0004", message));
    };
    change_members(ctx, &object, patch.changes().map_err(|error| rejected(&error))?).map(|()| Sequence::Empty)
}

/// The text of a patch is well-formed here, so only its depth can be at fault.
fn rejected(error: &PatchError) -> Box<Error> {
    fail("XQDY0901", format!("{error}; merge into an inner object, or use dbxml:json-set"))
}

/// Recurses once for each level of a patch, whose depth is limited.
fn change_members(ctx: &mut CallContext<'_>, object: &Node, mut changes: Changes<'_>) -> Result<()> {
    let tree = &object.tree;
    for row in affected_members(ctx, object, &changes) {
        ctx.charge(1)?;
        let Some(change) = changes.take(&key_of(name_of(tree, row))) else { continue };
        let member = object.at(row);
        match change {
            Change::Remove => ctx.evaluator.pending.push(member, Update::Delete),
            Change::Set(text) => replace(ctx, member, text)?,
            Change::Merge(patch) if kind_of(&member) == Kind::Object => {
                change_members(ctx, &member, patch.changes().map_err(|error| rejected(&error))?)?;
            }
            Change::Merge(patch) => replace(ctx, member, &new_object(patch)?)?,
        }
    }
    for (key, change) in changes.into_rest() {
        match change {
            Change::Remove => {}
            Change::Set(text) => insert(ctx, object, Some(&key), text)?,
            Change::Merge(patch) => insert(ctx, object, Some(&key), &new_object(patch)?)?,
        }
    }
    Ok(())
}

/// Rows that include those of all members with a change, in document order.
fn affected_members(ctx: &mut CallContext<'_>, object: &Node, changes: &Changes<'_>) -> Vec<u32> {
    let members = || object.tree.child_elements(object.pre);
    let by_key = || {
        let mut index = RowsByText::new();
        members().for_each(|row| index.entry(Str::from(&*key_of(name_of(&object.tree, row)))).or_default().push(row));
        index
    };
    let Some(index) = ctx.evaluator.search_indexes.members.of(object, by_key) else { return members().collect() };
    let mut rows: Vec<u32> = changes.names().filter_map(|key| index.get(key)).flatten().copied().collect();
    rows.sort_unstable();
    rows
}

fn new_object(patch: ObjectPatch<'_>) -> Result<String> {
    let mut text = String::new();
    patch.write("", &mut text).map_err(|error| rejected(&error))?;
    Ok(text)
}

/// Adds a member, or without a key an item, after the existing ones.
fn insert(ctx: &mut CallContext<'_>, parent: &Node, key: Option<&str>, text: &str) -> Result<()> {
    let added = content(ctx, &Place { parent, key, replaces_children: false }, text)?;
    ctx.evaluator.pending.push(parent.clone(), Update::InsertIntoAsLast(added));
    Ok(())
}

fn replace(ctx: &mut CallContext<'_>, target: Node, text: &str) -> Result<()> {
    let Some(parent) = target.parent() else {
        let message = "the outermost value of a copy cannot be replaced; copy its parent, or set its members by key";
        return Err(fail("XUDY0009", message));
    };
    if parent.kind() == NodeKind::Document && !text.starts_with(['{', '[']) {
        let advice = "pass a map or an array, or set a member with dbxml:json-set($object, $key, $value)";
        return Err(wrong_target(&target, "is the root of a document, which must be an object or an array", advice));
    }
    let replacement = {
        let name = name_of(&target.tree, target.pre);
        let key = (name != ITEM).then(|| key_of(name));
        let replaces_children = target.tree.child_elements(target.pre).next().is_some();
        content(ctx, &Place { parent: &parent, key: key.as_deref(), replaces_children }, text)?
    };
    ctx.evaluator.pending.push(target, Update::ReplaceNode(replacement));
    Ok(())
}
