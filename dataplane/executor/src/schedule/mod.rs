//! Gives fragments their threads, and slows them down when their readers are slow.
//!
//! | file | what |
//! |---|---|
//! | `workers` | runs the shards of one request on as few threads as possible |
//! | `task` | the work on one shard, which has to yield, stop in time and wait for its reader |
//! | `byte_channel` | carries results from a thread to a stream |

pub(crate) mod byte_channel;
pub(crate) mod task;
pub(crate) mod workers;
