//! The *tail* of a container's columns: the documents that have changed since its last segment was built.
//!
//! Every query reads them until the next one is, and finding a version in the database costs several times as much as evaluating a
//! fragment on its tree. Their versions are therefore cached, like their trees, so that a query pays only for the writes since the
//! query before.

use crate::cache::tail::TailVersions;
use crate::error::Result;
use crate::limits::{TAIL_DOCUMENT_BYTES_MAX, TAIL_DOCUMENTS_MAX};
use crate::replica::reader::{Document, DocumentVersion, View};
use crate::scale::scaled;
use crate::shard_run::ShardRun;
use phoenixmldb_store::mvcc::VersionInfo;
use phoenixmldb_types::DocumentName;
use phoenixmldb_xdm::Tree;
use std::collections::BTreeSet;
use std::sync::Arc;

/// The versions of these documents, and perhaps of others, as the reader sees them.
fn versions(run: &ShardRun<'_>, view: &View<'_>, names: &[DocumentName]) -> Result<Arc<TailVersions>> {
    let cache = &run.reader.caches.tails;
    let mut known = Arc::<TailVersions>::default();
    let mut changed = BTreeSet::new();
    if let Some(entry) = run.reader.cached(cache, &())
        && let Some(since) = view.changes_since(cache, &(), &entry)?
    {
        known = entry.value;
        changed = since;
    }
    let current = |name: &DocumentName| known.get(name).filter(|_| !changed.contains(name));
    if names.iter().all(|name| current(name).is_some()) {
        return Ok(known);
    }
    let version = |name: &DocumentName| match current(name) {
        Some(version) => Ok((name.clone(), version.clone())),
        None => Ok((name.clone(), view.version(name)?.map(|version| Arc::new(version.info)))),
    };
    Ok(run.reader.store(cache, &(), TailVersions(names.iter().map(version).collect::<Result<_>>()?)))
}

/// Visits the trees of those of some sorted documents that exist, until `visit` returns false. Returns the documents that are too
/// many or too large for the cache of trees.
pub(crate) fn each_tree(
    run: &ShardRun<'_>,
    names: Vec<DocumentName>,
    mut visit: impl FnMut(&Document<'_>, &Arc<Tree>) -> Result<bool>,
) -> Result<Vec<DocumentName>> {
    if names.is_empty() || names.len() > scaled(TAIL_DOCUMENTS_MAX) || !run.request().joined.is_empty() {
        return Ok(names);
    }
    let view = run.reader.view()?;
    let versions = versions(run, &view, &names)?;
    let mut larger = Vec::new();
    for name in names {
        let Some(Some(info)) = versions.get(&name) else { continue };
        if info.text_bytes > TAIL_DOCUMENT_BYTES_MAX {
            larger.push(name);
            continue;
        }
        let version = DocumentVersion { name, info: VersionInfo::clone(info) };
        let document = view.document(&version);
        run.task.checkpoint()?;
        if !visit(&document, &document.tree(&run.request().container_name, document.open()?)?)? {
            break;
        }
    }
    Ok(larger)
}
