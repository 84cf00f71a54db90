//! A document in an archive: a JSON object in a line of its own.

use crate::manifest::as_text;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use phoenixmldb_client::v1;
use phoenixmldb_types::DocumentName;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Readers skip fields that they do not know.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Document {
    pub name: DocumentName,
    /// The commit timestamp of the version, in the cluster that it comes from.
    #[serde(with = "as_text", default, skip_serializing_if = "is_zero")]
    pub version: u64,
    #[serde(default, skip_serializing_if = "is_zero")]
    pub created_ms: u64,
    #[serde(default, skip_serializing_if = "is_zero")]
    pub modified_ms: u64,
    /// Only in a history: the version that replaced or deleted this one.
    #[serde(with = "as_text", default, skip_serializing_if = "is_zero")]
    pub replaced_by: u64,
    /// Only in a history: the deletion is that of the container's expiry.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub expired: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub author: Option<Author>,
    /// With the label, under the key `dbxml:label`. A deletion in a history has only that.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub metadata: BTreeMap<String, String>,
    /// Present exactly for a binary document.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub media_type: Option<String>,
    /// XML or JSON, as a read returns it, or the bytes of a binary document in Base64.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub content: String,
    /// The document was deleted after an earlier layer was written. Whoever reads the documents of a container does not
    /// see such lines. In a history, they have the version of the deletion.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub deleted: bool,
}

/// Who has written a version.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Author {
    pub id: String,
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub name: String,
}

impl From<v1::Author> for Author {
    fn from(v1::Author { id, name }: v1::Author) -> Self {
        Self { id, name }
    }
}

/// True for what the line of a deletion leaves out.
fn is_zero(number: &u64) -> bool {
    *number == 0
}

impl Document {
    /// The line that deletes a document.
    #[must_use]
    pub fn deletion(name: DocumentName) -> Self {
        let (metadata, content) = (BTreeMap::new(), String::new());
        Self {
            name,
            version: 0,
            created_ms: 0,
            modified_ms: 0,
            replaced_by: 0,
            expired: false,
            author: None,
            metadata,
            media_type: None,
            content,
            deleted: true,
        }
    }

    /// Sets the content to what a read has returned. `None`: the content of an XML or JSON document is not UTF-8.
    #[must_use]
    pub fn with_content(self, bytes: Vec<u8>) -> Option<Self> {
        let content = if self.media_type.is_some() { STANDARD.encode(bytes) } else { String::from_utf8(bytes).ok()? };
        Some(Self { content, ..self })
    }
}
