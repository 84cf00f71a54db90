//! Limits of the HTTP API, each with its unit and reason.

/// Largest document that is buffered as a whole, in bytes. A larger one is streamed, which costs a thread.
pub const SMALL_BODY_BYTES_MAX: usize = 1 << 20;

/// Largest body of a request other than a document, a batch or a bulk load, in bytes: a query and its variables of 1 MiB
/// each, with room for JSON escapes.
pub const REQUEST_BYTES_MAX: usize = 4 << 20;

/// Largest body of a batch, in bytes: the size limit of a transaction.
pub const BATCH_BODY_BYTES_MAX: usize = 64 << 20;

/// Most operations of a batch. They run one after another, and must finish within the request's deadline.
pub const BATCH_OPERATIONS_MAX: usize = 10_000;

/// Most values in the JSON variables of a query, and most fields of a form. It is checked before parsing, and is above what
/// fits into the size limit of a query's variables.
pub const PARSED_VALUES_MAX: usize = 250_000;

/// Most values in the variables of a batch. Each takes about a hundred bytes of memory, however short its text is.
pub const BATCH_VALUES_MAX: usize = 1_000_000;

/// Longest line of a bulk load, in bytes: a document of 64 MiB in Base64, with its metadata.
pub const BULK_LINE_BYTES_MAX: usize = 96 << 20;

/// Most rejected documents that the response to a bulk load lists, so that its size does not grow with the load.
pub const BULK_ERRORS_MAX: usize = 10_000;

/// Memory of a buffered body for each of its bytes, in bytes: it is received, decoded, parsed, and encoded as a call.
pub const BODY_MEMORY_FACTOR: usize = 4;

/// Memory of each JSON value or form field in a body, in bytes, however short its text is: a few strings in each copy.
pub const PARSED_VALUE_BYTES: usize = 256;

/// Most memory of a body that counts as short, in bytes: an ordinary query or document of 16 KiB.
pub const SHORT_BODY_MEMORY_BYTES_MAX: usize = 64 << 10;

/// One in this many bytes of the memory for bodies is left to short ones, so that uploads cannot lock out queries.
pub const MEMORY_PER_SHORT_BODY_BYTES: usize = 8;

/// Longest wait for the next part of a request body, in milliseconds. It is shorter than the wait of the streaming RPC,
/// so that the client gets a 408.
pub const BODY_SILENCE_MS_MAX: u64 = 30_000;

/// Lowest average rate of a request body after the first wait, in bytes per second: far below any real network, but a
/// client cannot hold a connection by sending a byte now and then.
pub const BODY_BYTES_PER_S_MIN: u64 = 1_024;

/// How long the rest of a rejected body is read and discarded, in milliseconds. Closing the connection at once would
/// reset it, and many clients would not see the error.
pub const DISCARD_MS_MAX: u64 = 5_000;

/// Compressed input that is inflated in one step, in bytes. It expands to at most about a thousand times this size.
pub const INFLATE_STEP_BYTES: usize = 1 << 10;

/// Beginning of a document that is inspected for its format and XML declaration, in bytes: longer than any declaration.
pub const DOCUMENT_HEAD_BYTES: usize = 4 << 10;

/// Beginning of a response that is held back, in bytes, so that most failures get a proper status.
pub const HELD_BACK_BYTES: usize = 256 << 10;

/// Part of a temporary file that is written or read in one step, in bytes: enough to outweigh the switch of threads.
pub const SPOOL_STEP_BYTES: usize = 256 << 10;

/// Largest `Phoenixml-Metadata` response header, in bytes. Clients and proxies reject much larger headers.
pub const METADATA_HEADER_BYTES_MAX: usize = 8 << 10;

/// The header with the warnings of a transformation, in bytes: by default, nginx allows 4 KiB for all response headers.
pub(crate) const WARNINGS_HEADER_BYTES_MAX: usize = 2 << 10;

/// One warning in that header, in characters, so that a long one leaves room for others.
pub(crate) const WARNING_CHARACTERS_MAX: usize = 300;

/// Longest `Idempotency-Key`, in bytes: several UUIDs fit.
pub const IDEMPOTENCY_KEY_BYTES_MAX: usize = 255;

/// Shortest `Idempotency-Key` that counts as unguessable, in bytes. The usual random identifiers have at least this
/// length, and counters and timestamps do not.
pub const UNGUESSABLE_KEY_BYTES_MIN: usize = 20;

/// Longest `X-Forwarded-Prefix`, in bytes: far more than any real prefix, and small beside the headers that repeat it.
pub const PREFIX_BYTES_MAX: usize = 256;

/// Smallest response that is compressed, in bytes. A smaller one fits into a single packet anyway.
pub const COMPRESSED_BYTES_MIN: u64 = 1_024;

/// Most stored endpoints. Every node keeps their definitions in memory, and lists them to find changes.
pub const ENDPOINTS_MAX: usize = 1_000;

/// Most endpoints and resource functions together. Routing compares a request with each of them.
pub const ROUTES_MAX: usize = 5_000;

/// Largest request body for an endpoint, in bytes: a few photographs. It is held in memory, and passed as a variable.
pub const ENDPOINT_BODY_BYTES_MAX: usize = 16 << 20;

/// Largest compiled regular expression of a path template, in bytes: a few Unicode classes with counted repetitions.
pub const TEMPLATE_REGEX_BYTES_MAX: usize = 4 << 20;

/// Age up to which a node routes requests without checking the stored code again, in milliseconds. A change that adds an
/// overlapping route waits this long.
pub const TABLE_AGE_MS_MAX: u64 = 1_000;

/// Longest wait of a request for that check, in milliseconds. After that, a shard is presumably unavailable.
pub const TABLE_WAIT_MS_MAX: u64 = 1_000;

/// All stored code as documents, in bytes. Every node that serves endpoints keeps its text in memory.
pub const CODE_BYTES_MAX: usize = 256 << 20;

/// Most documents in a container of code. A busy node lists them every second.
pub const CODE_DOCUMENTS_MAX: usize = 100_000;

/// Most modules or static files that are read or written at once, in documents: about one for each shard.
pub const SOURCE_READS_MAX: usize = 16;

/// Largest file of code in an application, in bytes: the same as for a query.
pub const SOURCE_BYTES_MAX: usize = 1 << 20;

/// Largest static file, in bytes. It travels in one message, with the code of its application.
pub const STATIC_FILE_BYTES_MAX: usize = 32 << 20;

/// All initial documents of an application, in bytes. They are stored in the transaction of the deployment.
pub const INITIAL_DATA_BYTES_MAX: usize = 16 << 20;

/// Largest request of a deployment, in bytes: the largest static file, the initial documents and the code, in Base64.
pub const DEPLOY_BYTES_MAX: usize = 96 << 20;

/// Most files of an application. Its record lists them, and every node keeps that in memory.
pub const APPLICATION_FILES_MAX: usize = 20_000;

/// Longest path of a file in an application, in bytes: the same as for the name of a document.
pub const FILE_PATH_BYTES_MAX: usize = 1_024;

/// Most attempts of a deployment that others overtake. Each of those has succeeded, so more are of no use.
pub const DEPLOY_ATTEMPTS_MAX: usize = 5;

/// Age from which a static file that no version uses is deleted, in milliseconds: longer than any upload takes.
pub const UNUSED_FILE_AGE_MS_MIN: u64 = 3_600_000;

/// Most unused static files that one deployment deletes, so that its transaction stays short.
pub const UNUSED_FILE_DELETES_MAX: usize = 1_000;

/// Most modules in one page of their listing: the largest page of documents.
pub const LISTED_SOURCES_MAX: u32 = 10_000;

/// Longest name of an endpoint, in bytes: the same as for a container.
pub const ENDPOINT_NAME_BYTES_MAX: usize = 128;

/// Longest part of a client's text that an error quotes, in characters: enough to recognize it.
pub const QUOTED_CHARS_MAX: usize = 100;

/// Longest `wait` of a long poll for changes, in milliseconds: the limit of `ListChanges`.
pub const CHANGES_WAIT_MS_MAX: u32 = 60_000;

/// Longest silence of an event stream, in milliseconds: well below the idle timeouts of proxies.
pub const PROGRESS_INTERVAL_MS_MAX: u32 = 5_000;

/// Shortest interval between the progress events of an idle stream, in milliseconds, so that it does not spin.
pub const PROGRESS_INTERVAL_MS_MIN: u32 = 1_000;

/// Most obstacles in the report on an application. With their messages, they fit into a gRPC message of 4 MiB.
pub const OBSTACLES_MAX: usize = 5_000;

/// Longest message of an obstacle, in bytes. It can quote code of any length.
pub const OBSTACLE_MESSAGE_BYTES_MAX: usize = 500;

/// How long a session lasts without a request, in milliseconds: the usual timeout of servlet containers.
pub const SESSION_IDLE_MS_MAX: u64 = 30 * 60_000;

/// Shortest interval between the writes that keep an unchanged session alive, in milliseconds.
pub const SESSION_RENEWAL_MS_MIN: u64 = 60_000;

/// Most session cookies of one request that are tried. A browser sends one for each matching path and domain.
pub const SESSION_COOKIES_MAX: usize = 8;

/// Most attempts to save a session that other requests keep changing. A browser sends about six at a time.
pub const SESSION_SAVES_MAX: usize = 32;

/// Time between two samples of the metrics history, in milliseconds: short enough to catch a node that restarts.
pub const HISTORY_INTERVAL_MS: u64 = 5_000;

/// Most samples of the metrics history: an hour, which a node holds in memory and sends in one response.
pub const HISTORY_SAMPLES_MAX: usize = 720;

/// Most unhealthy nodes that a sample names, so that its size does not grow with the cluster. All of them are counted.
pub const HISTORY_NODES_MAX: usize = 8;
