//! Writes numbers without an exponent, as stylesheets for XSLT 1.0 expect.

use phoenixmldb_xdm::{Atomic, Item, Sequence};

/// The first item of a value that is about to become a string. A finite number other than zero is converted already.
pub(crate) fn first_without_exponent(value: Sequence) -> Option<Item> {
    match if let Sequence::One(item) = value { item } else { value.first()? } {
        Item::Atomic(Atomic::Double(number)) if number.is_finite() && number != 0.0 => {
            Some(Atomic::string(number.to_string()).into())
        }
        other => Some(other),
    }
}
