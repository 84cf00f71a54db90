//! JSON strings with characters that XML forbids.
//!
//! ```text
//!  "a\u0007\\"  ─►  stored, and written as XML:  <s escaped="true">a\u0007\\</s>
//!                   in a tree, for queries:      <s> with the three characters themselves
//! ```
//!
//! Sinks that read values pass stored events through an [`Unescaper`]. [`json_markup`](crate::json_markup) leads back to XML.

use crate::names::{QName, find_non_xml_char, is_xml_char};
use std::borrow::Cow;

/// Name of the attribute that says that a text keeps its JSON escapes.
pub(crate) const ESCAPED: &str = "escaped";

/// Escapes a text that has characters which XML does not allow; `None` when it has none.
#[must_use]
pub fn escaped(text: &str) -> Option<String> {
    find_non_xml_char(text)?;
    let mut escaped = String::with_capacity(text.len() + 8);
    for c in text.chars() {
        match c {
            '\\' => escaped.push_str("\\\\"),
            c if is_xml_char(c) => escaped.push(c),
            c => escaped.push_str(&format!("\\u{:04X}", u32::from(c))),
        }
    }
    Some(escaped)
}

/// Undoes [`escaped`]; `None` when the text is not one that [`escaped`] makes.
pub(crate) fn unescaped(text: &str) -> Option<String> {
    let mut plain = String::with_capacity(text.len());
    let mut parts = text.split('\\');
    plain.push_str(parts.next()?);
    while let Some(part) = parts.next() {
        if part.is_empty() {
            plain.push('\\');
            plain.push_str(parts.next()?);
            continue;
        }
        let digits = part.strip_prefix('u')?.get(..4)?;
        plain.push(char::from_u32(u32::from_str_radix(digits, 16).ok()?)?);
        plain.push_str(&part[5..]);
    }
    Some(plain)
}

pub(crate) fn is_marker(name: &QName, value: &str) -> bool {
    name.local == ESCAPED && name.uri.is_empty() && value == "true"
}

/// Resolves the escapes in the events of a stored JSON document. The default leaves all events as they are.
#[derive(Default, Debug)]
pub struct Unescaper {
    is_json: bool,
    /// The innermost element is marked as escaped.
    is_escaped: bool,
    /// An incomplete escape. A long text comes as several events, which may end anywhere.
    pending: String,
}

impl Unescaper {
    /// For the events that follow [`start_json`](crate::EventSink::start_json).
    #[must_use]
    pub fn for_json() -> Self {
        Self { is_json: true, ..Self::default() }
    }

    /// Whether an attribute marks its element as escaped. The sink then ignores the attribute.
    pub fn takes(&mut self, name: &QName, value: &str) -> bool {
        let takes = self.is_json && is_marker(name, value);
        self.is_escaped |= takes;
        takes
    }

    /// The characters that a text event stands for.
    pub fn text<'t>(&mut self, text: &'t str) -> Cow<'t, str> {
        if !self.is_escaped {
            return Cow::Borrowed(text);
        }
        let mut plain = String::with_capacity(text.len());
        for c in text.chars() {
            if self.pending.is_empty() && c != '\\' {
                plain.push(c);
                continue;
            }
            self.pending.push(c);
            if self.pending == "\\\\" || self.pending.len() >= "\\u0000".len() {
                plain.push_str(unescaped(&self.pending).as_deref().unwrap_or(&self.pending));
                self.pending.clear();
            }
        }
        Cow::Owned(plain)
    }

    /// To be called at the end of each element.
    pub fn end_element(&mut self) {
        self.is_escaped = false;
        self.pending.clear();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    const TEXT: &str = "[Aa\\\\u0\u{1}\u{FFFE}]{0,4}";

    proptest! {
        #[test]
        fn escapes_are_resolved_wherever_events_end(text in TEXT, cut in 0usize..30) {
            let text = format!("{text}\u{7}");
            let stored = escaped(&text).unwrap();
            let (first, second) = stored.split_at(cut.min(stored.len()));
            let mut unescaper = Unescaper::for_json();
            prop_assert!(unescaper.takes(&QName::local(ESCAPED), "true"));
            prop_assert_eq!([unescaper.text(first), unescaper.text(second)].concat(), text);
        }
    }
}
