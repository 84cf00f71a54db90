//! What the data directories of earlier releases require.

use phoenixmldb_types::intent::INTENT_FILE;
use std::path::Path;

/// The format of `node.json` once it records a generation. Releases before 0.3.0 ignore the generation, but refuse this.
pub(crate) const MARKED_FORMAT: u32 = 2;

/// Early releases did not sync the record of `init` or `join`, so a power failure may have emptied it. A member can do without.
pub(crate) fn has_lost_intent(data: &Path) -> bool {
    let is_blank = std::fs::read(data.join(INTENT_FILE)).is_ok_and(|bytes| bytes.iter().all(|byte| *byte == 0));
    is_blank && data.join("membership.json").exists()
}
