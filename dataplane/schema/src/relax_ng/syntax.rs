//! Reads the documents of a schema into definitions, with inclusions, overrides and nested grammars resolved (sections 4.1 to 4.18).

use super::compact;
use super::datatypes::{Datatype, Expressions};
use super::markup::Markup;
use super::names::NameClass;
use crate::element::Element;
use crate::error::SchemaError;
use crate::limits::{BUNDLE_BYTES_MAX, GRAMMAR_ELEMENTS_MAX, SCHEMA_DEPTH_MAX};
use crate::sources::Sources;
use phoenixmldb_xdm::{QName, Str};
use std::collections::{BTreeMap, HashMap};

/// The name under which the start of a grammar is defined.
const START: &str = "";

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Operator {
    Empty,
    NotAllowed,
    Text,
    Group,
    Interleave,
    Choice,
    Optional,
    ZeroOrMore,
    OneOrMore,
    List,
    Mixed,
    /// With the number of its name class.
    Element(u32),
    Attribute(u32),
    /// With the number of its datatype. The operands are its exceptions.
    Data(u32),
    /// With the number of a definition.
    Reference(usize),
}

pub(super) struct Expression {
    pub(super) at: Element,
    pub(super) operator: Operator,
    pub(super) operands: Vec<Expression>,
}

#[derive(Default)]
pub(super) struct Definition {
    name: String,
    pub(super) parts: Vec<Expression>,
    pub(super) combine: Option<Operator>,
    has_uncombined_part: bool,
    first_use: Option<Element>,
}

impl Definition {
    pub(super) fn title(&self) -> String {
        title(&self.name)
    }
}

fn title(name: &str) -> String {
    if name == START { "the start of the grammar".to_owned() } else { format!("the pattern {name}") }
}

pub(crate) struct Syntax {
    /// The root elements of all documents, beginning with the main one.
    pub(crate) roots: Vec<Element>,
    pub(super) start: Expression,
    pub(super) definitions: Vec<Definition>,
    pub(super) names: Vec<NameClass>,
    pub(super) datatypes: Vec<Datatype>,
}

impl Syntax {
    pub(crate) fn load(uri: &str, sources: &mut Sources<'_>) -> Result<Self, SchemaError> {
        let mut reader = Reader { sources, state: State::default() };
        let start = reader.document(uri, &Str::new(), Reader::pattern)?;
        let State { roots, definitions, names, datatypes, .. } = reader.state;
        for definition in definitions.iter().filter(|definition| definition.parts.is_empty()) {
            if let Some(at) = &definition.first_use {
                return Err(at.invalid(format!("{} is not defined", definition.title())));
            }
        }
        Ok(Self { roots, start, definitions, names, datatypes })
    }
}

/// A grammar that is being read.
#[derive(Default)]
struct Scope {
    definitions: HashMap<String, usize>,
    /// For each open inclusion, the definitions that it replaces, and whether they have been found.
    overrides: Vec<BTreeMap<String, bool>>,
}

#[derive(Default)]
struct State {
    roots: Vec<Element>,
    definitions: Vec<Definition>,
    names: Vec<NameClass>,
    datatypes: Vec<Datatype>,
    expressions: Expressions,
    scopes: Vec<Scope>,
    open_documents: Vec<String>,
    /// The size of the documents, counted once for each inclusion.
    elements: usize,
    bytes: usize,
}

struct Reader<'a, 'l> {
    sources: &'a mut Sources<'l>,
    state: State,
}

fn defined_name(component: &Markup) -> Result<&str, SchemaError> {
    match component.kind() {
        "start" => Ok(START),
        "define" => component.ncname("name"),
        _ => Err(component.unexpected("<start>, <define> or <div>")),
    }
}

/// The children, with each `div` replaced by its own.
fn components(parent: &Markup) -> Result<Vec<Markup>, SchemaError> {
    let mut all = Vec::new();
    for child in parent.children()? {
        if child.kind() == "div" { all.extend(components(&child)?) } else { all.push(child) }
    }
    Ok(all)
}

fn is_namespace_declaration(name: &QName) -> bool {
    name.uri.trim_end_matches('/') == "http://www.w3.org/2000/xmlns" || name.uri.is_empty() && name.local == "xmlns"
}

impl Reader<'_, '_> {
    fn root(&mut self, uri: &str) -> Result<Element, SchemaError> {
        if let Some(known) = self.state.roots.iter().find(|root| root.uri() == uri) {
            return Ok(known.clone());
        }
        let text = self.sources.text(uri)?;
        let is_xml = text.trim_start_matches('\u{FEFF}').trim_start().starts_with('<');
        let root = if is_xml { self.sources.xml(uri)? } else { compact::parse(uri, text)? };
        self.state.roots.push(root.clone());
        Ok(root)
    }

    fn document<T>(
        &mut self,
        uri: &str,
        namespace: &Str,
        read: impl FnOnce(&mut Self, &Markup) -> Result<T, SchemaError>,
    ) -> Result<T, SchemaError> {
        let root = self.root(uri)?;
        self.state.elements += root.subtree().count();
        self.state.bytes += root.content_bytes().max(self.sources.text(uri)?.len());
        if self.state.elements > GRAMMAR_ELEMENTS_MAX || self.state.bytes > BUNDLE_BYTES_MAX {
            let limit = format!("{GRAMMAR_ELEMENTS_MAX} elements or {} MiB", BUNDLE_BYTES_MAX >> 20);
            return Err(root.error(
                SchemaError::LIMIT,
                format!("the schema expands to more than {limit}; include each document once"),
            ));
        }
        self.state.open_documents.push(uri.to_owned());
        let content = read(self, &Markup::new(root, namespace, &Str::new())?);
        self.state.open_documents.pop();
        content
    }

    /// The URI of the document that an `include` or an `externalRef` names.
    fn target(&mut self, at: &Markup) -> Result<String, SchemaError> {
        let href = at.href()?;
        let uri = self.sources.locate(&at.element, &href)?;
        if self.state.open_documents.contains(&uri) {
            return Err(at.element.invalid(format!("the inclusion of {href} is circular")));
        }
        if self.state.open_documents.len() == SCHEMA_DEPTH_MAX {
            Err(at.element.too_deep("inclusions"))
        } else {
            Ok(uri)
        }
    }

    fn patterns(&mut self, parent: &Markup, children: &[Markup]) -> Result<Vec<Expression>, SchemaError> {
        if children.is_empty() {
            return Err(parent.element.invalid(format!("<{}> needs a pattern, such as <empty/>", parent.kind())));
        }
        children.iter().map(|child| self.pattern(child)).collect()
    }

    fn pattern(&mut self, at: &Markup) -> Result<Expression, SchemaError> {
        let expression = |operator, operands| Expression { at: at.element.clone(), operator, operands };
        let leaf = |operator| at.end(&at.children()?).map(|()| expression(operator, Vec::new()));
        let operator = match at.kind() {
            "group" => Operator::Group,
            "interleave" => Operator::Interleave,
            "choice" => Operator::Choice,
            "optional" => Operator::Optional,
            "zeroOrMore" => Operator::ZeroOrMore,
            "oneOrMore" => Operator::OneOrMore,
            "list" => Operator::List,
            "mixed" => Operator::Mixed,
            "empty" => return leaf(Operator::Empty),
            "text" => return leaf(Operator::Text),
            "notAllowed" => return leaf(Operator::NotAllowed),
            "ref" | "parentRef" => return leaf(self.reference(at, at.ncname("name")?)?),
            "element" | "attribute" => return self.named(at),
            "value" => return Ok(expression(self.add_datatype(Datatype::of_value(at)?), Vec::new())),
            "data" => return self.data(at),
            "externalRef" => {
                at.end(&at.children()?)?;
                let uri = self.target(at)?;
                return self.document(&uri, &at.namespace, Self::pattern);
            }
            "grammar" => {
                self.state.scopes.push(Scope::default());
                self.grammar(at)?;
                let start = self.reference(at, START)?;
                self.state.scopes.pop();
                return Ok(expression(start, Vec::new()));
            }
            _ => return Err(at.unexpected("a pattern")),
        };
        Ok(expression(operator, self.patterns(at, &at.children()?)?))
    }

    fn named(&mut self, at: &Markup) -> Result<Expression, SchemaError> {
        let is_element = at.kind() == "element";
        let children = at.children()?;
        let mut content = &children[..];
        let names = if at.element.attribute("name").is_none()
            && let Some(first) = content.split_off_first()
        {
            NameClass::read(first)?
        } else {
            let has_namespace = is_element || at.element.attribute("ns").is_some();
            NameClass::of_name(
                at,
                at.element.required("name")?,
                if has_namespace { at.namespace.clone() } else { Str::new() },
            )?
        };
        if !is_element && names.representatives().into_iter().any(is_namespace_declaration) {
            return Err(at.element.invalid("namespace declarations are not attributes; remove the pattern"));
        }
        let number = self.state.names.len() as u32;
        self.state.names.push(names);
        let operands = match content {
            _ if is_element => self.patterns(at, content)?,
            [] => vec![Expression { at: at.element.clone(), operator: Operator::Text, operands: Vec::new() }],
            [value, rest @ ..] => vec![at.end(rest).and_then(|()| self.pattern(value))?],
        };
        let operator = if is_element { Operator::Element(number) } else { Operator::Attribute(number) };
        Ok(Expression { at: at.element.clone(), operator, operands })
    }

    fn add_datatype(&mut self, datatype: Datatype) -> Operator {
        self.state.datatypes.push(datatype);
        Operator::Data(self.state.datatypes.len() as u32 - 1)
    }

    fn data(&mut self, at: &Markup) -> Result<Expression, SchemaError> {
        let children = at.children()?;
        let (parameters, rest) = children.split_at(children.iter().take_while(|child| child.kind() == "param").count());
        let datatype = Datatype::of_data(at, parameters, &mut self.state.expressions)?;
        let operands = match rest {
            [except, rest @ ..] if except.kind() == "except" => {
                at.end(rest).and_then(|()| self.patterns(except, &except.children()?))?
            }
            _ => at.end(rest).map(|()| Vec::new())?,
        };
        Ok(Expression { at: at.element.clone(), operator: self.add_datatype(datatype), operands })
    }

    fn definition(&mut self, at: &Markup, name: &str) -> Result<usize, SchemaError> {
        let State { scopes, definitions, .. } = &mut self.state;
        let scope = scopes.iter_mut().nth_back(usize::from(at.kind() == "parentRef"));
        let scope = scope.ok_or_else(|| at.element.invalid(format!("there is no grammar that could define {name}")))?;
        Ok(*scope.definitions.entry(name.to_owned()).or_insert_with(|| {
            definitions.push(Definition { name: name.to_owned(), ..Definition::default() });
            definitions.len() - 1
        }))
    }

    fn reference(&mut self, at: &Markup, name: &str) -> Result<Operator, SchemaError> {
        let number = self.definition(at, name)?;
        self.state.definitions[number].first_use.get_or_insert_with(|| at.element.clone());
        Ok(Operator::Reference(number))
    }

    fn overrides(&mut self) -> &mut Vec<BTreeMap<String, bool>> {
        &mut self.state.scopes.last_mut().expect("components are within a grammar").overrides
    }

    fn grammar(&mut self, at: &Markup) -> Result<(), SchemaError> {
        if at.kind() != "grammar" {
            return Err(at.element.invalid("only a grammar can be included; use an external reference for a pattern"));
        }
        components(at)?
            .iter()
            .try_for_each(|each| if each.kind() == "include" { self.include(each) } else { self.define(each) })
    }

    fn include(&mut self, at: &Markup) -> Result<(), SchemaError> {
        let own = components(at)?;
        let replaced =
            own.iter().map(|each| Ok((defined_name(each)?.to_owned(), false))).collect::<Result<_, SchemaError>>()?;
        self.overrides().push(replaced);
        let uri = self.target(at)?;
        self.document(&uri, &at.namespace, Self::grammar)?;
        if let Some((name, _)) = self.overrides().pop().into_iter().flatten().find(|(_, is_found)| !is_found) {
            return Err(at
                .element
                .invalid(format!("{} replaces nothing in {uri}; define it outside the inclusion", title(&name))));
        }
        own.iter().try_for_each(|each| self.define(each))
    }

    fn define(&mut self, at: &Markup) -> Result<(), SchemaError> {
        let name = defined_name(at)?;
        if let Some(is_found) = self.overrides().iter_mut().rev().find_map(|replaced| replaced.get_mut(name)) {
            *is_found = true;
            return Ok(());
        }
        let children = at.children()?;
        let operands = self.patterns(at, &children)?;
        if name == START {
            at.end(&children[1..])?;
        }
        let number = self.definition(at, name)?;
        let definition = &mut self.state.definitions[number];
        definition.parts.push(Expression { at: at.element.clone(), operator: Operator::Group, operands });
        let combine = match at.element.attribute("combine").map(str::trim_ascii) {
            Some("choice") => Operator::Choice,
            Some("interleave") => Operator::Interleave,
            Some(_) => return Err(at.element.invalid("combine must be choice or interleave")),
            None if std::mem::replace(&mut definition.has_uncombined_part, true) => {
                return Err(at
                    .element
                    .invalid(format!("{} is defined twice; combine the definitions, or remove one", title(name))));
            }
            None => return Ok(()),
        };
        if *definition.combine.get_or_insert(combine) != combine {
            return Err(at
                .element
                .invalid(format!("{} is combined both by choice and by interleave; use one", title(name))));
        }
        Ok(())
    }
}
