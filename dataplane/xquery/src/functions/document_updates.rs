//! Updating functions that store, copy, move and delete documents and change their metadata. They only add entries to the
//! pending update list, which the database applies.

use super::args::Args;
use super::documents::absolute;
use super::signature::{Depends, FunctionEntry, function};
use crate::approval::Subject;
use crate::context::DATABASE_NAMESPACE;
use crate::eval::CallContext;
use phoenixmldb_xdm::error::{Result, fail, quoted};
use phoenixmldb_xdm::update::{DocumentAction, Update};
use phoenixmldb_xdm::{Atomic, Function, Item, Map, NodeKind, Sequence, Str};

pub(super) const TABLE: &[FunctionEntry] = &[
    updating("put", &["item()", "item()", "map(*)"], put).required(2),
    updating("copy", &["item()", "item()", "map(*)"], copy).required(2),
    updating("move", &["item()", "item()", "map(*)"], move_document).required(2),
    updating("delete", &["item()", "map(*)"], delete).required(1),
    updating("set-metadata", &["item()", "map(*)"], set_metadata_map),
    updating("set-metadata", &["item()", "xs:string", "xs:anyAtomicType"], set_metadata_value),
    updating("set-label", &["item()", "xs:string?"], set_label),
    updating("remove-metadata", &["item()", "xs:string*"], remove_metadata),
    updating("approve", &["item()*", "xs:string"], approve),
];

const fn updating(
    local: &'static str,
    params: &'static [&'static str],
    run: fn(&mut CallContext<'_>, Vec<Sequence>) -> Result<Sequence>,
) -> FunctionEntry {
    function(DATABASE_NAMESPACE, local, params, "empty-sequence()", run)
        .depends(Depends::Outside)
        .depends(Depends::Documents)
        .updating()
}

#[derive(Default)]
struct Options {
    metadata: Option<Vec<(Str, Str)>>,
    label: Option<Str>,
    media_type: Option<Str>,
    if_version: Option<u64>,
    if_exists: bool,
    overwrite: bool,
}

impl Options {
    /// Reads the argument at `at`, if it is given. Errors: FORG0001 for an option that is not `allowed`, because ignoring a
    /// misspelled condition would lose data; XPTY0004 for a value of the wrong type.
    fn read(args: &Args, at: usize, allowed: &[&str]) -> Result<Self> {
        let mut options = Self::default();
        if args.count() <= at {
            return Ok(options);
        }
        let map = args.map(at)?;
        for (key, value) in map.iter() {
            let key = key.to_str();
            let wrong = |expected: &str| fail("XPTY0004", format!("the option {key} must be {expected}"));
            let flag = || match value.single() {
                Some(Item::Atomic(Atomic::Boolean(flag) | Atomic::JsonBoolean(flag))) => Ok(flag),
                _ => Err(wrong("true() or false()")),
            };
            match Some(key.as_str()).filter(|key| allowed.contains(key)) {
                Some("metadata") => match value.single() {
                    Some(Item::Function(Function::Map(values))) => options.metadata = Some(metadata_of(&values)?),
                    _ => return Err(wrong("a map")),
                },
                // A path that selects nothing must not publish a document.
                Some("label") => match single_text(value)?.filter(|text| !text.is_empty()) {
                    Some(text) => options.label = Some(if text.as_str() == "-" { Str::default() } else { text }),
                    None => return Err(wrong("a label, or '-' for none")),
                },
                Some("media-type") => options.media_type = Some(single_text(value)?.ok_or_else(|| wrong("a string"))?),
                Some("if-version") => {
                    let version = single_text(value)?.and_then(|text| text.trim().parse::<u64>().ok());
                    options.if_version = Some(version.ok_or_else(|| wrong("a version, or 0 for no document"))?);
                }
                Some("if-exists") => options.if_exists = flag()?,
                Some("overwrite") => options.overwrite = flag()?,
                _ => {
                    let message = format!("unknown option {}; expected one of: {}", quoted(&key), allowed.join(", "));
                    return Err(fail("FORG0001", message));
                }
            }
        }
        Ok(options)
    }
}

/// `None` unless the value atomizes to exactly one item.
fn single_text(value: &Sequence) -> Result<Option<Str>> {
    let values = value.atomize()?;
    Ok(values.first().filter(|_| values.len() == 1).map(Atomic::to_str))
}

fn metadata_of(map: &Map) -> Result<Vec<(Str, Str)>> {
    let mut values = Vec::with_capacity(map.len());
    for (key, value) in map.iter() {
        let key = key.to_str();
        let Some(value) = single_text(value)? else {
            return Err(fail("XPTY0004", format!("the metadata key {} must have exactly one value", quoted(&key))));
        };
        values.push((key, value));
    }
    Ok(values)
}

/// The URI of the document that an argument means. A document node stands for itself, and any other item for a URI.
fn uri_of(ctx: &CallContext<'_>, args: &Args, at: usize) -> Result<Str> {
    match args.get(at).first() {
        Some(Item::Node(node)) if node.kind() == NodeKind::Document => {
            let uri = node.tree.document_uri().filter(|_| ctx.dynamic().resolver.is_stored(&node)).cloned();
            let message = match node.tree.facts() {
                Some(_) => {
                    "the document node is a copy or an earlier version of a stored document; store it with \
                     dbxml:put($uri, $node), or pass a URI to update the current document"
                }
                None => "the document node is not stored; pass a URI such as 'orders/o1.xml'",
            };
            uri.ok_or_else(|| fail("FOUP0002", message))
        }
        Some(Item::Function(_)) => Err(fail("XPTY0004", "expected the URI of a document, or a document node")),
        _ => Ok(Str::from(absolute(ctx, &args.text_or_empty(at)?, "FOUP0002")?)),
    }
}

fn destination_of(ctx: &CallContext<'_>, args: &Args, at: usize) -> Result<Str> {
    let uri = uri_of(ctx, args, at)?;
    ctx.dynamic().resolver.accepts_put(&uri)?;
    Ok(uri)
}

fn add(ctx: &mut CallContext<'_>, uri: &Str, actions: impl IntoIterator<Item = DocumentAction>) {
    for action in actions {
        ctx.evaluator.pending.push_document(uri.clone(), action);
    }
}

fn put(ctx: &mut CallContext<'_>, args: Vec<Sequence>) -> Result<Sequence> {
    let args = Args::new(args);
    let content = args.get(1).first();
    let allowed: &[&str] = match content {
        Some(Item::Atomic(_)) => &["metadata", "label", "if-version", "media-type"],
        _ => &["metadata", "label", "if-version"],
    };
    let options = Options::read(&args, 2, allowed)?;
    let uri = destination_of(ctx, &args, 0)?;
    match content {
        Some(Item::Node(node)) if matches!(node.kind(), NodeKind::Document | NodeKind::Element) => {
            ctx.evaluator.pending.push(node, Update::Put(uri.clone()));
        }
        Some(Item::Function(Function::Map(_) | Function::Array(_))) => {
            let text = super::json_updates::document_text(ctx, args.get(1))?;
            ctx.dynamic().budget.retain(text.len() as u64)?;
            add(ctx, &uri, [DocumentAction::StoreJson(Str::from(text))]);
        }
        Some(Item::Atomic(Atomic::Base64Binary(bytes) | Atomic::HexBinary(bytes))) => {
            ctx.dynamic().budget.retain(bytes.len() as u64)?;
            add(ctx, &uri, [DocumentAction::StoreBinary { bytes, media_type: options.media_type }]);
        }
        _ => {
            let message = "only a document node, an element, a map, an array or a binary value can be stored; \
                           convert text with parse-xml() or parse-json()";
            return Err(fail("FOUP0001", message));
        }
    }
    add(ctx, &uri, options.if_version.map(DocumentAction::RequireVersion));
    add(ctx, &uri, options.metadata.map(DocumentAction::ReplaceMetadata));
    add(ctx, &uri, options.label.map(labeling));
    Ok(Sequence::Empty)
}

/// Adds the copy that `dbxml:copy` and `dbxml:move` make, and returns the URI of its source.
fn add_copy(ctx: &mut CallContext<'_>, args: Vec<Sequence>) -> Result<Str> {
    let args = Args::new(args);
    let options = Options::read(&args, 2, &["overwrite", "metadata", "label", "if-version"])?;
    let source = uri_of(ctx, &args, 0)?;
    let destination = destination_of(ctx, &args, 1)?;
    add(ctx, &source, options.if_version.map(DocumentAction::RequireVersion));
    add(ctx, &destination, [DocumentAction::CopyFrom { source: source.clone(), overwrite: options.overwrite }]);
    add(ctx, &destination, options.metadata.map(DocumentAction::ReplaceMetadata));
    add(ctx, &destination, options.label.map(labeling));
    Ok(source)
}

fn copy(ctx: &mut CallContext<'_>, args: Vec<Sequence>) -> Result<Sequence> {
    add_copy(ctx, args).map(|_| Sequence::Empty)
}

fn move_document(ctx: &mut CallContext<'_>, args: Vec<Sequence>) -> Result<Sequence> {
    let source = add_copy(ctx, args)?;
    add(ctx, &source, [DocumentAction::Delete { if_exists: false }]);
    Ok(Sequence::Empty)
}

fn delete(ctx: &mut CallContext<'_>, args: Vec<Sequence>) -> Result<Sequence> {
    let args = Args::new(args);
    let options = Options::read(&args, 1, &["if-exists", "if-version"])?;
    let uri = uri_of(ctx, &args, 0)?;
    add(ctx, &uri, options.if_version.map(DocumentAction::RequireVersion));
    add(ctx, &uri, [DocumentAction::Delete { if_exists: options.if_exists }]);
    Ok(Sequence::Empty)
}

fn change_metadata(ctx: &mut CallContext<'_>, args: &Args, action: DocumentAction) -> Result<Sequence> {
    let uri = uri_of(ctx, args, 0)?;
    add(ctx, &uri, [action]);
    Ok(Sequence::Empty)
}

fn set_metadata_map(ctx: &mut CallContext<'_>, args: Vec<Sequence>) -> Result<Sequence> {
    let args = Args::new(args);
    let map = args.map(1)?;
    change_metadata(ctx, &args, DocumentAction::SetMetadata(metadata_of(&map)?))
}

fn set_metadata_value(ctx: &mut CallContext<'_>, args: Vec<Sequence>) -> Result<Sequence> {
    let args = Args::new(args);
    change_metadata(ctx, &args, DocumentAction::SetMetadata(vec![(args.text_or_empty(1)?, args.text_or_empty(2)?)]))
}

/// The empty name removes the label.
fn labeling(name: Str) -> DocumentAction {
    DocumentAction::SetMetadata(vec![(Str::from(super::database::LABEL_KEY), name)])
}

fn set_label(ctx: &mut CallContext<'_>, args: Vec<Sequence>) -> Result<Sequence> {
    let args = Args::new(args);
    change_metadata(ctx, &args, labeling(args.text_or_empty(1)?))
}

fn remove_metadata(ctx: &mut CallContext<'_>, args: Vec<Sequence>) -> Result<Sequence> {
    let args = Args::new(args);
    let keys = args.get(1).atomize()?.iter().map(Atomic::to_str).collect();
    change_metadata(ctx, &args, DocumentAction::RemoveMetadata(keys))
}

/// The approval covers the content that the query has read, so it is void if the document has changed since.
fn approve(ctx: &mut CallContext<'_>, args: Vec<Sequence>) -> Result<Sequence> {
    let args = Args::new(args);
    let resolver = ctx.dynamic().resolver.clone();
    let role = resolver.held_role(&args.text_or_empty(1)?)?;
    for item in args.get(0) {
        let uri = uri_of(ctx, &Args::new(vec![item.into()]), 0)?;
        let document = resolver.document(&uri)?;
        let facts = document.tree.facts().ok_or_else(|| fail("FOUP0002", format!("{uri} is not a stored document")))?;
        let (key, value) = role.approve(&Subject::document(&facts.container, &facts.name, &document));
        add(ctx, &uri, [DocumentAction::SetMetadata(vec![(Str::from(key), Str::from(value))])]);
    }
    Ok(Sequence::Empty)
}
