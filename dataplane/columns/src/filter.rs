//! A Bloom filter over a dictionary, so that a lookup opens only the segments that may have its value.

use crate::limits::FILTER_ENTRY_BYTES;
use crate::packing::damaged;
use phoenixmldb_store::KvError;
use phoenixmldb_store::codec::{Reader, Writer};
use phoenixmldb_xdm::atomic::parse_double;
use sbbf_rs_safe::Filter;
use xxhash_rust::xxh3::xxh3_64;

/// A number is entered by its value, so that one key serves all its spellings and both kinds of comparison.
pub(crate) struct ValueFilter {
    keys: Filter,
    has_only_numbers: bool,
}

fn as_number(text: &str) -> Option<f64> {
    parse_double(text).filter(|number| !number.is_nan())
}

fn number_key(number: f64) -> u64 {
    // The addition turns negative zero into zero.
    xxh3_64(&(number + 0.0).to_le_bytes())
}

fn key(text: &str) -> u64 {
    as_number(text).map_or_else(|| xxh3_64(text.as_bytes()), number_key)
}

impl ValueFilter {
    pub(crate) fn of<'a>(texts: impl ExactSizeIterator<Item = &'a str>) -> Self {
        let mut filter = Self { keys: Filter::new(FILTER_ENTRY_BYTES * 8, texts.len()), has_only_numbers: true };
        for text in texts {
            filter.has_only_numbers = filter.has_only_numbers && as_number(text).is_some();
            filter.keys.insert_hash(key(text));
        }
        filter
    }

    pub(crate) fn may_have_text(&self, text: &str) -> bool {
        self.keys.contains_hash(key(text))
    }

    /// Also true if comparing some entry with a number is an error.
    pub(crate) fn may_have_number(&self, number: f64) -> bool {
        !self.has_only_numbers || self.keys.contains_hash(number_key(number))
    }

    pub(crate) fn encode(&self) -> Vec<u8> {
        Writer::new().u8(self.has_only_numbers.into()).bytes(self.keys.as_bytes()).finish()
    }

    pub(crate) fn decode(reader: &mut Reader<'_>) -> Result<Self, KvError> {
        let has_only_numbers = reader.u8()? != 0;
        Ok(Self { keys: Filter::from_bytes(reader.bytes()?).ok_or_else(damaged)?, has_only_numbers })
    }

    pub(crate) fn heap_bytes(&self) -> usize {
        self.keys.as_bytes().len()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_number_is_found_in_any_spelling() {
        let filter = ValueFilter::of([" 1.50", "-0"].into_iter());
        assert_eq!([1.5, 0.0, 2.0].map(|number| filter.may_have_number(number)), [true, true, false]);
        assert_eq!([" 1.50", "a"].map(|text| filter.may_have_text(text)), [true, false]);
        assert!(ValueFilter::of(["1", "a"].into_iter()).may_have_number(2.0));
    }

    #[test]
    fn stored_filters_keep_their_meaning() {
        assert_eq!(xxh3_64(&ValueFilter::of(["1", "a", "k7"].into_iter()).encode()), 3_866_848_399_319_405_178);
    }
}
