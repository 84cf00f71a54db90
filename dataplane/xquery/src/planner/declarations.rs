//! What the planner knows about the functions and variables of a program.

use crate::compile::expressions::{each_plan, is_call_of};
use crate::compile::plan::{FunctionPlan, FunctionRef, Global, Op, Plan, Program};
use crate::context::StaticContext;
use crate::fragment::FRAGMENT_NAMESPACE;
use crate::functions::signature::{Depends, FunctionEntry};
use crate::web::WEB_NAMESPACE;
use std::collections::HashSet;
use std::sync::Arc;

/// What evaluating an expression may do, including the functions that it calls.
#[derive(Clone, Copy, Default, PartialEq, Eq, Debug)]
pub(crate) struct Traits {
    pub(crate) reads_collections: bool,
    /// It reads a collection, or a global variable that does.
    pub(crate) mentions_collections: bool,
    /// It reads documents or other resources that a shard does not have.
    pub(crate) reads_documents: bool,
    pub(crate) updates: bool,
    /// It traces, or raises an error on purpose.
    pub(crate) has_effects: bool,
    pub(crate) generates_ids: bool,
    /// It constructs a `rest:response` element.
    pub(crate) responds: bool,
    pub(crate) generates_uuids: bool,
    /// It runs a stylesheet, which may read any collection.
    pub(crate) transforms: bool,
}

impl Traits {
    const fn or(self, other: Self) -> Self {
        Self {
            reads_collections: self.reads_collections | other.reads_collections,
            mentions_collections: self.mentions_collections | other.mentions_collections,
            reads_documents: self.reads_documents | other.reads_documents,
            updates: self.updates | other.updates,
            has_effects: self.has_effects | other.has_effects,
            generates_ids: self.generates_ids | other.generates_ids,
            responds: self.responds | other.responds,
            generates_uuids: self.generates_uuids | other.generates_uuids,
            transforms: self.transforms | other.transforms,
        }
    }

    fn of_builtin(entry: &FunctionEntry) -> Self {
        Self {
            reads_documents: entry.depends_on(Depends::Documents),
            updates: entry.updating,
            has_effects: entry.depends_on(Depends::Outside),
            generates_ids: matches!(entry.local, "generate-id" | "function-lookup" | "load-xquery-module"),
            responds: entry.namespace == WEB_NAMESPACE && entry.depends_on(Depends::Call),
            generates_uuids: entry.local == crate::functions::crypto::UUID,
            transforms: entry.local == "transform",
            ..Self::default()
        }
    }

    /// A variable is evaluated once, so reading it does none of what its initializer does.
    fn of_reading(initializer: Self) -> Self {
        let Self { mentions_collections, generates_ids, generates_uuids, responds, transforms, .. } = initializer;
        Self { mentions_collections, generates_ids, generates_uuids, responds, transforms, ..Self::default() }
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) enum Declaration {
    Function(usize),
    Variable(usize),
}

impl Declaration {
    const fn used_by(op: &Op) -> Option<Self> {
        match op {
            Op::CallUser(index, _) | Op::FunctionRef(FunctionRef::User(index)) => Some(Self::Function(*index)),
            Op::Global(index) => Some(Self::Variable(*index)),
            _ => None,
        }
    }
}

/// The state of a search for the declarations that a query uses.
#[derive(Default)]
pub(crate) struct Reached {
    seen: HashSet<Declaration>,
    pub(crate) pending: Vec<Declaration>,
}

/// The declarations as they were before planning.
pub(crate) struct Declarations {
    pub(super) functions: Vec<Arc<FunctionPlan>>,
    pub(super) globals: Vec<Global>,
    /// The static context of the main module, which fragments have too.
    pub(super) context: Arc<StaticContext>,
    pub(super) span_shifts: Vec<u32>,
    /// Whether any part of the program can call `fn:generate-id` or `dbxml:uuid`, perhaps through a function item.
    pub(super) generates_ids: bool,
    /// Those of the functions, then those of the variables.
    traits: Vec<Traits>,
}

impl Declarations {
    pub(crate) fn of(program: &Program) -> Self {
        let mut this = Self {
            functions: program.functions.clone(),
            globals: program.globals.clone(),
            context: program.context.clone(),
            span_shifts: program.span_shifts(),
            generates_ids: false,
            traits: vec![Traits::default(); program.functions.len() + program.globals.len()],
        };
        let functions = (0..this.functions.len()).map(Declaration::Function);
        let mut pending: Vec<Declaration> =
            functions.chain((0..this.globals.len()).map(Declaration::Variable)).collect();
        let mut users = vec![Vec::new(); this.traits.len()];
        for user in &pending {
            let Some(body) = this.body(*user) else { continue };
            let mut used = HashSet::new();
            each_plan(body, &mut |plan| used.extend(Declaration::used_by(&plan.op)));
            used.into_iter().for_each(|used| users[this.place(used)].push(*user));
        }
        // Traits only grow, so a declaration is visited again at most once for each trait of each one that it uses.
        while let Some(declaration) = pending.pop() {
            let traits = this.body(declaration).map_or_else(Traits::default, |body| this.traits(body));
            let place = this.place(declaration);
            if std::mem::replace(&mut this.traits[place], traits) != traits {
                pending.extend(&users[place]);
            }
        }
        let traits = this.traits(&program.body);
        this.generates_ids = traits.generates_ids || traits.generates_uuids;
        this
    }

    const fn place(&self, declaration: Declaration) -> usize {
        match declaration {
            Declaration::Function(index) => index,
            Declaration::Variable(index) => self.functions.len() + index,
        }
    }

    pub(crate) fn body(&self, declaration: Declaration) -> Option<&Plan> {
        match declaration {
            Declaration::Function(index) => self.functions[index].body.as_ref(),
            Declaration::Variable(index) => self.globals[index].value.as_ref().map(|(value, _)| value),
        }
    }

    /// Whether this is a call of `fn:collection`, or the documents that a shard has been given for a join.
    pub(super) fn is_collection(&self, plan: &Plan) -> bool {
        match &plan.op {
            Op::Global(index) => {
                let name = &self.globals[*index].name;
                name.uri == FRAGMENT_NAMESPACE && name.local.starts_with("joined")
            }
            _ => is_call_of(plan, "collection"),
        }
    }

    pub(crate) fn traits(&self, plan: &Plan) -> Traits {
        let mut found = Traits::default();
        each_plan(plan, &mut |plan| {
            let own = match &plan.op {
                Op::CallBuiltin(builtin, ..) | Op::FunctionRef(FunctionRef::Builtin(builtin, ..)) => {
                    Traits::of_builtin(builtin.entry)
                }
                Op::Update(..) => Traits { updates: true, ..Traits::default() },
                Op::Construct(construct, _) => Traits { responds: construct.is_response(), ..Traits::default() },
                op => match Declaration::used_by(op) {
                    Some(used @ Declaration::Function(_)) => self.traits[self.place(used)],
                    Some(used @ Declaration::Variable(_)) => Traits::of_reading(self.traits[self.place(used)]),
                    None => Traits::default(),
                },
            };
            let reads_collections = self.is_collection(plan) || matches!(plan.op, Op::Scan(_));
            let reading = Traits {
                reads_collections,
                mentions_collections: reads_collections,
                reads_documents: reads_collections,
                ..Traits::default()
            };
            found = found.or(own).or(reading);
        });
        found
    }

    /// Adds the declarations that a plan uses directly and that have not been seen yet.
    pub(crate) fn reach(&self, plan: &Plan, mut reached: Reached) -> Reached {
        each_plan(plan, &mut |plan| {
            reached.pending.extend(Declaration::used_by(&plan.op).filter(|used| reached.seen.insert(*used)));
        });
        reached
    }
}
