//! Combines the results of the shards: partial results of aggregates, and tuples that have to be sorted.
//!
//! ```text
//!  count, sum, min, …   partial results ─► Combine::apply ─► the result, or another partial one
//!  order by             keys of tuples in the order of documents ─► Sorting::order ─► their places
//!  avg, group by, …     arrays of partial results ─► Finish::run ─► the result
//! ```
//!
//! Both run small queries of their own. Mixed types, collations, NaN and time zones are therefore treated exactly as in
//! a query that runs in one place.

use super::FRAGMENT_NAMESPACE;
use super::fragment::Fragment;
use super::partial_groups::merged;
use crate::context::{DynamicContext, NoResolver, Options};
use crate::query::Query;
use crate::syntax::ast::{DeclarationKind, EmptyOrder, OrderSpec};
use phoenixmldb_xdm::atomic::{Atomic, AtomicType, Moment};
use phoenixmldb_xdm::error::{Error, Result, fail};
use phoenixmldb_xdm::types::SequenceType;
use phoenixmldb_xdm::{Array, Function, Item, QName, Sequence, Str};
use std::sync::{Arc, OnceLock};

/// Local name of the variable that holds the values to combine.
const PARTS: &str = "parts";

/// How partial results become the result.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Combine {
    /// The sum: for `count` and `sum`.
    Sum,
    /// The smallest partial result.
    Min,
    /// The largest partial result.
    Max,
    /// Whether any partial result is true: for `exists`.
    Any,
    /// Whether all partial results are true: for `empty`.
    All,
}

impl Combine {
    /// The combination for an aggregate function of the namespace `fn`; `None` for functions whose partial results
    /// cannot be combined.
    pub(super) fn of(function: &str) -> Option<Self> {
        Some(match function {
            "count" | "sum" => Self::Sum,
            "min" => Self::Min,
            "max" => Self::Max,
            "exists" => Self::Any,
            "empty" => Self::All,
            _ => return None,
        })
    }

    /// Combines one or more partial results. Errors: those of the aggregate function, without a place, such as FORG0006
    /// for values that cannot be added.
    pub fn apply(self, partial: Vec<Atomic>, current: Moment) -> Result<Sequence> {
        // Shards combine after each batch of documents, and compiling takes longer than that.
        static COMPILED: [OnceLock<Query>; 5] = [const { OnceLock::new() }; 5];
        let call = match self {
            Self::Sum => "sum($parts)",
            Self::Min => "min($parts)",
            Self::Max => "max($parts)",
            Self::Any => "some $p in $parts satisfies $p",
            Self::All => "every $p in $parts satisfies $p",
        };
        let query = COMPILED[self as usize].get_or_init(|| {
            compile(&format!("declare variable $parts external; {call}")).expect("the calls above are valid")
        });
        run(query, QName::new("", "", PARTS), partial.into_iter().map(Item::Atomic).collect(), current)
    }

    pub(super) const fn name(self) -> &'static str {
        match self {
            Self::Sum => "sum",
            Self::Min => "minimum",
            Self::Max => "maximum",
            Self::Any => "any",
            Self::All => "all",
        }
    }
}

/// The values of a tuple's sort keys: none or one for each. More than one are an error of the query.
pub type SortKeys = Vec<Vec<Atomic>>;

/// A part of a result.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Slice {
    /// Items to leave out at the beginning.
    pub skip: u64,
    /// Items to take after that.
    pub take: u64,
}

impl Slice {
    /// The items from position `from` to the one before position `to`. Positions begin with 1.
    pub(super) fn between(from: u64, to: u64) -> Self {
        let skip = from.saturating_sub(1);
        Self { skip, take: to.saturating_sub(1).saturating_sub(skip) }
    }

    /// Number of items at the beginning of the result that are needed.
    #[must_use]
    pub const fn end(self) -> u64 {
        self.skip.saturating_add(self.take)
    }
}

/// Sorts tuples by the `order by` clause of a query.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Sorting {
    keys: usize,
    query: String,
    slice: Option<Slice>,
}

impl Sorting {
    /// `declarations` is the part of the prolog that influences comparisons.
    pub(super) fn new(declarations: &str, specs: &[OrderSpec]) -> Self {
        let key = |(index, spec): (usize, &OrderSpec)| {
            let direction = if spec.descending { " descending" } else { "" };
            let empty = match spec.empty {
                Some(EmptyOrder::Greatest) => " empty greatest",
                Some(EmptyOrder::Least) => " empty least",
                None => "",
            };
            format!("$t({}){direction}{empty}{}", index + 1, quoted_collation(spec.collation.as_ref()))
        };
        let keys = specs.iter().enumerate().map(key).collect::<Vec<_>>().join(", ");
        let parts = parts_variable();
        let last = specs.len() + 1;
        let query = format!(
            "{declarations} declare variable {parts} external; for $t in {parts} order by {keys} return $t({last})"
        );
        Self { keys: specs.len(), query, slice: None }
    }

    /// The same order, of which only a part of the items is wanted.
    pub(super) fn with_slice(self, slice: Slice) -> Self {
        Self { slice: Some(slice), ..self }
    }

    /// The part of the sorted items that the query wants; `None` for all.
    #[must_use]
    pub const fn slice(&self) -> Option<Slice> {
        self.slice
    }

    /// Number of sort keys.
    #[must_use]
    pub const fn keys(&self) -> usize {
        self.keys
    }

    /// Returns the indexes of the tuples in sorted order. Tuples with equal keys keep their order. Error: XPTY0004,
    /// without a place, for keys that cannot be compared.
    pub fn order(&self, tuples: Vec<SortKeys>, current: Moment) -> Result<Vec<usize>> {
        let tuple = |(index, keys): (usize, SortKeys)| {
            let key = |values: Vec<Atomic>| values.into_iter().map(Item::Atomic).collect::<Vec<_>>().into();
            let index = Sequence::from(Atomic::count(index));
            let members = keys.into_iter().map(key).chain([index]).collect();
            Item::Function(Function::Array(Arc::new(Array::new(members))))
        };
        let tuples = tuples.into_iter().enumerate().map(tuple).collect();
        let order = run(&compile(&self.query)?, QName::new("", FRAGMENT_NAMESPACE, PARTS), tuples, current)?;
        let index = |value: Atomic| match value {
            Atomic::Integer(value, _) => value.to_i64().and_then(|index| usize::try_from(index).ok()),
            _ => None,
        };
        let indexes = order.atomize()?.into_iter().map(index).collect::<Option<Vec<_>>>();
        indexes.ok_or_else(|| fail("XPTY0004", "a tuple has an invalid ordinal"))
    }
}

/// The kind of a sort key, for [`Kinds`]. Keys of one kind can be compared with each other, and need no conversion for
/// that.
fn kind_of(value: &Atomic) -> AtomicType {
    match value {
        Atomic::Untyped(_) | Atomic::String(..) | Atomic::AnyUri(_) => AtomicType::String,
        other => other.type_of().primitive(),
    }
}

/// The kinds of values that the sort keys of some tuples have.
///
/// Whether tuples can be sorted, and how, depends on the kinds in each column. Who leaves tuples out keeps those that are
/// the first of their kind, so that the others see all kinds.
#[derive(Clone, Default, Debug)]
pub struct Kinds(Vec<(usize, AtomicType)>);

impl Kinds {
    /// Adds the kinds of a tuple. Returns whether one of them is new.
    pub fn add(&mut self, keys: &SortKeys) -> bool {
        let mut is_new = false;
        for (column, value) in keys.iter().enumerate().filter_map(|(column, key)| Some((column, key.first()?))) {
            let kind = (column, kind_of(value));
            if !self.0.contains(&kind) {
                self.0.push(kind);
                is_new = true;
            }
        }
        is_new
    }

    /// Whether all keys of each column are of one kind.
    #[must_use]
    pub fn are_uniform(&self) -> bool {
        self.0.iter().enumerate().all(|(at, (column, _))| self.0[..at].iter().all(|(other, _)| other != column))
    }
}

/// Turns the partial results of the shards into the result of the query.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Finish {
    /// Number of columns of the partial results.
    pub columns: usize,
    /// Of equal partial results, only the first is needed.
    pub is_distinct: bool,
    /// Number of columns at the beginning that are the keys of a group. Partial groups with the same texts there become one before the
    /// query runs. 0: none do.
    pub group_keys: usize,
    /// The query, in which the partial results stand for what the shards have computed.
    pub text: String,
    /// The fragments of the other aggregates of a query that has several, each with its own `is_distinct`. All have one column.
    pub further: Vec<(Fragment, bool)>,
}

impl Finish {
    /// A partial result as [`Self::run`] takes it. `fragment` is 0 for the first one, and then counts those in `further`: each has its
    /// own column.
    #[must_use]
    pub fn in_its_column(&self, fragment: usize, mut partial: SortKeys) -> SortKeys {
        if !self.further.is_empty() {
            partial.resize(1 + self.further.len(), Vec::new());
            partial.swap(0, fragment);
        }
        partial
    }

    /// Runs the query over partial results in the order of the documents. `context` has the query's variables. Errors:
    /// those of the query, without a place.
    pub fn run(&self, partial: Vec<SortKeys>, mut context: DynamicContext) -> Result<Sequence> {
        let parts = QName::new("", FRAGMENT_NAMESPACE, PARTS);
        let options = Options { variables: vec![(parts.clone(), SequenceType::ANY)], ..Options::default() };
        let query = Query::compile(&self.text, &options, &NoResolver).map_err(without_place)?;
        let array = |columns: SortKeys| {
            let members = columns.into_iter().map(|values| values.into_iter().map(Item::Atomic).collect());
            Item::Function(Function::Array(Arc::new(Array::new(members.collect()))))
        };
        context.variables.insert(parts, merged(partial, self.group_keys).into_iter().map(array).collect());
        query.run(&context).map_err(without_place)
    }
}

/// The variable with the partial results in the text of a [`Finish`].
pub(super) fn parts_variable() -> String {
    format!("$Q{{{FRAGMENT_NAMESPACE}}}{PARTS}")
}

/// A `collation` at the end of a sort key or grouping key.
pub(super) fn quoted_collation(collation: Option<&Str>) -> String {
    let quoted = |uri: &Str| format!(" collation \"{}\"", uri.replace('&', "&amp;").replace('"', "\"\""));
    collation.map(quoted).unwrap_or_default()
}

/// Whether a declaration influences how values are compared.
pub(super) const fn compares(declaration: &DeclarationKind) -> bool {
    matches!(
        declaration,
        DeclarationKind::DefaultCollation(_) | DeclarationKind::BaseUri(_) | DeclarationKind::EmptyOrder(_)
    )
}

fn compile(text: &str) -> Result<Query> {
    Query::compile(text, &Options::default(), &NoResolver)
}

/// Runs a query of this file. Whoever reads its errors has not written it, so that they have no place.
fn run(query: &Query, variable: QName, parts: Vec<Item>, current: Moment) -> Result<Sequence> {
    let mut context = DynamicContext::new(current, Arc::new(NoResolver));
    context.variables.insert(variable, Sequence::from(parts));
    query.run(&context).map_err(without_place)
}

fn without_place(mut error: Box<Error>) -> Box<Error> {
    (error.span, error.location) = (None, None);
    error
}

#[cfg(test)]
mod tests {
    use super::*;
    fn value(type_name: &str, lexical: &str) -> Atomic {
        Atomic::string(lexical).cast_as(AtomicType::from_local_name(type_name).unwrap(), &|_| None).unwrap()
    }

    fn code<T: std::fmt::Debug>(result: Result<T>) -> String {
        result.unwrap_err().code.local.to_string()
    }

    #[test]
    fn partial_results_are_combined_like_whole_ones() {
        let hours = ["PT1H", "PT30M"].map(|lexical| value("dayTimeDuration", lexical)).to_vec();
        let total = Combine::Sum.apply(hours.clone(), Moment::DEFAULT).unwrap();
        assert_eq!(total.single().unwrap().as_atomic().unwrap().to_str(), "PT1H30M");
        let mixed = [hours, vec![Atomic::integer(1)]].concat();
        for combine in [Combine::Sum, Combine::Min, Combine::Max] {
            assert_eq!(code(combine.apply(mixed.clone(), Moment::DEFAULT)), "FORG0006");
        }
    }

    fn spec(descending: bool, empty: Option<EmptyOrder>, collation: Option<&str>) -> OrderSpec {
        let key = crate::syntax::ast::Expr::empty(Default::default());
        OrderSpec { key, descending, empty, collation: collation.map(Into::into) }
    }

    #[test]
    fn tuples_are_sorted_as_order_by_does() {
        let order = |declarations: &str, specs: &[OrderSpec], tuples: &[&[&[Atomic]]]| {
            let tuples = tuples.iter().map(|tuple| tuple.iter().map(|key| key.to_vec()).collect()).collect();
            Sorting::new(declarations, specs).order(tuples, Moment::DEFAULT)
        };
        let (one, two, three) = ([Atomic::integer(1)], [Atomic::integer(2)], [value("decimal", "1.5")]);
        let column: &[&[&[Atomic]]] = &[&[&two], &[&[]], &[&one], &[&three], &[&one]];
        assert_eq!(order("", &[spec(false, None, None)], column).unwrap(), [1, 2, 4, 3, 0]);
        assert_eq!(order("", &[spec(true, None, None)], column).unwrap(), [0, 3, 2, 4, 1]);
        assert_eq!(order("", &[spec(false, Some(EmptyOrder::Greatest), None)], column).unwrap(), [2, 4, 3, 0, 1]);
        let greatest = "declare default order empty greatest;";
        assert_eq!(order(greatest, &[spec(false, None, None)], column).unwrap(), [2, 4, 3, 0, 1]);

        let (a, b, capital) = ([Atomic::string("a")], [Atomic::string("b")], [Atomic::string("B")]);
        let texts: &[&[&[Atomic]]] = &[&[&b, &a], &[&capital, &b], &[&a, &b]];
        let blind = "http://www.w3.org/2005/xpath-functions/collation/html-ascii-case-insensitive";
        let second = spec(true, None, None);
        assert_eq!(order("", &[spec(false, None, None), second.clone()], texts).unwrap(), [1, 2, 0]);
        assert_eq!(order("", &[spec(false, None, Some(blind)), second], texts).unwrap(), [2, 1, 0]);

        let mixed: &[&[&[Atomic]]] = &[&[&a], &[&one]];
        assert_eq!(code(order("", &[spec(false, None, None)], mixed)), "XPTY0004");
        let several: &[&[&[Atomic]]] = &[&[&[a[0].clone(), b[0].clone()]]];
        assert_eq!(code(order("", &[spec(false, None, None)], several)), "XPTY0004");
    }
}
