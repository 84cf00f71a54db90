//! The declarations of a DTD that only validation needs.

use crate::Str;
use crate::cursor::{Cursor, predefined};

/// Its parameter entities are replaced, and its syntax has been checked.
#[derive(Clone, Debug)]
pub enum Declaration {
    /// `<!ELEMENT …>`
    Element {
        /// With its prefix, because DTDs know no namespaces.
        name: Str,
        /// `EMPTY`, `ANY`, or a group in parentheses.
        model: Str,
    },
    /// The first declaration of an attribute in an `<!ATTLIST …>`.
    Attribute {
        /// The name of the element that may have it.
        element: Str,
        /// With its prefix.
        name: Str,
        /// A keyword such as `IDREF`, or an enumeration.
        kind: Str,
        /// Whether it may be omitted, and which value it may have.
        presence: Presence,
    },
}

/// What the default of an attribute demands of a document.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Presence {
    /// `#IMPLIED`, or a default value.
    Optional,
    /// `#REQUIRED`
    Required,
    /// `#FIXED`, with the value after its references are replaced.
    Fixed(Str),
}

/// A well-formed attribute value as the parser delivers it. References to declared entities are rare in fixed values, and
/// stay as they are.
pub(crate) fn plain_value(written: &str) -> Str {
    let mut cursor = Cursor::new(written);
    let mut value = String::new();
    while let Some(c) = cursor.next_char() {
        let named = || cursor.rest().split_once(';').and_then(|(name, _)| Some((name.len(), predefined(name)?)));
        match c {
            '&' if cursor.rest().starts_with('#') => {
                cursor.advance(1);
                value.extend(cursor.character_reference().ok());
            }
            '&' => {
                let (bytes, c) = named().map_or((0, c), |(bytes, c)| (bytes + 1, c));
                cursor.advance(bytes);
                value.push(c);
            }
            '\t' | '\n' | '\r' => value.push(' '),
            c => value.push(c),
        }
    }
    value.into()
}
