//! Follows stored nodes through a query, and records which parts of their documents it reads.
//!
//! Soundness: if the walk succeeds, the query gives the same result on a document that has only the recorded [`Parts`]
//! and their ancestors. Such a projection keeps every element and attribute of a recorded name, so downward steps by
//! name are exact in it, and so are all downward steps inside recorded content and all upward steps to elements. Any
//! other use of a stored node ends the walk with `None`.

use super::nodes::{expanded, function_conversion, name_test, reads_focus};
use crate::compile::children;
use crate::compile::plan::{
    Builtin, Clause, FunctionPlan, FunctionRef, Key, Op, Plan, Predicate, Program, Slot, Step, StepTest,
};
use crate::context::{FN_NAMESPACE, FULL_TEXT_NAMESPACE, MAP_NAMESPACE};
use crate::functions::signature::Depends;
use crate::functions::suggestions::{WORD_COUNTS, WORDS};
use crate::functions::vectors::is_vector_function;
use crate::limits::PROJECTION_CALLS_MAX;
use crate::stack::for_tree;
use phoenixmldb_xdm::QName;
use phoenixmldb_xdm::axes::Axis;
use phoenixmldb_xdm::types::{ItemType, KindTest, NameTest, SequenceType};
use std::collections::HashMap;

/// The parts of a document that a projection has. Names are expanded; each is in one list of elements once, and lists are in order.
#[derive(Clone, Default, PartialEq, Eq, Hash, Debug)]
pub struct Parts {
    /// Elements of which only the place counts. Those around any part are kept too.
    pub places: Vec<QName>,
    /// Elements that are kept with all of their content.
    pub contents: Vec<QName>,
    /// Attributes.
    pub attributes: Vec<QName>,
    /// Elements that are used as conditions. JSON documents keep their content, which may be `false` or `null`.
    pub conditions: Vec<QName>,
}

fn add(names: &mut Vec<QName>, name: &QName) {
    if !names.contains(name) {
        names.push(name.clone());
    }
}

impl Parts {
    pub(super) fn is_empty(&self) -> bool {
        self.places.is_empty() && self.contents.is_empty() && self.attributes.is_empty()
    }

    /// Whether a projection with these parts has all of the others.
    #[must_use]
    pub fn includes(&self, other: &Self) -> bool {
        other.places.iter().all(|name| self.places.contains(name) || self.contents.contains(name))
            && other.contents.iter().all(|name| self.contents.contains(name))
            && other.attributes.iter().all(|name| self.attributes.contains(name))
            && other.conditions.iter().all(|name| self.conditions.contains(name) || self.contents.contains(name))
    }

    /// The elements that are kept with all of their content in an XML or a JSON document.
    #[must_use]
    pub fn contents_of(&self, is_json: bool) -> Vec<QName> {
        self.contents.iter().chain(self.conditions.iter().filter(|_| is_json)).cloned().collect()
    }

    /// The parts that either of the two has.
    #[must_use]
    pub fn with(mut self, other: &Self) -> Self {
        other.places.iter().for_each(|name| add(&mut self.places, name));
        other.contents.iter().for_each(|name| add(&mut self.contents, name));
        other.attributes.iter().for_each(|name| add(&mut self.attributes, name));
        other.conditions.iter().for_each(|name| add(&mut self.conditions, name));
        self.in_order()
    }

    /// Equal parts become equal lists, whatever the order in which a fragment names them.
    pub(super) fn in_order(mut self) -> Self {
        self.places.retain(|name| !self.contents.contains(name));
        self.conditions.retain(|name| !self.contents.contains(name));
        for names in [&mut self.places, &mut self.contents, &mut self.attributes, &mut self.conditions] {
            names.sort_by(|one, other| (&*one.uri, &*one.local).cmp(&(&*other.uri, &*other.local)));
        }
        self
    }
}

/// Where the stored nodes come from.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Reading {
    /// The documents of a fragment, in this slot of its body.
    Fragment(Slot),
    /// Calls of `doc()`.
    Doc,
    /// Calls of `collection()`.
    Collections,
}

impl Reading {
    const fn is_fragment(self) -> bool {
        matches!(self, Self::Fragment(_))
    }
}

/// The stored nodes that a value may contain, also inside arrays and maps.
#[derive(Clone, Default)]
pub(super) struct Stored {
    /// Elements of these names. They may lack their content.
    elements: Vec<QName>,
    /// Elements of any name, which are kept only as ancestors of other parts.
    ancestors: bool,
    /// The same, but inside elements of these names, whose content would complete them.
    enclosing: Vec<QName>,
    /// Nodes that are complete: attributes, nodes inside kept content, and copies of those.
    complete: bool,
    documents: bool,
}

impl Stored {
    fn complete() -> Self {
        Self { complete: true, ..Self::default() }
    }

    fn documents() -> Self {
        Self { documents: true, ..Self::default() }
    }

    fn and(mut self, more: Self) -> Self {
        self.ancestors |= more.ancestors;
        self.complete |= more.complete;
        self.documents |= more.documents;
        more.elements.iter().for_each(|name| add(&mut self.elements, name));
        more.enclosing.iter().for_each(|name| add(&mut self.enclosing, name));
        self
    }

    fn may_lack_content(&self) -> bool {
        self.ancestors || self.documents || !self.elements.is_empty() || !self.enclosing.is_empty()
    }

    fn is_nothing(&self) -> bool {
        !self.complete && !self.may_lack_content()
    }

    /// `None`: testing these nodes against the type may look at the root element.
    fn tested(self, wanted: Option<&SequenceType>) -> Option<Self> {
        let is_shallow = match wanted.map(|wanted| &wanted.item) {
            Some(ItemType::Kind(kind)) => !matches!(kind, KindTest::Document(Some(_))),
            None | Some(ItemType::Item | ItemType::Atomic(_)) => true,
            Some(_) => false,
        };
        (is_shallow || self.is_nothing()).then_some(self)
    }
}

/// The variables and the context item of one function call.
#[derive(Default)]
struct Frame {
    slots: HashMap<Slot, Stored>,
    focus: Stored,
}

pub(super) struct Usage<'p> {
    program: &'p Program,
    reading: Reading,
    frame: Frame,
    globals: HashMap<usize, Stored>,
    /// How many function bodies and initializers have been walked.
    calls: usize,
    pub(super) parts: Parts,
    /// Whether a document node is used other than as the start of a downward path. Several documents then cannot share
    /// one root.
    pub(super) tells_documents_apart: bool,
}

impl<'p> Usage<'p> {
    pub(super) fn new(program: &'p Program, reading: Reading) -> Self {
        let mut frame = Frame::default();
        if let Reading::Fragment(slot) = reading {
            frame.slots.insert(slot, Stored::documents());
        }
        let parts = Parts::default();
        Self { program, reading, frame, globals: HashMap::new(), calls: 0, parts, tells_documents_apart: false }
    }

    /// Walks an expression whose items are atomized, copied or serialized.
    pub(super) fn read(&mut self, plan: &Plan) -> Option<()> {
        let stored = self.walk(plan)?;
        self.keep_content(&stored)
    }

    /// Walks an expression whose effective boolean value is used.
    fn test(&mut self, plan: &Plan) -> Option<()> {
        let stored = self.walk(plan)?;
        let mut names = stored.elements;
        // A wildcard reaches a JSON `false` or `null` only as the owner of its type, since they have no other parts.
        if self.parts.attributes.contains(&QName::local("type")) {
            names.extend(stored.enclosing);
            names.extend(["map", "array"].into_iter().filter(|_| stored.ancestors).map(QName::local));
        }
        names.iter().filter(|name| name.uri.is_empty()).for_each(|name| add(&mut self.parts.conditions, name));
        Some(())
    }

    fn keep_content(&mut self, stored: &Stored) -> Option<()> {
        stored.elements.iter().chain(&stored.enclosing).for_each(|name| add(&mut self.parts.contents, name));
        (!stored.documents && !stored.ancestors).then_some(())
    }

    fn walk_all<'a>(&mut self, plans: impl IntoIterator<Item = &'a Plan>) -> Option<Stored> {
        plans.into_iter().try_fold(Stored::default(), |all, plan| Some(all.and(self.walk(plan)?)))
    }

    /// Walks the operands of an operation that evaluates them all under its own focus.
    fn walk_operands(&mut self, op: &Op) -> Option<Stored> {
        let mut all = Some(Stored::default());
        children(op, &mut |child, _| all = all.take().and_then(|all| Some(all.and(self.walk(child)?))));
        all
    }

    fn with_focus<T>(&mut self, focus: Stored, inside: impl FnOnce(&mut Self) -> T) -> T {
        let outer = std::mem::replace(&mut self.frame.focus, focus);
        let found = inside(self);
        self.frame.focus = outer;
        found
    }

    pub(super) fn bind(&mut self, slot: Slot, declared: Option<&SequenceType>, value: &Plan) -> Option<()> {
        let stored = self.walk(value)?.tested(declared)?;
        self.frame.slots.insert(slot, stored);
        Some(())
    }

    /// Walks an expression whose items are only counted or passed on.
    pub(super) fn walk(&mut self, plan: &Plan) -> Option<Stored> {
        let op = &plan.op;
        let is_fragment = self.reading.is_fragment();
        let nothing = Stored::default;
        if let Some((operand, ..)) = function_conversion(plan) {
            return self.read(operand).map(|()| nothing());
        }
        match op {
            Op::Const(_) | Op::Position | Op::Last | Op::Fail(..) => Some(nothing()),
            Op::Local(slot) => {
                self.tells_documents_apart |= self.reading == Reading::Fragment(*slot);
                Some(self.frame.slots.get(slot).cloned().unwrap_or_default())
            }
            Op::Global(_) if is_fragment => Some(nothing()),
            Op::Global(index) => self.global(*index),
            Op::ContextItem => Some(self.frame.focus.clone()),
            Op::Path(base, steps) => self.path(base.as_deref(), steps),
            Op::Filter(base, predicates) => {
                let stored = self.walk(base)?;
                self.predicates(&stored, predicates).map(|()| stored)
            }
            Op::SimpleMap(input, each) => self.walk(input).and_then(|at| self.with_focus(at, |this| this.walk(each))),
            Op::Let(slot, declared, value, body) => {
                self.bind(*slot, declared.as_ref(), value)?;
                self.walk(body)
            }
            Op::Flwor(clauses, result) => self.clauses(clauses).and_then(|()| self.walk(result)),
            Op::Quantified(_, clauses, condition) => {
                self.clauses(clauses)?;
                self.test(condition).map(|()| nothing())
            }
            Op::If(condition, then, otherwise) => {
                self.test(condition)?;
                self.walk_all([&**then, &**otherwise])
            }
            Op::Switch(operand, cases, default, _) => {
                let tested = cases.iter().flat_map(|(operands, _)| operands);
                tested.chain([&**operand]).try_for_each(|operand| self.read(operand))?;
                self.walk_all(cases.iter().map(|(_, result)| result).chain([&**default]))
            }
            Op::Map(entries) => {
                entries.iter().try_for_each(|(key, _)| self.read(key))?;
                self.walk_all(entries.iter().map(|(_, value)| value))
            }
            Op::Lookup(base, Key::Values(key)) => self.read(key).and_then(|()| self.walk(base)),
            Op::TreatAs(operand, wanted) => self.walk(operand)?.tested(Some(wanted)),
            Op::Convert(operand, wanted) => self.walk(operand).and_then(|stored| self.converted(stored, Some(wanted))),
            Op::InstanceOf(operand, wanted) => self.walk(operand)?.tested(Some(wanted)).map(|_| nothing()),
            Op::Sequence(_) | Op::Set(..) | Op::SquareArray(_) | Op::CurlyArray(_) | Op::Lookup(_, Key::Wildcard) => {
                self.walk_operands(op)
            }
            Op::Try(..) if self.reading == Reading::Collections => self.walk_operands(op),
            Op::Or(parts) | Op::And(parts) => parts.iter().try_for_each(|part| self.test(part)).map(|()| nothing()),
            Op::Not(operand) | Op::Boolean(operand) => self.test(operand).map(|()| nothing()),
            Op::Exists(..) | Op::Count(_) | Op::NodeCompare(..) => self.walk_operands(op).map(|_| nothing()),
            Op::ValueCompare(..)
            | Op::GeneralCompare(..)
            | Op::Range(..)
            | Op::Arithmetic(..)
            | Op::Sign(..)
            | Op::Concat(_)
            | Op::Join(_)
            | Op::Cast(..)
            | Op::Castable(..)
            | Op::CastList(..) => {
                let operands = self.walk_operands(op)?;
                self.keep_content(&operands).map(|()| nothing())
            }
            Op::Construct(..) => {
                let content = self.walk_operands(op)?;
                self.keep_content(&content)?;
                // A projection may lack namespace declarations, so copies are restricted like their originals.
                Some(if content.is_nothing() { content } else { Stored::complete() })
            }
            Op::CallBuiltin(builtin, args, _) => self.builtin(builtin, args),
            Op::CallUser(index, args) => self.function(*index, args),
            // In a fragment, code that is handed no stored node cannot reach one.
            Op::Closure(_, captures) if is_fragment => {
                let is_free = |(slot, _): &(Slot, Slot)| self.frame.slots.get(slot).is_none_or(Stored::is_nothing);
                captures.iter().all(is_free).then(nothing)
            }
            Op::Root | Op::FunctionRef(_) if is_fragment => self.frame.focus.is_nothing().then(nothing),
            Op::CallDynamic(..) if is_fragment => self.walk_operands(op).filter(Stored::is_nothing),
            _ => None,
        }
    }

    pub(super) fn clauses(&mut self, clauses: &[Clause]) -> Option<()> {
        clauses.iter().try_for_each(|clause| match clause {
            Clause::For { slot, declared_type, input: value, .. } | Clause::Let { slot, declared_type, value } => {
                self.bind(*slot, declared_type.as_ref(), value)
            }
            Clause::Where(condition) => self.test(condition),
            Clause::OrderBy { keys, .. } => keys.iter().try_for_each(|key| self.read(&key.key)),
            Clause::GroupBy { keys, .. } => keys.iter().try_for_each(|key| self.read(&key.value)),
            Clause::Count(_) => Some(()),
            _ => None,
        })
    }

    fn predicates(&mut self, at: &Stored, predicates: &[Predicate]) -> Option<()> {
        self.with_focus(at.clone(), |this| {
            predicates.iter().try_for_each(|predicate| match predicate {
                Predicate::Position(_) | Predicate::Last => Some(()),
                Predicate::Condition(plan) | Predicate::General(plan) => this.test(plan),
                Predicate::Lookup { .. } => None,
            })
        })
    }

    fn path(&mut self, base: Option<&Plan>, steps: &[Step]) -> Option<Stored> {
        let mut at = match base {
            Some(Plan { op: Op::Local(slot), .. }) if self.reading == Reading::Fragment(*slot) => Stored::documents(),
            Some(base) => self.walk(base)?,
            None => self.frame.focus.clone(),
        };
        for (step, is_exact) in steps.iter().zip(exact_steps(steps)) {
            at = match step {
                Step::Each(each) => {
                    self.tells_documents_apart |= at.documents;
                    self.with_focus(at, |this| this.walk(each))?
                }
                Step::Axis { axis, test, predicates } => {
                    // Under a shared root, positions would count through the children of all documents.
                    self.tells_documents_apart |= at.documents && !predicates.iter().all(is_condition);
                    let found = if at.is_nothing() { at } else { self.step(&at, *axis, test, is_exact)? };
                    self.tells_documents_apart |= found.documents && !predicates.is_empty();
                    self.predicates(&found, predicates).map(|()| found)?
                }
                Step::Route(..) => return None,
            };
        }
        Some(at)
    }

    fn step(&mut self, from: &Stored, axis: Axis, test: &StepTest, is_exact: bool) -> Option<Stored> {
        if !is_downward(axis) {
            return self.ancestors(from, axis, test);
        }
        match exact_name(axis, test) {
            Some(name) if axis == Axis::Attribute => {
                add(&mut self.parts.attributes, &expanded(name));
                Some(Stored::complete())
            }
            _ if !from.may_lack_content() => Some(Stored::complete()),
            Some(name) => {
                add(&mut self.parts.places, &expanded(name));
                Some(Stored { elements: vec![expanded(name)], ..Stored::default() })
            }
            None if axis == Axis::SelfNode && name_test(axis, test).is_some() && !from.documents => Some(from.clone()),
            None if is_exact => {
                let documents = from.documents && axis == Axis::DescendantOrSelf && name_test(axis, test).is_none();
                let enclosing = [&from.elements[..], &from.enclosing[..]].concat();
                Some(Stored { ancestors: from.ancestors || from.documents, enclosing, documents, ..Stored::default() })
            }
            None => self.keep_content(from).map(|()| Stored::complete()),
        }
    }

    /// A step up to elements. `root_elements.rs` relies on its failure for a step that may start at a document node.
    fn ancestors(&self, from: &Stored, axis: Axis, test: &StepTest) -> Option<Stored> {
        let is_upward = matches!(axis, Axis::Parent | Axis::Ancestor | Axis::AncestorOrSelf);
        if !is_upward || from.documents || self.reading == Reading::Doc {
            return None;
        }
        Some(match name_test(axis, test)? {
            NameTest::Name(name) => Stored { elements: vec![expanded(name)], ..Stored::default() },
            _ => Stored { ancestors: true, ..Stored::default() },
        })
    }

    /// Walks the body of a function or the initializer of a variable.
    fn enter(&mut self, frame: Frame, body: &Plan) -> Option<Stored> {
        self.calls += 1;
        if self.calls > PROJECTION_CALLS_MAX {
            return None;
        }
        let outer = std::mem::replace(&mut self.frame, frame);
        // The slots of another frame have nothing to do with that of the documents.
        let reading = self.reading;
        if reading.is_fragment() {
            self.reading = Reading::Fragment(Slot::MAX);
        }
        let found = for_tree(|| self.walk(body));
        self.reading = reading;
        self.frame = outer;
        found
    }

    fn global(&mut self, index: usize) -> Option<Stored> {
        let global = &self.program.globals[index];
        let Some((value, _)) = &global.value else { return Some(Stored::default()) };
        if !self.globals.contains_key(&index) {
            let stored = self.enter(Frame::default(), value)?.tested(global.declared_type.as_ref())?;
            self.globals.insert(index, stored);
        }
        self.globals.get(&index).cloned()
    }

    /// Applies the function conversion rules.
    fn converted(&mut self, stored: Stored, wanted: Option<&SequenceType>) -> Option<Stored> {
        match wanted {
            Some(SequenceType { item: ItemType::Atomic(_), .. }) => {
                self.keep_content(&stored).map(|()| Stored::default())
            }
            _ => stored.tested(wanted),
        }
    }

    fn function(&mut self, index: usize, args: &[Plan]) -> Option<Stored> {
        let program = self.program;
        let given = args.iter().map(|arg| self.walk(arg)).collect::<Option<_>>()?;
        self.call(&program.functions[index], Frame::default(), given)
    }

    /// Walks the calls that a built-in function makes of a named or inline function, with one of `items` each.
    fn callback(&mut self, function: &Plan, items: Stored) -> Option<Stored> {
        let program = self.program;
        let mut frame = Frame::default();
        let function = match &function.op {
            Op::FunctionRef(FunctionRef::User(index)) => &program.functions[*index],
            Op::Closure(function, captures) => {
                let captured = |(outer, inner): &(Slot, Slot)| Some((*inner, self.frame.slots.get(outer)?.clone()));
                frame.slots.extend(captures.iter().filter_map(captured));
                function
            }
            _ => return None,
        };
        self.call(function, frame, vec![items])
    }

    fn call(&mut self, function: &FunctionPlan, mut frame: Frame, given: Vec<Stored>) -> Option<Stored> {
        for (slot, (stored, wanted)) in given.into_iter().zip(&function.params).enumerate() {
            frame.slots.insert(slot, self.converted(stored, wanted.as_ref())?);
        }
        if self.reading.is_fragment() && frame.slots.values().all(Stored::is_nothing) {
            return Some(Stored::default());
        }
        let result = self.enter(frame, function.body.as_ref()?)?;
        self.converted(result, function.result.as_ref())
    }

    /// Walks a call of `sort`, `filter` or `for-each`.
    fn higher_order(&mut self, name: &str, args: &[Plan]) -> Option<Stored> {
        let items = self.walk(args.first()?)?;
        let (collation, function) = if name == "sort" { (args.get(1), args.get(2)) } else { (None, args.get(1)) };
        collation.into_iter().try_for_each(|collation| self.read(collation))?;
        let results = match function {
            Some(function) => self.callback(function, items.clone())?,
            None => items.clone(),
        };
        if name == "for-each" { Some(results) } else { self.keep_content(&results).map(|()| items) }
    }

    fn builtin(&mut self, builtin: &Builtin, args: &[Plan]) -> Option<Stored> {
        let entry = builtin.entry;
        let is_doc = self.reading == Reading::Doc;
        let is_collections = self.reading == Reading::Collections;
        let standard = if entry.namespace == FN_NAMESPACE { entry.local } else { "" };
        if is_collections && matches!(standard, "sort" | "filter" | "for-each") {
            return self.higher_order(standard, args);
        }
        let mut given = args.iter().map(|arg| self.walk(arg)).collect::<Option<Vec<_>>>()?;
        if is_doc && standard == "doc" || is_collections && standard == "collection" {
            return given.iter().try_for_each(|uri| self.keep_content(uri)).map(|()| Stored::documents());
        }
        let is_full_text = entry.namespace == FULL_TEXT_NAMESPACE;
        self.tells_documents_apart |= is_full_text && matches!(entry.local, WORDS | WORD_COUNTS);
        // Highlighting makes new nodes, but only from the content of its arguments.
        let may_call = entry.depends_on(Depends::Call) && !(is_collections && is_full_text);
        if !self.reading.is_fragment() && (may_call || entry.depends_on(Depends::Documents)) {
            return None;
        }
        let of_map = if is_collections && entry.namespace == MAP_NAMESPACE { entry.local } else { "" };
        if reads_focus(builtin, args.len()) && !self.frame.focus.is_nothing() {
            // The functions below that take the context item do so in place of their only argument.
            given = args.is_empty().then(|| vec![self.frame.focus.clone()])?;
        }
        let mut result = Stored::default();
        for (at, stored) in given.into_iter().enumerate().filter(|(_, stored)| !stored.is_nothing()) {
            match (standard, at) {
                ("head" | "tail" | "reverse" | "unordered" | "subsequence" | "remove", 0)
                | ("zero-or-one" | "one-or-more" | "exactly-one", 0) => result = stored,
                ("document-uri", _) if !is_doc => {}
                ("local-name" | "namespace-uri", _) if !stored.documents => {}
                ("name" | "node-name", _) if !stored.documents && !stored.ancestors && stored.enclosing.is_empty() => {}
                ("string" | "data", _) => self.keep_content(&stored)?,
                _ if matches!((of_map, at), ("merge" | "get", 0) | ("entry", 1)) => result = stored,
                _ if matches!((of_map, at), ("contains" | "keys" | "size", 0)) => {}
                _ if is_vector_function(entry) => self.keep_content(&stored)?,
                _ if is_full_text => {
                    self.keep_content(&stored)?;
                    if is_collections && !matches!(builtin.result.item, ItemType::Atomic(_)) {
                        result = Stored::complete();
                    }
                }
                _ if !args.is_empty() || matches!(standard, "number" | "string-length" | "normalize-space") => {
                    matches!(builtin.param(at).item, ItemType::Atomic(_)).then(|| self.keep_content(&stored))??;
                }
                _ => return None,
            }
        }
        Some(result)
    }
}

const fn is_downward(axis: Axis) -> bool {
    matches!(axis, Axis::Child | Axis::Descendant | Axis::DescendantOrSelf | Axis::SelfNode | Axis::Attribute)
}

const fn is_condition(predicate: &Predicate) -> bool {
    matches!(predicate, Predicate::Condition(_))
}

fn exact_name(axis: Axis, test: &StepTest) -> Option<&QName> {
    match name_test(axis, test)? {
        NameTest::Name(name) => Some(name),
        _ => None,
    }
}

/// For each step of a path: whether it loses no relevant node in a projection, even without kept content. That holds for
/// a step by name, and for a wildcard whose nodes matter only if a named node is below them, as in `*/total` and
/// `*[@id = 1]`.
fn exact_steps(steps: &[Step]) -> Vec<bool> {
    let mut exact = vec![false; steps.len() + 1];
    for (at, step) in steps.iter().enumerate().rev() {
        let Step::Axis { axis, test, predicates } = step else { continue };
        let needs_part =
            |predicate: &Predicate| matches!(predicate, Predicate::Condition(plan) if needs_named_node(plan));
        let is_passed = matches!(axis, Axis::Child | Axis::Descendant | Axis::DescendantOrSelf)
            && (name_test(*axis, test).is_some() || matches!(test, StepTest::Kind(KindTest::Node)))
            && predicates.iter().all(is_condition)
            && (exact[at + 1] || predicates.iter().any(needs_part));
        exact[at] = is_passed || is_downward(*axis) && exact_name(*axis, test).is_some();
    }
    exact
}

/// Whether a condition is false unless a node of a known name is at or below the context node.
fn needs_named_node(condition: &Plan) -> bool {
    let is_named = |plan: &Plan| match &plan.op {
        Op::Path(base, steps) => {
            base.as_ref().is_none_or(|base| matches!(base.op, Op::ContextItem)) && exact_steps(steps)[0]
        }
        _ => false,
    };
    match &condition.op {
        Op::And(parts) => parts.iter().any(needs_named_node),
        Op::Or(parts) => parts.iter().all(needs_named_node),
        Op::GeneralCompare(_, left, right, _) | Op::ValueCompare(_, left, right, _) => {
            is_named(left) || is_named(right)
        }
        Op::Exists(operand, true) => is_named(operand),
        _ => is_named(condition),
    }
}
