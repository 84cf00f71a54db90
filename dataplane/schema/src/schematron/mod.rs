//! ISO Schematron, compiled to one XSLT stylesheet with a mode for each pattern.
//!
//! ```text
//!  outline (inclusions) ─► rules (phases, patterns, assertions) ─► writer (stylesheet) ─► run
//!                           ├─ contexts (the nodes to visit)        └─ documents (what is frozen)
//!                           └─ xslt (variables, messages, embedded XSLT) ─► migrations (invalid XSLT)
//! ```

mod contexts;
mod documents;
mod migrations;
mod outline;
mod rules;
mod run;
mod writer;
mod xslt;

pub(crate) use outline::{NAMESPACES, Outline};
pub(crate) use rules::{translate, translation};
pub(crate) use run::Schematron;
