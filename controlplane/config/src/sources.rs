//! Where each value of the configuration comes from: a flag, the environment, the file, the node's folder, the cluster,
//! or a default.

use crate::file::FileConfig;
use crate::flags::NodeFlags;
use clap::ArgMatches;
use clap::parser::ValueSource;
use phoenixmldb_state::settings::{Read, SETTINGS, Setting, shown};
use phoenixmldb_types::Settings;
use std::fmt;

#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Origin {
    Flag(String),
    Env(String),
    File(String),
    /// `init` or `join`, which record values in the node's folder.
    Recorded(&'static str),
    /// The settings that the cluster has agreed on.
    Cluster,
    Default,
}

impl fmt::Display for Origin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Flag(name) => write!(f, "flag {name}"),
            Self::Env(name) => write!(f, "env {name}"),
            Self::File(name) => write!(f, "file {name}"),
            Self::Recorded(verb) => f.write_str(verb),
            Self::Cluster => f.write_str("cluster"),
            Self::Default => f.write_str("default"),
        }
    }
}

/// A setting of the cluster that was given explicitly to this node. If the cluster has another value, that one counts.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Given {
    /// The key in the file.
    pub key: &'static str,
    /// As it is written in the file.
    pub value: String,
    pub origin: Origin,
}

impl Given {
    /// Warnings for the settings that are ignored, because the cluster has other values.
    #[must_use]
    pub fn ignored(given: &[Self], cluster: &Settings) -> Vec<String> {
        let known = shown(cluster);
        let value = |key: &str| known.iter().find(|(setting, _)| setting.key == key).map(|(_, value)| value.as_str());
        let differs = given.iter().filter_map(|given| {
            let holds = value(given.key).filter(|holds| *holds != given.value)?;
            Some(format!("{} {} ({}) is ignored; the cluster uses {holds}", given.key, given.value, given.origin))
        });
        differs.collect()
    }
}

/// A value and where it comes from.
#[derive(Clone)]
pub struct Row {
    /// The key in the file.
    pub key: &'static str,
    /// As it is written in the file; empty if there is none.
    pub value: String,
    pub origin: Origin,
}

/// Knows where each value comes from.
pub struct Sources<'a> {
    matches: &'a ArgMatches,
    file: &'a FileConfig,
    file_name: String,
}

impl<'a> Sources<'a> {
    /// `matches` is the command line that `flags` were read from, and `file` the file that they name.
    #[must_use]
    pub fn new(matches: &'a ArgMatches, file: &'a FileConfig, flags: &NodeFlags) -> Self {
        let file_name = flags.config.as_ref().map(|path| path.display().to_string()).unwrap_or_default();
        Self { matches, file, file_name }
    }

    fn source(&self, flag: &str) -> Option<ValueSource> {
        let is_known = self.matches.ids().any(|id| id.as_str() == flag);
        is_known.then(|| self.matches.value_source(flag)).flatten()
    }

    /// Where the value of a key comes from. `flag` is the name of its flag, with `-` or `_` between the words.
    #[must_use]
    pub fn of(&self, flag: &str, key: &str) -> Origin {
        match self.source(flag) {
            Some(ValueSource::CommandLine) => return Origin::Flag(format!("--{}", flag.replace('_', "-"))),
            Some(ValueSource::EnvVariable) => {
                return Origin::Env(format!("PHOENIXMLDB_{}", flag.replace('-', "_").to_uppercase()));
            }
            _ if flag == "bind" && self.source("host").is_some() => return self.of("host", key),
            _ => {}
        }
        let is_preset = |read: &Read| matches!(read, Read::Preset { of, .. } if of.contains(&key));
        let preset = SETTINGS.iter().find(|setting| is_preset(&setting.read));
        match preset {
            // The flag of a preset wins over the file.
            Some(preset) if self.source(preset.flag).is_some() => self.of(preset.flag, preset.key),
            _ if self.is_in_file(key) => Origin::File(self.file_name.clone()),
            Some(preset) => self.of(preset.flag, preset.key),
            None => Origin::Default,
        }
    }

    fn is_in_file(&self, key: &str) -> bool {
        let other_key = match key {
            "server.data" => "storage.path",
            "server.autoIndex" => "indexing.autoIndex",
            "server.requireAuth" => "server.secureWith",
            _ => key,
        };
        self.file.given.contains(key) || self.file.given.contains(other_key)
    }

    /// The settings of the cluster that were given explicitly.
    #[must_use]
    pub fn given(&self, settings: &Settings) -> Vec<Given> {
        let given = self.settings(settings).map(|Row { key, value, origin }| Given { key, value, origin });
        given.filter(|given| given.origin != Origin::Default).collect()
    }

    fn settings(&self, settings: &Settings) -> impl Iterator<Item = Row> {
        let row = |(setting, value): (&Setting, String)| {
            let (key, origin) = (setting.key, self.of(setting.flag, setting.key));
            Row { key, value, origin }
        };
        shown(settings).into_iter().map(row)
    }

    /// All values: those of this program, each with its key and its flag, and then the settings of the cluster.
    pub fn rows(
        &self,
        values: impl IntoIterator<Item = (&'static str, &'static str, String)>,
        settings: &Settings,
    ) -> Vec<Row> {
        let rows = values.into_iter().map(|(key, flag, value)| Row { key, value, origin: self.of(flag, key) });
        rows.chain(self.settings(settings)).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::{CommandFactory, FromArgMatches, Parser};

    #[derive(Parser)]
    struct Program {
        #[command(flatten)]
        flags: NodeFlags,
    }

    #[test]
    fn a_setting_wins_over_the_profile() {
        let matches =
            Program::command().get_matches_from(["p", "--raft-profile", "wan", "--heartbeat-interval", "400"]);
        let flags = Program::from_arg_matches(&matches).unwrap().flags;
        let file = FileConfig::parse(r#"{"raft":{"electionTimeout":"300ms"}}"#, "c.json").unwrap();
        let settings = flags.settings(&file, &mut Vec::new()).unwrap();
        let timeouts = (settings.election_timeout_min_ms, settings.election_timeout_max_ms, settings.heartbeat_ms);
        assert_eq!(timeouts, (1_000, 2_000, 400));
        let sources = Sources { matches: &matches, file: &file, file_name: "c.json".into() };
        assert_eq!(sources.of("election-timeout", "raft.electionTimeout").to_string(), "flag --raft-profile");
        assert_eq!(sources.of("heartbeat-interval", "raft.heartbeatInterval").to_string(), "flag --heartbeat-interval");
    }

    #[test]
    fn flags_win_over_the_file_and_say_so() {
        let matches = Program::command().get_matches_from(["p", "--shards", "8", "--rebalance-threshold", "0.25"]);
        let flags = Program::from_arg_matches(&matches).unwrap().flags;
        let text = r#"{"sharding":{"shardCount":4,"replicationFactor":2}}"#;
        let file = FileConfig::parse(text, "c.json").unwrap();
        let mut notes = Vec::new();
        let settings = flags.settings(&file, &mut notes).unwrap();
        assert_eq!((settings.shard_count, settings.replication_factor), (8, 2));
        assert_eq!(notes, ["replicationFactor 2 is even: it tolerates no more failures than 1"]);
        let sources = Sources { matches: &matches, file: &file, file_name: "c.json".into() };
        assert_eq!(sources.of("shards", "sharding.shardCount").to_string(), "flag --shards");
        assert_eq!(sources.of("replicas", "sharding.replicationFactor").to_string(), "file c.json");
        assert_eq!(sources.of("zone", "server.zone"), Origin::Default);
        let given = sources.given(&settings);
        assert_eq!(given.iter().map(|g| g.key).collect::<Vec<_>>().len(), 3);
        let cluster = Settings { replication_factor: 2, rebalance_threshold: 0.25, ..Settings::default() };
        assert_eq!(
            Given::ignored(&given, &cluster),
            ["sharding.shardCount 8 (flag --shards) is ignored; the cluster uses 16"]
        );
    }
}
