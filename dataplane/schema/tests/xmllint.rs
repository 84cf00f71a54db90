//! Compares verdicts with those of `xmllint` and `jing`, on documents and on broken variants of them.

use crate::support::{compile_file, report};
use phoenixmldb_scale::skipped;
use std::path::Path;
use std::process::Command;

/// The document, and copies in which one element or attribute is removed, repeated or changed.
fn variants(text: &str) -> Vec<String> {
    let mut all = vec![text.to_owned()];
    let mut edit =
        |range: std::ops::Range<usize>, new: &str| all.push([&text[..range.start], new, &text[range.end..]].concat());
    let document = roxmltree::Document::parse(text).unwrap();
    for element in document.descendants().filter(roxmltree::Node::is_element).take(60) {
        if element.parent_element().is_some() {
            let own = &text[element.range()];
            for new in ["", &own.repeat(2), &format!("<unknown/>{own}"), &format!("text{own}")] {
                edit(element.range(), new);
            }
        }
        element.attributes().for_each(|attribute| edit(attribute.range(), ""));
        let content = element.first_child().filter(|child| child.is_text() && !child.has_siblings());
        let plain = element.attributes().filter(|attribute| attribute.namespace().is_none());
        for value in plain.map(|attribute| attribute.range_value()).chain(content.map(|text| text.range())) {
            ["", "-1", "two words", "2026-02-30"].iter().for_each(|new| edit(value.clone(), new));
        }
    }
    all
}

fn compare(schema: &Path, document: &Path) {
    let (folder, variants) = (tempfile::tempdir().unwrap(), variants(&std::fs::read_to_string(document).unwrap()));
    let mut xmllint = Command::new("xmllint");
    let is_dtd = schema.extension().is_some_and(|extension| extension == "dtd");
    xmllint
        .current_dir(&folder)
        .args(["--nonet", "--noout", if is_dtd { "--dtdvalid" } else { "--schema" }])
        .arg(schema);
    for (number, text) in variants.iter().enumerate() {
        std::fs::write(folder.path().join(format!("v{number}")), text).unwrap();
        xmllint.arg(format!("v{number}"));
    }
    let Ok(output) = xmllint.output() else { return skipped("xmllint is not installed") };
    let (theirs, validator) = (String::from_utf8_lossy(&output.stderr), compile_file(schema).unwrap());
    let is_valid = |number: usize| match is_dtd {
        true => !theirs.contains(&format!("Document v{number} does not validate")),
        false => theirs.contains(&format!("v{number} validates")),
    };
    assert!(is_valid(0) && !(0..variants.len()).all(is_valid), "{theirs}");
    for (number, text) in variants.iter().enumerate() {
        let ours = report(&validator, text).unwrap();
        assert_eq!(ours.is_valid(), is_valid(number), "{ours:?}\n{text}");
    }
    eprintln!("{}: {} variants", document.display(), variants.len());
}

#[test]
fn xmllint_gives_the_same_verdicts() {
    let data = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/data");
    compare(&data.join("order.xsd"), &data.join("order.xml"));
    compare(&data.join("article.dtd"), &data.join("article.xml"));
    let Some(suite) = crate::suite::locate() else { return };
    for folder in (1..=6).map(|number| suite.join(format!("boeingData/ipo{number}"))) {
        compare(&folder.join("ipo.xsd"), &folder.join("ipo_1.xml"));
    }
}

#[test]
fn jing_gives_the_same_verdicts() {
    let folder = tempfile::tempdir().unwrap();
    let variants = variants(crate::support::PLAY);
    let schema = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/data/play.rnc");
    let mut jing = Command::new("jing");
    jing.current_dir(&folder).arg("-c").arg(&schema);
    for (number, text) in variants.iter().enumerate() {
        std::fs::write(folder.path().join(format!("v{number}")), text).unwrap();
        jing.arg(format!("v{number}"));
    }
    let Ok(output) = jing.output() else { return skipped("jing is not installed") };
    let theirs = String::from_utf8_lossy(&output.stdout);
    let validator = compile_file(&schema).unwrap();
    for (number, text) in variants.iter().enumerate() {
        let ours = report(&validator, text).unwrap();
        assert_eq!(ours.is_valid(), !theirs.contains(&format!("/v{number}:")), "{ours:?}\n{text}");
    }
}
