//! The function modules of BaseX, implemented in XQuery in the files beside this one.
//!
//! In a module with a dialect directive, a call such as `db:get(…)` means the function `get` of `db.xqm`. The planner inlines
//! it like any other, so indexes apply. A function named `NAME.from` gets the caller's base URI as its first argument.

pub mod deployment;

use crate::context::{FN_NAMESPACE, REST_NAMESPACE, StaticContext};
use crate::foreign;
use percent_encoding::percent_decode_str;
use phoenixmldb_xdm::{QName, Str};
use std::collections::BTreeSet;

/// Followed by its name, this is the namespace and the location of a library.
pub const LIBRARY: &str = "urn:phoenixmldb:basex:";

/// What the namespaces of most modules of BaseX begin with.
pub const MODULES: &str = "http://basex.org/modules/";

macro_rules! libraries {
    ($($name:literal)*) => { &[$(($name, include_str!(concat!($name, ".xqm")))),*] };
}

const LIBRARIES: &[(&str, &str)] = libraries!(
    "admin" "convert" "crypto" "csv" "db" "fetch" "file" "fn" "ft" "hash" "json" "out" "prof" "random" "request" "rest"
    "session" "update" "util" "validate" "web" "xslt"
);

/// The prefixes that BaseX binds below [`MODULES`], separated by spaces.
const PREFIXES: &str = "admin archive client convert csv db fetch hash hof html index inspect job jobs json lazy out perm \
    proc prof random repo session sessions sql store string strings unit update user util validate ws xquery xslt";

const OTHER_PREFIXES: [(&str, &str); 7] = [
    ("basex", "http://basex.org"),
    ("bin", "http://expath.org/ns/binary"),
    ("crypto", "http://expath.org/ns/crypto"),
    ("file", "http://expath.org/ns/file"),
    ("input", "http://basex.org/modules/input"),
    ("restxq", REST_NAMESPACE),
    ("zip", "http://expath.org/ns/zip"),
];

fn mentions(text: &str, prefix: &str) -> bool {
    text.contains(&format!("{prefix}:"))
}

/// The predeclared prefixes that a text may use. The others would only lengthen its fragments.
pub(crate) fn namespaces(text: &str) -> impl Iterator<Item = (Str, Str)> {
    let modules = PREFIXES.split(' ').map(|prefix| (prefix, format!("{MODULES}{prefix}")));
    let all = modules.chain(OTHER_PREFIXES.map(|(prefix, uri)| (prefix, uri.to_owned())));
    all.filter(|(prefix, _)| mentions(text, prefix)).map(|(prefix, uri)| (prefix.into(), uri.into()))
}

/// Whether BaseX has the functions of a namespace without a module file.
pub(crate) fn is_built_in(namespace: &str) -> bool {
    let is_example = namespace.strip_prefix(MODULES).is_some_and(|name| name.contains(['-', '/']));
    namespace.starts_with(FN_NAMESPACE) || foreign::prefix_of(namespace).is_some() && !is_example
}

/// The text of the library with this namespace.
pub(crate) fn library_text(namespace: &str) -> Option<&'static str> {
    let name = namespace.strip_prefix(LIBRARY)?;
    LIBRARIES.iter().find(|(known, _)| *known == name).map(|(_, text)| *text)
}

/// The namespace of the library that implements the functions of a namespace.
fn library_of(namespace: &str) -> Option<Str> {
    let name = match namespace {
        FN_NAMESPACE => "fn",
        REST_NAMESPACE => "rest",
        other => foreign::prefix_of(other)?,
    };
    LIBRARIES.iter().any(|(known, _)| *known == name).then(|| format!("{LIBRARY}{name}").into())
}

/// The libraries whose functions a module may call.
pub(crate) fn libraries_for(text: &str, context: &StaticContext) -> BTreeSet<Str> {
    let prefixed = context.namespaces.iter().filter(|(prefix, _)| mentions(text, prefix)).map(|(_, uri)| uri.as_str());
    let braced = text.split("Q{").skip(1).filter_map(|rest| Some(rest.split_once('}')?.0));
    prefixed.chain(braced).chain([FN_NAMESPACE, &context.default_function_namespace]).filter_map(library_of).collect()
}

/// The name that a function has in its library.
pub(crate) fn implementation(name: &QName, suffix: &str) -> Option<QName> {
    Some(QName::new("", library_of(&name.uri)?, format!("{}{suffix}", name.local)))
}

/// Whether the dialect has a function, given by its usual prefix.
pub(crate) fn provides(prefix: &str, local: &str) -> bool {
    let text = library_text(&format!("{LIBRARY}{prefix}")).unwrap_or_default();
    let mut public = text.lines().filter(|line| !line.contains("%private"));
    public.any(|line| ["(", ".from("].iter().any(|rest| line.contains(&format!("function _:{local}{rest}"))))
}

/// `APPLICATION/PATH` for a `file:` URI.
#[must_use]
pub fn file_path(uri: &str) -> Option<String> {
    let path = percent_decode_str(uri.strip_prefix("file:")?).decode_utf8_lossy();
    Some(path.split('/').filter(|segment| !segment.is_empty()).collect::<Vec<_>>().join("/"))
}
