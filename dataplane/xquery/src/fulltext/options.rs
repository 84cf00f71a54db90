//! How the words of a search are compared, and what they require of an index.

use super::language::Language;
use super::words::Form;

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

/// A word that a text has to have, in the form in which indexes keep it.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub enum NeededWord {
    Word(String),
    /// Words with one of these stems.
    Stem(Language, Vec<String>),
    /// Words that begin like this.
    Prefix(String),
}
