//! What a query is compiled and run with: options, static context, dynamic context, and the resolver that finds
//! documents.
//!
//! XQuery 3.1 §2.1. The compiler builds the static context from [`Options`] and the prolog; all function items of a
//! module share it. The dynamic context is passed to each run.

use crate::approval::Role;
use crate::shards::Shards;
use crate::web::{HTTP_NAMESPACE, REQUEST_NAMESPACE, Request, SessionEdit, WEB_NAMESPACE};
use phoenixmldb_xdm::atomic::Moment;
use phoenixmldb_xdm::error::{Result, fail};
use phoenixmldb_xdm::types::SequenceType;
use phoenixmldb_xdm::update::PendingUpdates;
use phoenixmldb_xdm::{Atomic, Item, Node, QName, QueryBudget, Sequence, Str};
use std::any::Any;
use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

/// Namespace of the standard functions, usually bound to `fn`.
pub const FN_NAMESPACE: &str = "http://www.w3.org/2005/xpath-functions";
/// Namespace of mathematical functions, usually bound to `math`.
pub const MATH_NAMESPACE: &str = "http://www.w3.org/2005/xpath-functions/math";
/// Namespace of map functions, usually bound to `map`.
pub const MAP_NAMESPACE: &str = "http://www.w3.org/2005/xpath-functions/map";
/// Namespace of array functions, usually bound to `array`.
pub const ARRAY_NAMESPACE: &str = "http://www.w3.org/2005/xpath-functions/array";
/// Namespace of the annotations and options that the language defines.
pub const XQUERY_NAMESPACE: &str = "http://www.w3.org/2012/xquery";
/// Namespace of serialization parameters, usually bound to `output`.
pub const OUTPUT_NAMESPACE: &str = "http://www.w3.org/2010/xslt-xquery-serialization";
/// Namespace that is bound to `local`, for functions of the main module.
pub const LOCAL_NAMESPACE: &str = "http://www.w3.org/2005/xquery-local-functions";
/// Namespace of functions that ask the database, bound to `dbxml`.
pub const DATABASE_NAMESPACE: &str = "http://phoenixml.endpointsystems.com/dbxml";
/// The same functions under the namespace that Berkeley DB XML used, for queries that were written for it.
pub const SLEEPYCAT_NAMESPACE: &str = "http://www.sleepycat.com/2002/dbxml";
/// Namespace of full-text functions, bound to `ft`.
pub const FULL_TEXT_NAMESPACE: &str = "urn:phoenixmldb:full-text";
/// Namespace of RESTXQ, bound to `rest`.
pub const REST_NAMESPACE: &str = "http://exquery.org/ns/restxq";
/// URI of the collation that compares codepoints.
pub const CODEPOINT_COLLATION: &str = "http://www.w3.org/2005/xpath-functions/collation/codepoint";

/// What the host decides before a query is compiled.
#[derive(Clone, Debug)]
pub struct Options {
    /// Prefixes and the namespaces that they are bound to, in addition to the predeclared ones.
    pub namespaces: Vec<(Str, Str)>,
    /// Default namespace of elements and types; empty for no namespace.
    pub default_element_namespace: Str,
    /// Bindings for the main module alone, which its prolog can override. The empty prefix is that of elements.
    pub main_namespaces: Vec<(Str, Str)>,
    /// Local names that match elements of any namespace when a step has them without a prefix.
    pub any_namespace_names: Vec<Str>,
    /// The URI that relative URIs in the query are resolved against.
    pub base_uri: Option<Str>,
    /// URI of the default collation; `None` compares codepoints.
    pub default_collation: Option<Str>,
    /// Further names for collations: pairs of a URI and the URI of the collation that it stands for.
    pub collations: Vec<(Str, Str)>,
    /// External variables that exist without a declaration in the query, with their types.
    pub variables: Vec<(QName, SequenceType)>,
    /// The type that the context item will have, if the host knows it.
    pub context_item_type: Option<SequenceType>,
    /// Whether plans are rewritten to run faster. Results stay the same; some errors may not be raised any more (XQuery
    /// 3.1 §2.3.4).
    pub optimize: bool,
}

impl Default for Options {
    fn default() -> Self {
        Self {
            namespaces: Vec::new(),
            default_element_namespace: Str::default(),
            main_namespaces: Vec::new(),
            any_namespace_names: Vec::new(),
            base_uri: None,
            default_collation: None,
            collations: Vec::new(),
            variables: Vec::new(),
            context_item_type: None,
            optimize: true,
        }
    }
}

/// A decimal format (F&O 3.1 §4.7.1).
#[derive(Clone, Debug, PartialEq, Eq)]
#[allow(missing_docs, reason = "each is named like the property")]
pub struct DecimalFormat {
    pub decimal_separator: char,
    pub grouping_separator: char,
    pub exponent_separator: char,
    pub infinity: Str,
    pub minus_sign: char,
    pub nan: Str,
    pub percent: char,
    pub per_mille: char,
    pub zero_digit: char,
    pub digit: char,
    pub pattern_separator: char,
}

impl Default for DecimalFormat {
    fn default() -> Self {
        Self {
            decimal_separator: '.',
            grouping_separator: ',',
            exponent_separator: 'e',
            infinity: Str::from("Infinity"),
            minus_sign: '-',
            nan: Str::from("NaN"),
            percent: '%',
            per_mille: '\u{2030}',
            zero_digit: '0',
            digit: '#',
            pattern_separator: ';',
        }
    }
}

/// The language of an expression, which determines its functions and implicit conversions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Dialect {
    /// XQuery 3.1 with the Update Facility.
    XQuery,
    /// XPath 3.1 without the functions of XSLT, as in `xsl:evaluate`.
    XPath,
    /// XPath 3.1 in a stylesheet.
    Xslt,
    /// The same in XPath 1.0 compatibility mode.
    Xslt1,
    /// An expression that is evaluated while a stylesheet is compiled.
    XsltStatic,
}

/// The static context of one module, as it is when a function is called.
#[derive(Clone, Debug)]
pub struct StaticContext {
    /// The language in which the expressions are written.
    pub dialect: Dialect,
    /// Whether this is a library module, to which [`Options::main_namespaces`] do not apply.
    pub is_library: bool,
    /// Whether the expressions come from a Schematron schema.
    pub is_schematron: bool,
    /// Whether the module has the functions and conventions of BaseX.
    pub is_basex: bool,
    /// Namespaces by the prefix that they are bound to.
    pub namespaces: BTreeMap<Str, Str>,
    /// Default namespace of elements and types; empty for no namespace.
    pub default_element_namespace: Str,
    /// See [`Options::any_namespace_names`].
    pub any_namespace_names: Vec<Str>,
    /// Namespace of function names without a prefix.
    pub default_function_namespace: Str,
    /// The URI that relative URIs are resolved against.
    pub base_uri: Option<Str>,
    /// URI of the default collation.
    pub default_collation: Str,
    /// See [`Options::collations`].
    pub collations: Vec<(Str, Str)>,
    /// Decimal formats by name; `None` is the name of the default format.
    pub decimal_formats: HashMap<Option<QName>, DecimalFormat>,
    /// Serialization parameters of `declare option output:…`, in order.
    pub serialization: Vec<(QName, Str)>,
    /// `declare copy-namespaces`: whether it preserves namespaces, and whether it inherits them.
    pub copy_namespaces: (bool, bool),
    /// Whether `declare construction preserve` is in force.
    pub construction_preserve: bool,
    /// Whether `declare boundary-space preserve` is in force.
    pub boundary_space_preserve: bool,
    /// Whether `declare default order empty greatest` is in force.
    pub empty_greatest: bool,
    /// Whether `declare ordering ordered` is in force.
    pub ordered: bool,
}

impl StaticContext {
    /// The static context before any declaration of a prolog.
    #[must_use]
    pub fn new(options: &Options) -> Self {
        let predeclared = [
            ("xml", phoenixmldb_xdm::names::XML_NAMESPACE),
            ("xs", phoenixmldb_xdm::atomic::SCHEMA_NAMESPACE),
            ("xsi", "http://www.w3.org/2001/XMLSchema-instance"),
            ("fn", FN_NAMESPACE),
            ("local", LOCAL_NAMESPACE),
            ("math", MATH_NAMESPACE),
            ("map", MAP_NAMESPACE),
            ("array", ARRAY_NAMESPACE),
            ("err", phoenixmldb_xdm::error::ERROR_NAMESPACE),
            ("output", OUTPUT_NAMESPACE),
            ("dbxml", DATABASE_NAMESPACE),
            ("ft", FULL_TEXT_NAMESPACE),
            ("rest", REST_NAMESPACE),
            ("http", HTTP_NAMESPACE),
            ("request", REQUEST_NAMESPACE),
            ("web", WEB_NAMESPACE),
        ];
        let predeclared = predeclared.map(|(prefix, uri)| (Str::from(prefix), Str::from(uri)));
        Self {
            dialect: Dialect::XQuery,
            is_library: false,
            is_schematron: false,
            is_basex: false,
            namespaces: predeclared.into_iter().chain(options.namespaces.iter().cloned()).collect(),
            default_element_namespace: options.default_element_namespace.clone(),
            any_namespace_names: options.any_namespace_names.clone(),
            default_function_namespace: Str::from(FN_NAMESPACE),
            base_uri: options.base_uri.clone(),
            default_collation: options.default_collation.clone().unwrap_or_else(|| Str::from(CODEPOINT_COLLATION)),
            collations: options.collations.clone(),
            decimal_formats: HashMap::from([(None, DecimalFormat::default())]),
            serialization: Vec::new(),
            copy_namespaces: (true, true),
            construction_preserve: true,
            boundary_space_preserve: false,
            empty_greatest: false,
            ordered: true,
        }
    }

    /// The URI of the collation that a URI stands for: the host may give collations further names.
    #[must_use]
    pub fn collation_uri<'a>(&'a self, uri: &'a str) -> &'a str {
        self.collations.iter().find(|(name, _)| name == uri).map_or(uri, |(_, uri)| uri.as_str())
    }

    /// The namespace that a prefix is bound to. The empty prefix gives the default namespace of elements.
    #[must_use]
    pub fn namespace(&self, prefix: &str) -> Option<Str> {
        if prefix.is_empty() {
            return Some(self.default_element_namespace.clone());
        }
        self.namespaces.get(prefix).filter(|uri| !uri.is_empty()).cloned()
    }
}

pub(crate) fn is_response_name(name: &QName) -> bool {
    name.local == "response" && name.uri == REST_NAMESPACE
}

/// Where an expression gets stored nodes from.
#[derive(Clone, Copy, Debug)]
pub enum NodeSource<'a> {
    /// The result of `fn:doc` or `dbxml:doc-at`.
    Document(&'a Node),
    /// The URI of a collection; `None` for the default one.
    Collection(Option<&'a str>),
}

/// The only way from a query to its surroundings. The compiler asks for modules, evaluation for everything else.
/// Methods may block. By default there is nothing to find.
pub trait Resolver: Send + Sync {
    /// The document at an absolute URI. Error: FODC0002.
    fn document(&self, uri: &str) -> Result<Node> {
        Err(fail("FODC0002", format!("document {uri} does not exist")))
    }
    /// The URI of the document or collection with a name that is no URI, such as one with blanks. `None`: names have no
    /// meaning here.
    fn uri_of_name(&self, name: &str) -> Option<String> {
        let _ = name;
        None
    }
    /// Whether a text is the name of a collection. Such a name means the same under every base URI.
    fn is_collection_name(&self, text: &str) -> bool {
        let _ = text;
        false
    }
    /// The items of a collection; `None` asks for the default one. Error: FODC0002.
    fn collection(&self, uri: Option<&str>) -> Result<Sequence> {
        Err(fail("FODC0002", format!("collection not found: {}", uri.unwrap_or("the default collection"))))
    }
    /// Reports that an expression with this static context reads the nodes of a source. Resources that the engine reads
    /// for itself, such as stylesheets and schemas, are not reported.
    fn record_source(&self, source: NodeSource<'_>, context: &StaticContext) {
        let _ = (source, context);
    }
    /// The shards that hold the collections. Without them, a planned query reads whole collections.
    fn shards(&self) -> Option<&dyn Shards> {
        None
    }
    /// The URIs of the documents in a collection. Error: FODC0002.
    fn uri_collection(&self, uri: Option<&str>) -> Result<Vec<Str>> {
        Err(fail("FODC0002", format!("collection not found: {}", uri.unwrap_or("the default collection"))))
    }
    /// The names of the containers that the query may know of, in order.
    fn containers(&self) -> Result<Vec<Str>> {
        Ok(Vec::new())
    }
    /// The texts of all library modules with a target namespace, each with its location. Error: XQST0059.
    fn module(&self, namespace: &str, hints: &[Str]) -> Result<Vec<(Option<Str>, String)>> {
        let _ = hints;
        Err(fail("XQST0059", format!("no module found for namespace {namespace}")))
    }
    /// Checks that `fn:put` may store a document at an absolute URI. The caller of the query stores it together with
    /// the other updates. Error: FOUP0002.
    fn accepts_put(&self, uri: &str) -> Result<()> {
        Err(fail("FOUP0002", format!("cannot store a document at {uri}")))
    }
    /// Sees the pending updates while a scan adds to them. An error ends a query whose updates could not be stored.
    fn accepts_updates(&self, updates: &PendingUpdates) -> Result<()> {
        let _ = updates;
        Ok(())
    }
    /// The text at an absolute URI. Errors: FOUT1170, FOUT1190, FOUT1200.
    fn text(&self, uri: &str, encoding: Option<&str>) -> Result<String> {
        let _ = encoding;
        Err(fail("FOUT1170", format!("text resource {uri} does not exist")))
    }
    /// Whether texts come from stored documents, whose numbers and characters `fn:json-doc` must preserve.
    fn is_database(&self) -> bool {
        false
    }
    /// A document as it was at a version or a time, for `dbxml:doc-at`. Error: FODC0002.
    fn document_at(&self, uri: &str, at: &Atomic) -> Result<Node> {
        let _ = at;
        Err(fail("FODC0002", format!("{uri} has no history: only a database keeps earlier versions")))
    }
    /// Whether a document node stands for a stored document, as opposed to a copy or an earlier version of one.
    fn is_stored(&self, document: &Node) -> bool {
        document.tree.facts().is_some()
    }
    /// The query has asked for the version or a time of a document that is not committed yet.
    fn note_missing_version(&self) {}
    /// The bytes at an absolute URI, for `dbxml:binary-doc`. Error: FODC0002.
    fn binary(&self, uri: &str) -> Result<Vec<u8>> {
        Err(fail("FODC0002", format!("document {uri} does not exist")))
    }
    /// The report of `dbxml:validate`. `schema` is a node, or a string with an absolute URI. `context` is that of the
    /// calling query. Error: PXSC0001.
    fn validate(&self, node: &Node, schema: &Item, ignored: &[Str], context: &DynamicContext) -> Result<Sequence> {
        let _ = (node, schema, ignored, context);
        Err(fail("PXSC0001", "dbxml:validate() is not available in this expression; call it in a query"))
    }
    /// Receives a finding of a Schematron schema: the number of the assertion, its subject, the message, and the code of a
    /// dynamic error if there was one.
    fn report(&self, finding: &[Sequence]) -> Result<()> {
        let _ = finding;
        Err(fail("FOER0000", "only a Schematron schema can report a finding; use xsl:message"))
    }
    /// A text that changes whenever the document at an absolute URI does. `None` if that is unknown, or if the caller
    /// may not read the document.
    fn revision(&self, uri: &str) -> Option<String> {
        let _ = uri;
        None
    }
    /// A stylesheet that an earlier query has compiled. The engine uses it only if the [revisions](Self::revision) of
    /// all its modules are unchanged, so the cache needs no invalidation and can be shared among users.
    fn cached_stylesheet(&self, key: &str) -> Option<Arc<dyn Any + Send + Sync>> {
        let _ = key;
        None
    }
    /// Offers a compiled stylesheet, with its estimated size, to later queries.
    fn cache_stylesheet(&self, key: &str, stylesheet: Arc<dyn Any + Send + Sync>, size_bytes: usize) {
        let _ = (key, stylesheet, size_bytes);
    }
    /// The HTTP request, if the query runs as an endpoint.
    fn request(&self) -> Option<&Request> {
        None
    }
    /// The files of the endpoint's application, as in [`crate::web::EndpointCode::files`].
    fn application_files(&self) -> Option<&BTreeMap<String, String>> {
        None
    }
    /// Receives each change of the visitor's session when it is made, so that it survives a later error.
    fn edit_session(&self, edit: SessionEdit) {
        let _ = edit;
    }
    /// The name of the user who runs the query; `None` for an anonymous caller.
    fn user(&self) -> Option<&str> {
        None
    }
    /// Whether that user may know who has written the documents of a container.
    fn shows_authors(&self, container: &str) -> bool {
        let _ = container;
        false
    }
    /// The role that an endpoint lends to the query. Code that the query loads can use it only with an approval.
    fn role(&self) -> Option<&Role> {
        None
    }
    /// Why the current code may not use that role. `None`: it may, or there is none.
    fn confinement(&self) -> Option<&str> {
        None
    }
    /// The role for which `dbxml:approve` signs. Error: the user does not hold it.
    fn held_role(&self, name: &str) -> Result<Role> {
        let _ = name;
        Err(fail("FOUP0002", "there are no roles here; call dbxml:approve() in a query of a cluster"))
    }
    /// A random UUID for `dbxml:uuid`, from a cryptographically secure source. Error: FOER0000.
    fn new_uuid(&self) -> Result<String> {
        Err(fail("FOER0000", "dbxml:uuid() is not available in this expression; call it in a query"))
    }
    /// Receives a line of `fn:trace`. The line is only made when it is asked for, which the default implementation does
    /// not.
    fn trace(&self, line: &dyn Fn() -> String) {
        let _ = line;
    }
    /// The value of an environment variable; `None` when it is not set or not shown to queries.
    fn environment(&self, name: &str) -> Option<String> {
        let _ = name;
        None
    }
    /// The names of the environment variables that queries may read.
    fn environment_names(&self) -> Vec<String> {
        Vec::new()
    }
}

/// A resolver that finds nothing.
#[derive(Clone, Copy, Debug)]
pub struct NoResolver;

impl Resolver for NoResolver {}

/// What one run of a query is given.
#[derive(Clone)]
pub struct DynamicContext {
    /// The context item of the main module.
    pub context_item: Option<Item>,
    /// Values of external variables, by name.
    pub variables: HashMap<QName, Sequence>,
    /// `fn:current-dateTime()`. Its time zone is the implicit one.
    pub current: Moment,
    /// Finds documents, collections, texts and modules.
    pub resolver: Arc<dyn Resolver>,
    /// Bounds for time, memory and stack, and the flag that cancels the query.
    pub budget: Arc<QueryBudget>,
}

impl DynamicContext {
    /// A context without a context item or variables, and with the default budget.
    #[must_use]
    pub fn new(current: Moment, resolver: Arc<dyn Resolver>) -> Self {
        let budget = Arc::new(QueryBudget::default());
        Self { context_item: None, variables: HashMap::new(), current, resolver, budget }
    }

    /// The time zone of values without one, in minutes east of UTC.
    #[must_use]
    pub fn implicit_zone(&self) -> i16 {
        self.current.zone.unwrap_or(0)
    }
}
