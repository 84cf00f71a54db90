//! The table of built-in functions. The compiler, `fn:function-lookup` and the distribution of queries all read it, so
//! that a new function is one row and its implementation.

use crate::context::FN_NAMESPACE;
use crate::eval::CallContext;
use phoenixmldb_xdm::Sequence;
use phoenixmldb_xdm::error::Result;

/// What the result of a function depends on besides its arguments. A function can depend on several of these.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Depends {
    /// The static context, or values that the host sets for one run, such as the current time: the same all through a
    /// query.
    Context,
    /// The focus, in a call with fewer than all arguments.
    Focus,
    /// Documents, collections, texts or modules that are not among the arguments. Shards cannot run such a call for the
    /// coordinator, because they do not have those.
    Documents,
    /// The call itself: it gives new nodes or functions, or runs a function that it is given. No call may stand for
    /// another.
    Call,
    /// The world outside of the query: it traces, stores, loads or fails on purpose. No call may be moved or left out.
    Outside,
}

/// One row of the table: a function with all its arities.
#[derive(Clone, Copy, Debug)]
pub struct FunctionEntry {
    /// Namespace, such as [`crate::context::FN_NAMESPACE`].
    pub namespace: &'static str,
    /// Local name, as `string-join`.
    pub local: &'static str,
    /// Types of the parameters in XQuery syntax with the prefixes `xs`, `fn`, `map`, `array`. Those behind the first
    /// `required` ones may be left out.
    pub params: &'static [&'static str],
    /// Least number of arguments.
    pub required: usize,
    /// Whether the optional parameters are either all given or all left out (`fn:format-date`).
    pub all_or_none: bool,
    /// Whether the last parameter may be repeated (`fn:concat`).
    pub variadic: bool,
    /// Type of the result, in XQuery syntax.
    pub result: &'static str,
    /// One bit for each [`Depends`]; see [`Self::depends_on`].
    dependencies: u8,
    /// Whether a call can give pending updates (`fn:put`).
    pub updating: bool,
    /// The implementation. Its arguments are converted to the parameter types; their number is that of the call.
    pub run: fn(&mut CallContext<'_>, Vec<Sequence>) -> Result<Sequence>,
}

/// A row for a function that has one arity and depends on nothing but its arguments.
#[must_use]
pub const fn function(
    namespace: &'static str,
    local: &'static str,
    params: &'static [&'static str],
    result: &'static str,
    run: fn(&mut CallContext<'_>, Vec<Sequence>) -> Result<Sequence>,
) -> FunctionEntry {
    FunctionEntry {
        namespace,
        local,
        params,
        required: params.len(),
        all_or_none: false,
        variadic: false,
        result,
        dependencies: 0,
        updating: false,
        run,
    }
}

/// The same as [`function`], in the namespace `fn`.
#[must_use]
pub(crate) const fn fun(
    local: &'static str,
    params: &'static [&'static str],
    result: &'static str,
    run: fn(&mut CallContext<'_>, Vec<Sequence>) -> Result<Sequence>,
) -> FunctionEntry {
    function(FN_NAMESPACE, local, params, result, run)
}

impl FunctionEntry {
    /// Makes the parameters behind the first `least` ones optional.
    #[must_use]
    pub const fn required(mut self, least: usize) -> Self {
        self.required = least;
        self
    }

    /// Makes the parameters behind the first `least` ones optional, but only all of them together.
    #[must_use]
    pub const fn required_or_all(mut self, least: usize) -> Self {
        self.required = least;
        self.all_or_none = true;
        self
    }

    /// Says that the result depends on more than the arguments. Called once for each dependency.
    #[must_use]
    pub const fn depends(mut self, on: Depends) -> Self {
        self.dependencies |= 1 << on as u8;
        self
    }

    /// Whether the result depends on this.
    #[must_use]
    pub const fn depends_on(&self, on: Depends) -> bool {
        self.dependencies & 1 << on as u8 != 0
    }

    /// Whether it looks up functions or loads code, which the analysis of a program cannot follow.
    pub(crate) fn can_call_any_function(&self) -> bool {
        matches!(self.local, "function-lookup" | "load-xquery-module" | "transform")
    }

    /// Says that a call can give pending updates.
    #[must_use]
    pub const fn updating(mut self) -> Self {
        self.updating = true;
        self
    }

    /// Allows any number of further arguments of the last parameter's type.
    #[must_use]
    pub const fn variadic(mut self) -> Self {
        self.variadic = true;
        self
    }

    /// Whether the function can be called with `arity` arguments.
    #[must_use]
    pub fn accepts(&self, arity: usize) -> bool {
        let between = arity > self.required && arity < self.params.len();
        arity >= self.required && (self.variadic || arity <= self.params.len()) && !(between && self.all_or_none)
    }
}

/// All functions, one slice for each chapter of the specification.
pub static FUNCTIONS: &[&[FunctionEntry]] = &[
    super::aggregates::TABLE,
    super::arrays::TABLE,
    super::boolean::TABLE,
    super::crypto::TABLE,
    super::csv::TABLE,
    super::database::TABLE,
    super::dates::TABLE,
    super::document_updates::TABLE,
    super::documents::TABLE,
    super::errors::TABLE,
    super::focus::TABLE,
    super::fulltext::TABLE,
    super::highlight::TABLE,
    super::higher_order::TABLE,
    super::host::TABLE,
    super::json::TABLE,
    super::json_updates::TABLE,
    super::lookup::TABLE,
    super::maps::TABLE,
    super::matching::TABLE,
    super::modules::TABLE,
    super::nodes::TABLE,
    super::numeric::TABLE,
    super::parsing::TABLE,
    super::qnames::TABLE,
    super::random::TABLE,
    super::ranking::TABLE,
    super::sequences::TABLE,
    super::strings::TABLE,
    super::suggestions::TABLE,
    super::uri::TABLE,
    super::vectors::TABLE,
    super::web::TABLE,
    super::validation::TABLE,
    super::xinclude::TABLE,
];
