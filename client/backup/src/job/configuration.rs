//! Reads how a cluster is protected and configured: for its backup, and to compare the target of a restore with that.

use crate::Configuration;
use crate::job::{Cause, JobError};
use phoenixmldb_access::roles::ANONYMOUS;
use phoenixmldb_client::admin_v1::ExportAccessResponse;
use phoenixmldb_client::{Client, ClientError, Code};
use phoenixmldb_types::Access;

/// A configuration, and what the node has not told of it.
pub(crate) struct Observed {
    pub(crate) configuration: Configuration,
    /// Why the node has refused to export its users. The role of anonymous callers is then unknown too.
    pub(crate) refusal: Option<ClientError>,
}

/// Error: the text is not the access control of a cluster.
pub(crate) fn parse_access(text: &[u8]) -> Result<Access, JobError> {
    // The message of the library could repeat a hash.
    serde_json::from_slice(text).map_err(|error| {
        JobError::new(Cause::Failed, format!("the users cannot be read: parse error at column {}", error.column()))
            .next("use phoenixmldb-cluster from the release of the cluster")
    })
}

pub(crate) async fn observe(client: &Client) -> Result<Observed, JobError> {
    let exported = client.export_configuration().await;
    let me = client.who_am_i().await?;
    let (exported, access, refusal) = match exported {
        Ok(exported) => {
            let access = parse_access(&exported.access)?;
            (exported, access, None)
        }
        // No node sends hashes unencrypted, and one of 0.6.0 exports only to an administrator.
        Err(error) if matches!(error.code(), Some(Code::Refused | Code::PermissionDenied)) => {
            let mut access = Access { requires_login: me.login_required, ..Access::default() };
            let is_anonymous = !me.open && me.user.is_empty();
            access.roles.extend(is_anonymous.then(|| (ANONYMOUS.to_owned(), me.grants.clone())));
            (ExportAccessResponse::default(), access, (!me.open && !is_anonymous).then_some(error))
        }
        Err(error) => return Err(error.into()),
    };
    let tls_required = match exported.settings.is_empty() {
        true => client.get_security().await?.level == "clients",
        false => exported.tls_required,
    };
    let changed = exported.settings.iter().filter(|setting| !setting.before.is_empty());
    let configuration = Configuration {
        has_users: !me.open || !access.is_open(),
        access,
        tls_required,
        changed_settings: changed.map(|setting| setting.key.clone()).collect(),
        settings: exported.settings.into_iter().map(|setting| (setting.key, setting.value)).collect(),
    };
    Ok(Observed { configuration, refusal })
}
