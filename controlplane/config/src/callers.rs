//! What a node asks of the callers of its client port, beyond what the cluster asks, and what it writes down about them.

use crate::error::{ConfigError, wrong};
use crate::http::HttpRules;
use crate::proxies::trusted_proxy;
use crate::section::Section;
use clap::builder::BoolishValueParser;
use phoenixmldb_types::Network;
use phoenixmldb_types::access::Hidden;
use serde_json::Value;
use std::path::PathBuf;

/// The rules of one node. Flags and the file have the same ones; what either switches on is on.
#[derive(clap::Args, Clone, PartialEq, Eq, Debug, Default)]
pub struct CallerRules {
    /// Require authentication regardless of the cluster setting; until a user exists, accept only local clients
    #[arg(long, env = "PHOENIXMLDB_REQUIRE_AUTH", hide_env_values = true, value_parser = BoolishValueParser::new())]
    pub require_auth: bool,
    /// Secure a cluster that never had a user: enable TLS and add the user admin with the password in this file; implies
    /// --require-auth
    #[arg(long, env = "PHOENIXMLDB_SECURE_WITH", hide_env_values = true, value_name = "FILE")]
    pub secure_with: Option<PathBuf>,
    /// Require a client certificate from clients on other machines
    #[arg(long, env = "PHOENIXMLDB_REQUIRE_CLIENT_CERT", hide_env_values = true, value_parser = BoolishValueParser::new())]
    pub require_client_cert: bool,
    /// Accept passwords and API keys without TLS from private networks
    #[arg(long, env = "PHOENIXMLDB_ALLOW_PLAIN_PASSWORDS", hide_env_values = true, value_parser = BoolishValueParser::new())]
    pub allow_plain_passwords: bool,
    /// Serve /metrics and /cluster/metrics without authentication
    #[arg(long, env = "PHOENIXMLDB_OPEN_METRICS", hide_env_values = true, value_parser = BoolishValueParser::new())]
    pub open_metrics: bool,
    /// Also record reads and queries in the audit log
    #[arg(long, env = "PHOENIXMLDB_AUDIT_READS", hide_env_values = true, value_parser = BoolishValueParser::new())]
    pub audit_reads: bool,
    /// Also record puts, commits and queries in the audit log
    #[arg(long, env = "PHOENIXMLDB_AUDIT_WRITES", hide_env_values = true, value_parser = BoolishValueParser::new())]
    pub audit_writes: bool,
    /// Maximum number of concurrent client connections [default and maximum: a third of the file descriptor limit]
    #[arg(long, env = "PHOENIXMLDB_MAX_CONNECTIONS", hide_env_values = true, value_parser = clap::value_parser!(u64).range(1..))]
    pub max_connections: Option<u64>,
    /// Addresses or networks of the proxies whose X-Forwarded-For and X-Forwarded-Prefix headers are believed
    #[arg(long, env = "PHOENIXMLDB_TRUSTED_PROXIES", hide_env_values = true, value_name = "NETWORKS", value_delimiter = ',', value_parser = trusted_proxy)]
    pub trusted_proxies: Vec<Network>,
    /// Addresses or networks that may connect without credentials, for a new or upgraded cluster; afterwards, use
    /// phoenixmldb-cluster allow
    #[arg(
        long,
        env = "PHOENIXMLDB_TRUSTED_HOSTS",
        hide_env_values = true,
        value_name = "NETWORKS",
        value_delimiter = ','
    )]
    pub trusted_hosts: Vec<Network>,
    /// Admit only this key, with full access regardless of users; for the temporary server of phoenixmldb-admin restore
    #[arg(long, env = "PHOENIXMLDB_PRIVATE_KEY", hide = true, value_parser = |key: &str| Ok::<_, !>(Hidden(key.to_owned())))]
    pub private_key: Option<Hidden>,
    #[command(flatten)]
    pub http: HttpRules,
}

pub(crate) fn switch(section: &mut Section<'_>, key: &'static str) -> Result<bool, ConfigError> {
    Ok(section.get(key, "true or false", Value::as_bool)?.unwrap_or(false))
}

impl CallerRules {
    /// Reads its keys of the section `server`.
    pub(crate) fn read_server(&mut self, server: &mut Section<'_>) -> Result<(), ConfigError> {
        self.require_auth = switch(server, "requireAuth")?;
        self.secure_with = server.text("secureWith", |text| Ok(PathBuf::from(text)))?;
        self.allow_plain_passwords = switch(server, "allowPlainPasswords")?;
        self.open_metrics = switch(server, "openMetrics")?;
        let proxies = server.strings("trustedProxies")?;
        let networks = proxies.iter().map(|text| trusted_proxy(text)).collect::<Result<_, _>>();
        self.trusted_proxies = networks.map_err(|rule| wrong("server.trustedProxies", rule))?;
        let hosts = server.strings("trustedHosts")?.iter().map(|text| text.parse()).collect::<Result<_, String>>();
        self.trusted_hosts = hosts.map_err(|rule| wrong("server.trustedHosts", rule))?;
        self.max_connections = server.number("maxConnections")?;
        match self.max_connections {
            Some(0) => Err(wrong("server.maxConnections", "must be at least 1, or no client could connect")),
            _ => Ok(()),
        }
    }

    pub(crate) fn read_audit(&mut self, audit: &mut Section<'_>) -> Result<(), ConfigError> {
        (self.audit_reads, self.audit_writes) = (switch(audit, "reads")?, switch(audit, "writes")?);
        Ok(())
    }

    /// These rules of the flags, together with those of the file.
    #[must_use]
    pub fn over(&self, file: &Self) -> Self {
        let secure_with = self.secure_with.clone().or_else(|| file.secure_with.clone());
        Self {
            require_auth: self.require_auth || file.require_auth || secure_with.is_some(),
            secure_with,
            require_client_cert: self.require_client_cert || file.require_client_cert,
            allow_plain_passwords: self.allow_plain_passwords || file.allow_plain_passwords,
            open_metrics: self.open_metrics || file.open_metrics,
            audit_reads: self.audit_reads || file.audit_reads,
            audit_writes: self.audit_writes || file.audit_writes,
            max_connections: self.max_connections.or(file.max_connections),
            trusted_proxies: if self.trusted_proxies.is_empty() { file } else { self }.trusted_proxies.clone(),
            trusted_hosts: if self.trusted_hosts.is_empty() { file } else { self }.trusted_hosts.clone(),
            private_key: self.private_key.clone(),
            http: self.http.over(&file.http),
        }
    }

    /// Each rule with its key, its flag and its value, for `config show`.
    #[must_use]
    pub fn shown(&self) -> [(&'static str, &'static str, String); 13] {
        let listed = |networks: &[Network]| Vec::from_iter(networks.iter().map(ToString::to_string)).join(",");
        let auth_flag = if self.secure_with.is_some() { "secure_with" } else { "require_auth" };
        [
            ("server.tls.clientCertificates", "require_client_cert", self.require_client_cert.to_string()),
            ("server.requireAuth", auth_flag, self.require_auth.to_string()),
            (
                "server.secureWith",
                "secure_with",
                self.secure_with.iter().map(|path| path.display().to_string()).collect(),
            ),
            ("server.allowPlainPasswords", "allow_plain_passwords", self.allow_plain_passwords.to_string()),
            ("server.openMetrics", "open_metrics", self.open_metrics.to_string()),
            (
                "server.maxConnections",
                "max_connections",
                self.max_connections.map(|most| most.to_string()).unwrap_or_default(),
            ),
            ("server.trustedProxies", "trusted_proxies", listed(&self.trusted_proxies)),
            ("server.trustedHosts", "trusted_hosts", listed(&self.trusted_hosts)),
            ("audit.reads", "audit_reads", self.audit_reads.to_string()),
            ("audit.writes", "audit_writes", self.audit_writes.to_string()),
            ("http.hosts", "http_hosts", self.http.http_hosts.join(",")),
            ("http.corsOrigins", "http_cors_origins", self.http.http_cors_origins.join(",")),
            ("http.appHosts", "http_app_hosts", self.http.http_app_hosts.join(",")),
        ]
    }
}
