//! Partial groups that are too many for memory, partitioned on disk by a hash of their keys. Everything here blocks.
//!
//! Equal keys have equal hashes however they are spelled, so no group spans two partitions, and the query can finish one
//! partition before it loads the next.

use crate::limits::{GROUP_PARTITIONS_MAX, SORT_MEMORY_BYTES_MAX};
use crate::results::partial_groups::{Partial, PartialColumn, folded};
use crate::results::spill::{damaged, read_keys, write_keys};
use crate::results::spill_space::SpillFile;
use phoenixmldb_protocol::error::CoordinatorError;
use phoenixmldb_store::KvError;
use phoenixmldb_store::codec::{Reader, Writer};
use phoenixmldb_xdm::atomic::Moment;
use phoenixmldb_xdm::atomic::compare::{Comparison, grouping_key};
use phoenixmldb_xquery::distribute::SortKeys;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::ops::Range;

pub(crate) struct SpilledGroups {
    file: SpillFile,
    columns: Vec<PartialColumn>,
    current: Moment,
    /// Where the records of each partition are in the file.
    extents: Vec<Vec<Range<u64>>>,
}

fn read_partial(reader: &mut Reader<'_>) -> Result<Partial, KvError> {
    Ok(Partial { document: reader.text()?.to_owned(), number: reader.varint()?, columns: read_keys(reader)? })
}

impl SpilledGroups {
    pub(crate) fn new(file: SpillFile, columns: Vec<PartialColumn>, current: Moment) -> Self {
        Self { file, columns, current, extents: vec![Vec::new(); GROUP_PARTITIONS_MAX] }
    }

    /// Keys with a collation are left out, because the coordinator cannot tell which of them are equal.
    fn partition_of(&self, partial: &Partial) -> usize {
        let comparison = Comparison { implicit_zone: self.current.zone.unwrap_or(0), collation: None };
        let mut hasher = DefaultHasher::new();
        let keys = partial.columns.iter().zip(&self.columns).filter(|(_, column)| **column == PartialColumn::Key);
        keys.flat_map(|(values, _)| values).for_each(|value| grouping_key(value, &comparison).hash(&mut hasher));
        (hasher.finish() % GROUP_PARTITIONS_MAX as u64) as usize
    }

    pub(crate) fn add(&mut self, partials: Vec<Partial>) -> Result<(), CoordinatorError> {
        let mut writers: Vec<Writer> = std::iter::repeat_with(Writer::new).take(GROUP_PARTITIONS_MAX).collect();
        for partial in partials {
            let writer = &mut writers[self.partition_of(&partial)];
            let head = std::mem::replace(writer, Writer::new()).bytes(partial.document.as_bytes());
            *writer = write_keys(head.varint(partial.number), &partial.columns);
        }
        for (writer, extents) in writers.into_iter().zip(&mut self.extents).filter(|(writer, _)| !writer.is_empty()) {
            let bytes = writer.finish();
            let start = self.file.append(&bytes)?;
            extents.push(start..start + bytes.len() as u64);
        }
        Ok(())
    }

    /// The partial groups of a partition, in the order of their documents. Error: they exceed the memory of a query.
    pub(crate) fn load(&self, partition: usize) -> Result<Vec<SortKeys>, CoordinatorError> {
        let mut partials = Vec::new();
        let mut held_bytes = 0;
        let mut fold_at_bytes = SORT_MEMORY_BYTES_MAX.min(phoenixmldb_memory::request_bytes_max() / 4);
        for extent in &self.extents[partition] {
            let mut bytes = vec![0; (extent.end - extent.start) as usize];
            self.file.read(extent.start, &mut bytes)?;
            let mut reader = Reader::new("partial groups", &bytes);
            while !reader.is_empty() {
                let partial = read_partial(&mut reader).map_err(damaged)?;
                held_bytes += partial.bytes();
                partials.push(partial);
            }
            if held_bytes > fold_at_bytes {
                partials = folded(partials, &self.columns, self.current);
                held_bytes = partials.iter().map(Partial::bytes).sum();
                fold_at_bytes = fold_at_bytes.max(2 * held_bytes);
            }
            phoenixmldb_memory::check()?;
        }
        Ok(folded(partials, &self.columns, self.current).into_iter().map(|partial| partial.columns).collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::results::spill_space::SpillSpace;
    use phoenixmldb_protocol::items::value_from_wire;
    use phoenixmldb_protocol::time::utc;
    use std::sync::Arc;

    #[test]
    fn equal_keys_share_a_partition_however_they_are_spelled() {
        let space = Arc::new(SpillSpace::new(std::env::temp_dir(), u64::MAX));
        let columns = vec![PartialColumn::Key, PartialColumn::CollatedKey];
        for keys in [
            [("integer", "1"), ("double", "1e0"), ("decimal", "1.00")],
            [("double", "0"), ("double", "-0"), ("integer", "0")],
            [("string", "a"), ("anyURI", "a"), ("token", "a")],
            [("time", "12:00:00"), ("time", "13:00:00+01:00"), ("time", "12:00:00Z")],
        ] {
            let mut spilled = SpilledGroups::new(space.create_file().unwrap(), columns.clone(), utc(0));
            for ((type_name, lexical), collated) in keys.into_iter().zip(["ss", "SS", "ß"]) {
                let values = [value_from_wire(type_name, lexical), value_from_wire("string", collated)];
                let columns = values.map(|value| vec![value.unwrap()]).into();
                spilled.add(vec![Partial { document: String::new(), number: 0, columns }]).unwrap();
            }
            let sizes = (0..GROUP_PARTITIONS_MAX).map(|partition| spilled.load(partition).unwrap().len());
            assert_eq!(sizes.filter(|size| *size > 0).collect::<Vec<_>>(), [3], "{keys:?}");
        }
    }
}
