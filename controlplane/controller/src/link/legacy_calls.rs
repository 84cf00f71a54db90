//! Sends container changes with the calls that a leader from before `Feature::ControlCall` understands.
//! `service/legacy_calls.rs` receives them.

use super::client::{ControlClient, Timeouts, ask};
use crate::json;
use bytes::Bytes;
use phoenixmldb_proto::PublicError;
use phoenixmldb_proto::internal::{
    ControlChangeIndexesRequest, ControlCreateContainerRequest, ControlDeleteContainerRequest,
    ControlRenameContainerRequest, ControlSetRulesRequest, ControlUpdateContainerRequest,
};
use phoenixmldb_types::{ContainerChange, ContainerId, ContainerRequest, ControlResponse, RetentionChange};

fn response(container: &[u8], is_changed: bool) -> Result<ControlResponse, PublicError> {
    Ok(ControlResponse::Container(json::decode("a container", container)?, is_changed))
}

impl ControlClient {
    pub(super) async fn legacy_call(
        &self,
        request: &ContainerRequest,
        timeouts: Timeouts,
    ) -> Result<ControlResponse, PublicError> {
        let name = request.name.to_string();
        let call_id = request.call_id.map(|id| Bytes::copy_from_slice(&id.0.to_be_bytes()));
        match &request.change {
            ContainerChange::Create { options, if_not_exists } => {
                let done = ask!(
                    self,
                    create_container(ControlCreateContainerRequest {
                        name,
                        strip_whitespace: options.strip_whitespace,
                        shard_key_path: options.shard_key_path.as_ref().map(ToString::to_string).unwrap_or_default(),
                        indexes: options.indexes.iter().map(ToString::to_string).collect(),
                        if_not_exists: *if_not_exists,
                        call_id,
                    }),
                    timeouts
                )?;
                response(&done.container, done.created)
            }
            &ContainerChange::Delete { if_exists } => {
                let done =
                    ask!(self, delete_container(ControlDeleteContainerRequest { name, if_exists, call_id }), timeouts)?;
                Ok(if done.deleted {
                    ControlResponse::Deleted(ContainerId(done.container))
                } else {
                    ControlResponse::Done
                })
            }
            ContainerChange::Rename(new_name) => {
                let new_name = new_name.to_string();
                let done =
                    ask!(self, rename_container(ControlRenameContainerRequest { name, new_name, call_id }), timeouts)?;
                response(&done.container, true)
            }
            &ContainerChange::Retention(RetentionChange { history_ms, expire_after_ms }) => {
                let done = ask!(
                    self,
                    update_container(ControlUpdateContainerRequest { name, history_ms, expire_after_ms, call_id }),
                    timeouts
                )?;
                response(&done.container, true)
            }
            ContainerChange::Rules(update) => {
                let update = json::encode("rules", update)?;
                let done = ask!(self, set_rules(ControlSetRulesRequest { name, update, call_id }), timeouts)?;
                response(&done.container, done.applied)
            }
            ContainerChange::Indexes(change) => {
                let change = json::encode("an index change", change)?;
                let done = ask!(
                    self,
                    change_indexes(ControlChangeIndexesRequest { container: name, change, call_id }),
                    timeouts
                )?;
                response(&done.container, done.changed)
            }
        }
    }
}
