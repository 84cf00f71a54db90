//! Finds the documents that a query needs which runs in one place, so that the others stay on their shards.
//!
//! ```text
//!  for $o in collection('orders')/order where $o/@id = 'O7' return delete node $o/note
//!  on the shards       for $o in $documents/order where $o/@id = 'O7' return 1
//!  on the coordinator  the query as it is, with a collection of the documents in which the filter has found something
//! ```
//!
//! A container has filters only if each use of its collection has one. The query gets the documents that any of them names. More
//! documents never change the result, so a host that cannot run a filter takes all.

use super::filter_scope::{Meaning, Scope, is_plain};
use super::filtered_path::FilteredPath;
use super::joins::compile_fragment;
use super::locality::reading_calls;
use super::pragmas::is_without_indexes;
use super::prolog::Prolog;
use super::{FRAGMENT_NAMESPACE, Fragment, Plan, Source, split};
use crate::limits::{FIRST_ITEMS_MAX, FRAGMENTS_MAX};
use crate::syntax::ast::{Clause, DeclarationKind, Expr, ExprKind, Name, QuantifiedBinding, VariableDecl};
use crate::syntax::parse_module;
use std::collections::HashSet;

/// A fragment that gives an item in each document that one use of a collection needs.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct DocumentFilter {
    /// Runs on each document by itself.
    pub fragment: Fragment,
    /// It names the documents with the first items of each shard. They are not enough if the query sees other documents than the
    /// shards, as in a transaction that has written.
    pub takes_first: bool,
    /// Number of keys that the items are sorted by, as in [`Plan::Sorted`]. The documents are enough only if the keys of all shards
    /// are of one kind.
    pub sort_keys: usize,
}

/// The filters of a main module. A container without any is needed whole. `is_container` says whether the argument of `collection` is
/// the name of a container; any other may be a URI of each of them.
#[must_use]
pub fn document_filters(source: &Source<'_>, is_container: &dyn Fn(&str) -> bool) -> Vec<DocumentFilter> {
    let text = source.text;
    let gives_collections =
        |name: &str| name.ends_with("collection") || ["function-lookup", "load-xquery-module"].contains(&name);
    let words = reading_calls(text).filter(|(name, _)| gives_collections(name)).count();
    if words == 0 || is_without_indexes(text) || text.contains(FRAGMENT_NAMESPACE) || Prolog::of(source).is_none() {
        return Vec::new();
    }
    let scope = Scope { source, variables: Vec::new() };
    let (prolog, filters, whole, served, calls) = Default::default();
    let mut search = Search { scope, prolog, filters, whole, served, calls };
    crate::stack::for_tree(|| search.module());
    let Search { mut filters, mut whole, calls, .. } = search;
    // What else looks like such a call may read any container.
    if calls.len() != words || !calls.iter().all(|name| is_container(name)) || filters.len() > FRAGMENTS_MAX {
        return Vec::new();
    }
    let broken = filters.iter().filter(|filter| compile_fragment(&filter.fragment.text).is_err());
    whole.extend(broken.map(|filter| filter.fragment.container.clone()));
    filters.retain(|filter| !whole.contains(&filter.fragment.container));
    filters
}

struct Search<'a> {
    scope: Scope<'a>,
    /// The declarations that filters begin with.
    prolog: String,
    filters: Vec<DocumentFilter>,
    /// Containers of which all documents are needed.
    whole: HashSet<String>,
    /// Where the uses of collections begin that have a filter, or that a variable stands for.
    served: HashSet<u32>,
    /// The arguments of the calls of `collection` that have a literal one.
    calls: Vec<String>,
}

impl<'a> Search<'a> {
    fn module(&mut self) {
        let source = self.scope.source;
        for declared in &source.module.prolog {
            let is_shipped = match &declared.kind {
                DeclarationKind::Variable(variable) => self.declare(variable),
                DeclarationKind::Function(_) | DeclarationKind::ContextItem(_) | DeclarationKind::Option { .. } => {
                    false
                }
                _ => true,
            };
            if is_shipped {
                self.prolog.push_str(source.text_of(declared.span));
            }
        }
        for declared in &source.module.prolog {
            let (params, body) = match &declared.kind {
                DeclarationKind::Variable(variable) => (&[][..], &variable.value),
                DeclarationKind::ContextItem(item) => (&[][..], &item.value),
                DeclarationKind::Function(function) => (&function.params[..], &function.body),
                _ => continue,
            };
            self.visit_with(params.iter().map(|param| &param.name), body);
        }
        self.visit_with([], source.module.body());
    }

    /// Binds a variable of the prolog. Returns whether filters have it too.
    fn declare(&mut self, variable: &'a VariableDecl) -> bool {
        let is_shipped = is_plain(&variable.name) && variable.value.iter().all(|value| self.scope.is_constant(value));
        let value = variable.value.as_ref().filter(|_| !variable.external && variable.declared_type.is_none());
        let meaning = match is_shipped {
            true => Some(Meaning::Shared),
            false => value.and_then(|value| self.documents_in(&variable.name, value)),
        };
        self.bind(&variable.name, meaning.unwrap_or(Meaning::Unknown));
        is_shipped
    }

    fn bind(&mut self, name: &'a Name, meaning: Meaning<'a>) {
        // Scopes are not followed exactly, so a use of the hidden variable could be missed.
        if let Some(Meaning::Documents { container, .. }) = self.scope.find(name) {
            self.whole.insert(container.clone());
        }
        self.scope.variables.push((name, if is_plain(name) { meaning } else { Meaning::Unknown }));
    }

    /// The meaning of a variable that only gives a name to a collection, so that the uses of the variable count.
    fn documents_in(&mut self, variable: &Name, value: &'a Expr) -> Option<Meaning<'a>> {
        let path =
            self.scope.filtered_path(value).filter(|path| path.is_whole && !path.is_filtered && is_plain(variable))?;
        self.served.insert(path.root.span.start);
        Some(Meaning::Documents { container: path.container, path: path.text })
    }

    /// Visits expressions that see variables of which nothing is known.
    fn visit_with(&mut self, variables: impl IntoIterator<Item = &'a Name>, all: impl IntoIterator<Item = &'a Expr>) {
        let outside = self.scope.variables.len();
        variables.into_iter().for_each(|name| self.bind(name, Meaning::Unknown));
        all.into_iter().for_each(|expr| self.visit(expr));
        self.scope.variables.truncate(outside);
    }

    fn visit(&mut self, expr: &'a Expr) {
        self.calls.extend(self.scope.source.collection(expr).map(|(container, _)| container));
        self.filter_first_items(expr);
        if let Some(path) = self.unserved_path(expr) {
            if path.is_filtered {
                self.add(&path, &format!("for $node in {}", path.text));
            } else if std::ptr::eq(path.root, expr) {
                self.whole.insert(path.container);
            }
        }
        match &expr.kind {
            ExprKind::Flwor { clauses, result } => return self.visit_flwor(clauses, result),
            ExprKind::Quantified { every: false, bindings, satisfies } => {
                if let [QuantifiedBinding { variable, declared_type: None, input }] = bindings.as_slice() {
                    self.filter_loop(variable, input, &[], Some(satisfies));
                }
            }
            _ => {}
        }
        self.visit_with(expr.variables(), expr.operands());
    }

    fn visit_flwor(&mut self, clauses: &'a [Clause], result: &'a Expr) {
        let outside = self.scope.variables.len();
        for (at, clause) in clauses.iter().enumerate() {
            let mut meaning = self.constant_of(clause);
            match clause {
                // Without some documents, positions would be others, and a loop could become empty.
                Clause::For(each)
                    if each.position.is_none() && !each.allowing_empty && each.declared_type.is_none() =>
                {
                    self.filter_loop(&each.variable, &each.input, &clauses[at + 1..], None);
                }
                Clause::Let(binding) if binding.declared_type.is_none() => {
                    meaning = meaning.or_else(|| self.documents_in(&binding.variable, &binding.value));
                }
                // From here on a variable has the values of a whole group.
                Clause::GroupBy(_) => {
                    let grouped = self.scope.variables[outside..].iter_mut().map(|(_, meaning)| meaning);
                    let constants = grouped.filter(|meaning| !matches!(meaning, Meaning::Documents { .. }));
                    constants.for_each(|meaning| *meaning = Meaning::Unknown);
                }
                _ => {}
            }
            let sees_own = matches!(clause, Clause::Window(_) | Clause::GroupBy(_));
            self.visit_with(clause.variables().into_iter().filter(|_| sees_own), clause.operands());
            clause.variables().into_iter().for_each(|name| self.bind(name, meaning.take().unwrap_or(Meaning::Unknown)));
        }
        self.visit(result);
        self.scope.variables.truncate(outside);
    }

    /// The meaning of the first variable of a clause that binds it to a constant, or to each of its items.
    fn constant_of(&self, clause: &'a Clause) -> Option<Meaning<'a>> {
        match clause {
            Clause::For(each) if self.scope.is_constant(&each.input) => Some(Meaning::OneOf(&each.input)),
            Clause::Let(binding) if self.scope.is_constant(&binding.value) => Some(Meaning::Constant(&binding.value)),
            _ => None,
        }
    }

    fn unserved_path(&self, expr: &'a Expr) -> Option<FilteredPath<'a>> {
        self.scope.filtered_path(expr).filter(|path| !self.served.contains(&path.root.span.start))
    }

    /// Adds the filter for a loop through a collection, if the clauses behind it, or its condition, rule out items.
    fn filter_loop(&mut self, variable: &'a Name, input: &'a Expr, behind: &'a [Clause], condition: Option<&'a Expr>) {
        let Some(path) = self.unserved_path(input).filter(|path| path.is_whole && is_plain(variable)) else { return };
        let (mut text, mut is_filtered) = (format!("for ${variable} in {} ", path.text), false);
        let (source, outside) = (self.scope.source, self.scope.variables.len());
        self.scope.variables.push((variable, Meaning::Shared));
        let mut require = |scope: &Scope<'_>, text: &mut String, condition| {
            for condition in scope.conditions(condition) {
                text.push_str(&format!("where ({condition}) "));
                is_filtered = true;
            }
        };
        for clause in behind {
            let mut meaning = match clause {
                Clause::Where(condition) => {
                    require(&self.scope, &mut text, condition);
                    continue;
                }
                Clause::OrderBy { .. } => continue,
                // They look at several tuples.
                Clause::Window(_) | Clause::GroupBy(_) | Clause::Count(_) => break,
                Clause::For(_) | Clause::Let(_) => self.constant_of(clause),
            };
            let (name, value) = (clause.variables()[0], clause.operands()[0]);
            let keyword = match clause {
                Clause::For(each) if each.allowing_empty => None,
                Clause::For(_) => Some(("for", "in")),
                _ => Some(("let", ":=")),
            };
            if !is_plain(name) {
                meaning = None;
            } else if let Some(constant) = &meaning {
                text.extend(self.scope.clause(name, constant));
            } else if let Some((keyword, binds)) = keyword.filter(|_| self.scope.can_ship(value)) {
                text.push_str(&format!("{keyword} ${name} {binds} ({}) ", source.text_of(value.span).trim_end()));
                meaning = Some(Meaning::Shared);
            }
            let bound = clause.variables().into_iter().map(|name| (name, meaning.take().unwrap_or(Meaning::Unknown)));
            self.scope.variables.extend(bound);
        }
        condition.into_iter().for_each(|condition| require(&self.scope, &mut text, condition));
        self.scope.variables.truncate(outside);
        if is_filtered {
            self.add(&path, &text);
        }
    }

    /// Adds the filter for an expression that takes the first items of a collection, if the shards can evaluate all of it.
    fn filter_first_items(&mut self, expr: &'a Expr) -> Option<()> {
        let (scope, source) = (&self.scope, self.scope.source);
        source.slice(expr).filter(|(slice, _)| slice.end() <= FIRST_ITEMS_MAX)?;
        let call = expr.find(|part| source.collection(part).is_some())?;
        let stays = expr.find(|part| !std::ptr::eq(part, call) && !scope.can_ship_alone(part)).is_some();
        let text = source.text_of(expr.span);
        if stays || self.served.contains(&call.span.start) || !scope.clauses_for(text).is_empty() {
            return None;
        }
        let text = format!("{} {text}", self.prolog);
        let module = parse_module(&text, None).ok()?;
        let (fragment, sort_keys) = match split(&Source { text: &text, module: &module, ..*source }) {
            Plan::Part(fragment, _) => (fragment, 0),
            Plan::Sorted(fragment, sorting) => (fragment, sorting.keys()),
            _ => return None,
        };
        self.served.insert(call.span.start);
        self.filters.push(DocumentFilter { fragment, takes_first: true, sort_keys });
        Some(())
    }

    /// Adds a filter that is made of these clauses.
    fn add(&mut self, path: &FilteredPath<'_>, clauses: &str) {
        let text = format!("{}{}{} return 1", self.prolog, self.scope.clauses_for(clauses), clauses.trim_end());
        let Some(fragment) = Fragment::new(&path.container, &text, &[]) else { return };
        self.served.insert(path.root.span.start);
        if self.filters.iter().all(|known| known.fragment != fragment) {
            self.filters.push(DocumentFilter { fragment, takes_first: false, sort_keys: 0 });
        }
    }
}
