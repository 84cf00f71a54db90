//! Whether the control leader evens out the nodes.

use serde::{Deserialize, Serialize};

/// Whether replicas and leaders move in order to even out the nodes.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Balancing {
    /// That begins as soon as the nodes are too uneven.
    #[default]
    Automatic,
    /// It goes on until nothing is left to do, whoever leads the control group.
    Running {
        /// Most replicas that move at a time. 0: only each node has a limit.
        moves_max: u32,
    },
    /// Nothing begins until an operator resumes it.
    Paused,
}

impl Balancing {
    pub(crate) fn is_automatic(&self) -> bool {
        *self == Self::Automatic
    }
}
