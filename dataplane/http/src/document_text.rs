//! The text of an uploaded document: transcoded if the request names a `charset`, and checked against its media type.
//! The content of a binary document passes through unchanged.

use crate::binary::{Upload, may_be_markup};
use crate::body::RequestBody;
use crate::context::Context;
use crate::limits::DOCUMENT_HEAD_BYTES;
use crate::media::{ContentType, unsupported};
use crate::parameters::quoted;
use base64::Engine;
use bytes::Bytes;
use encoding_rs::{Decoder, DecoderResult, Encoding, UTF_8};
use phoenixmldb_proto::problem::Problem;
use phoenixmldb_types::limits::STREAMED_DOCUMENT_BYTES_MAX;
use phoenixmldb_types::{Code, MediaType};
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

/// The content that the JSON members `content` and `contentBase64` of `what` stand for.
pub(crate) fn content_of_members(
    text: Option<String>,
    encoded: Option<String>,
    is_binary: bool,
    what: &str,
) -> Result<Vec<u8>, Problem> {
    match (text, encoded) {
        (Some(text), None) if is_binary => Ok(text.into_bytes()),
        (Some(text), None) => Ok(declare_utf8(text.into_bytes())),
        (None, Some(encoded)) => base64::engine::general_purpose::STANDARD
            .decode(encoded)
            .map_err(|error| Problem::invalid(format!("contentBase64 of {what} is not valid: {error}"))),
        _ => Err(Problem::invalid(format!("{what} must have exactly one of content and contentBase64"))),
    }
}

pub(crate) struct DocumentText {
    pub(crate) body: RequestBody,
    kind: ContentType,
    /// Present for a binary document.
    pub(crate) media_type: Option<MediaType>,
    /// What has been read of the body to tell whether it is binary.
    peeked: Option<Bytes>,
    /// `None` if the bytes pass through unchanged, and after the end.
    decoder: Option<Decoder>,
    is_head_checked: bool,
}

impl DocumentText {
    pub(crate) async fn open(context: &Context, mut body: RequestBody) -> Result<Self, Problem> {
        let kind = ContentType::of(&context.headers);
        let mut head = Vec::new();
        let media_type = match Upload::of(context)? {
            Upload::Parsed => None,
            Upload::Binary(media_type) => Some(media_type),
            Upload::BinaryUnlessMarkup(media_type) => {
                body.check_declared_size("the document", STREAMED_DOCUMENT_BYTES_MAX)?;
                if body.is_large() {
                    context.services.authenticate().await?;
                }
                while head.len() < DOCUMENT_HEAD_BYTES
                    && let Some(chunk) = body.next().await?
                {
                    head.extend_from_slice(&chunk);
                }
                (!may_be_markup(&head)).then_some(media_type)
            }
        };
        let peeked = (!head.is_empty()).then(|| Bytes::from(head));
        let encoding = kind.charset.as_deref().filter(|_| media_type.is_none()).map(|label| {
            Encoding::for_label_no_replacement(label.as_bytes())
                .ok_or_else(|| unsupported(format!("unknown charset {}", quoted(label))).help("send UTF-8"))
        });
        // The parser validates UTF-8 itself, and reports the line of an invalid byte.
        let decoder = encoding.transpose()?.filter(|encoding| *encoding != UTF_8).map(Encoding::new_decoder);
        let is_head_checked = media_type.is_some();
        Ok(Self { body, kind, media_type, peeked, decoder, is_head_checked })
    }

    async fn next_decoded(&mut self) -> Result<Option<Bytes>, Problem> {
        let chunk = if self.peeked.is_some() { self.peeked.take() } else { self.body.next().await? };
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
