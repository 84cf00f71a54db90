//! Summarizes documents from their events, without building trees.

use crate::limits::{PATHS_MAX, VALUE_BYTES_MAX};
use crate::paths::{Path, Structure};
use crate::values::Content;
use phoenixmldb_xdm::json_escapes::Unescaper;
use phoenixmldb_xdm::{EventSink, QName, SinkError};

/// An open element. Its path is taken out of the tree, so that its ancestors can become wildcards in the meantime.
struct OpenElement {
    path: Box<Path>,
    content: Content,
    attributes: u64,
    elements: u64,
}

/// Takes the events of any number of whole documents.
#[derive(Default)]
pub struct Collector {
    structure: Structure,
    open: Vec<OpenElement>,
    /// The open elements that are too deep to be described.
    ignored: usize,
    /// The beginning of the text since the last start tag.
    text: String,
    unescaper: Unescaper,
    is_json: bool,
    /// The number of the current document, from 1.
    document: u64,
    /// New paths since the bounds were last applied.
    created: usize,
}

impl Collector {
    #[must_use]
    pub fn finish(mut self) -> Structure {
        self.structure.settle();
        self.structure
    }

    fn begin(&mut self, is_json: bool) {
        self.is_json = is_json;
        self.unescaper = if is_json { Unescaper::for_json() } else { Unescaper::default() };
        self.document += 1;
        self.structure.root.add_nodes(Content::Elements, None, 1);
    }

    /// A single document can have any number of paths, so this cannot wait for its end.
    fn apply_bounds(&mut self) {
        let Structure { root, bounds } = &mut self.structure;
        bounds.tighten(|bounds| {
            let open = self.open.iter_mut().zip(1..).map(|(element, depth)| element.path.restrict(depth, bounds));
            open.sum::<usize>() + root.restrict(0, bounds)
        });
        self.created = 0;
    }
}

/// Ends the count of the child elements of one node. Those that it has are the most recently used paths.
fn count_children(parent: &mut Path, document: u64, elements: u64) {
    if elements > 0 {
        parent.elements.any.add_parent_in(document, elements);
    }
    for child in parent.elements.paths.iter_mut().rev().take_while(|child| child.pending > 0) {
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
        if self.ignored > 0 || self.open.len() >= self.structure.bounds.depth {
            self.ignored += 1;
            return Ok(());
        }
        let content = Content::of_element(self.is_json, self.open.is_empty().then_some(name));
        let parent = self.open.last_mut().map_or(&mut self.structure.root, |parent| &mut parent.path);
        let path = parent.elements.take(name, &mut self.created);
        self.open.push(OpenElement { path, content, attributes: 0, elements: 0 });
        self.text.clear();
        Ok(())
    }

    fn attribute(&mut self, name: &QName, value: &str, _: bool) -> Result<(), SinkError> {
        let is_described = self.open.len() < self.structure.bounds.depth;
        let is_marker = self.unescaper.takes(name, value);
        let Some(element) = self.open.last_mut().filter(|_| self.ignored == 0 && !is_marker) else { return Ok(()) };
        if self.is_json && Content::is_json_type(name) {
            element.content = Content::of_json_type(value);
            return Ok(());
        }
        element.attributes += 1;
        if is_described {
            let mut path = element.path.attributes.take(name, &mut self.created);
            path.repetition.add_parent_in(self.document, 1);
            path.add_nodes(Content::Untyped, Some(value), 1);
            element.path.attributes.put_back(path, self.structure.bounds.names);
        }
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
        let Some(OpenElement { mut path, content, attributes, elements }) = self.open.pop() else { return Ok(()) };
        if attributes > 0 {
            path.attributes.any.add_parent_in(self.document, attributes);
        }
        count_children(&mut path, self.document, elements);
        path.add_nodes(content, Some(&self.text), 1);
        path.pending += 1;
        let Structure { root, bounds } = &mut self.structure;
        if let Some(parent) = self.open.last_mut() {
            parent.path.elements.put_back(path, bounds.names);
        } else {
            root.elements.put_back(path, bounds.names);
            count_children(root, self.document, 1);
        }
        Ok(())
    }
}
