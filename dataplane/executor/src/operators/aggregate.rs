//! Computes the partial results that the coordinator combines: aggregates, groups and distinct values.

use super::writer::Writer;
use crate::access::scan::Scan;
use crate::error::{Result, failed, query_error};
use crate::limits::DISTINCT_REMEMBERED_MAX;
use crate::shard_run::ShardRun;
use crate::tuples::{document_name, last_member, run_over_all, tuple};
use phoenixmldb_xdm::{Atomic, Sequence};
use phoenixmldb_xquery::distribute::Runner;
use std::collections::HashSet;

/// Adds the result for some documents to the partial result of the earlier ones.
pub(crate) fn accumulate(run: &ShardRun<'_>, partial: &mut Vec<Atomic>, results: &Sequence) -> Result<()> {
    let combine = run.fragment.plan.combine.ok_or_else(|| failed("the fragment is not an aggregate"))?;
    partial.extend(results.atomize().map_err(query_error)?);
    if partial.len() > 1 {
        let combined = combine.apply(std::mem::take(partial), run.request().current);
        *partial = combined.and_then(|combined| combined.atomize()).map_err(query_error)?;
    }
    Ok(())
}

/// The partial result of `count`, `sum`, `min`, `max`, `exists` or `empty`; nothing if there are no documents.
pub(crate) fn aggregate(scan: Scan<'_>, runner: &mut Runner) -> Result<Vec<Atomic>> {
    let run = scan.run;
    let mut partial = Vec::new();
    scan.each_batch(|roots| accumulate(run, &mut partial, &run_over_all(runner, roots)?))?;
    Ok(partial)
}

/// Sends the partial groups of a few documents at a time, each with the name of its first document.
pub(crate) fn partial_groups(scan: Scan<'_>, runner: &mut Runner) -> Result<()> {
    let run = scan.run;
    let mut writer = Writer::new(run);
    scan.each_batch(|roots| {
        let first = roots[0].clone();
        run_over_all(runner, roots)?.iter().try_for_each(|result| {
            let (keys, _) = tuple(&result, run.request().sort_keys)?;
            let node = last_member(&result);
            writer.add_keys(document_name(&node.as_ref().unwrap_or(&first).tree), keys, 1)
        })
    })?;
    writer.flush()
}

/// Sends each value once, with the first document that has it.
pub(crate) fn distinct(scan: Scan<'_>, runner: &mut Runner) -> Result<()> {
    let run = scan.run;
    let mut writer = Writer::new(run);
    let mut seen = HashSet::new();
    scan.each_result(runner, |document, _, results| {
        for result in results.iter() {
            let (keys, _) = tuple(&result, run.request().sort_keys)?;
            // Only identical values are left out. The coordinator finds the other duplicates.
            let identities: Vec<_> = keys.iter().flatten().map(Atomic::identity).collect();
            if seen.contains(&identities) {
                continue;
            }
            if seen.len() < DISTINCT_REMEMBERED_MAX {
                seen.insert(identities);
            }
            writer.add_keys(document.name.as_str(), keys, 1)?;
        }
        Ok(true)
    })?;
    writer.flush()
}
