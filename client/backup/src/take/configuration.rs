//! What a backup has of the cluster's users, protection and settings.

use super::Options;
use crate::Configuration;
use crate::job::configuration::{Observed, observe};
use crate::job::{JobError, Observer};
use phoenixmldb_access::roles::ANONYMOUS;
use phoenixmldb_client::{Client, Code};
use phoenixmldb_types::Access;

/// Returns the configuration to save, and adds what should be in it but is not to `missing`.
pub(super) async fn saved(
    observer: &dyn Observer,
    client: &Client,
    what: &Options,
    missing: &mut Vec<String>,
) -> Result<Configuration, JobError> {
    let Observed { mut configuration, refusal } = observe(client).await?;
    if refusal.is_some() {
        configuration.access.roles.insert(ANONYMOUS.to_owned(), Vec::new());
    }
    if what.sealed_secrets.is_some() {
        configuration.access.users.clear();
        configuration.access.keys.clear();
        configuration.access.roles.retain(|name, _| name == ANONYMOUS);
    }
    let Configuration { has_users, tls_required, ref access, ref settings, .. } = configuration;
    if !what.containers.is_empty() {
        let roles = access.roles.get_key_value(ANONYMOUS).map(|(name, grants)| (name.clone(), grants.clone()));
        let access =
            Access { roles: roles.into_iter().collect(), requires_login: access.requires_login, ..Access::default() };
        return Ok(Configuration { has_users, access, tls_required, ..Configuration::default() });
    }
    match refusal {
        Some(error) if error.code() == Some(Code::Refused) => {
            missing.push(format!("users, roles, API keys and settings are left out: {error}; connect with TLS"));
        }
        _ if settings.is_empty() => {
            observer.note("the node runs an earlier release, which does not export its settings")
        }
        _ => {}
    }
    if has_users && access.users.is_empty() && what.sealed_secrets.is_none() {
        observer.note("this account may not list users, so the backup records only how the cluster is protected");
    }
    Ok(configuration)
}
