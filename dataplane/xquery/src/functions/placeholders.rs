//! The placeholders that stand for the items before a page, and the check that keeps them out of results.

use super::signature::{FunctionEntry, function};
use crate::eval::CallContext;
use crate::fragment::FRAGMENT_NAMESPACE;
use phoenixmldb_xdm::error::Result;
use phoenixmldb_xdm::{Atomic, Item, QName, Sequence};
use std::sync::Arc;

/// The planner applies this function to whatever is taken from a page. It is not in the table, so no query can call it.
pub(crate) static CHECK: FunctionEntry = function(FRAGMENT_NAMESPACE, "check-page", &["item()*"], "item()*", check);

/// An `xs:NOTATION`, which no query can construct.
pub(crate) fn placeholder() -> Item {
    Item::Atomic(Atomic::Notation(Arc::new(QName::new("", FRAGMENT_NAMESPACE, "placeholder"))))
}

fn is_placeholder(item: Item) -> bool {
    matches!(item, Item::Atomic(Atomic::Notation(name)) if name.uri == FRAGMENT_NAMESPACE)
}

fn checked(items: Sequence) -> Sequence {
    // Unlike an error, this cannot be caught by the query or ignored by a speculative evaluation.
    assert!(!items.iter().any(is_placeholder), "the planner has misjudged the range of a page");
    items
}

#[allow(clippy::unnecessary_wraps, reason = "the signature of all built-in functions")]
fn check(_: &mut CallContext<'_>, mut args: Vec<Sequence>) -> Result<Sequence> {
    Ok(checked(args.swap_remove(0)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[should_panic(expected = "misjudged the range")]
    fn a_placeholder_is_never_returned() {
        checked(Sequence::from(vec![Item::integer(0), placeholder()]));
    }
}
