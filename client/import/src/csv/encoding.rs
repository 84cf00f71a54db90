//! Decodes a CSV file, which cannot declare its encoding. The text from its first byte above 7F on decides it.

use crate::limits::{CSV_ENCODING_EVIDENCE_BYTES_MIN, CSV_ENCODING_SAMPLE_BYTES};
use chardetng::{EncodingDetector, Iso2022JpDetection, Utf8Detection};
use encoding_rs::{Encoding, UTF_8, WINDOWS_1252};
use phoenixmldb_xdm::input::TextReader;
use std::io::{BufRead, Cursor, Error, Read, Result};

/// A file as UTF-8.
pub(super) struct Decoded<'a> {
    from: Box<dyn BufRead + 'a>,
    /// `None` while all bytes have been ASCII.
    encoding: Option<&'static Encoding>,
    is_inferred: bool,
    /// The end of that ASCII text, with which a word may have begun.
    before: Vec<u8>,
}

/// Whether much of a text is nonsense such as `K”ln` or `JosŽ`. The detector answers Windows-1252 for the encodings that it
/// does not know, which include those of DOS and the Macintosh.
fn is_garbled(text: &str) -> bool {
    let characters: Vec<char> = format!(" {text} ").chars().collect();
    let is_odd = |[before, own, after]: [char; 3]| match own.is_alphabetic() {
        true => own.is_uppercase() && (before.is_lowercase() || (before.is_alphabetic() && after.is_lowercase())),
        false if "\u{A0}’´–—·°×…".contains(own) => false,
        false => own.is_control() || (before.is_alphanumeric() || !before.is_ascii()) && after.is_alphabetic(),
    };
    let accented = || characters.array_windows().copied().filter(|[_, own, _]: &[char; 3]| !own.is_ascii());
    // Western words have few such characters in a row. Those of other scripts consist of them.
    let in_runs = accented().filter(|[before, _, after]| !before.is_ascii() || !after.is_ascii()).count();
    in_runs > characters.iter().filter(|c| c.is_ascii_alphanumeric()).count()
        || accented().filter(|around| is_odd(*around)).count() * 3 >= accented().count()
}

/// The encoding of a sample. Error: too little of it is not ASCII to tell.
fn encoding_of(sample: &[u8]) -> Result<&'static Encoding> {
    let chunks = || sample.utf8_chunks();
    let invalid = chunks().filter(|chunk| !chunk.invalid().is_empty()).count();
    // A few damaged rows must not garble all others. They are rejected one by one.
    if chunks().flat_map(|chunk| chunk.valid().chars()).filter(|c| !c.is_ascii()).count() >= invalid {
        return Ok(UTF_8);
    }
    let mut detector = EncodingDetector::new(Iso2022JpDetection::Deny);
    detector.feed(sample, false);
    let guess = detector.guess(None, Utf8Detection::Deny);
    let is_utf8_line = |line: &[u8]| !line.is_ascii() && std::str::from_utf8(line).is_ok();
    let decoded = |encoding: &'static Encoding| encoding.decode_without_bom_handling(sample).0;
    if guess.is_single_byte() && sample.split(|byte| *byte == b'\n').any(is_utf8_line) {
        return Ok(UTF_8);
    }
    if decoded(guess) == decoded(WINDOWS_1252) {
        let next = "name it with --encoding, as in macintosh, shift_jis or windows-1252, or save the file as UTF-8";
        let garbled = || Error::other(format!("it is not UTF-8, and its encoding was not recognized; {next}"));
        return if is_garbled(&decoded(guess)) { Err(garbled()) } else { Ok(WINDOWS_1252) };
    }
    if sample.iter().filter(|byte| !byte.is_ascii()).count() >= CSV_ENCODING_EVIDENCE_BYTES_MIN {
        return Ok(guess);
    }
    let next = format!("name it, as in --encoding {} or windows-1252, or save the file as UTF-8", guess.name());
    Err(Error::other(format!("it is not UTF-8, and has too little text to show its encoding; {next}")))
}

impl<'a> Decoded<'a> {
    pub(super) fn new(file: &'a mut dyn BufRead, stated: Option<&'static Encoding>) -> Result<Self> {
        let text = TextReader::new(file, stated)?;
        Ok(Self { encoding: text.encoding(), from: Box::new(text), is_inferred: false, before: Vec::new() })
    }

    /// The encoding, if it is not UTF-8 and only the text has shown it.
    pub(super) fn inferred(&self) -> Option<&'static Encoding> {
        self.encoding.filter(|encoding| self.is_inferred && *encoding != UTF_8)
    }

    fn decide(&mut self) -> Result<()> {
        let mut sample = std::mem::take(&mut self.before);
        let given_bytes = sample.len();
        self.from.by_ref().take(CSV_ENCODING_SAMPLE_BYTES as u64).read_to_end(&mut sample)?;
        let encoding = encoding_of(&sample)?;
        let rest = std::mem::replace(&mut self.from, Box::new(std::io::empty()));
        self.from = Box::new(TextReader::new(Cursor::new(sample.split_off(given_bytes)).chain(rest), Some(encoding))?);
        (self.encoding, self.is_inferred) = (Some(encoding), true);
        Ok(())
    }
}

impl Read for Decoded<'_> {
    fn read(&mut self, into: &mut [u8]) -> Result<usize> {
        if self.encoding.is_none() {
            let bytes = self.from.fill_buf()?;
            let count = Encoding::ascii_valid_up_to(bytes).min(into.len());
            if count > 0 || bytes.is_empty() {
                into[..count].copy_from_slice(&bytes[..count]);
                self.before = bytes[count.saturating_sub(16)..count].to_vec();
                self.from.consume(count);
                return Ok(count);
            }
            self.decide()?;
        }
        self.from.read(into)
    }
}
