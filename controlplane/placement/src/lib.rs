//! Where the replicas of shards and of the oracle should be. Pure: nodes in, a plan out, the same plan for the same
//! nodes.
//!
//! ```text
//!  nodes ─► roster ─┬─► ring: the order in which each shard prefers the nodes
//!                   └─► balance: replicas in different zones, then as even as possible ─► leaders: one replica of each shard
//! ```
//!
//! | file | what |
//! |---|---|
//! | `place` | the first plan, made once when the cluster forms |
//! | `growth` | replicas for shards that lack some, when nodes come later |
//! | `shrink` | which replicas go when there are more than needed |
//! | `repair` | new replicas for those of nodes that are lost or removed |
//! | `rebalance` | moves that even out the nodes, when one has joined or shards have grown |
//! | `requests` | leaderships that move away from a node whose shards get most requests |
//! | `oracle_group` | which nodes have a replica of the oracle |
//! | `control_votes` | which nodes vote in the control group |
//! | `roster`, `ring`, `balance`, `leaders` | nodes by zone; preferences; how many replicas each node gets; preferred leaders |
//!
//! The consistent hash ring keeps plans stable: one more node changes few choices. The bound follows "Consistent
//! Hashing with Bounded Loads" (Mirrokni, Thorup, Zadimoghaddam 2016) with the smallest possible bound: every node's
//! equal share. After the first plan the control plane owns an explicit shard map.

#![allow(missing_docs)] // only our own crates import this one

mod balance;
mod control_votes;
mod growth;
mod leaders;
pub mod limits;
mod oracle_group;
mod place;
mod rebalance;
mod repair;
mod requests;
mod ring;
mod roster;
mod shrink;

#[cfg(test)]
mod place_test;
#[cfg(test)]
mod rebalance_test;

pub use control_votes::{ControlNode, Future, NextVoters, VoteChanges, change_votes, next_voters};
pub use growth::grow;
pub use leaders::even_leaders;
pub use oracle_group::{grow_oracle, oracle_size, oracle_voters, spread_oracle};
pub use place::{PlacementError, place};
pub use rebalance::{Imbalance, PlacedShard, Reason, ReplicaMove, Rules, imbalance, rebalance};
pub use repair::{Replacement, repair, without_place};
pub use requests::{Relief, Requests, relieve};
pub use roster::PlacementNode;
pub use shrink::{shrink, shrink_oracle};
