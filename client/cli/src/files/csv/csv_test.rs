//! Files as spreadsheets save them import like a clean file, or with a message that names the cause.

use crate::files::csv::numbers::Decimal;
use crate::files::csv::options::CsvOptions;
use crate::files::csv::table::{Notes, objects};
use crate::files::limits::CSV_SAMPLE_ROWS_MAX;
use std::ops::ControlFlow;

const CLEAN: &str = "id,name,price\n1,\"Café, noir\",1234.5\n2,Ink,-3\n";
const OBJECTS: [&str; 2] = [r#"{"id":1,"name":"Café, noir","price":1234.5}"#, r#"{"id":2,"name":"Ink","price":-3}"#];

/// The objects, and all notes and errors.
fn read_with(mut file: &[u8], options: &CsvOptions) -> (Vec<String>, String) {
    let mut all = Vec::new();
    let mut messages = Vec::new();
    let mut notes = Notes::new();
    let ended = objects(&mut file, options, &mut notes, &mut |line, object| {
        match object {
            Ok(json) => all.push(json),
            Err(why) => messages.push(format!("line {line}: {why}")),
        }
        ControlFlow::Continue(())
    });
    messages.extend(ended.err().into_iter().chain(notes.into_values()));
    (all, messages.join("\n"))
}

#[track_caller]
fn check(file: impl AsRef<[u8]>, expected: &[&str], message: &str) {
    let (all, messages) = read_with(file.as_ref(), &CsvOptions::default());
    assert_eq!(all, expected, "{messages}");
    assert!(messages.contains(message) && messages.is_empty() == message.is_empty(), "{messages}");
}

#[test]
fn delimiters_line_ends_and_padding_make_no_difference() {
    for file in [
        CLEAN,
        &CLEAN.replace('\n', "\r\n"),
        &CLEAN.replace('\n', "\r"),
        &CLEAN.replace('\n', ",\n\n  \n,,,\n"),
        &CLEAN.replace('é', "e\u{301}"),
        &format!("\u{FEFF}sep=,\n{CLEAN}"),
        &format!("```csv\n{CLEAN}```"),
        "id;name;price\n1;Café, noir;1234.5\n2;Ink;-3",
        "id\tname\tprice\n1\tCafé, noir\t1234.5\n2\tInk\t-3",
        "\"id\", name , price\n\"1\", \"Café, noir\" , \"1,234.5\"\n2, Ink, -3",
    ] {
        check(file, &OBJECTS, "");
    }
}

#[test]
fn encodings_are_detected_or_asked_for() {
    for text in [CLEAN.to_owned(), format!("\u{FEFF}{CLEAN}")] {
        check(text.encode_utf16().flat_map(u16::to_le_bytes).collect::<Vec<_>>(), &OBJECTS, "");
        check(text.encode_utf16().flat_map(u16::to_be_bytes).collect::<Vec<_>>(), &OBJECTS, "");
    }
    check(encoding_rs::WINDOWS_1252.encode(CLEAN).0, &OBJECTS, "line 2 is not UTF-8, and was read as Windows-1252");
    let cyrillic = encoding_rs::WINDOWS_1251.encode("city\nМосква").0;
    check(&cyrillic, &[], "--encoding");
    let options = CsvOptions { encoding: Some(encoding_rs::WINDOWS_1251), ..CsvOptions::default() };
    assert_eq!(read_with(&cyrillic, &options).0, [r#"{"city":"Москва"}"#]);
}

#[test]
fn a_title_is_skipped_and_reported() {
    for title in ["Prices\n\n", "Prices,,\n,,\n", "# Exported: today\n# By: me\n", "Exported,2026\n\n"] {
        check(format!("{title}{CLEAN}"), &OBJECTS, "line 3 is the header");
    }
    check(",a\nx,y", &[r#"{"column1":"x","a":"y"}"#], "column 1 has no name");
    let options = CsvOptions { header_line: Some(0), ..CsvOptions::default() };
    assert_eq!(read_with(b"1,a", &options).0, [r#"{"column1":1,"column2":"a"}"#]);
}

#[test]
fn repeated_names_lose_no_column() {
    check("a,a,a_2\n1,2,3", &[r#"{"a":1,"a_3":2,"a_2":3}"#], "column 2 repeats a name");
}

#[test]
fn identifiers_stay_strings_throughout_their_column() {
    let expected = [r#"{"zip":"10115","id":"123456789012345678"}"#, r#"{"zip":"01067","id":"7"}"#];
    check("zip,id\n10115,123456789012345678\n01067,7", &expected, "");
    let (all, messages) =
        read_with(format!("n\n{}007", "1\n".repeat(CSV_SAMPLE_ROWS_MAX)).as_bytes(), &CsvOptions::default());
    assert_eq!(all[CSV_SAMPLE_ROWS_MAX], r#"{"n":"007"}"#);
    assert!(messages.contains("007"), "{messages}");
}

#[test]
fn an_ambiguous_number_is_never_guessed() {
    check("id;name;price\n1;Café, noir;1.234,5\n2;Ink;-3", &OBJECTS, "decimal comma");
    check("a;b\n1.234;2,5", &[r#"{"a":1234,"b":2.5}"#], "decimal comma");
    check("a,b\n1.234,x", &[r#"{"a":1.234,"b":"x"}"#], "");
    check("a;b\n1;x\n1.234;y", &[], "line 3");
    check("a,b\n\"1,234\",x", &[], "--decimal");
    let options = CsvOptions { decimal: Some(Decimal::Point), ..CsvOptions::default() };
    assert_eq!(read_with(b"a;b\n1,234;x", &options).0, [r#"{"a":1234,"b":"x"}"#]);
}

#[test]
fn doubtful_cells_and_rows_are_named() {
    check("a,b\n1,TRUE\n#N/A,", &[r#"{"a":1,"b":true}"#, r##"{"a":"#N/A","b":null}"##], "#N/A");
    check("a,b\nx,31.01.2026", &[r#"{"a":"x","b":"31.01.2026"}"#], "a date");
    check("a,b\n'=1+1,$5", &[r#"{"a":"=1+1","b":"$5"}"#], "a unit");
    check("a,b\n1,2\n3,4,5\n6", &[r#"{"a":1,"b":2}"#, r#"{"a":6,"b":null}"#], "line 3: the row has 3 values");
    check("a,b\n1,2\n\"3,4\n5,6", &[r#"{"a":1,"b":2}"#], "line 3: a quoted value is not closed");
    check("a,b\nx,2\nTotal,2", &[r#"{"a":"x","b":2}"#, r#"{"a":"Total","b":2}"#], "row of totals");
    check("a,b\n", &[], "no data rows");
    check("[{\"a\": 1}]", &[], "without --csv");
}
