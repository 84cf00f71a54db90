//! Puts the nodes of a document back together from their columns.

use crate::parents::Route;
use crate::paths::ROOT;
use crate::segment::{NamedRows, Segment};
use crate::values::{ValueKind, Values};
use phoenixmldb_xdm::{EventSink, QName, SinkError};
use phoenixmldb_xquery::distribute::projection::Parts;
use std::borrow::Cow;

struct KeptPath<'s> {
    number: u32,
    /// How many elements are around its nodes.
    depth: usize,
    has_content: bool,
    route: Route<'s>,
    positions: &'s [u32],
    /// Only a wildcard has them.
    names: Option<&'s Values>,
}

impl<'s> KeptPath<'s> {
    fn value(&self, segment: &'s Segment<'s>, row: u32) -> Option<(&'s str, ValueKind)> {
        let values = self.has_content.then(|| segment.values(self.number))??;
        Some(values.dictionary.value(values.entry(row)?))
    }
}

struct KeptNode<'s> {
    position: u32,
    /// An index into the kept paths.
    path: usize,
    /// For a row of a wildcard.
    local_name: Option<&'s str>,
    value: Option<(&'s str, ValueKind)>,
}

/// Rebuilds some paths of one document after the other.
pub struct Reassembly<'s> {
    segment: &'s Segment<'s>,
    paths: Vec<KeptPath<'s>>,
    nodes: Vec<KeptNode<'s>>,
    is_json: bool,
    declares_ids: bool,
}

impl<'s> Reassembly<'s> {
    /// For a projection. It gets all elements on the paths that lead to its parts, which are more than it needs. `None` if a
    /// column is damaged, or if the paths are so many that reading a document is faster.
    #[must_use]
    pub fn new(segment: &'s Segment<'s>, parts: &Parts) -> Option<Self> {
        let all = &segment.paths.all;
        let mut kept: Vec<Option<bool>> = vec![None; all.len()];
        // A wildcard is kept with all its rows if any of them is wanted.
        let lists = |names: &[QName], path: u32| {
            let has_rows = |name: &QName| !matches!(segment.rows_named(path, &name.local), Some(NamedRows::None));
            names.iter().any(|name| segment.path(path).may_be_named(name) && has_rows(name))
        };
        let contents = parts.contents_of(!segment.paths.json.is_clear());
        for (number, path) in all.iter().enumerate().skip(1).rev() {
            let has_content = match path.is_attribute {
                true => lists(&parts.attributes, number as u32) || lists(&contents, path.parent),
                false => lists(&contents, number as u32),
            };
            if has_content || kept[number].is_some() || !path.is_attribute && lists(&parts.places, number as u32) {
                kept[number] = Some(has_content);
                kept[path.parent as usize] = Some(false);
            }
        }
        (kept.iter().flatten().count() <= segment.document_work_max()).then(|| Self::of_paths(segment, &kept))?
    }

    /// `kept` says of each path whether it is kept, and if so, whether with its values.
    fn of_paths(segment: &'s Segment<'s>, kept: &[Option<bool>]) -> Option<Self> {
        let mut paths = Vec::new();
        for (number, kept) in (0..).zip(kept).skip(1) {
            let Some(has_content) = *kept else { continue };
            let depth = segment.paths.upwards(number).count() - 2;
            paths.push(KeptPath {
                number,
                depth,
                has_content,
                route: segment.route(ROOT, number)?,
                positions: segment.positions(number)?,
                names: if segment.path(number).is_wildcard() { Some(segment.names(number)?) } else { None },
            });
        }
        Some(Self { segment, paths, nodes: Vec::new(), is_json: false, declares_ids: false })
    }

    /// Whether the columns have all content of a document's nodes.
    #[must_use]
    pub fn is_complete(&self, document: u32) -> bool {
        let has_texts = |kept: &KeptPath<'s>| {
            kept.route.down(document).all(|row| {
                kept.value(self.segment, row)
                    .is_some_and(|(_, kind)| !matches!(kind, ValueKind::Mixed | ValueKind::Long | ValueKind::JsonArray))
            })
        };
        !self.segment.irregular().contains(document as usize)
            && self.paths.iter().filter(|kept| kept.has_content).all(has_texts)
    }

    /// Collects the nodes of a document for [`Self::send`].
    pub fn load(&mut self, document: u32) {
        self.is_json = self.segment.paths.json.contains(document as usize);
        self.declares_ids = self.segment.paths.declaring_ids.contains(document as usize);
        self.nodes.clear();
        for (path, kept) in self.paths.iter().enumerate() {
            for row in kept.route.down(document) {
                self.nodes.push(KeptNode {
                    position: kept.positions[row as usize],
                    path,
                    local_name: kept.names.and_then(|names| names.text_of(row)),
                    value: kept.value(self.segment, row),
                });
            }
        }
        self.nodes.sort_unstable_by_key(|node| node.position);
    }

    fn name(&self, node: &KeptNode<'s>) -> Cow<'s, QName> {
        let name = &self.segment.path(self.paths[node.path].number).name;
        let named = |local: &str| Cow::Owned(QName::new(name.prefix.clone(), name.uri.clone(), local));
        node.local_name.map_or(Cow::Borrowed(name), named)
    }

    /// Sends the events of the loaded document, without those of its document node and without namespace declarations.
    pub fn send(&self, sink: &mut impl EventSink) -> Result<(), SinkError> {
        if self.is_json {
            sink.start_json()?;
        }
        let mut open = 0;
        // The text of an element follows its attributes.
        let mut text = "";
        for node in &self.nodes {
            let KeptPath { number, depth, .. } = self.paths[node.path];
            let path = self.segment.path(number);
            let value = node.value.map_or("", |(value, _)| value);
            if path.is_attribute {
                sink.attribute(&self.name(node), value, false)?;
                continue;
            }
            sink.text(std::mem::replace(&mut text, value))?;
            (depth..open).try_for_each(|_| sink.end_element())?;
            open = open.min(depth) + 1;
            sink.start_element(&self.name(node))?;
        }
        sink.text(text)?;
        (0..open).try_for_each(|_| sink.end_element())
    }

    /// All that the columns say about the loaded document, in a form that does not depend on the segment.
    fn facts(&self) -> impl Iterator<Item = impl PartialEq + use<'s>> + use<'_, 's> {
        self.nodes.iter().map(|node| {
            let kept = &self.paths[node.path];
            let path = self.segment.path(kept.number);
            let is_in_filter = |(text, _): &(&str, ValueKind)| {
                !path.has_filter || self.segment.filter(kept.number).is_some_and(|filter| filter.may_have_text(text))
            };
            let value = node.value.filter(is_in_filter);
            let document = (self.is_json, self.declares_ids);
            (document, node.position, kept.depth, path.is_attribute, self.name(node), &path.name.prefix, value)
        })
    }
}

/// Whether some documents of `stored` have the same nodes and values as the documents of `fresh`, in this order.
#[must_use]
pub fn are_equal(stored: &Segment<'_>, documents: &[u32], fresh: &Segment<'_>) -> bool {
    let whole = |segment| Reassembly::of_paths(segment, &vec![Some(true); segment.paths.all.len()]);
    let Some((mut one, mut other)) = whole(stored).zip(whole(fresh)) else { return false };
    (0..).zip(documents).all(|(number, document)| {
        one.load(*document);
        other.load(number);
        // Which names go to wildcards depends on the other documents, so the paths may run out in only one of the two.
        one.facts().eq(other.facts()) || fresh.irregular().contains(number as usize)
    })
}
