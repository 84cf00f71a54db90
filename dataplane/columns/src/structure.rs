//! Summarizes the paths and values of a segment. Each different value is examined once, however many rows have it.

use crate::paths::ROOT;
use crate::segment::Segment;
use crate::values::ValueKind;
use fixedbitset::FixedBitSet;
use phoenixmldb_structure::{Content, Path, Repetition, Structure};
use phoenixmldb_xdm::QName;
use phoenixmldb_xdm::types::NameTest;
use std::collections::{BTreeMap, HashMap};

/// Stands for the document of a row that is not summarized.
const OMITTED: u32 = u32::MAX;

/// The rows of one path of the segment.
struct Rows {
    path: u32,
    documents: Vec<u32>,
    contents: Vec<Content>,
}

/// What the walk over the paths of a segment keeps.
struct Walk<'a> {
    /// The steps to the only elements that are summarized, apart from their ancestors and descendants.
    within: &'a [NameTest],
    /// The documents that have each element name.
    documents: HashMap<QName, FixedBitSet>,
}

/// A row of a child: the twin and the row of its parent, its position in its document, and its place among the summarized children.
type Occurrence = (usize, u32, u32, usize);

/// Counts in which order the names of the children first occur in each parent.
fn add_order(children: &mut [Path], mut occurrences: Vec<Occurrence>) {
    // The stable sort merges the runs that the children have added.
    occurrences.sort_by_key(|(twin, parent, position, _)| (*twin, *parent, *position));
    let mut last_parents = vec![None; children.len()];
    for siblings in occurrences.chunk_by(|one, other| (one.0, one.1) == (other.0, other.1)) {
        let mut previous = None;
        for &(twin, parent, _, child) in siblings {
            if last_parents[child].replace((twin, parent)) != Some((twin, parent))
                && let Some(sibling) = previous.replace(children[child].name_hash())
            {
                children[child].add_predecessor(sibling);
            }
        }
    }
}

/// A repetition, with the documents that it has counted.
struct Spread {
    repetition: Repetition,
    documents: FixedBitSet,
}

impl Spread {
    fn new(documents: usize) -> Self {
        Self { repetition: Repetition::default(), documents: FixedBitSet::with_capacity(documents) }
    }

    fn add_parent(&mut self, document: u32, nodes: usize) {
        self.repetition.documents += u64::from(!self.documents.put(document as usize));
        self.repetition.add_parent(nodes as u64);
    }
}

impl Segment<'_> {
    /// The documents that [`Self::structure`] cannot take: the irregular ones, and those with nodes on a wildcard. `None` if a
    /// part of the segment is unreadable.
    pub fn without_structure(&self) -> Option<FixedBitSet> {
        let mut documents = self.irregular().clone();
        for (number, path) in (0..).zip(&self.paths.all).filter(|(_, path)| path.is_wildcard()) {
            let route = self.route(ROOT, number)?;
            documents.extend((0..path.rows).map(|row| route.up(row) as usize));
        }
        Some(documents)
    }

    /// The summary of some documents, along the path `within` and below it. `None` if a part of the segment is unreadable, or a value
    /// is unknown.
    pub fn structure(&self, documents: &[u32], within: &[NameTest]) -> Option<Structure> {
        let all = self.documents();
        let mut rows = Rows { path: ROOT, documents: vec![OMITTED; all], contents: vec![Content::Elements; all] };
        documents.iter().for_each(|document| rows.documents[*document as usize] = *document);
        let mut walk = Walk { within, documents: HashMap::new() };
        let root = self.summarize(&mut [rows], 0, &mut walk)?;
        let counts = walk.documents.iter().map(|(name, documents)| (name, documents.count_ones(..) as u64));
        self.damage().is_none().then(|| Structure::new(root, counts))
    }

    /// `twins` are the paths that differ only in prefixes.
    fn summarize(&self, twins: &mut [Rows], depth: usize, walk: &mut Walk<'_>) -> Option<Path> {
        let mut summary = Path::new(&self.path(twins[0].path).name);
        // A child element overrides the content that an attribute has declared.
        for are_attributes in [true, false] {
            self.add_children(&mut summary, twins, are_attributes, depth, walk)?;
        }
        for rows in twins.iter().filter(|rows| rows.documents.iter().any(|document| *document != OMITTED)) {
            summary.offer_prefix(&self.path(rows.path).name.prefix);
            self.add_values(&mut summary, rows)?;
        }
        Some(summary)
    }

    fn add_children(
        &self,
        summary: &mut Path,
        twins: &mut [Rows],
        are_attributes: bool,
        depth: usize,
        walk: &mut Walk<'_>,
    ) -> Option<()> {
        let mut by_name: BTreeMap<_, Vec<(usize, u32)>> = BTreeMap::new();
        for (twin, rows) in twins.iter().enumerate() {
            for &child in
                self.path(rows.path).children.iter().filter(|it| self.path(**it).is_attribute == are_attributes)
            {
                let name = &self.path(child).name;
                by_name.entry((&name.local, &name.uri)).or_default().push((twin, child));
            }
        }
        if by_name.is_empty() {
            return Some(());
        }
        let mut totals = Vec::from_iter(twins.iter().map(|rows| vec![0_usize; rows.documents.len()]));
        let mut children = Vec::new();
        let mut occurrences = Vec::new();
        for members in by_name.values() {
            let name = &self.path(members[0].1).name;
            // The others still tell what their parents contain.
            let is_wanted = are_attributes || walk.within.get(depth).is_none_or(|step| step.accepts(name));
            let mut spread = Spread::new(self.documents());
            let mut below = Vec::new();
            for siblings in members.chunk_by(|one, other| one.0 == other.0) {
                let twin = siblings[0].0;
                let mut parents = Vec::new();
                for (_, child) in siblings {
                    let known = parents.len();
                    let rows = self.rows_below(&mut twins[twin], *child, &mut parents)?;
                    if is_wanted && by_name.len() > 1 && parents.len() > known {
                        let positions = self.positions(*child)?.iter().zip(&rows.documents);
                        let positions = positions.filter(|(_, document)| **document != OMITTED);
                        let found = parents[known..].iter().zip(positions);
                        occurrences
                            .extend(found.map(|(parent, (position, _))| (twin, *parent, *position, children.len())));
                    }
                    below.push(rows);
                }
                parents.sort_unstable();
                for run in parents.chunk_by(u32::eq) {
                    spread.add_parent(twins[twin].documents[run[0] as usize], run.len());
                    totals[twin][run[0] as usize] += run.len();
                }
            }
            if is_wanted && spread.repetition.documents > 0 {
                if !are_attributes && depth + 1 >= walk.within.len() {
                    walk.documents.entry(name.clone()).or_default().union_with(&spread.documents);
                }
                let mut child = self.summarize(&mut below, depth + 1, walk)?;
                child.repetition = spread.repetition;
                children.push(child);
            }
        }
        add_order(&mut children, occurrences);
        let mut any = Spread::new(self.documents());
        for (rows, totals) in twins.iter().zip(totals) {
            let parents = rows.documents.iter().zip(totals).filter(|(_, nodes)| *nodes > 0);
            parents.for_each(|(document, nodes)| any.add_parent(*document, nodes));
        }
        summary.set_children(are_attributes, children, any.repetition);
        Some(())
    }

    /// Notes what the rows of a child say about the content of their parents, and lists the parent of each that is summarized.
    fn rows_below(&self, above: &mut Rows, child: u32, parents: &mut Vec<u32>) -> Option<Rows> {
        let path = self.path(child);
        let route = self.route(above.path, child)?;
        let count = path.rows as usize;
        let mut rows = Rows { path: child, documents: vec![OMITTED; count], contents: vec![Content::Untyped; count] };
        let may_be_type = path.is_attribute && Content::is_json_type(&path.name);
        let root = (above.path == ROOT).then_some(&path.name);
        let of_parent = [false, true].map(|is_json| Content::of_parent(is_json, &path.name));
        let of_element = [false, true].map(|is_json| Content::of_element(is_json, root));
        for row in 0..path.rows {
            let parent = route.up(row);
            let document = above.documents[parent as usize];
            if document == OMITTED {
                continue;
            }
            let is_json = self.paths.json.contains(document as usize);
            if is_json && may_be_type {
                let values = self.values(child)?;
                above.contents[parent as usize] = Content::of_json_type(values.dictionary.text(values.entry(row)?));
                continue;
            }
            if !path.is_attribute {
                above.contents[parent as usize] = of_parent[usize::from(is_json)];
                rows.contents[row as usize] = of_element[usize::from(is_json)];
            }
            rows.documents[row as usize] = document;
            parents.push(parent);
        }
        Some(rows)
    }

    fn add_values(&self, summary: &mut Path, rows: &Rows) -> Option<()> {
        let values = rows.contents.iter().any(|content| content.has_text()).then(|| self.values(rows.path)).flatten();
        let entries = values.map_or(0, |values| values.dictionary.len());
        // For each kind of content: the rows of each entry, and then those without one.
        let mut counts = Content::ALL.map(|_| Vec::<u32>::new());
        for (row, content) in (0..).zip(&rows.contents).filter(|(row, _)| rows.documents[*row as usize] != OMITTED) {
            let counts = &mut counts[*content as usize];
            if counts.is_empty() {
                counts.resize(entries as usize + 1, 0);
            }
            let entry = values.filter(|_| content.has_text()).and_then(|values| values.entry(row));
            counts[entry.unwrap_or(entries) as usize] += 1;
        }
        for (content, counts) in Content::ALL.into_iter().zip(counts) {
            for (entry, count) in (0..).zip(counts).filter(|(_, count)| *count > 0) {
                let value = values.filter(|_| entry < entries).map(|values| values.dictionary.value(entry));
                // Columns may omit short text with a comment in it.
                if value.is_none() && content == Content::Untyped {
                    return None;
                }
                let text = value.filter(|(_, kind)| *kind != ValueKind::Long).map(|(text, _)| text);
                summary.add_nodes(content, text, count.into());
            }
        }
        Some(())
    }
}
