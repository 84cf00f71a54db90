//! Sends the results of a fragment document by document.

use super::writer::Writer;
use crate::access::scan::Scan;
use crate::error::Result;
use crate::tuples::run_over;
use phoenixmldb_xquery::distribute::Runner;

/// Stops after the document with which there are `items_max` items.
pub(crate) fn stream(scan: Scan<'_>, runner: &mut Runner, items_max: u64) -> Result<()> {
    let run = scan.run;
    let mut writer = Writer::new(run);
    scan.each_document(|_, tree| {
        let results = run_over(runner, &tree)?;
        if !results.is_empty() {
            writer.add_results(&tree, &results)?;
        }
        Ok(run.summary.borrow().items < items_max)
    })?;
    writer.flush()
}
