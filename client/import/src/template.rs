//! `--name '{/order/@id}.xml'`: names from the content of the documents.
//!
//! Element names are read as in `--split`: a prefix means what it means in the document, and a name without one matches
//! any namespace, unless the document has that name in no namespace.

use crate::position::Origin;
use crate::source::malformed;
use phoenixmldb_xdm::atomic::Moment;
use phoenixmldb_xdm::json::parse_document;
use phoenixmldb_xdm::{Error, ErrorCode, Item, Node, NodeKind, ParseOptions, Str, Tree};
use phoenixmldb_xquery::{DynamicContext, NoResolver, Options, Query, StaticContext};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, PoisonError};

const UNBOUND_PREFIX: ErrorCode = ErrorCode("XPST0081");

enum Part {
    Text(String),
    Value(Expression),
}

/// An XQuery expression in braces.
struct Expression {
    text: String,
    /// As compiled for the previous document. The next one usually has the same names.
    compiled: Mutex<Option<(Names, Arc<Query>)>>,
}

/// What the names in an expression mean in one document.
#[derive(PartialEq, Eq, Default)]
struct Names {
    prefixes: BTreeMap<Str, Str>,
    /// Local names of elements that occur only in namespaces.
    in_namespaces: BTreeSet<Str>,
}

impl Names {
    fn of(tree: &Tree, expression: &str) -> Self {
        let mut names = Self::default();
        let mut in_no_namespace = BTreeSet::new();
        for pre in 0..tree.len() {
            let kind = tree.kind(pre);
            if !matches!(kind, NodeKind::Element | NodeKind::Attribute) {
                continue;
            }
            let Some(name) = tree.names().get(tree.name_id(pre)) else { continue };
            if !name.prefix.is_empty() && expression.contains(name.prefix.as_str()) {
                names.prefixes.entry(name.prefix.clone()).or_insert_with(|| name.uri.clone());
            }
            if kind == NodeKind::Element && expression.contains(name.local.as_str()) {
                let set = if name.uri.is_empty() { &mut in_no_namespace } else { &mut names.in_namespaces };
                set.insert(name.local.clone());
            }
        }
        names.in_namespaces.retain(|local| !in_no_namespace.contains(local));
        names
    }

    fn compile(&self, expression: &str) -> Result<Query, Box<Error>> {
        // A document must not redefine the prefixes of the built-in functions and types.
        let predeclared = StaticContext::new(&Options::default()).namespaces;
        let own = self.prefixes.iter().filter(|(prefix, _)| !predeclared.contains_key(*prefix));
        let options = Options {
            namespaces: own.map(|(prefix, uri)| (prefix.clone(), uri.clone())).collect(),
            any_namespace_names: self.in_namespaces.iter().cloned().collect(),
            ..Options::default()
        };
        Query::compile(expression, &options, &NoResolver)
    }
}

impl Expression {
    fn compiled_for(&self, tree: &Tree) -> Result<Arc<Query>, Box<Error>> {
        let names = Names::of(tree, &self.text);
        let mut compiled = self.compiled.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some((_, query)) = compiled.as_ref().filter(|(known, _)| *known == names) {
            return Ok(query.clone());
        }
        let query = Arc::new(names.compile(&self.text)?);
        *compiled = Some((names, query.clone()));
        Ok(query)
    }
}

/// A pattern for document names, with XQuery in braces: `{/order/@id}.xml`.
pub struct Template {
    parts: Vec<Part>,
    now: Moment,
}

/// The length of the expression that a text begins with, up to the brace that closes it.
fn expression(text: &str) -> Option<usize> {
    let (mut depth, mut quote) = (0, None);
    for (at, c) in text.char_indices() {
        match (quote, c) {
            (Some(open), c) if open == c => quote = None,
            (Some(_), _) => {}
            (None, '"' | '\'') => quote = Some(c),
            (None, '{') => depth += 1,
            (None, '}') if depth == 0 => return Some(at),
            (None, '}') => depth -= 1,
            (None, _) => {}
        }
    }
    None
}

impl Template {
    /// Error: a brace is not closed, or an expression is no XQuery.
    pub fn parse(text: &str, now: Moment) -> Result<Self, String> {
        let (mut parts, mut rest) = (Vec::new(), text);
        while let Some((before, behind)) = rest.split_once('{') {
            let end = expression(behind).ok_or("a { is not closed")?;
            let value = &behind[..end];
            // The documents may bind a prefix.
            if let Some(error) = Names::default().compile(value).err().filter(|error| !error.is(UNBOUND_PREFIX)) {
                return Err(format!("{{{value}}}: {}", error.message));
            }
            let value = Expression { text: value.to_owned(), compiled: Mutex::default() };
            parts.extend([Part::Text(before.to_owned()), Part::Value(value)]);
            rest = &behind[end + 1..];
        }
        parts.push(Part::Text(rest.to_owned()));
        Ok(Self { parts, now })
    }

    /// The name of a document. Errors: it is not well-formed, or an expression does not have exactly one value in it.
    pub(crate) fn name(&self, content: &[u8], origin: Option<Origin>) -> Result<String, String> {
        let mut context = DynamicContext::new(self.now, Arc::new(NoResolver));
        let mut parsed: Option<Arc<Tree>> = None;
        let mut name = String::new();
        for part in &self.parts {
            match part {
                Part::Text(text) => name.push_str(text),
                Part::Value(expression) => {
                    let tree = match parsed.take() {
                        Some(tree) => tree,
                        None => parse_document(content, &ParseOptions::default())
                            .map_err(|error| malformed(content, origin, &error))?,
                    };
                    context.context_item = Some(Item::Node(Node::root_of(&tree)));
                    let text = &expression.text;
                    let query = expression.compiled_for(&tree);
                    let query = query.map_err(|error| format!("{{{text}}}: {}", error.message))?;
                    parsed = Some(tree);
                    let wrong = |why: String| format!("{{{text}}} {why}, but a name requires exactly one value");
                    let found = query.run(&context).map_err(|error| wrong(format!("failed: {}", error.message)))?;
                    let values: Result<Vec<_>, _> = found.iter().map(|item| item.string_value()).collect();
                    let values = values.map_err(|error| wrong(format!("failed: {}", error.message)))?;
                    match values.as_slice() {
                        [value] if !value.trim().is_empty() => name.push_str(value.trim()),
                        [] => return Err(wrong("matches nothing".to_owned())),
                        [_] => return Err(wrong("is empty".to_owned())),
                        [..] => return Err(wrong(format!("has {} values", values.len()))),
                    }
                }
            }
        }
        Ok(name)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn name(template: &str, content: &str) -> Result<String, String> {
        Template::parse(template, Moment::DEFAULT)?.name(content.as_bytes(), None)
    }

    #[test]
    fn element_names_are_read_as_in_a_split_path() {
        let record = "<mods xmlns='urn:m' xmlns:dc='urn:dc' dc:n='7'><id>m1</id><dc:title>t</dc:title></mods>";
        for (template, expected) in [
            ("{/mods/id}", "m1"),
            ("{concat(/mods/id, '-', //title)}", "m1-t"),
            ("{/*:mods/Q{urn:m}id}", "m1"),
            ("{/mods/dc:title}{/mods/@dc:n}", "t7"),
        ] {
            assert_eq!(name(template, record).unwrap(), expected);
        }
        assert!(name("{/Q{}mods/id}", record).unwrap_err().contains("matches nothing"));
        assert!(name("{/tei:mods}", record).unwrap_err().contains("not bound"));
        assert_eq!(name("{/a/id}", "<a xmlns:p='u'><p:id>1</p:id><id>2</id></a>").unwrap(), "2");

        let template = Template::parse("{/p:a/id}", Moment::DEFAULT).unwrap();
        assert_eq!(template.name(b"<p:a xmlns:p='u'><id>1</id></p:a>", None).unwrap(), "1");
        assert_eq!(template.name(b"<p:a xmlns:p='v'><p:id>2</p:id></p:a>", None).unwrap(), "2");
    }

    #[test]
    fn names_come_from_the_content() {
        let order = r#"<order id="o1"><date> 2026-05-01 </date><n>1</n><n>2</n></order>"#;
        assert_eq!(name("{/order/@id}.xml", order).unwrap(), "o1.xml");
        assert_eq!(name("{year-from-date(/order/date)}/{/order/@id}", order).unwrap(), "2026/o1");
        assert_eq!(name(r#"{map {"}": "a"}("}")}"#, order).unwrap(), "a");
        assert_eq!(name("{/map/id}.json", r#"{"id": 7}"#).unwrap(), "7.json");
        assert_eq!(name("o1.xml", "<a").unwrap(), "o1.xml");
        for (template, content, why) in [
            ("{/order/@no}.xml", order, "{/order/@no} matches nothing"),
            ("{/order/n}.xml", order, "has 2 values"),
            ("{''}", order, "is empty"),
            ("{/order/@id", order, "not closed"),
            ("{/order/}.xml", order, "{/order/}: "),
            ("{/a/@id}.xml", "<a", "line 1"),
        ] {
            let error = name(template, content).unwrap_err();
            assert!(error.contains(why), "{template}: {error}");
        }
    }
}
