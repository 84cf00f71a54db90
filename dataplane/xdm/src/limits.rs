//! Bounds of the data model, each with its unit and reason.

/// Most columns of CSV that is read or written, in columns: as many as spreadsheets allow.
pub const CSV_COLUMNS_MAX: usize = 16_384;

/// Longest row of CSV that is read or written, in bytes. Without it, an unclosed quote would load the rest of a file.
pub const CSV_ROW_BYTES_MAX: usize = 16 << 20;

/// Deepest nesting of elements, in levels. Real documents stay under 100; levels are stored in 16 bits.
pub const XML_DEPTH_MAX: usize = 10_000;

/// Most attributes of one element, namespace declarations included. Records of measurements have thousands.
pub const XML_ATTRIBUTES_MAX: usize = 10_000;

/// Most namespace declarations in scope of one element. Each prefix is compared with all of them; business reports have
/// hundreds.
pub const XML_NAMESPACES_MAX: usize = 1_000;

/// Number of names up to which duplicates are found by comparing each pair. More names are hashed.
pub const COMPARED_NAMES_MAX: usize = 16;

/// Longest name, in bytes. A name is stored once per document, but appears in every message about it.
pub const XML_NAME_BYTES_MAX: usize = 4_096;

/// Deepest nesting of entity references, in levels. Anything deeper is an expansion attack.
pub const XML_ENTITY_DEPTH_MAX: usize = 16;

/// Bytes that entity references may add to a document; a larger document may double its size. Ontologies write each of
/// their URIs with an entity.
pub const XML_ENTITY_BYTES_MAX: usize = 8 * 1024 * 1024;

/// Deepest nesting of inclusions, in levels. Books have a handful; the limit also ends loops whose URIs keep changing.
pub const XINCLUDE_DEPTH_MAX: usize = 64;

/// Most inclusions in one result. A few small documents that include each other repeatedly would make billions.
pub const XINCLUDE_COUNT_MAX: usize = 100_000;

/// Largest result of XInclude behind its first inclusion, in bytes: several times the largest books.
pub const XINCLUDE_BYTES_MAX: usize = 256 << 20;

/// What a node of that result counts besides its text, in bytes: about its row in a tree.
pub const XINCLUDE_NODE_BYTES: usize = 24;

/// Bytes that defaults of attributes may add to a document: as many as the largest stored document has itself.
pub const XML_DEFAULTS_BYTES_MAX: usize = 64 * 1024 * 1024;

/// Largest document that the parser accepts unless told otherwise, in bytes.
pub const XML_DOCUMENT_BYTES_MAX: usize = 1 << 31;

/// Text that is parsed at a time of a document that comes in pieces, in bytes: enough that its edges cost nothing.
pub const WINDOW_BYTES: usize = 1 << 20;

/// The same for its beginning, in bytes. It has to hold everything up to the first start tag: twice the longest DOCTYPE that is
/// stored.
pub const FIRST_WINDOW_BYTES: usize = 16 << 20;

/// Longest single text, comment or tag of a document that comes in pieces, in bytes: each is in memory as a whole.
pub const WINDOW_BYTES_MAX: usize = 64 << 20;

/// [`WINDOW_BYTES_MAX`] for a document that is restored, in bytes: updates can store longer values, but no document is
/// larger than this.
pub const RESTORED_WINDOW_BYTES_MAX: usize = 1 << 30;

/// Names that a parser remembers of a document that comes in pieces, in names: objects may have numbers of things as their keys.
pub const REMEMBERED_NAMES_MAX: usize = 100_000;

/// Most paths in the summary of one tree. Real documents have hundreds; path numbers are stored in 16 bits.
pub const SUMMARY_PATHS_MAX: usize = 1 << 15;

/// Number of sets and pairs of paths for which a tree keeps results: about as many as a workload has different `//name`
/// steps.
pub const SUMMARY_MERGED_MAX: usize = 256;

/// Mean length in bytes up to which the texts on a path are copied side by side: one cache line. For longer texts most
/// time goes into reading them, so that copying gains nothing.
pub const COPIED_TEXT_BYTES_MAX: usize = 64;

/// Number of rows from which on a tree gets a path summary. Smaller trees are scanned as quickly.
pub const SUMMARY_ROWS_MIN: u32 = 256;

/// Memory that the values of one query may hold unless told otherwise, in bytes. A server has room for a few such
/// queries.
pub const QUERY_MEMORY_BYTES_DEFAULT: u64 = 1 << 30;

/// Stack that the nested calls of one query may use unless told otherwise, in bytes: enough for some 100,000 calls of
/// small functions.
pub const QUERY_STACK_BYTES_DEFAULT: u64 = 256 * 1024 * 1024;

/// Longest range of integers that is turned into single items where no budget is known, in items: they take 2 GiB.
pub const RANGE_ITEMS_MAX: usize = 1 << 26;

/// Most members of an array or entries of a map that are copied when one of them changes. Up to here copying is cheaper
/// than the nodes of a persistent structure.
pub const FLAT_MEMBERS_MAX: usize = 32;

/// Most digits of an `xs:integer`, and of an `xs:decimal` on both sides of its point together. Such a number takes 0.4
/// MiB; writing it, the slowest operation, takes a third of a second.
pub const NUMBER_DIGITS_MAX: usize = 1_000_000;

/// [`NUMBER_DIGITS_MAX`] in bits, which can be checked quickly. Leaves room for a few digits more.
pub const NUMBER_BITS_MAX: usize = NUMBER_DIGITS_MAX / 1_000 * 3_322;

/// Bytes of a long number that count as one step of work. Some operations on a million digits take a third of a second,
/// and the deadline is only checked between operations.
pub const NUMBER_BYTES_PER_STEP: u64 = 64;

/// Characters of a value that a message quotes: enough to recognise the value.
pub const QUOTED_CHARS_MAX: usize = 100;

/// Longest error message, in bytes. Errors travel in HTTP headers, for which programs accept up to 16 KiB, and escaping
/// triples some characters.
pub const MESSAGE_BYTES_MAX: usize = 1_024;

/// Deepest level that indentation grows to, in levels. Without a bound, the white space of deeply nested values would
/// be many times their size.
pub const INDENTED_LEVELS_MAX: usize = 64;

/// Largest exponent of a JSON number that can become a decimal, in powers of ten. It exceeds the range of doubles,
/// and prevents a short text from becoming a huge decimal.
pub const JSON_EXPONENT_MAX: u32 = 400;

/// Catalogs that one lookup consults, in files: a DITA toolkit chains a few dozen, and each is a separate read.
pub const CATALOG_FILES_MAX: usize = 256;

/// Size of a catalog after its targets are resolved, in bytes: a long `xml:base` is repeated in each of its entries.
pub const CATALOG_BYTES_MAX: usize = 8 << 20;

/// Nodes for which a tree gets room in advance, in nodes: beyond that growing costs little, and a damaged count cannot exhaust memory.
pub const RESERVED_NODES_MAX: u64 = 4_096;

/// The same for its names, in names: those of a usual record, and what a hash table of 32 places holds.
pub const RESERVED_NAMES_MAX: usize = 28;
