//! Texts with one JSON value after the other: NDJSON, and what `jq` prints, where a value takes several lines.

use phoenixmldb_types::limits::DOCUMENT_BYTES_MAX;
use phoenixmldb_xdm::json::is_json;
use std::io::{BufRead, Read};
use std::ops::ControlFlow;

/// The objects, arrays and strings that are open at some place of a JSON text.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Open {
    depth: usize,
    has_begun: bool,
    in_string: bool,
    is_escaped: bool,
}

impl Open {
    /// Reads on. No string goes beyond the end of a line.
    pub(crate) fn read(&mut self, text: &[u8]) {
        for byte in text {
            match byte {
                b'\n' | b'\r' => (self.in_string, self.is_escaped) = (false, false),
                _ if self.is_escaped => self.is_escaped = false,
                b'\\' => self.is_escaped = self.in_string,
                b'"' => self.in_string = !self.in_string,
                b'{' | b'[' if !self.in_string => (self.depth, self.has_begun) = (self.depth + 1, true),
                b'}' | b']' if !self.in_string => self.depth = self.depth.saturating_sub(1),
                _ => {}
            }
        }
    }

    /// Whether an object or array has begun, and all that have begun are closed.
    #[must_use]
    pub(crate) fn is_complete(&self) -> bool {
        self.has_begun && self.depth == 0
    }
}

/// Receives the number of the line on which a value begins, and the value or the reason why it cannot be read.
pub(crate) type Take<'a> = dyn FnMut(usize, Result<Vec<u8>, String>) -> ControlFlow<()> + 'a;

/// Gives the values to `take`. A broken one does not spoil the next: the next begins with a bracket that is not
/// indented.
pub(crate) fn values(reader: &mut dyn BufRead, take: &mut Take<'_>) -> ControlFlow<()> {
    let (mut number, mut first) = (0, 0);
    let (mut value, mut open) = (Vec::new(), Open::default());
    loop {
        let mut text = Vec::new();
        let read = (&mut *reader).take(DOCUMENT_BYTES_MAX as u64 + 1).read_until(b'\n', &mut text);
        let is_too_long = matches!(read, Ok(bytes) if bytes > DOCUMENT_BYTES_MAX && text.last() != Some(&b'\n'));
        if is_too_long || read.is_err() {
            let why = match &read {
                Ok(_) => format!("the line is longer than {DOCUMENT_BYTES_MAX} bytes"),
                Err(error) => error.to_string(),
            };
            if !value.is_empty() {
                take(first, Ok(std::mem::take(&mut value)))?;
            }
            number += 1;
            take(number, Err(why))?;
            if read.is_err() || reader.skip_until(b'\n').is_err() {
                return ControlFlow::Continue(());
            }
            continue;
        }
        let is_end = text.is_empty();
        // Some programs end lines with a carriage return alone.
        let body = text.strip_suffix(b"\n").unwrap_or(&text);
        let body = body.strip_suffix(b"\r").unwrap_or(body);
        for line in body.split(|byte| *byte == b'\r') {
            number += 1;
            let is_new = matches!(line.first(), Some(b'{' | b'['));
            let is_too_large = value.len() + line.len() > DOCUMENT_BYTES_MAX;
            if !value.is_empty() && (is_end || is_new || is_too_large) {
                take(first, Ok(std::mem::take(&mut value)))?;
            }
            if is_end {
                return ControlFlow::Continue(());
            }
            if value.is_empty() {
                if line.trim_ascii().is_empty() {
                    continue;
                }
                (first, open) = (number, Open::default());
            } else {
                value.push(b'\n');
            }
            value.extend_from_slice(line);
            open.read(line);
            open.read(b"\n");
            if open.is_complete() || !is_json(&value) {
                take(first, Ok(std::mem::take(&mut value)))?;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(text: &[u8]) -> Vec<(usize, String)> {
        let mut all = Vec::new();
        let ended = values(&mut &*text, &mut |number, value| {
            all.push((number, value.map_or_else(|why| why, |value| String::from_utf8_lossy(&value).into_owned())));
            ControlFlow::Continue(())
        });
        assert!(ended.is_continue());
        all
    }

    fn value(number: usize, text: &str) -> (usize, String) {
        (number, text.to_owned())
    }

    #[test]
    fn a_value_has_the_number_of_its_first_line() {
        assert_eq!(read(b"{}\n\n[1]"), [value(1, "{}"), value(3, "[1]")]);
        assert_eq!(read(b"{}\r\n\r\n[1]\r\n"), [value(1, "{}"), value(3, "[1]")]);
        assert_eq!(read(b"{}\r\r[1]\r"), [value(1, "{}"), value(3, "[1]")]);
        assert_eq!(
            read(b"{\n  \"a\": [\n    1\n  ]\n}\n{}"),
            [value(1, "{\n  \"a\": [\n    1\n  ]\n}"), value(6, "{}")]
        );
        assert_eq!(read(b""), []);
    }

    #[test]
    fn a_broken_value_does_not_spoil_the_next() {
        let lines = read(b"{\"a\":1}\n{\"a\":\n{\"a\":\"{\n{\"a\":2}\ntext\n\"[\"\n{}");
        let expected = ["{\"a\":1}", "{\"a\":", "{\"a\":\"{", "{\"a\":2}", "text", "\"[\"", "{}"];
        assert_eq!(lines, (1..).zip(expected).map(|(number, text)| value(number, text)).collect::<Vec<_>>());
    }
}
