//! Passes the metrics and the configuration of one node to another, which relays them to `doctor`, `secure` and
//! `support-bundle`.

use crate::ports::http::Scrape;
use phoenixmldb_config::{Origin, Row};
use phoenixmldb_proto::PublicError;
use phoenixmldb_proto::admin::{GetNodeMetricsResponse, NodeSetting};
use phoenixmldb_proto::internal::metrics_service_client::MetricsServiceClient;
use phoenixmldb_proto::internal::metrics_service_server::{MetricsService, MetricsServiceServer};
use phoenixmldb_proto::internal::{ScrapeRequest, ScrapeResponse, ScrapedSetting};
use phoenixmldb_raft::peer_connection::connect;
use phoenixmldb_state::settings::shown;
use phoenixmldb_types::{ClusterMap, Code, RaftId, exposition};
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tonic::transport::Endpoint;
use tonic::{Request, Response, Status};

/// Longest wait for the metrics of another node, in milliseconds: a node that hangs must not hold up a diagnosis.
const SCRAPE_MS_MAX: u64 = 2_000;

/// Largest page of metrics, in bytes: a node with a thousand shards has a tenth of that.
const PAGE_BYTES_MAX: usize = 32 << 20;

/// `MetricsService` on the Raft port. Cheap to clone.
#[derive(Clone)]
pub(crate) struct MetricsRpc {
    own: RaftId,
    configuration: Arc<[ScrapedSetting]>,
    /// Set after the Raft port has begun to serve, because some metrics come from the client port.
    scrape: Arc<OnceLock<Scrape>>,
}

impl MetricsRpc {
    pub(crate) fn new(own: RaftId, rows: &[Row]) -> Self {
        let setting = |row: &Row| ScrapedSetting {
            key: row.key.to_owned(),
            value: row.value.clone(),
            origin: row.origin.to_string(),
        };
        Self { own, configuration: rows.iter().map(setting).collect(), scrape: Arc::default() }
    }

    pub(crate) fn service(&self) -> MetricsServiceServer<Self> {
        MetricsServiceServer::new(self.clone())
    }

    pub(crate) fn provide(&self, scrape: Scrape) {
        self.scrape.get_or_init(|| scrape);
    }
}

#[phoenixmldb_types::boxed]
impl MetricsService for MetricsRpc {
    async fn scrape(&self, request: Request<ScrapeRequest>) -> Result<Response<ScrapeResponse>, Status> {
        if request.get_ref().raft_id != self.own.0 {
            return Err(PublicError::new(Code::IdentityMismatch, "this address belongs to another node").into());
        }
        let scrape = self.scrape.get().ok_or_else(|| PublicError::new(Code::Forming, "the node is starting"))?;
        let scraped = scrape().await;
        Ok(Response::new(ScrapeResponse {
            text: exposition::text(&scraped.families),
            configuration: self.configuration.to_vec(),
            version: phoenixmldb_usage::version().to_owned(),
        }))
    }
}

/// Cluster settings can have changed since the node started, so their values are taken from the map.
fn with_cluster_settings(scraped: ScrapeResponse, map: &ClusterMap) -> GetNodeMetricsResponse {
    let current = shown(&map.settings);
    let setting = |ScrapedSetting { key, value, origin }| match current.iter().find(|(known, _)| known.key == key) {
        Some((_, value)) => NodeSetting { key, value: value.clone(), origin: Origin::Cluster.to_string() },
        None => NodeSetting { key, value, origin },
    };
    let configuration = scraped.configuration.into_iter().map(setting).collect();
    GetNodeMetricsResponse { text: scraped.text, configuration, version: scraped.version }
}

/// Fetches the metrics of a member. The errors are final, so that clients do not retry for a node that is down.
pub(super) async fn fetch(map: &ClusterMap, name: &str) -> Result<GetNodeMetricsResponse, PublicError> {
    let Some(node) = map.nodes.iter().find(|node| node.name.as_str() == name) else {
        let message = format!("node {name:?} is not a member of the cluster");
        return Err(PublicError::new(Code::NodeNotFound, message).help("phoenixmldb-cluster members"));
    };
    let address = &node.peer_address;
    let failed =
        |code: Code, why: &str| PublicError::new(code, format!("{address}: {why}")).help("phoenixmldb-cluster status");
    let scrape = async {
        let endpoint = Endpoint::from_shared(format!("http://{address}"))
            .map_err(|error| failed(Code::Refused, &error.to_string()))?;
        let channel = connect(&endpoint).await.map_err(|error| failed(Code::Refused, &error))?;
        let mut client = MetricsServiceClient::new(channel).max_decoding_message_size(PAGE_BYTES_MAX);
        match client.scrape(ScrapeRequest { raft_id: node.raft_id.0 }).await {
            Ok(answer) => Ok(with_cluster_settings(answer.into_inner(), map)),
            Err(status) => Err(failed(Code::Refused, status.message())),
        }
    };
    match tokio::time::timeout(Duration::from_millis(SCRAPE_MS_MAX), Box::pin(scrape)).await {
        Ok(answer) => answer,
        Err(_) => Err(failed(Code::Refused, &format!("no response within {SCRAPE_MS_MAX} ms"))),
    }
}
