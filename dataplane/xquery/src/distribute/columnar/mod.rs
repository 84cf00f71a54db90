//! Translates a fragment into expressions that can be evaluated on the columns of a document, without its tree.
//!
//! ```text
//!  $documents/order[lower-case(status) = $s]/<a/>
//!  ─►  Map(Filter(Step(order), Call 0 (Data(Step(status)))), Unknown)        call 0:  lower-case($1) = $s
//! ```
//!
//! The expressions only navigate. Whatever computes with values is a *call* of the ordinary engine, whose result is reused for
//! equal arguments. Everything else is [`Expression::Unknown`].
//!
//! Soundness: an evaluation either gives the fragment's result for a document, or leaves the document *undecided*, and the
//! fragment itself then runs over it. Every error leaves it undecided, so an operand may be evaluated without need.

mod branches;
mod calls;
mod expression;
mod goals;
mod paths;
mod positions;
mod purity;
mod searches;
mod translate;
mod tuples;

pub use expression::{
    Aggregate, ColumnPlan, DOCUMENT, Direction, Expression, Focus, Goal, ITEMS, Move, NamePart, NodeTest, SearchUse,
};
pub use searches::ColumnSearch;
