//! What a full-text search looks for: words, how they are combined, and how they are compared.

use super::language::Language;
use super::phrase::Phrase;
use super::words::Form;
use crate::stack::deeper;

/// How words are compared, as far as a selection says so. What is missing comes from the parentheses around it.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct MatchOptions {
    pub stemming: Option<bool>,
    pub language: Option<Language>,
    pub wildcards: Option<bool>,
    pub case_sensitive: Option<bool>,
    pub diacritics_sensitive: Option<bool>,
    /// Leave out words that say little in the language. Any word may then stand in their place.
    pub stop_words: Option<bool>,
    pub fuzziness: Option<Fuzziness>,
}

/// How many characters may be inserted, deleted, replaced or swapped with their neighbor.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Fuzziness {
    /// One in words of four characters or more, and two from eight on.
    ByLength,
    Errors(usize),
}

/// Inclusive bounds for a distance or a number of occurrences.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Bounds {
    /// `None` differs from zero because overlapping phrases have a negative distance.
    pub min: Option<usize>,
    pub max: usize,
}

impl Bounds {
    pub(super) fn contains(self, number: usize) -> bool {
        (self.min.unwrap_or(0)..=self.max).contains(&number)
    }
}

impl MatchOptions {
    /// These options, and those of `outer` where these say nothing.
    #[must_use]
    pub fn or(self, outer: Self) -> Self {
        Self {
            stemming: self.stemming.or(outer.stemming),
            language: self.language.or(outer.language),
            wildcards: self.wildcards.or(outer.wildcards),
            case_sensitive: self.case_sensitive.or(outer.case_sensitive),
            diacritics_sensitive: self.diacritics_sensitive.or(outer.diacritics_sensitive),
            stop_words: self.stop_words.or(outer.stop_words),
            fuzziness: self.fuzziness.or(outer.fuzziness),
        }
    }

    #[must_use]
    pub fn language(&self) -> Language {
        self.language.unwrap_or(Language::ENGLISH)
    }

    #[must_use]
    pub fn form(&self) -> Form {
        Form {
            case_sensitive: self.case_sensitive.unwrap_or(false),
            diacritics_sensitive: self.diacritics_sensitive.unwrap_or(false),
            stems_of: self.stemming.unwrap_or(false).then(|| self.language()),
        }
    }

    /// The form without stemming.
    pub(super) fn spelling(&self) -> Form {
        Form { stems_of: None, ..self.form() }
    }
}

/// How many of the given texts, or of their words, have to be there.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum Which {
    /// One text, with its words in a row.
    #[default]
    Any,
    AnyWord,
    /// Each text, with its words in a row.
    All,
    AllWords,
    /// All texts in a row.
    Phrase,
}

/// Where the words that were found have to be.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Place {
    /// In the order in which the selection has them.
    Ordered,
    /// Within so many words.
    Window(usize),
    /// With at least and at most so many words between them.
    Distance(Bounds),
    AtStart,
    AtEnd,
    EntireContent,
}

/// A selection. Texts are given apart from it, because they may be the values of expressions.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Selection {
    Words {
        /// The place of the texts in the list of values.
        value: usize,
        which: Which,
        options: MatchOptions,
    },
    And(Vec<Self>),
    Or(Vec<Self>),
    Not(Box<Self>),
    Placed(Box<Self>, Vec<Place>),
    Occurs(Box<Self>, Bounds),
    /// The matches of the first part that are not inside a match of a later one.
    NotIn(Vec<Self>),
}

impl Selection {
    /// Gives options to all words that do not say otherwise.
    #[must_use]
    pub fn with_options(mut self, outer: MatchOptions) -> Self {
        if outer != MatchOptions::default() {
            self.inherit(outer);
        }
        self
    }

    fn inherit(&mut self, outer: MatchOptions) {
        deeper(|| match self {
            Self::Words { options, .. } => *options = options.or(outer),
            Self::And(parts) | Self::Or(parts) | Self::NotIn(parts) => {
                parts.iter_mut().for_each(|part| part.inherit(outer))
            }
            Self::Not(inside) | Self::Placed(inside, _) | Self::Occurs(inside, _) => inside.inherit(outer),
        });
    }
}

/// The implicit drop would recurse without checking the stack.
impl Drop for Selection {
    fn drop(&mut self) {
        match self {
            Self::And(parts) | Self::Or(parts) | Self::NotIn(parts) if !parts.is_empty() => deeper(|| parts.clear()),
            Self::Not(inside) | Self::Placed(inside, _) | Self::Occurs(inside, _) => {
                deeper(|| **inside = Self::And(Vec::new()))
            }
            Self::And(_) | Self::Or(_) | Self::NotIn(_) | Self::Words { .. } => {}
        }
    }
}

/// A word that a text has to have, in the form in which indexes keep it.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub enum NeededWord {
    Word(String),
    /// Words with one of these stems.
    Stem(Language, Vec<String>),
    /// Words that begin like this.
    Prefix(String),
}

/// Words without which a selection finds nothing. It may need more. `values` has the texts.
#[must_use]
pub fn needed_words(selection: &Selection, values: &[Vec<String>]) -> Vec<NeededWord> {
    match selection {
        Selection::And(parts) => parts.iter().flat_map(|part| deeper(|| needed_words(part, values))).collect(),
        // Which of them is there is not known.
        Selection::Or(_) | Selection::Not(_) => Vec::new(),
        Selection::Occurs(_, Bounds { min: None | Some(0), .. }) => Vec::new(),
        Selection::Placed(inside, _) | Selection::Occurs(inside, _) => deeper(|| needed_words(inside, values)),
        Selection::NotIn(parts) => parts.first().map(|part| deeper(|| needed_words(part, values))).unwrap_or_default(),
        Selection::Words { value, which, options } => {
            let texts = values.get(*value).map(Vec::as_slice).unwrap_or_default();
            let phrases = Phrase::all_of(texts, *which, options).unwrap_or_default();
            if phrases.len() > 1 && matches!(which, Which::Any | Which::AnyWord) {
                return Vec::new();
            }
            phrases.iter().flat_map(Phrase::needed_words).collect()
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn needed(which: Which, options: MatchOptions, texts: &[&str]) -> Vec<NeededWord> {
        let values = [texts.iter().map(|&text| text.to_owned()).collect()];
        needed_words(&Selection::Words { value: 0, which, options }, &values)
    }

    #[test]
    fn only_words_that_have_to_be_there_are_needed() {
        let word = |text: &str| NeededWord::Word(text.to_owned());
        let plain = MatchOptions::default();
        assert_eq!(needed(Which::Any, plain, &["Noise canceling"]), [word("noise"), word("canceling")]);
        assert_eq!(needed(Which::Any, plain, &["noise", "sound"]), []);
        assert_eq!(needed(Which::All, plain, &["noise", "sound"]), [word("noise"), word("sound")]);
        assert_eq!(needed(Which::AnyWord, plain, &["a b"]), []);
        let stems = MatchOptions { stemming: Some(true), ..plain };
        assert_eq!(
            needed(Which::Any, stems, &["Running"]),
            [NeededWord::Stem(Language::ENGLISH, vec!["run".to_owned()])]
        );
        let wild = MatchOptions { wildcards: Some(true), ..plain };
        assert_eq!(needed(Which::Any, wild, &["Wire.* .+ing"]), [NeededWord::Prefix("wire".to_owned())]);
        let short = MatchOptions { stop_words: Some(true), ..plain };
        assert_eq!(needed(Which::Any, short, &["The end"]), [word("end")]);
    }
}
