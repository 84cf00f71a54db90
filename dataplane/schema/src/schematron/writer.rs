//! The stylesheet that is being generated, and the element that each of its lines comes from.

use super::documents::{Documents, XSLT};
use super::outline::Outline;
use crate::element::Element;
use crate::error::SchemaError;
use crate::limits::SCHEMATRON_STYLESHEET_BYTES_MAX;
use crate::sources::Sources;
use phoenixmldb_xdm::atomic::SCHEMA_NAMESPACE;
use phoenixmldb_xdm::error::ERROR_NAMESPACE;
use phoenixmldb_xdm::names::{XML_NAMESPACE, is_name_char, is_ncname};
use phoenixmldb_xdm::{Node, Str};
use phoenixmldb_xquery::xslt::schematron::NAMESPACE;
use phoenixmldb_xquery::{Options, StaticContext};
use std::collections::{BTreeMap, HashMap, HashSet};

/// An `assert` or a `report`.
pub(super) struct Check {
    pub(super) code: String,
    pub(super) is_warning: bool,
    pub(super) element: Element,
}

/// A stylesheet whose template `_sch:main` calls `_sch:report` for each finding.
pub(crate) struct Translation {
    pub(super) text: String,
    /// One for each line, beginning with the root of the schema.
    pub(super) origins: Vec<Element>,
    pub(super) checks: Vec<Check>,
    /// The documents that the stylesheet reads or includes.
    pub(super) documents: HashMap<Str, Node>,
    /// The texts of the included stylesheets, from which the engine takes the lines of errors.
    pub(super) module_texts: HashMap<Str, String>,
    /// A call of `document` that fails whenever it is evaluated.
    pub(crate) futile_reference: Option<SchemaError>,
}

pub(super) struct Writer<'a, 'l> {
    text: String,
    origins: Vec<Element>,
    open_tags: Vec<String>,
    pub(super) documents: Documents<'a, 'l>,
    /// The bindings on the stylesheet's root.
    pub(super) namespaces: BTreeMap<Str, Str>,
    /// The prefixes that `ns` elements declare, which take precedence over XML declarations.
    pub(super) declared_prefixes: HashSet<Str>,
    /// The parameters of the abstract pattern that is being instantiated.
    pub(super) parameters: HashMap<String, String>,
    /// Whether embedded XSLT may invoke templates.
    pub(super) needs_templates: bool,
    /// Whether embedded XSLT is reduced to what [`super::migrations`] understands.
    pub(super) is_lenient: bool,
}

fn check_size(text: &str, at: &Element) -> Result<(), SchemaError> {
    if text.len() > SCHEMATRON_STYLESHEET_BYTES_MAX {
        let message = format!("the schema expands to more than {} MiB", SCHEMATRON_STYLESHEET_BYTES_MAX >> 20);
        return Err(at.error(SchemaError::LIMIT, message));
    }
    Ok(())
}

fn xslt_version(root: &Element) -> Result<&'static str, SchemaError> {
    match root.attribute("queryBinding").unwrap_or("xslt").to_lowercase().as_str() {
        "xslt" | "xslt1" | "exslt" | "xpath" => Ok("1.0"),
        "xslt2" | "xslt3" | "xpath2" | "xpath3" | "xpath31" => Ok("3.0"),
        other => {
            let message = format!("the query binding {other} is not supported; use xslt, xslt2 or xslt3");
            Err(root.error(SchemaError::UNSUPPORTED, message))
        }
    }
}

fn namespaces(schema: &Outline) -> Result<BTreeMap<Str, Str>, SchemaError> {
    let binding = |(prefix, uri): (&str, &str)| (Str::from(prefix.trim()), Str::from(uri.trim()));
    let mut namespaces = StaticContext::new(&Options::default()).namespaces;
    // The reference implementation declares these, and schemas rely on that.
    namespaces
        .extend([("xsd", SCHEMA_NAMESPACE), ("xsl", XSLT), ("xhtml", "http://www.w3.org/1999/xhtml")].map(binding));
    for part in std::iter::once(schema).chain(schema.all("")) {
        namespaces.extend(part.element.node.tree.declarations(part.element.node.pre).iter().cloned());
    }
    for ns in schema.all("ns") {
        namespaces.extend([binding((ns.element.required("prefix")?, ns.element.required("uri")?))]);
    }
    namespaces.extend([("_xsl", XSLT), ("_sch", NAMESPACE), ("_err", ERROR_NAMESPACE)].map(binding));
    namespaces.retain(|prefix, uri| {
        is_ncname(prefix)
            && !matches!(prefix.as_str(), "xml" | "xmlns")
            && !matches!(uri.as_str(), "" | XML_NAMESPACE | "http://www.w3.org/2000/xmlns/")
    });
    Ok(namespaces)
}

impl<'a, 'l> Writer<'a, 'l> {
    pub(super) fn new(schema: &Outline, sources: &'a mut Sources<'l>) -> Result<Self, SchemaError> {
        let root = &schema.element;
        let prefixes = schema.all("ns").filter_map(|ns| ns.element.attribute("prefix"));
        let mut writer = Self {
            text: String::new(),
            origins: Vec::new(),
            open_tags: Vec::new(),
            documents: Documents::new(root, sources),
            namespaces: namespaces(schema)?,
            declared_prefixes: prefixes.map(|prefix| Str::from(prefix.trim())).collect(),
            parameters: HashMap::new(),
            needs_templates: false,
            is_lenient: false,
        };
        let own =
            [("version", xslt_version(root)?), ("exclude-result-prefixes", "#all"), ("xml:base", root.uri().as_str())];
        let mut attributes = Vec::from(own.map(|(name, value)| (name.to_owned(), value.to_owned())));
        attributes.extend(writer.namespaces.iter().map(|(prefix, uri)| (format!("xmlns:{prefix}"), uri.to_string())));
        writer.start_tag(root, "_xsl:stylesheet".to_owned(), &attributes)?;
        Ok(writer)
    }

    pub(super) fn finish(mut self, checks: Vec<Check>) -> Result<Translation, SchemaError> {
        self.close();
        let futile_reference = self.documents.freeze_mentioned(&self.origins)?;
        let Documents { frozen, modules, .. } = self.documents;
        let roots = frozen.values().chain(modules.values().map(|(root, _)| root));
        let documents = roots.map(|root| (root.uri().clone(), Node::root_of(&root.node.tree))).collect();
        let module_texts = modules.into_iter().map(|(uri, (_, text))| (uri, text)).collect();
        Ok(Translation { text: self.text, origins: self.origins, checks, documents, module_texts, futile_reference })
    }

    /// Each start tag contains one line break, and there are no others, so that a line identifies an element.
    pub(super) fn start_tag<T: AsRef<str>>(
        &mut self,
        origin: &Element,
        tag: String,
        attributes: &[(T, T)],
    ) -> Result<(), SchemaError> {
        self.text.extend(["<", &tag]);
        for (name, value) in attributes {
            self.text.extend([" ", name.as_ref(), "=\""]);
            self.characters(value.as_ref());
            self.text.push('"');
        }
        self.text.push_str("\n>");
        self.origins.push(origin.clone());
        self.open_tags.push(tag);
        check_size(&self.text, origin)
    }

    /// Starts an XSLT element.
    pub(super) fn open(
        &mut self,
        origin: &Element,
        local: &str,
        attributes: &[(&str, &str)],
    ) -> Result<(), SchemaError> {
        self.start_tag(origin, format!("_xsl:{local}"), attributes)
    }

    pub(super) fn close(&mut self) {
        let tag = self.open_tags.pop().expect("an element is open");
        self.text.extend(["</", &tag, ">"]);
    }

    /// Writes an XSLT element without content.
    pub(super) fn leaf(
        &mut self,
        origin: &Element,
        local: &str,
        attributes: &[(&str, &str)],
    ) -> Result<(), SchemaError> {
        self.open(origin, local, attributes)?;
        self.close();
        Ok(())
    }

    pub(super) fn characters(&mut self, text: &str) {
        for c in text.chars() {
            match c {
                '<' | '>' | '&' | '"' | '\t' | '\n' | '\r' => self.text.push_str(&format!("&#{};", u32::from(c))),
                _ => self.text.push(c),
            }
        }
    }

    /// Replaces the parameters of an abstract pattern. The standard defines this on the text, so it includes string literals.
    pub(super) fn instantiated(&self, at: &Element, text: &str) -> Result<String, SchemaError> {
        let mut parts = text.split('$');
        let mut out = parts.next().unwrap_or_default().to_owned();
        for part in parts {
            let (name, rest) = part.split_at(part.find(|c| c == ':' || !is_name_char(c)).unwrap_or(part.len()));
            out.extend(self.parameters.get(name).map_or(["$", part], |value| [value, rest]));
            check_size(&out, at)?;
        }
        Ok(out)
    }

    /// The expression in an attribute, as the stylesheet needs it.
    pub(super) fn expression(&mut self, at: &Element, attribute: &str) -> Result<String, SchemaError> {
        let text = self.instantiated(at, at.required(attribute)?)?;
        self.documents.scan(at, text, true)
    }
}
