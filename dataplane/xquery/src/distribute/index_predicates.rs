//! The conditions of a fragment that an index can check, so that documents without a matching value are skipped.
//!
//! ```text
//!  $documents//order[total > $least * 2]                  total: numbers from that value on
//!  $documents//order[starts-with(@id, 'EU-')]             @id: texts from "EU-" to "EU."
//!  $documents//order[id = ('a', 'b') or id eq 'c']        id: one of three texts
//!  $documents/order[dbxml:metadata('status') = 'paid']    metadata status: the text "paid"
//!  $documents//sp[tokenize(@who) = '#ada']                @who: the token "#ada"
//!  $documents/id('n1')                                    any ID attribute: the token "n1"
//! ```
//!
//! Soundness: a document without a node that satisfies a condition adds no item to the result. A requirement whose
//! values cannot be computed gives no condition.

pub use super::compared_values::JsonMatching;
use super::compared_values::{Accepted, accepted};
use super::document_query::DocumentQuery;
use super::nodes::is_json_path;
use super::nodes::{Kind, Place};
use super::requirements::Test;
use super::requirements::{Requirement, Requirements, Waiver};
use super::typed_values::{ComparedAs, ZONE_SECONDS_MAX};
use crate::context::{DynamicContext, NoResolver};
use crate::eval::Runner;
use crate::limits::{
    CONDITION_COPIES_BYTES_MAX, CONDITION_MEMORY_BYTES_MAX, CONDITION_STEPS_MAX, CONDITION_VALUES_MAX,
};
use phoenixmldb_xdm::atomic::{Atomic, Moment};
use phoenixmldb_xdm::types::NameTest;
use phoenixmldb_xdm::{Item, QName, QueryBudget, Sequence, ValueRange};
use std::sync::Arc;

/// A document must contain a node with this name and one of these values.
#[derive(Clone, PartialEq, Debug)]
pub struct Condition {
    /// Expanded name of the node.
    pub name: QName,
    /// Only the local part of the name is known, as in `*:a`. A consumer that cannot handle this must ignore the
    /// condition.
    pub any_namespace: bool,
    /// Whether the node is an attribute; otherwise it is an element.
    pub is_attribute: bool,
    /// The value is that of one text child of the element, as in `a/text()`, so an element with several children counts
    /// as a match. A consumer that cannot handle this must ignore the condition.
    pub is_text_node: bool,
    /// The ancestors of the node, nearest first, as far as the query names them without a gap.
    pub parents: Vec<QName>,
    /// Whether `parents` reaches the root of the document.
    pub is_rooted: bool,
    /// The test of every step from the document node to the node, if the query has no gap. Unlike `parents`, it can have wildcards.
    pub route: Option<Vec<NameTest>>,
    /// The value is in the document's metadata, and the local name is its key.
    pub is_metadata: bool,
    /// What the value is compared as. Dates, times and booleans are numbers, see [`super::typed_values`].
    pub compared_as: ComparedAs,
    /// The node's value must be in one of these ranges. There is at least one.
    pub values: Vec<ValueRange>,
    /// What else satisfies it in a JSON document.
    pub json: JsonMatching,
    /// For a test for equality with numbers, dates or booleans: the number of the node's value is exactly one of these.
    pub equal_numbers: Option<Vec<f64>>,
}

impl Condition {
    /// `None`: the name of the nodes is not known.
    pub(super) fn new(place: &Place, compared_as: ComparedAs, values: Vec<ValueRange>) -> Option<Self> {
        let compared_as = match (place.kind, compared_as) {
            (Kind::DescendantText, ComparedAs::Word) => ComparedAs::TextNodeWord(None),
            (Kind::DescendantText, ComparedAs::Stem(language)) => ComparedAs::TextNodeWord(Some(language)),
            _ => compared_as,
        };
        Some(Self {
            name: place.name.clone()?,
            any_namespace: place.any_namespace,
            is_attribute: place.kind == Kind::Attribute,
            is_text_node: place.kind == Kind::Text,
            parents: place.parents.clone(),
            is_rooted: place.is_rooted,
            route: place.route.clone(),
            is_metadata: place.kind == Kind::Metadata,
            compared_as,
            values,
            json: JsonMatching::default(),
            equal_numbers: None,
        })
    }

    /// Whether the nodes may be those of a JSON document.
    #[must_use]
    pub fn may_be_json(&self) -> bool {
        !self.is_attribute && !self.is_metadata && is_json_path(&self.name, &self.parents, self.is_rooted)
    }

    /// Whether it compares a node with a number or a text, or asks only whether the node exists.
    #[must_use]
    pub fn is_untyped_node(&self) -> bool {
        !self.is_metadata && self.compared_as == ComparedAs::Untyped
    }

    /// Whether the string values of nodes decide it, as opposed to their words, IDs or metadata. Columns have those values.
    #[must_use]
    pub fn is_of_node_values(&self) -> bool {
        !self.is_metadata && (self.compared_as == ComparedAs::Token || !self.compared_as.is_searched())
    }

    /// Whether any index could list all documents that satisfy it. A text index has the words of each token of an
    /// attribute, but markup may divide the tokens of an element into other words.
    #[must_use]
    pub const fn is_indexable(&self) -> bool {
        match self.compared_as {
            ComparedAs::Id | ComparedAs::TextNodeWord(_) => false,
            ComparedAs::Token => self.is_attribute || self.is_metadata,
            _ => true,
        }
    }
}

/// The value to look for when a test accepts none. Any value would be correct; this one is not an XML character.
const NO_VALUE: &str = "\u{FFFF}";

/// A context with a small budget, in which to compute the values that a fragment compares.
pub(super) fn small_context(variables: &[(QName, Vec<Atomic>)], current: Moment) -> DynamicContext {
    let mut context = DynamicContext::new(current, Arc::new(NoResolver));
    let sequence = |values: &[Atomic]| values.iter().cloned().map(Item::Atomic).collect::<Sequence>();
    context.variables = variables.iter().map(|(name, values)| (name.clone(), sequence(values))).collect();
    context.budget = Arc::new(QueryBudget::new(CONDITION_STEPS_MAX, None).with_memory(CONDITION_MEMORY_BYTES_MAX));
    context
}

pub(super) fn conditions(
    requirements: &Requirements,
    query: &DocumentQuery,
    variables: &[(QName, Vec<Atomic>)],
    current: Moment,
) -> Vec<Condition> {
    if requirements.all.is_empty() {
        return Vec::new();
    }
    let runner = query.runner(&small_context(variables, current));
    let mut evaluation = Evaluation { requirements, runner, room_bytes: CONDITION_COPIES_BYTES_MAX };
    let mut found = Vec::new();
    for requirement in &requirements.all {
        let all = evaluation.requirement(requirement).into_iter();
        let condition = |mut one: Accepted| {
            // An index takes a date without a time zone as one in UTC.
            let is_utc = current.zone.unwrap_or(0) == 0;
            let equal_numbers = one.equal_numbers.filter(|_| is_utc);
            for range in &mut one.ranges {
                if let (ValueRange::Numbers(from, to), ComparedAs::Date | ComparedAs::DateTime) =
                    (range, one.compared_as)
                    && !is_utc
                {
                    (*from, *to) = (*from - ZONE_SECONDS_MAX, *to + ZONE_SECONDS_MAX);
                }
            }
            let widened = Condition::new(&requirement.place, one.compared_as, one.ranges)?;
            Some(Condition { json: one.json, equal_numbers, ..widened })
        };
        found.extend(all.filter_map(condition));
    }
    found
}

struct Evaluation<'a> {
    requirements: &'a Requirements,
    runner: Runner,
    /// What further ranges may take.
    room_bytes: usize,
}

impl Evaluation<'_> {
    fn may_apply(&mut self, waiver: Waiver) -> bool {
        let applies = |value: &Sequence| value.effective_boolean_value().ok().is_none_or(|is| is == waiver.when);
        let values = self.requirements.values.evaluate(waiver.condition, &mut self.runner);
        values.is_none_or(|values| values.iter().any(applies))
    }

    /// What all alternatives that can hold have in common.
    fn requirement(&mut self, requirement: &Requirement) -> Vec<Accepted> {
        if requirement.waivers.iter().any(|waiver| self.may_apply(*waiver)) {
            return Vec::new();
        }
        let alternatives = requirement.alternatives.iter().map(|tests| self.alternative(tests));
        let mut possible = alternatives.filter(|all| all.iter().all(|accepted| !accepted.ranges.is_empty()));
        let Some(mut common) = possible.next() else {
            let none = ValueRange::Texts(Some(NO_VALUE.to_owned()), Some(NO_VALUE.to_owned()));
            return vec![Accepted::new(ComparedAs::Untyped, vec![none])];
        };
        for others in possible {
            common.retain_mut(|known| {
                let Some(other) = others.iter().find(|other| other.compared_as == known.compared_as) else {
                    return false;
                };
                known.ranges.extend_from_slice(&other.ranges);
                known.json = known.json.union(other.json);
                match (&mut known.equal_numbers, &other.equal_numbers) {
                    (Some(numbers), Some(more)) => numbers.extend(more),
                    _ => known.equal_numbers = None,
                }
                known.ranges.len() <= CONDITION_VALUES_MAX
            });
        }
        common
    }

    /// What one node must satisfy to pass all of these tests.
    fn alternative(&mut self, tests: &[usize]) -> Vec<Accepted> {
        if tests.is_empty() {
            return vec![Accepted::new(ComparedAs::Untyped, vec![ValueRange::Texts(None, None)])];
        }
        let mut all: Vec<Accepted> = Vec::new();
        let tests = tests.iter().map(|index| &self.requirements.tests[*index]);
        let is_one_value = tests.clone().all(Test::takes_one_value);
        for test in tests {
            let values = self.requirements.values.evaluate(test.value, &mut self.runner);
            for new in values.and_then(|values| accepted(test, &values, &mut self.room_bytes)).unwrap_or_default() {
                if !is_one_value || all.iter_mut().all(|known| known.intersect(&new).is_none()) {
                    all.push(new);
                }
            }
        }
        all
    }
}
