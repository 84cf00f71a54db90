//! Sequences — F&O 3.1 §14.1 to §14.3.

use super::args::{Args, boolean};
use super::collation::comparison;
use super::deep_equal;
use super::numeric::round_half_up;
use super::signature::{Depends, FunctionEntry, fun};
use crate::eval::CallContext;
use hashbrown::{HashMap, HashSet};
use phoenixmldb_xdm::atomic::compare;
use phoenixmldb_xdm::error::{Result, fail};
use phoenixmldb_xdm::{Atomic, Item, Sequence};

pub(super) const TABLE: &[FunctionEntry] = &[
    fun("empty", &["item()*"], "xs:boolean", |_, args| Ok(boolean(args[0].is_empty()))),
    fun("exists", &["item()*"], "xs:boolean", |_, args| Ok(boolean(!args[0].is_empty()))),
    fun("head", &["item()*"], "item()?", |_, args| Ok(args[0].slice(0, 1))),
    fun("tail", &["item()*"], "item()*", |_, args| Ok(args[0].slice(1, usize::MAX))),
    fun("insert-before", &["item()*", "xs:integer", "item()*"], "item()*", insert_before),
    fun("remove", &["item()*", "xs:integer"], "item()*", remove),
    fun("reverse", &["item()*"], "item()*", |_, args| Ok(args[0].iter().rev().collect())),
    fun("subsequence", &["item()*", "xs:double", "xs:double"], "item()*", subsequence).required(2),
    fun("unordered", &["item()*"], "item()*", |_, mut args| Ok(args.remove(0))),
    fun("distinct-values", &["xs:anyAtomicType*", "xs:string"], "xs:anyAtomicType*", distinct_values)
        .required(1)
        .depends(Depends::Context),
    fun("index-of", &["xs:anyAtomicType*", "xs:anyAtomicType", "xs:string"], "xs:integer*", index_of)
        .required(2)
        .depends(Depends::Context),
    fun("deep-equal", &["item()*", "item()*", "xs:string"], "xs:boolean", deep_equal)
        .required(2)
        .depends(Depends::Context),
    fun("zero-or-one", &["item()*"], "item()?", zero_or_one),
    fun("one-or-more", &["item()*"], "item()+", one_or_more),
    fun("exactly-one", &["item()*"], "item()", exactly_one),
    fun("data", &["item()*"], "xs:anyAtomicType*", data).required(0).depends(Depends::Focus),
];

/// Converts a position from 1 to an index from 0, limited to `0..=length`.
fn index(position: i128, length: usize) -> usize {
    usize::try_from(position.saturating_sub(1)).map_or(if position < 1 { 0 } else { length }, |index| index.min(length))
}

fn insert_before(_: &mut CallContext<'_>, args: Vec<Sequence>) -> Result<Sequence> {
    let mut args = Args::new(args);
    let at = index(args.integer(1)?.unwrap_or(1), args.get(0).len());
    let (target, inserted) = (args.take(0), args.take(2));
    Ok(Sequence::concat(vec![target.slice(0, at), inserted, target.slice(at, usize::MAX)]))
}

fn remove(_: &mut CallContext<'_>, args: Vec<Sequence>) -> Result<Sequence> {
    let args = Args::new(args);
    let (target, position) = (args.get(0), args.integer(1)?.unwrap_or(0));
    if position < 1 || position > target.len() as i128 {
        return Ok(target.clone());
    }
    let at = index(position, target.len());
    Ok(Sequence::concat(vec![target.slice(0, at), target.slice(at + 1, usize::MAX)]))
}

fn subsequence(_: &mut CallContext<'_>, args: Vec<Sequence>) -> Result<Sequence> {
    let args = Args::new(args);
    let start = round_half_up(args.double(1)?.unwrap_or(f64::NAN));
    let end =
        if args.count() == 2 { f64::INFINITY } else { start + round_half_up(args.double(2)?.unwrap_or(f64::NAN)) };
    if start.is_nan() || end.is_nan() {
        return Ok(Sequence::Empty);
    }
    // Casts from floating-point numbers saturate, so infinities become the ends of the sequence.
    let from = (start.max(1.0) - 1.0) as usize;
    let to = (end.max(1.0) - 1.0) as usize;
    Ok(args.get(0).slice(from, to))
}

fn distinct_values(ctx: &mut CallContext<'_>, args: Vec<Sequence>) -> Result<Sequence> {
    let args = Args::new(args);
    let how = comparison(ctx, args.text(1)?)?;
    let mut seen: HashMap<_, Vec<Atomic>> = HashMap::new();
    let mut kept = Vec::new();
    let values = args.get(0).atomize()?;
    // Floats and exact numbers are compared as floats. Different exact numbers can equal the same float.
    let has_floats = values.iter().any(|value| matches!(value, Atomic::Float(_)));
    let (mut floats, mut exact) = (HashSet::new(), HashSet::new());
    for value in values {
        let is_float = matches!(value, Atomic::Float(_));
        let bits = if has_floats { float_bits(&value) } else { None };
        let others = if is_float { &exact } else { &floats };
        if bits.is_some_and(|bits| others.contains(&bits)) {
            continue;
        }
        let group = seen.entry(compare::grouping_key(&value, &how)).or_default();
        ctx.charge(group.len())?;
        // The key alone decides for texts.
        let is_same = |other: &Atomic| match (other.as_json_number(), value.as_json_number()) {
            (None, None) if value.as_text().is_some() => other.as_text().is_some(),
            (Some(known), Some(new)) if known == new => true,
            _ => compare::deep_equal(other, &value, &how),
        };
        if !group.iter().any(is_same) {
            group.push(value.clone());
            kept.push(Item::Atomic(value));
            let own = if is_float { &mut floats } else { &mut exact };
            own.extend(bits);
        }
    }
    Ok(Sequence::from(kept))
}

/// The bits that floats and exact numbers are compared by; `None` for NaN and other values.
fn float_bits(value: &Atomic) -> Option<u32> {
    let float = compare::to_float(value)?;
    // Positive and negative zero are equal.
    (!float.is_nan()).then(|| if float == 0.0 { 0 } else { float.to_bits() })
}

fn index_of(ctx: &mut CallContext<'_>, args: Vec<Sequence>) -> Result<Sequence> {
    let args = Args::new(args);
    let how = comparison(ctx, args.text(2)?)?;
    let Some(search) = args.atomic(1)? else { return Ok(Sequence::Empty) };
    let position_if_equal = |(at, value): (usize, &Atomic)| {
        let is_equal = compare::value_compare(compare::Op::Eq, value, &search, &how).unwrap_or(false);
        is_equal.then(|| Item::Atomic(Atomic::count(at + 1)))
    };
    let index = how.collation.is_none().then(|| ctx.evaluator.value_index(args.get(0))).flatten();
    if let Some(candidates) = index.as_ref().and_then(|index| index.candidates(&search)) {
        let found: Sequence = candidates.filter_map(position_if_equal).collect();
        ctx.charge(found.len())?;
        return Ok(found);
    }
    let values = args.get(0).atomize()?;
    ctx.charge(values.len())?;
    Ok(values.iter().enumerate().filter_map(position_if_equal).collect())
}

fn deep_equal(ctx: &mut CallContext<'_>, args: Vec<Sequence>) -> Result<Sequence> {
    let args = Args::new(args);
    let how = comparison(ctx, args.text(2)?)?;
    Ok(boolean(deep_equal::sequences(args.get(0), args.get(1), &how)?))
}

fn zero_or_one(_: &mut CallContext<'_>, mut args: Vec<Sequence>) -> Result<Sequence> {
    if args[0].len() > 1 {
        return Err(fail("FORG0003", format!("fn:zero-or-one was called with {} items", args[0].len())));
    }
    Ok(args.remove(0))
}

fn one_or_more(_: &mut CallContext<'_>, mut args: Vec<Sequence>) -> Result<Sequence> {
    if args[0].is_empty() {
        return Err(fail("FORG0004", "fn:one-or-more was called with no items"));
    }
    Ok(args.remove(0))
}

fn exactly_one(_: &mut CallContext<'_>, mut args: Vec<Sequence>) -> Result<Sequence> {
    if args[0].len() != 1 {
        return Err(fail("FORG0005", format!("fn:exactly-one was called with {} items", args[0].len())));
    }
    Ok(args.remove(0))
}

fn data(ctx: &mut CallContext<'_>, args: Vec<Sequence>) -> Result<Sequence> {
    let values = match args.first() {
        Some(arg) => arg.atomize()?,
        None => Sequence::One(ctx.context_item()?.clone()).atomize()?,
    };
    Ok(values.into_iter().map(Item::Atomic).collect())
}
