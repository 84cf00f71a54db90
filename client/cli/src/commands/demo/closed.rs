//! `demo --secure`: closes the cluster of the demo as an operator would, step by step.

use super::home::{AUTHORITY, PASSWORD};
use crate::commands::secure::steps::close_all;
use crate::contexts::{Context, ContextTls, write};
use crate::error::CliError;
use crate::login::credentials;
use phoenixmldb_client::{Client, ClusterClientOptions};
use std::path::Path;
use std::time::Duration;

const ADMIN: &str = "admin";

/// Longest wait until all nodes have certificates: they ask for them twice a second.
const CERTIFICATES: Duration = Duration::from_secs(60);

/// Closes a cluster that has just formed: nodes need certificates, clients have to encrypt and to sign in. Returns a client
/// that may do everything, and the context for the next command. The password is made up, and lies in `folder`.
pub(super) async fn close(client: &Client, folder: &Path) -> Result<(Client, Context), CliError> {
    let (ca, secret_file) = (folder.join(AUTHORITY), folder.join(PASSWORD));
    // Two of them have 244 random bits.
    let password = [uuid::Uuid::new_v4(), uuid::Uuid::new_v4()].map(|id| id.simple().to_string()).concat();
    write(&secret_file, password.as_bytes()).map_err(|error| CliError::io(&error))?;
    let credentials = Some(credentials(Some(ADMIN.to_owned()), password));
    let options = ClusterClientOptions { credentials, ..client.options().clone() };
    let admin = Box::pin(close_all(options, &ca, CERTIFICATES)).await?;
    let tls = Some(ContextTls { ca: Some(ca), ..ContextTls::default() });
    let endpoints = client.options().nodes.clone();
    Ok((
        admin,
        Context { endpoints, tls, user: Some(ADMIN.to_owned()), secret_file: Some(secret_file), provider: None },
    ))
}
