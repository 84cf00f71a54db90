//! The most frequent values of a path, and the number of different ones.
//!
//! Both are exact until there are too many values to count. From then on, the counters are those of Space-Saving (Metwally, Agrawal,
//! El Abbadi, ICDT 2005), and evicted values go into a `HyperLogLog` (Flajolet et al., AofA 2007).

use crate::limits::{COUNTED_VALUES_MAX, LISTED_VALUES_MAX};
use serde::{Deserialize, Serialize};
use std::cmp::Reverse;
use std::collections::BTreeMap;
use xxhash_rust::xxh3::xxh3_64;

/// Gives a standard error of about 3%.
const REGISTER_BITS: u32 = 10;
const REGISTERS: usize = 1 << REGISTER_BITS;

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
struct Counter {
    seen: u64,
    /// How often the value may have occurred while it had no counter.
    missed: u64,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Frequent {
    counters: BTreeMap<Box<str>, Counter>,
    /// No value without a counter has occurred more often. 0 until one is evicted.
    floor: u64,
    /// Empty until a value is evicted.
    registers: Vec<u8>,
}

#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Ranking {
    pub distinct: u64,
    /// The most frequent values with their counts, in descending order.
    pub top: Vec<(String, u64)>,
    /// `distinct` is approximate, and the counts are lower bounds.
    pub is_estimate: bool,
}

fn register(registers: &mut Vec<u8>, value: &str) {
    registers.resize(REGISTERS, 0);
    let hash = xxh3_64(value.as_bytes());
    let rank = (hash >> REGISTER_BITS).trailing_zeros() as u8 + 1;
    let slot = &mut registers[hash as usize % REGISTERS];
    *slot = rank.max(*slot);
}

impl Frequent {
    pub(crate) fn add(&mut self, value: &str, count: u64) {
        if let Some(counter) = self.counters.get_mut(value) {
            counter.seen += count;
        } else {
            self.counters.insert(value.into(), Counter { seen: count, missed: self.floor });
            self.evict();
        }
    }

    pub(crate) fn merge(&mut self, mut other: Self) {
        for (value, counter) in &mut self.counters {
            let theirs = other.counters.remove(value).unwrap_or(Counter { seen: 0, missed: other.floor });
            counter.seen += theirs.seen;
            counter.missed += theirs.missed;
        }
        for (value, counter) in other.counters {
            self.counters.insert(value, Counter { missed: counter.missed + self.floor, ..counter });
        }
        self.floor += other.floor;
        self.registers.resize(self.registers.len().max(other.registers.len()), 0);
        self.registers.iter_mut().zip(other.registers).for_each(|(own, theirs)| *own = theirs.max(*own));
        self.evict();
    }

    /// Frees half of the counters at a time, so that a new value costs little on average.
    fn evict(&mut self) {
        if self.counters.len() <= COUNTED_VALUES_MAX {
            return;
        }
        let rank = |place: usize, counter: &Counter| (Reverse((counter.seen + counter.missed, counter.seen)), place);
        let mut ranks = Vec::from_iter(self.counters.values().enumerate().map(|(place, counter)| rank(place, counter)));
        let first_evicted = *ranks.select_nth_unstable(COUNTED_VALUES_MAX / 2).1;
        let (Reverse((most, _)), _) = first_evicted;
        self.floor = self.floor.max(most);
        let mut place = 0;
        self.counters.retain(|value, counter| {
            let stays = rank(place, counter) < first_evicted;
            place += 1;
            if !stays {
                register(&mut self.registers, value);
            }
            stays
        });
    }

    fn estimate_distinct(&self) -> u64 {
        let mut registers = self.registers.clone();
        self.counters.keys().for_each(|value| register(&mut registers, value));
        let size = REGISTERS as f64;
        let sum: f64 = registers.iter().map(|rank| 0.5_f64.powi((*rank).into())).sum();
        let estimate = 0.7213 / (1.0 + 1.079 / size) * size * size / sum;
        let unused: f64 = registers.iter().map(|rank| f64::from(*rank == 0)).sum();
        let estimate = if estimate <= 2.5 * size && unused > 0.0 { size * (size / unused).ln() } else { estimate };
        (estimate.round() as u64).max(COUNTED_VALUES_MAX as u64 + 1)
    }

    /// `total` is the number of values that have been added.
    pub(crate) fn ranking(&self, total: u64) -> Ranking {
        let mut top = Vec::from_iter(self.counters.iter().map(|(value, counter)| (value, counter.seen)));
        top.sort_by_key(|(_, seen)| Reverse(*seen));
        let top = top.into_iter().take(LISTED_VALUES_MAX).map(|(value, seen)| (value.to_string(), seen)).collect();
        let is_estimate = self.floor > 0;
        let distinct = if is_estimate { self.estimate_distinct().min(total) } else { self.counters.len() as u64 };
        Ranking { distinct, top, is_estimate }
    }
}
