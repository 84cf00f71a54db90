//! Integration tests of the command line. They form one binary, so shared code is compiled and linked once.

#![allow(clippy::unwrap_used)] // a step that fails is a failed test

mod calls;
mod common;
mod documented;
mod local_query;
mod node;
mod reference;
mod scripts;
mod shell;
