//! The code that is served under `/app`. It is stored as documents, so it is replicated and backed up like other data,
//! and the routes follow from those documents alone.
//!
//! | file | what |
//! |---|---|
//! | `source`, `application` | the documents: modules, endpoints and the records of applications |
//! | `definition`, `annotations`, `basex`, `template` | the interface of an endpoint, from a main module or a RESTXQ function |
//! | `unit`, `table`, `approval` | all endpoints of one snapshot, compiled; which of them may use their role |
//! | `routing` | which endpoint answers a request |
//! | `catalog` | keeps the table of this node current |
//! | `input`, `disposition`, `arguments` | what a request carries, and its binding to parameters |
//! | `output`, `openapi`, `views` | responses, and descriptions of endpoints |

pub(crate) mod annotations;
pub(crate) mod application;
mod approval;
pub(crate) mod arguments;
mod basex;
pub(crate) mod catalog;
pub(crate) mod definition;
mod disposition;
pub(crate) mod input;
pub(crate) mod openapi;
pub(crate) mod output;
pub(crate) mod routing;
pub(crate) mod source;
pub(crate) mod table;
pub(crate) mod template;
pub(crate) mod unit;
pub(crate) mod views;

#[cfg(test)]
pub(crate) mod restxq_test;
