//! Compiles a module without running it, and describes what a host needs to know to call it.

use crate::compile::{module_context, types};
use crate::context::{
    DATABASE_NAMESPACE, OUTPUT_NAMESPACE, Options, REST_NAMESPACE, Resolver, StaticContext, XQUERY_NAMESPACE,
};
use crate::header_reads::HeaderReads;
use crate::query::Query;
use crate::syntax::ast::{self, AnnotationValue, DeclarationKind, FunctionDecl, Module, ModuleKind, Name};
use crate::syntax::{Directive, normalize_lines, parse_module};
use phoenixmldb_xdm::error::Result;
use phoenixmldb_xdm::types::SequenceType;
use phoenixmldb_xdm::{QName, Str};
use std::collections::BTreeMap;

/// The location under which a library module is compiled.
const LIBRARY_LOCATION: &str = "urn:phoenixmldb:compiled-module";

/// What a module declares.
#[derive(Clone, Debug, Default)]
pub struct Interface {
    /// The target namespace of a library module.
    pub library_namespace: Option<Str>,
    /// The prefix with which a library module declares it.
    pub library_prefix: Str,
    /// Whether the body is an updating expression.
    pub is_updating: bool,
    /// The external variables of a main module, in the order of their declarations.
    pub variables: Vec<ExternalVariable>,
    /// The serialization parameters of `declare option output:…`.
    pub output: Vec<(QName, Str)>,
    /// The values of `declare option rest:path`.
    pub rest_paths: Vec<Str>,
    /// The local names and the values of `declare option dbxml:…`.
    pub options: Vec<(Str, Str)>,
    /// The functions that have annotations, in the order of their declarations.
    pub functions: Vec<AnnotatedFunction>,
    /// The namespaces by prefix.
    pub namespaces: BTreeMap<Str, Str>,
    /// The prolog of a main module without its output declarations, from which a host can build other queries.
    pub prolog: String,
    /// The request headers that it, or a module that it imports, can read.
    pub header_reads: HeaderReads,
    /// Set for a module in the BaseX dialect.
    pub directive: Option<Directive>,
    /// Whether it, or a module that it imports, can use the visitor's session.
    pub has_session: bool,
}

/// The signature of a function, which a host may call because of its annotations.
#[derive(Clone, Debug)]
pub struct AnnotatedFunction {
    /// The resolved name.
    pub name: QName,
    /// None of them has a default.
    pub parameters: Vec<ExternalVariable>,
    /// `declare updating function` counts as `%updating`.
    pub annotations: Vec<Annotation>,
    /// Where its declaration begins, in bytes of the text with normalized line ends.
    pub offset: usize,
}

/// `%name(values)`.
#[derive(Clone, Debug)]
pub struct Annotation {
    /// The resolved name.
    pub name: QName,
    /// The literals as they are written.
    pub values: Vec<AnnotationValue>,
}

/// A variable whose value the host provides.
#[derive(Clone, Debug)]
pub struct ExternalVariable {
    /// The resolved name.
    pub name: QName,
    /// `item()*` if the declaration has no type.
    pub declared_type: SequenceType,
    /// Whether the host can omit the value.
    pub has_default: bool,
}

/// Resolves one namespace to the library being checked, which may be a new version of a stored one.
struct WithLibrary<'a> {
    namespace: &'a str,
    text: &'a str,
    others: &'a dyn Resolver,
}

impl Resolver for WithLibrary<'_> {
    fn module(&self, namespace: &str, hints: &[Str]) -> Result<Vec<(Option<Str>, String)>> {
        if namespace == self.namespace {
            return Ok(vec![(Some(Str::from(LIBRARY_LOCATION)), self.text.to_owned())]);
        }
        self.others.module(namespace, hints)
    }
}

impl Interface {
    /// Compiles a main or library module together with the modules that it imports.
    ///
    /// Errors: static errors. The location of an error in `text` itself names no module.
    pub fn of(text: &str, resolver: &dyn Resolver) -> Result<Self> {
        let text = normalize_lines(text);
        let module = parse_module(&text, None)?;

        let query = match &module.kind {
            ModuleKind::Main(_) => Query::compile(&text, &Options::default(), resolver)?,
            ModuleKind::Library { uri, .. } => {
                compile_library(&WithLibrary { namespace: uri, text: &text, others: resolver })?
            }
        };
        let mut locations = query.program().modules.iter().filter_map(|(location, _)| location.as_ref());
        Ok(Self {
            is_updating: query.is_updating(),
            header_reads: HeaderReads::of(query.program()),
            has_session: locations.any(|location| location.strip_prefix(crate::basex::LIBRARY) == Some("session")),
            ..Self::declared(&module, &text)?
        })
    }

    /// What is known of a module without compiling its expressions.
    pub(crate) fn declared(module: &Module, text: &str) -> Result<Self> {
        let mut interface = Self { directive: Directive::of(text), ..Self::default() };
        if let ModuleKind::Library { prefix, uri, .. } = &module.kind {
            interface.library_namespace = Some(uri.clone());
            interface.library_prefix = prefix.clone();
        }
        interface.read_prolog(module, text)?;
        Ok(interface)
    }

    fn read_prolog(&mut self, module: &Module, text: &str) -> Result<()> {
        let (context, _) = module_context(module, text, Options::default())?;
        let is_main = module.body().is_some();
        let mut copied = 0;
        for declaration in &module.prolog {
            let start = declaration.span.start as usize;
            let end = declaration.span.end as usize;
            match &declaration.kind {
                DeclarationKind::Variable(variable) if variable.external && is_main => {
                    self.variables.push(ExternalVariable {
                        has_default: variable.value.is_some(),
                        ..parameter(&variable.name, variable.declared_type.as_ref(), &context)?
                    });
                }
                DeclarationKind::Function(function) if !function.annotations.is_empty() => {
                    self.functions.push(AnnotatedFunction::of(function, start, &context)?);
                }
                DeclarationKind::Option { name, value } => {
                    let name = types::resolve(name, XQUERY_NAMESPACE, &context)?;
                    if name.uri == REST_NAMESPACE && name.local == "path" && is_main {
                        self.rest_paths.push(value.clone());
                    } else if name.uri == DATABASE_NAMESPACE {
                        self.options.push((name.local, value.clone()));
                    } else if name.uri == OUTPUT_NAMESPACE {
                        // A neutral declaration keeps the semicolon valid, and the line numbers as they are.
                        self.prolog += &text[copied..start];
                        self.prolog += "declare option Q{urn:phoenixmldb:unused}option ''";
                        self.prolog.extend(text[start..end].matches('\n'));
                        copied = if text[..end].ends_with(';') { end - 1 } else { end };
                    }
                }
                _ => {}
            }
        }
        if let Some(last) = module.prolog.last().filter(|_| is_main) {
            self.prolog += text[copied..last.span.end as usize].trim_end_matches(';');
            self.prolog.push(';');
        }
        self.output = context.serialization;
        self.namespaces = context.namespaces;
        Ok(())
    }
}

fn parameter(name: &Name, written: Option<&ast::SequenceType>, context: &StaticContext) -> Result<ExternalVariable> {
    let declared_type = written.map(|written| types::sequence_type(written, context)).transpose()?;
    Ok(ExternalVariable {
        name: types::resolve(name, "", context)?,
        declared_type: declared_type.unwrap_or(SequenceType::ANY),
        has_default: false,
    })
}

impl AnnotatedFunction {
    fn of(function: &FunctionDecl, offset: usize, context: &StaticContext) -> Result<Self> {
        let parameters = function.params.iter().map(|it| parameter(&it.name, it.declared_type.as_ref(), context));
        let annotations = function.annotations.iter().map(|annotation| {
            let name = types::resolve(&annotation.name, XQUERY_NAMESPACE, context)?;
            Ok(Annotation { name, values: annotation.values.clone() })
        });
        Ok(Self {
            name: types::resolve(&function.name, &context.default_function_namespace, context)?,
            parameters: parameters.collect::<Result<_>>()?,
            annotations: annotations.collect::<Result<_>>()?,
            offset,
        })
    }
}

/// Compiles a library through a query that only imports it.
fn compile_library(library: &WithLibrary<'_>) -> Result<Query> {
    let importer = format!("import module {}; ()", crate::syntax::string_literal(library.namespace));
    Query::compile(&importer, &Options::default(), library).map_err(|mut error| {
        if let Some(location) = &mut error.location {
            location.module.take_if(|module| *module == LIBRARY_LOCATION);
        }
        error
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::context::NoResolver;

    #[test]
    fn a_main_module_reports_its_external_variables_and_options() {
        let text = "declare option rest:path '/customers/{$id}'; declare option output:method 'json';
            declare variable $id as xs:integer+ external; declare variable $own := 1;
            declare variable $note external := ''; delete node doc('c/a')/a[@id = $id]";
        let interface = Interface::of(text, &NoResolver).unwrap();
        let shown = |it: &ExternalVariable| format!("{} {} {}", it.name, it.declared_type, it.has_default);
        assert!(interface.variables.iter().map(shown).eq(["id xs:integer+ false", "note item()* true"]));
        assert_eq!(interface.rest_paths, [Str::from("/customers/{$id}")]);
        assert_eq!((&*interface.output[0].0.local, &*interface.output[0].1), ("method", "json"));
        assert!(interface.is_updating);
    }

    #[test]
    fn another_body_can_follow_the_prolog_of_a_main_module() {
        let function = "declare %rest:path('/a') function local:f($a as xs:int) { $a } (: ; :) ;";
        let option = "declare option\r\noutput:method 'json' ;";
        for prolog in [format!("{option} {function}"), format!("{function} {option}")] {
            let interface = Interface::of(&format!("{prolog} (1)"), &NoResolver).unwrap();
            assert_eq!(interface.functions[0].annotations[0].name.uri, REST_NAMESPACE);
            assert_eq!(interface.prolog.lines().count(), 2);
            let other = format!("{} declare option output:method 'text'; local:f(xs:int(1))", interface.prolog);
            assert_eq!(&*Interface::of(&other, &NoResolver).unwrap().output[0].1, "text");
        }
    }

    #[test]
    fn an_error_in_a_library_is_located_in_its_own_text() {
        let library =
            |body: &str| format!("module namespace m = 'urn:a&amp;\"b';\ndeclare function m:f() {{ {body} }};");
        let interface = Interface::of(&library("1"), &NoResolver).unwrap();
        assert_eq!(interface.library_namespace.as_deref(), Some("urn:a&\"b"));
        let location = Interface::of(&library("$missing"), &NoResolver).unwrap_err().location.unwrap();
        assert_eq!((location.module, location.line, location.column), (None, 2, 26));
    }

    #[test]
    fn a_library_reports_the_headers_that_it_can_read() {
        let reads = |body: &str| {
            let library = format!("module namespace m = 'urn:m'; declare function m:f($a) {{ {body} }};");
            Interface::of(&library, &NoResolver).unwrap().header_reads
        };
        let literals = reads("request:header('X-A', 'd'), function() { 'B' => request:header() }");
        assert!(literals.named.iter().eq(["b", "x-a"]) && !literals.is_open_ended);
        for body in ["request:header($a)", "request:header#1", "request:header(?)", "request:header-names()"] {
            assert!(reads(body).is_open_ended, "{body}");
        }
    }
}
