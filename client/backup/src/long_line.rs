//! Reads a line that is too long for memory. Its last field is the content, which is unescaped chunk by chunk.

use crate::limits::CHUNK_BYTES;
use std::io::{self, BufRead, Cursor, ErrorKind, Read};

/// What precedes the content of a line.
pub(crate) const CONTENT_BEGIN: &[u8] = b",\"content\":\"";

/// What follows the content of a line, apart from the line break.
pub(crate) const CONTENT_END: &[u8] = b"\"}";

/// Longest sequence that must not be split, in bytes: the two escapes of a surrogate pair.
const SEQUENCE_BYTES_MAX: usize = 12;

/// Finds [`CONTENT_BEGIN`] in the beginning of a line. The metadata may have a key of the same name.
pub(crate) fn find_content(head: &[u8]) -> Option<usize> {
    let mut depth = 0_usize;
    let mut in_string = false;
    let mut at = 0;
    while let Some(byte) = head.get(at) {
        match byte {
            b'\\' => at += 1,
            b'"' => in_string = !in_string,
            _ if in_string => {}
            b'{' | b'[' => depth += 1,
            b'}' | b']' => depth = depth.checked_sub(1)?,
            _ if depth == 1 && head[at..].starts_with(CONTENT_BEGIN) => return Some(at),
            _ => {}
        }
        at += 1;
    }
    None
}

/// Length of a prefix of an escaped string that ends between characters and leaves [`CONTENT_END`] untouched.
fn whole_characters(escaped: &[u8]) -> usize {
    let mut at = 0;
    while at + SEQUENCE_BYTES_MAX + CONTENT_END.len() <= escaped.len() {
        at += match escaped[at..] {
            [b'\\', b'u', b'd' | b'D', b'8' | b'9' | b'a' | b'A' | b'b' | b'B', ..] => SEQUENCE_BYTES_MAX,
            [b'\\', b'u', ..] => 6,
            [b'\\', ..] => 2,
            [0xF0..=0xFF, ..] => 4,
            [0xE0..=0xEF, ..] => 3,
            [0xC0..=0xDF, ..] => 2,
            _ => 1,
        };
    }
    at
}

/// Returns the content of a line as UTF-8. It consumes its source up to the end of that line.
pub(crate) struct Unescaped<L> {
    /// Begins with the first byte of the content.
    line: L,
    escaped: Vec<u8>,
    text: Cursor<Vec<u8>>,
    has_ended: bool,
}

impl<L: BufRead> Unescaped<L> {
    pub(crate) fn new(line: L) -> Self {
        Self { line, escaped: Vec::new(), text: Cursor::default(), has_ended: false }
    }

    fn unescape_chunk(&mut self) -> io::Result<()> {
        let read = self.line.by_ref().take(CHUNK_BYTES).read_until(b'\n', &mut self.escaped)?;
        self.has_ended = read == 0 || self.escaped.ends_with(b"\n");
        let length = if self.has_ended {
            let content = self.escaped.trim_ascii_end().strip_suffix(CONTENT_END);
            content.ok_or_else(|| io::Error::new(ErrorKind::InvalidData, "it does not end with its content"))?.len()
        } else {
            whole_characters(&self.escaped)
        };
        let mut quoted = vec![b'"'];
        quoted.extend(self.escaped.drain(..length));
        quoted.push(b'"');
        self.text = Cursor::new(serde_json::from_slice::<String>(&quoted)?.into_bytes());
        Ok(())
    }
}

impl<L: BufRead> Read for Unescaped<L> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.text.fill_buf()?.is_empty() && !self.has_ended {
            self.unescape_chunk()?;
        }
        self.text.read(buffer)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn unescaped(line: &[u8]) -> io::Result<(String, &[u8])> {
        let mut rest = line;
        let text = io::read_to_string(Unescaped::new(&mut rest))?;
        Ok((text, rest))
    }

    #[test]
    fn content_is_unescaped_wherever_a_chunk_ends() {
        let (escaped, plain) = (r#"\ud83d\ude00\u00e9\\ud800\"}\né日😀"#, "😀é\\ud800\"}\né日😀");
        for before in 0..escaped.len() + 2 * SEQUENCE_BYTES_MAX {
            let padding = "x".repeat(CHUNK_BYTES as usize - before);
            let line = format!("{padding}{escaped}\"}}\nnext");
            let (text, rest) = unescaped(line.as_bytes()).unwrap();
            assert_eq!((&text[padding.len()..], rest), (plain, &b"next"[..]), "{before}");
        }
    }

    #[test]
    fn malformed_content_is_an_error() {
        for line in [&b"abc"[..], b"abc\n", b"a\"b\"}\n", b"\\ud800\"}\n", b"\xff\"}\n", b"a\\\"}\n"] {
            assert!(unescaped(line).is_err(), "{line:?}");
        }
    }

    #[test]
    fn the_content_is_not_confused_with_metadata() {
        let head = br#"{"name":"a\",\"content\":\"","metadata":{"a":"}","content":"x"}"#;
        assert_eq!(find_content(&[&head[..], CONTENT_BEGIN].concat()), Some(head.len()));
        assert_eq!(find_content(head), None);
    }
}
