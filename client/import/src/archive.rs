//! Zip and tar archives: the files in them, and their content one at a time. Nothing is unpacked to disk, and no file is
//! in memory as a whole.
//!
//! Archives come from anywhere. Their paths must not lead out of the folder that an archive stands for, and what they
//! hold must not grow without bound: see `limits`.

use crate::compression::damaged;
use crate::content::tar_label;
use crate::limits::{
    ARCHIVE_BYTES_FREE, ARCHIVE_ENTRIES_MAX, ARCHIVE_GROWTH_MAX, ARCHIVE_PATHS_BYTES_MAX, TAR_HEADERS_BYTES_MAX,
};
use std::cell::Cell;
use std::collections::HashMap;
use std::fs::File;
use std::io::{BufReader, Error, ErrorKind, Read, Result, Seek, SeekFrom, Write};
use zip::ZipArchive;

/// A file in an archive.
#[derive(Debug)]
pub(crate) struct Entry {
    /// The path as the archive has it, for messages.
    pub path: String,
    /// The parts of the path. Error: why the file is not read.
    pub parts: std::result::Result<Vec<String>, &'static str>,
    pub is_link: bool,
    pub bytes: u64,
    pub number: usize,
}

pub(crate) enum Archive {
    Zip(Box<ZipArchive<File>>),
    /// Where each file begins, and its length.
    Tar(File, Vec<(u64, u64)>),
}

/// The parts of a path without `.` and a leading slash, as tar reads it. `None`: it leads out of the archive.
fn parts(path: &str) -> Option<Vec<String>> {
    // Some programs on Windows write its own separators.
    let path = path.replace('\\', "/");
    let has_drive = path.as_bytes().get(1..3) == Some(b":/");
    let parts: Vec<&str> = path.split('/').filter(|part| !matches!(*part, "" | ".")).collect();
    let leads_out = has_drive || parts.contains(&"..");
    (!leads_out).then(|| parts.into_iter().map(str::to_owned).collect())
}

const LEADS_OUT: &str = "its path points outside the archive";

/// The growth that is allowed for an archive of that size.
fn allowed(packed_bytes: u64) -> u64 {
    packed_bytes.saturating_mul(ARCHIVE_GROWTH_MAX).max(ARCHIVE_BYTES_FREE)
}

fn too_large(packed_bytes: u64) -> Error {
    let growth = format!("more than {ARCHIVE_GROWTH_MAX} times its {packed_bytes} bytes");
    Error::other(format!(
        "the archive expands to {growth} and may be a decompression bomb; extract it before importing"
    ))
}

fn too_many() -> Error {
    Error::other(format!("the archive contains more than {ARCHIVE_ENTRIES_MAX} files; split it"))
}

/// Adds the memory that a path takes in a listing, where it is kept three times and in parts. Error: the sum is too large.
fn count_path(all_bytes: &mut usize, path: &str) -> Result<()> {
    *all_bytes += 3 * path.len() + 2 * size_of::<String>() * path.matches(['/', '\\']).count();
    if *all_bytes > ARCHIVE_PATHS_BYTES_MAX {
        let limit = ARCHIVE_PATHS_BYTES_MAX >> 20;
        return Err(Error::other(format!("the paths in the archive need more than {limit} MiB of memory; split it")));
    }
    Ok(())
}

/// A tar archive that is being listed. Contents are skipped by seeking, so only headers are read.
struct Headers<'a> {
    file: &'a File,
    /// What was read for the current entry.
    read_bytes: &'a Cell<u64>,
}

impl Read for Headers<'_> {
    fn read(&mut self, into: &mut [u8]) -> Result<usize> {
        let read = self.file.read(into)?;
        self.read_bytes.set(self.read_bytes.get() + read as u64);
        if self.read_bytes.get() > TAR_HEADERS_BYTES_MAX {
            let limit = TAR_HEADERS_BYTES_MAX >> 20;
            return Err(Error::other(format!("the headers of a file exceed {limit} MiB; create the archive again")));
        }
        // The library rejects a header without a size.
        if let Some(mut label) = tar_label(&into[..read]).filter(|label| label.entry_size().is_err()) {
            label.set_size(0);
            label.set_cksum();
            into[..TAR_BLOCK_BYTES].copy_from_slice(label.as_bytes());
        }
        Ok(read)
    }
}

impl Seek for Headers<'_> {
    fn seek(&mut self, to: SeekFrom) -> Result<u64> {
        self.file.seek(to)
    }
}

/// A tar archive ends with two blocks of this length that are filled with zeros.
const TAR_BLOCK_BYTES: usize = 512;

fn truncated() -> Error {
    Error::other(
        "the tar archive is truncated or damaged: it has no end-of-archive marker, so none of its files were imported; \
         copy or create it again",
    )
}

fn concatenated() -> Error {
    Error::other("it consists of several archives, so none of its files were imported; name them separately")
}

/// The content of a file in a zip archive.
struct Checked<R>(R);

impl<R: Read> Read for Checked<R> {
    fn read(&mut self, into: &mut [u8]) -> Result<usize> {
        self.0.read(into).map_err(damaged)
    }
}

fn is_at_end(mut file: &File) -> bool {
    matches!((file.stream_position(), file.metadata()), (Ok(at), Ok(found)) if at >= found.len())
}

/// Checks that a tar archive is complete, once its entries have been listed. The library stops both behind the first block
/// of zeros and at the end of the file, even within an entry. Only the second block tells them apart.
fn check_tar_end(file: &File) -> Result<()> {
    let mut block = Vec::new();
    file.take(TAR_BLOCK_BYTES as u64).read_to_end(&mut block)?;
    if block != [0_u8; TAR_BLOCK_BYTES] {
        return Err(truncated());
    }
    while block.len() == TAR_BLOCK_BYTES && block.iter().all(|byte| *byte == 0) {
        block.clear();
        file.take(TAR_BLOCK_BYTES as u64).read_to_end(&mut block)?;
    }
    if infer::archive::is_tar(&block) { Err(concatenated()) } else { Ok(()) }
}

/// Length of a file's record in the directory of a zip archive, without the texts behind it, and where it has their lengths:
/// those of the path, of other fields, and of a comment.
const ZIP_RECORD_BYTES: usize = 46;
const ZIP_RECORD_TEXTS: [usize; 3] = [28, 30, 32];

/// How often each path is in the directory of a zip archive, which begins there. The library keeps the last file of each path,
/// and does not tell that there were others.
fn paths_in_directory(mut file: &File, begins_at: u64) -> Result<HashMap<Vec<u8>, usize>> {
    file.seek(SeekFrom::Start(begins_at))?;
    let (mut from, mut record, mut paths) = (BufReader::new(file), [0; ZIP_RECORD_BYTES], HashMap::new());
    loop {
        match from.read_exact(&mut record) {
            Ok(()) if record.starts_with(b"PK\x01\x02") => {}
            Err(error) if error.kind() != ErrorKind::UnexpectedEof => return Err(error),
            // What follows the directory.
            Ok(()) | Err(_) => return Ok(paths),
        }
        let [path, fields, comment] = ZIP_RECORD_TEXTS.map(|at| u16::from_le_bytes([record[at], record[at + 1]]));
        let mut name = vec![0; path.into()];
        from.read_exact(&mut name)?;
        from.seek_relative(i64::from(fields) + i64::from(comment))?;
        *paths.entry(name).or_default() += 1;
    }
}

impl Archive {
    /// Lists the files of a zip archive. Of several files with one path, only the last can be read.
    pub(crate) fn zip(file: File) -> Result<(Self, Vec<Entry>)> {
        let packed_bytes = file.metadata()?.len();
        let directory = file.try_clone()?;
        let damaged =
            |error| Error::other(format!("the zip archive is truncated or damaged ({error}); copy or create it again"));
        let mut archive = Box::new(ZipArchive::new(file).map_err(damaged)?);
        // The library reads the last archive of a file, and takes all before it for a program that extracts it.
        if archive.offset() > 0 {
            return Err(concatenated());
        }
        let paths = paths_in_directory(&directory, archive.central_directory_start())?;
        if archive.len().max(paths.values().sum()) > ARCHIVE_ENTRIES_MAX {
            return Err(too_many());
        }
        let (mut entries, mut all_bytes) = (Vec::new(), 0_u64);
        let mut path_bytes = 0;
        for number in 0..archive.len() {
            // Raw: nothing is unpacked, and no password is needed.
            let entry = archive.by_index_raw(number)?;
            if entry.is_dir() {
                continue;
            }
            let path = entry.name()?;
            let files = paths.get(entry.name_raw()).copied().unwrap_or(1);
            (0..files).try_for_each(|_| count_path(&mut path_bytes, &path))?;
            let (path, bytes, is_link) = (path.into_owned(), entry.size(), entry.is_symlink());
            let parts = match parts(&path) {
                _ if entry.encrypted() => Err("it is encrypted"),
                _ if is_link => Err("a link"),
                parts => parts.ok_or(LEADS_OUT),
            };
            all_bytes = all_bytes.saturating_add(bytes);
            entries.extend((0..files).map(|_| Entry {
                path: path.clone(),
                parts: parts.clone(),
                is_link,
                bytes,
                number,
            }));
        }
        // Files of a zip archive may share their packed bytes, so that the sum tells.
        if all_bytes > allowed(packed_bytes) {
            return Err(too_large(packed_bytes));
        }
        Ok((Self::Zip(archive), entries))
    }

    /// Lists the files of a tar archive. Error: it is damaged or truncated.
    pub(crate) fn tar(file: File) -> Result<(Self, Vec<Entry>)> {
        let (mut entries, mut places) = (Vec::new(), Vec::new());
        let mut path_bytes = 0;
        let (mut by_path, mut all_bytes) = (HashMap::<String, (u64, u64)>::new(), 0_u64);
        let read_bytes = Cell::new(0);
        let mut archive = tar::Archive::new(Headers { file: &file, read_bytes: &read_bytes });
        for entry in archive.entries_with_seek()? {
            let entry = entry.map_err(|error| if is_at_end(&file) { truncated() } else { error })?;
            read_bytes.set(0);
            let kind = entry.header().entry_type();
            // `git archive` records its commit in a global header, which is not a file. Neither are GNU tar's volume
            // labels and the directories of its incremental archives.
            if kind.is_dir() || kind.is_pax_global_extensions() || matches!(kind.as_byte(), b'V' | b'D') {
                continue;
            }
            if entries.len() == ARCHIVE_ENTRIES_MAX {
                return Err(too_many());
            }
            let path = String::from_utf8_lossy(&entry.path_bytes()).into_owned();
            count_path(&mut path_bytes, &path)?;
            // Of several names of one file, only the first has the content.
            let target = entry.link_name_bytes().filter(|_| kind.is_hard_link());
            let linked = target.and_then(|target| by_path.get(&*String::from_utf8_lossy(&target)).copied());
            let is_link = linked.is_none() && (kind.is_symlink() || kind.is_hard_link());
            let (position, bytes) = linked.unwrap_or((entry.raw_file_position(), entry.size()));
            if kind.is_file() {
                by_path.insert(path.clone(), (position, bytes));
            }
            all_bytes = all_bytes.saturating_add(bytes);
            let parts = match parts(&path) {
                _ if is_link => Err("a link"),
                _ if !(kind.is_file() || kind.is_contiguous() || linked.is_some()) => {
                    Err("it is a device or a sparse file")
                }
                parts => parts.ok_or(LEADS_OUT),
            };
            entries.push(Entry { path, parts, is_link, bytes, number: places.len() });
            places.push((position, bytes));
        }
        check_tar_end(&file)?;
        let packed_bytes = file.metadata()?.len();
        if all_bytes > allowed(packed_bytes) {
            return Err(too_large(packed_bytes));
        }
        Ok((Self::Tar(file, places), entries))
    }

    /// Reads the file with that number.
    pub(crate) fn read<T>(&mut self, number: usize, with: impl FnOnce(&mut dyn Read) -> T) -> Result<T> {
        match self {
            Self::Zip(archive) => {
                let file = archive.by_index(number)?;
                // No more than the archive has said. One byte more lets the library compare the checksum at the end.
                let bytes = file.size() + 1;
                Ok(with(&mut Checked(file.take(bytes))))
            }
            Self::Tar(file, places) => {
                let (from, bytes) = places[number];
                file.seek(SeekFrom::Start(from))?;
                Ok(with(&mut file.take(bytes)))
            }
        }
    }
}

/// Copies what cannot be read twice to a temporary file, which is gone when the program ends. `packed_bytes` tells how
/// much of the original has been read.
pub(crate) fn spool(from: &mut dyn Read, packed_bytes: &dyn Fn() -> u64) -> Result<File> {
    let (mut file, mut copied, mut buffer) = (tempfile::tempfile()?, 0_u64, vec![0; 64 * 1024]);
    loop {
        let read = from.read(&mut buffer)?;
        if read == 0 {
            file.rewind()?;
            return Ok(file);
        }
        file.write_all(&buffer[..read])?;
        copied += read as u64;
        if copied > allowed(packed_bytes()) {
            return Err(too_large(packed_bytes()));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use zip::write::SimpleFileOptions;

    fn zipped(files: &[(&str, &[u8])]) -> File {
        let mut archive = zip::ZipWriter::new(tempfile::tempfile().unwrap());
        for (name, text) in files {
            archive.start_file(*name, SimpleFileOptions::default()).unwrap();
            archive.write_all(text).unwrap();
        }
        archive.finish().unwrap()
    }

    fn tarred(files: &[(&str, &[u8])]) -> File {
        let mut archive = tar::Builder::new(tempfile::tempfile().unwrap());
        for (name, text) in files {
            let mut header = tar::Header::new_gnu();
            header.set_size(text.len() as u64);
            header.set_mode(0o600);
            // The library refuses to write a path that leads out of the archive.
            header.as_old_mut().name[..name.len()].copy_from_slice(name.as_bytes());
            header.set_cksum();
            archive.append(&header, *text).unwrap();
        }
        let mut file = archive.into_inner().unwrap();
        file.rewind().unwrap();
        file
    }

    #[test]
    fn the_files_of_both_kinds_are_read_in_any_order() {
        let files: [(&str, &[u8]); 3] = [("./2026/o1.xml", b"<a/>"), ("b", b""), ("c/d", b"[1]")];
        for (mut archive, entries) in [Archive::zip(zipped(&files)).unwrap(), Archive::tar(tarred(&files)).unwrap()] {
            let paths: Vec<String> = entries.iter().map(|entry| entry.parts.as_ref().unwrap().join("/")).collect();
            assert_eq!(paths, ["2026/o1.xml", "b", "c/d"]);
            for (entry, (_, text)) in entries.iter().zip(files).rev() {
                let read = archive.read(entry.number, |file| {
                    let mut all = Vec::new();
                    file.read_to_end(&mut all).map(|_| all)
                });
                assert_eq!((read.unwrap().unwrap(), entry.bytes), (text.to_vec(), text.len() as u64));
            }
        }
    }

    /// The library refuses to write two files of one path: their names are changed in the bytes.
    #[test]
    fn files_of_one_path_are_all_listed() {
        let mut bytes = Vec::new();
        let mut file = zipped(&[("a1", b"<a/>"), ("b", b""), ("a2", b"<b/>")]);
        file.rewind().unwrap();
        file.read_to_end(&mut bytes).unwrap();
        let places: Vec<usize> = (1..bytes.len()).filter(|at| bytes[at - 1..].starts_with(b"a2")).collect();
        places.iter().for_each(|at| bytes[*at] = b'1');
        file.rewind().unwrap();
        file.write_all(&bytes).unwrap();
        let (_, entries) = Archive::zip(file).unwrap();
        let mut paths: Vec<&str> = entries.iter().map(|entry| entry.path.as_str()).collect();
        paths.sort_unstable();
        assert_eq!(paths, ["a1", "a1", "b"]);
    }

    #[test]
    fn concatenated_archives_are_refused_and_not_read_in_part() {
        let twice = |mut file: File| {
            let mut bytes = Vec::new();
            file.rewind().and_then(|()| file.read_to_end(&mut bytes)).unwrap();
            file.write_all(&bytes).and_then(|()| file.rewind()).unwrap();
            file
        };
        let files: [(&str, &[u8]); 1] = [("a.xml", b"<a/>")];
        for opened in [Archive::zip(twice(zipped(&files))), Archive::tar(twice(tarred(&files)))] {
            assert!(opened.map(drop).unwrap_err().to_string().contains("several archives"));
        }
    }

    #[test]
    fn a_hard_link_has_the_content_of_its_target() {
        let mut archive = tar::Builder::new(tempfile::tempfile().unwrap());
        let mut header = tar::Header::new_gnu();
        header.set_size(4);
        archive.append_data(&mut header, "a.xml", &b"<a/>"[..]).unwrap();
        header.set_size(0);
        header.set_entry_type(tar::EntryType::Link);
        archive.append_link(&mut header, "b.xml", "a.xml").unwrap();
        let mut file = archive.into_inner().unwrap();
        file.rewind().unwrap();
        let (mut archive, entries) = Archive::tar(file).unwrap();
        assert_eq!(entries[1].parts, Ok(vec!["b.xml".to_owned()]));
        assert_eq!(archive.read(entries[1].number, |file| std::io::read_to_string(file)).unwrap().unwrap(), "<a/>");
    }

    #[test]
    fn the_global_header_of_a_tar_archive_is_not_listed() {
        let mut archive = tar::Builder::new(tempfile::tempfile().unwrap());
        for (kind, path) in [(tar::EntryType::XGlobalHeader, "pax_global_header"), (tar::EntryType::Regular, "a.xml")] {
            let mut header = tar::Header::new_ustar();
            header.set_entry_type(kind);
            header.set_size(0);
            archive.append_data(&mut header, path, std::io::empty()).unwrap();
        }
        let mut file = archive.into_inner().unwrap();
        file.rewind().unwrap();
        let (_, entries) = Archive::tar(file).unwrap();
        assert_eq!(entries.iter().map(|entry| entry.path.as_str()).collect::<Vec<_>>(), ["a.xml"]);
    }

    #[test]
    fn no_path_leads_out_of_an_archive() {
        let files: [(&str, &[u8]); 4] = [("/../a", b""), ("../a", b""), ("a/../../b", b""), (r"C:\a", b"")];
        for (_, entries) in [Archive::zip(zipped(&files)).unwrap(), Archive::tar(tarred(&files)).unwrap()] {
            assert_eq!(entries.len(), 4);
            assert!(entries.iter().all(|entry| entry.parts == Err(LEADS_OUT)), "{entries:?}");
        }
        assert_eq!([r"a\b", "/a/b"].map(|path| parts(path).unwrap()), [["a", "b"]; 2]);
    }

    #[test]
    fn an_archive_that_grows_without_bound_is_refused() {
        // Two GiB of zeros in a few bytes.
        let mut zeros = std::io::repeat(0).take(2 * ARCHIVE_BYTES_FREE);
        let refused = spool(&mut zeros, &|| 1_000).unwrap_err().to_string();
        assert!(refused.contains("more than 250 times its 1000 bytes"), "{refused}");
        assert!(spool(&mut &b"text"[..], &|| 4).is_ok());
    }

    #[test]
    fn a_truncated_tar_archive_is_refused_wherever_it_ends() {
        // Zeros in a file must not pass for the end of the archive.
        let files: [(&str, &[u8]); 2] = [("a.xml", b"<a/>"), ("zeros", &[0; 2048])];
        let whole = tarred(&files).metadata().unwrap().len();
        for bytes in (256..whole).step_by(256) {
            let file = tarred(&files);
            file.set_len(bytes).unwrap();
            let refused = Archive::tar(file).map(drop).unwrap_err().to_string();
            assert!(refused.contains("truncated"), "{bytes}: {refused}");
        }
    }

    /// The library sets the UTF-8 flag unless a name is ASCII, so the names are changed in the bytes.
    #[test]
    fn zip_names_without_the_flag_are_utf8_or_else_code_page_437() {
        for (written, expected) in [(b"K\xC3\xB6ln", "Köln"), (b"K\x94lle", "Kölle")] {
            let (mut bytes, mut file) = (Vec::new(), zipped(&[("@@@@@", b"<a/>")]));
            file.rewind().unwrap();
            file.read_to_end(&mut bytes).unwrap();
            while let Some(at) = bytes.windows(5).position(|name| name == b"@@@@@") {
                bytes[at..at + 5].copy_from_slice(written);
            }
            file.rewind().unwrap();
            file.write_all(&bytes).unwrap();
            assert_eq!(Archive::zip(file).unwrap().1[0].path, expected);
        }
    }

    #[test]
    fn paths_cannot_exhaust_the_memory() {
        let mut archive = tar::Builder::new(tempfile::tempfile().unwrap());
        let mut header = tar::Header::new_gnu();
        header.set_size(0);
        archive.append_data(&mut header, "a".repeat(17 << 20), std::io::empty()).unwrap();
        let mut file = archive.into_inner().unwrap();
        file.rewind().unwrap();
        let refused = Archive::tar(file).map(drop).unwrap_err().to_string();
        assert!(refused.contains("exceed 16 MiB"), "{refused}");

        let mut all_bytes = ARCHIVE_PATHS_BYTES_MAX - 1_000;
        assert!(count_path(&mut all_bytes, "2026/o1.xml").is_ok());
        assert!(count_path(&mut all_bytes, &"a/".repeat(50)).is_err());
    }
}
