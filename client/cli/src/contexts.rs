//! Which cluster a command talks to. The first of these counts: `--endpoint`, `--context`, `PHOENIXMLDB_ENDPOINTS`,
//! `PHOENIXMLDB_CONTEXT`, the current context, `127.0.0.1:5432`.
//!
//! Contexts are names for clusters. They are kept in `$PHOENIXMLDB_CONTEXTS`, in
//! `$XDG_CONFIG_HOME/phoenixmldb/contexts.toml`, or in `~/.config/phoenixmldb/contexts.toml`.

use crate::error::CliError;
use crate::exit::Exit;
use phoenixmldb_backup::job::extended;
use phoenixmldb_types::files::replace;
use phoenixmldb_types::intent::{CLIENT_PORT_DEFAULT, peer_address};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

/// The contents of the contexts file.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Contexts {
    #[serde(alias = "Current", alias = "CURRENT")]
    pub current: Option<String>,
    /// The context to which [`Self::leave`] returns.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    previous: Option<String>,
    #[serde(default)]
    pub contexts: BTreeMap<String, Context>,
}

#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Context {
    pub endpoints: Vec<String>,
    /// How connections are encrypted. `None`: they are not.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tls: Option<ContextTls>,
    /// The user to sign in as. `None`: the secret is a key.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub user: Option<String>,
    /// The file with the password or the key, which is never in this one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub secret_file: Option<PathBuf>,
    /// The identity provider whose tokens that file has instead.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub provider: Option<String>,
}

/// How the connections to a cluster are encrypted, as a context keeps it.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct ContextTls {
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ca: Option<PathBuf>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub certificate: Option<PathBuf>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key: Option<PathBuf>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub skip_verify: bool,
}

/// The path of the contexts file.
pub fn path() -> Result<PathBuf, CliError> {
    let set = |name: &str| std::env::var_os(name).filter(|value| !value.is_empty()).map(PathBuf::from);
    if let Some(file) = set("PHOENIXMLDB_CONTEXTS") {
        return Ok(file);
    }
    let folder = set("XDG_CONFIG_HOME").or_else(|| set("HOME").map(|home| home.join(".config")));
    let folder = folder.ok_or_else(|| {
        CliError::new(Exit::Failed, "cannot locate the contexts file: HOME is not set").next("set PHOENIXMLDB_CONTEXTS")
    })?;
    Ok(folder.join("phoenixmldb/contexts.toml"))
}

/// Where `login` keeps the password that was typed for a context: beside the contexts file.
pub fn secret_path(context: &str) -> Result<PathBuf, CliError> {
    // A name may have characters that lead elsewhere.
    let name = context.replace(|c: char| !c.is_alphanumeric() && c != '-' && c != '_', "_");
    Ok(path()?.with_file_name(format!("{name}.secret")))
}

impl Contexts {
    /// Reads the file; empty when there is none.
    pub fn load() -> Result<Self, CliError> {
        let path = path()?;
        match fs_err::read_to_string(&path) {
            Ok(text) => toml::from_str(&text)
                .map_err(|error| CliError::new(Exit::Failed, format!("{}: {error}", path.display()))),
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(Self::default()),
            Err(error) => Err(CliError::io(&error)),
        }
    }

    pub fn save(&self) -> Result<PathBuf, CliError> {
        let path = path()?;
        if let Some(folder) = path.parent() {
            fs_err::create_dir_all(folder).map_err(|error| CliError::io(&error))?;
        }
        let text = toml::to_string_pretty(self).map_err(|error| CliError::new(Exit::Failed, error.to_string()))?;
        write(&path, text.as_bytes()).map_err(|error| CliError::io(&error))?;
        Ok(path)
    }

    /// Adds or replaces a context and makes it the current one. A login stays with the addresses that it was made for.
    pub fn add(&mut self, name: &str, endpoints: Vec<String>) {
        let known = self.contexts.get(name).filter(|known| known.endpoints == endpoints).cloned();
        let context = known.unwrap_or_else(|| Context { endpoints, ..Context::default() });
        self.contexts.insert(name.to_owned(), Context { tls: None, ..context });
        self.current = Some(name.to_owned());
    }

    /// The same for a cluster that will not stay.
    pub fn visit(&mut self, name: &str, endpoints: Vec<String>) {
        if self.current.as_deref() != Some(name) {
            self.previous = self.current.take();
        }
        self.add(name, endpoints);
    }

    /// Removes the context of a cluster that is gone. Commands talk to the one before again. Returns whether there was
    /// one.
    pub fn leave(&mut self, name: &str) -> bool {
        let is_known = self.contexts.remove(name).is_some();
        if self.current.as_deref() == Some(name) {
            self.current = self.previous.take().filter(|previous| self.contexts.contains_key(previous));
        }
        is_known
    }
}

/// The port for addresses without one. `PHOENIXMLDB_PORT` also sets the port of a server, so that in a container both
/// agree.
pub(crate) fn client_port() -> u16 {
    std::env::var("PHOENIXMLDB_PORT").ok().and_then(|port| port.parse().ok()).unwrap_or(CLIENT_PORT_DEFAULT)
}

/// Replaces the file atomically. Only its owner can read the new one.
pub(crate) fn write(path: &Path, text: &[u8]) -> std::io::Result<()> {
    // A symbolic link stays one: its target is replaced.
    let path = path.canonicalize().unwrap_or_else(|_| path.to_owned());
    // A device, such as /dev/null, cannot be replaced.
    if path.metadata().is_ok_and(|found| !found.is_file()) {
        return fs_err::write(&path, text);
    }
    match replace(&path, &extended(&path, &format!(".{}", std::process::id())), text, true) {
        // A single mounted file, or one in a folder of another user, cannot be replaced, but may be overwritten.
        Err(error) if matches!(error.kind(), ErrorKind::PermissionDenied | ErrorKind::ResourceBusy) => {
            let mut file = fs_err::File::create(&path)?;
            std::io::Write::write_all(&mut file, text)?;
            file.sync_all()
        }
        done => done,
    }
}

/// Parses client addresses. `source` is the flag or variable that held them, for the error.
pub fn endpoints(source: &str, given: &[String]) -> Result<Vec<String>, CliError> {
    let parts = given.iter().flat_map(|list| list.split(',')).map(str::trim).filter(|part| !part.is_empty());
    let wrong = |rule| CliError::usage(format!("{source}: {rule}"));
    parts.map(|part| Ok(peer_address(part, client_port()).map_err(wrong)?.0)).collect()
}

/// A cluster to talk to: its client addresses, and the context that has them, with its name.
pub type Target = (Vec<String>, Option<(String, Context)>);

/// The context with a login that was made for these addresses.
fn signed_in(given: Vec<String>) -> Target {
    let known = Contexts::load().unwrap_or_default().contexts;
    let context = known.into_iter().find(|(_, known)| known.endpoints == given && known.secret_file.is_some());
    (given, context)
}

/// The cluster to talk to.
pub fn target(flag: &[String], context: Option<&str>) -> Result<Target, CliError> {
    let set = |name: &str| std::env::var(name).ok().filter(|value| !value.is_empty());
    let given = endpoints("--endpoint", flag)?;
    if !given.is_empty() {
        return Ok(signed_in(given));
    }
    // What was typed counts more than the environment.
    if context.is_none()
        && let Some(set) = set("PHOENIXMLDB_ENDPOINTS")
    {
        let given = endpoints("PHOENIXMLDB_ENDPOINTS", &[set])?;
        if !given.is_empty() {
            return Ok(signed_in(given));
        }
    }
    let contexts = Contexts::load()?;
    let named = context.map(str::to_owned).or_else(|| set("PHOENIXMLDB_CONTEXT"));
    if let Some(name) = &named
        && !contexts.contexts.contains_key(name)
    {
        return Err(CliError::usage(format!("context {name:?} does not exist")).next("phoenixmldb-cluster context ls"));
    }
    let current = contexts.current;
    if let Some(name) = current.as_ref().filter(|name| named.is_none() && !contexts.contexts.contains_key(*name)) {
        let why = format!("context {name:?} does not exist, but is the current one in {}", path()?.display());
        return Err(CliError::usage(why).next("phoenixmldb-cluster context ls, then context use NAME"));
    }
    let chosen = named.or(current).and_then(|name| contexts.contexts.get_key_value(&name));
    let chosen = chosen.map(|(name, context)| (name.clone(), context.clone()));
    let local = || vec![format!("127.0.0.1:{}", client_port())];
    Ok((chosen.as_ref().map_or_else(local, |(_, context)| context.endpoints.clone()), chosen))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn after_a_visit_commands_talk_to_the_cluster_before() {
        let mut contexts = Contexts::default();
        contexts.add("production", vec!["node1:5432".into()]);
        let before = contexts.clone();
        contexts.visit("demo", vec!["127.0.0.1:1".into()]);
        contexts.visit("demo", vec!["127.0.0.1:2".into()]);
        assert_eq!(contexts.current.as_deref(), Some("demo"));
        let read: Contexts = toml::from_str(&toml::to_string_pretty(&contexts).unwrap()).unwrap();
        assert_eq!(read, contexts);
        assert!(contexts.leave("demo") && !contexts.leave("demo"));
        assert_eq!(contexts, before);
    }
}
