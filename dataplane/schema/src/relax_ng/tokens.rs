//! The tokens of the compact syntax.

use crate::error::SchemaError;
use crate::limits::GRAMMAR_ELEMENTS_MAX;
use phoenixmldb_xdm::names::{is_name_char, is_name_start, is_xml_char};
use std::fmt;

const KEYWORDS: [&str; 19] = [
    "attribute",
    "datatypes",
    "default",
    "div",
    "element",
    "empty",
    "external",
    "grammar",
    "include",
    "inherit",
    "list",
    "mixed",
    "namespace",
    "notAllowed",
    "parent",
    "start",
    "string",
    "text",
    "token",
];

/// Each precedes those that it begins with.
const SYMBOLS: [&str; 18] =
    ["|=", "&=", ">>", "=", "{", "}", "(", ")", "[", "]", ",", "&", "|", "?", "*", "+", "-", "~"];

/// An escaped line break does not end a line, so these characters, which no document has, stand in for it.
const ESCAPED_LINE_FEED: char = '\u{FFFE}';
const ESCAPED_RETURN: char = '\u{FFFF}';

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Token<'t> {
    Keyword(&'t str),
    Identifier(&'t str),
    /// A prefix, and a local name or `*`.
    Prefixed(&'t str, &'t str),
    /// Its line breaks are still escaped; see [`literal_value`].
    Literal(&'t str),
    Symbol(&'t str),
    End,
}

impl fmt::Display for Token<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Keyword(text) => write!(f, "the keyword '{text}'"),
            Self::Identifier(text) | Self::Symbol(text) => write!(f, "'{text}'"),
            Self::Prefixed(prefix, local) => write!(f, "'{prefix}:{local}'"),
            Self::Literal(_) => f.write_str("a string"),
            Self::End => f.write_str("the end of the file"),
        }
    }
}

pub(super) fn literal_value(literal: &str) -> String {
    literal.replace(ESCAPED_LINE_FEED, "\n").replace(ESCAPED_RETURN, "\r")
}

/// Normalizes line ends, and replaces escapes such as `\x{A0}`.
pub(super) fn unescape(uri: &str, text: &str) -> Result<String, SchemaError> {
    let text = text.trim_start_matches('\u{FEFF}').replace("\r\n", "\n").replace('\r', "\n");
    let mut unescaped = String::with_capacity(text.len());
    let mut characters = text.chars();
    let mut line = 1;
    while let Some(character) = characters.next() {
        let error = |message: &str| SchemaError::new(uri, Some(line), SchemaError::MALFORMED, message);
        if character == '\\'
            && let Some(rest) = characters.as_str().strip_prefix('x')
            && let Some(rest) = rest.trim_start_matches('x').strip_prefix('{')
        {
            let (digits, rest) = rest.split_once('}').unwrap_or_default();
            let code = u32::from_str_radix(digits, 16).ok().and_then(char::from_u32).filter(|code| is_xml_char(*code));
            unescaped.push(
                match code
                    .ok_or_else(|| error(r"an escape needs the hexadecimal code of an XML character, as in \x{A0}"))?
                {
                    '\n' => ESCAPED_LINE_FEED,
                    '\r' => ESCAPED_RETURN,
                    other => other,
                },
            );
            characters = rest.chars();
        } else if is_xml_char(character) {
            unescaped.push(character);
            line += u32::from(character == '\n');
        } else {
            return Err(error(&format!("the character {character:?} is not allowed; remove it")));
        }
    }
    Ok(unescaped)
}

/// The name without a colon that a text begins with, and the rest.
fn name(text: &str) -> Option<(&str, &str)> {
    let end = text.find(|c: char| c == ':' || !is_name_char(c)).unwrap_or(text.len());
    text[..end].starts_with(is_name_start).then(|| text.split_at(end))
}

fn token(text: &str) -> Result<(Token<'_>, &str), String> {
    if let Some(quote) = ["\"\"\"", "'''", "\"", "'"].into_iter().find(|quote| text.starts_with(quote)) {
        let closed =
            text[quote.len()..].split_once(quote).filter(|(value, _)| quote.len() > 1 || !value.contains('\n'));
        let (value, rest) = closed.ok_or_else(|| format!("a string lacks its closing {quote}"))?;
        return Ok((Token::Literal(value), rest));
    }
    if let Some((quoted, rest)) = text.strip_prefix('\\').and_then(name) {
        return Ok((Token::Identifier(quoted), rest));
    }
    if let Some((first, rest)) = name(text) {
        return Ok(
            match rest.strip_prefix(':').and_then(|rest| name(rest).or_else(|| Some(("*", rest.strip_prefix('*')?)))) {
                Some((local, rest)) => (Token::Prefixed(first, local), rest),
                None if KEYWORDS.contains(&first) => (Token::Keyword(first), rest),
                None => (Token::Identifier(first), rest),
            },
        );
    }
    let symbol = SYMBOLS.into_iter().find_map(|symbol| Some((Token::Symbol(symbol), text.strip_prefix(symbol)?)));
    symbol.ok_or_else(|| {
        format!("the character {:?} is only allowed in a string or a comment", text.chars().next().unwrap_or_default())
    })
}

/// The tokens of an [unescaped](unescape) text with their lines. The last is [`Token::End`].
pub(super) fn tokenize<'t>(uri: &str, mut text: &'t str) -> Result<Vec<(Token<'t>, u32)>, SchemaError> {
    let mut tokens = Vec::new();
    let mut line = 1;
    while !text.is_empty() {
        let rest = if let Some(rest) = text.strip_prefix([' ', '\t', '\n']) {
            rest
        } else if text.starts_with('#') {
            text.trim_start_matches(|c: char| c != '\n')
        } else if tokens.len() == GRAMMAR_ELEMENTS_MAX {
            let message = format!("the file has more than {GRAMMAR_ELEMENTS_MAX} tokens; split it");
            return Err(SchemaError::new(uri, Some(line), SchemaError::LIMIT, message));
        } else {
            let (token, rest) =
                token(text).map_err(|message| SchemaError::new(uri, Some(line), SchemaError::MALFORMED, message))?;
            tokens.push((token, line));
            rest
        };
        line += text[..text.len() - rest.len()].matches('\n').count() as u32;
        text = rest;
    }
    tokens.push((Token::End, line));
    Ok(tokens)
}
