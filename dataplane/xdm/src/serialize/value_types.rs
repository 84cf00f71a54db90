//! The letters that tell a client the type of each value in a map or array, which JSON cannot express.
//!
//! They are a released interface, and are listed in `docs/reference/http.md`.

use crate::atomic::{Atomic, AtomicType};
use crate::function::Function;
use crate::item::Item;
use crate::tree::NodeKind;

/// The empty sequence.
pub(super) const NULL: char = 'n';

/// An array, or a sequence of several items.
pub(super) const ARRAY: char = 'a';

/// A value of a JSON document, with everything in it.
pub(super) const STORED: char = 'j';

/// The letter of an item other than a node of a JSON document.
pub(super) fn letter(item: &Item) -> char {
    match item {
        Item::Atomic(value) => of_atomic(value),
        Item::Function(Function::Map(_)) => 'm',
        Item::Function(Function::Array(_)) => ARRAY,
        Item::Node(node) if matches!(node.kind(), NodeKind::Element | NodeKind::Document) => 'e',
        Item::Node(_) | Item::Function(Function::Callable(_)) => 's',
    }
}

fn of_atomic(value: &Atomic) -> char {
    match value {
        Atomic::JsonNumber(_) => STORED,
        Atomic::Boolean(_) | Atomic::JsonBoolean(_) => 'b',
        Atomic::Integer(_, AtomicType::UnsignedLong) => 'u',
        Atomic::Integer(..) => 'i',
        Atomic::Decimal(_) => 'c',
        Atomic::Double(_) => 'd',
        Atomic::Float(_) => 'f',
        Atomic::DateTime(moment, _) if moment.zone.is_some() => 'Z',
        Atomic::DateTime(..) => 'L',
        Atomic::Date(moment) if moment.zone.is_none() => 'D',
        Atomic::Time(moment) if moment.zone.is_none() => 'T',
        Atomic::DayTimeDuration(_) => 'P',
        Atomic::Base64Binary(_) => 'B',
        Atomic::HexBinary(_) => 'H',
        Atomic::Untyped(_)
        | Atomic::String(..)
        | Atomic::AnyUri(_)
        | Atomic::QName(_)
        | Atomic::Notation(_)
        | Atomic::Date(_)
        | Atomic::Time(_)
        | Atomic::GYear(_)
        | Atomic::GYearMonth(_)
        | Atomic::GMonth(_)
        | Atomic::GMonthDay(_)
        | Atomic::GDay(_)
        | Atomic::Duration(_)
        | Atomic::YearMonthDuration(_) => 's',
    }
}
