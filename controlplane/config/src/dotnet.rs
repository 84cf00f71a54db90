//! The parts of the configuration that come from PhoenixmlDb for .NET: the sections `storage`, `logging`, `query` and
//! `indexing`, and the LMDB environment variables.
//!
//! A file of that product must start a node, so an unknown key or an invalid value causes a warning rather than an error.

use crate::error::ConfigError;
use crate::file::FileConfig;
use crate::log::{LogFormat, log_level};
use crate::section::Section;
use phoenixmldb_types::intent::INTENT_FILE;
use phoenixmldb_types::limits::REQUEST_DEADLINE_MS_MAX;
use phoenixmldb_types::units;
use serde_json::Value;
use std::path::{Path, PathBuf};
use std::time::Duration;

const LMDB_VARIABLES: [&str; 2] = ["PHOENIXMLDB_MAP_SIZE", "PHOENIXMLDB_MAX_READERS"];

/// Warnings for the LMDB environment variables that are set.
pub(crate) fn variable_warnings() -> impl Iterator<Item = String> {
    // Docker Compose passes an unset variable as an empty string.
    let is_set = |name: &&str| std::env::var_os(name).is_some_and(|value| !value.is_empty());
    LMDB_VARIABLES.into_iter().filter(is_set).map(|name| format!("{name} has no effect"))
}

/// Chooses between `storage.path` and the default data directory. A node that already lives in the default directory stays
/// there instead of starting empty.
pub(crate) fn data_directory(storage_path: &Path, default: PathBuf, warnings: &mut Vec<String>) -> PathBuf {
    let has_node = |directory: &Path| directory.join("node.json").exists();
    let is_prepared = |directory: &Path| has_node(directory) || directory.join(INTENT_FILE).exists();
    if has_node(storage_path) || !is_prepared(&default) || (is_prepared(storage_path) && !has_node(&default)) {
        return storage_path.to_owned();
    }
    warnings.push(format!(
        "storage.path {0} is ignored because this node's data is in {1}; stop the node and move the data to {0}",
        storage_path.display(),
        default.display()
    ));
    default
}

fn path(text: &str) -> Result<PathBuf, String> {
    if text.is_empty() { Err("the path is empty".to_owned()) } else { Ok(PathBuf::from(text)) }
}

fn query_timeout(text: &str) -> Result<Duration, String> {
    let timeout = units::duration(text)?;
    if timeout.is_zero() {
        return Err("the duration must be greater than 0".to_owned());
    }
    Ok(timeout.min(Duration::from_millis(REQUEST_DEADLINE_MS_MAX)))
}

/// Every commit is synced before it is acknowledged, which is what `normal` asks for.
fn sync_mode(text: &str) -> Result<(), String> {
    if text.eq_ignore_ascii_case("normal") { Ok(()) } else { Err("every commit is synced to disk".to_owned()) }
}

impl FileConfig {
    /// Reads the four sections. Call it after `server`, whose keys take precedence.
    pub(crate) fn read_dotnet_sections(&mut self, root: &mut Section<'_>) {
        self.read_leniently(root, "storage", |config, section| {
            config.storage_path = config.valid(section.text("path", path));
            config.valid(section.text("syncMode", sync_mode));
        });
        self.read_leniently(root, "logging", |config, section| {
            config.log_level = config.valid(section.text("level", log_level));
            config.log_format = config.valid(section.text("format", LogFormat::parse));
            config.log_file = config.valid(section.text("file", path));
        });
        self.read_leniently(root, "query", |config, section| {
            let positive = |value: &Value| value.as_u64().filter(|items| *items > 0);
            config.query_timeout = config.valid(section.text("defaultTimeout", query_timeout));
            config.query_max_results = config.valid(section.get("maxResults", "a positive integer", positive));
        });
        self.read_leniently(root, "indexing", |config, section| {
            let auto_index = config.valid(section.get("autoIndex", "true or false", Value::as_bool));
            config.auto_index = config.auto_index.or(auto_index);
        });
        if self.storage_path.is_some() && self.data.is_some() && self.storage_path != self.data {
            self.warnings.push("storage.path has no effect: server.data takes precedence".to_owned());
        }
    }

    fn read_leniently(
        &mut self,
        root: &mut Section<'_>,
        name: &'static str,
        read: impl FnOnce(&mut Self, &mut Section<'_>),
    ) {
        let Some(value) = root.key(name).1 else { return };
        let Some(mut section) = self.valid(Section::new(name, value).map(Some)) else { return };
        read(self, &mut section);
        for key in section.object.keys() {
            if section.knows(key) {
                self.given.insert(format!("{name}.{key}"));
            } else {
                self.warnings.push(format!("{name}.{key} has no effect"));
            }
        }
    }

    /// Returns the value, or records a warning if it is invalid.
    fn valid<T>(&mut self, read: Result<Option<T>, ConfigError>) -> Option<T> {
        read.unwrap_or_else(|error| {
            self.warnings.push(format!("{} has no effect: {}", error.what, error.rule));
            None
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_options_without_a_counterpart_are_ignored() {
        let file = r#"{
            "storage": {"path": "/srv/db", "mapSize": "10GB", "maxReaders": 126, "syncMode": "normal"},
            "logging": {"level": "Warning", "file": "logs/db.log"},
            "query": {"defaultTimeout": "2m", "maxResults": 7},
            "indexing": {"autoIndex": false}
        }"#;
        let config = FileConfig::parse(file, "f").unwrap();
        assert_eq!(config.storage_path, Some("/srv/db".into()));
        assert_eq!((config.log_level.as_deref(), config.log_file), (Some("warn"), Some("logs/db.log".into())));
        assert_eq!((config.query_timeout, config.query_max_results), (Some(Duration::from_secs(120)), Some(7)));
        assert_eq!(config.auto_index, Some(false));
        assert_eq!(config.warnings, ["storage.mapSize has no effect", "storage.maxReaders has no effect"]);
    }

    #[test]
    fn invalid_values_cause_a_warning_and_keep_the_default() {
        let file = r#"{"storage": {"syncMode": "nosync"}, "logging": 3, "query": {"maxResults": 0}}"#;
        let config = FileConfig::parse(file, "f").unwrap();
        assert_eq!(config.query_max_results, None);
        let expected = [
            "storage.syncMode has no effect: every commit is synced to disk",
            "logging has no effect: must be an object",
            "query.maxResults has no effect: 0 is not a positive integer",
        ];
        assert_eq!(config.warnings, expected);
    }

    #[test]
    fn an_existing_node_keeps_its_data_directory() {
        let default = tempfile::tempdir().unwrap();
        let configured = tempfile::tempdir().unwrap();
        let mut warnings = Vec::new();
        let mut chosen = || data_directory(configured.path(), default.path().to_owned(), &mut warnings);
        assert_eq!(chosen(), configured.path());
        std::fs::write(default.path().join("node.json"), "{}").unwrap();
        assert_eq!(chosen(), default.path());
        std::fs::write(configured.path().join("node.json"), "{}").unwrap();
        assert_eq!(chosen(), configured.path());
        assert_eq!(warnings.len(), 1, "{warnings:?}");
    }
}
