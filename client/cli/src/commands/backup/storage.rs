//! Where archives are kept. A path is a file or a directory, or `s3://bucket/key` for an object or a prefix.

use super::interruption::INTERRUPTED;
use super::keys::IdentityFlags;
use super::new_file::NewFile;
use super::pipes::{is_dash, open_seekable, standard_output};
use super::refused;
use crate::error::CliError;
use crate::exit::Exit;
use crate::global::Global;
use crate::output::report;
use phoenixmldb_backup::encryption::Identities;
use phoenixmldb_backup::limits::RECORD_BYTES_MAX;
use phoenixmldb_backup::repository::{Name, Record};
use phoenixmldb_backup::{Archive, BackupError, Input};
use phoenixmldb_bucket::{Address, Bucket, Object, Publication, Settings, Upload};
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::io::{self, ErrorKind, Read, Write};
use std::path::{Path, PathBuf};

pub(crate) struct Storage {
    settings: Settings,
    buckets: RefCell<BTreeMap<String, Bucket>>,
    identities: Identities,
}

fn io_error(error: io::Error) -> CliError {
    CliError::io(&error)
}

/// `None` for a local path. Error: the path is a URL, but no valid address in S3.
pub(super) fn address(path: &Path) -> Result<Option<Address>, CliError> {
    let text = path.to_string_lossy();
    if Address::is_meant(&text) {
        return Address::parse(&text).map(Some).map_err(|error| CliError::usage(error.why).next(error.next));
    }
    let scheme = text.split_once("://").map(|(scheme, _)| scheme);
    match scheme.filter(|scheme| !scheme.contains('/') && !Path::new(&format!("{scheme}:")).exists()) {
        Some(scheme) => Err(CliError::new(Exit::Failed, format!("{scheme}:// is not supported"))
            .next("use s3://BUCKET/PATH, and name the server in AWS_ENDPOINT_URL")),
        None => Ok(None),
    }
}

/// A path for messages, without the credentials that somebody may have put into a URL.
pub(crate) fn shown(path: &Path) -> String {
    let text = path.display().to_string();
    let Some((scheme, rest)) = text.split_once("://") else { return text };
    // The query of a presigned URL is a credential too.
    let rest = if Address::is_meant(&text) { rest } else { rest.split('?').next().unwrap_or(rest) };
    let has_login = rest.split('/').next().is_some_and(|server| server.contains([':', '@']));
    match rest.rsplit_once('@').filter(|_| has_login) {
        Some((_, place)) => format!("{scheme}://{place}"),
        None => format!("{scheme}://{rest}"),
    }
}

fn exists_already(path: &Path) -> CliError {
    let why = format!("{} exists", path.display());
    CliError::new(Exit::Failed, why).next("choose another name, or add --overwrite to replace it")
}

impl Storage {
    pub(crate) fn new(global: &Global, identities: &IdentityFlags) -> Result<Self, CliError> {
        let environment = std::env::vars_os();
        let environment =
            environment.filter_map(|(name, value)| Some((name.into_string().ok()?, value.into_string().ok()?)));
        let settings = Settings::new(environment, global.timeout, &INTERRUPTED);
        Ok(Self { settings, buckets: RefCell::default(), identities: identities.read()? })
    }

    pub(super) fn can_decrypt(&self) -> bool {
        !self.identities.is_empty()
    }

    /// The bucket and the address of a path. `None` for a local one.
    fn remote(&self, path: &Path) -> Result<Option<(Bucket, Address)>, CliError> {
        let Some(address) = address(path)? else { return Ok(None) };
        let mut buckets = self.buckets.borrow_mut();
        if !buckets.contains_key(&address.bucket) {
            buckets.insert(address.bucket.clone(), Bucket::new(&address.bucket, &self.settings)?);
        }
        Ok(Some((buckets[&address.bucket].clone(), address)))
    }

    /// Whether there is a regular file or an object.
    pub(super) fn is_file(&self, path: &Path) -> Result<bool, CliError> {
        match self.remote(path)? {
            Some((bucket, address)) => Ok(!address.is_prefix && bucket.exists(&address.key)?),
            None => Ok(path.is_file()),
        }
    }

    /// The files of a directory, or the objects below a prefix. `None`: the path is neither.
    pub(super) fn list(&self, path: &Path) -> Result<Option<Vec<Object>>, CliError> {
        if let Some((bucket, address)) = self.remote(path)? {
            let objects = match self.is_file(path) {
                Ok(true) => return Ok(None),
                Ok(false) => bucket.list(&address.key)?,
                // A policy for `prefix/*` does not cover the key `prefix`.
                Err(denied) if denied.why.contains("AccessDenied") => {
                    bucket.list(&address.key).ok().filter(|objects| !objects.is_empty()).ok_or(denied)?
                }
                Err(error) => return Err(error),
            };
            return Ok(Some(objects).filter(|objects| address.is_prefix || !objects.is_empty()));
        }
        if is_dash(path) || !path.is_dir() {
            return Ok(None);
        }
        let mut files = Vec::new();
        for entry in fs_err::read_dir(path).map_err(io_error)? {
            let entry = entry.map_err(io_error)?;
            // Another command may have removed the file meanwhile.
            if let Some(found) = entry.path().metadata().ok().filter(std::fs::Metadata::is_file) {
                files.push(Object { name: entry.file_name().to_string_lossy().into_owned(), bytes: found.len() });
            }
        }
        Ok(Some(files))
    }

    /// The bytes as they are stored.
    pub(super) fn input(&self, path: &Path) -> Result<Input, CliError> {
        let Some((bucket, address)) = self.remote(path)? else { return open_seekable(path).map(Input::new) };
        let reader = if address.is_prefix { None } else { bucket.open(&address.key)? };
        reader.map(Input::new).ok_or_else(|| {
            let next = format!("phoenixmldb-cluster backup ls s3://{}/", address.bucket);
            CliError::new(Exit::Failed, format!("{} does not exist", path.display())).next(next)
        })
    }

    /// Decrypts the input if necessary, and reads its manifest.
    pub(super) fn archive(&self, input: Input) -> Result<Archive<Input>, BackupError> {
        Archive::open(self.identities.unwrap(input)?)
    }

    pub(super) fn open(&self, path: &Path) -> Result<Archive<Input>, CliError> {
        self.archive(self.input(path)?).map_err(refused)
    }

    /// The record of each of these archives of a repository; `None` where it is missing or damaged.
    pub(super) fn records(&self, folder: &Path, names: &[Name]) -> Result<Vec<Option<Record>>, CliError> {
        let files: Vec<String> = names.iter().map(Name::record_file).collect();
        if let Some((bucket, address)) = self.remote(folder)? {
            return Ok(bucket.read_each(&address.key, &files, RECORD_BYTES_MAX, Record::parse)?);
        }
        let read = |file: &String| {
            let mut text = Vec::new();
            let opened = fs_err::File::open(folder.join(file));
            match opened.and_then(|file| file.take(RECORD_BYTES_MAX).read_to_end(&mut text)) {
                Err(error) if error.kind() != ErrorKind::NotFound => Err(io_error(error)),
                Ok(_) | Err(_) => Ok(Record::parse(&text)),
            }
        };
        files.iter().map(read).collect()
    }

    pub(super) fn remove(&self, folder: &Path, files: &[String]) -> Result<(), CliError> {
        if let Some((bucket, address)) = self.remote(folder)? {
            return Ok(bucket.delete(&address.key, files)?);
        }
        files.iter().try_for_each(|file| match fs_err::remove_file(folder.join(file)) {
            Err(error) if error.kind() != ErrorKind::NotFound => Err(io_error(error)),
            Ok(()) | Err(_) => Ok(()),
        })
    }

    /// Begins a file or an object, which appears with [`Destination::publish`].
    pub(super) fn create(&self, path: &Path, may_replace: bool) -> Result<Destination, CliError> {
        if is_dash(path) {
            return standard_output().map(Destination::StandardOutput);
        }
        let Some((bucket, address)) = self.remote(path)? else {
            return NewFile::create(path, may_replace).map(|file| Destination::File { file, may_replace });
        };
        if address.is_prefix {
            let next = "add the name of an object, or use --repository in place of --to";
            return Err(CliError::new(Exit::Failed, format!("{} is a prefix", path.display())).next(next));
        }
        // Also finds wrong credentials before the first document is read.
        if bucket.exists(&address.key)? && !may_replace {
            return Err(exists_already(path));
        }
        let upload = Box::new(bucket.upload(&address.key)?);
        Ok(Destination::Object { upload, path: path.to_owned(), may_replace })
    }
}

/// Dropped before [`Destination::publish`], it leaves nothing behind.
pub(super) enum Destination {
    File { file: NewFile, may_replace: bool },
    Object { upload: Box<Upload>, path: PathBuf, may_replace: bool },
    StandardOutput(fs_err::File),
}

impl Destination {
    /// Where temporary files go. The system's directory may be in memory, so that of the backup is preferred.
    pub(super) fn scratch_folder(&self) -> PathBuf {
        match self {
            Self::File { file, .. } => file.folder().to_owned(),
            Self::Object { .. } | Self::StandardOutput(_) => std::env::temp_dir(),
        }
    }

    pub(super) fn publish(self, storage: &Storage) -> Result<(), CliError> {
        match self {
            Self::File { file, may_replace } => file.publish(may_replace),
            Self::Object { path, may_replace: false, .. } if storage.is_file(&path)? => Err(exists_already(&path)),
            Self::Object { upload, path, may_replace } => match upload.publish(may_replace)? {
                Publication::Verified => Ok(()),
                Publication::Unverified(denial) => {
                    report(&format!(
                        "warning: the upload was not read back: {denial}; run backup verify with read access"
                    ));
                    Ok(())
                }
                Publication::Exists => Err(exists_already(&path)),
            },
            Self::StandardOutput(_) => Ok(()),
        }
    }
}

impl Write for Destination {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        match self {
            Self::File { file, .. } => file.file().write(bytes),
            Self::Object { upload, .. } => upload.write(bytes),
            Self::StandardOutput(file) => file.write(bytes),
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn credentials_in_a_url_are_never_shown() {
        for (given, expected) in [
            ("s3://id:se/cr@et@bucket/x.tar", "s3://bucket/x.tar"),
            ("https://id@host/x?X-Amz-Signature=1", "https://host/x"),
            ("s3://bucket/me@example.tar", "s3://bucket/me@example.tar"),
            ("a@b.tar", "a@b.tar"),
        ] {
            assert_eq!(shown(Path::new(given)), expected);
        }
    }
}
