//! Tests of command lines, for the crates of the programs.
//!
//! | file | what |
//! |---|---|
//! | `golden` | runs scripts and compares their output with what is expected |
//! | `documented` | finds the command lines in the documentation, which tests parse |

#![allow(clippy::unwrap_used)] // a step that fails is a failed test
#![allow(missing_docs)] // only our own tests import this crate

mod documented;
mod golden;

pub use documented::{Documented, commands, documented};
pub use golden::{Setting, run_all};
