//! Which containers a backup reads, and which of them its manifest lists.

use super::pass::End;
use super::{Options, earlier_time};
use crate::Container;
use crate::job::containers::chosen;
use crate::job::time_of_day::time;
use crate::job::{Cause, JobError, Observer, rules};
use crate::manifest::SavedRules;
use phoenixmldb_client::Client;
use phoenixmldb_client::admin_v1::ClusterSnapshot;
use phoenixmldb_client::v1::ContainerInfo;
use phoenixmldb_types::{ContainerName, Timestamp};

/// A container whose documents have yet to be read.
pub(super) struct Wanted {
    pub(super) container: Container,
    /// By the clock, it was created after the snapshot.
    is_later: bool,
    /// Why its schemas are missing, if they are.
    missing: Option<String>,
}

pub(super) struct Containers<'a> {
    observer: &'a dyn Observer,
    client: &'a Client,
    what: &'a Options,
    at: u64,
    listed: Vec<Container>,
    missing: Vec<String>,
}

impl<'a> Containers<'a> {
    pub(super) fn new(observer: &'a dyn Observer, client: &'a Client, what: &'a Options, at: u64) -> Self {
        Self { observer, client, what, at, listed: Vec::new(), missing: Vec::new() }
    }

    /// Only a moment that was asked for can precede containers.
    const fn may_be_early(&self) -> bool {
        self.what.at.is_some() || self.what.stale
    }

    pub(super) async fn wanted(&self, cluster: &ClusterSnapshot) -> Result<Vec<Wanted>, JobError> {
        let Self { observer, client, what, at, .. } = *self;
        let chosen = chosen(client, cluster, &what.containers, at).await?;
        for name in chosen.restoring {
            observer.note(&format!("container {name} is skipped, because its restore had not finished"));
        }
        if what.at.is_some() {
            earlier_time::note_deleted(observer, client, &what.containers, at).await;
        }
        let mut wanted = Vec::new();
        for info in chosen.containers {
            let is_later = self.may_be_early() && info.created_ms > Timestamp(at).ms();
            let (rules, missing) = Box::pin(rules::read(client, &info, what.stale)).await?;
            let mut container = settings(info, rules)?;
            crate::job::containers::check_labels(client, &container).await?;
            earlier_time::rewind_expiry(cluster, &mut container, at);
            wanted.push(Wanted { container, is_later, missing });
        }
        Ok(wanted)
    }

    pub(super) async fn add(&mut self, Wanted { container, is_later, missing }: Wanted, end: End) {
        match end {
            End::Whole { documents: 0, .. } if is_later => {}
            End::Whole { documents, bytes, digest } => {
                if self.what.at.is_some() {
                    earlier_time::note_other_holder(self.observer, self.client, container.name.as_str(), self.at).await;
                }
                self.missing.extend(missing);
                self.listed.push(Container { documents, bytes, digest, ..container });
            }
            End::Deleted => {
                self.observer
                    .note(&format!("container {} was deleted during the backup and is skipped", container.name));
            }
        }
    }

    /// Returns the containers, and what is missing of them.
    pub(super) fn finish(self) -> Result<(Vec<Container>, Vec<String>), JobError> {
        if self.may_be_early() && self.listed.is_empty() {
            let why = format!("no container existed at {}", time(self.at));
            return Err(JobError::new(Cause::Failed, why).next("choose a later time, or omit --at"));
        }
        Ok((self.listed, self.missing))
    }
}

/// What a new container needs to be like this one.
fn settings(container: ContainerInfo, rules: SavedRules) -> Result<Container, JobError> {
    let options = container.options.unwrap_or_default();
    let settings = container.settings.unwrap_or_default();
    let placement = container.placement.unwrap_or_default();
    let labels: Result<_, _> = container.labels.iter().map(|label| phoenixmldb_types::Label::parse(label)).collect();
    Ok(Container {
        name: ContainerName::parse(&container.name).map_err(|error| JobError::new(Cause::Failed, error.to_string()))?,
        id: container.id,
        strip_whitespace: options.preserve_whitespace == Some(false),
        shard_key_path: Some(options.shard_key_path).filter(|path| !path.is_empty()),
        indexes: options.indexes,
        compact: placement.compact,
        placement_group: placement.group,
        labels: labels.map_err(|error| JobError::new(Cause::Failed, error.to_string()))?,
        history_ms: settings.history_ms,
        expire_after_ms: settings.expire_after_ms,
        rules,
        documents: 0,
        bytes: 0,
        digest: None,
        layers: Vec::new(),
        history: None,
    })
}
