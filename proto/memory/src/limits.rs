//! Parameters of memory tracking, each with its unit and reason.

/// Size from which every block is recorded, in bytes, and the weight of a smaller block that is sampled. The standard
/// error of an account is then 2% at 64 MiB, and about one in 500 typical allocations takes a lock.
pub const SAMPLE_BYTES: usize = 32 << 10;

/// Partitions of the table of sampled blocks, in bits of their number: so many that threads rarely meet in one.
pub const PARTITION_BITS: u32 = 8;

/// Smallest announced allocation that is compared with the node's free memory, in bytes. The reserve absorbs smaller ones.
pub const ANNOUNCED_BYTES_MIN: u64 = 1 << 20;

/// Part of the memory of all requests from which one of them counts as running alone, in percent. A retry would not get
/// much more.
pub const ALONE_PERCENT: u64 = 75;

/// Memory limit from which the caches of compiled queries have their full size, in bytes: together they then take a tenth.
pub const FULL_CODE_CACHES_FROM_BYTES: u64 = 1 << 30;
