//! Files as spreadsheets save them import like a clean file, or with a message that names the cause.

use crate::csv::dates::DateFormat;
use crate::csv::notes::Notes;
use crate::csv::numbers::Decimal;
use crate::csv::options::{CsvOptions, Quote};
use crate::csv::records::Records;
use crate::csv::table::objects;
use crate::limits::CSV_SAMPLE_ROWS_MAX;
use phoenixmldb_xdm::csv::Dialect;
use phoenixmldb_xdm::limits::CSV_ROW_BYTES_MAX;
use std::ops::ControlFlow;

const CLEAN: &str = "id,name,price\n1,\"Café, noir\",1234.5\n2,Ink,-3\n";
const OBJECTS: [&str; 2] = [r#"{"id":1,"name":"Café, noir","price":1234.5}"#, r#"{"id":2,"name":"Ink","price":-3}"#];

/// The objects, and all notes and errors.
fn read_with(mut file: &[u8], options: &CsvOptions) -> (Vec<String>, String) {
    let mut all = Vec::new();
    let mut messages = Vec::new();
    let mut notes = Notes::default();
    let ended = objects(&mut file, options, &mut notes, &mut |line, object| {
        match object {
            Ok(json) => all.push(json),
            Err(why) => messages.push(format!("line {line}: {why}")),
        }
        ControlFlow::Continue(())
    });
    messages.extend(ended.err().into_iter().chain(notes.into_lines()));
    (all, messages.join("\n"))
}

#[track_caller]
fn check(file: impl AsRef<[u8]>, expected: &[&str], message: &str) {
    let (all, messages) = read_with(file.as_ref(), &CsvOptions::default());
    assert_eq!(all, expected, "{messages}");
    assert!(messages.contains(message) && messages.is_empty() == message.is_empty(), "{messages}");
}

/// Lets a test state its options as the flags that the messages suggest.
fn options_of(flags: &str) -> CsvOptions {
    let mut options = CsvOptions::default();
    let mut words = flags.split_whitespace();
    while let Some(flag) = words.next() {
        let mut value = || words.next().unwrap();
        match flag {
            "--legacy-types" => options.legacy_types = true,
            "--null" => options.null.push(value().to_owned()),
            "--text-column" => options.text_column.push(value().to_owned()),
            "--number-column" => options.number_column.push(value().to_owned()),
            "--date-format" => options.date_format = Some(DateFormat::parse(value()).unwrap()),
            "--skip-footer" => options.skip_footer = Some(value().parse().unwrap()),
            "--quote" => {
                options.quote = Some(Quote(match value() {
                    "none" => None,
                    quote => quote.bytes().next(),
                }))
            }
            _ => panic!("unknown flag {flag}"),
        }
    }
    options
}

/// The values of the last column, separated by spaces, and all messages.
fn last_column(file: &str, flags: &str) -> (String, String) {
    let (all, messages) = read_with(file.as_bytes(), &options_of(flags));
    let values: Vec<&str> = all.iter().map(|json| json.rsplit_once("\":").unwrap().1.trim_end_matches('}')).collect();
    (values.join(" "), messages)
}

#[track_caller]
fn check_last(file: &str, flags: &str, expected: &str, message: &str) {
    let (values, messages) = last_column(file, flags);
    assert_eq!(values, expected, "{messages}");
    assert!(messages.contains(message) && messages.is_empty() == message.is_empty(), "{messages}");
}

/// A file whose second column has these values, which are separated by `|`.
fn column(values: &str) -> String {
    values.split('|').fold("id,v\n".to_owned(), |file, value| format!("{file}1,\"{}\"\n", value.replace('"', "\"\"")))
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
    check("a,b\n'=1+1,$5", &[r#"{"a":"=1+1","b":"$5"}"#], "a unit");
    check("a,b\n1,2\n3,4,5\n6", &[r#"{"a":1,"b":2}"#, r#"{"a":6,"b":null}"#], "line 3: the row has 3 values");
    check("a,b\n1,2\n\"3,4\n5,6", &[r#"{"a":1,"b":2}"#, r#"{"a":5,"b":6}"#], "line 3: a quoted value is not closed");
    check("a,b\nx,2\nTotal,2", &[r#"{"a":"x","b":2}"#, r#"{"a":"Total","b":2}"#], "row of totals");
    check("a,b\n", &[], "no data rows");
    check("[{\"a\": 1}]", &[], "without --csv");
}

#[test]
fn weak_evidence_does_not_decide_the_decimal_separator() {
    for file in
        ["id\tn\n1\t12.500\n2\t850", "id|n\n1|12.500", "n\n12.500", "id,n\n\"1,2\",\"52,000\"", "id;n\n1.2;12.500"]
    {
        check_last(file, "", "", "with --decimal comma; add one of them");
    }
    check_last("id\tn\n1\t12.500", "--legacy-types", "12.500", "");
    check_last(&column("12.500|850"), "", "12.500 850", "--decimal overrides this");
    check_last("id\tn\n0,25\t12.500", "", "12500", "\"12.500\" in column \"n\" was read as 12500; --decimal");
}

#[test]
fn rare_spellings_of_numbers_are_converted_in_numeric_columns() {
    let amounts = column("100.00|(40.25)|250.75-|１２|1,23,456");
    check_last(&amounts, "", "100.00 -40.25 -250.75 12 123456", "\"(40.25)\" in column \"v\" was read as -40.25");
    assert!(last_column(&amounts, "--legacy-types").0.starts_with(r#""100.00" "(40.25)""#));
    check_last(&column("1,23,456|45,000"), "", "123456 45000", "was read as 123456");
    check_last(&column("+12|-3"), "", "12 -3", "was read as 12");
    check_last(&column("+49|+1"), "", r#""+49" "+1""#, "--number-column");
    check_last(&column("+49|+1"), "--number-column v", "49 1", "was read as 49");
    check_last(&column("(1)|(2)"), "", r#""(1)" "(2)""#, "--number-column");
    check_last(&column("+49301234567|-|0"), "", r#""+49301234567" "-" "0""#, "");
    check_last(&column("=\"01067\"|10115"), "", r#""01067" "10115""#, "");
}

#[test]
fn gaps_do_not_turn_numbers_into_text() {
    check_last(&column("NA|NA|115|NA|97"), "", r#""NA" "NA" 115 "NA" 97"#, "--null");
    check_last(&column("NA|-|115"), "--null NA --null -", "null null 115", "");
    check_last(&column("unknown|unknown|unknown|5"), "", r#""unknown" "unknown" "unknown" "5""#, "--number-column");
}

#[test]
fn dates_are_converted_only_if_their_order_is_certain() {
    let iso = r#""2026-03-04" "2026-12-25""#;
    check_last(&column("2026-03-04|2026-12-25"), "", iso, "");
    for dates in ["3/4/26|12/25/26", "04.03.2026|25.12.2026", "4-Mar-26|25 Dec 2026"] {
        check_last(&column(dates), "", iso, "--date-format");
        for flag in ["--date-format none", "--legacy-types"] {
            check_last(&column(dates), flag, &format!("\"{}\"", dates.replace('|', "\" \"")), "");
        }
    }
    check_last(&column("03/04/2026"), "", r#""03/04/2026""#, "add --date-format dmy, mdy or ymd");
    check_last(&column("25/12/2026|12/25/2026"), "", r#""25/12/2026" "12/25/2026""#, "--date-format");
    check_last(&column("03/04/2026|25/12/2026"), "--date-format mdy", r#""2026-03-04" "25/12/2026""#, "not a date");
    check_last("id,due\n25/12/2026,04/03/2026", "", r#""2026-03-04""#, "--date-format");
}

#[test]
fn a_stray_quote_costs_at_most_its_own_row() {
    for end in ["\n", "\r\n", "\r"] {
        let (values, messages) =
            last_column(&"id;v\n1;\"a\n2;1,5\n3;\"b\"\n4;\"c\n5;2,5\n".replace('\n', end), "--text-column v");
        assert_eq!(values, r#""1,5" "b" "2,5""#);
        assert!(messages.starts_with("line 2: a quoted") && messages.contains("\nline 5: a quoted"), "{messages}");
    }
    check_last("id,v\n1,\"a\nb\nc \"d\" e\"\n2,f", "", r#""f""#, "lines 2 to 4 were read as one row");
    check_last("id,v\n1,\"\n2,b\n3,\"", "", r#""2,b\n3,""#, "lines 2 to 4 are one row");
    check_last("id,v\n1,\"\n2,b\n3,\"", "--quote none", r#""\"" "b" "\"""#, "");
    check_last("id,v\n1,'a,b'", "--quote '", r#""a,b""#, "");
}

#[test]
fn an_unclosed_quote_is_survived_in_a_large_file() {
    let line = format!("2,{}\n", "x".repeat(CSV_ROW_BYTES_MAX / 16));
    let file = format!("id,v\n1,\"a\n{}", line.repeat(17));
    let dialect = Dialect { delimiter: b',', quote: Some(b'"'), terminator: None, skips_spaces: true };
    let mut records = Records::new(file.as_bytes(), dialect, false);
    let lines = std::iter::from_fn(|| records.read().unwrap()).map(|record| record.line);
    assert!(lines.eq(1..=19));
}

#[test]
fn tab_separated_text_needs_no_quoting() {
    check_last("id\tv\n1\t\"opt in\" letter\n2\t\"b\"", "", r#""\"opt in\" letter" "b""#, "line 2 has quotes");
    check_last("id\tv\n1\t\"\n2\tb\n3\t\"", "", r#""\"" "b" "\"""#, "(2 such cases)");
    check_last("id\tv\n\"a\nb\"\t1", "", "1", "");
    check_last("id\tv\n1\t\"a\nb\"", "", r#""a\nb""#, "");
}

#[test]
fn a_doubtful_header_is_reported() {
    for file in
        ["00017,2026-03-01\n00018,2026-03-02", "Ann,Oslo\nBob,Rome", "A-17,n/a\nB-2,5", "Report,Q1\nregion,sum\nx,1"]
    {
        assert!(last_column(file, "").1.contains("--header-line"), "{file}");
    }
    check_last("Sales by region,\nregion,2025\nNorth,120\nSouth,85", "", "120 85", "line 2 is the header");
    check_last("id,mass\n,kg\n1,5\n2,6", "", r#""kg" 5 6"#, "line 2 looks like names or units");
}

#[test]
fn a_footer_is_skipped_and_counted() {
    check_last("id,v\n1,2\nTotal,2\n\nSource: us\n", "--skip-footer 2", "2", "skipped 2 rows at the end, from line 3");
}

#[test]
fn equal_names_share_one_note() {
    let (_, messages) = last_column(&format!("{}\n1,2", ["id"; 100].join(",")), "");
    assert_eq!(messages.matches("repeats a name").count(), 1);
    assert!(messages.contains("(99 such cases)"), "{messages}");
}
