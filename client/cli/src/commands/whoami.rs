//! `whoami`: who the caller is to the cluster, and what the caller may do.

use crate::command::Command;
use crate::error::CliError;
use crate::exit::Exit;
use crate::global::Global;
use phoenixmldb_client::admin_v1::WhoAmIResponse;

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
        out.text(&describe(&me))?;
        Ok(Exit::Ok)
    }
}

/// The ID of a user, with the display name that a provider has given them.
pub(crate) fn user_text(id: &str, name: &str) -> String {
    crate::output::shown(&if name.is_empty() { id.to_owned() } else { format!("{id} ({name})") }).into_owned()
}

pub(super) fn describe(me: &WhoAmIResponse) -> String {
    let user = match (me.open, me.user.as_str()) {
        (true, _) => "none (the cluster has no users)".to_owned(),
        (false, "") => "anonymous (not logged in)".to_owned(),
        (false, user) => user_text(user, &me.name),
    };
    let or_none = |words: &[String], separator: &str| match words.is_empty() {
        true => "none".to_owned(),
        false => words.join(separator),
    };
    let groups = if me.groups.is_empty() { String::new() } else { format!("Groups: {}\n", me.groups.join(", ")) };
    format!("User: {user}\n{groups}Roles: {}\nPermissions: {}\n", or_none(&me.roles, ", "), or_none(&me.grants, " "))
}
