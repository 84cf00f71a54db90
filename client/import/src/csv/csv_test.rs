//! Files as spreadsheets save them import like a clean file, or with a message that names the cause.

use crate::csv::dates::DateFormat;
use crate::csv::numbers::Decimal;
use crate::csv::options::{CsvOptions, Escapes, Quote};
use crate::csv::records::Records;
use crate::limits::CSV_SAMPLE_ROWS_MAX;
use crate::record::Halt;
use phoenixmldb_xdm::csv::Dialect;
use phoenixmldb_xdm::limits::CSV_ROW_BYTES_MAX;
use std::cell::RefCell;

const CLEAN: &str = "id,name,price\n1,\"Café, noir\",1234.5\n2,Ink,-3\n";
const OBJECTS: [&str; 2] = [r#"{"id":1,"name":"Café, noir","price":1234.5}"#, r#"{"id":2,"name":"Ink","price":-3}"#];

/// The objects, and all notes and errors.
fn read_with(mut file: &[u8], options: &CsvOptions) -> (Vec<String>, String) {
    let mut all = Vec::new();
    let mut messages = Vec::new();
    let notes = RefCell::new(Vec::new());
    let ended =
        crate::csv::records(&mut file, options, &|note| notes.borrow_mut().push(note.text), &mut |table, _, record| {
            match record.text {
                Ok(json) => all.push(table.to_owned() + std::str::from_utf8(&json).unwrap()),
                Err(why) => messages.push(format!("line {}: {why}", record.origin.start.line)),
            }
            Ok(())
        });
    match ended {
        Ok(()) | Err(Halt::Canceled) => {}
        Err(Halt::Rejected(why)) => messages.push(why),
        Err(Halt::Stopped(at, why)) => messages.push(format!("stopped at line {}: {why}", at.line)),
    }
    messages.extend(notes.into_inner());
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
            "--keep-apostrophes" => options.keep_apostrophes = true,
            "--trim" => options.trim = true,
            "--escapes" => options.escapes = Some(if value() == "none" { Escapes::None } else { Escapes::Backslash }),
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
        &CLEAN.replace('\n', ",\n\n  \n"),
        "id;name;price\n1;Cafe\u{301}, noir;1234.5\n2;Ink;-3",
        &format!("\u{FEFF}sep=,\n{CLEAN}"),
        &format!("```csv\n{CLEAN}```"),
        "id;name;price\n1;Café, noir;1234.5\n2;Ink;-3",
        "id\tname\tprice\n1\tCafé, noir\t1234.5\n2\tInk\t-3",
        "\"id\", name , price\n\"1\", \"Café, noir\" , \"1,234.5\"\n2, Ink, -3",
    ] {
        check(file, &OBJECTS, "");
    }
    check(CLEAN.replace('\n', "\n,,\n"), &OBJECTS, "a row without a value was skipped before line 3 (2 such cases)");
}

#[test]
fn encodings_are_detected_or_asked_for() {
    for text in [CLEAN.to_owned(), format!("\u{FEFF}{CLEAN}")] {
        check(text.encode_utf16().flat_map(u16::to_le_bytes).collect::<Vec<_>>(), &OBJECTS, "");
        check(text.encode_utf16().flat_map(u16::to_be_bytes).collect::<Vec<_>>(), &OBJECTS, "");
    }
    check(encoding_rs::WINDOWS_1252.encode(CLEAN).0, &OBJECTS, "not UTF-8, and was read as windows-1252");
    let cyrillic = encoding_rs::WINDOWS_1251.encode("city\nМосква").0;
    check(&cyrillic, &[], "--encoding");
    for unknown in [&b"city\nK\x94ln\nM\x81ller"[..], b"name\nJos\x8E\nZ\x9Frich", b"name\n\x96\xBC\x91O"] {
        check(unknown, &[], "--encoding");
    }
    let options = CsvOptions { encoding: Some(encoding_rs::WINDOWS_1251), ..CsvOptions::default() };
    assert_eq!(read_with(&cyrillic, &options).0, [r#"{"city":"Москва"}"#]);
    for (encoding, text) in [
        (encoding_rs::WINDOWS_1251, "Съешь же ещё этих мягких французских булок"),
        (encoding_rs::SHIFT_JIS, "日本語の文章を正しく読み込みます"),
        (encoding_rs::WINDOWS_1250, "Zażółć gęślą jaźń"),
    ] {
        let file = format!("name\n{}", format!("{text}\n").repeat(20));
        check(encoding.encode(&file).0, &[format!(r#"{{"name":"{text}"}}"#).as_str(); 20], encoding.name());
    }
}

#[test]
fn the_encoding_is_decided_once_wherever_the_first_accent_is() {
    let filler = format!("1,{}\n", "x".repeat(4_000)).repeat(5);
    let (all, _) = read_with(&[b"id,name\n", filler.as_bytes(), b"2,Caf\xE9"].concat(), &CsvOptions::default());
    assert_eq!(all[5], r#"{"id":2,"name":"Café"}"#);
    let mixed = b"id,name\n1,Caf\xC3\xA9\n2,Caf\xE9 cr\xE8me\n3,x";
    check(mixed, &[r#"{"id":1,"name":"Café"}"#, r#"{"id":3,"name":"x"}"#], "line 3: it is not valid in the encoding");
}

#[test]
fn quoted_text_is_exact() {
    check_last("id,v\n1,\"  A1 \"\n2,\"a\r\nb\"\n3,\"e\u{301}\"", "", "\"  A1 \" \"a\\r\\nb\" \"e\u{301}\"", "");
    check_last("id,v\n1,\"  A1 \"", "--trim", r#""A1""#, "");
    check_last("id,v\n1,\"\"\n2,\n3,x", "", r#""" null "x""#, "");
    check_last("id,v\n1,\"NULL\"\n2,NULL", "--null NULL", r#""NULL" null"#, "");
    check(
        "\"a\",\"b\"\n\"1\",\"x\"\n\"\",\"\"\n\"\",\"y\"\n\"2\",\"\"",
        &[r#"{"a":1,"b":"x"}"#, r#"{"a":null,"b":"y"}"#, r#"{"a":2,"b":""}"#],
        "--null ''",
    );
    check_last("name\na\n\n\"\"\nb", "", r#""a" "" "b""#, "a row without a value was skipped before line 4");
}

#[test]
fn whitespace_is_removed_only_where_it_is_layout() {
    check_last("id,v\n1, a\n2,b \n3, \n4,c", "", r#"" a" "b " " " "c""#, "--trim");
    check_last("id,v\n1, a\n2,b \n3, \n4,c", "--trim", r#""a" "b" null "c""#, "");
    check_last("id,v\n1, a\n2, b", "", r#""a" "b""#, "");
    check_last("id,v \n1,a \n2,b", "", r#""a" "b""#, "");
    check_last("id,v\n1, 5\n2,6\n3, ", "", "5 6 null", "");
}

#[test]
fn apostrophes_are_removed_only_if_every_formula_has_one() {
    check_last("id,v\n1,'=1+1\n2,'@a", "", r#""=1+1" "@a""#, "--keep-apostrophes");
    check_last("id,v\n1,'=1+1", "--keep-apostrophes", r#""'=1+1""#, "");
    check_last("id,v\n1,'-1'\n2,'1'", "--text-column v", r#""'-1'" "'1'""#, "");
    check_last("id,v\n1,'=1+1\n2,@a", "", r#""'=1+1" "@a""#, "");
}

#[test]
fn times_with_offsets_are_stored_so_that_they_sort() {
    let times =
        column("2026-10-25 02:30:00+02|2026-10-25 02:10:00+01|2026-10-25 02:10:00.5+01|2026-12-31 23:30:00-03:30");
    let utc = ["2026-10-25T00:30:00", "2026-10-25T01:10:00", "2026-10-25T01:10:00.5", "2027-01-01T03:00:00"];
    let expected = utc.map(|time| format!("\"{time}+00:00\""));
    assert!(expected.is_sorted_by_key(|time| time.trim_matches('"').to_owned()));
    check_last(&times, "", &expected.join(" "), "--date-format none");
    check_last(&column("2026-10-25T00:30:00Z"), "", r#""2026-10-25T00:30:00Z""#, "");
}

#[test]
fn the_text_format_of_postgresql_is_decoded() {
    let rows = "1\ta\\nb\\tc\tt\n2\t\\N\tf\n3\tC:\\\\temp\t\\N\n4\t\tt\n5\t \"q\"\tt\n6\t\\\\N\tt\n";
    let values = [
        (r#""a\nb\tc""#, "true"),
        ("null", "false"),
        (r#""C:\\temp""#, "null"),
        (r#""""#, "true"),
        (r#"" \"q\"""#, "true"),
        (r#""\\N""#, "true"),
    ];
    let objects = |[id, note, paid]: [&str; 3]| -> Vec<String> {
        (1..)
            .zip(values)
            .map(|(n, (text, flag))| format!(r#"{{"{id}":{n},"{note}":{text},"{paid}":{flag}}}"#))
            .collect()
    };
    let read = |file: &str| read_with(file.as_bytes(), &CsvOptions::default()).0;
    assert_eq!(read(&format!("id\tnote\tpaid\n{rows}\\.\n")), objects(["id", "note", "paid"]));
    assert_eq!(read(rows), objects(["column1", "column2", "column3"]));
}

#[test]
fn a_backslash_is_never_decoded_on_a_guess() {
    let file = "id\tv\n1\tC:\\temp";
    check_last(file, "", "", "add --escapes backslash or --escapes none");
    check_last(file, "--escapes none", r#""C:\\temp""#, "");
    check_last(file, "--escapes backslash", r#""C:\temp""#, "");
    check_last(&format!("{file}\n2\tC:\\Users"), "", r#""C:\\temp" "C:\\Users""#, "");
    check_last("id,v\n1,C:\\temp", "", r#""C:\\temp""#, "");
}

#[test]
fn a_plain_dump_has_the_rows_of_each_table_with_its_types() {
    let dump = "--\n-- PostgreSQL database dump\n--\nCREATE TABLE public.a (\n    id bigint NOT NULL,\n    \"the \"\"zip\" text\n);\n\
        COPY public.a (id, \"the \"\"zip\") FROM stdin;\n9007199254740993\t10115\n\\.\n\nCOPY shop.b (v) FROM stdin;\n\n\\N\nx\n\\.\n";
    let objects = [
        r#"a/{"id":9007199254740993,"the \"zip":"10115"}"#,
        r#"shop.b/{"v":""}"#,
        r#"shop.b/{"v":null}"#,
        r#"shop.b/{"v":"x"}"#,
    ];
    check(dump, &objects, "");
    check(&dump[..dump.len() - 4], &objects[..3], "stopped at line 15: the dump is truncated");
    check(&dump[..40], &[], "no COPY statements");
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
    check("a;b\n52.520;2,5", &[], "add one of them");
    check("a;b\n1.234;2,5\n850;3", &[r#"{"a":1234,"b":2.5}"#, r#"{"a":850,"b":3}"#], "decimal comma");
    check_last(&column("776|6,718"), "", "776 6718", "was read as 6718; --decimal");
    check_last(&column("1776|6,718"), "", "", "add one of them");
    check_last(&column("1,2|1,2,3|4,5"), "", r#""1,2" "1,2,3" "4,5""#, "--number-column");
    check_last(&column("1|2-|3"), "", r#"1 "2-" 3"#, "not a number");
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
    check_last(&column("12.500|850"), "", "12.500 850", "--decimal overrides this");
    check_last("id\tn\n0,25\t12.500", "", "", "add one of them");
    check_last("id\tn\n0,25\t12,500", "", "12.500", "\"12,500\" in column \"n\" was read as 12.500; --decimal");
}

#[test]
fn rare_spellings_of_numbers_are_converted_in_numeric_columns() {
    let amounts = column("100.00|(40.25)|250.75-|１２|1,23,456");
    check_last(&amounts, "", "100.00 -40.25 -250.75 12 123456", "\"(40.25)\" in column \"v\" was read as -40.25");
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
    for dates in ["3/4/2026|12/25/2026", "04.03.2026|25.12.2026", "4-Mar-2026|25 Dec 2026"] {
        check_last(&column(dates), "", iso, "--date-format");
        check_last(&column(dates), "--date-format none", &format!("\"{}\"", dates.replace('|', "\" \"")), "");
    }
    check_last(&column("14-Mar-25|25-Nov-71"), "", r#""14-Mar-25" "25-Nov-71""#, "uncertain order or century");
    check_last(&column("14-Mar-25"), "--date-format dmy", r#""2025-03-14""#, "was read as");
    check_last(&column("03/04/2026"), "", r#""03/04/2026""#, "add --date-format dmy, mdy or ymd");
    check_last(&column("25/12/2026|12/25/2026"), "", r#""25/12/2026" "12/25/2026""#, "--date-format");
    check_last(&column("03/04/2026|25/12/2026"), "--date-format mdy", r#""2026-03-04" "25/12/2026""#, "not a date");
    check_last("id,due\n25/12/2026,04/03/2026", "", r#""04/03/2026""#, "--date-format");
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
    check_last("id,v\n1,\"\n2,b\n3,\"", "", r#""\n2,b\n3,""#, "lines 2 to 4 are one row");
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
fn a_row_of_data_is_not_used_up_as_the_header() {
    for file in [
        "Ada,London,36\nBob,Paris,41",
        "Ann,Oslo\nBob,Oslo",
        "A-17,x\nB-2,y",
        "Pen,2000\nInk,15",
        "group,0.25,0.5,0.75\nx,1,2,3",
        "Ada,N.N.,36\nBob,7,41",
    ] {
        check(file, &[], "may be data or the header; add --header-line 1");
    }
    for file in ["00017,2026-03-01\n00018,2026-03-02", "1,a\n2,b\n3,c", "Pen,2.50\nInk,3"] {
        let (all, messages) = read_with(file.as_bytes(), &CsvOptions::default());
        assert!(all.len() == file.lines().count() && messages.contains("line 1 is data"), "{file}: {messages}");
    }
    for file in [
        "Ann,Oslo\nBob,Rome",
        "col1,col2\nval1,val2",
        ",0,1,2\n0,5,6,7",
        "# source: x, y\n# unit: m\nid,h\n1,5",
        "place,2025,2026\nOslo,1500,7",
        "day,2026-01-01\nx,5",
    ] {
        assert_eq!(read_with(file.as_bytes(), &CsvOptions::default()).0.len(), 1, "{file}");
    }
    assert!(last_column("Report,Q1\nregion,sum\nx,1", "").1.contains("--header-line"));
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

#[test]
fn text_that_windows_1252_would_garble_is_rejected() {
    let unrecognized = "its encoding was not recognized";
    check(encoding_rs::SHIFT_JIS.encode("名前,年齢\n田中,30\n鈴木,41\n").0, &[], unrecognized);
    check(encoding_rs::MACINTOSH.encode("id,name\n1,José\n2,Müller\n3,Köln\n").0, &[], unrecognized);
    let western = encoding_rs::WINDOWS_1252.encode("id,name\n1,Größe\n2,ação\n").0;
    check(western, &[r#"{"id":1,"name":"Größe"}"#, r#"{"id":2,"name":"ação"}"#], "was read as windows-1252");
}
