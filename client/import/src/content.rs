//! What a file holds, by its first bytes. Endings of names say little: an SVG drawing is XML, and a `.json` file may be
//! a log with an object in each line.

use crate::limits::FIRST_VALUE_BYTES_MAX;
use crate::lines::Open;
use phoenixmldb_types::limits::STREAMED_DOCUMENT_BYTES_MAX;
use phoenixmldb_xdm::json::is_json;
use std::borrow::Cow;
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
    Gzip,
    Zstd,
    Bzip2,
    Xz,
    /// Packed in a way that is not read: its name, and the command that unpacks to standard output.
    Packed(&'static str, &'static str),
    /// What macOS keeps beside a file on disks of other systems, and in archives.
    AppleDouble,
    Other,
}

/// First bytes of packed files that are not read.
const PACKED: [(&[u8], &str, &str); 2] =
    [(b"7z\xBC\xAF\x27\x1C", "7z", "7z x -so"), (b"Rar!\x1A\x07", "rar", "unrar p -inul")];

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
        // Byte order marks, white space, and the zero bytes of UTF-16.
        let skipped = |byte: &u8| matches!(byte, b' ' | b'\t' | b'\r' | b'\n' | 0 | 0xEF | 0xBB | 0xBF | 0xFE | 0xFF);
        if head.starts_with(b"PK\x03\x04") || head.starts_with(b"PK\x05\x06") {
            return Self::Zip;
        }
        if head.starts_with(b"\x1F\x8B") {
            return Self::Gzip;
        }
        // `pzstd` begins with a skippable frame (RFC 8878 §3.1.2).
        if head.starts_with(b"\x28\xB5\x2F\xFD") || matches!(head, [0x50..=0x5F, 0x2A, 0x4D, 0x18, ..]) {
            return Self::Zstd;
        }
        if head.starts_with(b"BZh") && matches!(head.get(3), Some(b'1'..=b'9')) {
            return Self::Bzip2;
        }
        if head.starts_with(b"\xFD7zXZ\0") {
            return Self::Xz;
        }
        if head.starts_with(b"\0\x05\x16\x07") {
            return Self::AppleDouble;
        }
        if head.get(257..262) == Some(b"ustar") || tar_label(head).is_some() {
            return Self::Tar;
        }
        if let Some((_, name, unpack)) = PACKED.iter().find(|(first, ..)| head.starts_with(first)) {
            return Self::Packed(name, unpack);
        }
        match head.iter().find(|byte| !skipped(byte)) {
            None => Self::Empty,
            Some(b'<') => Self::Markup,
            Some(_) if is_json(head) => Self::Json,
            Some(_) => Self::Other,
        }
    }
}

/// Whether a text declares to be XML, so that a fault in it has to be reported.
#[must_use]
pub(crate) fn declares_xml(head: &[u8]) -> bool {
    utf8(head).trim_start_matches('\u{FEFF}').starts_with("<?xml")
}

/// Whether a text begins with an array, as an export of many records does.
#[must_use]
pub(crate) fn begins_with_array(head: &[u8]) -> bool {
    utf8(head).trim_start_matches('\u{FEFF}').trim_start().starts_with('[')
}

/// The text of a beginning, which may end within a character.
fn utf8(head: &[u8]) -> Cow<'_, str> {
    match encoding_rs::Encoding::for_bom(head) {
        Some((encoding, skip)) => encoding.decode_without_bom_handling(&head[skip..]).0,
        None => String::from_utf8_lossy(head),
    }
}

/// Reads as much as it takes to see whether a text has several JSON values, each beginning on a line of its own.
/// Returns what was read, and whether it has.
pub fn has_values(reader: &mut dyn BufRead) -> std::io::Result<(Vec<u8>, bool)> {
    let (mut read, mut open) = (Vec::new(), Open::default());
    let is_wide = |read: &[u8]| read.starts_with(&[0xFE, 0xFF]) || read.starts_with(&[0xFF, 0xFE]);
    loop {
        let from = read.len();
        let left = (FIRST_VALUE_BYTES_MAX - from) as u64;
        if left == 0 || (&mut *reader).take(left).read_until(b'\n', &mut read)? == 0 {
            break;
        }
        if is_wide(&read) {
            (&mut *reader).take(left).read_to_end(&mut read)?;
            break;
        }
        let is_complete = open.is_complete();
        open.read(&read[from..]);
        // The second value has begun.
        if is_complete && !read[from..].trim_ascii().is_empty() {
            break;
        }
    }
    let text = utf8(&read);
    let mut open = Open::default();
    let mut lines = text.trim_start_matches('\u{FEFF}').split_inclusive(['\n', '\r']);
    let _first = lines.by_ref().find(|line| {
        open.read(line.as_bytes());
        open.is_complete()
    });
    let next = lines.find(|line| !line.trim().is_empty());
    let has_values = open.is_complete() && next.is_some_and(|line| line.trim_start().starts_with(['{', '[']));
    drop(text);
    Ok((read, has_values))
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
            (b" \r\n\xEF\xBB\xBF", Content::Empty),
            (b"\xEF\xBB\xBF<?xml", Content::Markup),
            (b"<!DOCTYPE html>", Content::Markup),
            (&utf16, Content::Json),
            (b"PK\x03\x04\x14", Content::Zip),
            (b"\x1F\x8B\x08", Content::Gzip),
            (b"\x28\xB5\x2F\xFD\x04", Content::Zstd),
            (&tar, Content::Tar),
            (b"BZh91AY", Content::Bzip2),
            (b"BZhello", Content::Other),
            (b"\xFD7zXZ\0\0", Content::Xz),
            (b"7z\xBC\xAF\x27\x1C", Content::Packed("7z", "7z x -so")),
            (b"[section]", Content::Json),
            (b"\0\x05\x16\x07\0\x02", Content::AppleDouble),
            (b"a,b\n1,2", Content::Other),
        ] {
            assert_eq!(Content::of(head), content, "{head:?}");
        }
    }

    #[test]
    fn several_values_are_told_from_one() {
        let utf16 = |text: &str| -> Vec<u8> { text.encode_utf16().flat_map(u16::to_be_bytes).collect() };
        for (text, expected) in [
            (b"{\"a\":1}\n{\"a\":2}\n".to_vec(), true),
            (b"\xEF\xBB\xBF{}\r\n\r\n[1]".to_vec(), true),
            (b"{}\r{}".to_vec(), true),
            (b"{\n  \"a\": 1\n}\n{\n".to_vec(), true),
            (utf16("\u{FEFF}{}\n{}"), true),
            (b"{\"a\":\"}\\\"\n{\"}".to_vec(), false),
            (b"[\n{},\n{}\n]".to_vec(), false),
            (b"{}\n".to_vec(), false),
            (b"{}\ntext".to_vec(), false),
            (b"[section]\na=1".to_vec(), false),
            (b"".to_vec(), false),
        ] {
            let (read, has_values) = has_values(&mut &text[..]).unwrap();
            assert_eq!(has_values, expected, "{}", String::from_utf8_lossy(&text));
            assert!(text.starts_with(&read));
        }
    }
}
