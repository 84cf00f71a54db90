//! The EXSLT module Math, without `constant` and `random`.

use crate::eval::sorted_nodes;
use crate::functions::signature::{FunctionEntry, function};
use phoenixmldb_xdm::atomic::parse_double;
use phoenixmldb_xdm::error::Result;
use phoenixmldb_xdm::{Atomic, Item, Sequence};

const MATH: &str = "http://exslt.org/math";
const NODES: &[&str] = &["node()*"];
const ONE: &[&str] = &["xs:double"];
const TWO: &[&str] = &["xs:double", "xs:double"];

pub(in crate::xslt) const TABLE: &[FunctionEntry] = &[
    function(MATH, "min", NODES, "xs:double", |_, args| Ok(Atomic::Double(extreme(&args[0], f64::min)).into())),
    function(MATH, "max", NODES, "xs:double", |_, args| Ok(Atomic::Double(extreme(&args[0], f64::max)).into())),
    function(MATH, "lowest", NODES, "node()*", |_, args| extreme_nodes(&args[0], f64::min)),
    function(MATH, "highest", NODES, "node()*", |_, args| extreme_nodes(&args[0], f64::max)),
    function(MATH, "abs", ONE, "xs:double", |_, args| unary(&args, f64::abs)),
    function(MATH, "sqrt", ONE, "xs:double", |_, args| unary(&args, f64::sqrt)),
    function(MATH, "exp", ONE, "xs:double", |_, args| unary(&args, f64::exp)),
    function(MATH, "log", ONE, "xs:double", |_, args| unary(&args, f64::ln)),
    function(MATH, "sin", ONE, "xs:double", |_, args| unary(&args, f64::sin)),
    function(MATH, "cos", ONE, "xs:double", |_, args| unary(&args, f64::cos)),
    function(MATH, "tan", ONE, "xs:double", |_, args| unary(&args, f64::tan)),
    function(MATH, "asin", ONE, "xs:double", |_, args| unary(&args, f64::asin)),
    function(MATH, "acos", ONE, "xs:double", |_, args| unary(&args, f64::acos)),
    function(MATH, "atan", ONE, "xs:double", |_, args| unary(&args, f64::atan)),
    function(MATH, "atan2", TWO, "xs:double", |_, args| unary(&args, |y| y.atan2(argument(&args[1])))),
    function(MATH, "power", TWO, "xs:double", |_, args| unary(&args, |base| base.powf(argument(&args[1])))),
];

fn number(item: &Item) -> f64 {
    let of_node = || parse_double(item.as_node()?.string_value().trim_ascii());
    item.as_atomic().map_or_else(of_node, Atomic::to_double).unwrap_or(f64::NAN)
}

pub(super) fn argument(value: &Sequence) -> f64 {
    value.first().map_or(f64::NAN, |item| number(&item))
}

fn unary(args: &[Sequence], compute: impl Fn(f64) -> f64) -> Result<Sequence> {
    Ok(Atomic::Double(compute(argument(&args[0]))).into())
}

/// NaN if there are no nodes, or if one is not a number.
fn extreme(nodes: &Sequence, pick: fn(f64, f64) -> f64) -> f64 {
    let numbers = nodes.iter().map(|item| number(&item));
    numbers.reduce(|a, b| if a.is_nan() || b.is_nan() { f64::NAN } else { pick(a, b) }).unwrap_or(f64::NAN)
}

fn extreme_nodes(nodes: &Sequence, pick: fn(f64, f64) -> f64) -> Result<Sequence> {
    let wanted = extreme(nodes, pick);
    Ok(sorted_nodes(nodes, "XPTY0004")?.iter().filter(|item| number(item) == wanted).collect())
}
