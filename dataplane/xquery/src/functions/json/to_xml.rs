//! `fn:json-to-xml`: converts JSON to elements of the namespace `fn` (F&O 3.1 §17.4.2).

use super::reader::{Event, Reader, Text};
use super::{Parsing, duplicate, options, string};
use crate::context::FN_NAMESPACE;
use crate::eval::CallContext;
use crate::functions::args::Args;
use hashbrown::HashSet;
use phoenixmldb_xdm::error::{Error, Result, fail};
use phoenixmldb_xdm::tree::ROW_BYTES;
use phoenixmldb_xdm::{EventSink, QName, Sequence, SinkError, TreeBuilder};

fn name(local: &str) -> QName {
    QName::new("", FN_NAMESPACE, local)
}

fn sink_error(error: SinkError) -> Box<Error> {
    fail("FOJS0001", error.to_string())
}

pub(super) fn json_to_xml(ctx: &mut CallContext<'_>, args: Vec<Sequence>) -> Result<Sequence> {
    let args = Args::new(args);
    let options = options(ctx, &args, Parsing::Xml)?;
    let Some(text) = args.text(0)? else { return Ok(Sequence::Empty) };
    let held = ctx.evaluator.dynamic.budget.held_bytes();
    let mut reader = Reader::new(&text);
    let mut builder = TreeBuilder::new(None).with_base_uri(ctx.static_context.base_uri.clone());
    builder.start_document().map_err(sink_error)?;
    let mut key: Option<Text<'_>> = None;
    let mut names: Vec<HashSet<String>> = Vec::new();
    // The depth of a member that is skipped, because an earlier one has the same key.
    let mut skipped: Option<usize> = None;
    let mut depth: usize = 0;
    while let Some(event) = reader.next()? {
        ctx.charge(1)?;
        if let Some(from) = skipped {
            match event {
                Event::StartObject | Event::StartArray => depth += 1,
                Event::EndObject | Event::EndArray => depth -= 1,
                _ => {}
            }
            if depth == from {
                skipped = None;
            }
            continue;
        }
        let (local, text) = match event {
            Event::Key(text) => {
                let plain = text.plain(&mut |unit| Ok(format!("\\u{unit:04X}")))?;
                let is_new = names.last_mut().is_none_or(|names| names.insert(plain.clone()));
                match (is_new, options.duplicates.as_str()) {
                    (false, "reject") => return Err(duplicate(&plain)),
                    (false, "use-first") => skipped = Some(depth),
                    _ => key = Some(text),
                }
                continue;
            }
            Event::EndObject | Event::EndArray => {
                depth -= 1;
                if event == Event::EndObject {
                    names.pop();
                }
                builder.end_element().map_err(sink_error)?;
                continue;
            }
            Event::StartObject => ("map", None),
            Event::StartArray => ("array", None),
            Event::String(text) => ("string", Some(text)),
            Event::Number(_) => ("number", None),
            Event::Boolean(_) => ("boolean", None),
            Event::Null => ("null", None),
        };
        ctx.hold(ROW_BYTES)?;
        builder.start_element(&name(local)).map_err(sink_error)?;
        if depth == 0 {
            builder.namespace("", FN_NAMESPACE).map_err(sink_error)?;
        }
        let has_escapes = |value: &str| options.escape && value.contains('\\');
        if let Some(text) = key.take() {
            let value = string(ctx, text, &options)?;
            ctx.hold(ROW_BYTES + value.len())?;
            builder.attribute(&QName::local("key"), &value, false).map_err(sink_error)?;
            if has_escapes(&value) {
                builder.attribute(&QName::local("escaped-key"), "true", false).map_err(sink_error)?;
            }
        }
        match (event, text) {
            (Event::StartObject, _) => {
                names.push(HashSet::new());
                depth += 1;
                continue;
            }
            (Event::StartArray, _) => {
                depth += 1;
                continue;
            }
            (_, Some(text)) => {
                let value = string(ctx, text, &options)?;
                ctx.hold(ROW_BYTES + value.len())?;
                if has_escapes(&value) {
                    builder.attribute(&QName::local("escaped"), "true", false).map_err(sink_error)?;
                }
                builder.text(&value).map_err(sink_error)?;
            }
            (Event::Number(text), _) => builder.text(text).map_err(sink_error)?,
            (Event::Boolean(value), _) => builder.text(if value { "true" } else { "false" }).map_err(sink_error)?,
            _ => {}
        }
        builder.end_element().map_err(sink_error)?;
    }
    builder.end_document().map_err(sink_error)?;
    ctx.evaluator.dynamic.budget.shrink_to(held);
    ctx.new_tree(builder)
}
