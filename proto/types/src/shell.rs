//! Quotes the values in suggested commands.
//!
//! An operator pastes such a command into a shell, and another user may have chosen its values. Every value therefore
//! goes through this module, unless its type allows only harmless characters, as with the names of containers and nodes.

use crate::name::is_hidden;
use std::fmt::{Display, Write};
use std::path::Path;

/// A value as one word of a POSIX shell, on one line and with visible characters only.
///
/// A program reads a word that begins with `-` as an option. If the value can, use [`path`], [`option`] or [`operands`].
#[must_use]
pub fn word(value: impl Display) -> String {
    let text = value.to_string();
    let is_plain = |c: char| c.is_alphanumeric() || "-_./:,@%+=".contains(c);
    // Zsh expands a leading `=`.
    if !text.is_empty() && !text.starts_with('=') && text.chars().all(is_plain) {
        return text;
    }
    let is_quotable = |c: char| !matches!(c, '\'' | '\\') && !is_hidden(c);
    let (mut quoted, mut rest) = (String::new(), text.as_str());
    loop {
        let (run, behind) = rest.split_at(rest.find(|c| !is_quotable(c)).unwrap_or(rest.len()));
        if !run.is_empty() || text.is_empty() {
            let _ = write!(quoted, "'{run}'");
        }
        let Some(c) = behind.chars().next() else { return quoted };
        let (escaped, behind) = behind.split_at(c.len_utf8());
        if is_hidden(c) {
            // A shell that lacks `$'…'` reads other characters here, but still one word.
            for byte in escaped.bytes() {
                let _ = write!(quoted, "$'\\{byte:03o}'");
            }
        } else {
            // Outside the quotes, because fish interprets a backslash inside them.
            let _ = write!(quoted, "\\{c}");
        }
        rest = behind;
    }
}

/// A file or directory as one word that no program reads as an option. `-` stays the name of the standard input.
#[must_use]
pub fn path(path: impl AsRef<Path>) -> String {
    let text = path.as_ref().to_string_lossy();
    if text.starts_with('-') && text != "-" { word(format_args!("./{text}")) } else { word(text) }
}

/// An option with its value, such as `--prefix 'a b'` or `--prefix=-a`.
#[must_use]
pub fn option(name: &str, value: impl Display) -> String {
    let value = value.to_string();
    format!("{name}{}{}", if value.starts_with('-') { '=' } else { ' ' }, word(&value))
}

/// The positional arguments at the end of a command, after `--` if one looks like an option. No option may follow them.
#[must_use]
pub fn operands<T: Display>(values: impl IntoIterator<Item = T>) -> String {
    let values: Vec<String> = values.into_iter().map(|value| value.to_string()).collect();
    let end_of_options = values.iter().any(|value| value.starts_with('-')).then(|| "--".to_owned());
    end_of_options.into_iter().chain(values.iter().map(word)).collect::<Vec<_>>().join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::process::Command;

    const VALUES: [&str; 12] = [
        "",
        "a b",
        "Q{urn:x'$(echo ran)'}mail",
        "`echo ran`;echo ran",
        "\"$HOME\" ~ * !! #",
        "ends with \\",
        "\\'; echo ran; '",
        "two\necho ran",
        "\n'; echo ran; '",
        "\u{1b}[2J\r\u{15}7",
        "\u{202e}lmx.a",
        "größe's",
    ];

    fn words_read_by(shell: &str, line: &str) -> Vec<String> {
        let output = Command::new(shell).args(["-c", &format!("printf '%s\\0' {line}")]).output().unwrap();
        assert!(output.status.success(), "{line}");
        String::from_utf8(output.stdout).unwrap().split_terminator('\0').map(str::to_owned).collect()
    }

    #[test]
    fn a_shell_reads_every_value_back_as_one_word() {
        let line = operands(VALUES);
        assert!(!line.contains(is_hidden), "{line:?}");
        assert_eq!(words_read_by("bash", &line), VALUES);
        assert_eq!(words_read_by("sh", &line).len(), VALUES.len());
    }

    #[test]
    fn ordinary_values_stay_readable() {
        for plain in ["2026/größe.xml", "/order/@id", "node1:5433", "shard=1,2"] {
            assert_eq!(word(plain), plain);
        }
        assert_eq!(word("Q{urn:shop}total"), "'Q{urn:shop}total'");
        assert_eq!(word("it's"), r"'it'\''s'");
        assert_eq!(word("=ls"), "'=ls'");
    }

    #[test]
    fn no_value_becomes_an_option() {
        assert_eq!([path("-rf"), path("-"), path("my data")], ["./-rf", "-", "'my data'"]);
        assert_eq!([option("--prefix", "-a b"), option("--prefix", "a")], ["--prefix='-a b'", "--prefix a"]);
        assert_eq!([operands(["c", "--purge"]), operands(["c", "a"])], ["-- c --purge", "c a"]);
    }
}
