//! Converts JSON values and URL parameters to the external variables of a query.

use crate::json;
use crate::limits::PARSED_VALUES_MAX;
use crate::parameters::quoted;
use phoenixmldb_proto::problem::Problem;
use phoenixmldb_proto::v1::{TypedValue, Variable};
use phoenixmldb_types::Code;
use serde_json::value::RawValue;
use std::collections::{BTreeMap, HashSet};

/// The query casts a value of this type to the type that it declares for the variable.
pub(crate) const UNTYPED: &str = "xs:untypedAtomic";

pub(crate) fn typed(type_name: &str, value: impl Into<String>) -> TypedValue {
    TypedValue { r#type: type_name.to_owned(), value: value.into() }
}

/// Reads the text of a value, because `serde_json::Value` rounds numbers.
fn item(json: &str) -> Option<TypedValue> {
    match json.bytes().next()? {
        b'"' => Some(typed("xs:string", serde_json::from_str::<String>(json).ok()?)),
        b't' | b'f' => Some(typed("xs:boolean", json)),
        b'{' => {
            let members: BTreeMap<String, String> = serde_json::from_str(json).ok()?;
            (members.len() == 2).then_some(typed(members.get("type")?, members.get("value")?))
        }
        b'-' | b'0'..=b'9' => Some(typed(if json.contains(['.', 'e', 'E']) { "json" } else { "xs:integer" }, json)),
        _ => None,
    }
}

fn items(json: &str) -> Option<Vec<TypedValue>> {
    match json.bytes().next()? {
        b'n' => Some(Vec::new()),
        b'[' => serde_json::from_str::<Vec<&RawValue>>(json).ok()?.into_iter().map(|raw| item(raw.get())).collect(),
        _ => Some(vec![item(json)?]),
    }
}

pub(crate) fn from_json(raw: Option<&RawValue>) -> Result<Vec<Variable>, Problem> {
    if raw.is_some_and(|raw| json::count_values(raw.get()) > PARSED_VALUES_MAX) {
        return Err(Problem::new(Code::TooLarge, format!("the variables have more than {PARSED_VALUES_MAX} values")));
    }
    let variables: BTreeMap<String, Box<RawValue>> = json::parse_member(raw, "variables")?.unwrap_or_default();
    let variable = |(name, value): (String, Box<RawValue>)| {
        let values = items(value.get()).ok_or_else(|| {
            let expected =
                "a string, a number, a boolean, an object with the strings type and value, or a list of these";
            Problem::invalid(format!("the variable {} must be {expected}", quoted(&name)))
                .help(r#"pass a map or an array as {"type": "json", "value": "JSON TEXT"}"#)
        })?;
        Ok(Variable { name, values })
    };
    variables.into_iter().map(variable).collect()
}

/// The variables of a JSON body, and those of the URL that the body does not have.
pub(crate) fn from_request<'a>(
    body: Option<&RawValue>,
    parameters: impl Iterator<Item = (&'a str, &'a str)>,
) -> Result<Vec<Variable>, Problem> {
    let mut variables = from_json(body)?;
    let mut in_url = from_parameters(parameters);
    if !in_url.is_empty() {
        let in_body: HashSet<&str> = variables.iter().map(|variable| variable.name.as_str()).collect();
        in_url.retain(|variable| !in_body.contains(variable.name.as_str()));
    }
    variables.extend(in_url);
    Ok(variables)
}

/// A repeated name becomes a sequence.
pub(crate) fn from_parameters<'a>(parameters: impl Iterator<Item = (&'a str, &'a str)>) -> Vec<Variable> {
    let mut sequences = BTreeMap::<&str, Vec<TypedValue>>::new();
    for (name, value) in parameters {
        sequences.entry(name).or_default().push(typed(UNTYPED, value));
    }
    sequences.into_iter().map(|(name, values)| Variable { name: name.to_owned(), values }).collect()
}
