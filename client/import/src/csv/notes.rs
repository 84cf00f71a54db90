//! What an import guessed or doubted in one file.

use std::collections::BTreeMap;

/// What a note is about. Only the first note on each topic is kept, so that their number is bounded.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) enum Topic {
    Encoding,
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
    /// A value of this column was rewritten on a guess.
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

    pub(super) fn into_lines(self) -> impl Iterator<Item = String> {
        let Self { texts, counts } = self;
        texts.into_iter().map(move |(topic, text)| match counts.get(&topic) {
            Some(count @ 2..) => format!("{text} ({count} such cases)"),
            _ => text,
        })
    }
}
