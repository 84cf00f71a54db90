//! The encoding parameter: which characters an encoding has, and output as bytes.

use super::Parameters;
use crate::charset::Charset;
use crate::error::{Result, fail};

/// The characters that an encoding can represent.
#[derive(Clone, Copy)]
pub(super) enum Repertoire {
    /// All characters of Unicode.
    All,
    /// All characters up to this one.
    UpTo(char),
    /// The characters that this encoding has.
    Of(Charset),
}

impl Repertoire {
    pub(super) fn has(self, c: char) -> bool {
        match self {
            Self::All => true,
            Self::UpTo(last) => c <= last,
            Self::Of(charset) => c.is_ascii() || charset.encode(c).is_some(),
        }
    }
}

impl Parameters {
    /// The characters that the encoding of the output can represent.
    pub(super) fn repertoire(&self) -> Repertoire {
        match self.encoding.to_ascii_uppercase().as_str() {
            "UTF-8" | "UTF-16" | "UTF-16BE" | "UTF-16LE" => Repertoire::All,
            label => match Charset::named(label) {
                Some(Charset::Ascii) => Repertoire::UpTo('\u{7F}'),
                Some(Charset::Iso(encoding)) if encoding == encoding_rs::WINDOWS_1252 => Repertoire::UpTo('\u{FF}'),
                Some(Charset::Other(encoding)) if encoding.output_encoding() == encoding_rs::UTF_8 => Repertoire::All,
                Some(charset) => Repertoire::Of(charset),
                None => Repertoire::All,
            },
        }
    }

    /// Checks text in which no character reference is possible. Error: SERE0008 when the encoding lacks a character of
    /// it.
    pub(super) fn encodable(&self, text: &str, repertoire: Repertoire) -> Result<()> {
        if matches!(repertoire, Repertoire::All) || text.is_ascii() {
            return Ok(());
        }
        match text.chars().find(|c| !repertoire.has(*c)) {
            None => Ok(()),
            Some(c) => {
                Err(fail("SERE0008", format!("encoding {} cannot represent the character {c:?}", self.encoding)))
            }
        }
    }

    /// Encodes serialized text. `is_first` says that the text begins the output, where a byte order mark is written if
    /// it is requested or necessary.
    #[must_use]
    pub fn encode(&self, text: String, is_first: bool) -> Vec<u8> {
        let mark = if is_first && self.byte_order_mark { "\u{FEFF}" } else { "" };
        match self.encoding.to_ascii_uppercase().as_str() {
            // The mark is necessary, because nothing else gives the byte order (XML 1.0 §4.3.3).
            "UTF-16" => units(if is_first { "\u{FEFF}" } else { "" }, &text, u16::to_be_bytes),
            "UTF-16BE" => units(mark, &text, u16::to_be_bytes),
            "UTF-16LE" => units(mark, &text, u16::to_le_bytes),
            label => match Charset::named(label) {
                Some(charset @ (Charset::Ascii | Charset::Iso(_))) => {
                    text.chars().flat_map(|c| charset.encode(c).unwrap_or_else(|| vec![b'?'])).collect()
                }
                Some(Charset::Other(encoding)) if encoding.output_encoding() != encoding_rs::UTF_8 => {
                    encoding.encode(&text).0.into_owned()
                }
                _ if mark.is_empty() => text.into_bytes(),
                _ => [mark.as_bytes(), text.as_bytes()].concat(),
            },
        }
    }
}

/// Encodes a mark and a text in units of 16 bits.
fn units(mark: &str, text: &str, bytes: fn(u16) -> [u8; 2]) -> Vec<u8> {
    mark.encode_utf16().chain(text.encode_utf16()).flat_map(bytes).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn encoded(encoding: &str, mark: bool, text: &str) -> Vec<u8> {
        let parameters = Parameters { encoding: encoding.to_owned(), byte_order_mark: mark, ..Parameters::default() };
        parameters.encode(text.to_owned(), true)
    }

    #[test]
    fn text_becomes_the_bytes_of_its_encoding() {
        assert_eq!(encoded("utf-8", false, "\u{e9}"), [0xC3, 0xA9]);
        assert_eq!(encoded("UTF-8", true, "a"), [0xEF, 0xBB, 0xBF, b'a']);
        assert_eq!(encoded("UTF-16", false, "a"), [0xFE, 0xFF, 0, b'a']);
        assert_eq!(encoded("UTF-16LE", false, "\u{1D11E}"), [0x34, 0xD8, 0x1E, 0xDD]);
        assert_eq!(encoded("ISO-8859-1", true, "\u{e9}"), [0xE9]);
        assert_eq!(encoded("windows-1252", false, "\u{20AC}"), [0x80]);
        assert_eq!(encoded("latin1", false, "\u{20AC}\u{85}"), [b'?', 0x85]);
    }

    #[test]
    fn an_encoding_knows_its_characters() {
        let has = |encoding: &str, c| {
            Parameters { encoding: encoding.to_owned(), ..Parameters::default() }.repertoire().has(c)
        };
        assert!(has("UTF-8", '\u{1D11E}') && has("iso-8859-1", '\u{e9}') && has("ISO-8859-2", '\u{104}'));
        assert!(!has("us-ascii", '\u{e9}') && !has("ISO-8859-1", '\u{104}') && !has("ISO-8859-2", '\u{c3}'));
    }
}
