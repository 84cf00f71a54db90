//! `standby follow`: the first copy, a new connection to the primary, or the failback of a former primary.

use super::{STATUS, TAKEOVER_LIMIT, moment, save, wait_for};
use crate::cluster::snapshot;
use crate::error::CliError;
use crate::exit::Exit;
use crate::global::Global;
use crate::output::Out;
use crate::{secrets, values};
use phoenixmldb_client::Client;
use phoenixmldb_client::v1::FollowPrimaryRequest;
use phoenixmldb_status::format::plural;
use serde_json::json;
use std::path::PathBuf;
use std::time::Duration;

/// Make this cluster a continuous, readable copy of another
///
/// The cluster must be empty, or a former primary of the other one. Its users and roles are replaced by those of the primary. On a
/// standby, the command changes how the primary is reached.
#[derive(clap::Args)]
#[command(after_help = "\
Examples:
  phoenixmldb-cluster standby follow east1:5432,east2:5432 --key-file key.txt
  phoenixmldb-cluster --endpoint west1:5432 standby follow east1:5432 --primary-ca east-ca.crt --retain 3d
  phoenixmldb-cluster --endpoint east1:5432 standby follow west1:5432 --primary-ca west-ca.crt --save-to lost")]
pub(super) struct Follow {
    /// Client addresses of the primary, as host:port, separated by commas
    #[arg(value_name = "PRIMARY", required = true, value_delimiter = ',')]
    addresses: Vec<String>,
    /// File with an API key of the primary whose role grants replicate; needed if the primary has users
    #[arg(long, value_name = "FILE")]
    key_file: Option<PathBuf>,
    /// File with the CA certificate of the primary [default: the system's trust store on the nodes]
    #[arg(long, value_name = "FILE")]
    primary_ca: Option<PathBuf>,
    /// For how long the primary retains changes that the standby lacks, from 10s to 7d [default: 24h]
    #[arg(long, value_name = "DURATION", value_parser = values::duration)]
    retain: Option<Duration>,
    /// Addresses at which the other cluster reaches this one after a switchover [default: those that the nodes advertise]
    #[arg(long, value_name = "ADDRESSES", value_delimiter = ',')]
    advertise: Vec<String>,
    /// Discard the documents of this standby, and copy them again
    #[arg(long)]
    start_again: bool,
    /// On a former primary: a new directory for the writes that the promoted cluster lacks
    #[arg(long, value_name = "DIRECTORY")]
    save_to: Option<PathBuf>,
}

impl Follow {
    fn request(&self) -> Result<FollowPrimaryRequest, CliError> {
        let retain_ms = self.retain.map(|retain| u64::try_from(retain.as_millis()).unwrap_or(u64::MAX));
        if retain_ms.is_some_and(|ms| !phoenixmldb_types::site::RETAIN_MS.contains(&ms)) {
            return Err(CliError::usage("--retain must be from 10 seconds to 7 days"));
        }
        if self.save_to.as_ref().is_some_and(|folder| folder.read_dir().is_ok_and(|mut files| files.next().is_some())) {
            return Err(
                CliError::usage("the directory of --save-to is not empty").next("name a new or empty directory")
            );
        }
        let read_ca = |path: &PathBuf| {
            std::fs::read_to_string(path).map_err(|error| {
                CliError::usage(format!("cannot read {}: {error}", path.display()))
                    .next("check the path of --primary-ca")
            })
        };
        Ok(FollowPrimaryRequest {
            addresses: self.addresses.clone(),
            ca: self.primary_ca.as_ref().map(read_ca).transpose()?.unwrap_or_default(),
            key: self.key_file.as_ref().map(|path| secrets::read("--key-file", path)).transpose()?.unwrap_or_default(),
            retain_ms,
            own_addresses: self.advertise.clone(),
            start_again: self.start_again,
            saved: false,
        })
    }

    pub(super) async fn run(self, global: &Global, out: &Out, client: &Client) -> Result<Exit, CliError> {
        let request = self.request()?;
        let own = snapshot(client).await?.cluster_id;
        if self.start_again {
            global.confirm("cluster", &own, "discards the documents of this cluster")?;
        }
        let mut response = client.follow_primary(request.clone()).await?;
        let mut saved = None;
        if response.must_save {
            let has_stopped = |view: &phoenixmldb_client::admin_v1::StandbyView| view.common_timestamp.is_some();
            let view = wait_for(client, "the former primary has not stopped", TAKEOVER_LIMIT, has_stopped).await?;
            let common = view.common_timestamp.unwrap_or_default();
            let Some(folder) = &self.save_to else {
                let why =
                    format!("cluster {} lacks the commits of {own} after {}", response.primary_cluster, moment(common));
                return Err(CliError::new(Exit::Refused, why).next("add --save-to DIRECTORY, which receives them"));
            };
            saved = Some(save::divergent_writes(out, client, common, folder).await?);
            response = client.follow_primary(FollowPrimaryRequest { saved: true, ..request }).await?;
        }
        let (primary, kept) = (response.primary_cluster, response.kept_containers);
        if out.json() {
            let result = json!({ "standby": own, "primary": primary, "keptContainers": kept, "saved": saved });
            return out.value("StandbyFollow", &result).map(|()| Exit::Ok);
        }
        if let Some((saved, folder)) = saved.zip(self.save_to) {
            let (documents, deletions) = (plural(saved.documents, "document"), plural(saved.deletions, "deletion"));
            out.line(&format!("saved {documents} and {deletions} to {}", folder.display()))?;
        }
        let continued = format!("; {} without a new copy", plural(kept as usize, "container"));
        out.line(&format!("cluster {own} follows {primary}{}", if kept == 0 { "" } else { &continued }))?;
        out.note(&format!("to see its progress: {STATUS}"));
        Ok(Exit::Ok)
    }
}
