//! Erases the history of deleted documents before their retention ends.

use crate::encoding::{read_list, read_name};
use crate::limits::{COLLECTED_DOCUMENTS_MAX, COLLECTED_VERSIONS_MAX};
use phoenixmldb_store::codec::{Reader, Writer};
use phoenixmldb_store::kv::Overlay;
use phoenixmldb_store::{Cf, KvError, Snapshot, keyspace, version_gc};
use phoenixmldb_types::{ContainerId, DocumentName, ShardId, Timestamp};
use std::ops::Range;

/// One entry removes a limited number of versions, so a leader proposes it until nothing is left.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Purge {
    pub container: ContainerId,
    /// Documents that exist at this timestamp are left alone.
    pub until: Timestamp,
    pub names: Vec<DocumentName>,
    /// Also all documents whose names begin with this text. The leader turns it into pages of names.
    pub prefix: Option<String>,
}

/// A document whose history a purge removes.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ErasedDocument {
    pub container: ContainerId,
    pub name: DocumentName,
    /// Only readers at these timestamps can notice the purge.
    pub lifetime: Range<Timestamp>,
}

impl Purge {
    pub(crate) fn write(&self, writer: Writer) -> Writer {
        let writer = writer.u64(self.container.0).u64(self.until.0).varint(self.names.len() as u64);
        let texts = self.names.iter().map(DocumentName::as_str).chain(self.prefix.as_deref());
        texts.fold(writer, |writer, text| writer.bytes(text.as_bytes()))
    }

    pub(crate) fn read(reader: &mut Reader<'_>) -> Result<Self, KvError> {
        Ok(Self {
            container: ContainerId(reader.u64()?),
            until: Timestamp(reader.u64()?),
            names: read_list(reader, read_name)?,
            prefix: if reader.is_empty() { None } else { Some(reader.text()?.to_owned()) },
        })
    }

    /// The next names under the prefix that have any version.
    pub fn page(
        &self,
        view: &dyn Snapshot,
        shard: ShardId,
        after: Option<&DocumentName>,
    ) -> Result<Vec<DocumentName>, KvError> {
        let mut names = Vec::new();
        while let Some(prefix) = self.prefix.as_ref().filter(|_| names.len() < COLLECTED_DOCUMENTS_MAX) {
            let after = names.last().or(after).map(DocumentName::as_str);
            let keys = keyspace::name_range(shard, self.container, prefix, after);
            let Some(pair) = view.scan(Cf::Write, keys).next() else { break };
            names.push(keyspace::parse_version(&pair?.0)?.1);
        }
        Ok(names)
    }

    /// Whether one of the named documents still has versions to erase.
    pub fn is_pending(&self, view: &dyn Snapshot, shard: ShardId) -> Result<bool, KvError> {
        for name in &self.names {
            let document = keyspace::document(shard, self.container, name);
            if version_gc::tombstone_with_history(view, &document, self.until)?.is_some() {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// What applying the command to this state erases.
    pub fn erased(&self, view: &dyn Snapshot, shard: ShardId) -> Result<Vec<ErasedDocument>, KvError> {
        let mut erased = Vec::new();
        for name in &self.names {
            let document = keyspace::document(shard, self.container, name);
            if let Some(lifetime) = version_gc::purged_lifetime(view, &document, self.until)? {
                erased.push(ErasedDocument { container: self.container, name: name.clone(), lifetime });
            }
        }
        Ok(erased)
    }

    pub(crate) fn apply(&self, overlay: &mut Overlay<'_>, shard: ShardId) -> Result<(), KvError> {
        let mut left = COLLECTED_VERSIONS_MAX;
        for name in &self.names {
            left -= version_gc::purge(overlay, &keyspace::document(shard, self.container, name), self.until, left)?;
            if left == 0 {
                break;
            }
        }
        Ok(())
    }
}
