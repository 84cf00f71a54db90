//! Rejects an update that cannot fit into a transaction, before it has selected, rebuilt and encoded all its documents.
//!
//! The size of a change is known only once it is encoded, so a sample of the documents is encoded. The estimate counts the
//! largest eighth of the sample as empty. By the Dvoretzky-Kiefer-Wolfowitz inequality, it then exceeds the true size in
//! about one of ten million cases, however skewed the sizes are. An update that passes is still checked exactly.

use crate::limits::{
    UPDATE_GROWTH_FACTOR, UPDATE_SAMPLE_DOCUMENTS, UPDATE_SAMPLE_IGNORED_DOCUMENTS, UPDATE_SAMPLED_DOCUMENTS_MIN,
};
use crate::resolver::held_documents::Origin;
use crate::resolver::reader::ClusterReader;
use crate::updates::addresses::Address;
use crate::updates::writes::encode_node;
use phoenixmldb_protocol::error::CoordinatorError;
use phoenixmldb_shard::Change;
use phoenixmldb_xdm::error::Result;
use phoenixmldb_xdm::update::{PendingUpdates, Primitive, Update};
use phoenixmldb_xdm::{Node, NodeKind, Tree};
use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use xxhash_rust::xxh3::xxh3_64;

/// The stored documents that the updates rewrite. `None` if documents are also stored or deleted by name, which may
/// replace any of them.
fn rewritten_documents(updates: &PendingUpdates) -> Option<Vec<&Arc<Tree>>> {
    if updates.documents().next().is_some() {
        return None;
    }
    let mut rewritten = HashMap::new();
    let mut deleted = HashSet::new();
    for Primitive { target, update } in updates.primitives() {
        match update {
            Update::Put(_) => return None,
            Update::Delete if target.kind() == NodeKind::Document => deleted.extend([target.tree.serial()]),
            _ => rewritten.extend([(target.tree.serial(), &target.tree)]),
        }
    }
    rewritten.retain(|serial, tree| !deleted.contains(serial) && Origin::of(tree).is_some());
    Some(rewritten.into_values().collect())
}

/// A lower limit for the size of all `documents`, from the sizes of a sample.
fn extrapolate(mut sample_bytes: Vec<u64>, documents: usize) -> u64 {
    sample_bytes.sort_unstable();
    let counted: u64 = sample_bytes.iter().rev().skip(UPDATE_SAMPLE_IGNORED_DOCUMENTS).sum();
    counted.saturating_mul(documents as u64) / UPDATE_SAMPLE_DOCUMENTS as u64
}

impl ClusterReader {
    /// As [`Self::check_update_size`], while the query still adds updates. It skips the check until there are enough new
    /// ones to change its result.
    pub(crate) fn check_growing_update(&self, updates: &PendingUpdates) -> Result<()> {
        let count = updates.len() as u64;
        if count < self.next_size_check.load(Ordering::Relaxed) {
            return Ok(());
        }
        let bytes = self.check_update_size(updates)?;
        let at_limit = count.saturating_mul(self.coordinator.transaction_bytes_max()).checked_div(bytes);
        self.next_size_check.store(at_limit.unwrap_or(0).max(count + count / 8), Ordering::Relaxed);
        Ok(())
    }

    /// Returns the estimated size of the changes, or 0 if they are too few to be worth a sample. Blocks the thread.
    pub(crate) fn check_update_size(&self, updates: &PendingUpdates) -> Result<u64> {
        let max = self.coordinator.transaction_bytes_max();
        let bytes = self.estimate(updates, max).unwrap_or(0);
        if bytes > max {
            return Err(self.query_error(CoordinatorError::TransactionTooLarge { bytes, max }));
        }
        Ok(bytes)
    }

    /// `None` also if an update is invalid, which applying all of them reports.
    fn estimate(&self, updates: &PendingUpdates, bytes_max: u64) -> Option<u64> {
        (updates.len() >= UPDATE_SAMPLED_DOCUMENTS_MIN).then_some(())?;
        let mut documents = rewritten_documents(updates)?;
        let text_bytes: u64 = documents.iter().filter_map(|tree| tree.facts()).map(|facts| facts.bytes).sum();
        (documents.len() >= UPDATE_SAMPLED_DOCUMENTS_MIN && text_bytes * UPDATE_GROWTH_FACTOR >= bytes_max)
            .then_some(())?;
        // Every n-th document could match a pattern in the data.
        documents
            .sort_by_cached_key(|tree| Origin::of(tree).map(|origin| xxh3_64(origin.key.name.as_str().as_bytes())));
        let sampled: HashSet<u64> = documents.iter().take(UPDATE_SAMPLE_DOCUMENTS).map(|tree| tree.serial()).collect();
        let mut sample = PendingUpdates::new();
        for Primitive { target, update } in updates.primitives() {
            if sampled.contains(&target.tree.serial()) {
                sample.push(target.clone(), update.clone());
            }
        }
        sample.check(0).ok()?;
        let applied = sample.apply(true).ok()?;
        let sizes = applied.trees.iter().map(|(before, after)| self.change_bytes(before, after));
        Some(extrapolate(sizes.collect::<Option<_>>()?, documents.len()))
    }

    /// What the new content of a document counts against the limit of its transaction.
    fn change_bytes(&self, before: &Tree, after: &Arc<Tree>) -> Option<u64> {
        let address = Address::of(before)?;
        let content = encode_node(&Node::root_of(after), Some(before), "", before.facts()?.is_json).ok()?;
        let Change::Put(mut content) = self.put(&address, content, Origin::of(before)?.content.as_ref()).ok()? else {
            return None;
        };
        let container = self.container_at(&address).ok()?;
        for automatic in container.index_changes.added.iter().filter(|index| index.is_automatic()) {
            content.postings.entries.retain(|posting| posting.index() != automatic.key);
        }
        Some((content.encoded_bytes() + content.posting_bytes() + address.key.name.as_str().len()) as u64)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_few_large_documents_in_the_sample_do_not_raise_the_estimate() {
        let mut sample = vec![1_000; UPDATE_SAMPLE_DOCUMENTS];
        assert_eq!(extrapolate(sample.clone(), 100_000), 87_500_000);
        sample[..UPDATE_SAMPLE_IGNORED_DOCUMENTS].fill(1 << 20);
        assert_eq!(extrapolate(sample, 100_000), 87_500_000);
    }
}
