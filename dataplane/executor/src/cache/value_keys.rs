//! Turns the values in documents, and those that conditions accept, into keys that sort as the values do.
//!
//! | first byte | rest | matches |
//! |---|---|---|
//! | 0 | nothing: the values are too many or unknown | every condition |
//! | 1 | nothing: a value is not of the type, so comparing it is an error | every condition on numbers |
//! | 2 | a number, date or boolean | its range |
//! | 3 | a text, token or word; of a long one the beginning and a hash | its range |

use super::container::HeapSize;
use crate::key_ranges::KeyRanges;
use crate::limits::{CACHED_TEXT_BYTES_MAX, CACHED_VALUES_PER_DOCUMENT_MAX};
use phoenixmldb_xdm::atomic::json_number;
use phoenixmldb_xdm::json_escapes::Unescaper;
use phoenixmldb_xdm::json_values::{JsonValue, JsonValues};
use phoenixmldb_xdm::names::is_xml_id;
use phoenixmldb_xdm::{EventSink, QName, SinkError, ValueRange};
use phoenixmldb_xquery::distribute::index_predicates::Condition;
use phoenixmldb_xquery::distribute::typed_values::{ANY_ELEMENT, ComparedAs, number_of, tokens};
use phoenixmldb_xquery::fulltext::Markup;
use phoenixmldb_xquery::fulltext::words::{Form, words};
use std::borrow::Cow;
use std::collections::BTreeSet;
use std::hash::{Hash, Hasher};
use xxhash_rust::xxh3::xxh3_64;

const ANY: u8 = 0;
const INVALID: u8 = 1;
const NUMBER: u8 = 2;
const TEXT: u8 = 3;

/// The nodes whose values are cached together, and how the values are read.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct ValueSource {
    name: QName,
    is_attribute: bool,
    any_namespace: bool,
    is_text_node: bool,
    /// The element that directly contains the node, if the condition names it.
    parent: Option<QName>,
    compared_as: ComparedAs,
}

impl Hash for ValueSource {
    fn hash<H: Hasher>(&self, state: &mut H) {
        (&*self.name.local, self.parent.as_ref().map(|parent| &*parent.local)).hash(state);
    }
}

impl HeapSize for ValueSource {
    fn heap_bytes(&self) -> usize {
        self.parent.iter().chain([&self.name]).map(|name| name.uri.len() + name.local.len()).sum()
    }
}

impl std::fmt::Display for ValueSource {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let at = if self.is_attribute { "@" } else { "" };
        if self.any_namespace { write!(out, "{at}*:{}", self.name.local) } else { write!(out, "{at}{}", self.name) }
    }
}

impl ValueSource {
    /// `None` if cached values cannot check the condition.
    pub(crate) fn of(condition: &Condition) -> Option<Self> {
        let fits = |range: &ValueRange| match condition.compared_as {
            ComparedAs::Untyped | ComparedAs::LowerCase => true,
            ComparedAs::Word
            | ComparedAs::Stem(_)
            | ComparedAs::Token
            | ComparedAs::Id
            | ComparedAs::TextNodeWord(_) => matches!(range, ValueRange::Texts(Some(_), Some(_))),
            ComparedAs::Date | ComparedAs::DateTime | ComparedAs::Boolean => matches!(range, ValueRange::Numbers(..)),
        };
        (!condition.is_metadata && condition.values.iter().all(fits)).then(|| Self {
            name: condition.name.clone(),
            is_attribute: condition.is_attribute,
            any_namespace: condition.any_namespace,
            is_text_node: condition.is_text_node,
            parent: condition.parents.first().cloned(),
            compared_as: condition.compared_as,
        })
    }

    fn covers(&self, name: &QName, is_attribute: bool, parent: Option<&QName>) -> bool {
        self.is_attribute == is_attribute
            && (self.name.local == name.local || self.name.local == ANY_ELEMENT)
            && (self.any_namespace || self.name.uri == name.uri)
            && self.parent.as_ref().is_none_or(|wanted| parent == Some(wanted))
    }

    /// Whether it has the typed values of nodes, as opposed to their words.
    fn is_atomized(&self) -> bool {
        self.compared_as == ComparedAs::Token || !self.compared_as.is_searched()
    }

    /// Adds the keys of an element. The items of an array have been added on their own.
    fn add_element(&self, text: Option<&str>, json: Option<JsonValue>, keys: &mut Keys) {
        match (text, json.filter(|_| self.is_atomized())) {
            // Comparing an object is an error, which the query has to raise.
            (_, Some(JsonValue::Object)) => self.add_keys(None, keys),
            // The string value of an array is rarely a number, and only `string()` can fail on that.
            (_, Some(JsonValue::Array)) => {
                let was_invalid = keys.contains(&[INVALID][..]);
                self.add_keys(text, keys);
                if !was_invalid {
                    keys.remove(&[INVALID][..]);
                }
            }
            (Some(text), Some(JsonValue::Number)) if json_number::is_respelled(text) => {
                self.add_keys(Some(text), keys);
                self.add_keys(Some(&json_number::canonical(&text.into())), keys);
            }
            _ => self.add_keys(text, keys),
        }
    }

    /// Adds the keys of one value. `None` stands for a value that is not known.
    fn add_keys(&self, value: Option<&str>, keys: &mut Keys) {
        if keys.contains(&[ANY][..]) {
            return;
        }
        let form = match self.compared_as {
            ComparedAs::Word => Some(Form::default()),
            ComparedAs::Stem(language) => Some(Form { stems_of: Some(language), ..Form::default() }),
            ComparedAs::TextNodeWord(stems_of) => Some(Form { stems_of, ..Form::default() }),
            ComparedAs::Untyped
            | ComparedAs::LowerCase
            | ComparedAs::Date
            | ComparedAs::DateTime
            | ComparedAs::Boolean
            | ComparedAs::Token
            | ComparedAs::Id => None,
        };
        match (value, form) {
            (None, _) => {}
            (Some(value), Some(form)) => {
                for word in words(value) {
                    keys.extend(form.terms(word).map(|term| text_key(&term)));
                    if keys.len() > CACHED_VALUES_PER_DOCUMENT_MAX {
                        break;
                    }
                }
            }
            (Some(value), None) if matches!(self.compared_as, ComparedAs::Token | ComparedAs::Id) => {
                for token in tokens(value) {
                    keys.insert(text_key(token));
                    if keys.len() > CACHED_VALUES_PER_DOCUMENT_MAX {
                        break;
                    }
                }
            }
            (Some(value), None) if self.compared_as == ComparedAs::LowerCase => {
                keys.insert(text_key(&value.to_lowercase()));
            }
            (Some(value), None) => {
                keys.extend((self.compared_as == ComparedAs::Untyped).then(|| text_key(value)));
                keys.extend(match number_of(value, self.compared_as) {
                    // NaN equals nothing.
                    Some(number) => (!number.is_nan()).then(|| number_key(number)),
                    None => Some(vec![INVALID]),
                });
            }
        }
        if value.is_none() || keys.len() > CACHED_VALUES_PER_DOCUMENT_MAX {
            *keys = Keys::from([vec![ANY]]);
        }
    }
}

/// The keys of one source in one document.
pub(crate) type Keys = BTreeSet<Vec<u8>>;

fn number_key(number: f64) -> Vec<u8> {
    // Adding zero turns -0.0 into 0.0, which is equal to it.
    let bits = (number + 0.0).to_bits();
    let sortable = if bits >> 63 == 0 { bits | 1 << 63 } else { !bits };
    [&[NUMBER][..], &sortable.to_be_bytes()].concat()
}

/// The part of a text's key that keeps the order of texts.
fn text_prefix(text: &str) -> Vec<u8> {
    [&[TEXT][..], &text.as_bytes()[..text.len().min(CACHED_TEXT_BYTES_MAX)]].concat()
}

fn text_key(text: &str) -> Vec<u8> {
    let mut key = text_prefix(text);
    if text.len() > CACHED_TEXT_BYTES_MAX {
        key.extend(xxh3_64(text.as_bytes()).to_be_bytes());
    }
    key
}

/// The keys of the documents that may have one of these values.
pub(crate) fn accepted_keys(values: &[ValueRange]) -> KeyRanges {
    let followed_by = |key: Vec<u8>, suffix: &[u8]| [&key[..], suffix].concat();
    let range = |values: &ValueRange| match values {
        ValueRange::Numbers(from, to) => number_key(*from)..followed_by(number_key(*to), &[0]),
        ValueRange::Texts(Some(from), Some(to)) if from == to => text_key(from)..followed_by(text_key(to), &[0]),
        ValueRange::Texts(from, to) => {
            let end = match to {
                None => vec![TEXT + 1],
                Some(to) if to.len() < CACHED_TEXT_BYTES_MAX => followed_by(text_prefix(to), &[0]),
                // Sorts after every hash.
                Some(to) => followed_by(text_prefix(to), &[u8::MAX; 9]),
            };
            text_prefix(from.as_deref().unwrap_or_default())..end
        }
    };
    let has_numbers = values.iter().any(|values| matches!(values, ValueRange::Numbers(..)));
    let always = vec![ANY]..vec![if has_numbers { NUMBER } else { INVALID }];
    values.iter().map(range).chain([always]).collect()
}

/// Collects the keys of one source from the events of a document, so that no tree is needed.
pub(crate) struct KeyCollector<'a> {
    source: &'a ValueSource,
    keys: Keys,
    /// For each open element: its name, if that is the source's parent.
    parents: Vec<Option<&'a QName>>,
    /// The open elements of the source, which may be nested.
    open: Vec<OpenElement>,
    /// All text inside the outermost of them.
    text: String,
    unescaper: Unescaper,
    json_values: JsonValues,
    /// Where markup ends words in that text, if the source has words.
    markup: Option<Markup>,
}

struct OpenElement {
    depth: usize,
    text_start: usize,
    has_only_text: bool,
}

impl<'a> KeyCollector<'a> {
    pub(crate) fn new(source: &'a ValueSource) -> Self {
        let markup = matches!(source.compared_as, ComparedAs::Word | ComparedAs::Stem(_)).then(Markup::default);
        Self {
            source,
            keys: Keys::new(),
            parents: Vec::new(),
            open: Vec::new(),
            text: String::new(),
            markup,
            unescaper: Unescaper::default(),
            json_values: JsonValues::default(),
        }
    }

    /// Returns the keys of the document, and is then ready for the next one.
    pub(crate) fn take(&mut self) -> Keys {
        self.unescaper = Unescaper::default();
        self.json_values = JsonValues::default();
        std::mem::take(&mut self.keys)
    }

    fn covers(&self, name: &QName, is_attribute: bool) -> bool {
        self.source.covers(name, is_attribute, self.parents.last().copied().flatten())
    }

    fn discard_text(&mut self) {
        self.text.clear();
        if let Some(markup) = &mut self.markup {
            markup.clear();
        }
    }

    /// Adds the words of the text node that has just ended, if the source has those of each text node.
    fn end_text_node(&mut self) {
        if matches!(self.source.compared_as, ComparedAs::TextNodeWord(_)) && !self.text.is_empty() {
            self.source.add_keys(Some(&self.text), &mut self.keys);
            self.text.clear();
        }
    }

    fn other_child(&mut self) -> Result<(), SinkError> {
        self.end_text_node();
        if let Some(element) = self.open.last_mut() {
            element.has_only_text = false;
        }
        Ok(())
    }
}

impl EventSink for KeyCollector<'_> {
    fn start_json(&mut self) -> Result<(), SinkError> {
        self.unescaper = Unescaper::for_json();
        self.json_values = JsonValues::for_json();
        Ok(())
    }

    fn start_element(&mut self, name: &QName) -> Result<(), SinkError> {
        self.other_child()?;
        if let Some(markup) = &mut self.markup {
            markup.start_element(name, self.text.len());
        }
        let is_item = self.json_values.start_element(name)
            && self.source.is_atomized()
            && self.open.last().is_some_and(|array| array.depth + 1 == self.parents.len());
        if is_item || self.covers(name, false) {
            self.open.push(OpenElement { depth: self.parents.len(), text_start: self.text.len(), has_only_text: true });
        }
        self.parents.push(self.source.parent.as_ref().filter(|parent| *parent == name));
        Ok(())
    }

    fn attribute(&mut self, name: &QName, value: &str, is_id: bool) -> Result<(), SinkError> {
        if let Some(markup) = &mut self.markup {
            markup.attribute(name, value);
        }
        self.json_values.attribute(name, value);
        let is_covered = match self.source.compared_as {
            ComparedAs::Id => is_id || is_xml_id(name),
            _ => self.covers(name, true),
        };
        if !self.unescaper.takes(name, value) && is_covered {
            self.source.add_keys(Some(value), &mut self.keys);
        }
        Ok(())
    }

    fn end_element(&mut self) -> Result<(), SinkError> {
        self.end_text_node();
        self.unescaper.end_element();
        self.parents.pop();
        if let Some(markup) = &mut self.markup {
            markup.end_element(self.text.len());
        }
        let element = self.open.pop_if(|element| element.depth == self.parents.len());
        let json = self
            .json_values
            .end_element(element.as_ref().and_then(|it| self.text.get(it.text_start..)).unwrap_or_default());
        if let Some(element) = element {
            let is_known = element.has_only_text || !self.source.is_text_node;
            let value = match &self.markup {
                Some(markup) => markup.searched(&self.text, element.text_start),
                None => Cow::from(&self.text[element.text_start..]),
            };
            self.source.add_element(is_known.then_some(&*value), json, &mut self.keys);
            if self.open.is_empty() {
                self.discard_text();
            }
        }
        Ok(())
    }

    fn text(&mut self, text: &str) -> Result<(), SinkError> {
        if !self.open.is_empty() {
            let text = self.unescaper.text(text);
            self.text.push_str(&text);
            if let Some(markup) = &mut self.markup {
                markup.text(&text);
            }
        }
        // Only a streamed document has this much.
        if self.text.len() > phoenixmldb_types::limits::DOCUMENT_BYTES_MAX {
            self.source.add_keys(None, &mut self.keys);
            self.open.clear();
            self.discard_text();
            self.text.shrink_to_fit();
        }
        Ok(())
    }

    fn comment(&mut self, _: &str) -> Result<(), SinkError> {
        self.other_child()
    }

    fn processing_instruction(&mut self, _: &str, _: &str) -> Result<(), SinkError> {
        self.other_child()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use phoenixmldb_store::EncodedDocument;
    use phoenixmldb_xdm::ParseOptions;
    use phoenixmldb_xdm::atomic::Moment;
    use phoenixmldb_xquery::distribute::FragmentPlan;

    /// Whether the cached values of a document satisfy the first condition of a path that starts at the documents.
    fn is_candidate(xml: &str, path: &str) -> bool {
        let plan = FragmentPlan::analyze(&format!("$Q{{urn:phoenixmldb:fragment}}documents{path}")).unwrap();
        let condition = plan.conditions(&[], Moment::DEFAULT).remove(0);
        let source = ValueSource::of(&condition).unwrap();
        let mut collector = KeyCollector::new(&source);
        EncodedDocument::from_xml(xml.as_bytes(), &ParseOptions::default()).unwrap().replay(&mut collector).unwrap();
        let accepted = accepted_keys(&condition.values);
        collector.take().iter().any(|key| accepted.contains(key))
    }

    #[test]
    fn ids_tokens_and_the_words_of_text_nodes_are_cached() {
        let xml = "<!DOCTYPE r [<!ATTLIST p key ID #IMPLIED>]><r xml:id=' x1 '><head>Title</head>\
                   <body><p key='k1' id='k2' who='#a&#9;#b  #c'>har<corr>b</corr>our sea<!---->side</p></body></r>";
        for (path, expected) in [
            ("/id('x1')", true),
            ("/id('k0 k1')", true),
            ("/id('k2')", false),
            ("//p[tokenize(@who) = '#b']", true),
            ("//p[contains-token(@who, 'b')]", false),
            ("//p[tokenize(.) = 'harbour']", true),
            ("//head[lower-case(.) = 'title']", true),
            ("//head[lower-case(.) = 'Title']", false),
            ("//body[.//text() contains text 'har']", true),
            ("//body[.//text() contains text 'sides' using stemming]", true),
            ("//body[.//text() contains text 'harbour']", false),
            ("//body[.//text() contains text 'title']", false),
            ("//*[text() contains text 'title']", true),
            ("//*[text() contains text 'seaside']", false),
        ] {
            assert_eq!(is_candidate(xml, path), expected, "{path}");
        }
    }
}
