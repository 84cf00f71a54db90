//! What became of a transaction. Any node can find out, for a client that lost the answer to its commit.
//!
//! ```text
//!  its coordinator knows ─► that answer
//!  otherwise every shard is asked:
//!    committed somewhere ─► committed
//!    a record is pending ─► wait for the record, or abort it once it has expired
//!    nothing anywhere ────► open, if a node holds the transaction open;
//!                           otherwise forbid it on every shard, so that no commit can follow the answer "aborted"
//! ```
//!
//! The start timestamp does not tell which shard has the record, and the one shard that does not answer may be the one
//! with the decision. So "committed" needs the word of one shard; "aborted" needs the record, or the word of all
//! shards.

use crate::coordinator::Coordinator;
use crate::limits::{FAN_OUT_MAX, OUTCOME_POLL_MS};
use crate::shards::splits::follow_splits;
use crate::transactions::active::TransactionState;
use futures::StreamExt;
use phoenixmldb_protocol::calls::ListTransactions;
use phoenixmldb_protocol::error::CoordinatorError;
use phoenixmldb_protocol::transport::{OpenTransaction, Unfinished};
use phoenixmldb_shard::Committed;
use phoenixmldb_shard::limits::OUTCOME_LIFETIME_MS;
use phoenixmldb_shard::txn::{TxnCommand, TxnStatus};
use phoenixmldb_types::limits::LEADER_WAIT_MS;
use phoenixmldb_types::planted::{self, Bug};
use phoenixmldb_types::{NodeName, ShardId, Timestamp, TxnHandle, TxnId, boxed};
use std::time::Duration;
use tokio::time::Instant;

#[derive(Clone, PartialEq, Eq, Debug)]
pub enum TransactionOutcome {
    /// A node holds the transaction open.
    Open(OpenTransaction),
    /// The commit has begun, and is not decided.
    Pending {
        /// From this time on others may abort the transaction.
        deadline: Timestamp,
        /// The shards that take part, as far as they are known.
        shards: Vec<ShardId>,
    },
    Committed {
        commit_ts: Timestamp,
        /// The shards that took part, as far as they are known.
        shards: Vec<ShardId>,
    },
    /// Nothing of the transaction happened, and nothing will.
    Aborted {
        /// Empty if the coordinator of the transaction no longer knows.
        reason: String,
    },
}

/// What all shards together say about a transaction.
enum ShardFindings {
    Committed {
        commit_ts: Timestamp,
        shards: Vec<ShardId>,
    },
    Pending {
        /// The shard with the transaction's record, if there is one already.
        anchor: Option<ShardId>,
        expires: Timestamp,
        shards: Vec<ShardId>,
    },
    Aborted,
    Nothing,
}

impl Coordinator {
    /// What became of a transaction. With `abort_undecided` a transaction that nobody has decided is aborted. If its
    /// commit is under way and has time left, its decision is awaited instead, within `limit`.
    ///
    /// Errors: [`CoordinatorError::TransactionNotFound`] for a transaction that is older than the remembered outcomes.
    /// Without `abort_undecided` also [`CoordinatorError::TransactionAbsent`] for a transaction that no shard and no
    /// node knows.
    #[boxed]
    pub async fn outcome(
        &self,
        handle: TxnHandle,
        abort_undecided: bool,
        limit: Duration,
    ) -> Result<TransactionOutcome, CoordinatorError> {
        if let Some(transaction) = self.transactions().get(handle) {
            // While a call works on the transaction, the transaction is open. Wait for that call only if the end is
            // asked for.
            let guard = match transaction.try_lock() {
                None if abort_undecided => Some(transaction.lock().await),
                guard => guard,
            };
            match guard.as_ref().map(|guard| guard.state()) {
                None | Some(TransactionState::Open(_)) => {
                    return Ok(TransactionOutcome::Open(transaction.describe(self.router().own())));
                }
                Some(TransactionState::Ended(Ok(Committed { commit_ts, shards, .. }))) => {
                    return Ok(TransactionOutcome::Committed { commit_ts: *commit_ts, shards: shards.clone() });
                }
                Some(TransactionState::Ended(Err(CoordinatorError::TransactionUnknown { .. }))) => {}
                Some(TransactionState::Ended(Err(error))) => {
                    return Ok(TransactionOutcome::Aborted { reason: error.to_string() });
                }
            }
        }
        self.check_primary()?;
        if handle.0 < self.router().map()?.site.took_over_at {
            let reason =
                "it began before this cluster became the primary; read a document that it has written".to_owned();
            return Err(CoordinatorError::TransactionUnknown { txn: handle, reason });
        }
        let deadline = Instant::now() + limit;
        let outcome = self.outcome_on_shards(handle, abort_undecided, deadline).await;
        let Err(CoordinatorError::TransactionAbsent { .. }) = outcome else { return outcome };
        // Another node may hold the transaction open.
        let (open, _, silent) = self.all_transactions(limit).await?;
        if let Some(open) = open.into_iter().find(|open| open.handle == handle) {
            return Ok(TransactionOutcome::Open(open));
        }
        // The transaction may have been committed while the nodes were asked.
        match self.outcome_on_shards(handle, abort_undecided, deadline).await {
            Err(CoordinatorError::TransactionAbsent { txn, .. }) => {
                let silent = silent.into_iter().map(|node| node.to_string()).collect();
                Err(CoordinatorError::TransactionAbsent { txn, silent })
            }
            outcome => outcome,
        }
    }

    /// The outcome of a commit of this node whose answer was lost. Aborts the commit if it is undecided.
    pub(crate) async fn outcome_of_lost_commit(
        &self,
        handle: TxnHandle,
        limit: Duration,
    ) -> Result<Committed, CoordinatorError> {
        match self.outcome_on_shards(handle, true, Instant::now() + limit).await? {
            TransactionOutcome::Committed { commit_ts, shards } => {
                Ok(Committed { commit_ts, documents: 0, shards, result: Vec::new() })
            }
            TransactionOutcome::Aborted { .. } => Err(CoordinatorError::TransactionAborted {
                txn: handle,
                reason: "the commit did not reach its shards in time".to_owned(),
            }),
            TransactionOutcome::Open(_) | TransactionOutcome::Pending { .. } => {
                Err(CoordinatorError::TransactionUnknown {
                    txn: handle,
                    reason: "the commit is in progress".to_owned(),
                })
            }
        }
    }

    /// Asks the shards until they agree on an outcome.
    async fn outcome_on_shards(
        &self,
        handle: TxnHandle,
        abort_undecided: bool,
        deadline: Instant,
    ) -> Result<TransactionOutcome, CoordinatorError> {
        loop {
            let findings = follow_splits(|| self.ask_all_shards(handle, deadline)).await?;
            // Shards call a transaction aborted that they have forgotten. This timestamp is newer than their answers,
            // so it shows whether the transaction is that old.
            let left = deadline.saturating_duration_since(Instant::now());
            let now = self.transport().timestamp(left).await;
            let now = now.map_err(|reason| CoordinatorError::ClockUnavailable { reason })?;
            // What a shard still knows of a commit is true, however old the commit is.
            let is_remembered =
                matches!(findings, ShardFindings::Committed { .. }) || now.ms_since(handle.0) <= OUTCOME_LIFETIME_MS;
            if !is_remembered || handle.0 > now {
                return Err(CoordinatorError::TransactionNotFound { txn: handle });
            }
            match findings {
                ShardFindings::Committed { commit_ts, shards } => {
                    return Ok(TransactionOutcome::Committed { commit_ts, shards });
                }
                ShardFindings::Pending { anchor, expires, shards } => {
                    let poll = Duration::from_millis(OUTCOME_POLL_MS);
                    if !abort_undecided || Instant::now() + poll >= deadline {
                        return Ok(TransactionOutcome::Pending { deadline: expires, shards });
                    }
                    match anchor {
                        Some(anchor) if now >= expires => {
                            let abort = TxnCommand::Abort { txn: TxnId { anchor, start_ts: handle.0 }, now };
                            match self.status_step(anchor, abort, deadline).await {
                                Ok(_) | Err(CoordinatorError::ShardSplit { .. }) => continue,
                                Err(error) => return Err(error),
                            }
                        }
                        // Some shards have prepared, but the record never arrived. Once it is forbidden everywhere, it
                        // cannot arrive.
                        None if now >= expires => self.forbid(handle, now, deadline).await?,
                        Some(_) | None => {}
                    }
                    tokio::time::sleep(poll).await;
                }
                ShardFindings::Aborted => return Ok(TransactionOutcome::Aborted { reason: String::new() }),
                ShardFindings::Nothing if planted::on(Bug::AbsentIsAborted) => {
                    return Ok(TransactionOutcome::Aborted { reason: String::new() });
                }
                ShardFindings::Nothing if !abort_undecided => {
                    return Err(CoordinatorError::TransactionAbsent { txn: handle, silent: Vec::new() });
                }
                ShardFindings::Nothing => self.forbid(handle, now, deadline).await?,
            }
        }
    }

    /// Error: a shard is out of reach, and no other shard knows the transaction's participants.
    async fn ask_all_shards(&self, handle: TxnHandle, deadline: Instant) -> Result<ShardFindings, CoordinatorError> {
        let asked = futures::stream::iter(self.router().shards()?).map(|shard| async move {
            let txn = TxnId { anchor: shard, start_ts: handle.0 };
            (shard, self.status_on_shard(shard, txn, deadline).await)
        });
        let mut asked = std::pin::pin!(asked.buffer_unordered(FAN_OUT_MAX));
        let (mut answers, mut failure, mut is_known) = (Vec::new(), None, false);
        loop {
            let next = asked.next();
            let answer = match is_known {
                // The other shards can only add that they took part, which is not worth waiting for a silent shard
                // until the deadline.
                true => tokio::time::timeout(Duration::from_millis(LEADER_WAIT_MS), next).await.unwrap_or(None),
                false => next.await,
            };
            match answer {
                Some((shard, Ok((status, participants)))) => {
                    // Only a record, and a shard that has applied the commit, name participants.
                    is_known |= !participants.is_empty();
                    answers.push((shard, status, participants));
                }
                Some((_, Err(error))) => failure = failure.or(Some(error)),
                None => break,
            }
        }
        match failure.filter(|_| !is_known) {
            Some(error) => Err(error),
            None => Ok(combine_answers(answers)),
        }
    }

    /// Makes sure that a transaction without a record gets none on any shard, and does not commit on a single shard
    /// either.
    async fn forbid(&self, handle: TxnHandle, now: Timestamp, deadline: Instant) -> Result<(), CoordinatorError> {
        let abort = |shard| {
            let txn = TxnId { anchor: shard, start_ts: handle.0 };
            self.status_step(shard, TxnCommand::Abort { txn, now }, deadline)
        };
        self.ask_every_shard(FAN_OUT_MAX, abort).await.map(drop)
    }

    /// The transactions that this node holds open.
    #[must_use]
    pub fn open_transactions(&self) -> Vec<OpenTransaction> {
        self.transactions().open(self.router().own())
    }

    /// The open and the unfinished transactions of all nodes that answer, and the nodes that do not answer.
    #[boxed]
    pub async fn all_transactions(
        &self,
        limit: Duration,
    ) -> Result<(Vec<OpenTransaction>, Vec<Unfinished>, Vec<NodeName>), CoordinatorError> {
        let map = self.router().map()?;
        let transport = self.transport();
        let asked = futures::stream::iter(map.nodes.iter().cloned())
            .map(|node| async move { (node.name.clone(), transport.ask(&node, ListTransactions, limit).await) });
        let answers: Vec<_> = asked.buffer_unordered(FAN_OUT_MAX).collect().await;
        let (mut open, mut unfinished, mut silent) = (Vec::new(), Vec::new(), Vec::new());
        for (node, answer) in answers {
            match answer {
                Ok((open_there, unfinished_there)) => {
                    open.extend(open_there);
                    unfinished.extend(unfinished_there);
                }
                Err(_) => silent.push(node),
            }
        }
        open.sort_by_key(|open: &OpenTransaction| open.handle);
        unfinished.sort_by_key(|unfinished: &Unfinished| (unfinished.txn.start_ts, unfinished.shard));
        silent.sort();
        Ok((open, unfinished, silent))
    }
}

/// Combines the answers of the shards: each shard, its status of the transaction, and the participants that it names.
fn combine_answers(answers: Vec<(ShardId, TxnStatus, Vec<ShardId>)>) -> ShardFindings {
    let mut committed: Option<Timestamp> = None;
    let mut pending: Option<(Option<ShardId>, Timestamp)> = None;
    let (mut shards, mut aborted, all) = (Vec::new(), 0, answers.len());
    let mut record_is_aborted = false;
    for (shard, status, participants) in answers {
        // Of the shards on which the transaction is undecided or aborted, only the one with the record names
        // participants.
        let anchor = (!participants.is_empty()).then_some(shard);
        match status {
            TxnStatus::Committed { commit_ts } => committed = Some(commit_ts),
            TxnStatus::Pending { deadline, .. } if anchor.is_some() || pending.is_none() => {
                pending = Some((anchor, deadline));
            }
            TxnStatus::Aborted => {
                aborted += 1;
                record_is_aborted |= anchor.is_some();
            }
            TxnStatus::Pending { .. } | TxnStatus::Absent => {}
        }
        if matches!(status, TxnStatus::Pending { .. } | TxnStatus::Committed { .. }) {
            shards.push(shard);
        }
        shards.extend(participants);
    }
    shards.sort();
    shards.dedup();
    if let Some(commit_ts) = committed {
        ShardFindings::Committed { commit_ts, shards }
    } else if record_is_aborted || aborted == all {
        ShardFindings::Aborted
    } else if let Some((anchor, expires)) = pending {
        ShardFindings::Pending { anchor, expires, shards }
    } else {
        ShardFindings::Nothing
    }
}
