//! Builds the elements for a new JSON value. The parser of stored documents does that, so that keys, types and escapes
//! come out as they would from a put.

use crate::eval::CallContext;
use crate::merge_patch::push_name;
use phoenixmldb_xdm::error::{Error, Result, fail};
use phoenixmldb_xdm::json::parse_json;
use phoenixmldb_xdm::limits::XML_DEPTH_MAX;
use phoenixmldb_xdm::tree::ROW_BYTES;
use phoenixmldb_xdm::update::Content;
use phoenixmldb_xdm::{EventSink, Node, NodeKind, QName, SinkError, Tree, TreeBuilder};

/// Where a value goes.
pub(super) struct Place<'a> {
    /// An object, an array, or the document node for a new root.
    pub(super) parent: &'a Node,
    /// `None` in an array.
    pub(super) key: Option<&'a str>,
    /// Whether the value replaces an object or an array that is not empty.
    pub(super) replaces_children: bool,
}

/// The element for a JSON text, in a tree that is marked as JSON. Errors: XQDY0901 for a value that a document cannot
/// hold, and those of the budget.
pub(super) fn content(ctx: &CallContext<'_>, place: &Place<'_>, text: &str) -> Result<Content> {
    let is_root = place.parent.kind() == NodeKind::Document;
    // One tree for the wrapped text, and one for its content.
    ctx.fits(2 * tree_bytes(text))?;
    let wrapped = match place.key {
        _ if is_root => text.to_owned(),
        Some(key) => {
            let mut object = String::from("{");
            push_name(&mut object, key);
            object + text + "}"
        }
        None => format!("[{text}]"),
    };
    let parsed = parse_json(wrapped.as_bytes(), None).map_err(|error| too_large(&error.message))?;
    ctx.charge(parsed.len() as usize)?;
    let first = if is_root { 1 } else { 2 };
    let elements = (first..parsed.len()).filter(|row| parsed.kind(*row) == NodeKind::Element);
    let levels = elements.map(|row| usize::from(parsed.level(row) - parsed.level(first)) + 1).max().unwrap_or(0);
    if usize::from(place.parent.tree.level(place.parent.pre)) + levels > XML_DEPTH_MAX {
        return Err(too_large(&format!("objects and arrays are nested more than {XML_DEPTH_MAX} levels deep")));
    }
    let mut out = TreeBuilder::default().with_json(true);
    // An empty element would inherit the type of the object or array that it replaces.
    let needs_type = place.replaces_children && text == "\"\"";
    copy_value(&parsed, first, needs_type, &mut out).map_err(|error| too_large(&error.to_string()))?;
    let tree = out.finish();
    ctx.hold(tree.bytes())?;
    Ok(Content::new(tree))
}

fn copy_value(
    parsed: &Tree,
    first: u32,
    needs_type: bool,
    out: &mut TreeBuilder,
) -> std::result::Result<(), SinkError> {
    out.start_document()?;
    match parsed.names().get(parsed.name_id(first)).filter(|_| needs_type) {
        Some(name) => {
            out.start_element(name)?;
            out.attribute(&QName::local("type"), "string", false)?;
            out.end_element()?;
        }
        None => out.copy_rows(parsed, first, parsed.len() - 1)?,
    }
    out.end_document()
}

fn too_large(reason: &str) -> Box<Error> {
    fail("XQDY0901", format!("the result would not be a valid document: {reason}; store such data in a string instead"))
}

/// An upper limit for the size of the tree of a JSON text: each value takes an element, a type and a text.
fn tree_bytes(text: &str) -> usize {
    let mut values = 1;
    let mut is_quoted = false;
    let mut bytes = text.bytes();
    while let Some(byte) = bytes.next() {
        match byte {
            b'\\' => _ = bytes.next(),
            b'"' => is_quoted = !is_quoted,
            b',' | b'[' | b'{' if !is_quoted => values += 1,
            _ => {}
        }
    }
    text.len() + values * (3 * ROW_BYTES + "boolean".len())
}
