//! Decides what `standby follow` means for this cluster, by what it is and what the other one has been. Pure.

use phoenixmldb_proto::PublicError;
use phoenixmldb_types::site::{Origin, Phase, START_AGAIN};
use phoenixmldb_types::site_calls::{Checkpoint, Definitions};
use phoenixmldb_types::{ClusterMap, Code, MapContainer, Timestamp};

#[derive(PartialEq, Eq, Debug)]
pub(crate) enum Plan {
    /// It follows that cluster already, and only gets the new addresses and credentials.
    Reconnect,
    /// It is a former primary whose commits above this timestamp have to be saved first.
    Save(Timestamp),
    Follow(Origin),
}

#[derive(Clone, Copy)]
pub(crate) struct Consent {
    pub(crate) starts_again: bool,
    pub(crate) has_saved: bool,
}

fn refuse<T>(why: &str, help: &str) -> Result<T, PublicError> {
    Err(PublicError::new(Code::Refused, why).help(help))
}

pub(crate) fn plan(
    own: &ClusterMap,
    checkpoint: &Checkpoint,
    other: &Definitions,
    consent: Consent,
) -> Result<Plan, PublicError> {
    if other.generation > own.generation {
        return refuse("the primary runs a newer release", "upgrade this cluster first, and finalize the upgrade");
    }
    if other.access.is_open() && !own.access.is_open() {
        let why =
            "this cluster has users and the primary has none, so following it would open this one to all trusted hosts";
        return refuse(why, "add users to the primary first: phoenixmldb-cluster user add NAME --role admin");
    }
    let is_successor = other.lineage == own.lineage() && checkpoint.takeovers > own.site.takeovers;
    let promotion = other
        .losses
        .iter()
        .find(|loss| loss.is_promotion && !own.shards.losses.iter().any(|it| it.accepted_ms == loss.accepted_ms));
    let Some(standby) = &own.site.standby else {
        return match promotion.filter(|_| is_successor) {
            Some(promotion) => {
                let common = other.takeover.as_ref().map_or(promotion.intact_until, |takeover| takeover.at);
                Ok(Plan::Save(common.min(promotion.intact_until)))
            }
            None if own.stored_containers().next().is_none() && own.site.hold.is_none() => {
                Ok(Plan::Follow(Origin::default()))
            }
            None => refuse(
                "this cluster has containers or a standby of its own, and is not a former primary of that cluster",
                "check --endpoint, which must name the standby; only an empty cluster can become one",
            ),
        };
    };
    let is_same = standby.primary.incarnation == other.primary.incarnation;
    match standby.phase {
        Phase::Promoting => refuse("this cluster is being promoted", "phoenixmldb-cluster standby status"),
        Phase::Diverged(_) if other.lineage != own.lineage() => refuse(
            "that cluster is not the one that was promoted in place of this one",
            "phoenixmldb-cluster standby status",
        ),
        Phase::Diverged(common) if !consent.has_saved => Ok(Plan::Save(common)),
        _ if consent.starts_again => Ok(Plan::Follow(Origin::default())),
        Phase::Diverged(_) => Ok(Plan::Follow(failback(own, other))),
        Phase::Following if is_same => Ok(Plan::Reconnect),
        Phase::Following | Phase::Stopped(_) => refuse(
            "this cluster holds a copy that it cannot continue from that primary",
            &format!("to discard the copy, {START_AGAIN}"),
        ),
    }
}

/// Keeps the containers whose definitions have not changed here since the takeover.
fn failback(own: &ClusterMap, other: &Definitions) -> Origin {
    let is_last_loss = other.losses.last().is_some_and(|loss| loss.is_promotion);
    let Some(takeover) = other.takeover.as_ref().filter(|it| is_last_loss && it.timeline == own.shards.timeline())
    else {
        return Origin::default();
    };
    let is_unchanged = |one: &&MapContainer| {
        takeover.revisions.get(&one.id) == Some(&(one.index_changes.version, one.rules.schema_revision))
    };
    let kept = own.stored_containers().filter(is_unchanged).map(|one| (one.id, one.index_changes.version));
    match std::collections::BTreeMap::from_iter(kept) {
        kept if kept.is_empty() => Origin::default(),
        kept => Origin { at: takeover.at, kept, may_discard: true, keeps_outcomes: false },
    }
}
