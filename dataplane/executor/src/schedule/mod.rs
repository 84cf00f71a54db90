//! Gives fragments their threads, and slows them down when their readers are slow.

pub(crate) mod byte_channel;
pub(crate) mod short_run;
pub(crate) mod task;
pub(crate) mod workers;
