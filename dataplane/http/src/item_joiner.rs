//! Makes one body of the items of an endpoint's result.
//!
//! Each item is serialized by itself, often on its shard, and before the media type of the response is known. What
//! depends on the other items or on that type is therefore decided here, while the result streams.

use std::borrow::Cow;

#[derive(Default)]
pub(crate) struct ItemJoiner {
    /// Each item may begin with an XML declaration and a document type declaration.
    is_markup: bool,
    /// The method is `xml` only by default, and the media type is one in which its escapes have no meaning.
    unescapes_text: bool,
    unescapes_strings: bool,
    /// Nothing separates a text node from its neighbors.
    joins_text: bool,
    has_items: bool,
    has_doctype: bool,
    follows_text: bool,
}

/// An item as a part of the body.
pub(crate) struct Joined<'a> {
    pub(crate) text: Cow<'a, str>,
    /// No line break precedes it.
    pub(crate) is_adjacent: bool,
}

/// What follows a leading declaration and its line break.
fn after_declaration<'a>(text: &'a str, opening: &str) -> Option<&'a str> {
    let (_, rest) = text.strip_prefix(opening)?.split_once('>')?;
    Some(rest.strip_prefix('\n').unwrap_or(rest))
}

/// The character of a reference that the method `xml` writes in text.
fn referenced(name: &str) -> Option<char> {
    match name {
        "lt" => Some('<'),
        "gt" => Some('>'),
        "amp" => Some('&'),
        _ => char::from_u32(u32::from_str_radix(name.strip_prefix("#x")?, 16).ok()?),
    }
}

fn unescaped(text: &str) -> String {
    let mut parts = text.split('&');
    let mut plain = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let reference = part.split_once(';').and_then(|(name, rest)| Some((referenced(name)?, rest)));
        let (character, rest) = reference.unwrap_or(('&', part));
        plain.push(character);
        plain.push_str(rest);
    }
    plain
}

impl ItemJoiner {
    /// `method` is the declared output method. Main modules have always written one item per line.
    pub(crate) fn new(method: Option<&str>, media_type: &str, is_function: bool) -> Self {
        let media_type = media_type.to_ascii_lowercase();
        // A string may be a visitor's input, so it stays escaped wherever a browser might parse markup.
        let may_be_parsed =
            !media_type.contains('/') || ["xml", "html", "xsl", "multipart/"].iter().any(|it| media_type.contains(it));
        let is_markup = matches!(method, None | Some("xml" | "xhtml" | "html"));
        Self {
            is_markup,
            unescapes_text: method.is_none() && !may_be_parsed,
            joins_text: is_function && (is_markup || method == Some("text")),
            ..Self::default()
        }
    }

    /// The default method of BaseX never escapes a string, and code relies on that to return markup as text.
    pub(crate) fn without_escapes(self) -> Self {
        Self { unescapes_strings: true, ..self }
    }

    pub(crate) fn join<'a>(&mut self, kind: &str, mut text: &'a str) -> Joined<'a> {
        let is_text_node = kind == "text";
        let is_plain = self.unescapes_text && (is_text_node || kind.starts_with("xs:"))
            || self.unescapes_strings && kind.starts_with("xs:");
        if self.is_markup {
            let content = after_declaration(text, "<?xml ").unwrap_or(text);
            let element = after_declaration(content, "<!DOCTYPE ");
            if self.has_items || is_plain {
                text = element.filter(|_| self.has_doctype).unwrap_or(content);
            }
            self.has_doctype |= element.is_some();
        }
        let is_adjacent = self.joins_text && (is_text_node || self.follows_text);
        self.has_items = true;
        self.follows_text = is_text_node;
        Joined { text: if is_plain { unescaped(text).into() } else { text.into() }, is_adjacent }
    }
}
