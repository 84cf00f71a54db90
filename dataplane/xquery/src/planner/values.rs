//! Lets the shards send the atomic values that a query takes from a collection, instead of the documents.
//!
//! ```text
//!  sort(collection('c')/o/number(v))   ─►   sort(scan($D/o/number(v) ! [., ()]))
//! ```
//!
//! Soundness: the expression distributes over the collection. The fragment has no reduction, so a shard runs it on each document
//! and names that document, and the coordinator restores their order. The values travel as sort keys, of at most one value each.

use super::scans::Detached;
use super::shipment::Shipment;
use super::state::{Planner, Site};
use super::static_types::is_atomic;
use crate::compile::expressions::{empty, simple_map};
use crate::compile::operators::Mode;
use crate::compile::plan::{Op, Plan};
use crate::shards::Shape;

impl Planner {
    /// A scan that may run again is better off with the documents, which it keeps, or fetches for many keys at once.
    fn may_send_values(&self, Detached { body, access, .. }: &Detached) -> bool {
        let traits = self.declarations.traits(body);
        self.site != Site::Shard
            && !(access.repeats || access.is_correlated)
            && access.keys.is_empty()
            && !(traits.reads_documents || traits.mentions_collections || traits.updates || traits.has_effects)
            && !(traits.generates_ids || traits.generates_uuids)
    }

    fn sending(&mut self, shipped: &Plan, detached: &Detached, shape: Shape) -> Mode {
        let remote = self.remote(shipped, Shipment::of(detached.documents));
        remote.map_or(Mode::Items, |remote| Mode::Partial(shape, Some(remote)))
    }

    pub(super) fn mode_for_values(&mut self, detached: &Detached) -> Mode {
        if !is_atomic(&self.type_of(&detached.body)) || !self.may_send_values(detached) {
            return Mode::Items;
        }
        let row = Plan::from(Op::SquareArray(vec![Plan::from(Op::ContextItem), empty()]));
        self.sending(&simple_map(detached.body.clone(), row), detached, Shape::Values)
    }

    /// For a loop that yields arrays of sort keys and one optional value.
    pub(super) fn mode_for_rows(&mut self, detached: &Detached) -> Mode {
        let mut shipped = detached.body.clone();
        let Op::Flwor(_, result) = &mut shipped.op else { return Mode::Items };
        let Op::SquareArray(members) = &mut result.op else { return Mode::Items };
        let shape = Shape::Rows(members.len());
        members.push(empty());
        if self.may_send_values(detached) { self.sending(&shipped, detached, shape) } else { Mode::Items }
    }
}
