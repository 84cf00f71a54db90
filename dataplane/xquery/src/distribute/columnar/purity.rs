//! Which functions can be called once for each distinct value instead of once for each node.

use crate::compile::expressions::count_where;
use crate::compile::plan::{Builtin, Op, Plan, Program};
use crate::functions::signature::Depends;

pub(super) fn depends_on_more_than_arguments(builtin: &Builtin) -> bool {
    [Depends::Call, Depends::Outside, Depends::Documents].into_iter().any(|on| builtin.entry.depends_on(on))
}

/// Whether the result of every declared function depends on nothing but its arguments.
pub(super) fn has_only_pure_functions(program: &Program) -> bool {
    let is_impure = |plan: &Plan| match &plan.op {
        Op::CallBuiltin(builtin, ..) => depends_on_more_than_arguments(builtin),
        op => matches!(op, Op::CallDynamic(..) | Op::FunctionRef(_) | Op::Construct(..) | Op::Update(..)),
    };
    program
        .functions
        .iter()
        .all(|function| function.body.as_ref().is_some_and(|body| count_where(body, &is_impure) == 0))
}
