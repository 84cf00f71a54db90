//! The readers of `import`: tar and zip archives, compressed files, and the splitters that read their contents.

use phoenixmldb_fuzz::Target;
use phoenixmldb_import::{Import, ImportOptions, SplitPath};
use std::cell::Cell;
use std::ops::ControlFlow;
use std::path::Path;

/// Reads a file as `import` does, and returns the number of its documents.
fn import(file: &Path, split: Option<&SplitPath>) -> usize {
    let options = ImportOptions { paths: vec![file.to_owned()], split: split.cloned(), ..ImportOptions::default() };
    let Ok(import) = Import::list(options) else { return 0 };
    let mut count = 0;
    let ended = import.read(|source| {
        count += usize::from(source.is_ok());
        ControlFlow::Continue(())
    });
    assert!(ended.is_continue());
    count
}

#[test]
fn imported_archives_survive_mutation() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("input");
    let split: SplitPath = "/*/*".parse().unwrap();
    let read = Cell::new(0);
    let target: Target<'_, [u8]> = Target { kind: "archive", seeds: &[], pieces: crate::ARCHIVE_PIECES };
    target.fuzz(|input| {
        std::fs::write(&file, input).unwrap();
        read.set(read.get() + import(&file, None) + import(&file, Some(&split)));
    });
    assert!(read.get() > 100, "the inputs reach the contents of the archives");
}
