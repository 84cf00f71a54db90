//! `group by` on the shards: each shard groups its own documents and gives the aggregates of its groups.
//!
//! ```text
//!  for $o in collection('orders')//order group by $c := $o/customer return <c n="{count($o)}">{$c}</c>
//!  on the shards       [$c, count($o)] for each group of a few documents
//!  on the coordinator  for $t in … group by $c := $t(1) return <c n="{sum($t ! .(2))}">{$c}</c>
//! ```
//!
//! After `group by`, a query may use the variables from before only in aggregates. Groups are in the order in which they
//! first appear, so that every partial group comes with its first document.

use super::aggregates::{Part, depends_on, mentions};
use super::combine::quoted_collation;
use super::locality::asks_for_position;
use super::{Source, parts_variable};
use crate::syntax::ast::{Argument, Clause, DirectNamespace, EmptyOrder, Expr, ExprKind, GroupSpec, Span};
use phoenixmldb_xdm::Str;

/// The variable that holds the partial groups of a group, for the coordinator.
const GROUP: &str = "$Q{urn:phoenixmldb:fragment}group";

/// Rewrites what follows `group by`: aggregates over the variables from before become columns of the partial groups.
struct Rest<'a> {
    source: &'a Source<'a>,
    /// Variables that have the values of all tuples of a group.
    before: Vec<Str>,
    /// Those of them that hold nodes of the documents.
    nodes: Vec<Str>,
    /// Variables that the clauses behind `group by` bind.
    behind: Vec<Str>,
    /// What the constructors around the present place declare.
    namespaces: Vec<DirectNamespace>,
    keys: usize,
    /// The expressions that give the partial results.
    columns: Vec<String>,
}

impl Source<'_> {
    /// Takes a FLWOR expression with `group by` apart.
    pub(super) fn groups(&self, expr: &Expr) -> Option<Part> {
        let ExprKind::Flwor { clauses, result } = &expr.kind else { return None };
        let at = clauses.iter().position(|clause| matches!(clause, Clause::GroupBy(_)))?;
        let (before, behind) = clauses.split_at(at);
        let (Clause::GroupBy(specs), behind) = behind.split_first()? else { return None };
        let (container, collection) = self.flwor(before)?;
        let Clause::For(first) = before.first()? else { return None };
        let is_key = |name: &Str| specs.iter().any(|spec| spec.variable.local == *name);
        let mut rest = Rest {
            source: self,
            before: Vec::new(),
            nodes: Vec::new(),
            behind: Vec::new(),
            namespaces: Vec::new(),
            keys: specs.len(),
            columns: Vec::new(),
        };
        for clause in before {
            let (variable, value) = match clause {
                Clause::For(binding) => (&binding.variable, &binding.input),
                Clause::Let(binding) => (&binding.variable, &binding.value),
                Clause::Where(_) => continue,
                Clause::Window(_) | Clause::GroupBy(_) | Clause::OrderBy { .. } | Clause::Count(_) => return None,
            };
            // A name that is bound twice could mean either.
            if rest.before.contains(&variable.local) {
                return None;
            }
            if self.gives_nodes(value, &rest.nodes) {
                rest.nodes.push(variable.local.clone());
            }
            rest.before.push(variable.local.clone());
            if let Clause::For(binding) = clause
                && let Some(position) = &binding.position
            {
                rest.before.push(position.local.clone());
            }
        }
        // Its nodes tell which document a group is first found in.
        if is_key(&first.variable.local) || !rest.nodes.contains(&first.variable.local) {
            return None;
        }
        rest.before.retain(|name| !is_key(name));
        rest.nodes.retain(|name| !is_key(name));

        let mut whole = format!("(for {GROUP} in {} group by ", parts_variable());
        let key = |(index, spec): (usize, &GroupSpec)| {
            let (name, collation) = (self.text_of(spec.variable.span), quoted_collation(spec.collation.as_ref()));
            format!("${name} := {GROUP}({}){collation}", index + 1)
        };
        whole.push_str(&specs.iter().enumerate().map(key).collect::<Vec<_>>().join(", "));
        let names = behind.iter().filter_map(|clause| match clause {
            Clause::Let(binding) => Some(binding.variable.local.clone()),
            Clause::Count(variable) => Some(variable.local.clone()),
            Clause::For(_) | Clause::Where(_) | Clause::OrderBy { .. } | Clause::GroupBy(_) | Clause::Window(_) => None,
        });
        rest.behind = names.collect();
        if rest.behind.iter().any(is_key) {
            return None;
        }
        for clause in behind {
            whole.push_str(&rest.clause(clause)?);
        }
        whole.push_str(&format!(" return ({}))", rest.rewritten(result)));
        // Something else uses all tuples of a group.
        if mentions(&whole, &rest.before) {
            return None;
        }

        let spec = |spec: &GroupSpec| {
            if spec.declared_type.is_some() {
                return None;
            }
            let value = spec.value.as_ref().map(|value| format!(" := ({})", self.text_of(value.span)));
            let (name, collation) = (self.text_of(spec.variable.span), quoted_collation(spec.collation.as_ref()));
            Some(format!("{name}{}{collation}", value.unwrap_or_default()))
        };
        let grouping = specs.iter().map(spec).collect::<Option<Vec<_>>>()?.join(", $");
        let keys = specs.iter().map(|spec| format!("(${})", self.text_of(spec.variable.span)));
        let members = keys.chain(rest.columns).collect::<Vec<_>>();
        let (columns, first_node) = (members.len(), format!("head(${})", self.text_of(first.variable.span)));
        let after = format!("{grouping} return [{}, {first_node}] }}", members.join(", "));
        // Everything up to the `$` of the first key stays as it is.
        let copied = Span::new(expr.span.start, specs.first()?.variable.span.start);
        let before = super::reduction::opening("merge");
        // A collation makes different texts equal, and only the engine knows which.
        let group_keys = if self.text.contains("collation") { 0 } else { specs.len() };
        let (span, aggregate) = (expr.span, None);
        Some(Part { container, collection, span, before, copied, after, whole, columns, aggregate, group_keys })
    }

    /// Whether an expression gives nothing but nodes of the documents; `known` has variables that do.
    fn gives_nodes(&self, expr: &Expr, known: &[Str]) -> bool {
        match &expr.kind {
            ExprKind::Variable(name) => known.contains(&name.local),
            ExprKind::Path(path) if !path.absolute => {
                let Some((first, rest)) = path.steps.split_first() else { return false };
                self.gives_nodes(&first.expr, known)
                    && rest.iter().all(|step| matches!(step.expr.kind, ExprKind::Step(_)))
            }
            ExprKind::Call { .. } => self.collection(expr).is_some(),
            _ => false,
        }
    }
}

impl Rest<'_> {
    /// A clause behind `group by`, with its columns.
    fn clause(&mut self, clause: &Clause) -> Option<String> {
        Some(match clause {
            Clause::Where(condition) => format!(" where ({})", self.rewritten(condition)),
            Clause::Let(binding) if binding.declared_type.is_none() => {
                let name = self.source.text_of(binding.variable.span);
                format!(" let ${name} := ({})", self.rewritten(&binding.value))
            }
            Clause::Count(variable) => format!(" count ${}", self.source.text_of(variable.span)),
            Clause::OrderBy { specs, .. } => {
                let keys = specs.iter().map(|spec| {
                    let direction = if spec.descending { " descending" } else { "" };
                    let empty = match spec.empty {
                        Some(EmptyOrder::Greatest) => " empty greatest",
                        Some(EmptyOrder::Least) => " empty least",
                        None => "",
                    };
                    let collation = quoted_collation(spec.collation.as_ref());
                    format!("({}){direction}{empty}{collation}", self.rewritten(&spec.key))
                });
                format!(" order by {}", keys.collect::<Vec<_>>().join(", "))
            }
            Clause::For(_) | Clause::Let(_) | Clause::GroupBy(_) | Clause::Window(_) => return None,
        })
    }

    /// The text of an expression, with its aggregates replaced by those of the partial results.
    fn rewritten(&mut self, expr: &Expr) -> String {
        let mut replaced = Vec::new();
        self.aggregates(expr, &mut replaced);
        let (mut text, mut at) = (String::new(), expr.span.start);
        for (span, instead) in replaced {
            text.push_str(self.source.text_of(Span::new(at, span.start)));
            text.push_str(&instead);
            at = span.end;
        }
        text.push_str(self.source.text_of(Span::new(at, expr.span.end)));
        text
    }

    /// Finds the aggregates over variables from before `group by`, in the order of the text. Does not look into
    /// expressions that bind variables or change the context item. What is not found stays as it is, and then the query
    /// is not split.
    fn aggregates(&mut self, expr: &Expr, replaced: &mut Vec<(Span, String)>) {
        if let Some((aggregate, over)) = self.source.aggregate_call(expr)
            && self.is_local(over)
            && !depends_on(&self.namespaces.iter().collect::<Vec<_>>(), self.source.text_of(expr.span), over)
        {
            let (open, close) = aggregate.around();
            self.columns.push(format!("({open}{}{close})", self.source.text_of(over.span)));
            replaced.push((expr.span, aggregate.whole(GROUP, self.keys + self.columns.len())));
            return;
        }
        let mut all = |parts: &mut dyn Iterator<Item = &Expr>| parts.for_each(|part| self.aggregates(part, replaced));
        match &expr.kind {
            ExprKind::Unary(_, inside)
            | ExprKind::CastAs(inside, _)
            | ExprKind::CurlyArray(inside)
            | ExprKind::ComputedText(inside)
            | ExprKind::ComputedElement { content: inside, .. }
            | ExprKind::ComputedAttribute { content: inside, .. } => self.aggregates(inside, replaced),
            ExprKind::Sequence(parts)
            | ExprKind::Concat(parts)
            | ExprKind::And(parts)
            | ExprKind::Or(parts)
            | ExprKind::SquareArray(parts) => all(&mut parts.iter()),
            ExprKind::Binary(_, left, right) => all(&mut [&**left, &**right].into_iter()),
            ExprKind::If { condition, then, otherwise } => {
                all(&mut [&**condition, &**then, &**otherwise].into_iter());
            }
            ExprKind::Map(entries) => all(&mut entries.iter().flat_map(|(key, value)| [key, value])),
            ExprKind::Call { args, .. } => all(&mut args.iter().filter_map(|argument| match argument {
                Argument::Expr(expr) => Some(expr),
                Argument::Placeholder(_) => None,
            })),
            ExprKind::DirectElement(element) => {
                let outside = self.namespaces.len();
                self.namespaces.extend(element.namespaces.iter().cloned());
                expr.operands().into_iter().for_each(|part| self.aggregates(part, replaced));
                self.namespaces.truncate(outside);
            }
            _ => {}
        }
    }

    /// Whether an expression gives the same for a group at once and for its tuples one after the other. Only a path needs
    /// nodes of the documents: it would remove duplicates among others.
    fn is_local(&self, expr: &Expr) -> bool {
        if mentions(self.source.text_of(expr.span), &self.behind) {
            return false;
        }
        // A shard binds these variables to a part of the group, so only the head of the expression may use one.
        let sees_the_group = |part: &Expr| mentions(self.source.text_of(part.span), &self.before);
        match &expr.kind {
            ExprKind::Variable(name) => self.before.contains(&name.local),
            ExprKind::Path(path) if !path.absolute => {
                let Some((first, rest)) = path.steps.split_first() else { return false };
                matches!(&first.expr.kind, ExprKind::Variable(name) if self.nodes.contains(&name.local))
                    && self.source.steps_are_local(rest)
                    && !rest.iter().any(|step| sees_the_group(&step.expr))
            }
            ExprKind::SimpleMap(parts) => parts.split_first().is_some_and(|(first, rest)| {
                self.is_local(first)
                    && !rest.iter().any(|part| asks_for_position(self.source.text, part) || sees_the_group(part))
            }),
            _ => false,
        }
    }
}
