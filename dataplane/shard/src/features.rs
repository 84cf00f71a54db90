//! Which shard commands a replica of an earlier release cannot apply. It would stop at such a log entry.

use crate::change::Change;
use crate::command::ShardCommand;
use crate::outcome::{Outcome, Refusal};
use crate::txn::{Intent, TxnCommand};
use phoenixmldb_types::{DocumentName, Feature};

fn of_change(name: &DocumentName, change: &Change) -> [Option<Feature>; 3] {
    let is_validated = matches!(change, Change::Put(document) if document.schema_revision > 0);
    [
        name.feature(),
        is_validated.then_some(Feature::ContainerRules),
        matches!(change, Change::Expire).then_some(Feature::ExpiryMarks),
    ]
}

fn of_intents(intents: &[Intent]) -> impl Iterator<Item = Option<Feature>> {
    intents.iter().flat_map(|intent| of_change(&intent.name, &intent.change))
}

fn newest(features: impl Iterator<Item = Option<Feature>>) -> Option<Feature> {
    features.flatten().max_by_key(|feature| feature.generation())
}

impl ShardCommand {
    /// The newest feature that this command uses; `None` if every supported release can apply it. Every new command and
    /// step has to be listed here.
    #[must_use]
    #[deny(clippy::wildcard_enum_match_arm)]
    pub fn feature(&self) -> Option<Feature> {
        match self {
            Self::Write { ops, .. } => newest(ops.iter().flat_map(|op| of_change(&op.name, &op.change))),
            Self::GiveUp { outcome: Outcome::Refused(Refusal::GivenUp { at: Some(_), .. }), .. } => {
                Some(Feature::DatedConflicts)
            }
            Self::GiveUp { name, .. } => name.feature(),
            Self::Delegate(..) => Some(Feature::DelegatedWriteIds),
            Self::Transaction(step) => match step {
                TxnCommand::Prepare { intents, .. } => newest(of_intents(intents)),
                TxnCommand::CommitOnePhase { intents, reads, .. } => {
                    let names_read = reads.documents.iter().map(|(_, name)| name.feature());
                    newest(of_intents(intents).chain(names_read))
                }
                TxnCommand::DecideOnce { commit, .. } if commit.has_result() => Some(Feature::StoredResults),
                TxnCommand::CommitLast { receipt: Some(_), .. } => Some(Feature::DelegatedWriteIds),
                TxnCommand::Decide { .. }
                | TxnCommand::DecideOnce { .. }
                | TxnCommand::CommitLast { .. }
                | TxnCommand::Finish { .. }
                | TxnCommand::Abort { .. }
                | TxnCommand::Push { .. }
                | TxnCommand::Resolve { .. }
                | TxnCommand::Forget { .. } => None,
            },
            Self::AdvanceResolved { .. }
            | Self::Recall(_)
            | Self::Upload(_)
            | Self::Configure { .. }
            | Self::RetainContainers { .. }
            | Self::ForgetSessions { .. } => None,
            Self::IndexDocuments(page) if !page.additions.is_empty() => Some(Feature::CoveringIndexes),
            Self::UpdateSegments(_) => Some(Feature::TextSegments),
            Self::Columns(_) => Some(Feature::Columns),
            Self::Reservation(_) => Some(Feature::Reservations),
            Self::StartTallies => Some(Feature::StoredTallies),
            Self::SetContainers(_) | Self::Purge(_) => Some(Feature::Undeletion),
            Self::Erasure(_) => Some(Feature::Erasure),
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
        assert_eq!(reading("order 1.xml").feature(), None);
        assert_eq!(reading("order:1.xml").feature(), Some(Feature::ColonAndPercentNames));
    }
}
