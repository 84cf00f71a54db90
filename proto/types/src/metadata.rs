//! Metadata of a document: values by key, which users keep beside the document's content.
//!
//! A key is a word, such as `status`, or a word with a namespace, such as `billing:status`. These are two different
//! keys.
//!
//! A value is text. It may have only characters that XML allows, because queries put values into XML. Values that are
//! [already stored](Metadata::stored) may have others, and readers see U+FFFD in place of each.

use crate::label::{LABEL_KEY, Label};
use crate::limits::METADATA_KEY_BYTES_MAX;
use crate::name::NameError;
use std::collections::BTreeMap;

/// Metadata of a document. Every key is valid. Values are valid if they come from [`Self::new`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Metadata(BTreeMap<String, String>);

pub(crate) fn check(key: &str) -> Result<(), NameError> {
    let refuse = |rule| Err(NameError::MetadataKey { text: key.to_owned(), rule });
    if key.is_empty() || key.len() > METADATA_KEY_BYTES_MAX {
        return refuse("it must be 1 to 1024 bytes long");
    }
    if key.chars().any(char::is_control) {
        return refuse("control characters are not allowed");
    }
    if key.starts_with("dbxml:") && key != LABEL_KEY {
        return refuse("keys that start with dbxml: are reserved and cannot be set");
    }
    Ok(())
}

/// True when XML allows a character (XML 1.0, section 2.2).
const fn is_xml_char(c: char) -> bool {
    matches!(c, '\t' | '\n' | '\r' | ' '..='\u{D7FF}' | '\u{E000}'..='\u{FFFD}' | '\u{10000}'..)
}

impl Metadata {
    /// Checks keys and values from a user. Errors: [`NameError::MetadataKey`] and [`NameError::MetadataValue`], with
    /// the broken rule. The same text is never valid.
    pub fn new(values: impl IntoIterator<Item = (String, String)>) -> Result<Self, NameError> {
        let checked = Self::stored(values)?;
        for (key, value) in &checked.0 {
            if let Some(found) = value.chars().find(|c| !is_xml_char(*c)) {
                return Err(NameError::MetadataValue { key: key.clone(), found });
            }
        }
        Ok(checked)
    }

    /// Takes values that are already stored, also those that [`Self::new`] would refuse. Error:
    /// [`NameError::MetadataKey`].
    pub fn stored(values: impl IntoIterator<Item = (String, String)>) -> Result<Self, NameError> {
        let values: BTreeMap<String, String> = values.into_iter().collect();
        values.keys().try_for_each(|key| check(key))?;
        values.get(LABEL_KEY).map(|name| Label::parse(name)).transpose()?;
        Ok(Self(values))
    }

    /// The values for a reader, in the order of their keys. U+FFFD stands for each character that XML does not allow.
    #[must_use]
    pub fn shown(&self) -> BTreeMap<String, String> {
        let shown = |value: &str| value.replace(|c| !is_xml_char(c), "\u{FFFD}");
        self.0.iter().map(|(key, value)| (key.clone(), shown(value))).collect()
    }

    /// The values as they are stored, in the order of their keys.
    #[must_use]
    pub const fn values(&self) -> &BTreeMap<String, String> {
        &self.0
    }

    /// Size of all keys and values, in bytes.
    #[must_use]
    pub fn bytes(&self) -> usize {
        self.0.iter().map(|(key, value)| key.len() + value.len()).sum()
    }

    /// Removes keys, then sets values, also for removed keys. A key that does not exist can be removed.
    #[must_use]
    pub fn changed<'a>(mut self, remove: impl IntoIterator<Item = &'a str>, set: Self) -> Self {
        for key in remove {
            self.0.remove(key);
        }
        self.0.extend(set.0);
        self
    }

    /// Takes out the label, which is stored apart from the other values.
    pub fn take_label(&mut self) -> Option<Label> {
        self.0.remove(LABEL_KEY).map(|name| Label::parse(&name).expect("it was checked with the keys"))
    }

    /// The values as readers get them, with the label of their document.
    #[must_use]
    pub fn with_label(mut self, label: &Label) -> Self {
        self.0.extend((!label.is_none()).then(|| (LABEL_KEY.to_owned(), label.to_string())));
        self
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn one(key: &str) -> Result<Metadata, NameError> {
        Metadata::new([(key.to_owned(), "1".to_owned())])
    }

    #[test]
    fn keys_are_words_with_or_without_a_namespace() {
        for good in ["status", "billing:status", "größe", "a b", "a:b:c"] {
            assert!(one(good).is_ok(), "{good}");
        }
        for bad in ["", "a\n", "dbxml:name", &"x".repeat(1025)] {
            assert!(one(bad).is_err(), "{bad:?}");
        }
    }

    #[test]
    fn values_have_only_characters_of_xml() {
        let kept = |value: &str| [("a".to_owned(), value.to_owned())];
        for good in ["", "two\r\n\tlines", "\u{85}\u{1F600}", "<a> & b"] {
            assert_eq!(Metadata::new(kept(good)).unwrap().shown()["a"], good);
        }
        for bad in ["\u{1B}[2J", "\0", "x\u{FFFE}"] {
            let refused = Metadata::new(kept(bad)).unwrap_err().to_string();
            assert!(refused.contains("key \"a\"") && refused.contains("U+"), "{refused}");
            // A stored value stays as it is, and readers do not see these characters.
            let stored = Metadata::stored(kept(bad)).unwrap();
            assert_eq!(stored.values()["a"], bad);
            assert!(Metadata::new(stored.shown()).is_ok() && stored.shown()["a"].contains('\u{FFFD}'));
        }
    }

    #[test]
    fn a_change_removes_first() {
        let (before, set) = (one("a").unwrap(), one("b").unwrap());
        assert_eq!(before.clone().changed(["a", "z"], set.clone()), set);
        assert_eq!(before.clone().changed(["a"], before.clone()), before);
    }
}
