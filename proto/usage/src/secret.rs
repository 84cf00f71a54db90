//! The format of a file that contains a password, an API key or a token.

use std::io::{self, Read};

/// Longest file with a secret, in bytes: more than the longest token. A larger one is some other file.
const SECRET_BYTES_MAX: u64 = 64 << 10;

/// Reads a secret. `None`: the input is not exactly one line of text.
pub fn read_secret(input: impl Read) -> io::Result<Option<String>> {
    let mut bytes = Vec::new();
    input.take(SECRET_BYTES_MAX + 1).read_to_end(&mut bytes)?;
    let (text, _, is_malformed) = encoding_rs::UTF_8.decode(&bytes);
    let is_valid = !is_malformed && bytes.len() as u64 <= SECRET_BYTES_MAX;
    Ok(only_line(&text).filter(|_| is_valid).map(str::to_owned))
}

/// The only line of a text, without its line ending.
fn only_line(text: &str) -> Option<&str> {
    let line = text.strip_suffix('\n').unwrap_or(text);
    let line = line.strip_suffix('\r').unwrap_or(line);
    (!line.is_empty() && !line.contains(['\n', '\r'])).then_some(line)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_secret_is_the_only_line_however_it_was_saved() {
        for text in ["two words", "two words\n", "two words\r\n", "\u{feff}two words\r\n"] {
            assert_eq!(read_secret(text.as_bytes()).unwrap().as_deref(), Some("two words"), "{text:?}");
        }
        assert_eq!(read_secret(&b"\xFF\xFEa\0\r\0\n\0"[..]).unwrap().as_deref(), Some("a"));
        assert_eq!(read_secret(&b"caf\xE9"[..]).unwrap(), None);
        for wrong in ["", "\n", "a\nb\n"] {
            assert_eq!(only_line(wrong), None, "{wrong:?}");
        }
        assert_eq!(only_line(" with blanks \n"), Some(" with blanks "), "they belong to it");
    }
}
