//! `--secure-with`: the founder of a cluster that never had a user takes the steps of `secure --all`.
//!
//! The user is added after the last TLS level, so a founder that restarts midway still finds a cluster without users and
//! continues. Once a user has existed, the flag has no effect, and never undoes what an administrator decided.

use crate::error::StartError;
use crate::gate::keys::random;
use crate::limits::CERTIFICATE_RETRY_MS;
use crate::readiness::{Milestone, Readiness};
use phoenixmldb_access::{password, roles};
use phoenixmldb_controller::link::Link;
use phoenixmldb_controller::membership::{Member, Membership};
use phoenixmldb_proto::PublicError;
use phoenixmldb_proto::admin::SetSecurityLevelRequest;
use phoenixmldb_raft::durable_file::write_durably;
use phoenixmldb_state::AccessChange;
use phoenixmldb_types::access::Hidden;
use phoenixmldb_types::{ClusterMap, Code, SecurityLevel, shell};
use phoenixmldb_usage::read_secret;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

const ADMIN: &str = "admin";

/// The author of the changes in the event log.
const BY: &str = "--secure-with";

/// Exists in the founder's data directory from adding the user until logins are required. Without it, a crash between the
/// two steps could not be told from `secure login --undo`.
const UNFINISHED_FILE: &str = "securing";

/// The first user creates the transaction key, which outlives all users.
fn has_had_user(map: &ClusterMap) -> bool {
    !map.access.is_open() || !map.access.transaction_key.0.is_empty()
}

/// Reads the password and returns its hash.
fn read_password(path: &Path) -> Result<Hidden, String> {
    let file = std::fs::File::open(path).map_err(|error| error.to_string())?;
    if file.metadata().is_ok_and(|metadata| metadata.permissions().mode() & 0o004 != 0) {
        let word = shell::path(path);
        tracing::warn!("{} is readable by every user of this machine; run: chmod 600 {word}", path.display());
    }
    let line = read_secret(file).map_err(|error| error.to_string())?;
    let line = line.ok_or("the file must contain exactly one line of text")?;
    password::hash(&line).map(Hidden).map_err(|error| error.to_string())
}

/// What the cluster must wait for before it requires mutual TLS. A node that registered later would need a join token.
fn missing_member(map: &ClusterMap, first_voters: &[Member]) -> Option<String> {
    let is_missing = |voter: &&Member| map.node(&voter.name).is_none() && !map.removed.contains(&voter.raft_id);
    match first_voters.iter().find(is_missing) {
        Some(voter) => Some(format!("waiting for {} to register", voter.name)),
        None => (!map.shards.is_formed()).then(|| "waiting for the expected data nodes".to_owned()),
    }
}

enum Step {
    Taken,
    Blocked(String),
    Finished,
}

#[derive(Clone)]
pub(crate) struct SecureWith {
    /// `None` if the node already knew of a user when it started.
    password: Option<Hidden>,
    unfinished: PathBuf,
    /// The node had no cluster map when it started.
    is_new: bool,
}

impl SecureWith {
    /// Returns `None`, without reading the file, if the `saved` map shows that nothing is left to do. The file can
    /// therefore be deleted once the cluster is secured.
    pub(crate) fn prepare(file: &Path, data: &Path, saved: Option<&ClusterMap>) -> Result<Option<Self>, StartError> {
        let unfinished = data.join(UNFINISHED_FILE);
        if saved.is_some_and(has_had_user) {
            return Ok(unfinished.exists().then_some(Self { password: None, unfinished, is_new: false }));
        }
        let password =
            read_password(file).map_err(|reason| StartError::AdminPassword { path: file.to_owned(), reason })?;
        Ok(Some(Self { password: Some(password), unfinished, is_new: saved.is_none() }))
    }

    /// Secures the cluster in the background if this node is its founder, and delays [`Milestone::Secured`] until then.
    pub(crate) fn start(self, membership: &Membership, link: Link, readiness: Readiness) {
        // An existing member must not wait: a rolling restart that introduces the flag may reach the founder last.
        if !membership.founder && !self.is_new {
            return;
        }
        readiness.set_pending(
            Milestone::Secured,
            "waiting for the founder to secure the cluster; it needs --secure-with too",
        );
        let (is_founder, first_voters) = (membership.founder, membership.voters.clone());
        tokio::spawn(async move {
            if is_founder {
                self.secure(&first_voters, &link, &readiness).await;
            } else {
                // The link keeps the sender alive.
                drop(link.map().wait_for(|map| map.as_deref().is_some_and(has_had_user)).await);
            }
            readiness.set_reached(Milestone::Secured);
        });
    }

    async fn secure(&self, first_voters: &[Member], link: &Link, readiness: &Readiness) {
        let (mut maps, mut logged) = (link.map(), String::new());
        loop {
            maps.mark_unchanged();
            let obstacle = match self.step(first_voters, link).await {
                Ok(Step::Finished) => return,
                Ok(Step::Taken) => None,
                Ok(Step::Blocked(obstacle)) => Some(obstacle),
                Err(error) => Some(error.message),
            };
            if let Some(obstacle) = obstacle.filter(|obstacle| *obstacle != logged) {
                let reason = format!("securing the cluster: {obstacle}");
                tracing::info!("{reason}");
                readiness.set_pending(Milestone::Secured, reason);
                logged = obstacle;
            }
            drop(tokio::time::timeout(Duration::from_millis(CERTIFICATE_RETRY_MS), maps.changed()).await);
        }
    }

    /// Takes the next step. Every step is idempotent.
    async fn step(&self, first_voters: &[Member], link: &Link) -> Result<Step, PublicError> {
        let known = || {
            link.map().borrow().clone().ok_or_else(|| PublicError::new(Code::Forming, "waiting for the control plane"))
        };
        let map = known()?;
        if !has_had_user(&map) {
            if let Some(obstacle) = missing_member(&map, first_voters) {
                return Ok(Step::Blocked(obstacle));
            }
            if map.security.level == SecurityLevel::Tls {
                let view = link.client().secure(&SetSecurityLevelRequest::default()).await?;
                if let Some(node) = view.nodes.iter().find(|node| !node.obstacle.is_empty()) {
                    return Ok(Step::Blocked(format!("waiting for {}: {}", node.node, node.obstacle)));
                }
            }
        }
        // A change must not rest on a saved map, which may predate the first user.
        link.register().await?;
        let map = known()?;
        let Some(password) = self.password.as_ref().filter(|_| !has_had_user(&map)) else {
            return self.finish(&map, link).await;
        };
        let level = match map.security.level {
            SecurityLevel::Open => SecurityLevel::Tls,
            SecurityLevel::Tls => SecurityLevel::Peers,
            SecurityLevel::Peers | SecurityLevel::Login => SecurityLevel::Clients,
            SecurityLevel::Clients => return self.add_admin(password, link).await,
        };
        let request = SetSecurityLevelRequest { level: level.name().to_owned(), force: true, ..Default::default() };
        link.client().secure(&request).await?;
        Ok(Step::Taken)
    }

    async fn add_admin(&self, password: &Hidden, link: &Link) -> Result<Step, PublicError> {
        write_durably(&self.unfinished, b"").map_err(|error| self.disk_error(&error))?;
        let change = AccessChange::AddUser {
            name: ADMIN.to_owned(),
            password: Some(password.clone()),
            roles: [roles::ADMIN.to_owned()].into(),
            transaction_key: Hidden(random::<32>()),
        };
        link.client().change_access(&change, BY).await?;
        Ok(Step::Taken)
    }

    async fn finish(&self, map: &ClusterMap, link: &Link) -> Result<Step, PublicError> {
        if !self.unfinished.exists() {
            tracing::info!(
                "--secure-with has no effect, because a user was added; check with: phoenixmldb-cluster secure"
            );
            return Ok(Step::Finished);
        }
        if !map.access.is_open() {
            link.client().change_access(&AccessChange::RequireLogin { required: true }, BY).await?;
            tracing::info!("the cluster is secured: clients need TLS, and can log in as {ADMIN}");
        }
        std::fs::remove_file(&self.unfinished).map_err(|error| self.disk_error(&error))?;
        Ok(Step::Finished)
    }

    fn disk_error(&self, error: &std::io::Error) -> PublicError {
        PublicError::new(
            Code::Internal,
            format!("{}: {error}; check the disk that holds --data", self.unfinished.display()),
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unusable_password_file_stops_the_start() {
        let data = tempfile::tempdir().unwrap();
        let file = data.path().join("password");
        let error = || SecureWith::prepare(&file, data.path(), None).err().map(|error| error.to_string());
        assert!(error().unwrap().contains("No such file"));
        for (text, reason) in
            [("short\n", "5 bytes long"), ("", "exactly one line"), ("long enough, but\ntwo lines", "exactly one line")]
        {
            std::fs::write(&file, text).unwrap();
            assert!(error().unwrap().contains(reason), "{text:?}");
        }
        std::fs::write(&file, "correct horse battery\r\n").unwrap();
        assert_eq!(error(), None);
    }
}
