//! Finds the documents that may satisfy a condition: first the entries of each dictionary, then the rows with their codes.

use crate::long_values::{order, summary_of};
use crate::paths::ROOT;
use crate::segment::{NamedRows, Segment};
use crate::values::{UNKNOWN, ValueKind, Values};
use fixedbitset::FixedBitSet;
use phoenixmldb_xdm::ValueRange;
use phoenixmldb_xdm::atomic::json_number;
use phoenixmldb_xdm::json::ITEM;
use phoenixmldb_xdm::names::XML_NAMESPACE;
use phoenixmldb_xquery::distribute::index_predicates::Condition;
use phoenixmldb_xquery::distribute::typed_values::{ComparedAs, number_of, tokens};
use std::cmp::Ordering;
use std::ops::RangeInclusive;

/// A condition, prepared for any number of segments.
pub struct ColumnCondition<'a> {
    pub condition: &'a Condition,
    /// Disjoint and ascending, so that thousands cost a binary search.
    numbers: Vec<RangeInclusive<f64>>,
    /// The single texts or tokens, sorted for the same reason.
    listed: Vec<&'a str>,
    /// Those of the long ones among them, sorted.
    summaries: Vec<String>,
    /// The other ranges of texts.
    ranges: Vec<&'a ValueRange>,
}

impl<'a> ColumnCondition<'a> {
    /// `None` if columns cannot check it.
    #[must_use]
    pub fn new(condition: &'a Condition) -> Option<Self> {
        let mut numbers = Vec::new();
        let mut listed = Vec::new();
        let mut ranges = Vec::new();
        for range in &condition.values {
            match (range, condition.compared_as) {
                (ValueRange::Numbers(from, to), kind) if !kind.is_searched() => numbers.push(*from..=*to),
                (
                    ValueRange::Texts(Some(from), Some(to)),
                    ComparedAs::Token | ComparedAs::Id | ComparedAs::Untyped | ComparedAs::LowerCase,
                ) if from == to => listed.push(from.as_str()),
                (ValueRange::Texts(..), ComparedAs::Untyped | ComparedAs::LowerCase) => ranges.push(range),
                _ => return None,
            }
        }
        listed.sort_unstable();
        let mut summaries: Vec<String> = listed.iter().copied().filter_map(summary_of).collect();
        summaries.sort_unstable();
        numbers.sort_by(|one, other| one.start().total_cmp(other.start()));
        numbers.dedup_by(|next, before| {
            let overlaps = next.start() <= before.end();
            if overlaps {
                *before = *before.start()..=before.end().max(*next.end());
            }
            overlaps
        });
        (!condition.is_metadata).then_some(Self { condition, numbers, listed, summaries, ranges })
    }

    /// The rows of a path that the condition may be about. `None` if their names cannot be read.
    fn rows<'s>(&self, segment: &'s Segment<'_>, path: u32) -> Option<NamedRows<'s>> {
        let Condition { name, any_namespace, is_attribute, parents, compared_as, .. } = self.condition;
        let own = segment.path(path);
        if *compared_as == ComparedAs::Id {
            let may_be_id = own.is_attribute && own.name.uri == XML_NAMESPACE;
            return if may_be_id { segment.rows_named(path, "id") } else { Some(NamedRows::None) };
        }
        let mut ancestors = segment.paths.upwards(path).skip(1).map(|path| segment.path(path));
        let is_about = own.is_attribute == *is_attribute
            && (own.name.local == name.local || own.is_wildcard())
            && (*any_namespace || own.name.uri == name.uri)
            && parents.iter().all(|parent| ancestors.next().is_some_and(|above| above.may_be_named(parent)));
        if is_about { segment.rows_named(path, &name.local) } else { Some(NamedRows::None) }
    }

    /// Whether a long value may satisfy the condition.
    fn accepts_summary(&self, summary: &str) -> bool {
        let may_be_within = |range: &&ValueRange| {
            let ValueRange::Texts(from, to) = range else { return true };
            let order_to = |bound: &Option<String>| order(summary, bound.as_deref()?);
            order_to(from) != Some(Ordering::Less) && order_to(to) != Some(Ordering::Greater)
        };
        self.condition.compared_as != ComparedAs::Untyped
            || self.condition.is_text_node
            || !self.numbers.is_empty()
            || self.summaries.binary_search_by(|listed| listed.as_str().cmp(summary)).is_ok()
            || self.ranges.iter().any(may_be_within)
    }

    fn accepts_text(&self, text: &str) -> bool {
        let is_within = |range: &&ValueRange| {
            let ValueRange::Texts(from, to) = range else { return true };
            from.as_deref().is_none_or(|from| from <= text) && to.as_deref().is_none_or(|to| text <= to)
        };
        self.listed.binary_search(&text).is_ok() || self.ranges.iter().any(is_within)
    }

    /// Comparing a value that is not a number is an error, which the query has to raise.
    #[inline]
    fn accepts_number(&self, number: f64) -> bool {
        let range = self.numbers.get(self.numbers.partition_point(|range| *range.end() < number));
        number.is_nan() || range.is_some_and(|range| *range.start() <= number)
    }

    /// For each code, whether a row with it may satisfy the condition.
    fn codes(&self, values: &Values) -> Vec<bool> {
        let Condition { compared_as, is_text_node, json, .. } = *self.condition;
        let dictionary = &values.dictionary;
        let mut codes = vec![false; dictionary.len() as usize + 1];
        codes[UNKNOWN as usize] = values.has_unknown;
        let entries = &mut codes[1..];
        if compared_as == ComparedAs::Untyped {
            if !self.numbers.is_empty() {
                entries
                    .iter_mut()
                    .zip(values.numbers())
                    .for_each(|(entry, number)| *entry = self.accepts_number(*number));
            }
            if self.listed.len() > entries.len() {
                (0..)
                    .zip(&mut *entries)
                    .for_each(|(at, entry)| *entry |= self.listed.binary_search(&dictionary.text(at)).is_ok());
            } else {
                for wanted in &self.listed {
                    let from = dictionary.partition_point(|text| text < *wanted)..dictionary.len();
                    from.take_while(|at| dictionary.text(*at) == *wanted).for_each(|at| entries[at as usize] = true);
                }
            }
            for range in &self.ranges {
                let ValueRange::Texts(from, to) = range else { continue };
                let start = dictionary.partition_point(|text| from.as_deref().is_some_and(|from| text < from));
                let end = dictionary.partition_point(|text| to.as_deref().is_none_or(|to| text <= to));
                entries[start as usize..end.max(start) as usize].fill(true);
            }
        } else {
            for (entry, text) in entries.iter_mut().zip((0..).map(|entry| dictionary.text(entry))) {
                *entry = match compared_as {
                    ComparedAs::Token | ComparedAs::Id => {
                        tokens(text).any(|token| self.listed.binary_search(&token).is_ok())
                    }
                    ComparedAs::LowerCase => self.accepts_text(&text.to_lowercase()),
                    _ => self.accepts_number(number_of(text, compared_as).unwrap_or(f64::NAN)),
                };
            }
        }
        if is_text_node {
            entries.iter_mut().zip(&dictionary.kinds).for_each(|(entry, kind)| *entry |= *kind == ValueKind::Mixed);
        }
        for ((at, entry), kind) in (0..).zip(entries).zip(&dictionary.kinds) {
            match kind {
                ValueKind::Long => *entry = self.accepts_summary(dictionary.text(at)),
                // An alternative may ask only for the node, which an empty array is too.
                ValueKind::JsonArray => {
                    *entry = json.by_string_value || self.ranges.contains(&&ValueRange::Texts(None, None))
                }
                ValueKind::JsonNumber if json.by_canonical_number && json_number::is_respelled(dictionary.text(at)) => {
                    let canonical = json_number::canonical(&dictionary.text(at).into());
                    *entry |= self.listed.binary_search(&canonical.as_str()).is_ok();
                }
                ValueKind::Text
                | ValueKind::Mixed
                | ValueKind::JsonNumber
                | ValueKind::JsonBoolean
                | ValueKind::JsonNull => {}
            }
        }
        codes
    }

    /// Whether the Bloom filter of a path shows that none of its rows satisfies the condition.
    fn is_ruled_out(&self, segment: &Segment<'_>, path: u32) -> bool {
        // An equality also accepts the two neighbors of its number.
        let members = |range: &RangeInclusive<f64>| [*range.start(), range.start().next_up(), *range.end()];
        let is_lookup = self.condition.compared_as == ComparedAs::Untyped
            && self.ranges.is_empty()
            && self.numbers.iter().all(|range| range.start().next_up() >= range.end().next_down());
        is_lookup
            && segment.filter(path).is_some_and(|filter| {
                !self.listed.iter().any(|text| filter.may_have_text(text))
                    && !self.numbers.iter().flat_map(members).any(|number| filter.may_have_number(number))
            })
    }

    /// The documents that may satisfy the condition; `None` if the segment cannot tell.
    #[must_use]
    pub fn documents(&self, segment: &Segment<'_>) -> Option<FixedBitSet> {
        let takes_any = self.condition.values == [ValueRange::Texts(None, None)];
        let mut found = segment.irregular().clone();
        if self.condition.compared_as == ComparedAs::Id {
            found.union_with(&segment.paths.declaring_ids);
        }
        // The paths that the condition is about, and those of the items of their JSON arrays. Parents precede their children.
        let mut is_compared = vec![false; segment.paths.all.len()];
        let has_arrays = !segment.paths.json.is_clear();
        for path in 1..segment.paths.all.len() as u32 {
            let own = segment.path(path);
            let mut rows = self.rows(segment, path)?;
            if has_arrays && is_compared[own.parent as usize] && !own.is_attribute {
                rows = match (rows, segment.rows_named(path, ITEM)?) {
                    (only, NamedRows::None) | (NamedRows::None, only) => only,
                    _ => NamedRows::All,
                };
            }
            is_compared[path as usize] = !matches!(rows, NamedRows::None);
            if matches!(rows, NamedRows::None) || self.is_ruled_out(segment, path) {
                continue;
            }
            let route = segment.route(ROOT, path)?;
            let mut add = |row: u32| {
                if rows.contains(row) {
                    found.insert(route.up(row) as usize);
                }
            };
            let Some(values) = (!takes_any).then(|| segment.values(path)).flatten() else {
                (0..segment.path(path).rows).for_each(add);
                continue;
            };
            let accepted = self.codes(values);
            if accepted.iter().fold(false, |any, code| any | code) {
                (0..).zip(&values.codes).filter(|(_, code)| accepted[**code as usize]).for_each(|(row, _)| add(row));
            }
        }
        Some(found)
    }
}
