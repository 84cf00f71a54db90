//! Which release understands each control command. A replica stops at a command that it cannot decode.

use crate::AccessChange;
use crate::command::Command;
use phoenixmldb_access::Permission;
use phoenixmldb_types::{DirectoryState, Feature, IndexChange, IndexDefinition, IndexScope, IndexType};

enum Introduced {
    With(Feature),
    /// Needs no gate. The number is kept because applying the command records it, and all replicas must agree.
    In(u32),
}

fn of_definition(definition: &IndexDefinition) -> u32 {
    match definition.value_type() {
        IndexType::Any if definition.paths().iter().all(|path| path.only_name().is_some()) => 5,
        IndexType::Text { .. } => 7,
        _ => 6,
    }
}

/// A wildcard includes the permission too, but an earlier release can read it.
fn names_replicate(grant: &str) -> bool {
    let permissions = grant.split(':').next().unwrap_or_default();
    permissions.split(',').any(|name| Permission::from_name(name.trim()) == Some(Permission::Replicate))
}

impl Command {
    /// What every controller must understand before the command is proposed.
    #[must_use]
    pub fn feature(&self) -> Option<Feature> {
        match self.introduced() {
            Introduced::With(feature) => Some(feature),
            Introduced::In(_) => None,
        }
    }

    /// The generation that applying the command records in [`ClusterState::generation`](crate::ClusterState::generation).
    pub(crate) fn generation(&self) -> u32 {
        match self.introduced() {
            Introduced::With(feature) => feature.generation(),
            Introduced::In(generation) => generation,
        }
    }

    /// The command that raises the cluster generation, in an encoding that every supported release applies.
    #[must_use]
    pub const fn raise_generation(generation: u32, now_ms: u64) -> Self {
        Self::CompleteIndexes { all: Vec::new(), known_by_all: generation, now_ms }
    }

    fn introduced(&self) -> Introduced {
        use Introduced::{In, With};
        match self {
            Self::DeleteContainer { at: Some(_), .. }
            | Self::RenameContainer { at: Some(_), .. }
            | Self::UpdateContainer { at: Some(_), .. }
            | Self::UndeleteContainer { .. }
            | Self::PurgeContainers { .. } => In(13),
            Self::AddLabels { .. } => With(Feature::Labels),
            Self::ChangeSite { .. } => With(Feature::Standby),
            Self::ChangeAccess { change: AccessChange::SetRole { grants, .. }, .. }
                if grants.iter().any(|grant| names_replicate(grant)) =>
            {
                With(Feature::Standby)
            }
            Self::ChangeAccess { change: AccessChange::Provider { .. }, .. } => With(Feature::Providers),
            Self::CreateContainer { shard_key_path: Some(path), .. } if path.has_wildcards() => {
                With(Feature::WildcardSteps)
            }
            Self::ChangeIndexes { change: IndexChange::Create { definition, .. }, .. }
                if definition.dimensions().is_some() =>
            {
                With(Feature::Vectors)
            }
            Self::ChangeIndexes { change: IndexChange::Create { definition, .. }, .. }
                if definition.has_wildcards() =>
            {
                With(Feature::WildcardSteps)
            }
            Self::CreateContainer { placement, .. } if !placement.is_default() => In(14),
            Self::BeginSplit { cuts, .. } if !cuts.is_empty() => In(14),
            Self::ChangeIndexes { change: IndexChange::Create { definition, .. }, .. }
                if definition.has_comparison_options() =>
            {
                With(Feature::ExactConstraints)
            }
            Self::ChangeIndexes { change: IndexChange::Create { definition, .. }, .. }
                if definition.scope() != IndexScope::Local =>
            {
                In(14)
            }
            Self::ChangeIndexes { change: IndexChange::Advance(step), .. }
                if !step.parts.is_empty() || step.next == Some(DirectoryState::Canceled) =>
            {
                With(Feature::DirectoryBuilds)
            }
            Self::ChangeIndexes { change: IndexChange::Advance(_), .. } => In(14),
            Self::CancelSplit { shard: Some(_), .. } => In(14),
            Self::GiveUpSplit { .. } => In(13),
            Self::RecordLoss { .. } | Self::RecordRepair { .. } => In(13),
            Self::BeginRestore { restore, .. } | Self::EndRestore { restore, .. } if restore.is_atomic => In(12),
            Self::UpdateContainer { .. } => In(12),
            Self::SetRules { .. } => In(12),
            Self::RequestSplit { .. } | Self::BeginSplit { .. } | Self::CancelSplit { .. } | Self::EndSplit { .. } => {
                In(12)
            }
            Self::Form { .. }
            | Self::Register { .. }
            | Self::Place { .. }
            | Self::CreateContainer { .. }
            | Self::DeleteContainer { .. }
            | Self::NodeStateChanged { .. }
            | Self::LeadersChanged { .. }
            | Self::SetSettings { .. }
            | Self::Record { .. }
            | Self::Announce { .. }
            | Self::ShardsChecked { .. }
            | Self::Arrange { .. }
            | Self::BeginMoves { .. }
            | Self::EndMove { .. }
            | Self::SetDraining { .. }
            | Self::Forget { .. } => In(0),
            Self::SetBalancing { .. } | Self::PinLeaders { .. } => In(1),
            Self::SetControllers { .. } | Self::Drain { .. } | Self::ReplaceDisk { .. } => In(2),
            Self::SetMaintenance { .. } | Self::RecordBackup { .. } => In(3),
            // Release 0.5.0 was the last to propose it.
            Self::AcceptDataLoss { .. } => In(4),
            Self::ChangeIndexes { change: IndexChange::Create { definition, .. }, .. } if definition.is_compound() => {
                In(14)
            }
            Self::ChangeIndexes { change: IndexChange::Create { definition, .. }, .. } => In(of_definition(definition)),
            Self::ChangeIndexes { change: IndexChange::Observe { .. } | IndexChange::Age, .. } => In(11),
            Self::ChangeIndexes { .. } => In(5),
            Self::CompleteIndexes { known_by_all, .. } => In(5.max(*known_by_all)),
            Self::TrustAuthorities { .. } | Self::SetSecurityLevel { .. } => In(8),
            Self::SetChain { .. } | Self::ChangeAccess { change: AccessChange::Import { .. }, .. } => In(10),
            Self::SecureNodes { .. } | Self::ChangeAccess { change: AccessChange::Hosts(_), .. } => {
                With(Feature::SecureDefaults)
            }
            Self::ChangeAccess { .. } => In(9),
            Self::BeginRestore { .. } | Self::EndRestore { .. } => In(11),
            Self::RenameContainer { .. } | Self::ReleaseNames { .. } => In(11),
        }
    }
}
