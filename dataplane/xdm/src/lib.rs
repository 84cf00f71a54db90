//! The XQuery and XPath Data Model 3.1: values, trees, parsing and serialization.
//!
//! ```text
//!  text ─► parse, json ─► EventSink ─┬─► TreeBuilder ─► Tree ─► Node (axes, names, string values)
//!                                    ├─► the block encoder of the store
//!                                    └─► serialize::xml, json ─► text
//! ```
//!
//! A tree is a set of columns in document order: node `pre` is row `pre`. Nothing is allocated per node, a subtree is a
//! range of rows, and an element's string value is a slice of the text heap.
//!
//! Usable as a stand-alone library: it knows neither storage nor network nor queries. Everything that is linear in the
//! data is iterative, so no document can exhaust the stack.

pub mod atomic;
pub mod axes;
pub mod budget;
pub mod builder;
pub mod catalog;
mod character_entities;
pub mod charset;
pub mod copy;
pub mod csv;
mod cursor;
mod declaration;
mod declared_ids;
mod doctype;
mod document_types;
mod dtd;
pub mod error;
pub mod events;
mod external_dtd;
pub mod external_subset;
pub mod facts;
mod flattened;
pub mod formulas;
pub mod function;
pub mod input;
pub mod item;
pub mod json;
pub mod json_escapes;
pub mod json_keys;
pub mod json_markup;
pub mod json_values;
pub mod limits;
pub mod lines;
pub mod names;
pub mod node;
pub mod parse;
pub mod path_summary;
pub mod path_values;
pub mod pieces;
pub mod range;
pub mod reference;
pub mod self_contained;
pub mod sequence;
pub mod serialize;
pub mod size;
pub mod tree;
pub mod types;
pub mod update;
mod window;
pub mod xinclude;

pub use atomic::{Atomic, AtomicType};
pub use budget::{Limit, QueryBudget, QueryBudget as Meter};
pub use builder::TreeBuilder;
pub use declared_ids::id_declarations;
pub use doctype::{Doctype, UnparsedEntity};
pub use error::{Error, ErrorCode};
pub use events::{EventSink, SinkError};
pub use facts::Facts;
pub use flattened::Flattened;
pub use function::{Array, Callable, Function, Map};
pub use item::Item;
pub use names::{NameId, QName};
pub use node::Node;
pub use parse::{ParseError, ParseOptions, parse_into, parse_with, parse_xml};
pub use range::ValueRange;
pub use sequence::Sequence;
pub use tree::{NodeKind, Tree};

/// Shared immutable text: one word, cheap to clone.
pub type Str = arcstr::ArcStr;
