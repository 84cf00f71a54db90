//! The options of a fragment.

use crate::compile::plan::Slot;
use crate::shards::Column;

/// What is sent besides the expression.
#[derive(Clone, Copy)]
pub(super) struct Shipment<'a> {
    /// The slot that the expression reads the documents from.
    pub(super) documents: Slot,
    /// Slots that stand for further parameters, whose values the operator supplies.
    pub(super) probes: &'a [Slot],
    /// The reduction pragma around the body.
    pub(super) reduction: Option<&'static str>,
    /// Whether other collections may be broadcast to the shards.
    pub(super) may_join: bool,
    /// Whether the shards serialize the items.
    pub(super) is_serialized: bool,
    /// For an aggregate that may also be computed for many keys at once: how its partial results are reduced.
    pub(super) keyed_column: Option<Column>,
}

impl Shipment<'_> {
    pub(super) const fn of(documents: Slot) -> Self {
        Self { documents, probes: &[], reduction: None, may_join: false, is_serialized: false, keyed_column: None }
    }

    /// For a fragment that computes results, rather than selecting documents.
    pub(super) const fn computing(documents: Slot, reduction: Option<&'static str>) -> Self {
        Self { reduction, may_join: true, ..Self::of(documents) }
    }
}
