//! Creates global and unique indexes after the documents. The release that took the backup may have seen other values in them, as
//! 0.6.0 did in JSON arrays, and an index must not reject a document that the cluster held.

use crate::job::{Cause, JobError, Observer, POLL};
use phoenixmldb_client::Client;
use phoenixmldb_types::{IndexScope, shell};
use tokio::time::Instant;

/// The definitions from the first global or unique one on, so that the indexes keep their order.
pub(super) fn deferred(definitions: &[String]) -> &[String] {
    let is_local = |definition: &&String| IndexScope::split_off(definition).1 == IndexScope::Local;
    &definitions[definitions.iter().take_while(is_local).count()..]
}

/// Returns when each of them is complete or has failed, so that constraints hold before the container appears. The result says why
/// indexes have failed.
pub(super) async fn build_deferred(
    observer: &dyn Observer,
    client: &Client,
    container: &str,
    definitions: &[String],
) -> Result<Vec<String>, JobError> {
    let mut failures = Vec::new();
    let mut created = Vec::new();
    for definition in deferred(definitions) {
        created.extend(client.create_index(container, definition, true).await?.index);
    }
    for mut index in created {
        let rebuild =
            format!("phoenixmldb-cluster index rebuild {}", shell::operands([container, index.name.as_str()]));
        if index.state == "building" {
            observer.note(&format!("building index {} of {container}; see: phoenixmldb-cluster ops ls", index.name));
        }
        let mut listed_at = Instant::now();
        while index.state == "building" {
            tokio::time::sleep(POLL).await;
            // A node whose map is older does not list the index yet.
            match client.list_indexes(container).await?.into_iter().find(|known| known.name == index.name) {
                Some(known) => (index, listed_at) = (known, Instant::now()),
                None if listed_at.elapsed() < client.options().request_timeout => {}
                None => {
                    let why = format!("index {} of {container} was dropped during the restore", index.name);
                    return Err(JobError::new(Cause::Failed, why).next("repeat the command"));
                }
            }
        }
        match index.state.as_str() {
            "complete" => {}
            "failed" => failures.push(format!(
                "index {} of {container} has failed, and is only a local index: {}; correct the documents, and run: {rebuild}",
                index.name, index.failure
            )),
            _ => {
                let why = format!("the build of index {} of {container} was canceled", index.name);
                return Err(JobError::new(Cause::Failed, why).next(format!("run {rebuild}, and repeat the command")));
            }
        }
    }
    Ok(failures)
}
