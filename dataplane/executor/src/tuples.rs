//! Runs a query over documents, and takes the tuples of its result apart.

use crate::error::{Result, failed, query_error};
use phoenixmldb_xdm::error::fail;
use phoenixmldb_xdm::{Atomic, Function, Item, Node, Sequence, Tree};
use phoenixmldb_xquery::distribute::{Runner, SortKeys};
use std::sync::Arc;

#[cfg(test)]
thread_local! {
    /// The calls of [`run_over`] on this thread.
    pub(crate) static RUNS: std::cell::Cell<u64> = const { std::cell::Cell::new(0) };
}

pub(crate) fn run_over(runner: &mut Runner, tree: &Arc<Tree>) -> Result<Sequence> {
    #[cfg(test)]
    RUNS.set(RUNS.get() + 1);
    runner.run(Sequence::One(Item::Node(Node::root_of(tree)))).map_err(query_error)
}

pub(crate) fn run_over_all(runner: &mut Runner, roots: Vec<Node>) -> Result<Sequence> {
    runner.run(roots.into_iter().map(Item::Node).collect()).map_err(query_error)
}

/// The keys and the items of a result, which is an array of `keys` keys followed by the items.
pub(crate) fn tuple(result: &Item, keys: usize) -> Result<(SortKeys, &Sequence)> {
    let Item::Function(Function::Array(tuple)) = result else { return Err(failed("a result has no sort keys")) };
    let items = tuple.member(keys).ok_or_else(|| failed("a result has too few sort keys"))?;
    Ok((tuple.iter().take(keys).map(sort_key).collect::<Result<_>>()?, items))
}

/// The node in the last member of a tuple, which identifies the tuple's document.
pub(crate) fn last_member(tuple: &Item) -> Option<Node> {
    let Item::Function(Function::Array(tuple)) = tuple else { return None };
    tuple.iter().last()?.first()?.as_node().cloned()
}

/// Error: XPTY0004 for a QName, which has no order, and no lexical form that another node could read.
fn sort_key(key: &Sequence) -> Result<Vec<Atomic>> {
    let values = key.atomize().map_err(query_error)?;
    match values.iter().find(|value| matches!(value, Atomic::QName(..))) {
        Some(name) => {
            Err(query_error(fail("XPTY0004", format!("values of type {} cannot be ordered", name.type_of()))))
        }
        None => Ok(values),
    }
}

/// The name of a stored document; empty for a tree that a query has made.
pub(crate) fn document_name(tree: &Tree) -> &str {
    tree.facts().map_or("", |facts| &facts.name)
}
