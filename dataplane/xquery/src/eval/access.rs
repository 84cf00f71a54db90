//! Finds the documents of an [`Access`]: among those that it holds already, or by a request to the shards.
//!
//! Plans are chosen by observed rather than estimated selectivity. To learn whether a filter is selective, the access
//! starts reading and gives up at a limit. If it reaches the end, it has its documents and has lost nothing. The table of a
//! join may outgrow its memory, and then keeps only the keys and addresses of further documents.

use super::Evaluator;
use super::context::{CallContext, Env};
use super::document_table::DocumentTable;
use super::key_table::KeyTable;
use super::keyed_aggregates::KeyBatch;
use crate::compile::operators::{Access, BatchedLookup, Collection, Parameter, Prefetch, Remote};
use crate::compile::plan::Plan;
use crate::context::NodeSource;
use crate::fragment::Fragment;
use crate::functions::documents::collection_uri;
use crate::limits::{
    BATCH_BYTES_MAX, FEW_DOCUMENTS_MAX, HELD_BATCHES_MAX, HELD_DOCUMENTS_BYTES_MAX, HELD_DOCUMENTS_MIN,
    PARAMETER_BYTES_MAX, PARAMETER_VALUES_MAX, PUSHED_LOOP_ITEMS_MAX, REQUEST_COST_DOCUMENTS, SEMI_JOIN_DOCUMENTS_MAX,
    SHARED_BYTES_MAX, SHARED_DOCUMENTS_MAX,
};
use crate::shards::{ShardRequest, Shards};
use hashbrown::{HashMap, HashSet};
use phoenixmldb_xdm::atomic::Identity;
use phoenixmldb_xdm::error::Result;
use phoenixmldb_xdm::types::{ItemType, Occurrence, SequenceType};
use phoenixmldb_xdm::{Atomic, AtomicType, Item, Limit, Node, QName, Sequence, Tree, size};
use std::sync::Arc;

/// The state of all accesses of a query.
#[derive(Default)]
pub(super) struct Accesses {
    by_id: HashMap<usize, AccessState>,
    /// While the keys of a semi-join are computed: how many more documents may be read before it is abandoned.
    documents_left: Option<usize>,
    is_abandoned: bool,
}

#[derive(Default)]
pub(super) struct AccessState {
    /// The keys for which an aggregate is computed with one request.
    pub(super) key_batch: Option<KeyBatch>,
    held: Option<Arc<HeldDocuments>>,
    /// Has the documents of `held` in place of [`HeldDocuments::documents`], if they are too many for memory.
    released: Option<DocumentTable>,
    /// What the requests of a correlated access have cost so far, in documents.
    cost: usize,
    /// The largest number of documents that the invariant filter is known to exceed.
    invariant_exceeds: usize,
    /// The filters that are known to select more than a few documents.
    not_few: Vec<Filter>,
    /// Whether the documents have turned out too large to hold.
    is_too_large: bool,
}

/// One of the filters of an access.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Filter {
    SemiJoin,
    Full,
    Invariant,
    None,
}

impl Filter {
    const fn of(self, access: &Access) -> Option<&Remote> {
        match self {
            Self::SemiJoin => access.semi_join.as_ref(),
            Self::Full => access.filter.as_ref(),
            Self::Invariant => access.invariant_filter.as_ref(),
            Self::None => None,
        }
    }
}

/// A filter whose parameters have been computed.
struct Selection {
    filter: Filter,
    values: Vec<Sequence>,
    /// The probes of each key, if the filter has keys.
    probes: Option<Vec<Vec<Atomic>>>,
    request: ShardRequest,
}

/// The result of a selection.
struct HeldDocuments {
    collection: Option<String>,
    filter: Filter,
    values: Vec<Sequence>,
    /// The probes that were fetched, for each key. `None`: the keys did not restrict the selection.
    probes: Option<Vec<HashSet<Identity>>>,
    documents: Sequence,
    tables: Vec<KeyTable>,
}

pub(super) enum Documents {
    Held(Sequence),
    Requested(ShardRequest),
}

pub(super) fn is_same_value(one: &Sequence, other: &Sequence) -> bool {
    let is_same_item = |pair: (Item, Item)| match pair {
        (Item::Atomic(one), Item::Atomic(other)) => one.identity() == other.identity(),
        (Item::Node(one), Item::Node(other)) => one == other,
        _ => false,
    };
    one.is_same(other) || one.len() == other.len() && one.iter().zip(other.iter()).all(is_same_item)
}

/// The size of a document's text, or of its projection if that is smaller.
pub(super) fn size_bytes(tree: &Tree) -> u64 {
    tree.facts().map_or(u64::MAX, |facts| facts.bytes).min(tree.bytes() as u64)
}

/// The size of the documents that are evaluated together.
pub(super) fn batch_bytes_max(shards: &dyn Shards) -> u64 {
    (shards.held_bytes_max() / HELD_BATCHES_MAX).clamp(1, BATCH_BYTES_MAX)
}

fn held_bytes_max(shards: &dyn Shards) -> u64 {
    shards.held_bytes_max().min(HELD_DOCUMENTS_BYTES_MAX)
}

/// What [`Evaluator::fetch`] does about documents that exceed its memory.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Overflow {
    GiveUp,
    /// Gives up early, and does not even begin if columns can tell that many documents match, or a text index finds them.
    Anticipate,
    /// Keeps their keys and addresses, if the access has keys.
    Release,
}

/// The external variables of a fragment. `None`: a value cannot be sent.
pub(super) fn variables(
    fragment: &Fragment,
    parameters: &[Parameter],
    values: &[Sequence],
    probes: &[Vec<Atomic>],
) -> Option<Vec<(QName, Vec<Atomic>)>> {
    let lengths = values.iter().map(Sequence::len).chain(probes.iter().map(Vec::len));
    if lengths.fold(0, usize::saturating_add) > PARAMETER_VALUES_MAX {
        return None;
    }
    let mut columns = Vec::with_capacity(values.len() + probes.len());
    for (parameter, value) in parameters.iter().zip(values) {
        if !parameter.atomizes && value.iter().any(|item| !matches!(item, Item::Atomic(_))) {
            return None;
        }
        columns.push(value.atomize().ok()?);
    }
    columns.extend_from_slice(probes);
    // The lexical form of a name does not say what its prefix means.
    let has_names = columns.iter().flatten().any(|value| matches!(value, Atomic::QName(_) | Atomic::Notation(_)));
    if has_names || columns.iter().flatten().map(size::of_atomic).sum::<u64>() > PARAMETER_BYTES_MAX {
        return None;
    }
    Some(fragment.parameters.iter().map(|name| QName::local(name.clone())).zip(columns).collect())
}

impl HeldDocuments {
    /// The positions of the documents that these probes may find. `None`: all of them.
    fn candidates(&self, probes: &[Vec<Atomic>]) -> Option<Vec<usize>> {
        self.tables.iter().zip(probes).filter_map(|(table, key)| table.find(key)).min_by_key(Vec::len)
    }
}

/// The roots of documents that a table holds or has loaded.
fn roots(table: &DocumentTable, positions: impl IntoIterator<Item = usize>) -> Sequence {
    let root = |position| Item::Node(Node::root_of(table.tree(position).expect("the document has been loaded")));
    positions.into_iter().map(root).collect()
}

impl Evaluator {
    /// Evaluates an expression ahead of its place in the query. `None`: it raised an error, which is not the query's.
    pub(crate) fn speculate(&mut self, plan: &Plan, env: &mut Env) -> Result<Option<Sequence>> {
        let focus = env.focus.clone();
        match self.eval(plan, env) {
            Ok(value) => Ok(Some(value)),
            Err(error) if Limit::of(&error).is_some() => Err(error),
            Err(_) => {
                env.focus = focus;
                Ok(None)
            }
        }
    }

    pub(super) fn state(&mut self, access: &Access) -> &mut AccessState {
        self.accesses.by_id.entry(access.id).or_default()
    }

    /// The argument for the resolver. Errors: those of `fn:collection` for its argument.
    pub(crate) fn collection_of(&mut self, access: &Access, env: &mut Env) -> Result<Option<String>> {
        let Collection::Call(argument, context) = &access.collection else { return Ok(None) };
        let mut uri = None;
        if let Some(argument) = argument {
            let wanted = SequenceType::new(ItemType::Atomic(AtomicType::String), Occurrence::Optional);
            let argument = self.eval(argument, env)?;
            let argument = self.converted(argument, &wanted)?;
            uri =
                collection_uri(&CallContext { static_context: context, focus: None, evaluator: self }, vec![argument])?;
        }
        self.dynamic.resolver.record_source(NodeSource::Collection(uri.as_deref()), context);
        Ok(uri)
    }

    pub(super) fn parameters(&mut self, remote: &Remote, env: &mut Env) -> Result<Option<Vec<Sequence>>> {
        remote.parameters.iter().map(|parameter| self.speculate(&parameter.value, env)).collect()
    }

    /// The parameters of a filter. Those of a semi-join are abandoned once they have read too many documents.
    fn filter_parameters(&mut self, access: &Access, filter: Filter, env: &mut Env) -> Result<Option<Vec<Sequence>>> {
        let Some(remote) = filter.of(access) else { return Ok(Some(Vec::new())) };
        if filter != Filter::SemiJoin {
            return self.parameters(remote, env);
        }
        let outer = self.accesses.documents_left.replace(SEMI_JOIN_DOCUMENTS_MAX);
        let focus = env.focus.clone();
        let values = self.parameters(remote, env);
        self.accesses.documents_left = outer;
        if std::mem::take(&mut self.accesses.is_abandoned) {
            env.focus = focus;
            return Ok(None);
        }
        values
    }

    /// Accounts for documents that an access has received. The error abandons a semi-join, and no `catch` sees it.
    pub(super) fn count_documents(&mut self, access: &Access, documents: usize) -> Result<()> {
        self.state(access).cost += documents;
        let Some(left) = &mut self.accesses.documents_left else { return Ok(()) };
        self.accesses.is_abandoned = documents > *left;
        *left = left.saturating_sub(documents);
        match self.accesses.is_abandoned {
            true => Err(Limit::Memory.exceeded("the input of a semi-join is too large")),
            false => Ok(()),
        }
    }

    fn probes(&mut self, access: &Access, env: &mut Env) -> Result<Option<Vec<Vec<Atomic>>>> {
        let probe = |value: Option<Sequence>| value.filter(|value| value.len() <= PARAMETER_VALUES_MAX)?.atomize().ok();
        access.keys.iter().map(|key| Ok(probe(self.speculate(&key.probe, env)?))).collect()
    }

    /// The request for a fragment other than a filter. `None`: a parameter cannot be computed or sent.
    pub(crate) fn request(&mut self, access: &Access, remote: &Remote, env: &mut Env) -> Result<Option<ShardRequest>> {
        let collection = self.collection_of(access, env)?;
        let variables = self
            .parameters(remote, env)?
            .and_then(|values| variables(&remote.fragment, &remote.parameters, &values, &[]));
        Ok(variables.map(|variables| ShardRequest {
            operator: access.id,
            collection,
            fragment: Some(remote.fragment.clone()),
            variables,
            key_joins: access.key_joins.clone(),
        }))
    }

    /// The request that an access would make without a semi-join.
    pub(crate) fn filter_request(&mut self, access: &Access, env: &mut Env) -> Result<ShardRequest> {
        let probes = self.probes(access, env)?;
        Ok(self.selection(access, Filter::Full, probes, env)?.request)
    }

    /// The selection by `strongest`, or by the next weaker filter whose parameters can be sent.
    fn selection(
        &mut self,
        access: &Access,
        strongest: Filter,
        mut probes: Option<Vec<Vec<Atomic>>>,
        env: &mut Env,
    ) -> Result<Selection> {
        let mut request = ShardRequest {
            operator: access.id,
            collection: self.collection_of(access, env)?,
            fragment: None,
            variables: Vec::new(),
            key_joins: Vec::new(),
        };
        let filters = [Filter::SemiJoin, Filter::Full, Filter::Invariant];
        for filter in filters.into_iter().skip_while(|filter| *filter != strongest) {
            let Some(remote) = filter.of(access) else { continue };
            let has_keys = filter == Filter::Full && !access.keys.is_empty();
            let probes = if has_keys { probes.take() } else { None };
            if has_keys && probes.is_none() {
                continue;
            }
            let Some(values) = self.filter_parameters(access, filter, env)? else { continue };
            if let Some(variables) =
                variables(&remote.fragment, &remote.parameters, &values, probes.as_deref().unwrap_or_default())
            {
                request.fragment = Some(remote.fragment.clone());
                request.variables = variables;
                return Ok(Selection { filter, values, probes, request });
            }
        }
        Ok(Selection { filter: Filter::None, values: Vec::new(), probes: None, request })
    }

    /// Reads and holds the documents of a selection. Returns false, having given up, if there are too many.
    fn fetch(
        &mut self,
        access: &Access,
        selection: &Selection,
        documents_max: usize,
        overflow: Overflow,
        env: &mut Env,
    ) -> Result<bool> {
        let resolver = self.dynamic.resolver.clone();
        let Some(shards) = resolver.shards() else { return Ok(false) };
        let request = &selection.request;
        if overflow == Overflow::Anticipate
            && (shards.searches_index(request) || shards.expected_matches(request) > SHARED_DOCUMENTS_MAX)
        {
            return Ok(false);
        }
        let may_release = overflow == Overflow::Release && !access.keys.is_empty();
        let bytes_max =
            held_bytes_max(shards).min(if overflow == Overflow::Anticipate { SHARED_BYTES_MAX } else { u64::MAX });
        let mut stream = shards.select(request)?;
        let mut table = DocumentTable::new(bytes_max, bytes_max);
        let mut tables: Vec<KeyTable> = access.keys.iter().map(|_| KeyTable::default()).collect();
        while let Some(document) = stream.next()? {
            let position = table.add(&document.tree, may_release.then(|| shards.address_of(&document.tree)).flatten());
            // Holding a few large documents, or those that cannot be read again, still beats a request for each use.
            let is_exempt = may_release || position < HELD_DOCUMENTS_MIN;
            let is_too_large = table.held_bytes() > if is_exempt { HELD_DOCUMENTS_BYTES_MAX } else { bytes_max };
            if position >= documents_max || is_too_large {
                return Ok(false);
            }
            self.charge(1)?;
            self.add_keys(access, &mut tables, position, Item::Node(document), env)?;
        }
        let fetched =
            |probes: &Vec<Vec<Atomic>>| probes.iter().map(|key| key.iter().map(Atomic::identity).collect()).collect();
        let held = HeldDocuments {
            collection: selection.request.collection.clone(),
            filter: selection.filter,
            values: selection.values.clone(),
            probes: selection.probes.as_ref().map(fetched),
            documents: if table.has_released() { Sequence::Empty } else { roots(&table, 0..table.len()) },
            tables,
        };
        let state = self.state(access);
        if selection.probes.is_some() {
            // Without a selective index, each batch of keys costs a scan, however few documents it finds.
            state.cost += table.len().max(usize::try_from(stream.examined()).unwrap_or(0));
        }
        state.held = Some(Arc::new(held));
        state.released = table.has_released().then_some(table);
        Ok(true)
    }

    /// Adds a document to the table of each key.
    fn add_keys(
        &mut self,
        access: &Access,
        tables: &mut [KeyTable],
        position: usize,
        document: Item,
        env: &mut Env,
    ) -> Result<()> {
        let held = self.dynamic.budget.held_bytes();
        env.slots[access.slot] = Sequence::One(document);
        for (key, table) in access.keys.iter().zip(tables) {
            let keys = self.speculate(&key.key, env)?.and_then(|keys| keys.atomize().ok());
            table.add(position, keys.as_deref());
        }
        env.slots[access.slot] = Sequence::Empty;
        self.dynamic.budget.shrink_to(held);
        Ok(())
    }

    /// Reads those of some held documents that have been released. Returns false if they are too many for memory.
    fn reload(&mut self, access: &Access, positions: &[usize]) -> Result<bool> {
        let resolver = self.dynamic.resolver.clone();
        let (Some(table), Some(shards)) = (&mut self.state(access).released, resolver.shards()) else {
            return Ok(true);
        };
        let bytes: u64 = positions.iter().filter_map(|position| table.released_bytes(*position)).sum();
        let fits = positions.len() == 1 || bytes <= held_bytes_max(shards);
        if fits {
            table.load(positions, shards)?;
        }
        Ok(fits)
    }

    /// The held documents, if they include all that the access needs for these probes.
    fn covering(
        &mut self,
        access: &Access,
        probes: Option<&[Vec<Atomic>]>,
        env: &mut Env,
    ) -> Result<Option<Arc<HeldDocuments>>> {
        let Some(held) = self.state(access).held.clone() else { return Ok(None) };
        let was_fetched = |(fetched, probes): (&HashSet<Identity>, &Vec<Atomic>)| {
            probes.iter().all(|probe| fetched.contains(&probe.identity()))
        };
        let has_probes = match (&held.probes, probes) {
            (Some(fetched), Some(probes)) => fetched.iter().zip(probes).all(was_fetched),
            (fetched, _) => fetched.is_none(),
        };
        if !has_probes || held.collection != self.collection_of(access, env)? {
            return Ok(None);
        }
        let values = self.filter_parameters(access, held.filter, env)?;
        let is_same = |values: Vec<Sequence>| values.iter().zip(&held.values).all(|(now, was)| is_same_value(now, was));
        Ok(values.is_some_and(is_same).then_some(held))
    }

    /// The documents for the current evaluation, if the access holds them, or fetches all that it will ever need.
    pub(super) fn held_documents(&mut self, access: &Access, env: &mut Env) -> Result<Option<Sequence>> {
        if self.state(access).held.is_none() && !access.is_correlated {
            return Ok(None);
        }
        let probes = self.probes(access, env)?;
        let mut held = self.covering(access, probes.as_deref(), env)?;
        if held.is_none() && access.is_correlated && self.widen(access, 1, env)? {
            held = self.state(access).held.clone();
        }
        let Some(held) = held else { return Ok(None) };
        let Some(positions) = held.candidates(probes.as_deref().unwrap_or_default()) else {
            return Ok(self.state(access).released.is_none().then(|| held.documents.clone()));
        };
        if !self.reload(access, &positions)? {
            return Ok(None);
        }
        Ok(Some(match &self.state(access).released {
            Some(table) => roots(table, positions),
            None => positions.into_iter().filter_map(|position| held.documents.get(position)).collect(),
        }))
    }

    /// Accounts for another request of a correlated access. Once its requests have cost more than fetching everything
    /// may, it tries that instead, with a limit that keeps the total within a constant factor of the better strategy.
    fn widen(&mut self, access: &Access, probes: usize, env: &mut Env) -> Result<bool> {
        let state = self.state(access);
        state.cost += REQUEST_COST_DOCUMENTS + probes;
        // Without keys, every evaluation looks at all held documents.
        let documents_max = if access.keys.is_empty() { state.cost.min(FEW_DOCUMENTS_MAX) } else { state.cost };
        if documents_max < FEW_DOCUMENTS_MAX.max(4 * state.invariant_exceeds) {
            return Ok(false);
        }
        let selection = self.selection(access, Filter::Invariant, None, env)?;
        let is_held = self.fetch(access, &selection, documents_max, Overflow::Release, env)?;
        // Also after a success, so that documents that cannot be reused are not fetched again at once.
        self.state(access).invariant_exceeds = documents_max;
        Ok(is_held)
    }

    /// Holds the documents of a filter if they are few.
    fn fetch_few(&mut self, access: &Access, filter: Filter, overflow: Overflow, env: &mut Env) -> Result<bool> {
        if self.state(access).not_few.contains(&filter) {
            return Ok(false);
        }
        let probes = self.probes(access, env)?;
        let selection = self.selection(access, filter, probes, env)?;
        let is_new = !self.state(access).not_few.contains(&selection.filter);
        let is_few = is_new && self.fetch(access, &selection, FEW_DOCUMENTS_MAX, overflow, env)?;
        if !is_few {
            self.state(access).not_few.extend([filter, selection.filter]);
        }
        Ok(is_few)
    }

    /// Whether the access selects few documents, which it then holds.
    pub(super) fn is_few(&mut self, access: &Access, overflow: Overflow, env: &mut Env) -> Result<bool> {
        let has_semi_join = access.semi_join.is_some();
        Ok(self.held_documents(access, env)?.is_some()
            || (access.has_condition || !has_semi_join) && self.fetch_few(access, Filter::Full, overflow, env)?
            || has_semi_join && self.fetch_few(access, Filter::SemiJoin, Overflow::GiveUp, env)?)
    }

    /// The documents for the current evaluation of an access.
    pub(super) fn documents(&mut self, access: &Access, env: &mut Env) -> Result<Documents> {
        if let (Collection::Variable(variable), None) = (&access.collection, &self.state(access).held) {
            let documents = self.eval(variable, env)?;
            let mut tables: Vec<KeyTable> = access.keys.iter().map(|_| KeyTable::default()).collect();
            for (position, document) in documents.iter().enumerate() {
                self.add_keys(access, &mut tables, position, document, env)?;
            }
            let held = HeldDocuments {
                collection: None,
                filter: Filter::None,
                values: Vec::new(),
                probes: None,
                documents,
                tables,
            };
            self.state(access).held = Some(Arc::new(held));
        }
        if let Some(documents) = self.held_documents(access, env)? {
            return Ok(Documents::Held(documents));
        }
        if self.dynamic.resolver.shards().is_none() {
            let collection = self.collection_of(access, env)?;
            return Ok(Documents::Held(self.dynamic.resolver.collection(collection.as_deref())?));
        }
        // The access's own condition may make it the smaller side of its join.
        let mut is_held = access.semi_join.is_some()
            && access.has_condition
            && self.fetch_few(access, Filter::Full, Overflow::GiveUp, env)?;
        if !is_held {
            let probes = self.probes(access, env)?;
            let selection = self.selection(access, Filter::SemiJoin, probes, env)?;
            if access.repeats && !access.is_correlated && !self.state(access).is_too_large {
                let documents_left = self.accesses.documents_left;
                is_held =
                    self.fetch(access, &selection, documents_left.unwrap_or(usize::MAX), Overflow::GiveUp, env)?;
                self.state(access).is_too_large = !is_held && documents_left.is_none();
            }
            if !is_held {
                return Ok(Documents::Requested(selection.request));
            }
        }
        Ok(Documents::Held(self.state(access).held.as_ref().map(|held| held.documents.clone()).unwrap_or_default()))
    }

    /// Yields the input of a loop, after fetching the documents for its lookups with one request each.
    pub(super) fn prefetch(&mut self, prefetch: &Prefetch, env: &mut Env) -> Result<Sequence> {
        let input = self.eval(&prefetch.input, env)?;
        if input.len() > PARAMETER_VALUES_MAX || self.dynamic.resolver.shards().is_none() {
            return Ok(input);
        }
        for BatchedLookup { access, is_aggregated, is_keyed } in &prefetch.lookups {
            let state = self.state(access);
            let all = state.held.clone().filter(|held| held.probes.is_none());
            if all.is_some() && state.released.is_none() {
                continue;
            }
            let mut probes: Vec<Vec<Atomic>> = vec![Vec::new(); access.keys.len()];
            let mut seen = HashSet::new();
            for item in &input {
                let held = self.dynamic.budget.held_bytes();
                env.slots[prefetch.slot] = Sequence::One(item);
                for (key, values) in self.probes(access, env)?.into_iter().flatten().enumerate() {
                    probes[key].extend(values.into_iter().filter(|value| seen.insert((key, value.identity()))));
                }
                self.dynamic.budget.shrink_to(held);
                if seen.len() > PARAMETER_VALUES_MAX {
                    break;
                }
            }
            env.slots[prefetch.slot] = Sequence::Empty;
            // The shards aggregate the documents of all keys faster than they send them.
            if let Some(all) = all.filter(|_| !*is_keyed) {
                self.reload(access, &all.candidates(&probes).unwrap_or_default())?;
                continue;
            }
            let is_worthwhile = seen.len() > if *is_aggregated { PUSHED_LOOP_ITEMS_MAX } else { 0 };
            let is_released = self.state(access).released.is_some();
            if !is_worthwhile || !(*is_keyed && is_released) && self.covering(access, Some(&probes), env)?.is_some() {
                continue;
            }
            match probes.pop_if(|_| *is_keyed) {
                Some(keys) => self.announce_keys(access, keys),
                None => self.fetch_probes(access, probes, env)?,
            }
        }
        Ok(input)
    }

    /// Fetches and holds the documents for the probes of all passes of a loop.
    pub(super) fn fetch_probes(&mut self, access: &Access, probes: Vec<Vec<Atomic>>, env: &mut Env) -> Result<()> {
        let state = self.state(access);
        state.held = None;
        state.released = None;
        if !self.widen(access, probes.iter().map(Vec::len).sum(), env)? {
            let selection = self.selection(access, Filter::Full, Some(probes), env)?;
            if selection.probes.is_some() {
                self.fetch(access, &selection, usize::MAX, Overflow::Release, env)?;
            }
        }
        Ok(())
    }
}
