//! Writes results below the output directory. Stylesheets and documents choose the paths, so none is trusted, and no
//! symbolic link is followed.

use super::runner::{encoded, folder_of};
use crate::error::CliError;
use crate::exit::Exit;
use crate::output::Out;
use phoenixmldb_client::transform::{OUTPUT_ROOT, ResultDocument};
use phoenixmldb_import::{PARTIAL, create_private_folder, make_private, replace_unsynced, sync_tree};
use phoenixmldb_status::format::plural;
use phoenixmldb_types::escapes::unescaped;
use serde_json::json;
use std::collections::HashMap;
use std::hash::{BuildHasher, RandomState};
use std::io::{Error, ErrorKind};
use std::path::Path;

pub(super) struct OutputDirectory<'a> {
    root: &'a Path,
    extension: Option<&'a str>,
    /// The content of each written file by its path, both as hashes, so that millions of files take little memory.
    written: HashMap<u64, u64>,
    hasher: RandomState,
    documents: usize,
    bytes: u64,
}

/// Whether a path names a file below the directory that it is joined to.
fn stays_inside(path: &str) -> bool {
    path.split('/').all(|part| {
        // Windows has drives and streams, and ignores final dots and spaces.
        let is_special = cfg!(windows) && (part.contains(':') || part.ends_with(['.', ' ']));
        !(is_special || matches!(part, "" | "." | "..") || part.contains(|it: char| it == '\\' || it.is_control()))
    })
}

impl<'a> OutputDirectory<'a> {
    /// The directory is created with its first file.
    pub(super) fn new(root: &'a Path, extension: Option<&'a str>) -> Self {
        Self { root, extension, written: HashMap::new(), hasher: RandomState::new(), documents: 0, bytes: 0 }
    }

    fn principal_path(&self, source: &str, method: &str) -> String {
        let extension = self.extension.unwrap_or(match method {
            "html" | "xhtml" | "xml" | "json" | "csv" => method,
            _ => "txt",
        });
        let stem = source.rfind('.').filter(|dot| *dot > folder_of(source).len()).map_or(source, |dot| &source[..dot]);
        format!("{stem}.{extension}")
    }

    fn path_of(&self, source: &str, result: &ResultDocument) -> Result<String, CliError> {
        let path = match &result.uri {
            None => Some(self.principal_path(source, &result.method)),
            Some(uri) => uri.strip_prefix(OUTPUT_ROOT).map(|it| unescaped(it, '%').unwrap_or_else(|| it.to_owned())),
        };
        path.filter(|path| stays_inside(path)).ok_or_else(|| {
            let name = result.uri.as_deref().unwrap_or(source);
            CliError::new(Exit::Refused, format!("the result {name:?} is not a file in the output directory"))
                .next("give xsl:result-document a relative href that stays within the directory")
        })
    }

    fn write_file(&self, path: &str, bytes: &[u8]) -> std::io::Result<()> {
        let mut parent = self.root.to_owned();
        for part in folder_of(path).split_terminator('/') {
            parent.push(part);
            if let Err(error) = create_private_folder(&parent)
                && !fs_err::symlink_metadata(&parent).map_err(|_| error)?.is_dir()
            {
                let why = format!("{} is a file or a symbolic link, not a directory", parent.display());
                return Err(Error::new(ErrorKind::NotADirectory, why));
            }
        }
        replace_unsynced(&self.root.join(path), &parent.join(format!("{PARTIAL}-{}", std::process::id())), bytes)
    }

    /// Writes the results of the document whose relative name is `source`. An error with [`Exit::Refused`] concerns only
    /// that document.
    pub(super) fn write(&mut self, source: &str, mut results: Vec<ResultDocument>) -> Result<(), CliError> {
        if results.len() > 1 {
            results.retain(|result| result.uri.is_some() || !result.text.trim_ascii().is_empty());
        }
        let mut claimed = HashMap::new();
        let mut files = Vec::new();
        for result in results {
            let path = self.path_of(source, &result)?;
            let (key, content) = (self.hasher.hash_one(&path), self.hasher.hash_one(&result.text));
            match claimed.insert(key, content).or(self.written.get(&key).copied()) {
                None => files.push((path, key, result)),
                // Stylesheets commonly write the same CSS file for every document.
                Some(earlier) if earlier == content => {}
                Some(_) => {
                    let error = CliError::new(Exit::Refused, format!("another result also has the path {path:?}"));
                    return Err(error.next("give each result its own name, or use separate output directories"));
                }
            }
        }
        make_private(self.root).map_err(|error| CliError::io(&error))?;
        for (path, key, result) in files {
            let bytes = encoded(result);
            self.write_file(&path, &bytes).map_err(|error| match error.kind() {
                ErrorKind::NotADirectory | ErrorKind::IsADirectory | ErrorKind::InvalidFilename => {
                    CliError::new(Exit::Refused, error.to_string()).next("rename the result, or use an empty directory")
                }
                _ => CliError::io(&error),
            })?;
            self.written.insert(key, claimed[&key]);
            self.bytes += bytes.len() as u64;
        }
        self.documents += 1;
        Ok(())
    }

    /// Makes the files durable, and reports them.
    pub(super) fn finish(&self, out: &Out, failed: usize) -> Result<(), CliError> {
        if !self.written.is_empty() {
            sync_tree(self.root).map_err(|error| CliError::io(&error))?;
        }
        let (documents, files) = (self.documents, self.written.len());
        if out.json() {
            let summary = json!({ "documents": documents, "failed": failed, "files": files, "bytes": self.bytes });
            return out.value("Transform", &summary);
        }
        let failures = if failed == 0 { String::new() } else { format!(", {failed} failed") };
        let (documents, files) = (plural(documents, "document"), plural(files, "file"));
        out.line(&format!("{documents} transformed{failures}; {files} written to {}", self.root.display()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn secondary(uri: &str, text: &str) -> Vec<ResultDocument> {
        vec![ResultDocument { uri: Some(uri.to_owned()), text: text.to_owned(), ..ResultDocument::default() }]
    }

    #[test]
    fn no_result_is_written_outside_the_output_directory() {
        let home = tempfile::tempdir().unwrap();
        let root = home.path().join("out");
        let outside = home.path().join("x").display().to_string();
        let mut directory = OutputDirectory::new(&root, None);
        let relative = ["../x", "%2E%2E/x", "a%2F..%2F..%2Fx", "..%5Cx", "a/", "a%00", &outside];
        for uri in relative.map(|path| format!("{OUTPUT_ROOT}{path}")).into_iter().chain([format!("file://{outside}")])
        {
            assert_eq!(directory.write("a.xml", secondary(&uri, "")).unwrap_err().exit, Exit::Refused, "{uri}");
        }
        assert!(directory.write("../a.xml", vec![ResultDocument::default()]).is_err());
        std::fs::create_dir(&root).unwrap();
        #[cfg(unix)]
        {
            std::os::unix::fs::symlink(home.path(), root.join("folder")).unwrap();
            std::os::unix::fs::symlink(&outside, root.join("file")).unwrap();
            assert!(directory.write("a.xml", secondary("file:///output/folder/x", "")).is_err());
            directory.write("a.xml", secondary("file:///output/file", "")).unwrap();
        }
        assert_eq!(std::fs::read_dir(home.path()).unwrap().count(), 1);
    }

    #[cfg(unix)]
    #[test]
    fn only_the_owner_can_read_the_results() {
        use std::os::unix::fs::MetadataExt;
        let home = tempfile::tempdir().unwrap();
        let root = home.path().join("out");
        OutputDirectory::new(&root, None).write("a.xml", secondary("file:///output/a/b", "")).unwrap();
        let modes = ["", "a", "a/b"].map(|path| root.join(path).metadata().unwrap().mode() & 0o777);
        assert_eq!(modes, [0o700, 0o700, 0o600]);
    }

    #[test]
    fn results_share_a_path_only_if_they_are_equal() {
        let root = tempfile::tempdir().unwrap();
        let mut directory = OutputDirectory::new(root.path(), None);
        let written = ["1", "1", "2"].map(|text| directory.write("a", secondary("file:///output/a%20b", text)).is_ok());
        assert_eq!(written, [true, true, false]);
        assert_eq!(std::fs::read_to_string(root.path().join("a b")).unwrap(), "1");
    }

    #[test]
    fn a_principal_result_replaces_only_the_extension_of_its_source() {
        let directory = OutputDirectory::new(Path::new("out"), None);
        let paths = ["a.b.xml", "v1.0/a", "d/.a"].map(|source| directory.principal_path(source, "text"));
        assert_eq!(paths, ["a.b.txt", "v1.0/a.txt", "d/.a.txt"]);
    }
}
