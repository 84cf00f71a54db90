//! Estimates the selectivity and size of indexes by building their entries for a random sample of one shard.

use super::advisor::Estimate;
use crate::limits::{SAMPLED_BYTES_MAX, SAMPLED_DOCUMENTS_MAX};
use phoenixmldb_executor::postings_of;
use phoenixmldb_protocol::indexing::indexer::Indexer;
use phoenixmldb_protocol::indexing::values::indexed_conditions;
use phoenixmldb_store::mvcc::{self, VersionInfo};
use phoenixmldb_store::posting::{self, Posting};
use phoenixmldb_store::{KvError, Snapshot, keyspace};
use phoenixmldb_types::{DeclaredIndex, DocumentName, IndexDefinition, IndexKey, MapContainer, ShardId, Timestamp};
use phoenixmldb_xquery::distribute::index_predicates::Condition;
use std::collections::BTreeMap;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::slice::from_ref;

/// Some documents of a container on one shard.
pub(super) struct Sample {
    shard: ShardId,
    /// In pseudo-random order. Names often follow dates or keys, so the first ones would be a biased sample.
    chosen: Vec<(DocumentName, VersionInfo)>,
    documents: u64,
    text_bytes: u64,
}

impl Sample {
    pub(super) fn draw(view: &dyn Snapshot, shard: ShardId, container: &MapContainer) -> Result<Self, KvError> {
        let mut sample = Self { shard, chosen: Vec::new(), documents: 0, text_bytes: 0 };
        let mut by_hash: BTreeMap<u64, (DocumentName, VersionInfo)> = BTreeMap::new();
        let mut after: Option<DocumentName> = None;
        let mut has_more = true;
        while has_more {
            let from = after.as_ref().map(DocumentName::as_str);
            let page;
            (page, has_more) = mvcc::list(view, shard, container.id, "", from, usize::MAX, Timestamp::MAX)?;
            after = page.last().map(|(name, _)| name.clone());
            has_more &= after.is_some();
            for (name, info) in page.into_iter().filter(|(_, info)| info.media_type.is_none()) {
                sample.documents += 1;
                sample.text_bytes += info.text_bytes;
                by_hash.insert(BuildHasherDefault::<DefaultHasher>::new().hash_one(name.as_str()), (name, info));
                if by_hash.len() > SAMPLED_DOCUMENTS_MAX {
                    by_hash.pop_last();
                }
            }
        }
        let mut bytes = 0;
        for (name, info) in by_hash.into_values() {
            if bytes + info.text_bytes <= SAMPLED_BYTES_MAX {
                bytes += info.text_bytes;
                sample.chosen.push((name, info));
            }
        }
        Ok(sample)
    }

    /// The estimate for an index that costs nothing and selects nothing, in a container with this many shards.
    pub(super) fn best_case(&self, shards: u64) -> Estimate {
        let sampled = self.chosen.len() as u64;
        Estimate {
            documents: self.documents * shards,
            text_bytes: self.text_bytes * shards,
            sampled,
            ..Estimate::default()
        }
    }

    /// `examples` are conditions that the index is meant for.
    pub(super) fn estimate(
        &self,
        view: &dyn Snapshot,
        container: &MapContainer,
        definition: &IndexDefinition,
        examples: &[Condition],
        shards: u64,
    ) -> Result<Estimate, KvError> {
        let index = DeclaredIndex::new(definition.clone(), IndexKey(1), 1);
        let prefix = keyspace::container(self.shard, container.id);
        let searches = indexed_conditions(from_ref(&index), examples);
        let mut selected: Vec<u64> = vec![0; searches.len()];
        let mut index_bytes: u64 = 0;
        let mut indexer = Indexer::of_one(&index);
        for (name, info) in &self.chosen {
            let document = keyspace::document(self.shard, container.id, name);
            let (postings, _) = postings_of(view, &document, info, &mut indexer).map_err(|damaged| damaged.error)?;
            let keys: Vec<Vec<u8>> = postings.entries.iter().map(|entry| Posting::key(entry, &document)).collect();
            index_bytes += keys.iter().map(|key| key.len() as u64).sum::<u64>();
            for (count, (index, values)) in selected.iter_mut().zip(&searches) {
                let mut ranges = values.iter().flat_map(|range| posting::ranges(range, &prefix, index.key));
                *count += u64::from(ranges.any(|range| keys.iter().any(|key| range.contains(key))));
            }
        }
        let estimate = self.best_case(shards);
        Ok(Estimate {
            index_bytes: (index_bytes / estimate.sampled.max(1)).saturating_mul(estimate.documents),
            selected: selected.into_iter().min().unwrap_or(estimate.sampled),
            ..estimate
        })
    }
}

#[cfg(test)]
mod tests {
    use super::super::advisor::definition_for;
    use super::super::advisor::tests::condition;
    use super::*;
    use phoenixmldb_store::kv::Overlay;
    use phoenixmldb_store::{EncodedDocument, Kv, MemoryKv};
    use phoenixmldb_types::{ContainerId, ContainerName};
    use phoenixmldb_xdm::ParseOptions;

    #[test]
    fn a_sample_is_not_misled_by_values_that_follow_the_names() {
        let container = MapContainer {
            name: ContainerName::parse("c").unwrap(),
            id: ContainerId(1),
            created_ms: 0,
            strip_whitespace: false,
            shard_key_path: None,
            indexes: [].into(),
            index_changes: Default::default(),
            placement: Default::default(),
            original_name: None,
            restored_at: None,
            name_vacated_at: None,
            name_held_during: None,
            has_scalar_keys: false,
            labels: Default::default(),
            retention: Default::default(),
            rules: Default::default(),
        };
        let kv = MemoryKv::default();
        let empty = kv.snapshot();
        let mut overlay = Overlay::new(&*empty);
        for number in 0..1_000 {
            let xml = format!("<o n='{number}'>word{number} common<p>{}</p></o>", " ".repeat(400));
            let document = EncodedDocument::from_xml(xml.as_bytes(), &ParseOptions::default()).unwrap();
            let key =
                keyspace::document(ShardId(0), container.id, &DocumentName::parse(&format!("{number:04}")).unwrap());
            mvcc::put(&mut overlay, &key, &document, Timestamp(1)).unwrap();
        }
        let batch = overlay.into_batch();
        drop(empty);
        kv.write(batch).unwrap();
        let view = kv.snapshot();
        let sample = Sample::draw(&*view, ShardId(0), &container).unwrap();
        for (path, percent) in [
            ("/o[@n = '7']", 0..2),
            ("/o[@n >= 500]", 40..60),
            ("/o[@n < 30]", 0..10),
            ("/o[. contains text 'word7']", 0..2),
            ("/o[. contains text 'common']", 100..101),
        ] {
            let example = condition(path);
            let definition = definition_for(&example).unwrap();
            let estimate = sample.estimate(&*view, &container, &definition, &[example], 4).unwrap();
            assert!(percent.contains(&(estimate.selected * 100 / estimate.sampled)), "{path}: {estimate:?}");
            assert!(estimate.documents == 4_000 && estimate.index_bytes > 4_000, "{path}: {estimate:?}");
        }
    }
}
