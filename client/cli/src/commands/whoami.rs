//! `whoami`: who the caller is to the cluster, and what the caller may do.

use crate::command::Command;
use crate::error::CliError;
use crate::exit::Exit;
use crate::global::Global;

/// Show the current user, roles and permissions
#[derive(clap::Parser)]
#[command(after_help = "\
Examples:
  phoenixmldb-cluster whoami
  phoenixmldb-cluster whoami --json")]
pub(crate) struct WhoAmI {}

impl Command for WhoAmI {
    fn aim(&self) -> String {
        "show the current user".to_owned()
    }

    async fn run(self, global: Global) -> Result<Exit, CliError> {
        let (out, me) = (global.out()?, global.client()?.who_am_i().await?);
        if out.json() {
            out.value("WhoAmI", &me)?;
            return Ok(Exit::Ok);
        }
        let user = match (me.open, me.user.as_str()) {
            (true, _) => "none (the cluster has no users)",
            (false, "") => "anonymous (not logged in)",
            (false, user) => user,
        };
        let or_none = |words: &[String], separator: &str| match words.is_empty() {
            true => "none".to_owned(),
            false => words.join(separator),
        };
        let may = or_none(&me.grants, " ");
        out.text(&format!("User: {user}\nRoles: {}\nPermissions: {may}\n", or_none(&me.roles, ", ")))?;
        Ok(Exit::Ok)
    }
}
