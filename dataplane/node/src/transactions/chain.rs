//! Lets the writers of a document follow each other in the log. See `docs/decisions/chained-commits.md`.
//!
//! ```text
//!  shared latches ─► compare the bases, publish the proposals, join the write queue ─► timestamp ─► the log compares them again
//! ```

use super::contention::{is_new, reserved_by};
use crate::error::failed;
use crate::replicas::proposals::ProposalTable;
use crate::replicas::write_queue::Guards;
use crate::replicas::{Leading, Replicas, serving};
use phoenixmldb_coordinator::crash_point::reach;
use phoenixmldb_protocol::transport::{Proposed, TransportError};
use phoenixmldb_shard::entry::Entry;
use phoenixmldb_shard::txn::reservation::{Claim, DocumentId};
use phoenixmldb_shard::txn::{Basis, TxnCommand, TxnStatus};
use phoenixmldb_shard::{Change, Outcome, Refusal, ShardCommand};
use phoenixmldb_store::label_tallies;
use phoenixmldb_store::mvcc::{self, Record};
use phoenixmldb_store::{EncodedDocument, content, keyspace};
use phoenixmldb_types::planted::{self, Bug};
use phoenixmldb_types::{Metadata, ShardId, Timestamp, TxnId};

impl Replicas {
    /// The newest change of a document that is not decided yet. `None` if there is none, or if the reader has to wait for it.
    pub(crate) fn proposed(&self, shard: ShardId, document: &DocumentId) -> Option<Proposed> {
        let in_flight = self.in_flight(shard);
        let (newest, proposed_metadata) = {
            let table = in_flight.proposals.lock();
            let newest = table.newest(document)?.clone();
            // The reader's labels are checked only against versions. The stored ones are looked at last, because an entry
            // leaves the table after it is applied.
            let sets_label = |change: &Change| matches!(change, Change::Put(content) if content.label.is_some());
            if table.of(document).iter().any(|proposal| sets_label(&proposal.change))
                || label_tallies::current(&*self.kv().latest(), &keyspace::document(shard, document.0, &document.1))
                    .ok()?
                    .is_some_and(|label| !label.is_none())
            {
                return None;
            }
            let metadata = table.of(document).iter().rev().find_map(|proposal| match &*proposal.change {
                Change::Put(content) => content.metadata.clone().map(Some),
                Change::Delete | Change::Expire => Some(None),
            });
            (newest, metadata)
        };
        let content = match &*newest.change {
            Change::Put(content) if content.references.is_some() => return None,
            Change::Put(content) => Some(EncodedDocument {
                metadata: proposed_metadata.or_else(|| self.stored_metadata(shard, document))?,
                postings: Default::default(),
                ..content.clone()
            }),
            Change::Delete | Change::Expire => None,
        };
        Some(Proposed { start_ts: newest.start_ts, content })
    }

    /// The outer `None` means that it cannot be read. A later version may have been applied, but then the reader's basis fails.
    fn stored_metadata(&self, shard: ShardId, (container, name): &DocumentId) -> Option<Option<Metadata>> {
        let guard = self.state_changes(shard).guard();
        let (view, document) = (self.kv().snapshot(), keyspace::document(shard, *container, name));
        guard.check().ok()?;
        let newest = mvcc::record_at(&*view, &document, Timestamp::MAX).ok()?.and_then(Record::into_put);
        newest.map_or(Some(None), |info| content::load_metadata(&*view, &document, &info).ok())
    }

    /// The conflict that the log would probably find.
    fn outdated_basis(
        &self,
        shard: ShardId,
        table: &ProposalTable,
        bases: &[Basis],
    ) -> Result<Option<Refusal>, TransportError> {
        let guard = self.state_changes(shard).guard();
        let view = self.kv().snapshot();
        guard.check()?;
        serving::check(&*view, shard)?;
        for basis in bases {
            let conflict = match table.confirms(basis) {
                Some(is_newest) => (!is_newest).then(|| basis.conflict()),
                None => basis.check(&*view, shard).map_err(|error| failed(&error))?,
            };
            if conflict.is_some() {
                return Ok(conflict);
            }
        }
        Ok(None)
    }

    /// Carries out a last step that has bases. Cancel safe.
    pub(super) async fn commit_chained(
        &self,
        leading: Leading<'_>,
        mut step: TxnCommand,
        claim: Option<Claim>,
    ) -> Result<Outcome, TransportError> {
        let Leading { shard, group, timestamps, .. } = leading;
        let TxnCommand::CommitLast { txn, commit_ts, participants, intents, bases, .. } = &mut step else {
            return Err(failed(&"only the last step of a commit can be chained"));
        };
        // The write queue fills in the timestamp, and checks it.
        *commit_ts = Timestamp::MAX;
        let txn: TxnId = *txn;
        let mut documents = Vec::from_iter(bases.iter().map(|basis| (basis.container, basis.name.clone())));
        documents.sort();
        documents.dedup();
        let written = super::steps::documents(intents);
        let in_flight = self.in_flight(shard);
        let mut admitted = None;
        if participants.len() > 1 {
            in_flight.admit_transaction().await;
        } else {
            admitted = in_flight.reservations.wait_for_container(&written, claim).await;
        }
        let latches = in_flight.share_latches(&documents).await;
        drop(admitted);
        if let Some(refusal) = self.resolve_locks_for_writer(shard, group, &documents, Some(txn), timestamps).await? {
            return Ok(Outcome::Refused(refusal));
        }
        self.check_step(shard, &step)?;
        let command = ShardCommand::Transaction(step);
        let entry = Entry::without_timestamp(&command);
        let ShardCommand::Transaction(TxnCommand::CommitLast { intents, bases, .. }) = command else {
            unreachable!("it was matched above")
        };
        reach("proposing", "commit").await;
        let submitted = {
            let mut table = in_flight.proposals.lock();
            let rival = in_flight.reservations.rival(&written, claim);
            let refusal = match rival {
                Some((document, rival)) => Some(reserved_by(shard, document, rival)),
                None => self.outdated_basis(shard, &table, &bases)?,
            };
            match refusal {
                // A repeated step gets its first answer from the log.
                Some(refusal) if is_new(&*self.kv().snapshot(), shard, txn)? => return Ok(Outcome::Refused(refusal)),
                Some(_) | None => {}
            }
            let ticket = in_flight.register(&[]);
            ticket.set_transaction(txn.start_ts);
            let intents = if refusal.is_none() { intents } else { Vec::new() };
            let link = table.add(in_flight.proposals.clone(), ticket.number(), txn.start_ts, intents);
            let guards = Guards { link: Some(link), latches, ticket: Some(ticket), claim: None };
            // Within the critical section, so that the entry follows those on which it builds.
            self.submit(leading, entry, Some(txn.start_ts), guards)
        };
        claim.into_iter().for_each(|claim| in_flight.reservations.release(claim));
        if planted::on(Bug::ChainAnswersEarly) {
            let commit_ts = self.commit_ts(group, timestamps).await?;
            return Ok(Outcome::Transaction(TxnStatus::Committed { commit_ts }));
        }
        let submitted = submitted.await;
        reach("applied", "commit").await;
        Ok(submitted?.0)
    }
}
