//! The client port of a simulated node: the production gRPC services and HTTP API, without logins.
//!
//! The network spares the calls of clients. They fail only if their node is down, or dies before it responds.

use super::connection::{refused, reset, until_ended};
use super::peer_port::{deliver, serve};
use super::{Running, World};
use axum::Extension;
use futures::FutureExt;
use phoenixmldb_access::Call;
use phoenixmldb_http::{Backend, HttpApi, NodeResources};
use phoenixmldb_node::DataNode;
use phoenixmldb_proto::admin::access_service_server::AccessService;
use phoenixmldb_proto::admin::{
    AccessServiceStub, GetClusterRequest, GetClusterResponse, GetTopologyRequest, GetTopologyResponse,
    ListEventsRequest, ListEventsResponse, WhoAmIRequest, WhoAmIResponse,
};
use phoenixmldb_proto::local::{AdminServices, Answer};
use phoenixmldb_raft::peer_channel::PeerChannel;
use std::sync::Arc;
use tonic::service::{Routes, RoutesBuilder};
use tonic::{Request, Response, Status};

/// Far more than the bodies of all simulated clients.
const BODIES_BYTES_MAX: usize = 64 << 20;

/// The services behind a gate that admits everybody, as that of an open cluster does.
pub(super) fn services(node: &DataNode) -> Routes {
    let mut services = RoutesBuilder::default();
    node.add_client_services(&mut services);
    let router = services.routes().into_axum_router();
    Routes::from(router.layer(Extension(Call::unrestricted()))).prepare()
}

/// Nobody logs in, and operators do not use HTTP.
struct Anonymous;

fn not_simulated<T: Send + 'static>() -> Answer<'static, T> {
    Box::pin(async { Err(Status::unimplemented("this call is not simulated")) })
}

#[phoenixmldb_types::boxed]
impl AccessServiceStub for Anonymous {
    async fn who_am_i(&self, _: Request<WhoAmIRequest>) -> Result<Response<WhoAmIResponse>, tonic::Status> {
        Ok(Response::new(WhoAmIResponse::default()))
    }
}

impl AdminServices for Anonymous {
    fn access(&self) -> Arc<dyn AccessService> {
        Arc::new(Self)
    }

    fn get_cluster(&self, _: Request<GetClusterRequest>) -> Answer<'_, GetClusterResponse> {
        not_simulated()
    }

    fn get_topology(&self, _: Request<GetTopologyRequest>) -> Answer<'_, GetTopologyResponse> {
        not_simulated()
    }

    fn list_events(&self, _: Request<ListEventsRequest>) -> Answer<'_, ListEventsResponse> {
        not_simulated()
    }
}

impl Running {
    /// Built on first use, because reading the routing table takes longer than the rest of a start.
    fn http(&self) -> Arc<HttpApi> {
        let build = || {
            let backend = Backend {
                data: self.local_services.clone(),
                access: Arc::new(Anonymous),
                admin: Arc::new(Anonymous),
                gate: None,
                metrics_history: Arc::default(),
            };
            let create_file = Arc::new(|| Err(std::io::Error::other("temporary files are not simulated")));
            let resources = NodeResources { bodies_bytes_max: BODIES_BYTES_MAX, create_file };
            Arc::new(HttpApi::new(backend, self.map.clone(), resources))
        };
        self.http.get_or_init(build).clone()
    }
}

impl World {
    /// Carries gRPC calls to whichever process runs on a node at the time.
    pub(crate) fn client_channel(self: &Arc<Self>, at: usize) -> PeerChannel {
        let world = self.clone();
        PeerChannel::new(move |request| {
            let running = world.running(at);
            let call = async move {
                let running = running.ok_or_else(refused)?;
                let response = serve(&running, running.client_services.clone(), request).await?;
                Ok(response.map(|body| deliver(body, None, running.has_ended.subscribe())))
            };
            call.boxed()
        })
    }

    pub async fn http(&self, at: usize, request: axum::extract::Request) -> Result<axum::response::Response, Status> {
        let running = self.running(at).ok_or_else(refused)?;
        tokio::select! {
            biased;
            () = until_ended(running.has_ended.subscribe()) => Err(reset()),
            response = running.http().handle(request) => Ok(response),
        }
    }
}
