//! Bounds of the dashboard, each with its unit and reason.

/// Time between two snapshots, in milliseconds: a person can follow one change a second.
pub const INTERVAL_MS_DEFAULT: u32 = 1_000;

/// Shortest interval, in milliseconds: the cluster sends no faster.
pub const INTERVAL_MS_MIN: u32 = 100;

/// Longest interval, in milliseconds. What is a minute old is no dashboard any more.
pub const INTERVAL_MS_MAX: u32 = 60_000;

/// Shortest time between two frames, in milliseconds: four frames a second also work over a slow line.
pub const REDRAW_MS_MIN: u64 = 250;

/// Age at which the screen is called stale, in intervals: one late snapshot is no reason to worry.
pub const STALE_INTERVALS_MAX: u64 = 3;

/// Longest silence of an open stream, in milliseconds beyond three intervals: twice the longest time that a node needs
/// for a snapshot.
pub const SILENCE_MS_MAX: u64 = 4_000;

/// Wait before the next connection after a failure, in milliseconds: short, because the client itself waits between
/// attempts.
pub const RECONNECT_MS: u64 = 500;

/// Length of the history, in milliseconds: operators ask about the last quarter of an hour.
pub const HISTORY_MS_MAX: u64 = 15 * 60 * 1_000;

/// Memory for the history, in estimated bytes. Of a cluster with 4,096 shards it holds less than 15 minutes.
pub const HISTORY_BYTES_MAX: usize = 64 << 20;

/// Events that wait for the screen, in items: room for a burst of snapshots. When the queue is full, the feed waits.
pub const WAITING_ITEMS_MAX: usize = 64;

/// Smallest terminal that shows more than a notice, in columns.
pub const COLUMNS_MIN: u16 = 40;

/// Smallest terminal that shows more than a notice, in lines.
pub const LINES_MIN: u16 = 10;

/// Widest plain frame, in columns: beyond that nothing more is shown.
pub const COLUMNS_MAX: u16 = 1_000;

/// Width of a plain frame, in columns: the widest that most terminals, mails and tickets keep.
pub const COLUMNS_DEFAULT: u16 = 120;

/// Highest plain frame, in lines: longer tables are read with other tools.
pub const PLAIN_LINES_MAX: u16 = 500;

/// Longest filter, in bytes: it is typed by hand, into one line.
pub const FILTER_BYTES_MAX: usize = 200;

/// Memory of a compiled filter, in bytes: a short expression can still describe a huge automaton.
pub const FILTER_COMPILED_BYTES_MAX: usize = 1 << 20;

/// Time before the end of a certificate from which it is marked, in milliseconds: 20 days, as in the logs of the nodes.
pub const CERTIFICATE_WARN_MS: u64 = 20 * 24 * 60 * 60 * 1_000;

/// Shortest time between two requests for query statistics, in milliseconds: for each, every node sends its whole table.
pub const STATISTICS_INTERVAL_MS_MIN: u32 = 2_000;

/// Query shapes that are fetched, in rows: more than a screen shows, so that a filter has something to choose from.
pub const SHAPES_MAX: u32 = 100;

/// Contended documents on screen, in rows: the shapes need the room.
pub const CONTENDED_DOCUMENTS_MAX: usize = 3;
