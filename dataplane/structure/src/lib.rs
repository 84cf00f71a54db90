//! A bounded, mergeable summary of the paths and values of a set of documents.
//!
//! ```text
//!  events or columns ─► Structure ─► bytes ─► Structure::merge ─► Description
//!  └──────────── each shard ───────────┘      └──────── coordinator ────────┘
//! ```
//!
//! | where | what |
//! |---|---|
//! | `paths` | the tree of paths, and its wildcards |
//! | `summary` | the cuts that bound the tree, and the encoding |
//! | `values`, `frequent`, `histogram` | what is known about the values of one path |
//! | `order` | the document order of siblings |
//! | `vocabulary` | the same figures by element name, which takes what is cut from the tree |
//! | `collector` | adds documents from their events |
//! | `description`, `name_list`, `prefixes` | the lists of paths and of names that users see |
//!
//! A figure that a description does not call an estimate is exact, in whatever order summaries were merged. This crate is pure.

// Only crates of this workspace use this one. Comments are written where a name does not say enough.
#![allow(missing_docs)]

mod collector;
mod description;
mod frequent;
mod histogram;
pub mod limits;
mod name_list;
mod order;
mod paths;
mod prefixes;
mod summary;
mod values;
mod vocabulary;

#[cfg(test)]
mod structure_test;

pub use collector::Collector;
pub use description::{Description, PathDescription};
pub use frequent::Ranking;
pub use histogram::Bucket;
pub use order::NameHash;
pub use paths::{Path, Repetition};
pub use summary::Structure;
pub use values::{Content, ValueRange};
