//! Writes and reads the bytes of keys and values.
//!
//! The bytes of a key sort as its fields do. Numbers are big-endian, and inverted where the order is descending. Text
//! ends with two zero bytes, and a zero byte inside it is escaped, so that a name sorts before every longer name that
//! begins with it. A value is a version byte and then its fields.

use crate::kv::KvError;

#[derive(Default, Clone, Debug)]
pub struct Writer {
    bytes: Vec<u8>,
}

impl Writer {
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    #[must_use]
    pub fn with_capacity(bytes: usize) -> Self {
        Self { bytes: Vec::with_capacity(bytes) }
    }

    #[must_use]
    pub fn finish(self) -> Vec<u8> {
        self.bytes
    }

    #[must_use]
    pub fn as_bytes(&self) -> &[u8] {
        &self.bytes
    }

    #[must_use]
    pub fn len(&self) -> usize {
        self.bytes.len()
    }

    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.bytes.is_empty()
    }

    #[must_use]
    pub fn u8(mut self, value: u8) -> Self {
        self.bytes.push(value);
        self
    }

    #[must_use]
    pub fn u32(mut self, value: u32) -> Self {
        self.bytes.extend_from_slice(&value.to_be_bytes());
        self
    }

    #[must_use]
    pub fn u64(mut self, value: u64) -> Self {
        self.bytes.extend_from_slice(&value.to_be_bytes());
        self
    }

    #[must_use]
    pub fn u128(mut self, value: u128) -> Self {
        self.bytes.extend_from_slice(&value.to_be_bytes());
        self
    }

    /// A number of eight bytes that sorts in descending order: the largest one comes first.
    #[must_use]
    pub fn descending(self, value: u64) -> Self {
        self.u64(!value)
    }

    /// Text inside a key: it sorts as text does, and the reader finds its end.
    #[must_use]
    pub fn key_text(mut self, text: &str) -> Self {
        for piece in text.split_inclusive('\0') {
            self.bytes.extend_from_slice(piece.as_bytes());
            if piece.ends_with('\0') {
                self.bytes.push(0xFF);
            }
        }
        self.bytes.extend_from_slice(&[0, 0]);
        self
    }

    /// A number in one to ten bytes, with seven bits in each: small numbers are short.
    #[must_use]
    pub fn varint(mut self, mut value: u64) -> Self {
        while value >= 0x80 {
            self.bytes.push((value as u8) | 0x80);
            value >>= 7;
        }
        self.bytes.push(value as u8);
        self
    }

    /// Takes back everything from a position on, and returns it.
    #[must_use]
    pub fn split_off(&mut self, at: usize) -> Vec<u8> {
        self.bytes.split_off(at)
    }

    /// The length, then the bytes.
    #[must_use]
    pub fn bytes(self, bytes: &[u8]) -> Self {
        let mut this = self.varint(bytes.len() as u64);
        this.bytes.extend_from_slice(bytes);
        this
    }

    /// Bytes without their length. The reader has to know where they end, or they are the last field.
    #[must_use]
    pub fn raw(mut self, bytes: &[u8]) -> Self {
        self.bytes.extend_from_slice(bytes);
        self
    }
}

/// Reads keys and values. Every read is checked, so that damaged bytes cause an error and never a panic.
#[derive(Clone, Debug)]
pub struct Reader<'a> {
    what: &'static str,
    rest: &'a [u8],
}

impl<'a> Reader<'a> {
    /// `what` names the kind of record in errors.
    #[must_use]
    pub fn new(what: &'static str, bytes: &'a [u8]) -> Self {
        Self { what, rest: bytes }
    }

    #[cold]
    fn damaged(&self, reason: &str) -> KvError {
        KvError::damaged(self.what, reason)
    }

    #[inline]
    fn take(&mut self, count: usize) -> Result<&'a [u8], KvError> {
        if self.rest.len() < count {
            return Err(self.damaged("unexpected end of data"));
        }
        let (taken, rest) = self.rest.split_at(count);
        self.rest = rest;
        Ok(taken)
    }

    #[inline]
    fn array<const N: usize>(&mut self) -> Result<[u8; N], KvError> {
        Ok(self.take(N)?.try_into().expect("exactly N bytes were taken"))
    }

    #[inline]
    pub fn u8(&mut self) -> Result<u8, KvError> {
        Ok(self.array::<1>()?[0])
    }

    pub fn u32(&mut self) -> Result<u32, KvError> {
        Ok(u32::from_be_bytes(self.array()?))
    }

    pub fn u64(&mut self) -> Result<u64, KvError> {
        Ok(u64::from_be_bytes(self.array()?))
    }

    pub fn u128(&mut self) -> Result<u128, KvError> {
        Ok(u128::from_be_bytes(self.array()?))
    }

    pub fn descending(&mut self) -> Result<u64, KvError> {
        Ok(!self.u64()?)
    }

    pub fn key_text(&mut self) -> Result<String, KvError> {
        let mut bytes = Vec::with_capacity(self.rest.len());
        loop {
            let length = self.rest.iter().position(|byte| *byte == 0).unwrap_or(self.rest.len());
            bytes.extend_from_slice(self.take(length)?);
            self.u8()?;
            match self.u8()? {
                0 => break,
                0xFF => bytes.push(0),
                _ => return Err(self.damaged("a name contains an unescaped zero byte")),
            }
        }
        String::from_utf8(bytes).map_err(|_| self.damaged("a name is not valid UTF-8"))
    }

    #[inline]
    pub fn varint(&mut self) -> Result<u64, KvError> {
        match self.rest {
            [byte @ ..0x80, rest @ ..] => {
                self.rest = rest;
                Ok(u64::from(*byte))
            }
            [low, high @ ..0x80, rest @ ..] => {
                self.rest = rest;
                Ok(u64::from(*low & 0x7F) | u64::from(*high) << 7)
            }
            _ => self.long_varint(),
        }
    }

    fn long_varint(&mut self) -> Result<u64, KvError> {
        let mut value = 0u64;
        for shift in (0..64).step_by(7) {
            let byte = self.u8()?;
            let bits = u64::from(byte & 0x7F);
            if shift == 63 && bits > 1 {
                break;
            }
            value |= bits << shift;
            if byte < 0x80 {
                return Ok(value);
            }
        }
        Err(self.damaged("a number is too long"))
    }

    /// A length or a count. It cannot be larger than the number of bytes that are left, so a damaged one reserves no
    /// memory.
    #[inline]
    pub fn length(&mut self) -> Result<usize, KvError> {
        let length = self.varint()?;
        usize::try_from(length)
            .ok()
            .filter(|&length| length <= self.rest.len())
            .ok_or_else(|| self.damaged("a length exceeds the remaining data"))
    }

    #[inline]
    pub fn bytes(&mut self) -> Result<&'a [u8], KvError> {
        let length = self.length()?;
        self.take(length)
    }

    #[inline]
    pub fn text(&mut self) -> Result<&'a str, KvError> {
        let bytes = self.bytes()?;
        std::str::from_utf8(bytes).map_err(|_| self.damaged("text is not valid UTF-8"))
    }

    #[must_use]
    pub fn rest(self) -> &'a [u8] {
        self.rest
    }

    /// True when everything has been read.
    #[inline]
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.rest.is_empty()
    }

    /// Reads the version byte. Error: it is not the expected one.
    pub fn version(&mut self, expected: u8) -> Result<(), KvError> {
        let version = self.u8()?;
        if version == expected {
            Ok(())
        } else {
            Err(self.damaged(&format!("unknown format {version}; expected {expected}")))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn text_in_keys_keeps_its_order_and_is_read_back(a in ".{0,8}", b in ".{0,8}", tail in any::<u64>()) {
            let key = |text: &str| Writer::new().key_text(text).u64(tail).finish();
            prop_assert_eq!(key(&a).cmp(&key(&b)), a.as_bytes().cmp(b.as_bytes()));
            let bytes = key(&a);
            let mut reader = Reader::new("test", &bytes);
            prop_assert_eq!(reader.key_text().unwrap(), a);
            prop_assert_eq!(reader.u64().unwrap(), tail);
        }

        #[test]
        fn numbers_are_read_back(a in any::<u64>(), b in any::<u64>()) {
            let bytes = Writer::new().varint(a).descending(b).varint(b).finish();
            let mut reader = Reader::new("test", &bytes);
            prop_assert_eq!(reader.varint().unwrap(), a);
            prop_assert_eq!(reader.descending().unwrap(), b);
            prop_assert_eq!(reader.varint().unwrap(), b);
            prop_assert!(reader.is_empty());
            prop_assert_eq!(Writer::new().descending(a).finish() < Writer::new().descending(b).finish(), a > b);
        }

        #[test]
        fn damaged_bytes_never_cause_a_panic(bytes in prop::collection::vec(any::<u8>(), 0..40)) {
            let mut reader = Reader::new("test", &bytes);
            while reader.bytes().is_ok() && !reader.is_empty() {}
            let mut reader = Reader::new("test", &bytes);
            drop(reader.key_text());
            drop(reader.varint());
        }
    }
}
