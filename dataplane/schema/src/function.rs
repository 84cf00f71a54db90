//! The implementation of `dbxml:validate`.

use crate::bundle::{Bundle, Language, Roots};
use crate::cache::ValidatorCache;
use crate::checks::Check;
use crate::context::Context;
use crate::element::Element;
use crate::error::SchemaError;
use crate::limits::QUERY_SCHEMAS_MAX;
use crate::report::Violation;
use crate::schematron;
use crate::sources::scheme;
use crate::validator::Validator;
use parking_lot::Mutex;
use phoenixmldb_xdm::catalog;
use phoenixmldb_xdm::error::{Result, fail};
use phoenixmldb_xdm::json::JsonWriter;
use phoenixmldb_xdm::reference::join;
use phoenixmldb_xdm::serialize::xml::to_xml;
use phoenixmldb_xdm::{Array, Atomic, ErrorCode, Function, Item, Map, Node, Sequence, Str};
use phoenixmldb_xquery::DynamicContext;
use phoenixmldb_xquery::approval::{Provenance, unapproved};
use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;

const INVALID_SCHEMA: &str = "PXSC0001";
const NOT_FOUND: &str = "FODC0002";

const XSLT_NAMESPACE: &str = "http://www.w3.org/1999/XSL/Transform";
const DATABASE_URI: &str = "phoenixmldb:///";

#[derive(PartialEq)]
struct Key {
    schema: Source,
    ignored: BTreeSet<Check>,
}

#[derive(PartialEq)]
enum Source {
    Uri(Str),
    /// The serial number of a tree, and a row.
    Node(u64, u32),
}

/// The schemas that one query has used, so that it reads each once, however many nodes it validates.
#[derive(Default)]
pub struct QuerySchemas(Mutex<VecDeque<(Key, Arc<Validator>)>>);

impl QuerySchemas {
    /// Implements `Resolver::validate`. Reads schemas through the resolver of `context`, and so in the query's snapshot and with
    /// its permissions.
    pub fn validate(
        &self,
        cache: &ValidatorCache,
        node: &Node,
        schema: &Item,
        ignored: &[Str],
        context: &DynamicContext,
    ) -> Result<Sequence> {
        let ignored = Check::named(ignored.iter().map(Str::as_str)).map_err(|reason| fail("XPTY0004", reason))?;
        let validator = self.validator(cache, schema, ignored, context)?;
        let findings =
            validator.check_node(node, &Context { now: context.current, budget: Some(context.budget.clone()) });
        if let Some(error) = findings.exceeded {
            return Err(error);
        }
        let report = findings.into_report(None);
        Ok(map([
            ("valid", report.is_valid().into()),
            ("violations", array(report.violations)),
            ("truncated", report.is_truncated.into()),
            ("warnings", array(report.warnings)),
        ]))
    }

    fn validator(
        &self,
        cache: &ValidatorCache,
        schema: &Item,
        ignored: BTreeSet<Check>,
        context: &DynamicContext,
    ) -> Result<Arc<Validator>> {
        let source = match schema.as_node() {
            Some(node) => Source::Node(node.tree.serial(), node.pre),
            None => Source::Uri(schema.string_value()?),
        };
        let key = Key { schema: source, ignored };
        if let Some((_, validator)) = self.0.lock().iter().find(|(known, _)| *known == key) {
            return Ok(validator.clone());
        }
        context.budget.probe()?;
        let validator = cache.compile(&gather(schema, key.ignored.clone(), context)?).map_err(rejected)?;
        let mut used = self.0.lock();
        used.push_front((key, validator.clone()));
        used.truncate(QUERY_SCHEMAS_MAX);
        Ok(validator)
    }
}

fn rejected(error: SchemaError) -> Box<phoenixmldb_xdm::Error> {
    fail(INVALID_SCHEMA, format!("invalid schema: {error}")).about_no_document()
}

fn gather(schema: &Item, ignored: BTreeSet<Check>, context: &DynamicContext) -> Result<Bundle> {
    let (uri, main) = if let Some(node) = schema.as_node() {
        let base = node.tree.base_uri().map_or(DATABASE_URI, Str::as_str);
        let constructed = || join(base, "(constructed)").into();
        (node.tree.document_uri().cloned().unwrap_or_else(constructed), text_of(node)?.into_bytes())
    } else {
        let name = schema.string_value()?;
        let bytes = context.resolver.binary(&name)?;
        (absolute(name, context), bytes)
    };
    let roots = Roots { ignored, ..Roots::default() }.with(Language::of(&uri, &main).map_err(rejected)?, &uri);
    let mut failure = None;
    let bundle = Bundle::gather(roots, &mut |wanted| {
        if uri == wanted {
            return Ok(main.clone());
        }
        context.resolver.binary(wanted).map_err(|error| {
            // A limit or an unavailable shard is not a fault of the schema.
            if !error.is(ErrorCode(NOT_FOUND)) {
                failure = Some(error.clone());
            }
            error.message
        })
    });
    let bundle = failure.map_or_else(|| bundle.map_err(rejected), Err)?;
    check_approved(&bundle, schema, &uri, context)?;
    Ok(bundle)
}

/// Schematron rules can copy the documents that they read into the report. With the role of an endpoint, a schema that reads
/// any must therefore be approved.
fn check_approved(bundle: &Bundle, main: &Item, main_uri: &str, context: &DynamicContext) -> Result<()> {
    let Some(role) = context.resolver.role() else { return Ok(()) };
    let is_rule = |element: Element| {
        let namespace = element.name().uri.as_str();
        namespace == XSLT_NAMESPACE || schematron::NAMESPACES.contains(&namespace)
    };
    // Any document can have a fragment that the schema includes.
    let may_have_rules = |uri: &str, text: &str| {
        matches!(Language::of(uri, text.as_bytes()), Ok(Language::RelaxNg))
            || Element::parse(uri, text.as_bytes()).is_ok_and(|root| root.subtree().any(is_rule))
    };
    let (code, data): (Vec<_>, Vec<_>) = bundle.sources().iter().partition(|(uri, text)| may_have_rules(uri, text));
    let read = data.iter().find(|(_, text)| !catalog::is_catalog(text.as_bytes()));
    let Some((read, _)) = read.filter(|_| code.iter().any(|(uri, _)| *uri == main_uri)) else { return Ok(()) };
    let provenance = |uri: &str| match main.as_node().filter(|_| uri == main_uri) {
        Some(node) => Provenance::of(node),
        None if uri.starts_with("file:") => Provenance::File,
        None => context.resolver.document(uri).map_or(Provenance::Computed, |node| Provenance::of(&node)),
    };
    let code: Vec<_> = code.iter().map(|(uri, _)| provenance(uri)).collect();
    role.objection(&code).map_or(Ok(()), |objection| Err(unapproved(&format!("read {read}"), &objection)))
}

/// References resolve against an absolute URI, but a query may use a plain name, even one without its container.
fn absolute(name: Str, context: &DynamicContext) -> Str {
    if scheme(&name).is_some() {
        return name;
    }
    let known = context.resolver.document(&name).ok().and_then(|document| document.tree.document_uri().cloned());
    known.unwrap_or_else(|| format!("{DATABASE_URI}{}", name.trim_start_matches('/')).into())
}

fn text_of(schema: &Node) -> Result<String> {
    if !schema.tree.is_json() {
        return Ok(to_xml(schema));
    }
    let mut writer = JsonWriter::default();
    schema.send(&mut writer).and_then(|()| writer.into_text()).map_err(|error| fail(INVALID_SCHEMA, error.to_string()))
}

fn map<const N: usize>(entries: [(&str, Sequence); N]) -> Sequence {
    let mut map = Map::new();
    for (key, value) in entries {
        map.put(Atomic::string(key), value);
    }
    Function::Map(Arc::new(map)).into()
}

fn array(violations: Vec<Violation>) -> Sequence {
    let entry = |Violation { path, code, reason, .. }| {
        map([("path", path), ("code", code), ("reason", reason)].map(|(key, text)| (key, Sequence::string(text))))
    };
    Function::Array(Arc::new(Array::new(violations.into_iter().map(entry).collect()))).into()
}
