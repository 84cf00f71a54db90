//! Reads CSV records, for `import --csv` and the CSV functions of XQuery.
//!
//! `csv-core` does the parsing. It skips empty lines and accepts any quoting, so this module feeds it one field at a
//! time and looks at the bytes that each field consumed.

use crate::limits::{CSV_COLUMNS_MAX, CSV_ROW_BYTES_MAX};
use csv_core::{ReadFieldResult, ReaderBuilder, Terminator};
use std::io::{BufRead, Error, ErrorKind, Result};

/// The bytes that structure a text.
#[derive(Clone, Copy, Debug)]
pub struct Dialect {
    /// Separates fields.
    pub delimiter: u8,
    /// Encloses fields that contain special bytes; `None` if the text has no quoting.
    pub quote: Option<u8>,
    /// Ends a record; `None` for LF, CR or CRLF.
    pub terminator: Option<u8>,
    /// Whether spaces before a field and after its closing quote are ignored.
    pub skips_spaces: bool,
}

/// One field of a record.
#[derive(Clone, Debug)]
pub struct Field {
    /// The content, without its quoting.
    pub bytes: Vec<u8>,
    /// Whether the field begins with a quote.
    pub is_quoted: bool,
    /// The number of spaces that were skipped before it.
    pub leading_spaces: usize,
}

/// One record, which spans several lines if a quoted field contains a line break.
#[derive(Clone, Debug)]
pub struct Record {
    /// The line on which the record begins, counted from 1.
    pub line: u64,
    /// Empty for an empty line.
    pub fields: Vec<Field>,
    /// A quoted field is not closed, or continues after its closing quote.
    pub is_malformed: bool,
}

/// Reads the records of a text one at a time.
pub struct Reader<R> {
    from: R,
    parser: Box<csv_core::Reader>,
    dialect: Dialect,
    line: u64,
    /// The bytes that the current field has consumed.
    raw: Vec<u8>,
    skipped_spaces: usize,
}

fn line_breaks(text: &[u8]) -> u64 {
    let is_break = |at: &usize| text[*at] == b'\n' || text.get(at + 1) != Some(&b'\n');
    memchr::memchr2_iter(b'\n', b'\r', text).filter(is_break).count() as u64
}

impl<R: BufRead> Reader<R> {
    /// The text must not begin with a byte order mark.
    pub fn new(from: R, dialect: Dialect) -> Self {
        let terminator = dialect.terminator.map_or(Terminator::CRLF, Terminator::Any);
        let mut builder = ReaderBuilder::new();
        builder.delimiter(dialect.delimiter).terminator(terminator);
        builder.quoting(dialect.quote.is_some()).quote(dialect.quote.unwrap_or(b'"'));
        let parser = Box::new(builder.build());
        let mut reader = Self { from, parser, dialect, line: 1, raw: Vec::new(), skipped_spaces: 0 };
        reader.restart(1);
        reader
    }

    /// Forgets any unfinished record, and takes the next byte of the input as the start of this line.
    pub fn restart(&mut self, line: u64) {
        self.line = line;
        self.parser.reset();
        // After its first input the parser no longer drops U+FEFF, which would upset the byte counts in `field`.
        self.parser.read_field(&[self.dialect.terminator.unwrap_or(b'\n')], &mut [0]);
    }

    /// The line on which the next record begins.
    pub fn line(&self) -> u64 {
        self.line
    }

    /// The input, of which the reader has consumed exactly the records that it returned.
    pub fn input(&mut self) -> &mut R {
        &mut self.from
    }

    fn peek(&mut self) -> Result<Option<u8>> {
        Ok(self.from.fill_buf()?.first().copied())
    }

    fn skip_spaces(&mut self) -> Result<()> {
        self.skipped_spaces = 0;
        while self.dialect.skips_spaces && self.dialect.delimiter != b' ' && self.peek()? == Some(b' ') {
            self.from.consume(1);
            self.skipped_spaces += 1;
        }
        Ok(())
    }

    /// Consumes the second half of a CRLF.
    fn finish_line(&mut self, last: Option<u8>) -> Result<()> {
        if self.dialect.terminator.is_none() && last == Some(b'\r') && self.peek()? == Some(b'\n') {
            self.from.consume(1);
        }
        Ok(())
    }

    /// Adds a field of at most `room_bytes` to the record. Returns whether it was the last one.
    fn field(&mut self, record: &mut Record, room_bytes: usize) -> Result<bool> {
        self.raw.clear();
        let mut bytes = Vec::new();
        let mut chunk = [0; 256];
        let (is_last, has_separator) = loop {
            let input = self.from.fill_buf()?;
            let (result, read, written) = self.parser.read_field(input, &mut chunk);
            self.raw.extend_from_slice(&input[..read]);
            self.from.consume(read);
            bytes.extend_from_slice(&chunk[..written]);
            if self.raw.len() > room_bytes {
                let why = format!("is longer than {CSV_ROW_BYTES_MAX} bytes; check it for an unclosed quote");
                return Err(Error::new(ErrorKind::InvalidData, format!("the row on line {} {why}", record.line)));
            }
            match result {
                ReadFieldResult::InputEmpty | ReadFieldResult::OutputFull => {}
                ReadFieldResult::Field { record_end } => break (record_end, read > 0),
                ReadFieldResult::End => break (true, false),
            }
        };
        self.line += line_breaks(&self.raw);
        let mut written = &self.raw[..self.raw.len() - usize::from(has_separator)];
        let quote = self.dialect.quote.filter(|quote| written.first() == Some(quote));
        if let Some(quote) = quote {
            while let Some(shorter) = written.strip_suffix(b" ").filter(|_| self.dialect.skips_spaces) {
                written = shorter;
                bytes.pop();
            }
            // Correct quoting adds the enclosing pair, and doubles each quote of the content.
            let expected = bytes.len() + memchr::memchr_iter(quote, &bytes).count() + 2;
            record.is_malformed |= written.len() != expected || written.last() != Some(&quote);
        }
        record.fields.push(Field { bytes, is_quoted: quote.is_some(), leading_spaces: self.skipped_spaces });
        Ok(is_last)
    }

    /// The next record, or `None` at the end. Errors: those of the input, and a record that exceeds a limit.
    pub fn record(&mut self) -> Result<Option<Record>> {
        self.skip_spaces()?;
        let Some(first) = self.peek()? else { return Ok(None) };
        let mut record = Record { line: self.line, fields: Vec::new(), is_malformed: false };
        if self.dialect.terminator.map_or(matches!(first, b'\n' | b'\r'), |terminator| first == terminator) {
            self.from.consume(1);
            self.line += 1;
            self.finish_line(Some(first))?;
            return Ok(Some(record));
        }
        let mut room_bytes = CSV_ROW_BYTES_MAX;
        while !self.field(&mut record, room_bytes)? {
            if record.fields.len() == CSV_COLUMNS_MAX {
                let why = format!("the row on line {} has more than {CSV_COLUMNS_MAX} columns", record.line);
                return Err(Error::new(ErrorKind::InvalidData, why));
            }
            room_bytes -= self.raw.len();
            self.skip_spaces()?;
        }
        let last = self.raw.last().copied();
        self.finish_line(last)?;
        Ok(Some(record))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::BufReader;

    const DIALECT: Dialect = Dialect { delimiter: b',', quote: Some(b'"'), terminator: None, skips_spaces: true };

    /// Each record as `line:field|field`, followed by `!` if it is malformed.
    fn read(text: &str) -> Vec<String> {
        // A buffer of one byte splits every CRLF and every doubled quote.
        let mut reader = Reader::new(BufReader::with_capacity(1, text.as_bytes()), DIALECT);
        let shown = |record: Record| {
            let fields: Vec<_> = record.fields.iter().map(|field| String::from_utf8_lossy(&field.bytes)).collect();
            format!("{}:{}{}", record.line, fields.join("|"), if record.is_malformed { "!" } else { "" })
        };
        std::iter::from_fn(|| reader.record().unwrap()).map(shown).collect()
    }

    #[test]
    fn records_know_their_line_with_any_line_ending() {
        for end in ["\n", "\r\n", "\r"] {
            let text = format!("a,b{end}{end}\"c{end}d\",{end}e,");
            assert_eq!(read(&text), ["1:a|b", "2:", &format!("3:c{end}d|"), "5:e|"]);
        }
    }

    #[test]
    fn wrong_quoting_is_reported() {
        assert_eq!(read("1, \"a, \"\"b\"\"\" ,5\" disk,\"\""), ["1:1|a, \"b\"|5\" disk|"]);
        assert_eq!(read("\"a\"b\nc"), ["1:ab!", "2:c"]);
        assert_eq!(read("a\n\"b\nc"), ["1:a", "2:b\nc!"]);
        assert_eq!(read("\"a\"\""), ["1:a\"!"]);
    }

    #[test]
    fn a_row_has_a_limited_number_of_columns() {
        let widest = ",".repeat(CSV_COLUMNS_MAX - 1);
        assert_eq!(Reader::new(widest.as_bytes(), DIALECT).record().unwrap().unwrap().fields.len(), CSV_COLUMNS_MAX);
        assert!(Reader::new(format!("{widest},").as_bytes(), DIALECT).record().is_err());
    }
}
