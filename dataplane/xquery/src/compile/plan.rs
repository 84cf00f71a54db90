//! The compiled form of a query: names are resolved, variables have slots, static errors are ruled out.
//!
//! ```text
//!  Program ─┬─ body, globals, functions ─► Plan ─► Op
//!           └─ modules: texts, for line and column
//! ```
//!
//! Immutable and shared. Functions are referred to by index, so that recursion makes no cycle of references.

use super::operators::{Choice, Delivery, Prefetch, Scan};
use crate::context::{StaticContext, is_response_name};
use crate::functions::signature::{Depends, FunctionEntry};
use crate::stack::for_tree;
use crate::syntax::ast::{InsertPosition, Span};
use crate::xslt::plan::{Declarations, Operation};
use phoenixmldb_xdm::atomic::{arithmetic, compare};
use phoenixmldb_xdm::axes::Axis;
use phoenixmldb_xdm::error::Error;
use phoenixmldb_xdm::function::Signature;
use phoenixmldb_xdm::types::{KindTest, NameTest, SequenceType};
use phoenixmldb_xdm::{AtomicType, QName, Sequence, Str};
use std::sync::Arc;

/// Index of a local variable in the frame of its function.
pub(crate) type Slot = usize;

#[derive(Debug, Clone)]
pub(crate) struct Program {
    pub(crate) body: Plan,
    /// Number of slots in the frame of `body`.
    pub(crate) slots: usize,
    /// The declared variables of all modules.
    pub(crate) globals: Vec<Global>,
    /// The declared functions of all modules.
    pub(crate) functions: Vec<Arc<FunctionPlan>>,
    /// Type and default value of the context item, if declared.
    pub(crate) context_item: Option<ContextItem>,
    /// The static context of the main module.
    pub(crate) context: Arc<StaticContext>,
    /// Whether the body can give pending updates.
    pub(crate) updating: bool,
    /// URI and text of every module, with the main module first.
    pub(crate) modules: Vec<(Option<Str>, Str)>,
    pub(crate) optimized: Optimized,
    /// Set if the program is a stylesheet, which has neither a body nor the texts of modules.
    pub(crate) stylesheet: Option<Arc<Declarations>>,
}

/// Offsets from here on belong to code that was moved out of a library module. They count through the texts of all
/// modules, one after the other.
const MOVED_OFFSETS_FROM: u32 = 1 << 31;

impl Program {
    pub(crate) fn empty(context: Arc<StaticContext>) -> Self {
        Self {
            body: Plan::from(Op::Const(Sequence::Empty)),
            slots: 0,
            globals: Vec::new(),
            functions: Vec::new(),
            context_item: None,
            context,
            updating: false,
            modules: Vec::new(),
            optimized: Optimized::default(),
            stylesheet: None,
        }
    }

    /// What to add to the spans of each module so that they stay meaningful in another one.
    pub(crate) fn span_shifts(&self) -> Vec<u32> {
        let mut next = MOVED_OFFSETS_FROM;
        let shift = |(module, (_, text)): (usize, &(Option<Str>, Str))| {
            let own = next;
            next = next.saturating_add(u32::try_from(text.len() + 1).unwrap_or(u32::MAX));
            if module == 0 { 0 } else { own }
        };
        self.modules.iter().enumerate().map(shift).collect()
    }

    /// Adds line and column to an error that has none yet. `module` contains the code that was running.
    pub(crate) fn locate(&self, mut error: Box<Error>, module: usize) -> Box<Error> {
        let (Some((start, _)), None) = (error.span, &error.location) else { return error };
        if let Some(stylesheet) = &self.stylesheet {
            error.location = stylesheet.locations.get(start as usize).cloned();
            return error;
        }
        let shifts = self.span_shifts();
        let (module, offset) = match shifts.iter().rposition(|shift| (MOVED_OFFSETS_FROM..=start).contains(shift)) {
            Some(origin) => (origin, start - shifts[origin]),
            None => (module, start),
        };
        if let Some((uri, text)) = self.modules.get(module) {
            error.location = Some(crate::syntax::locate(text, offset as usize, uri.as_ref()));
        }
        error
    }
}

/// A span after its code has been moved out of a module; see [`Program::span_shifts`].
pub(crate) fn shifted(span: Span, shift: u32) -> Span {
    if span.end == 0 || span.start >= MOVED_OFFSETS_FROM {
        return span;
    }
    Span::new(span.start.saturating_add(shift), span.end.saturating_add(shift))
}

impl Drop for Program {
    fn drop(&mut self) {
        let body = std::mem::replace(&mut self.body.op, Op::Root);
        let rest = (std::mem::take(&mut self.globals), std::mem::take(&mut self.functions), self.context_item.take());
        for_tree(|| drop((body, rest, self.stylesheet.take())));
    }
}

/// What the rewrites have done, and how many places of the plan keep state while the query runs.
#[derive(Debug, Default, Clone)]
pub(crate) struct Optimized {
    /// Number of [`Route`]s.
    pub(crate) routes: usize,
    /// Number of [`Op::Memo`]s.
    pub(crate) memos: usize,
    /// Number of [`Join`]s.
    pub(crate) joins: usize,
    /// A sentence for each rewrite that was applied, in order.
    pub(crate) rewrites: Vec<String>,
}

/// A route: downward steps without predicates between them. The path summary of a tree answers them all at once.
#[derive(Debug, Clone)]
pub(crate) struct Route {
    /// Index of the state that the evaluator keeps for the route.
    pub(crate) id: usize,
    /// Axis and test of each step.
    pub(crate) steps: Vec<(Axis, StepTest)>,
}

/// `for $slot in input where probe op key`: finds the matching items for each outer tuple in a table instead of a loop.
#[derive(Debug, Clone)]
pub(crate) struct Join {
    /// Index of the state that the evaluator keeps for the join.
    pub(crate) id: usize,
    pub(crate) slot: Slot,
    /// The sequence that is joined. The table stays valid as long as this value stays the same.
    pub(crate) input: Plan,
    /// The side of the comparison that depends on `slot` and on nothing that changes.
    pub(crate) key: Plan,
    /// The side that does not depend on `slot`.
    pub(crate) probe: Plan,
    /// How the probe is compared with the key.
    pub(crate) op: compare::Op,
    /// Whether it is a general comparison (`=`) instead of a value comparison (`eq`).
    pub(crate) general: bool,
    /// The comparison as written, for values that the table cannot compare.
    pub(crate) condition: Plan,
}

/// String functions that compare codepoints.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[allow(missing_docs, reason = "each is named like the function")]
pub(crate) enum TextTest {
    Contains,
    StartsWith,
    EndsWith,
}

/// What a remembered value depends on in the focus.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum FocusUse {
    No,
    /// The root of the tree that the context item is in.
    Root,
    /// The context item, its position, or the size of the focus.
    Item,
}

/// How the evaluator treats the value of an [`Op::Memo`].
#[derive(Debug, Clone, Copy)]
pub(crate) struct Memo {
    /// Index of the state that the evaluator keeps.
    pub(crate) id: usize,
    pub(crate) reuse: Reuse,
    /// The expression calls functions or constructs nodes, so only its evaluation shows whether the value can be reused.
    pub(crate) is_checked: bool,
}

/// When a remembered value is needed again.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Reuse {
    /// In the next pass of a loop.
    NextPass,
    /// In any later pass, because `order by` has mixed the tuples of an outer loop.
    SortedPass,
    /// Only if a function is called with the same values again. The value is remembered once that has happened.
    NextCall,
}

/// `declare context item`.
#[derive(Debug, Default, Clone)]
pub(crate) struct ContextItem {
    /// The declared types: one for each module that declares the context item. The item has to match all of them.
    pub(crate) item_types: Vec<SequenceType>,
    /// Whether the host may provide it.
    pub(crate) external: bool,
    /// The value or the default, with the number of slots it needs.
    pub(crate) value: Option<(Plan, usize)>,
}

/// A variable declared in a prolog.
#[derive(Debug, Clone)]
pub(crate) struct Global {
    pub(crate) name: QName,
    pub(crate) declared_type: Option<SequenceType>,
    /// Whether the host may provide the value.
    pub(crate) external: bool,
    /// The value or the default, with the number of slots it needs.
    pub(crate) value: Option<(Plan, usize)>,
    /// Index of the module that declares it.
    pub(crate) module: usize,
    pub(crate) private: bool,
}

/// A declared or inline function.
#[derive(Debug, Clone)]
pub(crate) struct FunctionPlan {
    /// `None` for inline functions.
    pub(crate) name: Option<QName>,
    /// Types of the parameters. These are in the first slots.
    pub(crate) params: Vec<Option<SequenceType>>,
    pub(crate) result: Option<SequenceType>,
    /// `None` for external functions, which cannot be called.
    pub(crate) body: Option<Plan>,
    /// Number of slots in the frame.
    pub(crate) slots: usize,
    /// Index of the module that contains the function.
    pub(crate) module: usize,
    pub(crate) updating: bool,
    pub(crate) private: bool,
}

impl Drop for FunctionPlan {
    fn drop(&mut self) {
        if let Some(body) = self.body.take() {
            for_tree(|| drop(body));
        }
    }
}

impl FunctionPlan {
    #[must_use]
    pub(crate) fn signature(&self) -> Signature {
        let any = |declared: &Option<SequenceType>| declared.clone().unwrap_or(SequenceType::ANY);
        Signature { params: self.params.iter().map(any).collect(), result: any(&self.result) }
    }
}

/// An expression with its place in the query's text.
#[derive(Debug, Clone)]
pub(crate) struct Plan {
    pub(crate) op: Op,
    pub(crate) span: Span,
}

/// How the arguments of a built-in function are evaluated.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Calling {
    /// One after the other.
    InOrder,
    /// The first argument last. If it is a map or array that nobody else uses, the function can then change it in
    /// place.
    FirstLast,
    /// The only argument is the result if it has an allowed number of items.
    PassesOn,
    /// The argument is added up while it is evaluated, without making a sequence.
    Sums,
}

/// A row of the function table with its types parsed.
#[derive(Debug)]
pub(crate) struct Builtin {
    pub(crate) entry: &'static FunctionEntry,
    pub(crate) params: Vec<SequenceType>,
    pub(crate) result: SequenceType,
    pub(crate) calling: Calling,
}

impl Builtin {
    /// Whether a call with this many arguments may look at the focus. Most functions do so in place of a missing
    /// argument.
    pub(crate) fn reads_focus(&self, arity: usize) -> bool {
        let is_short = arity < self.params.len() || self.params.is_empty();
        let always_reads = matches!(
            (self.entry.local, arity),
            ("metadata" | "accumulator-before" | "accumulator-after", 1) | ("function-lookup", 2)
        );
        self.entry.depends_on(Depends::Focus) && (is_short || always_reads)
    }

    /// The type of the parameter at an index. The last parameter of a variadic function repeats.
    #[must_use]
    pub(crate) fn param(&self, index: usize) -> &SequenceType {
        &self.params[index.min(self.params.len() - 1)]
    }
}

/// A constructor.
#[derive(Debug, Clone)]
pub(crate) enum Construct {
    Element {
        name: Naming,
        /// Namespace declarations written on the element.
        namespaces: Vec<(Str, Str)>,
        /// Namespace declarations of the surrounding direct constructors, except those for prefixes that the element
        /// declares itself.
        around: Vec<(Str, Str)>,
        /// Attributes written on the element.
        attributes: Vec<(QName, Plan)>,
        content: Vec<Plan>,
        /// Whether the element is written between the tags of a direct constructor. It then becomes part of that
        /// element without a copy.
        is_nested: bool,
    },
    Attribute(Naming, Box<Plan>),
    Text(Box<Plan>),
    /// Literal text between tags.
    Literal(Str),
    Comment(Box<Plan>),
    Pi(Naming, Box<Plan>),
    Namespace(Naming, Box<Plan>),
    Document(Box<Plan>),
}

impl Construct {
    /// Whether it constructs an element with the literal name `rest:response`.
    pub(crate) fn is_response(&self) -> bool {
        matches!(self, Self::Element { name: Naming::Fixed(name), .. } if is_response_name(name))
    }
}

/// The name that a constructor gives its node.
#[derive(Debug, Clone)]
pub(crate) enum Naming {
    /// Known when the query is compiled.
    Fixed(QName),
    /// The result of an expression.
    Computed(Box<Plan>),
}

/// The node test of an axis step.
#[derive(Debug, Clone)]
pub(crate) enum StepTest {
    /// A name test for nodes of the axis's principal kind.
    Name(NameTest),
    Kind(KindTest),
}

/// A predicate, by how it selects items.
#[derive(Debug, Clone)]
pub(crate) enum Predicate {
    /// A constant position, from 1.
    Position(i64),
    /// `last()`: the last item.
    Last,
    /// A condition that does not depend on the position.
    Condition(Plan),
    /// Any other expression. A number selects by position.
    General(Plan),
    /// A comparison of a key with a value that does not depend on the context item. Trees with a path summary find the
    /// items by value.
    Lookup {
        /// The route from the item to its key, which is an attribute or child.
        route: Route,
        /// The value that the key has to have.
        value: Plan,
        /// The comparison as written.
        condition: Plan,
    },
}

#[derive(Debug, Clone)]
pub(crate) enum Step {
    /// A single step along an axis.
    Axis { axis: Axis, test: StepTest, predicates: Vec<Predicate> },
    /// Any other expression, evaluated once for each item.
    Each(Plan),
    /// Several axis steps at once. The predicates belong to the last one; if they count positions there is only one
    /// step.
    Route(Route, Vec<Predicate>),
}

/// A clause of a FLWOR or quantified expression.
#[derive(Debug, Clone)]
pub(crate) enum Clause {
    For {
        slot: Slot,
        declared_type: Option<SequenceType>,
        /// Whether `()` is bound once if the input is empty.
        allowing_empty: bool,
        /// The variable behind `at`.
        position: Option<Slot>,
        /// The input that is iterated.
        input: Plan,
    },
    Let {
        slot: Slot,
        declared_type: Option<SequenceType>,
        value: Plan,
    },
    Where(Plan),
    Count(Slot),
    OrderBy {
        /// The keys, the most significant first.
        keys: Vec<SortKey>,
        /// Slots of the variables that earlier clauses bind.
        bound: Vec<Slot>,
    },
    GroupBy {
        /// The grouping variables.
        keys: Vec<GroupKey>,
        /// Slots of the variables that earlier clauses bind, without the grouping variables.
        others: Vec<Slot>,
    },
    /// `for tumbling window` and `for sliding window`.
    Window(Box<Window>),
    /// A `for` and a `where` that are evaluated as a join.
    Join(Box<Join>),
}

/// A key of `order by`.
#[derive(Debug, Clone)]
pub(crate) struct SortKey {
    pub(crate) key: Plan,
    pub(crate) descending: bool,
    /// Whether empty keys come last in ascending order.
    pub(crate) empty_greatest: bool,
    pub(crate) collation: Option<Arc<dyn compare::Collation>>,
    /// The URI of `collation`, if there is one.
    pub(crate) collation_uri: Option<Str>,
    /// Whether the key may have several values, and is compared as by `fn:sort`. It is then the only key, and ascending.
    pub(crate) is_list: bool,
}

/// A key of `group by`.
#[derive(Debug, Clone)]
pub(crate) struct GroupKey {
    /// Slot of the grouping variable.
    pub(crate) slot: Slot,
    /// Whether a later key has the same variable. This one then only binds it for the keys between them.
    pub(crate) shadowed: bool,
    pub(crate) value: Plan,
    pub(crate) declared_type: Option<SequenceType>,
    pub(crate) collation: Option<Arc<dyn compare::Collation>>,
    /// The URI of `collation`, if there is one.
    pub(crate) collation_uri: Option<Str>,
}

/// A window clause.
#[derive(Debug, Clone)]
pub(crate) struct Window {
    /// Whether it is a sliding window instead of a tumbling one.
    pub(crate) sliding: bool,
    pub(crate) slot: Slot,
    pub(crate) declared_type: Option<SequenceType>,
    /// The input that is iterated.
    pub(crate) input: Plan,
    pub(crate) start: WindowCondition,
    pub(crate) end: Option<WindowCondition>,
    /// Whether windows without an end are dropped: `only end`.
    pub(crate) only_end: bool,
}

/// Variables and condition for the start or the end of a window.
#[derive(Debug, Clone)]
pub(crate) struct WindowCondition {
    /// Slot of the current item.
    pub(crate) current: Option<Slot>,
    /// Slot of its position.
    pub(crate) position: Option<Slot>,
    /// Slot of the item before.
    pub(crate) previous: Option<Slot>,
    /// Slot of the item after.
    pub(crate) next: Option<Slot>,
    pub(crate) when: Plan,
}

/// A `catch` clause.
#[derive(Debug, Clone)]
pub(crate) struct Catch {
    /// Names of the errors that it catches.
    pub(crate) errors: Vec<NameTest>,
    /// Slots of `err:code`, `description`, `value`, `module`, `line-number`, `column-number` and `additional`.
    pub(crate) variables: [Slot; 7],
    pub(crate) body: Plan,
}

/// The key of a lookup `?key`.
#[derive(Debug, Clone)]
pub(crate) enum Key {
    /// `?*`
    Wildcard,
    /// An expression for the keys.
    Values(Box<Plan>),
}

/// Arguments of a call. `None` is a placeholder of a partial application.
pub(crate) type OpenArgs = Vec<Option<Plan>>;

/// Set operations on nodes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[allow(missing_docs, reason = "each is named like the operator")]
pub(crate) enum SetOp {
    Union,
    Intersect,
    Except,
}

/// Comparisons of nodes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[allow(missing_docs, reason = "each is named like the operator")]
pub(crate) enum NodeOp {
    Is,
    Precedes,
    Follows,
}

/// The collation of a comparison; `None` compares codepoints.
pub(crate) type SharedCollation = Option<Arc<dyn compare::Collation>>;

/// The operation of an expression.
#[derive(Debug, Clone)]
pub(crate) enum Op {
    Const(Sequence),
    /// Reads a local variable.
    Local(Slot),
    /// Reads a local variable for the last time: its value is moved instead of copied.
    Take(Slot),
    /// Reads a variable declared in a prolog.
    Global(usize),
    /// `.`
    ContextItem,
    /// `fn:position()`
    Position,
    /// `fn:last()`
    Last,
    /// `a, b`
    Sequence(Vec<Plan>),
    /// A single `let`: slot, type, value, body.
    Let(Slot, Option<SequenceType>, Box<Plan>, Box<Plan>),
    /// A FLWOR expression: clauses and result.
    Flwor(Vec<Clause>, Box<Plan>),
    /// `some` (false) and `every` (true).
    Quantified(bool, Vec<Clause>, Box<Plan>),
    /// `if`
    If(Box<Plan>, Box<Plan>, Box<Plan>),
    /// `switch`
    Switch(Box<Plan>, Vec<(Vec<Plan>, Plan)>, Box<Plan>, SharedCollation),
    /// `typeswitch`: operand; cases with types, slot and result; slot and result of the default.
    Typeswitch(Box<Plan>, Vec<(Vec<SequenceType>, Option<Slot>, Plan)>, Option<Slot>, Box<Plan>),
    /// `try`
    Try(Box<Plan>, Vec<Catch>),
    /// `or`
    Or(Vec<Plan>),
    /// `and`
    And(Vec<Plan>),
    /// `fn:not`
    Not(Box<Plan>),
    /// `fn:boolean`
    Boolean(Box<Plan>),
    /// `fn:exists` (true) and `fn:empty` (false).
    Exists(Box<Plan>, bool),
    /// `fn:count`
    Count(Box<Plan>),
    /// `eq`, `lt` and so on.
    ValueCompare(compare::Op, Box<Plan>, Box<Plan>, SharedCollation),
    /// `=`, `<` and so on.
    GeneralCompare(compare::Op, Box<Plan>, Box<Plan>, SharedCollation),
    /// `is`, `<<`, `>>`.
    NodeCompare(NodeOp, Box<Plan>, Box<Plan>),
    /// `to`
    Range(Box<Plan>, Box<Plan>),
    /// `+`, `-` and so on.
    Arithmetic(arithmetic::Op, Box<Plan>, Box<Plan>),
    /// Unary minus (true) and plus.
    Sign(bool, Box<Plan>),
    /// `||`
    Concat(Vec<Plan>),
    /// A string constructor. The items of each part are joined by spaces.
    Join(Vec<Plan>),
    /// `union`, `intersect`, `except`.
    Set(SetOp, Vec<Plan>),
    /// `!`
    SimpleMap(Box<Plan>, Box<Plan>),
    /// `base[p]`
    Filter(Box<Plan>, Vec<Predicate>),
    /// `/`: the root of the tree that the context item is in. It has to be a document.
    Root,
    /// `base/step/step`. Without a base the path begins at the context item.
    Path(Option<Box<Plan>>, Vec<Step>),
    /// `instance of`
    InstanceOf(Box<Plan>, SequenceType),
    /// `treat as`
    TreatAs(Box<Plan>, SequenceType),
    /// `cast as` and constructor functions. The flag says whether `()` is allowed.
    Cast(Box<Plan>, AtomicType, bool, Arc<StaticContext>),
    /// `castable as`
    Castable(Box<Plan>, AtomicType, bool, Arc<StaticContext>),
    /// A cast to a list type: the type of its items, whether `()` is allowed, and whether only castability is tested.
    CastList(Box<Plan>, AtomicType, bool, bool),
    CallBuiltin(Arc<Builtin>, Vec<Plan>, Arc<StaticContext>),
    /// A call of a declared function.
    CallUser(usize, Vec<Plan>),
    /// A call of the surrounding function in tail position. It needs no stack.
    TailCall(Vec<Plan>),
    /// A call of a function item, possibly a partial application.
    CallDynamic(Box<Plan>, OpenArgs),
    /// `name#arity`, or the function of a partial application.
    FunctionRef(FunctionRef),
    /// An inline function, with pairs of a slot in the surrounding frame and the slot that its value is copied to.
    Closure(Arc<FunctionPlan>, Vec<(Slot, Slot)>),
    /// `map { … }`
    Map(Vec<(Plan, Plan)>),
    /// `[ … ]`
    SquareArray(Vec<Plan>),
    /// `array { … }`
    CurlyArray(Box<Plan>),
    /// `?key`
    Lookup(Box<Plan>, Key),
    Construct(Box<Construct>, Arc<StaticContext>),
    /// An updating expression. Its pending updates go to the evaluator, beside its value. Rewrites neither move nor
    /// drop nor repeat it.
    Update(Box<Update>, Arc<StaticContext>),
    /// Raises an error when it is evaluated.
    Fail(&'static str, String),
    /// `fn:contains`, `fn:starts-with` and `fn:ends-with` by codepoints.
    TextTest(TextTest, Box<Plan>, Box<Plan>),
    /// A value that is remembered while the given slots and part of the focus stay the same.
    Memo(Memo, Vec<Slot>, FocusUse, Box<Plan>),
    /// The function conversion rules, for an argument or the result of an inlined function.
    Convert(Box<Plan>, SequenceType),
    Scan(Box<Scan>),
    Prefetch(Box<Prefetch>),
    Deliver(Box<Delivery>),
    Choose(Box<Choice>),
    /// Occurs only in stylesheets, which the planner and the shards never see.
    Xslt(Operation, Vec<Plan>),
}

/// The expressions of the Update Facility 3.0.
#[derive(Debug, Clone)]
pub(crate) enum Update {
    /// `insert`: source, position, target.
    Insert(Plan, InsertPosition, Plan),
    /// `delete`
    Delete(Plan),
    /// `replace node`: target and replacement.
    ReplaceNode(Plan, Plan),
    /// `replace value of node`: target and value.
    ReplaceValue(Plan, Plan),
    /// `rename`: target and name.
    Rename(Plan, Plan),
    /// `copy … modify … return`
    CopyModify(Vec<(Slot, Plan)>, Plan, Plan),
    /// `transform with`: the node to copy, and the updates.
    Transform(Plan, Plan),
    /// `invoke updating`
    Invoke(Plan, Vec<Plan>),
}

/// A function that is known when the query is compiled.
#[derive(Debug, Clone)]
pub(crate) enum FunctionRef {
    /// A built-in function with an arity.
    Builtin(Arc<Builtin>, usize, Arc<StaticContext>),
    /// The index of a declared function.
    User(usize),
    /// The constructor function of an atomic type.
    Constructor(AtomicType, Arc<StaticContext>),
    /// The constructor function of a list type: name and item type.
    ListConstructor(QName, AtomicType),
}

/// The operator that gives the same result with the operands exchanged.
pub(crate) const fn mirrored(op: compare::Op) -> compare::Op {
    match op {
        compare::Op::Lt => compare::Op::Gt,
        compare::Op::Le => compare::Op::Ge,
        compare::Op::Gt => compare::Op::Lt,
        compare::Op::Ge => compare::Op::Le,
        compare::Op::Eq | compare::Op::Ne => op,
    }
}
