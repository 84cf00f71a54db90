//! The numbers of JSON variables as doubles, which they were in release 0.3.0.

use phoenixmldb_proto::problem::Problem;
use phoenixmldb_proto::v1::Variable;
use phoenixmldb_types::Code;
use phoenixmldb_xdm::atomic::json_number;

/// Type errors, division by zero and overflow.
const ERRORS_OF_EXACT_NUMBERS: [&str; 4] = ["XPTY0004", "XPDY0050", "FOAR0001", "FOAR0002"];

/// Whether a query may have failed because a value was an integer or a decimal instead of a double.
pub(crate) fn may_cure(problem: &Problem) -> bool {
    problem.error.code != Code::InvalidArgument
        && problem.error.get("xquery_code").is_some_and(|code| ERRORS_OF_EXACT_NUMBERS.contains(&code))
}

/// A number with an exponent is bound as a double. `None` for an integer that would be rounded: it may be an identifier.
fn with_exponent(number: &str) -> Option<String> {
    let double = number.parse::<f64>().ok().filter(|double| double.is_finite() && json_number::is_valid(number))?;
    (number.contains(['.', 'e', 'E']) || double.to_string() == number).then(|| format!("{double:e}"))
}

fn with_exponents(json: &str) -> String {
    let mut converted = String::with_capacity(json.len());
    let mut is_in_string = false;
    let mut is_escaped = false;
    let mut rest = json;
    while let Some(character) = rest.chars().next() {
        if !is_in_string && matches!(character, '-' | '0'..='9') {
            let after = rest.trim_start_matches(|it| matches!(it, '0'..='9' | '-' | '+' | '.' | 'e' | 'E'));
            let number = &rest[..rest.len() - after.len()];
            converted.push_str(with_exponent(number).as_deref().unwrap_or(number));
            rest = after;
        } else {
            is_in_string ^= character == '"' && !is_escaped;
            is_escaped = character == '\\' && !is_escaped;
            converted.push(character);
            rest = &rest[character.len_utf8()..];
        }
    }
    converted
}

pub(crate) fn has_json(variables: &[Variable]) -> bool {
    variables.iter().flat_map(|variable| &variable.values).any(|value| value.r#type == "json")
}

pub(crate) fn convert(mut variables: Vec<Variable>) -> Vec<Variable> {
    for value in variables.iter_mut().flat_map(|variable| &mut variable.values).filter(|it| it.r#type == "json") {
        value.value = with_exponents(&value.value);
    }
    variables
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn strings_identifiers_and_malformed_numbers_are_left_alone() {
        assert_eq!(with_exponents(r#"{"ä\"1\\":[19.50,-2,true,1E2]}"#), r#"{"ä\"1\\":[1.95e1,-2e0,true,1e2]}"#);
        let unchanged = "[89445001021983048201, 01.5, 1., -, 1e999]";
        assert_eq!(with_exponents(unchanged), unchanged);
    }
}
