//! `oidc`: the identity providers whose users may sign in.

use crate::command::Command;
use crate::commands::whoami::describe;
use crate::error::CliError;
use crate::exit::Exit;
use crate::global::Global;
use crate::output::Out;
use crate::table::table;
use crate::values::pair;
use phoenixmldb_client::admin_v1::{ProviderInfo, ProviderSettings};
use std::path::PathBuf;

/// Manage sign-in through OpenID Connect providers
#[derive(clap::Parser)]
#[command(after_help = "\
Examples:
  phoenixmldb-cluster oidc add corp --issuer https://id.example --audience db
  phoenixmldb-cluster oidc map corp newsroom --role editor
  phoenixmldb-cluster oidc check corp --token-file token.txt")]
pub(crate) enum Oidc {
    /// Add a provider, or replace all its settings
    #[command(after_help = "\
Examples:
  phoenixmldb-cluster oidc add corp --issuer https://id.example --audience db
  phoenixmldb-cluster oidc add corp --issuer URL --audience db --client-id app

The cluster needs a local administrator, and its nodes must be able to reach the
provider. Nobody can sign in until `oidc map` has given a group a role.")]
    Add(Box<Settings>),
    /// Give roles to the members of a group, in place of those that it has
    #[command(after_help = "\
Examples:
  phoenixmldb-cluster oidc map corp newsroom --role editor
  phoenixmldb-cluster oidc map corp '*' --role reader
  phoenixmldb-cluster oidc map corp newsroom --none")]
    Map {
        /// Provider name
        name: String,
        /// A value of the roles claim, compared exactly, or * for every user of the provider
        group: String,
        /// Role; repeatable
        #[arg(long, value_delimiter = ',', required_unless_present = "none")]
        role: Vec<String>,
        /// Remove the group's roles
        #[arg(long, conflicts_with = "role")]
        none: bool,
    },
    /// Show whom a token identifies; exit with status 1 and the reason if it is rejected
    #[command(after_help = "\
Examples:
  phoenixmldb-cluster oidc check corp --token-file token.txt
  phoenixmldb-cluster oidc check --token-file - --json")]
    Check {
        /// Provider name [default: the token's issuer]
        name: Option<String>,
        /// File containing the token, or - for standard input
        #[arg(long, value_name = "FILE")]
        token_file: PathBuf,
    },
    /// List providers and their mapped groups
    #[command(after_help = "\
Examples:
  phoenixmldb-cluster oidc ls
  phoenixmldb-cluster oidc ls --json")]
    Ls,
    /// Remove a provider; its name stays reserved for its issuer
    #[command(after_help = "\
Examples:
  phoenixmldb-cluster oidc rm corp
  phoenixmldb-cluster oidc rm corp --json")]
    Rm {
        /// Provider name
        name: String,
    },
}

#[derive(clap::Args)]
pub(crate) struct Settings {
    /// Provider name, with which the IDs of its users begin
    name: String,
    /// The exact iss claim of its tokens
    #[arg(long, value_name = "URL")]
    issuer: String,
    /// The aud claim of the tokens that are meant for this cluster
    #[arg(long, required_unless_present = "id_tokens")]
    audience: Option<String>,
    /// A public client, with which the console and `login --oidc` sign in
    #[arg(long, value_name = "ID")]
    client_id: Option<String>,
    /// The claim with a user's groups, as a name or a JSON pointer
    #[arg(long, value_name = "CLAIM", default_value = "groups")]
    roles_claim: String,
    /// The claim that identifies a user and never changes
    #[arg(long, value_name = "CLAIM", default_value = "sub")]
    subject_claim: String,
    /// The claim with a user's display name
    #[arg(long, value_name = "CLAIM", default_value = "name")]
    name_claim: String,
    /// Scope that the client requests; repeatable [default: openid, profile]
    #[arg(long)]
    scope: Vec<String>,
    /// Further parameter of the client's authorization requests; repeatable
    #[arg(long, value_name = "NAME=VALUE", value_parser = pair)]
    login_parameter: Vec<(String, String)>,
    /// Accept the client's ID tokens instead of access tokens
    #[arg(long, requires = "client_id")]
    id_tokens: bool,
    /// CA certificates of the provider's HTTPS server [default: those of each node's system]
    #[arg(long, value_name = "FILE")]
    ca_file: Option<PathBuf>,
}

impl Settings {
    fn read(self) -> Result<ProviderSettings, CliError> {
        Ok(ProviderSettings {
            issuer: self.issuer,
            audience: self.audience.unwrap_or_default(),
            client_id: self.client_id.unwrap_or_default(),
            roles_claim: self.roles_claim,
            subject_claim: self.subject_claim,
            name_claim: self.name_claim,
            scopes: self.scope,
            login_parameters: self.login_parameter.into_iter().collect(),
            id_tokens: self.id_tokens,
            ca: self
                .ca_file
                .map(fs_err::read_to_string)
                .transpose()
                .map_err(|error| CliError::io(&error))?
                .unwrap_or_default(),
        })
    }
}

fn list(out: &Out, providers: Vec<ProviderInfo>) -> Result<Exit, CliError> {
    if out.json() {
        return out.value("ProviderList", &providers).map(|()| Exit::Ok);
    }
    let mut rows = vec![["PROVIDER", "ISSUER", "AUDIENCE", "GROUP", "ROLES"].map(str::to_owned).to_vec()];
    for ProviderInfo { name, settings, mappings, .. } in providers {
        let ProviderSettings { issuer, audience, .. } = settings.unwrap_or_default();
        let row = |group: &str, roles: &str| [&name, &issuer, &audience, group, roles].map(str::to_owned).to_vec();
        rows.extend(mappings.is_empty().then(|| row("-", "none")));
        rows.extend(mappings.iter().map(|mapping| row(&mapping.group, &mapping.roles.join(", "))));
    }
    out.text(&table(&rows)).map(|()| Exit::Ok)
}

impl Command for Oidc {
    fn aim(&self) -> String {
        match self {
            Self::Add(settings) => format!("add identity provider {}", settings.name),
            Self::Map { name, .. } => format!("map a group of identity provider {name}"),
            Self::Check { .. } => "verify the token".to_owned(),
            Self::Ls => "list identity providers".to_owned(),
            Self::Rm { name } => format!("remove identity provider {name}"),
        }
    }

    async fn run(self, global: Global) -> Result<Exit, CliError> {
        let (out, client) = (global.out()?, global.client()?);
        let missing = match self {
            Self::Add(settings) => client.set_provider(&settings.name.clone(), settings.read()?).await?,
            Self::Map { name, group, role, .. } => client.map_group(&name, &group, role).await?,
            Self::Rm { name } => client.remove_provider(&name).await?,
            Self::Ls => return list(&out, client.list_providers().await?),
            Self::Check { name, token_file } => {
                let checked =
                    client.check_token(&crate::secrets::read("--token-file", &token_file)?, name.as_deref()).await?;
                match &checked.caller {
                    _ if out.json() => out.value("TokenCheck", &checked)?,
                    Some(caller) => out.text(&describe(caller))?,
                    None => return Err(CliError::new(Exit::Failed, checked.reason).next(checked.help)),
                }
                return Ok(if checked.accepted { Exit::Ok } else { Exit::Failed });
            }
        };
        Ok(out.missing(&missing))
    }
}
