//! Runs W3C XQuery test suites against the engine.
//!
//! ```text
//!  catalog ─► applicability ─► workers (worker processes) ─► run (environment, engine) ─► judge ─► report (bin/qt3)
//! ```
//!
//! The suite is not part of this repository; a folder with `catalog.xml` is given to the runner. The product does not
//! depend on any of this.

#![allow(missing_docs, reason = "only the programs and tests of this folder use the crate")]

pub mod applicability;
pub mod assertion;
pub mod catalog;
pub mod judge;
pub mod lists;
pub mod locate;
pub mod run;
pub mod setting;
pub mod workers;
pub mod world;
pub mod xml;
