//! The format of a file that contains a password or an API key.

/// The only line of a text, without its line ending or a byte order mark.
#[must_use]
pub fn only_line(text: &str) -> Option<&str> {
    let text = text.strip_prefix('\u{feff}').unwrap_or(text);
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
            assert_eq!(only_line(text), Some("two words"), "{text:?}");
        }
        for wrong in ["", "\n", "a\nb\n"] {
            assert_eq!(only_line(wrong), None, "{wrong:?}");
        }
        assert_eq!(only_line(" with blanks \n"), Some(" with blanks "), "they belong to it");
    }
}
