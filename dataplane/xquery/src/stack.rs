//! The stack for recursive walks of whole syntax trees: parsing, compiling, rewriting and dropping a query.
//!
//! The depth of these walks is bounded, so one large segment is enough for each. Evaluation can be as deep as the query
//! likes; it takes segments one by one and counts them (`eval/context.rs`).

use crate::limits::{STACK_RED_ZONE_BYTES, STACK_SEGMENT_BYTES, TREE_RED_ZONE_BYTES, TREE_SEGMENT_BYTES};

/// Runs `walk` with enough stack for the highest tree that a query can have.
pub(crate) fn for_tree<T>(walk: impl FnOnce() -> T) -> T {
    stacker::maybe_grow(TREE_RED_ZONE_BYTES, TREE_SEGMENT_BYTES, walk)
}

/// Runs one level of a recursion whose depth is limited, but which may start anywhere on the stack of an evaluation.
pub(crate) fn deeper<T>(level: impl FnOnce() -> T) -> T {
    stacker::maybe_grow(STACK_RED_ZONE_BYTES, STACK_SEGMENT_BYTES, level)
}
