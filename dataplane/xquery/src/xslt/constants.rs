//! Finds the keys and global variables that depend on nothing but the documents that they read.
//!
//! The analysis is conservative: what it does not understand counts as varying, and is computed for each transformation.

use super::plan::{Block, Declarations, Instruction, Key, Kind, Matcher, Operation};
use crate::compile::expressions::{each_plan, uses_focus};
use crate::compile::plan::{Op, Plan, Predicate};
use crate::functions::signature::Depends;

/// Functions that read the clock or the state of a transformation, or that run other code. EXSLT's are matched by their namespace.
const VARYING_FUNCTIONS: [&str; 11] = [
    "accumulator-after",
    "accumulator-before",
    "current-date",
    "current-dateTime",
    "current-time",
    "function-lookup",
    "generate-id",
    "key",
    "load-xquery-module",
    "random-number-generator",
    "transform",
];

/// By index, whether each is constant.
#[derive(Debug)]
pub(super) struct Constants {
    pub(super) globals: Vec<bool>,
    pub(super) keys: Vec<bool>,
}

/// The expression of a block that consists of one.
fn expression(block: &Block) -> Option<&Plan> {
    if let [Instruction { kind: Kind::Sequence(plan), .. }] = &block[..] { Some(plan) } else { None }
}

impl Constants {
    pub(super) fn of(declared: &Declarations) -> Self {
        let mut constants = Self { globals: Vec::new(), keys: Vec::new() };
        // A reference to a later variable counts as varying, which also rules out circles.
        for global in &declared.globals {
            let value = expression(&global.value.content).filter(|plan| !uses_focus(plan));
            constants.globals.push(value.is_some_and(|plan| constants.has_plan(plan)));
        }
        constants.keys = declared.keys.iter().map(|key| constants.has_key(key)).collect();
        constants
    }

    fn has_key(&self, key: &Key) -> bool {
        key.definitions.iter().all(|definition| {
            definition.code.pattern.alternatives.iter().all(|matcher| self.has_matcher(matcher))
                && expression(&definition.code.value).is_some_and(|plan| self.has_plan(plan))
        })
    }

    fn has_matcher(&self, matcher: &Matcher) -> bool {
        let has_predicate = |predicate: &Predicate| match predicate {
            Predicate::Position(_) | Predicate::Last => true,
            Predicate::Condition(plan) | Predicate::General(plan) | Predicate::Lookup { condition: plan, .. } => {
                self.has_plan(plan)
            }
        };
        match matcher {
            Matcher::Document | Matcher::Namespace(_) => true,
            Matcher::Item(predicates) => predicates.iter().all(has_predicate),
            Matcher::Step(step) => {
                step.predicates.iter().all(has_predicate) && step.parent.iter().all(|parent| self.has_matcher(parent))
            }
            Matcher::Rooted(plan) => self.has_plan(plan),
            Matcher::Relative(path) => self.has_plan(&path.plan) && path.origin.iter().all(|it| self.has_matcher(it)),
            Matcher::Intersect(both) | Matcher::Except(both) => both.iter().all(|it| self.has_matcher(it)),
        }
    }

    fn has_plan(&self, plan: &Plan) -> bool {
        let mut is_constant = true;
        each_plan(plan, &mut |part| is_constant &= self.has_operation(&part.op));
        is_constant
    }

    fn has_operation(&self, op: &Op) -> bool {
        match op {
            Op::Global(index) | Op::Xslt(Operation::Global(index), _) => self.globals.get(*index) == Some(&true),
            Op::CallBuiltin(builtin, ..) => {
                builtin.entry.namespace.starts_with("http://www.w3.org/2005/xpath-functions")
                    && !builtin.entry.depends_on(Depends::Outside)
                    && !VARYING_FUNCTIONS.contains(&builtin.entry.local)
            }
            Op::Xslt(Operation::Namespaces(_), _) => false,
            Op::Xslt(operation, _) => operation.is_pure(),
            // A caught error may be one that depends on the request, and a function item keeps its context alive.
            Op::Try(..)
            | Op::CallUser(..)
            | Op::TailCall(_)
            | Op::FunctionRef(_)
            | Op::Closure(..)
            | Op::Update(..) => false,
            _ => true,
        }
    }
}
