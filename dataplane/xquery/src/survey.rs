//! Lists everything in a module that has to change before it works here.

use crate::context::{Resolver, StaticContext};
use crate::fault::guarded;
use crate::foreign::{self, UNSUPPORTED};
use crate::interface::Interface;
use crate::limits::SURVEY_FINDINGS_MAX;
use crate::marklogic;
use crate::stack::for_tree;
use crate::syntax::ast::{Annotation, AnnotationValue, DeclarationKind, ExprKind, Module, ModuleKind, Span};
use crate::syntax::{locate, normalize_lines};
use phoenixmldb_xdm::error::{Error, Location, fail};

/// A static error, or code that compiles but does not work.
#[derive(Clone, Debug)]
pub struct Finding {
    /// Its line and column.
    pub location: Location,
    /// The cause, and the replacement if there is one.
    pub message: String,
    /// The module compiles in spite of it.
    pub is_warning: bool,
}

/// The result of compiling a module as far as possible.
#[derive(Debug)]
pub struct Survey {
    /// In the order of the text.
    pub findings: Vec<Finding>,
    /// What could be read of its declarations.
    pub interface: Interface,
}

/// Conventions of other products that are valid XQuery.
fn conventions(module: &Module, context: &StaticContext) -> Vec<Error> {
    let mut found = Vec::new();
    let mut warn = |span: Span, message: String| found.push(*fail(UNSUPPORTED, message).at(span.start, span.end));
    for expr in module.expressions() {
        match &expr.kind {
            ExprKind::String(text) if !context.is_basex && (text.starts_with("/db/") || text.starts_with("xmldb:")) => {
                warn(expr.span, "this looks like a path of eXist-db; write container/name, without /db/".to_owned());
            }
            ExprKind::DirectElement(element) if element.name.to_string() == "rest:forward" => {
                warn(expr.span, format!("rest:forward is not supported: {}", foreign::replacement("web", "forward")));
            }
            ExprKind::Call { name, .. } if context.is_basex => {
                if let Some(difference) = name.prefix().and_then(|prefix| foreign::difference(prefix, &name.local)) {
                    warn(expr.span, format!("{name} differs from BaseX: {difference}"));
                }
            }
            _ => {}
        }
    }
    for declaration in &module.prolog {
        let DeclarationKind::Function(function) = &declaration.kind else { continue };
        let is_csv = |annotation: &&Annotation| {
            let has_csv = |value: &AnnotationValue| matches!(value, AnnotationValue::String(method) if method == "csv");
            annotation.name.to_string() == "output:method" && annotation.values.iter().any(has_csv)
        };
        if let Some(method) = function.annotations.iter().find(is_csv).filter(|_| context.is_basex) {
            warn(method.name.span, foreign::CSV_METHOD.to_owned());
        }
        for name in function.annotations.iter().map(|annotation| &annotation.name) {
            let namespace = name.prefix().and_then(|prefix| context.namespace(prefix)).unwrap_or_default();
            if let Some(prefix @ ("ws" | "templates")) = foreign::prefix_of(&namespace) {
                warn(name.span, format!("%{name} has no effect: {}", foreign::replacement(prefix, "")));
            }
        }
    }
    found
}

/// Valid XQuery that does something else in MarkLogic.
fn marklogic_conventions(module: &Module, context: &StaticContext, is_for_marklogic: bool) -> Vec<Error> {
    let warning = |span: Span, message: String| *fail(UNSUPPORTED, message).at(span.start, span.end);
    let mut found = Vec::new();
    if let ModuleKind::Library { uri, span, .. } = &module.kind {
        found.extend(marklogic::rest_extension(uri).map(|advice| warning(*span, advice.to_owned())));
    }
    for (name, _) in module.calls().filter(|_| is_for_marklogic) {
        if let Some(difference) = marklogic::difference(name, context) {
            found.push(warning(name.span, format!("{name} differs from MarkLogic: {difference}")));
        }
    }
    found
}

impl Survey {
    /// Surveys a main or library module. Errors within the modules that it imports are not reported.
    pub fn of(text: &str, resolver: &dyn Resolver) -> Self {
        let text = normalize_lines(text);
        let mut errors: Vec<Error> = Vec::new();
        let mut is_for_marklogic = false;
        let interface = guarded(|| {
            let (module, context) = for_tree(|| crate::compile::survey(&text, resolver, &mut errors))?;
            // MarkLogic needs no version declaration, so any of its extensions identifies its code.
            is_for_marklogic = errors.iter().any(|error| error.message.contains(" of MarkLogic"));
            errors.extend(marklogic_conventions(&module, &context, is_for_marklogic));
            errors.extend(conventions(&module, &context));
            Interface::declared(&module, &text)
        });
        let interface = interface.map_err(|error| errors.push(*error)).unwrap_or_default();
        if is_for_marklogic || text.contains("exist-db.org") {
            let hint = format!("; for BaseX code, {}", foreign::USE_DIALECT);
            errors.iter_mut().for_each(|error| error.message = error.message.replace(&hint, ""));
        }
        errors.sort_by_key(|error| error.span);
        // The parser tries some constructs twice.
        errors.dedup_by(|one, other| one.span == other.span && one.message == other.message);
        if let Some(last) = errors.get_mut(SURVEY_FINDINGS_MAX - 1) {
            last.message += "; further findings in this file are not listed";
        }
        let findings = errors.into_iter().take(SURVEY_FINDINGS_MAX).map(|error| Finding {
            location: locate(&text, error.span.unwrap_or_default().0 as usize, None),
            is_warning: error.code.local == UNSUPPORTED,
            message: error.message,
        });
        Self { findings: findings.collect(), interface }
    }
}
