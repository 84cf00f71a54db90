//! The words that all crates of the cluster share: identifiers, names, timestamps, the shard map, error codes.
//!
//! | word | meaning |
//! |---|---|
//! | node | a process with a name; it holds data, or votes in the control group, or both |
//! | shard | a range of document hashes, replicated by one Raft group |
//! | replica | one node's copy of one shard |
//! | container | a named set of documents; its documents are spread over all shards |
//! | shard key | the value in a document that decides its shard, in a container with a path to one |
//! | directory | of a container with shard keys: for each document name the hash that decides the shard |
//! | epoch | version of the shard map; only ever grows |
//! | timestamp | position in the cluster's single order of commits, given out by the oracle |
//! | timeline | the history of commits between two accepted losses of data |
//! | incarnation | uuid of one life of a cluster; a restored cluster is another one |
//! | lineage | the incarnation in which the documents began; a standby has that of its primary |
//!
//! Nearly everything here is plain data: no sockets, no async, no database. Start with [`ids`] and [`shard_map`].
//! [`clock`] is the only place in the product that reads a clock, and [`files`] replaces a file for servers and clients.

pub mod access;
pub mod clock;
pub mod cluster_map;
pub mod code;
pub mod connection;
pub mod content_type;
pub mod control_request;
pub mod crash_point;
pub mod declared_index;
pub mod digest;
pub mod drill;
pub mod escapes;
pub mod exposition;
pub mod files;
pub mod folders;
pub mod generation;
pub mod idempotency;
pub mod ids;
pub mod index;
mod index_changes;
pub mod index_path;
mod index_prefixes;
pub mod intent;
pub mod key_path;
pub mod label;
pub mod limits;
mod map_container;
pub mod media_type;
pub mod metadata;
pub mod migrations;
pub mod name;
pub mod panic_message;
pub mod placement;
pub mod planted;
pub mod provider;
pub mod retention;
pub mod rules;
pub mod security;
pub mod shard_map;
pub mod shard_split;
pub mod shell;
pub mod site;
pub mod site_calls;
mod subtree_path;
pub mod timeline;
pub mod timestamp;
pub mod trusted_hosts;
pub mod units;
pub mod user_reset;
pub mod value_directory;
mod xml_names;
pub mod xquery_module;

#[doc(hidden)]
pub use phoenixmldb_macros::boxed;

pub use access::Access;
pub use cluster_map::{ClusterMap, DeletedContainer, Deletions, MapNode, Settings, UnfinishedRestore};
pub use code::{Code, ROCKSDB_CORRUPTION, Retry};
pub use connection::{Connection, Identity, NEWCOMER, is_near};
pub use control_request::{ContainerChange, ContainerRequest, ControlRequest, ControlResponse};
pub use declared_index::{
    COLUMNS_NAME, DeclaredIndex, DeclinedIndex, IndexDefinition, IndexScope, IndexType, TEXT_LANGUAGES,
};
pub use digest::Digest;
pub use generation::{Feature, GENERATION};
pub use ids::{CallId, ClusterId, ContainerId, GroupId, NodeName, RaftId, SessionId, ShardId, TxnHandle, TxnId};
pub use index::{Index, IndexKey};
pub use index_changes::{IndexChange, IndexChanges};
pub use index_path::IndexPath;
pub use index_prefixes::with_prefixes;
pub use key_path::{KeyName, KeyPathError, KeyStep, ShardKeyPath};
pub use label::{Actor, Author, Departed, Label, Labels, Visibility};
pub use map_container::{ContainerOptions, MapContainer};
pub use media_type::MediaType;
pub use metadata::Metadata;
pub use name::{ContainerName, DocumentName, NameError};
pub use placement::{ContainerPlacement, Partitioner};
pub use retention::{Retention, RetentionChange};
pub use rules::{ContainerRules, Namespaces, RulesUpdate, Schemas, ValidationMode, Violation};
pub use security::{Security, SecurityLevel};
pub use shard_map::{Epoch, HashRange, Shard, ShardMap, Split};
pub use subtree_path::SubtreePath;
pub use timestamp::Timestamp;
pub use trusted_hosts::{Network, TrustedHosts};
pub use value_directory::{DirectoryState, ValueDirectory};

/// Version of the public and internal APIs: the `v1` in the names of their packages. Nodes and clients work together
/// only if they have the same one.
pub const PROTOCOL_VERSION: u32 = 1;
