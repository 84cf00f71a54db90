//! The default namespaces that a query takes from the containers that it reads.
//!
//! Names are resolved at compile time, so the text decides which containers supply the bindings. Those that the query
//! turns out to read or write are checked afterwards. Where they disagree, nothing is guessed: the query fails if it
//! depends on the difference. Fragments declare their namespaces, so shards need no map.

pub(crate) mod defaults;
mod flow;
mod lookup;
pub(crate) mod mentions;
mod names;
mod usage;
