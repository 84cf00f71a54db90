//! Runs the XML Schema 1.0 cases of the W3C test suite, which is not part of this repository.
//!
//! ```text
//!  PHOENIXMLDB_XSD_SUITE = folder of suite.xml
//!  shared/suites/xsd.tar.xz beside the checkout, unpacked once
//! ```

use crate::support::{compile_file, loud, report, xsd};
use phoenixmldb_scale::{left_to_ci, skipped};
use phoenixmldb_schema::{SchemaError, Validator};
use roxmltree::{Document, Node};
use std::path::{Path, PathBuf};
use std::process::Command;

/// The folder of the suite. Without one, says so loudly.
pub(crate) fn locate() -> Option<PathBuf> {
    if left_to_ci("the W3C XML Schema suite") {
        return None;
    }
    if let Some(folder) = std::env::var_os("PHOENIXMLDB_XSD_SUITE") {
        return Some(Path::new(&folder).canonicalize().unwrap());
    }
    let archive = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../shared/suites/xsd.tar.xz");
    let Ok(about) = archive.metadata() else {
        skipped("needs the W3C XML Schema suite; set PHOENIXMLDB_XSD_SUITE to the folder of its suite.xml");
        return None;
    };
    let home = Path::new(env!("CARGO_TARGET_TMPDIR"));
    let folder = home.join(format!("xsd-{}", about.len()));
    if !folder.exists() {
        // An interrupted run must not leave half of a suite, and another test may be unpacking it too.
        let aside = tempfile::tempdir_in(home).unwrap();
        assert!(Command::new("tar").arg("-xJf").arg(archive).arg("-C").arg(aside.path()).status().unwrap().success());
        assert!(std::fs::rename(&aside, &folder).is_ok() || folder.exists());
    }
    Some(folder)
}

fn children<'a, 't>(parent: Node<'a, 't>, name: &'static str) -> impl Iterator<Item = Node<'a, 't>> {
    parent.children().filter(move |child| child.tag_name().name() == name)
}

fn links(parent: Node<'_, '_>, name: &'static str, file: &Path) -> Vec<PathBuf> {
    let target = |link: Node<'_, '_>| {
        file.with_file_name(link.attribute(("http://www.w3.org/1999/xlink", "href"))?).canonicalize().ok()
    };
    children(parent, name).filter_map(target).collect()
}

fn applies(node: &Node<'_, '_>) -> bool {
    node.attribute("version").is_none_or(|versions| versions.split(' ').any(|version| version.starts_with("1.0")))
}

/// `None` for a case of XML Schema 1.1, or one without a definite verdict.
fn expected(case: Node<'_, '_>) -> Option<bool> {
    let verdict = children(case, "expected").filter(applies).max_by_key(|verdict| verdict.has_attribute("version"))?;
    let validity = verdict.attribute("validity").filter(|validity| matches!(*validity, "valid" | "invalid"))?;
    case.ancestors().all(|each| applies(&each)).then_some(validity == "valid")
}

fn root_attribute(file: &Path, local: &str) -> Option<String> {
    let tree = phoenixmldb_xdm::parse_xml(&std::fs::read(file).ok()?, &Default::default()).ok()?;
    let is_it = |row: &u32| {
        tree.level(*row) == 2 && tree.names().get(tree.name_id(*row)).is_some_and(|name| name.local == local)
    };
    (0..tree.len()).find(is_it).map(|row| tree.string_value(row).to_owned())
}

/// A container has one main schema, so several are combined as a user would combine them.
fn combined(files: &[PathBuf]) -> Result<Validator, SchemaError> {
    if let [only] = files {
        return compile_file(only);
    }
    let directive = |file: &PathBuf| match root_attribute(file, "targetNamespace") {
        Some(namespace) => format!("<xs:import namespace='{namespace}' schemaLocation='{}'/>", file.display()),
        None => format!("<xs:include schemaLocation='{}'/>", file.display()),
    };
    let main = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&main, xsd(&files.iter().map(directive).collect::<String>())).unwrap();
    compile_file(main.path())
}

/// The schemas that a document names, for the groups that have no other.
fn hinted(document: &Path) -> Vec<PathBuf> {
    let [pairs, single] =
        ["schemaLocation", "noNamespaceSchemaLocation"].map(|name| root_attribute(document, name).unwrap_or_default());
    let locations = pairs.split_whitespace().skip(1).step_by(2).chain(single.split_whitespace());
    locations.filter_map(|location| document.with_file_name(location).canonicalize().ok()).collect()
}

/// Returns whether each case of a group gets the expected verdict.
fn run_group(group: Node<'_, '_>, file: &Path) -> Vec<bool> {
    let schema = std::cell::LazyCell::new(|| {
        children(group, "schemaTest").next().map(|case| combined(&links(case, "schemaDocument", file)))
    });
    let run = |case: Node<'_, '_>| {
        let is_valid = expected(case)?;
        let document = links(case, "instanceDocument", file).pop();
        let own = document.as_ref().filter(|_| schema.is_none()).map(|document| combined(&hinted(document)));
        let (verdict, reason) = match (schema.as_ref().or(own.as_ref())?, document) {
            (Err(error), document) => {
                ((document.is_none() && error.code != SchemaError::FAULT).then_some(false), error.to_string())
            }
            (Ok(_), None) => (Some(true), "the schema is accepted".to_owned()),
            (Ok(validator), Some(document)) => match report(validator, std::fs::read(document).unwrap()) {
                Some(found) => (Some(found.is_valid()), format!("{:?}", found.violations.first())),
                None => (Some(false), "not well-formed".to_owned()),
            },
        };
        if verdict != Some(is_valid) {
            eprintln!("FAILED {}/{}: {reason}", group.attribute("name").unwrap(), case.attribute("name").unwrap());
        }
        Some(verdict == Some(is_valid))
    };
    group.children().filter_map(run).collect()
}

#[test]
fn at_least_99_percent_of_the_cases_get_the_right_verdict() {
    let Some(catalog) = locate().map(|folder| folder.join("suite.xml")) else { return };
    let (text, mut verdicts) = (std::fs::read_to_string(&catalog).unwrap(), Vec::new());
    for file in links(Document::parse(&text).unwrap().root_element(), "testSetRef", &catalog) {
        let text = std::fs::read_to_string(&file).unwrap();
        let set = Document::parse(&text).unwrap();
        verdicts.extend(children(set.root_element(), "testGroup").flat_map(|group| run_group(group, &file)));
    }
    let (passed, cases) = (verdicts.iter().filter(|passed| **passed).count(), verdicts.len());
    loud(&format!("XML Schema 1.0: {passed} of {cases} cases"));
    assert!(cases > 10_000 && passed * 100 >= cases * 99);
}
