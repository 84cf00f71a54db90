//! The rules that have to hold, one file for each. They take what clients and nodes saw, and return the broken rule.

pub mod atomic;
pub mod clock;
pub mod collected;
pub mod counter;
pub mod epochs;
pub mod leader;
pub mod lease;
pub mod locks;
pub mod log;
pub mod postings;
pub mod register;
pub mod replicas;
pub mod snapshot;
pub mod splits;
pub mod voters;
pub mod votes;

/// A broken rule: its name, and how it was broken.
pub type Broken = (&'static str, String);
