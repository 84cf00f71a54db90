//! Decides which values are the same for a value directory.

use phoenixmldb_store::posting::{Group, Posting, ValueKey};
use phoenixmldb_types::{IndexKey, IndexType};
use phoenixmldb_xdm::atomic::{Atomic, NANOS, json_number, parse_double};
use phoenixmldb_xquery::distribute::typed_values::{ComparedAs, typed_number, typed_value};
use sha2::{Digest, Sha256};

/// A group does not depend on the index of its postings.
pub(super) const ANY_INDEX: IndexKey = IndexKey(0);

/// One value at one path. Both fields are part of the stored format.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) struct Identity {
    /// What a query looks up. It rounds numbers and times, and shortens texts.
    posting: Posting,
    /// A hash of the exact value.
    digest: [u8; 32],
}

/// A text is no value of the index's type.
pub(super) struct Unfit;

impl Identity {
    /// `None` for NaN, which equals nothing.
    pub(super) fn of(value_type: IndexType, text: &str) -> Result<Option<Self>, Unfit> {
        let compared_as = match value_type {
            IndexType::Any | IndexType::String | IndexType::Text { .. } | IndexType::Vector(_) => {
                return Ok(Some(Self::of_text(text)));
            }
            IndexType::LowerCase => return Ok(Some(Self::of_text(&text.to_lowercase()))),
            IndexType::Number => {
                let number = parse_double(text).ok_or(Unfit)?;
                return Ok((!number.is_nan()).then(|| Self::of_number(number, &exact_number(text, number))));
            }
            IndexType::Date => ComparedAs::Date,
            IndexType::DateTime => ComparedAs::DateTime,
            IndexType::Boolean => ComparedAs::Boolean,
        };
        let value = typed_value(text, compared_as).ok_or(Unfit)?;
        let (_, number) = typed_number(&value).ok_or(Unfit)?;
        let exact = match &value {
            Atomic::DateTime(moment, _) | Atomic::Date(moment) => {
                let (nanos, second) = (moment.instant(0).abs(), i128::from(NANOS));
                plain_number(&format!("{}.{:09}", nanos / second, nanos % second), number)
            }
            _ => number.to_string(),
        };
        Ok(Some(Self::of_number(number, &exact)))
    }

    pub(super) fn of_text(text: &str) -> Self {
        Self { posting: Posting::text(ANY_INDEX, text), digest: Sha256::digest(text).into() }
    }

    pub(super) fn of_number(number: f64, exact: &str) -> Self {
        Self { posting: Posting::number(ANY_INDEX, number), digest: Sha256::digest(exact).into() }
    }

    /// A JSON object, or an element that consists of elements. No query looks it up.
    pub(super) fn of_structure(digest: [u8; 32]) -> Self {
        let [a, b, c, d, ..] = digest;
        Self { posting: Posting::number(ANY_INDEX, u32::from_le_bytes([a, b, c, d]).into()), digest }
    }
}

/// The key of one value from each path.
pub(super) fn key_of<'a>(values: impl IntoIterator<Item = &'a Identity>, is_exclusive: bool) -> ValueKey {
    values.into_iter().fold(ValueKey { bucket: Group::default(), digest: [0; 32], is_exclusive }, |key, value| {
        ValueKey {
            bucket: key.bucket.with(&value.posting),
            digest: Sha256::new().chain_update(key.digest).chain_update(value.digest).finalize().into(),
            is_exclusive,
        }
    })
}

/// Every combination of one value from each path. `None`: there are more than `most`.
pub(super) fn combinations<T: Copy>(paths: &[Vec<T>], most: usize) -> Option<Vec<Vec<T>>> {
    let extend = |heads: Vec<Vec<T>>, values: &Vec<T>| {
        Vec::from_iter(heads.iter().flat_map(|head| values.iter().map(move |value| [&head[..], &[*value]].concat())))
    };
    match paths.iter().fold(1, |count: usize, values| count.saturating_mul(values.len())) {
        0 => Some(Vec::new()),
        count => (count <= most).then(|| paths.iter().fold(vec![Vec::new()], extend)),
    }
}

/// One spelling for all equal numbers. Unlike a double, it keeps every digit.
fn exact_number(text: &str, double: f64) -> String {
    match text.contains(['e', 'E']).then(|| json_number::comparable(text.trim())) {
        Some(exact @ Atomic::Decimal(_)) => plain_number(&exact.to_str(), double),
        Some(_) | None => plain_number(text, double),
    }
}

/// The shortest spelling of a number that has no exponent, and that of the double otherwise.
pub(super) fn plain_number(text: &str, double: f64) -> String {
    let digits = text.trim().trim_start_matches(['+', '-']);
    if !digits.bytes().all(|byte| byte.is_ascii_digit() || byte == b'.') {
        return (double + 0.0).to_string();
    }
    let (whole, fraction) = digits.split_once('.').unwrap_or((digits, ""));
    let sign = if double < 0.0 { "-" } else { "" };
    let whole = Some(whole.trim_start_matches('0')).filter(|whole| !whole.is_empty()).unwrap_or("0");
    match fraction.trim_end_matches('0') {
        "" => format!("{sign}{whole}"),
        fraction => format!("{sign}{whole}.{fraction}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn equal_values_have_one_identity_however_they_are_spelled() {
        let long = |end: &str| "x".repeat(5_000) + end;
        for (value_type, one, other, is_equal) in [
            (IndexType::Number, "1", " +01.00 ", true),
            (IndexType::Number, "100", "1e2", true),
            (IndexType::Number, "0.5", ".50", true),
            (IndexType::Number, "-0", "0", true),
            (IndexType::Number, "-1", "1", false),
            (IndexType::Number, "9007199254740993", "9007199254740992", false),
            (IndexType::Number, "9007199254740993e0", "9007199254740992", false),
            (IndexType::Number, "9007199254740993", " 9.007199254740993E15 ", true),
            (IndexType::Number, "1180591620717411303424", "1.180591620717411303424e21", true),
            (IndexType::String, "1", "1.0", false),
            (IndexType::String, "Ada", "ada", false),
            (IndexType::String, &long("a"), &long("b"), false),
            (IndexType::LowerCase, "Åsa@Example.org", "åsa@example.ORG", true),
            (IndexType::LowerCase, "Åsa", "Asa", false),
            (IndexType::Boolean, "true", "1", true),
            (IndexType::Date, "2026-01-02+12:00", "2026-01-01-12:00", true),
            (IndexType::DateTime, "2026-01-01T01:00:00+01:00", "2026-01-01T00:00:00.000Z", true),
            (IndexType::DateTime, "2026-01-01T00:00:00.000000002Z", "2026-01-01T00:00:00.000000003Z", false),
            (IndexType::DateTime, "1969-12-31T23:59:59.5Z", "1970-01-01T00:00:00.5Z", false),
        ] {
            let [first, second] = [one, other].map(|text| Identity::of(value_type, text).ok().flatten().unwrap());
            assert_eq!(first == second, is_equal, "{one} and {other}");
        }
        assert!(Identity::of(IndexType::Number, "ten").is_err());
    }
}
