//! Turns a test and its values into the ranges in which an index looks for nodes.
//!
//! Soundness: the value of every node that passes the test lies in one of the ranges. Ranges include their bounds, and
//! those of numbers and dates are slightly wider than the test, which covers rounding. The implicit time zone is taken to be UTC.

use super::nodes::Conversion;
use super::requirements::{Relation, Test};
use super::typed_values::{ComparedAs, tokens, typed_number};
use crate::fulltext::{NeededWord, Search, needed_words, plain, searched_text};
use crate::limits::{CONDITION_SEARCH_BYTES_MAX, CONDITION_VALUES_MAX, CONDITIONS_MAX};
use crate::syntax::parse_selection;
use phoenixmldb_xdm::atomic::compare::Op;
use phoenixmldb_xdm::atomic::json_number;
use phoenixmldb_xdm::{Atomic, AtomicType, Function, Item, Sequence, ValueRange};

/// How JSON values satisfy a condition. An array always does so through its items, and an object always has to be looked
/// at, because comparing it is an error.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct JsonMatching {
    /// An array also does through its string value, which joins its items.
    pub by_string_value: bool,
    /// A number also does through its [canonical spelling](phoenixmldb_xdm::atomic::json_number::canonical).
    pub by_canonical_number: bool,
}

impl JsonMatching {
    pub(super) const fn union(self, other: Self) -> Self {
        Self {
            by_string_value: self.by_string_value || other.by_string_value,
            by_canonical_number: self.by_canonical_number || other.by_canonical_number,
        }
    }
}

/// The values that a test accepts. Without ranges it accepts none.
#[derive(Clone)]
pub(super) struct Accepted {
    pub(super) compared_as: ComparedAs,
    pub(super) ranges: Vec<ValueRange>,
    pub(super) json: JsonMatching,
    /// As in [`Condition`](super::index_predicates::Condition).
    pub(super) equal_numbers: Option<Vec<f64>>,
}

impl Accepted {
    pub(super) fn new(compared_as: ComparedAs, ranges: Vec<ValueRange>) -> Self {
        Self { compared_as, ranges, json: JsonMatching::default(), equal_numbers: None }
    }
    /// Narrows this to the values that another test of the same node accepts too. `None`: they are not one range.
    pub(super) fn intersect(&mut self, other: &Self) -> Option<()> {
        // One node has many words or tokens.
        let is_words =
            matches!(self.compared_as, ComparedAs::Word | ComparedAs::Stem(_) | ComparedAs::Token | ComparedAs::Id);
        let both = match (self.ranges.as_slice(), other.ranges.as_slice()) {
            _ if is_words || self.compared_as != other.compared_as || self.json != other.json => return None,
            ([ValueRange::Numbers(from, to)], [ValueRange::Numbers(low, high)]) => {
                let (from, to) = (from.max(*low), to.min(*high));
                (from <= to).then_some(ValueRange::Numbers(from, to))
            }
            ([ValueRange::Texts(from, to)], [ValueRange::Texts(low, high)]) => {
                let from = from.max(low);
                let to = to.iter().chain(high).min();
                to.is_none_or(|to| from.as_ref() <= Some(to)).then(|| ValueRange::Texts(from.clone(), to.cloned()))
            }
            _ => return None,
        };
        self.ranges = vec![both?];
        self.equal_numbers = self.equal_numbers.take().or_else(|| other.equal_numbers.clone());
        Some(())
    }
}

/// What a node must satisfy, all of it, to pass a test with one of these values. `None`: an index cannot tell, or the
/// test raises a type error that the query should report. `room_bytes` is what the ranges may still take.
pub(super) fn accepted(test: &Test, values: &[Sequence], room_bytes: &mut usize) -> Option<Vec<Accepted>> {
    let takes_one = matches!(test.relation, Relation::Value(_) | Relation::StartsWith);
    let count = values.iter().fold(0, |count: usize, value| count.saturating_add(value.len()));
    if count > CONDITION_VALUES_MAX || takes_one && values.iter().any(|value| value.len() > 1) {
        return None;
    }
    let op = match test.relation {
        Relation::Search | Relation::Selection => return words(test, values),
        Relation::Id => return listed_tokens(test, values, room_bytes),
        _ if test.conversion == Conversion::Tokens => return listed_tokens(test, values, room_bytes),
        Relation::General(op) | Relation::Value(op) => op,
        // The empty sequence is a prefix of every string.
        Relation::StartsWith if values.iter().any(Sequence::is_empty) => return None,
        Relation::StartsWith | Relation::Key => Op::Eq,
    };
    let mut compared_as = None;
    let mut ranges: Vec<ValueRange> = Vec::new();
    let mut json = json_matching(test);
    let mut equal_numbers = (op == Op::Eq).then(Vec::new);
    for item in values.iter().flat_map(Sequence::iter) {
        let mut atomized = Vec::new();
        item.atomize(&mut atomized).ok()?;
        // A JSON `null` equals nothing, but it is a prefix of every string.
        if atomized.len() != 1 && matches!(test.relation, Relation::StartsWith | Relation::Key) {
            return None;
        }
        for value in atomized {
            let (this, range, number) = range(test, op, &value)?;
            match (&mut equal_numbers, number) {
                (Some(numbers), Some(number)) => numbers.extend(Some(number).filter(|number| !number.is_nan())),
                _ => equal_numbers = None,
            }
            if *compared_as.get_or_insert(this) != this {
                return None;
            }
            let of_json_numbers = json_number_range(test, op, &value);
            json.by_canonical_number |= op == Op::Eq && of_json_numbers.is_some();
            for range in [Some(range.clone()), of_json_numbers.filter(|other| *other != range)].into_iter().flatten() {
                *room_bytes = room_bytes
                    .checked_sub(size_of::<ValueRange>() + 2 * value.as_text().map_or(0, |text| text.len()))?;
                add_range(&mut ranges, op, range);
            }
        }
    }
    Some(vec![Accepted { compared_as: compared_as.unwrap_or_default(), ranges, json, equal_numbers }])
}

fn json_matching(test: &Test) -> JsonMatching {
    JsonMatching { by_string_value: test.may_be_json && test.is_string_value, ..JsonMatching::default() }
}

/// Adds a range to those of one test. For a comparison of order, the widest one of each kind suffices.
fn add_range(ranges: &mut Vec<ValueRange>, op: Op, range: ValueRange) {
    if matches!(range, ValueRange::Numbers(from, to) if from.is_nan() || to.is_nan()) {
        return;
    }
    let widened = (op != Op::Eq).then(|| ranges.iter_mut().find_map(|known| Some((hull(known, &range)?, known))));
    match widened.flatten() {
        Some((both, known)) => *known = both,
        None => ranges.push(range),
    }
}

/// Where the JSON numbers are that pass a comparison with an untyped number. An equality stays a lookup of texts, which every
/// kind of index can answer.
fn json_number_range(test: &Test, op: Op, value: &Atomic) -> Option<ValueRange> {
    let compares_numbers = test.may_be_json
        && matches!(test.relation, Relation::General(_) | Relation::Value(_))
        && matches!((test.conversion, value), (Conversion::Node | Conversion::Untyped, Atomic::Untyped(_)));
    let number = compares_numbers.then(|| value.canonical_number())??;
    match op {
        Op::Eq => Some(ValueRange::Texts(Some(number.to_string()), Some(number.to_string()))),
        _ => typed_range(op, &json_number::value(&number)).map(|(_, range, _)| range),
    }
}

/// The tokens of which a node must have one: to be one of these IDs, or for some of its tokens to equal one of these values.
fn listed_tokens(test: &Test, values: &[Sequence], room_bytes: &mut usize) -> Option<Vec<Accepted>> {
    let compared_as = match test.relation {
        Relation::Id => ComparedAs::Id,
        Relation::General(Op::Eq) | Relation::Value(Op::Eq) | Relation::Key if test.by_codepoints => ComparedAs::Token,
        _ => return None,
    };
    let mut ranges = Vec::new();
    let mut accept = |token: &str| {
        *room_bytes = room_bytes.checked_sub(size_of::<ValueRange>() + 2 * token.len())?;
        ranges.push(ValueRange::Texts(Some(token.to_owned()), Some(token.to_owned())));
        (ranges.len() <= CONDITION_VALUES_MAX).then_some(())
    };
    for item in values.iter().flat_map(Sequence::iter) {
        let [value] = <[Atomic; 1]>::try_from(Sequence::One(item).atomize().ok()?).ok()?;
        let mut listed = tokens(value.as_text()?);
        match compared_as {
            ComparedAs::Id => listed.try_for_each(&mut accept)?,
            // An equal string has all tokens of the value. Without any, even a missing node may be equal.
            _ => accept(listed.max_by_key(|token| token.len())?)?,
        }
    }
    Some(vec![Accepted { compared_as, ranges, json: json_matching(test), equal_numbers: None }])
}

/// The smallest range that includes both.
fn hull(one: &ValueRange, other: &ValueRange) -> Option<ValueRange> {
    match (one, other) {
        (ValueRange::Numbers(from, to), ValueRange::Numbers(low, high)) => {
            Some(ValueRange::Numbers(from.min(*low), to.max(*high)))
        }
        (ValueRange::Texts(from, to), ValueRange::Texts(low, high)) => {
            let to = to.as_ref().zip(high.as_ref()).map(|(to, high)| to.max(high).clone());
            Some(ValueRange::Texts(from.min(low).clone(), to))
        }
        _ => None,
    }
}

/// What is compared, the values that may pass, and the one number that an index has for the nodes that are equal to the operand.
type Passing = (ComparedAs, ValueRange, Option<f64>);

/// The values `v` of a node for which `v op value` may hold.
fn range(test: &Test, op: Op, value: &Atomic) -> Option<Passing> {
    let is_general = matches!(test.relation, Relation::General(_));
    let is_comparison = matches!(test.relation, Relation::General(_) | Relation::Value(_));
    match (test.conversion, value) {
        (Conversion::Cast(target), Atomic::JsonNumber(text)) if is_comparison && target.is_numeric() => {
            typed_range(op, &json_number::value(text))
        }
        // The node is compared as a number if it is one, and otherwise as a text. A text that is equal has the same
        // number, but the two orders have nothing in common.
        (Conversion::Node | Conversion::Untyped, Atomic::JsonNumber(text)) if is_comparison => {
            typed_range(op, &json_number::value(text)).filter(|_| op == Op::Eq && test.by_codepoints)
        }
        (_, Atomic::JsonNumber(text)) => range(test, op, &Atomic::Untyped(text.clone())),
        (Conversion::Node | Conversion::Untyped | Conversion::Text, Atomic::JsonBoolean(_)) => {
            Some((ComparedAs::Untyped, text_range(test, op, &value.to_str())?, None))
        }
        // A general comparison converts an untyped operand to the type of the other one.
        (Conversion::Cast(target), Atomic::Untyped(_)) if is_general => {
            let target = if target.is_numeric() { AtomicType::Double } else { target };
            typed_range(op, &value.cast_as(target, &|_| None).ok()?)
        }
        (Conversion::Cast(_), _) if matches!(test.relation, Relation::Key | Relation::StartsWith) => None,
        (Conversion::Cast(target), _) => {
            let actual = value.type_of();
            let is_comparable = actual.derives_from(target) || actual.is_numeric() && target.is_numeric();
            typed_range(op, value).filter(|_| is_comparable)
        }
        (conversion, Atomic::Untyped(text) | Atomic::String(text, _)) => {
            let is_lowered = conversion == Conversion::LowerCase;
            let compared_as = if is_lowered { ComparedAs::LowerCase } else { ComparedAs::Untyped };
            Some((compared_as, text_range(test, op, text)?, None))
        }
        (Conversion::Node | Conversion::Untyped, _) if is_general => typed_range(op, value),
        _ => None,
    }
}

fn typed_range(op: Op, value: &Atomic) -> Option<Passing> {
    let (compared_as, low, high) = match (value, typed_number(value)) {
        (_, Some((ComparedAs::Boolean, number))) => (ComparedAs::Boolean, number, number),
        // One second more, because a double does not have every fraction.
        (_, Some((typed, number))) => (typed, number - 1.0, number + 1.0),
        // A decimal is rounded to a float before it is compared with one.
        (Atomic::Float(number), _) => (ComparedAs::Untyped, number.next_down().into(), number.next_up().into()),
        (Atomic::Integer(..) | Atomic::Decimal(_) | Atomic::Double(_), _) => {
            let number = value.to_double()?;
            (ComparedAs::Untyped, number.next_down(), number.next_up())
        }
        _ => return None,
    };
    let from = if matches!(op, Op::Lt | Op::Le) { f64::NEG_INFINITY } else { low };
    let to = if matches!(op, Op::Gt | Op::Ge) { f64::INFINITY } else { high };
    // Equal values round to the same double, but several doubles round to one float.
    let number = typed_number(value).map(|(_, number)| number).or_else(|| value.to_double());
    Some((compared_as, ValueRange::Numbers(from, to), number.filter(|_| !matches!(value, Atomic::Float(_)))))
}

fn text_range(test: &Test, op: Op, text: &str) -> Option<ValueRange> {
    let is_prefix = test.conversion == Conversion::Prefix || test.relation == Relation::StartsWith;
    // A missing node reads as the empty string here, and no index lists the documents that lack a node.
    let matches_missing = (test.has_default || is_prefix) && op.holds(Some("".cmp(text)));
    if matches_missing || !test.by_codepoints {
        return None;
    }
    let bound = || Some(text.to_owned());
    match op {
        Op::Gt | Op::Ge => Some(ValueRange::Texts(bound(), None)),
        Op::Eq if is_prefix => Some(ValueRange::Texts(bound(), after_prefix(text))),
        Op::Eq => Some(ValueRange::Texts(bound(), bound())),
        Op::Lt | Op::Le if !is_prefix => Some(ValueRange::Texts(None, bound())),
        Op::Lt | Op::Le | Op::Ne => None,
    }
}

/// The first text above all that begin with a prefix.
fn after_prefix(prefix: &str) -> Option<String> {
    let mut text = prefix.trim_end_matches(char::MAX).to_owned();
    let last = text.pop()?;
    text.push((last..=char::MAX).nth(1)?);
    Some(text)
}

/// The words that a node must contain for a full-text search to succeed.
fn words(test: &Test, values: &[Sequence]) -> Option<Vec<Accepted>> {
    let ([arguments], Conversion::Node | Conversion::Untyped | Conversion::Text) = (values, test.conversion) else {
        return None;
    };
    let Item::Function(Function::Array(arguments)) = arguments.single()? else { return None };
    let mut room_bytes = CONDITION_SEARCH_BYTES_MAX;
    let mut text = |item: Item| {
        let text = match &item {
            // In a selection, markup ends the words of a search term as it does those of a searched node.
            Item::Node(node) if test.relation == Relation::Selection => searched_text(node).into_owned(),
            other => other.string_value().ok()?.to_string(),
        };
        room_bytes = room_bytes.checked_sub(text.len() + 1)?;
        Some(text)
    };
    let mut texts: Vec<Vec<String>> =
        arguments.iter().map(|member| member.iter().map(&mut text).collect()).collect::<Option<_>>()?;
    let [search] = <[String; 1]>::try_from(texts.remove(0)).ok()?;
    let (selection, texts) = match test.relation {
        Relation::Selection => (parse_selection(&search).ok()?, texts),
        _ => plain::parse(&search).ok()?,
    };
    // An invalid search is an error that the query must raise.
    Search::new(&selection, &texts).ok()?;
    let only = |word: String| ValueRange::Texts(Some(word.clone()), Some(word));
    let accepted = |word: NeededWord| {
        let (compared_as, ranges) = match word {
            NeededWord::Word(word) => (ComparedAs::Word, vec![only(word)]),
            NeededWord::Stem(language, stems) => (ComparedAs::Stem(language), stems.into_iter().map(only).collect()),
            NeededWord::Prefix(prefix) => {
                let last = format!("{prefix}{}", char::MAX);
                (ComparedAs::Word, vec![ValueRange::Texts(Some(prefix), Some(last))])
            }
        };
        Accepted::new(compared_as, ranges)
    };
    Some(needed_words(&selection, &texts).into_iter().take(CONDITIONS_MAX).map(accepted).collect())
}
