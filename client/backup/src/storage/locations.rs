//! Where archives are kept. A path is a file or a directory, or `s3://bucket/key` for an object or a prefix.

use super::new_file::NewFile;
use super::pipes::{is_dash, open_seekable, standard_output};
use crate::encryption::Identities;
use crate::job::{Activity, Cause, JobError, Observer};
use crate::limits::RECORD_BYTES_MAX;
use crate::repository::{Name, Record};
use crate::volume::is_shared_with_nodes;
use crate::{Archive, BackupError, Input};
use phoenixmldb_bucket::{Address, Bucket, Object, Publication, Settings, Upload};
use std::collections::BTreeMap;
use std::io::{self, ErrorKind, Read, Seek, SeekFrom, Write};
use std::path::{Path, PathBuf};
use std::sync::atomic::AtomicBool;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

/// Access to archives by path: a file, `s3://bucket/key`, or `-` for a standard stream. Its methods block.
pub struct Storage {
    settings: Settings,
    buckets: Mutex<BTreeMap<String, Bucket>>,
    pub(crate) identities: Identities,
    pub(crate) scratch_folder: PathBuf,
    guard: ReadGuard,
    activity: Activity,
}

/// Called before each read of an archive. An error ends the reading.
pub type ReadGuard = fn() -> io::Result<()>;

struct Guarded(Input, ReadGuard, Activity);

impl Read for Guarded {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.1().and_then(|()| self.0.read(buffer)).inspect(|_| self.2.advance())
    }
}

impl Seek for Guarded {
    fn seek(&mut self, target: SeekFrom) -> io::Result<u64> {
        self.0.seek(target)
    }
}

fn io_error(error: io::Error) -> JobError {
    JobError::io(&error)
}

/// `None` for a local path. Error: the path is a URL, but no valid address in S3.
pub(crate) fn address(path: &Path) -> Result<Option<Address>, JobError> {
    let text = path.to_string_lossy();
    if Address::is_meant(&text) {
        return Address::parse(&text).map(Some).map_err(|error| JobError::invalid(error.why).next(error.next));
    }
    let scheme = text.split_once("://").map(|(scheme, _)| scheme);
    match scheme.filter(|scheme| !scheme.contains('/') && !Path::new(&format!("{scheme}:")).exists()) {
        Some(scheme) => Err(JobError::new(Cause::Failed, format!("{scheme}:// is not supported"))
            .next("use s3://BUCKET/PATH, and name the server in AWS_ENDPOINT_URL")),
        None => Ok(None),
    }
}

/// A path for messages, without the credentials that somebody may have put into a URL.
pub fn shown(path: &Path) -> String {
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

fn exists_already(path: &Path) -> JobError {
    let why = format!("{} exists", path.display());
    JobError::new(Cause::Failed, why).next("choose another name, or add --overwrite to replace it")
}

impl Storage {
    /// Takes the settings of buckets from the environment. Setting `interrupted` aborts a request to a bucket.
    pub fn new(identities: Identities, timeout: Duration, interrupted: &'static AtomicBool) -> Self {
        let environment = std::env::vars_os();
        let environment =
            environment.filter_map(|(name, value)| Some((name.into_string().ok()?, value.into_string().ok()?)));
        let settings = Settings::new(environment, timeout, interrupted);
        Self {
            settings,
            buckets: Mutex::default(),
            identities,
            scratch_folder: std::env::temp_dir(),
            guard: || Ok(()),
            activity: Activity::default(),
        }
    }

    /// For a node, which has a directory of its own, and must not let an archive exhaust its memory.
    #[must_use]
    pub fn confined(self, scratch_folder: &Path, guard: ReadGuard) -> Self {
        Self { scratch_folder: scratch_folder.to_owned(), guard, ..self }
    }

    /// The activity of the job that uses this storage. Reading and writing archives advances it.
    pub const fn activity(&self) -> &Activity {
        &self.activity
    }

    pub(crate) fn can_decrypt(&self) -> bool {
        !self.identities.is_empty()
    }

    /// The bucket and the address of a path. `None` for a local one.
    fn remote(&self, path: &Path) -> Result<Option<(Bucket, Address)>, JobError> {
        let Some(address) = address(path)? else { return Ok(None) };
        let mut buckets = self.buckets.lock().unwrap_or_else(PoisonError::into_inner);
        if !buckets.contains_key(&address.bucket) {
            buckets.insert(address.bucket.clone(), Bucket::new(&address.bucket, &self.settings)?);
        }
        Ok(Some((buckets[&address.bucket].clone(), address)))
    }

    /// Whether there is a regular file or an object.
    pub(crate) fn is_file(&self, path: &Path) -> Result<bool, JobError> {
        match self.remote(path)? {
            Some((bucket, address)) => Ok(!address.is_prefix && bucket.exists(&address.key)?),
            None => Ok(path.is_file()),
        }
    }

    /// The files of a directory, or the objects below a prefix. `None`: the path is neither.
    pub(crate) fn list(&self, path: &Path) -> Result<Option<Vec<Object>>, JobError> {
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
    pub(crate) fn input(&self, path: &Path) -> Result<Input, JobError> {
        let Some((bucket, address)) = self.remote(path)? else { return open_seekable(path).map(Input::new) };
        let reader = if address.is_prefix { None } else { bucket.open(&address.key)? };
        reader.map(Input::new).ok_or_else(|| {
            let next = format!("phoenixmldb-cluster backup ls s3://{}/", address.bucket);
            JobError::new(Cause::Failed, format!("{} does not exist", path.display())).next(next)
        })
    }

    pub(crate) fn guarded(&self, input: Input) -> Input {
        Input::new(Guarded(input, self.guard, self.activity.clone()))
    }

    /// Decrypts the input if necessary, and reads its manifest.
    pub(crate) fn archive(&self, input: Input) -> Result<Archive<Input>, BackupError> {
        Archive::open(self.identities.unwrap(self.guarded(input))?)
    }

    /// Opens one archive without its base, and reads only its manifest. Error: it is a volume, whatever its name says.
    pub fn open(&self, path: &Path) -> Result<Archive<Input>, JobError> {
        let archive = self.archive(self.input(path)?)?;
        if archive.manifest().range.is_some() {
            let why = format!("{} is one volume of a backup, and has only a part of its documents", path.display());
            return Err(JobError::new(Cause::Failed, why)
                .next("name the archive that is beside its directory; if this file is in a repository, move it out"));
        }
        if archive.manifest().volumes.is_empty() {
            return Ok(archive);
        }
        // The volumes are beside the target of a link, and nodes have other working directories.
        Ok(archive.located_at(&path.canonicalize().unwrap_or_else(|_| path.to_owned())))
    }

    /// The record of each of these archives of a repository; `None` where it is missing or damaged.
    pub(crate) fn records(&self, folder: &Path, names: &[Name]) -> Result<Vec<Option<Record>>, JobError> {
        let files: Vec<String> = names.iter().map(Name::record_file).collect();
        self.read_each(folder, &files, Record::parse)
    }

    /// What `parse` makes of each of these small files. A missing one is empty.
    pub(crate) fn read_each<T>(
        &self,
        folder: &Path,
        files: &[String],
        parse: impl Fn(&[u8]) -> T,
    ) -> Result<Vec<T>, JobError> {
        if let Some((bucket, address)) = self.remote(folder)? {
            return Ok(bucket.read_each(&address.key, files, RECORD_BYTES_MAX, parse)?);
        }
        let read = |file: &String| {
            let mut text = Vec::new();
            let opened = fs_err::File::open(folder.join(file));
            match opened.and_then(|file| file.take(RECORD_BYTES_MAX).read_to_end(&mut text)) {
                Err(error) if error.kind() != ErrorKind::NotFound => Err(io_error(error)),
                Ok(_) | Err(_) => Ok(parse(&text)),
            }
        };
        files.iter().map(read).collect()
    }

    pub(crate) fn remove(&self, folder: &Path, files: &[String]) -> Result<(), JobError> {
        if let Some((bucket, address)) = self.remote(folder)? {
            return Ok(bucket.delete(&address.key, files)?);
        }
        files.iter().try_for_each(|file| match fs_err::remove_file(folder.join(file)) {
            Err(error) if error.kind() != ErrorKind::NotFound => Err(io_error(error)),
            Ok(()) | Err(_) => Ok(()),
        })
    }

    /// Writes a small file that does not exist yet.
    pub(crate) fn write(&self, observer: &dyn Observer, path: &Path, content: &[u8]) -> Result<(), JobError> {
        let mut file = self.create(path, false)?;
        file.write_all(content).map_err(io_error)?;
        file.publish(observer, self)
    }

    /// Begins a file or an object, which appears with [`Destination::publish`].
    pub(crate) fn create(&self, path: &Path, may_replace: bool) -> Result<Destination, JobError> {
        Ok(Destination { output: self.output(path, may_replace)?, activity: self.activity.clone() })
    }

    fn output(&self, path: &Path, may_replace: bool) -> Result<Output, JobError> {
        if is_dash(path) {
            return standard_output().map(Output::Standard);
        }
        let Some((bucket, address)) = self.remote(path)? else {
            let file = NewFile::create(path, may_replace)?;
            if is_shared_with_nodes(path) {
                file.share_with_group();
            }
            return Ok(Output::File { file, may_replace });
        };
        if address.is_prefix {
            let next = "add the name of an object, or use --repository in place of --to";
            return Err(JobError::new(Cause::Failed, format!("{} is a prefix", path.display())).next(next));
        }
        // Also finds wrong credentials before the first document is read.
        if bucket.exists(&address.key)? && !may_replace {
            return Err(exists_already(path));
        }
        let upload = Box::new(bucket.upload(&address.key)?);
        Ok(Output::Object { upload, path: path.to_owned(), may_replace })
    }
}

/// Dropped before [`Destination::publish`], it leaves nothing behind.
pub(crate) struct Destination {
    output: Output,
    activity: Activity,
}

enum Output {
    File { file: NewFile, may_replace: bool },
    Object { upload: Box<Upload>, path: PathBuf, may_replace: bool },
    Standard(fs_err::File),
}

impl Destination {
    /// Where temporary files go. The system's directory may be in memory, so that of the backup is preferred.
    pub(crate) fn scratch_folder(&self) -> PathBuf {
        match &self.output {
            Output::File { file, .. } => file.folder().to_owned(),
            Output::Object { .. } | Output::Standard(_) => std::env::temp_dir(),
        }
    }

    /// Whether it is certain that no other command writes to this path.
    pub(crate) const fn is_locked(&self) -> bool {
        matches!(&self.output, Output::File { file, .. } if file.is_locked())
    }

    pub(crate) fn publish(self, observer: &dyn Observer, storage: &Storage) -> Result<(), JobError> {
        match self.output {
            Output::File { file, may_replace } => file.publish(may_replace),
            Output::Object { path, may_replace: false, .. } if storage.is_file(&path)? => Err(exists_already(&path)),
            Output::Object { upload, path, may_replace } => match upload.publish(may_replace)? {
                Publication::Verified => Ok(()),
                Publication::Unverified(denial) => {
                    observer.warn(&format!(
                        "warning: the upload was not read back: {denial}; run backup verify with read access"
                    ));
                    Ok(())
                }
                Publication::Exists => Err(exists_already(&path)),
            },
            Output::Standard(_) => Ok(()),
        }
    }
}

impl Write for Destination {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let written = match &mut self.output {
            Output::File { file, .. } => file.append(bytes),
            Output::Object { upload, .. } => upload.write(bytes),
            Output::Standard(file) => file.write(bytes),
        };
        written.inspect(|_| self.activity.advance())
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
