//! Advice for code that was written for MarkLogic: our counterparts of its modules, functions and types.
//!
//! The tables include the functions that public applications call most often. None is emulated.

use crate::context::{FN_NAMESPACE, MAP_NAMESPACE, MATH_NAMESPACE, StaticContext};
use crate::foreign::{Equivalents, NONE, equivalent};
use crate::syntax::ast::{Name, Qualifier};
use phoenixmldb_xdm::Str;

struct Module {
    prefix: &'static str,
    /// Follows [`NAMESPACES`].
    namespace: &'static str,
    /// The prefix identifies the module. Others, such as `search`, are also common for an application's own modules.
    is_distinctive: bool,
    /// The advice for functions that have none of their own.
    advice: &'static str,
    functions: Equivalents,
}

const NAMESPACES: &str = "http://marklogic.com/";

/// Where the library modules of the server are installed.
const INSTALLED_MODULES: &str = "/MarkLogic/";

pub(crate) const GUIDE: &str = "see \"Migrating from MarkLogic\" in the manual";

/// The kinds of nodes that MarkLogic adds, each with its counterpart. All can be constructed and tested for.
const NODE_KINDS: [(&str, &str); 6] = [
    ("binary", "use an xs:base64Binary or xs:hexBinary value"),
    ("object-node", "use a map; in stored JSON, an object is an element"),
    ("array-node", "use an array; in stored JSON, its items are elements"),
    ("number-node", "use a number; in stored JSON, it is an element"),
    ("boolean-node", "use an xs:boolean; in stored JSON, it is an element"),
    ("null-node", "use the empty sequence; in stored JSON, test @type = 'null'"),
];

const TYPES: Equivalents = &[
    ("map:map json:object", "write map(*)"),
    ("json:array", "write array(*)"),
    ("xdmp:function", "write function(*)"),
    ("cts:*", "searches are not values; write a predicate, or pass the search as an xs:string to ft:contains()"),
    ("sem:*", NO_TRIPLES),
];

const PREDICATE: &str = "write a predicate such as [price > 10], which uses an index automatically";
const SEARCH: &str = "use collection('container')[ft:contains(., $search)], with predicates for other constraints";
const WORDS: &str = "write a predicate such as [title contains text 'word'], or use ft:contains(title, $search)";
const FACETS: &str = "use distinct-values(collection('container')//name), or group by for counts";
const COLLECTIONS: &str = "collections are metadata here; use dbxml:metadata() and dbxml:set-metadata()";
const PROPERTIES: &str = "properties are metadata here; use dbxml:metadata() and dbxml:set-metadata()";
const PERMISSIONS: &str = "documents have no permissions of their own; grant roles access to containers";
const USERS: &str = "queries cannot manage users; use phoenixmldb-cluster user and phoenixmldb-cluster role";
const CLUSTER: &str =
    "queries cannot inspect or configure the cluster; use phoenixmldb-cluster status, container and index";
const FEED: &str = "follow the change feed from a client";
const NO_TRIPLES: &str = "RDF and SPARQL are not supported; feed a triple store from the change feed";
const NO_VIEWS: &str = "there are no SQL views; return rows from a query, as CSV or Arrow";
const NO_GEOMETRY: &str = "there is no geospatial search; compare coordinates as numbers";
const TO_JSON: &str = "use serialize($value, map { 'method': 'json' })";

const XDMP: Equivalents = &[
    ("document-insert", "use dbxml:put('container/name', $item)"),
    ("document-delete", "use dbxml:delete('container/name')"),
    ("directory", "use collection('container/folder/'), which includes subfolders"),
    ("directory-delete", "use uri-collection('container/folder/') ! dbxml:delete(.)"),
    ("directory-create", "remove the call, because a folder is only a prefix of names"),
    ("collection-delete", "select the documents by their metadata, and call dbxml:delete() for each"),
    ("node-replace", "write replace node $old with $new"),
    ("node-insert-child", "write insert node $new as last into $parent"),
    ("node-insert-before", "write insert node $new before $sibling"),
    ("node-insert-after", "write insert node $new after $sibling"),
    ("node-delete", "write delete nodes $old"),
    ("node-uri", "use dbxml:metadata($node, 'dbxml:name'), or base-uri($node) to include the container"),
    ("path", "use path($node)"),
    ("node-kind type", "use instance of or typeswitch"),
    ("estimate", "use count(), which is exact"),
    ("exists", "use exists()"),
    ("*-collections", COLLECTIONS),
    ("*-properties *-property", PROPERTIES),
    ("*-metadata *-metadata-value", "use dbxml:metadata(), dbxml:set-metadata() and dbxml:remove-metadata()"),
    ("permission *-permissions", PERMISSIONS),
    ("*-quality", "store a weight in the document, and multiply the score by it"),
    ("commit rollback set-transaction-mode", "a query is one transaction; a client can combine several"),
    ("lock-for-update", "remove the call, because an updating query is serializable"),
    ("request-timestamp document-timestamp", "use dbxml:metadata($node, 'dbxml:version') for a document's version"),
    ("set", "variables cannot be changed; use let, fold-left() or recursion"),
    ("eval value unpath", "query text cannot be evaluated; use function-lookup() or load-xquery-module()"),
    ("invoke invoke-function", "call a function of an imported module, which runs in the same transaction"),
    ("spawn spawn-function", "there is no task server; run a bulk update, or call an endpoint from a scheduler"),
    ("function", "write a reference such as local:name#1, or use function-lookup()"),
    ("apply", "write $function($argument), or use apply()"),
    ("rethrow", "use error($err:code, $err:description, $err:value)"),
    ("log trace", "use trace(), which has output only in local queries"),
    ("quote describe", "use serialize(), with the method adaptive for any value"),
    ("unquote", "use parse-xml() or parse-json()"),
    ("to-json to-json-string", TO_JSON),
    ("from-json from-json-string", "use parse-json(), or json-doc() for a stored document"),
    ("xslt-invoke xslt-eval", "use transform(map { 'source-node': $node, 'stylesheet-location': $uri })?output"),
    ("validate", "use dbxml:validate($node, $schema)"),
    ("url-encode", "use encode-for-uri()"),
    ("url-decode", "bind the value with %rest:path or %rest:query-param, which decode it"),
    ("strftime", "use format-dateTime()"),
    ("diacritic-less", "use replace(normalize-unicode($text, 'NFD'), '\\p{Mn}', '')"),
    ("md5 sha1 sha256 sha384 sha512", "use hash($value, $algorithm), which returns xs:hexBinary"),
    ("hmac-sha*", "use dbxml:hmac($value, $key, $algorithm)"),
    ("random", "use random-number-generator(dbxml:uuid())?number"),
    ("elapsed-time plan query-meters query-trace", "use phoenixmldb-cluster query --profile or --explain"),
    ("get-request-field", "use request:parameter(), or %rest:query-param"),
    ("get-request-field-names", "use request:parameter-names()"),
    ("get-request-field-*", "bind uploaded files with %rest:form-param"),
    ("get-request-header", "use request:header()"),
    ("get-request-header-names", "use request:header-names()"),
    ("get-request-method", "use request:method()"),
    ("get-request-path get-request-url get-original-url", "use request:path() and request:query()"),
    ("get-request-body", "bind the body with %rest:POST('{$body}')"),
    (
        "get-request-protocol get-request-port get-request-client-address",
        "use request:header(), for what a proxy sends",
    ),
    ("set-response-content-type", "use %output:media-type, or declare option output:media-type"),
    ("set-response-code add-response-header", "return a rest:response element first, or call web:error()"),
    ("redirect-response", "return web:redirect($url)"),
    ("*-session-field", "use a cookie that is signed with dbxml:hmac()"),
    ("*-server-field", "store the value in a document"),
    ("get-current-user get-request-user get-request-username", "use dbxml:user()"),
    ("security-assert has-privilege get-current-roles", "give the endpoint a role with %dbxml:role"),
    ("user role login logout", USERS),
    ("http-* email", "queries cannot reach other systems; do this in the application"),
    (
        "filesystem-* document-get document-load load save",
        "queries cannot access files; use phoenixmldb-cluster import and export",
    ),
    ("zip-* tidy document-filter", "convert the file in the application, before it is stored"),
    ("database database-name databases", "a query names its containers, and dbxml:containers() lists them"),
    ("modules-database modules-root", "modules are deployed with the application, and imported by namespace"),
    ("*-database database-* forest* group* host* server* version platform restart", CLUSTER),
];

const CTS: Equivalents = &[
    ("search", SEARCH),
    ("contains parse", "use ft:contains($node, $search), which takes search-box syntax"),
    ("word-query *-word-query", WORDS),
    ("near-query", "write contains text 'one' ftand 'other' distance at most 10 words"),
    ("and-query", "combine predicates with and, or words with ftand"),
    ("or-query", "combine predicates with or, or words with ftor"),
    ("not-query and-not-query", "use not() in a predicate, or ftnot for words"),
    ("true-query false-query", "use true() or false()"),
    ("*-value-query", "write a predicate such as [status = 'open'], which matches the exact value"),
    ("*-range-query range-query", PREDICATE),
    ("element-query json-property-scope-query", "nest predicates, as in [author[name = 'Smith']]"),
    ("directory-query", "use collection('container/folder/'), which includes subfolders"),
    ("document-query", "use doc('container/name')"),
    ("collection-query collections collection-match", COLLECTIONS),
    ("properties-query properties-fragment-query", PROPERTIES),
    ("document-fragment-query", "remove the call, because predicates apply to the document"),
    ("uris uri-match", "use uri-collection('container/folder/'), and filter it with matches()"),
    ("values *-values value-match *-value-match value-tuples *-co-occurrences frequency", FACETS),
    ("*-reference", "write the path itself, and declare its index with phoenixmldb-cluster index create"),
    ("estimate count-aggregate sum-aggregate avg-aggregate min max", "use count(), sum(), avg(), min() or max()"),
    ("*-order", "use order by"),
    (
        "score confidence fitness boost-query",
        "bind scores: for $hit score $score in $documents[ft:contains(., $search)]",
    ),
    ("highlight walk", "use ft:mark($node, $search) or ft:snippets($node, $search)"),
    ("tokenize", "use ft:tokenize()"),
    ("stem", "use ft:stem()"),
    ("reverse-query", "evaluate the stored searches with ft:contains() for each new document"),
    ("*-geospatial-query point box circle polygon", NO_GEOMETRY),
    ("triples", NO_TRIPLES),
];

const MAP: Equivalents = &[
    ("map", "write map { }"),
    ("new", "use map:merge($maps, map { 'duplicates': 'use-last' })"),
    ("with", "use map:put(), which returns a new map"),
    ("delete", "use map:remove(), which returns a new map"),
    ("clear", "maps cannot be changed; write map { }"),
    ("count", "use map:size()"),
];

const JSON: Equivalents = &[
    ("object object-define", "write map { }"),
    ("array", "write [ ]"),
    ("to-array", "write array { $items }"),
    ("array-values", "write $array?*"),
    ("array-size", "use array:size()"),
    ("array-push array-with", "use array:append(), which returns a new array"),
    ("null", "use the empty sequence"),
    ("transform-from-json", "use json-to-xml(); stored JSON is already queried as elements"),
    ("transform-to-json transform-to-json-*", "build a map, or use xml-to-json()"),
];

const SEARCH_API: Equivalents = &[
    (
        "search resolve resolve-nodes",
        "use ft:contains() for the search, ft:snippets() for snippets and group by for facets",
    ),
    ("parse unparse", "pass the text itself to ft:contains(), with the option lenient"),
    ("remove-constraint check-options", "there are no search options; pass each constraint as a parameter"),
    ("snippet", "use ft:snippets($node, $search)"),
    ("estimate", "use count(), which is exact"),
    ("values", FACETS),
    ("suggest", "use distinct-values() with a starts-with() predicate"),
];

const fn module(prefix: &'static str, namespace: &'static str, advice: &'static str, functions: Equivalents) -> Module {
    Module { prefix, namespace, is_distinctive: false, advice, functions }
}

const fn distinctive(module: Module) -> Module {
    Module { is_distinctive: true, ..module }
}

const MODULES: &[Module] = &[
    distinctive(module("xdmp", "xdmp", NONE, XDMP)),
    distinctive(module("cts", "cts", "searches are not values; write predicates and contains text", CTS)),
    distinctive(module("sem", "semantics", NO_TRIPLES, &[("uuid uuid-string", "use dbxml:uuid()")])),
    distinctive(module("tde", "xdmp/tde", NO_VIEWS, &[])),
    distinctive(module("trgr", "xdmp/triggers", FEED, &[])),
    distinctive(module("cpf", "cpf", FEED, &[])),
    distinctive(module("dls", "xdmp/dls", "give the container a history, and read versions with dbxml:doc-at()", &[])),
    distinctive(module(
        "temporal",
        "xdmp/temporal",
        "keep valid times in the document; for system time, give the container a history and use dbxml:doc-at()",
        &[],
    )),
    distinctive(module("spell", "xdmp/spell", "search with the option fuzzy", &[])),
    distinctive(module("thsr", "xdmp/thesaurus", "add the synonyms to the search with OR", &[])),
    module("map", "xdmp/map", "use the standard map functions, which return new maps", MAP),
    module("json", "xdmp/json", "use maps, arrays, parse-json() and serialize()", JSON),
    module("search", "appservices/search", SEARCH, SEARCH_API),
    module(
        "math",
        "xdmp/math",
        "use the standard numeric functions",
        &[("floor ceil fabs", "use floor(), ceiling() or abs()")],
    ),
    module(
        "admin",
        "xdmp/admin",
        CLUSTER,
        &[("*-configuration database-* forest-* group-* appserver-* host-*", CLUSTER)],
    ),
    module("sec", "xdmp/security", USERS, &[("*-user *-role user-* role-* *-privilege", USERS)]),
    module("op", "optic", "write joins and groups as a FLWOR expression", &[]),
    module("dom", "cpf/domains", FEED, &[]),
    module("p", "cpf/pipelines", FEED, &[]),
    module("alert", "xdmp/alert", FEED, &[]),
    module("geo", "geospatial", NO_GEOMETRY, &[]),
];

fn module_in(namespace: &str) -> Option<&'static Module> {
    let path = namespace.strip_prefix(NAMESPACES)?;
    MODULES.iter().find(|module| module.namespace == path)
}

/// The namespace of a function name. `None`: its prefix is not bound.
fn namespace_of(name: &Name, context: &StaticContext) -> Option<Str> {
    match &name.qualifier {
        Qualifier::None => Some(context.default_function_namespace.clone()),
        Qualifier::Prefix(prefix) => context.namespace(prefix),
        Qualifier::Uri(uri) => Some(uri.clone()),
    }
}

fn counterpart(name: &Name, context: &StaticContext) -> Option<&'static str> {
    let namespace = namespace_of(name, context);
    let by_prefix = |prefix: &str| MODULES.iter().find(|module| module.prefix == prefix);
    let module = match namespace.as_deref() {
        None => by_prefix(name.prefix()?),
        // MarkLogic binds these prefixes to modules of its own.
        Some(MAP_NAMESPACE) => by_prefix("map"),
        Some(MATH_NAMESPACE) => by_prefix("math"),
        Some(namespace) => module_in(namespace),
    }?;
    let is_certain = module.is_distinctive || namespace.is_some_and(|namespace| namespace.starts_with(NAMESPACES));
    equivalent(module.functions, &name.local).or(is_certain.then_some(module.advice))
}

/// The counterpart of a kind of node that only MarkLogic has.
pub(crate) fn node_kind(word: &str) -> Option<&'static str> {
    NODE_KINDS.iter().find(|(kind, _)| *kind == word).map(|(_, advice)| *advice)
}

/// The message for a call that does not resolve, if it is meant for MarkLogic.
pub(crate) fn unknown_function(name: &Name, context: &StaticContext) -> Option<String> {
    if context.is_basex {
        return None;
    }
    match node_kind(&name.local).filter(|_| name.qualifier == Qualifier::None) {
        Some(advice) => Some(format!("{name}() is a node test of MarkLogic; {advice}")),
        None => Some(format!("{name} is a function of MarkLogic; {}", counterpart(name, context)?)),
    }
}

/// The message for a type that only MarkLogic has.
pub(crate) fn unknown_type(name: &Name) -> Option<String> {
    equivalent(TYPES, &name.to_string()).map(|advice| format!("{name} is a type of MarkLogic; {advice}"))
}

/// The message for an option with the predeclared prefix of MarkLogic.
pub(crate) fn unknown_option(name: &Name) -> Option<String> {
    let advice = match &*name.local {
        "output" => "use declare option output:method and the other standard parameters",
        "mapping" => "remove it, because functions are never mapped over sequences",
        _ => "remove it",
    };
    name.prefix().filter(|prefix| *prefix == "xdmp").map(|_| format!("{name} is an option of MarkLogic; {advice}"))
}

/// What to append to the error about a missing module, if it is part of MarkLogic.
pub(crate) fn module_advice(namespace: &str, locations: &[Str]) -> Option<String> {
    let is_installed = locations.iter().any(|location| location.starts_with(INSTALLED_MODULES));
    let advice = module_in(namespace).map(|module| module.advice).or(is_installed.then_some(NONE))?;
    Some(format!("; this is a module of MarkLogic: {advice}"))
}

/// How a standard function differs from the function that MarkLogic has under the same name.
pub(crate) fn difference(name: &Name, context: &StaticContext) -> Option<&'static str> {
    match (&*namespace_of(name, context)?, &*name.local) {
        (MAP_NAMESPACE, "put") => Some("it returns a new map, and leaves its argument unchanged"),
        (FN_NAMESPACE, "collection") => Some("it names a container or a folder; collections are metadata here"),
        (FN_NAMESPACE, "doc" | "doc-available") => Some("the URI begins with the container, as in container/name"),
        _ => None,
    }
}

/// The warning for a library module that the REST API of MarkLogic would serve.
pub(crate) fn rest_extension(namespace: &str) -> Option<&'static str> {
    let is_extension = namespace.strip_prefix(NAMESPACES)?.starts_with("rest-api/resource/");
    is_extension.then_some("a REST extension of MarkLogic is not served; annotate its functions with %rest:path")
}
