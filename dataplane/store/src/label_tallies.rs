//! The labels that a container has ever had on a shard, and the [`Tally`] of each. A container without labels has none of these keys.
//!
//! | after the key of the container's tally | value |
//! |---|---|
//! | 0 | the labels |
//! | 1, label | the tally of the newest versions with that label |

use crate::codec::{Reader, Writer};
use crate::keyspace::{self, FORMAT};
use crate::kv::{Cf, KvError, Overlay, Snapshot};
use crate::mvcc::{self, Record};
use crate::tally::{self, Tally};
use crate::version::{VersionInfo, parse_label};
use phoenixmldb_types::{ContainerId, Label, Labels, ShardId, Timestamp};

fn list_key(shard: ShardId, container: ContainerId) -> Vec<u8> {
    Writer::new().raw(&tally::key(shard, container)).u8(0).finish()
}

fn tally_key(shard: ShardId, container: ContainerId, label: &Label) -> Vec<u8> {
    Writer::new().raw(&tally::key(shard, container)).u8(1).raw(label.as_str().as_bytes()).finish()
}

/// In the order of their first use. A label stays listed without documents, because earlier versions may have it.
pub fn labels(view: &dyn Snapshot, shard: ShardId, container: ContainerId) -> Result<Vec<Label>, KvError> {
    let Some(value) = view.get(Cf::Meta, &list_key(shard, container))? else { return Ok(Vec::new()) };
    let mut reader = Reader::new("labels", &value);
    reader.version(FORMAT)?;
    let mut labels = Vec::new();
    while !reader.is_empty() {
        labels.push(parse_label(reader.text()?)?);
    }
    Ok(labels)
}

/// The label of the newest version of a document; `None` if the container has no labels here, or the document does not exist.
pub fn current(view: &dyn Snapshot, document: &[u8]) -> Result<Option<Label>, KvError> {
    let (shard, container) = keyspace::place_of(document)?;
    if view.get(Cf::Meta, &list_key(shard, container))?.is_none() {
        return Ok(None);
    }
    Ok(mvcc::record_at(view, document, Timestamp::MAX)?.and_then(Record::into_put).map(|info| info.label))
}

/// Counts one version of a document in place of another.
pub(crate) fn replace(
    overlay: &mut Overlay<'_>,
    (shard, container): (ShardId, ContainerId),
    old: Option<&VersionInfo>,
    new: Option<&VersionInfo>,
) -> Result<(), KvError> {
    for (old, new) in [(old, None), (None, new)] {
        let Some(label) = old.or(new).map(|info| &info.label).filter(|label| !label.is_none()) else { continue };
        let key = tally_key(shard, container, label);
        let known = tally::get(overlay, &key)?;
        if known.is_none() {
            let listed = overlay.get(Cf::Meta, &list_key(shard, container))?;
            let listed = Writer::new().raw(listed.as_deref().unwrap_or(&[FORMAT]));
            overlay.put(Cf::Meta, list_key(shard, container), listed.bytes(label.as_str().as_bytes()).finish());
        }
        let mut counted = known.unwrap_or_default();
        counted.replace(old, new);
        overlay.put(Cf::Meta, key, counted.encode());
    }
    Ok(())
}

/// As [`tally::newest`], for the documents with these labels.
pub fn newest(
    view: &dyn Snapshot,
    (shard, container): (ShardId, ContainerId),
    covered: &Labels,
) -> Result<Option<Tally>, KvError> {
    let Some(all) = tally::newest(view, shard, container)? else { return Ok(None) };
    let has_unlabeled = covered.covers(&Label::NONE);
    let mut counted = if has_unlabeled { all } else { Tally::default() };
    for label in labels(view, shard, container)?.iter().filter(|label| covered.covers(label) != has_unlabeled) {
        let of_label = tally::get(view, &tally_key(shard, container, label))?.unwrap_or_default();
        counted = counted.combined(of_label, if has_unlabeled { u64::saturating_sub } else { u64::saturating_add });
    }
    Ok(Some(counted))
}

/// For a container that is dropped.
pub fn remove(overlay: &mut Overlay<'_>, shard: ShardId, container: ContainerId) -> Result<(), KvError> {
    for label in labels(overlay, shard, container)? {
        overlay.delete(Cf::Meta, tally_key(shard, container, &label));
        overlay.delete(Cf::Meta, list_key(shard, container));
    }
    Ok(())
}
