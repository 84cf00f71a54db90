//! Values of dates and booleans as numbers that sort as the values do, for indexes.

use crate::fulltext::Language;
use phoenixmldb_xdm::atomic::{Atomic, AtomicType, NANOS};

/// What a condition compares values as.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum ComparedAs {
    /// Numbers or texts, as the range of values says.
    #[default]
    Untyped,
    /// Texts, as `fn:lower-case` returns them.
    LowerCase,
    /// `xs:date`.
    Date,
    /// `xs:dateTime`.
    DateTime,
    /// `xs:boolean`.
    Boolean,
    /// Words, in the form that indexes have.
    Word,
    /// Stems of words in a language.
    Stem(Language),
    /// The [`tokens`] of the value.
    Token,
    /// The [`tokens`] of every ID attribute: of `xml:id`, which the condition names, and of those that a DTD declares.
    Id,
    /// The words of each text node below the element, or their stems in a language. These are not always words of the
    /// element, because inline markup ends a text node but not a word. The element may be [`ANY_ELEMENT`].
    TextNodeWord(Option<Language>),
}

impl ComparedAs {
    /// Whether parts of the value are compared, rather than all of it.
    #[must_use]
    pub const fn is_searched(self) -> bool {
        matches!(self, Self::Word | Self::Stem(_) | Self::Token | Self::Id | Self::TextNodeWord(_))
    }
}

/// The local name that stands for all elements in a condition with [`ComparedAs::TextNodeWord`].
pub const ANY_ELEMENT: &str = "*";

/// The parts of a text between whitespace, as `fn:tokenize` with one argument finds them.
pub fn tokens(text: &str) -> impl Iterator<Item = &str> {
    text.split([' ', '\t', '\n', '\r']).filter(|token| !token.is_empty())
}

/// How far the instants of two values without a time zone can be from where an index has them, in seconds: time zones go up to 14
/// hours.
pub const ZONE_SECONDS_MAX: f64 = 14.0 * 3_600.0;

/// The number of a value. `None`: the text is no value of the type, and comparing it is an error.
///
/// A date or time without a time zone is taken as one in UTC.
#[must_use]
pub fn number_of(text: &str, compared_as: ComparedAs) -> Option<f64> {
    match compared_as {
        ComparedAs::Untyped => phoenixmldb_xdm::atomic::parse_double(text),
        _ => typed_number(&typed_value(text, compared_as)?).map(|(_, number)| number),
    }
}

/// A text as a date, a time or a boolean. `None`: it is no value of the type.
#[must_use]
pub fn typed_value(text: &str, compared_as: ComparedAs) -> Option<Atomic> {
    let target = match compared_as {
        ComparedAs::Date => AtomicType::Date,
        ComparedAs::DateTime => AtomicType::DateTime,
        ComparedAs::Boolean => AtomicType::Boolean,
        _ => return None,
    };
    Atomic::Untyped(text.into()).cast_as(target, &|_| None).ok()
}

/// The number of a date, a time or a boolean, and what it is. `None` for other values.
#[must_use]
pub fn typed_number(value: &Atomic) -> Option<(ComparedAs, f64)> {
    Some(match value {
        Atomic::Date(moment) => (ComparedAs::Date, moment.instant(0) as f64 / NANOS as f64),
        Atomic::DateTime(moment, _) => (ComparedAs::DateTime, moment.instant(0) as f64 / NANOS as f64),
        Atomic::Boolean(value) | Atomic::JsonBoolean(value) => (ComparedAs::Boolean, f64::from(u8::from(*value))),
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_sort_as_the_values_do() {
        let date = |text| number_of(text, ComparedAs::Date);
        assert!(date("2026-05-31") < date("2026-06-01") && date("2026-05-31+02:00") < date(" 2026-05-31 "));
        assert_eq!(number_of("1970-01-01T00:01:00Z", ComparedAs::DateTime), Some(60.0));
        assert_eq!(["true", "0", "yes"].map(|text| number_of(text, ComparedAs::Boolean)), [Some(1.0), Some(0.0), None]);
        assert_eq!((date("31.5.2026"), date("2026-05-31T10:00:00")), (None, None));
    }
}
