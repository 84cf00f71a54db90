//! Compares atomic values: value comparisons (`eq`), general comparisons (`=`), sorting and grouping (XQuery 3.1 §3.7,
//! F&O 3.1 §14).

use super::{Atomic, AtomicType, Decimal, MapKey, Moment, json_number};
use crate::Str;
use crate::error::{Result, fail};
use std::cmp::Ordering;
use std::fmt::Debug;
use std::sync::Arc;

/// A comparison operator.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Hash)]
#[allow(missing_docs, reason = "each is named like the operator")]
pub enum Op {
    Eq,
    Ne,
    Lt,
    Le,
    Gt,
    Ge,
}

impl Op {
    /// Whether operands in this order satisfy the operator. `order` is `None` when one of them is NaN.
    #[must_use]
    pub fn holds(self, order: Option<Ordering>) -> bool {
        let Some(order) = order else { return self == Self::Ne };
        match self {
            Self::Eq => order.is_eq(),
            Self::Ne => order.is_ne(),
            Self::Lt => order.is_lt(),
            Self::Le => order.is_le(),
            Self::Gt => order.is_gt(),
            Self::Ge => order.is_ge(),
        }
    }
}

/// A way to compare texts other than by codepoints.
pub trait Collation: Send + Sync + Debug {
    /// The URI that identifies the collation.
    fn uri(&self) -> &str;
    /// The order of two texts under this collation.
    fn compare(&self, a: &str, b: &str) -> Ordering;
    /// Bytes that compare as the texts do under this collation.
    fn sort_key(&self, text: &str) -> Vec<u8>;
}

/// The part of the context that comparisons depend on.
#[derive(Clone, Debug, Default)]
pub struct Comparison {
    /// The time zone of values without one, in minutes east of UTC.
    pub implicit_zone: i16,
    /// The collation for texts; `None` compares them by codepoints.
    pub collation: Option<Arc<dyn Collation>>,
}

impl Comparison {
    fn text(&self, a: &str, b: &str) -> Ordering {
        match &self.collation {
            Some(collation) => collation.compare(a, b),
            None => a.cmp(b),
        }
    }
}

/// The result of comparing two values of comparable types. `order` is `None` when one of them is NaN. `is_ordered` is
/// false for types that only know equality.
struct Compared {
    order: Option<Ordering>,
    is_ordered: bool,
}

fn compare(a: &Atomic, b: &Atomic, how: &Comparison) -> Option<Compared> {
    use Atomic as A;
    let ordered = |order| Some(Compared { order: Some(order), is_ordered: true });
    let equal = |equal: bool| {
        let order = if equal { Ordering::Equal } else { Ordering::Less };
        Some(Compared { order: Some(order), is_ordered: false })
    };
    let moments = |a: &Moment, b: &Moment| a.instant(how.implicit_zone).cmp(&b.instant(how.implicit_zone));
    match (a, b) {
        (A::Untyped(a) | A::String(a, _) | A::AnyUri(a), A::Untyped(b) | A::String(b, _) | A::AnyUri(b)) => {
            ordered(how.text(a, b))
        }
        (A::JsonNumber(a), A::JsonNumber(b)) => {
            ordered(exact_order(&json_number::comparable(a), &json_number::comparable(b))?)
        }
        (A::JsonNumber(number), A::Untyped(text)) | (A::Untyped(text), A::JsonNumber(number))
            if json_number::is_number(text) =>
        {
            let order = exact_order(&json_number::comparable(number), &json_number::comparable(text))?;
            ordered(if a.as_json_number().is_some() { order } else { order.reverse() })
        }
        (A::Boolean(a) | A::JsonBoolean(a), A::Boolean(b) | A::JsonBoolean(b)) => ordered(a.cmp(b)),
        (A::JsonBoolean(_), other) => ordered(how.text(&a.to_str(), other.as_text()?)),
        (other, A::JsonBoolean(_)) => ordered(how.text(other.as_text()?, &b.to_str())),
        (A::JsonNumber(number), other) => compare(&json_operand(number, other)?, other, how),
        (other, A::JsonNumber(number)) => compare(other, &json_operand(number, other)?, how),
        (A::Integer(a, _), A::Integer(b, _)) => ordered(a.cmp(b)),

        (A::DateTime(a, _), A::DateTime(b, _)) | (A::Date(a), A::Date(b)) | (A::Time(a), A::Time(b)) => {
            ordered(moments(a, b))
        }
        (A::GYear(a), A::GYear(b))
        | (A::GYearMonth(a), A::GYearMonth(b))
        | (A::GMonth(a), A::GMonth(b))
        | (A::GMonthDay(a), A::GMonthDay(b))
        | (A::GDay(a), A::GDay(b)) => equal(moments(a, b).is_eq()),
        (A::YearMonthDuration(a), A::YearMonthDuration(b)) => ordered(a.months.cmp(&b.months)),
        (A::DayTimeDuration(a), A::DayTimeDuration(b)) => ordered(a.total_nanos().cmp(&b.total_nanos())),
        (
            A::Duration(a) | A::YearMonthDuration(a) | A::DayTimeDuration(a),
            A::Duration(b) | A::YearMonthDuration(b) | A::DayTimeDuration(b),
        ) => equal(a == b),
        (A::QName(a), A::QName(b)) | (A::Notation(a), A::Notation(b)) => equal(a == b),
        (A::HexBinary(a), A::HexBinary(b)) | (A::Base64Binary(a), A::Base64Binary(b)) => ordered(a.cmp(b)),
        _ => numbers(a, b).map(|order| Compared { order, is_ordered: true }),
    }
}

/// What a JSON number is compared as: its text beside a text, its value beside a number. `None` beside other values.
fn json_operand(number: &Str, other: &Atomic) -> Option<Atomic> {
    match other {
        Atomic::Integer(..) | Atomic::Decimal(_) => Some(json_number::value(number)),
        Atomic::Double(_) | Atomic::Float(_) => super::parse_double(number).map(Atomic::Double),
        _ => other.as_text().map(|_| Atomic::string(number.clone())),
    }
}

/// Compares numbers after promotion to the wider type (XQuery 3.1 §B.2): `Some(None)` with NaN, `None` for other
/// values.
fn numbers(a: &Atomic, b: &Atomic) -> Option<Option<Ordering>> {
    use Atomic as A;
    let decimal = |value: &Atomic| match value {
        A::Integer(value, _) => Some(Decimal::from(value)),
        A::Decimal(value) => Some(value.clone()),
        _ => None,
    };
    if let (Some(a), Some(b)) = (decimal(a), decimal(b)) {
        return Some(Some(a.cmp(&b)));
    }
    match (a, b) {
        (A::Double(_), _) | (_, A::Double(_)) => Some(a.to_double()?.partial_cmp(&b.to_double()?)),
        _ => Some(to_float(a)?.partial_cmp(&to_float(b)?)),
    }
}

/// A number as `xs:float`, in which numbers are compared when one is a float and none a double. `None` for doubles and
/// for values that are no numbers.
#[must_use]
pub fn to_float(value: &Atomic) -> Option<f32> {
    match value {
        Atomic::Float(value) => Some(*value),
        Atomic::Integer(value, _) => Some(value.to_f32()),
        Atomic::Decimal(value) => Some(value.to_f32()),
        _ => None,
    }
}

/// Value comparisons: `eq`, `lt` and so on. Untyped values count as strings. Error: XPTY0004.
pub fn value_compare(op: Op, a: &Atomic, b: &Atomic, how: &Comparison) -> Result<bool> {
    let denied = || fail("XPTY0004", format!("{} and {} cannot be compared", a.type_of(), b.type_of()));
    let compared = compare(a, b, how).ok_or_else(denied)?;
    if !compared.is_ordered && !matches!(op, Op::Eq | Op::Ne) {
        return Err(fail("XPTY0004", format!("{} is not an ordered type", a.type_of())));
    }
    Ok(op.holds(compared.order))
}

/// General comparisons of one pair: `=`, `<` and so on. Untyped values take the type of the other side (XQuery 3.1
/// §3.7.2).
pub fn general_compare(op: Op, a: &Atomic, b: &Atomic, how: &Comparison) -> Result<bool> {
    let cast = |value: &Atomic, other: &Atomic| -> Result<Option<Atomic>> {
        if matches!(other, Atomic::JsonNumber(_) | Atomic::JsonBoolean(_)) {
            return Ok(None);
        }
        let other = other.type_of();
        match value {
            Atomic::Untyped(_) => {}
            Atomic::JsonNumber(_) if other != AtomicType::Untyped && !other.is_numeric() => {}
            _ => return Ok(None),
        }
        let target = match other.primitive() {
            AtomicType::Untyped | AtomicType::String | AtomicType::AnyUri => AtomicType::String,
            _ if other.is_numeric() => AtomicType::Double,
            AtomicType::Duration => other,
            primitive => primitive,
        };
        value.cast_as(target, &|_: &str| -> Option<Str> { None }).map(Some)
    };
    match (cast(a, b)?, cast(b, a)?) {
        (None, None) => value_compare(op, a, b, how),
        (x, y) => value_compare(op, x.as_ref().unwrap_or(a), y.as_ref().unwrap_or(b), how),
    }
}

/// The order of `order by` and `fn:sort`. Untyped values count as strings, NaN is equal to itself and comes before all
/// numbers. Error: XPTY0004.
///
/// This is a total order, as sorting needs it. `lt` is not: it promotes each pair of numbers separately, so that two
/// different decimals can both be equal to one double. Here numbers are ordered by their exact values. That agrees with
/// `lt` for every pair, and only separates numbers that `lt` considers equal. The exception is a JSON number beside a
/// text: it always comes first, because comparing the two as texts would contradict the order of the numbers.
pub fn sort_compare(a: &Atomic, b: &Atomic, how: &Comparison) -> Result<Ordering> {
    match (a, b) {
        (
            Atomic::JsonNumber(_),
            Atomic::Untyped(_) | Atomic::String(..) | Atomic::AnyUri(_) | Atomic::JsonBoolean(_),
        ) => {
            return Ok(Ordering::Less);
        }
        (
            Atomic::Untyped(_) | Atomic::String(..) | Atomic::AnyUri(_) | Atomic::JsonBoolean(_),
            Atomic::JsonNumber(_),
        ) => {
            return Ok(Ordering::Greater);
        }
        (Atomic::JsonNumber(a), Atomic::JsonNumber(b)) => {
            return sort_compare(&json_number::comparable(a), &json_number::comparable(b), how);
        }
        (Atomic::JsonNumber(a), _) => return sort_compare(&json_number::comparable(a), b, how),
        (_, Atomic::JsonNumber(b)) => return sort_compare(a, &json_number::comparable(b), how),
        _ => {}
    }
    if let Some(order) = exact_order(a, b) {
        return Ok(order);
    }
    let denied = || fail("XPTY0004", format!("{} and {} cannot be ordered", a.type_of(), b.type_of()));
    let compared = compare(a, b, how).filter(|compared| compared.is_ordered).ok_or_else(denied)?;
    compared.order.ok_or_else(denied)
}

/// The order of two numbers by their exact values, with NaN before all others; `None` for other values.
fn exact_order(a: &Atomic, b: &Atomic) -> Option<Ordering> {
    match (a, b) {
        (Atomic::Integer(a, _), Atomic::Integer(b, _)) => return Some(a.cmp(b)),
        (Atomic::Decimal(a), Atomic::Decimal(b)) => return Some(a.cmp(b)),
        _ => {}
    }
    // Rounding to doubles never reverses the order of two numbers. It can only make them equal, and then exact values
    // decide.
    let (x, y) = (a.to_double()?, b.to_double()?);
    let rounded = x.partial_cmp(&y).unwrap_or_else(|| y.is_nan().cmp(&x.is_nan()));
    let is_floating = |value: &Atomic| matches!(value, Atomic::Double(_) | Atomic::Float(_));
    if rounded.is_ne() || is_floating(a) && is_floating(b) {
        return Some(rounded);
    }
    let exact = |value: &Atomic| match value {
        Atomic::Integer(value, _) => Some(Decimal::from(value)),
        Atomic::Decimal(value) => Some(value.clone()),
        value => Decimal::from_f64(value.to_double()?),
    };
    Some(match (exact(a), exact(b)) {
        (Some(a), Some(b)) => a.cmp(&b),
        // One number is infinite, the other is finite but beyond all doubles.
        (None, Some(_)) => {
            if x > 0.0 {
                Ordering::Greater
            } else {
                Ordering::Less
            }
        }
        (Some(_), None) => {
            if x > 0.0 {
                Ordering::Less
            } else {
                Ordering::Greater
            }
        }
        (None, None) => Ordering::Equal,
    })
}

fn is_nan(value: &Atomic) -> bool {
    matches!(value, Atomic::Double(value) if value.is_nan()) || matches!(value, Atomic::Float(value) if value.is_nan())
}

/// Whether two values are equal by `eq`, or both NaN. Values of types that do not compare are different; there is no
/// error.
#[must_use]
pub fn deep_equal(a: &Atomic, b: &Atomic, how: &Comparison) -> bool {
    if is_nan(a) && is_nan(b) {
        return true;
    }
    compare(a, b, how).is_some_and(|compared| compared.order.is_some_and(Ordering::is_eq))
}

/// A hash key for grouping. It follows [`deep_equal`] as far as hashing allows: exact and floating-point numbers are
/// compared by their doubles. JSON values are grouped with the values of their own type.
#[must_use]
pub fn grouping_key(a: &Atomic, how: &Comparison) -> MapKey {
    let instant = |number, m: &Moment| MapKey::Moment(number, m.instant(how.implicit_zone), true);
    match a {
        Atomic::Untyped(text) | Atomic::String(text, _) | Atomic::AnyUri(text) => match &how.collation {
            Some(collation) => MapKey::Binary(Arc::from(collation.sort_key(text)), true),
            None => MapKey::Text(text.clone()),
        },
        Atomic::JsonNumber(text) => grouping_key(&Atomic::Double(super::parse_double(text).unwrap_or(f64::NAN)), how),
        Atomic::Float(_) | Atomic::Double(_) | Atomic::Integer(..) | Atomic::Decimal(_) => {
            let value = a.to_double().unwrap_or(f64::NAN);
            let bits = if value == 0.0 {
                0
            } else if value.is_nan() {
                f64::NAN.to_bits()
            } else {
                value.to_bits()
            };
            MapKey::Bits(bits)
        }
        Atomic::DateTime(m, _) => instant(0, m),
        Atomic::Date(m) => instant(1, m),
        Atomic::Time(m) => instant(2, m),
        Atomic::GYear(m) => instant(3, m),
        Atomic::GYearMonth(m) => instant(4, m),
        Atomic::GMonth(m) => instant(5, m),
        Atomic::GMonthDay(m) => instant(6, m),
        Atomic::GDay(m) => instant(7, m),
        other => other.map_key(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn how() -> Comparison {
        Comparison::default()
    }

    #[test]
    fn exact_numbers_compare_exactly() {
        let decimal = |text: &str| Atomic::Decimal(Decimal::parse(text).unwrap());
        assert!(value_compare(Op::Lt, &decimal("0.1"), &decimal("0.10000000000000000001"), &how()).unwrap());
        assert!(value_compare(Op::Eq, &Atomic::integer(1), &decimal("1.0"), &how()).unwrap());
        assert!(!value_compare(Op::Eq, &Atomic::Double(f64::NAN), &Atomic::integer(1), &how()).unwrap());
        assert!(value_compare(Op::Ne, &Atomic::Double(f64::NAN), &Atomic::integer(1), &how()).unwrap());
    }

    #[test]
    fn untyped_values_take_the_type_of_the_other_side_in_general_comparisons() {
        let untyped = Atomic::Untyped("10".into());
        assert!(general_compare(Op::Eq, &untyped, &Atomic::Double(10.0), &how()).unwrap());
        assert!(value_compare(Op::Eq, &untyped, &Atomic::Double(10.0), &how()).is_err());
        assert!(general_compare(Op::Lt, &untyped, &Atomic::Untyped("9".into()), &how()).unwrap());
    }

    #[test]
    fn nan_sorts_first_and_is_one_group() {
        let nan = Atomic::Double(f64::NAN);
        assert_eq!(sort_compare(&nan, &Atomic::integer(0), &how()).unwrap(), Ordering::Less);
        assert!(deep_equal(&nan, &Atomic::Float(f32::NAN), &how()));
        assert_eq!(grouping_key(&nan, &how()), grouping_key(&Atomic::Float(f32::NAN), &how()));
    }
}
