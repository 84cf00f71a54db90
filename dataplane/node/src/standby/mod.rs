//! Replication to a standby cluster. `phoenixmldb_shard::standby` has the rules for a shard, and `phoenixmldb_types::site` the roles.
//!
//! ```text
//!  the standby's driver:  checkpoint of the primary ─► every shard pulls up to it ─► checkpoint again ─► new safe time
//!                                                          │
//!                         a leader of the standby ─► ExportVersions ─► a leader of the primary ─► page ─► the standby's log
//! ```

mod calls;
pub(crate) mod driver;
mod export;
pub(crate) mod follow;
mod mirror;
mod pull;
pub(crate) mod remote;
mod round;
mod step;

use phoenixmldb_shard::ShardCommand;
use phoenixmldb_shard::standby::StandbyCommand;
use phoenixmldb_types::ClusterMap;

/// The form in which a leader proposes a command that it has derived from this map.
pub(crate) fn in_era(map: &ClusterMap, command: ShardCommand) -> ShardCommand {
    match map.site.standby {
        Some(_) => ShardCommand::Standby(map.site.era, StandbyCommand::Maintain(Box::new(command))),
        None => command,
    }
}
