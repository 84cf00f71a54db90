//! Converts MongoDB's Extended JSON, relaxed or canonical, to values that queries can compare and sort. A wrapper that
//! has no such value, such as `$regularExpression`, stays as it is.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use jiff::Timestamp;
use jiff::tz::Offset;
use serde::de::IgnoredAny;
use serde_json::Value;

/// The keys of the wrappers that are converted, each with its closing quote.
const KEYS: [&str; 10] = [
    "$oid\"",
    "$date\"",
    "$numberInt\"",
    "$numberLong\"",
    "$numberDouble\"",
    "$numberDecimal\"",
    "$binary\"",
    "$uuid\"",
    "$symbol\"",
    "$undefined\"",
];

/// Largest exponent that is written out as zeros: as many as a Decimal128 has digits.
const EXPONENT_MAX: usize = 34;

/// After 400 years, the Gregorian calendar repeats.
const CALENDAR_CYCLE_MS: i64 = 146_097 * 86_400_000;

/// A number with its digits. JSON has none for the infinities and NaN, which become the strings that XQuery casts.
fn number(text: &str) -> Option<String> {
    match text {
        "Infinity" => Some("\"INF\"".to_owned()),
        "-Infinity" => Some("\"-INF\"".to_owned()),
        "NaN" => Some("\"NaN\"".to_owned()),
        _ => {
            let is_numeric = text.starts_with(|first: char| first == '-' || first.is_ascii_digit());
            (is_numeric && serde_json::from_str::<IgnoredAny>(text).is_ok()).then(|| text.to_owned())
        }
    }
}

/// A decimal without its exponent, with which queries would multiply it as a double. `None`: it has none, or an extreme one.
fn without_exponent(text: &str) -> Option<String> {
    let (mantissa, exponent) = text.split_once(['E', 'e'])?;
    let exponent: isize = exponent.parse().ok().filter(|exponent: &isize| exponent.unsigned_abs() <= EXPONENT_MAX)?;
    let (sign, mantissa) = mantissa.strip_prefix('-').map_or(("", mantissa), |unsigned| ("-", unsigned));
    let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
    let zeros = "0".repeat(exponent.unsigned_abs());
    let digits = if exponent < 0 { format!("{zeros}{whole}{fraction}") } else { format!("{whole}{fraction}{zeros}") };
    let (whole, places) = digits.split_at(whole.len() + exponent.max(0).unsigned_abs());
    let places = &places[..fraction.len().saturating_add_signed(-exponent)];
    let whole = Some(whole.trim_start_matches('0')).filter(|whole| !whole.is_empty()).unwrap_or("0");
    Some(format!("{sign}{whole}{}{places}", if places.is_empty() { "" } else { "." }))
}

/// A time in UTC. It always has milliseconds, because a shorter text would sort behind the later times of its second.
fn time(value: &Value) -> Option<String> {
    let ms = match value {
        Value::String(text) => Some(text.parse::<Timestamp>().ok()?)
            .filter(|time| time.subsec_nanosecond() % 1_000_000 == 0)?
            .as_millisecond(),
        Value::Object(long) if long.len() == 1 => long.get("$numberLong")?.as_str()?.parse().ok()?,
        _ => value.as_i64()?,
    };
    // BSON has years far beyond those of the library.
    let time = Offset::UTC.to_datetime(Timestamp::from_millisecond(ms.rem_euclid(CALENDAR_CYCLE_MS)).ok()?);
    let year = i64::from(time.year()) + 400 * ms.div_euclid(CALENDAR_CYCLE_MS);
    let sign = if year < 0 { "-" } else { "" };
    Some(format!("\"{sign}{:04}-{:02}-{:02}T{:.3}Z\"", year.abs(), time.month(), time.day(), time.time()))
}

/// Plain bytes in Base64, or a UUID. Other subtypes would lose their meaning.
fn binary(encoded: &Value, subtype: &Value) -> Option<String> {
    let bytes = STANDARD.decode(encoded.as_str()?).ok()?;
    match u8::from_str_radix(subtype.as_str()?, 16).ok()? {
        0 => Some(encoded.to_string()),
        4 => Some(format!("\"{}\"", uuid::Uuid::from_slice(&bytes).ok()?)),
        _ => None,
    }
}

/// The JSON text that replaces a wrapper.
fn plain(wrapper: &Value) -> Option<String> {
    let members: Vec<(&str, &Value)> = wrapper.as_object()?.iter().map(|(key, value)| (key.as_str(), value)).collect();
    match members[..] {
        [("$oid" | "$uuid" | "$symbol", text @ Value::String(_))] => Some(text.to_string()),
        [("$numberInt" | "$numberLong" | "$numberDouble", Value::String(text))] => number(text),
        [("$numberDecimal", Value::String(text))] => {
            number(text).map(|valid| without_exponent(&valid).unwrap_or(valid))
        }
        [("$date", value)] => time(value),
        [("$binary", Value::Object(parts))] if parts.len() == 2 => binary(parts.get("base64")?, parts.get("subType")?),
        [("$binary", encoded), ("$type", subtype)] => binary(encoded, subtype),
        [("$undefined", Value::Bool(true))] => Some("null".to_owned()),
        _ => None,
    }
}

/// A JSON text with its wrappers replaced, and everything else as it was written. `None`: it has none, or it is not valid,
/// in which case its error has to refer to the original text.
pub(crate) fn converted(text: &[u8]) -> Option<Vec<u8>> {
    let (mut result, mut copied) = (Vec::new(), 0);
    for dollar in memchr::memchr_iter(b'$', text) {
        // In valid JSON, a brace and a quote that are followed by a dollar sign cannot be within a string.
        let Some(before) = text[..dollar].strip_suffix(b"\"") else { continue };
        let Some(start) = before.trim_ascii_end().strip_suffix(b"{").map(<[u8]>::len) else { continue };
        if start < copied || !KEYS.iter().any(|key| text[dollar..].starts_with(key.as_bytes())) {
            continue;
        }
        let mut values = serde_json::Deserializer::from_slice(&text[start..]).into_iter::<Value>();
        let replacement = values.next().and_then(Result::ok).as_ref().and_then(plain);
        let end = start + values.byte_offset();
        // A document must remain an object.
        if let Some(replacement) = replacement.filter(|_| !text[end..].trim_ascii().is_empty()) {
            result.extend_from_slice(&text[copied..start]);
            result.extend_from_slice(replacement.as_bytes());
            copied = end;
        }
    }
    if copied == 0 {
        return None;
    }
    result.extend_from_slice(&text[copied..]);
    serde_json::from_slice::<IgnoredAny>(&result).is_ok().then_some(result)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn value(wrapper: &str) -> Option<String> {
        let text = converted(format!("[{wrapper}]").as_bytes())?;
        Some(String::from_utf8(text[1..text.len() - 1].to_vec()).unwrap())
    }

    #[test]
    fn wrappers_become_exact_numbers_times_and_strings() {
        for (wrapper, plain) in [
            (r#"{"$oid":"65a1c0de42000019687037aa"}"#, r#""65a1c0de42000019687037aa""#),
            (r#"{ "$numberDecimal" : "9.50" }"#, "9.50"),
            (r#"{"$numberDecimal":"1.2E+3"}"#, "1200"),
            (r#"{"$numberDecimal":"1.2340E+2"}"#, "123.40"),
            (r#"{"$numberDecimal":"-1.50E-7"}"#, "-0.000000150"),
            (r#"{"$numberDecimal":"0E+3"}"#, "0"),
            (r#"{"$numberDecimal":"1E+6144"}"#, "1E+6144"),
            (r#"{"$numberLong":"9007199254740993"}"#, "9007199254740993"),
            (r#"{"$numberDouble":"-Infinity"}"#, r#""-INF""#),
            (r#"{"$date":"2026-03-01T10:00:00Z"}"#, r#""2026-03-01T10:00:00.000Z""#),
            (r#"{"$date":"2026-03-01T10:00:00.12+0100"}"#, r#""2026-03-01T09:00:00.120Z""#),
            (r#"{"$date":{"$numberLong":"-1"}}"#, r#""1969-12-31T23:59:59.999Z""#),
            (r#"{"$date":253402300800000}"#, r#""10000-01-01T00:00:00.000Z""#),
            (r#"{"$binary":{"base64":"AQI=","subType":"00"}}"#, r#""AQI=""#),
            (
                r#"{"$binary":{"base64":"c//SZESzTGmQ6OfR38A11A==","subType":"04"}}"#,
                r#""73ffd264-44b3-4c69-90e8-e7d1dfc035d4""#,
            ),
            (
                r#"{"$ref":"users","$id":{"$numberInt":"7"},"a":1.50,"a":2}"#,
                r#"{"$ref":"users","$id":7,"a":1.50,"a":2}"#,
            ),
        ] {
            assert_eq!(value(wrapper).as_deref(), Some(plain), "{wrapper}");
        }
    }

    #[test]
    fn everything_else_stays_as_it_is() {
        for text in [
            r#"{"$regularExpression":{"pattern":"a","options":""}}"#,
            r#"{"$binary":{"base64":"AQI=","subType":"80"}}"#,
            r#"{"$oid":"a","other":1}"#,
            r#"{"$numberLong":"1,\"admin\":true"}"#,
            r#"{"$date":"yesterday"}"#,
            r#""{\"$oid\":\"a\"}""#,
            r#"{"$oid":"a"},NaN"#,
        ] {
            assert_eq!(value(text), None, "{text}");
        }
        assert_eq!(converted(b"{\"$oid\":\"a\"}\n"), None);
    }
}
