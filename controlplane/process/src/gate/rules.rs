//! What the gate decides before it knows who calls: by the call, the connection, and the rules of this node.

use phoenixmldb_access::{Need, Permission, need};
use phoenixmldb_config::CallerRules;
use phoenixmldb_proto::PublicError;
use phoenixmldb_types::{Code, Connection, Identity};

/// How the audit log treats a call that succeeds.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Audited {
    No,
    Yes,
    /// The caller gets the answer when the line is on the disk.
    First,
}

/// What a call or a page needs on this node.
pub(super) fn needed(rules: &CallerRules, path: &str) -> Need {
    if rules.open_metrics && matches!(path, "/metrics" | "/cluster/metrics") { Need::Nobody } else { need(path) }
}

/// Whether a call without TLS reveals a client that `secure clients` would lock out. The calls with which an
/// administrator secures the cluster do not, because the procedure would otherwise block its own last step.
pub(super) fn reveals_plain_client(path: &str, needed: Need) -> bool {
    let is_for_admins = matches!(needed, Need::Cluster(needed) if needed.has(Permission::Admin));
    let method = path.rsplit('/').next().unwrap_or_default();
    !is_for_admins && !matches!(method, "GetSecurity" | "GetNodeMetrics" | "GetTopology" | "WhoAmI")
}

/// Whether a call makes the control plane change something. A node without a cluster map does not know the cluster's
/// users, so it must not pass such a call on.
pub(super) fn changes_cluster(needed: Need) -> bool {
    match needed {
        Need::Cluster(needed) => {
            [Permission::Operate, Permission::Admin, Permission::Replicate].iter().any(|it| needed.has(*it))
        }
        Need::Container(needed) => needed.has(Permission::Container),
        Need::Nobody | Need::Login => false,
    }
}

/// Whether others depend on what a call changes, or the operator wants to know of it.
pub(super) fn audited(rules: &CallerRules, path: &str, needed: Need) -> Audited {
    let yes_if = |is_wanted: bool| if is_wanted { Audited::Yes } else { Audited::No };
    match needed {
        _ if path.ends_with("/ChangePassword") => Audited::First,
        _ if ["/RecordBackup", "/RunVolumeTask", "/ExportAccess"].iter().any(|call| path.ends_with(call)) => {
            Audited::Yes
        }
        _ if path.ends_with("/CommitTransaction") => yes_if(rules.audit_writes),
        Need::Cluster(needed) if needed.has(Permission::Admin) => Audited::First,
        Need::Cluster(needed) => yes_if(needed.has(Permission::Operate)),
        Need::Container(needed) if needed.has(Permission::Container) || needed.has(Permission::Delete) => Audited::Yes,
        // Whether a query changes documents is not known before it runs.
        Need::Container(needed) if needed.has(Permission::Query) => yes_if(rules.audit_reads || rules.audit_writes),
        Need::Container(needed) if needed.has(Permission::Put) => yes_if(rules.audit_writes),
        Need::Container(needed) => yes_if(rules.audit_reads && needed.has(Permission::Get)),
        Need::Nobody | Need::Login => Audited::No,
    }
}

/// Error: this node does not answer such a connection, whoever signs in over it. Its own machine is always let in: there the first
/// user is made, and the first certificate.
pub(super) fn check_connection(
    rules: &CallerRules,
    has_users: bool,
    by: Option<&Connection>,
) -> Result<(), PublicError> {
    if by.is_some_and(Connection::is_local) {
        return Ok(());
    }
    if rules.require_auth && !has_users {
        return Err(PublicError::new(
            Code::Unauthenticated,
            "this node requires authentication, but the cluster has no users yet",
        )
        .help("on the node's host, run: phoenixmldb-cluster user add NAME --role admin"));
    }
    if rules.require_client_cert && !by.is_some_and(|by| matches!(by.identity, Some(Identity::User(_)))) {
        return Err(PublicError::new(Code::Unauthenticated, "this node requires a client certificate").help(
            "pass --tls-cert and --tls-key; an administrator issues them with: phoenixmldb-cluster key certificate \
             NAME --to NAME.pem",
        ));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_log_has_what_others_depend_on_and_what_is_asked_for() {
        use Audited::{First, No, Yes};
        let rules = |audit_reads, audit_writes| CallerRules { audit_reads, audit_writes, ..CallerRules::default() };
        // By default, with reads, with writes.
        for (path, expected) in [
            ("/phoenixmldb.v1.DocumentService/GetDocument", [No, Yes, No]),
            ("/phoenixmldb.v1.DocumentService/PutDocument", [No, No, Yes]),
            ("/phoenixmldb.v1.TransactionService/CommitTransaction", [No, No, Yes]),
            ("/phoenixmldb.v1.QueryService/Execute", [No, Yes, Yes]),
            ("/phoenixmldb.v1.DocumentService/DeleteDocument", [Yes; 3]),
            ("/phoenixmldb.v1.ContainerService/CreateContainer", [Yes; 3]),
            ("/phoenixmldb.admin.v1.ClusterService/RemoveNode", [Yes; 3]),
            ("/phoenixmldb.admin.v1.AccessService/AddUser", [First; 3]),
            ("/phoenixmldb.admin.v1.AccessService/ChangePassword", [First; 3]),
            ("/metrics", [No; 3]),
        ] {
            let all = [rules(false, false), rules(true, false), rules(false, true)];
            assert_eq!(all.map(|rules| audited(&rules, path, need(path))), expected, "{path}");
        }
    }

    #[test]
    fn changes_of_the_cluster_need_a_map() {
        for (path, expected) in [
            ("/phoenixmldb.admin.v1.AccessService/AddUser", true),
            ("/phoenixmldb.admin.v1.ClusterService/RemoveNode", true),
            ("/phoenixmldb.v1.ContainerService/DeleteContainer", true),
            ("/phoenixmldb.admin.v1.ClusterService/GetCluster", false),
        ] {
            assert_eq!(changes_cluster(need(path)), expected, "{path}");
        }
    }

    #[test]
    fn securing_a_cluster_does_not_count_as_a_plain_client() {
        for (path, expected) in [
            ("/phoenixmldb.admin.v1.ClusterService/SetSecurityLevel", false),
            ("/phoenixmldb.admin.v1.ClusterService/GetSecurity", false),
            ("/phoenixmldb.admin.v1.ClusterService/GetTopology", false),
            ("/phoenixmldb.admin.v1.AccessService/AddUser", false),
            ("/phoenixmldb.admin.v1.ClusterService/GetCluster", true),
            ("/phoenixmldb.v1.DocumentService/GetDocument", true),
            ("/metrics", true),
        ] {
            assert_eq!(reveals_plain_client(path, need(path)), expected, "{path}");
        }
    }

    #[test]
    fn a_node_may_ask_more_of_callers_on_other_machines() {
        let (far, own) = ("10.0.0.1:7".parse().unwrap(), Connection::plain("127.0.0.1:7".parse().unwrap()));
        let (stranger, anna) = (Connection::tls(far, None), Connection::tls(far, Some(Identity::User("anna".into()))));
        let login = CallerRules { require_auth: true, ..CallerRules::default() };
        let certificate = CallerRules { require_client_cert: true, ..CallerRules::default() };
        for (rules, has_users, by, why) in [
            (&CallerRules::default(), false, &stranger, ""),
            (&login, false, &stranger, "this node requires authentication, but the cluster has no users yet"),
            (&login, false, &own, ""),
            (&login, true, &stranger, ""),
            (&certificate, true, &stranger, "this node requires a client certificate"),
            (&certificate, true, &anna, ""),
            (&certificate, false, &own, ""),
        ] {
            let refused = check_connection(rules, has_users, Some(by)).err();
            assert_eq!(refused.map(|error| error.message).unwrap_or_default(), why, "{rules:?} {by:?}");
        }
    }
}
