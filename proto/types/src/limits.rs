//! Bounds that several crates share, each with its unit and reason. A bound of one crate is in that crate's own
//! `limits.rs`.

/// Longest name of a node or a cluster, in bytes: as long as a DNS label may be.
pub const IDENTIFIER_BYTES_MAX: usize = 63;

/// Longest container name, in bytes: every node holds all container names, in the cluster map.
pub const CONTAINER_NAME_BYTES_MAX: usize = 128;

/// Longest document name, in bytes: long enough for a path, and short beside a storage block of 16 KiB, because every
/// key of the document contains the name.
pub const DOCUMENT_NAME_BYTES_MAX: usize = 1024;

/// Most indexes of a container: every write has to look up the values of all of them.
pub const INDEXES_MAX: usize = 32;

/// Most automatic indexes of a container, in indexes, beside the declared ones: each adds to the cost of every write.
pub const AUTOMATIC_INDEXES_MAX: usize = 16;

/// Time for which an unused automatic index is kept, and a dropped one is not created again, in hours of cluster
/// operation: eight days, so that a weekly report keeps its index.
pub const AUTOMATIC_INDEX_IDLE_HOURS_MAX: u32 = 8 * 24;

/// Dropped automatic indexes that a container remembers, in indexes: every node holds them in the cluster map.
pub const DECLINED_INDEXES_MAX: usize = 4 * AUTOMATIC_INDEXES_MAX;

/// Most elements and attributes whose values are in one index, in paths: more are rather several indexes.
pub const INDEX_PATHS_MAX: usize = 16;

/// Dimensions of a vector index, in numbers: the largest embeddings in common use have 4,096.
pub const VECTOR_DIMENSIONS_MAX: u16 = 4_096;

/// Paths of a compound index. A query must name a value for all but the last, so an index with more would serve few queries.
pub const COMPOUND_PATHS_MAX: usize = 4;

/// Longest definition of an index, in bytes: every node holds all definitions, in the cluster map.
pub const INDEX_DEFINITION_BYTES_MAX: usize = 1024;

/// Longest key of a document's metadata, in bytes: as long as a document name.
pub const METADATA_KEY_BYTES_MAX: usize = 1024;

/// Most metadata of one document, in bytes of keys and values: all of it is read with the document.
pub const METADATA_BYTES_MAX: usize = 1024 * 1024;

/// Longest media type of a binary document, in bytes, including parameters. It is stored in every version record.
pub const MEDIA_TYPE_BYTES_MAX: usize = 255;

/// Longest shard key path, in bytes: enough for a dozen names. Every node holds the path, in the cluster map.
pub const SHARD_KEY_PATH_BYTES_MAX: usize = 1024;

/// Most shards of a cluster, in shards: the shard map is sent as a whole and has to stay below 1 MiB.
pub const SHARDS_MAX: u32 = 4096;

/// Replicas that move to one node at a time in order to even out nodes, in replicas. Repairs may have more: they are urgent, and
/// requests have to stay quick while nodes are evened out.
pub const BALANCING_ARRIVALS_PER_NODE_MAX: usize = 4;

/// Replicas that leave one node at a time, in replicas: it is serving requests, unlike a node that has just joined.
pub const DEPARTURES_PER_NODE_MAX: usize = 2;

/// Most children of one split, in shards: each gets all sessions of its parent, and all are filled at the same time.
pub const SPLIT_CHILDREN_MAX: u32 = 16;

/// Highest replication factor, in replicas: 7 survive the loss of 3, and more only make every write slower.
pub const REPLICATION_FACTOR_MAX: u32 = 7;

/// Largest document in one message, in bytes of text: its encoded form has to fit into one log entry.
pub const DOCUMENT_BYTES_MAX: usize = 64 * 1024 * 1024;

/// Largest document that comes as a stream, in bytes of text, and as it is stored: one shard holds all of it, and the record of
/// each version lists its 65,536 blocks.
pub const STREAMED_DOCUMENT_BYTES_MAX: usize = 1024 * 1024 * 1024;

/// Largest text of a document that is restored, in bytes: escaping makes up to six bytes of one, and a backup may
/// have a document that was within the limit only before escaping.
pub const RESTORED_DOCUMENT_BYTES_MAX: usize = 8 * STREAMED_DOCUMENT_BYTES_MAX;

/// Text in one message of such a stream, in bytes: gRPC clients of most languages take up to 4 MiB.
pub const PIECE_BYTES: usize = 1024 * 1024;

/// Most documents that are put or read in one call, in documents: enough that a shard writes its log for many at once, and few enough that
/// the caller sees progress.
pub const BATCH_DOCUMENTS_MAX: usize = 1_000;

/// Most text of the documents that are put or read in one call, in bytes: all of them may belong to one shard, whose log entry is larger
/// than their text.
pub const BATCH_BYTES_MAX: usize = 16 * 1024 * 1024;

/// Largest size of all changes of one transaction, in bytes: they stay in memory until the commit, and the changes on
/// one shard have to fit into one log entry. A node can be configured to accept less.
pub const TRANSACTION_BYTES_MAX: u64 = 64 * 1024 * 1024;

/// How long a coordinator waits for a shard to get a leader before it refuses the request, in milliseconds: two and a
/// half times the default longest election timeout, so that clients do not notice one election.
pub const LEADER_WAIT_MS: u64 = 800;

/// Deadline of a request that comes without one, in milliseconds: every request has to end.
pub const REQUEST_DEADLINE_MS_DEFAULT: u64 = 30_000;

/// Longest deadline of a request, in milliseconds: ten minutes. Longer ones are shortened to it.
pub const REQUEST_DEADLINE_MS_MAX: u64 = 600_000;

/// Shortest history or expiry, in milliseconds: a smaller number was probably meant in another unit.
pub const RETENTION_MS_MIN: u64 = 1_000;

/// Longest history or expiry, in milliseconds: 100 years, which amounts to forever.
pub const RETENTION_MS_MAX: u64 = 36_525 * 86_400_000;

/// Most default namespaces of a container, in prefixes: every node receives them with each cluster map.
pub const NAMESPACES_MAX: usize = 32;

/// Longest default namespace, with its prefix, in bytes: several times the longest of common vocabularies.
pub const NAMESPACE_BYTES_MAX: usize = 512;

/// Most schema warnings that an update or a load reports, in violations: `container validate` lists all of them.
pub const WARNINGS_MAX: usize = 20;

/// Size at which RocksDB starts a new info log, in bytes. It would otherwise do so only at a restart, and every round of
/// erasure adds 80 KB.
pub const INFO_LOG_BYTES_MAX: usize = 4 << 20;

/// Info logs that each RocksDB database retains, in files: enough for the last few restarts.
pub const INFO_LOG_FILES_MAX: usize = 4;

/// Longest path of a subtree to describe, in bytes: a description lists no longer one.
pub const SUBTREE_PATH_BYTES_MAX: usize = 1_024;

/// Longest label, in bytes: that of a host name's label, so that a tenant's subdomain fits. Every version stores it.
pub const LABEL_BYTES_MAX: usize = 63;

/// Most labels of one container. Every node holds them, and a request carries those of its caller.
pub const LABELS_MAX: usize = 1_000;

/// Longest ID and longest display name of an author, in bytes: the name of a provider, and the 255 of an OpenID Connect subject.
pub const AUTHOR_NAME_BYTES_MAX: usize = 384;
