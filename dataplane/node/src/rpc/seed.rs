//! `SeedService` on the peer port: a shard's leader sends its state to a node that has a staged backup.

use super::shard::wrong_cluster;
use crate::limits::SEED_IDLE_MS_MAX;
use crate::replicas::Replicas;
use crate::seed::transfer::{ToReceiver, send_shard};
use crate::transport::error_to_wire;
use phoenixmldb_proto::PublicError;
use phoenixmldb_proto::internal::seed_service_server::SeedService;
use phoenixmldb_proto::internal::{SeedHeader, SeedOpen, SeedRequest, SeedResponse, seed_request, seed_response};
use phoenixmldb_raft::lower_priority;
use phoenixmldb_store::Cf;
use phoenixmldb_store::keyspace::{self, MetaTag};
use phoenixmldb_types::{Code, ShardId};
use std::sync::Arc;
use std::time::Duration;
use tokio::runtime::Handle;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Request, Response, Status, Streaming};

const IDLE_MAX: Duration = Duration::from_millis(SEED_IDLE_MS_MAX);

pub struct SeedRpc {
    cluster_id: String,
    replicas: Arc<Replicas>,
}

impl SeedRpc {
    #[must_use]
    pub fn new(cluster_id: String, replicas: Arc<Replicas>) -> Self {
        Self { cluster_id, replicas }
    }
}

async fn next_part(requests: &mut Streaming<SeedRequest>) -> Option<seed_request::Part> {
    tokio::time::timeout(IDLE_MAX, requests.message()).await.ok()?.ok()??.part
}

struct ReceiverStreams {
    requests: Streaming<SeedRequest>,
    responses: mpsc::Sender<Result<SeedResponse, Status>>,
    runtime: Handle,
}

impl ToReceiver for ReceiverStreams {
    fn send(&mut self, part: seed_response::Part) -> Result<(), String> {
        let sent = self.runtime.block_on(self.responses.send_timeout(Ok(SeedResponse { part: Some(part) }), IDLE_MAX));
        sent.map_err(|_| "the receiver stopped reading".to_owned())
    }

    fn missing(&mut self) -> Result<Vec<u32>, String> {
        match self.runtime.block_on(next_part(&mut self.requests)) {
            Some(seed_request::Part::Missing(missing)) => Ok(missing.positions),
            Some(seed_request::Part::Open(_)) | None => Err("the receiver did not answer an outline".to_owned()),
        }
    }
}

#[phoenixmldb_types::boxed]
impl SeedService for SeedRpc {
    type FetchStream = ReceiverStream<Result<SeedResponse, Status>>;

    async fn fetch(&self, request: Request<Streaming<SeedRequest>>) -> Result<Response<Self::FetchStream>, Status> {
        let mut requests = request.into_inner();
        let Some(seed_request::Part::Open(SeedOpen { context, shard })) = next_part(&mut requests).await else {
            return Err(Status::invalid_argument("a seed transfer must begin by naming its shard"));
        };
        let context = context.unwrap_or_default();
        if let Some(message) = wrong_cluster(&context, &self.cluster_id, &self.replicas.incarnation()) {
            return Err(PublicError::new(Code::WrongCluster, message).into());
        }
        let shard = ShardId(shard);
        let group = self.replicas.group(shard).map_err(error_to_wire)?;
        let guard = self.replicas.state_changes(shard).guard();
        // Only a confirmed leader is known to hold the current history, also after a shard has accepted data loss.
        group.read_barrier().await.map_err(|error| error_to_wire(self.replicas.group_error(&group, &error)))?;
        let kv = self.replicas.kv().clone();
        let (responses, stream) = mpsc::channel(1);
        let mut receiver = ReceiverStreams { requests, responses, runtime: Handle::current() };
        let send = move |receiver: &mut ReceiverStreams| {
            let view = kv.snapshot();
            guard.check().map_err(|error| error.to_string())?;
            let position = view.get(Cf::Meta, &keyspace::meta(shard, MetaTag::Position));
            let position = position.map_err(|error| error.to_string())?.ok_or("the replica has no state")?;
            // Read after the view was taken, so that it is at least as new as the position.
            let vote = group.encoded_vote();
            receiver.send(seed_response::Part::Header(SeedHeader { position, vote }))?;
            send_shard(&*view, shard, receiver)
        };
        #[allow(clippy::disallowed_methods, reason = "it waits for the network, and needs the error of a failed start")]
        let thread = std::thread::Builder::new().name(format!("seed-{shard}")).spawn(move || {
            lower_priority();
            if let Err(reason) = send(&mut receiver) {
                tracing::info!(%shard, to = context.from, reason, "a seed transfer was abandoned");
                drop(receiver.responses.try_send(Err(Status::aborted(reason))));
            }
        });
        thread.map_err(|error| Status::resource_exhausted(format!("cannot start a thread: {error}")))?;
        Ok(Response::new(ReceiverStream::new(stream)))
    }
}
