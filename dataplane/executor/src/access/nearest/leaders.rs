//! Runs the fragment over single documents, and keeps those that may have one of the first items.

use super::filter::ShardVectors;
use crate::access::index_order::Chosen;
use crate::error::Result;
use crate::limits::{FIRST_TUPLES_KEPT_MIN, OPENED_TREES_BYTES_MAX};
use crate::replica::reader::OpenedDocument;
use crate::scale::scaled;
use crate::tuples::{run_over, tuple};
use phoenixmldb_store::posting::Rank;
use phoenixmldb_types::DocumentName;
use phoenixmldb_types::limits::DOCUMENT_BYTES_MAX;
use phoenixmldb_xdm::{Atomic, Sequence, size};
use phoenixmldb_xquery::distribute::Runner;
use std::cmp::Reverse;
use std::collections::{BinaryHeap, HashSet};

struct Contender {
    shard: usize,
    name: DocumentName,
    /// The highest similarity of its tuples. `None` if it has to be in the result in any case.
    best: Option<Rank>,
    /// With the memory that it takes.
    opened: Option<(OpenedDocument, usize)>,
}

pub(super) struct Leaders<'a> {
    shards: &'a [ShardVectors<'a>],
    runner: Runner,
    wanted: u64,
    /// The fewest tuples that have the wanted items, each with the number of its own, and their sum.
    tuples: BinaryHeap<Reverse<(Rank, u64)>>,
    items: u64,
    contenders: Vec<Contender>,
    contenders_max: usize,
    opened_bytes: usize,
    /// A document whose shard key has changed is stale in two shards.
    seen: HashSet<(usize, DocumentName)>,
}

impl<'a> Leaders<'a> {
    pub(super) fn new(shards: &'a [ShardVectors<'a>], wanted: u64) -> Self {
        let run = shards[0].run;
        Self {
            shards,
            runner: run.fragment.plan.query.runner(&run.context(&[])),
            wanted,
            tuples: BinaryHeap::new(),
            items: 0,
            contenders: Vec::new(),
            contenders_max: scaled(FIRST_TUPLES_KEPT_MIN),
            opened_bytes: 0,
            seen: HashSet::new(),
        }
    }

    pub(super) const fn are_enough(&self) -> bool {
        self.items >= self.wanted
    }

    /// A tuple that is tied with the last one may still precede it.
    fn beat(&self, rank: &Rank) -> bool {
        self.are_enough() && self.tuples.peek().is_some_and(|Reverse((last, _))| rank < last)
    }

    /// Whether no tuple with this similarity is among the first.
    pub(super) fn rule_out(&self, similarity: f64) -> bool {
        self.beat(&Rank::number(similarity))
    }

    /// Returns the number of items of the tuples that have a similarity, and the highest of these.
    fn add_tuples(&mut self, found: &Sequence) -> Result<(u64, Option<Rank>)> {
        let (mut all, mut best) = (0, None);
        for result in found.iter() {
            let (keys, items) = tuple(&result, self.shards[0].run.request().sort_keys)?;
            let (Some([Atomic::Double(similarity)]), items @ 1..) =
                (keys.first().map(Vec::as_slice), items.len() as u64)
            else {
                continue;
            };
            let rank = Rank::number(*similarity);
            all += items;
            best = best.max(Some(rank.clone()));
            self.tuples.push(Reverse((rank, items)));
            self.items += items;
            while let Some(&Reverse((_, last))) = self.tuples.peek()
                && self.items - last >= self.wanted
            {
                self.items -= last;
                self.tuples.pop();
            }
        }
        Ok((all, best))
    }

    fn drop_losers(&mut self) {
        let mut contenders = std::mem::take(&mut self.contenders);
        contenders.retain(|contender| contender.best.as_ref().is_none_or(|best| !self.beat(best)));
        self.opened_bytes =
            contenders.iter().filter_map(|contender| contender.opened.as_ref()).map(|(_, bytes)| bytes).sum();
        self.contenders_max = self.contenders_max.max(2 * contenders.len());
        self.contenders = contenders;
    }

    /// Returns how many items with a similarity the document has. `None` if that is unknown, or has been returned before.
    pub(super) fn look_at(&mut self, shard: usize, name: DocumentName) -> Result<Option<u64>> {
        let ShardVectors { run, view, .. } = self.shards[shard];
        let Some(version) = self.seen.insert((shard, name.clone())).then(|| view.version(&name)).transpose()?.flatten()
        else {
            return Ok(None);
        };
        let mut contender = Contender { shard, name, best: None, opened: None };
        // The fragment reports why it cannot read such a document.
        if version.info.text_bytes > DOCUMENT_BYTES_MAX as u64 {
            self.contenders.push(contender);
            return Ok(None);
        }
        let document = view.document(&version);
        run.examine(&document)?;
        let tree = document.tree(&run.request().container_name, document.open()?)?;
        // A document that fails does so again when the fragment runs over the chosen ones.
        let results = run_over(&mut self.runner, &tree).ok();
        run.task.checkpoint()?;
        let counted = results.as_ref().map(|found| self.add_tuples(found)).transpose()?;
        let items = counted.as_ref().map(|(items, _)| *items);
        match counted {
            Some((_, Some(best))) if !self.beat(&best) => contender.best = Some(best),
            Some(_) => return Ok(items),
            None => {}
        }
        let bytes = tree.bytes() + results.iter().flatten().map(|item| size::of_item(&item) as usize).sum::<usize>();
        if self.opened_bytes + bytes <= OPENED_TREES_BYTES_MAX {
            self.opened_bytes += bytes;
            contender.opened = Some((OpenedDocument { version, tree, results }, bytes));
        }
        self.contenders.push(contender);
        if self.contenders.len() >= self.contenders_max {
            self.drop_losers();
        }
        Ok(items)
    }

    /// The documents of each shard.
    pub(super) fn finish(mut self) -> Vec<Chosen> {
        self.drop_losers();
        let mut chosen = Vec::from_iter(self.shards.iter().map(|shard| {
            let summary = shard.run.summary.borrow();
            Chosen { documents: summary.documents, bytes: summary.bytes, ..Chosen::default() }
        }));
        for Contender { shard, name, opened, .. } in self.contenders {
            chosen[shard].opened.extend(opened.map(|(opened, _)| (name.clone(), opened)));
            chosen[shard].names.insert(name);
        }
        chosen
    }
}
