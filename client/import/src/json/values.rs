//! Texts with one JSON value after the other: on a line each, on several lines each, or without any separator.

use crate::json::extent::{Ending, is_line_end, next_in_line, next_token, skip_rest};
use crate::limits::FIRST_VALUE_BYTES_MAX;
use crate::position::{Origin, Position};
use crate::record::{Halt, Record, Take};
use crate::scanner::Scanner;
use phoenixmldb_xdm::input::TextReader;
use std::io::{BufRead, Read};

/// Precedes each value of a JSON text sequence (RFC 7464).
const RECORD_SEPARATOR: u8 = 0x1E;

/// Skips what may stand between two values, and returns the next byte. Concatenated files have byte order marks there.
pub(crate) fn next_value(scanner: &mut Scanner<'_>) -> Option<u8> {
    loop {
        let byte = next_token(scanner)?;
        if !scanner.eat(&[RECORD_SEPARATOR]) && !scanner.eat("\u{FEFF}".as_bytes()) {
            return Some(byte);
        }
    }
}

/// Skips the rest of a line, and the indented lines that belong to the same value.
fn skip_remains(scanner: &mut Scanner<'_>) {
    while scanner.skip(|byte| !is_line_end(byte)).is_some()
        && matches!(scanner.skip(is_line_end), Some(b' ' | b'\t' | b'}' | b']'))
    {}
}

/// Gives each value to `take`.
pub(crate) fn records(scanner: &mut Scanner<'_>, take: &mut Take<'_>) -> Result<(), Halt> {
    loop {
        let first = next_value(scanner);
        let start = scanner.begin();
        let Some(first) = first else { return scanner.check() };
        if !matches!(first, b'{' | b'[') {
            skip_remains(scanner);
            take(Record { origin: Origin::at(start), text: Err("it is not a JSON object or array".to_owned()) })?;
            continue;
        }
        scanner.advance();
        let ending = skip_rest(scanner, first, start.column);
        if ending == Ending::Open {
            scanner.check()?;
            if scanner.peek().is_some() || scanner.text().is_none() {
                return Err(scanner.stop("the value that begins there is not closed"));
            }
        }
        // What seems complete may have been closed too early, and must not be stored without its rest.
        if !matches!(next_in_line(scanner), None | Some(b'\n' | b'\r' | b'{' | b'[' | RECORD_SEPARATOR | 0xEF)) {
            skip_remains(scanner);
        }
        take(scanner.record())?;
    }
}

/// Whether a text begins with a JSON value that is followed by another one. Reads no more than it takes to tell.
pub fn has_values(from: &mut dyn BufRead) -> std::io::Result<bool> {
    let mut text = TextReader::new(from.take(FIRST_VALUE_BYTES_MAX as u64), None)?;
    let scanner = &mut Scanner::new(&mut text, Position::START);
    let Some(first @ (b'{' | b'[')) = next_value(scanner) else { return Ok(false) };
    scanner.advance();
    Ok(skip_rest(scanner, first, 0) == Ending::Closed && matches!(next_value(scanner), Some(b'{' | b'[')))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each value as `line:text`.
    fn read(text: &str) -> Vec<String> {
        let mut all = Vec::new();
        let mut from = std::io::BufReader::with_capacity(2, text.as_bytes());
        records(&mut Scanner::new(&mut from, Position::START), &mut |record| {
            let text = record.text.map_or_else(|why| why, |text| String::from_utf8(text).unwrap());
            all.push(format!("{}:{}", record.origin.start.line, text.trim_end()));
            Ok(())
        })
        .unwrap();
        all
    }

    #[test]
    fn values_need_no_separator() {
        for end in ["\n", "\r\n", "\r"] {
            assert_eq!(read(&format!("{{}}{end}{end}[1]{end}")), ["1:{}", "3:[1]"]);
        }
        assert_eq!(
            read("{\"a\":\"}{\"}{} [2]\u{1E}[3]\n\u{FEFF}[4]"),
            ["1:{\"a\":\"}{\"}", "1:{}", "1:[2]", "1:[3]", "2:[4]"]
        );
        assert_eq!(read("{\n  \"a\": [\n    1\n  ]\n}\n{}"), ["1:{\n  \"a\": [\n    1\n  ]\n}", "6:{}"]);
        assert_eq!(read("[\n[1],\n[2]\n]"), ["1:[\n[1],\n[2]\n]"]);
        assert_eq!(read(""), [""; 0]);
    }

    #[test]
    fn a_broken_value_does_not_spoil_the_next() {
        let lines = [
            "{\"a\":1}",
            "{\"a\":",
            "{\"a\":\"{",
            "{\"a\":2}",
            "{\"a\":{\"b\":1}},\"c\":2}",
            "{\"a\":\"5\" disk\"}",
            "{\"a\":[",
            "{}",
        ];
        let expected: Vec<String> = (1..).zip(lines).map(|(number, line)| format!("{number}:{line}")).collect();
        assert_eq!(read(&lines.join("\n")), expected);
        let no_value = "it is not a JSON object or array";
        assert_eq!(read("<a/>\n\"[\"\n{}"), [format!("1:{no_value}"), format!("2:{no_value}"), "3:{}".to_owned()]);
    }

    #[test]
    fn several_values_are_told_from_one() {
        let utf16: Vec<u8> = "\u{FEFF}{}\n{}".encode_utf16().flat_map(u16::to_be_bytes).collect();
        for text in
            [&b"{\"a\":1}\n{\"a\":2}\n"[..], b"\xEF\xBB\xBF{}\r\n\r\n[1]", b"{}{}", b"{\n  \"a\": 1\n}\n{\n", &utf16]
        {
            assert!(has_values(&mut &*text).unwrap(), "{}", String::from_utf8_lossy(text));
        }
        for text in ["{\"a\":\"}\\\"\n{\"}", "[\n{},\n{}\n]", "{}\n", "{}\ntext", "[section]\na=1", ""] {
            assert!(!has_values(&mut text.as_bytes()).unwrap(), "{text}");
        }
    }
}
