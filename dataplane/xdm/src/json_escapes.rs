//! JSON strings with characters that XML forbids.
//!
//! ```text
//!  "a\u0007\\"  ─►  stored, and written as XML:  <s escaped="true">a\u0007\\</s>
//!                   in a tree, for queries:      <s> with the three characters themselves
//! ```
//!
//! Sinks that read values pass stored events through an [`Unescaper`]. [`with_escapes`] leads back to XML.

use crate::events::{EventSink, SinkError};
use crate::json::ESCAPED;
use crate::limits::ESCAPED_BOUND_BYTES_MAX;
use crate::names::{QName, find_non_xml_char, is_xml_char};
use crate::node::Node;
use crate::tree::{NodeKind, Tree};
use crate::{TreeBuilder, ValueRange};
use std::borrow::Cow;
use std::sync::Arc;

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

fn is_marker(name: &QName, value: &str) -> bool {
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
    /// For the events that follow [`EventSink::start_json`].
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

/// Escapes the strings of a JSON tree while it is copied.
struct Escaping {
    out: TreeBuilder,
    /// The innermost element has neither content nor the marker yet.
    can_mark: bool,
}

impl EventSink for Escaping {
    fn start_document(&mut self) -> Result<(), SinkError> {
        self.out.start_document()
    }

    fn end_document(&mut self) -> Result<(), SinkError> {
        self.out.end_document()
    }

    fn start_element(&mut self, name: &QName) -> Result<(), SinkError> {
        self.can_mark = true;
        self.out.start_element(name)
    }

    fn namespace(&mut self, prefix: &str, uri: &str) -> Result<(), SinkError> {
        self.out.namespace(prefix, uri)
    }

    fn attribute(&mut self, name: &QName, value: &str, is_id: bool) -> Result<(), SinkError> {
        self.can_mark &= name.local != ESCAPED;
        self.out.attribute(name, value, is_id)
    }

    fn end_element(&mut self) -> Result<(), SinkError> {
        self.can_mark = false;
        self.out.end_element()
    }

    fn text(&mut self, text: &str) -> Result<(), SinkError> {
        let can_mark = std::mem::take(&mut self.can_mark);
        let Some(escaped) = escaped(text).filter(|_| can_mark) else { return self.out.text(text) };
        self.out.attribute(&QName::local(ESCAPED), "true", false)?;
        self.out.text(&escaped)
    }

    fn comment(&mut self, text: &str) -> Result<(), SinkError> {
        self.can_mark = false;
        self.out.comment(text)
    }

    fn processing_instruction(&mut self, target: &str, data: &str) -> Result<(), SinkError> {
        self.can_mark = false;
        self.out.processing_instruction(target, data)
    }
}

/// A node as XML can hold it: the node itself, or a copy with escapes if it is a JSON value that needs them.
#[must_use]
pub fn with_escapes(node: &Node) -> Cow<'_, Node> {
    let is_value = node.tree.is_json_row(node.pre) && matches!(node.kind(), NodeKind::Document | NodeKind::Element);
    if !is_value || find_non_xml_char(node.string_value()).is_none() {
        return Cow::Borrowed(node);
    }
    let mut sink = Escaping { out: TreeBuilder::default(), can_mark: false };
    match node.send(&mut sink) {
        Ok(()) => Cow::Owned(Node::root_of(&sink.out.finish())),
        // The copy exceeds the size of a tree. Serializers and parsers refuse the characters of the original.
        Err(_) => Cow::Borrowed(node),
    }
}

/// Resolves the escapes of the elements that an update has inserted into a JSON tree. Invalid escapes stay, and are
/// refused when the tree is stored.
pub(crate) fn without_escapes(tree: Arc<Tree>) -> Result<Arc<Tree>, SinkError> {
    if !tree.is_json() || tree.names().find(&QName::local(ESCAPED)).is_none() {
        return Ok(tree);
    }
    let is_invalid = |row: u32| {
        let is_marked = tree.kind(row) == NodeKind::Attribute
            && tree.names().get(tree.name_id(row)).is_some_and(|name| is_marker(name, tree.string_value(row)));
        is_marked && tree.parent(row).and_then(|owner| unescaped(tree.string_value(owner))).is_none()
    };
    if (0..tree.len()).any(is_invalid) {
        return Ok(tree);
    }
    let mut out =
        TreeBuilder::new(tree.document_uri().cloned()).with_base_uri(tree.base_uri().cloned()).with_json(true);
    out.begin_json();
    Node::root_of(&tree).send(&mut out)?;
    Ok(out.finish())
}

/// The further ranges in which the escaped forms of the texts in a range lie. Releases before 0.3.0 indexed those
/// forms. `None`: a bound is too long.
///
/// A text and its escaped form agree up to the first character that is escaped, where the latter has a backslash. So a
/// bound can separate them only if it begins with that common prefix.
#[must_use]
pub fn escaped_ranges(range: &ValueRange) -> Option<Vec<ValueRange>> {
    let ValueRange::Texts(from, to) = range else { return Some(Vec::new()) };
    let plain_bytes = |text: &str| text.find(|c: char| c == '\\' || !is_xml_char(c)).unwrap_or(text.len());
    let after = |prefix: &str| ValueRange::Texts(Some(format!("{prefix}\\")), Some(format!("{prefix}]")));
    if let Some(only) = from.as_deref().filter(|_| from == to) {
        return Some(find_non_xml_char(only).map(|_| after(&only[..plain_bytes(only)])).into_iter().collect());
    }
    let is_from = |text: String| from.as_ref().is_none_or(|from| *from <= text);
    let is_up_to = |text: String| to.as_ref().is_none_or(|to| text <= *to);
    let mut found = Vec::new();
    for bound in from.iter().chain(to) {
        let end = Some(plain_bytes(bound)).filter(|end| *end <= ESCAPED_BOUND_BYTES_MAX)?;
        for prefix in (0..=end).filter_map(|end| bound.get(..end)) {
            let has_texts = [('\0', ' '), ('\\', ']'), ('\u{FFFE}', '\u{10000}')]
                .iter()
                .any(|(low, high)| is_from(format!("{prefix}{high}")) && is_up_to(format!("{prefix}{low}")));
            let is_covered = is_from(format!("{prefix}\\")) && is_up_to(format!("{prefix}]"));
            if has_texts && !is_covered {
                found.push(after(prefix));
            }
        }
    }
    Some(found)
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    const TEXT: &str = "[Aa\\\\u0\u{1}\u{FFFE}]{0,4}";

    fn contains(range: &ValueRange, text: &str) -> bool {
        let ValueRange::Texts(from, to) = range else { return false };
        from.as_deref().is_none_or(|from| from <= text) && to.as_deref().is_none_or(|to| text <= to)
    }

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

        #[test]
        fn an_index_of_escaped_forms_finds_every_text_in_a_range(text in TEXT, one in TEXT, other in TEXT) {
            let stored = escaped(&text).unwrap_or_else(|| text.clone());
            let bounds = [None, Some(one), Some(other), Some(text.clone())];
            for (from, to) in bounds.iter().flat_map(|from| bounds.iter().map(move |to| (from, to))) {
                let range = ValueRange::Texts(from.clone(), to.clone());
                let more = escaped_ranges(&range).unwrap();
                let is_found = more.iter().chain([&range]).any(|range| contains(range, &stored));
                prop_assert!(is_found || !contains(&range, &text), "{:?}", range);
            }
        }
    }
}
