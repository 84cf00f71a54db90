//! Arrays — F&O 3.1 §17.3.

use super::args::{Args, count};
use super::collation::comparison;
use super::higher_order;
use super::signature::{Depends, FunctionEntry, function};
use crate::context::ARRAY_NAMESPACE;
use crate::eval::CallContext;
use phoenixmldb_xdm::error::{Error, Result, fail};
use phoenixmldb_xdm::limits::FLAT_MEMBERS_MAX;
use phoenixmldb_xdm::{Array, Flattened, Function, Item, Sequence};
use std::sync::Arc;

const fn array(
    local: &'static str,
    params: &'static [&'static str],
    result: &'static str,
    run: fn(&mut CallContext<'_>, Vec<Sequence>) -> Result<Sequence>,
) -> FunctionEntry {
    function(ARRAY_NAMESPACE, local, params, result, run)
}

const ONE: &str = "function(item()*) as item()*";
const TWO: &str = "function(item()*, item()*) as item()*";

pub(super) const TABLE: &[FunctionEntry] = &[
    array("size", &["array(*)"], "xs:integer", |_, args| Ok(count(Args::new(args).array(0)?.len()))),
    array("get", &["array(*)", "xs:integer"], "item()*", get),
    array("put", &["array(*)", "xs:integer", "item()*"], "array(*)", put),
    array("append", &["array(*)", "item()*"], "array(*)", append),
    array("subarray", &["array(*)", "xs:integer", "xs:integer"], "array(*)", subarray).required(2),
    array("remove", &["array(*)", "xs:integer*"], "array(*)", remove),
    array("insert-before", &["array(*)", "xs:integer", "item()*"], "array(*)", insert_before),
    array("head", &["array(*)"], "item()*", head),
    array("tail", &["array(*)"], "array(*)", tail),
    array("reverse", &["array(*)"], "array(*)", reverse),
    array("join", &["array(*)*"], "array(*)", join),
    array("for-each", &["array(*)", ONE], "array(*)", for_each).depends(Depends::Call),
    array("filter", &["array(*)", "function(item()*) as xs:boolean"], "array(*)", filter).depends(Depends::Call),
    array("fold-left", &["array(*)", "item()*", TWO], "item()*", fold_left).depends(Depends::Call),
    array("fold-right", &["array(*)", "item()*", TWO], "item()*", fold_right).depends(Depends::Call),
    array("for-each-pair", &["array(*)", "array(*)", TWO], "array(*)", for_each_pair).depends(Depends::Call),
    array("sort", &["array(*)", "xs:string?", "function(item()*) as xs:anyAtomicType*"], "array(*)", sort)
        .required(1)
        .depends(Depends::Context)
        .depends(Depends::Call),
    array("flatten", &["item()*"], "item()*", flatten),
];

fn made(members: Vec<Sequence>) -> Result<Sequence> {
    Ok(Sequence::from(Function::from(Array::new(members))))
}

fn outside(position: i128, length: usize) -> Box<Error> {
    fail("FOAY0001", format!("array index {position} is out of bounds for an array of size {length}"))
}

/// Converts a position from 1 to an index from 0. Error: FOAY0001 for positions beyond `last`.
fn index(args: &Args, at: usize, last: usize, length: usize) -> Result<usize> {
    let position = args.integer(at)?.unwrap_or(0);
    let index = usize::try_from(position).ok().filter(|position| (1..=last).contains(position));
    index.map(|position| position - 1).ok_or_else(|| outside(position, length))
}

fn get(_: &mut CallContext<'_>, args: Vec<Sequence>) -> Result<Sequence> {
    let args = Args::new(args);
    let array = args.array(0)?;
    let at = index(&args, 1, array.len(), array.len())?;
    array.member(at).cloned().ok_or_else(|| outside(at as i128 + 1, array.len()))
}

/// Takes an array argument in order to change it. It is only copied if anything else uses it, which is cheap.
fn owned(args: &mut Args, at: usize) -> Result<Array> {
    let array = args.array(at)?;
    args.take(at);
    Ok(Arc::unwrap_or_clone(array))
}

fn changed(array: Array) -> Result<Sequence> {
    Ok(Sequence::from(Function::from(array)))
}

fn put(_: &mut CallContext<'_>, args: Vec<Sequence>) -> Result<Sequence> {
    let mut args = Args::new(args);
    let mut array = owned(&mut args, 0)?;
    let at = index(&args, 1, array.len(), array.len())?;
    array.set(at, args.take(2));
    changed(array)
}

fn append(_: &mut CallContext<'_>, args: Vec<Sequence>) -> Result<Sequence> {
    let mut args = Args::new(args);
    let mut array = owned(&mut args, 0)?;
    array.insert(array.len(), args.take(1));
    changed(array)
}

fn subarray(_: &mut CallContext<'_>, args: Vec<Sequence>) -> Result<Sequence> {
    let mut args = Args::new(args);
    let mut array = owned(&mut args, 0)?;
    let from = index(&args, 1, array.len() + 1, array.len())?;
    let end = match args.integer(2)? {
        None => array.len(),
        Some(length) if length < 0 => return Err(fail("FOAY0002", format!("length {length} is negative"))),
        Some(length) => {
            let room = array.len() - from;
            let length = usize::try_from(length).ok().filter(|length| *length <= room);
            from + length.ok_or_else(|| outside(array.len() as i128 + 1, array.len()))?
        }
    };
    array.keep(from..end);
    changed(array)
}

fn remove(_: &mut CallContext<'_>, args: Vec<Sequence>) -> Result<Sequence> {
    let mut args = Args::new(args);
    let mut array = owned(&mut args, 0)?;
    let mut gone = Vec::new();
    for position in args.get(1) {
        let one = Args::new(vec![Sequence::Empty, Sequence::One(position)]);
        gone.push(index(&one, 1, array.len(), array.len())?);
    }
    gone.sort_unstable();
    gone.dedup();
    if gone.len() > FLAT_MEMBERS_MAX {
        let mut gone = gone.into_iter().peekable();
        let stays = |at: usize| gone.next_if_eq(&at).is_none();
        let kept: Vec<bool> = (0..array.len()).map(stays).collect();
        return made(array.iter().zip(kept).filter(|(_, kept)| *kept).map(|(member, _)| member.clone()).collect());
    }
    for at in gone.into_iter().rev() {
        array.remove(at);
    }
    changed(array)
}

fn insert_before(_: &mut CallContext<'_>, args: Vec<Sequence>) -> Result<Sequence> {
    let mut args = Args::new(args);
    let mut array = owned(&mut args, 0)?;
    let at = index(&args, 1, array.len() + 1, array.len())?;
    array.insert(at, args.take(2));
    changed(array)
}

fn head(_: &mut CallContext<'_>, args: Vec<Sequence>) -> Result<Sequence> {
    let array = Args::new(args).array(0)?;
    array.member(0).cloned().ok_or_else(|| outside(1, 0))
}

fn tail(_: &mut CallContext<'_>, args: Vec<Sequence>) -> Result<Sequence> {
    let mut array = owned(&mut Args::new(args), 0)?;
    if array.is_empty() {
        return Err(outside(1, 0));
    }
    array.remove(0);
    changed(array)
}

fn reverse(_: &mut CallContext<'_>, args: Vec<Sequence>) -> Result<Sequence> {
    made(Args::new(args).array(0)?.iter().rev().cloned().collect())
}

fn join(_: &mut CallContext<'_>, args: Vec<Sequence>) -> Result<Sequence> {
    let mut joined = Array::default();
    for item in &args[0] {
        let Item::Function(Function::Array(array)) = item else { return Err(fail("XPTY0004", "expected an array")) };
        joined.append(&array);
    }
    changed(joined)
}

fn for_each(ctx: &mut CallContext<'_>, args: Vec<Sequence>) -> Result<Sequence> {
    let args = Args::new(args);
    let (array, action) = (args.array(0)?, args.function(1)?);
    made(array.iter().map(|member| ctx.call(&action, vec![member.clone()])).collect::<Result<_>>()?)
}

fn filter(ctx: &mut CallContext<'_>, args: Vec<Sequence>) -> Result<Sequence> {
    let args = Args::new(args);
    let (array, keep) = (args.array(0)?, args.function(1)?);
    let mut members = Vec::new();
    for member in &*array {
        if higher_order::truth(&ctx.call(&keep, vec![member.clone()])?)? {
            members.push(member.clone());
        }
    }
    made(members)
}

fn fold_left(ctx: &mut CallContext<'_>, args: Vec<Sequence>) -> Result<Sequence> {
    let mut args = Args::new(args);
    let (array, action, zero) = (args.array(0)?, args.function(2)?, args.take(1));
    let step = |ctx: &mut CallContext<'_>, so_far, member: &Sequence| ctx.call(&action, vec![so_far, member.clone()]);
    higher_order::fold(ctx, array.iter(), zero, step)
}

fn fold_right(ctx: &mut CallContext<'_>, args: Vec<Sequence>) -> Result<Sequence> {
    let mut args = Args::new(args);
    let (array, action, zero) = (args.array(0)?, args.function(2)?, args.take(1));
    let step = |ctx: &mut CallContext<'_>, so_far, member: &Sequence| ctx.call(&action, vec![member.clone(), so_far]);
    higher_order::fold(ctx, array.iter().rev(), zero, step)
}

fn for_each_pair(ctx: &mut CallContext<'_>, args: Vec<Sequence>) -> Result<Sequence> {
    let args = Args::new(args);
    let (a, b, action) = (args.array(0)?, args.array(1)?, args.function(2)?);
    let pairs = a.iter().zip(b.iter());
    made(pairs.map(|(a, b)| ctx.call(&action, vec![a.clone(), b.clone()])).collect::<Result<_>>()?)
}

fn sort(ctx: &mut CallContext<'_>, args: Vec<Sequence>) -> Result<Sequence> {
    let args = Args::new(args);
    let how = comparison(ctx, args.text(1)?)?;
    let key = if args.count() > 2 { Some(args.function(2)?) } else { None };
    let members = args.array(0)?.iter().cloned().collect();
    made(higher_order::sorted(ctx, members, key.as_ref(), &how)?)
}

fn flatten(_: &mut CallContext<'_>, args: Vec<Sequence>) -> Result<Sequence> {
    Ok(Flattened::new(Args::new(args).take(0)).collect())
}
