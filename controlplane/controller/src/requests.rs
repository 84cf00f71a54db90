//! Carries out the requests that reach the control leader through its general call.

use crate::controller::Controller;
use phoenixmldb_proto::PublicError;
use phoenixmldb_state::{Command, Outcome};
use phoenixmldb_types::{
    Code, ContainerChange, ContainerOptions, ContainerRequest, ControlRequest, ControlResponse, boxed,
};

impl Controller {
    #[boxed]
    pub(crate) async fn execute(&self, request: ControlRequest) -> Result<ControlResponse, PublicError> {
        let now_ms = self.now_ms();
        match request {
            ControlRequest::Container(request) => return self.change_container(request).await,
            ControlRequest::Undelete { container, name } => self.undelete(container, name).await?,
            ControlRequest::RecordLogLoss { shards, intact_until } => {
                self.record_log_loss(shards, intact_until).await?
            }
            ControlRequest::Purge(deletions) => {
                self.propose(&Command::PurgeContainers { deletions, lacks_space: false, now_ms }).await?;
            }
            ControlRequest::ChangeSite(era, change) => self.change_site(era, change).await?,
            ControlRequest::Peer(request) => return self.answer_peer(*request).await.map(ControlResponse::Checkpoint),
            ControlRequest::ConfirmErasure(requested) => {
                self.confirm_leader().await?;
                self.confirm_erasure(&requested)?;
            }
            ControlRequest::RecordRepair(timeline) => {
                self.propose(&Command::RecordRepair { timeline, now_ms }).await?;
            }
        }
        Ok(ControlResponse::Done)
    }

    async fn change_container(&self, request: ContainerRequest) -> Result<ControlResponse, PublicError> {
        let ContainerRequest { name, change, call_id } = request;
        let now_ms = self.now_ms();
        let outcome = match change {
            ContainerChange::Create { options, if_not_exists } => {
                let ContainerOptions { strip_whitespace, shard_key_path, indexes, placement } = options;
                let create = Command::CreateContainer {
                    name,
                    strip_whitespace,
                    shard_key_path,
                    indexes,
                    placement,
                    if_not_exists,
                    call_id,
                    now_ms,
                };
                self.propose(&create).await?
            }
            ContainerChange::Delete { if_exists } => {
                let at = Some(self.change_timestamp().await);
                self.propose(&Command::DeleteContainer { name, if_exists, at, call_id, now_ms }).await?
            }
            ContainerChange::Rename(new_name) => self.rename_container(name, new_name, call_id).await?,
            ContainerChange::Retention(change) => {
                let at = Some(self.change_timestamp().await);
                self.propose_and_publish(&Command::UpdateContainer { name, change, at, call_id, now_ms }).await?
            }
            ContainerChange::Labels(labels) => {
                self.propose_and_publish(&Command::AddLabels { name, labels, now_ms }).await?
            }
            ContainerChange::Rules(update) => {
                self.propose_and_publish(&Command::SetRules { name, update: *update, call_id, now_ms }).await?
            }
            ContainerChange::Indexes(change) => {
                self.propose(&Command::ChangeIndexes { container: name, change, call_id, now_ms }).await?
            }
        };
        match outcome {
            Outcome::Container(container, is_changed) => Ok(ControlResponse::Container(container.into(), is_changed)),
            Outcome::ContainerDeleted(id) => Ok(id.map_or(ControlResponse::Done, ControlResponse::Deleted)),
            other => Err(PublicError::new(Code::Internal, format!("changing a container: {other:?}"))),
        }
    }

    /// Also waits until the healthy nodes have the change, because the client may rely on it at any node next.
    pub(crate) async fn propose_and_publish(&self, command: &Command) -> Result<Outcome, PublicError> {
        let outcome = self.propose(command).await?;
        let version = self.state.borrow().version;
        self.wait_until_known(version).await;
        Ok(outcome)
    }
}
