//! Binds what a request carries to the parameters of an endpoint, by the rules of HTML forms.

use super::definition::{Definition, Origin, Parameter};
use super::input::{Field, Input, Upload};
use crate::body::decode_text;
use crate::media::{CSV, ContentType, FORM};
use crate::parameters::{quoted, similar, suggest};
use crate::variables::{UNTYPED, typed};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use phoenixmldb_proto::problem::Problem;
use phoenixmldb_proto::v1::{TypedValue, Variable};
use phoenixmldb_xquery::web::Request;
use serde_json::value::RawValue;
use std::collections::{HashMap, HashSet};

/// What advertising, mail and script libraries append to links, beside names that begin with `utm_`, `mtm_` or `_`.
const TRACKING_PARAMETERS: [&str; 14] = [
    "dclid",
    "fbclid",
    "gad_source",
    "gbraid",
    "gclid",
    "igshid",
    "mc_cid",
    "mc_eid",
    "mkt_tok",
    "msclkid",
    "ttclid",
    "twclid",
    "wbraid",
    "yclid",
];

pub(crate) struct Arguments<'a> {
    /// The variables of the path template, or the properties of an error.
    pub(crate) bindings: &'a [(String, String)],
    /// Its parameters are those of the URL.
    pub(crate) request: &'a Request,
    pub(crate) input: &'a Input,
    /// An unknown parameter is a mistake of a program, rather than something that a browser has added.
    pub(crate) is_strict: bool,
}

/// The type in which text is passed to a variable. An invalid value then fails before the query runs.
fn wire_type(parameter: &Parameter) -> &str {
    match parameter.item_type.as_str() {
        "xs:anyAtomicType" => UNTYPED,
        "xs:numeric" => "xs:double",
        atomic if atomic.starts_with("xs:") => atomic,
        node if node.starts_with("element(") => "element()",
        node if node.starts_with("document-node(") || node == "node()" => "document-node()",
        structure if structure.starts_with("map(") || structure.starts_with("array(") => "json",
        _ => UNTYPED,
    }
}

/// Text that is pasted from a word processor has vertical tabs and form feeds as line breaks, which XML forbids.
pub(crate) fn with_xml_line_breaks(text: &str) -> String {
    text.replace(['\u{B}', '\u{C}'], "\n")
}

/// The value of a form field or a URL parameter.
fn of_text(parameter: &Parameter, text: &str) -> Option<TypedValue> {
    // The parameters of main modules come from programs, not from forms.
    if parameter.origin == Origin::Anywhere {
        of_string(parameter, text)
    } else {
        of_string(parameter, &with_xml_line_breaks(text))
    }
}

/// `None`: the field was left empty, and the type has no empty value.
fn of_string(parameter: &Parameter, text: &str) -> Option<TypedValue> {
    let wire_type = wire_type(parameter);
    let can_be_empty =
        [UNTYPED, "xs:string", "xs:normalizedString", "xs:token", "xs:anyURI", "xs:base64Binary", "xs:hexBinary"];
    if text.trim().is_empty() && !can_be_empty.contains(&wire_type) {
        return None;
    }
    let lacks_seconds = text.len() >= 5 && text.matches(':').count() == 1 && text.as_bytes()[text.len() - 3] == b':';
    Some(match (wire_type, text) {
        ("xs:boolean", "on") => typed(wire_type, "true"),
        ("xs:boolean", "off") => typed(wire_type, "false"),
        ("xs:time" | "xs:dateTime", _) if lacks_seconds => typed(wire_type, format!("{text}:00")),
        _ => typed(wire_type, text),
    })
}

fn of_json(parameter: &Parameter, json: &str) -> Vec<TypedValue> {
    let is_structure = wire_type(parameter) == "json";
    let one = |json: &str| match serde_json::from_str::<String>(json) {
        _ if json == "null" => None,
        Ok(text) if !is_structure => of_string(parameter, &text),
        _ if is_structure || parameter.is_untyped() => Some(typed("json", json)),
        _ => Some(typed(wire_type(parameter), json)),
    };
    let takes_array = parameter.is_untyped() || parameter.item_type.starts_with("array(");
    match serde_json::from_str::<Vec<&RawValue>>(json) {
        Ok(items) if !takes_array => items.iter().filter_map(|item| one(item.get())).collect(),
        _ => one(json).into_iter().collect(),
    }
}

/// The value of a request body or of a file. Without a declared type, its media type decides.
fn of_bytes(parameter: &Parameter, bytes: &[u8], kind: &ContentType, is_function: bool) -> Result<TypedValue, Problem> {
    let binary = || typed("xs:base64Binary", STANDARD.encode(bytes));
    let is_text = kind.essence.starts_with("text/") || [FORM, ""].contains(&kind.essence.as_str());
    Ok(match wire_type(parameter) {
        "xs:base64Binary" => binary(),
        "xs:hexBinary" => typed("xs:hexBinary", hex::encode(bytes)),
        node @ ("document-node()" | "element()") => typed(node, decode_text(bytes, kind)?),
        _ if !parameter.is_untyped() => typed(wire_type(parameter), decode_text(bytes, kind)?),
        _ if kind.is_json() => typed("json", decode_text(bytes, kind)?),
        _ if kind.is_xml() => typed("document-node()", decode_text(bytes, kind)?),
        _ if !is_function => decode_text(bytes, kind).map_or_else(|_| binary(), |text| typed(UNTYPED, text)),
        _ if is_text => typed("xs:string", decode_text(bytes, kind)?),
        _ => binary(),
    })
}

/// Files are bound as a map by name, so a second `scan.jpg` becomes `scan-2.jpg`.
fn number_repeated_names(files: &mut [[String; 2]]) {
    let mut taken: HashSet<String> = files.iter().map(|[name, _]| name.clone()).collect();
    let mut numbers = HashMap::<String, usize>::new();
    for [name, _] in files {
        let number = numbers.entry(name.clone()).or_default();
        *number += 1;
        if *number > 1 {
            let (stem, extension) = name.split_at(name.rfind('.').unwrap_or(name.len()));
            while !taken.insert(format!("{stem}-{number}{extension}")) {
                *number += 1;
            }
            *name = format!("{stem}-{number}{extension}");
        }
    }
}

fn of_fields<'a>(parameter: &Parameter, fields: impl Iterator<Item = &'a Field>) -> Result<Vec<TypedValue>, Problem> {
    let mut values = Vec::new();
    let mut files = Vec::new();
    for field in fields {
        match field {
            Field::Text(text) => values.extend(of_text(parameter, text)),
            Field::Json(json) => values.extend(of_json(parameter, json)),
            Field::File(Upload { name, bytes, .. })
                if parameter.is_untyped() || parameter.item_type.starts_with("map(") =>
            {
                files.push([name.clone(), STANDARD.encode(bytes)]);
            }
            Field::File(Upload { kind, bytes, .. }) => values.push(of_bytes(parameter, bytes, kind, true)?),
        }
    }
    number_repeated_names(&mut files);
    values.extend((!files.is_empty()).then(|| typed("files", serde_json::json!(files).to_string())));
    Ok(values)
}

fn named<'a, T>(pairs: &'a [(String, T)], wanted: &'a str) -> impl Iterator<Item = &'a T> {
    pairs.iter().filter(move |(name, _)| name == wanted).map(|(_, value)| value)
}

impl Arguments<'_> {
    fn fields(&self) -> &[(String, Field)] {
        self.input.fields.as_deref().unwrap_or_default()
    }

    fn values(&self, parameter: &Parameter, definition: &Definition) -> Result<Vec<TypedValue>, Problem> {
        let name = &parameter.name;
        let texts = |pairs| named(pairs, name).filter_map(|text: &String| of_text(parameter, text));
        let in_form = || of_fields(parameter, named(self.fields(), name));
        Ok(match parameter.origin {
            Origin::Anywhere => texts(self.bindings).chain(texts(&self.request.parameters)).chain(in_form()?).collect(),
            Origin::Path => texts(self.bindings).collect(),
            Origin::Error if parameter.item_type == "xs:QName" => {
                named(self.bindings, name).map(|code| typed("error-code", code)).collect()
            }
            Origin::Error => texts(self.bindings).collect(),
            Origin::Query if definition.is_basex && self.input.kind.essence == FORM => {
                texts(&self.request.parameters).chain(in_form()?).collect()
            }
            // A form with the method GET has its fields in the URL.
            Origin::Form if !matches!(self.request.method.as_str(), "GET" | "HEAD") => in_form()?,
            Origin::Query | Origin::Form => texts(&self.request.parameters).collect(),
            // The first of several cookies has the most specific path.
            Origin::Cookie => texts(&self.request.cookies).take(1).collect(),
            Origin::Header => {
                let name = name.to_ascii_lowercase();
                let lines: Vec<&str> = named(&self.request.headers, &name).map(String::as_str).collect();
                // Dates and product names contain commas, so only a parameter that takes a list gets one.
                let whole = lines.join(", ");
                let elements = whole.split(|character| character == ',' && parameter.takes_many()).map(str::trim);
                elements.filter(|element| !element.is_empty()).filter_map(|text| of_text(parameter, text)).collect()
            }
            Origin::Body if self.input.body.is_empty() => Vec::new(),
            Origin::Body
                if definition.converts(parameter) && (self.input.kind.is_json() || self.input.kind.essence == CSV) =>
            {
                vec![typed("xs:string", decode_text(&self.input.body, &self.input.kind)?)]
            }
            Origin::Body => vec![of_bytes(parameter, &self.input.body, &self.input.kind, definition.is_function)?],
        })
    }

    fn is_null(&self, parameter: &Parameter) -> bool {
        matches!(parameter.origin, Origin::Anywhere | Origin::Form)
            && named(self.fields(), &parameter.name).any(|field| matches!(field, Field::Json(json) if json == "null"))
    }

    /// Rejects what a main module would ignore.
    fn check_unused(&self, definition: &Definition) -> Result<(), Problem> {
        if self.input.fields.is_none() && !self.input.body.is_empty() && !definition.takes(Origin::Body) {
            let message =
                "this endpoint does not declare $body, so it accepts only form data or a JSON object as a body";
            return Err(Problem::invalid(message));
        }
        if !self.is_strict {
            return Ok(());
        }
        let parameters = definition.parameters.iter().filter(|parameter| parameter.origin == Origin::Anywhere);
        let known: Vec<&str> = parameters.map(|parameter| parameter.name.as_str()).collect();
        let is_tracking = |name: &str| {
            TRACKING_PARAMETERS.contains(&name) || ["utm_", "mtm_", "_"].iter().any(|prefix| name.starts_with(prefix))
        };
        let is_omitted = |name: &&str| {
            named(self.bindings, name).chain(named(&self.request.parameters, name)).next().is_none()
                && named(self.fields(), name).next().is_none()
        };
        let omitted: Vec<&str> = known.iter().copied().filter(is_omitted).collect();
        // A form also sends its buttons and hidden fields, so its text is a mistake only under a misspelled name.
        let fields = self
            .fields()
            .iter()
            .filter(|(name, field)| !matches!(field, Field::Text(_)) || similar(name, &omitted).is_some());
        let in_url = self.request.parameters.iter().map(|it| &it.0).filter(|name| !name.eq_ignore_ascii_case("submit"));
        let mut given = in_url.chain(fields.map(|it| &it.0));
        match given.find(|name| !known.contains(&name.as_str()) && !is_tracking(name)) {
            Some(name) => {
                Err(Problem::invalid(format!("unknown parameter {}", quoted(name))).help(suggest(name, &known)))
            }
            None => Ok(()),
        }
    }

    /// The values of all external variables of the endpoint's query.
    pub(crate) fn bind(&self, definition: &Definition) -> Result<Vec<Variable>, Problem> {
        if !definition.is_function {
            self.check_unused(definition)?;
        }
        let mut bound = Vec::new();
        for parameter in &definition.parameters {
            let name = &parameter.name;
            let mut values = self.values(parameter, definition)?;
            match (values.len(), &parameter.default) {
                (0, _) if parameter.is_required && parameter.origin == Origin::Body => {
                    return Err(Problem::invalid("the request body is missing"));
                }
                (0, _) if parameter.is_required => {
                    return Err(Problem::invalid(format!("the parameter {name} is missing")));
                }
                // An explicit null is passed on, so that an update can tell it from an omitted parameter.
                (0, default)
                    if default.as_ref().is_none_or(Vec::is_empty)
                        && parameter.occurrence.accepts(0)
                        && self.is_null(parameter) =>
                {
                    values.push(typed("json", "null"))
                }
                (0, None) => continue,
                (0, Some(default)) => values.clone_from(default),
                (2.., _) if !parameter.takes_many() => {
                    return Err(Problem::invalid(format!("the parameter {name} is given more than once")));
                }
                _ => {}
            }
            bound.push(Variable { name: parameter.variable.clone(), values });
        }
        Ok(bound)
    }
}
