//! `config show` and `config validate` of both server programs.

use crate::error::ConfigError;
use crate::file::FileConfig;
use crate::sources::{Origin, Row};
use phoenixmldb_state::settings::shown;
use phoenixmldb_types::ClusterMap;
use phoenixmldb_types::intent::{BootstrapIntent, INTENT_FILE};
use serde::de::DeserializeOwned;
use std::io::Write;
use std::path::{Path, PathBuf};

/// What can be asked of the configuration. `F` are the program's flags.
#[derive(clap::Subcommand, Debug)]
pub enum ConfigVerb<F: clap::Args> {
    /// Print the effective configuration for the given flags, environment and configuration file
    Show {
        /// Also print the origin of each value: flag, environment, file, init or join, the cluster, or default
        #[arg(long)]
        origin: bool,
        /// Print the configuration as JSON
        #[arg(long)]
        json: bool,
        /// The flags that the server would be started with
        #[command(flatten)]
        flags: F,
    },
    /// Validate a configuration file
    Validate {
        /// Path of the configuration file
        file: PathBuf,
    },
}

/// Runs a command and writes to stdout. `rows` computes all values with these flags. Errors are the same as at the
/// program's start.
pub fn run<F: clap::Args>(
    verb: &ConfigVerb<F>,
    rows: impl FnOnce(&F) -> Result<(Vec<Row>, Vec<String>), ConfigError>,
) -> Result<(), ConfigError> {
    let text = match verb {
        ConfigVerb::Validate { file } => {
            let config = FileConfig::read(file)?;
            let warnings: String = config.warnings.iter().map(|warning| format!("warning: {warning}\n")).collect();
            let keys = if config.given.len() == 1 { "key" } else { "keys" };
            format!("{}: valid, {} {keys}\n{warnings}", file.display(), config.given.len())
        }
        ConfigVerb::Show { origin, json, flags } => {
            let (rows, notes) = rows(flags)?;
            if *json { as_json(&rows) } else { as_text(&rows, *origin, &notes) }
        }
    };
    // The reader may have closed the pipe.
    drop(std::io::stdout().lock().write_all(text.as_bytes()));
    Ok(())
}

/// Reads a file of the node's folder, if there is one. A damaged file gives a warning, because the other values are
/// still worth showing.
fn read<T: DeserializeOwned>(folder: &Path, name: &str, notes: &mut Vec<String>) -> Option<T> {
    let path = folder.join(name);
    let read = match fs_err::read(&path) {
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => return None,
        read => read.map_err(|error| error.to_string()),
    };
    match read.and_then(|bytes| serde_json::from_slice(&bytes).map_err(|error| error.to_string())) {
        Ok(value) => Some(value),
        Err(why) => {
            notes.push(format!("ignoring {}: {why}", path.display()));
            None
        }
    }
}

/// The value that `init` or `join` recorded for a key.
fn recorded(intent: &BootstrapIntent, key: &str) -> Option<String> {
    let peers = || intent.peers.iter().chain(&intent.bootstrap_peer).cloned().collect::<Vec<_>>().join(",");
    let value = match key {
        "cluster.clusterId" => intent.cluster_id.as_ref().map(ToString::to_string),
        "cluster.peers" => Some(peers()),
        "server.zone" => Some(intent.zone.clone()),
        "sharding.shardCount" => intent.shard_count.map(|count| count.to_string()),
        "sharding.replicationFactor" => intent.replication_factor.map(|copies| copies.to_string()),
        _ => None,
    };
    value.filter(|value| !value.is_empty())
}

/// Adds what the node's folder knows: values that `init` or `join` recorded replace defaults, and settings that the
/// cluster has agreed on replace everything else. `notes` gets warnings for given values that do not count.
pub fn add_recorded(rows: &mut [Row], notes: &mut Vec<String>, folder: &Path) {
    let intent: Option<BootstrapIntent> = read(folder, INTENT_FILE, notes);
    let map: Option<ClusterMap> = read(folder, "map.json", notes);
    let settings = map.iter().flat_map(|map| shown(&map.settings));
    let mut agreed: Vec<(&str, String)> = settings.map(|(setting, value)| (setting.key, value)).collect();
    agreed.extend(map.as_ref().map(|map| ("cluster.clusterId", map.cluster_id.to_string())));
    for row in rows {
        if let Some(intent) = intent.as_ref().filter(|_| row.origin == Origin::Default)
            && let Some(value) = recorded(intent, row.key)
        {
            let verb = if intent.bootstrap_peer.is_some() { "join" } else { "init" };
            (row.value, row.origin) = (value, Origin::Recorded(verb));
        }
        if let Some((key, holds)) = agreed.iter().find(|(key, _)| *key == row.key) {
            if row.value != *holds && row.origin != Origin::Default {
                notes.push(format!("{key} {} ({}) is ignored; the cluster uses {holds}", row.value, row.origin));
            }
            (row.value, row.origin) = (holds.clone(), Origin::Cluster);
        }
    }
}

fn as_text(rows: &[Row], origin: bool, notes: &[String]) -> String {
    let shown = |row: &Row| if row.value.is_empty() { "-".to_owned() } else { row.value.clone() };
    let wide = |of: &dyn Fn(&Row) -> usize| rows.iter().map(of).max().unwrap_or(0);
    let (keys, values) = (wide(&|row| row.key.len()), wide(&|row| shown(row).chars().count()));
    let line = |row: &Row| {
        if origin {
            format!("{:keys$}  {:values$}  {}\n", row.key, shown(row), row.origin)
        } else {
            format!("{:keys$}  {}\n", row.key, shown(row))
        }
    };
    let notes = notes.iter().map(|note| format!("warning: {note}\n"));
    rows.iter().map(line).chain(notes).collect()
}

fn as_json(rows: &[Row]) -> String {
    let row = |row: &Row| serde_json::json!({ "key": row.key, "value": row.value, "origin": row.origin.to_string() });
    let items: Vec<_> = rows.iter().map(row).collect();
    format!("{}\n", serde_json::json!({ "apiVersion": "phoenixmldb.io/v1", "kind": "Configuration", "items": items }))
}
