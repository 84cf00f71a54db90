//! What gRPC tools need on the client port: `grpc.health.v1` for every service, reflection, and redirects to data
//! nodes.

use crate::error::StartError;
use crate::readiness::Readiness;
use axum::extract::Request;
use axum::response::Response;
use phoenixmldb_access::calls::CALLS;
use phoenixmldb_proto::PublicError;
use phoenixmldb_proto::admin::{access_service_server, cluster_service_server};
use phoenixmldb_types::{ClusterMap, Code};
use std::future::{Ready, ready};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use tokio::sync::watch;
use tonic::service::RoutesBuilder;
use tonic_health::ServingStatus;

/// The services that only nodes with the data role have. They come from the table of permissions, which is checked against
/// the descriptors, so that a new service cannot be left out.
fn data_services() -> impl Iterator<Item = &'static str> {
    CALLS.iter().map(|(service, _)| *service).filter(|service| service.starts_with("phoenixmldb.v1."))
}

/// The names of the public services of a node.
fn services(data_role: bool) -> Vec<&'static str> {
    let mut names = vec![cluster_service_server::SERVICE_NAME, access_service_server::SERVICE_NAME];
    if data_role {
        names.extend(data_services());
    }
    names
}

/// The error for a request that needs a data node. The message names the address too, because plain gRPC clients show
/// nothing else.
fn not_a_data_node(data_address: Option<&str>) -> PublicError {
    let message = "this node is a controller and holds no documents";
    match data_address {
        Some(address) => PublicError::new(Code::NotLeader, format!("{message}; connect to the data node at {address}"))
            .with("leader_address", address),
        None => PublicError::new(Code::NotLeader, format!("{message}; the cluster has no data node yet"))
            .help("phoenixmldb-cluster join --help"),
    }
}

/// Sends the clients of a controller to the data nodes. The addresses take turns, because one of the nodes may be down.
#[derive(Clone)]
pub(crate) struct DataNodes {
    map: watch::Receiver<Option<Arc<ClusterMap>>>,
    turn: Arc<AtomicUsize>,
}

impl DataNodes {
    pub(crate) fn new(map: watch::Receiver<Option<Arc<ClusterMap>>>) -> Self {
        Self { map, turn: Arc::default() }
    }

    /// An error with the address of a data node, which clients follow as they follow that of a leader.
    pub(super) fn redirect(&self) -> PublicError {
        let map = self.map.borrow();
        let nodes = map.iter().flat_map(|map| &map.nodes).filter(|node| node.data);
        let addresses: Vec<&String> = nodes.map(|node| &node.client_address).collect();
        let next = self.turn.fetch_add(1, Ordering::Relaxed).checked_rem(addresses.len());
        not_a_data_node(next.map(|next| addresses[next].as_str()))
    }
}

/// Answers calls for services that a node without the data role does not have.
pub(crate) fn redirect_to_data_nodes(
    map: watch::Receiver<Option<Arc<ClusterMap>>>,
) -> impl Fn(Request) -> Ready<Response> + Clone + Send + Sync + 'static {
    let data_nodes = DataNodes::new(map);
    move |request| {
        let service = request.uri().path().split('/').nth(1).unwrap_or_default();
        let error = if data_services().any(|known| known == service) {
            data_nodes.redirect()
        } else {
            PublicError::new(Code::Unsupported, format!("this node has no service {service:?}"))
        };
        ready(tonic::Status::from(error).into_http())
    }
}

/// Adds health and reflection. Health shows the same as `/ready`.
pub(crate) fn add(client: &mut RoutesBuilder, data_role: bool, readiness: &Readiness) -> Result<(), StartError> {
    let (reporter, health) = tonic_health::server::health_reporter();
    client.add_service(health);
    let mut serving = readiness.follow();
    tokio::spawn(async move {
        loop {
            let serves = *serving.borrow_and_update();
            let status = if serves { ServingStatus::Serving } else { ServingStatus::NotServing };
            // The empty name stands for the whole node.
            for name in services(data_role).into_iter().chain([""]) {
                reporter.set_service_status(name, status).await;
            }
            if serving.changed().await.is_err() {
                return;
            }
        }
    });
    let reflection = || {
        let all = tonic_reflection::server::Builder::configure()
            .register_encoded_file_descriptor_set(phoenixmldb_proto::DESCRIPTORS)
            .register_encoded_file_descriptor_set(phoenixmldb_proto::ERROR_DESCRIPTORS)
            .register_encoded_file_descriptor_set(tonic_health::pb::FILE_DESCRIPTOR_SET)
            .with_service_name("grpc.health.v1.Health");
        services(data_role).into_iter().fold(all, |builder, name| builder.with_service_name(name))
    };
    let fault = |error: tonic_reflection::server::Error| StartError::Fault(error.to_string());
    client.add_service(reflection().build_v1().map_err(fault)?);
    client.add_service(reflection().build_v1alpha().map_err(fault)?);
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_controller_names_a_data_node_in_the_message() {
        let status = tonic::Status::from(not_a_data_node(Some("d1:5432")));
        assert!(status.message().ends_with("connect to the data node at d1:5432"), "{status:?}");
        assert_eq!(PublicError::from(&status).get("leader_address"), Some("d1:5432"));
    }
}
