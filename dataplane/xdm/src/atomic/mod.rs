//! Atomic values: one variant for each primitive type. Values of types with derived types carry their type annotation.
//!
//! ```text
//!  types.rs   names and derivation of the types        integer.rs, decimal.rs (division.rs, floating.rs)  exact numbers
//!  format.rs  values to strings                        key.rs     keys of maps
//!  moment.rs  dates, times and durations as data       dates.rs   reads them and calculates with them
//!  cast.rs    casting                                  compare.rs, arithmetic.rs  operators
//!  json_number.rs  numbers of JSON documents           identity.rs  keys of caches
//! ```

pub mod arithmetic;
mod cast;
pub mod compare;
pub mod dates;
mod decimal;
mod division;
mod floating;
mod format;
mod identity;
mod integer;
pub mod json_number;
mod key;
mod moment;
#[cfg(test)]
mod numbers_test;
#[cfg(test)]
mod order_test;
mod types;

pub use cast::{Prefixes, parse_double, parse_number};
pub use decimal::Decimal;
pub use format::{format_double, format_float};
pub use identity::Identity;
pub use integer::{Integer, NotDecimal};
pub use key::MapKey;
pub use moment::{Duration, Moment, NANOS};
pub use types::{AtomicType, SCHEMA_NAMESPACE};

use crate::Str;
use crate::error::{Result, fail};
use crate::names::QName;
use std::sync::Arc;

/// An atomic value with its type.
#[derive(Clone, Debug)]
pub enum Atomic {
    /// `xs:untypedAtomic`
    Untyped(Str),
    /// An `xs:untypedAtomic` that is a number of a JSON document, as written there. See [`json_number`].
    JsonNumber(Str),
    /// `xs:string` and what derives from it.
    String(Str, AtomicType),
    /// `xs:anyURI`
    AnyUri(Str),
    /// `xs:boolean`
    Boolean(bool),
    /// An `xs:boolean` of a JSON document. Documents mix types freely, so beside a string it counts as its text instead of
    /// raising a type error.
    JsonBoolean(bool),
    /// `xs:integer` and what derives from it. Read the annotation with [`Self::type_of`].
    Integer(Integer, AtomicType),
    /// `xs:decimal`
    Decimal(Decimal),
    /// `xs:double`
    Double(f64),
    /// `xs:float`
    Float(f32),
    /// `xs:QName`
    QName(Arc<QName>),
    /// `xs:NOTATION`
    Notation(Arc<QName>),
    /// `xs:dateTime`, or `xs:dateTimeStamp`, which always has a time zone.
    DateTime(Moment, AtomicType),
    /// `xs:date`
    Date(Moment),
    /// `xs:time`
    Time(Moment),
    /// `xs:gYear`
    GYear(Moment),
    /// `xs:gYearMonth`
    GYearMonth(Moment),
    /// `xs:gMonth`
    GMonth(Moment),
    /// `xs:gMonthDay`
    GMonthDay(Moment),
    /// `xs:gDay`
    GDay(Moment),
    /// `xs:duration`
    Duration(Duration),
    /// `xs:yearMonthDuration`
    YearMonthDuration(Duration),
    /// `xs:dayTimeDuration`
    DayTimeDuration(Duration),
    /// `xs:base64Binary`
    Base64Binary(Arc<[u8]>),
    /// `xs:hexBinary`
    HexBinary(Arc<[u8]>),
}

impl Atomic {
    /// An `xs:string`.
    pub fn string(text: impl Into<Str>) -> Self {
        Self::String(text.into(), AtomicType::String)
    }

    /// An `xs:integer`.
    #[must_use]
    pub fn integer(value: i64) -> Self {
        Self::Integer(Integer::from(value), AtomicType::Integer)
    }

    /// An `xs:integer` from a number of things.
    #[must_use]
    pub fn count(value: usize) -> Self {
        Self::integer(i64::try_from(value).expect("fewer than 2^63 items fit into memory"))
    }

    /// The type annotation of the value.
    #[must_use]
    pub fn type_of(&self) -> AtomicType {
        match self {
            Self::Untyped(_) | Self::JsonNumber(_) => AtomicType::Untyped,
            Self::Integer(_, json_number::TYPED_INTEGER) => AtomicType::Integer,
            Self::String(_, annotation) | Self::Integer(_, annotation) | Self::DateTime(_, annotation) => *annotation,
            Self::AnyUri(_) => AtomicType::AnyUri,
            Self::Boolean(_) | Self::JsonBoolean(_) => AtomicType::Boolean,
            Self::Decimal(_) => AtomicType::Decimal,
            Self::Double(_) => AtomicType::Double,
            Self::Float(_) => AtomicType::Float,
            Self::QName(_) => AtomicType::QName,
            Self::Notation(_) => AtomicType::Notation,
            Self::Date(_) => AtomicType::Date,
            Self::Time(_) => AtomicType::Time,
            Self::GYear(_) => AtomicType::GYear,
            Self::GYearMonth(_) => AtomicType::GYearMonth,
            Self::GMonth(_) => AtomicType::GMonth,
            Self::GMonthDay(_) => AtomicType::GMonthDay,
            Self::GDay(_) => AtomicType::GDay,
            Self::Duration(_) => AtomicType::Duration,
            Self::YearMonthDuration(_) => AtomicType::YearMonthDuration,
            Self::DayTimeDuration(_) => AtomicType::DayTimeDuration,
            Self::Base64Binary(_) => AtomicType::Base64Binary,
            Self::HexBinary(_) => AtomicType::HexBinary,
        }
    }

    /// The text of strings, URIs and untyped values; `None` for other types.
    #[must_use]
    #[inline]
    pub fn as_text(&self) -> Option<&Str> {
        match self {
            Self::Untyped(text) | Self::JsonNumber(text) | Self::String(text, _) | Self::AnyUri(text) => Some(text),
            _ => None,
        }
    }

    /// The text of a JSON number; `None` for other values.
    #[must_use]
    pub fn as_json_number(&self) -> Option<&Str> {
        match self {
            Self::JsonNumber(text) => Some(text),
            _ => None,
        }
    }

    /// For a JSON number, and for an untyped value that is a number: the [spelling](json_number::canonical) that all equal
    /// numbers share.
    #[must_use]
    pub fn canonical_number(&self) -> Option<Str> {
        match self {
            Self::JsonNumber(text) => Some(json_number::canonical(text)),
            Self::Untyped(text) if json_number::is_number(text) => Some(json_number::canonical(text)),
            _ => None,
        }
    }

    /// The value of an `xs:boolean`; `None` for other types.
    #[must_use]
    pub const fn as_boolean(&self) -> Option<bool> {
        match self {
            Self::Boolean(value) | Self::JsonBoolean(value) => Some(*value),
            _ => None,
        }
    }

    /// Whether this is an integer or decimal from [`json_number::typed`], which is also accepted as an `xs:double`.
    #[must_use]
    pub fn is_typed_json_number(&self) -> bool {
        matches!(self, Self::Integer(_, json_number::TYPED_INTEGER))
            || matches!(self, Self::Decimal(value) if value.json_zeros().is_some())
    }

    /// The effective boolean value (XPath 3.1 §2.4.3). Error: FORG0006.
    pub fn effective_boolean_value(&self) -> Result<bool> {
        match self {
            Self::Boolean(value) | Self::JsonBoolean(value) => Ok(*value),
            Self::Untyped(text) | Self::String(text, _) | Self::AnyUri(text) => Ok(!text.is_empty()),
            Self::JsonNumber(text) => json_number::value(text).effective_boolean_value(),
            Self::Integer(value, _) => Ok(!value.is_zero()),
            Self::Decimal(value) => Ok(!value.is_zero()),
            Self::Double(value) => Ok(!value.is_nan() && *value != 0.0),
            Self::Float(value) => Ok(!value.is_nan() && *value != 0.0),
            other => Err(fail("FORG0006", format!("effective boolean value is not defined for {}", other.type_of()))),
        }
    }
}

impl From<bool> for Atomic {
    fn from(value: bool) -> Self {
        Self::Boolean(value)
    }
}
impl From<f64> for Atomic {
    fn from(value: f64) -> Self {
        Self::Double(value)
    }
}
impl From<QName> for Atomic {
    fn from(name: QName) -> Self {
        Self::QName(Arc::new(name))
    }
}
