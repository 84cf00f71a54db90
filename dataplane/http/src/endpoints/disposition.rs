//! The `Content-Disposition` header of a part of a form (RFC 7578 and RFC 8187).
//!
//! `multer` searches the header for substrings, and so misses a parameter whose name also occurs within a value.

use encoding_rs::Encoding;
use percent_encoding::percent_decode_str;

/// The parameters of the header, with names in lower case.
pub(super) struct Disposition(Vec<(String, String)>);

/// The parameters that are used. Only the first of each is kept, because the header can be as long as the body.
const PARAMETERS: [&str; 4] = ["name", "name*", "filename", "filename*"];

/// Splits the text after an opening quote into the value and the rest. Browsers do not escape backslashes, so one is
/// an escape only before another backslash, or before a quote that is not the last.
fn unquote(text: &str) -> Option<(String, &str)> {
    let mut value = String::new();
    let mut characters = text.chars();
    loop {
        let character = characters.next()?;
        let rest = characters.as_str();
        match character {
            '"' => return Some((value, rest)),
            '\\' if rest.starts_with('\\') || rest.strip_prefix('"').is_some_and(|after| after.contains('"')) => {
                value.extend(characters.next());
            }
            _ => value.push(character),
        }
    }
}

/// Decodes a value of the form `charset'language'percent-encoded`.
fn extended(value: &str) -> Option<String> {
    let (charset, rest) = value.split_once('\'')?;
    let bytes: Vec<u8> = percent_decode_str(rest.split_once('\'')?.1).collect();
    Some(Encoding::for_label(charset.as_bytes())?.decode_without_bom_handling(&bytes).0.into_owned())
}

impl Disposition {
    /// `None`: a quote is not closed.
    pub(super) fn parse(header: &[u8], encoding: &'static Encoding) -> Option<Self> {
        let text =
            std::str::from_utf8(header).map_or_else(|_| encoding.decode_without_bom_handling(header).0, Into::into);
        let mut parameters: Vec<(String, String)> = Vec::new();
        let mut rest: &str = &text;
        while let Some((before, after)) = rest.split_once('=') {
            let name = before.rsplit(';').next().unwrap_or_default().trim().to_ascii_lowercase();
            let (value, following) = match after.trim_start().strip_prefix('"') {
                Some(quoted) => unquote(quoted)?,
                None => {
                    let (token, following) = after.split_once(';').unwrap_or((after, ""));
                    (token.trim().to_owned(), following)
                }
            };
            if PARAMETERS.contains(&name.as_str()) && parameters.iter().all(|(known, _)| *known != name) {
                parameters.push((name, value));
            }
            rest = following;
        }
        Some(Self(parameters))
    }

    /// The value of `name` or `filename`. The form with an asterisk takes precedence, if it can be decoded.
    pub(super) fn get(&self, name: &str) -> Option<String> {
        let find = |wanted: &str| self.0.iter().find(|(known, _)| known == wanted).map(|(_, value)| value.as_str());
        let encoded = find(&format!("{name}*"));
        encoded.and_then(extended).or_else(|| find(name).or(encoded).map(str::to_owned))
    }
}
