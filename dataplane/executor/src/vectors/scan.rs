//! Compares the rows of a segment with a query. The loops are plain integer arithmetic, which the compiler vectorizes once for each
//! instruction set, so all processors get the same numbers.

use super::codes::{HEADER_BYTES, Probe, row_bytes, signs};
use bytes::Bytes;
use fearless_simd::{Level, dispatch};
use std::sync::OnceLock;
use std::sync::atomic::{AtomicUsize, Ordering};

/// Every instruction set that this processor has.
fn levels() -> Vec<Level> {
    let best = Level::new();
    #[cfg(target_arch = "x86_64")]
    let lower = [best.as_avx2().map(Level::Avx2), best.as_sse4_2().map(Level::Sse4_2)];
    #[cfg(not(target_arch = "x86_64"))]
    let lower = [None];
    lower.into_iter().flatten().chain([best, Level::baseline()]).collect()
}

/// The best instruction set. Development builds take each in turn, so that every test of a search covers all kernels.
fn level() -> Level {
    static SCANS: AtomicUsize = AtomicUsize::new(0);
    if !cfg!(debug_assertions) {
        return Level::new();
    }
    let levels = levels();
    levels[SCANS.fetch_add(1, Ordering::Relaxed) % levels.len()]
}

/// The rows of a segment.
pub(crate) struct Rows {
    bytes: Bytes,
    dimensions: usize,
    /// Only approximate searches need them.
    signs: OnceLock<Vec<u64>>,
}

#[inline(always)]
fn bound_rows(bytes: &[u8], probe: &Probe, numbers: &[u32], found: &mut Vec<(u32, f32)>) {
    let stride = row_bytes(probe.dimensions());
    for &number in numbers {
        let Some((header, codes)) = bytes[number as usize * stride..][..stride].split_first_chunk() else { continue };
        let mut product = 0_i32;
        for (stored, wanted) in codes.iter().zip(&probe.codes) {
            product = product.wrapping_add(i32::from(stored.cast_signed()).wrapping_mul(i32::from(*wanted)));
        }
        if let Some(bound) = probe.bound(header, product) {
            found.push((number, bound));
        }
    }
}

#[inline(always)]
fn count_differences(signs: &[u64], wanted: &[u64], numbers: &[u32], distances: &mut [u16]) {
    for (number, distance) in numbers.iter().zip(distances) {
        let mut sum = 0;
        for (stored, wanted) in signs[*number as usize * wanted.len()..][..wanted.len()].iter().zip(wanted) {
            sum += (stored ^ wanted).count_ones();
        }
        *distance = sum as u16;
    }
}

impl Rows {
    /// `bytes` has whole rows. The methods take numbers of these rows, and a probe with as many dimensions.
    pub(crate) const fn new(bytes: Bytes, dimensions: usize) -> Self {
        Self { bytes, dimensions, signs: OnceLock::new() }
    }

    pub(crate) fn heap_bytes(&self) -> usize {
        let rows = self.bytes.len() / row_bytes(self.dimensions);
        self.bytes.len() + rows * self.dimensions.div_ceil(u64::BITS as usize) * size_of::<u64>()
    }

    /// Those of some rows that have a vector, each with the most that its similarity can be.
    pub(crate) fn bounds(&self, probe: &Probe, numbers: &[u32]) -> Vec<(u32, f32)> {
        self.bounds_at(level(), probe, numbers)
    }

    fn bounds_at(&self, level: Level, probe: &Probe, numbers: &[u32]) -> Vec<(u32, f32)> {
        let mut found = Vec::with_capacity(numbers.len());
        dispatch!(level, _simd => bound_rows(&self.bytes, probe, numbers, &mut found));
        found
    }

    /// For each of some rows, in how many dimensions it has another sign than the query.
    pub(crate) fn distances(&self, probe: &Probe, numbers: &[u32]) -> Vec<u16> {
        self.distances_at(level(), probe, numbers)
    }

    fn distances_at(&self, level: Level, probe: &Probe, numbers: &[u32]) -> Vec<u16> {
        let rows = self.bytes.chunks_exact(row_bytes(self.dimensions));
        let of_row = |row| signs(row, |code: &u8| code.cast_signed() < 0);
        let all = self.signs.get_or_init(|| rows.flat_map(|row| of_row(&row[HEADER_BYTES..])).collect());
        let mut distances = vec![0; numbers.len()];
        dispatch!(level, _simd => count_differences(all, &probe.signs, numbers, &mut distances));
        distances
    }
}

#[cfg(test)]
mod tests {
    use super::super::encode;
    use super::*;
    use phoenixmldb_xquery::limits::VECTOR_DIMENSIONS_MAX;
    use phoenixmldb_xquery::vectors::cosine;
    use proptest::prelude::*;

    /// The bound of each kernel is the same, and the similarity is below it by at most `slack`.
    fn check(stored: &[f32], wanted: &[f32], slack: f64) {
        let bytes = [encode(None, stored.len()), encode(Some(stored), stored.len())].concat();
        let (rows, probe) = (Rows::new(bytes.into(), stored.len()), Probe::new(wanted));
        let [(1, bound)] = rows.bounds(&probe, &[0, 1])[..] else { panic!("only the second row has a vector") };
        let exact = cosine(stored, wanted).unwrap();
        assert!(
            (exact..exact + slack).contains(&f64::from(bound)),
            "{exact} and {bound} for {stored:?} and {wanted:?}"
        );
        for level in levels() {
            assert_eq!(rows.bounds_at(level, &probe, &[1]), [(1, bound)], "{level:?}");
            assert_eq!(rows.distances_at(level, &probe, &[1]), rows.distances(&probe, &[1]), "{level:?}");
        }
    }

    #[test]
    fn the_longest_vectors_overflow_no_sum() {
        let ones = vec![1.0; VECTOR_DIMENSIONS_MAX];
        check(&ones, &ones, 1e-5);
        check(&ones, &vec![-f32::MAX; VECTOR_DIMENSIONS_MAX], 1e-5);
    }

    #[test]
    fn the_distance_counts_opposite_signs() {
        let stored = Vec::from_iter((0..130).map(|place| if place % 10 == 0 { -1.0 } else { 1.0 }));
        let rows = Rows::new(encode(Some(&stored), 130).into(), 130);
        assert_eq!(
            [&stored[..], &[1.0; 130], &[-1.0; 130]].map(|it| rows.distances(&Probe::new(it), &[0])[0]),
            [0, 13, 117]
        );
    }

    fn number() -> impl Strategy<Value = f32> {
        prop_oneof![8 => -1.0_f32..1.0, 1 => Just(0.0), 1 => Just(1.0)]
    }

    proptest! {
        #[test]
        fn a_bound_is_never_below_the_similarity_and_close_to_it(
            pairs in prop::collection::vec((number(), number()), 0..400),
            magnitude in prop::sample::select(vec![1.0_f32, 1e-40, 1e38]),
            is_same: bool,
        ) {
            let (stored, wanted): (Vec<f32>, Vec<f32>) = pairs.iter().map(|(a, b)| (a * magnitude, *b)).chain([(magnitude, -0.5)]).unzip();
            check(&stored, if is_same { &stored } else { &wanted }, 0.02);
        }
    }
}
