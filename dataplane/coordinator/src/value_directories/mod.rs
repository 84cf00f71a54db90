//! Maintains the [value directories](phoenixmldb_types::value_directory) of global and unique indexes.
//!
//! Invariant at every timestamp since a directory is complete: each value of each document has an entry with that document's
//! hash. The reverse is not required. A deletion by a node that has not heard of the index leaves its entries behind, and so does a
//! loss of data. Such an entry costs a lookup one more shard, and yields to the next document that claims its value.

pub(crate) mod budget;
mod build;
pub(crate) mod claims;
pub mod entry;
mod page;
mod rejection;
mod survey;

pub use build::{DirectoryDuties, DirectoryJob};
