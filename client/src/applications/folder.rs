//! Reads the folder of an application: its code into memory, and the hashes of its other files.

use super::manifest::Manifest;
use crate::ClientError;
use crate::limits::{
    APPLICATION_CODE_BYTES_MAX, APPLICATION_DATA_BYTES_MAX, APPLICATION_ENTRIES_MAX, STATIC_FILE_BYTES_MAX,
};
use bytes::Bytes;
use phoenixmldb_proto::PublicError;
use phoenixmldb_proto::v1::{ApplicationFile, DeployRequest};
use phoenixmldb_types::Code;
use sha2::{Digest, Sha256};
use std::fmt;
use std::path::{Component, Path, PathBuf};
use walkdir::WalkDir;

const CODE_EXTENSIONS: [&str; 5] = ["xqm", "xq", "xql", "xqy", "xquery"];

/// The files of an application's folder, for [`crate::Client::deploy`].
#[derive(Clone, Debug)]
pub struct Application {
    /// The name to use unless `application.json` has one. Initially, it is the name of the folder.
    pub name: String,
    /// What the folder contains but is not deployed, in path order.
    pub skipped: Vec<Skipped>,
    files: Vec<File>,
}

/// A file or folder that is not deployed.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Skipped {
    /// The path relative to the application's folder.
    pub path: String,
    /// Why it is left out.
    pub reason: SkipReason,
}

/// Why a file or folder is not deployed.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
#[non_exhaustive]
pub enum SkipReason {
    /// Its name begins with a dot.
    Hidden,
    /// It is neither the manifest nor XQuery, and is outside `static/` and `data/`.
    Unused,
    /// It is a symbolic link, and does not lead to a visible file within the folder.
    Link,
    /// It is a pipe, socket or device.
    Special,
}

impl fmt::Display for SkipReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Hidden => "hidden",
            Self::Unused => "not XQuery, and outside static/ and data/",
            Self::Link => "symbolic link that does not lead to a visible file in the folder",
            Self::Special => "not a regular file",
        })
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Kind {
    /// XQuery or the manifest, which every request contains.
    Code,
    /// A file that is uploaded unless the cluster has its hash.
    Static,
    Data,
}

impl Kind {
    fn of(path: &str) -> Option<Self> {
        let is_xquery = path.rsplit_once('.').is_some_and(|(_, extension)| CODE_EXTENSIONS.contains(&extension));
        match path.split_once('/') {
            Some(("static", _)) => Some(Self::Static),
            Some(("data", _)) => Some(Self::Data),
            _ => (is_xquery || path == Application::MANIFEST).then_some(Self::Code),
        }
    }
}

#[derive(Clone, Debug)]
pub(super) struct File {
    pub(super) path: String,
    pub(super) kind: Kind,
    pub(super) bytes: u64,
    pub(super) location: PathBuf,
    pub(super) sha256: String,
    /// Only code is kept in memory.
    pub(super) content: Option<Bytes>,
}

/// An error that the client raises by itself.
pub(super) fn rejection(code: Code, why: String, next: &str) -> ClientError {
    let error = Box::new(PublicError::new(code, why).help(next));
    ClientError::Refused { error, node: String::new(), attempts: 0 }
}

fn unreadable(path: &Path, error: &std::io::Error) -> ClientError {
    let why = format!("failed to read {}: {error}", path.display());
    rejection(Code::InvalidArgument, why, "check the path and its permissions")
}

fn sha256(content: &[u8]) -> String {
    hex::encode(Sha256::digest(content))
}

impl Application {
    /// The name of the optional manifest.
    pub const MANIFEST: &'static str = "application.json";

    /// Reads a folder, and blocks while it does. Symbolic links are followed only to files within the folder.
    ///
    /// Errors: `INVALID_ARGUMENT` if the folder cannot be read or has nothing to deploy; `TOO_LARGE`.
    pub fn read(folder: impl AsRef<Path>) -> Result<Self, ClientError> {
        let folder = folder.as_ref();
        let root = folder.canonicalize().map_err(|error| unreadable(folder, &error))?;
        if !root.is_dir() {
            let why = format!("{} is not a folder", folder.display());
            return Err(rejection(Code::InvalidArgument, why, "specify the folder that contains the application"));
        }
        // A link such as `shop -> releases/42` names the application better than its target does.
        let name = folder.file_name().or(root.file_name()).unwrap_or_default().to_string_lossy().into_owned();
        let mut application = Self { name, skipped: Vec::new(), files: Vec::new() };
        application.list(&root)?;
        if application.files.is_empty() {
            let why = format!("{} has no {}, XQuery files, static/ or data/", folder.display(), Self::MANIFEST);
            return Err(rejection(Code::InvalidArgument, why, "specify the folder that contains the application"));
        }
        application.files.sort_by(|a, b| a.path.cmp(&b.path));
        application.skipped.sort_by(|a, b| a.path.cmp(&b.path));
        check_sizes(&application.files)?;
        for file in &mut application.files {
            let content = std::fs::read(&file.location).map_err(|error| unreadable(&file.location, &error))?;
            file.sha256 = sha256(&content);
            file.content = (file.kind == Kind::Code).then(|| content.into());
        }
        Ok(application)
    }

    /// Returns the content of an XQuery file or the manifest, by its path within the folder.
    #[must_use]
    pub fn source(&self, path: &str) -> Option<&[u8]> {
        self.files.iter().find(|file| file.path == path)?.content.as_deref()
    }

    pub(super) fn files(&self) -> &[File] {
        &self.files
    }

    /// Finds the files below `root`, which is canonical, without reading them.
    fn list(&mut self, root: &Path) -> Result<(), ClientError> {
        let manifest = read_manifest(root);
        let other_files = manifest.is_basex.then_some(Kind::Static);
        let mut entries = 0;
        let mut walk = WalkDir::new(root).min_depth(1).into_iter();
        while let Some(entry) = walk.next() {
            let entry = entry.map_err(|error| unreadable(root, &error.into()))?;
            let relative = entry.path().strip_prefix(root).unwrap_or(entry.path());
            let path = Vec::from_iter(relative.iter().map(|part| part.to_string_lossy())).join("/");
            // The server reads the manifest even if it excludes itself.
            let is_excluded = manifest.excludes(&path) && path != Self::MANIFEST;
            entries += usize::from(!is_excluded);
            if entries > APPLICATION_ENTRIES_MAX {
                let why = format!("the folder has more than {APPLICATION_ENTRIES_MAX} files and subfolders");
                return Err(rejection(Code::TooLarge, why, "move what is not part of the application elsewhere"));
            }
            let file_type = entry.file_type();
            if is_hidden(entry.file_name()) {
                self.skipped.push(Skipped { path, reason: SkipReason::Hidden });
                if file_type.is_dir() {
                    walk.skip_current_dir();
                }
                continue;
            }
            if file_type.is_dir() {
                continue;
            }
            let location = match file_type.is_symlink() {
                true => link_target(root, entry.path()).ok_or(SkipReason::Link),
                false => file_type.is_file().then(|| entry.path().to_owned()).ok_or(SkipReason::Special),
            };
            match (location, Kind::of(&path).or(other_files)) {
                (Err(reason), _) => self.skipped.push(Skipped { path, reason }),
                (Ok(_), None) => self.skipped.push(Skipped { path, reason: SkipReason::Unused }),
                (Ok(_), Some(_)) if is_excluded => {}
                (Ok(_), Some(_)) if relative.to_str().is_none() => {
                    let why = format!("the name {path:?} is not valid UTF-8");
                    return Err(rejection(Code::InvalidArgument, why, "rename the file"));
                }
                (Ok(location), Some(kind)) => {
                    let bytes = location.metadata().map_err(|error| unreadable(&location, &error))?.len();
                    self.files.push(File { path, kind, bytes, location, sha256: String::new(), content: None });
                }
            }
        }
        Ok(())
    }

    /// A request with all code, and with the content of the files at these positions.
    pub(super) async fn request(&self, uploads: &[usize]) -> Result<DeployRequest, ClientError> {
        let listed = |file: &File| ApplicationFile {
            path: file.path.clone(),
            content: file.content.clone(),
            sha256: file.sha256.clone(),
        };
        let mut files: Vec<ApplicationFile> = self.files.iter().map(listed).collect();
        for &position in uploads {
            let file = &self.files[position];
            let content = tokio::fs::read(&file.location).await.map_err(|error| unreadable(&file.location, &error))?;
            if sha256(&content) != file.sha256 {
                let why = format!("{} changed during the deployment", file.path);
                return Err(rejection(Code::InvalidArgument, why, "deploy again"));
            }
            files[position].content = Some(content.into());
        }
        Ok(DeployRequest { name: self.name.clone(), files, ..DeployRequest::default() })
    }
}

fn read_manifest(root: &Path) -> Manifest {
    let is_small = |file: &PathBuf| file.metadata().is_ok_and(|it| it.len() <= APPLICATION_CODE_BYTES_MAX);
    let manifest = link_target(root, &root.join(Application::MANIFEST)).filter(is_small);
    Manifest::parse(&manifest.and_then(|file| std::fs::read(file).ok()).unwrap_or_default())
}

fn is_hidden(name: &std::ffi::OsStr) -> bool {
    name.as_encoded_bytes().starts_with(b".")
}

/// The file that a link leads to, unless following it could publish something that is hidden or outside `root`. Links
/// to folders are not followed, which rules out loops.
fn link_target(root: &Path, link: &Path) -> Option<PathBuf> {
    let target = link.canonicalize().ok()?;
    let is_visible = !target.strip_prefix(root).ok()?.components().map(Component::as_os_str).any(is_hidden);
    (is_visible && target.is_file()).then_some(target)
}

/// Rejects what no request could carry, before it is read.
fn check_sizes(files: &[File]) -> Result<(), ClientError> {
    let too_large = |what: &str, bytes_max: u64, next| {
        Err(rejection(Code::TooLarge, format!("{what} exceeds the limit of {} MiB", bytes_max >> 20), next))
    };
    let total =
        |kind| files.iter().filter(|file| file.kind == kind).map(|file| file.bytes).fold(0, u64::saturating_add);
    if let Some(file) = files.iter().find(|file| file.kind == Kind::Static && file.bytes > STATIC_FILE_BYTES_MAX) {
        return too_large(&file.path, STATIC_FILE_BYTES_MAX, "store it as a binary document instead");
    }
    if total(Kind::Data) > APPLICATION_DATA_BYTES_MAX {
        return too_large("data/", APPLICATION_DATA_BYTES_MAX, "load the documents with: phoenixmldb-cluster import");
    }
    if total(Kind::Code) > APPLICATION_CODE_BYTES_MAX {
        return too_large("the code", APPLICATION_CODE_BYTES_MAX, "move data from the code into documents");
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn folder_with(paths: &[&str]) -> tempfile::TempDir {
        let folder = tempfile::tempdir().unwrap();
        for path in paths {
            let file = folder.path().join(path);
            std::fs::create_dir_all(file.parent().unwrap()).unwrap();
            std::fs::write(file, "abc").unwrap();
        }
        folder
    }

    #[tokio::test]
    async fn code_is_sent_with_its_content_and_other_files_on_request() {
        let paths = ["application.json", "data/c/a.xq", "lib/static/a.xqm", "static/a.xq"];
        let folder = folder_with(&paths);
        let application = Application::read(folder.path()).unwrap();
        let request = application.request(&[3]).await.unwrap();
        let sent: Vec<_> = request.files.iter().map(|file| (file.path.as_str(), file.content.is_some())).collect();
        assert_eq!(sent, paths.into_iter().zip([true, false, true, true]).collect::<Vec<_>>());
        assert_eq!(request.files[1].sha256, "ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad");

        std::fs::write(folder.path().join("static/a.xq"), "new").unwrap();
        let error = application.request(&[3]).await.unwrap_err();
        assert_eq!(error.to_string(), "static/a.xq changed during the deployment");
    }

    #[cfg(unix)]
    #[test]
    fn links_are_followed_only_to_visible_files_in_the_folder() {
        let folder = folder_with(&["outside.txt", "app/.env", "app/README.md", "app/static/a.txt"]);
        let links =
            [("in", "a.txt"), ("out", "../../outside.txt"), ("secret", "../.env"), ("self", "self"), ("up", "..")];
        for (link, target) in links {
            std::os::unix::fs::symlink(target, folder.path().join("app/static").join(link)).unwrap();
        }
        let application = Application::read(folder.path().join("app/static/..")).unwrap();
        assert_eq!(application.name, "app");
        let files: Vec<&str> = application.files.iter().map(|file| file.path.as_str()).collect();
        assert_eq!(files, ["static/a.txt", "static/in"]);
        let skipped: Vec<&str> = application.skipped.iter().map(|skipped| skipped.path.as_str()).collect();
        assert_eq!(skipped, [".env", "README.md", "static/out", "static/secret", "static/self", "static/up"]);
    }

    #[test]
    fn excluded_files_are_neither_sent_nor_counted() {
        let folder = folder_with(&["old/film.mp4", "older.txt"]);
        let manifest = r#"{"dialect": "basex", "exclude": ["./old/", "application.json"]}"#;
        std::fs::write(folder.path().join(Application::MANIFEST), manifest).unwrap();
        std::fs::File::create(folder.path().join("old/film.mp4")).unwrap().set_len(STATIC_FILE_BYTES_MAX + 1).unwrap();
        let application = Application::read(folder.path()).unwrap();
        let files: Vec<&str> = application.files.iter().map(|file| file.path.as_str()).collect();
        assert_eq!(files, ["application.json", "older.txt"]);
    }

    #[test]
    fn oversized_files_are_rejected_by_name() {
        for (path, bytes_max, named) in [
            ("static/film.mp4", STATIC_FILE_BYTES_MAX, "static/film.mp4 exceeds the limit of 32 MiB"),
            ("data/c/a.xml", APPLICATION_DATA_BYTES_MAX, "data/ exceeds the limit of 16 MiB"),
            ("a.xq", APPLICATION_CODE_BYTES_MAX, "the code exceeds the limit of 16 MiB"),
        ] {
            let folder = folder_with(&[path]);
            std::fs::File::create(folder.path().join(path)).unwrap().set_len(bytes_max + 1).unwrap();
            assert_eq!(Application::read(folder.path()).unwrap_err().to_string(), named);
        }
    }
}
