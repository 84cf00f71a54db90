//! `phoenixmldb-controller`: a node that has only the controller role, and no documents.

use clap::{ArgMatches, CommandFactory, FromArgMatches, Parser, Subcommand};
use phoenixmldb_config::{
    ConfigError, ConfigVerb, FileConfig, NodeFlags, ProcessConfig, Row, Sources, TlsConfig, add_recorded,
};
use phoenixmldb_process::program::{check_processor, finish, parse_args, print_error, start_log};
use phoenixmldb_process::signals::Signals;
use phoenixmldb_process::standalone;
use phoenixmldb_types::clock::SystemClock;
use phoenixmldb_types::{NodeName, Settings};
use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::Arc;

const PROGRAM: &str = "phoenixmldb-controller";

const EXAMPLES: &str = "Every flag has an environment variable: for --raft-port, PHOENIXMLDB_RAFT_PORT.

Examples:
  phoenixmldb-controller --node-id c1 --data /data/c1 --peers c2:5433,c3:5433
  phoenixmldb-controller --node-id c1 --data /data/c1 --peers c2:5433,c3:5433 --expect-data-nodes 4";

const CONFIG_EXAMPLES: &str = "Examples:
  phoenixmldb-controller config show --origin --config cluster.json
  phoenixmldb-controller config validate cluster.json";

/// Run a dedicated PhoenixmlDb controller, which manages membership and shard placement. Deploy 1, 3 or 5 per cluster.
#[derive(Parser)]
#[command(
    name = "phoenixmldb-controller",
    version = phoenixmldb_usage::version(),
    after_help = EXAMPLES,
    args_conflicts_with_subcommands = true,
    // A line that was printed for copying can be changed by adding to it.
    args_override_self = true
)]
struct Program {
    #[command(subcommand)]
    verb: Option<Verb>,
    #[command(flatten)]
    flags: Flags,
}

#[derive(Subcommand)]
#[allow(clippy::large_enum_variant, reason = "parsed once, at startup")]
enum Verb {
    /// Show or validate the configuration
    #[command(subcommand, after_help = CONFIG_EXAMPLES)]
    Config(ConfigVerb<Flags>),
    Completion(phoenixmldb_usage::Completion),
}

#[derive(clap::Args, Clone, Debug)]
struct Flags {
    #[command(flatten)]
    node: NodeFlags,
}

/// The values from flags, environment and file.
struct Resolved {
    file: FileConfig,
    settings: Settings,
    notes: Vec<String>,
    node_id: NodeName,
    data: PathBuf,
    bind: String,
    ports: (u16, u16),
    peers: Vec<String>,
    tls: TlsConfig,
}

impl Flags {
    fn resolve(&self) -> Result<Resolved, ConfigError> {
        let node = &self.node;
        let file = node.file()?;
        let mut notes = Vec::new();
        let settings = node.settings(&file, &mut notes)?;
        let node_id = node.node_id.clone().or_else(|| file.node_id.clone());
        let missing = || ConfigError {
            what: "--node-id".to_owned(),
            rule: "required unless the configuration file sets cluster.nodeId".to_owned(),
        };
        let node_id = node_id.ok_or_else(missing)?;
        let ports = node.ports(&file)?;
        let peers = node.peers(&file, &node_id, ports.1, &mut notes)?;
        let (bind, data) = (node.listens_on(&file, false), node.folder(&file, Some(&node_id), &mut notes));
        let tls = node.tls(&file)?;
        Ok(Resolved { file, settings, notes, node_id, data, bind, ports, peers, tls })
    }

    /// Starts the log and returns the configuration of the process. `matches` is the command line that these flags were
    /// read from. Errors name the flag, or the path in the file.
    fn configure(&self, matches: &ArgMatches, raft: &tokio::runtime::Handle) -> Result<ProcessConfig, ConfigError> {
        let resolved = self.resolve()?;
        let (node, file) = (&self.node, &resolved.file);
        start_log(&node.log(file));
        resolved.notes.iter().for_each(|note| tracing::warn!("{note}"));
        Ok(ProcessConfig {
            shown: self.describe(matches, &resolved).0,
            given: Sources::new(matches, file, node).given(&resolved.settings),
            node_id: resolved.node_id,
            data: resolved.data,
            raft_bind: node.raft_listens_on(file).unwrap_or_else(|| resolved.bind.clone()),
            bind: resolved.bind,
            port: resolved.ports.0,
            raft_port: resolved.ports.1,
            advertise: node.advertise.clone().or_else(|| file.advertise.clone()),
            advertise_raft: node.advertise_raft.clone().or_else(|| file.advertise_raft.clone()),
            tls: resolved.tls,
            callers: node.callers.over(&file.callers),
            access: file.access.clone(),
            controller: true,
            data_role: false,
            zone: node.zone.clone().or_else(|| file.zone.clone()).unwrap_or_default(),
            cluster_id: node.cluster_id.clone().or_else(|| file.cluster_id.clone()),
            alone: resolved.peers.is_empty(),
            peers: resolved.peers,
            peer_ids: file.peer_ids.clone(),
            bootstrap: Vec::new(),
            settings: resolved.settings,
            uses_leases: node.uses_leases(file),
            drain_delay: node.drain_delay(file),
            holds_generation: node.hold_generation,
            shutdown_timeout: node.shutdown_timeout(file),
            clock: Arc::new(SystemClock),
            raft_runtime: raft.clone(),
        })
    }

    /// All values with their origins, and warnings.
    fn rows(&self, matches: &ArgMatches) -> Result<(Vec<Row>, Vec<String>), ConfigError> {
        Ok(self.describe(matches, &self.resolve()?))
    }

    fn describe(&self, matches: &ArgMatches, resolved: &Resolved) -> (Vec<Row>, Vec<String>) {
        let (node, file) = (&self.node, &resolved.file);
        let sources = Sources::new(matches, file, node);
        let text = |flag: Option<&String>, file: Option<&String>| flag.or(file).cloned().unwrap_or_default();
        let path = |path: &Option<PathBuf>| path.iter().map(|path| path.display().to_string()).collect::<String>();
        let cluster_id = node.cluster_id.as_ref().or(file.cluster_id.as_ref()).map(ToString::to_string);
        let values = [
            ("cluster.nodeId", "node_id", resolved.node_id.to_string()),
            ("cluster.clusterId", "cluster_id", cluster_id.unwrap_or_default()),
            ("cluster.peers", "peers", resolved.peers.join(",")),
            ("server.data", "data", resolved.data.display().to_string()),
            ("server.port", "port", resolved.ports.0.to_string()),
            ("server.raftPort", "raft_port", resolved.ports.1.to_string()),
            ("server.bind", "bind", resolved.bind.clone()),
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
        ];
        let values = values.into_iter().chain(node.callers.over(&file.callers).shown()).chain(node.shown(file));
        let mut rows = sources.rows(values, &resolved.settings);
        let mut notes = resolved.notes.clone();
        add_recorded(&mut rows, &mut notes, &resolved.data);
        (rows, notes)
    }
}

fn refused(error: &ConfigError) -> ExitCode {
    print_error(PROGRAM, &error.to_string(), "");
    ExitCode::from(phoenixmldb_usage::EXIT_CODE)
}

fn main() -> ExitCode {
    let matches = parse_args(Program::command());
    let program = Program::from_arg_matches(&matches).unwrap_or_else(|error| error.exit());
    if let Some(Verb::Completion(completion)) = &program.verb {
        return phoenixmldb_usage::print_completion(completion, Program::command());
    }
    if let Some(Verb::Config(verb)) = &program.verb {
        let shown = matches.subcommand_matches("config").and_then(|config| config.subcommand_matches("show"));
        return match phoenixmldb_config::run(verb, |flags| flags.rows(shown.unwrap_or(&matches))) {
            Ok(()) => ExitCode::SUCCESS,
            Err(error) => refused(&error),
        };
    }
    check_processor(PROGRAM);
    let raft = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(2)
        .on_thread_start(phoenixmldb_raft::raise_priority)
        .enable_all()
        .build();
    let runtimes = (tokio::runtime::Runtime::new(), raft);
    let (Ok(runtime), Ok(raft)) = runtimes else {
        print_error(PROGRAM, "cannot start the runtime threads", "raise the limits on threads and open files");
        return ExitCode::FAILURE;
    };
    let Ok(signals) = runtime.block_on(async { Signals::listen() }) else {
        print_error(PROGRAM, "cannot install signal handlers", "raise the limit on open files");
        return ExitCode::FAILURE;
    };
    let config = match program.flags.configure(&matches, raft.handle()) {
        Ok(config) => config,
        Err(error) => return refused(&error),
    };
    finish(PROGRAM, runtime.block_on(standalone::run(config, signals)))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The golden script passes `--data`, because `config show` reads the settings recorded in that directory.
    #[test]
    fn the_default_data_directory_is_under_data() {
        let program = Program::try_parse_from([PROGRAM, "--node-id", "c1"]).unwrap();
        assert_eq!(program.flags.resolve().unwrap().data, PathBuf::from("/data/c1"));
    }

    #[test]
    fn documented_command_lines_parse() {
        Program::command().debug_assert();
        let root = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
        let documented = phoenixmldb_script::documented(&root, "phoenixmldb-controller");
        assert!(!documented.is_empty(), "the documentation shows how to start a controller");
        let lines = documented.into_iter().map(|line| (line.place, line.words));
        let help = [EXAMPLES, CONFIG_EXAMPLES].into_iter().flat_map(str::lines);
        let help = help.flat_map(|line| phoenixmldb_script::commands(line.trim(), PROGRAM));
        for (place, words) in lines.chain(help.map(|words| ("--help".to_owned(), words))) {
            assert!(Program::try_parse_from(&words).is_ok(), "{place}: {words:?}");
        }
    }
}
