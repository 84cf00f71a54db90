//! Finds files that would become the same document: the second would replace the first.

use crate::documents::Reading;
use crate::findings::Findings;
use crate::found::{Found, Kind, Sidecar};
use crate::listing::Listing;
use crate::naming::Naming;
use crate::place::Counter;
use crate::source::{Failure, Refusal, Source};
use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::path::PathBuf;

/// The paths of two files, and the name of the document that both would be.
pub(crate) type Clash = (String, String, String);

/// The file itself, however its path is written.
fn real(found: &Found) -> Option<PathBuf> {
    found.place.file()?.canonicalize().ok()
}

/// Whether one of the documents in a file has that name.
fn has(found: &Found, reading: &Reading, name: &str) -> bool {
    let unobserved = Reading { counter: Counter::default(), findings: Findings::default(), ..reading.clone() };
    let mut look = |source: Result<Source, Failure>| match source.is_ok_and(|source| source.name == name) {
        true => ControlFlow::Break(()),
        false => ControlFlow::Continue(()),
    };
    !found.place.is_read_once() && unobserved.documents(found, &mut Naming::default(), &mut look).is_break()
}

impl Listing {
    /// Removes files that are listed twice. Returns pairs of different files that would become the same document.
    pub(crate) fn clashes(&mut self, reading: &Reading) -> Vec<Clash> {
        let (mut known, mut clashes) = (BTreeMap::<&str, &Found>::new(), Vec::new());
        let mut is_first = Vec::with_capacity(self.found.len());
        let mut clash = |first: &Found, second: &Found, name: &str| {
            clashes.push((first.path.clone(), second.path.clone(), name.to_owned()));
        };
        for found in &self.found {
            let first = *known.entry(&found.name).or_insert(found);
            is_first.push(std::ptr::eq(first, found));
            if std::ptr::eq(first, found) || (real(first).is_some() && real(first) == real(found)) {
                continue;
            }
            // Nobody can rename an entry of such an archive, so the clash costs only the second document.
            if let (Sidecar::MarkLogic(earlier), Sidecar::MarkLogic(later)) = (&first.sidecar, &found.sidecar) {
                let why = format!(
                    "its URI {} has the same name as {}; change one of them in MarkLogic",
                    later.uri, earlier.uri
                );
                self.refused.push(Refusal::new(format!("{} as {}", found.path, found.name), why));
            } else {
                clash(first, found, &found.name);
            }
        }
        // A file can also clash with one of the documents in another one.
        for (stem, several) in known.iter().filter(|(_, found)| found.kind != Kind::Whole) {
            let below = known.range(*stem..).take_while(|(name, _)| name.starts_with(stem));
            for (name, found) in below.filter(|(_, found)| found.kind == Kind::Whole) {
                let number = name[stem.len()..].rsplit_once('.').map(|(number, _)| number.parse::<usize>());
                if matches!(number, Some(Ok(_))) && has(several, reading, name) {
                    clash(several, found, name);
                }
            }
        }
        let mut is_first = is_first.into_iter();
        self.found.retain(|_| is_first.next().unwrap_or(true));
        clashes
    }
}
