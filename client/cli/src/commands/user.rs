//! `user`: who may use the cluster.

use crate::cluster::POLL;
use crate::command::Command;
use crate::error::CliError;
use crate::exit::Exit;
use crate::files::save;
use crate::global::Global;
use crate::table::table;
use phoenixmldb_access::{AccessError, names, password};
use phoenixmldb_types::access::Hidden;
use phoenixmldb_types::user_reset::{USER_RESET_FILE, UserReset};
use std::path::{Path, PathBuf};
use std::time::Duration;
use tokio::time::Instant;

/// Manage users, their roles and passwords
#[derive(clap::Parser)]
#[command(after_help = "\
Examples:
  phoenixmldb-cluster user add anna --role admin
  phoenixmldb-cluster user ls

A cluster without users does not check permissions. Once the first user exists,
trusted hosts without credentials have the anonymous role, which allows everything
except managing users. Run phoenixmldb-cluster secure login to reject them.")]
pub(crate) enum User {
    /// Add a user; the first user must have the admin role
    #[command(after_help = "\
Examples:
  phoenixmldb-cluster user add anna --role admin
  phoenixmldb-cluster user add bob --role reader --password-file password.txt
  phoenixmldb-cluster user add importer --role writer --no-password")]
    Add {
        /// User name (case-insensitive)
        name: String,
        /// Role to assign, as shown by `role ls`; repeatable
        #[arg(long = "role", required = true, value_name = "ROLE")]
        roles: Vec<String>,
        /// File containing the password, or - for standard input [default: prompt]
        #[arg(long, value_name = "FILE")]
        password_file: Option<PathBuf>,
        /// Create the user without a password, for use with API keys
        #[arg(long, conflicts_with = "password_file")]
        no_password: bool,
    },
    /// Replace a user's roles
    #[command(after_help = "\
Examples:
  phoenixmldb-cluster user set bob --role reader --role clerk
  phoenixmldb-cluster user set bob --role admin")]
    Set {
        /// User name
        name: String,
        /// Role to assign; repeatable. All other roles are removed
        #[arg(long = "role", required = true, value_name = "ROLE")]
        roles: Vec<String>,
    },
    /// Reset a user's password
    #[command(after_help = "\
Examples:
  phoenixmldb-cluster user reset bob
  phoenixmldb-cluster user reset bob --password-file password.txt

If no admin can log in, run this on a node's host as the owner of its data
directory:
  phoenixmldb-cluster user reset anna --data /data/node1")]
    Reset {
        /// User name
        name: String,
        /// File containing the new password, or - for standard input [default: prompt]
        #[arg(long, value_name = "FILE")]
        password_file: Option<PathBuf>,
        /// Data directory of a running local node; its owner does not need to log in
        #[arg(long, value_name = "DIR")]
        data: Option<PathBuf>,
    },
    /// Remove a user and all their API keys
    #[command(after_help = "\
Examples:
  phoenixmldb-cluster user rm bob
  phoenixmldb-cluster user rm bob --yes")]
    Rm {
        /// User name
        name: String,
    },
    /// List users
    #[command(after_help = "\
Examples:
  phoenixmldb-cluster user ls
  phoenixmldb-cluster user ls --json")]
    Ls,
}

/// Leaves the hash of a new password in the folder of a node, and waits until the node has taken it.
async fn reset_through(folder: &Path, name: &str, password: &str, limit: Duration) -> Result<(), CliError> {
    let invalid = |error: AccessError| CliError::usage(error.to_string()).next("phoenixmldb-cluster user reset --help");
    let (name, password) = (names::name(name).map_err(invalid)?, password::hash(password).map_err(invalid)?);
    let file = folder.join(USER_RESET_FILE);
    let asked = UserReset { name, password: Hidden(password), refused: None };
    let text = serde_json::to_vec(&asked).map_err(|error| CliError::new(Exit::Failed, error.to_string()))?;
    save(&file, &text, true)?;
    let deadline = Instant::now() + limit;
    loop {
        let answer = match fs_err::read(&file) {
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(()),
            read => serde_json::from_slice::<UserReset>(&read.map_err(|error| CliError::io(&error))?).ok(),
        };
        let refused = answer.and_then(|answer| answer.refused);
        if refused.is_none() && Instant::now() < deadline {
            tokio::time::sleep(POLL).await;
            continue;
        }
        fs_err::remove_file(&file).map_err(|error| CliError::io(&error))?;
        return Err(match refused {
            Some(why) => CliError::new(Exit::Refused, why).next("phoenixmldb-cluster user ls"),
            None => {
                CliError::new(Exit::Timeout, format!("no running node picked up the request in {}", folder.display()))
                    .next("pass the --data directory of a running node")
            }
        });
    }
}

impl Command for User {
    fn aim(&self) -> String {
        match self {
            Self::Add { name, .. } => format!("add user {name}"),
            Self::Set { name, .. } => format!("change the roles of {name}"),
            Self::Reset { name, .. } => format!("reset the password of {name}"),
            Self::Rm { name } => format!("remove user {name}"),
            Self::Ls => "list users".to_owned(),
        }
    }

    async fn run(self, global: Global) -> Result<Exit, CliError> {
        if let Self::Reset { name, password_file, data: Some(folder) } = self {
            let password = global.new_password(password_file.as_deref())?;
            reset_through(&folder, &name, &password, global.timeout).await?;
            global.out()?.note(&format!("the password of {name} was reset"));
            return Ok(Exit::Ok);
        }
        let (out, client) = (global.out()?, global.client()?);
        let missing = match self {
            Self::Add { name, roles, password_file, no_password } => {
                let password = if no_password { None } else { Some(global.new_password(password_file.as_deref())?) };
                let added = format!("added user {name} with roles: {}", roles.join(", "));
                let missing = client.add_user(&name, password.as_deref(), roles).await?;
                out.note(&added);
                missing
            }
            Self::Set { name, roles } => {
                let changed = format!("user {name} now has roles: {}", roles.join(", "));
                let missing = client.set_user(&name, None, roles).await?;
                out.note(&changed);
                missing
            }
            Self::Reset { name, password_file, data: _ } => {
                let password = global.new_password(password_file.as_deref())?;
                let missing = client.set_user(&name, Some(&password), Vec::new()).await?;
                out.note(&format!("the password of {name} was reset"));
                missing
            }
            Self::Rm { name } => {
                global.confirm("user", &name, "removes the user and all their API keys")?;
                let missing = client.remove_user(&name).await?;
                out.note(&format!("removed user {name}"));
                missing
            }
            Self::Ls => {
                let users = client.list_users().await?;
                if out.json() {
                    out.value("UserList", &users)?;
                    return Ok(Exit::Ok);
                }
                let mut rows = vec![["USER", "ROLES", "PASSWORD", "KEYS"].map(str::to_owned).to_vec()];
                rows.extend(users.into_iter().map(|user| {
                    let password = if user.has_password { "yes" } else { "no" };
                    vec![user.name, user.roles.join(","), password.to_owned(), user.keys.to_string()]
                }));
                out.text(&table(&rows))?;
                return Ok(Exit::Ok);
            }
        };
        Ok(out.missing(&missing))
    }
}
