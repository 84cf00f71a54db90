//! Bounds of a node's process, each with its unit and reason. Those that the control leader needs too are in
//! `controlplane/controller`.

/// Time between two rounds of greetings of a node that looks for its cluster, in milliseconds: nodes that start
/// together find each other at once.
pub const HELLO_INTERVAL_MS: u64 = 200;

/// How long a node goes by the last such call, in milliseconds: longer than a new control leader takes to repeat it.
pub const RECALL_VALID_MS: u64 = 15_000;

/// Shortest time between two snapshots of a cluster watch, in milliseconds: a screen need not show more.
pub const WATCH_INTERVAL_MS_MIN: u64 = 100;

/// Attempts to compare all copies of a shard at the same log position, in attempts: under load their positions differ
/// for moments only.
pub const CHECK_ATTEMPTS: u32 = 20;

/// Time between two updates of a node's view of the cluster, in milliseconds: its greatest age when the leader is lost.
pub const VIEW_REFRESH_MS: u64 = 2_000;

/// Greatest age of a view that still counts as the current state, in milliseconds: one update may fail.
pub const VIEW_AGE_MS_MAX: u64 = 2 * VIEW_REFRESH_MS + 1_000;

/// Longest wait at startup for the lock of the data directory, and for each port, in milliseconds: the kernel frees the
/// memory of a killed process before it closes its files, and a real conflict is still reported promptly.
pub const RELEASE_WAIT_MS_MAX: u64 = 3_000;

/// Time between two attempts during that wait, in milliseconds: too short to delay a restart noticeably.
pub const RELEASE_POLL_MS: u64 = 20;

/// Connections that the system keeps until a port accepts them, in connections: the runtime's own default.
pub const WAITING_CONNECTIONS_MAX: i32 = 1_024;

/// Most calls at a time on one connection, in calls. The coordinator of another node sends everything over one
/// connection: fragments of queries, of which a few hundred stay open while their readers pause, and the writes and
/// timestamps of all its clients. Beyond this number a call waits in the client, behind those that pause.
pub const STREAMS_MAX: u32 = 4_096;

/// Most cancelled calls on one connection that the server has not seen yet, in calls: a client that goes away may
/// cancel all its calls. Beyond this number the server closes the connection with all calls on it.
pub const RESETS_PENDING_MAX: usize = STREAMS_MAX as usize;

/// Most bytes of the headers of one request, in bytes: a token of the greatest length, and as much again for cookies, traces and
/// what proxies add.
pub const HEADERS_BYTES_MAX: u32 = 32 << 10;

/// Bytes that a client may send in one call before they are read, in bytes: 80 MB/s of a snapshot with 100 ms to the
/// other site.
pub const STREAM_WINDOW_BYTES: u32 = 8 << 20;

/// The same for all calls of a connection, in bytes: one large call leaves room for others.
pub const CONNECTION_WINDOW_BYTES: u32 = 2 * STREAM_WINDOW_BYTES;

/// Time after which a silent HTTP/2 connection gets a ping, in milliseconds: a client that vanished would keep its file
/// descriptor for ever.
pub const PING_INTERVAL_MS: u64 = 20_000;

/// Longest wait for the answer to such a ping, in milliseconds: longer than a busy client pauses.
pub const PING_ANSWER_MS_MAX: u64 = 20_000;

/// Longest time until the first bytes on a new connection, in milliseconds: a client connects in order to ask
/// something.
pub const FIRST_BYTES_MS_MAX: u64 = 10_000;

/// Longest time for calls on a connection that is not wanted any more, because the cluster was closed or the node removed, in
/// milliseconds: most calls end within it.
pub const UNWANTED_MS_MAX: u64 = 5_000;

/// Time between two looks at the files of a certificate, in milliseconds: a renewed one is there long before the old one
/// ends.
pub const CERTIFICATE_LOOK_MS: u64 = 60_000;

/// Time before the end of a node's certificate from which on it gets a new one, in milliseconds: 335 days, so that each node
/// has a new certificate every month, and a year to find a controller.
pub const CERTIFICATE_RENEW_MS: u64 = 335 * 24 * 60 * 60 * 1_000;

/// How far ahead the issuer's clock may have been before a valid node certificate is replaced, in milliseconds: a day,
/// which covers a mistaken time zone and extends the certificate's life only slightly.
pub const CERTIFICATE_CLOCK_SLACK_MS: u64 = 24 * 60 * 60 * 1_000;

/// How long the first certificate of a node holds that joins with a token, in milliseconds: a day. It is less than
/// [`CERTIFICATE_RENEW_MS`], so that the node gets another one as soon as it is a member.
pub const NEWCOMER_CERTIFICATE_MS: u64 = 24 * 60 * 60 * 1_000;

/// Time between two attempts of a node to complete its certificates and encrypted connections, in milliseconds: a moment for
/// the operator who closes the cluster.
pub const CERTIFICATE_RETRY_MS: u64 = 500;

/// Time before the end of a certificate from which on the log warns, in milliseconds: 20 days, enough to get a new one.
pub const CERTIFICATE_WARN_MS: u64 = 20 * 24 * 60 * 60 * 1_000;

/// Longest time between two HTTP/1 requests, and for the headers of one, in milliseconds: longer than between two
/// scrapes of metrics.
pub const IDLE_MS_MAX: u64 = 90_000;

/// File descriptors below which a node warns, in descriptors: systems allow that many to any program.
pub const DESCRIPTORS_MIN: u64 = 1_024;

/// Pause after a connection that could not be accepted, in milliseconds: meanwhile others may free their file
/// descriptors.
pub const ACCEPT_PAUSE_MS: u64 = 50;

/// Time between the end of the last call and closing the connections of a stopping port, in milliseconds: the last
/// bytes of answers are still being sent.
pub const CUT_AFTER_MS: u64 = 200;

/// Time after which a node logs again that it is not ready, in milliseconds: often enough to be found, and seldom
/// enough to leave the log readable.
pub const LOGGED_AGAIN_AFTER_MS: u64 = 30_000;

/// Shortest time between two reasons in the log, in milliseconds: while a cluster starts they change all the time.
pub const LOGGED_APART_MS: u64 = 1_000;

/// Time after which `/ready` shows that a node has lost the quorum of all its groups, or found one again, in
/// milliseconds: several elections, so that load balancers do not react to each of them.
pub const CUT_OFF_STEADY_MS: u64 = 2_000;

/// Time between two checks of that, in milliseconds: several within the time above.
pub const CUT_OFF_POLL_MS: u64 = 200;

/// Longest time the control leader tries to reach a node that registers, in milliseconds: half of the node's own
/// timeout.
pub const REACH_BACK_MS_MAX: u64 = 500;

/// Longest time a stopping node spends on transferring its leaderships, in milliseconds: elections replace the others.
pub const HAND_OVER_MS_MAX: u64 = 3_000;

/// Longest time that a node which corrupt data has stopped stays alive to tell the control leader, in milliseconds: three
/// heartbeats.
pub const CORRUPTION_REPORT_MS_MAX: u64 = 1_500;

/// Part of the shutdown timeout that is reserved for the last heartbeat, the calls of other nodes and the final flush, in
/// milliseconds. A short timeout reserves a quarter instead.
pub const SHUTDOWN_RESERVE_MS_MAX: u64 = 2_000;

/// Longest time that a starting node delays readiness until the control plane confirms its membership, in milliseconds:
/// one search for the control leader. After that it serves from its stored map.
pub const MEMBERSHIP_WAIT_MS_MAX: u64 = phoenixmldb_controller::limits::LEADER_SEARCH_MS;

/// Longest time that a stopping node gives its open calls, in milliseconds: without open transactions, a shutdown then
/// takes less than the 10 s after which Docker kills a process.
pub const FINISH_MS_MAX: u64 = 5_000;

/// Least part of that time for the calls of other nodes, after those of clients have ended, in milliseconds: they take
/// a moment only.
pub const FINISH_PEERS_MS_MIN: u64 = 500;

/// Time after which a starting node takes part in Raft even if some members do not answer, in milliseconds: these may
/// be down, and nodes that start at the same time open their ports sooner.
pub const SILENT_MEMBERS_WAIT_MS: u64 = 3_000;

/// Processes that a node remembers from their greetings, in processes: more than a cluster has nodes.
pub const SEEN_PROCESSES_MAX: usize = 2_048;

/// Addresses of other processes with its identity that a node greets before it takes part in Raft, in addresses: more
/// than one is rare, and all are greeted at once.
pub const SEEN_ADDRESSES_MAX: usize = 16;

/// Time for which a shared name has to lead to the same nodes before they form a cluster, in milliseconds: a name
/// service does not have all of them at once.
pub const FORMING_STEADY_MS: u64 = 3_000;

/// Number of voters up to which a node that shares a name with the first voters, and was found later, gets a vote too,
/// in votes: enough to bear the loss of one.
pub const SHARED_NAME_VOTES_MAX: usize = 3;

/// Longest wait for answers when a node without a control leader checks which other nodes are up, in milliseconds: a
/// caller waits.
pub const GREETING_TIMEOUT_MS: u64 = 500;

/// Most nodes that are checked in this way, in nodes: more than have a vote, and few enough for a node of a large
/// cluster.
pub const GREETED_NODES_MAX: usize = 100;

/// Most dashboards that watch the cluster through one node, in streams: each gets up to ten snapshots a second.
pub const CLUSTER_WATCHERS_MAX: usize = 256;

/// Most clients that watch the topology through one node, in streams: each gets a message only when the topology
/// changes.
pub const TOPOLOGY_WATCHERS_MAX: usize = 10_000;

/// Longest time for which a drill breaks a process without asking again, in milliseconds: a drill that was killed leaves nothing
/// broken behind for longer.
pub const DRILL_MS_MAX: u64 = 60_000;

/// Time between two looks for the file with a new password, in milliseconds: its owner waits for it.
pub const RESET_POLL_MS: u64 = 500;

/// Time between two looks for the file of a drill, in milliseconds: soon enough for a drill, and next to no work.
pub const DRILL_POLL_MS: u64 = 200;

/// Hashes of passwords that are computed at a time, in hashes: each takes 19 MiB and a processor for some 20 ms, which
/// requests need too.
pub const HASHES_MAX: usize = 2;

/// Logins that wait for that, in logins: all programs of a company that start at the same moment.
pub const HASHES_WAITING_MAX: usize = 256;

/// Longest wait for that, in milliseconds: after it a client should hear that too many are signing in.
pub const HASH_WAIT_MS_MAX: u64 = 2_000;

/// How long a login is remembered, in milliseconds: the password is hashed six times an hour.
pub const LOGIN_REMEMBERED_MS: u64 = 600_000;

/// Most logins that are remembered, in logins: one for each user that a cluster can have. They take 3 MiB.
pub const LOGINS_REMEMBERED_MAX: usize = 10_000;

/// Wrong passwords that cost no wait, in passwords: people mistype.
pub const FAILURES_FREE_MAX: u32 = 3;

/// Longest wait after a wrong password, in milliseconds: 2,880 attempts a day.
pub const LOGIN_DELAY_MS_MAX: u64 = 30_000;

/// Most users and addresses with wrong passwords that are remembered, in pairs of them. They take 2 MiB.
pub const FAILURES_REMEMBERED_MAX: usize = 10_000;

/// Longest wait until this node has the cluster map with a change that it has asked for, in milliseconds: the map comes at
/// once, or with the next heartbeat.
pub const MAP_WAIT_MS_MAX: u64 = 2_000;

/// Size at which the audit log begins another file, in bytes: some 200,000 lines, which an editor still opens.
pub const AUDIT_FILE_BYTES_MAX: u64 = 64 << 20;

/// Files of the audit log, in files: with 64 MiB each they take no disk by surprise.
pub const AUDIT_FILES_MAX: usize = 10;

/// Longest time until a line of the audit log is on the disk, in milliseconds.
pub const AUDIT_SYNC_MS_MAX: u64 = 1_000;

/// Lines that wait for the disk, in lines: those of a second with ten thousand refusals.
pub const AUDIT_WAITING_MAX: usize = 10_000;

/// Most bytes of the users, roles and keys in a backup: they are restored by one message, and gRPC takes 4 MiB. 10,000 users with a
/// key each have about 3 MiB.
pub const EXPORTED_ACCESS_BYTES_MAX: usize = (4 << 20) - 4_096;

/// Time between two checks of whether the replicas have caught up, in milliseconds. It is also the lag that the check
/// tolerates, because a follower under continuous load always trails its leader.
pub const CATCH_UP_LAG_MS: u64 = 500;

/// Time between two status updates for systemd, in milliseconds: only people read them.
pub const SERVICE_STATUS_MS: u64 = 500;

/// Time between two checks for a join token in a directory, in milliseconds: an operator waits for the node to join.
pub const JOIN_TOKEN_POLL_MS: u64 = 1_000;

/// Most calls in progress on one multiplexed stream, in calls. Further ones wait in the stream, as they would for a free
/// stream of a connection.
pub const MULTIPLEXED_CALLS_MAX: usize = 512;

/// Most calls of such a stream that one task starts, in calls: more would leave other cores without work, and wait too long
/// behind a slow call.
pub const MULTIPLEXED_CALLS_PER_TASK_MAX: usize = 16;

/// Most multiplexed streams on one connection, in streams: together they carry no more calls than unary streams could.
pub const MULTIPLEXED_STREAMS_MAX: usize = STREAMS_MAX as usize / MULTIPLEXED_CALLS_MAX;

/// Time that a client has to close a multiplexed stream after the node has asked for it, in milliseconds: a round trip
/// between distant sites. A client that hangs must not delay a shutdown.
pub const MULTIPLEX_CLOSE_MS_MAX: u64 = 1_000;

/// Largest piece of a response that is handed to the connection at once, in bytes: little remains there when a client stalls.
pub const RESPONSE_PIECE_BYTES: usize = 256 << 10;

/// Size or memory of a response from which its progress is watched, in bytes: a smaller one fits into the buffers of its socket.
pub const WATCHED_RESPONSE_BYTES_MIN: u64 = 128 << 10;

/// How often such a response is looked at, in milliseconds: a fraction of the shortest time for which it may stall.
pub const STALL_POLL_MS: u64 = 250;

/// How long a client may read nothing of a response, in milliseconds: the default of common proxies.
pub const STALLED_MS_MAX: u64 = 60_000;

/// The same for gRPC, and for a request with a timeout of its own, in milliseconds: the longest that a transaction may be idle.
pub const STALLED_WITH_TIMEOUT_MS_MAX: u64 = 600_000;

/// The same while the node needs the memory or the threads, in milliseconds: less than a query waits for admission.
pub const STALLED_CONGESTED_MS_MAX: u64 = 2_000;

/// Log lines that may wait for their destination, in bytes: minutes of a busy log, and little memory.
pub const LOG_QUEUE_BYTES_MAX: usize = 1 << 20;

/// Longest wait of a caller for its log line, in milliseconds: less than a heartbeat may be late.
pub const LOG_LINE_WAIT_MS_MAX: u64 = 20;

/// Longest wait of an exiting process for its last log lines, in milliseconds: a stalled collector must not prevent a restart.
pub const LOG_FLUSH_MS_MAX: u64 = 1_000;

/// Connections that one node opens to another, in connections: five for Raft, eight for requests and one for the control plane.
pub const CONNECTIONS_PER_PEER_MAX: u64 = 14;

/// Updates in a row that may leave out the shards, in updates. Their figures are then at most a minute old.
pub const PARTIAL_VIEWS_MAX: u32 = 30;

/// How often the addresses of the members are looked up, in milliseconds: a host that has taken over the former address of
/// a member is trusted for this long at most.
pub(crate) const MEMBER_LOOKUP_INTERVAL_MS: u64 = 30_000;

/// The same while a name does not resolve, and the shortest time between two lookups that requests cause, in milliseconds.
pub(crate) const MEMBER_LOOKUP_INTERVAL_MS_MIN: u64 = 1_000;

/// Longest wait for the address of a member, in milliseconds.
pub(crate) const MEMBER_LOOKUP_MS_MAX: u64 = phoenixmldb_raft::limits::LOOKUP_MS_MAX;

/// How long it is remembered that the name of a joining node resolves to its address, in milliseconds: several of its retries.
pub(crate) const JOIN_LOOKUP_KEPT_MS: u64 = 10_000;

/// How long a member keeps its addresses while its name does not resolve, in milliseconds. It bridges the restart of a name
/// server, and is short because the address of a stopped container goes to the next one.
pub(crate) const MEMBER_ADDRESS_KEPT_MS: u64 = 120_000;

/// Longest time that a call waits for the members' new addresses, in milliseconds. It must end before a joining node gives up its call.
pub(crate) const CALLER_LOOKUP_MS_MAX: u64 = 400;

/// Most lookups for joining nodes at a time. Each occupies a thread until the name server answers.
pub(crate) const JOIN_LOOKUPS_MAX: usize = 4;

/// Most anonymous hosts that a node records during an upgrade. Deployments with more need a network in `--trusted-hosts`.
pub(crate) const SEEN_HOSTS_MAX: usize = 1_024;

/// Further polls of a connection's task that has woken itself, in polls: a request needs one or two, and a busy stream must still
/// let other tasks run.
pub const REPOLLS_MAX: usize = 2;

/// Pause before a refused removal or rebuild of a node is tried again, in milliseconds: a running node sends two heartbeats.
pub(crate) const SETTLING_PAUSE_MS: u64 = 2 * phoenixmldb_controller::limits::HEARTBEAT_INTERVAL_MS;

/// Longest time for which that is tried, in milliseconds: enough to notice a stopped node twice and to elect leaders, and less than
/// the default timeout of a call.
pub(crate) const SETTLING_MS_MAX: u64 = 15_000;

/// Time between two fetches of a provider's keys, in milliseconds: a withdrawn key is trusted for at most this long.
pub(crate) const KEYS_FETCH_INTERVAL_MS: u64 = 3_600_000;

/// The same after a fetch has failed, in milliseconds: `doctor` soon stops reporting an outage that is over.
pub(crate) const KEYS_RETRY_INTERVAL_MS: u64 = 60_000;

/// Shortest time between two fetches for tokens with unknown keys, in milliseconds: strangers can send such tokens.
pub(crate) const KEYS_FETCH_PAUSE_MS: u64 = 10_000;

/// Most verified tokens that a node remembers: the people who are active at once. Others cost one signature check for each call.
pub(crate) const TOKENS_REMEMBERED_MAX: usize = 4_096;
