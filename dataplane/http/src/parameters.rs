//! The parameters in the query string of a URL, and percent-encoding.

use crate::limits::{PARSED_VALUES_MAX, QUOTED_CHARS_MAX};
use encoding_rs::{Encoding, UTF_8};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};
use phoenixmldb_proto::problem::Problem;
use phoenixmldb_proto::v1::{Consistency, Isolation};
use phoenixmldb_types::limits::REQUEST_DEADLINE_MS_MAX;
use phoenixmldb_types::{Code, units};
use std::time::Duration;

/// Everything except the unreserved characters of RFC 3986.
const RESERVED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');

const VARIABLE_PREFIX: &str = "var.";

/// A client's text for an error message: quoted, escaped and shortened.
pub(crate) fn quoted(text: &str) -> String {
    let shown: String = text.chars().take(QUOTED_CHARS_MAX).collect();
    format!("{shown:?}{}", if shown.len() < text.len() { "…" } else { "" })
}

pub(crate) fn decode(text: &str) -> Result<String, Problem> {
    let decoded = percent_decode_str(text).decode_utf8();
    decoded.map(String::from).map_err(|_| Problem::invalid(format!("{} is not percent-encoded UTF-8", quoted(text))))
}

pub(crate) fn encode(text: &str) -> String {
    utf8_percent_encode(text, RESERVED).to_string()
}

/// Advice for a misspelled name.
pub(crate) fn suggest(unknown: &str, known: &[&str]) -> String {
    match similar(unknown, known) {
        Some(name) => format!("did you mean {name:?}?"),
        None if known.is_empty() => "remove it".to_owned(),
        None => format!("valid names: {}", known.join(", ")),
    }
}

/// The known name of which an unknown one is probably a misspelling.
pub(crate) fn similar<'a>(unknown: &str, known: &[&'a str]) -> Option<&'a str> {
    let unknown: String = unknown.chars().take(QUOTED_CHARS_MAX).flat_map(char::to_lowercase).collect();
    let similarities = known.iter().map(|name| (strsim::jaro_winkler(&unknown, &name.to_lowercase()), *name));
    similarities.max_by(|a, b| a.0.total_cmp(&b.0)).filter(|(similarity, _)| *similarity > 0.8).map(|(_, name)| name)
}

pub(crate) fn wrong_value(name: &str, value: &str, expected: &str) -> Problem {
    Problem::invalid(format!("invalid value {} for {name}: expected {expected}", quoted(value)))
}

pub(crate) fn number(name: &str, value: &str) -> Result<u64, Problem> {
    value.parse().map_err(|_| wrong_value(name, value, "a non-negative 64-bit integer"))
}

pub(crate) fn consistency(value: Option<&str>) -> Result<Consistency, Problem> {
    match value {
        None => Ok(Consistency::Unspecified),
        Some("strong") => Ok(Consistency::Strong),
        Some("stale") => Ok(Consistency::Stale),
        Some(other) => Err(wrong_value("consistency", other, "strong or stale")),
    }
}

pub(crate) fn isolation(value: Option<&str>) -> Result<Isolation, Problem> {
    match value {
        Some("snapshot") => Ok(Isolation::Snapshot),
        None | Some("serializable") => Ok(Isolation::Serializable),
        Some(other) => Err(wrong_value("isolation", other, "snapshot or serializable")),
    }
}

/// Decoded names and values, in their order.
#[derive(Clone, Default)]
pub(crate) struct Parameters(Vec<(String, String)>);

impl Parameters {
    /// Parses a query string or a form body.
    pub(crate) fn parse(text: &str) -> Result<Self, Problem> {
        Self::parse_in(text, UTF_8)
    }

    /// The same for a form of a page in another encoding.
    pub(crate) fn parse_in(text: &str, encoding: &'static Encoding) -> Result<Self, Problem> {
        let decode = |text: &str| match encoding == UTF_8 || !text.is_ascii() {
            true => decode(text),
            false => {
                Ok(encoding.decode_without_bom_handling(&percent_decode_str(text).collect::<Vec<_>>()).0.into_owned())
            }
        };
        if text.split('&').nth(PARSED_VALUES_MAX).is_some() {
            return Err(Problem::new(Code::TooLarge, format!("the form has more than {PARSED_VALUES_MAX} fields")));
        }
        let pairs = text.split('&').filter(|pair| !pair.is_empty()).map(|pair| {
            let (name, value) = pair.split_once('=').unwrap_or((pair, ""));
            Ok((decode(&name.replace('+', " "))?, decode(&value.replace('+', " "))?))
        });
        pairs.collect::<Result<_, _>>().map(Self)
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (&str, &str)> {
        self.0.iter().map(|(name, value)| (name.as_str(), value.as_str()))
    }

    /// The `var.NAME` parameters, without their prefix.
    pub(crate) fn variables(&self) -> impl Iterator<Item = (&str, &str)> {
        self.iter().filter_map(|(name, value)| Some((name.strip_prefix(VARIABLE_PREFIX)?, value)))
    }

    /// Rejects unknown and repeated parameters.
    pub(crate) fn check_names(&self, known: &[String], takes_variables: bool) -> Result<(), Problem> {
        let mut seen = Vec::new();
        for (name, _) in self.iter().filter(|(name, _)| !(takes_variables && name.starts_with(VARIABLE_PREFIX))) {
            if !known.iter().any(|known| known == name) {
                let mut known: Vec<&str> = known.iter().map(String::as_str).collect();
                known.extend(takes_variables.then_some("var.NAME"));
                return Err(Problem::invalid(format!("unknown parameter {}", quoted(name))).help(suggest(name, &known)));
            }
            if seen.contains(&name) {
                return Err(Problem::invalid(format!("the parameter {name} is given more than once")));
            }
            seen.push(name);
        }
        Ok(())
    }

    pub(crate) fn text(&self, name: &str) -> Option<&str> {
        self.iter().find(|(given, _)| *given == name).map(|(_, value)| value)
    }

    pub(crate) fn string(&self, name: &str) -> Option<String> {
        self.text(name).map(str::to_owned)
    }

    pub(crate) fn flag(&self, name: &str) -> Result<bool, Problem> {
        match self.text(name) {
            None => Ok(false),
            Some(value) => value.to_ascii_lowercase().parse().map_err(|_| wrong_value(name, value, "true or false")),
        }
    }

    pub(crate) fn number(&self, name: &str) -> Result<Option<u64>, Problem> {
        self.text(name).map(|value| number(name, value)).transpose()
    }

    /// The `limit` of a list, or 0 for the default.
    pub(crate) fn page_size(&self) -> Result<u32, Problem> {
        let Some(value) = self.text("limit") else { return Ok(0) };
        let size = value.parse().ok().filter(|size| (1..=10_000).contains(size));
        size.ok_or_else(|| wrong_value("limit", value, "an integer from 1 to 10000"))
    }

    pub(crate) fn consistency(&self) -> Result<Consistency, Problem> {
        consistency(self.text("consistency"))
    }

    pub(crate) fn timeout(&self) -> Result<Option<Duration>, Problem> {
        let Some(value) = self.text("timeout") else { return Ok(None) };
        let timeout = units::duration(value).ok().filter(|timeout| !timeout.is_zero());
        let timeout = timeout.ok_or_else(|| wrong_value("timeout", value, "a duration such as 500ms, 30s or 5m"))?;
        Ok(Some(timeout.min(Duration::from_millis(REQUEST_DEADLINE_MS_MAX))))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unknown_parameter_is_rejected_with_the_nearest_name() {
        let known = ["shardKey".to_owned(), "limit".to_owned()];
        let check = |text: &str| Parameters::parse(text).unwrap().check_names(&known, true).map_err(|it| it.error);
        assert!(check("limit=1&var.a=1&var.a=2").is_ok());
        assert_eq!(check("shard_key=1").unwrap_err().help, "did you mean \"shardKey\"?");
        assert_eq!(check("zzz").unwrap_err().help, "valid names: shardKey, limit, var.NAME");
        assert!(check("limit=1&limit=2").unwrap_err().message.contains("more than once"));
    }

    #[test]
    fn values_are_decoded_once_and_must_be_utf8() {
        assert_eq!(Parameters::parse("a=1+%2B%2520%C3%A4").unwrap().text("a"), Some("1 +%20ä"));
        assert!(Parameters::parse("a=%E4").is_err());
    }
}
