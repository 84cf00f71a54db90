//! Size figures of a container.

use crate::client::Client;
use crate::error::ClientError;
use phoenixmldb_proto::v1::container_service_client::ContainerServiceClient;
use phoenixmldb_proto::v1::{GetContainerRequest, GetContainerResponse};

impl Client {
    /// Returns a container with its modification time, node count, and storage and index sizes. `per_shard` adds the
    /// same figures for each shard.
    ///
    /// The shard leaders scan the container, so the call takes longer than [`Client::get_container`].
    ///
    /// Errors: `CONTAINER_NOT_FOUND`.
    pub async fn get_container_statistics(
        &self,
        name: &str,
        per_shard: bool,
    ) -> Result<GetContainerResponse, ClientError> {
        let message = GetContainerRequest { name: name.to_owned(), with_statistics: true, per_shard };
        self.run(None, |channel| {
            let request = self.request(message.clone());
            async move { Ok(ContainerServiceClient::new(channel).get_container(request).await?.into_inner()) }
        })
        .await
    }
}
