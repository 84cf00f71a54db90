//! Arithmetic on atomic values — F&O 3.1 §4.2, §8.4, §9.7; XQuery 3.1 §3.5.

use super::compare::to_float;
use super::dates::MomentKind;
use super::{Atomic, AtomicType, Decimal, Duration, Integer, Moment, NANOS, json_number};
use crate::error::{Error, Result, fail};

/// An arithmetic operator.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Hash)]
#[allow(missing_docs, reason = "each is named like the operator")]
pub enum Op {
    Add,
    Subtract,
    Multiply,
    Div,
    IDiv,
    Mod,
}

impl Op {
    fn symbol(self) -> &'static str {
        match self {
            Self::Add => "+",
            Self::Subtract => "-",
            Self::Multiply => "*",
            Self::Div => "div",
            Self::IDiv => "idiv",
            Self::Mod => "mod",
        }
    }
}

fn overflow() -> Box<Error> {
    fail("FOAR0002", "numeric overflow in an arithmetic operation")
}

fn by_zero() -> Box<Error> {
    fail("FOAR0001", "division by zero")
}

/// Applies an operator. Untyped operands become doubles, JSON numbers their exact values.
/// Errors: XPTY0004, FOAR0001, FOAR0002, FODT0001, FODT0002.
pub fn apply(op: Op, a: &Atomic, b: &Atomic, implicit_zone: i16) -> Result<Atomic> {
    apply_by_types(op, a, b, implicit_zone).or_else(|error| {
        // The numbers of JSON variables also count as doubles, which can be divided by zero.
        let as_double = |value: &Atomic| value.to_double().filter(|_| value.is_typed_json_number()).map(Atomic::Double);
        match (as_double(a), as_double(b)) {
            (None, None) => Err(error),
            (x, y) => apply_by_types(op, x.as_ref().unwrap_or(a), y.as_ref().unwrap_or(b), implicit_zone),
        }
    })
}

fn apply_by_types(op: Op, a: &Atomic, b: &Atomic, implicit_zone: i16) -> Result<Atomic> {
    if let (Atomic::Integer(a, _), Atomic::Integer(b, _)) = (a, b) {
        return integers(op, a, b);
    }
    if a.as_json_number().is_some() || b.as_json_number().is_some() {
        return with_json_numbers(op, a, b, implicit_zone);
    }
    let number = |value: &Atomic| match value {
        Atomic::Untyped(_) => value.cast_as(AtomicType::Double, &|_| None).map(Some),
        _ => Ok(None),
    };
    let (x, y) = (number(a)?, number(b)?);
    let (a, b) = (x.as_ref().unwrap_or(a), y.as_ref().unwrap_or(b));
    if a.type_of().is_numeric() && b.type_of().is_numeric() {
        return numbers(op, a, b);
    }
    let result = durations(op, a, b)?.or(moments(op, a, b, implicit_zone)?);
    result.ok_or_else(|| fail("XPTY0004", format!("{} {} {} is not defined", a.type_of(), op.symbol(), b.type_of())))
}

/// Calculates exactly where that has a result. Otherwise, as after a division by zero, JSON numbers become doubles like
/// other untyped values. They also do beside a float, which would round them further.
fn with_json_numbers(op: Op, a: &Atomic, b: &Atomic, implicit_zone: i16) -> Result<Atomic> {
    let apply_as = |convert: fn(&str) -> Atomic| {
        let operand = |value: &Atomic| match value {
            Atomic::JsonNumber(text) => convert(text),
            Atomic::Untyped(text) if json_number::is_number(text) => convert(text),
            other => other.clone(),
        };
        apply(op, &operand(a), &operand(b), implicit_zone)
    };
    let as_doubles = || apply_as(|text| Atomic::Untyped(text.into()));
    if matches!(a, Atomic::Float(_)) || matches!(b, Atomic::Float(_)) {
        return as_doubles();
    }
    apply_as(json_number::value).or_else(|_| as_doubles())
}

/// Unary minus. Error: XPTY0004.
pub fn negate(a: &Atomic) -> Result<Atomic> {
    match a {
        Atomic::Integer(value, _) => Ok(Atomic::Integer(value.negated(), AtomicType::Integer)),
        Atomic::Decimal(value) => Ok(Atomic::Decimal(value.negated())),
        Atomic::Double(value) => Ok(Atomic::Double(-value)),
        Atomic::Float(value) => Ok(Atomic::Float(-value)),
        Atomic::JsonNumber(text) => negate(&json_number::value(text)),
        Atomic::Untyped(_) => negate(&a.cast_as(AtomicType::Double, &|_| None)?),
        other => Err(fail("XPTY0004", format!("unary plus and minus are not defined for {}", other.type_of()))),
    }
}

fn integer(value: Option<Integer>) -> Result<Atomic> {
    value.map(|value| Atomic::Integer(value, AtomicType::Integer)).ok_or_else(overflow)
}

fn integers(op: Op, a: &Integer, b: &Integer) -> Result<Atomic> {
    match op {
        Op::Div | Op::IDiv | Op::Mod if b.is_zero() => Err(by_zero()),
        Op::Add => integer(a.checked_add(b)),
        Op::Subtract => integer(a.checked_sub(b)),
        Op::Multiply => integer(a.checked_mul(b)),
        Op::Div => decimals(op, &Decimal::from(a), &Decimal::from(b)),
        Op::IDiv => integer(a.checked_div(b)),
        Op::Mod => integer(a.checked_rem(b)),
    }
}

/// The value of an integer or decimal; `None` for other values.
fn exact(value: &Atomic) -> Option<Decimal> {
    match value {
        Atomic::Integer(value, _) => Some(Decimal::from(value)),
        Atomic::Decimal(value) => Some(value.clone()),
        _ => None,
    }
}

fn numbers(op: Op, a: &Atomic, b: &Atomic) -> Result<Atomic> {
    if let (Some(a), Some(b)) = (exact(a), exact(b)) {
        return decimals(op, &a, &b);
    }
    let is_float = |value: &Atomic| matches!(value, Atomic::Float(_));
    if (is_float(a) || is_float(b))
        && let (Some(x), Some(y)) = (to_float(a), to_float(b))
    {
        return match op {
            Op::Add => Ok(Atomic::Float(x + y)),
            Op::Subtract => Ok(Atomic::Float(x - y)),
            Op::Multiply => Ok(Atomic::Float(x * y)),
            Op::Div => Ok(Atomic::Float(x / y)),
            Op::Mod => Ok(Atomic::Float(x % y)),
            Op::IDiv => whole(f64::from(x), f64::from(y), f64::from(x / y)),
        };
    }
    let (Some(x), Some(y)) = (a.to_double(), b.to_double()) else { return Err(overflow()) };
    match op {
        Op::Add => Ok(Atomic::Double(x + y)),
        Op::Subtract => Ok(Atomic::Double(x - y)),
        Op::Multiply => Ok(Atomic::Double(x * y)),
        Op::Div => Ok(Atomic::Double(x / y)),
        Op::Mod => Ok(Atomic::Double(x % y)),
        Op::IDiv => whole(x, y, x / y),
    }
}

/// `idiv` of floating-point numbers.
fn whole(a: f64, b: f64, quotient: f64) -> Result<Atomic> {
    if b == 0.0 {
        return Err(by_zero());
    }
    if a.is_nan() || b.is_nan() || a.is_infinite() {
        return Err(overflow());
    }
    integer(Integer::from_f64(quotient))
}

fn decimals(op: Op, a: &Decimal, b: &Decimal) -> Result<Atomic> {
    let result = match op {
        Op::Div | Op::IDiv | Op::Mod if b.is_zero() => return Err(by_zero()),
        Op::Add => a.checked_add(b),
        Op::Subtract => a.checked_sub(b),
        Op::Multiply => a.checked_mul(b),
        Op::Div => a.checked_div(b),
        Op::IDiv => return integer(a.checked_idiv(b)),
        Op::Mod => a.checked_rem(b),
    };
    result.map(Atomic::Decimal).ok_or_else(overflow)
}

fn duration(months: i64, nanos: i128) -> Result<Duration> {
    Duration::from_parts(months, nanos).ok_or_else(|| fail("FODT0002", "duration overflow"))
}

/// Operations on durations, with each other and with numbers; `None` for other operands.
fn durations(op: Op, a: &Atomic, b: &Atomic) -> Result<Option<Atomic>> {
    use Atomic::{DayTimeDuration as D, YearMonthDuration as Y};
    Ok(Some(match (op, a, b) {
        (Op::Add, Y(a), Y(b)) => Y(duration(a.months.saturating_add(b.months), 0)?),
        (Op::Subtract, Y(a), Y(b)) => Y(duration(a.months.saturating_sub(b.months), 0)?),
        (Op::Add, D(a), D(b)) => D(duration(0, a.total_nanos() + b.total_nanos())?),
        (Op::Subtract, D(a), D(b)) => D(duration(0, a.total_nanos() - b.total_nanos())?),
        (Op::Div, Y(a), Y(b)) => integers(op, &Integer::from(a.months), &Integer::from(b.months))?,
        (Op::Div, D(a), D(b)) => integers(op, &Integer::from(a.total_nanos()), &Integer::from(b.total_nanos()))?,
        (Op::Multiply | Op::Div, Y(d) | D(d), number) if number.type_of().is_numeric() => {
            scaled(op, d, number, matches!(a, Y(_)))?
        }
        (Op::Multiply, number, Y(d) | D(d)) if number.type_of().is_numeric() => {
            scaled(op, d, number, matches!(b, Y(_)))?
        }
        _ => return Ok(None),
    }))
}

fn scaled(op: Op, d: &Duration, number: &Atomic, is_months: bool) -> Result<Atomic> {
    let factor = number.to_double().unwrap_or(f64::NAN);
    if factor.is_nan() {
        return Err(fail("FOCA0005", "a duration cannot be multiplied or divided by NaN"));
    }
    if op == Op::Div && factor == 0.0 {
        return Err(fail("FODT0002", "division of a duration by zero"));
    }
    let too_large = || fail("FODT0002", "duration overflow");
    let base = if is_months { i128::from(d.months) } else { d.total_nanos() };
    // An exact factor gives an exact duration. A floating-point factor is multiplied in doubles.
    let product = match exact(number) {
        Some(factor) => exactly_scaled(op, &Integer::from(base), &factor, is_months).ok_or_else(too_large)?,
        None => {
            let value = if op == Op::Div { base as f64 / factor } else { base as f64 * factor };
            let rounded = if is_months { (value + 0.5).floor() } else { value.round() };
            if !rounded.is_finite() || rounded.abs() > 1e30 {
                return Err(too_large());
            }
            rounded as i128
        }
    };
    if is_months {
        let months = i64::try_from(product).map_err(|_| too_large())?;
        return Ok(Atomic::YearMonthDuration(duration(months, 0)?));
    }
    Ok(Atomic::DayTimeDuration(duration(0, product)?))
}

/// Multiplies or divides a duration by an exact number. Months are rounded to the nearest, halves upwards; nanoseconds
/// are cut off.
fn exactly_scaled(op: Op, base: &Integer, factor: &Decimal, is_months: bool) -> Option<i128> {
    let (mantissa, power) = factor.fraction();
    let (by, below) = if op == Op::Div { (power, mantissa) } else { (mantissa, power) };
    let above = base.checked_mul(&by)?;
    let (above, below) = if below.is_negative() { (above.negated(), below.negated()) } else { (above, below) };
    let product = if is_months {
        above.checked_add(&above)?.checked_add(&below)?.div_floor(&below.checked_add(&below)?)
    } else {
        above.checked_div(&below)?
    };
    // Saturates, so that a duration that is too large is still recognised as such.
    Some(product.saturated())
}

/// Operations on dates and times, with durations and with each other; `None` for other operands.
fn moments(op: Op, a: &Atomic, b: &Atomic, implicit_zone: i16) -> Result<Option<Atomic>> {
    use Atomic as A;
    if op == Op::Subtract {
        let between = |a: &Moment, b: &Moment| -> Result<Atomic> {
            Ok(A::DayTimeDuration(duration(0, a.instant(implicit_zone) - b.instant(implicit_zone))?))
        };
        match (a, b) {
            (A::DateTime(a, _), A::DateTime(b, _)) | (A::Date(a), A::Date(b)) | (A::Time(a), A::Time(b)) => {
                return between(a, b).map(Some);
            }
            _ => {}
        }
    }
    let (moment, by) = match (op, a, b) {
        (Op::Add | Op::Subtract, moment, by @ (A::YearMonthDuration(_) | A::DayTimeDuration(_))) => (moment, by),
        (Op::Add, by @ (A::YearMonthDuration(_) | A::DayTimeDuration(_)), moment) => (moment, by),
        _ => return Ok(None),
    };
    let sign = if op == Op::Subtract { -1 } else { 1 };
    let moved = |moment: &Moment| {
        let moved = match by {
            A::YearMonthDuration(by) => moment.plus_months(by.months * sign),
            A::DayTimeDuration(by) => moment.plus_nanos(by.total_nanos() * i128::from(sign)),
            _ => None,
        };
        moved.ok_or_else(|| fail("FODT0001", "date/time overflow"))
    };
    Ok(match (moment, by) {
        (A::DateTime(moment, _), _) => Some(A::DateTime(moved(moment)?, AtomicType::DateTime)),
        (A::Date(moment), _) => Some(A::Date(moved(moment)?.cast(MomentKind::Date))),
        (A::Time(moment), A::DayTimeDuration(by)) => {
            // Times wrap around at midnight.
            let day = 86_400 * i128::from(NANOS);
            let nanos = (i128::from(moment.nanos) + by.total_nanos() * i128::from(sign)).rem_euclid(day);
            let nanos = i64::try_from(nanos).expect("a remainder of a day");
            Some(A::Time(Moment { nanos, ..*moment }))
        }
        _ => None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn cast(text: &str, target: AtomicType) -> Atomic {
        Atomic::string(text).cast_as(target, &|_| None).unwrap()
    }

    fn check(op: Op, a: (&str, AtomicType), b: (&str, AtomicType), expected: &str) {
        let result = apply(op, &cast(a.0, a.1), &cast(b.0, b.1), 0);
        let shown = result.map_or_else(|error| error.code.local.to_string(), |value| value.to_str().to_string());
        assert_eq!(shown, expected, "{a:?} {op:?} {b:?}");
    }

    #[test]
    fn numbers_keep_their_exactness() {
        use AtomicType::{Decimal, Double, Float, Integer};
        check(Op::Add, ("0.1", Decimal), ("0.2", Decimal), "0.3");
        check(Op::Div, ("1", Integer), ("3", Integer), "0.333333333333333333");
        check(Op::Div, ("1", Integer), ("0", Integer), "FOAR0001");
        check(Op::Div, ("1", Double), ("0", Integer), "INF");
        check(Op::IDiv, ("-7", Integer), ("2", Integer), "-3");
        check(Op::Mod, ("-7", Integer), ("2", Integer), "-1");
        check(Op::Mod, ("5.5", Decimal), ("2", Integer), "1.5");
        check(Op::Multiply, ("1.1", Float), ("2", Integer), "2.2");
    }

    #[test]
    fn dates_and_durations() {
        use AtomicType::{Date, DayTimeDuration, Decimal, Time, YearMonthDuration};
        check(Op::Add, ("2000-01-31", Date), ("P1M", YearMonthDuration), "2000-02-29");
        check(Op::Subtract, ("2000-03-01", Date), ("2000-02-01", Date), "P29D");
        check(Op::Add, ("23:30:00", Time), ("PT1H", DayTimeDuration), "00:30:00");
        check(Op::Multiply, ("P2Y11M", YearMonthDuration), ("2.3", Decimal), "P6Y9M");
        check(Op::Div, ("P1D", DayTimeDuration), ("PT6H", DayTimeDuration), "4");
        check(Op::Add, ("23:30:00", Time), ("P1M", YearMonthDuration), "XPTY0004");
    }
}
