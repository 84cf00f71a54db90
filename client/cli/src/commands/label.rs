//! `label`: shows or changes which roles may see a document.

use crate::command::Command;
use crate::commands::metadata::Document;
use crate::error::CliError;
use crate::exit::Exit;
use crate::global::Global;
use phoenixmldb_client::documents::MetadataChange;
use phoenixmldb_types::label::LABEL_KEY;
use serde_json::json;

/// Show, change or remove a document's label
///
/// A document with a label exists only for callers whose grants name that label. Changing it needs the put permission on both the old
/// and the new one.
#[derive(clap::Parser)]
#[command(after_help = "\
Examples:
  phoenixmldb-cluster label articles a1.xml
  phoenixmldb-cluster label articles a1.xml embargo
  phoenixmldb-cluster label articles a1.xml --none")]
pub(crate) struct Label {
    #[command(flatten)]
    document: Document,
    /// The new label, which `container set --add-label` has added [default: print the current one]
    #[arg(value_name = "LABEL", value_parser = crate::values::label)]
    new: Option<phoenixmldb_types::Label>,
    /// Remove the label
    #[arg(long, conflicts_with = "new")]
    none: bool,
}

impl Command for Label {
    fn aim(&self) -> String {
        let verb = if self.none || self.new.is_some() { "change" } else { "read" };
        format!("{verb} the label of {}/{}", self.document.container, self.document.name)
    }

    async fn run(self, global: Global) -> Result<Exit, CliError> {
        let (out, client, document) = (global.out()?, global.client()?, &self.document);
        let is_change = self.none || self.new.is_some();
        let work = async {
            let values = match is_change {
                true => {
                    document.change(&client, MetadataChange::label(self.new.as_ref().map(|it| it.as_str()))).await?
                }
                false => document.read(&client).await?,
            };
            let label = values.get(LABEL_KEY).filter(|label| !label.is_empty());
            if out.json() {
                out.value("Label", &json!({ "container": document.container, "name": document.name, "label": label }))?;
            } else if !is_change {
                out.line(label.map_or("-", String::as_str))?;
            }
            Ok(Exit::Ok)
        };
        global.in_time(work).await
    }
}
