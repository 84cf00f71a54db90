//! The options of a search in search-box syntax.
//!
//! The compiler joins a search and its options into one string, with `ft:with-options`. Unlike a map, a string can be
//! sent to the shards, and planning, indexes and ranking treat it like any other search.

use super::language::Language;
use super::options::{Fuzziness, MatchOptions};
use crate::limits::{FUZZY_ERRORS_MAX, LENIENT_SEARCH_BYTES_MAX};
use phoenixmldb_xdm::error::{Result, fail, quoted};

/// Encloses the options at the start of a joined string. Unicode reserves this noncharacter for internal use.
const DELIMITER: char = '\u{fdd0}';

const NAMES: &str = "any-word, lenient, stemming, language, fuzzy, stop-words, case-sensitive, diacritics-sensitive";

#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(crate) struct BoxOptions {
    pub(super) is_lenient: bool,
    pub(super) matches_any_word: bool,
    pub(super) matching: MatchOptions,
}

impl BoxOptions {
    /// Errors: FORG0001 for an unknown option or an invalid value, FTST0009 for an unknown language.
    fn set(&mut self, name: &str, value: &str) -> Result<()> {
        let wrong =
            |expected: &str| fail("FORG0001", format!("the option {name} must be {expected}, not {}", quoted(value)));
        let flag = || value.parse::<bool>().map_err(|_| wrong("true() or false()"));
        match name {
            "any-word" => self.matches_any_word = flag()?,
            "lenient" => self.is_lenient = flag()?,
            "stemming" => self.matching.stemming = Some(flag()?),
            "stop-words" => self.matching.stop_words = Some(flag()?),
            "case-sensitive" => self.matching.case_sensitive = Some(flag()?),
            "diacritics-sensitive" => self.matching.diacritics_sensitive = Some(flag()?),
            "language" => self.matching.language = Some(Language::require(value)?),
            "fuzzy" => {
                self.matching.fuzziness = match (flag(), value.parse::<usize>()) {
                    (Ok(is_on), _) => is_on.then_some(Fuzziness::ByLength),
                    (_, Ok(errors @ 0..=FUZZY_ERRORS_MAX)) => Some(Fuzziness::Errors(errors)),
                    _ => return Err(wrong(&format!("true(), false() or a number of edits up to {FUZZY_ERRORS_MAX}"))),
                };
            }
            _ => {
                let message = format!("unknown search option {}; expected one of: {NAMES}", quoted(name));
                return Err(fail("FORG0001", message));
            }
        }
        Ok(())
    }

    /// Validates options, and joins them with a search.
    pub(crate) fn join<'a>(search: &str, given: impl IntoIterator<Item = (&'a str, &'a str)>) -> Result<String> {
        let mut options = Self::default();
        let mut written = Vec::new();
        for (name, value) in given {
            options.set(name, value)?;
            // The rest of a language tag may be any text.
            let value = if name == "language" { options.matching.language().code() } else { value };
            written.push(format!("{name}={value}"));
        }
        written.retain(|option| option != "any-word=false");
        written.sort_unstable();
        let search = if options.is_lenient { shortened(search) } else { search };
        Ok(format!("{DELIMITER}{}{DELIMITER}{search}", written.join(" ")))
    }

    /// Whether a text has a joined search with an option that the previous release would take for words.
    pub(crate) fn has_any_word(text: &str) -> bool {
        text.split(DELIMITER).skip(1).any(|options| options.starts_with("any-word"))
    }

    /// The inverse of [`Self::join`]. Any other string is a search with the default options.
    pub(super) fn split(text: &str) -> (Self, &str) {
        let joined = || {
            let (written, search) = text.strip_prefix(DELIMITER)?.split_once(DELIMITER)?;
            let mut options = Self::default();
            for option in written.split_whitespace() {
                let (name, value) = option.split_once('=')?;
                options.set(name, value).ok()?;
            }
            Some((options, search))
        };
        joined().unwrap_or((Self::default(), text))
    }
}

/// The part of a lenient search that is read. It ends between terms, because half a word would match nothing.
fn shortened(search: &str) -> &str {
    let search = search.trim();
    let (head, rest) = search.split_at(search.floor_char_boundary(LENIENT_SEARCH_BYTES_MAX));
    if rest.is_empty() || rest.starts_with(char::is_whitespace) {
        return head;
    }
    head.rsplit_once(char::is_whitespace).map_or(head, |(terms, _)| terms)
}
