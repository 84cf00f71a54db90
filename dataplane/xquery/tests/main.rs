//! Integration tests of the query engine. They form one binary, so shared code is compiled and linked once.

#![allow(clippy::unwrap_used)] // a step that fails is a failed test

mod advice;
mod approval;
mod basex;
mod deep;
mod functions;
mod growth;
mod hostile;
mod json;
mod json_updates;
mod key_errors;
mod marklogic;
mod memory;
mod mutations;
mod numbers;
mod ranges;
mod specification;
mod update;
mod xslt;
mod xslt_mutations;
