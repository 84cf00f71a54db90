//! An empty crate whose development dependencies reach every dependency of the workspace.
//!
//! Cargo derives features from the packages that a command selects, so `cargo test -p one-crate` would rebuild dozens
//! of dependencies with fewer features. `./check --crate` selects this package as well. It has no tests, so nothing is
//! built for it. `tests/tidy.rs` checks that its features equal those of the workspace.
