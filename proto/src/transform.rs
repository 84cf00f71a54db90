//! An XSLT transformation of a stored document as an ordinary query, for the HTTP API and the command line.

use crate::v1::{QueryOptions, ResultItem, TypedValue, Variable};

/// The text is the same for every transformation, so that a node compiles it once.
pub const QUERY: &str = include_str!("transform.xq");

/// The URI that stands for the caller's output directory. Nothing is read or written there.
pub const OUTPUT_ROOT: &str = "file:///output/";

/// The query returns this many strings for each result.
const ITEMS_PER_RESULT: usize = 6;

/// A message has the form of a result with this output method.
const MESSAGE_METHOD: &str = "#message";

/// How the URIs begin that mean nothing outside a transformation.
const INTERNAL_URIS: [&str; 2] = ["phoenixmldb:///", OUTPUT_ROOT];

/// How much of such a URI a warning shows: enough to find it in the result.
const SHOWN_URI_CHARACTERS_MAX: usize = 100;

/// Results of one transformation. The default limit on items would be too low for a book with a file per section.
const RESULTS_MAX: usize = 100_000;

/// The inputs of [`QUERY`].
#[derive(Clone, Copy, Debug)]
pub struct Transformation<'a> {
    /// The document to transform, as `container/name`.
    pub source: &'a str,
    /// The stylesheet, as `container/name`.
    pub stylesheet: &'a str,
    /// Stylesheet parameters, named `local` or `Q{uri}local`. The values of a repeated name form a sequence.
    pub parameters: &'a [Variable],
    /// The directory of the principal result below [`OUTPUT_ROOT`]: empty, or with a final slash.
    pub directory: &'a str,
    /// Whether the text of secondary results is wanted. Otherwise it is empty.
    pub with_secondary: bool,
}

fn variable(name: &str, type_name: &str, values: impl IntoIterator<Item = impl ToString>) -> Variable {
    let values = values.into_iter().map(|value| TypedValue { r#type: type_name.to_owned(), value: value.to_string() });
    Variable { name: name.to_owned(), values: values.collect() }
}

/// The namespace and the local part of a parameter's name.
#[must_use]
pub fn split_name(name: &str) -> (&str, &str) {
    name.strip_prefix("Q{").and_then(|rest| rest.split_once('}')).unwrap_or(("", name))
}

impl Transformation<'_> {
    /// The external variables of the query.
    #[must_use]
    pub fn variables(&self) -> Vec<Variable> {
        let names = || self.parameters.iter().map(|parameter| split_name(&parameter.name));
        let ends = self.parameters.iter().scan(0, |end, parameter| {
            *end += parameter.values.len();
            Some(*end)
        });
        let values = self.parameters.iter().flat_map(|parameter| parameter.values.clone()).collect();
        vec![
            variable("source", "xs:string", [self.source]),
            variable("stylesheet", "xs:string", [self.stylesheet]),
            variable("output-root", "xs:string", [OUTPUT_ROOT]),
            variable("directory", "xs:string", [self.directory]),
            variable("with-secondary", "xs:boolean", [self.with_secondary]),
            variable("namespaces", "xs:string", names().map(|(namespace, _)| namespace)),
            variable("names", "xs:string", names().map(|(_, local)| local)),
            variable("ends", "xs:integer", ends),
            Variable { name: "values".to_owned(), values },
        ]
    }
}

/// The options that the query needs. Callers add the consistency and the timestamp.
#[must_use]
pub fn options() -> QueryOptions {
    let max_results = (RESULTS_MAX * ITEMS_PER_RESULT) as u64;
    QueryOptions { method: "text".to_owned(), max_results, ..QueryOptions::default() }
}

/// One serialized result of a transformation.
#[derive(Clone, Debug, Default)]
pub struct ResultDocument {
    /// The absolute URI of a secondary result; `None` for the principal result.
    pub uri: Option<String>,
    /// The output method, such as `html`.
    pub method: String,
    /// As the stylesheet declares it, so it may be invalid.
    pub media_type: String,
    /// The encoding in which the text is to be written.
    pub encoding: String,
    /// Whether the stylesheet asks for a byte order mark.
    pub byte_order_mark: bool,
    /// It has only characters that the encoding can represent.
    pub text: String,
}

/// Groups the items that the query has returned. A stylesheet with secondary results may have no principal one.
#[must_use]
pub fn results(items: Vec<ResultItem>) -> Vec<ResultDocument> {
    let mut texts = items.into_iter().map(|item| item.text);
    let next = || {
        Some(ResultDocument {
            uri: Some(texts.next()?).filter(|uri| !uri.is_empty()),
            method: texts.next()?,
            media_type: texts.next()?,
            encoding: texts.next()?,
            byte_order_mark: matches!(texts.next()?.as_str(), "true" | "yes"),
            text: texts.next()?,
        })
    };
    std::iter::from_fn(next).filter(|result| result.method != MESSAGE_METHOD).collect()
}

/// Many stylesheets make only `file:` URIs relative, and take any other for a web address.
fn dead_link(text: &str) -> Option<String> {
    let start = INTERNAL_URIS.into_iter().find_map(|prefix| text.find(prefix))?;
    let uri = text[start..].chars().take_while(|it| !it.is_whitespace() && !"\"'<>)}".contains(*it));
    let uri: String = uri.take(SHOWN_URI_CHARACTERS_MAX).collect();
    Some(format!(
        "the result contains {uri}, which other programs cannot open; if it is a link, set the stylesheet's base URI \
         parameter, such as mediaobject-input-base-uri in DocBook xslTNG"
    ))
}

/// What the caller should see besides the [`results`]: the first link that cannot work, and the stylesheet's messages.
#[must_use]
pub fn warnings(items: &[ResultItem]) -> Vec<String> {
    let mut link = None;
    let mut messages = Vec::new();
    for [_, method, .., content] in items.as_chunks::<ITEMS_PER_RESULT>().0 {
        if method.text == MESSAGE_METHOD {
            messages.push(content.text.clone());
        } else if link.is_none() {
            link = dead_link(&content.text);
        }
    }
    link.into_iter().chain(messages).collect()
}
