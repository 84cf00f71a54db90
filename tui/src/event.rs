//! Events that change the dashboard, and what it asks of its driver. Tests and recordings make events, too: there are
//! no types of the terminal here.

use phoenixmldb_client::admin_v1::ClusterSnapshot;
use phoenixmldb_client::v1::ListQueryStatisticsResponse;
use std::sync::Arc;

/// Times are in milliseconds of one monotonic clock.
#[derive(Clone, Debug)]
pub enum Event {
    Key(Key),
    /// The terminal has another size.
    Resized,
    /// A new snapshot has arrived.
    Seen {
        at_ms: u64,
        cluster: Arc<ClusterSnapshot>,
    },
    /// Query statistics have arrived, or why they have not.
    Statistics(Result<Arc<ListQueryStatisticsResponse>, String>),
    /// No snapshots arrive any more.
    Lost {
        at_ms: u64,
        reason: String,
    },
    /// The recording is at its end.
    Ended,
    Tick {
        at_ms: u64,
    },
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Key {
    Char(char),
    Up,
    Down,
    Left,
    Right,
    Tab,
    Enter,
    Esc,
    Backspace,
    /// Ctrl-C. It ends the program, whatever is open.
    Interrupt,
}

/// What the driver has to do after an event.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Request {
    Quit,
    /// Copy a text to the clipboard of the terminal.
    Copy(String),
}
