//! What a repository knows of an archive without opening it. A record is never encrypted, because the next backup needs
//! it, and a restore never needs it.

use crate::manifest::{Manifest, Since, as_text};
use crate::volume::Volume;
use serde::{Deserialize, Serialize};

/// Readers skip fields that they do not know.
#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Record {
    pub release: String,
    pub cluster_id: String,
    pub incarnation: String,
    #[serde(with = "as_text")]
    pub timestamp: u64,
    pub time: String,
    pub manifest_sha256: String,
    /// The time of the backup that this one is based on.
    pub base_time: Option<String>,
    pub containers: Vec<Totals>,
    pub has_secrets: bool,
    /// The containers that were asked for, in sorted order; empty for all.
    pub selection: Vec<String>,
    /// The public keys to which the archive is encrypted, in sorted order.
    pub recipients: Vec<String>,
    /// SHA-256 of the archive as it is stored.
    pub file_sha256: String,
    /// Size of the archive and of all that it depends on, as they are stored.
    pub chain_bytes: u64,
    /// The part of that which is in volumes. Releases that know none find the size changed, and so never extend such a chain.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub chain_volume_bytes: Option<u64>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub volumes: Vec<Volume>,
}

/// The size of a container in a backup, including its bases.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Totals {
    pub id: u64,
    pub documents: u64,
    pub bytes: u64,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub digest: Option<u64>,
    /// The oldest timestamp of its history, if the backup has that.
    #[serde(default, rename = "historyOldest", skip_serializing_if = "Option::is_none")]
    pub history_oldest: Option<u64>,
}

impl Record {
    /// The fields that a manifest determines. `manifest_sha256` is its checksum.
    #[must_use]
    pub fn of(manifest: &Manifest, manifest_sha256: &str) -> Self {
        let source = manifest.source.clone();
        let totals = manifest.containers.iter().map(|it| Totals {
            id: it.id,
            documents: it.documents,
            bytes: it.bytes,
            digest: it.digest,
            history_oldest: it.history.as_ref().map(|history| history.oldest),
        });
        Self {
            release: source.release,
            cluster_id: source.cluster_id,
            incarnation: source.incarnation,
            timestamp: source.timestamp,
            time: source.time,
            manifest_sha256: manifest_sha256.to_owned(),
            base_time: manifest.since.as_ref().map(|since| since.time.clone()),
            containers: totals.collect(),
            has_secrets: manifest.secrets.is_some()
                || manifest.configuration.as_ref().is_some_and(|saved| !saved.access.users.is_empty()),
            volumes: manifest.volumes.clone(),
            ..Self::default()
        }
    }

    /// `None` if the text is damaged.
    #[must_use]
    pub fn parse(text: &[u8]) -> Option<Self> {
        serde_json::from_slice(text).ok()
    }

    #[must_use]
    pub fn to_bytes(&self) -> Vec<u8> {
        serde_json::to_vec_pretty(self).expect("a record has only text and numbers")
    }

    /// How an incremental backup refers to this one.
    #[must_use]
    pub fn as_base(&self) -> Since {
        Since { time: self.time.clone(), sha256: self.manifest_sha256.clone() }
    }

    #[must_use]
    pub fn documents(&self) -> u64 {
        self.containers.iter().map(|container| container.documents).fold(0, u64::saturating_add)
    }

    #[must_use]
    pub fn bytes(&self) -> u64 {
        self.containers.iter().map(|container| container.bytes).fold(0, u64::saturating_add)
    }
}
