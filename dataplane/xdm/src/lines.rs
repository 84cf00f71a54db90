//! Finds the line of each element of a document. Trees do not record positions, so they are aligned with their text.

use crate::{NodeKind, Tree};

/// Where a start tag begins.
#[derive(Clone, Copy)]
pub struct Position {
    /// Counted from 1.
    pub line: u32,
    /// In characters, counted from 1.
    pub column: u32,
}

/// The position of each row. An element from an entity has that of the element before it.
#[must_use]
pub fn positions(tree: &Tree, text: &str) -> Vec<Position> {
    let mut tags = start_tags(text).peekable();
    let mut position = Position { line: 1, column: 1 };
    let mut counted = 0;
    let locate = |pre| {
        if let (NodeKind::Element, Some(name)) = (tree.kind(pre), tree.names().get(tree.name_id(pre)))
            && let Some(offset) = tags.next_if(|offset| text[offset + 1..].starts_with(&name.lexical()))
        {
            for c in text[counted..offset].chars() {
                position = match c {
                    '\n' => Position { line: position.line + 1, column: 1 },
                    _ => Position { column: position.column + 1, ..position },
                };
            }
            counted = offset;
        }
        position
    };
    (0..tree.len()).map(locate).collect()
}

fn start_tags(text: &str) -> impl Iterator<Item = usize> {
    let mut at = 0;
    std::iter::from_fn(move || {
        loop {
            at += text[at..].find('<')? + 1;
            let rest = &text[at..];
            let skipped = [("!--", "-->"), ("![CDATA[", "]]>"), ("?", "?>"), ("/", ">")];
            match skipped.iter().find(|(start, _)| rest.starts_with(start)) {
                Some((_, end)) => at += rest.find(end)?,
                None if rest.starts_with('!') => at += declaration_bytes(rest)?,
                None => return Some(at - 1),
            }
        }
    })
}

/// The length of a markup declaration, whose literals may contain tags.
fn declaration_bytes(text: &str) -> Option<usize> {
    let mut quote = None;
    text.bytes().position(|byte| {
        match quote {
            None if byte == b'"' || byte == b'\'' => quote = Some(byte),
            Some(open) if open == byte => quote = None,
            _ => {}
        }
        quote.is_none() && (byte == b'>' || byte == b'[')
    })
}
