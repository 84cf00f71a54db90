//! What each call and each page needs: one row for each.
//!
//! A call without a row needs [`Permission::Admin`], and a test in `tests/tidy.rs` fails until it has one.

use crate::permission::{Permission, Permissions};
use Permission::{Admin, Container, Delete, Get, Monitor, Operate, Put, Query, Replicate};

/// What a call needs.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Need {
    /// Nothing, not even a login: programs that watch nodes have none.
    Nobody,
    /// A caller whom the cluster lets in. What is shown or changed beyond that is checked where it is known: the owner of
    /// a transaction, or which containers a list may name.
    Login,
    /// These permissions on the whole cluster.
    Cluster(Permissions),
    /// These permissions on the container that the call names; without any, one that the caller can see.
    Container(Permissions),
}

const fn cluster(permission: Permission) -> Need {
    Need::Cluster(Permissions::of(&[permission]))
}

const fn container(permissions: &[Permission]) -> Need {
    Need::Container(Permissions::of(permissions))
}

/// The calls by service, and the pages under an empty name.
pub const CALLS: &[(&str, &[(&str, Need)])] = &[
    (
        "phoenixmldb.v1.ContainerService",
        &[
            ("CreateContainer", container(&[Container])),
            ("GetContainer", container(&[])),
            ("ListContainers", Need::Login),
            ("DeleteContainer", container(&[Container])),
            // Setting an expiry needs `delete` too.
            ("UpdateContainer", container(&[Container])),
            // On both names. Grants go by name, so with less a rename could reveal, plant or remove documents.
            ("RenameContainer", container(&[Get, Put, Delete, Query, Container])),
        ],
    ),
    (
        "phoenixmldb.v1.DocumentService",
        &[
            ("PutDocument", container(&[Put])),
            ("PutDocuments", container(&[Put])),
            ("CreateDocuments", container(&[Put])),
            ("RestoreDocuments", container(&[Put])),
            ("GetDocument", container(&[Get])),
            ("GetDocuments", container(&[Get])),
            ("PutDocumentStream", container(&[Put])),
            ("GetDocumentStream", container(&[Get])),
            ("DocumentExists", container(&[Get])),
            ("DeleteDocument", container(&[Delete])),
            ("ListDocuments", container(&[Get])),
        ],
    ),
    (
        "phoenixmldb.v1.ChangeService",
        &[
            // A filter needs `query` too.
            ("ListChanges", container(&[Get])),
            ("ListVersions", container(&[Get])),
        ],
    ),
    (
        "phoenixmldb.v1.RuleService",
        &[
            // It needs `get` on the containers of the schema documents too.
            ("SetRules", container(&[Container])),
            ("GetRules", container(&[Get])),
            ("ValidateDocuments", container(&[Get])),
        ],
    ),
    (
        "phoenixmldb.v1.IndexService",
        &[
            ("CreateIndex", container(&[Container])),
            ("DropIndex", container(&[Container])),
            ("ListIndexes", container(&[])),
            ("RebuildIndexes", container(&[Container])),
            ("CancelIndexBuild", container(&[Container])),
        ],
    ),
    (
        "phoenixmldb.v1.QueryService",
        &[
            // On every container that the query names, also by a name that it computes.
            ("Execute", container(&[Query])),
            ("Explain", container(&[Query])),
            // On the container of stored modules, if the text imports any.
            ("Compile", container(&[Query])),
            ("DescribeContainer", container(&[Query])),
            ("ListQueries", cluster(Monitor)),
            ("ListQueryStatistics", cluster(Monitor)),
            ("KillQuery", cluster(Operate)),
            ("PrepareBulkUpdate", container(&[Query])),
            // `put` and `delete` are checked for each document that a batch changes.
            ("RunBulkUpdate", container(&[Query])),
        ],
    ),
    (
        // Transactions belong to who began them. To others their ids are unknown.
        "phoenixmldb.v1.TransactionService",
        &[
            ("BeginTransaction", Need::Login),
            ("TransactionGet", container(&[Get])),
            ("TransactionPut", container(&[Put])),
            // Its answer has all metadata of the document.
            ("TransactionSetMetadata", container(&[Get, Put])),
            ("TransactionDelete", container(&[Delete])),
            // `put` and `delete` are checked for each document that the query changes.
            ("TransactionExecute", container(&[Query])),
            ("CommitTransaction", Need::Login),
            ("RollbackTransaction", Need::Login),
            ("GetTransaction", Need::Login),
            ("ListTransactions", Need::Login),
        ],
    ),
    (
        // Each of these makes the calls for documents, containers and indexes that it needs, in the name of its caller.
        "phoenixmldb.v1.ApplicationService",
        &[
            ("Deploy", Need::Login),
            ("Undeploy", Need::Login),
            ("ListApplications", Need::Login),
            ("ListEndpoints", Need::Login),
            ("GetEndpoint", Need::Login),
            ("PutEndpoint", Need::Login),
            ("DeleteEndpoint", Need::Login),
            ("PutModule", Need::Login),
            ("DeleteModule", Need::Login),
        ],
    ),
    // Each call on the stream passes the gate again, with the needs of its own method.
    ("phoenixmldb.v1.MultiplexService", &[("Multiplex", Need::Login)]),
    (
        "phoenixmldb.v1.DeletionService",
        &[
            ("ListDeletedContainers", Need::Login),
            // Under another name, other users could read it.
            ("UndeleteContainer", container(&[Get, Put, Delete, Query, Container])),
            ("GetDeletedContainerSize", container(&[Container])),
            ("PurgeContainer", container(&[Container])),
            ("PurgeDeletedContainer", container(&[Container])),
            // It overrides the container's history.
            ("PurgeHistory", container(&[Delete, Container])),
        ],
    ),
    (
        "phoenixmldb.v1.RestoreService",
        &[
            ("StageBackup", cluster(Operate)),
            ("RestoreReplica", cluster(Operate)),
            ("EndRestore", cluster(Operate)),
            // It rewrites documents, removes names, and returns them.
            ("RepairDirectory", container(&[Get, Put, Delete])),
            ("CheckDirectory", container(&[Get])),
            ("DigestContainer", container(&[Get])),
            ("GetAgeCutoff", Need::Login),
            // Also needs `get` on some container.
            ("PinSnapshot", cluster(Monitor)),
            ("ListHistory", container(&[Get])),
            // Only while a restore hides the container, which must not have existed when the restore began.
            ("PrepareRestore", container(&[Put, Container])),
            ("RestoreVersions", container(&[Put, Container])),
        ],
    ),
    // The task makes the calls for documents in the name of its caller. To use the node's storage, it also needs `get` or `container`
    // on some container; to write a volume, `get` on all containers of the backup.
    ("phoenixmldb.v1.BackupService", &[("RunVolumeTask", cluster(Monitor))]),
    (
        "phoenixmldb.v1.StandbyService",
        &[
            // It replaces the users of the cluster.
            ("FollowPrimary", cluster(Admin)),
            ("SwitchOver", cluster(Operate)),
            ("PromoteStandby", cluster(Operate)),
            ("RemoveStandby", cluster(Operate)),
            ("CallPrimary", cluster(Replicate)),
            ("ExportVersions", cluster(Replicate)),
        ],
    ),
    (
        "phoenixmldb.admin.v1.ClusterService",
        &[
            ("GetCluster", cluster(Monitor)),
            ("WatchCluster", cluster(Monitor)),
            // Clients need it to find leaders.
            ("GetTopology", Need::Login),
            ("WatchTopology", Need::Login),
            ("Locate", container(&[Get])),
            ("ListEvents", cluster(Monitor)),
            ("CheckShards", cluster(Operate)),
            ("TransferLeadership", cluster(Operate)),
            ("SetMaintenance", cluster(Operate)),
            // Needs `operate`, or what a backup of all containers needs: `monitor`, and `get` on each of them.
            ("RecordBackup", Need::Login),
            ("MarkAtomicRestore", container(&[Container])),
            ("RemoveNode", cluster(Operate)),
            ("RebuildNode", cluster(Operate)),
            ("PostponeRebuild", cluster(Operate)),
            ("AcceptDataLoss", cluster(Operate)),
            ("RecoverQuorum", cluster(Operate)),
            ("FinalizeUpgrade", cluster(Operate)),
            ("ChangeSettings", cluster(Operate)),
            ("Rebalance", cluster(Operate)),
            ("SplitShard", cluster(Operate)),
            ("GetSecurity", cluster(Monitor)),
            ("GetNodeMetrics", cluster(Monitor)),
            ("SetSecurityLevel", cluster(Admin)),
            ("CreateJoinToken", cluster(Admin)),
        ],
    ),
    (
        "phoenixmldb.admin.v1.AccessService",
        &[
            ("WhoAmI", Need::Login),
            // It wants the old password.
            ("ChangePassword", Need::Login),
            ("ListUsers", cluster(Admin)),
            ("AddUser", cluster(Admin)),
            ("SetUser", cluster(Admin)),
            ("RemoveUser", cluster(Admin)),
            ("ListRoles", cluster(Admin)),
            ("SetRole", cluster(Admin)),
            ("RemoveRole", cluster(Admin)),
            ("ListKeys", cluster(Admin)),
            ("CreateKey", cluster(Admin)),
            ("CreateCertificate", cluster(Admin)),
            ("RemoveKey", cluster(Admin)),
            ("RequireLogin", cluster(Admin)),
            ("AllowHosts", cluster(Admin)),
            // Users, roles and API keys also need `get` on all containers, and password hashes need `admin`.
            ("ExportAccess", cluster(Monitor)),
            ("ImportAccess", cluster(Admin)),
            ("ListProviders", cluster(Admin)),
            ("SetProvider", cluster(Admin)),
            ("RemoveProvider", cluster(Admin)),
            ("MapGroup", cluster(Admin)),
            ("CheckToken", cluster(Admin)),
            ("GetSignIn", Need::Nobody),
            // Who does not trust a node yet sends it no login.
            ("GetAuthorities", Need::Nobody),
        ],
    ),
    ("grpc.health.v1.Health", &[("Check", Need::Nobody), ("Watch", Need::Nobody)]),
    ("grpc.reflection.v1.ServerReflection", &[("ServerReflectionInfo", Need::Login)]),
    ("grpc.reflection.v1alpha.ServerReflection", &[("ServerReflectionInfo", Need::Login)]),
    (
        "",
        &[
            ("health", Need::Nobody),
            ("live", Need::Nobody),
            ("ready", Need::Nobody),
            ("metrics", cluster(Monitor)),
            ("cluster/metrics", cluster(Monitor)),
        ],
    ),
];

/// What the call or page at a path needs: `/phoenixmldb.v1.DocumentService/PutDocument`, `/metrics`.
#[must_use]
pub fn need(path: &str) -> Need {
    let path = path.strip_prefix('/').unwrap_or(path);
    let find = |service: &str, method: &str| {
        let (_, methods) = CALLS.iter().find(|(known, _)| *known == service)?;
        methods.iter().find(|(known, _)| *known == method).map(|(_, need)| *need)
    };
    let call = path.split_once('/').filter(|(service, _)| !service.is_empty());
    call.and_then(|(service, method)| find(service, method)).or_else(|| find("", path)).unwrap_or(cluster(Admin))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    #[test]
    fn paths_lead_to_their_rows() {
        assert_eq!(need("/phoenixmldb.v1.DocumentService/PutDocument"), container(&[Put]));
        assert_eq!(need("/cluster/metrics"), cluster(Monitor));
        assert_eq!(need("/health"), Need::Nobody);
        for unknown in ["/", "", "/health/", "//health", "/phoenixmldb.v1.DocumentService/", "/a/PutDocument"] {
            assert_eq!(need(unknown), cluster(Admin), "{unknown}");
        }
    }

    #[test]
    fn no_call_has_two_rows() {
        let rows: Vec<(&str, &str)> = CALLS
            .iter()
            .flat_map(|(service, methods)| methods.iter().map(move |(method, _)| (*service, *method)))
            .collect();
        assert_eq!(rows.iter().collect::<BTreeSet<_>>().len(), rows.len());
    }
}
