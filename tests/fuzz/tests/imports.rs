//! The readers of `import`: tar and zip archives, compressed files, and the splitters that read their contents.

use phoenixmldb_cli::files::documents::documents;
use phoenixmldb_cli::files::listing::{Listing, Looking};
use phoenixmldb_cli::files::naming::Naming;
use phoenixmldb_cli::files::place::Counter;
use phoenixmldb_cli::files::split::path::SplitPath;
use phoenixmldb_fuzz::Target;
use std::cell::Cell;
use std::ops::ControlFlow;
use std::path::Path;

/// Reads a file as `import` does, and returns the number of its documents.
fn import(file: &Path, split: Option<&SplitPath>) -> usize {
    let mut naming = Naming::default();
    let counter = Counter::default();
    let looking =
        Looking { naming: &naming, is_csv: false, takes_all: false, splits: split.is_some(), counter: &counter };
    let Ok(listing) = Listing::of(&[file.to_owned()], looking) else { return 0 };
    let mut count = 0;
    for found in &listing.found {
        let ended = documents(found, split, &mut naming, &counter, &mut |source| {
            count += usize::from(source.is_ok());
            ControlFlow::Continue(())
        });
        assert!(ended.is_continue());
    }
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
