//! Asks the timestamp oracle which times of day its timestamps do not match. `phoenixmldb_shard::oracle` has the rule.
//!
//! The response is the timestamp below which they may not, as a big-endian u64, and a byte that is 1 if the leader responds.
//! The leader appends a new timestamp and the gaps before it.

use super::Replicas;
use crate::limits::ORACLE_WAIT_MS;
use crate::machine::oracle_state;
use bytes::Bytes;
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use phoenixmldb_raft::Peer;
use phoenixmldb_shard::age::{Ages, Gaps};
use phoenixmldb_types::{GroupId, MapNode, Timestamp};
use std::time::Duration;
use tokio::time::Instant;

impl Replicas {
    /// Smaller timestamps may not match the time of day at which they were issued. If the leader of the oracle does not
    /// respond, this is the most that its other replicas know, which is enough for stale reads.
    pub async fn distorted_below(&self) -> Timestamp {
        let Some(map) = self.map() else { return Timestamp::ZERO };
        let deadline = Instant::now() + Duration::from_millis(ORACLE_WAIT_MS);
        let members = map.shards.clock.iter().filter_map(|replica| map.node(&replica.node));
        let mut pending: FuturesUnordered<_> = members.map(|node| self.ask_distortion(node)).collect();
        let mut known = oracle_state(&*self.kv).map_or(Timestamp::ZERO, |state| state.distorted_below);
        while let Ok(Some(response)) = tokio::time::timeout_at(deadline, pending.next()).await {
            let Some((below, rest)) = response.as_deref().and_then(<[u8]>::split_first_chunk::<8>) else { continue };
            known = known.max(Timestamp(u64::from_be_bytes(*below)));
            if rest.first() == Some(&1) {
                break;
            }
        }
        known
    }

    /// What tells the age of versions. `None` if the leader of the oracle does not respond.
    pub(crate) async fn ages(&self) -> Option<Ages> {
        let map = self.map()?;
        let deadline = Instant::now() + Duration::from_millis(ORACLE_WAIT_MS);
        let members = map.shards.clock.iter().filter_map(|replica| map.node(&replica.node));
        let mut pending: FuturesUnordered<_> = members.map(|node| self.ask_distortion(node)).collect();
        loop {
            let response = tokio::time::timeout_at(deadline, pending.next()).await.ok()??.unwrap_or_default();
            if let Some((now, gaps)) = response.get(size_of::<u64>() + 1..).and_then(<[u8]>::split_first_chunk) {
                return Some(Ages { now: Timestamp(u64::from_be_bytes(*now)), gaps: Gaps::from_bytes(gaps).ok()? });
            }
        }
    }

    async fn ask_distortion(&self, node: &MapNode) -> Option<Bytes> {
        if node.name == self.own {
            self.tell_distortion().await.ok()
        } else {
            self.groups.request(&Peer::from(node), GroupId::ORACLE, Bytes::new()).await.ok()
        }
    }

    pub(super) async fn tell_distortion(&self) -> Result<Bytes, String> {
        // An idle leader notices a jump only when it issues a timestamp.
        let now = self.grant(1).await.ok();
        let state = oracle_state(&*self.kv).map_err(|error| error.to_string())?;
        let ages = now.map(|now| [&now.0.to_be_bytes()[..], &state.gaps.to_bytes()].concat()).unwrap_or_default();
        Ok(Bytes::from([&state.distorted_below.0.to_be_bytes()[..], &[u8::from(now.is_some())], &ages].concat()))
    }
}
