//! Takes documents apart into the columns of one segment.

use crate::limits::{NAME_BYTES_MAX, PATH_DEPTH_MAX, PATHS_MAX, VALUE_BYTES_MAX};
use crate::packing::{damaged, pack, pack_ascending};
use crate::paths::{Path, Paths, ROOT};
use crate::segment::{Decode, DecodedPart, PartKey, PartKind, PartSource};
use crate::values::{ValueKind, ValuesWriter};
use hashbrown::HashMap;
use phoenixmldb_store::KvError;
use phoenixmldb_store::codec::Writer;
use phoenixmldb_xdm::atomic::json_number;
use phoenixmldb_xdm::json_escapes::Unescaper;
use phoenixmldb_xdm::{EventSink, QName, SinkError, Str};
use std::collections::BTreeMap;
use std::ops::Range;

/// What the parent, the position and the code of a node usually take together, in bytes.
pub(crate) const NODE_BYTES: usize = 2;

/// A segment as it is stored.
#[derive(Clone, Debug, Default)]
pub struct EncodedParts(pub BTreeMap<PartKey, Vec<u8>>);

impl PartSource for EncodedParts {
    fn part(&self, key: PartKey, decode: Decode<'_>) -> Result<DecodedPart, KvError> {
        decode(self.0.get(&key).ok_or_else(damaged)?)
    }
}

#[derive(PartialEq, Eq, Hash)]
struct PathKey {
    parent: u32,
    is_attribute: bool,
    name: QName,
    prefix: Str,
}

impl PathKey {
    fn new(parent: u32, name: &QName, is_attribute: bool) -> Self {
        Self { parent, is_attribute, name: name.clone(), prefix: name.prefix.clone() }
    }
}

#[derive(Default)]
pub(crate) struct Column {
    pub(crate) parents: Vec<u32>,
    pub(crate) positions: Vec<u32>,
    pub(crate) values: ValuesWriter,
    /// The path of the node that came next the last time. Documents are alike, so this mostly saves a lookup.
    followed_by: u32,
}

/// A node of the current document. The range is within the texts or the attribute values.
struct PendingNode {
    path: u32,
    value: Option<(Range<usize>, ValueKind)>,
}

struct OpenElement {
    node: usize,
    text_start: usize,
    kind: ValueKind,
    has_elements: bool,
    /// One of its own text nodes is more than white space.
    has_words: bool,
}

/// A document is held back until its end, because it may turn out to be irregular.
#[derive(Default)]
struct PendingDocument {
    nodes: Vec<PendingNode>,
    open: Vec<OpenElement>,
    /// Of a long text, only enough to show that it is too long.
    texts: String,
    attribute_values: String,
    unescaper: Unescaper,
    is_json: bool,
    is_irregular: bool,
}

/// Takes the events of each document, followed by a call of [`Self::add`].
pub struct ColumnWriter {
    pub(crate) paths: Paths,
    numbers: HashMap<PathKey, u32>,
    pub(crate) columns: Vec<Column>,
    /// How many paths the earlier documents have.
    settled_paths: usize,
    document: PendingDocument,
    pub(crate) bytes: usize,
}

impl Default for ColumnWriter {
    fn default() -> Self {
        Self {
            paths: Paths { all: vec![Path::default()], ..Paths::default() },
            numbers: HashMap::new(),
            columns: vec![Column::default()],
            settled_paths: 1,
            document: PendingDocument::default(),
            bytes: 0,
        }
    }
}

fn name_bytes(name: &QName) -> usize {
    name.prefix.len() + name.uri.len() + name.local.len()
}

impl ColumnWriter {
    /// Roughly the size of the segment so far.
    #[must_use]
    pub const fn bytes(&self) -> usize {
        self.bytes
    }

    /// How many documents have no columns.
    #[must_use]
    pub fn irregular(&self) -> u32 {
        self.paths.irregular.count_ones(..) as u32
    }

    /// Adds the document whose events have been received. Without any, it is irregular.
    pub fn add(&mut self) {
        let Self { paths, numbers, columns, settled_paths, document, bytes } = self;
        let number = paths.all[0].rows as usize;
        paths.all[0].rows += 1;
        if std::mem::take(&mut document.is_irregular) || document.nodes.is_empty() {
            paths.irregular.grow_and_insert(number);
            document.nodes.clear();
            columns.truncate(*settled_paths);
            for path in paths.all.drain(*settled_paths..) {
                numbers.remove(&PathKey::new(path.parent, &path.name, path.is_attribute));
            }
        }
        if std::mem::take(&mut document.is_json) {
            paths.json.grow_and_insert(number);
        }
        *bytes += paths.all[*settled_paths..].iter().map(|path| name_bytes(&path.name)).sum::<usize>();
        *settled_paths = paths.all.len();
        for (position, node) in (0..).zip(document.nodes.drain(..)) {
            let path = &mut paths.all[node.path as usize];
            path.rows += 1;
            let texts = if path.is_attribute { &document.attribute_values } else { &document.texts };
            let parent = path.parent as usize;
            let column = &mut columns[node.path as usize];
            column.parents.push(paths.all[parent].rows - 1);
            column.positions.push(position);
            *bytes += NODE_BYTES + column.values.push(node.value.map(|(range, kind)| (&texts[range], kind)));
        }
        document.open.clear();
        document.texts.clear();
        document.attribute_values.clear();
        document.unescaper = Unescaper::default();
    }

    #[must_use]
    pub fn finish(mut self) -> EncodedParts {
        let mut parts = BTreeMap::new();
        for (number, column) in (0_u32..).zip(self.columns).skip(1) {
            let parent_rows = self.paths.all[self.paths.all[number as usize].parent as usize].rows;
            let path = &mut self.paths.all[number as usize];
            path.is_one_to_one = column.parents.iter().copied().eq(0..parent_rows);
            if !path.is_one_to_one {
                parts.insert(PartKind::Parents.key(number), pack_ascending(Writer::new(), &column.parents).finish());
            }
            parts.insert(PartKind::Positions.key(number), pack(Writer::new(), &column.positions).finish());
            if let Some(filter) = column.values.filter() {
                path.has_filter = true;
                parts.insert(PartKind::Filter.key(number), filter.encode());
            }
            if let Some(values) = column.values.encode() {
                path.has_values = true;
                parts.insert(PartKind::Values.key(number), values);
            }
        }
        parts.insert(PartKind::Paths.key(ROOT), self.paths.encode());
        EncodedParts(parts)
    }

    /// The number here of a path of another segment, given that of its parent.
    pub(crate) fn find_path(&self, parent: u32, path: &Path) -> Option<u32> {
        self.numbers.get(&PathKey::new(parent, &path.name, path.is_attribute)).copied()
    }

    /// Adds a path that [`Self::find_path`] has not found. No document may be pending.
    pub(crate) fn copy_path(&mut self, parent: u32, path: &Path) -> u32 {
        let number = self.paths.all.len() as u32;
        self.numbers.insert(PathKey::new(parent, &path.name, path.is_attribute), number);
        self.paths.all.push(Path {
            parent,
            name: path.name.clone(),
            is_attribute: path.is_attribute,
            ..Path::default()
        });
        self.columns.push(Column::default());
        self.settled_paths += 1;
        self.bytes += name_bytes(&path.name);
        number
    }

    /// The path of the next node. `None`: the document is irregular.
    fn path_of(&mut self, name: &QName, is_attribute: bool) -> Option<u32> {
        let Self { paths, numbers, columns, document, .. } = self;
        if document.is_irregular {
            return None;
        }
        let parent = document.open.last().map_or(ROOT, |open| document.nodes[open.node].path);
        let previous = document.nodes.last().map_or(ROOT, |node| node.path) as usize;
        let guess = columns[previous].followed_by;
        let is_same = |path: &Path| {
            path.parent == parent
                && path.is_attribute == is_attribute
                && path.name == *name
                && path.name.prefix == name.prefix
        };
        if paths.all.get(guess as usize).is_some_and(is_same) {
            return Some(guess);
        }
        let key = PathKey::new(parent, name, is_attribute);
        let number = numbers.get(&key).copied().unwrap_or(paths.all.len() as u32);
        if number as usize == paths.all.len() {
            if paths.all.len() == PATHS_MAX
                || name_bytes(name) > NAME_BYTES_MAX
                || document.open.len() == PATH_DEPTH_MAX
            {
                document.is_irregular = true;
                document.open.clear();
                return None;
            }
            numbers.insert(key, number);
            paths.all.push(Path { parent, name: name.clone(), is_attribute, ..Path::default() });
            columns.push(Column::default());
        }
        columns[previous].followed_by = number;
        Some(number)
    }

    fn add_markup(&mut self, is_element: bool) -> Result<(), SinkError> {
        if let Some(open) = self.document.open.last_mut() {
            open.kind = ValueKind::Mixed;
            open.has_elements |= is_element;
        }
        Ok(())
    }
}

impl EventSink for ColumnWriter {
    fn start_json(&mut self) -> Result<(), SinkError> {
        self.document.is_json = true;
        self.document.unescaper = Unescaper::for_json();
        Ok(())
    }

    fn start_element(&mut self, name: &QName) -> Result<(), SinkError> {
        let Some(path) = self.path_of(name, false) else { return Ok(()) };
        self.add_markup(true)?;
        let PendingDocument { nodes, open, texts, .. } = &mut self.document;
        open.push(OpenElement {
            node: nodes.len(),
            text_start: texts.len(),
            kind: ValueKind::Text,
            has_elements: false,
            has_words: false,
        });
        nodes.push(PendingNode { path, value: None });
        Ok(())
    }

    fn attribute(&mut self, name: &QName, value: &str, _: bool) -> Result<(), SinkError> {
        if self.document.unescaper.takes(name, value) {
            return Ok(());
        }
        let Some(path) = self.path_of(name, true) else { return Ok(()) };
        let PendingDocument { nodes, open, attribute_values, is_json, .. } = &mut self.document;
        if let Some(element) = open.last_mut().filter(|_| *is_json && name.local == "type" && name.uri.is_empty()) {
            element.kind = match value {
                "number" => ValueKind::JsonNumber,
                "null" => ValueKind::JsonNull,
                _ => ValueKind::Text,
            };
        }
        let value = (value.len() <= VALUE_BYTES_MAX).then(|| {
            attribute_values.push_str(value);
            (attribute_values.len() - value.len()..attribute_values.len(), ValueKind::Text)
        });
        nodes.push(PendingNode { path, value });
        Ok(())
    }

    fn end_element(&mut self) -> Result<(), SinkError> {
        let PendingDocument { nodes, open, texts, unescaper, is_json, .. } = &mut self.document;
        unescaper.end_element();
        let Some(element) = open.pop() else { return Ok(()) };
        let text = &texts[element.text_start..];
        let is_stored = text.len() <= VALUE_BYTES_MAX
            && match element.kind {
                ValueKind::Text => true,
                ValueKind::JsonNumber => json_number::is_valid(text),
                ValueKind::JsonNull => text.is_empty(),
                // The values of records would only repeat those of their fields.
                ValueKind::Mixed => !*is_json && (element.has_words || !element.has_elements),
            };
        nodes[element.node].value = is_stored.then_some((element.text_start..texts.len(), element.kind));
        Ok(())
    }

    fn text(&mut self, text: &str) -> Result<(), SinkError> {
        let PendingDocument { open, texts, unescaper, .. } = &mut self.document;
        if let Some(element) = open.last_mut().filter(|element| texts.len() - element.text_start <= VALUE_BYTES_MAX) {
            let text = unescaper.text(text);
            element.has_words = element.has_words || !text.trim_ascii_start().is_empty();
            texts.push_str(&text[..text.ceil_char_boundary(VALUE_BYTES_MAX + 1)]);
        }
        Ok(())
    }

    fn comment(&mut self, _: &str) -> Result<(), SinkError> {
        self.add_markup(false)
    }

    fn processing_instruction(&mut self, _: &str, _: &str) -> Result<(), SinkError> {
        self.add_markup(false)
    }
}
