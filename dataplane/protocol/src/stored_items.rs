//! Serializes a stored document as an item of a result, from its blocks and without a tree.

use crate::items::ItemKind;
use phoenixmldb_store::{DecodeError, EncodedDocument};
use phoenixmldb_xdm::serialize::xml::XmlWriter;
use phoenixmldb_xdm::serialize::{Parameters, auto, check_characters};
use phoenixmldb_xdm::{EventSink, NodeKind, QName, SinkError, Str};
use phoenixmldb_xquery::shards::TopNode;

/// Leaves out what the xml method does not write: the document type declaration, and redundant declarations of namespaces.
struct Markup {
    out: XmlWriter,
    node: TopNode,
    /// The declarations in scope, the innermost last.
    bindings: Vec<(Str, Str)>,
    /// For each open element, the number of bindings outside of it.
    open: Vec<usize>,
}

impl Markup {
    fn is_within_node(&self) -> bool {
        self.node == TopNode::Document || !self.open.is_empty()
    }
}

impl EventSink for Markup {
    fn start_element(&mut self, name: &QName) -> Result<(), SinkError> {
        self.open.push(self.bindings.len());
        self.out.start_element(name)
    }

    fn namespace(&mut self, prefix: &str, uri: &str) -> Result<(), SinkError> {
        let bound = self.bindings.iter().rfind(|(known, _)| known == prefix).map_or("", |(_, uri)| uri);
        if bound == uri || prefix == "xml" || uri.is_empty() && !prefix.is_empty() {
            return Ok(());
        }
        self.bindings.push((prefix.into(), uri.into()));
        self.out.namespace(prefix, uri)
    }

    fn attribute(&mut self, name: &QName, value: &str, is_id: bool) -> Result<(), SinkError> {
        self.out.attribute(name, value, is_id)
    }

    fn end_element(&mut self) -> Result<(), SinkError> {
        self.bindings.truncate(self.open.pop().unwrap_or_default());
        self.out.end_element()
    }

    fn text(&mut self, text: &str) -> Result<(), SinkError> {
        self.out.text(text)
    }

    fn comment(&mut self, text: &str) -> Result<(), SinkError> {
        if self.is_within_node() { self.out.comment(text) } else { Ok(()) }
    }

    fn processing_instruction(&mut self, target: &str, data: &str) -> Result<(), SinkError> {
        if self.is_within_node() { self.out.processing_instruction(target, data) } else { Ok(()) }
    }
}

/// The text and the kind that [`crate::items::serialize`] gives for a node of the document's tree. `None` if that takes the tree.
/// Error: the document is damaged.
pub fn serialize_stored(
    content: &EncodedDocument,
    node: TopNode,
    parameters: &Parameters,
) -> Result<Option<(String, ItemKind)>, DecodeError> {
    if !content.is_whole() {
        return Ok(None);
    }
    if content.is_json()? {
        return auto::wants_compact_json(parameters).then(|| Ok((content.to_text()?, ItemKind::Json))).transpose();
    }
    if !parameters.is_plain() || parameters.check().is_err() {
        return Ok(None);
    }
    let mut markup = Markup { out: XmlWriter::default(), node, bindings: Vec::new(), open: Vec::new() };
    content.replay(&mut markup)?;
    let text = markup.out.into_text();
    let kind = if node == TopNode::Document { NodeKind::Document } else { NodeKind::Element };
    Ok(check_characters(&text).is_ok().then_some((text, ItemKind::Node(kind))))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::items::serialize;
    use phoenixmldb_xdm::{Item, Node, ParseOptions};
    use proptest::prelude::*;

    /// Compares the two serializers, and returns how often no tree was needed.
    fn written_alike(text: &str) -> usize {
        let content = EncodedDocument::from_text(text.as_bytes(), &ParseOptions::default()).unwrap();
        let root = Node::root_of(&content.to_tree(None).unwrap());
        let mut written = 0;
        for setting in [None, Some(("indent", "yes")), Some(("method", "text")), Some(("encoding", "US-ASCII"))] {
            for (mut parameters, json_nodes) in
                [(Parameters::default(), false), (Parameters::default(), true), (auto::parameters(false), true)]
            {
                parameters.json_nodes = json_nodes;
                setting.into_iter().for_each(|(name, value)| parameters.set(name, value).unwrap());
                for node in [TopNode::Document, TopNode::Element] {
                    let Some((found, kind)) = serialize_stored(&content, node, &parameters).unwrap() else { continue };
                    let expected = serialize(&Item::Node(node.of(&root).unwrap()), &parameters).unwrap();
                    assert_eq!((found, kind.name()), (expected.text, expected.kind), "{text}");
                    written += 1;
                }
            }
        }
        written
    }

    fn element() -> impl Strategy<Value = String> {
        let leaf = prop::sample::select(
            &[
                "text",
                " ",
                "&lt;&amp;>",
                "é&#13;&#x85;&#x2028;\t\n",
                "<![CDATA[]]>",
                "<![CDATA[<]]>",
                "<!--c-->",
                "<?p?>",
                "<?p d?>",
            ][..],
        );
        let attributes = prop::sample::select(
            &[
                "",
                " k='&quot;&#10;&#9;&lt;>é'",
                " xml:id=' i ' xml:space='preserve'",
                " xmlns=''",
                " xmlns='u'",
                " xmlns:p='u' p:k=''",
                " xmlns:q='v&amp;' xmlns:p='v' xmlns='v'",
                " xmlns:xml='http://www.w3.org/XML/1998/namespace'",
            ][..],
        );
        let enclosed = |(attributes, content): (&str, Vec<String>)| format!("<e{attributes}>{}</e>", content.concat());
        let nested = attributes.clone();
        let content = leaf.prop_map(str::to_owned).prop_recursive(4, 24, 4, move |inner| {
            (nested.clone(), prop::collection::vec(inner, 0..4)).prop_map(enclosed)
        });
        (attributes, prop::collection::vec(content, 0..4)).prop_map(enclosed)
    }

    fn json() -> impl Strategy<Value = String> {
        let leaf = prop::sample::select(
            &["1.50", "-0", "1E400", "true", "null", "\"\"", "\" \"", r#""é\n\u0000\\\"\uFFFF/""#][..],
        );
        let key = prop::sample::select(&["a", "", "_", "_x_", "a b", "type", "map", r"\u0001"][..]);
        let value = leaf.prop_map(str::to_owned).prop_recursive(4, 24, 4, move |inner| {
            let member = (key.clone(), inner.clone()).prop_map(|(key, value)| format!("\"{key}\": {value}"));
            prop_oneof![
                prop::collection::vec(inner, 0..4).prop_map(|items| format!("[{}]", items.join(", "))),
                prop::collection::vec(member, 0..4).prop_map(|members| format!("{{{}}}", members.join(", "))),
            ]
        });
        value.prop_map(|value| if value.starts_with(['[', '{']) { value } else { format!("[{value}]") })
    }

    proptest! {
        #[test]
        fn xml_is_written_as_from_its_tree(
            before in prop::sample::select(&["", "<!--a--> <?b?>", "<?xml version='1.0' standalone='yes'?><!DOCTYPE e [<!ATTLIST e d CDATA 'x'>]>"][..]),
            element in element(),
            after in prop::sample::select(&["", "\n<!--z-->"][..]),
        ) {
            prop_assert_eq!(written_alike(&format!("{before}{element}{after}")), 6);
        }

        #[test]
        fn json_is_written_as_from_its_tree(text in json()) {
            prop_assert_eq!(written_alike(&text), 4);
        }
    }
}
