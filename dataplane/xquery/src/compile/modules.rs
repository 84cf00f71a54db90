//! From the text of the main module to a program: reads all modules and compiles them together.
//!
//! ```text
//!  read each module, with its static context (static_context.rs) ─► declare all functions and variables (declarations.rs)
//!    ─► compile their bodies ─► rewrite
//! ```
//!
//! So declarations may refer to each other in any order and across modules.

use super::plan::{Global, Program};
use super::static_context::build_context;
use super::{Compiler, Declared};
use crate::basex;
use crate::context::{Options, REST_NAMESPACE, Resolver, StaticContext};
use crate::foreign;
use crate::functions::collation;
use crate::marklogic;
use crate::stack::for_tree;
use crate::syntax::ast::{self, DeclarationKind as D, Module, ModuleKind};
use crate::syntax::{Directive, locate, parse_module};
use crate::web::{REQUEST_NAMESPACE, WEB_NAMESPACE};
use phoenixmldb_xdm::Str;
use phoenixmldb_xdm::error::{Error, Result, fail, quoted};
use std::collections::HashSet;
use std::sync::Arc;

/// A parsed module.
pub(super) struct Source {
    /// Its target namespace; `None` for the main module.
    pub(super) namespace: Option<Str>,
    uri: Option<Str>,
    text: Str,
    pub(super) module: Module,
    pub(super) context: Arc<StaticContext>,
    /// Namespaces of the modules that it imports.
    imports: Vec<Str>,
    directive: Option<Directive>,
}

impl Source {
    pub(super) fn new(module: Module, text: &str, uri: Option<Str>, options: &Options) -> Result<Self> {
        let namespace = match &module.kind {
            ModuleKind::Library { uri, .. } => Some(uri.clone()),
            ModuleKind::Main(_) => None,
        };
        let mut base = Options { base_uri: uri.clone().or_else(|| options.base_uri.clone()), ..options.clone() };
        // The libraries of the dialect name documents as a query does.
        base.base_uri.take_if(|uri| uri.starts_with(basex::LIBRARY));
        for (prefix, bound) in options.main_namespaces.iter().filter(|_| namespace.is_none()) {
            match prefix.is_empty() {
                true => base.default_element_namespace = bound.clone(),
                false => base.namespaces.push((prefix.clone(), bound.clone())),
            }
        }
        let mut source = Self {
            namespace,
            uri,
            text: Str::from(crate::syntax::normalize_lines(text).as_ref()),
            context: Arc::new(StaticContext::new(&base)),
            module,
            imports: Vec::new(),
            directive: Directive::of(text),
        };
        let built = module_context(&source.module, text, base).map_err(|error| placed(error, &source))?;
        source.context = Arc::new(built.0);
        source.imports = built.1;
        Ok(source)
    }

    /// Its imports, including the libraries that the BaseX dialect imports implicitly.
    pub(super) fn module_imports(&self) -> Vec<(ast::ModuleImport, ast::Span)> {
        let written = self.module.prolog.iter().filter_map(|declaration| match &declaration.kind {
            D::ImportModule(import) => Some((import.clone(), declaration.span)),
            _ => None,
        });
        let libraries = self.imports.iter().filter(|uri| uri.starts_with(basex::LIBRARY)).cloned();
        let implicit = libraries.map(|uri| ast::ModuleImport { prefix: None, uri, locations: Vec::new() });
        written.chain(implicit.map(|import| (import, ast::Span::default()))).collect()
    }

    /// The name under which the resolver knows an imported module.
    fn stored_name<'a>(&'a self, import: &'a ast::ModuleImport) -> &'a str {
        let file = self.directive.as_ref().and_then(|directive| directive.imports.get(import.uri.as_str()));
        file.map_or(&import.uri, String::as_str)
    }

    /// The locations and texts of what it imports. There are none if the functions are built in.
    pub(super) fn resolve(
        &self,
        import: &ast::ModuleImport,
        resolver: &dyn Resolver,
    ) -> Result<Vec<(Option<Str>, String)>> {
        let name = self.stored_name(import);
        if let Some(text) = basex::library_text(name) {
            return Ok(vec![(Some(import.uri.clone()), text.to_owned())]);
        }
        if self.context.is_basex && basex::is_built_in(name) {
            return Ok(Vec::new());
        }
        let mut error = match resolver.module(name, &import.locations) {
            // Other processors need these imports.
            Err(_) if [REST_NAMESPACE, REQUEST_NAMESPACE, WEB_NAMESPACE].contains(&name) => return Ok(Vec::new()),
            Ok(found) if found.is_empty() => fail("XQST0059", format!("no module found for namespace {name}")),
            Ok(found) => return Ok(found),
            Err(error) => error,
        };
        error.message.extend(foreign::prefix_of(name).and_then(foreign::module_advice));
        error.message.extend(marklogic::module_advice(name, &import.locations));
        Err(error)
    }

    /// Whether it is the module that a resolver has returned.
    pub(super) fn is(&self, location: Option<&Str>, text: &str) -> bool {
        let file = self.directive.as_ref().and_then(|directive| directive.location.as_ref());
        self.uri.as_ref() == location && (location.is_some() || *self.text == *text)
            || self.namespace.is_some()
                && file.is_some()
                && file == Directive::of(text).and_then(|it| it.location).as_ref()
    }
}

/// The static context of a module in its dialect, and the namespaces that it imports.
pub(crate) fn module_context(module: &Module, text: &str, mut options: Options) -> Result<(StaticContext, Vec<Str>)> {
    let Some(directive) = Directive::of(text) else { return build_context(module, &options) };
    options.base_uri = directive.location.map(Str::from).or(options.base_uri);
    options.namespaces.splice(..0, basex::namespaces(text));
    let (mut context, mut imports) = build_context(module, &options)?;
    context.is_basex = true;
    imports.extend(basex::libraries_for(text, &context));
    Ok((context, imports))
}

/// Compiles a main module and what it imports.
pub(crate) fn compile_program(text: &str, options: &Options, resolver: &dyn Resolver) -> Result<Program> {
    for_tree(|| compile_modules(text, options, resolver))
}

fn compile_modules(text: &str, options: &Options, resolver: &dyn Resolver) -> Result<Program> {
    if let Some(uri) = &options.default_collation
        && let Err(error) = collation::find(StaticContext::new(options).collation_uri(uri), None, "XQST0038")
    {
        if uri.starts_with(collation::UCA) {
            return Err(error);
        }
        let example = "http://www.w3.org/2013/collation/UCA?lang=de";
        return Err(fail(
            "XQST0038",
            format!("unknown default collation {}; use a URI such as {example}", quoted(uri)),
        ));
    }
    let sources = read_all(text, options, resolver)?;
    let visible = sources.iter().map(|source| visible_from(source, &sources)).collect();
    let mut compiler = Compiler::new(sources[0].context.clone(), visible, options.variables.len());
    let mut program = Program::empty(sources[0].context.clone());
    program.modules = sources.iter().map(|source| (source.uri.clone(), source.text.clone())).collect();
    for (name, declared_type) in &options.variables {
        let index = program.globals.len();
        compiler.variables.insert(name.clone(), vec![Declared { index, module: 0, private: false }]);
        let declared_type = Some(declared_type.clone());
        program.globals.push(Global {
            name: name.clone(),
            declared_type,
            external: true,
            value: None,
            module: 0,
            private: false,
        });
    }
    let mut functions = 0;
    let mut globals = program.globals.len();
    for (index, source) in sources.iter().enumerate() {
        compiler.enter(index, source);
        compiler.declare(source, &mut functions, &mut globals).map_err(|error| placed(error, source))?;
    }
    for (index, source) in sources.iter().enumerate() {
        compiler.enter(index, source);
        compiler.bodies(source, &mut program).map_err(|error| placed(error, source))?;
    }
    compiler.follow_hits(&mut program)?;
    if options.optimize {
        super::rewrite::optimize(&mut program);
    }
    Ok(program)
}

fn placed(mut error: Box<Error>, source: &Source) -> Box<Error> {
    if let (Some((start, _)), None) = (error.span, &error.location) {
        error.location = Some(locate(&source.text, start as usize, source.uri.as_ref()));
    }
    error
}

/// Indexes of the modules whose declarations a module sees.
fn visible_from(source: &Source, sources: &[Source]) -> Vec<usize> {
    let imported = |other: &&Source| other.namespace.as_ref().is_some_and(|uri| source.imports.contains(uri));
    let own = |other: &Source| source.namespace.is_some() && other.namespace == source.namespace;
    let numbered = sources.iter().enumerate();
    numbered.filter(|(_, other)| imported(other) || own(other)).map(|(index, _)| index).collect()
}

fn read_all(text: &str, options: &Options, resolver: &dyn Resolver) -> Result<Vec<Source>> {
    let mut sources = vec![read(text, None, options)?];
    if sources[0].namespace.is_some() {
        return Err(fail("XPST0003", "a library module cannot be evaluated as a query"));
    }
    let mut known: HashSet<(Str, Vec<Str>)> = HashSet::new();
    let mut next = 0;
    while next < sources.len() {
        for (import, span) in sources[next].module_imports() {
            // An error inside the imported module already has its place.
            let here = |error: Box<Error>, source: &Source| placed(error.at(span.start, span.end), source);
            // Importing a namespace from the same locations again gives the same modules.
            if !known.insert((sources[next].stored_name(&import).into(), import.locations.clone())) {
                continue;
            }
            for (location, text) in
                sources[next].resolve(&import, resolver).map_err(|error| here(error, &sources[next]))?
            {
                if sources.iter().any(|source| source.is(location.as_ref(), &text)) {
                    continue;
                }
                let source = read(&text, location, options)?;
                if source.namespace.as_ref() != Some(&import.uri) {
                    let error = fail(
                        "XQST0059",
                        format!("the module found for {} has a different target namespace", import.uri),
                    );
                    return Err(here(error, &sources[next]));
                }
                sources.push(source);
            }
        }
        next += 1;
    }
    Ok(sources)
}

fn read(text: &str, uri: Option<Str>, options: &Options) -> Result<Source> {
    Source::new(parse_module(text, uri.as_ref())?, text, uri, options)
}
