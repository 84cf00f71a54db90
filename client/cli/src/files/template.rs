//! `--name '{/order/@id}.xml'`: names from the content of the documents.

use phoenixmldb_xdm::atomic::Moment;
use phoenixmldb_xdm::json::parse_document;
use phoenixmldb_xdm::{Item, Node, ParseOptions};
use phoenixmldb_xquery::{DynamicContext, NoResolver, Options, Query};
use std::sync::Arc;

enum Part {
    Text(String),
    /// An XQuery expression in braces, as it was written and compiled.
    Value(String, Query),
}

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
            let query = Query::compile(value, &Options::default(), &NoResolver);
            let query = query.map_err(|error| format!("{{{value}}}: {}", error.message))?;
            parts.extend([Part::Text(before.to_owned()), Part::Value(value.to_owned(), query)]);
            rest = &behind[end + 1..];
        }
        parts.push(Part::Text(rest.to_owned()));
        Ok(Self { parts, now })
    }

    /// The name of a document. Errors: it is not well-formed, or an expression does not have exactly one value in it.
    pub fn name(&self, content: &[u8]) -> Result<String, String> {
        let mut context = DynamicContext::new(self.now, Arc::new(NoResolver));
        if self.parts.iter().any(|part| matches!(part, Part::Value(..))) {
            let tree = parse_document(content, &ParseOptions::default()).map_err(|error| error.to_string())?;
            context.context_item = Some(Item::Node(Node::root_of(&tree)));
        }
        let mut name = String::new();
        for part in &self.parts {
            match part {
                Part::Text(text) => name.push_str(text),
                Part::Value(text, query) => {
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
        Template::parse(template, Moment::DEFAULT)?.name(content.as_bytes())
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
