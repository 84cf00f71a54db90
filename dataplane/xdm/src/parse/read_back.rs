//! Limits that keep a document usable once it is stored: its tree can be built, and its serialization can be parsed
//! again.

use super::Parser;
use super::start_tag::Written;
use crate::cursor::{Cursor, ParseError};
use crate::limits::{WINDOW_BYTES_MAX, XML_ATTRIBUTES_MAX, XML_DEPTH_MAX};
use crate::serialize::xml::escaped_bytes;
use crate::window::too_long;

/// The most by which escaping multiplies the length of a text: `"` becomes `&quot;`.
const ESCAPE_FACTOR_MAX: usize = 6;

impl Parser<'_> {
    /// Checks a start tag whose attribute defaults have been added.
    pub(super) fn check_start_tag(
        &mut self,
        cursor: &Cursor<'_>,
        name: &str,
        attributes: &[Written<'_>],
        is_empty: bool,
    ) -> Result<(), ParseError> {
        if self.options.is_restored {
            return Ok(());
        }
        if self.open.len() >= XML_DEPTH_MAX {
            let message = format!("elements are nested more than {XML_DEPTH_MAX} levels deep: flatten the document");
            return Err(cursor.error(message));
        }
        if attributes.len() > XML_ATTRIBUTES_MAX {
            let message = format!("<{name}> has more than {XML_ATTRIBUTES_MAX} attributes, including defaults");
            return Err(cursor.error(message));
        }
        let names: usize = attributes.iter().map(|(name, ..)| name.len() + " =\"\"".len()).sum();
        let markup = "<>".len() + usize::from(is_empty) + name.len() + names;
        let values = || attributes.iter().map(|(_, value, _)| &**value);
        let longest = markup + values().map(str::len).sum::<usize>() * ESCAPE_FACTOR_MAX;
        if longest <= WINDOW_BYTES_MAX && self.options.serialized_bytes_max.is_none() {
            return Ok(());
        }
        let bytes = markup + values().map(|value| escaped_bytes(value, true)).sum::<usize>();
        if bytes > WINDOW_BYTES_MAX {
            return Err(cursor.error(format!("once escaped, {}", too_long(WINDOW_BYTES_MAX))));
        }
        self.count_serialized(cursor, bytes)
    }

    /// Adds the character data that is about to be sent to the size of the serialized document.
    pub(super) fn count_text(&mut self, cursor: &Cursor<'_>) -> Result<(), ParseError> {
        if self.options.serialized_bytes_max.is_none() {
            return Ok(());
        }
        let bytes = escaped_bytes(&self.text, false);
        self.count_serialized(cursor, bytes)
    }

    pub(super) fn count_serialized(&mut self, cursor: &Cursor<'_>, bytes: usize) -> Result<(), ParseError> {
        let Some(max) = self.options.serialized_bytes_max else { return Ok(()) };
        self.serialized_bytes += bytes;
        if self.serialized_bytes <= max {
            return Ok(());
        }
        Err(cursor.error(format!("once escaped, the document exceeds the limit of {max} bytes: split the document")))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::parse::{ParseOptions, parse_into};
    use crate::serialize::xml::XmlWriter;

    fn read_back(text: &str, options: &ParseOptions) -> Result<String, ParseError> {
        let mut writer = XmlWriter::default();
        parse_into(text.as_bytes(), options, &mut writer)?;
        Ok(writer.into_text())
    }

    #[test]
    fn the_serialized_size_is_measured_exactly() {
        let doctype = "<!--c--><!DOCTYPE a [<!ENTITY e 'ä&#x85;'><!ATTLIST b d CDATA 'x'>]>";
        let content = "<![CDATA[<>&]]>&#13;\u{2028}\u{7F}\"&e;<b/><?p i?>";
        let text = format!("{doctype}<a xmlns:p='u' p:q='\"&#9;&#10;>'>{}{content}</a>", "x".repeat(40));
        let bytes = read_back(&text, &ParseOptions::default()).unwrap().len();
        let within = |max| ParseOptions { serialized_bytes_max: Some(max), ..ParseOptions::default() };
        assert!(read_back(&text, &within(bytes)).is_ok());
        assert!(read_back(&text, &within(bytes - 1)).unwrap_err().message.contains("split the document"));
    }

    #[test]
    fn a_tag_that_could_not_be_parsed_again_is_only_restored() {
        let attributes: String = (0..XML_ATTRIBUTES_MAX).map(|number| format!(" a{number}=''")).collect();
        let with_default = format!("<!DOCTYPE a [<!ATTLIST a d CDATA 'x'>]><a{attributes}/>");
        let quotes = format!("<a b='{}'/>", "\"".repeat(WINDOW_BYTES_MAX / ESCAPE_FACTOR_MAX + 1));
        let restored = ParseOptions { is_restored: true, ..ParseOptions::default() };
        for (text, words) in [(&with_default, "including defaults"), (&quotes, "once escaped")] {
            let error = read_back(text, &ParseOptions::default()).unwrap_err();
            assert!(error.message.contains(words), "{error}");
        }
        let stored = read_back(&with_default, &restored).unwrap();
        assert!(read_back(&stored, &restored).unwrap() == stored);
    }
}
