//! Documents as ordered key-value pairs: keys, encodings, versions.
//!
//! ```text
//!  write:  text ─► encode ─► document ─► mvcc: version record + blocks ─► Batch ─► Kv (RocksDB; memory in tests)
//!  read:   Kv snapshot ─► mvcc: the version that a timestamp sees ─► document ─► text or tree
//! ```
//!
//! | file | what is in it |
//! |---|---|
//! | [`keyspace`] | every key on one screen: start here |
//! | [`mvcc`] | what a reader at a timestamp sees; how a version is written |
//! | [`visible`] | the same for many documents in a row |
//! | [`dead_ranges`] | lets scans jump over deleted documents and retired postings |
//! | `version` | the record of one version |
//! | [`commit_order`] | finds versions in the order of their commits |
//! | [`version_gc`] | removes versions that nobody can read any more |
//! | [`transfer`] | copies a version, with its index entries, to another shard |
//! | [`document`] | an encoded document, as it travels in requests and log entries |
//! | [`encode`] | parsed XML and JSON to blocks, and back |
//! | [`projector`] | decodes only some elements and attributes of a document |
//! | `name_table` | the names that a block begins with |
//! | [`binary`] | the bytes of binary documents to blocks, and back |
//! | [`content`] | reads the blocks of a version, and checks each |
//! | [`outline`] | tells whether a reader needs a block, and stands in for it otherwise |
//! | [`references`] | blocks of a write that the shard has already |
//! | [`unchanged`] | finds the blocks that an update leaves as they are |
//! | [`upload`] | blocks of a large document that is still on its way |
//! | [`text`] | writes a document as text, block by block |
//! | `doctype` | the blocks with a document type declaration |
//! | `block` | format and checksum of a block |
//! | `metadata`, [`posting`] | the blocks with a document's metadata and with its index entries |
//! | [`posting_values`] | the values of postings: when they were retired |
//! | [`migrations`] | what only the logs and data of earlier releases contain |
//! | [`columns`] | whether a container has columns, and their journal |
//! | [`segments`] | text indexes and columns, in immutable segments |
//! | [`tally`] | the number and size of a container's documents |
//! | [`mask`], [`label_tallies`] | which versions a reader's labels admit; the labels of a container, and the tally of each |
//! | [`index_state`] | which indexes a shard has completed; entries of documents that are older than an index |
//! | [`statistics`], [`verify`] | scans that measure a container, and that check every version of a shard |
//! | [`codec`] | bytes of keys and values |
//! | [`kv`], [`memory`] | what the store needs of a database; one in memory for tests |
//! | [`cursor`] | reads neighboring keys through one iterator |
//! | [`resident`] | what nearly every request and log entry reads, in memory |
//! | [`revert`] | removes the versions above a timestamp |
//! | [`limits`] | bounds |
//!
//! This crate is pure: no clock, no randomness, and no I/O except through the traits in [`kv`]. It knows neither Raft
//! nor queries.
#![allow(missing_docs)] // Only crates of this workspace import this one: a comment that repeats a name helps nobody.

pub mod binary;
mod block;
pub mod codec;
pub mod columns;
pub mod commit_order;
pub mod content;

pub mod cursor;
pub mod dead_ranges;
mod doctype;
pub mod document;
pub mod encode;
pub mod index_state;
pub mod keyspace;
pub mod kv;
pub mod label_tallies;
pub mod limits;
pub mod mask;
pub mod memory;
mod metadata;
pub mod migrations;
pub mod mvcc;
mod name_table;
pub mod outline;
pub mod posting;
pub mod posting_values;
#[cfg(test)]
mod posting_values_test;
pub mod projector;
pub mod references;
pub mod resident;
pub mod revert;
pub mod segments;
pub mod statistics;
pub mod tally;
pub mod text;
pub mod transfer;
pub mod unchanged;
pub mod upload;
pub mod verify;
mod version;
pub mod version_gc;
pub mod visible;

pub use block::DecodeError;
pub use document::{EncodedDocument, Placement};
pub use kv::{Batch, Cf, Kv, KvError, Snapshot, Write};
pub use memory::MemoryKv;
