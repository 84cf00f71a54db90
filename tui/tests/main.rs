//! Integration tests of the dashboard. They form one binary, so shared code is compiled and linked once.

#![allow(clippy::unwrap_used)] // a step that fails is a failed test

mod pty;
mod running;
mod terminal;
