//! What an import says at its end: every file that was not stored is counted, and named with the reason.

use crate::error::CliError;
use crate::output::Out;
use crate::warnings::tell_warnings;
use phoenixmldb_client::violations::with_list;
use phoenixmldb_import::{Done, Listing, Refusal, shortened};
use phoenixmldb_status::format::plural;
use serde_json::json;
use std::collections::BTreeMap;
use std::time::Duration;

pub(super) struct Told<'a> {
    pub(super) done: &'a Done,
    pub(super) listing: &'a Listing,
    pub(super) took: Duration,
    /// The unique prefix under which standard input was stored, if it needed one.
    pub(super) input_prefix: Option<&'a str>,
}

/// A line for each reason, with the first files that it holds for.
fn by_reason(passed_over: &[Refusal]) -> Vec<String> {
    let mut reasons = BTreeMap::<&str, Vec<String>>::new();
    for file in passed_over {
        reasons.entry(&file.why).or_default().push(file.what.clone());
    }
    let files = |count: usize| if count == 1 { "1 file".to_owned() } else { format!("{count} files") };
    reasons.iter().map(|(why, paths)| format!("{}, {why}: {}", files(paths.len()), shortened(paths))).collect()
}

impl Told<'_> {
    pub(super) fn tell(&self, out: &Out) -> Result<(), CliError> {
        let Self { done: Done { documents, bytes, replaced, there, refused, .. }, listing, took, input_prefix } = self;
        let Listing { passed_over, renamed, composed, .. } = listing;
        let Done { warned, warnings, .. } = self.done;
        if out.json() {
            let list: Vec<_> =
                refused.iter().map(|refusal| json!({ "what": refusal.what, "why": refusal.why })).collect();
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
            return out.value("Import", &with_list(value, "warnings", warnings));
        }
        // Names of files may have line ends, and each file is to be one line.
        let note = |line: String| out.note(&line.replace('\n', "\\u{a}"));
        refused.iter().for_each(|refusal| note(format!("rejected: {}: {}", refusal.what, refusal.why)));
        tell_warnings(warnings);
        if *warned > 0 {
            let documents = plural(*warned as usize, "document");
            note(format!("warning: {documents} stored with schema warnings; container validate lists them all"));
        }
        by_reason(passed_over).iter().for_each(|line| note(format!("skipped: {line}")));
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
        out.line(&format!("{documents} stored, {size} in {ms} ms; {} rejected{passed}{there}{replaced}", refused.len()))
    }
}
