//! `metadata`: values that are kept beside a document's content.

use crate::command::Command;
use crate::commands::txn::in_transaction;
use crate::consistency::tell_age;
use crate::error::CliError;
use crate::exit::Exit;
use crate::global::Global;
use crate::output::Out;
use crate::values::pair;
use phoenixmldb_client::Client;
use phoenixmldb_client::documents::{MetadataChange, ReadOptions};
use phoenixmldb_types::shell;
use serde_json::json;
use std::collections::BTreeMap;

/// Read or change a document's key-value metadata
#[derive(clap::Parser)]
#[command(after_help = "\
Examples:
  phoenixmldb-cluster metadata get orders o1.xml
  phoenixmldb-cluster metadata set orders o1.xml status=paid")]
pub(crate) enum Metadata {
    /// Print all metadata, or the value of one key
    #[command(after_help = "\
Examples:
  phoenixmldb-cluster metadata get orders o1.xml status
  phoenixmldb-cluster metadata get orders o1.xml --json")]
    Get {
        #[command(flatten)]
        document: Document,
        /// Print only the value of this key
        key: Option<String>,
    },
    /// Set metadata values
    #[command(after_help = "\
Examples:
  phoenixmldb-cluster metadata set orders o1.xml status=paid billing:status=open
  phoenixmldb-cluster metadata set orders o1.xml status=paid --replace
  phoenixmldb-cluster metadata set orders o1.xml status=paid --txn $TXN")]
    Set {
        #[command(flatten)]
        document: Document,
        /// Entries to set; a key has the form name or namespace:name
        #[arg(required = true, value_name = "KEY=VALUE", value_parser = pair)]
        values: Vec<(String, String)>,
        /// Remove all other keys
        #[arg(long)]
        replace: bool,
    },
    /// Remove metadata keys
    #[command(after_help = "\
Examples:
  phoenixmldb-cluster metadata remove orders o1.xml status
  phoenixmldb-cluster metadata remove orders o1.xml status --txn $TXN")]
    Remove {
        #[command(flatten)]
        document: Document,
        /// Keys to remove; missing keys are ignored
        #[arg(required = true, value_name = "KEY")]
        keys: Vec<String>,
    },
}

#[derive(clap::Args)]
pub(crate) struct Document {
    /// Container name
    pub(super) container: String,
    /// Document name
    pub(super) name: String,
    /// Run in this transaction
    #[arg(long, value_name = "ID")]
    txn: Option<String>,
}

impl Command for Metadata {
    fn aim(&self) -> String {
        let (verb, Document { container, name, .. }) = match self {
            Self::Get { document, .. } => ("read", document),
            Self::Set { document, .. } | Self::Remove { document, .. } => ("change", document),
        };
        format!("{verb} the metadata of {container}/{name}")
    }

    async fn run(self, global: Global) -> Result<Exit, CliError> {
        let (out, client) = (global.out()?, global.client()?);
        let work = async {
            match self {
                Self::Get { document, key } => get(&out, &client, &document, key.as_deref()).await,
                Self::Set { document, values, replace } => {
                    let set = values.into_iter().collect();
                    let new = MetadataChange { set, replace, ..MetadataChange::default() };
                    change(&out, &client, &document, new).await
                }
                Self::Remove { document, keys } => {
                    let new = MetadataChange { remove: keys, ..MetadataChange::default() };
                    change(&out, &client, &document, new).await
                }
            }
        };
        global.in_time(work).await
    }
}

impl Document {
    /// Returns the metadata after the change.
    pub(super) async fn change(
        &self,
        client: &Client,
        change: MetadataChange,
    ) -> Result<BTreeMap<String, String>, CliError> {
        let Self { container, name, txn } = self;
        Ok(match txn {
            None => client.set_metadata(container, name, change).await?,
            Some(id) => {
                in_transaction(client, id, client.resume(id).set_metadata(container, name, change).await).await?
            }
        })
    }

    pub(super) async fn read(&self, client: &Client) -> Result<BTreeMap<String, String>, CliError> {
        let Self { container, name, txn } = self;
        let found = match txn {
            None => {
                let found = client.get_document_with(container, name, ReadOptions::default()).await?;
                tell_age(&found.read.unwrap_or_default());
                found.metadata
            }
            Some(id) => in_transaction(client, id, client.resume(id).get(container, name).await).await?.metadata,
        };
        Ok(found.unwrap_or_default().values)
    }
}

async fn change(out: &Out, client: &Client, document: &Document, change: MetadataChange) -> Result<Exit, CliError> {
    let Document { container, name, .. } = document;
    let values = document.change(client, change).await?;
    if out.json() {
        out.value("Metadata", &json!({ "container": container, "name": name, "values": values }))?;
    }
    Ok(Exit::Ok)
}

/// The text as it is, or as a JSON string if a line break in it would look like the start of another entry.
fn on_one_line(text: &str) -> String {
    if text.contains(['\n', '\r']) { json!(text).to_string() } else { text.to_owned() }
}

async fn get(out: &Out, client: &Client, document: &Document, key: Option<&str>) -> Result<Exit, CliError> {
    let Document { container, name, .. } = document;
    let mut values = document.read(client).await?;
    if let Some(key) = key {
        let Some(value) = values.remove(key) else {
            let why = format!("{container}/{name} has no metadata key {key:?}");
            let next = format!("phoenixmldb-cluster metadata get {}", shell::operands([container, name]));
            return Err(CliError::new(Exit::Failed, why).next(next));
        };
        values = BTreeMap::from([(key.to_owned(), value)]);
    }
    if out.json() {
        out.value("Metadata", &json!({ "container": container, "name": name, "values": values }))?;
        return Ok(Exit::Ok);
    }
    for (known, value) in &values {
        match key {
            Some(_) => out.line(value)?,
            None => out.line(&format!("{}={}", on_one_line(known), on_one_line(value)))?,
        }
    }
    Ok(Exit::Ok)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_value_with_a_line_break_stays_one_entry() {
        assert_eq!(on_one_line("x\nb=1"), r#""x\nb=1""#);
        assert_eq!(on_one_line(r"C:\new"), r"C:\new");
    }
}
