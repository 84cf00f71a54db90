//! Finds files that would become the same document: the second would replace the first.

use crate::documents::documents;
use crate::listing::{Found, Kind, Listing};
use crate::naming::Naming;
use crate::place::{Counter, Place};
use crate::split::path::SplitPath;
use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::path::PathBuf;

/// The paths of two files, and the name of the document that both would be.
pub(crate) type Clash = (String, String, String);

/// The file itself, however its path is written.
fn real(found: &Found) -> Option<PathBuf> {
    match &found.place {
        Place::Disk(path) => path.canonicalize().ok(),
        Place::Archive(..) | Place::Once(_) => None,
    }
}

/// Whether one of the documents in a file has that name.
fn has(found: &Found, split: Option<&SplitPath>, name: &str) -> bool {
    let mut is_there = false;
    if !matches!(found.place, Place::Once(_)) {
        let _ended = documents(found, split, &mut Naming::default(), &Counter::default(), &mut |source| {
            is_there = source.is_ok_and(|source| source.name == name);
            if is_there { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
        });
    }
    is_there
}

impl Listing {
    /// Removes files that are listed twice. Returns pairs of different files that would become the same document.
    pub(crate) fn clashes(&mut self, split: Option<&SplitPath>) -> Vec<Clash> {
        let (mut known, mut clashes) = (BTreeMap::<&str, &Found>::new(), Vec::new());
        let mut is_first = Vec::with_capacity(self.found.len());
        let mut clash = |first: &Found, second: &Found, name: &str| {
            clashes.push((first.path.clone(), second.path.clone(), name.to_owned()));
        };
        for found in &self.found {
            let first = *known.entry(&found.name).or_insert(found);
            is_first.push(std::ptr::eq(first, found));
            if !std::ptr::eq(first, found) && (real(first).is_none() || real(first) != real(found)) {
                clash(first, found, &found.name);
            }
        }
        // A file can also clash with one of the documents in another one.
        for (stem, several) in known.iter().filter(|(_, found)| found.kind != Kind::Whole) {
            let below = known.range(*stem..).take_while(|(name, _)| name.starts_with(stem));
            for (name, found) in below.filter(|(_, found)| found.kind == Kind::Whole) {
                let number = name[stem.len()..].rsplit_once('.').map(|(number, _)| number.parse::<usize>());
                if matches!(number, Some(Ok(_))) && has(several, split, name) {
                    clash(several, found, name);
                }
            }
        }
        let mut is_first = is_first.into_iter();
        self.found.retain(|_| is_first.next().unwrap_or(true));
        clashes
    }
}
