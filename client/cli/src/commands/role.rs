//! `role`: what users may do.

use crate::command::Command;
use crate::error::CliError;
use crate::exit::Exit;
use crate::global::Global;
use crate::table::table;

/// Manage roles and their permissions
#[derive(clap::Parser)]
#[command(after_help = "\
Examples:
  phoenixmldb-cluster role set clerk query,put:orders* get:prices
  phoenixmldb-cluster role ls")]
pub(crate) enum Role {
    /// Create a role, or replace all its permissions
    #[command(after_help = "\
Examples:
  phoenixmldb-cluster role set clerk query,put:orders* get:prices
  phoenixmldb-cluster role set anonymous get query
  phoenixmldb-cluster role set editor get,put:articles get,put:articles@embargo

The permissions are get, put, delete, query, container, call, monitor, operate
and admin. Append :NAME to restrict a grant to one container, or :PREFIX* to
containers with that prefix. Otherwise the grant applies to all containers.

A grant covers unlabeled documents. Append @LABEL to cover those with a label
instead, or @* to cover all.

call[:NAME|:PREFIX*] names endpoints instead of containers, as in call:shop.*
for the resource functions of the application shop. It lets a user call
endpoints that run with their own role and are not public, and nothing else.")]
    Set {
        /// Role name; the role is created if it does not exist
        name: String,
        /// Grants, as PERMISSION[,PERMISSION][:CONTAINER[@LABEL]]; a role without grants allows nothing
        grants: Vec<String>,
    },
    /// Remove a role that is not assigned to any user or group
    #[command(after_help = "\
Examples:
  phoenixmldb-cluster role rm clerk
  phoenixmldb-cluster role rm clerk --json")]
    Rm {
        /// Role name
        name: String,
    },
    /// List roles and their permissions
    #[command(after_help = "\
Examples:
  phoenixmldb-cluster role ls
  phoenixmldb-cluster role ls --json")]
    Ls,
}

impl Command for Role {
    fn aim(&self) -> String {
        match self {
            Self::Set { name, .. } => format!("change role {name}"),
            Self::Rm { name } => format!("remove role {name}"),
            Self::Ls => "list roles".to_owned(),
        }
    }

    async fn run(self, global: Global) -> Result<Exit, CliError> {
        let (out, client) = (global.out()?, global.client()?);
        let missing = match self {
            Self::Set { name, grants } => client.set_role(&name, grants).await?,
            Self::Rm { name } => client.remove_role(&name).await?,
            Self::Ls => {
                let roles = client.list_roles().await?;
                if out.json() {
                    out.value("RoleList", &roles)?;
                    return Ok(Exit::Ok);
                }
                let mut rows = vec![["ROLE", "PERMISSIONS"].map(str::to_owned).to_vec()];
                let allows = |grants: &[String]| if grants.is_empty() { "none".into() } else { grants.join(" ") };
                rows.extend(roles.into_iter().map(|role| vec![role.name, allows(&role.grants)]));
                out.text(&table(&rows))?;
                return Ok(Exit::Ok);
            }
        };
        Ok(out.missing(&missing))
    }
}
