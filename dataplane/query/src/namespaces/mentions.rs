//! What the text of a main module says about its containers, and about the namespaces that it leaves to them.

use crate::namespaces::flow::{Reader, exposed_prefixes};
use crate::namespaces::names::{computed_prefix, constructed_prefix, named_container, tested_prefixes};
use phoenixmldb_xdm::Str;
use phoenixmldb_xquery::syntax::ast::{Argument, ArrowTarget, DeclarationKind, Expr, ExprKind, ModuleImport, Name};
use phoenixmldb_xquery::syntax::parse_module;
use std::collections::BTreeSet;

#[derive(Default, Debug)]
pub(crate) struct Mentions {
    pub(super) containers: BTreeSet<String>,
    pub(super) may_read_default: bool,
    /// The undeclared prefixes in node tests. Here and below, the empty prefix is that of unprefixed element names.
    pub(super) tested: BTreeSet<Str>,
    /// The undeclared prefixes with which it may test the nodes that it reads through a computed name.
    pub(super) exposed: BTreeSet<Str>,
    /// The undeclared prefixes of the nodes and QNames that it may construct.
    pub(super) constructed: BTreeSet<Str>,
    /// The undeclared prefixes of the names that it may give to existing nodes.
    pub(super) renamed: BTreeSet<Str>,
}

impl Mentions {
    pub(super) fn of(text: &str) -> phoenixmldb_xdm::error::Result<Self> {
        let module = parse_module(text, None)?;
        let mut roots = Vec::from_iter(module.body());
        let mut declared = Declared::default();
        for declaration in &module.prolog {
            match &declaration.kind {
                DeclarationKind::Variable(variable) => roots.extend(variable.value.as_ref()),
                DeclarationKind::Function(function) => roots.extend(function.body.as_ref()),
                DeclarationKind::ContextItem(item) => roots.extend(item.value.as_ref()),
                DeclarationKind::DefaultElementNamespace(_) => declared.add(Str::default()),
                DeclarationKind::Namespace { prefix, .. } => declared.add(prefix.clone()),
                DeclarationKind::ImportModule(ModuleImport { prefix: Some(prefix), .. }) => {
                    declared.add(prefix.clone())
                }
                _ => {}
            }
        }
        let mut pending = Vec::from_iter(roots.into_iter().map(|root| (root, declared.order.len())));
        let mut found = Self::default();
        while let Some((expr, in_scope)) = pending.pop() {
            declared.truncate(in_scope);
            match &expr.kind {
                ExprKind::Call { name, args } => match args.first() {
                    Some(Argument::Expr(uri)) => found.add_call(name, Some(uri)),
                    Some(Argument::Placeholder(_)) | None => found.add_call(name, None),
                },
                ExprKind::Arrow { input, target: ArrowTarget::Name(name), .. } => found.add_call(name, Some(input)),
                ExprKind::DirectElement(element) => {
                    element.namespaces.iter().for_each(|it| declared.add(it.prefix.clone().unwrap_or_default()));
                }
                ExprKind::Rename { name, .. } => {
                    found.renamed.extend(computed_prefix(name).filter(|it| declared.lacks(it)))
                }
                _ => {}
            }
            found.tested.extend(tested_prefixes(expr).into_iter().filter(|it| declared.lacks(it)));
            found.constructed.extend(constructed_prefix(expr).filter(|it| declared.lacks(it)));
            pending.extend(expr.operands().into_iter().map(|operand| (operand, declared.order.len())));
        }
        found.may_read_default |= found.containers.is_empty();
        found.exposed = found.undeclared(exposed_prefixes(&[module], Reader::MainModule));
        Ok(found)
    }

    /// Those of some prefixes that the query uses without declaring them.
    pub(super) fn undeclared(&self, mut prefixes: BTreeSet<Str>) -> BTreeSet<Str> {
        prefixes.retain(|prefix| self.tested.contains(prefix) || self.constructed.contains(prefix));
        prefixes
    }

    /// Whether the meaning of the query depends on any binding that it does not declare.
    pub(super) fn uses_defaults(&self) -> bool {
        !(self.tested.is_empty() && self.constructed.is_empty() && self.renamed.is_empty())
    }

    fn add_call(&mut self, function: &Name, uri: Option<&Expr>) {
        let is_collection = match (function.prefix().map_or("fn", Str::as_str), function.local.as_str()) {
            ("fn", "collection" | "uri-collection") => true,
            ("fn", "doc") | ("dbxml", "doc-at") => false,
            _ => return,
        };
        let named = uri.and_then(|uri| named_container(uri, is_collection));
        self.may_read_default |= named.is_none();
        self.containers.extend(named);
    }
}

/// The prefixes that the prolog and the enclosing constructors declare.
#[derive(Default)]
struct Declared {
    prefixes: BTreeSet<Str>,
    /// The same prefixes, the outermost first.
    order: Vec<Str>,
}

impl Declared {
    fn add(&mut self, prefix: Str) {
        if self.prefixes.insert(prefix.clone()) {
            self.order.push(prefix);
        }
    }

    fn truncate(&mut self, count: usize) {
        for prefix in self.order.drain(count..) {
            self.prefixes.remove(&prefix);
        }
    }

    fn lacks(&self, prefix: &Str) -> bool {
        !self.prefixes.contains(prefix)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_text_decides_which_containers_count() {
        for (query, containers, may_read_default, has_unprefixed_steps) in [
            ("collection('a')/x, fn:doc('phoenixmldb:///b/1.xml')", "a b", false, true),
            ("declare function local:f() { collection('a/2026') }; local:f()/t:x/@y", "a", false, false),
            ("doc('a/' || $n), doc(concat('b/', $n)), 'c' => collection()", "a b c", false, false),
            ("collection('a' || $n), doc('1.xml'), local:doc('b/1.xml'), 'c'", "", true, false),
            ("declare default element namespace ''; collection()/x, <y>{collection('a')}</y>", "a", true, false),
        ] {
            let found = Mentions::of(query).unwrap();
            assert_eq!(Vec::from_iter(found.containers).join(" "), containers, "{query}");
            assert_eq!((found.may_read_default, found.tested.contains("")), (may_read_default, has_unprefixed_steps));
        }
    }
}
