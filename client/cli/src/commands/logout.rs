//! `logout`: removes the credentials that `login` has saved.

use crate::command::Command;
use crate::commands::login::Login;
use crate::error::CliError;
use crate::exit::Exit;
use crate::global::Global;
use serde_json::json;

/// Remove the saved credentials from the context
#[derive(clap::Parser)]
#[command(after_help = "\
Examples:
  phoenixmldb-cluster logout
  phoenixmldb-cluster logout --context production

A password that login has saved is deleted. A file that you passed to
--secret-file is kept, and the password or API key itself stays valid.")]
pub(crate) struct Logout {}

impl Command for Logout {
    fn aim(&self) -> String {
        "log out".to_owned()
    }

    async fn run(self, global: Global) -> Result<Exit, CliError> {
        let out = global.out()?;
        let known = global.target()?.1.filter(|(_, context)| context.secret_file.is_some());
        let name = known.map(|(name, _)| name);
        if name.is_some() {
            Login::forget(&global)?;
        }
        if out.json() {
            out.value("Logout", &json!({ "context": name, "loggedOut": name.is_some() }))?;
        } else if let Some(name) = name {
            out.line(&format!("logged out of context {name}"))?;
        } else {
            out.line("no credentials are saved for this cluster")?;
        }
        Ok(Exit::Ok)
    }
}
