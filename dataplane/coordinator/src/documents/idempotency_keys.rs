//! What puts and deletes with an [`IdempotencyKey`] need beyond their session stamp.
//!
//! **Reuse.** A shard compares a write with the one that it has stored under the same stamp. Where the content chooses the
//! shard, two different writes may never meet. Their fingerprint is therefore first recorded on a shard that depends only on the key.
//!
//! **Conflicts.** A write that was given up keeps that answer, so that no delayed attempt is applied. A later retry continues
//! with the next sequence number of the session. Every retry follows the same chain of numbers, and passes only those that can
//! never be applied, so the key still takes effect at most once.

use crate::coordinator::Coordinator;
use crate::documents::request::DocumentRef;
use phoenixmldb_protocol::error::CoordinatorError;
use phoenixmldb_protocol::limits::CONFLICT_REPLAYED_MS;
use phoenixmldb_shard::{Outcome, Refusal, SessionStamp, ShardCommand};
use phoenixmldb_types::idempotency::IdempotencyKey;
use phoenixmldb_types::shard_map::session_hash;
use phoenixmldb_types::{SessionId, Timestamp, boxed};
use tokio::time::Instant;

impl Coordinator {
    /// Records the fingerprint of a put under its key, unless the shard of `document` is certain to notice a reuse.
    ///
    /// Error: [`CoordinatorError::WriteIdReused`].
    pub(crate) async fn claim_key(
        &self,
        document: DocumentRef<'_>,
        stamp: Option<SessionStamp>,
        deadline: Instant,
    ) -> Result<(), CoordinatorError> {
        let is_needed = self.idempotency_key().is_some_and(|key| key.is_bulk_load || document.container.is_keyed());
        let Some(stamp) = stamp.filter(|stamp| is_needed && stamp.fingerprint.is_some()) else { return Ok(()) };
        // A session of its own, because the write may store its answer on the same shard.
        let session = SessionStamp { session: SessionId(!stamp.session.0), ..stamp };
        let hash = session_hash(session.session, session.sequence);
        let claim = ShardCommand::GiveUp {
            container: document.container.id,
            name: document.name.clone(),
            at: Timestamp::ZERO,
            session,
            outcome: Outcome::Done,
        };
        match Box::pin(self.send_to_hash(hash, &claim, deadline)).await? {
            Outcome::Refused(Refusal::Reused) => Err(CoordinatorError::WriteIdReused),
            _ => Ok(()),
        }
    }

    /// The stamp with which to attempt a write whose answer is stored on the shard of `hash`.
    pub(crate) async fn current_stamp(
        &self,
        stamp: Option<SessionStamp>,
        hash: u64,
        deadline: Instant,
    ) -> Result<Option<SessionStamp>, CoordinatorError> {
        match (stamp, self.idempotency_key()) {
            (Some(stamp), Some(key)) => self.skip_expired_conflicts(stamp, key, hash, deadline).await.map(Some),
            _ => Ok(stamp),
        }
    }

    #[boxed]
    async fn skip_expired_conflicts(
        &self,
        mut stamp: SessionStamp,
        key: IdempotencyKey,
        hash: u64,
        deadline: Instant,
    ) -> Result<SessionStamp, CoordinatorError> {
        while let Outcome::Refused(Refusal::GivenUp { at: Some(given_up), .. }) =
            self.stored_answer(hash, stamp, deadline).await?
        {
            let now = self.now(deadline.saturating_duration_since(Instant::now())).await?;
            // Measured at the arrival of the request: one that was under way during the conflict must share its answer.
            let age = Instant::from_std(key.arrived).elapsed();
            if u128::from(now.ms_since(given_up)) < u128::from(CONFLICT_REPLAYED_MS) + age.as_millis() {
                break;
            }
            stamp.sequence += 1;
        }
        Ok(stamp)
    }
}
