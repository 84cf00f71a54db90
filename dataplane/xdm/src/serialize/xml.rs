//! Writes events as XML that parses back to the same document (Serialization 3.1 §5).
//!
//! There is no indentation, and an XML declaration only where a document type declaration needs it. `>` is escaped in
//! text so that `]]>` cannot arise, and white space that a parser would normalise is written as character references.

use crate::Doctype;
use crate::events::{EventSink, SinkError};
use crate::json_markup::with_escapes;
use crate::names::QName;
use crate::node::Node;
use crate::tree::{NodeKind, Tree};

/// Writes the events of a document as XML.
#[derive(Default)]
pub struct XmlWriter {
    out: String,
    /// Names of the open elements in one string, and the beginning of each.
    names: String,
    open: Vec<usize>,
    /// Whether a start tag has been begun and not closed.
    in_tag: bool,
    /// The document type declaration, until its place is reached, and the number of nodes outside of elements so far.
    doctype: Option<Doctype>,
    outer_nodes: usize,
}

impl XmlWriter {
    /// Returns the XML written so far.
    #[must_use]
    pub fn into_text(self) -> String {
        self.out
    }

    /// Returns what was written since the last call, so that a long document is never in memory as a whole.
    pub fn take_text(&mut self) -> String {
        std::mem::take(&mut self.out)
    }

    /// As [`Self::take_text`], for many short texts: the writer keeps its memory, unless `reader` takes the text.
    pub fn lend_text<T>(&mut self, reader: impl FnOnce(&mut String) -> T) -> T {
        let read = reader(&mut self.out);
        self.out.clear();
        read
    }

    fn close_tag(&mut self) {
        if std::mem::take(&mut self.in_tag) {
            self.out.push('>');
        }
    }

    /// Ends the markup before a node that is no text. Writes the document type declaration if this is its place.
    fn begin_node(&mut self, is_element: bool) {
        self.close_tag();
        if self.open.is_empty() {
            let is_here = |doctype: &mut Doctype| is_element || doctype.nodes_before <= self.outer_nodes;
            if let Some(doctype) = self.doctype.take_if(is_here) {
                self.out.push_str(&doctype.text);
            }
            self.outer_nodes += 1;
        }
    }

    fn escape(&mut self, text: &str, in_attribute: bool) {
        escape(&mut self.out, text, in_attribute);
    }

    /// Appends markup as content of the open element, without escaping it.
    pub fn markup(&mut self, text: &str) {
        self.close_tag();
        self.out.push_str(text);
    }

    fn name(&mut self, name: &QName) {
        push_name(&mut self.out, name);
    }
}

fn push_name(out: &mut String, name: &QName) {
    if !name.prefix.is_empty() {
        out.push_str(&name.prefix);
        out.push(':');
    }
    out.push_str(&name.local);
}

/// Marks bytes that may begin something to escape: markup, control characters, and the first bytes of U+0080 to U+00BF
/// and U+2000 to U+2FFF.
const SPECIAL: [bool; 256] = {
    let mut table = [false; 256];
    let bytes = *b"<&>\"\n\t\r\x7F\xC2\xE2";
    let mut at = 0;
    while at < bytes.len() {
        table[bytes[at] as usize] = true;
        at += 1;
    }
    table
};

/// Number of bytes that are checked together.
const BLOCK_BYTES: usize = 32;

/// Length of the leading blocks without special bytes.
fn plain_bytes(bytes: &[u8]) -> usize {
    let is_special =
        |byte: u8| (byte < b' ') | (byte == b'<') | (byte == b'>') | (byte == b'&') | (byte == b'"') | (byte >= 0x7F);
    let is_plain = |block: &&[u8; BLOCK_BYTES]| !block.iter().fold(false, |found, byte| found | is_special(*byte));
    BLOCK_BYTES * bytes.as_chunks::<BLOCK_BYTES>().0.iter().take_while(is_plain).count()
}

pub(super) fn escape(out: &mut String, text: &str, in_attribute: bool) {
    let bytes = text.as_bytes();
    // Beginning of the text that has not been written yet.
    let mut from = 0;
    let mut at = plain_bytes(bytes);
    while let Some(found) = bytes[at..].iter().position(|byte| SPECIAL[usize::from(*byte)]) {
        at += found;
        let c = text[at..].chars().next().unwrap_or_default();
        let by = match c {
            '<' => "&lt;",
            '>' => "&gt;",
            '&' => "&amp;",
            '"' if in_attribute => "&quot;",
            '\n' if in_attribute => "&#xA;",
            '\t' if in_attribute => "&#x9;",
            '\r' => "&#xD;",
            '\u{2028}' => "&#x2028;",
            '\u{7F}'..='\u{9F}' => "",
            _ => {
                at += c.len_utf8();
                at += plain_bytes(&bytes[at..]);
                continue;
            }
        };
        out.push_str(&text[from..at]);
        if by.is_empty() {
            out.push_str(&format!("&#x{:X};", u32::from(c)))
        } else {
            out.push_str(by)
        }
        at += c.len_utf8();
        from = at;
        at += plain_bytes(&bytes[at..]);
    }
    out.push_str(&text[from..]);
}

/// Length of a text after [`escape`], in bytes.
pub(crate) fn escaped_bytes(text: &str, in_attribute: bool) -> usize {
    let plain = plain_bytes(text.as_bytes());
    let bytes = |c: char| match c {
        '<' | '>' => "&lt;".len(),
        '&' | '\r' => "&amp;".len(),
        '"' if in_attribute => "&quot;".len(),
        '\n' | '\t' if in_attribute => "&#xA;".len(),
        '\u{2028}' => "&#x2028;".len(),
        '\u{7F}'..='\u{9F}' => "&#x7F;".len(),
        _ => c.len_utf8(),
    };
    plain + text[plain..].chars().map(bytes).sum::<usize>()
}

/// Writes a node as XML, without a document type declaration.
#[must_use]
pub fn to_xml(node: &Node) -> String {
    written(node, None)
}

/// Writes a whole document as XML, with its document type declaration if it has one.
#[must_use]
pub fn document_to_xml(document: &Node) -> String {
    written(document, document.tree.doctype())
}

fn written(node: &Node, doctype: Option<&Doctype>) -> String {
    let mut writer = XmlWriter::default();
    let sent =
        doctype.map_or(Ok(()), |doctype| writer.doctype(doctype)).and_then(|()| with_escapes(node).send(&mut writer));
    sent.expect("writing to memory does not fail");
    writer.into_text()
}

impl EventSink for XmlWriter {
    fn held_bytes(&self) -> usize {
        self.out.len()
    }

    fn start_document(&mut self) -> Result<(), SinkError> {
        Ok(())
    }

    fn end_document(&mut self) -> Result<(), SinkError> {
        Ok(())
    }

    fn doctype(&mut self, doctype: &Doctype) -> Result<(), SinkError> {
        if doctype.stands_alone {
            self.out.insert_str(0, "<?xml version=\"1.0\" standalone=\"yes\"?>");
        }
        self.doctype = Some(doctype.clone());
        Ok(())
    }

    fn start_element(&mut self, name: &QName) -> Result<(), SinkError> {
        self.begin_node(true);
        self.out.push('<');
        self.name(name);
        self.open.push(self.names.len());
        push_name(&mut self.names, name);
        self.in_tag = true;
        Ok(())
    }

    fn namespace(&mut self, prefix: &str, uri: &str) -> Result<(), SinkError> {
        // XML 1.0 can only undeclare the default namespace.
        if uri.is_empty() && !prefix.is_empty() {
            return Ok(());
        }
        self.out.push_str(" xmlns");
        if !prefix.is_empty() {
            self.out.push(':');
            self.out.push_str(prefix);
        }
        self.out.push_str("=\"");
        self.escape(uri, true);
        self.out.push('"');
        Ok(())
    }

    fn attribute(&mut self, name: &QName, value: &str, _is_id: bool) -> Result<(), SinkError> {
        self.out.push(' ');
        self.name(name);
        self.out.push_str("=\"");
        self.escape(value, true);
        self.out.push('"');
        Ok(())
    }

    fn end_element(&mut self) -> Result<(), SinkError> {
        let from =
            self.open.pop().ok_or_else(|| SinkError::Other("end of element without a matching start".to_owned()))?;
        if std::mem::take(&mut self.in_tag) {
            self.out.push_str("/>");
        } else {
            self.out.push_str("</");
            self.out.push_str(&self.names[from..]);
            self.out.push('>');
        }
        self.names.truncate(from);
        Ok(())
    }

    fn text(&mut self, text: &str) -> Result<(), SinkError> {
        self.close_tag();
        self.escape(text, false);
        Ok(())
    }

    fn comment(&mut self, text: &str) -> Result<(), SinkError> {
        self.begin_node(false);
        self.out.push_str("<!--");
        self.out.push_str(text);
        self.out.push_str("-->");
        Ok(())
    }

    fn processing_instruction(&mut self, target: &str, data: &str) -> Result<(), SinkError> {
        self.begin_node(false);
        self.out.push_str("<?");
        self.out.push_str(target);
        if !data.is_empty() {
            self.out.push(' ');
            self.out.push_str(data);
        }
        self.out.push_str("?>");
        Ok(())
    }

    fn subtree(&mut self, tree: &Tree, pre: u32) -> Result<(), SinkError> {
        self.close_tag();
        let end = pre + tree.size(pre);
        let out = &mut self.out;
        // Open elements of the subtree: the last row below each, and its name.
        let mut open: Vec<(u32, &QName)> = Vec::new();
        let mut row = pre;
        while row <= end {
            while let Some((_, name)) = open.pop_if(|(last, _)| *last < row) {
                end_tag(out, name);
            }
            let value = tree.string_value(row);
            match (tree.kind(row), tree.names().get(tree.name_id(row))) {
                (NodeKind::Element, Some(name)) => {
                    out.push('<');
                    push_name(out, name);
                    let last = row + tree.size(row);
                    while row < last && tree.kind(row + 1) == NodeKind::Attribute {
                        row += 1;
                        out.push(' ');
                        if let Some(name) = tree.names().get(tree.name_id(row)) {
                            push_name(out, name);
                        }
                        out.push_str("=\"");
                        escape(out, tree.string_value(row), true);
                        out.push('"');
                    }
                    if row == last {
                        out.push_str("/>");
                    } else {
                        out.push('>');
                        open.push((last, name));
                    }
                }
                (NodeKind::Text, _) => escape(out, value, false),
                (NodeKind::Comment, _) => {
                    out.push_str("<!--");
                    out.push_str(value);
                    out.push_str("-->");
                }
                (NodeKind::ProcessingInstruction, Some(name)) => {
                    out.push_str("<?");
                    out.push_str(&name.local);
                    if !value.is_empty() {
                        out.push(' ');
                        out.push_str(value);
                    }
                    out.push_str("?>");
                }
                _ => {}
            }
            row += 1;
        }
        for (_, name) in open.into_iter().rev() {
            end_tag(out, name);
        }
        Ok(())
    }
}

fn end_tag(out: &mut String, name: &QName) {
    out.push_str("</");
    push_name(out, name);
    out.push('>');
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::parse::{ParseOptions, parse_xml};

    #[test]
    fn subtrees_are_written_like_their_events() {
        let xml = "<a i=\"&lt;&quot;&#xA;\"><b/>x&amp;\u{E9}\u{20AC}&#x85;<?p d?><!--c--><c><d>y</d></c></a>";
        let tree = parse_xml(xml.as_bytes(), &ParseOptions::default()).unwrap();
        let mut writer = XmlWriter::default();
        writer.subtree(&tree, 1).unwrap();
        assert_eq!(writer.into_text(), xml);
        assert_eq!(to_xml(&Node::root_of(&tree)), xml);
    }
}
