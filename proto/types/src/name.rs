//! Names of containers and documents. A name is checked when it enters the system, and then its type says that it is
//! valid.
//!
//! Every error contains the rule, so that nobody has to look it up.

use crate::limits::{CONTAINER_NAME_BYTES_MAX, DOCUMENT_NAME_BYTES_MAX};
use crate::migrations::is_stored_as_typed;
use serde::{Deserialize, Serialize};
use std::borrow::Cow;
use std::fmt;

/// Why a text is not a valid name. The same text is never valid, so there is no point in trying again.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NameError {
    /// The name of a node or a cluster.
    #[error("{what} {text:?} is not valid: use 1 to 63 characters matching [a-z0-9][a-z0-9._-]{{0,62}}")]
    Identifier {
        /// `node id` or `cluster id`.
        what: &'static str,
        /// The text that was given.
        text: String,
    },
    /// A container name.
    #[error(
        "container name {text:?} is not valid: use 1 to 128 bytes of letters, digits, '-', '_' and '.', starting \
         with a letter or digit"
    )]
    Container {
        /// The text that was given.
        text: String,
    },
    /// A document name.
    #[error("document name {text:?} is not valid: {rule}")]
    Document {
        /// The text that was given.
        text: String,
        /// The part of the rule that the text breaks.
        rule: &'static str,
    },
    /// An index.
    #[error(
        "index {text:?} is not valid: expected an element name (total), an attribute name (@status), a name in a \
         namespace (Q{{urn:shop}}total), a path (line/price or /order/@id), or metadata(status)"
    )]
    Index {
        /// The text that was given.
        text: String,
    },
    /// The definition of an index.
    #[error("index {text:?} is not valid: {rule}")]
    IndexDefinition {
        /// The text that was given.
        text: String,
        /// The part of the rule that the text breaks.
        rule: &'static str,
    },
    /// The definition of an index has a namespace prefix that is not predeclared.
    #[error(
        "index {text:?} is not valid: the prefix {prefix} is not bound to a namespace; write Q{{uri}}{local}, or \
         {local} for any namespace; to give the index a name, put a space after the colon"
    )]
    IndexPrefix {
        /// The text that was given.
        text: String,
        /// What precedes the colon.
        prefix: String,
        /// The name that follows it.
        local: String,
    },
    /// A label.
    #[error(
        "label {text:?} is not valid: use 1 to 63 letters, digits, '.', '-' and '_', starting with a letter or digit"
    )]
    Label {
        /// The text that was given.
        text: String,
    },
    /// A key of a document's metadata.
    #[error("metadata key {text:?} is not valid: {rule}")]
    MetadataKey {
        /// The text that was given.
        text: String,
        /// The part of the rule that the text breaks.
        rule: &'static str,
    },
    /// A value of a document's metadata.
    #[error("the value of metadata key {key:?} is not valid: U+{:04X} is not a valid XML character", u32::from(*found))]
    MetadataValue {
        /// The key of the value.
        key: String,
        /// The first character that XML does not allow.
        found: char,
    },
    /// A transaction id.
    #[error("transaction id {text:?} is not valid: expected the hexadecimal digits printed by begin")]
    TransactionId {
        /// The text that was given.
        text: String,
    },
}

impl NameError {
    /// What the user can do: a similar name that is valid. Empty when there is none.
    #[must_use]
    pub fn help(&self) -> String {
        let near = match self {
            Self::Container { text } => {
                let is_allowed = |c: char| c.is_ascii_alphanumeric() || matches!(c, '-' | '_' | '.');
                let near = text.trim().replace(|c| !is_allowed(c), "_");
                ContainerName::parse(near.trim_start_matches(['-', '_', '.'])).map(|name| name.to_string()).ok()
            }
            Self::Document { text, .. } => Some(DocumentName::nearest(text).to_string()),
            Self::Identifier { .. }
            | Self::Index { .. }
            | Self::IndexDefinition { .. }
            | Self::IndexPrefix { .. }
            | Self::Label { .. }
            | Self::MetadataKey { .. }
            | Self::MetadataValue { .. }
            | Self::TransactionId { .. } => None,
        };
        near.map(|near| format!("{near:?} would be valid")).unwrap_or_default()
    }
}

/// Name of a container: an ASCII letter or digit, then ASCII letters, digits, `-`, `_` and `.`; at most 128 bytes.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, Debug)]
#[serde(try_from = "String", into = "String")]
pub struct ContainerName(String);

/// Name of a document in its container. It looks like a path, and may have what people write in names of files:
/// letters of any script with their marks, digits, blanks, brackets, quotes and most signs.
///
/// A name has at most 1,024 bytes of UTF-8. No part between slashes is empty, `.` or `..`, so a name does not begin
/// with a slash. What would mean something else in an address, a file system, a terminal or a spreadsheet is refused.
/// Names sort by code points, and queries see the documents of a container in this order.
///
/// Letters with marks are composed (Unicode's normal form C), because the same name typed on two systems has to be one
/// name. Names that have only letters, digits, `-`, `_`, `.` and `/` stay as they were typed.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, Debug)]
#[serde(try_from = "String", into = "String")]
pub struct DocumentName(String);

/// Signs that addresses, file systems or shells read as something else.
const RESERVED: [char; 7] = ['#', '?', '*', '<', '>', '|', '\\'];

/// Signs at the beginning of a cell that make spreadsheets take the cell for a formula.
const FORMULA_SIGNS: [char; 8] = ['=', '+', '-', '@', '＝', '＋', '－', '＠'];

/// Characters that nobody can see, or that change how others are shown: ranges, with the last of each.
const FORMAT_CHARS: [(char, char); 9] = [
    ('\u{AD}', '\u{AD}'),
    ('\u{61C}', '\u{61C}'),
    ('\u{70F}', '\u{70F}'),
    ('\u{180E}', '\u{180E}'),
    ('\u{200B}', '\u{200F}'),
    ('\u{202A}', '\u{202E}'),
    ('\u{2060}', '\u{206F}'),
    ('\u{FFF9}', '\u{FFFD}'),
    ('\u{E0000}', '\u{E00FF}'),
];

/// Whether nobody can see a character, or tell it from another one: control and format characters, blanks other than
/// the plain one, private and undefined characters.
pub(crate) fn is_hidden(c: char) -> bool {
    let is_blank = c != ' ' && c.is_whitespace();
    let is_format = c == '\u{FEFF}' || FORMAT_CHARS.iter().any(|(first, last)| (*first..=*last).contains(&c));
    let is_private = matches!(c, '\u{E000}'..='\u{F8FF}' | '\u{F0000}'..);
    let is_undefined = matches!(c, '\u{FDD0}'..='\u{FDEF}') || u32::from(c) & 0xFFFE == 0xFFFE;
    c.is_control() || is_blank || is_format || is_private || is_undefined
}

/// Whether a character joins its neighbours or keeps them apart, as Persian and the scripts of India need it. Between
/// other characters nobody would see it.
fn is_joiner_at_work(before: Option<char>, c: char, after: Option<char>) -> bool {
    let is_joined = |c: Option<char>| c.is_some_and(|c| !c.is_ascii() && !is_hidden(c));
    matches!(c, '\u{200C}' | '\u{200D}') && is_joined(before) && is_joined(after)
}

/// The characters of a text that no name may have, with their places in bytes.
fn invalid_chars(text: &str) -> impl Iterator<Item = (usize, char)> + '_ {
    text.char_indices().filter(|(at, c)| {
        let (before, after) = (text[..*at].chars().next_back(), text[at + c.len_utf8()..].chars().next());
        RESERVED.contains(c) || (is_hidden(*c) && !is_joiner_at_work(before, *c, after))
    })
}

/// Letters with their marks as one character each, where there is one: Unicode's normal form C.
fn composed(text: &str) -> Cow<'_, str> {
    icu_normalizer::ComposingNormalizerBorrowed::new_nfc().normalize(text)
}

impl ContainerName {
    /// Checks a name. Error: [`NameError::Container`]. The same text is never valid.
    pub fn parse(text: &str) -> Result<Self, NameError> {
        let allowed = |b: u8| b.is_ascii_alphanumeric() || matches!(b, b'-' | b'_' | b'.');
        let starts = text.bytes().next().is_some_and(|b| b.is_ascii_alphanumeric());
        if starts && text.len() <= CONTAINER_NAME_BYTES_MAX && text.bytes().all(allowed) {
            Ok(Self(text.to_owned()))
        } else {
            Err(NameError::Container { text: text.to_owned() })
        }
    }
}

impl DocumentName {
    /// Checks a name, and composes its letters. Error: [`NameError::Document`], with the broken rule. The same text is
    /// never valid.
    pub fn parse(text: &str) -> Result<Self, NameError> {
        let refuse = |rule| Err(NameError::Document { text: text.to_owned(), rule });
        let is_plain = is_stored_as_typed(text);
        let name = if is_plain { Cow::Borrowed(text) } else { composed(text) };
        if name.is_empty() || name.len() > DOCUMENT_NAME_BYTES_MAX {
            return refuse("it must be 1 to 1024 bytes long");
        }
        if name.as_bytes().split(|byte| *byte == b'/').any(|part| matches!(part, b"" | b"." | b"..")) {
            return refuse(
                "empty, '.' and '..' segments are not allowed, which rules out a leading, trailing or double '/'",
            );
        }
        if is_plain {
            return Ok(Self(name.into_owned()));
        }
        if let Some((_, c)) = invalid_chars(&name).next() {
            return refuse(match RESERVED.contains(&c) {
                true => r"# ? * < > | and \ are not allowed: they are special in URIs and file systems",
                false => "only visible characters and plain spaces are allowed",
            });
        }
        if name.split('/').any(|part| part.starts_with(' ') || part.ends_with(' ')) {
            return refuse("a segment must not start or end with a space");
        }
        if name.starts_with(FORMULA_SIGNS) {
            return refuse("it must not start with '=', '+', '-' or '@', which spreadsheets interpret as a formula");
        }
        Ok(Self(name.into_owned()))
    }

    /// The valid name that looks most like a text; the name itself if the text is valid. Different texts can have the
    /// same nearest name.
    #[must_use]
    pub fn nearest(text: &str) -> Self {
        if let Ok(name) = Self::parse(text) {
            return name.in_normal_form().unwrap_or(name);
        }
        let text = composed(text);
        let (mut near, mut copied) = (String::new(), 0);
        for (at, c) in invalid_chars(&text) {
            near.push_str(&text[copied..at]);
            copied = at + c.len_utf8();
            match c {
                '\\' => near.push('/'),
                _ if c.is_whitespace() => near.push(' '),
                _ if is_hidden(c) && c != char::REPLACEMENT_CHARACTER => {}
                _ => near.push('_'),
            }
        }
        near.push_str(&text[copied..]);
        let parts = near.split('/').map(str::trim).filter(|part| !matches!(*part, "" | "." | ".."));
        let mut near = parts.collect::<Vec<_>>().join("/");
        if near.is_empty() || near.starts_with(FORMULA_SIGNS) {
            near.insert(0, '_');
        }
        Self(shortened(&composed(&near)))
    }

    /// The same name with composed letters, if it is another one. It can be only if [`Self::parse`] has left it as it was typed.
    #[must_use]
    pub fn in_normal_form(&self) -> Option<Self> {
        let composed = composed(&self.0);
        (*composed != *self.0).then(|| Self(composed.into_owned()))
    }
}

/// Cuts a name to the longest that is valid, and keeps its ending, such as `.xml`.
fn shortened(name: &str) -> String {
    const ENDING_BYTES_MAX: usize = 16;
    if name.len() <= DOCUMENT_NAME_BYTES_MAX {
        return name.to_owned();
    }
    let ending = name.rfind('.').map_or("", |at| &name[at..]);
    let ending = if ending.len() > ENDING_BYTES_MAX || ending.contains('/') { "" } else { ending };
    let kept = &name[..name.floor_char_boundary(DOCUMENT_NAME_BYTES_MAX - ending.len())];
    // What is left must not end in a joiner, a blank, or a part that only has dots.
    let kept = kept.trim_end_matches(['/', '.', ' ', '\u{200C}', '\u{200D}']);
    format!("{}{ending}", if kept.is_empty() { "_" } else { kept })
}

macro_rules! text_name {
    ($name:ident) => {
        impl $name {
            /// The name as text.
            #[must_use]
            pub fn as_str(&self) -> &str {
                &self.0
            }
        }
        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(&self.0)
            }
        }
        impl TryFrom<String> for $name {
            type Error = NameError;
            fn try_from(text: String) -> Result<Self, NameError> {
                Self::parse(&text)
            }
        }
        impl From<$name> for String {
            fn from(name: $name) -> String {
                name.0
            }
        }
    };
}
text_name!(ContainerName);
text_name!(DocumentName);

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn document_names_are_virtual_paths() {
        for good in ["o1.xml", "2026/05/order-1.xml", "straße_1", "a", "-a", "..."] {
            assert_eq!(DocumentName::parse(good).unwrap().as_str(), good);
        }
        for bad in ["", "/a", "a/", "a//b", "..", "a/../b", "a\n", "a?b", "a b/", "a b/./c", &"x".repeat(1025)] {
            assert!(DocumentName::parse(bad).is_err(), "{bad:?}");
        }
    }

    #[test]
    fn document_names_have_what_people_write_in_names_of_files() {
        for good in [
            "Kant Briefe (draft) [2].xml",
            "Smith, J. & Co.xml",
            "Don't \"stop\" – 100 €; a=b+c@d {x} ~!$^`.xml",
            "word/[Content_Types].xml",
            "हिन्दी की किताब.xml",
            "ภาษาไทย ที่นี่.xml",
            "שָׁלוֹם.xml",
            "می\u{200C}خواهم.xml",
            "日本語「資料」・１.xml",
            "🎉 party.xml",
            "user:17/2026-01-31T12:00:00Z",
            "100% a%20b.xml",
        ] {
            assert_eq!(DocumentName::parse(good).unwrap().as_str(), good);
        }
    }

    #[test]
    fn the_same_letters_make_the_same_name() {
        let parse = |text| DocumentName::parse(text).unwrap();
        assert_eq!(parse("re\u{301}sume\u{301}.xml"), parse("r\u{E9}sum\u{E9}.xml"));
        assert_eq!(parse("\u{1112}\u{1161}\u{11AB} 1"), parse("\u{D55C} 1"));
        let apart = parse("\u{1112}\u{1161}\u{11AB}");
        assert_eq!(apart.as_str().len(), 9, "it stays as it was typed");
        assert_eq!(apart.in_normal_form(), Some(parse("\u{D55C}")));
        assert_eq!(parse("\u{D55C}").in_normal_form(), None);
    }

    #[test]
    fn the_help_for_an_invalid_name_is_a_similar_valid_one() {
        for (bad, near) in [
            ("what? 1/2*3.xml", "what_ 1/2_3.xml"),
            ("/a//b/../c%20d", "a/b/c%20d"),
            (r"C:\data\o 1.xml", "C:/data/o 1.xml"),
            (" a\u{A0}b\tc ", "a b c"),
            ("a\u{202E}lmx.exe", "almx.exe"),
            ("=1+1.xml", "_=1+1.xml"),
            ("..", "_"),
            ("", "_"),
        ] {
            assert_eq!(DocumentName::parse(bad).unwrap_err().help(), format!("{near:?} would be valid"));
        }
        let long = DocumentName::nearest(&format!("{}.xml", "é".repeat(1000)));
        assert!(long.as_str().ends_with("é.xml") && long.as_str().len() == 1024);
        assert_eq!(ContainerName::parse("-größe 1").unwrap_err().help(), "\"gr__e_1\" would be valid");
    }

    proptest! {
        /// Names are read back from keys and log entries.
        #[test]
        fn a_valid_name_stays_as_it_is(text in ".{0,12}|[a/. =\u{301}\u{200D}\u{915}\u{94D}\u{1112}\u{1161}]{0,1100}") {
            let near = DocumentName::nearest(&text);
            prop_assert_eq!(DocumentName::parse(near.as_str()), Ok(near.clone()));
            if let Ok(name) = DocumentName::parse(&text) {
                prop_assert_eq!(DocumentName::parse(name.as_str()), Ok(name.clone()));
                prop_assert_eq!(name.in_normal_form().unwrap_or(name), near);
            }
        }
    }

    #[test]
    fn container_names_are_short_ascii() {
        for good in ["orders", "O2", "a.b-c_d"] {
            assert_eq!(ContainerName::parse(good).unwrap().as_str(), good);
        }
        for bad in ["", "-a", "a/b", "é", &"x".repeat(129)] {
            assert!(ContainerName::parse(bad).is_err(), "{bad:?}");
        }
    }
}
