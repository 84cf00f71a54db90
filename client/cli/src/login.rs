//! Who a command signs in as. The first of these counts: the flags, the variables, the context.

use crate::contexts::Context;
use crate::error::CliError;
use crate::global::Global;
use crate::secrets::read;
use phoenixmldb_client::Credentials;
use std::path::PathBuf;

fn set(name: &str) -> Option<String> {
    std::env::var(name).ok().filter(|value| !value.is_empty())
}

/// A key if there is no user.
pub(crate) fn credentials(user: Option<String>, secret: String) -> Credentials {
    match user {
        Some(user) => Credentials::Password { user, password: secret },
        None => Credentials::Key(secret),
    }
}

impl Global {
    /// The user from the flags or the environment.
    pub(crate) fn given_user(&self) -> Option<String> {
        self.login.user.clone().or_else(|| set("PHOENIXMLDB_USER"))
    }

    /// The secret from the flags or the environment.
    pub(crate) fn given_secret(&self) -> Result<Option<String>, CliError> {
        if let Some(file) = &self.login.secret_file {
            return read("--secret-file", file).map(Some);
        }
        if let Some(secret) = set("PHOENIXMLDB_SECRET") {
            return Ok(Some(secret));
        }
        let file = set("PHOENIXMLDB_SECRET_FILE").map(PathBuf::from);
        file.map(|file| read("PHOENIXMLDB_SECRET_FILE", &file)).transpose()
    }

    /// How to sign in at the cluster of a context, or at one that was given otherwise. `None`: not at all.
    pub(crate) fn credentials(&self, context: Option<Context>) -> Result<Option<Credentials>, CliError> {
        let user = self.given_user();
        if let Some(secret) = self.given_secret()? {
            return Ok(Some(credentials(user, secret)));
        }
        let known = context.filter(|context| user.is_none() || context.user == user);
        if let Some(Context { user, secret_file: Some(file), provider, .. }) = known {
            if provider.is_some() {
                return Ok(Some(crate::provider_login::credentials(file)));
            }
            let secret = read("the context", &file).map_err(|error| error.next("phoenixmldb-cluster login"))?;
            return Ok(Some(credentials(user, secret)));
        }
        match user {
            Some(user) => {
                let password = self.ask(&format!("Password for {user}: "))?;
                Ok(Some(Credentials::Password { user, password }))
            }
            None => Ok(None),
        }
    }
}
