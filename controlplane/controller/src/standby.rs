//! The control leader's part in replication between clusters: it answers the other site, and keeps a standby from harming its
//! primary. The leader of the timestamp oracle drives the rest.

use crate::controller::{Controller, refused};
use crate::limits::{CHECKPOINT_ATTEMPTS_MAX, FENCE_MS_MAX, HOLD_HARMLESS_MS, HOLD_RENEWAL_MS, SWITCHOVER_MS_MAX};
use crate::standby_view::Contact;
use crate::time_span::span;
use phoenixmldb_proto::PublicError;
use phoenixmldb_state::{ClusterState, Command};
use phoenixmldb_types::generation::COMPLETE_UPGRADE;
use phoenixmldb_types::site_calls::{Checkpoint, PeerCall, PeerRequest, SiteChange};
use phoenixmldb_types::{Code, Feature, GroupId, ShardId, Timestamp};

impl Controller {
    pub(crate) async fn change_site(&self, era: u64, change: SiteChange) -> Result<(), PublicError> {
        let state = self.state.borrow().clone();
        // A replica whose node has not heard of the era would serve its earlier state as the copy.
        if let (SiteChange::Adopt(_), Some(standby)) = (&change, &state.site.standby)
            && standby.safe_time.is_none()
        {
            let behind = self.wait_until_known(standby.since_version).await;
            if let Some(node) = state.data_nodes().find(|node| behind.contains(&node.name)) {
                let message =
                    format!("{} of the standby has not learned that it follows; start or remove it", node.name);
                return Err(PublicError::new(Code::ShardUnavailable, message));
            }
        }
        self.propose(&Command::ChangeSite { era, change, now_ms: self.now_ms() }).await.map(drop)
    }

    pub(crate) async fn answer_peer(&self, request: PeerRequest) -> Result<Checkpoint, PublicError> {
        // A follower would give its answer by an old state.
        self.confirm_leader().await?;
        let state = self.state.borrow().clone();
        if !state.supports(Feature::Standby) {
            let message = format!("on the primary, {}", Feature::Standby.refusal());
            return Err(PublicError::new(Code::Refused, message).help(COMPLETE_UPGRADE));
        }
        let is_change = match &request.call {
            PeerCall::Inspect => state.check_attachable(&request.from).map(|()| false).map_err(|it| refused(&it))?,
            PeerCall::Poll { .. } if state.has_yielded_to(&request.from) => false,
            PeerCall::Poll { safe_time, erased, .. } => {
                let hold = state.hold_for(&request.from).map_err(|refusal| refused(&refusal))?;
                *self.standby_contact.lock() = Some(Contact { safe_time: *safe_time, at: self.clock.monotonic() });
                let advance_ms = safe_time.map_or(0, |safe_time| safe_time.ms_since(hold.from));
                advance_ms >= HOLD_RENEWAL_MS.min(hold.retain_ms / 4)
                    || hold.takeover.as_ref().is_some_and(|takeover| *safe_time > Some(takeover.at))
                    || erased.as_ref().is_some_and(|erased| *erased != hold.erased)
                    || hold.standby != hold.standby.updated(&request.from)
            }
            _ => true,
        };
        if is_change {
            let now = match request.call {
                PeerCall::Attach { .. } => self.required_timestamp(&state).await?,
                _ => Timestamp::ZERO,
            };
            self.change_site(state.site.era, SiteChange::Peer(Box::new(request.clone()), now)).await?;
        }
        self.checkpoint(&request).await
    }

    async fn required_timestamp(&self, state: &ClusterState) -> Result<Timestamp, PublicError> {
        let silent = || PublicError::new(Code::Overloaded, "the timestamp oracle of the primary does not respond");
        self.timestamp(state).await.ok_or_else(silent)
    }

    /// Pairs the definitions with a timestamp that was issued while they did not change.
    async fn checkpoint(&self, request: &PeerRequest) -> Result<Checkpoint, PublicError> {
        for _ in 0..CHECKPOINT_ATTEMPTS_MAX {
            let state = self.state.borrow().clone();
            let is_poll = matches!(request.call, PeerCall::Poll { .. });
            if !is_poll || state.has_yielded_to(&request.from) {
                return Ok(state.checkpoint(request, Timestamp::ZERO));
            }
            state.hold_for(&request.from).map_err(|refusal| refused(&refusal))?;
            let now = self.required_timestamp(&state).await?;
            self.confirm_leader().await?;
            if self.state.borrow().version == state.version {
                return Ok(state.checkpoint(request, now));
            }
        }
        Err(PublicError::new(Code::Overloaded, "the definitions of the primary keep changing"))
    }

    /// Error: a replica of one of these shards has not erased the purges up to its timestamp.
    pub(crate) fn confirm_erasure(&self, requested: &[(ShardId, Timestamp)]) -> Result<(), PublicError> {
        let (state, heartbeats) = (self.state.borrow().clone(), self.heartbeats.lock());
        let is_erased = |(shard, at): &(ShardId, Timestamp)| {
            let group = GroupId::shard(*shard);
            let erased = |node| Some(heartbeats.get(node)?.groups.get(&group.0)?.erased);
            state.shards.shard(*shard).is_some()
                && state.shards.replicas_of(group).iter().all(|replica| erased(&replica.node) >= Some(at.0))
        };
        match requested.iter().all(is_erased) {
            true => Ok(()),
            false => Err(PublicError::new(Code::Refused, "purged data is still being erased")),
        }
    }

    /// Ends a switchover that takes too long, and a hold that costs too much.
    pub(crate) async fn protect_primary(&self, state: &ClusterState, now_ms: u64) -> Result<(), PublicError> {
        let Some(hold) = &state.site.hold else { return Ok(()) };
        let retained_ms = self.estimated_timestamp(state).ms_since(hold.from);
        let change = match (&state.site.fence, hold.switchover_ms) {
            (Some(fence), _) if fence.successor.is_none() && now_ms.abs_diff(fence.since_ms) > FENCE_MS_MAX => {
                SiteChange::CancelSwitch(match fence.drained_at {
                    Some(_) => format!("the standby did not take over within {}", span(FENCE_MS_MAX / 1_000)),
                    None => format!(
                        "transactions or shards of the primary were not ready within {}",
                        span(FENCE_MS_MAX / 1_000)
                    ),
                })
            }
            (None, Some(since_ms)) if now_ms.abs_diff(since_ms) > SWITCHOVER_MS_MAX => SiteChange::CancelSwitch(
                format!("the standby did not catch up within {}", span(SWITCHOVER_MS_MAX / 1_000)),
            ),
            _ if hold.lapse.is_some() => return Ok(()),
            _ if retained_ms > hold.retain_ms => {
                SiteChange::Lapse(format!("it is more than {} behind", span(hold.retain_ms / 1_000)))
            }
            _ if retained_ms > HOLD_HARMLESS_MS && self.lacks_space(state) => {
                SiteChange::Lapse("a disk of the primary is nearly full".to_owned())
            }
            _ => return Ok(()),
        };
        self.change_site(state.site.era, change).await
    }
}
