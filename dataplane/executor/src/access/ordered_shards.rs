//! Lets the first shard that follows an index in order do so for all shards of its request on this node.

use super::index_order::{Chosen, RankedItems};
use crate::error::Result;
use crate::replica::reader::ShardReader;
use crate::shard_run::ShardRun;
use parking_lot::Mutex;
use phoenixmldb_runtime::threads;
use std::sync::Arc;

/// Returns the chosen documents for each reader, or `None` if its index does not help.
pub(crate) type Walk<'a> = &'a dyn Fn(&[&ShardReader], &mut RankedItems) -> Result<Option<Vec<Chosen>>>;

enum Progress {
    /// The shard has not chosen an access path yet.
    Undecided,
    /// What the walk of another shard has chosen for it. `None`: that walk has given up.
    Walked(Option<Chosen>),
}

#[derive(Default)]
pub(crate) struct OrderedShards {
    /// A shard that is asked again has a new reader, so readers are compared by address.
    shards: Mutex<Vec<(Arc<ShardReader>, Progress)>>,
    /// For shards that become ready late. It is locked during a walk.
    ranked_items: Mutex<RankedItems>,
}

impl OrderedShards {
    /// The documents of this shard compete with those of the others for the same places.
    pub(crate) fn add(&self, reader: Arc<ShardReader>) {
        self.shards.lock().push((reader, Progress::Undecided));
    }

    /// Call it when a shard has taken another access path, or has failed.
    pub(crate) fn withdraw(&self, reader: &ShardReader) {
        self.take(reader);
    }

    fn take(&self, reader: &ShardReader) -> Option<Progress> {
        let mut shards = self.shards.lock();
        let position = shards.iter().position(|(other, _)| std::ptr::eq(&**other, reader))?;
        Some(shards.remove(position).1)
    }

    fn take_undecided(&self) -> Vec<Arc<ShardReader>> {
        let mut shards = self.shards.lock();
        let undecided = shards.extract_if(.., |(_, progress)| matches!(progress, Progress::Undecided));
        undecided.map(|(reader, _)| reader).collect()
    }

    /// The documents that a walk leaves on the run's shard. `None` if the index does not help.
    pub(crate) fn choose(&self, run: &ShardRun<'_>, walk: Walk<'_>) -> Result<Option<Chosen>> {
        let mut ranked_items =
            self.ranked_items.try_lock().unwrap_or_else(|| threads::waiting(|| self.ranked_items.lock()));
        let mut others = match self.take(run.reader) {
            Some(Progress::Walked(chosen)) => return Ok(chosen),
            Some(Progress::Undecided) => self.take_undecided(),
            None => {
                drop(ranked_items);
                return Ok(walk(&[run.reader], &mut RankedItems::new())?.and_then(|mut all| all.pop()));
            }
        };
        // A shard that cannot be read reports that itself.
        others.retain(|reader| reader.view().is_ok());
        let readers = Vec::from_iter(std::iter::once(run.reader).chain(others.iter().map(Arc::as_ref)));
        let mut chosen = match walk(&readers, &mut ranked_items) {
            Err(_) if !others.is_empty() => run.task.checkpoint().map(|()| None)?,
            walked => walked?,
        }
        .into_iter()
        .flatten();
        let own = chosen.next();
        self.shards.lock().extend(others.into_iter().map(|reader| (reader, Progress::Walked(chosen.next()))));
        Ok(own)
    }
}
