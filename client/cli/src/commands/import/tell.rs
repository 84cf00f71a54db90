//! What an import says at its end: every file that was not stored is counted, and named with the reason.

use crate::error::CliError;
use crate::output::{Out, report};
use crate::warnings::tell_warnings;
use phoenixmldb_client::violations::with_list;
use phoenixmldb_import::{Done, Listing, Refusal, Stop, Unapplied, shortened};
use phoenixmldb_status::format::plural;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::time::Duration;

pub(super) struct Told<'a> {
    pub(super) done: &'a Done,
    pub(super) listing: &'a Listing,
    pub(super) took: Duration,
    /// The unique prefix under which standard input was stored, if it needed one.
    pub(super) input_prefix: Option<&'a str>,
}

/// The skipped files by their reason.
fn by_reason(passed_over: &[Refusal]) -> BTreeMap<&str, Vec<String>> {
    let mut reasons = BTreeMap::<&str, Vec<String>>::new();
    for file in passed_over {
        reasons.entry(&file.why).or_default().push(file.what.clone());
    }
    reasons
}

fn refusal_value(Refusal { what, why, line, .. }: &Refusal) -> Value {
    match line {
        Some(line) => json!({ "what": what, "why": why, "line": line }),
        None => json!({ "what": what, "why": why }),
    }
}

fn stop_line(Stop { what, line, why, unread_bytes }: &Stop) -> String {
    let rest = unread_bytes
        .map_or_else(|| "the rest".to_owned(), |bytes| format!("the remaining {}", bytesize::ByteSize(bytes)));
    let rest = if *unread_bytes == Some(0) { String::new() } else { format!("; {rest} of the file was not read") };
    format!("stopped reading: {what}, line {line}: {why}{rest}")
}

impl Told<'_> {
    pub(super) fn tell(&self, out: &Out) -> Result<(), CliError> {
        let Self { done: Done { documents, bytes, replaced, there, refused, .. }, listing, took, input_prefix } = self;
        let Listing { passed_over, renamed, composed, .. } = listing;
        let Done { warned, warnings, stopped, unapplied, .. } = self.done;
        if out.json() {
            let list: Vec<Value> = refused.iter().map(refusal_value).collect();
            let passed: Vec<_> = passed_over.iter().map(|file| &file.what).collect();
            let reasons: Vec<_> = passed_over.iter().map(|file| &file.why).collect();
            let renamed: BTreeMap<_, _> = renamed.iter().cloned().collect();
            let mut value = json!({ "documents": documents, "bytes": bytes, "refused": list, "passedOver": passed, "passedOverWhy": reasons, "existing": there, "renamed": renamed, "replaced": replaced });
            if let Some(prefix) = input_prefix {
                value["inputPrefix"] = json!(prefix);
            }
            if *warned > 0 {
                value["warned"] = json!(warned);
            }
            if !stopped.is_empty() {
                let stop = |Stop { what, line, why, unread_bytes }: &Stop| json!({ "what": what, "why": why, "line": line, "unreadBytes": unread_bytes });
                value["stopped"] = stopped.iter().map(stop).collect();
            }
            if !unapplied.is_empty() {
                let item = |Unapplied { what, documents, example }: &Unapplied| json!({ "what": what, "documents": documents, "example": example });
                value["unapplied"] = unapplied.iter().map(item).collect();
            }
            return out.value("Import", &with_list(value, "warnings", warnings));
        }
        // Names of files may have line ends, and each file is to be one line.
        let note = |line: String| out.note(&line.replace('\n', "\\u{a}"));
        // Whatever the container lacks is shown under --quiet too.
        let warn = |line: String| report(&line.replace('\n', "\\u{a}"));
        refused.iter().for_each(|refusal| warn(format!("rejected: {}: {}", refusal.what, refusal.why)));
        stopped.iter().map(stop_line).for_each(warn);
        for Unapplied { what, documents, example } in unapplied {
            warn(format!("not applied: {what}: {}, such as {example}", plural(*documents as usize, "document")));
        }
        tell_warnings(warnings);
        if *warned > 0 {
            let documents = plural(*warned as usize, "document");
            note(format!("warning: {documents} stored with schema warnings; container validate lists them all"));
        }
        for (why, paths) in by_reason(passed_over) {
            let line = format!("skipped: {}, {why}: {}", plural(paths.len(), "file"), shortened(&paths));
            if Listing::may_have_records(why) { warn(line) } else { note(line) }
        }
        let names: Vec<String> = renamed.iter().map(|(path, name)| format!("{path} to {name}")).collect();
        if !names.is_empty() {
            note(format!("renamed: {}", shortened(&names)));
        }
        if *composed > 0 {
            out.note(&format!("normalized: {} converted to Unicode NFC", plural(*composed, "file name")));
        }
        if !listing.arrays.is_empty() {
            let arrays = shortened(&listing.arrays);
            out.note(&format!("arrays: {arrays}: stored whole; use --split /array/_ to store each item as a document"));
        }
        let (size, ms) = (bytesize::ByteSize(*bytes), took.as_millis());
        let there = if *there > 0 { format!(", {there} already present") } else { String::new() };
        let replaced = if *replaced > 0 { format!(", {replaced} replaced") } else { String::new() };
        let passed = if passed_over.is_empty() { String::new() } else { format!(", {} skipped", passed_over.len()) };
        let documents = plural(*documents as usize, "document");
        let stopped = if stopped.is_empty() {
            String::new()
        } else {
            format!("; stopped reading {}", plural(stopped.len(), "file"))
        };
        let rejected = refused.len();
        out.line(&format!(
            "{documents} stored, {size} in {ms} ms; {rejected} rejected{passed}{there}{replaced}{stopped}"
        ))
    }
}
