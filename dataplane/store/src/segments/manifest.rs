//! Lists the segments of a text index, and how far the leader has got with the documents.

use super::journal::parse_name;
use super::keys::IndexKeys;
use crate::block;
use crate::codec::{Reader, Writer};
use crate::kv::{Cf, KvError, Snapshot};
use phoenixmldb_types::migrations::ColumnFormat;
use phoenixmldb_types::{DocumentName, Timestamp};

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Segment {
    pub id: u64,
    pub documents: u32,
    /// How many of them have changed since.
    pub removed: u32,
    /// How many of them have their terms but no positions, or have no columns.
    pub inexact: u32,
    /// The work that it took, in millionths of the most that one segment may take.
    pub fill_ppm: u32,
    pub format: ColumnFormat,
}

/// Entries of the journal that did not fit into one segment.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Window {
    /// The sequence number behind the last entry.
    pub end: u64,
    /// Their documents up to this one are done.
    pub after: DocumentName,
}

#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Manifest {
    /// Counts the updates. A segment has the revision that added it as its id.
    pub revision: u64,
    /// No change in the segments was committed later.
    pub newest: Timestamp,
    /// The last document of the first build so far, and how many it has looked at.
    pub built_until: Option<DocumentName>,
    pub built_documents: u64,
    pub window: Option<Window>,
    pub segments: Vec<Segment>,
}

/// A number that has to fit into 32 bits.
pub(super) fn read_u32(reader: &mut Reader<'_>) -> Result<u32, KvError> {
    u32::try_from(reader.varint()?).map_err(|_| KvError::damaged("text index", "a number is too large"))
}

impl Manifest {
    /// That of an index without updates is empty.
    pub fn get(snapshot: &dyn Snapshot, keys: &IndexKeys) -> Result<Self, KvError> {
        snapshot.get(Cf::Index, &keys.manifest())?.map_or_else(|| Ok(Self::default()), |bytes| Self::decode(&bytes))
    }

    pub(super) fn encode(&self) -> Vec<u8> {
        let name = |writer: Writer, name: Option<&DocumentName>| {
            writer.bytes(name.map_or("", DocumentName::as_str).as_bytes())
        };
        let mut writer = Writer::new().varint(self.revision).u64(self.newest.0).varint(self.built_documents);
        writer = name(writer, self.built_until.as_ref());
        writer = name(writer, self.window.as_ref().map(|window| &window.after));
        writer = writer.varint(self.window.as_ref().map_or(0, |window| window.end)).varint(self.segments.len() as u64);
        for Segment { id, documents, removed, inexact, fill_ppm, .. } in &self.segments {
            let numbers = [*documents, *removed, *inexact, *fill_ppm].map(u64::from);
            writer = numbers.into_iter().fold(writer.varint(*id), Writer::varint);
        }
        // Nodes of the previous release encode the manifest of an update again, and all replicas must store the same bytes.
        if self.segments.iter().any(|segment| segment.format != ColumnFormat::default()) {
            writer = self.segments.iter().map(|segment| segment.format.0.into()).fold(writer, Writer::varint);
        }
        block::encode(&writer.finish())
    }

    pub(super) fn decode(bytes: &[u8]) -> Result<Self, KvError> {
        let reader = &mut block::decode(bytes)?;
        let name = |bytes: &[u8]| (!bytes.is_empty()).then(|| parse_name(bytes)).transpose();
        let revision = reader.varint()?;
        let newest = Timestamp(reader.u64()?);
        let built_documents = reader.varint()?;
        let built_until = name(reader.bytes()?)?;
        let after = name(reader.bytes()?)?;
        let end = reader.varint()?;
        let mut segments = Vec::new();
        for _ in 0..reader.length()? {
            segments.push(Segment {
                id: reader.varint()?,
                documents: read_u32(reader)?,
                removed: read_u32(reader)?,
                inexact: read_u32(reader)?,
                fill_ppm: read_u32(reader)?,
                format: ColumnFormat::default(),
            });
        }
        if !reader.is_empty() {
            for segment in &mut segments {
                segment.format = ColumnFormat(read_u32(reader)?);
            }
        }
        let window = after.map(|after| Window { end, after });
        Ok(Self { revision, newest, built_until, built_documents, window, segments })
    }
}
