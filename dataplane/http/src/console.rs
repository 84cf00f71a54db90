//! Serves the files of the web console, which `build.rs` embeds from `ui/`.

use crate::parameters::quoted;
use crate::write_id::digest;
use axum::http::{HeaderMap, StatusCode, header};
use axum::response::{IntoResponse, Redirect, Response};
use phoenixmldb_proto::admin::GetSignInResponse;
use phoenixmldb_proto::problem::Problem;
use phoenixmldb_types::Access;
use std::sync::LazyLock;

const FILES: &[(&str, &[u8])] = include!(concat!(env!("OUT_DIR"), "/console_files.rs"));

/// Only the console's own files can run, and no string can become markup or code.
const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; connect-src 'self'; font-src 'self'; \
                      img-src 'self' data:; base-uri 'none'; form-action 'none'; frame-ancestors 'none'; \
                      frame-src 'self'; require-trusted-types-for 'script'";

/// The page whose sandboxed frame shows the result of a stylesheet.
const PREVIEW: &str = "preview.html";

/// The frame inherits this policy: a result can style itself, but can neither run nor load anything.
const PREVIEW_POLICY: &str = "default-src 'none'; style-src 'unsafe-inline'; img-src data:; base-uri 'none'; \
                              form-action 'none'; frame-ancestors 'self'";

/// One tag for all files, so that a browser reloads them after an upgrade.
static TAG: LazyLock<String> = LazyLock::new(|| hex::encode(digest(FILES.iter().map(|(_, content)| content))));

fn media_type(name: &str) -> &'static str {
    match name.rsplit('.').next().unwrap_or_default() {
        "html" => "text/html; charset=utf-8",
        "js" | "mjs" => "text/javascript; charset=utf-8",
        "css" => "text/css; charset=utf-8",
        "json" => "application/json",
        "xml" => "application/xml",
        "svg" => "image/svg+xml",
        "png" => "image/png",
        "woff2" => "font/woff2",
        _ => "text/plain; charset=utf-8",
    }
}

/// [`POLICY`], which also lets the console redeem codes at the identity providers.
fn policy(access: &Access) -> String {
    let mut sources = "connect-src 'self'".to_owned();
    for provider in GetSignInResponse::from(access).providers {
        let url = provider.token_endpoint.split('?').next().unwrap_or_default();
        if !url.contains(|c: char| !c.is_ascii_graphic() || ";,'*".contains(c)) {
            sources = format!("{sources} {url}");
        }
    }
    POLICY.replace("connect-src 'self'", &sources)
}

pub(crate) fn serve(path: &str, headers: &HeaderMap, access: &Access) -> Result<Response, Problem> {
    let name = match path.strip_prefix("/ui/") {
        None => return Ok(Redirect::temporary("ui/").into_response()),
        Some("") => "index.html",
        Some(name) => name,
    };
    let (_, content) = FILES.iter().find(|(known, _)| *known == name).ok_or_else(|| {
        Problem::invalid(format!("the console has no file {}", quoted(name))).with_status(StatusCode::NOT_FOUND)
    })?;
    let policy = match name {
        PREVIEW => PREVIEW_POLICY.to_owned(),
        "index.html" => policy(access),
        _ => POLICY.to_owned(),
    };
    // The policy changes with the providers.
    let version = hex::encode(digest([&*TAG, &policy]));
    let tag = format!("\"{version}\"");
    let head = [(header::ETAG, tag.as_str()), (header::CONTENT_SECURITY_POLICY, &policy)];
    let cached = headers.get(header::IF_NONE_MATCH).and_then(|tags| tags.to_str().ok());
    if cached.is_some_and(|tags| tags.contains(&version)) {
        return Ok((StatusCode::NOT_MODIFIED, head, ()).into_response());
    }
    Ok((head, [(header::CONTENT_TYPE, media_type(name))], *content).into_response())
}
