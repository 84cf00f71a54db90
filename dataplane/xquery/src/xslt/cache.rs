//! Avoids compiling a stylesheet again, within a query and across queries.
//!
//! The host's cache is never invalidated. An entry records the revision of each module, and is used only if the
//! caller's resolver reports the same revisions, so that it respects the caller's snapshot and permissions.

use super::compile::{Compiled, compile};
use super::invocation::{CompileOptions, Source};
use crate::compile::plan::Program;
use crate::context::DynamicContext;
use crate::limits::RECENT_STYLESHEETS_MAX;
use crate::stack::for_tree;
use phoenixmldb_xdm::catalog;
use phoenixmldb_xdm::error::Result;
use phoenixmldb_xdm::{Node, QName, Str};
use std::collections::VecDeque;
use std::sync::Arc;

/// How `fn:transform` was given its stylesheet.
pub(super) enum Given<'a> {
    Source(Source),
    Text { text: Str, parse: &'a dyn Fn(&str) -> Result<Node> },
}

struct Entry {
    program: Arc<Program>,
    revisions: Vec<(Str, String)>,
    static_names: Vec<QName>,
    /// The [`static_values`] with which the program was compiled.
    static_values: Option<String>,
    size_bytes: u64,
}

impl Entry {
    fn suits(&self, options: &CompileOptions) -> bool {
        self.static_values.is_some() && self.static_values == static_values(&self.static_names, options)
    }
}

/// The stylesheets that one query has used. Its snapshot does not change, so they need no validation.
#[derive(Default)]
pub(crate) struct RecentStylesheets(VecDeque<(String, Arc<Entry>)>);

/// Identifies the values that are supplied for these names. `None` if one is not atomic, and so has no stable identity.
fn static_values(names: &[QName], options: &CompileOptions) -> Option<String> {
    let mut params = Vec::new();
    for (name, value) in names.iter().filter_map(|name| options.static_params.get_key_value(name)) {
        if matches!(value, phoenixmldb_xdm::Sequence::Range(..)) {
            return None;
        }
        let values: Vec<_> = value.iter().map(|item| Some(item.as_atomic()?.identity())).collect::<Option<_>>()?;
        params.push(format!("{name}={values:?}"));
    }
    params.sort();
    Some(format!("{params:?}"))
}

fn key(given: &Given<'_>, options: &CompileOptions) -> String {
    let source = match given {
        Given::Source(Source::Location(uri)) => format!("location {uri}"),
        Given::Source(Source::Node(node)) => format!("node {} {}", node.tree.serial(), node.pre),
        Given::Text { text, .. } => format!("text {text}"),
    };
    format!("{:?} {:?} {source}", options.base_uri, options.collations)
}

fn compile_given(given: &Given<'_>, options: &CompileOptions, dynamic: &DynamicContext) -> Result<Compiled> {
    for_tree(|| match given {
        Given::Source(source) => compile(source, None, options, dynamic),
        Given::Text { text, parse } => compile(&Source::Node(parse(text)?), Some(text), options, dynamic),
    })
}

fn shared(
    mut key: String,
    given: &Given<'_>,
    options: &CompileOptions,
    dynamic: &DynamicContext,
) -> Result<Arc<Entry>> {
    let resolver = &dynamic.resolver;
    let cached = |key: &str| resolver.cached_stylesheet(key).and_then(|entry| entry.downcast::<Entry>().ok());
    // A stylesheet also depends on the catalogs that it has looked for in vain.
    let revision = |uri: &str| resolver.revision(uri).or_else(|| uri.ends_with(catalog::FILE_NAME).then(String::new));
    let is_current =
        |entry: &Arc<Entry>| entry.revisions.iter().all(|(uri, known)| revision(uri).as_ref() == Some(known));
    // Only a compiled stylesheet tells which parameters are static, so the first variant leads to the keys of the others.
    while let Some(entry) = cached(&key).filter(is_current) {
        if entry.suits(options) {
            return Ok(entry);
        }
        let Some(values) = static_values(&entry.static_names, options) else { break };
        key.insert_str(0, &values);
    }
    let Compiled { program, module_uris, static_names, size_bytes } = compile_given(given, options, dynamic)?;
    let with_revision = |uri: Str| revision(&uri).map(|revision| (uri, revision));
    // The identity of a node ends with its query.
    let module_uris = module_uris.filter(|_| !matches!(given, Given::Source(Source::Node(_))));
    let revisions: Option<Vec<_>> = module_uris.and_then(|uris| uris.into_iter().map(with_revision).collect());
    let static_values = static_values(&static_names, options);
    let is_shareable = revisions.is_some() && static_values.is_some();
    let entry = Arc::new(Entry {
        program,
        revisions: revisions.unwrap_or_default(),
        size_bytes: size_bytes + (key.len() + static_values.as_ref().map_or(0, String::len)) as u64,
        static_names,
        static_values,
    });
    if is_shareable {
        resolver.cache_stylesheet(&key, entry.clone(), usize::try_from(entry.size_bytes).unwrap_or(usize::MAX));
    }
    Ok(entry)
}

impl RecentStylesheets {
    pub(super) fn get(
        &mut self,
        given: &Given<'_>,
        options: &CompileOptions,
        dynamic: &DynamicContext,
    ) -> Result<Arc<Program>> {
        let mut key = key(given, options);
        // The static variables of an earlier program may hold what only the role can read.
        if dynamic.resolver.confinement().is_some() {
            key.insert_str(0, "confined ");
        }
        if let Some((_, entry)) = self.0.iter().find(|(known, entry)| *known == key && entry.suits(options)) {
            return Ok(entry.program.clone());
        }
        let entry = shared(key.clone(), given, options, dynamic)?;
        if entry.static_values.is_none() {
            dynamic.budget.hold(entry.size_bytes)?;
            return Ok(entry.program.clone());
        }
        if self.0.len() == RECENT_STYLESHEETS_MAX
            && let Some((_, oldest)) = self.0.pop_front()
        {
            dynamic.budget.release(oldest.size_bytes);
        }
        dynamic.budget.retain(entry.size_bytes)?;
        self.0.push_back((key, entry.clone()));
        Ok(entry.program.clone())
    }
}
