//! The static context of a module, as its prolog declares it (XQuery 3.1 §2.1.1 and §4).

use super::types;
use crate::context::{DecimalFormat, OUTPUT_NAMESPACE, Options, StaticContext, XQUERY_NAMESPACE};
use crate::functions::collation;
use crate::marklogic;
use crate::syntax::ast::{
    self, DecimalFormatProperty as Property, DeclarationKind as D, EmptyOrder, Module, ModuleKind,
};
use phoenixmldb_xdm::Str;
use phoenixmldb_xdm::error::{Error, Result, fail, quoted};
use std::collections::HashSet;

fn is_library(module: &Module) -> bool {
    matches!(module.kind, ModuleKind::Library { .. })
}

/// Builds the static context from all declarations except functions and variables. Also returns the namespaces of the
/// modules that the prolog imports.
pub(crate) fn build_context(module: &Module, options: &Options) -> Result<(StaticContext, Vec<Str>)> {
    let mut context = StaticContext::new(options);
    context.is_library = is_library(module);
    let mut imports: Vec<Str> = Vec::new();
    let mut prefixes: HashSet<Str> = HashSet::new();
    if let ModuleKind::Library { prefix, uri, .. } = &module.kind {
        context.namespaces.insert(prefix.clone(), uri.clone());
        prefixes.insert(prefix.clone());
    }
    for declaration in &module.prolog {
        let at = |error: Box<Error>| error.at(declaration.span.start, declaration.span.end);
        let mut bind = |context: &mut StaticContext, prefix: &Str, uri: &Str| -> Result<()> {
            if !prefixes.insert(prefix.clone()) {
                return Err(fail("XQST0033", format!("prefix {prefix} is declared more than once")));
            }
            context.namespaces.insert(prefix.clone(), uri.clone());
            Ok(())
        };
        match &declaration.kind {
            D::BoundarySpace { preserve } => context.boundary_space_preserve = *preserve,
            D::DefaultCollation(uri) => {
                let base = context.base_uri.clone();
                let resolved = crate::functions::uri::resolve(uri, base.as_deref()).unwrap_or_else(|| uri.to_string());
                collation::find(context.collation_uri(&resolved), None, "XQST0038").map_err(at)?;
                context.default_collation = Str::from(resolved);
            }
            D::BaseUri(uri) => {
                let base = context.base_uri.clone();
                let resolved = crate::functions::uri::resolve(uri, base.as_deref()).unwrap_or_else(|| uri.to_string());
                context.base_uri = Some(Str::from(resolved));
            }
            D::Construction(mode) => context.construction_preserve = *mode == ast::ConstructionMode::Preserve,
            D::Ordering { ordered } => context.ordered = *ordered,
            D::EmptyOrder(order) => context.empty_greatest = *order == EmptyOrder::Greatest,
            D::CopyNamespaces { preserve, inherit } => context.copy_namespaces = (*preserve, *inherit),
            D::Namespace { prefix, uri } => bind(&mut context, prefix, uri).map_err(at)?,
            D::DefaultElementNamespace(uri) => context.default_element_namespace = uri.clone(),
            D::DefaultFunctionNamespace(uri) => context.default_function_namespace = uri.clone(),
            D::ImportSchema(import) => {
                return Err(at(fail("XQST0009", format!("schema import is not supported ({})", import.uri))));
            }
            D::ImportModule(import) => {
                if let Some(prefix) = &import.prefix {
                    let own = matches!(&module.kind, ModuleKind::Library { prefix: p, uri, .. }
                        if p == prefix && *uri == import.uri);
                    if !own {
                        bind(&mut context, prefix, &import.uri).map_err(at)?;
                    }
                }
                if imports.contains(&import.uri) {
                    return Err(at(fail("XQST0047", format!("module {} is imported more than once", import.uri))));
                }
                imports.push(import.uri.clone());
            }
            D::Revalidation(ast::RevalidationMode::Strict) => {
                return Err(at(fail(
                    "XUST0026",
                    "schema validation is not supported: the revalidation mode must be lax or skip",
                )));
            }
            D::ContextItem(item) if is_library(module) && item.value.is_some() => {
                return Err(at(fail("XQST0113", "a library module must not specify a value for the context item")));
            }
            // Revalidation has nothing to do, because no node has a schema type.
            D::Revalidation(_) => {}
            D::ContextItem(_) | D::Variable(_) | D::Function(_) => {}
            D::DecimalFormat(_) | D::Option { .. } => {}
        }
    }
    // These declarations use prefixes, which may be declared after them.
    for declaration in &module.prolog {
        let at = |error: Box<Error>| error.at(declaration.span.start, declaration.span.end);
        match &declaration.kind {
            D::DecimalFormat(format) => decimal_format(format, &mut context).map_err(at)?,
            D::Option { name, value } => option(name, value, module, &mut context).map_err(at)?,
            // Handled in the first round, or by `declarations.rs`.
            _ => {}
        }
    }
    Ok((context, imports))
}

fn option(name: &ast::Name, value: &Str, module: &Module, context: &mut StaticContext) -> Result<()> {
    let name = types::resolve(name, XQUERY_NAMESPACE, context).map_err(|mut error| {
        error.message = marklogic::unknown_option(name).unwrap_or(error.message);
        error
    })?;
    if name.uri != OUTPUT_NAMESPACE {
        return Ok(());
    }
    if is_library(module) {
        return Err(fail("XQST0108", "a library module must not contain output declarations"));
    }
    const KNOWN: &[&str] = &[
        "allow-duplicate-names",
        "byte-order-mark",
        "cdata-section-elements",
        "doctype-public",
        "doctype-system",
        "encoding",
        "escape-formulas",
        "escape-uri-attributes",
        "field-delimiter",
        "html-version",
        "include-content-type",
        "indent",
        "item-separator",
        "json-node-output-method",
        "media-type",
        "method",
        "normalization-form",
        "omit-xml-declaration",
        "parameter-document",
        "standalone",
        "suppress-indentation",
        "undeclare-prefixes",
        "version",
    ];
    if !KNOWN.contains(&&*name.local) {
        return Err(fail("XQST0109", format!("unknown serialization parameter {}", name.local)));
    }
    if context.serialization.iter().any(|(other, _)| *other == name) {
        return Err(fail("XQST0110", format!("serialization parameter {} is declared more than once", name.local)));
    }
    context.serialization.push((name, value.clone()));
    Ok(())
}

fn decimal_format(written: &ast::DecimalFormatDecl, context: &mut StaticContext) -> Result<()> {
    let name = written.name.as_ref().map(|name| types::resolve(name, "", context)).transpose()?;
    let mut format = DecimalFormat::default();
    for (property, value) in &written.properties {
        let mut chars = value.chars();
        let single = match (chars.next(), chars.next()) {
            (Some(c), None) => Ok(c),
            _ => Err(fail(
                "XQST0097",
                format!("{} must be a single character, not {}", property.keyword(), quoted(value)),
            )),
        };
        match property {
            Property::DecimalSeparator => format.decimal_separator = single?,
            Property::GroupingSeparator => format.grouping_separator = single?,
            Property::ExponentSeparator => format.exponent_separator = single?,
            Property::Infinity => format.infinity = value.clone(),
            Property::Nan => format.nan = value.clone(),
            Property::MinusSign => format.minus_sign = single?,
            Property::Percent => format.percent = single?,
            Property::PerMille => format.per_mille = single?,
            Property::Digit => format.digit = single?,
            Property::PatternSeparator => format.pattern_separator = single?,
            Property::ZeroDigit => {
                let digit = single?;
                if !is_zero_digit(digit) {
                    return Err(fail("XQST0097", format!("{digit:?} is not the zero digit of a decimal digit family")));
                }
                format.zero_digit = digit;
            }
        }
    }
    let marks = [
        format.decimal_separator,
        format.grouping_separator,
        format.exponent_separator,
        format.percent,
        format.per_mille,
        format.digit,
        format.pattern_separator,
    ];
    let zero = u32::from(format.zero_digit);
    let is_digit = |c: char| (zero..zero + 10).contains(&u32::from(c));
    let unique: HashSet<char> = marks.into_iter().collect();
    if unique.len() != marks.len() || marks.into_iter().any(is_digit) {
        return Err(fail("XQST0098", "the characters of a decimal format must be distinct"));
    }
    if context.decimal_formats.insert(name.clone(), format).is_some() && name.is_some() {
        return Err(fail("XQST0111", "the decimal format is declared more than once"));
    }
    Ok(())
}

/// Whether a character is the zero of ten consecutive digits (general category Nd).
fn is_zero_digit(c: char) -> bool {
    const ZEROS: &[u32] = &[
        0x30, 0x660, 0x6F0, 0x7C0, 0x966, 0x9E6, 0xA66, 0xAE6, 0xB66, 0xBE6, 0xC66, 0xCE6, 0xD66, 0xDE6, 0xE50, 0xED0,
        0xF20, 0x1040, 0x1090, 0x17E0, 0x1810, 0x1946, 0x19D0, 0x1A80, 0x1A90, 0x1B50, 0x1BB0, 0x1C40, 0x1C50, 0xA620,
        0xA8D0, 0xA900, 0xA9D0, 0xA9F0, 0xAA50, 0xABF0, 0xFF10, 0x104A0, 0x11066, 0x1D7CE, 0x1D7D8, 0x1D7E2, 0x1D7EC,
        0x1D7F6,
    ];
    ZEROS.contains(&u32::from(c))
}
