//! The file with the settings of an exported container. `import` creates the container with them.

use crate::from_json;
use phoenixmldb_backup::job::rules::without_sources;
use phoenixmldb_backup::manifest::SavedRules;
use phoenixmldb_client::v1::{ContainerInfo, ContainerOptions, ContainerSettings};
use phoenixmldb_types::Label;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::path::Path;

/// Version of the file format.
const FORMAT: u32 = 2;

/// The version of a file without labels, which earlier releases can read.
const FORMAT_WITHOUT_LABELS: u32 = 1;

/// The contents of the file. The fields have the names of `container info --json`.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Settings {
    format: u32,
    strip_whitespace: bool,
    #[serde(default)]
    shard_key_path: Option<String>,
    #[serde(default)]
    indexes: Vec<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    history_ms: Option<u64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    expire_after_ms: Option<u64>,
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub(crate) labels: BTreeSet<Label>,
    #[serde(flatten)]
    pub(crate) rules: SavedRules,
}

impl Settings {
    #[must_use]
    pub(crate) fn of(container: ContainerInfo) -> Self {
        let options = container.options.unwrap_or_default();
        let settings = container.settings.unwrap_or_default();
        Self {
            format: if container.labels.is_empty() { FORMAT_WITHOUT_LABELS } else { FORMAT },
            labels: container.labels.iter().filter_map(|label| Label::parse(label).ok()).collect(),
            strip_whitespace: options.preserve_whitespace == Some(false),
            shard_key_path: Some(options.shard_key_path).filter(|path| !path.is_empty()),
            indexes: options.indexes,
            history_ms: settings.history_ms,
            expire_after_ms: settings.expire_after_ms,
            rules: without_sources(container.rules),
        }
    }

    /// Whether a container is created so without any settings.
    #[must_use]
    pub(crate) fn is_default(&self) -> bool {
        !self.strip_whitespace
            && self.shard_key_path.is_none()
            && self.indexes.is_empty()
            && self.labels.is_empty()
            && self.changeable() == ContainerSettings::default()
            && self.rules == SavedRules::default()
    }

    /// Whether both describe the same container. The order of indexes makes no difference.
    #[must_use]
    pub(crate) fn is_equivalent(&self, other: &Self) -> bool {
        self.strip_whitespace == other.strip_whitespace
            && self.shard_key_path == other.shard_key_path
            && BTreeSet::from_iter(&self.indexes) == BTreeSet::from_iter(&other.indexes)
            && self.changeable() == other.changeable()
            && self.rules.schema_digest == other.rules.schema_digest
            && self.rules.validation_mode == other.rules.validation_mode
            && self.rules.namespaces == other.rules.namespaces
    }

    /// The options that create such a container.
    #[must_use]
    pub(crate) fn options(&self) -> ContainerOptions {
        ContainerOptions {
            shard_key_path: self.shard_key_path.clone().unwrap_or_default(),
            preserve_whitespace: Some(!self.strip_whitespace),
            indexes: self.indexes.clone(),
        }
    }

    /// The settings that are applied after the container is created.
    #[must_use]
    pub(crate) fn changeable(&self) -> ContainerSettings {
        ContainerSettings { history_ms: self.history_ms, expire_after_ms: self.expire_after_ms }
    }

    #[must_use]
    pub(crate) fn text(&self) -> String {
        serde_json::to_string_pretty(self).expect("texts and numbers can be written as JSON") + "\n"
    }

    /// Reads the file. `None`: it does not exist. Error: as [`Self::parse`].
    pub(crate) fn read(file: &Path) -> Result<Option<Self>, String> {
        match fs_err::read(file) {
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(None),
            text => Self::parse(&text.map_err(|error| error.to_string())?, &file.display().to_string()).map(Some),
        }
    }

    /// Error, with the path of the file: it cannot be read, or was written by a newer version of this program.
    pub(crate) fn parse(text: &[u8], path: &str) -> Result<Self, String> {
        let settings: Self = from_json(text).map_err(|why| format!("{path}: {why}"))?;
        if settings.format > FORMAT {
            return Err(format!("{path}: format {} is newer than this binary supports", settings.format));
        }
        Ok(settings)
    }
}
