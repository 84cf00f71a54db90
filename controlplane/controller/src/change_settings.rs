//! Operators change settings of the running cluster.

use crate::controller::Controller;
use phoenixmldb_proto::PublicError;
use phoenixmldb_proto::admin::{ChangeSettingsRequest, ChangeSettingsResponse, ClusterSetting};
use phoenixmldb_state::ClusterState;
use phoenixmldb_state::Command;
use phoenixmldb_state::settings::{Read, SETTINGS, Setting, check, shown};
use phoenixmldb_types::{Code, Settings, boxed};
use std::collections::BTreeSet;

/// The settings with these changes. Error: an unknown key, or a value that breaks a rule.
fn changed(old: &Settings, request: &ChangeSettingsRequest) -> Result<Settings, PublicError> {
    let invalid =
        |message: String| PublicError::new(Code::InvalidArgument, message).help("phoenixmldb-cluster config show");
    let mut found: Vec<(&Setting, &String)> = Vec::new();
    for (key, value) in &request.changes {
        let known = SETTINGS.iter().find(|setting| !setting.key.is_empty() && setting.key.eq_ignore_ascii_case(key));
        found.push((known.ok_or_else(|| invalid(format!("unknown setting {key:?}")))?, value));
    }
    // A preset stands for several values, and each of them may be given as well.
    found.sort_by_key(|(setting, _)| !matches!(setting.read, Read::Preset { .. }));
    let mut new = old.clone();
    for (setting, value) in found {
        setting.set(&mut new, value).map_err(|rule| invalid(format!("{}: {rule}", setting.key)))?;
    }
    check(&new).map_err(|rule| invalid(rule.to_string()))?;
    Ok(new)
}

fn check_leader_zone(state: &ClusterState, zone: &str) -> Result<(), PublicError> {
    let zones = BTreeSet::from_iter(state.staying().map(|node| node.zone.as_str()).filter(|zone| !zone.is_empty()));
    if zones.contains(zone) {
        return Ok(());
    }
    let help = if zones.is_empty() {
        "start the nodes with --zone".to_owned()
    } else {
        format!("choose off, or one of: {}", Vec::from_iter(zones).join(", "))
    };
    Err(PublicError::new(Code::InvalidArgument, format!("sharding.leaderZone: no data node is in zone {zone:?}"))
        .help(help))
}

fn listed(old: &Settings, new: &Settings) -> Vec<ClusterSetting> {
    let row = |((setting, value), (_, before)): ((&Setting, String), (&Setting, String))| ClusterSetting {
        key: setting.key.to_owned(),
        before: if before == value { String::new() } else { before },
        value,
        on_restart: false,
    };
    shown(new).into_iter().zip(shown(old)).map(row).collect()
}

impl Controller {
    /// Changes settings, all of them or none, and returns all settings. Errors: an unknown key, a value that breaks a rule,
    /// or another number of shards.
    #[boxed]
    pub async fn change_settings(
        &self,
        request: &ChangeSettingsRequest,
    ) -> Result<ChangeSettingsResponse, PublicError> {
        let _alone = self.settings_change.lock().await;
        self.confirm_leader().await?;
        let old = self.state.borrow().settings.clone();
        let new = changed(&old, request)?;
        let state = self.state.borrow().clone();
        if new.shard_count != old.shard_count && state.shards.is_formed() {
            let message = format!("sharding.shardCount is the initial number of shards, and stays {}", old.shard_count);
            let help = format!("to add shards: phoenixmldb-cluster split-shard --total {}", new.shard_count);
            return Err(PublicError::new(Code::InvalidArgument, message).help(help));
        }
        if new.leader_zone != old.leader_zone && !new.leader_zone.is_empty() {
            check_leader_zone(&state, &new.leader_zone)?;
        }
        if new != old {
            self.propose(&Command::SetSettings { settings: new.clone(), now_ms: self.clock.wall_ms() }).await?;
        }
        Ok(ChangeSettingsResponse { settings: listed(&old, &new) })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn change(changes: &[(&str, &str)]) -> Result<Settings, String> {
        let changes = changes.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect();
        changed(&Settings::default(), &ChangeSettingsRequest { changes }).map_err(|error| error.message)
    }

    #[test]
    fn settings_are_changed_as_the_configuration_file_writes_them() {
        let new =
            change(&[("sharding.repairafter", "90s"), ("raft.electionTimeout", "3s-5s"), ("raft.profile", "wan")]);
        let new = new.unwrap();
        assert_eq!((new.repair_after_ms, new.heartbeat_ms), (90_000, 250));
        assert_eq!(
            (new.election_timeout_min_ms, new.election_timeout_max_ms),
            (3_000, 5_000),
            "it wins over the preset"
        );
        let rows = listed(&Settings::default(), &new);
        let row = |key: &str| rows.iter().find(|row| row.key == key).unwrap();
        let before = |key| row(key).before.as_str();
        assert_eq!((before("sharding.repairAfter"), before("raft.heartbeatInterval")), ("5min", "50ms"));
        assert_eq!(row("sharding.replicationFactor").before, "");
    }

    #[test]
    fn a_wrong_setting_changes_nothing() {
        assert_eq!(change(&[("sharding.copies", "3")]), Err("unknown setting \"sharding.copies\"".to_owned()));
        assert!(change(&[("", "3")]).is_err(), "some settings have no key");
        let rule = "sharding.replicationFactor: \"many\" is not a non-negative integer";
        assert_eq!(change(&[("sharding.replicationFactor", "many")]), Err(rule.to_owned()));
        let rule = "raft.electionTimeout: 150 ms is less than twice the heartbeat interval of 100 ms";
        assert_eq!(change(&[("raft.heartbeatInterval", "100ms")]), Err(rule.to_owned()));
    }
}
