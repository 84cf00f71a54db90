//! The hash key of `op:same-key` (F&O 3.1 §17.1.1), by which maps find their entries.

use super::{Atomic, Decimal, Moment};
use crate::Str;
use crate::names::QName;
use std::sync::Arc;

/// Two atomic values are the same key when their `MapKey`s are equal.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub enum MapKey {
    /// Strings, URIs and untyped values, compared by codepoints.
    Text(Str),
    /// A value of type `xs:boolean`.
    Boolean(bool),
    /// A number, by its exact value.
    Exact(Decimal),
    /// The bits of a double: for NaN and the infinities, and for every number in keys for grouping.
    Bits(u64),
    /// A qualified name. `true` marks a notation.
    Name(Arc<QName>, bool),
    /// A date or time: the number of its type, the instant in UTC, and whether it has a time zone.
    Moment(u8, i128, bool),
    /// A duration: months and nanoseconds.
    Duration(i64, i128),
    /// Binary data. `true` marks `xs:hexBinary`.
    Binary(Arc<[u8]>, bool),
}

impl Atomic {
    /// The key under which a map stores the value.
    #[must_use]
    pub fn map_key(&self) -> MapKey {
        let moment = |number, m: &Moment| MapKey::Moment(number, m.instant(0), m.zone.is_some());
        match self {
            Self::Untyped(text) | Self::JsonNumber(text) | Self::String(text, _) | Self::AnyUri(text) => {
                MapKey::Text(text.clone())
            }
            Self::Boolean(value) | Self::JsonBoolean(value) => MapKey::Boolean(*value),
            Self::Integer(value, _) => MapKey::Exact(Decimal::from(value)),
            Self::Decimal(value) => MapKey::Exact(value.clone()),
            Self::Double(value) => double_key(*value),
            Self::Float(value) => double_key(f64::from(*value)),
            Self::QName(name) => MapKey::Name(name.clone(), false),
            Self::Notation(name) => MapKey::Name(name.clone(), true),
            Self::DateTime(m, _) => moment(0, m),
            Self::Date(m) => moment(1, m),
            Self::Time(m) => moment(2, m),
            Self::GYear(m) => moment(3, m),
            Self::GYearMonth(m) => moment(4, m),
            Self::GMonth(m) => moment(5, m),
            Self::GMonthDay(m) => moment(6, m),
            Self::GDay(m) => moment(7, m),
            Self::Duration(d) | Self::YearMonthDuration(d) | Self::DayTimeDuration(d) => {
                MapKey::Duration(d.months, d.total_nanos())
            }
            Self::Base64Binary(octets) => MapKey::Binary(octets.clone(), false),
            Self::HexBinary(octets) => MapKey::Binary(octets.clone(), true),
        }
    }
}

/// The key of a double. Every finite double is exactly a decimal.
fn double_key(value: f64) -> MapKey {
    match Decimal::from_f64(value) {
        Some(exact) => MapKey::Exact(exact),
        None => MapKey::Bits(if value.is_nan() { f64::NAN.to_bits() } else { value.to_bits() }),
    }
}
