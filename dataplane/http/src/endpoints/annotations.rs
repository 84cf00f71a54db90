//! Turns a function with RESTXQ annotations into an endpoint: a query that calls it with the values of a request.

use super::application::Settings;
use super::basex::{Conversions, INPUT_NAMESPACE, escaped};
use super::definition::{
    ANY_ITEM, Definition, ErrorTest, Origin, Parameter, Rights, Serialization, declared_isolation, declared_output,
    essence, invalid_path, needs_value,
};
use super::template::Template;
use crate::parameters::{isolation, quoted, suggest};
use crate::variables::typed;
use axum::http::{HeaderName, Method};
use phoenixmldb_proto::problem::Problem;
use phoenixmldb_proto::v1::TypedValue;
use phoenixmldb_xdm::types::{ItemType, Occurrence};
use phoenixmldb_xdm::{Atomic, QName};
use phoenixmldb_xquery::context::{DATABASE_NAMESPACE, OUTPUT_NAMESPACE, REST_NAMESPACE, XQUERY_NAMESPACE};
use phoenixmldb_xquery::interface::{AnnotatedFunction, Annotation, ExternalVariable, Interface};
use phoenixmldb_xquery::syntax::ast::AnnotationValue;
use std::collections::BTreeMap;
use std::sync::Arc;

/// The namespace of the variables that carry the arguments, as it precedes their names.
pub(crate) const ARGUMENTS: &str = "Q{urn:phoenixmldb:argument}";

/// With its annotations, BaseX guards resource functions.
pub(super) const PERMISSIONS_NAMESPACE: &str = "http://basex.org/modules/perm";

const METHODS: [&str; 7] = ["GET", "HEAD", "POST", "PUT", "PATCH", "DELETE", "OPTIONS"];

const PARAMETERS: [(&str, Origin); 5] = [
    ("query-param", Origin::Query),
    ("form-param", Origin::Form),
    ("header-param", Origin::Header),
    ("cookie-param", Origin::Cookie),
    ("error-param", Origin::Error),
];

const OTHERS: [&str; 5] = ["path", "method", "consumes", "produces", "error"];

/// What `%rest:error-param` can bind.
const ERROR_PROPERTIES: [&str; 8] =
    ["code", "description", "status", "module", "line-number", "column-number", "value", "additional"];

pub(crate) fn is_resource_function(function: &AnnotatedFunction) -> bool {
    function
        .annotations
        .iter()
        .any(|annotation| [REST_NAMESPACE, PERMISSIONS_NAMESPACE].contains(&annotation.name.uri.as_str()))
}

/// The template of a function, whatever else is wrong with it.
pub(crate) fn templates(function: &AnnotatedFunction, mount: &str) -> Vec<Template> {
    let paths = function.annotations.iter().filter(|it| it.name.uri == REST_NAMESPACE && it.name.local == "path");
    paths.flat_map(|path| &path.values).filter_map(|path| Template::parse(mount, text(path)).ok()).collect()
}

fn text(value: &AnnotationValue) -> &str {
    use AnnotationValue::{Decimal, Double, Integer, String};
    let (String(text) | Integer(text) | Decimal(text) | Double(text)) = value;
    text
}

fn wrong(annotation: &Annotation, rule: &str) -> Problem {
    Problem::invalid(format!("%{} {rule}", annotation.name.lexical()))
}

fn only_value(annotation: &Annotation) -> Result<&str, Problem> {
    match &annotation.values[..] {
        [value] => Ok(text(value)),
        _ => Err(wrong(annotation, "takes one value")),
    }
}

fn media_ranges(annotation: &Annotation) -> Result<Vec<String>, Problem> {
    let listed = annotation.values.iter().flat_map(|value| text(value).split(','));
    let ranges: Vec<String> = listed.map(|range| essence(range).to_ascii_lowercase()).collect();
    let is_token = |part: &str| HeaderName::try_from(part).is_ok();
    if ranges.is_empty() || !ranges.iter().all(|it| it.split_once('/').is_some_and(|(a, b)| is_token(a) && is_token(b)))
    {
        return Err(wrong(annotation, "takes media types such as application/xml or text/*"));
    }
    Ok(ranges)
}

/// Collects the annotations of one function.
struct Reader<'a> {
    function: &'a AnnotatedFunction,
    interface: &'a Interface,
    mount: &'a str,
    definition: Definition,
    output: BTreeMap<String, String>,
    conversions: Conversions,
}

/// The name of the variable that carries the argument for a parameter of the function.
fn variable_of(parameter: &QName) -> String {
    format!("{ARGUMENTS}{}", parameter.lexical().replace(':', "."))
}

impl Reader<'_> {
    fn declared(&self, annotation: &Annotation, name: &str) -> Result<&ExternalVariable, Problem> {
        let declared = self.function.parameters.iter().find(|parameter| parameter.name.lexical() == name);
        declared.ok_or_else(|| wrong(annotation, &format!("names ${name}, which is not a parameter of the function")))
    }

    /// Maps a value of the request to the parameter `target` of the function.
    fn map(&mut self, annotation: &Annotation, origin: Origin, name: &str, target: &str) -> Result<(), Problem> {
        let declared = self.declared(annotation, target)?;
        let variable = variable_of(&declared.name);
        let item_type = declared.declared_type.item.to_string();
        let occurrence = declared.declared_type.occurrence;
        let is_atomic = item_type.starts_with("xs:") || item_type == ANY_ITEM;
        if occurrence == Occurrence::Empty || !is_atomic && !matches!(origin, Origin::Body | Origin::Form) {
            return Err(wrong(annotation, &format!("needs ${target} to have an atomic type, or none")));
        }
        let mut default = Vec::new();
        for value in annotation.values.iter().skip(2).filter(|_| origin != Origin::Body) {
            default.push(default_value(&declared.declared_type.item, value).map_err(|why| wrong(annotation, &why))?);
        }
        // A file input that was left empty.
        if origin == Origin::Form && item_type.starts_with("map(") && default.is_empty() && needs_value(occurrence) {
            default.push(typed("files", "[]"));
        }
        let is_required = origin == Origin::Path || default.is_empty() && needs_value(occurrence);
        let name = name.to_owned();
        let parameter =
            Parameter { name, variable, origin, item_type, occurrence, default: Some(default), is_required };
        if !parameter.takes_many() && annotation.values.len() > 3 {
            return Err(wrong(annotation, &format!("has several defaults, but ${target} takes one value")));
        }
        match self.definition.parameters.iter().find(|known| known.variable == parameter.variable) {
            // Several methods may name the same parameter for their body.
            Some(known) if known.origin == Origin::Body && origin == Origin::Body => {}
            Some(_) => return Err(wrong(annotation, &format!("names ${target}, which another annotation names too"))),
            None => self.definition.parameters.push(parameter),
        }
        Ok(())
    }

    /// As [`Self::map`], with the target in the form `{$name}`.
    fn map_template(
        &mut self,
        annotation: &Annotation,
        origin: Origin,
        name: Option<&str>,
        template: &AnnotationValue,
    ) -> Result<(), Problem> {
        let inner = text(template).trim().strip_prefix('{').and_then(|rest| rest.strip_suffix('}'));
        let target = inner.and_then(|inner| inner.trim().strip_prefix('$'));
        let expected = || wrong(annotation, &format!("has {} where {{$name}} is expected", quoted(text(template))));
        let target = target.ok_or_else(expected)?;
        self.map(annotation, origin, name.unwrap_or(target), target)
    }

    fn method(&mut self, annotation: &Annotation, method: &str, body: &[AnnotationValue]) -> Result<(), Problem> {
        let method = method.to_ascii_uppercase();
        let parsed = Method::from_bytes(method.as_bytes()).map_err(|_| wrong(annotation, "takes an HTTP method"))?;
        if self.definition.methods.contains(&method) {
            return Err(wrong(annotation, "is given more than once"));
        }
        self.definition.methods.push(method);
        match body {
            [] => Ok(()),
            [template] if !parsed.is_safe() => self.map_template(annotation, Origin::Body, None, template),
            [_] => Err(wrong(annotation, "cannot have a request body")),
            _ => Err(wrong(annotation, "takes at most one {$name} for the request body")),
        }
    }

    fn error_test(&self, annotation: &Annotation, test: &str) -> Result<ErrorTest, Problem> {
        let (namespace, local) = match (test.strip_prefix("Q{").and_then(|it| it.split_once('}')), test.split_once(':'))
        {
            (Some((namespace, local)), _) => (Some(namespace.to_owned()), local),
            (None, Some(("*", local))) => (None, local),
            (None, Some((prefix, local))) => {
                let unbound = || wrong(annotation, &format!("uses the prefix {}, which is not bound", quoted(prefix)));
                (Some(self.interface.namespaces.get(prefix).ok_or_else(unbound)?.to_string()), local)
            }
            (None, None) => ((test != "*").then(String::new), test),
        };
        Ok(ErrorTest { namespace, local: (local != "*").then(|| local.to_owned()) })
    }

    fn rest(&mut self, annotation: &Annotation) -> Result<(), Problem> {
        let local = annotation.name.local.as_str();
        if let Some((_, origin)) = PARAMETERS.iter().find(|(known, _)| *known == local) {
            let [name, template, ..] = &annotation.values[..] else {
                return Err(wrong(annotation, "takes a name, {$name} and optional defaults"));
            };
            if *origin == Origin::Error && !ERROR_PROPERTIES.contains(&text(name)) {
                let unknown = wrong(annotation, &format!("has the unknown name {}", quoted(text(name))));
                return Err(unknown.help(suggest(text(name), &ERROR_PROPERTIES)));
            }
            return self.map_template(annotation, *origin, Some(text(name)), template);
        }
        match (local, &annotation.values[..]) {
            ("path", _) if self.definition.template.is_some() => {
                return Err(wrong(annotation, "is given more than once"));
            }
            ("path", _) => {
                let path = only_value(annotation)?;
                let template = Template::parse(self.mount, path).map_err(|rule| invalid_path(path, &rule))?;
                template.variables().try_for_each(|name| self.map(annotation, Origin::Path, name, name))?;
                self.definition.template = Some(template);
            }
            ("method" | "error", []) => return Err(wrong(annotation, "takes at least one value")),
            ("method", [method, body @ ..]) => self.method(annotation, text(method), body)?,
            // BaseX cancels the caller's previous request. Here a request ends when its client disconnects.
            ("single", _) => {}
            ("consumes", _) => self.definition.consumes.extend(media_ranges(annotation)?),
            ("produces", _) => self.definition.produces.extend(media_ranges(annotation)?),
            ("error", tests) => {
                for test in tests {
                    let test = self.error_test(annotation, text(test).trim())?;
                    self.definition.errors.push(test);
                }
            }
            (method, body) if METHODS.contains(&method) => self.method(annotation, method, body)?,
            _ => {
                let known: Vec<&str> = OTHERS.into_iter().chain(METHODS).chain(PARAMETERS.map(|it| it.0)).collect();
                return Err(wrong(annotation, "is not a RESTXQ annotation").help(suggest(local, &known)));
            }
        }
        Ok(())
    }

    fn read(&mut self, annotation: &Annotation) -> Result<(), Problem> {
        let local = annotation.name.local.as_str();
        match (annotation.name.uri.as_str(), local) {
            (REST_NAMESPACE, _) => self.rest(annotation)?,
            (OUTPUT_NAMESPACE, _) => drop(self.output.insert(local.to_owned(), only_value(annotation)?.to_owned())),
            (INPUT_NAMESPACE, _) => {
                let options: Vec<&str> = annotation.values.iter().map(text).collect();
                self.conversions.input.insert(local.to_owned(), options.join(","));
            }
            (DATABASE_NAMESPACE, "isolation") => self.definition.isolation = isolation(Some(only_value(annotation)?))?,
            (DATABASE_NAMESPACE, _) => {
                let value =
                    if local == "public" && annotation.values.is_empty() { "true" } else { only_value(annotation)? };
                if !self.definition.rights.set(local, value)? {
                    return Err(
                        wrong(annotation, "is not known").help(suggest(local, &["isolation", "public", "role"]))
                    );
                }
            }
            (XQUERY_NAMESPACE, "updating") => self.definition.is_updating = true,
            (XQUERY_NAMESPACE, "private") if self.interface.library_namespace.is_some() => {
                return Err(Problem::invalid("a resource function cannot be %private"));
            }
            // Ignoring it would publish a function that its author has restricted.
            (PERMISSIONS_NAMESPACE, _) => {
                return Err(wrong(annotation, "is not supported").help("use %dbxml:role and a call grant"));
            }
            _ => {}
        }
        Ok(())
    }

    fn check(&self) -> Result<(), Problem> {
        let definition = &self.definition;
        if definition.template.is_some() != definition.errors.is_empty() {
            return Err(Problem::invalid("a resource function needs either %rest:path or %rest:error"));
        }
        if definition.errors.is_empty() && definition.takes(Origin::Error) {
            return Err(Problem::invalid("%rest:error-param needs %rest:error"));
        }
        let is_safe = |method: &String| Method::from_bytes(method.as_bytes()).is_ok_and(|method| method.is_safe());
        let is_forbidden = |method: &String| is_safe(method) && !(definition.is_basex && method == "GET");
        if definition.is_updating && (definition.methods.iter().any(is_forbidden) || !definition.errors.is_empty()) {
            let problem = Problem::invalid("an updating function cannot answer GET, HEAD or OPTIONS, or show an error");
            return Err(problem.help("use %rest:POST, because any link or image can make a browser send GET"));
        }
        let mut unmapped = self.function.parameters.iter().filter(|it| self.mapped(it).is_none());
        match unmapped.find(|parameter| needs_value(parameter.declared_type.occurrence)) {
            Some(parameter) => Err(Problem::invalid(format!("no annotation maps ${}", parameter.name.lexical()))
                .help("add one such as %rest:query-param, or allow the empty sequence in its type")),
            None => Ok(()),
        }
    }

    fn mapped(&self, declared: &ExternalVariable) -> Option<&Parameter> {
        let variable = variable_of(&declared.name);
        self.definition.parameters.iter().find(|parameter| parameter.variable == variable)
    }

    /// What follows the prolog of a main module.
    fn query(&self) -> String {
        let mut query = String::new();
        if let Some(namespace) = &self.interface.library_namespace {
            query += &format!("import module \"{}\";", escaped(namespace));
            // Serialization parameters can name elements.
            let is_used = |prefix: &str| self.output.values().any(|value| value.contains(&format!("{prefix}:")));
            for (prefix, uri) in self.interface.namespaces.iter().filter(|(it, _)| *it != "xml" && is_used(it)) {
                query += &format!("declare namespace {prefix} = \"{}\";", escaped(uri));
            }
        }
        for (name, value) in &self.output {
            query += &format!("declare option Q{{{OUTPUT_NAMESPACE}}}{name} \"{}\";", escaped(value));
        }
        for parameter in &self.definition.parameters {
            // The planner can use an index for a value whose type it knows.
            let is_atomic = parameter.item_type.starts_with("xs:");
            let declared = if is_atomic { format!(" as {}", parameter.sequence_type()) } else { String::new() };
            query += &format!("declare variable ${}{declared} external;", parameter.variable);
        }
        let argument = |declared| match self.mapped(declared) {
            Some(it) if self.definition.converts(it) => self.conversions.body(&format!("${}", it.variable)),
            Some(it) => format!("${}", it.variable),
            None => "()".to_owned(),
        };
        let arguments: Vec<String> = self.function.parameters.iter().map(argument).collect();
        let name = &self.function.name;
        let call = format!("Q{{{}}}{}({})", escaped(&name.uri), name.local, arguments.join(", "));
        format!(
            "{query} {}",
            if self.definition.is_basex { self.conversions.around(&call, self.interface) } else { call }
        )
    }
}

/// Error: the literal is no value of the type.
fn default_value(item: &ItemType, value: &AnnotationValue) -> Result<TypedValue, String> {
    let item_type = item.to_string();
    if let ItemType::Atomic(atomic) = item
        && !matches!(item_type.as_str(), "xs:anyAtomicType" | "xs:numeric")
    {
        let cast = Atomic::string(text(value)).cast_as(*atomic, &|_| None);
        cast.map_err(|error| format!("has an invalid default: {}", error.message))?;
        return Ok(typed(&item_type, text(value)));
    }
    let literal_type = match value {
        AnnotationValue::String(_) => "xs:string",
        AnnotationValue::Integer(_) => "xs:integer",
        AnnotationValue::Decimal(_) => "xs:decimal",
        AnnotationValue::Double(_) => "xs:double",
    };
    Ok(typed(literal_type, text(value)))
}

pub(crate) fn definition(
    function: &AnnotatedFunction,
    interface: &Interface,
    prolog: &Arc<str>,
    settings: &Settings,
) -> Result<Definition, Problem> {
    let rights = Rights::of_module(interface, settings)?;
    let definition = Definition {
        is_function: true,
        is_basex: interface.directive.is_some(),
        has_session: interface.has_session,
        isolation: declared_isolation(interface)?,
        rights,
        ..Definition::default()
    };
    let output = declared_output(interface);
    let mut reader =
        Reader { function, interface, mount: &settings.path, definition, output, conversions: Conversions::default() };
    function.annotations.iter().try_for_each(|annotation| reader.read(annotation))?;
    reader.check()?;
    // The methods of other processors. Binary items are sent as bytes anyway.
    match reader.output.get("method").map(String::as_str) {
        Some("binary" | "basex") => drop(reader.output.remove("method")),
        Some("html5") => {
            reader.output.extend([("method", "html"), ("html-version", "5")].map(|(a, b)| (a.into(), b.into())))
        }
        _ => {}
    }
    if reader.definition.is_basex {
        reader.conversions.adapt(&mut reader.output);
    }
    let serialization = Serialization::new(&reader.output)?;
    Ok(Definition { body: reader.query(), prolog: prolog.clone(), serialization, ..reader.definition })
}
