//! Prints expressions. An operand is put in parentheses unless it is a primary expression or a path.

use super::printer::{Printer, Variable};
use crate::compile::plan::{
    Builtin, Catch, Clause, FunctionPlan, FunctionRef, Key, NodeOp, Op, Plan, Predicate, SetOp, Step, StepTest,
};
use crate::compile::reads;
use crate::context::{DecimalFormat, LOCAL_NAMESPACE, StaticContext};
use crate::fragment::DOCUMENTS_REFERENCE;
use crate::stack::deeper;
use phoenixmldb_xdm::atomic::{arithmetic, compare};
use phoenixmldb_xdm::axes::Axis;
use phoenixmldb_xdm::error::ERROR_NAMESPACE;
use phoenixmldb_xdm::types::ItemType;
use phoenixmldb_xdm::{AtomicType, Item};

const ERROR_VARIABLES: [&str; 7] =
    ["code", "description", "value", "module", "line-number", "column-number", "additional"];

/// The general and the value comparison.
const fn comparison(op: compare::Op) -> [&'static str; 2] {
    match op {
        compare::Op::Eq => ["=", "eq"],
        compare::Op::Ne => ["!=", "ne"],
        compare::Op::Lt => ["<", "lt"],
        compare::Op::Le => ["<=", "le"],
        compare::Op::Gt => [">", "gt"],
        compare::Op::Ge => [">=", "ge"],
    }
}

const fn axis_name(axis: Axis) -> &'static str {
    match axis {
        Axis::Child => "child",
        Axis::Descendant => "descendant",
        Axis::DescendantOrSelf => "descendant-or-self",
        Axis::Attribute => "attribute",
        Axis::SelfNode => "self",
        Axis::Parent => "parent",
        Axis::Ancestor => "ancestor",
        Axis::AncestorOrSelf => "ancestor-or-self",
        Axis::FollowingSibling => "following-sibling",
        Axis::PrecedingSibling => "preceding-sibling",
        Axis::Following => "following",
        Axis::Preceding => "preceding",
    }
}

const fn is_primary(op: &Op) -> bool {
    matches!(
        op,
        Op::Const(_)
            | Op::Local(_)
            | Op::Global(_)
            | Op::ContextItem
            | Op::Position
            | Op::Last
            | Op::Root
            | Op::Sequence(_)
            | Op::Not(_)
            | Op::Boolean(_)
            | Op::Exists(..)
            | Op::Count(_)
            | Op::Join(_)
            | Op::Cast(_, _, true, _)
            | Op::CallBuiltin(..)
            | Op::CallUser(..)
            | Op::TailCall(_)
            | Op::SquareArray(_)
    )
}

impl Printer<'_> {
    /// Prints the computed variables and the functions of the fragment.
    pub(super) fn declarations(&mut self) -> Option<()> {
        let parts = self.parts;
        for (index, variable) in parts.variables.iter().enumerate() {
            if let Variable::Computed(definition) = variable {
                self.write(&format!("declare variable ${} := ", self.globals[index]));
                self.slots.clear();
                self.expression(definition.as_ref()?)?;
                self.write("; ");
            }
        }
        for (index, function) in &parts.functions {
            let name = self.user_function(*index);
            self.write(&format!("declare function {name}"));
            self.slots.clear();
            self.function = Some(*index);
            self.function(function)?;
            self.write("; ");
        }
        Some(())
    }

    fn user_function(&mut self, index: usize) -> String {
        self.function_name(LOCAL_NAMESPACE, &format!("f{index}"))
    }

    fn function(&mut self, function: &FunctionPlan) -> Option<()> {
        self.write("(");
        self.separated(function.params.iter().enumerate(), ", ", |this, (slot, declared)| {
            this.bind(slot);
            this.declared_type(declared.as_ref())
        })?;
        self.write(")");
        self.declared_type(function.result.as_ref())?;
        self.write(" ");
        self.enclosed("{ ", function.body.as_ref()?, " }")
    }

    pub(super) fn enclosed(&mut self, before: &str, plan: &Plan, after: &str) -> Option<()> {
        self.write(before);
        self.expression(plan)?;
        self.write(after);
        Some(())
    }

    fn primary(&mut self, plan: &Plan) -> Option<()> {
        if is_primary(&plan.op) { self.expression(plan) } else { self.enclosed("(", plan, ")") }
    }

    fn operand(&mut self, plan: &Plan) -> Option<()> {
        if matches!(plan.op, Op::Path(..) | Op::Filter(..)) { self.expression(plan) } else { self.primary(plan) }
    }

    fn infix<'e>(&mut self, operands: impl IntoIterator<Item = &'e Plan>, operator: &str) -> Option<()> {
        self.separated(operands, &format!(" {operator} "), Self::operand)
    }

    fn list<'e>(&mut self, before: &str, plans: impl IntoIterator<Item = &'e Plan>, after: &str) -> Option<()> {
        self.write(before);
        self.separated(plans, ", ", Self::expression)?;
        self.write(after);
        Some(())
    }

    fn postfix(&mut self, operand: &Plan, text: &str) -> Option<()> {
        self.operand(operand)?;
        self.write(text);
        Some(())
    }

    pub(super) fn expression(&mut self, plan: &Plan) -> Option<()> {
        if plan.span.end > 0 {
            self.origins.push((self.text.len(), plan.span));
        }
        deeper(|| self.operation(&plan.op))
    }

    fn operation(&mut self, op: &Op) -> Option<()> {
        let text = match op {
            Op::Const(value) if value.is_empty() => "()".to_owned(),
            Op::Const(value) => match value.single()? {
                Item::Atomic(value) => self.literal(&value)?,
                Item::Node(_) | Item::Function(_) => return None,
            },
            Op::Local(slot) => {
                let reference = format!("${}", self.slots.get(slot)?);
                if reference == DOCUMENTS_REFERENCE {
                    self.documents_ends.push(self.text.len() + reference.len());
                }
                reference
            }
            Op::Global(index) => format!("${}", self.globals[*index]),
            Op::ContextItem => ".".to_owned(),
            Op::Position => "position()".to_owned(),
            Op::Last => "last()".to_owned(),
            Op::Root => "(/)".to_owned(),
            Op::FunctionRef(FunctionRef::Builtin(builtin, arity, context)) => {
                format!("{}#{arity}", self.builtin(builtin, *arity, context)?)
            }
            Op::FunctionRef(FunctionRef::User(index)) => {
                format!("{}#{}", self.user_function(*index), self.parts.functions.get(index)?.params.len())
            }
            Op::FunctionRef(FunctionRef::Constructor(target, context)) => {
                format!("{}#1", self.cast_target(*target, context)?)
            }
            other => return self.operator(other),
        };
        self.write(&text);
        Some(())
    }

    fn operator(&mut self, op: &Op) -> Option<()> {
        match op {
            Op::Sequence(parts) => self.list("(", parts, ")"),
            Op::Or(parts) => self.infix(parts, "or"),
            Op::And(parts) => self.infix(parts, "and"),
            Op::Concat(parts) => self.infix(parts, "||"),
            Op::Not(operand) => self.enclosed("not(", operand, ")"),
            Op::Boolean(operand) => self.enclosed("boolean(", operand, ")"),
            Op::Exists(operand, exists) => self.enclosed(if *exists { "exists(" } else { "empty(" }, operand, ")"),
            Op::Count(operand) => self.enclosed("count(", operand, ")"),
            Op::GeneralCompare(how, left, right, collation) | Op::ValueCompare(how, left, right, collation) => {
                self.has_collation(collation.is_some())?;
                self.infix([&**left, right], comparison(*how)[usize::from(matches!(op, Op::ValueCompare(..)))])
            }
            Op::NodeCompare(how, left, right) => {
                let operator = match how {
                    NodeOp::Is => "is",
                    NodeOp::Precedes => "<<",
                    NodeOp::Follows => ">>",
                };
                self.infix([&**left, right], operator)
            }
            Op::Arithmetic(how, left, right) => {
                let operator = match how {
                    arithmetic::Op::Add => "+",
                    arithmetic::Op::Subtract => "-",
                    arithmetic::Op::Multiply => "*",
                    arithmetic::Op::Div => "div",
                    arithmetic::Op::IDiv => "idiv",
                    arithmetic::Op::Mod => "mod",
                };
                self.infix([&**left, right], operator)
            }
            Op::Set(how, parts) => {
                let operator = match how {
                    SetOp::Union => "|",
                    SetOp::Intersect => "intersect",
                    SetOp::Except => "except",
                };
                self.infix(parts, operator)
            }
            Op::Range(first, last) => self.infix([&**first, last], "to"),
            Op::SimpleMap(input, each) => self.infix([&**input, each], "!"),
            Op::Sign(minus, operand) => {
                self.write(if *minus { "-" } else { "+" });
                self.operand(operand)
            }
            Op::Join(parts) => {
                self.write("concat(\"\", \"\"");
                parts.iter().try_for_each(|part| self.enclosed(", string-join(", part, ", \" \")"))?;
                self.write(")");
                Some(())
            }
            Op::Filter(base, predicates) => {
                self.primary(base)?;
                self.predicates(predicates)
            }
            Op::Path(base, steps) => self.path(base.as_deref(), steps),
            Op::SquareArray(members) => self.list("[", members, "]"),
            Op::CurlyArray(content) => self.enclosed("array { ", content, " }"),
            Op::Map(entries) => {
                self.write("map { ");
                self.separated(entries, ", ", |this, (key, value)| {
                    this.primary(key)?;
                    this.enclosed(" : ", value, "")
                })?;
                self.write(" }");
                Some(())
            }
            Op::Lookup(base, key) => {
                self.primary(base)?;
                match key {
                    Key::Wildcard => self.list("?*", [], ""),
                    Key::Values(keys) => self.enclosed("?(", keys, ")"),
                }
            }
            Op::Construct(construct, context) => self.constructor(construct, context),
            other => self.call_or_type_operator(other),
        }
    }

    fn call_or_type_operator(&mut self, op: &Op) -> Option<()> {
        match op {
            Op::CallBuiltin(builtin, arguments, context) => {
                let name = self.builtin(builtin, arguments.len(), context)?;
                self.list(&format!("{name}("), arguments, ")")
            }
            Op::CallUser(_, arguments) | Op::TailCall(arguments) => {
                let index = if let Op::CallUser(index, _) = op { *index } else { self.function? };
                let name = self.user_function(index);
                self.list(&format!("{name}("), arguments, ")")
            }
            Op::CallDynamic(function, arguments) => {
                self.enclosed("(", function, ")(")?;
                self.separated(arguments, ", ", |this, argument| match argument {
                    Some(argument) => this.expression(argument),
                    None => this.list("?", [], ""),
                })?;
                self.list(")", [], "")
            }
            Op::Closure(function, captures) => {
                let captured = captures.iter().map(|(outer, inner)| Some((*inner, self.slots.get(outer)?.clone())));
                let captured = captured.collect::<Option<_>>()?;
                let outer = std::mem::replace(&mut self.slots, captured);
                self.write("function");
                self.function(function)?;
                self.slots = outer;
                Some(())
            }
            Op::InstanceOf(operand, declared) | Op::TreatAs(operand, declared) => {
                let keyword = if matches!(op, Op::InstanceOf(..)) { "instance of" } else { "treat as" };
                let declared = self.sequence_type(declared)?;
                self.postfix(operand, &format!(" {keyword} {declared}"))
            }
            Op::Cast(operand, target, true, context) => {
                let name = self.cast_target(*target, context)?;
                self.enclosed(&format!("{name}("), operand, ")")
            }
            Op::Cast(operand, target, is_optional, context) | Op::Castable(operand, target, is_optional, context) => {
                let keyword = if matches!(op, Op::Cast(..)) { "cast" } else { "castable" };
                let name = self.cast_target(*target, context)?;
                self.postfix(operand, &format!(" {keyword} as {name}{}", if *is_optional { "?" } else { "" }))
            }
            Op::Convert(operand, declared) => {
                let name = self.sequence_type(declared)?;
                // For nodes, conversion is only a check, which the analyses of a shard can see through.
                match declared.item {
                    ItemType::Item | ItemType::Kind(_) => {
                        self.enclosed(&format!("let $checked as {name} := "), operand, " return $checked")
                    }
                    _ => self.enclosed(&format!("(function($value as {name}) {{ $value }})("), operand, ")"),
                }
            }
            other => self.control(other),
        }
    }

    fn control(&mut self, op: &Op) -> Option<()> {
        match op {
            Op::If(condition, then, otherwise) => {
                self.enclosed("if (", condition, ") then ")?;
                self.postfix(then, " else ")?;
                self.operand(otherwise)
            }
            Op::Let(slot, declared, value, body) => {
                self.write("let ");
                self.bind(*slot);
                self.declared_type(declared.as_ref())?;
                self.write(" := ");
                self.postfix(value, " return ")?;
                self.operand(body)
            }
            Op::Flwor(clauses, result) => {
                // The planner may have left a condition as the first clause.
                matches!(clauses.first()?, Clause::For { .. } | Clause::Let { .. }).then_some(())?;
                self.separated(clauses, " ", Self::clause)?;
                self.write(" return ");
                self.operand(result)
            }
            Op::Quantified(every, clauses, condition) => {
                self.write(if *every { "every " } else { "some " });
                self.separated(clauses, ", ", |this, clause| {
                    let Clause::For { slot, declared_type, input, .. } = clause else { return None };
                    this.bind(*slot);
                    this.declared_type(declared_type.as_ref())?;
                    this.write(" in ");
                    this.operand(input)
                })?;
                self.write(" satisfies ");
                self.operand(condition)
            }
            Op::Switch(operand, cases, default, collation) => {
                self.has_collation(collation.is_some())?;
                self.enclosed("switch (", operand, ")")?;
                for (values, result) in cases {
                    values.iter().try_for_each(|value| self.enclosed(" case (", value, ")"))?;
                    self.enclosed(" return (", result, ")")?;
                }
                self.enclosed(" default return (", default, ")")
            }
            Op::Typeswitch(operand, cases, default_slot, default) => {
                self.enclosed("typeswitch (", operand, ")")?;
                for (types, slot, result) in cases {
                    self.write(" case ");
                    if let Some(slot) = slot {
                        self.bind(*slot);
                        self.write(" as ");
                    }
                    let types = types.iter().map(|each| self.sequence_type(each)).collect::<Option<Vec<_>>>()?;
                    self.enclosed(&format!("{} return (", types.join(" | ")), result, ")")?;
                }
                self.write(" default ");
                default_slot.iter().for_each(|slot| self.bind(*slot));
                self.enclosed(" return (", default, ")")
            }
            Op::Try(body, catches) => {
                self.enclosed("try { ", body, " }")?;
                catches.iter().try_for_each(|catch| self.catch(catch))
            }
            _ => None,
        }
    }

    fn catch(&mut self, catch: &Catch) -> Option<()> {
        let tests: Vec<String> = catch.errors.iter().map(|test| self.name_test(test, false)).collect();
        self.write(&format!(" catch {} {{ ", tests.join(" | ")));
        for (slot, name) in
            catch.variables.iter().zip(ERROR_VARIABLES).filter(|(slot, _)| reads(&catch.body, **slot).0 > 0)
        {
            // A position would be one in the fragment.
            ERROR_VARIABLES[..3].contains(&name).then_some(())?;
            self.write("let ");
            self.bind(*slot);
            self.write(&format!(" := $Q{{{ERROR_NAMESPACE}}}{name} return "));
        }
        self.enclosed("", &catch.body, " }")
    }

    fn clause(&mut self, clause: &Clause) -> Option<()> {
        match clause {
            Clause::For { slot, declared_type, allowing_empty, position, input } => {
                self.write("for ");
                self.bind(*slot);
                self.declared_type(declared_type.as_ref())?;
                self.write(if *allowing_empty { " allowing empty" } else { "" });
                if let Some(position) = position {
                    self.write(" at ");
                    self.bind(*position);
                }
                self.write(" in ");
                self.operand(input)
            }
            Clause::Let { slot, declared_type, value } => {
                self.write("let ");
                self.bind(*slot);
                self.declared_type(declared_type.as_ref())?;
                self.write(" := ");
                self.operand(value)
            }
            Clause::Where(condition) => {
                self.write("where ");
                let is_comparison =
                    matches!(condition.op, Op::GeneralCompare(..) | Op::ValueCompare(..) | Op::And(_) | Op::Or(_));
                if is_comparison { self.expression(condition) } else { self.operand(condition) }
            }
            Clause::Count(slot) => {
                self.write("count ");
                self.bind(*slot);
                Some(())
            }
            Clause::OrderBy { keys, .. } => {
                self.write("order by ");
                self.separated(keys, ", ", |this, key| {
                    (!key.is_list).then_some(())?;
                    this.postfix(&key.key, if key.descending { " descending" } else { "" })?;
                    this.write(if key.empty_greatest { " empty greatest" } else { "" });
                    this.collation(key.collation_uri.as_ref());
                    Some(())
                })
            }
            Clause::GroupBy { keys, .. } => {
                self.write("group by ");
                self.separated(keys, ", ", |this, key| {
                    (!key.shadowed).then_some(())?;
                    this.bind(key.slot);
                    this.declared_type(key.declared_type.as_ref())?;
                    this.write(" := ");
                    this.operand(&key.value)?;
                    this.collation(key.collation_uri.as_ref());
                    Some(())
                })
            }
            Clause::Window(_) | Clause::Join(_) => None,
        }
    }

    fn path(&mut self, base: Option<&Plan>, steps: &[Step]) -> Option<()> {
        base.map_or(Some(()), |base| self.primary(base))?;
        for (index, step) in steps.iter().enumerate() {
            let is_first = index == 0 && base.is_none();
            self.write(if is_first { "" } else { "/" });
            let (axis, test, predicates) = match step {
                Step::Axis { axis, test, predicates } => (*axis, test, predicates),
                Step::Each(each) if !is_first => {
                    self.primary(each)?;
                    continue;
                }
                Step::Each(_) | Step::Route(..) => return None,
            };
            let text = match (axis, test) {
                (Axis::Child, StepTest::Name(name)) => self.name_test(name, true),
                (Axis::Attribute, StepTest::Name(name)) => format!("@{}", self.name_test(name, false)),
                (Axis::Descendant, StepTest::Name(name))
                    if !is_first && crate::compile::expressions::are_conditions(predicates) =>
                {
                    format!("/{}", self.name_test(name, true))
                }
                (_, StepTest::Name(name)) => format!("{}::{}", axis_name(axis), self.name_test(name, true)),
                (_, StepTest::Kind(kind)) => format!("{}::{}", axis_name(axis), self.kind_test(kind)),
            };
            self.write(&text);
            self.predicates(predicates)?;
        }
        Some(())
    }

    fn predicates(&mut self, predicates: &[Predicate]) -> Option<()> {
        predicates.iter().try_for_each(|predicate| match predicate {
            Predicate::Position(position) => self.list(&format!("[{position}]"), [], ""),
            Predicate::Last => self.list("[last()]", [], ""),
            // The compiler has to find that it is a condition again.
            Predicate::Condition(plan) if !crate::compile::is_condition(&plan.op) => {
                self.enclosed("[boolean(", plan, ")]")
            }
            Predicate::Condition(plan) | Predicate::General(plan) => self.enclosed("[", plan, "]"),
            Predicate::Lookup { .. } => None,
        })
    }

    fn cast_target(&mut self, target: AtomicType, context: &StaticContext) -> Option<String> {
        if target == AtomicType::QName {
            self.has_namespaces_of(context)?;
        }
        Some(self.type_name(target))
    }

    /// The name of a built-in function, if it does the same in the fragment.
    fn builtin(&mut self, builtin: &Builtin, arity: usize, context: &StaticContext) -> Option<String> {
        let main = &self.declarations.context;
        let has_default_formats = || {
            context.decimal_formats.iter().all(|(name, format)| name.is_none() && *format == DecimalFormat::default())
        };
        let is_same = match (builtin.entry.local, arity) {
            ("static-base-uri" | "parse-xml" | "parse-xml-fragment" | "json-to-xml", _) | ("resolve-uri", 1) => {
                context.base_uri == main.base_uri
            }
            ("format-number", _) => has_default_formats(),
            ("format-date" | "format-time" | "format-dateTime", 5) => self.has_namespaces_of(context).is_some(),
            // The value of an error does not travel with it.
            ("error", 3) => false,
            _ => true,
        };
        self.reads_base_uri |= builtin.entry.local == "base-uri";
        (is_same && context.default_collation == main.default_collation)
            .then(|| self.function_name(builtin.entry.namespace, builtin.entry.local))
    }
}
