//! The administrative calls that the HTTP API makes.

use super::access::AccessRpc;
use super::admin::AdminRpc;
use phoenixmldb_proto::admin::access_service_server::AccessService;
use phoenixmldb_proto::admin::cluster_service_server::ClusterService;
use phoenixmldb_proto::admin::{
    GetClusterRequest, GetClusterResponse, GetTopologyRequest, GetTopologyResponse, ListEventsRequest,
    ListEventsResponse,
};
use phoenixmldb_proto::local::{AdminServices, Answer};
use std::sync::Arc;
use tonic::Request;

pub(crate) struct LocalAdmin {
    pub(crate) access: Arc<AccessRpc>,
    pub(crate) cluster: Arc<AdminRpc>,
}

impl AdminServices for LocalAdmin {
    fn access(&self) -> Arc<dyn AccessService> {
        self.access.clone()
    }

    fn get_cluster(&self, request: Request<GetClusterRequest>) -> Answer<'_, GetClusterResponse> {
        self.cluster.get_cluster(request)
    }

    fn get_topology(&self, request: Request<GetTopologyRequest>) -> Answer<'_, GetTopologyResponse> {
        self.cluster.get_topology(request)
    }

    fn list_events(&self, request: Request<ListEventsRequest>) -> Answer<'_, ListEventsResponse> {
        self.cluster.list_events(request)
    }
}
