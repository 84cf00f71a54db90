//! What operators see of a standby, from either site. Pure.

use crate::limits::STANDBY_LAG_MS_MAX;
use crate::problems::problem;
use crate::time_span::span;
use phoenixmldb_proto::admin::{Problem, StandbyView};
use phoenixmldb_state::ClusterState;
use phoenixmldb_types::Timestamp;
use phoenixmldb_types::site::{Phase, Remote, START_AGAIN};
use std::time::Duration;

/// The last poll of the standby.
#[derive(Clone, Copy)]
pub(crate) struct Contact {
    pub(crate) safe_time: Option<Timestamp>,
    /// On the monotonic clock.
    pub(crate) at: Duration,
}

/// `None` for a cluster that neither has a standby nor is one. `now` is on the monotonic clock.
pub(crate) fn view(state: &ClusterState, contact: Option<Contact>, now: Duration, wall_ms: u64) -> Option<StandbyView> {
    let site = &state.site;
    let of = |role: &str, remote: &Remote, state: &str, safe_time: Option<Timestamp>, reason: &str| StandbyView {
        role: role.to_owned(),
        state: state.to_owned(),
        other_cluster: remote.cluster_id.clone(),
        other_address: remote.address().to_owned(),
        safe_timestamp: safe_time.map(|at| at.0),
        lag_ms: safe_time.map(|at| wall_ms.saturating_sub(at.ms())),
        reason: reason.to_owned(),
        takeovers: site.takeovers,
        ..StandbyView::default()
    };
    if let Some(standby) = &site.standby {
        let (state, reason) = match &standby.phase {
            Phase::Following if standby.safe_time.is_none() => ("copying", standby.trouble.as_str()),
            Phase::Following => ("following", standby.trouble.as_str()),
            Phase::Diverged(_) => ("diverged", ""),
            Phase::Stopped(reason) => ("stopped", reason.as_str()),
            Phase::Promoting => ("promoting", ""),
        };
        let common_timestamp = if let Phase::Diverged(common) = standby.phase { Some(common.0) } else { None };
        let seen = of("standby", &standby.primary, state, standby.safe_time, reason);
        return Some(StandbyView { retain_ms: standby.retain_ms, common_timestamp, ..seen });
    }
    if let Some(successor) = site.fence.as_ref().and_then(|fence| fence.successor.as_ref()) {
        return Some(of("primary", &successor.remote, "deposed", None, ""));
    }
    let hold = site.hold.as_ref()?;
    // After a takeover, the last contact may be from an earlier time in this role.
    let contact = contact.filter(|contact| contact.safe_time.is_none_or(|at| at >= hold.from));
    let safe_time = contact.map_or(Some(hold.from), |contact| contact.safe_time);
    let silent_ms =
        contact.map(|contact| u64::try_from(now.saturating_sub(contact.at).as_millis()).unwrap_or(u64::MAX));
    let silence =
        silent_ms.filter(|ms| *ms > STANDBY_LAG_MS_MAX).map(|ms| format!("it has not called for {}", span(ms / 1_000)));
    let (state, reason) = match (&hold.lapse, &hold.takeover) {
        (Some(reason), _) => ("stopped", reason.clone()),
        (None, Some(takeover)) if contact.is_none() => {
            let reason = if takeover.is_known { "" } else { "it has not been reached, and may still accept writes" };
            ("diverged", reason.to_owned())
        }
        _ if hold.switchover_ms.is_some() => ("switching", String::new()),
        _ if safe_time.is_none() => ("copying", silence.unwrap_or_default()),
        _ => ("following", silence.unwrap_or_default()),
    };
    Some(StandbyView { retain_ms: hold.retain_ms, ..of("primary", &hold.standby, state, safe_time, &reason) })
}

/// What an operator has to do about it.
pub(crate) fn problem_of(view: &StandbyView) -> Option<Problem> {
    let because = if view.reason.is_empty() { String::new() } else { format!(": {}", view.reason) };
    let (text, next) = match view.state.as_str() {
        "stopped" => (format!("the standby no longer follows{because}"), START_AGAIN),
        "diverged" | "deposed" => (
            format!("the former primary does not follow the promoted cluster yet{because}"),
            "on the former primary, run: phoenixmldb-cluster standby follow PRIMARY --save-to DIRECTORY; \
             if it is lost, run on the primary: phoenixmldb-cluster standby remove",
        ),
        "copying" if !because.is_empty() => {
            (format!("the first copy of the standby waits{because}"), "phoenixmldb-cluster standby status")
        }
        _ => {
            let lag_ms = view.lag_ms.filter(|lag_ms| *lag_ms > STANDBY_LAG_MS_MAX)?;
            let next = "check both clusters and the link between them: phoenixmldb-cluster standby status";
            (format!("the standby is {} behind{because}", span(lag_ms / 1_000)), next)
        }
    };
    Some(problem("standby", "warn", "standby", text, next.to_owned()))
}
