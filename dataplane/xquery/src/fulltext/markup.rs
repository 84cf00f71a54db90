//! Derives the searched text of a node: its string value, with a space wherever markup ends a word.
//!
//! ```text
//!  <tags><_>brass</_><_>vintage</_></tags>     brass vintage     siblings in element-only content
//!  <li>one<br/>two</li>                        one two           a block-level element
//!  <p>har<corr>b</corr>our</p>                 harbour           inline markup
//!  <p>a <x><y>sh</y><z>ip</z></x></p>          a ship            the descendants of inline markup
//! ```
//!
//! Only markup inside the searched node counts, because indexes and projections do not see the text around it.
//! The evaluator, indexes and caches all decide with [`Markup`], so they find the same words.

use phoenixmldb_xdm::{Node, NodeKind, QName, Tree};
use std::borrow::Cow;
use std::collections::BTreeSet;

/// What the local name of an element says about it in HTML, DocBook, DITA, JATS, TEI and office documents.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Role {
    /// Ends a word even in mixed content, and contains running text.
    Paragraph,
    /// Ends a word even in mixed content.
    Block,
    /// Formats running text, even where no text stands beside it.
    Formatting,
    /// Its children are parts of one word, even where no text stands beside it.
    Word,
    /// Its children are alternatives or fields, which stay separate words even in running text.
    Record,
    /// Stays separate from its siblings in element-only content, even in running text.
    Field,
    Unknown,
}

impl Role {
    fn of(name: &QName) -> Self {
        match &*name.local {
            "p" | "para" | "simpara" | "h1" | "h2" | "h3" | "h4" | "h5" | "h6" | "title" | "head" | "l" | "li"
            | "dd" | "dt" | "td" | "th" | "caption" | "figcaption" | "pre" | "ab" => Self::Paragraph,
            "address" | "article" | "aside" | "blockquote" | "body" | "br" | "cell" | "div" | "dl" | "entry"
            | "figure" | "fn" | "footer" | "footnote" | "header" | "hr" | "item" | "itemizedlist" | "lb" | "lg"
            | "line-break" | "list" | "listitem" | "nav" | "note" | "ol" | "orderedlist" | "row" | "sec"
            | "section" | "tab" | "table" | "tr" | "ul" => Self::Block,
            "b" | "bold" | "em" | "emph" | "emphasis" | "font" | "hi" | "i" | "italic" | "mark" | "r" | "sc"
            | "small" | "span" | "strong" | "sub" | "sup" | "u" | "supplied" | "unclear" => Self::Formatting,
            "expan" | "w" => Self::Word,
            "alternatives" | "app" | "biblStruct" | "choice" | "element-citation" | "indexterm" | "keycombo"
            | "menucascade" | "menuchoice" | "person-group" | "rdgGrp" | "ruby" | "select" | "subst" => Self::Record,
            "addName" | "author" | "country" | "firstname" | "forename" | "given-names" | "institution" | "mi"
            | "mn" | "name" | "orgName" | "persName" | "placeName" | "roleName" | "settlement" | "surname" => {
                Self::Field
            }
            _ => Self::Unknown,
        }
    }
}

#[derive(Debug)]
struct OpenElement {
    role: Role,
    start: usize,
    /// Where its entries in [`Markup::between_siblings`] begin.
    first_gap: usize,
    /// The role of the last child element that had text.
    previous_child: Option<Role>,
    is_mixed: bool,
}

/// Records where markup ends words. The caller sends it every element of a document or subtree, and accumulates the
/// text; offsets refer to that text.
#[derive(Debug, Default)]
pub struct Markup {
    is_json: bool,
    open: Vec<OpenElement>,
    breaks: BTreeSet<usize>,
    /// Offsets that become breaks unless their parent turns out to have mixed content.
    between_siblings: Vec<usize>,
    /// Breaks between siblings that go away if any ancestor, up to the nearest block, turns out to be running text.
    provisional: BTreeSet<usize>,
}

/// The events of a tree do not say that it is JSON, but the name of its root element does.
fn is_json_root(name: &QName) -> bool {
    name.uri.is_empty() && matches!(&*name.local, "map" | "array")
}

impl Markup {
    pub fn start_element(&mut self, name: &QName, offset: usize) {
        if self.open.is_empty() {
            self.is_json = is_json_root(name);
        }
        self.push(name, offset);
    }

    fn push(&mut self, name: &QName, start: usize) {
        self.open.push(OpenElement {
            role: Role::of(name),
            start,
            first_gap: self.between_siblings.len(),
            previous_child: None,
            is_mixed: false,
        });
    }

    pub fn attribute(&mut self, name: &QName, value: &str) {
        let Some(element) = self.open.last_mut() else { return };
        // TEI marks a line break inside a word this way.
        if value == "no" && name.local == "break" {
            element.role = Role::Formatting;
        }
    }

    pub fn text(&mut self, text: &str) {
        if let Some(element) = self.open.last_mut() {
            element.is_mixed = element.is_mixed || !text.trim_ascii_start().is_empty();
        }
    }

    pub fn end_element(&mut self, offset: usize) {
        let Some(element) = self.open.pop() else { return };
        let gaps = self.between_siblings.drain(element.first_gap..);
        self.breaks.extend(gaps.filter(|_| !element.is_mixed));
        let is_block = matches!(element.role, Role::Paragraph | Role::Block);
        let joins_descendants = element.is_mixed || element.role == Role::Word && !self.is_json;
        if joins_descendants || is_block {
            while self.provisional.last().is_some_and(|at| *at > element.start) {
                self.breaks.extend(self.provisional.pop_last().filter(|_| !joins_descendants));
            }
        }
        if is_block && offset > 0 {
            self.breaks.extend([element.start, offset]);
        }
        if element.start == offset {
            return;
        }
        let Some(parent) = self.open.last_mut() else { return };
        if let Some(previous) = parent.previous_child.replace(element.role) {
            let is_running_text = !self.is_json && matches!(parent.role, Role::Paragraph | Role::Formatting);
            if parent.role == Role::Record || previous == Role::Field || element.role == Role::Field {
                self.between_siblings.push(element.start);
            } else if !(is_running_text && previous == Role::Formatting && element.role == Role::Formatting) {
                self.provisional.insert(element.start);
            }
        }
    }

    /// To be called when the caller discards its text, so that offsets start at zero again.
    pub fn clear(&mut self) {
        self.breaks.clear();
        self.between_siblings.clear();
        self.provisional.clear();
        // Once an element starts at zero, so do all around it.
        for element in self.open.iter_mut().rev().take_while(|element| element.start > 0) {
            element.start = 0;
            element.first_gap = 0;
        }
    }

    /// The searched text of the element that has just ended, whose string value is `text[start..]`.
    #[must_use]
    pub fn searched<'a>(&self, text: &'a str, start: usize) -> Cow<'a, str> {
        self.apply(Cow::from(&text[start..]), start).text
    }

    fn apply<'a>(&self, text: Cow<'a, str>, start: usize) -> SearchedText<'a> {
        let bytes = text.as_bytes();
        let is_needed = |at: &usize| {
            *at < bytes.len() && text.is_char_boundary(*at) && !bytes[at - 1..=*at].iter().any(u8::is_ascii_whitespace)
        };
        let breaks = self.breaks.range(start + 1..).chain(self.provisional.range(start + 1..));
        let mut spaces: Vec<usize> = breaks.map(|at| at - start).filter(is_needed).collect();
        spaces.sort_unstable();
        spaces.dedup();
        if spaces.is_empty() {
            return SearchedText { text, spaces };
        }
        let mut spaced = String::with_capacity(text.len() + spaces.len());
        let mut copied = 0;
        for at in &mut spaces {
            spaced.push_str(&text[copied..*at]);
            copied = std::mem::replace(at, spaced.len());
            spaced.push(' ');
        }
        spaced.push_str(&text[copied..]);
        SearchedText { text: Cow::from(spaced), spaces }
    }
}

/// The searched text of a node.
#[derive(Debug)]
pub struct SearchedText<'a> {
    pub text: Cow<'a, str>,
    /// The offsets of the spaces that stand for markup, ascending.
    spaces: Vec<usize>,
}

/// Looks at the node's own root element, because a projection holds many documents in one tree.
fn is_json(tree: &Tree, row: u32) -> bool {
    let is_element = |row: &u32| tree.kind(*row) == NodeKind::Element;
    let outermost = std::iter::successors(Some(row), |row| tree.parent(*row)).filter(is_element).last();
    let root = outermost.or_else(|| (row..tree.len()).find(is_element));
    tree.is_json() || root.and_then(|row| tree.names().get(tree.name_id(row))).is_some_and(is_json_root)
}

impl<'a> SearchedText<'a> {
    /// The text of a node without the descendants in the `ignored` rows, which are ascending.
    #[must_use]
    pub fn of(node: &'a Node, ignored: &[u32]) -> Self {
        let tree = &*node.tree;
        let value = node.string_value();
        let last = node.pre + tree.size(node.pre);
        if last == node.pre || last == node.pre + 1 && tree.kind(last) == NodeKind::Text {
            return Self { text: Cow::from(value), spaces: Vec::new() };
        }
        let mut markup = Markup { is_json: is_json(tree, node.pre), ..Markup::default() };
        // Stands for the parent, which a document node with several child elements lacks.
        markup.push(&QName::default(), 0);
        let mut last_rows: Vec<u32> = Vec::new();
        let mut kept = String::new();
        let mut offset = 0;
        let mut row = node.pre;
        while row <= last {
            if row > node.pre && ignored.binary_search(&row).is_ok() {
                row += tree.size(row);
            } else {
                match (tree.kind(row), tree.names().get(tree.name_id(row))) {
                    (NodeKind::Element, Some(name)) => {
                        markup.push(name, offset);
                        last_rows.push(row + tree.size(row));
                    }
                    (NodeKind::Attribute, Some(name)) => markup.attribute(name, tree.string_value(row)),
                    (NodeKind::Text, _) => {
                        let text = tree.string_value(row);
                        markup.text(text);
                        offset += text.len();
                        if !ignored.is_empty() {
                            kept.push_str(text);
                        }
                    }
                    _ => {}
                }
            }
            while last_rows.pop_if(|last| *last <= row).is_some() {
                markup.end_element(offset);
            }
            row += 1;
        }
        markup.end_element(offset);
        markup.apply(if ignored.is_empty() { Cow::from(value) } else { Cow::from(kept) }, 0)
    }

    /// Converts an offset in this text into one in the string value of the node.
    #[must_use]
    pub fn value_offset(&self, offset: usize) -> usize {
        offset - self.spaces.partition_point(|space| *space < offset)
    }
}

/// The text whose [`words`](super::words::words) are those of a node.
#[must_use]
pub fn searched_text(node: &Node) -> Cow<'_, str> {
    SearchedText::of(node, &[]).text
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fulltext::words::{Form, words};
    use phoenixmldb_xdm::ParseOptions;
    use phoenixmldb_xdm::json::parse_document;

    #[test]
    fn values_and_blocks_end_a_word_and_inline_markup_does_not() {
        for (document, expected) in [
            (r#"{"name": "Lamp", "tags": ["brass", "old"], "n": 1, "m": 2}"#, "lamp brass old 1 2"),
            (r#"{"p": {"b": "x", "i": "y"}}"#, "x y"),
            (r#"["a\u0000b", "C:\\new\u001bline"]"#, "a b c new line"),
            ("<r><a>x</a><empty/><b>y</b></r>", "x y"),
            ("<p>har<corr>b</corr>our</p>", "harbour"),
            ("<x><y>har</y><z>b</z>our</x>", "harbour"),
            ("<p>t<x><y>w</y></x>o</p>", "two"),
            ("<p>the <expan><abbr>Prof</abbr><ex>essor</ex></expan> spoke</p>", "the professor spoke"),
            ("<q><x><y><a>s</a><c>h</c></y><z>ip</z></x> ahoy</q>", "ship ahoy"),
            (
                "<ab><expan><abbr>D</abbr><ex>is</ex></expan> <supplied>Man</supplied><unclear>ibus</unclear></ab>",
                "dis manibus",
            ),
            ("<p>a <choice><sic>shp</sic><corr><x>sh</x><y>ip</y></corr></choice></p>", "a shp ship"),
            ("<p>by <name><surname>King</surname><given-names>Ada</given-names></name></p>", "by king ada"),
            ("<p>a <note><x><y>b</y><z>c</z></x></note></p>", "a b c"),
            ("<r><a>x</a><c>y</c><q>z<d>z</d></q></r>", "x y zz"),
            (r#"{"w": {"a": "x", "c": "y"}}"#, "x y"),
            ("<p><b>t</b><i>wo</i></p>", "two"),
            ("<li>one<br/>two<ul><li>three</li></ul></li>", "one two three"),
            ("<p>har<lb break='no'/>bo<!-- -->ur</p>", "harbour"),
        ] {
            let node = Node::root_of(&parse_document(document.as_bytes(), &ParseOptions::default()).unwrap());
            let text = searched_text(&node);
            let found: Vec<_> = words(&text).map(|word| Form::default().of(word)).collect();
            assert_eq!(found.join(" "), expected, "{document}");
        }
    }
}
