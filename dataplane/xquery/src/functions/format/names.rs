//! The names of months and days in other languages than English, from the locales of the GNU C Library.

use icu_locale::LocaleExpander;
use icu_locale_core::LanguageIdentifier;
use pure_rust_locales::{Locale, locale_match};

/// A name, and the abbreviation that its language uses.
#[derive(Clone, Copy)]
pub(super) struct Name {
    pub(super) full: &'static str,
    pub(super) short: Option<&'static str>,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Names(Locale);

impl Names {
    /// For a tag such as `de` or `de-AT`. `None` if the language is not known.
    pub(crate) fn of(language: &str) -> Option<Self> {
        let given = crate::functions::locale::read(language)?.id;
        let with_region = |mut id: LanguageIdentifier| {
            LocaleExpander::new_common().maximize(&mut id);
            // The locales have no name for Norwegian as a whole.
            let language = if id.language.as_str() == "no" { "nb" } else { id.language.as_str() };
            let name = format!("{language}_{}", id.region?);
            let latin = id.script.filter(|script| script.as_str() == "Latn").map(|_| format!("{name}@latin"));
            latin.iter().chain([&name]).find_map(|name| Locale::try_from(name.as_str()).ok())
        };
        let language = Some(given.language).filter(|language| !language.is_unknown())?;
        with_region(given).or_else(|| with_region(language.into())).map(Self)
    }

    /// `month` counts from 0. Many languages decline its name beside a day.
    pub(super) fn month(self, month: usize, has_day: bool) -> Name {
        let alone = |names: Option<&'static [&'static str]>| names.filter(|_| !has_day);
        let full = alone(locale_match!(self.0 => LC_TIME::ALT_MON)).unwrap_or(locale_match!(self.0 => LC_TIME::MON));
        let short =
            alone(locale_match!(self.0 => LC_TIME::AB_ALT_MON)).unwrap_or(locale_match!(self.0 => LC_TIME::ABMON));
        Name { full: full[month], short: Some(short[month].trim()) }
    }

    /// `weekday` counts from Monday.
    pub(super) fn day(self, weekday: usize) -> Name {
        let from_sunday = (weekday + 1) % 7;
        let short = locale_match!(self.0 => LC_TIME::ABDAY)[from_sunday];
        Name { full: locale_match!(self.0 => LC_TIME::DAY)[from_sunday], short: Some(short.trim()) }
    }
}
