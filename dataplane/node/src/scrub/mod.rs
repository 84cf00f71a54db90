//! Looks for corrupt data in the background, and replaces damaged replicas from their peers.
//!
//! ```text
//!  a pass:    verify this node's table files ─► compare the shards whose preferred replica is here
//!                      │ damaged                        │ a replica differs from the majority: its node is told
//!                      ▼                                ▼
//!  a repair:  all replicas of this node           that replica
//!                      └──────────────┬─────────────────┘
//!             a majority agrees without it ─► that majority vouches for itself ─► discard ─► the leaders rebuild
//! ```
//!
//! A replica that may be damaged neither leads nor serves. Only erasing the database removes a damaged file. While that is not
//! safe, for example because another node is damaged too, the node replaces just the replicas that it cannot read.

pub(crate) mod comparison;
pub(crate) mod driver;
mod pace;
mod record;
pub(crate) mod restore;
pub(crate) mod state;
mod tables;
pub(crate) mod verdict;
pub(crate) mod views;
