//! A repository: dated archives of one cluster in a directory or below a prefix. These are its rules, without I/O.
//!
//! ```text
//! 20260131T020000.000Z-full.tar                              a full backup
//! 20260131T020000.000Z.json                                  its record
//! 20260131T020100.000Z-since-20260131T020000.000Z.tar.age    an incremental backup, encrypted
//! 20260131T020100.000Z.json
//! ```
//!
//! The names say which backup needs which, so one listing is the whole catalog, and no index can go out of date.

mod catalog;
mod name;
mod record;

pub use catalog::{Catalog, Policy, Stored};
pub use name::Name;
pub use record::{Record, Totals};
