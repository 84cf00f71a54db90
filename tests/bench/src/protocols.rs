//! `--http`: puts and gets through one node of a cluster, over unary gRPC and over the HTTP API.
//!
//! Neither side uses a client library. gRPC multiplexes one HTTP/2 connection, and HTTP/1.1 keeps one per client.

use crate::http::Http;
use crate::load::{self, Caller, Operation, System};
use crate::phoenixmldb::{CONTAINER, PhoenixmlDb};
use crate::report::{GRPC, HTTP, Run};
use anyhow::{Context, Result};
use axum::http::Method;
use bytes::Bytes;
use phoenixmldb_client::v1::document_service_client::DocumentServiceClient;
use phoenixmldb_client::v1::{Consistency, GetDocumentRequest, PutDocumentRequest};
use std::path::Path;
use std::time::Duration;
use tonic::transport::Channel;

#[derive(Clone)]
struct Grpc(DocumentServiceClient<Channel>);

impl Caller for Grpc {
    async fn put(&self, name: String, content: Bytes) -> Result<()> {
        let request = PutDocumentRequest { container: CONTAINER.to_owned(), name, content, ..Default::default() };
        self.0.clone().put_document(request).await.map(drop).context("a put")
    }

    async fn get(&self, name: String) -> Result<usize> {
        let consistency = Consistency::Strong.into();
        let request = GetDocumentRequest { container: CONTAINER.to_owned(), name, consistency, ..Default::default() };
        Ok(self.0.clone().get_document(request).await.context("a get")?.into_inner().content.len())
    }
}

impl Caller for Http {
    async fn put(&self, name: String, text: Bytes) -> Result<()> {
        let target = format!("/v1/containers/{CONTAINER}/documents/{name}");
        self.send(Method::PUT, &target, text).await.map(drop).context("a put")
    }

    async fn get(&self, name: String) -> Result<usize> {
        let target = format!("/v1/containers/{CONTAINER}/documents/{name}?consistency=strong");
        Ok(self.send(Method::GET, &target, Bytes::new()).await.context("a get")?.len())
    }
}

/// Measures both protocols in turn, `rounds` times, on one cluster.
pub(crate) async fn measure(
    folder: &Path,
    clients: &[usize],
    rounds: usize,
    length: Duration,
    say: impl Fn(&str),
) -> Result<Vec<Run>> {
    let cluster = PhoenixmlDb::start(folder).await.context("starting the cluster")?;
    let address = &cluster.client().options().nodes[0];
    let grpc = Grpc(DocumentServiceClient::connect(format!("http://{address}")).await?);
    let http = Http::new(address);
    let pids = cluster.pids();
    let mut runs = Vec::new();
    for round in 0..rounds {
        for &clients in clients {
            // The order alternates, because the storage engine has more to compact in every measurement.
            for system in if round % 2 == 0 { [GRPC, HTTP] } else { [HTTP, GRPC] } {
                cluster.empty().await?;
                for operation in [Operation::Put, Operation::Get] {
                    let sample = match system {
                        GRPC => load::run_with(grpc.clone(), &pids, operation, clients, length).await?,
                        _ => load::run_with(http.clone(), &pids, operation, clients, length).await?,
                    };
                    say(&format!(
                        "round {} {system} {operation} {clients:>3} clients: {:>6.0}/s",
                        round + 1,
                        sample.per_second
                    ));
                    runs.push(Run { system, operation, clients, sample });
                }
            }
        }
    }
    cluster.stop()?;
    Ok(runs)
}
