//! Gives the cluster the protection, the users and the settings of a backup.

use super::protection::{DATA_ONLY, Protection, Situation};
use super::targets::Target;
use crate::job::configuration::observe;
use crate::job::containers::confirmed;
use crate::job::{JobError, Observer};
use crate::{Configuration, Manifest};
use phoenixmldb_access::roles::ADMIN;
use phoenixmldb_client::admin_v1::{ImportAccessRequest, ImportAccessResponse, MarkAtomicRestoreRequest};
use phoenixmldb_client::{Client, ClientError, Code, Credentials};
use phoenixmldb_status::format::plural;
use phoenixmldb_types::{Access, shell};
use std::collections::BTreeMap;

/// These follow from the nodes of a cluster, and are chosen when it is created.
const TOPOLOGY: [&str; 2] = ["sharding.shardCount", "sharding.replicationFactor"];
const LEADER_ZONE: &str = "sharding.leaderZone";

/// What a restore changes beside its containers.
#[derive(Default)]
pub(super) struct Changes {
    protection: Protection,
    settings: BTreeMap<String, String>,
}

fn password(client: &Client) -> Option<(&str, &str)> {
    match &client.options().credentials {
        Some(Credentials::Password { user, password }) => Some((user, password)),
        _ => None,
    }
}

fn import_request(access: &Access, dry_run: bool, finish: Option<MarkAtomicRestoreRequest>) -> ImportAccessRequest {
    let access = serde_json::to_vec(access).expect("access control has only text and numbers").into();
    ImportAccessRequest { access, dry_run, finish }
}

/// The settings to change, and those in which the cluster keeps another value. What its operator has set there wins.
fn settings(source: &Configuration, target: &Configuration, zones: &[&str]) -> (BTreeMap<String, String>, Vec<String>) {
    let mut changes = BTreeMap::new();
    let mut kept = Vec::new();
    for (key, value) in &source.settings {
        let own = target.settings.get(key);
        let is_local = TOPOLOGY.contains(&key.as_str())
            || target.changed_settings.contains(key)
            || key == LEADER_ZONE && !zones.contains(&value.as_str());
        match own {
            Some(own) if own == value => {}
            Some(own) if is_local => kept.push(format!("{key} {own} (in the backup: {value})")),
            _ if is_local || !source.changed_settings.contains(key) => {}
            _ => drop(changes.insert(key.clone(), value.clone())),
        }
    }
    (changes, kept)
}

impl Changes {
    /// Changes nothing. Error: the cluster cannot be given the protection or the users of the backup.
    pub(super) async fn plan(
        observer: &dyn Observer,
        client: &Client,
        manifest: &Manifest,
        source: &Configuration,
        targets: &[Target],
        is_whole: bool,
    ) -> Result<Self, JobError> {
        let cluster = confirmed(client).await?;
        let target = &observe(client).await?.configuration;
        let names =
            targets.iter().map(|target| (manifest.containers[target.place].name.as_str(), target.name.as_str()));
        let is_same_cluster = cluster.incarnation == manifest.source.incarnation;
        let situation = Situation {
            source,
            target,
            is_same_cluster,
            is_whole,
            containers: &Vec::from_iter(names),
            login: password(client).map(|(user, _)| user),
            is_encrypted: client.options().tls.is_some(),
            now_ms: cluster.taken_ms,
        };
        let protection = situation.decide()?;
        if let Some(access) = &protection.access {
            let mut checked = access.clone();
            // The administrator who would make the users acceptable does not exist yet.
            if protection.adds_login {
                checked.users.clear();
                checked.keys.clear();
            }
            client.import_access_with(import_request(&checked, true, None)).await.map_err(|error| {
                let help = match &error {
                    ClientError::Refused { error, .. } if error.code != Code::PermissionDenied => error.help.clone(),
                    _ => "log in as an administrator".to_owned(),
                };
                let error = JobError::from(error);
                let why = format!("the users and protection of the backup cannot be restored: {}", error.why);
                JobError { why, ..error }.next(format!("{help}; {DATA_ONLY}"))
            })?;
        }
        if !protection.omitted_hosts.is_empty() {
            observer.note(&format!(
                "this cluster keeps its own trusted hosts; to add those of the backup, run: phoenixmldb-cluster allow {}",
                shell::operands(&protection.omitted_hosts)
            ));
        }
        if !is_whole || is_same_cluster {
            return Ok(Self { protection, settings: BTreeMap::new() });
        }
        let zones = Vec::from_iter(cluster.nodes.iter().map(|node| node.zone.as_str()));
        let (settings, kept) = settings(source, target, &zones);
        if !kept.is_empty() {
            observer.note(&format!("this cluster keeps its own settings: {}", kept.join(", ")));
        }
        Ok(Self { protection, settings })
    }

    /// Says what a restore would change.
    pub(super) fn tell(&self, observer: &dyn Observer) {
        let Protection { requires_tls, adds_login, access, .. } = &self.protection;
        let users = access.as_ref().map_or(0, |access| access.users.len());
        let changes = [
            (users > 0, format!("add {} with roles and API keys", plural(users, "user"))),
            (*adds_login, "make the user of this command an administrator".to_owned()),
            (access.as_ref().is_some_and(|access| access.requires_login), "require a login".to_owned()),
            (*requires_tls, "require TLS for clients".to_owned()),
            (!self.settings.is_empty(), format!("change {}", Vec::from_iter(self.settings.keys().cloned()).join(", "))),
        ];
        let changes = Vec::from_iter(changes.into_iter().filter_map(|(is_due, change)| is_due.then_some(change)));
        if !changes.is_empty() {
            observer.note(&format!("the restore would also {}", changes.join(", ")));
        }
    }

    /// Applies what does not lock this command out. Returns why the settings are missing, if they are.
    pub(super) async fn begin(&mut self, observer: &dyn Observer, client: &Client) -> Result<Option<String>, JobError> {
        if self.protection.requires_tls {
            client.shut_out_plain_clients().await?;
            observer.note("as in the source, clients must use TLS");
        }
        if let Some((user, password)) = password(client).filter(|_| self.protection.adds_login) {
            client.add_user(user, Some(password), vec![ADMIN.to_owned()]).await?;
            observer.note(&format!("user {user} was created as an administrator"));
            // The import takes a user of the backup for this one only if they are equal, including the hash.
            let created = observe(client).await?.configuration.access.users;
            for (name, user) in self.protection.access.iter_mut().flat_map(|access| &mut access.users) {
                user.clone_from(created.get(name).unwrap_or(&user.clone()));
            }
        }
        if self.settings.is_empty() {
            return Ok(None);
        }
        match client.change_settings(self.settings.clone()).await {
            Ok(_) => Ok(None),
            Err(error)
                if matches!(error.code(), Some(Code::InvalidArgument | Code::PermissionDenied | Code::Refused)) =>
            {
                let wanted =
                    Vec::from_iter(self.settings.iter().map(|(key, value)| format!("{key} {value}"))).join(", ");
                Ok(Some(format!("the cluster settings ({wanted}) were not applied: {error}")))
            }
            Err(error) => Err(error.into()),
        }
    }

    /// Imports the users and the protection, unless that is done. Afterwards the cluster may no longer admit this command, so the same
    /// call ends the restore.
    pub(super) async fn import(
        &mut self,
        observer: &dyn Observer,
        client: &Client,
        finish: Option<MarkAtomicRestoreRequest>,
    ) -> Result<Option<ImportAccessResponse>, JobError> {
        let Some(access) = self.protection.access.take() else { return Ok(None) };
        let imported = client.import_access_with(import_request(&access, false, finish)).await.map_err(|error| {
            let error = JobError::from(error);
            let why = format!("restoring the users failed, and may now require their login: {}", error.why);
            JobError { why, ..error }
        })?;
        if imported.users > 0 {
            observer.note(&format!("{} restored, with roles and API keys", plural(imported.users as usize, "user")));
        }
        if access.requires_login {
            observer.note("as in the source, a login is required: phoenixmldb-cluster login");
        }
        if !self.protection.without_password.is_empty() {
            let users = self.protection.without_password.join(", ");
            observer.note(&format!(
                "the backup has no password or API key for {users}; to set a password: phoenixmldb-cluster user reset NAME"
            ));
        }
        Ok(Some(imported))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn settings_are_restored_unless_the_cluster_has_its_own() {
        let keys = ["sharding.replicationFactor", "sharding.repairAfter", "sharding.copyRate", LEADER_ZONE];
        let configuration = |values: [&str; 4], changed: &[&str]| Configuration {
            settings: keys.iter().zip(values).map(|(key, value)| ((*key).to_owned(), value.to_owned())).collect(),
            changed_settings: changed.iter().map(|key| (*key).to_owned()).collect(),
            ..Configuration::default()
        };
        let source = configuration(["1", "9min", "5MB/s", "eu"], &keys);
        let target = configuration(["3", "5min", "7MB/s", "off"], &["sharding.copyRate"]);
        let (changes, kept) = settings(&source, &target, &["us"]);
        assert_eq!((Vec::from_iter(changes.into_values()), kept.len()), (vec!["9min".to_owned()], 3));
        assert_eq!(settings(&source, &target, &["eu"]).0[LEADER_ZONE], "eu");
    }
}
