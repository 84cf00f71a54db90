//! The claims of an outdated value directory, which stays enforced until its replacement is built.
//!
//! They are those of release 0.6.0: the text of every node, rounded times and exponents, and all combinations of a compound index.

use crate::indexing::identity::{Identity, Unfit, plain_number};
use phoenixmldb_types::IndexType;
use phoenixmldb_xdm::json_values::JsonValue;
use phoenixmldb_xquery::distribute::typed_values::{ComparedAs, number_of};

/// An array claims its whole text instead of its items. An array or object that is not of the index's type claims nothing.
pub(super) fn outdated_identity(
    value_type: IndexType,
    text: &str,
    json: Option<JsonValue>,
    is_item: bool,
) -> Result<Option<Identity>, Unfit> {
    match json {
        _ if is_item => Ok(None),
        Some(JsonValue::Array | JsonValue::Object) => rounded_identity(value_type, text).or(Ok(None)),
        _ => rounded_identity(value_type, text),
    }
}

/// Unlike [`Identity::of`], it rounds times and numbers with an exponent to doubles.
fn rounded_identity(value_type: IndexType, text: &str) -> Result<Option<Identity>, Unfit> {
    let compared_as = match value_type {
        IndexType::Number => ComparedAs::Untyped,
        IndexType::DateTime => ComparedAs::DateTime,
        IndexType::Date => ComparedAs::Date,
        _ => return Identity::of(value_type, text),
    };
    let number = number_of(text, compared_as).ok_or(Unfit)?;
    let spelled = if value_type == IndexType::Number { plain_number(text, number) } else { number.to_string() };
    Ok((!number.is_nan()).then(|| Identity::of_number(number, &spelled)))
}
