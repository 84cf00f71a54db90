//! Compiles a module without running it, and describes what a host needs to know to call it.

use crate::compile::types;
use crate::context::{Options, REST_NAMESPACE, Resolver, XQUERY_NAMESPACE};
use crate::query::Query;
use crate::syntax::ast::{DeclarationKind, Module, ModuleKind};
use crate::syntax::parse_module;
use phoenixmldb_xdm::error::Result;
use phoenixmldb_xdm::types::SequenceType;
use phoenixmldb_xdm::{QName, Str};

/// The location under which a library module is compiled.
const LIBRARY_LOCATION: &str = "urn:phoenixmldb:compiled-module";

/// What a module declares. For a library module, only the namespace is set.
#[derive(Clone, Debug, Default)]
pub struct Interface {
    /// The target namespace of a library module.
    pub library_namespace: Option<Str>,
    /// Whether the body is an updating expression.
    pub is_updating: bool,
    /// The external variables, in the order of their declarations.
    pub variables: Vec<ExternalVariable>,
    /// The serialization parameters of `declare option output:…`.
    pub output: Vec<(QName, Str)>,
    /// The values of `declare option rest:path`.
    pub rest_paths: Vec<Str>,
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
        let module = parse_module(text, None)?;
        match &module.kind {
            ModuleKind::Main(_) => Self::of_main(&module, &Query::compile(text, &Options::default(), resolver)?),
            ModuleKind::Library { uri, .. } => {
                check_library(&WithLibrary { namespace: uri, text, others: resolver })?;
                Ok(Self { library_namespace: Some(uri.clone()), ..Self::default() })
            }
        }
    }

    fn of_main(module: &Module, query: &Query) -> Result<Self> {
        let context = query.static_context();
        let mut interface =
            Self { is_updating: query.is_updating(), output: context.serialization.clone(), ..Self::default() };
        for declaration in &module.prolog {
            match &declaration.kind {
                DeclarationKind::Variable(variable) if variable.external => {
                    let written = variable.declared_type.as_ref();
                    let declared_type = written.map(|written| types::sequence_type(written, context)).transpose()?;
                    interface.variables.push(ExternalVariable {
                        name: types::resolve(&variable.name, "", context)?,
                        declared_type: declared_type.unwrap_or(SequenceType::ANY),
                        has_default: variable.value.is_some(),
                    });
                }
                DeclarationKind::Option { name, value } => {
                    let name = types::resolve(name, XQUERY_NAMESPACE, context)?;
                    if name.uri == REST_NAMESPACE && name.local == "path" {
                        interface.rest_paths.push(value.clone());
                    }
                }
                _ => {}
            }
        }
        Ok(interface)
    }
}

/// Compiles a library through a query that only imports it.
fn check_library(library: &WithLibrary<'_>) -> Result<()> {
    let literal = library.namespace.replace('&', "&amp;").replace('"', "&quot;");
    let importer = format!("import module \"{literal}\"; ()");
    Query::compile(&importer, &Options::default(), library).map(drop).map_err(|mut error| {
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
    fn an_error_in_a_library_is_located_in_its_own_text() {
        let library =
            |body: &str| format!("module namespace m = 'urn:a&amp;\"b';\ndeclare function m:f() {{ {body} }};");
        let interface = Interface::of(&library("1"), &NoResolver).unwrap();
        assert_eq!(interface.library_namespace.as_deref(), Some("urn:a&\"b"));
        let location = Interface::of(&library("$missing"), &NoResolver).unwrap_err().location.unwrap();
        assert_eq!((location.module, location.line, location.column), (None, 2, 26));
    }
}
