//! A fragment with the values of one request. It is bound once, and shared by all shards of the node.

use crate::cache::value_keys::{ValueSource, accepted_keys};
use crate::error::{Result, query_error};
use crate::key_ranges::KeyRanges;
use crate::plan::AccessPath;
use phoenixmldb_coordinator::transport::{FragmentRequest, Output};
use phoenixmldb_coordinator::{Coordinator, indexed_conditions, ordering_index};
use phoenixmldb_store::posting;
use phoenixmldb_types::{ContainerId, DeclaredIndex, IndexKey, ShardId};
use phoenixmldb_xdm::{Atomic, Item, QName, Sequence, ValueRange};
use phoenixmldb_xquery::distribute::index_predicates::Condition;
use phoenixmldb_xquery::distribute::projection::{Projected, Run};
use phoenixmldb_xquery::distribute::text_search::BoundSearch;
use phoenixmldb_xquery::distribute::value_order::ValueOrder;
use phoenixmldb_xquery::distribute::{FragmentPlan, Needs, Reduction};
use std::sync::{Arc, OnceLock};
use tokio::time::Instant;

/// A request for a fragment, as a node has received it.
pub struct Invocation {
    pub request: Arc<FragmentRequest>,
    /// The name of this node, for summaries.
    pub node: String,
    /// The indexes of the container that are complete on all shards.
    pub indexes: Vec<DeclaredIndex>,
    pub deadline: Instant,
    /// The reader is in this process, and can share cached trees.
    pub is_local: bool,
}

/// Learns how fragments with conditions find their documents. It is called on the query's thread, and has to be quick.
pub trait AccessObserver: Send + Sync + 'static {
    fn observe(&self, access: &Access<'_>);
}

/// How one shard has served one fragment.
pub struct Access<'a> {
    pub shard: ShardId,
    pub container: ContainerId,
    pub conditions: &'a [Condition],
    pub path: AccessPath,
    /// The indexes that have selected or ordered documents.
    pub indexes: &'a [IndexKey],
    /// The number of documents that indexes or cached values have named.
    pub candidates: Option<u64>,
    /// The number of documents in the shard, if it was needed for the choice.
    pub documents: Option<u64>,
}

/// A condition that an index can check.
pub(crate) struct IndexCondition {
    pub(crate) index: DeclaredIndex,
    /// Without the shard and the container, with which every key begins.
    pub(crate) postings: KeyRanges,
}

/// A condition that cached values can check.
pub(crate) struct ValueCondition {
    pub(crate) source: ValueSource,
    pub(crate) accepted: KeyRanges,
}

pub(crate) struct BoundFragment {
    pub(crate) plan: Arc<FragmentPlan>,
    pub(crate) variables: Vec<(QName, Sequence)>,
    /// All of these hold for a document in which the fragment finds something.
    pub(crate) conditions: Vec<Condition>,
    pub(crate) index_conditions: Vec<IndexCondition>,
    value_conditions: OnceLock<Vec<ValueCondition>>,
    /// Computed by the first shard that needs it.
    pub(crate) bound_search: OnceLock<Option<BoundSearch>>,
    pub(crate) ordering_index: Option<DeclaredIndex>,
    /// The request asks for whole documents, so no access path may leave out one that matches.
    pub(crate) selects_documents: bool,
    may_follow_order: bool,
    may_project: bool,
}

impl BoundFragment {
    /// Error: the fragment does not compile.
    pub(crate) fn new(invocation: &Invocation, coordinator: Option<&Coordinator>) -> Result<Self> {
        let Invocation { request, indexes, .. } = invocation;
        let plan = match coordinator {
            Some(coordinator) => coordinator.fragment_plan(&request.query),
            None => FragmentPlan::analyze(&request.query).map(Arc::new),
        };
        let plan = plan.map_err(query_error)?;
        let reads_content = plan.needs == Needs::Content;
        let conditions = if reads_content { plan.conditions(&request.variables, request.current) } else { Vec::new() };
        let with_postings = |(index, values): (DeclaredIndex, Vec<ValueRange>)| IndexCondition {
            postings: values.iter().flat_map(|range| posting::ranges(range, &[], index.key)).collect(),
            index,
        };
        let sequence = |values: &[Atomic]| values.iter().cloned().map(Item::Atomic).collect::<Sequence>();
        let selects_documents = matches!(request.output, Output::Documents { .. });
        // Dates without a time zone are ranked as in UTC.
        let may_follow_order =
            !selects_documents && request.current.zone.unwrap_or(0) == 0 && request.joined.is_empty();
        let order = plan.value_order.as_ref().filter(|_| may_follow_order);
        Ok(Self {
            variables: request.variables.iter().map(|(name, values)| (name.clone(), sequence(values))).collect(),
            index_conditions: indexed_conditions(indexes, &conditions).into_iter().map(with_postings).collect(),
            value_conditions: OnceLock::new(),
            bound_search: OnceLock::new(),
            // An index may list most of the container before the first document of a folder.
            ordering_index: order
                .filter(|_| request.folder.is_empty())
                .and_then(|order| ordering_index(indexes, order))
                .cloned(),
            // Both sides of a join within the shard have to be the same nodes.
            may_project: reads_content && !selects_documents && !request.joined.contains(&request.container_name),
            conditions,
            selects_documents,
            may_follow_order,
            plan,
        })
    }

    /// Computed on first use, because an index often makes them unnecessary.
    pub(crate) fn value_conditions(&self) -> &[ValueCondition] {
        let bind = |condition: &Condition| {
            Some(ValueCondition { source: ValueSource::of(condition)?, accepted: accepted_keys(&condition.values) })
        };
        self.value_conditions.get_or_init(|| self.conditions.iter().filter_map(bind).collect())
    }

    pub(crate) fn value_order(&self) -> Option<&ValueOrder> {
        self.plan.value_order.as_ref().filter(|_| self.may_follow_order)
    }

    /// How the fragment runs over a projection; `None` if it cannot.
    pub(crate) fn projected(&self) -> Option<&Projected> {
        self.plan.projected.as_ref().filter(|projected| match (&projected.run, &self.plan.reduction) {
            (Run::Fragment, Reduction::None) => self.may_project && self.plan.combine.is_some(),
            (Run::Fragment, Reduction::Merge)
            | (Run::Nodes(_), Reduction::Distinct)
            | (Run::Tuples(_), Reduction::First(..)) => self.may_project,
            _ => false,
        })
    }
}
