//! XML Schema 1.0, through the `xsd-schema` crate.
//!
//! ```text
//!  modules (follow imports) ─► complexity (limits) ─► compile ─► original ─► copies ─┬─ small schema ───┬─► run
//!                                                                                    └─► pool ─► worker ┘
//! ```

mod base64;
mod compile;
mod complexity;
mod copies;
mod facets;
mod lexical;
pub(crate) mod long_patterns;
mod modules;
mod original;
mod pool;
mod restrictions;
mod run;
mod worker;

pub(crate) use copies::XmlSchema;
pub(crate) use modules::Modules;
pub use pool::set_cores;
pub(crate) use run::Terms;
pub use worker::set_thread_priority;
