//! `allow`: lists or changes the hosts that may connect without credentials.

use crate::command::Command;
use crate::error::CliError;
use crate::exit::Exit;
use crate::global::Global;
use crate::output::Out;
use phoenixmldb_client::Client;
use phoenixmldb_types::Network;
use std::net::SocketAddr;

/// List or change the hosts that may connect without credentials
///
/// Loopback addresses and the hosts of the members are always trusted. Every other client must be on this list, or log
/// in. Behind a proxy that is listed in --trusted-proxies, the client's own address counts.
#[derive(clap::Parser)]
#[command(after_help = "\
Examples:
  phoenixmldb-cluster allow
  phoenixmldb-cluster allow 10.0.0.7
  phoenixmldb-cluster allow 10.0.1.0/24 fd00:1::/64
  phoenixmldb-cluster allow --undo 10.0.0.7")]
pub(crate) struct Allow {
    /// IP addresses, or networks in CIDR notation [default: list the trusted hosts]
    #[arg(value_name = "NETWORK", value_delimiter = ',')]
    networks: Vec<Network>,
    /// Remove every entry within these networks. Their transfers in progress end
    #[arg(long, requires = "networks")]
    undo: bool,
}

/// Whether a network is larger than any private IPv4 network, which is usually a mistyped prefix.
fn is_vast(network: &Network) -> bool {
    network.to_string().split_once('/').is_some_and(|(_, bits)| bits.parse().is_ok_and(|bits: u8| bits < 8))
}

async fn list(out: &Out, client: &Client) -> Result<Exit, CliError> {
    let view = client.get_security().await?;
    if out.json() {
        let value = serde_json::json!({
            "networks": view.trusted_hosts, "adopting": view.adopting_hosts, "enforced": view.hosts_enforced,
        });
        out.value("TrustedHosts", &value)?;
        return Ok(Exit::Ok);
    }
    view.trusted_hosts.iter().try_for_each(|network| out.line(network))?;
    if view.adopting_hosts {
        out.note("note: until the first document is stored, any private host can connect, and is added when it writes");
    } else if !view.hosts_enforced {
        out.note("note: until the upgrade is finalized, any private host can connect, and is added to this list");
    } else if view.trusted_hosts.is_empty() {
        out.note("only loopback addresses and the hosts of the members are trusted");
    }
    Ok(Exit::Ok)
}

/// Explains why an allowed host would still be unable to connect.
async fn note_obstacles(out: &Out, client: &Client) {
    if client.who_am_i().await.is_ok_and(|me| me.login_required) {
        out.note("note: the cluster requires a login, so the list has no effect until: phoenixmldb-cluster secure login --undo");
    }
    let is_loopback = |address: &str| address.parse::<SocketAddr>().is_ok_and(|address| address.ip().is_loopback());
    let nodes = client.get_cluster().await.map(|cluster| cluster.nodes).unwrap_or_default();
    if !nodes.is_empty() && nodes.iter().all(|node| is_loopback(&node.client_address)) {
        out.note("note: the server has a loopback address; for other hosts to reach it, restart it with: --bind ::");
    }
}

impl Command for Allow {
    fn aim(&self) -> String {
        if self.networks.is_empty() { "list the trusted hosts" } else { "change the trusted hosts" }.to_owned()
    }

    async fn run(self, global: Global) -> Result<Exit, CliError> {
        let (out, client) = (global.out()?, global.client()?);
        if self.networks.is_empty() {
            return list(&out, &client).await;
        }
        if let Some(all) = self.networks.iter().find(|network| is_vast(network) && !self.undo) {
            global.confirm(
                "network",
                &all.to_string(),
                "lets a large part of the Internet connect without credentials",
            )?;
        }
        let networks = Vec::from_iter(self.networks.iter().map(ToString::to_string));
        let mut removed = if self.undo { client.get_security().await?.trusted_hosts } else { Vec::new() };
        removed.retain(|entry| entry.parse().is_ok_and(|entry| self.networks.iter().any(|given| given.covers(&entry))));
        let missing = client.allow_hosts(&networks, self.undo).await?;
        if self.undo && removed.is_empty() {
            out.note(
                "nothing was removed, because the list has no such entry; loopback and members are always trusted",
            );
        } else if self.undo {
            out.note(&format!("no longer on the list of trusted hosts: {}", removed.join(", ")));
        } else {
            out.note(&format!("now trusted: {}", networks.join(", ")));
            note_obstacles(&out, &client).await;
        }
        Ok(out.missing(&missing))
    }
}
