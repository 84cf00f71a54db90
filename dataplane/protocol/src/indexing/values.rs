//! Finds the values of a document for the indexes of its container.
//!
//! ```text
//!  indexes total, @status    <order status="paid"><total>11.5</total></order>
//!  ─► postings               total: "11.5" and 11.5    @status: "paid" and "no number"
//! ```
//!
//! The values are read once, from the events of the encoded document, by the node that the client asked. Replicas only
//! store the postings. An element's value is all the text inside the element, which is also what a comparison in a
//! query sees, except that a JSON array has the values of its items. A text index takes the words of the text that a
//! search sees, in which some markup ends a word.
//!
//! An index also gets *additional* values: each text child of an element with several children, and the values
//! of nodes with the same local name outside the namespace that its path specifies. They serve `a/text()` and `*:a`.

use crate::error::CoordinatorError;
use crate::indexing::claims::{self, Match, NodeValue, PartValues};
use crate::indexing::groups;
use crate::indexing::json_digests::JsonDigests;
use crate::indexing::marks::{Marks, OwnedNode, has_marks};
use crate::indexing::pairing::Places;
use crate::indexing::xml_digests::XmlDigests;
use crate::limits::{INDEXED_VALUES_MAX, INDEXED_WORDS_MAX};
use phoenixmldb_store::DecodeError;
use phoenixmldb_store::posting::{ClaimedValue, Posting, Postings};
use phoenixmldb_types::limits::DOCUMENT_BYTES_MAX;
use phoenixmldb_types::{
    DeclaredIndex, IndexKey, IndexPath, IndexType, KeyName, KeyStep, MapContainer, Metadata, ValueDirectory,
};
use phoenixmldb_xdm::atomic::json_number;
use phoenixmldb_xdm::json_escapes::Unescaper;
use phoenixmldb_xdm::json_values::{JsonValue, JsonValues};
use phoenixmldb_xdm::types::NameTest;
use phoenixmldb_xdm::{EventSink, QName, SinkError, ValueRange};
use phoenixmldb_xquery::distribute::index_predicates::Condition;
use phoenixmldb_xquery::distribute::typed_values::{ComparedAs, number_of};
use phoenixmldb_xquery::fulltext::words::{Form, stems, words};
use phoenixmldb_xquery::fulltext::{Language, Markup};
use std::borrow::Cow;
use std::collections::BTreeSet;

const SCHEMA_INSTANCE: &str = "http://www.w3.org/2001/XMLSchema-instance";

#[must_use]
pub fn has_name(name: &QName, wanted: &KeyName) -> bool {
    *name.local == *wanted.local && *name.uri == *wanted.uri
}

/// A step in the type of the query engine.
#[must_use]
pub fn name_test(step: &KeyStep) -> NameTest {
    match step {
        KeyStep::Any => NameTest::Any,
        KeyStep::Local(local) => NameTest::Local(local.as_str().into()),
        KeyStep::Name(name) => NameTest::Name(QName::new("", name.uri.as_str(), name.local.as_str())),
    }
}

/// The error of a block that cannot be decoded while its values are looked for.
pub fn unreadable(error: DecodeError) -> CoordinatorError {
    CoordinatorError::Internal { what: "looking up index values", reason: error.to_string() }
}

/// The conditions that one of these indexes can answer, each with the values that it accepts. A compound index answers no
/// condition alone; see `compound.rs`.
#[must_use]
pub fn indexed_conditions(
    indexes: &[DeclaredIndex],
    conditions: &[Condition],
) -> Vec<(DeclaredIndex, Vec<ValueRange>)> {
    let with_index = |condition: &Condition| {
        indexes.iter().filter(|index| !index.definition.is_compound()).find_map(|index| {
            let ranges = condition.values.iter().map(|range| searched(index, condition, range));
            Some((index.clone(), ranges.collect::<Option<_>>()?))
        })
    };
    conditions.iter().filter_map(with_index).collect()
}

/// The values to look for in an index to find all documents that one range of a condition accepts. `None`: the index may lack some.
fn searched(index: &DeclaredIndex, condition: &Condition, range: &ValueRange) -> Option<ValueRange> {
    let has_path = |is_loose| index.definition.paths().iter().any(|path| has_all(path, condition, is_loose));
    if !has_path(true) {
        return None;
    }
    let needs_additional = condition.is_text_node || condition.any_namespace || !has_path(false);
    let all = || ValueRange::Numbers(f64::NEG_INFINITY, f64::INFINITY);
    // The range of all values does not include additional values that are not of the index's type.
    let exists = *range == ValueRange::Texts(None, None) && !needs_additional;
    let (is_text, values) = (matches!(range, ValueRange::Texts(..)), || range.clone());
    match (index.definition.value_type(), condition.compared_as) {
        (IndexType::Any, ComparedAs::Untyped) => Some(values()),
        (IndexType::String, ComparedAs::Untyped) | (IndexType::LowerCase, ComparedAs::LowerCase) => {
            is_text.then(values)
        }
        (IndexType::LowerCase, ComparedAs::Untyped) => match range {
            ValueRange::Texts(Some(from), Some(to)) if from == to => {
                Some(ValueRange::Texts(Some(from.to_lowercase()), Some(from.to_lowercase())))
            }
            ValueRange::Texts(..) | ValueRange::Numbers(..) => None,
        },
        // Without NaN, which equals nothing, it cannot tell whether there is a value.
        (IndexType::Number, ComparedAs::Untyped) => (!is_text).then(values),
        (IndexType::Date, ComparedAs::Date)
        | (IndexType::DateTime, ComparedAs::DateTime)
        | (IndexType::Boolean, ComparedAs::Boolean) => Some(values()),
        (IndexType::Date | IndexType::DateTime | IndexType::Boolean, ComparedAs::Untyped) => exists.then(all),
        (IndexType::Text { stems_of, without_stop_words }, compared_as) => {
            let language = stems_of.and_then(Language::find);
            let ValueRange::Texts(Some(from), Some(to)) = values() else { return None };
            let (form, from, to) = match compared_as {
                ComparedAs::Word => (Form::default(), from, to),
                ComparedAs::Stem(wanted) if language == Some(wanted) => {
                    let form = Form { stems_of: language, ..Form::default() };
                    (form, format!("{STEM}{from}"), format!("{STEM}{to}"))
                }
                // Whitespace ends every word, so a list has all words of its tokens. In URIs and identifiers, the last
                // number is usually the rarest.
                ComparedAs::Token if condition.is_indexable() => {
                    let word = words(&from).max_by_key(|word| word.contains(|c: char| c.is_ascii_digit()))?;
                    let word = Form::default().of(word).into_owned();
                    (Form::default(), word.clone(), word)
                }
                _ => return None,
            };
            let is_wanted = |word: &str| {
                let word = if form.stems_of.is_some() { format!("{STEM}{word}") } else { word.to_owned() };
                from <= word && word <= to
            };
            let is_left_out = without_stop_words && language.is_some_and(|known| form.is_left_out(known, is_wanted));
            (!is_left_out).then(|| ValueRange::Texts(Some(from.clone()), Some(to.clone())))
        }
        (IndexType::Any | IndexType::String | IndexType::LowerCase | IndexType::Number, _)
        | (IndexType::Date | IndexType::DateTime | IndexType::Boolean | IndexType::Vector(_), _) => None,
    }
}

/// Stands before stems in an index of texts. No word begins like this.
const STEM: char = '\u{1}';

/// Finds the terms under which a text index stores a word.
pub struct IndexTerms {
    language: Option<Language>,
    without_stop_words: bool,
}

impl IndexTerms {
    pub fn of(index: &DeclaredIndex) -> Self {
        match index.definition.value_type() {
            IndexType::Text { stems_of, without_stop_words } => {
                Self { language: stems_of.and_then(Language::find), without_stop_words }
            }
            _ => Self { language: None, without_stop_words: false },
        }
    }

    pub fn each(&self, word: &str, mut add: impl FnMut(&str)) {
        if self.without_stop_words && self.language.is_some_and(|language| language.is_stop_word(&word.to_lowercase()))
        {
            return;
        }
        add(&Form::default().of(word));
        for stem in self.language.map(|language| stems(language, word)).unwrap_or_default() {
            add(&format!("{STEM}{stem}"));
        }
    }
}

/// Adds the words of one value of an index of texts.
fn add_words(index: &DeclaredIndex, postings: &mut BTreeSet<Posting>, value: &str) {
    let terms = IndexTerms::of(index);
    for word in words(value) {
        terms.each(word, |term| postings.extend([Posting::text(index.key, term)]));
        if postings.len() > INDEXED_WORDS_MAX {
            *postings = BTreeSet::from([Posting::any(index.key)]);
            return;
        }
    }
}

/// Whether all nodes that a condition may be about are at this path.
pub(super) fn has_all(path: &IndexPath, condition: &Condition, is_loose: bool) -> bool {
    match path {
        IndexPath::Metadata(key) => condition.is_metadata && *condition.name.local == **key,
        IndexPath::Nodes { is_rooted, parents, node } => {
            !condition.is_metadata
                && node.is_attribute == condition.is_attribute
                && *condition.name.local == *node.name.local
                && (condition.any_namespace || fits(&condition.name, &node.name, is_loose))
                && (condition.route.as_deref().is_some_and(|route| leads_through(route, parents, *is_rooted, is_loose))
                    || !parents.first().is_some_and(KeyName::is_any_root)
                        && is_inside(parents, condition.parents.iter(), is_loose)
                        && (!is_rooted || condition.is_rooted && condition.parents.len() == parents.len()))
        }
    }
}

/// Whether the steps of a route before its last one select only these elements, and with `is_rooted` are all of its steps.
fn leads_through(route: &[NameTest], parents: &[KeyName], is_rooted: bool, is_loose: bool) -> bool {
    let Some((_, above)) = route.split_last() else { return false };
    let is_named = |(test, parent): (&NameTest, &KeyName)| match test {
        _ if parent.is_any_root() => true,
        NameTest::Name(name) => fits(name, parent, is_loose),
        NameTest::Local(local) => is_loose && parent.uri.is_empty() && **local == *parent.local,
        NameTest::Any | NameTest::Namespace(_) => false,
    };
    (above.len() == parents.len() || !is_rooted && above.len() > parents.len())
        && above.iter().rev().zip(parents.iter().rev()).all(is_named)
}

/// Whether an element or attribute, in any namespace, is at a path. `around` has the names of its ancestors, the nearest first.
pub fn is_at<'a>(
    path: &IndexPath,
    name: &QName,
    is_attribute: bool,
    mut around: impl Iterator<Item = &'a QName>,
) -> bool {
    let IndexPath::Nodes { is_rooted, parents, node } = path else { return false };
    node.is_attribute == is_attribute
        && *name.local == *node.name.local
        && is_inside(parents, &mut around, true)
        && (!is_rooted || around.next().is_none())
}

/// Whether the elements around a node, the nearest first, begin with these, of which the nearest is the last.
fn is_inside<'a>(parents: &[KeyName], mut around: impl Iterator<Item = &'a QName>, is_loose: bool) -> bool {
    parents.iter().rev().all(|parent| around.next().is_some_and(|name| fits(name, parent, is_loose)))
}

/// With `is_loose`, a name without a namespace stands for that name in any namespace.
fn fits(name: &QName, step: &KeyName, is_loose: bool) -> bool {
    has_name(name, step) || step.is_any_root() || is_loose && step.uri.is_empty() && *name.local == *step.local
}

/// The indexes for which a write carries entries.
pub fn posted_indexes(container: &MapContainer) -> Vec<DeclaredIndex> {
    container.stored_indexes().into_iter().filter(|index| !index.definition.has_segments()).collect()
}

/// An index that gets the value of a node.
#[derive(Clone, Copy)]
struct Target {
    /// Its place in [`ValueCollector::found`].
    place: usize,
    /// The definition does not name this value, so it does not count as unfit.
    is_additional: bool,
    /// The node is an item of the array that the definition names.
    is_item: bool,
    at: Match,
}

/// An open element that has an index.
struct IndexedElement {
    /// Where its text begins in [`ValueCollector::text`].
    from: usize,
    /// Where its current text child begins there.
    child_from: usize,
    is_nilled: bool,
    targets: Vec<Target>,
}

/// What has been found for one index.
struct Found {
    index: DeclaredIndex,
    values: Values,
}

enum Values {
    Posted(BTreeSet<Posting>, Marks),
    /// The index is a path of a value directory.
    Claimed(PartValues),
}

impl Found {
    fn add(&mut self, value: &str, is_additional: bool) {
        let value_type = self.index.definition.value_type();
        if let Values::Posted(postings, marks) = &mut self.values {
            marks.add_value(value_type, value);
            add_postings(&self.index, postings, value, is_additional);
        }
    }

    /// Adds the value of an element. The items of an array have been added on their own.
    fn add_element(&mut self, text: &str, json: Option<JsonValue>, is_additional: bool) {
        match (&mut self.values, json) {
            (Values::Claimed(_), _) => {}
            // Comparing an object is an error, which the query has to raise.
            (Values::Posted(..), Some(JsonValue::Object)) => self.overflow(),
            (Values::Posted(postings, marks), Some(JsonValue::Array)) => {
                marks.add_array();
                add_string_value(&self.index, postings, text);
            }
            (Values::Posted(postings, _), _) => {
                if json == Some(JsonValue::Number) && json_number::is_respelled(text) {
                    add_postings(&self.index, postings, &json_number::canonical(&text.into()), true);
                }
                self.add(text, is_additional);
            }
        }
    }

    /// Makes the document match every condition.
    fn overflow(&mut self) {
        match &mut self.values {
            Values::Posted(postings, _) => *postings = BTreeSet::from([Posting::any(self.index.key)]),
            Values::Claimed(claimed) => claimed.fail(ClaimedValue::TooMany),
        }
    }
}

/// Collects the values of indexed elements and attributes from the events of a document.
pub struct ValueCollector {
    index_version: u64,
    /// A compound index is followed by its leading paths.
    found: Vec<Found>,
    /// Every document matches every condition of these indexes, so nodes of the previous release that read them miss nothing.
    outdated: Vec<IndexKey>,
    /// Each has one entry in `found` for each of its paths.
    directories: Vec<ValueDirectory>,
    places: Places,
    xml_digests: XmlDigests,
    json_values: JsonValues,
    /// Only a JSON document has objects to identify.
    json_digests: Option<JsonDigests>,
    /// The text since the beginning of the outermost open element that has an index.
    text: String,
    /// One entry for each open element.
    open: Vec<Option<IndexedElement>>,
    /// Names of the open elements, the outermost first.
    names: Vec<QName>,
    unescaper: Unescaper,
    /// Where markup ends words in [`Self::text`].
    markup: Markup,
}

impl ValueCollector {
    #[must_use]
    pub fn new(container: &MapContainer, metadata: Option<&Metadata>) -> Self {
        let mut collector = Self::of_indexes(posted_indexes(container), container.index_changes.version);
        collector.add_directories(container);
        collector.add_metadata(metadata);
        collector
    }

    pub fn of_indexes(indexes: Vec<DeclaredIndex>, index_version: u64) -> Self {
        let with_leading = |index: DeclaredIndex| {
            let leading = Vec::from_iter(groups::leading_indexes(&index));
            std::iter::once(index).chain(leading)
        };
        let posted = |index| Found { index, values: Values::Posted(BTreeSet::new(), Marks::default()) };
        let (indexes, outdated): (Vec<_>, Vec<_>) = indexes.into_iter().partition(DeclaredIndex::is_current);
        Self {
            index_version,
            outdated: outdated.iter().map(|index| index.key).collect(),
            found: indexes.into_iter().flat_map(with_leading).map(posted).collect(),
            directories: Vec::new(),
            places: Places::default(),
            xml_digests: XmlDigests::default(),
            json_values: JsonValues::default(),
            json_digests: None,
            text: String::new(),
            open: Vec::new(),
            names: Vec::new(),
            unescaper: Unescaper::default(),
            markup: Markup::default(),
        }
    }

    /// Also collects the claims of documents.
    pub fn add_directories(&mut self, container: &MapContainer) {
        for directory in container.maintained_directories() {
            let claimed = |index: DeclaredIndex| Found {
                values: Values::Claimed(PartValues::new(directory, &index.definition)),
                index,
            };
            self.found.extend(claims::part_indexes(directory).map(claimed));
            self.directories.push(directory.clone());
        }
    }

    pub fn add_metadata(&mut self, metadata: Option<&Metadata>) {
        for (key, value) in metadata.iter().flat_map(|metadata| metadata.values()) {
            let indexes =
                self.indexes_with(None, 0, |path| matches!(path, IndexPath::Metadata(wanted) if wanted == key));
            self.add(&indexes, value);
        }
    }

    /// False: the events of the document are not needed.
    #[must_use]
    pub fn has_indexes(&self) -> bool {
        !self.found.is_empty()
    }

    #[must_use]
    pub fn finish(mut self) -> Postings {
        self.take()
    }

    /// Returns the postings of the document, and is then ready for the next one.
    pub fn take(&mut self) -> Postings {
        let mut entries = BTreeSet::from_iter(self.outdated.iter().copied().map(Posting::any));
        let mut all = self.found.iter_mut().filter_map(|found| match &mut found.values {
            Values::Posted(postings, marks) => Some((&found.index, std::mem::take(postings), std::mem::take(marks))),
            Values::Claimed(_) => None,
        });
        while let Some((index, mut found, marks)) = all.next() {
            found.extend(marks.all().filter(|_| has_marks(index)).map(|mark| Posting::mark(index.key, mark)));
            let leading =
                Vec::from_iter(all.by_ref().take(index.definition.leading().len()).map(|(_, values, _)| values));
            entries.extend(if leading.is_empty() { found } else { groups::postings(index.key, &leading, found) });
        }
        self.unescaper = Unescaper::default();
        self.json_values = JsonValues::default();
        self.json_digests = None;
        let mut parts = self.found.iter_mut().filter_map(|found| match &mut found.values {
            Values::Claimed(claimed) => Some(claimed.take()),
            Values::Posted(..) => None,
        });
        let places = std::mem::take(&mut self.places);
        let of_directory = |directory: &ValueDirectory| {
            let parts = Vec::from_iter(parts.by_ref().take(directory.definition.leading().len() + 1));
            claims::claims(directory, &parts, &places)
        };
        let claims = self.directories.iter().flat_map(of_directory).collect();
        Postings { entries, index_version: self.index_version, cover: None, claims }
    }

    /// Each index that marks missing nodes, with the marks of the document in it.
    fn owned_nodes(found: &mut [Found]) -> impl Iterator<Item = (OwnedNode<'_>, &mut Marks)> {
        found.iter_mut().filter_map(|found| match &mut found.values {
            Values::Posted(_, marks) => Some((OwnedNode::of(&found.index)?, marks)),
            Values::Claimed(_) => None,
        })
    }

    /// Notes an element or attribute inside the open elements.
    fn mark_node(&mut self, name: &QName, is_attribute: bool) {
        for (path, marks) in Self::owned_nodes(&mut self.found) {
            if self.names.last().is_some_and(|parent| path.is_child(parent, name, is_attribute)) {
                marks.add_child();
            }
            if !is_attribute && *name.local == *path.owner.local {
                marks.start_owner();
            }
        }
    }

    /// The indexes with such a path, for a node with this name or for metadata.
    fn indexes_with(&self, name: Option<&QName>, depth: usize, is_wanted: impl Fn(&IndexPath) -> bool) -> Vec<Target> {
        let target = |(place, Found { index, .. }): (usize, &Found)| {
            let mut paths = index.definition.paths().iter().enumerate().filter(|(_, path)| is_wanted(path)).peekable();
            paths.peek()?;
            let named = paths.filter(|(_, path)| match path {
                IndexPath::Nodes { node, .. } => name.is_some_and(|name| fits(name, &node.name, true)),
                IndexPath::Metadata(_) => true,
            });
            let paths = named.fold(0, |bits: u16, (position, _)| bits | (1 << position));
            Some(Target { place, is_additional: paths == 0, is_item: false, at: Match { paths, depth } })
        };
        self.found.iter().enumerate().filter_map(target).collect()
    }

    /// The indexes of an element or attribute inside the open elements.
    fn indexes_of(&self, name: &QName, is_attribute: bool) -> Vec<Target> {
        self.indexes_with(Some(name), self.names.len() + 1, |path| {
            is_at(path, name, is_attribute, self.names.iter().rev())
        })
    }

    /// Gives an item the indexes of its array, apart from those that have the words of the whole array.
    fn add_targets_of_array(&self, targets: &mut Vec<Target>) {
        for target in self.open.last().into_iter().flatten().flat_map(|array| &array.targets) {
            let has_words = matches!(self.found[target.place].index.definition.value_type(), IndexType::Text { .. });
            if !has_words && targets.iter().all(|own| own.place != target.place) {
                targets.push(Target { is_item: true, ..*target });
            }
        }
    }

    fn add(&mut self, targets: &[Target], value: &str) {
        for target in targets {
            self.found[target.place].add(value, target.is_additional);
        }
    }

    /// Adds the value of the element that has just ended.
    fn add_element(&mut self, element: &IndexedElement, json: Option<JsonValue>) {
        let mut searched: Option<Cow<'_, str>> = None;
        for target in &element.targets {
            let found = &mut self.found[target.place];
            match (&mut found.values, found.index.definition.value_type()) {
                (Values::Posted(postings, _), IndexType::Text { .. }) => {
                    let text = searched.get_or_insert_with(|| self.markup.searched(&self.text, element.from));
                    add_postings(&found.index, postings, text, target.is_additional);
                }
                _ => found.add_element(&self.text[element.from..], json, target.is_additional),
            }
        }
    }

    /// Gives the value of the innermost element, or of one of its attributes, to the value directories.
    fn add_claims(&mut self, targets: &[Target], node: NodeValue<'_>, attribute: Option<&QName>) {
        let mut place = None;
        let mut locate = || *place.get_or_insert_with(|| self.places.locate(&self.names, attribute));
        for target in targets.iter().filter(|target| !target.is_additional) {
            if let Values::Claimed(claimed) = &mut self.found[target.place].values {
                claimed.add(node, target.at, target.is_item, &mut locate);
            }
        }
    }

    /// Ends the current text child of the innermost element, and adds its value to the indexes.
    fn end_text_child(&mut self) {
        let Some(Some(element)) = self.open.last_mut() else { return };
        let value = &self.text[std::mem::replace(&mut element.child_from, self.text.len())..];
        for target in element.targets.iter().filter(|_| !value.is_empty()) {
            self.found[target.place].add(value, true);
        }
    }
}

/// Adds the postings of one value. A document with too many values gets a single posting instead, which every condition
/// finds.
fn add_postings(index: &DeclaredIndex, postings: &mut BTreeSet<Posting>, value: &str, is_additional: bool) {
    let key = index.key;
    if postings.contains(&Posting::any(key)) {
        return;
    }
    let value_type = index.definition.value_type();
    let compared_as = match value_type {
        IndexType::Text { .. } => return add_words(index, postings, value),
        IndexType::Vector(_) => return,
        IndexType::Any | IndexType::String | IndexType::LowerCase | IndexType::Number => ComparedAs::Untyped,
        IndexType::Date => ComparedAs::Date,
        IndexType::DateTime => ComparedAs::DateTime,
        IndexType::Boolean => ComparedAs::Boolean,
    };
    if matches!(value_type, IndexType::Any | IndexType::String) {
        postings.insert(Posting::text(key, value));
    }
    if value_type == IndexType::LowerCase {
        postings.insert(Posting::text(key, &value.to_lowercase()));
    } else if value_type != IndexType::String {
        let posting = match number_of(value, compared_as) {
            Some(number) if number.is_nan() => None,
            Some(number) => Some(Posting::number(key, number)),
            None if is_additional => Some(Posting::additional_no_number(key)),
            None => Some(Posting::no_number(key)),
        };
        postings.extend(posting);
    }
    if postings.len() > INDEXED_VALUES_MAX {
        *postings = BTreeSet::from([Posting::any(key)]);
    }
}

/// Adds the postings of the joined items of a JSON array, which serve `string()`. That text is rarely of the index's type, and
/// does not count as unfit.
fn add_string_value(index: &DeclaredIndex, postings: &mut BTreeSet<Posting>, text: &str) {
    // These types answer whether a node exists, so even an array without items needs a posting.
    let is_needed = text.is_empty()
        && matches!(index.definition.value_type(), IndexType::Date | IndexType::DateTime | IndexType::Boolean);
    let unfit = Posting::additional_no_number(index.key);
    let had_unfit = postings.contains(&unfit);
    add_postings(index, postings, text, !is_needed);
    if !had_unfit {
        postings.remove(&unfit);
    }
}

impl EventSink for ValueCollector {
    fn start_json(&mut self) -> Result<(), SinkError> {
        self.unescaper = Unescaper::for_json();
        self.json_values = JsonValues::for_json();
        self.json_digests = Some(JsonDigests::default());
        Ok(())
    }

    fn start_element(&mut self, name: &QName) -> Result<(), SinkError> {
        self.end_text_child();
        let mut targets = self.indexes_of(name, false);
        if self.json_values.start_element(name) {
            self.add_targets_of_array(&mut targets);
        }
        self.mark_node(name, false);
        self.names.push(name.clone());
        let from = self.text.len();
        self.markup.start_element(name, from);
        let mut claimed = targets.iter().filter_map(|target| match &self.found[target.place].values {
            Values::Claimed(claimed) => Some(claimed),
            Values::Posted(..) => None,
        });
        match &mut self.json_digests {
            Some(digests) => digests.start_element(claimed.next().is_some(), from),
            None => self.xml_digests.start_element(claimed.any(PartValues::compares_structures)),
        }
        let is_indexed = !targets.is_empty();
        self.open.push(is_indexed.then_some(IndexedElement { from, child_from: from, is_nilled: false, targets }));
        Ok(())
    }

    fn attribute(&mut self, name: &QName, value: &str, _: bool) -> Result<(), SinkError> {
        self.markup.attribute(name, value);
        self.json_values.attribute(name, value);
        if !self.unescaper.takes(name, value) {
            self.mark_node(name, true);
            let targets = self.indexes_of(name, true);
            self.add(&targets, value);
            self.add_claims(&targets, NodeValue { text: value, ..NodeValue::default() }, Some(name));
            self.xml_digests.attribute(name, value);
            if let Some(Some(element)) = self.open.last_mut()
                && (&*name.local, &*name.uri) == ("nil", SCHEMA_INSTANCE)
            {
                element.is_nilled = matches!(value.trim_ascii(), "true" | "1");
            }
        }
        Ok(())
    }

    fn end_element(&mut self) -> Result<(), SinkError> {
        self.unescaper.end_element();
        if let Some(name) = self.names.last() {
            let owned = Self::owned_nodes(&mut self.found);
            owned.filter(|(path, _)| *name.local == *path.owner.local).for_each(|(_, marks)| marks.end_owner());
        }
        self.markup.end_element(self.text.len());
        // Otherwise the last text child is the whole value.
        if matches!(self.open.last(), Some(Some(element)) if element.child_from > element.from) {
            self.end_text_child();
        }
        let name = self.names.last();
        let element = self.open.pop().flatten();
        let from = element.as_ref().map(|element| element.from).or_else(|| self.json_digests.as_ref()?.text_from());
        let text = from.and_then(|from| self.text.get(from..)).unwrap_or_default();
        let json = self.json_values.end_element(text);
        let structure = name.and_then(|name| match &mut self.json_digests {
            Some(digests) => digests.end_element(&name.local, json, text),
            None => self.xml_digests.end_element(name),
        });
        if let Some(element) = element {
            self.add_element(&element, json);
            let texts = std::mem::take(&mut self.text);
            let node = NodeValue { text: &texts[element.from..], json, structure, is_nilled: element.is_nilled };
            self.add_claims(&element.targets, node, None);
            self.text = texts;
        }
        self.names.pop();
        self.places.close_to(self.names.len());
        if self.open.iter().all(Option::is_none) {
            self.text.clear();
            self.markup.clear();
        }
        if let Some(Some(parent)) = self.open.last_mut() {
            parent.child_from = self.text.len();
        }
        Ok(())
    }

    fn comment(&mut self, _: &str) -> Result<(), SinkError> {
        self.end_text_child();
        Ok(())
    }

    fn processing_instruction(&mut self, _: &str, _: &str) -> Result<(), SinkError> {
        self.end_text_child();
        Ok(())
    }

    fn text(&mut self, text: &str) -> Result<(), SinkError> {
        if self.open.iter().any(Option::is_some) {
            let text = self.unescaper.text(text);
            self.text.push_str(&text);
            self.markup.text(&text);
            self.xml_digests.text(&text);
        }
        // Only a stream has so much. The document then matches every condition of these indexes.
        if self.text.len() > DOCUMENT_BYTES_MAX {
            let open = Vec::from_iter(self.open.iter_mut().filter_map(Option::take));
            for target in open.into_iter().flat_map(|element| element.targets) {
                self.found[target.place].overflow();
            }
            self.text = String::new();
            self.markup.clear();
        }
        Ok(())
    }
}

#[cfg(test)]
#[path = "values_test.rs"]
pub(super) mod tests;
