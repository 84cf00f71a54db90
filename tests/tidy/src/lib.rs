//! Finds in source files and documents what the rules of `tests/tidy.rs` are about.

pub mod imports;
#[cfg(test)]
mod layers_test;
pub mod markdown;
pub mod texts;
pub mod vocabulary;
