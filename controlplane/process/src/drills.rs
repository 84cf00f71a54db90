//! Recovery drills ask a running process for faults, by a file in its folder. Whoever may write there may also end the process, so
//! the file gives nobody new powers. The faults end when the file is gone, and by themselves soon after.

use crate::limits::{DRILL_MS_MAX, DRILL_POLL_MS};
use phoenixmldb_raft::{Ticker, drill_faults};
use phoenixmldb_types::clock::Clock;
use phoenixmldb_types::drill::{FaultRequest, Faults};
use std::path::PathBuf;
use std::sync::Arc;

/// The faults that the file asks for now. A file that cannot be read, or that asks for too long, asks for none.
fn asked(text: &[u8], now_ms: u64) -> Faults {
    let asked = serde_json::from_slice::<FaultRequest>(text).ok();
    let holds = |asked: &FaultRequest| asked.until_ms > now_ms && asked.until_ms - now_ms <= DRILL_MS_MAX;
    asked.filter(holds).map_or_else(Faults::default, |asked| asked.faults)
}

/// Does what the file asks for, as long as the process runs.
pub(crate) async fn follow_drills(file: PathBuf, clock: Arc<dyn Clock>, ticker: Ticker) {
    let mut known = Faults::default();
    loop {
        // The file is nearly always absent, which the kernel knows without the disk.
        let text = std::fs::read(&file).unwrap_or_default();
        let wanted = asked(&text, clock.wall_ms());
        if wanted != known {
            if wanted == Faults::default() {
                tracing::info!("the drill has ended");
            } else {
                tracing::warn!(faults = ?wanted, "a drill is injecting a fault into this node");
            }
            drill_faults::set(wanted.clone());
            known = wanted;
        }
        ticker.tick(DRILL_POLL_MS).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn faults_end_by_themselves() {
        let text = br#"{"untilMs": 61000, "cutsOutgoing": true, "writeDelayMs": 7}"#;
        let wanted = Faults { cuts_outgoing: true, write_delay_ms: 7, ..Faults::default() };
        assert_eq!([60_999, 1_000].map(|now_ms| asked(text, now_ms)), [wanted.clone(), wanted]);
        for (text, now_ms) in [(&text[..], 61_000), (text, 999), (b"", 1), (b"{}", 1)] {
            assert_eq!(asked(text, now_ms), Faults::default(), "{now_ms}");
        }
    }
}
