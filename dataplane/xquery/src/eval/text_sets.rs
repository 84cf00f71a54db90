//! Hashes long sequences of texts that `=` compares with again and again, as in `order[@id = $ids]`.

use super::search_indexes::Recent;
use crate::compile::plan::SharedCollation;
use hashbrown::HashSet;
use phoenixmldb_xdm::atomic::compare;
use phoenixmldb_xdm::json_values::JsonValue;
use phoenixmldb_xdm::{Atomic, Sequence, Str, Tree};
use std::sync::Arc;

/// Values that are compared as texts, except that a JSON number is compared as a number with another one, and with an untyped
/// number.
pub(super) struct TextSet {
    texts: HashSet<Str>,
    /// The canonical spellings of the JSON numbers among them.
    json_numbers: HashSet<Str>,
    /// Those of the untyped numbers.
    untyped_numbers: HashSet<Str>,
}

impl TextSet {
    /// `None`: a value is of another type.
    pub(super) fn of(values: &[Atomic]) -> Option<Self> {
        let texts = values.iter().map(|value| value.as_text().cloned()).collect::<Option<_>>()?;
        let numbers = |is_json: bool| {
            let own = values.iter().filter(|value| value.as_json_number().is_some() == is_json);
            own.filter_map(Atomic::canonical_number).collect()
        };
        Some(Self { texts, json_numbers: numbers(true), untyped_numbers: numbers(false) })
    }

    /// Whether a text or JSON number equals one of the values.
    pub(super) fn has_value(&self, value: &Atomic) -> bool {
        let is_json = value.as_json_number().is_some();
        let has_number =
            |number| self.json_numbers.contains(&number) || is_json && self.untyped_numbers.contains(&number);
        value.as_text().is_some_and(|text| self.texts.contains(text))
            || (is_json || !self.json_numbers.is_empty()) && value.canonical_number().is_some_and(has_number)
    }

    /// Whether the typed value of a node equals one of the values. The node is not a JSON array or object.
    pub(super) fn has_node(&self, tree: &Tree, pre: u32) -> bool {
        let text = tree.string_value(pre);
        match tree.json_value(pre) {
            None if !self.json_numbers.is_empty() => self.has_value(&Atomic::Untyped(text.into())),
            None | Some(JsonValue::Boolean(_)) => self.texts.contains(text),
            Some(JsonValue::Number) => self.has_value(&Atomic::JsonNumber(text.into())),
            Some(JsonValue::Null | JsonValue::Array | JsonValue::Object) => false,
        }
    }
}

/// The sequences that were compared with most recently.
#[derive(Default)]
pub(super) struct TextSets(Recent<Sequence, TextSet>);

impl TextSets {
    /// The texts of a sequence, if a comparison with them can be answered by a lookup.
    pub(super) fn of(
        &mut self,
        op: compare::Op,
        values: &Sequence,
        collation: &SharedCollation,
    ) -> Option<Arc<TextSet>> {
        if op != compare::Op::Eq || collation.is_some() {
            return None;
        }
        self.0.of_sequence(values, || TextSet::of(&values.atomize().ok()?))
    }
}
