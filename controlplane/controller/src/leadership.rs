//! Operators move the leadership of the control group, and of shards.

use crate::controller::{Controller, refused};
use crate::limits::PIN_MS_DEFAULT;
use crate::time_span::span;
use phoenixmldb_proto::PublicError;
use phoenixmldb_raft::GroupStatus;
use phoenixmldb_state::{Arrangement, Command, Refusal};
use phoenixmldb_types::shard_map::Shard;
use phoenixmldb_types::{Code, NodeName, ShardId, boxed};

/// The error for a node that is to lead nothing.
fn in_maintenance(node: &NodeName) -> PublicError {
    let error = PublicError::new(
        Code::Refused,
        format!("{node} is in maintenance and cannot be a leader until maintenance ends"),
    );
    error.help(format!("phoenixmldb-cluster node resume {node}"))
}

impl Controller {
    /// The error for a node that cannot lead the control group: it is unknown, or has no vote.
    fn not_a_voter(&self, to: &NodeName, status: &GroupStatus) -> PublicError {
        let state = self.state.borrow();
        if !state.nodes.contains_key(to) {
            let known = state.nodes.keys().map(ToString::to_string).collect();
            return refused(&Refusal::NodeNotFound { name: to.to_string(), known });
        }
        let mut names: Vec<&str> = status.voters.values().map(|peer| peer.name.as_str()).collect();
        names.sort_unstable();
        let voters = if names.len() == 1 { "the voter is" } else { "the voters are" };
        let message = format!("{to} is not a voter in the control group; {voters} {}", names.join(", "));
        let other = status.voters.values().find(|peer| Some(&peer.name) != status.leader.as_ref().map(|l| &l.name));
        let help = match other {
            _ if state.holds_copies(to) => {
                format!("for shards: phoenixmldb-cluster transfer-leadership --to {to} --shards")
            }
            Some(peer) => format!("phoenixmldb-cluster transfer-leadership --to {}", peer.name),
            None => "phoenixmldb-cluster members".to_owned(),
        };
        PublicError::new(Code::Unsupported, message).help(help)
    }

    /// Makes a node the preferred leader of these shards, or of all shards that have a copy there if `wanted` is empty.
    /// Returns the shards. Each leader hands over once the copy on that node has caught up. For `pin_ms` milliseconds,
    /// [`PIN_MS_DEFAULT`] unless it is given, balancing chooses no other leaders for them.
    #[boxed]
    pub async fn transfer_shards(
        &self,
        to: &NodeName,
        wanted: &[ShardId],
        pin_ms: Option<u64>,
    ) -> Result<Vec<ShardId>, PublicError> {
        self.confirm_leader().await?;
        let state = self.state.borrow().clone();
        if !state.nodes.contains_key(to) {
            let known = state.nodes.keys().map(ToString::to_string).collect();
            return Err(refused(&Refusal::NodeNotFound { name: to.to_string(), known }));
        }
        if state.is_in_maintenance(to) {
            return Err(in_maintenance(to));
        }
        let all = &state.shards.shards;
        if let Some(unknown) = wanted.iter().find(|id| state.shards.shard(**id).is_none()) {
            let message = format!("shard {unknown} does not exist; the shard count is {}", all.len());
            return Err(PublicError::new(Code::InvalidArgument, message).help("phoenixmldb-cluster shards"));
        }
        let is_there = |shard: &Shard| shard.replicas.iter().any(|replica| replica.node == *to);
        if let Some(elsewhere) = all.iter().find(|shard| wanted.contains(&shard.id) && !is_there(shard)) {
            let nodes: Vec<&str> = elsewhere.replicas.iter().map(|replica| replica.node.as_str()).collect();
            let message =
                format!("{to} has no replica of shard {}; its replicas are on {}", elsewhere.id, nodes.join(", "));
            return Err(PublicError::new(Code::Unsupported, message).help("phoenixmldb-cluster shards"));
        }
        let chosen = all.iter().filter(|shard| is_there(shard) && (wanted.is_empty() || wanted.contains(&shard.id)));
        let arranged = |shard: &Shard| {
            let mut replicas = shard.replicas.clone();
            replicas.sort_by_key(|replica| replica.node != *to);
            Arrangement { shard: shard.id, replicas }
        };
        let shards: Vec<Arrangement> = chosen.map(arranged).collect();
        let ids: Vec<ShardId> = shards.iter().map(|arranged| arranged.shard).collect();
        if ids.is_empty() {
            let message = format!("{to} holds no shard replicas");
            return Err(PublicError::new(Code::Unsupported, message).help("phoenixmldb-cluster shards"));
        }
        let (now_ms, pin_ms) = (self.clock.wall_ms(), pin_ms.unwrap_or(PIN_MS_DEFAULT));
        let (list, last) = (ids.iter().map(ToString::to_string).collect::<Vec<_>>().join(", "), span(pin_ms / 1_000));
        let noun = if ids.len() == 1 { "shard" } else { "shards" };
        let text = format!("leadership of {noun} {list} is pinned to {to} for at least {last}");
        let pin = Command::PinLeaders { shards: ids.clone(), until_ms: now_ms.saturating_add(pin_ms), text, now_ms };
        if let Err(error) = self.propose(&pin).await {
            // While some controllers have an older release, nobody evens out leaders either.
            tracing::debug!(%error, "leaders are not pinned");
        }
        self.propose(&Command::Arrange { shards, clock: Vec::new(), now_ms }).await?;
        Ok(ids)
    }

    /// Moves the leadership of the control group to a voter, and waits until that one leads.
    #[boxed]
    pub async fn transfer_control(&self, to: &NodeName) -> Result<(), PublicError> {
        self.confirm_leader().await?;
        let status = self.group.status();
        let target = status
            .voters
            .values()
            .find(|peer| peer.name == to.as_str())
            .ok_or_else(|| self.not_a_voter(to, &status))?;
        if self.state.borrow().is_in_maintenance(to) {
            return Err(in_maintenance(to));
        }
        if *to == self.own {
            return Ok(());
        }
        self.group.transfer_leader(target.raft_id).await.map_err(|error| self.control_error(&error))
    }
}
