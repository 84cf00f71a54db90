//! Counts the documents that have each word with a prefix. The counts of disjoint documents add up.

use super::words::{Form, words};
use crate::limits::SUGGESTED_WORDS_MAX;
use phoenixmldb_xdm::Limit;
use phoenixmldb_xdm::error::Result;
use std::collections::BTreeMap;
use std::fmt;

/// The last word of what has been typed, as indexes spell it. `None` if there is none.
#[must_use]
pub fn prefix_of(typed: &str) -> Option<String> {
    Some(Form::default().of(words(typed).last()?).into_owned()).filter(|prefix| !prefix.is_empty())
}

#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct WordCounts(BTreeMap<String, u64>);

impl WordCounts {
    /// Error: there are too many different words.
    pub fn add(&mut self, word: &str, documents: u64) -> Result<()> {
        let is_full = self.0.len() >= SUGGESTED_WORDS_MAX;
        match self.0.get_mut(word) {
            Some(count) => *count = count.saturating_add(documents),
            None if is_full => {
                let message =
                    format!("more than {SUGGESTED_WORDS_MAX} words have this prefix; pass a longer one to ft:words");
                return Err(Limit::Memory.exceeded(message));
            }
            None => drop(self.0.insert(word.to_owned(), documents)),
        }
        Ok(())
    }

    /// The entries of the text form, in which counts travel as a single atomic value.
    pub(crate) fn entries(text: &str) -> impl Iterator<Item = Option<(&str, u64)>> {
        text.lines().map(|line| line.split_once('\t').and_then(|(word, count)| Some((word, count.parse().ok()?))))
    }

    /// The most frequent words first, and otherwise by codepoints.
    pub(crate) fn most_frequent(self, limit: usize) -> Vec<(String, u64)> {
        let mut all = Vec::from_iter(self.0);
        all.sort_by_key(|(_, documents)| std::cmp::Reverse(*documents));
        all.truncate(limit);
        all
    }
}

impl fmt::Display for WordCounts {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().try_for_each(|(word, documents)| writeln!(out, "{word}\t{documents}"))
    }
}
