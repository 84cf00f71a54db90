//! The commands of a standby: it follows a primary, adopts its definitions, and takes over.

use crate::AccessChange;
use crate::cluster::{ClusterState, shorten};
use crate::command::Command;
use crate::era::{begin_era, kept_containers, stored};
use crate::limits::RECOVERY_LEAP_MIN;
use crate::node_state::Level;
use crate::outcome::Outcome;
use crate::primary::{self, refuse};
use crate::refusal::Refusal;
use phoenixmldb_types::site::{Hold, Origin, Phase, Standby, Takeover};
use phoenixmldb_types::site_calls::{Checkpoint, Definitions, Follow, SiteChange};
use phoenixmldb_types::{Access, Deletions, HashRange, Timestamp};
use std::sync::Arc;

impl Command {
    /// Whether the command changes something that a standby takes from its primary.
    pub(crate) fn changes_definitions(&self) -> bool {
        match self {
            Self::CompleteIndexes { all, .. } => !all.is_empty(),
            Self::ChangeAccess { change, .. } => !matches!(change, AccessChange::Hosts(_)),
            _ => matches!(
                self,
                Self::CreateContainer { .. }
                    | Self::DeleteContainer { .. }
                    | Self::UndeleteContainer { .. }
                    | Self::PurgeContainers { .. }
                    | Self::RenameContainer { .. }
                    | Self::UpdateContainer { .. }
                    | Self::AddLabels { .. }
                    | Self::SetRules { .. }
                    | Self::ChangeIndexes { .. }
                    | Self::BeginRestore { .. }
                    | Self::EndRestore { .. }
            ),
        }
    }
}

/// Carries out a change that was decided in `era`. One that was decided in an earlier era changes nothing, so that it can be repeated.
pub(crate) fn change(state: &mut ClusterState, era: u64, change: &SiteChange, now_ms: u64) -> Result<Outcome, Refusal> {
    let (before, version) = (state.site.clone(), state.version);
    match change {
        SiteChange::Peer(request, now) => primary::answer(state, request, *now, now_ms)?,
        _ if era != state.site.era => {}
        SiteChange::Switch => primary::request_switch(state, now_ms)?,
        SiteChange::Remove => primary::remove(state, now_ms)?,
        SiteChange::Lapse(reason) => primary::lapse(state, reason, now_ms),
        SiteChange::CancelSwitch(reason) => primary::cancel_switch(state, reason, now_ms),
        SiteChange::Depose(successor) => primary::depose(state, successor, now_ms),
        SiteChange::Deposed => {
            state.site.hold.iter_mut().flat_map(|hold| &mut hold.takeover).for_each(|it| it.is_known = true);
        }
        SiteChange::Drained(at) => primary::drained(state, *at, now_ms),
        SiteChange::Follow(arguments) => follow(state, arguments, now_ms)?,
        SiteChange::Reconnect(remote, own_addresses, retain_ms) => {
            if let Some(standby) = &mut state.site.standby {
                (standby.primary, standby.own_addresses) = (*remote.clone(), own_addresses.clone());
                standby.retain_ms = *retain_ms;
            }
        }
        SiteChange::Expect(definitions) => expect(state, definitions),
        SiteChange::Adopt(checkpoint) => adopt(state, checkpoint, now_ms)?,
        SiteChange::Trouble(reason) => following(state).into_iter().for_each(|it| it.trouble = shorten(reason)),
        SiteChange::Stop(reason) => {
            if let Some(standby) = following(state) {
                standby.phase = Phase::Stopped(shorten(reason));
                state.record(now_ms, Level::Error, "standby", &format!("stopped following: {reason}"), "control");
            }
        }
        SiteChange::Promote => promote(state, now_ms)?,
        SiteChange::Promoted(resumed_at) => promoted(state, *resumed_at, now_ms),
    }
    if state.site != before && state.version == version {
        state.version += 1;
    }
    Ok(Outcome::Done)
}

fn following(state: &mut ClusterState) -> Option<&mut Standby> {
    state.site.standby.as_mut().filter(|standby| standby.phase == Phase::Following)
}

fn follow(state: &mut ClusterState, arguments: &Follow, now_ms: u64) -> Result<(), Refusal> {
    let Follow { primary, own_addresses, retain_ms, origin, takeovers, definitions } = arguments.clone();
    match &state.site.standby {
        Some(Standby { phase: Phase::Promoting, .. }) => {
            return refuse("this cluster is being promoted", "phoenixmldb-cluster standby status");
        }
        Some(_) => {}
        None if stored(state).next().is_some() || state.site.hold.is_some() => return Err(Refusal::NotEmpty),
        None => {}
    }
    state.containers.clear();
    state.restores.clear();
    state.vacated_names.clear();
    // Until the first safe time, the shards must not take any container for a deleted one.
    (state.next_container, state.deleted) = (0, Deletions::default());
    (state.shards.data_lost_ms, state.shards.losses) = (definitions.data_lost_ms, definitions.losses.clone());
    (state.site.lineage, state.site.takeovers) = (Some(definitions.lineage.clone()), takeovers);
    let text = format!("following cluster {} at {}", primary.cluster_id, primary.address());
    let timeline = state.shards.timeline();
    begin_era(state, Standby { primary, own_addresses, retain_ms, origin, timeline, ..Standby::default() }, now_ms);
    adopt_access(state, &definitions.access);
    state.record(now_ms, Level::Info, "standby", &text, "operator");
    Ok(())
}

fn adopt_access(state: &mut ClusterState, access: &Access) {
    let mut access = Access { hosts: state.access.hosts.clone(), ..access.clone() };
    if let Some(hosts) = access.hosts.as_mut().filter(|_| !access.users.is_empty()) {
        hosts.is_adopting = false;
    }
    if access != *state.access {
        state.security.admits_named_nodes &= access.is_open();
        state.access = Arc::new(access);
        state.version += 1;
    }
}

fn expect(state: &mut ClusterState, definitions: &Definitions) {
    let listed = kept_containers(state);
    let Some(standby) = following(state) else { return };
    // One that the primary has dropped meanwhile stays expected, because a split has to place the versions that have arrived.
    for new in definitions.copied().filter(|one| !listed.contains_key(&one.id)) {
        if standby.expected.iter().all(|known| known.id != new.id) {
            standby.expected.push(new.clone());
        }
    }
    standby.cuts.clone_from(&definitions.cuts);
    standby.primary.advertised.clone_from(&definitions.primary.advertised);
    standby.primary.authorities.clone_from(&definitions.primary.authorities);
    adopt_access(state, &definitions.access);
}

fn adopt(state: &mut ClusterState, checkpoint: &Checkpoint, now_ms: u64) -> Result<(), Refusal> {
    let Checkpoint { at, version, definitions, .. } = checkpoint;
    let Some(known) = following(state).map(|standby| standby.safe_time).filter(|known| *known < Some(*at)) else {
        return Ok(());
    };
    // Deleted containers are identified by the version of the map in which they were deleted.
    let version = state.version.max(*version) + 1;
    if let Some(definitions) = definitions {
        let mut adopted = state.clone();
        let Ok(records) = serde_json::from_str(&definitions.records) else {
            return refuse("the definitions of the primary cannot be read", "upgrade the standby");
        };
        (adopted.former_names, adopted.former_expiries, adopted.calls) = records;
        adopted.containers = definitions.containers.iter().map(|one| (one.name.clone(), one.clone())).collect();
        adopted.next_container = definitions.next_container;
        adopted.restores = definitions.restores.clone();
        adopted.shards.losses.clone_from(&definitions.losses);
        adopted.vacated_names.clear();
        if adopted.deleted.containers != definitions.deleted.containers {
            adopted.deleted = Deletions { revision: version, containers: definitions.deleted.containers.clone() };
        }
        if let Err(rule) = adopted.check() {
            return refuse(format!("the definitions of the primary are inconsistent: {rule}"), "upgrade the standby");
        }
        *state = adopted;
    }
    state.version = version;
    let next_container = state.next_container;
    if let Some(standby) = following(state) {
        (standby.safe_time, standby.trouble) = (Some(*at), String::new());
        standby.expected.retain(|one| one.id.0 >= next_container);
    }
    if known.is_none() {
        state.record(now_ms, Level::Info, "standby", "the copy is complete, and can be read", "control");
    }
    Ok(())
}

fn promote(state: &mut ClusterState, now_ms: u64) -> Result<(), Refusal> {
    let (standby, at) = match state.site.standby.clone() {
        None => return refuse("this cluster is not a standby", "connect to the standby with --endpoint"),
        Some(Standby { phase: Phase::Promoting, .. }) => return Ok(()),
        Some(standby @ Standby { safe_time: Some(at), .. }) => (standby, at),
        Some(_) => {
            return refuse(
                "the standby has not finished its first copy, so it has no consistent state",
                "bring the primary back, or restore a backup into a new cluster",
            );
        }
    };
    // Their documents were never copied.
    for (name, _) in Vec::from_iter(state.restores.extract_if(.., |_, restore| restore.is_atomic)) {
        state.containers.remove(&name);
    }
    let origin = Origin { at, kept: kept_containers(state), may_discard: false, keeps_outcomes: false };
    let standby = Standby { phase: Phase::Promoting, origin, expected: Vec::new(), cuts: Vec::new(), ..standby };
    begin_era(state, standby, now_ms);
    Ok(())
}

fn promoted(state: &mut ClusterState, resumed_at: Timestamp, now_ms: u64) {
    let Some(Standby { primary, retain_ms, phase, safe_time: Some(at), timeline, diverged_at, .. }) =
        state.site.standby.clone()
    else {
        return;
    };
    let mut hold = Hold { standby: primary, from: at, retain_ms, ..Hold::default() };
    let text = if phase == Phase::Promoting {
        let revisions = stored(state).map(|one| (one.id, (one.index_changes.version, one.rules.schema_revision)));
        let revisions = revisions.filter(|_| diverged_at.is_none()).collect();
        hold.takeover = Some(Takeover { at: diverged_at.unwrap_or(at), timeline, revisions, is_known: false });
        // The former primary may have used the next numbers.
        state.next_container += RECOVERY_LEAP_MIN;
        state.shards.begin_timeline(now_ms);
        state.shards.record_loss(Vec::new(), at, resumed_at);
        if let Some(loss) = state.shards.losses.last_mut() {
            (loss.ranges, loss.is_repaired, loss.is_promotion) = (vec![HashRange::ALL], true, true);
        }
        format!("promoted: commits of the former primary after timestamp {} are not here", at.0)
    } else {
        "switchover: this cluster is the primary now".to_owned()
    };
    let site = &mut state.site;
    (site.standby, site.hold, site.took_over_at) = (None, Some(hold), resumed_at);
    site.era += 1;
    site.takeovers += 1;
    state.record(now_ms, Level::Info, "standby", &text, "operator");
}
