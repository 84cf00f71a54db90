//! The files that a document refers to: its DTD, its entities and its inclusions. The cluster never opens files, so the
//! document is made self-contained here. Only regular files below the imported folder, or in the archive, are read.

use crate::dtds::Dtds;
use crate::limits::{CACHED_DTDS_MAX, REFERENCE_BYTES, REFERENCED_BYTES_MAX};
use crate::names::MEDIA_TYPE;
use crate::place::Place;
use crate::published_catalogs;
use crate::root::{Known, ParsedDtd, Root, uri_of};
use phoenixmldb_types::escapes::unescaped;
use phoenixmldb_xdm::catalog::Identifier;
use phoenixmldb_xdm::error::fail;
use phoenixmldb_xdm::events::Discard;
use phoenixmldb_xdm::input::decode_text;
use phoenixmldb_xdm::json::is_json;
use phoenixmldb_xdm::parse::{DocumentType, DtdFiles, parse_with_files};
use phoenixmldb_xdm::reference::{is_absolute, join};
use phoenixmldb_xdm::self_contained::self_contained;
use phoenixmldb_xdm::serialize::xml::XmlWriter;
use phoenixmldb_xdm::xinclude::{self, INVALID, Resources, UNAVAILABLE};
use phoenixmldb_xdm::{Node, ParseError, ParseOptions, QueryBudget, TreeBuilder, parse_into, parse_xml};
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
    /// Shared by all files of a command.
    pub dtds: Arc<Dtds>,
}

impl std::fmt::Debug for Neighbors {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(formatter, "the files around {:?}", self.uri)
    }
}

/// The document type of a file that is split.
pub(crate) struct LoadedType {
    pub(crate) declared: Arc<DocumentType>,
    /// The URI to which those of its entities are relative.
    uri: String,
    /// Whether it has declarations or entities in other files, which the cluster cannot read.
    pub(crate) needs_files: bool,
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
    dtds: &'a Dtds,
    bytes: Cell<usize>,
    has_read: Cell<bool>,
    /// The first rejected file and the reason, kept because the parser continues without a DTD that it cannot load.
    refusal: RefCell<Option<String>>,
    /// The first address that no catalog maps.
    unmapped: RefCell<Option<String>>,
}

impl<'a> Reader<'a> {
    fn new(root: &'a Root, dtds: &'a Dtds) -> Self {
        Self {
            root,
            dtds,
            bytes: Cell::new(0),
            has_read: Cell::new(false),
            refusal: RefCell::new(None),
            unmapped: RefCell::default(),
        }
    }

    fn place(&self, uri: &str) -> Result<Place, Unread> {
        const MISSING: Unread = Unread::Absent("there is no such file among the imported ones");
        let refused = |reason: &str| Err(Unread::Refused(reason.to_owned()));
        let (root, uri) = match self.dtds.catalog.as_ref().zip(uri.strip_prefix(NAMED_CATALOG)) {
            Some((catalog, rest)) => (&catalog.root, rest),
            None => (self.root, uri),
        };
        if is_absolute(uri) {
            return Err(Unread::Absent("URLs and absolute paths are not read; use a relative path"));
        }
        let path = unescaped(uri, '%').unwrap_or_else(|| uri.to_owned());
        // On Windows, these characters begin another path.
        if path.contains(['\\', ':']) {
            return refused("its path has a backslash or a colon; separate directories with slashes");
        }
        if path.split('/').any(|part| matches!(part, "" | "..")) {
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
            let read = self.place(uri)?.peek(read).flatten();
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
            self.dtds.record_unread(uri, unread.reason(), matches!(unread, Unread::Absent(_)));
            unread.reason().to_owned()
        })
    }

    /// Where a file is that the document at `uri` refers to, if not at its system identifier. Editors on Windows write
    /// that with backslashes.
    fn locate(&self, wanted: Identifier<'_>, uri: &str) -> Option<String> {
        if !wanted.uri.contains('\\') {
            return self.in_catalogs(wanted, uri);
        }
        let with_slashes = wanted.uri.replace('\\', "/");
        self.in_catalogs(Identifier { uri: &with_slashes, ..wanted }, uri).or(Some(with_slashes))
    }

    fn in_catalogs(&self, wanted: Identifier<'_>, uri: &str) -> Option<String> {
        if matches!(self.root, Root::Nothing) && self.dtds.catalog.is_none()
            || self.refusal.borrow().is_some()
            || self.place(&join(uri, wanted.uri)).is_ok()
        {
            return None;
        }
        // A separate reader, because a document that has needed only catalogs is stored unchanged.
        let reader = Self::new(self.root, self.dtds);
        let found = self.dtds.cache.with(self.root, |Known { catalogs, published, .. }| {
            let read = &mut |file: &str| reader.read(file).ok();
            let named = Vec::from_iter(self.dtds.catalog.iter().map(|it| format!("{NAMED_CATALOG}{}", it.uri)));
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
                self.dtds.record_unread(wanted.uri, &error.to_string(), false);
                self.refusal.replace(Some(error.to_string()));
            }
        }
        None
    }

    fn with_files<T>(&self, uri: &str, parse: impl FnOnce(DtdFiles<'_>) -> T) -> T {
        parse(DtdFiles { load: &|system| self.entity(&join(uri, system)), locate: &|wanted| self.locate(wanted, uri) })
    }

    /// Reads the prolog of the document at `uri` with the files of its DTD, unless an earlier document had the same.
    fn document_type(&self, content: &[u8], uri: &str) -> Result<Option<LoadedType>, ParseError> {
        // A first reading opens no file, and finds out which ones the document itself refers to.
        let available = RefCell::new(Vec::new());
        let load = |system: &str| {
            let file = join(uri, system);
            match self.place(&file) {
                // The documents of an export are complete, and a DTD among them is only another one.
                Ok(_) if self.place(&format!("{file}{}", uri_of(MEDIA_TYPE))).is_ok() => {}
                Ok(_) => available.borrow_mut().push(file),
                Err(unread) => self.dtds.record_unread(&file, unread.reason(), matches!(unread, Unread::Absent(_))),
            }
            Err(String::new())
        };
        let alone = DocumentType::read(content, DtdFiles { load: &load, locate: &|wanted| self.locate(wanted, uri) });
        let mut key = available.into_inner();
        let loaded = |declared: Arc<DocumentType>, uri: &str, needs_files: bool| {
            Some(LoadedType { declared, uri: uri.to_owned(), needs_files })
        };
        if key.is_empty() {
            return Ok(alone?.and_then(|alone| {
                let needs_files = alone.has_external_entities() && !matches!(self.root, Root::Nothing);
                loaded(Arc::new(alone), uri, needs_files)
            }));
        }
        let declaration = alone.as_ref().ok().and_then(Option::as_ref).map(DocumentType::declaration);
        if let Some(declaration) = declaration {
            // An internal subset may name files relative to the document.
            key.extend([
                declaration.to_owned(),
                if declaration.contains('[') { join(uri, "_") } else { String::new() },
            ]);
            let find = |known: &mut Known| {
                let found = known.dtds.iter().find(|parsed| parsed.key == key);
                (found.and_then(|parsed| loaded(parsed.declared.clone(), &parsed.uri, true)), 0)
            };
            if let Some(found) = self.dtds.cache.with(self.root, find) {
                self.has_read.set(true);
                return Ok(Some(found));
            }
        }
        let Some(declared) = self.with_files(uri, |files| DocumentType::read(content, files))?.map(Arc::new) else {
            return Ok(None);
        };
        if declaration.is_some() && self.refusal.borrow().is_none() {
            self.dtds.cache.with(self.root, |known| {
                known.dtds.drain(..(known.dtds.len() + 1).saturating_sub(CACHED_DTDS_MAX));
                known.dtds.push_back(ParsedDtd { key, uri: uri.to_owned(), declared: declared.clone() });
                ((), 0)
            });
        }
        Ok(loaded(declared, uri, true))
    }

    /// Parses a document with the files that it needs. `None`: it needs none.
    fn parse_with_files(&self, content: &[u8], uri: &str) -> Option<Result<Node, String>> {
        if !may_contain(content, "<!DOCTYPE") {
            return None;
        }
        let options = ParseOptions::default();
        let mut builder = TreeBuilder::new(None);
        let parsed = match self.document_type(content, uri) {
            Ok(Some(LoadedType { declared, uri, needs_files: true })) => {
                self.with_files(&uri, |files| declared.parse(content, &mut builder, files))
            }
            // This fails too, but finds out why the files are not available.
            Ok(_) if parse_into(content, &options, &mut Discard).is_err_and(|error| error.needs_other_files) => {
                self.with_files(uri, |files| parse_with_files(content, &options, &mut builder, files))
            }
            Ok(_) => return None,
            Err(error) => Err(error),
        };
        Some(parsed.map(|()| Node::root_of(&builder.finish())).map_err(|error| self.explained(error, uri).to_string()))
    }

    /// Names the file whose absence has caused an error.
    fn explained(&self, error: ParseError, uri: &str) -> ParseError {
        if !error.needs_other_files {
            return error;
        }
        if let Some(message) = self.refusal.borrow().clone() {
            return ParseError { message, needs_other_files: false, ..error };
        }
        if let Some(address) = self.unmapped.borrow().as_ref() {
            self.dtds.record_unmapped(uri, address);
        }
        error
    }

    fn parse(&self, content: &[u8], uri: &str) -> Result<Node, String> {
        self.parse_with_files(content, uri).unwrap_or_else(|| parse_alone(content))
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
        let reader = Reader::new(&self.root, &self.dtds);
        let parsed = reader.parse_with_files(&content, &self.uri);
        let mut root = match parsed.or_else(|| has_inclusions.then(|| parse_alone(&content))) {
            None => return Ok(content),
            Some(Err(_)) if !reader.has_read.get() && reader.refusal.borrow().is_none() => return Ok(content),
            Some(parsed) => parsed?,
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

    /// Whether the document that begins with these bytes has a DTD among these files.
    #[must_use]
    pub fn has_dtd(&self, head: &[u8]) -> bool {
        // The head may end within a character.
        let head = &head[..memchr::memrchr(b'>', head).map_or(0, |last| last + 1)];
        self.load_type(head).is_ok_and(|loaded| loaded.is_some_and(|loaded| loaded.needs_files))
    }

    /// Reads the document type in a prolog, with its files.
    pub(crate) fn load_type(&self, prolog: &[u8]) -> Result<Option<LoadedType>, ParseError> {
        let reader = Reader::new(&self.root, &self.dtds);
        reader.document_type(prolog, &self.uri).map_err(|error| reader.explained(error, &self.uri))
    }

    /// Expands the entities and adds the attribute defaults of an element that was cut out of its document.
    pub(crate) fn apply(&self, loaded: &LoadedType, element: &[u8]) -> Result<Vec<u8>, ParseError> {
        let reader = Reader::new(&self.root, &self.dtds);
        let mut writer = XmlWriter::default();
        let parsed = reader.with_files(&loaded.uri, |files| loaded.declared.parse_part(element, &mut writer, files));
        parsed.map(|()| writer.into_text().into_bytes()).map_err(|error| reader.explained(error, &self.uri))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Completes `in/docs/a.xml` of an import of `in`.
    fn completed(text: &str) -> Result<String, String> {
        completed_with(text, Arc::default())
    }

    fn completed_with(text: &str, dtds: Arc<Dtds>) -> Result<String, String> {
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
            ("in/docs/exported.dtd", "<!ATTLIST b added CDATA 'yes'>"),
            ("in/docs/exported.dtd%media-type", "application/xml-dtd"),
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
        let content = Neighbors { expands_inclusions: true, dtds, ..neighbors }.complete(text.into_bytes())?;
        Ok(String::from_utf8(content).unwrap())
    }

    #[test]
    fn an_available_dtd_always_applies() {
        let doctype = "<!DOCTYPE a SYSTEM '../my%20names.dtd'>";
        assert_eq!(completed(&format!("{doctype}<a>&e;</a>")), Ok(format!("{doctype}<a added=\"yes\">Jörg</a>")));
        assert_eq!(completed(&format!("{doctype}<a />")), Ok(format!("{doctype}<a added=\"yes\"/>")));
        let including = format!("<b><include xmlns='{}' href='typed.xml'/></b>", xinclude::NAMESPACE);
        for text in [
            "<!DOCTYPE a SYSTEM 'fixed.dtd'><a/>",
            "<!DOCTYPE a SYSTEM '..\\docs\\fixed.dtd'><a/>",
            "<!DOCTYPE a [<!ENTITY % module SYSTEM 'fixed.dtd'>%module;]><a/>",
            &including,
        ] {
            assert!(completed(text).unwrap().contains("<a xmlns=\"urn:a\""), "{text}");
        }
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
        let defaults = Arc::<Dtds>::default();
        completed_with("<!DOCTYPE a SYSTEM 'http://other.invalid/a.dtd'><a>&e;</a>", defaults.clone()).unwrap();
        assert!(defaults.warning().unwrap().contains("<uri name=\"http://other.invalid/a.dtd\" uri=\"a.dtd\"/>"));
    }

    #[test]
    fn a_catalog_is_read_once_for_all_documents_of_its_root() {
        let defaults = Arc::<Dtds>::default();
        for name in ["first", "second"] {
            let folder = tempfile::tempdir().unwrap();
            let catalog = folder.path().join("catalog.xml");
            let namespace = "urn:oasis:names:tc:entity:xmlns:xml:catalog";
            let entries = format!("<catalog xmlns='{namespace}'><uri name='urn:a' uri='{name}'/></catalog>");
            std::fs::write(&catalog, entries).unwrap();
            std::fs::write(folder.path().join(name), format!("<!ENTITY e '{name}'>")).unwrap();
            for file in ["a.xml", "b.xml"] {
                let neighbors = Neighbors { dtds: defaults.clone(), ..Neighbors::of_file(&folder.path().join(file)) };
                let content = neighbors.complete(b"<!DOCTYPE a SYSTEM 'urn:a'><a>&e;</a>".to_vec()).unwrap();
                assert!(content.ends_with(format!("{name}</a>").as_bytes()), "{name}/{file}");
                std::fs::write(&catalog, "").unwrap();
            }
        }
    }

    #[test]
    fn a_dtd_is_read_once_for_the_documents_that_share_it() {
        let folder = tempfile::tempdir().unwrap();
        let root = Root::Folder(Arc::new(folder.path().to_owned()));
        let dtds = Arc::<Dtds>::default();
        let origin = |file: &str, dtd: &str| {
            let neighbors = Neighbors { dtds: dtds.clone(), ..Neighbors::new(root.clone(), file) };
            let text = neighbors.complete(format!("<!DOCTYPE a SYSTEM '{dtd}'><a/>").into_bytes()).unwrap();
            String::from_utf8(text).unwrap().split('"').nth(1).unwrap().to_owned()
        };
        for name in ["x", "y", "."] {
            std::fs::create_dir_all(folder.path().join(name)).unwrap();
            std::fs::write(folder.path().join(name).join("a.dtd"), format!("<!ATTLIST a of CDATA '{name}'>")).unwrap();
        }
        assert_eq!(
            [origin("x/1.xml", "a.dtd"), origin("y/1.xml", "a.dtd"), origin("x/2.xml", "../a.dtd")],
            ["x", "y", "."]
        );
        std::fs::write(folder.path().join("a.dtd"), "no longer a DTD").unwrap();
        assert_eq!(origin("y/2.xml", "../a.dtd"), ".");
    }

    #[test]
    fn a_dtd_that_may_not_be_read_is_reported_and_a_missing_one_on_request() {
        for (dtd, are_expected, warns) in [
            ("none.dtd", false, false),
            ("exported.dtd", true, false),
            ("none.dtd", true, true),
            ("../../outside", false, true),
        ] {
            let text = format!("<!DOCTYPE b SYSTEM '{dtd}'><b />");
            let dtds = Arc::new(Dtds::new(None, are_expected));
            assert_eq!(completed_with(&text, dtds.clone()).unwrap(), text);
            assert_eq!(dtds.warning().is_some(), warns, "{dtd}");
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
        assert_eq!(completed(&text).unwrap(), "<a><s id=\"y\" added=\"yes\"/></a>");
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
