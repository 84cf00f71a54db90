//! `ContainerService`. The control plane creates, renames and deletes containers; this node's cluster map
//! answers the rest.

use super::context::for_caller;
use super::wire::invalid;
use crate::error::status;
use crate::metrics::counters::{Method, NodeCounters};
use crate::statistics::add_statistics;
use phoenixmldb_coordinator::{Coordinator, CoordinatorError};
use phoenixmldb_proto::deadline::limit;
use phoenixmldb_proto::local::{Containers, Pending};
use phoenixmldb_proto::v1::container_service_server::ContainerService;
use phoenixmldb_proto::v1::{
    ContainerInfo, ContainerOptions, ContainerPlacement, ContainerRules, ContainerSettings, CreateContainerRequest,
    CreateContainerResponse, DeleteContainerRequest, DeleteContainerResponse, GetContainerRequest,
    GetContainerResponse, ListContainersRequest, ListContainersResponse, RenameContainerRequest,
    RenameContainerResponse, UnfinishedRestore, UpdateContainerRequest, UpdateContainerResponse, ValidationMode,
};
use phoenixmldb_protocol::uris::without_scheme;
use phoenixmldb_types::limits::INDEXES_MAX;
use phoenixmldb_types::xquery_module::is_system_container;
use phoenixmldb_types::{
    CallId, ClusterMap, Code, ContainerName, IndexChange, IndexDefinition, MapContainer, Namespaces, RetentionChange,
    ShardKeyPath,
};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;
use tonic::{Request, Response, Status};

pub struct ContainerRpc {
    coordinator: Coordinator,
    counters: Arc<NodeCounters>,
}

impl ContainerRpc {
    #[must_use]
    pub fn new(coordinator: Coordinator, counters: Arc<NodeCounters>) -> Self {
        Self { coordinator, counters }
    }
}

impl Containers for ContainerRpc {
    fn revision<'a>(&'a self, names: &'a [&'a str], limit: Duration) -> Pending<'a, Option<u64>> {
        Box::pin(async move { self.coordinator.revision(names, limit).await.ok() })
    }
}

pub(super) fn rules_to_wire(container: &MapContainer) -> Option<ContainerRules> {
    let mode = ValidationMode::from(container.rules.schemas.as_ref().map(|schemas| schemas.mode));
    let schemas = container.rules.schemas.clone().unwrap_or_default();
    let path = |uri: Option<String>| uri.map(|uri| without_scheme(&uri).to_owned());
    let rules = ContainerRules {
        xml_schema: path(schemas.xml_schema),
        json_schema: path(schemas.json_schema),
        schematron: path(schemas.schematron),
        schematron_phase: schemas.phase,
        ignored_checks: phoenixmldb_proto::v1::IgnoredChecks::unless_empty(schemas.ignored_checks),
        validation_mode: mode.into(),
        schema_digest: schemas.digest,
        namespaces: container.rules.namespaces.clone(),
    };
    Some(rules).filter(|rules| *rules != ContainerRules::default())
}

/// `map` is absent until the shards are placed.
pub(super) fn container_to_wire(
    map: Option<&ClusterMap>,
    container: &MapContainer,
    (documents, bytes): (u64, u64),
) -> ContainerInfo {
    let options = ContainerOptions {
        shard_key_path: container.shard_key_path.as_ref().map(ToString::to_string).unwrap_or_default(),
        preserve_whitespace: Some(!container.strip_whitespace),
        indexes: container.declared_indexes().iter().map(|index| in_force(container, &index.definition)).collect(),
    };
    let containers = map.iter().flat_map(|map| &map.containers);
    let colocated = Vec::from_iter(
        containers.filter(|other| other.is_colocated_with(container)).map(|other| other.name.to_string()),
    );
    let is_grouped = container.placement.name.is_some() || !colocated.is_empty();
    let placement = ContainerPlacement {
        compact: container.placement.is_compact,
        colocate_with: String::new(),
        group: if is_grouped { container.placement_name().to_string() } else { String::new() },
    };
    // The cluster chooses the placement of stored code.
    let is_chosen = placement != ContainerPlacement::default() && !is_system_container(container.name.as_str());
    ContainerInfo {
        name: container.name.to_string(),
        id: container.id.0,
        options: Some(options),
        settings: Some(ContainerSettings {
            history_ms: Some(container.retention.history_ms).filter(|ms| *ms > 0),
            expire_after_ms: Some(container.retention.expire_after_ms).filter(|ms| *ms > 0),
        }),
        rules: rules_to_wire(container),
        labels: container.labels.iter().map(ToString::to_string).collect(),
        created_ms: container.created_ms,
        documents,
        bytes,
        unfinished_restore: map.and_then(|map| map.restores.get(&container.name)).map(|restore| UnfinishedRestore {
            backup: restore.backup.clone(),
            backup_time: restore.backup_time.clone(),
            atomic: restore.is_atomic,
        }),
        restored_timestamp: container.restored_at.unwrap_or_default().0,
        placement: is_chosen.then_some(placement),
        colocated: if is_chosen { colocated } else { Vec::new() },
    }
}

/// A failed index is only a local one, unless it stays enforced. An import with its constraint could not take the same documents.
fn in_force(container: &MapContainer, definition: &IndexDefinition) -> String {
    let has_failed = container.directory_of(definition.name()).is_some_and(|directory| !directory.is_maintained());
    if has_failed { definition.local() } else { definition.clone() }.to_string()
}

async fn placement_from_wire(
    coordinator: &Coordinator,
    ContainerPlacement { compact, colocate_with, group }: ContainerPlacement,
) -> Result<phoenixmldb_types::ContainerPlacement, Status> {
    if colocate_with.is_empty() {
        let name = (!group.is_empty()).then(|| ContainerName::parse(&group)).transpose();
        return Ok(phoenixmldb_types::ContainerPlacement {
            name: name.map_err(|error| invalid("group", error))?,
            is_compact: compact,
        });
    }
    if !group.is_empty() {
        return Err(invalid("group", "it follows from colocate_with; give only one of them"));
    }
    let placement = coordinator.placement_beside(&colocate_with).await.map_err(status)?;
    if compact && !placement.is_compact {
        return Err(invalid(
            "compact",
            format!("{colocate_with} is not compact, so a container beside it cannot be; omit the option"),
        ));
    }
    Ok(placement)
}

pub(super) fn call_id(wire: Option<&[u8]>) -> Result<Option<CallId>, Status> {
    let read = |bytes| CallId::from_bytes(bytes).ok_or_else(|| invalid("call_id", "must be 16 bytes long"));
    wire.map(read).transpose()
}

/// The second value is false if the container existed. The shard key path and the index definitions may use `namespaces`.
pub(super) async fn create_with_indexes(
    coordinator: &Coordinator,
    request: CreateContainerRequest,
    namespaces: &Namespaces,
    limit: Duration,
) -> Result<(MapContainer, bool), Status> {
    let options = request.options.unwrap_or_default();
    let path = Some(options.shard_key_path.as_str()).filter(|path| !path.is_empty());
    let shard_key_path = path.map(|path| ShardKeyPath::parse_with(path, namespaces));
    let shard_key_path = shard_key_path.transpose().map_err(|error| status(error.into()))?;
    let strip_whitespace = !options.preserve_whitespace.unwrap_or(true);
    if options.indexes.len() > INDEXES_MAX {
        return Err(invalid("indexes", format!("{} indexes exceed the limit of {INDEXES_MAX}", options.indexes.len())));
    }
    let definitions = options.indexes.iter().map(|index| IndexDefinition::parse_with(index, namespaces));
    let definitions = definitions.collect::<Result<Vec<_>, _>>().map_err(|error| status(error.into()))?;
    let indexes = definitions.iter().filter_map(IndexDefinition::only_path).cloned().collect();
    let placement = placement_from_wire(coordinator, request.placement.unwrap_or_default()).await?;
    let options = phoenixmldb_types::ContainerOptions { strip_whitespace, shard_key_path, indexes, placement };
    let (name, call_id) = (&request.name, call_id(request.call_id.as_deref())?);
    let created = coordinator.create_container(name, &options, request.if_not_exists, call_id, limit).await;
    let (mut container, created) = created.map_err(status)?;
    for definition in definitions.into_iter().filter(|definition| definition.only_path().is_none()) {
        let is_there = container.declared_indexes().iter().any(|index| index.definition == definition);
        match (created, is_there) {
            (_, true) => {}
            (false, false) => {
                return Err(status(CoordinatorError::Control {
                    code: Code::ContainerExists,
                    message: format!("container {name:?} already exists without the index {definition}"),
                    help: format!("phoenixmldb-cluster container info {name}"),
                }));
            }
            (true, false) => {
                let change = IndexChange::create(definition, true);
                let changed = coordinator.change_indexes(name, &change, None, limit).await;
                container = changed.map_err(status)?.0;
            }
        }
    }
    Ok((container, created))
}

/// The calls. The methods of the trait below count them.
impl ContainerRpc {
    async fn create(
        &self,
        request: Request<CreateContainerRequest>,
    ) -> Result<Response<CreateContainerResponse>, Status> {
        let (limit, coordinator) = (limit(&request), for_caller(&self.coordinator, &request)?);
        let request = request.into_inner();
        let (container, created) = create_with_indexes(&coordinator, request, &Namespaces::new(), limit).await?;
        let map = coordinator.visible_map().ok();
        let container = Some(container_to_wire(map.as_deref(), &container, (0, 0)));
        Ok(Response::new(CreateContainerResponse { container, created }))
    }

    async fn get(&self, request: Request<GetContainerRequest>) -> Result<Response<GetContainerResponse>, Status> {
        let (limit, coordinator) = (limit(&request), for_caller(&self.coordinator, &request)?);
        let GetContainerRequest { name, with_statistics, per_shard } = request.into_inner();
        let (container, counts) = coordinator.container(&name, limit).await.map_err(status)?;
        let map = coordinator.visible_map().ok();
        let info = Some(container_to_wire(map.as_deref(), &container, counts));
        let mut response = GetContainerResponse { container: info, ..GetContainerResponse::default() };
        if with_statistics || per_shard {
            let shards = coordinator.statistics(&container, limit).await.map_err(status)?;
            add_statistics(&mut response, &shards, per_shard);
        }
        Ok(Response::new(response))
    }

    async fn list(&self, request: Request<ListContainersRequest>) -> Result<Response<ListContainersResponse>, Status> {
        let (limit, coordinator) = (limit(&request), for_caller(&self.coordinator, &request)?);
        let map = coordinator.visible_map().map_err(status)?;
        let mut containers: Vec<_> = match request.into_inner().with_counts {
            true => coordinator.containers(limit).await.map_err(status)?,
            false => map.containers.iter().map(|container| (container.clone(), (0, 0))).collect(),
        };
        containers.sort_by(|(a, _), (b, _)| a.name.cmp(&b.name));
        let containers =
            containers.iter().map(|(container, counts)| container_to_wire(Some(&*map), container, *counts)).collect();
        Ok(Response::new(ListContainersResponse { containers }))
    }

    async fn rename(
        &self,
        request: Request<RenameContainerRequest>,
    ) -> Result<Response<RenameContainerResponse>, Status> {
        let (limit, coordinator) = (limit(&request), for_caller(&self.coordinator, &request)?);
        let request = request.into_inner();
        let call_id = call_id(request.call_id.as_deref())?;
        let renamed = coordinator.rename_container(&request.name, &request.new_name, call_id, limit).await;
        let container = Some(container_to_wire(None, &renamed.map_err(status)?, (0, 0)));
        Ok(Response::new(RenameContainerResponse { container }))
    }

    async fn update(
        &self,
        request: Request<UpdateContainerRequest>,
    ) -> Result<Response<UpdateContainerResponse>, Status> {
        let limit = limit(&request);
        let coordinator = for_caller(&self.coordinator, &request)?;
        let request = request.into_inner();
        let call_id = call_id(request.call_id.as_deref())?;
        if request.check.is_some() && request.settings.is_some() {
            return Err(invalid("check", "it replaces settings; give only one of them"));
        }
        if request.check.is_none() && !request.add_labels.is_empty() {
            let updated = coordinator.add_labels(&request.name, &request.add_labels, limit).await.map_err(status)?;
            if request.settings.is_none() {
                let container = Some(container_to_wire(coordinator.visible_map().ok().as_deref(), &updated, (0, 0)));
                return Ok(Response::new(UpdateContainerResponse { container }));
            }
        }
        let ContainerSettings { history_ms, expire_after_ms } = request.check.or(request.settings).unwrap_or_default();
        let change = RetentionChange { history_ms, expire_after_ms };
        let begun = Instant::now();
        if !request.confirm {
            coordinator.check_harmless(&request.name, change, limit).await.map_err(status)?;
        }
        if request.check.is_some() {
            return Ok(Response::new(UpdateContainerResponse::default()));
        }
        let limit = limit.saturating_sub(begun.elapsed());
        let updated = coordinator.update_container(&request.name, change, call_id, limit).await.map_err(status)?;
        let map = coordinator.visible_map().ok();
        Ok(Response::new(UpdateContainerResponse {
            container: Some(container_to_wire(map.as_deref(), &updated, (0, 0))),
        }))
    }

    async fn delete(
        &self,
        request: Request<DeleteContainerRequest>,
    ) -> Result<Response<DeleteContainerResponse>, Status> {
        let (limit, coordinator) = (limit(&request), for_caller(&self.coordinator, &request)?);
        let request = request.into_inner();
        let call_id = call_id(request.call_id.as_deref())?;
        let deleted = coordinator.delete_container(&request.name, request.if_exists, call_id, limit).await;
        Ok(Response::new(DeleteContainerResponse { deleted: deleted.map_err(status)? }))
    }
}

#[phoenixmldb_types::boxed]
impl ContainerService for ContainerRpc {
    async fn create_container(
        &self,
        request: Request<CreateContainerRequest>,
    ) -> Result<Response<CreateContainerResponse>, Status> {
        self.counters.observe(Method::Container, self.create(request)).await
    }

    async fn get_container(
        &self,
        request: Request<GetContainerRequest>,
    ) -> Result<Response<GetContainerResponse>, Status> {
        self.counters.observe(Method::Container, self.get(request)).await
    }

    async fn list_containers(
        &self,
        request: Request<ListContainersRequest>,
    ) -> Result<Response<ListContainersResponse>, Status> {
        self.counters.observe(Method::Container, self.list(request)).await
    }

    async fn rename_container(
        &self,
        request: Request<RenameContainerRequest>,
    ) -> Result<Response<RenameContainerResponse>, Status> {
        self.counters.observe(Method::Container, self.rename(request)).await
    }

    async fn update_container(
        &self,
        request: Request<UpdateContainerRequest>,
    ) -> Result<Response<UpdateContainerResponse>, Status> {
        self.counters.observe(Method::Container, self.update(request)).await
    }

    async fn delete_container(
        &self,
        request: Request<DeleteContainerRequest>,
    ) -> Result<Response<DeleteContainerResponse>, Status> {
        self.counters.observe(Method::Container, self.delete(request)).await
    }
}
