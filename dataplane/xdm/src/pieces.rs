//! Parses a document, XML or JSON, that comes piece by piece and is never in memory as a whole. The sink gets the same events as
//! from the whole text, wherever the pieces end.

use crate::cursor::ParseError;
use crate::events::EventSink;
use crate::limits::{FIRST_WINDOW_BYTES, RESTORED_WINDOW_BYTES_MAX, WINDOW_BYTES, WINDOW_BYTES_MAX};
use crate::parse::ParseOptions;
use crate::window::{Sizes, Window};

/// A document of which the beginning has been read.
pub struct PieceParser<'a> {
    window: Window<'a>,
    options: &'a ParseOptions,
}

impl<'a> PieceParser<'a> {
    /// `pieces` gives the next bytes, and `None` after the last. Errors: those of the document's encoding.
    pub fn open(pieces: &'a mut dyn FnMut() -> Option<Vec<u8>>, options: &'a ParseOptions) -> Result<Self, ParseError> {
        let window_max = if options.is_restored { RESTORED_WINDOW_BYTES_MAX } else { WINDOW_BYTES_MAX };
        let sizes =
            Sizes { first: FIRST_WINDOW_BYTES, step: WINDOW_BYTES, window_max, document_max: options.bytes_max };
        let window = Window::open(pieces, sizes)?;
        Ok(Self { window, options })
    }

    /// Whether the document is JSON, as [`crate::json::is_json`] has it.
    #[must_use]
    pub fn is_json(&self) -> bool {
        crate::input::is_json(self.window.text.as_bytes())
    }

    /// Sends the events of the document, and returns the number of its bytes.
    ///
    /// Errors: those of the whole text; a single text, comment or tag is longer than [`WINDOW_BYTES_MAX`]. After an error the sink
    /// has received a part of the events.
    pub fn parse_into(mut self, sink: &mut dyn EventSink) -> Result<usize, ParseError> {
        match self.is_json() {
            true => crate::json::parse_window(&mut self.window, sink)?,
            false => crate::parse::parse_window(&mut self.window, self.options, sink)?,
        }
        Ok(self.window.read_bytes)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::serialize::xml::XmlWriter;
    use proptest::prelude::*;

    /// The beginning of every document of these tests is shorter.
    const FIRST: usize = 260;

    fn whole(bytes: &[u8], options: &ParseOptions) -> Result<String, ParseError> {
        let mut writer = XmlWriter::default();
        match crate::input::is_json(bytes) {
            true => crate::json::parse_json_into(bytes, &mut writer)?,
            false => crate::parse_into(bytes, options, &mut writer)?,
        }
        Ok(writer.into_text())
    }

    fn in_pieces(bytes: &[u8], step: usize, window_max: usize, options: &ParseOptions) -> Result<String, ParseError> {
        let mut pieces = bytes.chunks(step);
        let mut next = || pieces.next().map(<[u8]>::to_vec);
        let sizes = Sizes { first: FIRST, step, window_max, document_max: options.bytes_max };
        let mut writer = XmlWriter::default();
        let read = PieceParser { window: Window::open(&mut next, sizes)?, options }.parse_into(&mut writer)?;
        assert_eq!(read, bytes.len());
        Ok(writer.into_text())
    }

    const CONTENT: [&str; 16] = [
        "<a/>",
        "<a b='1 > 0' c=\"&e;\">x</a>",
        "<p:a xmlns:p='u'>\r\n <p:b/></p:a>",
        "text\r",
        "\n  ",
        "é日本𝄞",
        "&e;&#x1D11E;&lt;",
        "&m;",
        "<!-- <a> - <b> -->",
        "<![CDATA[ <a> ]] <b> ]]>",
        "<?t <a> ? <b> ?>",
        "]]",
        "<a xml:space='preserve'> </a>",
        "<a>",
        "</b>",
        "&unknown;",
    ];

    const VALUES: [&str; 10] =
        ["{}", "[]", "12.50e3", "null", "\"é𝄞\\n\\u0001\"", "{\"a b\": [true, {}]}", "\n [ 1 ]", "false", "NaN", "[1"];

    /// Mostly parts that are well-formed: the last ones of a list are not.
    fn parts(all: &'static [&'static str], wrong: usize) -> impl Strategy<Value = Vec<&'static str>> {
        let (right, wrong) = all.split_at(all.len() - wrong);
        let part = prop_oneof![150 => prop::sample::select(right), 1 => prop::sample::select(wrong)];
        prop::collection::vec(part, 20..80)
    }

    fn utf_16(text: &str) -> Vec<u8> {
        format!("\u{FEFF}{text}").encode_utf16().flat_map(u16::to_le_bytes).collect()
    }

    proptest! {
        #[test]
        fn pieces_give_the_events_and_errors_of_the_whole_text(
            content in parts(&CONTENT, 3),
            values in parts(&VALUES, 2),
            step in 1usize..40,
            strip_whitespace in any::<bool>(),
        ) {
            let options = ParseOptions { strip_whitespace, ..ParseOptions::default() };
            let doctype = "<!DOCTYPE r [<!ENTITY e 'ä'><!ENTITY m '<m>&e;<!--c--></m>'>]>";
            let xml = format!("{doctype}<r>{}</r>\n<!-- end <r> -->\n", content.concat());
            let json = format!("[{}]\n", values.join(","));
            for text in [xml, json] {
                for bytes in [text.as_bytes().to_vec(), utf_16(&text)] {
                    prop_assert_eq!(in_pieces(&bytes, step, 1 << 20, &options), whole(&bytes, &options), "{}", text);
                }
            }
        }
    }

    #[test]
    fn encodings_and_invalid_bytes_are_as_in_the_whole_text() {
        let options = ParseOptions::default();
        let in_encoding = |label: &str, bytes: &[u8]| {
            let head = format!("<?xml version='1.0' encoding='{label}'?><r>{}", "<a/>\n".repeat(100));
            [head.as_bytes(), bytes, b"</r>"].concat()
        };
        for (bytes, is_valid) in [
            (in_encoding("ISO-8859-1", b"\xe4\xf6"), true),
            (in_encoding("Shift_JIS", b"\x93\xfa\x96\x7b"), true),
            (in_encoding("UTF-8", b"x\xe4y"), false),
            (in_encoding("US-ASCII", b"\xe4"), false),
            ([&in_encoding("UTF-8", b"")[..], b"\xe6\x97"].concat(), false),
            (in_encoding("UTF-8", b"<!-- never ends"), false),
            (in_encoding("UTF-8", b"</r><r>"), false),
            (Vec::new(), false),
        ] {
            for step in 1..8 {
                let found = in_pieces(&bytes, step, 1 << 20, &options);
                assert_eq!((found.is_ok(), &found), (is_valid, &whole(&bytes, &options)));
            }
        }
    }

    #[test]
    fn json_limits_are_reported_where_they_are_exceeded() {
        use crate::limits::{XML_DEPTH_MAX, XML_NAME_BYTES_MAX};
        let options = ParseOptions::default();
        let deep = format!("[\"é\",\n{}", "[".repeat(XML_DEPTH_MAX + 5));
        let long_key = format!("{{\n\"{}\": 1}}", "k".repeat(XML_NAME_BYTES_MAX + 1));
        for (text, column) in [(deep, XML_DEPTH_MAX), (long_key, XML_NAME_BYTES_MAX + 3)] {
            let error = whole(text.as_bytes(), &options).unwrap_err();
            assert_eq!((error.line, error.column as usize), (2, column), "{error}");
            assert_eq!(in_pieces(text.as_bytes(), 7, 1 << 20, &options), Err(error));
        }
    }

    #[test]
    fn a_text_is_limited_by_its_length_without_escapes() {
        let options = ParseOptions::default();
        for unit in ["&lt;&#x85;", "]]&gt;\r\n", "&#x1D11E;", "é&amp;"] {
            for before in ["<a b='>'>", "<a><![CDATA[<]]>", "<a><!--<-->", "<a><?p <?>"] {
                let text = format!("<r>{}{before}{}</a></r>", "<a/>".repeat(99), unit.repeat(120));
                let expected = whole(text.as_bytes(), &options).unwrap();
                for step in 1..12 {
                    assert_eq!(in_pieces(text.as_bytes(), step, 500, &options).as_ref(), Ok(&expected));
                    assert_eq!(in_pieces(expected.as_bytes(), step, 500, &options).as_ref(), Ok(&expected));
                }
            }
        }
        for length in 300..400 {
            let text = format!("<r>{}]]>{}</r>", "x".repeat(length), "x".repeat(99));
            assert!(in_pieces(text.as_bytes(), 1, 1 << 20, &options).is_err(), "{length}");
        }
        let sections = format!("<r>{}</r>", "<![CDATA[0123456789]]>".repeat(51));
        let error = in_pieces(sections.as_bytes(), 10, 500, &options).unwrap_err();
        assert!(error.message.contains("exceeds the limit of 500 bytes"), "{error}");
    }

    #[test]
    fn the_first_start_tag_may_end_beyond_the_first_window() {
        let options = ParseOptions::default();
        let text = format!("<!--{0}--><r a='{0}'><b/></r>", "x".repeat(FIRST));
        assert_eq!(in_pieces(text.as_bytes(), 10, 1 << 20, &options), Ok(whole(text.as_bytes(), &options).unwrap()));
    }

    #[test]
    fn the_parser_rejects_exactly_the_nesting_that_a_tree_cannot_have() {
        let options = ParseOptions::default();
        let max = crate::limits::XML_DEPTH_MAX;
        let xml = |depth: usize| format!("{}x<!--c-->{}", "<a b='1'>".repeat(depth), "</a>".repeat(depth));
        let json = |depth: usize| "[".repeat(depth) + &"]".repeat(depth);
        let number = |depth: usize| "[".repeat(depth - 1) + "1" + &"]".repeat(depth - 1);
        for depth in [max, max + 1] {
            for text in [xml(depth), json(depth), number(depth)] {
                let bytes = text.as_bytes();
                assert_eq!(crate::json::parse_document(bytes, &options).is_ok(), depth == max);
                assert_eq!(whole(bytes, &options).is_ok(), depth == max);
                assert_eq!(in_pieces(bytes, 4_096, 1 << 20, &options).is_ok(), depth == max);
            }
        }
        let restored = ParseOptions { is_restored: true, ..options };
        assert!(in_pieces(xml(max + 1).as_bytes(), 4_096, 1 << 20, &restored).is_ok());
    }

    #[test]
    fn a_single_text_and_the_document_are_bounded() {
        let options = ParseOptions::default();
        let many = format!("<r>{}</r>", "<a>text</a>".repeat(1_000));
        assert!(in_pieces(many.as_bytes(), 10, 500, &options).is_ok());
        for long in [
            format!("<r>{}\n<a>{}</a></r>", "<a/>".repeat(99), "x".repeat(999)),
            format!("[\n\"{}\"]", "x".repeat(999)),
        ] {
            let error = in_pieces(long.as_bytes(), 10, 500, &options).unwrap_err();
            assert!(error.message.contains("exceeds the limit of 500 bytes") && error.line == 2, "{error}");
        }
        let error = in_pieces(many.as_bytes(), 10, 500, &ParseOptions { bytes_max: 2_000, ..options }).unwrap_err();
        assert!(error.message.contains("exceeds the limit of 2000 bytes"), "{error}");
    }
}
