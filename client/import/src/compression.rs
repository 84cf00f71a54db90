//! Decompresses files. They may consist of several members, and be padded with zeros: `bsdtar` pads what it writes to a
//! pipe. The libraries' own readers of several members take the padding for a damaged member.

use crate::limits::XZ_KIB_MAX;
use bzip2::bufread::BzDecoder;
use flate2::bufread::GzDecoder;
use lzma_rust2::XzReader;
use std::io::{BufRead, Error, ErrorKind, Read, Result};

/// Says what the failure of a checksum means, which comes only after the content has been read.
pub(crate) fn damaged(error: Error) -> Error {
    if !matches!(error.kind(), ErrorKind::InvalidData | ErrorKind::InvalidInput) {
        return error;
    }
    let next = "what was read before may be wrong too; import a sound copy with --overwrite";
    Error::new(error.kind(), format!("the compressed data is damaged ({error}), and {next}"))
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Compression {
    Gzip,
    Zstd,
    Bzip2,
    Xz,
}

impl Compression {
    pub(crate) fn decompress<'a>(self, from: &'a mut dyn BufRead) -> Result<impl Read + 'a> {
        let decoder: Box<dyn Read + 'a> = match self {
            Self::Gzip => Box::new(gzip(from)),
            Self::Zstd => Box::new(zstd(from)?),
            Self::Bzip2 => Box::new(bzip2(from)),
            Self::Xz => Box::new(XzReader::new_mem_limit(from, true, XZ_KIB_MAX)),
        };
        Ok(Explained(decoder))
    }
}

/// The name of what a compressed file holds.
pub(crate) fn inner_name(name: &str) -> &str {
    let is_compressed =
        |ending: &str| ["gz", "zst", "bz2", "xz"].iter().any(|known| ending.eq_ignore_ascii_case(known));
    name.rsplit_once('.').filter(|(_, ending)| is_compressed(ending)).map_or(name, |(inner, _)| inner)
}

/// The advice for a file that `command` can decompress to standard output.
pub(crate) fn advice(command: &str) -> String {
    format!("decompress it: {command} | phoenixmldb-cluster import CONTAINER -")
}

/// Gives a decoder's errors the words that users need.
struct Explained<R>(R);

impl<R: Read> Read for Explained<R> {
    fn read(&mut self, into: &mut [u8]) -> Result<usize> {
        self.0.read(into).map_err(|error| match error.kind() {
            ErrorKind::UnexpectedEof => Error::new(error.kind(), "the compressed data is truncated"),
            ErrorKind::OutOfMemory => {
                let why = format!("decompressing it requires more than {} MiB of memory", XZ_KIB_MAX / 1024);
                Error::other(format!("{why}; {}", advice("xz -dc")))
            }
            _ => damaged(error),
        })
    }
}

/// Reads one member after the other from `R`, each with a decoder `D` of its own.
struct Members<R, D> {
    /// `None` after the last member.
    member: Option<D>,
    open: fn(R) -> Result<D>,
    close: fn(D) -> R,
}

/// Decompresses all members of a gzip file.
fn gzip<R: BufRead>(from: R) -> impl Read {
    let open: fn(R) -> Result<GzDecoder<R>> = |from| Ok(GzDecoder::new(from));
    Members { member: Some(GzDecoder::new(from)), open, close: GzDecoder::into_inner }
}

/// Decompresses all streams of a bzip2 file.
fn bzip2<R: BufRead>(from: R) -> impl Read {
    let open: fn(R) -> Result<BzDecoder<R>> = |from| Ok(BzDecoder::new(from));
    Members { member: Some(BzDecoder::new(from)), open, close: BzDecoder::into_inner }
}

/// Decompresses all frames of a zstd file.
fn zstd<R: BufRead>(from: R) -> Result<impl Read> {
    let open: fn(R) -> Result<zstd::Decoder<'static, R>> = |from| Ok(zstd::Decoder::with_buffer(from)?.single_frame());
    Ok(Members { member: Some(open(from)?), open, close: zstd::Decoder::finish })
}

/// Skips zeros, with which no member begins. Returns whether anything follows them.
fn has_more(from: &mut impl BufRead) -> Result<bool> {
    loop {
        let bytes = match from.fill_buf() {
            Ok(bytes) => bytes,
            Err(error) if error.kind() == ErrorKind::Interrupted => continue,
            Err(error) => return Err(error),
        };
        let zeros = bytes.iter().take_while(|byte| **byte == 0).count();
        if zeros == 0 {
            return Ok(!bytes.is_empty());
        }
        from.consume(zeros);
    }
}

impl<R: BufRead, D: Read> Read for Members<R, D> {
    fn read(&mut self, into: &mut [u8]) -> Result<usize> {
        while let Some(member) = &mut self.member {
            let read = member.read(into)?;
            if read > 0 || into.is_empty() {
                return Ok(read);
            }
            if let Some(mut from) = self.member.take().map(self.close)
                && has_more(&mut from)?
            {
                self.member = Some((self.open)(from)?);
            }
        }
        Ok(0)
    }
}
