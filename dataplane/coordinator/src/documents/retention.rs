//! Changes the history and expiry of containers, and deletes the documents that shards have found expired.

use crate::coordinator::Coordinator;
use crate::documents::request::DocumentRef;
use crate::documents::write::SingleWrite;
use crate::limits::FAN_OUT_MAX;
use phoenixmldb_access::{Permission, Permissions};
use phoenixmldb_protocol::error::CoordinatorError;
use phoenixmldb_shard::retention::ContainerRetention;
use phoenixmldb_shard::{Change, Precondition, ShardCommand};
use phoenixmldb_types::planted::{self, Bug};
use phoenixmldb_types::retention::check_period;
use phoenixmldb_types::xquery_module::{ENDPOINTS_CONTAINER, MODULES_CONTAINER};
use phoenixmldb_types::{
    CallId, Code, ContainerChange, ContainerName, DocumentName, MapContainer, RetentionChange, Timestamp, boxed,
};
use std::time::Duration;
use tokio::time::Instant;

impl Coordinator {
    /// Checks the values and the caller's permissions, and returns the parsed name.
    pub(super) async fn check_retention_change(
        &self,
        name: &str,
        change: RetentionChange,
    ) -> Result<ContainerName, CoordinatorError> {
        let name = ContainerName::parse(name)?;
        self.check_container(&name)?;
        for (field, period_ms) in [("history_ms", change.history_ms), ("expire_after_ms", change.expire_after_ms)] {
            check_period(period_ms.unwrap_or(0)).map_err(|rule| CoordinatorError::Field { field, rule })?;
        }
        if change.expire_after_ms.is_some_and(|period_ms| period_ms > 0) {
            self.needing(Permissions::of(&[Permission::Delete])).check_container(&name)?;
            if [MODULES_CONTAINER, ENDPOINTS_CONTAINER].contains(&name.as_str()) {
                let rule = format!("{name} is a system container, whose documents cannot expire; delete them instead");
                return Err(CoordinatorError::Field { field: "expire_after_ms", rule });
            }
        }
        self.check_majority_side().await?;
        Ok(name)
    }

    /// When this returns, every shard follows the new settings, whatever map its leader has. Unless the client has
    /// confirmed them, call [`Self::check_harmless`] first.
    #[boxed]
    pub async fn update_container(
        &self,
        name: &str,
        change: RetentionChange,
        call_id: Option<CallId>,
        limit: Duration,
    ) -> Result<MapContainer, CoordinatorError> {
        let deadline = Instant::now() + limit;
        let name = self.check_retention_change(name, change).await?;
        let change = ContainerChange::Retention(change);
        let updated = tokio::time::timeout(limit, self.control().change_container(&name, change, call_id)).await;
        let (container, _) = updated.map_err(|_| CoordinatorError::Deadline { limit })??;
        let command = &ShardCommand::SetRetention(ContainerRetention::of(&container));
        match self.ask_every_shard(FAN_OUT_MAX, |shard| self.send_idempotent(shard, command, deadline)).await {
            Ok(_) => Ok(container),
            Err(error) => Err(CoordinatorError::Control {
                code: Code::ShardUnavailable,
                message: format!("the settings are stored, but not every shard has received them yet: {error}"),
                help: "repeat the request to confirm them; see: phoenixmldb-cluster status".to_owned(),
            }),
        }
    }

    /// Deletes a document if it still has this version.
    #[boxed]
    pub async fn expire(
        &self,
        container: &MapContainer,
        name: &DocumentName,
        version: Timestamp,
        limit: Duration,
    ) -> Result<(), CoordinatorError> {
        let deadline = Instant::now() + limit;
        let precondition =
            if planted::on(Bug::ExpireWithoutVersion) { Precondition::Any } else { Precondition::Version(version) };
        let write = SingleWrite {
            document: DocumentRef { container, name },
            precondition,
            stamp: None,
            coordinator: self,
            needed: phoenixmldb_access::Permission::Delete,
        };
        match container.has_directories() {
            true => self.delete_with_directories(write, Change::Expire, deadline).await.map(drop),
            false => self.write_document(write, Change::Expire, deadline).await.map(drop),
        }
    }
}
