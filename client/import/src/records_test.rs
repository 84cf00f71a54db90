//! Every record of a file is read or reported with its line, and a broken one costs only itself.

use crate::{CsvOptions, Failure, Import, ImportOptions};
use phoenixmldb_xdm::ParseOptions;
use phoenixmldb_xdm::json::parse_document;
use proptest::prelude::*;
use std::ops::ControlFlow;

/// A way to write records, in which `#` stands for the number of each.
#[derive(Debug)]
struct Format {
    file: &'static str,
    split: Option<&'static str>,
    /// The lines before and after the records, and what follows each record on its line.
    around: [&'static str; 3],
    good: &'static [&'static str],
    broken: &'static [&'static str],
}

const GOOD_JSON: &[&str] =
    &[r#"{"n":#}"#, r#"{"n":#,"s":"}\"],{\\","a":[{"b":[]},[]]}"#, "{\n   \"n\": #,\n   \"a\": [\n    {}\n   ]\n }"];
const BROKEN_JSON: &[&str] = &[
    r#"{"n":NaN}"#,
    r#"{"n":"\ud800"}"#,
    r#"{"n":"5" disk"}"#,
    r#"{"n" #}"#,
    r#"{"n":#"#,
    r#"{"n":"cut"#,
    r#"{"n":[#}"#,
    r#"{"a":{"b":1}},"n":#}"#,
    "{'n':#}",
];

const FORMATS: [Format; 5] = [
    Format { file: "a.jsonl", split: None, around: ["", "", ""], good: GOOD_JSON, broken: BROKEN_JSON },
    Format { file: "a.json", split: Some("/array/_"), around: ["[\n", "]", ","], good: GOOD_JSON, broken: BROKEN_JSON },
    Format {
        file: "a.json",
        split: Some("/map/items/_"),
        around: ["{\"about\":[{}],\"items\":[\n", "]}", ","],
        good: GOOD_JSON,
        broken: BROKEN_JSON,
    },
    Format {
        file: "a.xml",
        split: Some("/all/r"),
        around: ["<all xmlns='urn:a'><title/>\n", "</all>", ""],
        good: &["<r>#</r>", "<r k='>'>#<r/><![CDATA[</r>]]></r>", "<r>\n<n>#</n><!-- </r> -->\n</r>"],
        broken: &[
            "<r>#",
            "<r><n>#</r>",
            "<r>#</n></r>",
            "<r>1 < #</r>",
            "<r>&#</r>",
            "<r k=#/>",
            "<r><n>cut",
            "<r>#</R>",
        ],
    },
    Format {
        file: "a.csv",
        split: None,
        around: ["id,name\n", "", ""],
        good: &["#,a", "#,\"a, \"\"b\"\"\"", "#,"],
        broken: &["#,a,b", "#,\"a\"b"],
    },
];

/// The line of each record, and its number if it is well-formed.
fn read(format: &Format, text: &str) -> Vec<(u64, Option<usize>)> {
    let home = tempfile::tempdir().unwrap();
    let file = home.path().join(format.file);
    std::fs::write(&file, text).unwrap();
    let csv = format.file.ends_with(".csv").then(CsvOptions::default);
    let split = format.split.map(|path| path.parse().unwrap());
    let mut all = Vec::new();
    let ended = Import::list(ImportOptions { paths: vec![file], split, csv, ..ImportOptions::default() })
        .unwrap()
        .read(|read| {
            all.push(match read {
                Ok(source) => {
                    let tree = parse_document(&source.content, &ParseOptions::default()).ok();
                    let number =
                        |text: &str| text.trim().split(|c: char| !c.is_ascii_digit()).next().unwrap().parse().unwrap();
                    (source.origin.unwrap().start.line, tree.map(|tree| number(tree.string_value(0))))
                }
                Err(Failure::Rejected(refusal)) => (refusal.line.unwrap(), None),
                Err(Failure::Stopped(stop)) => panic!("{stop:?} in:\n{text}"),
            });
            ControlFlow::Continue(())
        });
    assert!(ended.is_continue());
    all
}

proptest! {
    #[test]
    fn the_records_that_are_read_and_rejected_add_up_to_those_in_the_file(
        format in 0..FORMATS.len(),
        records in prop::collection::vec((prop::bool::weighted(0.7), any::<prop::sample::Index>()), 1..30),
        line_end in prop::sample::select(&["\n", "\r\n"][..]),
    ) {
        let format = &FORMATS[format];
        let [before, after, separator] = format.around;
        let (mut text, mut expected) = (before.to_owned(), Vec::new());
        // A broken record at the end of a file cannot be told from a truncated file.
        for (number, (is_good, index)) in records.iter().chain([&(true, records[0].1)]).enumerate() {
            let record = index.get(if *is_good { format.good } else { format.broken });
            expected.push((text.matches('\n').count() as u64 + 1, is_good.then_some(number)));
            text += &format!("{}{separator}\n", record.replace('#', &number.to_string()));
        }
        let text = (text + after).replace('\n', line_end);
        prop_assert_eq!(read(format, &text), expected, "{}", text);
    }
}
