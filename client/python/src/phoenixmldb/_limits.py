"""Timeouts and sizes. The retry delays equal those of the Rust client."""

# The server's default deadline, and its maximum, which large uploads get.
TIMEOUT_DEFAULT_S = 30.0
TIMEOUT_MAX_S = 600.0

# Covers the TCP handshake, and separately the TLS handshake, to another continent.
CONNECT_TIMEOUT_DEFAULT_S = 1.0

# If a name has several addresses, the asyncio client tries the next one after this long, as RFC 8305 recommends.
NEXT_ADDRESS_DELAY_S = 0.25

# With the default retries, a call to unreachable nodes still fails well before its deadline.
CONNECT_TIMEOUT_FACTOR_MAX = 4

# A frozen process still accepts connections. After this much silence, the client checks the node's health.
SILENCE_S = 1.0
HEALTH_TIMEOUT_S = 0.5

# An upload keeps its node busy and is expensive to repeat, so its node gets longer to answer the health check.
UPLOAD_HEALTH_TIMEOUT_S = 10.0

# Discovery and implicit rollbacks delay the caller, and nothing depends on their success.
BEST_EFFORT_TIMEOUT_S = 1.0

# A failed discovery is repeated with later calls, at intervals that double up to this.
DISCOVERY_DELAY_MAX_S = 10.0

# An outdated leader costs only a hop, so refreshing the leaders waits for both this many requests and this long.
LEADER_REFRESH_REQUESTS = 100
LEADER_REFRESH_S = 2.0

# Covers an application's frequent requests in less than 200 KiB. An evicted one costs one hop.
HOMES_MAX = 1024

# Verifying an address may queue behind other requests, but must leave time to try another node.
VERIFICATION_TIMEOUT_S = 5.0

# A seed's time to report the role of its cluster: a connection, a login and a round trip to a distant site.
SITE_TIMEOUT_S = 2.0

# The pause after a failed search for the primary, so that a client that reaches only a standby does not flood it.
SEARCH_PAUSE_S = 0.1

# Far above the topology of any cluster. An address that is being verified may lead to any server.
TOPOLOGY_BYTES_MAX = 16 << 20

# Shorter than the idle timeout of common proxies, so that a connection is rarely closed just as it is reused.
IDLE_CONNECTION_S = 5.0

# Requests in flight per node and event loop. More would exhaust file descriptors without adding throughput.
REQUESTS_PER_NODE_MAX = 32

# In a burst of tasks, simultaneous handshakes would delay each other on the event loop until all of them time out.
CONNECTS_PER_NODE_MAX = 4

# An unreachable node is skipped for this long. For a discovered node that has never answered, it doubles up to 48 s.
# A seed that leads to the standby is skipped for that maximum.
REST_S = 1.5
REST_DOUBLINGS_MAX = 5

RETRIES_DEFAULT = 3
RETRY_DELAY_S = 0.1

# A single address may be a load balancer, whose next node may have a quorum. This many attempts precede a stale read.
BALANCER_ATTEMPTS = 3

# Long delays would skip most of the deadline.
RETRY_DELAY_MAX_S = 2.0
ELECTION_DELAY_MAX_S = 1.0

# Keeps clients that fail together from retrying together.
JITTER_PERCENT = 20

# How much longer than the server asks a delay after OVERLOADED can be. A whole crowd gets the same delay.
OVERLOAD_JITTER_PERCENT = 50

# Together, the delays after conflicts outlast the 6 s after which the locks of a dead node are released.
CONFLICT_RETRIES_DEFAULT = 20
CONFLICT_DELAY_S = 0.01
CONFLICT_DELAY_MAX_S = 0.5

# Files are read in chunks of this size, and larger documents count as uploads. The server streams them too.
CHUNK_BYTES = 1 << 20

# A few bulk requests in flight keep the cluster busy while the next one is encoded, in bounded memory.
BATCH_DOCUMENTS_MAX = 1000
BATCH_BYTES_MAX = 4 << 20
BATCHES_IN_FLIGHT_MAX = 4

# A node accepts 16 KiB of headers, and may reset the connection beyond that. The rest is for the other headers.
METADATA_HEADER_BYTES_MAX = 12 << 10

# Far above the headers of a node, whose longest one holds metadata. An unverified address may lead to any server.
HEADER_BYTES_MAX = 100 << 10

# The most that one read takes from a socket.
RECEIVE_BYTES = 64 << 10

# An error page of a proxy is read only this far.
ERROR_BODY_BYTES_MAX = 1 << 20

# The long poll of a change feed: below the idle timeouts of proxies, long enough not to spin, and the server's maximum.
FEED_WAIT_DEFAULT_S = 10.0
FEED_WAIT_MIN_S = 0.1
FEED_WAIT_MAX_S = 60.0

# The file content in one request of a deployment is small enough to repeat. A single file may exceed it.
DEPLOY_UPLOAD_BYTES = 16 << 20

# The most that nodes accept. The code has to fit into one request with the data and the largest static file.
STATIC_FILE_BYTES_MAX = 32 << 20
APPLICATION_DATA_BYTES_MAX = 16 << 20
APPLICATION_CODE_BYTES_MAX = 16 << 20

# Files and subfolders of an application, so that a mistyped path does not read a whole disk.
APPLICATION_ENTRIES_MAX = 100_000

# The index of a small container is complete at the first look, and a long build is checked once a second.
INDEX_POLL_MIN_S = 0.05
INDEX_POLL_MAX_S = 1.0

# A record batch ends at either limit. Its rows take some 20 times the size of their text until they are converted.
ARROW_BATCH_ROWS_DEFAULT = 65_536
ARROW_BATCH_CHARACTERS_MAX = 4 << 20

# Every inferred column or field takes memory in every row, so maps whose keys are data would take quadratic memory.
ARROW_FIELDS_MAX = 1000

# Arrow's file formats and C interface allow 64 levels, and Parquet needs two for each list.
ARROW_DEPTH_MAX = 30

# Enough of a value to recognize it in an error message.
QUOTED_CHARACTERS_MAX = 60

# The decimal places of a streamed column, whose later rows are unknown. DuckDB adds the scales of factors within 38
# digits, so a product of two such columns keeps 20 whole digits. Stored JSON numbers with more places count as doubles.
ARROW_DECIMAL_PLACES = 9
