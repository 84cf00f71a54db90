//! JSON merge patch (RFC 7396), for HTTP `PATCH` and the updating functions. Values are copied as they are written, so
//! numbers keep their digits, and members keep their order.

use crate::limits::MERGE_PATCH_LEVELS_MAX;
use hashbrown::HashMap;
use serde::Deserializer;
use serde::de::{MapAccess, Visitor};
use serde_json::Value;
use serde_json::value::RawValue;
use std::fmt;

/// Why a patch is rejected. Each interface adds its own advice.
#[derive(Debug, thiserror::Error)]
pub enum PatchError {
    /// The text does not parse.
    #[error("the patch is not valid JSON: {0}")]
    Malformed(serde_json::Error),
    /// A key cannot be decoded, as with an unpaired surrogate.
    #[error("the patch cannot be applied: {0}")]
    Unreadable(serde_json::Error),
    /// The patch is neither an object nor an array.
    #[error("the patch would replace the document with a single value")]
    SingleValue,
    /// The patch exceeds [`MERGE_PATCH_LEVELS_MAX`].
    #[error("the objects of the patch are nested more than {} levels deep", MERGE_PATCH_LEVELS_MAX)]
    TooDeep,
}

/// Hands on the members of an object one by one, so that a large object is never held as a list.
struct EachMember<F>(F);

impl<'a, F: FnMut(String, &'a str)> Visitor<'a> for EachMember<F> {
    type Value = ();

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("an object")
    }

    fn visit_map<A: MapAccess<'a>>(mut self, mut members: A) -> Result<(), A::Error> {
        while let Some((name, value)) = members.next_entry::<String, &'a RawValue>()? {
            (self.0)(name, value.get());
        }
        Ok(())
    }
}

fn for_each_member<'a>(object: &'a str, visit: impl FnMut(String, &'a str)) -> Result<(), PatchError> {
    let mut reader = serde_json::Deserializer::from_str(object);
    (&mut reader).deserialize_map(EachMember(visit)).map_err(PatchError::Unreadable)
}

/// What happens to one member.
#[derive(Clone, Copy)]
pub(crate) enum Change<'a> {
    Remove,
    /// The JSON text of the new value.
    Set(&'a str),
    Merge(ObjectPatch<'a>),
}

/// The changes to the members of one object.
#[derive(Default)]
pub(crate) struct Changes<'a> {
    order: Vec<String>,
    left: HashMap<String, Change<'a>>,
}

impl<'a> Changes<'a> {
    /// Of a repeated name, the last change counts.
    pub(crate) fn add(&mut self, name: String, change: Change<'a>) {
        self.order.push(name.clone());
        self.left.insert(name, change);
    }

    /// The names of the changed members, each once and in no order.
    pub(crate) fn names(&self) -> impl Iterator<Item = &str> {
        self.left.keys().map(String::as_str)
    }

    /// The change to an existing member, if any. Later members of the same name are removed.
    pub(crate) fn take(&mut self, name: &str) -> Option<Change<'a>> {
        self.left.get_mut(name).map(|change| std::mem::replace(change, Change::Remove))
    }

    /// The changes to the members that the object did not have, in the order of the patch.
    pub(crate) fn into_rest(self) -> impl Iterator<Item = (String, Change<'a>)> {
        let Self { order, mut left } = self;
        order.into_iter().filter_map(move |name| left.remove(&name).map(|change| (name, change)))
    }
}

/// One object of a patch.
#[derive(Clone, Copy)]
pub(crate) struct ObjectPatch<'a> {
    text: &'a str,
    /// The number of objects around it.
    level: usize,
}

impl<'a> ObjectPatch<'a> {
    /// Takes well-formed JSON without leading whitespace. `None` unless it is an object.
    pub(crate) fn new(text: &'a str) -> Option<Self> {
        text.starts_with('{').then_some(Self { text, level: 0 })
    }

    pub(crate) fn changes(self) -> Result<Changes<'a>, PatchError> {
        if self.level == MERGE_PATCH_LEVELS_MAX {
            return Err(PatchError::TooDeep);
        }
        let mut changes = Changes::default();
        for_each_member(self.text, |name, text| {
            let change = match text {
                "null" => Change::Remove,
                _ if text.starts_with('{') => Change::Merge(Self { text, level: self.level + 1 }),
                _ => Change::Set(text),
            };
            changes.add(name, change);
        })?;
        Ok(changes)
    }

    /// Appends the patched text of `target`, which counts as an empty object unless it is an object.
    pub(crate) fn write(self, target: &str, out: &mut String) -> Result<(), PatchError> {
        let mut changes = self.changes()?;
        out.push('{');
        let mut outcome = Ok(());
        if target.starts_with('{') {
            for_each_member(target, |name, value| {
                if outcome.is_ok() {
                    outcome = write_member(&name, value, changes.take(&name).unwrap_or(Change::Set(value)), out);
                }
            })?;
        }
        outcome?;
        for (name, change) in changes.into_rest() {
            write_member(&name, "", change, out)?;
        }
        out.push('}');
        Ok(())
    }
}

/// Begins a member of the object that is being written.
pub(crate) fn push_name(out: &mut String, name: &str) {
    if !out.ends_with('{') {
        out.push(',');
    }
    out.push_str(&Value::from(name).to_string());
    out.push(':');
}

fn write_member(name: &str, before: &str, change: Change<'_>, out: &mut String) -> Result<(), PatchError> {
    match change {
        Change::Remove => {}
        Change::Set(value) => {
            push_name(out, name);
            out.push_str(value);
        }
        Change::Merge(patch) => {
            push_name(out, name);
            patch.write(before, out)?;
        }
    }
    Ok(())
}

/// A well-formed patch whose result can be a document.
#[derive(Clone, Debug)]
pub struct MergePatch(String);

impl MergePatch {
    /// Checks the text of a patch. Errors: [`PatchError::Malformed`], [`PatchError::SingleValue`].
    pub fn parse(text: &str) -> Result<Self, PatchError> {
        let value = serde_json::from_str::<&RawValue>(text).map_err(PatchError::Malformed)?.get();
        if !value.starts_with(['{', '[']) {
            return Err(PatchError::SingleValue);
        }
        Ok(Self(value.to_owned()))
    }

    /// The text of the patch, without surrounding whitespace.
    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// The patched text of a document. New members follow the existing ones.
    pub fn apply(&self, document: &str) -> Result<String, PatchError> {
        let Some(patch) = ObjectPatch::new(&self.0) else { return Ok(self.0.clone()) };
        let mut out = String::with_capacity(document.len() + self.0.len());
        patch.write(document.trim_ascii_start(), &mut out).map(|()| out)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn patched(document: &str, patch: &str) -> Option<String> {
        MergePatch::parse(patch).and_then(|patch| patch.apply(document)).ok()
    }

    #[test]
    fn a_patch_keeps_the_digits_and_the_order_of_members() {
        for (document, patch, expected) in [
            (
                r#"{"z":1.50,"a":1e400}"#,
                r#" { "m" : 0.10, "z": 12345678901234567890123 } "#,
                r#"{"z":12345678901234567890123,"a":1e400,"m":0.10}"#,
            ),
            (r#"{"a":{"b":1,"c":2},"d":null}"#, r#"{"a":{"b":null},"x":null}"#, r#"{"a":{"c":2},"d":null}"#),
            (r#"{"a":[1]}"#, r#"{"a":{"b":{"c":null}},"l":[null]}"#, r#"{"a":{"b":{}},"l":[null]}"#),
            (r#"{"a":"{","b":1,"b":2}"#, r#"{"\u0062":3,"\"":4}"#, r#"{"a":"{","b":3,"\"":4}"#),
            ("[1]", r#"{"a":1,"a":2}"#, r#"{"a":2}"#),
            (r#"{"a":1}"#, "[2]", "[2]"),
        ] {
            assert_eq!(patched(document, patch).as_deref(), Some(expected), "{patch}");
        }
    }

    #[test]
    fn malformed_scalar_and_deeply_nested_patches_are_rejected() {
        let nested = |levels: usize| format!("{}1{}", "{\"a\":".repeat(levels), "}".repeat(levels));
        assert!(patched("{}", &nested(MERGE_PATCH_LEVELS_MAX)).is_some());
        for patch in ["", "{", "{} {}", "null", "1", &nested(MERGE_PATCH_LEVELS_MAX + 1), &nested(100_000)] {
            assert_eq!(patched("{}", patch), None);
        }
    }
}
