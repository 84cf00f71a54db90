//! The schemas and default namespaces of a container. See `docs/develop/validation.md`.
//!
//! ```no_run
//! # async fn example(client: phoenixmldb_client::Client) -> Result<(), phoenixmldb_client::ClientError> {
//! use phoenixmldb_client::{ClientError, v1::RulesChange};
//!
//! client.set_rules("orders", RulesChange { schemas: vec!["schemas/order.xsd".into()], ..Default::default() }).await?;
//! if let Err(ClientError::Refused { error, .. }) = client.put_document("orders", "o1.xml", "<order/>").await {
//!     error.violations().iter().for_each(|place| println!("{place}"));
//! }
//! # Ok(()) }
//! ```

use crate::documents::call_id;
use crate::limits::MESSAGE_BYTES_MAX;
use crate::sign_in::Channel;
use crate::{Client, ClientError};
use phoenixmldb_proto::v1::rule_service_client::RuleServiceClient;
use phoenixmldb_proto::v1::{
    ContainerInfo, ContainerOptions, CreateContainerResponse, GetRulesRequest, GetRulesResponse, RulesChange,
    SetRulesRequest, SetRulesResponse, ValidateDocumentsRequest, ValidateDocumentsResponse,
};
use phoenixmldb_proto::v1::{ContainerPlacement, CreateContainerRequest};

fn rules(channel: Channel) -> RuleServiceClient<Channel> {
    RuleServiceClient::new(channel).max_decoding_message_size(MESSAGE_BYTES_MAX)
}

impl Client {
    /// Changes the schemas or default namespaces of a container. Existing documents are not checked.
    ///
    /// Errors: `CONTAINER_NOT_FOUND`; `INVALID_ARGUMENT` for a missing or invalid schema.
    pub async fn set_rules(&self, container: &str, change: RulesChange) -> Result<ContainerInfo, ClientError> {
        Ok(self
            .send_rules(SetRulesRequest { container: container.to_owned(), change: Some(change), ..Default::default() })
            .await?
            .container
            .unwrap_or_default())
    }

    /// Like [`Client::create_container`], followed by [`Client::set_rules`]. With invalid rules, nothing is created.
    pub async fn create_container_with_rules(
        &self,
        name: &str,
        options: ContainerOptions,
        rules: RulesChange,
        if_not_exists: bool,
    ) -> Result<CreateContainerResponse, ClientError> {
        self.create_placed_container(name, options, None, rules, if_not_exists).await
    }

    /// Like [`Client::create_container_with_rules`], for a container that may be compact or co-located with another. Pass default
    /// `rules` for none.
    pub async fn create_placed_container(
        &self,
        name: &str,
        options: ContainerOptions,
        placement: Option<ContainerPlacement>,
        rules: RulesChange,
        if_not_exists: bool,
    ) -> Result<CreateContainerResponse, ClientError> {
        let placement = placement.filter(|placement| *placement != ContainerPlacement::default());
        if rules == RulesChange::default() {
            let (name, options) = (name.to_owned(), Some(options));
            let request = CreateContainerRequest { name, options, if_not_exists, call_id: None, placement };
            return self.send_creation(request).await;
        }
        let (container, change, create) = (name.to_owned(), Some(rules), Some(options));
        let request = SetRulesRequest { container, change, call_id: None, create, if_not_exists, placement };
        let SetRulesResponse { container, created } = self.send_rules(request).await?;
        Ok(CreateContainerResponse { container, created })
    }

    async fn send_rules(&self, message: SetRulesRequest) -> Result<SetRulesResponse, ClientError> {
        let message = SetRulesRequest { call_id: call_id(), ..message };
        self.run_on_container(|channel| {
            let request = self.request(message.clone());
            async move { Ok(rules(channel).set_rules(request).await?.into_inner()) }
        })
        .await
    }

    /// Returns the rules of a container with the frozen texts of its schemas.
    pub async fn get_rules(&self, container: &str) -> Result<GetRulesResponse, ClientError> {
        self.run(None, |channel| {
            let request = self.request(GetRulesRequest { container: container.to_owned() });
            async move { Ok(rules(channel).get_rules(request).await?.into_inner()) }
        })
        .await
    }

    /// Validates the next stored documents whose names begin with `prefix`. `after` is empty at first, and then the
    /// `next_after` of the previous response, until that is empty.
    ///
    /// Errors: `CONTAINER_NOT_FOUND`; `REFUSED` if the container has no schema.
    pub async fn validate_documents(
        &self,
        container: &str,
        prefix: &str,
        after: &str,
    ) -> Result<ValidateDocumentsResponse, ClientError> {
        let message = ValidateDocumentsRequest {
            container: container.to_owned(),
            prefix: prefix.to_owned(),
            after: after.to_owned(),
        };
        self.run(None, |channel| {
            let request = self.request(message.clone());
            async move { Ok(rules(channel).validate_documents(request).await?.into_inner()) }
        })
        .await
    }
}
