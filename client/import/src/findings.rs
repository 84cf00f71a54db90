//! What an import has to say about documents that it has stored.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// Something that documents had in their source, and do not have in the cluster.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Unapplied {
    /// What it is, and what became of it.
    pub what: &'static str,
    /// How many documents had it.
    pub documents: u64,
    /// The first of them.
    pub example: String,
}

/// One line about how a file was read.
#[derive(Debug)]
pub(crate) struct Note {
    pub(crate) text: String,
    /// It is about lines that were not stored as records of their own, or about a guess that affects all text.
    pub(crate) is_warning: bool,
}

#[derive(Default, Debug)]
struct Collected {
    notes: Vec<Note>,
    unapplied: BTreeMap<&'static str, Unapplied>,
    /// The first file with Extended JSON.
    extended_json: Option<String>,
}

/// The thread that reads the files adds to it through a clone.
#[derive(Clone, Default, Debug)]
pub(crate) struct Findings(Arc<Mutex<Collected>>);

impl Findings {
    fn collected(&self) -> MutexGuard<'_, Collected> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn note(&self, note: Note) {
        self.collected().notes.push(Note { text: note.text.replace('\n', "\\u{a}"), ..note });
    }

    pub(crate) fn converted_extended_json(&self, path: &str) {
        self.collected().extended_json.get_or_insert_with(|| path.replace('\n', "\\u{a}"));
    }

    pub(crate) fn not_applied(&self, what: &'static str, document: &str) {
        let first = || Unapplied { what, documents: 0, example: document.to_owned() };
        self.collected().unapplied.entry(what).or_insert_with(first).documents += 1;
    }

    /// The notes, one line each, and what was not applied.
    pub(crate) fn take(&self) -> (Vec<Note>, Vec<Unapplied>) {
        let Collected { mut notes, unapplied, extended_json } = std::mem::take(&mut *self.collected());
        notes.extend(extended_json.map(|path| {
            let text = format!(
                "json: {path}: Extended JSON was converted to plain values; --keep-extended-json keeps the wrappers"
            );
            Note { text, is_warning: false }
        }));
        (notes, unapplied.into_values().collect())
    }
}
