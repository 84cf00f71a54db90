//! The JSON file of a node's configuration.
//!
//! `raft` and `sharding` may also stand inside `cluster`, and peers may be plain addresses. An unknown key is an error,
//! so that a typing error never passes for a default. The sections of the original product are in `dotnet.rs`.

use crate::addresses::{address, read_peers};
use crate::callers::{CallerRules, switch};
use crate::error::{ConfigError, wrong};
use crate::http::HttpRules;
use crate::json;
use crate::log::LogFormat;
use crate::proxies::drain_delay;
use crate::resources::Resources;
use crate::section::{Section, both, is_off, port, small};
use crate::settings::check_settings;
use crate::tls::TlsConfig;
use crate::tls_names::tls_names;
use crate::users::GivenAccess;
use clap::ValueEnum;
use phoenixmldb_state::settings::{Read, in_section};
use phoenixmldb_types::limits::TRANSACTION_BYTES_MAX;
use phoenixmldb_types::{ClusterId, NodeName, Settings, units};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::time::Duration;

/// The content of the file. `None`: the file does not have the key.
#[derive(Clone, PartialEq, Debug, Default)]
pub struct FileConfig {
    pub enabled: Option<bool>,
    pub node_id: Option<NodeName>,
    pub cluster_id: Option<ClusterId>,
    pub peers: Vec<String>,
    /// The ids of `cluster.peers`, by address, where the file names them.
    pub peer_ids: BTreeMap<String, NodeName>,
    pub controllers: Vec<String>,
    pub data: Option<PathBuf>,
    /// `storage.path`, which applies if `data` is not set.
    pub storage_path: Option<PathBuf>,
    pub port: Option<u16>,
    pub raft_port: Option<u16>,
    pub roles: Vec<NodeRole>,
    pub bind: Option<String>,
    pub raft_bind: Option<String>,
    pub advertise: Option<String>,
    pub advertise_raft: Option<String>,
    pub zone: Option<String>,
    pub tls: TlsConfig,
    pub tls_names: Vec<String>,
    pub join_token_file: Option<PathBuf>,
    pub callers: CallerRules,
    /// Users and roles for a cluster that has no users. `None`: the file does not ask for logins.
    pub access: Option<GivenAccess>,
    pub txn_max_bytes: Option<u64>,
    /// 0: no query is logged as slow.
    pub slow_query_ms: Option<u64>,
    pub auto_index: Option<bool>,
    pub resources: Resources,
    pub backup_destinations: Vec<String>,
    pub read_lease: Option<bool>,
    pub shutdown_timeout: Option<Duration>,
    pub drain_delay: Option<Duration>,
    pub log_format: Option<LogFormat>,
    pub log_level: Option<String>,
    pub log_file: Option<PathBuf>,
    pub query_timeout: Option<Duration>,
    pub query_max_results: Option<u64>,
    /// The `raft` and `sharding` sections over the defaults.
    pub settings: Settings,
    /// What is allowed and may surprise.
    pub warnings: Vec<String>,
    /// All keys of the file, as `raft.electionTimeout`.
    pub given: BTreeSet<String>,
}

/// What a node of a cluster does.
#[derive(Clone, Copy, PartialEq, Eq, Debug, clap::ValueEnum)]
pub enum NodeRole {
    /// Can be a voter in the control group.
    Controller,
    /// Stores shard replicas.
    Data,
}

impl FileConfig {
    /// Reads a file. Errors name the file with line and column, or with the path of the key.
    pub fn read(path: &Path) -> Result<Self, ConfigError> {
        let bytes = fs_err::read(path).map_err(|error| wrong("--config", error))?;
        let name = path.display().to_string();
        let (text, encoding, is_malformed) = encoding_rs::UTF_8.decode(&bytes);
        if is_malformed {
            return Err(wrong(name, format!("the file is not valid {}; save it as UTF-8", encoding.name())));
        }
        Self::parse(&text, &name)
    }

    /// Reads the text of the file `name`.
    pub fn parse(text: &str, name: &str) -> Result<Self, ConfigError> {
        let value = json::parse(text, name)?;
        Self::from_value(&value).map_err(|error| wrong(format!("{name}: {}", error.what), error.rule))
    }

    fn from_value(value: &Value) -> Result<Self, ConfigError> {
        let mut config = Self::default();
        let mut root = Section::new("", value)?;
        let (raft, sharding) = (root.key("raft").1, root.key("sharding").1);
        let (mut inner_raft, mut inner_sharding) = (None, None);
        let (path, cluster) = root.key("cluster");
        if let Some(cluster) = cluster {
            let mut section = Section::new(&path, cluster)?;
            config.enabled = section.get("enabled", "true or false", Value::as_bool)?;
            config.node_id = section.text("nodeId", |text| NodeName::parse(text).map_err(|error| error.to_string()))?;
            config.cluster_id =
                section.text("clusterId", |text| ClusterId::parse(text).map_err(|error| error.to_string()))?;
            let (path, peers) = section.key("peers");
            if let Some(peers) = peers {
                (config.peers, config.peer_ids) = read_peers(&path, peers, config.node_id.as_ref())?;
            }
            let (path, controllers) = section.key("controllers");
            if let Some(controllers) = controllers {
                config.controllers = read_peers(&path, controllers, None)?.0;
            }
            let (path, roles) = section.key("roles");
            if let Some(roles) = roles {
                config.roles = read_roles(&path, roles)?;
            }
            (inner_raft, inner_sharding) = (section.key("raft").1, section.key("sharding").1);
            config.finish(section)?;
        }
        if let Some((path, raft)) = both("raft", raft, inner_raft)? {
            let mut section = Section::new(&path, &raft)?;
            config.read_settings("raft", &mut section)?;
            config.finish(section)?;
        }
        if let Some((path, sharding)) = both("sharding", sharding, inner_sharding)? {
            config.read_sharding(Section::new(&path, &sharding)?)?;
        }
        let (mut authentication, (path, server)) = (None, root.key("server"));
        if let Some(server) = server {
            let mut section = Section::new(&path, server)?;
            config.data = section.text("data", |text| Ok(PathBuf::from(text)))?;
            config.port = port("server.port", section.number("port")?)?;
            config.raft_port = port("server.raftPort", section.number("raftPort")?)?;
            config.bind = section.text("bind", |text| Ok(text.to_owned()))?;
            if let Some(host) = section.text("host", |text| Ok(text.to_owned()))? {
                if config.bind.as_ref().is_some_and(|bind| *bind != host) {
                    return Err(wrong("server.host", "conflicts with server.bind; set only one of them"));
                }
                config.bind = Some(host);
                config.given.insert("server.bind".to_owned());
            }
            config.raft_bind = section.text("raftBind", |text| Ok(text.to_owned()))?;
            config.shutdown_timeout = section.text("shutdownTimeout", units::duration)?;
            config.drain_delay = section.text("drainDelay", drain_delay)?;
            config.advertise = section.text("advertise", address)?;
            config.advertise_raft = section.text("advertiseRaft", address)?;
            config.zone = section.text("zone", |text| Ok(text.to_owned()))?;
            config.slow_query_ms = section.text("slowQuery", slow_query_ms)?;
            config.auto_index = section.get("autoIndex", "true or false", Value::as_bool)?;
            let names = section.strings("tlsNames")?;
            config.tls_names = tls_names(&names).map_err(|rule| wrong("server.tlsNames", rule))?;
            config.join_token_file = section.text("joinTokenFile", |text| Ok(PathBuf::from(text)))?;
            config.callers.read_server(&mut section)?;
            config.ignore(&mut section, &["connectionTimeout"]);
            config.read_tls(&mut section)?;
            authentication = config.asked(&mut section, "authentication");
            config.finish(section)?;
        }
        let (path, txn) = root.key("txn");
        if let Some(txn) = txn {
            let mut section = Section::new(&path, txn)?;
            config.txn_max_bytes = section.text("maxBytes", txn_max_bytes)?;
            config.finish(section)?;
        }
        let (path, resources) = root.key("resources");
        if let Some(resources) = resources {
            let mut section = Section::new(&path, resources)?;
            config.resources = Resources::read(&mut section)?;
            config.finish(section)?;
        }
        let (path, backup) = root.key("backup");
        if let Some(backup) = backup {
            let mut section = Section::new(&path, backup)?;
            config.backup_destinations = section.strings("destinations")?;
            config.finish(section)?;
        }
        let (path, reads) = root.key("reads");
        if let Some(reads) = reads {
            let mut section = Section::new(&path, reads)?;
            config.read_lease = section.get("lease", "true or false", Value::as_bool)?;
            config.finish(section)?;
        }
        let (path, audit) = root.key("audit");
        if let Some(audit) = audit {
            let mut section = Section::new(&path, audit)?;
            config.callers.read_audit(&mut section)?;
            config.finish(section)?;
        }
        let (path, http) = root.key("http");
        if let Some(http) = http {
            let mut section = Section::new(&path, http)?;
            config.callers.http = HttpRules::read(&mut section)?;
            config.finish(section)?;
        }
        config.read_dotnet_sections(&mut root);
        config.read_tls(&mut root)?;
        authentication = config.asked(&mut root, "authentication").or(authentication);
        let is_open = root.object.get("authentication").is_some_and(is_off);
        match authentication {
            Some((path, asked)) => {
                let authorization = config.asked(&mut root, "authorization");
                let authorization = authorization.as_ref().map(|(path, asked)| (path.as_str(), *asked));
                config.access = Some(GivenAccess::read((&path, asked), authorization, &mut config.warnings)?);
                // The clients of such a file cannot encrypt, and would all be shut out.
                if config.tls.certificate.is_none() && !config.given.contains("server.allowPlainPasswords") {
                    config.callers.allow_plain_passwords = true;
                    config.given.insert("server.allowPlainPasswords".to_owned());
                }
            }
            // Rules for users have no effect in a file that switches authentication off.
            None if is_open => config.ignore(&mut root, &["authorization"]),
            None => {
                if let Some((path, _)) = config.asked(&mut root, "authorization") {
                    return Err(wrong(
                        path,
                        "requires an authentication section with users; add one, or set enabled to false",
                    ));
                }
            }
        }
        root.finish()?;
        check_settings(&config.settings)?;
        Ok(config)
    }

    /// Warns of keys that only the original product has.
    fn ignore(&mut self, section: &mut Section<'_>, keys: &[&'static str]) {
        let there = keys.iter().copied().map(|key| section.key(key)).filter(|(_, value)| value.is_some());
        self.warnings.extend(there.map(|(path, _)| format!("{path} has no effect")));
    }

    /// A part of a section, unless it is switched off.
    fn asked<'a>(&mut self, section: &mut Section<'a>, key: &'static str) -> Option<(String, &'a Value)> {
        let (path, asked) = section.key(key);
        match asked {
            Some(asked) if !is_off(asked) => Some((path, asked)),
            Some(_) => {
                self.warnings.push(format!("{path} has no effect"));
                None
            }
            None => None,
        }
    }

    /// Reads the section `tls`, which may stand in `server` or outside of it.
    fn read_tls(&mut self, section: &mut Section<'_>) -> Result<(), ConfigError> {
        let (path, asked) = section.key("tls");
        let Some(asked) = asked.filter(|asked| !is_off(asked)) else {
            self.ignore(section, &["tls"]);
            return Ok(());
        };
        let mut tls = Section::new(&path, asked)?;
        tls.get("enabled", "true or false", Value::as_bool)?;
        let read = TlsConfig {
            certificate: tls.text("certificate", |text| Ok(PathBuf::from(text)))?,
            key: tls.text("key", |text| Ok(PathBuf::from(text)))?,
            is_required: switch(&mut tls, "required")?,
            join_token: None,
            names: Vec::new(),
        };
        self.callers.require_client_cert |= switch(&mut tls, "clientCertificates")?;
        if read.certificate.is_none() || read.key.is_none() {
            return Err(wrong(path, "requires certificate and key, each the path of a file"));
        }
        if self.tls != TlsConfig::default() && self.tls != read {
            return Err(wrong(path, "conflicts with server.tls; set only one of them"));
        }
        self.tls = read;
        self.given
            .extend(asked.as_object().into_iter().flat_map(|keys| keys.keys()).map(|key| format!("server.tls.{key}")));
        tls.finish()
    }

    /// Ends a section: remembers its keys, and refuses unknown ones.
    fn finish(&mut self, section: Section<'_>) -> Result<(), ConfigError> {
        // A section inside `cluster` counts as the one of the same name outside.
        let outside = section.path.strip_prefix("cluster.").unwrap_or(&section.path);
        self.given.extend(section.object.keys().map(|key| format!("{outside}.{key}")));
        section.finish()
    }

    /// Reads the settings of a section into [`SETTINGS`](phoenixmldb_state::settings::SETTINGS).
    fn read_settings(&mut self, name: &str, section: &mut Section<'_>) -> Result<(), ConfigError> {
        let settings = &mut self.settings;
        for (key, setting) in in_section(name) {
            match setting.read {
                Read::U32(set) => {
                    if let Some(number) = small(setting.key, section.number(key)?)? {
                        set(settings, number);
                    }
                }
                Read::U64(set) => {
                    if let Some(number) = section.number(key)? {
                        set(settings, number);
                    }
                }
                Read::Text(_) | Read::Preset { .. } => {
                    section.text(key, |text| setting.set(settings, text))?;
                }
            }
        }
        Ok(())
    }

    fn read_sharding(&mut self, mut section: Section<'_>) -> Result<(), ConfigError> {
        let enabled = section.get("enabled", "true or false", Value::as_bool)?;
        self.read_settings("sharding", &mut section)?;
        if enabled == Some(false) {
            if section.object.contains_key("shardCount") && self.settings.shard_count != 1 {
                self.warnings
                    .push("sharding.enabled is false: shardCount is ignored and the cluster has one shard".to_owned());
            }
            self.settings.shard_count = 1;
            self.settings.max_shard_bytes = 0;
            self.given.insert("sharding.shardCount".to_owned());
        }
        self.finish(section)
    }
}

/// Reads how many bytes one transaction may change.
pub fn txn_max_bytes(text: &str) -> Result<u64, String> {
    let bytes = units::size_bytes(text).ok().filter(|bytes| (1..=TRANSACTION_BYTES_MAX).contains(bytes));
    bytes.ok_or_else(|| format!("{text:?} is not a size between 1 and {TRANSACTION_BYTES_MAX} bytes"))
}

/// Reads the time from which a query is logged as slow, in milliseconds; `off` is 0.
pub fn slow_query_ms(text: &str) -> Result<u64, String> {
    if text.trim().eq_ignore_ascii_case("off") { Ok(0) } else { units::duration_ms(text) }
}

/// Reads roles: a list, or a text with commas.
fn read_roles(path: &str, value: &Value) -> Result<Vec<NodeRole>, ConfigError> {
    let words: Vec<&str> = match value {
        Value::String(text) => text.split(',').map(str::trim).collect(),
        Value::Array(list) => list.iter().map(|word| word.as_str().unwrap_or_default()).collect(),
        _ => Vec::new(),
    };
    let roles: Result<Vec<NodeRole>, String> = words.into_iter().map(|word| NodeRole::from_str(word, false)).collect();
    match roles {
        Ok(roles) if !roles.is_empty() => Ok(roles),
        _ => Err(wrong(path, format!("{value} is not a list of roles (controller, data)"))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The file of docs/reference/configuration.md.
    const PAGE: &str = r#"{
    "cluster": {
        "enabled": true,
        "nodeId": "node1",
        "clusterId": "my-cluster",
        "peers": [
            {"id": "node2", "address": "10.0.0.2:5433"},
            {"id": "node3", "address": "10.0.0.3:5433"}
        ]
    },
    "raft": {
        "electionTimeout": "150-300ms",
        "heartbeatInterval": "50ms",
        "snapshotThreshold": 10000,
        "maxLogEntries": 100000
    },
    "sharding": {
        "enabled": true,
        "shardCount": 16,
        "replicationFactor": 3
    }
}"#;

    #[test]
    fn the_documented_file_is_read() {
        let config = FileConfig::parse(PAGE, "cluster.json").unwrap();
        assert_eq!(config.enabled, Some(true));
        assert_eq!(config.node_id.unwrap().as_str(), "node1");
        assert_eq!(config.cluster_id.unwrap().as_str(), "my-cluster");
        assert_eq!(config.peers, ["10.0.0.2:5433", "10.0.0.3:5433"]);
        assert_eq!(config.peer_ids["10.0.0.2:5433"].as_str(), "node2");
        assert_eq!(config.settings, Settings::default());
        assert!(config.warnings.is_empty() && config.given.contains("raft.maxLogEntries"));
    }

    #[test]
    fn sections_inside_cluster_must_not_contradict() {
        let inner = r#"{"cluster":{"raft":{"heartbeatInterval":20},"peers":["node2"]}}"#;
        let config = FileConfig::parse(inner, "f").unwrap();
        assert_eq!((config.settings.heartbeat_ms, config.peers), (20, vec!["node2:5433".to_owned()]));
        let both = r#"{"raft":{"heartbeatInterval":10},"cluster":{"raft":{"heartbeatInterval":20}}}"#;
        assert_eq!(FileConfig::parse(both, "f").unwrap_err().what, "f: cluster.raft.heartbeatInterval");
        let apart =
            r#"{"raft":{"heartbeatInterval":20},"cluster":{"raft":{"heartbeatInterval":20,"maxLogEntries":20000}}}"#;
        let settings = FileConfig::parse(apart, "f").unwrap().settings;
        assert_eq!((settings.heartbeat_ms, settings.max_log_entries), (20, 20_000));
    }

    #[test]
    fn errors_name_the_path_and_the_rule() {
        for (text, what, rule) in [
            ("{", ":1:1", "unterminated object"),
            ("// é", ":1:5", "expected a JSON object"),
            (r#"{"cluster":{"peers":[{"id":"a","id":"b"}]}}"#, ":1:32", "duplicate key"),
            ("{\n  \"raft\": {},\n}", ":2:13", "trailing comma"),
            ("{\"raft\":{\"maxLogEntries\":1,\n \"maxLogEntries\":2}}", ":2:2", "duplicate key \"maxLogEntries\""),
            (r#"{"cluster":{"enabled":1}}"#, ": cluster.enabled", "1 is not true or false"),
            (r#"{"cluster":{"enabled":"yes"}}"#, "cluster.enabled", "true or false"),
            (r#"{"cluster":{"nodeID":"a"}}"#, "cluster.nodeID", "did you mean \"nodeId\""),
            (r#"{"raft":{"electiontimeout":"1ms"}}"#, "raft.electiontimeout", "did you mean \"electionTimeout\""),
            (r#"{"raft":{"electionTimeout":"300-150ms"}}"#, "raft.electionTimeout", "larger than the first"),
            (r#"{"raft":{"electionTimeout":"60-90ms"}}"#, "raft.electionTimeout", "twice the heartbeat"),
            (r#"{"raft":{"heartbeatInterval":"0ms"}}"#, "raft.heartbeatInterval", "greater than 0"),
            (r#"{"raft":{"snapshotThreshold":-1}}"#, "raft.snapshotThreshold", "non-negative integer"),
            (r#"{"raft":{"maxLogEntries":5}}"#, "raft.maxLogEntries", "less than snapshotThreshold"),
            (r#"{"sharding":{"shardCount":0}}"#, "sharding.shardCount", "between 1 and"),
            (r#"{"sharding":{"shardCount":5000}}"#, "sharding.shardCount", "between 1 and"),
            (r#"{"sharding":{"replicationFactor":8}}"#, "sharding.replicationFactor", "between 1 and 7"),
            (r#"{"sharding":{"rebalanceThreshold":"110%"}}"#, "sharding.rebalanceThreshold", "at most 100%"),
            (r#"{"sharding":{"rebalanceThreshold":"0%"}}"#, "sharding.rebalanceThreshold", "greater than 0%"),
            (r#"{"cluster":{"peers":["node2:99999"]}}"#, "cluster.peers", "1 to 65535"),
            (r#"{"cluster":{"roles":["data","king"]}}"#, "cluster.roles", "a list of roles (controller, data)"),
            (r#"{"server":{"advertise":"::1"}}"#, "server.advertise", "needs brackets"),
            (r#"{"server":{"tlsNames":"db"}}"#, "server.tlsNames", "a list of strings"),
            (r#"{"server":{"tlsNames":["db:5432"]}}"#, "server.tlsNames", "without a port"),
            (r#"{"server":{"trustedProxies":["lb"]}}"#, "server.trustedProxies", "not an IP address"),
            (r#"{"server":{"drainDelay":"1h"}}"#, "server.drainDelay", "at most 10 minutes"),
            (r#"{"resources":{"cores":0}}"#, "resources.cores", "from 1 to 1024"),
            (r#"{"resources":{"builders":-1}}"#, "resources.builders", "from 1 to 1024"),
            (r#"{"resources":{"blockCache":512}}"#, "resources.blockCache", "at least 1MiB"),
            (r#"{"raft":{"profile":"moon"}}"#, "raft.profile", "\"moon\" is not lan or wan"),
            (r#"{"server":{"bind":"::1","host":"::"}}"#, "server.host", "set only one of them"),
            (
                r#"{"cluster":{"peers":[{"id":"a","address":"x"},{"id":"a","address":"y"}]}}"#,
                "cluster.peers[1]",
                "used twice",
            ),
        ] {
            let error = FileConfig::parse(text, "f").unwrap_err();
            assert!(error.what.starts_with("f") && error.what.contains(what), "{text}: {error}");
            assert!(error.rule.contains(rule), "{text}: {error}");
        }
    }

    #[test]
    fn what_only_the_original_product_has_gives_a_warning() {
        let file = r#"{
            "server": {"host": "0.0.0.0", "port": 6000, "maxConnections": 9, "tls": {"enabled": false}},
            "storage": {"mapSize": "1GB"}, "query": {"maxResults": 7}, "logging": {"level": "Debug"}
        }"#;
        let config = FileConfig::parse(file, "f").unwrap();
        assert_eq!((config.bind.as_deref(), config.port), (Some("0.0.0.0"), Some(6000)));
        assert_eq!(config.callers.max_connections, Some(9));
        let left_alone = ["server.tls", "storage.mapSize"];
        assert_eq!(config.warnings, left_alone.map(|key| format!("{key} has no effect")));
    }

    #[test]
    fn the_certificate_of_the_client_port_may_stand_in_two_places() {
        let pair = r#"{"enabled":true,"certificate":"c.pem","key":"k.pem","required":true}"#;
        for file in [format!(r#"{{"server":{{"tls":{pair}}}}}"#), format!(r#"{{"tls":{pair}}}"#)] {
            let config = FileConfig::parse(&file, "f").unwrap();
            let files = (Some("c.pem".into()), Some("k.pem".into()));
            assert_eq!((config.tls.certificate, config.tls.key, config.tls.is_required), (files.0, files.1, true));
            assert!(config.given.contains("server.tls.key") && config.warnings.is_empty());
        }
        for (text, what, rule) in [
            (r#"{"server":{"tls":{"certificate":"c.pem"}}}"#, "f: server.tls", "certificate and key"),
            (r#"{"tls":{"enabled":true}}"#, "f: tls", "certificate and key"),
            (r#"{"tls":{"certificate":"c","key":"k","kee":1}}"#, "f: tls.kee", "did you mean \"key\""),
            (
                r#"{"tls":{"certificate":"c","key":"k","clientCertificates":1}}"#,
                "f: tls.clientCertificates",
                "true or false",
            ),
        ] {
            let error = FileConfig::parse(text, "f").unwrap_err();
            assert!(error.what == what && error.rule.contains(rule), "{error}");
        }
    }

    #[test]
    fn rules_for_callers_mean_what_they_say() {
        let rules = |text: &str| FileConfig::parse(text, "f").map(|config| config.callers);
        let text = r#"{"server": {"openMetrics": true, "requireAuth": true}, "audit": {"writes": true},
            "tls": {"certificate": "c", "key": "k", "clientCertificates": true}}"#;
        let on = CallerRules {
            open_metrics: true,
            require_auth: true,
            audit_writes: true,
            require_client_cert: true,
            ..CallerRules::default()
        };
        assert_eq!(rules(text).unwrap(), on);
        assert_eq!(rules(r#"{"server": {"maxConnections": 0}}"#).unwrap_err().what, "f: server.maxConnections");
        assert!(rules(r#"{"audit": {"raeds": true}}"#).unwrap_err().rule.contains("did you mean \"reads\""));
        let users =
            r#""authentication": {"users": {"anna": "$2b$05$CCCCCCCCCCCCCCCCCCCCC.E5YPO9kmyuRGyh0XouQYb4YMJKvyOeW"}}"#;
        for (more, takes_plain) in [
            (r#""txn": {}"#, true),
            (r#""tls": {"certificate": "c", "key": "k"}"#, false),
            (r#""server": {"allowPlainPasswords": false}"#, false),
        ] {
            assert_eq!(rules(&format!("{{{users}, {more}}}")).unwrap().allow_plain_passwords, takes_plain, "{more}");
        }
    }

    #[test]
    fn rules_for_users_have_no_effect_without_authentication() {
        let file = r#"{"authentication":{"enabled":false},"authorization":{"defaultPolicy":"deny"}}"#;
        let left_alone = ["authentication", "authorization"].map(|key| format!("{key} has no effect"));
        assert_eq!(FileConfig::parse(file, "f").unwrap().warnings, left_alone);
    }

    #[test]
    fn a_file_with_comments_and_a_byte_order_mark_is_read() {
        let file = "\u{feff}{ // ours\n  /* of node1 */ \"server\": {\"port\": 6000, \"port\": 6000}\n}\n";
        let saved = tempfile::NamedTempFile::new().unwrap();
        let read = |bytes: Vec<u8>| {
            std::fs::write(saved.path(), bytes).unwrap();
            FileConfig::read(saved.path())
        };
        assert_eq!(read(file.into()).unwrap().port, Some(6000));
        assert_eq!(read(file.encode_utf16().flat_map(u16::to_le_bytes).collect()).unwrap().port, Some(6000));
        assert!(read(b"{} // caf\xE9".into()).unwrap_err().rule.contains("not valid UTF-8"));
        let error = FileConfig::parse("{ // ours\n  \"raft\": {},\n}", "f").unwrap_err();
        assert_eq!((error.what.as_str(), error.rule.as_str()), ("f:2:13", "trailing commas are not allowed"));
    }

    #[test]
    fn surprising_values_give_a_warning() {
        let config =
            FileConfig::parse(r#"{"sharding":{"enabled":false,"shardCount":16,"replicationFactor":2}}"#, "f").unwrap();
        assert_eq!(config.settings.shard_count, 1);
        assert_eq!(config.warnings, ["sharding.enabled is false: shardCount is ignored and the cluster has one shard"]);
    }
}
