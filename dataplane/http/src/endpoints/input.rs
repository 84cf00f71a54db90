//! The body of a request to an endpoint, and the fields of forms as browsers and `fetch` send them.
//!
//! The `Cookie` of `headers` would drop all cookies, and with them the session, if one of them is not ASCII.

use super::disposition::Disposition;
use crate::body::{RequestBody, decode_text};
use crate::json;
use crate::limits::{ENDPOINT_BODY_BYTES_MAX, PARSED_VALUES_MAX, REQUEST_BYTES_MAX};
use crate::media::{ContentType, FORM};
use crate::memory::too_large;
use crate::parameters::{Parameters, quoted};
use axum::http::{HeaderMap, header};
use bytes::Bytes;
use encoding_rs::{Encoding, UTF_8};
use percent_encoding::percent_decode_str;
use phoenixmldb_proto::problem::Problem;
use phoenixmldb_types::Code;
use serde_json::value::RawValue;
use std::collections::BTreeMap;

const MULTIPART: &str = "multipart/form-data";

/// The field in which a browser names the encoding of a form.
const CHARSET_FIELD: &str = "_charset_";

pub(crate) struct Upload {
    pub(crate) name: String,
    pub(crate) kind: ContentType,
    pub(crate) bytes: Bytes,
}

pub(crate) enum Field {
    Text(String),
    /// The text of a member of a JSON object.
    Json(String),
    File(Upload),
}

pub(crate) struct Input {
    pub(crate) kind: ContentType,
    pub(crate) body: Bytes,
    /// `None` unless the body is a form or a JSON object, and fields were asked for.
    pub(crate) fields: Option<Vec<(String, Field)>>,
}

fn too_many_fields() -> Problem {
    Problem::new(Code::TooLarge, format!("the form has more than {PARSED_VALUES_MAX} fields"))
}

fn encoding(label: Option<&str>) -> Result<&'static Encoding, Problem> {
    let Some(label) = label else { return Ok(UTF_8) };
    let unknown = || Problem::invalid(format!("the charset {} is not supported", quoted(label))).help("send UTF-8");
    Encoding::for_label(label.as_bytes()).map(Encoding::output_encoding).ok_or_else(unknown)
}

fn url_encoded(body: &[u8], kind: &ContentType) -> Result<Vec<(String, Field)>, Problem> {
    let text = decode_text(body, kind)?;
    let named = text.split('&').find_map(|pair| pair.strip_prefix(CHARSET_FIELD)?.strip_prefix('='));
    let encoding = encoding(kind.charset.as_deref().or(named.filter(|label| !label.is_empty())))?;
    let fields = Parameters::parse_in(&text, encoding)?;
    Ok(fields.iter().map(|(name, value)| (name.to_owned(), Field::Text(value.to_owned()))).collect())
}

/// The name of the field that a part belongs to, and its file name.
fn names(disposition: &[u8], encoding: &'static Encoding) -> Result<(String, Option<String>), Problem> {
    let found = Disposition::parse(disposition, encoding).and_then(|it| Some((it.get("name")?, it.get("filename"))));
    found.ok_or_else(|| {
        Problem::invalid("the multipart form is malformed: a part has no valid Content-Disposition")
            .help(r#"give each part the header Content-Disposition: form-data; name="FIELD""#)
    })
}

async fn multipart(body: Bytes, content_type: &str) -> Result<Vec<(String, Field)>, Problem> {
    let malformed = |error: multer::Error| Problem::invalid(format!("the multipart form is malformed: {error}"));
    let boundary = multer::parse_boundary(content_type).map_err(malformed)?;
    let mut form = multer::Multipart::new(futures::stream::iter([Ok::<_, !>(body)]), boundary);
    let mut parts = Vec::new();
    let mut label = None;
    while let Some(part) = form.next_field().await.map_err(malformed)? {
        if parts.len() == PARSED_VALUES_MAX {
            return Err(too_many_fields());
        }
        let disposition =
            part.headers().get(header::CONTENT_DISPOSITION).map(|value| value.as_bytes().to_vec()).unwrap_or_default();
        let kind = ContentType::of(part.headers());
        let bytes = part.bytes().await.map_err(malformed)?;
        if label.is_none() && !bytes.is_empty() && names(&disposition, UTF_8)?.0 == CHARSET_FIELD {
            label = Some(String::from_utf8_lossy(&bytes).into_owned());
        }
        parts.push((disposition, kind, bytes));
        tokio::task::coop::consume_budget().await;
    }
    let charset = encoding(label.as_deref())?;
    let mut fields = Vec::new();
    for (disposition, kind, bytes) in parts {
        let (name, file_name) = names(&disposition, charset)?;
        let field = match file_name {
            // A browser sends this for a file input that was left empty.
            Some(file_name) if file_name.is_empty() && bytes.is_empty() => continue,
            Some(file_name) => {
                // Some clients send the whole path, which must not become part of a document name.
                let name = file_name.rsplit(['/', '\\']).next().unwrap_or_default().to_owned();
                Field::File(Upload { name, kind, bytes })
            }
            None => {
                let charset = Some(kind.charset.unwrap_or_else(|| charset.name().to_owned()));
                Field::Text(decode_text(&bytes, &ContentType { charset, essence: kind.essence })?)
            }
        };
        fields.push((name, field));
    }
    Ok(fields)
}

fn members(text: &str) -> Result<Vec<(String, Field)>, Problem> {
    if json::count_values(text) > PARSED_VALUES_MAX {
        return Err(too_many_fields());
    }
    let members: BTreeMap<String, &RawValue> = json::parse(text, "the request body")?;
    Ok(members.into_iter().map(|(name, value)| (name, Field::Json(value.get().to_owned()))).collect())
}

impl Input {
    pub(crate) async fn read(headers: &HeaderMap, body: &mut RequestBody) -> Result<Self, Problem> {
        Ok(Self {
            kind: ContentType::of(headers),
            body: body.read_bytes(ENDPOINT_BODY_BYTES_MAX).await?.into(),
            fields: None,
        })
    }

    pub(crate) fn empty() -> Self {
        Self { kind: ContentType::of(&HeaderMap::new()), body: Bytes::new(), fields: None }
    }

    /// Parses the fields of the body, if it has any. `reservation` accounts for their memory.
    pub(crate) async fn parse_fields(
        &mut self,
        headers: &HeaderMap,
        reservation: &mut RequestBody,
    ) -> Result<(), Problem> {
        if self.fields.is_some() || self.body.is_empty() {
            return Ok(());
        }
        let is_text = self.kind.essence == FORM || self.kind.is_json();
        if is_text && self.body.len() > REQUEST_BYTES_MAX {
            return Err(too_large("a form", REQUEST_BYTES_MAX).help("send files as multipart/form-data"));
        }
        self.fields = match self.kind.essence.as_str() {
            FORM => Some(url_encoded(&self.body, &self.kind)?),
            MULTIPART => {
                let content_type = headers.get(header::CONTENT_TYPE).and_then(|value| value.to_str().ok());
                Some(multipart(self.body.clone(), content_type.unwrap_or_default()).await?)
            }
            _ if self.kind.is_json() => {
                let text = decode_text(&self.body, &self.kind)?;
                text.trim_start().starts_with('{').then(|| members(&text)).transpose()?
            }
            _ => None,
        };
        reservation.reserve_parsed(self.body.len(), self.fields.as_ref().map_or(0, Vec::len))
    }
}

/// The cookies of a request, with the percent-encoding of `web:cookie` undone.
pub(crate) fn cookies(headers: &HeaderMap) -> Vec<(String, String)> {
    let mut cookies = Vec::new();
    for line in headers.get_all(header::COOKIE) {
        for (name, value) in String::from_utf8_lossy(line.as_bytes()).split(';').filter_map(|pair| pair.split_once('='))
        {
            let value = value.trim().trim_matches('"');
            let decoded = percent_decode_str(value).decode_utf8().unwrap_or(value.into());
            cookies.push((name.trim().to_owned(), decoded.into_owned()));
        }
    }
    cookies
}
