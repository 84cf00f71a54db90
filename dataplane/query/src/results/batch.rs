//! Items of a result with their texts side by side. Beside the text of a short item, three strings of its own would cost more than the
//! query that has made it.

use crate::limits::{RESULT_ITEMS_PER_PIECE, RESULT_PIECE_BYTES};
use phoenixmldb_protocol::items::{OutputForm, ResultItem};
use phoenixmldb_protocol::transport::Served;

/// Items that follow each other, and have the same kind and document.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct ItemRun {
    pub items: usize,
    pub kind: String,
    pub document: String,
}

#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct ItemBatch {
    /// The texts of all items.
    pub text: String,
    /// Of the text of each item, in bytes.
    pub lengths: Vec<usize>,
    pub runs: Vec<ItemRun>,
    /// How the result is written as a whole, if the query declares that. Only the first batch of a result has it.
    pub form: Option<Box<OutputForm>>,
    /// The state that the items were read from, for readers that cannot wait for the summary.
    pub served: Option<Box<Served>>,
}

impl ItemBatch {
    /// The text of each item, with its kind and document.
    pub fn items(&self) -> impl Iterator<Item = (&str, &ItemRun)> {
        let texts = self.lengths.iter().scan(self.text.as_str(), |rest, length| {
            let text;
            (text, *rest) = rest.split_at(*length);
            Some(text)
        });
        texts.zip(self.runs.iter().flat_map(|run| std::iter::repeat_n(run, run.items)))
    }

    /// Whether it is time to send it.
    pub(crate) fn is_full(&self) -> bool {
        self.lengths.len() >= RESULT_ITEMS_PER_PIECE || self.text.len() >= RESULT_PIECE_BYTES
    }

    pub(crate) fn push(&mut self, ResultItem { mut text, kind, document }: ResultItem) {
        if self.runs.last().is_none_or(|last| last.kind != kind || last.document != document) {
            self.runs.push(ItemRun { items: 0, kind, document });
        }
        self.push_to_last_run(&mut text);
    }

    /// Adds an item of the same kind and document as the last run. A long text is taken instead of copied.
    pub(crate) fn push_to_last_run(&mut self, text: &mut String) {
        self.runs.last_mut().expect("the caller has begun a run").items += 1;
        self.lengths.push(text.len());
        if self.text.is_empty() && text.len() >= RESULT_PIECE_BYTES {
            std::mem::swap(&mut self.text, text);
        } else {
            self.text.push_str(text);
        }
    }

    /// Keeps the first items.
    pub(crate) fn truncate(&mut self, items: usize) {
        self.lengths.truncate(items);
        self.text.truncate(self.lengths.iter().sum());
        let mut left = items;
        self.runs.retain_mut(|run| {
            run.items = run.items.min(left);
            left -= run.items;
            run.items > 0
        });
    }
}

impl FromIterator<ResultItem> for ItemBatch {
    fn from_iter<I: IntoIterator<Item = ResultItem>>(items: I) -> Self {
        let mut batch = Self::default();
        items.into_iter().for_each(|item| batch.push(item));
        batch
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_batch_gives_its_items_back_wherever_it_is_cut() {
        let long = "é".repeat(RESULT_PIECE_BYTES);
        let all = [(&*long, "text", "c/a"), ("", "text", "c/a"), ("日本", "text", "c/b"), ("<a/>", "element", "c/b")];
        let item = |(text, kind, document): (&str, &str, &str)| ResultItem {
            text: text.to_owned(),
            kind: kind.to_owned(),
            document: document.to_owned(),
        };
        let whole: ItemBatch = all.into_iter().map(item).collect();
        assert_eq!(whole.runs.len(), 3);
        for count in 0..=all.len() {
            let mut batch = whole.clone();
            batch.truncate(count);
            assert!(
                batch.items().map(|(text, run)| (text, &*run.kind, &*run.document)).eq(all[..count].iter().copied())
            );
            assert!(batch == all[..count].iter().copied().map(item).collect::<ItemBatch>());
        }
    }
}
