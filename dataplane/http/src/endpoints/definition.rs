//! The interface of an endpoint, as its prolog declares it, and the binding of request parameters to its variables.

use super::template::Template;
use crate::limits::ENDPOINT_NAME_BYTES_MAX;
use crate::media::{CSV, ContentType, JSON, TEXT, XML};
use crate::parameters::{quoted, suggest};
use crate::variables::{UNTYPED, typed};
use axum::http::HeaderValue;
use phoenixmldb_proto::problem::Problem;
use phoenixmldb_proto::v1::{CompileResponse, ExternalVariable, Variable};
use std::collections::{HashMap, HashSet};

pub(crate) use phoenixmldb_types::xquery_module::ENDPOINTS_CONTAINER;

/// The variable that receives the request body.
pub(crate) const BODY: &str = "body";

const ENDING: &str = ".xq";

/// The item type of a variable that declares none.
const ANY_ITEM: &str = "item()";

/// The name of the document that stores an endpoint; `None` if `name` is not valid.
pub(crate) fn document_of(name: &str) -> Option<String> {
    let is_valid = name.len() <= ENDPOINT_NAME_BYTES_MAX
        && name.starts_with(|first: char| first.is_ascii_alphanumeric())
        && name.chars().all(|character| character.is_ascii_alphanumeric() || matches!(character, '-' | '_'));
    is_valid.then(|| format!("{name}{ENDING}"))
}

pub(crate) fn name_of(document: &str) -> Option<&str> {
    document.strip_suffix(ENDING).filter(|name| document_of(name).is_some())
}

pub(crate) fn is_required(variable: &ExternalVariable) -> bool {
    !variable.has_default && (matches!(variable.occurrence.as_str(), "" | "+") || variable.item_type == ANY_ITEM)
}

/// The type in which text is passed to a variable. An invalid value then fails before the query runs.
fn wire_type(variable: &ExternalVariable) -> &str {
    match variable.item_type.as_str() {
        "xs:anyAtomicType" => UNTYPED,
        "xs:numeric" => "xs:double",
        atomic if atomic.starts_with("xs:") => atomic,
        node if node.starts_with("element(") => "element()",
        node if node.starts_with("document-node(") || node == "node()" => "document-node()",
        structure if structure.starts_with("map(") || structure.starts_with("array(") => "json",
        _ => UNTYPED,
    }
}

#[derive(Debug)]
pub(crate) struct Definition {
    pub(crate) source: String,
    pub(crate) is_updating: bool,
    pub(crate) variables: Vec<ExternalVariable>,
    pub(crate) template: Option<Template>,
    pub(crate) media_type: String,
}

impl Definition {
    pub(crate) fn new(source: String, compiled: CompileResponse) -> Result<Self, Problem> {
        if !compiled.library_namespace.is_empty() {
            let problem = Problem::invalid("an endpoint must be a main module, but this is a library module");
            return Err(problem.help("store a library module with PUT /v1/modules/{namespace}"));
        }
        let template = match &compiled.rest_paths[..] {
            [] => None,
            [path] => Some(parse_template(path, &compiled.variables)?),
            _ => return Err(Problem::invalid("an endpoint can declare only one rest:path")),
        };
        let by_method = match compiled.output.get("method").map(String::as_str) {
            Some("json") => JSON,
            Some("csv") => CSV,
            Some("html") => "text/html",
            Some("xhtml") => "application/xhtml+xml",
            Some("text" | "adaptive") => TEXT,
            _ => XML,
        };
        let declared = compiled.output.get("media-type").and_then(|declared| declared.split(';').next());
        let media_type = declared.unwrap_or(by_method).trim().to_owned();
        if !media_type.contains('/') || !media_type.is_ascii() || HeaderValue::try_from(&media_type).is_err() {
            return Err(Problem::invalid(format!("output:media-type {} is not a media type", quoted(&media_type))));
        }
        Ok(Self { source, is_updating: compiled.updating, variables: compiled.variables, template, media_type })
    }

    pub(crate) fn methods(&self) -> &'static [&'static str] {
        if self.is_updating { &["POST"] } else { &["GET", "POST"] }
    }

    pub(crate) fn takes_body(&self) -> bool {
        self.variables.iter().any(|variable| variable.name == BODY)
    }

    /// Binds every external variable. `body` is the request body with its media type, unless it is empty.
    pub(crate) fn bind(
        &self,
        parameters: &[(String, String)],
        body: Option<(&str, &ContentType)>,
    ) -> Result<Vec<Variable>, Problem> {
        let names = self.variables.iter().map(|variable| variable.name.as_str());
        let names: Vec<&str> = names.filter(|name| *name != BODY).collect();
        let mut given: HashMap<&str, Vec<&str>> = names.iter().map(|name| (*name, Vec::new())).collect();
        for (name, value) in parameters {
            let unknown =
                || Problem::invalid(format!("unknown parameter {}", quoted(name))).help(suggest(name, &names));
            given.get_mut(name.as_str()).ok_or_else(unknown)?.push(value);
        }
        let mut bound = Vec::new();
        for variable in &self.variables {
            let name = &variable.name;
            let texts = given.remove(name.as_str()).unwrap_or_default();
            let mut values: Vec<_> = texts.into_iter().map(|text| typed(wire_type(variable), text)).collect();
            if let Some((text, kind)) = body.filter(|_| name == BODY) {
                values.push(match variable.item_type.as_str() {
                    ANY_ITEM if kind.is_json() => typed("json", text),
                    ANY_ITEM if kind.is_xml() => typed("document-node()", text),
                    _ => typed(wire_type(variable), text),
                });
            }
            match values.len() {
                0 if variable.has_default => continue,
                0 if is_required(variable) && name == BODY => {
                    return Err(Problem::invalid("the request body is missing"));
                }
                0 if is_required(variable) => return Err(Problem::invalid(format!("the parameter {name} is missing"))),
                2.. if matches!(variable.occurrence.as_str(), "" | "?") => {
                    return Err(Problem::invalid(format!("the parameter {name} is given more than once")));
                }
                _ => bound.push(Variable { name: name.clone(), values }),
            }
        }
        Ok(bound)
    }
}

fn parse_template(path: &str, variables: &[ExternalVariable]) -> Result<Template, Problem> {
    let invalid = |rule: &str| Problem::invalid(format!("rest:path {} is not valid: {rule}", quoted(path)));
    let template = Template::parse(path).map_err(invalid)?;
    let declared: HashSet<&str> = variables.iter().map(|variable| variable.name.as_str()).collect();
    if let Some(name) = template.variables().find(|name| *name == BODY || !declared.contains(name)) {
        return Err(invalid(&format!("${name} must be an external variable other than $body")));
    }
    Ok(template)
}
