//! Removes the comments that people put into JSON files.

/// Replaces comments by blanks, so that errors keep their line and column. Comments are `//` to the end of a line, and
/// `/* … */`.
pub(super) fn remove_comments(text: &str) -> String {
    let mut rest = text;
    let mut plain = String::with_capacity(rest.len());
    while let Some(at) = rest.find(['"', '/']) {
        plain.push_str(&rest[..at]);
        rest = &rest[at..];
        let comment = if rest.starts_with("//") {
            rest.find('\n').unwrap_or(rest.len())
        } else if let Some(inside) = rest.strip_prefix("/*") {
            inside.find("*/").map_or(rest.len(), |end| end + 4)
        } else {
            0
        };
        let kept = match comment {
            0 if rest.starts_with('"') => text_length(rest),
            0 => 1,
            _ => 0,
        };
        plain.push_str(&rest[..kept]);
        plain.extend(rest[kept..kept + comment].bytes().map(|byte| if byte == b'\n' { '\n' } else { ' ' }));
        rest = &rest[kept + comment..];
    }
    plain + rest
}

/// Length of the string that `rest` begins with, in bytes, with its quotes.
fn text_length(rest: &str) -> usize {
    let mut escaped = false;
    for (at, byte) in rest.bytes().enumerate().skip(1) {
        match byte {
            _ if escaped => escaped = false,
            b'\\' => escaped = true,
            b'"' => return at + 1,
            _ => {}
        }
    }
    rest.len()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn comments_become_blanks_and_texts_stay() {
        for (text, plain) in [
            ("{} // end", "{}       "),
            ("{ // ä\n}", "{      \n}"),
            ("/* a\n b */{}", "    \n     {}"),
            (r#"{"a//b":"/*\"//*/"}"#, r#"{"a//b":"/*\"//*/"}"#),
            ("/", "/"),
            ("{} /*/", "{}    "),
            ("\"open // ", "\"open // "),
        ] {
            assert_eq!(remove_comments(text), plain, "{text}");
        }
    }
}
