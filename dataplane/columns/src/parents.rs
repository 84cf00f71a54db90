//! Which rows of a path belong to which rows of its parent.

use crate::limits::DENSE_PARENTS_MAX;
use crate::packing::unpack_ascending;
use phoenixmldb_store::KvError;
use phoenixmldb_store::codec::Reader;
use std::ops::Range;

#[derive(Debug)]
pub(crate) struct Parents {
    /// For each row, that of its parent.
    pub(crate) rows: Vec<u32>,
    /// For each row of the parent and one more, the number of rows before its own. Empty for a sparse path.
    starts: Vec<u32>,
}

impl Parents {
    pub(crate) fn decode(reader: &mut Reader<'_>, count: u32, parent_count: u32) -> Result<Self, KvError> {
        let rows = unpack_ascending(reader, count, parent_count as usize)?;
        let mut starts = Vec::new();
        if parent_count as usize <= rows.len() * DENSE_PARENTS_MAX {
            starts.resize(parent_count as usize + 1, 0);
            rows.iter().for_each(|parent| starts[*parent as usize + 1] += 1);
            let mut sum = 0;
            for start in &mut starts {
                sum += *start;
                *start = sum;
            }
        }
        Ok(Self { rows, starts })
    }

    #[inline]
    fn start(&self, parent: u32) -> u32 {
        self.starts
            .get(parent as usize)
            .copied()
            .unwrap_or_else(|| self.rows.partition_point(|row| *row < parent) as u32)
    }

    pub(crate) fn heap_bytes(&self) -> usize {
        (self.rows.len() + self.starts.len()) * size_of::<u32>()
    }
}

/// Leads from the rows of a path to those of one below it, and back. It omits the levels that are one-to-one.
pub(crate) struct Route<'s>(pub(crate) Vec<&'s Parents>);

impl Route<'_> {
    #[inline]
    pub(crate) fn down(&self, row: u32) -> Range<u32> {
        self.down_from(row..row + 1)
    }

    #[inline]
    pub(crate) fn down_from(&self, rows: Range<u32>) -> Range<u32> {
        self.0.iter().rfold(rows, |rows, level| level.start(rows.start)..level.start(rows.end))
    }

    #[inline]
    pub(crate) fn up(&self, row: u32) -> u32 {
        self.0.iter().fold(row, |row, level| level.rows[row as usize])
    }
}
