//! Which parts of its documents a query or fragment looks at.
//!
//! ```text
//!  avg of $documents//order/total                       order: that it is there; total: with its content
//!  for $o in $documents//order group by $o/@country …   order: that it is there; @country
//! ```
//!
//! A shard can keep these parts of all documents side by side in one tree, a projection, and run the fragment over that
//! tree instead of one document after the other. (Marian, Siméon: "Projecting XML Documents", VLDB 2003.)
//!
//! A query that calls `doc()` has parts in the same way, so that a large document need not be read whole.
//!
//! Sound rather than complete. A fragment has a projection only if it goes down from the documents by names, asks for no
//! position among the children of a document, and gives values. Every function that it calls is known to read nothing
//! else of a node than its value or whether it exists.

use super::locality::{after_calls, asks_for_position, inner};
use super::pragmas::is_without_indexes;
use super::prolog::Prolog;
use super::reduction::{Reduction, reduction};
use super::{Source, documents, is_documents};
use crate::compile::builtins;
use crate::context::FN_NAMESPACE;
use crate::functions::signature::Depends;
use crate::syntax::ast::{
    Argument, AttributePart, Axis, AxisStep, BinaryOp, Clause, ContentPart, DeclarationKind, Expr, ExprKind, Name,
    NameTest, NodeTest, PathExpr, Qualifier,
};
use crate::syntax::parse_module;
use phoenixmldb_xdm::atomic::SCHEMA_NAMESPACE;
use phoenixmldb_xdm::types::ItemType;
use phoenixmldb_xdm::{QName, Str};

/// The parts of a document that a projection has. Names are expanded; each is in one list of elements once, and lists are in order.
#[derive(Clone, Default, PartialEq, Eq, Hash, Debug)]
pub struct Parts {
    /// Elements of which only the place counts. Those around any part are kept too.
    pub places: Vec<QName>,
    /// Elements that are kept with all of their content.
    pub contents: Vec<QName>,
    /// Attributes.
    pub attributes: Vec<QName>,
}

fn add(names: &mut Vec<QName>, name: &QName) {
    if !names.contains(name) {
        names.push(name.clone());
    }
}

impl Parts {
    /// Whether a projection with these parts has all of the others.
    #[must_use]
    pub fn includes(&self, other: &Self) -> bool {
        other.places.iter().all(|name| self.places.contains(name) || self.contents.contains(name))
            && other.contents.iter().all(|name| self.contents.contains(name))
            && other.attributes.iter().all(|name| self.attributes.contains(name))
    }

    /// The parts that either of the two has.
    #[must_use]
    pub fn with(mut self, other: &Self) -> Self {
        other.places.iter().for_each(|name| add(&mut self.places, name));
        other.contents.iter().for_each(|name| add(&mut self.contents, name));
        other.attributes.iter().for_each(|name| add(&mut self.attributes, name));
        self.in_order()
    }

    /// Equal parts become equal lists, whatever the order in which a fragment names them.
    fn in_order(mut self) -> Self {
        self.places.retain(|name| !self.contents.contains(name));
        for names in [&mut self.places, &mut self.contents, &mut self.attributes] {
            names.sort_by(|one, other| (&*one.uri, &*one.local).cmp(&(&*other.uri, &*other.local)));
        }
        self
    }
}

/// What a shard runs over a projection.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Projected {
    /// What the projection has to have.
    pub parts: Parts,
    /// What to run, and what its results are.
    pub run: Run,
}

/// What a shard runs over a projection, in place of a fragment over each document.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Run {
    /// The fragment itself.
    Fragment,
    /// This query, which gives nodes. The fragment asks for their different values.
    Nodes(String),
    /// This query, which gives the sorted tuples of the fragment. The last member of each is a node of its document.
    Tuples(String),
}

/// Finds out whether a fragment can run over a projection. `None`: it may need other parts of the documents, or all.
#[must_use]
pub fn projected(fragment: &str) -> Option<Projected> {
    crate::stack::for_tree(|| find_projection(fragment))
}

fn find_projection(fragment: &str) -> Option<Projected> {
    let module = parse_module(fragment, None).ok()?;
    let source = Source { text: fragment, module: &module, default_container: "" };
    let body = module.body()?;
    let variable = documents();
    let at = fragment.find(&variable)?;
    // Variables of the prolog have nothing to do with the documents then.
    if at < body.span.start as usize || fragment[at + variable.len()..].contains(&variable) {
        return None;
    }
    let mut search =
        Search { source: &source, prolog: Prolog::of(&source)?, parts: Parts::default(), reads: Reads::Fragment };
    let run = search.body(inner(body))?;
    let is_wanted = match (&run, reduction(fragment)) {
        (Run::Fragment, Reduction::None) => source.aggregate(inner(body)).is_some(),
        (Run::Fragment, Reduction::Merge) => true,
        (Run::Nodes(_), reduction) => reduction == Reduction::Distinct,
        (Run::Tuples(_), reduction) => matches!(reduction, Reduction::First(..)),
        (Run::Fragment, Reduction::Distinct | Reduction::First(..) | Reduction::Stop(_)) => false,
    };
    is_wanted.then(|| Projected { parts: search.parts.in_order(), run })
}

/// What a main module needs of the documents that it gets from `doc()`. `None`: it may need all of them, calls `doc()` nowhere, reads
/// documents in another way too, or has the comment that turns indexes off.
#[must_use]
pub fn document_parts(source: &Source<'_>) -> Option<Parts> {
    after_calls(source.text, "doc").next().filter(|_| !is_without_indexes(source.text))?;
    let mut search = Search { source, prolog: Prolog::of(source)?, parts: Parts::default(), reads: Reads::Parts };
    crate::stack::for_tree(|| search.module())?;
    (search.reads == Reads::Parts).then(|| search.parts.in_order())
}

/// What the text that is searched reads.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Reads {
    /// The documents of a fragment.
    Fragment,
    /// Parts of what `doc()` gives.
    Parts,
    /// All of what `doc()` gives.
    Whole,
}

/// What an expression may give of the documents. Values, and nodes that the query makes, do not count.
#[derive(Clone, Default)]
struct Given {
    /// Elements of these names.
    elements: Vec<QName>,
    /// Nodes that are kept with their content: attributes, and what is inside of kept elements.
    others: bool,
    /// Document nodes, from `doc()`.
    documents: bool,
}

impl Given {
    fn and(mut self, more: Self) -> Self {
        self.others |= more.others;
        self.documents |= more.documents;
        more.elements.iter().for_each(|name| add(&mut self.elements, name));
        self
    }

    fn is_nothing(&self) -> bool {
        !self.others && !self.documents && self.elements.is_empty()
    }
}

/// What variables and the context item may be at a place in the fragment.
#[derive(Clone, Default)]
struct Scope<'a> {
    variables: Vec<(&'a Name, Given)>,
    context: Option<Given>,
}

impl<'a> Scope<'a> {
    fn at(&self, context: Given) -> Self {
        Self { context: Some(context), ..self.clone() }
    }

    fn bind(&mut self, variable: &'a Name, given: Given) {
        self.variables.push((variable, given));
    }
}

struct Search<'s> {
    source: &'s Source<'s>,
    prolog: Prolog<'s>,
    parts: Parts,
    reads: Reads,
}

/// Functions that only ask how many items there are, or whether there are any.
const COUNTING: [&str; 5] = ["count", "exists", "empty", "not", "boolean"];
/// Functions that pass on some of the items that they are given.
const PASSING: [&str; 7] = ["head", "tail", "reverse", "unordered", "zero-or-one", "one-or-more", "exactly-one"];
/// Functions that read the value of the context item when they are called without it.
const READING: [&str; 5] = ["string", "data", "number", "string-length", "normalize-space"];

impl Search<'_> {
    /// A main module, all of whose items are written out.
    fn module(&mut self) -> Option<()> {
        let (module, mut scope) = (self.source.module, Scope::default());
        for declaration in &module.prolog {
            match &declaration.kind {
                DeclarationKind::Variable(declared) => {
                    let given = self.all(&declared.value, &scope)?;
                    if declared.declared_type.is_some() && !given.is_nothing() {
                        return None;
                    }
                    scope.bind(&declared.name, given);
                }
                DeclarationKind::ContextItem(_) => return None,
                // A call of a declared function ends the search.
                _ => {}
            }
        }
        self.value(inner(module.body()?), &scope)
    }

    fn body(&mut self, body: &Expr) -> Option<Run> {
        let scope = Scope::default();
        if self.source.aggregate(body).is_some() {
            self.value(body, &scope)?;
            return Some(Run::Fragment);
        }
        match &body.kind {
            // Partial results.
            ExprKind::SquareArray(_) => {
                self.tuple(body, &scope)?;
                Some(Run::Fragment)
            }
            // Different values: `distinct-values((…)) ! [., ()]`.
            ExprKind::SimpleMap(parts) => {
                let [values, _] = parts.as_slice() else { return None };
                let ExprKind::Call { name, args } = &values.kind else { return None };
                let [Argument::Expr(over)] = args.as_slice() else { return None };
                let over = inner(over);
                if !self.is_standard(name, &["distinct-values"]) || !gives_only_nodes(over) {
                    return None;
                }
                self.value(over, &scope)?;
                let prolog_end = self.source.module.prolog.last().map_or(0, |declared| declared.span.end);
                let prolog = self.source.text.get(..prolog_end as usize)?;
                Some(Run::Nodes(format!("{prolog} {}", self.source.text_of(over.span))))
            }
            ExprKind::Flwor { clauses, result } => {
                let mut scope = scope;
                self.clauses(clauses, &mut scope)?;
                self.tuple(result, &scope)?;
                if !matches!(clauses.last(), Some(Clause::OrderBy { .. })) {
                    return Some(Run::Fragment);
                }
                let Clause::For(first) = clauses.first()? else { return None };
                let bound = scope.variables.iter().filter(|(variable, _)| variable.local == first.variable.local);
                let (1, false) = (bound.count(), scope.variables.first()?.1.is_nothing()) else { return None };
                // The node goes behind the last member.
                let end = (result.span.end as usize).checked_sub(1)?;
                let (before, behind) = (self.source.text.get(..end)?, self.source.text.get(end..)?);
                Some(Run::Tuples(format!("{before}, ${}{behind}", self.source.text_of(first.variable.span))))
            }
            _ => None,
        }
    }

    /// A result with keys or partial results. The last member only tells the document, or its items are counted.
    fn tuple(&mut self, result: &Expr, scope: &Scope<'_>) -> Option<()> {
        let ExprKind::SquareArray(members) = &inner(result).kind else { return None };
        let (last, values) = members.split_last()?;
        values.iter().try_for_each(|value| self.value(value, scope))?;
        self.given(last, scope).map(drop)
    }

    fn is_standard(&self, name: &Name, known: &[&str]) -> bool {
        let is_known = |name: QName| *name.uri == *FN_NAMESPACE && known.iter().any(|known| *name.local == **known);
        self.source.function(name).is_some_and(is_known)
    }

    /// An expression of which the typed value or the text is read.
    fn value(&mut self, expr: &Expr, scope: &Scope<'_>) -> Option<()> {
        self.given(expr, scope).map(|given| self.read(&given))
    }

    /// Keeps the content of nodes.
    fn read(&mut self, given: &Given) {
        if given.documents {
            self.reads = Reads::Whole;
        }
        given.elements.iter().for_each(|name| add(&mut self.parts.contents, name));
    }

    fn all<'e>(&mut self, exprs: impl IntoIterator<Item = &'e Expr>, scope: &Scope<'_>) -> Option<Given> {
        exprs.into_iter().try_fold(Given::default(), |all, expr| Some(all.and(self.given(expr, scope)?)))
    }

    /// An expression whose items are only counted, or compared by identity.
    fn given(&mut self, expr: &Expr, scope: &Scope<'_>) -> Option<Given> {
        let value = |done: Option<()>| done.map(|()| Given::default());
        match &expr.kind {
            ExprKind::Integer(_) | ExprKind::Decimal(_) | ExprKind::Double(_) | ExprKind::String(_) => {
                Some(Given::default())
            }
            // Only a path may begin there. The projection has one root for all documents.
            ExprKind::Variable(name) if is_documents(name) => None,
            ExprKind::Variable(name) => {
                let innermost = scope.variables.iter().rev().find(|(bound, _)| bound.local == name.local);
                match innermost {
                    Some((bound, given)) => (*bound == name).then(|| given.clone()),
                    // Declared in the prolog. That of a main module may give it a document further down.
                    None => (self.reads == Reads::Fragment).then(Given::default),
                }
            }
            ExprKind::ContextItem => scope.context.clone(),
            ExprKind::Ordered(inside) | ExprKind::Unordered(inside) => self.given(inside, scope),
            ExprKind::Sequence(parts) | ExprKind::Union(parts) | ExprKind::SquareArray(parts) => self.all(parts, scope),
            ExprKind::Or(parts) | ExprKind::And(parts) => self.all(parts, scope).map(|_| Given::default()),
            ExprKind::Concat(parts) => value(parts.iter().try_for_each(|part| self.value(part, scope))),
            ExprKind::Binary(BinaryOp::Is | BinaryOp::Precedes | BinaryOp::Follows, left, right) => {
                self.all([&**left, &**right], scope).map(|_| Given::default())
            }
            ExprKind::Binary(BinaryOp::Intersect | BinaryOp::Except, left, right) => {
                self.all([&**left, &**right], scope)
            }
            ExprKind::Binary(_, left, right) => {
                self.value(left, scope)?;
                value(self.value(right, scope))
            }
            ExprKind::Unary(_, operand) | ExprKind::CastAs(operand, _) | ExprKind::CastableAs(operand, _) => {
                value(self.value(operand, scope))
            }
            ExprKind::If { condition, then, otherwise } => {
                self.given(condition, scope)?;
                self.all([&**then, &**otherwise], scope)
            }
            ExprKind::Call { name, args } => self.call(name, args, scope),
            ExprKind::Step(step) => self.step(Some(scope.context.as_ref()?), step, scope),
            ExprKind::Path(path) => self.path(path, scope),
            ExprKind::SimpleMap(parts) => {
                let (first, rest) = parts.split_first()?;
                let first = self.given(first, scope)?;
                rest.iter().try_fold(first, |at, part| self.given(part, &scope.at(at)))
            }
            ExprKind::Filter { base, predicates } => {
                let at = self.given(base, scope)?;
                let is_single = !self.source.text_of(base.span).contains(&documents());
                self.predicates(predicates, &at, is_single, scope)?;
                Some(at)
            }
            ExprKind::Flwor { clauses, result } => {
                let mut scope = scope.clone();
                self.clauses(clauses, &mut scope)?;
                self.given(result, &scope)
            }
            ExprKind::Quantified { bindings, satisfies, .. } => {
                let mut scope = scope.clone();
                for binding in bindings {
                    if binding.declared_type.is_some() {
                        return None;
                    }
                    let given = self.given(&binding.input, &scope)?;
                    scope.bind(&binding.variable, given);
                }
                self.given(satisfies, &scope).map(|_| Given::default())
            }
            ExprKind::DirectElement(element) => {
                let values = element.attributes.iter().flat_map(|attribute| &attribute.value);
                for part in values {
                    if let AttributePart::Expr(expr) = part {
                        self.value(expr, scope)?;
                    }
                }
                for part in &element.content {
                    if let ContentPart::Enclosed(expr) | ContentPart::Direct(expr) = part {
                        self.value(expr, scope)?;
                    }
                }
                Some(Given::default())
            }
            // Not known to look only at what is kept.
            _ => None,
        }
    }

    fn clauses<'e>(&mut self, clauses: &'e [Clause], scope: &mut Scope<'e>) -> Option<()> {
        for clause in clauses {
            match clause {
                Clause::For(binding) if binding.declared_type.is_none() => {
                    let given = self.given(&binding.input, scope)?;
                    scope.bind(&binding.variable, given);
                    if let Some(position) = &binding.position {
                        scope.bind(position, Given::default());
                    }
                }
                Clause::Let(binding) if binding.declared_type.is_none() => {
                    let given = self.given(&binding.value, scope)?;
                    scope.bind(&binding.variable, given);
                }
                Clause::Where(condition) => drop(self.given(condition, scope)?),
                Clause::OrderBy { specs, .. } => specs.iter().try_for_each(|spec| self.value(&spec.key, scope))?,
                Clause::GroupBy(specs) => {
                    for spec in specs {
                        match &spec.value {
                            Some(value) if spec.declared_type.is_none() => self.value(value, scope)?,
                            Some(_) => return None,
                            None => {
                                let known = ExprKind::Variable(spec.variable.clone());
                                self.value(&Expr::new(known, spec.variable.span), scope)?;
                            }
                        }
                        scope.bind(&spec.variable, Given::default());
                    }
                }
                Clause::Count(variable) => scope.bind(variable, Given::default()),
                // A declared type may look at the kind of a document.
                Clause::For(_) | Clause::Let(_) | Clause::Window(_) => return None,
            }
        }
        Some(())
    }

    fn path(&mut self, PathExpr { absolute, steps }: &PathExpr, scope: &Scope<'_>) -> Option<Given> {
        let (first, rest) = steps.split_first().filter(|_| !absolute)?;
        let mut at = match &first.expr.kind {
            ExprKind::Variable(name) if is_documents(name) => None,
            _ => Some(self.given(&first.expr, scope)?),
        };
        for step in rest {
            at = Some(match &step.expr.kind {
                ExprKind::Step(axis_step) => self.step(at.as_ref(), axis_step, scope)?,
                _ if step.descend => return None,
                _ => self.given(&step.expr, &scope.at(at?))?,
            });
        }
        at
    }

    /// A step from some nodes, or from the documents.
    fn step(&mut self, from: Option<&Given>, step: &AxisStep, scope: &Scope<'_>) -> Option<Given> {
        let is_attribute = step.axis == Axis::Attribute;
        let default = if is_attribute { "" } else { self.prolog.default_element() };
        let name = match &step.test {
            NodeTest::Name(NameTest::Name(name)) => {
                Some(QName::new("", Str::from(self.prolog.uri(name, default)?), name.local.clone()))
            }
            NodeTest::Name(_) | NodeTest::Kind(_) => None,
        };
        let found = match (step.axis, name) {
            (Axis::Attribute, Some(name)) => {
                add(&mut self.parts.attributes, &name);
                Given { others: true, ..Given::default() }
            }
            (Axis::Child | Axis::Descendant | Axis::DescendantOrSelf | Axis::SelfAxis, Some(name)) => {
                add(&mut self.parts.places, &name);
                Given { elements: vec![name], others: from.is_some_and(|from| from.others), documents: false }
            }
            // All children, texts, or attributes of an element: its content is kept.
            (Axis::Child | Axis::Descendant | Axis::Attribute, None) => {
                self.read(from?);
                Given { others: true, ..Given::default() }
            }
            _ => return None,
        };
        // The children of a document are side by side with those of all others. Other nodes have their own children.
        self.predicates(&step.predicates, &found, from.is_some(), scope)?;
        Some(found)
    }

    /// Predicates of some nodes. Unless `positions`, they must not ask for positions.
    fn predicates(&mut self, predicates: &[Expr], at: &Given, positions: bool, scope: &Scope<'_>) -> Option<()> {
        let scope = scope.at(at.clone());
        predicates.iter().try_for_each(|predicate| {
            if !positions && (!is_condition(predicate) || asks_for_position(self.source.text, predicate)) {
                return None;
            }
            self.given(predicate, &scope).map(drop)
        })
    }

    fn call(&mut self, name: &Name, args: &[Argument], scope: &Scope<'_>) -> Option<Given> {
        let args = args.iter().map(|argument| match argument {
            Argument::Expr(expr) => Some(expr),
            Argument::Placeholder(_) => None,
        });
        let args: Vec<&Expr> = args.collect::<Option<_>>()?;
        if self.is_standard(name, &COUNTING) {
            return self.all(args, scope).map(|_| Given::default());
        }
        if self.is_standard(name, &PASSING) {
            return self.all(args, scope);
        }
        if self.is_standard(name, &["subsequence"]) {
            let (items, bounds) = args.split_first()?;
            bounds.iter().try_for_each(|bound| self.value(bound, scope))?;
            return self.given(items, scope);
        }
        if self.reads != Reads::Fragment && self.is_standard(name, &["doc"]) {
            args.into_iter().try_for_each(|uri| self.value(uri, scope))?;
            return Some(Given { documents: true, ..Given::default() });
        }
        let name = self.source.function(name)?;
        if *name.uri != *SCHEMA_NAMESPACE {
            let builtin = builtins::find(&name, args.len())?;
            let entry = builtin.entry;
            let is_reading = *name.uri == *FN_NAMESPACE && READING.iter().any(|known| *name.local == **known);
            if [Depends::Documents, Depends::Call, Depends::Outside].iter().any(|on| entry.depends_on(*on)) {
                return None;
            }
            if entry.depends_on(Depends::Focus) && args.len() < entry.params.len() {
                let context = scope.context.clone().filter(|_| is_reading)?;
                self.read(&context);
            }
            let reads_values = |at: usize| matches!(builtin.param(at).item, ItemType::Atomic(_));
            let gives_values = matches!(builtin.result.item, ItemType::Atomic(_));
            let is_known = is_reading || (gives_values && (0..args.len()).all(reads_values));
            if !is_known {
                return None;
            }
        }
        args.into_iter().try_for_each(|arg| self.value(arg, scope))?;
        Some(Given::default())
    }
}

/// Whether an expression is a path of steps along axes, which gives nothing but nodes.
fn gives_only_nodes(expr: &Expr) -> bool {
    match &expr.kind {
        ExprKind::Step(_) => true,
        ExprKind::Path(path) => path.steps.split_first().is_some_and(|(first, rest)| {
            let begins = matches!(&first.expr.kind, ExprKind::Variable(name) if is_documents(name))
                || matches!(first.expr.kind, ExprKind::Step(_) | ExprKind::ContextItem);
            begins && !rest.is_empty() && rest.iter().all(|step| matches!(step.expr.kind, ExprKind::Step(_)))
        }),
        _ => false,
    }
}

/// Whether a predicate is a condition, and not a number that stands for a position.
fn is_condition(expr: &Expr) -> bool {
    use BinaryOp::{
        GeneralEq, GeneralGe, GeneralGt, GeneralLe, GeneralLt, GeneralNe, ValueEq, ValueGe, ValueGt, ValueLe, ValueLt,
        ValueNe,
    };
    match &expr.kind {
        ExprKind::And(_) | ExprKind::Or(_) | ExprKind::Quantified { .. } | ExprKind::CastableAs(..) => true,
        ExprKind::Binary(op, ..) => matches!(
            op,
            GeneralEq
                | GeneralNe
                | GeneralLt
                | GeneralLe
                | GeneralGt
                | GeneralGe
                | ValueEq
                | ValueNe
                | ValueLt
                | ValueLe
                | ValueGt
                | ValueGe
        ),
        ExprKind::Call { name, .. } => {
            name.qualifier == Qualifier::None && ["not", "exists", "empty", "boolean"].contains(&&*name.local)
        }
        _ => gives_only_nodes(expr),
    }
}

#[cfg(test)]
mod tests {
    use super::super::Plan;
    use super::super::split;
    use super::*;

    /// What the fragment of a query needs, as `places; contents; @attributes`, and what runs over it.
    fn of(query: &str) -> Option<(String, Run)> {
        let module = parse_module(query, None).unwrap();
        let plan = split(&Source { text: query, module: &module, default_container: "" });
        assert!(!matches!(plan, Plan::Here(_)), "{query}: {plan:?}");
        let found = projected(&plan.fragment().unwrap().text)?;
        Some((shown(&found.parts), found.run))
    }

    fn shown(Parts { places, contents, attributes }: &Parts) -> String {
        let list = |names: &[QName]| names.iter().map(QName::to_string).collect::<Vec<_>>().join(" ");
        format!("{}; {}; {}", list(places), list(contents), list(attributes))
    }

    #[test]
    fn fragments_name_the_parts_that_they_need() {
        for (query, parts) in [
            ("count(collection('c')//order)", "order; ; "),
            ("avg(collection('c')//order/total)", "order; total; "),
            ("count(collection('c')//order[total > 1000])", "order; total; "),
            ("count(collection('c')/order[item[2]/@n = 'x'])", "item order; ; n"),
            ("max(collection('c')//order/total/text())", "order; total; "),
            ("sum(collection('c')//order/xs:decimal(total))", "order; total; "),
            ("count(distinct-values(collection('c')//order/customerId))", "order; customerId; "),
            ("declare namespace p = 'u'; exists(collection('c')/p:a[@p:b])", "Q{u}a; ; Q{u}b"),
            ("declare default element namespace 'u'; exists(collection('c')/a[@b])", "Q{u}a; ; b"),
            (
                "for $o in collection('c')//order group by $c := string($o/to/@country) return $c || count($o)",
                "order to; ; country",
            ),
            (
                "for $o in collection('c')//order let $t := $o/total/number() where $o/@id group by $c := $o/customer \
                 return ($c, sum($t), count($o/item))",
                "item order; customer total; id",
            ),
            (
                "head(for $o in collection('c')//order order by xs:decimal($o/total), $o/@id return ($o/to, string($o/@n)))",
                "order to; total; id n",
            ),
        ] {
            assert_eq!(of(query).map(|(parts, _)| parts).as_deref(), Some(parts), "{query}");
        }
    }

    #[test]
    fn a_query_names_what_it_needs_of_a_document() {
        for (query, expected) in [
            ("count(doc('c/a')//item)", Some("item; ; ")),
            ("doc('c/a')/r/item[last()][@id = 7]/name", Some("item r; name; id")),
            ("declare variable $d := doc('c/a'); for $p in $d//p return <n>{$p/name/text()}</n>", Some("p; name; ")),
            ("let $d := doc('c/a') return subsequence($d//a, $d//n, 2)/@k", Some("a; n; k")),
            ("doc(doc('c/a')//link/@to)//title", Some("link; title; to")),
            ("doc('c/a')", None),
            ("string(doc('c/a'))", None),
            ("<r>{doc('c/a')}</r>", None),
            ("count(doc('c/a')/*)", None),
            ("doc('c/a')//a/..", None),
            ("doc('c/a')//a/root()", None),
            ("doc('c/a')//a, collection('c')//a", None),
            ("doc('c/a')//a, unparsed-text('c/a')", None),
            ("declare variable $a := $d//a; declare variable $d := doc('c/a'); $d//b, string($a)", None),
            ("declare function local:f() { doc('c/a')//a/.. }; doc('c/a')//a, local:f()", None),
            ("declare context item := doc('c/a'); doc('c/a')//a, .", None),
            ("count(doc('c/a')//item) (: pragma no-index :)", None),
            ("1 + 1", None),
        ] {
            let module = parse_module(query, None).unwrap();
            let parts = document_parts(&Source { text: query, module: &module, default_container: "" });
            assert_eq!(parts.as_ref().map(shown).as_deref(), expected, "{query}");
        }
    }

    #[test]
    fn the_text_that_runs_tells_the_documents() {
        let (_, run) =
            of("declare variable $n := 1; string-join(distinct-values(collection('c')//a[. = $n]))").unwrap();
        let expected = "declare variable $n := 1; $Q{urn:phoenixmldb:fragment}documents//a[. = $n]";
        assert_eq!(run, Run::Nodes(expected.to_owned()));
        let (_, run) = of("head(for $a in collection('c')//a order by $a/b return $a)").unwrap();
        let Run::Tuples(text) = run else { panic!("{run:?}") };
        assert!(text.contains("return [($a/b ), ($a), $a]"), "{text}");
    }

    #[test]
    fn fragments_that_may_need_more_run_over_documents() {
        for query in [
            // Positions among the children of a document.
            "count(collection('c')/a[1])",
            "count(collection('c')//a[1])",
            "count(collection('c')//a[position() < 3])",
            "count(collection('c')//a[b/number()])",
            // Other directions, and what is not in the tree.
            "count(collection('c')//a[../b])",
            "count(collection('c')//a/ancestor::b)",
            "count(collection('c')//a[following-sibling::a])",
            "count(collection('c')//a[root()/b])",
            "count(collection('c')//a[/b])",
            "max(collection('c')//a/base-uri())",
            "max(collection('c')//a/document-uri(/))",
            "count(collection('c')//a[lang('en')])",
            "count(collection('c')//a[id('x')])",
            "max(collection('c')//a ! string(dbxml:metadata(., 'dbxml:name')))",
            // All children of a document.
            "count(collection('c')/*)",
            "count(collection('c')//*[@id = 'x'])",
            "count(collection('c')//text())",
            "sum(collection('c') ! count(.//a))",
            "max(collection('c') ! string())",
            "max(for $d in collection('c') return count($d//a))",
            // Functions that are declared, or that call others.
            "declare function local:f($a) { $a/.. }; max(collection('c')//a/string(local:f(.)))",
            "max(collection('c')//a ! string(fold-left((1, 2), ., function($x, $y) { $x })))",
            "count(distinct-values(collection('c')//a/string()))",
            "head(for $a in collection('c')//a let $b := $a/b for $a in $b order by $a return 1)",
            "collection('c')//a",
            "for $a in collection('c')//a order by $a/b return $a",
        ] {
            let query = if query.contains("dbxml:") {
                format!("declare namespace dbxml = 'http://www.sleepycat.com/2002/dbxml'; {query}")
            } else {
                query.to_owned()
            };
            assert_eq!(of(&query), None, "{query}");
        }
    }
}
