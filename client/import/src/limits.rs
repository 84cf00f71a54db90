//! Bounds of reading files and archives.

/// First bytes of a file that show what it holds, in bytes: the mark of a tar archive ends at 262.
pub const HEAD_BYTES: usize = 1024;

/// Longest beginning that is read to see whether a text has several JSON values, in bytes: more than the first value of
/// nearly every log.
pub const FIRST_VALUE_BYTES_MAX: usize = 1024 * 1024;

/// First rows of a CSV file that determine the types of its columns, in rows. They are read before anything is stored.
pub const CSV_SAMPLE_ROWS_MAX: usize = 10_000;

/// Most text in those rows, in bytes: each cell takes some 24 bytes more in memory.
pub const CSV_SAMPLE_BYTES_MAX: usize = 4 << 20;

/// First rows of a CSV file among which the header is looked for, in rows: more than the title of any report.
pub const CSV_TOP_ROWS_MAX: usize = 50;

/// Most rows that `--skip-footer` skips, in rows: they are held in memory, and no report has longer footnotes.
pub const CSV_FOOTER_ROWS_MAX: u16 = 100;

/// Text from its first byte above 7F on that decides the encoding of a CSV file, in bytes.
pub const CSV_ENCODING_SAMPLE_BYTES: usize = 256 << 10;

/// Fewest bytes above 7F from which an encoding other than the Western one is inferred. A few words fit many encodings.
pub const CSV_ENCODING_EVIDENCE_BYTES_MIN: usize = 100;

/// Text of a file that may be read again after broken records however small the file is, in bytes.
pub const REREAD_BYTES_MIN: usize = 1 << 20;

/// How many times its size a file may be read again beyond that. If every line opens a quote or a bracket that the
/// following lines keep open, the work would otherwise be quadratic.
pub const REREAD_FACTOR: usize = 4;

/// Most of a record that is kept while its end is searched for, in bytes: the largest document, and the record after it.
pub const SCANNED_BYTES_MAX: usize = phoenixmldb_types::limits::DOCUMENT_BYTES_MAX + (8 << 20);

/// Most of standard input that is read to recognize its format, in bytes: several blocks of any compression.
pub const PEEKED_BYTES_MAX: usize = 16 << 20;

/// Most names of records that are remembered to find the one after a broken record. A bibliography has about ten.
pub const RECORD_NAMES_MAX: usize = 32;

/// Most open elements that one end tag closes in a broken record, in levels, which keeps the search for its start tag short.
pub const MISNESTED_LEVELS_MAX: usize = 64;

/// Most DTDs that an import keeps parsed: DITA has about ten document types.
pub const CACHED_DTDS_MAX: usize = 16;

/// Memory for unpacking xz, in KiB: four times what its strongest preset needs. A file can ask for gigabytes.
pub const XZ_KIB_MAX: u32 = 256 * 1024;

/// Most files in an archive, in entries: their names are in memory, about half a GiB.
pub const ARCHIVE_ENTRIES_MAX: usize = 4_000_000;

/// Bytes that an archive may hold however small it is, in bytes: that much is read within a minute.
pub const ARCHIVE_BYTES_FREE: u64 = 1024 * 1024 * 1024;

/// How many times larger than the archive its files may be beyond that. XML and logs shrink to a twentieth, rarely to a
/// hundredth; what is made to fill disks shrinks to a thousandth.
pub const ARCHIVE_GROWTH_MAX: u64 = 250;

/// Most names that are remembered to find two documents of one name, in documents: about half a GiB.
pub const NAMES_KNOWN_MAX: usize = 30_000_000;

/// Memory for the paths of an archive, in bytes: 250 for each of the most files. Paths compress as well as contents do.
pub const ARCHIVE_PATHS_BYTES_MAX: usize = 1 << 30;

/// Headers of one file in a tar archive, in bytes: far more than a long path with extended attributes. The library reads
/// them into memory.
pub const TAR_HEADERS_BYTES_MAX: u64 = 16 << 20;

/// Most open elements, objects or arrays in a file that is split, in levels. Unclosed records add to them, so this is far
/// more than a document may have.
pub const OPEN_ELEMENTS_MAX: usize = 2_000_000;

/// Most that is read for the DTD, entities and inclusions of one document, in bytes: several times the largest books.
pub const REFERENCED_BYTES_MAX: usize = 256 << 20;

/// What each such read counts besides its content, in bytes, so that references to empty files end as well.
pub const REFERENCE_BYTES: usize = 1 << 10;

/// Most text of the catalogs that an import keeps parsed, in bytes: every directory may have one.
pub const CACHED_CATALOG_BYTES_MAX: usize = 64 << 20;

/// Calls in flight at once: enough to keep every shard of a small cluster busy.
pub const CALLS_MAX: usize = 32;

/// Deepest directory below the imported one in which catalogs are searched for, in levels: DITA's is in `plugins/NAME/`.
pub(crate) const CATALOG_SEARCH_DEPTH_MAX: usize = 4;

/// Most directory entries that this search reads. A single file may be imported from a home directory.
pub(crate) const CATALOG_SEARCH_ENTRIES_MAX: usize = 20_000;
