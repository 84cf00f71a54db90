//! `login`: checks a user's password or a key, and remembers where it is.

use crate::command::Command;
use crate::contexts::{Context, ContextTls, Contexts, secret_path, write};
use crate::encryption::lacks_encryption;
use crate::error::CliError;
use crate::exit::Exit;
use crate::global::Global;
use crate::login::credentials;
use phoenixmldb_client::{Client, ClusterClientOptions, Tls};
use std::path::{Path, PathBuf};

/// The context of a cluster that was only given by its addresses.
const CONTEXT_DEFAULT: &str = "default";

/// Log in and save the credentials in the context
#[derive(clap::Parser)]
#[command(after_help = "\
Examples:
  phoenixmldb-cluster login anna
  phoenixmldb-cluster login anna --secret-file password.txt
  phoenixmldb-cluster login --secret-file key.txt
  phoenixmldb-cluster login --forget

A password entered at the prompt is saved next to the contexts file, readable
only by you. With --secret-file, the context stores only the path. Without a
user name, the secret is treated as an API key.

If the cluster requires TLS and its certificate authority (CA) is not yet
trusted, you are asked to confirm the CA's fingerprint.")]
pub(crate) struct Login {
    /// User name [default: the context's user]
    name: Option<String>,
    /// Remove the saved credentials from the context, like logout
    #[arg(long, conflicts_with = "name")]
    forget: bool,
    /// Trust the cluster's CA if it has this fingerprint, as shown by `secure`
    #[arg(long, value_name = "FINGERPRINT", conflicts_with = "forget")]
    trust: Option<String>,
}

/// Writes a file beside that of the contexts.
pub(super) fn keep(path: &Path, text: &str) -> Result<(), CliError> {
    let folder = path.parent().map_or(Ok(()), fs_err::create_dir_all);
    folder.and_then(|()| write(path, text.as_bytes())).map_err(|error| CliError::io(&error))
}

/// The certificate of the cluster's authority, once somebody has vouched for its fingerprint. The node that tells it is not verified,
/// and gets no login. `None`: the cluster has none.
async fn trusted_authority(
    global: &Global,
    nodes: Vec<String>,
    vouched: Option<&str>,
) -> Result<Option<String>, CliError> {
    let tls = Some(Tls { skip_verify: true, ..Tls::default() });
    let options =
        ClusterClientOptions { tls, no_discovery: true, ..global.unsigned_options(nodes, Context::default()) };
    let Ok(Some(authority)) = Client::new(options)?.get_authority().await else { return Ok(None) };
    let has = format!("the cluster's CA has fingerprint {}", authority.fingerprint);
    let compare = "compare it with the output of `phoenixmldb-cluster secure` on a node";
    let is_trusted = match vouched {
        // OpenSSL writes capitals with colons.
        Some(vouched) => vouched.trim().replace(':', "").eq_ignore_ascii_case(&authority.fingerprint),
        None => {
            let typed = global
                .answer(&format!("Unknown certificate authority: {has}.\nPlease {compare}. Type yes to trust it: "))?;
            typed.is_some_and(|typed| typed.trim().eq_ignore_ascii_case("yes"))
        }
    };
    if !is_trusted {
        let why = format!("{has}, which has not been confirmed");
        return Err(CliError::new(Exit::Auth, why).next(format!("{compare}, then add --trust FINGERPRINT")));
    }
    Ok(Some(authority.certificate))
}

impl Login {
    pub(super) fn forget(global: &Global) -> Result<Exit, CliError> {
        let mut contexts = Contexts::load()?;
        let name = global.target()?.1.map_or_else(|| CONTEXT_DEFAULT.to_owned(), |(name, _)| name);
        if let Some(context) = contexts.contexts.get_mut(&name) {
            (context.user, context.secret_file) = (None, None);
            contexts.save()?;
        }
        match fs_err::remove_file(secret_path(&name)?) {
            Err(error) if error.kind() != std::io::ErrorKind::NotFound => Err(CliError::io(&error)),
            _ => Ok(Exit::Ok),
        }
    }
}

impl Command for Login {
    fn aim(&self) -> String {
        if self.forget { "remove the saved credentials".to_owned() } else { "log in".to_owned() }
    }

    async fn run(self, global: Global) -> Result<Exit, CliError> {
        if self.forget {
            return Self::forget(&global);
        }
        let (out, mut contexts) = (global.out()?, Contexts::load()?);
        let (nodes, known) = global.target()?;
        let (name, mut known) = known.unwrap_or_else(|| (CONTEXT_DEFAULT.to_owned(), Context::default()));
        let file = global.login.secret_file.clone().filter(|file| file != Path::new("-"));
        let given = global.given_secret()?;
        let user =
            self.name.or_else(|| global.given_user()).or(if given.is_none() { known.user.clone() } else { None });
        let secret = match (given, &user) {
            (Some(secret), _) => secret,
            (None, Some(user)) => global.ask(&format!("Password for {user}: "))?,
            (None, None) => {
                return Err(CliError::usage("no user was specified").next("phoenixmldb-cluster login NAME"));
            }
        };
        let credentials = Some(credentials(user.clone(), secret.clone()));
        let sign_in = async |context: Context| {
            let options = global.unsigned_options(nodes.clone(), context);
            Client::new(ClusterClientOptions { credentials: credentials.clone(), ..options })?.who_am_i().await
        };
        // With a fingerprint nothing is tried without encryption.
        let first = if self.trust.is_none() { Some(sign_in(known.clone()).await) } else { None };
        let me = match first {
            Some(Ok(me)) => me,
            Some(Err(refused)) if !lacks_encryption(&refused) => return Err(refused.into()),
            refused => {
                let Some(authority) = trusted_authority(&global, nodes.clone(), self.trust.as_deref()).await? else {
                    let none = || {
                        CliError::new(Exit::Refused, "no node returned a CA certificate")
                            .next("phoenixmldb-cluster secure")
                    };
                    return Err(refused.and_then(Result::err).map_or_else(none, CliError::from));
                };
                let ca = secret_path(&name)?.with_extension("crt");
                keep(&ca, &authority)?;
                known.tls = Some(ContextTls { ca: Some(ca), ..ContextTls::default() });
                sign_in(known.clone()).await?
            }
        };
        if me.open {
            let why = "authentication is not enabled: the cluster has no users";
            return Err(CliError::new(Exit::Refused, why).next("phoenixmldb-cluster user add NAME --role admin"));
        }
        let secret_file: PathBuf = match file {
            Some(file) => fs_err::canonicalize(file).map_err(|error| CliError::io(&error))?,
            None => {
                let path = secret_path(&name)?;
                keep(&path, &secret)?;
                path
            }
        };
        contexts.add(&name, nodes.clone());
        let mut context = Context { endpoints: nodes, tls: known.tls, user, secret_file: Some(secret_file) };
        global.tls.apply(&mut context);
        contexts.contexts.insert(name, context);
        contexts.save()?;
        if out.json() {
            out.value("WhoAmI", &me)?;
        } else {
            out.line(&format!("logged in as {} with roles: {}", me.user, me.roles.join(", ")))?;
        }
        Ok(Exit::Ok)
    }
}
