//! Bounds of an archive, each with its unit and reason. What a cluster holds stays below them; an archive beyond them
//! is no backup, or was made to exhaust its reader.

/// Size of the lines after which a file of documents ends, in bytes: large enough to compress well, and small enough to
/// be checked in memory before any of it is used.
pub const PART_BYTES: u64 = 32 << 20;

/// Largest file of documents, compressed or not, in bytes: [`PART_BYTES`], and one more line of the largest size. That
/// is a document of 1 GiB and a quarter for how it is written, in which JSON escapes every character, with its metadata.
pub const PART_BYTES_MAX: u64 = PART_BYTES + (2_576 << 20);

/// Largest manifest, in bytes: it has about 200 bytes for each [`PART_BYTES`], so this one belongs to 40 TiB.
pub const MANIFEST_BYTES_MAX: u64 = 256 << 20;

/// Most files in an archive, in files: as many as the largest manifest can list.
pub const FILES_MAX: usize = 2_000_000;

/// Most layers of a container, in layers of files: one of each may be in memory. A backup that needs as many does not
/// keep up with the cluster's writes.
pub const LAYERS_MAX: usize = 16;

/// Memory that makes a key of a passphrase, in KiB: what RFC 9106 recommends where gigabytes are too much.
pub const SECRETS_KIB_DEFAULT: u32 = 64 << 10;

/// How often that memory is gone through, in passes: from the same recommendation.
pub const SECRETS_PASSES_DEFAULT: u32 = 3;

/// Most memory that an archive may ask for, in KiB: room for later releases, within what a restore may use.
pub const SECRETS_KIB_MAX: u32 = 256 << 10;

/// Most passes that an archive may ask for: with the most memory they take some seconds.
pub const SECRETS_PASSES_MAX: u32 = 12;
