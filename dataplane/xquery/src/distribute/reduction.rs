//! What a shard may leave out of the results that it sends, because the coordinator does not need it.
//!
//! The coordinator says so in a pragma around the body of the fragment:
//!
//! | pragma | the fragment gives | a shard |
//! |---|---|---|
//! | `merge` | partial results, which the coordinator combines | may run it over several documents at a time |
//! | `distinct` | values, of which the coordinator keeps the different ones | may send each value once |
//! | `first N` | sorted tuples, of whose items the coordinator keeps the first N | may send the tuples with those |
//! | `first N` | items that are not sorted, of which the coordinator keeps the first N | may stop after N items |
//!
//! Any shard may as well run the fragment on each document and send everything, so the pragma never changes a result.

use super::combine::Sorting;
use super::variables::FRAGMENT_NAMESPACE;
use crate::compile::plan::{Clause, Op, Plan};
use crate::syntax::ast::{ExprKind, Pragma, Qualifier};
use crate::syntax::parse_module;

/// What a shard may do with the results of a fragment.
#[derive(Clone, Debug)]
pub enum Reduction {
    /// Nothing: all results count.
    None,
    /// The documents need not be looked at one by one.
    Merge,
    /// Results that are equal to an earlier one can be left out.
    Distinct,
    /// Only the tuples with this many items are needed, in the order of the sort keys.
    First(u64, Sorting),
    /// Only this many items are needed, in the order of the documents.
    Stop(u64),
}

/// Reads the reduction of a fragment. The compiler drops pragmas, so this takes the text as well as the compiled body.
pub(super) fn reduction(text: &str, body: &Plan) -> Reduction {
    let Some(pragma) = pragma(text) else { return Reduction::None };
    match (&*pragma.name.local, pragma.content.trim().parse(), &body.op) {
        ("merge", ..) => Reduction::Merge,
        ("distinct", ..) => Reduction::Distinct,
        ("first", Ok(items), Op::Flwor(clauses, _)) => match clauses.last() {
            Some(Clause::OrderBy { keys, .. }) => Reduction::First(items, Sorting::new(keys)),
            _ => Reduction::Stop(items),
        },
        ("first", Ok(items), _) => Reduction::Stop(items),
        _ => Reduction::None,
    }
}

fn pragma(text: &str) -> Option<Pragma> {
    let module = text.contains("(#").then(|| parse_module(text, None))?.ok()?;
    let ExprKind::Extension { pragmas, .. } = &module.body()?.kind else { return None };
    let is_ours =
        |pragma: &&Pragma| matches!(&pragma.name.qualifier, Qualifier::Uri(uri) if *uri == FRAGMENT_NAMESPACE);
    pragmas.iter().find(is_ours).cloned()
}

#[cfg(test)]
mod tests {
    use super::super::analyzed;
    use super::Reduction;

    #[test]
    fn the_pragma_around_the_body_names_the_reduction() {
        for (fragment, expected) in [
            ("(#merge #) { [count($D/a), ()] }", "Merge"),
            ("declare variable $x := 1; (#distinct #) { distinct-values($D/a) ! [., ()] }", "Distinct"),
            ("(#first 5 #) { for $a in $D/a order by $a/b, $a/c return [$a/b, $a/c, $a] }", "First(5) by 2"),
            ("(#first 5 #) { $D/a }", "Stop(5)"),
            ("(#first 5 #) { for $a in $D/a return $a/b }", "Stop(5)"),
            ("(#first many #) { $D/a }", "None"),
            ("$D/a ! ((#merge #) { . })", "None"),
        ] {
            let found = match analyzed(fragment).reduction {
                Reduction::First(items, sorting) => format!("First({items}) by {}", sorting.keys()),
                other => format!("{other:?}"),
            };
            assert_eq!(found, expected, "{fragment}");
        }
    }
}
