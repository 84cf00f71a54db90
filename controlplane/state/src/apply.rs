//! `apply`: the only way to change the state. Deterministic; a refused command changes nothing.
//!
//! A later release applies old log entries again after a restart, and replicas of several releases apply the same
//! entry. So a rule, or the text of an event, that changes here would make replicas differ: it needs a command of its
//! own, or an entry in [`Rules`].

use crate::cluster::{ClusterState, Inconsistency, Leading, shorten, subject};
use crate::command::{Command, Finding, LeaderChange};
use crate::limits::{CALLS_MAX, CONTAINERS_MAX};
use crate::migrations::Rules;
use crate::node_state::Level;
use crate::outcome::Outcome;
use crate::refusal::Refusal;
use crate::split_goal::PlannedSplit;
use crate::{
    access, balancing, certificates, controllers, deletions, indexes, lost_disks, maintenance, moving, nodes, placing,
    renames, restores, retention, rules, settings, splitting,
};
use phoenixmldb_types::migrations::IndexFormat;
use phoenixmldb_types::xquery_module::is_system_container;
use phoenixmldb_types::{ContainerId, ContainerOptions, GroupId, IndexChanges, MapContainer, Settings};

/// Applies a command. A repeated call that has created, renamed or deleted a container changes nothing more: it gets
/// its first outcome.
pub fn apply(state: &mut ClusterState, command: &Command) -> Outcome {
    let call_id = command.call_id();
    if let Some((_, outcome)) = call_id.and_then(|id| state.calls.iter().find(|(known, _)| *known == id)) {
        return outcome.clone();
    }
    let rules = Rules::of(state);
    let outcome = change(state, command, rules).unwrap_or_else(Outcome::Refused);
    if !matches!(outcome, Outcome::Refused(_)) {
        rules.advance(state, command);
    }
    if let (Some(id), Outcome::Container(_, true) | Outcome::ContainerDeleted(Some(_))) = (call_id, &outcome) {
        state.calls.push_back((id, outcome.clone()));
        if state.calls.len() > CALLS_MAX {
            state.calls.pop_front();
        }
    }
    outcome
}

fn change(state: &mut ClusterState, command: &Command, rules: Rules) -> Result<Outcome, Refusal> {
    if state.identity.is_none() && !matches!(command, Command::Form { .. }) {
        return Err(Refusal::NotFormed);
    }
    if command.changes_definitions() {
        state.check_writable()?;
    }
    match command {
        Command::ChangeSite { era, change, now_ms } => crate::standby::change(state, *era, change, *now_ms),
        Command::Form { cluster_id, incarnation, settings, now_ms } => {
            if let Some((known, life)) = &state.identity {
                return if (known, life) == (cluster_id, incarnation) {
                    Ok(Outcome::Done)
                } else {
                    Err(Refusal::Formed(known.to_string()))
                };
            }
            settings::check(settings).map_err(|invalid| Refusal::BadSettings(invalid.to_string()))?;
            state.identity = Some((cluster_id.clone(), incarnation.clone()));
            state.settings = settings.clone();
            state.next_container = 1;
            state.next_event = 1;
            state.version = 1;
            state.record(*now_ms, Level::Info, "control", &format!("cluster {cluster_id} formed"), "control");
            Ok(Outcome::Done)
        }
        Command::Register { node, version, now_ms } => nodes::register(state, node, version, rules, *now_ms),
        Command::Place { shards, clock, now_ms } => placing::place(state, shards, clock, *now_ms),
        Command::CreateContainer {
            name,
            strip_whitespace,
            shard_key_path,
            indexes,
            placement,
            if_not_exists,
            now_ms,
            ..
        } => {
            let (strip_whitespace, shard_key_path) = (*strip_whitespace, shard_key_path.clone());
            let options = ContainerOptions {
                strip_whitespace,
                shard_key_path,
                indexes: indexes.clone(),
                placement: placement.clone(),
            };
            if let Some(known) = state.containers.get(name) {
                // A system container keeps the placement that it was created with.
                let placement = if is_system_container(name.as_str()) { &known.placement } else { placement };
                let options = ContainerOptions { placement: placement.clone(), ..options };
                return if *if_not_exists && known.options() == options {
                    Ok(Outcome::Container(known.clone(), false))
                } else {
                    Err(Refusal::ContainerExists(name.to_string()))
                };
            }
            renames::check_released(state, name, None)?;
            if state.containers.len() >= CONTAINERS_MAX {
                return Err(Refusal::TooMany { what: "containers".to_owned(), max: CONTAINERS_MAX });
            }
            let id = ContainerId(state.next_container);
            let ContainerOptions { strip_whitespace, shard_key_path, indexes, placement } = options;
            let (name, created_ms) = (name.clone(), *now_ms);
            let first_format = if indexes.is_empty() { IndexFormat::default() } else { rules.first_format() };
            let index_changes = IndexChanges { first_format, ..IndexChanges::default() };
            let has_scalar_keys =
                shard_key_path.is_some() && rules.requires_scalar_keys() && !state.restores.contains_key(&name);
            let container = MapContainer {
                name: name.clone(),
                id,
                created_ms,
                strip_whitespace,
                shard_key_path,
                placement,
                indexes,
                index_changes,
                original_name: None,
                restored_at: None,
                name_vacated_at: None,
                name_held_during: None,
                has_scalar_keys,
                labels: Default::default(),
                retention: Default::default(),
                rules: Default::default(),
            };
            state.next_container += 1;
            state.version += 1;
            let container = renames::list_as(state, container, &name);
            state.record(*now_ms, Level::Info, "control", &format!("container {name} created"), "operator");
            Ok(Outcome::Container(container, true))
        }
        Command::DeleteContainer { name, if_exists, at, now_ms, .. } => {
            match deletions::delete(state, name, *at, *now_ms) {
                None if !if_exists => Err(Refusal::ContainerNotFound(name.to_string())),
                deleted => Ok(Outcome::ContainerDeleted(deleted)),
            }
        }
        Command::UndeleteContainer { container, name, now_ms } => deletions::undelete(state, *container, name, *now_ms),
        Command::PurgeContainers { deletions, lacks_space, now_ms } => {
            deletions::purge(state, deletions, lacks_space.then_some("disk space is short"), *now_ms);
            Ok(Outcome::Done)
        }
        Command::RenameContainer { name, new_name, at, now_ms, .. } => {
            renames::rename(state, name, new_name, *at, *now_ms)
        }
        Command::UpdateContainer { name, change, at, now_ms, .. } => {
            retention::change(state, name, *change, *at, *now_ms)
        }
        Command::AddLabels { name, labels, now_ms } => crate::labels::add(state, name, labels, *now_ms),
        Command::SetRules { name, update, now_ms, .. } => rules::set(state, name, update, *now_ms),
        Command::ReleaseNames { map_version } => Ok(renames::release(state, *map_version)),
        Command::NodeStateChanged { node, state: new, reason, now_ms } => {
            nodes::node_state_changed(state, node, *new, reason, *now_ms)
        }
        Command::LeadersChanged { changes, now_ms } => {
            for change in changes {
                leader_changed(state, change, *now_ms);
            }
            Ok(Outcome::Done)
        }
        Command::SetSettings { settings, now_ms } => set_settings(state, settings, *now_ms),
        Command::Record { level, subject, text, by, now_ms } => {
            state.record(*now_ms, *level, subject, text, by);
            Ok(Outcome::Done)
        }
        Command::Announce { node, now_ms } => nodes::announce(state, node, *now_ms),
        Command::ShardsChecked { findings, now_ms } => {
            findings.iter().for_each(|finding| shard_checked(state, finding, *now_ms));
            Ok(Outcome::Done)
        }
        Command::Arrange { shards, clock, now_ms } => placing::arrange(state, shards, clock, *now_ms),
        Command::BeginMoves { moves, reason, now_ms } => moving::begin(state, moves, reason, *now_ms),
        Command::EndMove { group, from, now_ms } => Ok(moving::end(state, *group, from, *now_ms)),
        Command::SetDraining { node, draining, now_ms } => moving::set_draining(state, node, *draining, rules, *now_ms),
        Command::RequestSplit { goal, now_ms } => splitting::request(state, *goal, *now_ms),
        Command::BeginSplit { shard, into, cuts, goal, reason, now_ms } => {
            splitting::begin(state, PlannedSplit { shard: *shard, into: *into }, cuts, *goal, reason, rules, *now_ms)
        }
        Command::CancelSplit { shard, by_operator, reason, now_ms } => {
            Ok(splitting::cancel(state, *shard, *by_operator, reason, *now_ms))
        }
        Command::GiveUpSplit { reason, now_ms } => {
            splitting::withdraw(state, *now_ms);
            Ok(splitting::cancel(state, None, false, reason, *now_ms))
        }
        Command::EndSplit { epoch, is_complete, now_ms } => Ok(splitting::end(state, *epoch, *is_complete, *now_ms)),
        Command::Forget { node, now_ms } => nodes::forget(state, node, *now_ms),
        Command::SetBalancing { balancing, text, by, now_ms } => {
            Ok(balancing::set(state, *balancing, text, by, *now_ms))
        }
        Command::PinLeaders { shards, until_ms, text, now_ms } => {
            balancing::pin(state, shards, *until_ms, text, *now_ms)
        }
        Command::SetControllers { added, removed, reason, now_ms } => {
            controllers::set(state, added, removed, reason, *now_ms)
        }
        Command::Drain { node, now_ms } => controllers::drain(state, node, rules, *now_ms),
        Command::ReplaceDisk { node, former, now_ms } => nodes::replace_disk(state, node, former, rules, *now_ms),
        Command::SetMaintenance { nodes, begins, now_ms } => maintenance::set(state, nodes, *begins, *now_ms),
        Command::AcceptDataLoss { shards, now_ms } => lost_disks::restart_shards(state, shards, rules, *now_ms),
        Command::RecordLoss { loss, now_ms } => lost_disks::record_loss(state, loss, rules, *now_ms),
        Command::RecordRepair { timeline, now_ms } => Ok(lost_disks::record_repair(state, *timeline, rules, *now_ms)),
        Command::ChangeIndexes { container, change, now_ms, .. } => {
            indexes::change(state, container, change, rules, *now_ms)
        }
        Command::CompleteIndexes { all, now_ms, .. } => Ok(indexes::complete(state, all, *now_ms)),
        Command::SetChain { chain, now_ms } => Ok(certificates::set_chain(state, chain, *now_ms)),
        Command::TrustAuthorities { node, user, now_ms } => Ok(certificates::trust(state, node, user, *now_ms)),
        Command::SetSecurityLevel { level, now_ms } => certificates::set_level(state, *level, rules, *now_ms),
        Command::SecureNodes { step, now_ms } => certificates::secure_nodes(state, step, *now_ms),
        Command::ChangeAccess { change, by, now_ms } => access::change(state, change, by, *now_ms),
        Command::BeginRestore { containers, restore, now_ms } => restores::begin(state, containers, restore, *now_ms),
        Command::EndRestore { containers, restore, restored_at, now_ms } => {
            Ok(restores::end(state, containers, restore, *restored_at, *now_ms))
        }
        Command::RecordBackup { backup, now_ms } => {
            // A backup with --at, or one that took long, may show an earlier moment than the last one. A record in
            // the future comes from a wrong clock.
            if state.last_backup.is_none_or(|last| last.at_ms < backup.at_ms || last.at_ms > *now_ms) {
                state.last_backup = Some(*backup);
            }
            let text = format!("{} documents backed up", backup.documents);
            state.record(*now_ms, Level::Info, "backup", &text, "operator");
            Ok(Outcome::Done)
        }
    }
}

/// Records the leader of a group. It is an event unless it is the group's first leader or was recorded before.
fn leader_changed(state: &mut ClusterState, change: &LeaderChange, now_ms: u64) {
    let LeaderChange { group, leader, term, before, .. } = change;
    let known = state.leaders.get(group).cloned();
    if known.as_ref().is_some_and(|known| known.term >= *term) {
        return;
    }
    state.leaders.insert(*group, Leading { leader: leader.clone(), term: *term });
    let Some(known) = known else { return };
    // A leader that was silent for less than the shortest election timeout was not lost: it has handed over.
    let lost = change.silent_ms.filter(|silent_ms| *silent_ms >= state.settings.election_timeout_min_ms);
    let from = before.clone().unwrap_or(known.leader);
    let elected = change.election_ms.map(|ms| format!(", elected in {ms} ms")).unwrap_or_default();
    if *group == GroupId::CONTROL {
        if let Some(silent_ms) = lost {
            let text = format!("heartbeat lost {from}→{leader}");
            state.record(now_ms, Level::Warn, "control", &text, "raft");
            let text = format!("election timeout on {leader} after {silent_ms} ms without a leader");
            state.record(now_ms, Level::Warn, "control", &text, "raft");
        }
        let handed = if lost.is_none() && change.silent_ms.is_some() { ", handed over" } else { "" };
        let text = format!("new leader {leader} in term {term}, after {from}{handed}{elected}");
        state.record(now_ms, Level::Info, "control", &text, "raft");
        return;
    }
    let why = match (lost, change.silent_ms) {
        (Some(silent_ms), _) => format!(": heartbeats lost for {silent_ms} ms{elected}"),
        (None, Some(_)) => ": handed over".to_owned(),
        (None, None) => String::new(),
    };
    let level = if lost.is_some() { Level::Warn } else { Level::Info };
    state.record(now_ms, level, &subject(*group), &format!("leader {from}→{leader} in term {term}{why}"), "raft");
}

/// Records whether the replicas of a shard differ. Each change of that is one event. Unknown shards are left out.
fn shard_checked(state: &mut ClusterState, finding: &Finding, now_ms: u64) {
    let Finding { shard, difference } = finding;
    let subject = format!("shard {shard}");
    if difference.is_empty() {
        if state.inconsistent.remove(shard).is_some() {
            state.record(now_ms, Level::Info, &subject, "all copies are equal again", "check");
        }
        return;
    }
    if state.shards.shard(*shard).is_none() {
        return;
    }
    let difference = shorten(difference);
    match state.inconsistent.get_mut(shard) {
        Some(known) => known.difference = difference,
        None => {
            state.record(now_ms, Level::Error, &subject, &format!("copies differ: {difference}"), "check");
            state.inconsistent.insert(*shard, Inconsistency { difference, since_ms: now_ms });
        }
    }
}

fn set_settings(state: &mut ClusterState, new: &Settings, now_ms: u64) -> Result<Outcome, Refusal> {
    settings::check(new).map_err(|invalid| Refusal::BadSettings(invalid.to_string()))?;
    let known = state.settings.shard_count;
    if state.shards.is_formed() && new.shard_count != known {
        let rule = format!("shard_count {}: it is {known}, and fixed once shards are placed", new.shard_count);
        return Err(Refusal::BadSettings(rule));
    }
    let changes = settings::changes(&state.settings, new);
    if !changes.is_empty() {
        state.settings = new.clone();
        state.version += 1;
        state.record(now_ms, Level::Info, "control", &format!("settings changed: {changes}"), "operator");
    }
    Ok(Outcome::Done)
}
