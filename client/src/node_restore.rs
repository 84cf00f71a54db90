//! The calls behind `phoenixmldb-cluster restore-node`, those that verify backups and name directories, and the
//! tasks of backups that the nodes write.

use crate::error::{is_transport, root};
use crate::leader_cache::cluster;
use crate::limits::MESSAGE_BYTES_MAX;
use crate::sign_in::{Channel, is_local};
use crate::{Client, ClientError};
use futures::stream::BoxStream;
use futures::{Stream, StreamExt, TryStreamExt};
use phoenixmldb_proto::PublicError;
use phoenixmldb_proto::admin::PostponeRebuildRequest;
use phoenixmldb_proto::v1::backup_service_client::BackupServiceClient;
use phoenixmldb_proto::v1::restore_service_client::RestoreServiceClient;
use phoenixmldb_proto::v1::{
    BackupReport, CheckDirectoryRequest, CheckDirectoryResponse, DigestContainerRequest, EndRestoreRequest,
    EndRestoreResponse, GetAgeCutoffRequest, PinSnapshotRequest, RepairDirectoryRequest, RepairDirectoryResponse,
    RestoreReplicaRequest, RunVolumeTaskRequest, RunVolumeTaskResponse, StageBackupRequest,
};
use phoenixmldb_types::Code;
use std::time::Duration;
use tonic::Status;

pub(crate) fn restore_client(channel: Channel) -> RestoreServiceClient<Channel> {
    RestoreServiceClient::new(channel).max_decoding_message_size(MESSAGE_BYTES_MAX)
}

fn failure(address: &str, status: &Status) -> ClientError {
    let node = address.to_owned();
    match is_transport(status) {
        true => ClientError::Unreachable { tried: vec![(node, root(status))] },
        false => ClientError::Refused { error: Box::new(PublicError::from(status)), node, attempts: 1 },
    }
}

impl Client {
    /// A client for one node only, because a staged backup belongs to the node that received it.
    async fn restore_client_of(&self, address: &str) -> Result<RestoreServiceClient<Channel>, ClientError> {
        Ok(restore_client(self.channel_to(address).await?))
    }

    async fn channel_to(&self, address: &str) -> Result<Channel, ClientError> {
        let Some(picked) = self.inner.pool.connection_to(address) else {
            let reason = "credentials cannot be sent to it".to_owned();
            return Err(ClientError::Unreachable { tried: vec![(address.to_owned(), reason)] });
        };
        if !picked.is_seed {
            picked.confirm().await.map_err(|status| failure(address, &status))?;
        }
        Ok(picked.channel.clone().signed_in_as(self.login.as_ref()))
    }

    /// Has the node at `address` write or read a volume of a backup. Dropping the stream cancels the task. The call is not
    /// retried, and has no time limit.
    ///
    /// Errors: `UNAUTHENTICATED` if the request has secret keys, and a password would not be sent to that node.
    pub async fn run_volume_task(
        &self,
        address: &str,
        message: RunVolumeTaskRequest,
    ) -> Result<BoxStream<'static, Result<RunVolumeTaskResponse, ClientError>>, ClientError> {
        let options = self.options();
        let is_allowed = options.allow_plain_passwords && options.nodes.iter().any(|seed| seed == address);
        if !(message.identities.is_empty() || options.tls.is_some() || is_local(address) || is_allowed) {
            let why = "the connection to this node is not encrypted, so the secret key was not sent";
            let error = PublicError::new(Code::Unauthenticated, why).help("connect with TLS");
            return Err(failure(address, &error.into()));
        }
        let mut client =
            BackupServiceClient::new(self.channel_to(address).await?).max_decoding_message_size(MESSAGE_BYTES_MAX);
        let responses = client.run_volume_task(message).await.map_err(|status| failure(address, &status))?;
        let address = address.to_owned();
        Ok(responses.into_inner().map_err(move |status| failure(&address, &status)).boxed())
    }

    /// Postpones the re-replication of a node's lost disk for up to one minute. Call it again to extend the
    /// postponement, or with zero to end it.
    pub async fn postpone_rebuild(&self, node: &str, duration: Duration) -> Result<(), ClientError> {
        let postpone_ms = u64::try_from(duration.as_millis()).unwrap_or(u64::MAX);
        let message = PostponeRebuildRequest { node: node.to_owned(), postpone_ms };
        self.run(None, |channel| {
            let request = self.request(message.clone());
            async move { cluster(channel).postpone_rebuild(request).await.map(drop) }
        })
        .await
    }

    /// Stages the documents of a backup on the node at `address`, which builds its next replicas from them. Returns the
    /// number of documents. The call is not retried.
    pub async fn stage_backup(
        &self,
        address: &str,
        messages: impl Stream<Item = StageBackupRequest> + Send + 'static,
    ) -> Result<u64, ClientError> {
        let staged = self.restore_client_of(address).await?.stage_backup(messages).await;
        Ok(staged.map_err(|status| failure(address, &status))?.into_inner().documents)
    }

    /// Replaces a replica on the running node at `address`, using its staged backup. Call it again until it returns true.
    ///
    /// Errors: `REFUSED` unless the shard's other replicas are a majority, current and equal.
    pub async fn restore_replica(&self, address: &str, shard: u32) -> Result<bool, ClientError> {
        let request = self.request(RestoreReplicaRequest { shard });
        let step = self.restore_client_of(address).await?.restore_replica(request).await;
        Ok(step.map_err(|status| failure(address, &status))?.into_inner().restored)
    }

    /// Discards the backup that is staged on the node at `address`, and reports where its replicas came from.
    pub async fn end_restore(&self, address: &str) -> Result<EndRestoreResponse, ClientError> {
        let ended = self.restore_client_of(address).await?.end_restore(self.request(EndRestoreRequest {})).await;
        Ok(ended.map_err(|status| failure(address, &status))?.into_inner())
    }

    /// Repairs one page of the name directory of a container with a shard key path, after a loss of data.
    pub async fn repair_directory(
        &self,
        message: RepairDirectoryRequest,
    ) -> Result<RepairDirectoryResponse, ClientError> {
        self.run(None, |channel| {
            let request = self.request(message.clone());
            async move { Ok(restore_client(channel).repair_directory(request).await?.into_inner()) }
        })
        .await
    }

    /// Compares one page of such a directory with the documents.
    pub async fn check_directory(&self, message: CheckDirectoryRequest) -> Result<CheckDirectoryResponse, ClientError> {
        self.run(None, |channel| {
            let request = self.request(message.clone());
            async move { Ok(restore_client(channel).check_directory(request).await?.into_inner()) }
        })
        .await
    }

    /// A fingerprint of the names, versions and content hashes of a container's documents at a timestamp.
    pub async fn digest_container(&self, container: &str, at_timestamp: u64) -> Result<u64, ClientError> {
        self.run(None, |channel| {
            let request = self.request(DigestContainerRequest { container: container.to_owned(), at_timestamp });
            async move { Ok(restore_client(channel).digest_container(request).await?.into_inner().digest) }
        })
        .await
    }

    /// Keeps the versions of the snapshot at `timestamp` for the next five minutes, as far as they still exist. Repeat the call every
    /// 30 seconds for as long as they are needed. A shard ignores pins while one of its disks is full.
    pub async fn pin_snapshot(&self, timestamp: u64) -> Result<(), ClientError> {
        self.run(None, |channel| {
            let request = self.request(PinSnapshotRequest { timestamp, backup: None });
            async move { restore_client(channel).pin_snapshot(request).await.map(drop) }
        })
        .await
    }

    /// Shows a backup in the list of operations for the next 15 seconds.
    pub async fn report_backup(&self, report: BackupReport) -> Result<(), ClientError> {
        self.run(None, |channel| {
            let request = self.request(PinSnapshotRequest { timestamp: 0, backup: Some(report.clone()) });
            async move { restore_client(channel).pin_snapshot(request).await.map(drop) }
        })
        .await
    }

    /// The timestamp up to which all commits have at least this age, even if clocks have been wrong.
    pub async fn age_cutoff(&self, age_ms: u64) -> Result<u64, ClientError> {
        self.run(None, |channel| {
            let request = self.request(GetAgeCutoffRequest { age_ms });
            async move { Ok(restore_client(channel).get_age_cutoff(request).await?.into_inner().timestamp) }
        })
        .await
    }
}
