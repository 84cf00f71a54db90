//! Texts in UTF-16 as UTF-8, while they are read: what splits a text looks for single bytes.

use encoding_rs::{Decoder, DecoderResult, Encoding, UTF_16BE, UTF_16LE};
use std::io::{BufRead, BufReader, Error, ErrorKind, Read, Result};

/// Bytes that are decoded at a time.
const CHUNK_BYTES: usize = 64 * 1024;

struct Decoded<'a> {
    from: &'a mut dyn BufRead,
    decoder: Decoder,
    text: Vec<u8>,
    /// How much of `text` has been given out.
    given: usize,
    has_ended: bool,
}

impl Read for Decoded<'_> {
    fn read(&mut self, into: &mut [u8]) -> Result<usize> {
        while self.given == self.text.len() {
            if self.has_ended {
                return Ok(0);
            }
            let bytes = self.from.fill_buf()?;
            let is_last = bytes.is_empty();
            self.text.resize(CHUNK_BYTES, 0);
            let (result, read, written) =
                self.decoder.decode_to_utf8_without_replacement(bytes, &mut self.text, is_last);
            self.from.consume(read);
            self.text.truncate(written);
            self.given = 0;
            match result {
                DecoderResult::InputEmpty => self.has_ended = is_last,
                DecoderResult::OutputFull => {}
                DecoderResult::Malformed(..) => {
                    let name = self.decoder.encoding().name().trim_end_matches("LE").trim_end_matches("BE");
                    return Err(Error::new(ErrorKind::InvalidData, format!("the text is not valid {name}")));
                }
            }
        }
        let count = into.len().min(self.text.len() - self.given);
        into[..count].copy_from_slice(&self.text[self.given..][..count]);
        self.given += count;
        Ok(count)
    }
}

/// A text in any encoding as UTF-8. A byte order mark is removed, and takes precedence over `encoding`.
pub(crate) fn decoded<'a>(from: &'a mut dyn BufRead, encoding: &'static Encoding) -> impl BufRead + 'a {
    BufReader::new(Decoded { from, decoder: encoding.new_decoder(), text: Vec::new(), given: 0, has_ended: false })
}

/// Passes on a text in UTF-8 without its byte order mark. `is_decoded` tells whether it was in UTF-16. Texts in other
/// encodings stay as they are.
pub(crate) fn utf8<T>(from: &mut dyn BufRead, with: impl FnOnce(&mut dyn BufRead, bool) -> T) -> Result<T> {
    let (encoding, mark) = match from.fill_buf()? {
        [0xFE, 0xFF, ..] => (UTF_16BE, 2),
        [0xFF, 0xFE, ..] => (UTF_16LE, 2),
        [0, b'<', ..] => (UTF_16BE, 0),
        [b'<', 0, ..] => (UTF_16LE, 0),
        [0xEF, 0xBB, 0xBF, ..] => {
            from.consume(3);
            return Ok(with(from, false));
        }
        _ => return Ok(with(from, false)),
    };
    from.consume(mark);
    let decoder = encoding.new_decoder_without_bom_handling();
    let decoded = Decoded { from, decoder, text: Vec::new(), given: 0, has_ended: false };
    Ok(with(&mut BufReader::new(decoded), true))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(bytes: &[u8]) -> Result<String> {
        // A small buffer cuts characters in two.
        utf8(&mut BufReader::with_capacity(3, bytes), |text, _| {
            let mut all = String::new();
            text.read_to_string(&mut all).map(|_| all)
        })?
    }

    #[test]
    fn every_unicode_encoding_becomes_utf8() {
        let text = "<a>Ä 𝄞</a>\r\n";
        let marked = format!("\u{FEFF}{text}");
        let little: Vec<u8> = marked.encode_utf16().flat_map(u16::to_le_bytes).collect();
        let big: Vec<u8> = marked.encode_utf16().flat_map(u16::to_be_bytes).collect();
        for bytes in [text.as_bytes(), marked.as_bytes(), &little, &big, &big[2..]] {
            assert_eq!(read(bytes).unwrap(), text);
        }
        assert!(read(&little[..little.len() - 1]).is_err(), "it ends within a character");
    }
}
