//! The values that a document has in value directories.
//!
//! A directory has only the values that its definition names: not the text children or the other namespaces that a local index
//! adds. A missing value and a JSON null claim nothing, and a JSON array claims its items.

use crate::limits::INDEXED_VALUES_MAX;
use phoenixmldb_store::posting::{Claim, ClaimedValue, Group, Posting, ValueKey};
use phoenixmldb_types::{DeclaredIndex, IndexKey, IndexType, ValueDirectory};
use phoenixmldb_xquery::distribute::typed_values::{ComparedAs, number_of};
use sha2::{Digest, Sha256};
use std::collections::BTreeSet;

/// A group does not depend on the index of its postings.
pub(super) const ANY_INDEX: IndexKey = IndexKey(0);

/// An ordinary index for each path of a directory. They are never stored.
pub(super) fn part_indexes(directory: &ValueDirectory) -> impl Iterator<Item = DeclaredIndex> + use<> {
    let format = directory.format;
    let index = move |part| DeclaredIndex { format, ..DeclaredIndex::new(part, ANY_INDEX, 0) };
    directory.definition.directory_parts().into_iter().map(index)
}

/// One spelling for all equal numbers. Unlike a double, it keeps every digit.
fn canonical_number(text: &str, double: f64) -> String {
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

/// The values of one document at one path.
#[derive(Default)]
pub(super) struct PartValues {
    values: BTreeSet<(Posting, [u8; 32])>,
    fault: Option<ClaimedValue>,
}

impl PartValues {
    pub(super) fn add(&mut self, value_type: IndexType, text: &str) {
        let compared_as = match value_type {
            IndexType::Number => ComparedAs::Untyped,
            IndexType::Date => ComparedAs::Date,
            IndexType::DateTime => ComparedAs::DateTime,
            IndexType::Boolean => ComparedAs::Boolean,
            IndexType::Any | IndexType::String | IndexType::Text { .. } => {
                return self.insert(Posting::text(ANY_INDEX, text), text);
            }
        };
        match number_of(text, compared_as) {
            None => self.fault = Some(ClaimedValue::Unfit),
            Some(number) if number.is_nan() => {}
            Some(number) => {
                let is_number = value_type == IndexType::Number;
                let exact = if is_number { canonical_number(text, number) } else { number.to_string() };
                self.insert(Posting::number(ANY_INDEX, number), &exact);
            }
        }
    }

    /// Adds a JSON object, which only an index without a type can hold.
    pub(super) fn add_object(&mut self, value_type: IndexType, digest: [u8; 32]) {
        if matches!(value_type, IndexType::Any | IndexType::String) {
            let [a, b, c, d, ..] = digest;
            self.insert_digest(Posting::number(ANY_INDEX, u32::from_le_bytes([a, b, c, d]).into()), digest);
        } else {
            self.fault = Some(ClaimedValue::Unfit);
        }
    }

    pub(super) fn add_if_fit(&mut self, value_type: IndexType, text: &str) {
        let mut added = Self::default();
        added.add(value_type, text);
        self.values.append(&mut added.values);
    }

    fn insert(&mut self, posting: Posting, exact: &str) {
        self.insert_digest(posting, Sha256::digest(exact).into());
    }

    fn insert_digest(&mut self, posting: Posting, digest: [u8; 32]) {
        self.values.insert((posting, digest));
        if self.values.len() > INDEXED_VALUES_MAX {
            self.overflow();
        }
    }

    pub(super) fn overflow(&mut self) {
        *self = Self { values: BTreeSet::new(), fault: Some(ClaimedValue::TooMany) };
    }
}

/// A claim for every combination of one value from each path, or one for the reason why the document does not fit.
pub(super) fn claims(directory: u64, parts: &[PartValues]) -> Vec<Claim> {
    let count = parts.iter().fold(1, |count: usize, part| count.saturating_mul(part.values.len()));
    let fault = parts.iter().find_map(|part| part.fault.clone());
    if let Some(value) = fault.or((count > INDEXED_VALUES_MAX).then_some(ClaimedValue::TooMany)) {
        return vec![Claim { directory, value }];
    }
    let mut keys = Vec::from_iter((count > 0).then_some(ValueKey { bucket: Group::default(), digest: [0; 32] }));
    for part in parts {
        let with = |key: &ValueKey, (posting, digest): &(Posting, [u8; 32])| ValueKey {
            bucket: key.bucket.with(posting),
            digest: Sha256::new().chain_update(key.digest).chain_update(digest).finalize().into(),
        };
        keys = keys.iter().flat_map(|key| part.values.iter().map(move |value| with(key, value))).collect();
    }
    keys.into_iter().map(|key| Claim { directory, value: ClaimedValue::Known(key) }).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn claim(value_type: IndexType, text: &str) -> Vec<Claim> {
        let mut part = PartValues::default();
        part.add(value_type, text);
        claims(1, &[part])
    }

    #[test]
    fn equal_values_have_equal_claims_however_they_are_spelled() {
        let long = |end: &str| "x".repeat(5_000) + end;
        for (value_type, one, other, is_equal) in [
            (IndexType::Number, "1", " +01.00 ", true),
            (IndexType::Number, "100", "1e2", true),
            (IndexType::Number, "0.5", ".50", true),
            (IndexType::Number, "-0", "0", true),
            (IndexType::Number, "-1", "1", false),
            (IndexType::Number, "9007199254740993", "9007199254740992", false),
            (IndexType::String, "1", "1.0", false),
            (IndexType::String, &long("a"), &long("b"), false),
            (IndexType::Boolean, "true", "1", true),
            (IndexType::DateTime, "2026-01-01T01:00:00+01:00", "2026-01-01T00:00:00Z", true),
        ] {
            assert_eq!(claim(value_type, one) == claim(value_type, other), is_equal, "{one} and {other}");
        }
        assert_eq!(claim(IndexType::Number, "ten")[0].value, ClaimedValue::Unfit);
    }
}
