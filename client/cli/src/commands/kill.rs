//! `kill`: ends running queries.

use crate::command::Command;
use crate::error::CliError;
use crate::exit::Exit;
use crate::global::Global;
use futures::future::join_all;
use serde_json::{Value, json};

/// Cancel running queries
///
/// Each query is stopped on all shards, and its client receives an error.
#[derive(clap::Parser)]
#[command(after_help = "\
Examples:
  phoenixmldb-cluster kill 65a1c0de4200001@node1
  phoenixmldb-cluster kill 65a1c0de4200001@node1 65a1c0de4200002@node3 --json")]
pub(crate) struct Kill {
    /// Query IDs, as shown by `queries`
    #[arg(required = true, value_name = "ID")]
    ids: Vec<String>,
}

impl Command for Kill {
    fn aim(&self) -> String {
        format!("cancel {}", self.ids.join(", "))
    }

    async fn run(self, global: Global) -> Result<Exit, CliError> {
        let (out, client) = (global.out()?, global.client()?);
        let answers = join_all(self.ids.iter().map(|id| client.kill_query(id))).await;
        let (mut ended, mut refused) = (Vec::new(), Vec::new());
        for (id, answer) in self.ids.iter().zip(answers) {
            match answer {
                Ok(()) => ended.push(id),
                Err(error) => {
                    let error = CliError::from(error);
                    let next =
                        if error.next.is_empty() { "phoenixmldb-cluster queries".to_owned() } else { error.next };
                    refused.push((id, CliError { next, ..error }));
                }
            }
        }
        if out.json() {
            let refused = refused.iter().map(|(id, error)| json!({ "id": id, "why": error.why }));
            out.value("KilledQueries", &json!({ "killed": ended, "refused": refused.collect::<Vec<Value>>() }))?;
        } else {
            ended.iter().try_for_each(|id| out.line(&format!("{id} canceled")))?;
        }
        let reasons: Vec<&str> = refused.iter().map(|(_, error)| error.why.as_str()).collect();
        let why = reasons.join("; ");
        match refused.into_iter().next() {
            None => Ok(Exit::Ok),
            Some((_, first)) if ended.is_empty() => Err(CliError { why, ..first }),
            Some((_, first)) => Err(CliError { exit: Exit::Partial, why, ..first }),
        }
    }
}
