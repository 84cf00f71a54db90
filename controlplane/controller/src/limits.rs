//! Bounds of the control group and of its leader, each with its unit and reason.

/// Longest wait for one answer of another node, in milliseconds: then the next node is asked.
pub const CALL_TIMEOUT_MS: u64 = 1_000;

/// Round trips that a call gets beyond its time limit, in round trips: the connection, the handshake, the call and a commit.
pub const CALL_ROUND_TRIPS_MAX: u32 = 4;

/// Time a caller looks for the control leader before it gives up, in milliseconds: several elections.
pub const LEADER_SEARCH_MS: u64 = 3_000;

/// Time between two heartbeats of a node to the control leader, in milliseconds.
pub const HEARTBEAT_INTERVAL_MS: u64 = 500;

/// Age of the last heartbeat at which a node becomes suspect, in milliseconds: three heartbeats are missing.
pub const SUSPECT_AFTER_MS: u64 = 1_750;

/// Age of the last heartbeat at which a node counts as down, in milliseconds: eight heartbeats are missing.
pub const DOWN_AFTER_MS: u64 = 4_000;

/// Time between two rounds of the control leader's duties, in milliseconds: short against an election.
pub const DUTY_INTERVAL_MS: u64 = 100;

/// Longest time between two checks whether a controller has become the leader, in milliseconds: it is normally woken by
/// its election.
pub const FOLLOWER_CHECK_INTERVAL_MS: u64 = 500;

/// Entries by which a replica may be behind its leader before it counts as lagging, in entries: what arrives between two
/// heartbeats under load.
pub const LAGGING_ENTRIES: u64 = 1_000;

/// Time that a replica may take to apply a committed entry before it counts as lagging, in milliseconds: longer than a
/// large write or a stall of the database takes on a busy node.
pub const APPLY_LAG_MS_MAX: u64 = 5_000;

/// Entries that a replica may have yet to apply when it is first heard from, without counting as lagging, in entries: what
/// an idle cluster logs while its nodes start.
pub const CAUGHT_UP_ENTRIES: u64 = 16;

/// Uptime from which the replicas of a node are presumed to keep up when a new control leader first hears from it, in
/// milliseconds: longer than a node takes to start and to send its first heartbeat.
pub const ESTABLISHED_AFTER_MS: u64 = 30_000;

/// Longest time a new control leader waits for heartbeats before it shows the cluster, in milliseconds: one interval,
/// and the time that a node needs to find the new leader; shorter than a caller waits.
pub const HEARTBEAT_WAIT_MS: u64 = 800;

/// Longest time that `secure peers` waits for nodes to report their certificates, in milliseconds. A script may run it right
/// after the bootstrap, when a node needs one heartbeat to get its certificate, and another to report it.
pub const CERTIFICATE_WAIT_MS: u64 = 3 * HEARTBEAT_INTERVAL_MS;

/// Time between two checks whether these heartbeats have arrived, in milliseconds: short for a caller who waits.
pub const HEARTBEAT_POLL_MS: u64 = 20;

/// New replicas that are being built on one node at a time, in replicas: each may transfer a whole shard.
pub const REPLICAS_ARRIVING_MAX: usize = 8;

/// Most replicas that an operator may have moved at a time, in replicas: all of them may go to one node.
pub const BALANCING_MOVES_MAX: u32 = REPLICAS_ARRIVING_MAX as u32;

/// Most steps of a plan for evening out the nodes that one answer lists, in steps: more than people read.
pub const PLAN_STEPS_MAX: usize = 1_000;

/// How often a replica may fail to reach a node before it is not tried any more, in attempts: chance does not repeat itself so
/// often.
pub const FAILED_MOVES_MAX: usize = 3;

/// Time for which a failed move counts, in milliseconds: within an hour most causes are mended.
pub const FAILED_MOVE_KEPT_MS: u64 = 3_600_000;

/// Shortest time after which a new replica without a vote counts as failed, in milliseconds: a small shard needs a few
/// seconds, and a busy machine a multiple.
pub const MOVE_MS_MIN: u64 = 120_000;

/// Silence of a node after which replicas that were on their way there stay where they are, in milliseconds: longer than a
/// restart takes.
pub const MOVE_SILENT_MS_MAX: u64 = 30_000;

/// Least bytes that a new replica gets in a millisecond before it counts as failed, in bytes: 1 MB/s, far below any disk.
pub const MOVE_BYTES_PER_MS_MIN: u64 = 1_000;

/// How long balancing leaves leaderships where an operator has put them, in milliseconds, unless the operator says so: long
/// enough to work on another node.
pub const PIN_MS_DEFAULT: u64 = 600_000;

/// Time between two checks whether groups lack replicas, in milliseconds: that of heartbeats, which such checks depend
/// on.
pub const REPLICAS_INTERVAL_MS: u64 = 500;

/// Notes of a node that are kept, in notes: as many as there are settings which the cluster can override, and some
/// more.
pub const NOTES_MAX: usize = 16;

/// Longest note of a node, in bytes: a setting, a path and a value.
pub const NOTE_BYTES_MAX: usize = 256;

/// Time for which a replica may fail to catch up before its node no longer counts as healthy, in milliseconds: longer than
/// a slow sync or a pause of a busy machine, and short enough to be noticed before another replica is lost.
pub const BEHIND_AFTER_MS: u64 = 10_000;

/// Most samples of one group's log that are kept to express lag as a time, in samples: half a minute at full resolution.
pub const LOG_SAMPLES_MAX: usize = 64;

/// Most times that a leadership transfer is planned, in attempts: each replica move that starts or ends meanwhile
/// invalidates the plan, and in a large cluster dozens end together.
pub const TRANSFER_PLANS_MAX: usize = 64;

/// Time after which an unfinished change of a group's members is a problem, in milliseconds: a change takes two rounds
/// of the group, and is tried again each second.
pub const JOINT_AFTER_MS: u64 = 10_000;

/// Difference between a node's clock and most others that is a problem, in milliseconds: time servers keep it at a few
/// milliseconds.
pub const CLOCK_OFF_MS: u64 = 1_000;

/// Difference between the time of the database and the clocks that is a problem, in milliseconds: each new leader of
/// the oracle adds up to three seconds, which disappear within half a minute.
pub const DATABASE_AHEAD_MS: u64 = 60_000;

/// Latest heartbeats that a node's clock is judged by: at least one of them arrived without delay.
pub const CLOCK_SAMPLES_MAX: usize = 10;

/// Difference between two heartbeats' clock offsets beyond which the clock was set in between, in milliseconds: more than
/// a heartbeat can be delayed.
pub const CLOCK_SAMPLE_SPREAD_MS_MAX: u64 = 10_000;

/// Fewest heartbeats that a node's clock is judged by: a single one may have been late.
pub const CLOCK_SAMPLES_MIN: usize = 4;

/// Free part of a disk below which it counts as filling up, in percent: time enough to react.
pub const DISK_FILLING_PERCENT: u64 = 10;

/// Free bytes from which a disk never counts as filling up: a small part of a large disk is room for months.
pub const DISK_FILLING_BYTES: u64 = 10 << 30;

/// Free part of a disk below which it counts as full, in percent: the database writes files of up to 64 MiB.
pub const DISK_FULL_PERCENT: u64 = 2;

/// Least bytes that this part stands for, whatever the size of the disk.
pub const DISK_FULL_BYTES_MIN: u64 = 32 << 20;

/// Most bytes that this part stands for, whatever the size of the disk.
pub const DISK_FULL_BYTES_MAX: u64 = 1 << 30;

/// Time after which a lasting problem becomes an event again, in milliseconds: often enough to be found, and seldom
/// enough to leave room for other events.
pub const PROBLEM_REPEATED_AFTER_MS: u64 = 3_600_000;

/// Time for which a group may fail to change its members before operators are told why, in milliseconds: longer than an
/// election, after which it is tried again.
pub const STALLED_AFTER_MS: u64 = 5_000;

/// Time in which the same refusal of the same command is one event, in milliseconds: scripts try again and again.
pub const SAME_REFUSAL_MS: u64 = 60_000;

/// Longest name that a client may give itself in events, in characters: a user and a host.
pub const WHO_CHARS_MAX: usize = 64;

/// Most steps of an operation that a snapshot lists, in steps: more than people read, and more than move at a time.
pub const OPERATION_STEPS_MAX: usize = 64;

/// Longest wait until all nodes know who may do what, in milliseconds: they say so twice a second.
pub const ACCESS_KNOWN_MS_MAX: u64 = 2_000;

/// Time over which the requests of a shard are averaged before leaderships move because of them, in milliseconds: longer than a burst
/// or a small import, and short against a working day.
pub const REQUESTS_AVERAGED_MS: u64 = 120_000;

/// Refused calls of all nodes that a view of the cluster has, in calls: as many as a dashboard shows.
pub const REFUSALS_SHOWN_MAX: usize = 20;

/// Longest postponement of a rebuild by one call, in milliseconds: shards lack a replica meanwhile, so a command that has
/// gone away must not delay the rebuild for long.
pub const REBUILD_POSTPONED_MS_MAX: u64 = 60_000;

/// Time between two calls of the control leader to a silent member, in milliseconds: a node with an empty disk is found
/// before it counts as down.
pub const RECALL_INTERVAL_MS: u64 = 500;

/// Most events in one answer, in events: all that are kept.
pub const EVENTS_PAGE_MAX: usize = 1_000;

/// Longest time that a stopping node tries to tell the control leader, in milliseconds: a round trip between continents. Without it
/// the leader finds out by missing heartbeats.
pub const LAST_HEARTBEAT_MS_MAX: u64 = 300;

/// Time after which all nodes that run know new settings, in milliseconds: ten heartbeats to the control leader. A node that was
/// cut off for longer may stand for election in vain, because the others hear their leader.
pub const SETTINGS_SPREAD_MS: u64 = 5_000;

/// Time between two looks of a node in maintenance at what it leads, in milliseconds: short against a failover, and long enough
/// for an attempt that others refuse.
pub const HAND_OVER_INTERVAL_MS: u64 = 300;

/// Largest message of the control plane, in bytes: the cluster map and snapshots are sent whole.
pub const MESSAGE_BYTES_MAX: usize = 64 << 20;

/// The rate from which the duration of a split is estimated before it has begun, in bytes of documents per second: twice
/// the rate of three busy nodes that share two cores.
pub const SPLIT_ASSUMED_BYTES_PER_S: u64 = 10_000_000;

/// From when on the estimate uses the rate of the running split, in milliseconds: its start is then a small part.
pub const SPLIT_MEASURED_AFTER_MS: u64 = 10_000;

/// What a split takes apart from copying, in milliseconds: elections in the children, and several heartbeats.
pub const SPLIT_OVERHEAD_MS: u64 = 2_000;

/// Longest wait for a member's answer before a recovery, in milliseconds. The member itself waits for up to a second to see
/// whether it leads a quorum.
pub const SURVEY_MS_MAX: u64 = 2_500;

/// Longest search for the controller that carries out a recovery, in milliseconds: two controllers may each have to wait for
/// silent members.
pub const RECOVERY_MS_MAX: u64 = 15_000;

/// Time without a leader after which a group with a replica that is down counts as needing that replica, in election timeouts
/// beyond [`DOWN_AFTER_MS`]: its voters can differ from the map while replicas are added.
pub const LEADERLESS_ELECTIONS_MAX: u64 = 10;

/// Longest wait of the control leader for a timestamp, in milliseconds: half of what its caller waits.
pub const TIMESTAMP_WAIT_MS_MAX: u64 = CALL_TIMEOUT_MS / 2;

/// Events that a controller adds to a survey, in events: enough to show what led to a loss of quorum.
pub const SURVEY_EVENTS_MAX: usize = 200;

/// A split cuts by data once compact containers hold more than one part in so many of a shard. Below that, children of equal width
/// differ little in size.
pub const COMPACT_SHARE_INVERSE_MAX: u64 = 16;

/// Age up to which the nodes of a large cluster share one view for their background refreshes, in milliseconds: their interval.
pub const SHARED_VIEW_AGE_MS_MAX: u64 = 2_000;

/// Nodes up to which each background refresh gets a view of its own, in nodes. That costs the leader little, and is more current.
pub const SMALL_CLUSTER_NODES_MAX: usize = 5;

/// Size of a view up to which it is always sent whole, in bytes: about 100 shards.
pub const WHOLE_VIEW_BYTES_MAX: usize = 16 << 10;

/// How far a standby advances before its primary records that, in milliseconds: a twentieth of the history that is kept anyway,
/// so that the cluster map seldom changes.
pub const HOLD_RENEWAL_MS: u64 = 60_000;

/// Age up to which a hold retains nothing that shards would not keep anyway, in milliseconds.
pub const HOLD_HARMLESS_MS: u64 = 1_200_000;

/// Longest wait for a standby to catch up before a switchover, in milliseconds. The primary accepts writes meanwhile.
pub const SWITCHOVER_MS_MAX: u64 = 60_000;

/// Longest pause of writes for a switchover, in milliseconds: the locks of a dead coordinator are gone after half of it, and
/// requests with the default deadline outlast it.
pub const FENCE_MS_MAX: u64 = 20_000;

/// Lag from which a standby needs attention, in milliseconds: above the time by which a new control leader's record may trail it.
pub const STANDBY_LAG_MS_MAX: u64 = 90_000;

/// Most attempts to take a timestamp between two changes of the cluster map, in attempts. The standby asks again anyway.
pub const CHECKPOINT_ATTEMPTS_MAX: u32 = 4;
