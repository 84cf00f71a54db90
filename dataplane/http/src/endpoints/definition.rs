//! The interface of an endpoint: which requests it answers, and the query that it runs for them.

use super::application::Settings;
use super::template::Template;
use crate::media::{CSV, JSON, TEXT, XML};
use crate::parameters::{isolation, quoted};
use axum::http::HeaderValue;
use phoenixmldb_access::names;
use phoenixmldb_proto::problem::Problem;
use phoenixmldb_proto::v1::{Isolation, TypedValue};
use phoenixmldb_xdm::serialize::Parameters;
use phoenixmldb_xdm::types::Occurrence;
use phoenixmldb_xquery::interface::{ExternalVariable, Interface};
use std::collections::BTreeMap;
use std::sync::Arc;

/// The variable of a main module that receives the request body.
pub(crate) const BODY: &str = "body";

/// The item type of a parameter that declares none.
pub(crate) const ANY_ITEM: &str = "item()";

/// Where a request has the value of a parameter.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Origin {
    /// A variable of a main module: in the path, the URL or a form.
    Anywhere,
    Path,
    Query,
    Form,
    Header,
    Cookie,
    Body,
    /// A property of the error that an error page shows.
    Error,
}

#[derive(Clone, Debug)]
pub(crate) struct Parameter {
    /// As the request names it.
    pub(crate) name: String,
    /// The external variable of the query.
    pub(crate) variable: String,
    pub(crate) origin: Origin,
    pub(crate) item_type: String,
    pub(crate) occurrence: Occurrence,
    /// The values of an absent parameter. `None`: the query has a default of its own.
    pub(crate) default: Option<Vec<TypedValue>>,
    pub(crate) is_required: bool,
}

impl Parameter {
    pub(crate) fn takes_many(&self) -> bool {
        matches!(self.occurrence, Occurrence::Any | Occurrence::AtLeastOne)
    }

    pub(crate) fn is_untyped(&self) -> bool {
        self.item_type == ANY_ITEM
    }

    /// The declared type; empty if there is none.
    pub(crate) fn sequence_type(&self) -> String {
        let indicator = match self.occurrence {
            Occurrence::Any if self.is_untyped() => return String::new(),
            Occurrence::One => "",
            Occurrence::Empty | Occurrence::Optional => "?",
            Occurrence::Any => "*",
            Occurrence::AtLeastOne => "+",
        };
        format!("{}{indicator}", self.item_type)
    }

    fn of_variable(variable: &ExternalVariable) -> Self {
        let uri = &variable.name.uri;
        let local = &variable.name.local;
        let name = if uri.is_empty() { local.to_string() } else { format!("Q{{{uri}}}{local}") };
        let item_type = variable.declared_type.item.to_string();
        let occurrence = variable.declared_type.occurrence;
        Self {
            variable: name.clone(),
            origin: if name == BODY { Origin::Body } else { Origin::Anywhere },
            name,
            default: (!variable.has_default).then(Vec::new),
            is_required: !variable.has_default && (needs_value(occurrence) || item_type == ANY_ITEM),
            item_type,
            occurrence,
        }
    }
}

pub(crate) fn needs_value(occurrence: Occurrence) -> bool {
    matches!(occurrence, Occurrence::One | Occurrence::AtLeastOne)
}

/// With which rights an endpoint runs, and who may call it.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct Rights {
    pub(crate) role: Option<String>,
    pub(crate) is_public: bool,
}

impl Rights {
    /// Those of the application, unless the module declares others.
    pub(crate) fn of_module(interface: &Interface, settings: &Settings) -> Result<Self, Problem> {
        let mut rights = Self { role: settings.role.clone(), is_public: settings.is_public };
        for (name, value) in &interface.options {
            rights.set(name, value)?;
        }
        Ok(rights)
    }

    /// Applies an option or an annotation. Returns whether it is one of these.
    pub(crate) fn set(&mut self, name: &str, value: &str) -> Result<bool, Problem> {
        match (name, value) {
            ("role", "") => self.role = None,
            ("role", _) => self.role = Some(names::name(value).map_err(|error| Problem::invalid(error.to_string()))?),
            ("public", "true" | "false") => self.is_public = value == "true",
            ("public", _) => {
                return Err(Problem::invalid(format!("dbxml:public is {}, not true or false", quoted(value))));
            }
            _ => return Ok(false),
        }
        Ok(true)
    }
}

/// How a result is serialized.
#[derive(Clone, Debug, Default)]
pub(crate) struct Serialization {
    pub(crate) method: Option<String>,
    /// The charset is left out, because the encoding determines it.
    pub(crate) media_type: Option<String>,
    /// The output can leave out parts of the result, such as attributes, so a caller must not choose another format.
    pub(crate) may_omit: bool,
}

impl Serialization {
    /// Error: a parameter is not valid, so that every call would fail.
    pub(crate) fn new(declared: &BTreeMap<String, String>) -> Result<Self, Problem> {
        // The others name elements or documents, which only the query can resolve.
        let needs_query = ["cdata-section-elements", "suppress-indentation", "parameter-document"];
        for (name, value) in declared.iter().filter(|(name, _)| !needs_query.contains(&name.as_str())) {
            let invalid = |error: Box<phoenixmldb_xdm::Error>| {
                Problem::invalid(format!("output:{name}: {}", error.message)).with("xquery_code", &error.code.local)
            };
            Parameters::default().set(name, value).map_err(invalid)?;
        }
        let media_type = declared.get("media-type").map(|declared| essence(declared));
        if let Some(text) = &media_type
            && (!text.contains('/') || !text.is_ascii() || HeaderValue::try_from(text).is_err())
        {
            return Err(Problem::invalid(format!("output:media-type {} is not a media type", quoted(text))));
        }
        let method = declared.get("method").map(|method| method.trim().to_owned());
        let is_whole = |method: &str| ["xml", "xhtml", "html", "json", "adaptive"].contains(&method);
        let may_omit = !method.as_deref().is_none_or(is_whole)
            || declared.get("json-node-output-method").is_some_and(|method| !is_whole(method.trim()))
            // It can set the method, or a character map.
            || declared.contains_key("parameter-document");
        Ok(Self { method, media_type, may_omit })
    }

    pub(crate) fn content_type(&self) -> &str {
        self.media_type.as_deref().unwrap_or(match self.method.as_deref() {
            Some("json") => JSON,
            Some("csv") => CSV,
            Some("html") => "text/html",
            Some("xhtml") => "application/xhtml+xml",
            Some("text" | "adaptive") => TEXT,
            _ => XML,
        })
    }
}

/// A media type without its parameters.
pub(crate) fn essence(media_type: &str) -> String {
    media_type.split(';').next().unwrap_or_default().trim().to_owned()
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Definition {
    /// It is a RESTXQ function, and not the body of a main module.
    pub(crate) is_function: bool,
    /// It follows the conventions of BaseX.
    pub(crate) is_basex: bool,
    pub(crate) has_session: bool,
    /// The beginning of its query, which the functions of a main module share.
    pub(crate) prolog: Arc<str>,
    /// The rest of its query.
    pub(crate) body: String,
    pub(crate) is_updating: bool,
    pub(crate) isolation: Isolation,
    pub(crate) parameters: Vec<Parameter>,
    pub(crate) template: Option<Template>,
    /// The methods that it names. Empty: all.
    pub(crate) methods: Vec<String>,
    pub(crate) consumes: Vec<String>,
    pub(crate) produces: Vec<String>,
    /// For an error page: the codes that it shows, as `Q{uri}local` with `*` for either part.
    pub(crate) errors: Vec<ErrorTest>,
    pub(crate) serialization: Serialization,
    pub(crate) rights: Rights,
}

/// A name test for error codes. `None` matches every namespace or local name.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct ErrorTest {
    pub(crate) namespace: Option<String>,
    pub(crate) local: Option<String>,
}

pub(crate) fn declared_isolation(interface: &Interface) -> Result<Isolation, Problem> {
    let declared = interface.options.iter().rfind(|(name, _)| name.as_str() == "isolation");
    isolation(declared.map(|(_, value)| value.as_str()))
}

pub(crate) fn declared_output(interface: &Interface) -> BTreeMap<String, String> {
    interface.output.iter().map(|(name, value)| (name.local.to_string(), value.to_string())).collect()
}

pub(crate) fn invalid_path(path: &str, rule: &str) -> Problem {
    Problem::invalid(format!("rest:path {} is not valid: {rule}", quoted(path)))
}

impl Definition {
    /// The endpoint that runs the body of a main module.
    pub(crate) fn of_main_module(text: &Arc<str>, interface: &Interface, settings: &Settings) -> Result<Self, Problem> {
        if interface.library_namespace.is_some() {
            let problem = Problem::invalid("an endpoint must be a main module, but this is a library module");
            return Err(problem.help("store a library module with PUT /v1/modules/{namespace}, or with module put"));
        }
        let parameters: Vec<Parameter> = interface.variables.iter().map(Parameter::of_variable).collect();
        let template = match &interface.rest_paths[..] {
            [] => None,
            [path] => {
                let template = Template::parse(&settings.path, path).map_err(|rule| invalid_path(path, &rule))?;
                let is_declared = |name: &str| name != BODY && parameters.iter().any(|it| it.name == name);
                if let Some(name) = template.variables().find(|name| !is_declared(name)) {
                    return Err(invalid_path(path, &format!("${name} must be an external variable other than $body")));
                }
                Some(template)
            }
            _ => return Err(Problem::invalid("an endpoint can declare only one rest:path")),
        };
        Ok(Self {
            prolog: text.clone(),
            is_updating: interface.is_updating,
            isolation: declared_isolation(interface)?,
            parameters,
            template,
            methods: vec![if interface.is_updating { "POST" } else { "GET" }.to_owned()],
            serialization: Serialization::new(&declared_output(interface))?,
            rights: Rights::of_module(interface, settings)?,
            ..Self::default()
        })
    }

    pub(crate) fn query(&self) -> String {
        format!("{}{}", self.prolog, self.body)
    }

    /// Whether it answers a method that it does not name.
    pub(crate) fn implies(&self, method: &str) -> bool {
        let reads = self.methods.iter().any(|named| named == "GET");
        match method {
            "GET" if self.is_basex => self.methods.is_empty(),
            // A link or an image must never change anything.
            "GET" | "HEAD" | "OPTIONS" | "TRACE" if self.is_updating => false,
            "HEAD" => reads || self.methods.is_empty(),
            "POST" if !self.is_function => true,
            _ => self.methods.is_empty(),
        }
    }

    /// Whether neither would be preferred for some request to the same path.
    pub(crate) fn is_ambiguous_with(&self, other: &Self) -> bool {
        let share = |one: &[String], other: &[String]| one == other || one.iter().any(|value| other.contains(value));
        share(&self.methods, &other.methods)
            && share(&self.consumes, &other.consumes)
            && share(&self.produces, &other.produces)
    }

    /// The methods that listings show.
    pub(crate) fn shown_methods(&self) -> Vec<String> {
        let usual = ["GET", "POST", "PUT", "PATCH", "DELETE"].into_iter().filter(|method| self.implies(method));
        let implied = usual.filter(|method| !self.methods.iter().any(|named| named == method));
        self.methods.iter().cloned().chain(implied.map(str::to_owned)).collect()
    }

    /// Whether the query parses a JSON or CSV body for a parameter itself, into the elements that BaseX has.
    pub(crate) fn converts(&self, parameter: &Parameter) -> bool {
        let is_converted_here = ["xs:", "map(", "array("].iter().any(|it| parameter.item_type.starts_with(it));
        self.is_basex && parameter.origin == Origin::Body && !is_converted_here
    }

    pub(crate) fn takes(&self, origin: Origin) -> bool {
        self.parameters.iter().any(|parameter| parameter.origin == origin)
    }
}
