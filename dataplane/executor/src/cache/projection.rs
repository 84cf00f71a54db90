//! The parts of all documents of a container that queries look at, side by side.
//!
//! ```text
//!  o1.xml  <order id="1"><total>7</total>…</order> ─┐   total, with content     <order><total>7</total></order>
//!  o2.xml  <order id="2"><total>9</total>…</order> ─┼──────────────────────►    <order><total>9</total></order>
//!  o3.xml  <letter>…</letter>                      ─┘                           one tree with one root
//! ```
//!
//! So a query that needs nothing else runs once for thousands of documents, and over a small part of their memory. There are
//! several such trees, segments, so that a changed document leaves most of them as they are.

use super::container::HeapSize;
use crate::error::failed;
use crate::limits::PROJECTION_SUMMARY_FACTOR;
use phoenixmldb_protocol::projecting::Grafting;
use phoenixmldb_protocol::transport::TransportError;
use phoenixmldb_types::DocumentName;
use phoenixmldb_xdm::events::SinkError;
use phoenixmldb_xdm::{EventSink, Tree, TreeBuilder};
use phoenixmldb_xquery::distribute::projection::Parts;
use std::collections::BTreeSet;
use std::sync::Arc;

/// What the cache knows about a projection.
pub(crate) enum ProjectionEntry {
    Built(Projection),
    /// Queries have read this many candidate documents instead of building it.
    Postponed(u64),
}

impl HeapSize for ProjectionEntry {
    fn heap_bytes(&self) -> usize {
        match self {
            Self::Built(projection) => projection.bytes(),
            Self::Postponed(_) => 0,
        }
    }
}

impl HeapSize for Parts {
    fn heap_bytes(&self) -> usize {
        let names = [&self.places, &self.contents, &self.attributes];
        names.into_iter().flatten().map(|name| size_of_val(name) + name.uri.len() + name.local.len()).sum()
    }
}

/// A projection of a container in one shard, in the order of its documents.
#[derive(Clone, Debug, Default)]
pub(crate) struct Projection {
    pub(crate) segments: Vec<Arc<Segment>>,
    /// The last document that it accounts for; `None`: it reaches to the end of the container.
    pub(crate) last: Option<DocumentName>,
}

/// The parts of some neighbouring documents.
#[derive(Debug)]
pub(crate) struct Segment {
    pub(crate) tree: Arc<Tree>,

    documents: Places,
}

/// Which rows belong to which document. Documents without any part have no place.
#[derive(Debug, Default)]
struct Places {
    /// All names, one behind the other.
    names: String,
    /// For each document the end of its name, and its last row.
    ends: Vec<(u32, u32)>,
}

fn narrow(value: usize) -> u32 {
    u32::try_from(value).expect("a segment is bounded")
}

impl Places {
    fn push(&mut self, name: &str, last_row: u32) {
        self.names.push_str(name);
        self.ends.push((narrow(self.names.len()), last_row));
    }

    fn name(&self, place: usize) -> &str {
        let from = place.checked_sub(1).map_or(0, |before| self.ends[before].0);
        &self.names[from as usize..self.ends[place].0 as usize]
    }

    /// The rows of a document. Row 0 is the root of the tree.
    fn first_row(&self, place: usize) -> u32 {
        place.checked_sub(1).map_or(0, |before| self.ends[before].1) + 1
    }

    fn has_at(&self, place: usize, name: &str) -> bool {
        place < self.ends.len() && self.name(place) == name
    }

    /// The first place whose name is not below another one.
    fn from(&self, name: &str) -> usize {
        let (mut low, mut high) = (0, self.ends.len());
        while low < high {
            let middle = usize::midpoint(low, high);
            if self.name(middle) < name { low = middle + 1 } else { high = middle }
        }
        low
    }
}

impl Segment {
    /// The name of the document that a row came from.
    pub(crate) fn document_of(&self, row: u32) -> &str {
        self.documents.name(self.documents.ends.partition_point(|(_, last)| *last < row))
    }

    pub(crate) fn document_names(&self) -> impl Iterator<Item = &str> {
        (0..self.documents.ends.len()).map(|place| self.documents.name(place))
    }

    /// The name of the first document.
    fn first(&self) -> &str {
        self.documents.name(0)
    }

    /// An estimate of the memory that the segment takes, in bytes, with what queries add to the tree.
    fn bytes(&self) -> usize {
        self.tree.bytes() * PROJECTION_SUMMARY_FACTOR
            + self.documents.names.len()
            + size_of_val(&self.documents.ends[..])
    }
}

impl Projection {
    pub(crate) fn bytes(&self) -> usize {
        self.segments.iter().map(|segment| segment.bytes()).sum()
    }

    /// The number of documents that have any of the parts.
    pub(crate) fn documents(&self) -> usize {
        self.segments.iter().map(|segment| segment.documents.ends.len()).sum()
    }

    /// The projection after some documents have changed. `read` sends the events of a document as it is now; none for one
    /// that is gone.
    pub(crate) fn updated(
        &self,
        segment_bytes: usize,
        changed: &BTreeSet<DocumentName>,
        mut read: impl FnMut(&DocumentName, &mut Grafting<'_>) -> Result<(), TransportError>,
    ) -> Result<Self, TransportError> {
        let mut builder = ProjectionBuilder::new(segment_bytes);
        for (at, segment) in self.segments.iter().enumerate() {
            // The first segment begins with all names before it, and the last one ends with all behind it.
            let (first, next) = ((at > 0).then(|| segment.first()), self.segments.get(at + 1).map(|next| next.first()));
            let is_within = |name: &&DocumentName| {
                first.is_none_or(|first| name.as_str() >= first) && next.is_none_or(|next| name.as_str() < next)
            };
            let mut changes = changed.iter().filter(is_within).peekable();
            if changes.peek().is_none() && !builder.has_room_for(segment) {
                builder.keep(segment);
                continue;
            }
            let mut place = 0;
            for name in changes {
                let from = segment.documents.from(name.as_str());
                builder.copy(segment, place..from).map_err(failed)?;
                place = from + usize::from(segment.documents.has_at(from, name.as_str()));
                builder.add(name, |sink| read(name, sink))?;
            }
            builder.copy(segment, place..segment.documents.ends.len()).map_err(failed)?;
        }
        if self.segments.is_empty() {
            for name in changed {
                builder.add(name, |sink| read(name, sink))?;
            }
        }
        Ok(Self { last: self.last.clone(), ..builder.finish() })
    }
}

/// Builds a projection from documents in the order of their names.
pub(crate) struct ProjectionBuilder {
    segment_bytes: usize,
    done: Vec<Arc<Segment>>,
    tree: TreeBuilder,
    documents: Places,
}

fn opened() -> TreeBuilder {
    let mut tree = TreeBuilder::default();
    tree.start_document().expect("a single node fits into every tree");
    tree
}

impl ProjectionBuilder {
    pub(crate) fn new(segment_bytes: usize) -> Self {
        Self { segment_bytes, done: Vec::new(), tree: opened(), documents: Places::default() }
    }

    /// Takes out the segment that the last document has filled, if any.
    pub(crate) fn take_full(&mut self) -> Option<Arc<Segment>> {
        self.done.pop()
    }

    /// Adds the parts of a document behind all others. `send` sends its events.
    pub(crate) fn add(
        &mut self,
        name: &DocumentName,
        send: impl FnOnce(&mut Grafting<'_>) -> Result<(), TransportError>,
    ) -> Result<(), TransportError> {
        let before = self.tree.rows();
        send(&mut Grafting(&mut self.tree))?;
        self.tree.end_json();
        self.end_document(name.as_str(), before);
        Ok(())
    }

    fn end_document(&mut self, name: &str, before: u32) {
        if self.tree.rows() > before {
            self.documents.push(name, self.tree.rows() - 1);
            if self.tree.held_bytes() >= self.segment_bytes {
                self.close();
            }
        }
    }

    /// Adds documents of a segment, which come behind all others.
    fn copy(&mut self, segment: &Segment, places: std::ops::Range<usize>) -> Result<(), SinkError> {
        if places.is_empty() {
            return Ok(());
        }
        let (first, before) = (segment.documents.first_row(places.start), self.tree.rows());
        self.tree.copy_rows(&segment.tree, first, segment.documents.ends[places.end - 1].1)?;
        for place in places {
            let last_row = segment.documents.ends[place].1 - first + before;
            let first_row = segment.documents.first_row(place);
            if segment.tree.is_json_row(first_row) {
                self.tree.mark_json(first_row - first + before..last_row + 1);
            }
            self.documents.push(segment.documents.name(place), last_row);
        }
        if self.tree.held_bytes() >= self.segment_bytes {
            self.close();
        }
        Ok(())
    }

    /// Whether a segment is so small that it had better become a part of the one that is being built.
    fn has_room_for(&self, segment: &Segment) -> bool {
        !self.documents.ends.is_empty() && self.tree.held_bytes() + segment.tree.bytes() < self.segment_bytes
    }

    /// Takes over a segment as it is.
    fn keep(&mut self, segment: &Arc<Segment>) {
        self.close();
        self.done.push(segment.clone());
    }

    fn close(&mut self) {
        if self.documents.ends.is_empty() {
            return;
        }
        let mut tree = std::mem::replace(&mut self.tree, opened());
        tree.end_document().expect("the root is open");
        let segment = Segment { tree: tree.finish(), documents: std::mem::take(&mut self.documents) };
        self.done.push(Arc::new(segment));
    }

    pub(crate) fn finish(mut self) -> Projection {
        self.close();
        Projection { segments: self.done, last: None }
    }
}
