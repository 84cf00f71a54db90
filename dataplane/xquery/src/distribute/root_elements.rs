//! Replaces the way up to the document node with the way up to the root element, so that a fragment can run on a
//! projection, in which all documents share one document node.
//!
//! ```text
//!  root($n)/TEI/title     ─►  $n/ancestor-or-self::*[last()]/self::TEI/title
//!  $n/root()//title       ─►  $n/ancestor-or-self::*[last()]/descendant-or-self::title
//!  count($hits/root())    ─►  count($hits/ancestor-or-self::*[last()])
//! ```
//!
//! Soundness: a stored document has exactly one root element, so both forms agree for every node in or below it. The
//! rewrite is kept only if the fragment can reach no other nodes than those of its documents, and `usage.rs` finds that
//! no upward step starts outside of a root element.

use super::nodes::{name_test, standard_call};
use super::usage::{Reading, Usage};
use super::variables::holds_documents;
use crate::compile::expressions::{each_plan, each_plan_mut};
use crate::compile::plan::{Op, Plan, Predicate, Program, Slot, Step, StepTest};
use crate::context::{ARRAY_NAMESPACE, FN_NAMESPACE, MAP_NAMESPACE};
use phoenixmldb_xdm::axes::Axis;
use phoenixmldb_xdm::types::{ItemType, KindTest, NameTest, Occurrence, SequenceType};
use std::sync::Arc;

/// The standard functions that may return nodes, but only from the trees that they are given.
const PASSING_FUNCTIONS: [&str; 11] = [
    "exactly-one",
    "head",
    "insert-before",
    "one-or-more",
    "remove",
    "reverse",
    "root",
    "subsequence",
    "tail",
    "unordered",
    "zero-or-one",
];

/// `None`: the fragment has to stay as it is.
pub(super) fn with_root_elements(program: &Program, documents: Slot) -> Option<Program> {
    let mut has_root = false;
    let mut has_other_nodes = program.context_item.is_some();
    let initializers = program.globals.iter().filter_map(|global| global.value.as_ref()).map(|(value, _)| value);
    let functions = program.functions.iter().filter_map(|function| function.body.as_ref());
    for body in initializers.chain(functions).chain([&program.body]) {
        each_plan(body, &mut |plan| {
            has_root |= matches!(plan.op, Op::Root) || matches!(standard_call(plan), Some(("root", _)));
            has_other_nodes |= may_give_other_nodes(&plan.op, program);
        });
    }
    if !has_root || has_other_nodes {
        return None;
    }
    let mut changed = program.clone();
    let functions = changed.functions.iter_mut().filter_map(|function| Arc::make_mut(function).body.as_mut());
    functions.chain([&mut changed.body]).for_each(|body| each_plan_mut(body, &mut rewrite));
    Usage::new(&changed, Reading::Fragment(documents)).walk(&changed.body)?;
    Some(changed)
}

/// Whether an operation may be the source of nodes that are not in the fragment's own documents.
fn may_give_other_nodes(op: &Op, program: &Program) -> bool {
    match op {
        Op::Construct(..) | Op::Update(..) | Op::FunctionRef(_) => true,
        Op::Global(index) => holds_documents(&program.globals[*index].name),
        Op::CallBuiltin(builtin, ..) => {
            let is_passing = match builtin.entry.namespace {
                FN_NAMESPACE => PASSING_FUNCTIONS.contains(&builtin.entry.local),
                namespace => matches!(namespace, MAP_NAMESPACE | ARRAY_NAMESPACE),
            };
            !is_passing && !matches!(builtin.result.item, ItemType::Atomic(_))
        }
        _ => false,
    }
}

/// `ancestor-or-self::*[last()]`.
fn to_root_element() -> Step {
    Step::Axis { axis: Axis::AncestorOrSelf, test: StepTest::Name(NameTest::Any), predicates: vec![Predicate::Last] }
}

fn leads_to_document(step: &Step) -> bool {
    let Step::Each(each) = step else { return false };
    matches!(each.op, Op::Root)
        || matches!(standard_call(each), Some(("root", [] | [Plan { op: Op::ContextItem, .. }])))
}

/// Makes a step from the document node to elements start at the root element. Returns false for any other step.
fn start_at_root_element(step: Option<&mut Step>) -> bool {
    let Some(Step::Axis { axis, test, .. }) = step else { return false };
    *axis = match (*axis, name_test(*axis, test)) {
        (Axis::Child, Some(_)) => Axis::SelfNode,
        (Axis::Descendant, Some(_)) => Axis::DescendantOrSelf,
        _ => return false,
    };
    true
}

fn rewrite(plan: &mut Plan) {
    match &mut plan.op {
        Op::Path(base, steps) => {
            for at in 0..steps.len() {
                if leads_to_document(&steps[at]) && start_at_root_element(steps.get_mut(at + 1)) {
                    steps[at] = to_root_element();
                }
            }
            let Some(root) = base.as_deref() else { return };
            let start = match (&root.op, standard_call(root)) {
                (Op::Root, _) => None,
                (_, Some(("root", arguments))) => {
                    // The conversion raises the errors that `root` would have raised for its argument.
                    let node = arguments.first().cloned().unwrap_or_else(|| Plan::from(Op::ContextItem));
                    let wanted = SequenceType::new(ItemType::Kind(KindTest::Node), Occurrence::Optional);
                    Some(Box::new(Plan { op: Op::Convert(Box::new(node), wanted), span: root.span }))
                }
                _ => return,
            };
            if start_at_root_element(steps.first_mut()) {
                *base = start;
                steps.insert(0, to_root_element());
            }
        }
        Op::Count(counted) => {
            if let Op::Path(_, steps) = &mut counted.op
                && let Some(last) = steps.last_mut().filter(|last| leads_to_document(last))
            {
                *last = to_root_element();
            }
        }
        _ => {}
    }
}
