//! Decodes the bytes of a document: byte order marks, encoding declarations, UTF-16.
//!
//! XML 1.0 §4.3.3 and appendix F: a document is in the encoding that it declares. When its bytes contradict the
//! declaration that is an error, because either reading could be the wrong one. Line ends are left to the parser.

use crate::charset::Charset;
use crate::cursor::{Cursor, ParseError};
use crate::error::quoted;
use encoding_rs::{UTF_8, UTF_16BE, UTF_16LE};
use std::borrow::Cow;

/// Number of bytes in which the encoding declaration is searched. No real declaration is longer.
const DECLARATION_BYTES_MAX: usize = 1_024;

/// Whether a document is JSON: it begins with an object or an array, where XML begins with `<`.
#[must_use]
pub fn is_json(bytes: &[u8]) -> bool {
    // Skips byte order marks and the zero bytes of UTF-16.
    let skipped = |byte: &u8| matches!(byte, b' ' | b'\t' | b'\r' | b'\n' | 0 | 0xEF | 0xBB | 0xBF | 0xFE | 0xFF);
    matches!(bytes.iter().find(|byte| !skipped(byte)), Some(b'{' | b'['))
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
    let (charset, skip, marked) = match bytes {
        [0xEF, 0xBB, 0xBF, ..] => (Charset::Other(UTF_8), 3, "begins with a UTF-8 byte order mark"),
        [0xFF, 0xFE, 0, 0, ..] | [0, 0, 0xFE, 0xFF, ..] => {
            return wrong("the document is encoded in UTF-32, which is not supported: save it in UTF-8".to_owned());
        }
        [0xFE, 0xFF, ..] => (Charset::Other(UTF_16BE), 2, "begins with a UTF-16 byte order mark"),
        [0xFF, 0xFE, ..] => (Charset::Other(UTF_16LE), 2, "begins with a UTF-16 byte order mark"),
        [0, b'<', 0, b'?', ..] => (Charset::Other(UTF_16BE), 0, "is encoded in UTF-16"),
        [b'<', 0, b'?', 0, ..] => (Charset::Other(UTF_16LE), 0, "is encoded in UTF-16"),
        [0, 1..=0xFF, ..] | [1..=0xFF, 0, ..] => {
            let message = "the document is encoded in UTF-16 without a byte order mark: add one, or save it in UTF-8";
            return wrong(message.to_owned());
        }
        _ => return detect_declared(bytes),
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
    let marked = encoding_rs::Encoding::for_bom(bytes);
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
