//! `dbxml:similarity` and `dbxml:vector`.

use super::args::double;
use super::signature::{FunctionEntry, function};
use crate::compile::plan::{Op, Plan};
use crate::context::DATABASE_NAMESPACE;
use crate::eval::CallContext;
use crate::vectors::{cosine, read};
use phoenixmldb_xdm::atomic::parse_double;
use phoenixmldb_xdm::error::{Error, Result, fail, quoted};
use phoenixmldb_xdm::{Atomic, Function, Item, Sequence};

pub(crate) const SIMILARITY: &str = "similarity";

pub(crate) const VECTOR: &str = "vector";

pub(super) const TABLE: &[FunctionEntry] = &[
    function(DATABASE_NAMESPACE, SIMILARITY, &["item()*", "item()*", "map(*)?"], "xs:double?", similarity).required(2),
    function(DATABASE_NAMESPACE, VECTOR, &["item()*"], "xs:base64Binary?", vector),
];

/// Numbers that count as one step of work.
const NUMBERS_PER_STEP: u64 = 16;

pub(crate) fn is_vector_function(entry: &FunctionEntry) -> bool {
    entry.namespace == DATABASE_NAMESPACE && matches!(entry.local, SIMILARITY | VECTOR)
}

/// The arguments of a call of [`SIMILARITY`] or [`VECTOR`].
pub(crate) fn arguments_of<'p>(plan: &'p Plan, local: &str) -> Option<&'p [Plan]> {
    let Op::CallBuiltin(builtin, arguments, _) = &plan.op else { return None };
    (builtin.entry.namespace == DATABASE_NAMESPACE && builtin.entry.local == local).then_some(arguments.as_slice())
}

/// How many vectors an approximate search considers, if the options ask for one. Error: FORG0001.
pub(crate) fn candidates(options: &Sequence) -> Result<Option<usize>> {
    let Some(Item::Function(Function::Map(map))) = options.first() else { return Ok(None) };
    let mut candidates = None;
    for (name, value) in map.iter() {
        if name.to_str() != "candidates" {
            let message = format!("unknown option {} of dbxml:similarity; expected candidates", quoted(&name.to_str()));
            return Err(fail("FORG0001", message));
        }
        if value.is_empty() {
            continue;
        }
        let number = value.single().and_then(|item| parse_double(&item.string_value().ok()?));
        let number = number.filter(|number| *number >= 1.0 && number.fract() == 0.0);
        let number = number.ok_or_else(|| fail("FORG0001", "the option candidates must be a positive integer"))?;
        candidates = Some(number as usize);
    }
    Ok(candidates)
}

fn charged(ctx: &CallContext<'_>, value: &Sequence) -> Result<Option<Vec<f32>>> {
    let vector = read(value)?;
    ctx.evaluator.dynamic.budget.charge(vector.as_ref().map_or(0, Vec::len) as u64 / NUMBERS_PER_STEP)?;
    Ok(vector)
}

fn similarity(ctx: &mut CallContext<'_>, args: Vec<Sequence>) -> Result<Sequence> {
    args.get(2).map(candidates).transpose().map_err(Error::about_no_document)?;
    match charged(ctx, &args[0])?.zip(charged(ctx, &args[1])?) {
        Some((one, other)) => cosine(&one, &other).map(double),
        None => Ok(Sequence::Empty),
    }
}

fn vector(ctx: &mut CallContext<'_>, args: Vec<Sequence>) -> Result<Sequence> {
    let bytes = |numbers: Vec<f32>| Vec::from_iter(numbers.into_iter().flat_map(f32::to_le_bytes));
    Ok(charged(ctx, &args[0])?.map(|numbers| Atomic::Base64Binary(bytes(numbers).into())).into())
}
