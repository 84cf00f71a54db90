//! `IndexService`. The control plane keeps the list of indexes, and the leaders of the shards build them.

use super::containers::call_id;
use super::context::for_caller;
use crate::error::status;
use crate::metrics::counters::{Method, NodeCounters};
use futures::future::join_all;
use phoenixmldb_coordinator::{Coordinator, CoordinatorError};
use phoenixmldb_proto::deadline::limit;
use phoenixmldb_proto::v1::index_service_server::IndexService;
use phoenixmldb_proto::v1::{
    CancelIndexBuildRequest, CancelIndexBuildResponse, CreateIndexRequest, CreateIndexResponse, DropIndexRequest,
    DropIndexResponse, IndexInfo, ListIndexesRequest, ListIndexesResponse, RebuildIndexesRequest,
    RebuildIndexesResponse,
};
use phoenixmldb_types::value_directory::BuildFailure;
use phoenixmldb_types::{
    COLUMNS_NAME, DeclaredIndex, DirectoryState, IndexChange, IndexDefinition, MapContainer, NameError,
};
use std::sync::Arc;
use tonic::{Request, Response, Status};

pub struct IndexRpc {
    coordinator: Coordinator,
    counters: Arc<NodeCounters>,
}

impl IndexRpc {
    #[must_use]
    pub fn new(coordinator: Coordinator, counters: Arc<NodeCounters>) -> Self {
        Self { coordinator, counters }
    }
}

fn failure_text(failure: &BuildFailure) -> String {
    let documents = failure.documents;
    format!("the index rejects {documents} existing document{}", if documents == 1 { "" } else { "s" })
}

/// The indexes of a container, in the order in which they were declared.
fn to_wire(container: &MapContainer) -> Vec<IndexInfo> {
    let changes = &container.index_changes;
    let info = |index: DeclaredIndex| {
        let directory = container.directory_of(index.definition.name());
        let (state, failure) = match directory.map(|directory| &directory.state) {
            Some(DirectoryState::Failed(failure)) => ("failed", failure_text(failure)),
            None | Some(DirectoryState::Complete(_)) if index.since <= changes.built => ("complete", String::new()),
            _ if container.is_build_canceled(&index) => ("cancelled", String::new()),
            _ => ("building", String::new()),
        };
        IndexInfo {
            name: index.definition.name().to_owned(),
            definition: index.definition.to_string(),
            state: state.to_owned(),
            enforced: matches!(state, "failed" | "cancelled")
                && directory.is_some_and(|directory| directory.stays_enforced),
            failure,
            outdated: !index.is_current(),
            version: index.since,
            automatic: index.is_automatic(),
            ..IndexInfo::default()
        }
    };
    container.all_indexes().into_iter().map(info).collect()
}

/// Reads a definition that may use the prefixes of its container.
async fn parse_definition(
    coordinator: &Coordinator,
    container: &str,
    text: &str,
) -> Result<IndexDefinition, CoordinatorError> {
    match IndexDefinition::parse(text) {
        Err(NameError::IndexPrefix { .. }) => {
            let container = coordinator.described_container(container).await?;
            Ok(IndexDefinition::parse_with(text, &container.rules.namespaces)?)
        }
        parsed => Ok(parsed?),
    }
}

/// An index without a name of its own is named after its path, with the prefixes expanded.
async fn stored_name(coordinator: &Coordinator, container: &str, given: String) -> String {
    if !matches!(IndexDefinition::parse(&given), Err(NameError::IndexPrefix { .. })) {
        return given;
    }
    parse_definition(coordinator, container, &given).await.map_or(given, |definition| definition.name().to_owned())
}

/// The calls. The methods of the trait below count them.
impl IndexRpc {
    async fn create(&self, request: Request<CreateIndexRequest>) -> Result<Response<CreateIndexResponse>, Status> {
        let (limit, coordinator) = (limit(&request), for_caller(&self.coordinator, &request)?);
        let CreateIndexRequest { container, definition, if_not_exists, call_id: id } = request.into_inner();
        let definition = parse_definition(&coordinator, &container, &definition).await.map_err(status)?;
        let change = IndexChange::create(definition.clone(), if_not_exists);
        let changed = coordinator.change_indexes(&container, &change, call_id(id.as_deref())?, limit).await;
        let (container, created) = changed.map_err(status)?;
        let index = to_wire(&container).into_iter().find(|index| index.name == definition.name());
        Ok(Response::new(CreateIndexResponse { index, created }))
    }

    async fn drop(&self, request: Request<DropIndexRequest>) -> Result<Response<DropIndexResponse>, Status> {
        let (limit, coordinator) = (limit(&request), for_caller(&self.coordinator, &request)?);
        let DropIndexRequest { container, name, if_exists, call_id: id } = request.into_inner();
        let name = stored_name(&coordinator, &container, name).await;
        let change = IndexChange::Drop { name, if_exists };
        let changed = coordinator.change_indexes(&container, &change, call_id(id.as_deref())?, limit).await;
        Ok(Response::new(DropIndexResponse { dropped: changed.map_err(status)?.1 }))
    }

    async fn list(&self, request: Request<ListIndexesRequest>) -> Result<Response<ListIndexesResponse>, Status> {
        let (limit, coordinator) = (limit(&request), for_caller(&self.coordinator, &request)?);
        let ListIndexesRequest { container, with_counts, with_automatic } = request.into_inner();
        let container = coordinator.described_container(&container).await.map_err(status)?;
        let mut indexes = to_wire(&container);
        if with_counts && coordinator.check_all_labels(&container).is_ok() {
            let counts = coordinator.index_counts(&container, limit).await.map_err(status)?;
            for (index, (unfit, unspecific)) in indexes.iter_mut().zip(counts).filter(|(index, _)| !index.outdated) {
                // A segment marks an invalid vector like a text that is too long.
                let is_of_vectors = IndexDefinition::parse(&index.definition).is_ok_and(|it| it.dimensions().is_some());
                let (unfit, unspecific) = if is_of_vectors { (unspecific, 0) } else { (unfit, unspecific) };
                // Text beside numbers is what an index without a type is for.
                index.unfit = Some(if index.definition.contains(" as ") { unfit } else { 0 });
                index.unspecific = Some(unspecific);
            }
        }
        let found =
            join_all(indexes.iter().map(|index| coordinator.rejected_examples(&container, &index.name, limit))).await;
        for (index, examples) in indexes.iter_mut().zip(found) {
            index.failure.extend(examples.map(|examples| format!(": {examples}")));
        }
        indexes.retain(|index| with_automatic || !index.automatic);
        Ok(Response::new(ListIndexesResponse { indexes }))
    }

    async fn rebuild(
        &self,
        request: Request<RebuildIndexesRequest>,
    ) -> Result<Response<RebuildIndexesResponse>, Status> {
        let (limit, coordinator) = (limit(&request), for_caller(&self.coordinator, &request)?);
        let RebuildIndexesRequest { container, name, call_id: id } = request.into_inner();
        if name == COLUMNS_NAME {
            coordinator.rebuild_columns(&container, limit).await.map_err(status)?;
            return Ok(Response::new(RebuildIndexesResponse::default()));
        }
        let name = stored_name(&coordinator, &container, name).await;
        let chosen = Some(name.clone()).filter(|name| !name.is_empty());
        let change = IndexChange::rebuild(chosen);
        let changed = coordinator.change_indexes(&container, &change, call_id(id.as_deref())?, limit).await;
        let mut indexes = to_wire(&changed.map_err(status)?.0);
        indexes.retain(|index| index.state == "building" && (!index.automatic || index.name == name));
        Ok(Response::new(RebuildIndexesResponse { indexes }))
    }

    async fn cancel(
        &self,
        request: Request<CancelIndexBuildRequest>,
    ) -> Result<Response<CancelIndexBuildResponse>, Status> {
        let (limit, coordinator) = (limit(&request), for_caller(&self.coordinator, &request)?);
        let container = request.into_inner().container;
        let changed = coordinator.change_indexes(&container, &IndexChange::Cancel, None, limit).await;
        Ok(Response::new(CancelIndexBuildResponse { cancelled: changed.map_err(status)?.1 }))
    }
}

#[phoenixmldb_types::boxed]
impl IndexService for IndexRpc {
    async fn create_index(
        &self,
        request: Request<CreateIndexRequest>,
    ) -> Result<Response<CreateIndexResponse>, Status> {
        self.counters.observe(Method::Container, self.create(request)).await
    }

    async fn drop_index(&self, request: Request<DropIndexRequest>) -> Result<Response<DropIndexResponse>, Status> {
        self.counters.observe(Method::Container, self.drop(request)).await
    }

    async fn list_indexes(
        &self,
        request: Request<ListIndexesRequest>,
    ) -> Result<Response<ListIndexesResponse>, Status> {
        self.counters.observe(Method::Container, self.list(request)).await
    }

    async fn rebuild_indexes(
        &self,
        request: Request<RebuildIndexesRequest>,
    ) -> Result<Response<RebuildIndexesResponse>, Status> {
        self.counters.observe(Method::Container, self.rebuild(request)).await
    }

    async fn cancel_index_build(
        &self,
        request: Request<CancelIndexBuildRequest>,
    ) -> Result<Response<CancelIndexBuildResponse>, Status> {
        self.counters.observe(Method::Container, self.cancel(request)).await
    }
}
