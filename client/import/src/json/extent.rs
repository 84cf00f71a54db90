//! Where a JSON value ends, even if it is broken.

use crate::limits::OPEN_ELEMENTS_MAX;
use crate::scanner::Scanner;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Ending {
    Closed,
    /// Its brackets do not match, and the cursor is where the next value probably begins.
    Broken,
    /// Its end was not found.
    Open,
}

const fn is_blank(byte: u8) -> bool {
    matches!(byte, b' ' | b'\t')
}

pub(crate) const fn is_line_end(byte: u8) -> bool {
    matches!(byte, b'\n' | b'\r')
}

/// Skips whitespace and returns the next byte.
pub(crate) fn next_token(scanner: &mut Scanner<'_>) -> Option<u8> {
    scanner.skip(|byte| is_blank(byte) || is_line_end(byte))
}

/// Skips spaces and tabs and returns the next byte.
pub(crate) fn next_in_line(scanner: &mut Scanner<'_>) -> Option<u8> {
    scanner.skip(is_blank)
}

/// Moves behind the next quote that is not escaped, and returns whether the line has one.
fn skip_past_quote(scanner: &mut Scanner<'_>) -> bool {
    while let Some(byte @ (b'"' | b'\\')) = scanner.skip(|byte| !matches!(byte, b'"' | b'\\') && !is_line_end(byte)) {
        scanner.advance();
        if byte == b'"' {
            return true;
        }
        if scanner.peek().is_some_and(|escaped| !is_line_end(escaped)) {
            scanner.advance();
        }
    }
    false
}

/// Skips the string at the cursor, which ends with its line at the latest. If punctuation follows the next quote but one,
/// and not the next, that one was meant to be escaped, as in `"5" disk"`.
pub(crate) fn skip_string(scanner: &mut Scanner<'_>) {
    let ends_value = |next: Option<u8>| matches!(next, None | Some(b',' | b'}' | b']' | b'\n' | b'\r'));
    scanner.advance();
    if !skip_past_quote(scanner) || next_in_line(scanner) == Some(b':') || ends_value(scanner.peek()) {
        return;
    }
    let offset = scanner.offset();
    if !(skip_past_quote(scanner) && ends_value(next_in_line(scanner))) {
        scanner.rewind(offset);
    }
}

/// The offset behind the closing bracket of a value, if that follows the stray one at the cursor and precedes another value.
fn end_after_stray(scanner: &mut Scanner<'_>, bracket: u8) -> Option<u64> {
    let mut eat = |byte: u8| (next_token(scanner).is_some() && scanner.eat(&[byte])).then(|| scanner.offset());
    let [stray, own] = if bracket == b'{' { *b"]}" } else { *b"}]" };
    let end = eat(stray).and_then(|_| eat(own))?;
    eat(b',').and_then(|_| eat(bracket)).map(|_| end)
}

/// Skips the rest of an object or array that was opened with `bracket` in `column`.
///
/// A bracket where no value may stand proves that something was not closed. The next value then begins with the first
/// bracket that is at the start of a line and indented no further, or else with the bracket that gave the proof.
pub(crate) fn skip_rest(scanner: &mut Scanner<'_>, bracket: u8, column: u64) -> Ending {
    let mut open = vec![bracket];
    let (mut last, mut ending) = (bracket, Ending::Closed);
    let mut restart: Option<u64> = None;
    // The column, as long as the line has had only whitespace.
    let mut indent: Option<u64> = None;
    while let Some(byte) = scanner.peek() {
        match byte {
            b'\n' | b'\r' | b' ' | b'\t' => {
                indent = if is_line_end(byte) { Some(1) } else { indent.map(|indent| indent + 1) };
                scanner.advance();
                continue;
            }
            b'"' => skip_string(scanner),
            b'{' | b'[' => {
                if byte == bracket && indent.is_some_and(|indent| indent <= column) {
                    restart.get_or_insert(scanner.offset());
                }
                let is_in_object = open.last() == Some(&b'{');
                if !(if is_in_object { last == b':' } else { matches!(last, b'[' | b',') }) {
                    if restart.is_some_and(|restart| scanner.rewind(restart)) {
                        return Ending::Broken;
                    }
                    ending = Ending::Broken;
                    while last == b',' && open.pop_if(|inner| *inner == b'{').is_some() {}
                    if open.is_empty() {
                        return ending;
                    }
                }
                if open.len() == OPEN_ELEMENTS_MAX {
                    return Ending::Open;
                }
                open.push(byte);
                scanner.advance();
            }
            b'}' | b']' => {
                let opening = if byte == b'}' { b'{' } else { b'[' };
                let Some(depth) = open.iter().rposition(|inner| *inner == opening) else {
                    // It closes what is around the value, unless the value's own bracket and another value follow.
                    let offset = scanner.offset();
                    let end = end_after_stray(scanner, bracket).or(restart).unwrap_or(offset);
                    scanner.rewind(end);
                    return Ending::Broken;
                };
                if depth + 1 < open.len() {
                    ending = Ending::Broken;
                }
                open.truncate(depth);
                scanner.advance();
                if open.is_empty() {
                    if ending == Ending::Broken {
                        _ = restart.is_some_and(|restart| scanner.rewind(restart));
                    }
                    return ending;
                }
            }
            _ => scanner.advance(),
        }
        (last, indent) = (byte, None);
    }
    if restart.is_some_and(|restart| scanner.rewind(restart)) { Ending::Broken } else { Ending::Open }
}
