//! Takes documents apart into the columns of one segment.

use crate::limits::{
    NAME_BYTES_MAX, NAMED_PATHS_MAX, PATH_DEPTH_MAX, PATHS_MAX, PREFIX_BYTES_MAX, REPEATED_BYTES_MAX, VALUE_BYTES_MAX,
    WIDE_CHILDREN_MIN,
};
use crate::long_values::summary_of;
use crate::packing::{damaged, pack, pack_ascending};
use crate::paths::{Path, Paths, ROOT, WILDCARD};
use crate::segment::{Decode, DecodedPart, PartKey, PartKind, PartSource};
use crate::values::{ValueKind, ValuesWriter};
use hashbrown::HashMap;
use phoenixmldb_store::KvError;
use phoenixmldb_store::codec::Writer;
use phoenixmldb_xdm::json_escapes::Unescaper;
use phoenixmldb_xdm::json_values::{JsonValue, JsonValues};
use phoenixmldb_xdm::names::is_xml_id;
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
    /// Empty unless the path is a wildcard.
    pub(crate) names: ValuesWriter,
    /// How many paths are directly below it, and at any depth.
    children: usize,
    descendants: usize,
    /// The path of the node that came next the last time. Documents are alike, so this mostly saves a lookup.
    followed_by: u32,
}

/// A node of the current document. The range is within the texts or the attribute values.
struct PendingNode {
    path: u32,
    /// For a row of a wildcard.
    local_name: Option<Str>,
    value: Option<(Range<usize>, ValueKind)>,
}

struct OpenElement {
    node: usize,
    text_start: usize,
    kind: ValueKind,
    elements: usize,
    /// One of its own text nodes is more than white space.
    has_words: bool,
}

/// A document is held back until its end, because it may turn out to be irregular.
#[derive(Default)]
struct PendingDocument {
    nodes: Vec<PendingNode>,
    open: Vec<OpenElement>,
    texts: String,
    attribute_values: String,
    unescaper: Unescaper,
    json_values: JsonValues,
    is_json: bool,
    is_irregular: bool,
    declares_ids: bool,
}

impl PendingDocument {
    /// Drops the values of mixed content if they repeat too much of the text.
    fn bound_repetition(&mut self) {
        let stored_bytes = |node: &PendingNode| match &node.value {
            Some((range, ValueKind::Mixed)) if range.len() > VALUE_BYTES_MAX => PREFIX_BYTES_MAX,
            Some((range, ValueKind::Mixed)) => range.len(),
            Some(_) | None => 0,
        };
        if self.nodes.iter().map(stored_bytes).sum::<usize>() > self.texts.len() + REPEATED_BYTES_MAX {
            self.nodes.iter_mut().filter(|node| stored_bytes(node) > 0).for_each(|node| node.value = None);
        }
    }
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

fn name_bytes(name: &QName) -> usize {
    name.prefix.len() + name.uri.len() + name.local.len()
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

impl ColumnWriter {
    /// Whether new names get no paths any more, so that another segment would serve further documents better.
    #[must_use]
    pub fn is_out_of_paths(&self) -> bool {
        self.paths.all.len() >= NAMED_PATHS_MAX
    }

    /// Whether a new name below a path goes to a wildcard. A wide element stops at half of the paths that are left, so that
    /// any number of them leave some for the rest of the document.
    pub(crate) fn is_closed(&self, parent: u32) -> bool {
        let Column { children, descendants, .. } = self.columns[parent as usize];
        let left = NAMED_PATHS_MAX.saturating_sub(self.paths.all.len());
        left == 0 || children >= WIDE_CHILDREN_MIN && descendants >= left / 2
    }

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
        let number = self.paths.all[0].rows as usize;
        self.paths.all[0].rows += 1;
        if std::mem::take(&mut self.document.is_irregular) || self.document.nodes.is_empty() {
            self.paths.irregular.grow_and_insert(number);
            self.document.nodes.clear();
            self.remove_unsettled_paths();
        }
        self.document.bound_repetition();
        let Self { paths, columns, settled_paths, document, bytes, .. } = self;
        if std::mem::take(&mut document.declares_ids) {
            paths.declaring_ids.grow_and_insert(number);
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
            let value = node.value.map(|(range, kind)| (&texts[range], kind));
            let summary = value.and_then(|(text, _)| summary_of(text));
            *bytes += NODE_BYTES + column.values.push(summary.as_deref().map(|text| (text, ValueKind::Long)).or(value));
            if let Some(name) = node.local_name {
                *bytes += NODE_BYTES + column.names.push(Some((name.as_str(), ValueKind::Text)));
            }
        }
        document.open.clear();
        document.texts.clear();
        document.attribute_values.clear();
        document.unescaper = Unescaper::default();
        document.json_values = JsonValues::default();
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
            parts.extend(column.names.encode().map(|names| (PartKind::Names.key(number), names)));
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
        self.settled_paths += 1;
        self.bytes += name_bytes(&path.name);
        self.add_path(PathKey::new(parent, &path.name, path.is_attribute))
    }

    fn add_path(&mut self, key: PathKey) -> u32 {
        let number = self.paths.all.len() as u32;
        let PathKey { parent, is_attribute, .. } = key;
        self.columns[parent as usize].children += 1;
        self.paths.upwards(parent).for_each(|above| self.columns[above as usize].descendants += 1);
        self.paths.all.push(Path { parent, name: key.name.clone(), is_attribute, ..Path::default() });
        self.columns.push(Column::default());
        self.numbers.insert(key, number);
        number
    }

    fn remove_unsettled_paths(&mut self) {
        for path in &self.paths.all[self.settled_paths..] {
            self.numbers.remove(&PathKey::new(path.parent, &path.name, path.is_attribute));
            self.columns[path.parent as usize].children -= 1;
            self.paths.upwards(path.parent).for_each(|above| self.columns[above as usize].descendants -= 1);
        }
        self.paths.all.truncate(self.settled_paths);
        self.columns.truncate(self.settled_paths);
    }

    /// The path for a name, which may be new or a wildcard. `None`: there can be none.
    fn path_for(&mut self, parent: u32, name: &QName, is_attribute: bool) -> Option<u32> {
        let mut key = PathKey::new(parent, name, is_attribute);
        if let Some(known) = self.numbers.get(&key) {
            return Some(*known);
        }
        if name_bytes(name) > NAME_BYTES_MAX || self.document.open.len() == PATH_DEPTH_MAX {
            return None;
        }
        if self.is_closed(parent) {
            key.name = QName::new(name.prefix.clone(), name.uri.clone(), WILDCARD);
        }
        self.numbers.get(&key).copied().or_else(|| (self.paths.all.len() < PATHS_MAX).then(|| self.add_path(key)))
    }

    /// The next node, without its value. `None`: the document is irregular.
    fn node_of(&mut self, name: &QName, is_attribute: bool) -> Option<PendingNode> {
        let document = &self.document;
        if document.is_irregular {
            return None;
        }
        let parent = document.open.last().map_or(ROOT, |open| document.nodes[open.node].path);
        let previous = document.nodes.last().map_or(ROOT, |node| node.path) as usize;
        let guess = self.columns[previous].followed_by;
        let is_same = |path: &Path| {
            path.parent == parent
                && path.is_attribute == is_attribute
                && path.name == *name
                && path.name.prefix == name.prefix
        };
        if self.paths.all.get(guess as usize).is_some_and(is_same) {
            return Some(PendingNode { path: guess, local_name: None, value: None });
        }
        let Some(path) = self.path_for(parent, name, is_attribute) else {
            self.document.is_irregular = true;
            self.document.open.clear();
            return None;
        };
        self.columns[previous].followed_by = path;
        let local_name = self.paths.all[path as usize].is_wildcard().then(|| name.local.clone());
        Some(PendingNode { path, local_name, value: None })
    }

    fn add_markup(&mut self, is_element: bool) -> Result<(), SinkError> {
        if let Some(open) = self.document.open.last_mut() {
            open.kind = ValueKind::Mixed;
            open.elements += usize::from(is_element);
        }
        Ok(())
    }
}

impl EventSink for ColumnWriter {
    fn start_json(&mut self) -> Result<(), SinkError> {
        self.document.is_json = true;
        self.document.unescaper = Unescaper::for_json();
        self.document.json_values = JsonValues::for_json();
        Ok(())
    }

    fn start_element(&mut self, name: &QName) -> Result<(), SinkError> {
        let Some(node) = self.node_of(name, false) else { return Ok(()) };
        self.add_markup(true)?;
        self.document.json_values.start_element(name);
        let PendingDocument { nodes, open, texts, .. } = &mut self.document;
        open.push(OpenElement {
            node: nodes.len(),
            text_start: texts.len(),
            kind: ValueKind::Text,
            elements: 0,
            has_words: false,
        });
        nodes.push(node);
        Ok(())
    }

    fn attribute(&mut self, name: &QName, value: &str, is_id: bool) -> Result<(), SinkError> {
        if self.document.unescaper.takes(name, value) {
            return Ok(());
        }
        let Some(node) = self.node_of(name, true) else { return Ok(()) };
        self.document.declares_ids |= is_id && !is_xml_id(name);
        let PendingDocument { nodes, attribute_values, json_values, .. } = &mut self.document;
        json_values.attribute(name, value);
        attribute_values.push_str(value);
        let value = Some((attribute_values.len() - value.len()..attribute_values.len(), ValueKind::Text));
        nodes.push(PendingNode { value, ..node });
        Ok(())
    }

    fn end_element(&mut self) -> Result<(), SinkError> {
        let PendingDocument { nodes, open, texts, unescaper, json_values, .. } = &mut self.document;
        unescaper.end_element();
        let Some(element) = open.pop() else { return Ok(()) };
        let text = &texts[element.text_start..];
        let is_short = text.len() <= VALUE_BYTES_MAX;
        let is_wrapper = || {
            let mut children = nodes[element.node + 1..].iter();
            let child = children.find(|node| !self.paths.all[node.path as usize].is_attribute);
            element.elements == 1 && child.is_some_and(|child| child.value.is_some())
        };
        let range = element.text_start..texts.len();
        let stored_if = |is_stored: bool, kind| is_stored.then(|| (range.clone(), kind));
        let value = match json_values.end_element(text) {
            Some(JsonValue::Number) => stored_if(is_short, ValueKind::JsonNumber),
            Some(JsonValue::Boolean(_)) => stored_if(true, ValueKind::JsonBoolean),
            Some(JsonValue::Null) => stored_if(true, ValueKind::JsonNull),
            Some(JsonValue::Array) => Some((0..0, ValueKind::JsonArray)),
            Some(JsonValue::Object) => None,
            None => {
                // The values of records would only repeat those of their fields.
                let is_record = element.kind == ValueKind::Mixed && !element.has_words && element.elements > 0;
                stored_if(!is_record || is_wrapper(), element.kind)
            }
        };
        nodes[element.node].value = value;
        Ok(())
    }

    fn text(&mut self, text: &str) -> Result<(), SinkError> {
        let PendingDocument { open, texts, unescaper, .. } = &mut self.document;
        if let Some(element) = open.last_mut() {
            let text = unescaper.text(text);
            element.has_words = element.has_words || !text.trim_ascii_start().is_empty();
            texts.push_str(&text);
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
