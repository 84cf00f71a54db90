//! What documents contribute to indexes, and which conditions and orders an index answers. Coordinators compute the
//! entries of new documents, and shards those of existing ones, so both must agree.

mod claims;
pub mod compound;
pub mod directory_lookup;
mod groups;
mod identity;
pub mod indexer;
mod json_digests;
pub mod marks;
mod migrations;
pub mod order;
mod pairing;
pub mod texts;
pub mod values;
pub mod vectors;
mod xml_digests;
