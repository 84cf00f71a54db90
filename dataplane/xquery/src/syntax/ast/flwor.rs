//! Clauses of FLWOR expressions, and branches of conditional expressions (XQuery 3.1 §3.12 to §3.18).

use super::{Expr, Name, NameTest, SequenceType, Span};
use phoenixmldb_xdm::Str;

/// A clause before `return`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Clause {
    /// `for $x in …`.
    For(Box<ForBinding>),
    /// `let $x := …`.
    Let(Box<LetBinding>),
    /// `for tumbling window …` or `for sliding window …`.
    Window(Box<WindowClause>),
    /// `where …`.
    Where(Expr),
    /// `group by …`.
    GroupBy(Vec<GroupSpec>),
    /// `order by …`.
    OrderBy {
        /// Whether `stable` is written, which makes no difference here.
        stable: bool,
        /// The keys, the most significant first.
        specs: Vec<OrderSpec>,
    },
    /// `count $x`.
    Count(Name),
}

/// `$x as T allowing empty at $p in …`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ForBinding {
    pub variable: Name,
    pub declared_type: Option<SequenceType>,
    /// Whether the variable is bound once when the input is empty.
    pub allowing_empty: bool,
    /// The variable behind `at`.
    pub position: Option<Name>,
    /// The variable behind `score`.
    pub score: Option<Name>,
    pub input: Expr,
    pub span: Span,
}

/// `$x as T := …`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LetBinding {
    /// Whether the variable is bound to the score of the value: `let score $x := …`.
    pub is_score: bool,
    pub variable: Name,
    pub declared_type: Option<SequenceType>,
    pub value: Expr,
    pub span: Span,
}

/// How windows follow each other.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum WindowKind {
    /// A window begins after the end of the one before.
    Tumbling,
    /// A window begins wherever the start condition holds.
    Sliding,
}

/// A window clause.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WindowClause {
    pub kind: WindowKind,
    pub variable: Name,
    pub declared_type: Option<SequenceType>,
    pub input: Expr,
    /// `start … when`.
    pub start: WindowCondition,
    /// `end … when`. Sliding windows always have it.
    pub end: Option<WindowCondition>,
    /// Whether windows without an end are dropped: `only end`.
    pub only_end: bool,
    pub span: Span,
}

/// Variables and condition of a window's start or end.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WindowCondition {
    /// The variable for the item.
    pub current: Option<Name>,
    /// The variable behind `at`.
    pub position: Option<Name>,
    /// The variable behind `previous`.
    pub previous: Option<Name>,
    /// The variable behind `next`.
    pub next: Option<Name>,
    /// The condition behind `when`.
    pub when: Expr,
}

/// `$x as T := … collation "…"`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupSpec {
    pub variable: Name,
    /// Only allowed together with `value`.
    pub declared_type: Option<SequenceType>,
    /// `None` groups by the variable that is in scope.
    pub value: Option<Expr>,
    pub collation: Option<Str>,
}

/// The place of empty keys in ascending order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum EmptyOrder {
    Greatest,
    Least,
}

/// One key of `order by`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OrderSpec {
    pub key: Expr,
    pub descending: bool,
    /// `None` takes the default that the prolog declares.
    pub empty: Option<EmptyOrder>,
    pub collation: Option<Str>,
}

/// `$x as T in …` of a quantified expression.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct QuantifiedBinding {
    pub variable: Name,
    pub declared_type: Option<SequenceType>,
    pub input: Expr,
}

/// `case a case b return …`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SwitchCase {
    pub operands: Vec<Expr>,
    pub result: Expr,
}

/// `case $x as A | B return …`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TypeswitchCase {
    pub variable: Option<Name>,
    pub types: Vec<SequenceType>,
    pub result: Expr,
}

/// `catch a | b { … }`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CatchClause {
    /// The names of the errors that are caught; at least one.
    pub errors: Vec<NameTest>,
    pub body: Expr,
}
