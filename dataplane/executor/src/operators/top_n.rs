//! Sends only the tuples that can be among the first ones of a sorted result.

use super::writer::Writer;
use crate::access::scan::Scan;
use crate::error::{Result, query_error};
use crate::limits::{ATTACHED_DOCUMENTS_BYTES_MAX, FIRST_BYTES_KEPT_MAX, FIRST_TUPLES_KEPT_MIN};
use crate::replica::reader::DocumentVersion;
use crate::scale::scaled;
use crate::shard_run::ShardRun;
use crate::tuples::tuple;
use phoenixmldb_protocol::transport::{DocumentContent, Output, SelectedDocument};
use phoenixmldb_store::limits::UNCHANGED_BLOCKS_MIN;
use phoenixmldb_xdm::atomic::Moment;
use phoenixmldb_xdm::{Item, Sequence, Tree, size};
use phoenixmldb_xquery::distribute::{Kinds, Runner, SortKeys, Sorting};
use std::sync::Arc;

/// How many items of a sorted result are wanted.
#[derive(Clone, Copy)]
pub(crate) struct TopN<'a> {
    pub(crate) items: u64,
    pub(crate) sorting: &'a Sorting,
    pub(crate) current: Moment,
}

impl TopN<'_> {
    /// For each tuple, whether it has one of the first items. `items` gives the number of items of a tuple.
    pub(super) fn winners(self, keys: Vec<SortKeys>, items: impl Fn(usize) -> u64) -> Result<Vec<bool>> {
        let mut is_winner = vec![false; keys.len()];
        let mut found = 0;
        for tuple in self.sorting.order(keys, self.current).map_err(query_error)? {
            if found >= self.items {
                break;
            }
            found += items(tuple);
            is_winner[tuple] = true;
        }
        Ok(is_winner)
    }
}

/// Sends the winners in document order, so that tuples with equal keys keep that order on the coordinator. Sends some
/// more if holding them would take too much memory.
pub(crate) fn top_n(scan: Scan<'_>, runner: &mut Runner, wanted: TopN<'_>) -> Result<()> {
    let run = scan.run;
    let sort_keys = run.request().sort_keys;
    let mut writer = Writer::new(run);
    let mut kinds = Kinds::default();
    let mut held = Contenders { wanted, tuples: Vec::new(), bytes: 0 };
    scan.each_result(runner, |document, tree, results| {
        for result in results.iter() {
            let (keys, items) = tuple(&result, sort_keys)?;
            let items = items.len() as u64;
            let is_first_of_kind = kinds.add(&keys);
            // A tuple without items matters only for the types of its keys.
            if items > 0 || is_first_of_kind {
                let bytes = tree.bytes() as u64 + size::of_item(&result);
                held.bytes += bytes;
                let version = document.version();
                held.tuples.push(Contender {
                    version,
                    tree: tree.clone(),
                    result,
                    keys,
                    items,
                    bytes,
                    is_first_of_kind,
                });
            }
        }
        if held.is_full() {
            held.drop_losers()?;
            if held.is_full() {
                held.send(&mut writer)?;
            }
        }
        Ok(true)
    })?;
    held.drop_losers()?;
    // A fragment that needs only the URIs has run over empty trees.
    if run.request().output == Output::Keys && !run.ignores_content() {
        writer.attach(held.documents(run)?);
    }
    held.send(&mut writer)?;
    writer.flush()
}

struct Contender {
    version: DocumentVersion,
    tree: Arc<Tree>,
    result: Item,
    keys: SortKeys,
    items: u64,
    bytes: u64,
    /// The coordinator has to see each kind of key, to raise the error for keys that cannot be compared.
    is_first_of_kind: bool,
}

struct Contenders<'a> {
    wanted: TopN<'a>,
    /// In the order of their documents, in which they are sent.
    tuples: Vec<Contender>,
    bytes: u64,
}

impl Contenders<'_> {
    fn is_full(&self) -> bool {
        let tuples_max = self.wanted.items.saturating_mul(2).max(scaled(FIRST_TUPLES_KEPT_MIN) as u64);
        self.tuples.len() as u64 >= tuples_max || self.bytes >= FIRST_BYTES_KEPT_MAX
    }

    fn drop_losers(&mut self) -> Result<()> {
        let keys = self.tuples.iter().map(|tuple| tuple.keys.clone()).collect();
        let mut is_winner = self.wanted.winners(keys, |tuple| self.tuples[tuple].items)?.into_iter();
        self.tuples.retain(|tuple| is_winner.next() == Some(true) || tuple.is_first_of_kind);
        self.bytes = self.tuples.iter().map(|tuple| tuple.bytes).sum();
        Ok(())
    }

    /// The documents of the tuples if they are few and small, which spares the coordinator a request for the winners.
    fn documents(&self, run: &ShardRun<'_>) -> Result<Vec<SelectedDocument>> {
        let mut tuples = Vec::from_iter(self.tuples.iter().filter(|tuple| tuple.items > 0));
        tuples.dedup_by(|one, other| one.version.name == other.version.name);
        let bytes: u64 = tuples.iter().map(|tuple| tuple.version.info.text_bytes).sum();
        // An update needs the blocks of a large document.
        let has_large = tuples.iter().any(|tuple| tuple.version.info.content_blocks() >= UNCHANGED_BLOCKS_MIN);
        if tuples.is_empty() || has_large || bytes > ATTACHED_DOCUMENTS_BYTES_MAX / run.shards as u64 {
            return Ok(Vec::new());
        }
        let view = run.reader.view()?;
        let selected = |tuple: &Contender| {
            let document = view.revisited(&tuple.version);
            let content = match run.invocation.is_local {
                true => DocumentContent::Tree(tuple.tree.clone()),
                false => DocumentContent::Encoded(document.encoded(usize::MAX)?),
            };
            Ok(SelectedDocument { stored: document.stored(), content })
        };
        tuples.into_iter().map(selected).collect()
    }

    fn send(&mut self, writer: &mut Writer<'_>) -> Result<()> {
        self.bytes = 0;
        self.tuples.drain(..).try_for_each(|tuple| writer.add_results(&tuple.tree, &Sequence::One(tuple.result)))
    }
}
