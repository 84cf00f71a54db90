//! The half of the control plane that runs on every node, whatever its roles.
//!
//! | file | what |
//! |---|---|
//! | `node_link` | registers the node, follows the cluster map and sends heartbeats |
//! | `map_keeper` | stores and publishes the cluster map |
//! | `reporter` | what the link needs from its process, and what it tells it |
//! | `client`, `admin_calls` | finds the control leader, and calls it |
//! | `own_controller` | starts and stops the node's controller as the map says |
//! | `recall` | the control leader calls silent members |
//! | `recovery` | restarts the control group after the permanent loss of its quorum |
//! | `hand_over` | a node in maintenance transfers its leaderships |
//! | `raft_settings` | the Raft groups follow the cluster settings |

mod admin_calls;
pub(crate) mod client;
mod hand_over;
mod map_keeper;
mod node_link;
mod own_controller;
mod raft_settings;
mod recall;
mod recovery;
mod reporter;

pub use client::{ClientConfig, ControlClient, unavailable};
pub use map_keeper::MapStore;
pub use node_link::{Link, LinkConfig};
pub use own_controller::{OwnController, votes};
pub use raft_settings::{follow_settings, tuning};
pub use reporter::{Incoming, NodeReport, RUNS_AT, Registration, Reporter};
