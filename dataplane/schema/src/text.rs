//! The text of documents: its encoding, the lines of its elements, and how messages quote it.

use crate::limits::REASON_BYTES_MAX;
use phoenixmldb_xdm::input::{decode_text, is_json};
use std::collections::HashSet;

/// Decodes a document. Its XML declaration, if it names another encoding, then says UTF-8.
pub(crate) fn decode(bytes: &[u8]) -> Result<String, String> {
    let unmarked = match bytes {
        [0, _, ..] => Some("UTF-16BE"),
        [_, 0, ..] => Some("UTF-16LE"),
        _ => None,
    };
    let mut text = decode_text(bytes, unmarked).map_err(|error| error.message)?;
    if let Some(name) = declared_encoding(&text) {
        text.replace_range(name, "UTF-8");
    }
    Ok(text)
}

fn declared_encoding(text: &str) -> Option<std::ops::Range<usize>> {
    text.strip_prefix("<?xml").filter(|rest| rest.starts_with(char::is_whitespace))?;
    let declaration = &text[..text.find("?>")?];
    let key = declaration.find("encoding")?;
    let start = key + declaration[key..].find(['"', '\''])? + 1;
    Some(start..start + declaration[start..].find(['"', '\''])?)
}

/// Makes a text fit into one line of a message. The middle is cut, because the reason is often at the end.
pub(crate) fn one_line(text: &str) -> String {
    let printable = |part: &str| part.replace(char::is_control, " ");
    if text.len() <= REASON_BYTES_MAX {
        return printable(text);
    }
    let head = text.floor_char_boundary(REASON_BYTES_MAX / 2 - '…'.len_utf8());
    let tail = text.ceil_char_boundary(text.len() - REASON_BYTES_MAX / 2);
    format!("{}…{}", printable(&text[..head]), printable(&text[tail..]))
}

/// The line on which each element or JSON value begins, in document order.
#[derive(Default)]
pub(crate) struct Lines(Vec<u32>);

impl Lines {
    /// Scans a well-formed document with this many elements. No line is known if entities have added some of them.
    pub(crate) fn of(bytes: &[u8], elements: usize) -> Self {
        let text = decode(bytes).unwrap_or_default();
        let offsets = if is_json(bytes) { json_values(text.as_bytes()) } else { start_tags(&text) };
        if offsets.len() != elements {
            return Self::default();
        }
        let text = text.as_bytes();
        let ends_line = |at: &usize| text[*at] == b'\n' || (text[*at] == b'\r' && text[at + 1] != b'\n');
        let (mut line, mut counted) = (1, 0);
        let line_at = |offset| {
            line += (counted..offset).filter(ends_line).count();
            counted = offset;
            u32::try_from(line).unwrap_or(u32::MAX)
        };
        Self(offsets.into_iter().map(line_at).collect())
    }

    pub(crate) fn get(&self, element: usize) -> Option<u32> {
        self.0.get(element).copied()
    }
}

fn start_tags(text: &str) -> Vec<usize> {
    let (mut offsets, mut rest) = (Vec::new(), text);
    while let Some((_, markup)) = rest.split_once('<') {
        let opaque = [("!--", "-->"), ("![CDATA[", "]]>"), ("?", "?>")];
        let skipped = opaque.iter().find_map(|(begin, end)| markup.strip_prefix(begin)?.split_once(end));
        rest = skipped.map_or(markup, |(_, after)| after);
        if skipped.is_none() && markup.starts_with('!') {
            rest = &markup[declaration_end(markup)..];
        } else if skipped.is_none() && !markup.starts_with('/') {
            offsets.push(text.len() - markup.len() - 1);
        }
    }
    offsets
}

/// Where a markup declaration ends, or its internal subset begins. Its literals may contain markup.
fn declaration_end(markup: &str) -> usize {
    let mut quote = None;
    let end = markup.bytes().position(|byte| {
        match quote {
            None if matches!(byte, b'"' | b'\'') => quote = Some(byte),
            Some(open) if open == byte => quote = None,
            _ => {}
        }
        quote.is_none() && matches!(byte, b'>' | b'[')
    });
    end.unwrap_or(markup.len())
}

/// The names that values of type `xs:ENTITY` may have; `None` if an external subset, which is not read, may declare more.
pub(crate) fn unparsed_entities(doctype: &str) -> Option<HashSet<String>> {
    let is_external = doctype[..declaration_end(doctype)].contains(['"', '\'']);
    (!is_external).then(|| declared_unparsed_entities(doctype))
}

/// The unparsed entities of the internal subset.
pub(crate) fn declared_unparsed_entities(doctype: &str) -> HashSet<String> {
    let name = |rest: &str| {
        let words: Vec<&str> = rest[..declaration_end(rest)].split_whitespace().collect();
        if let [name, .., "NDATA", _] = words[..] { Some(name.to_owned()) } else { None }
    };
    doctype.split("<!ENTITY").skip(1).filter_map(name).collect()
}

fn json_values(text: &[u8]) -> Vec<usize> {
    let separates = |byte: u8| b",:]} \t\r\n".contains(&byte);
    let (mut offsets, mut at) = (Vec::new(), 0);
    while let Some(&byte) = text.get(at) {
        if !separates(byte) {
            offsets.push(at);
        }
        at += 1;
        match byte {
            // The string before it was a key.
            b':' => drop(offsets.pop()),
            b'"' => {
                while text.get(at).is_some_and(|byte| *byte != b'"') {
                    at += if text[at] == b'\\' { 2 } else { 1 };
                }
                at += 1;
            }
            b'{' | b'[' => {}
            _ if separates(byte) => {}
            _ => at += text[at..].iter().take_while(|byte| !separates(**byte)).count(),
        }
    }
    offsets
}
