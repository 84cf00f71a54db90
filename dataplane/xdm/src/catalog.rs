//! OASIS XML Catalogs 1.1, which map the web addresses and public identifiers in published files to copies.
//!
//! One rule serves schemas, stylesheets and DTDs: a reference that cannot be followed is looked up as it is, and then relative to
//! the referring file. The catalogs named [`FILE_NAME`] beside and above that file apply, the nearest first, and then those that the
//! caller adds. Entries for system identifiers and for URIs are interchangeable, because published catalogs use either for the
//! same purpose.

use crate::limits::{CATALOG_BYTES_MAX, CATALOG_FILES_MAX};
use crate::lines::positions;
pub use crate::reference::Identifier;
use crate::reference::join;
use crate::{Node, NodeKind, ParseOptions, parse_xml};
use hashbrown::{HashMap, HashSet};
use std::cmp::Reverse;
use std::fmt;
use std::sync::Arc;

/// The catalogs that are found without a reference to them have this name.
pub const FILE_NAME: &str = "catalog.xml";

const NAMESPACE: &str = "urn:oasis:names:tc:entity:xmlns:xml:catalog";

/// Returns the content at a URI, or `None` if there is none or it must not be read.
pub type ReadFile<'a> = &'a mut dyn FnMut(&str) -> Option<Vec<u8>>;

/// A catalog that is malformed, circular or too large.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CatalogError {
    /// The file with the error.
    pub uri: String,
    /// Counted from 1.
    pub line: u32,
    /// What is wrong, without the place.
    pub message: String,
}

impl fmt::Display for CatalogError {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}, line {}: {}", self.uri, self.line, self.message)
    }
}

/// In the order of precedence.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Rule {
    Exact,
    Rewrite,
    Suffix,
    Delegate,
    Public,
    DelegatePublic,
    Next,
}

struct Entry {
    rule: Rule,
    pattern: String,
    target: String,
    line: u32,
}

fn collapsed(text: &str) -> String {
    Vec::from_iter(text.split_ascii_whitespace()).join(" ")
}

/// Escapes what a URI must not contain, so that both spellings match (§6.3).
fn normalized(uri: &str) -> String {
    let uri = uri.trim();
    let mut escaped = String::new();
    for byte in uri.strip_prefix("./").unwrap_or(uri).bytes() {
        match byte {
            b'!'..=b'~' if !b"\"<>\\^`{|}".contains(&byte) => escaped.push(char::from(byte)),
            _ => escaped.push_str(&format!("%{byte:02X}")),
        }
    }
    escaped
}

/// The public identifier that a `urn:publicid:` stands for (§6.4).
fn unwrapped(urn: &str) -> Option<String> {
    const SPELLINGS: [(&str, &str); 11] = [
        ("+", " "),
        (":", "//"),
        (";", "::"),
        ("%2B", "+"),
        ("%3A", ":"),
        ("%2F", "/"),
        ("%3B", ";"),
        ("%27", "'"),
        ("%3F", "?"),
        ("%23", "#"),
        ("%25", "%"),
    ];
    let wrapped = urn.trim().strip_prefix("urn:publicid:")?.to_owned();
    Some(SPELLINGS.iter().fold(wrapped, |text, (old, new)| text.replace(old, new)))
}

/// How the file at `base` would refer to `uri`; `None` if they have different schemes, or none.
fn relative(base: &str, uri: &str) -> Option<String> {
    let (scheme, _) = base.split_once("://")?;
    uri.strip_prefix(scheme)?.strip_prefix("://")?;
    let folders = base.rmatch_indices('/').map(|(at, _)| &base[..=at]);
    let (levels, rest) = folders.enumerate().find_map(|(levels, folder)| Some((levels, uri.strip_prefix(folder)?)))?;
    Some("../".repeat(levels) + rest)
}

/// The rule of an element, and the attributes with its pattern and its target.
fn syntax(element: &str) -> Option<(Rule, &'static str, &'static str)> {
    Some(match element {
        "uri" => (Rule::Exact, "name", "uri"),
        "system" => (Rule::Exact, "systemId", "uri"),
        "rewriteURI" => (Rule::Rewrite, "uriStartString", "rewritePrefix"),
        "rewriteSystem" => (Rule::Rewrite, "systemIdStartString", "rewritePrefix"),
        "uriSuffix" => (Rule::Suffix, "uriSuffix", "uri"),
        "systemSuffix" => (Rule::Suffix, "systemIdSuffix", "uri"),
        "delegateURI" => (Rule::Delegate, "uriStartString", "catalog"),
        "delegateSystem" => (Rule::Delegate, "systemIdStartString", "catalog"),
        "public" => (Rule::Public, "publicId", "uri"),
        "delegatePublic" => (Rule::DelegatePublic, "publicIdStartString", "catalog"),
        "nextCatalog" => (Rule::Next, "catalog", "catalog"),
        _ => return None,
    })
}

fn attribute(element: &Node, name: &str) -> Option<String> {
    let rows = (element.pre + 1..element.tree.len()).map(|row| element.at(row));
    let mut attributes = rows.take_while(|node| node.kind() == NodeKind::Attribute);
    attributes
        .find(|node| node.name().is_some_and(|own| own.lexical() == name))
        .map(|node| collapsed(node.string_value()))
}

/// Whether a file is meant to be a catalog. Many a `catalog.xml` lists products or tests instead.
#[must_use]
pub fn is_catalog(content: &[u8]) -> bool {
    crate::input::decode(content).unwrap_or_else(|_| String::from_utf8_lossy(content)).contains(NAMESPACE)
}

/// The entries in the order in which they are tried.
fn parse(uri: &str, content: &[u8]) -> Result<Vec<Entry>, CatalogError> {
    let error = |line: u32, message: String| CatalogError { uri: uri.to_owned(), line, message };
    let tree = parse_xml(content, &ParseOptions::default()).map_err(|wrong| error(wrong.line, wrong.message))?;
    let positions = positions(&tree, &crate::input::decode(content).unwrap_or_default());
    let mut entries = Vec::new();
    // By level.
    let mut bases = vec![uri.to_owned()];
    let mut bytes = 0;
    let mut row = 1;
    while row < tree.len() {
        let node = Node::root_of(&tree).at(row);
        let Some(name) = node.name().filter(|name| node.kind() == NodeKind::Element && name.uri == NAMESPACE) else {
            row += tree.size(row) + 1;
            continue;
        };
        let line = positions[row as usize].line;
        bases.truncate(usize::from(tree.level(row)));
        let base = join(&bases[bases.len() - 1], &attribute(&node, "xml:base").unwrap_or_default());
        bytes += base.len();
        if bytes > CATALOG_BYTES_MAX {
            return Err(error(
                line,
                format!("the catalog expands to more than {} MiB; shorten it", CATALOG_BYTES_MAX >> 20),
            ));
        }
        if let Some((rule, pattern, target)) = syntax(&name.local) {
            let required = |wanted: &str| {
                attribute(&node, wanted)
                    .ok_or_else(|| error(line, format!("<{}> needs the attribute {wanted}", name.local)))
            };
            let pattern = match rule {
                Rule::Next => String::new(),
                Rule::Public | Rule::DelegatePublic => required(pattern)?,
                Rule::Exact | Rule::Rewrite | Rule::Suffix | Rule::Delegate => normalized(&required(pattern)?),
            };
            let target = required(target)?.replace('\\', "/").replace(' ', "%20");
            entries.push(Entry {
                rule,
                pattern,
                target: join(&base, if target.is_empty() { "./" } else { &target }),
                line,
            });
        } else if !matches!(name.local.as_str(), "catalog" | "group") {
            return Err(error(
                line,
                format!("<{}> is not an entry of a catalog; use uri, rewriteURI, public or nextCatalog", name.local),
            ));
        }
        bases.push(base);
        row += 1;
    }
    entries.sort_by_key(|entry| (entry.rule, Reverse(entry.pattern.len())));
    Ok(entries)
}

/// The catalogs that have been read so far. A missing one has no entries.
#[derive(Default)]
pub struct Catalogs(HashMap<String, Result<Arc<[Entry]>, CatalogError>>);

struct Lookup<'a, 'r> {
    catalogs: &'a mut Catalogs,
    read: ReadFile<'r>,
    uri: String,
    public: Option<String>,
    visited: HashSet<String>,
    /// The chain of catalogs that has led to the current one.
    open: Vec<String>,
}

impl Lookup<'_, '_> {
    fn matches(&self, Entry { rule, pattern, .. }: &Entry) -> bool {
        match rule {
            Rule::Exact => self.uri == *pattern,
            Rule::Rewrite | Rule::Delegate | Rule::Next => self.uri.starts_with(pattern),
            Rule::Suffix => self.uri.ends_with(pattern),
            Rule::Public => self.public.as_ref() == Some(pattern),
            Rule::DelegatePublic => self.public.as_ref().is_some_and(|public| public.starts_with(pattern)),
        }
    }

    fn search(&mut self, catalog: &str) -> Result<Option<String>, CatalogError> {
        if !self.visited.insert(catalog.to_owned()) {
            return Ok(None);
        }
        if !self.catalogs.0.contains_key(catalog) {
            let content = (self.read)(catalog).filter(|content| is_catalog(content));
            let entries = content.map(|content| parse(catalog, &content)).transpose();
            self.catalogs.0.insert(catalog.to_owned(), entries.map(|entries| entries.unwrap_or_default().into()));
        }
        self.open.push(catalog.to_owned());
        for entry in self.catalogs.0[catalog].clone()?.iter() {
            let error = |message: String| Err(CatalogError { uri: catalog.to_owned(), line: entry.line, message });
            let found = match entry.rule {
                _ if !self.matches(entry) => None,
                Rule::Exact | Rule::Suffix | Rule::Public => Some(entry.target.clone()),
                Rule::Rewrite => Some(format!("{}{}", entry.target, &self.uri[entry.pattern.len()..])),
                _ if self.open.contains(&entry.target) => {
                    return error(format!("the reference to {} is circular; remove it", entry.target));
                }
                _ if self.visited.len() >= CATALOG_FILES_MAX => {
                    return error(format!("more than {CATALOG_FILES_MAX} catalogs are chained; merge them"));
                }
                Rule::Delegate | Rule::DelegatePublic | Rule::Next => self.search(&entry.target)?,
            };
            if found.is_some() {
                return Ok(found);
            }
        }
        self.open.pop();
        Ok(None)
    }
}

impl Catalogs {
    /// The URI of the copy, according to the catalogs around each of the `referrers` in turn. It is not checked in any way.
    pub fn resolve(
        &mut self,
        wanted: Identifier<'_>,
        referrers: &[&str],
        read: ReadFile<'_>,
    ) -> Result<Option<String>, CatalogError> {
        let around = |referrer: &&str| {
            let folders = referrer.rmatch_indices('/').map(|(at, _)| &referrer[..=at]).chain([""]);
            let folders = folders.take_while(|folder| !folder.ends_with("//")).take(CATALOG_FILES_MAX);
            Vec::from_iter(folders.map(|folder| format!("{folder}{FILE_NAME}")))
        };
        let catalogs = Vec::from_iter(referrers.iter().flat_map(around));
        if let Some(found) = self.resolve_in(wanted, &catalogs, read)? {
            return Ok(Some(found));
        }
        match referrers.first().and_then(|base| relative(base, wanted.uri)) {
            Some(uri) => self.resolve_in(Identifier { uri: &uri, ..wanted }, &catalogs, read),
            None => Ok(None),
        }
    }

    /// The same with the catalogs at the given URIs.
    pub fn resolve_in(
        &mut self,
        wanted: Identifier<'_>,
        catalogs: &[String],
        read: ReadFile<'_>,
    ) -> Result<Option<String>, CatalogError> {
        let public = wanted.public.map(|public| unwrapped(public).unwrap_or_else(|| public.to_owned()));
        let mut lookup = Lookup {
            catalogs: self,
            read,
            uri: normalized(wanted.uri),
            public: public.or_else(|| unwrapped(wanted.uri)).as_deref().map(collapsed),
            visited: HashSet::new(),
            open: Vec::new(),
        };
        catalogs.iter().find_map(|catalog| lookup.search(catalog).transpose()).transpose()
    }
}

/// What to do about an address that no catalog maps.
#[must_use]
pub fn advice(uri: &str) -> String {
    let name = uri.replace('&', "&amp;").replace('"', "&quot;").replace('<', "&lt;");
    let file = name.rsplit(['/', ':']).find(|part| !part.is_empty()).unwrap_or_default();
    format!(
        "map the address to a copy with a {FILE_NAME} in the same or a higher folder: <catalog xmlns=\"{NAMESPACE}\"><uri name=\"{name}\" uri=\"{file}\"/></catalog>"
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_spelling_of_a_reference_finds_its_entry() {
        for (entry, uri) in [
            ("system systemId='file:///C:/Program%20Files/a.dtd'", "file:///C:/Program Files/a.dtd"),
            ("uri name='http://w.invalid/größe.xsd'", "http://w.invalid/gr%C3%B6%C3%9Fe.xsd"),
            ("public publicId='-//X//DTD A+B//EN'", "urn:publicid:-:X:DTD+A%2BB:EN"),
            ("uri name='base.rnc'", "db:///c/house/base.rnc"),
            ("uri name='./sub/base.rnc'", "db:///c/house/sub/base.rnc"),
            ("uri name='../std/base.rnc'", "db:///c/std/base.rnc"),
        ] {
            let text = format!("<catalog xmlns='{NAMESPACE}'><{entry} uri='copy'/></catalog>");
            let read = &mut |file: &str| (file == "db:///c/catalog.xml").then(|| text.clone().into_bytes());
            let mut find =
                |uri| Catalogs::default().resolve(Identifier { uri, public: None }, &["db:///c/house/g"], read);
            assert_eq!(find(uri), Ok(Some("db:///c/copy".to_owned())), "{entry}");
            assert_eq!(find("db:///c/other/base.rnc"), Ok(None), "{entry}");
        }
    }
}
