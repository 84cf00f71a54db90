//! The files that a document refers to: its DTD, its entities and its inclusions. The cluster never opens files, so the
//! document is made self-contained here. Only regular files below the imported folder, or in the archive, are read.

use crate::dtd_defaults::DtdDefaults;
use crate::limits::{REFERENCE_BYTES, REFERENCED_BYTES_MAX};
use crate::place::{Counter, Place};
use crate::published_catalogs;
use crate::root::{Known, Root, uri_of};
use phoenixmldb_types::escapes::unescaped;
use phoenixmldb_xdm::catalog::Identifier;
use phoenixmldb_xdm::error::fail;
use phoenixmldb_xdm::events::Discard;
use phoenixmldb_xdm::input::decode_text;
use phoenixmldb_xdm::json::is_json;
use phoenixmldb_xdm::parse::{DtdFiles, parse_with_files};
use phoenixmldb_xdm::reference::{is_absolute, join};
use phoenixmldb_xdm::self_contained::self_contained;
use phoenixmldb_xdm::serialize::xml::to_xml;
use phoenixmldb_xdm::xinclude::{self, INVALID, Resources, UNAVAILABLE};
use phoenixmldb_xdm::{
    EventSink, Node, ParseError, ParseOptions, QName, QueryBudget, SinkError, TreeBuilder, parse_into, parse_xml,
};
use std::cell::{Cell, RefCell};
use std::io::{BufRead, ErrorKind, Read};
use std::path::Path;
use std::sync::Arc;

/// What the URIs of the catalog that the user has named, and of the files below its directory, begin with.
const NAMED_CATALOG: &str = "catalog:///";

/// The files around a document.
#[derive(Clone, Default)]
pub struct Neighbors {
    root: Root,
    /// The URI of the document, relative to the root.
    uri: String,
    /// Whether XInclude was requested.
    pub expands_inclusions: bool,
    /// Whether external DTDs are applied; also collects the warning if they are not.
    pub dtd_defaults: Arc<DtdDefaults>,
}

impl std::fmt::Debug for Neighbors {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(formatter, "the files around {:?}", self.uri)
    }
}

fn check(content: &[u8]) -> Result<(), ParseError> {
    parse_into(content, &ParseOptions::default(), &mut Discard)
}

/// Ends a parse at the root element.
struct PrologOnly;

impl EventSink for PrologOnly {
    fn start_element(&mut self, _: &QName) -> Result<(), SinkError> {
        Err(SinkError::Other("the prolog has ended".to_owned()))
    }

    fn attribute(&mut self, _: &QName, _: &str, _: bool) -> Result<(), SinkError> {
        Ok(())
    }

    fn end_element(&mut self) -> Result<(), SinkError> {
        Ok(())
    }

    fn text(&mut self, _: &str) -> Result<(), SinkError> {
        Ok(())
    }
}

fn parse_alone(content: &[u8]) -> Result<Node, String> {
    parse_xml(content, &ParseOptions::default()).map(|tree| Node::root_of(&tree)).map_err(|error| error.to_string())
}

/// Saves parsing most documents. Text in UTF-16 has zero bytes, and is not searched.
fn may_contain(content: &[u8], text: &str) -> bool {
    content.iter().take(4).any(|byte| *byte == 0) || memchr::memmem::find(content, text.as_bytes()).is_some()
}

/// Why a file was not read.
enum Unread {
    /// It does not exist, or is named by a URL, as the DTDs of standard formats are.
    Absent(&'static str),
    Refused(String),
}

impl Unread {
    fn reason(&self) -> &str {
        match self {
            Self::Absent(reason) => reason,
            Self::Refused(reason) => reason,
        }
    }
}

/// The reads for one document.
struct Reader<'a> {
    root: &'a Root,
    dtd_defaults: &'a DtdDefaults,
    bytes: Cell<usize>,
    has_read: Cell<bool>,
    /// The first rejected file and the reason, kept because the parser continues without a DTD that it cannot load.
    refusal: RefCell<Option<String>>,
    /// The first address that no catalog maps.
    unmapped: RefCell<Option<String>>,
}

impl<'a> Reader<'a> {
    fn new(root: &'a Root, dtd_defaults: &'a DtdDefaults) -> Self {
        Self {
            root,
            dtd_defaults,
            bytes: Cell::new(0),
            has_read: Cell::new(false),
            refusal: RefCell::new(None),
            unmapped: RefCell::default(),
        }
    }

    fn place(&self, uri: &str) -> Result<Place, Unread> {
        const MISSING: Unread = Unread::Absent("there is no such file among the imported ones");
        let refused = |reason: &str| Err(Unread::Refused(reason.to_owned()));
        let (root, uri) = match self.dtd_defaults.catalog.as_ref().zip(uri.strip_prefix(NAMED_CATALOG)) {
            Some((catalog, rest)) => (&catalog.root, rest),
            None => (self.root, uri),
        };
        if is_absolute(uri) {
            return Err(Unread::Absent("URLs and absolute paths are not read; use a relative path"));
        }
        let path = unescaped(uri, '%').unwrap_or_else(|| uri.to_owned());
        // On Windows, these characters begin another path.
        if path.split('/').any(|part| matches!(part, "" | "..")) || path.contains(['\\', ':']) {
            return refused("it is outside the imported directory; import a directory that contains both files");
        }
        // Such files hold credentials, and a single file may be imported from a home directory.
        if path.split('/').any(|part| part.starts_with('.')) {
            return refused("hidden files and directories are not read; rename it");
        }
        match root {
            Root::Nothing => Err(MISSING),
            Root::Archive(archive, numbers) => {
                numbers.get(&path).map(|number| Place::Archive(archive.clone(), *number)).ok_or(MISSING)
            }
            Root::Folder(folder) => {
                let mut file = folder.to_path_buf();
                for part in path.split('/') {
                    file.push(part);
                    if file.is_symlink() {
                        return refused("symbolic links are not followed; copy the file into the imported directory");
                    }
                }
                match file.metadata() {
                    Ok(found) if found.is_file() => Ok(Place::Disk(file)),
                    Ok(_) => refused("it is not a regular file"),
                    Err(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory) => {
                        Err(MISSING)
                    }
                    Err(error) => Err(Unread::Refused(error.to_string())),
                }
            }
        }
    }

    fn read(&self, uri: &str) -> Result<Vec<u8>, Unread> {
        self.bytes.set(self.bytes.get() + REFERENCE_BYTES);
        let left = REFERENCED_BYTES_MAX.saturating_sub(self.bytes.get());
        let mut content = Vec::new();
        if left > 0 {
            let read = |file: &mut dyn BufRead| file.take(left as u64).read_to_end(&mut content);
            let read = self.place(uri)?.read(&Counter::default(), read).flatten();
            read.map_err(|error| Unread::Refused(error.to_string()))?;
        }
        self.bytes.set(self.bytes.get() + content.len());
        if content.len() == left {
            let reason = format!("the files that one document refers to exceed {REFERENCED_BYTES_MAX} bytes");
            return Err(Unread::Refused(reason));
        }
        self.has_read.set(true);
        Ok(content)
    }

    /// Only a missing file selects `xi:fallback`, which would hide any other failure.
    fn included(&self, uri: &str) -> phoenixmldb_xdm::error::Result<Vec<u8>> {
        self.read(uri).map_err(|unread| match unread {
            Unread::Absent(reason) if !is_absolute(uri) => fail(UNAVAILABLE, reason),
            unread => fail(INVALID, format!("cannot include {uri:?}: {}", unread.reason())),
        })
    }

    fn entity(&self, uri: &str) -> Result<String, String> {
        let decode = |bytes: Vec<u8>| decode_text(&bytes, None).map_err(|error| Unread::Refused(error.message));
        self.read(uri).and_then(decode).map_err(|unread| {
            if let Unread::Refused(reason) = &unread {
                self.refusal.borrow_mut().get_or_insert_with(|| format!("{uri:?} was not read: {reason}"));
            }
            self.dtd_defaults.record_unread(uri, unread.reason());
            unread.reason().to_owned()
        })
    }

    /// Where the catalogs around the document at `uri` place a file that is not at its system identifier.
    fn locate(&self, wanted: Identifier<'_>, uri: &str) -> Option<String> {
        if matches!(self.root, Root::Nothing) && self.dtd_defaults.catalog.is_none()
            || self.refusal.borrow().is_some()
            || self.place(&join(uri, wanted.uri)).is_ok()
        {
            return None;
        }
        // A separate reader, because a document that has needed only catalogs is stored unchanged.
        let reader = Self::new(self.root, self.dtd_defaults);
        let found = self.dtd_defaults.catalogs.with(self.root, |Known { catalogs, published }| {
            let read = &mut |file: &str| reader.read(file).ok();
            let named = Vec::from_iter(self.dtd_defaults.catalog.iter().map(|it| format!("{NAMED_CATALOG}{}", it.uri)));
            let mut found = catalogs.resolve_in(wanted, &named, read);
            if found == Ok(None) {
                found = catalogs.resolve(wanted, &[uri], read);
            }
            if found == Ok(None) {
                // The user has not chosen these, so a faulty one is passed over.
                let published = published.get_or_insert_with(|| published_catalogs::find(self.root));
                let mut lookups = published.chunks(1).map(|catalog| catalogs.resolve_in(wanted, catalog, read));
                found = Ok(lookups.find_map(|lookup| lookup.ok().flatten()));
            }
            (found, reader.bytes.get())
        });
        match found {
            Ok(Some(copy)) if is_absolute(&copy) => return Some(copy),
            Ok(Some(copy)) => return Some("../".repeat(uri.matches('/').count()) + &copy),
            Ok(None) if is_absolute(wanted.uri) => {
                _ = self.unmapped.borrow_mut().get_or_insert_with(|| wanted.uri.to_owned())
            }
            Ok(None) => {}
            Err(error) => {
                self.dtd_defaults.record_unread(wanted.uri, &error.to_string());
                self.refusal.replace(Some(error.to_string()));
            }
        }
        None
    }

    fn needs_dtd(&self, content: &[u8]) -> bool {
        may_contain(content, "<!DOCTYPE")
            && (self.dtd_defaults.are_applied || check(content).is_err_and(|error| error.needs_other_files))
    }

    fn has_available_dtd(&self, content: &[u8], uri: &str) -> bool {
        let is_available = Cell::new(false);
        let load = |system: &str| {
            is_available.set(is_available.get() || self.place(&join(uri, system)).is_ok());
            Err(String::new())
        };
        let locate = |wanted: Identifier<'_>| self.locate(wanted, uri);
        drop(parse_with_files(
            content,
            &ParseOptions::default(),
            &mut PrologOnly,
            DtdFiles { load: &load, locate: &locate },
        ));
        is_available.get()
    }

    /// Finds out whether a document loses anything by being stored without its DTD.
    fn compare_with_dtd(&self, content: &[u8], uri: &str) {
        if self.dtd_defaults.warning().is_some()
            || !may_contain(content, "<!DOCTYPE")
            || !self.has_available_dtd(content, uri)
        {
            return;
        }
        // A separate reader, so that the comparison cannot change what is stored.
        let reader = Self::new(self.root, self.dtd_defaults);
        let both = reader.parse_with_files(content, uri).ok().zip(parse_alone(content).ok());
        let differs = both.is_some_and(|(with, without)| to_xml(&with) != to_xml(&without));
        self.dtd_defaults.record_comparison(uri, differs, reader.bytes.get());
    }

    fn parse(&self, content: &[u8], uri: &str) -> Result<Node, String> {
        if self.needs_dtd(content) {
            return self.parse_with_files(content, uri);
        }
        self.compare_with_dtd(content, uri);
        parse_alone(content)
    }

    fn parse_with_files(&self, content: &[u8], uri: &str) -> Result<Node, String> {
        let mut builder = TreeBuilder::new(None);
        let files =
            DtdFiles { load: &|system| self.entity(&join(uri, system)), locate: &|wanted| self.locate(wanted, uri) };
        let parsed = parse_with_files(content, &ParseOptions::default(), &mut builder, files);
        match (parsed, self.refusal.borrow().clone()) {
            (Ok(()), _) => Ok(Node::root_of(&builder.finish())),
            (Err(error), Some(refusal)) if error.needs_other_files => Err(refusal),
            (Err(error), _) => {
                if let Some(address) = self.unmapped.borrow().as_ref().filter(|_| error.needs_other_files) {
                    self.dtd_defaults.record_unmapped(uri, address);
                }
                Err(error.to_string())
            }
        }
    }
}

impl Resources for Reader<'_> {
    fn document(&self, uri: &str) -> phoenixmldb_xdm::error::Result<Node> {
        let content = self.included(uri)?;
        self.parse(&content, uri).map_err(|why| fail(INVALID, format!("cannot include {uri:?}: {why}")))
    }

    fn text(&self, uri: &str, encoding: Option<&str>) -> phoenixmldb_xdm::error::Result<String> {
        decode_text(&self.included(uri)?, encoding)
    }

    fn document_with_dtd(&self, uri: &str) -> Option<Node> {
        let content = self.read(uri).ok().filter(|content| may_contain(content, "<!DOCTYPE"))?;
        self.parse_with_files(&content, uri).ok()
    }
}

impl Neighbors {
    /// The files around the one at `path` below a root.
    #[must_use]
    pub(crate) fn new(root: Root, path: &str) -> Self {
        Self { root, uri: uri_of(path), ..Self::default() }
    }

    /// For a file given directly on the command line: the files in its directory and subdirectories.
    #[must_use]
    pub fn of_file(file: &Path) -> Self {
        let folder = Arc::new(file.parent().unwrap_or(Path::new("")).to_owned());
        Self::new(Root::Folder(folder), &file.file_name().unwrap_or_default().to_string_lossy())
    }

    /// The text of a document that needs no other file. A text that needs none, or whose files are not here, is returned
    /// unchanged, and the cluster reports what is wrong with it.
    pub fn complete(&self, content: Vec<u8>) -> Result<Vec<u8>, String> {
        if is_json(&content) {
            return Ok(content);
        }
        let has_inclusions = self.expands_inclusions && may_contain(&content, xinclude::NAMESPACE);
        let reader = Reader::new(&self.root, &self.dtd_defaults);
        if !has_inclusions && !reader.needs_dtd(&content) {
            reader.compare_with_dtd(&content, &self.uri);
            return Ok(content);
        }
        let mut root = match reader.parse(&content, &self.uri) {
            Err(_) if !reader.has_read.get() && reader.refusal.borrow().is_none() => return Ok(content),
            parsed => parsed?,
        };
        if !has_inclusions && !reader.has_read.get() {
            return Ok(content);
        }
        if has_inclusions {
            let expanded = xinclude::expand(&root, &self.uri, &reader, &QueryBudget::default());
            root = Node::root_of(&expanded.map_err(|error| error.message)?);
        }
        Ok(self_contained(&root))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Completes `in/docs/a.xml` of an import of `in`.
    fn completed(text: &str) -> Result<String, String> {
        completed_with(text, Arc::default())
    }

    fn completed_with(text: &str, dtd_defaults: Arc<DtdDefaults>) -> Result<String, String> {
        let home = tempfile::tempdir().unwrap();
        let folder = home.path().join("in");
        std::fs::create_dir_all(folder.join("docs")).unwrap();
        std::fs::create_dir_all(folder.join("dtd")).unwrap();
        for (name, text) in [
            ("in/my names.dtd", "<!ENTITY e 'J&#246;rg'><!ATTLIST a added CDATA 'yes'>"),
            ("in/docs/part.xml", "<part/>"),
            ("in/docs/ids.dtd", "<!ATTLIST s id ID #IMPLIED added CDATA 'yes'>"),
            ("in/docs/ids.xml", "<!DOCTYPE p SYSTEM 'ids.dtd'><p><s id='x'/><s id='y'/></p>"),
            ("in/docs/fixed.dtd", "<!ATTLIST a xmlns CDATA #FIXED 'urn:a'>"),
            ("in/docs/typed.xml", "<!DOCTYPE a SYSTEM 'fixed.dtd'><a/>"),
            ("in/dtd/topic.dtd", "<!ENTITY % names SYSTEM '../my%20names.dtd'>%names;"),
            (
                "in/catalog.xml",
                "<catalog xmlns='urn:oasis:names:tc:entity:xmlns:xml:catalog'><public publicId='-//A//Topic' uri='dtd/topic.dtd'/>\
                 <rewriteSystem systemIdStartString='http://mapped.invalid/' rewritePrefix='dtd/'/></catalog>",
            ),
            ("in/.hidden", "secret"),
            ("outside", "secret"),
        ] {
            std::fs::write(home.path().join(name), text).unwrap();
        }
        #[cfg(unix)]
        std::os::unix::fs::symlink(home.path(), folder.join("link")).unwrap();
        let text = text.replace("HOME", &home.path().display().to_string());
        let neighbors = Neighbors::new(Root::Folder(Arc::new(folder)), "docs/a.xml");
        let content = Neighbors { expands_inclusions: true, dtd_defaults, ..neighbors }.complete(text.into_bytes())?;
        Ok(String::from_utf8(content).unwrap())
    }

    #[test]
    fn a_dtd_is_read_only_for_a_document_that_needs_it() {
        let doctype = "<!DOCTYPE a SYSTEM '../my%20names.dtd'>";
        assert_eq!(completed(&format!("{doctype}<a>&e;</a>")), Ok(format!("{doctype}<a added=\"yes\">Jörg</a>")));
        assert_eq!(completed(&format!("{doctype}<a />")), Ok(format!("{doctype}<a />")));
    }

    #[test]
    fn a_catalog_locates_dtds_within_the_imported_directory() {
        for id in [
            "PUBLIC '-//A//Topic' 'topic.dtd'",
            "SYSTEM 'http://mapped.invalid/topic.dtd'",
            "[<!ENTITY % m PUBLIC '-//A//Topic' 'm'>%m;]",
        ] {
            assert!(completed(&format!("<!DOCTYPE a {id}><a>&e;</a>")).unwrap().ends_with("Jörg</a>"), "{id}");
        }
        let escaping = completed("<!DOCTYPE a [<!ENTITY e SYSTEM 'http://mapped.invalid/../../outside'>]><a>&e;</a>");
        assert!(escaping.unwrap_err().contains("outside the imported directory"));
        let defaults = Arc::<DtdDefaults>::default();
        completed_with("<!DOCTYPE a SYSTEM 'http://other.invalid/a.dtd'><a>&e;</a>", defaults.clone()).unwrap();
        assert!(defaults.warning().unwrap().contains("<uri name=\"http://other.invalid/a.dtd\" uri=\"a.dtd\"/>"));
    }

    #[test]
    fn a_catalog_is_read_once_for_all_documents_of_its_root() {
        let defaults = Arc::<DtdDefaults>::default();
        for name in ["first", "second"] {
            let folder = tempfile::tempdir().unwrap();
            let catalog = folder.path().join("catalog.xml");
            let namespace = "urn:oasis:names:tc:entity:xmlns:xml:catalog";
            let entries = format!("<catalog xmlns='{namespace}'><uri name='urn:a' uri='{name}'/></catalog>");
            std::fs::write(&catalog, entries).unwrap();
            std::fs::write(folder.path().join(name), format!("<!ENTITY e '{name}'>")).unwrap();
            for file in ["a.xml", "b.xml"] {
                let neighbors =
                    Neighbors { dtd_defaults: defaults.clone(), ..Neighbors::of_file(&folder.path().join(file)) };
                let content = neighbors.complete(b"<!DOCTYPE a SYSTEM 'urn:a'><a>&e;</a>".to_vec()).unwrap();
                assert!(content.ends_with(format!("{name}</a>").as_bytes()), "{name}/{file}");
                std::fs::write(&catalog, "").unwrap();
            }
        }
    }

    #[test]
    fn dtd_defaults_are_applied_on_request_and_otherwise_reported() {
        let including = format!("<b><include xmlns='{}' href='typed.xml'/></b>", xinclude::NAMESPACE);
        for (text, default) in [
            ("<!DOCTYPE a SYSTEM '../my%20names.dtd'><a/>", "added="),
            ("<!DOCTYPE a SYSTEM 'fixed.dtd'><a/>", "urn:a"),
            ("<!DOCTYPE a [<!ENTITY % module SYSTEM 'fixed.dtd'>%module;]><a/>", "urn:a"),
            (including.as_str(), "urn:a"),
        ] {
            for are_applied in [false, true] {
                let defaults = Arc::new(DtdDefaults::new(are_applied));
                assert_eq!(completed_with(text, defaults.clone()).unwrap().contains(default), are_applied, "{text}");
                assert_eq!(defaults.warning().is_none(), are_applied, "{text}");
            }
        }
    }

    #[test]
    fn a_dtd_without_effect_is_reported_only_if_requested_and_missing() {
        for (dtd, are_applied) in
            [("fixed.dtd", false), ("none.dtd", false), ("none.dtd", true), ("../../outside", true)]
        {
            let text = format!("<!DOCTYPE b SYSTEM '{dtd}'><b />");
            let defaults = Arc::new(DtdDefaults::new(are_applied));
            assert_eq!(completed_with(&text, defaults.clone()).unwrap(), text);
            assert_eq!(defaults.warning().is_some(), are_applied, "{dtd}");
        }
    }

    #[test]
    fn nothing_outside_the_imported_folder_is_read() {
        let included = |href: &str| {
            completed(&format!("<a><include xmlns='{}' href='{href}' parse='text'/></a>", xinclude::NAMESPACE))
        };
        assert_eq!(included("part.xml").unwrap(), "<a>&lt;part/&gt;</a>");
        for path in [
            "../../outside",
            "%2e%2e/%2e%2e/outside",
            "HOME/outside",
            "file://HOME/outside",
            "../link/outside",
            "../.hidden",
        ] {
            assert!(included(path).is_err(), "{path}");
            let entity = completed(&format!("<!DOCTYPE a [<!ENTITY e SYSTEM '{path}'>]><a>&e;</a>"));
            assert!(!format!("{entity:?}").contains("secret"), "{path}");
        }
    }

    #[test]
    fn a_pointer_finds_an_id_that_an_external_dtd_declares() {
        let text = format!("<a><include xmlns='{}' href='ids.xml' xpointer='y'/></a>", xinclude::NAMESPACE);
        assert_eq!(completed(&text).unwrap(), "<a><s id=\"y\"/></a>");
    }

    #[test]
    fn only_a_missing_file_selects_the_fallback() {
        for parse in ["xml", "text"] {
            let included = |href: &str| {
                let attributes = format!("xmlns='{}' href='{href}' parse='{parse}'", xinclude::NAMESPACE);
                completed(&format!("<a><include {attributes}><fallback>none</fallback></include></a>"))
            };
            assert_eq!(included("missing.xml").unwrap(), "<a>none</a>");
            for (href, why) in
                [("../.hidden", "hidden files"), ("HOME/outside", "absolute"), ("../docs", "regular file")]
            {
                let error = included(href).unwrap_err();
                assert!(error.contains(why), "{href}: {error}");
            }
        }
    }
}
