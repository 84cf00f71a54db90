//! What stands before the root element of a large XML file: the XML declaration, comments and the document type.

use crate::split::doctype::Doctype;
use crate::split::markup_end::End;
use phoenixmldb_xdm::input::decode_text;
use phoenixmldb_xdm::{ParseOptions, parse_xml};
use std::borrow::Cow;
use std::io::{BufRead, Read};

/// What each document of the file may need.
#[derive(Default)]
pub(crate) struct Prolog {
    /// `<?xml … ?>`, which names the encoding.
    pub declaration: Vec<u8>,
    pub doctype: Option<Doctype>,
    /// Whether there is an XML declaration or a document type, either of which marks the beginning of a document.
    pub is_declared: bool,
}

impl Prolog {
    /// Reads on to the root element. Returns also what was read of that, and how many bytes stand before it. `is_decoded`:
    /// the text is in UTF-8, whatever it declares. Error: the document type is not well-formed.
    pub(crate) fn read(from: &mut dyn BufRead, is_decoded: bool) -> Result<(Self, Vec<u8>, u64), String> {
        let (mut prolog, mut before) = (Self::default(), 0);
        loop {
            let mut text = Vec::new();
            before += from.read_until(b'<', &mut text).map_err(|error| error.to_string())? as u64;
            text.drain(..text.len().saturating_sub(1));
            if text != b"<" {
                return Ok((prolog, Vec::new(), before));
            }
            (&mut *from).take(1).read_to_end(&mut text).map_err(|error| error.to_string())?;
            if !matches!(text[..], [_, b'!' | b'?']) {
                return Ok((prolog, text, before - 1));
            }
            let mut end = End::default();
            loop {
                if from.read_until(b'>', &mut text).map_err(|error| error.to_string())? == 0 {
                    return Err("the file ends before its root element".to_owned());
                }
                if end.of(&text).is_some() {
                    break;
                }
            }
            before += text.len() as u64 - 1;
            if text.starts_with(b"<?xml") && text.get(5).is_some_and(u8::is_ascii_whitespace) {
                prolog.declaration = if is_decoded { Vec::new() } else { text };
                prolog.is_declared = true;
            } else if text.starts_with(b"<!DOCTYPE") {
                // No declaration is about an element of this name.
                let whole = [&prolog.declaration, &text[..], b"<_/>"].concat();
                parse_xml(&whole, &ParseOptions::default()).map_err(|error| error.message)?;
                prolog.doctype = Some(Doctype::new(&text));
                prolog.is_declared = true;
            }
        }
    }

    /// Decodes the name of an element from the declared encoding, so that it can be compared with a path.
    #[must_use]
    pub(crate) fn decoded<'a>(&self, name: &'a [u8]) -> Cow<'a, str> {
        if !name.is_ascii()
            && let Ok(text) = decode_text(&[self.declaration.as_slice(), name].concat(), None)
            && let Some(decoded) = text.get(self.declaration.len()..)
        {
            return Cow::Owned(decoded.to_owned());
        }
        String::from_utf8_lossy(name)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_prolog_ends_where_the_root_element_begins() {
        let read = |text: &str| {
            let (prolog, root, before) = Prolog::read(&mut text.as_bytes(), false).unwrap();
            assert_eq!(text.as_bytes()[before as usize..][..root.len()], root);
            (String::from_utf8(prolog.declaration).unwrap(), prolog.doctype.is_some(), before)
        };
        assert_eq!(read("<a/>"), (String::new(), false, 0));
        assert_eq!(read("\u{FEFF}<?xml version='1.0'?>\n<a/>"), ("<?xml version='1.0'?>".to_owned(), false, 25));
        let odd = "<!-- < -> --><?p >?><!DOCTYPE a SYSTEM '[>' [<!-- ]> <' --><!ENTITY e \"]->'\"><?p ]>\"?>] >";
        assert_eq!(read(&format!("{odd}<a/>")), (String::new(), true, odd.len() as u64));
        assert_eq!(read("text"), (String::new(), false, 4));
        for (text, why) in [("<!-- a", "ends before"), ("<!DOCTYPE a [<!ENTITY>]><a/>", "whitespace")] {
            let error = Prolog::read(&mut text.as_bytes(), false).map(drop).unwrap_err();
            assert!(error.contains(why), "{text}: {error}");
        }
    }
}
