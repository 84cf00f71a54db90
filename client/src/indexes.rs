//! Index management.

use crate::documents::call_id;
use crate::limits::MESSAGE_BYTES_MAX;
use crate::sign_in::Channel;
use crate::{Client, ClientError};
use phoenixmldb_proto::v1::index_service_client::IndexServiceClient;
use phoenixmldb_proto::v1::{
    CancelIndexBuildRequest, CreateIndexRequest, CreateIndexResponse, DropIndexRequest, IndexInfo, ListIndexesRequest,
    RebuildIndexesRequest,
};

fn indexes(channel: Channel) -> IndexServiceClient<Channel> {
    IndexServiceClient::new(channel).max_decoding_message_size(MESSAGE_BYTES_MAX)
}

impl Client {
    /// Creates an index on a container. A definition is a name such as `total` or `@status`, or several names in one
    /// index, such as `prices: total, @price`. Returns immediately; the index is built online, and
    /// [`Client::list_indexes`] reports when it is complete. The request is applied at most once.
    ///
    /// Errors: `INDEX_EXISTS`, unless `if_not_exists` is set and the definitions match; `CONTAINER_NOT_FOUND`;
    /// `INVALID_ARGUMENT` for an invalid definition.
    pub async fn create_index(
        &self,
        container: &str,
        definition: &str,
        if_not_exists: bool,
    ) -> Result<CreateIndexResponse, ClientError> {
        let (container, definition) = (container.to_owned(), definition.to_owned());
        let message = CreateIndexRequest { container, definition, if_not_exists, call_id: call_id() };
        self.run_on_container(|channel| {
            let request = self.request(message.clone());
            async move { Ok(indexes(channel).create_index(request).await?.into_inner()) }
        })
        .await
    }

    /// Drops an index. Returns false if `if_exists` is set and the index does not exist. The request is applied at most
    /// once.
    ///
    /// Errors: `INDEX_NOT_FOUND` unless `if_exists` is set; `CONTAINER_NOT_FOUND`.
    pub async fn drop_index(&self, container: &str, name: &str, if_exists: bool) -> Result<bool, ClientError> {
        let (container, name) = (container.to_owned(), name.to_owned());
        let message = DropIndexRequest { container, name, if_exists, call_id: call_id() };
        self.run_on_container(|channel| {
            let request = self.request(message.clone());
            async move { Ok(indexes(channel).drop_index(request).await?.into_inner().dropped) }
        })
        .await
    }

    /// Lists a container's declared indexes in declaration order.
    ///
    /// Errors: `CONTAINER_NOT_FOUND`.
    pub async fn list_indexes(&self, container: &str) -> Result<Vec<IndexInfo>, ClientError> {
        self.list(ListIndexesRequest { container: container.to_owned(), with_counts: false, with_automatic: false })
            .await
    }

    /// Like [`Client::list_indexes`], but also counts the documents that each index cannot filter. The counts come from
    /// the shard leaders, so the request fails without a quorum.
    pub async fn list_indexes_with_counts(&self, container: &str) -> Result<Vec<IndexInfo>, ClientError> {
        self.list(ListIndexesRequest { container: container.to_owned(), with_counts: true, with_automatic: false })
            .await
    }

    /// Lists a container's declared and automatic indexes. `with_counts` adds the counts of
    /// [`Client::list_indexes_with_counts`].
    pub async fn list_all_indexes(&self, container: &str, with_counts: bool) -> Result<Vec<IndexInfo>, ClientError> {
        self.list(ListIndexesRequest { container: container.to_owned(), with_counts, with_automatic: true }).await
    }

    async fn list(&self, message: ListIndexesRequest) -> Result<Vec<IndexInfo>, ClientError> {
        self.run(None, |channel| {
            let request = self.request(message.clone());
            async move { Ok(indexes(channel).list_indexes(request).await?.into_inner().indexes) }
        })
        .await
    }

    /// Rebuilds an index, or all of the container's indexes if `name` is `None`. Resumes a build stopped by
    /// [`Client::cancel_index_build`]. Returns the indexes now being built. The request is applied at most once.
    ///
    /// Errors: `INDEX_NOT_FOUND`; `CONTAINER_NOT_FOUND`.
    pub async fn rebuild_indexes(&self, container: &str, name: Option<&str>) -> Result<Vec<IndexInfo>, ClientError> {
        let (container, name) = (container.to_owned(), name.unwrap_or_default().to_owned());
        let message = RebuildIndexesRequest { container, name, call_id: call_id() };
        self.run_on_container(|channel| {
            let request = self.request(message.clone());
            async move { Ok(indexes(channel).rebuild_indexes(request).await?.into_inner().indexes) }
        })
        .await
    }

    /// Discards the columns of a container, and has them built again in the background. Queries read documents meanwhile.
    ///
    /// Errors: `CONTAINER_NOT_FOUND`.
    pub async fn rebuild_columns(&self, container: &str) -> Result<(), ClientError> {
        self.rebuild_indexes(container, Some(phoenixmldb_types::COLUMNS_NAME)).await.map(drop)
    }

    /// Cancels a container's index builds. Incomplete indexes remain defined, but queries do not use them. Returns
    /// false if no build was running.
    ///
    /// Errors: `CONTAINER_NOT_FOUND`.
    pub async fn cancel_index_build(&self, container: &str) -> Result<bool, ClientError> {
        let message = CancelIndexBuildRequest { container: container.to_owned() };
        self.run(None, |channel| {
            let request = self.request(message.clone());
            async move { Ok(indexes(channel).cancel_index_build(request).await?.into_inner().cancelled) }
        })
        .await
    }
}
