//! The commands of a primary about its standby: what it retains, and how it gives up its role.

use crate::cluster::ClusterState;
use crate::era::{begin_era, kept_containers};
use crate::node_state::Level;
use crate::refusal::Refusal;
use phoenixmldb_types::site::{
    Fence, Hold, Origin, Phase, RETAIN_MS, RETAIN_MS_DEFAULT, Remote, START_AGAIN, Standby, Successor, Takeover,
};
use phoenixmldb_types::site_calls::{Checkpoint, Definitions, PeerCall, PeerRequest, Stage};
use phoenixmldb_types::{Access, Timestamp};
use std::sync::Arc;

const SEE_STATUS: &str = "phoenixmldb-cluster standby status";

pub(crate) fn refuse<T>(why: impl Into<String>, help: &str) -> Result<T, Refusal> {
    Err(Refusal::Site { why: why.into(), help: help.to_owned() })
}

impl ClusterState {
    /// Error: the cluster is a standby, or is giving up the role of the primary.
    pub fn check_writable(&self) -> Result<(), Refusal> {
        match &self.site.standby {
            Some(standby) => Err(Refusal::Standby(standby.primary.address().to_owned())),
            None if self.site.fence.is_some() => Err(Refusal::Fenced),
            None => Ok(()),
        }
    }

    /// Error: this cluster does not serve that one as its standby.
    pub fn hold_for(&self, caller: &Remote) -> Result<&Hold, Refusal> {
        if let Some(standby) = &self.site.standby {
            return Err(Refusal::Standby(standby.primary.address().to_owned()));
        }
        match self.site.hold.as_ref().filter(|hold| hold.standby.incarnation == caller.incarnation) {
            None => refuse("the primary has removed this standby", START_AGAIN),
            Some(Hold { lapse: Some(reason), .. }) => {
                refuse(format!("the primary no longer retains changes for the standby: {reason}"), START_AGAIN)
            }
            Some(hold) => Ok(hold),
        }
    }

    /// Error: the caller cannot become the standby of this cluster.
    pub fn check_attachable(&self, caller: &Remote) -> Result<(), Refusal> {
        if self.identity.as_ref().is_some_and(|(_, own)| *own == caller.incarnation) {
            return refuse("a cluster cannot follow itself", "name a node of the primary, and connect to the standby");
        }
        if let Some(standby) = &self.site.standby {
            let help = format!("follow its primary, at {}", standby.primary.address());
            return refuse("the cluster at that address is itself a standby", &help);
        }
        self.check_writable()?;
        match self.site.hold.as_ref().filter(|hold| hold.standby.incarnation != caller.incarnation) {
            Some(hold) => refuse(
                format!("the primary already has a standby, the cluster {}", hold.standby.cluster_id),
                "on the primary, run: phoenixmldb-cluster standby remove",
            ),
            None => Ok(()),
        }
    }

    /// The answer to a call of the other cluster. `now` was issued while the state had this version.
    #[must_use]
    pub fn checkpoint(&self, request: &PeerRequest, now: Timestamp) -> Checkpoint {
        let site = &self.site;
        let (stage, at) = match (&site.standby, &site.fence) {
            (Some(standby), _) => (Stage::Yielded, standby.origin.at),
            (None, Some(Fence { drained_at: Some(at), .. })) => (Stage::Drained, *at),
            (None, Some(_)) => (Stage::Draining, now),
            _ if site.hold.as_ref().is_some_and(|hold| hold.switchover_ms.is_some()) => (Stage::Requested, now),
            (None, None) => (Stage::Serving, now),
        };
        let is_wanted = match request.call {
            PeerCall::Inspect | PeerCall::Attach { .. } => true,
            PeerCall::Poll { known_version, .. } => known_version != self.version && stage != Stage::Yielded,
            PeerCall::Switch | PeerCall::Fence(_) | PeerCall::Yield(..) | PeerCall::Depose { .. } => false,
        };
        let definitions = is_wanted.then(|| self.definitions()).flatten().map(Arc::new);
        Checkpoint { at, version: self.version, era: site.era, takeovers: site.takeovers, stage, definitions }
    }

    /// Whether this cluster has handed its role to the caller in a switchover.
    #[must_use]
    pub fn has_yielded_to(&self, caller: &Remote) -> bool {
        self.site.standby.as_ref().is_some_and(|standby| {
            standby.primary.incarnation == caller.incarnation
                && standby.phase == Phase::Following
                && standby.origin.keeps_outcomes
                && standby.safe_time == Some(standby.origin.at)
        })
    }

    fn definitions(&self) -> Option<Definitions> {
        let map = self.map()?;
        let running = map.shards.splits.iter().filter(|split| !split.is_canceled).flat_map(|split| &split.children);
        let cuts = map.shards.shards.iter().chain(running).map(|shard| shard.range.first);
        Some(Definitions {
            primary: map.as_remote(),
            lineage: map.lineage().to_owned(),
            generation: map.generation,
            cuts: std::collections::BTreeSet::from_iter(cuts).into_iter().collect(),
            containers: map.containers,
            next_container: map.next_container,
            deleted: map.deleted,
            restores: map.restores,
            access: Access { hosts: None, ..Access::clone(&map.access) },
            data_lost_ms: map.shards.data_lost_ms,
            losses: map.shards.losses,
            takeover: self.site.hold.as_ref().and_then(|hold| hold.takeover.clone()),
            records: serde_json::to_string(&(&self.former_names, &self.former_expiries, &self.calls)).ok()?,
        })
    }
}

pub(crate) fn answer(
    state: &mut ClusterState,
    PeerRequest { from, call }: &PeerRequest,
    now: Timestamp,
    now_ms: u64,
) -> Result<(), Refusal> {
    let known = state.site.hold.as_ref().map(|hold| &hold.standby).filter(|it| it.incarnation == from.incarnation);
    let from = &known.map_or_else(|| from.clone(), |known| known.updated(from));
    match call {
        PeerCall::Inspect => state.check_attachable(from),
        PeerCall::Attach { retain_ms, is_failback } => {
            state.check_attachable(from)?;
            let from_ts = if *is_failback { state.hold_for(from)?.from } else { now };
            let retain_ms = (*retain_ms).clamp(*RETAIN_MS.start(), *RETAIN_MS.end());
            // The former primary may have to repeat its command, and then needs the takeover again.
            let takeover = state.site.hold.take().and_then(|hold| hold.takeover).filter(|_| *is_failback);
            let takeover = takeover.map(|takeover| Takeover { is_known: true, ..takeover });
            state.site.hold =
                Some(Hold { standby: from.clone(), from: from_ts, retain_ms, takeover, ..Hold::default() });
            state.record(now_ms, Level::Info, "standby", &format!("cluster {} follows", from.cluster_id), "operator");
            Ok(())
        }
        PeerCall::Poll { safe_time, erased, .. } => {
            let known = state.hold_for(from)?.clone();
            state.site.hold = Some(Hold {
                standby: from.clone(),
                from: known.from.max(safe_time.unwrap_or_default()),
                erased: erased.clone().unwrap_or_else(|| known.erased.clone()),
                takeover: known.takeover.clone().filter(|takeover| *safe_time <= Some(takeover.at)),
                ..known
            });
            Ok(())
        }
        PeerCall::Switch => state.hold_for(from).map(drop).and_then(|()| request_switch(state, now_ms)),
        PeerCall::Fence(era) => {
            if state.hold_for(from)?.switchover_ms.is_some() && state.site.era == *era && state.site.fence.is_none() {
                match check_no_restore(state) {
                    Ok(()) => fence(state, None, now_ms),
                    Err(refusal) => cancel_switch(state, &refusal.to_string(), now_ms),
                }
            }
            Ok(())
        }
        PeerCall::Yield(..) if state.has_yielded_to(from) => Ok(()),
        PeerCall::Yield(era, key) => {
            state.hold_for(from)?;
            if let Some(Fence { drained_at: Some(at), successor: None, .. }) = state.site.fence
                && state.site.era == *era
            {
                state.site.takeovers += 1;
                step_down(state, Remote { key: key.clone(), ..from.clone() }, at, Phase::Following, now_ms);
                let text = format!("switchover: cluster {} is the primary now", from.cluster_id);
                state.record(now_ms, Level::Info, "standby", &text, "operator");
            }
            Ok(())
        }
        PeerCall::Depose { takeovers, common, key } => {
            let is_ours = state.site.hold.as_ref().is_some_and(|hold| hold.standby.incarnation == from.incarnation);
            // An operator who has removed the standby has made it a cluster of its own.
            if is_ours {
                let remote = Remote { key: key.clone(), ..from.clone() };
                depose(state, &Successor { remote, takeovers: *takeovers, common: *common }, now_ms);
            }
            Ok(())
        }
    }
}

/// The standby does not copy a container until its restore has finished.
fn check_no_restore(state: &ClusterState) -> Result<(), Refusal> {
    let restored = state.restores.iter().find(|(_, restore)| restore.is_atomic);
    restored.map_or(Ok(()), |(name, _)| Err(Refusal::RestoreUnfinished(name.to_string())))
}

pub(crate) fn request_switch(state: &mut ClusterState, now_ms: u64) -> Result<(), Refusal> {
    check_no_restore(state)?;
    match &mut state.site.hold {
        None => refuse("this cluster has no standby", "on an empty cluster, run: phoenixmldb-cluster standby follow"),
        Some(hold) if hold.lapse.is_some() || hold.takeover.is_some() => {
            refuse("the standby is not following this cluster", SEE_STATUS)
        }
        Some(hold) => {
            hold.switchover_ms.get_or_insert(now_ms);
            Ok(())
        }
    }
}

fn fence(state: &mut ClusterState, successor: Option<Successor>, now_ms: u64) {
    state.site.era += 1;
    state.site.fence = Some(Fence { since_ms: now_ms, drained_at: None, successor });
}

pub(crate) fn cancel_switch(state: &mut ClusterState, reason: &str, now_ms: u64) {
    let is_deposed = state.site.fence.as_ref().is_some_and(|fence| fence.successor.is_some());
    if !is_deposed && state.site.hold.as_mut().is_some_and(|hold| hold.switchover_ms.take().is_some()) {
        state.site.era += u64::from(state.site.fence.take().is_some());
        state.record(now_ms, Level::Warn, "standby", &format!("the switchover was canceled: {reason}"), "control");
    }
}

pub(crate) fn depose(state: &mut ClusterState, successor: &Successor, now_ms: u64) {
    let is_known = state.site.standby.is_some() || state.site.fence.as_ref().is_some_and(|it| it.successor.is_some());
    if !is_known && successor.takeovers > state.site.takeovers {
        fence(state, Some(successor.clone()), now_ms);
        let text = format!("cluster {} was promoted, so this one refuses writes", successor.remote.cluster_id);
        state.record(now_ms, Level::Warn, "standby", &text, "control");
    }
}

pub(crate) fn drained(state: &mut ClusterState, at: Timestamp, now_ms: u64) {
    let Some(fence) = &mut state.site.fence else { return };
    let at = *fence.drained_at.get_or_insert(at);
    if let Some(Successor { remote, common, takeovers }) = fence.successor.clone() {
        // If this cluster is promoted in turn, it has to outrank the other.
        state.site.takeovers = takeovers;
        step_down(state, remote, at, Phase::Diverged(common), now_ms);
    }
}

/// Makes a drained primary a standby that shows its own last state.
fn step_down(state: &mut ClusterState, primary: Remote, at: Timestamp, phase: Phase, now_ms: u64) {
    let retain_ms = state.site.hold.as_ref().map_or(RETAIN_MS_DEFAULT, |hold| hold.retain_ms);
    let origin = Origin { at, kept: kept_containers(state), may_discard: false, keeps_outcomes: true };
    let timeline = state.shards.timeline();
    let diverged_at = if let Phase::Diverged(common) = phase { Some(common) } else { None };
    let standby =
        Standby { primary, retain_ms, phase, origin, safe_time: Some(at), timeline, diverged_at, ..Standby::default() };
    begin_era(state, standby, now_ms);
}

pub(crate) fn remove(state: &mut ClusterState, now_ms: u64) -> Result<(), Refusal> {
    if let Some(standby) = &state.site.standby {
        let help = format!(
            "run the command on the primary, at {}; to make this cluster writable, promote it",
            standby.primary.address()
        );
        return refuse("this cluster is the standby", &help);
    }
    state.check_writable()?;
    if let Some(hold) = state.site.hold.take() {
        let text = format!("the standby {} was removed", hold.standby.cluster_id);
        state.record(now_ms, Level::Info, "standby", &text, "operator");
    }
    Ok(())
}

pub(crate) fn lapse(state: &mut ClusterState, reason: &str, now_ms: u64) {
    let Some(hold) = state.site.hold.as_mut().filter(|hold| hold.lapse.is_none()) else { return };
    hold.lapse = Some(reason.to_owned());
    hold.takeover.iter_mut().for_each(|takeover| takeover.revisions.clear());
    state.record(now_ms, Level::Warn, "standby", &format!("the standby has to start again: {reason}"), "control");
}
