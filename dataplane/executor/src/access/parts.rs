//! Reads some parts of one document after the other from its blocks.

use crate::error::{Result, failed};
use crate::replica::reader::Document;
use crate::shard_run::ShardRun;
use phoenixmldb_protocol::projecting::{kept_of, wanted_names};
use phoenixmldb_store::outline::WantedByFormat;
use phoenixmldb_store::projector::{Kept, KeptName, Projector, kept_in};
use phoenixmldb_xdm::EventSink;
use phoenixmldb_xquery::distribute::projection::Parts;

pub(crate) struct PartsReader<'a> {
    projector: Projector<'a>,
    /// By which the blocks of a large document are skipped. `None` if the namespaces are not known.
    outlined: Option<WantedByFormat>,
}

impl<'a> PartsReader<'a> {
    /// For the parts that a fragment projects.
    pub(crate) fn new(parts: &'a Parts) -> Self {
        let wanted = WantedByFormat { xml: wanted_names(parts, false), json: wanted_names(parts, true) };
        Self { projector: Projector::new(|name| kept_of(parts, name)), outlined: Some(wanted) }
    }

    /// For the nodes with these local names, in any namespace.
    pub(crate) fn of_names(names: Vec<KeptName>) -> Self {
        Self { projector: Projector::new(move |name| kept_in(&names, name)), outlined: None }
    }

    /// For the whole root element.
    pub(crate) fn of_all() -> Self {
        Self { projector: Projector::new(|_| Kept::CONTENT), outlined: None }
    }

    pub(crate) fn send(
        &mut self,
        run: &ShardRun<'_>,
        document: &Document<'_>,
        sink: &mut impl EventSink,
    ) -> Result<()> {
        run.examine(document)?;
        document.each_block(self.outlined.as_ref(), |block| self.projector.verified_block(block, sink).map_err(failed))
    }
}
