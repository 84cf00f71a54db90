//! `secure --all`: obtains the first admin's password, secures the cluster, and saves what later commands need.

use super::steps::close_all;
use crate::commands::login::keep;
use crate::contexts::{Context, ContextTls, Contexts, secret_path};
use crate::error::CliError;
use crate::global::Global;
use crate::login::credentials;
use crate::output::Out;
use phoenixmldb_client::{Client, ClusterClientOptions, Credentials};
use phoenixmldb_types::shell;
use std::path::Path;

/// The context for these addresses: the one in use, another one that has them, or a new one named after the first.
fn context_name(contexts: &Contexts, in_use: Option<String>, nodes: &[String]) -> String {
    let with_nodes = contexts.contexts.iter().find(|(_, context)| context.endpoints == nodes);
    let existing = in_use.or_else(|| with_nodes.map(|(name, _)| name.clone()));
    existing.or_else(|| nodes.first().cloned()).unwrap_or_default()
}

/// Saves the CA and the admin's login in a context, and returns its name. A password from the environment is not saved,
/// because later commands find it there.
fn save(global: &Global, options: &ClusterClientOptions, ca: &Path, is_typed: bool) -> Result<String, CliError> {
    let resolve = |path: &Path| fs_err::canonicalize(path).map_err(|error| CliError::io(&error));
    let mut contexts = Contexts::load()?;
    let name = context_name(&contexts, global.target()?.1.map(|(name, _)| name), &options.nodes);
    let mut context = contexts.contexts.get(&name).cloned().unwrap_or_default();
    if let Some(Credentials::Password { user, password }) = &options.credentials {
        let given = global.login.secret_file.as_deref();
        // Standard input and pipes cannot be read a second time.
        if let Some(file) = given.filter(|file| *file != Path::new("-") && file.is_file()) {
            context.secret_file = Some(resolve(file)?);
            context.user = Some(user.clone());
        } else if is_typed || given.is_some() {
            let file = secret_path(&name)?;
            keep(&file, password)?;
            context.secret_file = Some(file);
            context.user = Some(user.clone());
        }
    }
    let tls = Some(ContextTls { ca: Some(resolve(ca)?), ..ContextTls::default() });
    contexts.contexts.insert(name.clone(), Context { endpoints: options.nodes.clone(), tls, ..context });
    contexts.current = Some(name.clone());
    contexts.save()?;
    Ok(name)
}

/// Enables every level, and returns a client of the first admin.
pub(super) async fn secure_all(global: &Global, out: &Out, ca: &Path) -> Result<Client, CliError> {
    let (nodes, context) = global.target()?;
    let context = context.map(|(_, context)| context).unwrap_or_default();
    let user = global.given_user();
    let secret = global.given_secret()?;
    let is_saved = context.secret_file.is_some() && context.user == user;
    let is_typed = secret.is_none() && user.is_some() && !is_saved;
    let secret = match user.as_deref().filter(|_| is_typed) {
        // Asked for twice, because a typing error would lock out the only admin.
        Some(user) => Some(global.new_secret(&format!("password for {user}"), "--secret-file", None)?),
        None => secret,
    };
    let login = match secret {
        Some(secret) => Some(credentials(user.clone(), secret)),
        None => global.credentials(Some(context.clone()))?,
    };
    let options = ClusterClientOptions { credentials: login, ..global.unsigned_options(nodes, context) };
    let admin = user.unwrap_or_else(|| "admin".to_owned());
    global.confirm("admin", &admin, "locks out every client that does not use TLS and authenticate")?;
    let client = Box::pin(close_all(options.clone(), ca, global.timeout)).await?;
    let elsewhere = format!("phoenixmldb-cluster login {} --tls-ca {}", shell::word(&admin), shell::path(ca));
    // The cluster is secured even if there is no home directory to write to, as in a container.
    match save(global, &options, ca, is_typed) {
        Ok(name) => out.note(&format!("context {name} now connects with TLS; on other machines, run: {elsewhere}")),
        Err(error) => {
            out.note(&format!("the context was not saved: {error}; before the next command, run: {elsewhere}"))
        }
    }
    Ok(client)
}
