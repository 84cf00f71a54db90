//! What operators see of queries: those that run, the slow ones, and their costs.

pub(crate) mod recording;
pub(crate) mod running;
pub(crate) mod running_queries;
pub(crate) mod slow_queries;
