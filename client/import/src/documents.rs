//! Reads the documents in the files that `listing` has found.

use crate::content::whole;
use crate::csv::{self, options::CsvOptions};
use crate::findings::{Findings, Note};
use crate::found::{Found, Kind, Sidecar};
use crate::json::{extended, values};
use crate::kinds::media_type_unless_document;
use crate::marklogic::Storage;
use crate::naming::Naming;
use crate::place::{Counter, Place};
use crate::position::Position;
use crate::record::{self, Halt, Record};
use crate::scanner::Scanner;
use crate::source::{Failure, Metadata, Refusal, Source, Stop, Take};
use crate::split::path::SplitPath;
use crate::split::{json, xml};
use crate::{binary, from_json};
use phoenixmldb_types::label::LABEL_KEY;
use phoenixmldb_types::limits::DOCUMENT_BYTES_MAX;
use phoenixmldb_xdm::input::{TextReader, decode_text};
use phoenixmldb_xdm::json::is_json;
use std::io::{BufRead, ErrorKind, Read};
use std::ops::ControlFlow;

/// How the files of an import become documents.
#[derive(Clone, Default)]
pub(crate) struct Reading {
    pub(crate) split: Option<SplitPath>,
    pub(crate) csv: CsvOptions,
    pub(crate) keeps_extended_json: bool,
    pub(crate) counter: Counter,
    pub(crate) findings: Findings,
}

/// The metadata that `export` has written. Error: it cannot be read.
fn exported_metadata(beside: &Place) -> Result<Option<Metadata>, String> {
    let read = |file: &mut dyn BufRead| {
        let mut text = Vec::new();
        file.take(DOCUMENT_BYTES_MAX as u64).read_to_end(&mut text).map(|_| text)
    };
    match beside.peek(read).flatten() {
        Err(error) if error.kind() == ErrorKind::NotFound && matches!(beside, Place::Disk(_)) => Ok(None),
        Err(error) => Err(error.to_string()),
        Ok(text) => from_json(&text).map(Some).map_err(|why| format!("invalid metadata: {why}")),
    }
}

impl Reading {
    /// Gives the documents of a file to `take`, as it reads them.
    pub(crate) fn documents(&self, found: &Found, naming: &mut Naming, take: &mut Take<'_>) -> ControlFlow<()> {
        if found.kind == Kind::Whole {
            let what = if naming.template.is_some() {
                found.path.clone()
            } else {
                format!("{} as {}", found.path, found.name)
            };
            return take(self.whole_file(found, naming).map_err(|why| Failure::Rejected(Refusal::new(what, why))));
        }
        let mut unread_bytes = None;
        // The parts of a labeled document are as confidential as the whole.
        let exported =
            if let Sidecar::Exported(beside) = &found.sidecar { exported_metadata(beside) } else { Ok(None) };
        let label = match exported {
            Ok(metadata) => {
                metadata.and_then(|mut all| all.remove_entry(LABEL_KEY)).map(|label| Metadata::from([label]))
            }
            Err(why) => return take(Err(Failure::Rejected(Refusal::new(found.path.clone(), why)))),
        };
        let labeled = |source: Source| Source { metadata: label.clone(), ..source };
        let mut give = |name: String, record: Record| match take(self.record(found, naming, name, record).map(labeled))
        {
            ControlFlow::Continue(()) => Ok(()),
            ControlFlow::Break(()) => Err(Halt::Canceled),
        };
        let read = found.place.read(&self.counter, |file| match found.kind {
            Kind::Rows => self.rows(found, file, &mut give),
            Kind::Whole | Kind::Values | Kind::Split => self.scan(found, file, &mut unread_bytes, &mut give),
        });
        let what = found.path.clone();
        match read.unwrap_or_else(|error| Err(Halt::Rejected(error.to_string()))) {
            Ok(()) => ControlFlow::Continue(()),
            Err(Halt::Canceled) => ControlFlow::Break(()),
            Err(Halt::Rejected(why)) => take(Err(Failure::Rejected(Refusal::new(what, why)))),
            Err(Halt::Stopped(at, why)) => take(Err(Failure::Stopped(Stop { what, line: at.line, why, unread_bytes }))),
        }
    }

    /// Gives each row to `give`. Default names count the data rows of a table, so a title does not change them.
    fn rows(
        &self,
        found: &Found,
        file: &mut dyn BufRead,
        give: &mut dyn FnMut(String, Record) -> Result<(), Halt>,
    ) -> Result<(), Halt> {
        let note =
            |note: Note| self.findings.note(Note { text: format!("csv: {}: {}", found.path, note.text), ..note });
        csv::records(file, &self.csv, &note, &mut |table, number, record| {
            give(format!("{}{table}{number}.json", found.name), record)
        })
    }

    /// Gives each JSON value, or each record at the path of `--split`, to `give`.
    fn scan(
        &self,
        found: &Found,
        file: &mut dyn BufRead,
        unread_bytes: &mut Option<u64>,
        give: &mut dyn FnMut(String, Record) -> Result<(), Halt>,
    ) -> Result<(), Halt> {
        let mut text = TextReader::new(file, None).map_err(|error| Halt::Rejected(error.to_string()))?;
        let is_decoded = text.encoding().is_some();
        let mut scanner = Scanner::new(&mut text, Position::START);
        let is_xml = found.kind == Kind::Split && values::next_value(&mut scanner) == Some(b'<');
        let mut number = 0;
        let take: &mut record::Take<'_> = &mut |record| {
            // A value is named by its line, so that a blank line or a broken value does not change the later names.
            number = if self.split.is_some() { number + 1 } else { record.origin.start.line.max(number + 1) };
            give(format!("{}{number}.{}", found.name, if is_xml { "xml" } else { "json" }), record)
        };
        let ended = match &self.split {
            None => values::records(&mut scanner, take),
            Some(path) if is_xml => xml::records(&mut scanner, is_decoded, path, &found.neighbors, take),
            Some(path) if found.kind == Kind::Values => json::in_each_value(&mut scanner, path, take),
            Some(path) => json::records(&mut scanner, path, take),
        };
        match (&ended, &self.split) {
            (Ok(()), Some(path)) if number == 0 => {
                return Err(Halt::Rejected(format!("no element matches {}", path.text())));
            }
            // A pipe may never end.
            (Err(Halt::Stopped(at, _)), _) if !found.place.is_read_once() => {
                *unread_bytes = scanner.length().map(|length| length - at.offset);
            }
            _ => {}
        }
        ended
    }

    /// `name` is the one that the record has without a template.
    fn record(&self, found: &Found, naming: &mut Naming, name: String, record: Record) -> Result<Source, Failure> {
        let Record { origin, text } = record;
        let line = origin.start.line;
        let has_template = naming.template.is_some();
        let named = text.and_then(|text| {
            let content = if found.kind == Kind::Rows { text } else { self.with_plain_values(found, text) };
            Ok((naming.by_content(&content, Some(origin))?, content))
        });
        let what = |name: &str| format!("{}, line {line}, as {name}", found.path);
        let file = Some(found.path.clone());
        match named {
            Ok((by_content, content)) => {
                let name = by_content.unwrap_or(name);
                Ok(Source {
                    what: what(&name),
                    name,
                    content: content.into(),
                    media_type: None,
                    metadata: None,
                    is_numbered_input: found.is_numbered_input() && !has_template,
                    origin: Some(origin),
                    file,
                })
            }
            Err(why) => {
                let what = if has_template { format!("{}, line {line}", found.path) } else { what(&name) };
                Err(Failure::Rejected(Refusal { what, why, line: Some(line), file }))
            }
        }
    }

    fn with_plain_values(&self, found: &Found, text: Vec<u8>) -> Vec<u8> {
        let converted = (!self.keeps_extended_json && is_json(&text)).then(|| extended::converted(&text)).flatten();
        converted.inspect(|_| self.findings.converted_extended_json(&found.path)).unwrap_or(text)
    }

    /// The content of a file as the cluster needs it.
    fn completed(&self, found: &Found, content: Vec<u8>) -> Result<Vec<u8>, String> {
        if !is_json(&content) {
            return found.neighbors.complete(content);
        }
        // The documents of an export must come back as they were. Unlike those of mongoexport, they end with their bracket.
        if !found.is_named && matches!(content.last(), Some(b'}' | b']')) {
            return Ok(content);
        }
        Ok(self.with_plain_values(found, decode_text(&content, None).map_or(content, String::into_bytes)))
    }

    fn whole_file(&self, found: &Found, naming: &mut Naming) -> Result<Source, String> {
        let content = found.place.read(&self.counter, whole).map_err(|error| error.to_string())??;
        let (metadata, media_type) = match &found.sidecar {
            Sidecar::None => (None, found.media_type.clone()),
            Sidecar::Exported(beside) => (exported_metadata(beside)?, found.media_type.clone()),
            Sidecar::MarkLogic(document) => {
                let (metadata, storage) = document.read(&found.name, &self.findings)?;
                let media_type = match storage {
                    Storage::Parsed => None,
                    Storage::Binary => Some(binary::media_type(&found.name)),
                    Storage::ByContent => media_type_unless_document(&found.name, &content),
                };
                (Some(metadata), media_type)
            }
        };
        let is_final = media_type.is_some() || matches!(found.sidecar, Sidecar::MarkLogic(_));
        let content = if is_final { content } else { self.completed(found, content)? };
        let by_content = if media_type.is_some() { None } else { naming.by_content(&content, None)? };
        let name = by_content.unwrap_or_else(|| found.name.clone());
        let what = format!("{} as {name}", found.path);
        Ok(Source {
            what,
            name,
            content: content.into(),
            media_type,
            metadata,
            is_numbered_input: false,
            origin: None,
            file: None,
        })
    }
}
