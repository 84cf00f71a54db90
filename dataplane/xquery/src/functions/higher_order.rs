//! Higher-order functions — F&O 3.1 §16.

use super::args::{Args, count};
use super::collation::comparison;
use super::signature::{Depends, FunctionEntry, fun};
use crate::eval::{CallContext, merge_sort};
use phoenixmldb_xdm::atomic::compare::{self, Comparison};
use phoenixmldb_xdm::error::{Result, fail};
use phoenixmldb_xdm::{Atomic, Function, Item, Sequence, size};
use std::cmp::Ordering;

const ONE: &str = "function(item()) as item()*";
const TWO: &str = "function(item()*, item()) as item()*";

pub(super) const TABLE: &[FunctionEntry] = &[
    fun("for-each", &["item()*", ONE], "item()*", for_each).depends(Depends::Call),
    fun("filter", &["item()*", "function(item()) as xs:boolean"], "item()*", filter).depends(Depends::Call),
    fun("fold-left", &["item()*", "item()*", TWO], "item()*", fold_left).depends(Depends::Call),
    fun("fold-right", &["item()*", "item()*", "function(item(), item()*) as item()*"], "item()*", fold_right)
        .depends(Depends::Call),
    fun("for-each-pair", &["item()*", "item()*", "function(item(), item()) as item()*"], "item()*", for_each_pair)
        .depends(Depends::Call),
    fun("sort", &["item()*", "xs:string?", "function(item()) as xs:anyAtomicType*"], "item()*", sort)
        .required(1)
        .depends(Depends::Context)
        .depends(Depends::Call),
    fun("apply", &["function(*)", "array(*)"], "item()*", apply).depends(Depends::Call),
    fun("function-arity", &["function(*)"], "xs:integer", |_, args| Ok(count(Args::new(args).function(0)?.arity()))),
    fun("function-name", &["function(*)"], "xs:QName?", function_name),
];

/// The result of a predicate function as a boolean. Error: XPTY0004.
pub(super) fn truth(sequence: &Sequence) -> Result<bool> {
    match sequence.single() {
        Some(Item::Atomic(Atomic::Boolean(value) | Atomic::JsonBoolean(value))) => Ok(value),
        Some(Item::Node(_) | Item::Atomic(Atomic::Untyped(_) | Atomic::JsonNumber(_))) => {
            let values = sequence.atomize()?;
            let cast = values
                .first()
                .filter(|_| values.len() == 1)
                .map(|value| value.cast_as(phoenixmldb_xdm::AtomicType::Boolean, &|_| None));
            match cast.transpose()? {
                Some(Atomic::Boolean(value)) => Ok(value),
                _ => Err(fail("XPTY0004", "a predicate function must return a single xs:boolean")),
            }
        }
        _ => Err(fail("XPTY0004", "a predicate function must return a single xs:boolean")),
    }
}

fn for_each(ctx: &mut CallContext<'_>, args: Vec<Sequence>) -> Result<Sequence> {
    let args = Args::new(args);
    let action = args.function(1)?;
    let mut results = Vec::new();
    for item in args.get(0) {
        ctx.hold(size::ITEM_BYTES as usize)?;
        results.push(ctx.call(&action, vec![Sequence::One(item)])?);
    }
    ctx.evaluator.concat(results)
}

fn filter(ctx: &mut CallContext<'_>, args: Vec<Sequence>) -> Result<Sequence> {
    let args = Args::new(args);
    let keep = args.function(1)?;
    let mut kept = Vec::new();
    for item in args.get(0) {
        if truth(&ctx.call(&keep, vec![Sequence::One(item.clone())])?)? {
            ctx.hold(size::ITEM_BYTES as usize)?;
            kept.push(item);
        }
    }
    Ok(Sequence::from(kept))
}

fn fold_left(ctx: &mut CallContext<'_>, args: Vec<Sequence>) -> Result<Sequence> {
    let mut args = Args::new(args);
    let (items, zero, action) = (args.take(0), args.take(1), args.function(2)?);
    fold(ctx, items.iter(), zero, |ctx, so_far, item| ctx.call(&action, vec![so_far, Sequence::One(item)]))
}

fn fold_right(ctx: &mut CallContext<'_>, args: Vec<Sequence>) -> Result<Sequence> {
    let mut args = Args::new(args);
    let (items, zero, action) = (args.take(0), args.take(1), args.function(2)?);
    fold(ctx, items.iter().rev(), zero, |ctx, so_far, item| ctx.call(&action, vec![Sequence::One(item), so_far]))
}

/// Calls a function repeatedly with its own last result. Earlier results are dropped.
pub(super) fn fold<T>(
    ctx: &mut CallContext<'_>,
    items: impl Iterator<Item = T>,
    zero: Sequence,
    mut step: impl FnMut(&mut CallContext<'_>, Sequence, T) -> Result<Sequence>,
) -> Result<Sequence> {
    let held = ctx.dynamic().budget.held_bytes();
    let mut so_far = zero;
    for item in items {
        so_far = step(ctx, so_far, item)?;
        ctx.evaluator.keep(held, &so_far);
    }
    Ok(so_far)
}

fn for_each_pair(ctx: &mut CallContext<'_>, args: Vec<Sequence>) -> Result<Sequence> {
    let args = Args::new(args);
    let action = args.function(2)?;
    let mut results = Vec::new();
    for (a, b) in args.get(0).iter().zip(args.get(1).iter()) {
        ctx.hold(size::ITEM_BYTES as usize)?;
        results.push(ctx.call(&action, vec![Sequence::One(a), Sequence::One(b)])?);
    }
    ctx.evaluator.concat(results)
}

fn sort(ctx: &mut CallContext<'_>, args: Vec<Sequence>) -> Result<Sequence> {
    let args = Args::new(args);
    let how = comparison(ctx, args.text(1)?)?;
    let key = if args.count() > 2 { Some(args.function(2)?) } else { None };
    let items = args.get(0).iter().map(Sequence::One).collect();
    Ok(Sequence::concat(sorted(ctx, items, key.as_ref(), &how)?))
}

/// A stable sort (§16.2.6). Keys are compared value by value, and a shorter key comes first.
pub(super) fn sorted(
    ctx: &mut CallContext<'_>,
    mut members: Vec<Sequence>,
    key: Option<&Function>,
    how: &Comparison,
) -> Result<Vec<Sequence>> {
    let mut keys = Vec::with_capacity(members.len());
    for member in &members {
        keys.push(match key {
            Some(key) => ctx.call(key, vec![member.clone()])?.atomize()?,
            None => member.atomize()?,
        });
    }
    let order = merge_sort(members.len(), |a, b| {
        ctx.charge(1)?;
        compare_keys(&keys[a], &keys[b], how)
    })?;
    Ok(order.into_iter().map(|index| std::mem::take(&mut members[index])).collect())
}

pub(crate) fn compare_keys(a: &[Atomic], b: &[Atomic], how: &Comparison) -> Result<Ordering> {
    for (a, b) in a.iter().zip(b) {
        let order = compare::sort_compare(a, b, how)?;
        if order.is_ne() {
            return Ok(order);
        }
    }
    Ok(a.len().cmp(&b.len()))
}

fn apply(ctx: &mut CallContext<'_>, args: Vec<Sequence>) -> Result<Sequence> {
    let args = Args::new(args);
    let (function, array) = (args.function(0)?, args.array(1)?);
    if function.arity() != array.len() {
        let (has, given) = (function.arity(), array.len());
        return Err(fail("FOAP0001", format!("a function of arity {has} was applied to an array of size {given}")));
    }
    ctx.call(&function, array.iter().cloned().collect())
}

fn function_name(_: &mut CallContext<'_>, args: Vec<Sequence>) -> Result<Sequence> {
    Ok(match Args::new(args).function(0)? {
        Function::Callable(callable) => callable.name().map(|name| Atomic::from(name.clone())).into(),
        Function::Map(_) | Function::Array(_) => Sequence::Empty,
    })
}
