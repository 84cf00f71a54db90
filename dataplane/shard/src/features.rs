//! Which shard commands a replica of an earlier release cannot apply. It would stop at such a log entry.

use crate::change::{Change, SessionStamp};
use crate::command::ShardCommand;
use crate::outcome::{Outcome, Refusal};
use crate::txn::{Intent, TxnCommand};
use phoenixmldb_types::{DocumentName, Feature};

fn of_name(name: &DocumentName) -> Option<Feature> {
    name.feature()
}

fn of_change(name: &DocumentName, change: &Change) -> [Option<Feature>; 5] {
    let shares_blocks = matches!(change, Change::Put(document) if document.references.is_some());
    let is_binary = matches!(change, Change::Put(document) if document.media_type.is_some());
    let is_validated = matches!(change, Change::Put(document) if document.schema_revision > 0);
    [
        of_name(name),
        shares_blocks.then_some(Feature::BlockStorage),
        is_binary.then_some(Feature::BinaryDocuments),
        is_validated.then_some(Feature::ContainerRules),
        matches!(change, Change::Expire).then_some(Feature::ExpiryMarks),
    ]
}

fn of_intents(intents: &[Intent]) -> impl Iterator<Item = Option<Feature>> {
    intents.iter().flat_map(|intent| of_change(&intent.name, &intent.change))
}

fn of_stamp(stamp: Option<&SessionStamp>) -> Option<Feature> {
    stamp?.fingerprint.map(|_| Feature::WriteFingerprints)
}

fn newest(features: impl Iterator<Item = Option<Feature>>) -> Option<Feature> {
    features.flatten().max_by_key(|feature| feature.generation())
}

impl ShardCommand {
    /// The newest feature that this command uses; `None` if every release can apply it. Every new command and step has
    /// to be listed here.
    #[must_use]
    #[deny(clippy::wildcard_enum_match_arm)]
    pub fn feature(&self) -> Option<Feature> {
        match self {
            Self::Write { ops, session, .. } => {
                newest(ops.iter().flat_map(|op| of_change(&op.name, &op.change)).chain([of_stamp(session.as_ref())]))
            }
            Self::GiveUp { outcome: Outcome::Refused(Refusal::GivenUp { at: Some(_), .. }), .. } => {
                Some(Feature::DatedConflicts)
            }
            Self::GiveUp { name, session, .. } => newest([of_stamp(Some(session)), of_name(name)].into_iter()),
            Self::Recall(_) => Some(Feature::IdempotentCommits),
            Self::Delegate(..) => Some(Feature::DelegatedWriteIds),
            Self::Upload(_) => Some(Feature::BlockStorage),
            Self::Transaction(step) => match step {
                TxnCommand::Prepare { intents, stamp, .. } => {
                    newest(of_intents(intents).chain([of_stamp(stamp.as_ref())]))
                }
                TxnCommand::CommitOnePhase { intents, reads, stamp, .. } => {
                    let names_read = reads.documents.iter().map(|(_, name)| of_name(name));
                    let folders = (!reads.folders.is_empty()).then_some(Feature::Folders);
                    newest(of_intents(intents).chain(names_read).chain([of_stamp(stamp.as_ref()), folders]))
                }
                TxnCommand::DecideOnce { commit, .. } if commit.has_result() => Some(Feature::StoredResults),
                TxnCommand::DecideOnce { .. } => Some(Feature::IdempotentCommits),
                TxnCommand::CommitLast { receipt: Some(_), .. } => Some(Feature::DelegatedWriteIds),
                TxnCommand::CommitLast { .. } | TxnCommand::Finish { .. } => Some(Feature::AnchorLastCommits),
                TxnCommand::Decide { .. }
                | TxnCommand::Abort { .. }
                | TxnCommand::Push { .. }
                | TxnCommand::Resolve { .. }
                | TxnCommand::Forget { .. } => None,
            },
            Self::AdvanceResolved { .. }
            | Self::Configure { .. }
            | Self::RetainContainers { .. }
            | Self::ForgetSessions { .. } => None,
            Self::IndexDocuments(page) if !page.additions.is_empty() => Some(Feature::CoveringIndexes),
            Self::UpdateSegments(_) => Some(Feature::TextSegments),
            Self::Columns(_) => Some(Feature::Columns),
            Self::Reservation(_) => Some(Feature::Reservations),
            Self::StartTallies => Some(Feature::StoredTallies),
            Self::SetContainers(_) | Self::Purge(_) => Some(Feature::Undeletion),
            Self::Compare => Some(Feature::Scrub),
            Self::Split(_) => Some(Feature::ShardSplits),
            Self::FenceSchemas { .. } => Some(Feature::ContainerRules),
            Self::SetRetention(_) => Some(Feature::Retention),
            // A leader derives these from stored documents, and from indexes that the control plane has admitted by
            // the same generation.
            Self::CollectGarbage { .. } | Self::DefineIndexes(_) | Self::IndexDocuments(_) => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::txn::ReadSet;
    use phoenixmldb_types::{ContainerId, Epoch, ShardId, Timestamp, TxnId};

    #[test]
    fn a_binary_document_needs_the_feature() {
        let media_type = phoenixmldb_types::MediaType::parse("image/png").unwrap();
        let change = Change::Put(phoenixmldb_store::EncodedDocument::from_binary(b"", media_type));
        let features = of_change(&DocumentName::parse("a b.png").unwrap(), &change);
        assert_eq!(newest(features.into_iter()), Some(Feature::BinaryDocuments));
    }

    #[test]
    fn a_name_that_a_transaction_only_reads_needs_the_feature() {
        let reading = |name: &str| {
            let documents = vec![(ContainerId(1), DocumentName::parse(name).unwrap())];
            ShardCommand::Transaction(TxnCommand::CommitOnePhase {
                txn: TxnId { anchor: ShardId(0), start_ts: Timestamp(1) },
                epoch: Epoch(1),
                commit_ts: Timestamp(2),
                deadline: Timestamp(3),
                intents: Vec::new(),
                reads: ReadSet { documents, ..ReadSet::default() },
                stamp: None,
            })
        };
        assert_eq!(reading("order-1.xml").feature(), None);
        assert_eq!(reading("order 1.xml").feature(), Some(Feature::ExtendedNames));
        assert_eq!(reading("order:1.xml").feature(), Some(Feature::ColonAndPercentNames));
    }
}
