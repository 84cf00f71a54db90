//! Serialization 3.1: values to text.
//!
//! ```text
//!  Sequence + Parameters ─► sequence ─┬─► markup.rs    xml, xhtml, html (html.rs has the tables)
//!                                     ├─► text         the string values
//!                                     ├─► json.rs
//!                                     ├─► csv
//!                                     └─► adaptive.rs
//! ```
//!
//! `xml.rs` writes events without any parameters, for documents that the store returns. `auto.rs` chooses a method
//! for each item.

mod adaptive;
pub mod auto;
pub mod csv;
pub mod csv_layout;
mod encoding;
mod html;
mod json;
mod markup;
mod parameters;
mod value_types;
pub mod xml;

pub use markup::UNESCAPED_TARGET;
use parameters::Part;
pub use parameters::{Method, Parameters};

use crate::error::{Cause, Error, Result, fail};
use crate::function::Function;
use crate::item::Item;
use crate::json_markup::with_escapes;
use crate::names::find_non_xml_char;
use crate::node::Node;
use crate::sequence::Sequence;
use crate::tree::NodeKind;
use crate::{Flattened, QueryBudget};

/// Serializes a sequence. Errors: SENR0001, and the errors of the output method and its parameters.
pub fn sequence(sequence: &Sequence, parameters: &Parameters) -> Result<String> {
    sequence_within(sequence, parameters, &QueryBudget::default())
}

/// The same as [`sequence`], within the budget of a query: output can be much longer than the values it is made of.
/// Errors: also those of the budget.
pub fn sequence_within(sequence: &Sequence, parameters: &Parameters, budget: &QueryBudget) -> Result<String> {
    parameters.check()?;
    let held = budget.held_bytes();
    let written = written(sequence, parameters, budget);
    budget.shrink_to(held);
    written
}

fn written(sequence: &Sequence, parameters: &Parameters, budget: &QueryBudget) -> Result<String> {
    match parameters.method {
        Method::Json => json::write(sequence, parameters, budget),
        Method::Adaptive => adaptive::write(sequence, parameters, budget),
        Method::Csv => csv::write(sequence, parameters, budget),
        Method::Text => {
            let mut out = String::new();
            let mut growth = Growth::new(budget);
            for piece in normalized(sequence, parameters, budget)? {
                let text = match &piece {
                    Piece::Text(text) => text,
                    Piece::Node(node) if matches!(node.kind(), NodeKind::Comment | NodeKind::ProcessingInstruction) => {
                        continue;
                    }
                    Piece::Node(node) => node.string_value(),
                };
                for part in parameters.parts(text) {
                    match part {
                        Part::Mapped(by) => out.push_str(by),
                        Part::Plain(text) => out.push_str(&text),
                    }
                    growth.note(&out)?;
                }
            }
            parameters.encodable(&out, parameters.repertoire())?;
            Ok(out)
        }
        Method::Xml | Method::Html | Method::Xhtml => {
            let mut pieces = normalized(sequence, parameters, budget)?;
            for piece in &mut pieces {
                if let Piece::Node(node) = piece {
                    *node = with_escapes(node).into_owned();
                }
            }
            let text = markup::write(&pieces, parameters, budget)?;
            // Hosts write each item of a result separately, and a string by itself is not markup.
            if pieces.iter().any(|piece| matches!(piece, Piece::Node(_))) {
                check_characters(&text)?;
            }
            Ok(text)
        }
    }
}

/// Checks that markup has only characters that XML allows; strings from JSON may have others. Error: SERE0006.
pub fn check_characters(markup: &str) -> Result<()> {
    let Some(found) = find_non_xml_char(markup) else { return Ok(()) };
    let message = format!(
        "the character U+{:04X} is not allowed in XML: use the json or text output method, or remove it with \
         replace($text, '\\p{{C}}', '')",
        u32::from(found)
    );
    Err(fail("SERE0006", message))
}

/// Bytes of text that are written before the budget is charged: a thousandth of the memory that a query may hold.
const UNNOTED_BYTES_MAX: usize = 1 << 20;

/// Charges a budget for text while it is written. The length is not known before: a sequence may have one node many
/// times, and character maps may have long texts.
struct Growth<'a> {
    budget: &'a QueryBudget,
    noted_bytes: usize,
}

impl<'a> Growth<'a> {
    fn new(budget: &'a QueryBudget) -> Self {
        Self { budget, noted_bytes: 0 }
    }

    /// Charges for the text written since the last call. Errors: those of the budget.
    fn note(&mut self, out: &str) -> Result<()> {
        let more = out.len() - self.noted_bytes;
        if more < UNNOTED_BYTES_MAX {
            return Ok(());
        }
        self.noted_bytes = out.len();
        self.budget.probe()?;
        self.budget.hold(more as u64)
    }
}

/// An item of a normalised sequence: text, or a node other than a document.
enum Piece {
    Text(String),
    Node(Node),
}

/// The error for a function item where text is to be written. For a map it suggests the JSON method.
#[must_use]
pub fn no_text(function: &Function) -> Box<Error> {
    match function {
        Function::Map(_) => {
            fail("SENR0001", "a map cannot be serialized with this output method: use the json output method")
                .because(Cause::UnserializableMap)
        }
        Function::Array(_) | Function::Callable(_) => fail("SENR0001", "a function item cannot be serialized"),
    }
}

/// Adds text to the text before it. Errors: those of the budget.
fn add_text(pieces: &mut Vec<Piece>, text: &str, budget: &QueryBudget) -> Result<()> {
    budget.hold(text.len() as u64)?;
    match pieces.last_mut() {
        Some(Piece::Text(before)) => before.push_str(text),
        _ => pieces.push(Piece::Text(text.to_owned())),
    }
    Ok(())
}

/// Normalises a sequence (§2): atomic values become text, documents are replaced by their children. Errors: SENR0001,
/// those of the budget.
fn normalized(sequence: &Sequence, parameters: &Parameters, budget: &QueryBudget) -> Result<Vec<Piece>> {
    let mut pieces: Vec<Piece> = Vec::new();
    let mut after_atomic = false;
    let mut is_first = true;
    for item in Flattened::new(sequence.clone()) {
        budget.charge(1)?;
        if !is_first {
            match &parameters.item_separator {
                Some(separator) => add_text(&mut pieces, separator, budget)?,
                None if after_atomic && matches!(item, Item::Atomic(_)) => add_text(&mut pieces, " ", budget)?,
                None => {}
            }
        }
        is_first = false;
        after_atomic = matches!(item, Item::Atomic(_));
        let node = match item {
            Item::Atomic(atomic) => {
                add_text(&mut pieces, &budget.text_of(&atomic)?, budget)?;
                continue;
            }
            Item::Function(function) => return Err(no_text(&function)),
            Item::Node(node) => node,
        };
        budget.hold(size_of::<Piece>() as u64)?;
        match node.kind() {
            NodeKind::Attribute => return Err(fail("SENR0001", "a free-standing attribute node cannot be serialized")),
            NodeKind::Text => add_text(&mut pieces, node.string_value(), budget)?,
            NodeKind::Document => {
                let mut rows = Vec::new();
                let (tree, test) = (&node.tree, crate::axes::NodeTest::Any);
                crate::axes::step(tree, node.pre, crate::axes::Axis::Child, test, &mut rows);
                for pre in rows {
                    let child = Node { tree: tree.clone(), pre };
                    if child.kind() == NodeKind::Text {
                        add_text(&mut pieces, child.string_value(), budget)?;
                    } else {
                        pieces.push(Piece::Node(child));
                    }
                }
            }
            NodeKind::Element | NodeKind::Comment | NodeKind::ProcessingInstruction => pieces.push(Piece::Node(node)),
        }
    }
    Ok(pieces)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::parse::{ParseOptions, parse_xml};

    fn check(xml: &str, parameters: &[(&str, &str)], expected: &str) {
        let tree = parse_xml(xml.as_bytes(), &ParseOptions::default()).unwrap();
        let mut set = Parameters::default();
        for (name, value) in parameters {
            set.set(name, value).unwrap();
        }
        let text = sequence(&Sequence::from(Node::root_of(&tree)), &set).unwrap();
        assert_eq!(text, expected);
    }

    #[test]
    fn xml_keeps_namespaces_and_escapes() {
        check(
            "<a xmlns='u'><p:b xmlns:p='v' c='&lt;\"'/>x&amp;y</a>",
            &[],
            "<a xmlns=\"u\"><p:b xmlns:p=\"v\" c=\"&lt;&quot;\"/>x&amp;y</a>",
        );
        check("<a>1&lt;2</a>", &[("cdata-section-elements", "a")], "<a><![CDATA[1<2]]></a>");
        check("<a/>", &[("omit-xml-declaration", "no")], "<?xml version=\"1.0\" encoding=\"UTF-8\"?><a/>");
    }

    #[test]
    fn indentation_leaves_mixed_content_alone() {
        check("<a><b/><c>t<d/></c></a>", &[("indent", "yes")], "<a>\n  <b/>\n  <c>t<d/></c>\n</a>");
    }

    #[test]
    fn html_has_void_elements_and_raw_scripts() {
        check(
            "<html><body><br/><p/><script>a &lt; b</script><option selected='selected'/></body></html>",
            &[("method", "html")],
            "<!DOCTYPE html><html><body><br><p></p><script>a < b</script><option selected></option></body></html>",
        );
    }

    #[test]
    fn text_is_normalized_and_markup_is_not() {
        let composed = "<a b=\"\u{e7}\">\u{e7}</a>";
        let xml = "<a b='c\u{327}'>c\u{327}</a>";
        check(xml, &[("normalization-form", "NFC")], composed);
        check(composed, &[("normalization-form", "NFD"), ("method", "html")], "<a b=\"c\u{327}\">c\u{327}</a>");
        check(xml, &[("normalization-form", "NFC"), ("method", "text")], "\u{e7}");
        check("<a>\u{fb01}</a>", &[("normalization-form", "NFKC"), ("method", "text")], "fi");
        check("<a>\u{fb01}</a>", &[("normalization-form", "none"), ("method", "text")], "\u{fb01}");
        let mut json = Parameters::default();
        json.set("method", "json").unwrap();
        json.set("normalization-form", "NFC").unwrap();
        assert_eq!(sequence(&Sequence::string("c\u{327}"), &json).unwrap(), "\"\u{e7}\"");
    }

    fn code(xml: &str, parameters: &[(&str, &str)]) -> String {
        let tree = parse_xml(xml.as_bytes(), &ParseOptions::default()).unwrap();
        let mut set = Parameters::default();
        for (name, value) in parameters {
            set.set(name, value).unwrap();
        }
        sequence(&Sequence::from(Node::root_of(&tree)), &set).unwrap_err().code.local.to_string()
    }

    #[test]
    fn unencodable_characters_outside_of_text_are_refused() {
        for xml in ["<\u{e9}/>", "<a \u{e9}=''/>", "<a><!--\u{e9}--></a>", "<a><?p \u{e9}?></a>"] {
            assert_eq!(code(xml, &[("encoding", "US-ASCII")]), "SERE0008", "{xml}");
        }
        let script = "<script>\u{e9}</script>";
        assert_eq!(code(script, &[("encoding", "US-ASCII"), ("method", "html")]), "SERE0008");
        check("<a b='\u{e9}'>\u{e9}</a>", &[("encoding", "US-ASCII")], "<a b=\"&#xE9;\">&#xE9;</a>");
        assert_eq!(code("<p>\u{85}</p>", &[("method", "html"), ("html-version", "4.01")]), "SERE0014");
        assert_eq!(code("<p a='\u{7f}'/>", &[("method", "html"), ("html-version", "4.01")]), "SERE0014");
        check("<p>\u{85}</p>", &[("method", "html")], "<p>&#x85;</p>");
        check("<p>\u{85}</p>", &[], "<p>&#x85;</p>");
    }

    #[test]
    fn markup_inside_a_script_is_not_escaped() {
        check(
            "<SCRIPT a='b&amp;c'>x &amp;&amp; '<p class=\"B&amp;B\">J&amp;H</p>'</SCRIPT>",
            &[("method", "html")],
            "<SCRIPT a=\"b&amp;c\">x && '<p class=\"B&B\">J&H</p>'</SCRIPT>",
        );
    }

    #[test]
    fn html_names_ignore_case() {
        let table = "<html><body><table><tr/></table></body></html>";
        let parameters = [("method", "html"), ("indent", "yes"), ("suppress-indentation", "TABLE")];
        check(
            table,
            &parameters,
            "<!DOCTYPE html>\n<html>\n  <body>\n    <table><tr></tr></table>\n  </body>\n</html>",
        );
    }

    #[test]
    fn atomic_values_are_separated_by_one_space() {
        let items: Sequence = [Item::integer(1), Item::string("a<b")].into_iter().collect();
        assert_eq!(sequence(&items, &Parameters::default()).unwrap(), "1 a&lt;b");
    }
}
