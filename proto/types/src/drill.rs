//! The file by which a recovery drill asks a server for faults.

use serde::{Deserialize, Serialize};

/// Its name in the node's folder.
pub const DRILL_FILE: &str = "drill.json";

/// What a server is to break in itself. By default nothing.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Faults {
    /// This process reaches no other node.
    pub cuts_outgoing: bool,
    /// No other node reaches this process.
    pub cuts_incoming: bool,
    /// This process does not reach the node with this peer address.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cuts_link_to: Option<String>,
    /// Time that every synced write of the log takes more.
    pub write_delay_ms: u64,
}

/// What the file says.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct FaultRequest {
    /// End of the faults, in milliseconds since 1970.
    pub until_ms: u64,
    /// The faults until then.
    #[serde(flatten)]
    pub faults: Faults,
}
