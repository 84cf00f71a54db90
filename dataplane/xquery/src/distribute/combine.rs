//! Combines the results of the shards: partial results of aggregates, and tuples that have to be sorted.
//!
//! Both use the engine's own functions, so mixed types, collations, NaN and time zones behave exactly as in a query
//! that runs in one place.

use super::nodes::standard_call;
use crate::compile::plan::{Op, Plan, SortKey};
use crate::context::{DynamicContext, NoResolver, Options};
use crate::eval::sorting::{kind_of, several_sort_values, sorted_order};
use crate::functions::ranking::{STATISTICS, arguments_of};
use crate::functions::suggestions::WORD_COUNTS;
use crate::query::Query;
use phoenixmldb_xdm::atomic::compare::Comparison;
use phoenixmldb_xdm::atomic::{Atomic, AtomicType, Moment};
use phoenixmldb_xdm::error::{Error, Result};
use phoenixmldb_xdm::{Item, QName, Sequence};
use std::cmp::Ordering;
use std::sync::{Arc, OnceLock};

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
    /// The statistics of all texts: for `ft:statistics`.
    Statistics,
    /// The counts of all words: for `ft:word-counts`.
    Words,
}

impl Combine {
    /// Recognises an aggregate whose partial results can be combined, and returns its operand too.
    pub(super) fn of(plan: &Plan) -> Option<(Self, &Plan)> {
        match (&plan.op, standard_call(plan)) {
            (Op::Count(operand), _) => Some((Self::Sum, operand)),
            (Op::Exists(operand, true), _) => Some((Self::Any, operand)),
            (Op::Exists(operand, false), _) => Some((Self::All, operand)),
            (_, Some(("sum", [operand, ..]))) => Some((Self::Sum, operand)),
            (_, Some(("min", [operand]))) => Some((Self::Min, operand)),
            (_, Some(("max", [operand]))) => Some((Self::Max, operand)),
            _ if let Some([operand, _]) = arguments_of(plan, WORD_COUNTS) => Some((Self::Words, operand)),
            _ => Some((Self::Statistics, arguments_of(plan, STATISTICS)?.first()?)),
        }
    }

    /// Combines one or more partial results. Errors: those of the aggregate function, without a place, such as FORG0006
    /// for values that cannot be added.
    pub fn apply(self, partial: Vec<Atomic>, current: Moment) -> Result<Sequence> {
        // Shards combine after each batch of documents, and compiling takes longer than that.
        static COMPILED: [OnceLock<Query>; 7] = [const { OnceLock::new() }; 7];
        let call = match self {
            Self::Sum => "sum($parts)",
            Self::Min => "min($parts)",
            Self::Max => "max($parts)",
            Self::Any => "some $p in $parts satisfies $p",
            Self::All => "every $p in $parts satisfies $p",
            Self::Statistics => "ft:add-statistics($parts)",
            Self::Words => "ft:add-word-counts($parts)",
        };
        let query = COMPILED[self as usize].get_or_init(|| {
            let text = format!("declare variable $parts external; {call}");
            Query::compile(&text, &Options::default(), &NoResolver).expect("the calls above are valid")
        });
        let mut context = DynamicContext::new(current, Arc::new(NoResolver));
        context.variables.insert(QName::local("parts"), partial.into_iter().map(Item::Atomic).collect());
        query.run(&context).map_err(without_place)
    }
}

/// A position in a query of this file would mean nothing to the user.
fn without_place(mut error: Box<Error>) -> Box<Error> {
    (error.span, error.location) = (None, None);
    error
}

/// The values of a tuple's sort keys: none or one for each. More than one are an error of the query.
pub type SortKeys = Vec<Vec<Atomic>>;

/// Sorts tuples by the `order by` clause of a query.
#[derive(Clone, Debug)]
pub struct Sorting {
    /// The modifiers and the position of each key, without its expression.
    keys: Arc<[SortKey]>,
}

impl Sorting {
    pub(crate) fn new(keys: &[SortKey]) -> Self {
        let modifiers = |key: &SortKey| SortKey {
            key: Plan { op: Op::Const(Sequence::Empty), span: key.key.span },
            descending: key.descending,
            empty_greatest: key.empty_greatest,
            collation: key.collation.clone(),
            collation_uri: key.collation_uri.clone(),
            is_list: key.is_list,
        };
        Self { keys: keys.iter().map(modifiers).collect() }
    }

    /// For the merge of a delivered result, whose errors are reported without the text of the query.
    pub(crate) fn without_places(mut keys: Vec<SortKey>) -> Self {
        for key in &mut keys {
            key.key = Plan::from(Op::Const(Sequence::Empty));
        }
        Self::new(&keys)
    }

    /// Number of sort keys.
    #[must_use]
    pub fn keys(&self) -> usize {
        self.keys.len()
    }

    /// Whether the key at this position sorts its largest value first.
    #[must_use]
    pub fn is_descending(&self, key: usize) -> bool {
        self.keys[key].descending
    }

    /// Whether the key at this position compares texts other than by codepoints.
    #[must_use]
    pub fn is_collated(&self, key: usize) -> bool {
        self.keys[key].collation.is_some()
    }

    /// The ascending order of two values of a key, which are of one [kind](Kinds) and not untyped. Error: they have no order.
    pub fn compare(
        &self,
        key: usize,
        one: &Option<Atomic>,
        other: &Option<Atomic>,
        current: Moment,
    ) -> Result<Ordering> {
        let key = &self.keys[key];
        let how = Comparison { implicit_zone: current.zone.unwrap_or(0), collation: key.collation.clone() };
        crate::eval::sorting::order(one, other, key.empty_greatest, &how)
    }

    /// Returns the indexes of the tuples in sorted order. Tuples with equal keys keep their order. Error: XPTY0004
    /// for keys that cannot be compared.
    pub fn order(&self, tuples: Vec<SortKeys>, current: Moment) -> Result<Vec<usize>> {
        let mut columns: Vec<Vec<Option<Atomic>>> =
            self.keys.iter().map(|_| Vec::with_capacity(tuples.len())).collect();
        for tuple in tuples {
            let mut keys = tuple.into_iter();
            for (column, key) in columns.iter_mut().zip(&*self.keys) {
                let mut values = keys.next().unwrap_or_default();
                if values.len() > 1 {
                    return Err(several_sort_values(key));
                }
                column.push(match values.pop() {
                    Some(Atomic::Untyped(text)) => Some(Atomic::string(text)),
                    value => value,
                });
            }
        }
        sorted_order(columns, &self.keys, current.zone.unwrap_or(0), &|_| Ok(()))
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

#[cfg(test)]
mod tests {
    use super::super::{Reduction, analyzed};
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

    #[test]
    fn aggregates_are_recognised_by_their_expanded_names() {
        for (fragment, expected) in [
            ("count($D//a)", Some(Combine::Sum)),
            ("Q{http://www.w3.org/2005/xpath-functions}count($D//a)", Some(Combine::Sum)),
            ("sum($D//a/@n, ())", Some(Combine::Sum)),
            ("min(for $a in $D//a return $a/@n)", Some(Combine::Min)),
            ("$D//a => max()", Some(Combine::Max)),
            ("exists($D//a)", Some(Combine::Any)),
            ("empty($D//a)", Some(Combine::All)),
            ("$D ! count(a)", None),
            ("declare function local:count($x) { 42 }; local:count($D)", None),
        ] {
            assert_eq!(analyzed(fragment).combine, expected, "{fragment}");
        }
    }

    #[test]
    fn tuples_are_sorted_as_order_by_does() {
        let order = |prolog: &str, keys: &str, tuples: &[&[&[Atomic]]]| {
            let fragment = format!("{prolog} (#first 1 #) {{ for $a in $D order by {keys} return 1 }}");
            let Reduction::First(_, sorting) = analyzed(&fragment).reduction else { panic!("{fragment}") };
            let tuples = tuples.iter().map(|tuple| tuple.iter().map(|key| key.to_vec()).collect()).collect();
            sorting.order(tuples, Moment::DEFAULT)
        };
        let (one, two, three) = ([Atomic::integer(1)], [Atomic::integer(2)], [value("decimal", "1.5")]);
        let column: &[&[&[Atomic]]] = &[&[&two], &[&[]], &[&one], &[&three], &[&one]];
        assert_eq!(order("", "1", column).unwrap(), [1, 2, 4, 3, 0]);
        assert_eq!(order("", "1 descending", column).unwrap(), [0, 3, 2, 4, 1]);
        assert_eq!(order("", "1 empty greatest", column).unwrap(), [2, 4, 3, 0, 1]);
        assert_eq!(order("declare default order empty greatest;", "1", column).unwrap(), [2, 4, 3, 0, 1]);

        let (a, b, capital) = ([Atomic::string("a")], [Atomic::Untyped("b".into())], [Atomic::string("B")]);
        let texts: &[&[&[Atomic]]] = &[&[&b, &a], &[&capital, &b], &[&a, &b]];
        let blind = "http://www.w3.org/2005/xpath-functions/collation/html-ascii-case-insensitive";
        assert_eq!(order("", "1, 2 descending", texts).unwrap(), [1, 2, 0]);
        assert_eq!(order("", &format!("1 collation '{blind}', 2 descending"), texts).unwrap(), [2, 1, 0]);

        assert_eq!(code(order("", "1", &[&[&a], &[&one]])), "XPTY0004");
        assert_eq!(code(order("", "1", &[&[&[a[0].clone(), b[0].clone()]]])), "XPTY0004");
    }
}
