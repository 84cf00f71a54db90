//! Reads the files of an application: its manifest, its code, its static files and its initial documents.

use crate::endpoints::application::{Dialect, Settings};
use crate::endpoints::source::{Source, SourceId};
use crate::endpoints::unit::{Fault, may_have_routes};
use crate::json;
use crate::limits::{APPLICATION_FILES_MAX, FILE_PATH_BYTES_MAX, SOURCE_BYTES_MAX, STATIC_FILE_BYTES_MAX};
use crate::memory::too_large;
use crate::parameters::quoted;
use bytes::Bytes;
use phoenixmldb_access::names;
use phoenixmldb_proto::problem::Problem;
use phoenixmldb_proto::v1::{self, ApplicationFile, ContainerRules};
use phoenixmldb_types::connection::normalize_origin;
use phoenixmldb_types::{ContainerName, DocumentName, IndexDefinition, ValidationMode};
use phoenixmldb_xdm::input::decode_text;
use phoenixmldb_xquery::basex::deployment as basex;
use phoenixmldb_xquery::syntax::ast::ModuleKind;
use phoenixmldb_xquery::syntax::{Directive, parse_leniently, parse_module};
use serde::Deserialize;
use sha2::{Digest, Sha256};
use std::collections::{BTreeMap, HashSet};

const MANIFEST: &str = "application.json";
const STATIC_FOLDER: &str = "static/";
pub(super) const DATA_FOLDER: &str = "data/";
const CODE_EXTENSIONS: [&str; 5] = ["xq", "xql", "xqm", "xquery", "xqy"];

#[derive(Deserialize, Default)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
struct Manifest {
    name: Option<String>,
    path: Option<String>,
    static_path: Option<String>,
    role: Option<String>,
    public: bool,
    dialect: Option<Dialect>,
    cors_origins: Vec<String>,
    exclude: Vec<String>,
    containers: BTreeMap<String, ContainerManifest>,
}

#[derive(Deserialize, Default)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
struct ContainerManifest {
    shard_key_path: Option<String>,
    preserve_whitespace: Option<bool>,
    indexes: Vec<String>,
    sync: bool,
    xml_schema: String,
    json_schema: String,
    schematron: String,
    schematron_phase: String,
    ignored_checks: Vec<String>,
    validation_mode: Option<ValidationMode>,
}

impl ContainerManifest {
    fn rules(&self) -> Option<ContainerRules> {
        let given = |text: &String| Some(text.clone()).filter(|text| !text.is_empty());
        let rules = ContainerRules {
            xml_schema: given(&self.xml_schema),
            json_schema: given(&self.json_schema),
            schematron: given(&self.schematron),
            schematron_phase: given(&self.schematron_phase),
            ignored_checks: v1::IgnoredChecks::unless_empty(self.ignored_checks.clone()),
            validation_mode: v1::ValidationMode::from(self.validation_mode).into(),
            ..ContainerRules::default()
        };
        Some(rules).filter(|rules| *rules != ContainerRules::default())
    }
}

/// A file whose content the client sends only on request.
#[derive(Clone)]
pub(crate) struct File {
    /// Relative to the folder.
    pub(crate) path: String,
    pub(crate) sha256: String,
    pub(crate) content: Option<Bytes>,
}

#[derive(Default)]
pub(crate) struct Container {
    pub(crate) shard_key_path: Option<String>,
    pub(crate) preserve_whitespace: Option<bool>,
    pub(crate) indexes: Vec<IndexDefinition>,
    /// Every deployment updates its documents, as stylesheets require.
    pub(crate) sync: bool,
    pub(crate) rules: Option<ContainerRules>,
    /// The initial documents, by name.
    pub(crate) documents: BTreeMap<String, File>,
}

pub(crate) struct CodeFile {
    pub(crate) path: String,
    pub(crate) source: Source,
    /// That of a library module.
    namespace: Option<String>,
}

#[derive(Default)]
pub(crate) struct Folder {
    pub(crate) name: String,
    pub(crate) settings: Settings,
    pub(crate) code: BTreeMap<SourceId, CodeFile>,
    /// By their paths below `static/`.
    pub(crate) static_files: BTreeMap<String, File>,
    pub(crate) containers: BTreeMap<String, Container>,
    pub(crate) warnings: Vec<String>,
    /// The files that code in the BaseX dialect may read.
    pub(crate) resources: Vec<File>,
    /// What is wrong with single files.
    pub(crate) faults: Vec<Problem>,
    /// Code that has no valid name of its own, and can only be surveyed.
    pub(crate) unnamed: Vec<CodeFile>,
    /// Paths of files and folders, without a final slash.
    excluded: Vec<String>,
}

/// The media type for the extension of a file.
#[must_use]
pub fn media_type_of(path: &str) -> Option<&'static str> {
    mime_guess::from_path(path).first_raw()
}

fn in_file(path: &str, problem: Problem) -> Problem {
    let mut problem = problem.with("file", path);
    problem.error.message = format!("{}: {}", path.escape_debug(), problem.error.message);
    problem
}

pub(crate) fn fault_in_file(fault: &Fault, path: &str) -> Problem {
    fault.located_in(&path.escape_debug().to_string()).with("file", path)
}

fn checked(file: ApplicationFile) -> Result<File, Problem> {
    let ApplicationFile { path, content, sha256 } = file;
    let is_plain = |segment: &str| !matches!(segment, "" | "." | "..") && !segment.contains(char::is_control);
    if path.len() > FILE_PATH_BYTES_MAX || !path.split('/').all(is_plain) {
        let message = format!("{} is not a relative path of up to {FILE_PATH_BYTES_MAX} bytes", quoted(&path));
        return Err(Problem::invalid(message).help("separate its parts with /, and leave out . and .."));
    }
    let computed = content.as_ref().map(|content| hex::encode(Sha256::digest(content)));
    let sha256 = sha256.to_ascii_lowercase();
    let problem = match &computed {
        Some(computed) if !sha256.is_empty() && *computed != sha256 => {
            Problem::invalid("the content does not match its sha256").help("deploy again; the file may have changed")
        }
        None if sha256.len() != 64 || !sha256.bytes().all(|byte| byte.is_ascii_hexdigit()) => {
            Problem::invalid("the file needs its content, or a sha256 of 64 hexadecimal digits")
        }
        _ if content.as_ref().is_some_and(|content| content.len() > STATIC_FILE_BYTES_MAX) => {
            too_large("the file", STATIC_FILE_BYTES_MAX).help("store it in a container, and serve it from an endpoint")
        }
        _ => return Ok(File { path, sha256: computed.unwrap_or(sha256), content }),
    };
    Err(in_file(&path, problem))
}

fn text_of(file: &File) -> Result<String, Problem> {
    let content = file.content.as_ref().ok_or_else(|| Problem::invalid("code and the manifest need their content"))?;
    if content.len() > SOURCE_BYTES_MAX {
        return Err(too_large("the file", SOURCE_BYTES_MAX).help("split it into several modules"));
    }
    decode_text(content, None).map_err(|error| Problem::invalid(error.message).help("save the file in UTF-8"))
}

/// Empty, or a path with a first slash and without a last one.
fn mount(member: &str, path: &str) -> Result<String, Problem> {
    let path = path.trim_matches('/');
    let is_plain = |character: char| character.is_ascii_alphanumeric() || "-._~".contains(character);
    let is_segment = |segment: &str| !matches!(segment, "" | "." | "..") && segment.chars().all(is_plain);
    match path {
        "" => Ok(String::new()),
        _ if path.len() <= FILE_PATH_BYTES_MAX && path.split('/').all(is_segment) => Ok(format!("/{path}")),
        _ => Err(Problem::invalid(format!("{member} must be a path of letters, digits and -._~, such as /shop"))),
    }
}

/// An origin as browsers write it, or `*`.
fn origin(text: &str) -> Result<String, Problem> {
    let is_plain = |character: char| character.is_ascii_alphanumeric() || "-._:[]/*".contains(character);
    normalize_origin(text).filter(|origin| origin.chars().all(is_plain)).ok_or_else(|| {
        Problem::invalid(format!("corsOrigins has {}", quoted(text)))
            .help("write origins such as https://example.com, or *")
    })
}

fn invalid(error: impl std::fmt::Display) -> Problem {
    Problem::invalid(error.to_string())
}

impl Folder {
    fn read_manifest(&mut self, manifest: Manifest) -> Result<(), Problem> {
        self.name = manifest.name.unwrap_or(std::mem::take(&mut self.name));
        self.settings = Settings {
            path: mount("path", manifest.path.as_deref().unwrap_or_default())?,
            static_path: mount("staticPath", manifest.static_path.as_deref().unwrap_or(STATIC_FOLDER))?,
            role: manifest.role.as_deref().map(names::name).transpose().map_err(invalid)?,
            is_public: manifest.public,
            dialect: manifest.dialect,
            cors_origins: manifest.cors_origins.iter().map(|text| origin(text)).collect::<Result<_, _>>()?,
        };
        self.excluded =
            manifest.exclude.iter().map(|path| path.trim_start_matches("./").trim_matches('/').to_owned()).collect();
        for (name, container) in manifest.containers {
            let rules = container.rules();
            let ContainerManifest { shard_key_path, preserve_whitespace, indexes, sync, .. } = container;
            ContainerName::parse(&name).map_err(invalid)?;
            let parse =
                |text: &String| IndexDefinition::parse(text).map_err(|error| invalid(&error).help(error.help()));
            let indexes: Vec<IndexDefinition> = indexes.iter().map(parse).collect::<Result<_, _>>()?;
            let mut names = HashSet::new();
            if let Some(index) = indexes.iter().find(|index| !names.insert(index.name())) {
                return Err(invalid(format!("the container {name} has two indexes named {}", quoted(index.name()))));
            }
            let container =
                Container { shard_key_path, preserve_whitespace, indexes, sync, rules, documents: BTreeMap::new() };
            self.containers.insert(name, container);
        }
        Ok(())
    }

    /// The name under which a module is stored.
    fn name_of(&self, path: &str, stem: &str, namespace: Option<&str>) -> Result<SourceId, Problem> {
        let id = match namespace {
            _ if self.settings.dialect.is_some() => SourceId::module(&basex::file_uri(&self.name, path))?,
            Some(namespace) => SourceId::module(namespace)?,
            None => SourceId::endpoint(stem).map_err(|problem| problem.help("rename the file"))?,
        };
        let Some(other) = self.code.get(&id) else { return Ok(id) };
        let message = format!("{} has the {} {} too", other.path.escape_debug(), id.kind(), quoted(id.name()));
        let help = "each library module needs a namespace of its own, and each main module a file name of its own";
        Err(Problem::invalid(message).help(help))
    }

    fn add_code(&mut self, file: &File, stem: &str) -> Result<(), Problem> {
        let mut text = text_of(file)?;
        text.extend(self.settings.dialect.map(|_| Directive::default().to_string()));
        let parsed = parse_module(&text, None);
        let fault = parsed.as_ref().err().map(|error| Fault::of_engine(error, &SourceId::Module(String::new())));
        let namespace = match parsed.or_else(|_| parse_leniently(&text, &mut Vec::new())).as_ref().map(|it| &it.kind) {
            Ok(ModuleKind::Library { uri, .. }) => Some(uri.to_string()),
            // BaseX serves only functions, so a main module without any is a script that must not be published.
            Ok(ModuleKind::Main(_)) if self.settings.dialect.is_some() && !may_have_routes(&text) => return Ok(()),
            _ => None,
        };
        self.faults.extend(fault.map(|fault| fault_in_file(&fault, &file.path)));
        let id = self.name_of(&file.path, stem, namespace.as_deref());
        let code = CodeFile { path: file.path.clone(), source: Source::new(&text), namespace };
        match &id {
            Ok(id) => drop(self.code.insert(id.clone(), code)),
            Err(_) => self.unnamed.push(code),
        }
        id.map(drop)
    }

    /// Completes the directive of each module in the BaseX dialect, and adds the containers that it creates.
    fn link(&mut self) {
        let mut files: BTreeMap<String, Vec<String>> = BTreeMap::new();
        for (id, file) in &self.code {
            files.entry(file.namespace.clone().unwrap_or_default()).or_default().push(id.name().to_owned());
        }
        let unlinked = Directive::default().to_string();
        for (id, CodeFile { source, .. }) in &mut self.code {
            let Ok(module) = parse_leniently(&source.text, &mut Vec::new()) else { continue };
            let directive =
                basex::link(&module, id.name(), |namespace| files.get(namespace).map_or(&[], Vec::as_slice));
            *source = Source::new(&format!("{}{directive}", source.text.trim_end_matches(&unlinked)));
            for name in basex::created_databases(&module).into_iter().filter(|name| ContainerName::parse(name).is_ok())
            {
                self.containers.entry(name).or_default();
            }
        }
    }

    fn add(&mut self, file: &File) -> Result<(), Problem> {
        let is_excluded =
            |path: &String| file.path.strip_prefix(path).is_some_and(|rest| rest.is_empty() || rest.starts_with('/'));
        if self.excluded.iter().any(is_excluded) {
            return Ok(());
        }
        let is_basex = self.settings.dialect.is_some();
        let name = file.path.rsplit('/').next().unwrap_or_default();
        let (stem, extension) = name.rsplit_once('.').unwrap_or((name, ""));
        if is_basex && extension == "basex" {
            let advice = format!(
                "{} belongs to a database of BaseX, which is ignored; export its documents",
                quoted(&file.path)
            );
            self.warnings.extend((stem == "tbl").then_some(advice));
            return Ok(());
        }
        if let Some(path) = file.path.strip_prefix(STATIC_FOLDER) {
            self.static_files.insert(path.to_owned(), file.clone());
        } else if let Some(path) = file.path.strip_prefix(DATA_FOLDER).filter(|path| path.contains('/') || !is_basex) {
            self.add_document(file, path)?;
        } else if CODE_EXTENSIONS.contains(&extension.to_ascii_lowercase().as_str())
            && !(is_basex && file.content.is_none())
        {
            return self.add_code(file, stem);
        } else if !is_basex {
            self.warnings.push(format!("{} is ignored: static files belong in static/", quoted(&file.path)));
        }
        self.resources.extend(is_basex.then(|| file.clone()));
        Ok(())
    }

    /// The files that are stored under their hashes.
    pub(crate) fn stored_files(&self) -> impl Iterator<Item = &File> {
        self.static_files.values().filter(|_| self.resources.is_empty()).chain(&self.resources)
    }

    fn add_document(&mut self, file: &File, below_data: &str) -> Result<(), Problem> {
        let Some((container, name)) = below_data.split_once('/') else {
            self.warnings
                .push(format!("{} is ignored: initial documents belong in data/CONTAINER/", quoted(&file.path)));
            return Ok(());
        };
        ContainerName::parse(container).map_err(invalid)?;
        DocumentName::parse(name).map_err(|error| invalid(error).help("rename the file"))?;
        self.containers.entry(container.to_owned()).or_default().documents.insert(name.to_owned(), file.clone());
        Ok(())
    }

    /// `name` applies unless the manifest has one.
    pub(crate) fn read(name: &str, files: Vec<ApplicationFile>) -> Result<Self, Problem> {
        let folder = Self::with_faults(name, files)?;
        folder.faults.first().cloned().map_or(Ok(folder), Err)
    }

    /// As [`Self::read`], but continues after a faulty file.
    pub(crate) fn with_faults(name: &str, files: Vec<ApplicationFile>) -> Result<Self, Problem> {
        if files.len() > APPLICATION_FILES_MAX {
            let message = format!("an application can have at most {APPLICATION_FILES_MAX} files");
            return Err(Problem::invalid(message).help("load documents with import, and serve them from an endpoint"));
        }
        let files: Vec<File> = files.into_iter().map(checked).collect::<Result<_, _>>()?;
        let mut paths = HashSet::new();
        if let Some(file) = files.iter().find(|file| !paths.insert(&file.path)) {
            return Err(in_file(&file.path, Problem::invalid("the path is given more than once")));
        }
        let mut folder = Self { name: name.to_owned(), ..Self::default() };
        let manifest = files.iter().find(|file| file.path.eq_ignore_ascii_case(MANIFEST));
        let parsed = manifest.map(|file| json::parse(&text_of(file)?, "the manifest")).transpose();
        let read = parsed.and_then(|manifest| folder.read_manifest(manifest.unwrap_or_default()));
        let help = "correct the file; it is plain JSON, without comments";
        read.map_err(|problem| {
            in_file(MANIFEST, if problem.error.help.is_empty() { problem.help(help) } else { problem })
        })?;
        SourceId::application(&folder.name).map_err(|problem| problem.help("set a name in application.json"))?;
        for file in files.iter().filter(|file| !file.path.eq_ignore_ascii_case(MANIFEST)) {
            if let Err(problem) = folder.add(file) {
                folder.faults.push(in_file(&file.path, problem));
            }
        }
        if folder.settings.dialect.is_some() {
            folder.link();
        }
        if folder.code.is_empty()
            && folder.static_files.is_empty()
            && folder.containers.is_empty()
            && folder.faults.is_empty()
        {
            // Deploying the wrong folder would otherwise remove everything.
            return Err(Problem::invalid("the folder has no XQuery files, static files or containers").help(
                "name the folder of the application; to remove one, run: phoenixmldb-cluster application rm NAME",
            ));
        }
        Ok(folder)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    type Files<'a> = &'a [(&'a str, &'a [u8])];

    fn read(files: Files<'_>) -> Result<Folder, String> {
        let file = |(path, content): &(&str, &[u8])| ApplicationFile {
            path: (*path).to_owned(),
            content: Some(content.to_vec().into()),
            sha256: String::new(),
        };
        Folder::read("shop", files.iter().map(file).collect()).map_err(|problem| problem.error.message)
    }

    #[test]
    fn files_are_sorted_by_their_place_and_their_content() {
        let utf16: Vec<u8> = "\u{FEFF}'ä'".encode_utf16().flat_map(u16::to_le_bytes).collect();
        let folder = read(&[
            (MANIFEST, b"\xEF\xBB\xBF{\"path\": \"a/b/\", \"role\": \"Site\", \"containers\": {\"c\": {\"indexes\": [\"@id\"]}}}"),
            ("lib/m.XQ", b"module namespace m = 'urn:m';"),
            ("api/list.xqm", &utf16),
            ("static/query.xq", b"not code"),
            ("data/c/2026/a.xml", b"<a/>"),
            ("notes.txt", b""),
        ])
        .unwrap();
        assert_eq!((&*folder.settings.path, &*folder.settings.static_path), ("/a/b", "/static"));
        assert_eq!(folder.settings.role.as_deref(), Some("site"));
        assert_eq!(&*folder.code[&SourceId::Endpoint("list".to_owned())].source.text, "'ä'");
        assert_eq!(folder.code[&SourceId::Module("urn:m".to_owned())].path, "lib/m.XQ");
        assert!(folder.static_files.contains_key("query.xq"));
        assert!(
            folder.containers["c"].documents.contains_key("2026/a.xml") && folder.containers["c"].indexes.len() == 1
        );
        assert_eq!(folder.warnings.len(), 1);
    }

    #[test]
    fn a_faulty_folder_is_rejected_with_the_file_and_the_cause() {
        let library: &[u8] = b"module namespace m = 'urn:m';";
        let cases: [(Files<'_>, &str); 11] = [
            (&[], "has no XQuery files"),
            (&[("static/../a", b"")], "not a relative path"),
            (&[("a.xq", b"1"), ("a.xq", b"1")], "more than once"),
            (&[("a.xq", b"1"), ("b/a.xq", b"1")], "b/a.xq: a.xq has the endpoint \"a\" too"),
            (&[("a.xqm", library), ("b.xqm", library)], "a.xqm has the module \"urn:m\" too"),
            (&[("my page.xq", b"1")], "invalid value \"my page\""),
            (&[("a.xq", b"1 +\n+")], "line 2, column 2 of a.xq"),
            (&[("a.xq", b"'\xE4'")], "a.xq: "),
            (&[(MANIFEST, b"{\"pubic\": true}")], "unknown member \"pubic\""),
            (&[(MANIFEST, b"{\"path\": \"/{$x}\"}")], "path must be a path"),
            (&[(MANIFEST, b"{\"containers\": {\"c\": {\"indexes\": [\"a[\"]}}}")], "application.json: "),
        ];
        for (files, cause) in cases {
            let message = read(files).err().unwrap();
            assert!(message.contains(cause), "{message}");
        }
    }
}
