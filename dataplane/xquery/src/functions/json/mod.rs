//! JSON functions (F&O 3.1 §17.4 and §17.5): to maps and arrays, to XML, and back to text.

mod from_xml;
mod reader;
mod to_xml;

use super::args::Args;
use super::documents::raw_text_at;
use super::maps::option;
use super::signature::{Depends, FunctionEntry, fun};
use crate::eval::CallContext;
use phoenixmldb_xdm::atomic::json_number;
use phoenixmldb_xdm::error::{Error, Result, fail, quoted};
use phoenixmldb_xdm::{Array, Atomic, AtomicType, Function, Item, Map, Sequence, size};
use reader::{Event, Reader, Text};

pub(super) const TABLE: &[FunctionEntry] = &[
    fun("parse-json", &["xs:string?", "map(*)"], "item()?", parse_json).required(1),
    fun("json-doc", &["xs:string?", "map(*)"], "item()?", json_doc).required(1).depends(Depends::Documents),
    fun("json-to-xml", &["xs:string?", "map(*)"], "document-node()?", to_xml::json_to_xml)
        .required(1)
        .depends(Depends::Context)
        .depends(Depends::Call),
    fun("xml-to-json", &["node()?", "map(*)"], "xs:string?", from_xml::xml_to_json).required(1),
];

/// The options of the functions that parse JSON.
struct Options {
    /// Whether escape sequences are kept as they are written.
    escape: bool,
    duplicates: String,
    fallback: Option<Function>,
    /// Makes the value of a number from its text.
    number: fn(&str) -> Atomic,
    /// Whether characters that XML forbids are kept. The standard replaces them with U+FFFD.
    keeps_controls: bool,
}

fn flag(options: &Map, name: &str) -> Result<Option<bool>> {
    let Some(value) = options.get(&Atomic::string(name)) else { return Ok(None) };
    match &value.atomize()?[..] {
        [Atomic::Boolean(value) | Atomic::JsonBoolean(value)] => Ok(Some(*value)),
        [value @ (Atomic::Untyped(_) | Atomic::JsonNumber(_))] => {
            match value.cast_as(AtomicType::Boolean, &|_| None)? {
                Atomic::Boolean(value) => Ok(Some(value)),
                _ => Ok(None),
            }
        }
        _ => Err(fail("XPTY0004", format!("option {name} must be a single xs:boolean"))),
    }
}

/// The function that parses the JSON.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Parsing {
    /// `parse-json`, or `json-doc` outside a database.
    Items,
    /// `json-doc` in a database.
    StoredItems,
    /// `json-to-xml`.
    Xml,
}

fn options(ctx: &CallContext<'_>, args: &Args, parsing: Parsing) -> Result<Options> {
    let (duplicates, default) = match parsing {
        Parsing::Items | Parsing::StoredItems => (&["reject", "use-first", "use-last"], "use-first"),
        Parsing::Xml => (&["reject", "use-first", "retain"], "retain"),
    };
    let mut found = Options {
        escape: false,
        duplicates: default.to_owned(),
        fallback: None,
        number: if parsing == Parsing::StoredItems { json_number::typed } else { json_number::double_unless_rounded },
        keeps_controls: match parsing {
            // An update would store the replacement.
            Parsing::Items => ctx.evaluator.program.updating,
            Parsing::StoredItems => true,
            // Attributes cannot hold such characters.
            Parsing::Xml => false,
        },
    };
    if args.count() < 2 {
        return Ok(found);
    }
    let map = args.map(1)?;
    // This option allows deviations from the JSON grammar. None are supported.
    flag(&map, "liberal")?;
    found.escape = flag(&map, "escape")?.unwrap_or(false);
    let is_validated = parsing == Parsing::Xml && flag(&map, "validate")?.unwrap_or(false);
    if is_validated {
        return Err(fail("FOJS0004", "schema validation is not supported"));
    }
    if let Some(value) = option(&map, "duplicates", duplicates, "FOJS0005")? {
        found.duplicates = value;
    }
    if let Some(format) = option(&map, "number-format", &["double", "adaptive"], "FOJS0005")? {
        let double = |text: &str| Atomic::Double(text.parse().unwrap_or(f64::NAN));
        found.number = if format == "double" { double } else { json_number::typed };
    }
    found.keeps_controls = flag(&map, "keep-control-characters")?.unwrap_or(found.keeps_controls);
    if let Some(value) = map.get(&Atomic::string("fallback")) {
        let Some(Item::Function(function)) = value.single() else {
            return Err(fail("XPTY0004", "option fallback must be a single function"));
        };
        if function.arity() != 1 {
            return Err(fail("XPTY0004", "option fallback must be a function of arity 1"));
        }
        if found.escape {
            return Err(fail("FOJS0005", "options escape and fallback are mutually exclusive"));
        }
        found.fallback = Some(function);
    }
    Ok(found)
}

/// The value of a JSON string under the options.
fn string(ctx: &mut CallContext<'_>, text: Text<'_>, options: &Options) -> Result<String> {
    if options.escape {
        return Ok(text.with_escapes());
    }
    text.plain(&mut |unit| match &options.fallback {
        None if options.keeps_controls => char::from_u32(unit.into()).map(String::from).ok_or_else(|| {
            fail("FOJS0001", format!("JSON: \\u{unit:04X} is half of a surrogate pair; complete the pair or remove it"))
        }),
        None => Ok("\u{FFFD}".to_owned()),
        Some(function) => {
            let escape = Sequence::string(format!("\\u{unit:04X}"));
            let result = ctx.call(function, vec![escape])?.atomize()?;
            match &result[..] {
                [
                    Atomic::String(value, _)
                    | Atomic::Untyped(value)
                    | Atomic::JsonNumber(value)
                    | Atomic::AnyUri(value),
                ] => Ok(value.to_string()),
                _ => Err(fail("XPTY0004", "the fallback function must return a single string")),
            }
        }
    })
}

fn duplicate(key: &str) -> Box<Error> {
    fail("FOJS0003", format!("JSON: duplicate key {} in an object", quoted(key)))
}

/// An object or array whose members are being read.
enum Open {
    Object(Map, Option<String>),
    Array(Vec<Sequence>),
}

/// Converts a JSON text to maps and arrays. Takes memory for parts of the result only while it is built; the evaluator
/// takes it for the whole.
fn to_items(ctx: &mut CallContext<'_>, text: &str, options: &Options) -> Result<Sequence> {
    let held = ctx.evaluator.dynamic.budget.held_bytes();
    let mut reader = Reader::new(text);
    let mut open: Vec<Open> = Vec::new();
    let mut whole = Sequence::Empty;
    while let Some(event) = reader.next()? {
        ctx.charge(1)?;
        let value = match event {
            Event::StartObject => {
                open.push(Open::Object(Map::new(), None));
                continue;
            }
            Event::StartArray => {
                open.push(Open::Array(Vec::new()));
                continue;
            }
            Event::Key(text) => {
                let name = string(ctx, text, options)?;
                if let Some(Open::Object(_, key)) = open.last_mut() {
                    *key = Some(name);
                }
                continue;
            }
            Event::EndObject | Event::EndArray => match open.pop() {
                Some(Open::Object(map, _)) => Sequence::from(Function::from(map)),
                Some(Open::Array(members)) => Sequence::from(Function::from(Array::new(members))),
                None => Sequence::Empty,
            },
            Event::String(text) => {
                let value = string(ctx, text, options)?;
                ctx.hold(value.len())?;
                Sequence::string(value)
            }
            Event::Number(text) => {
                let number = (options.number)(text);
                ctx.evaluator.hold_number(&number)?;
                Sequence::from(number)
            }

            Event::Boolean(value) => Sequence::from(Atomic::Boolean(value)),
            Event::Null => Sequence::Null,
        };
        ctx.hold(size::ITEM_BYTES as usize)?;
        match open.last_mut() {
            None => whole = value,
            Some(Open::Array(members)) => members.push(value),
            Some(Open::Object(map, key)) => {
                let name = key.take().unwrap_or_default();
                ctx.hold(name.len() + size::ITEM_BYTES as usize)?;
                let key = Atomic::string(name.as_str());
                match (map.get(&key).is_some(), options.duplicates.as_str()) {
                    (true, "reject") => return Err(duplicate(&name)),
                    (true, "use-first") => {}
                    _ => {
                        map.put(key, value);
                    }
                }
            }
        }
    }
    ctx.evaluator.dynamic.budget.shrink_to(held);
    Ok(whole)
}

fn parse_json(ctx: &mut CallContext<'_>, args: Vec<Sequence>) -> Result<Sequence> {
    let args = Args::new(args);
    let options = options(ctx, &args, Parsing::Items)?;
    let Some(text) = args.text(0)? else { return Ok(Sequence::Empty) };
    to_items(ctx, &text, &options)
}

fn json_doc(ctx: &mut CallContext<'_>, args: Vec<Sequence>) -> Result<Sequence> {
    let args = Args::new(args);
    let parsing = if ctx.dynamic().resolver.is_database() { Parsing::StoredItems } else { Parsing::Items };
    let options = options(ctx, &args, parsing)?;
    let Some(href) = args.text(0)? else { return Ok(Sequence::Empty) };
    let text = raw_text_at(ctx, &href, None)?;
    to_items(ctx, &text, &options)
}
