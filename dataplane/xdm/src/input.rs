//! Turns bytes into text: documents by their byte order mark or encoding declaration, and other files and streams.
//!
//! XML 1.0 §4.3.3 and appendix F: a document is in the encoding that it declares. When its bytes contradict the
//! declaration that is an error, because either reading could be the wrong one. Line ends are left to the parser.

use crate::charset::Charset;
use crate::cursor::{Cursor, ParseError};
use crate::error::quoted;
use encoding_rs::{Decoder, DecoderResult, Encoding, UTF_8, UTF_16BE, UTF_16LE};
use std::borrow::Cow;
use std::io::{self, BufRead, Read};

/// Number of bytes in which the encoding declaration is searched. No real declaration is longer.
const DECLARATION_BYTES_MAX: usize = 1_024;

/// Text that a [`TextReader`] decodes at a time, in bytes.
const CHUNK_BYTES: usize = 64 << 10;

/// The Unicode encoding that the first bytes show, and the length of its byte order mark. Without a mark, UTF-16 shows in
/// the zero byte of its first character. Error: the text is in UTF-32.
fn evident_encoding(head: &[u8]) -> Result<Option<(&'static Encoding, usize)>, &'static str> {
    match head {
        [0xFF, 0xFE, 0, 0, ..] | [0, 0, 0xFE, 0xFF, ..] => {
            Err("is encoded in UTF-32, which is not supported: save it in UTF-8")
        }
        [0, 1..=0xFF, ..] => Ok(Some((UTF_16BE, 0))),
        [1..=0xFF, 0, ..] => Ok(Some((UTF_16LE, 0))),
        _ => Ok(Encoding::for_bom(head)),
    }
}

/// The first byte of a text after its byte order mark and whitespace, in any encoding that has ASCII or UTF-16 markup.
#[must_use]
pub fn first_byte(bytes: &[u8]) -> Option<u8> {
    let mark_bytes = Encoding::for_bom(bytes).map_or(0, |(_, length)| length);
    bytes[mark_bytes..].iter().copied().find(|byte| !matches!(byte, b' ' | b'\t' | b'\r' | b'\n' | 0))
}

/// Whether a document is JSON: it begins with an object or an array, where XML begins with `<`.
#[must_use]
pub fn is_json(bytes: &[u8]) -> bool {
    matches!(first_byte(bytes), Some(b'{' | b'['))
}

/// Reads a stream of any length as UTF-8, without its byte order mark.
///
/// Invalid input stays invalid, so that it spoils only the line or record that contains it: UTF-8 passes through
/// unchecked, and an invalid sequence of another encoding becomes the byte FF.
pub struct TextReader<R> {
    from: R,
    encoding: Option<&'static Encoding>,
    /// `None` for UTF-8.
    decoder: Option<Decoder>,
    text: Vec<u8>,
    given_bytes: usize,
    has_ended: bool,
}

impl<R: BufRead> TextReader<R> {
    /// A byte order mark takes precedence over the `stated` encoding. Errors: those of the input; the text is in UTF-32.
    pub fn new(mut from: R, stated: Option<&'static Encoding>) -> io::Result<Self> {
        let evident = evident_encoding(from.fill_buf()?).map_err(|why| io::Error::other(format!("the text {why}")))?;
        let evident = evident.filter(|(_, mark_bytes)| *mark_bytes > 0 || stated.is_none());
        from.consume(evident.map_or(0, |(_, mark_bytes)| mark_bytes));
        let encoding = evident.map(|(encoding, _)| encoding).or(stated);
        let decoder = encoding.filter(|encoding| *encoding != UTF_8).map(Encoding::new_decoder_without_bom_handling);
        Ok(Self { from, encoding, decoder, text: Vec::new(), given_bytes: 0, has_ended: false })
    }

    /// The encoding that was stated or is evident. `None`: the bytes pass through, whatever their encoding.
    pub const fn encoding(&self) -> Option<&'static Encoding> {
        self.encoding
    }
}

impl<R: BufRead> BufRead for TextReader<R> {
    fn fill_buf(&mut self) -> io::Result<&[u8]> {
        let Some(decoder) = &mut self.decoder else { return self.from.fill_buf() };
        while self.given_bytes == self.text.len() && !self.has_ended {
            let bytes = self.from.fill_buf()?;
            let is_last = bytes.is_empty();
            self.text.resize(decoder.max_utf8_buffer_length(bytes.len()).unwrap_or(CHUNK_BYTES).min(CHUNK_BYTES), 0);
            let (result, read, written) = decoder.decode_to_utf8_without_replacement(bytes, &mut self.text, is_last);
            self.from.consume(read);
            self.text.truncate(written);
            self.given_bytes = 0;
            match result {
                DecoderResult::InputEmpty => self.has_ended = is_last,
                DecoderResult::OutputFull => {}
                DecoderResult::Malformed(..) => self.text.push(0xFF),
            }
        }
        Ok(&self.text[self.given_bytes..])
    }

    fn consume(&mut self, count: usize) {
        if self.decoder.is_some() { self.given_bytes += count } else { self.from.consume(count) }
    }
}

impl<R: BufRead> Read for TextReader<R> {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        let count = self.fill_buf()?.read(into)?;
        self.consume(count);
        Ok(count)
    }
}

/// The encoding of a document, as its first bytes tell it.
pub(crate) struct Detected {
    pub(crate) charset: Charset,
    /// Length of the byte order mark.
    pub(crate) skip: usize,
    /// What an error about an invalid byte ends with.
    hint: String,
    /// The bytes begin with something other than XML or JSON, so another encoding would not help.
    is_no_document: bool,
}

impl Detected {
    fn new(charset: Charset, skip: usize, hint: impl Into<String>) -> Self {
        Self { charset, skip, hint: hint.into(), is_no_document: false }
    }

    /// Says that the byte at an offset of the document is invalid.
    pub(crate) fn invalid(&self, byte: u8, offset: usize) -> String {
        let name = match self.charset {
            Charset::Ascii => "US-ASCII",
            Charset::Iso(encoding) | Charset::Other(encoding) => encoding.name(),
        };
        format!("byte {byte:02X} at offset {offset} is not valid {name}{}", self.hint)
    }

    /// Completes the error about an invalid byte.
    pub(crate) fn classify(&self, error: ParseError) -> ParseError {
        ParseError { is_no_document: self.is_no_document, ..error }
    }

    /// Decodes a whole text. Error: the first invalid byte, with its place.
    fn decode<'b>(&self, bytes: &'b [u8]) -> Result<Cow<'b, str>, ParseError> {
        let rest = &bytes[self.skip..];
        self.charset.decode(rest).map_err(|right| {
            let before = self.charset.decode(&rest[..right]).unwrap_or_default();
            let message = self.invalid(rest.get(right).copied().unwrap_or_default(), self.skip + right);
            self.classify(error_behind(&before, message))
        })
    }
}

/// Decodes a document. Errors: an invalid byte, with its place; an encoding declaration that the bytes contradict.
pub(crate) fn decode(bytes: &[u8]) -> Result<Cow<'_, str>, ParseError> {
    detect(bytes)?.decode(bytes)
}

/// Finds the encoding of a document that begins with these bytes. Error: they contradict its declaration.
pub(crate) fn detect(bytes: &[u8]) -> Result<Detected, ParseError> {
    let wrong = |message: String| Err(error_behind("", message));
    let (charset, skip, marked) = match evident_encoding(bytes) {
        Ok(None) => return detect_declared(bytes),
        Ok(Some((encoding, 0))) if matches!(bytes, [0, b'<', 0, b'?', ..] | [b'<', 0, b'?', 0, ..]) => {
            (Charset::Other(encoding), 0, "is encoded in UTF-16")
        }
        Ok(Some((_, 0))) => {
            let message = "the document is encoded in UTF-16 without a byte order mark: add one, or save it in UTF-8";
            return wrong(message.to_owned());
        }
        Ok(Some((encoding, skip))) if encoding == UTF_8 => {
            (Charset::Other(encoding), skip, "begins with a UTF-8 byte order mark")
        }
        Ok(Some((encoding, skip))) => (Charset::Other(encoding), skip, "begins with a UTF-16 byte order mark"),
        Err(why) => return wrong(format!("the document {why}")),
    };
    // UTF-16 takes two bytes for each character of a declaration.
    let head = &bytes[skip..bytes.len().min(skip + 2 * (DECLARATION_BYTES_MAX + "<?xml".len()))];
    let text = charset.decode(head).or_else(|right| charset.decode(&head[..right])).unwrap_or_default();
    match declared(text.as_bytes()) {
        Some(label) if !agrees(charset, &label) => wrong(format!(
            "the document {marked}, but declares {label}: declare the actual encoding, or save it in {label}"
        )),
        _ => Ok(Detected::new(charset, skip, "")),
    }
}

/// The encoding of a document that begins with ASCII bytes: the one that it declares, or UTF-8.
fn detect_declared(bytes: &[u8]) -> Result<Detected, ParseError> {
    let Some(label) = declared(bytes) else {
        if bytes.trim_ascii_start().first().is_some_and(|first| !b"<{[".contains(first)) {
            return Ok(Detected { is_no_document: true, ..Detected::new(Charset::Other(UTF_8), 0, "") });
        }
        let hint = if is_json(bytes) {
            ": save the document in UTF-8"
        } else {
            ", the default when no encoding is declared: save the document in UTF-8, or declare its encoding, for \
             example <?xml version=\"1.0\" encoding=\"windows-1252\"?>"
        };
        return Ok(Detected::new(Charset::Other(UTF_8), 0, hint));
    };
    let charset = Charset::named(&label);
    let charset = charset.ok_or_else(|| error_behind("", format!("unknown encoding {}", quoted(&label))))?;
    // The declaration could be read byte by byte, so the document cannot be in UTF-16.
    if charset == Charset::Other(UTF_16LE) || charset == Charset::Other(UTF_16BE) {
        let message =
            format!("the document declares {label}, but is not encoded in it: declare UTF-8, or save it in {label}");
        return Err(error_behind("", message));
    }
    Ok(Detected::new(charset, 0, format!("; the document declares the encoding {label}")))
}

/// Makes an error whose place is the end of a text.
fn error_behind(before: &str, message: String) -> ParseError {
    let mut cursor = Cursor::new(before);
    cursor.advance(before.len());
    cursor.error(message)
}

/// Whether a declaration agrees with the encoding that the first bytes of the document show.
fn agrees(charset: Charset, label: &str) -> bool {
    let named = Charset::named(label);
    let is_wide = |charset: Charset| [Charset::Other(UTF_16LE), Charset::Other(UTF_16BE)].contains(&charset);
    // `UTF-16` without a byte order stands for both orders.
    let says_order = ["le", "be"].iter().any(|order| label.to_ascii_lowercase().ends_with(order));
    named == Some(charset) || is_wide(charset) && named.is_some_and(is_wide) && !says_order
}

/// Decodes a text resource by its byte order mark, otherwise by the stated encoding, otherwise as UTF-8 (F&O 3.1
/// §14.8.5).
///
/// Errors: FOUT1190 for an unknown encoding and for invalid bytes, FOUT1200 for invalid bytes when nothing states the
/// encoding.
pub fn decode_text(bytes: &[u8], encoding: Option<&str>) -> crate::error::Result<String> {
    let marked = Encoding::for_bom(bytes);
    let is_guess = marked.is_none() && encoding.is_none();
    let (charset, skip) = match (marked, encoding) {
        (Some((marked, skip)), _) => (Charset::Other(marked), skip),
        (None, None) if bytes.starts_with(b"<?xml") => {
            let text = decode(bytes).map_err(|error| crate::error::fail("FOUT1190", error.message))?;
            return Ok(text.into_owned());
        }
        (None, None) => (Charset::Other(UTF_8), 0),
        (None, Some(label)) => {
            let unknown = || crate::error::fail("FOUT1190", format!("unknown encoding {}", quoted(label)));
            (Charset::named(label).ok_or_else(unknown)?, 0)
        }
    };
    let code = if is_guess { "FOUT1200" } else { "FOUT1190" };
    let text =
        Detected::new(charset, skip, "").decode(bytes).map_err(|error| crate::error::fail(code, error.to_string()))?;
    Ok(text.into_owned())
}

/// The encoding that `<?xml … encoding="…"?>` declares.
fn declared(bytes: &[u8]) -> Option<String> {
    // Other processing instructions can begin with the same letters: `<?xml-stylesheet`.
    let head = bytes.strip_prefix(b"<?xml").filter(|head| head.first().is_some_and(u8::is_ascii_whitespace))?;
    let end = memchr::memmem::find(&head[..head.len().min(DECLARATION_BYTES_MAX)], b"?>")?;
    let head = std::str::from_utf8(&head[..end]).ok()?;
    let value = head.split_once("encoding")?.1.trim_start().strip_prefix('=')?.trim_start();
    let quote = value.chars().next().filter(|c| matches!(c, '"' | '\''))?;
    Some(value[1..].split_once(quote)?.0.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn utf_16(text: &str) -> Vec<u8> {
        text.encode_utf16().flat_map(u16::to_be_bytes).collect()
    }

    #[test]
    fn encodings_are_found_by_mark_and_by_declaration() {
        let wide = utf_16("<?xml version='1.0'?><ä/>");
        let marked: Vec<u8> = [&[0xFE, 0xFF], &wide[..]].concat();
        for bytes in [&wide[..], &marked] {
            assert_eq!(decode(bytes).unwrap(), "<?xml version='1.0'?><ä/>");
        }
        assert_eq!(decode(b"<?xml version='1.0' encoding='ISO-8859-1'?>\xe4").unwrap().chars().last(), Some('ä'));
        assert_eq!(decode(b"\xEF\xBB\xBF<a/>").unwrap(), "<a/>");
        let instruction = b"<?xml-x encoding='klingon'?><a/>";
        assert_eq!(decode(instruction).unwrap().as_bytes(), instruction);
        for bad in [&b"<a>\xff</a>"[..], b"<?xml version='1.0' encoding='klingon'?>", b"<?xml encoding='UTF-16'?>"] {
            assert!(decode(bad).is_err());
        }
    }

    fn streamed(bytes: &[u8], stated: Option<&'static Encoding>) -> Vec<u8> {
        // A small buffer cuts characters in two.
        let mut reader = TextReader::new(io::BufReader::with_capacity(3, bytes), stated).unwrap();
        let mut text = Vec::new();
        reader.read_to_end(&mut text).unwrap();
        text
    }

    #[test]
    fn a_stream_in_any_unicode_encoding_is_read_as_utf_8() {
        let text = "<a>Ä 𝄞</a>\r\n";
        let marked = format!("\u{FEFF}{text}");
        let little: Vec<u8> = marked.encode_utf16().flat_map(u16::to_le_bytes).collect();
        let big = utf_16(&marked);
        for bytes in [text.as_bytes(), marked.as_bytes(), &little, &little[2..], &big, &big[2..]] {
            assert_eq!(streamed(bytes, None), text.as_bytes());
        }
        assert_eq!(streamed(&big, Some(encoding_rs::WINDOWS_1251)), text.as_bytes());
        assert_eq!(streamed(b"\xC4\xE0", Some(encoding_rs::WINDOWS_1251)), "Да".as_bytes());
    }

    #[test]
    fn an_invalid_sequence_spoils_only_its_line() {
        assert_eq!(streamed(b"\xFF\xFEa\0\x00\xD8\n\0b\0\n", None), b"a\xFF\nb\xFF");
        assert_eq!(streamed(b"a\xE9\nb", None), b"a\xE9\nb");
    }

    #[test]
    fn an_encoding_that_the_bytes_contradict_is_refused() {
        let with_mark = |mark: &[u8], label: &str, is_wide: bool| {
            let text = format!("<?xml version='1.0' encoding='{label}'?><a/>");
            let bytes = if is_wide { utf_16(&text) } else { text.into_bytes() };
            decode(&[mark, &bytes].concat()).map(drop).map_err(|error| error.message)
        };
        for label in ["UTF-8", "utf8"] {
            with_mark(&[0xEF, 0xBB, 0xBF], label, false).unwrap();
        }
        for label in ["UTF-16", "utf-16be"] {
            with_mark(&[0xFE, 0xFF], label, true).unwrap();
            with_mark(&[], label, true).unwrap();
        }
        let refused = with_mark(&[0xEF, 0xBB, 0xBF], "ISO-8859-1", false).unwrap_err();
        assert!(refused.contains("UTF-8 byte order mark") && refused.contains("declares ISO-8859-1"), "{refused}");
        let refused = with_mark(&[0xFE, 0xFF], "UTF-8", true).unwrap_err();
        assert!(refused.contains("UTF-16 byte order mark") && refused.contains("declares UTF-8"), "{refused}");
        for label in ["UTF-16LE", "UTF-8", "klingon"] {
            with_mark(&[], label, true).unwrap_err();
        }
        with_mark(&[0xEF, 0xBB, 0xBF], "UTF-16", false).unwrap_err();
    }

    #[test]
    fn invalid_bytes_are_reported_with_their_place() {
        let wrong = |bytes: &[u8]| decode(bytes).unwrap_err().to_string();
        let undeclared = wrong("<a>\n<b>x\u{e9}".as_bytes().strip_suffix(b"\xa9").unwrap());
        assert!(undeclared.starts_with("byte C3 at offset 8 is not valid UTF-8,"), "{undeclared}");
        assert!(undeclared.contains("windows-1252") && undeclared.ends_with("(line 2, column 5)"), "{undeclared}");
        let ascii = wrong(b"<?xml version='1.0' encoding='US-ASCII'?><a>\xe9</a>");
        assert!(ascii.contains("byte E9 at offset 44 is not valid US-ASCII; the document declares"), "{ascii}");
        assert!(decode(b"GIF89a\x80").unwrap_err().is_no_document && !decode(b"<\x80").unwrap_err().is_no_document);
        assert!(!wrong(b"{\"a\": \"\xe9\"}").contains("<?xml"));
        let wide: Vec<u8> = "<a/>".encode_utf16().flat_map(u16::to_le_bytes).collect();
        assert!(wrong(&wide).contains("without a byte order mark"));
        assert!(wrong(&[&[0xFF, 0xFE, 0, 0], &wide[..]].concat()).contains("UTF-32"));
    }
}
