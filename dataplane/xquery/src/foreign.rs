//! Advice for code that was written for BaseX or eXist-db: our equivalents of their modules and functions.

/// A module of either product, or of EXPath.
struct Module {
    /// The prefixes with which it is usually called.
    prefixes: &'static [&'static str],
    /// The advice for functions that have none of their own.
    advice: &'static str,
    functions: Equivalents,
}

/// Names, separated by spaces, and their equivalent. A `*` in a name stands for any text.
pub(crate) type Equivalents = &'static [(&'static str, &'static str)];

pub(crate) const NONE: &str = "there is no equivalent";
const JAVA: &str = "java";
const GUIDE: &str = "see \"Migrating from BaseX or eXist-db\" in the manual";

/// The error code of a function that the BaseX dialect lacks.
pub(crate) const UNSUPPORTED: &str = "PXBX0001";

pub(crate) const USE_DIALECT: &str = "set \"dialect\": \"basex\" in application.json";

/// The verbs of the update statements of eXist-db, each with its form in the XQuery Update Facility.
pub(crate) const UPDATE_STATEMENTS: [(&str, &str); 5] = [
    ("insert", "insert node $new into $target, with after and before for following and preceding"),
    ("replace", "replace node $old with $new"),
    ("value", "replace value of node $old with $value"),
    ("rename", "rename node $old as $name"),
    ("delete", "delete nodes $old"),
];

pub(crate) const UPDATE_OPERATOR: &str = "instead of the update operator of BaseX, write $node transform with { … }";

pub(crate) const CSV_METHOD: &str = "unlike in BaseX, the method csv writes one row for each item; return the record elements instead of their csv element";

/// Functions of the BaseX dialect that compile, but do not do the same as in BaseX: prefix, local names and difference.
const DIFFERENCES: [(&str, &str, &str); 5] = [
    ("db", "drop", "it empties the container, so db:get then returns nothing instead of failing"),
    ("db", "add", "it fails if the path is taken; use db:put to replace a document"),
    ("prof", "current-ms current-ns time track", "the clock stands still during a request"),
    ("admin", "write-log", "it writes nothing"),
    ("random", "seeded-double seeded-integer", "the same seed gives other values"),
];

/// How a function of the dialect differs from that of BaseX.
pub(crate) fn difference(prefix: &str, local: &str) -> Option<&'static str> {
    let found = DIFFERENCES.iter().find(|(own, names, _)| *own == prefix && names.split(' ').any(|name| name == local));
    found.map(|(_, _, difference)| *difference)
}

const MODULES: &[Module] = &[
    Module {
        prefixes: &["db", "xmldb"],
        advice: "read documents with doc() and collection(), and change them with dbxml:put() and dbxml:delete()",
        functions: &[
            ("open get document xcollection", "use collection('container') or doc('container/name')"),
            ("add put replace store put-binary store-as-binary", "use dbxml:put('container/name', $item)"),
            ("delete remove", "use dbxml:delete('container/name')"),
            ("rename move", "use dbxml:move($from, $to)"),
            ("copy-resource", "use dbxml:copy($from, $to)"),
            ("exists", "use doc-available('container/name'), or dbxml:containers() = 'container'"),
            ("collection-available", "use dbxml:containers() = 'container'"),
            (
                "list dir get-child-resources get-child-collections",
                "use dbxml:containers() or uri-collection('container')",
            ),
            ("get-binary retrieve", "use dbxml:binary-doc('container/name')"),
            ("path", "use dbxml:metadata($node, 'dbxml:name')"),
            ("name", "use base-uri($node), which names the container and the document"),
            ("list-details last-modified created size get-mime-type content-type", "use dbxml:metadata($node, $key)"),
            ("create drop create-collection", "queries cannot manage containers; use phoenixmldb-cluster container"),
            ("text attribute token text-range attribute-range", "write a predicate, which uses an index automatically"),
            ("optimize reindex flush", "remove the call, because indexes are maintained automatically"),
            ("node-id node-pre get-id get-pre open-id open-pre", "use path($node), or an xml:id attribute"),
            ("create-backup drop-backup backups restore", "use phoenixmldb-cluster backup and restore"),
            ("info option property system", "use phoenixmldb-cluster status and container ls"),
            ("login", "authenticate the request instead; dbxml:user() returns the caller"),
            ("get-current-user", "use dbxml:user()"),
            ("encode encode-uri", "use encode-for-uri()"),
            ("output", "return the value beside the updates"),
        ],
    },
    Module {
        prefixes: &["util"],
        advice: NONE,
        functions: &[
            ("uuid", "use dbxml:uuid()"),
            ("hash", "use hash($value, 'SHA-256')"),
            ("document-name", "use dbxml:metadata($node, 'dbxml:name')"),
            ("collection-name", "use base-uri($node), which names the container and the document"),
            ("binary-doc", "use dbxml:binary-doc('container/name')"),
            ("binary-to-string", "use unparsed-text('container/name') for a stored document"),
            ("parse", "use parse-xml()"),
            ("serialize", "use serialize()"),
            ("expand", "use ft:mark($nodes, $search)"),
            ("random", "use random-number-generator(dbxml:uuid())?number"),
            ("log log-system-out log-system-err", "use trace(), which has output only in local queries"),
            ("system-dateTime system-date system-time", "use current-dateTime()"),
            ("node-id", "use generate-id() or path()"),
            ("eval eval-inline", "query text cannot be evaluated; use function-lookup() or load-xquery-module()"),
        ],
    },
    Module {
        prefixes: &["ft"],
        advice: NONE,
        functions: &[
            ("search query query-field", "use collection('container')//p[ft:contains(., $search)]"),
            ("score", "bind a score variable: for $hit score $score in //p[ft:contains(., $search)]"),
            ("extract", "use ft:snippets($nodes, $search)"),
            ("count", "use count(ft:mark($nodes, $search)//mark)"),
            ("normalize", "use ft:tokenize()"),
            ("facets", "use group by"),
        ],
    },
    Module {
        prefixes: &["kwic"],
        advice: "use ft:snippets($nodes, $search) or ft:mark($nodes, $search)",
        functions: &[],
    },
    Module { prefixes: &["ngram"], advice: "use contains(), or ft:contains() with * in a word", functions: &[] },
    Module {
        prefixes: &["range", "index"],
        advice: "write a predicate, which uses an index automatically",
        functions: &[],
    },
    Module {
        prefixes: &["random"],
        advice: "use random-number-generator(dbxml:uuid())",
        functions: &[("uuid", "use dbxml:uuid()")],
    },
    Module { prefixes: &["hash"], advice: "use hash($value, 'SHA-256'), which returns xs:hexBinary", functions: &[] },
    Module {
        prefixes: &["crypto"],
        advice: NONE,
        functions: &[("hmac", "use dbxml:hmac($value, $key)"), ("hash", "use hash($value, 'SHA-256')")],
    },
    Module {
        prefixes: &["update"],
        advice: NONE,
        functions: &[("output", "return the value beside the updates"), ("for-each", "use a for clause")],
    },
    Module {
        prefixes: &["session", "sessions"],
        advice: "use session:get() and session:set() of the BaseX dialect, or a cookie signed with dbxml:hmac()",
        functions: &[],
    },
    Module {
        prefixes: &["sm", "securitymanager", "user"],
        advice: "queries cannot manage users; use phoenixmldb-cluster user and phoenixmldb-cluster role",
        functions: &[("id current", "use dbxml:user()")],
    },
    Module {
        prefixes: &["request"],
        advice: NONE,
        functions: &[
            ("get-parameter", "use request:parameter(), or %rest:query-param"),
            ("get-parameter-names", "use request:parameter-names()"),
            ("get-header get-server-name get-server-port get-hostname", "use request:header()"),
            ("get-header-names", "use request:header-names()"),
            ("get-cookie-value", "use request:cookie()"),
            ("get-method", "use request:method()"),
            ("get-uri get-url get-effective-uri get-path-info", "use request:path()"),
            ("get-query-string", "use request:query()"),
            ("get-context-path", "use rest:base-uri()"),
            ("get-data", "bind the body with %rest:POST('{$body}')"),
            ("get-uploaded-file-data get-uploaded-file-name", "bind the files with %rest:form-param"),
            ("get-attribute set-attribute", "pass the value as an argument"),
        ],
    },
    Module {
        prefixes: &["web"],
        advice: NONE,
        functions: &[("forward", "call the other function, or use web:redirect()")],
    },
    Module {
        prefixes: &["ws", "Ws"],
        advice: "WebSockets are not supported; poll, or use the change feed",
        functions: &[],
    },
    Module {
        prefixes: &["templates"],
        advice: "build the page in a RESTXQ function, or with a stylesheet",
        functions: &[],
    },
    Module {
        prefixes: &["job", "jobs", "scheduler"],
        advice: "call an endpoint from an external scheduler",
        functions: &[],
    },
    Module { prefixes: &[JAVA], advice: "Java cannot be called; rewrite the call in XQuery", functions: &[] },
    Module {
        prefixes: &["response"],
        advice: "return a rest:response element from a RESTXQ function",
        functions: &[("redirect-to", "use web:redirect()")],
    },
    Module {
        prefixes: &["file", "fetch"],
        advice: "queries cannot access files or URLs; store the content, and read it with doc(), unparsed-text() or \
                 dbxml:binary-doc()",
        functions: &[(
            "write write-text write-text-lines write-binary append append-text create-dir copy move delete",
            "queries cannot write files; store documents with dbxml:put()",
        )],
    },
    Module {
        prefixes: &["http", "hc", "http-client", "httpclient", "mail", "sql", "proc", "process"],
        advice: "queries cannot reach other systems; do this in the application",
        functions: &[],
    },
    Module {
        prefixes: &["xslt", "transform"],
        advice: "use transform(map { 'source-node': $node, 'stylesheet-location': $uri })?output",
        functions: &[],
    },
    Module {
        prefixes: &["json"],
        advice: "use parse-json(), json-to-xml(), or serialize() with the method json",
        functions: &[],
    },
    Module {
        prefixes: &["csv"],
        advice: "use parse-csv() or csv-to-xml(); to write CSV, return the records themselves with the output method csv",
        functions: &[],
    },
    Module {
        prefixes: &["xquery"],
        advice: "query text cannot be evaluated; use function-lookup() or load-xquery-module()",
        functions: &[],
    },
    Module {
        prefixes: &["exist"],
        advice: "replace exist:serialize with declare option output:…, and $exist:path and the like with %rest:path",
        functions: &[],
    },
    Module { prefixes: &["validate", "validation"], advice: "use dbxml:validate($node, $schema)", functions: &[] },
    Module {
        prefixes: &["prof", "console"],
        advice: "use trace() in a local query, or phoenixmldb-cluster query --profile",
        functions: &[],
    },
    Module {
        prefixes: &[
            "admin",
            "archive",
            "bin",
            "cache",
            "compression",
            "convert",
            "hof",
            "html",
            "image",
            "inspect",
            "repo",
            "store",
            "system",
            "zip",
        ],
        advice: NONE,
        functions: &[],
    },
];

/// The usual prefix of a module's namespace.
pub(crate) fn prefix_of(namespace: &str) -> Option<&str> {
    if namespace == crate::context::FULL_TEXT_NAMESPACE {
        return Some("ft");
    }
    if ["java:", "java.", "javax.", "org.basex."].iter().any(|start| namespace.starts_with(start)) {
        return Some(JAVA);
    }
    let bases =
        ["http://basex.org/modules/", "http://exist-db.org/xquery/", "http://expath.org/ns/", "http://exquery.org/ns/"];
    match bases.iter().find_map(|base| namespace.strip_prefix(base))? {
        "lucene" => Some("ft"),
        "html-templating" => Some("templates"),
        "binary" => Some("bin"),
        name => Some(name),
    }
}

fn module(prefix: &str) -> Option<&'static Module> {
    MODULES.iter().find(|module| module.prefixes.contains(&prefix))
}

/// The equivalent in the first row that has the name.
pub(crate) fn equivalent(rows: Equivalents, name: &str) -> Option<&'static str> {
    let matches = |pattern: &str| match pattern.split_once('*') {
        Some((start, end)) => name.strip_prefix(start).is_some_and(|rest| rest.ends_with(end)),
        None => pattern == name,
    };
    rows.iter().find(|(names, _)| names.split(' ').any(matches)).map(|(_, advice)| *advice)
}

/// What to append to an error about a module. `None` if the module is not known.
pub(crate) fn module_advice(prefix: &str) -> Option<String> {
    let module = module(prefix)?;
    let is_partly_replaced = module.advice == NONE && !module.functions.is_empty();
    let advice = if is_partly_replaced { "some of its functions have equivalents" } else { module.advice };
    Some(format!("; this is a module of BaseX or eXist-db: {advice}; {GUIDE}"))
}

/// What to append to an error about a function of a known module.
pub(crate) fn function_advice(prefix: &str, local: &str) -> Option<String> {
    let module = module(prefix)?;
    // These prefixes are ours too, so a name is more likely misspelled unless they have it.
    let advice = equivalent(module.functions, local)
        .or((!["ft", "request", "web"].contains(&prefix)).then_some(module.advice))?;
    Some(format!("; if this is {prefix}:{local} of BaseX or eXist-db: {advice}; {GUIDE}"))
}

/// What to write instead of a function of another product.
pub(crate) fn replacement(prefix: &str, local: &str) -> &'static str {
    module(prefix).map_or(NONE, |module| equivalent(module.functions, local).unwrap_or(module.advice))
}

#[cfg(test)]
mod tests {
    use crate::{NoResolver, Options, Query};

    fn error(query: &str) -> String {
        let error = Query::compile(query, &Options::default(), &NoResolver).err().unwrap();
        format!("{} {}", error.code.local, error.message)
    }

    #[test]
    fn errors_about_ported_code_name_the_equivalent() {
        for (query, code, advice) in [
            ("db:open('c')", "XPST0081", "collection('container')"),
            ("<a/> => util:document-name()", "XPST0081", "dbxml:name"),
            ("random:uuid#0", "XPST0081", "dbxml:uuid()"),
            ("util:wait(1)", "XPST0081", "there is no equivalent"),
            ("declare option exist:serialize 'indent=no'; 1", "XPST0081", "output:"),
            ("ft:search('c', 'x')", "XPST0017", "ft:contains"),
            ("ft:score(<a/>)", "XPST0017", "score variable"),
            ("declare namespace x = 'http://exist-db.org/xquery/xmldb'; x:store(1, 2, 3)", "XPST0017", "dbxml:put"),
            ("import module namespace k = 'http://exist-db.org/xquery/kwic'; 1", "XQST0059", "ft:snippets"),
            ("for $a in <a/> return update insert <b/> into $a", "XPST0003", "insert node"),
            ("<a/> update { delete node b }", "XPST0003", "transform with"),
        ] {
            let error = error(query);
            assert!(error.starts_with(code) && error.contains(advice), "{query}: {error}");
        }
    }

    #[test]
    fn other_unknown_names_get_no_such_advice() {
        for query in ["shop:open()", "<db:para/>", "ft:contians(1)", "declare namespace db = 'urn:mine'; db:open()"] {
            assert!(!error(query).contains("BaseX"), "{query}");
        }
    }
}
