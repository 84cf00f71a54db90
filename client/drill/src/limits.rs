//! Bounds of a drill, each with its unit and reason.

/// Most shards that are written at the same time, in shards: a drill is to notice every fault and is no load test.
pub const SHARDS_MAX: usize = 64;

/// Pause of a writer between two writes to its shard, in milliseconds: short against an election, and long enough for
/// the cluster's own clients not to notice the drill.
pub const WRITE_PAUSE_MS: u64 = 25;

/// Pause of a reader between two reads, in milliseconds, for the same reasons.
pub const READ_PAUSE_MS: u64 = 5;

/// Readers of all documents, in tasks at most: while one waits for a shard without a leader, the others go on.
pub const READERS_MAX: usize = 4;

/// Errors, lost writes and stale reads whose texts are kept, in texts of each kind at most: the others are counted.
pub const TEXTS_MAX: usize = 10;

/// Errors that the clients of a drill may see before it ends, in errors: the default retries outlast every election, so
/// some errors are news, and this many say that the cluster's own clients see them too.
pub const ERRORS_MAX: u64 = 20;

/// Load before anything is broken, in milliseconds: every document is written, and a cluster in trouble shows it.
pub const BEFORE_MS: u64 = 1_000;

/// Load after other nodes have taken over, in milliseconds.
pub const HOLD_MS: u64 = 2_000;

/// Documents written through a partitioned node, in documents: enough to reach shards with and without a replica on it.
pub const MINORITY_DOCUMENTS: u32 = 8;

/// Longest time in which a partitioned node has to reject a write, in milliseconds: the manual promises a second.
pub const REJECTION_MS_MAX: u64 = 1_000;

/// Time without controllers, in milliseconds: longer than any wait of a node for a control leader.
pub const WITHOUT_CONTROLLERS_MS: u64 = 5_000;

/// Time between two looks at the cluster, in milliseconds.
pub const POLL_MS: u64 = 100;

/// Longest wait for one look at the cluster, in milliseconds: without controllers, all nodes are asked in vain.
pub const LOOK_MS_MAX: u64 = 5_000;

/// For how long balancing leaves a leadership where the drill has put it, in milliseconds, unless the drill ends before:
/// longer than a busy machine needs for the leaderships of all shards.
pub const PIN_MS: u64 = 60_000;

/// Time between two requests to even out the nodes, in milliseconds: each may be an event in the cluster's list.
pub const REBALANCE_INTERVAL_MS: u64 = 1_000;

/// Longest wait for a process to end after a signal that cannot be ignored, in milliseconds. A disk may hold it up.
pub const END_MS_MAX: u64 = 10_000;

/// Longest wait for systemd to start a service that was killed, in milliseconds: its usual pause is 0.1 s, and 5 s or 30 s
/// are often set.
pub const SERVICE_MS_MAX: u64 = 60_000;

/// Free space that another node on the same disk needs, in percent of the documents of the one that is there: replicas that
/// arrive need more room for a while.
pub const ROOM_PERCENT: u64 = 200;

/// Time that a disk takes more for each write, in milliseconds: what a disk needs that repairs itself.
pub const SLOW_WRITE_MS: u64 = 2_000;

/// Time after which a server ends the faults that a drill has asked it for, in milliseconds, if the drill does not: no server takes
/// more than a minute.
pub const FAULTS_MS: u64 = 55_000;

/// Duration of the crowd of the drill `overload`, in milliseconds: many election timeouts, and half of the time for which clients
/// retry, so that none of the cluster's own clients has to fail.
pub const CROWD_MS: u64 = 15_000;

/// Size of that crowd for each data node, in clients: several times as many as a node has cores.
pub const CROWD_CLIENTS_PER_NODE_MAX: usize = 128;

/// Size of the whole crowd, in clients: the machine of the drill must not become the bottleneck.
pub const CROWD_CLIENTS_MAX: usize = 1_024;

/// How far the start time of a process may seem to move without a restart, in milliseconds: uptimes are whole seconds, and are not
/// measured together with the time of day.
pub const START_TIME_TOLERANCE_MS: u64 = 3_000;
