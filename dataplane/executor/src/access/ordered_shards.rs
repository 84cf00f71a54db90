//! Lets the first shard that follows an index in order do so for all shards of its request on this node.

use super::index_order::{Chosen, Patience, RankedItems, walk};
use crate::error::Result;
use crate::replica::reader::ShardReader;
use crate::shard_run::ShardRun;
use parking_lot::Mutex;
use phoenixmldb_protocol::threads;
use std::sync::Arc;

#[derive(Default)]
pub(crate) struct OrderedShards {
    /// They have not chosen an access path yet.
    undecided: Mutex<Vec<Arc<ShardReader>>>,
    /// What a walk has chosen for shards that have not asked yet. `None`: it has given up.
    chosen: Mutex<Vec<(Arc<ShardReader>, Option<Chosen>)>>,
    /// For shards that become ready late. It is locked during a walk.
    ranked_items: Mutex<RankedItems>,
}

impl OrderedShards {
    /// The documents of this shard compete with those of the others for the same places.
    pub(crate) fn add(&self, reader: Arc<ShardReader>) {
        self.undecided.lock().push(reader);
    }

    /// Call it when a shard has taken another access path, or has failed.
    pub(crate) fn withdraw(&self, reader: &ShardReader) {
        self.undecided.lock().retain(|other| !std::ptr::eq(&**other, reader));
        self.take(reader);
    }

    fn take(&self, reader: &ShardReader) -> Option<Option<Chosen>> {
        let mut chosen = self.chosen.lock();
        let position = chosen.iter().position(|(other, _)| std::ptr::eq(&**other, reader))?;
        Some(chosen.swap_remove(position).1)
    }

    /// The documents that the ordering index leaves on the run's shard. `None` if the index does not help.
    pub(crate) fn choose(&self, run: &ShardRun<'_>, patience: Patience) -> Result<Option<Chosen>> {
        let mut ranked_items =
            self.ranked_items.try_lock().unwrap_or_else(|| threads::waiting(|| self.ranked_items.lock()));
        if let Some(chosen) = self.take(run.reader) {
            return Ok(chosen);
        }
        if !self.undecided.lock().iter().any(|other| std::ptr::eq(&**other, run.reader)) {
            drop(ranked_items);
            return Ok(walk(run, &[run.reader], patience, &mut RankedItems::new())?.and_then(|mut all| all.pop()));
        }
        self.withdraw(run.reader);
        let mut others = std::mem::take(&mut *self.undecided.lock());
        // A shard that cannot be read reports that itself.
        others.retain(|reader| reader.view().is_ok());
        let readers = Vec::from_iter(std::iter::once(run.reader).chain(others.iter().map(Arc::as_ref)));
        let mut chosen = match walk(run, &readers, patience, &mut ranked_items) {
            Err(_) if !others.is_empty() => run.task.checkpoint().map(|()| None)?,
            walked => walked?,
        }
        .into_iter()
        .flatten();
        let own = chosen.next();
        self.chosen.lock().extend(others.into_iter().map(|reader| (reader, chosen.next())));
        Ok(own)
    }
}
