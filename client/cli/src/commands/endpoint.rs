//! `endpoint`: manages the queries that are served over HTTP.

use crate::applications::{SourceFile, endpoint_table, endpoint_value, read_source, report_rejection, route};
use crate::command::Command;
use crate::error::CliError;
use crate::exit::Exit;
use crate::global::Global;
use crate::output::Out;
use phoenixmldb_client::Client;
use phoenixmldb_client::v1::EndpointInfo;
use serde_json::{Value, json};
use std::path::{Path, PathBuf};

/// Manage the queries that are served over HTTP
#[derive(clap::Parser)]
#[command(after_help = "\
Examples:
  phoenixmldb-cluster endpoint put report.xq
  phoenixmldb-cluster endpoint ls")]
pub(crate) enum Endpoint {
    /// List stored endpoints and resource functions, with their routes and errors
    #[command(after_help = "\
Examples:
  phoenixmldb-cluster endpoint ls
  phoenixmldb-cluster endpoint ls --json")]
    Ls,
    /// Print the source of an endpoint, or the module of a resource function
    #[command(after_help = "\
Examples:
  phoenixmldb-cluster endpoint get report
  phoenixmldb-cluster endpoint get shop.order --json")]
    Get {
        /// Endpoint name, as shown by `endpoint ls`
        name: String,
    },
    /// Store a query as an endpoint, replacing any endpoint with the same name
    #[command(after_help = "\
Examples:
  phoenixmldb-cluster endpoint put report.xq
  phoenixmldb-cluster endpoint put report.xq --name sales")]
    Put {
        /// File containing the query, or - for standard input
        file: PathBuf,
        /// Endpoint name [default: the name of the file without its extension]
        #[arg(long)]
        name: Option<String>,
    },
    /// Delete a stored endpoint
    #[command(after_help = "\
Examples:
  phoenixmldb-cluster endpoint rm report
  phoenixmldb-cluster endpoint rm report --if-exists")]
    Rm {
        /// Endpoint name, as shown by `endpoint ls`
        name: String,
        /// Succeed if the endpoint does not exist
        #[arg(long)]
        if_exists: bool,
    },
}

impl Command for Endpoint {
    fn aim(&self) -> String {
        match self {
            Self::Ls => "list endpoints".to_owned(),
            Self::Get { name } => format!("read endpoint {name}"),
            Self::Put { file, .. } => format!("store the endpoint in {}", file.display()),
            Self::Rm { name, .. } => format!("delete endpoint {name}"),
        }
    }

    async fn run(self, global: Global) -> Result<Exit, CliError> {
        let out = global.out()?;
        let client = global.client()?;
        match self {
            Self::Ls => list(&out, &client.list_endpoints().await?)?,
            Self::Get { name } => {
                let found = client.get_endpoint(&name).await?;
                if out.json() {
                    let mut value = endpoint_value(&found.endpoint.unwrap_or_default());
                    value["source"] = json!(found.source);
                    out.value("Endpoint", &value)?;
                } else {
                    out.text(&found.source)?;
                }
            }
            Self::Put { file, name } => return put(&out, &client, &file, name).await,
            Self::Rm { name, if_exists } => {
                let deleted = client.delete_endpoint(&name, if_exists).await?;
                if out.json() {
                    out.value("Endpoint", &json!({ "name": name, "deleted": deleted }))?;
                }
            }
        }
        Ok(Exit::Ok)
    }
}

fn list(out: &Out, endpoints: &[EndpointInfo]) -> Result<(), CliError> {
    if out.json() {
        out.value("EndpointList", &endpoints.iter().map(endpoint_value).collect::<Value>())
    } else if endpoints.is_empty() {
        out.line("no endpoints")
    } else {
        out.text(&endpoint_table(endpoints))
    }
}

async fn put(out: &Out, client: &Client, file: &Path, name: Option<String>) -> Result<Exit, CliError> {
    if name.is_none() && file == Path::new("-") {
        return Err(CliError::usage("an endpoint from standard input needs a name").next("add --name NAME"));
    }
    let text = read_source(file)?;
    let name = name.unwrap_or_else(|| file.file_stem().unwrap_or_default().to_string_lossy().into_owned());
    let stored = match client.put_endpoint(&name, &text).await {
        Ok(stored) => stored,
        Err(error) => {
            let source = SourceFile { name: file.display().to_string(), text };
            return report_rejection(error, |_| Some(source));
        }
    };
    let endpoint = stored.endpoint.unwrap_or_default();
    if out.json() {
        let mut value = endpoint_value(&endpoint);
        value["replaced"] = json!(!stored.created);
        out.value("Endpoint", &value)?;
    } else {
        let verb = if stored.created { "stored" } else { "replaced" };
        out.note(&format!("{verb} endpoint {name}: {} {}", endpoint.methods.join(","), route(&endpoint)));
    }
    Ok(Exit::Ok)
}
