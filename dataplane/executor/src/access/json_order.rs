//! Where the order of an index differs from the order of JSON values.
//!
//! An index has each value as a text and as a double, without its JSON type. Queries sort JSON numbers by their exact
//! values and before all texts.

use crate::error::{Result, failed};
use crate::limits::ORDERED_DOCUMENTS_MAX;
use phoenixmldb_store::posting::{self, Rank};
use phoenixmldb_store::{Cf, Snapshot};
use phoenixmldb_types::DocumentName;
use phoenixmldb_xdm::atomic::json_number;
use phoenixmldb_xdm::{Atomic, ValueRange};
use phoenixmldb_xquery::distribute::value_order::{KeyType, ValueOrder, WantedValues};
use std::ops::Range;

pub(super) fn ranked(key: &[u8]) -> Result<(Rank, DocumentName)> {
    let (rank, name) = posting::read_key(key).map_err(failed)?;
    Ok((rank.ok_or_else(|| failed("a posting in the value range has no value"))?, name))
}

/// Whether the rank of a key suffices to skip the documents behind it.
pub(super) fn is_ranked(order: &ValueOrder, key: &Atomic) -> bool {
    match order.key_type {
        KeyType::Text => order.wanted == WantedValues::Distinct || key.as_json_number().is_none(),
        // An exact minimum or maximum becomes a double if any other value is one.
        KeyType::Double => !matches!(key, Atomic::Integer(..) | Atomic::Decimal(_)),
        KeyType::Decimal | KeyType::Integer | KeyType::Date | KeyType::DateTime => true,
    }
}

/// Whether all postings with this rank are one value for `distinct-values`.
pub(super) fn is_one_value(order: &ValueOrder, rank: &Rank) -> bool {
    let Rank::Text(bytes) = rank else { return rank.is_exact() };
    let text = String::from_utf8_lossy(bytes);
    // A JSON number or Boolean differs from the string with its text.
    let has_twin = order.nodes.may_be_json() && (json_number::is_valid(&text) || matches!(&*text, "true" | "false"));
    rank.is_exact() && !has_twin
}

fn begins_number(bytes: &[u8]) -> bool {
    str::from_utf8(bytes).is_ok_and(|text| json_number::is_valid(text) || json_number::is_valid(&format!("{text}0")))
}

/// Whether a text of an index may be a JSON number. Skips all texts that share a prefix which no number has, so that
/// dates take one seek per year. `ranges` gives the keys of some values, those of the values themselves last.
pub(super) fn may_have_numbers(
    snapshot: &dyn Snapshot,
    ranges: &dyn Fn(&ValueRange) -> Vec<Range<Vec<u8>>>,
) -> Result<bool> {
    // Numbers begin with a minus sign or a digit, and the colon follows the digits.
    const END: &str = ":";
    let mut from = "-".to_owned();
    for _ in 0..ORDERED_DOCUMENTS_MAX {
        if from.as_str() >= END {
            return Ok(false);
        }
        let keys = ranges(&ValueRange::Texts(Some(from), Some(END.to_owned()))).pop();
        let Some(pair) = keys.and_then(|keys| snapshot.scan(Cf::Index, keys).next()) else { return Ok(false) };
        let (Rank::Text(mut text), _) = ranked(&pair.map_err(failed)?.0)? else { return Ok(true) };
        let Some(end) = (1..=text.len()).find(|end| !begins_number(&text[..*end])) else { return Ok(true) };
        text.truncate(end);
        // No number continues with a later byte either.
        text.pop_if(|last| *last > b'e');
        let Some(last) = text.last_mut() else { return Ok(false) };
        *last += 1;
        from = String::from_utf8_lossy(&text).into_owned();
    }
    Ok(true)
}
