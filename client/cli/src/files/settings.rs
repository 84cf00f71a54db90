//! The file with the settings of an exported container. `import` creates the container with them.

use crate::files::from_json;
use phoenixmldb_client::v1::ContainerOptions;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::path::Path;

/// Version of the file format.
const FORMAT: u32 = 1;

/// The contents of the file. The fields have the names of `container info --json`.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Settings {
    format: u32,
    strip_whitespace: bool,
    #[serde(default)]
    shard_key_path: Option<String>,
    #[serde(default)]
    indexes: Vec<String>,
}

impl Settings {
    #[must_use]
    pub fn of(options: ContainerOptions) -> Self {
        Self {
            format: FORMAT,
            strip_whitespace: options.preserve_whitespace == Some(false),
            shard_key_path: Some(options.shard_key_path).filter(|path| !path.is_empty()),
            indexes: options.indexes,
        }
    }

    /// Whether a container is created so without any settings.
    #[must_use]
    pub fn is_default(&self) -> bool {
        !self.strip_whitespace && self.shard_key_path.is_none() && self.indexes.is_empty()
    }

    /// Whether both describe the same container. The order of indexes makes no difference.
    #[must_use]
    pub fn is_equivalent(&self, other: &Self) -> bool {
        self.strip_whitespace == other.strip_whitespace
            && self.shard_key_path == other.shard_key_path
            && BTreeSet::from_iter(&self.indexes) == BTreeSet::from_iter(&other.indexes)
    }

    /// The options that create such a container.
    #[must_use]
    pub fn options(&self) -> ContainerOptions {
        ContainerOptions {
            shard_key_path: self.shard_key_path.clone().unwrap_or_default(),
            preserve_whitespace: Some(!self.strip_whitespace),
            indexes: self.indexes.clone(),
        }
    }

    #[must_use]
    pub fn text(&self) -> String {
        serde_json::to_string_pretty(self).expect("texts and numbers can be written as JSON") + "\n"
    }

    /// Reads the file. `None`: it does not exist. Error: as [`Self::parse`].
    pub fn read(file: &Path) -> Result<Option<Self>, String> {
        match fs_err::read(file) {
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(None),
            text => Self::parse(&text.map_err(|error| error.to_string())?, &file.display().to_string()).map(Some),
        }
    }

    /// Error, with the path of the file: it cannot be read, or was written by a newer version of this program.
    pub fn parse(text: &[u8], path: &str) -> Result<Self, String> {
        let settings: Self = from_json(text).map_err(|why| format!("{path}: {why}"))?;
        if settings.format > FORMAT {
            return Err(format!("{path}: format {} is newer than this binary supports", settings.format));
        }
        Ok(settings)
    }
}
