//! Sessions make writes idempotent: a write that a client repeats is applied once, and the repetition gets the first
//! answer.
//!
//! A client that lost the answer to a write cannot know whether the write was applied, so it sends the write again. To
//! make that safe, a client opens a session and numbers its writes. A shard stores the outcome of each write under
//! (session, number), in the same batch as the change itself:
//!
//! ```text
//!  write 7 ─► no outcome under 7: apply it, store its outcome ─► the answer is lost
//!  write 7 ─► an outcome under 7: answer with it, change nothing
//! ```
//!
//! The outcomes are a part of the replicated state. So this also works when another leader gets the repetition, and on
//! a replica that was made from a snapshot.
//!
//! An outcome is stored with the fingerprint of its write. A different write with the same number is refused with
//! [`Refusal::Reused`], instead of being acknowledged and dropped.
//!
//! Outcomes do not stay for ever:
//!
//! - With each write the client says up to which number it has all answers. Their outcomes are forgotten, and a write
//!   with such a number is refused ([`Refusal::Forgotten`]): it must be a late copy.
//! - A session that nobody has used for `limits::SESSION_LIFETIME_MS` is forgotten as a whole. After that, a repetition
//!   would look like a new write. Therefore nodes refuse a repetition from a client once its first attempt is older
//!   than `limits::REPEATED_AFTER_MS_MAX`, which is shorter.
//! - The session of a bulk update records its progress, and is kept `limits::BULK_UPDATE_LIFETIME_MS` longer.
//!
//! Number 0 is no write. Under it the shard stores the session's own record.

use crate::change::SessionStamp;
use crate::limits::{BULK_UPDATE_LIFETIME_MS, SEARCHED_OUTCOMES_MAX, SESSION_OUTCOMES_MAX};
use crate::outcome::Delegation;
use crate::outcome::{Outcome, Refusal};
use crate::stored_result::may_quote;
use phoenixmldb_store::codec::{Reader, Writer};
use phoenixmldb_store::keyspace::{self, FORMAT};
use phoenixmldb_store::kv::Overlay;
use phoenixmldb_store::{Cf, KvError, Snapshot};
use phoenixmldb_types::planted::{self, Bug};
use phoenixmldb_types::{ContainerId, SessionId, ShardId, Timestamp};

/// First byte of a stored outcome that is preceded by a fingerprint. A bare outcome begins with its encoding version,
/// which is never 0.
const FINGERPRINTED: u8 = 0;

fn encode_answer(stamp: &SessionStamp, outcome: &Outcome) -> Vec<u8> {
    match stamp.fingerprint {
        None => outcome.to_bytes(),
        Some(fingerprint) => Writer::new().u8(FINGERPRINTED).u64(fingerprint).raw(&outcome.to_bytes()).finish(),
    }
}

/// The answer that a stored value gives to the write with this stamp.
fn decode_answer(stamp: &SessionStamp, value: &[u8]) -> Result<Outcome, KvError> {
    let mut reader = Reader::new("session outcome", value);
    if reader.u8()? != FINGERPRINTED {
        return Outcome::from_bytes(value);
    }
    if stamp.differs_from(Some(reader.u64()?)) {
        return Ok(Outcome::Refused(Refusal::Reused));
    }
    Outcome::from_bytes(reader.rest())
}

struct SessionRecord {
    /// The outcomes of writes with smaller numbers are forgotten.
    forgotten_below: u64,
    /// Commit timestamp of the last write.
    last_used: Timestamp,
}

fn load(snapshot: &dyn Snapshot, shard: ShardId, session: SessionId) -> Result<Option<SessionRecord>, KvError> {
    let Some(value) = snapshot.get(Cf::Session, &keyspace::session(shard, session, 0))? else { return Ok(None) };
    let mut reader = Reader::new("session", &value);
    reader.version(FORMAT)?;
    Ok(Some(SessionRecord { forgotten_below: reader.u64()?, last_used: Timestamp(reader.u64()?) }))
}

/// The answer to a write that was sent before: its outcome, [`Refusal::Forgotten`] or [`Refusal::Reused`]. `None` when
/// the write is new.
pub fn earlier_answer(
    snapshot: &dyn Snapshot,
    shard: ShardId,
    stamp: &SessionStamp,
) -> Result<Option<Outcome>, KvError> {
    if planted::on(Bug::NoSessions) {
        return Ok(None);
    }
    if stamp.sequence == 0 {
        // No client uses this number. The session's own record is stored under it, and must not be taken for an
        // outcome.
        return Ok(Some(Outcome::Refused(Refusal::Forgotten)));
    }
    if let Some(value) = snapshot.get(Cf::Session, &keyspace::session(shard, stamp.session, stamp.sequence))? {
        return decode_answer(stamp, &value).map(Some);
    }
    let is_forgotten =
        load(snapshot, shard, stamp.session)?.is_some_and(|known| stamp.sequence < known.forgotten_below);
    Ok(is_forgotten.then_some(Outcome::Refused(Refusal::Forgotten)))
}

/// Looks at up to `sessions_max` sessions from `from` on. Returns those that were not used since a timestamp, and the
/// session at which to continue; `None` at the end of the shard.
pub fn unused(
    snapshot: &dyn Snapshot,
    shard: ShardId,
    since: Timestamp,
    from: SessionId,
    sessions_max: usize,
) -> Result<(Vec<SessionId>, Option<SessionId>), KvError> {
    let (mut found, mut next) = (Vec::new(), from);
    for _ in 0..sessions_max {
        // One scan for each session: it stops at the session's first key, so that outcomes are not read.
        let range = keyspace::session(shard, next, 0)..keyspace::shard_range(shard).end;
        let Some(pair) = snapshot.scan(Cf::Session, range).next() else { return Ok((found, None)) };
        let session = keyspace::parse_session(&pair?.0)?;
        let since = match session.is_bulk_update() {
            true => Timestamp::from_ms(since.ms().saturating_sub(BULK_UPDATE_LIFETIME_MS)),
            false => since,
        };
        if is_unused(snapshot, shard, session, since)? {
            found.push(session);
        }
        let Some(following) = session.0.checked_add(1) else { return Ok((found, None)) };
        next = SessionId(following);
    }
    Ok((found, Some(next)))
}

pub(crate) fn is_unused(
    snapshot: &dyn Snapshot,
    shard: ShardId,
    session: SessionId,
    since: Timestamp,
) -> Result<bool, KvError> {
    Ok(load(snapshot, shard, session)?.is_none_or(|known| known.last_used < since))
}

/// Forgets these sessions, except for those that have been used since a timestamp.
pub(crate) fn forget(
    overlay: &mut Overlay<'_>,
    shard: ShardId,
    unused_since: Timestamp,
    sessions: &[SessionId],
) -> Result<(), KvError> {
    for session in sessions {
        if is_unused(overlay, shard, *session, unused_since)? {
            remove_records(overlay, shard, *session, 0, u64::MAX)?;
        }
    }
    Ok(())
}

/// Removes what is stored for a session, from number `from` to the one before `to`.
fn remove_records(
    overlay: &mut Overlay<'_>,
    shard: ShardId,
    session: SessionId,
    from: u64,
    to: u64,
) -> Result<(), KvError> {
    let range = keyspace::session_range(shard, session, from, to);
    let keys: Vec<_> = overlay.scan(Cf::Session, range).map(|pair| Ok(pair?.0)).collect::<Result<_, KvError>>()?;
    for key in keys {
        overlay.delete(Cf::Session, key.to_vec());
    }
    Ok(())
}

/// The fingerprint of a stored value, which may be empty, and its outcome.
fn split_answer(value: &[u8]) -> Result<(&[u8], Outcome), KvError> {
    let bytes = if value.first() == Some(&FINGERPRINTED) { 1 + size_of::<u64>() } else { 0 };
    let (fingerprint, outcome) = value.split_at(bytes.min(value.len()));
    Ok((fingerprint, Outcome::from_bytes(outcome)?))
}

/// Identifies the stored outcome of a write.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct OutcomeKey {
    pub session: SessionId,
    pub sequence: u64,
}

/// Part of the search for stored results that may quote purged data.
pub struct QuotingPage {
    pub found: Vec<OutcomeKey>,
    /// The key at which to continue; `None` at the end of the shard.
    pub next: Option<Vec<u8>>,
}

/// Searches the outcomes from the key `from` on, or from the first.
pub fn quoting(
    snapshot: &dyn Snapshot,
    shard: ShardId,
    from: Option<Vec<u8>>,
    is_purged: impl Fn(ContainerId) -> bool,
) -> Result<QuotingPage, KvError> {
    let all = keyspace::shard_range(shard);
    let mut found = Vec::new();
    for (number, pair) in snapshot.scan(Cf::Session, from.unwrap_or(all.start)..all.end).enumerate() {
        let (key, value) = pair?;
        if number == SEARCHED_OUTCOMES_MAX {
            return Ok(QuotingPage { found, next: Some(key.to_vec()) });
        }
        let session = keyspace::parse_session(&key)?;
        let sequence = key.last_chunk().copied().map_or(0, u64::from_be_bytes);
        // The result of a bulk update is its position.
        if sequence != 0
            && !session.is_bulk_update()
            && matches!(split_answer(&value)?.1, Outcome::Committed(commit) if may_quote(&commit.result, &is_purged))
        {
            found.push(OutcomeKey { session, sequence });
        }
    }
    Ok(QuotingPage { found, next: None })
}

pub(crate) fn drop_result(overlay: &mut Overlay<'_>, shard: ShardId, key: OutcomeKey) -> Result<(), KvError> {
    let key = keyspace::session(shard, key.session, key.sequence);
    let Some(value) = overlay.get(Cf::Session, &key)? else { return Ok(()) };
    if let (fingerprint, Outcome::Committed(mut commit)) = split_answer(&value)? {
        commit.result.clear();
        overlay.put(Cf::Session, key, [fingerprint, &Outcome::Committed(commit).to_bytes()].concat());
    }
    Ok(())
}

/// Stores or renews the delegation of a write id, unless the id has an answer here. The first hash stays.
pub(crate) fn delegate(
    overlay: &mut Overlay<'_>,
    shard: ShardId,
    stamp: &SessionStamp,
    wanted: Delegation,
) -> Result<Outcome, KvError> {
    let hash = match earlier_answer(overlay, shard, stamp)? {
        None => wanted.hash,
        Some(Outcome::Refused(Refusal::Delegated(earlier))) => earlier.hash,
        Some(answer) => return Ok(answer),
    };
    let outcome = Outcome::Refused(Refusal::Delegated(Delegation { hash, ..wanted }));
    // Until an attempt commits, a different request may still use the id.
    store_answer(overlay, shard, &SessionStamp { fingerprint: None, ..*stamp }, wanted.at, &outcome)?;
    Ok(outcome)
}

/// Stores the outcome of a write, and forgets the outcomes that the client has received.
pub fn store_answer(
    overlay: &mut Overlay<'_>,
    shard: ShardId,
    stamp: &SessionStamp,
    at: Timestamp,
    outcome: &Outcome,
) -> Result<(), KvError> {
    let known = load(overlay, shard, stamp.session)?;
    let (known_below, last_used) = known.map_or((1, Timestamp::ZERO), |known| (known.forgotten_below, known.last_used));
    // A client that acknowledges nothing loses its oldest outcomes.
    let bound = stamp.sequence.saturating_sub(SESSION_OUTCOMES_MAX);
    let forgotten_below = known_below.max(stamp.acknowledged_below.min(stamp.sequence)).max(bound);
    if forgotten_below > known_below {
        remove_records(overlay, shard, stamp.session, known_below, forgotten_below)?;
    }
    let record = Writer::new().u8(FORMAT).u64(forgotten_below).u64(last_used.max(at).0).finish();
    overlay.put(Cf::Session, keyspace::session(shard, stamp.session, 0), record);
    overlay.put(Cf::Session, keyspace::session(shard, stamp.session, stamp.sequence), encode_answer(stamp, outcome));
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use phoenixmldb_store::{Kv, MemoryKv};

    #[test]
    fn the_session_of_a_bulk_update_outlives_other_sessions() {
        let shard = ShardId(0);
        let used = Timestamp::from_ms(1_000);
        let sessions = [SessionId(1), SessionId::of_bulk_update(1)];
        let kv = MemoryKv::default();
        let view = kv.snapshot();
        let mut overlay = Overlay::new(&*view);
        for session in sessions {
            store_answer(&mut overlay, shard, &SessionStamp::new(session, 1, 1), used, &Outcome::Done).unwrap();
        }
        let expired = |ms| unused(&overlay, shard, used.plus_ms(ms), SessionId(0), 10).unwrap().0;
        assert_eq!(expired(BULK_UPDATE_LIFETIME_MS), sessions[..1]);
        assert_eq!(expired(BULK_UPDATE_LIFETIME_MS + 1), sessions);
    }
}
