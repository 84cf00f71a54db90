//! The steps that close a cluster: waiting for one to take hold, and all of them one after the other.

use crate::cluster::POLL;
use crate::contexts::write;
use crate::encryption::lacks_encryption;
use crate::error::CliError;
use crate::exit::Exit;
use phoenixmldb_access::{password, roles};
use phoenixmldb_client::admin_v1::SecurityView;
use phoenixmldb_client::{Client, ClusterClientOptions, Credentials, Tls};
use phoenixmldb_types::SecurityLevel;
use std::path::Path;
use std::time::Duration;
use tokio::time::Instant;

/// Waits until all nodes have certificates and encrypt. Error: some do not in time, and nothing else is wrong.
pub(super) async fn settled(
    client: &Client,
    mut view: SecurityView,
    limit: Duration,
) -> Result<SecurityView, CliError> {
    let deadline = Instant::now() + limit;
    while let Some(last) = view.nodes.iter().find(|node| !node.obstacle.is_empty()) {
        if Instant::now() >= deadline {
            let why = format!("the level is {}, but {}: {}", view.level, last.node, last.obstacle);
            return Err(CliError::new(Exit::Timeout, why).next("phoenixmldb-cluster secure"));
        }
        tokio::time::sleep(POLL).await;
        view = client.get_security().await?;
    }
    Ok(view)
}

/// Longest wait for a node to become ready before a rotation is rejected: several heartbeats.
const READY_LIMIT: Duration = Duration::from_secs(5);

/// Rotates the CA and waits for the new certificates. Unless `is_forced`, every node must be ready beforehand.
pub(super) async fn rotate(client: &Client, is_forced: bool, limit: Duration) -> Result<SecurityView, CliError> {
    let before = client.get_security().await?;
    if !is_forced && !before.authorities.is_empty() {
        settled(client, before, limit.min(READY_LIMIT)).await.map_err(|error| match error.exit {
            Exit::Timeout => CliError::new(Exit::Refused, format!("{}; the CA was not changed", error.why))
                .next("start or remove that node, or add --yes to rotate the CA without it"),
            _ => error,
        })?;
    }
    let rotated = if is_forced { client.force_new_authorities().await? } else { client.replace_authorities().await? };
    settled(client, rotated, limit).await.map_err(|error| {
        let why = format!("the new CA is in use, but not every node has confirmed a new certificate: {}", error.why);
        CliError::new(error.exit, why).next(
            "do not rotate again; nodes renew their certificates when they return. Check with: phoenixmldb-cluster secure",
        )
    })
}

/// A client that may close the cluster: a stranger while there are no users, because a password is not sent to another machine
/// before there is encryption; otherwise the admin, with the authorities of an earlier run if the cluster wants encryption.
async fn reach(given: &ClusterClientOptions, encrypted: &ClusterClientOptions) -> Result<Client, CliError> {
    let stranger = Client::new(ClusterClientOptions { credentials: None, ..given.clone() })?;
    if stranger.who_am_i().await.is_ok_and(|me| me.open) {
        return Ok(stranger);
    }
    let admin = Client::new(given.clone())?;
    let Err(refused) = admin.who_am_i().await else { return Ok(admin) };
    match Client::new(encrypted.clone()) {
        Ok(admin) if lacks_encryption(&refused) => Ok(admin),
        Ok(_) | Err(_) => Err(refused.into()),
    }
}

/// Takes the steps that a cluster lacks to be closed in every way, so that it can be run again. The user of `options` becomes the
/// first admin, and `ca` gets the certificates of the authorities. Returns a client of that user. `limit` is the longest wait for
/// the certificates of the nodes.
pub(crate) async fn close_all(options: ClusterClientOptions, ca: &Path, limit: Duration) -> Result<Client, CliError> {
    let Some(Credentials::Password { user, password }) = options.credentials.clone() else {
        return Err(CliError::usage("the name and password of the first admin are required").next("add --user NAME"));
    };
    password::hash(&password).map_err(|error| CliError::usage(error.to_string()).next("choose another password"))?;
    let tls = Some(Tls { ca: Some(ca.to_owned()), ..Tls::default() });
    let closed = ClusterClientOptions { tls, ..options.clone() };
    // Other nodes may refuse this machine until there is a user.
    let [given, encrypted] =
        [options, closed.clone()].map(|options| ClusterClientOptions { no_discovery: true, ..options });
    let client = reach(&given, &encrypted).await?;
    let mut view = client.get_security().await?;
    if view.level.parse().is_ok_and(|level: SecurityLevel| level < SecurityLevel::Peers) {
        settled(&client, client.set_security_level(SecurityLevel::Tls.name()).await?, limit).await?;
        view = client.set_security_level(SecurityLevel::Peers.name()).await?;
    }
    write(ca, view.authorities.as_bytes()).map_err(|error| CliError::io(&error))?;
    let admin = Client::new(encrypted)?;
    if admin.who_am_i().await?.open {
        admin.add_user(&user, Some(&password), vec![roles::ADMIN.to_owned()]).await?;
    }
    let missing = admin.require_login(true).await?;
    if !missing.is_empty() {
        let why = format!("{} did not acknowledge the first user", missing.join(", "));
        return Err(CliError::new(Exit::Partial, why).next("run the command again when all nodes are reachable"));
    }
    admin.shut_out_plain_clients().await?;
    Ok(Client::new(closed)?)
}
