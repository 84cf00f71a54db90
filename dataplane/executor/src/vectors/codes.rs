//! Rounds vectors to small integers, and records how far that has moved them.
//!
//! ```text
//!  row = scale (f32) | error (f32) | a code (i8) for each dimension        scale × codes ≈ the vector at length 1
//! ```
//!
//! For unit vectors u and v with the roundings û and v̂, u·v − û·v̂ = (u − û)·v + û·(v − v̂). By the Cauchy–Schwarz inequality, the
//! similarity is thus at most û·v̂ + |u − û| + (1 + |u − û|) |v − v̂|. Nothing is trained, so a merge copies rows.

use phoenixmldb_xquery::limits::VECTOR_DIMENSIONS_MAX;

pub(super) const HEADER_BYTES: usize = 8;

const ROW_CODE_MAX: i16 = i8::MAX as i16;

/// The finest rounding of a query for which no sum of products overflows.
const PROBE_CODE_MAX: i16 = (i32::MAX as usize / VECTOR_DIMENSIONS_MAX / (ROW_CODE_MAX as usize + 1)) as i16;

/// Covers the few roundings to `f32` in a bound, each of which is below 1.2e-7.
const MARGIN: f32 = 2e-6;

const _: () = assert!(VECTOR_DIMENSIONS_MAX == phoenixmldb_types::limits::VECTOR_DIMENSIONS_MAX as usize);

struct Rounded {
    scale: f32,
    error: f32,
    codes: Vec<i16>,
}

/// The vector is finite and not zero.
fn round(vector: &[f32], code_max: i16) -> Rounded {
    let length = vector.iter().map(|number| f64::from(*number).powi(2)).sum::<f64>().sqrt();
    let largest = f64::from(vector.iter().fold(0.0, |largest: f32, number| largest.max(number.abs())));
    let scale = (largest / length / f64::from(code_max)) as f32;
    let (to_code, step) = (f64::from(code_max) / largest, f64::from(scale));
    let code = |number: f64| (number * to_code + 0.5_f64.copysign(number)) as i16;
    let codes = Vec::from_iter(vector.iter().map(|number| code(f64::from(*number))));
    let moved = |(number, code): (&f32, &i16)| (f64::from(*number) / length - step * f64::from(*code)).powi(2);
    Rounded { scale, error: vector.iter().zip(&codes).map(moved).sum::<f64>().sqrt() as f32, codes }
}

pub(crate) const fn row_bytes(dimensions: usize) -> usize {
    HEADER_BYTES + dimensions
}

/// The row of a node without a vector has only zeros.
pub(crate) fn encode(vector: Option<&[f32]>, dimensions: usize) -> Vec<u8> {
    let Some(Rounded { scale, error, codes }) = vector.map(|vector| round(vector, ROW_CODE_MAX)) else {
        return vec![0; row_bytes(dimensions)];
    };
    let header = [scale, error].into_iter().flat_map(f32::to_le_bytes);
    header.chain(codes.into_iter().map(|code| code as u8)).collect()
}

/// One bit for each dimension, which is set for a negative code.
pub(super) fn signs<T>(codes: &[T], is_negative: impl Fn(&T) -> bool + Copy) -> impl Iterator<Item = u64> {
    let word = move |codes: &[T]| codes.iter().rfold(0, |word, code| word << 1 | u64::from(is_negative(code)));
    codes.chunks(u64::BITS as usize).map(word)
}

/// The vector of a query, as a scan compares it.
pub(crate) struct Probe {
    pub(super) codes: Vec<i16>,
    pub(super) signs: Vec<u64>,
    scale: f32,
    error: f32,
}

impl Probe {
    pub(crate) fn new(vector: &[f32]) -> Self {
        let Rounded { scale, error, codes } = round(vector, PROBE_CODE_MAX);
        Self { signs: signs(&codes, |code| *code < 0).collect(), codes, scale, error }
    }

    pub(crate) const fn dimensions(&self) -> usize {
        self.codes.len()
    }

    /// The most that the similarity with a row can be, given the product of their codes. `None` if the row has no vector.
    #[inline(always)]
    pub(super) fn bound(&self, header: &[u8; HEADER_BYTES], product: i32) -> Option<f32> {
        let [a, b, c, d, e, f, g, h] = *header;
        let (scale, error) = (f32::from_le_bytes([a, b, c, d]), f32::from_le_bytes([e, f, g, h]));
        (scale > 0.0).then_some(product as f32 * scale * self.scale + error + (1.0 + error) * self.error + MARGIN)
    }
}
