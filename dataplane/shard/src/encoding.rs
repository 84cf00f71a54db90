//! Fields that several encodings of this crate share: those of commands, outcomes, locks and transaction records.

use phoenixmldb_store::KvError;
use phoenixmldb_store::codec::{Reader, Writer};
use phoenixmldb_types::{ContainerId, DocumentName, ShardId, Timestamp, TxnId};

/// First byte of commands, outcomes and requests: the version of their encodings.
pub(crate) const ENCODING: u8 = 1;

pub(crate) fn write_txn(writer: Writer, txn: TxnId) -> Writer {
    writer.u32(txn.anchor.0).u64(txn.start_ts.0)
}

pub(crate) fn read_txn(reader: &mut Reader<'_>) -> Result<TxnId, KvError> {
    Ok(TxnId { anchor: ShardId(reader.u32()?), start_ts: Timestamp(reader.u64()?) })
}

pub(crate) fn read_name(reader: &mut Reader<'_>) -> Result<DocumentName, KvError> {
    DocumentName::parse(reader.text()?).map_err(|error| KvError::damaged("name", error.to_string()))
}

pub(crate) fn write_document(writer: Writer, container: ContainerId, name: &DocumentName) -> Writer {
    writer.u64(container.0).bytes(name.as_str().as_bytes())
}

pub(crate) fn read_document(reader: &mut Reader<'_>) -> Result<(ContainerId, DocumentName), KvError> {
    Ok((ContainerId(reader.u64()?), read_name(reader)?))
}

pub(crate) fn write_documents(writer: Writer, documents: &[(ContainerId, DocumentName)]) -> Writer {
    let writer = writer.varint(documents.len() as u64);
    documents.iter().fold(writer, |writer, (container, name)| write_document(writer, *container, name))
}

pub(crate) fn write_shards(writer: Writer, shards: &[ShardId]) -> Writer {
    shards.iter().fold(writer.varint(shards.len() as u64), |writer, shard| writer.u32(shard.0))
}

/// Reads the number of items, then the items.
pub(crate) fn read_list<T>(
    reader: &mut Reader<'_>,
    mut item: impl FnMut(&mut Reader<'_>) -> Result<T, KvError>,
) -> Result<Vec<T>, KvError> {
    let count = reader.length()?;
    (0..count).map(|_| item(reader)).collect()
}

pub(crate) fn write_option<T>(writer: Writer, value: Option<&T>, write: impl FnOnce(&T, Writer) -> Writer) -> Writer {
    match value {
        None => writer.u8(0),
        Some(value) => write(value, writer.u8(1)),
    }
}

pub(crate) fn read_option<T>(
    reader: &mut Reader<'_>,
    read: impl FnOnce(&mut Reader<'_>) -> Result<T, KvError>,
) -> Result<Option<T>, KvError> {
    if reader.u8()? == 0 { Ok(None) } else { read(reader).map(Some) }
}
