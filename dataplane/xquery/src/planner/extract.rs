//! Separates an expression into a fragment for the shards and parameters for the coordinator to compute.
//!
//! ```text
//!  $D/order[@customer = $c/@id and total > local:limit()]   ─►   $D/order[@customer = $p1 and total > $p2]
//! ```
//!
//! Soundness: a parameter does not depend on the documents, so it has the same value wherever it is computed. It is
//! computed once, so it must not depend on the identity of new nodes. Only atomic values can be sent, so a parameter is
//! cut out where the fragment reads nothing but its typed value or its truth. An expression that reads other documents
//! and cannot become a parameter is not sent at all.

use super::print::{FragmentParts, Variable, print};
use super::shipment::Shipment;
use super::state::{Planner, Site};
use super::static_types::is_atomic;
use crate::compile::expressions::{
    bound_slots, count_where, is_call_of, literal_argument, local, reads_focus, size, take, uses_focus,
};
use crate::compile::operators::{Parameter, Remote};
use crate::compile::plan::{Construct, FunctionPlan, FunctionRef, Naming, Op, Plan, Slot, shifted};
use crate::compile::{Scope, children_mut, dependencies};
use crate::functions::signature::Depends;
use crate::limits::JOINED_CONTAINERS_MAX;
use crate::stack::deeper;
use phoenixmldb_xdm::types::ItemType;
use std::collections::{HashMap, HashSet};
use std::sync::Arc;

/// What an operation reads of an operand.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum Use {
    TypedValue,
    Truth,
    Items,
}

/// What an operation reads of the operand at `index`, in the order of [`children_mut`]. `own` is how it is used itself.
pub(super) fn uses_of(op: &Op, own: Use) -> Box<dyn Fn(usize) -> Use> {
    let typed_if = |is_typed: bool| if is_typed { Use::TypedValue } else { Use::Items };
    let all = |used: Use| -> Box<dyn Fn(usize) -> Use> { Box::new(move |_| used) };
    match op {
        Op::ValueCompare(..)
        | Op::GeneralCompare(..)
        | Op::Arithmetic(..)
        | Op::Range(..)
        | Op::Sign(..)
        | Op::Concat(_)
        | Op::Join(_)
        | Op::Cast(..) => all(Use::TypedValue),
        Op::Convert(_, declared) => all(typed_if(is_atomic(declared))),
        Op::And(_) | Op::Or(_) | Op::Not(_) | Op::Boolean(_) => all(Use::Truth),
        Op::Sequence(_) => all(typed_if(own == Use::TypedValue)),
        Op::If(..) => Box::new(move |index| if index == 0 { Use::Truth } else { own }),
        Op::Map(_) => Box::new(move |index| typed_if(index % 2 == 0)),
        Op::Lookup(..) => Box::new(move |index| typed_if(index == 1)),
        Op::CallBuiltin(builtin, ..) => {
            let builtin = builtin.clone();
            Box::new(move |index| typed_if(is_atomic(builtin.param(index)) || builtin.entry.local == "data"))
        }
        Op::Construct(construct, _) => match &**construct {
            Construct::Element { name, attributes, .. } => {
                let values = attributes.len() + usize::from(matches!(name, Naming::Computed(_)));
                Box::new(move |index| typed_if(index < values))
            }
            other => all(typed_if(!matches!(other, Construct::Document(_)))),
        },
        _ => all(Use::Items),
    }
}

/// A variable of the query.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
enum QueryVariable {
    Local(Slot),
    Global(usize),
}

/// Where an expression stands.
#[derive(Clone, Copy)]
struct Place {
    /// In the frame of the operator, rather than in a function or an initializer.
    is_operator_frame: bool,
    /// Under the focus of the operator, which the shards do not have.
    has_operator_focus: bool,
    is_caught: bool,
    span_shift: u32,
}

struct Extraction<'p> {
    planner: &'p Planner,
    /// The slots that the fragment binds or is given.
    inner: HashSet<Slot>,
    may_join: bool,
    parts: FragmentParts,
    parameters: Vec<Parameter>,
    /// The variables of the fragment that stand for those of the query.
    variables: HashMap<(QueryVariable, Use), usize>,
}

impl Planner {
    /// The fragment for an expression. `None`: the shards cannot evaluate it.
    pub(super) fn remote(&mut self, plan: &Plan, shipment: Shipment<'_>) -> Option<Remote> {
        let Site::Coordinator { without_indexes } = self.site else { return None };
        if !self.afford(0) || !self.afford(size(plan)) {
            return None;
        }
        let inner = shipment.probes.iter().copied().chain([shipment.documents]).collect();
        let (parts, mut parameters) = self.extract(plan, inner, shipment.may_join)?;
        let fragment = print(&parts, &self.declarations, shipment, without_indexes)?;
        let keyed = self.keyed_aggregate(parts, &parameters, shipment);
        for parameter in &mut parameters {
            parameter.value = self.renamed(take(&mut parameter.value));
            if parameter.atomizes {
                self.scans_of_values(&mut parameter.value);
            } else {
                self.scans(&mut parameter.value, false);
            }
        }
        Some(Remote { fragment: Arc::new(fragment), parameters, keyed })
    }

    /// Whether the shards can evaluate an expression in which the slots `inner` are bound.
    pub(super) fn can_ship(&mut self, plan: &Plan, inner: &HashSet<Slot>) -> bool {
        if self.site == Site::Shard {
            return true;
        }
        let probes = Vec::from_iter(inner.iter().copied());
        let shipment = Shipment { probes: &probes, ..Shipment::of(Slot::MAX) };
        self.afford(0)
            && self.afford(size(plan))
            && self
                .extract(plan, inner.clone(), false)
                .is_some_and(|(parts, _)| print(&parts, &self.declarations, shipment, false).is_some())
    }

    fn extract(
        &self,
        plan: &Plan,
        mut inner: HashSet<Slot>,
        may_join: bool,
    ) -> Option<(FragmentParts, Vec<Parameter>)> {
        let mut body = plan.clone();
        inner.extend(bound_slots(&mut body));
        let parts = FragmentParts::default();
        let mut extraction =
            Extraction { planner: self, inner, may_join, parts, parameters: Vec::new(), variables: HashMap::new() };
        let span_shift = self.declarations.span_shifts[self.frame.module];
        let place = Place { is_operator_frame: true, has_operator_focus: true, is_caught: false, span_shift };
        extraction.visit(&mut body, Use::Items, place)?;
        extraction.parts.body = Some(body);
        Some((extraction.parts, extraction.parameters))
    }
}

impl Extraction<'_> {
    /// Rewrites a plan so that [`Op::Global`] refers to the variables of the fragment.
    fn visit(&mut self, plan: &mut Plan, used: Use, place: Place) -> Option<()> {
        let span = shifted(plan.span, place.span_shift);
        let variable = match plan.op {
            Op::Global(index) => Some(self.variable(QueryVariable::Global(index), used)?),
            Op::Local(slot) if place.is_operator_frame && !self.inner.contains(&slot) => {
                Some(self.variable(QueryVariable::Local(slot), used)?)
            }
            _ if place.is_operator_frame && self.is_parameter(plan, used, place) => {
                Some(self.parameter(take(plan), used))
            }
            _ if is_call_of(plan, "collection") => Some(self.joined(plan, place)?),
            _ => None,
        };
        plan.span = span;
        if let Some(variable) = variable {
            plan.op = Op::Global(variable);
            return Some(());
        }
        if place.has_operator_focus && reads_focus(&plan.op) {
            return None;
        }
        match &mut plan.op {
            Op::CallBuiltin(builtin, ..) | Op::FunctionRef(FunctionRef::Builtin(builtin, ..))
                if builtin.entry.depends_on(Depends::Documents) =>
            {
                return None;
            }
            Op::CallUser(index, _) | Op::FunctionRef(FunctionRef::User(index)) => self.function(*index)?,
            Op::Closure(..) => return self.closure(plan, place),
            _ => {}
        }
        let uses = uses_of(&plan.op, used);
        let mut index = 0;
        let mut result = Some(());
        children_mut(&mut plan.op, &mut |child, scope| {
            let place = Place {
                has_operator_focus: place.has_operator_focus && scope != Scope::Focus,
                is_caught: place.is_caught || scope == Scope::Caught,
                ..place
            };
            result = result.and_then(|()| deeper(|| self.visit(child, uses(index), place)));
            index += 1;
        });
        result
    }

    /// Whether an expression is better or only computed by the coordinator.
    fn is_parameter(&self, plan: &Plan, used: Use, place: Place) -> bool {
        // A range would be sent item by item.
        if matches!(plan.op, Op::Const(_) | Op::Range(..))
            || used == Use::Items && !is_atomic(&self.planner.type_of(plan))
        {
            return false;
        }
        let found = dependencies(plan);
        // Each evaluation may make new nodes, which their identifiers tell apart, or new UUIDs.
        if !found.pure && self.planner.declarations.generates_ids {
            return false;
        }
        let free = found.free;
        let has_focus = uses_focus(plan);
        if has_focus && !place.has_operator_focus || free.iter().any(|slot| self.inner.contains(slot)) {
            return false;
        }
        let traits = self.planner.declarations.traits(plan);
        let has_global = || count_where(plan, &|plan| matches!(plan.op, Op::Global(_))) > 0;
        !traits.updates && (has_focus || !free.is_empty() || traits.reads_documents || has_global())
    }

    fn parameter(&mut self, mut value: Plan, used: Use) -> usize {
        if used == Use::Truth {
            value = Plan::from(Op::Boolean(Box::new(value)));
        }
        self.parameters.push(Parameter { value, atomizes: used != Use::Items });
        self.parts.add(Variable::Parameter)
    }

    fn variable(&mut self, variable: QueryVariable, used: Use) -> Option<usize> {
        if let Some(known) = self.variables.get(&(variable, used)) {
            return Some(*known);
        }
        let declarations = &self.planner.declarations;
        let (reference, definition, module) = match variable {
            QueryVariable::Local(slot) => {
                (local(slot), self.planner.frame.definitions.get(&slot), self.planner.frame.module)
            }
            QueryVariable::Global(index) => {
                let global = &declarations.globals[index];
                let value = global.value.as_ref().filter(|_| !global.external).map(|(value, _)| value);
                (Plan::from(Op::Global(index)), value, global.module)
            }
        };
        // Maps, nodes and functions cannot be sent, but their definitions can.
        let is_computed = |definition: &&Plan| {
            let is_local = matches!(variable, QueryVariable::Local(_));
            let is_sent = is_atomic(&self.planner.type_of(&reference))
                || matches!(self.planner.type_of(definition).item, ItemType::Atomic(_)) && is_local;
            used == Use::Items
                && !is_sent
                && !declarations.traits(definition).reads_documents
                && !uses_focus(definition)
        };
        let Some(definition) = definition.filter(is_computed) else {
            let index = self.parameter(reference, used);
            self.variables.insert((variable, used), index);
            return Some(index);
        };
        let index = self.parts.add(Variable::Computed(None));
        self.variables.insert((variable, used), index);
        let mut definition = definition.clone();
        let is_operator_frame = matches!(variable, QueryVariable::Local(_));
        if is_operator_frame {
            self.inner.extend(bound_slots(&mut definition));
        }
        let span_shift = declarations.span_shifts[module];
        let place = Place { is_operator_frame, has_operator_focus: false, is_caught: true, span_shift };
        deeper(|| self.visit(&mut definition, Use::Items, place))?;
        self.parts.variables[index] = Variable::Computed(Some(definition));
        Some(index)
    }

    /// The variable for a collection that is broadcast.
    fn joined(&mut self, call: &Plan, place: Place) -> Option<usize> {
        // A query may catch the error of a collection that cannot be read.
        let name = literal_argument(call).filter(|_| self.may_join && place.is_operator_frame && !place.is_caught)?;
        let joined = &mut self.parts.joined;
        let position = joined.iter().position(|known| *known == name).unwrap_or(joined.len());
        if position == joined.len() {
            joined.push(name);
        }
        (position < JOINED_CONTAINERS_MAX).then(|| self.parts.add(Variable::Joined(position)))
    }

    fn function(&mut self, index: usize) -> Option<()> {
        if self.parts.functions.contains_key(&index) {
            return Some(());
        }
        let mut function = self.planner.declarations.functions[index].clone();
        // The entry stops recursive calls from visiting the function again.
        self.parts.functions.insert(index, function.clone());
        self.function_body(Arc::make_mut(&mut function))?;
        self.parts.functions.insert(index, function);
        Some(())
    }

    fn function_body(&mut self, function: &mut FunctionPlan) -> Option<()> {
        let span_shift = self.planner.declarations.span_shifts[function.module];
        let place = Place { is_operator_frame: false, has_operator_focus: false, is_caught: false, span_shift };
        let body = function.body.as_mut().filter(|_| !function.updating)?;
        deeper(|| self.visit(body, Use::Items, place))
    }

    /// An inline function captures variables, so those of the query are bound around it.
    fn closure(&mut self, plan: &mut Plan, place: Place) -> Option<()> {
        let Op::Closure(function, captures) = &mut plan.op else { return None };
        self.function_body(Arc::make_mut(function))?;
        let outer =
            captures.iter().map(|(slot, _)| *slot).filter(|slot| place.is_operator_frame && !self.inner.contains(slot));
        for slot in outer.collect::<Vec<_>>() {
            let value = Plan::from(Op::Global(self.variable(QueryVariable::Local(slot), Use::Items)?));
            *plan = Plan::from(Op::Let(slot, None, Box::new(value), Box::new(take(plan))));
        }
        Some(())
    }
}
