//! Finds the paths that a collection, a document or an axis step selects.

use crate::hints::absent::Absent;
use crate::hints::outline::{DOCUMENT, Nodes, Source};
use crate::hints::state::{Value, Walk};
use crate::limits::HINTED_SOURCES_MAX;
use phoenixmldb_protocol::uris::path_of;
use phoenixmldb_xdm::Str;
use phoenixmldb_xquery::syntax::ast::{Axis, AxisStep, KindTest, Name, NameTest, NodeTest, Qualifier, Span};

impl<'a> Walk<'a> {
    fn uri(&self, name: &Name, is_attribute: bool) -> Option<Str> {
        let bound = |prefix: &str| self.namespaces.iter().rfind(|(known, _)| known.as_str() == prefix);
        match &name.qualifier {
            Qualifier::None => {
                Some(bound("").filter(|_| !is_attribute).map(|(_, uri)| uri.clone()).unwrap_or_default())
            }
            Qualifier::Prefix(prefix) => bound(prefix).map(|(_, uri)| uri.clone()),
            Qualifier::Uri(uri) => Some(uri.clone()),
        }
    }

    pub(super) fn step(&mut self, step: &AxisStep, span: Span, context: &Value<'a>) -> Option<Nodes<'a>> {
        self.report.has_steps = true;
        let Value::Nodes(from) = context else { return None };
        if from.is_atomized {
            return None;
        }
        let is_attribute = step.axis == Axis::Attribute;
        let candidates = from.outline.axis(step.axis, &from.paths)?;
        self.steps += candidates.len();
        let (local, uri, has_prefix) = match &step.test {
            NodeTest::Name(NameTest::Name(name)) => {
                (Some(&name.local), Some(self.uri(name, is_attribute)?), name.qualifier != Qualifier::None)
            }
            NodeTest::Name(NameTest::AnyWithLocal(local)) => (Some(local), None, false),
            NodeTest::Name(NameTest::Any) => (None, None, false),
            NodeTest::Kind(KindTest::Node) if step.axis == Axis::Parent => (None, None, false),
            NodeTest::Kind(KindTest::Text) if step.axis == Axis::Child => {
                let is_leaf = from.iter().all(|path| !path.is_json);
                return is_leaf.then(|| Nodes { is_atomized: true, ..from.clone() });
            }
            NodeTest::Name(NameTest::AnyInPrefix(..) | NameTest::AnyInUri(_)) | NodeTest::Kind(_) => return None,
        };
        let paths = Vec::from_iter(candidates.iter().copied().filter(|index| {
            let path = &from.outline.paths[*index];
            path.is_attribute == is_attribute
                && local.is_none_or(|local| local.as_str() == path.local)
                && uri.as_ref().is_none_or(|uri| uri.as_str() == path.uri)
        }));
        if !paths.is_empty() {
            let is_several = paths.iter().any(|index| from.outline.paths[*index].repeats);
            let is_filtered =
                from.is_filtered || !matches!(step.axis, Axis::Child | Axis::Attribute | Axis::Descendant);
            return Some(Nodes { paths, is_several, is_filtered, ..from.clone() });
        }
        let local = local?.as_str();
        // An outline lists neither the attributes of the XML view nor the items of empty arrays.
        let is_of_json_view = match local {
            "type" | "escaped" => is_attribute && from.iter().any(|path| path.is_json),
            "_" => from.sum(|counts| counts.arrays) > 0,
            _ => false,
        };
        if !is_of_json_view && step.axis != Axis::Parent {
            self.steps += from.outline.paths.len() * local.len();
            let uri = uri.as_ref().map(Str::as_str);
            let is_optional = self.is_optional;
            let candidates = &candidates;
            let absent = Absent { context: from, candidates, local, uri, has_prefix, is_attribute, is_optional, span };
            self.report.findings.extend(absent.finding());
        }
        None
    }

    pub(super) fn documents(&mut self, uri: &str, is_document: bool, span: Span) -> Value<'a> {
        let Some(path) = path_of(uri) else { return Value::Unknown };
        let (container, name) = match path.trim_end_matches('/').split_once('/') {
            Some(both) => both,
            None if is_document => (self.subject.default_container.as_str(), &*path),
            None => (path.trim_end_matches('/'), ""),
        };
        if container.is_empty() || is_document && name.is_empty() {
            return Value::Unknown;
        }
        let prefix = if is_document || name.is_empty() { name.to_owned() } else { format!("{name}/") };
        let source = Source { container: container.to_owned(), prefix };
        let outlines = self.outlines;
        let known = outlines.get_key_value(&source).filter(|(_, outline)| outline.documents > 0);
        let sources = &mut self.report.sources;
        if sources.len() < HINTED_SOURCES_MAX && sources.iter().all(|(known, _)| *known != source) {
            sources.push((source, span));
        }
        known.map_or(Value::Unknown, |(source, outline)| {
            Value::Nodes(Nodes {
                source,
                outline,
                paths: vec![DOCUMENT],
                // The outline of a document includes those whose names begin with its name.
                is_filtered: is_document && outline.documents > 1,
                is_several: !is_document,
                is_atomized: false,
            })
        })
    }
}
