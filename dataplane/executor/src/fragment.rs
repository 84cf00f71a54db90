//! A fragment with the values of one request. It is bound once, and shared by all shards of the node.

use crate::cache::value_keys::{ValueSource, accepted_keys};
use crate::error::{Result, query_error};
use crate::key_ranges::KeyRanges;
use crate::vectors::Probe;
use phoenixmldb_protocol::cluster_access::ClusterAccess;
use phoenixmldb_protocol::indexing::compound::CompoundLookup;
use phoenixmldb_protocol::indexing::indexer::compared_name;
use phoenixmldb_protocol::indexing::marks::has_marks;
use phoenixmldb_protocol::indexing::order::ordering_index;
use phoenixmldb_protocol::indexing::values::indexed_conditions;
use phoenixmldb_protocol::transport::{FragmentRequest, Output};
use phoenixmldb_runtime::threads::inline;
use phoenixmldb_store::posting::{self, Group, Mark, Posting};
use phoenixmldb_store::projector::KeptName;
use phoenixmldb_types::{ContainerId, DeclaredIndex, IndexKey, ShardId};
use phoenixmldb_xdm::{Atomic, Item, QName, Sequence, ValueRange, size};
use phoenixmldb_xquery::distribute::columnar::ColumnSearch;
use phoenixmldb_xquery::distribute::index_predicates::Condition;
use phoenixmldb_xquery::distribute::projection::{Projected, Run};
use phoenixmldb_xquery::distribute::text_search::BoundSearch;
use phoenixmldb_xquery::distribute::typed_values::{ANY_ELEMENT, ComparedAs};
use phoenixmldb_xquery::distribute::value_order::ValueOrder;
use phoenixmldb_xquery::distribute::{FragmentPlan, Needs, Reduction};
use std::ops::Range;
use std::slice::from_ref;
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
    /// The indexes that have selected or ordered documents.
    pub indexes: &'a [IndexKey],
    /// The number of documents that indexes or cached values have named.
    pub candidates: Option<u64>,
}

/// A condition that an index can check.
pub(crate) struct IndexCondition {
    pub(crate) index: DeclaredIndex,
    /// Columns can check it as well.
    pub(crate) is_in_columns: bool,
    /// It compares whole nodes in one namespace, as a sort key does.
    is_of_whole_nodes: bool,
    /// Without the shard and the container, with which every key begins.
    pub(crate) postings: KeyRanges,
    /// For a compound index: the postings within each group that the other conditions select.
    grouped_postings: Option<KeyRanges>,
    /// For a text index, which has no postings.
    pub(crate) terms: Vec<ValueRange>,
    /// The conditions that this one stands for, if it is made of several.
    pub(crate) bounds: Vec<Self>,
}

/// The conditions that one of the indexes can check.
///
/// `[total >= 1 and total < 2]` is two conditions, because different `total` elements may satisfy them. A document with a
/// single value has to be within both, though, and an index that marks all others reads only that range and the marks.
fn index_conditions<'a>(
    indexes: &[DeclaredIndex],
    conditions: impl Iterator<Item = &'a Condition>,
) -> Vec<IndexCondition> {
    // Each with whether its values are all texts or all numbers. One value has a posting of either kind.
    let mut all: Vec<(IndexCondition, Option<bool>)> = Vec::new();
    for condition in conditions {
        let Some((index, values)) = indexed_conditions(indexes, from_ref(condition)).pop() else { continue };
        let texts = values.iter().filter(|range| matches!(range, ValueRange::Texts(..))).count();
        // The canonical spelling of a JSON number is a second text of the same value.
        let has_one_kind = (texts == 0 || texts == values.len()) && !condition.json.by_canonical_number;
        let kind = (has_marks(&index) && has_one_kind).then_some(texts > 0);
        let casts_additional = texts < values.len() && (condition.is_text_node || condition.any_namespace);
        let failing = casts_additional.then(|| Posting::additional_no_number(index.key).range(&[]));
        let postings = values.iter().flat_map(|range| posting::ranges(range, &[], index.key)).chain(failing).collect();
        let terms = if index.definition.has_word_positions() { values } else { Vec::new() };
        let new = IndexCondition {
            index,
            is_in_columns: condition.is_of_node_values(),
            is_of_whole_nodes: !condition.is_text_node && !condition.any_namespace,
            postings,
            grouped_postings: None,
            terms,
            bounds: Vec::new(),
        };
        match all
            .iter_mut()
            .find(|(known, its_kind)| known.index.key == new.index.key && kind.is_some() && *its_kind == kind)
        {
            Some((known, _)) => known.merge(new),
            None => all.push((new, kind)),
        }
    }
    all.into_iter().map(|(condition, _)| condition).collect()
}

/// The conditions that a compound index checks, and then those for the other indexes.
fn compound_conditions(lookup: &CompoundLookup, indexes: &[DeclaredIndex], all: &[Condition]) -> Vec<IndexCondition> {
    let answered = || lookup.answered.iter().map(|position| &all[*position]);
    let mut conditions = index_conditions(from_ref(&lookup.index), answered());
    if conditions.is_empty() {
        conditions.push(IndexCondition {
            index: lookup.index.clone(),
            is_in_columns: answered().all(Condition::is_of_node_values),
            is_of_whole_nodes: false,
            postings: posting::members(lookup.index.key).into_iter().collect(),
            grouped_postings: None,
            terms: Vec::new(),
            bounds: Vec::new(),
        });
    }
    conditions.iter_mut().for_each(|condition| condition.confine_to(&lookup.groups));
    let others = (0..all.len()).filter(|position| !lookup.answered.contains(position));
    conditions.extend(index_conditions(indexes, others.map(|position| &all[position])));
    conditions
}

impl IndexCondition {
    fn confine_to(&mut self, groups: &[Group]) {
        let ranges = groups.iter().flat_map(|group| self.postings.all().iter().map(|range| group.range(range)));
        self.grouped_postings = Some(ranges.collect());
        self.bounds.iter_mut().for_each(|bound| bound.confine_to(groups));
    }

    /// The keys to read, without the shard and the container.
    pub(crate) fn stored_postings(&self) -> &KeyRanges {
        self.grouped_postings.as_ref().unwrap_or(&self.postings)
    }

    fn merge(&mut self, other: Self) {
        let several = Posting::mark(self.index.key, Mark::Several).range(&[]);
        let both = self.postings.intersection(&other.postings).all().iter().cloned().chain([several]).collect();
        let postings = std::mem::replace(&mut self.postings, both);
        if self.bounds.is_empty() {
            self.bounds.push(Self {
                index: self.index.clone(),
                postings,
                grouped_postings: None,
                terms: Vec::new(),
                bounds: Vec::new(),
                ..*self
            });
        }
        self.is_of_whole_nodes &= other.is_of_whole_nodes;
        self.bounds.push(other);
    }

    /// The part of `values` in which a document that has a single value in the index must have it. `values` has the postings of one
    /// kind. `None` if the condition does not tell.
    pub(crate) fn bounds_in(&self, index: &DeclaredIndex, values: &Range<Vec<u8>>) -> Option<Range<Vec<u8>>> {
        let own = Vec::from_iter(self.postings.all().iter().filter(|range| posting::kind_of_values(range).is_some()));
        let is_comparable = self.index.key == index.key
            && self.is_of_whole_nodes
            && has_marks(index)
            && own.iter().all(|range| posting::kind_of_values(range) == posting::kind_of_values(values));
        let (first, last) = own.first().zip(own.last()).filter(|_| is_comparable)?;
        Some((&first.start).max(&values.start).clone()..(&last.end).min(&values.end).clone())
    }
}

/// A condition that cached values can check.
pub(crate) struct ValueCondition {
    pub(crate) source: ValueSource,
    pub(crate) accepted: KeyRanges,
    /// The nodes that have the values. `None` if they can have any name.
    pub(crate) nodes: Option<KeptName>,
}

impl ValueCondition {
    pub(crate) fn new(condition: &Condition) -> Option<Self> {
        let has_one_name = condition.compared_as != ComparedAs::Id && condition.name.local != ANY_ELEMENT;
        let nodes = has_one_name.then(|| compared_name(condition));
        Some(Self { source: ValueSource::of(condition)?, accepted: accepted_keys(&condition.values), nodes })
    }
}

pub(crate) fn plan_of(request: &FragmentRequest, coordinator: Option<&dyn ClusterAccess>) -> Result<Arc<FragmentPlan>> {
    let plan = match coordinator {
        Some(coordinator) => coordinator.plan(&request.query),
        None => FragmentPlan::analyze(&request.query).map(Arc::new),
    };
    plan.map_err(query_error)
}

/// The searches of a plan, which the first shard of a request binds.
pub(crate) type BoundSearches = OnceLock<Vec<Option<ColumnSearch>>>;

/// A search that a vector index serves, with the values of one request.
pub(crate) struct IndexedNearest {
    pub(crate) index: DeclaredIndex,
    /// How many items are wanted.
    pub(crate) items: u64,
    pub(crate) probe: Arc<Probe>,
    pub(crate) candidates: Option<usize>,
    pub(crate) minimum: Option<f64>,
    /// Those of the filter.
    pub(crate) searches: BoundSearches,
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
    pub(crate) column_searches: BoundSearches,
    pub(crate) nearest: OnceLock<Option<IndexedNearest>>,
    pub(crate) ordering_index: Option<DeclaredIndex>,
    /// If the ordering index is compound: the group that has all documents of the result.
    pub(crate) ordered_group: Option<Group>,
    /// The request asks for whole documents, so no access path may leave out one that matches.
    pub(crate) selects_documents: bool,
    may_follow_order: bool,
    may_project: bool,
}

impl BoundFragment {
    /// Error: the fragment does not compile.
    pub(crate) fn new(invocation: &Invocation, coordinator: Option<&dyn ClusterAccess>) -> Result<Self> {
        let Invocation { request, indexes, .. } = invocation;
        let values = request.variables.iter().flat_map(|(_, values)| values);
        inline::expect_bytes(values.map(size::of_atomic).sum());
        let plan = plan_of(request, coordinator)?;
        let reads_content = plan.needs == Needs::Content;
        let conditions = if reads_content { plan.conditions(&request.variables, request.current) } else { Vec::new() };
        let sequence = |values: &[Atomic]| values.iter().cloned().map(Item::Atomic).collect::<Sequence>();
        let selects_documents = matches!(request.output, Output::Documents { .. });
        // Dates without a time zone are ranked as in UTC.
        let may_follow_order =
            !selects_documents && request.current.zone.unwrap_or(0) == 0 && request.joined.is_empty();
        // An index may list most of the container before the first document of a folder.
        let order = plan.value_order.as_ref().filter(|_| may_follow_order && request.folder.is_empty());
        let compound = CompoundLookup::best(indexes, &conditions, order);
        let ordered_group = compound.as_ref().and_then(|lookup| lookup.ordered_group);
        Ok(Self {
            variables: request.variables.iter().map(|(name, values)| (name.clone(), sequence(values))).collect(),
            index_conditions: match &compound {
                Some(lookup) => compound_conditions(lookup, indexes, &conditions),
                None => index_conditions(indexes, conditions.iter()),
            },
            value_conditions: OnceLock::new(),
            bound_search: OnceLock::new(),
            column_searches: OnceLock::new(),
            nearest: OnceLock::new(),
            ordering_index: match compound {
                Some(lookup) if ordered_group.is_some() => Some(lookup.index),
                Some(_) | None => order.and_then(|order| ordering_index(indexes, order)).cloned(),
            },
            ordered_group,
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
        self.value_conditions.get_or_init(|| self.conditions.iter().filter_map(ValueCondition::new).collect())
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
