//! The tests of validation, in one binary.

#![allow(clippy::unwrap_used)] // a step that fails is a failed test

mod bundles;
mod catalogs;
mod code_lists;
mod dtd;
mod function;
mod ignored_checks;
mod json_schema;
mod large_schemas;
mod lexical_forms;
mod limits;
mod mutations;
mod relax_ng;
mod schematron;
mod suite;
mod support;
mod xml_schema;
mod xmllint;
