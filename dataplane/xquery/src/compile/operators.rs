//! The operators that read collections. The planner puts them in place of calls of `fn:collection`.
//!
//! An operator never depends on what the shards can do. It holds the expression that it stands for, and the evaluator
//! falls back to that whenever a parameter cannot be sent or the host declines a request.

use super::plan::{Plan, Slot, SortKey};
use crate::context::StaticContext;
use crate::fragment::Fragment;
use crate::shards::{Column, Shape};
use std::sync::Arc;

/// The collection that an operator reads.
#[derive(Debug, Clone)]
pub(crate) enum Collection {
    /// The argument of `fn:collection`, with the static context of the call.
    Call(Option<Plan>, Arc<StaticContext>),
    /// Documents that a shard has been given for a join.
    Variable(Plan),
}

/// A fragment, with the expressions that compute its parameters.
#[derive(Debug, Clone)]
pub(crate) struct Remote {
    pub(crate) fragment: Arc<Fragment>,
    pub(crate) parameters: Vec<Parameter>,
    pub(crate) keyed: Option<KeyedAggregate>,
}

/// Computes the partial aggregates of a [`Remote`] for many values of one of its parameters, the key.
#[derive(Debug, Clone)]
pub(crate) struct KeyedAggregate {
    /// Takes the same parameters, of which it ignores the key, and then all keys. Each of its rows has the position of a
    /// key and partial results.
    pub(crate) fragment: Arc<Fragment>,
    /// The index of the key among the parameters.
    pub(crate) parameter: usize,
    pub(crate) column: Column,
    /// The key is a token, which loops announce without its white space.
    pub(crate) is_token: bool,
}

#[derive(Debug, Clone)]
pub(crate) struct Parameter {
    pub(crate) value: Plan,
    /// Whether the fragment reads only the typed value. Otherwise the value can be sent only if it is atomic already.
    pub(crate) atomizes: bool,
}

/// An equality between the documents and a value that changes from one evaluation to the next.
#[derive(Debug, Clone)]
pub(crate) struct LookupKey {
    /// The values to look up.
    pub(crate) probe: Plan,
    /// The values of the document in [`Access::slot`].
    pub(crate) key: Plan,
}

/// Selects documents of a collection. It may select too many, but never too few.
#[derive(Debug, Clone)]
pub(crate) struct Access {
    /// Identifies the run-time state. Copies of an access share it.
    pub(crate) id: usize,
    pub(crate) collection: Collection,
    /// Holds a document while its keys are computed.
    pub(crate) slot: Slot,
    /// All conditions that the shards can check. The probes of `keys` follow its parameters.
    pub(crate) filter: Option<Remote>,
    /// If `is_correlated`: the conditions that are the same in every evaluation.
    pub(crate) invariant_filter: Option<Remote>,
    /// The filter, with the keys of the other inputs of a join as further parameters.
    pub(crate) semi_join: Option<Remote>,
    pub(crate) keys: Vec<LookupKey>,
    /// The equalities by which the documents are joined with those of a collection.
    pub(crate) key_joins: Vec<crate::shards::KeyJoin>,
    /// Whether the filter compares anything. Otherwise it only follows a path.
    pub(crate) has_condition: bool,
    /// Whether the filter depends on a loop variable or a function parameter.
    pub(crate) is_correlated: bool,
    /// Whether the access may be evaluated more than once.
    pub(crate) repeats: bool,
}

/// Evaluates `body` over the documents of an access, one batch after the other, and concatenates the results.
#[derive(Debug, Clone)]
pub(crate) struct Scan {
    pub(crate) access: Access,
    /// Holds the current batch.
    pub(crate) slot: Slot,
    pub(crate) body: Plan,
    pub(crate) mode: Mode,
}

#[derive(Debug, Clone)]
pub(crate) enum Mode {
    Items,
    /// The body computes partial aggregates, which the shards can compute instead.
    Partial(Shape, Option<Remote>),
    Page(Box<Page>),
}

impl Mode {
    /// Whether the scan yields just the items of its body, so that a consumer may take them batch by batch instead.
    pub(crate) const fn yields_items(&self) -> bool {
        matches!(self, Self::Items | Self::Partial(Shape::Values, _))
    }
}

/// Only the items in a range of positions are used. The scan may yield anything at other positions.
#[derive(Debug, Clone)]
pub(crate) struct Page {
    pub(crate) first: Option<Plan>,
    pub(crate) last: Last,
    /// How the body sorts. If it does, it is evaluated over all of its documents at once.
    pub(crate) order: Vec<SortKey>,
    /// The body sorts by a list of values, as `fn:sort` does, and `order` has a key for each of them. That gives the same order
    /// only if the values of each key are of one type and can all be compared.
    pub(crate) sorts_lists: bool,
    /// If its bounds are integers, the result of the query is exactly the items between them.
    pub(crate) is_result: bool,
    /// Yields the sort keys and the number of items of each tuple.
    pub(crate) remote: Option<Remote>,
    /// The same with one item for each tuple, if counting the items would take the documents of all hits of a search.
    pub(crate) tuple_remote: Option<Remote>,
}

/// Where a page ends.
#[derive(Debug, Clone)]
pub(crate) enum Last {
    Position(Plan),
    Length(Plan),
}

/// Yields `input`, after fetching the documents that the lookups in a loop over it will ask for.
#[derive(Debug, Clone)]
pub(crate) struct Prefetch {
    pub(crate) input: Plan,
    /// Holds each item of the input while the probes are computed.
    pub(crate) slot: Slot,
    pub(crate) lookups: Vec<BatchedLookup>,
}

#[derive(Debug, Clone)]
pub(crate) struct BatchedLookup {
    /// Its probes yield all values that one pass of the loop looks up.
    pub(crate) access: Access,
    /// Whether the shards could aggregate the documents instead of sending them.
    pub(crate) is_aggregated: bool,
    /// Whether they could do so for all keys with one request.
    pub(crate) is_keyed: bool,
}

/// The result of the whole query, which the shards compute and the host streams to the client.
#[derive(Debug, Clone)]
pub(crate) struct Delivery {
    pub(crate) access: Access,
    pub(crate) remote: Remote,
    /// Number of sort keys that precede the items of each tuple.
    pub(crate) sort_keys: usize,
    pub(crate) otherwise: Plan,
}

/// Two plans with the same result, of which a test at run time chooses one.
#[derive(Debug, Clone)]
pub(crate) struct Choice {
    pub(crate) test: Test,
    pub(crate) then: Plan,
    pub(crate) otherwise: Plan,
}

#[derive(Debug, Clone)]
#[allow(clippy::large_enum_variant, reason = "a plan has few tests")]
pub(crate) enum Test {
    /// The access selects few documents. It keeps them for its scan.
    Few(Access),
    /// The first of the two collections is the smaller one.
    Smaller(String, String),
    /// The expression raises no error. Its value is bound to the slot.
    Succeeds(Slot, Plan),
}
