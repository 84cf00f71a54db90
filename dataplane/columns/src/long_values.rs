//! The summary that stands for a long value in a dictionary: its beginning, and a hash of all of it.

use crate::limits::{PREFIX_BYTES_MAX, VALUE_BYTES_MAX};
use std::cmp::Ordering;
use xxhash_rust::xxh3::xxh3_64;

const HASH_DIGITS: usize = 8;

/// `None` for a value that is stored whole.
pub(crate) fn summary_of(value: &str) -> Option<String> {
    (value.len() > VALUE_BYTES_MAX).then(|| {
        let prefix = &value[..value.floor_char_boundary(PREFIX_BYTES_MAX)];
        format!("{prefix}{:0HASH_DIGITS$x}", xxh3_64(value.as_bytes()) as u32)
    })
}

/// How a long value compares with a text by codepoints, if its beginning decides that.
pub(crate) fn order(summary: &str, text: &str) -> Option<Ordering> {
    let prefix = summary.get(..summary.len().checked_sub(HASH_DIGITS)?)?;
    (!text.starts_with(prefix)).then(|| prefix.cmp(text))
}

pub(crate) fn may_equal(summary: &str, text: &str) -> bool {
    order(summary, text).is_none() && summary_of(text).is_some_and(|other| other == summary)
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn stored_summaries_keep_their_meaning() {
        assert_eq!(summary_of(&"a".repeat(VALUE_BYTES_MAX)), None);
        assert_eq!(summary_of(&"a".repeat(VALUE_BYTES_MAX + 1)), Some("a".repeat(48) + "07cba75b"));
    }

    proptest! {
        #[test]
        fn a_summary_never_contradicts_its_value(value in "a{44,47}[aé]{3}a{90}b?", text in "a{0,47}[aé]{0,3}(a{90})?") {
            let summary = summary_of(&value).unwrap();
            prop_assert!(order(&summary, &text).is_none_or(|order| order == value.cmp(&text)));
            prop_assert!(may_equal(&summary, &value));
        }
    }
}
