//! What names mean in a main module: namespaces and external variables, as its prolog declares them.
//!
//! Shard pruning and index predicates draw conclusions from the syntax tree, where names are not resolved yet.

use super::Source;
use crate::syntax::ast::{DeclarationKind, Name, Qualifier};
use phoenixmldb_xdm::QName;
use phoenixmldb_xdm::atomic::Atomic;

/// The declarations of a prolog that say what names mean.
pub(crate) struct Prolog<'a> {
    default_element: &'a str,
    prefixes: Vec<(&'a str, &'a str)>,
    /// Names of external variables, and whether they are declared with a type.
    externals: Vec<(&'a Name, bool)>,
}

impl<'a> Prolog<'a> {
    /// Reads the prolog of a module. `None` when names or comparisons may mean something else: by imported modules,
    /// another default function namespace or collation, or namespace declarations in constructors.
    pub(crate) fn of(source: &Source<'a>) -> Option<Self> {
        let mut prolog = Self { default_element: "", prefixes: Vec::new(), externals: Vec::new() };
        for declaration in &source.module.prolog {
            match &declaration.kind {
                DeclarationKind::ImportModule(_)
                | DeclarationKind::ImportSchema(_)
                | DeclarationKind::DefaultFunctionNamespace(_)
                | DeclarationKind::DefaultCollation(_) => return None,
                DeclarationKind::DefaultElementNamespace(uri) => prolog.default_element = &**uri,
                DeclarationKind::Variable(declared) if declared.external => {
                    prolog.externals.push((&declared.name, declared.declared_type.is_some()));
                }
                DeclarationKind::Namespace { prefix, uri } => prolog.prefixes.push((&**prefix, &**uri)),
                DeclarationKind::BoundarySpace { .. }
                | DeclarationKind::BaseUri(_)
                | DeclarationKind::Construction(_)
                | DeclarationKind::Ordering { .. }
                | DeclarationKind::EmptyOrder(_)
                | DeclarationKind::CopyNamespaces { .. }
                | DeclarationKind::DecimalFormat(_)
                | DeclarationKind::Variable(_)
                | DeclarationKind::Function(_)
                | DeclarationKind::ContextItem(_)
                | DeclarationKind::Option { .. }
                | DeclarationKind::Revalidation(_) => {}
            }
        }
        // A constructor with namespace declarations changes what names mean in its content.
        let is_changed = source.text.contains("xmlns") || prolog.prefixes.iter().any(|(prefix, _)| *prefix == "fn");
        (!is_changed).then_some(prolog)
    }

    /// The namespace of element names without a prefix.
    pub(crate) const fn default_element(&self) -> &'a str {
        self.default_element
    }

    /// The namespace of a name; a name without a prefix is in `default`. `None` when the prefix is not declared.
    pub(crate) fn uri<'n>(&'n self, name: &'n Name, default: &'n str) -> Option<&'n str> {
        match &name.qualifier {
            Qualifier::None => Some(default),
            Qualifier::Uri(uri) => Some(&**uri),
            Qualifier::Prefix(prefix) => {
                self.prefixes.iter().find(|(known, _)| **known == **prefix).map(|(_, uri)| *uri)
            }
        }
    }

    /// The value of an external variable that is bound to exactly one, and whether the variable is declared with a
    /// type. An untyped value takes that type.
    pub(crate) fn external<'b>(&self, name: &Name, bound: &'b [(QName, Vec<Atomic>)]) -> Option<(&'b Atomic, bool)> {
        let ([value], typed) = self.external_values(name, bound)? else { return None };
        Some((value, typed))
    }

    /// As [`Self::external`], for any number of values.
    pub(crate) fn external_values<'b>(
        &self,
        name: &Name,
        bound: &'b [(QName, Vec<Atomic>)],
    ) -> Option<(&'b [Atomic], bool)> {
        let uri = self.uri(name, "")?;
        let is_meant = |bound: &QName| *bound.local == *name.local && *bound.uri == *uri;
        let (_, typed) = self.externals.iter().find(|(external, _)| external.local == name.local)?;
        Some((&bound.iter().find(|(bound, _)| is_meant(bound))?.1, *typed))
    }
}
