//! What the [libraries of the BaseX dialect](crate::basex) cannot express in XQuery. These functions are internal.

use super::args::{Args, strings};
use super::signature::{Depends, FunctionEntry, function};
use crate::eval::CallContext;
use crate::limits::SESSION_BYTES_MAX;
use crate::web::SessionEdit;
use phoenixmldb_xdm::error::{Result, fail};
use phoenixmldb_xdm::input::decode_text;
use phoenixmldb_xdm::{Atomic, Sequence};

const HOST: &str = "urn:phoenixmldb:host";

/// Only the coordinator has the state, and calls must keep their order.
const fn stateful(entry: FunctionEntry) -> FunctionEntry {
    entry.depends(Depends::Documents).depends(Depends::Outside)
}

pub(super) const TABLE: &[FunctionEntry] = &[
    stateful(function(HOST, "state", &["xs:string"], "item()*", state)),
    stateful(function(HOST, "set-state", &["xs:string", "item()*"], "item()*", set_state)),
    stateful(function(HOST, "begin-session", &["xs:string"], "item()*", |ctx, args| {
        edit_session(ctx, SessionEdit::Begin(Args::new(args).text_or_empty(0)?.to_string()))
    })),
    stateful(function(HOST, "edit-session", &["xs:string", "xs:string?", "xs:string"], "item()*", set_attribute)),
    stateful(function(HOST, "close-session", &[], "item()*", |ctx, _| edit_session(ctx, SessionEdit::Close))),
    function(HOST, "request", &["xs:string"], "xs:string?", request).depends(Depends::Documents),
    function(HOST, "files", &["xs:string"], "xs:string*", files).depends(Depends::Documents),
    function(HOST, "media-type", &["xs:string"], "xs:string?", |ctx, args| {
        let path = Args::new(args).text_or_empty(0)?;
        Ok(strings(ctx.dynamic().resolver.request().and_then(|request| (request.media_type_of?)(&path))))
    })
    .depends(Depends::Documents),
    function(HOST, "decode", &["xs:base64Binary", "xs:string?"], "xs:string", decode),
    function(HOST, "utf-8", &["xs:string"], "xs:base64Binary", |_, args| {
        Ok(Atomic::Base64Binary(Args::new(args).text_or_empty(0)?.as_bytes().to_vec().into()).into())
    }),
];

fn state(ctx: &mut CallContext<'_>, args: Vec<Sequence>) -> Result<Sequence> {
    ctx.evaluator.dynamic.require_approved("read the session")?;
    Ok(ctx.evaluator.attributes.get(&Args::new(args).text_or_empty(0)?).cloned().unwrap_or_default())
}

fn set_state(ctx: &mut CallContext<'_>, args: Vec<Sequence>) -> Result<Sequence> {
    ctx.evaluator.dynamic.require_approved("change the session")?;
    let mut args = Args::new(args);
    let key = args.text_or_empty(0)?;
    ctx.dynamic().budget.retain((key.len() + size_of::<Sequence>()) as u64)?;
    ctx.evaluator.attributes.insert(key, args.take(1));
    Ok(Sequence::Empty)
}

/// Takes the name of the attribute, its entry, and the whole session with it.
fn set_attribute(ctx: &mut CallContext<'_>, args: Vec<Sequence>) -> Result<Sequence> {
    let args = Args::new(args);
    let entry = args.text(1)?.map(|entry| entry.to_string());
    if entry.is_some() && args.text_or_empty(2)?.len() > SESSION_BYTES_MAX {
        let message = format!("the session exceeds {SESSION_BYTES_MAX} bytes; keep large values in a container");
        return Err(fail("FOER0000", message));
    }
    edit_session(ctx, SessionEdit::Set { name: args.text_or_empty(0)?.to_string(), entry })
}

#[allow(clippy::unnecessary_wraps, reason = "it ends function bodies")]
fn edit_session(ctx: &mut CallContext<'_>, edit: SessionEdit) -> Result<Sequence> {
    ctx.dynamic().resolver.edit_session(edit);
    Ok(Sequence::Empty)
}

fn request(ctx: &mut CallContext<'_>, args: Vec<Sequence>) -> Result<Sequence> {
    let request = super::web::request(ctx)?;
    Ok(strings(match Args::new(args).text_or_empty(0)?.as_str() {
        "origin" => Some(request.origin.as_str()),
        "client-address" => Some(request.client_address.as_str()),
        "session-id" => Some(request.session_id.as_str()),
        "next-session-id" => Some(request.next_session_id.as_str()),
        "session" => request.session.as_deref(),
        _ => None,
    }))
}

/// The paths of the files below a URI, relative to it. For the URI of a file, that is the empty string.
fn files(ctx: &mut CallContext<'_>, args: Vec<Sequence>) -> Result<Sequence> {
    let path = crate::basex::file_path(&Args::new(args).text_or_empty(0)?);
    let Some((path, files)) = path.zip(ctx.evaluator.dynamic.resolver.application_files()) else {
        return Ok(Sequence::Empty);
    };
    if files.contains_key(&path) {
        return Ok(strings([""]));
    }
    let folder = path + "/";
    Ok(strings(files.range(folder.clone()..).map_while(|(file, _)| file.strip_prefix(&folder))))
}

fn decode(_: &mut CallContext<'_>, args: Vec<Sequence>) -> Result<Sequence> {
    let args = Args::new(args);
    let Some(Atomic::Base64Binary(bytes)) = args.atomic(0)? else { return Err(fail("XPTY0004", "expected bytes")) };
    let text = decode_text(&bytes, args.text(1)?.as_deref())?;
    match text.chars().find(|character| !phoenixmldb_xdm::names::is_xml_char(*character)) {
        Some(found) => {
            Err(fail("FOUT1190", format!("the text contains {found:?}, which is not a valid XML character")))
        }
        None => Ok(Sequence::string(text)),
    }
}
