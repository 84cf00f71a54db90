//! Gives a cluster without users those of the configuration file. All nodes may have the same file: what one of them has done
//! already changes nothing. Logins are required as soon as there is an admin, so that the cluster never stays half open.

use crate::gate::keys::random;
use crate::limits::CERTIFICATE_RETRY_MS;
use phoenixmldb_config::GivenAccess;
use phoenixmldb_controller::link::ControlClient;
use phoenixmldb_state::AccessChange;
use phoenixmldb_types::access::Hidden;
use phoenixmldb_types::{ClusterMap, Code};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;

/// Who has asked for the changes, in events.
const BY: &str = "configuration file";

/// What gives an open cluster these users, in order.
fn changes(given: &GivenAccess) -> Vec<AccessChange> {
    let roles = given.roles.iter();
    let roles = roles.map(|(name, grants)| AccessChange::SetRole { name: name.clone(), grants: grants.clone() });
    let mut users = given.admins_first().into_iter().map(|(name, user)| AccessChange::AddUser {
        name: name.clone(),
        password: user.password.clone(),
        roles: user.roles.clone(),
        transaction_key: Hidden(random::<32>()),
    });
    let admin = users.next();
    roles.chain(admin).chain([AccessChange::RequireLogin { required: true }]).chain(users).collect()
}

/// Carries out each change, however long that takes.
async fn take_over(given: &GivenAccess, client: &ControlClient) {
    let mut logged = String::new();
    for change in changes(given) {
        while let Err(error) = client.change_access(&change, BY).await {
            if error.message != logged {
                tracing::warn!(
                    "{:?} from the configuration file has not been loaded yet: {}",
                    change.about(),
                    error.message
                );
                logged.clone_from(&error.message);
            }
            // Somebody has changed the same meanwhile.
            if matches!(error.code, Code::Refused | Code::InvalidArgument) {
                break;
            }
            tokio::time::sleep(Duration::from_millis(CERTIFICATE_RETRY_MS)).await;
        }
    }
}

/// Goes on for as long as the process runs.
pub(crate) async fn follow(
    given: GivenAccess,
    client: Arc<ControlClient>,
    mut maps: watch::Receiver<Option<Arc<ClusterMap>>>,
) {
    loop {
        // Once the cluster has formed, the hashes travel encrypted, and its first nodes no longer have to join without a token.
        let is_due =
            maps.borrow_and_update().as_ref().is_some_and(|map| map.access.is_open() && map.shards.is_formed());
        if is_due {
            take_over(&given, &client).await;
            tracing::info!("loaded the users from the configuration file; the cluster requires authentication");
        }
        if maps.changed().await.is_err() {
            return;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use phoenixmldb_state::{ClusterState, Command, Outcome, apply};
    use phoenixmldb_types::access::User;
    use phoenixmldb_types::{ClusterId, Settings};

    #[test]
    fn a_cluster_gets_the_users_of_the_file_and_is_closed_with_the_first_one() {
        let user = |role: &str| User {
            password: Some(Hidden("hash".into())),
            roles: [role.to_owned()].into(),
            ..User::default()
        };
        let given = GivenAccess {
            users: [("anna", "clerk"), ("zoe", "admin")].map(|(name, role)| (name.to_owned(), user(role))).into(),
            roles: [("clerk".to_owned(), vec!["put:orders".to_owned()])].into(),
        };
        let mut state = ClusterState::default();
        let (cluster_id, settings) = (ClusterId::parse("c").unwrap(), Settings::default());
        apply(&mut state, &Command::Form { cluster_id, incarnation: "life".into(), settings, now_ms: 1 });
        // Two nodes with the same file.
        for change in changes(&given).into_iter().flat_map(|change| [change.clone(), change]) {
            let command = Command::ChangeAccess { change: change.clone(), by: BY.into(), now_ms: 1 };
            assert_eq!(apply(&mut state, &command), Outcome::Done, "{change:?}");
            let access = &state.access;
            assert!(access.is_open() || access.requires_login || access.users.len() == 1, "{access:?}");
        }
        assert!(state.access.requires_login && state.access.roles.len() == 1);
        assert_eq!(state.access.users.keys().collect::<Vec<_>>(), ["anna", "zoe"]);
    }
}
