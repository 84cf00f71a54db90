//! The index service of a node: the container `orders` has two indexes that are complete, and one that is being built.

use super::DocumentNode;
use phoenixmldb_proto::PublicError;
use phoenixmldb_proto::v1::*;
use phoenixmldb_types::{Code, IndexDefinition};
use tonic::{Request, Response, Status};

fn index(definition: &str, state: &str, version: u64) -> IndexInfo {
    let name = IndexDefinition::parse(definition).unwrap().name().to_owned();
    IndexInfo { name, definition: definition.to_owned(), state: state.to_owned(), version, ..IndexInfo::default() }
}

fn known() -> [IndexInfo; 4] {
    [
        index("total", "complete", 0),
        index("@status", "complete", 1),
        index("prices: total, @price", "complete", 2),
        index("note", "building", 3),
    ]
}

#[tonic::async_trait]
impl IndexServiceStub for DocumentNode {
    async fn create_index(
        &self,
        request: Request<CreateIndexRequest>,
    ) -> Result<Response<CreateIndexResponse>, Status> {
        let definition = request.into_inner().definition;
        let parsed = IndexDefinition::parse(&definition);
        let name =
            parsed.map_err(|error| PublicError::new(Code::InvalidArgument, error.to_string()))?.name().to_owned();
        match known().into_iter().find(|known| known.name == name) {
            Some(known) if known.definition == definition => {
                let index = IndexInfo { state: "building".to_owned(), ..known };
                Ok(Response::new(CreateIndexResponse { index: Some(index), created: true }))
            }
            _ => {
                let why = "container \"orders\" has an index \"prices: total, @price\"";
                Err(PublicError::new(Code::IndexExists, why).help("phoenixmldb-cluster index ls orders").into())
            }
        }
    }

    async fn drop_index(&self, request: Request<DropIndexRequest>) -> Result<Response<DropIndexResponse>, Status> {
        let DropIndexRequest { name, if_exists, .. } = request.into_inner();
        if if_exists || known().iter().any(|known| known.name == name) {
            return Ok(Response::new(DropIndexResponse { dropped: !if_exists }));
        }
        let why = format!("container \"orders\" has no index {name:?}; it has total, @status, prices, note");
        Err(PublicError::new(Code::IndexNotFound, why).help("phoenixmldb-cluster index ls orders").into())
    }

    async fn list_indexes(&self, list: Request<ListIndexesRequest>) -> Result<Response<ListIndexesResponse>, Status> {
        let mut indexes = Vec::from(known());
        if list.into_inner().with_counts {
            for (unfit, index) in indexes.iter_mut().enumerate() {
                (index.unfit, index.unspecific) = (Some(unfit as u64), Some(0));
            }
        }
        Ok(Response::new(ListIndexesResponse { indexes }))
    }

    async fn rebuild_indexes(
        &self,
        _: Request<RebuildIndexesRequest>,
    ) -> Result<Response<RebuildIndexesResponse>, Status> {
        Ok(Response::new(RebuildIndexesResponse { indexes: vec![index("total", "building", 0)] }))
    }
}
