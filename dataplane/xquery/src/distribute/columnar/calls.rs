//! Cuts out the largest expressions that only compute with values, and leaves them to the engine.

use super::expression::{Expression, NamePart};
use super::translate::{Translator, is_constant};
use crate::compile::plan::{Global, Op, Plan, mirrored};
use crate::compile::{SearchCall, children_mut};
use crate::context::FULL_TEXT_NAMESPACE;
use crate::distribute::document_query::{Compiled, DocumentQuery};
use crate::distribute::nodes::{function_conversion, reads_focus, standard_call};
use crate::functions::signature::Depends;
use crate::limits::COLUMN_DEPTH_MAX;
use phoenixmldb_xdm::QName;
use phoenixmldb_xdm::atomic::compare;
use phoenixmldb_xdm::types::{ItemType, Occurrence, SequenceType};

/// The functions that columns evaluate themselves, because they take nodes or cost less than remembering their result.
const NATIVE_FUNCTIONS: [&str; 10] =
    ["data", "exactly-one", "head", "local-name", "name", "number", "one-or-more", "root", "string", "zero-or-one"];

/// Whether the result of an operation depends on nothing but its operands, which it evaluates under its own focus.
fn is_computation(plan: &Plan) -> bool {
    match &plan.op {
        Op::CallBuiltin(builtin, arguments, _) => {
            let takes_nodes = |at: usize| matches!(builtin.param(at).item, ItemType::Kind(_));
            !(reads_focus(builtin, arguments.len())
                || (0..arguments.len()).any(takes_nodes)
                || [Depends::Call, Depends::Outside, Depends::Documents]
                    .into_iter()
                    .any(|on| builtin.entry.depends_on(on))
                || builtin.entry.namespace == FULL_TEXT_NAMESPACE
                || standard_call(plan).is_some_and(|(name, _)| NATIVE_FUNCTIONS.contains(&name)))
        }
        Op::Convert(_, wanted) | Op::TreatAs(_, wanted) | Op::InstanceOf(_, wanted) => {
            matches!(wanted.item, ItemType::Atomic(_))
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
        ),
    }
}

/// Whether a computation uses only the typed value of an operand.
fn atomizes(op: &Op, operand: usize) -> bool {
    match op {
        Op::CallBuiltin(builtin, ..) => matches!(builtin.param(operand).item, ItemType::Atomic(_)),
        Op::Lookup(..) => operand == 1,
        op => !matches!(op, Op::TreatAs(..) | Op::InstanceOf(..)),
    }
}

fn obstacle(op: &Op) -> String {
    match op {
        Op::CallBuiltin(builtin, ..) if builtin.entry.namespace == FULL_TEXT_NAMESPACE => {
            "this use of full-text search"
        }
        Op::CallBuiltin(builtin, ..) => return format!("{}()", builtin.entry.local),
        Op::Construct(..) => "a node constructor",
        Op::Map(_) | Op::SquareArray(_) | Op::CurlyArray(_) => "a map or array constructor",
        Op::CallUser(..) | Op::CallDynamic(..) | Op::Closure(..) | Op::FunctionRef(_) => {
            "a function that was not inlined"
        }
        Op::Position | Op::Last => "position() or last()",
        Op::Try(..) => "try",
        Op::Switch(..) | Op::Typeswitch(..) => "switch or typeswitch",
        _ => "an operation on the identity or the type of nodes",
    }
    .to_owned()
}

impl Translator<'_> {
    /// Stands for an argument within a call.
    pub(super) fn parameter(&self, position: usize) -> Plan {
        Plan::from(Op::Local(self.compiled.program.slots + position))
    }

    pub(super) fn add_call(&mut self, call: Plan) -> usize {
        self.calls.push(call);
        self.calls.len() - 1
    }

    /// Makes the engine evaluate a constant once, by turning it into a global variable.
    fn hoisted(&mut self, plan: &Plan) -> Plan {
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
        if let Some(call) = SearchCall::of(plan).filter(|call| call.search.iter().all(is_constant)) {
            return self.search(plan, &call);
        }
        match (&plan.op, standard_call(plan)) {
            (_, Some((name, arguments))) if NATIVE_FUNCTIONS.contains(&name) => self.native(name, arguments.first()),
            (Op::CallBuiltin(builtin, _, context), Some(("normalize-space" | "string-length", []))) => {
                let call = Plan::from(Op::CallBuiltin(builtin.clone(), vec![self.parameter(0)], context.clone()));
                Expression::Call(self.add_call(call), vec![self.native("string", None)])
            }
            (Op::GeneralCompare(op, values, other, None), _) if is_constant(other) && !is_computation(values) => {
                self.comparison(values, *op, other)
            }
            (Op::GeneralCompare(op, other, values, None), _) if is_constant(other) && !is_computation(values) => {
                self.comparison(values, mirrored(*op), other)
            }
            _ if is_computation(plan) => {
                let mut arguments = Vec::new();
                let call = self.parameterized(plan, &mut arguments);
                self.arguments_max = self.arguments_max.max(arguments.len());
                Expression::Call(self.add_call(call), arguments)
            }
            (op, _) => self.unknown(&obstacle(op)),
        }
    }

    fn native(&mut self, function: &str, argument: Option<&Plan>) -> Expression {
        let argument = match argument {
            Some(argument) => self.boxed(argument),
            None => Box::new(self.focus()),
        };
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

    fn search(&mut self, plan: &Plan, call: &SearchCall) -> Expression {
        let items = self.boxed(&call.searched);
        let mut test = plan.clone();
        let Op::CallBuiltin(_, arguments, _) = &mut test.op else { unreachable!("a search is a call") };
        if !arguments[1..].iter().all(is_constant) {
            return self.unknown("a search without some content");
        }
        arguments[0] = self.parameter(0);
        arguments[1..].iter_mut().for_each(|argument| *argument = self.hoisted(argument));
        let listed = self.constant_call(&Plan::from(Op::SquareArray(call.search.clone())));
        self.searches.push(listed);
        Expression::Search { items, search: self.searches.len() - 1, test: self.add_call(test) }
    }

    /// A copy of a computation, with parameters in place of the operands that read the document.
    fn parameterized(&mut self, plan: &Plan, arguments: &mut Vec<Expression>) -> Plan {
        let mut call = plan.clone();
        let mut position = 0;
        self.depth += 1;
        children_mut(&mut call.op, &mut |operand, _| {
            *operand = if is_constant(operand) {
                self.hoisted(operand)
            } else if is_computation(operand) && self.depth < COLUMN_DEPTH_MAX {
                self.parameterized(operand, arguments)
            } else {
                let items = self.expression(operand);
                arguments.push(if atomizes(&plan.op, position) { Expression::Data(items.into()) } else { items });
                self.parameter(arguments.len() - 1)
            };
            position += 1;
        });
        self.depth -= 1;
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
