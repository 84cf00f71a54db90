//! Validation of documents against XML Schema 1.0, RELAX NG, DTDs, JSON Schema and ISO Schematron.
//!
//! ```text
//!  stored documents ─► Bundle::gather ─► Bundle ─► Validator::compile ─► Validator ─► Report
//!      (a Loader)                  (frozen texts)  (or ValidatorCache)
//! ```
//!
//! The crate is pure: schemas come from a [`Loader`], and the time from a [`Context`]. Documents and schemas are read by
//! the parser of the data model, so a validator sees exactly what is stored. The types of the validation libraries do
//! not leave the crate. Compiling and validating use the CPU without yielding. Large XML Schemas have threads of their own,
//! for which the caller waits.
//!
//! A host offers `dbxml:validate` with one [`ValidatorCache`] for the process and one [`QuerySchemas`] for each query:
//!
//! ```text
//! fn validate(&self, node: &Node, schema: &Item, ignored: &[Str], context: &DynamicContext) -> Result<Sequence> {
//!     self.schemas.validate(&self.validator_cache, node, schema, ignored, context)
//! }
//! ```

mod bundle;
mod cache;
mod checks;
mod context;
mod dtd;
mod element;
mod error;
mod fanout;
mod findings;
mod function;
mod guard;
mod ids;
mod json;
pub mod limits;
mod patterns;
mod relax_ng;
mod report;
mod schematron;
mod sources;
mod text;
mod validator;
mod xsd;

pub use bundle::{Bundle, Language, Roots};
pub use cache::ValidatorCache;
pub use checks::Check;
pub use context::Context;
pub use error::SchemaError;
pub use function::QuerySchemas;
pub use report::{Report, Violation};
pub use sources::Loader;
pub use validator::Validator;
pub use xsd::{set_cores, set_thread_priority};
