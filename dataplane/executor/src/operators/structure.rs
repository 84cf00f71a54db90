//! Summarizes the paths and values of a shard's documents: from the columns where it can, and otherwise from the blocks.

use crate::access::columns::{self};
use crate::access::stored_segment::StoredSegment;
use crate::error::{Result, failed};
use crate::limits::STRUCTURE_PART_BYTES_MAX;
use crate::replica::reader::Selection;
use crate::shard_run::ShardRun;
use phoenixmldb_columns::Segment;
use phoenixmldb_protocol::indexing::values::name_test;
use phoenixmldb_protocol::transport::FragmentPart;
use phoenixmldb_store::encode::decode_block;
use phoenixmldb_structure::{Collector, Structure};
use phoenixmldb_types::{DocumentName, SubtreePath};
use phoenixmldb_xdm::Atomic;
use phoenixmldb_xdm::types::NameTest;
use tokio::time::Instant;

/// The steps of the path to which the request is restricted.
fn subtree(run: &ShardRun<'_>) -> Result<Vec<NameTest>> {
    let path = run.request().variables.first().and_then(|(_, values)| values.first()?.as_text());
    let path = SubtreePath::from_standard(path.map_or("", |path| path.as_str())).map_err(failed)?;
    Ok(path.0.iter().map(name_test).collect())
}

pub(crate) fn send_structure(run: &ShardRun<'_>) -> Result<()> {
    let (shard, container) = run.reader.place();
    run.reader.caches.columns.record_demand(shard, container, Instant::now());
    run.task.recruit();
    let mut structure = Structure::default();
    let within = subtree(run)?;
    let mut collector = Collector::within(within.clone());
    if !add_columns(run, &within, &mut structure, &mut collector)? {
        add_blocks(run, Selection::After(None), &mut collector)?;
    }
    structure.merge(collector.finish());
    // The reader takes one shard at a time, so the others wait here with only their bytes.
    let bytes = structure.into_bytes();
    bytes.chunks(STRUCTURE_PART_BYTES_MAX).try_for_each(|piece| {
        let values = vec![Atomic::Base64Binary(piece.into())];
        run.send(FragmentPart { values, ..FragmentPart::default() }, piece.len())
    })
}

fn add_blocks(run: &ShardRun<'_>, selection: Selection<'_>, collector: &mut Collector) -> Result<()> {
    let swept = run.reader.sweep(selection, |document| {
        run.examine(document)?;
        document.each_block(None, |block| {
            run.task.checkpoint()?;
            decode_block(block, collector).map_err(failed)
        })?;
        Ok(true)
    });
    swept.map(drop)
}

/// Adds nothing, and returns false, if the shard has no usable columns.
fn add_columns(
    run: &ShardRun<'_>,
    within: &[NameTest],
    structure: &mut Structure,
    collector: &mut Collector,
) -> Result<bool> {
    let view = run.reader.view()?;
    let Some(set) = columns::open(run, &view)? else { return Ok(false) };
    for listed in &set.segments {
        run.task.checkpoint()?;
        let stored = StoredSegment { reader: run.reader, set: &set, listed };
        let unread = add_segment(&stored, within, structure)?;
        add_blocks(run, Selection::Named(&unread), collector)?;
    }
    add_blocks(run, Selection::Named(&Vec::from_iter(set.stale.iter().cloned())), collector)?;
    Ok(true)
}

/// Returns the documents about which the segment says nothing.
fn add_segment(
    stored: &StoredSegment<'_>,
    within: &[NameTest],
    structure: &mut Structure,
) -> Result<Vec<DocumentName>> {
    let visible = stored.candidates(None, stored.in_folder()?, &[])?;
    if !visible.is_empty()
        && let Ok(segment) = Segment::open(stored, stored.listed.documents)
        && let Some(unknown) = segment.without_structure()
    {
        let (unread, known): (Vec<u32>, Vec<u32>) =
            visible.iter().partition(|number| unknown.contains(**number as usize));
        if let Some(summary) = segment.structure(&known, within) {
            structure.merge(summary);
            return stored.names(&unread);
        }
    }
    stored.names(&visible)
}
