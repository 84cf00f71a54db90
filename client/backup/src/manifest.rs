//! The manifest of an archive: which cluster it comes from, which moment it shows, and what is in it.

use crate::error::BackupError;
use crate::limits::{LAYERS_MAX, PART_BYTES_MAX};
use crate::secrets::Secrets;
use crate::volume::{Volume, run_of, total_bytes};
use phoenixmldb_types::limits::{INDEXES_MAX, SHARDS_MAX};
use phoenixmldb_types::{
    Access, ContainerName, HashRange, IndexDefinition, Label, Namespaces, ShardKeyPath, ValidationMode,
};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet, HashSet};

/// Version of the format. A reader refuses an archive with a higher one.
pub const FORMAT: u32 = 5;

/// The version of an archive in which no container has labels. A reader that ignored them would publish documents.
pub const FORMAT_WITHOUT_LABELS: u32 = 4;

/// The version of an archive in which no container has a history.
pub const FORMAT_WITHOUT_HISTORY: u32 = 3;

/// The version of an archive that neither has volumes nor is one.
pub const FORMAT_WITHOUT_VOLUMES: u32 = 2;

/// The version of an archive without binary documents, which earlier releases can read.
pub const FORMAT_WITHOUT_BINARY: u32 = 1;

pub const MANIFEST: &str = "manifest.json";
pub const MANIFEST_SUM: &str = "manifest.json.sha256";

/// Begins the names of the files with documents.
pub const PART: &str = "documents-";

/// The file of the manifest. Readers skip fields that they do not know.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Manifest {
    pub format: u32,
    #[serde(flatten)]
    pub source: Source,
    /// The backup on which this one builds. `None`: this one is complete.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub since: Option<Since>,
    pub containers: Vec<Container>,
    /// Files of containers that were deleted while the backup was taken.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unused: Vec<Part>,
    /// `None` from releases up to 0.6.0.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub configuration: Option<Configuration>,
    /// Users, roles and keys, if they are encrypted with a passphrase. `configuration` then lacks them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub secrets: Option<Secrets>,
    /// If there are any, they hold all documents.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub volumes: Vec<Volume>,
    /// The archive is a volume, with the documents that have these hashes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub range: Option<HashRange>,
}

/// How a cluster was protected and configured, as far as the account that took the backup could know.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Configuration {
    /// The cluster had users, whether or not `access` lists them.
    pub has_users: bool,
    pub access: Access,
    pub tls_required: bool,
    /// By key, as in the configuration file.
    pub settings: BTreeMap<String, String>,
    /// The keys of the settings that differed from their defaults.
    pub changed_settings: BTreeSet<String>,
}

/// The backup to which an incremental one adds its changes.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Since {
    pub time: String,
    /// SHA-256 of its manifest.
    pub sha256: String,
}

/// Where the documents come from.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Source {
    /// The release of the program that has written the archive.
    pub release: String,
    pub cluster_id: String,
    pub incarnation: String,
    /// The documents are those that a read at this timestamp sees.
    #[serde(with = "as_text")]
    pub timestamp: u64,
    /// The same moment for people, in UTC. If timestamps run ahead of the clocks, this is the real time.
    pub time: String,
    pub nodes: Vec<Node>,
    pub shards: Vec<Shard>,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Node {
    pub name: String,
    pub release: String,
}

/// How far the log of a shard was when the backup began, as the cluster had last heard of it.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Shard {
    pub id: u32,
    pub position: u64,
    pub epoch: u64,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Container {
    pub name: ContainerName,
    /// Its number in the cluster of the backup. In a later backup of that cluster, the same number is the same
    /// container.
    pub id: u64,
    pub strip_whitespace: bool,
    pub shard_key_path: Option<String>,
    pub indexes: Vec<String>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub compact: bool,
    /// Containers with the same group are co-located.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub placement_group: String,
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub labels: BTreeSet<Label>,
    /// How long replaced versions are retained.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub history_ms: Option<u64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expire_after_ms: Option<u64>,
    #[serde(flatten)]
    pub rules: SavedRules,
    pub documents: u64,
    /// Size of the documents' texts, as they were put.
    pub bytes: u64,
    /// The [digest](phoenixmldb_types::Digest) of the documents. `None` from releases before 0.5.0.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub digest: Option<u64>,
    /// Files with documents, each layer in the order of names. A document of a later layer replaces, or deletes, that
    /// of the same name in earlier ones. Most containers have one layer.
    pub layers: Vec<Vec<Part>>,
    /// `None` if the container keeps no history, and from releases up to 0.6.0.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub history: Option<History>,
}

/// The versions of a container that had been replaced or deleted, and the deletions.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct History {
    /// The oldest timestamp that it covers. Versions that ended by then do not count, even if the files have them.
    #[serde(with = "as_text")]
    pub oldest: u64,
    /// The files only add to the history in the base.
    pub extends_base: bool,
    /// Each in the order of names and then of versions. If the first line of a name is a deletion, the history before it was purged.
    pub layers: Vec<Vec<Part>>,
}

/// The schemas and default namespaces of a container. The frozen texts make them independent of any stored document.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct SavedRules {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub xml_schema: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub json_schema: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub schematron: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub schematron_phase: Option<String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub ignored_checks: Vec<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub validation_mode: Option<ValidationMode>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub schema_digest: Option<String>,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub namespaces: Namespaces,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub schema_sources: BTreeMap<String, String>,
}

impl Container {
    pub(crate) fn parts(&self) -> impl Iterator<Item = &Part> {
        self.layers.iter().chain(self.history_layers()).flatten()
    }

    pub(crate) fn keeps_history(&self) -> bool {
        self.history_ms.is_some_and(|ms| ms > 0)
    }

    pub(crate) fn history_layers(&self) -> &[Vec<Part>] {
        self.history.as_ref().map_or(&[], |history| &history.layers)
    }
}

/// A file with documents of one container.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Part {
    pub file: String,
    /// Size of the file as it is in the archive.
    pub bytes: u64,
    pub sha256: String,
    /// Size of the lines, without compression.
    pub line_bytes: u64,
    pub documents: u64,
}

impl Manifest {
    /// The file as a writer stores it.
    pub(crate) fn text(&self) -> Vec<u8> {
        serde_json::to_vec_pretty(self).expect("a manifest has only text and numbers")
    }

    /// The checksum of a manifest that was just written. [`crate::Archive::sha256`] has that of one that was read.
    #[must_use]
    pub fn sha256(&self) -> String {
        crate::sha256(&self.text())
    }

    #[must_use]
    pub fn documents(&self) -> u64 {
        self.containers.iter().map(|container| container.documents).fold(0, u64::saturating_add)
    }

    #[must_use]
    pub fn bytes(&self) -> u64 {
        self.containers.iter().map(|container| container.bytes).fold(0, u64::saturating_add)
    }

    /// The size of the volumes as they are stored.
    #[must_use]
    pub fn volume_bytes(&self) -> u64 {
        total_bytes(&self.volumes)
    }

    /// Refuses a manifest that no writer makes.
    pub(crate) fn check(&self) -> Result<(), BackupError> {
        if self.volumes.len() > SHARDS_MAX as usize {
            return Err(BackupError::foreign(MANIFEST, format!("its volumes exceed the limit of {SHARDS_MAX}")));
        }
        if let Some(volume) = self.volumes.iter().find(|volume| run_of(&volume.file).is_none()) {
            return Err(BackupError::foreign(MANIFEST, format!("{:?} is not the name of a volume", volume.file)));
        }
        let (mut names, mut ids) = (HashSet::new(), HashSet::new());
        for container in &self.containers {
            let name = &container.name;
            let refuse = |why: String| Err(BackupError::foreign(MANIFEST, format!("container {name}: {why}")));
            if !names.insert(name) || !ids.insert(container.id) {
                return refuse("it is listed twice".to_owned());
            }
            let layers = container.layers.len().max(container.history_layers().len());
            if layers > LAYERS_MAX {
                return refuse(format!("{layers} layers exceed the limit of {LAYERS_MAX}"));
            }
            if container.indexes.len() > INDEXES_MAX {
                return refuse(format!("{} indexes exceed the limit of {INDEXES_MAX}", container.indexes.len()));
            }
            if let Some(error) = container.indexes.iter().find_map(|index| IndexDefinition::parse(index).err()) {
                return refuse(error.to_string());
            }
            if let Some(Err(error)) = container.shard_key_path.as_deref().map(ShardKeyPath::parse) {
                return refuse(error.to_string());
            }
            if let Some(part) = container.parts().find(|part| part.bytes.max(part.line_bytes) > PART_BYTES_MAX) {
                return refuse(format!("{} is larger than {PART_BYTES_MAX} bytes", part.file));
            }
        }
        Ok(())
    }
}

/// A number of 64 bits as text: `jq` and JavaScript keep only 53 bits of a number.
pub(crate) mod as_text {
    use serde::{Deserialize, Deserializer, Serializer, de::Error};

    pub(crate) fn serialize<S: Serializer>(number: &u64, to: S) -> Result<S::Ok, S::Error> {
        to.collect_str(number)
    }

    pub(crate) fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<u64, D::Error> {
        let text = std::borrow::Cow::<str>::deserialize(from)?;
        text.parse().map_err(|_| D::Error::custom(format!("{text:?} is not a valid number")))
    }
}
