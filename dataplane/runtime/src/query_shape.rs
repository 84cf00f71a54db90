//! The shape of a query: its text in one line, without comments, and with `?` in place of literals and constructed text.
//!
//! Shapes are shown to operators who may not read documents. The scanner works on characters rather than on the syntax
//! tree, because a query that is rejected under overload must not cost a compilation.

use crate::limits::{SHAPE_BYTES_MAX, SHAPE_SOURCE_BYTES_MAX};
use std::sync::Arc;
use xxhash_rust::xxh3::xxh3_64;

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct QueryShape {
    /// Also covers what is cut from `text`, because many queries share a long prolog.
    pub hash: u64,
    pub text: Arc<str>,
}

impl QueryShape {
    pub fn of(query: &str) -> Self {
        let rest = &query[..query.floor_char_boundary(SHAPE_SOURCE_BYTES_MAX)];
        let mut scanner = Scanner { rest, shape: String::with_capacity(rest.len()), open: Vec::new() };
        while !scanner.rest.is_empty() {
            scanner.step();
        }
        Self::named(scanner.shape.trim_end())
    }

    /// A shape with exactly this text.
    pub fn named(text: &str) -> Self {
        Self { hash: xxh3_64(text.as_bytes()), text: shortened(text).into() }
    }
}

/// Omits the end of the prolog before any of the body, which is what tells queries apart.
fn shortened(text: &str) -> String {
    const OMISSION: &str = " ...;";
    let start = |text: &str, bytes: usize| text[..text.floor_char_boundary(bytes)].to_owned();
    match text.rsplit_once(';') {
        Some((prolog, body)) if text.len() > SHAPE_BYTES_MAX => {
            let body = start(body, SHAPE_BYTES_MAX - OMISSION.len());
            start(prolog, SHAPE_BYTES_MAX - OMISSION.len() - body.len()) + OMISSION + &body
        }
        _ => start(text, SHAPE_BYTES_MAX),
    }
}

/// A construct that the scanner has entered and not yet left.
#[derive(Clone, Copy)]
enum Open {
    Braces,
    StartTag,
    /// An attribute value or a string template, with its delimiter.
    Quoted(&'static str),
    Element,
    StringConstructor,
}

struct Scanner<'a> {
    rest: &'a str,
    shape: String,
    open: Vec<Open>,
}

fn is_name_start(character: char) -> bool {
    character.is_alphabetic() || character == '_' || !character.is_ascii() && !character.is_whitespace()
}

fn name_bytes(text: &str) -> usize {
    text.find(|c: char| !is_name_start(c) && !c.is_ascii_digit() && !matches!(c, '-' | '.')).unwrap_or(text.len())
}

/// The text after a name that may have a prefix. `None`: it does not begin with a name.
fn after_name(text: &str) -> Option<&str> {
    let rest = &text[text.starts_with(is_name_start).then(|| name_bytes(text))?..];
    Some(rest.strip_prefix(':').map_or(rest, |local| &local[name_bytes(local)..]))
}

/// Tells a start tag from the operator `<`. Comparisons cannot be chained, so no operand continues as a tag does.
fn is_start_tag(text: &str) -> bool {
    let Some(rest) = text.strip_prefix('<').and_then(after_name).map(str::trim_start) else { return false };
    rest.starts_with('>')
        || rest.starts_with("/>")
        || after_name(rest).is_some_and(|it| it.trim_start().starts_with('='))
}

/// The length of the comment with which a text begins. Comments nest.
fn comment_bytes(text: &str) -> usize {
    let mut depth = 0_usize;
    let mut at = 0;
    while let Some(pair) = text.as_bytes().get(at..at + 2) {
        match pair {
            b"(:" => (depth, at) = (depth + 1, at + 2),
            b":)" if depth == 1 => return at + 2,
            b":)" => (depth, at) = (depth - 1, at + 2),
            _ => at += 1,
        }
    }
    text.len()
}

/// The length of the string literal with which a text begins. A doubled quote belongs to it.
fn literal_bytes(text: &str, quote: char) -> usize {
    let mut at = 0;
    while text[at..].starts_with(quote) {
        at = text[at + 1..].find(quote).map_or(text.len(), |end| at + end + 2);
    }
    at
}

impl<'a> Scanner<'a> {
    fn take(&mut self, bytes: usize) -> &'a str {
        let (taken, rest) = self.rest.split_at(bytes);
        self.rest = rest;
        taken
    }

    fn take_through(&mut self, end: &str) -> &'a str {
        self.take(self.rest.find(end).map_or(self.rest.len(), |at| at + end.len()))
    }

    fn copy(&mut self, bytes: usize) {
        let taken = self.take(bytes);
        self.shape.push_str(taken);
    }

    /// Copies `token` if it comes next.
    fn accept(&mut self, token: &str) -> bool {
        let is_next = self.rest.starts_with(token);
        if is_next {
            self.copy(token.len());
        }
        is_next
    }

    fn space(&mut self) {
        if !self.shape.is_empty() && !self.shape.ends_with(' ') {
            self.shape.push(' ');
        }
    }

    /// Lists of two or more values have one shape, whatever their length.
    fn value(&mut self) {
        let before = self.shape.trim_end().strip_suffix(',').map(str::trim_end).unwrap_or_default();
        let kept_bytes = before.len();
        if before.ends_with("?, ...") {
            self.shape.truncate(kept_bytes);
        } else if before.ends_with('?') {
            self.shape.truncate(kept_bytes);
            self.shape.push_str(", ...");
        } else {
            self.shape.push('?');
        }
    }

    fn redacted(&mut self) {
        if !self.shape.ends_with('?') {
            self.shape.push('?');
        }
    }

    /// Skips constructed text up to one of `ends`. Those in `doubled` stand for themselves if they are written twice.
    fn text(&mut self, ends: &[&str], doubled: &[&str]) {
        let bytes = self.rest.as_bytes();
        let mut at = 0;
        while at < bytes.len() {
            match ends.iter().find(|end| bytes[at..].starts_with(end.as_bytes())) {
                Some(end) if doubled.contains(end) && bytes[at + 1..].starts_with(end.as_bytes()) => at += 2,
                Some(_) => break,
                None => at += 1,
            }
        }
        if !self.take(at).trim().is_empty() {
            self.redacted();
        }
    }

    /// Skips an XML comment, a CDATA section or a processing instruction, if one comes next.
    fn markup(&mut self) -> bool {
        let kinds = [("<!--", "-->"), ("<![CDATA[", "]]>"), ("<?", "?>")];
        let Some((start, end)) = kinds.into_iter().find(|(start, _)| self.rest.starts_with(start)) else {
            return false;
        };
        self.take(start.len());
        self.take_through(end);
        self.redacted();
        true
    }

    /// Consumes at least one character.
    fn step(&mut self) {
        match self.open.last().copied() {
            None | Some(Open::Braces) => self.expression(),
            Some(Open::StartTag) => self.start_tag(),
            Some(Open::Element) => self.content(),
            Some(Open::Quoted(quote)) => {
                self.text(&[quote, "{"], &[quote, "{"]);
                self.enter_or_leave("{", quote);
            }
            Some(Open::StringConstructor) => {
                self.text(&["`{", "]``"], &[]);
                self.enter_or_leave("`{", "]``");
            }
        }
    }

    fn enter_or_leave(&mut self, expression: &str, end: &str) {
        if self.accept(expression) {
            self.open.push(Open::Braces);
        } else if self.accept(end) {
            self.open.pop();
        }
    }

    fn start_tag(&mut self) {
        if self.accept("/>") {
            self.open.pop();
        } else if self.accept(">") {
            self.open.pop();
            self.open.push(Open::Element);
        } else if let Some(quote) = ["\"", "'"].into_iter().find(|quote| self.accept(quote)) {
            self.open.push(Open::Quoted(quote));
        } else {
            self.word();
        }
    }

    fn content(&mut self) {
        self.text(&["<", "{"], &["{"]);
        if self.accept("{") {
            self.open.push(Open::Braces);
        } else if self.accept("</") {
            self.copy(self.rest.len() - after_name(self.rest).unwrap_or(self.rest).len());
            self.take_through(">");
            self.shape.push('>');
            self.open.pop();
        } else if !self.markup() && self.accept("<") {
            self.open.push(Open::StartTag);
        }
    }

    fn expression(&mut self) {
        match self.rest.as_bytes() {
            [b'(', b':', ..] => {
                self.take(comment_bytes(self.rest));
                self.space();
            }
            [b'(', b'#', ..] => {
                self.take_through("#)");
                self.shape.push_str("(# ? #)");
            }
            // The URI of a name may contain what looks like a quote or a comment.
            [b'Q', b'{', ..] => {
                let uri = self.take_through("}");
                self.shape.push_str(uri);
            }
            [quote @ (b'"' | b'\''), ..] => self.string(char::from(*quote)),
            [b'0'..=b'9', ..] | [b'.', b'0'..=b'9', ..] => {
                let is_digit = |c: char| c.is_ascii_alphanumeric() || matches!(c, '.' | '_');
                self.take(self.rest.find(|c| !is_digit(c)).unwrap_or(self.rest.len()));
                self.value();
            }
            [b'`', b'`', b'[', ..] => self.enter(3, Open::StringConstructor),
            [b'`', ..] => self.enter(1, Open::Quoted("`")),
            [b'{', ..] => self.enter(1, Open::Braces),
            [b'}', ..] => {
                self.copy(1);
                self.open.pop();
                if matches!(self.open.last(), Some(Open::StringConstructor)) {
                    self.accept("`");
                }
            }
            [b'<', ..] if is_start_tag(self.rest) => self.enter(1, Open::StartTag),
            [b'<', ..] => {
                if !self.markup() {
                    self.copy(1);
                }
            }
            _ => self.word(),
        }
    }

    fn enter(&mut self, bytes: usize, construct: Open) {
        self.copy(bytes);
        self.open.push(construct);
    }

    /// Copies a name or one other character.
    fn word(&mut self) {
        match self.rest.chars().next() {
            Some(first) if first.is_whitespace() => {
                self.take(first.len_utf8());
                self.space();
            }
            Some(first) if is_name_start(first) => self.copy(name_bytes(self.rest)),
            first => self.copy(first.map_or(0, char::len_utf8)),
        }
    }

    /// Keeps the container in the argument of `collection`, because operators may see the names of containers.
    fn string(&mut self, quote: char) {
        let literal = self.take(literal_bytes(self.rest, quote));
        let call = self.shape.trim_end().strip_suffix('(').unwrap_or_default().trim_end();
        let function = call.rsplit(|c: char| !c.is_alphanumeric() && !matches!(c, '-' | '_' | '.' | ':')).next();
        let function = function.unwrap_or_default();
        if !matches!(function.strip_prefix("fn:").unwrap_or(function), "collection" | "uri-collection") {
            return self.value();
        }
        let uri = literal.trim_matches(quote);
        let (container, path) = uri.split_at(name_bytes(uri));
        self.shape.push(quote);
        self.shape.push_str(container);
        if !path.is_empty() {
            self.shape.push_str("/?");
        }
        self.shape.push(quote);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn check(cases: &[(&str, &str)]) {
        for (query, expected) in cases {
            assert_eq!(&*QueryShape::of(query).text, *expected);
        }
    }

    #[test]
    fn a_shape_is_the_query_without_its_values() {
        check(&[
            (
                "collection('orders')//order[total > 1.5e3][@id = \"o\"\"7\"]",
                "collection('orders')//order[total > ?][@id = ?]",
            ),
            (" for $n2 in (: a (: nested :) 'x :) 1 to 10\r\n\treturn $n2-b ", "for $n2 in ? to ? return $n2-b"),
            ("doc('orders/anna.xml')//straße[. = 'it''s']", "doc(?)//straße[. = ?]"),
            ("fn:collection('orders/anna/'), my:collection('anna')", "fn:collection('orders/?'), my:collection(?)"),
            ("a[b = (1, 2)][c = ('x','y' , .5, 4)]", "a[b = (?, ...)][c = (?, ...)]"),
            ("Q{urn:it's}f('anna') (# x anna #)", "Q{urn:it's}f(?) (# ? #)"),
            ("$a <b and c <d/e or $f<$g", "$a <b and c <d/e or $f<$g"),
        ]);
    }

    #[test]
    fn constructed_text_is_redacted() {
        check(&[
            (
                "<p:a b='anna {$b} ''x' c = \"{{y}}\">it's {{anna}} {1}</p:a >, $c",
                "<p:a b='?{$b}?' c = \"?\">?{?}</p:a>, $c",
            ),
            (
                "<a>\n <b/>(: anna :)<c>{ <d>anna</d>, map { 'k': $v } }</c>\n</a>",
                "<a><b/>?<c>{ <d>?</d>, map { ?: $v } }</c></a>",
            ),
            ("<a><![CDATA[</a>anna]]><!-- </a>anna --><?pi </a>anna?></a>/b", "<a>?</a>/b"),
            ("order by $x descending return <!--anna-->", "order by $x descending return ?"),
            ("``[anna's `{$a}` {anna} ]``, $b", "``[?`{$a}`?]``, $b"),
            ("`anna {$a} ``anna`, $b", "`?{$a}?`, $b"),
        ]);
    }

    #[test]
    fn an_unfinished_construct_reveals_nothing() {
        check(&[
            ("1 + 'never closed", "? + ?"),
            ("1 (: never closed", "?"),
            ("'", "?"),
            ("<a>never closed", "<a>?"),
            ("<a b='never closed", "<a b='?"),
            ("}} <!-- never closed", "}} ?"),
        ]);
    }

    #[test]
    fn shapes_that_differ_after_the_cut_have_different_hashes() {
        let [one, other] = ["a", "b"].map(|end| QueryShape::of(&format!("{} {end}", "ä".repeat(SHAPE_BYTES_MAX))));
        assert_eq!((one.text.len(), &one.text), (SHAPE_BYTES_MAX, &other.text));
        assert_ne!(one.hash, other.hash);
    }

    #[test]
    fn a_long_prolog_does_not_displace_the_body() {
        let shape = QueryShape::of(&format!("{}count($a)", "declare variable $a external; ".repeat(SHAPE_BYTES_MAX)));
        assert!(shape.text.starts_with("declare variable") && shape.text.ends_with("...; count($a)"), "{shape:?}");
        assert_eq!(shape.text.len(), SHAPE_BYTES_MAX);
    }

    proptest! {
        #[test]
        fn any_text_has_a_bounded_shape(query in r#"(<a|</|/>|``\[|\]``|<!--|Q\{|\(:|collection\(|[<>{}`'"=:;,.?1 aä€]){0,40}"#) {
            prop_assert!(QueryShape::of(&query).text.len() <= SHAPE_BYTES_MAX);
        }
    }
}
