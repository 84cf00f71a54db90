//! An inverted index in memory: where each term occurs in a list of texts.
//!
//! The words of all texts are numbered consecutively, so an occurrence takes four bytes, and the text that it belongs to
//! follows from its number.

use super::markup::searched_text;
use super::words::{Form, words};
use hashbrown::HashMap;
use phoenixmldb_xdm::Node;
use std::borrow::Cow;
use std::collections::BTreeSet;
use std::sync::Arc;

/// Words in a row. Each has the terms of which the text needs one, or is `None` if any word will do.
pub(super) type TermPhrase = Vec<Option<Vec<String>>>;

/// Which phrases a text has to contain.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(super) enum Formula {
    /// An index into the phrases.
    Phrase(usize),
    All(Vec<Self>),
    Any(Vec<Self>),
    Not(Box<Self>),
}

impl Formula {
    fn holds(&self, counts: &[usize]) -> bool {
        match self {
            Self::Phrase(phrase) => counts[*phrase] > 0,
            Self::All(parts) => parts.iter().all(|part| part.holds(counts)),
            Self::Any(parts) => parts.iter().any(|part| part.holds(counts)),
            Self::Not(inside) => !inside.holds(counts),
        }
    }

    /// Adds the phrases that count for a score: those that are not negated.
    fn add_scored(&self, scored: &mut Vec<usize>) {
        match self {
            Self::Phrase(phrase) => scored.push(*phrase),
            Self::All(parts) | Self::Any(parts) => parts.iter().for_each(|part| part.add_scored(scored)),
            Self::Not(_) => {}
        }
    }
}

/// A search that positions can answer: a Boolean combination of phrases whose words are all in one form.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct WordQuery {
    form: Form,
    phrases: Vec<TermPhrase>,
    formula: Formula,
    scored: Vec<usize>,
}

impl WordQuery {
    /// Roughly the memory that it refers to.
    #[must_use]
    pub fn heap_bytes(&self) -> usize {
        let terms = self.phrases.iter().flatten().flatten().flatten();
        terms.map(|term| size_of::<(Formula, TermPhrase, Vec<String>, String)>() + term.len()).sum()
    }

    /// `None`: a text without any of the phrases matches, and positions do not list those.
    pub(super) fn new(form: Form, phrases: Vec<TermPhrase>, formula: Formula) -> Option<Self> {
        let mut scored = Vec::new();
        formula.add_scored(&mut scored);
        let matches_without_phrases = formula.holds(&vec![0; phrases.len()]);
        (!matches_without_phrases).then_some(Self { form, phrases, formula, scored })
    }

    #[must_use]
    pub const fn form(&self) -> Form {
        self.form
    }

    /// The terms of all phrases, sorted.
    #[must_use]
    pub fn terms(&self) -> BTreeSet<&str> {
        self.phrases.iter().flatten().flatten().flatten().map(String::as_str).collect()
    }

    #[must_use]
    pub fn scored_phrases(&self) -> usize {
        self.scored.len()
    }
}

/// A text that contains some phrase of a query.
pub struct Candidate<'a> {
    /// Texts are numbered in the order in which they were added.
    pub text: usize,
    /// How often it contains each scored phrase, as [`Search::count`](super::Search::count) reports it.
    pub counts: &'a [usize],
    pub is_match: bool,
}

/// Memory of a term in the builder, besides its text and its positions, in bytes: a table entry and two allocations.
const BUILDER_TERM_BYTES: usize = 80;

pub struct PositionsBuilder {
    form: Form,
    terms: HashMap<String, Vec<u32>>,
    starts: Vec<u32>,
    bytes: usize,
}

impl PositionsBuilder {
    #[must_use]
    pub fn new(form: Form) -> Self {
        Self { form, terms: HashMap::new(), starts: vec![0], bytes: 0 }
    }

    /// Adds the text of a node. Returns false, and must not be finished, if all texts take more than `bytes_max`.
    pub fn add(&mut self, node: &Node, bytes_max: usize) -> bool {
        // Every word takes at least four bytes, so this keeps the numbers of the words in range.
        let bytes_max = bytes_max.min(u32::MAX as usize);
        let text = searched_text(node);
        let mut position = self.starts.last().copied().unwrap_or(0);
        for word in words(&text) {
            for term in self.form.terms(word) {
                self.bytes += size_of::<u32>();
                if let Some(positions) = self.terms.get_mut(&*term) {
                    positions.push(position);
                } else {
                    self.bytes += BUILDER_TERM_BYTES + term.len();
                    self.terms.insert(term.into_owned(), vec![position]);
                }
            }
            if self.bytes > bytes_max {
                return false;
            }
            position += 1;
        }
        self.starts.push(position);
        self.bytes += size_of::<u32>();
        self.bytes <= bytes_max
    }

    #[must_use]
    pub fn finish(self) -> Positions {
        let mut sorted: Vec<(String, Vec<u32>)> = self.terms.into_iter().collect();
        sorted.sort_unstable_by(|one, other| one.0.cmp(&other.0));
        Positions::new(sorted, self.starts.into())
    }
}

/// A range that takes half the memory of a `Range<usize>`. The builder's limit keeps it within 32 bits.
#[derive(Clone, Copy)]
struct Extent {
    start: u32,
    end: u32,
}

impl Extent {
    const fn of(start: usize, length: usize) -> Self {
        Self { start: start as u32, end: (start + length) as u32 }
    }

    const fn range(self) -> std::ops::Range<usize> {
        self.start as usize..self.end as usize
    }
}

struct Term {
    spelling: Extent,
    positions: Extent,
}

/// As [`slice::partition_point`], in time that grows with the result instead of the length.
pub fn gallop<T>(sorted: &[T], is_before: impl Fn(&T) -> bool) -> usize {
    let mut end = 1;
    while end < sorted.len() && is_before(&sorted[end - 1]) {
        end *= 2;
    }
    end / 2 + sorted[end / 2..end.min(sorted.len())].partition_point(is_before)
}

/// How often a text contains a phrase.
struct Occurrences {
    text: usize,
    count: usize,
}

pub struct Positions {
    spellings: String,
    /// Sorted by their spelling.
    terms: Vec<Term>,
    /// Ascending for each term.
    positions: Vec<u32>,
    /// The number of the first word of each text, and the number of all words.
    starts: Arc<[u32]>,
}

impl Positions {
    /// `sorted` has each term with the ascending numbers of its words, which are below the last of `starts`. It needs only
    /// the terms that will be searched.
    #[must_use]
    pub fn new(sorted: Vec<(String, Vec<u32>)>, starts: Arc<[u32]>) -> Self {
        let mut found = Self {
            spellings: String::with_capacity(sorted.iter().map(|(term, _)| term.len()).sum()),
            terms: Vec::with_capacity(sorted.len()),
            positions: Vec::with_capacity(sorted.iter().map(|(_, positions)| positions.len()).sum()),
            starts,
        };
        for (term, positions) in sorted {
            let spelling = Extent::of(found.spellings.len(), term.len());
            found.terms.push(Term { spelling, positions: Extent::of(found.positions.len(), positions.len()) });
            found.spellings.push_str(&term);
            found.positions.extend(positions);
        }
        found
    }

    #[must_use]
    pub fn bytes(&self) -> usize {
        let numbers = self.positions.capacity() + self.starts.len();
        self.spellings.capacity() + self.terms.capacity() * size_of::<Term>() + numbers * size_of::<u32>()
    }

    /// The number of words in a text.
    #[must_use]
    pub fn length(&self, text: usize) -> usize {
        (self.starts[text + 1] - self.starts[text]) as usize
    }

    fn of_term(&self, term: &str) -> &[u32] {
        match self.terms.binary_search_by(|known| self.spellings[known.spelling.range()].cmp(term)) {
            Ok(at) => &self.positions[self.terms[at].positions.range()],
            Err(_) => &[],
        }
    }

    fn of_word(&self, terms: &[String]) -> Cow<'_, [u32]> {
        if let [term] = terms {
            return Cow::Borrowed(self.of_term(term));
        }
        let mut all: Vec<u32> = terms.iter().flat_map(|term| self.of_term(term)).copied().collect();
        all.sort_unstable();
        all.dedup();
        Cow::Owned(all)
    }

    /// Starts from the rarest word of the phrase, and looks for the others beside it.
    fn of_phrase(&self, phrase: &TermPhrase) -> Vec<Occurrences> {
        let known = (0_u32..).zip(phrase).filter_map(|(offset, terms)| Some((offset, self.of_word(terms.as_deref()?))));
        let mut known: Vec<(u32, Cow<'_, [u32]>)> = known.collect();
        known.sort_by_key(|(_, positions)| positions.len());
        let Some(((offset, rarest), others)) = known.split_first() else { return Vec::new() };
        let mut found: Vec<Occurrences> = Vec::new();
        let mut text = 0;
        for first in rarest.iter().filter_map(|position| position.checked_sub(*offset)) {
            if !others.iter().all(|(offset, positions)| positions.binary_search(&(first + offset)).is_ok()) {
                continue;
            }
            if first >= self.starts[text + 1] {
                text += gallop(&self.starts[text..], |start| *start <= first) - 1;
            }
            if first as usize + phrase.len() > self.starts[text + 1] as usize {
                continue;
            }
            match found.last_mut() {
                Some(last) if last.text == text => last.count += 1,
                _ => found.push(Occurrences { text, count: 1 }),
            }
        }
        found
    }

    /// Visits the texts that contain any phrase of a query, in order. The query has to be in the form of the positions.
    pub fn each_candidate(&self, query: &WordQuery, visit: &mut dyn FnMut(Candidate<'_>)) {
        let lists: Vec<Vec<Occurrences>> = query.phrases.iter().map(|phrase| self.of_phrase(phrase)).collect();
        let mut rests: Vec<&[Occurrences]> = lists.iter().map(Vec::as_slice).collect();
        let mut counts = vec![0; rests.len()];
        let mut scored = Vec::new();
        while let Some(text) = rests.iter().filter_map(|rest| Some(rest.first()?.text)).min() {
            for (count, rest) in counts.iter_mut().zip(&mut rests) {
                let remaining = *rest;
                *count = 0;
                if let Some((first, later)) = remaining.split_first()
                    && first.text == text
                {
                    *count = first.count;
                    *rest = later;
                }
            }
            scored.clear();
            scored.extend(query.scored.iter().map(|phrase| counts[*phrase]));
            visit(Candidate { text, counts: &scored, is_match: query.formula.holds(&counts) });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fulltext::Search;
    use crate::syntax::parse_selection;
    use phoenixmldb_xdm::{ParseOptions, QueryBudget, parse_xml};

    const WORDS: &str = "((a|the|run|Runs|running|café|cafés|cafe) ){0,6}";

    fn search(selection: &str, texts: &[String]) -> Search {
        let values: Vec<Vec<String>> = texts.iter().map(|text| vec![text.clone()]).collect();
        Search::new(&parse_selection(selection).unwrap(), &values).unwrap()
    }

    fn node(text: &str) -> Node {
        Node::root_of(&parse_xml(format!("<p>{text}</p>").as_bytes(), &ParseOptions::default()).unwrap())
    }

    #[test]
    fn searches_that_need_the_texts_have_no_word_query() {
        let texts = ["a.*".to_owned(), "b".to_owned()];
        assert!(search("{0} ftand ftnot {1}", &texts).word_query().is_some());
        for selection in [
            "ftnot {0}",
            "{0} ftor ftnot {1}",
            "{0} using wildcards",
            "{0} using case sensitive",
            "{0} ftand {1} ordered",
            "{0} ftand {1} using stemming",
        ] {
            assert!(search(selection, &texts).word_query().is_none(), "{selection}");
        }
    }

    #[test]
    fn a_builder_stops_at_its_limit() {
        let text = node(&"word ".repeat(1_000));
        assert!(PositionsBuilder::new(Form::default()).add(&text, 5_000));
        assert!(!PositionsBuilder::new(Form::default()).add(&text, 3_000));
    }

    proptest::proptest! {
        #[test]
        fn positions_find_and_count_what_a_search_of_the_texts_does(
            texts in proptest::collection::vec(WORDS, 0..8),
            wanted in proptest::collection::vec("((a|the) )?(run|runs|cafés|cafe)( (a|the|run|café)){0,2}", 2),
            selection in proptest::sample::select(vec![
                "{0}",
                "{0} all words",
                "{0} any word ftand ftnot {1}",
                "{0} ftor {1}",
                "({0} ftand {1}) using stemming",
                "{0} using stop words default",
            ]),
        ) {
            let search = search(selection, &wanted);
            let query = search.word_query().unwrap();
            let mut builder = PositionsBuilder::new(query.form());
            assert!(texts.iter().all(|text| builder.add(&node(text), usize::MAX)));
            let positions = builder.finish();
            let mut found = vec![(false, vec![0; query.scored_phrases()]); texts.len()];
            positions.each_candidate(&query, &mut |one| found[one.text] = (one.is_match, one.counts.to_vec()));
            let budget = QueryBudget::default();
            for (number, text) in texts.iter().enumerate() {
                let (counts, length) = search.count(text, &budget).unwrap();
                assert_eq!(found[number], (search.finds(text, &budget).unwrap(), counts), "{text}");
                assert_eq!(positions.length(number), length);
            }
        }
    }
}
