//! `login`: checks a user's password, a key or the token of an identity provider, and remembers where it is.

use crate::command::Command;
use crate::contexts::{Context, ContextTls, Contexts, secret_path, write};
use crate::encryption::lacks_encryption;
use crate::error::CliError;
use crate::exit::Exit;
use crate::global::Global;
use crate::login::credentials;
use crate::provider_login::Session;
use phoenixmldb_client::admin_v1::SignInProvider;
use phoenixmldb_client::{Client, ClientError, ClusterClientOptions, Credentials, Tls};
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
  phoenixmldb-cluster login --oidc

A password entered at the prompt is saved next to the contexts file, readable
only by you. With --secret-file, the context stores only the path. Without a
user name, the secret is treated as an API key or token.

With --oidc, the provider's tokens are saved in the same place, and refreshed.
Its client must allow the redirect URI http://127.0.0.1:18432/callback.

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
    /// Log in through an identity provider, in a browser [default: the cluster's only provider]
    #[arg(long, value_name = "PROVIDER", num_args = 0..=1, default_missing_value = "", conflicts_with_all = ["name", "forget"])]
    oidc: Option<String>,
    /// With --oidc, confirm a code on another device instead of opening a browser
    #[arg(long, requires = "oidc")]
    device: bool,
    /// With --oidc, the local port to which the browser returns; 0 picks a free one
    #[arg(long, value_name = "PORT", default_value_t = 18_432, requires = "oidc", conflicts_with = "device")]
    callback_port: u16,
}

/// Makes a call. If it turns out to need TLS, has the CA confirmed, gives it to the context, and calls again.
async fn with_trust<T>(
    global: &Global,
    (name, known): (&str, &mut Context),
    nodes: &[String],
    vouched: Option<&str>,
    call: impl AsyncFn(ClusterClientOptions) -> Result<T, ClientError>,
) -> Result<T, CliError> {
    let options = |known: &Context| global.unsigned_options(nodes.to_vec(), known.clone());
    // With a fingerprint nothing is tried without encryption.
    let refused = match if vouched.is_none() { Some(call(options(known)).await) } else { None } {
        Some(Ok(answer)) => return Ok(answer),
        Some(Err(refused)) if !lacks_encryption(&refused) => return Err(refused.into()),
        refused => refused.and_then(Result::err),
    };
    let Some(authority) = trusted_authority(global, nodes.to_vec(), vouched).await? else {
        let none =
            || CliError::new(Exit::Refused, "no node returned a CA certificate").next("phoenixmldb-cluster secure");
        return Err(refused.map_or_else(none, CliError::from));
    };
    let ca = secret_path(name)?.with_extension("crt");
    keep(&ca, &authority)?;
    known.tls = Some(ContextTls { ca: Some(ca), ..ContextTls::default() });
    Ok(call(options(known)).await?)
}

/// The providers of a cluster. The empty token makes the client refuse a connection on which the answer could be forged.
async fn providers(options: ClusterClientOptions) -> Result<Vec<SignInProvider>, ClientError> {
    Client::new(ClusterClientOptions { no_discovery: true, ..options })?.with_token("").get_sign_in().await
}

fn choose(mut all: Vec<SignInProvider>, wanted: &str) -> Result<SignInProvider, CliError> {
    let names = Vec::from_iter(all.iter().map(|provider| provider.name.clone())).join(", ");
    all.retain(|provider| wanted.is_empty() || provider.name.eq_ignore_ascii_case(wanted));
    match (all.pop(), all.is_empty()) {
        (Some(provider), true) => Ok(provider),
        _ if names.is_empty() => {
            Err(CliError::new(Exit::Refused, "the cluster has no identity provider with a client ID")
                .next("ask an administrator to add one: phoenixmldb-cluster oidc add --help"))
        }
        _ => Err(CliError::usage(format!("name one of the cluster's identity providers: {names}"))
            .next("phoenixmldb-cluster login --oidc PROVIDER")),
    }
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
            (context.user, context.secret_file, context.provider) = (None, None, None);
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
        let mut vouched = self.trust.as_deref();
        let (mut file, mut user, mut provider) = (None, None, None);
        let (secret, credentials) = if let Some(wanted) = &self.oidc {
            let chosen =
                choose(with_trust(&global, (&name, &mut known), &nodes, vouched.take(), providers).await?, wanted)?;
            provider = Some(chosen.name.clone());
            let session = Session::begin(chosen, (!self.device).then_some(self.callback_port)).await?;
            (session.text(), Credentials::Key(session.tokens.bearer))
        } else {
            file = global.login.secret_file.clone().filter(|file| file != Path::new("-"));
            let given = global.given_secret()?;
            user =
                self.name.or_else(|| global.given_user()).or(if given.is_none() { known.user.clone() } else { None });
            let secret = match (given, &user) {
                (Some(secret), _) => secret,
                (None, Some(user)) => global.ask(&format!("Password for {user}: "))?,
                (None, None) => {
                    let next = if known.provider.is_some() {
                        "phoenixmldb-cluster login --oidc"
                    } else {
                        "phoenixmldb-cluster login NAME"
                    };
                    return Err(CliError::usage("no user was specified").next(next));
                }
            };
            (secret.clone(), credentials(user.clone(), secret))
        };
        let sign_in = async |options: ClusterClientOptions| {
            Client::new(ClusterClientOptions { credentials: Some(credentials.clone()), ..options })?.who_am_i().await
        };
        let me = with_trust(&global, (&name, &mut known), &nodes, vouched, sign_in).await?;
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
        let mut context = Context { endpoints: nodes, tls: known.tls, user, secret_file: Some(secret_file), provider };
        global.tls.apply(&mut context);
        contexts.contexts.insert(name, context);
        contexts.save()?;
        if out.json() {
            out.value("WhoAmI", &me)?;
        } else {
            out.line(&format!(
                "logged in as {} with roles: {}",
                super::whoami::user_text(&me.user, &me.name),
                me.roles.join(", ")
            ))?;
        }
        Ok(Exit::Ok)
    }
}
