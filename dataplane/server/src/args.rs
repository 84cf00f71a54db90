//! The command line of `phoenixmldb-server`, and the configuration that it gives together with environment and file.

use crate::backups::BackupConfig;
use clap::builder::BoolishValueParser;
use clap::{ArgMatches, Args, Parser, Subcommand};
use phoenixmldb_backup::worker::Destinations;
use phoenixmldb_config::{
    ConfigError, ConfigVerb, FileConfig, LogConfig, NodeFlags, NodeRole, ProcessConfig, Resources, Row, Sources,
    TlsConfig, add_recorded, peers, slow_query_ms, txn_max_bytes,
};
use phoenixmldb_node::limits::SLOW_QUERY_MS_DEFAULT;
use phoenixmldb_node::rpc::QueryLimits;
use phoenixmldb_runtime::limits::ASSUMED_MEMORY_BYTES;
use phoenixmldb_runtime::sizing::{Machine, Overrides, Sizing, available_cores};
use phoenixmldb_types::clock::SystemClock;
use phoenixmldb_types::limits::TRANSACTION_BYTES_MAX;
use phoenixmldb_types::{NodeName, Settings};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

const EXAMPLES: &str = "Every flag has an environment variable: for --raft-port, PHOENIXMLDB_RAFT_PORT.

Examples:
  phoenixmldb-server --data d --port 5432
      Run a single-node database
  phoenixmldb-server --cluster --node-id node1 --data /data/node1 --port 5432 --raft-port 5433
      Run a cluster node, after phoenixmldb-cluster init or join
  phoenixmldb-server --cluster --node-id node1 --peers node2:5433,node3:5433
      Run a cluster node without init; the cluster bootstraps once all three nodes are up
  phoenixmldb-server --node-id d1 --data /data/d1 --controllers c1:5433,c2:5433,c3:5433
      Run a data node with dedicated controllers
  phoenixmldb-server --cluster --roles controller --node-id c1 --peers c2:5433,c3:5433
      Run a dedicated controller; equivalent to phoenixmldb-controller";

const CONFIG_EXAMPLES: &str = "Examples:
  phoenixmldb-server config show --origin --config cluster.json
  phoenixmldb-server config validate cluster.json";

/// Run a PhoenixmlDb node, which stores documents, executes queries and, with --cluster, acts as a controller.
#[derive(Parser, Debug)]
#[command(
    name = "phoenixmldb-server",
    version = phoenixmldb_usage::version(),
    after_help = EXAMPLES,
    args_conflicts_with_subcommands = true,
    // A line that was printed for copying can be changed by adding to it.
    args_override_self = true
)]
pub(crate) struct Program {
    #[command(subcommand)]
    pub(crate) verb: Option<Verb>,
    #[command(flatten)]
    pub(crate) flags: Flags,
}

#[derive(Subcommand, Debug)]
#[allow(clippy::large_enum_variant, reason = "parsed once, at startup")]
pub(crate) enum Verb {
    /// Show or validate the configuration
    #[command(subcommand, after_help = CONFIG_EXAMPLES)]
    Config(ConfigVerb<Flags>),
    Completion(phoenixmldb_usage::Completion),
}

#[derive(Args, Clone, Debug)]
pub(crate) struct Flags {
    /// Run as a cluster member, with both the controller and data roles
    #[arg(long, env = "PHOENIXMLDB_CLUSTER", hide_env_values = true, value_parser = clap::builder::BoolishValueParser::new())]
    cluster: bool,
    /// Raft addresses (host:port) of dedicated controllers; this node holds data only
    #[arg(
        long,
        value_delimiter = ',',
        env = "PHOENIXMLDB_CONTROLLERS",
        hide_env_values = true,
        conflicts_with_all = ["cluster", "peers"]
    )]
    controllers: Vec<String>,
    /// Roles of this node in the cluster [default: controller,data; with --controllers: data]
    #[arg(long, value_delimiter = ',', env = "PHOENIXMLDB_ROLES", hide_env_values = true, value_enum)]
    roles: Vec<NodeRole>,
    /// Maximum size of the changes that one transaction can make through this node [default and maximum: 64MiB]
    #[arg(long, env = "PHOENIXMLDB_TXN_MAX_BYTES", hide_env_values = true, value_name = "BYTES", value_parser = txn_max_bytes)]
    txn_max_bytes: Option<u64>,
    /// Log queries that take at least this long, such as 500ms; off disables the slow query log [default: 1s]
    #[arg(long, env = "PHOENIXMLDB_SLOW_QUERY", hide_env_values = true, value_name = "TIME", value_parser = slow_query_ms)]
    slow_query: Option<u64>,
    /// Disable automatic indexing: cache no values, projections or paths for queries, and use only declared indexes
    #[arg(long, env = "PHOENIXMLDB_NO_AUTO_INDEX", hide_env_values = true, value_parser = BoolishValueParser::new())]
    no_auto_index: bool,
    /// Directories and S3 prefixes in which this node may write and read backups, for backup --via-nodes [default: none]
    #[arg(
        long,
        value_delimiter = ',',
        env = "PHOENIXMLDB_BACKUP_DESTINATIONS",
        hide_env_values = true,
        value_name = "LOCATIONS"
    )]
    backup_destinations: Vec<String>,
    #[command(flatten)]
    resources: Resources,
    #[command(flatten)]
    node: NodeFlags,
}

fn fail(what: &str, rule: impl std::fmt::Display) -> ConfigError {
    ConfigError { what: what.to_owned(), rule: rule.to_string() }
}

/// The configuration of a node.
pub(crate) struct Configured {
    pub(crate) process: ProcessConfig,
    /// Most bytes that one transaction may change through this node.
    pub(crate) txn_max_bytes: u64,
    pub(crate) slow_query: Option<Duration>,
    pub(crate) auto_index: bool,
    pub(crate) query_limits: QueryLimits,
    pub(crate) sizing: Sizing,
    pub(crate) backups: BackupConfig,
    pub(crate) log: LogConfig,
    /// Warnings for the log.
    pub(crate) notes: Vec<String>,
}

/// The values from flags, environment and file.
pub(crate) struct Resolved {
    pub(crate) sizing: Sizing,
    file: FileConfig,
    settings: Settings,
    notes: Vec<String>,
    /// The node is part of a cluster whose nodes can have both roles.
    combined: bool,
    roles: Vec<NodeRole>,
    node_id: NodeName,
    data: PathBuf,
    ports: (u16, u16),
    peers: Vec<String>,
    /// Separate controllers of its cluster.
    controllers: Vec<String>,
    txn_max_bytes: u64,
    slow_query: Option<Duration>,
    auto_index: bool,
    tls: TlsConfig,
    destinations: Destinations,
}

impl Resolved {
    /// Whether the node is a database of its own, without a cluster.
    fn single(&self) -> bool {
        !self.combined && self.controllers.is_empty()
    }
}

/// Error: the caches would leave too little memory for requests.
fn size(resources: Resources, machine: Machine) -> Result<Sizing, ConfigError> {
    let Resources { cores, raft_threads, compaction_jobs, builders, block_cache, document_cache } = resources;
    let overrides = Overrides {
        cores,
        raft_threads,
        compaction_jobs,
        builders,
        block_cache_bytes: block_cache,
        document_cache_bytes: document_cache,
    };
    let sizing = Sizing::of(machine, &overrides);
    if sizing.block_cache_bytes.saturating_add(sizing.document_cache_bytes) > machine.memory_bytes / 2 {
        let rule =
            format!("together they may take at most half of the node's {} MiB of memory", machine.memory_bytes >> 20);
        return Err(fail("resources.blockCache and resources.documentCache", rule));
    }
    Ok(sizing)
}

impl Flags {
    fn backup_destinations(&self, file: &FileConfig) -> Vec<String> {
        let given =
            if self.backup_destinations.is_empty() { &file.backup_destinations } else { &self.backup_destinations };
        // An empty variable names none.
        given.iter().filter(|text| !text.trim().is_empty()).cloned().collect()
    }

    pub(crate) fn resolve(&self) -> Result<Resolved, ConfigError> {
        let file = self.node.file()?;
        let mut notes = Vec::new();
        let settings = self.node.settings(&file, &mut notes)?;
        let (mut controllers, more) = peers("--controllers", &self.controllers)?;
        notes.extend(more);
        let combined = self.cluster || file.enabled == Some(true);
        if controllers.is_empty() && !combined {
            controllers.clone_from(&file.controllers);
        }
        let single = !combined && controllers.is_empty();
        if single && self.node.raft_port.is_some() {
            return Err(fail("--raft-port", "requires --cluster or --controllers"));
        }
        if single && self.node.raft_bind.is_some() {
            return Err(fail("--raft-bind", "requires --cluster or --controllers"));
        }
        let node_id = match self.node.node_id.clone().or_else(|| file.node_id.clone()) {
            Some(name) => name,
            None if single => NodeName::parse(phoenixmldb_types::intent::STANDALONE_NODE).expect("a checked name"),
            None => return Err(fail("--node-id", "required unless the configuration file sets cluster.nodeId")),
        };
        let given = if self.roles.is_empty() { &file.roles } else { &self.roles };
        let roles = match (given.as_slice(), combined) {
            ([], true) => vec![NodeRole::Controller, NodeRole::Data],
            ([], false) if single => vec![NodeRole::Controller, NodeRole::Data],
            ([], false) => vec![NodeRole::Data],
            (_, false) if single => return Err(fail("--roles", "requires --cluster or --controllers")),
            (given, false) if given.contains(&NodeRole::Controller) => {
                return Err(fail(
                    "--roles",
                    "a node started with --controllers holds data only; use --cluster to run a controller",
                ));
            }
            (given, _) => given.to_vec(),
        };
        // Without a cluster, Raft takes any free port of the loopback address.
        let ports = if single { (self.node.client_port(&file), 0) } else { self.node.ports(&file)? };
        let peers = self.node.peers(&file, &node_id, ports.1, &mut notes)?;
        if single && !self.node.peers.is_empty() {
            return Err(fail("--peers", "requires --cluster"));
        }
        let data = self.node.folder(&file, (!single).then_some(&node_id), &mut notes);
        let txn_max_bytes = self.txn_max_bytes.or(file.txn_max_bytes).unwrap_or(TRANSACTION_BYTES_MAX);
        let slow_query_ms = self.slow_query.or(file.slow_query_ms).unwrap_or(SLOW_QUERY_MS_DEFAULT);
        let slow_query = (slow_query_ms > 0).then(|| Duration::from_millis(slow_query_ms));
        let auto_index = !self.no_auto_index && file.auto_index.unwrap_or(true);
        let tls = self.node.tls(&file)?;
        let memory_bytes = phoenixmldb_node::memory_bytes().unwrap_or(ASSUMED_MEMORY_BYTES);
        let sizing = size(self.resources.over(file.resources), Machine { cores: available_cores(), memory_bytes })?;
        let destinations = Destinations::parse(&self.backup_destinations(&file))
            .map_err(|error| fail("backup.destinations", error))?;
        Ok(Resolved {
            sizing,
            destinations,
            file,
            settings,
            notes,
            combined,
            roles,
            node_id,
            data,
            ports,
            peers,
            controllers,
            txn_max_bytes,
            slow_query,
            auto_index,
            tls,
        })
    }

    /// The configuration of the node. `matches` is the command line that these flags were read from.
    pub(crate) fn configure(
        &self,
        resolved: Resolved,
        matches: &ArgMatches,
        raft: &tokio::runtime::Handle,
    ) -> Configured {
        let given = Sources::new(matches, &resolved.file, &self.node).given(&resolved.settings);
        let shown = self.describe(matches, &resolved).0;
        let single = resolved.single();
        let file = resolved.file;
        let bind = self.node.listens_on(&file, single);
        let raft_bind = self.node.raft_listens_on(&file).unwrap_or_else(|| bind.clone());
        let shutdown_timeout = self.node.shutdown_timeout(&file);
        let drain_delay = self.node.drain_delay(&file);
        let uses_leases = self.node.uses_leases(&file);
        let log = self.node.log(&file);
        let query_limits = QueryLimits { timeout: file.query_timeout, max_results: file.query_max_results };
        let process = ProcessConfig {
            node_id: resolved.node_id,
            data: resolved.data,
            raft_bind: if single { "127.0.0.1".to_owned() } else { raft_bind },
            bind,
            port: resolved.ports.0,
            raft_port: resolved.ports.1,
            advertise: self.node.advertise.clone().or(file.advertise),
            advertise_raft: self.node.advertise_raft.clone().or(file.advertise_raft),
            tls: resolved.tls,
            callers: self.node.callers.over(&file.callers),
            access: file.access,
            controller: resolved.roles.contains(&NodeRole::Controller),
            data_role: resolved.roles.contains(&NodeRole::Data),
            zone: self.node.zone.clone().or(file.zone).unwrap_or_default(),
            cluster_id: self.node.cluster_id.clone().or(file.cluster_id),
            peers: if single { Vec::new() } else { resolved.peers },
            peer_ids: file.peer_ids,
            bootstrap: resolved.controllers,
            alone: single,
            settings: resolved.settings,
            given,
            uses_leases,
            shown,
            drain_delay,
            holds_generation: self.node.hold_generation,
            shutdown_timeout,
            clock: Arc::new(SystemClock),
            raft_runtime: raft.clone(),
        };
        let backups = BackupConfig {
            destinations: resolved.destinations,
            scratch_folder: process.data.clone(),
            tasks_max: resolved.sizing.builders,
        };
        Configured {
            process,
            backups,
            sizing: resolved.sizing,
            txn_max_bytes: resolved.txn_max_bytes,
            slow_query: resolved.slow_query,
            auto_index: resolved.auto_index,
            query_limits,
            log,
            notes: resolved.notes,
        }
    }

    /// All values with their origins, and warnings.
    pub(crate) fn rows(&self, matches: &ArgMatches) -> Result<(Vec<Row>, Vec<String>), ConfigError> {
        Ok(self.describe(matches, &self.resolve()?))
    }

    fn describe(&self, matches: &ArgMatches, resolved: &Resolved) -> (Vec<Row>, Vec<String>) {
        let (node, file) = (&self.node, &resolved.file);
        let sources = Sources::new(matches, file, node);
        let text = |flag: Option<&String>, file: Option<&String>| flag.or(file).cloned().unwrap_or_default();
        let path = |path: &Option<PathBuf>| path.iter().map(|path| path.display().to_string()).collect::<String>();
        let cluster_id = node.cluster_id.as_ref().or(file.cluster_id.as_ref()).map(ToString::to_string);
        let bind = node.listens_on(file, resolved.single());
        let roles = resolved.roles.iter().filter_map(clap::ValueEnum::to_possible_value);
        let roles: Vec<String> = roles.map(|role| role.get_name().to_owned()).collect();
        let raft_port = if resolved.single() { String::new() } else { resolved.ports.1.to_string() };
        let values = [
            ("cluster.enabled", "cluster", resolved.combined.to_string()),
            ("cluster.nodeId", "node_id", resolved.node_id.to_string()),
            ("cluster.clusterId", "cluster_id", cluster_id.unwrap_or_default()),
            ("cluster.peers", "peers", resolved.peers.join(",")),
            ("cluster.controllers", "controllers", resolved.controllers.join(",")),
            ("cluster.roles", "roles", if resolved.single() { String::new() } else { roles.join(",") }),
            ("server.data", "data", resolved.data.display().to_string()),
            ("server.port", "port", resolved.ports.0.to_string()),
            ("server.raftPort", "raft_port", raft_port),
            ("server.bind", "bind", bind),
            ("server.advertise", "advertise", text(node.advertise.as_ref(), file.advertise.as_ref())),
            (
                "server.advertiseRaft",
                "advertise_raft",
                text(node.advertise_raft.as_ref(), file.advertise_raft.as_ref()),
            ),
            ("server.zone", "zone", text(node.zone.as_ref(), file.zone.as_ref())),
            ("server.tls.certificate", "tls_cert", path(&resolved.tls.certificate)),
            ("server.tls.key", "tls_key", path(&resolved.tls.key)),
            ("server.tls.required", "require_tls", resolved.tls.is_required.to_string()),
            (
                "server.slowQuery",
                "slow_query",
                resolved.slow_query.map_or_else(|| "off".to_owned(), |time| format!("{}ms", time.as_millis())),
            ),
            ("server.autoIndex", "no_auto_index", resolved.auto_index.to_string()),
            ("backup.destinations", "backup_destinations", self.backup_destinations(file).join(",")),
            ("txn.maxBytes", "txn_max_bytes", resolved.txn_max_bytes.to_string()),
            (
                "query.defaultTimeout",
                "",
                file.query_timeout.map(|time| format!("{}ms", time.as_millis())).unwrap_or_default(),
            ),
            ("query.maxResults", "", file.query_max_results.map(|items| items.to_string()).unwrap_or_default()),
        ];
        let values = values.into_iter().chain(node.callers.over(&file.callers).shown()).chain(node.shown(file));
        let values = values.chain(self.resources.over(file.resources).shown());
        let mut rows = sources.rows(values, &resolved.settings);
        let mut notes = resolved.notes.clone();
        add_recorded(&mut rows, &mut notes, &resolved.data);
        (rows, notes)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::{CommandFactory, FromArgMatches};

    fn configure(line: &str) -> Result<ProcessConfig, ConfigError> {
        let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
        let matches = Program::command().try_get_matches_from(line.split_whitespace()).unwrap();
        let flags = Program::from_arg_matches(&matches).unwrap().flags;
        Ok(flags.configure(flags.resolve()?, &matches, runtime.handle()).process)
    }

    #[test]
    fn caches_that_leave_no_memory_for_requests_are_refused() {
        let machine = Machine { cores: 2, memory_bytes: 512 << 20 };
        let with_block_cache =
            |mib: u64| size(Resources { block_cache: Some(mib << 20), ..Resources::default() }, machine);
        assert_eq!(with_block_cache(200).unwrap().block_cache_bytes, 200 << 20);
        assert!(with_block_cache(240).unwrap_err().rule.contains("half of the node's 512 MiB"));
    }

    #[test]
    fn documented_flags_have_their_documented_meaning() {
        let node = configure("ps --cluster --node-id node1 --data /data/node1 --port 5432 --raft-port 5433").unwrap();
        assert!(node.controller && node.data_role && !node.alone);
        assert_eq!((node.port, node.raft_port), (5432, 5433));
        let node = configure("ps --cluster --node-id node1 --peers node2:5433,node3:5433").unwrap();
        assert_eq!(node.peers, ["node2:5433", "node3:5433"]);
        let node = configure("ps --data d --port 5432").unwrap();
        assert!(node.alone && node.raft_bind == "127.0.0.1" && node.bind == "127.0.0.1");
        let again = "ps --cluster --node-id node1 --port 5432 --raft-port 5433 --peers node2 --port 6432 --peers node3";
        let node = configure(again).unwrap();
        assert_eq!((node.port, node.raft_port), (6432, 5433), "the last value counts");
        assert_eq!(node.peers, ["node2:5433", "node3:5433"], "the values of a list are added");
        let node = configure("ps --data d --port 5433").unwrap();
        assert_eq!((node.port, node.raft_port), (5433, 0), "without a cluster there is no raft port");
        for line in
            ["ps --node-id d1 --controllers c1:5433,c2", "ps --node-id d1 --roles data --controllers c1:5433,c2"]
        {
            let node = configure(line).unwrap();
            assert!(!node.controller && node.data_role);
            assert_eq!(node.bootstrap, ["c1:5433", "c2:5433"]);
        }
        let node = configure("ps --cluster --roles controller --node-id c1 --peers c2").unwrap();
        assert!(node.controller && !node.data_role);
    }

    /// The golden scripts pass `--data`, because `config show` reads the settings recorded in that directory.
    #[test]
    fn the_default_data_directory_is_under_data() {
        assert_eq!(configure("ps").unwrap().data, PathBuf::from("/data"));
        assert_eq!(configure("ps --cluster --node-id node1").unwrap().data, PathBuf::from("/data/node1"));
    }

    #[test]
    fn the_raft_port_can_listen_on_its_own_address() {
        let node = configure("ps --cluster --node-id node1 --bind 127.0.0.1").unwrap();
        assert_eq!(node.raft_bind, "127.0.0.1");
        let node = configure("ps --cluster --node-id node1 --bind 127.0.0.1 --raft-bind [::1]").unwrap();
        assert_eq!((node.bind.as_str(), node.raft_bind.as_str()), ("127.0.0.1", "::1"));
    }

    #[test]
    fn secure_with_implies_require_auth() {
        assert!(!configure("ps").unwrap().callers.require_auth);
        assert!(configure("ps --secure-with password").unwrap().callers.require_auth);
    }

    #[test]
    fn the_shutdown_timeout_defaults_to_thirty_seconds() {
        assert_eq!(configure("ps").unwrap().shutdown_timeout, Duration::from_secs(30));
        assert_eq!(configure("ps --shutdown-timeout 2m").unwrap().shutdown_timeout, Duration::from_secs(120));
    }

    #[test]
    fn contradicting_flags_are_refused_by_name() {
        for (line, what, rule) in [
            ("ps --raft-port 5433", "--raft-port", "--cluster"),
            ("ps --raft-bind ::1", "--raft-bind", "--cluster"),
            ("ps --peers node2:5433", "--peers", "--cluster"),
            ("ps --cluster", "--node-id", "required"),
            ("ps --roles data", "--roles", "--cluster"),
            ("ps --node-id d1 --roles controller,data --controllers c1", "--roles", "data only"),
            ("ps --cluster --node-id node1 --port 5433", "--port", "Raft port"),
            ("ps --cluster --node-id node1 --peers node1:5433", "--peers", "this node itself"),
            ("ps --cluster --node-id node1 --peers node2,node2:5433", "--peers", "twice"),
            ("ps --cluster --node-id node1 --peers node2:99999", "--peers", "65535"),
            ("ps --backup-destinations /backups,nightly", "backup.destinations", "absolute path"),
            ("ps --shards 0", "sharding.shardCount", "between 1"),
            ("ps --election-timeout 300-150ms", "--election-timeout", "larger"),
            ("ps --config /nowhere/c.json", "--config", "/nowhere/c.json"),
        ] {
            let error = configure(line).err().unwrap();
            assert!(error.what == what && error.rule.contains(rule), "{line}: {error}");
        }
        let message = Program::try_parse_from(["ps", "--node-id", "a b"]).unwrap_err().to_string();
        assert!(message.contains("[a-z0-9][a-z0-9._-]{0,62}"), "{message}");
    }

    #[test]
    fn the_command_line_is_consistent() {
        Program::command().debug_assert();
    }

    #[test]
    fn documented_command_lines_parse() {
        let root = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
        let documented = phoenixmldb_script::documented(&root, "phoenixmldb-server");
        assert!(documented.len() >= 4, "the documentation shows how to start a server");
        let lines = documented.into_iter().map(|line| (line.place, line.words));
        let help = [EXAMPLES, CONFIG_EXAMPLES].into_iter().flat_map(str::lines);
        let help = help.flat_map(|line| phoenixmldb_script::commands(line.trim(), "phoenixmldb-server"));
        for (place, words) in lines.chain(help.map(|words| ("--help".to_owned(), words))) {
            if let Err(error) = Program::try_parse_from(&words) {
                let shown = matches!(
                    error.kind(),
                    clap::error::ErrorKind::DisplayHelp | clap::error::ErrorKind::DisplayVersion
                );
                assert!(shown, "{place}: {words:?}: {error}");
            }
        }
    }
}
