//! The matches of a selection with their positions, and the filters on them (Full Text 3.0, §4.2).
//!
//! A match has the spans that it includes, and the negations that still reject it. A positional filter drops matches
//! whose spans do not fit, and narrows each negation to the occurrences that do.

use super::phrase::COMPARISONS_PER_STEP;
use super::selection::{Bounds, Place};
use super::text::Span;
use phoenixmldb_xdm::QueryBudget;
use phoenixmldb_xdm::error::Result;
use std::ops::RangeInclusive;
use std::rc::Rc;

#[derive(Clone, Default, Debug)]
pub(super) struct Match {
    /// In the order of the selection.
    pub(super) spans: Vec<Span>,
    negations: Vec<Negation>,
}

/// More occurrences than a selection allows.
#[derive(Clone, Debug)]
struct Negation {
    occurrences: Rc<Occurrences>,
    /// Zero for `ftnot`, and the upper bound for `occurs`.
    allowed: usize,
    /// How many spans of the match precede it in the selection.
    position: usize,
}

/// Matches that can be looked up by position.
#[derive(Debug)]
struct Occurrences {
    /// Ordered by their start.
    all: Vec<Match>,
    /// The largest distance from the start of one to its end.
    extent_max: usize,
}

impl Occurrences {
    fn new(mut all: Vec<Match>) -> Self {
        all.sort_by_cached_key(Match::start);
        let extent_max = all.iter().filter_map(Match::extent).map(|(first, last)| last - first).max().unwrap_or(0);
        Self { all, extent_max }
    }

    /// Those that start in a range, and those without a position.
    fn starting_in(&self, range: RangeInclusive<usize>) -> impl Iterator<Item = &Match> {
        let (empty, placed) = self.all.split_at(self.all.partition_point(|one| one.spans.is_empty()));
        let from = placed.partition_point(|one| one.start() < Some(*range.start()));
        let to = placed.partition_point(|one| one.start() <= Some(*range.end()));
        empty.iter().chain(placed.get(from..to).unwrap_or_default())
    }
}

impl Match {
    pub(super) fn at(span: Span, budget: &QueryBudget) -> Result<Self> {
        Self { spans: vec![span], negations: Vec::new() }.held(budget)
    }

    /// The match that requires at most `allowed` of these occurrences.
    pub(super) fn excluding(occurrences: Vec<Self>, allowed: usize) -> Self {
        let is_violated = occurrences.len() > allowed;
        let negation =
            is_violated.then(|| Negation { occurrences: Rc::new(Occurrences::new(occurrences)), allowed, position: 0 });
        Self { spans: Vec::new(), negations: Vec::from_iter(negation) }
    }

    /// Whether no negation rejects it.
    pub(super) fn holds(&self) -> bool {
        self.negations.is_empty()
    }

    /// From its first to its last word. `None` if it only negates.
    fn extent(&self) -> Option<Span> {
        self.spans.iter().copied().reduce(|(first, last), other| (first.min(other.0), last.max(other.1)))
    }

    fn start(&self) -> Option<usize> {
        self.extent().map(|(first, _)| first)
    }

    /// Charges it to the query: combinations can outnumber the words by far.
    fn held(self, budget: &QueryBudget) -> Result<Self> {
        // The list of matches may have twice the capacity that it needs.
        let bytes = 2 * size_of::<Self>() + size_of_val(&*self.spans) + size_of_val(&*self.negations);
        budget.hold(bytes as u64)?;
        budget.charge(1)?;
        Ok(self)
    }

    pub(super) fn and(&self, other: &Self, budget: &QueryBudget) -> Result<Self> {
        let shifted =
            |negation: &Negation| Negation { position: negation.position + self.spans.len(), ..negation.clone() };
        let negations = self.negations.iter().cloned().chain(other.negations.iter().map(shifted)).collect();
        Self { spans: [self.spans.as_slice(), other.spans.as_slice()].concat(), negations }.held(budget)
    }
}

/// Every combination of one match of each part, as far as they start within `extent_max` words of each other.
pub(super) fn combined(parts: Vec<Vec<Match>>, extent_max: usize, budget: &QueryBudget) -> Result<Vec<Match>> {
    if parts.is_empty() {
        return Ok(Vec::new());
    }
    let mut all = vec![Match::default()];
    for part in parts {
        let part = Occurrences::new(part);
        let mut longer = Vec::new();
        for begun in &all {
            let near = begun.extent().map_or(0..=usize::MAX, |(first, last)| {
                (last + 1).saturating_sub(extent_max)..=first.saturating_add(extent_max).saturating_sub(1)
            });
            for next in part.starting_in(near) {
                longer.push(begun.and(next, budget)?);
            }
        }
        all = longer;
    }
    Ok(all)
}

/// Every choice of `count` different matches that start within `extent_max` words of each other.
pub(super) fn chosen(matches: &[Match], count: usize, extent_max: usize, budget: &QueryBudget) -> Result<Vec<Match>> {
    if count > matches.len() {
        return Ok(Vec::new());
    }
    let mut sorted: Vec<&Match> = matches.iter().collect();
    sorted.sort_by_cached_key(|one| one.start());
    // Each with the index from which it can be continued.
    let mut all = vec![(Match::default(), 0)];
    for remaining in (0..count).rev() {
        let mut longer = Vec::new();
        for (begun, from) in &all {
            let end = begun.start().map_or(usize::MAX, |first| first.saturating_add(extent_max));
            let candidates = sorted[..sorted.len() - remaining].iter().enumerate().skip(*from);
            for (at, next) in candidates.take_while(|(_, next)| next.start() < Some(end)) {
                longer.push((begun.and(next, budget)?, at + 1));
            }
        }
        all = longer;
    }
    Ok(all.into_iter().map(|(one, _)| one).collect())
}

/// The matches whose words are not all part of one of the `others`.
pub(super) fn not_in(matches: Vec<Match>, others: Vec<Match>, budget: &QueryBudget) -> Result<Vec<Match>> {
    let others = Occurrences::new(others);
    let mut kept = Vec::new();
    for one in matches {
        let (first, last) = one.extent().unwrap_or_default();
        let mut is_covered = false;
        for other in others.starting_in(last.saturating_sub(others.extent_max)..=first) {
            budget.charge(1)?;
            if one.spans.iter().all(|(first, last)| (*first..=*last).all(|word| covers(&other.spans, word))) {
                is_covered = true;
                break;
            }
        }
        if !is_covered {
            kept.push(one);
        }
    }
    Ok(kept)
}

fn covers(spans: &[Span], word: usize) -> bool {
    spans.iter().any(|(first, last)| (*first..=*last).contains(&word))
}

/// Whether the number of words between two spans is within bounds. It is negative if they overlap.
fn is_at_distance(one: Span, other: Span, bounds: Bounds) -> bool {
    let between = one.max(other).0.checked_sub(one.min(other).1 + 1);
    between.map_or(bounds.min.is_none(), |between| bounds.contains(between))
}

/// Applies one positional filter to the matches in a text.
pub(super) struct Filter<'a> {
    pub(super) place: Place,
    pub(super) word_count: usize,
    /// No further filter can lift a negation, so rejected matches need not be kept.
    pub(super) is_last: bool,
    pub(super) budget: &'a QueryBudget,
}

impl Filter<'_> {
    pub(super) fn apply(&self, matches: Vec<Match>) -> Result<Vec<Match>> {
        let mut kept = Vec::new();
        for one in matches.into_iter().filter(|one| self.fits(&one.spans)) {
            let Some((first, last)) = one.extent().filter(|_| !one.holds()) else {
                kept.push(one);
                continue;
            };
            match self.place {
                Place::AtStart | Place::AtEnd | Place::EntireContent => kept.push(one),
                Place::Ordered => {
                    let is_in_order = |position: usize, (start, _): Span| {
                        let (before, after) = one.spans.split_at(position);
                        before.last().is_none_or(|span| span.0 <= start)
                            && after.first().is_none_or(|span| start <= span.0)
                    };
                    let near = |negation: &Negation| {
                        let (before, after) = one.spans.split_at(negation.position);
                        before.last().map_or(0, |span| span.0)..=after.first().map_or(usize::MAX, |span| span.0)
                    };
                    kept.extend(self.narrowed(&one, near, is_in_order)?);
                }
                Place::Distance(bounds) => {
                    let near = |negation: &Negation| {
                        let reach = bounds.max.saturating_add(1);
                        first.saturating_sub(reach).saturating_sub(negation.occurrences.extent_max)
                            ..=last.saturating_add(reach)
                    };
                    let is_near = |_: usize, span: Span| one.spans.iter().any(|own| is_at_distance(*own, span, bounds));
                    kept.extend(self.narrowed(&one, near, is_near)?);
                }
                Place::Window(size) => kept.extend(self.in_windows(&one, (first, last), size)?),
            }
        }
        Ok(kept)
    }

    /// A match as seen through the windows around it: the leftmost, and each that has just passed a negated occurrence.
    fn in_windows(&self, one: &Match, (first, last): Span, size: usize) -> Result<Vec<Match>> {
        let leftmost = (last + 1).saturating_sub(size);
        let passed = one.negations.iter().flat_map(|negation| negation.occurrences.starting_in(leftmost..=first));
        let later = passed.filter_map(Match::start).filter(|start| *start < first);
        let mut found = Vec::new();
        for end in std::iter::once(last).chain(later.map(|start| start.saturating_add(size))) {
            let start = end.checked_sub(size).map_or(0, |before| before + 1);
            match self.narrowed(one, |_| start..=end, |_, span| start <= span.0 && span.1 <= end)? {
                Some(narrowed) if narrowed.holds() => return Ok(vec![narrowed]),
                narrowed => found.extend(narrowed),
            }
        }
        Ok(found)
    }

    /// Keeps the negated occurrences of which all spans count, given the position of the negation. They start in `near`.
    fn narrowed(
        &self,
        one: &Match,
        near: impl Fn(&Negation) -> RangeInclusive<usize>,
        counts: impl Fn(usize, Span) -> bool,
    ) -> Result<Option<Match>> {
        let mut negations = Vec::new();
        for negation in &one.negations {
            let mut left = Vec::new();
            for (compared, occurrence) in negation.occurrences.starting_in(near(negation)).enumerate() {
                if compared.is_multiple_of(COMPARISONS_PER_STEP) {
                    self.budget.charge(1)?;
                }
                if occurrence.spans.iter().all(|span| counts(negation.position, *span)) {
                    left.push(occurrence);
                    if self.is_last && left.len() > negation.allowed {
                        return Ok(None);
                    }
                }
            }
            if left.len() > negation.allowed {
                let left = left.into_iter().map(|one| one.clone().held(self.budget)).collect::<Result<_>>()?;
                negations.push(Negation { occurrences: Rc::new(Occurrences::new(left)), ..*negation });
            }
        }
        Match { spans: one.spans.clone(), negations }.held(self.budget).map(Some)
    }

    fn fits(&self, spans: &[Span]) -> bool {
        let mut sorted = spans.to_vec();
        sorted.sort_unstable();
        let (Some((first, _)), Some(last)) = (sorted.first(), sorted.iter().map(|(_, last)| *last).max()) else {
            return true;
        };
        match self.place {
            Place::Ordered => spans.is_sorted_by_key(|span| span.0),
            Place::Window(size) => last - first < size,
            Place::Distance(bounds) => sorted.windows(2).all(|pair| is_at_distance(pair[0], pair[1], bounds)),
            Place::AtStart => *first == 0,
            Place::AtEnd => last + 1 == self.word_count,
            Place::EntireContent => (0..self.word_count).all(|word| covers(spans, word)),
        }
    }
}
