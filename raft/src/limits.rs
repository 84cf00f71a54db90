//! Bounds of the Raft groups, each with its unit and reason.

/// Largest chunk of a snapshot, in bytes: well below a gRPC message's bound, large enough for full bandwidth.
pub const SNAPSHOT_CHUNK_BYTES: usize = 1 << 20;

/// Largest snapshot accepted, in bytes: a broken sender must not fill the disk.
pub const SNAPSHOT_BYTES_MAX: u64 = 64 << 30;

/// Snapshots received by one process at a time, in snapshots: each needs a spool file and disk bandwidth. A sender that
/// is refused tries again.
pub const SNAPSHOTS_ARRIVING_MAX: usize = 4;

/// Longest pause within a snapshot's transfer, in milliseconds: a sender or receiver that hangs must not hold up the
/// other.
pub const SNAPSHOT_IDLE_MS_MAX: u64 = 10_000;

/// Longest transfer and installation of a snapshot, in milliseconds: six hours. A full one of 64 GiB takes five at the slowest
/// rate that operators can set.
pub const SNAPSHOT_TRANSFER_MS_MAX: u64 = 6 * 3_600_000;

/// Longest installation of a snapshot, in milliseconds: one of 64 GiB is written in less on a slow disk, and a receiver that has
/// vanished must not hold up the next attempt for longer.
pub const SNAPSHOT_INSTALL_MS_MAX: u64 = 900_000;

/// Most proposals of one group that wait for their commit, in proposals: bounds the memory of waiting callers, and how
/// far the applied index can lag behind.
pub const PROPOSALS_IN_FLIGHT_MAX: usize = 4096;

/// Most bytes of proposals of one group waiting for their commit, in bytes: two documents at their bound.
pub const PROPOSED_BYTES_IN_FLIGHT_MAX: usize = 2 * FRAME_BYTES_MAX;

/// Longest wait for a proposal's outcome, in milliseconds: a leader without a quorum learns the outcome only from its
/// successor, and a caller must not wait for ever.
pub const PROPOSAL_WAIT_MS_MAX: u64 = 60_000;

/// Committed entries handed to a state in one batch, in entries: one storage batch each.
pub const APPLY_BATCH_ENTRIES_MAX: usize = 256;

/// Bytes of committed entries handed to a state in one batch, in bytes: with the entry that crosses it, the memory of
/// one batch.
pub const APPLY_BATCH_BYTES_MAX: usize = 8 << 20;

/// Bytes of committed entries that are applied without moving the other tasks of the thread away first, in bytes: a
/// full batch of small documents takes less time than a heartbeat may be late.
pub const APPLY_IN_PLACE_BYTES_MAX: usize = 256 << 10;

/// Bytes of entries read from the log at once for applying, in bytes: replay after a start must not load a whole log.
pub const APPLY_READ_BYTES_MAX: usize = 8 << 20;

/// Entries of one group kept in memory behind the newest, in entries: followers that keep up are served without reading
/// the disk.
pub const TAIL_ENTRIES: usize = 512;

/// Bytes of entries of one group kept in memory behind the newest once they are durable, in bytes: 512 large documents
/// would be gigabytes.
pub const TAIL_BYTES_MAX: usize = 8 << 20;

/// Most entries of one append, in entries.
pub const APPEND_ENTRIES_MAX: u64 = 300;

/// Bytes of entries in one append, in bytes: the first entry that crosses it is the last one, so that an append of
/// documents at their bound still fits a frame. All groups of a node share its log, and wait while such an append is synced.
pub const APPEND_BYTES_MAX: usize = 1 << 20;

/// Longest time for which a notice of the commit index waits, in milliseconds, and the interval at which entries carry
/// one: stale reads are older than both together anyway.
pub const COMMIT_NOTICE_MS_MAX: u64 = 50;

/// Most committed entries of which a follower is not told while further ones arrive, in entries: a larger batch is applied
/// no faster.
pub const WITHHELD_ENTRIES_MAX: u64 = 64;

/// The same for the bytes that have been sent meanwhile, in bytes: the batch can then be applied in place.
pub const WITHHELD_BYTES_MAX: usize = APPLY_IN_PLACE_BYTES_MAX / 2;

/// Round trip from which nodes count as distant, in milliseconds. Below it, requests gain more from sharing a message than from
/// overlapping.
pub const DISTANT_ROUND_TRIP_MS_MIN: u64 = 8;

/// Unanswered bytes of one group up to which another append follows, in bytes: beyond them the bandwidth is the limit.
pub const OVERLAPPED_BYTES_MAX: usize = 256 << 10;

/// Unanswered appends of one group to a distant follower, in appends: a write then waits for a small part of a round trip.
pub const APPENDS_IN_FLIGHT_MAX: usize = 8;

/// Slowest connection on which large entries are still replicated, in bytes per millisecond: 1 MB/s. An append gets the
/// time that its bytes need there before it counts as lost.
pub const LINK_BYTES_PER_MS_MIN: u64 = 1_000;

/// Largest message between nodes, in bytes: one log entry can hold a document at its bound, encoded.
pub const FRAME_BYTES_MAX: usize = phoenixmldb_types::limits::DOCUMENT_BYTES_MAX + (16 << 20);

/// Largest command, in bytes: its frame has to reach the followers, or the group could commit nothing after it.
pub const ENTRY_BYTES_MAX: usize = FRAME_BYTES_MAX - (1 << 20);

/// Bytes of frames that may share one message, in bytes: keeps a heartbeat from waiting behind megabytes.
pub const BATCH_BYTES_MAX: usize = 1 << 20;

/// Frames waiting for one node, in frames: more means the node cannot follow; callers get an error and try again.
pub const FRAMES_QUEUED_MAX: usize = 8192;

/// How long a caller waits for a peer to accept a connection, beyond two round trips, in milliseconds: a dead host must not
/// delay it. The attempt continues.
pub const CONNECT_WAIT_MS: u64 = 300;

/// How long a caller waits for the TLS handshake that follows, in milliseconds. The peer's host is alive by then, but the peer
/// may be distant or busy.
pub const HANDSHAKE_WAIT_MS: u64 = 3_000;

/// Longest TCP connect or TLS handshake of an attempt, in milliseconds: several retransmissions.
pub const DIAL_STEP_MS_MAX: u64 = 10_000;

/// Longest wait for the first addresses of a name, in milliseconds: a resolver waits five seconds for each of three name servers.
pub const LOOKUP_MS_MAX: u64 = 15_000;

/// Wait for a new lookup before the last addresses are used, in milliseconds: a sound name server answers sooner.
pub const LOOKUP_HEAD_START_MS: u64 = 50;

/// Time between two lookups of a member's name, in milliseconds: the usual lifetime of a record in Kubernetes.
pub const LOOKUP_INTERVAL_MS: u64 = 30_000;

/// The same while lookups fail or the addresses are silent, in milliseconds: the name of a restarted container returns with another address.
pub const FAILED_LOOKUP_INTERVAL_MS: u64 = 1_000;

/// Shortest time between two lookups of a name, in milliseconds: the connections that open together share one.
pub const LOOKUP_INTERVAL_MS_MIN: u64 = 200;

/// Age up to which an address is used for a connection that may do without TLS, in milliseconds: two intervals between lookups.
pub const PLAIN_ADDRESS_AGE_MS_MAX: u64 = 2 * LOOKUP_INTERVAL_MS;

/// Silence of one address of a name after which the next is tried too, in milliseconds: two more fit into a caller's wait.
pub const NEXT_ADDRESS_MS: u64 = 100;

/// Duration from which an unfinished step of an attempt is reported as failing, in milliseconds: before its node counts as down.
pub const SLOW_STEP_MS: u64 = 3_000;

/// Attempts to one peer that continue without a caller, in attempts: one for each kind of connection.
pub const ABANDONED_ATTEMPTS_MAX: usize = 16;

/// Time for which the connection of such an attempt waits for a caller, in milliseconds: callers retry sooner, and the peer closes
/// a silent connection after ten seconds.
pub const SPARE_CONNECTION_MS_MAX: u64 = 3_000;

/// Time after which the dialer forgets an address that has no connection and no caller, in milliseconds.
pub const DIAL_TARGET_IDLE_MS_MAX: u64 = 600_000;

/// Connect times of which the shortest counts as the round trip to a peer, in samples: load delays some of them.
pub const ROUND_TRIPS_KEPT_MAX: usize = 4;

/// Connect time from which a sample is ignored, in milliseconds: TCP has then repeated its request.
pub const ROUND_TRIP_MS_MAX: u64 = 1_000;

/// Longest wait for the last answers on a connection that has been replaced, in milliseconds: Raft has repeated them by then.
pub const REPLACED_CONNECTION_MS_MAX: u64 = 10_000;

/// Silence after which TCP probes a connection to a peer, in milliseconds: less than firewalls keep an idle one.
pub const TCP_IDLE_MS: u64 = 10_000;

/// Unanswered probes after which TCP closes it, in probes: one or two may be lost.
pub const TCP_KEEP_ALIVES_MAX: u32 = 3;

/// Time between two keep-alive messages on an idle connection, in milliseconds: notices a host that has vanished before
/// TCP does.
pub const KEEP_ALIVE_MS: u64 = 2_000;

/// Longest wait for an answer to a keep-alive message, in milliseconds: longer than a busy peer pauses.
pub const KEEP_ALIVE_TIMEOUT_MS: u64 = 4_000;

/// Longest wait until the target of a leadership transfer leads, in milliseconds: nobody serves during that time.
pub const TRANSFER_TIMEOUT_MS: u64 = 3_000;

/// Longest wait for a voter's answer whether it would lead, in milliseconds: two round trips within a continent.
pub const TRANSFER_ASK_MS: u64 = 500;

/// The same with long election timeouts, in milliseconds: two round trips between any sites, and a third of a shutdown's handover.
pub const TRANSFER_ASK_MS_MAX: u64 = 1_000;

/// Time after which a voter that has not taken over is told again, in milliseconds: it needs a round trip and a sync.
pub const TRANSFER_REPEAT_MS: u64 = 100;

/// Pause before a stopping node looks for a new leader again, in milliseconds: a lagging voter needs at least that
/// long.
pub const TRANSFER_PAUSE_MS: u64 = 50;

/// Entries by which the target of a leadership transfer may lag when it is chosen, in entries: it gets them while the
/// old leader still serves.
pub const TRANSFER_LAG_ENTRIES_MAX: u64 = 200;

/// Log entries kept behind the applied index, in entries: followers that lag a little get entries instead of a
/// snapshot.
pub const PURGE_MARGIN_ENTRIES: u64 = 1_000;

/// Size from which on a group's log is purged however few entries it has, in bytes: a follower that lacks more catches
/// up sooner with a snapshot.
pub const LOG_BYTES_MAX: u64 = 1 << 30;

/// Bytes between two marks in `log_size.rs`, in bytes: a small part of the smallest log budget.
pub const LOG_MARK_BYTES: u64 = 64 << 10;

/// Slices in which a stored log is measured when its group opens, in slices: each costs one estimate by the log engine.
pub const LOG_MEASURED_SLICES_MAX: u64 = 64;

/// Disk size for each byte of the log budget, in bytes: the logs of a node may take 2% of its disk.
pub const DISK_PER_LOG_BYTES: u64 = 50;

/// Smallest budget for all logs of a node, in bytes: with less, every few writes would cause a flush.
pub const LOG_BUDGET_BYTES_MIN: u64 = 2 << 20;

/// Largest budget for all logs of a node, in bytes: a follower that lacks more catches up sooner with snapshots.
pub const LOG_BUDGET_BYTES_MAX: u64 = 2 << 30;

/// Size of all logs of a node from which they are purged of the entries that every member has, in bytes: a larger log is
/// rewritten by every compaction, and a new replica is built faster from a snapshot.
pub const LOG_UNNEEDED_BYTES_MAX: u64 = 256 << 20;

/// Size up to which leaders retain the entries that a follower lacks, in multiples of the log budget: a short outage
/// should not require snapshots.
pub const LOG_BUDGET_HELD_FACTOR: u64 = 4;

/// Smallest log that is purged after a deletion, in bytes: a smaller one is not worth a flush.
pub const LOG_TRIMMED_BYTES_MIN: u64 = 256 << 10;

/// Smallest write buffer of a RocksDB column family, in bytes: smaller files would be too many.
pub const WRITE_BUFFER_BYTES_MIN: u64 = 2 << 20;

/// Largest write buffer of a RocksDB column family, in bytes: a larger one delays the Raft log when it is flushed.
pub const WRITE_BUFFER_BYTES_MAX: u64 = 32 << 20;

/// Disk size for each byte of a write buffer, in bytes: ten buffers fit into the 2% that a full node keeps free.
pub const DISK_PER_WRITE_BUFFER_BYTES: u64 = 512;

/// Memory for each byte of a write buffer, in bytes: about ten buffers are in use during an import.
pub const MEMORY_PER_WRITE_BUFFER_BYTES: u64 = 128;

/// Free space that a flush of the document database may need, in write buffers: one for each large column family.
pub const FLUSH_WRITE_BUFFERS_MAX: u64 = 3;

/// Memory for each byte of a group's log tail, in bytes: the tails of sixteen shards take 3% of it.
pub const MEMORY_PER_TAIL_BYTES: u64 = 512;

/// Fewest log entries purged at once, in entries: each purge is a write.
pub const PURGE_BATCH_ENTRIES: u64 = 64;

/// Entries by which an outgoing snapshot may delay purging, in entries: its receiver needs the log behind the snapshot
/// (openraft#1706), but a slow one must not fill the disk.
pub const PURGE_HELD_ENTRIES_MAX: u64 = 1_000_000;

/// The same for bytes, as a factor of `LOG_BYTES_MAX`.
pub const PURGE_HELD_BYTES_FACTOR: u64 = 10;

/// Time between two ticks of the runtime clock on a busy machine, in milliseconds: a stall counts against leaders for
/// twice as long, which is less than a heartbeat interval.
pub const TICK_MS: u64 = 20;

/// Time between two ticks while they are punctual, in milliseconds: a pause of the process then still counts for less
/// than an election timeout.
pub const QUIET_TICK_MS: u64 = 50;

/// Lateness of a tick from which the machine counts as busy, in milliseconds: timers alone cause up to two.
pub const BUSY_LATENESS_MS: u64 = 5;

/// Time for which the machine then counts as busy, in milliseconds: load comes in bursts.
pub const BUSY_MS: u64 = 1_000;

/// Longest time for which a heartbeat is repeated without a full one, in milliseconds: longer than the interval of
/// watermarks, which need a full one anyway.
pub const HEARTBEAT_REPEATED_MS_MAX: u64 = 2_000;

/// Longest time for which heartbeats go on while the Raft runtime is stalled, in milliseconds: longer than a busy
/// machine delays a thread, shorter than users wait.
pub const RUNTIME_STALL_MS_MAX: u64 = 3_000;

/// Longest wait for the answer to a heartbeat, in milliseconds: later ones are sent meanwhile, and they must not pile
/// up for a peer that hangs.
pub const HEARTBEAT_ANSWER_MS_MAX: u64 = 3_000;

/// Longest wait for the answer to an empty append, in milliseconds: on a busy machine it waits for the disk.
pub const EMPTY_APPEND_MS_MAX: u64 = 2_000;

/// Longest wait for a vote, in milliseconds: two slow disks write it one after the other. No other election begins
/// while this one can be won.
pub const VOTE_MS_MAX: u64 = 3_000;

/// Pause before an unfinished change of members is tried again, in milliseconds: the cause takes at least that long to
/// go away.
pub const CHANGE_PAUSE_MS: u64 = 50;

/// Entries that a new member may lack when it gets its vote, in entries: its leader sends them within a moment.
pub const NEWCOMER_LAG_ENTRIES_MAX: u64 = 200;

/// Longest disk operation, in milliseconds, before other nodes are to lead: a sound disk needs a few, one that cleans up or
/// shares its machine some hundred.
pub const LOG_WRITE_MS_MAX: u64 = 1_500;

/// Longest unfinished operation with which a disk that has stalled recently counts as recovered, in milliseconds: when shared
/// storage stalls again, the leader may notice that a second before its successor does.
pub const RECOVERED_DISK_WAIT_MS_MAX: u64 = 500;

/// Time for which other leaders are preferred to a node after its disk was slow, in milliseconds: a disk that hangs once often
/// does so again. It doubles with each relapse.
pub const SLOW_DISK_MS: u64 = 30_000;

/// Shard commands that a node with an exhausted disk still accepts from leaders, in bytes: enough to finish small writes and
/// transactions in flight and to drop containers, and a small part of the space that is left.
pub const EXHAUSTED_DISK_ALLOWANCE_BYTES: usize = 1 << 20;

/// Time between two looks whether a drill still cuts the network, in milliseconds.
pub const CUT_POLL_MS: u64 = 50;

/// How long a node rests after each piece of a log that it sends to a new replica, in percent of the time that the piece has taken. One
/// piece is on its way at a time, so that requests have the disks of the receivers for half of the time.
pub const LOG_COPY_REST_PERCENT: u32 = 100;

/// The same for a piece of a snapshot, of which several may be on their way.
pub const SNAPSHOT_COPY_REST_PERCENT: u32 = 500;

/// Longest wait until a new replica has applied one piece of the log, in milliseconds: far longer than a megabyte takes,
/// and one slow receiver must not hold up the others.
pub const COPY_APPLY_WAIT_MS_MAX: u64 = 2_000;

/// Longest silence of the receiver of a new replica after which it still takes turns with others, in milliseconds: some heartbeats.
pub const COPY_TURN_AFTER_MS_MAX: u64 = 500;

/// Pause before a node with a slow or full disk asks again who could lead instead, in milliseconds: soon enough for a user, and next to
/// no work.
pub const STEP_DOWN_PAUSE_MS: u64 = 500;

/// Smallest append before which a leader asks whether the follower has its entries already, in bytes: sending less costs
/// no more than asking.
pub const APPEND_PROBED_BYTES_MIN: usize = 16 << 10;

/// Time for which a voter neither votes nor campaigns after a promise, in milliseconds: with the default timeouts, a
/// follower that hears its leader refuses votes for as long anyway, so failover is no slower.
pub const PROMISE_MS: u64 = 100;

/// The same with long election timeouts, in milliseconds: a heartbeat interval and a round trip between continents.
pub const PROMISE_MS_MAX: u64 = 750;

/// Time for which a leader relies on a promise of [`PROMISE_MS`], in milliseconds: allows clock rates to differ by 20%.
pub const LEASE_MS: u64 = 80;

/// Time between two saves of a group's watermark, in milliseconds: after a restart, stale reads are older by this much
/// until the replica hears its leader.
pub const WATERMARK_SAVE_MS: u64 = 10_000;

/// Shortest time between two looks of the supervisor at a busy group's log, in milliseconds: snapshots and purges can
/// wait that long, and a look after every entry would cost more than the entry.
pub const SUPERVISOR_PAUSE_MS: u64 = 100;

/// Clocks that a node compares, including its own: enough to outvote three wrong ones, and the traffic does not grow
/// with the square of the cluster's size.
pub const COMPARED_CLOCKS_MAX: usize = 7;

/// Pause between two comparisons of the clocks, in milliseconds: how long a step of all clocks goes unnoticed.
pub const CLOCK_COMPARISON_INTERVAL_MS: u64 = 2_000;

/// Longest wait for another node's time, in milliseconds: longer than any round trip that Raft can work with.
pub const CLOCK_COMPARISON_MS_MAX: u64 = 3_000;

/// Pause between attempts at the first comparison, and the wait for further nodes once one has responded, in
/// milliseconds: about as long as an election, which timestamps wait for anyway.
pub const CLOCK_FIRST_COMPARISON_MS: u64 = 200;

/// Difference from the agreed time up to which a node uses its system clock, in milliseconds: `status` reports larger
/// ones.
pub const CLOCK_TOLERANCE_MS: u64 = 1_000;

/// Difference up to which two clocks confirm each other when no third is available, in milliseconds: more than the drift
/// of unsynchronized clocks, and less than a mistaken time zone.
pub const CLOCK_DISPUTE_MS: u64 = 10 * 60 * 1_000;

/// Groups whose log tails may all reach their full size, in groups: the default number of shards, the oracle and the
/// control group. More groups share that memory.
pub const FULL_TAILS_MAX: u64 = 18;

/// Time in which a member has to apply what its leader has committed before it may vote or lead, in milliseconds: a
/// follower that keeps up under load needs a commit notice and a few batches, and writes wait about this long at worst.
pub const APPLY_WAIT_MS_MAX: u64 = 250;

/// Silence after which a follower that answers heartbeats counts as unable to call its leader, in longest election
/// timeouts: several pings must fail in a row.
pub const UNCALLED_ELECTION_TIMEOUTS_MAX: u32 = 3;

/// Pings that a follower sends to its leader within that silence, in pings.
pub const PINGS_PER_SILENCE: u32 = 4;

/// How far a group that restarts from a new state skips ahead, in terms and in log entries: further than any other replica
/// can have come, so that each of them takes the new state for the newer one.
pub const RESTART_LEAP_ENTRIES: u64 = 1_000_000;

/// Padding of a link probe, in bytes: more than a jumbo frame, and less than TCP sends in its first round trip.
pub const PROBE_BYTES: usize = 9_216;

/// Shortest time between two probes of a link, in milliseconds: six rounds have to find a fault within ten seconds.
pub const PROBE_INTERVAL_MS_MIN: u64 = 1_000;

/// Time between two rounds of probes for each peer, in milliseconds: a node of a large cluster sends at most 16 a second.
pub const PROBE_INTERVAL_PER_PEER_MS: u64 = 62;

/// Most by which a round of probes is prolonged, in milliseconds: enough to sample every phase of a stall within a few rounds.
pub const PROBE_SHIFT_MS_MAX: u64 = 250;

/// Small probes that follow a prompt one after a late one, in probes: a link that loses a tenth of its packets then delays most rounds.
pub const PROBE_REPEATS_MAX: usize = 8;

/// Probes of a link that are remembered, in probes: enough to notice that a third of them is late.
pub const PROBES_KEPT_MAX: usize = 12;

/// Failed probes in a row after which a link is broken, in probes: a quick restart fails fewer.
pub const BROKEN_PROBES_MIN: usize = 3;

/// Remembered probes that outlast an election timeout on a slow link, in probes: one pause delays fewer.
pub const SLOW_PROBES_MIN: usize = 4;

/// The same for probes that are much slower than the fastest one, in probes: half, because this is less disruptive.
pub const JITTERY_PROBES_MIN: usize = 6;

/// Delay beyond twice the fastest round trip from which a probe is much slower, in milliseconds: more than a busy node adds.
pub const PROBE_JITTER_MS_MAX: u64 = 250;

/// Late probes from which a node no longer vouches for a peer, in probes: well below those of a slow link, so that no node is
/// blamed while all links are about equally slow.
pub const DOUBTFUL_PROBES_MIN: usize = 2;

/// Rounds for which the view of a peer counts, in rounds: on a lossy link, some are missing.
pub const VIEW_ROUNDS_MAX: u32 = 3;

/// Rounds in a row that change the verdict on a node, in rounds: views are up to two rounds old.
pub const VERDICT_ROUNDS_MIN: u32 = 3;

/// Time for which a node declines leadership after its links have recovered, in milliseconds. It doubles with each relapse.
pub const EXCLUSION_MS_MIN: u64 = 5_000;

/// Relapses that double an exclusion, in relapses: leaders should be balanced again within minutes of a repair.
pub const EXCLUSION_DOUBLINGS_MAX: u32 = 3;

/// Time after an exclusion from which a fault is no relapse, in milliseconds: links that flap do so more often.
pub const EXCLUSION_FORGOTTEN_MS: u64 = 600_000;

/// Wait for one disk operation from which a node is not ready, in milliseconds: no working disk takes as long.
pub const UNREADY_DISK_STALL_MS: u64 = 5_000;

/// Pause before a task is restarted after a panic, in milliseconds: one that always fails must not fill the log.
pub const TASK_RESTART_PAUSE_MS: u64 = 1_000;

/// Time for which `status` shows an incident, in milliseconds: long enough for an alert to be answered.
pub const INCIDENT_REPORTED_MS: u64 = 3_600_000;
