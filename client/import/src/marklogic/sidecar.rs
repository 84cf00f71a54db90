//! Reads the metadata of one document, as mlcp or Flux has written it.

use crate::source::Metadata;
use phoenixmldb_xdm::axes::{Axis, walk};
use phoenixmldb_xdm::copy::copy_node;
use phoenixmldb_xdm::serialize::xml::to_xml;
use phoenixmldb_xdm::{Node, NodeKind, ParseOptions, parse_xml};
use std::collections::{BTreeSet, HashMap};

pub(crate) const PERMISSIONS: &str =
    "permissions, which are recorded as marklogic:permissions, and restrict access only with --map-role";
const QUALITY: &str = "quality, which is recorded as marklogic:quality but does not affect ranking";
const VALUES: &str = "metadata values whose keys are not valid here, which were left out";

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Format {
    Xml,
    Json,
    Text,
    Binary,
}

impl Format {
    pub(super) fn named(name: &str) -> Option<Self> {
        match name.trim_end_matches("()").to_ascii_lowercase().as_str() {
            "xml" => Some(Self::Xml),
            "json" => Some(Self::Json),
            "text" => Some(Self::Text),
            "binary" => Some(Self::Binary),
            _ => None,
        }
    }
}

#[derive(Default)]
pub(super) struct Sidecar {
    pub(super) format: Option<Format>,
    pub(super) metadata: Metadata,
    pub(super) unapplied: BTreeSet<&'static str>,
}

fn along(node: &Node, axis: Axis) -> impl Iterator<Item = Node> + '_ {
    walk(&node.tree, node.pre, axis).map(|pre| node.at(pre))
}

fn elements(node: &Node) -> impl Iterator<Item = Node> + '_ {
    along(node, Axis::Child).filter(|child| child.kind() == NodeKind::Element)
}

fn local_name(node: &Node) -> &str {
    node.name().map_or("", |name| name.local.as_str())
}

fn child(node: &Node, name: &str) -> Option<Node> {
    elements(node).find(|child| local_name(child) == name)
}

fn attribute(node: &Node, name: &str) -> Option<String> {
    along(node, Axis::Attribute).find(|found| local_name(found) == name).map(|found| found.string_value().to_owned())
}

fn root_element(text: &[u8]) -> Result<Node, String> {
    let tree = parse_xml(text, &ParseOptions::default()).map_err(|error| error.to_string())?;
    let document = Node::root_of(&tree);
    elements(&document).next().ok_or_else(|| "it has no element".to_owned())
}

/// Each permission as `role:capability`.
fn permissions(list: &Node) -> BTreeSet<String> {
    let all: Vec<Node> = elements(list).collect();
    // mlcp writes a capability once, and later refers to `../../Permission[2]/capability`.
    let referred = |reference: String| {
        let position = reference.split(['[', ']']).nth(1).map_or(Some(1), |digits| digits.parse::<usize>().ok())?;
        child(all.get(position.checked_sub(1)?)?, "capability")
    };
    let mut found = BTreeSet::new();
    for permission in &all {
        let role = ["role-name", "role", "roleId"].into_iter().find_map(|name| child(permission, name));
        for capability in elements(permission).filter(|child| local_name(child) == "capability") {
            let capability = attribute(&capability, "reference").and_then(referred).unwrap_or(capability);
            let capability = child(&capability, "name").unwrap_or(capability);
            found.insert(format!("{}:{}", role.as_ref().map_or("", Node::string_value), capability.string_value()));
        }
    }
    found
}

impl Sidecar {
    pub(super) fn parse(text: &[u8]) -> Result<Self, String> {
        let mut sidecar = Self::default();
        let root = root_element(text)?;
        for section in elements(&root) {
            let text = section.string_value().trim();
            match local_name(&section) {
                "format" => sidecar.format = Format::named(text),
                "collections" | "collectionsList" => {
                    elements(&section)
                        .for_each(|name| sidecar.set(format!("collection:{}", name.string_value()), "true"));
                }
                "permissions" | "permissionsList" if elements(&section).next().is_some() => {
                    sidecar.set(
                        crate::labeling::PERMISSIONS_KEY.to_owned(),
                        &Vec::from_iter(permissions(&section)).join(","),
                    );
                    sidecar.unapplied.insert(PERMISSIONS);
                }
                "quality" if !matches!(text, "" | "0") => {
                    sidecar.set("marklogic:quality".to_owned(), text);
                    sidecar.unapplied.insert(QUALITY);
                }
                "metadata-values" => elements(&section).for_each(|value| {
                    sidecar.set(attribute(&value, "key").unwrap_or_default(), value.string_value());
                }),
                "meta" => elements(&section).for_each(|entry| {
                    let mut texts = elements(&entry).map(|text| text.string_value().to_owned());
                    sidecar.set(texts.next().unwrap_or_default(), &texts.next().unwrap_or_default());
                }),
                // mlcp has the properties as escaped text.
                "properties" if text.starts_with('<') && elements(&section).next().is_none() => {
                    sidecar.properties(&root_element(text.as_bytes())?)?;
                }
                "properties" => sidecar.properties(&section)?,
                _ => {}
            }
        }
        Ok(sidecar)
    }

    fn set(&mut self, key: String, value: &str) {
        let is_valid = key != phoenixmldb_types::label::LABEL_KEY
            && phoenixmldb_types::Metadata::new([(key.clone(), String::new())]).is_ok();
        if is_valid && !self.metadata.contains_key(&key) {
            self.metadata.insert(key, value.to_owned());
        } else {
            self.unapplied.insert(VALUES);
        }
    }

    /// Gives each simple property a key. The XML of all of them is added unless these keys say everything.
    fn properties(&mut self, properties: &Node) -> Result<(), String> {
        let all: Vec<Node> = elements(properties).collect();
        let mut counts = HashMap::<&str, usize>::new();
        all.iter().for_each(|property| *counts.entry(local_name(property)).or_default() += 1);
        let mut is_complete = true;
        for property in &all {
            let is_simple = counts[local_name(property)] == 1 && elements(property).next().is_none();
            if is_simple {
                self.set(format!("property:{}", local_name(property)), property.string_value());
            }
            let says_more =
                |attribute: Node| local_name(&attribute) != "type" || attribute.string_value() != "xs:string";
            let has_namespace = property.name().is_some_and(|name| !name.uri.is_empty());
            is_complete &= is_simple && !has_namespace && !along(property, Axis::Attribute).any(says_more);
        }
        if !is_complete {
            // The copy declares the namespaces that the element inherits.
            let copy = copy_node(properties, true, None).map_err(|error| error.to_string())?;
            self.set("marklogic:properties".to_owned(), &to_xml(&Node::root_of(&copy)));
        }
        Ok(())
    }
}
