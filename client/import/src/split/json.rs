//! Splits JSON. Only the objects and arrays on the way to the records have to be well-formed.

use crate::json::extent::{Ending, is_line_end, next_token, skip_rest, skip_string};
use crate::json::values::{self, next_value};
use crate::position::Origin;
use crate::record::{Halt, Record, Take};
use crate::scanner::Scanner;
use crate::split::path::{SplitPath, Walk};

/// Whether a key follows, behind a comma if `has_comma`. Then the cursor is behind its colon, and otherwise where it was.
fn eat_key(scanner: &mut Scanner<'_>, has_comma: bool) -> bool {
    let offset = scanner.offset();
    let has_string =
        (!has_comma || (next_token(scanner).is_some() && scanner.eat(b","))) && next_token(scanner) == Some(b'"');
    if has_string {
        skip_string(scanner);
    }
    let has_key = has_string && next_token(scanner).is_some() && scanner.eat(b":");
    if !has_key {
        scanner.rewind(offset);
    }
    has_key
}

/// Skips the value that begins with `first` in `column`.
fn skip_value(scanner: &mut Scanner<'_>, first: u8, column: u64, is_item: bool) -> Ending {
    let mut ending = Ending::Closed;
    if matches!(first, b'{' | b'[') {
        scanner.advance();
        ending = skip_rest(scanner, first, column);
    } else if is_item && eat_key(scanner, false) {
        // The object lacks its opening brace.
        ending = if skip_rest(scanner, b'{', column) == Ending::Open { Ending::Open } else { Ending::Broken };
    } else if first == b'"' {
        skip_string(scanner);
    } else {
        scanner.advance();
        scanner.skip(|byte| !matches!(byte, b',' | b']' | b'}') && !is_line_end(byte));
    }
    // An object with one brace too many must not be stored without its later members.
    while is_item && ending != Ending::Open && eat_key(scanner, true) {
        ending = if skip_rest(scanner, b'{', column) == Ending::Open { Ending::Open } else { Ending::Broken };
    }
    ending
}

/// Reads the value at the cursor, which has this name in paths.
fn value(scanner: &mut Scanner<'_>, walk: &mut Walk<'_>, key: Option<&str>, take: &mut Take<'_>) -> Result<(), Halt> {
    let first = next_token(scanner);
    let start = scanner.begin();
    let first = first.ok_or_else(|| scanner.stop("the file is truncated: a value is missing"))?;
    let is_record = walk.open_json(key.unwrap_or("_"));
    let is_container = matches!(first, b'{' | b'[');
    if !is_record && is_container && walk.is_on_path() {
        members(scanner, walk, first, take)?;
    } else {
        match skip_value(scanner, first, start.column, key.is_none()) {
            Ending::Open => return Err(scanner.stop("the value that begins there is not closed")),
            Ending::Broken => take(scanner.rejection("it is not well-formed JSON: its brackets do not match"))?,
            Ending::Closed if !is_record => {}
            Ending::Closed if is_container => take(scanner.record())?,
            Ending::Closed => {
                let why = "it is a scalar value; a document must be an object or an array";
                take(Record { origin: Origin::at(start), text: Err(why.to_owned()) })?;
            }
        }
    }
    walk.close();
    Ok(())
}

/// Reads the members of the object or the items of the array at the cursor. A missing or extra comma loses nothing.
fn members(scanner: &mut Scanner<'_>, walk: &mut Walk<'_>, bracket: u8, take: &mut Take<'_>) -> Result<(), Halt> {
    let (kind, closing) = if bracket == b'{' { ("object", b'}') } else { ("array", b']') };
    scanner.advance();
    loop {
        let next = next_token(scanner);
        scanner.begin();
        match next {
            None => return Err(scanner.stop(&format!("the file is truncated: an {kind} is not closed"))),
            Some(b',') => scanner.advance(),
            Some(byte) if byte == closing => {
                scanner.advance();
                return Ok(());
            }
            Some(_) if bracket == b'[' => value(scanner, walk, None, take)?,
            Some(_) if eat_key(scanner, false) => {
                let written = scanner.text().and_then(|text| text.strip_suffix(b":")).unwrap_or_default();
                let key: String = serde_json::from_slice(written).map_err(|_| scanner.stop("a key is not valid"))?;
                value(scanner, walk, Some(&key), take)?;
            }
            Some(_) => return Err(scanner.stop("a key in double quotes was expected")),
        }
    }
}

/// Gives the objects and arrays at the path to `take`.
pub(crate) fn records(scanner: &mut Scanner<'_>, path: &SplitPath, take: &mut Take<'_>) -> Result<(), Halt> {
    loop {
        let first = next_value(scanner);
        scanner.begin();
        match first {
            None => return scanner.check(),
            Some(bracket @ (b'{' | b'[')) => {
                let (name, kind) = if bracket == b'{' { ("map", "an object") } else { ("array", "an array") };
                let mut walk = Walk::new(path);
                walk.open_json(name);
                if walk.is_on_path() {
                    value(scanner, &mut Walk::new(path), Some(name), take)?;
                } else if skip_value(scanner, bracket, 1, false) == Ending::Open {
                    return Err(scanner.stop("the value that begins there is not closed"));
                } else {
                    take(scanner.rejection(&format!("it is {kind}, whose paths begin with /{name}")))?;
                }
            }
            Some(_) => return Err(scanner.stop("an object or an array was expected")),
        }
    }
}

/// Applies the path to each value of a text with one value after the other. A broken value does not spoil the next.
pub(crate) fn in_each_value(scanner: &mut Scanner<'_>, path: &SplitPath, take: &mut Take<'_>) -> Result<(), Halt> {
    values::records(scanner, &mut |Record { origin, text }| {
        let Ok(text) = text else { return take(Record { origin, text }) };
        match records(&mut Scanner::new(&mut text.as_slice(), origin.start), path, take) {
            Err(Halt::Stopped(at, why)) => {
                let why = format!("the rest of the value, from column {}, was not read: {why}", at.column);
                take(Record { origin: Origin::at(at), text: Err(why) })
            }
            ended => ended,
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::position::Position;

    /// The records, the reasons why there are none, and where reading has stopped.
    fn split(path: &str, text: &str) -> Vec<String> {
        let mut all = Vec::new();
        let mut from = std::io::BufReader::with_capacity(3, text.as_bytes());
        let ended = records(&mut Scanner::new(&mut from, Position::START), &path.parse().unwrap(), &mut |record| {
            all.push(record.text.map_or_else(|why| why, |text| String::from_utf8(text).unwrap()));
            Ok(())
        });
        if let Err(Halt::Stopped(at, why)) = ended {
            all.push(format!("stopped at {}:{}: {why}", at.line, at.column));
        }
        all
    }

    #[test]
    fn the_items_of_an_array_become_documents() {
        let text = r#" [ {"a": 1.50, "a": [{"b": "\u0000é"}]}, [], {} ] "#;
        assert_eq!(split("/array/_", text), [r#"{"a": 1.50, "a": [{"b": "\u0000é"}]}"#, "[]", "{}"]);
        assert_eq!(split("/*/*", text).len(), 3);
        let nested = r#"{"next": null, "orders": [{"n": 1}, 7, {"n": 2}], "others": [{"n": 3}]}"#;
        let orders = split("/map/orders/_", nested);
        assert_eq!((orders[0].as_str(), orders[2].as_str(), orders.len()), (r#"{"n": 1}"#, r#"{"n": 2}"#, 3));
        assert!(orders[1].contains("scalar value"));
        assert_eq!(split("/map/orders", nested), [r#"[{"n": 1}, 7, {"n": 2}]"#]);
        assert_eq!(split("/map", r#"{"a":1}"#), [r#"{"a":1}"#]);
        assert_eq!(
            split("/array/_", "{}"),
            ["it is an object, whose paths begin with /map; columns 1 to 2 were not stored"]
        );
    }

    #[test]
    fn keys_are_named_as_in_queries() {
        let text = r#"{"@graph": [1], "_x0040_graph": [2], "a b": [3], "": [4], "2026": [5], "dc:n": [6], "n": [7]}"#;
        for (step, found) in [
            ("_x0040_graph", "[1]"),
            ("_x005F_x0040_graph", "[2]"),
            ("a_x0020_b", "[3]"),
            ("_x_", "[4]"),
            ("_x0032_026", "[5]"),
            ("2026", "[5]"),
            ("dc:n", "[6]"),
            ("n", "[7]"),
        ] {
            assert_eq!(split(&format!("/map/{step}"), text), [found], "{step}");
        }
    }

    #[test]
    fn a_broken_item_costs_only_itself() {
        for broken in [
            r#"{"a":NaN}"#,
            r#"{"a" 2}"#,
            r#"{"a":"\ud800"}"#,
            r#"{"a":"5" disk"}"#,
            r#"{"a":1"#,
            r#"{"a":{"b":1}"#,
            r#"{"a":[1,2}"#,
            r#"{"a":[2]]}"#,
            r#"{"a":{"b":1}},"c":2}"#,
            r#"{"a":[{"b":1,{"b":2}],"c":3}"#,
        ] {
            for separator in [",", ",\n", ",\r\n  "] {
                let items = [r#"{"n":1}"#, broken, r#"{"n":3}"#, broken];
                let all = split("/array/_", &format!("[{}{separator}{{}}]", items.join(separator)));
                assert!(all.len() == 5 && [&all[0], &all[2], &all[4]] == [items[0], items[2], "{}"], "{all:#?}");
                assert!(all[1] == broken || all[1].contains("were not stored"), "{all:#?}");
            }
        }
    }

    #[test]
    fn members_without_an_opening_brace_may_belong_to_the_item_before_them() {
        let all = split("/array/_", "[\n\"a\":[1]},\n{\"n\":1},\n\"b\":2},\n{}]");
        assert!(all.len() == 3 && all[1].ends_with("lines 3 to 4 were not stored") && all[2] == "{}", "{all:#?}");
    }

    #[test]
    fn reading_stops_where_no_further_record_can_be_found() {
        assert_eq!(
            split("/array/_", "[{},\n{\"a\":"),
            ["{}", "stopped at 2:1: the value that begins there is not closed"]
        );
        assert_eq!(split("/array/_", "[{}"), ["{}", "stopped at 1:4: the file is truncated: an array is not closed"]);
        assert_eq!(split("/map/a/_", "{a:[{}]}"), ["stopped at 1:2: a key in double quotes was expected"]);
        assert_eq!(
            split("/array/_", "[{}][[]] x"),
            ["{}", "[]", "stopped at 1:10: an object or an array was expected"]
        );
    }
}
