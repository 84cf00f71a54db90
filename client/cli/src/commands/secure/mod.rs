//! `secure`: how closed the cluster is, and the steps to close it.

mod all;
pub(crate) mod expiry;
pub(crate) mod steps;
mod text;

use crate::command::Command;
use crate::error::CliError;
use crate::exit::Exit;
use crate::files::{read_text, save};
use crate::global::Global;
use crate::output::Out;
use futures::future::join_all;
use phoenixmldb_client::Client;
use phoenixmldb_client::admin_v1::SecurityView;
use phoenixmldb_status::Finding;
use phoenixmldb_types::clock::{Clock, SystemClock};
use phoenixmldb_types::{SecurityLevel, shell};
use std::path::{Path, PathBuf};
use steps::{rotate, settled};

/// Show who may connect, or require TLS and authentication
#[derive(clap::Parser)]
#[command(after_help = "\
Examples:
  phoenixmldb-cluster secure
  phoenixmldb-cluster secure peers
  phoenixmldb-cluster secure login
  phoenixmldb-cluster secure --all --user admin --secret-file password.txt --ca ca.crt --yes")]
pub(crate) struct Secure {
    /// What to require. peers: a join token from every new node. clients: TLS from clients too. login: credentials from
    /// all clients, including trusted hosts. tls: encryption between nodes, which every cluster has
    #[arg(value_parser = closed)]
    level: Option<SecurityLevel>,
    /// Stop requiring it. Nodes always keep their mutual TLS
    #[arg(long, requires = "level")]
    undo: bool,
    /// Rotate the certificate authority (CA) without downtime; a second rotation revokes the current CA. All
    /// nodes must be up, unless --yes is given
    #[arg(long, conflicts_with = "level")]
    new_authority: bool,
    /// Write the CA certificates to this file, for use with --tls-ca
    #[arg(long, value_name = "FILE")]
    ca: Option<PathBuf>,
    /// Enable all levels at once, with --user as the first admin. Clients without TLS or credentials are locked out
    #[arg(long, requires = "ca", conflicts_with_all = ["level", "new_authority", "chain", "no_chain"])]
    all: bool,
    /// Write a certificate signing request (CSR) for the cluster's CA to this file, for an external CA to sign
    #[arg(long, value_name = "FILE")]
    request: Option<PathBuf>,
    /// Install the certificate chain issued for that request; clients that trust the external CA then accept the nodes
    #[arg(long, value_name = "FILE", conflicts_with_all = ["level", "new_authority"])]
    chain: Option<PathBuf>,
    /// Stop presenting the external CA's certificate chain
    #[arg(long, conflicts_with_all = ["level", "new_authority", "chain"])]
    no_chain: bool,
}

/// Reads a level that closes something.
fn closed(text: &str) -> Result<SecurityLevel, String> {
    match text.parse()? {
        SecurityLevel::Open => Err("expected peers, clients or login; nodes always use TLS".to_owned()),
        level => Ok(level),
    }
}

/// The level before this one. Logins do not depend on what is encrypted.
fn before(level: SecurityLevel) -> SecurityLevel {
    let is_before = |other: &SecurityLevel| *other < level && *other != SecurityLevel::Login;
    SecurityLevel::ALL.into_iter().rev().find(is_before).unwrap_or_default()
}

/// Writes something of the cluster's authority to a file, and says what to do with it.
fn write(out: &Out, view: &SecurityView, text: &str, file: &Path, note: &str) -> Result<(), CliError> {
    if view.authorities.is_empty() {
        let why = "the cluster has no certificate authority yet";
        return Err(CliError::new(Exit::Refused, why)
            .next("wait until it has formed; after an upgrade, run: phoenixmldb-cluster finalize"));
    }
    if text.is_empty() {
        let why = "the control leader does not have the CA key yet, or its version does not support this";
        return Err(CliError::new(Exit::Unhealthy, why).next("try again in a moment"));
    }
    save(file, text.as_bytes(), false)?;
    out.note(note);
    Ok(())
}

/// The certificates in a file. A key in it stays on this machine.
fn read_chain(file: &Path) -> Result<String, CliError> {
    const ENDS: &str = "-----END CERTIFICATE-----";
    let text = read_text(file, "--chain").unwrap_or_default();
    let blocks = text.split_inclusive(ENDS).filter(|block| block.ends_with(ENDS));
    let chain: String = blocks
        .filter_map(|block| Some(format!("{}\n", &block[block.rfind("-----BEGIN CERTIFICATE-----")?..])))
        .collect();
    if chain.is_empty() {
        // A file that cannot be read has another cause than one that is no text.
        fs_err::read(file).map_err(|error| CliError::io(&error))?;
        let why = format!("--chain: {} contains no PEM certificate", file.display());
        return Err(CliError::usage(why).next("convert a DER file with: openssl x509 -inform der -in FILE"));
    }
    Ok(chain)
}

/// The result with `--json`.
#[derive(serde::Serialize)]
#[serde(rename_all = "camelCase")]
struct Report<'a> {
    #[serde(flatten)]
    view: &'a SecurityView,
    #[serde(skip_serializing_if = "Option::is_none")]
    login_required: Option<bool>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    expiring_certificates: Vec<Finding>,
}

/// The certificates that expire soon, on the nodes that respond.
async fn expiring_certificates(client: &Client, view: &SecurityView) -> Vec<Finding> {
    let mut pages = Vec::new();
    for node in &view.nodes {
        pages.push(async move { (node.node.clone(), client.get_node_metrics(&node.node).await.unwrap_or_default()) });
    }
    expiry::expiring(&join_all(pages).await, SystemClock.wall_ms())
}

impl Command for Secure {
    fn aim(&self) -> String {
        match self.level {
            Some(level) if self.undo => format!("revert security level {level}"),
            Some(level) => format!("enable security level {level}"),
            None if self.new_authority => "complete the rotation of the certificate authority".to_owned(),
            None if self.all => "secure the cluster".to_owned(),
            None if self.chain.is_some() || self.no_chain => "change the certificate chain".to_owned(),
            None => "show the security level".to_owned(),
        }
    }

    async fn run(self, global: Global) -> Result<Exit, CliError> {
        let out = global.out()?;
        let client = match self.ca.as_deref().filter(|_| self.all) {
            Some(ca) => Box::pin(all::secure_all(&global, &out, ca)).await?,
            None => global.client()?,
        };
        // Who is let in does not depend on what is encrypted.
        if self.level == Some(SecurityLevel::Login) {
            let missing = client.require_login(!self.undo).await?;
            out.note(if self.undo {
                "trusted hosts are admitted without credentials again, with the role anonymous"
            } else {
                "clients must now log in; to save your own credentials, run: phoenixmldb-cluster login NAME"
            });
            return Ok(out.missing(&missing));
        }
        // Asked before the change, which may lock out this client.
        let caller = match client.who_am_i().await {
            Ok(caller) => Some(caller),
            Err(error) if error.code().is_some() => None,
            Err(error) => return Err(error.into()),
        };
        let view = match self.level {
            None if self.new_authority => Box::pin(rotate(&client, global.yes, global.timeout)).await?,
            None if self.no_chain => client.set_chain("").await?,
            None => match &self.chain {
                Some(file) => client.set_chain(&read_chain(file)?).await?,
                None => client.get_security().await?,
            },
            Some(level) if self.undo => client.lower_security_level(before(level).name()).await?,
            Some(SecurityLevel::Clients) if global.yes => client.shut_out_plain_clients().await?,
            Some(SecurityLevel::Tls) => {
                let view = client.set_security_level(SecurityLevel::Tls.name()).await?;
                settled(&client, view, global.timeout).await?
            }
            Some(level) => client.set_security_level(level.name()).await?,
        };
        if let Some(file) = &self.ca {
            let note = format!("CA certificate written; use it with: --tls-ca {}", shell::path(file));
            write(&out, &view, &view.authorities, file, &note)?;
        }
        if let Some(file) = &self.request {
            let note =
                "certificate signing request written; have it signed, then: phoenixmldb-cluster secure --chain FILE";
            write(&out, &view, &view.signing_request, file, note)?;
        }
        // Right after a change, the nodes may still report the certificates that it replaces.
        let is_change = self.level.is_some() || self.new_authority || self.chain.is_some() || self.no_chain;
        let expiring = if is_change { Vec::new() } else { expiring_certificates(&client, &view).await };
        if out.json() {
            let login_required = caller.map(|caller| caller.login_required);
            out.value("Security", &Report { view: &view, login_required, expiring_certificates: expiring })?;
        } else {
            out.text(&text::shown(&view, caller.as_ref(), &expiring))?;
        }
        if view.level == SecurityLevel::Clients.name() && client.options().tls.is_none() {
            out.note("further commands need TLS: pass --tls-ca ca.crt, or set PHOENIXMLDB_TLS_CA");
        }
        Ok(Exit::Ok)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn undoing_a_level_leads_to_the_one_before() {
        assert_eq!(before(SecurityLevel::Tls), SecurityLevel::Open);
        assert_eq!(before(SecurityLevel::Clients), SecurityLevel::Peers);
        assert!(closed("open").is_err());
    }
}
