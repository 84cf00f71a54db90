//! The comment with which a module selects the BaseX dialect.
//!
//! It is the last line, so that adding it moves no code, and it travels with the text through storage, digests and caches.

use percent_encoding::{AsciiSet, CONTROLS, percent_decode_str, utf8_percent_encode};
use std::collections::BTreeMap;
use std::fmt;

const OPENING: &str = "(: phoenixmldb:dialect basex ";

/// What separates the parts of the comment, or could end it.
const ESCAPED: &AsciiSet = &CONTROLS.add(b' ').add(b'%').add(b'=').add(b'(').add(b')');

/// `(: phoenixmldb:dialect basex LOCATION NAMESPACE=LOCATION … :)`, in which all locations are optional.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Directive {
    /// The URI of the module's file, which is its base URI.
    pub location: Option<String>,
    /// The location of each imported namespace. In BaseX, unrelated files often have the same namespace.
    pub imports: BTreeMap<String, String>,
}

impl Directive {
    /// `None`: the text is standard XQuery.
    #[must_use]
    pub fn of(text: &str) -> Option<Self> {
        let (_, line) = text.trim_end().strip_suffix(":)")?.rsplit_once('\n')?;
        let decode = |part: &str| percent_decode_str(part).decode_utf8_lossy().into_owned();
        let mut directive = Self::default();
        for part in line.strip_prefix(OPENING)?.split_ascii_whitespace() {
            match part.split_once('=') {
                Some((namespace, location)) => drop(directive.imports.insert(decode(namespace), decode(location))),
                None => directive.location = Some(decode(part)),
            }
        }
        Some(directive)
    }
}

/// Begins with a line break, so that it can be appended to any module.
impl fmt::Display for Directive {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let encode = |part| utf8_percent_encode(part, ESCAPED);
        write!(f, "\n{OPENING}")?;
        if let Some(location) = &self.location {
            write!(f, "{} ", encode(location))?;
        }
        for (namespace, location) in &self.imports {
            write!(f, "{}={} ", encode(namespace), encode(location))?;
        }
        writeln!(f, ":)")
    }
}
