//! Remembers which request owns which block.
//!
//! A block is often freed by another thread than the one that allocated it, so its owner has to be stored. Doing that for
//! every block would be slow. Large blocks are always recorded. A small one is recorded with a probability proportional to its
//! size, and then stands for [`SAMPLE_BYTES`]. The choice depends only on its address and size, so freeing a block that was not
//! chosen takes no lookup.

use crate::balance::Meter;
use crate::limits::{PARTITION_BITS, SAMPLE_BYTES};
use crate::scope::with_current;
use std::cell::Cell;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};

/// The owners of blocks, by address.
type Partition = BTreeMap<usize, Meter>;

static PARTITIONS: [Mutex<Partition>; 1 << PARTITION_BITS] = [const { Mutex::new(BTreeMap::new()) }; _];

thread_local! {
    /// Set while the thread holds a partition, whose own blocks must not be reported.
    static IS_BUSY: Cell<bool> = const { Cell::new(false) };
}

/// Two rounds of Fibonacci hashing. One alone resonates with the spacing of some size classes, and misjudges them by a tenth.
#[inline]
const fn hash(address: usize) -> u64 {
    const GOLDEN_RATIO: u64 = 0x9E37_79B9_7F4A_7C15;
    let first = (address as u64).wrapping_mul(GOLDEN_RATIO);
    (first ^ (first >> 32)).wrapping_mul(GOLDEN_RATIO)
}

#[inline]
const fn is_sampled(address: usize, bytes: usize) -> bool {
    hash(address) >> (u64::BITS - SAMPLE_BYTES.ilog2()) < bytes as u64
}

fn weight(bytes: usize) -> i64 {
    // No allocation exceeds `isize::MAX`.
    bytes.max(SAMPLE_BYTES).cast_signed() as i64
}

fn partition_of(address: usize) -> &'static Mutex<Partition> {
    // The highest bits of the hash are nearly constant among sampled blocks.
    &PARTITIONS[(hash(address) >> 32) as usize % PARTITIONS.len()]
}

/// `None` if the caller is already within this function.
fn with_partition<T>(partition: &Mutex<Partition>, work: impl FnOnce(&mut Partition) -> T) -> Option<T> {
    if IS_BUSY.replace(true) {
        return None;
    }
    let result = work(&mut partition.lock().unwrap_or_else(PoisonError::into_inner));
    IS_BUSY.set(false);
    Some(result)
}

/// For the allocator: charges a new block to the current request. A null address is ignored.
#[inline]
pub fn allocated(address: usize, bytes: usize) {
    if is_sampled(address, bytes) {
        record(address, bytes);
    }
}

/// For the allocator: credits a block to the request that allocated it. Call it before the address can be reused.
#[inline]
pub fn freed(address: usize, bytes: usize) {
    if is_sampled(address, bytes) {
        forget(address, bytes);
    }
}

#[cold]
fn record(address: usize, bytes: usize) {
    let Some(owner) = with_current(|account| Meter::clone(account)).filter(|_| address != 0) else { return };
    if with_partition(partition_of(address), |owners| owners.insert(address, owner.clone())).is_some() {
        owner.add(weight(bytes));
    }
}

#[cold]
fn forget(address: usize, bytes: usize) {
    // The owner is dropped after the partition is released, because that may free its counters.
    if let Some(owner) = with_partition(partition_of(address), |owners| owners.remove(&address)).flatten() {
        owner.add(-weight(bytes));
    }
}

/// The requests that hold at least `bytes_min`, largest first. It reads every sample, which takes some milliseconds for
/// several gigabytes.
#[must_use]
pub fn largest_requests(bytes_min: u64) -> Vec<Meter> {
    let mut found = BTreeMap::new();
    for partition in &PARTITIONS {
        with_partition(partition, |owners| {
            for owner in owners.values().filter(|owner| owner.bytes() >= bytes_min.max(1)) {
                found.entry(Arc::as_ptr(&owner.0)).or_insert_with(|| owner.clone());
            }
        });
    }
    let mut found: Vec<Meter> = found.into_values().collect();
    found.sort_by_cached_key(|owner| std::cmp::Reverse(owner.bytes()));
    found
}
