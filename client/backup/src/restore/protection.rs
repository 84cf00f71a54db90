//! Decides how a restore protects its containers, or why it must not begin. The cluster is never left more open than it was, and the
//! containers never more open than in the source.

use crate::Configuration;
use crate::job::{Cause, JobError};
use phoenixmldb_access::roles::{self, ADMIN, ANONYMOUS};
use phoenixmldb_access::{Permission, Permissions, Rights};
use phoenixmldb_types::access::User;
use phoenixmldb_types::trusted_hosts::Network;
use phoenixmldb_types::{Access, shell};

/// The way out of every refusal here.
pub(super) const DATA_ONLY: &str = "to restore only the containers, under this cluster's protection, add --data-only";

/// The facts that the decision rests on.
#[derive(Clone, Copy)]
pub(super) struct Situation<'a> {
    pub(super) source: &'a Configuration,
    pub(super) target: &'a Configuration,
    /// The cluster is the one that the backup comes from.
    pub(super) is_same_cluster: bool,
    /// The restore is to fill an empty cluster, as opposed to adding one container.
    pub(super) is_whole: bool,
    /// The names of each container in the backup and in the cluster.
    pub(super) containers: &'a [(&'a str, &'a str)],
    /// The user whose password the command has.
    pub(super) login: Option<&'a str>,
    pub(super) is_encrypted: bool,
    pub(super) now_ms: u64,
}

/// The changes to the cluster's access control.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(super) struct Protection {
    /// Reject clients without TLS.
    pub(super) requires_tls: bool,
    /// Make the user of the command the first administrator.
    pub(super) adds_login: bool,
    /// To be imported before the containers appear.
    pub(super) access: Option<Access>,
    /// The users of the backup who will have no password.
    pub(super) without_password: Vec<String>,
    /// The trusted hosts of the backup that the cluster will not trust.
    pub(super) omitted_hosts: Vec<Network>,
}

fn refusal(why: impl Into<String>, next: &str) -> JobError {
    JobError::new(Cause::Refused, format!("{}; nothing was changed", why.into())).next(format!("{next}; {DATA_ONLY}"))
}

fn is_admin(access: &Access, user: &User) -> bool {
    roles::rights(access, &user.roles).has(Permissions::of(&[Permission::Admin]))
}

/// What a caller without credentials may do with a container.
fn anonymous_rights(has_users: bool, access: &Access, container: &str) -> Permissions {
    match (has_users, access.requires_login) {
        (false, _) => Permissions::ALL.for_containers(),
        (true, true) => Permissions::NONE,
        (true, false) => Rights::of(roles::grants(access, ANONYMOUS)).on(container),
    }
}

impl Situation<'_> {
    pub(super) fn decide(self) -> Result<Protection, JobError> {
        // Its own users are newer than those of its backup, which has keys that were revoked since.
        let source = if self.is_same_cluster && self.target.has_users { self.target } else { self.source };
        let Self { target, .. } = self;
        let mut protection =
            Protection { requires_tls: source.tls_required && !target.tls_required, ..Protection::default() };
        if protection.requires_tls && !(self.is_whole && self.is_encrypted) {
            let next = match self.is_whole {
                true => "run phoenixmldb-cluster secure --ca ca.crt, and repeat this command with --tls-ca ca.crt",
                false => "run: phoenixmldb-cluster secure clients",
            };
            return Err(refusal("the source required TLS for clients, and this cluster does not", next));
        }
        let is_imported = match target.has_users {
            true => source.has_users && !self.is_same_cluster,
            false => source.has_users || !source.access.is_unset() && source.access != target.access,
        };
        let mut result = target.clone();
        if self.is_whole && is_imported {
            let access = self.merged(&mut protection)?;
            result.has_users |= source.has_users;
            result.access.requires_login |= access.requires_login;
            if let Some(grants) = access.roles.get(ANONYMOUS) {
                result.access.roles.entry(ANONYMOUS.to_owned()).or_insert_with(|| grants.clone());
            }
            protection.access = Some(access);
        }
        for (saved, name) in self.containers {
            let before = anonymous_rights(source.has_users, &source.access, saved);
            let gained = anonymous_rights(result.has_users, &result.access, name).without(before);
            if !gained.is_empty() {
                let gained = Vec::from_iter(gained.iter().map(Permission::name)).join(", ");
                let why = format!(
                    "clients without credentials would gain permissions on {name} that the source denied: {gained}"
                );
                let next = match result.has_users {
                    true => "run phoenixmldb-cluster secure login, or limit the role anonymous",
                    false => {
                        "run phoenixmldb-cluster user add NAME --role admin, and then: phoenixmldb-cluster secure login"
                    }
                };
                return Err(refusal(why, next));
            }
        }
        Ok(protection)
    }

    /// The access control of the backup, adapted to the users that the cluster has.
    fn merged(self, protection: &mut Protection) -> Result<Access, JobError> {
        let Self { source, target, now_ms, .. } = self;
        let mut access = source.access.clone();
        let has_key = |name: &str| {
            source
                .access
                .keys
                .values()
                .any(|key| key.user == name && key.ends_ms.is_none_or(|ends_ms| ends_ms > now_ms))
        };
        let can_log_in = |(name, user): (&String, &User)| {
            is_admin(&source.access, user) && (user.password.is_some() || has_key(name))
        };
        let mut present = target.access.users.clone();
        // A list that somebody has decided on is not widened.
        let own_hosts = target.access.hosts.clone().unwrap_or_default();
        // Any private host could have been adopted by the empty cluster.
        if let Some(saved) = source.access.hosts.as_ref().filter(|_| own_hosts.is_adopting)
            && let Some(host) = own_hosts.networks.iter().find(|own| !saved.networks.iter().any(|it| it.covers(own)))
        {
            let why =
                format!("{host} has written to this cluster and is trusted here, but the source did not trust it");
            let next = format!(
                "run phoenixmldb-cluster allow --undo {host}, or confirm it with: phoenixmldb-cluster allow {host}"
            );
            return Err(refusal(why, &next));
        }
        if target.has_users || self.is_same_cluster || !(own_hosts.is_adopting || own_hosts.networks.is_empty()) {
            let saved = access.hosts.take().unwrap_or_default().networks.into_iter();
            let is_new = |network: &Network| !own_hosts.networks.iter().any(|own| own.covers(network));
            protection.omitted_hosts = saved.filter(is_new).collect();
        }
        // Whoever gives a password may not have the API key with which an administrator of the backup logs in.
        let has_password = |user: &User| is_admin(&source.access, user) && user.password.is_some();
        let wants_login = self.login.is_some() && !source.access.users.values().any(has_password);
        if !target.has_users && source.has_users && (wants_login || !source.access.users.iter().any(can_log_in)) {
            let Some(login) = self.login else {
                let why = "the source had users, but the backup has no administrator who could log in";
                return Err(refusal(why, "add --user NAME and a password, to create that user as an administrator"));
            };
            protection.adds_login = true;
            present.insert(login.to_lowercase(), User { roles: [ADMIN.to_owned()].into(), ..User::default() });
        }
        for (name, user) in &mut access.users {
            match present.get(name) {
                None if user.password.is_none() && !has_key(name) => protection.without_password.push(name.clone()),
                None => {}
                // With the same rights, the keys of the backup grant nothing new.
                Some(known)
                    if known.roles == user.roles
                        || is_admin(&target.access, known) && is_admin(&source.access, user) =>
                {
                    user.clone_from(known);
                }
                // The cluster has no user yet, so this is the one that the restore would create.
                Some(_) if protection.adds_login => {
                    let why = format!("--user would make {name} an administrator, who has other roles in the backup");
                    return Err(refusal(why, "give --user a name that the backup does not have"));
                }
                Some(_) => {
                    let why = format!("user {name} has other roles in the backup than in this cluster");
                    let next = format!(
                        "use an administrator with another name, and run: phoenixmldb-cluster user rm {}",
                        shell::word(name)
                    );
                    return Err(refusal(why, &next));
                }
            }
        }
        Ok(access)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn cluster(access: &str) -> Configuration {
        let access: Access = serde_json::from_str(access).unwrap();
        Configuration { has_users: !access.is_open() || access.requires_login, access, ..Configuration::default() }
    }

    const ANNA: &str = r#""users":{"anna":{"password":"h","roles":["admin"]}}"#;

    fn whole<'a>(source: &'a Configuration, target: &'a Configuration) -> Situation<'a> {
        let containers = &[("orders", "orders")];
        Situation {
            source,
            target,
            is_same_cluster: false,
            is_whole: true,
            containers,
            login: None,
            is_encrypted: false,
            now_ms: 9,
        }
    }

    fn why(situation: Situation<'_>) -> String {
        situation.decide().unwrap_err().why
    }

    #[test]
    fn an_empty_cluster_takes_the_users_or_needs_an_administrator() {
        let (open, closed) = (cluster("{}"), cluster(&format!(r#"{{{ANNA},"requires_login":true}}"#)));
        assert_eq!(whole(&open, &open).decide().unwrap(), Protection::default());
        assert_eq!(whole(&closed, &open).decide().unwrap().access.as_ref(), Some(&closed.access));
        let with_key = |ends_ms: u64| {
            cluster(&format!(
                r#"{{"users":{{"anna":{{"roles":["admin"]}},"otto":{{}}}},
                    "keys":{{"0a":{{"user":"anna","hash":"f","since_ms":1,"ends_ms":{ends_ms}}}}}}}"#
            ))
        };
        assert_eq!(whole(&with_key(10), &open).decide().unwrap().without_password, ["otto"]);
        assert!(Situation { login: Some("anna"), ..whole(&with_key(10), &open) }.decide().unwrap().adds_login);
        for source in [with_key(9), cluster(r#"{"requires_login":true}"#)] {
            assert!(why(whole(&source, &open)).contains("no administrator who could log in"));
            assert!(Situation { login: Some("Anna"), ..whole(&source, &open) }.decide().unwrap().adds_login);
        }
        let refused = Situation { login: Some("otto"), ..whole(&with_key(9), &open) }.decide().unwrap_err();
        assert!(refused.why.contains("make otto an administrator") && refused.next.starts_with("give --user a name"));
    }

    #[test]
    fn no_container_becomes_more_open_than_in_the_source() {
        let anonymous = |grants: &str| cluster(&format!(r#"{{{ANNA},"roles":{{"anonymous":[{grants}]}}}}"#));
        let (open, closed) = (cluster("{}"), cluster(&format!(r#"{{{ANNA},"requires_login":true}}"#)));
        let (reads, reads_others) = (anonymous(r#""get""#), anonymous(r#""get:public*""#));
        let single = |source, target| Situation { is_whole: false, ..whole(source, target) };
        assert!(why(single(&closed, &open)).contains("would gain permissions on orders"));
        assert!(why(single(&reads_others, &reads)).ends_with("denied: get; nothing was changed"));
        assert!(why(whole(&reads_others, &reads)).contains("denied: get"));
        assert_eq!(single(&reads, &reads_others).decide().unwrap(), Protection::default());
        assert_eq!(single(&open, &closed).decide().unwrap(), Protection::default());
        let renamed =
            Situation { is_same_cluster: true, containers: &[("orders", "public2")], ..single(&open, &reads_others) };
        assert!(why(renamed).contains("on public2"));
    }

    #[test]
    fn a_protected_cluster_gains_neither_hosts_nor_its_former_users() {
        let mut source = cluster(&format!("{{{ANNA}}}"));
        source.access.hosts = Some(Default::default());
        let target = cluster(r#"{"users":{"anna":{"password":"new","roles":["admin"]}}}"#);
        assert_eq!(whole(&source, &target).decide().unwrap().access.as_ref(), Some(&target.access));
        assert_eq!(Situation { is_same_cluster: true, ..whole(&source, &target) }.decide().unwrap().access, None);
    }

    #[test]
    fn hosts_are_restored_only_where_nobody_has_chosen_them() {
        let hosts = |list: &str| cluster(&format!(r#"{{"hosts":{{{list}}}}}"#));
        let source = hosts(r#""networks":["10.0.0.1","10.1.0.1"]"#);
        let (empty, adopting) = (hosts(""), hosts(r#""networks":["10.0.0.1"],"is_adopting":true"#));
        let with_stranger = hosts(r#""networks":["10.0.0.9"],"is_adopting":true"#);
        assert!(why(whole(&source, &with_stranger)).starts_with("10.0.0.9 has written to this cluster"));
        let chosen = hosts(r#""networks":["10.0.0.0/24"]"#);
        for (target, is_same_cluster, omitted) in
            [(&empty, false, 0), (&adopting, false, 0), (&chosen, false, 1), (&empty, true, 2)]
        {
            let decided = Situation { is_same_cluster, ..whole(&source, target) }.decide().unwrap();
            assert_eq!((decided.omitted_hosts.len(), decided.access.unwrap().hosts.is_some()), (omitted, omitted == 0));
        }
    }

    #[test]
    fn tls_is_required_again_if_the_command_can_use_it() {
        let (source, open) = (Configuration { tls_required: true, ..cluster("{}") }, cluster("{}"));
        assert!(why(whole(&source, &open)).contains("required TLS"));
        let encrypted = Situation { is_encrypted: true, ..whole(&source, &open) };
        assert!(encrypted.decide().unwrap().requires_tls);
        assert!(why(Situation { is_whole: false, ..encrypted }).contains("required TLS"));
    }
}
