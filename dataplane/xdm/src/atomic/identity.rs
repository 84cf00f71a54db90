//! The identity of an atomic value, for caches and for removing duplicates ahead of a query's own comparisons.
//!
//! Equality cannot serve that purpose. It depends on the context and is not transitive: the JSON number `1.0` equals both
//! the string `"1.0"` and the JSON number `1`.

use super::{Atomic, AtomicType};
use crate::Str;

/// Values with the same identity can stand for each other in any comparison. Values with different ones may still be equal.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Identity {
    annotation: AtomicType,
    is_json: bool,
    /// The namespace of a name, which its lexical form does not show.
    namespace: Option<Str>,
    lexical: Str,
}

impl Atomic {
    /// The key under which anything that was computed from this value may be reused.
    #[must_use]
    pub fn identity(&self) -> Identity {
        let namespace = if let Self::QName(name) | Self::Notation(name) = self { Some(name.uri.clone()) } else { None };
        Identity {
            annotation: self.type_of(),
            is_json: matches!(self, Self::JsonNumber(_) | Self::JsonBoolean(_)),
            namespace,
            lexical: self.to_str(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::QName;

    #[test]
    fn values_that_only_look_alike_have_different_identities() {
        let values = [
            Atomic::Untyped("1".into()),
            Atomic::JsonNumber("1".into()),
            Atomic::JsonNumber("1.0".into()),
            Atomic::JsonBoolean(true),
            Atomic::Boolean(true),
            Atomic::string("1"),
            Atomic::integer(1),
            Atomic::Double(1.0),
            Atomic::from(QName::new("p", "urn:a", "n")),
            Atomic::from(QName::new("p", "urn:b", "n")),
        ];
        for (at, value) in values.iter().enumerate() {
            assert_eq!(values.iter().position(|other| other.identity() == value.identity()), Some(at), "{value:?}");
        }
    }
}
