//! `passwd`: another password for the user who has signed in.

use crate::command::Command;
use crate::contexts::{Context, secret_path, write};
use crate::error::CliError;
use crate::exit::Exit;
use crate::global::Global;
use phoenixmldb_client::Credentials;
use std::path::PathBuf;

/// Change your password
#[derive(clap::Parser)]
#[command(after_help = "\
Examples:
  phoenixmldb-cluster passwd
  phoenixmldb-cluster passwd --user anna --secret-file old.txt --password-file password.txt")]
pub(crate) struct Passwd {
    /// File containing the new password, or - for standard input
    #[arg(long, value_name = "FILE")]
    password_file: Option<PathBuf>,
}

impl Command for Passwd {
    fn aim(&self) -> String {
        "change your password".to_owned()
    }

    async fn run(self, global: Global) -> Result<Exit, CliError> {
        let (out, client) = (global.out()?, global.client()?);
        let Some(Credentials::Password { password: old, .. }) = client.options().credentials.clone() else {
            let why = "you must be logged in with a password to change it";
            return Err(CliError::usage(why).next("phoenixmldb-cluster login NAME"));
        };
        let new = global.new_password(self.password_file.as_deref())?;
        let missing = client.change_password(&old, &new).await?;
        // The file that `login` has made goes on working. One that was given belongs to somebody else.
        if let (_, Some((name, Context { secret_file: Some(file), .. }))) = global.target()?
            && file == secret_path(&name)?
            && global.given_secret()?.is_none()
        {
            write(&file, new.as_bytes()).map_err(|error| CliError::io(&error))?;
        }
        Ok(out.missing(&missing))
    }
}
