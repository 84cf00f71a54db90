//! Verifies that every stored version of a shard decodes together with its blocks. Holds one block at a time.

use crate::block::DecodeError;
use crate::encode::decode_block;
use crate::kv::{Cf, KvError, Snapshot};
use crate::version::{Record, VersionInfo};
use crate::{content, keyspace, metadata, posting};
use phoenixmldb_types::{ContainerId, DocumentName, ShardId, Timestamp};
use phoenixmldb_xdm::{EventSink, QName, SinkError};

/// Most faults that are described for one shard, in faults: a failed disk damages millions, and the rest are counted.
const FAULTS_LISTED_MAX: usize = 20;

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Fault {
    /// Container, name and version number. `None` if not even the key can be read.
    pub version: Option<(ContainerId, DocumentName, Timestamp)>,
    pub reason: String,
}

#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct ShardReport {
    /// Versions with content that were examined, whether intact or not.
    pub versions: u64,
    /// The blocks of those versions. A block that versions share counts for each of them.
    pub blocks: u64,
    pub fault_count: u64,
    /// The first of the faults.
    pub faults: Vec<Fault>,
}

impl ShardReport {
    fn add_fault(&mut self, version: Option<(ContainerId, DocumentName, Timestamp)>, reason: String) {
        self.fault_count += 1;
        if self.faults.len() < FAULTS_LISTED_MAX {
            self.faults.push(Fault { version, reason });
        }
    }
}

/// Verifies all versions of a shard. If the database cannot continue its scan, that is the last fault.
#[must_use]
pub fn verify_shard(snapshot: &dyn Snapshot, shard: ShardId) -> ShardReport {
    let mut report = ShardReport::default();
    for pair in snapshot.scan(Cf::Write, keyspace::shard_range(shard)) {
        let (key, value) = match pair {
            Ok(pair) => pair,
            Err(error) => {
                report.add_fault(None, format!("the remaining versions cannot be read: {error}"));
                break;
            }
        };
        if let Err(reason) = verify_record(snapshot, &key, &value, &mut report) {
            report.add_fault(keyspace::parse_version(&key).ok(), reason);
        }
    }
    report
}

fn verify_record(snapshot: &dyn Snapshot, key: &[u8], value: &[u8], report: &mut ShardReport) -> Result<(), String> {
    let text = |error: KvError| error.to_string();
    let (container, ..) = keyspace::parse_version(key).map_err(text)?;
    let (document, commit_ts) = keyspace::split_version(key).map_err(text)?;
    let record = Record::decode(value, commit_ts).map_err(text)?;
    // Deletions and the entries of name directories have no content.
    let Some(info) = record.into_put().filter(|_| !container.is_directory()) else { return Ok(()) };
    report.versions += 1;
    report.blocks += info.blocks.len() as u64;
    verify_blocks(snapshot, document, &info)
}

fn verify_blocks(snapshot: &dyn Snapshot, document: &[u8], info: &VersionInfo) -> Result<(), String> {
    let mut nesting = Nesting::default();
    for (place, (label, _)) in info.blocks.iter().enumerate() {
        let block = content::block(snapshot, document, info, place);
        let decoded = block.map_err(|damaged| DecodeError::from(damaged.error)).and_then(|block| match *label {
            metadata::LABEL => metadata::decode(&block).map(drop).map_err(DecodeError::from),
            posting::LABEL => posting::decode(&block).map(drop).map_err(DecodeError::from),
            _ => decode_block(&block, &mut nesting),
        });
        decoded.map_err(|error| format!("block {} of {}: {error}", place + 1, info.blocks.len()))?;
    }
    if nesting.depth > 0 || info.content_blocks() == 0 {
        return Err("the content is incomplete".to_owned());
    }
    Ok(())
}

/// Checks that every element ends, which it does not if intact blocks are listed in the wrong order or number.
#[derive(Default)]
struct Nesting {
    depth: u64,
}

impl EventSink for Nesting {
    fn start_element(&mut self, _: &QName) -> Result<(), SinkError> {
        self.depth += 1;
        Ok(())
    }

    fn attribute(&mut self, _: &QName, _: &str, _: bool) -> Result<(), SinkError> {
        Ok(())
    }

    fn end_element(&mut self) -> Result<(), SinkError> {
        let unopened = || SinkError::Other("an element ends that has not begun".to_owned());
        self.depth = self.depth.checked_sub(1).ok_or_else(unopened)?;
        Ok(())
    }

    fn text(&mut self, _: &str) -> Result<(), SinkError> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kv::Overlay;
    use crate::memory::{MemoryKv, change};
    use crate::{EncodedDocument, Kv, block, mvcc};
    use phoenixmldb_xdm::ParseOptions;

    const SHARD: ShardId = ShardId(2);

    fn key(name: &str) -> Vec<u8> {
        keyspace::document(SHARD, ContainerId(7), &DocumentName::parse(name).unwrap())
    }

    fn put(kv: &MemoryKv, name: &str, text: &str, at: u64) -> VersionInfo {
        let content = EncodedDocument::from_text(text.as_bytes(), &ParseOptions::default()).unwrap();
        change(kv, |overlay| mvcc::put(overlay, &key(name), &content, Timestamp(at))).unwrap()
    }

    /// Damages the first version of `large` and returns the only fault.
    fn fault_after(damage: impl FnOnce(&mut Overlay<'_>, VersionInfo)) -> String {
        let kv = MemoryKv::default();
        let info = put(&kv, "large", &format!("<!DOCTYPE a><a>{}</a>", "<b>some text</b>".repeat(5_000)), 1);
        put(&kv, "large", "<a/>", 2);
        put(&kv, "small", r#"{"a": [1, null]}"#, 3);
        let intact = verify_shard(&*kv.snapshot(), SHARD);
        assert_eq!((intact.versions, intact.blocks, intact.fault_count), (3, info.blocks.len() as u64 + 2, 0));
        change(&kv, |overlay| damage(overlay, info));
        let mut report = verify_shard(&*kv.snapshot(), SHARD);
        assert_eq!(report.fault_count, 1, "{report:?}");
        let fault = report.faults.remove(0);
        assert_eq!(fault.version, Some((ContainerId(7), DocumentName::parse("large").unwrap(), Timestamp(1))));
        fault.reason
    }

    #[test]
    fn every_kind_of_damage_to_an_old_version_is_found() {
        let second = keyspace::block(&key("large"), Timestamp(1), 1);
        let record = keyspace::version(&key("large"), Timestamp(1));
        let mut flipped = block::encode(b"payload");
        *flipped.last_mut().unwrap() ^= 1;
        let cases = [
            (fault_after(|overlay, _| overlay.delete(Cf::Block, second.clone())), "it is missing"),
            (fault_after(|overlay, _| overlay.put(Cf::Block, second.clone(), flipped)), "checksum mismatch"),
            (fault_after(|overlay, _| overlay.put(Cf::Block, second.clone(), block::encode(&[0, 250]))), "event 250"),
            (fault_after(|overlay, _| overlay.put(Cf::Write, record.clone(), vec![1, 9])), "unknown kind 9"),
            (
                fault_after(|overlay, mut info| {
                    info.blocks.truncate(1);
                    overlay.put(Cf::Write, record.clone(), Record::Put(info).encode());
                }),
                "incomplete",
            ),
        ];
        for (reason, expected) in cases {
            assert!(reason.contains(expected), "{reason}");
        }
    }

    #[test]
    fn faults_beyond_the_limit_are_only_counted() {
        let kv = MemoryKv::default();
        for at in 1..=30 {
            put(&kv, "a", "<a/>", at);
        }
        change(&kv, |overlay| overlay.delete_range(Cf::Block, keyspace::shard_range(SHARD)));
        let report = verify_shard(&*kv.snapshot(), SHARD);
        assert_eq!((report.fault_count, report.faults.len()), (30, FAULTS_LISTED_MAX));
    }
}
