//! Decompresses files that consist of several compressed members, and may be padded with zeros: `bsdtar` pads what it
//! writes to a pipe. The libraries' own readers of several members take the padding for a damaged member.

use bzip2::bufread::BzDecoder;
use flate2::bufread::GzDecoder;
use std::io::{BufRead, ErrorKind, Read, Result};

/// Reads one member after the other from `R`, each with a decoder `D` of its own.
struct Members<R, D> {
    /// `None` after the last member.
    member: Option<D>,
    open: fn(R) -> Result<D>,
    close: fn(D) -> R,
}

/// Decompresses all members of a gzip file.
pub(crate) fn gzip<R: BufRead>(from: R) -> impl Read {
    let open: fn(R) -> Result<GzDecoder<R>> = |from| Ok(GzDecoder::new(from));
    Members { member: Some(GzDecoder::new(from)), open, close: GzDecoder::into_inner }
}

/// Decompresses all streams of a bzip2 file.
pub(crate) fn bzip2<R: BufRead>(from: R) -> impl Read {
    let open: fn(R) -> Result<BzDecoder<R>> = |from| Ok(BzDecoder::new(from));
    Members { member: Some(BzDecoder::new(from)), open, close: BzDecoder::into_inner }
}

/// Decompresses all frames of a zstd file.
pub(crate) fn zstd<R: BufRead>(from: R) -> Result<impl Read> {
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
