//! Finds in source files and documents what the rules of `tests/tidy.rs` are about.

pub mod imports;
pub mod markdown;
pub mod texts;
pub mod vocabulary;
