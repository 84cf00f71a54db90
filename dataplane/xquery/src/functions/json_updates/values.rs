//! Converts the value of an update to JSON text, and rejects values that would be stored as something else.

use crate::eval::CallContext;
use phoenixmldb_xdm::error::{Result, fail, quoted};
use phoenixmldb_xdm::serialize::{Method, Parameters, sequence_within};
use phoenixmldb_xdm::{Atomic, ErrorCode, Function, Item, Limit, NodeKind, Sequence};

/// What becomes of an XML node within a value.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Xml {
    Rejected,
    Serialized,
}

/// The text of a member or item. Errors: XPTY0004 for XML and for an empty result, SERE0020 to SERE0023 for other values that
/// JSON cannot represent, and those of the budget.
pub(super) fn json_text(ctx: &CallContext<'_>, value: &Sequence) -> Result<String> {
    text(ctx, value, Xml::Rejected)
}

/// As [`json_text`] for a whole document, which stores the markup of an XML node as a string.
pub(crate) fn document_text(ctx: &CallContext<'_>, value: &Sequence) -> Result<String> {
    text(ctx, value, Xml::Serialized)
}

fn text(ctx: &CallContext<'_>, value: &Sequence, xml: Xml) -> Result<String> {
    let parameters = Parameters { method: Method::Json, ..Parameters::default() };
    // Shared arrays can make a small value exponentially long. Serializing comes first, because its memory is limited,
    // and the check never gets further than it did.
    match sequence_within(value, &parameters, &ctx.evaluator.dynamic.budget) {
        Err(error) if Limit::of(&error).is_some() => Err(error),
        Err(error) if error.is(ErrorCode("SERE0022")) => {
            Err(fail("SERE0022", format!("the value has a {}; use only strings as the keys of a map", error.message)))
        }
        text => check(ctx, value, xml).and(text),
    }
}

/// A value that has yet to be checked, with the key of the innermost member that contains it.
struct Part {
    key: Option<Atomic>,
    value: Sequence,
}

fn check(ctx: &CallContext<'_>, value: &Sequence, xml: Xml) -> Result<()> {
    let mut left = vec![Part { key: None, value: value.clone() }];
    while let Some(Part { key, value }) = left.pop() {
        let wrong = |code: &'static str, problem: &str| {
            let within = key.as_ref().map(|key| format!(" for the key {}", quoted(&key.to_str()))).unwrap_or_default();
            Err(fail(code, format!("the value{within} {problem}")))
        };
        if matches!(value, Sequence::Empty) {
            let advice = "check the path for a missing member, supply a default as in (data($value), 0)[1], or write () for null";
            return wrong("XPTY0004", &format!("is an empty result; {advice}"));
        }
        if value.len() > 1 {
            let advice = "put array { } around them to store one nested array, or call the function once for each";
            return wrong("SERE0023", &format!("has {} items instead of one; {advice}", value.len()));
        }
        let before = left.len();
        match value.first() {
            Some(Item::Function(Function::Array(array))) => {
                left.extend(array.iter().map(|member| Part { key: key.clone(), value: member.clone() }));
            }
            Some(Item::Function(Function::Map(map))) => {
                left.extend(map.iter().map(|(key, member)| Part { key: Some(key.clone()), value: member.clone() }));
            }
            Some(Item::Function(Function::Callable(_))) => {
                return wrong("SERE0021", "is a function, which JSON cannot represent; pass the result of calling it");
            }
            Some(Item::Atomic(number @ (Atomic::Double(_) | Atomic::Float(_))))
                if !number.to_double().is_some_and(f64::is_finite) =>
            {
                let advice = "pass () for null, or convert it with string()";
                return wrong("SERE0020", &format!("is {}, which JSON cannot represent; {advice}", number.to_str()));
            }
            Some(Item::Node(node))
                if xml == Xml::Rejected && (!node.tree.is_json_row(node.pre) || node.kind() == NodeKind::Attribute) =>
            {
                return wrong("XPTY0004", "is an XML node; convert it with string(), xs:decimal() or serialize()");
            }
            Some(Item::Node(_) | Item::Atomic(_)) | None => {}
        }
        left[before..].reverse();
        ctx.charge(1 + left.len() - before)?;
    }
    Ok(())
}
