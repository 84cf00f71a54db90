//! Copies documents from a segment into a new one, without reading their blocks.

use crate::limits::PATHS_MAX;
use crate::parents::Route;
use crate::paths::ROOT;
use crate::segment::Segment;
use crate::values::{UNKNOWN, Values};
use crate::writer::{ColumnWriter, NODE_BYTES};
use std::ops::Range;

struct SourceColumn<'s> {
    from_parent: Route<'s>,
    positions: &'s [u32],
    values: Option<&'s Values>,
    /// Only a wildcard has them.
    names: Option<&'s Values>,
    /// The number of the path in the new segment, once it has one.
    target: Option<u32>,
    /// For each entry of the dictionary, its code in the new segment, once it has one.
    codes: Vec<u32>,
    name_codes: Vec<u32>,
    /// The rows of the current document, and where they begin in the new segment.
    rows: Range<u32>,
    target_row: u32,
}

/// A segment with all its parts loaded. It serves one writer.
pub struct MergeSource<'s> {
    segment: &'s Segment<'s>,
    columns: Vec<SourceColumn<'s>>,
    /// The paths of the current document, each behind its parent.
    paths: Vec<u32>,
}

impl<'s> MergeSource<'s> {
    /// `None` if a part cannot be read.
    #[must_use]
    pub fn new(segment: &'s Segment<'s>) -> Option<Self> {
        let column = |path: u32| {
            let values = segment.values(path);
            let names = segment.path(path).is_wildcard().then(|| segment.names(path)).flatten();
            let untranslated =
                |values: Option<&Values>| vec![UNKNOWN; values.map_or(0, |values| values.dictionary.len() as usize)];
            Some(SourceColumn {
                from_parent: segment.route(segment.path(path).parent, path)?,
                positions: if path == ROOT { &[] } else { segment.positions(path)? },
                values,
                names,
                target: (path == ROOT).then_some(ROOT),
                codes: untranslated(values),
                name_codes: untranslated(names),
                rows: 0..0,
                target_row: 0,
            })
        };
        let columns = (0..segment.paths.all.len() as u32).map(column).collect::<Option<_>>()?;
        segment.damage().is_none().then_some(Self { segment, columns, paths: Vec::new() })
    }

    /// Finds the rows of a document, and returns whether the writer takes all of its paths.
    fn locate(&mut self, document: u32, writer: &ColumnWriter) -> bool {
        self.columns[ROOT as usize].rows = document..document + 1;
        self.paths.clear();
        self.paths.push(ROOT);
        let mut missing = 0;
        let mut expanded = 0;
        while let Some(&parent) = self.paths.get(expanded) {
            expanded += 1;
            let SourceColumn { rows: Range { start, end }, target, .. } = self.columns[parent as usize];
            for &path in &self.segment.path(parent).children {
                let column = &mut self.columns[path as usize];
                column.rows = column.from_parent.down_from(start..end);
                if !column.rows.is_empty() {
                    column.target = column.target.or_else(|| writer.find_path(target?, self.segment.path(path)));
                    let is_new_name = column.target.is_none() && column.names.is_none();
                    if is_new_name && target.map_or_else(|| writer.is_out_of_paths(), |parent| writer.is_closed(parent))
                    {
                        return false;
                    }
                    missing += usize::from(column.target.is_none());
                    self.paths.push(path);
                }
            }
        }
        writer.paths.all.len() + missing <= PATHS_MAX
    }

    /// Returns false, and adds nothing, if the document is irregular here, or the new segment would store it differently.
    pub fn copy(&mut self, document: u32, writer: &mut ColumnWriter) -> bool {
        if self.segment.irregular().contains(document as usize) || !self.locate(document, writer) {
            return false;
        }
        let number = writer.paths.all[ROOT as usize].rows;
        writer.paths.all[ROOT as usize].rows += 1;
        self.columns[ROOT as usize].target_row = number;
        if self.segment.paths.json.contains(document as usize) {
            writer.paths.json.grow_and_insert(number as usize);
        }
        if self.segment.paths.declaring_ids.contains(document as usize) {
            writer.paths.declaring_ids.grow_and_insert(number as usize);
        }
        for &number in &self.paths[1..] {
            let path = self.segment.path(number);
            let (above, rest) = self.columns.split_at_mut(number as usize);
            let parent = &above[path.parent as usize];
            let source = &mut rest[0];
            let parent_target = parent.target.expect("a parent is copied before its children");
            let target = *source.target.get_or_insert_with(|| writer.copy_path(parent_target, path)) as usize;
            source.target_row = writer.paths.all[target].rows;
            writer.paths.all[target].rows += source.rows.len() as u32;
            let column = &mut writer.columns[target];
            for row in source.rows.clone() {
                column.parents.push(source.from_parent.up(row) - parent.rows.start + parent.target_row);
                column.positions.push(source.positions[row as usize]);
                let value_bytes = match source.values {
                    Some(values) => column.values.copy(values, row, &mut source.codes),
                    None => column.values.push(None),
                };
                writer.bytes += NODE_BYTES + value_bytes;
                if let Some(names) = source.names {
                    writer.bytes += NODE_BYTES + column.names.copy(names, row, &mut source.name_codes);
                }
            }
        }
        true
    }
}
