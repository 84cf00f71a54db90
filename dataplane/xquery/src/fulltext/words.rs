//! Splits text into words, and normalizes words for comparison.
//!
//! A word is a run of letters, digits and marks. Unlike in UAX #29, punctuation always ends it, except for a period or
//! comma between digits. UAX #29 then divides runs in scripts that are written without spaces, and each character of
//! katakana and Hangul becomes a word as well. A dictionary would divide a search differently from the text around it.

use super::language::Language;
use icu_casemap::CaseMapper;
use icu_normalizer::properties::CanonicalCombiningClassMapBorrowed;
use icu_normalizer::{ComposingNormalizerBorrowed, DecomposingNormalizerBorrowed};
use icu_properties::props::{DefaultIgnorableCodePoint, GeneralCategory, GeneralCategoryGroup, Script, WordBreak};
use icu_properties::{CodePointMapData, CodePointSetData};
use std::borrow::Cow;
use std::ops::Range;
use unicode_segmentation::{UWordBoundIndices, UnicodeSegmentation};

/// The words of a text, in order. For a node, see [`searched_text`](super::markup::searched_text).
pub fn words(text: &str) -> impl Iterator<Item = &str> {
    word_ranges(text).map(|range| &text[range])
}

/// The byte ranges of the [`words`] of a text.
pub fn word_ranges(text: &str) -> impl Iterator<Item = Range<usize>> {
    WordRanges { text, at: 0, run: None, segment: 0..0 }
}

struct WordRanges<'a> {
    text: &'a str,
    at: usize,
    /// The offset and the remaining segments of a run that is not ASCII.
    run: Option<(usize, UWordBoundIndices<'a>)>,
    /// What is left of the run's current segment.
    segment: Range<usize>,
}

/// Katakana joins compounds, and Hangul attaches particles, without a space.
fn is_syllable(c: char) -> bool {
    c >= '\u{1100}'
        && (CodePointMapData::<WordBreak>::new().get(c) == WordBreak::Katakana
            || CodePointMapData::<Script>::new().get(c) == Script::Hangul)
}

/// The length of the first word in a segment of UAX #29.
fn first_word_bytes(segment: &str) -> usize {
    match segment.find(is_syllable) {
        Some(0) => segment.graphemes(true).next().map_or(segment.len(), str::len),
        Some(at) => at,
        None => segment.len(),
    }
}

/// Letters and digits. The two modifier letters are typed as apostrophes.
fn is_letter(c: char) -> bool {
    c.is_alphanumeric() && !matches!(c, '\u{2bb}' | '\u{2bc}') && !is_ignorable(c)
}

/// Characters without significance, such as the soft hyphen and the Arabic tatweel. A zero-width space separates words.
fn is_ignorable(c: char) -> bool {
    if c.is_ascii() {
        return false;
    }
    c == '\u{640}' || c != '\u{200b}' && CodePointSetData::new::<DefaultIgnorableCodePoint>().contains(c)
}

fn continues_word(c: char) -> bool {
    let is_mark = || GeneralCategoryGroup::Mark.contains(CodePointMapData::<GeneralCategory>::new().get(c));
    is_letter(c) || is_ignorable(c) || is_mark()
}

/// A decimal digit of any script.
pub(super) fn is_digit(c: char) -> bool {
    c.is_ascii_digit()
        || !c.is_ascii() && CodePointMapData::<GeneralCategory>::new().get(c) == GeneralCategory::DecimalNumber
}

const ARABIC_DECIMAL_SEPARATOR: char = '\u{66b}';
const ARABIC_THOUSANDS_SEPARATOR: char = '\u{66c}';

/// Whether `c`, the character at this offset, is a decimal or thousands separator between two digits.
fn is_in_number(text: &str, at: usize, c: char) -> bool {
    let is_between = |is_wanted: fn(char) -> bool| {
        text[..at].ends_with(is_wanted) && text[at + c.len_utf8()..].starts_with(is_wanted)
    };
    match c {
        '.' | ',' | '．' | ARABIC_DECIMAL_SEPARATOR | ARABIC_THOUSANDS_SEPARATOR => is_between(is_digit),
        // Chinese lists ASCII numbers with this comma, and no space.
        '，' => is_between(|digit| matches!(digit, '０'..='９')),
        _ => false,
    }
}

impl WordRanges<'_> {
    /// Finds the next run of word characters, and whether it is ASCII.
    fn next_run(&mut self) -> Option<(Range<usize>, bool)> {
        let bytes = self.text.as_bytes();
        let start = self.at + self.text[self.at..].find(is_letter)?;
        let mut end = start;
        let mut is_ascii = true;
        while let Some(&byte) = bytes.get(end) {
            if byte.is_ascii_alphanumeric() {
                end += 1;
            } else if let Some(c) = self.text[end..].chars().next()
                && (!c.is_ascii() && continues_word(c) || is_in_number(self.text, end, c))
            {
                end += c.len_utf8();
                is_ascii &= c.is_ascii();
            } else {
                break;
            }
        }
        self.at = end;
        Some((start..end, is_ascii))
    }
}

impl Iterator for WordRanges<'_> {
    type Item = Range<usize>;

    fn next(&mut self) -> Option<Range<usize>> {
        loop {
            while !self.segment.is_empty() {
                let start = self.segment.start;
                self.segment.start += first_word_bytes(&self.text[self.segment.clone()]);
                if self.text[start..self.segment.start].contains(is_letter) {
                    return Some(start..self.segment.start);
                }
            }
            if let Some((offset, segments)) = &mut self.run {
                if let Some((at, segment)) = segments.next() {
                    self.segment = *offset + at..*offset + at + segment.len();
                    continue;
                }
                self.run = None;
            }
            let (range, is_ascii) = self.next_run()?;
            if is_ascii {
                return Some(range);
            }
            let text = self.text;
            self.run = Some((range.start, text[range].split_word_bound_indices()));
        }
    }
}

/// The form in which words are compared. The default is the one that indexes store.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Default)]
pub struct Form {
    pub case_sensitive: bool,
    pub diacritics_sensitive: bool,
    /// Reduces words to their stem in this language. A search compares all [`stems`] of a word.
    pub stems_of: Option<Language>,
}

/// Marks above and below letters, and the points of Arabic and Hebrew. Other marks belong to their letters.
fn is_diacritic(mark: char) -> bool {
    let class = CanonicalCombiningClassMapBorrowed::new().get_u8(mark);
    matches!(class, 10..=35 | 200..)
}

/// The basic spelling of a lowercase letter that Unicode does not decompose.
fn basic_spelling(letter: char) -> Option<&'static str> {
    Some(match letter {
        'æ' => "ae",
        'ƀ' | 'ɓ' => "b",
        'ȼ' | 'ƈ' => "c",
        'đ' | 'ð' | 'ɖ' | 'ɗ' => "d",
        'ɇ' => "e",
        'ƒ' => "f",
        'ǥ' | 'ɠ' => "g",
        'ħ' => "h",
        'ı' | 'ɨ' => "i",
        'ȷ' | 'ɉ' => "j",
        'ƙ' => "k",
        'ł' | 'ƚ' | 'ɫ' => "l",
        'ŋ' | 'ɲ' => "n",
        'ø' => "o",
        'œ' => "oe",
        'ɍ' => "r",
        'ŧ' | 'ƭ' => "t",
        'þ' => "th",
        'ʉ' => "u",
        'ɏ' | 'ƴ' => "y",
        'ƶ' => "z",
        // The half rings that transliterate ayin and hamza, which no keyboard has.
        'ʿ' | 'ʾ' => "",
        // Alef wasla; alef maksura and yeh barree; teh marbuta and the Persian and Urdu forms of heh.
        '\u{671}' => "\u{627}",
        '\u{649}' | '\u{6d2}' => "\u{64a}",
        '\u{629}' | '\u{6c1}' | '\u{6c3}' | '\u{6d5}' => "\u{647}",
        _ => return None,
    })
}

fn without_diacritics(word: &str) -> String {
    let mut plain = String::with_capacity(word.len());
    for c in DecomposingNormalizerBorrowed::new_nfd().normalize(word).chars().filter(|c| !is_diacritic(*c)) {
        match c.to_lowercase().next().and_then(basic_spelling) {
            Some(basic) if c.is_uppercase() => plain.push_str(&basic.to_ascii_uppercase()),
            Some(basic) => plain.push_str(basic),
            None => plain.push(c),
        }
    }
    if plain.is_empty() {
        return word.to_owned();
    }
    ComposingNormalizerBorrowed::new_nfc().normalize(&plain).into_owned()
}

/// Unifies characters that differ only by keyboard layout: the Persian and Arabic kaf and yeh, digits and their separators.
fn keyboard_neutral(c: char) -> char {
    match c {
        ARABIC_DECIMAL_SEPARATOR => '.',
        ARABIC_THOUSANDS_SEPARATOR => ',',
        '\u{6a9}' => '\u{643}',
        '\u{6cc}' => '\u{64a}',
        // Unicode encodes the digits of every script in order, from zero to nine.
        '\u{660}'.. if is_digit(c) => {
            let preceding = ('\0'..c).rev().take_while(|before| is_digit(*before)).count();
            char::from(b"0123456789"[preceding % 10])
        }
        _ => c,
    }
}

/// Case folding would turn this diacritic into the letter iota.
const IOTA_SUBSCRIPT: &str = "\u{345}";

/// NFKC without ignorable characters; with `folds_case`, NFKC_Casefold.
fn normalized(word: &str, folds_case: bool) -> Cow<'_, str> {
    if word.is_ascii() {
        let changes = folds_case && word.bytes().any(|byte| byte.is_ascii_uppercase());
        return if changes { Cow::from(word.to_ascii_lowercase()) } else { Cow::from(word) };
    }
    let significant = word.chars().filter(|c| !is_ignorable(*c));
    let mut decomposed: String =
        DecomposingNormalizerBorrowed::new_nfkd().normalize_iter(significant).map(keyboard_neutral).collect();
    if folds_case {
        decomposed = decomposed
            .split(IOTA_SUBSCRIPT)
            .map(|part| CaseMapper::new().fold_string(part))
            .collect::<Vec<_>>()
            .join(IOTA_SUBSCRIPT);
    }
    Cow::from(ComposingNormalizerBorrowed::new_nfkc().normalize(&decomposed).into_owned())
}

impl Form {
    /// Brings one word into this form.
    #[must_use]
    pub fn of<'a>(&self, word: &'a str) -> Cow<'a, str> {
        // Stemmers expect lowercase, composed words with their diacritics.
        let mut word = normalized(word, !self.case_sensitive || self.stems_of.is_some());
        if let Some(language) = self.stems_of {
            word = Cow::from(language.stem(&word));
        }
        if self.diacritics_sensitive || word.is_ascii() { word } else { Cow::from(without_diacritics(&word)) }
    }

    /// The terms under which an index or a cache stores a word: its [`stems`] if this form has any, else the word.
    pub fn terms<'a>(&self, word: &'a str) -> impl Iterator<Item = Cow<'a, str>> + use<'a> {
        let plain = self.stems_of.is_none().then(|| self.of(word));
        let stemmed = self.stems_of.map(|language| stems(language, word)).unwrap_or_default();
        plain.into_iter().chain(stemmed.into_iter().map(Cow::from))
    }

    /// Whether an index without the stop words of a language lacks a wanted term.
    #[must_use]
    pub fn is_left_out(&self, language: Language, is_wanted: impl Fn(&str) -> bool) -> bool {
        language.stop_words().iter().any(|word| self.terms(word).any(|term| is_wanted(&term)))
    }
}

/// The stem of a word as written and, if it differs, that of the word without diacritics. Words that share a stem match.
///
/// Stemmers need the diacritics to recognize endings. The second stem ensures that words that match without stemming
/// also match with it.
#[must_use]
pub fn stems(language: Language, word: &str) -> Vec<String> {
    let form = Form { stems_of: Some(language), ..Form::default() };
    let mut stems = vec![form.of(word).into_owned()];
    if !word.is_ascii() {
        stems.push(form.of(&Form::default().of(word)).into_owned());
        stems.dedup();
    }
    stems
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn another_version_of_unicode_outdates_text_indexes() {
        assert_eq!(unicode_segmentation::UNICODE_VERSION, (18, 0, 0), "raise WORDS_SINCE in types::migrations");
        // The standard library folds the case of words, and of the values in an index on `lower-case()`.
        assert_eq!(char::UNICODE_VERSION, (18, 0, 0), "raise WORDS_SINCE and VALUES_SINCE in types::migrations");
    }

    #[test]
    fn punctuation_ends_a_word_except_inside_a_number() {
        let of = |text| words(text).collect::<Vec<_>>();
        assert_eq!(of("Don't: noise-canceling, 3.5 mm!"), ["Don", "t", "noise", "canceling", "3.5", "mm"]);
        assert_eq!(of("l’été www.a.org snake_case 1,000."), ["l", "été", "www", "a", "org", "snake", "case", "1,000"]);
        assert_eq!(of("Größe\u{a0}日本"), ["Größe", "日", "本"]);
        assert_eq!(of("\u{ad}soft\u{ad}ly a\u{200b}b"), ["soft\u{ad}ly", "a", "b"]);
        assert_eq!(of(" …—"), [""; 0]);
        assert_eq!(of("ガイド ｶﾞｲ 2024년에 CD를"), ["ガ", "イ", "ド", "ｶﾞ", "ｲ", "2024", "년", "에", "CD", "를"]);
        assert_eq!(of("\u{1112}\u{1161}\u{11a8}\u{1100}\u{116d}"), ["\u{1112}\u{1161}\u{11a8}", "\u{1100}\u{116d}"]);
    }

    #[test]
    fn a_number_is_one_word_in_the_digits_of_any_script() {
        for (text, expected) in [
            ("１２.５", "12.5"),
            ("約１，０００．５円", "約 1,000.5 円"),
            ("१२.५ ๑,๒", "12.5 1,2"),
            ("\u{661}\u{66c}\u{660}\u{66b}\u{665}", "1,0.5"),
            ("１２．ａ ３.", "12 a 3"),
            ("2025，2026", "2025 2026"),
        ] {
            let found: Vec<_> = words(text).map(|word| Form::default().of(word)).collect();
            assert_eq!(found.join(" "), expected, "{text}");
        }
    }

    #[test]
    fn greek_words_to_which_two_rules_apply_are_stemmed() {
        let greek = Form { stems_of: Language::find("el"), ..Form::default() };
        assert_eq!(greek.of("αντίθετε"), "αντιθετ");
        assert_eq!(greek.of("παγαίνετε"), "παγαινετ");
    }

    #[test]
    fn case_and_diacritics_make_no_difference_unless_they_are_asked_for() {
        let plain = Form::default();
        assert_eq!(plain.of("Élan"), "elan");
        assert_eq!((plain.of("Yaʿqūb"), plain.of("ʿ")), ("yaqub".into(), "ʿ".into()));
        assert_eq!(plain.of("E\u{301}lan"), "elan");
        assert_eq!(Form { case_sensitive: true, ..plain }.of("Élan"), "Elan");
        assert_eq!(Form { case_sensitive: true, ..plain }.of("Łódź"), "Lodz");
        let exact = Form { diacritics_sensitive: true, ..plain };
        assert_eq!((exact.of("Élan"), exact.of("E\u{301}lan")), ("élan".into(), "élan".into()));
        let stems_of = Some(Language::ENGLISH);
        assert_eq!(Form { stems_of, ..plain }.of("Running"), "run");
        // A vowel sign of Hindi and the voicing mark of kana are no diacritics.
        assert_ne!(plain.of("कि"), plain.of("क"));
        assert_ne!(plain.of("ぎ"), plain.of("き"));
    }

    #[test]
    fn typographic_variants_are_folded() {
        for (word, folded) in [
            ("Straße", "strasse"),
            ("ﬁgures", "figures"),
            ("soft\u{ad}ly", "softly"),
            ("Œuvre", "oeuvre"),
            ("Søren", "soren"),
            ("İstanbul", "istanbul"),
            ("ＡＢ１", "ab1"),
            ("οδός", "οδοσ"),
            ("ᾠδὴ", "ωδη"),
            ("ᾯ", "ω"),
            ("\u{6a9}\u{6cc}\u{649}\u{629}\u{6c0}", "\u{643}\u{64a}\u{64a}\u{647}\u{647}"),
            ("\u{660}\u{669}\u{6f4}\u{967}", "0941"),
        ] {
            assert_eq!(Form::default().of(word), folded);
        }
    }
}
