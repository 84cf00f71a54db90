//! Translates the compact syntax to the XML syntax, whose elements keep the lines of their source.

use super::NAMESPACE;
use super::datatypes::XSD_LIBRARY;
use super::tokens::Token::{self, End, Identifier, Keyword, Literal, Prefixed, Symbol};
use super::tokens::{literal_value, tokenize, unescape};
use crate::element::Element;
use crate::error::SchemaError;
use crate::limits::{BUNDLE_BYTES_MAX, COMPACT_PREFIXES_MAX, INHERITED_URI_BYTES_MAX, SCHEMA_DEPTH_MAX};
use phoenixmldb_xdm::names::XML_NAMESPACE;
use phoenixmldb_xdm::{EventSink, QName, SinkError, Str, TreeBuilder};
use std::collections::{BTreeMap, HashSet};
use std::fmt::Display;

type Parsed<T> = Result<T, SchemaError>;

/// `None` is the namespace that the file inherits.
type Namespace = Option<Str>;

/// An element of the result.
struct Tag {
    name: QName,
    line: u32,
    attributes: Vec<(QName, Str)>,
    /// The text before its children, and the text behind its end.
    text: String,
    tail: String,
    children: Vec<Tag>,
}

impl Tag {
    fn with(mut self, name: &str, value: Option<impl Into<Str>>) -> Self {
        self.attributes.extend(value.map(|value| (QName::local(name), value.into())));
        self
    }

    fn around(mut self, children: impl IntoIterator<Item = Self>) -> Self {
        self.children.extend(children);
        self
    }

    /// A long namespace is repeated for each name in it.
    fn attribute_bytes(&self) -> usize {
        self.attributes
            .iter()
            .map(|(_, value)| value.len())
            .chain(self.children.iter().map(Self::attribute_bytes))
            .sum()
    }

    fn send(
        &self,
        namespaces: &[(&str, &str)],
        builder: &mut TreeBuilder,
        lines: &mut Vec<u32>,
    ) -> Result<(), SinkError> {
        lines.push(self.line);
        builder.start_element(&self.name)?;
        namespaces.iter().try_for_each(|(prefix, uri)| builder.namespace(prefix, uri))?;
        self.attributes.iter().try_for_each(|(name, value)| builder.attribute(name, value, false))?;
        builder.text(&self.text)?;
        for child in &self.children {
            child.send(&[], builder, lines)?;
            builder.text(&child.tail)?;
        }
        builder.end_element()
    }
}

struct Parser<'t> {
    uri: &'t str,
    tokens: &'t [(Token<'t>, u32)],
    depth: usize,
    structure_namespace: Str,
    /// The default namespace has the empty prefix.
    namespaces: BTreeMap<&'t str, Namespace>,
    libraries: BTreeMap<&'t str, Str>,
    /// They may have Schematron rules, whose place does not matter.
    annotations: Vec<Tag>,
}

pub(super) fn parse(uri: &str, text: &str) -> Parsed<Element> {
    let text = unescape(uri, text)?;
    let mut parser = Parser {
        uri,
        tokens: &tokenize(uri, &text)?,
        depth: 0,
        structure_namespace: NAMESPACE.into(),
        namespaces: [("", None), ("xml", Some(XML_NAMESPACE.into()))].into(),
        libraries: [("xsd", XSD_LIBRARY.into())].into(),
        annotations: Vec::new(),
    };
    let root = parser.file()?;
    let too_large = |message: String| SchemaError::new(uri, None, SchemaError::LIMIT, message);
    if root.attribute_bytes() > BUNDLE_BYTES_MAX {
        return Err(too_large(format!("the schema expands to more than {} MiB", BUNDLE_BYTES_MAX >> 20)));
    }
    let bound = parser.namespaces.iter().filter_map(|(prefix, uri)| Some((*prefix, uri.as_deref()?)));
    let declared = Vec::from_iter(bound.filter(|(prefix, uri)| !matches!(*prefix, "" | "xml") && !uri.is_empty()));
    let mut builder = TreeBuilder::new(Some(uri.into()));
    let mut lines = Vec::new();
    let sent = builder.start_document().and_then(|()| root.send(&declared, &mut builder, &mut lines));
    sent.and_then(|()| builder.end_document()).map_err(|error| too_large(error.to_string()))?;
    Element::root_of(&builder.finish(), |element| lines.get(element).copied())
}

impl<'t> Parser<'t> {
    fn peek(&self, ahead: usize) -> Token<'t> {
        self.tokens.get(ahead).map_or(End, |(token, _)| *token)
    }

    fn advance(&mut self) {
        self.tokens = &self.tokens[usize::from(self.tokens.len() > 1)..];
    }

    fn eat(&mut self, token: Token<'_>) -> bool {
        let is_next = self.peek(0) == token;
        if is_next {
            self.advance();
        }
        is_next
    }

    fn error(&self, message: impl Display) -> SchemaError {
        SchemaError::new(self.uri, Some(self.tokens[0].1), SchemaError::MALFORMED, message)
    }

    fn limit(&self, message: String) -> SchemaError {
        SchemaError { code: SchemaError::LIMIT.to_owned(), ..self.error(message) }
    }

    fn expected(&self, what: impl Display) -> SchemaError {
        self.error(format!("expected {what}, but found {}", self.peek(0)))
    }

    fn require(&mut self, token: Token<'_>) -> Parsed<()> {
        if self.eat(token) { Ok(()) } else { Err(self.expected(token)) }
    }

    fn between<T>(&mut self, brackets: &str, content: impl FnOnce(&mut Self) -> Parsed<T>) -> Parsed<T> {
        if self.depth == SCHEMA_DEPTH_MAX {
            return Err(self.limit(format!("brackets are nested more than {SCHEMA_DEPTH_MAX} levels deep")));
        }
        self.require(Symbol(&brackets[..1]))?;
        self.depth += 1;
        let content = content(self)?;
        self.depth -= 1;
        self.require(Symbol(&brackets[1..])).map(|()| content)
    }

    fn tag(&self, local: &str) -> Tag {
        Tag {
            name: QName::new(Str::new(), self.structure_namespace.clone(), local),
            line: self.tokens[0].1,
            attributes: Vec::new(),
            text: String::new(),
            tail: String::new(),
            children: Vec::new(),
        }
    }

    /// The element for the next token, which it takes.
    fn take_as(&mut self, local: &str) -> Tag {
        let tag = self.tag(local);
        self.advance();
        tag
    }

    fn word(&mut self) -> Parsed<&'t str> {
        let (Identifier(word) | Keyword(word)) = self.peek(0) else { return Err(self.expected("a name")) };
        self.advance();
        Ok(word)
    }

    fn literal(&mut self) -> Parsed<String> {
        let mut value = String::new();
        loop {
            let Literal(part) = self.peek(0) else { return Err(self.expected("a string")) };
            value.push_str(&literal_value(part));
            self.advance();
            if !self.eat(Symbol("~")) {
                return Ok(value);
            }
        }
    }

    fn namespace(&self, prefix: &str) -> Parsed<Namespace> {
        let undeclared = || self.error(format!("the prefix {prefix} is not declared; add: namespace {prefix} = \"…\""));
        self.namespaces.get(prefix).cloned().ok_or_else(undeclared)
    }

    fn file(&mut self) -> Parsed<Tag> {
        self.declarations()?;
        self.leading_annotations()?;
        let is_grammar = matches!(self.peek(0), End | Keyword("start" | "div" | "include"))
            || matches!(self.peek(1), Symbol("=" | "|=" | "&=" | "["));
        let mut root = if is_grammar { self.tag("grammar").around(self.components()?) } else { self.pattern()? };
        self.require(End)?;
        if root.name.local != "grammar" {
            root = Tag { line: root.line, ..self.tag("group") }.around([root]);
        }
        Ok(root.around(self.annotations.drain(..)))
    }

    fn declarations(&mut self) -> Parsed<()> {
        let mut declared = HashSet::new();
        while let Keyword(kind @ ("namespace" | "default" | "datatypes")) = self.peek(0) {
            self.advance();
            let mut prefixes = Vec::new();
            if kind == "default" {
                self.require(Keyword("namespace"))?;
                prefixes.push("");
            }
            if prefixes.is_empty() || self.peek(0) != Symbol("=") {
                prefixes.push(self.word()?);
            }
            if !prefixes.iter().all(|prefix| declared.insert((kind == "datatypes", *prefix))) {
                return Err(self.error("the prefix or the default namespace is declared twice; remove one declaration"));
            }
            let reserved =
                self.error(format!("the prefixes xml and xmlns and the namespace {XML_NAMESPACE} cannot be rebound"));
            self.require(Symbol("="))?;
            if kind == "datatypes" {
                let library = self.literal()?;
                self.libraries.insert(prefixes[0], library.into());
                continue;
            }
            let uri: Namespace = if self.eat(Keyword("inherit")) { None } else { Some(self.literal()?.into()) };
            if prefixes.contains(&"xmlns") || prefixes.contains(&"xml") != (uri.as_deref() == Some(XML_NAMESPACE)) {
                return Err(reserved);
            }
            if declared.len() > COMPACT_PREFIXES_MAX
                || uri.as_ref().is_some_and(|uri| uri.len() > INHERITED_URI_BYTES_MAX)
            {
                return Err(self.limit(format!(
                    "a file can declare {COMPACT_PREFIXES_MAX} namespaces of {INHERITED_URI_BYTES_MAX} bytes each"
                )));
            }
            self.namespaces.extend(prefixes.into_iter().map(|prefix| (prefix, uri.clone())));
        }
        Ok(())
    }

    fn components(&mut self) -> Parsed<Vec<Tag>> {
        let mut components = Vec::new();
        while !matches!(self.peek(0), End | Symbol("}")) {
            self.leading_annotations()?;
            let component = match self.peek(0) {
                _ if self.peek(1) == Symbol("[") => {
                    self.annotation()?;
                    continue;
                }
                Keyword("div") => self.take_as("div").around(self.between("{}", Self::components)?),
                Keyword("include") => {
                    let include = self.reference("include")?;
                    if self.peek(0) == Symbol("{") {
                        include.around(self.between("{}", Self::components)?)
                    } else {
                        include
                    }
                }
                Keyword("start") => self.definition("start")?,
                Identifier(name) => self.definition("define")?.with("name", Some(name)),
                _ => return Err(self.expected("a definition")),
            };
            components.push(component);
        }
        Ok(components)
    }

    fn definition(&mut self, local: &str) -> Parsed<Tag> {
        let tag = self.take_as(local);
        let combine = match self.peek(0) {
            Symbol("=") => None,
            Symbol("|=") => Some("choice"),
            Symbol("&=") => Some("interleave"),
            _ => return Err(self.expected("'=', '|=' or '&='")),
        };
        self.advance();
        Ok(tag.with("combine", combine).around([self.pattern()?]))
    }

    fn reference(&mut self, local: &str) -> Parsed<Tag> {
        let tag = self.take_as(local).with("href", Some(self.literal()?));
        let prefix =
            if self.eat(Keyword("inherit")) { self.require(Symbol("=")).and_then(|()| self.word())? } else { "" };
        Ok(tag.with("ns", self.namespace(prefix)?))
    }

    fn pattern(&mut self) -> Parsed<Tag> {
        let first = self.particle()?;
        let operator = self.peek(0);
        let local = match operator {
            Symbol(",") => "group",
            Symbol("&") => "interleave",
            Symbol("|") => "choice",
            _ => return Ok(first),
        };
        let mut tag = self.tag(local).around([first]);
        while self.eat(operator) {
            tag.children.push(self.particle()?);
        }
        if let other @ Symbol("," | "&" | "|") = self.peek(0) {
            return Err(self.error(format!("{operator} and {other} have no precedence; add parentheses")));
        }
        Ok(tag)
    }

    fn particle(&mut self) -> Parsed<Tag> {
        let mut tag = self.primary()?;
        if tag.name.local == "data" && self.peek(0) == Symbol("-") {
            tag.children.push(self.take_as("except").around([self.primary()?]));
        }
        let repetition = match self.peek(0) {
            Symbol("?") => "optional",
            Symbol("*") => "zeroOrMore",
            Symbol("+") => "oneOrMore",
            _ => return Ok(tag),
        };
        let tag = self.take_as(repetition).around([tag]);
        self.following_annotations().map(|()| tag)
    }

    fn primary(&mut self) -> Parsed<Tag> {
        self.leading_annotations()?;
        let tag = match self.peek(0) {
            Keyword(kind @ ("element" | "attribute")) => {
                self.take_as(kind).around([self.name_class(kind == "element")?, self.between("{}", Self::pattern)?])
            }
            Keyword(kind @ ("list" | "mixed")) => self.take_as(kind).around([self.between("{}", Self::pattern)?]),
            Keyword(kind @ ("empty" | "text" | "notAllowed")) => self.take_as(kind),
            Keyword("grammar") => self.take_as("grammar").around(self.between("{}", Self::components)?),
            Keyword("external") => self.reference("externalRef")?,
            Keyword("parent") => self.take_as("parentRef").with("name", Some(self.word()?)),
            Keyword(name @ ("string" | "token")) => self.datatype(Str::new(), name)?,
            Prefixed(prefix, name) => {
                let undeclared = || self.error(format!("the datatype prefix {prefix} is not declared; use xsd"));
                self.datatype(self.libraries.get(prefix).cloned().ok_or_else(undeclared)?, name)?
            }
            Identifier(name) => self.take_as("ref").with("name", Some(name)),
            Literal(_) => self.with_literal(self.tag("value"))?,
            Symbol("(") => self.between("()", Self::pattern)?,
            _ => return Err(self.expected("a pattern")),
        };
        self.following_annotations().map(|()| tag)
    }

    fn with_literal(&mut self, tag: Tag) -> Parsed<Tag> {
        Ok(Tag { text: self.literal()?, ..tag })
    }

    fn datatype(&mut self, library: Str, name: &str) -> Parsed<Tag> {
        let tag = self.take_as(if matches!(self.peek(1), Literal(_)) { "value" } else { "data" });
        let mut tag = tag.with("datatypeLibrary", Some(library)).with("type", Some(name));
        match self.peek(0) {
            Literal(_) => self.with_literal(tag.with("ns", self.namespace("")?)),
            Symbol("{") => self.between("{}", |parser| {
                while parser.peek(0) != Symbol("}") {
                    parser.leading_annotations()?;
                    let parameter = parser.tag("param").with("name", Some(parser.word()?));
                    parser.require(Symbol("="))?;
                    tag.children.push(parser.with_literal(parameter)?);
                }
                Ok(tag)
            }),
            _ => Ok(tag),
        }
    }

    fn name_class(&mut self, is_element: bool) -> Parsed<Tag> {
        let mut choice = self.tag("choice");
        loop {
            let mut tag = self.simple_name_class(is_element)?;
            if self.peek(0) == Symbol("-") {
                tag.children.push(self.take_as("except").around([self.simple_name_class(is_element)?]));
            }
            if !self.eat(Symbol("|")) {
                return Ok(if choice.children.is_empty() { tag } else { choice.around([tag]) });
            }
            choice.children.push(tag);
        }
    }

    fn simple_name_class(&mut self, is_element: bool) -> Parsed<Tag> {
        self.leading_annotations()?;
        let namespace = match self.peek(0) {
            Prefixed(prefix, _) => self.namespace(prefix)?,
            _ if is_element => self.namespace("")?,
            _ => Some(Str::new()),
        };
        let tag = match self.peek(0) {
            Symbol("*") => self.take_as("anyName"),
            Symbol("(") => self.between("()", |parser| parser.name_class(is_element))?,
            Prefixed(_, "*") => self.take_as("nsName").with("ns", namespace),
            Prefixed(_, local) | Identifier(local) | Keyword(local) => {
                Tag { text: local.to_owned(), ..self.take_as("name") }.with("ns", namespace)
            }
            _ => return Err(self.expected("a name")),
        };
        self.following_annotations().map(|()| tag)
    }

    fn leading_annotations(&mut self) -> Parsed<()> {
        if self.peek(0) != Symbol("[") {
            return Ok(());
        }
        self.between("[]", |parser| {
            parser.foreign_attributes()?;
            while parser.peek(0) != Symbol("]") {
                parser.annotation()?;
            }
            Ok(())
        })
    }

    fn following_annotations(&mut self) -> Parsed<()> {
        while self.eat(Symbol(">>")) {
            self.annotation()?;
        }
        Ok(())
    }

    fn annotation(&mut self) -> Parsed<()> {
        let element = self.foreign_element()?;
        if element.name.uri == NAMESPACE {
            return Err(self.error("an annotation cannot be in the namespace of RELAX NG"));
        }
        self.annotations.push(element);
        Ok(())
    }

    fn foreign_name(&mut self) -> Parsed<QName> {
        let Prefixed(prefix, local) = self.peek(0) else { return self.word().map(QName::local) };
        let uri = self
            .namespace(prefix)?
            .filter(|_| local != "*")
            .ok_or_else(|| self.expected("a name in a known namespace"))?;
        self.advance();
        Ok(QName::new(if uri.is_empty() { "" } else { prefix }, uri, local))
    }

    fn foreign_attributes(&mut self) -> Parsed<Vec<(QName, Str)>> {
        let mut attributes = Vec::new();
        let mut names = HashSet::new();
        while self.peek(1) == Symbol("=") {
            let name = self.foreign_name()?;
            if !names.insert(name.clone()) {
                return Err(self.error(format!("the attribute {} is repeated; remove one", name.lexical())));
            }
            self.advance();
            attributes.push((name, self.literal()?.into()));
        }
        Ok(attributes)
    }

    fn foreign_element(&mut self) -> Parsed<Tag> {
        let mut tag = Tag { name: self.foreign_name()?, ..self.tag("") };
        self.between("[]", |parser| {
            tag.attributes = parser.foreign_attributes()?;
            loop {
                match parser.peek(0) {
                    Symbol("]") => return Ok(tag),
                    Literal(_) => tag
                        .children
                        .last_mut()
                        .map_or(&mut tag.text, |last| &mut last.tail)
                        .push_str(&parser.literal()?),
                    _ => tag.children.push(parser.foreign_element()?),
                }
            }
        })
    }
}
