//! Reads the locales that collations and date formats name.

use icu_locale::{LocaleCanonicalizer, LocaleExpander};
use icu_locale_core::{LanguageIdentifier, Locale};

/// Reads a language tag such as `sv-SE`, or a POSIX name such as `sv_SE.UTF-8`. `None` if it is malformed, or its language
/// does not exist.
pub(super) fn read(text: &str) -> Option<Locale> {
    let text = text.trim();
    let name = text.split_once('.').map_or(text, |(name, _encoding)| name);
    let mut locale = Locale::try_from_str(&name.replace('_', "-")).ok()?;
    // It replaces three-letter and withdrawn codes, such as `swe` and `iw`.
    LocaleCanonicalizer::new_extended().canonicalize(&mut locale);
    // Every language in CLDR has a likely script, even if it has no rules of its own.
    let mut language = LanguageIdentifier::from(locale.id.language);
    LocaleExpander::new_extended().maximize(&mut language);
    (locale.id.language.is_unknown() || language.script.is_some()).then_some(locale)
}
