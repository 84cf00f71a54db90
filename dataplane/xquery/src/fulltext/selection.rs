//! What a full-text search looks for: words, how they are combined, and how they are compared.

use super::language::Language;
use super::words::{Form, words};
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
    Distance(usize, usize),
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
            Self::And(parts) | Self::Or(parts) => parts.iter_mut().for_each(|part| part.inherit(outer)),
            Self::Not(inside) | Self::Placed(inside, _) => inside.inherit(outer),
        });
    }
}

/// The implicit drop would recurse without checking the stack.
impl Drop for Selection {
    fn drop(&mut self) {
        match self {
            Self::And(parts) | Self::Or(parts) if !parts.is_empty() => deeper(|| parts.clear()),
            Self::Not(inside) | Self::Placed(inside, _) => deeper(|| **inside = Self::And(Vec::new())),
            Self::And(_) | Self::Or(_) | Self::Words { .. } => {}
        }
    }
}

/// A word that a text has to have, in the form in which indexes keep it.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub enum NeededWord {
    Word(String),
    /// Words with this stem.
    Stem(Language, String),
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
        Selection::Placed(inside, _) => deeper(|| needed_words(inside, values)),
        Selection::Words { value, which, options } => {
            let texts = values.get(*value).map(Vec::as_slice).unwrap_or_default();
            let all = || texts.iter().flat_map(|text| needed_of(text, options)).collect();
            match (which, texts) {
                (Which::All | Which::AllWords | Which::Phrase, _) | (Which::Any, [_]) => all(),
                (Which::AnyWord, [text]) if split(text, options).len() == 1 => all(),
                (Which::Any | Which::AnyWord, _) => Vec::new(),
            }
        }
    }
}

/// The words of a searched text. With wildcards, their signs belong to the words.
pub(super) fn split<'a>(text: &'a str, options: &MatchOptions) -> Vec<&'a str> {
    let ends_word = |c: char| c.is_whitespace() || c.is_ascii_punctuation() && !".?*+{},\\'_".contains(c);
    match options.wildcards {
        Some(true) => text.split(ends_word).filter(|word| !word.is_empty()).collect(),
        Some(false) | None => words(text).collect(),
    }
}

fn needed_of(text: &str, options: &MatchOptions) -> Vec<NeededWord> {
    let kept = |word: &str| Form::default().of(word).into_owned();
    let is_left_out =
        |word: &&str| options.stop_words == Some(true) && options.language().is_stop_word(&word.to_lowercase());
    let needed = |word: &str| match (options.wildcards, options.stemming) {
        (Some(true), _) => {
            let known = word.split(['.', '\\']).next().unwrap_or_default();
            // The beginning has to be one word by itself, or an index has it in parts.
            let is_whole = words(known).eq([known]);
            (is_whole && known.len() < word.len()).then(|| NeededWord::Prefix(kept(known)))
        }
        (_, Some(true)) => {
            let form = Form { stems_of: Some(options.language()), ..Form::default() };
            Some(NeededWord::Stem(options.language(), form.of(word).into_owned()))
        }
        _ => Some(NeededWord::Word(kept(word))),
    };
    split(text, options).into_iter().filter(|word| !is_left_out(word)).filter_map(needed).collect()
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
        assert_eq!(needed(Which::Any, stems, &["Running"]), [NeededWord::Stem(Language::ENGLISH, "run".to_owned())]);
        let wild = MatchOptions { wildcards: Some(true), ..plain };
        assert_eq!(needed(Which::Any, wild, &["Wire.* .+ing"]), [NeededWord::Prefix("wire".to_owned())]);
        let short = MatchOptions { stop_words: Some(true), ..plain };
        assert_eq!(needed(Which::Any, short, &["The end"]), [word("end")]);
    }
}
