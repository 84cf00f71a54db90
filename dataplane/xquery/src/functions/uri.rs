//! URIs: `fn:resolve-uri` and the escaping functions — F&O 3.1 §6.

use super::args::Args;
use super::signature::{Depends, FunctionEntry, fun};
use crate::eval::CallContext;
use oxiri::{Iri, IriRef};
use phoenixmldb_xdm::Str;
use phoenixmldb_xdm::atomic::Atomic;
use phoenixmldb_xdm::error::{Result, fail, quoted};
use phoenixmldb_xdm::sequence::Sequence;
use std::borrow::Cow;

pub(super) const TABLE: &[FunctionEntry] = &[
    fun("resolve-uri", &["xs:string?", "xs:string"], "xs:anyURI?", resolve_uri).required(1).depends(Depends::Context),
    fun("encode-for-uri", &["xs:string?"], "xs:string", encode_for_uri),
    fun("iri-to-uri", &["xs:string?"], "xs:string", iri_to_uri),
    fun("escape-html-uri", &["xs:string?"], "xs:string", escape_html_uri),
];

/// A text in which all characters that no URI has are escaped, as `%20` for a blank. People write links with them, and
/// browsers understand them so; the `\` of Windows is a `/` there. A host and a `%` stay as they are: an escape would give
/// them another meaning.
fn escaped(text: &str) -> Cow<'_, str> {
    if IriRef::parse(text).is_ok() {
        return Cow::Borrowed(text);
    }
    let is_scheme = |text: &str| text.chars().all(|c| c.is_ascii_alphanumeric() || "+-.".contains(c));
    let host = text.find("//").filter(|at| *at == 0 || text[..*at].strip_suffix(':').is_some_and(is_scheme));
    let behind_host = host.map_or(0, |at| {
        let host = at + "//".len();
        text[host..].find(['/', '?', '#']).map_or(text.len(), |end| host + end)
    });
    let (host, path) = text.split_at(behind_host);
    let (path, query) = path.split_at(path.find(['?', '#']).unwrap_or(path.len()));
    let is_allowed = |c: char| "%:".contains(c) || IriRef::parse(&*c.encode_utf8(&mut [0; 4])).is_ok();
    Cow::Owned(format!("{host}{}{}", escape(&path.replace('\\', "/"), is_allowed), escape(query, is_allowed)))
}

/// Resolves a URI reference against a base. `None` when either is malformed, or when there is no base for a relative
/// reference.
#[must_use]
pub(crate) fn resolve(relative: &str, base: Option<&str>) -> Option<String> {
    let reference = escaped(relative);
    if Iri::parse(&*reference).is_ok() {
        return Some(relative.to_owned());
    }
    let base = escaped(base?);
    let resolved = Iri::parse(&*base).ok()?.resolve(&IriRef::parse(&*reference).ok()?);
    resolved.ok().map(|resolved| resolved.into_inner())
}

/// Whether a text is a URI or a relative reference, as people write them.
#[must_use]
pub(crate) fn is_reference(text: &str) -> bool {
    IriRef::parse(&*escaped(text)).is_ok()
}

fn resolve_uri(ctx: &mut CallContext<'_>, args: Vec<Sequence>) -> Result<Sequence> {
    let args = Args::new(args);
    let Some(relative) = args.text(0)? else { return Ok(Sequence::Empty) };
    let relative = relative.trim();
    let any_uri = |text: String| Ok(Sequence::from(Atomic::AnyUri(Str::from(text))));
    if !is_reference(relative) {
        let is_percent = is_reference(&relative.replace('%', "%25"));
        let hint = if is_percent { ": write a literal \"%\" as \"%25\"" } else { "" };
        return Err(fail("FORG0002", format!("{} is not a valid URI{hint}", quoted(relative))));
    }
    if let Some(absolute) = resolve(relative, None) {
        return any_uri(absolute);
    }
    let base = match args.text(1)? {
        Some(base) => base,
        None => ctx.static_context.base_uri.clone().ok_or_else(|| fail("FONS0005", "the static base URI is absent"))?,
    };
    if resolve(&base, None).is_none() || base.contains('#') {
        return Err(fail(
            "FORG0002",
            format!("{} is not an absolute URI without a fragment identifier", quoted(&base)),
        ));
    }
    let resolved = resolve(relative, Some(&base));
    any_uri(resolved.ok_or_else(|| {
        fail("FORG0009", format!("{} cannot be resolved against {}", quoted(relative), quoted(&base)))
    })?)
}

/// Percent-encodes the UTF-8 bytes of all characters that `keep` rejects.
fn escape(text: &str, keep: impl Fn(char) -> bool) -> String {
    let mut out = String::with_capacity(text.len());
    let mut buffer = [0; 4];
    for c in text.chars() {
        if keep(c) {
            out.push(c);
        } else {
            for byte in c.encode_utf8(&mut buffer).bytes() {
                out.push('%');
                out.extend([byte >> 4, byte & 15].map(|half| char::from(b"0123456789ABCDEF"[usize::from(half)])));
            }
        }
    }
    out
}

/// Escapes everything but unreserved characters.
pub(crate) fn encode_component(text: &str) -> String {
    escape(text, |c| c.is_ascii_alphanumeric() || "-_.~".contains(c))
}

fn encode_for_uri(_: &mut CallContext<'_>, args: Vec<Sequence>) -> Result<Sequence> {
    Ok(Sequence::string(encode_component(&Args::new(args).text_or_empty(0)?)))
}

/// Escapes the characters that cannot occur anywhere in a URI.
pub(crate) fn encode_iri(text: &str) -> String {
    escape(text, |c| c.is_ascii_graphic() && !"<>\"{}|\\^`".contains(c))
}

fn iri_to_uri(_: &mut CallContext<'_>, args: Vec<Sequence>) -> Result<Sequence> {
    Ok(Sequence::string(encode_iri(&Args::new(args).text_or_empty(0)?)))
}

fn escape_html_uri(_: &mut CallContext<'_>, args: Vec<Sequence>) -> Result<Sequence> {
    Ok(Sequence::string(escape(&Args::new(args).text_or_empty(0)?, |c| (' '..='~').contains(&c))))
}
