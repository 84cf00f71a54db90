//! Casting between atomic types — F&O 3.1 §19, XSD 1.1 part 2.

use super::compare::to_float;
use super::dates::{MomentKind, Unreadable};
use super::{Atomic, AtomicType, Decimal, Duration, Integer, Moment, NotDecimal, json_number};
use crate::Str;
use crate::error::{Cause, Error, Result, fail, quoted};
use crate::limits::{JSON_EXPONENT_MAX, NUMBER_DIGITS_MAX};
use crate::names::{QName, is_name_char, is_name_start, is_ncname};
use base64::prelude::{BASE64_STANDARD, Engine};
use std::sync::Arc;

/// Finds the namespace that a prefix is bound to. The empty prefix stands for the default element namespace.
pub type Prefixes<'a> = &'a dyn Fn(&str) -> Option<Str>;

impl Atomic {
    /// `cast as`. Errors: FORG0001 and similar codes for values that do not fit, XPTY0004 for pairs of types, XPST0080
    /// for abstract targets.
    pub fn cast_as(&self, target: AtomicType, namespaces: Prefixes<'_>) -> Result<Self> {
        use AtomicType as T;
        if let Self::JsonNumber(text) = self {
            return match target {
                T::Numeric => Ok(json_number::value(text)),
                _ if matches!(target.primitive(), T::Decimal | T::Integer) && text.contains(['.', 'e', 'E']) => {
                    from_json_number(text, target)
                }
                _ => Self::Untyped(text.clone()).cast_as(target, namespaces),
            };
        }
        if let Self::JsonBoolean(value) = self {
            return Self::Boolean(*value).cast_as(target, namespaces);
        }
        if self.type_of() == target {
            // The result of a cast has only the target type, even if it came from JSON.
            return Ok(match self {
                Self::Integer(value, _) => Self::Integer(value.clone(), target),
                Self::Decimal(value) => Self::Decimal(value.clone().with_json_zeros(None)),
                _ => self.clone(),
            });
        }
        match target {
            T::AnyAtomic | T::Notation => {
                return Err(fail("XPST0080", format!("{target} is not a valid target type for a cast")));
            }
            T::Error => return Err(fail("FORG0001", "cannot cast to xs:error")),
            T::Numeric if self.type_of().is_numeric() => return Ok(self.clone()),
            // A union type has a single error code for values that none of its members accepts (F&O 3.1 §19.3.5).
            T::Numeric => {
                let wrong = || fail("FORG0001", format!("{} cannot be cast to {target}", self.type_of()));
                return self.cast_as(T::Double, namespaces).map_err(|_| wrong());
            }
            _ => {}
        }
        match self {
            Self::Untyped(text) | Self::String(text, _) => from_text(text, target, namespaces),
            Self::AnyUri(text) if matches!(target.primitive(), T::String | T::Untyped) => {
                from_text(text, target, namespaces)
            }
            _ if target.primitive() == T::String || target == T::Untyped => {
                from_text(&self.to_str(), target, namespaces)
            }
            _ => self.cast_value(target),
        }
    }

    /// `castable as`: whether [`Self::cast_as`] succeeds.
    #[must_use]
    pub fn castable_as(&self, target: AtomicType, namespaces: Prefixes<'_>) -> bool {
        self.cast_as(target, namespaces).is_ok()
    }

    /// Casts a value that is not text to a type that is not text.
    fn cast_value(&self, target: AtomicType) -> Result<Self> {
        use AtomicType as T;
        let denied = || fail("XPTY0004", format!("{} cannot be cast to {target}", self.type_of()));
        let value = match (self, target.primitive()) {
            (Self::Boolean(_), T::Boolean) => self.clone(),
            (Self::Boolean(value), T::Integer) => Self::integer(i64::from(*value)),
            (Self::Boolean(value), T::Decimal) => Self::Decimal(Decimal::new(i128::from(*value), 0)),
            (Self::Boolean(value), T::Double) => Self::Double(f64::from(u8::from(*value))),
            (Self::Boolean(value), T::Float) => Self::Float(f32::from(u8::from(*value))),
            (Self::Integer(..) | Self::Decimal(_) | Self::Double(_) | Self::Float(_), T::Boolean) => {
                Self::Boolean(self.effective_boolean_value()?)
            }
            (Self::Integer(..) | Self::Decimal(_) | Self::Double(_) | Self::Float(_), T::Double) => {
                Self::Double(self.to_double().ok_or_else(denied)?)
            }
            (Self::Float(value), T::Float) => Self::Float(*value),
            (Self::Double(value), T::Float) => Self::Float(*value as f32),
            (Self::Integer(..) | Self::Decimal(_), T::Float) => Self::Float(to_float(self).ok_or_else(denied)?),
            (Self::Integer(value, _), T::Integer) => Self::Integer(value.clone(), T::Integer),
            (Self::Integer(value, _), T::Decimal) => Self::Decimal(Decimal::from(value)),
            (Self::Decimal(_), T::Decimal) => self.clone(),
            (Self::Decimal(value), T::Integer) => Self::Integer(value.trunc(), T::Integer),
            (Self::Double(value), T::Integer | T::Decimal) => from_double(*value, target)?,
            (Self::Float(value), T::Integer | T::Decimal) => from_double(f64::from(*value), target)?,
            (Self::QName(_) | Self::Notation(_), T::QName) => self.clone(),
            (Self::AnyUri(_), T::AnyUri) => self.clone(),
            (Self::Base64Binary(octets) | Self::HexBinary(octets), T::Base64Binary) => {
                Self::Base64Binary(octets.clone())
            }
            (Self::Base64Binary(octets) | Self::HexBinary(octets), T::HexBinary) => Self::HexBinary(octets.clone()),
            (Self::Duration(d) | Self::YearMonthDuration(d) | Self::DayTimeDuration(d), T::Duration) => {
                let both = *d;
                match target {
                    T::YearMonthDuration => {
                        Self::YearMonthDuration(Duration { months: both.months, ..Duration::default() })
                    }
                    T::DayTimeDuration => Self::DayTimeDuration(Duration { months: 0, ..both }),
                    _ => Self::Duration(both),
                }
            }
            (_, primitive) => return self.cast_moment(primitive, target).ok_or_else(denied)?,
        };
        restrict(value, target)
    }

    fn cast_moment(&self, primitive: AtomicType, target: AtomicType) -> Option<Result<Self>> {
        use AtomicType as T;
        let kind = kind_of(primitive)?;
        let moment = match self {
            Self::DateTime(moment, _) => moment,
            Self::Date(moment) if primitive != T::Time => moment,
            Self::Time(moment) if primitive == T::Time => moment,
            Self::GYear(moment) if primitive == T::GYear => moment,
            Self::GYearMonth(moment) if primitive == T::GYearMonth => moment,
            Self::GMonth(moment) if primitive == T::GMonth => moment,
            Self::GMonthDay(moment) if primitive == T::GMonthDay => moment,
            Self::GDay(moment) if primitive == T::GDay => moment,
            _ => return None,
        };
        Some(restrict(of_kind(kind, moment.cast(kind)), target))
    }

    /// The number as `xs:double`; `None` for other values.
    #[must_use]
    pub fn to_double(&self) -> Option<f64> {
        match self {
            Self::Double(value) => Some(*value),
            Self::Float(value) => Some(f64::from(*value)),
            Self::Integer(value, _) => Some(value.to_f64()),
            Self::Decimal(value) => Some(value.to_f64()),
            _ => None,
        }
    }
}

fn kind_of(primitive: AtomicType) -> Option<MomentKind> {
    Some(match primitive {
        AtomicType::DateTime => MomentKind::DateTime,
        AtomicType::Date => MomentKind::Date,
        AtomicType::Time => MomentKind::Time,
        AtomicType::GYear => MomentKind::GYear,
        AtomicType::GYearMonth => MomentKind::GYearMonth,
        AtomicType::GMonth => MomentKind::GMonth,
        AtomicType::GMonthDay => MomentKind::GMonthDay,
        AtomicType::GDay => MomentKind::GDay,
        _ => return None,
    })
}

fn of_kind(kind: MomentKind, moment: Moment) -> Atomic {
    match kind {
        MomentKind::DateTime => Atomic::DateTime(moment, AtomicType::DateTime),
        MomentKind::Date => Atomic::Date(moment),
        MomentKind::Time => Atomic::Time(moment),
        MomentKind::GYear => Atomic::GYear(moment),
        MomentKind::GYearMonth => Atomic::GYearMonth(moment),
        MomentKind::GMonth => Atomic::GMonth(moment),
        MomentKind::GMonthDay => Atomic::GMonthDay(moment),
        MomentKind::GDay => Atomic::GDay(moment),
    }
}

/// Converts a double exactly; for integer types it is cut off towards zero. Error: FOCA0002.
fn from_double(value: f64, target: AtomicType) -> Result<Atomic> {
    let exact = if target.primitive() == AtomicType::Integer {
        Integer::from_f64(value).map(|value| Atomic::Integer(value, AtomicType::Integer))
    } else {
        Decimal::from_f64(value).map(Atomic::Decimal)
    };
    exact.ok_or_else(|| fail("FOCA0002", format!("{value} cannot be cast to {target}")))
}

/// Casts a JSON number to a decimal or integer type by its value, whatever its spelling. A fraction is never cut off.
fn from_json_number(text: &str, target: AtomicType) -> Result<Atomic> {
    let is_integer = target.primitive() == AtomicType::Integer;
    let value = json_number::exact(text).map_err(|why| {
        let code = match why {
            NotDecimal::TooLarge if is_integer => "FOCA0003",
            NotDecimal::TooLarge => "FOCA0001",
            NotDecimal::TooPrecise if !is_integer => "FOCA0006",
            NotDecimal::TooPrecise | NotDecimal::Form => return wrong(text, target),
        };
        let limits = format!("an exponent of ±{JSON_EXPONENT_MAX} and {NUMBER_DIGITS_MAX} digits");
        fail(code, format!("{} exceeds the limits of {target}, {limits}; use xs:double instead", quoted(text)))
    })?;
    if !is_integer {
        return Ok(Atomic::Decimal(value));
    }
    let whole = value.trunc();
    if Decimal::from(&whole) != value {
        return Err(wrong(text, target));
    }
    restrict(Atomic::Integer(whole, AtomicType::Integer), target)
}

fn is_space(c: char) -> bool {
    matches!(c, ' ' | '\t' | '\n' | '\r')
}

fn collapse(text: &str) -> String {
    text.split(is_space).filter(|word| !word.is_empty()).collect::<Vec<_>>().join(" ")
}

fn wrong(text: &str, target: AtomicType) -> Box<Error> {
    let mut error = fail("FORG0001", format!("{} is not a valid lexical form of {target}", quoted(text)));
    error.text = Some(Str::from(text));
    error.cause = target.is_numeric().then_some(Cause::NotANumber);
    error
}

/// Casts from `xs:string` and `xs:untypedAtomic` (§19.2).
fn from_text(text: &Str, target: AtomicType, namespaces: Prefixes<'_>) -> Result<Atomic> {
    use AtomicType as T;
    let trimmed = text.trim_matches(is_space);
    let wrong = || wrong(text, target);
    let moment = |kind, code: &'static str| match Moment::parse(kind, trimmed) {
        Ok(moment) => Ok(of_kind(kind, moment)),
        Err(Unreadable::Form) => Err(wrong()),
        Err(Unreadable::Overflow) => Err(fail(code, format!("{} is too large", quoted(trimmed)))),
    };
    let value = match target.primitive() {
        T::Untyped => Atomic::Untyped(text.clone()),
        T::String => return string_type(text, target),
        T::AnyUri => Atomic::AnyUri(Str::from(any_uri(text).ok_or_else(wrong)?)),
        T::Boolean => match trimmed {
            "true" | "1" => Atomic::Boolean(true),
            "false" | "0" => Atomic::Boolean(false),
            _ => return Err(wrong()),
        },
        T::Integer => {
            let value = Integer::parse(trimmed).map_err(|why| no_number(why, "FOCA0003", target, &wrong))?;
            Atomic::Integer(value, T::Integer)
        }
        T::Decimal => {
            let value = Decimal::parse(trimmed).map_err(|why| no_number(why, "FOCA0001", target, &wrong))?;
            Atomic::Decimal(value)
        }
        T::Double => Atomic::Double(double(trimmed).ok_or_else(wrong)?.parse().map_err(|_| wrong())?),
        T::Float => Atomic::Float(double(trimmed).ok_or_else(wrong)?.parse().map_err(|_| wrong())?),
        T::QName => Atomic::QName(Arc::new(qname(trimmed, target, namespaces)?)),
        T::Duration => {
            let read = match Duration::parse(trimmed) {
                Ok(duration) => duration,
                Err(Unreadable::Form) => return Err(wrong()),
                Err(Unreadable::Overflow) => return Err(fail("FODT0002", format!("{} is too large", quoted(trimmed)))),
            };
            match target {
                T::YearMonthDuration if trimmed.contains(['D', 'T']) => return Err(wrong()),
                T::YearMonthDuration => Atomic::YearMonthDuration(read),
                T::DayTimeDuration if trimmed.split('T').next().is_some_and(|date| date.contains(['Y', 'M'])) => {
                    return Err(wrong());
                }
                T::DayTimeDuration => Atomic::DayTimeDuration(read),
                _ => Atomic::Duration(read),
            }
        }
        T::HexBinary => Atomic::HexBinary(hex::decode(trimmed).map_err(|_| wrong())?.into()),
        T::Base64Binary => {
            Atomic::Base64Binary(BASE64_STANDARD.decode(trimmed.replace(is_space, "")).map_err(|_| wrong())?.into())
        }
        primitive => match kind_of(primitive) {
            Some(kind) => moment(kind, "FODT0001")?,
            None => return Err(fail("XPTY0004", format!("a string cannot be cast to {target}"))),
        },
    };
    restrict(value, target)
}

fn is_decimal(text: &str) -> bool {
    let digits = text.strip_prefix(['+', '-']).unwrap_or(text);
    let mut points = 0;
    let plain = digits.bytes().all(|b| b.is_ascii_digit() || b == b'.' && std::mem::replace(&mut points, 1) == 0);
    plain && digits.bytes().any(|b| b.is_ascii_digit())
}

/// The error for a text that is no integer or decimal. `too_large` is the code for too many digits before the point.
fn no_number(
    why: NotDecimal,
    too_large: &'static str,
    target: AtomicType,
    wrong: &dyn Fn() -> Box<Error>,
) -> Box<Error> {
    let code = match why {
        NotDecimal::Form => return wrong(),
        NotDecimal::TooLarge => too_large,
        NotDecimal::TooPrecise => "FOCA0006",
    };
    fail(code, format!("the value exceeds the limit of {NUMBER_DIGITS_MAX} digits for {target}"))
}

/// Parses a text as `xs:double`, with white space around it; `None` when it is not a double.
#[must_use]
pub fn parse_double(text: &str) -> Option<f64> {
    // Rust and XML Schema agree on such texts, so these need no check of their syntax.
    let is_plain = text.bytes().all(|byte| byte.is_ascii_digit() || byte == b'.');
    if is_plain { text } else { double(text.trim_matches(is_space))? }.parse().ok()
}

/// Parses a text as a number of type `target`. `None` for other types, and for texts that need a full cast, for
/// instance to get its error.
#[must_use]
pub fn parse_number(text: &str, target: AtomicType) -> Option<Atomic> {
    match target {
        AtomicType::Integer => {
            let value = Integer::parse(text.trim_matches(is_space)).ok()?;
            Some(Atomic::Integer(value, AtomicType::Integer))
        }
        AtomicType::Decimal => Decimal::parse(text.trim_matches(is_space)).ok().map(Atomic::Decimal),
        AtomicType::Double => parse_double(text).map(Atomic::Double),
        _ => None,
    }
}

/// Rewrites a lexical `xs:double` so that `str::parse` accepts it; `None` when it is not a double.
fn double(text: &str) -> Option<&str> {
    match text {
        "INF" | "+INF" => return Some("inf"),
        "-INF" => return Some("-inf"),
        "NaN" => return Some("NaN"),
        // Whoever looks for numbers among all values of documents mostly finds words.
        _ if !text.starts_with(|first| matches!(first, '0'..='9' | '+' | '-' | '.')) => return None,
        _ => {}
    }
    let (mantissa, exponent) = text.split_once(['e', 'E']).unwrap_or((text, "0"));
    let digits = exponent.strip_prefix(['+', '-']).unwrap_or(exponent);
    let whole = !digits.is_empty() && digits.bytes().all(|b| b.is_ascii_digit());
    (whole && is_decimal(mantissa)).then_some(text)
}

fn qname(text: &str, target: AtomicType, namespaces: Prefixes<'_>) -> Result<QName> {
    let (prefix, local) = text.split_once(':').unwrap_or(("", text));
    if !is_ncname(local) || !(prefix.is_empty() && !text.starts_with(':') || is_ncname(prefix)) {
        return Err(wrong(text, target));
    }
    match namespaces(prefix) {
        Some(uri) => Ok(QName::new(prefix, uri, local)),
        None if prefix.is_empty() => Ok(QName::local(local)),
        None => Err(fail("FONS0004", format!("prefix {prefix} is not bound"))),
    }
}

fn any_uri(text: &str) -> Option<String> {
    let text = collapse(text);
    let bytes = text.as_bytes();
    let hex = |at: usize| bytes.get(at).is_some_and(u8::is_ascii_hexdigit);
    let escapes = bytes.iter().enumerate().filter(|(_, b)| **b == b'%').all(|(at, _)| hex(at + 1) && hex(at + 2));
    let scheme = text.split_once(':').is_none_or(|(scheme, _)| !scheme.is_empty() || text.starts_with("::"));
    (escapes && scheme && text.matches('#').count() <= 1).then_some(text)
}

/// Casts to `xs:string` and the types derived from it.
fn string_type(text: &str, target: AtomicType) -> Result<Atomic> {
    use AtomicType as T;
    let normalized = match target {
        T::String => text.to_owned(),
        T::NormalizedString => text.replace(['\t', '\n', '\r'], " "),
        _ => collapse(text),
    };
    let is_name = |text: &str| {
        let mut chars = text.chars();
        chars.next().is_some_and(|c| c == ':' || is_name_start(c)) && chars.all(|c| c == ':' || is_name_char(c))
    };
    let is_language = |text: &str| {
        let mut parts = text.split('-');
        let fits = |part: &str| (1..=8).contains(&part.len());
        parts.next().is_some_and(|part| fits(part) && part.bytes().all(|b| b.is_ascii_alphabetic()))
            && parts.all(|part| fits(part) && part.bytes().all(|b| b.is_ascii_alphanumeric()))
    };
    let fits = match target {
        T::Language => is_language(&normalized),
        T::NmToken => !normalized.is_empty() && normalized.chars().all(|c| c == ':' || is_name_char(c)),
        T::Name => is_name(&normalized),
        T::NcName | T::Id | T::IdRef | T::Entity => is_ncname(&normalized),
        _ => true,
    };
    if fits { Ok(Atomic::String(Str::from(normalized), target)) } else { Err(wrong(text, target)) }
}

/// Checks the range of a derived integer type and the time zone of `xs:dateTimeStamp`, and sets the type annotation.
fn restrict(value: Atomic, target: AtomicType) -> Result<Atomic> {
    use AtomicType as T;
    match value {
        Atomic::Integer(value, _) => {
            let (min, max) = range(target);
            let number = value.saturated();
            if number < min || number > max {
                let shown =
                    value.to_i64().map_or("a number of more than 64 bits".to_owned(), |value| value.to_string());
                return Err(fail("FORG0001", format!("{shown} is out of range for {target}")));
            }
            let annotation = if target.primitive() == T::Integer { target } else { T::Integer };
            Ok(Atomic::Integer(value, annotation))
        }
        Atomic::DateTime(moment, _) if target == T::DateTimeStamp => match moment.zone {
            Some(_) => Ok(Atomic::DateTime(moment, target)),
            None => Err(fail("FORG0001", "an xs:dateTimeStamp requires a timezone")),
        },
        other => Ok(other),
    }
}

fn range(target: AtomicType) -> (i128, i128) {
    use AtomicType as T;
    match target {
        T::NonPositiveInteger => (i128::MIN, 0),
        T::NegativeInteger => (i128::MIN, -1),
        T::Long => (i64::MIN.into(), i64::MAX.into()),
        T::Int => (i32::MIN.into(), i32::MAX.into()),
        T::Short => (i16::MIN.into(), i16::MAX.into()),
        T::Byte => (i8::MIN.into(), i8::MAX.into()),
        T::NonNegativeInteger => (0, i128::MAX),
        T::UnsignedLong => (0, u64::MAX.into()),
        T::UnsignedInt => (0, u32::MAX.into()),
        T::UnsignedShort => (0, u16::MAX.into()),
        T::UnsignedByte => (0, u8::MAX.into()),
        T::PositiveInteger => (1, i128::MAX),
        _ => (i128::MIN, i128::MAX),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(text: &str, target: AtomicType, expected: std::result::Result<&str, &str>) {
        let cast = Atomic::string(text).cast_as(target, &|_| None);
        match (cast, expected) {
            (Ok(value), Ok(expected)) => assert_eq!(&*value.to_str(), expected),
            (Err(error), Err(code)) => assert_eq!(&*error.code.local, code, "{text} as {target}"),
            (cast, _) => panic!("{text} as {target}: {cast:?}"),
        }
    }

    #[test]
    fn texts_are_read_by_the_lexical_rules() {
        check(" 12 ", AtomicType::Integer, Ok("12"));
        check("256", AtomicType::UnsignedByte, Err("FORG0001"));
        check("1e3", AtomicType::Double, Ok("1000"));
        check("1e3", AtomicType::Decimal, Err("FORG0001"));
        let digits = "123456789".repeat(20);
        check(&format!("-0{digits}.{digits}0"), AtomicType::Decimal, Ok(&format!("-{digits}.{digits}")));
        check(&format!("+00{digits}"), AtomicType::Integer, Ok(&digits));
        check(&format!("{digits}."), AtomicType::Integer, Err("FORG0001"));
        check("inf", AtomicType::Double, Err("FORG0001"));
        check("P1Y", AtomicType::YearMonthDuration, Ok("P1Y"));
        check("P1D", AtomicType::YearMonthDuration, Err("FORG0001"));
        check("0fb7", AtomicType::HexBinary, Ok("0FB7"));
        check("0fb", AtomicType::HexBinary, Err("FORG0001"));
        check("YWJj\n ZA= =", AtomicType::Base64Binary, Ok("YWJjZA=="));
        for invalid in ["YWJjZA", "YWJjZB==", "YQ==YQ==", "YW-_", "===="] {
            check(invalid, AtomicType::Base64Binary, Err("FORG0001"));
        }
        check(" a  b ", AtomicType::Token, Ok("a b"));
        check("en-US", AtomicType::Language, Ok("en-US"));
        check("p:a", AtomicType::QName, Err("FONS0004"));
        check("2000-01-01T00:00:00", AtomicType::DateTimeStamp, Err("FORG0001"));
    }

    #[test]
    fn json_numbers_are_cast_by_value_whatever_their_spelling() {
        use AtomicType as T;
        let cast = |text: &str, target| match Atomic::JsonNumber(text.into()).cast_as(target, &|_| None) {
            Ok(value) => {
                assert_eq!(value.type_of(), target, "{text}");
                value.to_str().to_string()
            }
            Err(error) => error.code.local.to_string(),
        };
        for (text, decimal, integer) in [
            ("1e1", "10", "10"),
            ("-1.50E+02", "-150", "-150"),
            ("2500e-2", "25", "25"),
            ("10.0", "10", "10"),
            ("-0e99999999999", "0", "0"),
            ("15e-1", "1.5", "FORG0001"),
            ("1.5", "1.5", "FORG0001"),
            ("0.12345678901234567890123456789e1", "1.2345678901234567890123456789", "FORG0001"),
            ("1e401", "FOCA0001", "FOCA0003"),
            ("1e99999999999", "FOCA0001", "FOCA0003"),
            ("1e-401", "FOCA0006", "FORG0001"),
        ] {
            assert_eq!([cast(text, T::Decimal), cast(text, T::Integer)], [decimal, integer], "{text}");
        }
        assert_eq!(cast("1e400", T::Integer), format!("1{}", "0".repeat(400)));
        assert_eq!(cast("1e-400", T::Decimal), format!("0.{}1", "0".repeat(399)));
        assert_eq!([cast("1e2", T::Byte), cast("1e3", T::Byte)], ["100", "FORG0001"]);
    }

    #[test]
    fn values_are_cast_by_the_table() {
        let none = |_: &str| None;
        let date = Atomic::string("2001-02-03Z").cast_as(AtomicType::Date, &none).unwrap();
        assert_eq!(&*date.cast_as(AtomicType::DateTime, &none).unwrap().to_str(), "2001-02-03T00:00:00Z");
        assert_eq!(&*date.cast_as(AtomicType::GMonthDay, &none).unwrap().to_str(), "--02-03Z");
        assert!(!date.castable_as(AtomicType::Time, &none));
        assert_eq!(&*Atomic::Double(-1.9).cast_as(AtomicType::Integer, &none).unwrap().to_str(), "-1");
        assert!(
            Atomic::Double(f64::NAN).cast_as(AtomicType::Integer, &none).unwrap_err().is(crate::ErrorCode("FOCA0002"))
        );
    }
}
