//! Recognizes the fragment of `ft:words` for a plain path, which a shard can answer from the terms of a text index.

use super::document_query::{Compiled, DocumentQuery};
use super::field_path::FieldPath;
use super::index_predicates::Condition;
use super::text_search::{Start, are_independent, nodes_at, plain_steps};
use super::typed_values::ComparedAs;
use crate::context::DynamicContext;
use crate::fulltext::suggestions::prefix_of;
use crate::functions::ranking::arguments_of;
use crate::functions::suggestions::WORD_COUNTS;
use phoenixmldb_xdm::{Sequence, ValueRange};

/// `ft:word-counts($documents/article/title, $prefix)`
#[derive(Debug)]
pub struct Suggestions {
    /// The nodes whose words are counted.
    pub field_path: FieldPath,
    fields: Condition,
    prefix: DocumentQuery,
}

impl Suggestions {
    pub(super) fn of(compiled: &Compiled) -> Option<Self> {
        let body = compiled.program.context_item.is_none().then_some(&compiled.program.body)?;
        let [items, prefix] = arguments_of(body, WORD_COUNTS)? else { return None };
        let steps = plain_steps(items, Start::Variable(compiled.documents))?;
        are_independent(std::slice::from_ref(prefix)).then_some(())?;
        Some(Self {
            field_path: FieldPath::new(&steps)?,
            fields: Condition::new(&nodes_at(compiled, steps).1, ComparedAs::Word, Vec::new())?,
            prefix: compiled.with_body(prefix.clone()).optimized(),
        })
    }

    /// The fields, with the range of the wanted words as their only value. `None` if no word is wanted, or if the prefix is
    /// anything but a string.
    #[must_use]
    pub fn bind(&self, context: &DynamicContext) -> Option<Condition> {
        let typed = self.prefix.runner(context).run(Sequence::Empty).ok()?.single()?;
        let first = prefix_of(typed.as_atomic()?.as_text()?)?;
        let last = format!("{first}{}", char::MAX);
        Some(Condition { values: vec![ValueRange::Texts(Some(first), Some(last))], ..self.fields.clone() })
    }
}
