//! Prints a plan as XQuery text, for a shard to compile.
//!
//! Soundness: the text compiles to a plan with the same meaning under the fragment's prolog, which has the settings of
//! the main module. An operation whose own static context differs in a way that it depends on is not printed, and neither
//! is one that the printer does not know. Every function here returns `None` in that case.

mod constructors;
mod expressions;
mod names;
mod printer;

pub(super) use printer::{FragmentParts, Variable};

use super::declarations::Declarations;
use super::shipment::Shipment;
use crate::context::{CODEPOINT_COLLATION, Options, StaticContext};
use crate::distribute::pragmas::NO_INDEX;
use crate::fragment::{FRAGMENT_NAMESPACE, Fragment, LIMIT_PLACEHOLDER};
use names::quoted;
use phoenixmldb_xdm::Str;
use printer::Printer;
use std::fmt::Write;

pub(super) fn print(
    parts: &FragmentParts,
    declarations: &Declarations,
    shipment: Shipment<'_>,
    without_indexes: bool,
) -> Option<Fragment> {
    let mut printer = Printer::new(parts, declarations);
    let mut parameters: Vec<Str> = Vec::new();
    let mut declare = |printer: &mut Printer<'_>, name: &str| {
        printer.write(&format!("declare variable ${name} external; "));
        parameters.push(Str::from(name));
    };
    for (variable, name) in parts.variables.iter().zip(parts.names()) {
        if matches!(variable, Variable::Parameter) {
            declare(&mut printer, &name);
        }
    }
    let mut given = vec![(shipment.documents, format!("Q{{{FRAGMENT_NAMESPACE}}}documents"))];
    for (index, slot) in shipment.probes.iter().enumerate() {
        let name = format!("keys{}", index + 1);
        declare(&mut printer, &name);
        given.push((*slot, name));
    }
    printer.declarations()?;
    printer.slots = given.into_iter().collect();

    let body_offset = printer.text.len();
    let mut limit_offset = None;
    if let Some(reduction) = shipment.reduction {
        printer.write(&format!("(# Q{{{FRAGMENT_NAMESPACE}}}{reduction} "));
        if reduction == "first" {
            limit_offset = Some(printer.text.len());
            printer.write(LIMIT_PLACEHOLDER);
            printer.write(" ");
        }
        printer.write("#) { ");
    }
    printer.expression(parts.body.as_ref()?)?;
    if shipment.reduction.is_some() {
        printer.write(" }");
    }
    if without_indexes {
        printer.write(&format!(" {NO_INDEX}"));
    }
    if printer.reads_base_uri && printer.has_foreign_base_uri {
        return None;
    }

    // The prefixes are known only now.
    let setters = setters(&printer, shipment.is_serialized)?;
    Some(Fragment {
        body_offset: body_offset + setters.len(),
        limit_offset: limit_offset.map(|offset| offset + setters.len()),
        origins: printer.origins.iter().map(|(offset, span)| (offset + setters.len(), *span)).collect(),
        documents_ends: printer.documents_ends.iter().map(|offset| offset + setters.len()).collect(),
        has_collation: declarations.context.default_collation != CODEPOINT_COLLATION,
        text: setters + &printer.text,
        parameters,
        joined: parts.joined.clone(),
    })
}

/// The declarations that give a fragment the static context of the main module.
fn setters(printer: &Printer<'_>, is_serialized: bool) -> Option<String> {
    let (context, default) = (&printer.declarations.context, StaticContext::new(&Options::default()));
    let mut text = String::new();
    if let Some(uri) = &context.base_uri {
        write!(text, "declare base-uri {}; ", quoted(uri)).ok()?;
    }
    if context.default_collation != CODEPOINT_COLLATION {
        write!(text, "declare default collation {}; ", quoted(&context.default_collation)).ok()?;
    }
    if context.copy_namespaces != default.copy_namespaces {
        let [preserve, inherit] =
            <[bool; 2]>::from(context.copy_namespaces).map(|is_on| if is_on { "" } else { "no-" });
        write!(text, "declare copy-namespaces {preserve}preserve, {inherit}inherit; ").ok()?;
    }
    if !context.construction_preserve {
        text.push_str("declare construction strip; ");
    }
    if !context.default_element_namespace.is_empty() {
        write!(text, "declare default element namespace {}; ", quoted(&context.default_element_namespace)).ok()?;
    }
    for (prefix, uri) in printer.prefixes.iter().filter(|(prefix, uri)| default.namespaces.get(*prefix) != Some(uri)) {
        write!(text, "declare namespace {prefix} = {}; ", quoted(uri)).ok()?;
    }
    for (name, value) in context.serialization.iter().filter(|_| is_serialized) {
        write!(text, "declare option {name} {}; ", quoted(value)).ok()?;
    }
    Some(text)
}
