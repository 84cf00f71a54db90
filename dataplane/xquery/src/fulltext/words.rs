//! Splits text into words, and brings words into the form in which they are compared.
//!
//! Words end where Unicode says so (UAX #29). Case and diacritics make no difference unless a selection asks for them.

use super::language::Language;
use icu_normalizer::properties::CanonicalCombiningClassMapBorrowed;
use icu_normalizer::{ComposingNormalizerBorrowed, DecomposingNormalizerBorrowed};
use std::borrow::Cow;
use unicode_segmentation::UnicodeSegmentation;

/// Counts the ways in which words have been found and compared. An index of an earlier one does not help queries: it may lack words
/// that are found now.
pub const WORDS_VERSION: u32 = 1;

/// The words of a text, in their order.
pub fn words(text: &str) -> impl Iterator<Item = &str> {
    text.unicode_words()
}

/// The form in which words are compared.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Default)]
pub struct Form {
    pub case_sensitive: bool,
    pub diacritics_sensitive: bool,
    /// Words with the same stem in this language are equal.
    pub stems_of: Option<Language>,
}

/// Marks above and below letters, and the points of Arabic and Hebrew. Other marks belong to their letters.
fn is_diacritic(mark: char) -> bool {
    let class = CanonicalCombiningClassMapBorrowed::new().get_u8(mark);
    matches!(class, 10..=35 | 200..)
}

fn without_diacritics(word: &str) -> String {
    DecomposingNormalizerBorrowed::new_nfd().normalize(word).chars().filter(|c| !is_diacritic(*c)).collect()
}

impl Form {
    /// Brings one word into this form.
    #[must_use]
    pub fn of<'a>(&self, word: &'a str) -> Cow<'a, str> {
        // Stemmers know words in lower case, with their diacritics.
        let lower = |word: Cow<'a, str>| match word.chars().any(char::is_uppercase) {
            true => Cow::from(word.to_lowercase()),
            false => word,
        };
        // Two ways to type an apostrophe.
        let mut word = if word.contains('’') { Cow::from(word.replace('’', "'")) } else { Cow::from(word) };
        if !self.case_sensitive || self.stems_of.is_some() {
            word = lower(word);
        }
        if let Some(language) = self.stems_of {
            word = Cow::from(language.stem(&word));
        }
        match word.is_ascii() {
            true => word,
            // Letters with marks may be typed as one character or as several.
            false if self.diacritics_sensitive => {
                Cow::from(ComposingNormalizerBorrowed::new_nfc().normalize(&word).into_owned())
            }
            false => Cow::from(without_diacritics(&word)),
        }
    }

    /// Whether an index that leaves out the stop words of a language lacks words whose form is wanted.
    #[must_use]
    pub fn is_left_out(&self, language: Language, is_wanted: impl Fn(&str) -> bool) -> bool {
        language.stop_words().iter().any(|word| is_wanted(&self.of(word)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn words_end_at_unicode_boundaries() {
        let of = |text| words(text).collect::<Vec<_>>();
        assert_eq!(of("Don't stop: noise-canceling, 3.5 mm!"), ["Don't", "stop", "noise", "canceling", "3.5", "mm"]);
        assert_eq!(of("Größe\u{a0}日本"), ["Größe", "日", "本"]);
        assert_eq!(of(" …—"), [""; 0]);
    }

    #[test]
    fn a_word_that_breaks_its_stemmer_is_kept_whole() {
        let greek = Form { stems_of: Language::find("el"), ..Form::default() };
        assert_eq!(greek.of("αντίθετε"), "αντιθετε");
        assert_eq!(greek.of("παγαίνετε"), "παγαινετε");
    }

    #[test]
    fn case_and_diacritics_make_no_difference_unless_they_are_asked_for() {
        let plain = Form::default();
        assert_eq!(plain.of("Élan"), "elan");
        assert_eq!(plain.of("E\u{301}lan"), "elan");
        assert_eq!(Form { case_sensitive: true, ..plain }.of("Élan"), "Elan");
        let exact = Form { diacritics_sensitive: true, ..plain };
        assert_eq!((exact.of("Élan"), exact.of("E\u{301}lan")), ("élan".into(), "élan".into()));
        assert_eq!(plain.of("don’t"), "don't");
        let stems_of = Some(Language::ENGLISH);
        assert_eq!(Form { stems_of, ..plain }.of("Running"), "run");
        // A vowel sign of Hindi is no diacritic.
        assert_ne!(plain.of("कि"), plain.of("क"));
    }
}
