//! Describes the paths of a container. Each shard summarizes its documents in a fragment, and this node merges the summaries.

use crate::coordinator::QueryCoordinator;
use crate::limits::DEADLINE_SLACK_MS;
use crate::monitoring::running_queries::Beginning;
use crate::results::merge::cut_off;
use futures::StreamExt;
use phoenixmldb_coordinator::engine::run_engine;
use phoenixmldb_protocol::error::CoordinatorError;
use phoenixmldb_protocol::items::Style;
use phoenixmldb_protocol::transport::{FragmentRequest, FragmentStream, Output, Read};
use phoenixmldb_structure::limits::READABLE_PATHS_MAX;
use phoenixmldb_structure::{Description, Structure};
use phoenixmldb_types::Visibility;
use phoenixmldb_types::limits::DOCUMENT_NAME_BYTES_MAX;
use phoenixmldb_types::{ContainerName, Feature, MapContainer, Namespaces, ShardId, SubtreePath, Timestamp, boxed};
use phoenixmldb_xdm::atomic::Moment;
use phoenixmldb_xdm::{Atomic, QName};
use phoenixmldb_xquery::distribute::documents_variable;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum DescribeView {
    #[default]
    Paths,
    Names,
    /// By name if that makes a long description much shorter.
    Auto,
}

#[derive(Clone, Copy, Debug, Default)]
pub struct DescribeRequest<'a> {
    pub container: &'a str,
    /// Only the documents whose names begin with this.
    pub prefix: &'a str,
    /// Only the elements at this path, and what is below them.
    pub path: &'a str,
    pub view: DescribeView,
    /// For the list of running queries.
    pub peer_address: &'a str,
    pub now_ms: u64,
}

#[derive(Debug)]
pub struct Described {
    pub description: Description,
    pub is_by_name: bool,
    /// The length of the description by path.
    pub paths: usize,
}

/// `steps` is the length of the path to which the summary is restricted.
fn in_view(structure: Structure, view: DescribeView, namespaces: &Namespaces, steps: usize) -> Described {
    let mut description = structure.describe(namespaces);
    description.remove_above(steps);
    let paths = description.paths.len();
    if view == DescribeView::Names || view == DescribeView::Auto && paths > READABLE_PATHS_MAX {
        let names = structure.describe_names(namespaces, steps);
        if view == DescribeView::Names || names.paths.iter().filter(|name| !name.is_attribute).count() * 2 <= paths {
            return Described { description: names, is_by_name: true, paths };
        }
    }
    Described { description, is_by_name: false, paths }
}

/// The request for the structure of the documents whose names begin with `prefix`.
pub(crate) fn whole_container(
    container: &MapContainer,
    visible: Visibility,
    prefix: &str,
    read: Read,
) -> FragmentRequest {
    FragmentRequest {
        container: container.id,
        visible,
        joined_visible: Vec::new(),
        container_name: container.name.to_string(),
        folder: prefix.to_owned(),
        hidden: Arc::default(),
        read,
        query: format!("${}", documents_variable()),
        aggregate: true,
        sort_keys: 0,
        names_in_tuples: false,
        limit_spans_shards: false,
        output: Output::Structure,
        joined: Vec::new(),
        is_join_local: false,
        variables: Vec::new(),
        style: Style::default(),
        current: Moment::DEFAULT,
    }
}

/// The encoded summary of a shard.
async fn receive(shard: ShardId, mut parts: FragmentStream) -> Result<Vec<u8>, CoordinatorError> {
    let mut bytes = Vec::new();
    loop {
        let part = parts.next().await.ok_or_else(|| cut_off(shard))?.map_err(|error| error.for_query(shard))?;
        for value in &part.values {
            if let Atomic::Base64Binary(piece) = value {
                bytes.extend_from_slice(piece);
            }
        }
        phoenixmldb_memory::check()?;
        if part.summary.is_some() {
            return Ok(bytes);
        }
    }
}

impl QueryCoordinator {
    /// Describes the current snapshot, whose timestamp it returns too. It is admitted, listed and canceled as a query is.
    #[boxed]
    pub async fn describe(
        &self,
        request: DescribeRequest<'_>,
        limit: Duration,
    ) -> Result<(Described, Timestamp), CoordinatorError> {
        let DescribeRequest { container, prefix, path, view, peer_address, now_ms } = request;
        let deadline = Instant::now() + limit;
        if prefix.len() > DOCUMENT_NAME_BYTES_MAX {
            let rule = format!("is longer than any document name; give at most {DOCUMENT_NAME_BYTES_MAX} bytes");
            return Err(CoordinatorError::Field { field: "prefix", rule });
        }
        let container = self.find_container(&ContainerName::parse(container)?).await?;
        let path = SubtreePath::parse(path, &container.rules.namespaces).map_err(|rule| CoordinatorError::Field {
            field: "path",
            rule: format!("{rule}; give child steps from the root, as in /article/front"),
        })?;
        if !path.0.is_empty() {
            self.require(Feature::Subtrees)?;
        }
        let text = &format!("container describe {}", container.name);
        let _slot = self.admit(text, limit).await?;
        let running = self.running_queries().begin(&Beginning { text, peer_address, transaction: None, now_ms, limit });
        let work = async {
            let (structure, at) = self.summarize(&container, prefix, &path, deadline).await?;
            let (rules, steps) = (container.rules.clone(), path.0.len());
            Ok::<_, CoordinatorError>((
                run_engine(move || in_view(structure, view, &rules.namespaces, steps)).await?,
                at,
            ))
        };
        tokio::select! {
            biased;
            () = running.killed() => Err(CoordinatorError::QueryKilled { documents_changed: 0 }),
            ended = tokio::time::timeout_at(deadline, Box::pin(work)) => match ended {
                Ok(Ok(described)) => Ok(described),
                Ok(Err(error)) if Instant::now() + Duration::from_millis(DEADLINE_SLACK_MS) < deadline => Err(error),
                Ok(Err(_)) | Err(_) => Err(CoordinatorError::Deadline { limit }),
            },
        }
    }

    pub(crate) async fn summarize(
        &self,
        container: &MapContainer,
        prefix: &str,
        path: &SubtreePath,
        deadline: Instant,
    ) -> Result<(Structure, Timestamp), CoordinatorError> {
        let at = self.now(deadline.saturating_duration_since(Instant::now())).await?;
        let read = Read::Snapshot(at);
        self.check_snapshot(container, read, None)?;
        let variable = (!path.0.is_empty()).then(|| (QName::local("path"), vec![Atomic::string(path.to_string())]));
        let variables = Vec::from_iter(variable);
        let request = Arc::new(FragmentRequest {
            variables,
            ..whole_container(container, self.visibility(container), prefix, read)
        });
        let started = self.start_fragments(&self.router().shards_of(container.id)?, &request, deadline).await;
        let started: Result<Vec<_>, _> =
            started.into_iter().map(|(shard, parts)| parts.map(|it| (shard, it))).collect();
        let mut all = Structure::default();
        for (shard, parts) in started? {
            let bytes = receive(shard, parts).await?;
            let merge = move || {
                all.merge(Structure::from_bytes(&bytes)?);
                Some(all)
            };
            all = run_engine(merge).await?.ok_or_else(|| CoordinatorError::Internal {
                what: "describing a container",
                reason: format!("the summary of shard {shard} is unreadable"),
            })?;
        }
        Ok((all, at))
    }
}
