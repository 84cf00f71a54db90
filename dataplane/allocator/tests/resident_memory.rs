//! The governor can only cancel requests, so the process must not hold much more than they do. This test has a process of its own.

#![cfg(target_os = "linux")]
#![allow(clippy::unwrap_used)] // a step that fails is a failed test

use phoenixmldb_allocator::{TrackingAllocator, release_freed_memory};
use std::hint::black_box;
use std::sync::{Barrier, mpsc};

#[global_allocator]
static ALLOCATOR: TrackingAllocator = TrackingAllocator;

fn resident_mib() -> u64 {
    let status = std::fs::read_to_string("/proc/self/status").unwrap();
    let line = status.lines().find(|line| line.starts_with("RssAnon:")).unwrap();
    line.split_whitespace().nth(1).unwrap().parse::<u64>().unwrap() >> 10
}

#[test]
fn results_that_a_reader_has_freed_are_released_while_their_threads_wait() {
    const SCANS: usize = 64;
    let before_mib = resident_mib();
    let end = Barrier::new(SCANS + 1);
    let (sender, results) = mpsc::channel();
    let kept_mib = std::thread::scope(|scope| {
        for _ in 0..SCANS {
            scope.spawn(|| {
                let parts = Vec::from_iter((1..=16).map(|size| black_box(vec![1_u8; size * 20_000])));
                sender.send(parts).unwrap();
                end.wait();
            });
        }
        drop(Vec::from_iter(results.iter().take(SCANS)));
        release_freed_memory();
        let kept_mib = resident_mib().saturating_sub(before_mib);
        end.wait();
        kept_mib
    });
    assert!(kept_mib < 32, "{kept_mib} of 166 MiB are still resident");
}
