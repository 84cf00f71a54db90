//! Planted bugs: known bugs that the simulation can put back into the code, to prove that it finds them.
//! `./check --mutations` does this with each of them.
//!
//! The simulation calls `plant(bug)`, and [`on`] is then true on that thread wherever the code asks for the bug. Only
//! `tests/sim` calls it, which `tests/tidy.rs` checks. Without debug assertions, [`on`] is always false and the compiler
//! removes the bugs.
//!
//! A bug belongs here if a database like this one has had it, or if a rule of the design exists to prevent it.

macro_rules! bugs {
    ($($(#[doc = $doc:literal])+ $bug:ident = $name:literal,)+) => {
        /// A known bug that the simulation has to find.
        #[derive(Clone, Copy, PartialEq, Eq, Debug)]
        pub enum Bug {
            $($(#[doc = $doc])+ $bug,)+
        }

        impl Bug {
            /// All planted bugs.
            pub const ALL: &'static [Self] = &[$(Self::$bug),+];

            /// The name for the command line.
            #[must_use]
            pub const fn name(self) -> &'static str {
                match self {
                    $(Self::$bug => $name,)+
                }
            }
        }
    };
}

bugs! {
    /// The log acknowledges entries before they are durable.
    AckBeforeSync = "ack-before-sync",
    /// The log treats a failed write as a successful one.
    IgnoreFailedAppend = "ignore-failed-append",
    /// A vote is not stored, so a replica can vote twice in a term after a restart.
    ForgetVote = "forget-vote",
    /// The log is purged up to the entries that are applied in memory, although they are not yet on the disk.
    PurgeBehindMemory = "purge-behind-memory",
    /// Only the node that has begun a change of voters finishes it, and not the next leader.
    ChangeByCaller = "change-by-caller",
    /// A leader relies on entries that a follower has confirmed, although the follower's disk has lost them.
    NeverLookAgain = "never-look-again",
    /// A leader acknowledges a write that only its own log has.
    AckBeforeQuorum = "ack-before-quorum",
    /// A strong read does not check that the replica still leads.
    ReadWithoutBarrier = "read-without-barrier",
    /// A reader gets a version whose label it lacks.
    RecordIgnoresLabel = "record-ignores-label",
    /// A reader of the past needs only the label that the document had then.
    PastIgnoresCurrentLabel = "past-ignores-current-label",
    /// Indexes and columns count documents whose labels the reader lacks.
    SegmentIgnoresLabel = "segment-ignores-label",
    /// Readers with different labels share what a shard has cached about a container.
    CacheIgnoresLabels = "cache-ignores-labels",
    /// A shard reads the other side of a join with the rights of its node.
    JoinIgnoresLabels = "join-ignores-labels",
    /// A writer replaces a document whose label it lacks.
    WriteIgnoresLabel = "write-ignores-label",
    /// A standby advances its safe time although a shard has not reached it.
    SafeTimeAheadOfShard = "safe-time-ahead-of-shard",
    /// A primary exports up to a timestamp below which a locked transaction can still commit.
    ExportPastLocks = "export-past-locks",
    /// A promotion or a failback keeps the versions that the other cluster lacks.
    RevertKeepsVersions = "revert-keeps-versions",
    /// A version that a revert uncovers stays retired in its indexes.
    RevertLeavesPostingsRetired = "revert-leaves-postings-retired",
    /// A switchover leaves the outcomes of writes behind.
    SwitchoverWithoutSessions = "switchover-without-sessions",
    /// A repeated write is applied again.
    NoSessions = "no-sessions",
    /// Snapshots leave out sessions, so a repeated write is applied again.
    SnapshotWithoutSessions = "snapshot-without-sessions",
    /// The result of applying the log depends on how entries were batched.
    ApplyByBatch = "apply-by-batch",
    /// A new leader of the oracle begins at its own clock, and not above the timestamps of earlier leaders.
    ClockBelowBound = "clock-below-bound",
    /// A reader does not wait for writes that may still commit below its timestamp.
    ReadPastWrites = "read-past-writes",
    /// A reader ignores locks without looking at the transaction record.
    ReadPastLocks = "read-past-locks",
    /// A transaction commits at a timestamp although a reader has pushed it above that.
    IgnorePush = "ignore-push",
    /// A prepare does not check for versions that are newer than the transaction's start.
    PrepareOverNewer = "prepare-over-newer",
    /// A serializable transaction commits without checking that what it has read is unchanged.
    CommitWithoutRefresh = "commit-without-refresh",
    /// A follower serves a snapshot before it has applied the leader's read index.
    LocalReadBeforeIndex = "local-read-before-index",
    /// A follower serves a snapshot although the document is locked.
    LocalReadPastLock = "local-read-past-lock",
    /// A serializable commit misses a document that has stopped matching its query.
    SelectionIgnoresOld = "selection-ignores-old",
    /// A serializable commit takes a purged document for one that did not exist.
    SelectionIgnoresPurge = "selection-ignores-purge",
    /// An open snapshot silently loses a purged document.
    SnapshotIgnoresPurge = "snapshot-ignores-purge",
    /// A container cannot read its own versions from before it got its name.
    VersionsByName = "versions-by-name",
    /// A serializable commit misses a document that has begun to match its query.
    SelectionIgnoresNew = "selection-ignores-new",
    /// A serializable commit misses a prepared change of a document that matches its query.
    SelectionIgnoresLocks = "selection-ignores-locks",
    /// A writer ignores the lock of a transaction that is still alive.
    TakeLiveLock = "take-live-lock",
    /// An aborted transaction record can still become committed.
    CommitAfterAbort = "commit-after-abort",
    /// A transaction is repeated after its answer was lost, although it may have committed.
    BlindRetry = "blind-retry",
    /// Shards forget finished transactions at once.
    ForgetAtOnce = "forget-at-once",
    /// A transaction that no shard knows is reported as aborted, although it may still commit.
    AbsentIsAborted = "absent-is-aborted",
    /// Removing an old version removes index entries that newer versions need.
    UnpostShared = "unpost-shared",
    /// A write of a node that has not heard of a new index yet is not in that index.
    ForgetUnknownIndex = "forget-unknown-index",
    /// After the decision, locks are resolved only on the anchor, and only by the coordinator.
    ForgetLocks = "forget-locks",
    /// The locks in memory do not follow the writes of the shard.
    ResidentMissesLocks = "resident-misses-locks",
    /// The metadata in memory, such as the safe point and the seal, does not follow the writes of the shard.
    ResidentMissesMetadata = "resident-misses-metadata",
    /// The sessions in memory do not follow the writes of the shard.
    ResidentMissesSessions = "resident-misses-sessions",
    /// A serializable commit validates a query for several shard keys only on the shard of the first.
    ValidateFirstKey = "validate-first-key",
    /// A lookup by a global index asks only the shard of the first document that has the value.
    LookupFirstEntry = "lookup-first-entry",
    /// Two documents of one commit can take the same unique value.
    UniqueIgnoresOwnCommit = "unique-ignores-own-commit",
    /// A document whose shard key changes takes the entry of a unique value from another document that has the same value.
    UniqueMoveTakesEntry = "unique-move-takes-entry",
    /// The build of a value directory begins before all shards reject the puts of nodes that do not know it.
    DirectoryWithoutFence = "directory-without-fence",
    /// A shard lists a value directory for a node that has not heard that its index is dropped.
    LookupPastDrop = "lookup-past-drop",
    /// A node whose disk was lost is admitted under its name, as if it still had its replicas.
    AdmitOtherDisk = "admit-other-disk",
    /// The old replica of a move leaves the map before its group has agreed to do without it.
    EndMoveUnconfirmed = "end-move-unconfirmed",
    /// A node accepts a map from a controller that is behind.
    AcceptOlderMap = "accept-older-map",
    /// A node uses a map that it could not store.
    UseUnstoredMap = "use-unstored-map",
    /// A node that cannot fetch the newest map reports the containers that it has not heard of as missing.
    MissingWithoutMap = "missing-without-map",
    /// A vote of the control group is taken before another node has one.
    VoteGoesFirst = "vote-goes-first",
    /// A cached query result is updated from the stored versions, although their tombstones may have been collected.
    CacheOutlivesTombstones = "cache-outlives-tombstones",
    /// A restarted voter forgets its lease promise.
    VoteAfterRestart = "vote-after-restart",
    /// A leader keeps its lease while it transfers leadership.
    ReadAfterTransfer = "read-after-transfer",
    /// The answer to an append renews the lease, from the time at which it arrives.
    LeaseFromAnyAnswer = "lease-from-any-answer",
    /// A lease lasts as long as a promise, although clocks run at different rates.
    LeaseWithoutMargin = "lease-without-margin",
    /// Leases are measured with a clock that stands still while the process is paused.
    LeaseOnRuntimeClock = "lease-on-runtime-clock",
    /// A voter gives a promise while its vote for another candidate waits for the disk.
    PromiseWhileVoting = "promise-while-voting",
    /// An answer without a promise renews the lease.
    LeaseFromOldAnswer = "lease-from-old-answer",
    /// A voter renews its promises for a repeated heartbeat, although it has since voted for another leader.
    RenewAfterVote = "renew-after-vote",
    /// A transaction is reported as unknown while the entry that commits it is in flight.
    StatusPastWrites = "status-past-writes",
    /// A replica whose write-ahead log was lost takes part in elections as if it had everything that it acknowledged.
    VoteAfterLogLoss = "vote-after-log-loss",
    /// A leader readmits a replica that lost its log without confirming that it still leads.
    ReadmitWithoutBarrier = "readmit-without-barrier",
    /// Leadership is transferred to a replica that has received the log, but has not applied it.
    TransferBeforeApplied = "transfer-before-applied",
    /// A learner becomes a voter when it has received the log, but has not applied it.
    PromoteBeforeApplied = "promote-before-applied",
    /// A strong get ignores a write to its document that has a timestamp, but is not applied yet.
    GetPastWrites = "get-past-writes",
    /// A strong get ignores a pending transaction, which may already have its commit timestamp.
    GetPastDecision = "get-past-decision",
    /// A shard serves reads after it was sealed for a split.
    ReadAfterSeal = "read-after-seal",
    /// A sealed shard applies the writes that follow the seal in its log.
    WriteAfterSeal = "write-after-seal",
    /// The epoch that cancels a split does not keep the parent from being sealed.
    CancelWithoutFence = "cancel-without-fence",
    /// A sealed shard confirms that the reads of a serializable transaction are unchanged.
    RefreshAfterSeal = "refresh-after-seal",
    /// A shard is sealed although transactions hold locks on it.
    SealOverLocks = "seal-over-locks",
    /// A sealed shard keeps announcing resolved timestamps.
    AnnounceAfterSeal = "announce-after-seal",
    /// A child of a split announces resolved timestamps before it has all versions.
    AnnounceBeforeOpen = "announce-before-open",
    /// Garbage collection continues while a shard is copied to its children.
    CollectWhileCopying = "collect-while-copying",
    /// A split places documents by the current name of a renamed container.
    SplitByCurrentName = "split-by-current-name",
    /// A split leaves a document in the child of its former shard key.
    SplitWithoutTombstone = "split-without-tombstone",
    /// Garbage collection overlooks blocks that two versions share across a tombstone.
    CollectAcrossTombstone = "collect-across-tombstone",
    /// After a split, a whole batch is sent to the child that has its first document.
    BatchFollowsFirstDocument = "batch-follows-first-document",
    /// A split leaves out sessions, so a repeated write is applied again.
    SplitWithoutSessions = "split-without-sessions",
    /// A child of a split accepts imports from a former leader of its parent.
    ImportFromOldTerm = "import-from-old-term",
    /// A child of a split accepts imports after it has been opened.
    ImportAfterOpen = "import-after-open",
    /// Recovery keeps asking a participant that has been split, instead of its children.
    ResolveRetiredParticipant = "resolve-retired-participant",
    /// A change feed reads above the resolved timestamp, and so passes transactions that are still locked.
    FeedPastLocks = "feed-past-locks",
    /// A change feed resumes inside a commit whose tombstones may have been collected.
    FeedAtSafePoint = "feed-at-safe-point",
    /// A change feed continues beyond the end of a shard's full page.
    FeedPastFullPage = "feed-past-full-page",
    /// A cursor has only a timestamp, and skips the rest of its commit.
    FeedCursorWithoutName = "feed-cursor-without-name",
    /// A change feed omits binary documents.
    FeedHidesBinary = "feed-hides-binary",
    /// A change feed reports the tombstone that a new shard key leaves on the former shard.
    FeedShowsKeyMove = "feed-shows-key-move",
    /// A cursor stays valid after commits were lost.
    FeedSurvivesDataLoss = "feed-survives-data-loss",
    /// New history claims to include versions that were collected before it was set.
    FloorBelowSafePoint = "floor-below-safe-point",
    /// A shard accepts the history setting of an outdated cluster map.
    FloorFromMap = "floor-from-map",
    /// The name directory of a container keeps no history.
    FloorWithoutDirectory = "floor-without-directory",
    /// Expiry deletes a document that was updated after it had been found.
    ExpireWithoutVersion = "expire-without-version",
    /// Ages are differences of timestamps, although a wrong clock can make those jump.
    ExpireByOracleClock = "expire-by-oracle-clock",
    /// Expiry does not return to a container whose documents had not expired yet.
    ExpireSkipsIdle = "expire-skips-idle",
    /// A write whose connection broke is reported as never sent.
    LostIsUnreachable = "lost-is-unreachable",
    /// Accepting a loss of data leaves the timestamp oracle without its majority.
    LossWithoutOracle = "loss-without-oracle",
    /// Name directories are not repaired after a loss of data.
    LossWithoutRepair = "loss-without-repair",
    /// A forwarded commit whose response is lost is reported as aborted, without asking the shards.
    ForwardedCommitUnsettled = "forwarded-commit-unsettled",
    /// A forwarded update that may have run is reported as safe to repeat.
    ForwardedUpdateIsRepeatable = "forwarded-update-is-repeatable",
    /// A scrub pass does not compare the replicas of a shard.
    ScrubWithoutComparison = "scrub-without-comparison",
    /// The scrub discards damaged replicas although no majority is known to be intact.
    RepairWithoutPeers = "repair-without-peers",
    /// A change of voters is not flushed, so a replica that loses its log returns to the earlier ones.
    VotersOnlyInLog = "voters-only-in-log",
    /// The child of a split is not flushed when it opens, although its parent is deleted next.
    ChildOnlyInLog = "child-only-in-log",
    /// A leader keeps its groups for as long as its heartbeats are answered.
    LeadByHeartbeats = "lead-by-heartbeats",
    /// Only synced writes of the log are timed, so a disk that hangs in another one goes unnoticed.
    TimeOnlySyncs = "time-only-syncs",
    /// A node behind a broken link takes its groups back.
    FailBackBehindBrokenLink = "fail-back-behind-broken-link",
    /// A chained commit is applied although the proposal on which it builds has failed.
    ChainSkipsDependency = "chain-skips-dependency",
    /// A chained commit is acknowledged as soon as it is proposed.
    ChainAnswersEarly = "chain-answers-early",
    /// An update reports an error that it has computed from an undecided proposal.
    ChainReportsEarlyError = "chain-reports-early-error",
    /// A replay commits although its client has received another answer.
    ReplayIgnoresAnswer = "replay-ignores-answer",
}

impl Bug {
    /// `None` when no bug has this name.
    #[must_use]
    pub fn parse(name: &str) -> Option<Self> {
        Self::ALL.iter().copied().find(|bug| bug.name() == name)
    }
}

thread_local! {
    static PLANTED: std::cell::Cell<Option<Bug>> = const { std::cell::Cell::new(None) };
}

/// Plants a bug on this thread, instead of the one before. `None` plants none.
///
/// # Panics
///
/// If a bug is planted in a build without debug assertions, which does not contain it.
pub fn plant(bug: Option<Bug>) {
    PLANTED.set(bug);
    assert!(bug.is_none_or(on), "this build has no planted bugs; build without --release");
}

/// True when the bug is planted on this thread.
#[must_use]
#[inline]
pub fn on(bug: Bug) -> bool {
    cfg!(debug_assertions) && PLANTED.get() == Some(bug)
}

/// Returns a function that plants the bug of this thread on the thread that calls it.
pub fn inherit() -> impl Fn() + Send + Sync {
    let bug = PLANTED.get();
    move || plant(bug)
}
