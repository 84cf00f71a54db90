//! Creates global and unique indexes after the documents. A backup lists today's indexes, which need not have held for its
//! documents, and an index must not reject a document that the cluster held.

use crate::job::{JobError, Observer, POLL};
use phoenixmldb_client::v1::IndexInfo;
use phoenixmldb_client::{Client, Code};
use phoenixmldb_types::{IndexScope, shell};
use tokio::time::Instant;

fn is_local(definition: &str) -> bool {
    IndexScope::split_off(definition).1 == IndexScope::Local
}

/// The definitions from the first global or unique one on, so that the indexes keep their order.
pub(super) fn deferred(definitions: &[String]) -> &[String] {
    &definitions[definitions.iter().take_while(|definition| is_local(definition)).count()..]
}

/// Drops the global and unique indexes of an unfinished restore that still lacks documents. [`build_deferred`] creates those of the
/// backup again, and the result has a warning for each of the others.
pub(super) async fn drop_constraints(
    client: &Client,
    container: &str,
    saved: &[String],
) -> Result<Vec<String>, JobError> {
    let mut warnings = Vec::new();
    for index in client.list_indexes(container).await?.iter().filter(|index| !is_local(&index.definition)) {
        client.drop_index(container, &index.name, true).await?;
        if !saved.contains(&index.definition) {
            warnings.push(format!(
                "index {} of {container} was dropped, because it is not in the backup",
                index.definition
            ));
        }
    }
    Ok(warnings)
}

/// Waits until the index is no longer being built. `None`: it has been dropped.
async fn built(client: &Client, container: &str, mut index: IndexInfo) -> Result<Option<IndexInfo>, JobError> {
    let mut listed_at = Instant::now();
    while index.state == "building" {
        tokio::time::sleep(POLL).await;
        // A node whose map is older does not list the index yet.
        match client.list_indexes(container).await?.into_iter().find(|known| known.name == index.name) {
            Some(known) => (index, listed_at) = (known, Instant::now()),
            None if listed_at.elapsed() < client.options().request_timeout => {}
            None => return Ok(None),
        }
    }
    Ok(Some(index))
}

/// Returns when no index is being built any more, so that constraints hold before the container appears. The result has a warning
/// for each index that is not in force.
pub(super) async fn build_deferred(
    observer: &dyn Observer,
    client: &Client,
    container: &str,
    definitions: &[String],
) -> Result<Vec<String>, JobError> {
    let mut warnings = Vec::new();
    let mut created = Vec::new();
    for definition in deferred(definitions) {
        match client.create_index(container, definition, true).await {
            Ok(response) => created.extend(response.index),
            Err(error) if error.code() == Some(Code::InvalidArgument) => {
                let local = IndexScope::split_off(definition).0;
                let has_local = !is_local(definition) && client.create_index(container, local, true).await.is_ok();
                let outcome = if has_local { "is only a local index" } else { "was not created" };
                warnings.push(format!("index {definition} of {container} {outcome}: {error}"));
            }
            Err(error) => return Err(error.into()),
        }
    }
    for index in created {
        let name = index.name.clone();
        let rebuild = format!("phoenixmldb-cluster index rebuild {}", shell::operands([container, name.as_str()]));
        if index.state == "building" {
            observer.note(&format!("building index {name} of {container}; see: phoenixmldb-cluster ops ls"));
        }
        warnings.push(match built(client, container, index).await? {
            Some(index) if index.state == "complete" => continue,
            Some(index) if index.state == "failed" => format!(
                "index {name} of {container} has failed, and is only a local index: {}; correct the documents, and run: {rebuild}",
                index.failure
            ),
            Some(_) => format!("the build of index {name} of {container} was canceled; to resume it, run: {rebuild}"),
            None => format!("index {name} of {container} was dropped during the restore"),
        });
    }
    Ok(warnings)
}
