//! Bounds of the control plane's state, each with its unit and reason.

/// Events that are kept, in events: as many as an operator scrolls back through; older ones are in the logs.
pub const EVENTS_MAX: usize = 1_000;

/// Longest text of an event, in bytes: two lines of a wide terminal; with [`EVENTS_MAX`] it keeps a snapshot below 1
/// MiB.
pub const EVENT_TEXT_BYTES_MAX: usize = 400;

/// Most nodes of a cluster, in nodes: the map travels whole to each of them.
pub const NODES_MAX: usize = 1_000;

/// Longest `host:port`, in bytes: a DNS name of 253 and a port.
pub const ADDRESS_BYTES_MAX: usize = 260;

/// Most containers, in containers: the map travels whole to every node at each change.
pub const CONTAINERS_MAX: usize = 10_000;

/// Calls on containers whose outcomes are remembered, in calls: more than arrive while a client still repeats one of
/// them. With 200 bytes each they add 2 MB to a snapshot.
pub const CALLS_MAX: usize = 10_000;

/// Disks of removed nodes that are remembered, in nodes: enough for years of replacing them.
pub const REMOVED_MAX: usize = 1_024;

/// Slowest rate for copies of shards, in bytes per second: a copy of 64 GiB takes five hours, and Raft gives it six.
pub const COPY_BYTES_PER_S_MIN: u64 = 4_000_000;

/// Shortest pause between two scrub passes, in milliseconds: nodes look for a pass that is due once a second.
pub const SCRUB_INTERVAL_MS_MIN: u64 = 1_000;

/// Lowest rate of the scrub, in bytes per second: a comparison keeps old versions of a shard on disk while it reads.
pub const SCRUB_BYTES_PER_S_MIN: u64 = 1_000_000;

/// Most users, in users: each of them takes 250 bytes of the map, which travels whole to every node.
pub const USERS_MAX: usize = 10_000;

/// Most roles that are not built in, in roles: more than a company has kinds of work.
pub const ROLES_MAX: usize = 1_000;

/// Most keys of one user, in keys: one for each program that uses the name, and a second one while the first is replaced.
pub const KEYS_PER_USER_MAX: usize = 16;

/// How long automatic splits pause after an operator has canceled a split, in milliseconds: otherwise the same split would
/// begin again at once. An hour is enough to change `sharding.maxShardBytes`.
pub const AUTOMATIC_SPLITS_PAUSE_MS: u64 = 3_600_000;

/// Smallest value of `sharding.maxShardBytes`, in bytes: a number without its unit must not split a cluster into thousands
/// of shards.
pub const MAX_SHARD_BYTES_MIN: u64 = 1_000_000;

/// How many map versions, epochs and container numbers a recovered control group skips: more than the lost controllers can
/// have assigned without any surviving node hearing of it.
pub const RECOVERY_LEAP_MIN: u64 = 1_000_000;

/// How far a restarted timestamp oracle begins above the newest surviving timestamp, in milliseconds: the time by which an
/// oracle raises its upper bound.
pub const RECOVERY_TIMESTAMP_MARGIN_MS: u64 = 3_000;

/// Most deleted containers that are retained, in containers: they travel with the map. Beyond it, the one whose retention ends
/// first is purged.
pub const DELETED_CONTAINERS_MAX: usize = 256;

/// Most former names of containers that are remembered, in names: a controller writes its whole state after every change.
pub const FORMER_NAMES_MAX: usize = 2_048;

/// Most changes of expiry that are remembered, in changes: a mistake is noticed long before so many others follow.
pub const FORMER_EXPIRIES_MAX: usize = 256;

/// Most identity providers, including removed ones: one for each tenant of a large installation. Every node holds their keys.
pub const PROVIDERS_MAX: usize = 256;

/// Most mapped groups of all providers: as many as there can be users.
pub const MAPPINGS_MAX: usize = USERS_MAX;
