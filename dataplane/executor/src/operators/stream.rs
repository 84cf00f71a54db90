//! Sends the results of a fragment document by document.

use super::writer::Writer;
use crate::access::scan::Scan;
use crate::error::Result;
use phoenixmldb_xquery::distribute::Runner;

/// Stops after the document with which there are `items_max` items.
pub(crate) fn stream(scan: Scan<'_>, runner: &mut Runner, items_max: u64) -> Result<()> {
    let run = scan.run;
    let mut writer = Writer::new(run);
    scan.each_result(runner, |_, tree, results| {
        if !results.is_empty() {
            writer.add_results(&tree, &results)?;
        }
        Ok(run.summary.borrow().items < items_max)
    })?;
    writer.flush()
}
