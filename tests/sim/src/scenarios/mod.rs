//! Scripted histories that expose the planted bugs. Each passes on correct code.
//!
//! Without a control plane, a script begins when node n + 1 leads shard n. Node 1 has no replica other than that of shard 0, and the timestamp
//! oracle is on the nodes 2 to 4.

#![allow(clippy::unwrap_used)] // a step that fails is a failed scenario

mod catch_up;
mod chains;
mod changes;
mod cluster_map;
mod durability;
mod forwarding;
mod labels;
mod leases;
mod links;
mod local_reads;
mod losses;
mod membership;
mod postings;
mod scrub;
mod selections;
mod splits;
pub mod steps;
mod storage;
mod transactions;
pub mod value_directories;

use crate::history::History;
use crate::monitor::monitor;
use crate::panics;
use crate::run::in_simulated_time;
use crate::sites;
use crate::world::{ClusterConfig, World};
use phoenixmldb_types::planted::Bug;
use phoenixmldb_types::{GroupId, ShardId};
use std::future::Future;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::time::Duration;

/// A seed with fast disks, in which every node gives promises.
const PLAIN_SEED: u64 = 1;

/// A seed in which logs keep only five entries behind a snapshot.
const SHORT_LOGS_SEED: u64 = 2;

/// A seed in which node 2 gives no promises.
const NO_PROMISES_SEED: u64 = 5;

/// Longest script, in simulated time.
const SCRIPT_LIMIT: Duration = Duration::from_secs(120);

/// Runs the scenario of a bug, whether or not the bug is planted, and returns the violations.
#[must_use]
pub fn run(bug: Bug) -> Vec<String> {
    match bug {
        Bug::AckBeforeSync => play(PLAIN_SEED, durability::an_acknowledged_write_survives_a_power_cut),
        Bug::AckBeforeQuorum => play(PLAIN_SEED, durability::a_write_waits_for_a_quorum),
        Bug::ForgetVote => play(PLAIN_SEED, durability::a_vote_survives_a_restart),
        Bug::ClockBelowBound => play(PLAIN_SEED, durability::timestamps_increase_although_clocks_go_back),
        Bug::ApplyByBatch => play(PLAIN_SEED, durability::a_replica_that_applies_a_backlog_equals_the_others),
        Bug::SnapshotWithoutSessions => {
            play(SHORT_LOGS_SEED, durability::a_replica_that_installs_a_snapshot_equals_the_others)
        }
        Bug::NeverLookAgain => play(PLAIN_SEED, durability::a_replica_with_an_older_disk_equals_the_others),
        Bug::UnpostShared => play(PLAIN_SEED, postings::a_collected_version_leaves_the_postings_that_it_shares),
        Bug::ForgetUnknownIndex => {
            play(PLAIN_SEED, postings::an_index_includes_the_write_of_a_node_that_does_not_know_it)
        }
        Bug::VoteAfterRestart => play(PLAIN_SEED, leases::a_restarted_voter_keeps_its_promise),
        Bug::ReadAfterTransfer => play(PLAIN_SEED, leases::a_transfer_ends_the_lease),
        Bug::LeaseFromAnyAnswer => play(PLAIN_SEED, leases::a_late_answer_renews_no_lease),
        Bug::LeaseWithoutMargin => play(PLAIN_SEED, leases::a_lease_ends_before_the_promise_of_a_faster_clock),
        Bug::ReadWithoutBarrier | Bug::LeaseOnRuntimeClock => play(PLAIN_SEED, leases::a_deposed_leader_serves_no_read),
        Bug::PromiseWhileVoting | Bug::RenewAfterVote => {
            play(PLAIN_SEED, leases::a_voter_that_is_voting_renews_no_lease)
        }
        Bug::LeaseFromOldAnswer => play(NO_PROMISES_SEED, leases::an_answer_without_a_promise_renews_no_lease),
        Bug::ReadPastWrites => play(PLAIN_SEED, transactions::a_snapshot_includes_a_write_in_flight),
        Bug::StatusPastWrites => play(PLAIN_SEED, transactions::a_snapshot_includes_an_anchor_commit_in_flight),
        Bug::ReadPastLocks | Bug::ResidentMissesLocks => {
            play(PLAIN_SEED, transactions::a_read_sees_a_commit_that_is_still_locked)
        }
        Bug::IgnorePush => play(PLAIN_SEED, transactions::a_pushed_transaction_does_not_change_the_snapshot),
        Bug::CommitAfterAbort => play(PLAIN_SEED, transactions::a_late_decision_does_not_undo_an_abort),
        Bug::AbsentIsAborted => play(PLAIN_SEED, transactions::a_transaction_reported_as_aborted_cannot_commit),
        Bug::ForgetAtOnce => play(PLAIN_SEED, transactions::a_commit_is_remembered),
        Bug::TakeLiveLock => play(PLAIN_SEED, transactions::a_put_does_not_take_a_live_lock),
        Bug::ForgetLocks => play(PLAIN_SEED, transactions::an_abandoned_commit_is_finished_within_two_seconds),
        Bug::PrepareOverNewer => play(PLAIN_SEED, transactions::the_first_committer_wins),
        Bug::CommitWithoutRefresh => play(PLAIN_SEED, transactions::a_serializable_commit_validates_its_reads),
        Bug::LocalReadBeforeIndex => play(PLAIN_SEED, local_reads::a_follower_serves_acknowledged_writes),
        Bug::LocalReadPastLock => play(PLAIN_SEED, local_reads::a_follower_leaves_locked_documents_to_the_leader),
        Bug::SelectionIgnoresPurge => play(PLAIN_SEED, selections::a_purged_match_conflicts),
        Bug::SnapshotIgnoresPurge => play(PLAIN_SEED, selections::only_a_snapshot_that_loses_a_document_fails),
        Bug::SelectionIgnoresOld | Bug::SelectionIgnoresNew => {
            play(PLAIN_SEED, selections::only_a_matching_change_conflicts)
        }
        Bug::SelectionIgnoresLocks => play(PLAIN_SEED, selections::only_a_matching_lock_conflicts),
        Bug::ValidateFirstKey => play(PLAIN_SEED, selections::every_shard_key_of_a_query_is_validated),
        Bug::LookupFirstEntry => play_with_controllers(value_directories::a_lookup_finds_a_value_on_every_shard),
        Bug::UniqueMoveTakesEntry => play_with_controllers(value_directories::a_new_shard_key_hides_no_duplicate),
        Bug::UniqueIgnoresOwnCommit => play_with_controllers(value_directories::a_commit_cannot_claim_a_value_twice),
        Bug::DirectoryWithoutFence => {
            play_with_controllers(value_directories::a_node_with_an_old_map_cannot_store_a_duplicate)
        }
        Bug::LookupPastDrop => {
            play_with_controllers(value_directories::a_node_with_an_old_map_reads_no_swept_directory)
        }
        Bug::RecordIgnoresLabel | Bug::PastIgnoresCurrentLabel | Bug::WriteIgnoresLabel => {
            play(PLAIN_SEED, labels::a_hidden_document_is_neither_read_nor_replaced)
        }
        Bug::CacheIgnoresLabels => play(PLAIN_SEED, labels::a_cache_keeps_callers_apart),
        Bug::JoinIgnoresLabels => play(PLAIN_SEED, labels::a_join_reads_with_the_labels_of_its_caller),
        Bug::SegmentIgnoresLabel => play_with_controllers(labels::an_index_counts_only_visible_documents),
        Bug::CacheOutlivesTombstones => play(PLAIN_SEED, storage::a_collected_document_leaves_cached_aggregates),
        Bug::PurgeBehindMemory => play(SHORT_LOGS_SEED, storage::a_replayed_log_is_kept_until_the_state_is_flushed),
        Bug::IgnoreFailedAppend => play(PLAIN_SEED, storage::a_follower_that_cannot_append_stops),
        Bug::GetPastWrites => play(PLAIN_SEED, transactions::a_get_includes_a_write_that_precedes_an_acknowledged_one),
        Bug::GetPastDecision => play(PLAIN_SEED, transactions::a_transaction_that_a_get_misses_commits_after_it),
        Bug::VoteAfterLogLoss => {
            play(PLAIN_SEED, catch_up::a_replica_that_lost_its_log_does_not_overrule_an_intact_one)
        }
        Bug::ReadmitWithoutBarrier => {
            play(PLAIN_SEED, catch_up::a_replica_that_lost_its_vote_gives_a_deposed_leader_no_majority)
        }
        Bug::TransferBeforeApplied => play(PLAIN_SEED, catch_up::a_replica_leads_only_what_it_has_applied),
        Bug::PromoteBeforeApplied => play(PLAIN_SEED, catch_up::a_learner_votes_only_after_it_has_applied_the_log),
        Bug::ReadAfterSeal => play(PLAIN_SEED, splits::a_read_follows_a_write_to_a_child),
        Bug::WriteAfterSeal => play(PLAIN_SEED, splits::a_write_to_a_sealed_parent_reaches_its_child),
        Bug::CancelWithoutFence => play(PLAIN_SEED, splits::a_canceled_parent_is_never_sealed),
        Bug::RefreshAfterSeal => play(PLAIN_SEED, splits::reads_are_validated_on_the_children),
        Bug::SealOverLocks => play(PLAIN_SEED, splits::the_seal_waits_for_a_prepared_transaction),
        Bug::AnnounceAfterSeal => play(PLAIN_SEED, splits::a_sealed_parent_resolves_no_timestamp),
        Bug::AnnounceBeforeOpen => play(PLAIN_SEED, splits::a_closed_child_resolves_no_timestamp),
        Bug::CollectWhileCopying => play(PLAIN_SEED, splits::a_deletion_outlasts_a_slow_copy),
        Bug::SplitByCurrentName => play(PLAIN_SEED, splits::a_renamed_container_keeps_its_documents),
        Bug::SplitWithoutTombstone => play(PLAIN_SEED, splits::a_document_whose_key_has_changed_is_in_one_child),
        Bug::CollectAcrossTombstone => play(PLAIN_SEED, splits::metadata_survives_a_return_to_the_first_key),
        Bug::BatchFollowsFirstDocument => play(PLAIN_SEED, splits::a_batch_is_divided_among_the_children),
        Bug::NoSessions | Bug::SplitWithoutSessions => play(PLAIN_SEED, splits::a_retry_is_recognized_by_the_child),
        Bug::ResidentMissesSessions => play(PLAIN_SEED, durability::a_repeated_write_is_applied_once),
        Bug::ImportFromOldTerm => play(PLAIN_SEED, splits::a_closed_child_refuses_a_late_import),
        Bug::ImportAfterOpen => play(PLAIN_SEED, splits::an_open_child_ignores_a_late_import),
        Bug::ResolveRetiredParticipant => {
            play(PLAIN_SEED, splits::a_transaction_with_a_retired_participant_is_finished)
        }
        Bug::FeedPastLocks => play(PLAIN_SEED, changes::a_feed_waits_for_a_transaction_that_commits_late),
        Bug::FeedAtSafePoint | Bug::ResidentMissesMetadata => {
            play(PLAIN_SEED, changes::a_cursor_inside_a_collected_commit_is_too_old)
        }
        Bug::FeedPastFullPage | Bug::FeedCursorWithoutName => {
            play(PLAIN_SEED, changes::pages_of_any_size_divide_a_large_commit)
        }
        Bug::FeedHidesBinary => play(PLAIN_SEED, changes::a_binary_document_has_events),
        Bug::FeedShowsKeyMove => play(PLAIN_SEED, changes::a_new_shard_key_is_one_put),
        Bug::FeedSurvivesDataLoss => play(PLAIN_SEED, changes::no_feed_continues_across_a_loss_of_data),
        Bug::FloorBelowSafePoint => play(PLAIN_SEED, changes::history_begins_when_it_is_set),
        Bug::FloorFromMap => play(PLAIN_SEED, changes::an_outdated_map_does_not_shorten_history),
        Bug::FloorWithoutDirectory => {
            play(PLAIN_SEED, changes::a_deleted_document_with_a_shard_key_is_kept_for_its_history)
        }
        Bug::ExpireWithoutVersion => play(PLAIN_SEED, changes::an_update_wins_against_expiry),
        Bug::ExpireByOracleClock => play(PLAIN_SEED, changes::clocks_that_are_a_year_ahead_delete_nothing),
        Bug::ExpireSkipsIdle => play(PLAIN_SEED, changes::a_document_expires_in_an_idle_container),
        Bug::MissingWithoutMap => play_with_controllers(cluster_map::a_node_with_an_old_map_does_not_deny_a_container),
        Bug::VersionsByName => play_with_controllers(cluster_map::a_container_keeps_its_versions_in_a_swap),
        Bug::AcceptOlderMap => play_with_controllers(cluster_map::a_controller_that_is_behind_does_not_set_a_map_back),
        Bug::UseUnstoredMap => play_with_controllers(cluster_map::a_map_is_not_used_before_it_is_stored),
        Bug::AdmitOtherDisk => play_with_controllers(cluster_map::an_empty_disk_does_not_inherit_a_membership),
        Bug::LostIsUnreachable => play(PLAIN_SEED, losses::a_write_whose_connection_breaks_is_not_sent_again),
        Bug::LossWithoutOracle | Bug::LossWithoutRepair => losses::two_of_three_data_nodes_are_lost(),
        Bug::BlindRetry => play(PLAIN_SEED, losses::a_commit_whose_answer_is_lost_is_not_repeated),
        Bug::ForwardedCommitUnsettled => play(PLAIN_SEED, forwarding::a_commit_is_settled_on_the_shards),
        Bug::ForwardedUpdateIsRepeatable => play(PLAIN_SEED, forwarding::an_update_that_may_have_run_is_not_redirected),
        Bug::ChainSkipsDependency | Bug::ChainAnswersEarly => {
            play(PLAIN_SEED, chains::a_failed_proposal_takes_its_successor_along)
        }
        Bug::ChainReportsEarlyError => play(PLAIN_SEED, chains::a_failed_proposal_causes_no_error),
        Bug::ReplayIgnoresAnswer => play(PLAIN_SEED, chains::a_replay_commits_only_with_the_same_answers),
        Bug::ScrubWithoutComparison => {
            play_unmonitored(scrub::cluster(), PLAIN_SEED, scrub::a_replica_that_differs_is_rebuilt)
        }
        Bug::RepairWithoutPeers => {
            play_on(scrub::cluster(), PLAIN_SEED, scrub::a_damaged_database_is_kept_until_a_majority_is_intact)
        }
        Bug::VotersOnlyInLog => play(PLAIN_SEED, membership::new_voters_outlast_the_log),
        Bug::ChildOnlyInLog => play(PLAIN_SEED, splits::an_open_child_outlasts_the_log),
        Bug::TimeOnlySyncs => play(PLAIN_SEED, storage::a_disk_that_hangs_in_an_unsynced_write_is_noticed),
        Bug::LeadByHeartbeats => play(PLAIN_SEED, links::a_leader_whose_large_packets_vanish_is_replaced),
        Bug::FailBackBehindBrokenLink => play(PLAIN_SEED, links::leaders_stay_where_every_node_reaches_them),
        Bug::ChangeByCaller => play(PLAIN_SEED, membership::a_change_of_voters_outlasts_its_caller),
        Bug::ExportPastLocks => sites::abandoned_commit().violations,
        Bug::SafeTimeAheadOfShard
        | Bug::RevertKeepsVersions
        | Bug::RevertLeavesPostingsRetired
        | Bug::SwitchoverWithoutSessions => sites::run(PLAIN_SEED, sites::Trouble::SlowShards, false).violations,
        Bug::EndMoveUnconfirmed | Bug::VoteGoesFirst => {
            let cluster = ClusterConfig { nodes: 5, controllers: true, ..ClusterConfig::default() };
            play_on(cluster, PLAIN_SEED, membership::a_node_leaves_only_after_its_successors_vote)
        }
    }
}

fn play<Fut: Future<Output = ()>>(seed: u64, script: impl FnOnce(Arc<World>) -> Fut) -> Vec<String> {
    play_on(ClusterConfig { nodes: 5, ..ClusterConfig::default() }, seed, script)
}

/// Every node has a replica of every shard.
fn play_with_controllers<Fut: Future<Output = ()>>(script: impl FnOnce(Arc<World>) -> Fut) -> Vec<String> {
    play_on(ClusterConfig { nodes: 5, copies: 5, controllers: true, ..ClusterConfig::default() }, PLAIN_SEED, script)
}

/// Runs a script under the monitor.
fn play_on<Fut: Future<Output = ()>>(
    cluster: ClusterConfig,
    seed: u64,
    script: impl FnOnce(Arc<World>) -> Fut,
) -> Vec<String> {
    play_unmonitored(cluster, seed, |world| {
        tokio::spawn(monitor(world.clone(), Arc::default()));
        script(world)
    })
}

/// A failed assertion becomes a violation of the rule `scenario`.
fn play_unmonitored<Fut: Future<Output = ()>>(
    cluster: ClusterConfig,
    seed: u64,
    script: impl FnOnce(Arc<World>) -> Fut,
) -> Vec<String> {
    let failures = || panics::take().into_iter().map(|panic| format!("scenario: {panic}"));
    let work = async {
        let history = Arc::new(History::new(false));
        let world = World::start(seed, cluster, history.clone()).await;
        if cluster.controllers {
            steps::timestamp(&world).await;
        } else {
            wait_for_preferred_leaders(&world).await;
        }
        tokio::time::timeout(SCRIPT_LIMIT, script(world.clone())).await.expect("the script ends in time");
        for fault in world.faults.lock().iter() {
            history.violation("fault", fault);
        }
        let (_, _, mut violations) = history.summary();
        violations.extend(failures());
        violations
    };
    catch_unwind(AssertUnwindSafe(|| in_simulated_time(seed, work))).unwrap_or_else(|_| failures().collect())
}

/// Waits until no failback can disturb a script, and the leader of shard 0 holds its lease.
async fn wait_for_preferred_leaders(world: &World) {
    let leads = |shard: u32| {
        let leader = world.leader_of(GroupId::shard(ShardId(shard))).and_then(|group| group.leader());
        leader.is_some_and(|leader| leader.raft_id == u64::from(shard) + 1)
    };
    let is_settled = || (0..world.config.shards).all(leads) && steps::replica(world, 1, ShardId(0)).is_confirmed();
    steps::eventually(|| std::future::ready(is_settled().then_some(()))).await;
    steps::timestamp(world).await;
}
