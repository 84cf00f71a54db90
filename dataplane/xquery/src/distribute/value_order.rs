//! Fragments whose result comes from the first values of one element or attribute in some order. A shard that has these values in order
//! looks at a few documents.
//!
//! ```text
//!  max($documents//total)                                                 total as double, the largest
//!  the first 5 of: for $o in $documents/order order by $o/@date …         @date as text, ascending
//!  distinct-values($documents//@status)                                   @status as text, each value once
//! ```
//!
//! Soundness: every key is the converted value of one of the described nodes, and the documents that are left out hide
//! no error in their content. So everything but the key must be unable to fail (`infallible.rs`), and [`ValueOrder`]
//! says what makes the key fail, or puts it first without a value. A filter may also compare the key with a value of its
//! type, because that fails only where the key has no place in the order either.
//!
//! The later keys of a page are the exception. They, and comparisons of them, may fail in a document that is left out, which XQuery 3.1
//! §2.3.4 permits. Otherwise no page with an element as its tie-breaker could follow an index.

use super::document_query::Compiled;
use super::index_predicates::Condition;
use super::infallible::Infallible;
use super::nodes::{Conversion, Converting, Kind, Place, compares_codepoints, standard_call};
use super::reduction::Reduction;
use super::typed_values::{ComparedAs, number_of};
use crate::compile::plan::{Clause, Op, Plan, Predicate, Slot, Step};
use phoenixmldb_xdm::atomic::{Atomic, AtomicType};
use phoenixmldb_xdm::axes::Axis;
use phoenixmldb_xdm::{Item, QName, Sequence, ValueRange};
use std::collections::HashMap;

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

    /// Whether values of both types can be compared.
    fn is_like(self, other: Self) -> bool {
        self == other || [self, other].iter().all(|one| matches!(one, Self::Double | Self::Decimal | Self::Integer))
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
    /// The query converts the values itself. Otherwise JSON numbers are ordered as numbers.
    pub is_converted: bool,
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

/// `None`: other values count too, or the fragment may fail elsewhere than in its key.
pub(super) fn value_order(compiled: &Compiled, reduction: &Reduction) -> Option<ValueOrder> {
    let documents = compiled.documents;
    let mut search =
        Search { documents, infallible: Infallible::new(documents), keys: HashMap::new(), compared: Vec::new() };
    let body = &compiled.program.body;
    match (reduction, &body.op) {
        (Reduction::First(items, _), Op::Flwor(clauses, result)) => search.first(*items, clauses, result),
        (Reduction::Merge, Op::SquareArray(columns)) if columns.len() == 2 => search.aggregate(&columns[0]),
        (Reduction::Distinct, Op::SimpleMap(values, _)) => search.aggregate(values),
        (Reduction::None, _) => search.aggregate(body).filter(|order| order.wanted == WantedValues::Extreme),
        _ => None,
    }
}

/// The nodes of a path from the documents, each of which gives a key.
struct Owners {
    place: Place,
    is_filtered: bool,
}

/// How a key is made of its owner.
#[derive(Clone, Default)]
struct Key {
    /// The place of the child or attribute with the value. `None`: the owner has the value itself.
    child: Option<Place>,
    /// There may be more than one such child.
    may_be_several: bool,
    /// `None`: the value is not converted.
    key_type: Option<KeyType>,
    /// Without a node the key is NaN or an empty string, and not the empty sequence.
    is_never_empty: bool,
}

struct Search {
    documents: Slot,
    infallible: Infallible,
    /// The variables that hold the owner, or a key of it.
    keys: HashMap<Slot, Key>,
    /// The comparisons in filters that may fail.
    compared: Vec<Compared>,
}

/// Nodes that a filter compares with a value that is the same for all documents.
struct Compared {
    nodes: Place,
    key_type: KeyType,
}

/// The type of a value that does not depend on the document; `Some(None)` for a variable.
fn type_of_independent(value: &Plan) -> Option<Option<KeyType>> {
    let of_atomic = |atomic: AtomicType| match atomic.primitive() {
        AtomicType::String => Some(KeyType::Text),
        AtomicType::Date => Some(KeyType::Date),
        AtomicType::DateTime => Some(KeyType::DateTime),
        other => other.is_numeric().then_some(KeyType::Double),
    };
    match &value.op {
        Op::Global(_) => Some(None),
        Op::Const(Sequence::One(Item::Atomic(value))) => of_atomic(value.type_of()).map(Some),
        _ => match Converting::of(value)? {
            Converting { conversion: Conversion::Cast(target), operand: Some(operand), .. } => {
                type_of_independent(operand).and(of_atomic(target)).map(Some)
            }
            _ => None,
        },
    }
}

impl Search {
    /// Notes the comparisons of single steps that a condition consists of, if they may fail. [`Self::order`] decides about them.
    fn note_comparisons(&mut self, condition: &Plan, owner: &Place, focus: Option<&Key>) {
        match &condition.op {
            Op::And(parts) | Op::Or(parts) => parts.iter().for_each(|part| self.note_comparisons(part, owner, focus)),
            Op::GeneralCompare(_, left, right, _) | Op::ValueCompare(_, left, right, _) => {
                for (nodes, other) in [(left, right), (right, left)] {
                    let Some((key, value_type)) = self.key(nodes, owner, focus).zip(type_of_independent(other)) else {
                        continue;
                    };
                    let is_general = matches!(condition.op, Op::GeneralCompare(..));
                    let takes_one = key.key_type.is_some() || !is_general;
                    let is_of_texts = [key.key_type, value_type].into_iter().flatten().all(|it| it == KeyType::Text);
                    // `eq` takes an untyped value for a text, and so would fail for every document.
                    let converted = key.key_type.or((!is_general).then_some(KeyType::Text));
                    let are_comparable = converted.zip(value_type).is_none_or(|(one, other)| one.is_like(other));
                    if are_comparable && (!is_of_texts || takes_one && key.may_be_several) {
                        let nodes = key.child.unwrap_or_else(|| owner.clone());
                        self.compared
                            .push(Compared { nodes, key_type: converted.or(value_type).unwrap_or(KeyType::Text) });
                        self.infallible.excuse(condition);
                    }
                }
            }
            _ => {}
        }
    }

    fn note_predicates(&mut self, predicates: &[Predicate], owner: &Place) {
        for predicate in predicates {
            if let Predicate::Condition(condition) = predicate {
                self.note_comparisons(condition, owner, Some(&Key::default()));
            }
        }
    }

    fn order(&self, owners: &Owners, key: &Key, untyped: KeyType) -> Option<ValueOrder> {
        let order = order(owners, key, untyped)?;
        let nodes = key.child.as_ref().unwrap_or(&owners.place);
        // A general comparison with a number casts to a double, which takes every value that a decimal does.
        let fails_with_key = |compared: &Compared| {
            let is_as_lenient = compared.key_type == order.key_type
                || (compared.key_type, order.key_type) == (KeyType::Double, KeyType::Decimal);
            compared.nodes == *nodes && is_as_lenient
        };
        self.compared.iter().all(fails_with_key).then_some(order)
    }

    fn aggregate(&mut self, call: &Plan) -> Option<ValueOrder> {
        let (name, [operand]) = standard_call(call)? else { return None };
        let (wanted, untyped) = match name {
            "min" | "max" => (WantedValues::Extreme, KeyType::Double),
            "distinct-values" => (WantedValues::Distinct, KeyType::Text),
            _ => return None,
        };
        let (owners, key) = self.values(operand)?;
        let order = self.order(&owners, &key, untyped)?;
        let has_collation = matches!(&call.op, Op::CallBuiltin(_, _, context) if !compares_codepoints(context));
        if has_collation && order.key_type == KeyType::Text {
            return None;
        }
        let (descending, is_double) = (name == "max", order.key_type == KeyType::Double);
        let missing_is_first = key.is_never_empty && key.child.is_some() && (is_double || !descending);
        let several_fail = order.several_fail && key.key_type.is_some();
        Some(ValueOrder { wanted, descending, missing_is_first, nan_is_first: is_double, several_fail, ..order })
    }

    /// Takes the operand of an aggregate apart.
    fn values(&mut self, operand: &Plan) -> Option<(Owners, Key)> {
        let (owners, each) = match &operand.op {
            Op::SimpleMap(input, each) => (self.owners(input)?, &**each),
            Op::Path(Some(base), steps) => match steps.split_last()? {
                (Step::Each(each), before) => (self.path(base, before)?, each),
                _ => return Some((self.owners(operand)?, Key::default())),
            },
            Op::Flwor(clauses, result) => {
                let owners = self.tuples(clauses, result)?;
                let key = self.key(result, &owners.place, None)?;
                return Some((owners, key));
            }
            _ => return None,
        };
        let key = self.key(each, &owners.place, Some(&Key::default()))?;
        Some((owners, key))
    }

    fn first(&mut self, items: u64, clauses: &[Clause], result: &Plan) -> Option<ValueOrder> {
        let (Clause::OrderBy { keys, .. }, clauses) = clauses.split_last()? else { return None };
        let (sort, others) = keys.split_first().filter(|_| keys.iter().all(|key| key.collation.is_none()))?;
        let owners = self.tuples(clauses, &sort.key)?;
        // The result repeats the keys before its items.
        let Op::SquareArray(members) = &result.op else { return None };
        self.infallible.gives(members.last()?)?;
        let key = self.key(&sort.key, &owners.place, None)?;
        for other in others {
            match self.key(&other.key, &owners.place, None) {
                Some(Key { child: Some(later), .. }) if key.child.as_ref() != Some(&later) => {
                    self.compared.retain(|compared| compared.nodes != later);
                }
                Some(_) => {}
                None => self.infallible.is_sort_key(&other.key).then_some(())?,
            }
        }
        let order = self.order(&owners, &key, KeyType::Text)?;
        let is_empty_string = key.is_never_empty && order.key_type == KeyType::Text;
        let empty_is_first = sort.empty_greatest == sort.descending;
        Some(ValueOrder {
            wanted: WantedValues::First(items),
            descending: sort.descending,
            missing_is_first: key.child.is_some() && if is_empty_string { !sort.descending } else { empty_is_first },
            nan_is_first: order.key_type == KeyType::Double && empty_is_first,
            ..order
        })
    }

    /// The owners that clauses loop over, one for each tuple. Only a `let` that holds the `key` itself may fail.
    fn tuples(&mut self, clauses: &[Clause], key: &Plan) -> Option<Owners> {
        let [Clause::For { slot, declared_type: None, allowing_empty: false, input, .. }, rest @ ..] = clauses else {
            return None;
        };
        let mut owners = self.owners(input)?;
        self.infallible.bind_each(*slot, input)?;
        self.keys.insert(*slot, Key::default());
        for clause in rest {
            match clause {
                Clause::Where(condition) => {
                    self.note_comparisons(condition, &owners.place, None);
                    owners.is_filtered = self.infallible.is_condition(condition).then_some(true)?;
                }
                Clause::Let { slot, declared_type: None, value } => {
                    let is_key = matches!(key.op, Op::Local(read) if read == *slot);
                    self.infallible.bind(*slot, value).or(is_key.then_some(()))?;
                    let key = self.key(value, &owners.place, None);
                    self.keys.extend(key.map(|key| (*slot, key)));
                }
                _ => return None,
            }
        }
        Some(owners)
    }

    fn owners(&mut self, plan: &Plan) -> Option<Owners> {
        match &plan.op {
            Op::Local(slot) if *slot == self.documents => Some(Owners { place: Place::document(), is_filtered: false }),
            Op::Path(Some(base), steps) => self.path(base, steps),
            Op::Filter(base, predicates) => {
                let owners = self.owners(base)?;
                self.note_predicates(predicates, &owners.place);
                self.infallible.gives(plan).map(|_| Owners { is_filtered: true, ..owners })
            }
            _ => None,
        }
    }

    fn path(&mut self, base: &Plan, steps: &[Step]) -> Option<Owners> {
        let mut owners = self.owners(base)?;
        for step in steps {
            let Step::Axis { axis, test, predicates } = step else { return None };
            owners.place = owners.place.step(*axis, test);
            owners.is_filtered |= !predicates.is_empty();
            self.note_predicates(predicates, &owners.place);
        }
        self.infallible.path(Some(base), steps).map(|_| owners)
    }

    /// `focus` is the key that the context item is, if any.
    fn key(&self, plan: &Plan, owner: &Place, focus: Option<&Key>) -> Option<Key> {
        let operand = |operand: Option<&Plan>| match operand {
            Some(operand) => self.key(operand, owner, focus),
            None => focus.cloned(),
        };
        if let Some(converting) = Converting::of(plan) {
            let key = operand(converting.operand).filter(|key| key.key_type.is_none())?;
            let key_type = match converting.conversion {
                // Without `?`, a cast fails for a missing node.
                _ if !converting.occurrence.accepts_none() && key.child.is_some() => return None,
                Conversion::Untyped if converting.occurrence.accepts_many() => return Some(key),
                Conversion::Text => KeyType::Text,
                Conversion::Cast(AtomicType::Double) => KeyType::Double,
                Conversion::Cast(AtomicType::Decimal) => KeyType::Decimal,
                Conversion::Cast(AtomicType::Integer) => KeyType::Integer,
                Conversion::Cast(AtomicType::Date) => KeyType::Date,
                Conversion::Cast(AtomicType::DateTime) => KeyType::DateTime,
                _ => return None,
            };
            return Some(Key { key_type: Some(key_type), is_never_empty: converting.has_default, ..key });
        }
        // The conversion of each node of a key is empty if there is none.
        let each = |nodes: Key, each: &Plan| {
            let converted = self.key(each, owner, Some(&Key::default())).filter(|key| key.child.is_none())?;
            let is_of_focus = Converting::of(each)?.operand.is_none_or(|operand| matches!(operand.op, Op::ContextItem));
            (is_of_focus && nodes.key_type.is_none()).then_some(Key { key_type: converted.key_type, ..nodes })
        };
        match &plan.op {
            Op::Local(slot) => self.keys.get(slot).cloned(),
            Op::ContextItem => focus.cloned(),
            Op::SimpleMap(nodes, conversion) => each(operand(Some(nodes))?, conversion),
            Op::Path(base, steps) => steps.iter().try_fold(operand(base.as_deref())?, |key, step| match step {
                Step::Axis { axis: axis @ (Axis::Child | Axis::Attribute), test, predicates }
                    if key.child.is_none() && key.key_type.is_none() =>
                {
                    let may_be_several = match predicates.as_slice() {
                        [] => *axis == Axis::Child,
                        [Predicate::Position(1)] => false,
                        _ => return None,
                    };
                    Some(Key { child: Some(owner.step(*axis, test)), may_be_several, ..key })
                }
                Step::Each(conversion) => each(key, conversion),
                _ => None,
            }),
            _ => None,
        }
    }
}

/// `untyped` is what the key is compared as if it is not converted.
fn order(owners: &Owners, key: &Key, untyped: KeyType) -> Option<ValueOrder> {
    let is_named = |place: &&Place| matches!(place.kind, Kind::Element | Kind::Attribute) && !place.any_namespace;
    let nodes = Some(key.child.as_ref().unwrap_or(&owners.place)).filter(is_named)?;
    let owner = match key.child {
        Some(_) => Some(nodes.parents.first()?.clone()),
        None => None,
    };
    let key_type = key.key_type.unwrap_or(untyped);
    let values = match key_type {
        KeyType::Text => ValueRange::Texts(Some(String::new()), None),
        _ => ValueRange::Numbers(f64::NEG_INFINITY, f64::INFINITY),
    };
    Some(ValueOrder {
        nodes: Condition::new(nodes, key_type.compared_as(), vec![values])?,
        owner,
        key_type,
        is_converted: key.key_type.is_some(),
        wanted: WantedValues::Extreme,
        descending: false,
        missing_is_first: false,
        nan_is_first: false,
        several_fail: key.may_be_several,
        is_filtered: owners.is_filtered,
    })
}

#[cfg(test)]
mod tests {
    use super::super::analyzed;
    use super::*;

    fn of(query: &str) -> String {
        // The analysis does not read the keys that a sorted fragment repeats in its result.
        let fragment = match query.rsplit_once(" return ").filter(|_| query.contains("order by")) {
            Some((clauses, result)) => format!("(#first 3 #) {{ {clauses} return [(), ({result})] }}"),
            None => query.to_owned(),
        };
        let fragment = format!("declare variable $p external; {fragment}");
        let Some(order) = analyzed(&fragment).value_order else { return String::new() };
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
            ("max($D//o/v)", "Extreme o/v Double down NaN"),
            ("(#merge #) { [min($D/o/@k), ()] }", "Extreme /o/k Double NaN"),
            ("min($D/*/o[@k = 'a']//v/string())", "Extreme v Text filtered"),
            ("max($D//o/number(v))", "Extreme o/v Double down missing NaN several"),
            ("max($D//v ! xs:date(.))", "Extreme v Date down"),
            ("(#distinct #) { distinct-values($D//@k) ! [., ()] }", "Distinct k Text"),
            ("for $o in $D//o order by $o/@k return $o", "First(3) o/k Text missing"),
            ("for $o in $D//o order by $o/@k empty greatest return $o/v", "First(3) o/k Text"),
            ("for $o in $D//o order by string($o/@k) empty greatest return 1", "First(3) o/k Text missing"),
            ("max(for $o in $D/o where $o/@k eq $p return $o/v)", "Extreme /o/v Double down NaN filtered"),
            ("for $o in $D/o let $k := xs:date($o/@k) order by $k return $o/v ! 1", "First(3) /o/k Date missing"),
            (
                "for $o in ($D/o)[@k = $p] order by $o/v ! string() return 1",
                "First(3) /o/v Text missing several filtered",
            ),
            ("for $o in $D/o order by $o/@k descending, $o/v return 1", "First(3) /o/k Text down"),
            (
                "for $o in $D/o[v < xs:date('2026-01-01')] order by xs:date($o/v) descending return 1",
                "First(3) /o/v Date down several filtered",
            ),
            (
                "for $o in $D/o where xs:date($o/v) lt $p or xs:date($o/v) eq $p and xs:integer($o/n) gt $p \
                 order by xs:date($o/v) descending, xs:integer($o/n) return 1",
                "First(3) /o/v Date down several filtered",
            ),
            ("for $v in $D//v order by number($v) return $v", "First(3) v Double NaN"),
            (
                "for $o in $D/o order by xs:decimal($o/v) descending, $o/@k return <r k='{$o/@k}'>{$o/v}</r>",
                "First(3) /o/v Decimal down several",
            ),
            (
                "for $o in $D/o where $o/w = 'a' order by $o/v[1]/number() descending return $o/@k || 'x'",
                "First(3) /o/v Double down filtered",
            ),
        ] {
            assert_eq!(of(query), expected, "{query}");
        }
    }

    #[test]
    fn a_fragment_that_may_fail_elsewhere_has_no_order() {
        for query in [
            "max($D//o[w > 1]/v)",
            "max($D//o/(v * 2))",
            "max($D//*)",
            "sum($D//v)",
            "max($D//*:v)",
            "for $o in $D//o order by $o/@k cast as xs:date return 1",
            "for $o in $D//o let $v := xs:date($o/v) order by $o/@k return 1",
            "max($D//v) (: pragma no-index :)",
            "for $o in $D//o order by $o/@k return string($o/v)",
            "for $o in $D//o order by $o/@k return <r>{$o/v, $o/@k}</r>",
            "for $o in $D//o order by $o/@k, $o/v * 2 return 1",
            "for $o in $D//o[xs:date(w) < $p] order by xs:date($o/v), $o/@k return 1",
            "for $o in $D//o[v < xs:date('2026-01-01')] order by $o/v return 1",
            "for $o in $D//o[v lt 1] order by number($o/v) return 1",
            "for $o in $D//o where $o/v > 1 order by $o/@k return 1",
            "for $o in $D//o, $v in $o/v order by $o/@k return 1",
            "for $o as attribute() in $D//o order by $o/@k return 1",
            "for $o in $D//o order by $o/v[2] return 1",
            "for $o in $D//o order by $o/n/v return 1",
            "for $o in $D//o order by $o/@k collation 'http://www.w3.org/2013/collation/UCA' return 1",
        ] {
            assert_eq!(of(query), "", "{query}");
        }
    }
}
