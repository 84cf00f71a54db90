//! The flags with which every command can sign in.

use std::path::PathBuf;

/// The flags with which every command can sign in.
#[derive(clap::Args, Clone, Debug, Default)]
pub(crate) struct LoginFlags {
    /// User to log in as; if omitted, the secret is treated as an API key or token [env: PHOENIXMLDB_USER]
    #[arg(long, global = true, value_name = "NAME")]
    pub(crate) user: Option<String>,
    /// File containing the password or API key, or - for standard input [env: PHOENIXMLDB_SECRET_FILE, or
    /// PHOENIXMLDB_SECRET for the secret itself]
    #[arg(long, global = true, value_name = "FILE")]
    pub(crate) secret_file: Option<PathBuf>,
    /// Allow sending the password or API key without TLS, to nodes that accept it
    #[arg(long, global = true, hide_short_help = true)]
    pub(crate) allow_plain_passwords: bool,
}
