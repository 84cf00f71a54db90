//! The files that a local query may read: those below the folders of `--allow-files`.
//!
//! Paths are resolved before they are compared, so that neither `..` nor a symbolic link leads out of a folder.

use crate::output::report;
use phoenixmldb_schema::{QuerySchemas, ValidatorCache};
use phoenixmldb_types::escapes::unescaped;
use phoenixmldb_types::shell;
use phoenixmldb_xdm::error::{Result, fail};
use phoenixmldb_xdm::json::parse_document;
use phoenixmldb_xdm::parse::parse_with_dtd;
use phoenixmldb_xdm::reference::join;
use phoenixmldb_xdm::{Item, Node, ParseOptions, Sequence, Str, TreeBuilder, input};
use phoenixmldb_xquery::syntax::{ast::ModuleKind, parse_module};
use phoenixmldb_xquery::{DynamicContext, Resolver};
use std::any::Any;
use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};

/// Endings of the files in a collection.
const DOCUMENT_ENDINGS: [&str; 2] = ["xml", "json"];

/// Endings of files in which a module is looked for by its namespace.
const MODULE_ENDINGS: [&str; 4] = ["xq", "xqm", "xql", "xquery"];

/// Endings of the files whose DTDs and external entities are read. Stylesheets are code, which the user has chosen to run.
const STYLESHEET_ENDINGS: [&str; 2] = ["xsl", "xslt"];

/// Compiled stylesheets that a query keeps. They do not count as its memory, and it can generate any number of them.
const STYLESHEETS_MAX: usize = 16;

pub(super) struct Files {
    folders: Vec<PathBuf>,
    module_folders: Vec<PathBuf>,
    /// Documents that were read: `doc()` has to return the same node each time.
    documents: Mutex<BTreeMap<PathBuf, Node>>,
    /// Texts of imported modules by URI, for error messages.
    modules: Mutex<BTreeMap<String, String>>,
    schemas: QuerySchemas,
    validators: ValidatorCache,
    stylesheets: Mutex<BTreeMap<String, Arc<dyn Any + Send + Sync>>>,
}

#[must_use]
pub(super) fn file_uri(path: &Path) -> String {
    let mut uri = "file://".to_owned();
    for byte in path.to_string_lossy().bytes() {
        if byte.is_ascii_alphanumeric() || b"/-._~!$&'()*+,;=:@".contains(&byte) {
            uri.push(char::from(byte));
        } else {
            uri.push_str(&format!("%{byte:02X}"));
        }
    }
    uri
}

/// The path of a file URI; `None` for any other.
fn path_of(uri: &str) -> Option<PathBuf> {
    let rest = uri.strip_prefix("file:")?;
    let rest = rest.strip_prefix("//").map_or(rest, |rest| rest.strip_prefix("localhost").unwrap_or(rest));
    let path = PathBuf::from(unescaped(rest, '%')?);
    path.is_absolute().then_some(path)
}

impl Files {
    /// Allows documents below `folders`, and modules below `module_folders`. Error: a folder does not exist.
    pub(super) fn new(folders: &[PathBuf], module_folders: &[PathBuf]) -> std::io::Result<Self> {
        let resolve =
            |folders: &[PathBuf]| folders.iter().map(fs_err::canonicalize).collect::<std::io::Result<Vec<_>>>();
        Ok(Self {
            folders: resolve(folders)?,
            module_folders: resolve(module_folders)?,
            documents: Mutex::default(),
            modules: Mutex::default(),
            schemas: QuerySchemas::default(),
            validators: ValidatorCache::default(),
            stylesheets: Mutex::default(),
        })
    }

    /// The text of an imported module.
    #[must_use]
    pub(super) fn module_text(&self, uri: &str) -> Option<String> {
        self.modules.lock().expect("no thread panics while it holds the lock").get(uri).cloned()
    }

    /// The text of a file that has been read as a document, as stylesheet modules are.
    pub(super) fn document_text(&self, uri: &str) -> Option<String> {
        let path = self.allowed(uri, "FODC0002").ok()?;
        self.documents.lock().expect("no thread panics while it holds the lock").get(&path)?;
        self.text(uri, None).ok()
    }

    /// The path of a URI. Error, with this code: the file must not be read, or does not exist.
    fn allowed(&self, uri: &str, code: &'static str) -> Result<PathBuf> {
        let path =
            path_of(uri).ok_or_else(|| fail(code, format!("{uri} is not a file URI; only files can be read")))?;
        let refused = || {
            let folder = shell::path(path.parent().unwrap_or(&path));
            fail(code, format!("access to {} is not allowed; add --allow-files {folder}", path.display()))
        };
        if self.folders.is_empty() {
            return Err(refused());
        }
        // The error must not tell whether a file outside the folders exists. For a missing file, its folder decides.
        match path.canonicalize() {
            Ok(real) if self.folders.iter().any(|folder| real.starts_with(folder)) => Ok(real),
            Ok(_) => Err(refused()),
            Err(error) => {
                let folder = path.parent().and_then(|folder| folder.canonicalize().ok());
                if folder.is_some_and(|real| self.folders.iter().any(|allowed| real.starts_with(allowed))) {
                    Err(fail(code, format!("{}: {error}", path.display())))
                } else {
                    Err(refused())
                }
            }
        }
    }

    fn read(&self, path: &Path) -> Result<Node> {
        let mut documents = self.documents.lock().expect("no thread panics while it holds the lock");
        if let Some(node) = documents.get(path) {
            return Ok(node.clone());
        }
        let wrong = |reason: String| fail("FODC0002", format!("{}: {reason}", path.display()));
        let bytes = std::fs::read(path).map_err(|error| wrong(error.to_string()))?;
        let options = ParseOptions { document_uri: Some(Str::from(file_uri(path))), ..ParseOptions::default() };
        let is_stylesheet = path
            .extension()
            .is_some_and(|ending| STYLESHEET_ENDINGS.iter().any(|known| ending.eq_ignore_ascii_case(known)));
        let parsed = match parse_document(&bytes, &options) {
            Err(error) if error.needs_other_files && is_stylesheet => {
                let load =
                    |system: &str| self.text(&join(&file_uri(path), system), None).map_err(|error| error.message);
                let mut builder = TreeBuilder::new(options.document_uri.clone());
                parse_with_dtd(&bytes, &options, &mut builder, &load).map(|()| builder.finish())
            }
            parsed => parsed,
        };
        let tree = parsed.map_err(|error| wrong(error.to_string()))?;
        let node = Node::root_of(&tree);
        documents.insert(path.to_owned(), node.clone());
        Ok(node)
    }

    /// The XML and JSON files of a folder, sorted by name.
    fn members(&self, uri: Option<&str>) -> Result<Vec<PathBuf>> {
        let uri = uri.ok_or_else(|| {
            fail("FODC0002", "collection() without an argument requires a cluster; pass a directory: collection('dir')")
        })?;
        let folder = self.allowed(uri, "FODC0002")?;
        let wrong = |error: std::io::Error| fail("FODC0002", format!("{}: {error}", folder.display()));
        let mut files = Vec::new();
        for entry in std::fs::read_dir(&folder).map_err(wrong)? {
            let path = entry.map_err(wrong)?.path();
            let is_document = |ending: &OsStr| DOCUMENT_ENDINGS.iter().any(|known| ending.eq_ignore_ascii_case(known));
            if path.extension().is_some_and(is_document) {
                files.push(self.allowed(&file_uri(&path), "FODC0002")?);
            }
        }
        files.sort();
        Ok(files)
    }
}

/// The target namespace of a library module; `None` for other texts.
fn namespace_of(text: &str) -> Option<Str> {
    match &parse_module(text, None).ok()?.kind {
        ModuleKind::Library { uri, .. } => Some(uri.clone()),
        ModuleKind::Main(_) => None,
    }
}

impl Resolver for Files {
    fn new_uuid(&self) -> Result<String> {
        Ok(uuid::Uuid::new_v4().to_string())
    }

    fn document(&self, uri: &str) -> Result<Node> {
        self.read(&self.allowed(uri, "FODC0002")?)
    }

    fn collection(&self, uri: Option<&str>) -> Result<Sequence> {
        self.members(uri)?.iter().map(|path| self.read(path).map(Item::Node)).collect()
    }

    fn uri_collection(&self, uri: Option<&str>) -> Result<Vec<Str>> {
        Ok(self.members(uri)?.iter().map(|path| Str::from(file_uri(path))).collect())
    }

    /// With location hints, reads the modules there. Without one, looks for modules of the namespace in all module
    /// folders.
    fn module(&self, namespace: &str, hints: &[Str]) -> Result<Vec<(Option<Str>, String)>> {
        let (mut found, mut unread) = (Vec::new(), None);
        let mut take = |path: &Path| {
            let uri = file_uri(path);
            let text = std::fs::read(path).map_err(|error| error.to_string());
            let text = text.and_then(|bytes| input::decode_text(&bytes, None).map_err(|error| error.message));
            if let Err(why) = &text {
                unread.get_or_insert(format!("{}: {why}", path.display()));
            }
            if let Ok(text) = text
                && (!hints.is_empty() || namespace_of(&text).is_some_and(|its| its == namespace))
                && !found.iter().any(|(known, _)| known == &Some(Str::from(uri.as_str())))
            {
                let mut modules = self.modules.lock().expect("no thread panics while it holds the lock");
                modules.insert(uri.clone(), text.clone());
                found.push((Some(Str::from(uri)), text));
            }
        };
        for folder in &self.module_folders {
            for hint in hints {
                let path = path_of(hint).unwrap_or_else(|| folder.join(hint.as_str()));
                if let Ok(real) = path.canonicalize()
                    && real.starts_with(folder)
                {
                    take(&real);
                }
            }
            if hints.is_empty() {
                let entries = std::fs::read_dir(folder).into_iter().flatten().flatten();
                let mut paths: Vec<PathBuf> = entries.map(|entry| entry.path()).collect();
                paths.sort();
                let ending = |path: &&PathBuf| path.extension().is_some_and(|e| MODULE_ENDINGS.iter().any(|m| e == *m));
                paths.iter().filter(ending).for_each(|path| take(path));
            }
        }
        if let Some(why) = unread.filter(|_| found.is_empty()) {
            return Err(fail("XQST0059", format!("no module was found for namespace {namespace}: {why}")));
        }
        if found.is_empty() {
            let next = if self.module_folders.is_empty() { "; specify its directory: --module-path DIR" } else { "" };
            return Err(fail("XQST0059", format!("no module was found for namespace {namespace}{next}")));
        }
        Ok(found)
    }

    fn text(&self, uri: &str, encoding: Option<&str>) -> Result<String> {
        let path = self.allowed(uri, "FOUT1170")?;
        let bytes = std::fs::read(&path).map_err(|error| fail("FOUT1170", format!("{}: {error}", path.display())))?;
        input::decode_text(&bytes, encoding)
    }

    fn binary(&self, uri: &str) -> Result<Vec<u8>> {
        let path = self.allowed(uri, "FODC0002")?;
        std::fs::read(&path).map_err(|error| fail("FODC0002", format!("{}: {error}", path.display())))
    }

    /// A file is read once, so it never changes for the query.
    fn revision(&self, uri: &str) -> Option<String> {
        Some(uri.to_owned())
    }

    fn cached_stylesheet(&self, key: &str) -> Option<Arc<dyn Any + Send + Sync>> {
        self.stylesheets.lock().expect("no thread panics while it holds the lock").get(key).cloned()
    }

    fn cache_stylesheet(&self, key: &str, stylesheet: Arc<dyn Any + Send + Sync>, _: usize) {
        let mut stylesheets = self.stylesheets.lock().expect("no thread panics while it holds the lock");
        if stylesheets.len() < STYLESHEETS_MAX {
            stylesheets.insert(key.to_owned(), stylesheet);
        }
    }

    fn validate(&self, node: &Node, schema: &Item, ignored: &[Str], context: &DynamicContext) -> Result<Sequence> {
        self.schemas.validate(&self.validators, node, schema, ignored, context)
    }

    fn trace(&self, line: &dyn Fn() -> String) {
        report(&line());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn file_uris_and_paths_convert_both_ways() {
        for path in ["/a/b.xml", "/a b/ü%.xml"] {
            assert_eq!(path_of(&file_uri(Path::new(path))), Some(PathBuf::from(path)));
        }
        assert_eq!(path_of("file:/a"), Some(PathBuf::from("/a")));
        assert_eq!(path_of("http://a/b"), None);
        assert_eq!(path_of("file:///a%"), None);
    }

    #[test]
    fn files_outside_the_allowed_folders_are_not_read() {
        let home = tempfile::tempdir().unwrap();
        let (inside, outside) = (home.path().join("in"), home.path().join("out"));
        std::fs::create_dir(&inside).unwrap();
        std::fs::create_dir(&outside).unwrap();
        std::fs::write(inside.join("a.xml"), "<a/>").unwrap();
        std::fs::write(outside.join("b.xml"), "<b/>").unwrap();
        #[cfg(unix)]
        std::os::unix::fs::symlink(outside.join("b.xml"), inside.join("link.xml")).unwrap();
        let files = Files::new(std::slice::from_ref(&inside), &[]).unwrap();
        let uri = |path: PathBuf| file_uri(&path);
        assert!(files.document(&uri(inside.join("a.xml"))).is_ok());
        for path in [outside.join("b.xml"), inside.join("../out/b.xml"), inside.join("link.xml")] {
            let error = files.document(&uri(path)).unwrap_err();
            assert!(error.message.contains("--allow-files"), "{error}");
        }
        let closed = Files::new(&[], &[]).unwrap();
        assert!(closed.document(&uri(inside.join("a.xml"))).is_err());
        assert!(closed.text(&uri(inside.join("a.xml")), None).is_err());
        assert!(closed.collection(Some(&uri(inside))).is_err());
    }
}
