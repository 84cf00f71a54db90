//! Cuts out the largest expressions that only compute with values, and leaves them to the engine.

use super::expression::{Expression, NamePart};
use super::purity::depends_on_more_than_arguments;
use super::translate::{Translator, is_constant};
use crate::compile::children_mut;
use crate::compile::expressions::{simple_map, take};
use crate::compile::plan::{Global, Op, Plan, mirrored};
use crate::context::FULL_TEXT_NAMESPACE;
use crate::distribute::document_query::{Compiled, DocumentQuery};
use crate::distribute::nodes::{constant, function_conversion, reads_focus, standard_call};
use crate::functions::vectors::is_vector_function;
use crate::limits::COLUMN_DEPTH_MAX;
use phoenixmldb_xdm::QName;
use phoenixmldb_xdm::atomic::compare;
use phoenixmldb_xdm::types::{ItemType, Occurrence, SequenceType};

/// The functions that columns evaluate themselves, because they take nodes or cost less than remembering their result.
const NATIVE_FUNCTIONS: [&str; 10] =
    ["data", "exactly-one", "head", "local-name", "name", "number", "one-or-more", "root", "string", "zero-or-one"];

const fn is_atomic(wanted: &SequenceType) -> bool {
    matches!(wanted.item, ItemType::Atomic(_))
}

const fn is_connective(op: &Op) -> bool {
    matches!(op, Op::And(_) | Op::Or(_) | Op::Not(_) | Op::Boolean(_))
}

/// Whether a computation uses only the typed value of an operand.
fn atomizes(op: &Op, operand: usize) -> bool {
    match op {
        Op::CallBuiltin(builtin, ..) => is_atomic(builtin.param(operand)),
        Op::Convert(_, wanted) => is_atomic(wanted),
        Op::Lookup(..) | Op::CallDynamic(..) => operand == 1,
        Op::Map(_) => operand.is_multiple_of(2),
        op => {
            !matches!(op, Op::TreatAs(..) | Op::InstanceOf(..) | Op::Try(..) | Op::SquareArray(_) | Op::CurlyArray(_))
        }
    }
}

/// Fails unless a function is a map or an array. Another one could tell a node from its value, or have effects.
fn as_map_or_array(function: Plan) -> Plan {
    let item = || Box::new(Plan::from(Op::ContextItem));
    let one = |kind: ItemType| SequenceType::new(kind, Occurrence::One);
    let is_array = Plan::from(Op::InstanceOf(item(), one(ItemType::AnyArray)));
    let map = Plan::from(Op::TreatAs(item(), one(ItemType::AnyMap)));
    simple_map(function, Plan::from(Op::If(Box::new(is_array), item(), Box::new(map))))
}

/// The node of a call that asks for the name of its document. `None` inside: the context item.
fn document_name_argument(plan: &Plan) -> Option<Option<&Plan>> {
    let Op::CallBuiltin(builtin, arguments, _) = &plan.op else { return None };
    let (key, node) = arguments.split_last().filter(|_| matches!(builtin.entry.local, "metadata" | "doc-metadata"))?;
    (constant(key)?.as_text()? == "dbxml:name").then_some(node.first())
}

fn obstacle(op: &Op) -> String {
    match op {
        Op::CallBuiltin(builtin, ..) if builtin.entry.namespace == FULL_TEXT_NAMESPACE => {
            "this use of full-text search"
        }
        Op::CallBuiltin(builtin, ..) => return format!("{}()", builtin.entry.local),
        Op::Construct(..) => "a node constructor",
        Op::CallUser(..) | Op::CallDynamic(..) | Op::Closure(..) | Op::FunctionRef(_) => {
            "a function that was not inlined"
        }
        Op::Typeswitch(..) => "typeswitch",
        _ => "an operation on the identity or the type of nodes",
    }
    .to_owned()
}

impl Translator<'_> {
    /// Whether the result of an operation depends on nothing but its operands, which it evaluates under its own focus.
    pub(super) fn is_computation(&self, plan: &Plan) -> bool {
        match &plan.op {
            Op::CallBuiltin(builtin, arguments, _) => {
                let takes_nodes = |at: usize| matches!(builtin.param(at).item, ItemType::Kind(_));
                !(reads_focus(builtin, arguments.len())
                    || (0..arguments.len()).any(takes_nodes)
                    || depends_on_more_than_arguments(builtin)
                    || builtin.entry.namespace == FULL_TEXT_NAMESPACE
                    || is_vector_function(builtin.entry)
                    || standard_call(plan).is_some_and(|(name, _)| NATIVE_FUNCTIONS.contains(&name)))
            }
            Op::CallUser(index, _) => {
                let parameters = &self.compiled.program.functions[*index].params;
                self.has_only_pure_functions && parameters.iter().all(|wanted| wanted.as_ref().is_some_and(is_atomic))
            }
            Op::CallDynamic(function, arguments) => {
                matches!(arguments[..], [Some(_)]) && !matches!(function.op, Op::Closure(..) | Op::FunctionRef(_))
            }
            Op::Convert(_, wanted) | Op::TreatAs(_, wanted) | Op::InstanceOf(_, wanted) => {
                matches!(wanted.item, ItemType::Atomic(_) | ItemType::AnyMap | ItemType::AnyArray)
            }
            Op::Try(body, catches) => {
                !matches!(body.op, Op::Try(..))
                    && (is_connective(&body.op) || self.is_computation(body))
                    && catches.iter().all(|catch| is_constant(&catch.body))
            }
            op => matches!(
                op,
                Op::ValueCompare(..)
                    | Op::GeneralCompare(..)
                    | Op::Range(..)
                    | Op::Arithmetic(..)
                    | Op::Sign(..)
                    | Op::Concat(_)
                    | Op::Join(_)
                    | Op::Cast(..)
                    | Op::Castable(..)
                    | Op::Lookup(..)
                    | Op::Map(_)
                    | Op::SquareArray(_)
                    | Op::CurlyArray(_)
            ),
        }
    }

    pub(super) fn call(&mut self, call: Plan, arguments: Vec<Expression>) -> Expression {
        self.arguments_max = self.arguments_max.max(arguments.len());
        Expression::Call(self.add_call(call), arguments)
    }

    /// What stands within a call for an operand of which it uses the typed value.
    pub(super) fn typed_operand(&mut self, operand: &Plan, arguments: &mut Vec<Expression>) -> Plan {
        if is_constant(operand) {
            return self.hoisted(operand);
        }
        arguments.push(Expression::Data(self.boxed(operand)));
        self.parameter(arguments.len() - 1)
    }

    /// Stands for an argument within a call.
    pub(super) fn parameter(&self, position: usize) -> Plan {
        Plan::from(Op::Local(self.compiled.program.slots + position))
    }

    pub(super) fn add_call(&mut self, call: Plan) -> usize {
        self.calls.push(call);
        self.calls.len() - 1
    }

    /// Makes the engine evaluate a constant once, by turning it into a global variable.
    pub(super) fn hoisted(&mut self, plan: &Plan) -> Plan {
        if matches!(plan.op, Op::Const(_) | Op::Global(_)) {
            return plan.clone();
        }
        let program = &self.compiled.program;
        let index = program.globals.len() + self.constants.len();
        self.constants.push(Global {
            name: QName::local(index.to_string()),
            declared_type: None,
            external: false,
            value: Some((plan.clone(), program.slots)),
            module: 0,
            private: true,
        });
        Plan::from(Op::Global(index))
    }

    pub(super) fn constant_call(&mut self, plan: &Plan) -> usize {
        let constant = self.hoisted(plan);
        self.add_call(constant)
    }

    /// Translates any operation that neither navigates nor binds variables.
    pub(super) fn computation(&mut self, plan: &Plan) -> Expression {
        if let Some((operand, target, occurrence)) = function_conversion(plan) {
            let wanted = SequenceType::new(ItemType::Atomic(target), occurrence);
            return self.expression(&Plan::from(Op::Convert(Box::new(operand.clone()), wanted)));
        }
        if let Some(translated) = self.search_or_score(plan) {
            return translated;
        }
        if let Some(node) = document_name_argument(plan) {
            return Expression::DocumentName(self.operand_or_focus(node));
        }
        match (&plan.op, standard_call(plan)) {
            (_, Some((name, arguments))) if NATIVE_FUNCTIONS.contains(&name) => self.native(name, arguments.first()),
            (Op::CallBuiltin(builtin, _, context), Some(("normalize-space" | "string-length", []))) => {
                let call = Plan::from(Op::CallBuiltin(builtin.clone(), vec![self.parameter(0)], context.clone()));
                Expression::Call(self.add_call(call), vec![self.native("string", None)])
            }
            (Op::GeneralCompare(op, values, other, None), _) if is_constant(other) && !self.is_computation(values) => {
                self.comparison(values, *op, other)
            }
            (Op::GeneralCompare(op, other, values, None), _) if is_constant(other) && !self.is_computation(values) => {
                self.comparison(values, mirrored(*op), other)
            }
            (Op::CallBuiltin(_, _, context), Some(("id" | "element-with-id", [ids, node @ ..])))
                if is_constant(ids) =>
            {
                let node = match node.first() {
                    Some(node) => self.expression(node),
                    None => self.focus(),
                };
                self.elements_with_ids(ids, node, context)
            }
            _ if self.is_computation(plan) => {
                let mut arguments = Vec::new();
                let call = self.parameterized(plan, &mut arguments, false);
                self.call(call, arguments)
            }
            (op, _) => self.unknown(&obstacle(op)),
        }
    }

    fn operand_or_focus(&mut self, operand: Option<&Plan>) -> Box<Expression> {
        match operand {
            Some(operand) => self.boxed(operand),
            None => Box::new(self.focus()),
        }
    }

    fn native(&mut self, function: &str, argument: Option<&Plan>) -> Expression {
        let argument = self.operand_or_focus(argument);
        match function {
            "data" => Expression::Data(argument),
            "exactly-one" => Expression::Checked(argument, Occurrence::One, None),
            "head" => Expression::Nth(argument, 0),
            "local-name" => Expression::Name(argument, NamePart::Local),
            "name" => Expression::Name(argument, NamePart::Lexical),
            "number" => Expression::Number(argument),
            "one-or-more" => Expression::Checked(argument, Occurrence::AtLeastOne, None),
            "root" => self.root(*argument),
            "string" => Expression::String(argument),
            "zero-or-one" => Expression::Checked(argument, Occurrence::Optional, None),
            _ => unreachable!("{function} is not among the native functions"),
        }
    }

    fn comparison(&mut self, values: &Plan, op: compare::Op, other: &Plan) -> Expression {
        let other = self.hoisted(other);
        let test = Plan::from(Op::GeneralCompare(op, Box::new(self.parameter(0)), Box::new(other.clone()), None));
        Expression::Compare { values: self.boxed(values), op, other: self.add_call(other), test: self.add_call(test) }
    }

    /// A copy of a computation, with parameters in place of the operands that read the document. If errors are caught, it also
    /// takes in conditions, because an error in an argument would leave the document undecided.
    fn parameterized(&mut self, plan: &Plan, arguments: &mut Vec<Expression>, is_caught: bool) -> Plan {
        let is_caught = is_caught || matches!(plan.op, Op::Try(..));
        let mut call = plan.clone();
        let mut position = 0;
        self.depth += 1;
        children_mut(&mut call.op, &mut |operand, _| {
            let is_inside = self.is_computation(operand) || is_caught && is_connective(&operand.op);
            *operand = if is_constant(operand) {
                self.hoisted(operand)
            } else if is_inside && self.depth < COLUMN_DEPTH_MAX {
                self.parameterized(operand, arguments, is_caught)
            } else {
                let items = self.expression(operand);
                arguments.push(match items {
                    _ if is_connective(&plan.op) => items.is(true),
                    _ if atomizes(&plan.op, position) => Expression::Data(items.into()),
                    Expression::Step(..) | Expression::Text(_) => {
                        self.unknown_for(items, "a node in a map, an array or a function of any items")
                    }
                    _ => items,
                });
                self.parameter(arguments.len() - 1)
            };
            position += 1;
        });
        self.depth -= 1;
        if let Op::CallDynamic(function, _) = &mut call.op {
            **function = as_map_or_array(take(function));
        }
        call
    }

    /// A program with the prolog of the fragment, whose body lists the calls.
    pub(super) fn take_calls(&mut self) -> DocumentQuery {
        let mut program = self.compiled.with_body(Plan::from(Op::SquareArray(std::mem::take(&mut self.calls)))).program;
        let first_parameter = program.slots;
        program.slots += self.arguments_max;
        program.globals.append(&mut self.constants);
        Compiled { program, documents: first_parameter }.optimized()
    }
}
