//! The state of the printer.

use crate::compile::plan::{FunctionPlan, Plan, Slot};
use crate::fragment::FRAGMENT_NAMESPACE;
use crate::planner::declarations::Declarations;
use crate::syntax::ast::Span;
use phoenixmldb_xdm::Str;
use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

/// A global variable of a fragment.
pub(in crate::planner) enum Variable {
    Parameter,
    /// Has an initializer, once that has been extracted.
    Computed(Option<Plan>),
    /// The documents of the joined container at this position.
    Joined(usize),
}

/// A fragment as plans, in which `Op::Global` refers to `variables`.
#[derive(Default)]
pub(in crate::planner) struct FragmentParts {
    pub(in crate::planner) body: Option<Plan>,
    pub(in crate::planner) variables: Vec<Variable>,
    /// By their indexes in the query.
    pub(in crate::planner) functions: BTreeMap<usize, Arc<FunctionPlan>>,
    pub(in crate::planner) joined: Vec<String>,
}

impl FragmentParts {
    pub(in crate::planner) fn add(&mut self, variable: Variable) -> usize {
        self.variables.push(variable);
        self.variables.len() - 1
    }

    /// The names of the variables.
    pub(super) fn names(&self) -> Vec<String> {
        let name = |(index, variable): (usize, &Variable)| match variable {
            Variable::Parameter | Variable::Computed(_) => format!("p{}", index + 1),
            Variable::Joined(position) => format!("Q{{{FRAGMENT_NAMESPACE}}}joined{}", position + 1),
        };
        self.variables.iter().enumerate().map(name).collect()
    }
}

pub(super) struct Printer<'p> {
    pub(super) parts: &'p FragmentParts,
    pub(super) declarations: &'p Declarations,
    pub(super) text: String,
    pub(super) origins: Vec<(usize, Span)>,
    /// Where each reference to the documents variable ends.
    pub(super) documents_ends: Vec<usize>,
    pub(super) globals: Vec<String>,
    /// The names of the variables of the current frame.
    pub(super) slots: HashMap<Slot, String>,
    bindings: usize,
    /// The function whose body is being printed.
    pub(super) function: Option<usize>,
    /// The prefixes that the prolog binds.
    pub(super) prefixes: BTreeMap<Str, Str>,
    /// The declarations of the direct constructors around the current place, the innermost last.
    pub(super) direct_namespaces: Vec<(Str, Str)>,
    /// Whether a constructor belongs to a module with another base URI, which only `fn:base-uri` can tell.
    pub(super) has_foreign_base_uri: bool,
    pub(super) reads_base_uri: bool,
}

impl<'p> Printer<'p> {
    pub(super) fn new(parts: &'p FragmentParts, declarations: &'p Declarations) -> Self {
        Self {
            parts,
            declarations,
            text: String::new(),
            origins: Vec::new(),
            documents_ends: Vec::new(),
            globals: parts.names(),
            slots: HashMap::new(),
            bindings: 0,
            function: None,
            prefixes: declarations.context.namespaces.clone(),
            direct_namespaces: Vec::new(),
            has_foreign_base_uri: false,
            reads_base_uri: false,
        }
    }

    pub(super) fn write(&mut self, text: &str) {
        self.text.push_str(text);
    }

    /// Writes a new variable. Names are numbered in the order of the text, so equal plans give equal fragments.
    pub(super) fn bind(&mut self, slot: Slot) {
        self.bindings += 1;
        let name = format!("v{}", self.bindings);
        self.write(&format!("${name}"));
        self.slots.insert(slot, name);
    }

    /// Writes items with a separator between them.
    pub(super) fn separated<T>(
        &mut self,
        items: impl IntoIterator<Item = T>,
        separator: &str,
        mut print: impl FnMut(&mut Self, T) -> Option<()>,
    ) -> Option<()> {
        for (index, item) in items.into_iter().enumerate() {
            self.write(if index == 0 { "" } else { separator });
            print(self, item)?;
        }
        Some(())
    }
}
