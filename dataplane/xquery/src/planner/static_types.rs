//! Static types, as far as the planner needs them. A type may be too wide, but never too narrow.

use super::state::Planner;
use crate::compile::expressions::{is_call_of, is_streaming};
use crate::compile::plan::Predicate;
use crate::compile::plan::{Clause, Construct, Naming, Op, Plan, SetOp, Slot, Step, StepTest};
use crate::compile::{children, clause_children};
use crate::stack::deeper;
use phoenixmldb_xdm::AtomicType;
use phoenixmldb_xdm::axes::Axis;
use phoenixmldb_xdm::types::{ItemType, KindTest, NameTest, Occurrence, SequenceType};

fn atomic(item: AtomicType, occurrence: Occurrence) -> SequenceType {
    SequenceType::new(ItemType::Atomic(item), occurrence)
}

fn many(item: ItemType) -> SequenceType {
    SequenceType::new(item, Occurrence::Any)
}

/// The type of a value that has one of two types.
fn either(one: SequenceType, other: SequenceType) -> SequenceType {
    let item = match (one.item, other.item) {
        (_, item) if one.occurrence == Occurrence::Empty => item,
        (item, _) if other.occurrence == Occurrence::Empty => item,
        (one, other) if one == other => one,
        (ItemType::Atomic(_), ItemType::Atomic(_)) => ItemType::Atomic(AtomicType::AnyAtomic),
        (ItemType::Kind(_), ItemType::Kind(_)) => ItemType::Kind(KindTest::Node),
        _ => ItemType::Item,
    };
    let occurrence = match (one.occurrence, other.occurrence) {
        (one, other) if one == other => one,
        (one, other) if one.accepts_many() || other.accepts_many() => Occurrence::Any,
        _ => Occurrence::Optional,
    };
    SequenceType::new(item, occurrence)
}

pub(super) const fn is_atomic(known: &SequenceType) -> bool {
    matches!(known.item, ItemType::Atomic(_))
}

pub(super) const fn is_nodes(known: &SequenceType) -> bool {
    matches!(known.item, ItemType::Kind(_))
}

/// Whether the nodes of a type may be members or items of a JSON document. Those can be false as a condition, and can have
/// several values.
pub(super) fn may_be_json(known: &SequenceType) -> bool {
    match &known.item {
        ItemType::Kind(KindTest::Element(NameTest::Name(name), _)) => name.uri.is_empty(),
        ItemType::Kind(kind) => matches!(kind, KindTest::Element(..) | KindTest::Node | KindTest::Text),
        _ => false,
    }
}

impl Planner {
    /// Those of some nodes that make them true as a condition, so that the condition is a test for existence.
    pub(super) fn true_nodes(&self, nodes: Plan) -> Plan {
        if !may_be_json(&self.type_of(&nodes)) {
            return nodes;
        }
        let is_true = Plan::from(Op::Boolean(Box::new(Plan::from(Op::ContextItem))));
        Plan { span: nodes.span, op: Op::Filter(Box::new(nodes), vec![Predicate::Condition(is_true)]) }
    }
    /// Records the types of all variables that a plan binds.
    pub(super) fn infer_types(&mut self, plan: &Plan) {
        match &plan.op {
            Op::Let(slot, declared, value, body) => {
                deeper(|| self.infer_types(value));
                self.record_type(*slot, declared.clone().unwrap_or_else(|| self.type_of(value)));
                deeper(|| self.infer_types(body));
            }
            Op::Flwor(clauses, result) | Op::Quantified(_, clauses, result) => {
                for clause in clauses {
                    clause_children(clause, crate::compile::Scope::Once, &mut |child, _| {
                        deeper(|| self.infer_types(child))
                    });
                    let (slot, mut bound) = match clause {
                        Clause::For { slot, allowing_empty, input, .. } => {
                            let occurrence = if *allowing_empty { Occurrence::Optional } else { Occurrence::One };
                            (*slot, SequenceType::new(self.type_of(input).item, occurrence))
                        }
                        Clause::Let { slot, declared_type, value } => {
                            (*slot, declared_type.clone().unwrap_or_else(|| self.type_of(value)))
                        }
                        _ => continue,
                    };
                    let groups =
                        |clause: &Clause| matches!(clause, Clause::GroupBy { others, .. } if others.contains(&slot));
                    if clauses.iter().filter(|clause| !is_streaming(clause)).any(groups) {
                        bound.occurrence = Occurrence::Any;
                    }
                    self.record_type(slot, bound);
                }
                deeper(|| self.infer_types(result));
            }
            op => children(op, &mut |child, _| deeper(|| self.infer_types(child))),
        }
    }

    pub(super) fn record_type(&mut self, slot: Slot, known: SequenceType) {
        self.frame.types.insert(slot, known);
    }

    pub(super) fn type_of(&self, plan: &Plan) -> SequenceType {
        use Occurrence::{One, Optional};
        let of = |plan: &Plan| deeper(|| self.type_of(plan));
        match &plan.op {
            Op::Const(value) => match value.single() {
                Some(phoenixmldb_xdm::Item::Atomic(value)) => atomic(value.type_of(), One),
                _ if value.is_empty() => SequenceType::new(ItemType::Item, Occurrence::Empty),
                _ => SequenceType::ANY,
            },
            _ if self.declarations.is_collection(plan) => many(ItemType::Kind(KindTest::Document(None))),
            Op::Local(slot) => self.frame.types.get(slot).cloned().unwrap_or(SequenceType::ANY),
            Op::Global(index) => self.declarations.globals[*index].declared_type.clone().unwrap_or(SequenceType::ANY),
            Op::Or(_)
            | Op::And(_)
            | Op::Not(_)
            | Op::Boolean(_)
            | Op::Exists(..)
            | Op::GeneralCompare(..)
            | Op::Quantified(..)
            | Op::InstanceOf(..)
            | Op::Castable(..) => atomic(AtomicType::Boolean, One),
            Op::ValueCompare(..) | Op::NodeCompare(..) => atomic(AtomicType::Boolean, Optional),
            Op::Position | Op::Last | Op::Count(_) => atomic(AtomicType::Integer, One),
            Op::Range(..) => many(ItemType::Atomic(AtomicType::Integer)),
            Op::Arithmetic(..) | Op::Sign(..) => atomic(AtomicType::AnyAtomic, Optional),
            Op::Concat(_) | Op::Join(_) => atomic(AtomicType::String, One),
            Op::Cast(_, target, optional, _) => atomic(*target, if *optional { Optional } else { One }),
            Op::Convert(_, declared) | Op::TreatAs(_, declared) => declared.clone(),
            Op::Let(_, _, _, body) => of(body),
            Op::If(_, then, otherwise) => either(of(then), of(otherwise)),
            Op::Sequence(parts) => many(parts.iter().map(of).reduce(either).map_or(ItemType::Item, |all| all.item)),
            Op::Flwor(_, last) | Op::SimpleMap(_, last) | Op::Filter(last, _) => many(of(last).item),
            Op::Set(SetOp::Union, parts) => {
                let nodes = parts.iter().map(of).reduce(either).filter(is_nodes);
                many(nodes.map_or(ItemType::Kind(KindTest::Node), |nodes| nodes.item))
            }
            Op::Set(..) => many(ItemType::Kind(KindTest::Node)),
            Op::Path(_, steps) => many(match steps.last() {
                Some(Step::Axis { test: StepTest::Kind(kind), .. }) => ItemType::Kind(kind.clone()),
                Some(Step::Axis { axis: Axis::Attribute, test: StepTest::Name(name), .. }) => {
                    ItemType::Kind(KindTest::Attribute(name.clone(), None))
                }
                Some(Step::Axis { test: StepTest::Name(name), .. }) => {
                    ItemType::Kind(KindTest::Element(name.clone(), None))
                }
                Some(Step::Each(each)) => of(each).item,
                _ => ItemType::Item,
            }),
            Op::Construct(construct, _) => match &**construct {
                Construct::Element { name, .. } => {
                    let name =
                        if let Naming::Fixed(name) = name { NameTest::Name(name.clone()) } else { NameTest::Any };
                    SequenceType::new(ItemType::Kind(KindTest::Element(name, None)), One)
                }
                _ => SequenceType::new(ItemType::Kind(KindTest::Node), Optional),
            },
            Op::Map(_) => SequenceType::new(ItemType::AnyMap, One),
            Op::SquareArray(_) | Op::CurlyArray(_) => SequenceType::new(ItemType::AnyArray, One),
            Op::CallBuiltin(_, arguments, _) if is_call_of(plan, "head") => {
                SequenceType::new(of(&arguments[0]).item, Optional)
            }
            Op::CallBuiltin(_, arguments, _) if is_call_of(plan, "subsequence") => many(of(&arguments[0]).item),
            Op::CallBuiltin(builtin, ..) => builtin.result.clone(),
            Op::CallUser(index, _) => self.declarations.functions[*index].result.clone().unwrap_or(SequenceType::ANY),
            _ => SequenceType::ANY,
        }
    }
}
