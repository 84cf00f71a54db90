//! What an import guessed or doubted in one file.

use crate::findings::Note;
use std::collections::BTreeMap;

/// What a note is about. Only the first note on each topic is kept, so that their number is bounded.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) enum Topic {
    Title,
    Header,
    SecondHeader,
    UnnamedColumn,
    RepeatedName,
    Decimal,
    RepeatedHeader,
    SpansRows,
    LiteralQuotes,
    ShortRow,
    EmptyRow,
    EmptyString,
    /// A value of this column was rewritten.
    Rewritten(usize),
    /// A value of this column is a string, although the user may expect another type.
    Doubt(usize),
    Total,
    Footer,
    NoRows,
}

#[derive(Default)]
pub(super) struct Notes {
    texts: BTreeMap<Topic, String>,
    counts: BTreeMap<Topic, u64>,
}

impl Notes {
    pub(super) fn add(&mut self, topic: Topic, text: impl FnOnce() -> String) {
        self.texts.entry(topic).or_insert_with(text);
    }

    /// Adds a note that also says how many more cases there were.
    pub(super) fn count(&mut self, topic: Topic, text: impl FnOnce() -> String) {
        self.add(topic, text);
        *self.counts.entry(topic).or_default() += 1;
    }

    pub(super) fn into_lines(self) -> impl Iterator<Item = Note> {
        let Self { texts, counts } = self;
        texts.into_iter().map(move |(topic, text)| Note {
            text: match counts.get(&topic) {
                Some(count @ 2..) => format!("{text} ({count} such cases)"),
                _ => text,
            },
            is_warning: matches!(
                topic,
                Topic::Title | Topic::Header | Topic::RepeatedHeader | Topic::SpansRows | Topic::EmptyRow
            ),
        })
    }
}
