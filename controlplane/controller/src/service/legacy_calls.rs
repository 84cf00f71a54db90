//! Translates the container calls of releases before `Feature::ControlCall` into a [`ControlRequest`].
//! `link/legacy_calls.rs` sends them.

use super::caller::invalid;
use crate::controller::Controller;
use crate::json;
use bytes::Bytes;
use phoenixmldb_proto::PublicError;
use phoenixmldb_proto::internal::{
    ControlChangeIndexesRequest, ControlCreateContainerRequest, ControlDeleteContainerRequest,
    ControlRenameContainerRequest, ControlSetRulesRequest, ControlUpdateContainerRequest,
};
use phoenixmldb_types::{
    CallId, Code, ContainerChange, ContainerName, ContainerOptions, ControlRequest, ControlResponse, Index,
    RetentionChange, ShardKeyPath,
};
use tonic::Status;

pub(super) struct LegacyCall {
    name: String,
    change: ContainerChange,
    call_id: Option<Bytes>,
}

/// The fields that the responses choose from.
#[derive(Default)]
pub(super) struct LegacyResponse {
    pub(super) container: Bytes,
    pub(super) deleted_id: u64,
    pub(super) is_changed: bool,
}

impl LegacyCall {
    pub(super) fn create(request: ControlCreateContainerRequest) -> Result<Self, Status> {
        let ControlCreateContainerRequest { name, call_id, .. } = request;
        let path = Some(request.shard_key_path.as_str()).filter(|path| !path.is_empty());
        let indexes: Result<_, _> = request.indexes.iter().map(|index| Index::parse(index)).collect();
        let options = ContainerOptions {
            strip_whitespace: request.strip_whitespace,
            placement: Default::default(),
            shard_key_path: (path.map(ShardKeyPath::parse).transpose())
                .map_err(|error| PublicError::new(Code::InvalidArgument, error.to_string()).help(error.help()))?,
            indexes: indexes.map_err(invalid)?,
        };
        let change = ContainerChange::Create { options, if_not_exists: request.if_not_exists };
        Ok(Self { name, change, call_id })
    }

    pub(super) fn delete(request: ControlDeleteContainerRequest) -> Self {
        let ControlDeleteContainerRequest { name, if_exists, call_id, .. } = request;
        Self { name, change: ContainerChange::Delete { if_exists }, call_id }
    }

    pub(super) fn rename(request: ControlRenameContainerRequest) -> Result<Self, Status> {
        let ControlRenameContainerRequest { name, new_name, call_id, .. } = request;
        let change = ContainerChange::Rename(ContainerName::parse(&new_name).map_err(invalid)?);
        Ok(Self { name, change, call_id })
    }

    pub(super) fn retention(request: ControlUpdateContainerRequest) -> Self {
        let ControlUpdateContainerRequest { name, history_ms, expire_after_ms, call_id, .. } = request;
        let change = ContainerChange::Retention(RetentionChange { history_ms, expire_after_ms });
        Self { name, change, call_id }
    }

    pub(super) fn rules(request: ControlSetRulesRequest) -> Result<Self, Status> {
        let ControlSetRulesRequest { name, update, call_id, .. } = request;
        let change = ContainerChange::Rules(json::decode("rules", &update)?);
        Ok(Self { name, change, call_id })
    }

    pub(super) fn indexes(request: ControlChangeIndexesRequest) -> Result<Self, Status> {
        let ControlChangeIndexesRequest { container: name, change, call_id, .. } = request;
        let change = ContainerChange::Indexes(serde_json::from_slice(&change).map_err(invalid)?);
        Ok(Self { name, change, call_id })
    }

    pub(super) async fn execute(self, controller: &Controller) -> Result<LegacyResponse, Status> {
        let name = ContainerName::parse(&self.name).map_err(invalid)?;
        let read_id = |bytes| CallId::from_bytes(bytes).ok_or_else(|| invalid("call_id: must be 16 bytes"));
        let call_id = self.call_id.as_deref().map(read_id).transpose()?;
        Ok(match controller.execute(ControlRequest::container(&name, self.change, call_id)).await? {
            ControlResponse::Done => LegacyResponse::default(),
            ControlResponse::Deleted(id) => {
                LegacyResponse { container: Bytes::new(), deleted_id: id.0, is_changed: true }
            }
            ControlResponse::Container(container, is_changed) => {
                LegacyResponse { container: json::encode("a container", &container)?, deleted_id: 0, is_changed }
            }
        })
    }
}
