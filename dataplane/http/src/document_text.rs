//! The text of an uploaded document: transcoded if the request names a `charset`, and checked against its media type.

use crate::body::RequestBody;
use crate::limits::DOCUMENT_HEAD_BYTES;
use crate::media::{ContentType, unsupported};
use crate::parameters::quoted;
use bytes::Bytes;
use encoding_rs::{Decoder, DecoderResult, Encoding, UTF_8};
use phoenixmldb_proto::problem::Problem;
use phoenixmldb_types::Code;
use phoenixmldb_xdm::input::is_json;

/// Makes the XML declaration of UTF-8 text declare UTF-8. Text that was held as a string keeps the declaration of the
/// file that it once came from.
pub(crate) fn declare_utf8(mut text: Vec<u8>) -> Vec<u8> {
    let value = || {
        let head = String::from_utf8_lossy(&text[..text.len().min(DOCUMENT_HEAD_BYTES)]);
        let (declaration, _) = head.split_once("?>")?;
        let attributes = declaration.trim_start_matches('\u{FEFF}').strip_prefix("<?xml")?;
        if !attributes.is_ascii() || !attributes.starts_with(char::is_whitespace) {
            return None;
        }
        let literal = attributes.split_once("encoding")?.1.trim_start().strip_prefix('=')?.trim_start();
        let quote = literal.chars().next().filter(|quote| matches!(quote, '"' | '\''))?;
        let start = declaration.len() - literal.len() + 1;
        Some(start..start + literal[1..].find(quote)?)
    };
    if let Some(range) = value() {
        text.splice(range, *b"UTF-8");
    }
    text
}

pub(crate) struct DocumentText {
    pub(crate) body: RequestBody,
    kind: ContentType,
    /// `None` if the bytes pass through unchanged, and after the end.
    decoder: Option<Decoder>,
    is_head_checked: bool,
}

impl DocumentText {
    pub(crate) fn new(body: RequestBody, kind: ContentType) -> Result<Self, Problem> {
        if !(kind.is_xml() || kind.is_json() || kind.is_unspecific()) {
            let message = format!("a document cannot have the Content-Type {}", quoted(&kind.essence));
            return Err(unsupported(message).help("send application/xml, application/json, or no Content-Type"));
        }
        let encoding = kind.charset.as_deref().map(|label| {
            Encoding::for_label_no_replacement(label.as_bytes())
                .ok_or_else(|| unsupported(format!("unknown charset {}", quoted(label))).help("send UTF-8"))
        });
        // The parser validates UTF-8 itself, and reports the line of an invalid byte.
        let decoder = encoding.transpose()?.filter(|encoding| *encoding != UTF_8).map(Encoding::new_decoder);
        Ok(Self { body, kind, decoder, is_head_checked: false })
    }

    async fn next_decoded(&mut self) -> Result<Option<Bytes>, Problem> {
        let chunk = self.body.next().await?;
        let Some(decoder) = &mut self.decoder else { return Ok(chunk) };
        let input = chunk.as_deref().unwrap_or_default();
        let capacity = decoder.max_utf8_buffer_length_without_replacement(input.len()).unwrap_or_default();
        let mut text = String::with_capacity(capacity);
        if decoder.decode_to_string_without_replacement(input, &mut text, chunk.is_none()).0
            != DecoderResult::InputEmpty
        {
            let message =
                format!("the document is not valid {}, the charset of the request", decoder.encoding().name());
            return Err(Problem::new(Code::MalformedDocument, message));
        }
        if chunk.is_none() {
            self.decoder = None;
        }
        Ok(Some(text.into()))
    }

    fn check_format(&self, head: &[u8]) -> Result<(), Problem> {
        let content = match is_json(head) {
            true if self.kind.is_xml() => "is JSON",
            false if self.kind.is_json() && !head.trim_ascii().is_empty() => {
                "does not begin with an object or an array"
            }
            _ => return Ok(()),
        };
        let message = format!("the Content-Type is {}, but the document {content}", self.kind.essence);
        Err(Problem::new(Code::MalformedDocument, message).help("correct or omit the Content-Type"))
    }

    /// The next chunk, or `None` at the end.
    pub(crate) async fn next(&mut self) -> Result<Option<Bytes>, Problem> {
        if std::mem::replace(&mut self.is_head_checked, true) {
            return self.next_decoded().await;
        }
        let mut head = Vec::new();
        while head.len() < DOCUMENT_HEAD_BYTES
            && let Some(chunk) = self.next_decoded().await?
        {
            head.extend_from_slice(&chunk);
        }
        self.check_format(&head)?;
        Ok(Some(if self.kind.charset.is_some() { declare_utf8(head) } else { head }.into()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_encoding_of_an_xml_declaration_is_replaced() {
        let declared = |text: &str| String::from_utf8(declare_utf8(text.into())).unwrap();
        assert_eq!(
            declared("<?xml version='1.0' encoding = 'utf-16'?><ä/>"),
            "<?xml version='1.0' encoding = 'UTF-8'?><ä/>"
        );
        assert_eq!(declared("\u{FEFF}<?xml encoding=\"latin1\"?>"), "\u{FEFF}<?xml encoding=\"UTF-8\"?>");
        for unchanged in
            ["<?xml version='1.0'?><a encoding='x'/>", "<?xml-model encoding='x'?>", "<?xml encoding='?>", "{}"]
        {
            assert_eq!(declared(unchanged), unchanged);
        }
    }
}
