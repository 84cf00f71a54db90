//! Finds the records in JSON texts. Only brackets and strings are read, so that an invalid value, which the cluster
//! rejects later, costs only its own record.

pub(crate) mod extended;
pub(crate) mod extent;
pub(crate) mod values;
