//! The blocks of a document that is too large for one entry of the log arrive in many. An ordinary write then refers to them, so the
//! document appears at once or not at all. [`phoenixmldb_store::upload`] has what the shard stores meanwhile.
//!
//! Every command may be repeated, and may arrive late.

use crate::containers::is_deleted;
use crate::encoding::{read_document, read_list, write_document};
use crate::limits::UPLOADS_FORGOTTEN_MAX;
use crate::meta::{put_timestamp, timestamp};
use crate::outcome::{Outcome, Refusal};
use crate::txn::lock;
use phoenixmldb_store::codec::{Reader, Writer};
use phoenixmldb_store::keyspace::{self, MetaTag};
use phoenixmldb_store::kv::Overlay;
use phoenixmldb_store::upload::{self, Upload};
use phoenixmldb_store::{Cf, KvError, Snapshot};
use phoenixmldb_types::{ContainerId, DocumentName, ShardId, Timestamp};

/// `begun` is a timestamp of the oracle, and names the upload.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum UploadCommand {
    /// Stores blocks behind the `first` ones that the upload has. Refused with [`Refusal::Expired`] if it has fewer, or is closed.
    Add { begun: Timestamp, container: ContainerId, name: DocumentName, first: u32, blocks: Vec<Vec<u8>> },
    /// Removes the blocks, unless a write has taken them.
    Cancel { begun: Timestamp },
    /// Cancels and forgets the uploads that began below a timestamp.
    Forget { below: Timestamp },
}

impl UploadCommand {
    pub(crate) fn write(&self, writer: Writer) -> Writer {
        match self {
            Self::Add { begun, container, name, first, blocks } => {
                let writer = write_document(writer.u8(1).u64(begun.0), *container, name).u32(*first);
                blocks.iter().fold(writer.varint(blocks.len() as u64), |writer, block| writer.bytes(block))
            }
            Self::Cancel { begun } => writer.u8(2).u64(begun.0),
            Self::Forget { below } => writer.u8(3).u64(below.0),
        }
    }

    pub(crate) fn read(reader: &mut Reader<'_>) -> Result<Self, KvError> {
        Ok(match (reader.u8()?, Timestamp(reader.u64()?)) {
            (1, begun) => {
                let ((container, name), first) = (read_document(reader)?, reader.u32()?);
                let blocks = read_list(reader, |reader| Ok(reader.bytes()?.to_vec()))?;
                Self::Add { begun, container, name, first, blocks }
            }
            (2, begun) => Self::Cancel { begun },
            (3, below) => Self::Forget { below },
            (kind, _) => return Err(KvError::damaged("command", format!("unknown upload step {kind}"))),
        })
    }
}

pub(crate) fn apply(overlay: &mut Overlay<'_>, shard: ShardId, command: &UploadCommand) -> Result<Outcome, KvError> {
    let watermark = timestamp(overlay, shard, MetaTag::UploadWatermark)?;
    match command {
        UploadCommand::Add { begun, .. } if *begun < watermark => return Ok(Outcome::Refused(Refusal::Expired)),
        UploadCommand::Add { container, .. } if is_deleted(overlay, shard, *container)? => {
            return Ok(Outcome::Refused(Refusal::ContainerDropped(*container)));
        }
        UploadCommand::Add { begun, container, name, first, blocks } => {
            let document = keyspace::document(shard, *container, name);
            return add(overlay, shard, *begun, document, (*first, blocks));
        }
        UploadCommand::Cancel { begun } => {
            if remove_blocks(overlay, shard, *begun)? {
                upload::put(overlay, shard, *begun, &Upload::Closed);
            }
        }
        UploadCommand::Forget { below } => {
            put_timestamp(overlay, shard, MetaTag::UploadWatermark, watermark.max(*below));
            for begun in upload::below(overlay, shard, *below, UPLOADS_FORGOTTEN_MAX)? {
                if remove_blocks(overlay, shard, begun)? {
                    overlay.delete(Cf::Meta, keyspace::upload(shard, begun));
                }
            }
        }
    }
    Ok(Outcome::Done)
}

fn add(
    overlay: &mut Overlay<'_>,
    shard: ShardId,
    begun: Timestamp,
    document: Vec<u8>,
    (first, blocks): (u32, &[Vec<u8>]),
) -> Result<Outcome, KvError> {
    let present = match upload::get(overlay, shard, begun)? {
        Some(Upload::Open { document: of, blocks }) if of == document => Some(blocks),
        // A timestamp that is not from the oracle could be that of a version.
        None if overlay.scan(Cf::Block, keyspace::blocks(&document, begun)).next().is_none() => Some(0),
        Some(Upload::Open { .. } | Upload::Closed) | None => None,
    };
    // The highest labels are those of metadata and index entries.
    let end = i32::try_from(u64::from(first) + blocks.len() as u64).map(i32::unsigned_abs);
    match (present, end) {
        (Some(present), Ok(end)) if present >= end => {}
        (Some(present), Ok(end)) if present == first => {
            for (label, block) in (first..).zip(blocks) {
                overlay.put(Cf::Block, keyspace::block(&document, begun, label), block.clone());
            }
            upload::put(overlay, shard, begun, &Upload::Open { document, blocks: end });
        }
        _ => return Ok(Outcome::Refused(Refusal::Expired)),
    }
    Ok(Outcome::Done)
}

/// Removes the blocks of an open upload. False: they stay, because a prepared transaction may still commit them.
fn remove_blocks(overlay: &mut Overlay<'_>, shard: ShardId, begun: Timestamp) -> Result<bool, KvError> {
    let Some(Upload::Open { document, .. }) = upload::get(overlay, shard, begun)? else { return Ok(true) };
    let staged = lock::on(overlay, &document)?.and_then(|lock| lock.staged.into_put());
    if staged.is_some_and(|info| info.blocks.iter().any(|(_, version)| *version == begun)) {
        return Ok(false);
    }
    overlay.delete_range(Cf::Block, keyspace::blocks(&document, begun));
    Ok(true)
}
