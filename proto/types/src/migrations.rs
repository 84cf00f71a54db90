//! What earlier releases have stored: the formats of indexes, value directories and columns, single splits, and names.
//!
//! A format is the [cluster generation](crate::generation) in which the data was begun, because every node that has written to it
//! since has at least that generation. To change what such data contains, raise [`GENERATION`] and the matching constant below.
//! Queries then ignore the existing data, and the nodes rebuild it once the upgrade is finalized.

use crate::generation::{Feature, GENERATION};
use serde::{Deserialize, Serialize};

/// The oldest current format of an index on the values of nodes.
const VALUES_SINCE: u32 = Feature::TypedJson.generation();

/// The oldest current format of a global or unique index, and of its value directory. It is never below [`VALUES_SINCE`].
const CLAIMS_SINCE: u32 = Feature::TypedJson.generation();

/// The oldest current format of a text index. Tokenization and the numbering of nodes are part of it.
const WORDS_SINCE: u32 = Feature::Unicode18Words.generation();

/// The oldest current format of an index on the values of metadata.
const METADATA_SINCE: u32 = EXHAUSTIVE_FORMAT;

/// The oldest current format of a segment of columns.
const COLUMNS_SINCE: u32 = Feature::TypedJson.generation();

/// The generation that [`IndexFormat::is_exhaustive`] stands for.
const EXHAUSTIVE_FORMAT: u32 = 13;

/// The first generation that formats record. Earlier indexes have flags instead.
pub const FIRST_RECORDED_FORMAT: u32 = Feature::TypedJson.generation();

/// The tokenizer of releases 0.5.0 and 0.6.0. Commands name it because controllers of 0.6.0 store it with a text index. Logs may
/// have commands with a lower number.
pub const LAST_WORDS_VERSION: u32 = 4;

/// Completes "the index is" or "the columns are" in messages.
pub const OUTDATED: &str = "outdated, and will be rebuilt in the background once the upgrade is finalized";

/// What an index stores, as far as its format depends on it.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Entries {
    /// The values of nodes.
    Values,
    /// The values of nodes, also in a value directory.
    Claims,
    /// The words of nodes.
    Words,
    /// The vectors of nodes.
    Vectors,
    /// The values of metadata.
    Metadata,
    /// The words of metadata.
    MetadataWords,
}

/// The format of an index or a value directory. Only modules named `migrations` read its fields.
///
/// The default is that of the first release.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Default, Debug, Serialize, Deserialize)]
#[serde(default)]
pub struct IndexFormat {
    /// The tokenizer of a text index.
    #[serde(skip_serializing_if = "is_zero")]
    pub words_version: u32,
    /// Generation 11 added text children and other namespaces.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_extended: bool,
    /// Generation 12 added marks.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_covering: bool,
    /// Generation 12 moved words from postings to segments.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_segmented: bool,
    /// Generation 13 added entries that earlier ones omitted by mistake.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_exhaustive: bool,
    /// From [`FIRST_RECORDED_FORMAT`] on, this replaces the other fields.
    #[serde(skip_serializing_if = "is_zero")]
    pub generation: u32,
}

/// The field names under which a container stores the format of the indexes that it was created with.
#[derive(Serialize, Deserialize)]
#[serde(remote = "IndexFormat")]
pub(crate) struct FirstFormat {
    #[serde(skip)]
    words_version: u32,
    #[serde(rename = "extends_first", default, skip_serializing_if = "std::ops::Not::not")]
    is_extended: bool,
    #[serde(rename = "covers_first", default, skip_serializing_if = "std::ops::Not::not")]
    is_covering: bool,
    #[serde(skip)]
    is_segmented: bool,
    #[serde(rename = "first_are_exhaustive", default, skip_serializing_if = "std::ops::Not::not")]
    is_exhaustive: bool,
    #[serde(rename = "first_generation", default, skip_serializing_if = "is_zero")]
    generation: u32,
}

pub(crate) fn is_zero(number: &u32) -> bool {
    *number == 0
}

impl IndexFormat {
    /// The format that this release writes.
    pub const CURRENT: Self = Self::recorded(GENERATION);

    /// A format without flags. Below [`FIRST_RECORDED_FORMAT`], it is the default.
    #[must_use]
    pub const fn recorded(generation: u32) -> Self {
        Self {
            words_version: 0,
            is_extended: false,
            is_covering: false,
            is_segmented: false,
            is_exhaustive: false,
            generation: if generation < FIRST_RECORDED_FORMAT { 0 } else { generation },
        }
    }

    pub(crate) fn is_current(self, entries: Entries) -> bool {
        let since = match entries {
            Entries::Values => VALUES_SINCE,
            Entries::Claims => CLAIMS_SINCE,
            Entries::Words => WORDS_SINCE,
            Entries::Vectors => Feature::Vectors.generation(),
            Entries::Metadata => METADATA_SINCE,
            Entries::MetadataWords => WORDS_SINCE.max(METADATA_SINCE),
        };
        let flagged = if self.is_exhaustive { EXHAUSTIVE_FORMAT } else { 0 };
        self.generation.max(flagged) >= since
    }

    /// Whether the index makes an automatic one with a narrower definition unnecessary. Replaying a control log depends on it.
    #[must_use]
    pub const fn displaces_automatic(self) -> bool {
        self.is_extended || self.generation > 0
    }
}

/// The format of a segment of columns. It is 0 before [`FIRST_RECORDED_FORMAT`], and in a text index.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct ColumnFormat(pub u32);

impl ColumnFormat {
    /// The format that this release writes.
    pub const CURRENT: Self = Self(GENERATION);

    /// The format of a new segment in a cluster of this generation.
    #[must_use]
    pub const fn written_in(generation: u32) -> Self {
        Self(if generation < COLUMNS_SINCE { 0 } else { generation })
    }

    /// Whether this release can read and write the values of such a segment.
    #[must_use]
    pub const fn is_current(self) -> bool {
        self.0 >= COLUMNS_SINCE
    }
}

/// Whether a name has only the characters that the first releases allowed. They stored such names as they were typed, and macOS
/// takes Korean syllables apart, so composing them would lose documents.
pub(crate) fn is_stored_as_typed(name: &str) -> bool {
    name.chars().all(|c| c.is_alphanumeric() || matches!(c, '-' | '_' | '.' | '/'))
}

/// Encodes the only element of a list without the list. Releases before 0.6.0 had one split at a time, and stored it so.
pub(crate) mod one_or_many {
    use serde::{Deserialize, Deserializer, Serialize, Serializer};

    #[derive(Deserialize)]
    #[serde(untagged)]
    enum Encoded<T> {
        Many(Vec<T>),
        One(T),
    }

    pub(crate) fn serialize<T: Serialize, S: Serializer>(list: &[T], to: S) -> Result<S::Ok, S::Error> {
        if let [only] = list { only.serialize(to) } else { list.serialize(to) }
    }

    pub(crate) fn deserialize<'de, T: Deserialize<'de>, D: Deserializer<'de>>(from: D) -> Result<Vec<T>, D::Error> {
        Ok(match Encoded::deserialize(from)? {
            Encoded::Many(list) => list,
            Encoded::One(only) => vec![only],
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn of_the_last_flagged_indexes_only_those_on_metadata_are_current() {
        use Entries::{Claims, Metadata, MetadataWords, Values, Words};
        let current = |stored: &str| {
            let format: IndexFormat = serde_json::from_str(stored).unwrap();
            assert_eq!(serde_json::to_string(&format).unwrap(), stored);
            let all = [Values, Claims, Words, Metadata, MetadataWords];
            Vec::from_iter(all.into_iter().filter(|entries| format.is_current(*entries)))
        };
        let covering = r#""is_extended":true,"is_covering":true,"is_segmented":true"#;
        assert_eq!(current("{}"), []);
        assert_eq!(current(&format!(r#"{{"words_version":4,{covering}}}"#)), []);
        let last = format!(r#"{{"words_version":4,{covering},"is_exhaustive":true}}"#);
        assert_eq!(current(&last), [Metadata]);
        assert_eq!(
            current(&format!(r#"{{"generation":{GENERATION}}}"#)),
            [Values, Claims, Words, Metadata, MetadataWords]
        );
    }
}
