//! Which shard commands a replica of the previous release cannot apply. It would stop at such a log entry.

use crate::change::Precondition;
use crate::command::ShardCommand;
use crate::txn::TxnCommand;
use crate::txn::reservation::ReservationCommand;
use phoenixmldb_types::Feature;

impl ShardCommand {
    /// The newest feature that this command uses; `None` if every supported release can apply it. Every new command and
    /// step has to be listed here.
    #[must_use]
    #[deny(clippy::wildcard_enum_match_arm)]
    pub fn feature(&self) -> Option<Feature> {
        match self {
            Self::Standby(..) => Some(Feature::Standby),
            Self::OpenHistory { .. } => Some(Feature::WholeBackups),
            Self::Write { ops, .. } if ops.iter().any(|op| matches!(op.precondition, Precondition::Restored(_))) => {
                Some(Feature::WholeBackups)
            }
            Self::RemoveDirectory { .. } => Some(Feature::DirectoryBuilds),
            Self::Write { ops, .. } if ops.iter().any(|op| matches!(op.precondition, Precondition::Unwritten(_))) => {
                Some(Feature::DirectoryBuilds)
            }
            Self::Reservation(
                ReservationCommand::Hold(..) | ReservationCommand::Confirm { .. } | ReservationCommand::Cancel(_),
            ) => Some(Feature::HeldCommits),
            Self::Transaction(step) | Self::Reservation(ReservationCommand::Step(_, step)) if step.is_chained() => {
                Some(Feature::ChainedCommits)
            }
            Self::Reservation(ReservationCommand::Turn { .. }) => Some(Feature::ChainedCommits),
            Self::Reservation(ReservationCommand::Reserve { shared, .. }) if !shared.is_empty() => {
                Some(Feature::ChainedCommits)
            }
            Self::Transaction(
                TxnCommand::Prepare { .. }
                | TxnCommand::CommitOnePhase { .. }
                | TxnCommand::Decide { .. }
                | TxnCommand::DecideOnce { .. }
                | TxnCommand::CommitLast { .. }
                | TxnCommand::Finish { .. }
                | TxnCommand::Abort { .. }
                | TxnCommand::Push { .. }
                | TxnCommand::Resolve { .. }
                | TxnCommand::Forget { .. },
            )
            | Self::Write { .. }
            | Self::GiveUp { .. }
            | Self::Delegate(..)
            | Self::AdvanceResolved { .. }
            | Self::Recall(_)
            | Self::Upload(_)
            | Self::Configure { .. }
            | Self::RetainContainers { .. }
            | Self::ForgetSessions { .. }
            | Self::UpdateSegments(_)
            | Self::Columns(_)
            | Self::Reservation(
                ReservationCommand::Reserve { .. } | ReservationCommand::Release(_) | ReservationCommand::Step(..),
            )
            | Self::StartTallies
            | Self::SetContainers(_)
            | Self::Purge(_)
            | Self::Erasure(_)
            | Self::Compare
            | Self::Split(_)
            | Self::FenceSchemas { .. }
            | Self::SetRetention(_)
            | Self::CollectGarbage { .. }
            | Self::DefineIndexes(_)
            | Self::IndexDocuments(_) => None,
        }
    }
}
