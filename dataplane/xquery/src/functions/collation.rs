//! Collations (F&O 3.1 §5.3): codepoints, ASCII without case, and the Unicode Collation Algorithm (UCA) through ICU4X.
//!
//! ICU4X has no search. `contains` and similar functions under UCA therefore compare candidate substrings. A long text
//! has many of them, so each is charged for.

use crate::eval::CallContext;
use icu_collator::options::{AlternateHandling, CaseLevel, CollatorOptions, MaxVariable, Strength};
use icu_collator::preferences::CollationCaseFirst;
use icu_collator::{Collator, CollatorBorrowed, CollatorPreferences};
use phoenixmldb_xdm::atomic::compare::{self, Comparison};
use phoenixmldb_xdm::error::{Result, fail, quoted};
use phoenixmldb_xdm::{QueryBudget, Str};
use std::cmp::Ordering;
use std::fmt;
use std::sync::Arc;

/// URI of the collation that compares codepoints.
pub(crate) const CODEPOINT: &str = "http://www.w3.org/2005/xpath-functions/collation/codepoint";
const ASCII: &str = "http://www.w3.org/2005/xpath-functions/collation/html-ascii-case-insensitive";
pub(crate) const UCA: &str = "http://www.w3.org/2013/collation/UCA";

/// Finds a collation for the evaluator; `None` stands for codepoints. Error: one with this `code`.
pub(crate) fn find(uri: &str, base: Option<&str>, code: &'static str) -> Result<Option<Arc<dyn compare::Collation>>> {
    Collation::named(uri, base).map(Collation::shared).map_err(|error| fail(code, error.message))
}

/// Bytes that are compared in one step of work.
const BYTES_PER_STEP: u64 = 64;

/// A way to compare texts that a URI names.
#[derive(Clone)]
pub(crate) enum Collation {
    /// Compares codepoints.
    Codepoint,
    /// Compares codepoints, with `A` to `Z` equal to `a` to `z`.
    AsciiCaseInsensitive,
    /// The Unicode Collation Algorithm with the parameters of the URI.
    Uca(Arc<CollatorBorrowed<'static>>),
}

impl Collation {
    /// Finds a collation by its URI, which may be relative to `base`. Error: FOCH0002.
    pub(crate) fn named(uri: &str, base: Option<&str>) -> Result<Self> {
        // Almost all calls ask for this collation.
        if uri == CODEPOINT {
            return Ok(Self::Codepoint);
        }
        let resolved = super::uri::resolve(uri, base).unwrap_or_else(|| uri.to_owned());
        match resolved.split_once('?') {
            None if resolved == CODEPOINT => Ok(Self::Codepoint),
            None if resolved == ASCII => Ok(Self::AsciiCaseInsensitive),
            None if resolved == UCA => uca(""),
            Some((UCA, parameters)) => uca(parameters),
            _ => Err(fail("FOCH0002", format!("unknown collation {resolved}"))),
        }
    }

    /// The collation in the form that comparisons of atomic values need; `None` for codepoints.
    #[must_use]
    pub(crate) fn shared(self) -> Option<Arc<dyn compare::Collation>> {
        match self {
            Self::Codepoint => None,
            other => Some(Arc::new(other)),
        }
    }

    /// The order of two texts.
    #[must_use]
    pub(crate) fn compare(&self, a: &str, b: &str) -> Ordering {
        match self {
            Self::Codepoint => a.cmp(b),
            Self::AsciiCaseInsensitive => {
                let low = |c: u8| c.to_ascii_lowercase();
                a.bytes().map(low).cmp(b.bytes().map(low))
            }
            Self::Uca(collator) => collator.compare(a, b),
        }
    }

    /// Bytes that compare as the texts do.
    #[must_use]
    pub(crate) fn key(&self, text: &str) -> Vec<u8> {
        match self {
            Self::Codepoint => text.as_bytes().to_vec(),
            Self::AsciiCaseInsensitive => text.to_ascii_lowercase().into_bytes(),
            Self::Uca(collator) => {
                let mut key = Vec::new();
                // Writing to a vector cannot fail.
                let _ = collator.write_sort_key_to(text, &mut key);
                key
            }
        }
    }

    /// Whether a candidate substring equals the text that is searched for. Errors: those of the budget.
    fn is_same(&self, candidate: &str, part: &str, budget: &QueryBudget) -> Result<bool> {
        budget.charge(1 + candidate.len().min(part.len()) as u64 / BYTES_PER_STEP)?;
        Ok(self.compare(candidate, part) == Ordering::Equal)
    }

    /// Finds the first range of `text` that equals `part`; of several ranges with the same beginning the shortest.
    /// Errors: those of the budget.
    pub(crate) fn search(&self, text: &str, part: &str, budget: &QueryBudget) -> Result<Option<(usize, usize)>> {
        if part.is_empty() {
            return Ok(Some((0, 0)));
        }
        Ok(match self {
            Self::Codepoint => text.find(part).map(|at| (at, at + part.len())),
            Self::AsciiCaseInsensitive => {
                let at = text.to_ascii_lowercase().find(&part.to_ascii_lowercase());
                at.map(|at| (at, at + part.len()))
            }
            Self::Uca(_) => {
                if self.compare(part, "") == Ordering::Equal {
                    return Ok(Some((0, 0)));
                }
                for (first, _) in text.char_indices() {
                    let Some(length) = self.prefix(&text[first..], part, budget)? else { continue };
                    // The match has to be minimal, so ignored characters at its front are excluded.
                    let (mut from, to) = (first, first + length);
                    for (later, _) in text[first..to].char_indices().skip(1) {
                        if !self.is_same(&text[first + later..to], part, budget)? {
                            break;
                        }
                        from = first + later;
                    }
                    return Ok(Some((from, to)));
                }
                None
            }
        })
    }

    /// The length of the shortest prefix of `text` that equals `part`. Errors: those of the budget.
    pub(crate) fn prefix(&self, text: &str, part: &str, budget: &QueryBudget) -> Result<Option<usize>> {
        Ok(match self {
            Self::Codepoint => text.starts_with(part).then_some(part.len()),
            Self::AsciiCaseInsensitive => {
                text.get(..part.len()).filter(|head| head.eq_ignore_ascii_case(part)).map(str::len)
            }
            Self::Uca(_) => {
                for to in text.char_indices().map(|(at, _)| at).chain([text.len()]) {
                    if self.is_same(&text[..to], part, budget)? {
                        return Ok(Some(to));
                    }
                }
                None
            }
        })
    }

    /// Whether `text` ends with a part that equals `part`. Errors: those of the budget.
    pub(crate) fn is_suffix(&self, text: &str, part: &str, budget: &QueryBudget) -> Result<bool> {
        Ok(match self {
            Self::Codepoint => text.ends_with(part),
            Self::AsciiCaseInsensitive => text.to_ascii_lowercase().ends_with(&part.to_ascii_lowercase()),
            Self::Uca(_) => {
                for from in text.char_indices().map(|(at, _)| at).chain([text.len()]) {
                    if self.is_same(&text[from..], part, budget)? {
                        return Ok(true);
                    }
                }
                false
            }
        })
    }
}

impl fmt::Debug for Collation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(compare::Collation::uri(self))
    }
}

impl compare::Collation for Collation {
    fn uri(&self) -> &str {
        match self {
            Self::Codepoint => CODEPOINT,
            Self::AsciiCaseInsensitive => ASCII,
            Self::Uca(_) => UCA,
        }
    }

    fn compare(&self, a: &str, b: &str) -> Ordering {
        Self::compare(self, a, b)
    }

    fn sort_key(&self, text: &str) -> Vec<u8> {
        self.key(text)
    }
}

/// How a function compares values: under the collation that an optional argument names, or under the default one.
pub(super) fn comparison(ctx: &CallContext<'_>, name: Option<Str>) -> Result<Comparison> {
    let collation = of(ctx, name)?.shared();
    Ok(Comparison { implicit_zone: ctx.evaluator.dynamic.implicit_zone(), collation })
}

/// Reads the parameters of a UCA collation, which semicolons separate (§5.3.4). Unsupported ones, such as `reorder`,
/// are ignored unless `fallback=no` asks for an error. An unknown language is an error unless `fallback=yes` is given,
/// because the order of another language looks right at first.
fn uca(parameters: &str) -> Result<Collation> {
    let mut options = CollatorOptions::default();
    let mut preferences = CollatorPreferences::default();
    let mut with_fallback = None;
    let bad = |key: &str, value: &str| fail("FOCH0002", format!("collation parameter {key}={value} is not supported"));
    let mut refused = None;
    let mut unknown_language = None;
    for parameter in parameters.split(';').filter(|parameter| !parameter.is_empty()) {
        let (key, value) = parameter.split_once('=').unwrap_or((parameter, ""));
        match (key, value) {
            ("fallback", "yes") => with_fallback = Some(true),
            ("fallback", "no") => with_fallback = Some(false),
            ("lang", language) if !language.is_empty() => match super::locale::read(language) {
                Some(locale) => preferences.extend(CollatorPreferences::from(&locale)),
                None => unknown_language = Some(language),
            },
            ("strength", "primary" | "1") => options.strength = Some(Strength::Primary),
            ("strength", "secondary" | "2") => options.strength = Some(Strength::Secondary),
            ("strength", "tertiary" | "3") => options.strength = Some(Strength::Tertiary),
            ("strength", "quaternary" | "4") => options.strength = Some(Strength::Quaternary),
            ("strength", "identical" | "5") => options.strength = Some(Strength::Identical),
            ("alternate", "non-ignorable") => options.alternate_handling = Some(AlternateHandling::NonIgnorable),
            ("alternate", "shifted" | "blanked") => options.alternate_handling = Some(AlternateHandling::Shifted),
            ("caseLevel", "yes") => options.case_level = Some(CaseLevel::On),
            ("caseLevel", "no") => options.case_level = Some(CaseLevel::Off),
            ("caseFirst", "upper") => preferences.case_first = Some(CollationCaseFirst::Upper),
            ("caseFirst", "lower") => preferences.case_first = Some(CollationCaseFirst::Lower),
            ("numeric", "yes") => {
                preferences.numeric_ordering = Some(icu_collator::preferences::CollationNumericOrdering::True);
            }
            ("maxVariable", "space") => options.max_variable = Some(MaxVariable::Space),
            ("maxVariable", "punct") => options.max_variable = Some(MaxVariable::Punctuation),
            ("maxVariable", "symbol") => options.max_variable = Some(MaxVariable::Symbol),
            ("maxVariable", "currency") => options.max_variable = Some(MaxVariable::Currency),
            ("numeric" | "backwards", "no") | ("normalization", "yes" | "no") => {}
            (key, value) => refused = Some(bad(key, value)),
        }
    }
    if let Some(language) = unknown_language.filter(|_| with_fallback != Some(true)) {
        let advice = "use a tag such as sv or de-AT, and separate parameters with semicolons";
        return Err(fail("FOCH0002", format!("unknown language {} in a collation; {advice}", quoted(language))));
    }
    match refused {
        Some(error) if with_fallback == Some(false) => Err(error),
        _ => {
            let collator = Collator::try_new(preferences, options);
            let collator = collator.map_err(|error| fail("FOCH0002", error.to_string()))?;
            Ok(Collation::Uca(Arc::new(collator)))
        }
    }
}

/// The collation that an optional argument names, or the default one.
pub(super) fn of(ctx: &CallContext<'_>, name: Option<Str>) -> Result<Collation> {
    match name {
        Some(uri) => {
            let context = ctx.static_context;
            Collation::named(context.collation_uri(&uri), context.base_uri.as_deref())
        }
        None => default(ctx),
    }
}

/// The default collation of the static context.
pub(super) fn default(ctx: &CallContext<'_>) -> Result<Collation> {
    Collation::named(ctx.static_context.collation_uri(&ctx.static_context.default_collation), None)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn strength_decides_what_is_equal() {
        let primary = Collation::named("http://www.w3.org/2013/collation/UCA?lang=en;strength=primary", None).unwrap();
        assert_eq!(primary.compare("resume", "R\u{E9}sum\u{E9}"), Ordering::Equal);
        assert_eq!(primary.key("A"), primary.key("a"));
        let budget = QueryBudget::default();
        assert_eq!(primary.search("xxABcd", "abc", &budget).unwrap(), Some((2, 5)));
        assert_eq!(primary.search("xx", "abc", &budget).unwrap(), None);
        assert!(primary.is_suffix("xxABC", "abc", &budget).unwrap());
        // A search in a long text has to end when the budget is exhausted.
        let short = QueryBudget::new(100_000, None);
        assert!(primary.search(&"x".repeat(10_000), "abc", &short).is_err());
        let exact = Collation::named(CODEPOINT, None).unwrap();
        assert_ne!(exact.compare("a", "A"), Ordering::Equal);
    }

    #[test]
    fn a_language_is_used_or_refused() {
        let order =
            |language: &str| Collation::named(&format!("{UCA}?lang={language}"), None).map(|it| it.compare("ä", "z"));
        for swedish in ["sv", "sv-SE", "sv_SE", "sv_SE.UTF-8", "SV", "swe"] {
            assert_eq!(order(swedish).unwrap(), Ordering::Greater, "{swedish}");
        }
        for other in ["de", "de-u-co-phonebk", "la", "grc", "und", "", "xx;fallback=yes"] {
            assert_eq!(order(other).unwrap(), Ordering::Less, "{other}");
        }
        for unknown in ["swedish", "xx", "dk", "sv SE", "sv&strength=1"] {
            assert!(order(unknown).unwrap_err().message.contains(unknown), "{unknown}");
        }
    }

    #[test]
    fn unknown_collations_are_refused() {
        assert!(Collation::named("http://example.com/c", None).is_err());
        assert!(Collation::named("http://www.w3.org/2013/collation/UCA?fallback=no;strength=9", None).is_err());
        let reordered = |fallback: &str| {
            Collation::named(
                &format!("http://www.w3.org/2013/collation/UCA?reorder=digit,Latn;fallback={fallback}"),
                None,
            )
        };
        assert!(reordered("no").is_err());
        assert_eq!(reordered("yes").unwrap().compare("a", "b"), Ordering::Less);
    }
}
