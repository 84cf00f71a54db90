//! What coordinators and the executors of shards share: the calls between them, and the rules on which both must agree.
//!
//! | file | what |
//! |---|---|
//! | [`transport`], [`calls`], [`items`], [`query_info`] | what shards can be asked and what they answer; values and items as they travel |
//! | [`shard_transport`] | how a coordinator reaches replicas and other nodes |
//! | [`query_totals`] | what queries have cost, by shape |
//! | [`cluster_access`], [`kept_trees`] | what an executor needs from the coordinator of its node, and the reverse |
//! | [`indexing`] | the index entries of documents; which conditions and orders an index answers |
//! | [`trees`], [`uris`], [`projecting`] | stored documents as the query engine sees them, whole or in parts |
//! | [`stored_items`] | stored documents as items of a result |
//! | [`error`], [`limits`], [`item_size`], [`time`] | why requests fail; bounds with their reasons; dates |
//! | `transport_error` | the ways in which a call to a replica fails |

// Only crates of this workspace use this one. Comments are written where a name does not say enough.
#![allow(missing_docs)]

pub mod calls;
pub mod cluster_access;
pub mod error;
pub mod indexing;
pub mod item_size;
pub mod items;
pub mod kept_trees;
pub mod limits;
pub mod projecting;
pub mod query_info;
pub mod query_totals;
pub mod shard_transport;
pub mod stored_items;
pub mod time;
pub mod transport;
mod transport_error;
pub mod trees;
pub mod uris;
