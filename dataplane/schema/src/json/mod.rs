//! JSON Schema, through the `jsonschema` crate.

mod choices;
mod dialect;
mod meter;
mod modules;
mod schema;
mod value;

pub(crate) use modules::Modules;
pub(crate) use schema::JsonSchema;
