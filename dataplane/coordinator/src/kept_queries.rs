//! Keeps compiled queries, because applications send the same ones again and again.

use crate::limits::{KEPT_QUERIES_MAX, KEPT_QUERY_BYTES_MAX};
use parking_lot::Mutex;
use std::collections::VecDeque;

/// The queries that were used last, the newest first. `K` is what else the compiled form `T` depends on, beside the text.
pub struct KeptQueries<K, T>(Mutex<VecDeque<(String, K, T)>>);

impl<K, T> Default for KeptQueries<K, T> {
    fn default() -> Self {
        Self(Mutex::default())
    }
}

impl<K: PartialEq, T: Clone> KeptQueries<K, T> {
    pub fn get(&self, text: &str, key: &K) -> Option<T> {
        let mut kept = self.0.lock();
        let place = kept.iter().position(|(known, known_key, _)| known == text && known_key == key)?;
        let found = kept.remove(place)?;
        let compiled = found.2.clone();
        kept.push_front(found);
        Some(compiled)
    }

    /// Keeps a query unless it is long. The one that was used longest ago makes room.
    pub fn put(&self, text: &str, key: K, compiled: &T) {
        if text.len() <= KEPT_QUERY_BYTES_MAX {
            let mut kept = self.0.lock();
            kept.retain(|(known, known_key, _)| known != text || *known_key != key);
            kept.truncate(KEPT_QUERIES_MAX - 1);
            kept.push_front((text.to_owned(), key, compiled.clone()));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_query_stays_while_it_is_in_use() {
        let kept = KeptQueries::default();
        kept.put("used", 'a', &0);
        for number in 1..3 * KEPT_QUERIES_MAX {
            kept.put(&number.to_string(), 'a', &number);
            assert_eq!(kept.get("used", &'a'), Some(0));
        }
        assert_eq!(kept.0.lock().len(), KEPT_QUERIES_MAX);
        assert_eq!((kept.get("1", &'a'), kept.get("used", &'b')), (None, None));
        let long = "x".repeat(KEPT_QUERY_BYTES_MAX + 1);
        kept.put(&long, 'a', &1);
        assert_eq!(kept.get(&long, &'a'), None);
    }
}
