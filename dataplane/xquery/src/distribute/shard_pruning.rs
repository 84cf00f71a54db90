//! Shard pruning: finds the one value of the shard key that a query is restricted to, so that only one shard has to run
//! it.
//!
//! ```text
//!  collection('orders')/order[customerId = 'C123']/total                      path /order/customerId ─► "C123"
//!  for $o in collection('orders')/order where $o/customerId = $c return $o    ─► what $c is bound to, if that is a string
//!  collection('orders')//order[customerId = 'C123']                           ─► not proven: orders can be nested
//! ```
//!
//! Sound rather than complete: the equality has to compare the node at the path itself with a string, before anything
//! counts or groups documents, and nothing else in the query may read documents. Strings are compared by codepoints, so
//! a query with a default collation is not restricted. Neither is a comparison with a number, because several texts
//! equal one number.

use super::Source;
use super::locality::{asks_for_position, reads_other_documents};
use super::prolog::Prolog;
use crate::syntax::ast::{
    Argument, Axis, AxisStep, BinaryOp, Clause, ContentPart, Expr, ExprKind, Name, NameTest, NodeTest, PathExpr,
    PathStep, Qualifier,
};
use phoenixmldb_xdm::QName;
use phoenixmldb_xdm::atomic::Atomic;

/// The path from the root to the shard key of a document: child steps, and perhaps an attribute at the end.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct KeyPath {
    /// Names of the elements, from the root element on; at least one.
    pub elements: Vec<QName>,
    /// Name of the attribute that holds the key; `None` when the last element does.
    pub attribute: Option<QName>,
}

impl KeyPath {
    /// Number of steps from the root to the key.
    fn length(&self) -> usize {
        self.elements.len() + usize::from(self.attribute.is_some())
    }
}

/// Finds the only value of the shard key that documents can have which influence the result of a query.
///
/// `path_of` gives the path to the shard key of a container, `bound` has the values of external variables. Returns the
/// name of the container, which is the only one that the query reads, and the value. `None` when all shards may be
/// concerned.
pub fn only_value<'p>(
    source: &Source<'_>,
    path_of: &dyn Fn(&str) -> Option<&'p KeyPath>,
    bound: &[(QName, Vec<Atomic>)],
) -> Option<(String, String)> {
    let search = Search { source, path_of, bound, prolog: Prolog::of(source)? };
    crate::stack::for_tree(|| search.expression(source.module.body()?, &Scope::default()))
}

struct Search<'a, 'p> {
    source: &'a Source<'a>,
    path_of: &'a dyn Fn(&str) -> Option<&'p KeyPath>,
    bound: &'a [(QName, Vec<Atomic>)],
    prolog: Prolog<'a>,
}

/// What variables and the context item stand for at a place in the query.
#[derive(Clone, Default)]
struct Scope<'a> {
    /// Variables in scope, the innermost last. A variable that holds nodes on the path to the key has the number of
    /// steps from the root to those nodes, any other variable has `None`.
    variables: Vec<(&'a Name, Option<usize>)>,
    /// The number of steps from the root to the context item, when it is on the path to the key.
    context: Option<usize>,
}

impl<'a> Scope<'a> {
    /// The innermost variable that this name may mean. Compares local names only, because one name can be written in
    /// several ways.
    fn find(&self, name: &Name) -> Option<(&'a Name, Option<usize>)> {
        self.variables.iter().rev().find(|(bound, _)| bound.local == name.local).copied()
    }
}

/// A path expression through a collection, as far as it has followed the path to the key.
struct Walk<'p> {
    container: String,
    path: &'p KeyPath,
    steps: usize,
}

/// The container and the value of the key.
type Found = Option<(String, String)>;

impl<'p> Search<'_, 'p> {
    /// Looks for the expression that reads a collection, and for the value that it restricts the key to. Kinds of
    /// expressions that are not listed restrict nothing.
    fn expression(&self, expr: &Expr, scope: &Scope<'_>) -> Found {
        match &expr.kind {
            ExprKind::Ordered(inside)
            | ExprKind::Unordered(inside)
            | ExprKind::Delete(inside)
            | ExprKind::Unary(_, inside) => self.expression(inside, scope),
            ExprKind::Call { args, .. } => args.iter().find_map(|argument| match argument {
                Argument::Expr(argument) => self.expression(argument, scope),
                Argument::Placeholder(_) => None,
            }),
            ExprKind::Arrow { input, .. } => self.expression(input, scope),
            ExprKind::Sequence(parts) | ExprKind::Concat(parts) => {
                parts.iter().find_map(|part| self.expression(part, scope))
            }
            ExprKind::SimpleMap(parts) => self.expression(parts.first()?, scope),
            ExprKind::Binary(_, a, b)
            | ExprKind::Insert { source: a, target: b, .. }
            | ExprKind::ReplaceNode { target: a, source: b }
            | ExprKind::ReplaceValue { target: a, source: b }
            | ExprKind::Rename { target: a, name: b } => {
                self.expression(a, scope).or_else(|| self.expression(b, scope))
            }
            ExprKind::DirectElement(element) => element.content.iter().find_map(|part| match part {
                ContentPart::Enclosed(inside) | ContentPart::Direct(inside) => self.expression(inside, scope),
                ContentPart::Text { .. } => None,
            }),
            ExprKind::ComputedElement { content, .. } => self.expression(content, scope),
            ExprKind::Filter { .. } | ExprKind::Path(_) => self.path(expr, scope).1,
            ExprKind::Flwor { clauses, result } => self.flwor(clauses, result, scope.clone()),
            // A restriction inside of any other expression is not proven to hold for the whole query.
            _ => None,
        }
    }

    /// A call of `collection` for a container with a shard key. `None` also when anything else in the query reads
    /// documents.
    fn collection(&self, expr: &Expr) -> Option<Walk<'p>> {
        let (container, span) = self.source.collection(expr)?;
        let text = self.source.text;
        let (before, after) = (text.get(..span.start as usize)?, text.get(span.end as usize..)?);
        if reads_other_documents(before) || reads_other_documents(after) {
            return None;
        }
        let path = (self.path_of)(&container)?;
        Some(Walk { container, path, steps: 0 })
    }

    /// Follows a path expression through a collection: where it ends, if that is on the path to the key, and the value
    /// that its predicates restrict the key to.
    fn path(&self, expr: &Expr, scope: &Scope<'_>) -> (Option<Walk<'p>>, Found) {
        let (first, rest): (&Expr, &[PathStep]) = match &expr.kind {
            ExprKind::Path(PathExpr { absolute: false, steps }) => match steps.split_first() {
                Some((first, rest)) if !first.descend => (&first.expr, rest),
                _ => return (None, None),
            },
            _ => (expr, &[]),
        };
        let (base, predicates): (&Expr, &[Expr]) = match &first.kind {
            ExprKind::Filter { base, predicates } => (base, predicates),
            _ => (first, &[]),
        };
        let Some(mut walk) = self.collection(base) else { return (None, None) };
        // Predicates on the collection itself count positions over all documents, so only the first one can be used.
        if let Some(predicate) = predicates.first() {
            let value =
                self.restricted(predicate, &walk, scope).filter(|_| !asks_for_position(self.source.text, predicate));
            let found = value.map(|value| (walk.container, value));
            return (None, found);
        }
        for step in rest {
            let Some(made) = self.step(step, walk.path, walk.steps) else { return (None, None) };
            walk.steps = made;
            let ExprKind::Step(AxisStep { predicates, .. }) = &step.expr.kind else { return (None, None) };
            // Predicates of later steps count positions within one document, which does no harm.
            if let Some(value) = predicates.iter().find_map(|predicate| self.restricted(predicate, &walk, scope)) {
                return (None, Some((walk.container, value)));
            }
        }
        (Some(walk), None)
    }

    /// The value that a predicate on the nodes at the end of a walk restricts the key to.
    fn restricted(&self, predicate: &Expr, walk: &Walk<'_>, scope: &Scope<'_>) -> Option<String> {
        self.equal(predicate, walk.path, &Scope { context: Some(walk.steps), ..scope.clone() })
    }

    fn flwor<'e>(&self, clauses: &'e [Clause], result: &'e Expr, mut scope: Scope<'e>) -> Found {
        let Some((first, rest)) = clauses.split_first() else { return self.expression(result, &scope) };
        let first = match first {
            Clause::For(first) => first,
            // A value that is restricted to one key stays the same without the other documents.
            Clause::Let(binding) => {
                let found = self.expression(&binding.value, &scope);
                scope.variables.push((&binding.variable, None));
                return found.or_else(|| self.flwor(rest, result, scope));
            }
            _ => return None,
        };
        let (walk, found) = self.path(&first.input, &scope);
        if found.is_some() {
            return found;
        }
        let Some(walk) = walk else { return self.expression(&first.input, &scope) };
        if first.position.is_some() || first.allowing_empty {
            return None;
        }
        scope.variables.push((&first.variable, Some(walk.steps)));
        for clause in rest {
            let value = match clause {
                Clause::Where(condition) => self.equal(condition, walk.path, &scope),
                Clause::Let(binding) => {
                    let steps = self.steps(&binding.value, walk.path, &scope);
                    scope.variables.push((&binding.variable, steps));
                    None
                }
                Clause::For(binding) => {
                    let kept =
                        self.path_from_variable(&binding.input, walk.path, &scope).filter(|_| !binding.allowing_empty);
                    let steps = self.steps(&binding.input, walk.path, &scope);
                    scope.variables.push((&binding.variable, steps));
                    scope.variables.extend(binding.position.iter().map(|position| (position, None)));
                    kept
                }
                Clause::OrderBy { .. } => None,
                Clause::GroupBy(_) | Clause::Count(_) | Clause::Window(_) => return None,
            };
            if let Some(value) = value {
                return Some((walk.container, value));
            }
        }
        None
    }

    /// The value that the predicates of a path restrict the key to, when the path begins at a variable on the key's
    /// path.
    fn path_from_variable(&self, expr: &Expr, path: &KeyPath, scope: &Scope<'_>) -> Option<String> {
        let ExprKind::Path(PathExpr { absolute: false, steps }) = &expr.kind else { return None };
        let (first, rest) = steps.split_first()?;
        let mut made = self.steps(&first.expr, path, scope)?;
        for step in rest {
            made = self.step(step, path, made)?;
            let ExprKind::Step(AxisStep { predicates, .. }) = &step.expr.kind else { return None };
            let here = Scope { context: Some(made), ..scope.clone() };
            if let Some(value) = predicates.iter().find_map(|predicate| self.equal(predicate, path, &here)) {
                return Some(value);
            }
        }
        None
    }

    /// The string that the key equals in every document for which a condition holds.
    fn equal(&self, condition: &Expr, path: &KeyPath, scope: &Scope<'_>) -> Option<String> {
        match &condition.kind {
            ExprKind::And(parts) => parts.iter().find_map(|part| self.equal(part, path, scope)),
            ExprKind::Binary(BinaryOp::GeneralEq | BinaryOp::ValueEq, left, right) => {
                let is_key = |side: &Expr| self.steps(side, path, scope) == Some(path.length());
                let value = match (self.string(left, scope), self.string(right, scope)) {
                    (None, Some(value)) if is_key(left) => value,
                    (Some(value), None) if is_key(right) => value,
                    _ => return None,
                };
                // A key is never empty, but the string value of a missing node is.
                (!value.is_empty()).then_some(value)
            }
            _ => None,
        }
    }

    /// The string that an expression stands for: a literal, or an external variable that is bound to one string.
    fn string(&self, expr: &Expr, scope: &Scope<'_>) -> Option<String> {
        match &expr.kind {
            ExprKind::String(value) => Some(value.to_string()),
            ExprKind::Variable(name) if scope.find(name).is_none() => {
                match self.prolog.external(name, self.bound)? {
                    (value @ Atomic::String(..), _) => Some(value.to_str().to_string()),
                    // An untyped value takes the declared type, which may be a number.
                    (value @ Atomic::Untyped(_), false) => Some(value.to_str().to_string()),
                    _ => None,
                }
            }
            _ => None,
        }
    }

    /// The number of steps from the root to the nodes of an expression; `None` when they may be off the path to the
    /// key.
    fn steps(&self, expr: &Expr, path: &KeyPath, scope: &Scope<'_>) -> Option<usize> {
        match &expr.kind {
            ExprKind::ContextItem => scope.context,
            ExprKind::Variable(name) => scope.find(name).filter(|(bound, _)| *bound == name)?.1,
            ExprKind::Step(_) => self.next_step(expr, path, scope.context?),
            ExprKind::Path(PathExpr { absolute, steps }) => {
                let (mut made, rest) = match absolute {
                    // An absolute path begins at the root of the context item's document.
                    true => (scope.context.map(|_| 0)?, steps.as_slice()),
                    false => {
                        let (first, rest) = steps.split_first()?;
                        (self.steps(&first.expr, path, scope).filter(|_| !first.descend)?, rest)
                    }
                };
                for step in rest {
                    made = self.step(step, path, made)?;
                }
                Some(made)
            }
            ExprKind::Call { name, args } => match (args.as_slice(), &*name.local, &name.qualifier) {
                ([Argument::Expr(inside)], "string" | "data", Qualifier::None) => self.steps(inside, path, scope),
                _ => None,
            },
            _ => None,
        }
    }

    fn step(&self, step: &PathStep, path: &KeyPath, made: usize) -> Option<usize> {
        if step.descend { None } else { self.next_step(&step.expr, path, made) }
    }

    /// Follows one step; `None` when it is not the next one on the path to the key.
    fn next_step(&self, expr: &Expr, path: &KeyPath, made: usize) -> Option<usize> {
        let ExprKind::Step(AxisStep { axis, test: NodeTest::Name(NameTest::Name(name)), .. }) = &expr.kind else {
            return None;
        };
        // The path to a key has no other steps.
        let (next, default) = match axis {
            Axis::Child => (path.elements.get(made)?, self.prolog.default_element()),
            Axis::Attribute if made == path.elements.len() => (path.attribute.as_ref()?, ""),
            _ => return None,
        };
        let uri = self.prolog.uri(name, default)?;
        (*next.local == *name.local && *next.uri == *uri).then_some(made + 1)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::syntax::parse_module;
    use phoenixmldb_xdm::Str;

    fn path(elements: &[(&str, &str)], attribute: Option<&str>) -> KeyPath {
        KeyPath {
            elements: elements.iter().map(|(uri, local)| QName::new("", *uri, *local)).collect(),
            attribute: attribute.map(|local| QName::new("", "", local)),
        }
    }

    fn value(query: &str) -> Option<String> {
        let plain = path(&[("", "order"), ("", "customerId")], None);
        let spaced = path(&[("urn:o", "order"), ("urn:o", "id")], None);
        let attribute = path(&[("", "order")], Some("customer"));
        let path_of = |container: &str| match container {
            "orders" => Some(&plain),
            "spaced" => Some(&spaced),
            "attributed" => Some(&attribute),
            _ => None,
        };
        let bound = [
            (QName::new("", "", "c"), vec![Atomic::string(Str::from("C9"))]),
            (QName::new("", "", "n"), vec![Atomic::integer(9)]),
            (QName::new("", "", "u"), vec![Atomic::Untyped(Str::from("9"))]),
            (QName::new("", "", "two"), vec![Atomic::string(Str::from("a")), Atomic::string(Str::from("b"))]),
        ];
        let module = parse_module(query, None).unwrap();
        let source = Source { text: query, module: &module, default_container: "orders" };
        only_value(&source, &path_of, &bound).map(|(_, value)| value)
    }

    #[test]
    fn an_equality_restricts_the_query_to_one_key() {
        for query in [
            "collection('orders')/order[customerId = 'C1']/total",
            "collection('orders')/order[total > 5 and 'C1' eq customerId][2]/total",
            "collection('orders')/order[./customerId = 'C1']",
            "collection()/order[customerId = 'C1']",
            "collection('orders')/order[/order/customerId = 'C1']",
            "collection('orders')/order[string(customerId) = 'C1']",
            "collection('orders')/order/customerId[. = 'C1']/..",
            "collection('orders')[order/customerId = 'C1'][1]",
            "count(collection('orders')/order[customerId = 'C1'])",
            "for $o in collection('orders')/order where $o/customerId = 'C1' return $o",
            "for $o in collection('orders') where $o/order/customerId = 'C1' return $o//x",
            "for $o in collection('orders')/order let $c := $o/customerId where $c = 'C1' order by $o/x return $o",
            "for $d in collection('orders') for $o in $d/order[customerId = 'C1'] return $o",
            "for $o in collection('orders')/order for $c at $p in $o/customerId where $c = 'C1' return $p",
            "for $o in collection('orders')/order where $o/customerId = 'C1' group by $k := $o/k return $k",
            "let $x := 1 return collection('orders')/order[customerId = 'C1']",
            "let $all := collection('orders')/order[customerId = 'C1'] return ($all[1], count($all))",
            "<r>{ for $o in collection('orders')/order where $o/customerId = 'C1' return $o }</r>",
            "delete node collection('orders')/order[customerId = 'C1']/note",
            "declare namespace o = 'urn:o'; collection('spaced')/o:order[o:id = 'C1']",
            "declare default element namespace 'urn:o'; collection('spaced')/order[Q{urn:o}id = 'C1']",
            "collection('attributed')/order[@customer = 'C1']",
        ] {
            assert_eq!(value(query).as_deref(), Some("C1"), "{query}");
        }
        let external = "declare variable $c external; collection('orders')/order[customerId = $c]";
        assert_eq!(value(external).as_deref(), Some("C9"));
        let untyped = "declare variable $u external; collection('orders')/order[customerId = $u]";
        assert_eq!(value(untyped).as_deref(), Some("9"));
    }

    #[test]
    fn unproven_restrictions_prune_no_shard() {
        for query in [
            "collection('orders')//order[customerId = 'C1']",
            "collection('orders')/order[.//customerId = 'C1']",
            "collection('orders')/order[customerId != 'C1']",
            "collection('orders')/order[customerId = 5]",
            "collection('orders')/order[customerId = 'C1' or total > 5]",
            "collection('orders')/order[not(customerId = 'C1')]",
            "collection('orders')/order[customerId = ('C1', 'C2')]",
            "collection('orders')/order[customerId/text() = 'C1']",
            "collection('orders')/order[other = 'C1']",
            "collection('orders')/*[customerId = 'C1']",
            "collection('orders')/order/x[customerId = 'C1']",
            "collection('orders')/order[@customerId = 'C1']",
            "collection('other')/order[customerId = 'C1']",
            "collection('orders')[1][order/customerId = 'C1']",
            "collection('orders')[order/customerId = 'C1' and position() < 5]",
            "(collection('orders')/order)[2][customerId = 'C1']",
            "for $o at $p in collection('orders')/order where $o/customerId = 'C1' return $p",
            "for $o allowing empty in collection('orders')/order where $o/customerId = 'C1' return $o",
            "for $o in collection('orders')/order count $n where $o/customerId = 'C1' return $n",
            "for $o in collection('orders')/order group by $k := $o/k where $o/customerId = 'C1' return $k",
            "for $o in collection('orders')/order let $Q{}o := $o/x where $o/customerId = 'C1' return $o",
            "for $o in collection('orders')/order return $o[customerId = 'C1']",
            "for $o in collection('orders')/order where $o/customerId = 'C1' return collection('orders')[1]",
            "for $o in collection('orders')/order where $o/customerId = 'C1' return doc('orders/x')",
            "collection('orders')/order[customerId = 'C1'], collection('orders')",
            "declare default collation 'http://www.w3.org/2013/collation/UCA'; collection('orders')/order[customerId = 'C1']",
            "declare default element namespace 'urn:x'; collection('orders')/order[customerId = 'C1']",
            "<r xmlns='urn:x'>{ collection('orders')/order[customerId = 'C1'] }</r>",
            "collection('orders')/order[string(customerId) = '']",
            "declare variable $u as xs:integer external; collection('orders')/order[customerId = $u]",
            "declare variable $n external; collection('orders')/order[customerId = $n]",
            "declare variable $two external; collection('orders')/order[customerId = $two]",
            "declare variable $c external; let $Q{}c := 'x' return collection('orders')/order[customerId = $c]",
            "declare variable $c external; for $o in collection('orders')/order let $c := 'x' where $o/customerId = $c return $o",
            "collection('attributed')/order[customer = 'C1']",
            "1 + 1",
        ] {
            assert_eq!(value(query), None, "{query}");
        }
    }
}
