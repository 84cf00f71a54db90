//! The comment by which a query looks at all documents.

/// The comment, as fragments have it.
pub const NO_INDEX: &str = "(: pragma no-index :)";

/// Whether a query or fragment has the comment `(: pragma no-index :)`, with any white space. In a string it counts,
/// too: it changes no result.
#[must_use]
pub fn is_without_indexes(text: &str) -> bool {
    text.split("(:").skip(1).any(|comment| {
        let words = comment.split(":)").next().unwrap_or_default().split_whitespace();
        words.eq(["pragma", "no-index"])
    })
}
