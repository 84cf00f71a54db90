//! The flags that both server programs share, each with its environment variable.

#![allow(rustdoc::broken_intra_doc_links, rustdoc::invalid_html_tags)] // these comments are the help texts of a terminal

use crate::addresses::{address, peers};
use crate::callers::CallerRules;
use crate::dotnet;
use crate::error::{ConfigError, wrong};
use crate::file::FileConfig;
use crate::limits::SHUTDOWN_TIMEOUT_MS_DEFAULT;
use crate::log::{LogConfig, LogFormat, log_filter, log_level};
use crate::proxies::drain_delay;
use crate::settings::{SettingFlags, check_settings, notes};
use crate::tls::TlsConfig;
use crate::tls_names::{tls_name, tls_names};
use phoenixmldb_types::intent::{CLIENT_PORT_DEFAULT, PEER_PORT_DEFAULT};
use phoenixmldb_types::{ClusterId, NodeName, Settings, units};
use std::path::{Path, PathBuf};
use std::time::Duration;

/// Flags of a node, whatever its role. Flags win over the environment, that over the file, that over defaults.
#[derive(clap::Args, Clone, Debug, Default)]
pub struct NodeFlags {
    /// Name of this node, matching [a-z0-9][a-z0-9._-]{0,62}
    #[arg(long, env = "PHOENIXMLDB_NODE_ID", hide_env_values = true)]
    pub node_id: Option<NodeName>,
    /// Name of the cluster; if omitted, it is obtained from the peers
    #[arg(long, env = "PHOENIXMLDB_CLUSTER_ID", hide_env_values = true)]
    pub cluster_id: Option<ClusterId>,
    /// Data directory [default: /data/<node-id>, or /data for a standalone node]
    #[arg(long, env = "PHOENIXMLDB_DATA", hide_env_values = true)]
    pub data: Option<PathBuf>,
    /// Client port, which serves gRPC, /health and /metrics [default: 5432]
    #[arg(long, env = "PHOENIXMLDB_PORT", hide_env_values = true, value_parser = port_number)]
    pub port: Option<u16>,
    /// Raft port, for traffic between nodes [default: 5433]
    #[arg(long, env = "PHOENIXMLDB_RAFT_PORT", hide_env_values = true, value_parser = port_number)]
    pub raft_port: Option<u16>,
    /// Raft addresses (host:port) of the other initial members
    #[arg(long, value_delimiter = ',', env = "PHOENIXMLDB_PEERS", hide_env_values = true)]
    pub peers: Vec<String>,
    /// JSON configuration file
    #[arg(long, env = "PHOENIXMLDB_CONFIG", hide_env_values = true)]
    pub config: Option<PathBuf>,
    /// Listen address for both ports [default: ::, all IPv6 and IPv4 interfaces; 127.0.0.1 for a standalone server]
    #[arg(long, alias = "host", env = "PHOENIXMLDB_BIND", hide_env_values = true)]
    pub bind: Option<String>,
    /// Default of --bind for a standalone server; the container image sets it, because Docker decides who reaches the port
    #[arg(long, hide = true, env = "PHOENIXMLDB_STANDALONE_BIND")]
    pub standalone_bind: Option<String>,
    /// Listen address for the Raft port only, such as an address on a dedicated network [default: --bind]
    #[arg(long, env = "PHOENIXMLDB_RAFT_BIND", hide_env_values = true)]
    pub raft_bind: Option<String>,
    /// Environment variable that PhoenixmlDb for .NET uses for --bind
    #[arg(long = "host-variable", hide = true, env = "PHOENIXMLDB_HOST", hide_env_values = true)]
    pub host: Option<String>,
    /// Address (host or host:port) at which clients and other nodes reach this node
    #[arg(long, env = "PHOENIXMLDB_ADVERTISE", hide_env_values = true, value_parser = address)]
    pub advertise: Option<String>,
    /// Like --advertise, but for the Raft port only
    #[arg(long, env = "PHOENIXMLDB_ADVERTISE_RAFT", hide_env_values = true, value_parser = address)]
    pub advertise_raft: Option<String>,
    /// PEM certificate for the client port; enables TLS for clients
    #[arg(long, env = "PHOENIXMLDB_TLS_CERT", hide_env_values = true, value_name = "FILE")]
    pub tls_cert: Option<PathBuf>,
    /// Private key for --tls-cert; must not be readable by other users
    #[arg(long, env = "PHOENIXMLDB_TLS_KEY", hide_env_values = true, value_name = "FILE")]
    pub tls_key: Option<PathBuf>,
    /// Additional DNS name or IP address for this node's certificate, such as that of a load balancer; can be repeated
    #[arg(long, env = "PHOENIXMLDB_TLS_NAME", hide_env_values = true, value_name = "NAME", value_delimiter = ',', value_parser = tls_name)]
    pub tls_name: Vec<String>,
    /// Reject clients that do not use TLS, except for health checks
    #[arg(long, env = "PHOENIXMLDB_REQUIRE_TLS", hide_env_values = true, value_parser = clap::builder::BoolishValueParser::new())]
    pub require_tls: bool,
    #[command(flatten)]
    pub callers: CallerRules,
    /// File containing a join token, or a directory in which the node looks for a file with its name
    #[arg(long, env = "PHOENIXMLDB_JOIN_TOKEN_FILE", hide_env_values = true, value_name = "FILE")]
    pub join_token_file: Option<PathBuf>,
    /// Failure domain of this node, such as a rack or availability zone; replicas are spread across zones
    #[arg(long, env = "PHOENIXMLDB_ZONE", hide_env_values = true)]
    pub zone: Option<String>,
    /// Maximum time to shut down after SIGTERM, during which open transactions can finish [default: 30s]
    #[arg(long, env = "PHOENIXMLDB_SHUTDOWN_TIMEOUT", hide_env_values = true, value_name = "TIME", value_parser = units::duration)]
    pub shutdown_timeout: Option<Duration>,
    /// Time to keep serving after SIGTERM while /ready fails, so that load balancers move away first [default: 0s]
    #[arg(long, env = "PHOENIXMLDB_DRAIN_DELAY", hide_env_values = true, value_name = "TIME", value_parser = drain_delay)]
    pub drain_delay: Option<Duration>,
    /// Confirm every strong read with a quorum instead of relying on leader leases, for machines with unreliable clocks
    #[arg(long, env = "PHOENIXMLDB_NO_READ_LEASE", hide_env_values = true, value_parser = clap::builder::BoolishValueParser::new())]
    pub no_read_lease: bool,
    // It has no key in the configuration file, where it would keep the previous release from starting after a rollback.
    /// Keep upgrades reversible until phoenixmldb-cluster finalize
    #[arg(long, env = "PHOENIXMLDB_HOLD_GENERATION", hide_env_values = true, value_parser = clap::builder::BoolishValueParser::new())]
    pub hold_generation: bool,
    #[command(flatten)]
    pub settings: SettingFlags,
    /// Log level (error, warn, info, debug, trace), optionally per module: info,phoenixmldb_raft=debug [default: info]
    #[arg(long, env = "PHOENIXMLDB_LOG", hide_env_values = true, value_name = "LEVEL", value_parser = log_filter)]
    pub log: Option<String>,
    /// Format of the log; json writes one object per line [default: text]
    #[arg(long, env = "PHOENIXMLDB_LOG_FORMAT", hide_env_values = true, value_name = "FORMAT", value_enum)]
    pub log_format: Option<LogFormat>,
    /// Environment variable that PhoenixmlDb for .NET uses for --log
    #[arg(long, hide = true, env = "PHOENIXMLDB_LOG_LEVEL", hide_env_values = true, value_parser = log_level)]
    pub log_level: Option<String>,
}

/// Reads a port. Kubernetes sets variables of the same names for its services, with addresses in them.
fn port_number(text: &str) -> Result<u16, String> {
    if text.starts_with("tcp://") {
        let rule = "Kubernetes sets this variable for a service of the same name; add enableServiceLinks: false to the \
             pod spec";
        return Err(rule.to_owned());
    }
    let number: i64 = text.parse().map_err(|_| "expected an integer".to_owned())?;
    u16::try_from(number).map_err(|_| format!("{number} is not between 0 and 65535"))
}

fn without_brackets(host: &str) -> String {
    host.trim_start_matches('[').trim_end_matches(']').to_owned()
}

impl NodeFlags {
    /// Reads the configuration file, if there is one.
    pub fn file(&self) -> Result<FileConfig, ConfigError> {
        self.config.as_deref().map_or_else(|| Ok(FileConfig::default()), FileConfig::read)
    }

    /// The settings of the cluster: flags over the file over defaults. Adds warnings.
    pub fn settings(&self, file: &FileConfig, warnings: &mut Vec<String>) -> Result<Settings, ConfigError> {
        let mut settings = file.settings.clone();
        self.settings.apply(&mut settings)?;
        check_settings(&settings)?;
        warnings.extend(file.warnings.iter().cloned().chain(dotnet::variable_warnings()).chain(notes(&settings)));
        Ok(settings)
    }

    /// The other first members, from the flag or else from the file. Errors: an address is invalid, listed twice, or
    /// that of this node.
    pub fn peers(
        &self,
        file: &FileConfig,
        own: &NodeName,
        raft_port: u16,
        notes: &mut Vec<String>,
    ) -> Result<Vec<String>, ConfigError> {
        let (given, more) = peers("--peers", &self.peers)?;
        notes.extend(more);
        let own = format!("{own}:{raft_port}");
        if given.contains(&own) {
            return Err(wrong("--peers", format!("{own} is this node itself; list only the other nodes")));
        }
        Ok(if given.is_empty() { file.peers.clone() } else { given })
    }

    /// The folder of this node: that of the flag, else of the file, else the one that `init` and `join` use. Without a
    /// cluster that is `/data` itself.
    #[must_use]
    pub fn folder(&self, file: &FileConfig, cluster_node: Option<&NodeName>, warnings: &mut Vec<String>) -> PathBuf {
        let default =
            cluster_node.map_or_else(|| PathBuf::from("/data"), |node| Path::new("/data").join(node.as_str()));
        match (self.data.as_ref().or(file.data.as_ref()), &file.storage_path) {
            (Some(given), _) => given.clone(),
            (None, Some(storage_path)) => dotnet::data_directory(storage_path, default, warnings),
            (None, None) => default,
        }
    }

    /// The address that the client port listens on.
    #[must_use]
    pub fn listens_on(&self, file: &FileConfig, is_standalone: bool) -> String {
        let default = if is_standalone { self.standalone_bind.as_deref().unwrap_or("127.0.0.1") } else { "::" };
        without_brackets(
            self.bind.as_ref().or(self.host.as_ref()).or(file.bind.as_ref()).map_or(default, String::as_str),
        )
    }

    /// The address that the Raft port listens on, if it is configured separately.
    #[must_use]
    pub fn raft_listens_on(&self, file: &FileConfig) -> Option<String> {
        self.raft_bind.as_deref().or(file.raft_bind.as_deref()).map(without_brackets)
    }

    #[must_use]
    pub fn shutdown_timeout(&self, file: &FileConfig) -> Duration {
        self.shutdown_timeout.or(file.shutdown_timeout).unwrap_or(Duration::from_millis(SHUTDOWN_TIMEOUT_MS_DEFAULT))
    }

    #[must_use]
    pub fn drain_delay(&self, file: &FileConfig) -> Duration {
        self.drain_delay.or(file.drain_delay).unwrap_or_default()
    }

    #[must_use]
    pub fn uses_leases(&self, file: &FileConfig) -> bool {
        !self.no_read_lease && file.read_lease.unwrap_or(true)
    }

    /// The key, flag and value of each setting that both programs show in the same way.
    #[must_use]
    pub fn shown(&self, file: &FileConfig) -> [(&'static str, &'static str, String); 9] {
        let log = self.log(file);
        let level_flag = if self.log.is_some() { "log" } else { "log_level" };
        [
            ("server.tlsNames", "tls_name", self.tls_names(file).join(",")),
            (
                "server.joinTokenFile",
                "join_token_file",
                self.join_token(file).iter().map(|path| path.display().to_string()).collect(),
            ),
            ("server.raftBind", "raft_bind", self.raft_listens_on(file).unwrap_or_default()),
            ("server.shutdownTimeout", "shutdown_timeout", format!("{}ms", self.shutdown_timeout(file).as_millis())),
            ("server.drainDelay", "drain_delay", format!("{}ms", self.drain_delay(file).as_millis())),
            ("reads.lease", "no_read_lease", self.uses_leases(file).to_string()),
            ("logging.level", level_flag, log.level),
            ("logging.format", "log_format", log.format.name().to_owned()),
            ("logging.file", "", log.file.map(|path| path.display().to_string()).unwrap_or_default()),
        ]
    }

    fn tls_names<'a>(&'a self, file: &'a FileConfig) -> &'a [String] {
        if self.tls_name.is_empty() { &file.tls_names } else { &self.tls_name }
    }

    fn join_token(&self, file: &FileConfig) -> Option<PathBuf> {
        self.join_token_file.clone().or_else(|| file.join_token_file.clone())
    }

    /// The certificates of the node. Errors: one of the two files is missing, TLS is required without them, or the first
    /// user has two sources.
    pub fn tls(&self, file: &FileConfig) -> Result<TlsConfig, ConfigError> {
        if file.access.is_some() && self.callers.over(&file.callers).secure_with.is_some() {
            return Err(wrong(
                "--secure-with",
                "conflicts with the users in the configuration file; remove one of the two",
            ));
        }
        let certificate = self.tls_cert.clone().or_else(|| file.tls.certificate.clone());
        let key = self.tls_key.clone().or_else(|| file.tls.key.clone());
        let is_required = self.require_tls || file.tls.is_required;
        match (&certificate, &key) {
            (Some(_), None) => Err(wrong("--tls-key", "required with --tls-cert")),
            (None, Some(_)) => Err(wrong("--tls-cert", "required with --tls-key")),
            (None, None) if is_required => Err(wrong("--require-tls", "requires --tls-cert and --tls-key")),
            _ => Ok(TlsConfig {
                certificate,
                key,
                is_required,
                join_token: self.join_token(file),
                names: tls_names(self.tls_names(file)).map_err(|rule| wrong("--tls-name", rule))?,
            }),
        }
    }

    #[must_use]
    pub fn log(&self, file: &FileConfig) -> LogConfig {
        let level = self.log.as_ref().or(self.log_level.as_ref()).or(file.log_level.as_ref());
        let format = self.log_format.or(file.log_format).unwrap_or_default();
        LogConfig { level: level.map_or("info", String::as_str).to_owned(), file: file.log_file.clone(), format }
    }

    #[must_use]
    pub fn client_port(&self, file: &FileConfig) -> u16 {
        self.port.or(file.port).unwrap_or(CLIENT_PORT_DEFAULT)
    }

    /// The client port and the raft port of a node in a cluster. Error: they are the same.
    pub fn ports(&self, file: &FileConfig) -> Result<(u16, u16), ConfigError> {
        let port = self.client_port(file);
        let raft_port = self.raft_port.or(file.raft_port).unwrap_or(PEER_PORT_DEFAULT);
        if port == raft_port && port != 0 {
            return Err(wrong("--port", format!("{port} is also the Raft port")));
        }
        Ok((port, raft_port))
    }
}
