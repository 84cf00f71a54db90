//! Keeps the XQuery engine independent of distributed execution, although the two share a crate.

use crate::imports::edges;
use std::path::Path;

#[test]
fn the_query_engine_does_not_import_the_distributed_planner() {
    let is_in = |file: &str, folders: &[&str]| file.split('/').next().is_some_and(|top| folders.contains(&top));
    let mut imports = edges(&Path::new(env!("CARGO_MANIFEST_DIR")).join("../../dataplane/xquery/src"));
    imports.retain(|(_, to)| is_in(to, &["planner", "distribute"]));
    assert!(!imports.is_empty(), "the planner has moved; update this test");
    imports.retain(|(from, _)| is_in(from, &["syntax", "compile", "eval", "functions", "xslt"]));
    assert!(imports.is_empty(), "move what these files share into compile/: {imports:?}");
}
