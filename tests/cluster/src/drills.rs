//! Cleans up after the recovery drills.

use crate::signal;
use std::path::Path;

/// On drop, ends the servers that drills have started again in this folder: they are no children of the test.
pub struct StartedByDrills<'a>(pub &'a Path);

impl Drop for StartedByDrills<'_> {
    fn drop(&mut self) {
        for data in std::fs::read_dir(self.0).unwrap().map(|entry| entry.unwrap().path()) {
            let Ok(pid) = std::fs::read_to_string(data.join("LOCK")) else { continue };
            let line = std::fs::read_to_string(format!("/proc/{}/cmdline", pid.trim())).unwrap_or_default();
            if line.contains(&data.display().to_string()) {
                signal("KILL", &[pid.trim().parse().unwrap()]);
            }
        }
    }
}
