//! What a backup of an earlier time must not take from today's containers.

use crate::Container;
use crate::job::Observer;
use phoenixmldb_client::admin_v1::ClusterSnapshot;
use phoenixmldb_client::documents::ListOptions;
use phoenixmldb_client::{Client, Code};
use phoenixmldb_types::{ContainerName, Timestamp};

/// Gives a container the expiry that it had at `at`. Otherwise a copy that is rescued from a mistaken one would delete itself.
pub(super) fn rewind_expiry(cluster: &ClusterSnapshot, container: &mut Container, at: u64) {
    let mut changes = cluster.former_expiries.iter().filter(|former| former.container_id == container.id);
    if let Some(former) = changes.find(|former| at < former.until_timestamp) {
        container.expire_after_ms = Some(former.expire_after_ms).filter(|ms| *ms > 0);
    }
}

/// Says so if the name belonged to another container at `at`, because a restore will put other documents under it.
pub async fn note_other_holder(observer: &dyn Observer, client: &Client, name: &str, at: u64) {
    let first = ListOptions { page_size: 1, at_timestamp: Some(at), ..ListOptions::default() };
    let listed = client.list_documents_with(name, first).await;
    if listed.is_err_and(|error| error.code() == Some(Code::ContainerNotFound)) {
        observer.note(&format!(
            "at that time, the name {name} belonged to another container; these are the documents of the one that has it now"
        ));
    }
}

/// Names the containers that existed at `at`, and have been deleted since.
pub(super) async fn note_deleted(observer: &dyn Observer, client: &Client, wanted: &[ContainerName], at: u64) {
    for deleted in client.list_deleted_containers().await.unwrap_or_default() {
        let name = &deleted.name;
        let is_wanted = wanted.is_empty() || wanted.iter().any(|wanted| wanted.as_str() == name);
        if is_wanted && deleted.created_ms <= Timestamp(at).ms() && at < deleted.deleted_timestamp {
            observer.note(&format!(
                "container {name} is missing from this backup, because it was deleted later; to include it, first run: \
                 phoenixmldb-cluster container undelete {name}"
            ));
        }
    }
}
