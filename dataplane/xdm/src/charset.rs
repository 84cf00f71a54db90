//! Encodings by their IANA names, which XML declarations use (XML 1.0 §4.3.3).
//!
//! `encoding_rs` gives some names the meaning that browsers give them: ISO-8859-1 and US-ASCII are windows-1252, and
//! ISO-8859-9 and ISO-8859-11 are Windows code pages. Those differ in the bytes 80 to 9F, which are control characters
//! in all ISO sets and not in ASCII at all.

use encoding_rs::{DecoderResult, Encoding, WINDOWS_874, WINDOWS_1252, WINDOWS_1254};
use std::borrow::Cow;

/// An encoding, as XML understands its name.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Charset {
    /// US-ASCII: bytes up to 7F are the characters with their numbers, others are errors.
    Ascii,
    /// An ISO set: bytes up to 9F are the characters with their numbers, higher ones are those of this code page.
    Iso(&'static Encoding),
    /// Any other encoding, as `encoding_rs` implements it.
    Other(&'static Encoding),
}

impl Charset {
    /// The encoding with this name; `None` when the name is not known.
    #[must_use]
    pub fn named(label: &str) -> Option<Self> {
        let encoding = Encoding::for_label_no_replacement(label.as_bytes())?;
        if ![WINDOWS_874, WINDOWS_1252, WINDOWS_1254].contains(&encoding) {
            return Some(Self::Other(encoding));
        }
        let label = label.trim().to_ascii_lowercase();
        let is_code_page = ["windows", "cp125", "x-cp125", "dos"].iter().any(|start| label.starts_with(start));
        Some(match &*label {
            "ascii" | "us-ascii" | "ansi_x3.4-1968" => Self::Ascii,
            _ if is_code_page => Self::Other(encoding),
            _ => Self::Iso(encoding),
        })
    }

    /// Decodes bytes. Error: the number of valid bytes at the beginning.
    pub fn decode(self, bytes: &[u8]) -> Result<Cow<'_, str>, usize> {
        let encoding = match self {
            Self::Other(encoding) if encoding == encoding_rs::UTF_8 => {
                return std::str::from_utf8(bytes).map(Cow::Borrowed).map_err(|error| error.valid_up_to());
            }
            Self::Other(encoding) if !encoding.is_single_byte() => return decode_units(encoding, bytes),
            Self::Ascii => None,
            Self::Iso(encoding) | Self::Other(encoding) => Some(encoding),
        };
        if bytes.is_ascii() {
            // All single-byte encodings agree with ASCII up to 7F.
            return std::str::from_utf8(bytes).map(Cow::Borrowed).map_err(|error| error.valid_up_to());
        }
        let upper: Vec<Option<char>> = (0x80..=0xFF).map(|byte| self.upper(encoding?, byte)).collect();
        let char_of = |byte: u8| match byte.checked_sub(0x80) {
            None => Some(char::from(byte)),
            Some(place) => upper[usize::from(place)],
        };
        let mut text = String::with_capacity(bytes.len() + bytes.len() / 8);
        for (at, byte) in bytes.iter().enumerate() {
            text.push(char_of(*byte).ok_or(at)?);
        }
        Ok(Cow::Owned(text))
    }

    /// The character of a byte above 7F; `None` when the encoding has none.
    fn upper(self, encoding: &'static Encoding, byte: u8) -> Option<char> {
        if matches!(self, Self::Iso(_)) && byte < 0xA0 {
            return Some(char::from(byte));
        }
        encoding.decode_without_bom_handling_and_without_replacement(&[byte])?.chars().next()
    }

    /// Encodes a character; `None` when the encoding does not have it.
    pub(crate) fn encode(self, c: char) -> Option<Vec<u8>> {
        let own_number = u8::try_from(u32::from(c)).ok();
        let in_page = |encoding: &'static Encoding| {
            let mut buffer = [0; 4];
            let (bytes, _, is_unknown) = encoding.encode(c.encode_utf8(&mut buffer));
            (!is_unknown).then(|| bytes.into_owned())
        };
        match self {
            _ if c.is_ascii() => own_number.map(|byte| vec![byte]),
            Self::Ascii => None,
            Self::Iso(_) if u32::from(c) < 0xA0 => own_number.map(|byte| vec![byte]),
            Self::Iso(encoding) => in_page(encoding).filter(|bytes| bytes.iter().all(|byte| *byte >= 0xA0)),
            // Some encodings write two characters as the same byte: the yen sign of Shift_JIS comes back as a
            // backslash.
            Self::Other(encoding) => {
                in_page(encoding).filter(|bytes| encoding.decode_without_bom_handling(bytes).0.chars().eq([c]))
            }
        }
    }
}

/// Decodes an encoding in which a character can take several bytes.
fn decode_units<'b>(encoding: &'static Encoding, bytes: &'b [u8]) -> Result<Cow<'b, str>, usize> {
    if let Some(text) = encoding.decode_without_bom_handling_and_without_replacement(bytes) {
        return Ok(text);
    }
    // Decodes again to find the place of the error.
    let mut decoder = encoding.new_decoder_without_bom_handling();
    let room = decoder.max_utf8_buffer_length_without_replacement(bytes.len());
    let mut text = String::with_capacity(room.unwrap_or(bytes.len()));
    let (end, read) = decoder.decode_to_string_without_replacement(bytes, &mut text, true);
    Err(match end {
        DecoderResult::Malformed(bad, behind) => read.saturating_sub(usize::from(bad) + usize::from(behind)),
        DecoderResult::InputEmpty | DecoderResult::OutputFull => read,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn decoded(label: &str, bytes: &[u8]) -> Result<String, usize> {
        Charset::named(label).unwrap().decode(bytes).map(Cow::into_owned)
    }

    #[test]
    fn encoding_names_follow_the_iana_registry() {
        // On Windows these bytes are a Euro sign and a dash, in an ISO set they are control characters.
        assert_eq!(decoded("windows-1252", b"\x80\x96\xe9").unwrap(), "\u{20AC}\u{2013}\u{e9}");
        for latin1 in ["ISO-8859-1", "latin1", "l1", "cp819"] {
            assert_eq!(decoded(latin1, b"\x80\x96\xe9").unwrap(), "\u{80}\u{96}\u{e9}", "{latin1}");
        }
        assert_eq!(decoded("ISO-8859-9", b"\x80\xfd").unwrap(), "\u{80}\u{131}");
        assert_eq!(decoded("TIS-620", b"\x80\xa1").unwrap(), "\u{80}\u{e01}");
        assert_eq!(decoded("US-ASCII", b"ab\xe9"), Err(2));
        assert_eq!(Charset::named("klingon"), None);
    }

    #[test]
    fn decoding_errors_have_their_place() {
        assert_eq!(decoded("UTF-8", b"a\xc3\xa9\xff"), Err(3));
        assert_eq!(decoded("ISO-8859-7", b"ab\xae"), Err(2));
        assert_eq!(decoded("Shift_JIS", b"a\x82\xa0\x82"), Err(3));
        assert_eq!(decoded("UTF-16LE", b"a\0\x00\xd8b\0"), Err(2));
    }

    #[test]
    fn encoded_characters_are_decoded_again() {
        for label in ["US-ASCII", "ISO-8859-1", "ISO-8859-9", "windows-1252", "ISO-8859-2", "Shift_JIS", "KOI8-R"] {
            let charset = Charset::named(label).unwrap();
            for c in (0..0x3000).filter_map(char::from_u32) {
                if let Some(bytes) = charset.encode(c) {
                    assert_eq!(charset.decode(&bytes).unwrap(), c.to_string(), "{label}");
                }
            }
        }
    }
}
