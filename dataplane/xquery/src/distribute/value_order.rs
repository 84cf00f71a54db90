//! Fragments whose result comes from the first values of one element or attribute in some order. A shard that has these values in order
//! looks at a few documents.
//!
//! ```text
//!  max($documents//total)                                                 total as double, the largest
//!  the first 5 of: for $o in $documents/order order by $o/@date …         @date as text, ascending
//!  distinct-values($documents//@status)                                   @status as text, each value once
//! ```
//!
//! The documents that are left out must add no error either. So all of the fragment but the key has to be unable to fail
//! (`infallible.rs`), and [`ValueOrder`] says what makes the key fail, or puts it first without a value.

use super::aggregates::Aggregate;
use super::index_predicates::Condition;
use super::infallible::Infallible;
use super::leading_path::{NameStep, name_step};
use super::locality::inner;
use super::pragmas::is_without_indexes;
use super::prolog::Prolog;
use super::reduction::{Reduction, reduction};
use super::typed_values::{ComparedAs, number_of};
use super::{Source, is_documents};
use crate::context::FN_NAMESPACE;
use crate::syntax::ast::{
    Argument, Clause, DeclarationKind, EmptyOrder, Expr, ExprKind, Name, OrderSpec, PathExpr, PathStep,
};
use crate::syntax::parse_module;
use phoenixmldb_xdm::atomic::{Atomic, AtomicType, SCHEMA_NAMESPACE};
use phoenixmldb_xdm::{QName, ValueRange};

/// What a key is compared as.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum KeyType {
    /// By code points.
    Text,
    /// `xs:double`, or what `number()` gives.
    Double,
    /// `xs:decimal`.
    Decimal,
    /// `xs:integer`.
    Integer,
    /// `xs:date`.
    Date,
    /// `xs:dateTime`.
    DateTime,
}

impl KeyType {
    /// A number that sorts as the value does, if the implicit time zone is UTC. Several values may have the same one. `None`: the text is no
    /// value of the type, or the type is [`KeyType::Text`].
    #[must_use]
    pub fn number(self, text: &str) -> Option<f64> {
        let is_valid = |target| Atomic::Untyped(text.into()).cast_as(target, &|_| None).is_ok();
        let fits = match self {
            Self::Text => false,
            Self::Decimal => is_valid(AtomicType::Decimal),
            Self::Integer => is_valid(AtomicType::Integer),
            Self::Double | Self::Date | Self::DateTime => true,
        };
        number_of(text, self.compared_as()).filter(|_| fits)
    }

    const fn compared_as(self) -> ComparedAs {
        match self {
            Self::Date => ComparedAs::Date,
            Self::DateTime => ComparedAs::DateTime,
            Self::Text | Self::Double | Self::Decimal | Self::Integer => ComparedAs::Untyped,
        }
    }
}

/// Which values the result comes from.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum WantedValues {
    /// The first one: `min` or `max`.
    Extreme,
    /// Those of the tuples with so many items.
    First(u64),
    /// Each one, from the first document that has it.
    Distinct,
}

/// How a fragment depends on the order of values.
#[derive(Clone, PartialEq, Debug)]
pub struct ValueOrder {
    /// The nodes with the values, as a condition that accepts every value of the type.
    pub nodes: Condition,
    /// The elements of which each gives a key, by such a child or attribute. `None`: each of the nodes is a key itself.
    pub owner: Option<QName>,
    /// What the values are compared as.
    pub key_type: KeyType,
    /// Which of them count.
    pub wanted: WantedValues,
    /// The largest values come first.
    pub descending: bool,
    /// An owner without such a node comes before all values.
    pub missing_is_first: bool,
    /// NaN comes before all other values.
    pub nan_is_first: bool,
    /// An owner with two such nodes is an error.
    pub several_fail: bool,
    /// Conditions may leave out any number of values.
    pub is_filtered: bool,
}

/// `None`: other values count too, the fragment may fail elsewhere than in its key, or it has the comment that turns indexes off.
#[must_use]
pub fn value_order(fragment: &str) -> Option<ValueOrder> {
    let module = parse_module(fragment, None).ok().filter(|_| !is_without_indexes(fragment))?;
    let source = Source { text: fragment, module: &module, default_container: "" };
    let (search, body) = (Search { source: &source, prolog: Prolog::of(&source)? }, inner(module.body()?));
    crate::stack::for_tree(|| match (reduction(fragment), &body.kind) {
        (Reduction::First(items, _), ExprKind::Flwor { clauses, result }) => search.first(items, clauses, result),
        (Reduction::Merge, ExprKind::SquareArray(columns)) if columns.len() == 2 => search.aggregate(&columns[0]),
        (Reduction::Distinct, ExprKind::SimpleMap(parts)) => search.aggregate(parts.first()?),
        (Reduction::None, _) => search.aggregate(body).filter(|order| order.wanted == WantedValues::Extreme),
        _ => None,
    })
}

/// A key, as it is made of each node of a path.
#[derive(Default)]
struct Key {
    /// To the child or attribute with the value; `None`: the node has the value itself.
    step: Option<NameStep>,
    /// The step may give more than one node.
    may_be_several: bool,
    /// `None`: the value is not converted.
    key_type: Option<KeyType>,
    /// Without a node the key is NaN or an empty string, and not the empty sequence.
    is_never_empty: bool,
}

struct Search<'a> {
    source: &'a Source<'a>,
    prolog: Prolog<'a>,
}

impl<'a> Search<'a> {
    const fn infallible(&self) -> Infallible<'a> {
        Infallible { source: self.source, variable: None, context: None }
    }

    fn aggregate(&self, call: &Expr) -> Option<ValueOrder> {
        let (aggregate, over) = self.source.aggregate_call(inner(call))?;
        let (path, key) = match &inner(over).kind {
            ExprKind::SimpleMap(parts) if parts.len() == 2 => (path_of(&parts[0])?, self.key(&parts[1], None)?),
            _ => match path_of(over)?.split_last()? {
                (last, before) if matches!(last.expr.kind, ExprKind::Call { .. }) && !last.descend => {
                    (before, self.key(&last.expr, None)?)
                }
                _ => (path_of(over)?, Key::default()),
            },
        };
        let (wanted, untyped) = match aggregate {
            Aggregate::Min | Aggregate::Max => (WantedValues::Extreme, KeyType::Double),
            Aggregate::Distinct => (WantedValues::Distinct, KeyType::Text),
            _ => return None,
        };
        let order = self.order(path, &key, untyped)?;
        let (descending, is_double) = (aggregate == Aggregate::Max, order.key_type == KeyType::Double);
        let missing_is_first = key.is_never_empty && key.step.is_some() && (is_double || !descending);
        let several_fail = order.several_fail && key.key_type.is_some();
        Some(ValueOrder { wanted, descending, missing_is_first, nan_is_first: is_double, several_fail, ..order })
    }

    fn first(&self, items: u64, clauses: &[Clause], result: &Expr) -> Option<ValueOrder> {
        let [Clause::For(binding), conditions @ .., Clause::OrderBy { specs, .. }] = clauses else { return None };
        let (spec, others) = specs.split_first().filter(|_| specs.iter().all(|spec| spec.collation.is_none()))?;
        let nodes = self.infallible().gives(&binding.input).filter(|_| binding.declared_type.is_none())?;
        let tuple = Infallible { variable: Some((&binding.variable, nodes)), ..self.infallible() };
        // The keys stand in the result once more, before its items.
        let ExprKind::SquareArray(members) = &inner(result).kind else { return None };
        tuple.gives(members.last()?)?;
        let is_one_text = |spec: &OrderSpec| tuple.gives(&spec.key).is_some_and(|key| key.is_single && key.is_text());
        let is_condition =
            |clause: &Clause| matches!(clause, Clause::Where(condition) if tuple.is_condition(condition));
        if !others.iter().all(is_one_text) || !conditions.iter().all(is_condition) {
            return None;
        }
        let key = self.key(&spec.key, Some(&binding.variable))?;
        let order = self.order(path_of(&binding.input)?, &key, KeyType::Text)?;
        let declared = self.source.module.prolog.iter().find_map(|declared| match &declared.kind {
            DeclarationKind::EmptyOrder(order) => Some(*order),
            _ => None,
        });
        let (descending, is_empty_string) = (spec.descending, key.is_never_empty && order.key_type == KeyType::Text);
        let empty_is_first = (spec.empty.or(declared) == Some(EmptyOrder::Greatest)) == descending;
        Some(ValueOrder {
            wanted: WantedValues::First(items),
            descending,
            missing_is_first: key.step.is_some() && if is_empty_string { !descending } else { empty_is_first },
            nan_is_first: order.key_type == KeyType::Double && empty_is_first,
            is_filtered: order.is_filtered || !conditions.is_empty(),
            ..order
        })
    }

    /// What a path from the documents and a key say. `untyped` is what the key is compared as if it is not converted.
    fn order(&self, path: &[PathStep], key: &Key, untyped: KeyType) -> Option<ValueOrder> {
        let whole = PathExpr { absolute: false, steps: path.to_vec() };
        self.infallible().gives(&Expr::new(ExprKind::Path(whole), path.first()?.expr.span))?;
        let steps: Vec<_> = path[1..].iter().map(|step| name_step(&self.prolog, step)).collect::<Option<_>>()?;
        let is_filtered = steps.iter().any(|(_, has_predicates)| *has_predicates);
        let last = steps.last().map(|(step, _)| step)?;
        let owner = if key.step.is_some() { Some(last.name.clone().filter(|_| !last.is_attribute)?) } else { None };
        let steps: Vec<&NameStep> = steps.iter().map(|(step, _)| step).chain(&key.step).collect();
        let (node, around) = steps.split_last()?;
        let (mut parents, mut descends) = (Vec::new(), node.descends);
        for step in around.iter().rev() {
            let Some(name) = step.name.clone().filter(|_| !descends) else { break };
            parents.push(name);
            descends = step.descends;
        }
        let key_type = key.key_type.unwrap_or(untyped);
        let values = match key_type {
            KeyType::Text => ValueRange::Texts(Some(String::new()), None),
            _ => ValueRange::Numbers(f64::NEG_INFINITY, f64::INFINITY),
        };
        let nodes = Condition {
            name: node.name.clone()?,
            is_attribute: node.is_attribute,
            is_rooted: !descends && parents.len() == around.len(),
            parents,
            is_metadata: false,
            compared_as: key_type.compared_as(),
            values: vec![values],
        };
        Some(ValueOrder {
            nodes,
            owner,
            key_type,
            wanted: WantedValues::Extreme,
            descending: false,
            missing_is_first: false,
            nan_is_first: false,
            several_fail: key.may_be_several,
            is_filtered,
        })
    }

    /// A key of the node in `variable`, or else of the context item.
    fn key(&self, expr: &Expr, variable: Option<&Name>) -> Option<Key> {
        let is_node = |expr: &Expr| match &expr.kind {
            ExprKind::Variable(name) => variable == Some(name),
            ExprKind::ContextItem => variable.is_none(),
            _ => false,
        };
        match &expr.kind {
            _ if is_node(expr) => Some(Key::default()),
            ExprKind::Step(_) if variable.is_none() => self.key_step(&PathStep { descend: false, expr: expr.clone() }),
            ExprKind::Path(PathExpr { absolute: false, steps }) => match steps.as_slice() {
                [node, step] if is_node(&node.expr) && matches!(step.expr.kind, ExprKind::Step(_)) => {
                    self.key_step(step)
                }
                [node, step, last] if is_node(&node.expr) && !last.descend => {
                    let converted = self.key(&last.expr, None).filter(|converted| converted.step.is_none())?;
                    Some(Key { key_type: converted.key_type, ..self.key_step(step)? })
                }
                _ => None,
            },
            ExprKind::Call { name, args } => {
                let function = self.source.function(name)?;
                let key_type = match (&*function.uri, &*function.local) {
                    (FN_NAMESPACE | SCHEMA_NAMESPACE, "string") => KeyType::Text,
                    (FN_NAMESPACE, "number") | (SCHEMA_NAMESPACE, "double") => KeyType::Double,
                    (SCHEMA_NAMESPACE, "decimal") => KeyType::Decimal,
                    (SCHEMA_NAMESPACE, "integer") => KeyType::Integer,
                    (SCHEMA_NAMESPACE, "date") => KeyType::Date,
                    (SCHEMA_NAMESPACE, "dateTime") => KeyType::DateTime,
                    _ => return None,
                };
                let key = match args.as_slice() {
                    [] if variable.is_none() => Key::default(),
                    [Argument::Expr(operand)] => self.key(operand, variable).filter(|key| key.key_type.is_none())?,
                    _ => return None,
                };
                Some(Key { key_type: Some(key_type), is_never_empty: *function.uri == *FN_NAMESPACE, ..key })
            }
            _ => None,
        }
    }

    /// A step to an attribute, to children, or to the first of them.
    fn key_step(&self, step: &PathStep) -> Option<Key> {
        let (found, _) = name_step(&self.prolog, step).filter(|(found, _)| !found.descends)?;
        let ExprKind::Step(step) = &step.expr.kind else { return None };
        let may_be_several = match step.predicates.as_slice() {
            [] => !found.is_attribute,
            [Expr { kind: ExprKind::Integer(position), .. }] if position == "1" => false,
            _ => return None,
        };
        Some(Key { step: Some(found), may_be_several, ..Key::default() })
    }
}

/// The steps of a path that begins at the documents.
fn path_of(expr: &Expr) -> Option<&[PathStep]> {
    let ExprKind::Path(PathExpr { absolute: false, steps }) = &inner(expr).kind else { return None };
    matches!(&steps.first()?.expr.kind, ExprKind::Variable(name) if is_documents(name)).then_some(steps)
}

#[cfg(test)]
mod tests {
    use super::super::split;
    use super::*;

    fn of(query: &str) -> String {
        let query = query.replace("$C", "collection('c')");
        let query = if query.starts_with("for") { format!("subsequence({query}, 1, 3)") } else { query };
        let module = parse_module(&query, None).unwrap();
        let plan = split(&Source { text: &query, module: &module, default_container: "" });
        let Some(order) = value_order(&plan.fragment().unwrap().text) else { return String::new() };
        let Condition { name, parents, is_rooted, .. } = &order.nodes;
        let path: Vec<String> = parents.iter().rev().chain([name]).map(QName::to_string).collect();
        let notes = [
            (order.descending, " down"),
            (order.missing_is_first, " missing"),
            (order.nan_is_first, " NaN"),
            (order.several_fail, " several"),
            (order.is_filtered, " filtered"),
        ];
        let notes: String = notes.iter().filter(|(holds, _)| *holds).map(|(_, note)| *note).collect();
        format!(
            "{:?} {}{} {:?}{notes}",
            order.wanted,
            if *is_rooted { "/" } else { "" },
            path.join("/"),
            order.key_type
        )
    }

    #[test]
    fn a_fragment_says_which_values_come_first() {
        for (query, expected) in [
            ("max($C//o/v)", "Extreme o/v Double down NaN"),
            ("1 + min($C/o/@k)", "Extreme /o/k Double NaN"),
            ("min($C/*/o[@k = 'a']//v/string())", "Extreme v Text filtered"),
            ("max($C//o/number(v))", "Extreme o/v Double down missing NaN several"),
            ("max($C//v ! xs:date(.))", "Extreme v Date down"),
            ("count(distinct-values($C//@k))", "Distinct k Text"),
            ("for $o in $C//o order by $o/@k return $o", "First(3) o/k Text missing"),
            ("for $o in $C//o order by $o/@k empty greatest return $o/v", "First(3) o/k Text"),
            ("for $o in $C//o order by string($o/@k) empty greatest return 1", "First(3) o/k Text missing"),
            ("for $v in $C//v order by number($v) return $v", "First(3) v Double NaN"),
            (
                "for $o in $C/o order by xs:decimal($o/v) descending, $o/@k return <r k='{$o/@k}'>{$o/v}</r>",
                "First(3) /o/v Decimal down several",
            ),
            (
                "for $o in $C/o where $o/w = 'a' order by $o/v[1]/number() descending return $o/@k || 'x'",
                "First(3) /o/v Double down filtered",
            ),
        ] {
            assert_eq!(of(query), expected, "{query}");
        }
    }

    #[test]
    fn a_fragment_that_may_fail_elsewhere_has_no_order() {
        for query in [
            "max($C//o[w > 1]/v)",
            "max($C//o/(v * 2))",
            "max($C//*)",
            "sum($C//v)",
            "max($C//v) (: pragma no-index :)",
            "for $o in $C//o order by $o/@k return string($o/v)",
            "for $o in $C//o order by $o/@k return <r>{$o/v, $o/@k}</r>",
            "for $o in $C//o order by $o/@k, $o/v return 1",
            "for $o in $C//o where $o/v > 1 order by $o/@k return 1",
            "for $o in $C//o, $v in $o/v order by $o/@k return 1",
            "for $o as attribute() in $C//o order by $o/@k return 1",
            "for $o in $C//o order by $o/v[2] return 1",
            "for $o in $C//o order by $o/n/v return 1",
            "for $o in $C//o order by $o/@k collation 'http://www.w3.org/2013/collation/UCA' return 1",
        ] {
            assert_eq!(of(query), "", "{query}");
        }
    }
}
