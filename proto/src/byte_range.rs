//! Which bytes of a binary document a request means.

use crate::v1::ByteRange;
use std::ops::Range;

impl ByteRange {
    /// The positions that the range covers in a document of `bytes` bytes.
    #[must_use]
    pub fn within(&self, bytes: u64) -> Range<u64> {
        let distance = self.offset.unsigned_abs().min(bytes);
        let start = if self.offset < 0 { bytes - distance } else { distance };
        start..start.saturating_add(self.length.unwrap_or(u64::MAX)).min(bytes)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_range_never_leaves_its_document() {
        let within = |offset, length| ByteRange { offset, length }.within(10);
        assert_eq!(within(0, None), 0..10);
        assert_eq!(within(2, Some(3)), 2..5);
        assert_eq!(within(-3, None), 7..10);
        assert_eq!(within(i64::MIN, Some(u64::MAX)), 0..10);
        assert_eq!(within(i64::MAX, Some(u64::MAX)), 10..10);
    }
}
