//! Bounds of placement, each with its unit and reason.

/// Size of the oracle while no shard has more, in replicas: three bear one loss, and each further replica makes
/// every timestamp slower.
pub const ORACLE_VOTES_DEFAULT: usize = 3;

/// Votes in the control group that free nodes take by themselves, in votes: three bear one loss.
pub const CONTROL_VOTES_DEFAULT: usize = 3;

/// Votes that free nodes fill up to where operators have given out more than [`CONTROL_VOTES_DEFAULT`], in votes: five bear
/// two losses, and each further vote makes every change of the cluster slower.
pub const CONTROL_VOTES_MAX: usize = 5;

/// Least bytes by which a node has to be above the mean before replicas move because of them, in bytes: a disk does not
/// notice less, and small shards differ by chance.
pub const BYTES_APART_MIN: u64 = 1 << 30;

/// Most bytes that move for each byte by which two nodes come closer, in bytes: more would cost other requests more than
/// even disks are worth.
pub const BYTES_MOVED_PER_GAIN_MAX: u64 = 4;

/// Least requests by which a node has to be above the mean before leaderships move because of them, and least by which a move has to
/// relieve it, in requests per second: a node does not notice fewer.
pub const REQUESTS_APART_MIN: f64 = 50.0;
