//! Lets the shards compute for an operator: partial aggregates, the documents of a page, or the whole result.

use super::Evaluator;
use super::access::Overflow;
use super::context::Env;
use super::group_partitions::{partitions_value, rows_as_arrays};
use super::page_winners::TuplePerDocument;
use super::sorting::{kind_of, several_sort_values, sorted_order};
use crate::compile::operators::{Access, Delivery, Last, Page, Remote, Scan};
use crate::compile::plan::{Clause, Op, Plan};
use crate::functions::placeholders::placeholder;
use crate::limits::EVALUATED_TUPLES_MAX;
use crate::shards::{Column, PartialResults, RankedTuple, Row, Shape, ShardRequest};
use hashbrown::{HashMap, HashSet};
use phoenixmldb_xdm::atomic::parse_double;
use phoenixmldb_xdm::error::{Error, ErrorCode, Result};
use phoenixmldb_xdm::{Atomic, AtomicType, Item, Limit, Sequence, size};

/// The positions that a page may use, counted from 0.
type Positions = std::ops::Range<u64>;

/// Concatenates partial groups with the same keys, which leaves less for `group by` to do. Keys other than texts can be
/// equal without looking alike, so such groups stay as they are.
fn merge_groups(rows: Vec<Row>, columns: &[Column]) -> Vec<Row> {
    let keys = columns.iter().take_while(|column| **column == Column::Key).count();
    let is_text = |key: &Vec<Atomic>| matches!(key[..], [] | [Atomic::String(..)]);
    if keys == 0 || columns.contains(&Column::CollatedKey) || !rows.iter().all(|row| row.iter().take(keys).all(is_text))
    {
        return rows;
    }
    let mut places = HashMap::new();
    let mut groups: Vec<Row> = Vec::new();
    for row in rows {
        let texts: Vec<_> = row.iter().take(keys).map(|key| key.first().map(Atomic::to_str)).collect();
        let place = *places.entry(texts).or_insert(groups.len());
        match groups.get_mut(place) {
            Some(group) => group.iter_mut().zip(row).skip(keys).for_each(|(all, more)| all.extend(more)),
            None => groups.push(row),
        }
    }
    groups
}

/// Whether the keys of each column are of one kind. Otherwise their order depends on tuples that shards have left out.
fn are_uniform(columns: &[Vec<Option<Atomic>>]) -> bool {
    let kind =
        |value: &Atomic| if value.as_text().is_some() { AtomicType::String } else { value.type_of().primitive() };
    columns.iter().all(|column| column.iter().flatten().map(kind).collect::<HashSet<_>>().len() <= 1)
}

/// Whether `order by` orders these keys as `fn:sort` does. The two convert mixed types differently.
fn are_sorted_alike(columns: &[Vec<Option<Atomic>>]) -> bool {
    columns.iter().all(|column| column.iter().flatten().map(kind_of).collect::<HashSet<_>>().len() <= 1)
}

/// Whether the query itself has caused an error. FODC0002 is a failure to reach the shards, which read no resources themselves.
fn is_of_query(error: &Error) -> bool {
    Limit::of(error).is_none() && !error.is(ErrorCode("FODC0002"))
}

impl Evaluator {
    /// The request for an operator's fragment. `None`: the operator is better or only evaluated here.
    fn pushed_request(&mut self, access: &Access, remote: &Remote, env: &mut Env) -> Result<Option<ShardRequest>> {
        if self.dynamic.resolver.shards().is_none() {
            return Ok(None);
        }
        // For a few documents, looking up their keys is cheaper than broadcasting the other inputs of the join.
        let is_local = match remote.fragment.joined().is_empty() {
            true => self.held_documents(access, env)?.is_some(),
            false => self.is_few(access, Overflow::GiveUp, env)?,
        };
        if is_local { Ok(None) } else { self.request(access, remote, env) }
    }

    /// The error that a `catch` clause should see for one of the shards. They report only a code and a message for the
    /// client, so the scan is repeated here until it raises the error with its prefix, description and value.
    fn original_error(&mut self, scan: &Scan, reported: Box<Error>, env: &mut Env) -> Box<Error> {
        if self.open_tries == 0 || !is_of_query(&reported) {
            return reported;
        }
        let held = self.dynamic.budget.held_bytes();
        let repeated = self.each_batch(scan, 1, env, &mut |this, env| {
            this.eval(&scan.body, env)?;
            this.dynamic.budget.shrink_to(held);
            Ok(true)
        });
        repeated.err().unwrap_or(reported)
    }

    /// Whether the host has taken over the result of the query.
    pub(super) fn deliver(&mut self, delivery: &Delivery, env: &mut Env) -> Result<bool> {
        let request = self.pushed_request(&delivery.access, &delivery.remote, env)?;
        match (request, self.dynamic.resolver.shards()) {
            (Some(request), Some(shards)) => shards.deliver(&request, delivery.sort_keys),
            _ => Ok(false),
        }
    }

    /// The partial results of the shards, in the form that the body of the scan would give them.
    pub(super) fn partial_results(
        &mut self,
        scan: &Scan,
        remote: &Remote,
        shape: &Shape,
        env: &mut Env,
    ) -> Result<Option<Sequence>> {
        if let Some(results) = self.keyed_results(&scan.access, remote, env)? {
            return self.partial_value(vec![vec![results]], shape).map(Some);
        }
        let request = self.pushed_request(&scan.access, remote, env)?;
        let (Some(request), Some(shards)) = (request, self.dynamic.resolver.shards()) else { return Ok(None) };
        let results = shards.partial_results(&request, shape, self.dynamic.budget.spent());
        let rows = match results.map_err(|error| self.original_error(scan, error, env))? {
            Some(PartialResults::Rows(rows)) => rows,
            Some(PartialResults::Partitioned(partitions)) => return Ok(Some(partitions_value(partitions))),
            None => return Ok(None),
        };
        self.partial_value(rows, shape).map(Some)
    }

    fn partial_value(&mut self, rows: Vec<Row>, shape: &Shape) -> Result<Sequence> {
        self.hold_rows(&rows)?;
        Ok(match shape {
            Shape::Columns(columns) => rows_as_arrays(merge_groups(rows, columns)),
            Shape::Rows(_) => rows_as_arrays(rows),
            Shape::Aggregate | Shape::Exists | Shape::Distinct | Shape::Values => {
                rows.into_iter().flatten().flatten().map(Item::Atomic).collect()
            }
        })
    }

    /// A bound of a page, and whether it is an integer that stays exact in sums of doubles. `None`: it is not a number, and the query
    /// will find out what that means.
    fn page_bound(&mut self, bound: &Plan, env: &mut Env) -> Result<Option<(f64, bool)>> {
        let Some(Item::Atomic(value)) = self.speculate(bound, env)?.and_then(|value| value.single()) else {
            return Ok(None);
        };
        let number = match &value {
            Atomic::Untyped(text) | Atomic::JsonNumber(text) => parse_double(text),
            value if value.type_of().is_numeric() => value.to_double(),
            _ => None,
        };
        let is_exact = |number: f64| matches!(value, Atomic::Integer(..)) && number.abs() <= f64::from(i32::MAX);
        Ok(number.filter(|number| number.is_finite()).map(|number| (number, is_exact(number))))
    }

    /// Bounds are rounded outwards, because `fn:subsequence` rounds and comparisons with `position()` do not. Also returns whether
    /// both were integers.
    fn page_positions(&mut self, page: &Page, env: &mut Env) -> Result<Option<(Positions, bool)>> {
        let first = match &page.first {
            Some(first) => self.page_bound(first, env)?,
            None => Some((1.0, true)),
        };
        let (Last::Position(bound) | Last::Length(bound)) = &page.last;
        let Some(((first, is_first_exact), (bound, is_last_exact))) = first.zip(self.page_bound(bound, env)?) else {
            return Ok(None);
        };
        let last = match page.last {
            Last::Position(_) => bound.ceil(),
            Last::Length(_) => first.ceil() + bound.ceil() - 1.0,
        };
        // These casts saturate.
        Ok(Some(((first.floor() - 1.0) as u64..last as u64, is_first_exact && is_last_exact)))
    }

    /// A sequence that has the right items at the positions of the page.
    pub(super) fn page(&mut self, scan: &Scan, page: &Page, env: &mut Env) -> Result<Sequence> {
        let (positions, is_exact) = self.page_positions(page, env)?.unzip();
        let is_result = page.is_result && is_exact == Some(true);
        if let Some(end) = positions.as_ref().map(|positions| positions.end)
            && let Some(items) = self.items_of_first_tuples(scan, page, end, env)?
        {
            return Ok(items);
        }
        if let (Some(positions), Some(remote)) = (&positions, &page.remote) {
            // The first matches of a condition arrive with one request instead of two.
            let is_lookup = page.order.is_empty() && positions.start == 0 && scan.access.has_condition;
            if !is_lookup && let Some((items, _)) = self.ranked_page(scan, page, remote, positions, is_result, env)? {
                return Ok(items);
            }
        }
        if page.order.is_empty() {
            let mut missing =
                positions.map_or(usize::MAX, |positions| usize::try_from(positions.end).unwrap_or(usize::MAX));
            return self.scan_until(scan, missing, env, &mut |items| {
                missing = missing.saturating_sub(items.len());
                missing == 0
            });
        }
        if let Some(items) = self.sorted_page(scan, positions.unwrap_or(0..u64::MAX), env)? {
            return Ok(items);
        }
        let mut batches = Vec::new();
        self.each_batch(scan, usize::MAX, env, &mut |_, env| {
            batches.push(env.slots[scan.slot].clone());
            Ok(true)
        })?;
        let documents = self.concat(batches)?;
        self.over_documents(scan, documents, env)
    }

    /// Evaluates as many tuples as items are wanted, which nearly always yields enough. `None` if it has not.
    fn items_of_first_tuples(
        &mut self,
        scan: &Scan,
        page: &Page,
        wanted: u64,
        env: &mut Env,
    ) -> Result<Option<Sequence>> {
        let is_possible = |_: &&Remote| wanted <= EVALUATED_TUPLES_MAX && TuplePerDocument::of(scan).is_some();
        let Some(remote) = page.tuple_remote.as_ref().filter(is_possible) else { return Ok(None) };
        let found = self.ranked_page(scan, page, remote, &(0..wanted), false, env)?;
        Ok(found.filter(|(items, tuples)| items.len() as u64 >= wanted || *tuples < wanted).map(|(items, _)| items))
    }

    /// Sorts the tuples of one batch after the other on this node. `None`: the body sorts or groups more than once.
    fn sorted_page(&mut self, scan: &Scan, positions: Positions, env: &mut Env) -> Result<Option<Sequence>> {
        let Op::Flwor(clauses, result) = &scan.body.op else { return Ok(None) };
        let blocks = |clause: &Clause| matches!(clause, Clause::OrderBy { .. } | Clause::GroupBy { .. });
        let Some(at) = clauses.iter().position(blocks) else { return Ok(None) };
        let after = &clauses[at + 1..];
        let Clause::OrderBy { keys, bound } = &clauses[at] else { return Ok(None) };
        if after.iter().any(blocks) {
            return Ok(None);
        }
        let mut tuples = self.unsorted_tuples(keys, bound);
        self.each_batch(scan, usize::MAX, env, &mut |this, env| {
            this.add_tuples(&mut tuples, &clauses[..at], env).map(|()| true)
        })?;
        // The positions of a `count` clause are those of its tuples.
        let counts_tuples = matches!(after.first(), Some(Clause::Count(_)));
        if counts_tuples {
            tuples.keep_first(positions.end);
        }
        let mut items = Vec::new();
        // The items of the page outlive their tuples.
        let kept = std::mem::replace(&mut self.kept_bytes, u64::MAX);
        let done = self.each_sorted(tuples, after, env, &mut |this, env| {
            let found = this.eval(result, env)?;
            this.hold(size::places(found.len()))?;
            for item in &found {
                items.push(if (items.len() as u64) < positions.start { placeholder() } else { item });
            }
            Ok(counts_tuples || (items.len() as u64) < positions.end)
        });
        self.kept_bytes = kept;
        done.map(|_| Some(Sequence::from(items)))
    }

    /// Ranks the tuples on the shards, and evaluates the body over the documents of the page alone. Also returns the position that
    /// the ranked tuples have reached.
    fn ranked_page(
        &mut self,
        scan: &Scan,
        page: &Page,
        remote: &Remote,
        positions: &Positions,
        is_result: bool,
        env: &mut Env,
    ) -> Result<Option<(Sequence, u64)>> {
        let request = self.pushed_request(&scan.access, remote, env)?;
        let resolver = self.dynamic.resolver.clone();
        let (Some(request), Some(shards)) = (request, resolver.shards()) else { return Ok(None) };
        let tuples = shards.first_tuples(&request, page.order.len(), positions.end.max(1));
        if page.sorts_lists && tuples.as_ref().is_err_and(|error| is_of_query(error)) {
            return Ok(None);
        }
        let Some(tuples) = tuples.map_err(|error| self.original_error(scan, error, env))? else { return Ok(None) };
        let mut columns = vec![Vec::with_capacity(tuples.len()); page.order.len()];
        for tuple in &tuples {
            for ((column, key), sort_key) in columns.iter_mut().zip(&tuple.keys).zip(&page.order) {
                if key.len() > 1 {
                    return if page.sorts_lists { Ok(None) } else { Err(several_sort_values(sort_key)) };
                }
                column.push(key.first().cloned());
            }
        }
        if !are_uniform(&columns) || page.sorts_lists && !are_sorted_alike(&columns) {
            return Ok(None);
        }
        let order = match page.order.is_empty() {
            true => (0..tuples.len()).collect(),
            false => {
                match sorted_order(columns, &page.order, self.dynamic.implicit_zone(), &|steps| self.charge(steps)) {
                    Err(error) if page.sorts_lists && is_of_query(&error) => return Ok(None),
                    order => order?,
                }
            }
        };
        let mut before: Vec<&RankedTuple> = Vec::new();
        let mut inside: Vec<&RankedTuple> = Vec::new();
        let mut position = 0;
        for tuple in order.into_iter().map(|index| &tuples[index]).filter(|tuple| tuple.items > 0) {
            if position >= positions.end {
                break;
            }
            position += tuple.items;
            if position > positions.start { inside.push(tuple) } else { before.push(tuple) }
        }
        let body = TuplePerDocument::of(scan);
        if let Some(body) = body.as_ref().filter(|body| is_result && body.returns_node())
            && shards.deliver_page(&request, &inside, body.node)?
        {
            return Ok(Some((Sequence::Empty, position)));
        }
        // The fetched documents yield their earlier tuples too. Placeholders stand for those of all other documents.
        let fetched: HashSet<&str> = inside.iter().map(|tuple| tuple.document.as_str()).collect();
        let skipped = before.iter().filter(|tuple| !fetched.contains(tuple.document.as_str()));
        let skipped = usize::try_from(skipped.map(|tuple| tuple.items).sum::<u64>()).unwrap_or(usize::MAX);
        self.hold(size::places(skipped))?;
        let placeholders: Sequence = std::iter::repeat_n(placeholder(), skipped).collect();
        let roots = shards.documents_of(&request, &inside)?;
        let items = match body.and_then(|body| Some((body.nodes(&inside, &roots)?, body))) {
            Some((nodes, body)) => self.items_of_winners(&body, nodes, env)?,
            None => self.over_documents(scan, roots.into_iter().map(Item::Node).collect(), env)?,
        };
        Ok(Some((self.concat(vec![placeholders, items])?, position)))
    }
}
