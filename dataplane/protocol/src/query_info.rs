//! A running query, as operators name and see it.

use phoenixmldb_types::{NodeName, TxnHandle};
use std::fmt;
use std::str::FromStr;
use std::time::Duration;

/// Names a query, as `65a1c0de4200001@node1`. The number begins with the time at which the query began, so a node that
/// was restarted gives no number again, and an old id never ends another query.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct QueryId {
    pub number: u64,
    /// The node that coordinates the query.
    pub node: NodeName,
}

impl fmt::Display for QueryId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:x}@{}", self.number, self.node)
    }
}

impl FromStr for QueryId {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let parts = text.split_once('@');
        let id = parts.and_then(|(number, node)| {
            Some(Self { number: u64::from_str_radix(number, 16).ok()?, node: NodeName::parse(node).ok()? })
        });
        id.ok_or_else(|| {
            format!(
                "{text:?} is not a valid query ID; an ID consists of a number and a node, such as 65a1c0de4200001@node1"
            )
        })
    }
}

/// What an operator sees of a running query.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct QueryInfo {
    /// As in its [`QueryId`].
    pub number: u64,
    /// How long the query has run.
    pub age: Duration,
    /// How long the query may run.
    pub limit: Duration,
    /// Items that its caller has got so far.
    pub items: u64,
    /// Text of these items, in bytes.
    pub bytes: u64,
    /// Address from which the query came; empty if it is not known.
    pub peer_address: String,
    /// The transaction in which the query runs.
    pub transaction: Option<TxnHandle>,
    /// The beginning of the query, as it was sent.
    pub text: String,
}
