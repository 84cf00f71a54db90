//! The structure of a Schematron schema, with its inclusions resolved.

use super::documents::XSLT;
use crate::element::Element;
use crate::error::SchemaError;
use crate::limits::{SCHEMA_DEPTH_MAX, SCHEMATRON_ELEMENTS_MAX};
use crate::sources::Sources;

/// The namespaces of ISO Schematron and of Schematron 1.5.
pub(crate) const NAMESPACES: [&str; 2] = ["http://purl.oclc.org/dsdl/schematron", "http://www.ascc.net/xml/schematron"];

/// The local name of a Schematron element; empty for a foreign one.
pub(super) fn kind(element: &Element) -> &str {
    if NAMESPACES.contains(&element.name().uri.as_str()) { &element.name().local } else { "" }
}

/// The elements that may occur in a structural element. A misspelled or misplaced one would otherwise check nothing.
fn allowed_in(parent: &str) -> &'static [&'static str] {
    match parent {
        "schema" => &["title", "p", "ns", "let", "param", "phase", "pattern", "rules", "diagnostics", "properties"],
        "phase" => &["title", "p", "let", "active"],
        "pattern" => &["title", "p", "let", "param", "rule"],
        "rules" => &["title", "p", "rule"],
        "rule" => &["title", "p", "let", "assert", "report", "extends"],
        "diagnostics" => &["diagnostic"],
        _ => &[],
    }
}

pub(crate) struct Outline {
    pub(super) element: Element,
    pub(super) children: Vec<Outline>,
}

impl Outline {
    pub(crate) fn load(uri: &str, sources: &mut Sources<'_>) -> Result<Self, SchemaError> {
        let root = sources.of_schema(uri).xml(uri)?;
        if kind(&root) != "schema" {
            return Err(root.invalid(format!("the root element must be schema in the namespace {}", NAMESPACES[0])));
        }
        Reader { sources, including: Vec::new(), elements: 0 }.outline(root)
    }

    /// The schema that the annotations in the documents of a grammar add up to. `None` if they have no rule.
    pub(crate) fn embedded(roots: &[Element], sources: &mut Sources<'_>) -> Result<Option<Self>, SchemaError> {
        let is_part = |element: &Element| !matches!(kind(element), "" | "schema") || element.name().uri == XSLT;
        let is_outermost =
            |element: &Element| !std::iter::successors(element.parent(), Element::parent).any(|outer| is_part(&outer));
        let parts = Vec::from_iter(roots.iter().flat_map(Element::subtree).filter(is_part).filter(is_outermost));
        let Some(first) = parts.iter().find(|part| matches!(kind(part), "pattern" | "rule" | "include")) else {
            return Ok(None);
        };
        let binding = if first.name().uri == NAMESPACES[0] { "xslt2" } else { "xslt" };
        let childless = |element: Element| Self { element, children: Vec::new() };
        let implied = |tag: &str| {
            Element::parse(roots[0].uri(), format!("<{tag} xmlns='{}'/>", NAMESPACES[0]).as_bytes()).map(childless)
        };
        let mut schema = implied(&format!("schema queryBinding='{binding}'"))?;
        // As foreign elements, the roots contribute their namespace declarations.
        schema.children.extend(roots.iter().rev().cloned().map(childless));
        let mut reader = Reader { sources, including: Vec::new(), elements: 0 };
        for part in parts {
            if kind(&part) == "rule" {
                let mut pattern = implied("pattern")?;
                reader.add(part, &mut pattern)?;
                schema.children.push(pattern);
            } else {
                reader.add(part, &mut schema)?;
            }
        }
        Ok(Some(schema))
    }

    /// The children of one kind.
    pub(super) fn all(&self, wanted: &'static str) -> impl Iterator<Item = &Self> {
        self.children.iter().filter(move |child| kind(&child.element) == wanted)
    }

    pub(super) fn id(&self) -> Option<&str> {
        self.element.attribute("id")
    }

    pub(super) fn is_abstract(&self) -> bool {
        self.element.attribute("abstract") == Some("true")
    }
}

/// Counts an element against [`SCHEMATRON_ELEMENTS_MAX`].
pub(super) fn count(elements: &mut usize, element: &Element) -> Result<(), SchemaError> {
    *elements += 1;
    if *elements > SCHEMATRON_ELEMENTS_MAX {
        let message = format!("the schema expands to more than {SCHEMATRON_ELEMENTS_MAX} elements");
        return Err(element.error(SchemaError::LIMIT, message));
    }
    Ok(())
}

struct Reader<'a, 'l> {
    sources: &'a mut Sources<'l>,
    including: Vec<Element>,
    elements: usize,
}

impl Reader<'_, '_> {
    fn outline(&mut self, element: Element) -> Result<Outline, SchemaError> {
        let mut outline = Outline { element: element.clone(), children: Vec::new() };
        if !allowed_in(kind(&element)).is_empty() {
            element.children().try_for_each(|child| self.add(child, &mut outline))?;
        }
        Ok(outline)
    }

    fn add(&mut self, child: Element, parent: &mut Outline) -> Result<(), SchemaError> {
        count(&mut self.elements, &child)?;
        let (name, within) = (kind(&child), kind(&parent.element));
        if name == "include" || (name == "extends" && child.attribute("href").is_some()) {
            return self.include(&child, parent);
        }
        if child.name().uri.is_empty() && allowed_in(within).contains(&child.name().local.as_str()) {
            return Err(child.invalid(format!("<{}> is not in the Schematron namespace", child.name().local)));
        }
        if child.name_in("http://www.w3.org/2001/XInclude") == "include" {
            return Err(
                child.error(SchemaError::UNSUPPORTED, "XInclude is not supported here; use Schematron's <include>")
            );
        }
        if !name.is_empty() && !allowed_in(within).contains(&name) {
            return Err(child.invalid(format!("<{name}> is not allowed in <{within}>")));
        }
        parent.children.push(self.outline(child)?);
        Ok(())
    }

    fn include(&mut self, directive: &Element, parent: &mut Outline) -> Result<(), SchemaError> {
        let href = directive.required("href")?;
        if self.including.iter().any(|outer| outer.node == directive.node) {
            return Err(directive.invalid(format!("the inclusion of {href} is circular")));
        }
        if self.including.len() == SCHEMA_DEPTH_MAX {
            return Err(directive.too_deep("inclusions"));
        }
        let (location, id) = href.split_once('#').unwrap_or((href, ""));
        let root = self.sources.referenced(directive, location)?;
        let target = root.subtree().find(|each| id.is_empty() || each.attribute("id") == Some(id));
        let target = target.ok_or_else(|| directive.invalid(format!("{location} has no element with the id {id}")))?;
        self.including.push(directive.clone());
        if kind(directive) == "extends" || kind(&target) == "schema" {
            target.children().try_for_each(|child| self.add(child, parent))?;
        } else {
            self.add(target, parent)?;
        }
        self.including.pop();
        Ok(())
    }
}
