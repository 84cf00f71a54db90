//! How each column family is stored in files.

use phoenixmldb_store::keyspace;
use phoenixmldb_store::kv::Cf;
use rocksdb::{BlockBasedIndexType, BlockBasedOptions, Cache, DBCompressionType, Options, SliceTransform};

/// Write buffer from which RocksDB's default sizes of files and levels apply, in bytes. With a smaller buffer they
/// shrink too, so that compactions need less free space.
pub(crate) const WRITE_BUFFER_BYTES_DEFAULT: u64 = 32 << 20;

/// Write buffer from which the disk has room for larger compactions, in bytes: that of a disk of 4 GiB.
const ROOMY_WRITE_BUFFER_BYTES_MIN: u64 = 8 << 20;

/// A page of document content before compression, in bytes. Scans and compactions pay for each page, and decompressing this
/// much adds some microseconds to an uncached get.
const CONTENT_PAGE_BYTES: usize = 16 << 10;

/// Size of the Bloom filter of a write buffer, as a share of the buffer: about ten bits for each of its keys.
const WRITE_BUFFER_FILTER_SHARE: f64 = 0.015;

/// Files of level 0 that start a compaction, in files. Each compaction rewrites the level below, so the families that
/// get most of the bytes wait for twice RocksDB's default, unless space is short.
pub(crate) const fn level_0_files(cf: Cf, write_buffer_bytes: u64) -> u8 {
    if matches!(cf, Cf::Block | Cf::Index) && write_buffer_bytes >= ROOMY_WRITE_BUFFER_BYTES_MIN { 8 } else { 4 }
}

pub(crate) fn family_options(cf: Cf, cache: &Cache, write_buffer_bytes: u64) -> Options {
    let mut table = BlockBasedOptions::default();
    table.set_block_cache(cache);
    table.set_bloom_filter(10.0, false);
    table.set_cache_index_and_filter_blocks(true);
    if matches!(cf, Cf::Write | Cf::Block | Cf::Index) {
        // The first read of a file then loads a few pages, instead of megabytes of index and filter.
        table.set_index_type(BlockBasedIndexType::TwoLevelIndexSearch);
        table.set_partition_filters(true);
    }
    if cf == Cf::Block {
        table.set_block_size(CONTENT_PAGE_BYTES);
    }
    let mut family = Options::default();
    family.set_block_based_table_factory(&table);
    family.set_write_buffer_size(write_buffer_bytes as usize);
    family.set_level_zero_file_num_compaction_trigger(level_0_files(cf, write_buffer_bytes).into());
    if write_buffer_bytes < WRITE_BUFFER_BYTES_DEFAULT {
        family.set_target_file_size_base(write_buffer_bytes);
        family.set_max_bytes_for_level_base(4 * write_buffer_bytes);
    }
    if cf == Cf::Write {
        family.set_prefix_extractor(SliceTransform::create("phoenixmldb.document", keyspace::without_timestamp, None));
    }
    // Most lookups of these find nothing: a new document, a lock, the mark of a dropped container.
    if matches!(cf, Cf::Write | Cf::Lock | Cf::Meta) {
        family.set_memtable_prefix_bloom_ratio(WRITE_BUFFER_FILTER_SHARE);
        family.set_memtable_whole_key_filtering(cf != Cf::Write);
    }
    family.set_compression_type(DBCompressionType::Lz4);
    family
}
