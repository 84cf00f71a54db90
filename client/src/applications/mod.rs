//! Applications, stored endpoints and library modules.
//!
//! These requests describe a target state instead of carrying a write ID, so repeating one is harmless. After a lost
//! response, the result describes the last attempt: its `changes` may be empty, and `created` may be false.

mod folder;
mod manifest;
mod uploads;

pub use folder::{Application, SkipReason, Skipped};
pub use uploads::Remaining;

use crate::limits::MESSAGE_BYTES_MAX;
use crate::sign_in::Channel;
use crate::{Client, ClientError};
use phoenixmldb_proto::call_outcome::may_have_happened;
use phoenixmldb_proto::v1::application_service_client::ApplicationServiceClient;
use phoenixmldb_proto::v1::{
    ApplicationInfo, DeleteEndpointRequest, DeleteEndpointResponse, DeleteModuleRequest, DeleteModuleResponse,
    DeployRequest, DeployResponse, EndpointInfo, GetEndpointRequest, GetEndpointResponse, ListApplicationsRequest,
    ListEndpointsRequest, Obstacle, PutEndpointRequest, PutEndpointResponse, PutModuleRequest, PutModuleResponse,
    UndeployRequest,
};
use phoenixmldb_types::Code;
use std::sync::atomic::{AtomicUsize, Ordering};
use tonic::Status;
use uploads::Uploads;

fn applications(channel: Channel) -> ApplicationServiceClient<Channel> {
    ApplicationServiceClient::new(channel).max_decoding_message_size(MESSAGE_BYTES_MAX)
}

impl Client {
    /// Makes the cluster match an application's folder, and uploads only the files that the cluster lacks. The code and
    /// the static files change atomically. After any error, it is safe to deploy again.
    ///
    /// Errors: `QUERY_STATIC`, with `file`, `line` and `column` in its metadata; `REFUSED` if a route is taken or a
    /// stored endpoint would break; `INVALID_ARGUMENT` for an invalid manifest, or a file that has changed since
    /// [`Application::read`].
    pub async fn deploy(&self, application: &Application) -> Result<DeployResponse, ClientError> {
        self.deploy_with_progress(application, |_| {}).await
    }

    /// Like [`Client::deploy`]. Calls `progress` before each request that uploads files.
    pub async fn deploy_with_progress(
        &self,
        application: &Application,
        mut progress: impl FnMut(Remaining),
    ) -> Result<DeployResponse, ClientError> {
        let mut response = self.send_deployment(application.request(&[]).await?).await?;
        let mut uploads = Uploads::new(application.files());
        // An upload gets as much time as the stream of a large document.
        let uploader = self.with_extra_time(Self::stream_timeout().saturating_sub(self.options().request_timeout));
        while !response.missing_files.is_empty() {
            let round = uploads.next_round(&response.missing_files)?;
            progress(round.remaining);
            response = uploader.send_deployment(application.request(&round.files).await?).await?;
        }
        Ok(response)
    }

    /// Checks an application and returns the changes that [`Client::deploy`] would make, with the stored and the new
    /// text of its code. Nothing is changed or uploaded.
    pub async fn deploy_dry_run(&self, application: &Application) -> Result<DeployResponse, ClientError> {
        self.check_deployment(DeployRequest { dry_run: true, ..application.request(&[]).await? }).await
    }

    /// Lists everything in the files of an application that has to change, where a deployment fails at the first error.
    pub async fn deployment_obstacles(&self, application: &Application) -> Result<Vec<Obstacle>, ClientError> {
        let message = DeployRequest { dry_run: true, list_obstacles: true, ..application.request(&[]).await? };
        Ok(self.check_deployment(message).await?.obstacles)
    }

    async fn check_deployment(&self, message: DeployRequest) -> Result<DeployResponse, ClientError> {
        self.run(None, |channel| {
            let request = self.request(message.clone());
            async move { Ok(applications(channel).deploy(request).await?.into_inner()) }
        })
        .await
    }

    async fn send_deployment(&self, message: DeployRequest) -> Result<DeployResponse, ClientError> {
        self.run_write(None, |channel| {
            let request = self.request(message.clone());
            async move { Ok(applications(channel).deploy(request).await?.into_inner()) }
        })
        .await
    }

    /// Removes the code and the static files of an application, and keeps its containers. With `dry_run`, it only
    /// reports the changes.
    ///
    /// Errors: `DOCUMENT_NOT_FOUND` if the application is not deployed.
    pub async fn undeploy(&self, name: &str, dry_run: bool) -> Result<DeployResponse, ClientError> {
        let call = |channel| {
            let request = self.request(UndeployRequest { name: name.to_owned(), dry_run });
            async move { Ok(applications(channel).undeploy(request).await?.into_inner()) }
        };
        if dry_run {
            return self.run(None, call).await;
        }
        self.run_removal(DeployResponse { application: name.to_owned(), ..DeployResponse::default() }, call).await
    }

    /// Lists the deployed applications.
    pub async fn list_applications(&self) -> Result<Vec<ApplicationInfo>, ClientError> {
        self.run(None, |channel| {
            let request = self.request(ListApplicationsRequest {});
            async move { Ok(applications(channel).list_applications(request).await?.into_inner().applications) }
        })
        .await
    }

    /// Lists the stored endpoints and the resource functions of stored modules, in name order.
    pub async fn list_endpoints(&self) -> Result<Vec<EndpointInfo>, ClientError> {
        self.run(None, |channel| {
            let request = self.request(ListEndpointsRequest {});
            async move { Ok(applications(channel).list_endpoints(request).await?.into_inner().endpoints) }
        })
        .await
    }

    /// Returns an endpoint with its source. The source of a resource function is its module.
    ///
    /// Errors: `DOCUMENT_NOT_FOUND`.
    pub async fn get_endpoint(&self, name: &str) -> Result<GetEndpointResponse, ClientError> {
        self.run(None, |channel| {
            let request = self.request(GetEndpointRequest { name: name.to_owned() });
            async move { Ok(applications(channel).get_endpoint(request).await?.into_inner()) }
        })
        .await
    }

    /// Stores a main module as an endpoint, replacing any endpoint with the same name.
    ///
    /// Errors: `QUERY_STATIC`; `REFUSED` if another endpoint serves its path.
    pub async fn put_endpoint(&self, name: &str, source: &str) -> Result<PutEndpointResponse, ClientError> {
        self.run_write(None, |channel| {
            let request = self.request(PutEndpointRequest { name: name.to_owned(), source: source.to_owned() });
            async move { Ok(applications(channel).put_endpoint(request).await?.into_inner()) }
        })
        .await
    }

    /// Deletes an endpoint. Returns false if `if_exists` is set and the endpoint does not exist.
    ///
    /// Errors: `DOCUMENT_NOT_FOUND` unless `if_exists` is set.
    pub async fn delete_endpoint(&self, name: &str, if_exists: bool) -> Result<bool, ClientError> {
        let removal = self.run_removal(DeleteEndpointResponse { deleted: true }, |channel| {
            let request = self.request(DeleteEndpointRequest { name: name.to_owned(), if_exists });
            async move { Ok(applications(channel).delete_endpoint(request).await?.into_inner()) }
        });
        Ok(removal.await?.deleted)
    }

    /// Stores a library module under its namespace, even if that breaks endpoints; the response lists them. With
    /// `allow_incomplete`, the modules that it imports may be stored later.
    ///
    /// Errors: `QUERY_STATIC`.
    pub async fn put_module(&self, source: &str, allow_incomplete: bool) -> Result<PutModuleResponse, ClientError> {
        self.run_write(None, |channel| {
            let request = self.request(PutModuleRequest { source: source.to_owned(), allow_incomplete });
            async move { Ok(applications(channel).put_module(request).await?.into_inner()) }
        })
        .await
    }

    /// Deletes a library module, even if that breaks endpoints; the response lists them.
    ///
    /// Errors: `DOCUMENT_NOT_FOUND` unless `if_exists` is set.
    pub async fn delete_module(&self, namespace: &str, if_exists: bool) -> Result<DeleteModuleResponse, ClientError> {
        self.run_removal(DeleteModuleResponse { deleted: true, broken_endpoints: Vec::new() }, |channel| {
            let request = self.request(DeleteModuleRequest { namespace: namespace.to_owned(), if_exists });
            async move { Ok(applications(channel).delete_module(request).await?.into_inner()) }
        })
        .await
    }

    /// Runs a removal that has no write ID. If it finds nothing after an attempt whose outcome is unknown, that attempt
    /// is taken to have succeeded, and the result is `already_removed`.
    async fn run_removal<T, F, Fut>(&self, already_removed: T, call: F) -> Result<T, ClientError>
    where
        T: Send + 'static,
        F: Fn(Channel) -> Fut + Send + Sync,
        Fut: Future<Output = Result<T, Status>> + Send,
    {
        let open_attempts = &AtomicUsize::new(0);
        let counted = |channel| {
            let attempt = call(channel);
            async move {
                open_attempts.fetch_add(1, Ordering::Relaxed);
                let result = attempt.await;
                if result.as_ref().is_err_and(|status| !may_have_happened(status)) {
                    open_attempts.fetch_sub(1, Ordering::Relaxed);
                }
                result
            }
        };
        match self.run_write(None, counted).await {
            Err(error) if error.code() == Some(Code::DocumentNotFound) && open_attempts.load(Ordering::Relaxed) > 0 => {
                Ok(already_removed)
            }
            result => result,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ClusterClientOptions;
    use phoenixmldb_proto::PublicError;

    /// Removes something with attempts that fail with these codes in turn.
    async fn remove(codes: &[Code]) -> Result<(), Option<Code>> {
        // The attempts do not use their channel, so nothing connects to this address.
        let nodes = vec!["127.0.0.1:1".to_owned()];
        let client = Client::new(ClusterClientOptions { nodes, no_discovery: true, ..Default::default() }).unwrap();
        let attempts = AtomicUsize::new(0);
        let fail = |_| {
            let code = codes[attempts.fetch_add(1, Ordering::Relaxed)];
            std::future::ready(Err(Status::from(PublicError::new(code, ""))))
        };
        client.run_removal((), fail).await.map_err(|error| error.code())
    }

    #[tokio::test(start_paused = true)]
    async fn a_removal_that_may_have_been_applied_is_not_reported_as_missing() {
        assert_eq!(remove(&[Code::ShardUnavailable, Code::DocumentNotFound]).await, Ok(()));
        assert_eq!(remove(&[Code::Overloaded, Code::DocumentNotFound]).await, Err(Some(Code::DocumentNotFound)));
        assert_eq!(remove(&[Code::DocumentNotFound]).await, Err(Some(Code::DocumentNotFound)));
    }
}
