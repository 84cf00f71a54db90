//! Runs a fragment over a projection instead of one document after the other.
//!
//! ```text
//!  avg, count, group by …   the projection gives the result
//!  distinct-values          the projection gives each value with its first document
//!  order by, the first N    the projection gives the keys; for items, the fragment then runs over their documents
//! ```

use super::aggregate::accumulate;
use super::top_n::TopN;
use super::writer::{Writer, truncated};
use crate::access::projection::{documents_of, of_named};
use crate::access::tail;
use crate::cache::projection::{Projection, Segment};
use crate::error::query_error;
use crate::error::{Result, failed};
use crate::limits::{DISTINCT_REMEMBERED_MAX, FIRST_TUPLES_KEPT_MIN, PROJECTED_ROWS_HELD_MAX};
use crate::replica::reader::{Document, Selection};
use crate::scale::scaled;
use crate::shard_run::ShardRun;
use crate::tuples::{last_member, run_over, tuple};
use phoenixmldb_columns::{Batch, ResultRow};
use phoenixmldb_protocol::transport::{Output, TransportError};
use phoenixmldb_types::DocumentName;
use phoenixmldb_xdm::atomic::Identity;
use phoenixmldb_xdm::item::atomize_node;
use phoenixmldb_xdm::json_values::JsonValue;
use phoenixmldb_xdm::{Atomic, Item, Node, Sequence, Tree};
use phoenixmldb_xquery::distribute::projection::Run;
use phoenixmldb_xquery::distribute::{Kinds, Reduction, Runner, SortKeys};
use std::collections::HashSet;
use std::sync::Arc;

/// What an access path has achieved.
pub(crate) enum Outcome {
    /// The results have been sent, except for these values of an aggregate.
    Answered(Vec<Atomic>),
    /// The fragment has to run over these documents, in name order.
    Selected(Vec<DocumentName>),
    /// Another access path has to be chosen. Nothing has been sent.
    Declined,
}

/// A tuple whose items are not needed.
struct Row {
    document: String,
    keys: SortKeys,
    items: u64,
}

/// Computes the result of a fragment from the pieces of a projection, from batches of columns and from single documents,
/// in memory that does not grow with their number.
pub(crate) struct Reducer<'a> {
    run: &'a ShardRun<'a>,
    runner: Runner,
    joined: Vec<Sequence>,
    /// The results so far: of an aggregate, and of all other fragments.
    partial: Vec<Atomic>,
    rows: Vec<Row>,
    /// The distinct values among the rows, including those that have been sent.
    seen: HashSet<Identity>,
    kinds: Kinds,
    has_sent: bool,
    has_declined: bool,
}

impl<'a> Reducer<'a> {
    pub(crate) fn new(run: &'a ShardRun<'a>, joined: &[Sequence]) -> Self {
        let query = match run.fragment.projected().map(|projected| &projected.run) {
            None | Some(Run::Fragment) => &run.fragment.plan.query,
            Some(Run::Nodes(query) | Run::Tuples(query)) => query,
        };
        Self {
            run,
            runner: query.runner(&run.context(joined)),
            joined: joined.to_vec(),
            partial: Vec::new(),
            rows: Vec::new(),
            seen: HashSet::new(),
            kinds: Kinds::default(),
            has_sent: false,
            has_declined: false,
        }
    }

    pub(crate) const fn has_sent(&self) -> bool {
        self.has_sent
    }

    pub(crate) const fn has_declined(&self) -> bool {
        self.has_declined
    }

    /// Announces documents that may precede earlier ones. The coordinator keeps the first document of each value.
    pub(crate) fn rewind(&mut self) {
        self.seen.clear();
    }

    /// Takes what columns have computed for an aggregate. Returns false if it has declined.
    pub(crate) fn add_partial_results(&mut self, rows: Vec<ResultRow>) -> Result<bool> {
        let values = rows.into_iter().flat_map(|row| row.keys).flatten().map(Item::Atomic).collect();
        self.has_declined |= accumulate(self.run, &mut self.partial, &values).is_err();
        Ok(!self.has_declined)
    }

    /// The same for any other fragment, with the document of each row.
    pub(crate) fn add_rows(&mut self, batch: Batch, names: Vec<DocumentName>) -> Result<bool> {
        self.kinds.add(&batch.kinds);
        let rows = batch.rows.into_iter().zip(names);
        self.rows.extend(rows.map(|(row, name)| Row {
            document: name.as_str().to_owned(),
            keys: row.keys,
            items: row.items,
        }));
        self.bound_rows().map(|()| !self.has_declined)
    }

    /// Reads documents from their blocks.
    pub(crate) fn add_documents(&mut self, mut names: Vec<DocumentName>) -> Result<()> {
        let run = self.run;
        names.sort_unstable();
        self.rewind();
        if let Some(projected) = run.fragment.projected().filter(|_| !names.is_empty()) {
            return of_named(run, &projected.parts, &names, &mut |piece| self.add(piece));
        }
        let mut runner = None;
        let added = run.reader.for_each(Selection::Named(&names), |document| {
            self.add_tree(&mut runner, document, &document.tree(&run.request().container_name, document.open()?)?)
        });
        added.map(drop)
    }

    /// Takes the sorted documents of the [tail](crate::access::tail), and returns those that have to be read from their blocks.
    pub(crate) fn add_tail(&mut self, names: Vec<DocumentName>) -> Result<Vec<DocumentName>> {
        let mut runner = None;
        match tail::each_tree(self.run, names, |document, tree| self.add_tree(&mut runner, document, tree)) {
            // An earlier document may fail too, and the error has to be that of the first.
            Err(TransportError::Query { .. }) if !self.has_sent => {
                self.has_declined = true;
                self.run.task.checkpoint().map(|()| Vec::new())
            }
            added => added,
        }
    }

    /// Runs the fragment over a whole document, with a runner that it creates on first use. Returns false if it has declined.
    fn add_tree(&mut self, runner: &mut Option<Runner>, document: &Document<'_>, tree: &Arc<Tree>) -> Result<bool> {
        let run = self.run;
        run.examine(document)?;
        let runner = runner.get_or_insert_with(|| run.fragment.plan.query.runner(&run.context(&self.joined)));
        let results = run_over(runner, tree)?;
        if run.request().aggregate {
            return accumulate(run, &mut self.partial, &results).map(|()| true);
        }
        for result in results.iter() {
            let (mut keys, last) = tuple(&result, run.request().sort_keys)?;
            let mut items = 1;
            if matches!(run.fragment.plan.reduction, Reduction::First(..)) {
                self.kinds.add(&keys);
                keys = truncated(keys);
                items = last.len() as u64;
            }
            self.rows.extend((items > 0).then(|| Row { document: document.name.as_str().to_owned(), keys, items }));
        }
        self.bound_rows().map(|()| !self.has_declined)
    }

    /// Sends the rows, or drops those that cannot be among the first, once they are many.
    fn bound_rows(&mut self) -> Result<()> {
        let Reduction::First(items, sorting) = &self.run.fragment.plan.reduction else {
            return if self.rows.len() >= scaled(PROJECTED_ROWS_HELD_MAX) { self.send_rows() } else { Ok(()) };
        };
        // How keys of several kinds compare depends on all of them.
        self.has_declined |= !self.kinds.are_uniform();
        let rows_max = items.saturating_mul(2).max(scaled(FIRST_TUPLES_KEPT_MIN) as u64);
        if !self.has_declined && self.rows.len() as u64 >= rows_max {
            self.has_declined =
                self.drop_losers(TopN { items: *items, sorting, current: self.run.request().current }).is_err();
        }
        Ok(())
    }

    /// Takes the next piece. Returns false if it has declined, and needs no more.
    ///
    /// It declines after a query error, so that the fragment runs over the documents and the message names the one to blame.
    pub(crate) fn add(&mut self, piece: &Projection) -> Result<bool> {
        for segment in &piece.segments {
            self.run.task.checkpoint()?;
            match self.add_segment(segment) {
                Err(error @ TransportError::Query { .. }) if self.has_sent => {
                    return self.blame(segment).and(Err(error));
                }
                Err(TransportError::Query { .. }) => self.has_declined = self.run.task.checkpoint().map(|()| true)?,
                added => added?,
            }
            if self.has_declined {
                break;
            }
        }
        Ok(!self.has_declined)
    }

    /// Fails with the error of the first document of a segment that has one.
    fn blame(&self, segment: &Arc<Segment>) -> Result<()> {
        let run = self.run;
        let names = documents_of(&Projection { segments: vec![segment.clone()], last: None })?;
        let mut runner = run.fragment.plan.query.runner(&run.context(&self.joined));
        let visited = run.reader.for_each(Selection::Named(&names), |document| {
            run.task.checkpoint()?;
            let tree = document.uncached_tree(&run.request().container_name, document.open()?)?;
            run_over(&mut runner, &tree).map(|_| true)
        });
        visited.map(drop)
    }

    fn add_segment(&mut self, segment: &Segment) -> Result<()> {
        let results = run_over(&mut self.runner, &segment.tree)?;
        match &self.run.fragment.plan.reduction {
            Reduction::Merge => self.add_groups(segment, &results)?,
            Reduction::Distinct => self.add_distinct(segment, &results)?,
            Reduction::First(items, _) => self.add_first(segment, &results, *items)?,
            Reduction::None | Reduction::Stop(_) => accumulate(self.run, &mut self.partial, &results)?,
        }
        self.bound_rows()
    }

    fn add_groups(&mut self, segment: &Segment, groups: &Sequence) -> Result<()> {
        for result in groups.iter() {
            let node = last_member(&result).filter(|node| Arc::ptr_eq(&node.tree, &segment.tree));
            let document = segment.document_of(node.map_or(1, |node| node.pre)).to_owned();
            self.rows.push(Row { document, keys: tuple(&result, self.run.request().sort_keys)?.0, items: 1 });
        }
        Ok(())
    }

    fn add_distinct(&mut self, segment: &Segment, nodes: &Sequence) -> Result<()> {
        let tree = &segment.tree;
        let mut in_segment: HashSet<(&str, Option<JsonValue>)> = HashSet::new();
        let mut values = Vec::new();
        let add = |row: u32| {
            let json = tree.json_value(row);
            if !json.is_some_and(JsonValue::is_structured) && !in_segment.insert((tree.string_value(row), json)) {
                return Ok(());
            }
            atomize_node(&Node { tree: tree.clone(), pre: row }, &mut values).map_err(query_error)?;
            for value in values.drain(..) {
                let identity = value.identity();
                if self.seen.contains(&identity) {
                    continue;
                }
                self.rows.push(Row {
                    document: segment.document_of(row).to_owned(),
                    keys: vec![vec![value]],
                    items: 1,
                });
                if self.seen.len() < DISTINCT_REMEMBERED_MAX {
                    self.seen.insert(identity);
                }
            }
            Ok(())
        };
        match nodes {
            Sequence::Nodes(_, pres) => pres.iter().copied().try_for_each(add),
            nodes => nodes.iter().filter_map(|item| item.as_node().map(|node| node.pre)).try_for_each(add),
        }
    }

    fn add_first(&mut self, segment: &Segment, sorted: &Sequence, wanted: u64) -> Result<()> {
        let mut found = 0;
        for result in sorted.iter() {
            let (keys, items) = tuple(&result, self.run.request().sort_keys)?;
            self.kinds.add(&keys);
            if found < wanted && !items.is_empty() {
                // The loop variable can also be an atomic value or a constructed node, which identifies no document.
                let node = last_member(&result).filter(|node| Arc::ptr_eq(&node.tree, &segment.tree));
                let Some(node) = node else {
                    self.has_declined = true;
                    return Ok(());
                };
                let items = items.len() as u64;
                found += items;
                self.rows.push(Row {
                    document: segment.document_of(node.pre).to_owned(),
                    keys: truncated(keys),
                    items,
                });
            }
        }
        Ok(())
    }

    /// Leaves the rows in the order of their documents, which decides among equal keys.
    fn drop_losers(&mut self, wanted: TopN<'_>) -> Result<()> {
        self.rows.sort_by(|one, other| one.document.cmp(&other.document));
        let keys = self.rows.iter().map(|row| row.keys.clone()).collect();
        let mut is_winner = wanted.winners(keys, |row| self.rows[row].items)?.into_iter();
        self.rows.retain(|_| is_winner.next() == Some(true));
        Ok(())
    }

    fn send_rows(&mut self) -> Result<()> {
        self.has_sent = true;
        let mut writer = Writer::new(self.run);
        self.rows.drain(..).try_for_each(|row| writer.add_keys(&row.document, row.keys, row.items))?;
        writer.flush()
    }

    pub(crate) fn finish(mut self) -> Result<Outcome> {
        if self.has_declined {
            return Ok(Outcome::Declined);
        }
        if let Reduction::First(items, sorting) = &self.run.fragment.plan.reduction {
            match self.drop_losers(TopN { items: *items, sorting, current: self.run.request().current }) {
                Err(TransportError::Query { .. }) => return Ok(Outcome::Declined),
                dropped => dropped?,
            }

            if self.run.request().output != Output::Keys {
                let names = self.rows.chunk_by(|one, other| one.document == other.document);
                let names = names.map(|rows| DocumentName::parse(&rows[0].document).map_err(failed));
                return names.collect::<Result<_>>().map(Outcome::Selected);
            }
        }
        self.send_rows().map(|()| Outcome::Answered(self.partial))
    }
}
