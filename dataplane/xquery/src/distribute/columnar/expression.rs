//! The form in which columns evaluate a fragment.

use crate::distribute::document_query::DocumentQuery;
use phoenixmldb_xdm::atomic::{arithmetic, compare};
use phoenixmldb_xdm::types::{NameTest, Occurrence};

/// The variable that holds the document node.
pub const DOCUMENT: usize = 0;

/// The move from a JSON array to its items.
pub const ITEMS: usize = 0;

/// How a fragment runs on columns.
#[derive(Debug)]
pub struct ColumnPlan {
    /// Evaluated for each document.
    pub body: Expression,
    /// What its items mean.
    pub goal: Goal,
    /// Unless it is 0, a fragment with [`Goal::Select`] gives arrays of so many keys and their items, and the body gives rows.
    pub tuple_keys: usize,
    /// The expressions that the engine evaluates, through [`Runner::call`](crate::distribute::Runner::call).
    pub calls: DocumentQuery,
    /// What each [`Expression::Step`] does.
    pub moves: Vec<Move>,
    /// One for each [`Expression::Search`].
    pub(super) searches: Vec<PlannedSearch>,
    /// How many variables the body has.
    pub variables: usize,
    /// The first construct that needs a document, in words.
    pub obstacle: Option<String>,
}

#[derive(Debug)]
pub(super) struct PlannedSearch {
    /// The call that gives an array with the statistics, for a score, and with the search.
    pub(super) arguments: usize,
    pub(super) used_for: SearchUse,
}

/// What an [`Expression::Search`] yields.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum SearchUse {
    /// Whether any item matches.
    Test,
    /// The result of `ft:relevance`.
    Relevance,
    /// The result of `ft:bm25`.
    Bm25,
    /// The operand of [`Aggregate::Statistics`].
    Statistics,
}

/// What the items of a plan's body mean. A *row* is a list of members, each followed by [`Expression::End`].
#[derive(Debug)]
pub enum Goal {
    /// They are those of the fragment.
    Select,
    /// Rows with the sort keys of a tuple, and the number of its items.
    Rank,
    /// Rows with the keys of a tuple, its guards, and the operands of its aggregates. A plain aggregate has no keys, and
    /// `distinct-values` no aggregates.
    Group {
        /// How many members are keys.
        keys: usize,
        /// How many are guards. A path over a grouped variable yields a node once even if several tuples lead to it, so a
        /// document is undecided unless the nodes of each guard are disjoint and ascend from tuple to tuple.
        guards: usize,
        /// One for each remaining member.
        aggregates: Vec<Aggregate>,
        /// The coordinator relies on the order of the tuples, so only consecutive ones of one document may be combined.
        is_ordered: bool,
    },
}

/// How the operands of all rows of a group become its partial result.
#[derive(Clone, Copy, Debug)]
pub enum Aggregate {
    /// Each operand is a number of items, and these are added up.
    Count,
    /// Whether that sum is positive (true) or zero (false).
    Exists(bool),
    /// This call gets all of their values.
    Call(usize),
    /// The first operand that is not empty, without its first item, which only marks it.
    First,
    /// The same for the last one.
    Last,
    /// The result of `ft:statistics`.
    Statistics,
}

/// The axes that columns can follow.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Direction {
    /// The context node.
    Here,
    /// Children and attributes.
    Child,
    /// Descendants, and attributes at any depth.
    Descendant,
    /// The same, and the context node.
    DescendantOrSelf,
    /// One level up.
    Parent,
    /// Any level up.
    Ancestor,
    /// The same, and the context node.
    AncestorOrSelf,
}

/// The nodes that a step or a type accepts.
#[derive(Clone, Debug)]
pub enum NodeTest {
    /// Nodes of every kind.
    Any,
    /// Elements with such a name.
    Element(NameTest),
    /// Attributes with such a name.
    Attribute(NameTest),
}

/// An axis step without its predicates.
#[derive(Clone, Debug)]
pub struct Move {
    /// Where it looks.
    pub direction: Direction,
    /// What it keeps.
    pub test: NodeTest,
}

/// What [`Expression::Name`] yields.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum NamePart {
    /// `fn:name`
    Lexical,
    /// `fn:local-name`
    Local,
}

/// The variables that an [`Expression::Numbered`] binds.
#[derive(Clone, Copy, Debug)]
pub struct Focus {
    /// `.`
    pub item: usize,
    /// `position()`
    pub position: usize,
    /// `last()`
    pub size: usize,
}

/// An expression over one document. The context item is a variable like any other.
#[derive(Clone, Debug)]
pub enum Expression {
    /// Leaves the document undecided if it is reached.
    Unknown,
    /// Ends a member of a row.
    End,
    /// An integer literal.
    Integer(i64),
    /// The value of the variable with this number.
    Variable(usize),
    /// `a, b`
    Sequence(Vec<Self>),
    /// Applies one of the plan's moves to nodes.
    Step(Box<Self>, usize),
    /// `text()` of each node.
    Text(Box<Self>),
    /// Puts nodes into document order without duplicates, and leaves values alone.
    Ordered(Box<Self>),
    /// The item at an index, from 0.
    Nth(Box<Self>, usize),
    /// `[last()]`
    Last(Box<Self>),
    /// Binds each item to a variable, and keeps it if the condition holds.
    Filter(Box<Self>, usize, Box<Self>),
    /// Binds each item to a variable, and concatenates the results.
    Map(Box<Self>, usize, Box<Self>),
    /// As [`Self::Map`], but also binds the position of each item and their number.
    Numbered {
        /// What is looped over.
        items: Box<Self>,
        /// The variables of the loop.
        focus: Focus,
        /// Whether positions count from the last item.
        is_reverse: bool,
        /// Evaluated for each item.
        each: Box<Self>,
    },
    /// Yields nothing, and leaves the document undecided if it may have ID attributes other than `xml:id`.
    NoDeclaredIds,
    /// Binds all items to a variable.
    Let(Box<Self>, usize, Box<Self>),
    /// A condition and its two branches, which also expresses `and`, `or` and `not`.
    If(Box<Self>, Box<Self>, Box<Self>),
    /// `true()` or `false()`.
    Boolean(bool),
    /// A predicate that leaves the document undecided if it is a number.
    NotPositional(Box<Self>),
    /// Requires a number of items and, with a move that stays where it is, nodes that pass its test.
    Checked(Box<Self>, Occurrence, Option<usize>),
    /// `fn:count`
    Count(Box<Self>),
    /// `fn:data`
    Data(Box<Self>),
    /// `fn:string`
    String(Box<Self>),
    /// `fn:number`
    Number(Box<Self>),
    /// Atomizes, and casts untyped values to doubles, as `fn:sum` does.
    Summands(Box<Self>),
    /// Atomizes to at most one value, and casts an untyped one to a string, as `group by` and `order by` do.
    Key(Box<Self>),
    /// One of the plan's calls, with arguments that must be values.
    Call(usize, Vec<Self>),
    /// A part of the name of an optional node.
    Name(Box<Self>, NamePart),
    /// The name of the document of an optional node.
    DocumentName(Box<Self>),
    /// An operator with at least one operand that is a double. Its results are not remembered.
    Arithmetic(arithmetic::Op, Box<Self>, Box<Self>),
    /// A full-text search that is the same for all documents.
    Search {
        /// What is searched.
        items: Box<Self>,
        /// An index into [`ColumnPlan::bind_searches`].
        search: usize,
        /// What it yields.
        used_for: SearchUse,
        /// The call that gives the result for its argument, if no index does.
        test: usize,
    },
    /// A general comparison by codepoints with a value that is the same for all documents.
    Compare {
        /// The left operand.
        values: Box<Self>,
        /// The operator.
        op: compare::Op,
        /// The call that gives the right operand.
        other: usize,
        /// The call that compares its argument with it.
        test: usize,
    },
}

impl Expression {
    pub(super) const EMPTY: Self = Self::Sequence(Vec::new());

    pub(super) fn choose(self, then: Self, otherwise: Self) -> Self {
        Self::If(self.into(), then.into(), otherwise.into())
    }

    /// The effective boolean value, or its negation.
    pub(super) fn is(self, wanted: bool) -> Self {
        self.choose(Self::Boolean(wanted), Self::Boolean(!wanted))
    }

    pub(super) fn row(members: impl IntoIterator<Item = Self>) -> Self {
        Self::Sequence(members.into_iter().flat_map(|member| [member, Self::End]).collect())
    }
}
