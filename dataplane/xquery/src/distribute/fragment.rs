//! Fragments: the text that the shards run, made of the query's text by replacing parts of it.

use super::pragmas::{NO_INDEX, is_without_indexes};
use crate::syntax::ast::Span;

/// A part of the query's text, and the text that replaces it.
pub(super) type Splice = (Span, String);

/// The part of a query that runs on the shards: its text, and the way back from a position in it to the query.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Fragment {
    /// Name of the container whose documents it reads.
    pub container: String,
    /// XQuery that finds the documents in the variable [`super::documents_variable`].
    pub text: String,
    /// The containers that it reads besides, in the order of [`super::joins::joined_variable`]. Its own container stands for the
    /// documents of the same shard. With any, positions in the fragment do not lead back to the query.
    pub joined: Vec<String>,
    /// Replaced parts of the query, in their order, each with the length of its replacement in bytes.
    spliced: Vec<(Span, u32)>,
}

fn blank_between(left: &str, right: &str) -> &'static str {
    let is_of_name = |c: char| c.is_alphanumeric() || matches!(c, '-' | '_' | '.' | ':');
    if left.ends_with(is_of_name) && right.starts_with(is_of_name) { " " } else { "" }
}

impl Fragment {
    /// Replaces parts of a query, which are given in their order. `None` when a part is outside of the query.
    pub(super) fn new(container: &str, query: &str, splices: &[Splice]) -> Option<Self> {
        let (mut text, mut spliced, mut at) = (String::new(), Vec::new(), 0);
        for (span, instead) in splices {
            text.push_str(query.get(at..span.start as usize)?);
            at = span.end as usize;
            // A keyword may touch a parenthesis, as in `collection('c')return`, but not a name.
            let (before, after) = (blank_between(&text, instead), blank_between(instead, query.get(at..)?));
            let instead = [before, instead, after].concat();
            text.push_str(&instead);
            spliced.push((*span, u32::try_from(instead.len()).ok()?));
        }
        text.push_str(query.get(at..)?);
        if is_without_indexes(query) && !is_without_indexes(&text) {
            text = format!("{text} {NO_INDEX}");
        }
        Some(Self { container: container.to_owned(), text, joined: Vec::new(), spliced })
    }

    /// Translates a byte offset in the fragment into one in the query, for errors.
    #[must_use]
    pub fn original(&self, offset: u32) -> u32 {
        // Offsets in the fragment and in the query up to which both have been walked.
        let (mut here, mut there) = (0, 0);
        for (span, inserted) in &self.spliced {
            let start = here + (span.start - there);
            if offset <= start {
                break;
            }
            if offset < start + inserted {
                return span.start;
            }
            (here, there) = (start + inserted, span.end);
        }
        there + (offset - here)
    }
}
