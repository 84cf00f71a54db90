//! Reads some parts of one document after the other: from its cover if that has them, and otherwise from its blocks.

use crate::error::{Result, failed};
use crate::fragment::kept_names;
use crate::replica::reader::Document;
use crate::shard_run::ShardRun;
use phoenixmldb_protocol::projecting::{kept_of, wanted_names};
use phoenixmldb_store::cover::{Cover, KeptName, kept_in};
use phoenixmldb_store::outline::WantedNames;
use phoenixmldb_store::projector::{Kept, Projector};
use phoenixmldb_xdm::EventSink;
use phoenixmldb_xquery::distribute::projection::Parts;

/// Decides which covers have the parts. Neighboring documents mostly list the same names.
struct CoverCheck {
    needed: Vec<KeptName>,
    last_list: Vec<u8>,
    is_enough: bool,
}

impl CoverCheck {
    fn accepts(&mut self, cover: Cover<'_>) -> bool {
        if self.last_list != cover.list {
            cover.list.clone_into(&mut self.last_list);
            self.is_enough = self.needed.iter().all(|name| cover.has(name) == Ok(true));
        }
        self.is_enough
    }
}

pub(crate) struct PartsReader<'a> {
    projector: Projector<'a>,
    /// By which the blocks of a large document are skipped. `None` if the namespaces are not known.
    outlined: Option<WantedNames>,
    covers: Option<CoverCheck>,
}

impl<'a> PartsReader<'a> {
    /// For the parts that the fragment of a run projects.
    pub(crate) fn new(run: &ShardRun<'_>, parts: &'a Parts) -> Self {
        let check = || CoverCheck { needed: kept_names(parts), last_list: Vec::new(), is_enough: false };
        Self {
            projector: Projector::new(|name| kept_of(parts, name)),
            outlined: Some(wanted_names(parts)),
            covers: (!run.fragment.covering_indexes.is_empty()).then(check),
        }
    }

    /// For the nodes with these local names, in any namespace.
    pub(crate) fn of_names(names: Vec<KeptName>) -> Self {
        Self { projector: Projector::new(move |name| kept_in(&names, name)), outlined: None, covers: None }
    }

    /// For the whole root element.
    pub(crate) fn of_all() -> Self {
        Self { projector: Projector::new(|_| Kept::CONTENT), outlined: None, covers: None }
    }

    /// The block of a cover, if it has the parts.
    pub(crate) fn block_of<'c>(&mut self, cover: &'c [u8]) -> Option<&'c [u8]> {
        let check = self.covers.as_mut()?;
        Cover::decode(cover).ok().filter(|cover| check.accepts(*cover)).map(|cover| cover.block)
    }

    /// Reads what [`Self::block_of`] has returned.
    pub(crate) fn send_cover(&mut self, run: &ShardRun<'_>, block: &[u8], sink: &mut impl EventSink) -> Result<()> {
        run.task.checkpoint()?;
        self.projector.block(block, sink).map_err(failed)
    }

    pub(crate) fn send(
        &mut self,
        run: &ShardRun<'_>,
        document: &Document<'_>,
        sink: &mut impl EventSink,
    ) -> Result<()> {
        if self.covers.is_some()
            && let Some(stored) = document.cover()
            && let Some(block) = self.block_of(&stored)
        {
            return self.send_cover(run, block, sink);
        }
        run.examine(document)?;
        document.each_block(self.outlined.as_ref(), |block| self.projector.verified_block(block, sink).map_err(failed))
    }
}
