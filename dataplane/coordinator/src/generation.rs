//! The generation gate of the data plane: whether every node understands a [`Feature`].

use crate::coordinator::Coordinator;
use phoenixmldb_protocol::error::CoordinatorError;
use phoenixmldb_shard::ShardCommand;
use phoenixmldb_types::generation::COMPLETE_UPGRADE;
use phoenixmldb_types::{Code, Feature, GENERATION};

impl Coordinator {
    /// Fails unless every node understands the feature.
    pub fn require(&self, feature: Feature) -> Result<(), CoordinatorError> {
        if self.router().map()?.supports(feature) {
            return Ok(());
        }
        Err(CoordinatorError::Control {
            code: Code::Refused,
            message: feature.refusal().to_owned(),
            help: COMPLETE_UPGRADE.to_owned(),
        })
    }

    /// Fails unless every replica can apply the command. Every command passes here before it is sent.
    pub(crate) fn check_generation(&self, command: &ShardCommand) -> Result<(), CoordinatorError> {
        if !matches!(command, ShardCommand::Split(_)) {
            self.check_primary()?;
        }
        if self.router().map()?.generation >= GENERATION {
            return Ok(());
        }
        command.feature().map_or(Ok(()), |feature| self.require(feature))
    }
}
