//! Reads the arguments of a call. The evaluator has converted them to the types of the function table, so most checks
//! here only guard against mistakes in the table.

use crate::eval::CallContext;
use phoenixmldb_xdm::atomic::{Atomic, AtomicType, Integer};
use phoenixmldb_xdm::error::{Result, fail};
use phoenixmldb_xdm::function::{Array, Function, Map};
use phoenixmldb_xdm::item::Item;
use phoenixmldb_xdm::sequence::Sequence;
use phoenixmldb_xdm::{Node, QueryBudget, Str};
use std::sync::Arc;

/// The arguments of a call.
pub(super) struct Args(Vec<Sequence>);

impl Args {
    pub(super) fn new(args: Vec<Sequence>) -> Self {
        Self(args)
    }

    pub(super) fn count(&self) -> usize {
        self.0.len()
    }

    /// The argument at an index; the empty sequence when it was left out.
    pub(super) fn get(&self, at: usize) -> &Sequence {
        self.0.get(at).unwrap_or(&Sequence::Empty)
    }

    pub(super) fn take(&mut self, at: usize) -> Sequence {
        self.0.get_mut(at).map(std::mem::take).unwrap_or_default()
    }

    pub(super) fn atomic(&self, at: usize) -> Result<Option<Atomic>> {
        match self.get(at) {
            Sequence::Empty | Sequence::Null => Ok(None),
            Sequence::One(Item::Atomic(value)) => Ok(Some(value.clone())),
            other => Ok(other.atomize()?.pop()),
        }
    }

    /// A text argument; `None` for the empty sequence.
    pub(super) fn text(&self, at: usize) -> Result<Option<Str>> {
        match self.get(at).first() {
            None => Ok(None),
            Some(Item::Atomic(value)) => Ok(Some(value.to_str())),
            Some(item) => {
                let mut values = Vec::new();
                item.atomize(&mut values)?;
                Ok(values.first().map(Atomic::to_str))
            }
        }
    }

    /// A text argument. The empty sequence gives an empty text.
    pub(super) fn text_or_empty(&self, at: usize) -> Result<Str> {
        Ok(self.text(at)?.unwrap_or_default())
    }

    pub(super) fn double(&self, at: usize) -> Result<Option<f64>> {
        self.atomic(at)?.map(|atomic| to_double(&atomic)).transpose()
    }

    /// An integer argument of any size.
    pub(super) fn whole(&self, at: usize) -> Result<Option<Integer>> {
        match self.atomic(at)? {
            None => Ok(None),
            Some(Atomic::Integer(value, _)) => Ok(Some(value)),
            Some(other) => Err(fail("XPTY0004", format!("expected xs:integer, found {}", other.type_of()))),
        }
    }

    /// An integer argument that is a position, length or precision. A value of more than 128 bits becomes the nearest
    /// one that has 128.
    pub(super) fn integer(&self, at: usize) -> Result<Option<i128>> {
        Ok(self.whole(at)?.map(|value| value.saturated()))
    }

    pub(super) fn node(&self, at: usize) -> Result<Option<Node>> {
        match self.get(at).first() {
            None => Ok(None),
            Some(Item::Node(node)) => Ok(Some(node)),
            Some(_) => Err(fail("XPTY0004", "expected a node")),
        }
    }

    pub(super) fn function(&self, at: usize) -> Result<Function> {
        match self.get(at).first() {
            Some(Item::Function(function)) => Ok(function),
            _ => Err(fail("XPTY0004", "expected a function")),
        }
    }

    pub(super) fn map(&self, at: usize) -> Result<Arc<Map>> {
        match self.get(at).first() {
            Some(Item::Function(Function::Map(map))) => Ok(map),
            _ => Err(fail("XPTY0004", "expected a map")),
        }
    }

    pub(super) fn array(&self, at: usize) -> Result<Arc<Array>> {
        match self.get(at).first() {
            Some(Item::Function(Function::Array(array))) => Ok(array),
            _ => Err(fail("XPTY0004", "expected an array")),
        }
    }
}

/// Calls `f` with the text of each typed value, and charges for those of long numbers. Errors: FOTY0013, those of the
/// budget, and those of `f`.
pub(super) fn each_text(budget: &QueryBudget, value: &Sequence, mut f: impl FnMut(&str) -> Result<()>) -> Result<()> {
    let mut written = String::new();
    let mut one = |item: &Item| match item {
        Item::Atomic(value) => match value.as_text() {
            Some(text) => f(text),
            None => {
                written.clear();
                budget.write_text(value, &mut written)?;
                f(&written)
            }
        },
        Item::Node(node) if !node.tree.has_json() => f(node.string_value()),
        Item::Node(_) | Item::Function(_) => {
            let mut values = Vec::new();
            item.atomize(&mut values)?;
            values.iter().try_for_each(|value| f(&budget.text_of(value)?))
        }
    };
    match value {
        Sequence::One(item) => one(item),
        Sequence::Many(items) => items.iter().try_for_each(one),
        other => other.iter().try_for_each(|item| one(&item)),
    }
}

/// The context item, for a function without arguments. Error: XPDY0002.
pub(super) fn context_item(ctx: &CallContext<'_>) -> Result<Item> {
    ctx.context_item().cloned()
}

/// An optional node argument. The context item stands in for it when it was left out. Errors: XPDY0002, XPTY0004.
pub(super) fn node_or_context(ctx: &CallContext<'_>, args: &Args, at: usize) -> Result<Option<Node>> {
    if args.count() > at {
        return args.node(at);
    }
    match context_item(ctx)? {
        Item::Node(node) => Ok(Some(node)),
        Item::Atomic(_) | Item::Function(_) => Err(fail("XPTY0004", "the context item is not a node")),
    }
}

/// A number as `xs:double`. Error: XPTY0004 for other values.
pub(super) fn to_double(atomic: &Atomic) -> Result<f64> {
    Ok(match atomic {
        Atomic::Double(value) => *value,
        Atomic::Float(value) => f64::from(*value),
        Atomic::Integer(value, _) => value.to_f64(),
        Atomic::Decimal(value) => value.to_f64(),
        other => return Err(fail("XPTY0004", format!("expected a number, found {}", other.type_of()))),
    })
}

/// A result of type `xs:integer`.
pub(super) fn integer(value: i128) -> Sequence {
    Sequence::One(Item::Atomic(Atomic::Integer(Integer::from(value), AtomicType::Integer)))
}

/// A result of type `xs:integer` for a number of things.
pub(super) fn count(value: usize) -> Sequence {
    Sequence::One(Item::Atomic(Atomic::count(value)))
}

/// A result of type `xs:boolean`.
pub(super) fn boolean(value: bool) -> Sequence {
    Sequence::One(Item::Atomic(Atomic::Boolean(value)))
}

/// A result of type `xs:double`.
pub(super) fn double(value: f64) -> Sequence {
    Sequence::One(Item::Atomic(Atomic::Double(value)))
}

/// A result of type `xs:string*`.
pub(super) fn strings<T: Into<Str>>(texts: impl IntoIterator<Item = T>) -> Sequence {
    texts.into_iter().map(|text| Item::string(text)).collect()
}
