//! Refills shards that have lost data with the documents that the backup has for them.

use super::missing::{Affected, Difference, is_keyed, ranges};
use crate::commands::backup::progress::Progress;
use crate::commands::restore::store::Done;
use crate::commands::restore::targets::Target;
use crate::error::CliError;
use crate::output::Out;
use phoenixmldb_backup::{Archive, Container, Entry, Input};
use phoenixmldb_client::admin_v1::ClusterSnapshot;
use phoenixmldb_client::v1::RepairDirectoryRequest;
use phoenixmldb_client::{Client, Code};
use std::collections::HashSet;

pub(super) struct Refill<'a> {
    pub(super) shards: &'a [u32],
    /// An earlier attempt may have removed the only record of which documents with a shard key were on the shards.
    pub(super) is_repeated: bool,
}

/// Makes room for the newer versions in the backup. A document that a client changes meanwhile stays.
async fn delete_outdated(client: &Client, archive: &Archive<Input>, container: &Affected) -> Result<(), CliError> {
    let mut outdated = Vec::new();
    container
        .compare(client, archive, 0, |name, difference| {
            if let Difference::Outdated { version } = difference {
                outdated.push((name, version));
            }
        })
        .await?;
    for (name, version) in outdated {
        match client.delete_document_if_version(container.name.as_str(), name.as_str(), version).await {
            Err(error) if error.code() != Some(Code::VersionConflict) => return Err(error.into()),
            Ok(_) | Err(_) => {}
        }
    }
    Ok(())
}

impl Refill<'_> {
    /// Stores the missing documents. It replaces only versions that are older than those of the backup, and
    /// skips containers that were deleted since the backup.
    pub(super) async fn run(
        &self,
        out: &Out,
        client: &Client,
        cluster: &ClusterSnapshot,
        archive: &Archive<Input>,
    ) -> Result<Done, CliError> {
        let ranges = ranges(cluster, self.shards)?;
        let mut done = Done::default();
        let mut progress = Progress::new(out, "restored", 0);
        // For all containers first, because the cluster remembers these names only as long as it keeps history.
        let mut affected = Vec::new();
        for live in client.list_containers(false).await? {
            let lost = if is_keyed(&live) { self.repair_directory(client, &live.name).await? } else { HashSet::new() };
            let may_be_outdated = self.is_repeated && live.unfinished_restore.is_none();
            affected.extend(
                Affected::of(client, &live, archive, &ranges)
                    .await?
                    .map(|container| (container, lost, may_be_outdated)),
            );
        }
        for (container, lost, may_be_outdated) in affected {
            if may_be_outdated {
                delete_outdated(&client.for_container_id(container.id), archive, &container).await?;
            }
            let was_lost = |_: &Container, entry: &Entry<Input>| {
                container.has(&entry.name)
                    || lost.contains(entry.name.as_str())
                    || (container.is_keyed && self.is_repeated)
            };
            let target = Target::existing(container.place, container.name.clone(), Some(container.id));
            done.store(client, archive, &target, was_lost, &mut progress).await?;
        }
        Ok(done)
    }

    /// Returns the names of the documents that were on the shards.
    async fn repair_directory(&self, client: &Client, container: &str) -> Result<HashSet<String>, CliError> {
        let mut request = RepairDirectoryRequest {
            container: container.to_owned(),
            shards: self.shards.to_vec(),
            page_token: String::new(),
        };
        let mut lost = HashSet::new();
        loop {
            let page = client.repair_directory(request.clone()).await?;
            lost.extend(page.lost_names);
            if page.next_page_token.is_empty() {
                return Ok(lost);
            }
            request.page_token = page.next_page_token;
        }
    }
}
