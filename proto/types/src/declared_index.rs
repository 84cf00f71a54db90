//! Indexes that operators declare for a container, and how far they are built.
//!
//! ```text
//!  total                     the values of all elements with this name; the index is called total
//!  prices: total, @price     one index over several names, with a name of its own
//!  date as dateTime          only values of this type
//!  note as text in en        words, for full-text searches
//!  embedding as vector(384)  vectors, for searches by similarity
//!  (customer, date as date)  a compound index: the dates, separately for each customer
//!  lower-case(email)         texts, whatever their letter case
//!  email unique              with a value directory; `global` is the same without the constraint
//!  //@id unique              constrains the name at every depth, and not only where it is nearest to the root
//! ```
//!
//! [`IndexPath`] has the forms of paths.
//!
//! Every change of a container's indexes has a number, the index version. A write says by which version the coordinator
//! has looked for values, so that each shard knows which indexes the write is in.

use crate::index::{Index, IndexKey};
use crate::index_path::IndexPath;
use crate::index_prefixes;
use crate::limits::{COMPOUND_PATHS_MAX, INDEX_DEFINITION_BYTES_MAX, INDEX_PATHS_MAX, VECTOR_DIMENSIONS_MAX};
use crate::migrations::{Entries, IndexFormat};
use crate::name::NameError;
use crate::rules::Namespaces;
use serde::{Deserialize, Serialize};
use std::fmt;

/// Stands for the columns of a container in a request to rebuild an index. No index can have this name.
pub const COLUMNS_NAME: &str = ":columns";

/// What an index is called, and whose values are in it. It is written as shown above.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, Debug)]
#[serde(try_from = "String", into = "String")]
pub struct IndexDefinition {
    name: String,
    paths: Vec<IndexPath>,
    value_type: IndexType,
    /// The paths of a compound index before its last one, each as an index of its own.
    leading: Vec<Self>,
    scope: IndexScope,
    /// Only in a unique index; see [`Self::constrains_every_depth`].
    has_every_depth: bool,
}

/// What the values of an index are compared as.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default)]
pub enum IndexType {
    /// Texts, and numbers where they are some.
    #[default]
    Any,
    /// Texts.
    String,
    /// Texts, as `fn:lower-case` returns them.
    LowerCase,
    /// Numbers.
    Number,
    /// Values of `xs:date`.
    Date,
    /// Values of `xs:dateTime`.
    DateTime,
    /// Values of `xs:boolean`.
    Boolean,
    /// Words of texts.
    Text {
        /// The language whose stems are in the index as well, by its code.
        stems_of: Option<&'static str>,
        /// Whether the stop words of this language are left out.
        without_stop_words: bool,
    },
    /// Vectors with this many numbers.
    Vector(u16),
}

/// The languages that an index of texts may have, by their codes.
pub const TEXT_LANGUAGES: [&str; 18] =
    ["ar", "da", "de", "el", "en", "es", "fi", "fr", "hu", "it", "nl", "no", "pt", "ro", "ru", "sv", "ta", "tr"];

impl IndexType {
    /// Those that a definition can name.
    const NAMED: [(Self, &str); 5] = [
        (Self::String, "string"),
        (Self::Number, "number"),
        (Self::Date, "date"),
        (Self::DateTime, "dateTime"),
        (Self::Boolean, "boolean"),
    ];

    /// Whether an index of this type has one entry for each value, as global and compound ones need.
    const fn has_whole_values(self) -> bool {
        !matches!(self, Self::Text { .. } | Self::Vector(_))
    }

    /// Reads a type by its name, in any case and also with the prefix of a schema type. `None`: there is none.
    fn parse(text: &str) -> Option<Self> {
        let local = text.trim().trim_start_matches("xs:");
        if let Some(rest) = local.strip_prefix("text") {
            let (rest, without_stop_words) = match rest.strip_suffix(" without stop words") {
                Some(rest) => (rest, true),
                None => (rest, false),
            };
            let code = rest.strip_prefix(" in ").map(str::trim);
            let stems_of =
                code.and_then(|code| TEXT_LANGUAGES.into_iter().find(|known| known.eq_ignore_ascii_case(code)));
            let is_known = rest.is_empty() && !without_stop_words || stems_of.is_some();
            return is_known.then_some(Self::Text { stems_of, without_stop_words });
        }
        if let Some(rest) = local.to_ascii_lowercase().strip_prefix("vector") {
            let dimensions = rest.trim_start().strip_prefix('(')?.strip_suffix(')')?.trim().parse().ok()?;
            return (1..=VECTOR_DIMENSIONS_MAX).contains(&dimensions).then_some(Self::Vector(dimensions));
        }
        let known = Self::NAMED.iter().find(|(_, name)| name.eq_ignore_ascii_case(local)).map(|(found, _)| *found);
        let is_number = ["integer", "decimal", "double"].iter().any(|name| name.eq_ignore_ascii_case(local));
        known.or(is_number.then_some(Self::Number))
    }
}

/// Where the text of a definition comes from.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Spelling<'a> {
    /// From a user: `a:b` is a name with a namespace prefix.
    Typed(&'a Namespaces),
    /// From the cluster: `a:b` is the index `a` on the elements `b`.
    Stored,
}

fn is_name(text: &str) -> bool {
    let is_part = |c: char| c.is_ascii_alphanumeric() || matches!(c, '-' | '_' | '.');
    text.starts_with(|c: char| c.is_ascii_alphanumeric()) && text.chars().all(is_part)
}

const INVALID_NAME: &str =
    "the name before the colon must consist of letters, digits, '-', '_' and '.', and start with a letter or digit";

impl IndexDefinition {
    /// Reads a definition. Error: [`NameError::IndexDefinition`], or [`NameError::Index`] or
    /// [`NameError::IndexPrefix`] for one of the paths. The same text is never valid.
    pub fn parse(text: &str) -> Result<Self, NameError> {
        Self::parse_with(text, &Namespaces::new())
    }

    /// As [`Self::parse`], with the prefixes of a container.
    pub fn parse_with(text: &str, bound: &Namespaces) -> Result<Self, NameError> {
        let definition = Self::read(text, Spelling::Typed(bound))?;
        // The cluster stores and replicates the standard spelling, so every node must be able to read that back.
        let standard = definition.to_string();
        let rule = match Self::read(&standard, Spelling::Stored) {
            Ok(again) if again == definition => return Ok(definition),
            _ if standard.len() > INDEX_DEFINITION_BYTES_MAX => "its standard spelling is longer than 1024 bytes",
            _ => "it is ambiguous; give the index a name, as in \"name: path\"",
        };
        Err(NameError::IndexDefinition { text: text.to_owned(), rule })
    }

    fn read(text: &str, spelling: Spelling<'_>) -> Result<Self, NameError> {
        let refuse = |rule| Err(NameError::IndexDefinition { text: text.to_owned(), rule });
        if text.len() > INDEX_DEFINITION_BYTES_MAX {
            return refuse("it is longer than 1024 bytes");
        }
        let (values, scope) = IndexScope::split_off(text);
        let definition = Self::read_local(values, spelling)?.with_scope(scope);
        if scope != IndexScope::Local && (definition.is_of_metadata() || !definition.value_type.has_whole_values()) {
            return refuse("an index on metadata, text or vectors cannot be global or unique");
        }
        if definition.is_of_metadata() && definition.dimensions().is_some() {
            return refuse("metadata cannot have a vector index; store the vector in the document");
        }
        Ok(definition)
    }

    fn with_scope(mut self, scope: IndexScope) -> Self {
        if scope != IndexScope::Unique {
            self.has_every_depth = false;
            self.leading.iter_mut().for_each(|part| part.has_every_depth = false);
        }
        Self { scope, ..self }
    }

    fn read_local(text: &str, spelling: Spelling<'_>) -> Result<Self, NameError> {
        let refuse = |rule| Err(NameError::IndexDefinition { text: text.to_owned(), rule });
        let Some((before, list)) = text.split_once('(') else { return Self::read_simple(text, spelling) };
        let name = match before.trim() {
            "" => None,
            before => match before.strip_suffix(':') {
                Some(name) if !name.contains('{') => Some(name.trim()),
                Some(_) | None => return Self::read_simple(text, spelling),
            },
        };
        if name.is_some_and(|name| !is_name(name)) {
            return refuse(INVALID_NAME);
        }
        let Some(list) = list.trim_end().strip_suffix(')') else {
            return refuse("a compound index ends with a parenthesis, as in (customer, placed as dateTime)");
        };
        let parts = list.split(',').map(|part| Self::read_simple(part.trim(), spelling));
        Self::compound(name, parts.collect::<Result<_, _>>()?).or_else(refuse)
    }

    /// Error: the rule that the parts break.
    fn compound(name: Option<&str>, mut parts: Vec<Self>) -> Result<Self, &'static str> {
        if parts.iter().any(|part| part.name != part.default_name()) {
            return Err("the name of a compound index stands before the parentheses");
        }
        if parts.iter().any(|part| part.is_of_metadata() || !part.value_type.has_whole_values()) {
            return Err("a compound index cannot have metadata, text or vectors; create a separate index");
        }
        let last = parts.pop().filter(|_| (1..COMPOUND_PATHS_MAX).contains(&parts.len()));
        let last = last.ok_or("a compound index has two to four paths")?;
        for part in &mut parts {
            part.value_type = match part.value_type {
                IndexType::Any => IndexType::String,
                // Dates with different time zones can be equal.
                IndexType::Date | IndexType::DateTime => {
                    return Err("only the last path of a compound index can be a date or dateTime");
                }
                other => other,
            };
        }
        let definition = Self { leading: parts, ..last };
        Ok(Self { name: name.map_or_else(|| definition.default_name(), str::to_owned), ..definition })
    }

    fn default_name(&self) -> String {
        let leading = self.leading.iter().map(|part| format!("{}+", part.name));
        leading.chain([self.paths[0].to_string()]).collect()
    }

    fn read_simple(text: &str, spelling: Spelling<'_>) -> Result<Self, NameError> {
        let refuse = |rule| Err(NameError::IndexDefinition { text: text.to_owned(), rule });
        // Names have no blanks, but those of namespaces may, in braces.
        let (text_before, value_type) = match text.rsplit_once(" as ") {
            Some((before, wanted)) if !wanted.contains('}') => match IndexType::parse(wanted) {
                Some(value_type) => (before, value_type),
                None if wanted.trim() == "text without stop words" => {
                    return refuse("stop words are in a language; write, for example, text in en without stop words");
                }
                None if wanted.trim_start().to_ascii_lowercase().starts_with("vector") => {
                    return refuse("a vector has 1 to 4096 dimensions, which follow in parentheses, as in vector(384)");
                }
                None => {
                    return refuse(
                        "the type must be string, number, date, dateTime, boolean, vector(DIMENSIONS), text, or text \
                         in a language (en, de, fr, …)",
                    );
                }
            },
            Some(_) | None => (text, IndexType::Any),
        };
        // A colon may also be in the name of a namespace, behind a brace, and in a key.
        let (name, list) = match text_before.split_once(':') {
            Some((before, behind)) if spelling != Spelling::Stored && index_prefixes::is_in_path(before, behind) => {
                (None, text_before)
            }
            Some((name, list)) if !name.contains(['{', '(']) => (Some(name.trim()), list),
            Some(_) | None => (None, text_before),
        };
        if name.is_some_and(|name| !is_name(name)) {
            return refuse(INVALID_NAME);
        }
        let lowered = list.trim().strip_prefix("lower-case(").and_then(|rest| rest.strip_suffix(')'));
        let (list, value_type) = match (lowered, value_type) {
            (None, _) => (list, value_type),
            (Some(list), IndexType::Any | IndexType::String) => (list, IndexType::LowerCase),
            (Some(_), _) => return refuse("lower-case() compares strings, so it cannot have another type"),
        };
        let has_every_depth = list.split(',').any(|path| path.trim_start().starts_with("//"));
        let mut paths = Vec::new();
        for path in list.split(',') {
            let path = match spelling {
                Spelling::Typed(bound) => IndexPath::parse(&index_prefixes::expand(path.trim(), text, bound)?)?,
                Spelling::Stored => IndexPath::parse(path.trim())?,
            };
            if !paths.contains(&path) {
                paths.push(path);
            }
        }
        if paths.len() > INDEX_PATHS_MAX {
            return refuse("it has more than 16 paths");
        }
        let is_metadata = |path: &&IndexPath| matches!(path, IndexPath::Metadata(_));
        if ![0, paths.len()].contains(&paths.iter().filter(is_metadata).count()) {
            return refuse("it mixes metadata and document paths; create two indexes");
        }
        let name = name.map_or_else(|| paths[0].to_string(), str::to_owned);
        Ok(Self { name, paths, value_type, leading: Vec::new(), scope: IndexScope::Local, has_every_depth })
    }

    /// What the index is called in its container.
    #[must_use]
    pub fn name(&self) -> &str {
        &self.name
    }

    /// The paths of a compound index before its last one. Empty for any other index.
    #[must_use]
    pub fn leading(&self) -> &[Self] {
        &self.leading
    }

    /// Whether it has [leading paths](Self::leading).
    #[must_use]
    pub fn is_compound(&self) -> bool {
        !self.leading.is_empty()
    }

    /// What a compound index is among the documents with the same leading values. It keeps the name.
    #[must_use]
    pub fn without_leading(&self) -> Self {
        let (name, paths) = (self.name.clone(), self.paths.clone());
        Self { name, paths, leading: Vec::new(), scope: IndexScope::Local, has_every_depth: false, ..*self }
    }

    /// Where its entries are.
    #[must_use]
    pub const fn scope(&self) -> IndexScope {
        self.scope
    }

    /// The same index without a value directory.
    #[must_use]
    pub fn local(&self) -> Self {
        self.clone().with_scope(IndexScope::Local)
    }

    /// Whether its paths begin with `//`. Otherwise, a unique index constrains a path only where a document has it nearest to
    /// the root, so that `id` does not also constrain `author/id`.
    #[must_use]
    pub const fn constrains_every_depth(&self) -> bool {
        self.has_every_depth
    }

    /// Whether it needs [`Feature::ExactConstraints`](crate::Feature::ExactConstraints).
    #[must_use]
    pub fn has_comparison_options(&self) -> bool {
        self.leading.iter().chain([self]).any(|part| part.has_every_depth || part.value_type == IndexType::LowerCase)
    }

    /// Whether it needs [`Feature::WildcardSteps`](crate::Feature::WildcardSteps).
    #[must_use]
    pub fn has_wildcards(&self) -> bool {
        self.leading.iter().chain([self]).flat_map(Self::paths).any(|path| match path {
            IndexPath::Nodes { parents, .. } => parents.first().is_some_and(|root| root.is_any_root()),
            IndexPath::Metadata(_) => false,
        })
    }

    /// The paths whose values make up an entry of its value directory, each as an index of its own. Untyped values are strings.
    #[must_use]
    pub fn directory_parts(&self) -> Vec<Self> {
        let value_type = if self.value_type == IndexType::Any { IndexType::String } else { self.value_type };
        let last = Self { value_type, has_every_depth: self.has_every_depth, ..self.without_leading() };
        self.leading.iter().cloned().chain([last]).collect()
    }

    /// Where the values are. There is at least one path. A compound index returns its last one.
    #[must_use]
    pub fn paths(&self) -> &[IndexPath] {
        &self.paths
    }

    /// What the values are compared as.
    #[must_use]
    pub const fn value_type(&self) -> IndexType {
        self.value_type
    }

    /// Whether the values are metadata, and not in the documents.
    #[must_use]
    pub fn is_of_metadata(&self) -> bool {
        matches!(self.paths[0], IndexPath::Metadata(_))
    }

    /// Whether the leader of each shard keeps it in segments. Writes carry no entries for it.
    #[must_use]
    pub fn has_segments(&self) -> bool {
        matches!(self.entries(), Entries::Words | Entries::Vectors)
    }

    /// The numbers of each vector, if it is a vector index.
    #[must_use]
    pub const fn dimensions(&self) -> Option<usize> {
        if let IndexType::Vector(dimensions) = self.value_type { Some(dimensions as usize) } else { None }
    }

    /// Whether it has the words of nodes.
    #[must_use]
    pub fn has_word_positions(&self) -> bool {
        self.entries() == Entries::Words
    }

    fn entries(&self) -> Entries {
        match (matches!(self.value_type, IndexType::Text { .. }), self.is_of_metadata()) {
            _ if self.dimensions().is_some() => Entries::Vectors,
            (true, true) => Entries::MetadataWords,
            (true, false) => Entries::Words,
            (false, true) => Entries::Metadata,
            (false, false) if self.scope == IndexScope::Local => Entries::Values,
            (false, false) => Entries::Claims,
        }
    }
}

impl IndexDefinition {
    /// The same definition under another name. Error: as for [`Self::parse`].
    pub fn renamed(&self, name: &str) -> Result<Self, NameError> {
        Self::parse(&Self { name: name.to_owned(), ..self.clone() }.to_string())
    }

    /// Whether both have the same entries, whatever they are called.
    #[must_use]
    pub fn has_same_entries(&self, other: &Self) -> bool {
        self.paths == other.paths && self.value_type == other.value_type && self.leading == other.leading
    }

    /// Whether this index answers every condition that the other one answers.
    #[must_use]
    pub fn covers(&self, other: &Self) -> bool {
        let has_type = match (self.value_type, other.value_type) {
            (IndexType::Any, IndexType::String | IndexType::Number)
            | (IndexType::Text { without_stop_words: false, .. }, IndexType::Text { stems_of: None, .. }) => true,
            (own, wanted) => own == wanted,
        };
        has_type
            && self.leading == other.leading
            && other.paths.iter().all(|wanted| self.paths.iter().any(|path| path.covers(wanted)))
    }

    /// The path of an index that has one path and no other name, as those that a container is created with.
    #[must_use]
    pub fn only_path(&self) -> Option<&Index> {
        match self.paths.as_slice() {
            _ if !self.leading.is_empty() || self.scope != IndexScope::Local => None,
            [path] if path.to_string() == self.name && self.value_type == IndexType::Any => path.only_name(),
            _ => None,
        }
    }
}

impl From<Index> for IndexDefinition {
    fn from(index: Index) -> Self {
        Self {
            name: index.to_string(),
            paths: vec![index.into()],
            value_type: IndexType::Any,
            leading: Vec::new(),
            scope: IndexScope::Local,
            has_every_depth: false,
        }
    }
}

impl fmt::Display for IndexDefinition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.name != self.default_name() {
            write!(f, "{}: ", self.name)?;
        }
        if self.leading.is_empty() {
            self.write_values(f)?;
            return f.write_str(self.scope.suffix());
        }
        f.write_str("(")?;
        for part in &self.leading {
            match part.value_type {
                IndexType::String => write!(f, "{}, ", part.path_list())?,
                _ => write!(f, "{part}, ")?,
            }
        }
        self.write_values(f)?;
        write!(f, "){}", self.scope.suffix())
    }
}

impl IndexDefinition {
    fn path_list(&self) -> String {
        let spelled = |path: &IndexPath| match path {
            IndexPath::Nodes { is_rooted: false, .. } if self.has_every_depth => format!("//{path}"),
            IndexPath::Nodes { .. } | IndexPath::Metadata(_) => path.to_string(),
        };
        Vec::from_iter(self.paths.iter().map(spelled)).join(", ")
    }

    fn write_values(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.value_type == IndexType::LowerCase {
            return write!(f, "lower-case({})", self.path_list());
        }
        f.write_str(&self.path_list())?;
        if let IndexType::Text { stems_of, without_stop_words } = self.value_type {
            f.write_str(" as text")?;
            stems_of.iter().try_for_each(|code| write!(f, " in {code}"))?;
            return f.write_str(if without_stop_words { " without stop words" } else { "" });
        }
        if let Some(dimensions) = self.dimensions() {
            return write!(f, " as vector({dimensions})");
        }
        match IndexType::NAMED.iter().find(|(named, _)| *named == self.value_type) {
            Some((_, name)) => write!(f, " as {name}"),
            None => Ok(()),
        }
    }
}

impl TryFrom<String> for IndexDefinition {
    type Error = NameError;
    fn try_from(text: String) -> Result<Self, NameError> {
        Self::read(&text, Spelling::Stored)
    }
}

impl From<IndexDefinition> for String {
    fn from(definition: IndexDefinition) -> Self {
        definition.to_string()
    }
}

/// An index of a container.
#[derive(Clone, PartialEq, Eq, Hash, Serialize, Deserialize, Debug)]
pub struct DeclaredIndex {
    /// What is in it.
    pub definition: IndexDefinition,
    /// Where its entries are stored. Never given to another index of the container.
    pub key: IndexKey,
    /// The index version from which on writes are in this index; 0 for those that the container was created with.
    pub since: u64,
    /// How its entries were computed; see [`Self::is_current`].
    #[serde(flatten)]
    pub format: IndexFormat,
    /// Set for an automatic index: the hours of cluster operation since a query last needed it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub idle_hours: Option<u32>,
}

impl DeclaredIndex {
    /// A user's index in the current format.
    #[must_use]
    pub const fn new(definition: IndexDefinition, key: IndexKey, since: u64) -> Self {
        Self { definition, key, since, format: IndexFormat::CURRENT, idle_hours: None }
    }

    /// Whether its entries are those that this release computes. Queries never read an outdated index, and writes give it the
    /// entry that matches every condition.
    #[must_use]
    pub fn is_current(&self) -> bool {
        self.format.is_current(self.definition.entries())
    }

    /// Whether the cluster created the index, and will drop it when it is unused.
    #[must_use]
    pub const fn is_automatic(&self) -> bool {
        self.idle_hours.is_some()
    }
}

/// An automatic index that a user has dropped. It is not created again for some time.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize, Debug)]
pub struct DeclinedIndex {
    /// What was in it.
    pub definition: IndexDefinition,
    /// Hours of cluster operation since it was dropped.
    pub hours: u32,
}

/// How the operation of a canceled index build starts its `waits_for`. Clients recognize the cancellation by it.
pub const BUILD_CANCELED: &str = "the build was canceled";

/// Where the entries of an index are.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default)]
pub enum IndexScope {
    /// Only beside their documents.
    #[default]
    Local,
    /// Also in a value directory.
    Global,
    /// As `Global`, and no two documents have the same value.
    Unique,
}

impl IndexScope {
    /// What a definition ends with.
    #[must_use]
    pub const fn suffix(self) -> &'static str {
        match self {
            Self::Local => "",
            Self::Global => " global",
            Self::Unique => " unique",
        }
    }

    /// Takes the scope from the end of a definition. After a comma or a colon, the same words are paths.
    #[must_use]
    pub fn split_off(text: &str) -> (&str, Self) {
        let before = |scope: Self| {
            let rest = text.trim_end().strip_suffix(scope.suffix())?.trim_end();
            (!rest.is_empty() && !rest.ends_with([',', ':'])).then_some((rest, scope))
        };
        before(Self::Global).or_else(|| before(Self::Unique)).unwrap_or((text, Self::Local))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_definition_can_end_with_its_scope() {
        for (text, scope) in [
            ("email unique", IndexScope::Unique),
            ("id: /order/@id as number global", IndexScope::Global),
            ("(tenant, email) unique", IndexScope::Unique),
            ("unique unique", IndexScope::Unique),
            ("//@id unique", IndexScope::Unique),
            ("(//size, //color) unique", IndexScope::Unique),
            ("emails: lower-case(/map/email) unique", IndexScope::Unique),
            ("(lower-case(tenant), lower-case(email)) unique", IndexScope::Unique),
            ("unique", IndexScope::Local),
            ("name: unique", IndexScope::Local),
            ("code, global", IndexScope::Local),
        ] {
            let definition = IndexDefinition::parse(text).unwrap();
            assert_eq!((definition.scope(), definition.to_string().as_str()), (scope, text));
        }
        for text in ["note as text unique", "e as vector(3) global", "metadata(owner) global", "email global unique"] {
            assert!(IndexDefinition::parse(text).is_err(), "{text}");
        }
    }

    #[test]
    fn a_definition_has_a_name_and_paths() {
        for (text, name, written) in [
            ("total", "total", "total"),
            ("@status", "@status", "@status"),
            ("prices: total,@price , total", "prices", "prices: total, @price"),
            ("total, price", "total", "total, price"),
            ("total: total", "total", "total"),
            ("Q{urn:shop}total", "Q{urn:shop}total", "Q{urn:shop}total"),
            ("shop: Q{urn:shop}total", "shop", "shop: Q{urn:shop}total"),
            ("date as dateTime", "date", "date as dateTime"),
            ("prices: line/price, //total as xs:decimal", "prices", "prices: line/price, total as number"),
            ("metadata(billing:status) as string", "metadata(billing:status)", "metadata(billing:status) as string"),
            ("Q{one as two}a", "Q{one as two}a", "Q{one as two}a"),
            ("note as text", "note", "note as text"),
            ("p/e as Vector ( 384 )", "p/e", "p/e as vector(384)"),
            ("lower-case(//email, @to) as string", "email", "lower-case(email, @to)"),
            ("e:lower-case(@xml:lang)", "e", "e: lower-case(@Q{http://www.w3.org/XML/1998/namespace}lang)"),
            ("(customer,placed)", "customer+placed", "(customer, placed)"),
            (" recent : ( o/@c as string, d as date ) ", "recent", "recent: (o/@c, d as date)"),
            ("(a as integer, b as boolean, c as string)", "a+b+c", "(a as number, b as boolean, c as string)"),
            ("(Q{urn:(x)}a, Q{urn:y}b)", "Q{urn:(x)}a+Q{urn:y}b", "(Q{urn:(x)}a, Q{urn:y}b)"),
            ("Q{urn:(x)}a", "Q{urn:(x)}a", "Q{urn:(x)}a"),
            ("notes: note, @title as text in EN", "notes", "notes: note, @title as text in en"),
            ("note as text in de without stop words", "note", "note as text in de without stop words"),
        ] {
            let definition = IndexDefinition::parse(text).unwrap();
            assert_eq!((definition.name(), definition.to_string().as_str()), (name, written));
            assert_eq!(IndexDefinition::parse(written).unwrap(), definition);
        }
    }

    #[test]
    fn a_wrong_definition_names_its_rule() {
        let many: Vec<String> = (0..=INDEX_PATHS_MAX).map(|number| format!("a{number}")).collect();
        for (text, rule) in [
            ("", "expected an element name"),
            ("a, ", "expected an element name"),
            ("two words: a", "before the colon"),
            ("o: total[1]", "expected an element name"),
            (&many.join(","), "16 paths"),
            ("total as money", "must be string, number"),
            ("lower-case(total) as number", "compares strings"),
            ("lower-case()", "expected an element name"),
            ("(a)", "two to four paths"),
            ("(a, b, c, d, e)", "two to four paths"),
            ("(a, b) as date", "ends with a parenthesis"),
            ("(a, (b, c))", "expected an element name"),
            ("(n: a, b)", "before the parentheses"),
            ("two words: (a, b)", "before the colon"),
            ("(a as date, b)", "only the last path"),
            ("(a, b as text)", "separate index"),
            ("(a, b as vector(3))", "separate index"),
            ("e as vector", "1 to 4096 dimensions"),
            ("e as vector(0)", "1 to 4096 dimensions"),
            ("e as vector(4097)", "1 to 4096 dimensions"),
            ("metadata(e) as vector(3)", "store the vector in the document"),
            ("(metadata(m), b)", "separate index"),
            ("total, metadata(total)", "create two indexes"),
            ("note as text in tlh", "in a language"),
            ("note as text without stop words", "text in en without stop words"),
            (&"a".repeat(INDEX_DEFINITION_BYTES_MAX + 1), "1024 bytes"),
            (&format!("n:@a,{}", "b".repeat(INDEX_DEFINITION_BYTES_MAX - 5)), "standard spelling"),
        ] {
            let error = IndexDefinition::parse(text).unwrap_err().to_string();
            assert!(error.contains(rule), "{text}: {error}");
        }
    }
}
