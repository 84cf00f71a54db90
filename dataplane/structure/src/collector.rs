//! Summarizes documents from their events, without building trees.

use crate::limits::{COUNTED_NAMES_MAX, DEPTH_MAX, PATHS_MAX, VALUE_BYTES_MAX};
use crate::order::NameHash;
use crate::paths::Path;
use crate::summary::Structure;
use crate::values::Content;
use crate::vocabulary::{DocumentCounts, Name};
use phoenixmldb_xdm::json_escapes::Unescaper;
use phoenixmldb_xdm::types::NameTest;
use phoenixmldb_xdm::{EventSink, QName, SinkError};
use std::collections::BTreeMap;

/// An open element. Its path is taken out of the tree, so that its ancestors can become wildcards in the meantime.
struct OpenElement {
    path: Box<Path>,
    content: Content,
    attributes: u64,
    last_attribute: Option<NameHash>,
    elements: u64,
}

/// Counts the documents that have each element name.
#[derive(Default)]
struct NameCounters {
    places: BTreeMap<Name, usize>,
    /// The number of documents, and the last of them.
    counters: Vec<(u64, u64)>,
}

impl NameCounters {
    fn add(&mut self, path: &mut Path, document: u64) {
        let is_new = path.counter.is_none() && !path.local.is_empty() && !path.has_long_name();
        if is_new && self.counters.len() <= COUNTED_NAMES_MAX {
            let place = *self.places.entry((path.local.clone(), path.uri.clone())).or_insert(self.counters.len());
            self.counters.resize(self.places.len(), (0, 0));
            path.counter = Some(place);
        }
        if let Some((documents, last)) = path.counter.map(|place| &mut self.counters[place]) {
            *documents += u64::from(std::mem::replace(last, document) != document);
        }
    }
}

/// Takes the events of any number of whole documents.
#[derive(Default)]
pub struct Collector {
    structure: Structure,
    open: Vec<OpenElement>,
    /// The steps to the only elements that are described, apart from their ancestors and descendants.
    within: Vec<NameTest>,
    names: NameCounters,
    /// The open elements that are off that path.
    ignored: usize,
    /// The beginning of the text since the last start tag.
    text: String,
    unescaper: Unescaper,
    is_json: bool,
    has_json: bool,
    /// The number of the current document, from 1.
    document: u64,
    /// New paths since the bounds were last applied.
    created: usize,
}

impl Collector {
    #[must_use]
    pub fn within(steps: Vec<NameTest>) -> Self {
        Self { within: steps, ..Self::default() }
    }

    #[must_use]
    pub fn finish(mut self) -> Structure {
        let NameCounters { places, counters } = self.names;
        let counts = places.into_iter().map(|(name, place)| (name, counters[place].0));
        self.structure.documents.merge(DocumentCounts(Some(counts.collect())));
        self.structure.settle();
        self.structure
    }

    fn begin(&mut self, is_json: bool) {
        self.is_json = is_json;
        self.has_json |= is_json;
        self.unescaper = if is_json { Unescaper::for_json() } else { Unescaper::default() };
        self.document += 1;
        self.structure.root.add_nodes(Content::Elements, None, 1);
    }

    /// A single document can have any number of paths, so this cannot wait for its end.
    fn apply_bounds(&mut self) {
        let Structure { root, bounds, omitted, .. } = &mut self.structure;
        bounds.tighten(self.has_json, DEPTH_MAX, |bounds| {
            let mut paths = root.restrict(0, bounds, omitted);
            for (OpenElement { path, .. }, depth) in self.open.iter_mut().zip(1..) {
                // The children of an open element are still being counted, so they are cut only where they could be very many.
                if depth > DEPTH_MAX {
                    path.cut(omitted);
                }
                let below = path.restrict_children(depth, bounds, omitted);
                paths += if depth < bounds.depth { below } else { 0 };
            }
            paths
        });
        self.created = 0;
    }
}

/// Ends the count of the child elements of one node. Those that it has are the most recently used paths.
fn count_children(parent: &mut Path, document: u64, elements: u64) {
    if elements > 0 {
        parent.elements.any.add_parent_in(document, elements);
    }
    let paths = &mut parent.elements.paths;
    let unused = paths.len() - paths.iter().rev().take_while(|child| child.pending > 0).count();
    let children = &mut paths[unused..];
    children.sort_unstable_by_key(|child| child.first);
    let mut previous = None;
    for child in children {
        if let Some(sibling) = previous.replace(child.hash) {
            child.add_predecessor(sibling);
        }
        child.repetition.add_parent_in(document, std::mem::take(&mut child.pending));
    }
}

impl EventSink for Collector {
    fn start_document(&mut self) -> Result<(), SinkError> {
        self.begin(false);
        Ok(())
    }

    fn start_json(&mut self) -> Result<(), SinkError> {
        self.begin(true);
        Ok(())
    }

    fn start_element(&mut self, name: &QName) -> Result<(), SinkError> {
        if let Some(parent) = self.open.last_mut().filter(|_| self.ignored == 0) {
            parent.content = Content::of_parent(self.is_json, name);
            parent.elements += 1;
        }
        if self.created > PATHS_MAX {
            self.apply_bounds();
        }
        if self.ignored > 0 || self.within.get(self.open.len()).is_some_and(|step| !step.accepts(name)) {
            self.ignored += 1;
            return Ok(());
        }
        let content = Content::of_element(self.is_json, self.open.is_empty().then_some(name));
        let position = self.open.last().map_or(0, |parent| parent.elements);
        let parent = self.open.last_mut().map_or(&mut self.structure.root, |parent| &mut parent.path);
        let mut path = parent.elements.take(name, &mut self.created);
        if path.pending == 0 {
            path.first = position;
        }
        if self.open.len() + 1 >= self.within.len() {
            self.names.add(&mut path, self.document);
        }
        self.open.push(OpenElement { path, content, attributes: 0, last_attribute: None, elements: 0 });
        self.text.clear();
        Ok(())
    }

    fn attribute(&mut self, name: &QName, value: &str, _: bool) -> Result<(), SinkError> {
        let is_marker = self.unescaper.takes(name, value);
        let Some(element) = self.open.last_mut().filter(|_| self.ignored == 0 && !is_marker) else { return Ok(()) };
        if self.is_json && Content::is_json_type(name) {
            element.content = Content::of_json_type(value);
            return Ok(());
        }
        element.attributes += 1;
        let mut path = element.path.attributes.take(name, &mut self.created);
        path.repetition.add_parent_in(self.document, 1);
        path.add_nodes(Content::Untyped, Some(value), 1);
        if let Some(sibling) = element.last_attribute.replace(path.hash) {
            path.add_predecessor(sibling);
        }
        element.path.attributes.put_back(path, self.structure.bounds.names);
        Ok(())
    }

    fn text(&mut self, text: &str) -> Result<(), SinkError> {
        if self.text.len() <= VALUE_BYTES_MAX && self.open.last().is_some_and(|element| element.elements == 0) {
            let text = self.unescaper.text(text);
            self.text.push_str(&text[..text.ceil_char_boundary(VALUE_BYTES_MAX + 1)]);
        }
        Ok(())
    }

    fn end_element(&mut self) -> Result<(), SinkError> {
        self.unescaper.end_element();
        if self.ignored > 0 {
            self.ignored -= 1;
            return Ok(());
        }
        let Some(OpenElement { mut path, content, attributes, elements, .. }) = self.open.pop() else { return Ok(()) };
        if attributes > 0 {
            path.attributes.any.add_parent_in(self.document, attributes);
        }
        count_children(&mut path, self.document, elements);
        path.add_nodes(content, Some(&self.text), 1);
        path.pending += 1;
        let Structure { root, bounds, omitted, .. } = &mut self.structure;
        // Paths that are only below the current bound can wait for the next pass, but the tree is walked recursively.
        if self.open.len() + 1 >= DEPTH_MAX {
            path.cut(omitted);
        }
        if let Some(parent) = self.open.last_mut() {
            parent.path.elements.put_back(path, bounds.names);
        } else {
            root.elements.put_back(path, bounds.names);
            count_children(root, self.document, 1);
        }
        Ok(())
    }
}
