//! `fn:parse-xml`, `fn:parse-xml-fragment` and `fn:serialize` — F&O 3.1 §14.7.

use super::args::Args;
use super::documents::raw_text_at;
use super::signature::{Depends, FunctionEntry, fun};
use super::strings::is_xml_space;
use crate::context::{OUTPUT_NAMESPACE, Resolver, StaticContext};
use crate::eval::CallContext;
use phoenixmldb_xdm::axes::{Axis, NodeTest, step};
use phoenixmldb_xdm::error::{Result, fail};
use phoenixmldb_xdm::serialize::{self, Method, Parameters};
use phoenixmldb_xdm::tree::ROW_BYTES;
use phoenixmldb_xdm::{
    Atomic, EventSink, Function, Item, Map, Node, NodeKind, ParseOptions, Sequence, Str, TreeBuilder, parse_with,
    parse_xml,
};

pub(super) const TABLE: &[FunctionEntry] = &[
    // The texts of external entities are only found where the whole query runs: parts of it on shards have no host to
    // ask.
    fun("parse-xml", &["xs:string?"], "document-node()?", parse).depends(Depends::Context).depends(Depends::Call),
    fun("parse-xml-fragment", &["xs:string?"], "document-node()?", parse_fragment)
        .depends(Depends::Context)
        .depends(Depends::Call),
    fun("serialize", &["item()*", "item()?"], "xs:string", serialize).required(1).depends(Depends::Context),
];

/// An upper bound for the size of the tree of a text, in bytes. Each markup may be followed by a text node.
pub(crate) fn tree_bytes(text: &str) -> usize {
    let rows: usize = text
        .bytes()
        .map(|b| match b {
            b'<' => 2,
            b'=' => 1,
            _ => 0,
        })
        .sum();
    text.len() + rows * ROW_BYTES
}

fn parse(ctx: &mut CallContext<'_>, args: Vec<Sequence>) -> Result<Sequence> {
    let Some(text) = Args::new(args).text(0)? else { return Ok(Sequence::Empty) };
    ctx.fits(tree_bytes(&text))?;
    // The document has a base URI, but no URI of its own.
    let mut builder = TreeBuilder::new(None).with_base_uri(ctx.static_context.base_uri.clone());
    // External entities are resources like any other text. A host without texts has none.
    let entity = |system: &str| raw_text_at(ctx, system, None).map_err(|error| error.message);
    // The text is decoded already, whatever encoding its declaration names.
    let parsed = parse_with(as_utf8(&text).as_bytes(), &ParseOptions::default(), &mut builder, &entity);
    parsed.map_err(|error| fail("FODC0006", error.to_string()))?;
    ctx.new_tree(builder)
}

/// The part between `<?xml` and `?>` at the beginning of a text.
fn declaration(text: &str) -> Option<&str> {
    let rest = text.strip_prefix("<?xml").filter(|rest| rest.starts_with(is_xml_space))?;
    rest.split_once("?>").map(|(declaration, _)| declaration)
}

/// Replaces the encoding in the XML declaration by that of the text. A malformed declaration stays, so that the parser
/// refuses it.
pub(crate) fn as_utf8(text: &str) -> String {
    let text = text.strip_prefix('\u{FEFF}').unwrap_or(text);
    let declared = || {
        let declaration = declaration(text)?;
        let (_, rest) = declaration.split_once("encoding")?;
        let value = rest.trim_start().strip_prefix('=')?.trim_start();
        let quote = value.chars().next().filter(|c| matches!(c, '"' | '\''))?;
        let (name, _) = value[1..].split_once(quote)?;
        let is_name = name.starts_with(|c: char| c.is_ascii_alphabetic())
            && name.chars().all(|c| c.is_ascii_alphanumeric() || "._-".contains(c));
        let from = "<?xml".len() + declaration.len() - value.len() + 1;
        is_name.then_some((from, from + name.len()))
    };
    declared().map_or_else(|| text.to_owned(), |(from, to)| format!("{}UTF-8{}", &text[..from], &text[to..]))
}

fn parse_fragment(ctx: &mut CallContext<'_>, args: Vec<Sequence>) -> Result<Sequence> {
    let Some(given) = Args::new(args).text(0)? else { return Ok(Sequence::Empty) };
    let text = as_utf8(&given);
    let wrong = |reason: String| fail("FODC0006", reason);
    let mut content = text.as_str();
    if let Some(declared) = declaration(&text) {
        // In a text declaration (XML 1.0 §4.3.1) the version may be missing, the encoding may not, and there is no
        // `standalone`.
        let version = if declared.trim_start().starts_with("version") { "" } else { " version=\"1.0\"" };
        let document = format!("<?xml{version}{declared}?><w/>");
        parse_xml(document.as_bytes(), &ParseOptions::default()).map_err(|error| wrong(error.to_string()))?;
        if !declared.contains("encoding") || declared.contains("standalone") {
            return Err(wrong(
                "the text declaration of a fragment must specify an encoding and must not specify standalone"
                    .to_owned(),
            ));
        }
        content = &text["<?xml?>".len() + declared.len()..];
    }
    if content.trim_start().starts_with("<!DOCTYPE") {
        return Err(wrong("a fragment must not contain a document type declaration".to_owned()));
    }
    // One tree for the wrapped text, and one for its content.
    ctx.fits(2 * tree_bytes(content))?;
    let wrapped = format!("<w>{content}</w>");
    let tree = parse_xml(wrapped.as_bytes(), &ParseOptions::default()).map_err(|error| wrong(error.to_string()))?;
    let mut rows = Vec::new();
    step(&tree, 1, Axis::Child, NodeTest::Any, &mut rows);
    if tree.size(0) != tree.size(1) + 1 {
        return Err(wrong("the fragment has an end tag without a matching start tag".to_owned()));
    }
    let mut builder = TreeBuilder::new(None).with_base_uri(ctx.static_context.base_uri.clone());
    let build = || {
        builder.start_document()?;
        for pre in rows {
            Node { tree: tree.clone(), pre }.send(&mut builder)?;
        }
        builder.end_document()
    };
    build().map_err(|error| wrong(error.to_string()))?;
    ctx.new_tree(builder)
}

fn serialize(ctx: &mut CallContext<'_>, args: Vec<Sequence>) -> Result<Sequence> {
    let args = Args::new(args);
    let parameters = match args.get(1).first() {
        None => Parameters::default(),
        Some(Item::Function(Function::Map(map))) => of_map_over(Parameters::default(), &map)?,
        Some(Item::Node(node)) => of_element(&node)?,
        Some(_) => return Err(fail("XPTY0004", "serialization parameters must be a map or an element")),
    };
    let text = serialize::sequence_within(args.get(0), &parameters, &ctx.evaluator.dynamic.budget)?;
    if matches!(parameters.method, Method::Xml | Method::Xhtml) {
        serialize::check_characters(&text)?;
    }
    Ok(Sequence::string(text))
}

/// The serialization parameters of the options in a prolog (XQuery 3.1 §2.2.4).
///
/// Errors: SEPM0016 and similar codes for wrong values, XQST0119 for a parameter document that is not one.
pub fn declared_parameters(context: &StaticContext, resolver: &dyn Resolver) -> Result<Parameters> {
    declared_over(Parameters { omit_declaration: false, ..Parameters::default() }, context, resolver)
}

/// The same for a result whose items are written one by one: they have an XML declaration only if the query asks for
/// one.
pub fn item_parameters(context: &StaticContext, resolver: &dyn Resolver) -> Result<Parameters> {
    let mut parameters = declared_over(Parameters::default(), context, resolver)?;
    // `standalone` is a part of that declaration.
    if parameters.omit_declaration && parameters.standalone.is_some() {
        parameters.omit_declaration = declared_parameters(context, resolver)?.omit_declaration;
    }
    Ok(parameters)
}

/// Whether the output parameters of a query are in a document, which only its resolver finds.
#[must_use]
pub fn has_parameter_document(context: &StaticContext) -> bool {
    context.serialization.iter().any(|(name, _)| name.local == "parameter-document")
}

/// Adds the parameters that a query declares to others.
fn declared_over(mut parameters: Parameters, context: &StaticContext, resolver: &dyn Resolver) -> Result<Parameters> {
    let document = context.serialization.iter().find(|(name, _)| name.local == "parameter-document");
    if let Some((_, href)) = document {
        let wrong = || fail("XQST0119", format!("{href} is not a serialization parameter document"));
        let unread = |error: Box<phoenixmldb_xdm::Error>| {
            fail("XQST0119", format!("the serialization parameters in {href} cannot be read: {}", error.message))
        };
        let base = context.base_uri.as_deref().map(|base| base as &str);
        // Without a base URI, documents may be called by plain names.
        let plain = || base.is_none().then(|| href.to_string());
        let uri = super::uri::resolve(href, base).or_else(plain).ok_or_else(wrong)?;
        let document = resolver.document(&uri).map_err(unread)?;
        let root = elements(&document).into_iter().next().ok_or_else(wrong)?;
        parameters = of_element_over(parameters, &root)?;
    }
    for (name, value) in &context.serialization {
        if matches!(name.local.as_str(), "cdata-section-elements" | "suppress-indentation") {
            let one = |lexical: &str| -> Result<String> {
                if lexical.starts_with("Q{") {
                    return Ok(lexical.to_owned());
                }
                let (prefix, local) = lexical.split_once(':').unwrap_or(("", lexical));
                let unbound = || fail("XPST0081", format!("prefix {prefix} of option {} is not bound", name.local));
                Ok(format!("Q{{{}}}{local}", context.namespace(prefix).ok_or_else(unbound)?))
            };
            let spelled = value.split_ascii_whitespace().map(one).collect::<Result<Vec<String>>>()?;
            parameters.set(&name.local, &spelled.join(" "))?;
        } else {
            parameters.set(&name.local, value)?;
        }
    }
    Ok(parameters)
}

const BOOLEANS: &[&str] = &[
    "allow-duplicate-names",
    "byte-order-mark",
    "escape-formulas",
    "escape-uri-attributes",
    "include-content-type",
    "indent",
    "omit-xml-declaration",
    "standalone",
    "undeclare-prefixes",
];
const STRINGS: &[&str] = &[
    "doctype-public",
    "doctype-system",
    "encoding",
    "field-delimiter",
    "item-separator",
    "json-node-output-method",
    "media-type",
    "method",
    "normalization-form",
    "version",
];

pub(crate) fn of_map_over(mut parameters: Parameters, map: &Map) -> Result<Parameters> {
    for (key, value) in map.iter() {
        let (Atomic::String(name, _) | Atomic::Untyped(name) | Atomic::JsonNumber(name) | Atomic::AnyUri(name)) = key
        else {
            continue;
        };
        if value.is_empty() {
            continue;
        }
        let wrong = || fail("XPTY0004", format!("serialization parameter {name} has a value of the wrong type"));
        let values = if name == "use-character-maps" { Vec::new() } else { value.atomize()? };
        match (name.as_str(), &values[..]) {
            ("use-character-maps", _) => {
                let Some(Item::Function(Function::Map(map))) = value.single() else { return Err(wrong()) };
                for (from, to) in map.iter() {
                    let (Atomic::String(from, _), [Atomic::String(to, _)]) = (from, &to.atomize()?[..]) else {
                        return Err(wrong());
                    };
                    let mut chars = from.chars();
                    let (Some(from), None) = (chars.next(), chars.next()) else {
                        return Err(fail("SEPM0016", "the keys of a character map must be single characters"));
                    };
                    parameters.character_map.insert(from, to.clone());
                }
            }
            ("cdata-section-elements" | "suppress-indentation", names) => {
                for name_value in names {
                    let Atomic::QName(found) = name_value else { return Err(wrong()) };
                    let set = if name == "cdata-section-elements" {
                        &mut parameters.cdata_section_elements
                    } else {
                        &mut parameters.suppress_indentation
                    };
                    set.insert((**found).clone());
                }
            }
            ("method" | "json-node-output-method", [Atomic::QName(method)]) => parameters.set(name, &method.local)?,
            ("html-version", [value]) if value.type_of().is_numeric() => parameters.set(name, &value.to_str())?,
            (known, [Atomic::Boolean(value) | Atomic::JsonBoolean(value)]) if BOOLEANS.contains(&known) => {
                parameters.set(known, if *value { "yes" } else { "no" })?;
            }
            (known, [value @ (Atomic::Untyped(_) | Atomic::JsonNumber(_))]) if BOOLEANS.contains(&known) => {
                parameters.set(known, &value.to_str())?;
            }
            (
                known,
                [
                    Atomic::String(value, _)
                    | Atomic::Untyped(value)
                    | Atomic::JsonNumber(value)
                    | Atomic::AnyUri(value),
                ],
            ) if STRINGS.contains(&known) => {
                parameters.set(known, value)?;
            }
            (known, _) if BOOLEANS.contains(&known) || STRINGS.contains(&known) || known == "html-version" => {
                return Err(wrong());
            }
            // Unknown parameters in no namespace are ignored.
            _ => {}
        }
    }
    Ok(parameters)
}

fn of_element(node: &Node) -> Result<Parameters> {
    of_element_over(Parameters::default(), node)
}

/// Adds the parameters of a `serialization-parameters` element to others.
pub(crate) fn of_element_over(mut parameters: Parameters, node: &Node) -> Result<Parameters> {
    let named =
        |node: &Node, local: &str| node.name().is_some_and(|name| name.uri == OUTPUT_NAMESPACE && name.local == local);
    if node.kind() != NodeKind::Element || !named(node, "serialization-parameters") {
        return Err(fail("XPTY0004", "serialization parameters must be an output:serialization-parameters element"));
    }
    only_attributes(node, &[])?;
    let mut seen = hashbrown::HashSet::new();
    for child in elements(node) {
        let Some(name) = child.name().cloned() else { continue };
        if !seen.insert(name.clone()) {
            return Err(fail(
                "SEPM0019",
                format!("serialization parameter {} is specified more than once", name.local),
            ));
        }
        if name.uri.is_empty() {
            return Err(fail("SEPM0017", format!("{} must be in a namespace", name.local)));
        }
        if name.uri != OUTPUT_NAMESPACE {
            continue;
        }
        if name.local == "use-character-maps" {
            only_attributes(&child, &[])?;
            for entry in elements(&child) {
                if !named(&entry, "character-map") {
                    return Err(fail("SEPM0017", "a character map may contain only character-map elements"));
                }
                only_attributes(&entry, &["character", "map-string"])?;
                let (from, to) = (attribute(&entry, "character"), attribute(&entry, "map-string"));
                let (Some(from), Some(to)) = (from, to) else {
                    return Err(fail(
                        "SEPM0017",
                        "a character-map element requires the attributes character and map-string",
                    ));
                };
                let mut chars = from.chars();
                let (Some(c), None) = (chars.next(), chars.next()) else {
                    return Err(fail("SEPM0017", "the keys of a character map must be single characters"));
                };
                if parameters.character_map.insert(c, to).is_some() {
                    return Err(fail("SEPM0018", format!("character {c:?} is mapped more than once")));
                }
            }
            continue;
        }
        only_attributes(&child, &["value"])?;
        let value = attribute(&child, "value");
        let value = value.ok_or_else(|| fail("SEPM0017", format!("{} has no value", name.local)))?;
        let value = if matches!(name.local.as_str(), "cdata-section-elements" | "suppress-indentation") {
            expanded(&child, &value)
        } else {
            value.to_string()
        };
        parameters.set(&name.local, &value).map_err(|error| fail("SEPM0017", error.message))?;
    }
    Ok(parameters)
}

/// Checks the attributes of an element. Error: SEPM0017 for an unknown one in no namespace.
fn only_attributes(node: &Node, known: &[&str]) -> Result<()> {
    let mut rows = Vec::new();
    step(&node.tree, node.pre, Axis::Attribute, NodeTest::Any, &mut rows);
    for row in rows {
        let Some(name) = node.tree.names().get(node.tree.name_id(row)) else { continue };
        if name.uri.is_empty() && !known.contains(&name.local.as_str()) {
            return Err(fail("SEPM0017", format!("attribute {name} is not allowed in serialization parameters")));
        }
    }
    Ok(())
}

/// Rewrites a list of qualified names as `Q{uri}local`.
fn expanded(element: &Node, value: &str) -> String {
    let one = |name: &str| {
        let (prefix, local) = name.split_once(':').unwrap_or(("", name));
        let uri = element.tree.namespace_of(element.pre, prefix).unwrap_or_default();
        format!("Q{{{uri}}}{local}")
    };
    value.split_ascii_whitespace().map(one).collect::<Vec<_>>().join(" ")
}

pub(crate) fn elements(node: &Node) -> Vec<Node> {
    let mut rows = Vec::new();
    step(&node.tree, node.pre, Axis::Child, NodeTest::Kind(NodeKind::Element), &mut rows);
    rows.into_iter().map(|pre| Node { tree: node.tree.clone(), pre }).collect()
}

pub(crate) fn attribute(node: &Node, local: &str) -> Option<Str> {
    let mut rows = Vec::new();
    step(&node.tree, node.pre, Axis::Attribute, NodeTest::Any, &mut rows);
    let named =
        |row: &&u32| node.tree.names().get(node.tree.name_id(**row)).is_some_and(|name| name.lexical() == local);
    rows.iter().find(named).map(|row| Str::from(node.tree.string_value(*row)))
}
