//! Which nodes of the document an expression selects, and how it converts their values.
//!
//! Soundness: if [`Scope::items`] describes an expression, then every item of every result is a node at the described
//! place in the fragment's document, the converted value of such a node, or, with [`Items::has_default`], the value that
//! stands in for a missing one. The description may fit more nodes than the expression selects.

use super::typed_values::ANY_ELEMENT;
use crate::compile::plan::{Builtin, Clause, Op, Plan, Predicate, SetOp, Slot, Step, StepTest};
use crate::context::{CODEPOINT_COLLATION, DATABASE_NAMESPACE, FN_NAMESPACE, SLEEPYCAT_NAMESPACE, StaticContext};
use crate::functions::signature::Depends;
use crate::limits::CONDITION_PARENTS_MAX;
use phoenixmldb_xdm::axes::Axis;
use phoenixmldb_xdm::types::{ItemType, KindTest, NameTest, Occurrence, SequenceType};
use phoenixmldb_xdm::{Atomic, AtomicType, Item, QName, Sequence};
use std::collections::HashMap;

/// The local name and the arguments of a call of a function in the namespace `fn`.
pub(super) fn standard_call(plan: &Plan) -> Option<(&'static str, &[Plan])> {
    match &plan.op {
        Op::CallBuiltin(builtin, args, _) if builtin.entry.namespace == FN_NAMESPACE => {
            Some((builtin.entry.local, args))
        }
        _ => None,
    }
}

/// Whether a call of a built-in function may read the focus.
pub(super) fn reads_focus(builtin: &Builtin, arguments: usize) -> bool {
    let always = builtin.params.is_empty() || matches!(builtin.entry.local, "metadata" | "function-lookup");
    builtin.entry.depends_on(Depends::Focus) && (always || arguments < builtin.params.len())
}

/// Whether the default collation compares codepoints.
pub(super) fn compares_codepoints(context: &StaticContext) -> bool {
    context.collation_uri(&context.default_collation) == CODEPOINT_COLLATION
}

/// The value of an atomic constant.
pub(super) const fn constant(plan: &Plan) -> Option<&Atomic> {
    match &plan.op {
        Op::Const(Sequence::One(Item::Atomic(value))) => Some(value),
        _ => None,
    }
}

/// The test that a step applies to the names of elements or, on the attribute axis, of attributes. `None`: it tests for
/// other nodes.
pub(super) fn name_test(axis: Axis, test: &StepTest) -> Option<&NameTest> {
    match test {
        StepTest::Name(name) => Some(name),
        StepTest::Kind(KindTest::Element(name, None)) if axis != Axis::Attribute => Some(name),
        StepTest::Kind(KindTest::Attribute(name, None)) if axis == Axis::Attribute => Some(name),
        StepTest::Kind(_) => None,
    }
}

/// A name without the prefix that the query happened to use.
pub(super) fn expanded(name: &QName) -> QName {
    QName::new("", name.uri.clone(), name.local.clone())
}

/// Whether an element with these ancestors, the nearest first, can occur in a JSON document.
pub(super) fn is_json_path(name: &QName, parents: &[QName], is_rooted: bool) -> bool {
    let outermost = parents.last().unwrap_or(name);
    parents.iter().chain([name]).all(|name| name.uri.is_empty())
        && (!is_rooted || matches!(outermost.local.as_str(), "map" | "array"))
}

/// Whether a predicate selects at most one item.
pub(super) const fn is_position(predicate: &Predicate) -> bool {
    matches!(predicate, Predicate::Position(_) | Predicate::Last)
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(super) enum Kind {
    Document,
    Element,
    Attribute,
    /// Text children of the described element.
    Text,
    /// Text nodes at any depth below the described element, which may be [`ANY_ELEMENT`].
    DescendantText,
    /// An entry of the document's metadata. The name is its key.
    Metadata,
    #[default]
    Unknown,
}

/// Where nodes are in a document. The default is anywhere.
#[derive(Clone, Debug, Default)]
pub(super) struct Place {
    pub(super) kind: Kind,
    pub(super) name: Option<QName>,
    /// Only the local part of the name is known.
    pub(super) any_namespace: bool,
    /// The names of the ancestors, nearest first, as far as they are known without a gap.
    pub(super) parents: Vec<QName>,
    /// Whether `parents` reaches the root.
    pub(super) is_rooted: bool,
    /// The test of every step from the document node, if all are child or attribute steps. Unlike `parents`, it can have wildcards.
    pub(super) route: Option<Vec<NameTest>>,
}

/// Ignores the routes, so that `a/*/b = 1 or a//b = 2` is still one requirement. [`Place::union`] reconciles them.
impl PartialEq for Place {
    fn eq(&self, other: &Self) -> bool {
        (self.kind, &self.name, self.any_namespace, &self.parents, self.is_rooted)
            == (other.kind, &other.name, other.any_namespace, &other.parents, other.is_rooted)
    }
}

impl Eq for Place {}

impl Place {
    pub(super) fn document() -> Self {
        Self { kind: Kind::Document, route: Some(Vec::new()), ..Self::default() }
    }

    pub(super) fn step(&self, axis: Axis, test: &StepTest) -> Self {
        if axis == Axis::SelfNode && self.name.is_some() {
            return self.clone();
        }
        let is_downwards = matches!(axis, Axis::Child | Axis::Attribute);
        let above = self.route.as_ref().filter(|route| is_downwards && route.len() <= CONDITION_PARENTS_MAX);
        let route = above.zip(name_test(axis, test)).map(|(above, test)| above.iter().chain([test]).cloned().collect());
        let found = self.named_step(axis, test);
        if found.kind == Kind::Text { found } else { Self { route, ..found } }
    }

    fn named_step(&self, axis: Axis, test: &StepTest) -> Self {
        let (name, any_namespace) = match name_test(axis, test) {
            Some(NameTest::Name(name)) => (expanded(name), false),
            Some(NameTest::Local(local)) => (QName::local(local.clone()), true),
            None if matches!(test, StepTest::Kind(KindTest::Text)) => return self.text_nodes(axis),
            _ => return Self::default(),
        };
        let kind = if axis == Axis::Attribute { Kind::Attribute } else { Kind::Element };
        let mut found = Self { kind, name: Some(name), any_namespace, ..Self::default() };
        match (axis, self.kind, &self.name) {
            (Axis::Child, Kind::Document, _) => found.is_rooted = true,
            (Axis::SelfNode, Kind::Element, None) => found.is_rooted = self.is_rooted,
            (Axis::Child | Axis::Attribute, Kind::Element, Some(parent)) if !self.any_namespace => {
                found.parents =
                    [parent].into_iter().chain(&self.parents).take(CONDITION_PARENTS_MAX).cloned().collect();
                found.is_rooted = self.is_rooted && self.parents.len() < CONDITION_PARENTS_MAX;
            }
            _ => {}
        }
        found
    }

    fn text_nodes(&self, axis: Axis) -> Self {
        let is_named = self.kind == Kind::Element && self.name.is_some();
        match axis {
            Axis::Child if is_named => Self { kind: Kind::Text, ..self.clone() },
            Axis::Descendant | Axis::DescendantOrSelf if is_named => {
                Self { kind: Kind::DescendantText, ..self.clone() }
            }
            _ => {
                let name = Some(QName::local(ANY_ELEMENT));
                Self { kind: Kind::DescendantText, name, any_namespace: true, ..Self::default() }
            }
        }
    }

    /// Whether the nodes may be those of a JSON document.
    pub(super) fn may_be_json(&self) -> bool {
        let Some(name) = &self.name else { return false };
        matches!(self.kind, Kind::Element | Kind::Text) && is_json_path(name, &self.parents, self.is_rooted)
    }

    /// A place that includes both.
    pub(super) fn union(mut self, other: &Self) -> Self {
        let either = |(own, theirs): (NameTest, &NameTest)| if own == *theirs { own } else { NameTest::Any };
        let routes = self.route.take().zip(other.route.as_ref()).filter(|(own, theirs)| own.len() == theirs.len());
        self.route = routes.map(|(own, theirs)| own.into_iter().zip(theirs).map(either).collect());
        if (self.kind, &self.name, self.any_namespace) != (other.kind, &other.name, other.any_namespace) {
            return Self { route: self.route, ..Self::default() };
        }
        self.is_rooted &= other.is_rooted && self.parents == other.parents;
        let common = self.parents.iter().zip(&other.parents).take_while(|(one, other)| one == other).count();
        self.parents.truncate(common);
        self
    }
}

/// What an expression makes of a node.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Conversion {
    /// Nothing: the item is the node.
    Node,
    /// Its untyped value.
    Untyped,
    /// Its value as a string.
    Text,
    /// That string in lower case.
    LowerCase,
    /// A prefix of that string, possibly the empty one.
    Prefix,
    /// A string that consists of whole tokens of that string, possibly none, and whitespace.
    Tokens,
    /// Its value cast to a numeric type other than `xs:float`, a date, a date and time, or a boolean.
    Cast(AtomicType),
}

/// An expression that converts the value of its operand.
pub(super) struct Converting<'p> {
    pub(super) conversion: Conversion,
    /// `None`: the context item.
    pub(super) operand: Option<&'p Plan>,
    /// How many items the operand may have without an error.
    pub(super) occurrence: Occurrence,
    /// Whether an empty operand gives the empty string or NaN.
    pub(super) has_default: bool,
    /// Whether it takes the string value of a node instead of atomizing it.
    is_string_value: bool,
}

impl<'p> Converting<'p> {
    pub(super) fn of(plan: &'p Plan) -> Option<Self> {
        let cast = match &plan.op {
            Op::Cast(operand, target, is_optional, _) => {
                Some((&**operand, *target, if *is_optional { Occurrence::Optional } else { Occurrence::One }))
            }
            _ => function_conversion(plan),
        };
        if let Some((operand, target, occurrence)) = cast {
            let conversion = match target {
                AtomicType::AnyAtomic => Conversion::Untyped,
                AtomicType::String => Conversion::Text,
                AtomicType::Double | AtomicType::Date | AtomicType::DateTime | AtomicType::Boolean => {
                    Conversion::Cast(target)
                }
                _ if target.derives_from(AtomicType::Decimal) => Conversion::Cast(target),
                _ => return None,
            };
            return Some(Self {
                conversion,
                operand: Some(operand),
                occurrence,
                has_default: false,
                is_string_value: false,
            });
        }
        let (name, args) = standard_call(plan)?;
        let conversion = match (name, args) {
            ("data", _) => Conversion::Untyped,
            ("string", _) => Conversion::Text,
            ("lower-case", [_]) => Conversion::LowerCase,
            ("number", _) => Conversion::Cast(AtomicType::Double),
            ("substring", [_, start, _]) if constant(start)?.to_double() == Some(1.0) => Conversion::Prefix,
            ("substring-before", _) => Conversion::Prefix,
            _ => return None,
        };
        let occurrence = if name == "data" { Occurrence::Any } else { Occurrence::Optional };
        Some(Self {
            conversion,
            operand: args.first(),
            occurrence,
            has_default: name != "data",
            is_string_value: name == "string",
        })
    }
}

/// Recognises `(function($value as T) { $value })(operand)` for an atomic type, which is how the planner writes the
/// argument of a function that it has inlined.
pub(super) fn function_conversion(plan: &Plan) -> Option<(&Plan, AtomicType, Occurrence)> {
    let Op::CallDynamic(function, args) = &plan.op else { return None };
    let (Op::Closure(function, _), [Some(operand)]) = (&function.op, args.as_slice()) else { return None };
    let [Some(SequenceType { item: ItemType::Atomic(target), occurrence })] = function.params.as_slice() else {
        return None;
    };
    let is_identity = function.result.is_none() && matches!(function.body.as_ref()?.op, Op::Local(0));
    is_identity.then_some((operand, *target, *occurrence))
}

/// The items of an expression.
#[derive(Clone, Debug)]
pub(super) struct Items {
    pub(super) place: Place,
    pub(super) conversion: Conversion,
    /// An item may be the empty string or NaN although there is no node.
    pub(super) has_default: bool,
    /// The items come from the string values of the nodes, which for a JSON array is not the value of an item.
    pub(super) is_string_value: bool,
    /// There is at most one item, or the expression fails.
    pub(super) is_single: bool,
    /// There is at least one item.
    is_present: bool,
    /// Within one tuple, expressions with the same identity are made of the same nodes.
    pub(super) identity: usize,
}

impl Items {
    fn converted(self, converting: &Converting<'_>) -> Option<Self> {
        let conversion = match (self.conversion, converting.conversion) {
            (Conversion::Node, Conversion::Untyped) => return Some(Self { conversion: Conversion::Untyped, ..self }),
            (_, Conversion::Untyped) => return Some(self),
            (Conversion::Node | Conversion::Untyped | Conversion::Text, next) => next,
            (Conversion::Prefix, Conversion::Text | Conversion::Prefix) => Conversion::Prefix,
            (Conversion::Tokens, Conversion::Text) => Conversion::Tokens,
            (Conversion::LowerCase, Conversion::Text | Conversion::LowerCase) => Conversion::LowerCase,
            (Conversion::Prefix | Conversion::Tokens | Conversion::LowerCase | Conversion::Cast(_), _) => return None,
        };
        let has_default = self.has_default || converting.has_default && !self.is_present;
        let is_single = self.is_single || !converting.occurrence.accepts_many();
        let is_string_value = self.is_string_value || converting.is_string_value && self.conversion == Conversion::Node;
        Some(Self { conversion, has_default, is_string_value, is_single, ..self })
    }

    /// The items after they have been divided at whitespace, or their whitespace has been normalized.
    pub(super) fn into_tokens(self) -> Option<Self> {
        let is_whole =
            matches!(self.conversion, Conversion::Node | Conversion::Untyped | Conversion::Text | Conversion::Tokens);
        is_whole.then_some(Self { conversion: Conversion::Tokens, ..self })
    }
}

/// The usual patterns for `fn:tokenize` that match nothing but whitespace.
const WHITESPACE_PATTERNS: [&str; 6] = [r"\s+", r"\s", r"[\s]+", " ", " +", "[ ]+"];

/// Whether the arguments that follow the input of `fn:tokenize` divide it only at whitespace.
fn divides_at_whitespace(arguments: &[Plan]) -> bool {
    match arguments {
        [] => true,
        [pattern] => {
            constant(pattern).and_then(Atomic::as_text).is_some_and(|text| WHITESPACE_PATTERNS.contains(&text.as_str()))
        }
        _ => false,
    }
}

/// What the variables and the context item hold at a point of the fragment's body. Slots are never reused, so nothing
/// has to go out of scope.
pub(super) struct Scope {
    variables: HashMap<Slot, Items>,
    /// `None`: the context item may be anything.
    pub(super) focus: Option<Items>,
    /// The identities of the nodes that steps lead to, by the identity of their origin.
    steps: HashMap<(usize, String), usize>,
    identities: usize,
}

impl Scope {
    pub(super) fn new(documents: Slot) -> Self {
        let mut scope = Self { variables: HashMap::new(), focus: None, steps: HashMap::new(), identities: 0 };
        let items = scope.nodes_at(Place::document());
        scope.variables.insert(documents, items);
        scope
    }

    fn new_identity(&mut self) -> usize {
        self.identities += 1;
        self.identities
    }

    fn nodes_at(&mut self, place: Place) -> Items {
        let identity = self.new_identity();
        Items {
            place,
            conversion: Conversion::Node,
            has_default: false,
            is_string_value: false,
            is_single: false,
            is_present: false,
            identity,
        }
    }

    /// Any one of the items, as a loop or a predicate sees it.
    pub(super) fn one_of(&mut self, items: &Items) -> Items {
        Items { is_single: true, is_present: true, identity: self.new_identity(), ..items.clone() }
    }

    /// Some of the items.
    fn some_of(&mut self, items: Items, is_single: bool) -> Items {
        Items { is_single, is_present: false, identity: self.new_identity(), ..items }
    }

    pub(super) fn bind(&mut self, slot: Slot, value: &Plan) {
        let items = self.items(value);
        self.variables.extend(items.map(|items| (slot, items)));
    }

    /// Binds the variable of a clause. `None`: the clause rebinds or reorganizes tuples, so that the variables bound
    /// before it may mean something else after it.
    pub(super) fn bind_clause(&mut self, clause: &Clause) -> Option<()> {
        match clause {
            Clause::For { slot, allowing_empty, input, .. } => {
                let one = self.items(input).map(|items| Items { is_present: !allowing_empty, ..self.one_of(&items) });
                self.variables.extend(one.map(|one| (*slot, one)));
            }
            Clause::Let { slot, value, .. } => self.bind(*slot, value),
            Clause::Where(_) | Clause::OrderBy { .. } => {}
            _ => return None,
        }
        Some(())
    }

    /// `None`: the expression may give anything else.
    pub(super) fn items(&mut self, plan: &Plan) -> Option<Items> {
        if let Some(converting) = Converting::of(plan) {
            return self.operand(converting.operand)?.converted(&converting);
        }
        match &plan.op {
            Op::Local(slot) => self.variables.get(slot).cloned(),
            Op::ContextItem => self.focus.clone(),
            Op::Root => self.node(None).map(|_| self.nodes_at(Place::document())),
            Op::Path(base, steps) => {
                let start = self.operand(base.as_deref())?;
                steps.iter().try_fold(start, |from, step| self.step(&from, step))
            }
            Op::SimpleMap(input, each) => self.items(input).and_then(|input| self.mapped(&input, each)),
            Op::Filter(base, predicates) => {
                let base = self.items(base)?;
                let is_single = base.is_single || predicates.iter().any(is_position);
                Some(self.some_of(base, is_single))
            }
            Op::TreatAs(operand, _) | Op::Convert(operand, SequenceType { item: ItemType::Kind(_), .. }) => {
                self.items(operand)
            }
            Op::Let(slot, _, value, body) => {
                self.bind(*slot, value);
                self.items(body)
            }
            Op::Flwor(clauses, result) => {
                clauses.iter().try_for_each(|clause| self.bind_clause(clause))?;
                self.items(result).map(|items| self.some_of(items, false))
            }
            Op::If(_, then, otherwise) => self.union([&**then, &**otherwise]),
            Op::Sequence(parts) | Op::Set(SetOp::Union, parts) => self.union(parts),
            Op::Set(_, parts) => self.union(parts.first()),
            Op::CallBuiltin(builtin, args, _) => self.call(builtin, args),
            _ => None,
        }
    }

    /// The items of an operand, or else the context item.
    pub(super) fn operand(&mut self, operand: Option<&Plan>) -> Option<Items> {
        match operand {
            Some(operand) => self.items(operand),
            None => self.focus.clone(),
        }
    }

    pub(super) fn node(&mut self, operand: Option<&Plan>) -> Option<Items> {
        self.operand(operand).filter(|items| items.conversion == Conversion::Node)
    }

    pub(super) fn step(&mut self, from: &Items, step: &Step) -> Option<Items> {
        let (axis, test, predicates) = match step {
            _ if from.conversion != Conversion::Node => return None,
            Step::Axis { axis, test, predicates } => (*axis, test, predicates),
            Step::Each(each) => return self.mapped(from, each),
            Step::Route(..) => return None,
        };
        let mut found = self.nodes_at(from.place.step(axis, test));
        if leads_to_root_element(step) {
            found.place =
                Place { kind: Kind::Element, is_rooted: true, route: Some(vec![NameTest::Any]), ..Place::default() };
        }
        let is_attribute = found.place.kind == Kind::Attribute && !found.place.any_namespace;
        found.is_single = from.is_single && (is_attribute || predicates.iter().any(is_position));
        if predicates.iter().all(is_position) {
            let key = (from.identity, format!("{axis:?}{test:?}{predicates:?}"));
            found.identity = *self.steps.entry(key).or_insert(found.identity);
        }
        Some(found)
    }

    /// The items of `input ! each`.
    fn mapped(&mut self, input: &Items, each: &Plan) -> Option<Items> {
        let one = self.one_of(input);
        let own = one.identity;
        let outer = self.focus.replace(one);
        let found = self.items(each);
        self.focus = outer;
        let found = found?;
        let identity = if found.identity == own { input.identity } else { self.new_identity() };
        let is_single = input.is_single && found.is_single;
        Some(Items { is_single, is_present: input.is_present && found.is_present, identity, ..found })
    }

    fn union<'p>(&mut self, parts: impl IntoIterator<Item = &'p Plan>) -> Option<Items> {
        let mut parts =
            parts.into_iter().filter(|part| !matches!(part.op, Op::Const(Sequence::Empty | Sequence::Null)));
        let mut all = self.items(parts.next()?)?;
        for part in parts {
            let next = self.items(part).filter(|next| next.conversion == all.conversion)?;
            all.place = all.place.union(&next.place);
            all.has_default |= next.has_default;
            all.is_string_value |= next.is_string_value;
        }
        Some(self.some_of(all, false))
    }

    fn call(&mut self, builtin: &Builtin, args: &[Plan]) -> Option<Items> {
        match (builtin.entry.namespace, builtin.entry.local) {
            (FN_NAMESPACE, "exactly-one" | "zero-or-one") => Some(Items { is_single: true, ..self.items(&args[0])? }),
            (FN_NAMESPACE, name @ ("head" | "tail" | "reverse" | "unordered" | "subsequence" | "one-or-more")) => {
                self.items(&args[0]).map(|items| self.some_of(items, name == "head"))
            }
            (FN_NAMESPACE, "root") => self.node(args.first()).map(|_| self.nodes_at(Place::document())),
            (FN_NAMESPACE, "id" | "element-with-id") => self.node(args.get(1)).map(|_| self.nodes_at(Place::default())),
            (FN_NAMESPACE, "tokenize") if divides_at_whitespace(&args[1..]) => {
                self.items(&args[0])?.into_tokens().map(|tokens| self.some_of(tokens, false))
            }
            (FN_NAMESPACE, "normalize-space") => {
                let tokens = self.operand(args.first())?.into_tokens()?;
                let is_string_value = tokens.is_string_value || args.is_empty();
                Some(Items {
                    has_default: tokens.has_default || !tokens.is_present,
                    is_string_value,
                    is_single: true,
                    ..tokens
                })
            }
            (DATABASE_NAMESPACE | SLEEPYCAT_NAMESPACE, "metadata") | (FN_NAMESPACE, "doc-metadata") => {
                let (key, node) = args.split_last()?;
                self.node(node.first())?;
                // Keys with this prefix are computed by the database, and no index has them.
                let key = constant(key)?.as_text().filter(|key| !key.starts_with("dbxml:"))?;
                let place = Place { kind: Kind::Metadata, name: Some(QName::local(key.clone())), ..Place::default() };
                Some(Items { conversion: Conversion::Untyped, ..self.nodes_at(place) })
            }
            _ => None,
        }
    }
}

/// Whether a step is `ancestor-or-self::*[last()]`.
pub(super) fn leads_to_root_element(step: &Step) -> bool {
    matches!(step, Step::Axis { axis: Axis::AncestorOrSelf, test: StepTest::Name(NameTest::Any), predicates }
        if matches!(predicates[..], [Predicate::Last]))
}
