//! Which files are binary documents, and which media types they get.

use crate::content::ends_in;
use crate::place::Place;
use phoenixmldb_types::MediaType;
use phoenixmldb_types::limits::MEDIA_TYPE_BYTES_MAX;
use phoenixmldb_xdm::input::TextReader;
use std::io::{BufRead, Read};
use std::path::Path;

/// Extensions of DTDs and external entities, which can begin with `<?xml` without being documents.
pub(crate) const DTD_PARTS: [&str; 3] = ["dtd", "ent", "mod"];

/// Extensions of XQuery files, which the table of media types lacks.
const XQUERY: [&str; 5] = ["xq", "xql", "xqm", "xquery", "xqy"];

/// Extensions of text files that may happen to be well-formed, and must keep their bytes all the same.
const TEXTS: [&str; 10] = ["css", "csv", "htm", "html", "js", "md", "mjs", "rnc", "tsv", "txt"];

/// The media type for the extension of a name; `None` if it is not known.
#[must_use]
pub fn by_extension(name: &str) -> Option<&'static str> {
    if ends_in(name, &XQUERY) { Some("application/xquery") } else { mime_guess::from_path(Path::new(name)).first_raw() }
}

/// The media type under which a file with this name is stored as a binary document.
pub(crate) fn media_type(name: &str) -> String {
    by_extension(name).unwrap_or(MediaType::UNKNOWN).to_owned()
}

/// Whether a file is a schema that is neither XML nor JSON. A document with the name of one is not, even if it is malformed.
#[must_use]
pub fn is_plain_schema(name: &str, text: &[u8]) -> bool {
    (ends_in(name, &DTD_PARTS) || ends_in(name, &["rnc"])) && !begins_as_document(&String::from_utf8_lossy(text))
}

/// Whether the first thing after comments and processing instructions is an element, a DOCTYPE or a JSON object.
fn begins_as_document(text: &str) -> bool {
    let mut rest = text.trim_start_matches('\u{feff}').trim_start();
    while let Some((_, end)) = [("<!--", "-->"), ("<?", "?>")].into_iter().find(|(start, _)| rest.starts_with(start)) {
        rest = rest.split_once(end).map_or("", |(_, after)| after.trim_start());
    }
    rest.starts_with("<!DOCTYPE") || rest.starts_with(['<', '{']) && !rest.starts_with("<!")
}

/// Whether a file must keep its bytes even if it is well-formed.
pub(crate) fn is_verbatim_text(name: &str) -> bool {
    ends_in(name, &TEXTS) || ends_in(name, &XQUERY)
}

/// The media type that `export` has written beside a file.
pub(crate) fn exported(beside: &Place) -> Result<String, String> {
    let read = |file: &mut dyn BufRead| {
        std::io::read_to_string(TextReader::new(file, None)?.take(2 * MEDIA_TYPE_BYTES_MAX as u64))
    };
    let text = beside.peek(read).flatten();
    let text = text.map_err(|error| format!("its media type cannot be read: {error}"))?;
    let parsed = MediaType::parse(text.trim());
    parsed.map(|media_type| media_type.to_string()).map_err(|error| error.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kinds::Looking;
    use crate::listing::Listing;
    use crate::naming::Naming;

    #[test]
    fn a_malformed_document_with_the_name_of_a_schema_is_no_schema() {
        for (name, text, is_schema) in [
            ("a.dtd", "<?xml encoding='UTF-8'?> <!-- <!DOCTYPE a> --> <!ELEMENT a EMPTY>", true),
            ("a.ENT", "%lists;", true),
            ("a.rnc", "element a { empty }", true),
            ("a.mod", "\u{feff}<?xml version='1.0'?><!-- a module --><module>", false),
            ("a.dtd", "<!DOCTYPE a [<!ELEMENT a EMPTY>]><a>", false),
            ("a.ent", "{\"a\":", false),
            ("a.xml", "<!ELEMENT a EMPTY>", false),
        ] {
            assert_eq!(is_plain_schema(name, text.as_bytes()), is_schema, "{name}: {text}");
        }
    }

    #[test]
    fn all_takes_other_files_but_no_broken_xml() {
        let folder = tempfile::tempdir().unwrap();
        for (name, content) in [
            ("a.PNG", &b"\x89PNG"[..]),
            ("bad", b"x"),
            ("bad%media-type", b"png"),
            ("broken.xml", b"<a>"),
            ("empty", b""),
            ("exported.xml", b"<a>"),
            ("exported.xml%media-type", b"text/xml\r\n"),
            ("page.html", b"<html/>"),
        ] {
            std::fs::write(folder.path().join(name), content).unwrap();
        }
        let listed = |takes_all: bool| {
            let naming = &Naming::new("", false, None);
            let looking = Looking { naming, splits: false, is_csv: false, takes_all };
            let listing = Listing::of(&[folder.path().to_owned()], looking).unwrap();
            assert!(matches!(&listing.refused[..], [only] if only.why.contains("not a media type")));
            let found = listing.found.into_iter();
            found.map(|found| format!("{} {}", found.name, found.media_type.unwrap_or_default())).collect::<Vec<_>>()
        };
        assert_eq!(listed(false), ["broken.xml ", "exported.xml text/xml", "page.html "]);
        let all = [
            "a.PNG image/png",
            "broken.xml ",
            "empty application/octet-stream",
            "exported.xml text/xml",
            "page.html text/html",
        ];
        assert_eq!(listed(true), all);
    }
}
