//! Asks the access paths for their bids, and keeps what they have found out on the way.
//!
//! A bid can cost as much as a short query. The paths that are cheap to ask therefore come first, a path that cannot win is not
//! asked, and an index stops listing candidates once it has lost.

use crate::access::cached_values::{self, Unchecked};
use crate::access::candidates::Candidates;
use crate::access::projection::{self, ProjectionLookup};
use crate::access::suggestions::IndexedWords;
use crate::access::text_matches::IndexedSearch;
use crate::access::word_positions::{self, PositionsLookup};
use crate::access::{columns, index_lookup, index_order};
use crate::error::Result;
use crate::fragment::{IndexCondition, IndexedNearest};
use crate::limits::POSTINGS_READ_MAX;
use crate::operators::columnar::is_reduced;
use crate::plan::{AccessPath, Bids, Blocks, Cost, Postings, ProjectionState, ShardSize, Words};
use crate::replica::reader::View;
use crate::shard_run::ShardRun;
use phoenixmldb_types::DeclaredIndex;
use phoenixmldb_xquery::distribute::index_predicates::Condition;
use phoenixmldb_xquery::distribute::typed_values::ComparedAs;

const WALK: AccessPath = AccessPath::Postings(Postings::InOrder);
const PROJECTION: AccessPath = AccessPath::Blocks(Blocks::Projected);

/// What a shard has for a fragment.
#[derive(Default)]
pub(crate) struct Survey<'a> {
    pub(crate) bids: Bids,
    pub(crate) candidates: Candidates,
    pub(crate) projection: ProjectionLookup,
    pub(crate) positions: Option<PositionsLookup<'a>>,
    pub(crate) indexed: Option<IndexedSearch<'a>>,
    pub(crate) unchecked: Unchecked<'a>,
    pub(crate) nearest: Option<&'a IndexedNearest>,
    pub(crate) suggested: Option<IndexedWords<'a>>,
}

struct Surveyor<'s, 'a> {
    run: &'s ShardRun<'a>,
    view: View<'s>,
    declined: &'s [AccessPath],
    /// Those whose candidates are worth listing.
    conditions: Vec<&'a IndexCondition>,
    found: Survey<'a>,
}

const fn is_of_words(condition: &Condition) -> bool {
    matches!(condition.compared_as, ComparedAs::Word | ComparedAs::Stem(_))
}

// The methods that return a boolean say whether no further path can win.
impl Surveyor<'_, '_> {
    fn may_bid(&self, path: AccessPath) -> bool {
        !self.declined.contains(&path)
    }

    /// As [`Cost::least`], for documents of the size that the shard has.
    fn few_documents(&self) -> Result<Cost> {
        Ok(Cost(columns::in_own_documents(self.run, Cost::least().candidates_max())?.max(1) as u64))
    }

    fn list_candidates(&mut self, most: usize) -> Result<()> {
        index_lookup::narrow(self.run, &self.view, &self.conditions, most, &mut self.found.candidates)
    }

    fn ask_vectors(&mut self) -> bool {
        self.found.nearest = IndexedNearest::look_up(self.run).filter(|_| self.may_bid(AccessPath::Vectors));
        self.found.nearest.inspect(|nearest| self.found.bids.place(AccessPath::Vectors, Cost(nearest.items))).is_some()
    }

    fn ask_words(&mut self) -> Result<bool> {
        let run = self.run;
        self.found.suggested = IndexedWords::look_up(run).filter(|_| self.may_bid(AccessPath::Words(Words::Terms)));
        if self.found.suggested.is_some() {
            self.found.bids.place(AccessPath::Words(Words::Terms), Cost::NOTHING);
            return Ok(true);
        }
        // An estimate wants the number of candidates.
        let may_use_index = self.may_bid(AccessPath::Words(Words::Indexed)) && !run.is_estimate();
        if let Some(search) = may_use_index.then(|| IndexedSearch::look_up(run)).flatten() {
            // Fewer candidates are worth reading if they are large.
            let cost = if self.conditions.len() > 1 { self.few_documents()? } else { Cost::least() };
            self.found.bids.place(AccessPath::Words(Words::Indexed), Cost(cost.0 + 1));
            // Other conditions may be more selective than the search.
            self.conditions.retain(|condition| condition.index.key != search.index.key);
            self.found.indexed = Some(search);
            return self.list_candidates(POSTINGS_READ_MAX).map(|()| true);
        }
        if self.may_bid(AccessPath::Words(Words::Cached)) {
            self.found.positions = word_positions::look_up(run, &self.view)?;
        }
        if self.found.positions.is_none() {
            return Ok(false);
        }
        self.found.bids.place(AccessPath::Words(Words::Cached), Cost::NOTHING);
        if run.is_estimate() || !run.fragment.conditions.iter().all(is_of_words) {
            return self.ask_blocks().map(|()| true);
        }
        // The positions stand in for the text indexes, which must not be dropped as unused.
        self.found.candidates.indexes = self.conditions.iter().map(|condition| condition.index.key).collect();
        Ok(true)
    }

    fn ordering_index(&self) -> Option<&DeclaredIndex> {
        self.run.fragment.ordering_index.as_ref().filter(|_| self.may_bid(WALK))
    }

    fn ask_walk(&mut self) -> Result<bool> {
        let fragment = self.run.fragment;
        let cost = fragment.value_order().and_then(|order| Cost::of_walk(order.wanted, order.is_filtered));
        let Some((index, cost)) = self.ordering_index().map(|index| index.key).zip(cost) else { return Ok(false) };
        self.found.bids.place(WALK, cost);
        if fragment.ordered_group.is_none() || cost > Cost::least() || self.run.is_estimate() {
            return Ok(false);
        }
        // The walk reads no document outside its group, so only the conditions on other indexes can do better.
        self.conditions.retain(|condition| condition.index.key != index);
        self.list_candidates(cost.candidates_max()).map(|()| true)
    }

    fn ask_columns(&mut self) -> Result<bool> {
        let run = self.run;
        let plan = &run.fragment.plan;
        let is_wanted = plan.columnar.is_some() && !plan.selects_all && self.may_bid(AccessPath::Columns);
        if !is_wanted || columns::journal(run, &self.view)?.is_none() {
            return Ok(false);
        }
        let spares_documents = is_reduced(run) && self.found.bids.cost_of(WALK).is_none();
        let least = if spares_documents { self.few_documents()? } else { Cost::least() };
        let cost = least.max(Cost(columns::cost_in_documents(run, 0)? as u64));
        self.found.bids.place(AccessPath::Columns, cost);
        if self.found.bids.lowest().path == WALK {
            self.conditions.retain(|condition| !index_order::follows_bounds(run, condition));
        }
        self.list_candidates(cost.candidates_max()).map(|()| true)
    }

    fn ask_blocks(&mut self) -> Result<()> {
        let run = self.run;
        if let Some(projected) = run.fragment.projected()
            && self.may_bid(PROJECTION)
            && (run.may_cache() || !run.fragment.plan.without_indexes && run.is_large()?)
        {
            self.found.projection = projection::look_up(run, &self.view, &projected.parts)?;
        }
        let mut entries_max = usize::MAX;
        if self.found.projection.state == ProjectionState::Cached {
            let cost = Cost::of_cached_projection(run.size()?.0);
            self.found.bids.place(PROJECTION, cost);
            if !run.is_estimate() {
                entries_max = cost.candidates_max() + 1;
            }
        } else if self.ordering_index().is_some() && self.found.bids.cost_of(WALK).is_none() {
            // A walk gives up long before it has read everything.
            self.found.bids.place(WALK, Cost::least());
        }
        self.list_candidates(entries_max.min(POSTINGS_READ_MAX))?;
        self.found.unchecked = cached_values::narrow(run, &self.view, entries_max, &mut self.found.candidates)?;
        if let ProjectionState::Missing { documents_read } = self.found.projection.state {
            // The shard is not counted for a few candidates, or for none.
            let cost = if self.found.candidates.count() > Some(Cost::least().candidates_max()) {
                let size =
                    ShardSize { documents: run.size()?.0, is_large: run.is_large()?, may_build: run.may_build()? };
                Cost::of_new_projection(size, documents_read)
            } else {
                Cost::EVERYTHING
            };
            self.found.bids.place(PROJECTION, cost);
        }
        Ok(())
    }
}

impl<'a> Survey<'a> {
    pub(crate) fn of(run: &ShardRun<'a>, declined: &[AccessPath]) -> Result<Self> {
        let mut found = Self::default();
        if run.ignores_content() {
            found.bids.place(AccessPath::Names, Cost::NOTHING);
            return Ok(found);
        }
        let conditions = run.fragment.index_conditions.iter().collect();
        let mut surveyor = Surveyor { run, view: run.reader.view()?, declined, conditions, found };
        if !(surveyor.ask_vectors() || surveyor.ask_words()? || surveyor.ask_walk()? || surveyor.ask_columns()?) {
            surveyor.ask_blocks()?;
        }
        let mut found = surveyor.found;
        if let Some(count) = found.candidates.count() {
            found.bids.place(AccessPath::Postings(Postings::All), Cost(count as u64));
        }
        Ok(found)
    }

    /// The access path as `--profile` shows it.
    pub(crate) fn describe(&self, run: &ShardRun<'_>, path: AccessPath) -> String {
        let named = |index: &DeclaredIndex| format!("the index {}", index.definition.name());
        match path {
            AccessPath::Names => "document names only".to_owned(),
            AccessPath::Words(Words::Cached) => "cached word positions".to_owned(),
            AccessPath::Words(Words::Indexed) => self.indexed.iter().map(|search| named(search.index)).collect(),
            AccessPath::Words(Words::Terms) => self.suggested.iter().map(|words| named(&words.index)).collect(),
            AccessPath::Vectors => self.nearest.iter().map(|nearest| named(&nearest.index)).collect(),
            AccessPath::Postings(Postings::All) => self.candidates.found_by(),
            WALK => run.fragment.ordering_index.iter().map(named).collect(),
            AccessPath::Columns => "columns".to_owned(),
            PROJECTION if self.projection.is_partial() => "partly cached projection".to_owned(),
            PROJECTION if run.may_cache() => "cached projection".to_owned(),
            AccessPath::Blocks(_) if run.reader.has_folder() => "folder scan".to_owned(),
            AccessPath::Blocks(Blocks::Whole) if self.unchecked.prefix.is_some() => "partly cached values".to_owned(),
            AccessPath::Blocks(_) => "full scan".to_owned(),
        }
    }
}
