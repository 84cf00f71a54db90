//! What all elements of the XML syntax have in common: their attributes, their annotations, and what they inherit (section 3).

use super::NAMESPACE;
use crate::element::{Content, Element};
use crate::error::SchemaError;
use crate::limits::INHERITED_URI_BYTES_MAX;
use crate::sources::scheme;
use phoenixmldb_xdm::Str;
use phoenixmldb_xdm::names::{XML_NAMESPACE, is_ncname};
use phoenixmldb_xdm::reference::join;

/// An element in the namespace of RELAX NG whose attributes have been checked.
pub(super) struct Markup {
    pub(super) element: Element,
    pub(super) namespace: Str,
    pub(super) library: Str,
}

/// Escapes are complete, there is at most one fragment, and a scheme is well-formed.
pub(super) fn is_uri(text: &str) -> bool {
    let is_escape =
        |rest: &str| rest.as_bytes().get(..2).is_some_and(|digits| digits.iter().all(u8::is_ascii_hexdigit));
    let scheme = text.split_once(':').filter(|(scheme, _)| !scheme.contains(['/', '?', '#']));
    text.split('%').skip(1).all(is_escape)
        && text.matches('#').count() <= 1
        && scheme.is_none_or(|(scheme, rest)| {
            scheme.starts_with(|c: char| c.is_ascii_alphabetic())
                && scheme.chars().all(|c| c.is_ascii_alphanumeric() || "+-.".contains(c))
                && rest.starts_with(|c: char| c != '#')
        })
}

fn own_attributes(kind: &str) -> &'static [&'static str] {
    match kind {
        "element" | "attribute" | "ref" | "parentRef" | "param" => &["name"],
        "value" | "data" => &["type"],
        "externalRef" | "include" => &["href"],
        "start" => &["combine"],
        "define" => &["name", "combine"],
        _ => &[],
    }
}

impl Markup {
    /// Takes the namespace and the datatype library of the parent.
    pub(super) fn new(element: Element, namespace: &Str, library: &Str) -> Result<Self, SchemaError> {
        let kind = element.name_in(NAMESPACE);
        if kind.is_empty() {
            return Err(element.invalid(format!("<{}> is not in the namespace {NAMESPACE}", element.name().lexical())));
        }
        for (name, value) in element.attributes() {
            match (name.uri.as_str(), name.local.as_str()) {
                ("", "ns") | (XML_NAMESPACE, "base") if value.len() > INHERITED_URI_BYTES_MAX => {
                    let message = format!("{} is longer than {INHERITED_URI_BYTES_MAX} bytes", name.lexical());
                    return Err(element.error(SchemaError::LIMIT, message));
                }
                ("", "datatypeLibrary") => {
                    let is_absolute = scheme(value).is_some_and(|scheme| !scheme.contains('?'));
                    if !(value.is_empty() || is_absolute && is_uri(value) && !value.contains('#')) {
                        return Err(element.invalid("datatypeLibrary must be an absolute URI without a fragment"));
                    }
                }
                ("", local) if local == "ns" || own_attributes(kind).contains(&local) => {}
                ("" | NAMESPACE, _) => {
                    return Err(element.invalid(format!("<{kind}> cannot have the attribute {}", name.lexical())));
                }
                _ => {}
            }
        }
        let inherit = |name: &str, outer: &Str| element.attribute(name).map_or_else(|| outer.clone(), Str::from);
        Ok(Self { namespace: inherit("ns", namespace), library: inherit("datatypeLibrary", library), element })
    }

    pub(super) fn kind(&self) -> &str {
        &self.element.name().local
    }

    pub(super) fn unexpected(&self, expected: &str) -> SchemaError {
        self.element.invalid(format!("<{}> is not allowed here; expected {expected}", self.kind()))
    }

    /// Skips annotations, and rejects text.
    pub(super) fn children(&self) -> Result<Vec<Self>, SchemaError> {
        let child = |content| match content {
            Content::Element(child) => {
                (child.name().uri == NAMESPACE).then(|| Self::new(child, &self.namespace, &self.library))
            }
            Content::Text(text) if text.trim_ascii().is_empty() => None,
            Content::Text(_) => Some(Err(self.element.invalid(format!("<{}> cannot contain text", self.kind())))),
        };
        self.element.content().filter_map(child).collect()
    }

    /// Rejects any children that remain to be read.
    pub(super) fn end(&self, rest: &[Self]) -> Result<(), SchemaError> {
        rest.first().map_or(Ok(()), |extra| Err(extra.unexpected(&format!("the end of <{}>", self.kind()))))
    }

    pub(super) fn text(&self) -> Result<&str, SchemaError> {
        match self.element.children().next() {
            Some(child) => Err(child.invalid(format!("<{}> can only contain text", self.kind()))),
            None => Ok(self.element.node.string_value()),
        }
    }

    pub(super) fn ncname(&self, attribute: &str) -> Result<&str, SchemaError> {
        let name = self.element.required(attribute)?.trim_ascii();
        if is_ncname(name) {
            Ok(name)
        } else {
            Err(self.element.invalid(format!("'{name}' is not a name without a colon")))
        }
    }

    pub(super) fn namespace_of(&self, prefix: &str) -> Option<Str> {
        let node = &self.element.node;
        if prefix.is_empty() { Some(self.namespace.clone()) } else { node.tree.namespace_of(node.pre, prefix) }
    }

    /// The reference in `href`, relative to the document.
    pub(super) fn href(&self) -> Result<String, SchemaError> {
        let mut href = self.element.required("href")?.trim_ascii().to_owned();
        if href.contains('#') {
            return Err(self.element.invalid(format!("{href} has a fragment; refer to a whole document")));
        }
        for outer in std::iter::successors(Some(self.element.clone()), Element::parent) {
            if let Some((_, base)) =
                outer.attributes().find(|(name, _)| name.uri == XML_NAMESPACE && name.local == "base")
            {
                href = join(base, &href);
            }
        }
        Ok(href)
    }
}
