//! `context`: names for clusters, and which of them commands talk to.

use crate::command::Command;
use crate::contexts::{Contexts, endpoints};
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
                contexts.add(&name, endpoints("<ENDPOINTS>", &given)?);
                contexts.contexts.entry(name).and_modify(|context| global.tls.apply(context));
                contexts.save()?;
            }
        }
        Ok(Exit::Ok)
    }
}
