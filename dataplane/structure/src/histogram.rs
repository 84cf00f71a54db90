//! A histogram whose buckets begin at multiples of a power of ten, so that two histograms merge exactly.

use crate::limits::{COUNTED_BUCKETS_MAX, LISTED_BUCKETS_MAX};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Numbers are rounded to billionths, because the quotients of integers do not depend on the order of the divisions.
const UNITS_PER_ONE: i128 = 1_000_000_000;

/// Keeps the bounds of all buckets within an `i128`.
const LARGEST: f64 = 1e27;

/// The values from `from` up to, but not including, `to`.
#[derive(Clone, Copy, PartialEq, Debug)]
pub struct Bucket {
    pub from: f64,
    pub to: f64,
    pub count: u64,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Histogram {
    /// A bucket is 10 to this power wide, in units.
    exponent: u32,
    counts: BTreeMap<i128, u64>,
    /// A number was too large for any bucket.
    is_incomplete: bool,
}

impl Histogram {
    pub(crate) fn add(&mut self, number: f64, count: u64) {
        if number.abs() > LARGEST {
            self.is_incomplete = true;
            return;
        }
        // The product of a large number would be rounded, perhaps into the bucket below.
        let units = number.trunc() as i128 * UNITS_PER_ONE + (number.fract() * UNITS_PER_ONE as f64).round() as i128;
        *self.counts.entry(units.div_euclid(10_i128.pow(self.exponent))).or_default() += count;
        self.fit();
    }

    pub(crate) fn merge(&mut self, mut other: Self) {
        self.widen(other.exponent);
        other.widen(self.exponent);
        other.counts.into_iter().for_each(|(bucket, count)| *self.counts.entry(bucket).or_default() += count);
        self.is_incomplete |= other.is_incomplete;
        self.fit();
    }

    fn widen(&mut self, exponent: u32) {
        if exponent > self.exponent {
            let factor = 10_i128.pow(exponent - self.exponent);
            for (bucket, count) in std::mem::take(&mut self.counts) {
                *self.counts.entry(bucket.div_euclid(factor)).or_default() += count;
            }
            self.exponent = exponent;
        }
    }

    fn ends(&self) -> Option<(i128, i128)> {
        Some((*self.counts.first_key_value()?.0, *self.counts.last_key_value()?.0))
    }

    fn fit(&mut self) {
        while self.ends().is_some_and(|(first, last)| last - first >= COUNTED_BUCKETS_MAX) {
            self.widen(self.exponent + 1);
        }
    }

    /// A few adjacent buckets of a round width; none if all numbers are equal.
    pub(crate) fn buckets(&self, are_integers: bool) -> Vec<Bucket> {
        let Some((first, last)) = self.ends().filter(|(first, last)| first < last && !self.is_incomplete) else {
            return Vec::new();
        };
        let width = 10_i128.pow(self.exponent);
        let fits = |step: &i128| {
            last.div_euclid(*step) - first.div_euclid(*step) < LISTED_BUCKETS_MAX
                && (!are_integers || step * width >= UNITS_PER_ONE)
        };
        let mut steps = (0..10).flat_map(|power| [1, 2, 5].map(|digit| digit * 10_i128.pow(power)));
        let Some(step) = steps.find(fits) else { return Vec::new() };
        let bound = |bucket: i128| (bucket * step * width) as f64 / UNITS_PER_ONE as f64;
        let bucket = |bucket: i128| Bucket {
            from: bound(bucket),
            to: bound(bucket + 1),
            count: self.counts.range(bucket * step..(bucket + 1) * step).map(|(_, count)| count).sum(),
        };
        (first.div_euclid(step)..=last.div_euclid(step)).map(bucket).collect()
    }
}
