//! The half of the control plane that runs on every node, whatever its roles.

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
