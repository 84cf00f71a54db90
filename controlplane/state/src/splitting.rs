//! Commands that split shards. [`phoenixmldb_types::shard_split`] has the changes of the map.

use crate::cluster::{ClusterState, SplitRequest};
use crate::limits::AUTOMATIC_SPLITS_PAUSE_MS;
use crate::migrations::Rules;
use crate::node_state::Level;
use crate::outcome::Outcome;
use crate::refusal::Refusal;
use crate::split_goal::{PlannedSplit, SplitGoal};
use phoenixmldb_types::limits::{SHARDS_MAX, SPLIT_CHILDREN_MAX};
use phoenixmldb_types::{Epoch, GroupId, ShardId};

impl ClusterState {
    /// Whether the group is the parent or a child of a running split. Its replicas stay where they are until that ends.
    #[must_use]
    pub fn is_splitting(&self, group: GroupId) -> bool {
        group.as_shard().is_some_and(|shard| self.shards.split_of(shard).is_some())
    }

    /// Checks the numbers of a goal against the shards that exist.
    pub fn check_split_goal(&self, goal: SplitGoal) -> Result<(), Refusal> {
        let count = self.shards.shards.len() as u64;
        let invalid = |rule: String| Err(Refusal::BadSplit(rule));
        let total = match goal {
            _ if !self.shards.is_formed() => return Err(Refusal::NotFormed),
            SplitGoal::Shard { into, .. } if !(2..=SPLIT_CHILDREN_MAX).contains(&into) => {
                return invalid(format!("a shard can be split into 2 to {SPLIT_CHILDREN_MAX} shards, not {into}"));
            }
            SplitGoal::Shard { shard, into } => match self.shards.shard(shard) {
                None => return invalid(self.shards.why_missing(shard)),
                Some(known) if known.range.width() < into.into() => {
                    return invalid(format!("shard {shard} has fewer than {into} hashes"));
                }
                Some(_) => count + u64::from(into) - 1,
            },
            SplitGoal::Total(total) if u64::from(total) < count => {
                return invalid(format!(
                    "the cluster already has {count} shards, and shards cannot be merged; to get {total}, restore a \
                     backup into a new cluster"
                ));
            }
            SplitGoal::Total(total) => total.into(),
        };
        if total > SHARDS_MAX.into() {
            return invalid(format!("{total} shards would exceed the limit of {SHARDS_MAX}"));
        }
        Ok(())
    }
}

pub(crate) fn request(state: &mut ClusterState, goal: SplitGoal, now_ms: u64) -> Result<Outcome, Refusal> {
    match state.splitting.request {
        Some(known) if known.goal == goal => return Ok(Outcome::Done),
        Some(_) => return Err(Refusal::SplitRunning),
        None if !state.shards.splits.is_empty() => return Err(Refusal::SplitRunning),
        None => state.check_split_goal(goal)?,
    }
    if !goal.remaining(&state.shards).is_empty() {
        let shards_before = u32::try_from(state.shards.shards.len()).unwrap_or(u32::MAX);
        state.splitting.request = Some(SplitRequest { goal, shards_before, since_ms: now_ms });
    }
    Ok(Outcome::Done)
}

/// `goal` is what the proposer knew of the operator's request, which may have been canceled since.
pub(crate) fn begin(
    state: &mut ClusterState,
    PlannedSplit { shard, into }: PlannedSplit,
    cuts: &[u64],
    goal: Option<SplitGoal>,
    reason: &str,
    rules: Rules,
    now_ms: u64,
) -> Result<Outcome, Refusal> {
    state.check_split_goal(SplitGoal::Shard { shard, into })?;
    if state.moves.contains_key(&GroupId::shard(shard)) {
        return Err(Refusal::BadPlan(format!("a replica of shard {shard} is being moved")));
    }
    let is_first = state.shards.splits.is_empty();
    let is_allowed =
        goal == state.splitting.request.map(|request| request.goal) && (is_first || rules.splits_in_parallel());
    if !is_allowed || !state.shards.begin_split_at(shard, into, cuts) {
        return Err(Refusal::SplitRunning);
    }
    if is_first {
        state.splitting.begun_ms = now_ms;
        state.splitting.joined_ms.clear();
    } else {
        state.splitting.joined_ms.insert(shard, now_ms);
    }
    state.version += 1;
    let children = state.shards.split_of(shard).map(|split| split.children_text()).unwrap_or_default();
    state.record(
        now_ms,
        Level::Info,
        &format!("shard {shard}"),
        &format!("splitting into {children}: {reason}"),
        "control",
    );
    Ok(Outcome::Done)
}

/// Asks the split of `only`, or else all splits, to stop. An operator's cancellation also withdraws the request, and pauses
/// automatic splits.
pub(crate) fn cancel(
    state: &mut ClusterState,
    only: Option<ShardId>,
    by_operator: bool,
    reason: &str,
    now_ms: u64,
) -> Outcome {
    if by_operator {
        withdraw(state, now_ms);
    }
    let running = state.shards.splits.iter().filter(|split| !split.is_canceled).map(|split| split.parent);
    for parent in Vec::from_iter(running.filter(|parent| only.is_none_or(|only| only == *parent))) {
        state.shards.cancel_split(parent);
        state.version += 1;
        let (level, by) = if by_operator { (Level::Info, "operator") } else { (Level::Warn, "control") };
        state.record(now_ms, level, &format!("shard {parent}"), &format!("canceling the split: {reason}"), by);
    }
    Outcome::Done
}

/// Keeps a canceled split from beginning again.
pub(crate) fn withdraw(state: &mut ClusterState, now_ms: u64) {
    state.splitting.request = None;
    state.splitting.paused_until_ms = now_ms.saturating_add(AUTOMATIC_SPLITS_PAUSE_MS);
}

/// Does nothing unless the split of this epoch is running.
pub(crate) fn end(state: &mut ClusterState, epoch: Epoch, is_complete: bool, now_ms: u64) -> Outcome {
    let Some(split) = state.shards.splits.iter().find(|split| split.epoch == epoch).cloned() else {
        return Outcome::Done;
    };
    let parent = split.parent;
    let text = if is_complete {
        state.shards.finish_split(parent);
        state.leaders.remove(&GroupId::shard(parent));
        state.pinned.remove(&parent);
        state.inconsistent.remove(&parent);
        state.splitting.request.take_if(|request| request.goal.remaining(&state.shards).is_empty());
        format!("split into {}", split.children_text())
    } else {
        state.shards.drop_split(parent);
        "the split was canceled".to_owned()
    };
    state.splitting.joined_ms.remove(&parent);
    if state.shards.splits.is_empty() {
        state.splitting.begun_ms = 0;
    }
    state.version += 1;
    state.record(now_ms, Level::Info, &format!("shard {parent}"), &text, "control");
    Outcome::Done
}
