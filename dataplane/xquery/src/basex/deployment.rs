//! What a deployment has to know about the modules of an application in the BaseX dialect.

use super::file_path;
use crate::functions::uri;
use crate::syntax::Directive;
use crate::syntax::ast::{Argument, DeclarationKind, Expr, ExprKind, Module, Name};
use std::collections::BTreeSet;

/// The URI of a file of an application.
#[must_use]
pub fn file_uri(application: &str, path: &str) -> String {
    let segments: Vec<String> = path.split('/').map(uri::encode_component).collect();
    format!("file:///{application}/{}", segments.join("/"))
}

/// The directive for a module at `location`. `files_of` returns the locations of the files that have a namespace.
pub fn link<'a>(module: &Module, location: &str, files_of: impl Fn(&str) -> &'a [String]) -> Directive {
    let imports = module.prolog.iter().filter_map(|declaration| {
        let DeclarationKind::ImportModule(import) = &declaration.kind else { return None };
        let hint = import.locations.first().map(|hint| uri::encode_iri(&hint.replace('\\', "/")));
        let hinted = hint.and_then(|hint| file_path(&uri::resolve(&hint, Some(location))?));
        let files = files_of(&import.uri);
        // Modules of the repository have no hint, and others have one for the author's machine.
        let file = files.iter().find(|file| file_path(file) == hinted).or(files.first())?;
        Some((import.uri.to_string(), file.clone()))
    });
    Directive { location: Some(location.to_owned()), imports: imports.collect() }
}

/// The databases that a module creates under constant names.
#[must_use]
pub fn created_databases(module: &Module) -> BTreeSet<String> {
    let constant = |wanted: &Name| {
        module.prolog.iter().find_map(|declaration| match &declaration.kind {
            DeclarationKind::Variable(variable) if variable.name == *wanted => variable.value.as_ref(),
            _ => None,
        })
    };
    let created = |expr: &Expr| {
        let ExprKind::Call { name, args } = &expr.kind else { return None };
        (name.local == "create" && name.prefix()? == "db").then_some(())?;
        let Argument::Expr(first) = args.first()? else { return None };
        let value = if let ExprKind::Variable(variable) = &first.kind { constant(variable)? } else { first };
        if let ExprKind::String(database) = &value.kind { Some(database.to_string()) } else { None }
    };
    module.expressions().filter_map(created).collect()
}
