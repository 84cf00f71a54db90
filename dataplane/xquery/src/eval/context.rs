//! The state of an evaluation, and the view that built-in functions have of it.

use super::access::Accesses;
use super::function;
use super::joins::JoinState;
use super::keyed_predicates::KeyIndexes;
use super::loop_invariants::{Effects, MemoState, SortedMemos};
use super::maps_and_arrays::array_member;
use super::path_summary::{LastPlace, RouteState};
use super::search_indexes::SearchIndexes;
use super::text_sets::TextSets;
use crate::compile::plan::Program;
use crate::context::{DynamicContext, StaticContext};
use crate::fulltext::search::{Search, SearchKey};
use crate::functions::regex::XPathRegex;
use crate::limits;
use crate::xslt::{self, RecentStylesheets};
use phoenixmldb_xdm::error::{Cause, Result, fail};
use phoenixmldb_xdm::update::PendingUpdates;
use phoenixmldb_xdm::{Atomic, Function, Item, Limit, Node, QName, Sequence, Str, Tree, TreeBuilder, size};
use std::cell::Cell;
use std::collections::HashMap;
use std::sync::Arc;

/// The context item with its position and the size of the sequence it belongs to.
#[derive(Clone, Debug)]
pub struct Focus {
    pub item: Item,
    /// `fn:position()`, from 1.
    pub position: usize,
    /// `fn:last()`.
    pub size: usize,
}

/// The frame of a function call: local variables and focus.
#[derive(Default)]
pub(crate) struct Env {
    pub(crate) slots: Vec<Sequence>,
    pub(crate) focus: Option<Focus>,
}

impl Env {
    pub(crate) fn new(slots: usize, focus: Option<Focus>) -> Self {
        Self { slots: vec![Sequence::Empty; slots], focus }
    }
}

/// The state of a variable that a prolog declares.
#[derive(Clone)]
pub(crate) enum GlobalState {
    Unset,
    Evaluating,
    Set(Sequence),
}

/// The state of one evaluation, which all expressions and functions of a query share.
pub struct Evaluator {
    /// The dynamic context of the query.
    pub dynamic: Arc<DynamicContext>,
    pub(crate) program: Arc<Program>,
    pub(crate) globals: Vec<GlobalState>,
    /// The focus for the query body and for variables of the prolog.
    pub(crate) initial: Option<Focus>,
    /// Stack segments in use, in addition to the thread's own stack.
    segments: u64,
    /// Bytes that the current FLWOR expression has added to its result; `u64::MAX` when it keeps everything that its
    /// tuples make.
    pub(super) kept_bytes: u64,
    /// Arguments of a tail call, on their way to the loop in [`Self::call_plan`].
    pub(crate) tail: Option<Vec<Sequence>>,
    /// The serial number of the first tree made after the evaluation began.
    pub(super) first_serial: u64,
    pub(crate) routes: Vec<RouteState>,
    /// The context node that a route was last followed from.
    pub(super) last_place: Option<LastPlace>,
    pub(crate) joins: Vec<JoinState>,
    pub(crate) memos: Vec<MemoState>,
    pub(crate) xslt: Option<Box<xslt::run::State>>,
    /// Modules that are loaded at run time have no operators, so this belongs to the query itself.
    pub(super) accesses: Accesses,
    pub(super) text_sets: TextSets,
    pub(crate) search_indexes: SearchIndexes,
    pub(super) key_indexes: KeyIndexes,
    /// One entry for each `order by` that is passing on its tuples.
    pub(super) sorted_memos: Vec<Option<SortedMemos>>,
    pub(super) effects: Effects,
    /// The number of `try` clauses that are being evaluated.
    pub(super) open_tries: usize,
    /// Steps that the budget has not been charged for yet.
    pub(crate) uncharged: Cell<usize>,
    /// Compiled regular expressions, by expression and flags.
    pub(crate) regexes: HashMap<(Str, Str), Arc<XPathRegex>>,
    /// Full-text searches that were read, each with its estimated size in bytes.
    pub(crate) searches: HashMap<SearchKey, (Arc<Search>, usize)>,
    /// The pending updates of everything evaluated so far.
    pub(crate) pending: PendingUpdates,
    /// The attributes of the request and of its session, in the BaseX dialect.
    pub(crate) attributes: HashMap<Str, Sequence>,
    /// Index of the program that is being evaluated: 0 is the query, others are modules that it has loaded.
    pub(crate) home: usize,
    /// The other programs by index. The place of the current one is empty, its state is in the fields above.
    pub(crate) parked: Vec<Option<Instance>>,
    pub(crate) stylesheets: RecentStylesheets,
}

/// The state of a program while another one is being evaluated.
pub(crate) struct Instance {
    pub(crate) dynamic: Arc<DynamicContext>,
    pub(crate) program: Arc<Program>,
    pub(crate) globals: Vec<GlobalState>,
    pub(crate) initial: Option<Focus>,
    pub(crate) routes: Vec<RouteState>,
    pub(crate) joins: Vec<JoinState>,
    pub(crate) memos: Vec<MemoState>,
    pub(crate) xslt: Option<Box<xslt::run::State>>,
}

impl Instance {
    /// The state before anything is evaluated.
    pub(crate) fn new(dynamic: Arc<DynamicContext>, program: Arc<Program>) -> Self {
        let globals = vec![GlobalState::Unset; program.globals.len()];
        let routes = vec![RouteState::default(); program.optimized.routes];
        let joins = vec![JoinState::default(); program.optimized.joins];
        let memos = vec![MemoState::default(); program.optimized.memos];
        Self { dynamic, program, globals, initial: None, routes, joins, memos, xslt: None }
    }

    /// The memory of the state before anything is evaluated.
    pub(super) fn initial_bytes(&self) -> u64 {
        (size_of::<Self>()
            + size_of_val(&self.globals[..])
            + size_of_val(&self.routes[..])
            + size_of_val(&self.memos[..])) as u64
    }
}

impl Evaluator {
    /// The state before anything is evaluated.
    pub(crate) fn new(dynamic: Arc<DynamicContext>, program: Arc<Program>) -> Self {
        let Instance { dynamic, program, globals, initial, routes, joins, memos, xslt } =
            Instance::new(dynamic, program);
        let (pending, regexes) = (PendingUpdates::new(), HashMap::new());
        Self {
            dynamic,
            program,
            globals,
            initial,
            segments: 0,
            kept_bytes: 0,
            tail: None,
            first_serial: Tree::next_serial(),
            routes,
            last_place: None,
            joins,
            memos,
            accesses: Accesses::default(),
            text_sets: TextSets::default(),
            search_indexes: SearchIndexes::default(),
            key_indexes: KeyIndexes::default(),
            sorted_memos: Vec::new(),
            effects: Effects::default(),
            open_tries: 0,
            attributes: HashMap::new(),
            uncharged: Cell::new(0),
            regexes,
            searches: HashMap::new(),
            pending,
            home: 0,
            parked: vec![None],
            xslt,
            stylesheets: RecentStylesheets::default(),
        }
    }

    /// Runs `f` with enough stack. Error: [`Limit::Stack`] when that takes more than the budget allows.
    #[inline]
    pub(crate) fn on_stack<T>(&mut self, f: impl FnOnce(&mut Self) -> Result<T>) -> Result<T> {
        if stacker::remaining_stack().is_some_and(|left| left >= limits::STACK_RED_ZONE_BYTES) {
            return f(self);
        }
        self.on_new_segment(f)
    }

    #[cold]
    fn on_new_segment<T>(&mut self, f: impl FnOnce(&mut Self) -> Result<T>) -> Result<T> {
        let max = self.dynamic.budget.stack_bytes_max();
        if (self.segments + 1) * limits::STACK_SEGMENT_BYTES as u64 > max {
            let max = phoenixmldb_xdm::budget::bytes_text(max);
            return Err(Limit::Stack
                .exceeded(format!("function calls are nested too deeply: the stack limit of {max} was exceeded")));
        }
        self.segments += 1;
        self.dynamic.budget.set_stack_bytes(self.segments * limits::STACK_SEGMENT_BYTES as u64);
        // The host may have no memory left for the segment.
        let result = self.dynamic.budget.probe().and_then(|()| stacker::grow(limits::STACK_SEGMENT_BYTES, || f(self)));
        self.segments -= 1;
        self.dynamic.budget.set_stack_bytes(self.segments * limits::STACK_SEGMENT_BYTES as u64);
        result
    }

    /// Takes bytes for the result of an expression. Error: [`Limit::Memory`].
    pub(crate) fn hold(&self, bytes: u64) -> Result<()> {
        self.dynamic.budget.hold(bytes)
    }

    /// Checks that there is room for so many bytes, without taking them. Error: [`Limit::Memory`].
    pub(crate) fn fits(&self, bytes: usize) -> Result<()> {
        let budget = &self.dynamic.budget;
        let held = budget.held_bytes();
        budget.hold(bytes as u64)?;
        budget.shrink_to(held);
        Ok(())
    }

    /// Takes bytes for text that was written, and charges for the time that long text took. Errors: those of the
    /// budget.
    pub(crate) fn hold_written(&self, bytes: u64) -> Result<()> {
        self.hold(bytes)?;
        let steps = bytes / limits::WRITTEN_BYTES_PER_STEP;
        if steps == 0 { Ok(()) } else { self.charge(usize::try_from(steps).unwrap_or(usize::MAX)) }
    }

    /// Takes bytes for a number. Only long numbers need any. Error: [`Limit::Memory`].
    pub(crate) fn hold_number(&self, number: &Atomic) -> Result<()> {
        match size::of_number(number) {
            0 => Ok(()),
            bytes => self.hold(bytes),
        }
    }

    /// Charges for an operation on a number. Only long numbers cost anything.
    pub(crate) fn charge_number(&self, number: &Atomic) -> Result<()> {
        match size::of_number(number) {
            0 => Ok(()),
            _ => self.dynamic.budget.charge_number(number),
        }
    }

    /// Concatenates sequences. Error: [`Limit::Memory`].
    pub(crate) fn concat(&self, parts: Vec<Sequence>) -> Result<Sequence> {
        let parts_with_items = parts.iter().filter(|part| !part.is_empty()).count();
        if parts_with_items > 1 {
            let items = parts.iter().fold(0_usize, |items, part| items.saturating_add(part.len()));
            self.hold(size::places(items))?;
        }
        Ok(Sequence::concat(parts))
    }

    /// Calls a function item. Callables convert the arguments themselves.
    ///
    /// Errors: XPTY0004 for a wrong number of arguments, FOAY0001 for a position outside of an array, and the errors of
    /// the function.
    pub fn call(&mut self, function: &Function, args: Vec<Sequence>) -> Result<Sequence> {
        if function.arity() != args.len() {
            let (has, given) = (function.arity(), args.len());
            return Err(fail(
                "XPTY0004",
                format!("wrong number of arguments in a function call: expected {has}, found {given}"),
            ));
        }
        match function {
            Function::Callable(callable) => callable.call(args, self),
            Function::Map(map) => Ok(map.get(&single_key(&args[0])?).cloned().unwrap_or_default()),
            Function::Array(array) => array_member(array, &single_key(&args[0])?),
        }
    }
}

/// The argument of a map or an array that is called as a function. Error: XPTY0004.
fn single_key(arg: &Sequence) -> Result<Atomic> {
    let mut values = arg.atomize()?;
    match (values.pop(), values.is_empty()) {
        (Some(key), true) => Ok(key),
        _ => Err(fail("XPTY0004", "a map or an array must be called with exactly one atomic value")),
    }
}

/// What a built-in function is given besides its arguments.
pub struct CallContext<'a> {
    /// The static context of the module that contains the call.
    pub static_context: &'a Arc<StaticContext>,
    /// The focus of the call; `None` when it is absent.
    pub focus: Option<&'a Focus>,
    /// The state of the evaluation.
    pub evaluator: &'a mut Evaluator,
}

impl CallContext<'_> {
    /// The dynamic context. Shared, so that a function can keep it while it calls other functions.
    #[must_use]
    pub fn dynamic(&self) -> Arc<DynamicContext> {
        self.evaluator.dynamic.clone()
    }

    /// The focus, for functions that need one. Error: XPDY0002.
    pub fn focus(&self) -> Result<&Focus> {
        self.focus.ok_or_else(no_context_item)
    }

    /// The context item, for functions that need one. Error: XPDY0002.
    pub fn context_item(&self) -> Result<&Item> {
        Ok(&self.focus()?.item)
    }

    /// Calls a function item that is an argument. Errors: those of the function.
    pub fn call(&mut self, function: &Function, args: Vec<Sequence>) -> Result<Sequence> {
        self.evaluator.call(function, args)
    }

    /// Takes bytes for values that the function makes. Error: [`Limit::Memory`](phoenixmldb_xdm::Limit::Memory).
    pub fn hold(&self, bytes: usize) -> Result<()> {
        self.evaluator.dynamic.budget.hold(bytes as u64)
    }

    /// Finishes a tree that the function has built, and takes bytes for it. Returns the root. Error:
    /// [`Limit::Memory`](phoenixmldb_xdm::Limit::Memory).
    pub fn new_tree(&self, builder: TreeBuilder) -> Result<Sequence> {
        let tree = builder.finish();
        self.hold(tree.bytes())?;
        Ok(Sequence::from(Node::root_of(&tree)))
    }

    /// Checks that there is room for so many bytes, without taking them. Error:
    /// [`Limit::Memory`](phoenixmldb_xdm::Limit::Memory).
    pub fn fits(&self, bytes: usize) -> Result<()> {
        self.evaluator.fits(bytes)
    }

    /// Charges the budget for steps of work.
    pub fn charge(&self, steps: usize) -> Result<()> {
        self.evaluator.dynamic.budget.charge(steps as u64)
    }

    /// Finds a declared, built-in or constructor function. It gets the focus of the call.
    #[must_use]
    pub fn function_lookup(&self, name: &QName, arity: usize) -> Option<Function> {
        function::lookup(self, name, arity)
    }
}

/// The error for a missing context item: XPDY0002.
pub(crate) fn no_context_item() -> Box<phoenixmldb_xdm::Error> {
    fail("XPDY0002", "the context item is absent: start the path with its input, as in collection()//order")
        .because(Cause::AbsentContextItem)
}
