//! `context`: names for clusters, and which of them commands talk to.

use crate::command::Command;
use crate::contexts::{Context as Saved, Contexts, endpoints};
use crate::error::CliError;
use crate::exit::Exit;
use crate::global::Global;
use crate::table::table;

/// Manage saved cluster connections
#[derive(clap::Parser)]
#[command(after_help = "\
Examples:
  phoenixmldb-cluster context ls
  phoenixmldb-cluster context use production")]
pub(crate) enum Context {
    /// List contexts
    #[command(after_help = "\
Examples:
  phoenixmldb-cluster context ls
  phoenixmldb-cluster context ls --json")]
    Ls,
    /// Switch to a context
    #[command(after_help = "\
Examples:
  phoenixmldb-cluster context use production
  phoenixmldb-cluster context use demo")]
    Use {
        /// Context name
        name: String,
    },
    /// Add a context and switch to it
    #[command(after_help = "\
Examples:
  phoenixmldb-cluster context add production node1:5432,node2:5432,node3:5432
  phoenixmldb-cluster context add production node1:5432,node2:5432 --tls-ca ca.crt")]
    Add {
        /// Context name
        name: String,
        /// Client addresses, as host:port
        #[arg(value_delimiter = ',', required = true)]
        endpoints: Vec<String>,
    },
}

/// Adds or replaces a context and switches to it. It inherits the login of the context that it replaces, or else of the
/// current one, if they share an address and thus a cluster. Returns notes on what was kept or dropped.
fn add(contexts: &mut Contexts, name: &str, mut new: Saved) -> Vec<String> {
    let mut notes = Vec::new();
    let replaced = contexts.contexts.get(name);
    if replaced.is_some_and(|replaced| replaced.tls.is_some()) && new.tls.is_none() {
        notes.push(format!("context {name} no longer uses TLS; to use it, add the context again with --tls-ca"));
    }
    let earlier = replaced.or_else(|| contexts.contexts.get(contexts.current.as_deref()?));
    if let Some(earlier) = earlier.filter(|earlier| earlier.secret_file.is_some()) {
        if earlier.endpoints.iter().any(|address| new.endpoints.contains(address)) {
            new.user.clone_from(&earlier.user);
            new.secret_file.clone_from(&earlier.secret_file);
            notes.push(format!("context {name} keeps the login of {}", new.user.as_deref().unwrap_or("an API key")));
        } else {
            notes.push(format!(
                "context {name} has no login, because its addresses are new; run: phoenixmldb-cluster login NAME"
            ));
        }
    }
    contexts.contexts.insert(name.to_owned(), new);
    contexts.current = Some(name.to_owned());
    notes
}

impl Command for Context {
    fn aim(&self) -> String {
        match self {
            Self::Ls => "list contexts".to_owned(),
            Self::Use { name } => format!("use context {name}"),
            Self::Add { name, .. } => format!("add context {name}"),
        }
    }

    async fn run(self, global: Global) -> Result<Exit, CliError> {
        let out = global.out()?;
        let mut contexts = Contexts::load()?;
        match self {
            Self::Ls if out.json() => out.value("Contexts", &contexts)?,
            Self::Ls => {
                let mark = |name: &String| if contexts.current.as_ref() == Some(name) { "*" } else { "" }.to_owned();
                let rows: Vec<Vec<String>> = contexts
                    .contexts
                    .iter()
                    .map(|(name, context)| vec![mark(name), name.clone(), context.endpoints.join(",")])
                    .collect();
                out.text(&table(&rows))?;
            }
            Self::Use { name } => {
                if !contexts.contexts.contains_key(&name) {
                    let what = format!("context {name:?} does not exist");
                    return Err(CliError::usage(what).next("phoenixmldb-cluster context ls"));
                }
                contexts.current = Some(name);
                contexts.save()?;
            }
            Self::Add { name, endpoints: given } => {
                let mut context = Saved { endpoints: endpoints("<ENDPOINTS>", &given)?, ..Saved::default() };
                global.tls.apply(&mut context);
                let notes = add(&mut contexts, &name, context);
                contexts.save()?;
                notes.iter().for_each(|note| out.note(note));
            }
        }
        Ok(Exit::Ok)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_login_follows_its_cluster_and_no_other() {
        let at = |addresses: &[&str]| Saved {
            endpoints: addresses.iter().map(|address| (*address).to_owned()).collect(),
            ..Saved::default()
        };
        let mut contexts = Contexts::default();
        let signed_in = Saved { user: Some("anna".into()), secret_file: Some("/anna".into()), ..at(&["a:1"]) };
        assert!(add(&mut contexts, "default", signed_in).is_empty());
        for addresses in [["a:1", "b:1"], ["b:1", "c:1"]] {
            assert_eq!(
                add(&mut contexts, "production", at(&addresses)),
                ["context production keeps the login of anna"]
            );
            assert_eq!(contexts.contexts["production"].secret_file, Some("/anna".into()));
        }
        assert!(add(&mut contexts, "test", at(&["z:1"]))[0].starts_with("context test has no login"));
        assert_eq!(contexts.contexts["test"], at(&["z:1"]));
    }
}
