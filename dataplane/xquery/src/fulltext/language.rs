//! Languages whose words can be stemmed, and their stop words.

use phoenixmldb_xdm::error::{Result, fail, quoted};
use rust_stemmers::{Algorithm, Stemmer};

/// A language, by its code in ISO 639-1.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct Language(&'static str);

/// Each with its stemmer.
const ALL: [(&str, Algorithm); 18] = [
    ("ar", Algorithm::Arabic),
    ("da", Algorithm::Danish),
    ("de", Algorithm::German),
    ("el", Algorithm::Greek),
    ("en", Algorithm::English),
    ("es", Algorithm::Spanish),
    ("fi", Algorithm::Finnish),
    ("fr", Algorithm::French),
    ("hu", Algorithm::Hungarian),
    ("it", Algorithm::Italian),
    ("nl", Algorithm::Dutch),
    ("no", Algorithm::Norwegian),
    ("pt", Algorithm::Portuguese),
    ("ro", Algorithm::Romanian),
    ("ru", Algorithm::Russian),
    ("sv", Algorithm::Swedish),
    ("ta", Algorithm::Tamil),
    ("tr", Algorithm::Turkish),
];

impl Language {
    /// The language of a selection that names none.
    pub const ENGLISH: Self = Self("en");

    /// Finds a language by its code. What follows the first part of a tag, as in `en-GB`, makes no difference. `None`: its words
    /// cannot be stemmed.
    #[must_use]
    pub fn find(tag: &str) -> Option<Self> {
        let code = tag.split(['-', '_']).next().unwrap_or_default();
        ALL.iter().find(|(known, _)| code.eq_ignore_ascii_case(known)).map(|(known, _)| Self(known))
    }

    /// As [`Self::find`]. Error: FTST0009.
    pub(crate) fn require(tag: &str) -> Result<Self> {
        let message = || format!("unknown language {}; supported languages are {}", quoted(tag), Self::codes());
        Self::find(tag).ok_or_else(|| fail("FTST0009", message()))
    }

    /// The codes of all languages, for messages.
    #[must_use]
    pub fn codes() -> String {
        ALL.map(|(code, _)| code).join(", ")
    }

    #[must_use]
    pub const fn code(self) -> &'static str {
        self.0
    }

    /// The stem of a lowercase word. A word that the stemmer cannot handle is its own stem.
    pub(super) fn stem(self, word: &str) -> String {
        // No dictionary word is known to panic, but a document may contain any string.
        std::panic::catch_unwind(|| self.stemmer().stem(word).into_owned()).unwrap_or_else(|_| word.to_owned())
    }

    fn stemmer(self) -> Stemmer {
        let known = ALL.iter().find(|(code, _)| *code == self.0);
        Stemmer::create(known.map_or(Algorithm::English, |(_, algorithm)| *algorithm))
    }

    /// Whether a word says so little in this language that searches leave it out. The word is in lower case.
    #[must_use]
    pub fn is_stop_word(self, word: &str) -> bool {
        self.stop_words().contains(&word)
    }

    /// Its stop words, in lower case.
    #[must_use]
    pub fn stop_words(self) -> &'static [&'static str] {
        stop_words::lookup(self.0).unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_language_is_found_by_its_tag() {
        assert_eq!(Language::find("EN-gb"), Some(Language::ENGLISH));
        assert_eq!(Language::find("de").map(Language::code), Some("de"));
        assert_eq!(Language::find("tlh"), None);
    }

    #[test]
    fn words_are_stemmed_by_language() {
        assert_eq!(Language::ENGLISH.stemmer().stem("connections"), "connect");
        assert_eq!(Language::find("de").unwrap().stemmer().stem("häuser"), "haus");
        assert!(Language::ENGLISH.is_stop_word("the") && !Language::ENGLISH.is_stop_word("wireless"));
    }
}
