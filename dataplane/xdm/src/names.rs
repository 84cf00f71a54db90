//! Names: prefix, namespace and local part, kept once per tree.

use crate::Str;
use hashbrown::HashMap;
use std::fmt;
use std::hash::{Hash, Hasher};

/// Namespace of the prefix `xml`, bound in every document.
pub const XML_NAMESPACE: &str = "http://www.w3.org/XML/1998/namespace";
/// Namespace of `xmlns`. No prefix may be bound to it.
pub const XMLNS_NAMESPACE: &str = "http://www.w3.org/2000/xmlns/";

/// An expanded QName. Two names are equal when their namespace and local part are; the prefix only remembers how the
/// name was written.
#[derive(Clone, Debug, Default)]
pub struct QName {
    /// The prefix as written; empty when there is none.
    pub prefix: Str,
    /// The namespace URI; empty for names in no namespace.
    pub uri: Str,
    /// The name without its prefix.
    pub local: Str,
}

impl QName {
    /// A name from its parts.
    pub fn new(prefix: impl Into<Str>, uri: impl Into<Str>, local: impl Into<Str>) -> Self {
        Self { prefix: prefix.into(), uri: uri.into(), local: local.into() }
    }

    /// A name in no namespace.
    pub fn local(local: impl Into<Str>) -> Self {
        Self { local: local.into(), ..Self::default() }
    }

    /// The name as written in a document: `prefix:local` or `local`.
    #[must_use]
    pub fn lexical(&self) -> String {
        if self.prefix.is_empty() { self.local.to_string() } else { format!("{}:{}", self.prefix, self.local) }
    }
}

impl PartialEq for QName {
    #[inline]
    fn eq(&self, other: &Self) -> bool {
        // Most names differ in their length or first letter, and have no namespace, which saves two calls.
        let same =
            |a: &str, b: &str| a.len() == b.len() && (a.is_empty() || a.as_bytes()[0] == b.as_bytes()[0] && a == b);
        same(&self.local, &other.local) && same(&self.uri, &other.uri)
    }
}
impl Eq for QName {}

impl Hash for QName {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.local.hash(state);
        self.uri.hash(state);
    }
}

impl fmt::Display for QName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.uri.is_empty() { f.write_str(&self.local) } else { write!(f, "Q{{{}}}{}", self.uri, self.local) }
    }
}

/// Index of a name in the [`NameTable`] of its tree.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, PartialOrd, Ord)]
pub struct NameId(pub u32);

impl NameId {
    /// The id of nodes without a name.
    pub const NONE: Self = Self(u32::MAX);
}

/// The names of one tree. Names that differ only in their prefix have different ids; [`NameTable::expanded`] maps them
/// to one.
#[derive(Clone, Debug, Default)]
pub struct NameTable {
    names: Vec<QName>,
    /// For each name the id of the first one with the same namespace and local part.
    expanded: Vec<NameId>,
    first: HashMap<QName, NameId>,
    /// The names that differ from an earlier one only in their prefix, by its id.
    respelled: HashMap<(NameId, Str), NameId>,
}

impl NameTable {
    /// The id of a name. Adds the name if it is new.
    pub fn intern(&mut self, name: &QName) -> NameId {
        let new = NameId(u32::try_from(self.names.len()).expect("a document has fewer than 2^32 names"));
        let first = self.find(name);
        let id = match first {
            Some(first) if self.names[first.0 as usize].prefix == name.prefix => first,
            Some(first) => *self.respelled.entry((first, name.prefix.clone())).or_insert(new),
            None => *self.first.entry(name.clone()).or_insert(new),
        };
        if id == new {
            self.names.push(name.clone());
            self.expanded.push(first.unwrap_or(new));
        }
        id
    }

    pub(crate) fn reserve(&mut self, names: usize) {
        self.names.reserve(names);
        self.expanded.reserve(names);
        self.first.reserve(names);
    }

    /// The name with this id; `None` for [`NameId::NONE`].
    #[must_use]
    #[inline]
    pub fn get(&self, id: NameId) -> Option<&QName> {
        self.names.get(id.0 as usize)
    }

    /// The id that all spellings of a name share.
    #[must_use]
    #[inline]
    pub fn expanded(&self, id: NameId) -> NameId {
        self.expanded.get(id.0 as usize).copied().unwrap_or(NameId::NONE)
    }

    /// The shared id of a name, whatever its prefix; `None` when no node of the tree has that name.
    #[must_use]
    pub fn find(&self, name: &QName) -> Option<NameId> {
        self.first.get(name).copied()
    }

    /// Whether another table has the same names, prefixes included, under the same ids.
    #[must_use]
    pub fn has_same_names(&self, other: &Self) -> bool {
        let is_same = |(one, other): (&QName, &QName)| one == other && one.prefix == other.prefix;
        self.names.len() == other.names.len() && self.names.iter().zip(&other.names).all(is_same)
    }

    /// All names, in the order in which they were added.
    #[must_use]
    pub fn all(&self) -> &[QName] {
        &self.names
    }
}

/// Whether `c` may begin an XML name without colon (XML 1.0 fifth edition, production 4).
#[must_use]
pub fn is_name_start(c: char) -> bool {
    matches!(c, 'A'..='Z' | 'a'..='z' | '_' | '\u{C0}'..='\u{D6}' | '\u{D8}'..='\u{F6}' | '\u{F8}'..='\u{2FF}'
        | '\u{370}'..='\u{37D}' | '\u{37F}'..='\u{1FFF}' | '\u{200C}'..='\u{200D}' | '\u{2070}'..='\u{218F}'
        | '\u{2C00}'..='\u{2FEF}' | '\u{3001}'..='\u{D7FF}' | '\u{F900}'..='\u{FDCF}' | '\u{FDF0}'..='\u{FFFD}'
        | '\u{10000}'..='\u{EFFFF}')
}

/// Whether `c` may continue an XML name (production 4a, without colon).
#[must_use]
pub fn is_name_char(c: char) -> bool {
    is_name_start(c) || matches!(c, '-' | '.' | '0'..='9' | '\u{B7}' | '\u{300}'..='\u{36F}' | '\u{203F}'..='\u{2040}')
}

/// Whether an attribute with this name is an ID without being declared as one.
#[must_use]
#[inline]
pub fn is_xml_id(name: &QName) -> bool {
    name.local == "id" && name.uri == XML_NAMESPACE
}

/// Whether `text` is a name without a colon.
#[must_use]
pub fn is_ncname(text: &str) -> bool {
    let mut chars = text.chars();
    chars.next().is_some_and(is_name_start) && chars.all(is_name_char)
}

/// The first character of a text that XML 1.0 forbids.
#[must_use]
pub fn find_non_xml_char(text: &str) -> Option<char> {
    // Without branches, so that it is vectorized. U+FFFE and U+FFFF begin with the byte 0xEF.
    let is_suspect = |byte: u8| ((byte < b' ') & (byte != b'\t') & (byte != b'\n') & (byte != b'\r')) | (byte == 0xEF);
    let has_suspect = text.bytes().fold(false, |found, byte| found | is_suspect(byte));
    if has_suspect { text.chars().find(|c| !is_xml_char(*c)) } else { None }
}

/// Whether `c` is an XML 1.0 character (production 2).
#[must_use]
pub fn is_xml_char(c: char) -> bool {
    matches!(c, '\t' | '\n' | '\r' | '\u{20}'..='\u{D7FF}' | '\u{E000}'..='\u{FFFD}' | '\u{10000}'..='\u{10FFFF}')
}
