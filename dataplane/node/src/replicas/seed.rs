//! Fetches the initial state of a new replica from the shard's leader while a backup is staged. See [`crate::seed`].

use super::Replicas;
use crate::limits::{MESSAGE_BYTES_MAX, RECONCILE_MS, SEED_IDLE_MS_MAX, SEED_LEADER_SEARCH_MS};
use crate::seed::transfer::{Origin, SeededChunks, ToLeader};
use crate::seed::{NextStep, Seeds, StagedBlocks};
use crate::snapshot::SnapshotInstaller;
use parking_lot::Mutex;
use phoenixmldb_proto::PublicError;
use phoenixmldb_proto::internal::seed_service_client::SeedServiceClient;
use phoenixmldb_proto::internal::{
    RequestContext, SeedHeader, SeedMissing, SeedOpen, SeedRequest, SeedResponse, seed_request, seed_response,
};
use phoenixmldb_raft::peer_connection::connect;
use phoenixmldb_store::Cf;
use phoenixmldb_store::keyspace::{self, MetaTag};
use phoenixmldb_types::{ClusterMap, GroupId, MapNode, ShardId};
use std::sync::Arc;
use std::time::Duration;
use tokio::runtime::Handle;
use tokio::sync::mpsc;
use tokio::time::Instant;
use tokio_stream::wrappers::ReceiverStream;
use tonic::Streaming;
use tonic::transport::Endpoint;

const IDLE_MAX: Duration = Duration::from_millis(SEED_IDLE_MS_MAX);

struct LeaderStream {
    requests: mpsc::Sender<SeedRequest>,
    responses: Streaming<SeedResponse>,
    runtime: Handle,
}

impl LeaderStream {
    async fn open(map: &ClusterMap, own: String, leader: &MapNode, shard: ShardId) -> Result<Self, String> {
        let endpoint = Endpoint::from_shared(format!("http://{}", leader.peer_address));
        let endpoint = endpoint.map_err(|error| error.to_string())?;
        let channel = connect(&endpoint).await?;
        let context = RequestContext {
            cluster_id: map.cluster_id.to_string(),
            incarnation: map.incarnation.clone(),
            from: own,
            remaining_ms: SEED_IDLE_MS_MAX,
        };
        let open = seed_request::Part::Open(SeedOpen { context: Some(context), shard: shard.0 });
        let (requests, queued) = mpsc::channel(1);
        requests.send(SeedRequest { part: Some(open) }).await.map_err(|error| error.to_string())?;
        let mut client = SeedServiceClient::new(channel).max_decoding_message_size(MESSAGE_BYTES_MAX);
        let responses = match tokio::time::timeout(IDLE_MAX, client.fetch(ReceiverStream::new(queued))).await {
            Ok(Ok(responses)) => responses.into_inner(),
            Ok(Err(status)) => return Err(PublicError::from(&status).message),
            Err(_) => return Err("no response".to_owned()),
        };
        Ok(Self { requests, responses, runtime: Handle::current() })
    }

    async fn next_part(&mut self) -> Result<seed_response::Part, String> {
        match tokio::time::timeout(IDLE_MAX, self.responses.message()).await {
            Ok(Ok(Some(SeedResponse { part: Some(part) }))) => Ok(part),
            Ok(Ok(_)) => Err("the leader ended the transfer".to_owned()),
            Ok(Err(status)) => Err(status.message().to_owned()),
            Err(_) => Err("the leader stopped responding".to_owned()),
        }
    }
}

impl ToLeader for LeaderStream {
    fn receive(&mut self) -> Result<seed_response::Part, String> {
        self.runtime.clone().block_on(self.next_part())
    }

    fn request(&mut self, positions: Vec<u32>) -> Result<(), String> {
        let request = SeedRequest { part: Some(seed_request::Part::Missing(SeedMissing { positions })) };
        self.requests.try_send(request).map_err(|_| "the leader ended the transfer".to_owned())
    }
}

impl Replicas {
    pub(crate) fn seeds(&self) -> &Seeds {
        &self.seeds
    }

    /// Whether the disk of this node is too full to accept more data.
    pub(crate) fn is_disk_full(&self) -> bool {
        self.groups.is_disk_full()
    }

    /// Whether a replica must stay closed because it is being seeded. Starts the transfer when it is due.
    pub(super) fn waits_for_seed(self: &Arc<Self>, map: &ClusterMap, shard: ShardId) -> bool {
        let is_new = || {
            let position = self.kv.snapshot().get(Cf::Meta, &keyspace::meta(shard, MetaTag::Position));
            map.shards.replicas_of(GroupId::shard(shard)).len() > 1 && matches!(position, Ok(None))
        };
        let staged = match self.seeds.next_step(shard, is_new) {
            NextStep::Open => return false,
            NextStep::Wait => return true,
            NextStep::Seed(staged) => staged,
        };
        let this = self.clone();
        tokio::spawn(async move {
            let result = this.seed(shard, staged).await;
            match &result {
                Ok(Origin { backup_bytes, peer_bytes }) => {
                    tracing::info!(%shard, backup_bytes, peer_bytes, "seeded the replica from the staged backup");
                }
                Err(reason) => tracing::warn!(%shard, reason, "cannot use the staged backup; replicating in full"),
            }
            this.seeds.record(shard, result);
        });
        true
    }

    async fn seed(&self, shard: ShardId, staged: Arc<StagedBlocks>) -> Result<Origin, String> {
        let mut leader = self.find_seed_source(shard).await?;
        let seed_response::Part::Header(SeedHeader { position, vote }) = leader.next_part().await? else {
            return Err("expected a header from the leader".to_owned());
        };
        self.groups.adopt_vote(GroupId::shard(shard), &vote).await.map_err(|fault| fault.to_string())?;
        let origin = Arc::new(Mutex::default());
        let chunks = Box::new(SeededChunks::new(Box::new(leader), staged, origin.clone()));
        let installer = SnapshotInstaller::new(shard, self.kv.clone(), self.state_changes(shard), &self.spool);
        #[allow(clippy::disallowed_methods, reason = "it waits for the network and the disk")]
        let installed = tokio::task::spawn_blocking(move || installer.install(chunks, &position)).await;
        installed.map_err(|error| error.to_string())?.map_err(|fault| fault.to_string())?;
        Ok(*origin.lock())
    }

    /// Asks the other replicas in turn until the leader answers.
    async fn find_seed_source(&self, shard: ShardId) -> Result<LeaderStream, String> {
        let deadline = Instant::now() + Duration::from_millis(SEED_LEADER_SEARCH_MS);
        loop {
            let map = self.map().ok_or("there is no cluster map")?;
            let others = map.shards.replicas_of(GroupId::shard(shard)).iter().filter(|replica| !self.is_own(replica));
            let mut failures = Vec::new();
            for node in others.filter_map(|replica| map.node(&replica.node)) {
                match LeaderStream::open(&map, self.own.to_string(), node, shard).await {
                    Ok(leader) => return Ok(leader),
                    Err(reason) => failures.push(format!("{}: {reason}", node.name)),
                }
            }
            if Instant::now() >= deadline {
                return Err(format!("no leader could seed it ({})", failures.join("; ")));
            }
            tokio::time::sleep(Duration::from_millis(RECONCILE_MS)).await;
        }
    }
}
