//! What a file holds, by its first bytes. Endings of names say little: an SVG drawing is XML, and a `.json` file may be
//! a log with an object in each line.

use crate::compression::Compression;
use infer::archive;
use phoenixmldb_types::limits::STREAMED_DOCUMENT_BYTES_MAX;
use phoenixmldb_xdm::input::{TextReader, first_byte};
use std::io::{BufRead, Read};

/// The kinds of content that make a difference to `import`.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Content {
    /// Nothing, or nothing but white space.
    Empty,
    /// Begins as XML does; HTML does so too.
    Markup,
    /// Begins with an object or an array.
    Json,
    Zip,
    Tar,
    Compressed(Compression),
    /// Packed in a way that is not read: its name, and the command that unpacks to standard output.
    Packed(&'static str, &'static str),
    /// What macOS keeps beside a file on disks of other systems, and in archives.
    AppleDouble,
    Other,
}

/// The header that `tar --label` writes, if the bytes begin with one. GNU tar gives it neither a magic number nor a size.
pub(crate) fn tar_label(bytes: &[u8]) -> Option<tar::Header> {
    let block = bytes.get(..size_of::<tar::Header>())?;
    let mut header = Some(tar::Header::from_byte_slice(block)).filter(|it| it.entry_type().as_byte() == b'V')?.clone();
    let stored = header.cksum().ok()?;
    header.set_cksum();
    (header.cksum().ok()? == stored).then_some(header)
}

impl Content {
    /// Tells by the first [`crate::limits::HEAD_BYTES`] of a file.
    #[must_use]
    pub(crate) fn of(head: &[u8]) -> Self {
        match first_byte(head) {
            _ if archive::is_zip(head) => Self::Zip,
            _ if archive::is_gz(head) => Self::Compressed(Compression::Gzip),
            _ if archive::is_zst(head) => Self::Compressed(Compression::Zstd),
            _ if archive::is_xz(head) => Self::Compressed(Compression::Xz),
            _ if archive::is_tar(head) || tar_label(head).is_some() => Self::Tar,
            _ if archive::is_bz2(head) => Self::Compressed(Compression::Bzip2),
            _ if archive::is_7z(head) => Self::Packed("7z", "7z x -so"),
            _ if archive::is_rar(head) => Self::Packed("rar", "unrar p -inul"),
            _ if head.starts_with(b"\0\x05\x16\x07") => Self::AppleDouble,
            None => Self::Empty,
            Some(b'<') => Self::Markup,
            // The last is the separator of RFC 7464.
            Some(b'{' | b'[' | 0x1E) => Self::Json,
            Some(_) => Self::Other,
        }
    }
}

/// The beginning of a text in lowercase and without whitespace, to be compared with what a format begins with.
#[must_use]
pub(crate) fn beginning(head: &[u8]) -> String {
    let mut text = Vec::new();
    // What cannot be decoded begins like no format.
    drop(TextReader::new(head, None).and_then(|mut reader| reader.read_to_end(&mut text)));
    text.retain(|byte| !byte.is_ascii_whitespace());
    String::from_utf8_lossy(&text).to_ascii_lowercase()
}

/// The text of a file that is one document.
pub(crate) fn whole(file: &mut dyn BufRead) -> Result<Vec<u8>, String> {
    let mut content = Vec::new();
    file.take(STREAMED_DOCUMENT_BYTES_MAX as u64 + 1).read_to_end(&mut content).map_err(|error| error.to_string())?;
    if content.len() <= STREAMED_DOCUMENT_BYTES_MAX {
        return Ok(content);
    }
    let next = "use --split /ELEMENT/ELEMENT to import each matching element as a document";
    Err(format!("it exceeds the document size limit of {STREAMED_DOCUMENT_BYTES_MAX} bytes; {next}"))
}

pub(crate) fn ends_in(name: &str, endings: &[&str]) -> bool {
    let ending = name.rsplit('/').next().and_then(|file| file.rsplit_once('.'));
    ending.is_some_and(|(_, own)| endings.iter().any(|known| own.eq_ignore_ascii_case(known)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn content_shows_in_the_first_bytes() {
        let mut tar = vec![b'a'; 512];
        tar[257..262].copy_from_slice(b"ustar");
        let utf16: Vec<u8> = "\u{FEFF}\r\n{".encode_utf16().flat_map(u16::to_le_bytes).collect();
        for (head, content) in [
            (&b""[..], Content::Empty),
            (b"\xEF\xBB\xBF \r\n", Content::Empty),
            (b"\xEF\xBB\xBF<?xml", Content::Markup),
            (b"<!DOCTYPE html>", Content::Markup),
            (&utf16, Content::Json),
            (b"PK\x03\x04\x14", Content::Zip),
            (b"\x1F\x8B\x08", Content::Compressed(Compression::Gzip)),
            (b"\x28\xB5\x2F\xFD\x04", Content::Compressed(Compression::Zstd)),
            (&tar, Content::Tar),
            (b"BZh91AY", Content::Compressed(Compression::Bzip2)),
            (b"\xFD7zXZ\0\0", Content::Compressed(Compression::Xz)),
            (b"7z\xBC\xAF\x27\x1C", Content::Packed("7z", "7z x -so")),
            (b"[section]", Content::Json),
            (b"\0\x05\x16\x07\0\x02", Content::AppleDouble),
            (b"a,b\n1,2", Content::Other),
        ] {
            assert_eq!(Content::of(head), content, "{head:?}");
        }
    }
}
