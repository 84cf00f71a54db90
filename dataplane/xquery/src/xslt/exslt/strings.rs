//! The commonly used functions of the EXSLT module Strings.

use super::math::argument;
use crate::eval::CallContext;
use crate::functions::signature::{Depends, FunctionEntry, function};
use hashbrown::HashSet;
use phoenixmldb_xdm::error::{Result, fail};
use phoenixmldb_xdm::{EventSink, Item, Node, NodeKind, QName, Sequence, SinkError, Str, TreeBuilder};

const STRINGS: &str = "http://exslt.org/strings";
const TWO_STRINGS: &[&str] = &["xs:string?", "xs:string?"];

pub(in crate::xslt) const TABLE: &[FunctionEntry] = &[
    function(STRINGS, "tokenize", TWO_STRINGS, "element()*", tokenize).required(1).depends(Depends::Call),
    function(STRINGS, "split", TWO_STRINGS, "element()*", split).required(1).depends(Depends::Call),
    function(STRINGS, "concat", &["node()*"], "xs:string", concat),
    function(STRINGS, "padding", &["xs:double", "xs:string?"], "xs:string", padding).required(1),
    function(STRINGS, "replace", &["xs:string?", "item()*", "item()*"], "xs:string", replace),
];

fn text_or(args: &[Sequence], at: usize, default: &str) -> Result<Str> {
    args.get(at).and_then(Sequence::first).map_or_else(|| Ok(default.into()), |item| item.string_value())
}

fn tokenize(ctx: &mut CallContext<'_>, args: Vec<Sequence>) -> Result<Sequence> {
    let mut delimiters = HashSet::new();
    for delimiter in text_or(&args, 1, "\t\n\r ")?.chars() {
        delimiters.insert(delimiter);
    }
    if delimiters.is_empty() {
        return split(ctx, args);
    }
    tokens(ctx, text_or(&args, 0, "")?.split(|c| delimiters.contains(&c)))
}

fn split(ctx: &mut CallContext<'_>, args: Vec<Sequence>) -> Result<Sequence> {
    tokens(ctx, text_or(&args, 0, "")?.split(text_or(&args, 1, " ")?.as_str()))
}

/// The elements are siblings, because stylesheets navigate between them. As in libxslt, none is empty.
fn tokens<'a>(ctx: &CallContext<'_>, texts: impl Iterator<Item = &'a str>) -> Result<Sequence> {
    let too_large = |error: SinkError| fail("XPDY0130", error.to_string());
    let (mut builder, name) = (TreeBuilder::new(None), QName::local("token"));
    builder.start_document().map_err(too_large)?;
    for text in texts.filter(|text| !text.is_empty()) {
        ctx.charge(1)?;
        ctx.fits(builder.held_bytes() + text.len())?;
        builder
            .start_element(&name)
            .and_then(|()| builder.text(text))
            .and_then(|()| builder.end_element())
            .map_err(too_large)?;
    }
    builder.end_document().map_err(too_large)?;
    let tree = builder.finish();
    ctx.hold(tree.bytes())?;
    let elements = (0..tree.len()).filter(|row| tree.kind(*row) == NodeKind::Element);
    Ok(elements.map(|pre| Item::Node(Node { tree: tree.clone(), pre })).collect())
}

fn append(ctx: &CallContext<'_>, out: &mut String, text: &str) -> Result<()> {
    ctx.charge(1)?;
    ctx.fits(out.len() + text.len())?;
    out.push_str(text);
    Ok(())
}

fn concat(ctx: &mut CallContext<'_>, args: Vec<Sequence>) -> Result<Sequence> {
    let mut out = String::new();
    args[0].iter().try_for_each(|item| append(ctx, &mut out, &item.string_value()?))?;
    Ok(Sequence::string(out))
}

fn padding(ctx: &mut CallContext<'_>, args: Vec<Sequence>) -> Result<Sequence> {
    let mut out = String::new();
    for c in text_or(&args, 1, " ")?.chars().cycle().take(argument(&args[0]) as usize) {
        append(ctx, &mut out, c.encode_utf8(&mut [0; 4]))?;
    }
    Ok(Sequence::string(out))
}

/// As in libxslt, the result is a string, and the longest match at each position wins.
fn replace(ctx: &mut CallContext<'_>, args: Vec<Sequence>) -> Result<Sequence> {
    let (mut pairs, mut replacements) = (Vec::new(), args[2].iter());
    for search in args[1].iter() {
        let replacement = replacements.next().map(|item| item.string_value()).transpose()?;
        let pair = (search.string_value()?, replacement.unwrap_or_default());
        ctx.hold(size_of_val(&pair) + pair.0.len() + pair.1.len())?;
        pairs.push(pair);
    }
    pairs.retain(|(search, _)| !search.is_empty());
    pairs.sort_by_key(|(search, _)| std::cmp::Reverse(search.len()));
    let text = text_or(&args, 0, "")?;
    let (mut out, mut rest) = (String::new(), text.as_str());
    while !rest.is_empty() {
        ctx.charge(pairs.len())?;
        let next = &rest[..rest.ceil_char_boundary(1)];
        let found = pairs.iter().find(|(search, _)| rest.starts_with(search.as_str()));
        let (old, new) = found.map_or((next, next), |(search, replacement)| (search, replacement));
        append(ctx, &mut out, new)?;
        rest = &rest[old.len()..];
    }
    Ok(Sequence::string(out))
}
