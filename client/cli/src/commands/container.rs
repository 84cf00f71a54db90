//! `container`: creates, lists, shows and deletes containers.

use crate::command::Command;
use crate::commands::ls::list_containers;
use crate::consistency::Reads;
use crate::error::CliError;
use crate::exit::Exit;
use crate::global::Global;
use phoenixmldb_client::v1::ContainerOptions;
use serde_json::json;

/// Create, list, inspect or delete containers
#[derive(clap::Parser)]
#[command(after_help = "\
Examples:
  phoenixmldb-cluster container create orders
  phoenixmldb-cluster container ls")]
pub(crate) enum Container {
    /// Create a container
    #[command(after_help = "\
Examples:
  phoenixmldb-cluster container create orders
  phoenixmldb-cluster container create orders --if-not-exists --strip-whitespace
  phoenixmldb-cluster container create orders --shard-key-path /order/customerId
  phoenixmldb-cluster container create orders --index total --index @status")]
    Create {
        /// Container name
        name: String,
        /// Succeed if the container already exists with the same options
        #[arg(long)]
        if_not_exists: bool,
        /// Discard whitespace-only text nodes when parsing
        #[arg(long)]
        strip_whitespace: bool,
        /// Shard by the value at this path, such as /order/customerId or /order/@customer, instead of by document name
        #[arg(long, default_value = "", value_name = "PATH")]
        shard_key_path: String,
        /// Index the values of an element (total) or attribute (@status); repeatable
        #[arg(long = "index", value_name = "NAME")]
        indexes: Vec<String>,
    },
    /// List containers
    #[command(after_help = "\
Examples:
  phoenixmldb-cluster container ls
  phoenixmldb-cluster container ls -o wide")]
    Ls,
    /// Show a container's size and options
    #[command(after_help = "\
Examples:
  phoenixmldb-cluster container info orders
  phoenixmldb-cluster container info orders --json")]
    Info {
        /// Container name
        name: String,
    },
    /// Delete a container and its documents
    #[command(after_help = "\
Examples:
  phoenixmldb-cluster container delete orders
  phoenixmldb-cluster container delete orders --if-exists --yes")]
    Delete {
        /// Container name
        name: String,
        /// Succeed if the container does not exist
        #[arg(long)]
        if_exists: bool,
    },
}

impl Command for Container {
    fn aim(&self) -> String {
        match self {
            Self::Create { name, .. } => format!("create container {name}"),
            Self::Ls => "list containers".to_owned(),
            Self::Info { name } => format!("show container {name}"),
            Self::Delete { name, .. } => format!("delete container {name}"),
        }
    }

    async fn run(self, global: Global) -> Result<Exit, CliError> {
        let (out, client) = (global.out()?, global.client()?);
        match self {
            Self::Create { name, if_not_exists, strip_whitespace, shard_key_path, indexes } => {
                let options =
                    ContainerOptions { shard_key_path, preserve_whitespace: Some(!strip_whitespace), indexes };
                let answer = client.create_container(&name, options, if_not_exists).await?;
                if out.json() {
                    out.value("Container", &json!({ "name": name, "created": answer.created }))?;
                }
            }
            Self::Ls => return list_containers(&out, &client, Reads::Auto).await,
            Self::Info { name } => {
                let found = client.get_container(&name).await?;
                let options = found.options.unwrap_or_default();
                let strip = options.preserve_whitespace == Some(false);
                let path = Some(options.shard_key_path.clone()).filter(|path| !path.is_empty());
                if out.json() {
                    out.value("Container", &json!({ "name": found.name, "id": found.id, "documents": found.documents, "bytes": found.bytes, "createdMs": found.created_ms, "stripWhitespace": strip, "shardKeyPath": path, "indexes": options.indexes }))?;
                } else {
                    out.text(&format!(
                        "Container: {}\nDocuments: {}\nBytes: {}\nWhitespace: {}\nShard key: {}\nIndexes: {}\n",
                        found.name,
                        found.documents,
                        found.bytes,
                        if strip { "stripped" } else { "preserved" },
                        path.as_deref().unwrap_or("none, sharded by name"),
                        if options.indexes.is_empty() { "none".to_owned() } else { options.indexes.join(", ") }
                    ))?;
                }
            }
            Self::Delete { name, if_exists } => {
                global.confirm("container", &name, "deletes the container and all its documents")?;
                let deleted = client.delete_container(&name, if_exists).await?;
                if out.json() {
                    out.value("Container", &json!({ "name": name, "deleted": deleted }))?;
                }
            }
        }
        Ok(Exit::Ok)
    }
}
