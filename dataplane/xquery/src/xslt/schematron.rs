//! What stylesheets that are generated from Schematron schemas need beyond XSLT. See
//! [`CompileOptions::is_schematron`](super::CompileOptions::is_schematron).

use crate::functions::signature::{Depends, FunctionEntry, function};
use phoenixmldb_xdm::atomic::parse_double;
use phoenixmldb_xdm::error::{Error, Result};
use phoenixmldb_xdm::{Array, Atomic, Function, Item, QName, Sequence};
use std::sync::Arc;

/// The namespace of the function `report`, which passes its arguments to [`crate::Resolver::report`].
pub const NAMESPACE: &str = "urn:phoenixmldb:schematron";

pub(super) const TABLE: &[FunctionEntry] =
    &[function(NAMESPACE, "report", &["item()*", "item()*", "item()*", "item()*"], "item()*", |ctx, args| {
        ctx.dynamic().resolver.report(&args).map(|()| Sequence::Empty)
    })
    .depends(Depends::Outside)];

/// Marks a deferred error. No expression can construct this name.
const DEFERRED: &str = "deferred error";

/// The value of a variable whose evaluation has failed.
pub(super) fn deferred(error: &Error) -> Sequence {
    let members: Vec<Sequence> = vec![
        Atomic::from(QName::local(DEFERRED)).into(),
        Atomic::from(error.code.clone()).into(),
        Sequence::string(error.message.as_str()),
    ];
    Function::Array(Arc::new(Array::new(members))).into()
}

/// Raises the error that a variable holds, if any.
pub(crate) fn undeferred(value: Sequence) -> Result<Sequence> {
    if let Sequence::One(Item::Function(Function::Array(array))) = &value
        && let [Some(Item::Atomic(Atomic::QName(mark))), Some(Item::Atomic(Atomic::QName(code))), Some(message)] =
            [0, 1, 2].map(|index| array.member(index).and_then(Sequence::first))
        && mark.local == DEFERRED
    {
        return Err(Box::new(Error::named(QName::clone(&code), message.string_value()?.as_str())));
    }
    Ok(value)
}

/// Converts a number to a string as XPath 1.0 does, without an exponent. Other values are unchanged.
pub(crate) fn plain_number(value: Sequence) -> Result<Sequence> {
    let Sequence::One(Item::Atomic(Atomic::Double(number))) = value else { return Ok(value) };
    // Adding zero removes the sign of a negative zero.
    Ok(Sequence::string((number + 0.0).to_string().replace("inf", "Infinity")))
}

/// Converts the operand of `sum` as XPath 1.0 does, in which text that is not a number becomes NaN.
pub(crate) fn summands(value: Sequence) -> Result<Sequence> {
    if matches!(value, Sequence::Range(..)) {
        return Ok(value);
    }
    let converted = |value: &Atomic| match value.as_text() {
        Some(text) => Item::Atomic(Atomic::Double(parse_double(text.trim_ascii()).unwrap_or(f64::NAN))),
        None => Item::Atomic(value.clone()),
    };
    Ok(value.atomize()?.iter().map(converted).collect())
}
