//! Labels, which restrict documents to the callers whose grants name them, and the authors of versions.

use crate::limits::{AUTHOR_NAME_BYTES_MAX, LABEL_BYTES_MAX};
use crate::name::{DocumentName, NameError};
use serde::{Deserialize, Serialize};
use std::fmt;
use std::sync::Arc;

/// The metadata key under which a label is read and written.
pub const LABEL_KEY: &str = "dbxml:label";

/// The label of a version, or its absence.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Label(Option<Arc<str>>);

impl Label {
    /// That of an unlabeled document.
    pub const NONE: Self = Self(None);

    /// Reads a name in any letter case. The empty text is [`Self::NONE`]. Error: [`NameError::Label`].
    pub fn parse(text: &str) -> Result<Self, NameError> {
        let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'_' | b'.');
        match text.bytes().next() {
            None => Ok(Self::NONE),
            Some(first)
                if first.is_ascii_alphanumeric() && text.len() <= LABEL_BYTES_MAX && text.bytes().all(is_allowed) =>
            {
                let is_lower = !text.bytes().any(|byte| byte.is_ascii_uppercase());
                Ok(Self(Some(if is_lower { text.into() } else { text.to_ascii_lowercase().into() })))
            }
            Some(_) => Err(NameError::Label { text: text.chars().take(2 * LABEL_BYTES_MAX).collect() }),
        }
    }

    /// Whether it is [`Self::NONE`].
    #[must_use]
    pub const fn is_none(&self) -> bool {
        self.0.is_none()
    }

    /// Its name, which is empty for [`Self::NONE`].
    #[must_use]
    pub fn as_str(&self) -> &str {
        self.0.as_deref().unwrap_or_default()
    }
}

impl fmt::Display for Label {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

impl TryFrom<String> for Label {
    type Error = NameError;

    fn try_from(text: String) -> Result<Self, NameError> {
        Self::parse(&text)
    }
}

impl From<Label> for String {
    fn from(label: Label) -> Self {
        label.as_str().to_owned()
    }
}

/// The labels that a caller's grants cover. A request that names none gets the default.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
pub enum Labels {
    /// Only [`Label::NONE`].
    #[default]
    Unlabeled,
    /// These, in ascending order. [`Label::NONE`] may be among them.
    Only(Arc<[Label]>),
    /// Also those that are added later.
    All,
}

impl Labels {
    /// Whether the label is one of them.
    #[must_use]
    pub fn covers(&self, label: &Label) -> bool {
        match self {
            Self::Unlabeled => label.is_none(),
            Self::Only(labels) => labels.binary_search(label).is_ok(),
            Self::All => true,
        }
    }

    /// The first label that is not covered, of [`Label::NONE`] and these.
    pub fn first_missing<'a>(&self, labels: impl IntoIterator<Item = &'a Label>) -> Option<Label> {
        if !self.covers(&Label::NONE) {
            return Some(Label::NONE);
        }
        labels.into_iter().find(|label| !self.covers(label)).cloned()
    }
}

impl FromIterator<Label> for Labels {
    fn from_iter<I: IntoIterator<Item = Label>>(labels: I) -> Self {
        let mut labels = Vec::from_iter(labels);
        labels.sort_unstable();
        labels.dedup();
        if labels == [Label::NONE] { Self::Unlabeled } else { Self::Only(labels.into()) }
    }
}

/// Which versions of a container a read may see.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
pub struct Visibility {
    /// The label of a version has to be among these.
    pub labels: Labels,
    /// The reader has chosen its timestamp, so the current label of the document has to be among them too.
    pub is_past: bool,
    /// The container is known to have other labels, though perhaps not on every shard.
    pub is_restricted: bool,
    /// Counts only with `is_past`.
    pub departed: Departed,
}

/// Which documents a shard shows that have left it since the timestamp of a read. A shard key can have taken them to another shard,
/// so only a coordinator can find their current labels.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
pub enum Departed {
    /// None of them.
    #[default]
    Hidden,
    /// These, whose current labels the reader has.
    Cleared(Arc<[DocumentName]>),
    /// All of them and no other document, for the coordinator that is to clear them.
    Only,
}

impl Visibility {
    /// For the node's own work, and for directories, whose entries have no labels.
    pub const ALL: Self =
        Self { labels: Labels::All, is_past: false, is_restricted: false, departed: Departed::Hidden };
}

/// Who has written a version.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Author(Arc<str>);

/// Stands between the ID and the display name. Neither has control characters.
const SEPARATOR: char = '\n';

impl Author {
    /// `name` is for display, and may be empty. Both are shortened to their limit, and lose their control characters. `None` without an ID.
    #[must_use]
    pub fn new(id: &str, name: &str) -> Option<Self> {
        let shown = |text: &str| text[..text.floor_char_boundary(AUTHOR_NAME_BYTES_MAX)].replace(char::is_control, "?");
        match (shown(id), shown(name)) {
            (id, _) if id.is_empty() => None,
            (id, name) if name.is_empty() => Some(Self(id.into())),
            (id, name) => Some(Self(format!("{id}{SEPARATOR}{name}").into())),
        }
    }

    /// Takes what [`Self::as_stored`] has returned.
    #[must_use]
    pub fn from_stored(text: &str) -> Option<Self> {
        (!text.is_empty()).then(|| Self(text.into()))
    }

    /// The ID and the name as one text.
    #[must_use]
    pub fn as_stored(&self) -> &str {
        &self.0
    }

    /// The name of a local user, or `PROVIDER:SUBJECT`.
    #[must_use]
    pub fn id(&self) -> &str {
        self.0.split_once(SEPARATOR).map_or(&self.0, |(id, _)| id)
    }

    /// What the provider called the user then; empty for a local user.
    #[must_use]
    pub fn name(&self) -> &str {
        self.0.split_once(SEPARATOR).map_or("", |(_, name)| name)
    }
}

/// On whose behalf a change is made.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Actor {
    /// `None` for the node itself, and for a caller who has not signed in.
    pub author: Option<Author>,
    /// Both the version that the change replaces and the new one must have one of these.
    pub labels: Labels,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn labels_are_short_words_in_any_letter_case() {
        assert_eq!(Label::parse("Embargo-2").unwrap().as_str(), "embargo-2");
        assert_eq!(Label::parse(""), Ok(Label::NONE));
        for wrong in ["*", "a b", "a@b", "-a", "é", "a\n", &"a".repeat(LABEL_BYTES_MAX + 1)] {
            assert!(Label::parse(wrong).is_err(), "{wrong:?}");
        }
    }

    #[test]
    fn a_label_does_not_cover_unlabeled_documents() {
        let [a, b] = ["a", "b"].map(|name| Label::parse(name).unwrap());
        assert_eq!(Labels::from_iter([a.clone()]).first_missing([&a]), Some(Label::NONE));
        assert_eq!(Labels::from_iter([a.clone(), Label::NONE]).first_missing([&a, &b]), Some(b));
        assert_eq!(Labels::from_iter([Label::NONE, Label::NONE]), Labels::default());
        assert!(!Labels::default().covers(&a) && !Labels::from_iter([]).covers(&Label::NONE));
    }

    #[test]
    fn an_author_cannot_pose_as_another() {
        let author = Author::new("corp:7\nadmin", "A\u{1b}[2J").unwrap();
        assert_eq!((author.id(), author.name()), ("corp:7?admin", "A?[2J"));
        assert_eq!(Author::from_stored(author.as_stored()), Some(author));
        assert_eq!(Author::new("", "anna"), None);
    }
}
