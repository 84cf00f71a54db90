//! XML Schema 1.0, through the `xsd-schema` crate.
//!
//! ```text
//!  modules (follow imports) ─► complexity (limits) ─► compile ─► copies (one for each thread) ─► run
//! ```

mod base64;
mod compile;
mod complexity;
mod copies;
mod facets;
mod lexical;
pub(crate) mod long_patterns;
mod modules;
mod run;

pub(crate) use copies::XmlSchema;
pub(crate) use modules::Modules;
