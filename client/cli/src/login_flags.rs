//! The flags with which every command can sign in.

use std::path::PathBuf;

/// The flags with which every command can sign in.
#[derive(clap::Args, Clone, Debug, Default)]
pub(crate) struct LoginFlags {
    /// User to sign in as; without one the secret is a key [env: PHOENIXMLDB_USER=]
    #[arg(long, global = true, value_name = "NAME")]
    pub(crate) user: Option<String>,
    /// File with the password or the key; - is standard input [env: PHOENIXMLDB_SECRET_FILE=, or PHOENIXMLDB_SECRET=]
    #[arg(long, global = true, value_name = "FILE")]
    pub(crate) secret_file: Option<PathBuf>,
    /// Send the password or the key also without encryption, to nodes that take it so
    #[arg(long, global = true, hide_short_help = true)]
    pub(crate) allow_plain_passwords: bool,
}
