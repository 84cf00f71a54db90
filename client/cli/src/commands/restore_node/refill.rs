//! Refills shards that have restarted empty with the documents that the backup has for them.

use crate::commands::backup::progress::Progress;
use crate::commands::restore::store::Done;
use crate::commands::restore::targets::Target;
use crate::error::CliError;
use crate::exit::Exit;
use crate::output::Out;
use phoenixmldb_backup::{Archive, Container, Entry, Input};
use phoenixmldb_client::Client;
use phoenixmldb_client::admin_v1::ClusterSnapshot;
use phoenixmldb_client::v1::RepairDirectoryRequest;
use phoenixmldb_types::ContainerName;
use phoenixmldb_types::shard_map::document_hash;
use std::collections::HashSet;
use std::ops::RangeInclusive;

pub(super) struct Refill<'a> {
    pub(super) shards: &'a [u32],
    /// An earlier attempt may have removed the only record of which documents with a shard key were on the shards.
    pub(super) is_repeated: bool,
}

fn parse(name: &str) -> Result<ContainerName, CliError> {
    ContainerName::parse(name).map_err(|error| CliError::new(Exit::Failed, error.to_string()))
}

impl Refill<'_> {
    /// Stores the missing documents. It never replaces one, and skips containers that were deleted since the backup.
    pub(super) async fn run(
        &self,
        out: &Out,
        client: &Client,
        cluster: &ClusterSnapshot,
        archive: &Archive<Input>,
    ) -> Result<Done, CliError> {
        let ranges = self.ranges(cluster)?;
        let mut done = Done::default();
        let mut progress = Progress::new(out, "restored", 0);
        for live in client.list_containers(false).await? {
            let is_keyed = live.options.as_ref().is_some_and(|options| !options.shard_key_path.is_empty());
            let lost = if is_keyed { self.repair_directory(client, &live.name).await? } else { HashSet::new() };
            let containers = &archive.manifest().containers;
            let Some(place) = containers.iter().position(|container| container.id == live.id) else { continue };
            // The container may have been renamed, before or after the backup.
            let placement_name = parse(&client.original_container_name(&live.name).await?)?;
            let was_lost = |_: &Container, entry: &Entry<Input>| {
                let hash = document_hash(&placement_name, &entry.name);
                ranges.iter().any(|range| range.contains(&hash))
                    || lost.contains(entry.name.as_str())
                    || (is_keyed && self.is_repeated)
            };
            let target = Target::existing(place, parse(&live.name)?);
            done.store(client, archive, &target, was_lost, &mut progress).await?;
        }
        Ok(done)
    }

    fn ranges(&self, cluster: &ClusterSnapshot) -> Result<Vec<RangeInclusive<u64>>, CliError> {
        let range = |id: &u32| {
            let shard = cluster.shards.iter().find(|shard| shard.id == *id);
            let ends = shard.and_then(|shard| shard.range.split_once('-'));
            let hash = |text| u64::from_str_radix(text, 16).ok();
            let range = ends.and_then(|(first, last)| Some(hash(first)?..=hash(last)?));
            range
                .ok_or_else(|| CliError::usage(format!("shard {id} does not exist")).next("phoenixmldb-cluster shards"))
        };
        self.shards.iter().map(range).collect()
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
