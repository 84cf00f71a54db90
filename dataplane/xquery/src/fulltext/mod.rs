//! Full text: finds words in texts, as `contains text` of XQuery and XPath Full Text 3.0 and the functions `ft:…` do.
//!
//! Texts are searched as they are. An index has words in one form, from which `selection` tells which documents cannot match.

#![allow(missing_docs, reason = "most variants and fields are named like the keywords that they stand for")]

pub(crate) mod box_options;
pub mod excerpts;
pub mod inverted;
pub mod language;
pub mod markup;
mod options;
mod phrase;
pub mod plain;
mod positions;
pub mod ranking;
pub mod search;
pub mod selection;
pub mod suggestions;
mod text;
mod wildcard;
pub mod words;

pub use language::Language;
pub use markup::{Markup, searched_text};
pub use search::Search;
pub use selection::{NeededWord, Selection, needed_words};
