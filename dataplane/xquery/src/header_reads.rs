//! Finds the request headers that a program can read.

use crate::compile::expressions::each_builtin;
use crate::compile::plan::{Op, Plan, Program};
use crate::functions::signature::FunctionEntry;
use crate::web::REQUEST_NAMESPACE;
use std::collections::BTreeSet;

/// The headers that the functions of the namespace `request` can return to some part of a program.
#[derive(Clone, Debug, Default)]
pub struct HeaderReads {
    /// Those that it names with literals, in lower case.
    pub named: BTreeSet<String>,
    /// It computes a name or loads code, and so may read any header.
    pub is_open_ended: bool,
    /// It calls a function of that namespace, also one that returns no header.
    pub calls_request: bool,
}

fn literal(plan: &Plan) -> Option<String> {
    let Op::Const(value) = &plan.op else { return None };
    Some(value.atomize().ok()?.first()?.as_text()?.to_string())
}

impl HeaderReads {
    pub(crate) fn of(program: &Program) -> Self {
        let mut reads = Self::default();
        each_builtin(program, &mut |entry, argument| reads.add(entry, argument));
        reads
    }

    fn add(&mut self, entry: &FunctionEntry, argument: Option<&Plan>) {
        self.calls_request |= entry.namespace == REQUEST_NAMESPACE;
        if entry.namespace == REQUEST_NAMESPACE && matches!(entry.local, "header" | "header-names") {
            let name = argument.and_then(literal);
            self.is_open_ended |= name.is_none();
            self.named.extend(name.map(|name| name.to_ascii_lowercase()));
        }
        self.is_open_ended |= entry.can_call_any_function();
    }
}
