//! Evaluates a selection over a text.

use super::selection::{MatchOptions, Place, Selection, Which, split};
use super::wildcard::Wildcard;
use super::words::{Form, words};
use crate::stack::deeper;
use phoenixmldb_xdm::error::Result;
use phoenixmldb_xdm::{QueryBudget, Str};

/// A selection with its texts, ready to search.
#[derive(Debug)]
pub struct Search(Part);

/// What stands for a search among those that a query keeps: its text, and the texts that it is given.
pub type SearchKey = (Str, Vec<Vec<String>>);

/// A word that is looked for.
#[derive(Debug)]
enum Wanted {
    /// In the form of its phrase.
    Word(String),
    Like(Wildcard),
    /// Stands for a word that was left out.
    Anything,
}

/// Words in a row, all compared in one form.
#[derive(Debug)]
struct Phrase {
    form: Form,
    words: Vec<Wanted>,
}

#[derive(Debug)]
enum Part {
    /// One of these, or all of them.
    Phrases(Vec<Phrase>, bool),
    And(Vec<Part>),
    Or(Vec<Part>),
    Not(Box<Part>),
    Placed(Box<Part>, Vec<Place>),
}

/// The places of the first and the last word of something that was found.
type Span = (usize, usize);

/// Comparisons of words that count as one step of work.
const COMPARISONS_PER_STEP: usize = 16;

/// The implicit drop would recurse without checking the stack.
impl Drop for Part {
    fn drop(&mut self) {
        match self {
            Self::And(parts) | Self::Or(parts) if !parts.is_empty() => deeper(|| parts.clear()),
            Self::Not(inside) | Self::Placed(inside, _) => deeper(|| **inside = Self::And(Vec::new())),
            Self::And(_) | Self::Or(_) | Self::Phrases(..) => {}
        }
    }
}

impl Search {
    /// `values` has the texts that the selection refers to. Error: FTDY0020 for wrong wildcards.
    pub fn new(selection: &Selection, values: &[Vec<String>]) -> Result<Self> {
        part(selection, values).map(Self)
    }

    /// Whether the selection finds something in a text.
    pub fn finds(&self, text: &str, budget: &QueryBudget) -> Result<bool> {
        let mut text = Text::new(text, budget)?;
        self.0.holds(&mut text)
    }

    /// How often the phrases of the selection are in a text, and how many words the text has. Phrases that must not be there are
    /// left out.
    pub fn count(&self, text: &str, budget: &QueryBudget) -> Result<(Vec<usize>, usize)> {
        let mut text = Text::new(text, budget)?;
        let mut phrases = Vec::new();
        self.0.wanted_phrases(&mut phrases);
        let counts = phrases.into_iter().map(|phrase| Ok(phrase.spans(&mut text)?.len())).collect::<Result<_>>()?;
        Ok((counts, text.words.len()))
    }
}

fn part(selection: &Selection, values: &[Vec<String>]) -> Result<Part> {
    let all =
        |parts: &[Selection]| parts.iter().map(|inside| deeper(|| part(inside, values))).collect::<Result<Vec<_>>>();
    Ok(match selection {
        Selection::And(parts) => Part::And(all(parts)?),
        Selection::Or(parts) => Part::Or(all(parts)?),
        Selection::Not(inside) => Part::Not(Box::new(deeper(|| part(inside, values))?)),
        Selection::Placed(inside, places) => Part::Placed(Box::new(deeper(|| part(inside, values))?), places.clone()),
        Selection::Words { value, which, options } => {
            let texts = values.get(*value).map(Vec::as_slice).unwrap_or_default();
            let each_text =
                || texts.iter().map(|text| phrase(split(text, options), options)).collect::<Result<Vec<_>>>();
            let all_words = || texts.iter().flat_map(|text| split(text, options)).collect::<Vec<_>>();
            let each_word =
                || all_words().into_iter().map(|word| phrase(vec![word], options)).collect::<Result<Vec<_>>>();
            let (mut phrases, are_all) = match which {
                Which::Any => (each_text()?, false),
                Which::AnyWord => (each_word()?, false),
                Which::All => (each_text()?, true),
                Which::AllWords => (each_word()?, true),
                Which::Phrase => (vec![phrase(all_words(), options)?], false),
            };
            // Without a word there is nothing to find.
            phrases.retain(|phrase| phrase.words.iter().any(|word| !matches!(word, Wanted::Anything)));
            Part::Phrases(phrases, are_all)
        }
    })
}

fn phrase(texts: Vec<&str>, options: &MatchOptions) -> Result<Phrase> {
    let form = options.form();
    let wanted = |word: &str| {
        if options.stop_words == Some(true) && options.language().is_stop_word(&word.to_lowercase()) {
            return Ok(Wanted::Anything);
        }
        Ok(match options.wildcards {
            Some(true) => Wanted::Like(Wildcard::parse(word, form)?),
            Some(false) | None => Wanted::Word(form.of(word).into_owned()),
        })
    };
    Ok(Phrase { form, words: texts.into_iter().map(wanted).collect::<Result<_>>()? })
}

/// A text that is searched, with its words in the forms that were asked for. They take many times the memory of the
/// text, which the query retains until the search ends.
struct Text<'a> {
    words: Vec<&'a str>,
    forms: Vec<(Form, Vec<String>)>,
    budget: &'a QueryBudget,
    retained_bytes: u64,
}

impl<'a> Text<'a> {
    fn new(text: &'a str, budget: &'a QueryBudget) -> Result<Self> {
        let mut this = Self { words: Vec::new(), forms: Vec::new(), budget, retained_bytes: 0 };
        for word in words(text) {
            if this.words.len() == this.words.capacity() {
                let more = this.words.len().max(16);
                this.retain(more * size_of::<&str>())?;
                this.words.reserve_exact(more);
            }
            this.words.push(word);
        }
        budget.charge(this.words.len() as u64)?;
        Ok(this)
    }

    fn retain(&mut self, bytes: usize) -> Result<()> {
        self.budget.retain(bytes as u64)?;
        self.retained_bytes += bytes as u64;
        Ok(())
    }

    fn in_form(&mut self, form: Form) -> Result<&[String]> {
        let at = match self.forms.iter().position(|(known, _)| *known == form) {
            Some(at) => at,
            None => {
                self.budget.charge(self.words.len() as u64)?;
                let bytes = self.words.iter().map(|word| size_of::<String>() + word.len()).sum();
                self.retain(bytes)?;
                self.forms.push((form, self.words.iter().map(|word| form.of(word).into_owned()).collect()));
                self.forms.len() - 1
            }
        };
        Ok(&self.forms[at].1)
    }
}

impl Drop for Text<'_> {
    fn drop(&mut self) {
        self.budget.release(self.retained_bytes);
    }
}

impl Phrase {
    /// Everywhere in the text where the phrase is.
    fn spans(&self, text: &mut Text<'_>) -> Result<Vec<Span>> {
        let has_wildcards = self.words.iter().any(|word| matches!(word, Wanted::Like(_)));
        // Words with wildcards are compared with whole words, and not with their stems.
        let form = if has_wildcards { Form { stems_of: None, ..self.form } } else { self.form };
        let budget = text.budget;
        let words = text.in_form(form)?;
        let is_equal = |(word, wanted): &(&String, &Wanted)| match wanted {
            Wanted::Word(wanted) => wanted == *word,
            Wanted::Like(pattern) => pattern.is_match(word),
            Wanted::Anything => true,
        };
        let length = self.words.len();
        let mut found = Vec::new();
        let mut comparisons = 0;
        for (first, window) in words.windows(length).enumerate() {
            let equal = window.iter().zip(&self.words).take_while(is_equal).count();
            if equal == length {
                found.push((first, first + length - 1));
            }
            comparisons += equal + 1;
            if comparisons >= COMPARISONS_PER_STEP {
                budget.charge((std::mem::take(&mut comparisons) / COMPARISONS_PER_STEP) as u64)?;
            }
        }
        budget.charge(1)?;
        Ok(found)
    }
}

impl Part {
    /// The phrases that are looked for, without those behind `ftnot`.
    fn wanted_phrases<'a>(&'a self, found: &mut Vec<&'a Phrase>) {
        match self {
            Self::Phrases(phrases, _) => found.extend(phrases),
            Self::And(parts) | Self::Or(parts) => parts.iter().for_each(|part| deeper(|| part.wanted_phrases(found))),
            Self::Not(_) => {}
            Self::Placed(inside, _) => deeper(|| inside.wanted_phrases(found)),
        }
    }

    fn holds(&self, text: &mut Text<'_>) -> Result<bool> {
        Ok(match self {
            Self::Phrases(phrases, are_all) => {
                for phrase in phrases {
                    if phrase.spans(text)?.is_empty() == *are_all {
                        return Ok(!are_all);
                    }
                }
                *are_all && !phrases.is_empty()
            }
            Self::And(parts) => {
                for part in parts {
                    if !deeper(|| part.holds(text))? {
                        return Ok(false);
                    }
                }
                true
            }
            Self::Or(parts) => {
                for part in parts {
                    if deeper(|| part.holds(text))? {
                        return Ok(true);
                    }
                }
                false
            }
            Self::Not(inside) => !deeper(|| inside.holds(text))?,
            Self::Placed(..) => {
                let held = text.budget.held_bytes();
                let found = self.matches(text, usize::MAX).map(|ways| !ways.is_empty());
                text.budget.shrink_to(held);
                found?
            }
        })
    }

    /// All ways to fulfil this part: for each the places of what was found, in the order of the selection. Ways that
    /// extend over more than `extent_max` words may be left out.
    fn matches(&self, text: &mut Text<'_>, extent_max: usize) -> Result<Vec<Vec<Span>>> {
        Ok(match self {
            Self::Phrases(phrases, are_all) => {
                let ways = |phrase: &Phrase| {
                    let spans = phrase.spans(text)?;
                    spans.into_iter().map(|span| held_way(&[], &[span], text.budget)).collect::<Result<Vec<_>>>()
                };
                let found = phrases.iter().map(ways).collect::<Result<Vec<_>>>()?;
                if *are_all { combined(found, extent_max, text.budget)? } else { found.into_iter().flatten().collect() }
            }
            Self::And(parts) => {
                let found =
                    parts.iter().map(|part| deeper(|| part.matches(text, extent_max))).collect::<Result<Vec<_>>>()?;
                combined(found, extent_max, text.budget)?
            }
            Self::Or(parts) => {
                let mut all = Vec::new();
                for part in parts {
                    all.extend(deeper(|| part.matches(text, extent_max))?);
                }
                all
            }
            // What is not there has no place.
            Self::Not(inside) => {
                if deeper(|| inside.holds(text))? {
                    Vec::new()
                } else {
                    vec![Vec::new()]
                }
            }
            Self::Placed(inside, places) => {
                let mut phrases = Vec::new();
                inside.wanted_phrases(&mut phrases);
                let extent_max = places.iter().map(|place| place.extent_max(&phrases)).fold(extent_max, usize::min);
                let mut ways = deeper(|| inside.matches(text, extent_max))?;
                let words = text.words.len();
                ways.retain(|way| places.iter().all(|place| place.fits(way, words)));
                ways
            }
        })
    }
}

/// From the first to the last word of a way. `None` for the empty way of a negation.
fn extent(way: &[Span]) -> Option<Span> {
    way.iter().copied().reduce(|(first, last), other| (first.min(other.0), last.max(other.1)))
}

/// Joins two ways, and charges the result to the query: combinations can outnumber the words by far.
fn held_way(begun: &[Span], more: &[Span], budget: &QueryBudget) -> Result<Vec<Span>> {
    // The list of ways may have twice the capacity that it needs.
    budget.hold((2 * size_of::<Vec<Span>>() + size_of_val(begun) + size_of_val(more)) as u64)?;
    budget.charge(1)?;
    Ok([begun, more].concat())
}

/// Every combination of one way of each part whose ways start within `extent_max` words of each other.
fn combined(parts: Vec<Vec<Vec<Span>>>, extent_max: usize, budget: &QueryBudget) -> Result<Vec<Vec<Span>>> {
    if parts.is_empty() {
        return Ok(Vec::new());
    }
    let start = |way: &Vec<Span>| extent(way).map(|(first, _)| first);
    let mut all = vec![Vec::new()];
    for mut ways in parts {
        ways.sort_by_cached_key(start);
        let (empty, placed) = ways.split_at(ways.partition_point(Vec::is_empty));
        let from = |position: usize| placed.partition_point(|way| start(way) < Some(position));
        let mut longer = Vec::new();
        for begun in &all {
            let near = match extent(begun) {
                Some((first, last)) => {
                    let range = from((last + 1).saturating_sub(extent_max))..from(first.saturating_add(extent_max));
                    placed.get(range).unwrap_or_default()
                }
                None => placed,
            };
            for way in empty.iter().chain(near) {
                longer.push(held_way(begun, way, budget)?);
            }
        }
        all = longer;
    }
    Ok(all)
}

impl Place {
    /// The most words over which a way of these phrases can extend and still fit.
    fn extent_max(&self, phrases: &[&Phrase]) -> usize {
        match self {
            Self::Window(most) => *most,
            Self::Distance(_, most) => {
                phrases.iter().map(|phrase| phrase.words.len().saturating_add(*most)).fold(0, usize::saturating_add)
            }
            Self::EntireContent => phrases.iter().map(|phrase| phrase.words.len()).sum(),
            Self::Ordered | Self::AtStart | Self::AtEnd => usize::MAX,
        }
    }

    /// Whether what was found in a text of so many words is where it has to be.
    fn fits(&self, way: &[Span], words: usize) -> bool {
        let mut sorted = way.to_vec();
        sorted.sort_unstable();
        let (Some((first, _)), Some(last)) = (sorted.first(), sorted.iter().map(|(_, last)| *last).max()) else {
            return true;
        };
        match self {
            Self::Ordered => way.windows(2).all(|pair| pair[0].0 <= pair[1].0),
            Self::Window(most) => last - first < *most,
            Self::Distance(least, most) => sorted.windows(2).all(|pair| {
                // Words that overlap have no distance.
                let between = pair[1].0.checked_sub(pair[0].1 + 1);
                between.is_some_and(|between| (*least..=*most).contains(&between))
            }),
            Self::AtStart => *first == 0,
            Self::AtEnd => last + 1 == words,
            Self::EntireContent => {
                let covers = |next: usize| sorted.iter().any(|(first, last)| (*first..=*last).contains(&next));
                (0..words).all(covers)
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fulltext::language::Language;

    const TEXT: &str = "Wireless headphones with noise-canceling; the wireless range is ten metres.";

    fn word(value: usize) -> Selection {
        Selection::Words { value, which: Which::Any, options: MatchOptions::default() }
    }

    #[track_caller]
    fn check(selection: &Selection, texts: &[&str], expected: bool) {
        let values: Vec<Vec<String>> = texts.iter().map(|&text| vec![text.to_owned()]).collect();
        let search = Search::new(selection, &values).unwrap();
        assert_eq!(search.finds(TEXT, &QueryBudget::default()).unwrap(), expected, "{selection:?} {texts:?}");
    }

    #[test]
    fn texts_are_phrases_or_words() {
        for (which, texts, expected) in [
            (Which::Any, &["NOISE canceling"][..], true),
            (Which::Any, &["canceling noise"], false),
            (Which::Any, &["wired", "ten metres"], true),
            (Which::All, &["wired", "ten metres"], false),
            (Which::AllWords, &["canceling noise"], true),
            (Which::AnyWord, &["wired range"], true),
            (Which::Phrase, &["ten", "metres"], true),
            (Which::Phrase, &["metres", "ten"], false),
            (Which::Any, &["…"], false),
            (Which::All, &[], false),
        ] {
            let values = [texts.iter().map(|&text| text.to_owned()).collect()];
            let selection = Selection::Words { value: 0, which, options: MatchOptions::default() };
            let found = Search::new(&selection, &values).unwrap().finds(TEXT, &QueryBudget::default()).unwrap();
            assert_eq!(found, expected, "{which:?} {texts:?}");
        }
    }

    #[test]
    fn options_say_how_words_are_compared() {
        let plain = MatchOptions::default();
        for (options, text, expected) in [
            (MatchOptions { stemming: Some(true), ..plain }, "headphone ranges", false),
            (MatchOptions { stemming: Some(true), ..plain }, "headphone", true),
            (plain, "headphone", false),
            (MatchOptions { case_sensitive: Some(true), ..plain }, "Headphones", false),
            (MatchOptions { wildcards: Some(true), ..plain }, "head.* with", true),
            (MatchOptions { wildcards: Some(true), ..plain }, "rang.", true),
            (MatchOptions { wildcards: Some(true), ..plain }, "wire.{5,9}", false),
            (MatchOptions { stop_words: Some(true), ..plain }, "canceling an wireless", true),
        ] {
            check(&Selection::Words { value: 0, which: Which::Any, options }, &[text], expected);
        }
        let german = MatchOptions { stemming: Some(true), language: Language::find("de"), ..plain };
        let search = Selection::Words { value: 0, which: Which::Any, options: german };
        let found = Search::new(&search, &[vec!["Haus".to_owned()]]).unwrap();
        assert!(found.finds("Die Häuser", &QueryBudget::default()).unwrap());
        for wrong in ["a.{2", "a.{x,3}", "a\\"] {
            let options = MatchOptions { wildcards: Some(true), ..plain };
            let search = Selection::Words { value: 0, which: Which::Any, options };
            let error = Search::new(&search, &[vec![wrong.to_owned()]]).unwrap_err();
            assert_eq!(&*error.code.local, "FTDY0020", "{wrong}");
        }
    }

    #[test]
    fn places_of_words_can_be_asked_for() {
        let both = || Box::new(Selection::And(vec![word(0), word(1)]));
        for (place, texts, expected) in [
            (Place::Ordered, ["headphones", "range"], true),
            (Place::Ordered, ["range", "headphones"], false),
            (Place::Window(2), ["wireless", "range"], true),
            (Place::Window(2), ["headphones", "range"], false),
            (Place::Distance(0, 2), ["headphones", "canceling"], true),
            (Place::Distance(3, 9), ["headphones", "canceling"], false),
            (Place::AtStart, ["wireless", "ten"], true),
            (Place::AtEnd, ["wireless", "ten"], false),
            (Place::EntireContent, ["wireless", "ten"], false),
        ] {
            check(&Selection::Placed(both(), vec![place]), &texts, expected);
        }
        let without = Selection::And(vec![word(0), Selection::Not(Box::new(word(1)))]);
        check(&without, &["wireless", "wired"], true);
        check(&without, &["wireless", "noise"], false);
        check(&Selection::Or(vec![word(0), word(1)]), &["wired", "noise"], true);
    }

    #[test]
    fn a_proximity_search_for_common_words_stays_within_the_memory_limit() {
        let text = "the cat of a dog and one bird to sea ".repeat(2_000);
        let finds = |place| {
            let words = Selection::Words { value: 0, which: Which::AllWords, options: MatchOptions::default() };
            let search = Search::new(&Selection::Placed(Box::new(words), vec![place]), &[vec!["the of and to".into()]]);
            let budget = QueryBudget::default().with_memory(16 << 20);
            let found = search.unwrap().finds(&text, &budget).map_err(|error| error.code.local.to_string());
            assert_eq!((budget.held_bytes(), budget.retained_bytes()), (0, 0));
            found
        };
        assert_eq!(finds(Place::Window(8)), Ok(true));
        assert_eq!(finds(Place::Window(7)), Ok(false));
        assert_eq!(finds(Place::Distance(0, 2)), Ok(true));
        assert_eq!(finds(Place::Distance(0, 1)), Ok(false));
        assert_eq!(finds(Place::AtEnd), Err("PXLM0004".to_owned()));
    }

    proptest::proptest! {
        #[test]
        fn leaving_out_distant_combinations_changes_no_result(
            text in "([abc] ){0,12}",
            texts in proptest::collection::vec("[abc]( [abc])?", 4),
            size in 0usize..6,
        ) {
            let either = Selection::Or(vec![word(2), Selection::Not(Box::new(word(3)))]);
            let inside = Selection::And(vec![word(0), either, word(1)]);
            let values: Vec<Vec<String>> = texts.into_iter().map(|text| vec![text]).collect();
            let budget = QueryBudget::default();
            let mut words = Text::new(&text, &budget).unwrap();
            let all = Search::new(&inside, &values).unwrap().0.matches(&mut words, usize::MAX).unwrap();
            for place in [Place::Window(size), Place::Distance(size / 2, size), Place::EntireContent] {
                let expected = all.iter().any(|way| place.fits(way, words.words.len()));
                let search = Search::new(&Selection::Placed(Box::new(inside.clone()), vec![place]), &values).unwrap();
                assert_eq!(search.finds(&text, &budget).unwrap(), expected, "{search:?}");
            }
        }
    }
}
